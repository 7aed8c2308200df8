# SPDX-License-Identifier: Apache-2.0
"""faults.py - tells a failure that may be a race in a test from one that no repetition can excuse

The test library reports here what it sees during a test, and tap.py asks at the end of the test:

* found(): a crash or a sanitizer's report. The test fails, even if it has noticed nothing.
* suspect(): a message or a session was not as expected. If the test fails, that is final.
* hand_out_messages(): the test gets messages that the library has not checked, so any of its assertions may be about a
  lost or doubled one. A failure is final, unless it comes from one of the steps in NOT_ABOUT_MESSAGES.
"""
import os
import re
import signal
import subprocess
import traceback

REPORT = re.compile(r"(?:(?:ERROR|WARNING): \w+Sanitizer|: runtime error: ).*")
CRASHES = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE, signal.SIGTRAP, signal.SIGSYS)
OURS = re.compile(r"\bvibemq(?:d|ctl|-bench|-journal|-passwd)\b|\btests/(?:cost|perf|unit)/[\w-]+")
SUBSCRIBERS = re.compile(r"\b(?:vibemq-bench|mosquitto_sub|mosquitto_rr|chromium)\b")
NOT_ABOUT_MESSAGES = ("lib/cluster.py", "lib/control.py", "lib/daemon.py")      # they wait for nodes, links and maps


class Evidence:
    def __init__(self):
        self.faults, self.suspicions, self.has_unchecked_messages = [], [], False


evidence = Evidence()   # of the running test
processes = []          # of our programs, until their end is known


def found(what):
    evidence.faults.append(what)


def suspect(what):
    evidence.suspicions.append(what)


def hand_out_messages():
    evidence.has_unchecked_messages = True


def search_output(name, output):
    text = output.decode(errors="replace") if isinstance(output, bytes) else output or ""
    if report := ("Sanitizer" in text or "runtime error" in text) and REPORT.search(text):
        found("a sanitizer's report of %s: %s" % (name, text[max(0, report.start() - 100):][:6000]))


class WatchedProcess(subprocess.Popen):
    """tap.py puts it in the place of Popen, so that a crash is seen however a test has started the program."""

    def __init__(self, args, *more, **how):
        super().__init__(args, *more, **how)
        self.ours = OURS.search(str(args))
        if self.ours:
            processes.append(self)
        if SUBSCRIBERS.search(str(args)):
            hand_out_messages()

    def communicate(self, *arguments, **how):
        outputs = super().communicate(*arguments, **how)
        for output in outputs if self.ours else ():
            search_output(self.ours[0], output)
        return outputs


def may_be_about_messages(error):
    """Also if an earlier error may be, which this one has replaced on the way out."""
    files = [frame.filename for frame in traceback.extract_tb(error.__traceback__)
             if os.path.basename(frame.filename) != "wait.py"]
    return not (files and files[-1].endswith(NOT_ABOUT_MESSAGES)) or \
        error.__context__ is not None and may_be_about_messages(error.__context__)


def conclude(error):
    """Ends a test, which has raised `error` or None. Returns the reasons why it fails for good."""
    global evidence
    for process in [one for one in processes if one.poll() is not None]:
        processes.remove(process)
        for number in CRASHES:
            if process.returncode in (-number, 128 + number):       # a shell adds 128
                found("%s has crashed with %s" % (process.ours[0], number.name))
    if error is not None and evidence.has_unchecked_messages and may_be_about_messages(error):
        suspect("this test compares messages itself, so one may be lost or doubled")
    seen, evidence = evidence, Evidence()
    return list(dict.fromkeys(seen.faults + (seen.suspicions if error is not None else [])))
