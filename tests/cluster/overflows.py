#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""overflows.py - the spool for an absent member goes to disk"""
import pathlib
import random

from lib import packet as p
from lib.control import ask
from lib.dead_nodes import Nodes, await_known, connect, find_session
from lib.tap import config, run, test, within
from lib.wait import wait_until

BATCH = 10
MIB = 1 << 20
SMALL = {"max_spool_messages": 40}


def for_test(one):
    how = dict(one.config)
    shelf = how.pop("shelf", {})
    nodes = Nodes(n=2, on_disk=True, settings={"limits": {"queue_memory": "1MiB", **how.pop("limits", {})}}, **how)
    nodes[1].settings["plugins"][-1].update(shelf)
    return nodes


def payload(i, size):
    return b"%d " % i + random.Random(i).randbytes(size)


def segments(node):
    return list(pathlib.Path(node.folder).glob("segments/*.seg"))


def count_drops(node):
    line, = node.answer("counters", counter="vibemq_cluster_dropped_full_total")
    return line["value"]


def leave(node, name, filter, qos=1):
    client = connect(node, name)
    client.subscribed(filter, qos=qos)
    client.disconnect()


def lose_partner(nodes, filter="a"):
    leave(nodes[2], "backend", filter)
    await_known(nodes[2], nodes[1])
    nodes.crash(nodes[2])


def flood(node, n, size=16000, topic="a"):
    publisher = node.client("")
    for first in range(0, n, BATCH):
        for id in [publisher.publish(topic, payload(i, size), 1) for i in range(first, first + BATCH)]:
            assert publisher.expect(p.PUBACK, 60, id=id).reason == 0
    publisher.disconnect()


def take(client, n):
    return [int(client.acknowledged(client.expect(p.PUBLISH, 90)).payload.split()[0]) for _ in range(n)]


def await_free_disk(node):
    wait_until(lambda: not segments(node), 90, lambda: segments(node))


@test
@config(limits={"queue_memory": "16MiB"})
@within(240)
def by_default_more_than_a_spool_of_memory_arrives_in_order(nodes):
    lose_partner(nodes)
    flood(nodes[1], 140, MIB // 2)
    assert segments(nodes[1]) and count_drops(nodes[1]) == 0
    nodes[2].start()
    assert take(find_session(nodes[2], "backend"), 140) == list(range(140))
    await_free_disk(nodes[1])


@test
@config(**SMALL)
@within(240)
def the_spool_survives_a_crash_and_compactions(nodes):
    lose_partner(nodes)
    flood(nodes[1], 300)
    for end in nodes[1].kill, nodes[1].stop:
        end()
        nodes[1].spawn()
        wait_until(lambda: [line["unacknowledged"] >= 300 for line in nodes[1].answer("peers")] == [True], 60,
                   nodes[1].brief_log)
    nodes[2].start()
    client = find_session(nodes[2], "backend")
    assert take(client, 300) == list(range(300))
    client.expect_quiet()
    await_free_disk(nodes[1])


@test
@config(max_spool_messages=1000000, max_spool_bytes="1MiB")
@within(240)
def the_limits_for_memory_do_not_turn_the_disk_off(nodes):
    lose_partner(nodes)
    flood(nodes[1], 100)
    nodes[1].await_idle()
    assert count_drops(nodes[1]) == 0
    nodes[2].start()
    assert take(find_session(nodes[2], "backend"), 100) == list(range(100))


@test
@config(max_spool_messages=0)
@within(240)
def with_a_limit_of_0_nothing_goes_to_disk(nodes):
    lose_partner(nodes)
    flood(nodes[1], 20)
    wait_until(lambda: count_drops(nodes[1]) == 20, 30, lambda: count_drops(nodes[1]))


@test
@config(max_spool_messages=40, max_spool_disk_bytes="1MiB")
@within(240)
def at_its_quota_the_spool_drops_and_counts_messages(nodes):
    lose_partner(nodes)
    flood(nodes[1], 200)
    nodes[1].await_idle()
    n_kept = 200 - count_drops(nodes[1])
    assert 40 + MIB // 17000 <= n_kept <= 41 + MIB // 16000, n_kept
    assert nodes[1].logged("(?s)spool on disk is half full.*are dropped: .*max_spool_disk_bytes"), nodes[1].log()
    nodes[2].start()
    client = find_session(nodes[2], "backend")
    got = take(client, n_kept)
    assert got == sorted(set(got)) and got[-1] == 199, got
    client.expect_quiet()


@test
@config(shelf={"max_segment_bytes": "16MiB"}, limits={"max_queued_bytes_total": "8MiB"}, **SMALL)
@within(240)
def the_spool_leaves_the_disk_and_the_total_limits_to_other_queues(nodes):
    leave(nodes[1], "local", "b")
    lose_partner(nodes)
    flood(nodes[1], 600)
    assert count_drops(nodes[1]) > 0
    flood(nodes[1], 350, topic="b")
    nodes[2].start()
    assert take(find_session(nodes[1], "local"), 350) == list(range(350))


@test
@config(takeover_after="3s", **SMALL)
@within(240)
def when_the_node_is_removed_nothing_is_left_on_the_disk(nodes):
    lose_partner(nodes)
    flood(nodes[1], 300)
    assert segments(nodes[1])
    wait_until(lambda: ask(nodes[1], "cluster-remove", member="node2", force=True) and
               "node2" not in nodes[1].map().members, 60, nodes[1].brief_log)
    wait_until(lambda: not nodes[1].answer("peers"), 60, nodes[1].brief_log)
    nodes[1].client("backend").disconnect()     # its session has probably come from a replica, and has got the messages
    await_free_disk(nodes[1])


run(given=for_test)
