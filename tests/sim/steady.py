# SPDX-License-Identifier: Apache-2.0
"""steady.py - what a healthy cluster sends and writes under steady traffic; see README.md"""
import collections
import itertools
import os

from lib.tap import figure, run, test, within
from sim.device import Device
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

ROUND = 61000       # each node compares its retained messages and its registry once in this time
DELAY = 40          # of a link, so that changes are under way during each comparison
INTERVAL = 500      # between two operations
REPEATED = "vibemq_cluster_retained_sent_total"
COMMITS = "vibemq_persist_commits_total"
WRITTEN = "vibemq_persist_written_bytes_total"


class Site:
    """Three nodes with a secret and disks, and `size` retained messages."""

    def __init__(self, world, size, **options):
        self.world, self.size, self.numbers = world, size, itertools.count()
        self.nodes = [world.add_node(workers=1, has_disk=True, **options) for _ in range(3)]
        assert world.run_until(lambda: all("broker: ready" in node.log() for node in self.nodes), 60000)
        world.run(5000)
        self.devices = [Device(node, node.name).wait() for node in self.nodes]
        for n in range(size):
            self.devices[n % 3].publish("state/%d" % n, 1, retain=True)
            if n % 500 == 0:
                self.settle()
        self.settle()

    def store_bans(self, n_bans):
        for n in range(n_bans):
            self.nodes[0].ask("ban", client="stored%d" % n, reason="x" * 500)

    def settle(self):
        for device in self.devices:
            device.wait()
        self.world.run(500)

    def slow_links_down(self):
        self.world.network.delays = dict.fromkeys(itertools.permutations((1, 2, 3), 2), DELAY)

    def count(self, counter):
        return sum(node.ask("counters", counter=counter)[0]["value"] for node in self.nodes if node.state == "up")

    def repeat(self, operation, interval):
        """For one round. Returns the number of operations."""
        end, n = self.world.now + ROUND, 0
        while self.world.now < end:
            operation(next(self.numbers))
            self.world.run(interval)
            n += 1
        return n

    def change(self, n):
        self.devices[n % 3].publish("state/%d" % (n % self.size), 1, b"%100d" % n, retain=True)

    def retained_at(self, node, filter):
        reader = Device(node, "reader").wait().subscribe(filter).wait()
        self.world.run(1000)
        reader.leave()
        return {packet.topic: packet.payload for packet in reader.received if packet.retain}

    def repeated_in_a_round(self):
        before = self.count(REPEATED)
        self.world.run(ROUND)
        return self.count(REPEATED) - before


# ---- bytes for each operation

class Traffic(Site):
    """It also stores sessions with a filter and a message each, and bans. Its methods are the kinds of operations."""

    def __init__(self, world, size):
        super().__init__(world, size)
        for first in range(0, size // 10, 50):
            sleepers = [Device(self.nodes[n % 3], "sleeper%d" % n, False) for n in range(first, first + 50)]
            for sleeper in [sleeper.wait().subscribe("to/" + sleeper.name) for sleeper in sleepers]:
                sleeper.wait().leave()
            world.run(100)
            for sleeper in sleepers:
                self.devices[0].publish("to/" + sleeper.name, 1)
        self.store_bans(size // 50)
        self.readers = [Device(self.nodes[1], "live").wait().subscribe("live"),
                        Device(self.nodes[1], "lasting", False).wait().subscribe("lasting"),
                        *(Device(node, "member of " + node.name, False).wait().subscribe("$share/g/jobs")
                          for node in self.nodes[1:])]
        self.guests = collections.deque()
        self.settle()
        self.slow_links_down()

    def qos_0(self, _):
        self.devices[0].publish("live", 0)

    def qos_1(self, _):
        self.devices[0].publish("live", 1)

    def qos_2(self, _):
        self.devices[0].publish("live", 2)

    def persistent(self, _):
        self.devices[0].publish("lasting", 1)

    def shared(self, _):
        self.devices[0].publish("jobs", 1)

    def clear(self, n):
        self.devices[n % 3].publish("state/%d" % (n % self.size), 1, b"", retain=True)

    def subscribe(self, n):
        self.readers[1].subscribe("filter/%d" % n).unsubscribe("filter/%d" % (n - 1))

    def connect(self, n):
        self.guests.append(Device(self.nodes[n % 3], "guest%d" % n))
        if self.guests[0].n_open == 0:
            self.guests.popleft().leave()

    def measure(self, operation):
        """The number of operations in a round, and the bytes on all links and in all journals."""
        written, sent = self.count(WRITTEN), self.world.network.n_bytes
        n = self.repeat(operation, INTERVAL)
        sent = self.world.network.n_bytes - sent
        return n, sent, self.count(WRITTEN) - written


# The most bytes for one operation on links and in journals. Links also carry the replicas.
BOUNDS = {
    "qos_0": (250, 10),
    "qos_1": (900, 250),
    "qos_2": (900, 280),
    "persistent": (1300, 550),
    "shared": (1600, 850),
    "change": (2300, 850),
    "clear": (1600, 400),
    "subscribe": (1700, 200),
    "connect": (450, 10),
}
IDLE_BOUNDS = 600000, 500       # in a round


def check_bytes(size):
    with World(SEED) as world:
        traffic = Traffic(world, size)
        _, *idle = traffic.measure(lambda _: None)
        costs = {"an idle round": (idle, IDLE_BOUNDS)}
        for kind, bounds in BOUNDS.items():
            n, *spent = traffic.measure(getattr(traffic, kind))
            costs[kind] = [(total - base) / n for total, base in zip(spent, idle)], bounds
        # All of the first five kinds have arrived.
        assert sum(len(reader.received) for reader in traffic.readers) == 5 * ROUND // INTERVAL
        assert traffic.count("vibemq_cluster_link_downs_total") == 0
    for kind, (spent, _) in costs.items():
        figure("%s: %d bytes on links, %d in journals" % (kind, *spent))
    excess = {kind: cost for kind, cost in costs.items() if any(spent > most for spent, most in zip(*cost))}
    assert not excess, excess


@test
@within(600)
def each_operation_costs_few_bytes_with_a_small_state():
    check_bytes(500)


@test
@within(600)
def each_operation_costs_no_more_with_a_large_state():
    check_bytes(10000)


def measure_bans(n_stored):
    with World(SEED) as world:
        site = Site(world, 0)
        site.store_bans(n_stored)
        site.slow_links_down()
        world.run(1000)
        before = world.network.n_bytes
        for n in range(100):
            site.nodes[n % 3].ask("ban", client="banned%d" % n)
            world.run(10)
        return (world.network.n_bytes - before) // 100


@test
@within(600)
def a_ban_that_is_under_way_does_not_repeat_the_stored_ones():
    costs = [measure_bans(n_stored) for n_stored in (20, 2000)]
    figure("a ban: %d and %d bytes on links" % tuple(costs))
    assert max(costs) < 10000, costs        # most of that is checksums, which nodes compare four times a second


# ---- repetitions of retained messages

@test
@within(600)
def changes_that_are_under_way_are_hardly_repeated():
    with World(SEED) as world:
        site = Site(world, 10000)
        site.slow_links_down()
        n = site.repeat(site.change, 20)
        assert site.count(REPEATED) < n / 100, (site.count(REPEATED), n)


@test
@within(600)
def equal_copies_are_not_repeated_after_a_restart_or_a_failover():
    with World(SEED) as world:
        site = Site(world, 1000)
        for n in range(100):
            site.devices[n % 3].publish("state/%d" % n, 1, b"", retain=True)
            site.devices[n % 3].publish("brief/%d" % n, 1, retain=True, properties={"message_expiry_interval": 1})
        site.settle()
        for device in site.devices:
            device.leave()
        world.run(2000)
        for node in site.nodes:
            node.kill()
        for node in site.nodes:
            node.start()
        world.run(ROUND)
        assert site.count(REPEATED) == 0

        lost, other, _ = site.nodes
        lost.kill()
        assert world.run_until(lambda: all(line.get("origin") != lost.name for line in other.ask("cluster")), 60000)
        lost.start()
        world.run(20000)
        assert site.repeated_in_a_round() == 0
        assert set(site.retained_at(lost, "#")) == {"state/%d" % n for n in range(100, 1000)}


@test
@within(600)
def a_node_without_a_cluster_map_is_sent_no_equal_copies():
    with World(SEED) as world:
        site = Site(world, 1000)
        site.nodes.append(world.add_node(workers=1, has_disk=True, move_sessions=False))
        world.run(20000)
        assert site.repeated_in_a_round() == 0
        assert len(site.retained_at(site.nodes[-1], "state/#")) == 1000


@test
@within(600)
def refused_messages_are_repaired_in_one_round_while_others_change():
    with World(SEED) as world:
        site = Site(world, 10000)
        site.slow_links_down()
        narrow = site.nodes[2]
        narrow.reload(max_retained_messages=site.size)
        for n in range(20):
            site.devices[0].publish("missed/%d" % n, 1, retain=True)
        site.settle()
        assert not site.retained_at(narrow, "missed/#")
        narrow.reload(max_retained_messages=2 * site.size)
        site.repeat(site.change, 100)
        assert len(site.retained_at(narrow, "missed/#")) == 20
        assert 20 <= site.count(REPEATED) < 200, site.count(REPEATED)


# ---- acknowledgements between nodes

def flood(n_messages, **options):
    """One node relays 100 messages in each ms to a session at another. Returns the ms, and that node's commits."""
    with World(SEED) as world:
        site = Site(world, 0, **options)
        publisher, receiving = site.devices[0], site.nodes[1]
        Device(receiving, "absent", False).wait().subscribe("flood").wait().leave()
        site.settle()

        def count(counter):
            return receiving.ask("counters", counter=counter)[0]["value"]

        began, commits = world.now, count(COMMITS)
        for n in range(n_messages):
            publisher.publish("flood", 1, b"x")
            if n % 100 == 99:
                world.run(1)
        publisher.wait()
        took = world.now - began
        site.settle()
        assert receiving.ask("client", client="absent")[0]["queued"] == n_messages
        return took, count(COMMITS) - commits


@test
@within(600)
def a_node_does_not_commit_for_every_few_hundred_messages_of_a_peer():
    _, commits = flood(20000)
    figure("%d commits" % commits)
    assert commits < 20000 / 700, commits


@test
@within(600)
def a_node_with_a_small_spool_does_not_wait_for_the_timer_of_its_peer():
    took, _ = flood(10000, max_spool_messages=400)      # publishers wait at 200 messages, and the timer has 50 ms
    figure("%d ms" % took)
    assert took < 10000 / 200 * 50 / 3, took


run()
