# SPDX-License-Identifier: Apache-2.0
"""ledger.py - what a cluster owes to sessions and groups while clients and nodes come and go

The ledger expects what one broker without faults would deliver: each message once, and in the order of its publisher.
Any other outcome needs an Excuse. Unlike broker.py, it does not follow packets in flight, which a crash leaves unknown:
a message counts as delivered when its client acknowledges it.
"""
import collections
import dataclasses
import itertools

from model.broker import matches, split_share
from model.excuses import LATE, MISSING, REPEATED, Excuse

KEYS = {"by_topic": "topic", "by_publisher": "publisher"}       # a group has the name of its strategy
Subscription = collections.namedtuple("Subscription", "qos no_local")


@dataclasses.dataclass(eq=False)
class Message:
    publisher: str
    node: str
    topic: str
    qos: int
    retain: int
    is_will: bool = False
    payload: bytes = b""
    has_sequel: bool = False    # of a will: its client has published again
    has_lost_node: bool = False     # its node has ended since it was published
    number: int = 0             # rises in the order of publication


class Debt:
    """A message for one consumer. A copy is the retained message that a new subscription gets."""

    def __init__(self, message, qos, is_copy):
        self.message, self.qos, self.is_copy, self.is_paid, self.excuses = message, qos, is_copy, False, set()
        self.offers = set()     # of a will in a group: the sessions that may have had it, each with its node
        self.may_have_moved = False

    def may_be(self, outcome):
        return any(excuse.allows == outcome for excuse in self.excuses)

    def __repr__(self):
        return "%s %s" % (self.message.topic, self.message.payload.decode() or "(empty)")


class Consumer:
    def __init__(self, name):
        self.name = name
        self.debts = {}         # by payload and retain flag
        self.newest = {}        # the latest debt that was paid, for each stream of messages that has an order

    def owe(self, message, qos, is_copy=False):
        """Empty messages all look the same, so only the value that they leave is checked."""
        debt = Debt(message, min(message.qos, qos), is_copy)
        if message.payload:
            self.debts[message.payload, is_copy] = debt
        return debt

    def unpaid(self):
        return [debt for debt in self.debts.values() if not debt.is_paid]

    def missing(self):
        return ["%s lacks %s" % (self.name, debt) for debt in self.unpaid() if not debt.may_be(MISSING)]

    def take(self, packet):
        debt = self.debts.get((packet.payload, packet.retain))
        assert debt and (debt.message.topic, debt.qos) == (packet.topic, packet.qos), \
            "%s is not owed %s" % (self.name, packet)
        if debt.is_paid:
            assert debt.may_be(REPEATED), "%s gets %s twice" % (self.name, debt)
        elif not debt.is_copy:
            self.check_order(debt)
        debt.is_paid = True

    def check_order(self, debt):
        stream = self.stream_of(debt.message), debt.message.qos, debt.qos
        newest = self.newest.get(stream, debt)
        if debt.message.number >= newest.message.number:
            self.newest[stream] = debt
        elif not debt.may_be(LATE):
            self.report_late(debt, "%s gets %s after %s" % (self.name, debt, newest))

    def report_late(self, _, text):
        raise AssertionError(text)

    def stream_of(self, message):
        return message.publisher, message.topic         # [MQTT-4.6.0-5]


class Session(Consumer):
    def __init__(self, name, user):
        super().__init__(name)
        self.user, self.filters, self.group = user, {}, None
        self.is_connected = self.is_working = self.is_persistent = self.delays_will = False
        self.will = self.node = None
        self.unreleased = set()         # the packet identifiers for which the client has sent PUBREC
        self.values = {}                # the last payload that the client got, by topic
        self.promised = {}              # the debt whose payload it must end with, by topic

    def take(self, packet):
        self.values[packet.topic] = packet.payload
        if self.group:
            self.group.take(packet)
        elif packet.payload:
            super().take(packet)
        elif (debt := self.promised.get(packet.topic)) and not debt.message.payload:
            debt.is_paid = True

    def missing(self):
        return super().missing() + [
            "%s ends with %s instead of %s" % (self.name, self.values.get(debt.message.topic), debt)
            for debt in self.wrong_values() if not debt.may_be(MISSING)]

    def wrong_values(self):
        return [debt for topic, debt in self.promised.items() if self.values.get(topic) != debt.message.payload]

    def note_crash(self):
        """A client that has had the stored message, and has another value now, was waiting for a repetition."""
        excuse([debt for debt in self.wrong_values() if debt.is_paid], Excuse.CRASH_BEFORE_REPETITION)


class Group(Consumer):
    """A durable group. `sessions` also has former members, because they can still hold jobs."""

    def __init__(self, name):
        super().__init__(name)
        self.strategy, self.filter = split_share(name)
        self.members, self.sessions = set(), set()
        self.late = []          # the jobs that came out of order without an excuse, each with a description

    @property
    def is_working(self):
        return self.members and all(session.is_working for session in self.sessions)

    def stream_of(self, message):
        return getattr(message, KEYS.get(self.strategy, "publisher"))

    def report_late(self, debt, text):
        self.late.append((debt.message, text))

    def note_change_of_members(self):
        if len(self.sessions) > 1:
            excuse(self.unpaid(), Excuse.MEMBERS_CHANGE)


def excuse(debts, reason):
    for debt in debts:
        debt.excuses.add(reason)


class Ledger:
    def __init__(self):
        self.sessions, self.groups, self.retained = {}, {}, {}
        self.numbers = itertools.count(1)
        self.mixed_topics = set()       # those with a message that was not retained, or had another QoS than 1
        self.under_way = []             # the messages that may not have reached all nodes yet
        self.is_failing = False         # a node has failed, and the cluster has not settled since
        self.is_crashing = False        # the same, but not for a planned stop

    def consumers(self):
        return [*self.sessions.values(), *self.groups.values()]

    def missing(self):
        """What has yet to reach the consumers that acknowledge their messages."""
        return [text for consumer in self.consumers() if consumer.is_working for text in consumer.missing()]

    def note_failure(self, is_crash):
        self.is_failing = True
        self.is_crashing |= is_crash
        if is_crash:
            excuse([debt for group in self.groups.values() for debt in group.unpaid()], Excuse.KEYED_IN_CRASH)
        for consumer in self.consumers():
            self.excuse_failure(consumer.debts.values())

    @staticmethod
    def excuse_failure(debts):
        excuse([debt for debt in debts if debt.qos == 0], Excuse.QOS_0_IN_FAILURE)
        # What was published with QoS 1 may also come twice with a granted QoS 0 [MQTT-3.8.4-8].
        excuse([debt for debt in debts if 1 in (debt.qos, debt.message.qos)], Excuse.QOS_1_IN_FAILURE)

    def note_end_of(self, node):
        """Its queues move, and the delayed wills of its sessions will be published at other nodes."""
        for session in self.sessions.values():
            if session.will and session.will.node == node:
                session.will.node = None
        for message in self.retained.values():
            message.has_lost_node |= message.node == node
        self.review_wills(ended_node=node)

    def note_settled(self):
        self.under_way, self.is_failing, self.is_crashing = [], False, False

    # -- sessions

    def connect(self, name, user, keep, node):
        """Returns the session, and whether it was there before."""
        if name in self.sessions and not (keep and self.sessions[name].user == user):
            self.end(self.sessions[name])
        is_present = name in self.sessions
        session = self.sessions.setdefault(name, Session(name, user))
        session.node = node
        self.review_wills()
        session.is_connected, session.is_persistent = True, keep
        if session.group:
            session.group.note_change_of_members()
        return session, is_present

    def leave(self, session):
        session.is_connected = session.is_working = False
        if session.group:
            session.group.note_change_of_members()
        excuse([debt for debt in session.unpaid() if debt.qos == 0], Excuse.QOS_0_WHILE_ABSENT)
        if not session.is_persistent:
            self.end(session)
        elif not session.delays_will:
            self.publish_will(session)

    def end(self, session):
        del self.sessions[session.name]
        if session.group:
            session.group.note_change_of_members()
            session.group.members.discard(session)
            session.group.sessions.discard(session)
        self.publish_will(session)

    def subscribe(self, session, filter, subscription):
        if split_share(filter)[0]:
            group = self.groups.setdefault(filter, Group(filter))
            assert subscription.qos == 1 and session.group in (None, group) and not session.filters, "a bad script"
            session.group = group
            group.members.add(session)
            self.review_wills()
            group.sessions.add(session)
            group.note_change_of_members()
            return
        session.filters[filter] = subscription
        for message in self.retained.values():
            if not matches(filter, message.topic):
                continue
            if not (subscription.no_local and message.publisher == session.name):
                session.owe(message, subscription.qos, is_copy=True)
            elif message.node != session.node or message.has_lost_node:
                excuse([session.owe(message, subscription.qos, is_copy=True)], Excuse.OWN_RETAINED)

    def unsubscribe(self, session, filter):
        session.filters.pop(filter, None)
        group = self.groups.get(filter)
        if group and session in group.members:
            group.members.remove(session)
            group.note_change_of_members()

    # -- messages

    def publish_will(self, session):
        will, session.will = session.will, None
        if will:
            self.publish(will)

    def review_wills(self, published=None, ended_node=None):
        """Excuses the wills that a group may drop. It is called whenever their clients, members or nodes change."""
        for group in self.groups.values():
            for debt in [one for one in group.unpaid() if one.message.is_will]:
                will = debt.message
                debt.offers |= {(member, member.node) for member in group.members}
                nodes = {will.node, *(node for _, node in debt.offers)}
                debt.may_have_moved |= ended_node in nodes - {None} or (len(debt.offers) > 1 and len(nodes) > 1)
                if published and not published.is_will and published.publisher == will.publisher:
                    will.has_sequel = True
                    if published.node != will.node:
                        excuse([debt], Excuse.OUTDATED_WILL)
                if will.has_sequel and debt.may_have_moved:
                    excuse([debt], Excuse.MOVED_WILL)

    def publish(self, message):
        message.number = next(self.numbers)
        if not (message.retain and message.qos == 1):
            self.mixed_topics.add(message.topic)
        if message.retain and message.payload:
            self.retained[message.topic] = message
        elif message.retain:
            self.retained.pop(message.topic, None)
        overtaken = [older for older in self.under_way if older.retain and message.retain
                     and older.topic == message.topic and older.publisher != message.publisher]
        self.under_way.append(message)
        debts = [self.owe_session(session, message, overtaken) for session in self.sessions.values()]
        debts += [self.owe_group(group, message) for group in self.groups.values()]
        self.review_wills(published=message)
        if self.is_failing:
            self.excuse_failure([debt for debt in debts if debt])

    def publish_at_once(self, messages):
        """Each may overtake any other. note_winner() has to follow."""
        self.under_way += messages
        for message in messages:
            self.publish(message)

    def note_winner(self, message):
        """Of the retained messages that were published at once, the cluster has stored this one."""
        self.retained[message.topic] = message
        for session in self.sessions.values():
            if message.topic in session.promised:
                session.promised[message.topic] = session.debts[message.payload, False]

    def owe_session(self, session, message, overtaken):
        """`overtaken`: the older retained messages of the topic that may reach a node after this one."""
        session.promised.pop(message.topic, None)
        matching = [one for filter, one in session.filters.items() if matches(filter, message.topic)
                    and not (one.no_local and message.publisher == session.name)]
        if not matching:
            return None
        debt = session.owe(message, max(one.qos for one in matching))
        if debt.qos == 0 and not session.is_connected:
            excuse([debt], Excuse.QOS_0_WHILE_ABSENT)
        if overtaken and debt.qos < 2 and not all(one.no_local for one in matching):
            excuse([debt], Excuse.STORED_VALUE)
        if any(one.qos and not one.no_local for one in matching) and message.topic not in self.mixed_topics:
            session.promised[message.topic] = debt
        return debt

    def owe_group(self, group, message):
        if not matches(group.filter, message.topic):
            return None
        if group.strategy == "by_topic":
            rivals = {one for one in self.under_way
                      if one.topic == message.topic and one.publisher != message.publisher}
            excuse([job for job in group.unpaid() if job.message in rivals], Excuse.OTHER_PUBLISHER)
        debt = group.owe(message, 1)
        if group.strategy not in KEYS:
            excuse([debt], Excuse.GROUP_WITHOUT_KEY)
        elif self.is_crashing:
            excuse([debt], Excuse.KEYED_IN_CRASH)
        return debt
