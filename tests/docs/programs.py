#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""programs.py - the Python programs of the guides do what their pages say

Only the port and the password are replaced. To try another paho-mqtt, run this file with a Python that has it.
"""
import contextlib
import pathlib
import re
import socket
import subprocess

from lib import packet as p
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.daemon import die_with_parent
from lib.guide import TOP
from lib.paho import paho_python
from lib.tap import run, test, within
from lib.users import PASSWORD, Guarded, login, resume, roles, write_users
from lib.wait import wait_until

PORT = free_port(socket.SOCK_STREAM)
USERS = {"admin": ["#"], "hall": ["sensors/hall/#", "config/hall"], "backend": ["orders/#"]}


def broker_of_the_guides(_):
    broker = Guarded(roles(**USERS), {
        "listeners": [{"address": "127.0.0.1:%d" % PORT}],
        "limits": {"groups": [{"name": "billing", "durable_groups": True}]}})
    write_users(broker, *USERS)
    return with_control(broker)


@contextlib.contextmanager
def running(broker, page):
    """Yields the process of the page's program, which has await_output()."""
    (text,) = re.findall(r"(?s)```python\n(.*?)```", (TOP / "docs" / page).read_text(encoding="utf-8"))
    assert text.count("1883") == text.count("PASSWORD") == 1, text
    text = text.replace("1883", str(PORT)).replace("PASSWORD", PASSWORD)
    log = pathlib.Path(broker.dir, "output")
    with log.open("w") as file, subprocess.Popen([paho_python()[0], "-u", "-c", text], stdout=file, stderr=file,
                                                 preexec_fn=die_with_parent) as process:
        process.await_output = lambda line: wait_until(lambda: line in log.read_text(), 60, log.read_text)
        try:
            yield process
        finally:
            process.kill()
    assert "Warning" not in log.read_text(), log.read_text()


def await_subscription(broker, filter):
    wait_until(lambda: filter in str(ask(broker, "subscriptions")), 60, filter)


@test
@within(180)
def the_sensor_loses_nothing_while_the_broker_is_away(broker):
    backend = resume(broker, "admin", False)
    backend.subscribed("sensors/#", qos=1)
    backend.disconnect()
    broker.stop()
    with running(broker, "clients.md") as sensor:
        await_subscription(broker.start(), "config/hall")
        broker.stop()

        # The sensor does not know this address, so the broker has to keep its configuration.
        usual, broker.settings["listeners"] = broker.settings["listeners"], [{"address": "127.0.0.1:0"}]
        login(broker.start(), "admin", "").published("config/hall", b"warmer", 1)
        broker.stop()
        broker.settings["listeners"] = usual
        broker.start()
        sensor.await_output("config/hall warmer\n")

        backend, readings = resume(broker, "admin", True), set()
        login(broker, "admin", "").published("sensors/end", b"", 1)
        is_caught_up = False
        while True:
            packet = backend.receive(60)
            backend.ack(p.PUBACK, packet.id)
            if packet.topic == "sensors/end":
                is_caught_up = True
                continue
            readings.add(int(packet.payload))
            if is_caught_up and len(readings) >= 3:
                break
        assert readings == set(range(len(readings))), readings


@test
@within(180)
def the_worker_outlasts_a_restart_and_returns_the_job_that_ends_it(broker):
    with running(broker, "queues.md") as worker:
        await_subscription(broker, "orders/#")
        broker.restart()
        shop = login(broker, "admin")
        shop.published("orders/1", b"paid", 1)
        worker.await_output("orders/1 paid\n")
        shop.published("orders/2", b"\xff", 1)
        worker.await_output("UnicodeDecodeError")
        assert worker.wait() == 1
    other = login(broker, "backend")
    other.subscribed("$share/billing/orders/#", qos=1)
    other.taken("orders/2", b"\xff", qos=1)
    other.expect_quiet()


run(given=broker_of_the_guides)
