#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""shelf.py - the files of segments through crashes, damage and a full disk"""
import base64
import os
import random
import re
import signal
from unittest import mock

from lib import packet as p
from lib.backlogs import backend, drain, leave, pile_up
from lib.checked import Publisher, Subscriber, finish
from lib.control import ask, vibemqctl
from lib.daemon import BUILD
from lib.disks import fill, mounted
from lib.journal import run_program
from lib.shelves import (await_empty_shelf, broker_with_shelf, counter, dump, files, list_segments, make_backlog,
                         take_all)
from lib.tap import reason_codes, run, test, within
from lib.verdicts import DEGRADED, await_output
from lib.wait import wait_until

# ---- crashes

NOISE = base64.b64encode(random.Random(1).randbytes(1 << 20)).decode()


class NoisyPublisher(Publisher):
    """Its messages cannot be compressed, so a segment takes several reads."""

    def send(self, id, dup):
        number = self.unfinished[id]
        if number is None:
            super().send(id, dup)
        else:
            self.connection.publish("t/" + self.name, b"%d" % number, self.qos, id=id, dup=dup,
                                    properties={"content_type": NOISE[number % 50 * 20000:][:20000]})


def crash_at(broker, step):
    broker.kill()
    with mock.patch.dict(os.environ, VMQ_CRASH_AT=step,
                         ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
                         LD_PRELOAD=os.path.join(BUILD, "tests", "fake", ".libs", "crashing_shelf.so")):
        broker.spawn()
    wait_until(lambda: broker.find_addresses() or not broker.is_running(), 60, "the start")
    broker.addresses = [(host, int(port)) for host, port in broker.find_addresses()]
    broker.is_open = True
    assert broker.wait_exit(120) == -signal.SIGKILL, step


@test
@within(300)
def a_crash_at_any_step_loses_nothing_repeats_nothing_and_leaves_no_file(broker):
    leave(backend(broker, qos=2, filters=["t/+"]))
    publisher, subscriber = NoisyPublisher(broker, "source", 2), Subscriber(broker, "backend", 2)
    subscriber.has_session = subscriber.is_subscribed = True
    publisher.start()
    for step in ("written", "renamed", "journaled"):
        crash_at(broker, step)
    broker.start()
    wait_until(lambda: len(files(broker)) >= 10, 120, "enough segments for the other crashes")
    finish([publisher], [])
    broker.kill()
    subscriber.start()
    for step in ("read", "begun", "released", "removed"):
        crash_at(broker, step)
    broker.start()
    finish([publisher], [subscriber])
    subscriber.is_done = True
    await_empty_shelf(broker)
    assert " error " not in broker.whole_log()


# ---- segments that cannot be read

def check_other_queue(broker):
    other = backend(broker, "other", filters=["others"])
    pile_up(broker, range(5), topic="others")
    assert drain(other, 4) == list(range(5))


@test
@within(120)
def only_the_messages_that_cannot_be_read_are_lost_and_each_loss_is_named(broker):
    n = make_backlog(broker, 4)
    broker.stop()
    (cut, in_cut), (damaged, in_damaged), (missing, in_missing), *_ = list_segments(broker)
    cut.write_bytes(cut.read_bytes()[:-1])
    content = bytearray(damaged.read_bytes())
    content[content.index(b"VMQS\1", len(content) // 2) - 1] ^= 1      # the checksum of a block
    damaged.write_bytes(content)
    missing.unlink()

    report = run_program("check", broker.folder, status=1)
    assert report == run_program("dump", broker.folder, status=1)
    found = re.findall(r'(\d+) messages for "backend" cannot be read: segments/(\S+) is .*; put a good copy', report)
    assert [name for _, name in found] == [cut.name, damaged.name, missing.name], report
    counts = [int(count) for count, _ in found]
    assert 0 < counts[0] < 10 < counts[1] < len(in_damaged) and counts[2] == len(in_missing), counts

    broker.start()
    await_output(broker, "health", "%s is missing" % missing.name, DEGRADED)
    refusal = vibemqctl(broker, "backup", os.path.join(broker.dir, "backup"), status=1)
    assert re.search(r'no backup was made: .*%d messages for "backend" .*%s.*purge' % (counts[0], cut.name), refusal)
    lost = set(in_cut[-counts[0]:] + in_damaged[-counts[1]:] + in_missing)
    assert take_all(broker, n) == [i for i in range(n) if i not in lost]
    for count, name in found:
        assert broker.logged(r"error .* %s messages for client=backend are lost.*%s.*Check the disk" % (count, name))
    assert counter(broker, "persist_segment_errors_total") == 3     # the missing one was never on its list
    verdict = str(ask(broker, "health"))
    assert "their segment is damaged or missing" in verdict and "faster" not in verdict, verdict
    check_other_queue(broker)
    await_empty_shelf(broker)


@test
@within(120)
def a_queue_waits_for_a_segment_of_a_later_version_or_on_a_failing_disk(broker):
    n = make_backlog(broker, 1)
    broker.stop()
    path = list_segments(broker)[0][0]
    good = path.rename(broker.folder / "good")
    path.write_bytes(b"VMQS\2" + good.read_bytes()[5:])
    assert "a later version of vibemqd" in run_program("check", broker.folder, status=1)
    for remedy in ("a later version .* Upgrade", "cannot read .* check the disk"):
        broker.stop()
        if "disk" in remedy:
            path.unlink()
            path.symlink_to(broker.folder)
        broker.start()
        worker = backend(broker, session_present=1)
        wait_until(lambda: broker.logged(r"%d messages for client=backend wait .*%s" % (n, remedy)), 60, broker.log)
        assert worker.read() == 0
    check_other_queue(broker)
    good.rename(path)
    assert drain(worker, n - 1) == list(range(n))
    await_empty_shelf(broker)


@test
@within(120)
def damage_is_reported_before_the_consumer_comes_back(broker):
    make_backlog(broker, 2)
    broker.stop()
    path = list_segments(broker)[0][0]
    path.write_bytes(path.read_bytes()[:-1])
    broker.start()
    wait_until(lambda: broker.logged("in the background .*%s is cut or damaged" % path.name), 60, broker.log)
    assert counter(broker, "persist_segments_damaged_total") == 1
    await_output(broker, "health", "%s is cut or damaged" % path.name, DEGRADED)
    vibemqctl(broker, "confirm-damage")
    broker.stop()
    broker.start()
    wait_until(lambda: counter(broker, "persist_segments_damaged_total"), 60, broker.log)
    await_output(broker, "health", "healthy")


@test
@within(120)
def a_backup_fails_if_a_segment_cannot_be_read(broker):
    make_backlog(broker, 1)
    broker.stop()
    path, backup = list_segments(broker)[0][0], os.path.join(broker.dir, "backup")
    path.write_bytes(b"VMQS\2" + path.read_bytes()[5:])
    broker.start()
    assert "no backup was made" in vibemqctl(broker, "backup", backup, status=1)
    assert not os.path.exists(backup)


# ---- segments that nothing names

@test
@within(120)
def segments_are_kept_if_a_cluster_or_a_lost_journal_may_name_them(broker):
    make_backlog(broker, 2)
    broker.stop()
    numbers = {number for _, some in list_segments(broker) for number in some}
    before = files(broker)

    def start_without_journal():
        for path in broker.folder.glob("*.wal"):
            path.unlink()
        broker.start()

    (broker.folder / "cluster").mkdir()
    start_without_journal()
    wait_until(lambda: broker.logged("%d segments are kept" % len(before)), 60)
    broker.stop()
    assert files(broker) == before
    (broker.folder / "cluster").rmdir()
    start_without_journal()
    await_empty_shelf(broker)
    assert broker.logged(r"error .* %d segments .* moved to \S+/aside-segments" % len(before))
    assert numbers <= {int(line["payload"]) for line in dump(broker.folder / "aside-segments") if "payload" in line}


# ---- no room

def pile_up_noise(broker, first, condition):
    """Returns the number behind the last message. Those that are refused are repeated."""
    source, n = broker.client(timeout=60), first
    while not condition():
        id = source.publish("jobs/a", b"%d" % n, 1, properties={"content_type": NOISE[n % 20 * 50000:][:50000]})
        n += source.expect(p.PUBACK, 60, id=id).reason == 0
    return n


@test
@within(120)
def a_queue_whose_segment_exceeds_the_budget_stays_in_memory(broker):
    broker.stop()
    broker.persist["max_segment_bytes"] = "64KiB"
    broker.start()
    leave(backend(broker))
    n = pile_up_noise(broker, 0, lambda: counter(broker, "persist_segments_refused_total"))
    assert broker.logged("no room for a segment: .* may take 64 KiB; .* max_segment_bytes")
    assert counter(broker, "persist_segment_limit_bytes") == 65536 and not (broker.folder / "segments").exists()
    assert take_all(broker, n) == list(range(n))


@test
@within(180)
def a_backlog_is_delivered_from_a_disk_that_another_program_has_filled(broker):
    broker.stop()
    with mounted(broker, broker.folder, "128m") as disk:
        broker.start()
        assert 56 << 20 < counter(broker, "persist_segment_limit_bytes") < 64 << 20
        leave(backend(broker))
        n = pile_up_noise(broker, 0, lambda: counter(broker, "persist_segments") >= 8)
        fill(disk)
        wait_until(lambda: counter(broker, "persist_segment_limit_bytes") < counter(broker, "persist_segment_bytes"),
                   60)
        assert not broker.logged("the largest ones lose messages")
        broker.kill()
        fill(disk)
        broker.start()
        assert take_all(broker, n) == list(range(n))
        wait_until(lambda: not list(disk.glob("segments/*")), 60, "free space")
        broker.stop()


@test
@within(120)
def a_disk_that_another_program_nearly_fills_causes_a_warning(broker):
    def await_warning(words):
        def look():
            lines = ask(broker, "health")
            assert lines[0]["health"] == "healthy"
            return " ".join(line["warning"] for line in lines if line.get("code") == "disk_low")
        wait_until(lambda: re.fullmatch(words, look()), 30, look)

    broker.stop()
    with mounted(broker, broker.folder, "128m,nr_inodes=1000") as disk:
        broker.start()
        assert counter(broker, "persist_disk_size_bytes") == 128 << 20
        await_warning("")
        (disk / "other").write_bytes(bytes(counter(broker, "persist_disk_free_bytes") - (8 << 20)))
        await_warning("the disk of the broker is nearly full, with .* of 128.0.MiB free.*")
        assert 0 < counter(broker, "persist_disk_free_bytes") < 10 << 20
        (disk / "other").unlink()
        await_warning("")
        assert broker.log().count("health: the disk of the broker is nearly full") == 1
        for i in range(os.statvfs(disk).f_favail - 50):
            (disk / ("other%d" % i)).touch()
        await_warning(".* free inodes.*")
        broker.stop()


@test
@within(120)
@reason_codes
def a_disk_that_refuses_only_large_messages_degrades_the_node_until_it_has_room(broker):
    broker.stop()
    with mounted(broker, broker.folder, "100m") as disk:
        broker.start()
        writer = broker.client("writer")
        fill(disk)
        large = random.Random(1).randbytes(900000)
        wait_until(lambda: writer.expect(p.PUBACK, id=writer.publish("a", large, 1, retain=True)).reason == 0x97, 30)
        wait_until(lambda: ask(broker, "health")[0].get("cause") == "no_room", 30, lambda: ask(broker, "health"))
        (disk / "other").unlink()
        wait_until(lambda: ask(broker, "health")[0]["health"] == "healthy", 30, lambda: ask(broker, "health"))
        broker.stop()


run(given=broker_with_shelf)
