#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""delayed.py - delayed messages outlast the loss of their node, and only one node publishes them"""
import os

from lib import cluster
from lib.clock import set_clock, with_clock
from lib.control import ask
from lib.dead_nodes import Nodes, with_and_without_disks
from lib.delayed import (LATER, await_waiting, count_accepted, counter, reader, send_many, take, topics, vibemqctl,
                         waiting)
from lib.tap import config, run, test, within
from lib.wait import wait_until

NAMES = ["cmd/%03d" % i for i in range(200)]


def for_test(one):
    nodes = Nodes(**one.config)
    for node in nodes.nodes:
        with_clock(node)
    return nodes


def await_at(nodes, n):
    """Waits until these nodes have so many messages themselves."""
    wait_until(lambda: sum(counter(node, "messages") for node in nodes) == n, 60)


def expect_all(nodes, names):
    """Nothing has been published yet. The messages come once when their time has come."""
    assert sum(counter(node, "published_total") for node in nodes) == 0
    device = reader(nodes[-1], "cmd/#")
    for node in nodes:
        cluster.await_interest(node.client(), "cmd/probe")
        device.taken("cmd/probe")
    for node in nodes:
        set_clock(node, 601)
    assert take(device, len(names)) == names
    await_at(nodes, 0)
    assert sum(counter(node, "published_total") for node in nodes) == len(names)


@with_and_without_disks
@within(120)
def they_survive_the_crash_of_their_node(nodes):
    send_many(nodes[1].client("shop"), [LATER + name for name in NAMES])
    nodes.crash(nodes[1])
    await_at(nodes.without(nodes[1]), len(NAMES))
    cluster.await_whole(nodes.without(nodes[1]))
    expect_all(nodes.without(nodes[1]), NAMES)


@with_and_without_disks
@within(120)
def they_stay_in_a_cluster_that_shrinks_to_one_node(nodes):
    send_many(nodes[1].client("shop"), [LATER + name for name in NAMES])
    vibemqctl(nodes[1], "drain")
    for node in nodes[1], nodes[2]:
        node.stop()
        assert not node.logged("delayed messages are lost")
    await_waiting(nodes[3], len(NAMES))
    expect_all([nodes[3]], NAMES)


@test
@within(180)
@config(on_disk=True)
def what_a_move_has_brought_does_not_count_against_a_sender_even_after_a_restart(nodes):
    for node in nodes.nodes:
        node.reload(limits={**node.settings.get("limits", {}), "max_delayed_messages": 100})
    for node in nodes[1], nodes[2]:
        assert count_accepted(node.client("shop", username="shop")) == 90
    for node in nodes[1], nodes[2]:
        node.stop()
    await_at([nodes[3]], 180)
    send_many(nodes[3].client("shop", username="shop"), [LATER + "a"] * 40)
    nodes[3].stop()
    nodes[3].start()
    await_at([nodes[3]], 220)
    assert count_accepted(nodes[3].client("shop", username="shop")) == 50


@test
@within(120)
@config(on_disk=True)
def any_node_lists_and_cancels_them_and_a_failover_brings_none_back(nodes):
    for node in nodes.nodes:
        node.client("stolen", username="thief").published(LATER + "bad", b"", 1)
    send_many(nodes[1].client("shop"), [LATER + "cmd/1", LATER + "cmd/2"])
    assert sorted(line["node"] for line in waiting(nodes[2], user="thief")) == ["node1", "node2", "node3"]
    first, = waiting(nodes[3], filter="cmd/1")
    vibemqctl(nodes[3], "delayed", "cancel", first["id"])
    vibemqctl(nodes[2], "delayed", "cancel", first["id"], status=1)
    assert "Cancelled 3" in vibemqctl(nodes[2], "delayed", "cancel", "--user", "thief")
    nodes.crash(nodes[1])
    cluster.await_whole(nodes.without(nodes[1]))
    await_waiting(nodes[2], 1)
    expect_all(nodes.without(nodes[1]), ["cmd/2"])


@test
@within(180)
@config(on_disk=True, takeover_after="6s")
def a_node_that_was_frozen_and_replaced_publishes_nothing(nodes):
    local, others = reader(nodes[1]), nodes.without(nodes[1])
    nodes[1].client("shop").published(LATER + "cancelled", b"", 1)
    nodes[1].freeze()
    cluster.await_whole(others)
    await_at(others, 1)
    wait_until(lambda: ask(nodes[2], "delayed-cancel", filter="#") and not waiting(nodes[2]), 60)
    for node in nodes.nodes:
        set_clock(node, 601)
    nodes[1].thaw()
    local.expect_closed(timeout=60)
    cluster.await_whole(nodes.nodes)
    assert waiting(nodes[1]) == []


@test
@within(120)
@config(on_disk=True)
def a_node_that_reaches_no_other_publishes_only_when_it_does_again(nodes):
    local = reader(nodes[1])
    nodes[1].client("shop").published(LATER + "a", b"", 1)
    for node in nodes.without(nodes[1]):
        node.freeze()
    for node in nodes.nodes:
        set_clock(node, 601)
    cluster.await_hold(nodes[1], "map", "fenced")
    local.expect_quiet()
    assert counter(nodes[1], "published_total") == 0
    for node in nodes.without(nodes[1]):
        node.thaw()
    local.taken("a", timeout=60)


@test
@within(120)
@config(on_disk=True)
def a_backup_has_those_of_all_nodes(nodes):
    path = os.path.join(nodes[1].dir, "backup")
    for node in nodes.nodes:
        ask(node, "publish", topic=node.name, delay_s=600)
    vibemqctl(nodes[1], "backup", path)
    vibemqctl(nodes[2], "restore", path, "--merge")
    assert topics(nodes[3]) == ["node1", "node2", "node3"]
    vibemqctl(nodes[2], "delayed", "cancel", "--filter", "#")
    vibemqctl(nodes[2], "restore", path, "--merge")
    assert topics(nodes[3]) == ["node1", "node2", "node3"]


run(given=for_test)
