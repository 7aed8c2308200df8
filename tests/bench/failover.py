# SPDX-License-Identifier: Apache-2.0
"""failover.py - how long clients wait when one node is killed, or falls silent

The nodes have disks and default settings, and each has a queue for a client that is away. The node that fails has the
replica of node1, where a client publishes. A frozen process stands for a machine without power.
"""
import argparse
import concurrent.futures
import itertools
import os
import statistics
import threading
import time

from lib.cluster import await_whole
from lib.dead_nodes import UNLIMITED, connect, crash, find_session
from lib.packet import PUBACK
from lib.pair import Secured
from machine import describe

PAYLOAD = bytes(10000)
PATIENCE_S = 60


def fill(node, megabytes):
    client = connect(node, "away from " + node.name)
    client.subscribed(node.name, qos=1)
    client.disconnect()
    publisher = node.client("")
    for _ in range(megabytes * 1000000 // len(PAYLOAD)):
        publisher.published(node.name, PAYLOAD, 1)


def longest(step, is_over):
    """Repeats the step, and returns the most seconds that it took."""
    most = 0
    while not is_over.wait(0.02):
        began = time.monotonic()
        step()
        most = max(most, time.monotonic() - began)
    return most


def measure(nodes, fail):
    healthy, numbers, is_over = nodes[0], itertools.count(), threading.Event()
    victim = next(node for node in nodes if node.name in healthy.map().replicas(healthy.name))
    device, publisher = connect(victim, "device"), healthy.client("publisher")

    def publish():
        publisher.publish(healthy.name, b"", 1)
        answer = publisher.receive(PATIENCE_S)
        assert (answer.type, answer.reason) == (PUBACK, 0), answer

    def start_clean():
        healthy.client("clean %d" % next(numbers), timeout=PATIENCE_S).socket.close()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        waits = [pool.submit(longest, step, is_over) for step in (publish, start_clean)]
        try:
            began = time.monotonic()
            fail(victim)
            device.socket.close()
            find_session(healthy, "device")
            served_s = time.monotonic() - began
            await_whole([node for node in nodes if node is not victim])
        finally:
            is_over.set()
    if victim.is_running():
        crash(victim)
    return [served_s] + [wait.result() for wait in waits]


def run_once(options, fail):
    cluster = Secured(secured=True, n=options.replicas + 2, replicas=options.replicas,
                      settings={"workers": "auto", "log": {"connections": False}, **UNLIMITED})
    for node in cluster.nodes:
        del node.options["takeover_after"]
        node.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(node.dir, "journal")})
    with cluster:
        for node in cluster.nodes:
            fill(node, options.megabytes)
        return measure(cluster.nodes, fail)


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --failover", description=__doc__.partition(" - ")[2])
    parser.add_argument("--megabytes", type=int, default=20, help="in each journal (20)")
    parser.add_argument("--replicas", type=int, choices=(1, 2, 3), default=1, help="there are two more nodes (1)")
    parser.add_argument("--rounds", type=int, default=3, help="the figures are their medians (3)")
    options = parser.parse_args()
    if options.rounds < 1 or options.megabytes < 0:
        parser.error("it needs at least one round, and no negative size")
    print(describe())
    for how, fail in (("is killed", crash), ("falls silent", lambda node: node.freeze())):
        rounds = [run_once(options, fail) for _ in range(options.rounds)]
        print("a node %s: its session is served after %.1f s; a publisher waits %.1f s, a Clean Start %.1f s" % (
            how, *map(statistics.median, zip(*rounds))))


main()
