#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""fitness.py - nodes that run, but cannot serve: they are not ready, say why, and do not hold up the others"""
import contextlib
import os
import pathlib
import socket
from unittest import mock

from lib import cluster, coordinated
from lib.cluster import Node, await_hold, await_map, await_whole
from lib.control import ask, with_control
from lib.daemon import BUILD, Daemon
from lib.dead_nodes import Nodes, await_known, connect, find_session, leave_session, publish, take
from lib.etcd import Etcd
from lib.tap import run, test, within
from lib.verdicts import DEGRADED, HEALTHY, await_output
from lib.wait import wait_until


def start_with_hanging_disk(daemon, hang_timeout="3s"):
    """The disk hangs while the returned file exists."""
    switch = pathlib.Path(daemon.dir, "hang")
    daemon.settings["plugins"][-1]["hang_timeout"] = hang_timeout
    with mock.patch.dict(os.environ, VMQ_HANG_WHILE=str(switch),
                         ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
                         LD_PRELOAD=os.path.join(BUILD, "tests", "fake", ".libs", "hanging_disk.so")):
        daemon.start()
    return switch


def unstarted(stack, **how):
    return stack.enter_context(contextlib.closing(Nodes(**how)))


def on_etcd(stack, **how):
    etcd = {"endpoints": [stack.enter_context(Etcd()).url], "timeout": "60s"}
    return stack.enter_context(Nodes(coordinator="etcd", etcd=etcd, **how))


@test
@within(120)
def a_single_broker_is_not_ready_while_its_disk_hangs(stack):
    broker = stack.enter_context(contextlib.closing(Daemon()))
    with_control(broker)
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    switch = start_with_hanging_disk(broker)
    client = broker.client("")
    switch.touch()
    client.publish("a", b"kept", retain=True)
    for expected in (["waiting for its disk", "disk_hung"], ["ready", "none"]):
        wait_until(lambda: [ask(broker, "status")[0].get(key) for key in ("state", "hold")] == expected, 50, broker.log)
        switch.unlink(missing_ok=True)
    assert broker.logged("has not answered for hang_timeout")
    broker.stop()


@test
@within(300)
def a_node_whose_disk_hangs_fails_over_and_joins_again(stack):
    nodes = stack.enter_context(Nodes(on_disk=True, takeover_after="15s"))
    nodes[3].stop()
    switch = start_with_hanging_disk(nodes[3])
    await_whole(nodes.nodes)
    leave_session(nodes[3], "meter", qos=2)
    await_known(nodes[3], nodes[1])
    publish(nodes[3], b"before")
    switch.touch()
    nodes[3].client("").publish("other", b"to be written", retain=True)
    assert await_hold(nodes[3], "disk_hung")["state"] == "waiting for its disk"
    publish(nodes[1], b"after")
    take(find_session(nodes[1], "meter"), b"before", b"after")
    connect(nodes[2], "new")
    switch.unlink()
    await_whole(nodes.nodes)


@test
@within(300)
def a_slow_disk_is_named_by_all_nodes_until_it_has_recovered(stack):
    nodes = stack.enter_context(Nodes(on_disk=True))
    nodes[3].stop()
    switch = start_with_hanging_disk(nodes[3], hang_timeout="0s")
    await_whole(nodes.nodes)
    client = nodes[3].client("")
    client.published("first", b"its commit is still being timed", 1, retain=True)
    switch.touch()
    client.publish("other", b"to be written", 1, retain=True)
    for node in nodes.nodes:
        await_output(node, "health", "disk_slow.*\n?.*the disk of node3 is much slower", DEGRADED)
        wait_until(lambda: node.logged("the disk of node3 is much slower"), 60, node.log)
    assert nodes[3].answer("counters", counter="vibemq_cluster_disk_slow")[0]["value"] == 1
    switch.unlink()
    for node in nodes.nodes:
        await_output(node, "health", "healthy", HEALTHY)
    assert nodes[3].answer("counters", counter="vibemq_cluster_disk_slow")[0]["value"] == 0


@test
@within(240)
def a_node_that_reaches_only_the_coordinator_does_not_join(stack):
    nodes = on_etcd(stack, n=2, ack_timeout="4s")
    coordinated.await_copies(nodes)
    lonely = nodes.add(seeds=[9], coordinator="etcd", etcd=nodes[1].options["etcd"]).spawn()
    status = await_hold(lonely, "isolated")
    assert status["state"] != "ready" and "seeds" in status["hold_text"], status
    assert set(nodes[1].map().members) == {"node1", "node2"}
    assert [line["state"] for line in lonely.answer("peers")] == ["not reached"] * 2
    assert "--force" not in lonely.map().summary["verdict"]
    wait_until(lambda: "node3 does not reach node1, node2" in str(lonely.answer("health")), 60, lonely.log)
    connect(nodes[1], "new")
    lonely.stop()


@test
@within(240)
def one_node_that_returns_without_the_others_names_them_and_serves_when_they_are_removed(stack):
    nodes = on_etcd(stack)
    await_whole(nodes.nodes)
    nodes.crash(*nodes.nodes)
    nodes[1].options.update(takeover_after="1s", ack_timeout="500ms")
    nodes[1].spawn().await_ready(60)
    assert "vibemqctl cluster remove" in await_hold(nodes[1], "journal_down")["hold_text"]
    for name in ("node2", "node3"):
        wait_until(lambda: ask(nodes[1], "cluster-remove", member=name, force=True)
                   and name not in nodes[1].map().members, 60, nodes[1].log)
    await_hold(nodes[1], "none")
    connect(nodes[1], "new")


@test
@within(120)
def nodes_that_advertise_one_address_found_no_clusters_and_name_the_options(stack):
    nodes = unstarted(stack, gossip_advertise_addr=cluster.gossip_address(9),
                      peer_advertise_addr=cluster.peer_address(9))
    for node in nodes.nodes:
        node.spawn()
    for node in nodes.nodes:
        wait_until(lambda: "set gossip_advertise_addr" in node.status().get("hold_text", ""), 60, node.log)
        assert not node.map().members


@test
@within(120)
def a_node_does_not_wait_for_the_loopback_address_of_its_own_name(stack):
    port = cluster.free_port(socket.SOCK_DGRAM)
    node = unstarted(stack, n=1, seeds=["127.0.1.1:%d" % port], join_timeout="100ms", gossip_addr="0.0.0.0:%d" % port,
                     gossip_advertise_addr="%s:%d" % (cluster.address(1), port))[1]
    await_whole([node.start()])
    node.stop()


@test
@within(240)
def failover_works_again_after_a_mapless_node_with_the_name_of_a_running_node_has_ended(stack):
    nodes = stack.enter_context(Nodes(gossip_interval="200ms"))
    await_whole(nodes.nodes)
    mapless = Node(4, node_id="node3", copy=False, secret_file=nodes[1].options["secret_file"], gossip_interval="200ms")
    stack.enter_context(contextlib.closing(mapless)).start()
    wait_until(lambda: all(nodes[i].logged("node node3 has no cluster map") for i in (1, 2)), 60, nodes[1].log)
    mapless.kill()
    await_whole(nodes.nodes)
    leave_session(nodes[2], "meter", qos=2)
    publish(nodes[2], b"kept")

    def is_frozen_with_a_replica():
        """For a minute, the mapless node counts again whenever the real node3 is late with its gossip."""
        await_whole(nodes.nodes)
        nodes[2].freeze()
        if nodes[1].map().replicas("node2") and nodes[3].map().replicas("node2"):
            return True
        nodes[2].thaw()
        return False
    wait_until(is_frozen_with_a_replica, 120, "a replica of node2")
    nodes.crash(nodes[2])
    take(find_session(nodes[1], "meter"), b"kept")
    await_map(nodes[1], lambda map: map.is_served_by(nodes.without(nodes[2])))


@test
@within(180)
def the_log_tells_a_death_in_two_lines(stack):
    nodes = stack.enter_context(Nodes(ack_timeout="5s"))
    await_whole(nodes.nodes)
    for name in "ab":
        leave_session(nodes[3], name, qos=1)
    nodes.crash(nodes[3])
    for node in nodes.nodes[:2]:
        wait_until(lambda: node.logged(r"failover of node3 is complete after \d+\.\d s; 2 of 3 nodes are left, and "
                                       "another loss stops the cluster"), 60, node.log)
        assert node.logged("node3 is down; node[12] takes over") and not node.logged(r"info .*\[node3\]"), node.log()
    assert any(node.logged("node3 is down; %s takes over its 2 sessions" % node.name) for node in nodes.nodes)


run(given=lambda _: contextlib.ExitStack())
