#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""workers.py - members of a shared group with Clean Start: others get what one held when its node dies"""
from lib import cluster, packet as p
from lib.checked import without_repetitions
from lib.pair import Secured
from lib.tap import run, test, within

JOBS = [b"job %d" % i for i in range(20)]


def for_test(one):
    return Secured(secured=True, **one.config)


def worker_at(node):
    """It has five messages in flight; the others wait in its queue."""
    client = node.client("", properties={"receive_maximum": 5})
    client.subscribed("$share/pool/jobs", qos=1)
    return client


def await_groups_of(node, *others):
    """A message of the node reaches the others behind the members of its groups."""
    node.await_idle()
    client = node.client("")
    for other in others:
        topic = "%s/%s" % (node.name, other.name)
        other_client = other.client("")
        other_client.subscribed(topic)
        cluster.await_interest(client, topic)
        other_client.expect_publish(topic)


def give_jobs(node, worker):
    publisher = node.client("")
    for job in JOBS:
        assert publisher.published("jobs", job, 1).reason == 0
    worker.expect_publish("jobs", JOBS[0])


def kill_and_take_jobs(node, worker):
    """Returns them in the order of their first arrival: with QoS 1 they may come twice."""
    node.kill()
    got = []
    while len(set(got)) < len(JOBS):
        got.append(worker.acknowledged(worker.expect(p.PUBLISH, timeout=20)).payload)
    return without_repetitions(got)


@test
@within(60)
def a_member_on_another_node_gets_the_messages(nodes):
    first, second = worker_at(nodes[1]), worker_at(nodes[3])
    await_groups_of(nodes[3], nodes[1])
    give_jobs(nodes[1], first)
    got = kill_and_take_jobs(nodes[1], second)
    assert sorted(got) == sorted(JOBS), got     # it gets the others before the window of the first


@test
@within(60)
def so_does_one_that_has_joined_after_they_came_from_a_third_node(nodes):
    first = worker_at(nodes[1])
    await_groups_of(nodes[1], nodes[2])
    give_jobs(nodes[2], first)
    second = worker_at(nodes[3])
    await_groups_of(nodes[3], nodes[1])
    got = kill_and_take_jobs(nodes[1], second)
    assert sorted(got) == sorted(JOBS), got     # node2 still has those that node1 had not acknowledged


run(for_test)
