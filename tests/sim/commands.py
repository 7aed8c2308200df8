#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""commands.py - a command that waits is woken, so its answer needs no timer; see README.md"""
import contextlib
import json
import socket

from lib.tap import run, test
from sim.device import Device
from sim.world import World

# Nothing listens at these addresses of the simulated network.
BRIDGE = {"name": "bridge", "remotes": [{"client_id": "site.centre",
                                         "name": "centre", "address": "mqtt://127.0.0.1:9",
                                         "topics": [{"out": "up/#"}]}]}
EXPORT = {"name": "export", "to": [{"name": "shop", "topics": ["shop/#"], "webhook": "http://127.0.0.1:9/"}]}

# Each starts other commands. The last member is a type of line that its answer has.
NESTING = [("queues", {}, "all_queues"), ("bridges", {}, "bridge"), ("exports", {}, "export"),
           ("timeline", {}, "event"), ("charts", {}, "span"),
           ("why", {"topic": "a", "from": "sender", "to": "reader"}, "check"),
           ("why", {"topic": "a", "from": "absent", "user": "ann", "to": "reader"}, "check")]


def start(world, n_nodes):
    def prepare(node):
        node.settings["plugins"] = node.settings["plugins"][:n_nodes > 1] + [BRIDGE, EXPORT]

    nodes = [world.add_node(prepare, workers=2, has_disk=False) for _ in range(n_nodes)]
    assert world.run_until(lambda: all("broker: ready" in node.log() for node in nodes), 60000)
    world.run(5000)
    Device(nodes[0], "sender").wait()
    Device(nodes[-1], "reader").wait().subscribe("a").wait()
    return nodes[0]


def ask(node, duration, command, **arguments):
    """Returns the types of the lines that have come when the clock has advanced by `duration`."""
    with socket.socket(socket.AF_UNIX) as operator:
        operator.connect(node.path + ".sock")
        operator.sendall(json.dumps(dict(arguments, command=command)).encode() + b"\n")
        node.wake()
        node.world.run(duration)
        answer = b""
        with contextlib.suppress(BlockingIOError):
            answer = operator.recv(1 << 20, socket.MSG_DONTWAIT)
    return [json.loads(line)["type"] for line in answer.splitlines()]


def check(node, duration, requests):
    for command, arguments, wanted in requests:
        types = ask(node, duration, command, **arguments)
        assert wanted in types and "error" not in types and types[-1] == "end", (command, arguments, types)


@test
def commands_that_start_others_answer_while_the_clock_stands_still(world):
    check(start(world, 1), 0, NESTING)


@test
def a_trial_of_an_export_answers_while_the_clock_stands_still(world):
    check(start(world, 1), 0, [("export-try", {"export": "shop", "topic": "shop/a", "payload": "1"}, "result")])


@test
def in_a_cluster_they_wait_only_for_the_network(world):
    """A packet takes 1 ms. A node that is asked may itself ask the others, and an answer has several parts."""
    check(start(world, 3), 20, NESTING + [("health", {}, "health")])


@test
def a_caller_may_leave_while_a_nested_command_waits_for_a_frozen_node(world):
    node = start(world, 3)
    world.nodes[1].change("up", "frozen")
    for command, arguments, _ in NESTING:
        assert "end" not in ask(node, 20, command, **arguments), command
    world.nodes[1].change("frozen", "up")
    world.run(1000)
    check(node, 20, NESTING)


run(lambda _: World(1))
