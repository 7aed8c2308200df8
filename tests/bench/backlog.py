# SPDX-License-Identifier: Apache-2.0
"""backlog.py - what the queues of absent clients cost

Every queue is drained in the end, and each message must come once, in order and unchanged.
"""
import argparse
import concurrent.futures
import ctypes
import json
import math
import os
import shutil
import statistics
import subprocess
import time

from brokers import LIMITS, Durable, Vibemqd, our_version
from lib import packet as p
from lib.cluster import await_whole
from lib.daemon import BUILD, Daemon, die_with_parent
from lib.dead_nodes import SESSION, crash, find_session
from lib.pair import Secured
from machine import describe
from pressure import MEASURES
from rabbitmq import rabbitmq

ROWS = ("memory", "cpu", "start", "acks", "connack", "failover", "short", *MEASURES)
SETTINGS = {"workers": 1, "limits": LIMITS, "log": {"connections": False}}
PATIENCE_S = 300
PROBE_PAUSE_S, USUAL_S = 0.005, 5

QUEUES = "backlog -S 100 -T 10 -n 1000 -w 500"
SHORT = (("100 pairs", Vibemqd, "pairs -q 1 -w 16 -d 2 --warmup 0.5"),
         ("100 queues of 1,000", Vibemqd, QUEUES),
         ("100 queues of 1,000, persist", Durable, QUEUES))


def row(what, measured, goal="", is_met=None):
    verdict = {None: "", True: "met", False: "MISSED"}[is_met]
    print("| %s | %s | %s | %s |" % (what, measured, goal, verdict), flush=True)


def sequence(address, *words):
    command = [os.path.join(BUILD, "tests/bench/sequence"), *map(str, (*address, *words))]
    subprocess.run(command, check=True, preexec_fn=die_with_parent)


def cpu_s(pid):
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


def peak_mib(pid):
    with open("/proc/%d/status" % pid, encoding="utf-8") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("VmHWM:")) / 1024


def timed(step):
    began = time.monotonic()
    result = step()
    return time.monotonic() - began, result


def with_disk(daemon):
    daemon.settings.setdefault("plugins", []).insert(0, {"name": "persist", "path": os.path.join(daemon.dir, "data")})
    return daemon


def fill_and_drain(address, pid, n):
    """The microseconds of CPU time for each message, in and out, and the peak of memory."""
    sequence(address, "subscribe")
    figures = {}
    for step in "fill", "drain":
        before = cpu_s(pid)
        sequence(address, step, 0, n)
        figures[step] = (cpu_s(pid) - before) * 1e6 / n
    return dict(figures, mib=peak_mib(pid))


def memory_row(n, mib):
    row("peak of memory with {:,}".format(n), "%.0f MiB" % mib, "under 100 MiB", mib < 100)


def time_row(what, options, short_s, long_s):
    row("{} with {:,} and {:,}".format(what, options.few, options.messages), "%.2f s, %.2f s" % (short_s, long_s),
        "at most %.2f s" % (2 * short_s + 1), long_s <= 2 * short_s + 1)


def compare_costs(options):
    n = options.messages // 10
    with with_disk(Daemon(SETTINGS)) as daemon:
        ours = fill_and_drain(daemon.addresses[0], daemon.process.pid, n)
    memory_row(n, ours["mib"])
    if "cpu" not in options.rows:
        return
    if not shutil.which("rabbitmq-server") or not shutil.which("epmd"):
        row("CPU time for each, in and out", "%(fill).1f µs, %(drain).1f µs" % ours,
            "not compared: rabbitmq-server or epmd is missing in PATH")
        return
    with rabbitmq() as (name, address, pid):
        theirs = fill_and_drain(address, pid, options.peer_messages)
    row("{}: peak of memory with {:,}".format(name, options.peer_messages), "%.0f MiB" % theirs["mib"])
    for step, way in ("fill", "in"), ("drain", "out"):
        row("CPU time for each, " + way, "%.1f µs" % ours[step], "a tenth of RabbitMQ's %.1f µs" % theirs[step],
            ours[step] <= theirs[step] / 10)


def p99_ms_during(daemon, step):
    """Of acknowledgements that wait for the disk, as their messages are for another absent client."""
    receiver = daemon.client("other", properties=SESSION["properties"])
    receiver.subscribed("other", qos=1)
    receiver.socket.close()
    publisher, times = daemon.client("probe"), []

    def probe():
        publisher.publish("other", bytes(200), 1)
        publisher.expect(p.PUBACK, reason=0, timeout=PATIENCE_S)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(step)
        while not times or not running.done():
            times.append(timed(probe)[0])
            time.sleep(PROBE_PAUSE_S)
        running.result()
    return 1000 * sorted(times)[math.ceil(0.99 * len(times)) - 1]


def on_one_node(n, probes):
    with with_disk(Daemon(SETTINGS)) as daemon:
        def drain():
            sequence(daemon.addresses[0], "drain", 0, n)
        sequence(daemon.addresses[0], "subscribe")
        sequence(daemon.addresses[0], "fill", 0, n)
        filled_mib = peak_mib(daemon.process.pid)
        daemon.kill()
        start_s, client = timed(lambda: find_session(daemon.spawn().await_ready(PATIENCE_S), "backlog"))
        client.socket.close()
        figures = {"start": start_s}
        if probes:
            figures["usual"] = p99_ms_during(daemon, lambda: time.sleep(USUAL_S))
            figures["draining"] = p99_ms_during(daemon, drain)
        else:
            drain()
        return dict(figures, mib=max(filled_mib, peak_mib(daemon.process.pid)))


def measure_one_node(options):
    long = on_one_node(options.messages, "acks" in options.rows)
    memory_row(options.messages, long["mib"])
    if "start" in options.rows:
        time_row("a start", options, on_one_node(options.few, False)["start"], long["start"])
    if "acks" in options.rows:
        row("other acknowledgements while it drains, 99th percentile", "%.1f ms" % long["draining"],
            "at most 3 times the usual %.1f ms" % long["usual"], long["draining"] <= 3 * long["usual"])


def in_a_cluster(n):
    """The session moves away and back. So the node that is killed has both the session and a copy of each segment."""
    cluster = Secured(secured=True, settings=SETTINGS)
    for node in cluster.nodes:
        del with_disk(node).options["takeover_after"]
    with cluster:
        first, second, third = cluster.nodes
        sequence(first.addresses[0], "subscribe")
        sequence(first.addresses[0], "fill", 0, n)
        connack_s, client = timed(lambda: find_session(second, "backlog"))
        client.socket.close()
        find_session(first, "backlog").socket.close()
        await_whole(cluster.nodes)
        mib = peak_mib(first.process.pid)
        failover_s, client = timed(lambda: crash(first) or find_session(third, "backlog"))
        client.socket.close()
        sequence(third.addresses[0], "drain", 0, n)
        return connack_s, failover_s, max(mib, peak_mib(second.process.pid), peak_mib(third.process.pid))


def measure_cluster(options):
    short, long = in_a_cluster(options.few), in_a_cluster(options.messages)
    time_row("CONNACK at another node", options, short[0], long[0])
    time_row("a failover", options, short[1], long[1])
    row("highest peak of memory among these three nodes, without stand-ins", "%.0f MiB" % long[2])


def rate(kind, build, words):
    class Built(kind):
        def prepare(self):
            super().prepare()
            self.daemon.binary, self.daemon.plugin_dir = os.path.join(build, "vibemqd"), os.path.join(build, ".libs")
    with Built() as broker:
        command = [os.path.join(BUILD, "vibemq-bench"), "--json", "-a", broker.addresses[0], *words.split()]
        reports = [json.loads(subprocess.check_output(command)) for _ in range(5 if "backlog" in words else 1)]
    return statistics.median(
        one["drained"]["count"] / (one["queued"]["seconds"] + one["drained"]["seconds"]) if "drained" in one else
        one["delivered_per_s"] for one in reports)


def measure_short_queues(options):
    builds = [BUILD, options.before] if options.before else [BUILD]
    for what, kind, words in SHORT:
        rounds = [[rate(kind, build, words) for build in builds] for _ in range(options.rounds)]
        now, *before = map(statistics.median, zip(*rounds))
        goal = ("95 % of {:,.0f}/s".format(before[0]), now >= 0.95 * before[0]) if before else (
            "not compared: --before is missing",)
        row("short queues: " + what, "{:,.0f}/s".format(now), *goal)


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --backlog", description=__doc__.partition(" - ")[2])
    parser.add_argument("rows", nargs="*", metavar="ROW", default=ROWS, help=", ".join(ROWS) + " (all)")
    parser.add_argument("--messages", type=int, default=10000000, help="in the long queue (10000000)")
    parser.add_argument("--few", type=int, default=10000, help="in the queue that times are compared with (10000)")
    parser.add_argument("--peer-messages", type=int, help="in the queue of RabbitMQ (a fiftieth of --messages)")
    parser.add_argument("--before", metavar="FOLDER", type=os.path.abspath,
                        help="the build of an earlier commit, to compare the rates of short queues with")
    parser.add_argument("--rounds", type=int, default=3, help="of short queues; the rates are their medians (3)")
    parser.add_argument("--flood-mb", type=int, default=2000, help="of flood (2000)")
    parser.add_argument("--devices", type=int, default=20000, help="of sleepers and broadcast (20000)")
    parser.add_argument("--container-mib", type=int, default=256, help="the memory of a node in these rows (256)")
    options = parser.parse_args()
    if options.peer_messages is None:
        options.peer_messages = options.messages // 50
    if not set(options.rows) <= set(ROWS):
        parser.error("the rows are " + ", ".join(ROWS))
    if min(options.messages // 50, options.few, options.peer_messages, options.rounds, options.flood_mb,
           options.devices, options.container_mib) < 1:
        parser.error("it needs at least 50 messages, and other numbers above 0")
    if options.before and not os.path.exists(os.path.join(options.before, "vibemqd")):
        parser.error("--before: there is no vibemqd in " + options.before)
    print("%s\n%s\n\n| | measured | goal | |\n|---|--:|--:|---|" % (describe(), our_version(1)), flush=True)
    for rows, measure in (({"memory", "cpu"}, compare_costs), ({"memory", "start", "acks"}, measure_one_node),
                          ({"connack", "failover"}, measure_cluster), ({"short"}, measure_short_queues)):
        if rows & set(options.rows):
            measure(options)
    for name in filter(MEASURES.get, options.rows):
        for line in MEASURES[name](options):
            row(*line)


if __name__ == "__main__":
    main()
