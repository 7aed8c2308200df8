#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""mosquittodb2vibemq.py - clients continue at vibemqd with the sessions that they had at mosquitto"""
import contextlib
import os
import runpy
import struct
import subprocess
import sys
import tracemalloc

from lib import mosquitto
from lib import packet as p
from lib.journal import broker_on_disk, run_program
from lib.tap import run, skip, test

PROGRAM = os.path.join(os.environ.get("VMQ_TOP_SRCDIR", os.getcwd()), "contrib/mosquitto2vibemq/mosquittodb2vibemq")
BINARY = b"\0\xff binary"
PROPERTIES = {"content_type": "text/plain", "user_property": [("a", "b")]}
EXPIRY = {"session_expiry_interval": 1000}
CLIENT, HEADER_BYTES = 6, 23


@contextlib.contextmanager
def broker_with_persistence(_):
    if mosquitto.PROGRAM is None:
        skip("mosquitto is not installed")
    with mosquitto.Mosquitto("allow_anonymous true", "persistence true") as broker:
        yield broker


def translate(file, *options, status=0):
    done = subprocess.run([sys.executable, PROGRAM, *options, file], capture_output=True, text=True, timeout=60,
                          check=False)
    assert done.returncode == status, done
    return done.stderr if status else done.stdout


@contextlib.contextmanager
def successor(broker, change=lambda data: data, *options):
    """Stops mosquitto, and starts a vibemqd with what its file says after a change."""
    broker.stop()
    with open(broker.path("mosquitto.db"), "rb") as file:
        data = change(file.read())
    with open(broker.path("changed.db"), "wb") as file:
        file.write(data)
    os.mkdir(broker.path("journal"))
    run_program("load", broker.path("journal"), translate(broker.path("changed.db"), *options))
    with broker_on_disk(broker.path("journal")) as daemon:
        yield daemon


def write(broker):
    first = broker.client("first", 4, clean=False)
    first.subscribed("q/+", qos=2)
    second = broker.client("second", 5, clean=False, username="user", properties=EXPIRY)
    second.subscribed("q/#", qos=1, properties={"subscription_identifier": 300})
    broker.client("nameless", 4, clean=False)     # mosquitto 2.0.11 stores the name of the client before
    writer = broker.client("writer", 5)
    writer.published("kept", b"old", 1, retain=True)
    writer.published("kept", BINARY, 1, retain=True, properties=PROPERTIES)
    for i in range(3):      # their packet identifiers are 1 to 3
        writer.published("q/%d" % i, b"%d" % i, 1 + i % 2, properties=PROPERTIES)
    for i in range(3):
        first.expect_publish("q/%d" % i, b"%d" % i, id=i + 1)
        second.taken("q/%d" % i, b"%d" % i)
    first.ack(p.PUBACK, 1)
    first.ack(p.PUBREC, 2)
    first.expect(p.PUBREL, id=2)
    first.disconnect()
    second.disconnect()
    writer.published("q/waits", BINARY, 2, properties=PROPERTIES)


def expect_everything(broker):
    first = broker.client("first", 4, clean=False, session_present=1)
    first.expect(p.PUBREL, id=2)
    first.expect_publish("q/2", b"2", qos=1, dup=1, id=3)
    first.taken("q/waits", BINARY, qos=2)
    second = broker.client("second", 5, clean=False, username="user", properties=EXPIRY, session_present=1)
    packet = second.taken("q/waits", BINARY, qos=1)
    assert packet.properties == dict(PROPERTIES, subscription_identifier=[300]), packet.properties
    broker.client("nameless", 4, clean=False, session_present=1)
    other = broker.client()
    other.subscribed("+", qos=1)
    assert other.taken("kept", BINARY, qos=1, retain=1).properties == PROPERTIES
    other.published("q/live", b"live", 1)
    for client in (first, second):
        client.taken("q/live", b"live", qos=1)
        client.expect_quiet()
    other.expect_quiet()


@test
def sessions_and_messages_are_continued(broker):
    write(broker)
    with successor(broker) as daemon:
        expect_everything(daemon)


def to_version_5(data):
    """The older format has neither ports nor user names."""
    found, at = data[:19] + struct.pack(">I", 5), HEADER_BYTES
    while at < len(data):
        kind, size = struct.unpack(">II", data[at:at + 8])
        chunk = data[at + 8:at + 8 + size]
        if kind == CLIENT:
            length, = struct.unpack(">H", chunk[14:16])
            chunk = chunk[:16] + chunk[24:24 + length]
        found += struct.pack(">II", kind, len(chunk)) + chunk
        at += 8 + size
    return found


@test
def the_older_format_is_read(broker):
    client = broker.client("client", 4, clean=False, username="user")
    client.subscribed("a", qos=1)
    client.disconnect()
    broker.client("writer").published("a", b"x", 1)
    with successor(broker, to_version_5) as daemon:
        daemon.client("client", 4, clean=False, session_present=1).taken("a", b"x", qos=1)


@test
def a_qos_2_message_that_was_accepted_is_delivered_once(broker):
    reader = broker.client("reader", 4, clean=False)
    reader.subscribed("a/#", qos=2)
    reader.disconnect()
    writer = broker.client("writer", 4, clean=False)
    id = writer.publish("a/b", b"once", 2, retain=True)
    writer.expect_ack(p.PUBREC, id)
    with successor(broker) as daemon:
        writer = daemon.client("writer", 4, clean=False, session_present=1)
        writer.publish("a/b", b"once", 2, id=id, dup=True, retain=True)
        writer.expect_ack(p.PUBREC, id)
        writer.ack(p.PUBREL, id)
        writer.expect(p.PUBCOMP, id=id)
        reader = daemon.client("reader", 4, clean=False, session_present=1)
        reader.taken("a/b", b"once", qos=2, retain=0)
        reader.expect_quiet()
        other = daemon.client()
        other.subscribed("#", qos=2)
        other.taken("a/b", b"once", qos=2, retain=1)


@test
def sessions_belong_to_the_listener_with_the_mount_point_of_their_subscriptions(broker):
    for name, filter in (("inside", "tenant/a"), ("outside", "a")):
        client = broker.client(name, 4, clean=False)
        client.subscribed(filter, qos=1)
        client.disconnect()
    broker.stop()
    lines = translate(broker.path("mosquitto.db"), "--mount-point", "tenant/").splitlines()
    assert len(lines) == 4 and ["mount" in line for line in lines if '"type":"session"' in line].count(True) == 1, lines
    assert any('"client_id":"inside"' in line and '"mount":"tenant/"' in line for line in lines), lines


@test
def messages_that_are_left_out_are_reported(broker):
    """mosquitto stores the session of a bridge with an interval of 0."""
    client = broker.client("local.bridge", 4, clean=False)
    client.subscribed("a", qos=1)
    client.disconnect()
    broker.client("writer", 4).published("a", b"x", 1)
    broker.stop()
    with open(broker.path("mosquitto.db"), "r+b") as file:
        file.seek(file.read().index(b"local.bridge") - 16)
        file.write(bytes(4))
    done = subprocess.run([sys.executable, PROGRAM, broker.path("mosquitto.db")], capture_output=True, text=True,
                          check=True)
    assert '1 messages for "local.bridge" are left out' in done.stderr and "local.bridge" not in done.stdout, done


def warnings(file, *options):
    return subprocess.run([sys.executable, PROGRAM, *options, file], capture_output=True, text=True, check=True).stderr


@test
def a_bridge_gets_a_session_only_if_no_other_matches(broker):
    for name in "local.old.up", "local.new.up":
        client = broker.client(name, 4, clean=False)
        client.subscribed("a", qos=1)
        client.disconnect()
    broker.client("writer", 4).published("a", b"x", 1)
    broker.stop()
    file = broker.path("mosquitto.db")
    assert '"client_id":"bridge.up"' in translate(file, "--bridge", "local.new.*", "up")
    assert '"session"' not in translate(file, "--bridge", "local.*.up", "up")
    assert warnings(file, "--bridge", "local.*.up", "up").count("1 messages for") == 2


@test
def a_file_that_ends_after_a_chunk_causes_a_warning(broker):
    broker.client("writer", 4).published("a", b"x", 1, retain=True)
    broker.stop()
    file = broker.path("mosquitto.db")
    assert warnings(file) == ""
    os.truncate(file, os.path.getsize(file) - 16)
    assert "1 messages are left out" in warnings(file)


@test
def a_file_that_cannot_be_read_is_refused(broker):
    write(broker)
    broker.stop()
    with open(broker.path("mosquitto.db"), "rb") as file:
        data = file.read()
    for wrong, why in ((data[1:], "it is not a mosquitto.db"), (data[:-3], "it ends within a chunk"),
                       (data[:22] + b"\4" + data[23:], "it has version 4")):
        with open(broker.path("wrong.db"), "wb") as file:
            file.write(wrong)
        assert why in translate(broker.path("wrong.db"), status=2)


@test
def the_rest_of_the_file_is_not_copied_for_each_chunk(_):
    chunks, data = runpy.run_path(PROGRAM)["chunks"], (struct.pack(">II", 2, 1000) + bytes(1000)) * 1000
    tracemalloc.start()
    n = sum(1 for _ in chunks(data))
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert n == 1000 and peak < len(data) / 2, (n, peak)


run(given=broker_with_persistence)
