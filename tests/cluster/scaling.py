#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""scaling.py - a cluster spreads its work over nodes and workers, and commits when somebody waits"""
import collections
import glob
import os
import pathlib
import re
import time

from lib import cluster, packet as p, tiny
from lib.daemon import Daemon
from lib.dead_nodes import SESSION
from lib.exports import Hook
from lib.pair import Secured
from lib.scaling import add_exports, await_exporters, counted_syncs
from lib.tap import figure, run, test, within
from lib.wait import wait_until

LASTING = {"clean": False, "properties": SESSION["properties"]}
COMMITS_PER_S = 20      # of what nobody waits for


def with_disks(nodes):
    for node in nodes.nodes:
        node.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(node.dir, "data")})
    return nodes


@test
@within(120)
def acknowledgements_of_a_subscriber_share_commits_and_reach_the_disk_unasked():
    with counted_syncs() as count, with_disks(Secured(secured=True)) as nodes:
        cluster.await_whole(nodes.nodes)
        subscriber, publisher = nodes[1].client("subscriber", **LASTING), nodes[1].client("")
        subscriber.subscribed("a", qos=1)
        spent, seconds = 0, 0
        for _ in range(5):
            for _ in range(20):
                publisher.published("a", b"", 1)
            messages = [subscriber.expect(p.PUBLISH) for _ in range(20)]
            began, before = time.monotonic(), count()
            for message in messages:
                subscriber.acknowledged(message)
                nodes[1].await_idle()
            wait_until(lambda: count() > before, 30)
            spent, seconds = spent + count() - before, seconds + time.monotonic() - began
        figure("100 acknowledgements in %.2f s caused %d syncs" % (seconds, spent))
        assert spent <= 2 * (15 + COMMITS_PER_S * seconds)      # a slow machine may commit more often


@test
@within(120)
def exports_with_names_of_equal_length_spread_and_only_those_of_a_stopped_node_move():
    with Hook() as hook:
        nodes = Secured(secured=True, n=4)
        add_exports(nodes.nodes, hook.url, 8)
        with nodes:
            cluster.await_whole(nodes.nodes)
            before, _ = wait_until(lambda: len(set((found := await_exporters(nodes.nodes, 8)).values())) >= 3 and found,
                                   30, lambda: await_exporters(nodes.nodes, 8))
            leaving = next(node for node in nodes.nodes if node.name == before["part0"])
            leaving.stop()
            after = await_exporters([node for node in nodes.nodes if node is not leaving], 8)
            assert all(node in (after[name], leaving.name) for name, node in before.items()), (before, after)


def count_by_worker(node, hook):
    return collections.Counter(call[1] for call in tiny.said(node, hook))


@test
@within(120)
def with_four_workers_control_has_no_clients_and_a_drain_reaches_all():
    nodes = Secured(secured=True, n=2, settings={"workers": 4})
    nodes[1].settings["plugins"] += [tiny.section("on_connect", "a"), tiny.section("on_client_online", "b")]
    with nodes:
        clients = [nodes[1].client("%d-a" % i, **LASTING) for i in range(60)]
        for client in clients:
            client.subscribed("a", qos=1)
        nodes[2].client("").published("a", b"for all", 1)
        for client in clients:
            client.expect_publish("a", b"for all")
        accepted, served = count_by_worker(nodes[1], "on_connect"), count_by_worker(nodes[1], "on_client_online")
        assert accepted.total() >= 60 and 0 not in accepted, accepted
        assert sorted(served) == [1, 2, 3] and min(served.values()) >= 10, served
        nodes[1].answer("drain")
        for client in clients:
            client.expect_end(30)


@test
@within(120)
def with_four_workers_an_export_keeps_its_dead_letters():
    with Hook() as hook:
        hook.answer = lambda request: (400 if b"unfit" in request.body else 200, b"")
        nodes = with_disks(Secured(secured=True, n=1, seeds=(), settings={"workers": 4}))
        add_exports(nodes.nodes, hook.url, 1, retry_for="1s")
        with nodes:
            for payload in b"1", b"unfit", b"2":
                nodes[1].client("device").published("part0", payload, 1)
            wait_until(lambda: nodes[1].answer("exports")[0].get("dead_letters") == 1, 60)
            nodes[1].stop()
            nodes[1].start()
            assert len(nodes[1].answer("dead-letters-show", of="part0")) == 1


def count_wakeups(daemon):
    return [int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", pathlib.Path(path).read_text(), re.M)[1])
            for path in sorted(glob.glob("/proc/%d/task/*/status" % daemon.process.pid))]


@test
def a_new_connection_does_not_wake_every_worker():
    with Daemon({"workers": 16}) as daemon:
        daemon.await_idle()
        before = count_wakeups(daemon)
        for _ in range(200):
            daemon.open()
            daemon.await_idle()
        woken = [now - then for now, then in zip(count_wakeups(daemon), before)]
        assert sum(n >= 150 for n in woken) <= 4, woken


run()
