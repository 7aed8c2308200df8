# SPDX-License-Identifier: Apache-2.0
"""schedule.py - runs as many processes at once as keep the cores busy

Most tests wait for timeouts of the broker most of the time, and a compiler never waits. So no fixed number of
processes is right: another one is started whenever few threads of the machine are waiting for a core. It takes
about 30 tests of clusters to keep one core busy.
"""
import bisect
import contextlib
import enum
import os
import signal
import subprocess
import time

CORES = len(os.sched_getaffinity(0))
FEWEST, MOST = 2 * CORES, 40 * CORES    # processes; the fewest run however busy the machine is
RUNNABLE = 2.5 * CORES                  # threads; with more of them nothing is gained, and tests are late
SPARE_KIB = 1 << 20
TICK_S = 0.04
PROGRESS_S = 20
LIMIT_S = 45 * 60                       # for a process that hangs; tests have shorter timeouts of their own


class Rank(enum.IntEnum):
    """What waits begins early, and what only computes is kept to fill the cores meanwhile."""
    STEP = 0        # other jobs depend on it
    EARLY = 1
    COMPUTING = 2
    LAST = 3


def number_after(word, path):
    with open(path, encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith(word))


class Process:
    """A command in a process group of its own, with its output in a file."""

    def __init__(self, command, folder, environment, log):
        self.log, self.started = log, time.monotonic()
        self.status, self.seconds, self.cpu_seconds = None, 0.0, 0.0
        os.makedirs(os.path.dirname(log), exist_ok=True)
        with open(log, "wb") as file:
            self.popen = subprocess.Popen(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL,
                                          stdout=file, stderr=file, process_group=0)

    def has_ended(self):
        self.seconds = time.monotonic() - self.started
        # Until it is reaped, no other process can get the number of its group.
        if not os.waitid(os.P_PID, self.popen.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) and self.seconds < LIMIT_S:
            return False
        self.end()
        return True

    def end(self):
        """Also ends what the command has left behind."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.popen.pid, signal.SIGKILL)
        _, status, usage = os.wait4(self.popen.pid, 0)
        self.status = self.popen.returncode = os.waitstatus_to_exitcode(status)
        self.cpu_seconds = usage.ru_utime + usage.ru_stime

    def output(self):
        with open(self.log, encoding="utf-8", errors="replace") as file:
            return file.read()


class Schedule:
    """A job has start(), which returns a Process; spare_seconds(), the work that another process could take from it;
    and finish(), which is called when all its processes have ended, and returns the jobs that follow from it.
    Jobs begin in the order of their `rank`."""

    def __init__(self):
        self.waiting, self.running = [], {}     # jobs; the job of each process
        self.runnable = 0.0

    def add(self, job):
        bisect.insort(self.waiting, job, key=lambda one: one.rank)

    def has_room(self):
        others = number_after("procs_running", "/proc/stat") - 1
        self.runnable += (others - self.runnable) / 4
        if len(self.running) < FEWEST:
            return True
        return len(self.running) < MOST and max(others, self.runnable) < RUNNABLE and \
            number_after("MemAvailable", "/proc/meminfo") > SPARE_KIB

    def next_job(self):
        """A long job gets help before new ones begin, or it would be the only one in the end."""
        if self.waiting and self.waiting[0].rank == Rank.STEP:
            return self.waiting.pop(0)
        spare, longest = max(((job.spare_seconds(), job) for job in set(self.running.values())),
                             key=lambda pair: pair[0], default=(0, None))
        if spare > (30 if self.waiting else 2):
            return longest
        return self.waiting.pop(0) if self.waiting else None

    def reap(self):
        for process in [one for one in self.running if one.has_ended()]:
            job = self.running.pop(process)
            if job not in self.running.values():
                for following in job.finish():
                    self.add(following)

    def run(self, on_progress=None, every_s=PROGRESS_S):
        """`on_progress` gets the running jobs, the oldest first, and the number of those that wait."""
        shown = time.monotonic()
        try:
            while self.waiting or self.running:
                job = self.has_room() and self.next_job()
                if job:
                    self.running[job.start()] = job
                time.sleep(TICK_S)
                self.reap()
                if on_progress and self.running and time.monotonic() - shown >= every_s:
                    shown = time.monotonic()
                    on_progress(list(dict.fromkeys(self.running.values())), len(self.waiting))
        finally:
            for process in self.running:
                process.end()
