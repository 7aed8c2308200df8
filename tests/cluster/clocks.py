#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""clocks.py - sessions and messages leave node1, whose clock is a week off, and expire neither early nor late"""
import time

from lib import cluster, packet as p
from lib.clock import set_clock, with_clock
from lib.dead_nodes import Nodes, find_session, leave_session
from lib.stalls import make_up_for_stalls
from lib.tap import Test, run, tests, within
from lib.wait import wait_until

WEEK = 7 * 86400
INTERVAL = 1000


def for_test(one):
    nodes = Nodes(on_disk=True)
    set_clock(with_clock(nodes[1]), one.config["offset"])
    return nodes


def behind_and_ahead(function):
    """In the place of @test."""
    for offset, suffix in ((-WEEK, " (behind)"), (WEEK, " (ahead)")):
        tests.append(Test(function, suffix=suffix))
        tests[-1].config = {"offset": offset}
    return function


def expect_survival(nodes, event):
    leave_session(nodes[1], "device", qos=1)
    began = time.monotonic()
    nodes[1].client("").published("a", b"kept", 1, properties={"message_expiry_interval": INTERVAL})
    event()
    message = find_session(nodes[2], "device").expect(p.PUBLISH, payload=b"kept")
    assert 0 <= INTERVAL - message.properties["message_expiry_interval"] <= time.monotonic() - began + 1, message


@behind_and_ahead
@within(120)
def a_session_follows_its_client(nodes):
    expect_survival(nodes, lambda: None)


@behind_and_ahead
@within(120)
def a_session_is_handed_over(nodes):
    expect_survival(nodes, nodes[1].stop)


@behind_and_ahead
@within(120)
def a_session_fails_over(nodes):
    expect_survival(nodes, lambda: nodes.crash(nodes[1]))


@behind_and_ahead
@within(120)
def a_session_moves_there_and_back(nodes):
    leave_session(nodes[2], "device", qos=1)
    make_up_for_stalls(nodes)
    nodes[3].client("").published("a", b"kept", 1, properties={"message_expiry_interval": INTERVAL})
    for i in (1, 3):
        find_session(nodes[i], "device").expect(p.PUBLISH, payload=b"kept")


@behind_and_ahead
@within(120)
def the_last_retained_message_wins(nodes):
    for i, payload in ((2, b"first"), (1, b"second"), (3, b"third")):
        nodes[i].client("").published("state", payload, 1, retain=True)
        for node in nodes.nodes:
            wait_until(lambda: cluster.retained(node, "state") == payload, 20, "%s at %s" % (payload, node.name))


run(given=for_test)
