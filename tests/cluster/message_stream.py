#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""message_stream.py - a viewer at one node sees the messages of all, also after nodes and links have failed"""
from lib import cluster
from lib import packet as p
from lib.dead_nodes import Nodes
from lib.tap import config, run, test, within
from lib.users import LASTING
from lib.viewer import Viewer


def given(one):
    return Nodes(on_disk=True, **one.config)


def check_node(viewer, node):
    node.client("at " + node.name).published("t", node.name.encode(), 1, retain=True)
    viewer.next(node=node.name, client="at " + node.name, value=node.name)


@test
@within(120)
def each_message_is_listed_once_although_it_is_relayed_retained_and_moved(nodes):
    for node in nodes.nodes:
        client = node.client("reads at " + node.name, clean=False, properties=LASTING)
        client.subscribed("t", "$share/g/t", qos=1)
        client.disconnect()
    viewer = Viewer(nodes[1], n_nodes=3)
    for node in nodes.nodes:
        check_node(viewer, node)
    nodes[2].client("reads at node3", clean=False, session_present=1).expect(p.PUBLISH)
    for node in nodes.nodes:
        check_node(viewer, node)


@test
@within(120)
def a_node_that_restarts_or_joins_is_streamed_too(nodes):
    viewer = Viewer(nodes[1], n_nodes=3)
    nodes[2].stop()
    nodes[2].start()
    viewer.next("error", node="node2")
    viewer.next("stream", node="node2")
    cluster.await_whole(nodes.nodes)
    check_node(viewer, nodes[2])
    nodes.add().start()
    viewer.next("stream", node="node4")
    cluster.await_whole(nodes.nodes)
    check_node(viewer, nodes[4])


@test
@within(120)
@config(behind_proxy=(1, 2))
def a_short_break_of_either_link_is_reported_and_the_stream_goes_on(nodes):
    viewer = Viewer(nodes[1], n_nodes=3)
    for proxy in nodes.proxies.values():
        for connection in list(proxy.connections):
            connection.cut()
        viewer.next("error", node="node2")
        viewer.next("stream", node="node2")
        cluster.await_whole(nodes.nodes)
        check_node(viewer, nodes[2])


run(given)
