#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""copies.py - other nodes have replicas of each journal, and acknowledgements wait for them"""
import os
import shutil

from lib import cluster, packet as p
from lib.cluster import await_map, await_whole, drain, start_together
from lib.control import ask
from lib.daemon import clock_set_back, need_clock_set_back
from lib.dead_nodes import (connect, find_session, for_test, leave_session, publish, replica_of, take, try_session,
                            with_and_without_disks)
from lib.shelves import dump
from lib.tap import config, run, test, within
from lib.wait import wait_until


@test
@within(90)
@config(n=2)
def a_node_warns_of_a_clock_that_differs(nodes):
    need_clock_set_back()
    nodes.crash(*nodes.nodes)
    nodes[1].spawn()
    with clock_set_back():
        nodes[2].spawn()
    wait_until(lambda: nodes[1].logged("clock of peer node2 is 3[56].. s behind"), 40, nodes[1].log)
    wait_until(lambda: nodes[2].logged("clock of peer node1 is 3[56].. s ahead"), 40, nodes[2].log)


@test
@within(120)
@config(on_disk=True)
def the_expiry_interval_of_a_disconnect_does_not_wait_for_a_later_commit(nodes):
    client = nodes[1].client("c", clean=False, properties={"session_expiry_interval": 1000})
    client.disconnect(0, {"session_expiry_interval": 5000})
    for node in nodes[1], *nodes.nodes:
        node.await_idle()
    nodes.crash(*nodes.nodes)
    assert [line["interval_s"] for line in dump(nodes[1].folder) if line.get("client_id") == "c"] == [5000]


@with_and_without_disks
@within(120)
def a_silent_replica_is_replaced_and_its_outdated_copy_does_not_count(nodes):
    leave_session(nodes[1], "c", qos=2)
    silent = replica_of(nodes, nodes[1])
    other, = nodes.without(nodes[1], silent)
    silent.freeze()
    publish(nodes[1], b"1")
    await_map(nodes[1], lambda map: map.replicas("node1") == {other.name})
    publish(nodes[1], b"2")
    nodes.crash(nodes[1])
    silent.thaw()
    assert take(find_session(silent, "c"), b"1", b"2") == [b"1", b"2"]


@test
@within(120)
def an_acknowledgement_waits_for_the_replica_and_survives_the_loss_of_its_link(nodes):
    leave_session(nodes[1], "c", qos=2)
    writer = nodes[1].client("")
    for node in nodes.without(nodes[1]):
        node.freeze()
    id = writer.publish("a", b"1", 2)
    cluster.await_hold(nodes[1], "map")
    assert not drain(writer)
    wait_until(lambda: not nodes[1].peers(), 60, "the end of the links")
    for node in nodes.without(nodes[1]):
        node.thaw()
    writer.expect(p.PUBREC, 60, id=id, reason=0)
    take(find_session(nodes[2], "c"), b"1")


@with_and_without_disks
@within(180)
def a_new_replica_of_many_messages_is_made_while_clients_publish(nodes):
    leave_session(nodes[1], "c", qos=1)
    writer, payloads = nodes[1].client(""), [b"%d" % i + bytes(64 * 1024) for i in range(300)]
    for payload in payloads:        # more than waits for a link before a snapshot pauses
        writer.published("a", payload, 1)
    first = replica_of(nodes, nodes[1])
    other, = nodes.without(nodes[1], first)
    first.freeze()

    def is_replaced(map):
        payloads.append(b"%d" % len(payloads))
        writer.expect(p.PUBACK, 60, id=writer.publish("a", payloads[-1], 1), reason=0)
        return map.replicas("node1") == {other.name}
    await_map(nodes[1], is_replaced)
    nodes.crash(nodes[1])
    first.thaw()
    reader = find_session(other, "c")
    for payload in payloads:
        assert reader.acknowledged(reader.expect(p.PUBLISH, 40)).payload == payload


@test
@within(120)
@config(n=2, on_disk=True)
def replicas_go_to_another_zone(nodes):
    cluster.stop_together(*nodes.nodes)
    for node in nodes.nodes:
        node.options["zone"] = "east"
    start_together(nodes[1], nodes[2], nodes.add(zone="west"))
    await_whole(nodes.nodes)
    await_map(nodes[3], lambda map: {name: line["zone"] for name, line in map.members.items()} == {
        "node1": "east", "node2": "east", "node3": "west"})
    await_map(nodes[3], lambda map: map.replicas("node1") == map.replicas("node2") == {"node3"})


# ---- two nodes

def await_unlisted_replica(node):
    """The node does not wait for a partner that is slow, and the map does not show how far that is."""
    wait_until(lambda: ask(node, "counters", counter="vibemq_cluster_has_copy", node=node.name)[0]["value"], 60, node.log)


@test
@within(120)
@config(n=2, on_disk=True, claim_timeout="1s")
def of_two_nodes_one_serves_alone_and_the_sessions_of_the_other_one_wait(nodes):
    summary = nodes[2].map().summary
    assert not summary["survives"] and "third node" in summary["verdict"], summary
    for node in nodes.nodes:
        leave_session(node, node.name, qos=2)
    publish(nodes[1], b"1")
    take(find_session(nodes[2], "node2"), b"1")
    await_unlisted_replica(nodes[1])
    nodes.crash(nodes[1])
    await_map(nodes[2], lambda map: map.members["node1"]["state"] == "dead")
    publish(nodes[2], b"2")
    take(find_session(nodes[2], "node2"), b"2")
    assert nodes[2].map().is_served_by(nodes.nodes), nodes[2].map().lines
    assert not connect(nodes[2], "new").connack.session_present
    assert not try_session(nodes[2], "node1")
    nodes[1].start()
    take(find_session(nodes[2], "node1"), b"1", b"2")


@with_and_without_disks
@within(120)
@config(n=2)
def of_two_nodes_one_that_returns_empty_gets_its_sessions_back(nodes):
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes[1].client("").published("kept", b"x", 1, retain=True)
    publish(nodes[1], b"2")
    await_unlisted_replica(nodes[1])
    nodes.crash(nodes[1])
    shutil.rmtree(nodes[1].folder, ignore_errors=True)
    nodes[1].start()
    take(find_session(nodes[1], "c"), b"1", b"2")
    wait_until(lambda: cluster.retained(nodes[1], "kept") == b"x", 20, "the retained message")


# ---- disks

@test
@within(180)
@config(on_disk=True)
def an_old_disk_does_not_bring_back_what_was_done_on_another_one(nodes):
    folder = nodes[1].folder
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes.crash(nodes[1])
    os.rename(folder, folder + ".old")
    nodes[1].start()
    await_whole(nodes.nodes)
    client = find_session(nodes[1], "c")
    take(client, b"1")
    client.disconnect()
    publish(nodes[1], b"2")
    nodes.crash(nodes[1])
    shutil.rmtree(folder)
    os.rename(folder + ".old", folder)
    nodes[1].start()
    await_whole(nodes.nodes)
    take(find_session(nodes[1], "c"), b"2")


@test
@within(120)
@config(on_disk=True)
def after_a_power_cut_two_of_three_nodes_have_everything(nodes):
    for node in nodes.nodes:
        leave_session(node, node.name, qos=2)
    for node in nodes.nodes:
        publish(node, node.name.encode())
    nodes.crash(*nodes.nodes)
    for node in nodes.nodes:
        node.options["takeover_after"] = "8s"   # they do not know the address of node1 any more
    start_together(nodes[2], nodes[3])
    for node in nodes.nodes:
        take(find_session(nodes[2], node.name), b"node1", b"node2", b"node3")


@test
@within(120)
@config(ack_timeout="6s", takeover_after="200s")
def no_node_hears_of_a_moved_session_before_the_replica_has_it(nodes):
    """The others would count their messages at a node that can still lose the session."""
    def arrivals():
        return ask(new, "counters", counter="vibemq_cluster_sessions_arrived_total", node=new.name)[0]["value"]
    replica = {node: replica_of(nodes, node) for node in nodes.nodes}
    old = next(node for node in nodes.nodes if replica[replica[node]] is not node)
    new, frozen = replica[old], replica[replica[old]]
    leave_session(old, "c", qos=2)
    publisher = old.client("")
    frozen.freeze()
    new.open().connect("c", clean=False, properties={"session_expiry_interval": 1000})
    wait_until(lambda: any(line.get("client") == "c" for line in ask(new, "clients", node=new.name)), 60, new.log)
    publisher.published("a", b"1", 2)
    new.await_idle()
    assert arrivals() == 0 or frozen.name not in new.map().replicas(new.name)
    frozen.thaw()
    wait_until(lambda: arrivals() == 1, 60, new.log)
    take(find_session(new, "c"), b"1")


run(given=for_test)
