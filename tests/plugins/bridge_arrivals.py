# SPDX-License-Identifier: Apache-2.0
"""bridge_arrivals.py - retained messages that a bridge has received, but this broker has not stored yet"""
import contextlib
import threading

from lib import cluster, packet as p
from lib.cloud import shut
from lib.daemon import is_sanitized
from lib.mosquitto import Mosquitto
from lib.paired import Barrier, add_journal, mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within

NEVER = 0x20    # Retain Handling


def small_mosquitto():
    return Mosquitto("allow_anonymous true", "max_queued_messages 30", "max_inflight_messages 5")


def some(n, payload, ways=("both",)):
    return {"%s/%d" % (way, i): payload for i in range(n // len(ways)) for way in ways}


def fill(pair, messages):
    items = list(messages.items())
    for start in range(0, len(items), 20):      # so that no queue overflows
        pair.retain(pair.far, dict(items[start:start + 20]))
        pair.site.until(lambda: pair.site.bridge()["received"] >= start + 20)
    pair.agree_on(messages)


def check_break_in_list(far, qos):
    """The line breaks when the first message with QoS 0 arrives, and most others still wait in the bridge."""
    with paired(far, 4) as pair:
        pair.agree_on({})
        fill(pair, some(900, b"old"))
        reader = pair.site.client("reader")
        reader.subscribed(("t/both/#", 1 | NEVER))
        with pair.outage():
            pair.retain(pair.far, some(900, b"new"), qos)
        while reader.acknowledged(reader.receive(60)).qos:
            pass
        with pair.outage():
            reader.drop()
        pair.agree_on(some(900, b"new"))


@test
@within(240)
def a_break_during_a_list_with_qos_0_brings_no_old_message_back():
    check_break_in_list(mosquitto(), 0)


@test
@within(240)
def a_break_after_a_second_list_brings_no_old_message_back():
    check_break_in_list(small_mosquitto(), 1)


@test
@within(240)
def what_a_long_second_list_has_brought_is_not_sent_back_and_can_be_cleared():
    with paired(small_mosquitto(), 4) as pair:
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.far, some(1100, b"x", ("in", "both")), 1)
        pair.agree_on(some(1100, b"x", ("in", "both")))
        assert pair.site.bridge()["sent"] == 0
        cleared = dict(list(some(1100, b"", ("in", "both")).items())[::25])
        with pair.outage():
            pair.retain(pair.far, cleared)
        pair.agree_on({topic: b"x" for topic in some(1100, b"x", ("in", "both")) if topic not in cleared})


OLD = some(200, b"old")


@contextlib.contextmanager
def deferring(**options):
    """The second list cannot end before the line is opened. It alone has brought the topic that is yielded."""
    with paired(small_mosquitto(), 4, wire=Barrier, **options) as pair:
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.far, OLD, 1)
            pair.line.stop_at(lambda kind, body: kind == p.SUBSCRIBE and body.count(b"far/t/both/#") == 2)
        pair.site.until(pair.line.reached.is_set)
        opened = pair.line.opened
        pair.line.stop_at(lambda kind, body: kind == p.PINGREQ)
        opened.set()
        pair.site.until(pair.line.reached.is_set)
        yield pair, min(set(OLD) - set(pair.retained(pair.site)))


@test
@within(180)
def a_live_message_without_the_retain_flag_does_not_pass_a_deferred_one():
    with deferring() as (pair, topic):
        reader = pair.site.client("reader")
        reader.subscribed(("t/" + topic, NEVER))
        pair.far.client("live", 5).published("far/t/" + topic, b"live")
        pair.line.opened.set()
        assert [reader.receive(60).payload for _ in range(2)] == [b"old", b"live"]
        pair.agree_on(OLD)


@test
@within(180)
def a_change_here_that_waits_behind_a_backlog_replaces_a_deferred_message():
    with deferring(max_rate=50) as (pair, topic):
        writer = pair.site.client("live")
        for _ in range(300):
            writer.published("t/out/x", b"x", 1)
        pair.retain(pair.site, {topic: b"new"}, 1)
        pair.line.opened.set()
        pair.agree_on({**OLD, topic: b"new"})


class Sluice(Barrier):
    """It can also collect what the other broker sends, so that the bridge reads it in one piece."""

    def __init__(self, port):
        super().__init__(port)
        self.lock, self.held, self.sink = threading.Lock(), None, None

    def hold(self):
        self.held = bytearray()

    def release(self):
        with self.lock:
            self.sink.sendall(self.held)
            self.held = None

    def copy(self, source, sink):
        if source in self.sockets:
            return super().copy(source, sink)
        self.sink = sink
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                with self.lock:
                    if self.held is None:
                        sink.sendall(data)
                    else:
                        self.held += data
        shut(source)
        shut(sink)


def await_held(pair, qos=0):
    """The line holds all that the other broker has sent so far."""
    marker = b"marker %d" % len(pair.line.held)
    pair.far.client("marker", 5).published("far/t/in/marker", marker, qos)
    pair.site.until(lambda: marker in pair.line.held)


def narrow(version):
    return paired(mosquitto(), version, wire=Sluice, settings={"limits": {"receive_maximum": 1}})


@contextlib.contextmanager
def jam(pair, version, *stored):
    """What the other broker sends in this block waits in the bridge. `stored` come just before, and pass.

    The only place at this broker is taken by a message with QoS 2 that is not released, and a second one waits for it.
    """
    pair.line.hold()
    pair.line.stop_at(lambda kind, body: kind == p.PUBREC)
    for messages, qos in stored:
        pair.retain(pair.far, messages, qos)
    await_held(pair, 2)
    with pair.line.lock:
        pair.line.held += p.publish(version, "far/t/in/second", b"x", 1, 60000)
    yield
    await_held(pair)
    pair.line.release()
    pair.site.until(pair.line.reached.is_set)
    pair.site.await_idle()


def retain_expiring(pair, topic):
    pair.far.client("expiring", 5).published("far/t/" + topic, b"expiring", retain=True,
                                             properties={"message_expiry_interval": 3600})


@test
@within(120)
def a_restart_while_clearings_wait_brings_no_message_back():
    with narrow(5) as pair:
        add_journal(pair.site)
        pair.site.await_bridge(retained_synced=True)
        old = {"both/cleared": b"old", "both/changed": b"old", "both/expired": b"old"}
        pair.retain(pair.far, old)
        pair.agree_on(old)
        pair.site.until(lambda: len(cluster.all_retained(pair.site, "$bridge/+/in/#")) == len(old))
        with jam(pair, 5, ({"both/changed": b"new"}, 0)):
            pair.retain(pair.far, {"both/cleared": b"", "both/changed": b""})
            retain_expiring(pair, "both/expired")
        assert pair.retained(pair.site) == {**old, "both/changed": b"new"}
        pair.site.stop()
        pair.retain(pair.far, {"both/expired": b""})
        pair.site.start().await_bridge(retained_synced=True)
        assert pair.site.bridge()["sent"] == 0
        pair.agree_on({})


@test
@within(120)
def a_restart_while_its_clearing_waits_does_not_bring_back_a_message_with_an_expiry():
    with narrow(5) as pair:
        add_journal(pair.site)
        pair.site.await_bridge(retained_synced=True)
        retain_expiring(pair, "both/a")
        pair.agree_on({"both/a": b"expiring"})
        with jam(pair, 5):
            pair.retain(pair.far, {"both/a": b""})
        pair.site.stop()
        pair.site.start().await_bridge(retained_synced=True)
        assert pair.site.bridge()["sent"] == 0 and pair.retained(pair.far) == {}


@test
@within(120)
def a_break_while_a_topic_toggles_sends_no_intermediate_state_back():
    with narrow(4) as pair:
        pair.agree_on({})
        on = {"both/off": b"on", "both/cleared": b"on"}
        with jam(pair, 4, (on, 1), ({"both/off": b"off", "both/cleared": b""}, 1)):
            pair.retain(pair.far, on)
        assert pair.retained(pair.site) == {"both/off": b"off"}
        with pair.outage():
            pass
        pair.site.await_bridge(retained_synced=True)
        assert pair.site.bridge()["sent"] == 0
        pair.agree_on(on)


@test
@versions(4, 5)
@within(120)
def a_message_that_is_too_large_for_this_broker_is_replaced_only_by_a_change_here(version):
    with paired(mosquitto(), version, settings={"limits": {"max_packet_size": "2KiB"}}) as pair:
        pair.agree_on({})
        old = {"both/theirs": b"old", "both/ours": b"old", "both/changed": b"old"}
        large = dict.fromkeys(old, bytes(3000))
        pair.retain(pair.far, {"both/theirs": b"old", "both/changed": b"old"})
        pair.retain(pair.site, {"both/ours": b"old"}, 1)
        pair.agree_on(old)
        pair.retain(pair.far, large)
        pair.site.await_bridge(dropped=len(large))
        with pair.outage():
            pair.retain(pair.site, {"both/changed": b"new"})
        pair.site.await_bridge(retained_synced=True)
        assert pair.site.bridge()["sent"] == 2
        pair.site.until(lambda: pair.retained(pair.far) == {**large, "both/changed": b"new"})
        assert pair.retained(pair.site) == {**old, "both/changed": b"new"}
        assert pair.site.logged(r"it is larger than that broker accepts \(for this broker")


@test
@within(120)
def an_update_that_arrives_during_the_comparison_is_not_undone():
    with paired(mosquitto(), wire=Sluice) as pair:
        ours = some(21, b"x", ("out",))     # one more than may be on the line, so the comparison pauses
        pair.retain(pair.far, {"both/a": b"old"})
        pair.agree_on({"both/a": b"old"})
        pair.retain(pair.site, ours, 1)
        pair.agree_on({**ours, "both/a": b"old"})
        with pair.outage():
            pair.line.stop_at(lambda kind, body: kind == p.PUBLISH)
        pair.site.until(pair.line.reached.is_set)
        pair.line.hold()
        pair.retain(pair.far, {"both/a": b"new"})
        await_held(pair)
        pair.line.opened.set()
        pair.site.until(lambda: pair.far.log().count("Sending PUBACK to") > len(ours))
        await_held(pair)
        pair.line.release()
        pair.site.await_bridge(retained_synced=True)
        assert pair.site.bridge()["sent"] == 2 * len(ours)
        pair.agree_on({**ours, "both/a": b"new"})


@test
@within(120)
def a_topic_that_both_have_changed_agrees_after_a_clearing_there_during_a_restart():
    with paired(mosquitto()) as pair:
        add_journal(pair.site)
        for broker, payload in (pair.site, b"ours"), (pair.far, b"theirs"):
            pair.retain(broker, {"both/a": payload}, 1)
            pair.agree_on({"both/a": payload})
        pair.site.stop()
        pair.retain(pair.far, {"both/a": b""})
        pair.site.start().await_bridge(retained_synced=True)
        pair.site.until(lambda: pair.retained(pair.site) == pair.retained(pair.far))


@test
@within(120)
def a_broker_that_has_lost_everything_gets_it_back_when_in_becomes_both():
    for qos, expiry_s in (1, 0), (0, 3600):
        with paired(mosquitto(), topics=({"in": "t/#", "prefix": "far/"},)) as pair:
            pair.retain(pair.far, {"a": b"x"}, qos, expiry_s)
            pair.agree_on({"a": b"x"})
            with pair.outage():
                pair.far.stop()
                pair.far.start()
            pair.site.await_bridge(retained_synced=True)
            pair.site.remote["topics"] = [{"both": "t/#", "prefix": "far/"}]
            pair.site.reload()
            pair.agree_on({"a": b"x"})


@test
@within(120)
def a_message_that_crosses_a_queued_change_does_not_leave_the_brokers_swapped():
    with paired(vibemqd(), wire=Barrier) as pair:     # it does not list what the bridge has published
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.site, {"both/a": b"here"}, 1)
            pair.line.stop_at(lambda kind, body: kind == p.PUBLISH)
        pair.site.until(pair.line.reached.is_set)
        pair.retain(pair.far, {"both/a": b"there"})
        pair.site.until(lambda: pair.retained(pair.site) == {"both/a": b"there"})
        pair.line.opened.set()
        pair.agree_on({"both/a": b"there"})


@test
@within(120)
def topics_with_a_dropped_message_are_forgotten_when_they_are_cleared():
    limits = {"max_packet_size": "2KiB", "max_retained_messages": 100}
    with paired(Mosquitto("allow_anonymous true", "max_queued_messages 0"), 4, settings={"limits": limits}) as pair:
        pair.agree_on({})
        writer, sizes = pair.far.client("writer", 5), []
        for start in range(0, 8000, 100):
            writer.socket.sendall(b"".join(p.publish(5, "far/t/in/%01000d" % n, payload, retain=True)
                                           for n in range(start, start + 100) for payload in (bytes(2100), b"")))
            pair.site.await_bridge(dropped=start + 100)
            sizes.append(pair.site.resident_kib())
        assert is_sanitized() or sizes[-1] - sizes[30] < 2000


@test
@within(120)
def a_message_with_qos_0_that_this_broker_refuses_is_not_overwritten_by_the_older_one():
    with paired(mosquitto()) as pair:
        pair.retain(pair.far, {"both/a": b"old"})
        pair.agree_on({"both/a": b"old"})
        filler = pair.site.client("filler")
        for n in range(200):
            filler.published("fill/%d" % n, bytes(100000), retain=True)
        pair.site.reload(limits={"memory_limit": "16MiB"})
        pair.site.until(lambda: pair.site.logged("limits.memory_limit of 16384 KiB is reached"))
        pair.retain(pair.far, {"both/a": b"new" * 10})
        pair.site.until(lambda: pair.site.logged("a retained message was refused"))
        pair.site.reload(limits={"memory_limit": "1GiB"})
        pair.retain(pair.far, {"both/later": b"x"})     # its note shows that both messages are confirmed
        pair.site.until(lambda: cluster.all_retained(pair.site, "$bridge/+/in/t/both/later"))
        with pair.outage():
            pass
        pair.agree_on({"both/a": b"new" * 10, "both/later": b"x"})


@test
@within(120)
def a_repeated_message_with_qos_1_does_not_outlast_a_later_one_with_qos_2():
    with paired(mosquitto(), wire=Barrier) as pair:
        pair.agree_on({})
        pair.line.stop_at(lambda kind, body: kind == p.PUBACK)
        pair.retain(pair.far, {"in/set": b"", "in/cleared": b"x"}, 1)
        pair.retain(pair.far, {"in/cleared": b"", "in/set": b"x"}, 2)
        pair.site.until(lambda: pair.retained(pair.site) == {"in/set": b"x"})
        with pair.outage():
            pass
        pair.agree_on({"in/set": b"x"})


@test
@within(120)
def a_list_with_an_unconfirmed_message_from_here_undoes_no_later_change():
    with paired(mosquitto(), wire=Sluice, max_rate=5) as pair:
        pair.retain(pair.site, {"both/a": b"agreed"}, 1)
        pair.agree_on({"both/a": b"agreed"})
        pair.line.hold()
        pair.retain(pair.site, {"both/a": b"old"})
        pair.site.until(lambda: pair.retained(pair.far) == {"both/a": b"old"})
        backlog = some(8, b"x", ("out",))
        with pair.outage():
            pair.line.held = None
            pair.retain(pair.site, {**backlog, "both/a": b"new"}, 1)
        pair.agree_on({**backlog, "both/a": b"new"})


@test
@within(120)
def a_message_that_wins_over_a_clearing_here_stays_there_if_it_is_too_large():
    with paired(mosquitto(), 4, settings={"limits": {"max_packet_size": "2KiB"}}) as pair:
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.site, {"both/a": b"x"})
            pair.retain(pair.site, {"both/a": b""})
            pair.retain(pair.far, {"both/a": bytes(3000)}, 1)
        pair.site.await_bridge(retained_synced=True)
        assert pair.site.bridge()["sent"] == 0


run(lambda one: contextlib.nullcontext())
