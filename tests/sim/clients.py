# SPDX-License-Identifier: Apache-2.0
"""clients.py - simulated clients of MQTT 5.0, which reconnect, resend, and tell the ledger what they see"""
import collections
import itertools
import math

from lib import packet as p
from sim.ledger import Ledger, Subscription
from sim.network import CLIENT_PORT, CLIENTS, End

CONNECT_TIMEOUT = 4000
WINDOW = 20
WORK = 100      # the time that a SlowClient takes for a message


class Connection(End):
    def __init__(self, client, host):
        super().__init__(client.world.network, CLIENTS, host)
        self.client, self.unread = client, b""
        self.dial(CLIENT_PORT)

    def write(self, packet):
        self.send(self.other.on_bytes, packet)

    def on_open(self):
        client = self.client
        if client.connection is self:
            self.write(p.connect(5, client.name, client.is_clean, properties=client.properties))

    def on_bytes(self, got):
        self.unread += got
        while self.client.connection is self and len(self.unread) >= 2:
            start = next((i for i, byte in enumerate(self.unread[1:5], 2) if byte < 128), 5)
            end = start + sum((byte & 127) << 7 * i for i, byte in enumerate(self.unread[1:start]))
            if len(self.unread) < end:
                return
            packet, self.unread = p.decode(5, self.unread[0], self.unread[start:end]), self.unread[end:]
            self.client.on_packet(packet)

    def on_end(self):
        if self.other:
            self.send(self.other.on_reset)
        if self.client.connection is self:
            self.client.retry()

    on_reset = on_end


class Client:
    """It publishes and subscribes with one QoS. A member of a group has only shared subscriptions."""

    def __init__(self, world, ledger, name, qos, is_clean, group=None, home=None):
        self.world, self.ledger = world, ledger
        self.name, self.qos, self.is_clean = name, qos, is_clean
        self.share = group and "$share/" + group
        self.properties = {"session_expiry_interval": 0 if is_clean else 86400}
        self.connection, self.is_online, self.has_quit = None, False, False
        self.home = home            # the only node that it dials
        self.node = None            # that it has dialled last
        self.awaited = None         # a node that it dials until that lets it in
        self.ids, self.n_sessions = itertools.count(1), 0
        self.on_message = self.on_online = lambda *_: None
        self.subscriptions = {}     # by filter
        self.asked = {}             # by packet identifier: a subscription, and what follows its SUBACK
        self.in_flight = {}         # by packet identifier
        self.unreleased = set()
        self.connect()

    def note(self, text, *arguments):
        self.world.note("%s: " + text, self.name, *arguments)

    def reader(self):
        return self.share or "%s.%d" % (self.name, self.n_sessions)

    # -- the connection

    def connect(self):
        nodes = [node for node in self.world.nodes if node.state != "down"]
        if nodes and not self.has_quit:
            self.node = self.home or self.awaited or self.world.random.choice(nodes)
            self.connection = Connection(self, self.node.host)
            self.note("dials %s", self.node.name)
            self.world.after(CONNECT_TIMEOUT, self.give_up, self.connection)

    def give_up(self, connection):
        if self.connection is connection and not self.is_online:
            self.leave(0)

    def retry(self):
        self.leave(10 if self.awaited else self.world.random.randrange(20, 600))

    def leave(self, pause, closes=True):
        """After the pause it connects to any node. With None, it stays away until connect()."""
        self.note("leaves node%d", self.connection.far_host)
        if closes and self.connection.other:
            self.connection.send(self.connection.other.on_end)
        self.connection, self.is_online = None, False
        self.asked.clear()
        self.subscriptions = {key: one for key, one in self.subscriptions.items() if one.granted < math.inf}
        if self.is_clean:
            self.end_session()
        if pause is not None:
            self.world.after(pause, self.connect)

    def quit(self):
        """It never connects again."""
        self.has_quit = True
        if self.connection:
            self.leave(None)

    def end_session(self):
        for subscription in self.subscriptions.values():
            subscription.ended = self.world.now
        self.subscriptions, self.in_flight, self.unreleased = {}, {}, set()

    def on_connack(self, packet):
        self.is_online, self.awaited = True, None
        if not packet.session_present:
            if self.n_sessions and not self.is_clean:
                self.ledger.faults.append("session lost: " + self.name)
            self.end_session()
        if not packet.session_present or not self.n_sessions:
            self.n_sessions += 1
        for id in self.in_flight:
            self.transmit(id)
        self.on_online()

    # -- what the story makes it do; nothing while it is offline

    def publish(self, topic, size=0, expiry=None, retain=False):
        if self.is_online and len(self.in_flight) < WINDOW:
            id = next(self.ids)
            self.in_flight[id] = self.ledger.add_message(topic, self.qos, self.world.now, size, expiry)
            self.in_flight[id].retain = retain
            self.transmit(id)

    def transmit(self, id):
        message = self.in_flight[id]
        if message.acknowledged < math.inf:
            self.connection.write(p.ack(p.PUBREL, 5, id))
            return
        self.note("sends message %d to %s, id %d", message.number, message.topic, id)
        self.connection.write(p.publish(5, message.topic, message.payload(), self.qos, id, dup=bool(message.ways),
                                        retain=message.retain, properties=self.describe(message)))
        message.ways.append((self.connection.far_host, self.connection))

    def describe(self, message):
        """The properties of its PUBLISH."""
        return {"message_expiry_interval": message.expiry // 1000} if message.expiry else {}

    def spell(self, filter):
        return self.share + "/" + filter if self.share else filter

    def subscribe(self, filter, then=lambda: None, waits=True):
        if self.is_online and filter not in self.subscriptions:
            id = next(self.ids)
            one = Subscription(self.reader(), filter, self.connection.far_host, self.world.now, is_trusted=not waits)
            one.n_earlier = len(self.ledger.messages)
            self.ledger.subscriptions.append(one)
            self.subscriptions[filter], self.asked[id] = one, (one, then)
            self.note("subscribes to %s, id %d", filter, id)
            self.connection.write(p.subscribe(5, id, (self.spell(filter), self.qos)))
            if not waits:
                then()

    def unsubscribe(self, filter):
        if self.is_online and filter in self.subscriptions:
            self.subscriptions.pop(filter).ended = self.world.now
            self.note("unsubscribes from %s", filter)
            self.connection.write(p.unsubscribe(5, next(self.ids), self.spell(filter)))

    # -- what the broker sends

    def on_packet(self, packet):
        if packet.type == p.PUBLISH:
            self.on_publish(packet)
            return
        reason = packet.reasons[0] if packet.type in (p.SUBACK, p.UNSUBACK) else packet.reason
        self.note("%s 0x%02x, id %s", p.NAMES[packet.type], reason, getattr(packet, "id", "none"))
        if packet.type in (p.CONNACK, p.DISCONNECT) and reason >= 0x80:
            self.retry()
        elif packet.type == p.CONNACK:
            self.on_connack(packet)
        elif packet.type == p.PUBCOMP:
            del self.in_flight[packet.id]
        elif packet.type == p.PUBREL:
            self.unreleased.discard(packet.id)
            self.connection.write(p.ack(p.PUBCOMP, 5, packet.id))
        elif reason >= 0x80:
            self.ledger.faults.append("refused: %s got %s" % (self.name, packet))
        elif packet.type == p.PUBACK:
            self.in_flight.pop(packet.id).acknowledged = self.world.now
        elif packet.type == p.PUBREC:
            self.in_flight[packet.id].acknowledged = self.world.now
            self.transmit(packet.id)
        elif packet.type == p.SUBACK:
            subscription, then = self.asked.pop(packet.id)
            subscription.granted = self.world.now
            if not subscription.is_trusted:
                subscription.n_earlier = len(self.ledger.messages)
                then()

    def on_publish(self, packet):
        message = self.ledger.messages[int(packet.payload.partition(b" ")[0])]
        assert packet.payload == message.payload(), "%s got a damaged %s" % (self.name, message)
        assert (packet.topic, packet.qos) == (message.topic, min(self.qos, message.qos)), (self.name, packet)
        self.note("gets message %d, id %d%s", message.number, packet.id, ", DUP" * packet.dup)
        self.connection.write(p.ack(p.PUBREC if packet.qos == 2 else p.PUBACK, 5, packet.id))
        if packet.qos == 2:
            if packet.id in self.unreleased:
                return
            self.unreleased.add(packet.id)
        self.ledger.receive(self.reader(), message, packet.qos, self.world.now)
        self.on_message(message)


class SlowClient(Client):
    busy_until = 0

    def on_publish(self, packet):
        connection, self.busy_until = self.connection, max(self.busy_until, self.world.now) + WORK
        self.world.at(self.busy_until, lambda: self.connection is connection and Client.on_publish(self, packet))


class QuietClient:
    """A publisher at the node `source` and a connected, persistent subscriber at `target`, with their own topic.

    It has its own ledger, so it adds nothing to that of a story. The constructor returns when it has subscribed.
    Only with QoS 2 does each delivery wait for the journal.
    """

    def __init__(self, world, source, target, name="quiet", interval=500, size=100, qos=2):
        self.world, self.topic, self.interval, self.size = world, name + "/readings", interval, size
        self.ledger, self.is_over = Ledger(), False
        self.unsent, self.due = collections.deque(), {}     # when a message should have been sent
        self.publisher = Client(world, self.ledger, name + "-publisher", qos, False, home=source)
        self.subscriber = reader = Client(world, self.ledger, name + "-subscriber", qos, False, home=target)
        reader.on_online = lambda: reader.subscribe(self.topic)
        assert world.run_until(lambda: self.publisher.is_online and reader.subscriptions and not reader.asked,
                               60000, 50), name + " cannot subscribe"
        self.act()

    def act(self):
        if not self.is_over:
            self.unsent.append(self.world.now)
        while self.unsent and self.publisher.is_online and len(self.publisher.in_flight) < WINDOW:
            self.publisher.publish(self.topic, self.size)
            self.due[self.ledger.messages[-1]] = self.unsent.popleft()
        if self.unsent or not self.is_over:
            self.world.after(self.interval, self.act)

    def stop(self):
        self.is_over = True

    def longest_delay(self, since=0):
        """Of the messages that were due at `since` or later. One that has not arrived counts until now."""
        assert not self.ledger.faults, self.ledger.faults
        now, arrived = self.world.now, self.ledger.received[self.subscriber.reader()]
        return max([arrived.get(message, now) - due for message, due in self.due.items() if due >= since] +
                   [now - due for due in self.unsent if due >= since])
