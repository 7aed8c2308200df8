#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""group_sizes.py - jobs that exceed the Maximum Packet Size of members of a shared group"""
from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.pools import POOL, Worker, finish, hold, publish_jobs
from lib.tap import config, run, test
from lib.wait import wait_until

LARGE = 5000


def given(one):
    return with_control(Daemon(one.config))


def count_letters(broker):
    return sum(line.get("value", 0) for line in ask(broker, "counters", counter="vibemq_group_dead_letters_total"))


def await_letters(broker, n):
    wait_until(lambda: count_letters(broker) == n, 30, lambda: "%d letters" % count_letters(broker))


@test
def a_large_job_waits_for_the_member_that_accepts_it(broker):
    small = [Worker(broker, "small%d" % i, max_packet=1000) for i in range(5)]
    large = Worker(broker, "large", max_packet=2 * LARGE)
    publish_jobs(broker.client(), range(40), size=LARGE)
    assert finish([large], 40) == list(range(40))
    publish_jobs(broker.client(), range(100, 124))
    hold(small, 4)
    assert count_letters(broker) == 0


@test
def jobs_that_wait_for_a_hung_member_do_not_hold_up_smaller_members(broker):
    source, large = broker.client(), Worker(broker, "large", window=1)
    publish_jobs(source, [0])
    medium = Worker(broker, "medium", window=1, max_packet=3000)
    publish_jobs(source, [1], size=2000)
    hold([large, medium], 1)
    small = Worker(broker, "small", max_packet=1000)
    for numbers, size in ([2], LARGE), ([3], 2000), (range(10, 40), 0), ([4], LARGE), ([5], 2000), (range(40, 60), 0):
        publish_jobs(source, numbers, size=size)
    assert finish([small], 50) == list(range(10, 60))
    finish([medium], 3)
    finish([large], 3)
    assert (medium.jobs, large.jobs, count_letters(broker)) == ([1, 3, 5], [0, 2, 4], 0)


@test
def a_job_that_just_fits_the_highest_limit_is_sent(broker):
    size = len(p.publish(5, "jobs/a", bytes(LARGE), 1, 1))
    Worker(broker, "small", max_packet=size - 1)
    large = Worker(broker, "large", max_packet=size)
    publish_jobs(broker.client(), range(10), size=LARGE)
    assert finish([large], 10) == list(range(10))


@test
def qos_0_goes_to_a_member_that_accepts_it_even_if_that_has_no_room(broker):
    Worker(broker, "small", max_packet=1000)
    large, source = Worker(broker, "large", window=1), broker.client()
    publish_jobs(source, [0], size=LARGE)
    for n in range(1, 10):
        source.published("jobs/a", (b"%d" % n).ljust(LARGE))
    hold([large], 10)


@test
def a_job_that_no_member_accepts_is_a_dead_letter_and_can_be_resent(broker):
    small = [Worker(broker, "small%d" % qos, qos=qos, max_packet=1000) for qos in (0, 1, 2)]
    publish_jobs(broker.client(), range(6), qos=2, size=LARGE)
    publish_jobs(broker.client(), [6])
    assert finish(small, 1) == [6]
    await_letters(broker, 6)
    large = Worker(broker, "large")
    ask(broker, "dead-letters-resend", of=POOL)
    assert finish([large], 6) == list(range(6))


@test
def waiting_jobs_become_dead_letters_when_the_only_member_that_accepts_them_leaves(broker):
    Worker(broker, "small", max_packet=1000)
    large = Worker(broker, "large")
    publish_jobs(broker.client(), range(10), size=LARGE)
    hold([large], 4)
    large.client.drop()
    await_letters(broker, 10)


@test
@config(limits={"groups": [{"name": "g", "strategy": "by_topic"}]})
def in_a_keyed_group_a_large_job_goes_to_no_other_member(broker):
    small, large, source = Worker(broker, "small", 100, max_packet=1000), Worker(broker, "large", 100), broker.client()
    for key in range(20):
        publish_jobs(source, [key], topic="jobs/%d" % key, size=LARGE)
        publish_jobs(source, [100 + key], topic="jobs/%d" % key)
    wait_until(lambda: small.work() + large.work() + count_letters(broker) == 40, 30)
    assert 0 < len(small.jobs) == count_letters(broker)
    assert {100 + job for job in large.jobs if job < 100} == {job for job in large.jobs if job >= 100}


@test
def a_job_in_flight_returns_if_its_member_reconnects_with_a_lower_limit(broker):
    first = Worker(broker, "first", expiry=1000)
    publish_jobs(broker.client(), range(3), size=LARGE)
    hold([first], 3)
    first.client.drop()
    large = Worker(broker, "large")
    Worker(broker, "first", expiry=1000, max_packet=1000, session_present=1)
    assert finish([large], 3) == [0, 1, 2]


run(given)
