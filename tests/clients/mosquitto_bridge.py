# SPDX-License-Identifier: Apache-2.0
"""mosquitto_bridge.py - the broker mosquitto, which connects to vibemqd as a bridge

"Near" is mosquitto with its clients, "far" is vibemqd.
"""
import contextlib
import signal
import socket

from lib import daemon, packet as p
from lib.cluster import await_interest, free_port
from lib.mosquitto import PROGRAM, Mosquitto
from lib.tap import config, run, skip, test, within

PROTOCOLS = ("mqttv31", "mqttv311", "mqttv50")


class Bridge(Mosquitto):
    """A mosquitto with one bridge, which has further lines as they stand in mosquitto.conf."""

    def __init__(self, name, far_port, *lines):
        self.name = name
        super().__init__("allow_anonymous true", "connection " + name, "address 127.0.0.1:%d" % far_port,
                         "restart_timeout 1", *lines)


@contextlib.contextmanager
def bridges(broker, *lines, protocols=PROTOCOLS):
    """One for each version of MQTT, connected. Their topics here begin with the version's name."""
    with contextlib.ExitStack() as stack:
        all_of_them = [stack.enter_context(Bridge(protocol, broker.addresses[0][1], "bridge_protocol_version " + protocol,
                                                  *[line % {"name": protocol} for line in lines]))
                       for protocol in protocols]
        for bridge in all_of_them:
            await_bridge(broker, bridge)
        yield all_of_them


def await_bridge(broker, bridge):
    """Until vibemqd has the bridge's subscription."""
    writer = broker.client("")
    await_interest(writer, bridge.name + "/in/ready", timeout=30)
    writer.disconnect()


# Near topics out/... and in/... are NAME/out/... and NAME/in/... at vibemqd.
ONE_WAY_EACH = ("topic out/# out 2 \"\" %(name)s/", "topic in/# in 2 \"\" %(name)s/")


def play(broker, bridge):
    """Messages of each QoS in both directions."""
    near, far = bridge.client("near"), broker.client("far-" + bridge.name, 4)
    near.subscribed("in/a", qos=2)
    far.subscribed(bridge.name + "/out/a", qos=2)
    for qos in range(3):
        near.published("out/a", b"out %d" % qos, qos)
        far.taken(bridge.name + "/out/a", b"out %d" % qos, qos=qos)
        far.published(bridge.name + "/in/a", b"in %d" % qos, qos)
        near.taken("in/a", b"in %d" % qos, qos=qos)
    near.disconnect()
    far.disconnect()


def play_all(broker, *lines):
    with bridges(broker, *ONE_WAY_EACH, *lines) as all_of_them:
        for bridge in all_of_them:
            play(broker, bridge)


@test
@within(90)
def messages_of_each_quality_go_both_ways(broker):
    play_all(broker)


@test
@within(180)
def a_burst_with_qos_2_arrives_whole_with_mqtt_3(broker):
    """There mosquitto cannot say that it takes only 20 at a time, and discards the others."""
    payloads = [b"%d" % n for n in range(200)]
    with bridges(broker, *ONE_WAY_EACH, protocols=("mqttv31", "mqttv311")) as all_of_them:
        for bridge in all_of_them:
            near, far = bridge.client("near"), broker.client("far-" + bridge.name, 4)
            near.subscribed("in/a")
            bridge.process.send_signal(signal.SIGSTOP)      # so that all wait for it
            try:
                for payload in payloads:
                    far.published(bridge.name + "/in/a", payload, 2)
            finally:
                bridge.process.send_signal(signal.SIGCONT)
            for payload in payloads:
                near.expect_publish("in/a", payload)


@test
@within(90)
def a_message_above_its_message_size_limit_does_not_end_the_connection(broker):
    with bridges(broker, *ONE_WAY_EACH, "message_size_limit 1000", protocols=("mqttv50",)) as (bridge,):
        for qos in (1, 2):
            broker.client("").published(bridge.name + "/in/large", b"x" * 2000, qos)
            play(broker, bridge)
        assert not broker.logged("bad PUB"), broker.log()


@test
@within(90)
def without_the_private_protocol(broker):
    """Then it connects as any other client."""
    play_all(broker, "try_private false")


@test
@within(90)
def with_a_clean_session_and_no_notifications(broker):
    play_all(broker, "cleansession true", "notifications false")


@test
@within(90)
def with_notifications_at_a_topic_of_its_own(broker):
    """By default they are below $SYS, where vibemqd drops them."""
    watcher = broker.client("watcher")
    watcher.subscribed("state/#")
    with bridges(broker, *ONE_WAY_EACH, "notification_topic state/%(name)s") as all_of_them:
        assert {watcher.expect(p.PUBLISH).topic for _ in all_of_them} == {"state/" + name for name in PROTOCOLS}
        all_of_them[0].process.kill()
        watcher.expect_publish("state/" + PROTOCOLS[0], b"0")


@test
@within(90)
def retained_messages_are_retained_on_the_other_side(broker):
    """Also those that are published after the bridge has subscribed."""
    writer = broker.client("writer", 4)
    for name in PROTOCOLS:
        writer.published(name + "/in/kept", b"far", 1, retain=True)
    with bridges(broker, *ONE_WAY_EACH) as all_of_them:
        for bridge in all_of_them:
            near, far = bridge.client("near"), broker.client("far-" + bridge.name)
            near.subscribed("in/kept")
            near.expect_publish("in/kept", b"far")
            late = bridge.client("late")
            late.subscribed("in/kept")
            late.expect_publish("in/kept", b"far", retain=1)
            far.subscribed(bridge.name + "/out/kept")
            far.published(bridge.name + "/in/new", b"new", 1, retain=True)
            near.subscribed("in/new")
            near.expect_publish("in/new", b"new")
            late.subscribed("in/new")
            late.expect_publish("in/new", b"new", retain=1)
            near.published("out/kept", b"near", 1, retain=True)
            far.expect_publish(bridge.name + "/out/kept", b"near")
            late = broker.client("late-" + bridge.name)
            late.subscribed(bridge.name + "/out/kept")
            late.expect_publish(bridge.name + "/out/kept", b"near", retain=1)


@test
@within(90)
def what_is_published_while_mosquitto_is_away_arrives(broker):
    """Not with MQTT 5: there it asks for a session that ends with its connection."""
    writer = broker.client("writer", 4)
    with bridges(broker, *ONE_WAY_EACH, "try_private false", "persistence true",
                 protocols=("mqttv31", "mqttv311")) as all_of_them:
        for bridge in all_of_them:
            bridge.client("near", clean=False).subscribed("in/a", qos=2)
            bridge.stop()
        for bridge in all_of_them:
            for qos in (1, 2):
                writer.published(bridge.name + "/in/a", b"late %d" % qos, qos)
        for bridge in all_of_them:
            near = bridge.start().client("near", clean=False, session_present=1)
            for qos in (1, 2):
                near.taken("in/a", b"late %d" % qos, qos=qos)


@test
@within(90)
@config(listeners=[{"address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)}])
def the_bridges_connect_again_when_vibemqd_was_away(broker):
    """With what their clients have published meanwhile."""
    with bridges(broker, *ONE_WAY_EACH) as all_of_them:
        broker.stop()
        for bridge in all_of_them:
            bridge.client("near").published("out/kept", b"meanwhile", 1, retain=True)
        broker.start()
        reader = broker.client("reader")
        reader.subscribed("+/out/kept")
        missing = {name + "/out/kept" for name in PROTOCOLS}
        while missing:      # mosquitto sends them more than once: queued, and as its retained messages
            missing.discard(reader.expect(p.PUBLISH, timeout=60, payload=b"meanwhile").topic)
        for bridge in all_of_them:
            await_bridge(broker, bridge)
            play(broker, bridge)


@test
@within(90)
def a_bridge_of_all_topics_brings_nothing_back(broker):
    for protocol in PROTOCOLS:
        with bridges(broker, "topic # both 1", protocols=(protocol,)) as (bridge,):
            near, far = bridge.client("near"), broker.client("far")
            near.subscribed("a/#")
            far.subscribed("a/#")
            near.publish("a/near", b"1")
            far.expect_publish("a/near", b"1")
            broker.client("writer").published("a/far", b"2", 1)
            near.expect_publish("a/near", b"1")
            near.expect_publish("a/far", b"2")      # the very next one
            near.expect_quiet()
        broker.stop()       # await_bridge() would take the session of this bridge for the next one
        broker.start()


def given(one):
    if not PROGRAM:
        skip("mosquitto is not installed")
    return daemon.for_test(one)


run(given)
