# SPDX-License-Identifier: Apache-2.0
"""cloud.py - what a bridge connects to in tests: a broker with whims, and a line that can be cut"""
import contextlib
import socket
import struct
import threading
from types import SimpleNamespace

from lib import faults, packet as p, property as props

HOST = "127.0.0.1"
CLOSE, IGNORE = "close", "ignore"


def shut(sock):
    with contextlib.suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)


class Server:
    """Calls serve() for each connection, in a thread of its own."""

    def __init__(self):
        faults.hand_out_messages()
        self.listener = socket.create_server((HOST, 0))
        self.port, self.sockets = self.listener.getsockname()[1], []

    def serve(self, sock):
        raise NotImplementedError

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                sock, _ = self.listener.accept()
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.sockets.append(sock)
                threading.Thread(target=self.serve_and_close, args=(sock,), daemon=True).start()

    def serve_and_close(self, sock):
        with contextlib.suppress(OSError, EOFError):
            self.serve(sock)
        shut(sock)

    def close_connections(self):
        for sock in list(self.sockets):
            shut(sock)

    def __enter__(self):
        threading.Thread(target=self.accept, daemon=True).start()
        return self

    def __exit__(self, *_):
        shut(self.listener)
        self.listener.close()
        self.close_connections()


class Line(Server):
    """Leads to a port. While it is cut, it closes each connection."""

    def __init__(self, port):
        super().__init__()
        self.target, self.is_cut = port, False

    def cut(self):
        self.is_cut = True
        self.close_connections()

    def mend(self):
        self.is_cut = False

    def serve(self, sock):
        if not self.is_cut:
            far = socket.create_connection((HOST, self.target))
            far.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.copy, args=(far, sock), daemon=True).start()
            self.copy(sock, far)

    @staticmethod
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        shut(source)
        shut(sink)


def read_packet(stream):
    """The first byte, and the body."""
    head = stream.read(2)
    while len(head) >= 2 and head[-1] & 0x80 and (more := stream.read(1)):
        head += more
    if len(head) < 2 or head[-1] & 0x80:
        raise EOFError
    size = p.Reader(head[1:]).varint()
    body = stream.read(size)
    if len(body) < size:
        raise EOFError
    return head[0], body


class Cloud(Server):
    """A broker without other clients. It keeps the session, and notes what it has accepted.

    The functions `on_connect`, `on_publish` and `on_subscribe` get a packet. They return None to accept it, CLOSE,
    IGNORE, or a reason code: for CONNACK, DISCONNECT or SUBACK.
    """

    def __init__(self, announces=None, tls=None, **whims):
        super().__init__()
        self.announces, self.tls, self.whims = announces, tls, whims
        self.attempts, self.connects, self.messages, self.filters, self.acks = [], [], [], {}, []
        self.version, self.sock = None, None

    def payloads(self):
        return [message.payload for message in self.messages]

    def judge(self, name, packet):
        return self.whims[name](packet) if name in self.whims else None

    def serve(self, sock):
        if self.tls is not None:
            sock = self.tls.wrap_socket(sock, server_side=True)
        with sock.makefile("rb") as stream:
            if not self.take_connect(sock, read_packet(stream)[1]):
                return
            while self.take(sock, *read_packet(stream)):
                pass

    def take_connect(self, sock, body):
        connect = SimpleNamespace(level=body[6], has_will=bool(body[7] & 4), body=body,
                                  keep_alive=struct.unpack(">H", body[8:10])[0],
                                  alpn=sock.selected_alpn_protocol() if self.tls else None)
        self.attempts.append(connect)
        verdict = self.judge("on_connect", connect)
        if verdict == CLOSE:
            return False
        self.version, has_session = connect.level & 0x7F, bool(self.connects) and verdict is None
        if verdict is None:
            self.sock = sock
            self.connects.append(connect)
        sock.sendall(p.raw(p.CONNACK << 4,
                           bytes([has_session, verdict or 0]) + p.properties_of(self.version, self.announces)))
        return verdict is None

    def take(self, sock, first, body):
        """False: the connection ends."""
        kind = first >> 4
        if kind == p.PUBLISH:
            return self.take_publish(sock, p.decode(self.version, first, body))
        if kind == p.SUBSCRIBE:
            return self.take_subscribe(sock, p.Reader(body))
        if kind == p.PINGREQ:
            sock.sendall(p.raw(p.PINGRESP << 4))
        elif kind == p.PUBREL:
            sock.sendall(p.raw(p.PUBCOMP << 4, body[:2]))
        elif kind == p.UNSUBSCRIBE:
            self.take_unsubscribe(p.Reader(body[2:]))
        elif kind == p.PUBACK:
            self.acks.append(p.Reader(body).u16())
        return kind != p.DISCONNECT

    def take_publish(self, sock, message):
        verdict = self.judge("on_publish", message)
        if verdict is None:
            self.messages.append(message)
            if message.qos:
                sock.sendall(p.ack(p.PUBACK if message.qos == 1 else p.PUBREC, self.version, message.id))
        elif verdict not in (CLOSE, IGNORE):
            sock.sendall(p.disconnect(self.version, verdict))
        return verdict in (None, IGNORE)

    def take_subscribe(self, sock, reader):
        packet_id, filters = reader.take(2), {}
        if self.version == 5:
            props.decode(reader, p.SUBSCRIBE)
        while reader.left():
            name = reader.string()
            filters[name] = reader.u8() & 3
        verdict = self.judge("on_subscribe", filters)
        if verdict is None:
            self.filters.update(filters)
        if verdict not in (CLOSE, IGNORE):
            reasons = bytes(verdict or qos for qos in filters.values())
            sock.sendall(p.raw(p.SUBACK << 4, packet_id + p.properties_of(self.version, None) + reasons))
        return verdict != CLOSE

    def take_unsubscribe(self, reader):
        """It sends no answer."""
        if self.version == 5:
            props.decode(reader, p.UNSUBSCRIBE)
        while reader.left():
            self.filters.pop(reader.string(), None)

    def publish(self, topic, payload=b"", qos=0, **how):
        self.sock.sendall(p.publish(self.version, topic, payload, qos, **how))
