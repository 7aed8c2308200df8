# SPDX-License-Identifier: Apache-2.0
"""features.py - what each feature costs through each interface, at a usual size and at ten times that size

A cost is the CPU time of the brokers, and of the programs that a user runs, in µs for one unit. The growth is the
second cost divided by the first. The ratio is the second cost divided by that of the reference. The stall is the most
CPU time that the worker has spent while a ping of another client waited, at the larger size.
The exit status is 1 if a load fails or gets a wrong result. No figure affects it.
"""
import argparse
import fnmatch
import math
import sys
import traceback

from brokers import our_version
from feature_groups import commands, forwarding, publishing, sessions, users
from feature_groups.engine import Run
from machine import describe
from scale import show

GROUPS = [group for family in (publishing, commands, sessions, users, forwarding) for group in family.GROUPS]
HEADER = "| row | for each | usual size | ten times | growth | ratio | reference | stall, ms |\n" \
         "|---|---|--:|--:|--:|--:|---|--:|"


def find_rows(group, patterns):
    """The rows that match, and their references."""
    named = {row for row in group.rows for pattern in patterns for name in (group.name, row, group.name + "/" + row)
             if fnmatch.fnmatchcase(name, pattern)}
    return [row for row in group.rows if row in named or any(group.rows[one].reference == row for one in named)]


def measure(group, rows, size, seed, scale):
    with Run(rows, seed, scale) as run:
        group.load(run, size)
    assert set(rows) <= set(run.costs), "not measured: %s" % (set(rows) - set(run.costs))
    return run


def divide(cost, other):
    return show(cost / other) if other else ""


def print_costs(group, rows, small, large):
    print(HEADER)
    for name in rows:
        row, cost = group.rows[name], large.costs[name]
        cells = (name, row.unit, show(small.costs[name]), show(cost), divide(cost, small.costs[name]),
                 divide(cost, large.costs.get(row.reference)), row.reference,
                 "%.0f" % large.stalls[name] if name in large.stalls else "")
        print("| %s |" % " | ".join(cells), flush=True)


def parse_options():
    parser = argparse.ArgumentParser(prog="./dev bench --features", description=__doc__.partition(" - ")[2],
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", default=["*"],
                        help="a group, a row or GROUP/ROW; * matches any text (all)")
    parser.add_argument("--seed", type=int, default=1, help="changes names, the topic tree and payloads (1)")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the sizes (1)")
    parser.add_argument("--list", action="store_true", help="list the rows, with their units and references")
    options = parser.parse_args()
    if not 0 < options.scale < math.inf:
        parser.error("--scale must be a positive number")
    for name in options.names:
        if not any(find_rows(group, [name]) for group in GROUPS):
            parser.error("no group or row matches %s; --list shows them" % name)
    return options


def main():
    options, failed = parse_options(), []
    if not options.list:
        print("%s\n%s; seed %d" % (describe(), our_version(1), options.seed))
    for group in GROUPS:
        if not (rows := find_rows(group, options.names)):
            continue
        size = max(2, round(group.size * options.scale))
        print("\n{}: {:,} and {:,} {}\n".format(group.name, size, 10 * size, group.counts), flush=True)
        if options.list:
            print("\n".join(("    %-26s%-20s%s" % (row, *group.rows[row])).rstrip() for row in rows))
            continue
        try:
            small, large = (measure(group, rows, n, options.seed, options.scale) for n in (size, 10 * size))
            print_costs(group, rows, small, large)
        except Exception:
            traceback.print_exc()
            failed.append(group.name)
    if failed:
        sys.exit("these groups have failed: " + ", ".join(failed))


if __name__ == "__main__":
    main()
