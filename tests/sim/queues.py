# SPDX-License-Identifier: Apache-2.0
"""queues.py - simulated clusters with little memory and slow disks lose no acknowledged message; see README.md"""
import collections
import math
import os
import re
import subprocess

from lib.daemon import Daemon
from lib.tap import figure, run, test, within
from sim.clients import WINDOW, SlowClient
from sim.story import PATIENCE, RECOVERY, Story
from sim.world import World, clock

SEED = int(os.environ.get("VMQ_SEED", "1"))

BUDGET = 1 << 20            # limits.queue_memory; a segment has a quarter of it at most
MESSAGE_BYTES = 16000
SEGMENT_SYNC = 100
N_SLEEPERS, N_KEYS = 12, 8
QUOTA = 20                  # messages, of the client "capped"
EXPIRY = 2000

# The first level of a topic: how many topics there are, and their share of the messages.
TRAFFIC = {"own": (N_SLEEPERS, 30), "all": (1, 1), "backend": (1, 30), "jobs": (1, 15), "keyed": (N_KEYS, 15),
           "capped": (1, 6), "brief": (1, 3)}


class Floods(Story):
    """All clients have QoS 2, so the story knows exactly how many messages wait."""

    def __init__(self, world, spool_bytes=2 * BUDGET, flood=0):
        """A flood has so many messages."""
        self.spool_bytes, self.flood = spool_bytes, flood
        self.n_wanted, self.n_capped, self.peak, self.on_disk = 0, 0, 0, set()
        self.is_calm = True
        super().__init__(world, 3, has_disks=True)

    def add_node(self):
        def prepare(node):
            node.settings["limits"] = {"queue_memory": BUDGET, "groups": [{"name": "keyed", "strategy": "by_topic"}],
                                       "clients": [{"client_id": "capped*", "max_queued_messages": QUOTA}]}
        return self.world.add_node(prepare, workers=self.random.choice((1, 2)), has_disk=True,
                                   max_spool_bytes=self.spool_bytes)

    # -- clients

    def add_clients(self):
        nodes = self.world.nodes
        self.publishers = [self.add_client("publisher", 2, False, home=node) for node in nodes]
        devices = [self.add_client("device", 2, False, filter="own/%d" % i) for i in range(N_SLEEPERS)]
        backend, self.capped = (self.add_client(role, 2, False, filter=role + "/+") for role in ("backend", "capped"))
        members = [self.add_client("member", 2, False, "jobs", "jobs/+") for _ in range(2)]
        self.sleepers = [*devices, backend, self.capped, *members]
        workers = [SlowClient(self.world, self.ledger, "worker%d" % i, 2, False, "keyed") for i in range(3)]
        self.workers, self.clients = workers, self.clients + workers
        for worker in workers:
            worker.properties["receive_maximum"] = 1
        self.expect(lambda: not self.waiting(), "all clients are connected")
        for clients, filter in (devices, "all/+"), (devices[:1], "brief/+"), (workers, "keyed/+"):
            for client in clients:
                client.subscribe(filter)
        self.expect(lambda: not self.waiting(), "all clients have subscribed")
        for client in self.sleepers:
            client.leave(None)
        self.world.run(RECOVERY)

    def act(self):
        """Each publisher sends as fast as it is acknowledged."""
        for client in self.publishers:
            while client.is_online and len(client.in_flight) < WINDOW and len(self.ledger.messages) < self.n_wanted:
                level, = self.random.choices(list(TRAFFIC), [share for _, share in TRAFFIC.values()])
                client.publish("%s/%d" % (level, self.random.randrange(TRAFFIC[level][0])), MESSAGE_BYTES,
                               EXPIRY if level == "brief" else None)
        if not self.is_over:
            self.world.after(10, self.act)

    # -- checks

    def watch_until(self, condition, what):
        began = self.world.now
        while not condition():
            progress = max([began] + [message.sent for message in self.ledger.messages[-1:]])
            assert self.world.now < progress + PATIENCE, "it never happens that " + what
            self.world.run(100)
            for client in self.publishers:
                if client.is_online and client.home.state == "up":
                    line, = client.home.ask("counters", counter="vibemq_queue_memory_bytes")
                    if line["value"] > self.peak:
                        self.peak = line["value"]
                        self.world.note("%s: queues take %d bytes", client.home.name, self.peak)

    def compare_queues(self):
        """Returns where `queues` differs from the ledger. A message that has expired may still be counted."""
        readers = {client.name: client.reader() for client in self.clients}
        shown, least, most = (collections.Counter() for _ in range(3))
        for line in (line for node in self.world.nodes for line in node.ask("queues") if line["type"] == "queue"):
            reader = readers.get(line["queue"]) or "/".join(line["queue"].split("/")[:2])
            shown[reader] += line["messages"]
            if line["on_disk_bytes"]:
                self.on_disk.add(reader.rstrip(".0123456789"))
        for reader, message in {(one.reader, message) for one, message in self.ledger.outstanding()}:
            most[reader] += 1
            least[reader] += message.expiry is None
        capped = self.capped.reader()
        least[capped] = 0 if self.is_over else min(least[capped], QUOTA)
        if self.is_over or self.is_calm:     # a session that moves keeps more than its quota
            most[capped] = least[capped]
        if not self.is_over:
            self.n_capped = shown[capped]
        return ["miscounted: %d messages are shown for %s, not %d" % (shown[reader], reader, least[reader])
                for reader in sorted(shown | most) if not least[reader] <= shown[reader] <= most[reader]]

    def check_queues(self):
        """Messages may still be on their way to a queue, or to a worker."""
        for _ in range(PATIENCE // RECOVERY):
            until = self.world.now + RECOVERY
            self.watch_until(lambda: self.world.now >= until, "time passes")
            if not (faults := self.compare_queues()):
                break
        self.ledger.faults += faults

    def check_keys(self):
        """Only while the members have stayed the same."""
        latest = {}
        for message in self.ledger.received["$share/keyed"]:
            key = message.topic, message.ways[0]
            if latest.get(key, 0) > message.number:
                self.ledger.faults.append("out of order: the workers got %s after %d" % (message, latest[key]))
            latest[key] = message.number

    # -- the whole

    def stir(self):
        pass

    def greet(self, node):
        pass

    def linger(self):
        until = self.world.now + self.random.randrange(self.random.choice((1000, 6000, 12000)))
        self.watch_until(lambda: self.world.now >= until, "time passes")

    def play_chapter(self, event):
        """The event strikes in the middle of a flood."""
        messages = self.ledger.messages
        due = self.n_wanted + self.random.randrange(self.flood // 4, self.flood // 2)
        self.n_wanted += self.flood
        self.watch_until(lambda: len(messages) >= due, "the flood begins")
        self.is_calm &= event == "calm"
        self.strike(event)
        self.watch_until(lambda: len(messages) == self.n_wanted and all(m.acknowledged < math.inf for m in messages) and
                         all(client.is_online for client in self.publishers), "the flood is acknowledged")
        self.check_queues()
        self.expect(lambda: self.world.run(1000) or all(line["survives"] for node in self.world.nodes
                    for line in node.ask("cluster") if line["type"] == "cluster"), "the cluster survives a loss")

    def missing(self):
        """The queue of "capped" is not read before the end, so it has reached its quota if it delivers as much."""
        reader = self.capped.reader()
        is_full = len(self.ledger.received[reader]) == self.n_capped >= QUOTA
        return self.ledger.missing(lambda one, message: message.expiry or is_full and one.reader == reader)

    def finish(self):
        for client in self.sleepers:
            client.connect()
        super().finish()
        self.ledger.faults += ["expired: %s got %s" % (reader, message) for reader, got in self.ledger.received.items()
                               for message in got if message.expiry]
        # The windows of the clients, the queues of a node that has gone, and half a spool from each peer come on top.
        if self.peak > 3 * BUDGET + self.spool_bytes:
            self.ledger.faults.append("memory: the queues of a node took %d bytes" % self.peak)

    def stop_nodes(self):
        self.ledger.faults += self.compare_queues()
        super().stop_nodes()


def play(events, libraries=(), seed=SEED, **environment):
    """While a node is down, its messages wait in spools, so these are larger in a story with faults."""
    with World(seed, libraries) as world:
        world.environment.update(environment, LOCKSTEP_SEGMENT_SYNC_MS=str(SEGMENT_SYNC))
        story = Floods(world, flood=1400) if events == ["calm"] else Floods(world, 8 * BUDGET, flood=700)
        story.play(events)
    figure("%d messages until %s; the queues of a node took up to %d KiB" % (
        len(story.ledger.messages), clock(world.now), story.peak >> 10))
    return story


def check(story):
    assert not story.ledger.faults, "\n".join(["with VMQ_SEED=%d:" % SEED, *story.ledger.faults[:20]])
    assert story.on_disk >= {"device", "backend", "$share/jobs"}, story.on_disk


@test
@within(600)
def promises_hold_in_a_flood():
    story = play(["calm"])
    story.check_keys()
    check(story)


@test
@within(600)
def promises_hold_in_floods_while_nodes_stop_and_die():
    check(play(["kill", "restart", "kill"]))


@test
@within(600)
def promises_hold_for_keys_whose_workers_return_one_after_the_other():
    with World(SEED) as world:
        story = Floods(world)
        for worker in story.workers:
            worker.leave(None)
        for _ in range(10):
            world.run(500)
            for key in range(N_KEYS):
                story.random.choice(story.publishers).publish("keyed/%d" % key)
        for worker, node in zip(story.workers, world.nodes):
            world.run(100)
            worker.home, worker.properties["receive_maximum"] = node, 20
            worker.connect()
        story.finish()
    story.check_keys()
    assert len(story.ledger.received["$share/keyed"]) == 10 * N_KEYS and not story.ledger.faults, story.ledger.faults


@test
@within(600)
def memory_or_spools_overflow_if_publishers_are_not_throttled():
    symbols = subprocess.check_output(["nm", Daemon.binary], text=True)
    pointer, known = (int(re.search(r"(?m)^(\w+) . %s(\.|$)" % name, symbols)[1], 16)
                      for name in ("throttle_client", "vmq_throttle_new"))
    # In about one story of four, the load is spread so evenly that nothing overflows.
    stories = (play(["calm"], ["no_throttle"], seed, NO_THROTTLE_OFFSET=str(pointer - known))
               for seed in range(SEED, SEED + 5))
    assert any(fault.startswith(("memory:", "missed:")) for story in stories for fault in story.ledger.faults)


run()
