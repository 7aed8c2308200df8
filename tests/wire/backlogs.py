# SPDX-License-Identifier: Apache-2.0
"""backlogs.py - the middle of a long queue is on disk"""
import os

from lib import daemon, packet as p
from lib.backlogs import SIZE, await_no_segments, await_segments, backend, drain, leave, pile_up, pile_up_with, segments
from lib.control import ask, with_control
from lib.pools import POOL, Worker, finish, hold, work_until
from lib.tap import config, run, test, within


def for_test(one):
    broker = daemon.for_test(one)
    with_control(broker)
    broker.settings.update(workers=2, plugins=[{"name": "persist", "path": os.path.join(broker.dir, "journal"),
                                                "file_size": "1MiB", "clean_after": "2MiB"}])
    return broker


def restart(broker):
    broker.stop()
    broker.start()


def once(numbers):
    return list(dict.fromkeys(numbers))


@test
@within(120)
def with_default_settings_a_client_gets_a_long_backlog_in_order(broker):
    leave(backend(broker))
    pile_up(broker, range(3000))
    await_segments(broker, 5)
    assert drain(backend(broker, session_present=1), 2999) == list(range(3000))
    await_no_segments(broker)


@test
@within(120)
def a_short_queue_makes_no_segment(broker):
    leave(backend(broker))
    pile_up(broker, range(100))
    restart(broker)
    assert not segments(broker)
    assert drain(backend(broker, session_present=1), 99) == list(range(100))


@test
@within(120)
def restarts_in_the_middle_of_segments_keep_the_order(broker):
    leave(backend(broker))
    pile_up(broker, range(900))
    await_segments(broker, 2)
    got = []
    for last in 3, 255, 600, 790:
        restart(broker)
        worker = backend(broker, window=3, session_present=1)
        got += drain(worker, last)
        leave(worker)
    restart(broker)
    got += drain(backend(broker, session_present=1), 899)
    assert once(got) == list(range(900)) and len(got) <= 900 + 4 * 3, got
    await_no_segments(broker)


@test
@within(120)
def nothing_overtakes_the_segments_of_a_slow_client(broker):
    worker = backend(broker, window=5, qos=2)
    for first in range(0, 2000, 20):
        pile_up(broker, range(first, first + 20), qos=2)
        worker.work()
    await_segments(broker, 1)
    assert drain(worker, 1999) == list(range(2000))
    await_no_segments(broker)


@test
@within(120)
def a_message_keeps_its_properties_and_identifiers(broker):
    client = broker.client("c", clean=False, properties={"session_expiry_interval": 3600})
    client.subscribed("jobs/#", qos=1, properties={"subscription_identifier": 7})
    client.subscribed("jobs/a", qos=1, properties={"subscription_identifier": 9})
    properties = {"content_type": "text/plain", "correlation_data": b"\0\1"}
    pile_up_with(broker, [0], properties=properties)
    direct = client.receive()
    client.acknowledged(direct)
    client.pinged()
    client.drop()
    pile_up_with(broker, range(300), properties={**properties, "message_expiry_interval": 5000})
    await_segments(broker, 1)
    restart(broker)
    sealed = broker.client("c", clean=False, session_present=1).receive(60)
    assert 4000 < sealed.properties.pop("message_expiry_interval") <= 5000
    assert (sealed.payload, sealed.properties) == (direct.payload, direct.properties)


@test
@within(120)
def expired_segments_are_removed_while_the_client_is_away(broker):
    leave(backend(broker))
    pile_up_with(broker, range(600), properties={"message_expiry_interval": 2})
    while not segments(broker):
        pile_up_with(broker, range(20), properties={"message_expiry_interval": 2})
    await_no_segments(broker)
    pile_up(broker, [9999])
    assert len(drain(backend(broker, session_present=1), 9999)) < 600


@test
@within(120)
def segments_end_with_their_session(broker):
    leave(backend(broker))
    pile_up(broker, range(600))
    await_segments(broker, 1)
    broker.client("backend").expect_quiet()
    await_no_segments(broker)


@test
@within(120)
@config(limits={"queue_qos0": True})
def queued_messages_with_qos_0_keep_their_order(broker):
    leave(backend(broker))
    source = broker.client("source")
    for n in range(600):
        source.publish("jobs/a", (b"%d" % n).ljust(SIZE), 0)
    await_segments(broker, 1)
    worker = backend(broker, session_present=1)
    source.publish("jobs/a", b"600", 0)
    assert drain(worker, 600) == list(range(601))


@test
@within(120)
def rights_are_checked_when_a_segment_is_read(broker):
    def allow(*topics):
        with open(os.path.join(broker.dir, "acl"), "w") as file:
            file.write("topic write jobs/#\n" + "".join("topic read %s\n" % topic for topic in topics))
    allow("jobs/#")
    broker.settings["plugins"].append({"name": "auth", "allow_anonymous": True,
                                       "acl": os.path.join(broker.dir, "acl")})
    restart(broker)
    leave(backend(broker, filters=("jobs/a", "jobs/b")))
    pile_up(broker, range(400), topic="jobs/b")
    pile_up(broker, range(400, 600))
    await_segments(broker, 1)
    allow("jobs/a")
    broker.reload()
    assert drain(backend(broker, session_present=1), 599) == list(range(400, 600))


@test
@within(120)
def the_queue_of_a_group_is_on_disk_too(broker):
    leave(backend(broker, filters=[POOL]))
    pile_up(broker, range(1500))
    await_segments(broker, 1)
    restart(broker)
    workers = [backend(broker, session_present=1), Worker(broker, "other", 20)]
    pile_up(broker, range(1500, 1600))
    assert finish(workers, 1600) == list(range(1600))
    assert all(worker.jobs == sorted(worker.jobs) for worker in workers)
    await_no_segments(broker)


@test
@within(120)
def jobs_that_a_member_returns_go_before_the_segments(broker):
    leave(backend(broker, filters=[POOL]))
    hung = Worker(broker, "hung")
    pile_up(broker, range(1500))
    await_segments(broker, 2)
    hold([hung], 4)
    leave(hung)
    restart(broker)
    assert drain(backend(broker, session_present=1), 1499) == list(range(1500))


@test
@within(120)
def a_group_of_clean_sessions_outlasts_a_slow_hour(broker):
    worker = Worker(broker, "slow", 20)
    pile_up(broker, range(2500))
    await_segments(broker, 2)
    work_until([worker], lambda: len(worker.jobs) == 2500)
    assert worker.jobs == list(range(2500))
    await_no_segments(broker)


@test
@within(120)
def large_messages_that_many_wait_for_stay_in_memory_once(broker):
    broker.reload(limits={"max_queued_bytes": "1GiB"})
    for i in range(12):
        leave(backend(broker, "device%d" % i))
    pile_up(broker, range(90), size=900000)
    broker.stop()
    assert not segments(broker)
    broker.start()
    client = broker.client("device0", clean=False, session_present=1)
    assert int(client.expect(p.PUBLISH, 60).payload) == 0


@test
@within(120)
@config(limits={"max_queued_messages": 600, "drop_policy": "oldest"})
def what_is_dropped_from_segments_counts_for_its_queue(broker):
    leave(backend(broker))
    pile_up(broker, range(600))
    await_segments(broker, 2)
    pile_up(broker, range(600, 900))
    broker.await_idle()
    queue = ask(broker, "queues")[0]
    assert (queue["messages"], queue["dropped"]) == (600, 300), queue


@test
@within(120)
def the_log_counts_the_segments_of_a_session_that_is_replaced(broker):
    leave(backend(broker, username="old"))
    pile_up(broker, range(600))
    await_segments(broker, 2)
    broker.await_idle()
    backend(broker, username="new")
    assert broker.logged("session of client=backend user=old ends with 600 messages"), broker.log()


@test
@config(limits={"max_queued_bytes": "256KiB", "drop_policy": "oldest"})
def a_message_that_is_larger_than_the_queue_displaces_nothing(broker):
    leave(backend(broker))
    pile_up(broker, range(10))
    pile_up(broker, [99], size=300000)
    pile_up(broker, [10])
    broker.await_idle()
    assert drain(backend(broker, session_present=1), 10) == list(range(11))


run(for_test)
