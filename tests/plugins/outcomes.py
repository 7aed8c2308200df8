#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""outcomes.py - each way in which a message leaves a session has its outcome, as the plugin receipts shows it"""
import contextlib
import itertools
import random

from lib import packet as p
from lib.backlogs import backend, drain, leave, pile_up
from lib.control import ask
from lib.daemon import Daemon
from lib.disks import fill, is_refused, mounted
from lib.outcomes import PLUGIN, Book
from lib.pools import POOL, Worker, publish_jobs
from lib.shelves import await_empty_shelf, counter, files, make_backlog, with_shelf
from lib.tap import config, run, test, within
from lib.wait import in_less_than, wait_until, with_enough_time


@contextlib.contextmanager
def given(one):
    limits = {"max_queued_messages": 0, "max_queued_bytes": "1GiB", "queue_memory": "2MiB", **one.config}
    with with_shelf(Daemon({"limits": limits, "plugins": [dict(PLUGIN)]})) as broker:
        yield broker


# ---- single messages

@test
def a_message_with_qos_0_is_sent_or_dropped(broker):
    book, device = Book(broker), backend(broker, "device")
    broker.client().published("jobs/a", b"1")
    book.awaits("sent", [1], clientid="device")
    device.read()
    leave(device)
    broker.client().published("jobs/a", b"2")
    book.awaits("dropped", [2], clientid="device", reason="QoS 0, and the client is not connected")


@test
def a_message_that_is_too_large_is_dropped_and_not_sent(broker):
    book, _ = Book(broker), backend(broker, "device", max_packet=200)
    for qos in range(3):
        broker.client().published("jobs/a", (b"%d" % qos).ljust(300), qos)
    book.awaits("dropped", range(3), reason="larger than the client accepts")
    assert book.count() == {"dropped": 3}


@test
def qos_2_is_acknowledged_once(broker):
    book, device = Book(broker), backend(broker, "device", qos=2)
    publish_jobs(broker.client(), [1], qos=2)
    packet = device.client.expect(p.PUBLISH)
    for _ in range(2):
        device.client.ack(p.PUBREC, packet.id)
        device.client.expect(p.PUBREL)
    device.client.ack(p.PUBCOMP, packet.id)
    device.client.pinged()
    book.awaits("acknowledged", [1])


@test
@config(clients=[{"client_id": "device", "max_queued_messages": 3}])
def a_full_queue_names_its_limit(broker):
    book = Book(broker)
    leave(backend(broker, "device"))
    publish_jobs(broker.client(), range(5))
    book.awaits("dropped", [3, 4], clientid="device")
    assert "max_queued_messages" in book.receipts[0]["reason"]


@test
@within(200)
def many_messages_expire_no_faster_than_their_receipts_are_read(broker):
    broker.stop()
    broker.settings.update(limits={"max_burst_bytes": "2MiB"}, plugins=[PLUGIN])
    broker.start()
    for i in range(150):
        leave(backend(broker, "device%d" % i))
    book = Book(broker)
    publish_jobs(broker.client(), range(80), properties={"message_expiry_interval": 1})
    wait_until(lambda: book.read() or len(book.receipts) == 150 * 80 or counter(broker, "dropped_queue_full_total"),
               150, book.count)
    assert book.count() == {"expired": 150 * 80}


# ---- sessions

@test
def a_session_ends_with_what_was_sent_and_what_was_not(broker):
    book, device = Book(broker), backend(broker, "device", window=2)
    publish_jobs(broker.client(), range(4))
    wait_until(lambda: device.read() == 2, 60, "two messages")
    ask(broker, "kick", client="device", end_session=True)
    book.awaits("session_ended", range(4), clientid="device")
    assert {receipt["payload"] for receipt in book.receipts if receipt.get("was_sent")} == {0, 1}


@test
def a_session_expires_with_its_queue(broker):
    book = Book(broker)
    device = Worker(broker, "device", expiry=1, filters=["jobs/#"])
    publish_jobs(broker.client(), range(10))
    wait_until(device.read, 60, "a message")
    device.client.drop()
    book.awaits("session_ended", range(10), reason="its session had expired")


@test
def a_clean_session_ends_with_the_broker_and_the_journal_has_its_receipts(broker):
    book, device = Book(broker), Worker(broker, "device", filters=["jobs/#"])
    book.leave()
    publish_jobs(broker.client(), range(10))
    wait_until(device.read, 60, "a message")
    broker.stop()
    book.connect(broker.start(), session_present=1)
    book.awaits("session_ended", range(10), clientid="device")


# ---- shared subscriptions

@test
def the_jobs_of_a_group_end_with_its_last_member(broker):
    book, member = Book(broker), Worker(broker, "member", window=2)
    publish_jobs(broker.client(), range(6))
    wait_until(lambda: member.read() == 2, 60, "two jobs")
    member.client.drop()
    book.awaits("session_ended", range(6))
    assert {receipt.get("group") for receipt in book.receipts if receipt["payload"] >= 2} == {POOL}


@test
@config(groups=[{"name": "g", "max_deliveries": 1}], durable_groups=True)
def a_dead_letter_is_dropped(broker):
    book, member = Book(broker), Worker(broker, "member")
    publish_jobs(broker.client(), [1])
    wait_until(member.read, 60, "the job")
    member.client.drop()
    book.awaits("dropped", [1], clientid="member", group=POOL, reason="it has become a dead letter", was_sent=True)


# ---- segments that are dropped unread

@test
@within(200)
def a_purged_queue_has_all_its_receipts_after_a_crash_and_leaves_no_file(broker):
    book = Book(broker)
    book.leave()
    n = make_backlog(broker, 3)
    ask(broker, "queue-purge", queue="backend")
    broker.kill()
    book.connect(broker.start(), session_present=1)
    book.awaits("withdrawn", range(n), clientid="backend", reason="it was purged")
    await_empty_shelf(broker)


@test
@within(200)
def without_the_plugin_dropped_segments_are_only_deleted(broker):
    make_backlog(broker, 3)
    ask(broker, "queue-purge", queue="backend")
    broker.kill()
    broker.settings["plugins"].pop(0)
    await_empty_shelf(broker.start())


@test
@within(400)
def segments_that_expire_on_a_full_disk_make_room(broker):
    def attempt(expiry_s):
        broker.stop()
        with mounted(broker, broker.folder, "96m") as disk:
            broker.start()
            leave(backend(broker))
            Book(broker).leave()
            source, noise = broker.client(timeout=60), random.Random(1)
            with in_less_than(expiry_s - 1):        # or this test may fill the new room
                for expiry in [{"message_expiry_interval": expiry_s}] * 1000 + [{}] * 150:     # none in memory expires
                    source.published("jobs/a", noise.randbytes(20000), 1, properties=expiry)
                n_files = len(list(disk.glob("segments/*")))
                fill(disk)
                states = ("state/%d" % i for i in itertools.count())
                while not is_refused(broker, next(states), noise.randbytes(20000), retain=True):
                    pass
            wait_until(lambda: len(list(disk.glob("segments/*"))) < n_files // 2 and not is_refused(broker, "jobs/b"),
                       expiry_s + 75, "room")
            broker.stop()
    with_enough_time(attempt, 15, 60, 180)


@test
@within(200)
def a_segment_that_is_missing_has_one_receipt_with_its_count(broker):
    book, n = Book(broker), make_backlog(broker, 2)
    files(broker)[0].unlink()
    ask(broker, "queue-purge", queue="backend")
    wait_until(lambda: book.read() or sum(receipt.get("unread", 1) for receipt in book.receipts) == n, 90, book.count)
    lost, = [receipt for receipt in book.receipts if "unread" in receipt]
    assert (lost["at"], lost["clientid"]) == ("$receipts/withdrawn", "backend") and "topic" not in lost


@test
@within(200)
def a_queue_that_drops_one_message_after_the_other_from_disk_reports_just_those(broker):
    book, n = Book(broker), make_backlog(broker, 2)
    rule = {"client_id": "backend", "max_queued_messages": n, "drop_policy": "oldest"}
    broker.reload(limits={**broker.settings["limits"], "clients": [rule]})
    for first in range(n, n + 300, 60):
        pile_up(broker, range(first, first + 60))
        book.awaits("dropped", range(first + 60 - n))
    assert drain(backend(broker, session_present=1), n + 299) == list(range(300, n + 300))
    book.awaits("acknowledged", range(300, n + 300))
    await_empty_shelf(broker)


@test
@within(200)
def dropped_segments_leave_their_room_in_the_total_to_new_messages(broker):
    n = make_backlog(broker, 2)
    broker.reload(limits={**broker.settings["limits"], "max_queued_messages_total": n})
    ask(broker, "queue-purge", queue="backend")
    publish_jobs(broker.client(), range(n))
    assert counter(broker, "dropped_all_queues_full_total") == 0
    assert drain(backend(broker, session_present=1), n - 1) == list(range(n))


@test
@within(200)
def many_queues_that_share_their_segments_each_report_them(broker):
    names = ["device%d" % i for i in range(40)]
    for name in names:
        leave(backend(broker, name))
    broker.stop()
    broker.settings["plugins"][0]["max_payload_size"] = 0
    broker.start()
    book, n = Book(broker), make_backlog(broker, 1)
    for name in names:
        broker.client(name)
    wait_until(lambda: book.read() or len(book.receipts) >= n * len(names), 120, book.count)
    assert sorted(receipt["clientid"] for receipt in book.receipts) == sorted(names * n)


def bytes_read(broker):
    with open("/proc/%d/io" % broker.process.pid, encoding="ascii") as file:
        return int(file.readline().split()[1])


def check_one_read(broker, topic, n_receipts):
    """Sixty sessions end, which share 8 MB on disk, and have a message of their own before and behind that."""
    broker.stop()
    broker.settings["workers"] = 2
    broker.settings["plugins"][0]["max_payload_size"] = 0
    broker.start()
    names, source = ["device%d" % i for i in range(60)], broker.client(timeout=60)
    for name in names:
        leave(backend(broker, name, filters=[topic, "jobs/" + name]))
        source.published("jobs/" + name, b"", 1)
    for _ in range(40):
        source.published(topic, random.randbytes(200000), 1)
    for name in names:
        source.published("jobs/" + name, b"", 1)
    wait_until(lambda: files(broker), 60, "a segment")
    broker.await_idle()
    book, before = Book(broker), bytes_read(broker)
    for name in names:
        broker.client(name)
    await_empty_shelf(broker)
    wait_until(lambda: book.read() or len(book.receipts) >= n_receipts * len(names), 120, book.count)
    assert sorted(receipt["clientid"] for receipt in book.receipts) == sorted(names * n_receipts)
    assert bytes_read(broker) - before < 6 * 8000000


@test
@within(200)
def sessions_that_end_read_a_shared_file_once_if_nobody_watches_it(broker):
    check_one_read(broker, "image", 2)


@test
@within(200)
def sessions_that_end_read_a_shared_file_once_and_each_reports_its_messages(broker):
    check_one_read(broker, "jobs/image", 42)


@test
@within(200)
def a_shared_file_with_many_small_messages_is_reported_in_steps(broker):
    names = ["device%d" % i for i in range(5)]
    for name in names:
        leave(backend(broker, name))
    pile_up(broker, range(4000), size=600)
    wait_until(lambda: files(broker), 60, "a segment")
    book = Book(broker)
    for name in names:
        broker.client(name)
    book.awaits("session_ended", list(range(4000)) * len(names))


@test
@within(200)
def one_long_queue_expires_in_steps_also_behind_a_message_that_stays(broker):
    leave(backend(broker))
    book = Book(broker)
    publish_jobs(broker.client(), [0])
    publish_jobs(broker.client(), range(1, 1800), properties={"message_expiry_interval": 2})
    book.awaits("expired", range(1, 1800))


@test
@within(200)
@config(max_burst_bytes="8MiB")
def expiry_does_not_wait_for_an_unrelated_client_that_lags(broker):
    leave(backend(broker))
    book, viewer, camera = Book(broker), broker.client("viewer"), broker.client("camera")
    viewer.subscribed("camera")
    for _ in range(200):
        camera.published("camera", bytes(100000))
    publish_jobs(camera, [0], properties={"message_expiry_interval": 1})
    book.awaits("expired", [0])


run(given)
