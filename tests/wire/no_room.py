#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""no_room.py - what a broker refuses, and what it still delivers, while the disk of its journal is full"""
import contextlib
import os
import pathlib

from lib import packet as p
from lib.cluster import all_retained
from lib.journal import broker_with_a_journal
from lib.tap import reason_codes, run, test
from lib.wait import wait_until


def persistent_client(broker, name, version=5, **how):
    properties = {"session_expiry_interval": 1000} if version == 5 else None
    return broker.open(version).connected(name, clean=False, properties=properties, **how)


def refuses(client):
    """Whether the broker refuses a message that has to survive a crash."""
    id = client.publish("a", b"x", 1)
    return client.expect(p.PUBACK, id=id).reason == 0x97


@contextlib.contextmanager
def disk(broker, how):
    """While the disk is "slow", nothing is written. While it is "full", there is only room for acknowledgements."""
    flag = "%s.%s" % (broker.journal, how)
    open(flag, "w", encoding="utf-8").close()
    try:
        yield
    finally:
        os.remove(flag)


@test
@reason_codes
def a_full_disk_refuses_messages_but_not_acknowledgements(broker):
    reader = persistent_client(broker, "sub")
    reader.subscribed("a", qos=1)
    writer, local = broker.client("pub"), broker.client("local")
    local.subscribed("b")
    writer.published("a", b"x", 1)
    with disk(broker, "full"):
        wait_until(lambda: refuses(writer), 10, "a refusal")
        writer.published("b", b"no session needs this on a disk", 1)
        local.taken("b", b"no session needs this on a disk")
        reader.taken("a", b"x", qos=1)
        while reader.acknowledged(reader.expect(p.PUBLISH)).qos == 1:       # until the one that was refused
            pass
        reader.expect(p.SUBACK, id=reader.subscribe("c"), reasons=[0x97])
        old = broker.client("old", 4)
        old.publish("a", b"x", 1)
        old.expect_end()
    wait_until(lambda: not refuses(writer), 10, "room again")
    assert broker.logged("a message was refused, because the disk of the journal is full")


def fill_for(broker, writer):
    """While the disk is full, a session that is away wants the topics a and live."""
    away = persistent_client(broker, "away")
    for topic in ("a", "live"):
        away.subscribed(topic, qos=2)
    away.disconnect()
    open(broker.journal + ".full", "w", encoding="utf-8").close()
    wait_until(lambda: refuses(writer), 10, "a refusal")


@test
@reason_codes
def connected_subscribers_get_a_refused_message_with_qos_0_unless_they_need_it_exactly_once(broker):
    kept, exact, writer = persistent_client(broker, "kept"), broker.client("exact"), broker.client("pub")
    kept.subscribed("live", qos=1)
    exact.subscribed("live", qos=2)
    fill_for(broker, writer)
    writer.expect(p.PUBREC, id=writer.publish("live", b"two", 2), reason=0x97)
    writer.expect(p.PUBACK, id=writer.publish("live", b"one", 1, retain=True), reason=0x97)
    kept.taken("live", b"two", qos=0)
    for reader in (kept, exact):
        reader.taken("live", b"one", qos=0)
    late = broker.client("late")
    late.subscribed("live")
    late.expect_quiet()


@test
@reason_codes
def a_message_that_mqtt_3_resends_to_a_full_disk_is_not_delivered_each_time(broker):
    reader, writer = broker.client("reader"), broker.client("pub")
    reader.subscribed("live", qos=1)
    fill_for(broker, writer)
    for dup in (False, True, True):
        old = broker.client("old", 4)
        old.send(p.publish(4, "live", b"x", 1, id=1, dup=dup))
        old.expect_end()
    reader.taken("live", b"x", qos=0)
    reader.expect_quiet()


@test
@reason_codes
def a_full_disk_refuses_new_sessions_but_no_wills(broker):
    persistent_client(broker, "old").disconnect()
    writer = broker.client("pub")
    persistent_client(broker, "sub").subscribed("a", qos=1)
    will = p.Will("will", b"x", 1)
    how = {"clean": False, "properties": {"session_expiry_interval": 1000}}
    with disk(broker, "full"):
        wait_until(lambda: refuses(writer), 10, "a refusal")
        client = broker.open()
        client.connect("new", **how)
        client.expect(p.CONNACK, reason=0x97)
        client.expect_end()
        persistent_client(broker, "old", session_present=1, will=will)
        broker.client("short", will=will)


@test
@reason_codes
def a_will_that_comes_to_a_full_disk_takes_no_room_and_is_retained_with_qos_0(broker):
    persistent_client(broker, "device").disconnect()
    witness = broker.client("witness")
    witness.subscribed("live", qos=2)
    fill_for(broker, broker.client("pub"))
    persistent_client(broker, "device", session_present=1, will=p.Will("live", b"<gone>", 2, retain=True)).drop()
    witness.taken("live", b"<gone>", qos=0)
    assert all_retained(broker, "live") == {"live": b"<gone>"}
    persistent_client(broker, "device", session_present=1)      # all before it is written
    assert b"<gone>" not in pathlib.Path(broker.journal).read_bytes()


@test
@reason_codes
def wills_that_came_to_a_full_disk_are_written_when_it_has_room(broker):
    persistent_client(broker, "old").disconnect()
    fill_for(broker, broker.client("pub"))
    persistent_client(broker, "old", session_present=1, will=p.Will("will/old", b"<1>", 1, retain=True))
    broker.client("short", will=p.Will("will/short", b"<2>", 1, retain=True))
    os.remove(broker.journal + ".full")
    journal = pathlib.Path(broker.journal)
    wait_until(lambda: all(will in journal.read_bytes() for will in (b"<1>", b"<2>")), 10, broker.log)
    broker.client("pub").published("a", b"the file has whole units up to here", 1)
    broker.kill()
    broker.start()
    wait_until(lambda: all_retained(broker, "will/+") == {"will/old": b"<1>", "will/short": b"<2>"}, 10, broker.log)


@test
@reason_codes
def a_subscription_of_mqtt_3_1_that_a_full_disk_refuses_ends_the_connection(broker):
    """Its SUBACK has no code for a failure."""
    old = persistent_client(broker, "old", 3)
    fill_for(broker, broker.client("pub"))
    old.subscribe("b")
    old.expect_end()


@test
@reason_codes
def wills_that_were_accepted_are_published_although_the_disk_is_full(broker):
    witness = persistent_client(broker, "witness")
    witness.subscribed("will/+", qos=1)
    witness.disconnect()
    writer = broker.client("pub")
    persistent_client(broker, "sub").subscribed("a", qos=1)
    clients = [broker.client("short", will=p.Will("will/short", b"x", 1)),
               persistent_client(broker, "old", will=p.Will("will/old", b"x", 1, retain=True))]
    with disk(broker, "full"):
        wait_until(lambda: refuses(writer), 10, "a refusal")
        for client in clients:
            client.drop()
        witness = persistent_client(broker, "witness", session_present=1)
        wills = [witness.acknowledged(witness.expect(p.PUBLISH)).topic for _ in clients]
        assert sorted(wills) == ["will/old", "will/short"], wills


run(given=broker_with_a_journal)
