#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""balancer.py - the haproxy of docs/proxies.md, with other addresses, in front of three nodes"""
import contextlib
import csv
import errno
import os
import re
import shutil
import socket
import subprocess

from lib import cluster
from lib.control import ask
from lib.dead_nodes import CLIENT_PORT, Nodes
from lib.mqtt import Conversation
from lib.tap import run, skip, test, within
from lib.users import write
from lib.wait import wait_until
from lib.web import add_http

PROXIED_PORT, HTTP_PORT = (cluster.free_port(socket.SOCK_STREAM) for _ in range(2))


def example(n_blocks):
    with open(os.path.join(os.environ["VMQ_TOP_SRCDIR"], "docs", "proxies.md"), encoding="utf-8") as file:
        text = "".join(file.read().split("\n## haproxy\n")[1].split("```\n")[1::2][:n_blocks])
    text = text.replace("port 9883", "port %d" % HTTP_PORT)
    text = text.replace("192.0.2.10:1883", "%s:%d" % (cluster.address(10), CLIENT_PORT))
    return re.sub(r"192\.0\.2\.1(\d):1883", lambda m: "%s:%d" % (cluster.address(int(m[1])), PROXIED_PORT), text)


@contextlib.contextmanager
def balanced(n_blocks):
    program = shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin") or skip("haproxy is not installed")
    nodes = Nodes()
    for node in nodes.nodes:
        add_http(node)
        node.settings["plugins"][-1]["address"] = "%s:%d" % (cluster.address(node.i), HTTP_PORT)
        node.settings["listeners"].append({"address": "%s:%d" % (cluster.address(node.i), PROXIED_PORT),
                                           "proxy_protocol": True, "from": ["127.0.0.0/8"], "allow_anonymous": True})
    nodes.stats = os.path.join(nodes[1].dir, "stats")
    path = write(nodes[1], "haproxy.cfg",
                 "global\n maxconn 100\n stats socket %s\n%s" % (nodes.stats, example(n_blocks)))
    with nodes, subprocess.Popen([program, "-q", "-db", "-f", path]) as haproxy:
        try:
            for node in nodes.nodes:
                await_state(nodes, node, "UP")
            yield nodes
        finally:
            haproxy.kill()


def await_state(nodes, node, state):
    def look():
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as stats:
            stats.connect(nodes.stats)
            stats.sendall(b"show stat\n")
            return {row["svname"]: row["status"] for row in csv.DictReader(stats.makefile())}[node.name]
        return None
    wait_until(lambda: look() == state, 60, look)


def is_refusing(node):
    """Its port closes a moment after a drain has begun. That resets a connection which the kernel has just accepted."""
    with socket.socket() as probe:
        return probe.connect_ex((cluster.address(node.i), PROXIED_PORT)) == errno.ECONNREFUSED


def connect(nodes, name, version=5):
    """Returns the client and its node."""
    client = Conversation((cluster.address(10), CLIENT_PORT), version).connected(name, timeout=60)
    lines = ask(nodes[1], "client", client=name)
    return client, nodes.named(next(line["node"] for line in lines if line.get("connected")))


@test
@within(240)
def haproxy_leaves_a_drain_to_the_node_and_frees_the_clients_of_a_dead_one():
    with balanced(1) as nodes:
        clients = [connect(nodes, "c%d" % i) for i in range(30)]
        at = {node.i: [client for client, where in clients if where is node] for node in nodes.nodes}
        assert all(at.values()), at
        ask(nodes[2], "drain", rate="1")
        wait_until(lambda: is_refusing(nodes[2]), 60)
        assert all(connect(nodes, "new%d" % i)[1] is not nodes[2] for i in range(3))
        nodes[3].freeze()
        await_state(nodes, nodes[2], "NOLB")
        for client in at[2]:
            client.expect_end(60)
        await_state(nodes, nodes[3], "DOWN")
        for client in at[3]:
            client.expect_end()
        nodes[3].thaw()
        ask(nodes[2], "reload")
        await_state(nodes, nodes[2], "UP")
        cluster.await_whole(nodes.nodes)


@test
@within(240)
def a_client_returns_to_its_node_unless_that_drains():
    def visit(name, version):
        client, node = connect(nodes, name, version)
        client.disconnect()
        return node

    with balanced(2) as nodes:
        for version in 4, 5:
            home, = {visit("c%d" % version, version) for _ in range(4)}
        ask(home, "drain")
        await_state(nodes, home, "NOLB")
        new_home = visit("c5", 5)
        ask(home, "reload")
        await_state(nodes, home, "UP")
        assert {visit("c5", 5) for _ in range(4)} == {new_home} != {home}


run()
