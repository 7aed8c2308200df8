#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""ended_groups.py - in a cluster, too, the jobs of a shared group that has ended become dead letters"""
from lib import cluster
from lib.dead_nodes import await_known, for_test, with_and_without_disks
from lib.pools import Worker, await_letters, count_letters, finish, hold, publish_jobs, resend
from lib.tap import config, run, test, within
from lib.verdicts import DEGRADED, await_output


def leave_backlog(nodes):
    """The member is at the first node. Each node has acknowledged a hundred jobs."""
    member = Worker(nodes[1], "busy")
    for i, node in enumerate(nodes.nodes):
        if node is not nodes[1]:
            await_known(nodes[1], node)
        publish_jobs(node.client(timeout=60), range(100 * i, 100 * i + 100))
    hold([member], 4)
    return member


@with_and_without_disks
@within(300)
def each_node_keeps_its_jobs_after_it_has_waited_for_a_member(nodes):
    leave_backlog(nodes).client.drop()
    await_letters(nodes[2], 300, 200)
    member = Worker(nodes[3], "next", window=20)
    await_output(nodes[3], "health", "has a member again", DEGRADED)
    for node in nodes.without(nodes[3]):
        await_known(nodes[3], node)
    resend(nodes[2])
    assert finish([member], 300) == list(range(300))


@test
@within(300)
@config(on_disk=True)
def they_outlast_a_stop_of_all_nodes(nodes):
    _ = leave_backlog(nodes)
    cluster.stop_together(*nodes.nodes)
    cluster.start_together(*nodes.nodes)
    member = Worker(nodes[2], "next", window=20)
    if count_letters(nodes[2]):     # the machine has stood still for a minute
        resend(nodes[2])
    assert finish([member], 300) == list(range(300))


run(for_test)
