#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""rounds.py - a round of the journal goes as fast as the disk"""
import os
import re
import signal

from lib.cluster import all_retained
from lib.journal import broker_with_a_journal
from lib.tap import config, run, test
from lib.wait import wait_until


def expect_paced_round(broker, limits):
    """What the disk lacks is in memory, so a round must not run ahead of it."""
    def ended():
        return re.findall(r"round: (\d+) bytes, at most (\d+)", broker.log())

    payloads = {"large/%d" % i: os.urandom(50000) for i in range(200)}
    writer, idler = broker.client("writer"), broker.client("idler")
    for topic, payload in payloads.items():
        writer.published(topic, payload, 1, retain=True)
    writer.disconnect()
    idler.published("small", b"x", 1, retain=True)
    broker.reload(limits=limits)
    open(broker.journal + ".slow-round", "w", encoding="utf-8").close()
    idler.publish("small", b"", retain=True)
    wait_until(lambda: os.path.exists(broker.journal + ".slow"), 10, broker.log)
    for _ in payloads:      # a turn for each message
        idler.pinged()
    before = len(ended())
    os.remove(broker.journal + ".slow")
    wait_until(lambda: len(ended()) > before, 30, broker.log)
    size, at_once = map(int, ended()[before])
    assert size > 200 * 50000 and at_once <= 1 << 20, ended()
    del broker.settings["limits"]
    broker.kill()
    broker.start()
    assert all_retained(broker, "large/#") == payloads


@test
@config(workers=1)
def a_round_waits_for_a_slow_disk(broker):
    expect_paced_round(broker, {"max_journal_bytes": "1MiB"})


@test
@config(workers=1)
def a_round_takes_only_a_part_of_the_memory_limit(broker):
    expect_paced_round(broker, {"memory_limit": "16MiB"})


@test
@config(workers=8, limits={"max_journal_bytes": "64KiB"})
def the_broker_can_stop_while_a_round_waits_for_the_disk(broker):
    names = ["away%d" % i for i in range(24)]
    writer = broker.client("writer")
    for name in names:
        client = broker.client(name, 4, clean=False)
        client.subscribed(name, qos=1)
        client.disconnect()
        for _ in range(4):
            writer.published(name, bytes(50000), 1)
    writer.published("small", b"x", 1, retain=True)
    open(broker.journal + ".slow-round", "w", encoding="utf-8").close()
    writer.publish("small", b"", retain=True)
    wait_until(lambda: os.path.exists(broker.journal + ".slow"), 10, broker.log)
    writer.pinged()
    broker.await_idle()
    broker.signal(signal.SIGTERM)
    wait_until(lambda: broker.logged("stopping"), 10, broker.log)
    os.remove(broker.journal + ".slow")
    assert broker.wait_exit() == 0, broker.log()
    broker.start()
    for name in names:
        client = broker.open(4).connected(name, clean=False, session_present=1)
        for _ in range(4):
            client.taken(name, bytes(50000), qos=1)


run(given=broker_with_a_journal)
