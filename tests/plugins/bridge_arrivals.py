# SPDX-License-Identifier: Apache-2.0
"""bridge_arrivals.py - retained messages that a bridge has received, but this broker has not stored yet"""
import contextlib

from lib import packet as p
from lib.mosquitto import Mosquitto
from lib.paired import Barrier, mosquitto, paired
from lib.tap import run, test, within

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


run(lambda one: contextlib.nullcontext())
