#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""two_crashes.py - two of three nodes are killed while many clients move from node to node

VMQ_ROUNDS sets how often.
"""
import os
import random
import time

from lib import cluster
from lib.checked import SEED, Subscriber
from lib.pair import Secured
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until

ROUNDS = cluster.ROUNDS or 3
CLIENTS = 20
MESSAGES = 5


def nodes_on_disk(_):
    # On a busy machine the nodes may be slow to find each other, and until then clients wait for their sessions.
    nodes = Secured(secured=True, join_timeout="60s", claim_timeout="60s",
                    settings={"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}})
    for node in nodes.nodes:
        node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal")})
    return nodes


class Place:
    """Where clients connect: at one of these nodes."""

    def __init__(self, *nodes):
        self.nodes = nodes

    def client_address(self):
        return random.choice(self.nodes).client_address()


def leave_sessions(node, topic):
    """Returns clients whose sessions are at the node, with messages."""
    clients = [Subscriber(None, "%s-%d" % (topic, i), 2) for i in range(CLIENTS)]
    for one in clients:
        client = node.client(one.name, properties=one.terms())
        client.subscribed(topic, qos=2)
        client.disconnect()
        one.has_session = one.is_subscribed = True
    for i in range(MESSAGES):
        node.client("").published(topic, b"%d" % i, 2)
    return clients


def kill_while_they_move(nodes, clients, new, other, chance):
    place = Place(new)
    for one in clients:
        one.broker = place
        one.start()
    time.sleep(chance.random() * 0.1)
    for node in (new, other):
        node.kill()
    place.nodes = nodes.nodes
    cluster.start_together(new, other)


def await_messages(clients, topic, n):
    wait_until(lambda: all(one.failure or one.received[topic][n - 1:] for one in clients), 40,
               lambda: "all messages: %s" % {one.name: one.received[topic] for one in clients})


def check(clients, node, topic):
    await_messages(clients, topic, MESSAGES)
    node.client("").published(topic, b"%d" % MESSAGES, 2)       # behind what would come twice
    await_messages(clients, topic, MESSAGES + 1)
    for one in clients:
        one.is_done = True
        one.connection.drop()
        assert not one.failure, one.failure
        assert sorted(one.received[topic]) == list(range(MESSAGES + 1)), (one.name, one.received[topic])


@test
@within(60 + 20 * ROUNDS)
def clients_find_their_sessions_and_get_each_message_once(nodes):
    diagnose("VMQ_SEED=%d" % SEED)
    chance = random.Random(SEED)
    for i in range(ROUNDS):
        cluster.await_whole(nodes.nodes)
        old, new, other = chance.sample(nodes.nodes, 3)
        topic = "t%d" % i
        clients = leave_sessions(old, topic)
        kill_while_they_move(nodes, clients, new, other, chance)
        check(clients, old, topic)


run(given=nodes_on_disk)
