#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""burst_promises.py - messages that wait beyond a subscriber's limits are kept, in order and under its rights"""
import os

from lib import packet as p
from lib.bursts import WINDOW, dropped, given, send, take, viewer
from lib.shelves import counter
from lib.tap import config, run, test, within
from lib.wait import wait_until


@test
@within(90)
@config(max_burst_time="1h")
def a_subscriber_that_does_not_read_keeps_its_messages_until_max_burst_time(broker):
    client = viewer(broker, qos=1, properties=WINDOW)
    send(broker, range(40))
    assert counter(broker, "burst_bytes") > 0
    wait_until(lambda: broker.logged("client=viewer .* does not read"), 60, broker.log)
    assert dropped(broker) == 0
    assert take(client, 40) == list(range(40))


@test
def a_retained_message_does_not_overtake_waiting_messages_with_qos_0(broker):
    """With QoS 1 it could pass them, and the subscriber would end with an older value."""
    client = viewer(broker)
    send(broker, range(40))
    send(broker, [40], retain=True)
    assert counter(broker, "burst_bytes") > 0
    client.subscribe("camera", qos=1)
    packets = [client.receive() for _ in range(43)]
    assert [int(one.payload[:10]) for one in packets if one.type == p.PUBLISH] == [*range(41), 40]


@test
@config(queue_qos0=True, max_queued_messages=20)
def a_full_queue_keeps_its_order_if_qos_0_is_queued_on_purpose(broker):
    """A device's newer state with QoS 0 must not pass its older one with QoS 1."""
    session = {"clean": False, "properties": {"session_expiry_interval": 600, **WINDOW}}
    viewer(broker, qos=1, **session).disconnect()
    camera = broker.client()
    for number in range(20):
        if number % 2:
            camera.publish("camera", b"%d" % number, 0)
        else:
            camera.published("camera", b"%d" % number, 1)
    camera.pinged()
    broker.await_idle()
    client = broker.client("viewer", session_present=1, **session)
    send(broker, range(20, 30), size=10)
    assert take(client, 20) == list(range(20))


@test
def waiting_messages_with_qos_0_need_the_right_to_read_them(broker):
    acl = os.path.join(broker.dir, "acl")

    def allow(*topics):
        with open(acl, "w") as file:
            file.write("topic write #\n" + "".join("topic read %s\n" % topic for topic in topics))

    allow("#")
    broker.stop()
    broker.settings["plugins"] = [{"name": "auth", "allow_anonymous": True, "acl": acl}]
    broker.start()
    client = viewer(broker, topics="camera/#")
    send(broker, range(30), "camera/yard")
    send(broker, range(30, 40), "camera/office")
    send(broker, [40], "camera/yard")
    allow("camera/yard")
    broker.reload()
    assert take(client, 31) == [*range(30), 40]


@test
@config(max_queued_messages=100)
def a_burst_leaves_the_kernel_nearly_empty_while_a_limited_queue_is_half_full(broker):
    """The queue sends one window in each round trip, so each unread picture slows it until it overflows."""
    client = viewer(broker, topics="+", qos=1, properties=WINDOW)
    camera, door = broker.client(), broker.client()
    for _ in range(400):
        camera.publish("camera", bytes(100000))
    camera.pinged()
    for number in range(95):
        door.published("door", b"%d" % number, 1)
    n_pictures = []
    for _ in range(10):
        alarms, n = [], 0
        while len(alarms) < 2:
            packet = client.expect(p.PUBLISH)
            alarms += [packet] * packet.qos
            n += packet.qos == 0
        n_pictures.append(n)
        broker.await_idle()     # it has written as many pictures as it wants
        for alarm in alarms:
            client.ack(p.PUBACK, alarm.id)
        broker.await_idle()
    # The first window follows a full output. Later ones follow the receive buffer of 512 KiB, and 256 KiB more.
    assert max(n_pictures[2:]) <= 12, n_pictures
    assert dropped(broker) == 0


run(given=given)
