#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""full_disk.py - a node that cannot keep messages of other nodes, because the disk of its journal is full"""
import contextlib
import os

from lib import packet as p, tiny
from lib.cluster import Cluster, await_interest, drain, holder
from lib.pair import Secured
from lib.tap import config, run, test, within
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}
SERVER_BUSY = 0x89


@contextlib.contextmanager
def nodes_with_a_journal(one):
    """While there is a file `full`, the second node has no room in its journal."""
    cluster = Secured(n=2, secured=True, **one.config) if one.config else Cluster(2)
    journal = os.path.join(cluster[2].dir, "journal")
    cluster[2].settings["plugins"].append(tiny.section("journal", "journal", word=journal))
    cluster.full = journal + ".full"
    with cluster:
        yield cluster


def is_refused(client, topic):
    id = client.publish(topic, b"local", 1)
    return client.expect(p.PUBACK, id=id).reason == 0x97


@test
def messages_for_a_node_with_a_full_disk_arrive_when_it_has_room(cluster):
    reader = cluster[2].client("reader", **SESSION)
    reader.subscribed("a", qos=1)
    reader.disconnect()
    writer, local = cluster[1].client("writer"), cluster[2].client("local")
    await_interest(writer, "a", b"first")
    open(cluster.full, "w", encoding="utf-8").close()
    wait_until(lambda: is_refused(local, "a"), 10, "a refusal")
    for i in range(300):
        writer.published("a", b"%d" % i, 1)
    wait_until(lambda: cluster[2].logged("peer node1: its messages wait"), 10, cluster[2].log)
    reader = cluster[2].client("reader", session_present=1, **SESSION)
    for packet in drain(reader):
        assert reader.acknowledged(packet).payload in (b"first", b"local"), packet.payload
    os.remove(cluster.full)
    for i in range(300):
        reader.taken("a", b"%d" % i, qos=1)
    reader.expect_quiet()


def fill_disk(cluster):
    """Afterwards 300 messages for the session of `reader` on node2 wait at node1. All are acknowledged."""
    wait_until(lambda: holder(cluster[1]), 20, cluster[1].log)
    reader = cluster[2].client("reader", **SESSION)
    reader.subscribed("a", qos=2)
    writer = cluster[1].client("writer")
    await_interest(writer, "a", b"first")
    reader.taken("a", b"first", qos=1)
    reader.disconnect()
    local = cluster[2].client("local", **SESSION)
    local.subscribed("b", qos=1)
    local.disconnect()
    local = cluster[2].client("")
    open(cluster.full, "w", encoding="utf-8").close()
    wait_until(lambda: is_refused(local, "b"), 10, "a refusal")
    for i in range(300):
        assert writer.published("a", b"%d" % i, 2).reason == 0
    wait_until(lambda: cluster[2].logged("peer node1: its messages wait"), 10, cluster[2].log)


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
    payloads = []
    while len(payloads) < 300:
        packet = reader.receive()
        if packet.type == p.PUBLISH:
            payloads.append(packet.payload)
        reader.ack(p.PUBREC if packet.type == p.PUBLISH else p.PUBCOMP, packet.id)
    assert payloads == [b"%d" % i for i in range(300)], payloads


run(given=nodes_with_a_journal)
