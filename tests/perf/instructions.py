#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""instructions.py - counts the instructions of single operations, and compares them with recorded counts

The operations are in tests/perf/micro.c. callgrind counts two runs that differ only in how often they perform the
operation; the difference belongs to the operation. The result does not depend on what else the machine does. It
changes only with the code, the compiler or a library. growth.py fails if a count exceeds its record.

    instructions.py [--record] [NAME ...]
"""
import argparse
import os
import platform
import re
import shutil
import subprocess
import tempfile
from collections import namedtuple
from concurrent.futures import ThreadPoolExecutor

BUILD = os.environ["VMQ_TOP_BUILDDIR"]
MICRO = os.path.join(BUILD, "tests/perf/micro")
RECORD = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "tests/perf/recorded.txt")
LARGE_CHANGE = 2    # percent

Micro = namedtuple("Micro", "name operations what")
Row = namedtuple("Row", "micro now recorded")


# ---- counting

def can_count():
    return shutil.which("valgrind") is not None and os.path.exists(MICRO)


def output_of(*arguments):
    return subprocess.run([MICRO, *arguments], stdout=subprocess.PIPE, text=True, check=True).stdout


def read_table(names=()):
    table = [Micro(name, int(operations), what)
             for name, operations, what in (line.split("\t") for line in output_of("--list").splitlines())]
    unknown = set(names) - {m.name for m in table}
    if unknown:
        raise SystemExit("unknown operation: " + ", ".join(sorted(unknown)))
    return [m for m in table if not names or m.name in names]


def instructions(name, operations):
    """All instructions of the program from its start to its end."""
    with tempfile.TemporaryDirectory(prefix="callgrind-") as folder:
        out = os.path.join(folder, "out")
        done = subprocess.run(["valgrind", "--tool=callgrind", "--callgrind-out-file=" + out, MICRO, name,
                               str(operations)], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        with open(out, encoding="utf-8") as file:
            return int(re.search(r"^(?:totals|summary): (\d+)", file.read(), re.M).group(1))


def count(micro):
    few, many = micro.operations, 3 * micro.operations
    return (instructions(micro.name, many) - instructions(micro.name, few)) / (many - few)


def count_all(names=()):
    """Yields a row for each operation as soon as it has been counted."""
    recorded = read_record()[1]
    table = read_table(names)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for micro, now in zip(table, pool.map(count, table)):
            yield Row(micro, now, recorded.get(micro.name))


# ---- the record

def environment():
    """What the counts depend on, apart from the sources. glibc has special functions for some processors."""
    valgrind = subprocess.run(["valgrind", "--version"], stdout=subprocess.PIPE, text=True, check=True).stdout
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        wide = " with AVX2" if " avx2 " in file.read() else ""
    with open(os.path.join(BUILD, "Makefile"), encoding="utf-8") as file:
        settings = dict(re.findall(r"^(\w+) = (.*)$", file.read(), re.M))
    flags = " ".join(settings[name] for name in ("CPPFLAGS", "CFLAGS", "SANITIZE")).split()
    flags += ["-flto"] * bool(settings["NO_LTO"])
    return "%s, %s, %s%s, %s" % (output_of("--built").strip(), valgrind.strip(), platform.machine(), wide, " ".join(flags))


def read_record():
    """Returns the environment of the record, and the instructions by name."""
    where, counts = "", {}
    if os.path.exists(RECORD):
        with open(RECORD, encoding="utf-8") as file:
            for line in file:
                if line.startswith("# built: "):
                    where = line[len("# built: "):].strip()
                elif line.strip() and not line.startswith("#"):
                    name, value = line.split()[:2]
                    counts[name] = float(value)
    return where, counts


def write_record(rows):
    counts = read_record()[1]
    counts.update((row.micro.name, row.now) for row in rows)
    with open(RECORD, "w", encoding="utf-8") as file:
        file.write("# Instructions of single operations, counted by callgrind; written by ./dev bench --record\n"
                   "# built: %s\n\n" % environment())
        for micro in read_table():
            if micro.name in counts:
                file.write("%-20s %14.1f  %s\n" % (micro.name, counts[micro.name], micro.what))


# ---- output

def change_of(row):
    """The difference from the record in percent; None if there is no record."""
    return (row.now / row.recorded - 1) * 100 if row.recorded else None


def show_change(row):
    change = change_of(row)
    return "not recorded" if change is None else "%+.2f %%" % change if abs(change) >= 0.005 else "none"


def is_large(row):
    change = change_of(row)
    return change is not None and abs(change) >= LARGE_CHANGE


def summary(rows):
    known = [r for r in rows if r.recorded]
    text = "%d of %d differ by %d %% or more." % (sum(map(is_large, known)), len(known), LARGE_CHANGE)
    before, now = read_record()[0], environment()
    if before not in ("", now):
        text += " The compiler or a library may be the reason: recorded with %s, but counted with %s." % (before, now)
    return text


def print_all(names=()):
    """Prints the table and returns the rows."""
    rows = []
    print("%-20s %14s %14s %14s" % ("operation", "instructions", "recorded", "change"), flush=True)
    for row in count_all(names):
        print("%-20s %14.1f %14s %14s%s" % (row.micro.name, row.now, "%.1f" % row.recorded if row.recorded else "-",
                                           show_change(row), "  <--" if is_large(row) else ""), flush=True)
        rows.append(row)
    print("\n" + summary(rows))
    return rows


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --micro", description="Counts the instructions of operations.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="operations to count (all)")
    parser.add_argument("--record", action="store_true", help="store the counts for later comparisons")
    options = parser.parse_args()
    if not can_count():
        raise SystemExit("valgrind is not installed, or %s is not built" % MICRO)
    rows = print_all(options.names)
    if options.record:
        write_record(rows)
        print("recorded in " + RECORD)


if __name__ == "__main__":
    main()
