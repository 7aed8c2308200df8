#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""queue_memory.py - queues of any size go to disk, publishers wait for that, and only a quota drops"""
import base64
import contextlib
import os
import pathlib
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from lib import daemon, packet as p
from lib.backlogs import backend, drain, leave, pile_up
from lib.control import ask
from lib.disks import mounted
from lib.pools import finish, publish_jobs
from lib.shelves import counter, take_all, with_shelf
from lib.tap import config, run, skip, test, within
from lib.wait import wait_until

BUDGET = 1 << 20
SMALL = {"queue_memory": BUDGET}


@contextlib.contextmanager
def for_test(one):
    broker = with_shelf(daemon.for_test(one))
    broker.persist.update(broker.settings.pop("persist", {}))
    broker.settings["workers"] = 2
    broker.hang = pathlib.Path(broker.dir, "hang")
    with mock.patch.dict(os.environ, VMQ_HANG_SEGMENTS_WHILE=str(broker.hang),
                         ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
                         LD_PRELOAD=os.path.join(daemon.BUILD, "tests", "fake", ".libs", "hanging_disk.so")), broker:
        yield broker


@contextlib.contextmanager
def hanging(broker):
    broker.hang.touch()
    try:
        yield
    finally:
        broker.hang.unlink()


def put_to_sleep(broker, n):
    names = ["device%d" % i for i in range(n)]
    for name in names:
        leave(backend(broker, name, filters=(name, "all")))
    return names


def is_throttled(broker, name):
    return ask(broker, "client", client=name)[0]["throttled"]


def await_payloads_below(broker, most):
    wait_until(lambda: counter(broker, "message_payload_bytes") < most, 60,
               lambda: "less than %d bytes" % counter(broker, "message_payload_bytes"))


def publish_noise(source, topic, n, size):
    """Returns whether the message, which hardly compresses, was accepted."""
    noise = base64.b64encode(os.urandom(size * 3 // 4)).decode()
    id = source.publish(topic, b"%d" % n, 1, properties={"content_type": noise})
    return source.expect(p.PUBACK, 60, id=id).reason == 0


# ---- publishers wait

@test
@within(120)
@config(limits=SMALL)
def a_flood_waits_for_the_disk_and_others_do_not(broker):
    leave(backend(broker))
    live = backend(broker, "live", filters=("live",))
    with ThreadPoolExecutor() as threads:
        with hanging(broker):
            flood = threads.submit(publish_jobs, broker.client("flood", timeout=60), range(1000), size=8000)
            wait_until(lambda: counter(broker, "queue_memory_throttled_total"), 60)
            pile_up(broker, range(100), topic="live", size=0)
            assert drain(live, 99) == list(range(100))
            assert is_throttled(broker, "flood") and counter(broker, "message_payload_bytes") < 2 * BUDGET
        flood.result()
    assert broker.logged(r"publishers are throttled, .*limits.queue_memory")
    assert take_all(broker, 1000) == list(range(1000))


@test
@within(120)
@config(limits=SMALL)
def a_throttled_client_gets_pingresp_although_nothing_is_read(broker):
    leave(backend(broker))
    with hanging(broker):
        broker.client().published("jobs/a", b"0".ljust(BUDGET * 3 // 4), 1)
        wait_until(lambda: counter(broker, "queue_memory_bytes") > BUDGET // 4, 60)
        source = broker.open()
        source.send(p.connect(5, "source", keep_alive=4))
        source.publish("jobs/a", b"1".ljust(30000), 1)
        source.expect(p.CONNACK, 60)
        source.expect(p.PUBACK, 60)
        wait_until(lambda: ask(broker, "client", client="source")[0]["throttled"], 60)
        source.publish("other", b"", 1)
        for _ in range(2):
            source.send(p.PINGREQ_BYTES)
            source.expect(p.PINGRESP, 60)
    assert take_all(broker, 2) == [0, 1]


@test
@within(120)
@config(limits=SMALL)
def a_crowd_of_publishers_waits_before_its_first_messages(broker):
    leave(backend(broker))
    crowd = [broker.client(timeout=60) for _ in range(150)]
    with ThreadPoolExecutor(len(crowd)) as threads:
        with hanging(broker):
            sent = []
            for n, client in enumerate(crowd):
                sent.append(threads.submit(publish_jobs, client, [n], size=200000))
                wait_until(lambda: sent[-1].done() or broker.logged("large messages of all clients"), 60)
            broker.client().published("small", b"", 1)
            assert sum(one.done() for one in sent) < 100
        for one in sent:
            one.result()
    assert finish([backend(broker, session_present=1)], 150) == list(range(150))


@test
@within(120)
def clients_that_leave_without_acknowledging_do_not_take_their_queues_into_memory(broker):
    if daemon.is_sanitized():
        skip("built with sanitizers, which use much of the resident memory themselves")
    broker.reload(limits={**SMALL, "memory_limit": "80MiB"})
    names = put_to_sleep(broker, 60)
    for name in names:
        pile_up(broker, range(20), topic=name, size=40000)
    for name in names:
        device = backend(broker, name, session_present=1)
        wait_until(device.read, 60)
        broker.await_idle()
        leave(device)
    assert counter(broker, "message_payload_bytes") < 24e6
    assert take_all(broker, 20, names[-1]) == list(range(20))


# ---- what goes to disk

@test
@within(120)
@config(limits=SMALL)
def short_queues_go_to_disk_only_when_their_memory_is_needed(broker):
    names, source = put_to_sleep(broker, 100), broker.client(timeout=60)
    for name in names[:10]:
        publish_jobs(source, range(10), topic=name, size=3000)
    broker.await_deliveries()
    assert counter(broker, "persist_segments") == 0
    for name in names[10:]:
        publish_jobs(source, range(10), topic=name, size=3000)
    await_payloads_below(broker, 1.5 * BUDGET)
    broker.kill()
    broker.start()
    assert all(take_all(broker, 10, name) == list(range(10)) for name in names)


@test
@within(120)
@config(limits=SMALL)
def broadcasts_go_to_disk_last(broker):
    names = put_to_sleep(broker, 30)
    leave(backend(broker))
    pile_up(broker, range(30), topic="all")
    broker.await_deliveries()
    pile_up(broker, range(500))
    await_payloads_below(broker, BUDGET)
    assert 0 < counter(broker, "sealed_messages") <= 500
    pile_up(broker, range(30, 600), topic="all")
    await_payloads_below(broker, 3 * BUDGET)
    assert take_all(broker, 600, names[0]) == list(range(600))


@test
@within(120)
def queues_from_before_a_start_count(broker):
    names = put_to_sleep(broker, 40)
    for name in names:
        pile_up(broker, range(10), topic=name)
    broker.stop()
    broker.settings["limits"] = SMALL
    broker.start()
    await_payloads_below(broker, BUDGET)
    assert take_all(broker, 10, names[0]) == list(range(10))


# ---- quotas

@test
@within(120)
@config(limits=SMALL, persist={"max_segment_bytes": "64KiB"})
def without_room_for_a_segment_the_largest_queue_pays_and_nobody_waits(broker):
    leave(backend(broker))
    name, = put_to_sleep(broker, 1)
    source = broker.client(timeout=60)
    assert all(publish_noise(source, "jobs/a", n, 20000) for n in range(300))
    pile_up(broker, range(10), topic=name, size=100)
    assert take_all(broker, 10, name) == list(range(10))
    assert broker.logged("queue full: client=backend .*limits.queue_memory")
    assert counter(broker, "dropped_all_queues_full_total") > 200
    assert take_all(broker, 20)[:20] == list(range(20))


@contextlib.contextmanager
def small_disk(broker, size, other_bytes=0):
    broker.stop()
    with mounted(broker, broker.folder, size) as disk:
        (disk / "other").write_bytes(bytes(other_bytes))
        broker.start()
        yield broker.client(timeout=60)
        broker.stop()


def outlast_abandoned_sessions(broker, *disk):
    with small_disk(broker, *disk) as source:
        names = put_to_sleep(broker, 50)
        live = backend(broker, "live", filters=("live",))
        for n in range(2000):
            wait_until(lambda: publish_noise(source, names[n % 50], n, 50000), 60, broker.log)
        wait_until(lambda: publish_noise(source, "live", 0, 50000), 60, broker.log)
        assert drain(live, 0) == [0] and broker.logged("queue full: client=device.*segment")


@test
@within(180)
def abandoned_sessions_with_short_queues_do_not_fill_the_disk(broker):
    outlast_abandoned_sessions(broker, "64m")


@test
@within(180)
def nor_one_that_has_other_files_too(broker):
    outlast_abandoned_sessions(broker, "128m", 64 << 20)


@test
@within(180)
def one_queue_may_take_a_third_of_a_small_disk(broker):
    with small_disk(broker, "192m"):
        leave(backend(broker))
        pile_up(broker, range(700), size=100000)
        broker.await_deliveries()
        assert ask(broker, "client", client="backend")[0]["queued"] == (64 << 20) // 100100
        assert broker.logged("queue full: client=backend .*limits.max_queued_bytes")


run(given=for_test)
