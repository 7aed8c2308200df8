#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""shared_segments.py - a broadcast is on disk once, and those who use up the disk or its inodes pay for that"""
import contextlib
import os
import random

from lib import daemon, packet as p
from lib.backlogs import backend, leave
from lib.control import ask
from lib.disks import mounted
from lib.shelves import await_empty_shelf, counter, dump, files, with_shelf
from lib.tap import config, figure, reason_codes, run, test, within
from lib.wait import wait_until

BUDGET = 256 << 10
NOISE = random.Random(0).randbytes(1 << 20)


@contextlib.contextmanager
def for_test(one):
    broker = with_shelf(daemon.for_test(one))
    broker.persist.update(broker.settings.pop("persist", {}))
    broker.settings.update(limits={"queue_memory": BUDGET, **broker.settings.get("limits", {})})
    with broker:
        yield Fleet(broker)


class Fleet:
    """Sleeping devices, and what each is owed: topic, payload, QoS and Subscription Identifiers."""

    def __init__(self, broker):
        self.broker, self.owed, self.terms, self.source, self.n_sent = broker, {}, {}, None, 0

    def connect(self, name, **how):
        return self.broker.client(name, clean=False, timeout=60, properties={"session_expiry_interval": 3600}, **how)

    def add(self, n, topic="all", qos=1, id_of=lambda i: None):
        names = ["device%d" % i for i in range(len(self.owed), len(self.owed) + n)]
        for i, name in enumerate(names):
            client = self.connect(name)
            client.subscribed(topic, name, qos=qos, properties=id_of(i) and {"subscription_identifier": [id_of(i)]})
            client.disconnect()
            self.owed[name], self.terms[name] = [], (topic, qos, [id_of(i)] if id_of(i) else [])
        return names

    def publish(self, topic, size, qos=1):
        self.source = self.source or self.broker.client(timeout=60)
        self.n_sent += 1
        payload = NOISE[self.n_sent * 70001 % (len(NOISE) - size):][:size]
        self.source.published(topic, payload, qos)
        for name in [topic] if topic in self.owed else self.owed:
            if topic in (name, self.terms[name][0]):
                self.owed[name].append((topic, payload, min(qos, self.terms[name][1]), self.terms[name][2]))

    def await_sealing(self):
        self.broker.await_deliveries()
        wait_until(lambda: counter(self.broker, "queue_memory_bytes") < 1.5 * BUDGET, 60)

    def expect_on_disk(self, least, most):
        self.await_sealing()
        size = counter(self.broker, "persist_segment_written_bytes_total")
        figure("%d KiB in %d files" % (size >> 10, len(files(self.broker))))
        assert least <= size <= most, size

    def restart(self):
        self.broker.kill()
        self.broker.start()
        self.source = None

    def wake(self, names):
        for name in names:
            client = self.connect(name, session_present=1)
            for i, owed in enumerate(self.owed.pop(name)):
                while (got := client.receive(60)).type == p.PUBREL:
                    client.ack(p.PUBCOMP, got.id)
                client.ack(p.PUBACK if got.qos == 1 else p.PUBREC, got.id)
                ids = got.properties.get("subscription_identifier", [])
                assert (got.topic, got.payload, got.qos, ids) == owed, (name, i, got.topic, got.qos, ids)
            client.send(p.PINGREQ_BYTES)
            while (got := client.receive(60)).type == p.PUBREL:
                client.ack(p.PUBCOMP, got.id)
            assert got.type == p.PINGRESP, got

    def abandon(self, names):
        for name in names:
            self.broker.client(name).disconnect()


# ---- once on disk

@test
@within(120)
def firmware_is_written_once_and_stays_until_the_last_device_has_it(fleet):
    names = fleet.add(40)
    for _ in range(30):
        fleet.publish("all", 100000)
    fleet.expect_on_disk(2e6, 3.2e6)
    fleet.wake(names[:2])
    fleet.restart()
    fleet.wake(names[2:4])
    fleet.abandon(names[:-1])
    fleet.restart()
    fleet.wake(names[-1:])
    await_empty_shelf(fleet.broker)


@test
@within(120)
def so_are_small_messages_also_for_devices_that_subscribe_late(fleet):
    names = []
    for _ in range(4):
        names += fleet.add(10)
        for _ in range(270):
            fleet.publish("all", 500)
    fleet.expect_on_disk(3e5, 1.2e6)
    fleet.restart()
    fleet.wake(names[::7])
    fleet.abandon(names)
    await_empty_shelf(fleet.broker)


@test
@within(120)
def messages_of_their_own_keep_their_places_and_share_files(fleet):
    names, choice = fleet.add(40), random.Random(1)
    for _ in range(30):
        for name in choice.sample(names, 30):
            fleet.publish(name, 50)
        fleet.publish("all", 50000)
    fleet.expect_on_disk(1e6, 4e6)
    assert len(files(fleet.broker)) < 300     # of 900 such messages
    fleet.wake(names[:4])
    fleet.restart()
    fleet.wake(names[4:12])
    fleet.abandon(names)
    await_empty_shelf(fleet.broker)


@test
@within(120)
def each_device_keeps_its_qos_and_its_subscription_identifier(fleet):
    names = fleet.add(20, id_of=lambda i: i % 5 and 100 + i) + fleet.add(20, qos=2, id_of=lambda i: 1 + i)
    for _ in range(20):
        fleet.publish("all", 100000, 2)
    fleet.expect_on_disk(2e6, 4.3e6)
    fleet.wake(names[::5])
    fleet.broker.stop()
    assert any(line.get("own_id") for line in dump(fleet.broker.folder))
    fleet.broker.start()
    fleet.wake(names[1::5] + names[2::5])


@test
@within(120)
def devices_that_read_at_once_have_one_copy_in_memory(fleet):
    names = fleet.add(30)
    for _ in range(12):
        fleet.publish("all", 100000)
    fleet.await_sealing()
    before = counter(fleet.broker, "message_payload_bytes")
    readers = [fleet.connect(name, session_present=1) for name in names]
    for reader in readers:
        assert [reader.expect(p.PUBLISH, 60).payload for _ in range(3)] == [one[1] for one in fleet.owed[names[0]][:3]]
    grown = counter(fleet.broker, "message_payload_bytes") - before
    assert grown < 2e6, grown
    fleet.restart()
    fleet.wake(names[::6])


# ---- who pays

@test
@within(120)
@config(persist={"max_segment_bytes": "6MiB"})
def broadcasts_that_use_up_the_room_pay_although_a_backend_has_the_longest_queue(fleet):
    server, = fleet.add(1, "data")
    for group in range(6):
        fleet.add(8, "group%d" % group)
    for _ in range(70):
        fleet.publish("data", 20000)
    for i in range(240):
        fleet.publish("group%d" % (i % 6), 40000)
        if i % 10 == 0:
            fleet.publish("data", 20000)
    # What was waiting for the disk when the room ran out may stay in memory, so sealing need not end.
    wait_until(lambda: fleet.broker.logged("queue full: client=device.*max_segment_bytes"), 60, "a device that pays")
    fleet.broker.await_idle()
    fleet.wake([server])


@test
@within(120)
@config(workers=12, persist={"max_segment_bytes": "6MiB"})
def the_first_broadcast_without_room_does_not_cost_what_is_on_the_disk(fleet):
    """Each worker counts it as excess, so together they count more than all queues have."""
    server, = fleet.add(1, "data")
    fleet.add(60)
    for _ in range(20):
        fleet.publish("data", 20000)
    while not fleet.broker.logged("long queues take"):
        fleet.publish("all", 100000)
        fleet.await_sealing()
        fleet.broker.await_idle()
    fleet.publish("all", 900000)

    def has_dropped():
        fleet.publish("data", 10)
        fleet.broker.await_idle()
        fleet.publish("all", 10000)     # the large one alone can stay in memory, without a drop
        return fleet.broker.logged("queue full: client=device")
    wait_until(has_dropped, 60)
    fleet.broker.await_idle()
    assert ask(fleet.broker, "client", client=server)[0]["dropped"] == 0
    fleet.wake([server])


@contextlib.contextmanager
def few_inodes(fleet, n):
    fleet.broker.stop()
    with mounted(fleet.broker, fleet.broker.folder, "256m,nr_inodes=%d" % n) as disk:
        fleet.broker.start()
        yield disk
        fleet.broker.stop()


def get_verdict(broker):
    return next(line for line in ask(broker, "health") if "health" in line)


@test
@within(120)
@config(limits={"queue_memory": 1 << 20})
def queues_with_many_small_segments_pay_for_the_inodes_and_leave_some_to_the_journal(fleet):
    with few_inodes(fleet, 400) as disk:
        server, = fleet.add(1, "data")
        names = fleet.add(100)
        for _ in range(10):
            fleet.publish("data", 200000)
        for i in range(2500):
            fleet.publish(names[i % 100], 3000)
            assert os.statvfs(disk).f_favail >= 25
            if i % 500 == 0:
                fleet.publish("data", 200000)
        assert fleet.broker.logged(r"long queues take \d+ of the \d+ inodes")
        assert fleet.broker.logged("queue full: client=device.*inodes")
        assert not fleet.broker.logged("ree some space")
        wait_until(lambda: fleet.publish(random.choice(names), 3000) or
                   "inodes" in get_verdict(fleet.broker).get("remedy", ""), 60)
        fleet.wake([server])


@test
@within(120)
@reason_codes
def a_journal_whose_inodes_other_files_have_taken_says_so(fleet):
    with few_inodes(fleet, 100) as disk:
        leave(backend(fleet.broker))
        for i in range(os.statvfs(disk).f_favail - 8):      # segments leave 12 to the journal
            (disk / ("early%d" % i)).touch()
        source = fleet.broker.client(timeout=60)
        source.published("jobs/first", NOISE[:BUDGET * 3 // 4], 1)
        wait_until(lambda: fleet.broker.logged("no room for a segment.*inodes"), 60, fleet.broker.log)
        with contextlib.suppress(OSError):
            for i in range(100):
                (disk / str(i)).touch()
        assert any(source.expect(p.PUBACK, 60, id=source.publish("jobs/%d" % i, NOISE[:50000], 1, retain=True)).reason
                   for i in range(1000))
        wait_until(lambda: fleet.broker.logged("nearly full.*no free inodes"), 60, fleet.broker.log)
        verdict = get_verdict(fleet.broker)
        assert verdict["cause"] == "disk_full" and "inodes" in verdict["remedy"], verdict
        assert not fleet.broker.logged("ree some space")


run(given=for_test)
