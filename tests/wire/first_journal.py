#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""first_journal.py - the journal of the first version can still be read

tests/data/journal-1.tar.gz is a folder that the first version of vibemqd has written. It never changes after the
release. Until then, `VMQ_WRITE=1` writes it again: see tests/data/README.md.
"""
import contextlib
import os
import tarfile

from lib import packet as p
from lib.daemon import Daemon
from lib.tap import run, test

ARCHIVE = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "tests", "data", "journal-1.tar.gz")
FOREVER = 0xFFFFFFFF
PROPERTIES = {"content_type": "text/plain", "response_topic": "r", "correlation_data": b"\0\1",
              "payload_format_indicator": 1, "user_property": [("a", "b"), ("a", "c")]}


def connect(broker, name, **how):
    return broker.client(name, clean=False, username="user", properties={"session_expiry_interval": FOREVER}, **how)


def write(broker):
    """Something of every kind that a journal has."""
    writer, reader = connect(broker, "writer"), connect(broker, "reader")
    reader.subscribed("q/+", "$share/group/s", "gone", qos=2, properties={"subscription_identifier": 7})
    reader.unsubscribed("gone")
    writer.published("kept", b"old", 1, retain=True)
    writer.published("kept", b"new", 1, retain=True, properties=PROPERTIES)
    writer.published("cleared", b"x", 1, retain=True)
    writer.published("cleared", b"", 1, retain=True)
    for i in range(4):
        writer.published("q/%d" % i, b"%d" % i, 1 + i % 2, properties=PROPERTIES)
    for i in range(4):      # their packet identifiers are 1 to 4
        reader.expect_publish("q/%d" % i, b"%d" % i, id=i + 1)
    reader.ack(p.PUBACK, 1)
    reader.ack(p.PUBREC, 2)
    reader.expect(p.PUBREL, id=2)
    reader.disconnect()
    writer.published("q/waits", b"x" * 5000, 1)
    writer.published("s", b"shared", 1)
    writer.expect_ack(p.PUBREC, writer.publish("q/twice", b"once", 2, id=9))


@contextlib.contextmanager
def broker_on_disk(_):
    broker = Daemon()
    folder = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [{"name": "persist", "path": folder, "file_size": "64KiB"}]
    if "VMQ_WRITE" in os.environ:
        with broker:
            write(broker)
            broker.kill()
            os.unlink(os.path.join(folder, "lock"))
            with tarfile.open(ARCHIVE, "w:gz") as archive:
                archive.add(folder, "journal")
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(broker.dir)
    with broker:
        yield broker


@test
def the_journal_of_the_first_version_is_read(broker):
    reader = connect(broker, "reader", session_present=1)
    reader.expect(p.PUBREL, id=2)
    for i in (2, 3):
        packet = reader.expect_publish("q/%d" % i, b"%d" % i, qos=1 + i % 2, dup=1, id=i + 1)
        assert packet.properties == dict(PROPERTIES, subscription_identifier=[7]), packet.properties
    reader.taken("q/waits", b"x" * 5000, qos=1)
    last = [reader.expect(p.PUBLISH) for _ in range(2)]     # one waits for the journal, one in the group's queue
    assert {(m.topic, m.payload, m.qos) for m in last} == {("q/twice", b"once", 2), ("s", b"shared", 1)}
    for packet in last:
        reader.acknowledged(packet)
    writer = connect(broker, "writer", session_present=1)
    writer.publish("q/twice", b"once", 2, id=9, dup=True)
    writer.expect_ack(p.PUBREC, 9)
    reader.expect_quiet()
    other = broker.client()
    other.subscribed("#", qos=1)
    packet = other.taken("kept", b"new", qos=1, retain=1)
    assert packet.properties == PROPERTIES, packet.properties
    other.expect_quiet()


run(given=broker_on_disk)
