# SPDX-License-Identifier: Apache-2.0
"""load.py - the clients of a long run, and the check of their messages, in memory that does not grow"""
import collections
import random
import threading
import time

from lib import checked, packet as p
from lib.cluster import await_filters
from lib.mqtt import Closed, Conversation
from lib.tap import PATIENCE
from lib.users import PASSWORD
from lib.wait import wait_until

USER = "device"
PUBLISH_PAUSE_S, VISIT_PAUSE_S = 0.2, 0.4
GRACE_S = 60 * PATIENCE     # an acknowledged message that takes longer counts as lost


class Tally:
    """The numbers that have arrived from one publisher, in any order: all below `next`, and those in `ahead`."""

    def __init__(self):
        self.next, self.ahead, self.lock = 0, set(), threading.Lock()

    def append(self, number):
        with self.lock:
            if number >= self.next:
                self.ahead.add(number)
            while self.next in self.ahead:
                self.ahead.remove(self.next)
                self.next += 1


class Login(Conversation):
    def connect(self, client_id="", **how):
        super().connect(client_id, username=USER, password=PASSWORD, **how)


class Balancer:
    """Connects with TLS to the client's usual node, or to any node while that one is away."""

    def __init__(self, nodes, usual, context):
        self.nodes, self.usual, self.context = nodes, usual, context

    def open(self):
        time.sleep(0.05)
        node = self.usual if self.usual.is_running() and self.usual.is_open else random.choice(self.nodes)
        connection = Login(node.client_address())
        connection.socket = self.context.wrap_socket(connection.socket, server_hostname="localhost")
        return connection


class Balanced:
    def open(self):
        return self.broker.open()


class Subscriber(Balanced, checked.Subscriber):
    pass


class Publisher(Balanced, checked.Publisher):
    """Reads each acknowledgement at once. Otherwise it would repeat acknowledged messages, and so hide their loss."""

    def serve(self):
        for id in self.unfinished:
            self.send(id, True)
        while True:
            while self.unfinished:
                packet = self.receive(30)
                if packet.reason >= 0x80 and packet.type != p.PUBCOMP:
                    self.failure = "%s: a message is refused with 0x%02x" % (self.name, packet.reason)
                self.take(packet)
            time.sleep(PUBLISH_PAUSE_S)
            self.is_done = self.is_stopping
            if self.is_done or self.random.random() < 0.01:
                return      # the next connection goes to its usual node again
            id = self.next % 1000 + 1
            self.unfinished[id] = self.next
            self.next += 1
            self.send(id, False)


class Visitors(Balanced, checked.Client):
    """One client after the other, each with a new identifier, a last will, a filter and a retained message."""
    LASTING_S = 600

    def __init__(self, broker, name):
        super().__init__(broker, name)
        self.n_begun = self.n_done = 0
        self.away = collections.deque()     # the identifiers of the sessions to resume, each with a time before it left

    def connect(self):
        time.sleep(VISIT_PAUSE_S)
        self.connection = self.open()

    def answer(self, kind):
        while (packet := self.receive(30)).type != kind:
            pass
        if kind != p.SUBACK and packet.reason >= 0x80:
            raise Closed
        return packet

    def serve(self):
        if len(self.away) > 5:
            self.resume(*self.away[0])
        else:
            self.visit(self.random.choice((0, 0, 20, self.LASTING_S)))
        self.n_done += 1

    def visit(self, expiry_s):
        self.n_begun += 1
        name, began, client = "%s-%d" % (self.name, self.n_begun), time.monotonic(), self.connection
        will = p.Will("gone/%d" % self.random.randrange(20), name.encode(), 1,
                      properties={"will_delay_interval": self.random.choice((0, 5))})
        client.connect(name, clean=not expiry_s, will=will, properties={"session_expiry_interval": expiry_s})
        self.answer(p.CONNACK)
        client.subscribe("to/%s/#" % name, "gone/%d" % self.random.randrange(20), qos=1)
        self.answer(p.SUBACK)
        topic = "state/" + (name if self.random.random() < 0.2 else str(self.random.randrange(50)))
        client.publish(topic, self.random.choice((b"", b"x" * 500)), 1, retain=True,
                       properties={"message_expiry_interval": 20})
        self.answer(p.PUBACK)
        if expiry_s == self.LASTING_S:
            self.away.append((name, began))
        if self.random.random() < 0.5:
            client.send(p.disconnect(5))

    def resume(self, name, began):
        """Finds the session again, and ends it."""
        self.connection.connect(name, clean=False, properties={"session_expiry_interval": self.LASTING_S})
        if not self.answer(p.CONNACK).session_present and time.monotonic() - began < self.LASTING_S:
            self.failure = "%s: its session is lost" % name
        self.away.popleft()
        self.connection.send(p.disconnect(5, 0, {"session_expiry_interval": 0}))


class Load:
    """Each node has a publisher, a persistent subscriber, a member of the shared subscription, and visitors."""

    def __init__(self, nodes, context, postgres):
        self.nodes, self.postgres = nodes, postgres
        at = [(Balancer(nodes, node, context), node.name) for node in nodes]
        self.publishers = [Publisher(to, "publisher-" + name, qos) for (to, name), qos in zip(at, (1, 2, 1))]
        self.visitors = [Visitors(to, "visitor-" + name) for to, name in at]
        subscribers = [Subscriber(to, "subscriber-" + name, qos) for (to, name), qos in zip(at, (1, 1, 2))]
        members = [Subscriber(to, "member-" + name, 1, "$share/pool/t/+") for to, name in at]
        self.readers = subscribers + members
        self.clients = self.readers + self.publishers + self.visitors
        self.tallies = {place: {"t/" + one.name: Tally() for one in self.publishers}
                        for place in ("PostgreSQL", "the shared subscription", *(one.name for one in subscribers))}
        for one in self.readers:
            one.received = self.tallies["the shared subscription" if one in members else one.name]
        self.due = collections.deque()      # a deadline, and how many messages of each topic must have arrived by then

    def start(self):
        for one in self.readers:
            one.start()
        wait_until(lambda: all(one.is_subscribed for one in self.readers), 60, "the subscriptions")
        wait_until(lambda: any(line.get("queueing") for node in self.nodes for line in node.answer("exports")), 60,
                   "the export")
        await_filters(self.nodes)
        for one in self.publishers + self.visitors:
            one.start()

    def stop(self):
        for one in self.publishers:
            one.is_stopping = True
        for one in self.readers + self.visitors:
            one.is_done = True

    def totals(self):
        return {"messages": sum(one.n_done for one in self.publishers),
                "connects": sum(one.n_done for one in self.visitors)}

    def least_totals(self, seconds):
        """A quarter of what the pauses allow."""
        return {"messages": int(len(self.publishers) * seconds / PUBLISH_PAUSE_S / 4),
                "connects": int(len(self.visitors) * seconds / VISIT_PAUSE_S / 4)}

    def acknowledged(self):
        return {"t/" + one.name: one.n_done for one in self.publishers}

    def missing(self, counts):
        return ["%s lacks the acknowledged message %d of %s" % (place, tally.next, topic)
                for place, tallies in self.tallies.items() for topic, tally in tallies.items()
                if tally.next < counts[topic]]

    def check(self):
        """Also empties the table."""
        for one in self.clients:
            assert one.failure is None, one.failure
            assert one.is_alive() or one.is_done, "%s has ended" % one.name
        now = time.monotonic()
        if self.postgres.sql("SELECT to_regclass('out')")[0][0]:
            for topic, number in self.postgres.sql("DELETE FROM out RETURNING topic, number"):
                self.tallies["PostgreSQL"][topic].append(number)
        self.due.append((now + GRACE_S, self.acknowledged()))
        while self.due[0][0] < now:
            lost = self.missing(self.due.popleft()[1])
            assert not lost, "\n".join(lost)

    def await_progress(self):
        """The totals alone would not show a client that is stuck."""
        before = {one: one.n_done for one in self.publishers + self.visitors}

        def stuck():
            return [one.name for one, n in before.items() if one.n_done == n and not one.failure]
        wait_until(lambda: not stuck(), 60, lambda: "an answer for %s" % stuck())

    def finish(self):
        for one in self.publishers:
            one.is_stopping = True
        wait_until(lambda: all(one.is_done or one.failure for one in self.publishers), 60, "the last acknowledgements")
        self.check()
        while self.missing(self.acknowledged()):
            time.sleep(0.5)
            self.check()
