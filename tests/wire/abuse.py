# SPDX-License-Identifier: Apache-2.0
"""abuse.py - clients that send invalid or excessive data, and other clients that must not notice it

abuse_readers.py is about clients that do not read.
"""
import random
import time

from lib import daemon, packet as p
from lib.neighbours import Neighbours, allow_descriptors, raw_connection, wait_closed
from lib.tap import config, diagnose, figure, run, test, versions, within
from lib.wait import wait_until


# ---- invalid bytes

def sample_packets(version):
    props = {"user_property": [("a", "b")]} if version >= 5 else None
    yield p.publish(version, "a/b", b"payload", qos=2, id=7, properties=props)
    yield p.publish(version, "a/b", b"payload")
    for kind in (p.PUBACK, p.PUBREC, p.PUBREL, p.PUBCOMP):
        yield p.ack(kind, version, 9, 0, props)
    yield p.subscribe(version, 3, ("a/+", 1), ("b", 0), properties=props)
    yield p.unsubscribe(version, 4, "a/+", "b", properties=props)
    yield p.PINGREQ_BYTES
    yield p.disconnect(version, 0, props)
    if version >= 5:
        yield p.auth(0x18, {"authentication_method": "x"})


@test
@within(120)
@versions(3, 4, 5)
def incomplete_packets_do_not_disturb_other_clients(broker, version):
    near, cases = Neighbours(broker), 0
    connect = p.connect(version, "")
    if version == 3:
        connect = p.connect(version, "cut")
    will = p.connect(version, "willing", will=p.Will("w", b"x"), username="u", password="p")
    for at in range(1, len(will)):
        raw_connection(broker, will[:at]).close()
        cases += 1
    for packet in sample_packets(version):
        for at in range(1, len(packet)):
            raw_connection(broker, connect + packet[:at]).close()
            cases += 1
        near.step()
    near.tell("%d incomplete packets" % cases, 20000)


@test
@within(120)
@versions(4, 5)
def wrong_packet_lengths_do_not_disturb_other_clients(broker, version):
    """With a wrong length, the broker decodes the next packet from the wrong position."""
    near, cases = Neighbours(broker), 0
    for packet in sample_packets(version):
        for length in range(0, 128):
            raw_connection(broker, p.connect(version, "") + packet[:1] + bytes([length]) + packet[2:] +
                           b"\0" * 200).close()
            cases += 1
        near.step()
    near.tell("%d wrong lengths" % cases, 20000)


@test
@within(120)
def random_errors_in_packets_do_not_disturb_other_clients(broker):
    rng, near = random.Random(1), Neighbours(broker)
    for round in range(1000):
        version = rng.choice((4, 5))
        packets = b"".join(rng.choice(list(sample_packets(version))) for _ in range(5))
        noise = bytearray(packets)
        for _ in range(rng.randrange(1, 8)):
            noise[rng.randrange(len(noise))] = rng.randrange(256)
        raw_connection(broker, (p.connect(version, "") if rng.random() < 0.8 else b"") + bytes(noise)).close()
        if round % 50 == 0:
            near.step()
    near.tell("1000 connections with random errors", 20000)


# ---- topics and filters

@test
@versions(4, 5)
def topics_and_filters_with_too_many_levels_are_refused(broker, version):
    near = Neighbours(broker)
    for topic in ("/" * 65535, "a/" * 199 + "a"):
        client = broker.client("", version)
        client.expect(p.PUBACK, id=client.publish(topic, b"x", 1), reason=0x90 if version >= 5 else 0)
        client.subscribe(topic)
        assert client.expect(p.SUBACK).reasons == [0x8F if version >= 5 else 0x80]
        client.drop()
        near.step()
    near.tell("topics of 65,535 slashes and of 200 levels", 20000)


@test
@config(limits={"max_topic_levels": 200})
@versions(4, 5)
def topics_with_200_levels_are_matched_if_the_limit_allows_them(broker, version):
    near, topic = Neighbours(broker), "a/" * 199 + "a"
    client = broker.client("deep", version)
    client.subscribed("+/" * 199 + "+", "a/" * 199 + "#", topic, "a/" * 198 + "+/#", qos=1)
    near.writer.published(topic, b"deep", 1)
    client.taken(topic, b"deep")
    client.expect_quiet()
    client.expect(p.PUBACK, id=client.publish(topic + "/a", b"x", 1), reason=0x90 if version >= 5 else 0)
    near.tell("200 levels, of which 200 are allowed", 10000)


@test
def a_topic_may_have_65535_bytes(broker):
    topic = "a" * 65535
    client = broker.client("c")
    client.subscribed(topic)
    broker.client("p").published(topic, b"x", 1)
    client.expect_publish(topic, b"x")


@test
@within(120)
@config(limits={"max_subscriptions": 1000})
def max_subscriptions_limits_the_subscriptions_of_a_client(broker):
    near = Neighbours(broker)
    client = broker.client("flood")
    refused = 0
    for i in range(60):
        client.subscribe(*["flood/%d/%d/+" % (i, j) for j in range(100)])
        refused += client.expect(p.SUBACK).reasons.count(0x97)
        near.step()
    assert refused == 5000, refused
    near.tell("6000 subscriptions of one client, 1000 allowed", 30000)
    assert broker.logged("max_subscriptions")


# ---- identifiers

@test
@versions(4, 5)
def a_qos_2_message_sent_many_times_with_one_identifier_is_published_once(broker, version):
    """Until PUBREL, a second PUBLISH with the same identifier is a repetition of the first one."""
    near = Neighbours(broker)
    near.reader.subscribed("reused", qos=2)
    client = broker.client("again", version)
    for _ in range(50):
        client.publish("reused", b"x", 2, id=1)
        client.expect(p.PUBREC, id=1)
    client.ack(p.PUBREL, 1)
    client.expect(p.PUBCOMP, id=1)
    near.reader.taken("reused", b"x")
    near.tell("one identifier 50 times", 10000)


@test
@versions(4, 5)
def unexpected_acknowledgements_are_ignored(broker, version):
    near = Neighbours(broker)
    client = broker.client("acks", version)
    for id in range(1, 2000):
        for kind in (p.PUBACK, p.PUBCOMP):
            client.ack(kind, id)
    client.pinged()
    near.tell("4000 unexpected acknowledgements", 10000)


# ---- connections

@test
@within(240)
def thousands_of_simultaneous_connections_are_accepted(broker):
    """The test opens them as fast as it can."""
    near, n = Neighbours(broker), min(5000, DESCRIPTORS // 2 - 100)
    if n < 5000:
        diagnose("only %d connections, because the limit of open files is low" % n)
    started = time.monotonic()
    connections = []
    for i in range(n):
        connections.append(raw_connection(broker, p.connect(4, "storm%d" % i)))
        if i % 500 == 0:
            near.step()
    for one in connections:
        assert one.recv(4) == b"\x20\x02\x00\x00"
    figure("%d clients were accepted within %.1f s" % (n, time.monotonic() - started))
    near.step()
    for one in connections:
        one.close()
    near.tell("%d simultaneous connections" % n, 60000)


@test
def the_table_of_descriptors_has_room_before_clients_connect(broker):
    """Each time that it grows, the kernel stops the workers that accept connections."""
    with open("/proc/%d/status" % broker.process.pid, encoding="utf-8") as file:
        size, = (int(line.split()[1]) for line in file if line.startswith("FDSize:"))
    assert size >= min(DESCRIPTORS, 16384), size


@test
@within(60)
def half_open_connections_are_closed_after_the_keep_alive(broker):
    """Their clients are gone, but the broker has not received the end of the connection."""
    near, n = Neighbours(broker), 200
    near.reader.subscribed("half-open", qos=1)
    silent = []
    for i in range(n):
        will = p.Will("half-open", b"", 1)
        silent.append(raw_connection(broker, p.connect(5, "silent%d" % i, keep_alive=1, will=will)))
    for _ in silent:
        near.reader.taken("half-open")
    for one in silent:
        wait_closed(one)
    near.tell("%d half-open connections" % n, 20000)


@test
def connections_without_a_complete_connect_are_closed(broker):
    near = Neighbours(broker)
    broker.reload(limits={"connect_timeout": "1s"})
    silent = [raw_connection(broker, p.connect(4, "x")[:i % 10]) for i in range(100)]
    for one in silent:
        wait_closed(one)
    near.tell("100 incomplete CONNECT packets", 20000)


@test
@config(limits={"max_connections": 12})
def max_connections_limits_the_connections(broker):
    near = Neighbours(broker)
    taken = [broker.client("c%d" % i) for i in range(10)]
    for _ in range(20):
        wait_closed(raw_connection(broker))
    taken.pop().disconnect()
    wait_until(lambda: can_connect(broker), 10, "a connection that is accepted again")
    near.tell("20 connections above the limit", 10000)
    assert broker.logged("max_connections")


def can_connect(broker):
    with raw_connection(broker, p.connect(4, "late")) as one:
        try:
            return one.recv(4) == b"\x20\x02\x00\x00"
        except ConnectionError:
            return False


DESCRIPTORS = allow_descriptors()
run(given=daemon.for_test)
