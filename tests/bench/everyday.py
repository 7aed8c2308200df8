# SPDX-License-Identifier: Apache-2.0
"""everyday.py - brokers as people run them: with passwords, an ACL file, persistence and default limits

Each run starts a new broker, and the brokers take turns. Only vibemqd writes to disk before it acknowledges.
The rate and the costs are for published messages, on all nodes together; the latency is that of their delivery.
The row "retained" measures only how fast the messages are stored.
The data is in TMPDIR, which should be on a disk: on tmpfs a sync costs nothing.
"""
import argparse
import concurrent.futures
import functools
import json
import os
import pathlib
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from unittest import mock

from brokers import Durable, Replicated, compiler, find_flashmq, find_mosquitto, version_of
from lib.daemon import BUILD, Daemon
from lib.scaling import counted_syncs
from machine import describe
from report import FAULTS
from scale import show

ROWS = {
    "telemetry": "fan-in -P 2000 -S 1 -r 5 -s 300",
    "telemetry-kept": "fan-in -P 1000 -S 1 -r 2 -s 300 -q 1 --persistent",
    "three-nodes": "fan-in -P 1500 -S 1 -r 2 -s 300 -q 1 --persistent",
    "home": "fan-in -P 50 -S 3 -r 1 -s 300 -q 1 --persistent",
    "one-by-one": "pairs -P 1 -w 1 -q 1",
    "one-by-one-kept": "pairs -P 1 -w 1 -q 1 --persistent",
    "telemetry-tls": "fan-in -P 1000 -S 1 -r 5 -s 300 -q 1 --tls --insecure",
    "pairs-tls": "pairs -q 1 -s 300 --pace delivered --tls --insecure",
    "pictures": "pairs -P 10 -w 2 -q 1 -s 200000 --pace delivered",
    "retained": "retained -T 50000 -q 0 -s 100",
}
CLUSTER_ROW = "three-nodes"
COLUMNS = ("a second", "CPU µs each", "p50 µs", "p99 µs", "syncs each", "disk bytes each")
USER, PASSWORD = "site", "secret"
# The first line is for the anonymous client with which lib.cluster waits for the nodes.
ACL = ("topic write nobody/#\npattern readwrite devices/%u/#\npattern read commands/%c/+\n"
       "user site\ntopic deny private/#\ntopic readwrite #\n")
MOSQUITTO = ("user root\nset_tcp_nodelay true\npassword_file %(users)s\nacl_file %(acl)s\npersistence true\n"
             "persistence_location {dir}/\nlistener {port} 127.0.0.1\n{transport}\n")
FLASHMQ = ("\nmosquitto_password_file %(users)s\nmosquitto_acl_file %(acl)s\nstorage_dir {dir}\nlisten {\n"
           "port {port}\n{transport}\ninet_protocol ip4\ninet4_bind_address 127.0.0.1\ntcp_nodelay true\n}\n")
WARMUP_S, SAMPLE_S = 0.5, 0.05
LEAVING_S = 0.2     # at the end of a run, in which the clients disconnect and delete their sessions


def disk_bytes(pid):
    """Both counters are upper bounds: wchar can include sockets, and write_bytes counts whole folios."""
    counters = dict(line.split(":") for line in pathlib.Path("/proc/%d/io" % pid).read_text("ascii").splitlines())
    return int(counters["wchar"]), int(counters["write_bytes"])


def measure(broker, row, seconds):
    """The figures of one run, or a text that says why it failed."""
    broker.over("tls" if "--tls" in ROWS[row] else "tcp")
    with counted_syncs() as count, broker, concurrent.futures.ThreadPoolExecutor() as pool:
        samples, running = [], pool.submit(subprocess.run, [
            os.path.join(BUILD, "vibemq-bench"), *ROWS[row].split(), "--json", "--duration", str(seconds),
            "--warmup", str(WARMUP_S), "--username", USER, "--password", PASSWORD,
            "--address", ",".join(broker.addresses), "--pid", ",".join(map(str, broker.pids))], stdout=subprocess.PIPE)
        while concurrent.futures.wait([running], SAMPLE_S).not_done:
            samples.append((time.monotonic(), count(), *map(sum, zip(*map(disk_bytes, broker.pids)))))
        ended = time.monotonic()
    report = json.loads(running.result().stdout)
    if running.result().returncode:
        return report.get("failure") or ", ".join("%d %s" % (report[one], one) for one in FAULTS if report.get(one))
    if "stored" in report:      # a fixed number of messages, which take too little time for the samples
        return report["stored"]["per_s"], report["stored"]["broker_us_each"]
    # Logins take an unknown time, so the steady part of the run is found from its end.
    steady, rate = [one for one in samples if LEAVING_S <= ended - one[0] <= seconds], report["published_per_s"]
    if len(steady) < 2 or not rate or "latency_us" not in report:
        return "nothing was measured; raise --seconds"
    elapsed, syncs, wchar, write_bytes = (last - first for first, last in zip(steady[0], steady[-1]))
    written = wchar if syncs and not write_bytes else min(wchar, write_bytes)       # tmpfs counts no write_bytes
    return (rate, 1e6 * report["broker"]["cpu_s"] / report["seconds"] / rate, report["latency_us"]["p50"],
            report["latency_us"]["p99"], syncs / elapsed / rate, written / elapsed / rate)


def measure_ours(build, workers, files, row, seconds):
    broker = (Replicated if row == CLUSTER_ROW else Durable)(workers)
    broker.settings, broker.plugins = {}, [{"name": "auth", "allow_anonymous": row == CLUSTER_ROW, **files}]
    with mock.patch.multiple(Daemon, binary=os.path.join(build, "vibemqd"), plugin_dir=os.path.join(build, ".libs")):
        return measure(broker, row, seconds)


def find_brokers(files):
    """Our brokers and the peers, each by its name: a function that measures it, and its version."""
    ours = {name: (functools.partial(measure_ours, build, workers, files),
                   "%s, workers: %s" % (version_of([os.path.join(build, "vibemqd"), "--version"]), workers))
            for name, build, workers in (("vibemqd", BUILD, "auto"), ("vibemqd1", BUILD, 1),
                                         ("before", os.environ.get("VMQ_OLD_BUILDDIR"), "auto")) if build}
    peers = {}
    for peer in find_mosquitto():
        peer.template = MOSQUITTO % files
        peers["mosquitto"] = functools.partial(measure, peer), version_of([peer.path, "-h"])
    for n, peer in enumerate(find_flashmq(1, 2), 1):
        peer.template = peer.threads + FLASHMQ % files
        peers["flashmq%d" % n] = (functools.partial(measure, peer),
                                  "%s, %s" % (version_of([peer.path, "--version"]), peer.threads))
    return ours, peers


def read_options(brokers):
    parser = argparse.ArgumentParser(
        prog="./dev bench --everyday [--before COMMIT]", description=__doc__.partition(" - ")[2],
        epilog="rows, as arguments of vibemq-bench:\n" + "".join("  %-16s %s\n" % row for row in ROWS.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", default=list(ROWS), help="of those below (all)")
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="the figures are their medians (3)")
    parser.add_argument("--seconds", type=int, default=2, metavar="N", help="duration of each measurement (2)")
    parser.add_argument("--brokers", type=lambda text: text.split(","), default=list(brokers), metavar="NAME,…",
                        help="a digit in a name is the number of threads (%s)" % ",".join(brokers))
    options = parser.parse_intermixed_args()
    if not set(options.rows) <= set(ROWS) or min(options.rounds, options.seconds) < 1:
        parser.error("it needs at least one round and one second, and the rows are " + ", ".join(ROWS))
    if not set(options.brokers) <= set(brokers):
        parser.error("the brokers are %s; others need --before, or their program in the PATH" % ", ".join(brokers))
    return options


def print_line(row, name, runs):
    """Returns whether a run has failed."""
    failures = [run for run in runs if isinstance(run, str)]
    cells = [show(statistics.median(column)) for column in zip(*(run for run in runs if run not in failures))]
    cells += [""] * (len(COLUMNS) - len(cells))
    print("| %-15s | %-9s |" % (row, name), *("%*s |" % (len(title), cell) for title, cell in zip(COLUMNS, cells)),
          *("failed: " + why for why in failures), flush=True)
    return bool(failures)


def main(folder):
    files = {name: os.path.join(folder, name) for name in ("users", "acl")}
    ours, peers = find_brokers(files)
    brokers, has_failed = {**ours, **peers}, False
    options = read_options(brokers)
    pathlib.Path(files["acl"]).write_text(ACL, "ascii")
    subprocess.run(["mosquitto_passwd", "-c", "-b", files["users"], USER, PASSWORD], check=True, umask=0o077)
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    print(describe(), compiler(), *("%s: %s" % (name, brokers[name][1]) for name in options.brokers), sep="\n")
    print("\n| %-15s | %-9s | %s |\n|---|---|%s" % ("row", "broker", " | ".join(COLUMNS), "--:|" * len(COLUMNS)))
    for row in options.rows:
        names = [name for name in options.brokers if row != CLUSTER_ROW or name in ours]
        rounds = [[brokers[name][0](row, options.seconds) for name in names] for _ in range(options.rounds)]
        for name, runs in zip(names, zip(*rounds)):
            has_failed |= print_line(row, name, runs)
    return has_failed


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        sys.exit(main(temporary))
