# SPDX-License-Identifier: Apache-2.0
"""idle.py - waits until a process has nothing left to do

The workers of a broker are independent: one may acknowledge a message that another one has not delivered yet, or serve
a client before another one has noticed a closed connection. But the kernel wakes a thread before the call that gives it
work returns. So once all threads sleep at the same time, the process has handled all that it was sent.
"""
import os
import time

# A process that has computed for so long has work without end, such as a flood. A sanitizer makes it ten times slower,
# and a virtual machine may count time in which it had no core.
BUSY_NS = 100_000_000
CPUCLOCK_SCHED = 2


def cpu_time_ns(pid):
    """Of all threads, as with clock_getcpuclockid(3)."""
    return time.clock_gettime_ns(~pid << 3 | CPUCLOCK_SCHED)


def is_working(pid, thread):
    """Whether it runs, or waits for a core or a disk."""
    try:
        descriptor = os.open("/proc/%d/task/%s/stat" % (pid, thread), os.O_RDONLY)
        try:
            return os.read(descriptor, 100).rpartition(b") ")[2][:1] in (b"R", b"D")
        finally:
            os.close(descriptor)
    except (FileNotFoundError, ProcessLookupError):     # it has ended
        return False


def await_idle(pid):
    """Returns also if the process is frozen, has ended, or stays busy. Time in which it gets no core does not count."""
    pause = 0.0001
    try:
        began = cpu_time_ns(pid)
        while (before := cpu_time_ns(pid)) - began < BUSY_NS:
            # If a thread has run meanwhile, it may have woken one that was seen asleep.
            if not any(is_working(pid, one) for one in os.listdir("/proc/%d/task" % pid)) and \
                    cpu_time_ns(pid) == before:
                return
            time.sleep(pause)
            pause = min(2 * pause, 0.005)
    except OSError:     # it has ended
        return
