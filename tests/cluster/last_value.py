#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""last_value.py - a subscriber ends with the retained value, in whatever order the messages reach it"""
import collections
import itertools
import time

from interop import wire
from lib import cluster, dead_nodes, packet as p
from lib.control import vibemqctl, with_control
from lib.daemon import Daemon
from lib.dead_nodes import SESSION
from lib.fake_peer import CAPS, FakePeer
from lib.shelves import counter
from lib.tap import config, run, test, within
from lib.wait import wait_until

NO_LOCAL, RETAIN_AS_PUBLISHED = 4, 8
REPEATED, WILL = 1, 2
CONTENT_TYPE = b"\x03\x00\x04text"
ONE_NODE = {"n": 1, "secured": False, "on_disk": True}


def for_test(one):
    if "workers" not in one.config:
        return dead_nodes.for_test(one)
    return with_control(Daemon(one.config))


class Spools:
    """Gives a node retained messages of other nodes, in an order that the test chooses."""

    def __init__(self, node):
        self.node, self.link = node, FakePeer(node, "stranger", CAPS)
        self.start = int(time.time() * 1000 + 1000) << 16

    def send(self, origin, tick, payload, qos=1, topic="lamp", worker=0, flags=0, properties=b"", expiry_s=None):
        records = {2: properties, 3: expiry_s and wire.varint(expiry_s), 4: (self.start + tick).to_bytes(8, "little"),
                   5: wire.varint(flags), 11: wire.varint(worker)}
        trailer = b"".join(wire.u8(kind) + wire.bbytes(value) for kind, value in records.items() if value)
        self.link.send(wire.varint(wire.PUBLISH) + wire.bstr(topic) + wire.bbytes(payload) + wire.u8(qos) + wire.u8(1) +
                       wire.bstr(origin) + b"MX\x01" + trailer)
        self.link.send(wire.varint(wire.PING))
        while wire.P(self.link.receive_body()).varint() != wire.PONG:
            pass
        self.node.await_idle()

    def swap(self):
        self.send("b", 2, b"new")
        self.send("a", 1, b"old")


def read(client):
    """Acknowledges and returns all messages that the client's node has for it."""
    messages = []
    while True:
        client.await_idle()
        packets = cluster.drain(client)
        if not packets:
            return messages
        for packet in packets:
            if packet.type == p.PUBREL:
                client.ack(p.PUBCOMP, packet.id)
                continue
            messages.append(packet)
            if packet.qos > 0:
                client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)


def payloads(client):
    return [message.payload for message in read(client)]


def subscriber(node, name="app", filter="#", options=1, **how):
    client = node.client(name, **how)
    client.subscribe((filter, options))
    client.expect(p.SUBACK)
    return client


def resume(node):
    return node.client("app", session_present=1, **SESSION)


@test
@config(**ONE_NODE)
def a_late_message_is_always_delivered_and_only_qos_2_is_not_repeated(nodes):
    apps, spools = [subscriber(nodes[1], "app%d" % qos, options=qos) for qos in range(3)], Spools(nodes[1])
    values = ((b"new", b"old"), (b"", b"old"), (b"new", b""))
    wanted, got = collections.defaultdict(list), collections.defaultdict(list)

    def has_all():
        for qos, app in enumerate(apps):
            for message in read(app):
                got[qos, message.topic].append((message.payload, message.qos))
        return got == wanted
    for i, (new_qos, old_qos, (new, old)) in enumerate(itertools.product(range(3), range(3), values)):
        spools.send("b", 2, new, new_qos, "lamp/%d" % i, properties=CONTENT_TYPE)
        spools.send("a", 1, old, old_qos, "lamp/%d" % i)
        for qos in range(3):
            first = (new, min(qos, new_qos))
            wanted[qos, "lamp/%d" % i] = [first, (old, min(qos, old_qos))] + [first] * (first[1] < 2)
        has_all()
    wait_until(has_all, 30, lambda: {key: (got[key], wanted[key]) for key in wanted if got[key] != wanted[key]})


@test
@config(**ONE_NODE)
def a_repetition_with_qos_0_waits_for_a_client_that_reconnects(nodes):
    app = subscriber(nodes[1], options=0, **SESSION)
    Spools(nodes[1]).swap()
    app.drop()
    resume(nodes[1]).expect_publish("lamp", b"new", timeout=30)


@test
@config(**ONE_NODE)
def groups_and_no_local_get_each_message_once(nodes):
    apps = [subscriber(nodes[1], "member", "$share/g/lamp"), subscriber(nodes[1], "bridge", options=1 | NO_LOCAL)]
    spools = Spools(nodes[1])
    spools.swap()
    spools.send("c", 0, b"oldest", qos=0)
    for app in apps:
        assert payloads(app) == [b"new", b"old", b"oldest"]


@test
@config(**ONE_NODE)
def a_repetition_has_its_own_properties_and_the_options_of_the_subscriptions(nodes):
    app, spools = nodes[1].client("app"), Spools(nodes[1])
    for number, subscription in ((1, ("#", 1 | NO_LOCAL)), (2, ("lamp", 1 | RETAIN_AS_PUBLISHED))):
        app.subscribe(subscription, properties={"subscription_identifier": number})
        app.expect(p.SUBACK)
    spools.send("b", 2, b"new", properties=CONTENT_TYPE, expiry_s=1000)
    spools.send("a", 1, b"old")
    _, _, last = read(app)
    assert last.payload == b"new" and last.retain and last.properties["content_type"] == "text"
    assert 900 < last.properties["message_expiry_interval"] <= 1000
    assert last.properties["subscription_identifier"] == [2], last.properties


@test
@config(**ONE_NODE)
def equal_stamps_and_two_workers_of_one_node_end_with_the_stored_value(nodes):
    app, spools = subscriber(nodes[1]), Spools(nodes[1])
    spools.send("b", 2, b"new")
    spools.send("a", 2, b"old")
    spools.send("b", 1, b"older", worker=1)
    assert payloads(app) == [b"new", b"old", b"new", b"older", b"new"]


@test
@config(**ONE_NODE)
def a_new_subscriber_learns_that_a_late_value_was_cleared(nodes):
    spools = Spools(nodes[1])
    spools.send("b", 2, b"")
    app = subscriber(nodes[1])
    spools.send("a", 1, b"old")
    assert payloads(app) == [b"old", b""]


@test
@config(**ONE_NODE)
def a_value_or_will_that_was_synchronized_ahead_of_its_spool_comes_once_and_in_order(nodes):
    cluster.await_settled(nodes[1])
    app, spools = subscriber(nodes[1]), Spools(nodes[1])
    spools.send("b", 9, b"other", topic="door")
    assert payloads(app) == [b"other"]
    for topic, flags in (("lamp", 0), ("status", WILL)):
        # A node that is told its own name as the origin only stores a repeated message.
        spools.send("node1", 3, b"3", topic=topic, flags=flags | REPEATED)
        spools.send("node1", 1, b"1", topic=topic)
        spools.send("node1", 2, b"2", topic=topic)
        spools.send("node1", 3, b"3", topic=topic, flags=flags)
        assert payloads(app) == [b"1", b"2", b"3"], topic


@test
@config(**ONE_NODE)
def a_retained_will_that_loses_to_a_later_value_is_counted(nodes):
    app, spools = subscriber(nodes[1]), Spools(nodes[1])
    spools.send("b", 2, b"online")
    spools.send("a", 1, b"offline", flags=WILL)
    spools.send("a", 1, b"offline", flags=WILL | REPEATED)
    assert payloads(app) == [b"online"] and counter(nodes[1], "wills_outdated_total") == 1


@test
@config(**ONE_NODE)
def a_late_message_that_waits_over_a_restart_is_corrected(nodes):
    app, spools = subscriber(nodes[1], **SESSION), Spools(nodes[1])
    spools.send("b", 2, b"new")
    spools.send("b", 2, b"", topic="door", properties=CONTENT_TYPE)
    assert payloads(app) == [b"new", b""]
    app.disconnect()
    spools.send("a", 1, b"old")
    spools.send("a", 1, b"open", topic="door")
    nodes[1].stop()
    nodes[1].start()
    assert {message.topic: message.payload for message in read(resume(nodes[1]))} == {"lamp": b"new", "door": b""}


@test
@config(**ONE_NODE)
def a_client_that_leaves_in_the_middle_of_its_backlog_is_corrected_after_a_restart(nodes):
    subscriber(nodes[1], **SESSION).disconnect()
    Spools(nodes[1]).swap()
    publisher = nodes[1].client("publisher")
    for _ in range(200):
        publisher.published("other", b"", 1)
    app = nodes[1].client("app", session_present=1, clean=False,
                          properties={**SESSION["properties"], "receive_maximum": 1})
    app.taken("lamp", b"new")
    app.taken("lamp", b"old")
    app.expect_publish("other")
    nodes[1].stop()
    nodes[1].start()
    assert payloads(resume(nodes[1])) == [b""] * 200 + [b"new"]


@test
@within(120)
def a_queue_that_is_in_order_moves_without_repetitions(nodes):
    subscriber(nodes[1], filter="lamp", **SESSION).disconnect()
    observer = subscriber(nodes[1], "observer", "lamp")
    publishers = [node.client("publisher at " + node.name) for node in nodes.nodes[:2]]
    values = [b"%d" % i for i in range(300)]
    for publisher, value in zip(itertools.cycle(publishers), values):
        publisher.published("lamp", value, 1, retain=True)
        observer.taken("lamp", value)
    app = resume(nodes[3])
    for value in values:
        app.taken("lamp", value)
    app.expect_quiet()


@test
@within(120)
@config(on_disk=True, takeover_after="6s")
def a_subscriber_whose_node_hangs_ends_with_the_stored_values(nodes):
    subscriber(nodes[3], filter="lamp/+", **SESSION)
    publishers = [node.client("publisher at " + node.name) for node in nodes.nodes[:2]]
    nodes[3].freeze()
    try:
        for turn, i in itertools.product(range(2), range(20)):
            publishers[(turn + i) % 2].publish("lamp/%d" % i, b"%d" % turn, 1, retain=True)
            for node in nodes.nodes[:2]:
                node.await_idle()
    finally:
        nodes.crash(nodes[3])
    app, got = dead_nodes.find_session(nodes[1], "app"), []

    def has_all():
        got.extend((message.topic, message.payload) for message in read(app))
        return len(set(got)) == 40 and dict(got) == cluster.all_retained(nodes[1], "#")
    wait_until(has_all, 20, lambda: "the stored values behind %s" % got)


@test
@within(120)
@config(workers=2)
def subscribers_of_a_single_broker_end_with_the_stored_values_when_clients_publish_at_once(daemon):
    apps = [subscriber(daemon, "app%d" % i) for i in range(6)]
    publishers = [daemon.client("publisher%d" % i) for i in range(8)]
    for turn in range(30):
        daemon.freeze()
        for i, publisher in enumerate(publishers):
            for k in range(10):
                publisher.publish("%d/%d" % (turn, k), b"%d" % i if (i + k) % 3 else b"", 1, retain=True)
        daemon.thaw()
        for publisher in publishers * 10:
            publisher.expect(p.PUBACK)
        stored = cluster.all_retained(daemon, "%d/+" % turn)
        for app in apps:
            last = {message.topic: message.payload for message in read(app)}
            assert {topic: value for topic, value in last.items() if value} == stored


@test
@config(workers=2)
def a_single_broker_keeps_few_of_its_clearings(daemon):
    publisher = daemon.client("publisher")
    for i, payload in itertools.product(range(500), (b"on", b"")):
        publisher.published("%01000d" % i, payload, 1, retain=True)
    assert counter(daemon, "messages") < 300


@test
@config(workers=2)
def a_backup_brings_back_what_a_single_broker_has_cleared(daemon):
    publisher = daemon.client("publisher")
    publisher.published("lamp", b"on", 1, retain=True)
    vibemqctl(daemon, "backup", daemon.dir + "/backup")
    publisher.published("lamp", b"", 1, retain=True)
    vibemqctl(daemon, "restore", daemon.dir + "/backup", "--merge")
    assert cluster.all_retained(daemon, "#") == {"lamp": b"on"}


@test
@config(**ONE_NODE)
def a_subscriber_whose_queue_stays_long_is_corrected(nodes):
    app, publisher = subscriber(nodes[1], properties={"receive_maximum": 1}), nodes[1].client("publisher")
    Spools(nodes[1]).swap()
    for _ in range(200):
        publisher.published("other", b"", 1)
    app.taken("lamp", b"new")
    app.taken("lamp", b"old")

    def is_corrected():
        for _ in range(50):
            publisher.published("other", b"", 1)
            message = app.expect(p.PUBLISH)
            app.ack(p.PUBACK, message.id)
            if message.payload == b"new":
                return True
    wait_until(is_corrected, 15, "the repetition")


@test
@within(120)
@config(settings={**dead_nodes.UNLIMITED, "workers": 3})
def a_repetition_does_not_overtake_the_earlier_messages_of_its_publisher(nodes):
    apps = [subscriber(node, "app%d" % i, "+") for i, node in enumerate(nodes.nodes * 3)]
    publishers = [node.client("publisher%d" % i) for i, node in enumerate(nodes.nodes * 3)]
    for turn in range(150):
        for k, (i, publisher) in itertools.product(range(3), enumerate(publishers)):
            publisher.publish("%d" % ((i + k) % 4), b"%d %03d %d" % (i, turn, k), 1, retain=True)
        for publisher in publishers * 3:
            publisher.expect(p.PUBACK)
        for app in apps:
            firsts = {}
            while len(firsts) < 3 * len(publishers):
                message = app.expect(p.PUBLISH)
                app.ack(p.PUBACK, message.id)
                if int(message.payload.split()[1]) == turn:
                    firsts[message.payload] = True
            assert sorted(firsts, key=lambda payload: payload[0]) == sorted(firsts), list(firsts)


run(given=for_test)
