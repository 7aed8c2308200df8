# SPDX-License-Identifier: Apache-2.0
"""jobs.py - what the schedule runs: steps such as a build, and test programs"""
import functools
import math
import os
import re
import shutil
import subprocess
import sys
import time

from runner import choice
from runner.results import REPETITIONS, Result, read_tap
from runner.schedule import Process, Rank

IN_NAMESPACE = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
ERROR = re.compile(r"\berror: |undefined reference")


@functools.cache
def isolation():
    """Without the right to make a network namespace, tests share the machine's: each has ports of its own."""
    works = shutil.which("unshare") and subprocess.run(IN_NAMESPACE + ["true"], capture_output=True).returncode == 0
    return IN_NAMESPACE if works else []


class Step:
    """A command that counts as one test. `then` is called at its end, with whether it has passed."""
    rank = Rank.STEP

    def __init__(self, report, kind, name, command, folder, environment, then):
        self.report, self.kind, self.name, self.then = report, kind, name, then
        self.how = (command, folder, environment)
        self.processes = []

    def start(self):
        self.processes.append(Process(*self.how, self.report.log_path(self)))
        return self.processes[0]

    def spare_seconds(self):
        return 0

    def activity(self):
        last_line = self.processes[0].output().strip().rpartition("\n")[2]
        return " ".join([self.name, *last_line.split()])[:80]

    def results(self):
        """make goes on after an error, so the first errors may be far from the end of its output."""
        process, = self.processes
        lines = process.output().splitlines()
        text = "\n".join(lines[-60:] + list(filter(ERROR.search, lines))[:10])
        return [Result(self.name, "failed" if process.status else "passed", "", text)]

    def finish(self):
        results = self.results()
        to_repeat = self.report.add(self, results)
        self.then(all(result.outcome != "failed" for result in results))
        return [Repetition(self, result) for result in to_repeat]


class Program(Step):
    """A program that prints TAP. If it uses lib/tap.py, several processes can share its tests."""

    def __init__(self, report, kind, name, environment):
        top, build = environment["VMQ_TOP_SRCDIR"], environment["VMQ_TOP_BUILDDIR"]
        interpreter = {".py": sys.executable, ".sh": "sh"}.get(os.path.splitext(name)[1])
        command = [interpreter, os.path.join(top, name)] if interpreter else [os.path.join(build, name)]
        super().__init__(report, kind, name, isolation() + command, build, environment, lambda _: None)
        self.rank = choice.rank(kind, name)
        self.claims = report.log_path(self) + ".claims"

    def start(self):
        command, folder, environment = self.how
        if not self.processes:
            os.makedirs(self.claims)
        if command[-1].endswith(".py"):
            command = command + ["--claims=" + self.claims]
        self.processes.append(Process(command, folder, environment, self.report.log_path(self, len(self.processes))))
        return self.processes[-1]

    def spare_seconds(self):
        """An estimate from the tests so far. It is 0 until the last process that was added has shown its effect."""
        names = os.listdir(self.claims)
        total = next((int(name[3:]) for name in names if name.startswith("of-")), None)
        if total is None or time.monotonic() - self.processes[-1].started < 1:
            return 0
        claimed = max(len(names) - 1, 1)
        each = sum(process.seconds for process in self.processes) / claimed
        return (total - claimed) * each / max(sum(process.status is None for process in self.processes), 1)

    def activity(self):
        return self.name

    def results(self):
        shutil.rmtree(self.claims)
        return read_tap([(process.output(), process.status) for process in self.processes])


class Repetition:
    """Runs a test that has failed once, each time in a new process, until it fails again or has passed often enough."""
    rank = Rank.STEP

    def __init__(self, program, first):
        self.program, self.first, self.processes = program, first, []

    def start(self):
        command, folder, environment = self.program.how
        number = self.first.repeatable
        log = "%s.repeated/%s-%d.log" % (self.program.report.log_path(self.program), number, len(self.processes))
        self.processes.append(Process(command + ["--only=" + number], folder, environment, log))
        return self.processes[-1]

    def activity(self):
        return "repeating a test of " + self.program.name

    def has_passed(self, process):
        results = read_tap([(process.output(), process.status)])
        return [(one.name, one.outcome) for one in results] == [(self.first.name, "passed")]

    def second_failure(self):
        return next((one.output() for one in self.processes if one.status is not None and not self.has_passed(one)),
                    None)

    def is_decided(self):
        return len(self.processes) == REPETITIONS or self.second_failure() is not None

    def spare_seconds(self):
        """Each process shows its effect on the load before the next one begins."""
        return 0 if time.monotonic() - self.processes[-1].started < 1 or self.is_decided() else math.inf

    def finish(self):
        if not self.is_decided():
            return [self]
        self.program.report.add_repeated(self.program, self.first, self.second_failure())
        return []
