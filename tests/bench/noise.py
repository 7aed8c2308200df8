# SPDX-License-Identifier: Apache-2.0
"""noise.py - clients that send and check numbered payloads which do not compress; MQTT 5.0, QoS 1

A payload follows from its number and size. Each client blocks, so it needs a thread of its own.
"""
import contextlib
import random
import socket
import struct
import time

from lib import packet as p
from lib.dead_nodes import SERVER_BUSY, SERVER_UNAVAILABLE

NUMBER = struct.Struct("!Q")
POOL = random.Random(1).randbytes(32 << 20)     # many times the size of a segment
WINDOW = 100
PATIENCE_S = 300


def payload(number, size):
    start = number * size % (len(POOL) - size)
    return NUMBER.pack(number) + POOL[start:start + size - NUMBER.size]


class Client(contextlib.AbstractContextManager):
    """Its connection ends with a reset, so that no port stays in use."""

    def __init__(self, node, name, lasts=False):
        deadline = time.monotonic() + PATIENCE_S
        while True:
            self.socket = socket.create_connection(node.addresses[0], PATIENCE_S)
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.unread, self.unsent = bytearray(), bytearray(p.connect(
                5, name, not lasts, properties={"session_expiry_interval": 86400 * lasts, "receive_maximum": WINDOW}))
            try:
                self.connack = self.expect(p.CONNACK)
                if self.connack.reason not in (SERVER_BUSY, SERVER_UNAVAILABLE) or time.monotonic() > deadline:
                    break
            except ConnectionError:
                if time.monotonic() > deadline:
                    raise
            self.socket.close()
            time.sleep(0.2)
        assert self.connack.reason == 0, "%s is refused: %s" % (name, self.connack)

    def __exit__(self, *_):
        self.socket.close()

    def receive(self):
        while True:
            start = next((i for i, byte in enumerate(self.unread[1:5], 2) if byte < 128), 5)
            end = start + sum((byte & 127) << 7 * i for i, byte in enumerate(self.unread[1:start]))
            if len(self.unread) >= end:
                packet = p.decode(5, self.unread[0], bytes(self.unread[start:end]))
                del self.unread[:end]
                return packet
            if self.unsent:
                self.socket.sendall(self.unsent)
                self.unsent.clear()
            got = self.socket.recv(100000)
            if not got:
                raise ConnectionError("the broker has closed the connection")
            self.unread += got

    def expect(self, kind):
        packet = self.receive()
        assert packet.type == kind, packet
        return packet

    def subscribe(self, filter):
        self.unsent += p.subscribe(5, 1, (filter, 1))
        assert list(self.expect(p.SUBACK).reasons) == [1]

    def send(self, numbers, size, topic_of):
        """As fast as they are acknowledged."""
        window = min(WINDOW, len(numbers))
        for i in range(len(numbers) + window):
            if i >= window:
                reason = self.expect(p.PUBACK).reason
                assert reason == 0, "message %d is answered with 0x%02x" % (numbers[i - window], reason)
            if i < len(numbers):
                self.unsent += p.publish(5, topic_of(numbers[i]), payload(numbers[i], size), 1, i % 65535 + 1)

    def count_missing(self, streams, size, quiet_s):
        """Reads until all has come, or nothing for `quiet_s`. A stream is the range of numbers of one publisher."""
        latest, n_missing = dict.fromkeys(streams, -1), sum(map(len, streams))
        self.socket.settimeout(quiet_s)
        with contextlib.suppress(TimeoutError):
            while n_missing:
                packet = self.expect(p.PUBLISH)
                number, = NUMBER.unpack_from(packet.payload)
                stream = next((stream for stream in streams if number in stream), None)
                assert stream and packet.payload == payload(number, size), "message %d is wrong" % number
                assert number > latest[stream], "message %d comes after %d" % (number, latest[stream])
                latest[stream], n_missing = number, n_missing - 1
                self.unsent += p.ack(p.PUBACK, 5, packet.id)
        self.socket.settimeout(PATIENCE_S)
        self.unsent += p.PINGREQ_BYTES
        self.expect(p.PINGRESP)
        return n_missing
