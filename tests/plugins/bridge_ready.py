# SPDX-License-Identifier: Apache-2.0
"""bridge_ready.py - a bridge forwards what is published from the moment at which a node is ready"""
import contextlib
import os

from lib import cluster
from lib.bridges import Site
from lib.cloud import CLOSE, Cloud, Line
from lib.pair import Secured
from lib.tap import run, test, within
from lib.wait import wait_until

GAVE_UP = "far: no node has reported"


def await_readiness(node):
    wait_until(lambda: node.logged("broker: ready"), 60, node.log)


def await_payloads(cloud, payloads):
    wait_until(lambda: set(cloud.payloads()) == set(payloads), 60, lambda: [one[:20] for one in cloud.payloads()])


@contextlib.contextmanager
def three_nodes(port, bridged=(1, 2, 3), secured=True):
    """They are not started yet. For the name of this bridge, node2 has the highest score."""
    remote = {"name": "far", "address": "mqtt://127.0.0.1:%d" % port, "topics": [{"out": "a"}], "client_id": "site"}
    nodes = Secured(secured=secured)
    for i in bridged:
        nodes[i].settings["plugins"].insert(0, {"name": "bridge", "remotes": [remote]})
    with contextlib.ExitStack() as stack:
        stack.push(nodes)
        yield nodes


def start_and_publish(*nodes):
    """Each node gets its name as a message as soon as it is ready."""
    left = [node.spawn() for node in nodes]
    while left:
        node, _ = wait_until(lambda: next((one for one in left if one.logged("broker: ready")), None), 60, left[0].log)
        assert node.await_ready().client("").published("a", node.name.encode(), 1).reason == 0, node.name
        left.remove(node)


@test
@within(120)
def a_cluster_forwards_from_its_very_first_start(cloud):
    with three_nodes(cloud.port) as nodes:
        start_and_publish(*nodes.nodes)
        await_payloads(cloud, (b"node1", b"node2", b"node3"))


@test
@within(180)
def nodes_start_and_restart_while_the_other_broker_is_down(cloud):
    with Line(cloud.port) as line, three_nodes(line.port) as nodes:
        line.cut()
        start_and_publish(*nodes.nodes)
        for node in (nodes[1], nodes[2]):
            cluster.await_whole(nodes.nodes)
            node.stop()
            await_readiness(node.start())
            assert not node.logged(GAVE_UP), node.log()
            node.client("").published("a", b"%d" % node.i, 1)
        line.mend()
        await_payloads(cloud, (b"node1", b"node2", b"node3", b"1", b"2"))


@test
@within(120)
def a_single_node_has_subscribed_to_a_new_topic_behind_a_backlog(cloud):
    """Meanwhile the other broker closes each connection."""
    backlog = [b"%d" % i + bytes(100000) for i in range(30)]
    cloud.whims["on_connect"] = lambda _: CLOSE
    site = Site(cloud.port, {"out": "old"})
    site.settings["plugins"].append({"name": "persist", "path": os.path.join(site.dir, "journal")})
    with site:
        await_readiness(site)
        writer = site.client("")
        for payload in backlog:
            assert writer.published("old", payload, 1).reason == 0
        site.stop()
        site.remote["topics"].append({"out": "a"})
        start_and_publish(site)
        assert site.bridge()["queueing"] and not site.logged(GAVE_UP), site.log()
        cloud.whims.clear()
        await_payloads(cloud, backlog + [site.name.encode()])


@test
@within(120)
def a_node_becomes_ready_although_the_chosen_one_has_no_bridge(cloud):
    with three_nodes(cloud.port, bridged=(1,)) as nodes:
        cluster.start_together(*nodes.nodes)
        cluster.await_whole(nodes.nodes)
        nodes[1].stop()     # it may have been ready before it knew node2
        await_readiness(nodes[1].start())
        assert nodes[1].logged(GAVE_UP), nodes[1].log()
        assert nodes[1].answer("counters", counter="vibemq_bridge_start_timeouts_total")[0]["value"] == 1


@test
@within(120)
def nodes_without_a_secret_become_ready_although_they_cannot_ask_each_other(cloud):
    with three_nodes(cloud.port, secured=False) as nodes:
        cluster.start_together(*nodes.nodes)
        for node in nodes.nodes:
            await_readiness(node)
        wait_until(lambda: nodes[2].answer("bridges")[0]["state"] == "connected", 60, nodes[2].log)


run(lambda _: Cloud())
