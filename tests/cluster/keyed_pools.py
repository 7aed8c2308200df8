# SPDX-License-Identifier: Apache-2.0
"""keyed_pools.py - with by_topic and by_publisher, a job stays in its group's queue until its member has room"""
from lib import dead_nodes, packet as p
from lib.control import ask
from lib.pools import Worker, finish, hold, publish_jobs
from lib.tap import config, run, test, within
from lib.wait import wait_until

N_KEYS = 20
LARGE = 20000
MOST_SKIPPED = 16000


def for_test(one):
    nodes = dead_nodes.Nodes(True, ack_timeout="60s")
    for node in nodes.nodes:
        node.settings["limits"] = {"groups": [{"name": "g", "strategy": one.config.get("strategy", "by_topic")}],
                                   **one.config.get("limits", {})}
    return nodes


def send(node, key, jobs, size=0):
    source = node.client("p%d" % key, timeout=60)
    publish_jobs(source, jobs, topic="jobs/%d" % key, size=size)
    source.disconnect()


def hire(nodes, *places):
    """Each worker has one of its keys in `key`."""
    workers = [Worker(nodes[i], "w%d" % n, expiry=1000) for n, i in enumerate(places)]
    for i in set(places):
        for other in nodes.without(nodes[i]):
            dead_nodes.await_known(other, nodes[i])
    for key in range(N_KEYS):
        send(nodes[1], key, [key])
    finish(workers, N_KEYS)
    for worker in workers:
        worker.key, worker.jobs = worker.jobs[0], []
    return workers


def of_queues(node, what):
    lines = [line for line in ask(node, "queues", node=node.name) if line["type"] == "queue"]
    return sum(line[what] for line in lines if line["kind"] == "group")


@test
@within(180)
@config(strategy="by_publisher", limits={"queue_memory": "8MiB"})
def jobs_for_a_busy_member_go_to_disk_while_another_member_works(nodes):
    busy, other = hire(nodes, 1, 1)
    send(nodes[1], busy.key, range(200))
    send(nodes[1], other.key, range(50))
    finish([other], 50)
    wait_until(lambda: of_queues(nodes[1], "messages") == 196, 60, "the jobs in the group's queue")
    send(nodes[1], busy.key, range(200, 600), LARGE)
    wait_until(lambda: of_queues(nodes[1], "on_disk_bytes") > 100 * LARGE, 60, "segments")
    hold([busy], 4)
    finish([busy], 600)
    assert (busy.jobs, other.jobs) == (list(range(600)), list(range(50)))


@test
@within(180)
def jobs_for_a_busy_member_on_another_node_wait_where_they_were_published(nodes):
    other, busy = hire(nodes, 1, 2)
    send(nodes[1], busy.key, range(500))
    send(nodes[1], other.key, range(50))
    finish([other], 50)
    assert of_queues(nodes[1], "messages") > 400
    finish([busy], 500)
    assert (busy.jobs, other.jobs) == (list(range(500)), list(range(50)))


@test
@within(180)
def a_busy_member_does_not_use_up_the_credit_of_its_node(nodes):
    busy, other = hire(nodes, 2, 2)
    send(nodes[1], busy.key, range(200))
    send(nodes[1], other.key, range(50))
    finish([other], 50)
    finish([busy], 200)
    assert (busy.jobs, other.jobs) == (list(range(200)), list(range(50)))


@test
@within(180)
@config(limits={"queue_memory": "256KiB"})
def nodes_whose_backlogs_are_for_each_other_do_not_wait_for_each_other(nodes):
    workers, n = hire(nodes, 1, 2), 200
    for jobs in range(50), range(50, n):    # the first ones use up the credit
        for node, worker in zip((nodes[2], nodes[1]), workers):
            send(node, worker.key, jobs, LARGE)
    finish(workers, 2 * n)
    assert [worker.jobs for worker in workers] == [list(range(n))] * 2


@test
@within(180)
@config(limits={"max_queued_messages": 10})
def a_queue_that_is_full_of_jobs_for_a_busy_member_takes_those_of_others(nodes):
    busy, other = hire(nodes, 1, 1)
    send(nodes[1], busy.key, range(50))
    nodes[1].await_idle()
    send(nodes[1], other.key, range(10))
    assert finish([other], 10) == list(range(10))
    wait_until(lambda: of_queues(nodes[1], "messages") == 20, 60, "a full queue")


@test
@within(180)
def the_group_waits_behind_too_many_jobs_for_a_busy_member(nodes):
    busy, other = hire(nodes, 1, 1)
    source = nodes[1].client("source", timeout=60)
    for first in range(0, MOST_SKIPPED + 100, 100):
        for id in [source.publish("jobs/%d" % busy.key, b"%d" % job, 1) for job in range(first, first + 100)]:
            source.expect(p.PUBACK, 60, id=id, reason=0)
    publish_jobs(source, [0], topic="jobs/%d" % other.key)
    wait_until(lambda: nodes[1].logged("wait behind %d messages whose" % MOST_SKIPPED), 60, "the line in the log")
    nodes[1].await_idle()
    assert other.read() == 0
    finish([busy], 100)
    assert finish([other], 1) == [0]


run(given=for_test)
