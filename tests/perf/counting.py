#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""counting.py - tests of instructions.py, with a fake valgrind whose counts are known"""
import contextlib
import os
import re
import subprocess
import sys
import tempfile

from lib.tap import run, test

HERE = os.path.dirname(os.path.abspath(__file__))

# A program takes 1000 instructions, and 7 more for each operation.
VALGRIND = """#!/bin/sh
case $1 in --version) echo valgrind-0; exit ;; esac
for last; do :; done
echo "totals: $((1000 + 7 * last))" >"${2#--callgrind-out-file=}"
"""


@contextlib.contextmanager
def recorded(*lines):
    """Yields a function that calls instructions.py when these lines are recorded, and the path of the record."""
    with tempfile.TemporaryDirectory() as top:
        os.makedirs(os.path.join(top, "tests/perf"))
        record, valgrind = os.path.join(top, "tests/perf/recorded.txt"), os.path.join(top, "valgrind")
        with open(record, "w", encoding="utf-8") as file:
            file.writelines(line + "\n" for line in lines)
        with open(valgrind, "w", encoding="utf-8") as file:
            file.write(VALGRIND)
        os.chmod(valgrind, 0o755)
        env = dict(os.environ, VMQ_TOP_SRCDIR=top, PATH=top + ":" + os.environ["PATH"])

        def call(*arguments, program="instructions.py", status=0):
            done = subprocess.run([sys.executable, os.path.join(HERE, program), *arguments], env=env, capture_output=True,
                                  text=True)
            assert done.returncode == status, done
            return done.stdout
        yield call, record


def row_of(output, name):
    return next(line for line in output.splitlines() if line.startswith(name + " ")).split()[1:]


@test
def the_instructions_of_an_operation_are_the_difference_of_two_runs():
    with recorded() as (call, _):
        assert row_of(call("relay"), "relay") == ["7.0", "-", "not", "recorded"]


@test
def a_large_difference_from_the_record_is_marked():
    with recorded("relay 7.0", "qos-1 3.5 what it is", "qos-2 7.1") as (call, _):
        output = call()
        assert row_of(output, "relay") == ["7.0", "7.0", "none"], output
        assert row_of(output, "qos-1") == ["7.0", "3.5", "+100.00", "%", "<--"], output
        assert row_of(output, "qos-2") == ["7.0", "7.1", "-1.41", "%"], output
        assert "1 of 3 differ" in output, output


@test
def a_different_compiler_is_reported():
    with recorded("# built: by hand", "relay 7.0") as (call, _):
        assert "recorded with by hand, but counted with gcc" in call("relay").replace("clang", "gcc")


@test
def new_counts_can_be_recorded():
    with recorded("relay 8.0", "qos-1 9.0") as (call, record):
        call("--record", "relay")
        output = call("relay", "qos-1")
        assert row_of(output, "relay")[2] == "none" and row_of(output, "qos-1")[1] == "9.0", output
        assert "recorded with" not in output, output
        with open(record, encoding="utf-8") as file:
            assert [line.split()[0] for line in file if line[0] not in "#\n"] == ["qos-1", "relay"]


@test
def a_count_may_exceed_its_record_by_5_percent_with_the_recorded_compiler():
    with recorded() as (call, record):
        call("--record")
        with open(record, encoding="utf-8") as file:
            text = file.read()

        def check(status, pattern, replacement):
            with open(record, "w", encoding="utf-8") as file:
                file.write(re.sub(pattern, replacement, text, flags=re.M))
            return call(program="growth.py", status=status)
        assert "SKIP" not in check(0, r"^relay +7.0", "relay 6.7")
        assert "relay: 7 instructions, +6.06 %" in check(1, r"^relay +7.0", "relay 6.6")
        assert "relay: 7 instructions, not recorded" in check(1, r"^relay .*", "")
        assert "SKIP" in check(0, r"^# built: (.*\n)+", "# built: by hand\nrelay 1.0\n")


run()
