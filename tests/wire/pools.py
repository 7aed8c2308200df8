# SPDX-License-Identifier: Apache-2.0
"""pools.py - a shared group is a work queue"""
import os

from lib import daemon
from lib.control import with_control
from lib.pools import POOL, Worker, all_jobs, finish, hold, of_group, publish_jobs, work_until
from lib.tap import config, run, test, within
from lib.wait import wait_until


def for_test(one):
    broker = daemon.for_test(one)
    with_control(broker)
    broker.settings.update(workers=3, plugins=[{"name": "persist", "path": os.path.join(broker.dir, "journal")}])
    return broker


def strategy(name):
    return config(limits={"groups": [{"name": "g", "strategy": name}]})


@test
@within(90)
def a_hung_member_holds_only_its_window(broker):
    hung, healthy = Worker(broker, "hung"), Worker(broker, "healthy", 100)
    publish_jobs(broker.client("p"), range(2500))
    hold([hung], 4)
    finish([healthy], 2496)
    assert healthy.jobs == [job for job in range(2500) if job not in hung.jobs]
    hung.client.drop()
    assert finish([healthy], 2500) == list(range(2500))


@test
@config(limits={"max_inflight_bytes": "100KiB"})
def a_window_of_bytes_binds_no_more_either(broker):
    hung = Worker(broker, "hung", 1000)
    publish_jobs(broker.client("p"), range(20), size=40000)
    hold([hung], 3)
    assert finish([Worker(broker, "healthy")], 17) == list(range(3, 20))


@test
def a_member_with_a_large_window_gets_no_more_while_another_keeps_up(broker):
    hung, healthy, source = Worker(broker, "hung", 65535), Worker(broker, "healthy"), broker.client("p")
    for job in range(100):
        publish_jobs(source, [job])
        work_until([healthy], lambda: hung.read() + len(healthy.jobs) > job)
        healthy.work()
    assert len(hung.jobs) == 32, hung.jobs


@test
def a_backlog_survives_a_crash_and_is_shared_by_new_members(broker):
    old = Worker(broker, "old", expiry=1000, qos=2)
    publish_jobs(broker.client("p"), range(50), 2)
    hold([old], 4)
    old.client.drop()
    publish_jobs(broker.client("p"), range(50, 100), 2)
    wait_until(lambda: of_group(broker, "backlog") == 96, 10, "the backlog")
    broker.kill()
    broker.start()
    new = [Worker(broker, "new%d" % i, qos=2) for i in range(3)]
    hold(new, 4)
    assert all_jobs(new) == list(range(4, 16))
    assert finish(new, 96) == list(range(4, 100))
    assert finish([Worker(broker, "old", expiry=1000, session_present=1)], 4) == [0, 1, 2, 3]


@test
@within(90)
def the_only_member_gets_everything_in_order_whether_it_has_waited_or_not(broker):
    for name in "abc":      # on each worker
        worker, source = Worker(broker, name, 8), broker.client("p")
        for first in range(0, 600, 12):
            publish_jobs(source, range(first, first + 12))
            work_until([worker], lambda: len(worker.jobs) > first + first % 11)
        finish([worker], 600)
        assert worker.jobs == list(range(600))
        worker.client.drop()


@test
def what_a_member_leaves_comes_before_the_backlog(broker):
    leaves, stays = Worker(broker, "leaves"), Worker(broker, "stays")
    publish_jobs(broker.client("p"), range(30))
    hold([leaves, stays], 4)
    leaves.client.drop()
    wait_until(lambda: of_group(broker, "backlog") == 26, 10, "the returned jobs")
    finish([stays], 30)
    assert stays.jobs[4:] == leaves.jobs + list(range(8, 30)), stays.jobs


@test
@within(90)
def the_backlog_of_one_group_does_not_keep_a_member_from_its_other_groups(broker):
    worker, source = Worker(broker, "w", 1, filters=["$share/g/" + topic for topic in "abc"]), broker.client("p")
    for topic in "abc":
        publish_jobs(source, range(1000), topic=topic)
    work_until([worker], lambda: all(worker.topics.count(topic) >= 5 for topic in "abc"))
    assert 999 not in worker.jobs


@test
@config(limits={"max_queued_messages": 10, "clients": [{"client_id": "$share/h/*", "max_queued_messages": 3}]})
def the_queue_has_the_limits_of_all_members_or_those_of_its_rule(broker):
    for filter, n in (POOL, 20), ("$share/h/jobs/#", 3):
        workers = [Worker(broker, name, filters=[filter]) for name in "ab"]
        publish_jobs(broker.client("p"), range(40))
        wait_until(lambda: of_group(broker, "dropped") == 32 - n, 10, "the drops")
        assert finish(workers, 8 + n) == list(range(8 + n))
        for worker in workers:
            worker.client.drop()
    assert broker.logged("queue full: client=.*share/g/jobs/#"), broker.log()


def check_keys(broker, publish):
    """The jobs of key k are k, k + 20, and so on. One member hangs, and then goes away."""
    workers = [Worker(broker, "w%d" % i, expiry=1000) for i in range(3)]
    for key in range(20):
        publish(key, [key])
    finish(workers, 20)
    keys = [set(worker.jobs) for worker in workers]
    assert all(keys), keys
    for key in range(20):
        publish(key, range(key + 20, 400, 20))
    finish(workers[1:], 400 - 20 * len(keys[0]))
    for worker, own in zip(workers[1:], keys[1:]):
        for key in own:
            assert [job for job in worker.jobs if job % 20 == key] == list(range(key, 400, 20))
    hold(workers[:1], len(keys[0]) + 4)
    workers[0].client.drop()
    finish(workers[1:], 400 - len(workers[0].jobs))
    assert all_jobs(workers) == list(range(400))


@test
@strategy("by_topic")
def by_topic_gives_each_topic_to_one_member(broker):
    source = broker.client("p")
    check_keys(broker, lambda key, jobs: publish_jobs(source, jobs, topic="jobs/%d" % key))


@test
@strategy("by_publisher")
def by_publisher_gives_each_publisher_to_one_member_also_when_it_reconnects(broker):
    check_keys(broker, lambda key, jobs: publish_jobs(broker.client("p%d" % key), jobs))


@test
@strategy("by_publisher")
def a_backlog_knows_its_publishers_after_a_crash(broker):
    Worker(broker, "old", expiry=1000).client.drop()
    for key in range(20):
        publish_jobs(broker.client("p%d" % key), range(key * 10, key * 10 + 10))
    broker.kill()
    broker.start()
    workers = [Worker(broker, "w%d" % i) for i in range(2)]
    assert finish(workers, 200) == list(range(200))
    one, other = ({job // 10 for job in worker.jobs[4:]} for worker in workers)
    assert one and other and not one & other, (one, other)


run(given=for_test)
