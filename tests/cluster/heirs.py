#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""heirs.py - a journal gives all that it has to the others, and learns of the Clean Starts that it has missed"""
import os

from lib import cluster, packet as p
from lib.pair import Secured
from lib.tap import config, run, test, within

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000, "receive_maximum": 1}, "timeout": 60}
FRESH = {**SESSION, "clean": True}
SETTINGS = {"drain_timeout": "120s", "limits": {"durable_groups": True}}
GROUP = "$share/g/t"
N_SESSIONS = 12


class Nodes(Secured):
    def __init__(self, **how):
        super().__init__(secured=True, settings=SETTINGS, claim_timeout="60s", **how)
        for node in self.nodes:
            node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal")})

    def __enter__(self):
        super().__enter__()
        cluster.await_whole(self.nodes)
        return self


def for_test(one):
    return Nodes(**one.config)


def leave_session(node, name, filter="t", **how):
    client = node.client(name, **{**SESSION, **how})
    client.subscribed(filter, qos=2)
    client.disconnect()


def await_retired(nodes):
    for node in (nodes[2], nodes[3]):
        cluster.await_map(node, lambda map: map.is_served_by([nodes[2], nodes[3]]))


def take(client, *payloads):
    for payload in payloads:
        assert client.acknowledged(client.expect(p.PUBLISH, 60)).payload == payload


def give_all_away(nodes, end):
    names = ["c%d" % i for i in range(N_SESSIONS)]
    for name in names:
        leave_session(nodes[1], name)
    nodes[1].client("").published("t", b"before", 2)
    end()
    await_retired(nodes)
    nodes[2].client("").published("t", b"after", 2)
    for name in names:
        client = nodes[2].client(name, session_present=1, **SESSION)
        take(client, b"before", b"after")
        client.disconnect()


@test
@within(120)
def a_node_that_stops_gives_all_sessions_away(nodes):
    give_all_away(nodes, nodes[1].stop)


@test
@within(180)
@config(ack_timeout="1m")
def a_hand_over_begins_although_ack_timeout_is_longer_than_drain_timeout(nodes):
    nodes[1].reload(drain_timeout="20s")
    nodes[1].stop()
    assert nodes[1].logged("hands over its vote"), nodes[1].log()
    for node in nodes[2], nodes[3]:
        node.kill()


@test
@within(120)
def a_stand_in_gives_all_sessions_away(nodes):
    give_all_away(nodes, nodes[1].kill)


@test
@within(120)
def the_queues_of_shared_groups_move(nodes):
    leave_session(nodes[1], "away", "$share/away/u")
    leave_session(nodes[1], "gone", GROUP, properties={})
    nodes[1].await_idle()
    publisher = nodes[1].client("")
    for topic in "tu":
        for payload in (b"1", b"2"):
            publisher.published(topic, payload, 1)
    nodes[1].stop()
    await_retired(nodes)
    member = nodes[3].client("new")
    member.subscribe(GROUP, qos=1)
    got = [member.receive(60) for _ in range(3)]
    assert sorted(packet.payload for packet in got if packet.type == p.PUBLISH) == [b"1", b"2"], got
    away = nodes[2].client("away", session_present=1, **SESSION)
    assert sorted(away.acknowledged(away.expect(p.PUBLISH, 60)).payload for _ in range(2)) == [b"1", b"2"]


@test
@within(120)
@config(takeover=False)
def a_clean_start_ends_the_session_of_an_absent_journal_and_no_later_one(nodes):
    for name in ("gone", "gone at 3", "later", "kept"):
        leave_session(nodes[1], name, "old")
    nodes[1].kill()
    for name in ("gone", "gone at 3"):
        nodes[2].client(name, timeout=60).disconnect()
    leave_session(nodes[2], "later", "new", **FRESH)
    nodes[2].kill()
    nodes[2].start()
    waiting = [node.open() for node in (nodes[2], nodes[3])]
    waiting[0].connect("gone", clean=False)
    waiting[1].connect("gone at 3", clean=False)
    nodes[3].await_idle()
    later = nodes[3].client("later", session_present=1, **SESSION)
    nodes[2].client("", timeout=60).published("new", b"node2 has answered", 2)
    take(later, b"node2 has answered")
    nodes[1].start()
    for client in waiting:
        client.expect(p.CONNACK, 60, reason=0, session_present=0)
    nodes[1].client("kept", session_present=1, **SESSION)
    publisher = nodes[1].client("")
    publisher.published("old", b"old", 2)
    publisher.published("new", b"new", 2)
    take(later, b"new")


run(given=for_test)
