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


run(given=given)
