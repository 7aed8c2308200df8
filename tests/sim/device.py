# SPDX-License-Identifier: Apache-2.0
"""device.py - a simulated client without a ledger, for clusters in which nothing fails"""
import itertools

from lib import packet as p
from sim.clients import Connection

PAYLOAD = bytes(100)


class Device:
    """A client that sends what it is told, and completes the exchanges of QoS 1 and 2."""

    def __init__(self, node, name, is_clean=True):
        self.world, self.name, self.is_clean = node.world, name, is_clean
        self.properties = {"session_expiry_interval": 0 if is_clean else 86400}
        self.ids, self.n_open, self.received = itertools.cycle(range(1, 65536)), 1, []
        self.connection = Connection(self, node.host)

    def retry(self):
        raise AssertionError(self.name + " was disconnected")

    def wait(self):
        assert self.world.run_until(lambda: self.n_open == 0, 60000, 20), self.name + " gets no answer"
        return self

    def leave(self):
        self.connection.write(p.disconnect(5))
        self.connection = None

    def publish(self, topic, qos, payload=PAYLOAD, **how):
        self.n_open += qos > 0
        self.connection.write(p.publish(5, topic, payload, qos, next(self.ids) if qos else None, **how))

    def subscribe(self, filter):
        self.n_open += 1
        self.connection.write(p.subscribe(5, next(self.ids), (filter, 2)))
        return self

    def unsubscribe(self, filter):
        self.n_open += 1
        self.connection.write(p.unsubscribe(5, next(self.ids), filter))

    def on_packet(self, packet):
        if packet.type == p.PUBLISH:
            self.received.append(packet)
            if packet.qos:
                self.connection.write(p.ack(p.PUBREC if packet.qos == 2 else p.PUBACK, 5, packet.id))
            return
        assert (packet.reasons[0] if packet.type in (p.SUBACK, p.UNSUBACK) else packet.reason) < 0x80, packet
        if packet.type in (p.PUBREC, p.PUBREL):
            self.connection.write(p.ack(p.PUBREL if packet.type == p.PUBREC else p.PUBCOMP, 5, packet.id))
        else:
            self.n_open -= 1
