#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""topic_order.py - QoS 0 and retained messages follow the queued messages of their topic"""
import os

from lib import packet as p
from lib.backlogs import backend, leave, pile_up
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.pools import POOL, Worker, finish, hold, publish_jobs
from lib.tap import config, run, test, within
from lib.users import LASTING
from lib.wait import wait_until

WAIVED, DROPPED = "vibemq_topic_order_waived_total", "vibemq_dropped_unsent_total"
ONE_AT_A_TIME = {"max_inflight": 1}


def given(one):
    broker = with_control(Daemon({"plugins": [], **one.config}))
    broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "journal")})
    return broker


def count(broker, name):
    return sum(line.get("value", 0) for line in ask(broker, "counters", counter=name))


def reader(broker, present=0):
    return broker.client("reader", session_present=present, clean=False, properties=LASTING)


def block(broker):
    """Returns a reader of "#", its unacknowledged message, and a publisher. A will waits for the full window."""
    client, source = reader(broker), broker.client("source")
    client.subscribed("#", qos=1)
    source.published("first", b"", 1)
    source.published("state", b"offline", 1)
    return client, client.expect_publish("first"), source


def take(client, n):
    return [client.acknowledged(client.expect(p.PUBLISH)).payload for _ in range(n)]


@test
@config(limits=ONE_AT_A_TIME)
def qos_0_waits_for_its_topic_while_other_topics_pass(broker):
    client, first, source = block(broker)
    source.published("state", b"online")
    source.published("alarm", b"fire")
    client.expect_publish("alarm", b"fire")
    client.expect_quiet()
    client.acknowledged(first)
    client.expect_publish("state", b"offline")
    client.expect_publish("state", b"online")       # although the window is full again
    assert count(broker, WAIVED) == 0


@test
@config(limits=ONE_AT_A_TIME)
def waiting_qos_0_outlasts_a_reconnect_and_other_topics_still_pass(broker):
    client, _, source = block(broker)
    source.published("state", b"online")
    client.drop()
    client = reader(broker, 1)
    first = client.expect_publish("first", dup=True)
    source.published("alarm", b"fire")
    client.expect_publish("alarm", b"fire")
    client.acknowledged(first)
    assert take(client, 2) == [b"offline", b"online"]


@test
def qos_0_waits_for_a_message_in_flight_that_is_still_to_be_sent_again(broker):
    client, source = reader(broker), broker.client("source")
    client.subscribed("#", qos=1)
    source.published("first", b"", 1)
    source.published("state", b"offline", 1)
    client.expect_publish("first")
    client.expect_publish("state", b"offline")
    client.drop()
    pile_up(broker, range(600), topic="other", size=10)
    client = broker.client("reader", session_present=1, clean=False, properties={**LASTING, "receive_maximum": 1})
    first = client.expect_publish("first", dup=True)
    source.published("state", b"online")
    client.expect_quiet()
    client.acknowledged(first)
    payloads = take(client, 602)
    assert (payloads[0], payloads[-1]) == (b"offline", b"online")


@test
def no_message_passes_one_of_its_topic_with_qos_2_that_waits_for_the_disk(broker):
    client, source = reader(broker), broker.client("source")
    client.subscribed("#", qos=2)
    levels = [2, 0, 1, 0] * 5
    source.send(b"".join(p.publish(5, "state", b"%d" % n, qos, n + 1 if qos else None) for n, qos in enumerate(levels)))
    assert [int(client.expect(p.PUBLISH).payload) for _ in levels] == list(range(len(levels)))


@test
def messages_with_qos_1_keep_their_order_across_topics_while_one_of_them_waits_for_that(broker):
    client, source = reader(broker), broker.client("source")
    client.subscribed("#", qos=2)
    messages = [("state", 2), ("state", 1), ("other", 1)] * 5
    source.send(b"".join(p.publish(5, topic, b"%d" % n, qos, n + 1) for n, (topic, qos) in enumerate(messages)))
    got = [client.expect(p.PUBLISH) for _ in messages]
    assert [int(one.payload) for one in got if one.qos == 1] == [n for n in range(len(messages)) if n % 3]


@test
@config(limits={**ONE_AT_A_TIME, "max_queued_messages": 20})
def at_half_of_a_limit_qos_0_goes_ahead_and_that_is_counted_once(broker):
    client, first, source = block(broker)
    numbers = [b"%d" % n for n in range(15)]
    for number in numbers:
        source.published("state", number)
    assert take(client, 10) == numbers[:10]
    assert (count(broker, WAIVED), count(broker, DROPPED)) == (1, 0)
    client.acknowledged(first)
    assert take(client, 6) == [b"offline"] + numbers[10:]       # the queue was short again


@test
@config(limits={**ONE_AT_A_TIME, "max_queued_messages": 20})
def waiting_qos_0_takes_no_room_from_an_offline_client(broker):
    client, _, source = block(broker)
    for _ in range(5):
        source.published("state", b"online")
    client.drop()
    for n in range(19):
        source.published("event", b"%d" % n, 1)
    assert take(reader(broker, 1), 21) == [b"", b"offline"] + [b"%d" % n for n in range(19)]
    assert count(broker, DROPPED) == 5


@test
@config(limits=ONE_AT_A_TIME)
def a_purge_ends_the_wait(broker):
    client, _, source = block(broker)
    source.published("state", b"purged")
    ask(broker, "queue-purge", queue="reader")
    source.published("state", b"online")
    client.expect_publish("state", b"online")


@test
@config(limits=ONE_AT_A_TIME)
def retained_messages_follow_the_backlog_and_precede_newer_ones(broker):
    client, first, source = block(broker)
    client.drop()
    source.published("state", b"online", retain=True)
    source.published("mode", b"old", retain=True)
    client = reader(broker, 1)
    first = client.expect_publish("first", dup=True)
    client.subscribed("#", qos=1)
    source.published("mode", b"new")
    source.published("alarm", b"fire")
    client.expect_publish("alarm", b"fire")
    client.acknowledged(first)
    payloads = take(client, 4)
    assert (payloads[0], set(payloads[1:3]), payloads[3]) == (b"offline", {b"online", b"old"}, b"new"), payloads


@test
@within(120)
@config(limits=ONE_AT_A_TIME)
def retained_messages_follow_a_backlog_on_disk_which_live_qos_0_passes(broker):
    leave(backend(broker, "reader", filters=["#"]))
    pile_up(broker, range(100), topic="state", size=60000)
    wait_until(lambda: any(line.get("on_disk_bytes") for line in ask(broker, "queues")), 60)
    source = broker.client("source")
    source.published("state", b"online", retain=True)
    client = reader(broker, 1)
    first = client.expect(p.PUBLISH)
    client.subscribed("#", qos=1)
    source.published("alarm", b"fire")
    client.expect_publish("alarm", b"fire")
    assert count(broker, WAIVED) == 1
    client.acknowledged(first)
    assert take(client, 100)[-1] == b"online"


@test
@config(limits=ONE_AT_A_TIME)
def a_stream_catches_up_when_the_message_that_it_followed_has_left(broker):
    client, first, source = block(broker)
    for _ in range(20):
        source.published("job", b"job", 1)
    source.published("state", b"1")
    client.acknowledged(first)
    assert take(client, 6) == [b"offline"] + [b"job"] * 5
    client.expect_publish("job", b"job")
    source.published("state", b"2")
    client.expect_publish("state", b"1")
    client.expect_publish("state", b"2")


@test
@config(limits=ONE_AT_A_TIME)
def a_retained_message_precedes_a_newer_one_behind_a_long_backlog(broker):
    client, first, source = block(broker)
    publish_jobs(source, range(1500))
    source.published("lamp", b"old", retain=True)
    client.expect_publish("lamp", b"old")
    client.subscribed("lamp", qos=1)
    source.published("lamp", b"new")
    client.acknowledged(first)
    assert take(client, 1503)[-2:] == [b"old", b"new"]


def subscribe_to_lamps(client, source, *lamps):
    for lamp in lamps:
        source.published(lamp, b"old", retain=True)
        client.expect_publish(lamp, b"old")
    client.subscribed(*lamps, qos=1)


@test
@config(limits={**ONE_AT_A_TIME, "max_queued_bytes": 200000, "drop_policy": "oldest"})
def a_retained_message_does_not_wait_for_messages_that_the_queue_has_dropped(broker):
    client, first, source = block(broker)
    publish_jobs(source, range(19), size=9000)
    subscribe_to_lamps(client, source, "lamp")
    source.published("large", bytes(195000), 1)
    publish_jobs(source, range(2))
    assert count(broker, "vibemq_dropped_queue_full_total") == 20
    client.acknowledged(first)
    take(client, 1)
    source.published("lamp", b"new", 1)
    assert take(client, 4) == [b"old", b"0", b"1", b"new"]


@test
@config(limits={**ONE_AT_A_TIME, "max_queued_messages": 20})
def retained_messages_do_not_wait_for_messages_that_have_expired(broker):
    client, first, source = block(broker)
    subscribe_to_lamps(client, source, "door")
    publish_jobs(source, range(18), properties={"message_expiry_interval": 2})
    source.published("state", b"last", 1)
    subscribe_to_lamps(client, source, "lamp")
    wait_until(lambda: not any(line["topic"] == "jobs/a" and line.get("state") != "expired"
                               for line in ask(broker, "queue-show", queue="reader", count=20)), 20)
    source.published("lamp", b"new", 1)
    assert count(broker, "vibemq_dropped_expired_total") == 18
    client.acknowledged(first)
    assert take(client, 5) == [b"offline", b"old", b"last", b"old", b"new"]


@test
@config(limits={**ONE_AT_A_TIME, "max_queued_messages": 20})
def a_retained_message_does_not_wait_for_a_purged_queue(broker):
    client, first, source = block(broker)
    subscribe_to_lamps(client, source, "lamp")
    ask(broker, "queue-purge", queue="reader")
    source.published("lamp", b"new", 1)
    client.acknowledged(first)
    assert take(client, 2) == [b"old", b"new"]


@test
@config(limits={**ONE_AT_A_TIME, "max_queued_messages": 40})
def a_retained_message_does_not_wait_for_qos_0_that_has_left_the_queue_early(broker):
    client, first, source = block(broker)
    for _ in range(5):
        source.published("state", b"value")
    subscribe_to_lamps(client, source, "lamp")
    while count(broker, WAIVED) == 0:
        source.published("state", b"value")
    source.published("lamp", b"new", 1)
    client.acknowledged(first)
    lamps = (message.payload for message in map(client.acknowledged, iter(client.receive, None))
             if message.topic == "lamp")
    assert (next(lamps), next(lamps)) == (b"old", b"new")


@test
@within(120)
@config(limits=ONE_AT_A_TIME)
def qos_0_does_not_go_to_disk_where_it_would_hold_up_other_topics(broker):
    client, _, source = block(broker)
    source.published("state", b"online")
    source.published("mode", b"old", retain=True)
    client.expect_publish("mode", b"old")
    client.drop()
    pile_up(broker, range(100), topic="jobs", size=60000)
    wait_until(lambda: any(line.get("on_disk_bytes") for line in ask(broker, "queues")), 60)
    assert count(broker, DROPPED) == 1
    client = reader(broker, 1)
    client.expect(p.PUBLISH)
    client.subscribed("#", qos=1)
    for topic in "mode", "alarm":
        source.published(topic, b"now")
        client.expect_publish(topic, b"now")


def keyed(strategy, **limits):
    return config(limits={"groups": [{"name": "g", "strategy": strategy, "durable_groups": True}], **limits})


def send_qos_0(source, numbers, topic="jobs/a"):
    for n in numbers:
        source.published(topic, b"%d" % n)


@test
@keyed("by_topic")
def in_a_keyed_group_qos_0_follows_its_key_and_an_idle_member_gets_its_own(broker):
    workers, source = [Worker(broker, name) for name in ("one", "two")], broker.client()
    for key in range(20):
        publish_jobs(source, [key], topic="jobs/%d" % key)
    finish(workers, 20)
    busy_topic, idle_topic = (worker.topics[0] for worker in workers)
    for worker in workers:
        worker.jobs = []
    publish_jobs(source, range(10), topic=busy_topic)
    send_qos_0(source, [10], busy_topic)
    send_qos_0(source, [11], idle_topic)
    hold(workers[1:], 1)
    hold(workers[:1], 4)
    finish(workers, 12)
    assert workers[0].jobs == list(range(11))


@test
@keyed("by_publisher")
def in_a_keyed_group_qos_0_waits_for_no_absent_member(broker):
    leave(Worker(broker, "worker"))
    source = broker.client("source")
    publish_jobs(source, range(10))
    send_qos_0(source, [-1])
    worker = Worker(broker, "worker")
    send_qos_0(source, [10], "jobs/b")
    finish([worker], 11)
    assert worker.jobs == list(range(11))


@test
@keyed("by_topic")
def in_a_keyed_group_other_keys_pass_the_backlog_and_a_stream_catches_up(broker):
    worker, source = Worker(broker, "worker"), broker.client("source")
    publish_jobs(source, range(4))
    publish_jobs(source, [100], topic="jobs/stream")
    publish_jobs(source, range(4, 30))
    send_qos_0(source, [101], "jobs/stream")
    send_qos_0(source, [-1], "jobs/alarm")
    hold([worker], 5)
    assert worker.jobs == [0, 1, 2, 3, -1]
    for n in 9, 13:
        worker.work()
        hold([worker], n)
    send_qos_0(source, [102], "jobs/stream")
    hold([worker], 15)
    assert [job for job in worker.jobs if job >= 100] == [100, 101, 102]


@test
@keyed("by_topic", clients=[{"client_id": POOL, "max_queued_messages": 40}])
def in_a_keyed_group_qos_0_displaces_nothing_and_keeps_its_own_order(broker):
    worker, source = Worker(broker, "worker"), broker.client()
    for n in range(40):
        publish_jobs(source, [n])
        send_qos_0(source, range(100 + 5 * n, 105 + 5 * n))
    finish([worker], 240)
    assert [job for job in worker.jobs if job < 100] == list(range(40))
    assert [job for job in worker.jobs if job >= 100] == list(range(100, 300))
    assert count(broker, WAIVED) > 0


run(given)
