#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""backlogs.py - the segments of long queues have copies on several nodes, and are deleted afterwards"""
import collections
import pathlib
import random
import shutil

from lib import cluster, packet as p
from lib.control import vibemqctl
from lib.dead_nodes import UNLIMITED, Nodes, connect, find_session, replica_folders, try_session
from lib.tap import config, run, test, within
from lib.wait import TooLate, wait_until, with_enough_time

MESSAGES = 600
BATCH = 20
DAMAGED = "a segment on this node is damaged"


def for_test(one):
    return Nodes(on_disk=True, settings={**UNLIMITED, "drain_timeout": "60s"}, **one.config)


def payload(i):
    """A segment of these takes several pieces."""
    return b"%d " % i + random.Random(i).randbytes(2000) * 8


def files(node, folder="segments"):
    return {path.name: path for path in pathlib.Path(node.folder, folder).glob("*.seg")}


def count_copies(nodes):
    return collections.Counter(name for node in nodes for name in files(node))


def await_copies(nodes, n=2):
    wait_until(lambda: min(count_copies(nodes).values(), default=0) >= n, 90, lambda: count_copies(nodes))


def await_free_disks(nodes):
    wait_until(lambda: not count_copies(nodes), 90, lambda: count_copies(nodes))


def leave_backlog(nodes, filter="a", copies=2):
    """At node1. A queue seals one segment at a time, so with a second file the first is in its journal."""
    client = connect(nodes[1], "backend")
    client.subscribed(filter, qos=1)
    client.disconnect()
    publisher = nodes[1].client("")
    for first in range(0, MESSAGES, BATCH):
        for id in [publisher.publish("a", payload(i), 1) for i in range(first, first + BATCH)]:
            publisher.expect(p.PUBACK, 60, id=id)
    publisher.disconnect()
    wait_until(lambda: len(files(nodes[1])) >= 2, 60, nodes[1].brief_log)
    await_copies(nodes.nodes, copies)


def take_backlog(client):
    for i in range(MESSAGES):
        got = client.acknowledged(client.expect(p.PUBLISH, 90)).payload
        assert got == payload(i), "expected message %d, got %r" % (i, got[:8])
    client.expect_quiet()


def oldest_file(node):
    return min(files(node).values(), key=lambda path: path.stat().st_mtime_ns)


def problems(node):
    return ["%s: %s" % (line.get("cause"), line.get("remedy")) for line in node.answer("health")]


def damage(path):
    content = path.read_bytes()
    path.write_bytes(content[:len(content) // 2])
    return content


@test
@within(240)
def a_backlog_follows_its_client_and_then_the_disks_are_free(nodes):
    leave_backlog(nodes)
    name = oldest_file(nodes[1]).name
    take_backlog(find_session(min(nodes.without(nodes[1]), key=lambda node: name in files(node)), "backend"))
    await_free_disks(nodes.nodes)


@test
@within(240)
def a_backlog_survives_its_node_and_gets_its_copies_again(nodes):
    leave_backlog(nodes)
    nodes.crash(nodes[1])
    await_copies([nodes[2], nodes[3]])
    take_backlog(find_session(nodes[2], "backend"))
    await_free_disks([nodes[2], nodes[3]])
    nodes[1].start()
    await_free_disks(nodes.nodes)


@test
@within(300)
def a_backlog_survives_a_rolling_restart(nodes):
    leave_backlog(nodes)
    for node in nodes.nodes:
        node.stop()
        node.start()
        cluster.await_whole(nodes.nodes)
    take_backlog(find_session(nodes[3], "backend"))
    await_free_disks(nodes.nodes)


@test
@within(300)
def a_backlog_survives_when_each_node_gets_an_empty_folder(nodes):
    leave_backlog(nodes)
    for node in nodes.nodes:
        node.stop()
        shutil.rmtree(node.folder)
        node.start()
        cluster.await_whole(nodes.nodes)
    take_backlog(find_session(nodes[3], "backend"))


@test
@within(240)
def the_last_node_gets_the_queue_of_a_group(nodes):
    leave_backlog(nodes, "$share/g/a")
    name = oldest_file(nodes[1]).name
    last = min(nodes.without(nodes[1]), key=lambda node: name in files(node))
    cluster.stop_together(*nodes.without(last))
    take_backlog(find_session(last, "backend"))
    await_free_disks([last])


@test
@within(240)
def segments_that_a_group_takes_over_do_not_use_up_its_limit(nodes):
    for node in nodes.nodes:
        node.reload(limits={"max_queued_messages": MESSAGES + BATCH})
    leave_backlog(nodes, "$share/g/a")
    cluster.stop_together(nodes[1], nodes[2])
    publisher = nodes[3].client("")
    for i in range(5 * BATCH):
        publisher.expect(p.PUBACK, 60, id=publisher.publish("a", b"later %d" % i, 1))
    client, n = find_session(nodes[3], "backend"), MESSAGES + 5 * BATCH
    assert len({client.acknowledged(client.expect(p.PUBLISH, 90)).payload for _ in range(n)}) == n


@test
@within(240)
def another_copy_is_read_in_place_of_a_damaged_one(nodes):
    leave_backlog(nodes)
    damage(oldest_file(nodes[1]))
    take_backlog(find_session(nodes[1], "backend"))
    assert nodes[1].logged(DAMAGED), nodes[1].brief_log()
    await_free_disks(nodes.nodes)


@test
@within(240)
def a_queue_waits_for_the_node_with_the_last_good_copy(nodes):
    leave_backlog(nodes)
    path = oldest_file(nodes[1])
    holder = next(node for node in nodes.without(nodes[1]) if path.name in files(node))
    content = damage(path)
    nodes.crash(holder)
    wait_until(lambda: nodes[1].logged(DAMAGED), 90, nodes[1].brief_log)      # it has tried to copy it
    remedy = "segments_away: start or reconnect " + holder.name
    wait_until(lambda: remedy in problems(nodes[1]), 60, lambda: problems(nodes[1]))
    wait_until(lambda: "segments" in vibemqctl(nodes[1], "cluster", "remove", holder.name, status=1), 60)
    holder.start()
    wait_until(lambda: path.read_bytes() == content, 90, nodes[1].brief_log)
    take_backlog(find_session(nodes[1], "backend"))


@test
@within(240)
@config(n=1)
def a_single_node_shares_its_backlog_with_nodes_that_join(nodes):
    leave_backlog(nodes, copies=1)
    cluster.start_together(nodes.add(), nodes.add())
    cluster.await_whole(nodes.nodes)
    nodes.crash(nodes[1])
    take_backlog(find_session(nodes[2], "backend"))


@test
@within(240)
@config(n=2)
def segments_are_kept_for_a_replica_that_is_set_aside(nodes):
    leave_backlog(nodes)
    wait_until(lambda: replica_folders(nodes[2]), 60)
    nodes[2].kill()
    names = set(files(nodes[2]))
    shutil.rmtree(pathlib.Path(nodes[2].folder, "cluster"))
    nodes[2].spawn()
    wait_until(lambda: set(files(nodes[2], "aside-segments")) == names, 60, nodes[2].brief_log)
    nodes.crash(*nodes.nodes)


@test
@within(240)
def a_session_with_segments_does_not_move_to_a_node_without_a_map(nodes):
    leave_backlog(nodes)
    outsider = nodes.add(copy=False)
    del outsider.options["takeover_after"]
    outsider.start()
    cluster.await_mesh(nodes.nodes)
    assert try_session(outsider, "backend") is None
    take_backlog(find_session(nodes[1], "backend"))


@test
@within(240)
def a_backup_reads_segments_from_other_nodes(nodes):
    leave_backlog(nodes)
    for path in files(nodes[1]).values():
        path.unlink()
    backup = str(pathlib.Path(nodes[2].dir, "backup"))
    vibemqctl(nodes[2], "backup", backup)
    nodes[1].client("backend").disconnect()
    await_free_disks(nodes.nodes)
    vibemqctl(nodes[3], "restore", backup)
    await_copies(nodes.nodes)
    take_backlog(connect(nodes[2], "backend"))


@test
@within(240)
def a_damaged_copy_that_nobody_reads_is_replaced(nodes):
    leave_backlog(nodes)
    path = oldest_file(nodes[1])
    content = path.read_bytes()
    path.write_bytes(content[:4] + b"\x81" + content[5:])
    wait_until(lambda: path.read_bytes() == content, 180, nodes[1].brief_log)


@test
@within(240)
def a_node_that_leaves_completes_the_copies_and_has_damaged_ones_replaced(nodes):
    leave_backlog(nodes)
    name, others = oldest_file(nodes[1]).name, nodes.without(nodes[1])
    content = damage(next(files(node)[name] for node in others if name in files(node)))
    nodes[1].stop()
    assert nodes[1].logged("has left the cluster"), nodes[1].brief_log()
    assert all(files(node)[name].read_bytes() == content for node in others)


@test
@within(240)
def a_node_that_cannot_complete_the_copies_remains_a_member(nodes):
    obstacle = pathlib.Path(nodes[3].folder, "segments")
    obstacle.touch()
    leave_backlog(nodes)

    def stop_within(seconds):
        nodes[1].reload(drain_timeout="%ds" % seconds)
        nodes[1].stop()
        assert not nodes[1].logged("has left the cluster"), nodes[1].brief_log()
        if not nodes[1].logged("remains a member, as it could not hand over"):
            nodes[1].start()
            wait_until(lambda: nodes[1].map().is_served_by(nodes.nodes), 90, nodes[1].brief_log)
            raise TooLate

    with_enough_time(stop_within, 5, 30)
    obstacle.unlink()
    nodes[1].start()
    cluster.await_whole(nodes.nodes)
    take_backlog(find_session(nodes[1], "backend"))


run(given=for_test)
