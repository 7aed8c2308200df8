#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""power_cut.py - nodes that keep their journal on disk, and are killed and started again"""
import contextlib
import os
import re
import signal
import subprocess

from lib import packet as p
from lib.cluster import Cluster, all_retained, await_interest, await_mesh, await_settled, retained
from lib.daemon import Daemon
from lib.stalls import routed
from lib.tap import run, test
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


@contextlib.contextmanager
def nodes_on_disk(_):
    cluster = Cluster(3)
    for node in cluster.nodes:
        node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal"),
                                         "file_size": "128KiB"})
    with cluster:
        yield cluster


def start(nodes):
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.await_ready()


def kill(node):
    """First, everything that the node has received is on its disk: that is what the PUBACK says."""
    node.client().published("$test/last", b"x", 1, retain=True)
    node.kill()


@test
def a_cluster_that_is_killed_as_a_whole_loses_nothing(cluster):
    reader = cluster[2].client("reader", **SESSION)
    reader.subscribed("a/+", qos=1)
    reader.disconnect()
    writer = cluster[1].client("writer")
    routed(cluster, writer, "a/first", b"1")
    writer.published("kept", b"x", 1, retain=True)
    for node in cluster.nodes:
        wait_until(lambda node=node: retained(node, "kept") == b"x", 10, "the retained message on " + node.name)
    for node in cluster.nodes:
        kill(node)
    start(cluster.nodes)
    await_mesh(cluster.nodes)
    for node in cluster.nodes:
        await_settled(node)
        assert all_retained(node, "#") == {"kept": b"x"}
    await_interest(cluster[1].client("writer"), "a/second", b"2")
    reader = cluster[2].client("reader", session_present=1, **SESSION)
    reader.taken("a/first", b"1", qos=1)
    packet = reader.acknowledged(reader.expect(p.PUBLISH))
    if packet.topic == "a/first":       # node1 did not know any more that node2 had it
        packet = reader.acknowledged(reader.expect(p.PUBLISH))
    assert packet.topic == "a/second", packet
    reader.expect_quiet()


@test
def a_node_that_was_away_brings_no_cleared_message_back(cluster):
    writer = cluster[1].client("writer")
    for topic in "abc":
        writer.published(topic, b"old", 1, retain=True)
    wait_until(lambda: len(all_retained(cluster[2], "#")) == 3, 10, "the retained messages on node2")
    kill(cluster[2])
    writer.published("a", b"", 1, retain=True)
    writer.published("b", b"new", 1, retain=True)
    kill(cluster[1])        # the tombstone of "a" is in its journal
    start(cluster.nodes[:2])
    await_mesh(cluster.nodes)
    for node in cluster.nodes:
        wait_until(lambda node=node: all_retained(node, "#") == {"b": b"new", "c": b"old"}, 10,
                   lambda node=node: all_retained(node, "#"))


@test
def a_retained_message_for_a_node_that_was_away_arrives_once(cluster):
    """Its publisher's node has kept it, and the other one sends it as a retained message that node2 lacks."""
    reader = cluster[2].client("reader", **SESSION)
    reader.subscribed("r/#", qos=2)
    reader.disconnect()
    writer = cluster[1].client("writer")
    routed(cluster, writer, "r/probe")
    kill(cluster[2])
    for i in range(10):
        writer.published("r/%d" % (i % 3), b"%d" % i, 2, retain=True)
    wait_until(lambda: retained(cluster[3], "r/0") == b"9", 10, "the retained messages on node3")
    cluster[1].freeze()
    cluster[2].start()
    wait_until(lambda: retained(cluster[2], "r/0") == b"9", 20, "the retained messages on node2")
    cluster[1].thaw()
    await_mesh(cluster.nodes)
    reader = cluster[2].client("reader", session_present=1, clean=False,
                               properties={"session_expiry_interval": 1000, "receive_maximum": 1})
    got = []
    while len(got) < 10:
        packet = reader.acknowledged(reader.expect(p.PUBLISH))
        if packet.topic != "r/probe":       # with QoS 1
            got.append((packet.topic, packet.payload))
    assert got == [("r/%d" % (i % 3), b"%d" % i) for i in range(10)], got
    reader.expect_quiet()


def check_config(node):
    return subprocess.run([node.binary, "--check-config", "-c", node.write_settings()], capture_output=True, text=True,
                          env=dict(os.environ, VMQ_PLUGIN_DIR=node.plugin_dir), check=False)


@test
def sync_1s_is_refused_where_sessions_can_move(cluster):
    node, refusal = cluster[1], "sync.*1s is not allowed in a cluster whose sessions move"
    options, persist = node.settings["plugins"][0], node.settings["plugins"][-1]
    options["move_sessions"], persist["sync"] = True, "1s"
    node.write_settings()
    node.signal(signal.SIGHUP)
    wait_until(lambda: node.logged(refusal), 20, node.log)
    assert not node.logged("reloaded$"), node.log()
    persist["sync"] = "always"
    node.reload()
    node.stop()
    persist["sync"] = "1s"
    for plugins in [options, persist], [persist, options]:
        with contextlib.closing(Daemon({"plugins": plugins})) as other:
            result = check_config(other)
            assert result.returncode != 0 and re.search(refusal, result.stderr), result
            assert other.spawn().wait_exit() != 0 and other.logged(refusal), other.log()
    for change in {"enabled": False}, {"move_sessions": False}:
        with Daemon({"plugins": [{**options, **change}, persist]}) as other:
            assert check_config(other).returncode == 0 and not other.logged(r"\b1s\b"), other.log()


run(given=nodes_on_disk)
