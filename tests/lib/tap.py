# SPDX-License-Identifier: Apache-2.0
"""tap.py - runs test functions and prints the results as TAP

The names of test functions are sentences:

    @test
    @covers("MQTT-3.12.4-1", v311="MQTT-3.12.4-1")
    def a_ping_is_answered(broker): ...

    run(given=Broker)

`given` is called for each test and returns a context manager, whose value is passed to the test. If leaving the
context fails, the test fails, too.

Arguments on the command line select tests by a part of their name. --list prints the statements that each test
covers. Processes with the same --claims=FOLDER share the tests: each test runs in the one that comes to it first.
--only=NUMBER runs one test. The runner uses it for a failure that is marked "# REPEATABLE"; see faults.py.
"""
import contextlib
import functools
import os
import signal
import subprocess
import sys
import time
import traceback

from lib import faults

PATIENCE = float(os.environ.get("VMQ_PATIENCE", "1"))   # multiplies all timeouts

VERSION_NAMES = {3: "MQTT 3.1", 4: "MQTT 3.1.1", 5: "MQTT 5.0"}


class Skipped(Exception):
    """Something that a test needs is missing. The message says what."""


class TimedOut(BaseException):
    """Not an Exception, so that a test does not catch it by accident."""


class Test:
    def __init__(self, function, arguments=(), suffix=""):
        self.function, self.arguments = function, arguments
        self.name = function.__name__.replace("_", " ") + suffix
        self.covers = getattr(function, "covers", ())
        self.config = getattr(function, "config", {})
        self.timeout = getattr(function, "timeout", 30)
        self.environment = getattr(function, "environment", {})


tests = []


def test(function):
    """Registers a test. With @versions below @test, it runs once for each version of MQTT."""
    versions = getattr(function, "versions", None)
    if versions is None:
        tests.append(Test(function))
    for version in versions or ():
        tests.append(Test(function, (version,), " (%s)" % VERSION_NAMES[version]))
    return function


def mark(**marks):
    def decorate(function):
        function.__dict__.update(marks)
        return function
    return decorate


def covers(*v5, v311=""):
    """The normative statements that a test shows, with their numbers in MQTT 5.0 and in 3.1.1."""
    return mark(covers=[("5.0", s) for s in v5] + [("3.1.1", s) for s in v311.split()])


def versions(*numbers):
    """The protocol levels to run the test with. It gets the level as its last argument."""
    return mark(versions=numbers)


def config(**settings):
    """Settings of the daemon that differ from the usual ones."""
    return mark(config=settings)


def reason_codes(function):
    """All daemons of the test have `limits.hide_outages: false`, so they answer an outage with a reason code."""
    return mark(environment={"VIBEMQ__LIMITS__HIDE_OUTAGES": "false"})(function)


def within(seconds):
    """A timeout other than 30 s."""
    return mark(timeout=seconds)


def diagnose(text):
    for line in str(text).splitlines():
        print("# " + line, flush=True)


def figure(text):
    """Prints a measurement. It never decides whether the test passes."""
    diagnose("figure: " + text)


def skip(why):
    raise Skipped(why)


@contextlib.contextmanager
def alarm(seconds):
    def on_alarm(*_):
        raise TimedOut("no end after %.0f s" % seconds)
    signal.signal(signal.SIGALRM, on_alarm)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


@contextlib.contextmanager
def variables(environment):
    os.environ.update(environment)
    try:
        yield
    finally:
        for name in environment:
            del os.environ[name]


def attempt(one, given):
    """Runs one test. Returns whether it passed, and a TAP directive."""
    started, error, directive = time.monotonic(), None, ""
    try:
        with alarm(one.timeout * PATIENCE), variables(one.environment), given(one) as resource:
            one.function(*([] if resource is None else [resource]), *one.arguments)
    except Skipped as why:
        directive = " # SKIP %s" % why
    except (Exception, TimedOut) as raised:
        diagnose(traceback.format_exc())
        error = raised
    reasons = faults.conclude(error)
    for reason in reasons:
        diagnose("not repeatable: " + reason)
    if reasons or error is not None:
        return False, "" if reasons else " # REPEATABLE"
    took = time.monotonic() - started
    if took > 2:
        diagnose("took %.1f s" % took)
    return True, directive


@functools.wraps(contextlib.nullcontext)
def nothing(_):
    return contextlib.nullcontext()


def option(name):
    return next((a.partition("=")[2] for a in sys.argv[1:] if a.startswith(name + "=")), None)


def claim(name):
    """Whether this process is the first of those that share the tests to ask for this name."""
    folder = option("--claims")
    try:
        if folder is not None:
            os.close(os.open(os.path.join(folder, name), os.O_CREAT | os.O_EXCL))
    except FileExistsError:
        return False
    return True


def run(given=nothing):
    wanted = [a for a in sys.argv[1:] if not a.startswith("--")]
    chosen = [t for t in tests if not wanted or any(w in t.name for w in wanted)]
    if "--list" in sys.argv:
        for one in chosen:
            print("\t".join([one.name] + ["%s %s" % c for c in one.covers]))
        return
    if option("--only"):
        chosen = [chosen[int(option("--only")) - 1]]
    subprocess.Popen = faults.WatchedProcess
    print("1..%d" % len(chosen), flush=True)
    failed = 0
    claim("of-%d" % len(chosen))
    for number, one in enumerate(chosen, 1):
        if not claim(str(number)):
            continue
        passed, directive = attempt(one, given)
        failed += not passed
        print("%s %d - %s%s" % ("ok" if passed else "not ok", number, one.name, directive), flush=True)
    sys.exit(1 if failed else 0)
