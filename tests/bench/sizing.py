# SPDX-License-Identifier: Apache-2.0
"""sizing.py - the figures from which docs/sizing.md is derived

links:  what a message between nodes costs the one thread that serves a node's links, and all threads
load:   the share of a core that a node uses at several rates
memory: resident memory for each TLS connection, retained message and queued message
"""
import argparse
import contextlib
import json
import os
import pathlib
import resource
import socket
import statistics
import subprocess
import time

from brokers import Replicated, Vibemqd, our_version
from lib import packet as p
from lib.daemon import BUILD
from lib.idle import cpu_time_ns
from machine import describe
from scale import show

LINK_WORKERS, LINK_PAIRS = 8, 48    # so that the thread for links serves few clients itself
# QoS, payload, messages in a burst, prefix of the filter, retain
MESSAGES = {
    "QoS 0": (0, 64, 32, "", False),
    "QoS 1, for a persistent session": (1, 64, 32, "", False),
    "QoS 1, for a shared subscription with persistent sessions": (1, 64, 32, "$share/g/", False),
    "QoS 1, retained": (1, 64, 32, "", True),
    "QoS 1 with 4 kB, for a persistent session": (1, 4096, 16, "", False),
}
RATES = (1000, 3000, 10000, 60000)
MEMORY = {
    "idle TLS connection": ("tls", "connected", "connect -C %d --tls --insecure", 10000),
    "retained message": ("tcp", "stored", "retained -T %d", 30000),
    "queued message": ("tcp", "queued", "backlog -T 10 -n %d", 3000),
}


def print_row(*cells):
    print("|", " | ".join(cell if isinstance(cell, str) else show(cell) for cell in cells), "|", flush=True)


def bench(broker, words, *more):
    return json.loads(subprocess.check_output([os.path.join(BUILD, "vibemq-bench"), *words.split(), *more, "--json",
                                               "--pid", ",".join(map(str, broker.pids))]))


class Client:
    """vibemq-bench has neither shared subscriptions nor retained messages at full speed."""

    def __init__(self, stack, address, name, is_clean):
        host, _, port = address.rpartition(":")
        self.socket = stack.enter_context(socket.create_connection((host, int(port)), 60))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.read = stack.enter_context(self.socket.makefile("rb")).read
        self.socket.sendall(p.connect(4, name, clean=is_clean))
        assert self.read(4) == b"\x20\2\0\0", name


def connect_pair(stack, addresses, i, kind):
    """Returns the publisher, its burst, and its subscriber at the next node."""
    qos, size, n, prefix, retain = kind
    topic = "site/%02d/value" % i
    subscriber = Client(stack, addresses[(i + 1) % len(addresses)], "s%d" % i, qos == 0)
    subscriber.socket.sendall(p.subscribe(4, 1, (prefix + topic, qos)))
    assert subscriber.read(5) == b"\x90\3\0\1%c" % qos
    burst = b"".join(p.publish(4, topic, bytes(size), qos, k + 1 if qos else None, retain) for k in range(n))
    return Client(stack, addresses[i % len(addresses)], "p%d" % i, True), burst, subscriber


def exchange(pairs, kind):
    qos, size, n = kind[:3]
    for publisher, burst, _ in pairs:
        publisher.socket.sendall(burst)
    for publisher, burst, subscriber in pairs:
        received, length = subscriber.read(len(burst)), len(burst) // n
        ends = range(length, len(burst) + 1, length)
        assert len(received) == len(burst) and all(received[end - length] & 0xFE == 0x30 | qos << 1 for end in ends)
        if qos:
            subscriber.socket.sendall(b"".join(b"\x40\2" + received[end - size - 2:end - size] for end in ends))
            assert publisher.read(4 * n)[::4] == b"\x40" * n
    return n * len(pairs)


def used_us(pids):
    """The CPU time of the first threads, which serve the links, and that of all threads."""
    first = sum(int(pathlib.Path("/proc/%d/task/%d/schedstat" % (pid, pid)).read_text().split()[0]) for pid in pids)
    return first / 1000, sum(map(cpu_time_ns, pids)) / 1000


def cost_of(pids, pairs, kind, seconds):
    """For one message, without what the nodes use while they are idle."""
    began, before, n = time.monotonic(), used_us(pids), 0
    while n == 0 or time.monotonic() < began + seconds:
        n += exchange(pairs, kind)
    elapsed, after = time.monotonic() - began, used_us(pids)
    time.sleep(0.2)
    resting = used_us(pids)
    time.sleep(seconds / 4)
    return [(end - start - (rested - rest) * elapsed / (seconds / 4)) / n
            for start, end, rest, rested in zip(before, after, resting, used_us(pids))]


def measure_links(options):
    print("\n| message | µs of the thread for links | of all threads |\n|---|--:|--:|")
    for name, kind in MESSAGES.items():
        with Replicated(LINK_WORKERS) as broker, contextlib.ExitStack() as stack:
            pairs = [connect_pair(stack, broker.addresses, i, kind) for i in range(LINK_PAIRS)]
            exchange(pairs, kind)
            runs = [cost_of(broker.pids, pairs, kind, options.seconds) for _ in range(options.rounds)]
        print_row(name, *map(statistics.median, zip(*runs)))


def measure_load(options):
    print("\n| messages a second in the cluster | % of a core for each node |\n|--:|--:|")
    for rate in RATES:
        with Replicated("auto") as broker:
            addresses = broker.addresses
            report = bench(broker, "pairs -q 1 --persistent -P 100 -r %d -d %g" % (rate // 100, 2 * options.seconds),
                           "--pub-address", ",".join(addresses),
                           "--sub-address", ",".join(addresses[1:] + addresses[:1]))
        print_row(report["published_per_s"], 100 * report["broker"]["cpu_s"] / report["seconds"] / len(addresses))


def measure_memory(options):
    print("\n| for each | bytes |\n|---|--:|")
    for name, (transport, stage, words, n) in MEMORY.items():
        with Vibemqd("auto").over(transport) as broker:
            report = bench(broker, words % (n * options.part), "--address", broker.addresses[0])
        print_row(name, report[stage]["bytes_each"])


def main():
    tables = {"links": measure_links, "load": measure_load, "memory": measure_memory}
    parser = argparse.ArgumentParser(prog="./dev bench --sizing", description=__doc__.partition(" - ")[2],
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tables", nargs="*", metavar="TABLE", default=list(tables), help="of those above (all)")
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="for the medians of links (3)")
    parser.add_argument("--seconds", type=float, default=1.5, metavar="N", help="of each of these rounds (1.5)")
    parser.add_argument("--part", type=float, default=1, metavar="X", help="of the clients and messages of memory (1)")
    options = parser.parse_intermixed_args()
    if not set(options.tables) <= set(tables) or min(options.rounds, options.seconds, options.part) <= 0:
        parser.error("the numbers must be above 0, and the tables are " + ", ".join(tables))
    os.environ["OPENSSL_CONF"] = os.devnull     # a machine's own settings can make clients choose a larger curve
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    print(describe(), our_version("auto"), sep="\n")
    for name in options.tables:
        tables[name](options)


if __name__ == "__main__":
    main()
