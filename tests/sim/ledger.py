# SPDX-License-Identifier: Apache-2.0
"""ledger.py - what clients have sent and received, and whether that is what the cluster promises

README.md states the promises and their exceptions. The ledger knows only what clients see, and the story's outages.
"""
import collections
import math
from dataclasses import dataclass, field

from model.broker import matches
from sim.world import clock

TRANSIT = 2000      # without an outage, a message reaches a connected client within this time


@dataclass(eq=False)
class Message:
    number: int
    topic: str
    qos: int
    sent: int                                       # for the first time
    size: int
    expiry: int | None
    ways: list = field(default_factory=list)        # (host, connection) of each PUBLISH
    acknowledged: float = math.inf
    retain: bool = False

    def payload(self):
        word = b"%d " % self.number
        return word * max(1, self.size // len(word))

    def __str__(self):
        return "message %d (%s, QoS %d, sent to node%d at %s)" % (
            self.number, self.topic, self.qos, self.ways[0][0], clock(self.sent))


@dataclass(eq=False)
class Subscription:
    reader: str                 # a session, or "$share/GROUP"
    filter: str
    host: int
    asked: int
    is_trusted: bool = False    # the client has published its request without waiting for SUBACK
    granted: float = math.inf
    ended: float = math.inf
    n_earlier: int = 0          # the messages from before it counts; they can be of the same millisecond

    def covers(self, message):
        since = self.asked if self.is_trusted and self.granted < math.inf else self.granted
        return since <= message.sent <= self.ended and message.number >= self.n_earlier


@dataclass
class Outage:
    """The nodes of one side may not have reached those of the other."""
    side: set
    others: set
    began: int
    ended: float = math.inf
    may_fail_over: bool = True

    def parts(self, one, other):
        return one in self.side and other in self.others or other in self.side and one in self.others

    def overlaps(self, first, last):
        return self.began <= last and first <= self.ended


class Ledger:
    def __init__(self):
        self.messages, self.subscriptions, self.outages = [], [], []
        self.received = collections.defaultdict(dict)   # the time, by reader and message
        self.latest = {}                                # by reader and way
        self.checks_order = True
        self.faults = []

    def add_message(self, topic, qos, now, size=0, expiry=None):
        self.messages.append(Message(len(self.messages), topic, qos, now, size, expiry))
        return self.messages[-1]

    def receive(self, reader, message, qos, now):
        """For what a client passes to its application."""
        if message in self.received[reader]:
            if qos == 2:
                self.faults.append("twice: %s got %s" % (reader, message))
            return
        self.received[reader][message] = now
        if self.checks_order and len(message.ways) == 1 and not reader.startswith("$share/"):
            latest = self.latest.get((reader, message.ways[0]), message)
            if latest.number <= message.number:
                self.latest[reader, message.ways[0]] = message
            elif not self.may_be_duplicate(reader, message, now):
                self.faults.append("out of order: %s got %s after %s" % (reader, message, latest))

    def may_be_duplicate(self, reader, message, now):
        """Whether a crash or failover may have repeated the message, whose original came before the subscription."""
        return message.qos == 1 and \
            any(outage.may_fail_over and outage.overlaps(message.sent, now) for outage in self.outages) and \
            not any(one.reader == reader and one.covers(message) and matches(one.filter, message.topic)
                    for one in self.subscriptions)

    def could_not_know(self, subscription, message):
        """Whether the publisher's node was out of reach from before SUBACK until the message came."""
        for host, _ in message.ways:
            until = None
            for outage in self.outages:
                if outage.parts(host, subscription.host) and outage.overlaps(subscription.asked,
                                                                             until or subscription.granted):
                    until = max(until or 0, outage.ended)
            if until and message.sent <= until:
                return True
        return False

    def had_time(self, subscription, message):
        """Whether the message was due before the subscription ended."""
        due = message.acknowledged + TRANSIT
        for outage in self.outages:
            if outage.overlaps(message.acknowledged, due):
                due = max(due, outage.ended + TRANSIT)
        return due <= subscription.ended

    def owed(self):
        """Yields each subscription with each message that is promised to it."""
        by_topic = collections.defaultdict(list)
        for message in self.messages:
            if message.acknowledged < math.inf:
                by_topic[message.topic].append(message)
        for one in self.subscriptions:
            for topic, messages in by_topic.items():
                if not matches(one.filter, topic):
                    continue
                overtaken = set()       # the ways on which a later message has come
                for message in reversed([m for m in messages if one.covers(m)]):
                    if (self.had_time(one, message) or overtaken.issuperset(message.ways)) and \
                            not self.could_not_know(one, message):
                        yield one, message
                    if self.received[one.reader].get(message, math.inf) < one.ended and len(message.ways) == 1:
                        overtaken.update(message.ways)

    def outstanding(self):
        return [(one, message) for one, message in self.owed() if message not in self.received[one.reader]]

    def missing(self, is_excused=lambda subscription, message: False):
        return ["missed: %s did not get %s; SUBACK for %s came from node%d at %s" % (
            one.reader, message, one.filter, one.host, clock(one.granted))
            for one, message in self.outstanding() if not is_excused(one, message)]
