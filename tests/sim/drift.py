#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""drift.py - when a difference between the settings of nodes is reported, and when it ends"""
from lib.tap import run, test, within
from sim.world import World

SECOND = 1000


def export(*topics):
    """Its target is in the simulated network, where nothing listens."""
    return {"name": "export", "to": [{"name": "shop", "topics": list(topics), "webhook": "http://127.0.0.1:9/"}]}


def start(world, *plugins):
    nodes = [world.add_node(lambda node: node.settings["plugins"].extend(plugins), workers=1, has_disk=True)
             for _ in range(3)]
    assert world.run_until(lambda: all("broker: ready" in node.log() for node in nodes), 60 * SECOND)
    world.run(5 * SECOND)
    return nodes


def differences(node):
    """The settings of which the node warns, and whether they make it degraded."""
    lines = node.ask("health")
    return ([line["setting"] for line in lines if line.get("code") == "settings_differ"],
            any(line.get("cause") == "settings_differ" for line in lines))


def restart(node):
    node.stop()
    assert node.world.run_until(lambda: node.state == "down", 60 * SECOND)
    node.start()
    node.world.run(15 * SECOND)


@test
@within(240)
def other_topics_of_an_export_degrade_all_nodes_after_a_minute_until_they_are_repaired(world):
    nodes = start(world, export("a/#"))
    nodes[2].settings["plugins"][-1] = export("a/#", "b/#")
    nodes[2].reload(max_qos=1)
    world.run(20 * SECOND)
    assert [differences(node) for node in nodes] == [(["export_topics.shop", "limits.max_qos"], False)] * 3
    world.run(35 * SECOND)
    assert not any(differences(node)[1] for node in nodes)
    world.run(20 * SECOND)
    assert all(differences(node)[1] for node in nodes)
    assert [node.log().count("differ in limits.max_qos (1 on node3; 2 on node1, node2)") for node in nodes] == [1] * 3
    nodes[2].settings["plugins"][-1] = export("a/#")
    nodes[2].reload()
    world.run(SECOND)
    assert [differences(node) for node in nodes] == [(["limits.max_qos"], False)] * 3


@test
@within(240)
def a_node_without_the_plugins_differs_until_it_leaves(world):
    nodes = start(world, {"name": "auth"}, export("a/#"))
    del nodes[2].settings["plugins"][-2:]
    restart(nodes[2])
    world.run(65 * SECOND)
    assert [differences(node) for node in nodes] == [(["auth", "export_topics.shop"], True)] * 3
    assert "the export shop (one variant on node1, node2; missing on node3)" in nodes[2].log()
    nodes[2].kill()
    world.run(30 * SECOND)
    assert [differences(node) for node in nodes[:2]] == [([], False)] * 2


@test
@within(240)
def restarts_stand_ins_and_reloads_of_one_node_after_the_other_are_no_difference(world):
    nodes = start(world, {"name": "auth"}, export("a/#"))
    for n in range(10):
        for node in nodes:
            node.reload(max_inflight=10 + n % 2)
            world.run(SECOND)
    for node in nodes:
        restart(node)
    nodes[0].kill()
    world.run(30 * SECOND)
    assert not any("nodes differ" in node.log() for node in nodes)


run(lambda _: World(1))
