#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""roaming.py - clients change the node all the time, while every node publishes"""
import contextlib
import itertools
import os
import random
import time

from lib import cluster
from lib.checked import SEED, Publisher, Subscriber, missing
from lib.dead_nodes import UNLIMITED
from lib.pair import Secured
from lib.stalls import make_up_for_stalls
from lib.tap import config, diagnose, run, test, within
from lib.wait import wait_until

MOVES = int(os.environ.get("VMQ_MOVES", "300"))


def for_test(one):
    """Clients wait for the answers of all nodes: on a busy machine some come late."""
    return Secured(secured=True, copy=False, claim_timeout="60s", join_timeout="60s",
                   settings={**UNLIMITED, "drain_timeout": "2m"}, **one.config)


class Anywhere:
    """For a client that connects to another node each time."""

    def __init__(self, nodes, name):
        self.nodes, self.random, self.n = nodes.nodes, random.Random("%d at %s" % (SEED, name)), 0
        self.last = None

    def client_address(self):
        self.n += 1
        self.last = self.random.choice([node for node in self.nodes if node is not self.last])
        return self.last.client_address()


class Roamer(Subscriber):
    """Often connects again without ending its last connection."""
    is_roaming = True

    def __init__(self, nodes, name, qos):
        super().__init__(Anywhere(nodes, name), name, qos)
        self.n_connections = 0

    def count(self):
        return sum(len(numbers) for numbers in list(self.received.values()))

    def connect(self):
        super().connect()
        self.n_connections += 1

    def take(self, packet):
        super().take(packet)
        if self.is_roaming and self.random.random() < 0.02:
            raise OSError


def roam(nodes, disturb=lambda: None):
    """All messages must arrive while subscribers roam and every node publishes."""
    diagnose("VMQ_SEED=%d" % SEED)
    subscribers = [Roamer(nodes, "s%d%d" % (i, qos), qos) for i in range(3) for qos in (1, 2)]
    for one in subscribers:
        one.start()
    wait_until(lambda: all(s.is_subscribed for s in subscribers), 10, "the subscriptions")
    make_up_for_stalls(nodes)
    publishers = [Publisher(node, "p%d%s" % (qos, node.name), qos) for node in nodes.nodes for qos in (1, 2)]
    for one in publishers:
        one.pause = 0.02
        one.start()

    def keep_pace():
        """On a slow machine, sessions would have more messages each time that they move."""
        n_sent, n_received = sum(one.next for one in publishers), min(s.count() for s in subscribers)
        for one in publishers:
            one.pause = 0.02 if n_sent - n_received < 500 else 1

    def n_moves():
        return sum(s.n_connections for s in subscribers)

    before = 0
    while n_moves() < MOVES and not any(s.failure for s in subscribers):
        keep_pace()
        if n_moves() > before:      # else a slow machine would do nothing but recover
            before = n_moves()
            disturb()
        time.sleep(0.1)
    for one in subscribers:
        one.is_roaming = False
    for one in publishers:
        one.is_stopping = True
    wait_until(lambda: all(one.is_done for one in publishers), 60, "the last acknowledgements")

    def wrong():
        return [text for text in (missing(publishers, s) for s in subscribers) if text is not None]

    def n_received():
        return sum(s.count() for s in subscribers)

    before = -1
    while wrong() and n_received() > before and not any(s.failure for s in subscribers):
        before = n_received()
        with contextlib.suppress(AssertionError):
            wait_until(lambda: n_received() > before or not wrong(), 10, "more messages")
    failures = [s.failure for s in subscribers if s.failure]
    assert not failures, failures
    assert not wrong(), "\n".join(wrong())
    diagnose("%d messages, %d connections" % (sum(one.next for one in publishers), n_moves()))


@test
@within(180)
def a_client_that_roams_misses_nothing_and_gets_nothing_twice(nodes):
    roam(nodes)


@test
@within(180)
@config(behind_proxy=(1, 2, 3))
def nothing_is_lost_when_links_break_meanwhile(nodes):
    def break_links():
        time.sleep(random.choice((0, 0, 0.5, 1)))
        for connection in random.choice(list(nodes.proxies.values())).connections:
            connection.cut()

    roam(nodes, break_links)


@test
@within(180)
def nothing_is_lost_when_nodes_are_started_again_in_turn(nodes):
    turn = itertools.cycle(nodes.nodes)

    def start_again():
        time.sleep(1)
        node = next(turn)
        node.stop()
        node.start()
        cluster.await_mesh(nodes.nodes)

    roam(nodes, start_again)


run(given=for_test)
