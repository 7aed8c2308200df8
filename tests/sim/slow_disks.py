# SPDX-License-Identifier: Apache-2.0
"""slow_disks.py - one slow disk in a simulated cluster costs the clients of the other nodes nothing; see README.md"""
import math
import os
import random

from lib.tap import figure, run, test, within
from sim.clients import QuietClient
from sim.ledger import Ledger, Message
from sim.story import RECOVERY, Story
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

BUDGET = 4 << 20    # limits.queue_memory
MESSAGE_BYTES = 30000
INTERVAL = 100      # between two messages of a publisher

ONSET = 1000        # the longest delay of the quiet client while the cluster finds out that a disk is slow
USUAL = 200         # and afterwards


class Noise(Message):
    """Segments would compress the usual payload."""

    def payload(self):
        return b"%d " % self.number + random.Random(self.number).randbytes(self.size)


class NoisyLedger(Ledger):
    def add_message(self, topic, qos, now, size=0, expiry=None):
        self.messages.append(Noise(len(self.messages), topic, qos, now, size, expiry))
        return self.messages[-1]


class Stream(Story):
    """Two publishers send at a steady rate to an absent backend. The sick node holds the replica of the first one."""

    def __init__(self, world, zones=(None,) * 3, **options):
        self.zones, self.options, self.n_offered = list(zones), options, 0
        super().__init__(world, len(zones), has_disks=True)

    def add_node(self):
        def prepare(node):
            node.settings["limits"] = {"queue_memory": BUDGET}
        zone = self.zones[len(self.world.nodes)]
        return self.world.add_node(prepare, workers=1, has_disk=True, **self.options, **{"zone": zone} if zone else {})

    def copies(self):
        """The names of the nodes with a replica, by the name of the journal's node."""
        return {line["origin"]: set(line["copies"].split()) - {line["origin"]}
                for line in self.world.nodes[0].ask("cluster") if line["type"] == "journal"}

    def add_clients(self):
        self.ledger = NoisyLedger()
        home, *others = self.world.nodes
        replicas = self.copies()[home.name]
        self.sick = next(node for node in others if node.name in replicas)
        self.healthy = [node for node in self.world.nodes if node is not self.sick]
        self.publishers = [self.add_client("publisher", 1, False, home=node) for node in (home, self.healthy[-1])]
        self.backend = self.add_client("backend", 1, False, filter="readings", home=home)
        self.expect(lambda: not self.waiting(), "the backend has subscribed")
        self.backend.leave(None)
        self.quiet = QuietClient(self.world, self.healthy[-1], home, interval=200)

    def act(self):
        for client in self.publishers if not self.is_over else ():
            self.n_offered += 1
            client.publish("readings", MESSAGE_BYTES)
        self.world.after(INTERVAL, self.act)

    def offer(self, duration):
        """Returns the part of the messages that gets through in this time."""
        n_offered, n_sent = self.n_offered, len(self.ledger.messages)
        self.world.run(duration)
        return sum(message.acknowledged < math.inf for message in self.ledger.messages[n_sent:]) / (
            self.n_offered - n_offered)

    def count(self, node, name):
        line, = node.ask("counters", counter="vibemq_" + name)
        return line["value"]

    def slow_disks(self):
        """How many each node names in its verdict."""
        return [sum(line.get("cause") == "disk_slow" for line in node.ask("health")) for node in self.world.nodes]

    def late_copies(self):
        return sum(self.count(node, "cluster_segments_late_total") for node in self.world.nodes)

    def written(self, node):
        return self.count(node, "persist_segment_written_bytes_total")

    def finish(self):
        """All arrives, and no copy of a segment is left over."""
        for node in self.world.nodes:
            node.set_disk()
        self.quiet.stop()
        self.backend.connect()
        super().finish()
        assert not self.ledger.faults, self.ledger.faults[:20]

    def stop_nodes(self):
        self.expect(lambda: not any(self.count(node, "persist_segments") for node in self.world.nodes),
                    "all segments are deleted", RECOVERY)


def check_avoidance(story, **disk):
    """Returns the copies of the journals."""
    world, sick = story.world, story.sick
    story.offer(1000)
    began = world.now
    sick.set_disk(**disk)
    story.offer(8000)
    onset, settled = story.quiet.longest_delay(began), world.now
    figure("%s: the quiet client has waited %d ms" % (disk, onset))
    assert onset <= ONSET, onset
    copies, written, n_late = story.copies(), story.written(sick), story.late_copies()
    assert not any(sick.name in names for names in copies.values()), copies

    # The sick node has to say that it has no such session, while it still saves the new maps.
    newcomer = story.add_client("newcomer", 1, False, home=story.healthy[0])
    assert world.run_until(lambda: newcomer.is_online, USUAL, 10)
    assert story.offer(15000) >= 0.98
    assert story.quiet.longest_delay(settled) <= USUAL
    assert story.copies() == copies and story.written(sick) - written <= BUDGET // 2
    assert story.slow_disks() == [1] * len(world.nodes)
    assert [node for node in world.nodes if story.count(node, "cluster_disk_slow")] == [sick]
    assert story.late_copies() == n_late
    return copies


@test
@within(600)
def a_slow_disk_is_avoided_until_it_has_recovered():
    with World(SEED) as world:
        story = Stream(world)
        copies = check_avoidance(story, sync=3000)
        story.sick.set_disk()
        assert world.run_until(lambda: not any(story.slow_disks()), 20000, 1000)
        written = story.written(story.sick)
        story.expect(lambda: story.written(story.sick) > written, "the disk is used again")
        assert story.copies() == copies
        story.finish()


@test
@within(600)
def a_disk_that_answers_within_ack_timeout_or_writes_little_is_avoided_too():
    for disk in {"sync": 500}, {"mb_per_s": 0.5}:
        with World(SEED) as world:
            check_avoidance(Stream(world), **disk)


@test
@within(600)
def replicas_leave_a_slow_disk_for_another_one_of_its_zone():
    with World(SEED) as world:
        story = Stream(world, "xyzyz", replicas=2)
        zones = {node.name: zone for node, zone in zip(world.nodes, story.zones)}
        for origin, names in check_avoidance(story, sync=10000).items():
            assert sorted(zones[name] for name in (origin, *names)) == ["x", "y", "z"], (origin, names)


class LateSegments(Stream):
    """Only the segments of the third node are slow, so it finds nothing wrong with its disk."""

    def add_node(self):
        if len(self.world.nodes) == 2:
            self.world.environment["LOCKSTEP_SEGMENT_SYNC_MS"] = "10000"
        return super().add_node()


@test
@within(600)
def a_late_copy_of_a_segment_goes_to_another_node():
    with World(SEED) as world:
        story = LateSegments(world)
        assert story.offer(20000) >= 0.98
        assert story.late_copies() > 0 and not any(story.slow_disks())
        assert story.quiet.longest_delay() <= USUAL
        story.finish()


@test
@within(600)
def none_of_equally_slow_disks_is_avoided():
    with World(SEED) as world:
        story = Stream(world)
        for disk in {"mb_per_s": 1}, {"sync": 400}, {}:
            for node in world.nodes:
                node.set_disk(**disk)
            assert not world.run_until(lambda: any(story.slow_disks()), 12000, 1000), disk
        assert story.late_copies() == 0
        story.finish()


@test
@within(600)
def a_failover_ends_although_it_needs_the_vote_of_a_slow_disk():
    with World(SEED) as world:
        story = Stream(world)
        story.is_over = True
        story.sick.set_disk(sync=1000)
        story.expect(lambda: all(story.slow_disks()), "the disk is named")
        story.quiet.stop()
        story.healthy[1].kill()
        story.expect(lambda: "takes over its" in story.healthy[0].log(), "the dead node fails over")


run()
