#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""broadcasts.py - a message that many sessions wait for stays one message, wherever they go"""
import os

from lib import cluster, dead_nodes, packet as p
from lib.backlogs import backend, leave
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import config, run, test, within
from lib.wait import wait_until

# The first is too small for a loan. A queue has the others twice, which must not change its order.
SMALL, ON, OFF = b"small".ljust(1500), b"on".ljust(8000), b"off".ljust(8000)
BROADCASTS = [SMALL, ON, OFF, ON, OFF]
ALL_BYTES = sum(map(len, BROADCASTS))


def counter(node, name):
    here = {"node": node.name} if isinstance(node, cluster.Node) else {}
    return ask(node, "counters", counter="vibemq_" + name, **here)[0]["value"]


def queue_for_devices(nodes, homes):
    """Twenty devices sleep at each home. Each has a message of its own after the second broadcast."""
    cluster.await_whole(nodes.nodes)
    names = []
    for home in homes:
        for _ in range(20):
            names.append("d%d" % len(names))
            leave(backend(home, names[-1], filters=("all", names[-1])))
    for home in homes[1:]:
        dead_nodes.await_known(home, homes[0])
    source = homes[0].client(timeout=60)
    for i, payload in enumerate(BROADCASTS):
        source.published("all", payload, 2)     # with QoS 1 a crash may repeat it
        for name in names if i == 1 else ():
            source.published(name, name.encode(), 2)
    for home, name in zip(homes, names[::20]):
        wait_until(lambda: ask(home, "client", client=name, node=home.name)[0]["queued"] == 6, 60, "the messages")
    return names


def await_one_copy(node):
    """The rest is for $SYS and the devices' own messages."""
    wait_until(lambda: 0 <= counter(node, "message_payload_bytes") - ALL_BYTES < len(ON), 60,
               lambda: "%d bytes, not %d" % (ALL_BYTES, counter(node, "message_payload_bytes")))


def expect_all(node, names):
    for name in names:
        client = dead_nodes.find_session(node, name)
        got = [client.acknowledged(client.expect(p.PUBLISH, 60)).payload for _ in range(6)]
        assert got == BROADCASTS[:2] + [name.encode()] + BROADCASTS[2:], [one.strip() for one in got]


def crash_and_start(nodes, *some):
    nodes.crash(*some)
    cluster.start_together(*some)
    cluster.await_whole(some)


@dead_nodes.with_and_without_disks
@within(180)
def they_stay_shared_in_a_failover(nodes):
    names = queue_for_devices(nodes, nodes.nodes[:2])
    nodes.crash(nodes[1])
    dead_nodes.await_no_remains(nodes.without(nodes[1]))
    await_one_copy(nodes[2])
    await_one_copy(nodes[3])
    expect_all(nodes[3], names)


@test
@within(180)
@config(on_disk=True, n=2, settings={"drain_timeout": "50s"})
def they_stay_shared_and_in_order_through_a_drain_between_restarts(nodes):
    names = queue_for_devices(nodes, nodes.nodes)
    crash_and_start(nodes, *nodes.nodes)
    cluster.stop_together(nodes[1])
    await_one_copy(nodes[2])
    crash_and_start(nodes, nodes[2])
    await_one_copy(nodes[2])
    expect_all(nodes[2], names[::2])
    nodes[1].start()        # its new replica makes node2 compact the journal
    cluster.await_whole(nodes.nodes)
    crash_and_start(nodes, *nodes.nodes)
    expect_all(nodes[2], names[1::2])


@test
@within(180)
@config(on_disk=True, n=2)
def they_travel_once_if_many_wait_for_them(nodes):
    names = queue_for_devices(nodes, [nodes[1]])
    expect_all(nodes[2], names[:3])
    assert counter(nodes[1], "cluster_messages_lent_total") >= 4


@test
@within(180)
@config(on_disk=True, n=1)
def a_restore_writes_them_once(nodes):
    names, path = queue_for_devices(nodes, [nodes[1]]), os.path.join(nodes[1].dir, "backup")
    vibemqctl(nodes[1], "backup", path)
    persist = {"name": "persist", "path": os.path.join(nodes[1].dir, "other"), "file_size": "1MiB"}
    with with_control(Daemon({"workers": 1, "plugins": [persist]})) as other:
        vibemqctl(other, "restore", path)
        await_one_copy(other)
        other.stop()
        n_copies = 0
        for entry in filter(os.DirEntry.is_file, os.scandir(persist["path"])):
            with open(entry, "rb") as file:
                n_copies += file.read().count(SMALL[:10])
        assert 0 < n_copies < 5, n_copies
        other.start()
        await_one_copy(other)
        expect_all(other, names)


run(given=dead_nodes.for_test)
