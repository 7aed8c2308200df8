#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""hidden_outages.py - what happens in a cluster looks final to no client"""
import select

from lib.control import Operator
from lib.dead_nodes import SESSION, find_session, for_test, leave_session, publish, take
from lib.tap import config, run, test, within
from lib.wait import wait_until

TAKEN_OVER = 0x8E


@test
@within(120)
@config(n=2)
def a_rebalance_only_closes_but_a_takeover_keeps_its_code(nodes):
    clients = [nodes[1].client(name) for name in "abcdef"]
    nodes[2].client("f")
    clients.pop().expect_closed(TAKEN_OVER)
    wait_until(lambda: [node.status()["clients"] for node in nodes.nodes] == [5, 1], 30)
    operator = Operator(nodes[1])
    operator.send("rebalance", wait=1000)
    sent_away = wait_until(lambda: [one for one in clients if select.select([one.socket], [], [], 0)[0]], 60)[0]
    sent_away[0].expect_end()
    operator.close()


@test
@within(120)
@config(takeover=False, claim_timeout="2s")
def a_client_whose_session_is_away_is_only_disconnected(nodes):
    leave_session(nodes[1], "reader", qos=2)
    publish(nodes[1], b"kept")
    nodes[1].freeze()
    early = nodes[2].open()
    early.connect("reader", clean=False, properties=SESSION["properties"])
    early.expect_end(40)
    assert nodes[2].logged(r"client=reader .*its session cannot come from another node now \(Server busy\)")
    nodes[1].thaw()
    take(find_session(nodes[2], "reader"), b"kept")


@test
@within(120)
@config(first={"takeover_after": "5s"})
def a_node_that_is_cut_off_only_closes(nodes):
    client = nodes[1].client("reader", **SESSION)
    writer = nodes[1].client("writer")
    for node in nodes.without(nodes[1]):
        node.freeze()
    writer.publish("a", b"needs the replica", 1, retain=True)
    client.expect_end(60)
    late = nodes[1].open()
    late.connect("reader", clean=False, properties=SESSION["properties"])
    late.expect_end(40)
    assert nodes[1].logged("client=reader .*this node is cut off from the others")
    for node in nodes.without(nodes[1]):
        node.thaw()


run(given=for_test)
