# SPDX-License-Identifier: Apache-2.0
"""sparkplug.py - the plugin sparkplug, and what Sparkplug 3.0 demands of an aware server (10.1.4)

Payloads are Protocol Buffers: field 1 is the timestamp, and field 2 the metrics.
"""
import os
import time

from lib import acl, packet as p
from lib.cluster import Cluster, all_retained, await_interest
from lib.daemon import Daemon
from lib.tap import config, figure, run, test, versions
from lib.wait import wait_until

CERTIFICATES = "$sparkplug/certificates/"
NBIRTH, DBIRTH, NDEATH = ("spBv1.0/plant1/%s" % rest for rest in ("NBIRTH/press", "DBIRTH/press/valve", "NDEATH/press"))
BD_SEQ = b"\x12\x0b\x0a\x05bdSeq\x20\x04\x58\x07"     # a metric: its name, datatype and value
LONG_AGO = b"\x08\xe8\x07"                            # the timestamp 1000


def varint(data, at):
    value, shift = 0, 0
    while True:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return value, at


def fields(payload):
    """Numbers and byte strings by their field number; the last one counts."""
    found, at = {}, 0
    while at < len(payload):
        tag, at = varint(payload, at)
        value, at = varint(payload, at)
        if tag & 7 == 2:
            value, at = payload[at:at + value], at + value
        found[tag >> 3] = value
    return found


def now():
    return int(time.time() * 1000)


@test
@versions(4, 5)
def a_late_host_gets_the_last_birth_certificates(broker, version):
    edge = broker.client("edge", version)
    for topic in (NBIRTH, DBIRTH):
        edge.publish(topic, b"old")
        edge.published(topic, topic.encode())
    for topic in ("spBv1.0/plant1/NDATA/press", "spBv1.0/plant1/NBIRTH/press/valve", "spBv1.0/plant1/DBIRTH/press",
                  "spAv1.0/plant1/NBIRTH/press", "spBv1.0/plant1/DDEATH/press/valve"):
        edge.published(topic, b"no certificate")
    wanted = {CERTIFICATES + topic: topic.encode() for topic in (NBIRTH, DBIRTH)}
    wait_until(lambda: all_retained(broker, CERTIFICATES + "#") == wanted, 10, "the certificates")
    edge.drop()
    host = broker.client("host", version)
    host.subscribed("#", CERTIFICATES + "#", qos=1)
    packets = [host.expect(p.PUBLISH) for _ in wanted]
    host.expect_quiet()
    assert {packet.topic: packet.payload for packet in packets} == wanted, packets
    assert all(packet.retain for packet in packets), packets


@test
def a_host_that_is_there_gets_the_birth_and_its_certificate(broker):
    host, edge = broker.client("host"), broker.client("edge")
    host.subscribed("spBv1.0/#", (CERTIFICATES + "#", 0x08))      # Retain As Published
    edge.publish(NBIRTH, b"born", properties={"content_type": "application/x-protobuf"})
    packets = sorted((host.expect(p.PUBLISH) for _ in range(2)), key=lambda packet: packet.topic)
    assert [(packet.topic, packet.payload, packet.retain) for packet in packets] == [
        (CERTIFICATES + NBIRTH, b"born", 1), (NBIRTH, b"born", 0)], packets
    assert packets[0].properties == packets[1].properties != {}, packets


@test
@versions(4, 5)
def a_death_certificate_has_the_time_at_which_it_is_published(broker, version):
    host = broker.client("host", version)
    host.subscribed("spBv1.0/#", qos=1)
    for payload in (BD_SEQ, LONG_AGO + BD_SEQ):
        edge = broker.client("edge", version, will=p.Will(NDEATH, payload, qos=1))
        before = now()
        edge.drop()
        found = fields(host.acknowledged(host.expect(p.PUBLISH, topic=NDEATH)).payload)
        assert before <= found[1] <= now() and found[2] == BD_SEQ[2:], found


@test
def only_death_certificates_of_edge_nodes_are_changed(broker):
    host, edge = broker.client("host"), broker.client("edge")
    host.subscribed("#")
    for topic in ("spBv1.0/plant1/DDEATH/press/valve", "spBv1.0/plant1/NDATA/press", "plant1/NDEATH/press"):
        edge.publish(topic, LONG_AGO)
        host.expect_publish(topic, LONG_AGO)
    edge.publish(NDEATH, b"", retain=True)      # clears a retained message, and must stay empty
    host.expect_publish(NDEATH, b"")


@test
def each_node_of_a_cluster_has_all_certificates(_):
    nodes = Cluster(2)
    for node in nodes.nodes:
        node.settings["plugins"].append({"name": "sparkplug"})
    with nodes:
        host = nodes[2].client("host")
        host.subscribed("spBv1.0/#", CERTIFICATES + "#", qos=1)
        edge = nodes[1].client("edge")
        await_interest(edge, "spBv1.0/plant1/NDATA/press")
        host.taken("spBv1.0/plant1/NDATA/press")
        edge.published(NDEATH, BD_SEQ, qos=1)
        edge.published(NBIRTH, b"born", qos=1)
        edge.published("spBv1.0/plant1/NDATA/press", b"end", qos=1)
        death, *packets = [host.acknowledged(host.expect(p.PUBLISH)) for _ in range(4)]
        assert len(death.payload) == len(BD_SEQ) + 7, "not one timestamp: %s" % death.payload.hex()
        assert sorted(packet.topic for packet in packets) == [
            CERTIFICATES + NBIRTH, NBIRTH, "spBv1.0/plant1/NDATA/press"], packets
        host.expect_quiet()
        for node in nodes.nodes:
            assert all_retained(node, CERTIFICATES + "#") == {CERTIFICATES + NBIRTH: b"born"}, node.name


@test
def a_birth_is_published_even_if_the_topic_of_its_certificate_would_be_too_long(broker):
    host, edge, topic = broker.client("host"), broker.client("edge"), "spBv1.0/%s/NBIRTH/press" % ("x" * 65500)
    host.subscribed("spBv1.0/#")
    edge.publish(topic, b"born")
    host.expect_publish(topic, b"born")


@test
@config(others={"persist": {}})
def the_certificate_of_an_acknowledged_birth_survives_a_crash(broker):
    for i in range(10):
        broker.client("edge%d" % i).published(NBIRTH, b"%d" % i, qos=1)
        broker.kill()
        broker.start()
        assert all_retained(broker, CERTIFICATES + "#") == {CERTIFICATES + NBIRTH: b"%d" % i}


@test
@config(others={"persist": {"sync": "1s"}}, limits={"max_journal_bytes": "8MiB"})
def births_are_read_no_faster_than_their_certificates_are_written(broker):
    edge, before, payload = broker.client("edge"), broker.resident_kib(), bytes(100000)
    for i in range(800):
        edge.publish(NBIRTH, b"%d" % i + payload)
    edge.published("end", qos=1)
    grown = broker.peak_kib() - before
    figure("memory grew %d KiB at its peak" % grown)
    assert grown < 50000, "%d KiB, although only 8 MiB may wait for the disk" % grown


@test
@config(others={"auth": {}})
def a_certificate_is_withheld_while_its_client_may_not_publish_births(broker):
    wanted = {CERTIFICATES + NBIRTH: b"born"}
    acl.allow(broker, "spBv1.0/#")
    broker.client("edge").published(NBIRTH, b"born", qos=1)
    wait_until(lambda: all_retained(broker, CERTIFICATES + "#") == wanted, 10, "the certificate")
    acl.allow(broker, "other/#")
    assert all_retained(broker, CERTIFICATES + "#") == {}
    acl.allow(broker, "spBv1.0/#")
    assert all_retained(broker, CERTIFICATES + "#") == wanted


def given(one):
    """`others` in the test's @config has options of more plugins."""
    settings = dict(one.config)
    others = settings.pop("others", {})
    broker = Daemon(settings)
    sections = {"auth": acl.plugin(broker), "persist": {"name": "persist", "path": os.path.join(broker.dir, "journal")}}
    broker.settings["plugins"] = [{"name": "sparkplug"}] + [{**sections[name], **others[name]} for name in others]
    return broker


run(given=given)
