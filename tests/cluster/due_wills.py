#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""due_wills.py - a cluster delivers wills that a single broker would deliver, although their clients are back"""
from lib import packet as p
from lib.dead_nodes import SESSION, for_test
from lib.tap import run, test

GROUP = "$share/workers/alarm"


def fail_and_return(node):
    node.client("device", will=p.Will("alarm", b"power lost", 1)).drop()
    node.client("device").published("temperature", b"21", 1)


@test
def a_will_stays_in_the_queue_of_a_group_when_its_client_returns_to_the_same_node(nodes):
    member = nodes[1].client("member", **SESSION)
    member.subscribed(GROUP, qos=1)
    member.disconnect()
    fail_and_return(nodes[1])
    nodes[1].client("member", session_present=1, **SESSION).taken("alarm", b"power lost")


@test
def a_will_is_dropped_if_its_client_has_published_at_another_node_in_between(nodes):
    member = nodes[1].client("member", **SESSION)
    member.subscribed(GROUP, qos=1)
    member.disconnect()
    nodes[2].client("device", will=p.Will("alarm", b"power lost", 1)).drop()
    nodes[1].client("device").published("alarm", b"over", 1)
    nodes[2].client("device").published("alarm", b"over", 1)
    member = nodes[1].client("member", session_present=1, **SESSION)
    member.taken("alarm", b"over")
    member.taken("alarm", b"over")


@test
def a_will_that_a_member_has_not_acknowledged_goes_to_another_one(nodes):
    first, second = nodes[1].client("first"), nodes[1].client("second")
    first.subscribed(GROUP, qos=1)
    fail_and_return(nodes[1])
    first.expect_publish("alarm", b"power lost")
    second.subscribed(GROUP, qos=1)
    first.drop()
    second.taken("alarm", b"power lost")


@test
def a_delayed_will_is_published_when_another_user_takes_the_identifier(nodes):
    observer = nodes[3].client("observer")
    observer.subscribed("status/+", qos=1)
    for i, is_clean in ((1, False), (1, True), (2, False), (2, True)):
        name = "device-%d-%d" % (i, is_clean)
        will = p.Will("status/" + name, b"offline", 1, properties={"will_delay_interval": 1000})
        old = nodes[1].client(name, username="first", will=will, **SESSION)
        nodes[i].client(name, username="second", **{**SESSION, "clean": is_clean})
        old.expect_closed(0x8E)
        observer.taken("status/" + name, b"offline")


run(given=for_test)
