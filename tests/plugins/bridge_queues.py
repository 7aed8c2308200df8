# SPDX-License-Identifier: Apache-2.0
"""bridge_queues.py - retained messages agree although queues bring older ones, and however long that takes"""
import contextlib
import itertools
import threading
import time

from lib import cluster, packet as p
from lib.paired import TOPICS, Barrier, add_journal, mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within

NEVER = 0x20    # Retain Handling


def narrow_vibemqd():
    """All messages of long_queue() would fit into the bridge's Receive Maximum, and leave no queue."""
    far = vibemqd()
    far.settings.setdefault("limits", {})["max_inflight"] = 32
    return far


def queueing(version):
    """With MQTT 5.0, mosquitto 2.0.11 ignores the Receive Maximum, so its queue goes onto the line at once."""
    return paired(mosquitto() if version < 5 else narrow_vibemqd(), version, wire=Barrier)


@contextlib.contextmanager
def long_queue(pair, in_outage=lambda: None, on_refill=lambda writer: None):
    """After an outage, the queue there stays long: a message joins it before each acknowledgement arrives."""
    writer, lock = pair.far.client("filler", 5), threading.Lock()

    def refill(kind, _):
        with lock:
            if kind == p.PUBACK and pair.line.is_chosen is not None:
                writer.published("far/t/in/plain", b"x", 1)
                on_refill(writer)
                time.sleep(0.01)    # this only saves CPU time

    with pair.outage():
        for _ in range(100):
            writer.published("far/t/in/plain", b"x", 1)
        in_outage()
        n_before = pair.site.log().count("long queue")
        pair.line.stop_at(refill)
    pair.site.until(lambda: pair.site.log().count("long queue") > n_before)
    try:
        yield
    finally:
        with lock:
            pair.line.is_chosen = None
    writer.disconnect()


@test
@versions(4, 5)
@within(180)
def a_long_queue_hides_no_change(version):
    with queueing(version) as pair:
        old = dict.fromkeys(("both/theirs", "both/ours", "out/gone"), b"old")
        pair.retain(pair.site, old, 1)
        pair.agree_on(old)
        with long_queue(pair, lambda: pair.retain(pair.site, {"both/ours": b"new", "out/new": b"x", "out/gone": b""})):
            pair.site.until(lambda: {topic for topic in pair.retained(pair.far) if "out/" in topic} == {"out/new"})
            time.sleep(15)      # longer than a list waits on a busy line
            assert not pair.site.bridge()["retained_synced"]
            pair.retain(pair.far, dict.fromkeys(("in/gone", "both/gone", "in/changed", "both/theirs"), b"queued"), 1)
            pair.retain(pair.far, {"in/gone": b"", "both/gone": b"", "in/changed": b"new"})
        pair.agree_on({"in/changed": b"new", "both/theirs": b"queued", "both/ours": b"new", "out/new": b"x"})
        assert pair.site.bridge()["sent"] == len(old) + 3, pair.site.bridge()


@test
@within(180)
def a_queue_that_is_on_a_line_that_stands_still_hides_no_change():
    with paired(mosquitto(), wire=Barrier) as pair:
        pair.agree_on({})
        with pair.outage():
            writer = pair.far.client("filler", 5)
            for _ in range(900):
                writer.published("far/t/in/plain", b"x", 1)
            pair.retain(pair.far, dict.fromkeys(("in/gone", "both/gone", "in/changed"), b"queued"), 1)
            pair.retain(pair.far, {"in/gone": b"", "both/gone": b"", "in/changed": b"new"})
            pair.line.stop_at(lambda kind, _: kind == p.PUBACK)
        pair.site.until(lambda: "long queue" in pair.site.log())
        time.sleep(12)      # longer than a broker that answers PINGREQ has for SUBACK
        pair.line.opened.set()
        pair.agree_on({"in/changed": b"new"})
        assert "far/t/in/# (QoS 1)" not in pair.far.log()


@test
@versions(4, 5)
@within(180)
def retained_qos_2_in_a_long_queue_arrives_once_also_after_a_restart(version):
    """mosquitto 2.0.11 widens its window with each message with QoS 2, so its queue would not stay long."""
    readers, sent, turns = [], [], itertools.count()

    def restart():
        pair.site.stop()
        readers.append(pair.site.start().client("reader", 5))
        readers[0].subscribed(("t/in/a", NEVER), ("t/in/same", NEVER))

    def add_one(writer):
        if next(turns) % 10 == 0:
            sent.append(b"on" if len(sent) % 4 < 2 else b"off")
            writer.published("far/t/in/a", sent[-1], 2, retain=True)

    with paired(narrow_vibemqd(), version, wire=Barrier) as pair:
        add_journal(pair.site)
        pair.retain(pair.far, {"in/a": b"on", "in/same": b"x"}, 2)
        pair.agree_on({"in/a": b"on", "in/same": b"x"})
        with long_queue(pair, restart, add_one):
            enough = len(sent) + 20
            pair.site.until(lambda: len(sent) >= enough)
        pair.agree_on({"in/a": sent[-1], "in/same": b"x"})
        for payload in sent:
            readers[0].expect_publish("t/in/a", payload)
        readers[0].expect_quiet()


@test
@versions(4, 5)
@within(180)
def a_new_filter_does_not_wait_for_a_long_queue(version):
    def add_filter():
        pair.site.remote["topics"] = [*TOPICS, {"in": "t/more/#", "prefix": "far/"}]

    with queueing(version) as pair:
        pair.retain(pair.far, {"more/old": b"x"}, 1)
        pair.site.await_bridge(retained_synced=True)
        with long_queue(pair, add_filter):
            pair.site.await_bridge()
            reader = pair.site.client("reader", 5)
            reader.subscribed("t/more/live")
            pair.far.client("live", 5).published("far/t/more/live", b"x", 1)
            reader.expect_publish("t/more/live", b"x", timeout=60)
        pair.agree_on({"more/old": b"x"})


@test
@within(180)
def the_early_list_for_a_new_filter_undoes_no_change_with_mqtt_3():
    def change():
        pair.site.remote["topics"] = [*TOPICS, {"in": "t/more/#", "prefix": "far/"}]
        pair.site.stop()
        pair.site.start()
        pair.retain(pair.site, {"both/changed": b"new", "both/cleared": b""})

    with paired(vibemqd(), 4, wire=Barrier) as pair:
        old = dict.fromkeys(("both/changed", "both/cleared"), b"old")
        pair.retain(pair.far, old, 1)
        pair.agree_on(old)
        with long_queue(pair, change):
            pair.site.await_bridge()
        pair.agree_on({"both/changed": b"new"})


@test
@within(180)
def what_was_sent_during_a_long_queue_is_sent_again_after_the_next_outage():
    with queueing(5) as pair:
        pair.agree_on({})
        with long_queue(pair, lambda: pair.retain(pair.site, {"out/a": b"x"})):
            pair.site.until(lambda: pair.retained(pair.far) == {"out/a": b"x"})
            time.sleep(8)       # an earlier break counts as one that has interrupted the sending
            with pair.outage():
                pair.retain(pair.far, {"out/a": b""}, 1)
        pair.agree_on({"out/a": b"x"})


@test
@within(180)
def behind_a_long_queue_a_broken_list_takes_at_most_one_message_of_a_topic_for_its_own():
    with queueing(5) as pair:
        pair.retain(pair.far, {"both/a": b"off"}, 1)
        pair.agree_on({"both/a": b"off"})
        with pair.outage():
            pair.line.stop_at(lambda kind, body: kind == p.SUBSCRIBE and b"far/t/both/#" in body)
        pair.site.until(pair.line.reached.is_set)
        with long_queue(pair):
            pair.retain(pair.site, {"both/a": b"on"}, 1)
            pair.site.until(lambda: pair.retained(pair.far) == {"both/a": b"on"})
            for _ in range(2):
                pair.retain(pair.far, {"both/a": b"off"}, 1)
            pair.site.until(lambda: pair.retained(pair.site) == {"both/a": b"off"})
        pair.agree_on({"both/a": b"off"})


@test
@versions(4, 5)
@within(240)
def what_the_other_broker_has_queued_and_then_cleared_does_not_come_back(version):
    for far, restarts in itertools.product((mosquitto, vibemqd), (False, True)):
        with paired(far(), version) as pair:
            add_journal(pair.site)
            changes = {"both/cleared": b""} if restarts else {"both/cleared": b"", "both/changed": b"here"}
            pair.retain(pair.far, dict.fromkeys(changes, b"old"), 1)
            pair.agree_on(dict.fromkeys(changes, b"old"))
            with pair.outage():
                pair.retain(pair.site, changes)
                pair.retain(pair.far, dict.fromkeys(changes, b"queued"), 1)
                pair.retain(pair.far, dict.fromkeys(changes, b""))
                if restarts:
                    pair.site.stop()
                    pair.site.start()
            pair.agree_on({})


@test
@within(180)
def a_message_that_was_sent_before_a_restart_and_is_not_listed_leaves_no_difference():
    """vibemqd does not list it for the bridge, so the topic only looks cleared there."""
    with queueing(5) as pair:
        add_journal(pair.site)
        pair.agree_on({})
        with pair.outage():
            writer = pair.far.client("filler", 5)
            for _ in range(100):
                writer.published("far/t/in/plain", b"x", 1)
            pair.retain(pair.far, {"both/kept": b"queued", "both/cleared": b"queued"}, 1)
            pair.retain(pair.site, {"both/kept": b"ours", "both/cleared": b"ours"}, 1)
            pair.line.drops = p.PUBACK, p.PINGREQ
        pair.site.until(lambda: pair.retained(pair.far) == {"both/kept": b"ours", "both/cleared": b"ours"})
        pair.site.await_bridge(backlog=0)
        with pair.outage():
            pair.line.drops = ()
            pair.retain(pair.site, {"both/cleared": b""})
            pair.site.stop()
            pair.site.start()
        pair.site.await_bridge(retained_synced=True)
        pair.site.until(lambda: pair.retained(pair.site) == pair.retained(pair.far))
        assert set(pair.retained(pair.far)) == {"both/kept"}


@test
@within(180)
def many_queued_clearings_go_once():
    clearings = {"out/%d" % n: b"" for n in range(1500)}
    with paired(mosquitto(), settings={"limits": {"max_queued_messages": 2000}}) as pair:
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.site, clearings, 1)
        pair.agree_on({})
        assert pair.site.bridge()["sent"] == len(clearings), pair.site.bridge()


@test
@within(180)
def clearings_that_no_queue_can_undo_leave_no_note():
    with queueing(4) as pair:
        def leaves_none():
            before = cluster.all_retained(pair.site, "$bridge/+/out/#")
            pair.retain(pair.site, {"out/%d" % len(before): b""}, 1)
            pair.site.until(lambda: b"cleared" not in cluster.all_retained(pair.site, "$bridge/+/out/#").values())
            return cluster.all_retained(pair.site, "$bridge/+/out/#") == before

        pair.agree_on({})
        with long_queue(pair):
            pair.site.until(leaves_none)
            assert not pair.site.bridge()["retained_synced"]


@test
@within(180)
def a_list_that_is_long_on_its_way_renews_no_expiry():
    class Late(Barrier):
        is_late = False

        def copy(self, source, sink):
            if source in self.sockets:
                return super().copy(source, sink)
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    if self.is_late and b"far/t/in/a" in data:
                        self.is_late = False
                        time.sleep(7)
                    sink.sendall(data)

    with paired(mosquitto(), wire=Late) as pair:
        pair.agree_on({})
        pair.far.client("writer", 5).published("far/t/in/a", b"x", retain=True,
                                               properties={"message_expiry_interval": 3600})
        pair.agree_on({"in/a": b"x"})
        reader = pair.site.client("reader", 5)
        reader.subscribed(("t/#", NEVER))
        with pair.outage():
            pair.line.is_late = True
        pair.agree_on({"in/a": b"x"})
        reader.expect_quiet()


run(lambda one: contextlib.nullcontext())
