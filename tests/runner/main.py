# SPDX-License-Identifier: Apache-2.0
"""main.py - what ./dev test does once the packages are installed

    main.py [--strict] [--continue] [PART ...] [AREA ...] [changed [COMMIT]] [tests/PATTERN ...]
    main.py areas

HACKING.md has the parts. They are built one after the other, with ./dev, and the tests of each build run beside the
next build. Patterns select test programs by the beginning of their path. With patterns, areas or `changed`, a part
runs only the programs that one of them selects.
With --continue the logs of the last run stay, and the last line counts its tests, too.
With --strict no test is repeated, so a flaky one fails the run.
"""
import enum
import os
import shutil
import signal
import subprocess
import sys

from runner import areas, choice
from runner.jobs import Program, Step
from runner.results import MOST_FLAKY, Report
from runner.schedule import Schedule

TOP = os.environ["VMQ_TOP_SRCDIR"]
TREES = {"release": "build-test", "quick": "build-test", "lint": "build-test", "asan": "build-asan",
         "tsan": "build-tsan", "lto": "build-lto"}
SHARES = {"main": "release", "slow": "release", "third": "asan"}    # parts with some of the programs of another
OPTIONS = ("--strict", "--continue")
OTHER_PARTS = ("armhf", "distcheck")
PARTS = (*SHARES, *TREES, *OTHER_PARTS)
LINT = ("tests/rules/lint.py", "tests/docs/html_links.py")
CHITCHAT = "tests/interop/with_chitchat.py"

Cargo = enum.Enum("Cargo", "NOT_STARTED RUNNING ENDED")


def folder_in_memory():
    """Where tests write, if it has enough room. Else a disk that is busy for seconds could decide a test."""
    memory = "/dev/shm"
    if not os.access(memory, os.W_OK) or os.statvfs(memory).f_flag & os.ST_NOEXEC:      # tests write programs
        return "/tmp"
    return memory if shutil.disk_usage(memory).free >= 2 << 30 else "/tmp"


def test_environment(kind):
    environment = {
        "TMPDIR": folder_in_memory(),
        "VMQ_PATIENCE": "5",    # the machine may be busy
        **os.environ,
        "VMQ_TOP_BUILDDIR": os.path.join(TOP, TREES[kind]),
        "VMQ_CARGO_DIR": os.path.join(TOP, "build-test", "cargo"),
        "PYTHONPYCACHEPREFIX": os.path.join(TOP, "build-test", "pycache"),
        "CK_TAP_LOG_FILE_NAME": "-",
    }
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    if kind != "release":
        environment["VMQ_ROUNDS"] = "2"     # tests repeat less
    if kind in ("asan", "tsan"):
        # Before version 2.76 GLib has an allocator of its own, which hides leaks and looks like a data race.
        environment["G_SLICE"] = "always-malloc"
    return environment


def list_programs(tree):
    return subprocess.check_output(["make", "-s", "list-tests"], cwd=os.path.join(TOP, tree), text=True).split()


class Run:
    def __init__(self, parts, named, changed, report):
        """Each area in `named` must have a program to run. Those in `changed` need none, as `docs` under asan."""
        self.parts, self.named, self.areas = list(parts), named, [*named.values(), *changed]
        self.report = report
        self.schedule, self.chosen = Schedule(), set()      # the programs of all builds so far
        self.cargo, self.waiting_for_cargo = Cargo.NOT_STARTED, []

    def step(self, kind, name, words, then):
        """Runs ./dev with these words, ahead of all tests that wait."""
        self.schedule.add(Step(self.report, kind, name, ["./dev", *words], TOP, os.environ, then))

    def next_part(self, _=None):
        if not self.parts:
            return
        part = self.parts.pop(0)
        kind = SHARES.get(part, part)
        self.report.say(part)
        if kind in OTHER_PARTS:
            self.step(kind, kind, [kind], self.next_part)
        else:
            self.step(kind, "configure", ["make", TREES[kind], "Makefile"],
                      lambda passed: self.configured(part, kind) if passed else self.next_part())

    def configured(self, part, kind):
        if kind == "lint":
            for name in LINT:
                self.schedule.add(Program(self.report, kind, name, test_environment(kind)))
            self.next_part()
            return
        names = choice.choose(part, list_programs(TREES[kind]), os.path.join(TOP, TREES["release"]))
        if part == "third":
            third = choice.third_of_commit(TOP)
            names = choice.take_third(names, third)
            self.report.say("with sanitizers: the programs in C, and these (VMQ_THIRD=%d): %s" % (
                third, " ".join(name.removeprefix("tests/") for name in names if choice.is_script(name))))
        names = [name for name in names if any(area.has_program(name) for area in self.areas)]
        self.chosen.update(names)
        for word, area in self.named.items():
            if not any(map(area.has_program, self.chosen)):
                self.report.add_failure(kind, "no program of this build matches " + word)
        targets = ["--keep-going", "test-support"] + [name for name in names if not choice.is_script(name)]
        if not any(name.startswith("tests/cost/") for name in names):
            targets.append("--assume-old=tests/cost/cost")      # only those tests need it
        self.step(kind, "build", ["make", TREES[kind], *targets], lambda passed: self.built(kind, names * passed))

    def built(self, kind, names):
        for name in names:
            program = Program(self.report, kind, name, test_environment(kind))
            if name == CHITCHAT:
                self.after_cargo(program)
            else:
                self.schedule.add(program)
        self.next_part()

    def after_cargo(self, program):
        """cargo needs the network, which tests do not have. It builds once for all kinds."""
        if self.cargo is Cargo.NOT_STARTED:
            self.cargo = Cargo.RUNNING
            self.schedule.add(Step(self.report, program.kind, "cargo", [sys.executable, CHITCHAT, "--build"], TOP,
                                   test_environment(program.kind), self.cargo_has_ended))
        if self.cargo is Cargo.RUNNING:
            self.waiting_for_cargo.append(program)
        else:
            self.schedule.add(program)

    def cargo_has_ended(self, _):
        self.cargo = Cargo.ENDED
        for program in self.waiting_for_cargo:
            self.schedule.add(program)


def print_areas(table):
    print("%-12s %s" % ("area", "CPU seconds"))
    for name, area in table.items():
        print("%-12s %11.0f" % (name, area.cpu_seconds()))


def take_commit(words):
    """Removes `changed [COMMIT]` from the words, and returns the commit. In `changed main`, main is the branch."""
    if not areas.is_commit(TOP, "HEAD"):
        sys.exit("./dev test: `changed` needs a git repository with a commit. Name an area, or run ./dev test quick.")
    at = words.index("changed")
    del words[at]
    return words.pop(at) if at < len(words) and areas.is_commit(TOP, words[at]) else "HEAD"


def select_changed(table, commit):
    """Prints and returns the areas of the files that differ from the commit."""
    files, programs = areas.changed_files(TOP, commit), []
    if not files:
        print("No file differs from %s. `./dev test changed %s~` includes that commit." % (commit, commit), flush=True)
    if any(path.startswith("tests/") for path in files):    # only the Makefile knows which of them are programs
        if subprocess.run(["./dev", "make", TREES["release"], "Makefile"], cwd=TOP, check=False).returncode:
            sys.exit("./dev test: cannot configure " + TREES["release"])
        programs = list_programs(TREES["release"])
    selected = areas.select(table, files, programs)
    for name, (_, (first, *others)) in selected.items():
        print("%s: %s%s" % (name, first, " and %d more" % len(others) if others else ""), flush=True)
    return [area for area, _ in selected.values()]


def sort_words(table, words):
    """Returns the parts, and an area for each other word."""
    parts, named = [], {}
    for word in words:
        if word in PARTS:
            parts.append(word)
        elif word in table:
            named[word] = table[word]
        elif word.startswith("tests/"):
            named[word] = areas.Area(tests=[word + "*"])
        else:
            sys.exit("./dev test: %s is no part (%s, or all or rest as the first word), no area (%s), no commit after "
                     "`changed`, and no path below tests/" % (word, ", ".join(PARTS), ", ".join(table)))
    return parts, named


def main():
    table, words = areas.read_table(), [word for word in sys.argv[1:] if word not in OPTIONS]
    if words[:1] == ["areas"]:
        print_areas(table)
        return 0
    commit = take_commit(words) if "changed" in words else None
    parts, named = sort_words(table, words)
    changed = select_changed(table, commit) if commit else []
    if (changed or named.keys() & table.keys()) and set(parts) <= {"lint", *OTHER_PARTS}:
        parts.insert(0, "release")      # none of those parts would run the areas
    if not commit:
        named = named or {"*": areas.Area(tests=["*"])}
    elif not (changed or named or set(parts) & {"lint", *OTHER_PARTS}):
        return 0
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    report = Report(os.path.join(TOP, "build-test", "logs"), 0 if "--strict" in sys.argv else MOST_FLAKY,
                    "--continue" in sys.argv)
    run = Run(parts or ["release"], named, changed, report)
    run.next_part()
    try:
        run.schedule.run(run.report.say_progress)
    except KeyboardInterrupt:
        run.report.write_times()
        return 130
    return 0 if run.report.finish() else 1


sys.exit(main())
