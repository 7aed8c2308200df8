#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""rebalance.py - clients of full nodes are sent to the others"""
import itertools
import json
import select
import subprocess

from lib.control import Operator, ask, start_vibemqctl, vibemqctl
from lib.dead_nodes import SESSION, USE_ANOTHER_SERVER, find_session, for_test
from lib.tap import config, reason_codes, run, test, within
from lib.wait import wait_until


@test
@within(240)
@reason_codes
def clients_behind_a_load_balancer_are_spread_over_the_nodes_that_take_some(nodes):
    ask(nodes[3], "drain")
    clients = {name: nodes[1].client(name, **SESSION) for name in "abcdefgh"}
    turns, moved = itertools.cycle(nodes.nodes[:2]), []

    def has_ended():
        for name, client in list(clients.items()):
            if select.select([client.socket], [], [], 0)[0]:
                client.expect_closed(USE_ANOTHER_SERVER)
                clients[name] = find_session(next(turns), name)
                moved.append(name)
        return process.poll() is not None

    with start_vibemqctl(nodes[3], "--json", "rebalance", "--wait", "120", stdout=subprocess.PIPE) as process:
        wait_until(has_ended, 150)
        last = json.loads(process.stdout.readlines()[-1])
    assert process.returncode == 0, last
    assert (last["result"], last["spread"]) == ("balanced", "node1 4, node2 4") and len(moved) == 8, (last, moved)
    assert "node1 4, node2 4  disconnected 0  to move 0  balanced" in vibemqctl(nodes[1], "rebalance")


@test
@within(120)
@config(n=2)
def it_stops_if_it_does_not_help_or_a_node_goes(nodes):
    clients = [nodes[1].client(name) for name in "abcdef"]
    wait_until(lambda: [node.status()["clients"] for node in nodes.nodes] == [len(clients), 0], 30)
    assert "from 1 to" in vibemqctl(nodes[1], "rebalance", "--rate", "0", status=1)
    assert nodes[1].status()["clients"] == len(clients)
    assert "stopped" in vibemqctl(nodes[1], "rebalance", "--wait", "1", status=1)
    assert nodes[1].status()["clients"] >= len(clients) / 2
    operator = Operator(nodes[1])
    operator.send("rebalance", wait=1000)
    wait_until(lambda: operator.line()["type"] == "rebalance", 30)
    ask(nodes[2], "drain")
    assert "a node has come or gone" in operator.rest()[-1]["error"]
    assert "fewer than two nodes" in vibemqctl(nodes[1], "rebalance", status=1)


run(given=for_test)
