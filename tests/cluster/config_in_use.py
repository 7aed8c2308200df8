#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""config_in_use.py - stand-ins, and nodes that restart themselves, use the configuration in use and not the files"""
import contextlib
import os
import pathlib
import signal

from lib import packet as p
from lib.cluster import await_map, await_whole
from lib.control import ask
from lib.dead_nodes import Nodes, await_known, connect, find_session, leave_session, publish, take
from lib.tap import run, test, within
from lib.wait import wait_until


def spoil_files(node):
    """A reload brings one option that applies and two that need a restart. The next one fails."""
    node.options.update(cluster_id="another", enabled=False)
    node.reload(limits={"max_packet_size": 4321})
    os.remove(node.options["secret_file"])
    pathlib.Path(node.write_settings()).write_text("listners: [", encoding="ascii")
    node.signal(signal.SIGHUP)
    wait_until(lambda: node.logged("reload failed"), 30, node.log)


@test
@within(300)
def a_node_fails_over_and_joins_again_whatever_the_files_say(stack):
    nodes = Nodes(takeover_after="15s")
    os.environ["VERSIONS"] = "[3.1.1, 5.0]"     # a list from a variable is passed on, too
    nodes[3].settings["listeners"][0]["protocol_versions"] = "${VERSIONS}"
    await_whole(stack.enter_context(nodes).nodes)
    leave_session(nodes[3], "meter", qos=2)
    publish(nodes[3], b"kept")
    for node in nodes.nodes:
        spoil_files(node)
    nodes[3].freeze()
    await_map(nodes[1], lambda map: map.is_served_by(nodes.nodes[:2]), 120)
    nodes[3].thaw()
    await_whole(nodes.nodes)
    take(find_session(nodes[3], "meter"), b"kept")
    assert connect(nodes[3], "new").connack.properties["maximum_packet_size"] == 4321
    assert "reload" in [line.get("cause") for line in ask(nodes[3], "health-here", node=nodes[3].name)]


@test
@within(180)
def a_stand_in_sets_the_time_of_a_death_certificate(stack):
    nodes, topic, old = Nodes(), "spBv1.0/plant/NDEATH/edge", b"\x08\x01"
    for node in nodes.nodes:
        node.settings["plugins"].append({"name": "sparkplug"})
    await_whole(stack.enter_context(nodes).nodes)
    host = nodes[1].client("host")
    host.subscribed(topic, qos=1)
    await_known(nodes[1], nodes[3])
    edge = nodes[3].client("edge", will=p.Will(topic, old, 1))
    edge.published("saved", b"behind the will", 1, retain=True)
    nodes.crash(nodes[3])
    assert host.expect(p.PUBLISH, 60).payload.startswith(old + b"\x08")


run(given=lambda _: contextlib.ExitStack())
