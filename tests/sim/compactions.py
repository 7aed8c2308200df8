# SPDX-License-Identifier: Apache-2.0
"""compactions.py - a simulated node is killed around compactions, with jobs in its spool; see README.md"""
import os
import pathlib

from lib.tap import figure, run, test, within
from sim.device import Device
from sim.story import RECOVERY, Story
from sim.world import World, clock

SEED = int(os.environ.get("VMQ_SEED", "1"))

MESSAGE_BYTES = 2000
MOMENTS = ("before", "during", "during", "after")
ATTEMPTS = 20       # to hit a moment
COMPACTED, RESUMED = "persist: cleaned: ", "the round goes on that had begun before the start"


class Compactions(Story):
    """Publishers at the node `near` send jobs to two groups at the node `far`, and to a session at each node."""

    def __init__(self, world):
        self.chapter, self.is_publishing = 0, False
        super().__init__(world, 3, has_disks=True)

    def add_node(self):
        def prepare(node):
            node.settings["limits"].update(max_inflight=200, groups=[{"name": "keyed", "strategy": "by_topic"}])
            node.settings["plugins"][1]["clean_after"] = "256KiB"
            node.settings["log"]["level"] = "debug"
        return self.world.add_node(prepare, workers=self.random.randint(2, 4), has_disk=True)

    def add_clients(self):
        self.near = self.world.nodes[0]
        self.far = self.find_node_without_replica()
        self.publishers = [self.add_client("publisher", qos, False, home=self.near) for qos in (1, 1, 2, 2)]
        self.members = [self.add_client("member", 2, False, group, "jobs/#", home=self.far)
                        for group in ("pool", "keyed") * 2]
        for node in self.world.nodes:
            self.add_client("reader", 2, False, filter="jobs/#", home=node)
        self.world.run(RECOVERY)

    def find_node_without_replica(self):
        journal, = self.find_journals(self.near)
        return next(node for node in self.world.nodes if node.name not in journal["copies"].split())

    def find_journals(self, asked):
        return [line for line in asked.ask("cluster") if line.get("origin") == self.near.name]

    def act(self):
        """Each chapter has its own topics, so that no later value hides a lost one. Nobody subscribes to `state`."""
        if self.is_publishing:
            client, kind = self.random.choice(self.publishers), self.random.choice(("jobs", "jobs", "jobs", "state"))
            for _ in range(self.random.randint(1, 3)):
                client.publish("%s/%d/%s" % (kind, self.chapter, client.name), MESSAGE_BYTES,
                               retain=kind == "state" or self.random.random() < 0.3)
        if not self.is_over:
            self.world.after(self.random.randrange(30), self.act)

    # -- the sender's journal

    def count(self, text):
        return self.near.log().count(text)

    def await_compaction(self):
        before = self.count(COMPACTED)
        self.expect(lambda: self.count(COMPACTED) > before, "a compaction ends", step=10)

    def await_rewrite(self, message):
        def count_copies():
            files = pathlib.Path(self.near.path).glob("0*.wal")
            return sum(file.read_bytes().count(message.payload()) for file in files)
        before, ended = count_copies(), self.count(COMPACTED)
        self.expect(lambda: count_copies() > before or self.count(COMPACTED) > ended, "a compaction begins", step=4)

    # -- chapters

    def avoid_replica(self):
        """The sender acknowledges nothing while its replica is cut off, so the members leave the replica's node."""
        self.far = self.find_node_without_replica()
        for member in self.members:
            if member.home is not self.far:
                member.home = self.far
                member.leave(0)
        self.world.run(1000)

    def fill_spool(self, source, target):
        """Cuts one direction, and returns a job that the sender has acknowledged since."""
        first = len(self.ledger.messages)
        self.network.cuts.add((source.host, target.host))

        def find_jobs():
            return [one for one in self.ledger.messages[first:]
                    if one.topic.startswith("jobs") and one.acknowledged <= self.world.now]
        self.expect(lambda: len(find_jobs()) >= 5, "jobs are acknowledged", step=5)
        return find_jobs()[0]

    def crash(self, moment, fails_over):
        """Aims at a moment of the first compaction with jobs in the spool, and returns the one that it has hit."""
        self.avoid_replica()
        self.chapter += 1
        self.is_publishing = True
        self.await_compaction()
        compacted, resumed = self.count(COMPACTED), self.count(RESUMED)
        with self.outage(self.near):
            self.fill_spool(self.far, self.near)        # These jobs arrive, and will be sent again.
            job = self.fill_spool(self.near, self.far)  # These are only in the sender's journal.
            if moment == "during":
                self.await_rewrite(job)
            elif moment == "after":
                self.await_compaction()
                self.world.run(self.random.randrange(100))
            self.near.kill()
            self.is_publishing, has_ended = False, self.count(COMPACTED) > compacted
            for stream in self.network.streams(self.far.host, self.near.host):
                stream.reset()      # Otherwise the frames on their way would still arrive.
            self.network.cuts = set()
            if fails_over:
                self.expect(lambda: not self.find_journals(self.far), "the journal retires")
            self.near.start()
        self.world.run(RECOVERY)
        self.expect(lambda: not self.waiting(), "all clients are back")
        return "during" if self.count(RESUMED) > resumed else "after" if has_ended else "before"

    # -- promises that the ledger does not know

    def check_keyed_order(self):
        latest = {}
        for job in self.ledger.received["$share/keyed"]:
            if len(job.ways) == 1:
                former, latest[job.topic, job.ways[0]] = latest.get((job.topic, job.ways[0]), job), job
                if former.number > job.number:
                    self.ledger.faults.append("out of order: the keyed group got %s after %s" % (job, former))

    def check_retained(self, node):
        device = Device(node, "late-" + node.name).wait().subscribe("#").wait()
        self.world.run(RECOVERY)
        device.leave()
        stored = {packet.topic: packet.payload for packet in device.received}
        last = {message.topic: message for message in self.ledger.messages if message.retain}
        self.ledger.faults += ["not retained: %s lacks %s" % (node.name, message)
                               for topic, message in last.items() if stored.get(topic) != message.payload()]

    def stop_nodes(self):
        self.check_keyed_order()
        for node in self.world.nodes:
            self.check_retained(node)
        super().stop_nodes()


def play(fails_over):
    with World(SEED, stall=10) as world:
        story = Compactions(world)
        for moment in world.random.sample(MOMENTS, len(MOMENTS)):
            assert any(story.crash(moment, fails_over) == moment for _ in range(ATTEMPTS)), \
                "no kill %s a compaction" % moment
        story.finish()
        figure("%d messages, %d kills and %d compactions until %s" % (
            len(story.ledger.messages), story.chapter, story.count(COMPACTED), clock(world.now)))
    assert not story.ledger.faults, story.ledger.faults[:20]


@test
@within(600)
def promises_hold_if_the_sender_restarts_around_compactions():
    play(fails_over=False)


@test
@within(600)
def promises_hold_if_the_sender_fails_over_around_compactions():
    play(fails_over=True)


run()
