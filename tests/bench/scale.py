# SPDX-License-Identifier: Apache-2.0
"""scale.py - what more nodes and workers cost, in turns with the build of an earlier commit"""
import argparse
import concurrent.futures
import json
import os
import statistics
import subprocess
import time
from unittest import mock

import backlog
import moves
from brokers import Durable, Nodes, Replicated, Vibemqd, find_flashmq, our_version
from lib.cluster import await_whole
from lib.daemon import BUILD, Daemon
from lib.exports import Hook
from lib.idle import cpu_time_ns
from lib.pair import Secured
from lib.scaling import add_exports, await_exporters, counted_syncs
from machine import describe
from report import FAULTS, value_of
from scenarios import CLUSTER, DURABLE, SINGLE

SCENARIOS = {one.key: one for one in (*SINGLE, *DURABLE, *CLUSTER)}
SECONDS, WARMUP_S = 3, 1
FILLING_S = 6           # new journals first fill their files with zeros: about 100 MB each at full speed
LIGHT_RATE = 1000       # of the scenario r2


def load(broker, key, *words, seconds=SECONDS, warmup_s=WARMUP_S):
    """The first figure of the scenario. Subscribers connect to the node after that of their publisher."""
    scenario, addresses = SCENARIOS[key], broker.addresses
    report = json.loads(subprocess.check_output([
        os.path.join(BUILD, "vibemq-bench"), *scenario.arguments, "--json", "--pub-address", ",".join(addresses),
        "--sub-address", ",".join(addresses[1:] + addresses[:1]), *words,
        *(("--duration", str(seconds), "--warmup", str(warmup_s)) if scenario.lasts else ())]))
    assert not any(map(report.get, FAULTS)), report
    return value_of(report, scenario.figures[0])


def rate(broker, key, *words):
    with broker:
        return load(broker, key, *words)


def measure_burst(build):
    cost = moves.burst(build)
    return {"a burst of moves on 12 nodes: ms of CPU time for each": cost.cpu_ms,
            "the same: KB on links": cost.link_bytes / 1000}


def measure_single(build):
    return {"single moves on 12 nodes: ms of CPU time for each": moves.single(build).cpu_ms}


def written_bytes(pid):
    """Links use send(), which this does not count."""
    with open("/proc/%d/io" % pid, encoding="ascii") as file:
        return int(dict(line.split(":") for line in file)["wchar"])


def cost_with_disks(key, warmup_s):
    """The first figure of the scenario; and for each second of it the syncs, bytes on disks and µs of CPU time."""
    with counted_syncs() as count, Replicated() as broker, concurrent.futures.ThreadPoolExecutor() as pool:
        def read_after(seconds):
            time.sleep(seconds)
            return (time.monotonic(), count(), sum(map(written_bytes, broker.pids)),
                    sum(map(cpu_time_ns, broker.pids)) / 1000)
        running = pool.submit(load, broker, key, "--persistent", seconds=SECONDS + 2, warmup_s=warmup_s)
        seconds, *costs = (now - then for then, now in zip(read_after(warmup_s + 1.5), read_after(SECONDS)))
        return running.result(), *(cost / seconds for cost in costs)


def measure_light(_):
    _, syncs, _, cpu_us = cost_with_disks("r2", WARMUP_S)
    return {"QoS 1 at 1,000 a second, three nodes with disks: syncs for each": syncs / LIGHT_RATE,
            "the same: µs of CPU time for each": cpu_us / LIGHT_RATE}


def measure_full(_):
    safe, syncs, written, cpu_us = cost_with_disks("r", FILLING_S)
    plain = rate(Nodes(3), "r", "--persistent")
    return {"QoS 1 at full speed, three nodes with disks: per second": safe,
            "the same: syncs for 1,000": 1000 * syncs / safe, "the same: bytes on disks for each": written / safe,
            "the same: µs of CPU time for each": cpu_us / safe,
            "the same without disks and replicas": plain, "the first as % of the second": 100 * safe / plain}


def measure_short(build):
    return {"100 queues of 1,000 with persist, in and out: per second": backlog.rate(Durable, build, backlog.QUEUES)}


def measure_exports(_):
    with Hook() as hook:
        nodes = Secured(secured=True, n=4)
        add_exports(nodes.nodes, hook.url, 8)
        with nodes:
            await_whole(nodes.nodes)
            time.sleep(SECONDS)     # exports leave the node that was ready first
            return {"nodes that run one of eight exports, of four": len(set(await_exporters(nodes.nodes, 8).values()))}


def measure_fanout(_):
    ours = rate(Vibemqd("auto"), "e")
    peers = {peer.name: rate(peer, "e") for peer in find_flashmq(1, 2)}
    ratio = {"vibemqd as a multiple of the better one": ours / max(peers.values())} if peers else {}
    return {"one node, QoS 1, 5 to 500, default workers: per second": ours, **peers, **ratio}


def measure_others(_):
    return {SCENARIOS[key].title + ": per second": rate(Durable() if key == "q1" else Vibemqd(), key)
            for key in (*"abcdef", "q1")}


ROWS = {"burst": measure_burst, "single": measure_single, "light": measure_light, "full": measure_full,
        "short": measure_short, "exports": measure_exports, "fanout": measure_fanout, "others": measure_others}


def measure(row, build):
    with mock.patch.multiple(Daemon, binary=os.path.join(build, "vibemqd"), plugin_dir=os.path.join(build, ".libs")):
        return ROWS[row](build)


def show(value):
    return "{:,.0f}".format(value) if value >= 100 else "%.3g" % value


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --scale COMMIT", description=__doc__.partition(" - ")[2])
    parser.add_argument("rows", nargs="*", metavar="ROW", default=list(ROWS), help=", ".join(ROWS) + " (all)")
    parser.add_argument("--rounds", type=int, default=3, help="the figures are their medians (3)")
    options = parser.parse_args()
    if not set(options.rows) <= set(ROWS) or options.rounds < 1:
        parser.error("it needs at least one round, and the rows are " + ", ".join(ROWS))
    print("%s\n%s\n\n| | this build | the earlier one | ratio |\n|---|--:|--:|--:|" % (describe(), our_version(1)))
    for row in options.rows:
        rounds = [[measure(row, build) for build in (BUILD, os.environ["VMQ_OLD_BUILDDIR"])]
                  for _ in range(options.rounds)]
        for what in rounds[0][0]:
            now, before = (statistics.median(one[what] for one in results) for results in zip(*rounds))
            print("| %s | %s | %s | %.2f |" % (what, show(now), show(before), now / before), flush=True)


if __name__ == "__main__":
    main()
