#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""options_in_force.py - limits that differ between nodes, "config", "reload --all", and new addresses"""
import contextlib
import json
import pathlib
import socket
import subprocess

from lib.cluster import await_whole, gossip_address, start_together, stop_together
from lib.control import Overheard, ask, start_vibemqctl, vibemqctl
from lib.dead_nodes import Nodes, find_session, leave_session, publish, take
from lib.digests import digests
from lib.tap import config, run, test, within
from lib.verdicts import await_output
from lib.wait import wait_until


def call(node, *words):
    with start_vibemqctl(node, *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        return *process.communicate(), process.returncode


def reloads(nodes):
    return [node.log().count("configuration reloaded") for node in nodes.nodes]


@test
@within(180)
def status_names_the_limits_that_differ(nodes):
    nodes[1].reload(limits={"max_packet_size": "1024KiB", "queue_qos0": "no",
                            "memory_limit": "2GiB", "queue_memory": "1GiB"})
    nodes[2].reload(limits={"memory_limit": "2048MiB", "max_traffic_bytes": "1MiB"})
    nodes[3].reload(limits={"max_qos": 2, "memory_limit": "2GiB"})
    table = vibemqctl(nodes[1], "status")
    tables = [digests(node) for node in nodes.nodes]
    assert all(len({one[key] for one in tables if key in one}) == 1 for key in set().union(*tables)), tables
    nodes[1].reload(limits={"memory_limit": "2GiB", "clients": [{"user": "ann", "max_inflight": 1}]})
    nodes[2].reload(limits={"max_packet_size": "64KiB", "memory_limit": "2GiB",
                            "clients": [{"user": "ann", "max_inflight": 2}]})
    for limit in "clients", "max_packet_size":
        await_output(nodes[3], "status", "the nodes differ in limits." + limit)
    after, warnings, status = call(nodes[3], "status")
    clients, size = sorted(warnings.splitlines())
    assert "the nodes differ in limits.max_packet_size (1MiB on node1, node3; 64KiB on node2)" in size, size
    assert "limits.clients" in clients and clients.count("1 entry") == 2 and "none on node3" in clients, clients
    assert status == 0 and after.splitlines()[0].split() == table.splitlines()[0].split()
    assert {(line["type"], line["health"]) for line in ask(nodes[1], "status")} == {("status", "healthy")}
    assert {line["node"]: line["value"] for line in ask(nodes[1], "config", option="max_packet_size")} == {
        "node1": "1MiB", "node2": "64KiB", "node3": "1MiB"}


@test
def a_secret_mode_that_the_node_refuses_is_not_in_force(nodes):
    nodes[2].options["secret_mode"] = "accept"
    nodes[2].reload()
    line, = ask(nodes[1], "config", node="node2", option="secret_mode")
    assert line["source"] == "default" and line["after_restart"] == "accept", line


@test
def options_that_follow_from_others_have_their_values(nodes):
    def values():
        return [(line.get("value"), line.get("after_restart")) for key in ("move_sessions", "copy", "takeover")
                for line in ask(nodes[1], "config", node="node2", option=key)]
    assert values() == [("true", None)] * 3
    nodes[2].options["copy"] = False
    nodes[2].reload()
    assert values() == [("true", None), ("true", "false"), ("true", "false")]


@test
def written_leaves_out_the_defaults_but_not_what_waits_for_a_restart(nodes):
    def written(key):
        output = call(nodes[1], "--json", "config", key, "--written")[0]
        return [json.loads(line)["node"] for line in output.splitlines()]
    nodes[2].reload(limits={"max_qos": 2})
    nodes[3].options["zone"] = "west"
    nodes[3].reload()
    assert (written("max_qos"), written("zone"), written("takeover")) == (["node2"], ["node3"], [])
    table = vibemqctl(nodes[1], "config", "--written")
    assert table.count("secret_file") == 3 and "max_packet_size" not in table, table


@test
def reload_all_stops_at_a_failure_and_skips_a_draining_node(nodes):
    nodes[3].settings["workers"] = 3
    nodes[3].write_settings()
    table, warnings, status = call(nodes[2], "reload", "--all")
    assert (status, table.count("reloaded"), reloads(nodes)) == (0, 3, [1, 1, 1])
    assert "node3: only a restart" in warnings

    nodes[2].settings["nonsense"] = 1
    nodes[2].write_settings()
    table, warnings, status = call(nodes[3], "reload", "--all")
    assert (status, reloads(nodes)) == (1, [2, 1, 1]) and "node1" in table
    assert "node2: the old configuration stays" in warnings and "node3: skipped" in warnings, warnings

    ask(nodes[2], "drain")
    lines, warnings, status = call(nodes[1], "--json", "reload", "--all")
    assert (status, reloads(nodes)) == (0, [3, 1, 2]) and "node2: skipped" in warnings
    assert [(line["node"], line["type"]) for line in map(json.loads, lines.splitlines())] == [
        ("node1", "reloaded"), ("node2", "skipped"), ("node3", "reloaded"), ("node3", "warning")]
    assert nodes[2].status()["code"] == "draining"


@test
@within(180)
def reload_all_replaces_the_secret_although_that_interrupts_the_links(nodes):
    new = pathlib.Path(nodes[1].options["secret_file"]).read_text()
    for n, asked in enumerate(nodes.nodes):
        old, new = new, "the next key of the test cluster: %d\n" % n
        for keys in old + new, new + old, new:
            for node in nodes.nodes:
                pathlib.Path(node.options["secret_file"]).write_text(keys)
            table, warnings, status = call(asked, "reload", "--all")
            assert (status, table.count("reloaded")) == (0, 3), warnings
            await_whole(nodes.nodes)


@test
def reload_all_asks_a_node_again_that_is_out_of_reach_for_a_moment(nodes):
    class Forgetful(Overheard):
        def forward(self, source, target, commands):
            """The first two requests to reload name a node that the asked one does not know."""
            with contextlib.suppress(OSError), source.makefile("rb") as lines:
                for line in lines:
                    commands.append(json.loads(line).get("command"))
                    is_early = commands[-1] == "reload" and commands.count("reload") <= 2
                    target.sendall(line.replace(b"node1", b"node9") if is_early else line)
                target.shutdown(socket.SHUT_WR)
    with Forgetful(nodes[2]) as asked:
        _, warnings, status = call(asked, "reload", "--all")
    assert (status, reloads(nodes), asked.commands.count("reload")) == (0, [1, 1, 1], 5), warnings


@test
def reload_all_omits_no_member_whose_link_is_being_renewed(nodes):
    class Forgetful(Overheard):
        def forward(self, source, target, commands):
            """The first status lacks node3, as it does while the asked node has no address for it."""
            with contextlib.suppress(OSError), source.makefile("rb") as lines:
                for line in lines:
                    said = json.loads(line)
                    commands.append(said.get("command"))
                    if (said.get("type"), said.get("node"), self.commands.count("status")) != ("status", "node3", 1):
                        target.sendall(line)
                target.shutdown(socket.SHUT_WR)
    with Forgetful(nodes[2]) as asked:
        table, warnings, status = call(asked, "reload", "--all")
    assert (status, reloads(nodes), table.count("reloaded")) == (0, [1, 1, 1], 3), warnings


@test
@within(180)
def reload_all_names_a_dead_node(nodes):
    nodes.crash(nodes[2])
    settled = ["down", "down", "status", "status"]
    wait_until(lambda: sorted(line["type"] for line in ask(nodes[1], "status")) == settled, 120)
    table, warnings, status = call(nodes[1], "reload", "--all")
    assert (status, table.count("reloaded")) == (0, 2) and "node2: skipped, because it is down" in warnings, warnings


def move(node):
    node.move(node.i + 10)
    node.options["seeds"] = [gossip_address(i) for i in (11, 12, 13)]


@test
@within(300)
@config(on_disk=True)
def the_nodes_get_new_addresses_as_the_guide_says(nodes):
    leave_session(nodes[3], "meter", qos=2)
    publish(nodes[3], b"kept")
    vibemqctl(nodes[1], "cluster", "freeze")
    stop_together(*nodes.nodes)
    for node in nodes.nodes:
        move(node)
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)
    for node in nodes.nodes:        # and back, one at a time
        node.stop()
        node.move(node.i)
        node.options["seeds"] = [gossip_address(i) for i in (1, 2, 3, 11, 12, 13)]
        node.start()
        await_whole(nodes.nodes)
    take(find_session(nodes[1], "meter"), b"kept")


run(lambda one: Nodes(**one.config))
