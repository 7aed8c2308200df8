# SPDX-License-Identifier: Apache-2.0
"""pressure.py - the rows of backlog.py in which three nodes get more messages than their memory holds

Each measure_*() yields the arguments of row(). A node has the memory_limit that it would choose in its container.
"""
import contextlib
import glob
import math
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from lib.cluster import await_whole
from lib.dead_nodes import crash, stand_ins
from lib.pair import Secured
from lib.wait import wait_until
from noise import PATIENCE_S, Client

FLOOD_BYTES = 16000     # of each message
PIECES = 10             # messages for each device
AT_ONCE = 100           # devices that are connected
QUIET_S = 30
WATCH_S, PROBE_S = 0.2, 0.02


def resident_mib(pid, field="VmRSS:"):
    with contextlib.suppress(OSError), open("/proc/%d/status" % pid, encoding="utf-8") as file:
        return sum(int(line.split()[1]) for line in file if line.startswith(field)) / 1024
    return 0


def in_parallel(function, *arguments):
    with ThreadPoolExecutor(AT_ONCE) as pool:
        return list(pool.map(function, *arguments))


@contextlib.contextmanager
def repeating(step, pause_s):
    is_over = threading.Event()

    def repeat():
        step()
        while not is_over.wait(pause_s):
            step()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
        running.result()


class Site(Secured):
    def __init__(self, container_mib, **limits):
        super().__init__(secured=True, settings={"workers": "auto", "log": {"connections": False},
                                                 "limits": dict(limits, memory_limit="%dMiB" % (0.8 * container_mib))})
        self.container_mib, self.peak_mib, self.segments_mb = container_mib, 0, 0
        for node in self.nodes:
            del node.options["takeover_after"]
            node.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(node.dir, "data")})

    def note_memory(self):
        for node in self.nodes:
            pid = node.process.pid
            # A stand-in shares the pages of the program and its libraries with its node.
            together = resident_mib(pid) + sum(resident_mib(child, "RssAnon:") for child in stand_ins(node))
            self.peak_mib = max(self.peak_mib, resident_mib(pid, "VmHWM:"), together)

    def note_segments(self):
        size = 0
        for node in self.nodes:
            for path in glob.glob(os.path.join(node.dir, "data/segments/*")):
                with contextlib.suppress(FileNotFoundError):
                    size += os.path.getsize(path)
        self.segments_mb = max(self.segments_mb, size / 1e6)

    def await_survival(self):
        def survives():
            time.sleep(0.5)
            maps = [node.map() for node in self.nodes]
            return all(one.is_served_by(self.nodes) and one.summary["survives"] for one in maps)
        wait_until(survives, PATIENCE_S, "a cluster that survives a loss")
        await_whole(self.nodes)
        self.note_segments()

    def kill_one(self):
        """It returns when the others have its sessions."""
        victim, *others = self.nodes
        crash(victim)
        wait_until(lambda: time.sleep(0.5) or others[0].map().is_served_by(others), PATIENCE_S, "the failover")
        victim.spawn().await_ready(PATIENCE_S)
        self.await_survival()

    def restart_each(self):
        for node in self.nodes:
            node.signal(signal.SIGTERM)
            assert node.wait_exit(PATIENCE_S) == 0
            node.spawn().await_ready(PATIENCE_S)
            self.await_survival()

    def send(self, streams, size, topic_of):
        """Each stream at another node."""
        def send_one(node, numbers):
            with Client(node, "source-" + node.name) as client:
                client.send(numbers, size, topic_of)
        in_parallel(send_one, self.nodes, streams)

    def judge(self, what, n_lost, n):
        yield what + ": lost", "{:,} of {:,}".format(n_lost, n), "none", n_lost == 0
        yield (what + ": peak of memory of a node with its stand-ins", "%.0f MiB" % self.peak_mib,
               "at most %d MiB" % self.container_mib, self.peak_mib <= self.container_mib)


def put_to_sleep(node, name, filter):
    with Client(node, name, lasts=True) as client:
        client.subscribe(filter)


def wake(node, name, streams, size):
    """Returns how many messages are lost."""
    with Client(node, name, lasts=True) as client:
        assert client.connack.session_present, name + " has lost its session"
        return client.count_missing(streams, size, QUIET_S)


def seconds(step, *arguments):
    began = time.monotonic()
    step(*arguments)
    return time.monotonic() - began


# ---- a flood

@contextlib.contextmanager
def probing(nodes):
    """Yields the times of acknowledgements, by node. They wait for the disk, as they are for another absent client."""
    put_to_sleep(nodes[0], "other", "other")
    times = {node: [] for node in nodes}
    with contextlib.ExitStack() as stack:
        for node in nodes:
            def probe(client=stack.enter_context(Client(node, "probe-" + node.name)), own=times[node]):
                own.append(seconds(client.send, [len(own)], 200, lambda _: "other"))
            stack.enter_context(repeating(probe, PROBE_S))
        yield times


def flood(options, is_connected):
    """Returns the rate in MB/s: of deliveries to a connected client, otherwise of acknowledgements."""
    what = "{:,} MB for {} client".format(options.flood_mb, "a connected" if is_connected else "an absent")
    n = options.flood_mb * 10**6 // FLOOD_BYTES
    streams = [range(i, n, 3) for i in range(3)]
    quota = {"client_id": "backend", "max_queued_bytes": "%dMiB" % (2 * options.flood_mb)}
    site = Site(options.container_mib, clients=[quota])
    with site, repeating(site.note_memory, WATCH_S), ThreadPoolExecutor() as pool:
        put_to_sleep(site[1], "backend", "flood")
        with probing(site.nodes) as times:
            began = time.monotonic()
            sending = pool.submit(site.send, streams, FLOOD_BYTES, lambda _: "flood")
            n_lost = wake(site[1], "backend", streams, FLOOD_BYTES) if is_connected else 0
            sending.result()
            rate = (n - n_lost) * FLOOD_BYTES / 1e6 / (time.monotonic() - began - QUIET_S * (n_lost > 0))
        if not is_connected:
            site.note_segments()
            yield what + ": segments on all nodes", "{:,.0f} MB".format(site.segments_mb)
            n_lost = wake(site[1], "backend", streams, FLOOD_BYTES)
        yield from site.judge(what, n_lost, n)
        p99_s = max(sorted(own)[math.ceil(0.99 * len(own)) - 1] for own in times.values())
        yield (what + ": other acknowledgements at the slowest node, 99th percentile", "%.0f ms" % (1000 * p99_s),
               "under 1 s", p99_s < 1)
    return rate


def measure_flood(options):
    absent = yield from flood(options, False)
    connected = yield from flood(options, True)
    yield "the absent client's rate", "%.1f MB/s" % absent, "half of %.1f MB/s" % connected, 2 * absent >= connected


# ---- sleeping devices

def fleet(options, what, size, streams, topic_of, numbers_of):
    """`topic_of` a number; `numbers_of` a device. Returns the most MB of segments after any step."""
    site, devices, lost = Site(options.container_mib), range(options.devices), []
    steps = {
        "subscribing": lambda: in_parallel(
            lambda i: put_to_sleep(site.nodes[i % 3], "device-%d" % i, topic_of(numbers_of(i)[0])), devices),
        "publishing": lambda: site.send(streams, size, topic_of) or site.await_survival(),
        "a kill and the return": site.kill_one,
        "a rolling restart": site.restart_each,
        "reading": lambda: lost.extend(in_parallel(
            lambda i: wake(site.nodes[i % 3], "device-%d" % i, [numbers_of(i)], size), devices))}
    with site, repeating(site.note_memory, WATCH_S):
        for name, step in steps.items():
            yield "%s: %s" % (what, name), "%.1f s; %.0f MiB so far" % (seconds(step), site.peak_mib)
        yield from site.judge(what, sum(lost), PIECES * len(devices))
    return site.segments_mb


def measure_sleepers(options):
    """All queues grow together. Two thirds of the messages are published at another node than their session's."""
    n = options.devices
    what = "{:,} devices with 50 kB each".format(n)
    streams = [[number for number in range(PIECES * n) if number % n // 3 % 3 == i] for i in range(3)]
    mb = yield from fleet(options, what, 50000 // PIECES, streams, lambda number: "commands/%d" % (number % n),
                          lambda device: range(device, PIECES * n, n))
    yield what + ": segments on all nodes", "{:,.0f} MB".format(mb)


def measure_broadcast(options):
    what = "100 kB for all of {:,} devices".format(options.devices)
    mb = yield from fleet(options, what, 100000 // PIECES, [range(PIECES)], lambda _: "all", lambda _: range(PIECES))
    yield what + ": segments on all nodes", "{:,.0f} MB".format(mb), "under 100 MB", mb < 100


MEASURES = {"flood": measure_flood, "sleepers": measure_sleepers, "broadcast": measure_broadcast}
