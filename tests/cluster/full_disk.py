#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""full_disk.py - a node that cannot keep messages of other nodes, because the disk of its journal is full"""
import contextlib
import os

from lib import packet as p, tiny
from lib.cluster import Cluster
from lib.dead_nodes import crash
from lib.disks import is_refused
from lib.pair import Secured
from lib.stalls import routed
from lib.tap import config, reason_codes, run, test, within
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}
SERVER_BUSY, SESSION_TAKEN_OVER, QUOTA_EXCEEDED = 0x89, 0x8E, 0x97


@contextlib.contextmanager
def nodes_with_a_journal(one):
    """While there is a file `full`, the second node has no room in its journal."""
    cluster = Secured(**{"n": 2, "secured": True, **one.config}) if one.config else Cluster(2)
    journal = os.path.join(cluster[2].dir, "journal")
    cluster[2].settings["plugins"].append(tiny.section("journal", "journal", word=journal))
    cluster.full, cluster.stalled = journal + ".full", journal + ".stalled"
    with cluster:
        yield cluster


def fill_disk(cluster, qos=2):
    """Afterwards 300 messages for the session of `reader` on node2 wait at node1. All are acknowledged."""
    reader = cluster[2].client("reader", **SESSION)
    reader.subscribed("a", qos=2)
    writer = cluster[1].client("writer")
    routed(cluster, writer, "a", b"first")
    reader.taken("a", b"first", qos=1)
    reader.disconnect()
    local = cluster[2].client("local", **SESSION)
    local.subscribed("b", qos=1)
    local.disconnect()
    open(cluster.full, "w", encoding="utf-8").close()
    wait_until(lambda: is_refused(cluster[2], "b", b"local"), 10, "a refusal")
    for i in range(300):
        assert writer.published("a", b"%d" % i, qos).reason == 0
    wait_until(lambda: cluster[2].logged("peer node1: its messages wait"), 10, cluster[2].log)


@test
def messages_for_a_node_with_a_full_disk_arrive_when_it_has_room(cluster):
    fill_disk(cluster, qos=1)
    reader = cluster[2].client("reader", session_present=1, **SESSION)
    reader.expect_quiet()
    os.remove(cluster.full)
    for i in range(300):
        reader.taken("a", b"%d" % i, qos=1)
    reader.expect_quiet()


@test
def a_message_that_is_too_large_for_a_nearly_full_disk_waits_at_its_node(cluster):
    small, large = cluster.full.replace(".full", ".small"), bytes(20000)
    reader = cluster[2].client("reader", **SESSION)
    for topic in "ab":
        reader.subscribed(topic, qos=1)
    reader.disconnect()
    writer = cluster[1].client("writer")
    routed(cluster, writer, "a", b"first")
    open(small, "w", encoding="utf-8").close()
    wait_until(lambda: is_refused(cluster[2], "b", large), 10, "a refusal")
    writer.published("a", large, 1)
    wait_until(lambda: cluster[2].logged("peer node1: its messages wait"), 10, cluster[2].log)
    os.remove(small)
    reader = cluster[2].client("reader", session_present=1, **SESSION)
    while True:
        packet = reader.acknowledged(reader.expect(p.PUBLISH))
        if (packet.topic, packet.payload) == ("a", large):
            break


@test
def messages_for_a_shared_group_wait_too(cluster):
    member = cluster[2].client("member", **SESSION)
    member.subscribed("$share/g/a", qos=1)
    member.disconnect()
    writer = cluster[1].client("writer")
    routed(cluster, writer, "a", b"first")
    open(cluster.full, "w", encoding="utf-8").close()
    wait_until(lambda: is_refused(cluster[2], "a", b"local"), 10, "a refusal")
    writer.published("a", b"last", 1)
    wait_until(lambda: cluster[2].logged("peer node1: its messages wait"), 10, cluster[2].log)
    os.remove(cluster.full)
    member = cluster[2].client("member", session_present=1, **SESSION)
    while member.acknowledged(member.expect(p.PUBLISH)).payload != b"last":
        pass


def take_all(reader):
    payloads = []
    while len(payloads) < 300:
        packet = reader.receive()
        if packet.type == p.PUBLISH:
            payloads.append(packet.payload)
        reader.ack(p.PUBREC if packet.type == p.PUBLISH else p.PUBCOMP, packet.id)
    assert payloads == [b"%d" % i for i in range(300)], payloads


@test
@within(120)
@config(claim_timeout="60s", ack_timeout="60s")
def the_node_still_answers_about_clients_and_keeps_the_copy_of_the_other_one(cluster):
    fill_disk(cluster)
    cluster[1].client("c", **SESSION)
    assert not cluster[1].logged("claim_timeout|ack_timeout"), cluster[1].log()
    cluster[1].kill()       # it would wait until node2 has its messages


@test
@within(120)
@config(claim_timeout="60s")
@reason_codes
def a_client_whose_session_is_there_is_refused_elsewhere_and_loses_nothing(cluster):
    def connect():
        client = cluster[1].open()
        client.connect("reader", **SESSION)
        client.connack = client.expect(p.CONNACK)
        if client.connack.reason == 0:
            return client
        assert client.connack.reason == SERVER_BUSY, client.connack
        client.drop()
        return None

    fill_disk(cluster)
    assert not connect()
    cluster[2].client("reader", session_present=1, **SESSION)
    assert not connect()
    assert cluster[1].logged("client=reader is refused: its session cannot come from peer node2"), cluster[1].log()
    os.remove(cluster.full)
    reader = wait_until(connect, 20, cluster[1].log)[0]
    assert reader.connack.session_present
    take_all(reader)


@test
@within(120)
@config(claim_timeout="60s", takeover=False)
def if_it_stops_it_keeps_the_sessions_for_which_messages_wait(cluster):
    fill_disk(cluster)
    cluster[2].stop()
    os.remove(cluster.full)
    take_all(cluster[2].start().client("reader", session_present=1, **SESSION))


@test
@within(120)
@config(n=3, claim_timeout="60s", settings={"log": {"level": "debug"}, "drain_timeout": "6s"})
@reason_codes
def no_session_moves_to_it(cluster):
    for i in range(4):
        cluster[3].client("c%d" % i, **SESSION).disconnect()
    fill_disk(cluster)
    client = cluster[2].open()
    client.connect("c0", clean=False)
    client.expect(p.CONNACK, reason=QUOTA_EXCEEDED)
    wait_until(lambda: cluster[3].logged("the disk of peer node2 is full"), 20, cluster[3].log)
    cluster[3].stop()
    assert not cluster[3].logged("moves to peer node2"), cluster[3].log()
    for i in range(4):
        cluster[1].client("c%d" % i, session_present=1, timeout=60, **SESSION)
    os.remove(cluster.full)


@test
@within(120)
@config(max_spool_messages=100)
def the_other_node_logs_that_too_many_messages_wait(cluster):
    fill_disk(cluster)
    wait_until(lambda: cluster[1].logged("node2: messages are dropped: its disk is full"), 20, cluster[1].log)
    cluster[1].kill()


@test
@within(120)
@config(n=3, claim_timeout="60s")
def the_sessions_of_a_dead_node_go_to_one_that_has_room(cluster):
    cluster[1].client("c", **SESSION).disconnect()
    fill_disk(cluster)
    wait_until(lambda: cluster[3].logged("the disk of peer node2 is full"), 20, cluster[3].log)
    cluster[1].kill()
    wait_until(lambda: any(line.get("client") == "c" for line in cluster[3].answer("clients")), 60, cluster[3].log)
    cluster[3].client("c", session_present=1, timeout=60, **SESSION)
    crash(cluster[3])
    crash(cluster[2])


# ---- the disk takes no write at all

def stall(cluster):
    cluster[2].await_idle()
    probe = cluster[2].client("probe", 4)
    probe.published("probe", b"all before is safe", 1, retain=True)
    open(cluster.stalled, "w", encoding="utf-8").close()
    probe.publish("probe", b"x", 1, retain=True)
    probe.expect_end()
    cluster[2].await_idle()


def try_to_connect(node, name):
    client = node.open()
    client.connect(name, **SESSION)
    return client.expect(p.CONNACK, 60).reason


@test
@within(120)
@config(claim_timeout="50s")
@reason_codes
def a_session_stays_on_a_node_that_cannot_write_and_its_client_is_served_there(cluster):
    cluster[2].client("c", **SESSION).disconnect()
    stall(cluster)
    assert try_to_connect(cluster[1], "c") == SERVER_BUSY
    cluster[2].client("c", session_present=1, **SESSION).disconnect()
    os.remove(cluster.stalled)
    wait_until(lambda: try_to_connect(cluster[1], "c") == 0, 60, cluster[2].log)


@test
@within(120)
@config(n=3, claim_timeout="50s")
@reason_codes
def a_clean_start_that_a_node_cannot_write_does_not_lock_its_client_out(cluster):
    first = cluster[2].client("c")
    stall(cluster)
    cluster[1].open().connect("c")
    first.expect_closed(SESSION_TAKEN_OVER, timeout=60)     # or this CONNECT could win over the next one
    wait_until(lambda: try_to_connect(cluster[3], "c") == 0, 8, cluster[2].log)
    os.remove(cluster.stalled)


run(given=nodes_with_a_journal)
