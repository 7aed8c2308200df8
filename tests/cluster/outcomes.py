#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""outcomes.py - the outcomes of messages that end between nodes; tests/sim/receipts.py has moves and failovers"""
import time

from lib.backlogs import backend, leave
from lib.cluster import Cluster, await_mesh
from lib.control import ask
from lib.outcomes import PLUGIN, Book
from lib.pools import Worker, publish_jobs
from lib.tap import run, test, within
from lib.wait import wait_until


def given(_):
    nodes = Cluster(2)
    for node in nodes.nodes:
        node.settings["plugins"] += [PLUGIN, {"name": "persist", "path": node.dir + "/journal"}]
    return nodes


@test
@within(200)
def jobs_end_with_the_last_member_at_another_node(nodes):
    book, member = Book(nodes[1]), Worker(nodes[2], "member", window=2)
    publish_jobs(nodes[1].client(), range(20))
    wait_until(lambda: member.read() == 2, 60, "two jobs")
    member.client.drop()
    book.awaits("session_ended", range(20), may_repeat=True)


@test
@within(200)
def a_message_expires_while_the_node_of_its_session_is_down(nodes):
    book = Book(nodes[1])
    leave(backend(nodes[2], "device"))
    nodes[2].kill()
    publish_jobs(nodes[1].client(), [1], properties={"message_expiry_interval": 1})
    time.sleep(2)   # until it has expired
    nodes[2].start()
    await_mesh(nodes.nodes)
    book.awaits("expired", [1], may_repeat=True)


@test
@within(200)
def a_message_arrives_at_the_node_of_its_session_after_that_has_ended(nodes):
    book = Book(nodes[1])
    leave(backend(nodes[2], "device"))
    nodes[2].kill()
    publish_jobs(nodes[1].client(), [1])
    nodes[1].freeze()
    nodes[2].spawn()
    wait_until(nodes[2].find_addresses, 60, "the listener")
    wait_until(lambda: ask(nodes[2], "client", client="device"), 60, "the session")
    ask(nodes[2], "kick", client="device", end_session=True, node="node2")
    nodes[1].thaw()
    book.awaits("session_ended", [1], may_repeat=True, clientid="device")


run(given)
