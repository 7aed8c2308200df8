# SPDX-License-Identifier: Apache-2.0
"""logins.py - how many clients get in when all of them log in at once

Each client has a user and an address of its own, and a password with the default hash. It tries until it is in.
The rate is compared with that of eight clients at a time, which keep the broker busy without a long queue.
Before that, a fleet with generated passwords returns from one address to a broker that has just restarted,
and a fleet with SHA-256 hashes logs in from PostgreSQL, beside the same from a password file.
"""
import argparse
import asyncio
import concurrent.futures
import contextlib
import hashlib
import os
import random
import resource
import selectors
import socket
import statistics
import subprocess
import time

from lib import daemon, packet
from lib.control import ask, with_control
from lib.exports import Postgres
from lib.users import write
from machine import describe

WELCOME = b"\x20\x02\x00\x00"
N_CALM = 200


def make_broker(n_users):
    """The users share one hash, but the broker computes it for each of them."""
    broker = daemon.Daemon({"workers": "auto", "log": {"connections": False}})
    path = os.path.join(broker.dir, "passwd")
    subprocess.run([os.path.join(daemon.BUILD, "vibemq-passwd"), "-c", path, "first"], input=b"secret", check=True,
                   capture_output=True)
    with open(path, "r+", encoding="utf-8") as file:
        hashed = file.read().split("first:")[1].split()[0]
        file.writelines("user%d:%s\n" % (i, hashed) for i in range(n_users))
    broker.settings["plugins"] = [{"name": "auth", "users": path}]
    return broker


async def try_once(address, i):
    reader, writer = await asyncio.open_connection(*address, local_addr=("127.1.%d.%d" % divmod(i, 256), 0))
    with contextlib.closing(writer):
        writer.write(packet.connect(4, "client%d" % i, username="user%d" % i, password="secret"))
        return await reader.read(4) == WELCOME


def cpu_seconds(broker):
    with open("/proc/%d/stat" % broker.process.pid, encoding="utf-8") as file:
        return sum(map(int, file.read().rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")


async def measure(name, broker, users, n_at_once, options):
    """Returns logins per second."""
    address, cpu_before = broker.addresses[0], cpu_seconds(broker)
    admitted, room, began = [], asyncio.Semaphore(n_at_once), time.monotonic()

    async def log_in(i):
        async with room:
            while True:
                with contextlib.suppress(OSError, asyncio.TimeoutError):
                    if await asyncio.wait_for(try_once(address, i), options.patience):
                        return admitted.append(i)
                await asyncio.sleep(random.uniform(0, 2 * options.pause))

    await asyncio.wait([asyncio.create_task(log_in(i)) for i in users], timeout=options.seconds)
    rate, cpu_ms = len(admitted) / (time.monotonic() - began), 1000 * (cpu_seconds(broker) - cpu_before)
    print("%s: %.0f logins a second, with %.1f ms of CPU time each" % (name, rate, cpu_ms / max(len(admitted), 1)))
    return rate


def add_device(broker, name):
    """Returns its CONNECT."""
    lines = ask(broker, "user-add", user=name, generate=True)
    password, = (line["password"] for line in lines if line["type"] == "password")
    return packet.connect(4, name, username=name, password=password, clean=False)


def connect_all(address, requests, patience):
    """Each device tries once, and stays connected. Returns the seconds until the last answer, and how many got in."""
    with selectors.DefaultSelector() as selector, contextlib.ExitStack() as sockets:
        began, n_admitted = time.monotonic(), 0
        for request in requests:
            one = sockets.enter_context(socket.socket())
            one.setblocking(False)
            one.connect_ex(address)
            selector.register(one, selectors.EVENT_WRITE, request)
        while selector.get_map() and time.monotonic() < began + patience:
            for key, _ in selector.select(1):
                selector.unregister(key.fileobj)
                with contextlib.suppress(OSError):
                    if key.data is None:
                        n_admitted += key.fileobj.recv(4)[3:] == b"\0"
                    else:
                        key.fileobj.sendall(key.data)
                        selector.register(key.fileobj, selectors.EVENT_READ)
        return time.monotonic() - began, n_admitted


def measure_fleet(options):
    """The devices have persistent sessions, and an operator has a password with the slow hash."""
    broker = with_control(daemon.Daemon({"workers": "auto", "log": {"connections": False}}))
    broker.settings["plugins"] = [{"name": "auth"}, {"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    with broker, concurrent.futures.ThreadPoolExecutor(8) as pool:
        ask(broker, "user-add", user="operator", password="secret")
        requests = list(pool.map(lambda i: add_device(broker, "device%d" % i), range(options.devices)))
        connect_all(broker.addresses[0], requests, options.patience)
        broker.stop()
        began = time.monotonic()
        broker.start()
        start_s = time.monotonic() - began
        back_s, n_admitted = connect_all(broker.addresses[0], requests, options.patience)
        print("%d devices with generated passwords: back in %.2f s after a start of %.2f s, with %.2f s of CPU time; "
              "%d refused" % (len(requests), back_s, start_s, cpu_seconds(broker), len(requests) - n_admitted))


def log_in_fleet(source, passwords, options):
    """At a new broker, which has verified no password yet. Returns logins per second, and how many were refused."""
    requests = [packet.connect(4, name, username=name, password=password) for name, password in passwords.items()]
    broker = daemon.Daemon({"workers": "auto", "log": {"connections": False}})
    broker.settings["plugins"] = [{"name": "auth", "sources": [source(broker)]}]
    with broker:
        seconds, n_admitted = connect_all(broker.addresses[0], requests, options.patience)
    return n_admitted / seconds, len(requests) - n_admitted


def measure_postgresql(options):
    passwords = {"device%d" % i: os.urandom(12).hex() for i in range(options.devices)}
    rows = [(name, salt := os.urandom(8).hex(), hashlib.sha256((password + salt).encode()).hexdigest())
            for name, password in passwords.items()]
    lines = "".join("%s:$emqx$sha256$suffix$%s$%s\n" % (name, salt.encode().hex(), hashed)
                    for name, salt, hashed in rows)
    with Postgres(settings=()) as db:
        db.sql("CREATE TABLE devices (name text PRIMARY KEY, salt text, password_hash text);"
               "INSERT INTO devices VALUES %s; ANALYZE devices" % ", ".join(map(str, rows)))
        table = {"url": db.url, "hash": "sha256",
                 "login_query": "SELECT password_hash, salt FROM devices WHERE name = $username"}
        sources = {"a password file": lambda broker: {"users": write(broker, "passwd", lines)},
                   "PostgreSQL": lambda _: {"postgresql": table}}
        rounds = [[log_in_fleet(one, passwords, options) for one in sources.values()] for _ in range(options.rounds)]
    medians = []
    for name, runs in zip(sources, zip(*rounds)):
        rates, refusals = zip(*runs)
        medians.append(statistics.median(rates))
        print("%d devices with SHA-256 in %s: %.0f logins a second; %d refused in %d rounds"
              % (len(rows), name, medians[-1], sum(refusals), len(runs)))
    print("PostgreSQL reaches %.0f %% of the rate with a password file" % (100 * medians[1] / medians[0]))


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --logins", description=__doc__.partition(" - ")[2])
    parser.add_argument("--clients", type=int, default=5000, help="more than can get in during the run (5000)")
    parser.add_argument("--seconds", type=float, default=30, help="of the run (30)")
    parser.add_argument("--patience", type=float, default=30, help="seconds that a client waits for CONNACK (30)")
    parser.add_argument("--pause", type=float, default=10, help="mean seconds before it tries again (10)")
    parser.add_argument("--devices", type=int, default=10000, help="of each fleet (10000)")
    parser.add_argument("--rounds", type=int, default=3, help="of the comparison with PostgreSQL (3)")
    only = parser.add_mutually_exclusive_group()
    for name in "--only-fleet", "--only-postgresql":
        only.add_argument(name, action="store_true", default=argparse.SUPPRESS, help="measure nothing else")
    options = parser.parse_args()
    if min(vars(options).values()) <= 0 or options.clients > 60000:
        parser.error("it needs positive numbers, and at most 60000 clients")
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if options.devices + 100 > most:
        parser.error("a process may open only %d files: raise ulimit -Hn, or lower --devices" % most)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    print(describe())
    if "only_postgresql" not in options:
        measure_fleet(options)
    if "only_fleet" not in options:
        measure_postgresql(options)
    if "only_fleet" in options or "only_postgresql" in options:
        return
    users = range(N_CALM + options.clients)
    with make_broker(len(users)) as broker:
        calm = asyncio.run(measure("eight at a time", broker, users[:N_CALM], 8, options))
        storm = asyncio.run(measure("all at once", broker, users[N_CALM:], options.clients, options))
        asyncio.run(measure("returning clients", broker, users[:N_CALM], 8, options))
    print("%d clients get %.0f %% of the rate that the hash allows" % (options.clients, calm and 100 * storm / calm))


main()
