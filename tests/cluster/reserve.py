#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""reserve.py - retained messages in a failover, and what a node refuses to keep room for one"""
from lib import cluster, dead_nodes, packet as p
from lib.backlogs import backend, drain, leave, pile_up
from lib.daemon import is_sanitized
from lib.tap import config, run, skip, test, within
from lib.wait import wait_until

ACCEPTED, QUOTA_EXCEEDED = 0x10, 0x97       # nobody subscribes


def retain_megabytes(nodes, n):
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    cluster.await_whole(nodes.nodes)
    source = nodes[1].client(timeout=60)
    for i in range(4 * n):
        source.expect(p.PUBACK, 60, id=source.publish("state/%d" % i, bytes(250000), 1, retain=True), reason=ACCEPTED)
    return source


@test
@within(180)
@config(on_disk=True, n=1)
def retained_messages_leave_room_for_sessions_and_queues(nodes):
    retain_megabytes(nodes, 48)
    nodes[1].reload(limits={"memory_limit": "128MiB"})
    wait_until(lambda: nodes[1].status().get("cause") != "memory", 60, nodes[1].status)
    leave(backend(nodes[1]))
    pile_up(nodes[1], range(50), size=200)
    assert drain(backend(nodes[1], session_present=1), 49) == list(range(50))


@test
@within(180)
@config(n=1)
def without_a_disk_they_count_in_full_and_the_verdict_tells_of_refusals(nodes):
    source = retain_megabytes(nodes, 20)
    nodes[1].reload(limits={"memory_limit": "108MiB"})
    wait_until(lambda: nodes[1].status().get("cause") == "memory", 60, nodes[1].status)
    assert "refused" in nodes[1].status()["reason"]
    for i in range(16):     # Each client may still begin so many.
        source.expect(p.PUBACK, 60, id=source.publish("spare/%d" % i, b"x", 1, retain=True), reason=ACCEPTED)
    source.expect(p.PUBACK, 60, id=source.publish("new", b"x", 1, retain=True), reason=QUOTA_EXCEEDED)
    source.expect(p.PUBACK, 60, id=source.publish("state/0", b"x", 1, retain=True), reason=ACCEPTED)
    nodes[1].reload(limits={"memory_limit": 0})
    wait_until(lambda: nodes[1].status().get("cause") != "memory", 60, nodes[1].status)


@test
@within(60)
@config(n=1, settings={"limits": {"max_retained_messages": 1}})
def a_client_of_mqtt_3_is_disconnected_instead_of_being_acknowledged(nodes):
    nodes[1].client().published("kept", b"x", 1, retain=True)
    for version, qos in ((3, 1), (4, 1), (4, 2)):
        client = nodes[1].client("old", version=version)
        client.publish("refused", b"x", qos, retain=True)
        client.expect_closed()


@dead_nodes.with_and_without_disks
@within(180)
def a_failover_brings_the_retained_messages_that_only_the_dead_node_had(nodes):
    cluster.await_whole(nodes.nodes)
    source, others = nodes[1].client(timeout=60), nodes.without(nodes[1])
    for node in others:
        node.reload(limits={"max_retained_messages": 1})
    for topic, payload in (("all", b"old"), ("rare", b"x"), ("all", b"new")):
        source.published(topic, payload, 1, retain=True)
    for node in others:
        wait_until(lambda: cluster.all_retained(node, "#") == {"all": b"new"}, 60, "the messages")
        node.reload(limits={"max_retained_messages": 0})
    cluster.await_whole(nodes.nodes)
    nodes.crash(nodes[1])
    dead_nodes.await_no_remains(others)
    for node in others:
        wait_until(lambda: cluster.all_retained(node, "#") == {"all": b"new", "rare": b"x"}, 60, "the rare message")


run(given=dead_nodes.for_test)
