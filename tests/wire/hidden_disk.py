#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""hidden_disk.py - a full disk looks final to no client"""
import contextlib
import os

from lib import packet as p, tiny
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.tap import config, run, test, versions
from lib.users import LASTING
from lib.wait import wait_until

QUOTA_EXCEEDED, KEEP_ALIVE_TIMEOUT = 0x97, 0x8D
WILL = p.Will("will", b"gone", 0)


@contextlib.contextmanager
def started(one):
    """The session "backend" is away, and wants the topics below "kept"."""
    broker = with_control(Daemon({"limits": one.config} if one.config else {}))
    broker.journal = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [tiny.section("journal", "journal", word=broker.journal)]
    with broker:
        backend = persistent(broker, "backend")
        backend.subscribed("kept/#", qos=1)
        backend.disconnect()
        yield broker


def persistent(broker, name, version=5, **how):
    return broker.client(name, version, clean=False, properties=LASTING if version == 5 else None, **how)


def flag(broker, name):
    open("%s.%s" % (broker.journal, name), "w", encoding="utf-8").close()


def unflag(broker, name):
    os.remove("%s.%s" % (broker.journal, name))


def has_cause(broker):
    return any(line.get("cause") == "disk_full" for line in ask(broker, "health"))


def fill(broker, how="full"):
    """The journal notices it at a commit."""
    flag(broker, how)
    probe = broker.client("probe")
    wait_until(lambda: probe.published("probe", b"x", retain=True) or has_cause(broker), 20)
    broker.await_idle()


def await_pause(broker, name):
    wait_until(lambda: ask(broker, "client", client=name)[0].get("paused_by") == "disk_full", 20)


def watch_wills(broker):
    watcher = broker.client("watcher")
    watcher.subscribed("will")
    return watcher


def expect_kept(broker, *payloads):
    backend = persistent(broker, "backend", session_present=1)
    for payload in payloads:
        backend.expect_publish("kept/a", payload)
    backend.expect_quiet()


def waits_and_arrives(broker, how):
    live, meter = broker.client("live"), broker.client("meter", keep_alive=60)
    live.subscribed("kept/a")
    fill(broker, how)
    payloads = [b"first", bytes(200000), b"last"]
    ids = [meter.publish("kept/a", payloads[0], 1)]
    await_pause(broker, "meter")
    meter.pinged()
    ids += [meter.publish("kept/a", payloads[1], 2), meter.publish("kept/a", payloads[2], 1)]
    live.expect_quiet()
    unflag(broker, how)
    for kind, id in zip((p.PUBACK, p.PUBREC, p.PUBACK), ids):
        meter.expect_ack(kind, id)
    for payload in payloads:
        live.taken("kept/a", payload)
    expect_kept(broker, *payloads)
    assert broker.logged("a message waits, because the disk of the journal is full: client=meter")
    assert ask(broker, "counters", counter="vibemq_journal_refused_total")[0]["value"] >= 1


@test
def messages_wait_for_room_and_arrive_once_in_their_order(broker):
    waits_and_arrives(broker, "full")


@test
def messages_wait_while_nothing_can_be_written(broker):
    waits_and_arrives(broker, "stalled")


@test
def a_large_message_waits_with_its_alias_and_properties_and_pings_are_answered(broker):
    meter, payload = broker.client("meter", keep_alive=60), os.urandom(300000)
    meter.published("kept/a", b"first", 1, properties={"topic_alias": 1})
    fill(broker)
    id = meter.publish("", payload, 2, properties={"topic_alias": 1, "content_type": "noise"})
    await_pause(broker, "meter")
    meter.pinged()
    unflag(broker, "full")
    meter.expect_ack(p.PUBREC, id)
    backend = persistent(broker, "backend", session_present=1)
    backend.expect_publish("kept/a", b"first")
    assert backend.expect_publish("kept/a", payload).properties["content_type"] == "noise"


@test
def acknowledgements_that_a_stall_has_caught_wait_in_their_order(broker):
    meter = persistent(broker, "meter")
    flag(broker, "slow")
    caught = meter.publish("kept/a", b"caught", 1), meter.publish("kept/a", b"twice", 2)
    meter.pinged()
    flag(broker, "stalled")
    unflag(broker, "slow")
    wait_until(lambda: has_cause(broker), 20)
    behind = meter.publish("not/kept", b"", 1)
    meter.expect_quiet()
    unflag(broker, "stalled")
    for kind, id in zip((p.PUBACK, p.PUBREC, p.PUBACK), (*caught, behind)):
        meter.expect_ack(kind, id)
    expect_kept(broker, b"caught", b"twice")


@test
@config(max_payload_size="10", max_subscriptions=1)
def what_needs_no_disk_or_is_about_the_client_is_answered_at_once(broker):
    meter = broker.client("meter")
    meter.published("kept/a", b"x", 1)
    backend = persistent(broker, "backend", session_present=1)
    backend.taken("kept/a", b"x")
    fill(broker)
    meter.published("not/kept", b"", 2)
    meter.expect(p.PUBACK, id=meter.publish("kept/a", bytes(11), 1), reason=0x83)
    meter.expect(p.PUBACK, id=meter.publish("$SYS/a", b"x", 1, retain=True), reason=0x87)
    backend.expect(p.SUBACK, id=backend.subscribe("second"), reasons=[QUOTA_EXCEEDED])


@test
def a_client_that_closes_while_it_waits_ends_with_its_will(broker):
    watcher, meter = watch_wills(broker), broker.client("meter", will=WILL)
    fill(broker)
    for _ in range(3):
        meter.publish("kept/a", b"unacknowledged", 1)
    await_pause(broker, "meter")
    meter.drop()
    watcher.taken("will", b"gone")
    unflag(broker, "full")
    wait_until(lambda: not has_cause(broker), 20)
    expect_kept(broker)


@test
def a_disconnect_behind_a_waiting_message_counts_and_no_later_message_overtakes(broker):
    watcher, meter = watch_wills(broker), broker.client("meter", will=WILL)
    watcher.subscribed("not/kept")
    fill(broker)
    meter.publish("kept/a", b"first", 1)
    meter.publish("not/kept", b"second", 1)
    meter.publish("not/kept", b"at most once")
    meter.send(p.disconnect(5))
    await_pause(broker, "meter")
    meter.drop()
    watcher.taken("not/kept", b"at most once")
    wait_until(lambda: [line["client"] for line in ask(broker, "clients") if line.get("connected")].count("meter") == 0)
    watcher.expect_quiet()


@test
def a_client_that_falls_silent_while_it_waits_ends_with_its_will(broker):
    watcher = watch_wills(broker)
    fill(broker)
    meter = broker.client("meter", will=WILL, keep_alive=3)
    for _ in range(30):
        meter.publish("kept/a", bytes(10000), 1)
    meter.expect_closed(KEEP_ALIVE_TIMEOUT, timeout=20)
    watcher.taken("will", b"gone")


@test
def a_client_that_cannot_send_more_does_not_count_as_silent(broker):
    watcher = watch_wills(broker)
    fill(broker)
    meter = broker.client("meter", will=WILL, keep_alive=3)
    meter.publish("kept/a", b"x", 1, id=1)
    meter.socket.settimeout(1)
    with contextlib.suppress(TimeoutError):
        while True:
            meter.socket.sendall(p.publish(5, "nowhere", bytes(100000)))
    await_pause(broker, "meter")
    silent = broker.client("silent", keep_alive=4)
    silent.expect_closed(KEEP_ALIVE_TIMEOUT, timeout=20)
    watcher.expect_quiet()
    unflag(broker, "full")
    while (packet := meter.receive()).type == p.PINGRESP:
        pass
    assert (packet.type, packet.id, packet.reason) == (p.PUBACK, 1, 0)


def leave_backlog(broker, n):
    meter = broker.client("meter")
    for i in range(n):
        meter.published("kept/a", b"%d" % i, 1)
    fill(broker)
    return persistent(broker, "backend", session_present=1)


@test
@config(max_inflight=2)
def a_waiting_client_takes_its_backlog_and_loses_no_result(broker):
    backend, ids = leave_backlog(broker, 200), []
    for i in range(200):
        job = backend.expect_publish("kept/a", b"%d" % i)
        ids.append(backend.publish("result/%d" % i, bytes(1000), 1, retain=True))
        backend.acknowledged(job)
    await_pause(broker, "backend")
    unflag(broker, "full")
    for id in ids:
        backend.expect_ack(p.PUBACK, id)


@test
@config(max_inflight=2)
def a_waiting_client_keeps_getting_messages_that_need_no_disk(broker):
    reader, writer = broker.client("reader"), broker.client("writer")
    reader.subscribed("live", qos=2)
    fill(broker)
    id = reader.publish("status", b"x", 1, retain=True)
    await_pause(broker, "reader")
    for i in range(100):
        writer.published("live", b"%d" % i, 1 + i % 2)
        reader.taken("live", b"%d" % i)
    unflag(broker, "full")
    reader.expect_ack(p.PUBACK, id)


@test
@config(max_inflight=2)
def a_client_that_keeps_its_backlog_until_it_has_an_answer_gets_the_code(broker):
    backend = leave_backlog(broker, 5)
    jobs = [backend.expect_publish("kept/a", b"%d" % i) for i in range(2)]
    backend.expect(p.SUBACK, id=backend.subscribe("new"), reasons=[QUOTA_EXCEEDED])
    for i in range(2, 5):
        backend.expect(p.PUBACK, timeout=20, id=backend.publish("result", b"x", 1, retain=True), reason=QUOTA_EXCEEDED)
        backend.acknowledged(jobs.pop(0))
        jobs.append(backend.expect_publish("kept/a", b"%d" % i))
    for job in jobs:
        backend.acknowledged(job)
    backend.publish("result", b"x", 1, retain=True)
    await_pause(broker, "backend")


@test
def a_malformed_packet_behind_a_waiting_message_ends_the_connection_in_its_turn(broker):
    meter = broker.client("meter")
    fill(broker)
    id = meter.publish("kept/a", b"x", 1)
    meter.send(b"\x40\x01\x00")
    meter.pinged()
    unflag(broker, "full")
    while (packet := meter.receive()).type == p.PUBACK:
        assert packet.id == id
    assert (packet.type, packet.reason) == (p.DISCONNECT, 0x81)
    expect_kept(broker, b"x")


@test
@versions(3, 4, 5)
@config(flapping_count=2, flapping_ban_time="1h")
def logins_and_subscriptions_that_need_the_disk_only_close_and_ban_nobody(broker, version):
    persistent(broker, "old", version).disconnect()
    fill(broker)
    new = broker.open(version)
    new.connect("new", clean=False, properties=LASTING if version == 5 else None)
    new.expect_end()
    assert ask(broker, "counters", counter="vibemq_connects_refused_total")[0]["value"] == 1
    for _ in range(3):
        old = persistent(broker, "old", version, session_present=1)
        old.subscribe("new")
        old.expect_end()
    unflag(broker, "full")
    wait_until(lambda: not has_cause(broker), 20)
    persistent(broker, "old", version, session_present=1).subscribed("new")


@test
def an_unsubscribe_that_cannot_be_written_only_closes(broker):
    backend = persistent(broker, "backend", session_present=1)
    fill(broker, "stalled")
    backend.unsubscribe("kept/#")
    backend.expect_end()


@test
def a_reload_that_turns_the_option_off_ends_the_wait(broker):
    meter = broker.client("meter")
    fill(broker)
    ids = [meter.publish("kept/a", b"x", 1) for _ in range(3)]
    await_pause(broker, "meter")
    broker.reload(limits={"hide_outages": False})
    for id in ids:
        meter.expect(p.PUBACK, id=id, reason=QUOTA_EXCEEDED)


run(given=started)
