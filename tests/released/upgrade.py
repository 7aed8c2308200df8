# SPDX-License-Identifier: Apache-2.0
"""upgrade.py - three nodes of an earlier commit are upgraded one by one, while clients check every message

`./dev upgrade COMMIT` runs this, with the build tree of that commit in VMQ_OLD_BUILDDIR.
"""
import os
import random

from lib.checked import SEED, Publisher, Subscriber, await_messages, finish
from lib.cluster import await_filters, await_map, await_whole
from lib.daemon import BUILD
from lib.dead_nodes import Nodes
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until


class Balancer:
    """Sends a client to its usual node, or to any node while that one is away."""

    def __init__(self, nodes, usual):
        self.nodes, self.usual = nodes, usual

    def client_address(self):
        is_there = self.usual.is_running() and self.usual.is_open
        return (self.usual if is_there else random.choice(self.nodes.nodes)).client_address()


def install(node, tree):
    node.binary, node.plugin_dir = os.path.join(tree, "vibemqd"), os.path.join(tree, ".libs")


def old_nodes(_):
    nodes = Nodes(on_disk=True)
    for node in nodes.nodes:
        install(node, os.environ["VMQ_OLD_BUILDDIR"])
    return nodes


def start_clients(kind, nodes):
    clients = [kind(Balancer(nodes, node), "%s%d%s" % (kind.__name__, qos, node.name), qos)
               for node in nodes.nodes for qos in (1, 2)]
    for one in clients:
        one.pause = 0.04
        one.start()
    return clients


@test
@within(600)
def no_message_is_lost_or_doubled_in_an_upgrade_and_a_failover_after_it(nodes):
    diagnose("VMQ_SEED=%d" % SEED)
    subscribers = start_clients(Subscriber, nodes)
    wait_until(lambda: all(one.is_subscribed for one in subscribers), 40, "the subscriptions")
    await_filters(nodes.nodes)
    publishers = start_clients(Publisher, nodes)
    clients = subscribers + publishers
    await_messages(clients, 200)
    for node in nodes.nodes:
        node.stop()
        install(node, BUILD)
        node.start()
        await_whole(nodes.nodes)
        await_messages(clients, 200)
        diagnose("versions: " + ", ".join(one.status()["version"] for one in nodes.nodes))
    busiest = max(nodes.nodes, key=lambda node: node.status()["sessions"])
    nodes.crash(busiest)
    await_map(nodes.without(busiest)[0], lambda map: map.is_served_by(nodes.without(busiest)))
    await_messages(clients, 200)
    finish(publishers, subscribers)
    diagnose("%s has failed over; %d messages" % (busiest.name, sum(one.next for one in publishers)))


run(given=old_nodes)
