# SPDX-License-Identifier: Apache-2.0
"""small_clients.py - clients with small TLS buffers, without session tickets, or that read one packet of a frame"""
import itertools
import random
import socket
import ssl
import struct

from lib.layers import brokers, certified, conversation, tls
from lib.secure import Websocket
from lib.tap import run, test

V1_2, V1_3 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3


class Recorder:
    """Notes what each read returns: a record above TLS, and a frame above WebSocket."""

    def __init__(self):
        self.socket, self.pieces = None, []

    def __call__(self, below):
        self.socket = below
        return self

    def recv(self, _):
        self.pieces.append(self.socket.recv(1 << 16))
        return self.pieces[-1]

    def __getattr__(self, name):
        return getattr(self.socket, name)


def packet_ends(data):
    at = 0
    while at < len(data):
        size = 0
        for shift in itertools.count(0, 7):
            at += 1
            size |= (data[at] & 127) << shift
            if data[at] < 128:
                break
        at += 1 + size
        yield at


def receive_queue(broker, sizes, *layers):
    """A device returns to a queue of messages with these sizes."""
    chance, backend = random.Random(1), broker.client("backend")
    payloads = [chance.randbytes(chance.choice(sizes)) for _ in range(300)]
    device = broker.client("device", 4, clean=False)
    device.subscribed("device", qos=1)
    device.disconnect()
    for payload in payloads:
        backend.published("device", payload, 1)
    device = conversation(broker, *layers, version=4).connected("device", 1, clean=False)
    for payload in payloads:
        device.taken("device", payload)


@test
def a_tls_record_has_whole_packets_up_to_2_kib_or_belongs_to_one_packet():
    for version in V1_2, V1_3:
        with brokers(tls=certified) as (broker, authority):
            records = Recorder()
            receive_queue(broker, [10, 150, 150, 900, 900, 1900, 3000, 9000, 40000],
                          tls(authority.context(version=version)), records)
            ends, at, n_joined = set(packet_ends(b"".join(records.pieces))), 0, 0
            for size in map(len, records.pieces):
                if any(at < end < at + size for end in ends):
                    assert size <= 2048 and at + size in ends, size
                    n_joined += 1
                at += size
            assert n_joined > 0 and max(map(len, records.pieces)) == 16384


@test
def each_packet_has_its_own_websocket_frame():
    for has_tls in False, True:
        with brokers(websocket={"path": "/mqtt"}, **({"tls": certified} if has_tls else {})) as (broker, authority):
            records, frames = Recorder(), Recorder()
            below = [tls(authority.context()), records] if has_tls else []
            receive_queue(broker, [0, 113, 114, 900, 900, 9000, 65521, 65522, 200000], *below, Websocket, frames)
            assert all(list(packet_ends(frame)) == [len(frame)] for frame in frames.pieces)
            assert all(len(record) <= 2048 for record in records.pieces)


class Device:
    def __init__(self, broker, context, has_tickets):
        self.broker, self.context, self.session = broker, context, None
        context.options |= 0 if has_tickets else ssl.OP_NO_TICKET

    def resumes(self):
        """Connects, and loses its line."""
        talk = conversation(self.broker, lambda plain: self.context.wrap_socket(
            plain, server_hostname="localhost", session=self.session)).connected("device")
        self.session, is_resumed = talk.socket.session, talk.socket.session_reused
        talk.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        talk.drop()
        return is_resumed


@test
def sessions_are_resumed_until_a_reload_changes_tls():
    with brokers(tls=certified) as (broker, authority):
        devices = [Device(broker, authority.context(version=version), has_tickets)
                   for version, has_tickets in ((V1_2, False), (V1_2, True), (V1_3, True))]

        def expect(*results):
            for result in results:
                assert [device.resumes() for device in devices] == [result] * 3
        expect(False, True)
        broker.reload(limits={"max_connections": 100})
        expect(True)
        authority.certificate("server")
        broker.reload()
        expect(False, True)
        broker.settings["listeners"][1]["tls"]["ciphers"] = "ECDHE+AESGCM"
        broker.reload()
        expect(False, True)
        broker.settings["listeners"][1]["tls"]["client_ca"] = authority.path("ca.pem")
        broker.reload()
        expect(False, False)


run()
