#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""remains.py - dropped segments that an earlier version has not read yet give their receipts"""
import os
import socket
import tempfile

from lib.backlogs import backend, leave, pile_up
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.journal import run_program
from lib.outcomes import PLUGIN, Book
from lib.shelves import counter
from lib.tap import run
from lib.wait import wait_until
from released.archives import restore
from released.releases import for_releases

N, CLIENT, MOUNT = 300, "charger/7", "north/"


def broker_in(folder):
    return with_control(Daemon({
        "listeners": [{"address": "127.0.0.1:0"},
                      {"address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM), "mount_point": MOUNT}],
        "limits": {"queue_memory": "1MiB"},
        "plugins": [{**PLUGIN, "topics": ["#"]}, {"name": "persist", "path": os.path.join(folder, "journal")}]}))


def write(folder):
    with broker_in(folder) as broker:
        Book(broker).leave()
        leave(backend(broker, CLIENT, at=1, username="shop"))
        pile_up(broker, range(N), topic=MOUNT + "jobs/a")
        wait_until(lambda: counter(broker, "persist_segments") > 0, 60, "a segment")
        ask(broker, "queue-purge", queue=CLIENT, mount_point=MOUNT)
        broker.kill()
    assert "$remains/" in run_program("dump", os.path.join(folder, "journal"))


@for_releases("remains.tar.xz")
def stored_remains_name_their_outcome_and_their_receiver(release):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        restore(release, "remains.tar.xz", folder, write)
        with broker_in(folder) as broker:
            Book(broker, session_present=1).awaits("withdrawn", range(N), clientid=CLIENT, mount_point=MOUNT,
                                                   username="shop", reason="it was purged")


run()
