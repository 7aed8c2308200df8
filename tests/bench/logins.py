# SPDX-License-Identifier: Apache-2.0
"""logins.py - how many clients get in when all of them log in at once

Each client has a user and an address of its own, and a password with the default hash. It tries until it is in.
The rate is compared with that of eight clients at a time, which keep the broker busy without a long queue.
"""
import argparse
import asyncio
import contextlib
import os
import random
import subprocess
import time

from lib import daemon, packet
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


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --logins", description=__doc__.partition(" - ")[2])
    parser.add_argument("--clients", type=int, default=5000, help="more than can get in during the run (5000)")
    parser.add_argument("--seconds", type=float, default=30, help="of the run (30)")
    parser.add_argument("--patience", type=float, default=30, help="seconds that a client waits for CONNACK (30)")
    parser.add_argument("--pause", type=float, default=10, help="mean seconds before it tries again (10)")
    options = parser.parse_args()
    if min(vars(options).values()) <= 0 or options.clients > 60000:
        parser.error("it needs positive numbers, and at most 60000 clients")
    print(describe())
    users = range(N_CALM + options.clients)
    with make_broker(len(users)) as broker:
        calm = asyncio.run(measure("eight at a time", broker, users[:N_CALM], 8, options))
        storm = asyncio.run(measure("all at once", broker, users[N_CALM:], options.clients, options))
        asyncio.run(measure("returning clients", broker, users[:N_CALM], 8, options))
    print("%d clients get %.0f %% of the rate that the hash allows" % (options.clients, calm and 100 * storm / calm))


main()
