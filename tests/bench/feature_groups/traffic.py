# SPDX-License-Identifier: Apache-2.0
"""traffic.py - the inputs of ./dev bench --features, and steps that send and count many of them"""
import json
import random
import select
import string

from lib import control, emqx, packet as p
from lib.daemon import Daemon
from lib.mqtt import DEADLINE, Conversation
from lib.tap import PATIENCE
from lib.web import TOKEN

LASTING = {"clean": False, "properties": {"session_expiry_interval": 86400}}
VARIANTS = 1000         # of topics and payloads


class Inputs:
    """The names, topics and payloads of a seed. Device i publishes to ROOT/SITE/NAME/LEAF."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.root, self.kind, self.leaf, self.member = (self.make_word() + str(i) for i in range(4))
        self.members = [self.make_word() + "_%d" % i for i in range(self.random.randint(5, 9))]
        self.n_sites, self.step = self.random.randint(20, 60), self.random.randrange(1 << 20, 1 << 30) | 1
        self.all = self.root + "/#"
        self.payloads = [json.dumps({self.member: i % 100, "id": self.name(i), **{
            member: round(self.random.uniform(0, 999), 2) for member in self.members}}) for i in range(VARIANTS)]

    def make_word(self):
        return "".join(self.random.choices(string.ascii_lowercase, k=self.random.randint(3, 8)))

    def name(self, i):
        return "%s-%08x" % (self.kind, i * self.step % (1 << 32))

    def branch(self, i):
        return "%s/s%d/%s" % (self.root, i % self.n_sites, self.name(i))

    def topic(self, i):
        return "%s/%s" % (self.branch(i), self.leaf)

    def payload(self, i):
        return self.payloads[i % VARIANTS]

    def packet(self, i, topic, **how):
        return p.publish(5, topic, self.payload(i).encode(), 1, i % 65535 + 1, **how)

    def packets(self, n, n_topics=VARIANTS, prefix="", **how):
        return [self.packet(i, prefix + self.topic(i % n_topics), **how) for i in range(n)]

    def body(self, i, **members):
        """The same message for the HTTP API."""
        return {"topic": self.topic(i), "payload": self.payload(i), "qos": 1, **members}


def dial(broker):
    """The conversation does not know its daemon, so it never waits until that is idle."""
    return Conversation(broker.addresses[0] if isinstance(broker, Daemon) else ("127.0.0.1", broker.port))


def connect(broker, name, *filters, **how):
    client = dial(broker).connected(name, **how)
    if filters:
        client.subscribed(*filters, qos=1)
    return client


def receive(clients, count):
    """Returns so many messages, which the clients get together and acknowledge."""
    sockets, by_descriptor, messages = select.poll(), {one.socket.fileno(): one for one in clients}, []
    for descriptor in by_descriptor:
        sockets.register(descriptor, select.POLLIN)
    while len(messages) < count:
        ready = [one for one in clients if one.unread] or [
            by_descriptor[descriptor] for descriptor, _ in sockets.poll(1000 * DEADLINE * PATIENCE)]
        assert ready, "%d of %d messages have arrived" % (len(messages), count)
        for client in ready:
            part = [client.expect(p.PUBLISH)]
            while client.unread:
                part.append(client.expect(p.PUBLISH))
            client.send(b"".join(p.ack(p.PUBACK, 5, one.id) for one in part if one.qos))
            messages += part
    assert len(messages) == count, "%d messages have arrived instead of %d" % (len(messages), count)
    return messages


def expect_no_more(clients):
    for client in clients:
        client.pinged()


def pump(publishers, packets, subscribers=(), burst=100, copies=1):
    """In each round every publisher sends a burst. The next round begins when all is acknowledged and received."""
    for first in range(0, len(packets), burst * len(publishers)):
        parts = [packets[first + i * burst:first + (i + 1) * burst] for i in range(len(publishers))]
        for client, part in zip(publishers, parts):
            client.send(b"".join(part))
        if subscribers:
            receive(subscribers, copies * sum(map(len, parts)))
        for client, part in zip(publishers, parts):
            for _ in part:
                assert client.expect(p.PUBACK).reason < 0x80, "a message was refused"


def ask(broker, command, **arguments):
    """At the control socket. The answer must be a success."""
    lines = control.ask(broker, command, **arguments)
    assert all(line["type"] != "error" for line in lines), lines[-3:]
    return lines


def ctl(broker, *words):
    """The lines that vibemqctl prints."""
    return control.vibemqctl(broker, *words).splitlines()


def ctl_json(broker, *words):
    return [json.loads(line) for line in ctl(broker, "--json", *words)]


def open_http(run, broker):
    """A connection that stays open between requests."""
    connection = emqx.connect(broker)
    run.callback(connection.close)
    return connection


def send(connection, path, body=None, method=None):
    return emqx.send(connection, method or ("POST" if body else "GET"), path, body, "Bearer " + TOKEN)


def read_answer(connection):
    answer = connection.getresponse()
    body = answer.read()
    assert answer.status < 300, (answer.status, body[:300])
    return body


def fetch(connection, *request):
    return read_answer(send(connection, *request))


def call(connection, command, body=None):
    """Returns the items of an answer of /api/v1."""
    return json.loads(fetch(connection, "/api/v1/" + command, body))["items"]
