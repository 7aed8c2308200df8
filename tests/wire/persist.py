#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""persist.py - the journal on disk: its folder, its lock, and what happens when the disk fails"""
import contextlib
import os
import re
import shutil
import signal
import subprocess

from lib import packet as p
from lib.daemon import Daemon, die_with_parent
from lib.machine import need_namespaces, unshare
from lib.mqtt import Closed
from lib.tap import reason_codes, run, test
from lib.wait import wait_until

BLOCK = 4096
PAYLOAD = b"x" * 30000


@contextlib.contextmanager
def broker_on_disk(one):
    """Its files are so small that a few messages fill one."""
    broker = Daemon(one.config)
    broker.folder = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [{"name": "persist", "path": broker.folder, "file_size": "128KiB",
                                    "clean_after": "64KiB"}]
    with broker:
        yield broker


def crash(broker):
    broker.kill()
    broker.start()


def retained(broker):
    """What a new subscriber gets, by topic."""
    client = broker.client("reader")
    client.subscribed("#")
    client.publish("end", b"")
    messages = {}
    while (packet := client.receive()).topic != "end":
        messages[packet.topic] = packet.payload
    client.disconnect()
    return messages


@test
def what_was_acknowledged_survives_a_crash(broker):
    sent = {}
    for i in range(20):     # several files
        sent["t/%d" % i] = PAYLOAD
        broker.client().published("t/%d" % i, PAYLOAD, 1, retain=True)
        if i % 7 == 0:
            crash(broker)
            assert retained(broker) == sent
    assert len(os.listdir(broker.folder)) > 3


def tell_to_stop():
    """The signal waits for the daemon."""
    die_with_parent()
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    os.kill(os.getpid(), signal.SIGTERM)


@test
def a_broker_can_be_stopped_while_it_reads_the_journal(broker):
    for i in range(20):     # several files
        broker.client().published("t/%d" % i, PAYLOAD, 1, retain=True)
    broker.stop()
    assert broker.spawn(prepare=tell_to_stop).wait_exit() == 0, broker.log()
    assert not broker.logged("restored:|KiB in") and broker.logged("told to stop before the start"), broker.log()
    broker.start()
    assert len(retained(broker)) == 20


def size(folder):
    """Files may be removed meanwhile."""
    n = 0
    for entry in os.scandir(folder):
        with contextlib.suppress(FileNotFoundError):
            n += entry.stat().st_size
    return n


@test
def space_is_used_again(broker):
    client = broker.client()
    client.published("old", b"old", 1, retain=True)
    for i in range(100):    # 3 MB
        client.published("new", PAYLOAD + b"%d" % i, 1, retain=True)

    for _ in range(1000):       # files are removed after a commit
        if size(broker.folder) < 3 << 19:
            break
        client.published("old", b"old", 1, retain=True)
    else:
        raise AssertionError("many files: %s" % os.listdir(broker.folder))
    crash(broker)
    assert retained(broker) == {"old": b"old", "new": PAYLOAD + b"99"}


@test
def two_brokers_cannot_use_the_same_folder(broker):
    other = Daemon({"plugins": broker.settings["plugins"]}, "the second broker")
    try:
        assert other.spawn().wait_exit() == 1
        assert other.logged("%s is in use by process %d" % (broker.folder, broker.process.pid)), other.log()
    finally:
        other.close()
    broker.client().published("a", b"x", 1)


@test
def with_sync_1s_a_broker_that_is_stopped_loses_nothing(broker):
    broker.stop()
    broker.settings["plugins"][0]["sync"] = "1s"
    broker.start()
    broker.client().published("a", b"x", 1, retain=True)
    broker.stop()
    broker.start()
    assert retained(broker) == {"a": b"x"}


@test
def systemd_can_choose_the_folder(broker):
    broker.stop()
    del broker.settings["plugins"][0]["path"]
    os.environ["STATE_DIRECTORY"] = broker.folder + "2:/nowhere"
    try:
        broker.start()
    finally:
        del os.environ["STATE_DIRECTORY"]
    assert os.path.exists(broker.folder + "2/lock")


@test
def damage_is_reported_and_costs_only_what_is_damaged(broker):
    for topic in "abc":
        broker.client().published(topic, topic.encode() * 5000, 1, retain=True)
    broker.kill()
    path = os.path.join(broker.folder, "00000001.wal")
    with open(path, "r+b") as file:
        at = file.read().index(b"b" * 1000)
        file.seek(at)
        file.write(b"B")
    broker.start()
    found = broker.logged(r"error persist: %s: 00000001.wal is damaged from byte (\d+) to (\d+), and at least 1 changes are lost"
                          % broker.folder)
    assert found, broker.log()
    first, end = int(found[1]), int(found[2])
    assert first % BLOCK == end % BLOCK == 0 and first < at < end, found
    assert sorted(retained(broker)) == ["a", "c"]


SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


@contextlib.contextmanager
def small_disk(broker, size="2m"):
    """The broker is started again, with a file system for its journal, which nobody else sees. Yields a function that
    changes its size."""
    names = [] if os.geteuid() == 0 else ["--user"]
    need_namespaces()
    broker.stop()
    command = "mount -t tmpfs -o size=%s none %s && echo mounted && exec cat" % (size, broker.folder)
    with subprocess.Popen(unshare("--mount") + ["sh", "-c", command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          preexec_fn=die_with_parent) as owner:
        assert owner.stdout.readline() == b"mounted\n"
        enter = ["nsenter", "--mount", "--target=%d" % owner.pid] + (names and names + ["--preserve-credentials"])
        script = os.path.join(broker.dir, "with-small-disk")
        with open(script, "w", encoding="utf-8") as file:
            file.write('#!/bin/sh\nexec %s %s "$@"\n' % (" ".join(enter), broker.binary))
        os.chmod(script, 0o755)
        broker.binary = script
        broker.start()
        yield lambda size: subprocess.run(enter + ["mount", "-o", "remount,size=" + size, broker.folder], check=True)
        broker.kill()
        owner.stdin.close()


def is_taken(writer, topic, payload, **how):
    id = writer.publish(topic, payload, 1, **how)
    reason = writer.expect(p.PUBACK, id=id).reason
    assert reason in (0, 0x10, 0x97), reason    # 0x10: nobody has subscribed
    return reason != 0x97


@test
@reason_codes
def a_full_disk_refuses_messages_until_a_client_has_taken_some(broker):
    with small_disk(broker):
        reader, writer = broker.client("reader", **SESSION), broker.client("writer")
        reader.subscribed("a", qos=1)
        reader.disconnect()
        taken = []

        def fill(payload):
            while is_taken(writer, "a", payload):
                taken.append(payload)

        def becomes_full():
            fill(PAYLOAD[:2000])
            return broker.logged("error persist: .*: the disk is nearly full")

        fill(PAYLOAD)
        assert len(taken) > 5, len(taken)
        assert broker.logged("a message was refused, because the disk of the journal is full"), broker.log()
        # A large message may not fit before the journal is full. Smaller ones take the rest.
        wait_until(becomes_full, 10, broker.log)
        reader = broker.client("reader", session_present=1, **SESSION)
        for payload in taken:
            reader.taken("a", payload, qos=1)
        wait_until(lambda: is_taken(writer, "a", PAYLOAD), 10, "room for another message")


@test
@reason_codes
def a_full_disk_refuses_messages_also_with_sync_1s(broker):
    """Much more than the disk has space for may come before it is written for the first time."""
    broker.settings["plugins"][0]["sync"] = "1s"
    with small_disk(broker):
        writer = broker.client()
        for id in [writer.publish("t/%d" % i, PAYLOAD, 1, retain=True) for i in range(200)]:
            writer.expect(p.PUBACK, id=id)
        wait_until(lambda: not is_taken(writer, "t/0", b"x", retain=True), 10, broker.log)


def restart(broker, number):
    """Stops the broker, or kills it when it runs, or soon after its start."""
    if number % 3 == 0:
        broker.stop()
    elif number % 3 == 1:
        broker.kill()
    else:
        broker.kill()
        broker.spawn()
        wait_until(lambda: broker.logged("workers"), 10, broker.log)
        broker.kill()
    broker.start()


@test
@reason_codes
def a_broker_can_be_started_any_number_of_times_on_a_full_disk(broker):
    with small_disk(broker):
        sessions = ["session%d" % i for i in range(200)]
        for name in sessions:
            client = broker.client(name, **SESSION)
            client.subscribed(name, qos=1)
            client.disconnect()
        writer, sent = broker.client("writer"), []
        while is_taken(writer, sessions[len(sent) % 200], b"%d" % len(sent) + PAYLOAD[:3000]):
            sent.append(sessions[len(sent) % 200])
        for i in range(40):
            restart(broker, i)
        broker.settings["plugins"][0]["file_size"] = "1MiB"     # there is no space for such files
        restart(broker, 0)
        for i, name in enumerate(sent):
            client = broker.client(name, session_present=1, **SESSION)
            client.taken(name, b"%d" % i + PAYLOAD[:3000], qos=1)
            client.disconnect()
        wait_until(lambda: is_taken(broker.client(), sessions[0], b"x"), 10, "room for another message")


@test
@reason_codes
def a_broker_without_a_journal_can_be_started_on_a_full_disk(broker):
    with small_disk(broker, "64k") as resize:
        client = broker.client()
        client.subscribed("a")
        client.publish("a", b"x")
        client.expect_publish("a", b"x")
        assert not is_taken(client, "b", b"y", retain=True)
        resize("2m")
        wait_until(lambda: is_taken(client, "b", b"y", retain=True), 10, "room for a message")
        crash(broker)
        assert retained(broker) == {"b": b"y"}


@test
def a_broker_that_cannot_write_ends(broker):
    saved = broker.folder + ".saved"
    client = broker.client()
    client.published("a", b"safe", 1, retain=True)
    broker.await_idle()     # it may add files after the commit
    shutil.copytree(broker.folder, saved)
    shutil.rmtree(broker.folder)        # the open file can still be written to, but no other one opened
    with contextlib.suppress(AssertionError, Closed, OSError):
        for _ in range(10):     # more than a file
            client.published("b", PAYLOAD, 1, retain=True)
    assert broker.wait_exit() == 1
    assert broker.logged("error persist: cannot .*; the broker stops"), broker.log()
    os.rename(saved, broker.folder)
    broker.start()
    assert retained(broker) == {"a": b"safe"}


run(given=broker_on_disk)
