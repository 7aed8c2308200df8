#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""compare.py - runs several scenarios with several brokers, and writes a report

Each run starts a new broker. In each round all brokers run in turn, so that a change in the speed of the
machine affects all of them. The report has the medians of the rounds, and the errors of each broker.
"""
import argparse
import json
import os
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import backends
from brokers import (Durable, Floor, Nodes, Peer, Replicated, Vibemqd, encryption_of, find_flashmq, find_mosquitto,
                     find_nats)
from lib.daemon import BUILD
from machine import Others
from report import FAULTS, show, value_of, write_report
from scenarios import CLUSTER, DURABLE, FEW, SINGLE, TRANSPORTS, over

BENCH = os.path.join(BUILD, "vibemq-bench")
OTHER = """
  ./dev bench --micro [NAME ...]            counts the instructions of single operations, in the build of the tests
  ./dev bench --record [NAME ...]           counts them and stores the result, which CI then holds them to
  ./dev bench --instructions [FAN-OUT ...]  measures CPU time and instructions per message
  ./dev bench --flame SCENARIO [FILE]       draws a flame graph
  ./dev bench --everyday [ROW ...]          compares brokers with passwords and persistence under everyday loads;
                                            --before COMMIT adds the build of that commit
  ./dev bench --features [NAME ...]         measures the CPU time of each feature through each interface, at two
                                            sizes and beside a reference; --list shows the groups and rows
  ./dev bench --sizing [TABLE ...]          measures what docs/sizing.md is derived from: links, load and memory
  ./dev bench --ceilings [TABLE ...]        derives the rates of exports and logins on larger machines
  ./dev bench --fleet SESSIONS NODES        measures what sessions cost a cluster, and how fast they move
  ./dev bench --scale COMMIT [ROW ...]      measures what more nodes and workers cost, beside that commit
  ./dev bench --failover                    measures how long clients wait when a node fails
  ./dev bench --backlog [ROW ...]           measures what a long queue costs, beside RabbitMQ
  ./dev bench --export [MESSAGES]           measures an export into PostgreSQL, beside COPY and a script
  ./dev bench --rules [MESSAGES]            measures what a query costs an export, and republishing beside a script
  ./dev bench --logins                      measures how many clients get in when all log in at once
  ./dev bench --rights [ROW ...]            measures what it costs that an HTTP service or PostgreSQL decides on topics
  ./dev bench --viewers                     measures what it costs to watch all messages
"""


class Options(argparse.Namespace):
    """The command line, and when the program started."""

    def __init__(self):
        super().__init__()
        self.started = time.monotonic()

    def minutes(self):
        return round((time.monotonic() - self.started) / 60)

    def warmup(self):
        return min(1, self.seconds / 2)


def list_scenarios():
    for title, table in (("scenarios:", SINGLE), ("scenarios with --cluster:", CLUSTER),
                         ("scenarios with --durable:", DURABLE)):
        yield title
        yield from ("  %-4s %s" % (s.key, s.title) for s in table)


def read_options():
    parser = argparse.ArgumentParser(prog="./dev bench", description="Compares brokers with vibemq-bench.",
                                     epilog="\n".join(list_scenarios()) + "\n" + OTHER,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="one of those below (all)")
    parser.add_argument("--cluster", action="store_true", help="3 nodes of vibemqd with disks and replicas, 1 to 3"
                        " without them, and 3 of nats-server")
    parser.add_argument("--durable", action="store_true", help="brokers that keep messages on a disk, and vibemqd"
                        " without one")
    parser.add_argument("--requests", action="store_true", help="only count the replies that 10,000 requests across"
                        " nodes miss, also beside a busy loop")
    parser.add_argument("--pool", action="store_true", help="only measure 8 saturated workers of a shared group on"
                        " 3 nodes")
    parser.add_argument("--tls", action="store_true", help="run each scenario over TCP, and then over TLS"
                        " (scenarios %s)" % " ".join(FEW))
    parser.add_argument("--ws", action="store_true", help="the same with WebSocket")
    parser.add_argument("--peer", action="append", default=[], metavar="NAME=COMMAND",
                        help="another broker; {port} in the command, and {dir} for a temporary folder")
    parser.add_argument("--workers", default="auto", metavar="N,…",
                        help="number of workers of vibemqd; several numbers are compared (auto)")
    parser.add_argument("--share", type=float, default=1, metavar="X",
                        help="part of a core that each worker may use, as if there were enough cores; requires root,"
                        " and only vibemqd is measured (1)")
    parser.add_argument("--rounds", type=int, default=5, metavar="N", help="number of runs for each median (5)")
    parser.add_argument("--seconds", type=float, default=3, metavar="N", help="duration of each measurement (3)")
    parser.add_argument("--threads", type=int, default=1, metavar="N", help="threads of the load generator (1)")
    parser.add_argument("--report", default=os.path.join(BUILD, "bench"), metavar="DIR",
                        help="folder for the report (build-bench/bench)")
    options = parser.parse_args(namespace=Options())
    if options.cluster and options.durable:
        parser.error("--cluster cannot be combined with --durable")
    table = CLUSTER if options.cluster else DURABLE if options.durable else SINGLE
    unknown = set(options.scenarios) - {s.key for s in table}
    if unknown:
        parser.error("unknown scenario: " + ", ".join(sorted(unknown)))
    if any("=" not in p for p in options.peer):
        parser.error("--peer needs NAME=COMMAND")
    if not 0.01 <= options.share <= 1:
        parser.error("--share must be from 0.01 to 1")
    if options.share < 1 and (options.cluster or options.peer):
        parser.error("--share cannot be combined with --cluster or --peer")
    transports = [t for t in ("tls", "ws") if getattr(options, t)]
    if transports and (options.cluster or options.durable):
        parser.error("--cluster and --durable cannot be combined with --tls or --ws")
    if transports and not options.scenarios:
        options.scenarios = FEW
    chosen = [s for s in table if not options.scenarios or s.key in options.scenarios]
    options.table = [one for s in chosen for one in (s, *(over(s, t) for t in transports))]
    return options


def choose_brokers(options):
    workers = [int(w) if w.isdigit() else w for w in options.workers.split(",")]
    if options.cluster:
        return [Replicated(workers[0]), *(Nodes(n, workers[0]) for n in (1, 2, 3)), *find_nats()]
    if options.durable:
        return [Durable(workers[0]), Vibemqd(workers[0]), *find_mosquitto(is_durable=True)]
    ours = [Vibemqd(w, len(workers) == 1, options.share) for w in workers]
    if options.share < 1:
        return ours
    others = find_mosquitto() + find_flashmq("auto", 1) + [Peer(*p.split("=", 1)) for p in options.peer] + [Floor()]
    return ours + [b for b in others if any(b.supports(s) for s in options.table)]


def run_once(scenario, broker, options):
    """The report of vibemq-bench; it has "failure" if the run failed."""
    with Others() as others, broker.over(scenario.transport) as running:
        # Subscribers connect to the node after that of their publisher.
        elsewhere = running.addresses[1:] + running.addresses[:1]
        command = [BENCH, *scenario.arguments, *TRANSPORTS[scenario.transport], "--json",
                   "--pub-address", ",".join(running.addresses), "--sub-address", ",".join(elsewhere),
                   "--pid", ",".join(map(str, running.pids)), "--threads", str(options.threads)]
        if scenario.lasts:
            command += ["--duration", str(options.seconds), "--warmup", str(options.warmup())]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
        encryption = encryption_of(running.addresses[0]) if scenario.transport == "tls" else None
    return dict(json.loads(done.stdout), others_cores=others.cores, encryption=encryption)


def print_result(scenario, broker, report):
    figure = scenario.figures[0]
    value = value_of(report, figure)
    result = show(value, figure) + " " + figure.label if value is not None else report.get("failure", "nothing")
    faults = ", ".join("%d %s" % (report[f], f) for f in FAULTS if report.get(f))
    print("%-5s %-22s %s%s" % (scenario.key, broker.name, result, "; " + faults if faults else ""), flush=True)


def run_all(brokers, options):
    runs = {}       # the reports of all rounds, by key of the scenario and name of the broker
    for scenario in options.table:
        candidates = [b for b in brokers if b.supports(scenario)]
        for round_ in range(options.rounds):
            first = round_ % len(candidates)
            for broker in candidates[first:] + candidates[:first]:
                report = run_once(scenario, broker, options)
                runs.setdefault(scenario.key, {}).setdefault(broker.name, []).append(report)
                print_result(scenario, broker, report)
        write_report(options, brokers, runs)    # so that an interrupted comparison has a report, too


def main():
    options = read_options()
    if options.requests or options.pool:
        backends.main(options.requests, options.pool, options.seconds)
        return
    run_all(choose_brokers(options), options)
    print("\n%s/report.md, report.svg and runs.json" % options.report)


if __name__ == "__main__":
    main()
