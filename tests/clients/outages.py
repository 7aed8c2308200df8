#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""outages.py - real libraries outlast the faults of a cluster, and lose nothing

Each program numbers-* takes the arguments PORT NAME LEVEL, and leaves reconnecting and resending to its library. It
subscribes to NAME/# only once, so it needs its session. For each line "TOPIC QOS NUMBER" it publishes that number.
Its events are "connected" and "subscribed", and "accepted" and "received" with the number as "n".
"""
import contextlib
import itertools
import os
import resource
import shutil
import socket
import subprocess
import tempfile
import threading

from lib.cluster import await_whole, free_port, start_together, stop_together
from lib.control import ask, vibemqctl
from lib.dead_nodes import UNLIMITED, Nodes
from lib.deciding import Deciding
from lib.paho import CLIENTS, paho_python
from lib.partner import Partner
from lib.proxy import Proxy
from lib.tap import run, skip, test, within
from lib.wait import wait_until

NODE_MODULES = "/usr/share/nodejs"      # a Node.js that is not Debian's does not look there
PAUSE_S = 0.2       # between two numbers
NUMBERS_PER_TOPIC = 5       # the service is asked about each new topic


def compiled(folder, name, header, library):
    """Not a part of the build, which may have been configured before the library was installed."""
    if subprocess.run(["gcc", "-E", "-include", header, "-xc", os.devnull], capture_output=True).returncode != 0:
        skip(header + " is not installed")
    program = os.path.join(folder, name)
    subprocess.run(["gcc", "-pthread", "-o", program, os.path.join(CLIENTS, name + ".c"), library], check=True)
    return [program]


def find_commands(folder):
    if not shutil.which("node") or not os.path.exists(NODE_MODULES + "/mqtt"):
        skip("node-mqtt is not installed")
    return {"libmosquitto": compiled(folder, "numbers-mosquitto", "mosquitto.h", "-lmosquitto"),
            "paho-c": compiled(folder, "numbers-paho", "MQTTAsync.h", "-lpaho-mqtt3a"),
            "paho-python": [paho_python()[0], os.path.join(CLIENTS, "numbers-python.py")],
            "mqtt-js": ["env", "NODE_PATH=" + NODE_MODULES, "node", os.path.join(CLIENTS, "numbers-node.js")]}


class Program(Partner):
    def numbers(self, event):
        return [one["n"] for one in self.all_events if one["event"] == event]

    def lacks(self):
        return sorted(set(self.numbers("accepted")) - set(self.numbers("received")))

    def tail(self):
        others = [one["event"] for one in self.all_events if one["event"] not in ("accepted", "received")]
        return "%s; it lacks %s" % (" ".join(others[-10:]), self.lacks()[:20])


class Service(Deciding):
    """While it is down, logins fail, too."""

    def answer(self, question):
        return (502, {}) if self.is_down else super().answer(question)


class Scene:
    """Three nodes with an HTTP service, and all programs behind a balancer that sends them to one node."""

    def __init__(self, stack):
        commands = find_commands(stack.enter_context(tempfile.TemporaryDirectory(prefix="vibemq-")))
        self.service = stack.enter_context(contextlib.closing(Service()))
        self.nodes = Nodes(on_disk=True, claim_timeout="3s",
                           settings=UNLIMITED)
        for node in self.nodes.nodes:
            node.settings["plugins"].append({"name": "auth", "allow_anonymous": True,
                                             "sources": [self.service.source()]})
        stack.enter_context(self.nodes)
        port = free_port(socket.SOCK_STREAM)
        self.balancer = stack.enter_context(Proxy(("127.0.0.1", port), self.nodes[1].addresses[0]))
        self.programs = [stack.enter_context(Program(name, [*command, str(port), name, level]))
                         for library, command in commands.items() for level in "45"
                         for name in ["%s-v%s" % (library, level)]]
        self.await_all("subscribed", lambda one: one.numbers("subscribed"))
        self.n_told, self.is_over = 0, threading.Event()
        ticker = threading.Thread(target=self.tell_numbers)
        ticker.start()
        stack.callback(ticker.join)
        stack.callback(self.is_over.set)
        self.await_traffic()

    def tell_numbers(self):
        for n in itertools.count():
            for one in self.programs:
                line = "%s/%d %d %d\n" % (one.name, n // NUMBERS_PER_TOPIC, 1 + n % 2, n)
                with contextlib.suppress(BrokenPipeError):      # await_all() reports its end
                    os.write(one.process.stdin.fileno(), line.encode())
            self.n_told = n + 1
            if self.is_over.wait(PAUSE_S):
                return

    def await_all(self, what, condition):
        def others():
            for one in self.programs:
                one.read_events()
                assert one.process.poll() is None, "%s has ended" % one.name
            return [one.name for one in self.programs if not condition(one)]
        wait_until(lambda: not others(), 120, lambda: "%s, but not %s" % (what, others()))

    def await_traffic(self):
        """Each program gets a new number back, and all that its library has accepted before."""
        n = self.n_told
        self.await_all("all numbers received", lambda one: max(one.numbers("received"), default=-1) >= n and
                       min(one.lacks(), default=n) >= n)

    def send_to(self, node):
        self.balancer.target = node.addresses[0]

    def await_refusals(self, node):
        def is_refused(program):
            return any(line.get("client") == program.name for line in node.answer("refused"))
        self.await_all("refused by " + node.name, is_refused)


@contextlib.contextmanager
def scene_with_traffic(_):
    # The balancer keeps the sockets of all attempts.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        yield Scene(stack)


@test
@within(400)
def all_libraries_outlast_a_crash(scene):
    scene.send_to(scene.nodes[2])
    scene.nodes.crash(scene.nodes[1])
    scene.await_traffic()


@test
@within(600)
def all_libraries_outlast_a_rolling_restart(scene):
    nodes = scene.nodes.nodes
    for node, following in zip(nodes, nodes[1:] + nodes[:1]):
        scene.send_to(following)
        ask(node, "drain")
        wait_until(lambda: node.status()["clients"] == 0, 60, node.status)
        node.stop()
        node.start()
        await_whole(nodes)
        scene.await_traffic()


@test
@within(400)
def all_libraries_outlast_a_stop_of_all_nodes(scene):
    """Nothing fails over, so the second node cannot let them in after the first one has stopped."""
    nodes = scene.nodes
    vibemqctl(nodes[1], "cluster", "freeze")
    scene.send_to(nodes[2])
    nodes[1].stop()
    scene.await_refusals(nodes[2])
    stop_together(nodes[2], nodes[3])
    start_together(*nodes.nodes)
    scene.await_traffic()


@test
@within(400)
def all_libraries_outlast_an_outage_of_the_service(scene):
    """It begins while they publish. Then their node stops, so that they have to log in."""
    scene.service.is_down = True
    n = scene.n_told + 4 * NUMBERS_PER_TOPIC
    scene.await_all("publishing", lambda one: n in one.numbers("accepted"))
    scene.send_to(scene.nodes[2])
    scene.nodes[1].stop()
    scene.await_refusals(scene.nodes[2])
    scene.service.is_down = False
    scene.await_traffic()


run(given=scene_with_traffic)
