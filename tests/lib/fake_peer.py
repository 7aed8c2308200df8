# SPDX-License-Identifier: Apache-2.0
"""fake_peer.py - links that a test opens to a node, under any name"""
import contextlib
import socket

from interop import wire
from lib import cluster, faults
from lib.tap import PATIENCE

PUSHED = 210        # the type of a frame that a vibemqd node sends behind its filters
FIRST_ADDED = 210   # VibeMQ knows no type from here on

# The capabilities of every vibemqd node, and the same with the formats of its journal.
WORDS = "1"
CAPS = WORDS + " reads=4 writes=2"


class FakePeer:
    """A link to a node, opened under any name. A vibemqd node sends capabilities and its process number."""

    def __init__(self, node, name, caps=None, process=None, connection=None):
        self.socket = connection or socket.create_connection((cluster.address(node.i), cluster.PEER_PORT), 20 * PATIENCE)
        self.is_vibemqd = caps is not None
        trailer = b"MX\x01\x01" + wire.bstr(caps) if caps is not None else b""
        if process is not None:
            trailer += b"\x07" + wire.bbytes(process)
        self.send(wire.varint(wire.HELLO) + wire.bstr(name) + wire.u8(1) + trailer)
        self.greeting = self.receive()
        if self.greeting is None:
            raise ConnectionRefusedError("the node closed the link at once")
        assert self.greeting["kind"] == wire.HELLO_ACK

    def send(self, payload):
        self.socket.sendall(wire.frame(payload))

    def receive_exactly(self, size):
        data = b""
        while len(data) < size:
            more = self.socket.recv(size - len(data))
            if not more:
                return None
            data += more
        return data

    def receive_body(self):
        """The next frame as bytes; None at the end of the link."""
        faults.hand_out_messages()
        head = self.receive_exactly(4)
        return head and self.receive_exactly(int.from_bytes(head, "big"))

    def receive(self):
        """The next frame that VibeMQ knows; None at the end of the link. Only a vibemqd node may get others."""
        body = self.receive_body()
        while body and self.is_vibemqd and wire.P(body).varint() >= FIRST_ADDED:
            body = self.receive_body()
        return body and wire.dec_peer(body)

    def await_end(self):
        """Waits until the node has closed the link, or has read everything that was sent."""
        with contextlib.suppress(ConnectionError):
            self.send(wire.varint(wire.PING))
            while True:
                frame = self.receive()
                if frame is None or frame["kind"] == wire.PONG:
                    return


def process_of(node):
    """The process number of a node, encoded as in its HelloAck."""
    records = wire.P(FakePeer(node, "stranger").greeting["trailing"][3:])
    found = {}
    while not records.end():
        kind = records.u8()
        found[kind] = records.bbytes()
    return found[7]


def trailer(properties):
    return b"MX\x01\x02" + wire.bbytes(properties)


def relayed(topic, payload, properties=b"", origin="stranger"):
    """The body of a Publish frame; `topic` is bytes."""
    return (wire.varint(wire.PUBLISH) + wire.bbytes(topic) + wire.bbytes(payload) + wire.u8(1) + wire.u8(0) +
            wire.bstr(origin) + (trailer(properties) if properties else b""))
