#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""receipts_cluster.py - the nodes compare the options of the plugin receipts, and a stand-in loads it"""
import json

from lib import cluster, packet as p
from lib.control import ask
from lib.dead_nodes import Nodes, await_known, connect, find_session
from lib.digests import check, restart_with
from lib.pair import Secured
from lib.tap import run, test, within
from lib.wait import wait_until


@test
@within(120)
def the_options_are_compared_by_their_meaning_and_a_node_without_the_plugin_is_named():
    section = {"name": "receipts", "topics": ["a/#", "b"]}
    with Secured(secured=True, n=2) as nodes:
        check(restart_with(nodes[1], section), section, [{"topics": ["b", "a/#", "b"]}, {"id_property": "id"}],
              [({"topics": ["b"]}, "receipts"), ({"id_property": "n"}, "receipts"),
               ({"max_payload_size": 9}, "receipts")])
        warning = "differ in the plugin receipts .*missing on " + nodes[2].name
        for node in nodes.nodes:
            wait_until(lambda: node.logged(warning), 60, node.log)


@test
@within(180)
def a_message_that_expires_in_the_session_of_a_dead_node_gets_its_receipt():
    nodes = Nodes(on_disk=True)
    for node in nodes.nodes:
        node.settings["plugins"].append({"name": "receipts", "topics": ["cmd/#"]})
    with nodes:
        cluster.await_whole(nodes.nodes)
        for node, name, wanted in (nodes[1], "device", "cmd/7"), (nodes[2], "book", "$receipts/#"):
            client = connect(node, name)
            client.subscribed(wanted, qos=1)
            client.disconnect()
        await_known(nodes[2], nodes[1])
        await_known(nodes[2], nodes[3])
        backend = nodes[1].client("backend")
        for name, properties in ("short", {"message_expiry_interval": 1}), ("long", {}):
            backend.published("cmd/7", name.encode(), 1, properties={"correlation_data": name.encode(), **properties})
        nodes.crash(nodes[1])
        book = find_session(nodes[2], "book")

        def await_receipt(name, outcome):
            while (receipt := json.loads(book.acknowledged(book.expect(p.PUBLISH, 60)).payload))["id"] != name:
                assert (receipt["id"], receipt["outcome"]) == ("short", "expired"), receipt    # it may be repeated
            assert (receipt["outcome"], receipt["clientid"]) == (outcome, "device"), receipt
        await_receipt("short", "expired")
        find_session(nodes[3], "device").taken("cmd/7", b"long")
        await_receipt("long", "acknowledged")
        assert ask(nodes[2], "receipts", client="device")


run()
