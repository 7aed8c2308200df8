# SPDX-License-Identifier: Apache-2.0
"""partner.py - runs a foreign implementation that vibemqd talks to

The program reads commands from its standard input, one on each line. For each event it writes a line to its
standard output: a JSON object with the member "event".
"""
import fcntl
import json
import os
import subprocess

from lib import faults, tap
from lib.daemon import die_with_parent
from lib.wait import wait_until


class Partner:
    def __init__(self, name, command):
        self.name, self.unread = name, b""
        self.events, self.all_events = [], []     # not taken yet; since the start
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        preexec_fn=die_with_parent)
        flags = fcntl.fcntl(self.process.stdout, fcntl.F_GETFL)
        fcntl.fcntl(self.process.stdout, fcntl.F_SETFL, flags | os.O_NONBLOCK)

    def tell(self, *words):
        self.process.stdin.write((" ".join(words) + "\n").encode())
        self.process.stdin.flush()

    def read_events(self):
        """Reads the events that the program has written since the last call."""
        faults.hand_out_messages()
        while True:
            more = self.process.stdout.read()
            if not more:
                break
            *lines, self.unread = (self.unread + more).split(b"\n")
            new = [json.loads(line) for line in lines]
            self.events += new
            self.all_events += new

    def take(self, event, matches):
        """Removes and returns the first such event, or None if there is none yet."""
        self.read_events()
        for i, one in enumerate(self.events):
            if one["event"] == event and matches(one):
                return self.events.pop(i)
        assert self.process.poll() in (None, 0), "%s ended with %d" % (self.name, self.process.returncode)
        return None

    def await_event(self, event, matches=lambda _: True, timeout=15):
        return wait_until(lambda: self.take(event, matches), timeout, lambda: "%s of %s; its last events: %s" % (
            event, self.name, self.tail()))[0]

    def tail(self):
        return "\n".join(json.dumps(one)[:400] for one in self.all_events[-30:])

    def kill(self):
        """Sends SIGKILL, which looks like a crash to others."""
        self.process.kill()
        self.process.wait()

    def wait_exit(self, timeout=10):
        wait_until(lambda: self.process.poll() is not None, timeout, "the end of " + self.name)
        return self.process.returncode

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        self.kill()
        if kind not in (None, tap.Skipped):
            self.read_events()
            tap.diagnose("last events of %s:\n%s" % (self.name, self.tail()))
        self.process.stdin.close()
        self.process.stdout.close()
