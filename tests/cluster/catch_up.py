#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""catch_up.py - what a node has kept for another one comes no faster than the subscribers there read"""
import time

from lib import packet as p
from lib.pair import Secured
from lib.stalls import routed
from lib.tap import config, run, test, within
from lib.wait import wait_until

SHORT_QUEUES = {"limits": {"max_queued_messages": 100}}
SMALL_QUEUES = {"limits": {"max_queued_bytes": "256KiB"}}
WAITED = "peer node1: its messages have waited for subscribers"


def for_test(one):
    """node2 waits for its subscribers even if the test stands still."""
    how = {"behind_proxy": (1, 2), "settings": SHORT_QUEUES, "catch_up_timeout": "50s", **one.config}
    patience = how.pop("patience", "60s")
    nodes = Secured(**{"n": 2, **how})
    nodes[2].options["stuck_timeout"] = patience
    return nodes


def subscriber_at(nodes, topic):
    """It has few messages in flight, so the others wait in its queue."""
    client = nodes[2].client("", properties={"receive_maximum": 5})
    client.subscribed(topic, qos=1)
    routed(nodes, nodes[1].client(""), topic)
    client.taken(topic)
    return client


def cut(nodes):
    for proxy in nodes.proxies.values():
        proxy.disconnect()
    wait_until(lambda: not nodes[1].peers() and not nodes[2].peers(), 20, "the end of the links")


def heal(nodes):
    for proxy in nodes.proxies.values():
        proxy.admitting = True


def publish(node, topic, numbers, size=0):
    publisher = node.client("")
    for first in range(0, len(numbers), 20):
        part = numbers[first:first + 20]
        for i in part:
            publisher.publish(topic, b"%06d" % i + bytes(size), 1)
        for _ in part:
            publisher.expect(p.PUBACK)
    publisher.drop()


def take(subscriber, numbers):
    for i in numbers:
        packet = subscriber.acknowledged(subscriber.expect(p.PUBLISH, timeout=20))
        assert int(packet.payload[:6]) == i, "message %s came instead of %d" % (packet.payload[:6], i)


def check_nothing_is_lost(nodes, numbers, size=0):
    subscriber = subscriber_at(nodes, "t")
    cut(nodes)
    publish(nodes[1], "t", numbers, size)
    heal(nodes)
    take(subscriber, numbers[:1])
    time.sleep(0.5)     # time for the queue to overflow
    take(subscriber, numbers[1:])


@test
@within(60)
def a_subscriber_that_reads_gets_more_kept_messages_than_its_queue_holds(nodes):
    check_nothing_is_lost(nodes, range(1000))


@test
@within(120)
@config(secured=True)
def with_a_cluster_map_each_portion_follows_the_last_one_too(nodes):
    check_nothing_is_lost(nodes, range(1000))


@test
@within(60)
@config(settings=SMALL_QUEUES)
def a_subscriber_that_reads_gets_more_kept_bytes_than_its_queue_holds(nodes):
    check_nothing_is_lost(nodes, range(300), 10000)


@test
@within(60)
@config(behind_proxy=(), stuck_timeout="100ms", settings={"limits": {"max_queued_messages": 400}})
def messages_for_a_node_that_stood_still_wait_for_its_subscribers_too(nodes):
    subscriber = subscriber_at(nodes, "t")
    nodes[2].freeze()
    try:
        publish(nodes[1], "t", range(1))
        time.sleep(0.2)     # at least stuck_timeout
        publish(nodes[1], "t", range(1, 1200))
    finally:
        nodes[2].thaw()
    time.sleep(0.5)         # time for the queue to overflow
    take(subscriber, range(1200))


@test
@within(60)
@config(patience="500ms")
def a_subscriber_that_reads_nothing_does_not_keep_messages_from_others(nodes):
    stuck, other = subscriber_at(nodes, "t"), subscriber_at(nodes, "u")
    cut(nodes)
    publish(nodes[1], "t", range(1000))
    publish(nodes[1], "u", range(1))
    heal(nodes)
    take(other, range(1))
    assert nodes[2].logged("queue full") and not nodes[2].logged(WAITED), nodes[2].log()
    stuck.drop()


@test
@within(60)
@config(catch_up_timeout="100ms")
def messages_wait_no_longer_than_the_timeout(nodes):
    slow, other = subscriber_at(nodes, "t"), subscriber_at(nodes, "u")
    cut(nodes)
    publish(nodes[1], "t", range(1000))
    publish(nodes[1], "u", range(1))
    heal(nodes)
    take(other, range(1))
    assert nodes[2].logged(WAITED + ".*catch_up_timeout"), nodes[2].log()
    slow.drop()


@test
@within(60)
def a_small_backlog_waits_for_nobody(nodes):
    """Else later messages of its publishers could pass it on another way."""
    slow, other = subscriber_at(nodes, "t"), subscriber_at(nodes, "u")
    cut(nodes)
    publish(nodes[1], "t", range(200))
    publish(nodes[1], "u", range(1))
    heal(nodes)
    take(other, range(1))
    assert not nodes[2].logged(WAITED), nodes[2].log()
    slow.drop()


@test
@within(60)
@config(max_spool_messages=450, stuck_timeout="100ms")
def messages_are_sent_rather_than_dropped_when_too_many_wait(nodes):
    slow, other = subscriber_at(nodes, "t"), subscriber_at(nodes, "u")
    cut(nodes)
    publish(nodes[1], "t", range(300))
    publish(nodes[1], "u", range(1))
    heal(nodes)
    slow.expect(p.PUBLISH, timeout=20)
    publish(nodes[1], "t", range(300, 900))
    take(other, range(1))
    assert not nodes[1].logged("messages are dropped"), nodes[1].log()


@test
@within(60)
@config(settings={"drain_timeout": "30s", **SHORT_QUEUES})      # less than catch_up_timeout
def a_node_that_stops_sends_everything_at_once(nodes):
    slow, other = subscriber_at(nodes, "t"), subscriber_at(nodes, "u")
    cut(nodes)
    publish(nodes[1], "t", range(1000))
    publish(nodes[1], "u", range(1))
    heal(nodes)
    slow.expect(p.PUBLISH, timeout=20)
    nodes[1].stop()
    take(other, range(1))


run(for_test)
