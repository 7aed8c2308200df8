# SPDX-License-Identifier: Apache-2.0
"""mqtt.py - an MQTT client for tests, which controls each packet

subscribe(), publish() and other verbs only send a packet. subscribed(), published() and other participles also
check the broker's answer. expect() receives the next packet and checks it. Nothing is sent automatically, not
even an acknowledgement.

A conversation that knows its daemon waits until that is idle (idle.py) where a test would otherwise race with a worker:
after drop(), before expect_quiet(), and before it sends something if another conversation has just published().
"""
import socket
import time

from lib import faults, packet as p
from lib.tap import PATIENCE

DEADLINE = 20.0     # no test waits for so long on a machine that has time
NOT_CLOSED = "expected the end of the connection, received %s"


class Closed(Exception):
    """The broker ended the connection."""


def connect_to(address):
    """Returns a connected socket. A text is the path of a Unix socket."""
    if isinstance(address, str):
        connected = socket.socket(socket.AF_UNIX)
        connected.connect(address)
    else:
        connected = socket.create_connection(address, DEADLINE * PATIENCE)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connected


class Conversation:
    def __init__(self, address, version=5, daemon=None):
        self.version, self.daemon = version, daemon
        self.socket = connect_to(address)
        self.unread = b""
        self.next_id = 0
        self.connack = None

    # -- bytes and packets

    def send(self, data):
        if self.daemon is not None:
            self.daemon.await_deliveries(self)
        self.send_at_once(data)

    def send_at_once(self, data):
        self.socket.settimeout(DEADLINE * PATIENCE)
        self.socket.sendall(data)

    def fill(self, n, deadline):
        while len(self.unread) < n:
            left = deadline - time.monotonic()
            if left <= 0:
                raise AssertionError("the broker sent nothing more in time; unread: %s" % self.unread.hex())
            self.socket.settimeout(left)
            try:
                more = self.socket.recv(1 << 16)
            except TimeoutError:
                continue
            except ConnectionError:
                more = b""
            if not more:
                assert not self.unread, "closed within a packet: %s" % self.unread.hex()
                raise Closed
            self.unread += more

    def receive(self, timeout=DEADLINE):
        """Returns the next packet. Raises Closed if the broker has closed the connection."""
        faults.hand_out_messages()
        return self.next_packet(timeout)

    def next_packet(self, timeout):
        deadline = time.monotonic() + timeout * PATIENCE
        at = 1
        self.fill(2, deadline)
        while self.unread[at] >= 0x80:
            at += 1
            self.fill(at + 1, deadline)
        length = p.Reader(self.unread[1:at + 1]).varint()
        self.fill(at + 1 + length, deadline)
        first, body = self.unread[0], self.unread[at + 1:at + 1 + length]
        self.unread = self.unread[at + 1 + length:]
        try:
            return p.decode(self.version, first, body)
        except AssertionError as error:
            raise AssertionError("%s in %02x %s" % (error, first, body[:200].hex())) from None

    def next_but_no_message(self, timeout=DEADLINE):
        packet = self.next_packet(timeout)
        if packet.type == p.PUBLISH:
            faults.suspect("a doubled or unexpected message: " + describe(packet))
        return packet

    def expect(self, kind, timeout=DEADLINE, **fields):
        if kind == p.PUBLISH and "payload" not in fields:
            faults.hand_out_messages()
        try:
            return self.check_next(kind, timeout, fields)
        except BaseException:
            if kind in (p.PUBLISH, p.PUBREL):
                faults.suspect("a lost message: the expected %s has not come" % p.NAMES[kind])
            raise

    def check_next(self, kind, timeout, fields):
        try:
            packet = self.next_packet(timeout) if kind == p.PUBLISH else self.next_but_no_message(timeout)
        except Closed:
            raise AssertionError("expected %s, but the broker closed the connection" % p.NAMES[kind]) from None
        assert packet.type == kind, "expected %s, received %s" % (p.NAMES[kind], describe(packet))
        if kind == p.CONNACK and packet.reason == 0 and not packet.session_present:
            if fields.get("session_present"):
                faults.suspect("a lost session")
            elif "session_present" not in fields:
                faults.hand_out_messages()
        for name, value in fields.items():
            found = getattr(packet, name)
            assert found == value, "%s of %s is %r, not %r" % (name, describe(packet), found, value)
        return packet

    def expect_publish(self, topic, payload=b"", timeout=DEADLINE, **fields):
        return self.expect(p.PUBLISH, timeout, topic=topic, payload=payload, **fields)

    def expect_end(self, timeout=DEADLINE):
        """The broker closes the connection and sends no packet before."""
        try:
            raise AssertionError(NOT_CLOSED % describe(self.next_but_no_message(timeout)))
        except Closed:
            return

    def expect_closed(self, *reasons, timeout=DEADLINE):
        """The broker closes the connection. With MQTT 5.0 it sends a DISCONNECT with one of the reasons first, if any
        are given."""
        try:
            packet = self.next_but_no_message(timeout)
        except Closed:
            assert not reasons or self.version < 5, "closed without a DISCONNECT"
            return None
        assert packet.type == p.DISCONNECT, NOT_CLOSED % describe(packet)
        assert not reasons or packet.reason in reasons, "DISCONNECT 0x%02x" % packet.reason
        self.expect_end(timeout)
        return packet

    def expect_refused(self, reason, v3_code):
        """The broker sends a CONNACK with this reason and closes the connection."""
        code = reason if self.version >= 5 else v3_code
        packet = self.expect(p.CONNACK, reason=code, session_present=0)
        self.expect_end()
        return packet

    def expect_rejected(self, *reasons):
        """The broker closes the connection. With MQTT 5.0 it may send a CONNACK with one of the reasons first."""
        try:
            packet = self.next_but_no_message()
        except Closed:
            return
        assert packet.type == p.CONNACK and self.version >= 5, NOT_CLOSED % describe(packet)
        assert packet.reason in reasons and not packet.session_present, describe(packet)
        self.expect_end()

    def expect_quiet(self):
        """The broker has sent no packet: the answer to a ping comes first."""
        self.await_idle()
        self.pinged()

    def await_idle(self):
        if self.daemon is not None:
            self.daemon.await_idle()

    # -- verbs: these only send

    def fresh_id(self):
        self.next_id = self.next_id % 65535 + 1
        return self.next_id

    def connect(self, client_id="", **how):
        self.send(p.connect(self.version, client_id, **how))

    def publish(self, topic, payload=b"", qos=0, id=None, **how):
        id = self.fresh_id() if qos and id is None else id
        self.send(p.publish(self.version, topic, payload, qos, id, **how))
        return id

    def ack(self, kind, id, reason=None, properties=None):
        self.send(p.ack(kind, self.version, id, reason, properties))

    def subscribe(self, *filters, qos=0, id=None, properties=None):
        """Each filter is a string, or a pair of a filter and its options byte."""
        id = self.fresh_id() if id is None else id
        pairs = [f if isinstance(f, tuple) else (f, qos) for f in filters]
        self.send(p.subscribe(self.version, id, *pairs, properties=properties))
        return id

    def unsubscribe(self, *filters, id=None, properties=None):
        id = self.fresh_id() if id is None else id
        self.send(p.unsubscribe(self.version, id, *filters, properties=properties))
        return id

    def disconnect(self, reason=None, properties=None):
        """Sends DISCONNECT. The broker must close the connection."""
        self.send(p.disconnect(self.version, reason, properties))
        self.expect_closed()
        self.socket.close()

    def drop(self):
        """Closes the connection without a DISCONNECT, and lets the broker notice it."""
        self.socket.close()
        self.await_idle()

    # -- participles: these also check the answer

    def connected(self, client_id="", session_present=0, timeout=DEADLINE, **how):
        self.connect(client_id, **how)
        present = session_present if self.version > 3 else 0    # MQTT 3.1 has no such flag
        self.connack = self.expect(p.CONNACK, timeout, reason=0, session_present=present)
        return self

    def subscribed(self, *filters, qos=0, properties=None):
        id = self.subscribe(*filters, qos=qos, properties=properties)
        asked = [f[1] & 3 if isinstance(f, tuple) else qos for f in filters]
        return self.expect(p.SUBACK, id=id, reasons=asked)

    def unsubscribed(self, *filters):
        id = self.unsubscribe(*filters)
        reasons = [0] * len(filters) if self.version >= 5 else []
        return self.expect(p.UNSUBACK, id=id, reasons=reasons)

    def published(self, topic, payload=b"", qos=0, id=None, **how):
        """Completes the exchange of the QoS. QoS 0 has no answer, so a ping follows instead."""
        id = self.publish(topic, payload, qos, id, **how)
        first = self.expect_ack(p.PUBACK if qos == 1 else p.PUBREC, id) if qos else self.pinged()
        if qos == 2:
            self.ack(p.PUBREL, id)
            self.expect(p.PUBCOMP, id=id, reason=0)
        if self.daemon is not None:
            self.daemon.last_publisher = self
        return first

    def expect_ack(self, kind, id):
        packet = self.expect(kind, id=id)
        assert packet.reason in (0, 0x10), "reason 0x%02x" % packet.reason
        return packet

    def pinged(self):
        self.send(p.PINGREQ_BYTES)
        self.expect(p.PINGRESP)

    def taken(self, topic, payload=b"", **fields):
        """Expects a PUBLISH and completes its exchange."""
        return self.acknowledged(self.expect_publish(topic, payload, **fields))

    def acknowledged(self, packet):
        if packet.qos == 1:
            self.send_at_once(p.ack(p.PUBACK, self.version, packet.id))
        elif packet.qos == 2:
            self.ack(p.PUBREC, packet.id)
            self.expect(p.PUBREL, id=packet.id, reason=0)
            self.ack(p.PUBCOMP, packet.id)
        return packet


def describe(packet):
    fields = {k: v for k, v in vars(packet).items() if k not in ("type", "size")}
    return "%s %s" % (p.NAMES[packet.type], ", ".join("%s=%.200r" % kv for kv in fields.items()))
