# SPDX-License-Identifier: Apache-2.0
"""sys.py - the $SYS topics, to which only the broker can publish"""
import re
import time

from lib import daemon, packet as p
from lib.tap import PATIENCE, config, covers, run, test, versions
from lib.wait import wait_until

# The names of mosquitto 2.0, which existing dashboards use.
NAMES = """version uptime clients/total clients/connected clients/active clients/disconnected clients/inactive
clients/maximum clients/expired messages/received messages/sent messages/stored messages/inflight
store/messages/count store/messages/bytes subscriptions/count shared_subscriptions/count heap/current heap/maximum
publish/messages/dropped publish/messages/received publish/messages/sent publish/bytes/received publish/bytes/sent
bytes/received bytes/sent""".split() + ["retained messages/count"] + [
    "load/%s/%s" % (what, span) for span in ("1min", "5min", "15min") for what in (
        "messages/received", "messages/sent", "publish/dropped", "publish/received", "publish/sent", "bytes/received",
        "bytes/sent", "sockets", "connections")]
ROOT = "$SYS/broker/"


class Watcher:
    """Subscribes to $SYS/#, and keeps the last value of each topic."""

    def __init__(self, broker, version=5):
        self.client, self.values, self.times = broker.client("watcher", version), {}, {}
        self.client.subscribed("$SYS/#")

    def receive(self):
        packet = self.client.expect(p.PUBLISH)
        assert packet.topic.startswith(ROOT) and packet.qos == 0, packet.topic
        name = packet.topic[len(ROOT):]
        self.values[name] = packet.payload
        self.times[name] = self.times.get(name, 0) + 1
        return name

    def wait_until_values(self, condition, what):
        """Receives messages until the values meet the condition."""
        deadline = time.monotonic() + 20 * PATIENCE
        while not condition(self.values):
            assert time.monotonic() < deadline, "not: %s; %s" % (what, self.values)
            self.receive()

    def wait_for(self, **wanted):
        """Waits until the topics have these values; in the names, __ stands for a slash."""
        wanted = {k.replace("__", "/"): str(v).encode() for k, v in wanted.items()}
        self.wait_until_values(lambda values: wanted.items() <= values.items(), wanted)


@test
@versions(4, 5)
@config(sys_interval="1h")
def all_sys_topics_of_mosquitto_are_published(broker, version):
    """They are retained, so a subscriber does not wait for the interval."""
    watcher = Watcher(broker, version)
    watcher.wait_until_values(lambda values: set(NAMES) <= set(values), "all names")
    assert set(watcher.values) == set(NAMES), set(watcher.values) ^ set(NAMES)
    assert re.fullmatch(rb"vibemqd version \S+", watcher.values["version"])
    assert re.fullmatch(rb"\d+ seconds", watcher.values["uptime"])
    assert watcher.values["clients/total"] == b"0" and watcher.values["load/sockets/1min"] == b"0.00"
    assert int(watcher.values["heap/maximum"]) >= int(watcher.values["heap/current"]) > 100000


@test
@config(sys_interval="100ms")
def the_values_follow_the_state_of_the_broker(broker):
    watcher = Watcher(broker)
    one = broker.client("one", 4, clean=False)
    one.subscribed("a", "$share/g/b", qos=1)
    watcher.wait_for(clients__connected=2, clients__total=2, subscriptions__count=3, shared_subscriptions__count=1)
    one.drop()
    watcher.wait_for(clients__connected=1, clients__disconnected=1, clients__inactive=1, clients__maximum=2)
    writer = broker.client("writer")
    for i in range(5):
        writer.published("a", b"x" * 10, 1)
        writer.published("kept/%d" % i, b"y" * 100, retain=True)
    watcher.wait_for(publish__messages__received=10, publish__bytes__received=550)
    watcher.wait_until_values(lambda values: values["retained messages/count"] == b"5", "5 are retained")
    watcher.wait_until_values(lambda values: int(values["store/messages/count"]) >= 10, "10 are stored")
    watcher.wait_until_values(lambda values: float(values["load/publish/received/1min"]) > 0, "a load")
    one = broker.client("one", 4, clean=False, session_present=1)
    ids = [one.expect(p.PUBLISH).id for _ in range(5)]
    watcher.wait_for(messages__inflight=5)
    for id in ids:
        one.ack(p.PUBACK, id)
    watcher.wait_for(messages__inflight=0)
    watcher.wait_until_values(lambda values: min(int(values["bytes/received"]), int(values["bytes/sent"])) > 550, "bytes")


@test
@config(sys_interval="100ms")
def unchanged_values_are_not_published_again(broker):
    watcher = Watcher(broker)
    watcher.wait_until_values(lambda _: watcher.times.get("bytes/sent", 0) > 5, "some rounds")
    assert watcher.times["version"] == 1 and watcher.times["shared_subscriptions/count"] == 1, watcher.times


@test
@config(sys_interval="100ms", limits={"max_queued_messages": 1})
def dropped_messages_are_counted(broker):
    watcher = Watcher(broker)
    away = broker.client("away", 4, clean=False)
    away.subscribed("a", qos=1)
    away.disconnect()
    writer = broker.client("writer")
    for _ in range(4):
        writer.published("a", b"x", 1)
    watcher.wait_for(publish__messages__dropped=3)


# ---- access

@test
@config(sys_interval="100ms")
@versions(4, 5)
@covers("MQTT-4.7.2-1", v311="MQTT-4.7.2-1")
def only_filters_that_begin_with_sys_match_sys_topics(broker, version):
    client = broker.client("all", version)
    client.subscribed("#", "+/broker/uptime", "+/#")
    watcher = Watcher(broker)
    watcher.wait_until_values(lambda _: watcher.times.get("bytes/sent", 0) > 3, "some rounds")
    client.expect_quiet()


@test
@versions(4, 5)
def clients_cannot_publish_to_sys_topics(broker, version):
    reader = broker.client("reader")
    reader.subscribed("$SYS/broker/mine", "$SYS")
    client = broker.client("writer", version)
    for topic in ("$SYS/broker/mine", "$SYS"):
        id = client.publish(topic, b"x", 1, retain=True)
        assert client.expect(p.PUBACK, id=id).reason == (0x87 if version == 5 else 0)
    client.published("$SYSTEM", b"x", 1)
    reader.expect_quiet()


@test
@versions(3, 4, 5)
def a_will_with_a_sys_topic_is_dropped_but_its_client_is_accepted(broker, version):
    """A bridge of mosquitto has a retained will at $SYS/broker/connection/NAME/state."""
    reader = broker.client("reader")
    reader.subscribed("$SYS/broker/connection/#", "will")
    for client_id, topic in (("bridge", "$SYS/broker/connection/bridge/state"), ("other", "will")):
        broker.client(client_id, version, will=p.Will(topic, b"0", 1, retain=True)).drop()
    reader.expect_publish("will", b"0")
    reader.expect_quiet()


# ---- options

@test
@config(sys_interval="0s")
def a_reload_can_turn_sys_topics_on_and_off(broker):
    client = broker.client("c")
    client.subscribed("$SYS/#")
    client.expect_quiet()
    broker.reload(sys_interval="100ms")
    assert client.expect(p.PUBLISH).topic == ROOT + "version"
    broker.reload(sys_interval="0s")
    client.drop()
    late = broker.client("late")
    late.subscribed("$SYS/#")
    late.expect_quiet()


@test
@config(limits={"max_retained_messages": 2})
def sys_topics_do_not_count_as_retained_messages(broker):
    writer = broker.client("writer")
    for i in range(2):
        writer.published("kept/%d" % i, b"x", 1, retain=True)
    id = writer.publish("kept/2", b"x", 1, retain=True)
    assert writer.expect(p.PUBACK, id=id).reason == 0x97


run(daemon.for_test)
