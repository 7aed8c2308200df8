#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""backups.py - the backup that a release has made is restored, with every message, user and ban"""
import lzma
import os

from lib import backups
from lib.control import vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import run
from released.releases import RECORD, for_releases, path


def new_broker(_=None):
    return backups.with_users(with_control(Daemon({"limits": backups.LIMITS})))


def record(release):
    with new_broker() as broker:
        backups.fill([broker])
        backups.fill_users(broker)
        vibemqctl(broker, "backup", os.path.join(broker.dir, "backup"))
        with lzma.open(path(release, "backup.xz"), "wb") as file:
            file.write(backups.read(os.path.join(broker.dir, "backup")))


@for_releases("backup.xz")
def a_backup_is_restored(broker, release):
    if RECORD:
        record(release)
    with lzma.open(path(release, "backup.xz")) as file:
        line = backups.summary(broker, "restore", backups.write(broker.dir, "backup", file.read()))
    assert line.items() >= (backups.COUNTS | backups.USER_COUNTS).items()
    backups.check([broker])
    backups.check_users([broker])


run(given=new_broker)
