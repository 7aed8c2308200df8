# SPDX-License-Identifier: Apache-2.0
"""long_expiry.py - the largest Message Expiry Intervals are forwarded, less the time that the message has waited"""
import contextlib
import itertools
import os
import time

from lib.daemon import Daemon
from lib.packet import Will
from lib.tap import covers, run, test

LONGEST = 0xFFFFFFFF
INTERVALS = (LONGEST, LONGEST - 1, 0x80000000, 0x7FFFFFFF, 4294968, 2147484)    # the last: 32 and 31 bits of ms
SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


@contextlib.contextmanager
def broker_on_disk(one):
    broker = Daemon(one.config)
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    with broker:
        yield broker


def take_interval(client, topic):
    return client.taken(topic, b"x").properties["message_expiry_interval"]


def expect_rest(send_and_take):
    """Only a message that took less than a second shows that nothing else was subtracted, so slow ones are repeated."""
    for interval in INTERVALS:
        for attempt in itertools.count():
            began = time.monotonic()
            found = send_and_take("t/%d/%d" % (interval, attempt), {"message_expiry_interval": interval})
            waited = int(time.monotonic() - began + 0.05)   # the broker's clock is coarser
            assert interval - waited <= found <= interval, (interval, found, waited)
            if waited == 0 or attempt == 3:
                break


@test
@covers("MQTT-3.3.2-6")
def a_connected_subscriber_gets_the_whole_interval(broker):
    reader, writer = broker.client(), broker.client()
    reader.subscribed("#")

    def send_and_take(topic, properties):
        writer.publish(topic, b"x", properties=properties)
        return take_interval(reader, topic)
    expect_rest(send_and_take)


@test
def a_retained_message_keeps_it_through_a_crash(broker):
    def send_and_take(topic, properties):
        broker.client().published(topic, b"x", 1, retain=True, properties=properties)
        broker.kill()
        reader = broker.start().client()
        reader.subscribed(topic)
        return take_interval(reader, topic)
    expect_rest(send_and_take)


@test
def a_queued_message_keeps_it_through_a_restart(broker):
    def send_and_take(topic, properties):
        reader = broker.client(topic, **SESSION)
        reader.subscribed(topic, qos=1)
        reader.disconnect()
        broker.client().published(topic, b"x", 1, properties=properties)
        broker.stop()
        return take_interval(broker.start().client(topic, session_present=1, **SESSION), topic)
    expect_rest(send_and_take)


@test
def a_will_has_it_also_after_a_crash(broker):
    def send_and_take(topic, properties):
        writer = broker.client(topic, will=Will(topic, b"x", retain=True, properties=properties), **SESSION)
        writer.pinged()
        broker.kill()
        reader = broker.start().client()
        reader.subscribed(topic)
        return take_interval(reader, topic)
    expect_rest(send_and_take)


@test
def the_longest_interval_runs_down_like_any_other(broker):
    broker.client().published("t", b"x", 1, retain=True, properties={"message_expiry_interval": LONGEST})
    time.sleep(1.1)
    reader = broker.client()
    reader.subscribed("t")
    assert LONGEST - 1000 < take_interval(reader, "t") < LONGEST


run(given=broker_on_disk)
