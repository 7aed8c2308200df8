#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""commands.py - the listings of docs/commands.md work; only addresses and paths are replaced"""
import json
import os
import re
import shlex
import shutil
import subprocess

from lib import calls, packet as p
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.exports import Postgres, write_file
from lib.guide import TOP
from lib.tap import run, skip, test, within
from lib.users import LASTING, write
from lib.wait import wait_until
from lib.web import TOKEN, Broker

PAGE = (TOP / "docs/commands.md").read_text(encoding="utf-8")


def listing(heading, language):
    """The first one below the heading."""
    return re.search(r"(?ms)^## %s\n.*?^```%s\n(.*?)^```" % (heading, language), PAGE)[1]


def configured(*listings):
    broker = with_control(Daemon())
    os.mkdir(os.path.join(broker.dir, "conf.d"))
    for i, text in enumerate(listings):
        text = text.replace("/etc/vibemq/db.password", write(broker, "db.password", "not needed"))
        write_file(broker.dir, "conf.d/%d.yaml" % i,
                   text.replace("name: persist", "name: persist\n    path: %s/journal" % broker.dir))
    return broker


def shell_lines(heading):
    return [shlex.split(line, comments=True) for line in listing(heading, "sh").splitlines()]


def publish(broker, heading):
    if not shutil.which("mosquitto_pub"):
        skip("mosquitto_pub is not installed")
    host, port = broker.addresses[0]
    subprocess.run([*shell_lines(heading)[0], "-h", host, "-p", str(port)], check=True)


def device(broker, name, *filters, present=0):
    client = broker.client(name, clean=False, properties=LASTING, session_present=present)
    if filters:
        client.subscribed(*filters, qos=1)
    return client


@test
def a_command_waits_for_its_device_and_gets_the_receipt_of_the_page():
    topic, shown = re.search(r"(?m)^    (\$receipts/\S+)\n    (.*)", PAGE).groups()
    with configured(listing("Receipts", "yaml")) as broker:
        book = device(broker, "book", "$receipts/+/cmd/#")
        device(broker, "charger7", "cmd/7").disconnect()
        publish(broker, "Send a command")
        command = device(broker, "charger7", present=1).taken("cmd/7", b"start", qos=1)
        assert 0 < command.properties["message_expiry_interval"] <= 600
        receipt = book.expect(p.PUBLISH, topic=topic).payload.decode()
        assert re.sub(r"\d{13}", "", receipt) == re.sub(r"\d{13}", "", shown), receipt


@test
def the_page_has_the_outcomes_of_the_plugin():
    source = (TOP / "plugins/receipts/receipts.c").read_text(encoding="utf-8")
    outcomes = re.findall(r'\[VMQ_OUTCOME_\w+\] = "(\w+)"', source)
    assert outcomes and sorted(outcomes) == sorted(re.findall(r"(?m)^\| `(\w+)` \|", PAGE))


@test
@within(120)
def the_view_has_the_status_of_a_rollout_and_acknowledged_overrules_a_later_outcome():
    status = "The status of each command in PostgreSQL"
    with Postgres() as server, configured(listing("Receipts", "yaml"), listing(status, "yaml").replace(
            "postgresql://mqtt@localhost/fleet", server.url)) as broker:
        def await_rows(n):
            wait_until(lambda: ask(broker, "exports")[0].get("exported") == n, 30, broker.log)
            return dict(server.sql(listing("Firmware rollouts", "sql")))
        good, picky = (device(broker, name, "firmware/#") for name in ("good", "picky"))
        device(broker, "away", "firmware/#").disconnect()
        publish(broker, "Firmware rollouts")
        good.acknowledged(good.expect(p.PUBLISH))
        picky.ack(p.PUBACK, picky.expect(p.PUBLISH).id, 0x80)
        wait_until(lambda: ask(broker, "exports")[0].get("exported"), 30, broker.log)
        server.sql(listing(status, "sql"))
        assert await_rows(2) == {"acknowledged": 1, "refused": 1}
        publish(broker, "Firmware rollouts")
        good.ack(p.PUBACK, good.expect(p.PUBLISH).id, 0x80)
        picky.acknowledged(picky.expect(p.PUBLISH))
        broker.client("away").disconnect()
        assert await_rows(6) == {"acknowledged": 2, "session_ended": 1}


@test
def the_request_of_the_page_gets_its_reply():
    if not shutil.which("curl"):
        skip("curl is not installed")
    broker = Broker()
    broker.options["tokens"] = [{"name": "shop", "file": write(broker, "shop", TOKEN),
                                 "rights": ["change", "payloads"]}]
    with broker:
        charger = calls.device(broker)
        command = listing("Request and reply", "sh").replace("127.0.0.1:9883", broker.logged(r"http://([\d.]+:\d+)")[1])
        with subprocess.Popen(command, shell=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                              env={"PATH": os.environ["PATH"], "TOKEN": TOKEN}) as curl:
            calls.reply(charger, calls.take(charger))
            assert json.load(curl.stdout)["items"][1]["payload"] == "START"


@test
def the_rollout_of_the_page_is_counted_and_then_withdrawn():
    with configured(listing("Receipts", "yaml")) as broker:
        device(broker, "charger7", "firmware/#").disconnect()
        publish(broker, "Firmware rollouts")
        broker.await_idle()
        for (_, *words), n_left in zip(shell_lines("Withdraw"), (1, 0), strict=True):
            assert "charger7" in vibemqctl(broker, *words)
            assert ask(broker, "client", client="charger7")[0]["queued"] == n_left


@test
def the_delayed_command_of_the_page_is_listed_and_cancelled():
    with configured(listing("Receipts", "yaml")) as broker:
        publish(broker, "Send a command later")
        (_, *listed), (_, *cancel) = shell_lines("Send a command later")[1:]
        assert "cmd/7" in vibemqctl(broker, *listed)
        vibemqctl(broker, *cancel)
        assert not ask(broker, "delayed")


run()
