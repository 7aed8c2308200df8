# SPDX-License-Identifier: Apache-2.0
"""client.py - a connection that a script plays on, and what it hears held against the model"""
import collections
import socket
import struct

from lib import faults, packet as p
from lib.mqtt import describe
from lib.tap import PATIENCE

DEADLINE = 10 * PATIENCE


class Closed(Exception):
    """The broker ended the connection."""


class Wire:
    """Packets over a blocking socket."""

    def __init__(self, address, version):
        faults.hand_out_messages()
        self.version, self.unread = version, b""
        self.socket = socket.create_connection(address)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # The kernel's own time-out takes one system call, Python's takes two.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", int(DEADLINE), 0))

    def send(self, data):
        try:
            self.socket.sendall(data)
        except ConnectionError:
            pass        # reading tells why

    def read(self, most=1 << 18):
        try:
            more = self.socket.recv(most)
        except BlockingIOError:
            raise AssertionError("silence; unread: %s" % self.unread[:200].hex()) from None
        except ConnectionError:
            more = b""
        if not more:
            assert not self.unread, "closed within a packet: %s" % self.unread[:200].hex()
            raise Closed
        return more

    def receive(self):
        """The packets that the next read completes."""
        data, at, packets = self.unread + self.read(), 0, []
        while (found := self.split(data, at)) is not None:
            body, end = found
            try:
                packets.append(p.decode(self.version, data[at], data[body:end]))
            except (AssertionError, IndexError, UnicodeDecodeError) as error:
                raise AssertionError("not MQTT: %s in %s" % (error, data[at:at + 200].hex())) from None
            at = end
        self.unread = data[at:]
        return packets

    @staticmethod
    def split(data, at):
        """Where the body of the packet begins and ends; None: it is not complete."""
        length = shift = 0
        for i in range(at + 1, min(at + 5, len(data))):
            length |= (data[i] & 0x7F) << shift
            shift += 7
            if data[i] < 0x80:
                return (i + 1, i + 1 + length) if i + 1 + length <= len(data) else None
        assert len(data) < at + 5, "not MQTT: %s" % data[at:at + 200].hex()
        return None

    def close(self):
        self.socket.close()

    def reset(self):
        """Ends with RST instead of FIN."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.close()


class Client:
    """One connection of a client, from CONNECT to its end."""

    def __init__(self, name, address, version, note):
        self.name, self.version, self.note = name, version, note
        self.wire, self.session = Wire(address, version), None
        self.expected = collections.defaultdict(collections.deque)      # by type: what answers may be
        self.connack, self.goodbye = None, None
        self.alias_maximum, self.aliases = 0, {}        # the broker's
        self.known = {}                                 # the client's own

    def send(self, data):
        self.note("%s -> %s", self.name, data[:100].hex())
        self.wire.send(data)

    def expect(self, kind, id=None, *reasons):
        self.expected[kind].append((id, reasons))

    def hear(self, packet):
        self.note("%s <- %s", self.name, packet)
        assert self.goodbye is None, "%s after DISCONNECT" % p.NAMES[packet.type]
        if packet.type == p.PUBLISH:
            self.name_topic(packet)
            assert self.connack, "PUBLISH before CONNACK"        # [MQTT-3.2.0-1]
            self.session.take_publish(packet)
        elif packet.type == p.PUBREL:
            self.session.take_release(packet.id)
        elif packet.type == p.DISCONNECT:
            self.goodbye = packet.reason
        else:
            self.hear_answer(packet)

    def hear_answer(self, packet):
        assert self.expected[packet.type], "nobody asked for it"
        id, reasons = self.expected[packet.type].popleft()
        assert id == getattr(packet, "id", None), "the answer to packet %s was next" % id
        if packet.type in (p.SUBACK, p.UNSUBACK):
            assert packet.reasons == list(reasons), "%s is right" % (reasons,)
        elif reasons:
            assert packet.reason in reasons, "one of %s is right" % (reasons,)
        if packet.type == p.CONNACK:
            self.connack = packet

    def name_topic(self, packet):
        alias = packet.properties.pop("topic_alias", None)
        if alias is not None:
            assert 1 <= alias <= self.alias_maximum, "an alias beyond Topic Alias Maximum"     # [MQTT-3.1.2-26]
            packet.topic = self.aliases[alias] = packet.topic or self.aliases.get(alias)
        assert packet.topic, "an alias that stands for nothing"

    def receive(self):
        for packet in self.wire.receive():
            try:
                self.hear(packet)
            except AssertionError as error:
                raise AssertionError("%s is sent %s: %s" % (self.name, describe(packet), error)) from None

    def ping(self):
        self.expect(p.PINGRESP)
        self.wire.send(p.PINGREQ_BYTES)

    def await_answers(self):
        try:
            while any(self.expected.values()):
                self.receive()
        except Closed:
            raise AssertionError("%s: the broker closes the connection, DISCONNECT %s" % (
                self.name, self.goodbye and hex(self.goodbye))) from None

    def await_end(self, *reasons):
        """Everything until the broker closes, which has to say why to a client of MQTT 5."""
        try:
            while True:
                self.receive()
        except Closed:
            pass
        self.wire.close()
        if reasons and self.version == 5:
            assert self.goodbye in reasons, "%s: DISCONNECT %s, one of %s is right" % (self.name, self.goodbye, reasons)
