# SPDX-License-Identifier: Apache-2.0
"""ceilings.py - ./dev bench --ceilings: the rates that three nodes could reach with enough cores

A ceiling is derived: it is the rate at which the busiest thread would need a whole core.

exports: the ceiling of one export to each target, and the bytes of a message on links and in files
logins:  the CPU time of a device that reconnects to another node with TLS, and the ceiling of password checks
"""
import argparse
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import re
import socket
import ssl
import statistics
import subprocess
import tempfile
import time
from unittest import mock

from brokers import Replicated, certificate, our_version
from lib import packet as p
from lib.control import ask
from lib.daemon import BUILD
from lib.exports import Hook, Postgres, SteeredKafka, write_file
from machine import describe
from rules import COLUMNS, QUERY, payload
from sizing import Client, print_row

WORKERS, PUBLISHERS, BURST = 8, 192, 32
CORES, DEVICES = 16, 360


def read_threads(pids):
    """Returns the µs of CPU time for each (process, thread, name)."""
    times = collections.Counter()
    for pid in pids:
        for task in pathlib.Path("/proc/%d/task" % pid).glob("*"):
            with contextlib.suppress(OSError):      # it has ended
                name = (task / "comm").read_text().strip()
                times[pid, task.name, name] = int((task / "schedstat").read_text().split()[0]) / 1000
    return times


def busiest(times, prefix=""):
    return max((us for (_, _, name), us in times.items() if name.startswith(prefix)), default=0)


def read_bytes(broker):
    """What the nodes have received from each other, and what they have written to files."""
    ports = [node.options["peer_addr"].rpartition(":")[2] for node in broker.cluster.nodes]
    links = subprocess.check_output(["ss", "-tiH", " or ".join(map("sport = :{0} or dport = :{0}".format, ports))],
                                    text=True)
    files = "".join(pathlib.Path("/proc/%d/io" % pid).read_text() for pid in broker.pids)
    return [sum(map(int, re.findall(r"\b(?:bytes_received|wchar): ?(\d+)", text))) for text in (links, files)]


def count_exported(broker):
    lines = [line for line in ask(broker.cluster.nodes[0], "exports") if "exported" in line]
    assert not any(line.get("dropped") or line.get("dead_letters") or line.get("last_error") for line in lines), lines
    return sum(line["exported"] for line in lines)


def export_burst(broker, publishers, database):
    """Returns the ceiling, and the bytes of a message."""
    pids = broker.pids + [pid for pid, in database.sql("SELECT pid FROM pg_stat_activity")]
    n = BURST * len(publishers)
    goal, old_bytes, old_times = count_exported(broker) + n, read_bytes(broker), read_threads(pids)
    for client, burst in publishers:
        client.socket.sendall(burst)
    for client, _ in publishers:
        assert client.read(4 * BURST)[::4] == b"\x40" * BURST
    while count_exported(broker) < goal:
        time.sleep(0.1)
    times = read_threads(pids) - old_times
    assert busiest(times, "export") > 0, times
    in_turns = busiest(times, "export") + busiest(times, "postgres")    # a sender waits for its COPY
    return [1e6 * n / max(busiest(times), in_turns),
            *((new - old) / n for new, old in zip(read_bytes(broker), old_bytes))]


def measure_export(export, database, n_rounds):
    database.sql("DROP TABLE IF EXISTS out")
    broker = Replicated(WORKERS)
    broker.plugins = [{"name": "export", "to": [{"name": "out", "topics": ["in/+"], **export}]}]
    with broker, contextlib.ExitStack() as stack:
        publishers = [(Client(stack, broker.addresses[i % 3], "device-%d" % i, True),
                       b"".join(p.publish(4, "in/%d" % i, payload(i * BURST + k), 1, k + 1) for k in range(BURST)))
                      for i in range(PUBLISHERS)]
        rounds = [export_burst(broker, publishers, database) for _ in range(1 + n_rounds)]
    return map(statistics.median, zip(*rounds[1:]))


def measure_exports(options):
    with Postgres(settings=()) as database, SteeredKafka() as kafka, Hook() as hook:
        hook.always(204)
        table = {"postgresql": database.url, "columns": COLUMNS}
        targets = {"PostgreSQL": table, "PostgreSQL, with a rule": {**table, "select": QUERY},
                   "Kafka": {"kafka": kafka.brokers}, "Kafka, with a rule": {"kafka": kafka.brokers, "select": QUERY},
                   "InfluxDB": {"influx": hook.url}, "webhook": {"webhook": hook.url},
                   "republish, with a rule": {"republish": "out/+", "select": QUERY}}
        print("\n| target | threads | messages a second | bytes on links | in files |\n|---|--:|--:|--:|--:|")
        for name, export in targets.items():
            for n in (1,) if "republish" in export else (1, 4):
                print_row(name, str(n), *measure_export({**export, "threads": n}, database, options.rounds))
                hook.requests.clear()


def log_in(broker, shift):
    """Each device connects to the node that is `shift` places from its first one. Returns the times of the threads."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.set_ecdh_curve("prime256v1")

    def connect(i):
        address = broker.cluster.nodes[(i + shift) % 3].addresses[1]
        with tls.wrap_socket(socket.create_connection(address, 60)) as device:
            device.sendall(p.connect(4, "device-%d" % i, username="user%d" % i, password="secret", clean=False))
            assert device.recv(4) == b"\x20\2%c\0" % (shift > 0)

    before = read_threads(broker.pids)
    with concurrent.futures.ThreadPoolExecutor(DEVICES) as pool:
        list(pool.map(connect, range(DEVICES)))
    return read_threads(broker.pids) - before


def measure_logins(_options):
    broker = Replicated(CORES)
    broker.settings = {"listeners": [{"address": "127.0.0.1:0"}, {"address": "127.0.0.2:0", "tls": certificate()}],
                       "limits": {"connect_timeout": "60s"}, "log": {"connections": False}}
    with tempfile.TemporaryDirectory() as folder, mock.patch.dict(
            os.environ, VMQ_CORES=str(CORES), LD_PRELOAD=os.path.join(BUILD, "tests/fake/.libs/many_cores.so")):
        path = write_file(folder, "users", "")
        subprocess.run([os.path.join(BUILD, "vibemq-passwd"), path, "first"], input=b"secret", check=True)
        hashed = pathlib.Path(path).read_text(encoding="ascii").partition("first:")[2].split()[0]
        write_file(folder, "users", "".join("user%d:%s\n" % (i, hashed) for i in range(DEVICES)))
        broker.plugins = [{"name": "auth", "users": path, "allow_anonymous": True}]  # for the checks of Replicated
        with broker:
            log_in(broker, 0)
            hashing, cached = log_in(broker, 1), log_in(broker, 3)
    print("\n| µs for a reconnect | and for its hash | logins a second, with %d cores |\n|--:|--:|--:|" % CORES)
    print_row(cached.total() / DEVICES, (hashing.total() - cached.total()) / DEVICES, 1e6 * DEVICES / busiest(hashing))


def main():
    tables = {"exports": measure_exports, "logins": measure_logins}
    parser = argparse.ArgumentParser(prog="./dev bench --ceilings", description=__doc__.partition(": ")[2],
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tables", nargs="*", metavar="TABLE", default=list(tables), help="of those above (all)")
    parser.add_argument("--rounds", type=int, default=5, metavar="N", help="for the medians of exports (5)")
    options = parser.parse_intermixed_args()
    if not set(options.tables) <= set(tables) or options.rounds < 1:
        parser.error("--rounds must be above 0, and the tables are " + ", ".join(tables))
    print(describe(), our_version(WORKERS), sep="\n")
    for name in options.tables:
        tables[name](options)


if __name__ == "__main__":
    main()
