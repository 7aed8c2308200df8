# SPDX-License-Identifier: Apache-2.0
"""engine.py - starts the brokers of ./dev bench --features, and measures their CPU time and stalls"""
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import resource
import select
import subprocess
import tempfile
import threading
import time

from brokers import LIMITS, Replicated, find_mosquitto
from feature_groups.traffic import Inputs, connect, expect_no_more, pump
from lib import idle, packet as p
from lib.control import start_vibemqctl, with_control
from lib.daemon import Daemon
from lib.exports import write_file
from lib.wait import wait_until
from lib.web import TOKEN

PING_AFTER_MS = 2       # of the worker's CPU time, so that the pings add as much on a busy machine as on an idle one
POLL_S = 0.002
CALM_US, CALM_US_PER_S = 5000, 50000        # the timers of idle brokers use less CPU time than this

Row = collections.namedtuple("Row", "unit reference", defaults=[""])


class Group:
    """load(run, size) measures the rows. Each line of `rows` has a name, a unit, and optionally another row as its
    reference. `counts` says what the size counts."""

    def __init__(self, name, load, size, counts, rows):
        self.name, self.load, self.size, self.counts = name, load, size, counts
        self.rows = {name: Row(*rest) for name, *rest in map(str.split, rows.strip().splitlines())}


def find_running(brokers):
    """Their process identifiers."""
    return [one.process.pid for one in brokers if getattr(one, "process", None) and one.process.poll() is None]


def cpu_us(brokers):
    """Includes all child processes that have ended. So a difference covers tools, and a broker's start or stop."""
    running = sum(map(idle.cpu_time_ns, find_running(brokers))) / 1000
    return running + 1e6 * sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def settle(*brokers, pause_s=0.05):
    """Waits until a pause has passed with hardly any work, because some work continues after its answer."""
    def is_calm():
        before = cpu_us(brokers)
        time.sleep(pause_s)
        for pid in find_running(brokers):
            idle.await_idle(pid)
        return cpu_us(brokers) - before < CALM_US + CALM_US_PER_S * pause_s
    wait_until(is_calm, 60, "idle brokers")


def find_longest_stall(client, pid, is_done):
    """Pings until is_done is set. It reads the CPU time before it looks for the answer, so its own delays do not
    count. The only worker is the main thread."""
    def used_ms():
        return int(pathlib.Path("/proc/%d/task/%d/schedstat" % (pid, pid)).read_bytes().split()[0]) / 1e6

    longest, pinged_at, answer = 0, used_ms(), select.poll()
    answer.register(client.socket, select.POLLIN)
    while not is_done.wait(POLL_S):
        if used_ms() - pinged_at >= PING_AFTER_MS:
            client.send(p.PINGREQ_BYTES)
            now = pinged_at = used_ms()
            while not answer.poll(0):
                longest = max(longest, now - pinged_at)
                answer.poll(1000 * POLL_S)
                now = used_ms()
            client.expect(p.PINGRESP)
    return longest


def run_tool(*words, **how):
    """Returns its output."""
    done = subprocess.run(list(map(str, words)), capture_output=True, check=False, **how)
    assert done.returncode == 0, (words, done.stderr[-1000:])
    return done.stdout


class Run(contextlib.ExitStack):
    """One group at one size. Its servers, clients and files last until the end of this context."""

    def __init__(self, rows, seed, scale):
        super().__init__()
        self.rows, self.inputs, self.scale, self.costs, self.stalls = rows, Inputs(seed), scale, {}, {}
        self.dir = self.enter_context(tempfile.TemporaryDirectory(prefix="features-"))
        self.bystander_login = {}
        self.http = {"name": "http", "address": "127.0.0.1:0", "emqx_api": {"default_roles": []}, "tokens": [
            {"name": "admin", "file": self.write("token", TOKEN), "rights": ["read", "change", "payloads"]}]}
        self.persist = {"name": "persist"}

    def wants(self, *rows):
        return any(row in self.rows for row in rows)

    def scaled(self, count):
        """For a count that is the same at both sizes. A larger scale leaves it as it is."""
        return max(2, round(count * min(self.scale, 1)))

    def write(self, name, text):
        return write_file(self.dir, name, text)

    def broker(self, *plugins, address="127.0.0.1:0", **limits):
        daemon = with_control(Daemon({"workers": 1, "listeners": [{"address": address}], "limits": LIMITS | limits}))
        daemon.settings["plugins"] = [dict(one, path=os.path.join(daemon.dir, "journal")) if one is self.persist
                                      else one for one in plugins]
        return self.enter_context(daemon)

    def cluster(self, *plugins):
        """Three nodes with disks and replicas."""
        nodes = Replicated()
        nodes.plugins = plugins
        return self.enter_context(nodes).cluster.nodes

    def mosquitto(self, *lines, is_durable=False):
        found = find_mosquitto(is_durable)
        assert found, "mosquitto is not installed"
        found[0].template += "\n".join(lines) + "\n"
        broker = self.enter_context(found[0])
        connect(broker, "first").disconnect()       # it listens before it has read all files
        return broker

    def client(self, broker, name, *filters, **how):
        client = connect(broker, name, *filters, **how)
        self.callback(client.socket.close)
        return client

    @contextlib.contextmanager
    def watch(self, broker, *words):
        """vibemqctl runs meanwhile. Gives a function that says whether it has printed something."""
        with tempfile.TemporaryFile() as file, start_vibemqctl(broker, *words, stdout=file) as viewer:
            try:
                yield lambda: os.fstat(file.fileno()).st_size > 0
                assert viewer.poll() is None, "vibemqctl has ended"
            finally:
                viewer.terminate()

    def started(self, row, units, broker):
        """Notes all the CPU time of a broker that has just started, until it is idle. Returns the broker."""
        settle(broker)
        self.costs[row] = idle.cpu_time_ns(broker.process.pid) / 1000 / units
        return broker

    @contextlib.contextmanager
    def bystander(self, row, broker):
        client, is_done = connect(broker, "bystander", **self.bystander_login), threading.Event()
        broker.await_idle()
        with contextlib.closing(client.socket), concurrent.futures.ThreadPoolExecutor(1) as pool:
            stall = pool.submit(find_longest_stall, client, broker.process.pid, is_done)
            try:
                yield
            finally:
                is_done.set()
            self.stalls[row] = stall.result()
            client.disconnect()

    @contextlib.contextmanager
    def measure(self, row, units, *brokers, pings=True):
        """Notes the cost of this context. A bystander pings the first broker, if that is a vibemqd."""
        is_watched = pings and brokers and isinstance(brokers[0], Daemon)
        settle(*brokers, pause_s=0)
        with self.bystander(row, brokers[0]) if is_watched else contextlib.nullcontext():
            before = cpu_us(brokers)
            yield
            settle(*brokers, pause_s=0)
            self.costs[row] = (cpu_us(brokers) - before) / units

    def repeat(self, row, broker, action, times=5, units=1):
        """action(i) returns False for a wrong answer. No other row may depend on it. `units` are those of one call."""
        if self.wants(row):
            times = min(times, self.scaled(times))
            with self.measure(row, times * units, broker):
                for i in range(times):
                    assert action(i) is not False, row + " has got a wrong answer"

    def deliver(self, row, brokers, publishers, packets, subscribers=(), **how):
        """Measures pump(), for each published message."""
        with self.measure(row, len(packets), *brokers):
            pump(publishers, packets, subscribers, **how)
        expect_no_more(subscribers)

    def idle(self, row, *brokers):
        seconds = 5 * min(self.scale, 1)
        if self.wants(row):
            with self.measure(row, seconds, *brokers, pings=False):
                time.sleep(seconds)
