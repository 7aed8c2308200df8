# SPDX-License-Identifier: Apache-2.0
"""checked.py - clients that check every message while brokers are killed and started again

VMQ_SEED repeats a run as far as threads allow it.
"""
import collections
import os
import random
import threading
import time

from lib import packet as p
from lib.mqtt import Closed, Conversation
from lib.tap import PATIENCE
from lib.wait import wait_until

SEED = int(os.environ.get("VMQ_SEED", random.randrange(1 << 32)))
WINDOW = 20     # messages that a publisher sends without waiting
LOST = (Closed, OSError, AssertionError)     # an AssertionError: the connection ended within a packet


class Client(threading.Thread):
    """Connects again whenever the connection is lost. Its session must still be there.

    `leaves`: it sometimes ends its session and begins a new one.
    """
    leaves = False

    def __init__(self, broker, name):
        super().__init__(daemon=True)
        self.broker, self.name = broker, name
        self.random = random.Random("%d %s" % (SEED, name))
        self.has_session = self.is_done = False
        self.failure = None

    def run(self):
        while not self.is_done and self.failure is None:
            try:
                self.connect()
            except LOST:
                time.sleep(0.01)
                continue
            try:
                self.serve()
            except LOST:
                pass
            self.connection.drop()

    def terms(self):
        return {"session_expiry_interval": 1000}

    def open(self):
        return Conversation(self.broker.client_address())

    def connect(self):
        self.connection = self.open()
        clean = self.leaves and self.random.random() < 0.5
        if clean:
            self.has_session = False
        self.connection.connect(self.name, clean=clean, properties=self.terms())
        connack = self.connection.expect(p.CONNACK, 5, reason=0)    # it tries again earlier than others
        if self.has_session and not connack.session_present:
            self.failure = "%s: its session is lost" % self.name
        if not connack.session_present:
            self.is_subscribed = False
        self.has_session = True

    def receive(self, timeout):
        packet = self.connection.receive(timeout)
        if packet.type == p.DISCONNECT:
            raise Closed
        return packet


class Publisher(Client):
    """Sends the numbers from 0 on, and repeats what was not acknowledged.

    `pause`: the time between two messages, for subscribers that are slower.
    """
    pause = 0

    def __init__(self, broker, name, qos, retain=False):
        super().__init__(broker, name)
        self.qos, self.retain, self.next, self.n_done = qos, retain, 0, 0
        self.unfinished = collections.OrderedDict()     # packet identifier -> its number, or None after PUBREC
        self.is_stopping = False

    def send(self, id, dup):
        number = self.unfinished[id]
        if number is None:
            self.connection.ack(p.PUBREL, id)
        else:
            self.connection.publish("t/%s" % self.name, b"%d" % number, self.qos, id=id, dup=dup,
                                    retain=self.retain)

    def serve(self):
        for id in self.unfinished:
            self.send(id, True)
        while self.unfinished or not self.is_stopping:
            while len(self.unfinished) < WINDOW and not self.is_stopping:
                id = self.next % 1000 + 1
                self.unfinished[id] = self.next
                self.next += 1
                self.send(id, False)
                time.sleep(self.pause)
            self.take(self.receive(30))
        self.is_done = True

    def take(self, packet):
        if packet.type == p.DISCONNECT:
            raise Closed
        if packet.id not in self.unfinished:
            return
        if packet.type == p.PUBREC:
            self.unfinished[packet.id] = None
            self.connection.ack(p.PUBREL, packet.id)
        elif packet.type in (p.PUBACK, p.PUBCOMP):
            del self.unfinished[packet.id]
            self.n_done += 1


class Subscriber(Client):
    """Notes what it receives. With QoS 2 it knows by the packet identifier what it has already."""

    def __init__(self, broker, name, qos, filter="t/+"):
        super().__init__(broker, name)
        self.qos, self.filter = qos, filter
        self.incoming = set()
        self.received = collections.defaultdict(list)       # topic -> numbers
        self.is_subscribed = False

    def serve(self):
        while not self.is_subscribed:
            self.connection.subscribe(self.filter, qos=self.qos)
            self.connection.expect(p.SUBACK)
            self.is_subscribed = True
        while True:
            self.take(self.receive(1000))
            if self.random.random() < 0.001:
                return      # loses its connection

    def take(self, packet):
        if packet.type == p.PUBREL:
            self.incoming.discard(packet.id)
            self.connection.ack(p.PUBCOMP, packet.id)
            return
        assert packet.type == p.PUBLISH, packet
        if packet.qos == 1 or packet.id not in self.incoming:
            self.received[packet.topic].append(int(packet.payload))
        if packet.qos == 2:
            self.incoming.add(packet.id)
        self.connection.ack(p.PUBREC if packet.qos == 2 else p.PUBACK, packet.id)


class Member(Subscriber):
    """One of a shared group, which gets each message at least once."""

    def __init__(self, broker, name, leaves):
        super().__init__(broker, name, 1, "$share/g/t/+")
        self.leaves = leaves


class Guest(Member):
    """A member whose session ends with its connection."""

    def __init__(self, broker, name):
        super().__init__(broker, name, False)

    def terms(self):
        return {}

    def connect(self):
        self.has_session = False
        super().connect()


def without_repetitions(numbers):
    return list(dict.fromkeys(numbers))


def missing(publishers, subscriber):
    """The first difference between what was sent and what a subscriber has; None if there is none."""
    for publisher in publishers:
        numbers = subscriber.received["t/" + publisher.name]
        if min(publisher.qos, subscriber.qos) < 2:
            numbers = without_repetitions(numbers)
        if numbers != list(range(publisher.next)):
            wrong = next((i for i, n in enumerate(numbers) if n != i), len(numbers))
            return "%s has %d of %d messages from %s; around the first difference: %s" % (
                subscriber.name, len(numbers), publisher.next, publisher.name, numbers[max(wrong - 3, 0):wrong + 5])
    return None


def missing_in_group(publishers, members):
    for publisher in publishers:
        numbers = {n for member in members for n in member.received["t/" + publisher.name]}
        lost = sorted(set(range(publisher.next)) - numbers)
        if lost:
            return "the shared group lacks %d messages from %s: %s…" % (len(lost), publisher.name, lost[:5])
    return None


def await_messages(clients, n):
    """Waits until the publishers among the clients have finished n more messages, or a client has failed."""
    publishers = [one for one in clients if isinstance(one, Publisher)]
    enough = sum(one.n_done for one in publishers) + n
    wait_until(lambda: sum(one.n_done for one in publishers) >= enough or any(c.failure for c in clients), 60,
               "%d messages" % enough)


def finish(publishers, subscribers, members=()):
    """Ends the publishers, and waits until everybody has all messages. `members`: those of a shared group."""
    for one in publishers:
        one.is_stopping = True
    wait_until(lambda: all(one.is_done or one.failure for one in publishers), 60, "the last acknowledgements")

    def wrong():
        found = [missing(publishers, s) for s in subscribers]
        if members:
            found.append(missing_in_group(publishers, members))
        return [text for text in found if text is not None]

    deadline = time.monotonic() + 60 * PATIENCE
    while wrong() and time.monotonic() < deadline:
        time.sleep(0.05)
    failures = [c.failure for c in [*publishers, *subscribers, *members] if c.failure]
    assert not failures, failures
    assert not wrong(), "\n".join(wrong())
