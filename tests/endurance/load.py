# SPDX-License-Identifier: Apache-2.0
"""load.py - the clients of a long run, and the check of their messages and receipts, in memory that does not grow"""
import collections
import contextlib
import json
import random
import threading
import time

from lib import checked, packet as p
from lib.cluster import await_interest
from lib.mqtt import Closed, Conversation
from lib.tap import PATIENCE
from lib.users import PASSWORD
from lib.wait import wait_until

USER = "device"
PUBLISH_PAUSE_S, COMMAND_PAUSE_S, VISIT_PAUSE_S = 0.2, 0.5, 0.4
GRACE_S = 60 * PATIENCE     # an acknowledged message or its receipt that takes longer counts as lost
RECEIPTS = "$receipts/+/cmd/#"
OUTCOMES = {"device": "acknowledged", "sleeper": "expired", "visitor": "session_ended"}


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

    def __contains__(self, number):
        with self.lock:
            return number < self.next or number in self.ahead


def outcome_of(series):
    """The commands from one sender to one receiver are a series, such as "cmd/device-node1/backend-node2"."""
    return OUTCOMES[series.removeprefix("cmd/").partition("-")[0]]


def identify(series, number):
    return {"correlation_data": b"%s %d" % (series.encode(), number)}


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

    def client(self, name="", **how):
        """Tries until it is accepted."""
        def attempt():
            with contextlib.suppress(*checked.LOST):
                return self.open().connected(name, **how)
        return wait_until(attempt, 60, "a connection to " + self.usual.name)[0]


class Balanced:
    def open(self):
        return self.broker.open()


class Subscriber(Balanced, checked.Subscriber):
    pass


class Device(Subscriber):
    """Often connects anew, so that it soon returns to its usual node, and the open files of node1 stay comparable."""

    def take(self, packet):
        super().take(packet)
        if self.random.random() < 0.02:
            raise Closed


class Book(Subscriber):
    """Reads all receipts, and ticks off those with the expected outcome. A crash may add others."""

    def __init__(self, broker, all_series, arrived):
        super().__init__(broker, "book", 1, RECEIPTS)
        self.received, self.arrived = {series: Tally() for series in all_series}, arrived
        self.outcomes = collections.Counter()

    def take(self, packet):
        self.note(json.loads(packet.payload))
        self.connection.ack(p.PUBACK, packet.id)

    def note(self, receipt):
        (series, number), outcome = receipt["id"].split(), receipt["outcome"]
        self.outcomes[outcome] += 1
        if outcome == "acknowledged" and int(number) not in self.arrived.get(series, ()):
            self.failure = "no device has acknowledged the command of this receipt: %s" % receipt
        if outcome == outcome_of(series):
            self.received[series].append(int(number))

    def missing(self, counts):
        return ["the command %d of %s lacks the receipt `%s`" % (tally.next, series, outcome_of(series))
                for series, tally in self.received.items() if tally.next < counts[series]]


class Publisher(Balanced, checked.Publisher):
    """Reads each acknowledgement at once. Otherwise it would repeat acknowledged messages, and so hide their loss."""
    pause = PUBLISH_PAUSE_S

    def serve(self):
        for id in self.unfinished:
            self.send(id, True)
        while True:
            while self.unfinished:
                packet = self.receive(30)
                if packet.reason >= 0x80 and packet.type != p.PUBCOMP:
                    self.failure = "%s: a message is refused with 0x%02x" % (self.name, packet.reason)
                self.take(packet)
            time.sleep(self.pause)
            self.is_done = self.is_stopping
            if self.is_done or self.random.random() < 0.01:
                return      # the next connection goes to its usual node again
            id = self.next % 1000 + 1
            self.unfinished[id] = self.next
            self.next += 1
            self.send(id, False)


class Backend(Publisher):
    """Sends a command to each receiver in turn. Those for sleepers expire, and every third round is delayed."""
    pause = COMMAND_PAUSE_S

    def __init__(self, broker, name, qos, receivers):
        super().__init__(broker, name, qos)
        self.topics = ["cmd/%s/%s" % (receiver, name) for receiver in receivers]

    def send(self, id, dup):
        if self.unfinished[id] is None:
            return super().send(id, dup)
        number, i = divmod(self.unfinished[id], len(self.topics))
        topic = self.topics[i]
        expiry = {"message_expiry_interval": 1} if outcome_of(topic) == "expired" else {}
        self.connection.publish("$delayed/2/" + topic if number % 3 == 2 else topic, b"%d" % number, self.qos, id=id,
                                dup=dup, properties={**identify(topic, number), **expiry})

    def commands(self):
        return {topic: len(range(i, self.n_done, len(self.topics))) for i, topic in enumerate(self.topics)}


class Visitors(Balanced, checked.Client):
    """One client after the other, each with a new identifier, a last will, a filter and a retained message."""
    BRIEF_S, LASTING_S = 20, 600
    COMMANDS_PER_S, MOST_COMMANDS = 5, 100      # the latter for one visit
    N_NEW_TOPICS = 20

    def __init__(self, broker, name):
        super().__init__(broker, name)
        self.n_begun = self.n_done = self.n_commands = 0
        self.created = time.monotonic()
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
            self.visit(self.random.choice((0, 0, self.BRIEF_S, self.LASTING_S)))
        self.n_done += 1

    def visit(self, expiry_s):
        self.n_begun += 1
        name, began, client = "%s-%d" % (self.name, self.n_begun), time.monotonic(), self.connection
        will = p.Will("gone/%d" % self.random.randrange(20), name.encode(), 1,
                      properties={"will_delay_interval": self.random.choice((0, 5))})
        client.connect(name, clean=not expiry_s, will=will,
                       properties={"session_expiry_interval": expiry_s, "receive_maximum": 5})
        self.answer(p.CONNACK)
        client.subscribe("cmd/%s/#" % name, "gone/%d" % self.random.randrange(20), qos=1)
        self.answer(p.SUBACK)
        topic = "state/" + (name if self.random.random() < 0.2 else str(self.random.randrange(50)))
        client.publish(topic, self.random.choice((b"", b"x" * 500)), 1, retain=True,
                       properties={"message_expiry_interval": 20})
        self.answer(p.PUBACK)
        # The cache in src/route/cache.c must fill during the warm-up. It stores a topic at its second message.
        for number in range(2 * self.N_NEW_TOPICS):
            client.publish("reading/%s/%d" % (name, number // 2))
        if expiry_s == self.BRIEF_S:
            self.leave_commands(name)
        if expiry_s == self.LASTING_S:
            self.away.append((name, began))
        if self.random.random() < 0.5:
            client.send(p.disconnect(5))

    def leave_commands(self, name):
        """Sends them itself, as no receipt is promised if the session ends while they come from another node.

        It makes up for slow visits: each worker must fill its list in plugins/receipts/recent.c during the warm-up.
        """
        due = int((time.monotonic() - self.created) * self.COMMANDS_PER_S)
        numbers = range(self.n_commands, due)[:self.MOST_COMMANDS]
        for number in numbers:
            self.connection.publish("cmd/" + name, b"", 1, properties=identify(self.name, number))
        for _ in numbers:
            self.answer(p.PUBACK)
            self.n_commands += 1

    def commands(self):
        return {self.name: self.n_commands}

    def resume(self, name, began):
        """Finds the session again, and ends it."""
        self.connection.connect(name, clean=False, properties={"session_expiry_interval": self.LASTING_S})
        if not self.answer(p.CONNACK).session_present and time.monotonic() - began < self.LASTING_S:
            self.failure = "%s: its session is lost" % name
        self.away.popleft()
        self.connection.send(p.disconnect(5, 0, {"session_expiry_interval": 0}))


class Load:
    """Each node has a publisher, a persistent subscriber, a member of the shared subscription, and visitors.

    For commands, it also has a backend, a device, and the session of a sleeper, which is a device that stays offline.
    """

    def __init__(self, nodes, context, postgres):
        self.nodes, self.postgres = nodes, postgres
        self.at = at = [(Balancer(nodes, node, context), node.name) for node in nodes]
        self.publishers = [Publisher(to, "publisher-" + name, qos) for (to, name), qos in zip(at, (1, 2, 1))]
        self.visitors = [Visitors(to, "visitor-" + name) for to, name in at]
        subscribers = [Subscriber(to, "subscriber-" + name, qos) for (to, name), qos in zip(at, (1, 1, 2))]
        members = [Subscriber(to, "member-" + name, 1, "$share/pool/t/+") for to, name in at]
        devices = [Device(to, "device-" + name, 2, "cmd/device-%s/+" % name) for to, name in at]
        receivers = [kind + name for kind in ("device-", "sleeper-") for _, name in at]
        self.backends = [Backend(to, "backend-" + name, qos, receivers) for (to, name), qos in zip(at, (1, 2, 1))]
        self.senders = self.publishers + self.backends
        self.tallies = {place: {"t/" + one.name: Tally() for one in self.publishers}
                        for place in ("PostgreSQL", "the shared subscription", *(one.name for one in subscribers))}
        for one in devices:
            self.tallies[one.name] = {"cmd/%s/%s" % (one.name, backend.name): Tally() for backend in self.backends}
        for one in subscribers + members + devices:
            one.received = self.tallies["the shared subscription" if one in members else one.name]
        arrived = {series: tally for one in devices for series, tally in one.received.items()}
        self.book = Book(at[1][0], self.commands(), arrived)
        self.readers = subscribers + members + devices + [self.book]
        self.clients = self.readers + self.senders + self.visitors
        self.due = collections.deque()      # a deadline, and how many messages of each topic must have arrived by then

    def start(self):
        for one in self.readers:
            one.start()
        wait_until(lambda: all(one.is_subscribed for one in self.readers), 60, "the subscriptions")
        wait_until(lambda: any(line.get("queueing") for node in self.nodes for line in node.answer("exports")), 60,
                   "the export")
        for to, name in self.at:
            sleeper = to.client("sleeper-" + name, properties={"session_expiry_interval": 0xFFFFFFFF})
            sleeper.subscribed("cmd/sleeper-%s/+" % name, qos=1)
            sleeper.disconnect()
        self.await_filters()
        for one in self.senders + self.visitors:
            one.start()
        self.await_progress()

    def await_filters(self):
        """SUBACK does not wait for a slow node. But a node that knows a later filter also knows the earlier ones."""
        clients = {name: to.client() for to, name in self.at}
        for to, name in self.at:
            last = to.client()
            last.subscribed("state/" + name)
            for other in clients.values():
                await_interest(other, "state/" + name)
            last.drop()
        for one in clients.values():
            one.drop()

    def stop(self):
        for one in self.senders:
            one.is_stopping = True
        for one in self.readers + self.visitors:
            one.is_done = True

    def totals(self):
        return {"messages": sum(one.n_done for one in self.publishers),
                "connects": sum(one.n_done for one in self.visitors),
                "commands": sum(self.commands().values()), "receipts": sum(dict(self.book.outcomes).values())}

    def least_totals(self, seconds):
        """A quarter of what the pauses allow."""
        rates = {"messages": 1 / PUBLISH_PAUSE_S, "connects": 1 / VISIT_PAUSE_S,
                 "commands": 1 / COMMAND_PAUSE_S + Visitors.COMMANDS_PER_S}
        return {what: int(len(self.nodes) * seconds * rate / 4) for what, rate in rates.items()}

    def commands(self):
        return {series: n for one in self.backends + self.visitors for series, n in one.commands().items()}

    def acknowledged(self):
        return {"t/" + one.name: one.n_done for one in self.publishers} | self.commands()

    def missing(self, counts):
        return ["%s lacks the acknowledged message %d of %s" % (place, tally.next, topic)
                for place, tallies in self.tallies.items() for topic, tally in tallies.items()
                if tally.next < counts[topic]] + self.book.missing(counts)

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
        before = {one: one.n_done for one in self.senders + self.visitors}

        def stuck():
            return [one.name for one, n in before.items() if one.n_done == n and not one.failure]
        wait_until(lambda: not stuck(), 60, lambda: "an answer for %s" % stuck())

    def finish(self):
        for one in self.senders:
            one.is_stopping = True
        for one in self.visitors:
            one.is_done = True
        wait_until(lambda: not any(one.is_alive() for one in self.senders + self.visitors), 60,
                   "the last acknowledgements")
        self.check()
        while self.missing(self.acknowledged()):
            time.sleep(0.5)
            self.check()
