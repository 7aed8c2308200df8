#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""fair_moves.py - a move drops nothing, large messages move once, and nodes keep memory free for a failover"""
from lib import cluster, dead_nodes, packet as p
from lib.backlogs import backend, drain, leave, pile_up
from lib.control import ask
from lib.daemon import shadow
from lib.pools import hold
from lib.tap import config, run, skip, test, within
from lib.wait import wait_until

LARGE = 300000
DEVICES = ["device%d" % i for i in range(6)]


def counter(node, name):
    return ask(node, "counters", counter="vibemq_" + name, node=node.name)[0]["value"]


def await_large_messages(node, n):
    wait_until(lambda: counter(node, "message_payload_bytes") // LARGE == n, 60,
               lambda: "%d large messages, not %d bytes" % (n, counter(node, "message_payload_bytes")))


def queue_firmware(nodes):
    """Large messages between small ones, which get new names in each move."""
    cluster.await_whole(nodes.nodes)
    for name in DEVICES:
        leave(backend(nodes[1], name))
    source = nodes[1].client(timeout=60)
    for n in range(6):
        source.published("jobs/a", (b"%d" % n).ljust(LARGE if n in (2, 4) else 0), 1)


def visit(node, names):
    for name in names:
        device = backend(node, name, 1, session_present=1)
        hold([device], 1)
        leave(device)


def expect_firmware(node, names=DEVICES):
    for name in names:
        client = dead_nodes.find_session(node, name)
        got = [client.acknowledged(client.expect(p.PUBLISH, 60)).payload for _ in range(6)]
        assert got == [(b"%d" % n).ljust(LARGE if n in (2, 4) else 0) for n in range(6)], list(map(int, got))


@test
@within(180)
@config(on_disk=True, takeover_after="60s")
def large_messages_travel_once_and_are_freed_when_all_have_them(nodes):
    queue_firmware(nodes)
    visit(nodes[2], DEVICES)
    assert counter(nodes[1], "cluster_messages_lent_total") == 2
    await_large_messages(nodes[2], 2)
    expect_firmware(nodes[2])
    for node in nodes.nodes:
        await_large_messages(node, 0)


@test
@within(180)
@config(on_disk=True, n=2)
def they_do_not_travel_between_nodes_that_both_have_them(nodes):
    others = ["other0", "other1"]
    for name in others:
        leave(backend(nodes[2], name))
    dead_nodes.await_known(nodes[2], nodes[1])
    queue_firmware(nodes)
    wait_until(lambda: ask(nodes[2], "client", client="other0", node="node2")[0]["queued"] == 6, 60, "the messages")
    visit(nodes[2], DEVICES[:3])
    visit(nodes[1], others[:1])
    for node in nodes.nodes:
        assert counter(node, "cluster_messages_lent_total") == 0
        await_large_messages(node, 2)
    expect_firmware(nodes[2], DEVICES + others)
    for node in nodes.nodes:
        await_large_messages(node, 0)


def crash_between_moves(nodes, victim):
    queue_firmware(nodes)
    visit(nodes[2], DEVICES[:4])
    nodes.crash(victim)
    cluster.await_map(nodes[3], lambda map: map.is_served_by(nodes.without(victim)))
    expect_firmware(nodes[3])
    for node in nodes.without(victim):
        await_large_messages(node, 0)


@test
@within(180)
@config(on_disk=True)
def they_keep_their_order_if_the_new_node_dies(nodes):
    crash_between_moves(nodes, nodes[2])


@test
@within(180)
def they_arrive_and_are_freed_if_the_old_node_dies(nodes):
    crash_between_moves(nodes, nodes[1])


@test
@within(180)
@config(on_disk=True, n=2)
def they_outlast_a_crash_of_both_nodes(nodes):
    queue_firmware(nodes)
    visit(nodes[2], DEVICES[:4])
    nodes.crash(*nodes.nodes)
    cluster.start_together(*nodes.nodes)
    cluster.await_whole(nodes.nodes)
    expect_firmware(nodes[2])
    for node in nodes.nodes:
        await_large_messages(node, 0)


@test
@within(120)
@config(n=2)
def a_session_keeps_all_its_messages_at_a_node_with_lower_limits(nodes):
    leave(backend(nodes[1]))
    pile_up(nodes[1], range(300), size=1000)
    nodes[2].reload(limits={"max_queued_messages": 10, "max_queued_bytes_total": "10KiB"})
    assert drain(backend(nodes[2], session_present=1), 299) == list(range(300))


@test
@within(180)
def a_node_refuses_messages_that_no_other_could_take_over(nodes):
    if shadow() > 1:
        skip("built with sanitizers, which use much of the resident memory themselves")
    cluster.await_whole(nodes.nodes)
    node = nodes[1]
    limit = (node.resident_kib() * 4 + 32768) * 1024
    node.reload(limits={"max_queued_messages": 0, "max_queued_bytes": 0, "memory_limit": limit})
    leave(backend(node))
    healthy, source, n = backend(node, "healthy", filters=("live",)), node.client(timeout=60), 0
    while source.expect(p.PUBACK, 60, id=source.publish("jobs/a", (b"%d" % n).ljust(60000), 1)).reason == 0:
        n += 1
        assert n * 60000 < limit // 6
    assert counter(node, "reserve_refused_total") == 1
    source.published("live", b"7", 1)
    assert drain(healthy, 7) == [7]
    node.reload(limits={"max_queued_messages": 0, "max_queued_bytes": 0, "memory_limit": limit * 9 // 10})
    wait_until(lambda: node.status().get("cause") == "memory", 30, node.status)
    node.reload(limits={"max_queued_messages": 0, "max_queued_bytes": 0})
    source.published("jobs/a", b"%d" % n, 1)
    assert drain(backend(node, session_present=1), n) == list(range(n + 1))


@test
@within(60)
@config(n=1, max_spool_messages=0)
def a_spool_for_no_message_causes_a_warning(nodes):
    assert nodes[1].logged('max_spool_messages.*0 does not mean "no limit"'), nodes[1].log()


run(given=dead_nodes.for_test)
