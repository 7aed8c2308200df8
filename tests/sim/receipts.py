#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""receipts.py - in simulated clusters, each acknowledged command gets a receipt that is true; see README.md"""
import collections
import json
import os

from lib import packet as p
from lib.tap import figure, run, test, within
from sim.clients import Client
from sim.story import Story
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

N_DEVICES, QUEUE_LENGTH, LARGE_BYTES = 8, 25, 30000


class Source(Client):
    def describe(self, message):
        return {**super().describe(message), "correlation_data": b"%d" % message.number}


class Book(Client):
    """It reads all receipts."""

    def __init__(self, world, ledger):
        super().__init__(world, ledger, "book", 1, False)
        self.on_online = lambda: self.subscribe("$receipts/#")
        self.outcomes = collections.defaultdict(set)     # by message

    def on_publish(self, packet):
        receipt = json.loads(packet.payload)
        self.note("gets %s", receipt)
        self.connection.write(p.ack(p.PUBACK, 5, packet.id))
        message = self.ledger.messages[int(receipt["id"])]
        assert packet.topic == "$receipts/%s/%s" % (receipt["outcome"], message.topic), (packet.topic, receipt)
        self.outcomes[message].add(receipt["outcome"])


class Device(Client):
    """Now and then it forgets its session, and asks for a new one that lasts."""

    def forget(self):
        self.end_session()
        self.is_clean = True
        self.connect()

    def on_connack(self, packet):
        super().on_connack(packet)
        self.is_clean = False


class Commands(Story):
    """Half of the devices drop the oldest command when their queue is full. Large commands go to disk."""

    def __init__(self, world):
        self.asleep = []
        super().__init__(world, 3, has_disks=True)

    def add_node(self):
        def prepare(node):
            node.settings["limits"] = {"queue_memory": 256 << 10, "clients": [
                {"client_id": "old*", "max_queued_messages": QUEUE_LENGTH, "drop_policy": "oldest"},
                {"client_id": "new*", "max_queued_messages": QUEUE_LENGTH, "drop_policy": "newest"}]}
            node.settings["plugins"].insert(0, {"name": "receipts", "topics": ["cmd/#"]})
        return self.world.add_node(prepare, workers=self.random.choice((1, 2)), has_disk=True)

    def add_clients(self):
        self.ledger.checks_order = False
        self.book = Book(self.world, self.ledger)
        self.publishers = [Source(self.world, self.ledger, "source%d" % qos, qos, False) for qos in (1, 2)]
        self.devices = [Device(self.world, self.ledger, ("old%d", "new%d")[i % 2] % i, 1 + i // 2 % 2, False)
                        for i in range(N_DEVICES)]
        for i, device in enumerate(self.devices):
            device.on_online = lambda device=device, i=i: device.subscribe("cmd/%d" % i)
        self.clients = [self.book, *self.publishers, *self.devices]
        self.expect(lambda: not self.waiting(), "all clients have subscribed")

    def act(self):
        if not self.is_over:
            self.random.choices((self.command, self.roam, self.sleep, self.wake), (30, 3, 1.5, 1))[0]()
            self.world.after(self.random.randrange(20 if self.world.now < self.busy_until else 150), self.act)

    def greet(self, _):
        self.stir()

    def command(self):
        topic, source = "cmd/%d" % self.random.randrange(N_DEVICES), self.random.choice(self.publishers)
        size, expiry = self.random.choice((0, LARGE_BYTES)), self.random.choice((None, None, 2000))
        for _ in range(self.random.randint(1, 4)):
            source.publish(topic, size, expiry)

    def sleep(self):
        device = self.random.choice(self.devices)
        if device.is_online and not device.asked:
            device.leave(None)
            self.asleep.append(device)

    def wake(self):
        if len(self.asleep) > N_DEVICES // 2:
            device = self.asleep.pop(0)
            self.random.choice((device.connect, device.forget))()

    def finish(self):
        for device in self.asleep:
            device.connect()
        super().finish()

    def missing(self):
        outcomes = self.book.outcomes
        received = {message for messages in self.ledger.received.values() for message in messages}
        faults = ["false receipt: nobody got %s" % message for message in outcomes
                  if "acknowledged" in outcomes[message] and message not in received]
        for subscription, message in self.ledger.owed():
            found = outcomes.get(message, set())
            if not found:
                faults.append("no receipt: %s for %s" % (message, subscription.reader))
            elif message in received and not found & {"acknowledged", "session_ended"}:
                faults.append("false receipt: %s for %s, which has arrived" % (found, message))
            elif found == {"expired"} and not message.expiry or found == {"no_subscribers"}:
                faults.append("false receipt: %s for %s" % (found, message))
        return faults


def play(events):
    with World(SEED) as world:
        story = Commands(world)
        story.play(events)
    counts = collections.Counter(outcome for found in story.book.outcomes.values() for outcome in found)
    figure("%d commands have these receipts: %s" % (len(story.ledger.messages), dict(counts)))
    assert not story.ledger.faults, "\n".join(["with VMQ_SEED=%d:" % SEED, *story.ledger.faults[:20]])
    assert {"acknowledged", "dropped", "expired", "session_ended"} <= set(counts), counts


@test
@within(600)
def receipts_keep_their_promises_while_nodes_stop_and_die():
    play(["restart", "kill", "kill", "rough_restart"])


@test
@within(600)
def receipts_keep_their_promises_while_links_fail_and_nodes_freeze():
    play(["flap", "isolate", "freeze", "join"])


run()
