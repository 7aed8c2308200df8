#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""last_old_node.py - a node without a map stops, and does not say that it has left nothing

That is how the last node of an earlier version ends in an upgrade. Here node4 ends while it waits for node3 to
acknowledge a message.
"""
import signal

from lib import cluster
from lib.dead_nodes import UNLIMITED, Nodes, await_known, connect, find_session, leave_session, publish, take
from lib.tap import run, test, within
from lib.wait import wait_until

LEFT = "peer node4 has stopped and holds no more data"


def for_test(_):
    nodes = Nodes(n=4, on_disk=True, settings={**UNLIMITED, "drain_timeout": "20s"}, claim_timeout="30s")
    nodes[4].options["copy"] = False
    del nodes[4].options["takeover_after"]
    return nodes


def say_goodbye_to_all_but_node3(nodes):
    leave_session(nodes[3], "at node3", qos=2)
    await_known(nodes[3], nodes[4])
    nodes[3].freeze()
    publish(nodes[4], b"kept")
    nodes[4].signal(signal.SIGTERM)
    nodes[4].wait_exit()
    nodes[3].kill()
    nodes[3].start()
    for node in nodes.nodes[:2]:
        wait_until(lambda: node.logged("peer node4 says goodbye") and "node4" not in node.peers(), 30, node.log)


def return_and_deliver(nodes):
    nodes[4].start()
    take(find_session(nodes[3], "at node3"), b"kept")


@test
@within(180)
def only_a_node_that_has_missed_its_goodbye_waits_for_it(nodes):
    say_goodbye_to_all_but_node3(nodes)
    for node in nodes.nodes[:2]:
        wait_until(lambda: node.logged(LEFT), 30, node.log)
        cluster.await_map(node, lambda map: "node4" not in map.summary["verdict"])
    later = nodes.add().start()
    wait_until(lambda: later.logged(LEFT), 60, later.log)
    assert not nodes[3].logged(LEFT), nodes[3].log()
    return_and_deliver(nodes)


@test
@within(180)
def all_wait_for_it_if_it_still_has_a_subscription(nodes):
    client = connect(nodes[4], "at node4")
    client.subscribed("b", qos=2)
    client.disconnect()
    await_known(nodes[4], nodes[1])
    say_goodbye_to_all_but_node3(nodes)
    nodes[1].client("").published("b", b"for node4", 2)
    return_and_deliver(nodes)
    assert not any(node.logged(LEFT) for node in nodes.nodes)
    take(find_session(nodes[4], "at node4"), b"for node4")


run(given=for_test)
