#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""journal_format.py - journals that a later version of the broker has written to"""
import contextlib
import pathlib
import struct

from lib.daemon import Daemon
from lib.journal import run_program
from lib.tap import run, test

BLOCK = 4096
HEAD = struct.Struct("<4sI8Q")      # see plugins/persist/commit.h
LATER_RECORD = bytes([18, 0, 4, 100, 1, 2])
LATER_FIELD = bytes([18, 0, 7, 0, 99, 4]) + b"new"


@contextlib.contextmanager
def stopped_broker(one):
    """Its journal has a retained message."""
    broker = Daemon(one.config)
    broker.folder = pathlib.Path(broker.dir, "journal")
    broker.settings["plugins"] = [{"name": "persist", "path": broker.folder}]
    with broker:
        broker.client().published("old", b"kept", 1, retain=True)
        broker.stop()
        yield broker


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def append(folder, unit, magic=b"VMQ1"):
    """Writes a commit behind the last one of a log that has one segment."""
    path, = (path for path in folder.glob("*.wal") if path.read_bytes().startswith(b"VMQ1"))
    data = path.read_bytes()
    end = BLOCK + max(at for at in range(0, len(data), BLOCK) if data.startswith(b"VMQ1", at))
    commit = HEAD.pack(magic, 0, HEAD.size + 4 + len(unit), 1, end, 1, end, 1, 0, 1000)
    commit += struct.pack("<I", len(unit)) + unit
    with open(path, "r+b") as file:
        file.seek(end)
        file.write(magic + struct.pack("<I", crc32c(magic + commit[8:])) + commit[8:])


def files(folder):
    return {path.name: path.read_bytes() for path in folder.glob("*.wal")}


def expect_refusal(broker):
    before = files(broker.folder)
    assert broker.spawn().wait_exit() == 1
    assert broker.logged("was written by a later version"), broker.log()
    assert "later version" in run_program("check", broker.folder, status=1)
    assert files(broker.folder) == before


@test
def what_may_be_skipped_is_skipped(broker):
    session = bytes([1, 7, 0, 0, 60, 2]) + b"c" + bytes(3)
    append(broker.folder, b"\2" + LATER_RECORD + session + LATER_FIELD + LATER_RECORD)
    broker.start()
    assert broker.logged("restored: 1 sessions, 1 retained messages"), broker.log()


@test
def a_unit_of_a_later_version_is_refused_before_anything_is_written(broker):
    append(broker.folder, b"\5" + LATER_RECORD)
    expect_refusal(broker)


@test
def a_commit_of_a_later_version_is_refused_before_anything_is_written(broker):
    append(broker.folder, b"\2", magic=b"VMQ2")
    expect_refusal(broker)


run(given=stopped_broker)
