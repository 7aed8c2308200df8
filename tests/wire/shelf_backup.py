#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""shelf_backup.py - backups and dumps have the messages of segments"""
import json
import os
import subprocess

from lib import packet as p
from lib.backlogs import SIZE, backend, drain, leave, pile_up, pile_up_with
from lib.backups import read, summary, write
from lib.control import start_vibemqctl, vibemqctl
from lib.daemon import Daemon
from lib.journal import run_program
from lib.pools import POOL
from lib.shelves import await_empty_shelf, broker_with_shelf, counter, dump, files, make_backlog, take_all, with_shelf
from lib.tap import run, test, within
from lib.wait import wait_until


def take_some(broker):
    """Leaves messages in flight, and the first segment half read. Returns the first one that is not acknowledged."""
    worker = backend(broker, session_present=1)
    drain(worker, 50)
    leave(worker)
    return len(worker.jobs) - len(worker.unfinished)


def back_up_and_restore(broker, n, check):
    path = os.path.join(broker.dir, "backup")
    assert summary(broker, "backup", path)["queued"] == n
    with broker_with_shelf(None) as new:
        vibemqctl(new, "restore", path)
        assert files(new)
        new.kill()
        check(new.start())


@test
@within(120)
def a_queue_that_is_partly_sent_is_restored_in_order_into_new_segments(broker):
    n = make_backlog(broker, 2)
    first = take_some(broker)

    def check(node):
        assert take_all(node, n) == list(range(first, n))
        await_empty_shelf(node)
    back_up_and_restore(broker, n - first, check)
    check(broker)


@test
@within(120)
def so_is_the_queue_of_a_group(broker):
    n = make_backlog(broker, 2, filters=[POOL])

    def check(node):
        assert drain(backend(node, "another", filters=[POOL]), n - 1) == list(range(n))
    back_up_and_restore(broker, n, check)


@test
@within(120)
def sealed_messages_keep_their_properties_and_expiry(broker):
    leave(backend(broker))
    pile_up_with(broker, range(300), properties={"message_expiry_interval": 5000, "content_type": "a/b"})
    wait_until(lambda: counter(broker, "persist_segments"), 60)

    def check(node):
        found = node.client("backend", clean=False, session_present=1).expect(p.PUBLISH, 60).properties
        assert 4000 < found.pop("message_expiry_interval") <= 5001 and found == {"content_type": "a/b"}
    back_up_and_restore(broker, 300, check)


def count_sealed(broker):
    """Of a stopped broker: the messages in all files, where that of a shared file counts once."""
    found, name = set(), None
    for line in dump(broker.folder):
        if line["type"] == "segment":
            name = line["key"]
        elif line["type"] == "sealed_message":
            found.add((name, int(line["payload"])))
    return len(found)


@test
@within(240)
def queues_that_share_segments_are_saved_once_and_share_them_again(_):
    """They have more than a node caches in a restore. After a restart, only the segments tell of the sharing."""
    names, n, limits = ["device%d" % i for i in range(6)], 2500, {"max_queued_messages": 0, "max_queued_bytes": "1GiB"}
    with with_shelf(Daemon({"limits": dict(limits, queue_memory="4MiB")})) as broker:
        for name in names:
            leave(backend(broker, name))
        pile_up(broker, range(n))
        wait_until(lambda: counter(broker, "message_payload_bytes") < n * SIZE / 4, 60)
        broker.stop()
        path = os.path.join(broker.start().dir, "backup")
        assert summary(broker, "backup", path)["queued"] == n * len(names)
        assert read(path).count(b"1000".ljust(SIZE)) == 1 and os.path.getsize(path) < 1.2 * n * SIZE
        with with_shelf(Daemon({"limits": limits})) as new:
            vibemqctl(new, "restore", path)
            wait_until(lambda: counter(new, "message_payload_bytes") < n * SIZE / 2, 60)
            new.stop()
            assert n / 2 < count_sealed(new) < 2 * n
            new.start()
            for name in names[0], names[-1]:
                assert take_all(new, n, name) == list(range(n))


@test
@within(120)
def a_slow_backup_keeps_the_segments_that_the_client_takes_meanwhile(broker):
    n = make_backlog(broker, 4)
    with start_vibemqctl(broker, "backup", "-", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as slow, \
            start_vibemqctl(broker, "backup", "-", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as given_up:
        start, _ = (one.stdout.buffer.read(100000) for one in (slow, given_up))
        assert take_all(broker, n) == list(range(n)) and files(broker)
        given_up.kill()
        path = write(broker.dir, "backup", start + slow.stdout.buffer.read())
    assert summary(broker, "restore", path, "--check")["queued"] == n
    await_empty_shelf(broker)


@test
@within(120)
def a_broker_stops_cleanly_in_the_middle_of_a_backup(broker):
    n = make_backlog(broker, 2)
    with start_vibemqctl(broker, "backup", "-", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as backup:
        backup.stdout.buffer.read(100000)
        broker.stop()
        backup.stdout.buffer.read()
    assert backup.returncode == 1
    assert take_all(broker.start(), n) == list(range(n))


def load(broker, lines, status=0):
    for path in broker.folder.glob("*.wal"):
        path.unlink()
    return run_program("load", broker.folder, "".join(json.dumps(line) + "\n" for line in lines), status)


@test
@within(120)
def a_dump_can_be_changed_and_loaded_elsewhere_or_in_place_without_its_sealed_lines(broker):
    n = make_backlog(broker, 2)
    first = take_some(broker)
    broker.stop()
    lines = dump(broker.folder)
    types = [line["type"] for line in lines]
    assert "and %d segments" % types.count("segment") in run_program("check", broker.folder)
    sizes = run_program("stat", broker.folder)
    assert "queued messages: %d\n" % (n - first - types.count("sent")) in sizes, sizes
    assert "in segments: %d\n" % types.count("sealed_message") in sizes, sizes

    at = types.index("sealed_message")
    with broker_with_shelf(None) as new:
        new.stop()
        load(new, lines[:at] + lines[at + 2:])
        assert take_all(new.start(), n) == [i for i in range(first, n) if i != int(lines[at]["payload"])]
    load(broker, [line for line in lines if not line["type"].startswith("sealed_")])
    assert take_all(broker.start(), n) == list(range(first, n))


@test
def wrong_lines_of_segments_are_named_and_nothing_is_written(broker):
    broker.stop()
    session = {"type": "session", "session": 1, "client_id": "a", "interval_s": 100}
    segment = {"type": "segment", "session": 1, "key": "0" * 32, "count": 1}
    message, receiver = {"type": "sealed_message", "topic": "a", "payload": ""}, {"type": "sealed_receiver", "qos": 1}
    for lines, error in (([segment], "line 2: the segment has neither"),
                         ([dict(segment, key="../a")], "line 2: key is not"),
                         ([dict(segment, session=2), message, receiver], "line 2: no earlier line has this session"),
                         ([message], "line 2: a sealed_message must follow"),
                         ([segment, receiver], "line 3: a sealed_receiver must follow"),
                         ([segment, dict(message, topic="")], "line 3: topic is missing"),
                         ([segment, message, receiver, message], "line 2: the last sealed_message")):
        assert error in load(broker, [session] + lines, status=1), error
        assert sorted(os.listdir(broker.folder)) == ["history", "lock"]


run(given=broker_with_shelf)
