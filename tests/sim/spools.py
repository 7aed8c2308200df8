# SPDX-License-Identifier: Apache-2.0
"""spools.py - simulated clusters keep the messages for an absent node on disk; see README.md"""
import glob
import os

from lib.tap import figure, run, test, within
from sim.clients import WINDOW
from sim.story import RECOVERY, Story
from sim.world import World, clock

SEED = int(os.environ.get("VMQ_SEED", "1"))

SPOOL_BYTES = 1 << 20       # in memory
MESSAGE_BYTES = 16000
FLOOD = 300                 # messages; half of them are jobs of a group


class Outages(Story):
    """A source floods a session and a group at an absent node. A quiet client talks to a neighbour of the source."""

    def __init__(self, world, n_nodes, has_room=True, scale=1, has_sessions=True, **options):
        self.has_sessions = has_sessions
        self.options = dict(options, max_spool_bytes=scale * SPOOL_BYTES)
        if not has_room:
            self.options["max_spool_disk_bytes"] = "1MiB"
        self.n_due, self.message_bytes = 0, scale * MESSAGE_BYTES
        super().__init__(world, n_nodes, has_disks=True)

    def add_node(self):
        return self.world.add_node(lambda node: node.settings["limits"].update(queue_memory=1 << 20),
                                   workers=self.random.choice((1, 2)), has_disk=True, **self.options)

    def add_clients(self):
        """The absent node has no replica of the source's one, whose acknowledgements would stop in a frozen cluster."""
        self.near = self.world.nodes[0]
        journal, = (line for line in self.near.ask("cluster") if line.get("origin") == self.near.name)
        self.far = next(node for node in self.world.nodes if node.name not in journal["copies"].split())
        self.source = self.add_client("source", 2, False, home=self.near)
        self.quiet = self.add_client("quiet", 1, False, home=self.near)
        self.listener = self.add_client("listener", 1, False, filter="quiet", home=self.near)
        self.readers = [self.add_client("member", 2, not self.has_sessions, "bulk", "bulk/1", home=self.far)]
        if self.has_sessions:
            self.readers.append(self.add_client("reader", 2, False, filter="bulk/0", home=self.far))
        self.world.run(RECOVERY)

    def act(self):
        while self.n_due > 0 and self.source.is_online and len(self.source.in_flight) < WINDOW:
            self.n_due -= 1
            self.source.publish("bulk/%d" % (self.n_due % 2), self.message_bytes)
        if not self.is_over:
            self.world.after(20, self.act)

    def flood(self):
        """Returns the longest time that a message of the quiet client has taken."""
        self.n_due, first = FLOOD, len(self.ledger.messages)
        self.expect(lambda: self.quiet.publish("quiet") or self.n_due == 0 and not self.source.in_flight,
                    "the flood is acknowledged", step=500)
        self.world.run(1000)
        return max(self.ledger.received[self.listener.reader()][message] - message.sent
                   for message in self.ledger.messages[first:] if message.topic == "quiet")

    def segments(self):
        return glob.glob(os.path.join(self.world.folder, "*", "segments", "*.seg"))

    def end(self):
        """Clients use any node from now on."""
        for client in self.clients:
            client.home = None
        self.finish()
        figure("%d messages until %s" % (len(self.ledger.messages), clock(self.world.now)))
        return self.ledger.faults[:20]

    def stop_nodes(self):
        self.expect(lambda: not self.segments(), "all segments are deleted")
        super().stop_nodes()


def play_two_nodes(has_room):
    with World(SEED) as world:
        story = Outages(world, 2, has_room)
        with story.outage(story.far):
            story.far.kill()
            longest = story.flood()
            assert longest < 1000, "the quiet client has waited for %d ms" % longest
            assert story.segments() or not has_room
            story.near.kill()
            story.near.start()
            story.far.start()
        story.n_due = FLOOD // 3
        for _ in range(3):      # while the backlog is sent
            world.run(world.random.randrange(1000, 2500))
            node = world.random.choice(world.nodes)
            with story.outage(node):
                node.kill()
                node.start()
        return story.end()


@test
@within(600)
def promises_hold_while_one_of_two_nodes_is_away():
    faults = play_two_nodes(has_room=True)
    assert not faults, faults


@test
@within(600)
def messages_are_missed_if_the_spool_has_too_little_disk():
    faults = play_two_nodes(has_room=False)
    assert any(fault.startswith("missed:") for fault in faults), faults


@test
@within(600)
def the_verdict_names_a_spool_on_disk_until_its_node_has_taken_it():
    with World(SEED) as world:
        story = Outages(world, 2)

        def is_named():
            return any(line.get("cause") == "spool_on_disk" for line in story.near.ask("health"))

        with story.outage(story.far):
            story.far.kill()
            story.flood()
            assert not is_named()
            story.far.set_disk(mb_per_s=0.3)
            story.far.start()
            assert world.run_until(is_named, 60000, 500)
            story.far.set_disk()
            assert world.run_until(lambda: not is_named(), 60000, 500)
        faults = story.end()
    assert not faults, faults


@test
@within(600)
def promises_hold_while_the_link_of_two_nodes_is_cut():
    with World(SEED) as world:
        story = Outages(world, 2)
        with story.outage(story.far):
            world.network.cuts = {(story.near.host, story.far.host), (story.far.host, story.near.host)}
            story.flood()
            assert story.segments()
            world.network.cuts = set()
        story.flood()
        faults = story.end()
    assert not faults, faults


@test
@within(600)
def promises_hold_if_sessions_move_behind_a_spool_on_disk():
    with World(SEED) as world:
        story = Outages(world, 3, takeover=False)
        with story.outage(story.far):
            story.far.kill()
            for reader in story.readers:
                reader.home = story.near
            story.flood()
            assert story.segments()
            story.far.start()
        story.flood()
        faults = story.end()
    assert not faults, faults


@test
@within(600)
def a_stand_in_sends_the_spool_that_its_journal_has_on_disk():
    with World(SEED) as world:
        story = Outages(world, 5)
        story.near.ask("cluster-freeze")
        with story.outage(story.far), story.outage(story.near):
            story.far.kill()
            story.flood()
            assert story.segments()
            story.near.kill()
            story.far.start()
            world.run(RECOVERY)
            story.far.ask("cluster-freeze", cancel=True)
            story.expect(lambda: not any(line.get("origin") == story.near.name for line in story.far.ask("cluster")),
                         "the journal retires")
            story.near.start()
        faults = story.end()
    assert not faults, faults


@test
@within(600)
def promises_hold_if_the_absent_node_fails_over_at_last():
    with World(SEED) as world:
        story = Outages(world, 3, scale=8)      # a window of messages fits into the spool of the stand-in
        story.near.ask("cluster-freeze")
        with story.outage(story.far):
            story.far.kill()
            story.flood()
            assert story.segments()
            story.near.ask("cluster-freeze", cancel=True)
            story.expect(lambda: not any(line.get("origin") == story.far.name for line in story.near.ask("cluster")),
                         "the journal retires")
            story.far.start()
        faults = story.end()
    assert not faults, faults


@test
@within(600)
def a_failover_waits_for_the_jobs_on_disk_although_no_session_moves():
    with World(SEED) as world:
        story = Outages(world, 3, has_sessions=False)
        story.near.ask("cluster-freeze")
        with story.outage(story.far):
            story.far.kill()
            member, = story.readers
            member.leave(None)
            story.flood()
            assert story.segments()
            member.home = story.near
            member.connect()
            world.run(RECOVERY)
            story.near.ask("cluster-freeze", cancel=True)
            story.expect(lambda: len(story.ledger.received["$share/bulk"]) == FLOOD // 2, "the member has all jobs")
            story.far.start()
        faults = story.end()
    assert not faults, faults


run()
