#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""paused_by.py - the command `client` says why a client is not read, and each of these pauses ends"""
import contextlib
import os
import pathlib
import socket
from unittest import mock

from lib import daemon, packet as p
from lib.backlogs import backend, leave
from lib.control import ask
from lib.deciding import Deciding
from lib.shelves import counter, with_shelf
from lib.tap import config, run, test, within
from lib.users import login
from lib.wait import wait_until

PICTURE = 1000000


@contextlib.contextmanager
def for_test(one):
    broker = with_shelf(daemon.for_test(one))
    broker.settings["workers"] = 2
    with contextlib.closing(Deciding()) as broker.service, mock.patch.dict(
            os.environ, VMQ_HANG_WHILE=os.path.join(broker.dir, "hang-journal"),
            VMQ_HANG_SEGMENTS_WHILE=os.path.join(broker.dir, "hang-segments"),
            ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
            LD_PRELOAD=os.path.join(daemon.BUILD, "tests", "fake", ".libs", "hanging_disk.so")):
        if broker.settings.pop("with_service", False):
            broker.settings["plugins"].append({"name": "auth", "sources": [broker.service.source()]})
        with broker:
            yield broker


@contextlib.contextmanager
def hanging(broker, what):
    path = pathlib.Path(broker.dir, "hang-" + what)
    path.touch()
    try:
        yield
    finally:
        path.unlink()


def paused_by(broker, name="source"):
    return ask(broker, "client", client=name)[0].get("paused_by")


def await_cause(broker, cause, name="source"):
    wait_until(lambda: paused_by(broker, name) == cause, 60, lambda: "%s, not %s" % (cause, paused_by(broker, name)))


def overfill_journal(broker, first):
    """A throttle acts on the message after the one that has filled its backlog."""
    first.publish("jobs/a", bytes(PICTURE), 1)
    wait_until(lambda: counter(broker, "message_payload_bytes") >= PICTURE, 60)
    first.publish("jobs/a", bytes(3000), 1)
    await_cause(broker, "journal", "first")


@test
@within(120)
@config(limits={"max_publish_rate": 1})
def the_rate_is_named(broker):
    source = broker.client("source")
    assert paused_by(broker) is None
    source.send(p.publish(5, "t", b"") * 300)
    await_cause(broker, "rate")
    broker.reload(limits={"max_publish_rate": 0})
    await_cause(broker, None)
    source.pinged()


@test
@within(120)
@config(limits={"max_publish_rate": 2, "max_journal_bytes": "64KiB"})
def the_journal_and_the_gate_are_named_also_between_pauses_for_the_rate(broker):
    leave(backend(broker))
    first, source = broker.client("first"), broker.client("source")
    small = p.publish(5, "t", b"") * 4
    with hanging(broker, "journal"):
        overfill_journal(broker, first)
        source.send(small + p.publish(5, "jobs/a", bytes(70000), 1, 1) + small + p.publish(5, "t", b"", 1, 2))
        await_cause(broker, "gate")
    source.expect(p.PUBACK, 60, id=1)
    source.expect(p.PUBACK, 60, id=2)
    await_cause(broker, None)
    await_cause(broker, None, "first")


@test
@within(120)
@config(limits={"max_journal_bytes": "64KiB"})
def a_client_that_leaves_at_the_gate_loses_nothing(broker):
    leave(backend(broker))
    first, source, reader = broker.client("first", keep_alive=600), broker.client("source"), broker.client("reader")
    reader.subscribed("jobs/b")
    with hanging(broker, "journal"):
        overfill_journal(broker, first)
        source.publish("jobs/b", bytes(70000), 1)
        await_cause(broker, "gate")
        source.socket.shutdown(socket.SHUT_WR)
        for _ in range(4):      # one answer in a second, so the broker has time to notice that the source has gone
            first.send(p.PINGREQ_BYTES)
            first.expect(p.PINGRESP, 60)
        assert paused_by(broker) == "gate"
    assert len(reader.expect(p.PUBLISH, 60).payload) == 70000
    wait_until(lambda: broker.logged("disconnected: client=source"), 60)


@test
@within(120)
@config(limits={"queue_memory": "1MiB"})
def the_memory_for_queues_is_named(broker):
    leave(backend(broker))
    source = broker.client("source")
    with hanging(broker, "segments"):
        broker.client().published("jobs/a", bytes(768 << 10), 1)
        wait_until(lambda: counter(broker, "queue_memory_bytes") > 256 << 10, 60)
        source.published("jobs/a", bytes(30000), 1)
        await_cause(broker, "queue_memory")
    await_cause(broker, None)
    source.pinged()


@test
@within(120)
@config(limits={"max_handover_bytes": "64KiB"})
def another_worker_is_named(broker):
    readers = [broker.client("reader%d" % i) for i in range(32)]     # some of them are on the other worker
    for reader in readers:
        reader.subscribed("t")
    source = broker.client("source")

    def is_named_after_a_message():
        source.published("t", bytes(100000), 1)
        cause = paused_by(broker)
        for reader in readers:
            reader.expect(p.PUBLISH, 60)
        return cause == "worker"

    wait_until(is_named_after_a_message, 60)
    await_cause(broker, None)
    source.pinged()


@test
@within(120)
@config(with_service=True)
def the_rights_service_is_named(broker):
    source = login(broker, "source")
    with broker.service.hanging("t"):
        source.publish("t", b"", 1)
        await_cause(broker, "rights")
    source.expect(p.PUBACK, 60)
    await_cause(broker, None)


run(given=for_test)
