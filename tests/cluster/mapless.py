#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""mapless.py - three nodes have a cluster map, and node4 has none"""
import signal

from lib import cluster, packet as p
from lib.control import ask
from lib.dead_nodes import (SESSION, UNLIMITED, Nodes, await_known, find_session, leave_session, publish, take,
                            with_and_without_disks)
from lib.tap import config, run, test, within
from lib.wait import wait_until

SETTINGS = {**UNLIMITED, "drain_timeout": "40s", "log": {"level": "debug"}}


def for_test(one):
    nodes = Nodes(**{"n": 4, "on_disk": True, "settings": SETTINGS, "claim_timeout": "30s", **one.config})
    nodes[4].options["copy"] = False
    del nodes[4].options["takeover_after"]
    return nodes


def await_retired(nodes, journal):
    for node in nodes:
        cluster.await_map(node, lambda map: map.journals and journal not in [one["journal"] for one in map.journals])


def leave_the_rest_to_a_stand_in(nodes):
    """Node1 cannot finish its stop, as its moves wait for node4. It returns with a new journal."""
    journal = nodes[1].map().journal("node1")["journal"]
    nodes[1].signal(signal.SIGTERM)
    cluster.await_map(nodes[2], lambda map: map.journal("node1", "draining"))
    nodes.crash(nodes[1])
    nodes[1].start()
    await_retired(nodes.nodes[:3], journal)


def take_at_least(client, *payloads):
    missing = set(payloads)
    while missing:
        missing.discard(client.acknowledged(client.expect(p.PUBLISH, 60)).payload)


@test
@within(240)
def messages_for_it_survive_the_failover_of_their_journal_and_a_crash_of_all_heirs(nodes):
    leave_session(nodes[4], "c", qos=2)
    leave_session(nodes[1], "stays until the failover", qos=1)
    await_known(nodes[4], nodes[1])
    nodes.crash(nodes[4])
    publish(nodes[1], b"1", b"2", b"3")
    leave_the_rest_to_a_stand_in(nodes)
    nodes.crash(*nodes.nodes[:3])
    cluster.start_together(*nodes.nodes)
    assert take(find_session(nodes[4], "c"), b"1", b"2", b"3") == [b"1", b"2", b"3"]


@test
@within(300)
def they_arrive_although_it_has_got_a_map_meanwhile(nodes):
    """After a minute of its silence, journals fail over again."""
    member = nodes[4].client("member", **SESSION)
    member.subscribed("$share/g/a", qos=1)
    member.disconnect()
    leave_session(nodes[4], "c", qos=2)
    await_known(nodes[4], nodes[1])
    nodes.crash(nodes[4])
    publish(nodes[1], b"1")
    journal = cluster.await_map(nodes[1], lambda map: map.replicas("node1") and map.journal("node1"), 120)["journal"]
    nodes.crash(nodes[1])
    await_retired(nodes.nodes[1:3], journal)
    del nodes[4].options["copy"]
    nodes[4].start()
    take(find_session(nodes[4], "c"), b"1")
    take_at_least(find_session(nodes[4], "member"), b"1")


@with_and_without_disks
@within(120)
@config(behind_proxy=(4,))
def a_node_that_stops_leaves_them_to_another_one_if_it_has_no_link(nodes):
    reader = nodes[4].client("reader")
    reader.subscribed("a", qos=2)
    await_known(nodes[4], nodes[1])
    nodes.proxies[4].disconnect()
    wait_until(lambda: "node4" not in nodes[1].peers(), 30, "the end of the link")
    publish(nodes[1], b"1")
    nodes[1].stop()
    nodes.proxies[4].admitting = True
    take(reader, b"1")


@test
@within(240)
@config(behind_proxy=(4,))
def a_stand_in_takes_back_a_session_that_was_on_its_way_there(nodes):
    leave_session(nodes[1], "c", qos=1)
    publish(nodes[1], b"before")
    for link in nodes.proxies[4].connections:
        link.stop()
    nodes[4].open().connect("c", clean=False, properties=SESSION["properties"])
    wait_until(lambda: nodes[1].logged("client=c moves to peer node4"), 30, nodes[1].log)
    nodes.crash(nodes[4])
    publish(nodes[1], b"during")
    leave_the_rest_to_a_stand_in(nodes)
    client = find_session(nodes[2], "c")
    nodes[2].client("").published("a", b"after", 1)
    take_at_least(client, b"before", b"during", b"after")


def count_sessions(node):
    return ask(node, "counters", counter="vibemq_sessions", node=node.name)[0]["value"]


@test
@within(300)
@config(behind_proxy=(1,), takeover=False)
def what_it_has_kept_follows_a_session_that_has_moved_twice_while_it_was_down(nodes):
    leave_session(nodes[1], "c", qos=1)
    await_known(nodes[1], nodes[4])
    links = list(nodes.proxies[1].connections)
    for link in links:
        link.stop()
    nodes[4].client("").published("a", b"late", 1)
    nodes[4].kill()
    for link in links:
        link.cut()
    for node in nodes[2], nodes[3]:
        find_session(node, "c").drop()
        wait_until(lambda node=node: node.logged("client=c no longer waits until node4"), 120, node.log)
    nodes.crash(nodes[2])       # it goes on from its ledger
    nodes[2].start()
    nodes[4].start()
    take_at_least(find_session(nodes[3], "c"), b"late")
    for node in nodes[1], nodes[2]:
        wait_until(lambda node=node: count_sessions(node) == 0, 60, "the end of the moves at " + node.name)


run(given=for_test)
