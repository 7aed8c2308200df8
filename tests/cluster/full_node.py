#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""full_node.py - a node whose disk stays full gives up its sessions, and returns when it has room"""
import contextlib
import errno
import itertools
import shutil
import socket
import time

from lib import disks, packet as p
from lib.accounts import add, change, users
from lib.cluster import address, await_hold, await_whole
from lib.dead_nodes import (CLIENT_PORT, UNLIMITED, Nodes, await_known, connect, find_session, leave_session, publish,
                            take)
from lib.mqtt import Closed
from lib.tap import run, test, within
from lib.wait import wait_until

FULL_FOR_S = 20
GIVES_UP = "the disk of this node stays full"


def start(stack, *sizes):
    """Three nodes, of which the first ones have disks of these sizes."""
    limits = {**UNLIMITED["limits"], "queue_memory": "64MiB"}
    nodes = stack.enter_context(contextlib.closing(Nodes(on_disk=True, settings={"limits": limits})))
    for node, size in zip(nodes.nodes, sizes):
        node.disk = stack.enter_context(disks.mounted(node, node.folder, size))
    stack.enter_context(nodes)
    leave_session(nodes[1], "meter", qos=2)
    await_known(nodes[1], nodes[2])
    publish(nodes[1], b"before")
    return nodes


def await_verdict(node, health, words):
    def matches():
        status = node.status()
        return (status.get("health"), status.get("cause")) == (health, "disk_full") and words in str(status)
    wait_until(matches, 60, node.status)


def store_until_full(node, topics, retain, before_each=lambda: None):
    """Returns the payloads that were acknowledged. A publisher of MQTT 3.1.1 is disconnected instead of refused."""
    stored, n_logged = [], len(node.whole_log())

    def has_stored(payload):
        with contextlib.suppress(ConnectionError, Closed):
            client = node.client("", version=4)
            with client.socket:
                client.publish(next(topics), payload, 1, retain=retain)
                return client.receive(60).type == p.PUBACK
        return False

    # A compaction, or a replica that is deleted, may still make room after the first refusals.
    numbers, n_refused = itertools.count(), 0
    while n_refused < 40 and GIVES_UP not in node.whole_log()[n_logged:]:
        before_each()
        payload = b"%d" % next(numbers) + bytes(20000)
        if has_stored(payload):
            stored.append(payload)
            n_refused = 0
        else:
            n_refused += 1
            time.sleep(0.2)
    return stored


def fill(node):
    """Another program takes the disk, and retained messages take the room in the journal's files."""
    store_until_full(node, ("filler/%d" % i for i in itertools.count()), True, lambda: disks.fill(node.disk))


def expect_kept(node):
    """Nothing shows that a node has decided not to give up, so this watches it for longer than that takes."""
    end = time.monotonic() + FULL_FOR_S + 5
    while time.monotonic() < end:
        disks.fill(node.disk)
        time.sleep(0.2)
    await_verdict(node, "degraded", "free some space, or stop this node")
    assert node.status()["state"] == "ready" and not node.logged(GIVES_UP), node.log()


def refuses_connections(node):
    with socket.socket() as client:
        return client.connect_ex((address(node.i), CLIENT_PORT)) == errno.ECONNREFUSED


def await_given_up(node):
    def waits():
        with contextlib.suppress(OSError):
            return node.status().get("state") == "waiting for room on its disk"
    wait_until(waits, 120, node.log)


@test
@within(400)
def its_sessions_fail_over_and_it_returns_with_room_but_does_not_give_up_again(stack):
    nodes = start(stack, "32m")
    fill(nodes[1])
    publish(nodes[2], b"meanwhile")
    await_given_up(nodes[1])
    wait_until(lambda: refuses_connections(nodes[1]), 30)
    take(find_session(nodes[2], "meter"), b"before", b"meanwhile")
    await_verdict(nodes[1], "not serving", "has given up its sessions")
    await_verdict(nodes[2], "degraded", "the disk of node1 is full")
    nodes[1].kill()
    await_hold(nodes[1].spawn(), "disk_full")
    connect(nodes[3], "new").disconnect()
    (nodes[1].disk / "other").unlink()
    await_whole(nodes.nodes)
    find_session(nodes[1], "meter").disconnect()
    fill(nodes[1])
    expect_kept(nodes[1])
    (nodes[1].disk / "other").unlink()


@test
@within(400)
def a_message_that_is_too_large_for_the_rest_of_the_disk_has_the_same_effect(stack):
    nodes, large = start(stack, "32m"), bytes(900000)
    disks.fill(nodes[1].disk)
    publish(nodes[2], large, b"behind")
    await_given_up(nodes[1])
    take(find_session(nodes[2], "meter"), b"before", large, b"behind")


@test
@within(400)
def it_keeps_its_sessions_until_each_peer_has_room(stack):
    nodes = start(stack, "32m", "64m")
    fill(nodes[1])
    with open(nodes[2].disk / "other", "wb") as file:
        file.write(bytes(shutil.disk_usage(nodes[2].disk).free - 2 ** 20))
    expect_kept(nodes[1])
    (nodes[2].disk / "other").unlink()
    await_given_up(nodes[1])
    take(find_session(nodes[3], "meter"), b"before")


@test
@within(400)
def a_node_whose_own_queues_have_filled_its_disk_returns_without_help(stack):
    nodes = start(stack, "8m")
    reader = connect(nodes[1], "reader")
    reader.subscribed("long", qos=1)
    reader.disconnect()
    stored = store_until_full(nodes[1], itertools.repeat("long"), False)
    wait_until(lambda: nodes[2].logged("failover of node1 is complete"), 120, nodes[1].log)
    await_whole(nodes.nodes)
    reader = find_session(nodes[2], "reader")
    missing = set(stored)
    while missing:
        missing.discard(reader.acknowledged(reader.expect(p.PUBLISH, 60)).payload)
    take(find_session(nodes[1], "meter"), b"before")


@test
@within(240)
def users_and_roles_are_added_although_the_node_with_the_lowest_name_has_a_full_disk(stack):
    nodes = stack.enter_context(contextlib.closing(Nodes(n=2, on_disk=True)))
    for node in nodes.nodes:
        node.settings["plugins"].append({"name": "auth", "allow_anonymous": True, "all_topics": True})
    nodes[1].disk = stack.enter_context(disks.mounted(nodes[1], nodes[1].folder, "32m"))
    stack.enter_context(nodes)
    fill(nodes[1])
    change(nodes[2], "role-set", role="pumps", publish="pumps/#")
    add(nodes[2], "pump", roles="pumps")
    assert users(nodes[2], node="node2") == ["pump"]
    add(nodes[1], "valve", roles="pumps")
    assert users(nodes[1], node="node1") == users(nodes[2], node="node2") == ["pump", "valve"]


run(given=lambda _: contextlib.ExitStack())
