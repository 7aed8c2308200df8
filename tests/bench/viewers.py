# SPDX-License-Identifier: Apache-2.0
"""viewers.py - what a viewer of # costs QoS 1 pairs; the medians of runs that take turns"""
import argparse
import contextlib
import json
import os
import statistics
import subprocess

from brokers import LIMITS
from lib import daemon
from lib.control import ask, start_vibemqctl, with_control
from lib.viewer import Viewer
from machine import describe

KINDS = "no viewer", "a viewer that has stopped reading", "vibemqctl as a viewer"


def run_pairs(kind, seconds):
    with with_control(daemon.Daemon({"limits": LIMITS, "workers": "auto"})) as broker, contextlib.ExitStack() as stack:
        if kind == KINDS[1]:
            stack.callback(Viewer(broker).close)
        elif kind == KINDS[2]:
            process = start_vibemqctl(broker, "trace", "--topic", "#", "--values", stdout=subprocess.DEVNULL)
            stack.callback(stack.enter_context(process).kill)
        report = json.loads(subprocess.run(
            [os.path.join(daemon.BUILD, "vibemq-bench"), "pairs", "-q", "1", "-w", "16", "-d", str(seconds),
             "--warmup", "0.3", "-a", "%s:%d" % broker.addresses[0], "-j"],
            check=True, stdout=subprocess.PIPE).stdout)
        n_left_out = ask(broker, "counters", counter="vibemq_viewers_left_out_total")[0]["value"]
        assert (n_left_out > 0) == (kind != KINDS[0]), "the viewer has not watched this load"
    return report["delivered_per_s"]


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --viewers", description=__doc__.partition(" - ")[2])
    parser.add_argument("--rounds", type=int, default=31, help="(31)")
    parser.add_argument("--seconds", type=float, default=1, help="of each run (1)")
    options = parser.parse_args()
    if min(options.rounds, options.seconds) <= 0:
        parser.error("it needs positive numbers")
    print(describe())
    runs = list(zip(*([run_pairs(kind, options.seconds) for kind in KINDS] for _ in range(options.rounds))))
    for kind, rates in zip(KINDS, runs):
        rate = statistics.median(rates)
        print("%s: %.0f messages a second (%.0f to %.0f), %.0f %%"
              % (kind, rate, min(rates), max(rates), 100 * rate / statistics.median(runs[0])))


main()
