# SPDX-License-Identifier: Apache-2.0
"""moves.py - what it costs a whole cluster when clients with sessions connect to another node

Each client has a filter of its own. The nodes keep their journals and replicas in memory.
"""
import argparse
import collections
import contextlib
import glob
import os
import random
import re
import resource
import subprocess
import time

from lib import cluster
from lib.dead_nodes import SESSION
from lib.packet import CONNACK
from lib.pair import Secured

IDLE_S = 3
QUIET_S, QUIET_BYTES = 0.5, 30000
PATIENCE_S = 120

# Of all nodes together. The bytes are those of TCP on the links, with TLS.
Cost = collections.namedtuple("Cost", "cpu_ms link_bytes switches")


def count_link_bytes():
    sockets = subprocess.run(["ss", "-Htin", "sport", "=", ":%d" % cluster.PEER_PORT], check=True,
                             capture_output=True, text=True).stdout
    return sum(map(int, re.findall(r"bytes_(?:acked|received):(\d+)", sockets)))


class Fleet:
    def __init__(self, nodes, n_clients):
        self.nodes, self.random = nodes, random.Random(1)
        self.homes = [nodes[i % len(nodes)] for i in range(n_clients)]
        self.clients = [node.open() for node in self.homes]
        for i in range(n_clients):
            self.connect(i)
        self.await_connacks(False)
        for i, client in enumerate(self.clients):
            client.subscribe("devices/%d/commands" % i, qos=1)
        for client in self.clients:
            client.receive(PATIENCE_S)
            client.socket.close()
        time.sleep(IDLE_S)      # gossip spreads the filters
        self.idle = Cost(*(used / IDLE_S for used in self.measure(lambda: time.sleep(IDLE_S))))

    def dial_elsewhere(self, i):
        self.homes[i] = self.random.choice([node for node in self.nodes if node is not self.homes[i]])
        self.clients[i] = self.homes[i].open()

    def connect(self, i):
        self.clients[i].connect("device%d" % i, clean=False, properties=SESSION["properties"])

    def await_connacks(self, has_session, n=None):
        for client in self.clients[:n]:
            client.expect(CONNACK, PATIENCE_S, reason=0, session_present=has_session)

    def read_totals(self):
        ns = switches = 0
        for node in self.nodes:
            for path in glob.glob("/proc/%d/task/*/schedstat" % node.process.pid):
                with open(path, encoding="ascii") as file:
                    running, _, slices = map(int, file.read().split())
                ns, switches = ns + running, switches + slices
        return Cost(ns / 1e6, count_link_bytes(), switches)

    def measure(self, action):
        before = self.read_totals()
        action()
        return Cost(*(now - then for now, then in zip(self.read_totals(), before)))

    def measure_moves(self, begin, n):
        """Moves go on after CONNACK, so it waits until the links are about as quiet as before."""
        def move():
            begin()
            self.await_connacks(True, n)
            while self.measure(lambda: time.sleep(QUIET_S)).link_bytes > QUIET_S * self.idle.link_bytes + QUIET_BYTES:
                assert time.monotonic() < began + PATIENCE_S, "the links do not become quiet"
        began = time.monotonic()
        used = self.measure(move)
        seconds = time.monotonic() - began
        return Cost(*((all - idle * seconds) / n for all, idle in zip(used, self.idle)))


@contextlib.contextmanager
def start_fleet(build, n_nodes, n_workers, n_clients):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    nodes = Secured(secured=True, n=n_nodes, settings={"workers": n_workers, "log": {"connections": False}})
    for node in nodes.nodes:
        node.binary, node.plugin_dir = os.path.join(build, "vibemqd"), os.path.join(build, ".libs")
    with nodes:
        yield Fleet(nodes.nodes, n_clients)
        for node in nodes.nodes:    # a stop would move all sessions again
            node.freeze()
        for node in nodes.nodes:
            node.kill()


def burst(build, n_nodes=12, n_workers=8, clients_per_node=100):
    """The Cost of each move, if all clients send CONNECT while the nodes stand still. `build` is a build tree."""
    n = n_nodes * clients_per_node
    with start_fleet(build, n_nodes, n_workers, n) as fleet:
        for node in fleet.nodes:
            node.freeze()
        for i in range(n):
            fleet.dial_elsewhere(i)
            fleet.connect(i)
        return fleet.measure_moves(lambda: [node.thaw() for node in fleet.nodes], n)


def single(build, n_nodes=12, n_workers=8, clients_per_node=100, per_second=50, n=250):
    """The Cost of each move, if `n` of the clients connect at a steady rate."""
    with start_fleet(build, n_nodes, n_workers, n_nodes * clients_per_node) as fleet:
        def begin():
            began = time.monotonic()
            for i in range(n):
                time.sleep(max(began + i / per_second - time.monotonic(), 0))
                fleet.dial_elsewhere(i)
                fleet.connect(i)
        return fleet.measure_moves(begin, n)


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition(" - ")[2])
    parser.add_argument("builds", nargs="+", metavar="BUILD", help="a build tree")
    builds = parser.parse_args().builds
    for measure in (burst, single):
        for build in builds:
            print("%s, %s: %.2f ms, %.0f bytes on links and %.0f context switches for each move" % (
                measure.__name__, build, *measure(os.path.abspath(build))), flush=True)


if __name__ == "__main__":
    main()
