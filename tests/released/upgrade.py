# SPDX-License-Identifier: Apache-2.0
"""upgrade.py - three nodes of an earlier commit are upgraded one by one, and go back, while clients check messages

`./dev upgrade COMMIT` runs this, with the build tree of that commit in VMQ_OLD_BUILDDIR.
"""
import os
import random

from lib.backlogs import await_segments, backend, leave, pile_up
from lib.checked import SEED, Publisher, Subscriber, await_messages, finish
from lib.cluster import await_filters, await_map, await_whole
from lib.daemon import BUILD
from lib.dead_nodes import Nodes
from lib.mqtt import Closed
from lib.pools import work_until
from lib.tap import diagnose, run, skip, test, within
from lib.wait import wait_until

OLD_BUILD = os.environ["VMQ_OLD_BUILDDIR"]


class Balancer:
    """Sends a client to its usual node, or to any node while that one is away."""

    def __init__(self, nodes, usual):
        self.nodes, self.usual = nodes, usual

    def client_address(self):
        is_there = self.usual.is_running() and self.usual.is_open
        return (self.usual if is_there else random.choice(self.nodes.nodes)).client_address()


class Paced(Publisher):
    """Slows down while a subscriber lags: on a busy machine, moves would wait behind a backlog that keeps growing."""
    readers = ()

    @property
    def pause(self):
        least = min(max(one.received["t/" + self.name], default=0) for one in self.readers)
        return 0.04 if self.n_done - least < 10 else 1


class Roamer(Subscriber):
    """Goes to another node after a few messages. It gets those of one publisher, so most nodes lack its filter."""

    def __init__(self, nodes, publisher):
        super().__init__(Balancer(nodes, nodes[1]), "roamer of " + publisher.name, 2, "t/" + publisher.name)
        self.publisher, self.n_moves = publisher, 0

    def take(self, packet):
        super().take(packet)
        if self.random.random() < 0.05:
            self.broker.usual = self.random.choice(self.broker.nodes.without(self.broker.usual))
            self.n_moves += 1
            raise Closed


def await_traffic(clients, roamers):
    enough = {one: one.n_moves + 2 for one in roamers}
    await_messages(clients, 200)
    wait_until(lambda: all(one.n_moves >= enough[one] or one.failure for one in roamers), 60, "moves of all roamers")


def install(node, tree):
    node.binary, node.plugin_dir = os.path.join(tree, "vibemqd"), os.path.join(tree, ".libs")


def old_nodes(_):
    nodes = Nodes(on_disk=True)
    for node in nodes.nodes:
        node.settings["workers"] = 4
        install(node, OLD_BUILD)
    return nodes


def make_clients(kind, nodes):
    return [kind(Balancer(nodes, node), "%s%d%s" % (kind.__name__, qos, node.name), qos)
            for node in nodes.nodes for qos in (1, 2)]


def start(clients):
    for one in clients:
        one.start()


def restart_with(tree, nodes, node):
    node.stop()
    install(node, tree)
    node.start()
    await_whole(nodes.nodes)


def change_under_traffic(nodes, tree):
    """Restarts each node with that build, and then crashes one. Returns the other two."""
    diagnose("VMQ_SEED=%d" % SEED)
    subscribers, publishers = make_clients(Subscriber, nodes), make_clients(Paced, nodes)
    roamers = [Roamer(nodes, one) for one in publishers]
    for one in roamers:
        one.publisher.readers = [one, *subscribers]
    start(subscribers + roamers)
    wait_until(lambda: all(one.is_subscribed for one in subscribers + roamers), 40, "the subscriptions")
    await_filters(nodes.nodes)
    start(publishers)
    clients = subscribers + roamers + publishers
    await_traffic(clients, roamers)
    for node in nodes.nodes:
        restart_with(tree, nodes, node)
        await_traffic(clients, roamers)
        diagnose("versions: " + ", ".join(one.status()["version"] for one in nodes.nodes))
    busiest = max(nodes.nodes, key=lambda node: node.status()["sessions"])
    nodes.crash(busiest)
    await_map(nodes.without(busiest)[0], lambda map: map.is_served_by(nodes.without(busiest)))
    await_traffic(clients, roamers)
    finish(publishers, subscribers)
    for one in roamers:
        finish([one.publisher], [one])
    diagnose("the roamers have moved %d times" % sum(one.n_moves for one in roamers))
    diagnose("%s has failed over; %d messages" % (busiest.name, sum(one.next for one in publishers)))
    return nodes.without(busiest)


@test
@within(600)
def no_message_is_lost_or_doubled_in_an_upgrade_and_a_failover_after_it(nodes):
    change_under_traffic(nodes, BUILD)


@test
@within(600)
def the_way_back_keeps_the_traffic_and_the_queues_on_disk(nodes):
    if nodes[1].status()["version"].startswith("0.1."):
        skip("0.1.0 cannot read queues on disk")
    for node in nodes.nodes:
        restart_with(BUILD, nodes, node)
    readers, numbers = {"backend": "jobs/#", "worker": "$share/pool/jobs/#"}, list(range(1500))
    for name, filter in readers.items():
        leave(backend(nodes[1], name, filters=(filter,)))
    pile_up(nodes[1], numbers)
    await_segments(nodes[1], 4)
    for name, node in zip(readers, change_under_traffic(nodes, OLD_BUILD)):
        reader = backend(node, name, filters=(), session_present=True)
        work_until([reader], lambda: len(set(reader.jobs)) == len(numbers))
        reader.work()
        got = reader.jobs
        jumps = [(one, following) for one, following in zip([-1] + got, got) if following != one + 1]
        assert sorted(got) == numbers, "%s got %d messages, so some came twice: %s" % (name, len(got), jumps)
        assert got == numbers, "%s got each message once, but with the jumps %s" % (name, jumps)


run(given=old_nodes)
