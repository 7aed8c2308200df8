#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""shared_copies.py - a stored copy that has the topic of one export reaches all exports that share it"""
import os
import tempfile

from lib.control import vibemqctl
from lib.exports import Exporter, Hook
from lib.journal import run_program
from lib.tap import run
from lib.wait import wait_until
from released.archives import restore
from released.releases import for_releases

N = 20  # Some are in flight, and the others wait.


def broker_in(folder, first, second):
    broker = Exporter(topics=["a/+"], webhook=first.url, batch_size=2)
    broker.exports.append({"name": "other", "topics": ["+/b"], "webhook": second.url, "batch_size": 2})
    broker.settings["plugins"].append({"name": "persist", "path": os.path.join(folder, "journal")})
    return broker


def write(folder):
    with Hook() as hook, broker_in(folder, hook, hook) as broker:
        hook.always(503)
        broker.send(*(b"%d" % i for i in range(N)), topic="a/b")
        vibemqctl(broker, "backup", os.path.join(folder, "backup"))
        broker.kill()
    assert run_program("dump", os.path.join(folder, "journal")).count('"type":"message"') == N


def check(first, second):
    wait_until(lambda: len(first.events()) >= N <= len(second.events()), 60, second.payloads)
    assert first.payloads() == [str(i) for i in range(N)]
    assert first.events() == second.events()


@for_releases("copies.tar.xz")
def both_exports_get_the_shared_copies_of_a_journal(release):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder, Hook() as first, Hook() as second:
        restore(release, "copies.tar.xz", folder, write)
        with broker_in(folder, first, second):
            check(first, second)


@for_releases("copies.tar.xz")
def both_exports_get_the_shared_copies_of_a_backup(release):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder, Hook() as first, Hook() as second:
        restore(release, "copies.tar.xz", folder, write)
        with tempfile.TemporaryDirectory(prefix="vibemq-") as empty, broker_in(empty, first, second) as broker:
            vibemqctl(broker, "restore", os.path.join(folder, "backup"))
            check(first, second)


run()
