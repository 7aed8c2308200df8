# SPDX-License-Identifier: Apache-2.0
"""fatal_jobs.py - a job of which workers die, or on which they hang, does not stop its group"""
import os
import time

from lib import daemon, packet as p
from lib.control import ask, vibemqctl, with_control
from lib.pools import POOL, Mortal, Worker, count, finish, hold, of_group, publish_jobs
from lib.tap import config, run, test, within
from lib.wait import wait_until


def for_test(one):
    broker = daemon.for_test(one)
    with_control(broker)
    broker.settings.update(workers=3, plugins=[{"name": "persist", "path": os.path.join(broker.dir, "journal")}])
    return broker


def group(limits=(), **rule):
    return config(limits={"durable_groups": True, "groups": [{"name": "g", **rule}], **dict(limits)})


def outlive(broker, fatal, **how):
    worker = Mortal([broker], fatal, **how)
    publish_jobs(broker.client("p"), range(100), worker.qos)
    worker.finish(set(range(100)) - worker.fatal)
    return worker


@test
@within(120)
@config(limits={"durable_groups": True})
def a_fatal_job_waits_while_the_others_are_done_and_outlasts_a_crash(broker):
    worker = outlive(broker, [5])
    worker.work_until(lambda: of_group(broker, "postponed") == 1)
    assert "postponed" in str(vibemqctl(broker, "groups")).lower()
    assert count(broker, "jobs_postponed") > 0 and count(broker, "dead_letters") == 0
    assert broker.logged("have come back again and again")
    publish_jobs(broker.client("p"), [100])
    broker.kill()
    broker.start()
    assert finish([Worker(broker, "mended")], 2) == [5, 100]


@test
@within(120)
@group()
def innocent_jobs_get_away_from_one_that_kills_on_sight(broker):
    outlive(broker, [10], hasty=True, version=4)


@test
@within(120)
def a_persistent_session_gives_the_job_back_and_gets_it_again_later(broker):
    worker = outlive(broker, [5], persistent=True, version=4)
    worker.fatal = ()
    worker.finish(range(100))


@test
@within(120)
@group({"queue_memory": "8MiB"})
def the_jobs_behind_it_come_from_disk(broker):
    worker = Mortal([broker], [0, 300])
    publish_jobs(broker.client("p"), range(600), size=20000)
    wait_until(lambda: any(line.get("on_disk_bytes") for line in ask(broker, "queues")), 60, "segments")
    worker.finish(set(range(600)) - worker.fatal)


@test
@within(120)
@group({"queue_memory": "1MiB", "max_packet_size": "4MiB"})
def a_job_that_is_too_large_to_skip_otherwise_does_not_stop_the_reading(broker):
    worker, source = Mortal([broker], [0]), broker.client("p")
    publish_jobs(source, [0], size=2 << 20)
    publish_jobs(source, range(1, 300), size=20000)
    wait_until(lambda: any(line.get("on_disk_bytes") for line in ask(broker, "queues")), 60, "segments")
    worker.finish(range(1, 300))


def postpone_a_job(broker):
    """Returns the member that has died of job 0. It has room for more."""
    worker = Mortal([broker], [0])
    publish_jobs(broker.client("first"), [0])
    worker.work_until(lambda: of_group(broker, "postponed") == 1)
    return worker


@test
@within(120)
@config(workers=1, limits={"durable_groups": True, "max_queued_messages": 5})
def a_burst_behind_it_is_not_dropped_while_a_member_has_room(broker):
    postpone_a_job(broker).client.drop()
    worker, source = Worker(broker, "idle", 100), broker.client("p")
    source.send(b"".join(p.publish(5, "jobs/a", b"%d" % n, qos=1, id=n) for n in range(1, 51)))
    assert finish([worker], 51) == list(range(51))


def keeps_order(broker, topic_of, publisher_of):
    worker = Mortal([broker], [4])
    sources = [broker.client("p%d" % i) for i in range(2)]
    for job in range(200):
        publish_jobs(sources[publisher_of(job)], [job], topic="jobs/%d" % topic_of(job))
    worker.finish([0, 2, *range(1, 200, 2)])
    worker.work_until(lambda: len(worker.deaths) > 3 and of_group(broker, "postponed") == 98)
    worker.fatal = ()
    worker.finish(range(200))
    assert sorted(worker.done, key=lambda job: job % 2) == [*range(0, 200, 2), *range(1, 200, 2)], worker.done


@test
@within(120)
@group(strategy="by_topic")
def its_topic_waits_with_it(broker):
    keeps_order(broker, lambda job: job % 2, lambda job: 0)


@test
@within(120)
@group(strategy="by_publisher")
def its_publisher_waits_with_it(broker):
    keeps_order(broker, lambda job: job, lambda job: job % 2)


def gives_up(broker, fatal, n_deliveries, **how):
    other = Worker(broker, "other", 1000, filters=["$share/other/jobs/#"])
    worker = outlive(broker, fatal, **how)
    worker.work_until(lambda: count(broker, "dead_letters") == len(fatal))
    assert worker.deaths.count(fatal[0]) == n_deliveries, worker.deaths
    assert broker.logged("has become a dead letter") and of_group(broker, "backlog") == 0
    worker.fatal = ()
    vibemqctl(broker, "dead-letters", "resend", POOL)
    worker.finish(range(100))
    assert finish([other], 100) == list(range(100))


@test
@within(120)
@group(max_deliveries=2)
def only_fatal_jobs_become_dead_letters_and_return_only_to_their_group(broker):
    gives_up(broker, [10, 12, 70], 2, hasty=True)


@test
@within(120)
@group(max_deliveries=4, strategy="by_topic")
def a_topic_goes_on_behind_a_dead_letter(broker):
    gives_up(broker, [10], 4, persistent=True)


@test
@within(120)
@group(max_deliveries=3)
def a_persistent_session_gets_rid_of_a_fatal_job_with_qos_2(broker):
    gives_up(broker, [10], 3, persistent=True, qos=2)


@test
@within(120)
@group(max_deliveries=2)
def the_window_opens_again_after_last_deliveries(broker):
    first = Worker(broker, "first")
    broker.await_idle()     # another thread makes the group durable
    publish_jobs(broker.client("p"), range(20))
    hold([first], 4)
    first.client.drop()
    second = Worker(broker, "second")
    hold([second], 1)
    finish([second], 20)
    publish_jobs(broker.client("p"), range(20))
    hold([second], 24)


@test
@within(120)
@group()
def after_a_reload_a_hung_member_loses_its_connection_and_its_jobs(broker):
    hung = Worker(broker, "hung", expiry=1000)
    unwatched = Worker(broker, "unwatched", filters=["$share/other/jobs/#"])
    publish_jobs(broker.client("p"), range(4))
    hold([hung, unwatched], 4)
    broker.reload(limits={"groups": [{"name": "g", "ack_timeout": "500ms"}]})
    assert hung.client.expect(p.DISCONNECT, 60).reason == 0x97
    broker.reload(limits={"durable_groups": True})
    assert finish([Worker(broker, "healthy")], 4) == list(range(4))
    assert Worker(broker, "hung", expiry=1000, session_present=True).read() == 0
    assert unwatched.read() == 4 and count(broker, "ack_timeouts") == 1
    assert broker.logged("client=hung has not acknowledged")


@test
@within(120)
@group({"clients": [{"client_id": "slowed", "max_publish_rate": 1}]}, ack_timeout="1s")
def a_member_from_which_the_broker_does_not_read_is_not_blamed(broker):
    slowed = Worker(broker, "slowed", 1)
    for _ in range(200):
        slowed.client.publish("results", b"", 0)
    publish_jobs(broker.client("p"), [0])
    slowed.client.expect(p.PUBLISH, 60)
    publish_jobs(broker.client("p"), [1])
    for name in "hung", "hung-too":
        Worker(broker, name).read_until(p.DISCONNECT)
    assert count(broker, "ack_timeouts") == 2


@test
@within(120)
@group({"clients": [{"client_id": "slowed", "max_publish_rate": 1}]}, ack_timeout="250ms")
def a_throttled_member_is_not_blamed_between_two_pauses(broker):
    slowed = Worker(broker, "slowed", 1)
    for _ in range(200):
        slowed.client.publish("results", b"", 0)
    wait_until(lambda: broker.logged("slowed down: client=slowed"), 30)
    publish_jobs(broker.client("p"), [0])
    slowed.client.expect(p.PUBLISH, 60)
    for _ in range(3):  # the end of a pause and the check of the timeout become due in one turn
        time.sleep(0.3)
        broker.freeze()
        time.sleep(0.3)
        broker.thaw()
    publish_jobs(broker.client("q"), [1])
    Worker(broker, "hung").read_until(p.DISCONNECT)
    assert count(broker, "ack_timeouts") == 1


@test
@within(120)
@group(max_deliveries=3)
def a_worker_may_leave_after_each_job(broker):
    for job in range(12):
        worker = Worker(broker, "once", 8)
        publish_jobs(broker.client("p"), range(0 if job else 30))
        wait_until(worker.read, 30)
        assert worker.jobs[0] == job
        worker.client.ack(p.PUBACK, worker.unfinished[0].id)
        hold([worker], 9)
        worker.client.disconnect()
        wait_until(lambda: of_group(broker, "backlog") == 29 - job, 30)
    assert count(broker, "dead_letters") == count(broker, "jobs_postponed") == 0


@test
@within(120)
@group(ack_timeout="500ms")
def jobs_with_qos_2_of_a_session_that_ends_are_dead_letters(broker):
    hung = Worker(broker, "hung", qos=2)
    publish_jobs(broker.client("p"), range(4), 2)
    hung.read_until(p.DISCONNECT)
    wait_until(lambda: count(broker, "dead_letters") == len(hung.jobs), 30)
    broker.reload(limits={"durable_groups": True})
    vibemqctl(broker, "dead-letters", "resend", POOL)
    assert finish([Worker(broker, "healthy", qos=2)], 4) == list(range(4))


@test
@within(120)
@group(max_deliveries=1)
def a_stop_of_the_broker_counts_against_no_job(broker):
    worker = Worker(broker, "busy", 1)
    publish_jobs(broker.client("p"), [0])
    hold([worker], 1)
    broker.stop()
    broker.start()
    assert finish([Worker(broker, "next")], 1) == [0]


run(given=for_test)
