#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""expired_messages.py - expired messages take no room from live ones, and are not late"""
import time

from lib import packet as p
from lib.control import with_control
from lib.daemon import Daemon
from lib.shelves import counter, files, with_shelf
from lib.tap import config, run, test, within
from lib.verdicts import DEGRADED, await_output
from lib.wait import wait_until

FOREVER = {"session_expiry_interval": 0xFFFFFFFF}


def given(one):
    limits = dict(one.config)
    add = with_shelf if limits.pop("disk", False) else with_control
    return add(Daemon({"limits": limits}))


def leave(broker, name="truck", topics="news"):
    client = broker.client(name, properties=FOREVER)
    client.subscribed(topics, qos=1)
    client.drop()


def publish(broker, payloads, seconds=None, topic="news"):
    service = broker.client()
    for payload in payloads:
        service.published(topic, payload, 1, properties={"message_expiry_interval": seconds} if seconds else None)


def let_expire(seconds):
    time.sleep(seconds + 0.1)


def takes_only(broker, payloads, name="truck", topic="news"):
    client = broker.client(name, clean=False, properties=FOREVER, session_present=1)
    for payload in payloads:
        client.taken(topic, payload, qos=1)
    client.expect_quiet()


def makes_room_behind_a_live_message(broker, topics="news", size=1):
    leave(broker, topics=topics)
    publish(broker, [b"first"])
    publish(broker, [bytes(size)] * 9, seconds=1)
    let_expire(1)
    live = [(b"%d" % i).ljust(size) for i in range(9)]
    publish(broker, live)
    assert counter(broker, "dropped_queue_full_total") == 0
    assert counter(broker, "dropped_expired_total") == 9
    takes_only(broker, [b"first", *live])


@test
@config(max_queued_messages=10)
def a_full_queue_drops_expired_messages_and_takes_new_ones(broker):
    makes_room_behind_a_live_message(broker)


@test
@config(max_queued_bytes=95000, drop_policy="oldest")
def an_older_live_message_stays_although_the_policy_drops_the_oldest(broker):
    makes_room_behind_a_live_message(broker, size=10000)


@test
@config(max_queued_messages=10)
def the_queue_of_a_shared_subscription_does_the_same(broker):
    makes_room_behind_a_live_message(broker, "$share/g/news")


@test
@config(max_queued_messages_total=30)
def at_the_limit_of_all_queues_the_expired_messages_of_others_go_first(broker):
    leave(broker, "old", "past")
    leave(broker)
    publish(broker, [b"x"] * 25, seconds=1, topic="past")
    let_expire(1)
    live = [b"%d" % i for i in range(8)]
    publish(broker, live)
    wait_until(lambda: counter(broker, "dropped_expired_total") == 25, 20, "the expired messages to be dropped")
    takes_only(broker, live)


@test
@within(60)
@config(health_max_wait="1s", clients=[{"client_id": "truck", "important": True}])
def an_expired_message_is_not_late(broker):
    leave(broker)
    publish(broker, [b"x"] * 3, seconds=1)
    wait_until(lambda: counter(broker, "dropped_expired_total") == 3, 20, "the expired messages to be dropped")
    await_output(broker, "health", "healthy")
    publish(broker, [b"live"])
    await_output(broker, "health", "truck", DEGRADED)


@test
@within(120)
@config(disk=True, max_queued_bytes="1GiB")
def expired_segments_are_dropped_between_live_ones_and_stay_dropped_after_a_crash(broker):
    def fill(tag, n_segments, seconds=None):
        payloads, wanted = [], len(files(broker)) + n_segments
        while len(files(broker)) < wanted:
            payloads.append((b"%s %d" % (tag, len(payloads))).ljust(200000))
            publish(broker, payloads[-1:], seconds)
        return payloads

    leave(broker)
    before = fill(b"before", 1)
    n_short = len(fill(b"short", 4, seconds=3))
    after = [(b"after %d" % i).ljust(200000) for i in range(30)]
    publish(broker, after)
    wait_until(lambda: counter(broker, "dropped_expired_total") >= n_short // 3, 30, "segments to expire")
    let_expire(3)
    broker.kill()
    broker.start()
    client = broker.client("truck", clean=False, properties=FOREVER, session_present=1)
    for payload in before + after:
        client.ack(p.PUBACK, client.expect_publish("news", payload).id)
    client.expect_quiet()


run(given=given)
