# SPDX-License-Identifier: Apache-2.0
"""choice.py - which test program runs in which build

The release build runs everything. The other builds run what can tell something new there, which is everything that
is not named here: a new test runs in all builds.

The parts `main` and `slow` divide the release build's programs, and `third` is a share of those of `asan`. Both
follow times.tsv, which is the build-test/logs/times.tsv of one `./dev test release`. It decides no test.
"""
import csv
import fnmatch
import functools
import os
import re
import subprocess

from runner.schedule import Rank

HERE = os.path.dirname(os.path.abspath(__file__))

# A program is slow if it has taken more than this share of all programs' CPU time, or if its source uses a server,
# a browser, Node.js or cargo, which `./dev test` does not install, or networks or disks of its own.
SLOW_SHARE = 0.002
NAMES_OTHER_PROGRAM = (r'["/](cargo|chromium|haproxy|influxd|kcat|nginx|nodejs|postgres|promtool|victoria-metrics)"|'
                       r'[{[]"etcd",')
USES_OTHER_PROGRAMS = re.compile(NAMES_OTHER_PROGRAM + r"|_postgres\b|lib\.(coordinated|console)\b|\b(Postgres|Influx|"
                                 r"Victoria|Kafka|Etcd|Browser|Machine|behind_nginx|check_alerts|cut_power)\(")

# They run in `main` however long they take: the scenarios of a cluster, alone and beside VibeMQ, and each other plugin.
ESSENTIAL = (
    "tests/cluster/scenarios.py", "tests/interop/with_python.py", "tests/wire/passwords.py", "tests/wire/persist.py",
    *("tests/plugins/%s.py" % name for name in ("bridge", "export_operation", "http_api", "receipts", "sparkplug")),
    # Without these, `main` would pass although acknowledged data can be lost, or a stranger gets in.
    "tests/cluster/last_value.py", "tests/cluster/links.py", "tests/cluster/secret.py", "tests/plugins/http_login.py",
    "tests/sim/acknowledgements.py", "tests/sim/test-faults", "tests/unit/test-wal-crash", "tests/wire/scram.py",
    "tests/wire/service_habits.py", "tests/wire/shelf.py", "tests/wire/tls.py", "tests/wire/closed_access.py",
)

# They read files, run scripts, or measure what a sanitizer would change.
ONCE = (
    "tests/bounds/*", "tests/cost/*", "tests/docs/*", "tests/perf/*.py", "tests/rules/*", "tests/runner/*",
    "tests/contrib/examples.py", "tests/contrib/image_start.py", "tests/contrib/mosquitto*", "tests/contrib/publish.py",
    "tests/plugins/console*", "tests/released/building.py", "tests/bench/feature_loads.py",
)

# Scripts whose subject is a program with one thread. For programs in C, their symbols tell, or this line of
# tests/unit/unit.h if they have already run in the release build.
ONE_THREAD = ("tests/offline/*", "tests/passwd/*", "tests/sim/*.py")    # the last: one thread at a time
NO_THREAD_STARTED = "# no test has started a thread\n"

# For ./dev test quick: one broker, the rules and the first scenarios of a cluster, without the programs that take long.
QUICK = ("tests/unit/*", "tests/fuzz/*", "tests/rules/*", "tests/sim/test-life", "tests/wire/*",
         "tests/cluster/scenarios.py", "tests/docs/*")
NOT_QUICK = (
    *("tests/unit/test-" + name for name in (
        "claims", "cleaning", "exactly-once", "forged", "gossip", "moves", "remote", "wal-*")),
    *("tests/wire/%s.py" % name for name in ("abuse*", "crashes", "restart", "small_machine")),
    "tests/docs/html_browser.py",       # needs Chromium, cmark-gfm and mandoc
    "tests/docs/rules.py",      # needs PostgreSQL and kcat
    "tests/docs/tables.py",     # needs PostgreSQL
)

# They wait most of the time, so they begin first, and compilers and other tests use the cores meanwhile.
WAITING = ("tests/cluster/*", "tests/interop/*", "tests/plugins/bridge*", "tests/plugins/export*",
           "tests/clients/outages.py", "tests/released/journals.py")


def matches(name, patterns):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def is_script(name):
    return name.endswith((".py", ".sh"))


def can_start_threads(path):
    """True also for a program that was not built, as nothing is known about it."""
    if not os.path.exists(path):
        return True
    symbols = subprocess.run(["nm", "--undefined-only", path], stdout=subprocess.PIPE, text=True, check=True).stdout
    return any(name in symbols for name in ("pthread_create", "g_thread_new", "g_thread_try_new", "g_thread_pool"))


def has_run_alone(log):
    """False also for a program that has not ended yet."""
    if not os.path.exists(log):
        return False
    with open(log, encoding="utf-8", errors="replace") as file:
        return file.read().endswith(NO_THREAD_STARTED)


def needs_threads(name, release_tree):
    if is_script(name):
        return not matches(name, ONE_THREAD)
    return not has_run_alone(os.path.join(release_tree, "logs", "release", name + ".log")) and \
        can_start_threads(os.path.join(release_tree, name))


@functools.cache
def recorded_cpu_seconds():
    with open(os.path.join(HERE, "times.tsv"), encoding="utf-8") as file:
        return {row["program"]: float(row["CPU seconds"]) for row in csv.DictReader(file, delimiter="\t")
                if row["program"].startswith("tests/")}


def is_slow(name):
    seconds = recorded_cpu_seconds()
    if seconds.get(name, 0) > SLOW_SHARE * sum(seconds.values()) and name not in ESSENTIAL:
        return True
    source = os.path.join(HERE, "../..", name if is_script(name) else name + ".c")
    if not os.path.exists(source):
        return False
    with open(source, encoding="utf-8") as file:
        return USES_OTHER_PROGRAMS.search(file.read()) is not None


def runs_in(part, name, release_tree):
    if part == "release":
        return True
    if part in ("main", "slow"):
        return is_slow(name) == (part == "slow")
    if part in ("quick", "lto"):
        return matches(name, QUICK) and not matches(name, NOT_QUICK)
    if matches(name, ONCE):
        return False
    return part != "tsan" or needs_threads(name, release_tree)


def third_of_commit(top):
    """0, 1 or 2, by VMQ_THIRD, which may also be a commit's hash, or else by the hash of HEAD."""
    word = os.environ.get("VMQ_THIRD") or subprocess.run(
        "git rev-parse HEAD", shell=True, cwd=top, capture_output=True, text=True, check=False).stdout.strip()
    return int(word or "0", 16) % 3


def take_third(names, third):
    """All programs in C, and every third script by CPU time, so that the thirds take about equally long."""
    scripts = sorted(filter(is_script, names), key=lambda name: (-recorded_cpu_seconds().get(name, 0), name))
    return [name for name in names if not is_script(name) or name in scripts[third::3]]


def rank(kind, name):
    """Programs in C are early in the release build, as their output decides about the thread sanitizer."""
    if kind == "lint":
        return Rank.LAST
    return Rank.EARLY if matches(name, WAITING) or kind == "release" and not is_script(name) else Rank.COMPUTING


def choose(part, names, release_tree):
    """The programs of a part. Those in C come first, as several processes cannot share their tests."""
    return sorted((name for name in dict.fromkeys(names) if runs_in(part, name, release_tree)), key=is_script)
