# SPDX-License-Identifier: Apache-2.0
"""bursts.py - large numbered messages for a subscriber that reads them later"""
import socket

from lib import packet as p
from lib.control import with_control
from lib.daemon import Daemon
from lib.shelves import counter

SIZE = 500000
WINDOW = {"receive_maximum": 2}


def given(one):
    return with_control(Daemon({"workers": 3, **({"limits": one.config} if one.config else {})}))


def viewer(broker, name="viewer", topics="camera", qos=0, **how):
    client = broker.client(name, **how)
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 * 1024)
    client.subscribed(topics, qos=qos)
    return client


def send(broker, numbers, topic="camera", size=SIZE, **how):
    """With QoS 1, so that the subscription decides. The broker has handled all of them afterwards."""
    camera = broker.client()
    for number in numbers:
        camera.published(topic, (b"%d" % number).ljust(size), 1, **how)
    broker.await_idle()


def take(client, n):
    numbers = []
    for _ in range(n):
        packet = client.expect(p.PUBLISH)
        numbers.append(int(packet.payload[:10]))
        if packet.qos > 0:
            client.ack(p.PUBACK, packet.id)
    return numbers


def dropped(broker):
    return sum(counter(broker, "dropped_%s_total" % kind) for kind in ("unsent", "queue_full", "memory"))
