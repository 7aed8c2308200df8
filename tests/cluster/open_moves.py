#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""open_moves.py - a node of a cluster map is killed while two sessions of a client move to it

tests/unit/test-moves_restart.c tries the orders of events. This shows that a real journal keeps what it assumes.
"""
from lib import cluster, packet as p
from lib.control import ask
from lib.daemon import Daemon
from lib.dead_nodes import SESSION, Nodes, await_no_remains, find_session
from lib.tap import run, test, within
from lib.wait import wait_until


def with_two_sessions(_):
    """Node1 and node2 have run alone before, and each has a session with a topic of its own name."""
    nodes = Nodes(n=4, on_disk=True, claim_timeout="60s")
    for node in nodes.nodes[:2]:
        with Daemon({"plugins": [node.settings["plugins"][-1]]}) as alone:
            client = alone.client("c", **SESSION)
            client.subscribed(node.name, qos=1)
            client.disconnect()
            alone.client("").published(node.name, b"before", 1)
    return nodes


def count_arrivals(node):
    return ask(node, "counters", counter="vibemq_cluster_sessions_arrived_total", node=node.name)[0]["value"]


def take_at_least(client, missing):
    while missing:
        packet = client.expect(p.PUBLISH, 60)
        missing.discard((packet.topic, packet.payload))
        client.ack(p.PUBACK, packet.id)


@test
@within(240)
def both_moves_end_and_lose_nothing_although_the_node_returns_with_fewer_workers(nodes):
    nodes[4].freeze()       # without its marks no move ends
    nodes[3].open().connect("c", clean=False, properties=SESSION["properties"])
    wait_until(lambda: count_arrivals(nodes[3]) == 2, 90, nodes[3].log)
    nodes[3].kill()
    nodes[3].settings["workers"] = 1
    nodes[3].spawn()
    nodes[4].thaw()
    nodes[3].await_ready(90)
    for topic in ("node1", "node2"):
        nodes[4].client("", timeout=60).published(topic, b"after", 1)
    take_at_least(find_session(nodes[4], "c"),
                  {(topic, payload) for topic in ("node1", "node2") for payload in (b"before", b"after")})
    cluster.await_whole(nodes.nodes)
    nodes[1].stop()         # a journal retires only when its moves have ended
    await_no_remains(nodes.without(nodes[1]))


run(given=with_two_sessions)
