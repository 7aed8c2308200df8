#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""last_packets.py - a claim ends a client's older connection only after reading what it has already sent"""
from lib import packet as p
from lib.dead_nodes import for_test
from lib.last_packets import RATE_LIMIT, TOPIC, WILL, expect_readings, flooding, leave, watch
from lib.pair import await_filters
from lib.tap import config, run, test, within

KEPT = {"clean": False, "properties": {"session_expiry_interval": 1000}}


@test
@within(120)
@config(n=2, settings={"limits": RATE_LIMIT})
def a_device_that_disconnects_and_returns_at_any_node_loses_nothing_and_has_no_will(nodes):
    watcher = watch(nodes[2])
    await_filters(nodes[2], nodes[1])
    for i in 1, 2:
        leave(nodes[1].client("slow%d" % i, will=WILL, **KEPT), 10)
        nodes[i].client("slow%d" % i, session_present=1, timeout=30, **KEPT).published(TOPIC, b"again")
        expect_readings(watcher, 10)
        watcher.expect_publish(TOPIC, b"again")


@test
@within(120)
@config(n=2, settings={"limits": RATE_LIMIT})
def a_clean_start_ends_the_session_although_the_older_connection_has_disconnected_by_itself(nodes):
    device = nodes[1].client("slow", **KEPT)
    device.subscribed("commands")
    leave(device, 10)
    nodes[2].client("slow", timeout=30).disconnect()
    again = nodes[1].open()
    again.connect("slow", **KEPT)
    again.expect(p.CONNACK, 30, reason=0, session_present=0)


@test
@within(120)
@config(n=2)
def a_client_that_keeps_sending_does_not_keep_its_successor_out(nodes):
    with flooding(nodes[1].client("device", **KEPT)):
        nodes[2].client("device", session_present=1, timeout=30, **KEPT).pinged()


run(for_test)
