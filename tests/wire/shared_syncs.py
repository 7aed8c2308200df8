#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""shared_syncs.py - a message costs a single broker one sync at most"""
import contextlib
import time

from lib import packet as p
from lib.daemon import Daemon
from lib.shelves import counter, with_shelf
from lib.tap import run, test, within
from lib.wait import wait_until

MESSAGES = 40


@contextlib.contextmanager
def for_test(_):
    with with_shelf(Daemon({"workers": 2})) as broker:
        yield broker


def commits(broker):
    return counter(broker, "persist_commits_total")


def recorder(broker, **how):
    return broker.client("recorder", 4, clean=False, **how)


def check_one_sync_each(broker, topic_filter):
    """There are several sensors, so that some have another worker than the recorder."""
    reader, sensors = recorder(broker), [broker.client("sensor%d" % i) for i in range(8)]
    reader.subscribed(topic_filter, qos=1)
    began, before = time.monotonic(), commits(broker)
    for i in range(MESSAGES):
        sensors[i % len(sensors)].published("home/hall", b"%d" % i, 1)
        reader.taken("home/hall", b"%d" % i)
        reader.pinged()
    # What nobody waits for is written once a second.
    n_commits = commits(broker) - before
    assert MESSAGES <= n_commits <= MESSAGES + 2 + time.monotonic() - began, n_commits


@test
@within(120)
def the_acknowledgement_of_a_subscriber_shares_a_later_sync(broker):
    check_one_sync_each(broker, "home/#")


@test
@within(120)
def so_does_that_of_a_member_of_a_group(broker):
    check_one_sync_each(broker, "$share/recorders/home/#")


def deliver_one(broker, qos):
    reader = recorder(broker)
    reader.subscribed("t", qos=qos)
    broker.client("sensor").published("t", b"1", qos)
    reader.taken("t", b"1")
    reader.pinged()
    return reader


@test
def a_clean_stop_repeats_nothing(broker):
    with deliver_one(broker, 1).socket:
        broker.stop()
    recorder(broker.start(), session_present=1).expect_quiet()


@test
def an_acknowledgement_is_written_although_nothing_follows(broker):
    reader = recorder(broker)
    reader.subscribed("t", qos=1)
    broker.client("sensor").published("t", b"1", 1)
    packet = reader.expect_publish("t", b"1")
    reader.subscribed("other")      # Its SUBACK says that all earlier records are written.
    before = commits(broker)
    reader.acknowledged(packet)
    wait_until(lambda: commits(broker) > before, 20)
    broker.kill()
    recorder(broker.start(), session_present=1).expect_quiet()


@test
@within(120)
def after_a_crash_a_message_has_its_packet_identifier_and_the_dup_flag(broker):
    reader = deliver_one(broker, 1)
    for i in range(8):
        broker.client("sensor%d" % i).published("t", b"open", 1)
        sent = reader.expect_publish("t", b"open", dup=0)
        broker.kill()
        broker.start().client("sensor").published("t", b"new", 1)
        reader = recorder(broker, session_present=1)
        reader.taken("t", b"open", id=sent.id, dup=1)
        reader.taken("t", b"new", dup=0)
        reader.pinged()


@test
def a_crash_repeats_at_most_the_pubrel_of_qos_2(broker):
    with deliver_one(broker, 2).socket:
        broker.kill()
    reader = recorder(broker.start(), session_present=1)
    broker.client("sensor").published("t", b"2", 2)
    while (packet := reader.receive()).type == p.PUBREL:
        reader.ack(p.PUBCOMP, packet.id)
    assert packet.payload == b"2"


run(given=for_test)
