#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""fair_limits.py - the largest queue pays for what all share, and limits count messages on disk, too"""
import os

from lib import daemon, packet as p
from lib.backlogs import await_segments, backend, drain, leave, pile_up
from lib.control import ask, with_control
from lib.pools import POOL, of_group
from lib.tap import config, run, skip, test, within
from lib.wait import wait_until

UNLIMITED = {"max_queued_messages": 0, "max_queued_bytes": 0}


def for_test(one):
    broker = daemon.for_test(one)
    with_control(broker)
    broker.settings["workers"] = 2
    if "persist" in broker.settings:
        broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal"),
                                       **broker.settings.pop("persist")}]
    return broker


def queued(broker, name="backend"):
    return ask(broker, "client", client=name)[0]["queued"]


def await_queued(broker, n):
    wait_until(lambda: queued(broker) == n, 60, lambda: "%d queued messages, not %d" % (n, queued(broker)))


def expect_jobs(broker, numbers, name="backend"):
    assert drain(backend(broker, name, session_present=1), numbers[-1]) == list(numbers)


def fill_the_total(broker, size):
    leave(backend(broker))
    leave(backend(broker, "small", filters=("small",)))
    pile_up(broker, range(1100), size=size)
    broker.await_deliveries()
    await_queued(broker, 1000)
    pile_up(broker, range(300), topic="small", size=0)
    await_queued(broker, 700)
    expect_jobs(broker, range(300), "small")


@test
@within(120)
@config(limits={**UNLIMITED, "max_queued_messages_total": 1000})
def the_largest_queue_gives_its_newest_messages_up_for_a_smaller_one(broker):
    fill_the_total(broker, 0)
    expect_jobs(broker, range(700))


@test
@within(120)
@config(limits={"max_queued_messages_total": 1000}, persist={})
def it_does_so_also_if_they_are_on_disk(broker):
    fill_the_total(broker, 8000)
    await_segments(broker, 1)
    broker.stop()
    broker.start()
    expect_jobs(broker, range(700))


@test
@within(120)
@config(limits={**UNLIMITED, "max_queued_messages_total": 1000, "drop_policy": "oldest"})
def the_policy_can_choose_its_oldest_ones(broker):
    fill_the_total(broker, 0)
    expect_jobs(broker, range(400, 1100))


def need_true_memory():
    if daemon.is_sanitized():
        skip("built with sanitizers, which use much of the resident memory themselves")


def fill_the_memory(broker):
    """A consumer with a narrow window gets all that is published afterwards."""
    healthy, source = backend(broker, "healthy", 1, ("live",)), broker.client(timeout=60)
    broker.reload(limits={**UNLIMITED, "memory_limit": "%dKiB" % (broker.resident_kib() * 2 + 16384)})
    n = 0
    while not broker.logged("queue full: client=.*limits.memory_limit"):
        for n in range(n + 1, n + 51):
            source.published("jobs/a", (b"%d" % n).ljust(30000), 1)
    for n in range(200):
        source.published("live", b"%d" % n, 1)
    assert drain(healthy, 199) == list(range(200))


@test
@within(120)
def an_absent_client_that_fills_the_memory_costs_others_nothing_and_keeps_its_session(broker):
    need_true_memory()
    leave(backend(broker))
    fill_the_memory(broker)
    broker.reload(limits=UNLIMITED)
    assert drain(backend(broker, session_present=1), 20)[:20] == list(range(1, 21))


@test
@within(120)
@config(limits={**UNLIMITED, "durable_groups": True})
def the_queue_of_a_group_is_cut_but_not_ended_for_memory(broker):
    need_true_memory()
    leave(backend(broker, filters=(POOL,)))
    pile_up(broker, range(1000), size=30000)
    wait_until(lambda: of_group(broker, "backlog") == 1000, 60, "the backlog")
    limit = "%dKiB" % (broker.resident_kib() - 4096)
    broker.reload(limits={**UNLIMITED, "durable_groups": True, "memory_limit": limit})
    wait_until(lambda: of_group(broker, "backlog") < 1000, 60, "relief")
    broker.reload(limits={**UNLIMITED, "durable_groups": True})
    assert drain(backend(broker, "second", filters=(POOL,)), 9)[:10] == list(range(10))


@test
@within(120)
@config(limits={"max_queued_messages": 1200}, persist={})
def a_limit_that_is_set_counts_messages_on_disk_and_warns_at_half(broker):
    leave(backend(broker))
    pile_up(broker, range(590))
    await_segments(broker, 2)
    assert not broker.logged("half full")
    pile_up(broker, range(590, 1300))
    wait_until(lambda: broker.logged(r"client=backend is half full, with 601 messages .* in about \d+ min.*"
                                     "vibemqctl kick --end-session 'backend'"), 30, broker.log)
    broker.stop()
    broker.start()
    assert queued(broker) == 1200
    expect_jobs(broker, range(1200))


@test
@within(120)
@config(limits={"max_queued_messages": 600, "drop_policy": "oldest"}, persist={})
def the_oldest_messages_are_dropped_one_by_one_from_the_disk(broker):
    leave(backend(broker))
    pile_up(broker, range(600))
    await_segments(broker, 1)
    pile_up(broker, range(600, 950))
    broker.stop()
    broker.start()
    expect_jobs(broker, range(350, 950))


@test
@within(120)
@config(limits={"max_burst_bytes": 0}, persist={})
def without_set_limits_only_a_session_that_is_not_persistent_has_a_limit_of_messages(broker):
    leave(backend(broker))
    broker.client("passing", properties={"receive_maximum": 1}).subscribed("jobs/#", qos=1)
    pile_up(broker, range(100100), size=0)
    broker.await_deliveries()
    assert (queued(broker), queued(broker, "passing")) == (100100, 100000)


@test
@within(120)
@config(limits=UNLIMITED, persist={"max_segment_bytes": "48MiB"})
def the_largest_queue_pays_for_the_disk(broker):
    leave(backend(broker))
    leave(backend(broker, "small", filters=("small",)))
    source = broker.client(timeout=60)

    def publish(n):
        for id in [source.publish("jobs/a", os.urandom(500000), 1) for _ in range(n)]:
            source.expect(p.PUBACK, 60, id=id)
    publish(105)
    wait_until(lambda: broker.logged("so the largest ones lose messages"), 90, broker.log)
    wait_until(lambda: publish(1) or broker.logged("queue full: client=backend .*max_segment_bytes"), 30, broker.log)
    pile_up(broker, range(300), topic="small")
    expect_jobs(broker, range(300), "small")


run(given=for_test)
