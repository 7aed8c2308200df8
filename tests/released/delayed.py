#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""delayed.py - delayed messages that a release has stored keep their time, terms and sender"""
import contextlib
import lzma
import os
import time

from lib import backups
from lib.clock import set_clock, with_clock
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.delayed import vibemqctl, waiting
from lib.tap import run
from released.releases import RECORD, for_releases, path

DUE = 1830000000
PROPERTIES = {"content_type": "text/plain", "correlation_data": b"42"}


def new_broker():
    """Its clock says that the messages are due in 1000 s."""
    broker = with_clock(with_control(Daemon()))
    set_clock(broker, DUE - 1000 - int(time.time()))
    return broker


def record(archive):
    with new_broker() as broker:
        broker.client("shop", username="ann").published("$delayed/%d/cmd/7" % DUE, b"start", 2, retain=True,
                                                        properties={**PROPERTIES, "message_expiry_interval": 5000})
        ask(broker, "publish", topic="cmd/8", delay_s=9000)
        vibemqctl(broker, "backup", os.path.join(broker.dir, "backup"))
        with lzma.open(archive, "wb") as file:
            file.write(backups.read(os.path.join(broker.dir, "backup")))


@for_releases("delayed-backup.xz")
def delayed_messages_are_restored(release):
    if RECORD:
        record(path(release, "delayed-backup.xz"))
    with new_broker() as broker, lzma.open(path(release, "delayed-backup.xz")) as file:
        vibemqctl(broker, "restore", backups.write(broker.dir, "backup", file.read()))
        line, = waiting(broker, user="ann")
        assert line["client"] == "shop" and line["retained"] and line["id"].startswith("%012x" % (DUE * 1000)), line
        device = broker.client("device")
        device.subscribed("#", qos=2)
        set_clock(broker, DUE + 1 - int(time.time()))
        got = device.expect_publish("cmd/7", b"start", qos=2).properties
        assert 4000 < got.pop("message_expiry_interval") <= 5000 and got == PROPERTIES, got
        line, = waiting(broker)
        assert (line["topic"], line["qos"]) == ("cmd/8", 0) and "operator" in line, line


run(given=lambda _: contextlib.nullcontext())
