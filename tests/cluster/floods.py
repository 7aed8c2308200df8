#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""floods.py - publishers wait for another node whose queues grow faster than they go to disk"""
import collections
import contextlib
import itertools
import os
import pathlib
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from lib import cluster, packet as p
from lib.daemon import BUILD
from lib.dead_nodes import UNLIMITED, Nodes, connect, find_session
from lib.mqtt import Closed
from lib.pair import await_filters
from lib.tap import figure, run, test, within
from lib.wait import wait_until

SIZE = 32000
WAITS_FOR = "publishers are throttled, because peer %s cannot write its queues"


@contextlib.contextmanager
def for_test(one):
    """Segments are slow while the file `nodes.slow` exists."""
    settings = {"limits": {**UNLIMITED["limits"], "queue_memory": "4MiB"}, "drain_timeout": "120s"}
    nodes = Nodes(on_disk=True, settings=settings, max_spool_bytes="8MiB", ack_timeout="10s", stuck_timeout="60s")
    nodes.slow = pathlib.Path(nodes[1].dir, "slow")
    with mock.patch.dict(os.environ, VMQ_SLOW_WHILE=str(nodes.slow),
                         ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
                         LD_PRELOAD=os.path.join(BUILD, "tests", "fake", ".libs", "slow_segments.so")), nodes:
        cluster.await_whole(nodes.nodes)
        nodes.slow.touch()
        yield nodes


class Flood:
    """Each client publishes `window` messages whenever all have their acknowledgements, until their node stops."""

    def __init__(self, node, topic, n_clients=1, window=8):
        self.name, self.topic, self.window = node.name.encode(), topic, window
        self.clients = [node.client("") for _ in range(n_clients)]
        self.acknowledged = [0] * n_clients

    def run(self, end):
        with contextlib.suppress(Closed, ConnectionError):
            while not end.is_set():
                turns = list(itertools.product(enumerate(self.clients), range(self.window)))
                for (i, client), k in turns:
                    head = b"%s-%d %d " % (self.name, i, self.acknowledged[i] + k)
                    client.publish(self.topic, head + os.urandom(SIZE), 1)
                for (i, client), _ in turns:
                    answer = client.receive(120)
                    if answer.type == p.DISCONNECT:
                        return
                    assert (answer.type, answer.reason) == (p.PUBACK, 0), answer
                    self.acknowledged[i] += 1


@contextlib.contextmanager
def running(nodes, *floods):
    end = threading.Event()
    with ThreadPoolExecutor(len(floods)) as pool:
        results = [pool.submit(flood.run, end) for flood in floods]
        try:
            yield
        finally:
            end.set()
            nodes.slow.unlink(missing_ok=True)
    for result in results:
        result.result()


def leave_session(nodes, node, name):
    client = connect(node, name)
    client.subscribed(name, qos=1)
    client.disconnect()
    await_filters(node, *nodes.without(node))


def take_all(node, *floods):
    """What was acknowledged comes once, and in the order of each publisher."""
    client, got = find_session(node, floods[0].topic), collections.Counter()
    for flood in floods:
        for i, n in enumerate(flood.acknowledged):
            while got[b"%s-%d" % (flood.name, i)] < n:
                source, number, _ = client.acknowledged(client.expect(p.PUBLISH, 90)).payload.split(b" ", 2)
                assert int(number) == got[source], (source, number, got[source])
                got[source] += 1


def await_throttle(node, peer):
    wait_until(lambda: node.logged(WAITS_FOR % peer.name), 90, node.brief_log)


def flood_slow_disk(nodes, **how):
    leave_session(nodes, nodes[2], "backend")
    floods, modest = [Flood(nodes[i], "backend", **how) for i in (1, 3)], nodes[1].client("modest")
    reader, ahead = nodes[2].client("reader"), []
    reader.subscribed("news", qos=1)
    await_filters(nodes[2], nodes[1])

    def count_segments():
        acknowledged = SIZE * sum(sum(flood.acknowledged) for flood in floods)
        sizes = [path.stat().st_size for path in pathlib.Path(nodes[2].folder).glob("segments/*.seg")]
        ahead.append(acknowledged - sum(sizes))
        assert ahead[-1] < 40e6, "publishers do not wait for the disk"
        return len(sizes)

    with running(nodes, *floods):
        wait_until(lambda: count_segments() >= 3, 120, nodes[2].brief_log)
        await_throttle(nodes[1], nodes[2])
        modest.expect(p.PUBACK, 60, id=modest.publish("news", b"", 1))
        reader.expect(p.PUBLISH, 90)
    take_all(nodes[2], *floods)
    figure("publishers were %.0f MB ahead of the disk at most" % (max(ahead) / 1e6))


@test
@within(300)
def two_publishers_wait_for_the_slow_disk_of_another_node(nodes):
    flood_slow_disk(nodes)


@test
@within(300)
def so_do_more_publishers_than_fit_into_the_window(nodes):
    flood_slow_disk(nodes, n_clients=150, window=1)


@test
@within(400)
def sessions_move_and_a_node_drains_while_two_nodes_flood_each_other(nodes):
    for i, name in (1, "first"), (2, "second"), (1, "roamer"):
        leave_session(nodes, nodes[i], name)
    to_first, to_second = [Flood(nodes[2], "first"), Flood(nodes[3], "first")], Flood(nodes[1], "second")
    with running(nodes, *to_first, to_second):
        await_throttle(nodes[1], nodes[2])
        await_throttle(nodes[2], nodes[1])
        for i in 2, 1:
            find_session(nodes[i], "roamer").disconnect()
        nodes[1].process.terminate()
        assert nodes[1].wait_exit(150) == 0
        assert nodes[1].logged("the journal of node1 is empty"), nodes[1].brief_log()
    take_all(nodes[3], *to_first)
    take_all(nodes[2], to_second)


run(given=for_test)
