#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""group_sizes.py - nodes know which of them has a member whose Maximum Packet Size allows a job"""
from lib.keyed import hire, make_nodes, sum_counter
from lib.pools import finish, hold, publish_jobs
from lib.tap import run, test, within
from lib.wait import wait_until

LETTERS = "vibemq_group_dead_letters_total"


@test
@within(120)
def a_job_goes_to_the_node_with_the_highest_limit_and_is_a_dead_letter_beyond_that():
    with make_nodes("prefer_local", on_disk=False) as nodes:
        small = [hire(nodes, nodes[i], "small%d" % i, max_packet=1000) for i in (1, 2)]
        large = hire(nodes, nodes[3], "large", max_packet=6000)
        for i, node in enumerate(nodes.nodes):
            publish_jobs(node.client(), range(40 * i, 40 * i + 40), size=5000)
        assert finish([large], 120) == list(range(120))
        assert sum_counter(nodes.nodes, LETTERS) == 0
        for node in nodes.nodes:
            publish_jobs(node.client(), range(5), size=7000)
        wait_until(lambda: sum_counter(nodes.nodes, LETTERS) == 15, 60)
        assert [worker.read() for worker in small] == [0, 0]


@test
@within(120)
def a_job_that_waits_for_a_hung_member_holds_up_no_member_of_any_node():
    with make_nodes("prefer_local", on_disk=False) as nodes:
        hung = hire(nodes, nodes[1], "hung", window=1)
        publish_jobs(nodes[1].client(), [0])
        hold([hung], 1)
        small = hire(nodes, nodes[2], "small", max_packet=1000)
        for i, node in enumerate(nodes.nodes):
            source = node.client()
            publish_jobs(source, [1 + i], size=5000)
            publish_jobs(source, range(100 + 30 * i, 130 + 30 * i))
        assert finish([small], 90) == list(range(100, 190))
        assert finish([hung], 4) == [0, 1, 2, 3]


run()
