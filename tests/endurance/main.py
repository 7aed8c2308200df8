# SPDX-License-Identifier: Apache-2.0
"""main.py - three nodes under a light load for a long time; this is `./dev endure`

usage: main.py MINUTES [FOLDER]

FOLDER has the Debian packages. Without it, the daemon of the build tree runs.
docs/internals/benchmarks.md has the method.
"""
import contextlib
import glob
import itertools
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from endurance import levels
from endurance.load import RECEIPTS, USER, Load
from lib import control, users
from lib.cluster import await_map, await_whole, start_together, stop_together
from lib.daemon import BUILD, STAND_IN_LOST, TROUBLE, Daemon
from lib.dead_nodes import Nodes, await_no_remains, crash
from lib.exports import Postgres
from lib.secure import Authority
from lib.tap import Skipped
from lib.wait import wait_until

RULE = "SELECT CAST(payload AS INTEGER) AS number FROM message"
COMMANDS = "cmd/#"
TOPICS = ["t/#", "gone/#", "state/#", "reading/#", COMMANDS, RECEIPTS]
DATABASE = ("fsync=off", "shared_buffers=8MB", "jit=off", "max_wal_size=32MB", "log_min_messages=fatal")
SLACK = {"memory_kib": 512, "open_files": 2, "threads": 1, "disk_kib": 1024}
TURNS = ((2, "killed"), (3, "stopped"), (2, "stopped"), (3, "killed"))
LONGEST_TURN_S, SHORTEST_TURN_S, SAMPLE_S = 180, 10, 3
LOG_BYTES = 2 << 20
MAX_NOTES, NOTE_BYTES = 256 * 1024, 56      # as in src/core/common/presence.c


def unpack(packages, folder):
    """Returns the paths of the daemon and of its plugins."""
    for name in "vibemqd", "vibemq-auth", "vibemq-cluster", "vibemq-export", "vibemq-receipts":
        files = glob.glob(os.path.join(glob.escape(packages), name + "_*.deb"))
        assert len(files) == 1, "%s must have one package %s, but has %d" % (packages, name, len(files))
        subprocess.run(["dpkg-deb", "--extract", files[0], folder], check=True)
    return folder + "/usr/sbin/vibemqd", glob.glob(folder + "/usr/lib/*/vibemq")[0]


def equip(node, certificate, postgres):
    """The journal, tombstones and recent clients get small limits, so that they reach them during the warm-up."""
    node.settings.update(log={"connections": False}, limits={"max_recent_clients": 100}, retained_tombstone_ttl="1m")
    node.settings["listeners"][0]["tls"] = certificate
    node.settings["plugins"] += [
        {"name": "auth", "users": users.write_users(node, USER),
         "acl": users.write(node, "acl", users.roles(**{USER: TOPICS}))},
        {"name": "receipts", "topics": [COMMANDS]},
        {"name": "persist", "path": node.folder, "file_size": "256KiB", "clean_after": "256KiB"},
        {"name": "export", "to": [{"name": "out", "topics": ["t/+"], "postgresql": postgres.url, "select": RULE,
                                   "columns": [{"name": "number", "type": "bigint"}]}]}]


def measure(node):
    """Memory leaves out the pages of files, which a busy machine takes away and gives back."""
    blocks = 0
    for folder, _, names in os.walk(node.folder):
        for name in (".", *names):
            with contextlib.suppress(FileNotFoundError):
                blocks += os.stat(os.path.join(folder, name)).st_blocks
    with open("/proc/%d/status" % node.process.pid, encoding="utf-8") as file:
        memory = re.findall(r"(?:RssAnon|VmSwap):\s+(\d+)", file.read())
    return {"memory_kib": sum(map(int, memory)),
            "open_files": len(os.listdir("/proc/%d/fd" % node.process.pid)),
            "threads": len(os.listdir("/proc/%d/task" % node.process.pid)), "disk_kib": blocks // 2}


def check_log(node):
    """Also moves a long log aside, in the place of the one before."""
    log = node.whole_log()
    trouble = TROUBLE.search(log) or STAND_IN_LOST.search(log) or re.search("Bail out!", log)
    assert not trouble, "%s has logged: %s" % (node.name, log[log.rfind("\n", 0, trouble.start()) + 1:][:2000])
    if len(log) > LOG_BYTES:
        shutil.copy(node.log_path, node.log_path + ".1")
        os.truncate(node.log_path, 0)
        node.log_start = 0


def listed(values):
    return ", ".join("%s %d" % pair for pair in values.items())


class Run:
    """node1 is never restarted."""

    def __init__(self, nodes, load, samples):
        self.nodes, self.load, self.samples = nodes, load, samples
        self.started = time.monotonic()
        print("seconds", *SLACK, "connects", sep="\t", file=samples, flush=True)

    def seconds(self):
        return time.monotonic() - self.started

    def watch(self, until_s, away=None):
        """Takes samples only while all nodes run, so that they can be compared."""
        while True:
            for node in self.nodes.without(away):
                assert node.is_running(), "%s has ended with %d" % (node.name, node.process.returncode)
            self.load.check()
            is_over = self.seconds() >= until_s
            if away is None:
                values = measure(self.nodes[1]).values()
                print("%.1f" % self.seconds(), *values, self.load.totals()["connects"], sep="\t", file=self.samples,
                      flush=True)
            if is_over:
                return
            time.sleep(max(0, min(SAMPLE_S, until_s - self.seconds())))

    def restart(self, node, how, away_s):
        others = self.nodes.without(node)
        if how == "killed":
            self.nodes.crash(node)
        else:
            stop_together(node)
        await_map(others[0], lambda map: map.is_served_by(others))
        self.watch(self.seconds() + away_s, node)
        node.start()
        await_no_remains(self.nodes.nodes)

    def check_nodes(self):
        for node in self.nodes.nodes:
            check_log(node)
        lines = control.ask(self.nodes[1], "counters", counter="vibemq_publishes_denied_total")
        assert {line["value"] for line in lines if line["type"] != "error"} == {0}, "the ACL denies a part of the load"
        # A node that was taken for dead starts its program again, with the same process id.
        least_s = self.seconds() - 2
        assert self.nodes[1].status().get("uptime_s", 0) >= least_s, "node1 has started again, which hides its leaks"

    def endure(self, seconds):
        """A slow machine takes longer, and leaves out no restart."""
        n_turns = max(2, round(seconds / min(max(seconds / 8, SHORTEST_TURN_S), LONGEST_TURN_S)))
        turn_s = seconds / n_turns
        for turn, (i, how) in zip(range(n_turns), itertools.cycle(TURNS)):
            self.watch((turn + 0.4) * turn_s)
            self.restart(self.nodes[i], how, turn_s / 10)
            self.load.await_progress()
            self.watch((turn + 1) * turn_s)
            self.check_nodes()
            print("%5.1f min: node%d was %s; %s; node1: %s" % (
                self.seconds() / 60, i, how, listed(self.load.totals()), listed(measure(self.nodes[1]))), flush=True)
        least = self.load.least_totals(seconds)
        wait_until(lambda: all(self.load.totals()[what] >= n for what, n in least.items()), 10,
                   lambda: "a load of at least %s; it was %s" % (listed(least), listed(self.load.totals())))
        self.load.finish()
        print("\n%.1f minutes of %s: %s, restarts %d. Every acknowledged message has arrived." % (
            self.seconds() / 60, self.nodes[1].status()["version"], listed(self.load.totals()), n_turns))
        print("Every acknowledged command has its receipt: %s." % listed(dict(self.load.book.outcomes)))
        stop_together(*self.nodes.nodes)
        for node in self.nodes.nodes:
            check_log(node)


def report(path, seconds):
    """Prints the table for a file of samples, and fails if something grows.

    Memory counts without the list of recent connections, which this load would need half a day to fill.
    """
    with open(path, encoding="ascii") as file:
        rows = [list(map(float, line.split())) for line in list(file)[1:]]
    for row in rows:
        row[1] -= min(row[-1], MAX_NOTES) * NOTE_BYTES / 1024
    print("\n%-12s%-36s%9s" % ("node1", "  lower quartiles after the warm-up", "highest"))
    trends = {}
    for column, (name, slack) in enumerate(SLACK.items(), 1):
        samples = [(row[0], row[column]) for row in rows]
        trends[name] = levels.judge(samples, slack)
        floors = "".join("%9s" % ("%d" % levels.floor(part) if part else "-") for part in levels.windows(samples))
        print("%-12s%s%9d  %s" % (name, floors, max(row[column] for row in rows), trends[name].value))
        assert trends[name] != levels.Trend.UNKNOWN or seconds < levels.SHORTEST_S, "there are too few samples"
    growing = [name for name, trend in trends.items() if trend == levels.Trend.GROWING]
    assert not growing, "at node1, these do not level off: " + ", ".join(growing)


def end_nodes(nodes, results, has_failed):
    for node in nodes.nodes:
        if node.is_running():
            crash(node)
        for log in glob.glob(node.log_path + "*") if has_failed else ():
            shutil.copy(log, os.path.join(results, "%s.%s" % (node.name, os.path.basename(log))))
    nodes.close()


def endure(minutes, packages, results):
    """Writes samples.tsv into the folder `results`, and after a failure also the logs."""
    path = os.path.join(results, "samples.tsv")
    with contextlib.ExitStack() as stack:
        programs = Daemon.binary, Daemon.plugin_dir
        if packages:
            programs = unpack(packages, stack.enter_context(tempfile.TemporaryDirectory(prefix="vibemq-")))
        authority, postgres = stack.enter_context(Authority()), Postgres(DATABASE)
        stack.push(postgres)
        postgres.start()
        nodes, certificate = Nodes(settings={}), authority.certificate("node")
        stack.push(lambda kind, *_: end_nodes(nodes, results, kind is not None))
        for node in nodes.nodes:
            node.binary, node.plugin_dir = programs
            equip(node, certificate, postgres)
        start_together(*nodes.nodes)
        await_whole(nodes.nodes)
        load = Load(nodes.nodes, authority.context(), postgres)
        stack.callback(load.stop)
        load.start()
        Run(nodes, load, stack.enter_context(open(path, "w", encoding="ascii"))).endure(minutes * 60)
        report(path, minutes * 60)


def on_signal(number, _):
    """A second signal must not interrupt the cleaning up."""
    for one in signal.SIGINT, signal.SIGTERM:
        signal.signal(one, signal.SIG_IGN)
    sys.exit("./dev endure: ended by %s, without a result" % signal.Signals(number).name)


def main(minutes="", packages=None):
    if not re.fullmatch(r"\d*\.?\d+", minutes) or float(minutes) == 0:
        sys.exit("./dev endure: name the duration in minutes, such as 100")
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, on_signal)
    results = os.path.join(BUILD, "endure", time.strftime("%Y%m%d-%H%M%S-") + str(os.getpid()))
    os.makedirs(results)
    print("The samples go to %s, and after a failure also the logs." % results, flush=True)
    try:
        endure(float(minutes), packages, results)
    except (AssertionError, Skipped) as failure:
        sys.exit("./dev endure has FAILED: %s\nSee %s." % (failure, results))


if __name__ == "__main__":
    main(*sys.argv[1:3])
