# SPDX-License-Identifier: Apache-2.0
"""results.py - reads TAP, judges skips and flaky tests, and reports"""
import collections
import json
import os
import re
import shutil
import time

from lib import machine
from lib.faults import REPORT

# outcome: "passed", "failed" or "skipped"; reason: of a skip; text: what the test has printed
# repeatable: the number of a test that has failed, if lib/faults.py has stated that a race in it may be the cause
Result = collections.namedtuple("Result", "name outcome reason text repeatable", defaults=[None])

REPETITIONS = 20        # of a test that has failed once; it is flaky if it passes them all
MOST_FLAKY = 3          # tests that may fail once in a run

# A skip is a failure unless it is here: the pattern of its reason, and where it is allowed.
ALLOWED_SKIPS = (
    # The crate chitchat and a cargo for it are not in Debian 12. Traffic that was recorded from it is tested anyway.
    (r"cargo is not installed|cargo \S+ or later is needed|crates cannot be fetched", lambda kind: True),
    # Instructions can be compared only with the compiler and libraries of their record.
    (r"the instructions were recorded with", lambda kind: True),
    # ./dev test does not make itself root. CI is root.
    (r"only root |needs root|needs a mount namespace", lambda kind: os.geteuid() != 0 and not is_ci()),
    # A user's machine may lack what CI must have.
    ("|".join(machine.REASONS), lambda kind: not is_ci()),
    # Even a privileged container may have no loop devices.
    (r"cannot mount loop devices", lambda kind: True),
    # A sanitizer has clocks of its own, and must be the first library. The release build runs these tests.
    (r"a sanitizer must be loaded first", lambda kind: kind in ("asan", "tsan")),
    # Its shadow memory exceeds any limit on the address space. The release build runs these tests, too.
    (r"a sanitizer does not start with so little memory", lambda kind: kind in ("asan", "tsan")),
    # It does not notice thrd_create(). The other builds run these tests.
    (r"the thread sanitizer crashes in the C11 threads", lambda kind: kind == "tsan"),
    # Tests of limits.memory_limit. The release build runs them.
    (r"sanitizers, which use much of the resident memory", lambda kind: kind in ("asan", "tsan")),
)

MOST_PRINTED = 16000    # characters of a failure; its log has the rest
MOST_REPEATED, REPEATED_LINES = 4, 60   # failures whose last lines end the output; lines of all of them
RESULT = re.compile(r"(not ok|ok) (\d+)(?: -)? ?(.*?)(?: *# *(SKIP|TODO|REPEATABLE)\S* *(.*))?$", re.I)


def is_ci():
    return bool(os.environ.get("VMQ_CI"))


def is_final(result):
    return result.outcome == "failed" and not result.repeatable


def read_tap(runs):
    """The results of one program. `runs` has the output and the exit status of each process that shared its tests."""
    results, numbers, plans = [], [], set()
    for output, status in runs:
        text, n_before = [], len(results)
        for line in output.splitlines():
            if plan := re.match(r"1\.\.(\d+)", line):
                plans.add(int(plan.group(1)))
            elif match := RESULT.match(line):
                word, number, name, directive, reason = match.groups()
                outcome = "failed" if word != "ok" else "skipped" if directive else "passed"
                is_repeatable = (outcome, directive, status) == ("failed", "REPEATABLE", 1)
                results.append(Result(name, outcome, reason or "", "\n".join(text), number if is_repeatable else None))
                numbers.append(int(number))
                text = []
            elif line.startswith("Bail out!"):
                results.append(Result(line, "failed", "", "\n".join(text)))
            else:
                text.append(line)
        own = results[n_before:]
        if own and text:        # some programs explain a result after it
            results[-1] = own[-1]._replace(text="\n".join([own[-1].text] + text[-60:]))
        if status != 0 and all(result.outcome != "failed" for result in own):
            results.append(Result("it ends with status %d" % status, "failed", "", "\n".join(text[-60:])))
        if (report := REPORT.search(output)) and not any(map(is_final, results[n_before:])):
            results.append(Result("a sanitizer has reported", "failed", "", output[report.start():][:MOST_PRINTED]))
    planned = plans.pop() if len(plans) == 1 else 0
    is_whole = planned > 0 and sorted(numbers) == list(range(1, planned + 1))
    if not is_whole and not any(map(is_final, results)):
        results.append(Result("it plans %d tests and reports %d" % (planned, len(numbers)), "failed", "", ""))
    return results


def judge_skip(result, kind):
    if result.outcome != "skipped" or any(re.search(pattern, result.reason) and where(kind)
                                          for pattern, where in ALLOWED_SKIPS):
        return result
    remedy = "Install what it needs in ./dev, or give the reason in ALLOWED_SKIPS of tests/runner/results.py."
    if is_ci():
        remedy += "\nWith VMQ_CI, the tests need root, namespaces and IPv6."
    return result._replace(outcome="failed", text="It was skipped: %s\n%s" % (result.reason, remedy))


def title(job, result):
    return "%s: %s: %s" % (job.kind, job.name, result.name)


class Report:
    """Prints failures as they come. `folder` gets all output and times.tsv, and is emptied first.

    A report that `continues` keeps the folder, and ends with the results of the run that has ended there, too.
    """

    def __init__(self, folder, most_flaky=MOST_FLAKY, continues=False):
        self.folder, self.started, self.continues = folder, time.monotonic(), continues
        self.most_flaky, self.n_repeated, self.flaky = most_flaky, 0, []
        self.counts = collections.defaultdict(collections.Counter)      # by kind, then by outcome
        self.skips, self.failures, self.times = collections.Counter(), [], []
        self.summary = os.path.join(folder, "summary.json")
        if continues and os.path.exists(self.summary):
            self.load_summary()
        else:
            shutil.rmtree(folder, ignore_errors=True)
            os.makedirs(folder)

    def load_summary(self):
        """Only one run can continue it, so no result counts twice."""
        with open(self.summary, encoding="utf-8") as file:
            seconds, counts, skips, self.n_repeated, self.flaky, self.failures, times = json.load(file)
        os.remove(self.summary)
        self.started -= seconds
        self.skips.update(skips)
        self.times = [tuple(row) for row in times]
        for kind, outcomes in counts.items():
            self.counts[kind].update(outcomes)

    def save_summary(self):
        with open(self.summary, "w", encoding="utf-8") as file:
            json.dump([time.monotonic() - self.started, self.counts, self.skips, self.n_repeated, self.flaky,
                       self.failures, self.times], file)

    def log_path(self, job, n=0):
        return os.path.join(self.folder, job.kind, job.name + (".%d.log" % n if n else ".log"))

    def clock(self):
        return "%d:%02d" % divmod(time.monotonic() - self.started, 60)

    def say(self, text):
        print("%6s %s" % (self.clock(), text), flush=True)

    def say_progress(self, running, n_waiting):
        total = sum(self.counts.values(), collections.Counter())
        self.say("%d tests so far, %d failures; %d programs are left; now %s" % (
            total.total(), total["failed"], len(running) + n_waiting, running[0].activity()))

    def add(self, job, results):
        """Returns the failures that must be repeated. They count when add_repeated() is called."""
        self.times.append((sum(one.cpu_seconds for one in job.processes), sum(one.seconds for one in job.processes),
                           len(results), job.kind, job.name))
        to_repeat = []
        for result in (judge_skip(one, job.kind) for one in results):
            if result.repeatable and self.n_repeated < self.most_flaky:
                self.n_repeated += 1
                self.say("failed once, and is repeated: " + title(job, result))
                to_repeat.append(result)
                continue
            if result.repeatable:
                result = result._replace(text="%s\n# not repeated: this run allows %d flaky tests" % (
                    result.text, self.most_flaky))
            self.counts[job.kind][result.outcome] += 1
            if result.outcome == "skipped":
                self.skips[result.reason] += 1
            if result.outcome == "failed":
                self.print_failure(title(job, result), result.text)
        return to_repeat

    def add_repeated(self, job, first, second):
        """`second`: the output of the second failure, or None."""
        self.counts[job.kind]["passed" if second is None else "failed"] += 1
        if second is None:
            self.flaky.append((title(job, first), first.text))
        else:
            self.print_failure(title(job, first), "%s\n# It has failed a second time:\n%s" % (first.text, second))

    def add_failure(self, kind, what):
        self.counts[kind]["failed"] += 1
        self.print_failure("%s: %s" % (kind, what), "")

    def print_failure(self, what, text):
        self.failures.append((what, text))
        self.say("FAIL %s\n%s" % (what, text[-MOST_PRINTED:]))

    def write_times(self):
        with open(os.path.join(self.folder, "times.tsv"), "w", encoding="utf-8") as file:
            file.write("CPU seconds\tseconds\ttests\tbuild\tprogram\n")
            file.writelines("%.1f\t%.1f\t%d\t%s\t%s\n" % row for row in sorted(self.times, reverse=True))

    def repeat_failures(self):
        """For readers who get only the end of the output. The log of a daemon comes before the traceback."""
        for what, text in self.failures[:MOST_REPEATED]:
            lines = [line[:200] for line in text.splitlines() if line.strip("# ^~")]
            print("\nFAIL " + what, *lines[-REPEATED_LINES // min(len(self.failures), MOST_REPEATED):], sep="\n")
        for what, _ in self.failures:
            print("FAIL " + what)

    def finish(self):
        """Returns whether all is well."""
        self.write_times()
        if not self.continues:
            self.save_summary()
        print()
        for kind, counts in self.counts.items():
            print("%-10s %5d tests, %d failures, %4d s of CPU time" % (
                kind, counts.total(), counts["failed"], sum(row[0] for row in self.times if row[3] == kind)))
        for reason, n in self.skips.items():
            print("skipped %d: %s" % (n, reason))
        for what, text in self.flaky:
            print("\nFLAKY %s\n%s" % (what, text[-MOST_PRINTED:]))
        for what, _ in self.flaky:
            print("FLAKY %s: it failed once, and then passed %d times. Please mend it." % (what, REPETITIONS))
        self.repeat_failures()
        print("It took %s minutes. Logs and times are in %s." % (self.clock(), os.path.relpath(self.folder)))
        total = sum(self.counts.values(), collections.Counter())
        print("%d passed, %d failed, %d skipped" % (total["passed"], total["failed"], total["skipped"]))
        return total["passed"] > 0 and total["failed"] == 0
