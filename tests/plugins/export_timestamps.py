#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""export_timestamps.py - an export to a Kafka that refuses records for their time"""
import contextlib
import io
import json
import math
import struct
import threading
import time
from types import SimpleNamespace

from lib.clock import set_clock, with_clock
from lib.cloud import HOST, Server
from lib.exports import Exporter
from lib.tap import figure, run, test, within
from lib.wait import wait_until

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
PRODUCE, FETCH, METADATA, API_VERSIONS, INIT_PRODUCER_ID = 0, 1, 3, 18, 22
INVALID_TIMESTAMP = 32
PARTITIONS = 3


def now_ms():
    return int(1000 * time.time())


def string(text):
    return struct.pack(">h", len(text)) + text.encode()


def read_varint(stream):
    number = shift = 0
    while True:
        byte = stream.read(1)[0]
        number, shift = number | (byte & 0x7F) << shift, shift + 7
        if byte < 0x80:
            return number >> 1 ^ -(number & 1)


def read_records(batch):
    stream = io.BytesIO(batch)
    first_ms, count = struct.unpack(">27xq22xi", stream.read(61))
    for _ in range(count):
        record = io.BytesIO(stream.read(read_varint(stream))[1:])
        time_ms, _ = first_ms + read_varint(record), read_varint(record)
        key = record.read(read_varint(record))
        event = json.loads(record.read(read_varint(record)))
        yield SimpleNamespace(time_ms=time_ms, key=key, event=event, **json.loads(event["payload"]))


class Log(Server):
    """The Kafka topic "out". It refuses a whole set if one record is too far ahead or behind."""

    def __init__(self, ahead=HOUR, behind=math.inf):
        super().__init__()
        self.ahead, self.behind = ahead, behind
        self.records, self.n_refusals = [], 0
        self.in_a_row = self.longest_run = 0    # of refusals
        self.is_open = threading.Event()

    def serve(self, sock):
        with sock.makefile("rb") as stream:
            while size := stream.read(4):
                request = stream.read(int.from_bytes(size, "big"))
                key, version, number, name_size = struct.unpack_from(">hhih", request)
                if key == PRODUCE and self.is_open.wait() and sock not in self.sockets:
                    return
                answer = self.produce(version, request[10 + name_size:]) if key == PRODUCE else self.describe(key)
                sock.sendall(struct.pack(">ii", 4 + len(answer), number) + answer)

    def describe(self, key):
        if key == API_VERSIONS:
            newest = {PRODUCE: 8, FETCH: 4, METADATA: 2, API_VERSIONS: 3, INIT_PRODUCER_ID: 0}
            return struct.pack(">hb", 0, len(newest) + 1) + b"".join(
                struct.pack(">h2xhx", *pair) for pair in newest.items()) + bytes(5)
        if key == INIT_PRODUCER_ID:
            return struct.pack(">6xq2x", 1)
        return (struct.pack(">ii", 1, 1) + string(HOST) + struct.pack(">ih", self.port, -1) + string("cluster") +
                struct.pack(">iih", 1, 1, 0) + string("out") + struct.pack(">xi", PARTITIONS) +
                b"".join(struct.pack(">2x6i", i, 1, 1, 1, 1, 1) for i in range(PARTITIONS)))

    def produce(self, version, body):
        """From version 8 on, which newer libraries speak, the answer names the bad records."""
        partition, = struct.unpack_from(">i", body, 21)
        records = list(read_records(body[29:]))
        bad = [i for i, one in enumerate(records) if not -self.behind <= one.time_ms - now_ms() <= self.ahead]
        self.n_refusals += bool(bad)
        self.in_a_row = self.in_a_row + 1 if bad else 0
        self.longest_run = max(self.longest_run, self.in_a_row)
        self.records += [] if bad else records
        answer = struct.pack(">iih3q", 1, partition, INVALID_TIMESTAMP if bad else 0, len(self.records), -1, 0)
        if version >= 8:
            answer += struct.pack(">i", len(bad)) + b"".join(struct.pack(">ih", i, -1) for i in bad) + string("")
        return struct.pack(">i", 1) + string("out") + answer + bytes(4)


@contextlib.contextmanager
def exporting(log, prepare=lambda broker: broker, **options):
    options.update(kafka="%s:%d" % (HOST, log.port), time_member="sent", partition_by="topic")
    with log, prepare(Exporter(**options)) as broker:
        yield broker


def send(broker, offsets, topic="a"):
    broker.send(*(json.dumps({"n": n, "offset": offset, "sent": now_ms() + offset}).encode()
                  for n, offset in enumerate(offsets)), topic=topic)


def check(log, broker, offsets, topics="a"):
    """Each key has all its records once and in order, and only the times that the server refuses are replaced."""
    log.is_open.set()
    wait_until(lambda: broker.line()["exported"] == len(offsets) * len(topics), 100, broker.line)
    for topic in topics:
        assert [one.n for one in log.records if one.key == topic.encode()] == list(range(len(offsets)))
    for one in log.records:
        is_good = -log.behind <= one.offset <= log.ahead
        assert one.time_ms == (one.sent if is_good else one.event["publish_received_at"]), one
        assert one.event["timestamp"] == one.sent, one
    n_replaced = sum(one.time_ms != one.sent for one in log.records)
    assert (broker.n_unfit("times"), broker.line()["dead_letters"]) == (n_replaced, 0)
    assert broker.log().count("Kafka refuses the time") == bool(n_replaced), broker.log()


def check_mixed_batches(log):
    offsets = [0, 2 * HOUR, -3 * DAY, 55 * MINUTE, 65 * MINUTE, -5 * HOUR, 9 * HOUR, 0] * 5
    with exporting(log) as broker:
        for topic in "abcde":
            send(broker, offsets, topic)
        check(log, broker, offsets, "abcde")


@test
@within(150)
def only_records_over_an_hour_ahead_get_their_time_of_arrival():
    check_mixed_batches(Log())


@test
@within(150)
def a_server_without_limits_gets_each_time():
    check_mixed_batches(Log(ahead=math.inf))


@test
@within(150)
def a_limit_for_the_past_costs_no_time_in_the_future():
    check_mixed_batches(Log(ahead=math.inf, behind=DAY))


@test
@within(150)
def a_server_may_have_other_limits_in_both_directions():
    check_mixed_batches(Log(ahead=4 * HOUR, behind=DAY))


@test
@within(150)
def many_different_times_need_few_requests():
    log, offsets = Log(), [55 * MINUTE, *range(65 * MINUTE, 23 * HOUR, 10 * MINUTE)] * 10
    with exporting(log) as broker:
        send(broker, offsets)
        check(log, broker, offsets)
        figure("%d refusals" % log.n_refusals)
        assert log.longest_run <= 2 * 4, log.longest_run    # on a busy machine, librdkafka may split a set


@test
@within(150)
def a_stream_of_bad_times_is_exported_in_batches():
    log, offsets = Log(), [2 * HOUR, 0] * 3000
    with exporting(log) as broker:
        send(broker, offsets)
        started = time.monotonic()
        check(log, broker, offsets)
        figure("%d refusals in %.2f s" % (log.n_refusals, time.monotonic() - started))
        assert log.n_refusals < len(offsets) / 20, log.n_refusals


@test
@within(150)
def a_refused_time_is_remembered_for_a_minute():
    log = Log(behind=DAY)
    log.is_open.set()
    with exporting(log, with_clock) as broker:
        def keeps_time(offset):
            n = len(log.records)
            send(broker, [offset])
            broker.await_line(exported=n + 1)
            return log.records[n].time_ms == log.records[n].sent

        for _ in range(5):
            assert list(map(keeps_time, (-3 * DAY, 2 * HOUR, 0, 55 * MINUTE))) == [False, False, True, True]
        assert log.n_refusals == 2 and broker.n_unfit("times") == 10, log.n_refusals
        log.ahead = DAY
        assert not keeps_time(2 * HOUR)
        set_clock(broker, 60)
        assert keeps_time(2 * HOUR)


@test
@within(150)
def a_remembered_limit_keeps_its_distance_from_the_present():
    log = Log(ahead=10000)
    log.is_open.set()
    with exporting(log, with_clock) as broker:
        send(broker, [40000])
        broker.await_line(exported=1)
        set_clock(broker, 45)
        log.ahead += 45000      # the server's clock has advanced, too
        send(broker, [45000])
        broker.await_line(exported=2)
        assert [one.time_ms == one.sent for one in log.records] == [False, True]


@test
@within(150)
def a_record_from_before_a_crash_has_its_first_time_of_arrival():
    log, offsets = Log(), [2 * HOUR, 0, 2 * HOUR]
    with exporting(log, persists=True) as broker:
        send(broker, offsets)
        broker.kill()
        log.sockets.clear()     # the requests that wait there are lost
        killed_ms = now_ms()
        broker.start()
        check(log, broker, offsets)
        assert all(one.time_ms <= killed_ms for one in log.records)


@test
@within(150)
def a_server_that_also_refuses_the_time_of_arrival_halts_the_export_without_loss():
    log = Log(ahead=-DAY)
    log.is_open.set()
    with exporting(log, max_refusals=1) as broker:
        send(broker, [2 * HOUR] * 3)
        broker.await_line(state="retrying", dead_letters_waiting=1, backlog=2)
        broker.await_error("Invalid timestamp")
        assert log.n_refusals < 100, log.n_refusals
        log.ahead = HOUR
        broker.await_line(exported=2, backlog=0, dead_letters_waiting=1)
        assert sorted(one.n for one in log.records) == [1, 2]


run()
