# SPDX-License-Identifier: Apache-2.0
"""daemon.py - starts, observes and stops a vibemqd

This module reads "listening on 127.0.0.1:PORT" in the log, once for each listener, and then "broker: ready" or
"broker: waiting for". SIGTERM must end the daemon with status 0.

A test that fails prints the end of the log, or all of it with VMQ_WHOLE_LOGS in the environment.
"""
import contextlib
import ctypes
import functools
import glob
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time

from lib import faults, idle, tap
from lib.mqtt import Conversation
from lib.wait import is_polling, wait_until

BUILD = os.environ.get("VMQ_TOP_BUILDDIR", os.getcwd())
TROUBLE = re.compile(r"AddressSanitizer|LeakSanitizer|ThreadSanitizer|runtime error:|Assertion|CRITICAL|WARNING \*\*")
STAND_IN_LOST = re.compile(r"the stand-in for .* another one is started")
ASAN_BOUNDS = ":quarantine_size_mb=8:max_uar_stack_size_log=16"
PR_SET_PDEATHSIG = 1
libc = ctypes.CDLL(None)

# Without this variable, a broker that has no control path would take the socket of the user who runs the tests.
os.environ["RUNTIME_DIRECTORY"] = ""


@functools.cache
def is_sanitized():
    with open(os.path.join(BUILD, "vibemqd"), "rb") as file:
        binary = file.read()
    return b"__asan_init" in binary or b"__tsan_init" in binary


@functools.cache
def shadow():
    """How many times more memory the daemon takes because of the thread sanitizer."""
    with open(os.path.join(BUILD, "vibemqd"), "rb") as file:
        return 4 if b"__tsan_init" in file.read() else 1


def share_plugin(name, folder):
    """Opens the folder to other users, and copies a plugin there: they may be unable to enter the build tree."""
    os.chmod(folder, 0o755)
    os.chmod(shutil.copy(os.path.join(BUILD, ".libs", name + ".so"), folder), 0o755)
    return folder


def yaml(value, indent=0):
    """Writes mappings, sequences and scalars as YAML."""
    pad = "  " * indent
    if isinstance(value, dict):
        return "".join("%s%s:%s" % (pad, k, inline(v, indent + 1)) for k, v in value.items())
    if isinstance(value, list):
        return "".join("%s- %s" % (pad, yaml(v, indent + 1).lstrip() or "\n") for v in value)
    return "%s\n" % scalar(value)


def scalar(value):
    return str(value).lower() if isinstance(value, bool) else '"%s"' % value


def inline(value, indent):
    nested = isinstance(value, (dict, list)) and value
    return "\n" + yaml(value, indent) if nested else " %s\n" % (str(value) if value in ([], {}) else scalar(value))


def die_with_parent():
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def need_clock_set_back():
    """The first line of a test with clock_set_back(): later, daemons may be in no state for a clean stop."""
    if is_sanitized():
        tap.skip("a sanitizer must be loaded first")


@contextlib.contextmanager
def clock_set_back():
    """Daemons that are started meanwhile believe that it is an hour earlier."""
    os.environ["LD_PRELOAD"] = os.path.join(BUILD, "tests", "fake", ".libs", "clock_back.so")
    try:
        # The loader only warns about a library that is missing.
        behind = time.time() - int(subprocess.run(["date", "+%s"], stdout=subprocess.PIPE, check=True).stdout)
        assert behind > 3000, "%s does not set the clock back" % os.environ["LD_PRELOAD"]
        yield
    finally:
        del os.environ["LD_PRELOAD"]


class Daemon:
    binary = os.path.join(BUILD, "vibemqd")
    plugin_dir = os.path.join(BUILD, ".libs")

    def __init__(self, settings=None, name="vibemqd"):
        self.name = name
        self.settings = {"listeners": [{"address": "127.0.0.1:0"}], "workers": 2}
        self.settings.update(settings or {})
        self.dir = tempfile.mkdtemp(prefix="vibemq-")
        self.log_path = os.path.join(self.dir, "log")
        self.log_start = 0              # where the log of the running process begins
        self.process = None
        self.addresses = []
        self.is_open = False            # whether the running process has these addresses
        self.conversations = []
        self.last_publisher = None      # a conversation whose message may still be on its way to other workers

    # -- running

    def write_settings(self):
        config = os.path.join(self.dir, "vibemqd.yaml")
        with open(config, "w", encoding="utf-8") as file:
            file.write(yaml(self.settings))
        return config

    asan_bounds = ASAN_BOUNDS

    def spawn(self, arguments=(), prepare=die_with_parent):
        """`prepare` runs in the new process, before the daemon."""
        config = self.write_settings()
        # The address sanitizer keeps freed memory in a quarantine, and up to a MiB of stack frames for each
        # thread and frame size. Both are limited, so that resident_kib() is still useful.
        environment = dict(os.environ, VMQ_PLUGIN_DIR=self.plugin_dir,
                           ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + self.asan_bounds)
        self.is_open = False
        self.log_start = os.path.getsize(self.log_path) if os.path.exists(self.log_path) else 0
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen([self.binary, "-c", config, *arguments],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            env=environment, preexec_fn=prepare)
        return self

    def await_ready(self, timeout=10):
        wait_until(self.is_ready, timeout, lambda: "%s ready; its log: %s" % (self.name, self.log()))
        self.addresses = [(host, int(port)) for host, port in self.find_addresses()]
        self.is_open = True
        return self

    def find_addresses(self):
        return re.findall(r"listening on (127\.0\.0\.1):(\d+)", self.log())

    def is_ready(self):
        assert self.process.poll() is None, "%s ended: %s" % (self.name, self.log())
        return re.search(r"broker: (ready|waiting for)\b", self.log())

    def start(self):
        return self.spawn().await_ready()

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def signal(self, number):
        os.kill(self.process.pid, number)

    def wait_exit(self, timeout=10):
        wait_until(lambda: self.process.poll() is not None, timeout, "the end of " + self.name)
        return self.process.returncode

    def stop(self):
        """Sends SIGTERM. The daemon must end with status 0 and have no errors in its log."""
        self.await_idle()
        if self.is_running():
            self.signal(signal.SIGTERM)
            status = self.wait_exit()
            assert status == 0, "%s ended with %d: %s" % (self.name, status, self.log()[-4000:])
        self.check_log()

    def kill(self):
        """Sends SIGKILL, which looks like a crash to others."""
        if self.is_running():
            self.process.kill()
            self.process.wait()

    def freeze(self):
        """Stops all threads. The one that handles the signal may have to wait for a core first."""
        self.signal(signal.SIGSTOP)
        wait_until(self.is_frozen, 10, self.name + " frozen")

    def is_frozen(self):
        for stat in glob.glob("/proc/%d/task/*/stat" % self.process.pid):
            # A thread may end meanwhile.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(stat, encoding="utf-8") as file:
                if file.read().rpartition(")")[2].split()[0] != "T":
                    return False
        return True

    def thaw(self):
        self.signal(signal.SIGCONT)

    # -- observing

    def await_idle(self):
        """Waits until all workers have handled what they were sent. Timers and other processes do not count."""
        self.last_publisher = None
        if self.is_running():
            idle.await_idle(self.process.pid)

    def await_deliveries(self, asking=None):
        """An acknowledgement does not say that other workers have the message. Its own client need not wait for it."""
        if self.last_publisher not in (None, asking):
            self.await_idle()

    def log(self):
        """The log of the running process. A worker may log after it has answered, so a single look waits for that."""
        if not is_polling.get():
            self.await_idle()
        with open(self.log_path, encoding="utf-8", errors="replace") as file:
            file.seek(self.log_start)
            return file.read()

    def whole_log(self):
        """Also that of the processes before it."""
        with open(self.log_path, encoding="utf-8", errors="replace") as file:
            return file.read()

    def brief_log(self):
        """For a failure: without the clients that have no identifier, of which a wait makes thousands."""
        return re.sub(r"(?m)^.* conn: (dis)?connected: client=auto-.*\n", "", self.log())

    def logged(self, pattern):
        return re.search(pattern, self.log())

    def check_log(self):
        trouble = TROUBLE.search(self.log())
        assert not trouble, "%s reports trouble: %s" % (self.name, self.log()[max(0, trouble.start() - 200):][:6000])

    def report_faults(self):
        """Also those of its earlier processes and of its stand-ins, whose exit status no test sees."""
        log = self.whole_log() if os.path.isfile(self.log_path) else ""
        faults.search_output(self.name, log)
        if "Bail out!" in log:
            faults.found("an assertion of %s has failed: %s" % (self.name, log.partition("Bail out!")[2][:500]))
        if trouble := TROUBLE.search(log) or STAND_IN_LOST.search(log):
            faults.suspect("%s has logged: %s" % (self.name, trouble[0]))

    def resident_kib(self, field="VmRSS"):
        with open("/proc/%d/status" % self.process.pid, encoding="utf-8") as file:
            return int(re.search(field + r":\s+(\d+)", file.read()).group(1)) // shadow()

    def peak_kib(self):
        return self.resident_kib("VmHWM")

    def descriptors(self):
        """The number of open file descriptors."""
        self.await_idle()
        return len(os.listdir("/proc/%d/fd" % self.process.pid))

    # -- clients

    def client_address(self):
        """For clients that connect again and again: a program of another test may get the port of a daemon that has
        ended."""
        if not self.is_open or not self.is_running():
            raise ConnectionRefusedError
        return self.addresses[0]

    def open(self, version=5, at=0):
        """A new connection to the listener with the number `at`. Nothing has been sent on it."""
        self.conversations.append(Conversation(self.addresses[at], version, self))
        return self.conversations[-1]

    def client(self, client_id="", version=5, at=0, **how):
        """A connected client."""
        return self.open(version, at).connected(client_id, **how)

    def reload(self, **settings):
        """Changes these settings, sends SIGHUP, and waits until they are in force."""
        self.settings.update(settings)
        self.write_settings()
        n = len(re.findall(r"\breloaded$", self.log(), re.M))
        self.signal(signal.SIGHUP)
        wait_until(lambda: len(re.findall(r"\breloaded$", self.log(), re.M)) > n, 10, self.log)
        self.await_idle()

    # -- as a context

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(self, kind, error, trace):
        for conversation in self.conversations:
            conversation.socket.close()
        failed = kind not in (None, tap.Skipped)
        try:
            if not failed:
                self.stop()
        except AssertionError:
            failed = True
            raise
        finally:
            if failed and "VMQ_WHOLE_LOGS" in os.environ:
                tap.diagnose("log of %s:\n%s" % (self.name, self.whole_log()))
            elif failed:
                tap.diagnose("end of the log of %s:\n%s" % (self.name, self.brief_log()[-4000:]))
            self.close()

    def close(self):
        self.kill()
        self.report_faults()
        shutil.rmtree(self.dir, ignore_errors=True)


def for_test(one):
    """For run(given=…): a daemon with the settings of the test's @config."""
    return Daemon(one.config)
