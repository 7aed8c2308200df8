#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""client_events.py - events about clients cross nodes, and outlive them"""
from lib import cluster
from lib.client_events import LASTING, ON, event, history, watch
from lib.clock import set_clock, with_clock
from lib.dead_nodes import Nodes, crash, find_session
from lib.fake_peer import CAPS, FakePeer, relayed
from lib.pair import await_filters
from lib.tap import run, test, within


@test
def stamps_order_a_client_that_roams_between_wrong_clocks():
    nodes = cluster.Cluster(2, settings=ON, claim_timeout="30s")
    set_clock(with_clock(nodes[1]), 3600)
    with nodes:
        watcher, expected = watch(nodes[2], "d"), []
        await_filters(nodes[2], nodes[1])
        for i, reason in enumerate(("normal", "takenover", "takenover", "normal", "normal", "normal")):
            node = nodes[1 + i % 2]
            device = node.client("d", clean=False)
            if reason == "normal":
                device.disconnect()
            expected += [("d", node.name, "connected"), ("d", node.name, reason)]
        found = history(watcher, len(expected))
        assert found == expected, found
        watcher.expect_quiet()


@test
@within(180)
def the_clients_of_a_dead_node_are_reported_to_groups_and_to_sessions_that_are_away():
    with Nodes(settings=ON) as nodes:
        names = ("back", "clean", "lasting")
        watch(nodes[1], *names, name="away1", **LASTING).disconnect()
        watch(nodes[2], *names, name="away2", **LASTING).disconnect()
        member = watch(nodes[3], *names, share="$share/g/")
        for node in nodes.nodes:
            await_filters(node, *(other for other in nodes.nodes if other is not node))
        nodes[1].client("back")
        nodes[1].client("clean")
        device = nodes[1].client("lasting", **LASTING)
        assert history(member, 3) == [(name, "node1", "connected") for name in names]
        device.published("safe", b"1", 1, retain=True)
        crash(nodes[1])
        nodes[2].client("back", timeout=60)
        expected = [(name, "node1", what) for name in names for what in ("connected", "node_down")]
        expected.insert(2, ("back", "node2", "connected"))
        reported = set()
        while reported != set(names):
            one = event(member)
            if one["kind"] == "disconnected":
                reported.add(one["clientid"])
        for name in "away1", "away2":
            found = history(find_session(nodes[3], name), len(expected))
            assert found == expected, found


@test
def a_node_with_too_many_filters_gets_events_too():
    with cluster.Cluster(2, settings=ON, max_filter_bytes="64KiB") as nodes:
        watcher = watch(nodes[2], "d")
        watcher.subscribed(*("many/%d" % i for i in range(3000)))
        cluster.await_interest(nodes[1].client("p"), "other")
        nodes[1].client("d")
        event(watcher, node="node1", kind="connected")


@test
def only_events_cross_and_only_from_nodes_that_guard_them():
    with cluster.Cluster(1, settings=ON) as nodes:
        watcher, topic = watch(nodes[1], "d"), "$SYS/brokers/n/clients/d/connected"
        watcher.subscribed("end", "$SYS/x", qos=1)
        for name, caps in ("vibemq", None), ("vibemqd", CAPS):
            peer = FakePeer(nodes[1], name, caps)
            for one in "$SYS/x", "$SYS/brokers/n/clients/d/other", topic, "end":
                peer.send(relayed(one.encode(), b"{}", origin=name))
            if caps:
                watcher.taken(topic, b"{}")
            watcher.taken("end", b"{}")


run()
