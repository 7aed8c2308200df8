# SPDX-License-Identifier: Apache-2.0
"""rights.py - what it costs that an HTTP service or PostgreSQL decides on topics

pairs: QoS 1 pairs with cached answers, beside the same with an ACL file; the medians of runs that take turns.
postgresql: the same with cached rights from PostgreSQL.
storm: clients with a stored subscription reconnect at once, and each answer of the service takes some time.
"""
import argparse
import asyncio
import contextlib
import json
import multiprocessing
import os
import re
import socket
import statistics
import subprocess
import time

from brokers import LIMITS
from lib import daemon, packet
from lib.exports import Postgres
from lib.users import roles, write
from machine import describe

ALLOW = b'HTTP/1.1 200 OK\r\nContent-Length: 18\r\n\r\n{"result":"allow"}'
MAX_CONNECTIONS = 32


class Service:
    """Allows everything after `delay` seconds. It has a process of its own, so that the clients do not delay it."""

    def __init__(self):
        self.delay, self.n_answers, self.most_open = (multiprocessing.RawValue(kind, 0) for kind in "dii")
        self.n_open = 0
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.url = "http://127.0.0.1:%d/" % listener.getsockname()[1]
            multiprocessing.Process(target=lambda: asyncio.run(self.listen(listener)), daemon=True).start()

    async def listen(self, listener):
        await (await asyncio.start_server(self.serve, sock=listener)).serve_forever()

    async def serve(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, OSError):
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                await reader.readexactly(int(re.search(rb"(?i)content-length: (\d+)", head)[1]))
                self.n_open += 1
                self.most_open.value = max(self.most_open.value, self.n_open)
                await asyncio.sleep(self.delay.value)
                self.n_open -= 1
                self.n_answers.value += 1
                writer.write(ALLOW)


def make_broker(service, asks, **options):
    broker = daemon.Daemon({"workers": "auto", "limits": LIMITS, "log": {"connections": False}})
    http = {"url": service.url, "max_connections": MAX_CONNECTIONS, **options}
    broker.settings["plugins"] = [{"name": "auth", "sources": [{"http": http}]}]
    if asks:
        http["rights_url"] = service.url
    else:
        broker.settings["plugins"][0]["acl"] = write(broker, "acl", roles(bench=["#"]))
    return broker


def make_database_broker(db, asks):
    broker = daemon.Daemon({"workers": "auto", "limits": LIMITS, "log": {"connections": False}})
    source = {"url": db.url, "hash": "sha256", "login_query": "SELECT password_hash FROM users WHERE name = $username"}
    broker.settings["plugins"] = [{"name": "auth", "sources": [{"postgresql": source}]}]
    if asks:
        source["rights_query"] = "SELECT permission, action, topic FROM rights WHERE name = $username"
    else:
        broker.settings["plugins"][0]["acl"] = write(broker, "acl", roles(bench=["#"]))
    return broker


def run_pairs(broker, options):
    with broker:
        report = json.loads(subprocess.run(
            [os.path.join(daemon.BUILD, "vibemq-bench"), "pairs", "-q", "1", "-w", "16", "-u", "bench", "--password",
             "x", "-d", str(options.seconds), "-a", "%s:%d" % broker.addresses[0], "-p", str(broker.process.pid), "-j"],
            check=True, stdout=subprocess.PIPE).stdout)
    return report["delivered_per_s"], report["broker"]["us_per_delivery"]


def compare_pairs(cached, make, options):
    """make(asks) returns a broker."""
    rounds = [[run_pairs(make(asks), options) for asks in (False, True)] for _ in range(options.rounds)]
    medians = [[statistics.median(figures) for figures in zip(*runs)] for runs in zip(*rounds)]
    for name, (rate, cpu_us) in zip(("ACL file", cached), medians):
        print("%s: %.0f messages a second, with %.2f µs of CPU time each" % (name, rate, cpu_us))
    print("%s reach %.0f %% of the rate with an ACL file" % (cached, 100 * medians[1][0] / medians[0][0]))


def pairs(options):
    service = Service()
    compare_pairs("cached answers", lambda asks: make_broker(service, asks), options)


def postgresql(options):
    with Postgres(settings=()) as db:
        db.sql("CREATE TABLE users AS SELECT 'bench' AS name, encode(sha256('x'), 'hex') AS password_hash;"
               "CREATE TABLE rights AS SELECT 'bench' AS name, 'allow' AS permission, 'all' AS action, '#' AS topic")
        compare_pairs("cached rights from PostgreSQL", lambda asks: make_database_broker(db, asks), options)


async def attend(address, i, is_first):
    """Connects until it is let in. It returns when a message of its own has come back to it."""
    topic = "devices/%d" % i
    request = packet.connect(4, "client%d" % i, clean=False, username="user%d" % i, password="x")
    while True:
        reader, writer = await asyncio.open_connection(*address, local_addr=("127.1.%d.%d" % divmod(i, 256), 0))
        with contextlib.closing(writer):
            writer.write(request)
            if (await reader.read(4))[3:] == b"\x00":
                writer.write(packet.subscribe(4, 1, (topic, 0)) if is_first else b"")
                writer.write(packet.publish(4, topic, b"here", 0, None))
                return await reader.readuntil(b"here")
        await asyncio.sleep(1)


async def attend_all(address, n, is_first):
    await asyncio.gather(*(attend(address, i, is_first) for i in range(n)))


def storm(options):
    service = Service()
    with make_broker(service, True, cache="0s") as broker:
        asyncio.run(attend_all(broker.addresses[0], options.clients, True))
        service.delay.value, service.n_answers.value, began = options.delay / 1000, 0, time.monotonic()
        asyncio.run(attend_all(broker.addresses[0], options.clients, False))
        seconds = time.monotonic() - began
    needed = 3 * options.clients     # the login, the stored subscription, and the message
    print("%d clients are back after %.1f s; the service gave %d answers where %d are needed, at most %d at a time"
          % (options.clients, seconds, service.n_answers.value, needed, service.most_open.value))
    least_s = needed * service.delay.value / MAX_CONNECTIONS
    print("that is %.0f %% of what max_connections allows" % (100 * least_s / seconds))


def main():
    rows = {"pairs": pairs, "postgresql": postgresql, "storm": storm}
    parser = argparse.ArgumentParser(prog="./dev bench --rights", description=__doc__.partition(" - ")[2],
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="pairs, postgresql or storm (all)")
    parser.add_argument("--rounds", type=int, default=5, help="of pairs (5)")
    parser.add_argument("--seconds", type=float, default=3, help="of each run of pairs (3)")
    parser.add_argument("--clients", type=int, default=5000, help="of the storm (5000)")
    parser.add_argument("--delay", type=float, default=50, help="milliseconds for each answer in the storm (50)")
    options = parser.parse_args()
    if not set(options.rows) <= set(rows):
        parser.error("a row is pairs, postgresql or storm")
    if min(options.rounds, options.seconds, options.clients, options.delay) <= 0 or options.clients > 60000:
        parser.error("it needs positive numbers, and at most 60000 clients")
    print(describe())
    for name in options.rows or rows:
        rows[name](options)


main()
