#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""table.py - checks that the cost of what clients, operators and nodes can trigger grows linearly

Each operation of tests/cost has a size n: both its packets and the data that the broker already has grow with
n. callgrind counts the instructions of the broker with n and with 4 n. The counts do not depend on the load of
the machine. A linear operation takes four times as many instructions, a quadratic one sixteen times as many.
More than five times is a failure.

Some work is more than linear by its nature, such as searching n retained messages for n filters with wildcards.
The broker divides it into several turns and serves other clients in between. Then the longest turn is compared.

    table.py [PART OF A NAME ...]
"""
import atexit
import functools
import glob
import os
import re
import subprocess
import tempfile
from collections import defaultdict, namedtuple

from lib import faults
from lib.tap import diagnose, run, skip, test, within

COST = os.path.join(os.environ["VMQ_TOP_BUILDDIR"], "tests", "cost", "cost")
MAX_RATIO = 5.0     # of the instructions with 4 n to those with n

Operation = namedtuple("Operation", "name n scope description")


def read_operations():
    output = subprocess.run([COST, "--list"], stdout=subprocess.PIPE, text=True, check=True).stdout
    return [Operation(name, int(n), scope, description)
            for name, n, scope, description in (line.split("\t") for line in output.splitlines())]


def read_dump(path):
    """Returns the label from cost.c and the number of instructions."""
    with open(path, encoding="utf-8") as file:
        text = file.read()
    label = re.search(r"^desc: Trigger: Client Request: (\S+ \d+)$", text, re.M)
    total = re.search(r"^totals: (\d+)", text, re.M)
    return label and label.group(1), int(total.group(1)) if total else 0


@functools.cache
def start_callgrind():
    """Returns the process, which serves all tests of this one, and the folder of its dumps."""
    folder = tempfile.TemporaryDirectory(prefix="cost-")
    process = subprocess.Popen(["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no", "--separate-recs=1",
                                "--callgrind-out-file=" + os.path.join(folder.name, "out%p"), COST, "--each"],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    atexit.register(folder.cleanup)
    atexit.register(process.communicate)
    return process, folder.name


def count(operation):
    """Returns the numbers of instructions with n and with 4 n."""
    counts = defaultdict(list)
    process, folder = start_callgrind()
    print(operation.name, file=process.stdin, flush=True)
    status = process.stdout.readline()
    if status != "0\n":
        faults.found("%s has ended with the status %r" % (operation.name, status))
    for path in glob.glob(os.path.join(folder, "out*")):
        label, total = read_dump(path)
        counts[label].append(total)
        os.remove(path)
    few, many = (counts["%s %d" % (operation.name, n)] for n in (operation.n, 4 * operation.n))
    return (max(few), max(many)) if operation.scope == "turn" else (sum(few), sum(many))


@functools.cache
def cannot_count():
    """Returns why instructions cannot be counted, or None if they can."""
    try:
        subprocess.run(["valgrind", "--version"], stdout=subprocess.DEVNULL, check=True)
    except OSError:
        return "valgrind is not installed"
    if subprocess.run([COST, "--can-count"], check=False).returncode != 0:
        return "built with sanitizers, or without valgrind's headers: instructions cannot be counted"
    return None


def judge(operation):
    if cannot_count():
        skip(cannot_count())
    few, many = count(operation)
    diagnose("%-20s %5d %14s %14s %6.1f  %s%s" % (
        operation.name, operation.n, "{:,}".format(few), "{:,}".format(many), many / few, operation.description,
        "; the longest turn" if operation.scope == "turn" else ""))
    assert many <= MAX_RATIO * few, "%s: %.1f times the instructions for four times the size" % (operation.name, many / few)


def main():
    diagnose("%-20s %5s %14s %14s %6s" % ("operation", "n", "with n", "with 4 n", "ratio"))
    for operation in read_operations():
        one = functools.partial(judge, operation)
        one.__name__ = "%s grows linearly" % operation.name
        test(within(600)(one))
    run()


main()
