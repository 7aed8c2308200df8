#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""members.py - who is a member of the cluster map: founding, minorities, removal, and nodes that do not fit"""
import os
import shutil

from lib import cluster, packet as p
from lib.cluster import await_hold, await_map, await_whole, gossip_address
from lib.control import vibemqctl
from lib.dead_nodes import (SERVER_UNAVAILABLE, USE_ANOTHER_SERVER, await_known, find_session, for_test, leave_session,
                            publish, take, with_and_without_disks)
from lib.stalls import make_up_for_stalls
from lib.tap import config, reason_codes, run, test, within
from lib.wait import wait_until


@test
@within(120)
@config(n=1)
def a_node_whose_seeds_are_silent_serves_nobody_until_it_is_told_to_found_a_cluster(nodes):
    assert "knows a cluster" in vibemqctl(nodes[1], "cluster", "found", status=1)
    stopped, told = (nodes.add(seeds=[8, 9], join_timeout="100ms").spawn() for _ in range(2))
    for node in stopped, told:
        await_hold(node, "founding")
        wait_until(lambda node=node: gossip_address(9) in node.status()["hold_text"], 20, node.status)
        assert not node.logged("listening on"), node.log()
    stopped.stop()
    vibemqctl(told, "cluster", "found")
    leave_session(told.await_ready(), "c", qos=2)
    publish(told, b"1")
    take(find_session(told, "c"), b"1")


@test
@within(180)
@config(n=1, on_disk=True)
def new_nodes_with_disks_found_no_cluster_without_a_broker_that_is_to_join(nodes):
    old, *new = (nodes.add(seeds=[2, 3, 4], join_timeout="100ms") for _ in range(3))
    old.options["enabled"] = False
    leave_session(old.start(), "c", qos=2)
    for node in new:
        node.spawn()
    for node in new:        # a node logs this only after ack_timeout, which is longer than join_timeout
        wait_until(lambda node=node: node.logged("waits for an answer from its seeds"), 30, node.brief_log)
    for node in new:
        wait_until(lambda node=node: "from its seeds %s/udp:" % gossip_address(2) in node.status().get("hold_text", ""),
                   30, node.brief_log)
    old.stop()
    assert not any(node.logged("listening on") for node in new)
    old.options["enabled"] = True
    old.spawn()
    await_whole([old, *new])
    publish(new[0].await_ready(), b"1")
    take(find_session(old.await_ready(), "c"), b"1")


@with_and_without_disks
@within(180)
@config(first={"takeover_after": "5s"})
@reason_codes
def a_minority_holds_acknowledgements_and_sends_persistent_clients_away(nodes):
    leave_session(nodes[1], "c", qos=2)
    reader = nodes[1].client("reader")
    reader.subscribed("local", "will")
    persistent = nodes[1].client("p", clean=False, properties={"session_expiry_interval": 1000}, will=p.Will("will"))
    writer = nodes[1].client("")
    for node in nodes.without(nodes[1]):
        node.freeze()
    writer.publish("a", b"1", 2)
    status = await_hold(nodes[1], "fenced")
    assert "no majority without" in status["hold_text"] and status["state"] != "ready", status
    persistent.expect_closed(USE_ANOTHER_SERVER)
    refused = nodes[1].open()
    refused.connect("c", clean=False)
    refused.expect(p.CONNACK, reason=SERVER_UNAVAILABLE)
    assert not cluster.drain(writer)
    reader.publish("local", b"here")
    reader.expect_publish("local", b"here")
    for node in nodes.without(nodes[1]):
        node.thaw()
    writer.expect(p.PUBREC, 60, reason=0)
    take(find_session(nodes[1], "c"), b"1")
    await_whole(nodes.nodes)        # node1 may have taken the one that woke later for dead


@test
@within(120)
def a_minority_acknowledges_nothing_even_if_the_others_refuse_connections(nodes):
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    writer = nodes[1].client("")
    nodes.crash(nodes[2], nodes[3])
    id = writer.publish("a", b"2", 2)
    await_map(nodes[1], lambda map: map.members["node2"]["state"] == map.members["node3"]["state"] == "dead")
    wait_until(lambda: "cluster remove" in await_hold(nodes[1], "map")["hold_text"], 30, nodes[1].status)
    assert nodes[1].map().summary["verdict"].startswith("this node has no quorum, and acknowledges nothing")
    assert not cluster.drain(writer)
    assert "no majority" in vibemqctl(nodes[1], "cluster", "remove", "node2,node3", status=1)
    vibemqctl(nodes[1], "cluster", "remove", "node2,node3", "--force")
    writer.expect(p.PUBREC, 60, id=id, reason=0)
    assert set(nodes[1].map().members) == {"node1"}
    take(find_session(nodes[1], "c"), b"1", b"2")


@test
@within(120)
def a_dead_node_is_removed_and_a_live_one_is_not(nodes):
    assert "is no member" in vibemqctl(nodes[1], "cluster", "remove", "node9", status=1)
    assert "stop it instead" in vibemqctl(nodes[1], "cluster", "remove", "node3", "--force", status=1)
    leave_session(nodes[3], "c", qos=2)
    publish(nodes[3], b"1")
    nodes.crash(nodes[3])
    await_map(nodes[1], lambda map: map.is_served_by(nodes.nodes[:2]) and map.members["node3"]["state"] == "dead")
    assert "name a member" in vibemqctl(nodes[1], "cluster", "remove", "", status=1)
    assert "stop it instead" in vibemqctl(nodes[1], "cluster", "remove", "node3,node1", "--force", status=1)
    wait_until(lambda: nodes[1].logged('cluster-remove --member "node3,node1" --force'), 20, nodes[1].log)
    assert "node3 does not answer" in vibemqctl(nodes[1], "cluster")
    vibemqctl(nodes[1], "cluster", "remove", "node3")
    await_map(nodes[2], lambda map: set(map.members) == {"node1", "node2"})
    take(find_session(nodes[2], "c"), b"1")


@test
@within(180)
@config(n=5)
def nodes_that_together_have_all_copies_of_a_journal_are_only_removed_by_force(nodes):
    for node in nodes.nodes:
        await_map(node, lambda map: all(one["votes"] for one in map.members.values())
                  and all(len(map.replicas(one.name)) == 1 for one in nodes.nodes))
    names = {"node1"} | nodes[1].map().replicas("node1")
    left = next(node for node in nodes.nodes if node.name not in names)
    nodes.crash(*(nodes.named(name) for name in names))
    await_map(left, lambda map: all(map.members[name]["state"] == "dead" for name in names))
    assert "add --force" in vibemqctl(left, "cluster", "remove", ",".join(names), status=1)
    assert names <= set(left.map().members)
    assert "no node with a copy of the journal" in left.map().summary["verdict"]
    vibemqctl(left, "cluster", "remove", ",".join(names), "--force")
    assert not names & set(left.map().members)


@test
@within(120)
@config(on_disk=True, takeover=False)
def a_node_with_the_only_listed_copy_is_removed_by_force_and_sets_it_aside_when_it_returns(nodes):
    leave_session(nodes[3], "c", qos=2)
    nodes.crash(nodes[3])
    await_map(nodes[1], lambda map: map.members["node3"]["state"] == "dead")
    assert "may be lost" in vibemqctl(nodes[1], "cluster", "remove", "node3", status=1)
    assert nodes[1].map().is_served_by(nodes.nodes), nodes[1].map().lines
    vibemqctl(nodes[1], "cluster", "remove", "node3", "--force")
    await_whole(nodes.nodes[:2])
    nodes[3].start()
    await_whole(nodes.nodes)
    wait_until(lambda: any(name.startswith("aside-") for name in os.listdir(nodes[3].folder)), 20, nodes[3].log)


@test
@within(120)
@config(on_disk=True)
def a_second_process_with_the_name_or_the_folder_of_a_live_member_does_not_join(nodes):
    leave_session(nodes[1], "c", qos=2)
    make_up_for_stalls(nodes)
    before = nodes[2].map().journal("node1")["journal"]
    twin, renamed, clone = nodes.add(node_id="node1"), nodes.add(), nodes.add(ack_timeout="60s")
    del clone.options["node_id"]        # so it may have the folder of another name
    nodes[1].freeze()
    for node in renamed, clone:
        shutil.copytree(nodes[1].folder, node.folder)
    nodes[1].thaw()
    assert renamed.spawn().wait_exit() != 0 and renamed.logged("this folder belongs to node node1"), renamed.log()
    for node, silent in (twin, []), (clone, nodes.nodes[1:3]):
        for other in silent:        # folders.py has a clone that gets a quorum before it hears node1
            other.freeze()
        status = await_hold(node.spawn(), "name_in_use")
        for other in silent:
            other.thaw()
        assert "a name and a folder of its own" in status["hold_text"], status
        publish(nodes[2], node.name.encode())
        assert not node.logged("listening on"), node.log()
        node.stop()
    await_whole(nodes.nodes[:3])
    assert nodes[2].map().journal("node1")["journal"] == before
    take(find_session(nodes[3], "c"), b"node4", b"node6")


@test
@within(120)
def a_reload_does_not_lower_secret_mode(nodes):
    nodes[1].options["secret_mode"] = "accept"
    nodes[1].reload()
    nodes[1].options["secret_mode"] = "enforce"
    assert nodes[1].logged("secret_mode: enforce, so these stay as they are"), nodes[1].log()
    with cluster.Node(4) as stranger:
        wait_until(lambda: nodes[1].logged("gossip from %s was refused" % gossip_address(4)), 20, nodes[1].log)
        assert not stranger.peers()
    await_whole(nodes.nodes)


def move_around(*nodes):
    """The session of "c" is at the first node. It visits the others, and gets a message at each."""
    for node, other in zip(nodes, nodes[1:]):
        await_known(node, other)
        publish(other, b"1")
        client = find_session(other, "c")
        take(client, b"1")
        client.disconnect()


@test
@within(240)
@config(on_disk=True, copy=False, claim_timeout="30s", takeover_after="1h", seeds=(1, 2, 3))
def nodes_get_a_map_one_after_the_other_and_then_fail_over(nodes):
    leave_session(nodes[1], "c", qos=2)
    for node in nodes.nodes:
        node.stop()
        del node.options["copy"]
        node.start()
        cluster.await_mesh(nodes.nodes)
        cluster.await_settled(node)     # else its messages can come twice during a move
        find_session(nodes[1], "c").disconnect()
        move_around(nodes[1], nodes[2], nodes[3], nodes[1])
    await_whole(nodes.nodes)
    publish(nodes[1], b"2")
    nodes.crash(nodes[1])
    take(find_session(nodes[2], "c"), b"2")


@test
@within(180)
@config(on_disk=True)
def a_node_without_a_map_that_comes_later_exchanges_messages_and_sessions(nodes):
    mapless = nodes.add(copy=False, claim_timeout="30s").start()
    cluster.await_mesh(nodes.nodes)
    cluster.await_settled(mapless)      # else its messages can come twice during a move
    await_map(nodes[1], lambda map: "node4 has no cluster map" in map.summary["verdict"])
    assert "has no cluster map" in vibemqctl(mapless, "cluster", status=1)
    leave_session(nodes[1], "c", qos=2)
    move_around(nodes[1], mapless, nodes[2], mapless)
    publish(mapless, b"2")
    nodes.crash(mapless)
    del mapless.options["copy"]
    mapless.start()
    await_whole(nodes.nodes)
    take(find_session(nodes[3], "c"), b"2")


@test
@within(180)
@config(on_disk=True, behind_proxy=(1,))
def a_node_that_gets_a_map_delivers_what_it_has_kept_without_one(nodes):
    mapless = nodes.add(copy=False, claim_timeout="30s").start()
    cluster.await_mesh(nodes.nodes)
    leave_session(nodes[1], "c", qos=2)
    await_known(nodes[1], mapless)
    publisher = mapless.client("")
    publisher.published("a", b"1", 2)
    links = list(nodes.proxies[1].connections)
    for link in links:
        link.stop()
    publisher.published("a", b"2", 2)
    nodes.crash(mapless)
    for link in links:
        link.cut()
    del mapless.options["copy"]
    mapless.start()
    await_whole(nodes.nodes)
    nodes.crash(mapless)        # a stand-in must find the peers under the same keys
    await_whole(nodes.without(mapless))
    take(find_session(nodes[1], "c"), b"1", b"2")


@test
@within(180)
@config(on_disk=True)
def a_stopped_node_returns_and_serves_although_a_second_one_has_died(nodes):
    leave_session(nodes[2], "reader", 2)
    reader = find_session(nodes[2], "reader")
    nodes[1].stop()
    assert nodes[1].logged("has left the cluster"), nodes[1].brief_log()
    nodes.crash(nodes[3])
    nodes[1].start()
    await_map(nodes[1], lambda map: map.replicas("node1") == {"node2"} and map.replicas("node2") == {"node1"})
    publish(nodes[1], b"1")
    take(reader, b"1")


def await_departed(nodes, names):
    def look(node):
        lines = node.answer("health")
        warnings = [line["warning"] for line in lines if line.get("code") == "failover_lost"]
        return lines[0].get("health"), [text.split()[-1] for text in warnings]

    for node in nodes:
        wait_until(lambda node=node: look(node) == ("healthy", [names + "`"] if names else []), 60,
                   lambda node=node: node.answer("health"))


@test
@within(240)
def a_node_that_has_left_is_missed_over_restarts_until_it_returns_or_is_removed(nodes):
    rest = nodes.nodes[:2]
    await_whole(nodes.nodes)
    nodes[3].stop()
    await_departed(rest, "node3")
    nodes[3].start()
    await_whole(nodes.nodes)
    await_departed(nodes.nodes, None)
    nodes[3].stop()
    for node in rest:
        await_departed(rest, "node3")
        node.stop()
        node.start()
    await_departed(rest, "node3")
    vibemqctl(nodes[1], "cluster", "remove", "node3")
    assert not any("warning" in line for line in nodes[2].answer("health"))
    assert "is no member" in vibemqctl(nodes[1], "cluster", "remove", "node3", status=1)
    nodes[2].stop()
    await_departed([nodes[1]], None)


@test
@within(180)
@config(on_disk=True)
def a_node_stops_cleanly_while_it_asks_a_peer_without_a_link_for_the_former_members(nodes):
    await_whole(nodes.nodes)
    vibemqctl(nodes[1], "cluster", "freeze")
    nodes[3].stop()
    for _ in range(8):      # only some starts ask before the link is up
        nodes[1].stop()
        nodes[1].start()
        nodes[1].answer("cluster-freeze")       # it fails at nodes without a link
    nodes[1].stop()


@test
@within(120)
@config(n=2)
def a_cluster_that_never_had_failover_misses_no_node(nodes):
    await_whole(nodes.nodes)
    nodes[2].stop()
    await_departed([nodes[1]], None)


run(given=for_test)
