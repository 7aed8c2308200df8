# SPDX-License-Identifier: Apache-2.0
"""last_packets.py - a device whose last packets are still unread when the broker wants to end its connection"""
import contextlib
import threading

from lib import packet as p
from lib.control import ask

TOPIC = "readings"
WILL = p.Will(TOPIC, b"will")
RATE_LIMIT = {"clients": [{"client_id": "slow*", "max_publish_rate": 5}]}


def watch(node):
    watcher = node.client()
    watcher.subscribed(TOPIC)
    return watcher


def readings(n):
    return b"".join(p.publish(5, TOPIC, b"%d" % i) for i in range(n))


def leave(device, n):
    """It publishes, and disconnects in order."""
    device.send_at_once(readings(n) + p.disconnect(5))
    device.socket.close()


def expect_readings(watcher, n):
    for i in range(n):
        assert watcher.receive(60).payload == b"%d" % i


def count_unread(node):
    return sum(line.get("value", 0) for line in ask(node, "counters", counter="vibemq_connections_closed_unread_total"))


@contextlib.contextmanager
def flooding(device):
    """It sends as fast as it can, until its connection is closed."""
    def flood():
        with contextlib.suppress(OSError):
            while not is_over.is_set():
                device.send_at_once(packets)

    packets, is_over = p.publish(5, "unread", b"x") * 5000, threading.Event()
    device.send_at_once(packets)
    thread = threading.Thread(target=flood)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
