# SPDX-License-Identifier: Apache-2.0
"""broker.py - what a broker owes its clients

A Broker has sessions and retained messages. It is told what clients do, one thing after the other; from that follow
deliveries, which wait in the sessions that may get them. It is then told which packets came, and an assertion fails if
one came that nobody was owed. missing() is what should have come by now.

What the standard leaves open stays open: a delivery need not come if `must` is false, and one of a shared
subscription may go to any of several sessions. Where the manual, vibemqd(8), promises more than the standard, the
model holds the broker to the manual. drops.py says how it treats full queues.
"""
import collections
import functools
import math
import time

from model.drops import Queue

SENT, RECEIVED, RELEASED = "sent", "received", "released"      # the last packet was PUBLISH, PUBREC, PUBREL
NEVER = 0xFFFFFFFF


@functools.lru_cache(None)
def matches(filter, topic):
    if topic.startswith("$") and filter[0] in "+#":
        return False                                            # [MQTT-4.7.2-1]
    wanted, levels = filter.split("/"), topic.split("/")
    for i, level in enumerate(wanted):
        if level == "#":
            return True
        if i >= len(levels) or level not in ("+", levels[i]):
            return False
    return len(wanted) == len(levels)


@functools.lru_cache(None)
def split_share(filter):
    """The group's name, or None, and the filter proper."""
    if not filter.startswith("$share/"):
        return None, filter
    return tuple(filter.split("/", 2)[1:])


class Message:
    def __init__(self, publisher, topic, payload, qos=0, retain=0, expiry=0):
        self.expiry = expiry            # in seconds; 0: never
        self.until = math.inf           # when it expires
        self.is_expired = False         # the broker has certainly seen that time pass
        self.publisher, self.topic, self.payload, self.qos, self.retain = publisher, topic, payload, qos, retain
        self.is_outdated = False        # a will whose client has published again in a cluster
        self.stamp = 0                  # orders retained messages
        self.resent = []                # its deliveries as a retained message

    def __repr__(self):
        return "%s %s from %s" % (self.topic, self.payload[:12].decode() or "(empty)", self.publisher)


class Subscription:
    def __init__(self, qos, no_local=0, as_published=0, handling=0, id=0):
        self.qos, self.no_local, self.as_published, self.handling, self.id = qos, no_local, as_published, handling, id


class Delivery:
    """A message that waits for a session, or for one of several. `terms`: QoS, retain flag and identifiers for each."""

    def __init__(self, message, terms, must, number, group=None, filter=None):
        self.message, self.terms, self.must, self.number = message, terms, must, number
        self.group = group              # of a shared subscription: filter, and how often it has ended before
        self.filter = filter            # of a retained message: the subscription that it is sent for
        # Messages without payload look all the same.
        self.is_ordered = filter is None and message.payload != b""
        self.absent = {session: session.left for session in terms if group and not session.connection}
        self.possible_group = None      # when it came, it looked like one of this group
        self.n_returns = 0              # connections that have ended, and may have had it as a job
        self.offered = set(terms)       # all sessions that may have had it, also those that have ended
        self.may_linger = False         # the last member of its group may have had no room for it
        self.later_terms = {}           # of sessions that have subscribed anew and then may get it from others
        self.queues = set()             # those in which it may wait, or may have been dropped
        self.since = number             # from when on it may have been there

    def is_certain(self):
        """It must come, and no queue can have dropped it."""
        return self.must and not any(queue.explains(self) or queue.excess() for queue in self.queues)

    def leave_queues(self, has_come=False):
        while self.queues:
            self.queues.pop().remove(self, has_come)

    def is_like(self, session, packet, are_ids_known=True):
        if self.message.payload != packet.payload or self.message.topic != packet.topic:
            return False
        ids = sorted(packet.properties.get("subscription_identifier", ()))
        are_ids_known &= session.version == 5
        terms = [self.terms[session], *self.later_terms.get(session, ())]
        return any((qos, retain) == (packet.qos, packet.retain) and (not are_ids_known or ids == its_ids)
                   for qos, retain, its_ids in terms)

    def may_be_passed_on(self):
        """A job can wait at the node of a busy member, and then reach a member at another node after newer jobs."""
        return self.message.qos > 0 and len({session.node for session in self.terms}) > 1

    def line(self, session):
        """Messages of one publisher, topic and QoS keep their order [MQTT-4.6.0-5]."""
        can_wait = self.group and self.message.qos > 0      # what is published with QoS 0 passes a group's queue
        return self.message.publisher, self.message.topic, self.terms[session][0], self.group, can_wait

    def __repr__(self):
        return "%s for %s%s" % (self.message, "/".join(session.name for session in self.terms),
                                "" if self.must else " (may)")


class Waiting:
    """Deliveries in their order, found by payload."""

    def __init__(self):
        self.all, self.by_payload = {}, {}      # of the first the values mean nothing

    def __iter__(self):
        return iter(self.all)

    def __len__(self):
        return len(self.all)

    def add(self, delivery):
        self.all[delivery] = True
        self.by_payload.setdefault(delivery.message.payload, []).append(delivery)

    def remove(self, delivery):
        del self.all[delivery]
        alike = self.by_payload[delivery.message.payload]
        alike.remove(delivery)
        if not alike:
            del self.by_payload[delivery.message.payload]


class Flight:
    """A QoS 1 or 2 delivery that has begun; `connection` is that of its last packet."""

    def __init__(self, delivery, qos, session):
        self.delivery, self.qos, self.connection, self.state, self.counts = delivery, qos, 0, SENT, True
        # MQTT 3 has no identifiers, and two deliveries of a message may differ in nothing else.
        self.are_ids_known = session.version == 5

    def receive(self):
        """The client has said PUBREC, and PUBREL is the answer."""
        self.state, self.connection = RECEIVED, 0

    def __repr__(self):
        return "%s (%s)" % (self.delivery, self.state)


class Session:
    def __init__(self, broker, name, node, user):
        self.left = 0                   # when its last connection has ended
        self.broker, self.name, self.node, self.user = broker, name, node, user
        self.filters, self.flights = {}, {}     # subscriptions by filter, Flights by packet identifier
        self.waiting, self.queue = Waiting(), Queue(name, lambda: broker.get_queue_limit(self.expiry))
        self.scanned = {}               # by filter: the subscription whose retained messages may not all have been sent
        self.last = {}                  # by line of messages: the number of the last that came
        self.paused = {}                # by topic and payload, the stored messages that may be repeated after a pause
        self.newest_stamp = 0           # of the retained messages that came, the last subscription or restart
        self.unreleased = {}            # QoS 2 messages of the client's by packet identifier
        self.connection = 0             # a number that rises with every connection; 0: away
        self.was_v3 = False
        self.will, self.will_delay, self.expiry = None, 0, 0
        self.is_durable = False         # a journal has it

    def attach(self, connection, version, expiry, receive_maximum):
        self.connection, self.version, self.expiry = connection, version, expiry
        self.is_durable |= expiry > 0
        self.was_v3 |= version < 5
        # Each client of MQTT 5 names a Receive Maximum here.
        is_lifted = version == 5 and self.broker.is_inflight_default
        self.max_inflight = 65535 if is_lifted else self.broker.limits["max_inflight"]
        self.most = min(receive_maximum, self.max_inflight)
        self.least = min(self.most, 20) if version < 5 and self.broker.is_inflight_default else self.most  # QoS 2
        for flight in self.flights.values():
            flight.counts = False
        self.to_repeat = {id: flight for id, flight in self.flights.items() if flight.state == SENT}

    def expect(self, delivery):
        self.waiting.add(delivery)
        self.queue.add(delivery)
        if delivery.group and delivery.message.qos:
            self.broker.get_group_queue(delivery.group[0]).add(delivery)

    # -- what comes

    def take_publish(self, packet):
        """The client is sent a PUBLISH; returns its Flight, None for QoS 0."""
        flight = self.flights.get(packet.id) if packet.qos else None
        if flight is not None:
            self.check_repetition(flight, packet)
        else:
            delivery = self.take_first(packet)
            if not packet.qos:
                if delivery.message.retain and not delivery.group:
                    self.allow_repetition(delivery.message, 0)
                return None
            flight = self.flights[packet.id] = Flight(delivery, packet.qos, self)
            assert len(self.flights) <= self.max_inflight, "more are in flight than max_inflight"
        if flight.delivery.message.retain and not flight.delivery.group:
            self.allow_repetition(flight.delivery.message, flight.qos)
        flight.connection, flight.counts = self.connection, True
        n = sum(f.counts for f in self.flights.values()) if self.most < 100 else 0
        assert n <= self.most, "%d in flight, more than may be" % n         # [MQTT-3.3.4-9]
        return flight

    def check_repetition(self, flight, packet):
        assert flight.state == SENT and flight.connection != self.connection, "the identifier is in use: %s" % flight
        assert packet.dup, "sent again without DUP"                         # [MQTT-3.3.1-1]
        assert flight.delivery.is_like(self, packet, flight.are_ids_known), "sent again, it was %s" % flight
        assert self.ids_before(packet)[0] == packet.id, "sent again before %s" % self.to_repeat   # [MQTT-4.6.0-1]
        del self.to_repeat[packet.id]

    def ids_before(self, packet):
        """What is to be sent again before a new message. QoS 2 waits for the journal, and QoS 1 does not."""
        return [id for id, flight in self.to_repeat.items()
                if flight.qos == packet.qos or not self.broker.has_journal]

    def take_first(self, packet):
        self.end_pause(packet)
        delivery = self.find(packet)
        if delivery.is_ordered:
            assert not self.is_late(delivery), "something newer came before"
            self.last[delivery.line(self)] = delivery.number
        if packet.qos:
            assert not self.ids_before(packet), "new before what is to be sent again"
        # The broker may have sent it on an earlier connection, which broke before it arrived.
        assert not packet.dup or delivery.number < self.connection, "a first delivery with DUP"
        self.withdraw(delivery, has_come=True)
        self.newest_stamp = max(self.newest_stamp, delivery.message.stamp)
        return delivery

    def allow_repetition(self, came, qos):
        """Excuse.STORED_VALUE in excuses.py: the stored message came first, with QoS 0 or before a reconnect."""
        stored = self.broker.stored.get(came.topic, came)
        own = [one for filter, one in self.filters.items() if matches(filter, came.topic) and not one.no_local]
        if not came.stamp < stored.stamp <= self.newest_stamp:
            return
        if qos == 0 or stored.qos != 1 or not any(one.qos for one in own):
            self.paused[stored.topic, stored.payload] = stored
        else:
            self.expect_repetition(stored, self.broker.terms(stored, own))

    def expect_repetition(self, stored, terms):
        repetition = Delivery(stored, {self: terms}, False, self.broker.count())
        repetition.is_ordered = False
        self.expect(repetition)

    def end_pause(self, packet):
        """A repetition that has waited for a quiet topic can come at any step, with the subscriptions of that time."""
        stored = self.paused.get((packet.topic, packet.payload))
        if stored and packet.qos < 2 and not any(
                one.is_like(self, packet) for one in self.waiting.by_payload.get(packet.payload, ())):
            del self.paused[packet.topic, packet.payload]
            ids = sorted(packet.properties.get("subscription_identifier", ()))
            self.expect_repetition(stored, (packet.qos, packet.retain, ids))

    def find(self, packet):
        """The delivery that it is. If several look the same, the one with which the others can still be right."""
        same = self.waiting.by_payload.get(packet.payload, ())
        alike = [d for d in same if d.is_like(self, packet)]
        if not alike and self.was_v3:       # when an identifier did not tell which of two had come
            alike = [d for d in same if d.is_like(self, packet, False)]
        assert alike, "nobody owes it to %s" % self.name
        may_be_copy = any(d.filter is not None for d in alike)
        # A job is kept for last, because it may still go to another member, or come with other terms.
        found = min(alike, key=lambda d: (self.is_late(d), may_be_copy and self.is_early(d), len(d.terms) > 1,
                                          d.group is not None, self in d.later_terms, d.filter is not None,
                                          not d.must))
        # Of two queues that drop, either may have sent it, so it does not tell how far one of them is.
        is_guess = any(d.group != found.group for d in alike) and not all(d.is_certain() for d in alike)
        assert not (is_guess and found.is_ordered and self.is_late(found)), "something newer came before"
        for one in alike:               # it may have been any of them
            one.must &= found.must
            one.is_ordered &= found.is_ordered and not may_be_copy and not is_guess
            one.since = min(one.since, found.since)
            for queue in found.queues - one.queues:
                queue.add(one)
        if any(one.group != found.group for one in alike):
            found.possible_group = next(one.group for one in alike if one.group)
            if found.filter is not None:    # what is left may be the retained copy, which a newer one can replace
                self.broker.excuse(alike)
        return found

    def is_late(self, delivery):
        return delivery.is_ordered and not delivery.may_be_passed_on() and \
            delivery.number < self.last.get(delivery.line(self), 0)

    def is_early(self, delivery):
        """Others must come before it: it is rather a retained message that was sent for a new subscription."""
        return delivery.is_ordered and any(
            d.is_ordered and d.number < delivery.number and d.line(self) == delivery.line(self) and d.is_certain()
            for d in self.waiting)

    @staticmethod
    def withdraw(delivery, has_come=False):
        delivery.leave_queues(has_come)
        for session in delivery.terms:
            session.waiting.remove(delivery)

    def take_release(self, id):
        flight = self.flights.get(id)
        assert flight is not None and flight.state != SENT, "PUBREL of %s" % flight
        assert flight.connection != self.connection, "PUBREL comes twice"
        flight.state, flight.connection = RELEASED, self.connection
        return flight

    # -- what should have come

    def is_ready(self):
        """Nothing keeps the broker from sending all that waits."""
        return self.connection and len(self.flights) < self.least

    def jobs(self):
        """Those of shared groups that the client has, or has room for."""
        sent = [flight.delivery for flight in self.flights.values() if flight.qos == 1]
        return [d for d in [*sent, *(self.waiting if self.is_ready() else ())] if d.group or d.possible_group]

    def missing(self):
        """The flights that should have been sent again."""
        again = [f for f in self.flights.values() if f.connection != self.connection] if self.connection else []
        if again and sum(f.counts for f in self.flights.values()) >= self.least:
            again = [f for f in again if f.state != SENT]       # PUBREL needs no room
        return again

    def overdue(self):
        """The deliveries that should have come, unless a full queue has dropped them."""
        now = time.monotonic()          # on a busy machine a step may last until a message expires
        return [d for d in self.waiting if d.must and now < d.message.until and self.is_due(d)] \
            if self.is_ready() else []

    def is_due(self, delivery):
        """A job of a group does not wait for members that are away, unless it may have been sent to one."""
        if delivery.group and not self.is_member(delivery):
            return all(session.is_ready() for session in delivery.terms)
        return all(session.is_ready() or delivery.absent.get(session, -1) == session.left and not session.connection
                   for session in delivery.terms)

    def is_member(self, delivery):
        return delivery.group[0] in self.filters

    def forget_optional(self):
        """All is quiet: what may have come and did not will not come."""
        if not self.is_ready():
            return
        self.scanned.clear()
        for delivery in [d for d in self.waiting if not d.must and all(s.is_ready() for s in d.terms)]:
            self.withdraw(delivery)
            if delivery.group and not self.broker.members(delivery.group[0]):
                delivery.terms = {}
                self.broker.pass_on(delivery)


class Broker:
    def __init__(self, limits, has_journal=False, is_cluster=False):
        self.is_cluster, self.published_wills = is_cluster, {}
        self.node_of = {}               # by client identifier; a client always connects to the same node
        self.deserted = {}              # by filter: the jobs that outlast the last member of their group
        self.has_journal, self.is_stopping = has_journal, False
        self.has_disk_quota = has_journal and "max_queued_messages" not in limits      # which no script fills
        self.is_inflight_default = "max_inflight" not in limits
        self.limits = {"max_inflight": 32, "max_queued_messages": 1000, **limits}
        self.group_queues = {}          # by filter
        self.ended_queues = []          # those of the sessions that have ended since the last audit
        self.sessions, self.retained, self.counted = {}, {}, 0
        self.stored = {}                # like `retained`, but with the messages that have cleared a topic
        self.expired = set()            # topics whose retained message has expired; the broker still counts it
        self.maybe_gone = set()         # those that had expired at the last restart, which may have removed them
        self.ends = collections.Counter()       # of shared groups, by filter: how often the last member left
        self.timers = []                # of a time, a number that is unique, and what happens then
        self.now = 0                    # when the current step has begun; no timer of the broker's begins earlier

    def count(self):
        self.counted += 1
        return self.counted

    def after(self, seconds, function):
        """What takes longer than any script does not happen."""
        if seconds < 60:
            self.timers.append((self.now + seconds, self.count(), function))

    # -- full queues

    def get_queue_limit(self, may_use_disk):
        """A queue with fewer messages is not full. It may hold more: by default, and as the queue of a group."""
        return math.inf if self.has_disk_quota and may_use_disk else self.limits["max_queued_messages"]

    def get_group_queue(self, filter):
        if filter not in self.group_queues:
            self.group_queues[filter] = Queue(filter, lambda: self.get_queue_limit(True))
        return self.group_queues[filter]

    def take_queues(self):
        """All that the next audit concerns."""
        ended, self.ended_queues = self.ended_queues, []
        return [*ended, *self.group_queues.values(), *(session.queue for session in self.sessions.values())]

    def explain_overdue(self):
        """For each overdue delivery, the queue whose counted drop it is, or None. Those with the least choice come
        first: a job can have been dropped in several queues, and an old one at more times. A session that is not
        ready has yet to show which of its own messages it lacks, so its drops are used last."""
        overdue = {d: None for session in self.sessions.values() for d in session.overdue()}
        used = collections.Counter()
        undecided = {session.queue for session in self.sessions.values() if not session.is_ready()}
        for delivery in sorted(overdue, key=lambda d: (len(d.queues) > 1, -d.since)):
            queues = [queue for queue in delivery.queues if queue.explains(delivery) and used[queue] < queue.n_most]
            overdue[delivery] = min(queues, default=None, key=lambda queue: (
                queue in undecided, queue.name not in self.group_queues, queue.name))
            used[overdue[delivery]] += 1
        return overdue

    def missing(self):
        return [flight for session in self.sessions.values() for flight in session.missing()] + [
            delivery for delivery, queue in self.explain_overdue().items() if queue is None]

    def forget_dropped(self):
        """All is quiet, and nothing is missing."""
        for delivery, queue in self.explain_overdue().items():
            queue.n_most -= 1
            Session.withdraw(delivery)

    # -- connections

    def stop(self):
        """Wills are published, but those that the journal keeps; clients may be told of them, or be gone."""
        self.is_stopping, before = True, self.counted
        for session in self.sessions.values():
            if not (self.has_journal and session.expiry and session.will_delay):
                self.publish_will(session)
            for delivery in session.waiting:    # of a session that ends now, see pass_on()
                delivery.is_ordered &= not (delivery.group and not session.expiry)
        for queue in self.take_queues():        # nobody can read the counters any more
            n_wills = sum(delivery.number > before for delivery in queue.content)
            queue.note_drops(0, min(queue.excess(), n_wills), self.counted)
        if not self.has_journal:
            for session in self.sessions.values():
                self.excuse(session.waiting)

    def restart(self):
        """The broker has been stopped, or was killed, and runs again."""
        was_killed, self.is_stopping = not self.is_stopping, False
        if not self.has_journal:
            self.sessions, self.retained, self.expired, self.group_queues = {}, {}, set(), {}
            self.timers.clear()
            return
        self.maybe_gone = self.expired | {topic for topic, one in self.retained.items() if one.until < time.monotonic()}
        for session in list(self.sessions.values()):
            if was_killed and not session.is_durable:
                self.lose(session)
            elif session.connection:
                self.leave(session)
        for session in list(self.sessions.values()):
            session.left = self.count()         # the times begin anew
            session.newest_stamp = session.left
            self.go_on_without(session)
        for session in self.sessions.values():
            # Those who had a message of a group may have ended at the same time.
            self.excuse([delivery for delivery in session.waiting if delivery.group and not delivery.is_ordered])
            for filter in session.scanned:      # all retained messages are sent again
                session.scanned[filter] = session.filters[filter]
                for message in self.retained.values():
                    self.resend(message, session, filter, session.filters[filter], False)

    def lose(self, session):
        """It was in memory only, but the journal has its will, and the jobs that it has not acknowledged."""
        del self.sessions[session.name]
        for filter in session.filters:
            self.note_end(filter)
        self.return_jobs(session)
        for delivery in session.waiting:
            del delivery.terms[session]
            delivery.must = False
            if not delivery.terms:
                delivery.leave_queues()
        self.publish_will(session)

    def connect(self, name, node, user, version, clean, expiry, receive_maximum, will, will_delay):
        """Returns whether there was a session that goes on."""
        self.node_of[name] = node
        session = self.sessions.get(name)
        if session and session.connection:
            self.disconnect(session)
            session = self.sessions.get(name)
        if session and (clean or session.user != user):     # nobody checks user names
            self.end(session)
            session = None
        present = session is not None
        if not present:
            session = self.sessions[name] = Session(self, name, node, user)
        session.attach(self.count(), version, expiry, receive_maximum)
        session.will, session.will_delay = will, will_delay     # an older one is no longer due [MQTT-3.1.3-9]
        for filter in session.scanned:
            self.send_missed(session, filter)
        return present

    def send_missed(self, session, filter):
        """The client left while it was sent retained messages: it may get those with QoS 0 that came since.
        They have the options of the SUBSCRIBE that asked for them. A moved session knows only the last ones."""
        subscriptions = [session.scanned[filter]]
        if self.is_cluster and session.filters[filter] not in subscriptions:
            subscriptions.append(session.filters[filter])
        for subscription in subscriptions:
            for message in self.retained.values():
                if min(message.qos, subscription.qos) == 0:
                    self.resend(message, session, filter, subscription, False)

    def resend(self, message, session, filter, subscription, must):
        is_own = subscription.no_local and message.publisher == session.name    # [MQTT-3.8.3-3]
        if matches(filter, message.topic) and not is_own:
            terms = min(message.qos, subscription.qos), 1, [subscription.id] if subscription.id else []
            delivery = Delivery(message, {session: terms}, must, self.count(), None, filter)
            session.expect(delivery)
            message.resent.append(delivery)

    def disconnect(self, session, is_will_due=True):
        self.leave(session)
        if not is_will_due:
            session.will = None
        self.go_on_without(session)

    def leave(self, session):
        for job in session.jobs():
            job.n_returns += 1
        session.connection, session.left = 0, self.count()
        has_own = any(not split_share(filter)[0] for filter in session.filters)
        for delivery in session.waiting:
            # Its own messages may have taken the room for a job, which now returns: Excuse.GROUP_WITHOUT_KEY.
            delivery.is_ordered &= not (delivery.group and has_own and len(delivery.terms) > 1)
            terms = [delivery.terms[session], *delivery.later_terms.get(session, ())]
            if delivery.filter is not None or any(qos == 0 for qos, _, _ in terms):     # Excuse.QOS_0_WHILE_ABSENT
                delivery.must = False

    def go_on_without(self, session):
        """What becomes of a session whose client has left."""
        if not session.expiry:
            self.end(session)
            return
        self.after(session.expiry, self.if_still_away(session, self.end))
        if not session.will_delay:
            self.publish_will(session)
        elif session.will_delay < session.expiry:       # else the session ends before [MQTT-3.1.3-9]
            self.after(session.will_delay, self.if_still_away(session, self.publish_will))

    def if_still_away(self, session, function):
        left = session.left

        def happen():
            if session.left == left and not session.connection and self.sessions.get(session.name) is session:
                function(session)
        return happen

    def has_rival(self, will):
        """Another client's will is retained for the same topic. A restart publishes both, and either may stay."""
        return any(one.will and one.will.retain and one.will.topic == will.topic and one.name != will.publisher
                   for one in self.sessions.values())

    def publish_will(self, session):
        will, session.will = session.will, None
        if will:
            self.publish(will, is_will=True)

    def end(self, session):
        del self.sessions[session.name]
        for filter in session.filters:
            self.note_end(filter)
        self.return_jobs(session)
        for delivery in session.waiting:
            del delivery.terms[session]
            if delivery.group:
                self.pass_on(delivery)
            if not delivery.terms:
                delivery.leave_queues()
        self.ended_queues.append(session.queue)
        self.publish_will(session)

    def return_jobs(self, session):
        for flight in session.flights.values():
            delivery = flight.delivery
            if delivery.possible_group:
                delivery.group, delivery.must = delivery.possible_group, False
            if delivery.group and flight.state == SENT and flight.qos == 1:
                delivery.terms = {}
                self.pass_on(delivery)

    # -- subscriptions

    def subscribe(self, session, filter, subscription):
        is_new = filter not in session.filters
        session.filters[filter] = subscription
        session.newest_stamp = self.count()     # the client may know all stored values from now on
        group, _ = split_share(filter)
        if group:
            self.share_backlog(session, filter)
        if group or subscription.handling == 2 or (subscription.handling == 1 and not is_new):
            return
        self.excuse([delivery for delivery in session.waiting if delivery.filter == filter])
        session.scanned[filter] = subscription
        for message in self.retained.values():
            self.resend(message, session, filter, subscription, True)

    def unsubscribe(self, session, filter):
        self.excuse([delivery for delivery in session.waiting if delivery.filter == filter])
        was_there = session.filters.pop(filter, None) is not None
        session.scanned.pop(filter, None)
        self.note_end(filter)
        if was_there and not self.members(filter):      # Excuse.REMOTE_BACKLOG in excuses.py
            lacks_room = len(session.waiting) > self.limits["max_queued_messages"]      # Excuse.LARGE_BACKLOG
            for job in (one for one in session.waiting if one.group and one.group[0] == filter):
                job.may_linger = lacks_room
                job.must &= not lacks_room and self.nodes_of(job) == {session.node}
        return was_there

    def members(self, filter):
        return [session for session in self.sessions.values() if filter in session.filters]

    def nodes_of(self, job):
        """Where it may wait: at the node of its publisher, or at that of a member to which it was sent ahead."""
        return {self.node_of[job.message.publisher], *(session.node for session in job.offered)}

    def may_drop_will(self, job):
        """Excuse.MOVED_WILL in excuses.py: another node than its client's may have passed it on to a second member."""
        return job.message.is_outdated and len(job.offered) > 1 and len(self.nodes_of(job)) > 1

    def share_backlog(self, session, filter):
        """What waits for the group may go to this member, with the terms that it has now."""
        waiting = {d for other in self.sessions.values() for d in other.waiting if d.group and d.message.qos}
        waiting.update(self.deserted.pop(filter, ()))
        jobs = (d for d in waiting if d.group[0] == filter and not d.message.is_expired)
        for delivery in sorted(jobs, key=lambda d: d.number):
            terms = self.terms(delivery.message, [session.filters[filter]])
            if session in delivery.terms:
                delivery.later_terms.setdefault(session, []).append(terms)
                delivery.is_ordered &= terms[0] == delivery.terms[session][0]
            else:
                delivery.terms[session] = terms
                delivery.offered.add(session)
                delivery.must &= not self.may_drop_will(delivery)
                session.expect(delivery)

    def note_end(self, filter):
        """A group without members is no more; one that is made later is another one."""
        if split_share(filter)[0] and not self.members(filter):
            self.ends[filter] += 1

    @staticmethod
    def excuse(deliveries):
        """These need not come any more."""
        for delivery in deliveries:
            delivery.must = False

    # -- messages

    def publish(self, message, is_will=False):
        """Returns whether somebody gets it for sure."""
        if is_will:
            self.published_wills.setdefault(message.publisher, []).append(message)
        else:
            for will in self.published_wills.pop(message.publisher, []):
                will.is_outdated = self.is_cluster
                self.excuse([delivery for session in self.sessions.values() for delivery in session.waiting
                             if delivery.group and self.may_drop_will(delivery)])
        if message.expiry:
            message.until = time.monotonic() + message.expiry
            self.after(message.expiry, lambda: self.expire(message))
        if message.retain:
            message.stamp, self.stored[message.topic] = self.count(), message
            self.expired.discard(message.topic)
            self.maybe_gone.discard(message.topic)
            if message.topic in self.retained:
                self.excuse(self.retained.pop(message.topic).resent)
            if message.payload:
                self.retained[message.topic] = message
        groups, wanted = {}, False
        for session in self.sessions.values():
            plain = []
            for filter, subscription in session.filters.items():
                name, proper = split_share(filter)
                if not matches(proper, message.topic):
                    continue
                if name:
                    groups.setdefault(filter, []).append(session)
                elif not (subscription.no_local and message.publisher == session.name):   # [MQTT-3.8.3-3]
                    plain.append(subscription)
            if plain:
                wanted |= self.owe(message, {session: self.terms(message, plain)})
        for filter, members in groups.items():
            wanted |= self.owe_group(message, filter, members)
        return wanted

    def note_winner(self, message):
        """Of the retained messages that several clients have published at once, the broker has stored this one."""
        for session in self.sessions.values():      # Any of them may have got another message of the race last.
            session.paused[message.topic, message.payload] = message
        self.retained[message.topic] = self.stored[message.topic] = message

    def expire(self, message):
        """What was not sent yet is not sent any more [MQTT-3.3.2-5], and no message is dropped in its place."""
        message.is_expired = True
        if self.retained.get(message.topic) is message:
            self.expired.add(message.topic)
            del self.retained[message.topic]
        for session in self.sessions.values():
            for delivery in [d for d in session.waiting.by_payload.get(message.payload, ()) if d.message is message]:
                session.withdraw(delivery)

    @staticmethod
    def terms(message, subscriptions):
        """One copy, at the highest QoS, with all identifiers [MQTT-3.3.4-2]."""
        return (min(message.qos, max(s.qos for s in subscriptions)),
                int(message.retain and any(s.as_published for s in subscriptions)),
                sorted(s.id for s in subscriptions if s.id))

    def owe(self, message, terms, group=None):
        must = any(session.connection or qos for session, (qos, _, _) in terms.items())
        must &= not (group and self.is_stopping)
        delivery = Delivery(message, terms, must, self.count(), group)
        for session in terms:
            session.expect(delivery)
        return must

    def owe_group(self, message, filter, members):
        """Any member that has room gets it. With QoS 0, one who is connected; if nobody is, one who is away."""
        if not self.is_stopping and not message.qos:        # else they are just leaving, or it can wait
            members = [session for session in members if session.connection] or members
        return self.owe(message, {s: self.terms(message, [s.filters[filter]]) for s in members},
                        (filter, self.ends[filter]))

    def pass_on(self, delivery):
        """The session that had it, or may have had it, has ended: another member of the group gets it, if any."""
        filter, ends = delivery.group
        members = [] if delivery.message.is_expired else self.members(filter)
        for session in members:
            terms = self.terms(delivery.message, [session.filters[filter]])
            if session in delivery.terms:
                delivery.later_terms.setdefault(session, []).append(terms)
                session.waiting.remove(delivery)
            else:
                delivery.terms[session] = terms
                delivery.offered.add(session)
            delivery.must &= terms[0] == 1      # [MQTT-4.8.2-5]
            session.expect(delivery)
        if not delivery.terms and (self.is_cluster or delivery.may_linger):
            self.deserted.setdefault(filter, []).append(delivery)
        delivery.is_ordered = False
        delivery.must &= not self.may_drop_will(delivery)
        delivery.must &= bool(members) and ends == self.ends[filter]
        delivery.must &= all(qos == 1 for qos, _, _ in delivery.terms.values())
