#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""ended_groups.py - the jobs that a shared group has when it ends become its dead letters"""
import contextlib
import os
import time

from lib import daemon, packet as p, tiny
from lib.backlogs import await_segments, leave
from lib.control import ask, vibemqctl, with_control
from lib.disks import fill, is_refused, mounted
from lib.pools import POOL, Worker, await_letters, count, count_letters, finish, hold, publish_jobs, resend
from lib.tap import config, run, skip, test, within
from lib.verdicts import DEGRADED, HEALTHY, await_output
from lib.wait import wait_until

MOST_GROUPS = 100


def given(one):
    broker = with_control(daemon.Daemon({"workers": 3, "limits": one.config.get("limits", {}), "plugins": []}))
    if one.config.get("persists", True):
        broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "journal")})
    return broker


def leave_backlog(broker, numbers, name="busy", **how):
    """Returns a member with a clean session, which holds the first four of these jobs."""
    member = Worker(broker, name)
    publish_jobs(broker.client(timeout=60), numbers, **how)
    hold([member], 4)
    return member


def take_resent(broker, n):
    member = Worker(broker, "next", window=100)
    resend(broker)
    finish([member], n)
    return member.jobs


@test
def they_are_resent_in_their_order_whichever_worker_had_the_last_member(broker):
    for i in range(6):
        leave_backlog(broker, range(50), "busy%d" % i).client.drop()
        await_letters(broker, 50)
        member = Worker(broker, "next")
        assert member.read() == 0
        resend(broker)
        finish([member], 50)
        assert member.jobs == list(range(50))
        leave(member)
    assert count(broker, "dead_letters") == 300
    assert broker.logged("the last member of group=.* has gone, so its jobs become dead letters")


@test
def jobs_that_were_only_in_flight_are_kept_and_later_ones_are_not(broker):
    leave_backlog(broker, range(4)).client.drop()
    await_letters(broker, 4)
    late = broker.client()
    wait_until(lambda: late.expect(p.PUBACK, id=late.publish("jobs/a", b"9", 1)).reason == 0x10, 60, "no subscriber")
    assert take_resent(broker, 4) == [0, 1, 2, 3]


@test
def a_last_member_that_unsubscribes_before_it_leaves_loses_none(broker):
    member = leave_backlog(broker, range(30))
    member.client.unsubscribe(POOL)
    member.read_until(p.UNSUBACK)
    wait_until(lambda: not any(line.get("group") == POOL for line in ask(broker, "groups")), 60, "the group's end")
    leave(member)
    await_letters(broker, 30)
    assert take_resent(broker, 30) == list(range(30))


@test
@within(120)
def they_outlast_a_restart_and_the_status_is_degraded_while_the_group_is_back_without_them(broker):
    _ = leave_backlog(broker, range(200))
    broker.stop()
    broker.start()
    await_letters(broker, 200)
    await_output(broker, "health", "healthy", HEALTHY)
    member = Worker(broker, "next")
    await_output(broker, "health", "(?s)has a member again.*dead-letters resend '.share/g/jobs/#'", DEGRADED)
    resend(broker)
    assert finish([member], 200) == list(range(200))
    await_output(broker, "health", "healthy", HEALTHY)


@test
@within(180)
def jobs_in_flight_outlast_a_restart_whichever_worker_has_their_member(broker):
    for i in range(12):
        _ = leave_backlog(broker, range(4), "busy%d" % i)
        broker.stop()
        broker.start()
        member = Worker(broker, "next")
        if count_letters(broker):
            resend(broker)
        assert finish([member], 4) == [0, 1, 2, 3]
        leave(member)


@test
@within(180)
@config(limits={"queue_memory": "1MiB"})
def what_a_stop_cannot_convert_in_time_waits_in_the_journal(broker):
    _ = leave_backlog(broker, range(6000), size=1000)
    await_segments(broker, 2)
    broker.stop()
    broker.start()
    assert sorted(take_resent(broker, 6000)) == list(range(6000))


@test
@within(180)
def a_stop_keeps_the_order_of_the_jobs_that_it_does_not_convert(broker):
    leave(Worker(broker, "other", expiry=3600, filters=["jobs/b"]))     # so the journal has some of them already
    _ = leave_backlog(broker, range(4))
    for first in range(4, 3004, 100):
        publish_jobs(broker.client(), range(first, first + 100), topic="jobs/b" if first % 200 == 4 else "jobs/a")
    broker.stop()
    broker.start()
    n_letters, member = count_letters(broker), Worker(broker, "next", window=100)
    finish([member], 3004 - n_letters)
    assert member.jobs == list(range(n_letters, 3004))


@test
@within(180)
def a_stop_with_a_full_disk_logs_the_jobs_that_a_partly_stored_queue_loses(broker):
    journal = os.path.join(broker.dir, "units")     # too small for a compaction, which would store all jobs
    broker.stop()
    broker.settings["plugins"] = [tiny.section("journal", "journal", word=journal)]
    broker.start()
    _ = leave_backlog(broker, range(50))
    lasting = Worker(broker, "lasting", expiry=3600)        # the journal has the jobs from now on
    hold([lasting], 4)
    publish_jobs(broker.client(), range(50, 60))
    open(journal + ".full", "w", encoding="utf-8").close()
    wait_until(lambda: is_refused(broker, "probe", retain=True), 60, "a full journal")
    broker.stop()
    assert broker.logged("42 messages for group=.share/g/jobs/# are lost"), broker.log()[-2000:]
    os.remove(journal + ".full")
    lasting = Worker(broker.start(), "lasting", window=100, expiry=3600, session_present=1)
    assert finish([lasting], 18) == [*range(8), *range(50, 60)]


@test
@within(180)
@config(limits={"queue_memory": "1MiB"})
def a_backlog_on_disk_is_converted_whole_and_outlasts_a_crash(broker):
    member = leave_backlog(broker, range(6000), size=1000)
    await_segments(broker, 2)
    member.client.drop()
    await_letters(broker, 6000)
    leave(Worker(broker, "synced", expiry=3600, filters=["other"]))
    broker.kill()
    broker.start()
    assert take_resent(broker, 6000) == list(range(6000))


@test
@config(limits={"max_queued_messages": 20}, persists=False)
def a_whole_backlog_fits_beyond_the_quota_but_later_ones_displace_it(broker):
    members = [Worker(broker, "busy%d" % i, window=1) for i in range(3)]
    publish_jobs(broker.client(), range(60))
    hold(members, 1)
    for member in members:
        leave(member)
    await_letters(broker, 60)
    leave_backlog(broker, range(60, 70)).client.drop()
    wait_until(lambda: count(broker, "dead_letters") == 70, 60)
    await_letters(broker, 60)
    assert sorted(take_resent(broker, 60))[-10:] == list(range(60, 70))


@test
@within(120)
def a_resent_job_keeps_its_expiry_and_an_expired_one_is_not_resent(broker):
    intervals = [None, 1000, 30 * 86400, 3, 1000]
    member, source = Worker(broker, "busy", window=1), broker.client()
    for n, interval in enumerate(intervals):
        publish_jobs(source, [n], properties={"message_expiry_interval": interval} if interval else {})
    hold([member], 1)
    member.client.drop()
    wait_until(lambda: count(broker, "dead_letters") >= 4, 60)
    time.sleep(5)
    member = Worker(broker, "next", window=10)
    resend(broker)
    hold([member], 4)
    left = [packet.properties.get("message_expiry_interval") for packet in member.unfinished]
    assert member.jobs == [0, 1, 2, 4] and left[0] is None, (member.jobs, left)
    assert all(intervals[n] - 200 < one < intervals[n] for n, one in zip(member.jobs[1:], left[1:])), left


@test
@within(120)
@config(persists=False)
def only_so_many_groups_leave_letters_but_one_that_has_some_leaves_more(broker):
    def end_group(i):
        member = Worker(broker, "member", filters=["$share/run%d/jobs/#" % i])
        publish_jobs(source, [i])
        hold([member], 1)
        leave(member)
        broker.await_idle()

    source = broker.client()
    for i in [*range(MOST_GROUPS + 1), 0]:
        end_group(i)
    wait_until(lambda: count(broker, "dead_letters") == MOST_GROUPS + 1, 60)
    assert count_letters(broker, "$share/run0/jobs/#") == 2
    assert broker.logged("1 messages for group=.share/run%d/jobs/# are lost" % MOST_GROUPS)


@test
@config(limits={"durable_groups": True})
def an_operator_who_ends_a_group_deletes_its_jobs(broker):
    leave(leave_backlog(broker, range(10)))
    vibemqctl(broker, "kick", POOL, "--end-session")
    broker.await_idle()
    assert count(broker, "dead_letters") == 0


def check_letters_give_way(broker, n_groups, n_devices):
    for i in range(n_groups):
        member = Worker(broker, filters=["$share/g%d/jobs/#" % i], name="busy")
        publish_jobs(broker.client(timeout=60), range(1400), size=10000)
        member.client.drop()
        wait_until(lambda: count(broker, "dead_letters") == 1400 * (i + 1), 60)
    for i in range(n_devices):
        leave(Worker(broker, "device%d" % i, expiry=1000, filters=["commands/%d" % i]))
        publish_jobs(broker.client(timeout=60), range(900), topic="commands/%d" % i, size=10000)
    for i in range(n_devices):
        device = Worker(broker, "device%d" % i, window=100, expiry=1000, session_present=1)
        assert finish([device], 900) == list(range(900))


@test
@within(180)
@config(limits={"max_queued_bytes_total": "30MiB"}, persists=False)
def they_give_way_to_other_queues_at_the_limit_for_all(broker):
    check_letters_give_way(broker, 2, 3)


@test
@within(180)
@config(limits={"memory_limit": "128MiB"}, persists=False)
def they_give_way_to_other_queues_when_memory_is_short(broker):
    if daemon.is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    check_letters_give_way(broker, 4, 8)


@contextlib.contextmanager
def small_disk(broker, size):
    """The broker has a session "device", whose client is away."""
    broker.stop()
    with mounted(broker, os.path.join(broker.dir, "journal"), size) as disk:
        broker.start()
        leave(Worker(broker, "device", expiry=1000, filters=["commands"]))
        yield disk
        broker.stop()


def end_invented_group(broker, i, n_jobs):
    member = Worker(broker, "busy", filters=["$share/run%d/jobs/#" % i])
    publish_jobs(broker.client(timeout=60), range(n_jobs), size=4000)
    hold([member], 4)
    leave(member)


def count_kept_and_lost(broker):
    values = {line["counter"]: line["value"] for line in ask(broker, "counters")}
    n_lost = values["vibemq_dead_letters_dropped_total"] + values["vibemq_dropped_with_member_total"]
    return values["vibemq_dead_letters"], n_lost


def check_device_gets(broker, n):
    device = Worker(broker, "device", window=100, expiry=1000, session_present=1)
    assert finish([device], n) == list(range(n))


@test
@within(180)
def they_do_not_fill_the_journal_on_a_small_disk(broker):
    with small_disk(broker, "8m"):
        for i in range(40):
            end_invented_group(broker, i, 50)
            assert not is_refused(broker, "commands", (b"%d" % i).ljust(10000)), "refused after %d groups" % (i + 1)
        wait_until(lambda: sum(count_kept_and_lost(broker)) == 40 * 50, 60, lambda: str(count_kept_and_lost(broker)))
        assert all(count_kept_and_lost(broker)) and not broker.logged("the disk is nearly full")
        check_device_gets(broker, 40)


@test
@within(180)
def they_give_way_when_the_disk_fills_later(broker):
    with small_disk(broker, "32m") as disk:
        for i in range(7):      # Nine can crowd the journal by themselves.
            end_invented_group(broker, i, 50)
        wait_until(lambda: count_kept_and_lost(broker) == (350, 0), 60, lambda: str(count_kept_and_lost(broker)))
        fill(disk)
        publish_jobs(broker.client(timeout=60), range(450), topic="commands", size=4000)
        wait_until(lambda: sum(count_kept_and_lost(broker)) == 350, 60, lambda: str(count_kept_and_lost(broker)))
        assert count_kept_and_lost(broker)[1] > 0 and broker.logged("dead letters of .* are dropped .*journal")
        check_device_gets(broker, 450)


run(given)
