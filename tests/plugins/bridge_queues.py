# SPDX-License-Identifier: Apache-2.0
"""bridge_queues.py - retained messages agree although queues bring older ones, and however long that takes"""
import contextlib
import time

from lib import cluster, packet as p
from lib.mosquitto import Mosquitto
from lib.paired import Barrier, mosquitto, paired
from lib.tap import run, test, versions, within

NEVER = 0x20    # Retain Handling


def narrow_mosquitto():
    return Mosquitto("allow_anonymous true", "max_inflight_messages 1")


def slow_down(line, is_over):
    """The other broker gets five acknowledgements a second. is_over() gets the type of each packet."""
    def delay(kind, _):
        if is_over(kind):
            line.is_chosen = None
        elif kind == p.PUBACK:
            time.sleep(0.2)

    line.stop_at(delay)


def fill_queue(pair):
    writer = pair.far.client("writer", 5)
    for _ in range(900):
        writer.published("far/t/in/plain", b"x", 1)
    writer.disconnect()


@test
@versions(4)    # with MQTT 5.0, slow_down() does not reliably hold the queue back
@within(180)
def a_queue_that_outlasts_the_first_list_hides_no_change(version):
    with paired(narrow_mosquitto(), version, wire=Barrier) as pair:
        pair.retain(pair.site, {"both/theirs": b"old", "both/ours": b"old"}, 1)
        pair.agree_on({"both/theirs": b"old", "both/ours": b"old"})
        with pair.outage():
            fill_queue(pair)
            pair.retain(pair.far, dict.fromkeys(("in/gone", "both/gone", "in/changed", "both/theirs"), b"queued"), 1)
            pair.retain(pair.far, {"in/gone": b"", "both/gone": b"", "in/changed": b"new"})
            pair.retain(pair.site, {"both/ours": b"new"})
            slow_down(pair.line, lambda kind: kind == p.SUBSCRIBE)
        pair.agree_on({"in/changed": b"new", "both/theirs": b"queued", "both/ours": b"new"})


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
    with paired(narrow_mosquitto(), 4, wire=Barrier) as pair:
        def leaves_none():
            before = cluster.all_retained(pair.site, "$bridge/+/out/#")
            pair.retain(pair.site, {"out/%d" % len(before): b""}, 1)
            pair.site.until(lambda: b"cleared" not in cluster.all_retained(pair.site, "$bridge/+/out/#").values())
            return cluster.all_retained(pair.site, "$bridge/+/out/#") == before

        pair.agree_on({})
        with pair.outage():
            fill_queue(pair)
            slow_down(pair.line, lambda kind: False)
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
