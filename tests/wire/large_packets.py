#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""large_packets.py - large messages arrive unchanged, however their bytes are divided among reads"""
import random

from lib import packet as p
from lib.layers import brokers, certified, conversation, tls
from lib.secure import Websocket
from lib.tap import run, test, versions, within

SIZES = (0, 100, 65500, 65530, 65536, 70000, 200000, 300000)
PROPERTIES = ({}, {"content_type": "image/jpeg"}, {"message_expiry_interval": 3600, "content_type": "a"},
              {"topic_alias": 1}, {"correlation_data": b"c" * 65535})


def check_mixture(camera, viewer, prefix=""):
    rng = random.Random(camera.version)
    viewer.subscribed("#")
    for _ in range(25):
        messages = [("t" * rng.choice((1, 20, 5000)), rng.randbytes(rng.choice(SIZES)), rng.randrange(2),
                     rng.choice(PROPERTIES) if camera.version == 5 else {}) for _ in range(3)]
        data = b"".join(p.publish(camera.version, topic, payload, qos, qos or None, rng.random() < 0.3, properties=more)
                        for topic, payload, qos, more in messages)
        while data:
            size = rng.choice((1, 4, 4096, 60000, 1000000))
            camera.send_at_once(data[:size])
            data = data[size:]
        for topic, payload, qos, more in messages:
            got = viewer.expect_publish(prefix + topic, payload).properties
            assert all(got.get(name) == more.get(name) for name in ("content_type", "correlation_data"))
            if qos:
                camera.expect_ack(p.PUBACK, 1)


@test
@versions(4, 5)
@within(120)
def they_pass_a_mount_point(version):
    with brokers(mount_point="site/") as (broker, _):
        check_mixture(broker.client("camera", version, at=1), broker.client("viewer"), "site/")


@test
@within(120)
def they_pass_tls_and_websocket():
    with brokers(tls=certified, websocket={"path": "/mqtt"}) as (broker, authority):
        check_mixture(conversation(broker, tls(authority.context()), Websocket).connected("camera"),
                      broker.client("viewer"))


@test
def the_client_goes_on_after_a_refused_one():
    with brokers(limits={"max_payload_size": 400000}) as (broker, _):
        camera = broker.client("camera")
        camera.expect(p.PUBACK, id=camera.publish("t", bytes(500000), 1), reason=0x83)
        camera.expect(p.PUBACK, id=camera.publish("$SYS/t", bytes(300000), 1), reason=0x87)
        check_mixture(camera, broker.client("viewer"))


run()
