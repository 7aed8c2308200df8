#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""export_receipts.py - an export keeps a message until its target has confirmed it; these tests need no server"""
import ctypes
import pathlib

from lib import tiny
from lib.disks import is_refused
from lib.exports import Exporter, Hook, SteeredKafka
from lib.tap import run, test, within
from lib.wait import wait_until


def check_answers(hook, broker, *failures):
    """The target answers the message with each of these in turn, and then confirms it. None closes the connection."""
    answers = [*failures, (204, b"")]

    def answer(request):
        one = answers.pop(0) if b"reading" in request.body and answers else (204, b"")
        if one is None:
            raise ConnectionAbortedError
        return one
    hook.answer, hook.headers = answer, b"Connection: close\r\n"    # Else libcurl itself would repeat a request.
    broker.send(b'{"reading": 1}')
    broker.await_line(exported=1, dead_letters=0)
    assert not answers, answers


@test
@within(60)
def a_webhook_confirms_only_with_a_status_of_success():
    with Hook() as hook, Exporter(webhook=hook.url) as broker:
        check_answers(hook, broker, None, (302, b""), (503, b""))


@test
@within(60)
def influxdb_confirms_only_with_a_status_of_success_and_no_page():
    with Hook() as hook, Exporter(influx=hook.url) as broker:
        check_answers(hook, broker, None, (200, b"<html>"), (503, b""))


@test
@within(60)
def a_record_that_kafka_refuses_is_not_exported():
    produce, not_authorized, n = 0, 29, 1000
    with SteeredKafka() as kafka:
        kafka.steer("topic_create", b"out", 1, 1)
        kafka.steer("push_request_errors_array", produce, ctypes.c_size_t(n), (ctypes.c_int * n)(*[not_authorized] * n))
        with Exporter(kafka=kafka.brokers) as broker:
            broker.send(b"1")
            wait_until(lambda: (line := broker.line()).get("exported") or "authorization" in line.get("last_error", ""),
                       25, broker.line)
            assert broker.line()["exported"] == 0
            kafka.steer("clear_request_errors", produce)
            broker.await_line(exported=1, dead_letters=0)


@test
@within(60)
def a_refused_message_stays_until_there_is_room_for_its_dead_letter():
    with Hook() as hook:
        hook.always(503)
        broker = Exporter(webhook=hook.url, topics=["a"])
        full = pathlib.Path(broker.dir, "journal.full")
        broker.settings["plugins"].append(tiny.section("journal", "journal", word=str(full.with_suffix(""))))
        with broker:
            broker.send(b"1")
            full.touch()
            wait_until(lambda: is_refused(broker, "b", retain=True), 25)        # The journal notices after a commit.
            hook.always(422)
            wait_until(lambda: (line := broker.line()).get("dead_letters") or "no room" in line.get("last_error", ""),
                       25, broker.line)
            assert broker.line()["dead_letters"] == 0
            full.unlink()
            broker.await_line(exported=0, dead_letters=1)


run()
