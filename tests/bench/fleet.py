# SPDX-License-Identifier: Apache-2.0
"""fleet.py - what persistent sessions cost a cluster, and how fast they leave nodes that stop or die

Each session subscribes to devices/ID/commands/#, and its client leaves. The nodes have disks, replicas and default
settings. With four or more, the last one is then stopped and another one killed.
"""
import argparse
import os
import re
import selectors
import socket
import struct
import time

from lib import packet as p
from lib.cluster import await_whole
from lib.pair import Secured
from lib.wait import wait_until
from machine import TICKS_PER_S, describe

AT_ONCE = 400           # connections
SAMPLE = 1000           # sessions that are asked for after the losses
PATIENCE_S = 600
ANSWER = 4 + 5          # bytes of CONNACK and SUBACK


def greet(node, device):
    """Its connection will end with a reset, so that no port stays in use."""
    connection = socket.create_connection(node.addresses[0], PATIENCE_S)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.sendall(p.connect(4, "device-%08d" % device, clean=False)
                       + p.subscribe(4, 1, ("devices/%08d/commands/#" % device, 1)))
    return connection


def visit(nodes, devices):
    """Each device connects to one of the nodes, and subscribes. Returns how many had a session already."""
    waiting, n_present = list(reversed(devices)), 0
    with selectors.DefaultSelector() as selector:
        while waiting or selector.get_map():
            while waiting and len(selector.get_map()) < AT_ONCE:
                device = waiting.pop()
                selector.register(greet(nodes[device % len(nodes)], device), selectors.EVENT_READ, bytearray())
            events = selector.select(PATIENCE_S)
            assert events, "no node answers"
            for key, _ in events:
                answer, part = key.data, key.fileobj.recv(ANSWER)
                assert part, "a device was sent away after %s" % answer.hex()
                answer += part
                if len(answer) == ANSWER:
                    assert answer[3] == 0 and answer[-1] == 1, "a device was refused: " + answer.hex()
                    n_present += answer[2]
                    selector.unregister(key.fileobj)
                    key.fileobj.close()
    return n_present


def cpu_s(nodes):
    def ticks(node):
        with open("/proc/%d/stat" % node.process.pid, encoding="utf-8") as file:
            return sum(map(int, file.read().rpartition(")")[2].split()[11:13]))
    return sum(map(ticks, nodes)) / TICKS_PER_S


def resident_bytes(nodes):
    return 1024 * sum(node.resident_kib() for node in nodes)


def count_sessions(node):
    return next(line["value"] for line in node.answer("counters") if line["counter"] == "vibemq_sessions")


def fill(nodes, n):
    cpu, memory, begun = cpu_s(nodes), resident_bytes(nodes), [len(node.log()) for node in nodes]
    visit(nodes, range(n))
    time.sleep(3)       # what the nodes put off counts, too
    warnings = [line for node, at in zip(nodes, begun) for line in re.findall(".* (?:warn|error).*", node.log()[at:])]
    print("%d sessions on %d: %.0f µs and %.0f bytes for each, on all nodes together; %d warnings" % (
        n, len(nodes), (cpu_s(nodes) - cpu) / n * 1e6, (resident_bytes(nodes) - memory) / n, len(warnings)))
    for line in warnings[:10]:
        print("   ", line)


def lose(nodes, n, how):
    """Ends the last node, and waits until the others have all sessions."""
    victim = nodes.pop()
    had, begun = count_sessions(victim), time.monotonic()
    if how == "stopped":
        victim.stop()
    else:
        victim.kill()
    ended_s, given = time.monotonic() - begun, sum(map(count_sessions, nodes)) - (n - had)
    wait_until(lambda: time.sleep(0.1) or sum(map(count_sessions, nodes)) == n, PATIENCE_S, "all sessions")
    took_s = time.monotonic() - begun
    await_whole(nodes)
    print("a node with %d is %s: it ends after %.1f s, and has given %d away; the others have all after %.1f s,"
          " and at most %.2f times their share" % (
              had, how, ended_s, given, took_s, max(map(count_sessions, nodes)) * len(nodes) / n))


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --fleet", description=__doc__.partition(" - ")[2])
    parser.add_argument("sessions", type=int)
    parser.add_argument("nodes", type=int)
    options = parser.parse_args()
    if options.sessions < 1 or not 1 <= options.nodes <= 50:
        parser.error("it needs at least one session, and 1 to 50 nodes")
    cluster = Secured(secured=True, n=options.nodes, settings={"workers": "auto", "log": {"connections": False}})
    for node in cluster.nodes:
        del node.options["takeover_after"]
        node.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(node.dir, "journal")})
    print(describe())
    with cluster:
        fill(cluster.nodes, options.sessions)
        if options.nodes < 4:
            return
        left = list(cluster.nodes)
        lose(left, options.sessions, "stopped")
        lose(left, options.sessions, "killed")
        sample = range(0, options.sessions, options.sessions // SAMPLE | 1)
        n_present = visit(left, sample)
        print("%d of %d clients that return find their session" % (n_present, len(sample)))
        assert n_present == len(sample)


main()
