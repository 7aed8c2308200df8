# SPDX-License-Identifier: Apache-2.0
"""fleets.py - many absent devices, and a backend that sends them commands until it is refused"""
import collections

from lib import packet as p
from lib.wait import wait_until

QUOTA_EXCEEDED = 0x97
SESSION = {"clean": False, "properties": {"session_expiry_interval": 0xFFFFFFFF}}
AT_ONCE = 100
AT_ONCE_BYTES = 30000       # At its limit, the broker closes a connection that takes more than 64 KiB.


def batches(items):
    items = list(items)
    return (items[at:at + AT_ONCE] for at in range(0, len(items), AT_ONCE))


def connect(node, devices, session_present):
    clients = [node.open() for _ in devices]
    for n, client in zip(devices, clients):
        client.connect("device%d" % n, **SESSION)
    for client in clients:
        client.expect(p.CONNACK, 60, reason=0, session_present=session_present)
    return clients


def leave(clients):
    for client in clients:
        client.send(p.disconnect(client.version))
    for client in clients:
        client.expect_closed(timeout=60)
        client.socket.close()


def subscribe(node, devices):
    clients = connect(node, devices, 0)
    ids = [client.subscribe("cmd/%d/#" % n, qos=1) for n, client in zip(devices, clients)]
    for id, client in zip(ids, clients):
        client.expect(p.SUBACK, 60, id=id, reasons=[1])
    return clients


def is_refused(client, topic, payload=b"x", **how):
    reason = client.expect(p.PUBACK, 60, id=client.publish(topic, payload, 1, **how)).reason
    assert reason in (0, 0x10, QUOTA_EXCEEDED), reason
    return reason == QUOTA_EXCEEDED


class Fleet:
    """Each device has a persistent session at `node`. `sent` has the commands that were acknowledged for it."""

    def __init__(self, node, n, size=60, properties=None):
        self.n, self.size, self.properties = n, size, properties
        self.sent = collections.defaultdict(list)
        self.n_tried = 0
        for devices in batches(range(n)):
            leave(subscribe(node, devices))

    def send_some(self, backend):
        """Returns how many commands were refused. Each has a topic of its own."""
        numbers = range(self.n_tried, self.n_tried + AT_ONCE)
        self.n_tried += AT_ONCE
        reasons, step = [], max(AT_ONCE_BYTES // self.size, 1)
        for at in range(0, AT_ONCE, step):
            ids = [backend.publish("cmd/%d/%d" % (i % self.n, i), (b"%d" % i).ljust(self.size), 1,
                                   properties=self.properties) for i in numbers[at:at + step]]
            reasons += [backend.expect(p.PUBACK, 60, id=id).reason for id in ids]
        assert set(reasons) <= {0, QUOTA_EXCEEDED}, reasons
        for i, reason in zip(numbers, reasons):
            if reason == 0:
                self.sent[i % self.n].append(i)
        return reasons.count(QUOTA_EXCEEDED)

    def fill(self, next_backend, most_rounds=60):
        """Sends rounds of one command to each device, until nine in ten are refused three times in a row."""
        n_in_row = 0     # The first refusals may be due to a peak.
        for _ in range(most_rounds):
            n_refused = sum(self.send_some(next_backend()) for _ in range(0, self.n, AT_ONCE))
            n_in_row = n_in_row + 1 if n_refused >= 0.9 * self.n else 0
            if n_in_row == 3:
                return
        raise AssertionError("the commands are not refused")

    def await_room(self, backend):
        wait_until(lambda: self.send_some(backend) == 0, 60, "room for commands")

    def check_commands(self, node, devices=None):
        """The devices connect, and get exactly the commands that were acknowledged."""
        for some in batches(range(self.n) if devices is None else devices):
            clients = connect(node, some, 1)
            for n, client in zip(some, clients):
                for i in self.sent.pop(n, ()):
                    client.taken("cmd/%d/%d" % (n, i), (b"%d" % i).ljust(self.size), timeout=60)
                client.pinged()
            leave(clients)
