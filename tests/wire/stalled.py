#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""stalled.py - a journal that cannot be written at all: each client gets service or a refusal"""
import contextlib
import os
import signal

from lib import packet as p
from lib.cluster import all_retained
from lib.control import Operator, ask, with_control
from lib.disks import is_refused
from lib.journal import broker_with_a_journal
from lib.tap import config, reason_codes, run, test, versions
from lib.users import resume, roles, write, write_users
from lib.wait import wait_until

QUOTA_EXCEEDED, UNAVAILABLE = 0x97, 3
NO_LOCAL = 4


def session(version=5, expiry=1000):
    return {"clean": False, "properties": {"session_expiry_interval": expiry} if version == 5 else None}


def flag(broker, name):
    open("%s.%s" % (broker.journal, name), "w", encoding="utf-8").close()


def unflag(broker, name):
    os.remove("%s.%s" % (broker.journal, name))


def reason_for(client, topic, payload=b"x", **how):
    return client.expect(p.PUBACK, id=client.publish(topic, payload, 1, **how)).reason


@contextlib.contextmanager
def stalling(broker):
    """What clients send in the block is accepted, and then finds no space. Afterwards all workers know that."""
    probe = broker.client("probe", 4)
    probe.published("probe", b"all before is safe", 1, retain=True)
    flag(broker, "slow")
    yield
    probe.publish("probe", b"x", 1, retain=True)
    flag(broker, "stalled")
    unflag(broker, "slow")
    probe.expect_end()
    broker.await_idle()


def stall(broker):
    with stalling(broker):
        pass


def give_space(broker):
    unflag(broker, "stalled")
    wait_until(lambda: not is_refused(broker, "probe", b"", retain=True), 10, broker.log)
    broker.await_idle()


def leave_session(broker, name, *filters, qos=1, version=5):
    client = broker.client(name, version, **session(version))
    client.subscribed(*filters, qos=qos)
    client.disconnect()


def expect_refusal(broker, name, version=5, **how):
    client = broker.open(version)
    client.connect(name, **how)
    client.expect_refused(QUOTA_EXCEEDED, UNAVAILABLE)


@test
def the_verdict_names_the_disk_and_no_command_succeeds_before_there_is_space(broker):
    broker.stop()
    with_control(broker).start()
    leave_session(broker, "away", "kept")
    stall(broker)
    assert ask(broker, "health")[0]["cause"] == "disk_full"
    assert "nothing was published" in ask(broker, "publish", topic="t", payload="1", retain=True)[0]["error"]
    operator = Operator(broker)
    operator.send("kick", client="away", end_session=True)
    wait_until(lambda: not ask(broker, "clients", client="away"), 10)
    assert not operator.has_line()
    unflag(broker, "stalled")
    assert [line["type"] for line in operator.rest()] == ["kicked"]
    wait_until(lambda: ask(broker, "health")[0]["health"] == "healthy", 10)


@test
@reason_codes
def acknowledgements_that_waited_become_refusals_unless_they_promise_nothing(broker):
    leave_session(broker, "away", "kept")
    reader, writer, old = broker.client("reader"), broker.client("writer"), broker.client("old", 4)
    reader.subscribed("live", qos=2)
    writer.published("state", b"on", 1, retain=True)
    with stalling(broker):
        ids = [writer.publish("kept", b"1", 1), writer.publish("live", b"2", 1),
               writer.publish("state", b"", 1, retain=True)]
        suback = writer.subscribe("own", qos=2)
        writer.pinged()
        old.publish("kept", b"3", 1)
        old.pinged()
    for id, reason in zip(ids, (QUOTA_EXCEEDED, 0, QUOTA_EXCEEDED)):
        writer.expect(p.PUBACK, id=id, reason=reason)
    writer.expect(p.SUBACK, id=suback, reasons=[2])
    old.expect_end()
    reader.taken("live", b"2", qos=1)
    writer.published("live", b"4", 2)
    reader.taken("live", b"4", qos=2)
    reader.published("own", b"5", 2)
    writer.taken("own", b"5", qos=2)


@test
def why_names_the_full_disk_also_without_a_publisher(broker):
    broker.stop()
    with_control(broker).start()
    leave_session(broker, "app", "a")
    assert ask(broker, "why", topic="a", to="app", qos=1)[-1]["result"] == "good"
    stall(broker)
    lines = ask(broker, "why", topic="a", to="app", qos=1)
    assert lines[-1]["result"] == "maybe" and any("disk is full" in line["detail"] for line in lines), lines


@test
@reason_codes
def a_retained_message_is_not_cleared_with_an_acknowledgement(broker):
    writer = broker.client("writer")
    for topic in "ab":
        writer.published(topic, b"on", 1, retain=True)
    stall(broker)
    assert reason_for(writer, "a", b"", retain=True) == QUOTA_EXCEEDED
    writer.published("b", b"", retain=True)
    assert reason_for(writer, "live") == 0x10
    assert all_retained(broker, "a") == {"a": b"on"} and not all_retained(broker, "b")


@test
@versions(4, 5)
def a_device_resumes_its_session_and_subscribes_again(broker, version):
    leave_session(broker, "device", "command", version=version)
    writer = broker.client("writer")
    writer.subscribed("status")
    writer.published("command", b"queued", 1)
    stall(broker)
    device = broker.client("device", version, session_present=1, will=p.Will("status", b"gone", 1), **session(version))
    device.taken("command", b"queued", qos=1)
    device.subscribed("command", qos=1)
    writer.publish("command", b"live")
    device.taken("command", b"live")
    device.published("status", b"here", 1)
    writer.taken("status", b"here")
    device.drop()
    writer.taken("status", b"gone")


@test
@reason_codes
def the_client_whose_connection_finds_the_disk_full_is_served_or_refused(broker):
    leave_session(broker, "known", "a")
    witness, known, new = broker.client("witness"), broker.open(), broker.open()
    witness.subscribed("will")
    with stalling(broker):
        known.connect("known", **session())
        new.connect("new", will=p.Will("will", b"x"), **session())
        broker.await_idle()
    known.expect(p.CONNACK, reason=0, session_present=1)
    known.pinged()
    new.expect_refused(QUOTA_EXCEEDED, UNAVAILABLE)
    witness.expect_quiet()
    give_space(broker)
    broker.client("new", session_present=0, **session())


@test
@reason_codes
def what_would_change_a_session_is_refused_and_changes_nothing(broker):
    for name, version in (("five", 5), ("four", 4)):
        leave_session(broker, name, "a", version=version)
    stall(broker)
    expect_refusal(broker, "five", clean=True)
    expect_refusal(broker, "five", **session(expiry=2000))
    expect_refusal(broker, "new", 4, **session(4))
    five, four = (broker.client(name, v, session_present=1, **session(v)) for name, v in (("five", 5), ("four", 4)))
    five.expect(p.SUBACK, id=five.subscribe(("a", 2), ("b", 0), ("a", 1)), reasons=[QUOTA_EXCEEDED, QUOTA_EXCEEDED, 1])
    five.expect(p.UNSUBACK, id=five.unsubscribe("a", "b"), reasons=[0x83, 0x11])
    five.expect(p.PUBREC, id=five.publish("live", b"x", 2), reason=QUOTA_EXCEEDED)
    four.unsubscribe("a")
    four.expect_end()
    four = broker.client("four", 4, session_present=1, **session(4))
    broker.client("writer").publish("a", b"still")
    for client in (five, four):
        client.taken("a", b"still")


@test
@reason_codes
def the_end_of_a_subscription_or_session_is_not_confirmed_if_it_finds_no_space(broker):
    leave_session(broker, "cleaner", "a")
    subscriber, cleaner = broker.client("subscriber", **session()), broker.open()
    subscriber.subscribed("a")
    with stalling(broker):
        subscriber.unsubscribe("a")
        subscriber.pinged()
        cleaner.connect("cleaner", clean=True)
        broker.await_idle()
    subscriber.expect_closed(QUOTA_EXCEEDED)
    cleaner.expect_refused(QUOTA_EXCEEDED, UNAVAILABLE)


@test
@reason_codes
def a_client_whose_request_is_half_done_is_refused_until_that_is_safe(broker):
    leave_session(broker, "away", "once", qos=2)
    subscriber, publisher = broker.client("subscriber", **session()), broker.client("publisher", **session())
    with stalling(broker):
        subscriber.subscribe("a")
        id = publisher.publish("once", b"x", 2)
        for client in (subscriber, publisher):
            client.pinged()
    for name, client in (("subscriber", subscriber), ("publisher", publisher)):
        client.expect_closed(QUOTA_EXCEEDED)
        expect_refusal(broker, name, **session())
    give_space(broker)
    broker.client("publisher", session_present=1, **session()).published("once", b"x", 2, id=id, dup=True)
    away = broker.client("away", session_present=1, **session())
    away.taken("once", b"x", qos=2)
    away.expect_quiet()


@test
@config(limits={"max_unsent_bytes": "64KiB"})
def steps_of_qos_2_wait_for_space_and_hold_up_nothing(broker):
    leave_session(broker, "device", "once", "live", qos=2)
    writer, large = broker.client("writer"), bytes(100000)
    writer.published("once", large, 2)
    other = broker.client("other", **session())
    id = other.publish("nobody", b"x", 2)
    other.expect_ack(p.PUBREC, id)
    stall(broker)
    other.ack(p.PUBREL, id)
    device = broker.client("device", session_present=1, **session())
    device.published("nobody", b"x", 1)
    other.published("nobody", b"x", 1)
    writer.publish("live", b"now")
    device.taken("live", b"now")
    give_space(broker)
    other.expect(p.PUBCOMP, id=id, reason=0)
    device.taken("once", large, qos=2)


def resume_with_room_for_two(broker):
    return broker.client("device", session_present=1, clean=False,
                         properties={"session_expiry_interval": 1000, "receive_maximum": 2})


def check_passing(broker, crashes):
    leave_session(broker, "device", "once", "other", "state/+", qos=2)
    writer, once = broker.client("writer"), [b"%d" % n for n in range(5)]
    writer.published("state/a", b"on", 0, retain=True)
    for payload in once:
        writer.published("once", payload, 2)
        writer.published("other", payload, 1)
    stall(broker)
    device = resume_with_room_for_two(broker)
    for payload in once:
        device.taken("other", payload, qos=1)
    device.subscribed("state/+", qos=2)
    device.taken("state/a", b"on")
    assert reason_for(writer, "other", b"refused") == QUOTA_EXCEEDED
    device.taken("other", b"refused", qos=0)
    if crashes:
        broker.kill()
        unflag(broker, "stalled")
        device = broker.start().client("device", session_present=1, **session())
    else:
        give_space(broker)
    got = []
    while len(got) < len(once):
        packet = device.receive()
        if packet.type == p.PUBREL:
            device.ack(p.PUBCOMP, packet.id)
        elif packet.qos == 2:
            got.append(packet.payload)
            device.ack(p.PUBREC, packet.id)
    assert got == once


@test
@reason_codes
def queued_and_retained_messages_pass_more_qos_2_than_the_window_has_room_for(broker):
    check_passing(broker, False)


@test
@reason_codes
def qos_2_that_others_have_passed_arrives_once_after_a_crash(broker):
    check_passing(broker, True)


@test
def qos_0_passes_a_window_that_qos_2_has_filled_before(broker):
    leave_session(broker, "device", "once", "live", "state", qos=2)
    writer = broker.client("writer")
    writer.published("state", b"on", 0, retain=True)
    for _ in range(3):
        writer.published("once", b"x", 2)
    device = broker.client("device", session_present=1, **session())
    for _ in range(3):
        device.expect_publish("once", b"x")
    device.disconnect()
    device = resume_with_room_for_two(broker)
    for _ in range(2):
        device.expect_publish("once", b"x")
    writer.published("live", b"before")
    stall(broker)
    device.taken("live", b"before")
    device.subscribed("state", qos=2)
    writer.publish("live", b"after")
    device.taken("live", b"after")


@test
def a_retained_message_with_qos_2_holds_up_no_others(broker):
    leave_session(broker, "device", "state/+", qos=2)
    writer = broker.client("writer")
    device = resume_with_room_for_two(broker)
    for n in range(6):
        writer.published("state/%d" % n, b"x", 2 if n < 5 else 1, retain=True)
        device.taken("state/%d" % n, b"x")
    device.pinged()
    stall(broker)
    device.subscribed("state/+", qos=2)
    device.taken("state/5", b"x", qos=1)
    give_space(broker)
    assert device.expect(p.PUBLISH).qos == 2


def publish_many(writer, topic, n, qos):
    for _ in range(n // 20):
        ids = [writer.publish(topic, b"x", qos) for _ in range(20)]
        for id in ids:
            writer.expect(p.PUBACK if qos == 1 else p.PUBREC, id=id)
        if qos == 2:
            for id in ids:
                writer.ack(p.PUBREL, id)
            for id in ids:
                writer.expect(p.PUBCOMP, id=id)


def take_until(device, topic):
    """The messages before one of that topic."""
    got = []
    while True:
        packet = device.receive()
        if packet.type == p.PUBREL:
            device.ack(p.PUBCOMP, packet.id)
        elif packet.topic == topic:
            return got
        else:
            got.append(packet)
            if packet.qos:
                device.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)


@test
def a_retained_message_that_was_passed_by_a_newer_one_is_not_the_last_word(broker):
    leave_session(broker, "device", "queued/+", "listed/+", "end", qos=2)
    writer = broker.client("writer")
    device = broker.client("device", session_present=1, **session())
    for topic in "listed/set", "listed/cleared":
        writer.published(topic, b"old", 2, retain=True)
        device.taken(topic, b"old")
    device.disconnect()
    for topic in "set", "cleared", "kept", "passed", "followed":
        writer.published("queued/" + topic, b"old", 2, retain=True)
    writer.published("queued/passed", b"new", 1, retain=True)
    writer.published("queued/followed", b"", 2, retain=True)
    stall(broker)
    device = broker.client("device", session_present=1, **session())
    device.taken("queued/passed", b"new")
    device.subscribed("listed/+", qos=2)
    broker.await_idle()
    for way in "queued", "listed":
        for topic, payload in ("/set", b"new"), ("/cleared", b""):
            writer.published(way + topic, payload, 0, retain=True)
            device.taken(way + topic, payload)
    give_space(broker)
    writer.published("end", b"x", 2)
    got = {}
    for packet in take_until(device, "end"):
        got.setdefault(packet.topic, []).append(packet.payload)
    assert got == {"queued/kept": [b"old"],
                   **dict.fromkeys(("queued/set", "listed/set", "queued/passed"), [b"old", b"new"]),
                   **dict.fromkeys(("queued/cleared", "listed/cleared", "queued/followed"), [b"old", b""])}, got


def leave_old_states(broker, topics, *filters):
    leave_session(broker, "device", "end", *filters, qos=2)
    writer = broker.client("writer")
    for topic in topics:
        writer.published(topic, b"old", 2, retain=True)
    return writer


def replace_states(writer, device, topics, payload=b"new"):
    for topic in topics:
        writer.published(topic, payload, retain=True)
        device.taken(topic, payload)


def take_all(broker, device, n=0):
    """The payloads by topic. The first `n` make room in the queue for a message that marks the end."""
    got = []
    while len(got) < n:
        packet = device.receive()
        assert packet.type in (p.PUBLISH, p.PUBREL), packet
        device.ack(p.PUBCOMP if packet.type == p.PUBREL else p.PUBREC, packet.id)
        got += [packet] if packet.type == p.PUBLISH else []
    broker.client("marker").published("end", b"x", 2)
    payloads = {}
    for packet in got + take_until(device, "end"):
        payloads.setdefault(packet.topic, []).append(packet.payload)
    return payloads


def check_full_queue(broker):
    topics = ["state/%d" % n for n in range(10)]
    writer = leave_old_states(broker, topics, "state/+")
    stall(broker)
    device = resume_with_room_for_two(broker)
    replace_states(writer, device, topics)
    give_space(broker)
    got = take_all(broker, device, len(topics) + 2)
    assert got == dict.fromkeys(topics, [b"old", b"new"]), got


@test
@config(limits={"max_queued_messages": 12})
def a_repetition_waits_for_room_in_the_queue(broker):
    check_full_queue(broker)


@test
@config(limits={"max_queued_messages": 10, "drop_policy": "oldest"})
def a_repetition_pushes_nothing_out_of_the_queue(broker):
    check_full_queue(broker)


@test
@config(limits={"max_queued_messages": 10, "drop_policy": "disconnect"})
def a_repetition_disconnects_nobody(broker):
    check_full_queue(broker)


@test
def only_what_a_subscription_asks_for_is_repeated(broker):
    topics = "echo", "local/own", "local/other", "left"
    writer = leave_old_states(broker, topics, "echo", ("local/+", 2 | NO_LOCAL), "left")
    device = broker.client("device", session_present=1, clean=False,
                           properties={"session_expiry_interval": 1000, "receive_maximum": 1})
    device.expect_publish("echo", b"old")
    device.unsubscribed("left")
    device.disconnect()
    stall(broker)
    device = broker.client("device", session_present=1, **session())
    writer.published("left", b"new", retain=True)
    replace_states(writer, device, ["local/other"])
    for topic in "local/own", "echo":
        device.publish(topic, b"new", retain=True)
    device.taken("echo", b"new")
    give_space(broker)
    got = take_all(broker, device)
    assert got == {**dict.fromkeys(("echo", "local/other"), [b"old", b"new"]),
                   **dict.fromkeys(("local/own", "left"), [b"old"])}, got


@test
def nothing_is_repeated_for_a_client_that_was_away_all_the_time(broker):
    writer = leave_old_states(broker, ["state"], "state")
    stall(broker)
    writer.published("state", b"new", retain=True)
    give_space(broker)
    got = take_all(broker, broker.client("device", session_present=1, **session()))
    assert got == {"state": [b"old"]}, got


@test
def repetitions_outlast_two_stalls_their_connections_and_a_crash(broker):
    writer = leave_old_states(broker, ["state"], "state")
    for payload in b"new", b"newer":
        stall(broker)
        device = broker.client("device", session_present=1, **session())
        replace_states(writer, device, ["state"], payload)
        device.disconnect()
        give_space(broker)
    writer.published("probe", b"all before is safe", 1, retain=True)
    broker.kill()
    got = take_all(broker, broker.start().client("device", session_present=1, **session()))
    assert got == {"state": [b"old", b"new", b"newer"]}, got


@test
def qos_1_that_has_passed_is_repeated_even_if_it_is_still_in_flight(broker):
    writer = leave_old_states(broker, ["state"], "state")
    device = broker.client("device", session_present=1, **session())
    device.expect_publish("state", b"old")
    device.disconnect()
    writer.published("state", b"new", 1, retain=True)
    stall(broker)
    device = broker.client("device", session_present=1, **session())
    device.expect_publish("state", b"new")
    give_space(broker)
    got = take_all(broker, device)
    assert got == {"state": [b"old", b"new"]}, got


@test
@config(limits={"max_queued_messages": 40})
def retained_messages_pass_a_full_queue_of_qos_2_and_push_nothing_out(broker):
    writer = broker.client("writer")
    device = broker.client("device", **session())
    device.subscribed("once", "state", "exact/+", "end", qos=2)
    for topic, qos in [("state", 0)] + [("exact/%d" % n, 2) for n in range(5)]:
        writer.published(topic, b"on", qos, retain=True)
        device.taken(topic, b"on")
    device.disconnect()
    publish_many(writer, "once", 40, 2)
    stall(broker)
    device = broker.client("device", session_present=1, **session())
    device.subscribed("state", qos=2)
    device.taken("state", b"on")
    device.subscribed("exact/+", qos=2)
    broker.await_idle()
    give_space(broker)
    writer.published("end", b"x", 2)
    topics = sorted(packet.topic for packet in take_until(device, "end"))
    assert topics == ["exact/%d" % n for n in range(5)] + ["once"] * 40, topics


def let_ann_read(broker, *filters):
    return write(broker, "acl", roles(admin=["#"], ann=list(filters)) + "anonymous: [admin]\n")


def subscribe_ann(broker):
    broker.stop()
    broker.settings["plugins"].append({"name": "auth", "users": write_users(broker, "ann", "admin"),
                                       "allow_anonymous": True, "acl": let_ann_read(broker, "a", "b")})
    broker.start()
    ann = resume(broker, "ann", 0)
    ann.subscribed("a", "b", qos=2)
    return ann


@test
def messages_that_wait_for_space_need_the_right_when_they_leave(broker):
    ann, writer = subscribe_ann(broker), broker.client("writer")
    ann.disconnect()
    broker.await_idle()
    for topic in "a", "b":
        writer.published(topic, b"x", 2)
    stall(broker)
    ann = resume(broker, "ann", 1)
    ann.pinged()
    let_ann_read(broker, "b")
    broker.reload()
    give_space(broker)
    ann.taken("b", b"x", qos=2)
    ann.disconnect()
    let_ann_read(broker, "a", "b")
    broker.reload()
    resume(broker, "ann", 1).expect_quiet()


@test
def a_repetition_that_has_lost_its_right_while_it_waited_is_only_released(broker):
    ann, writer = subscribe_ann(broker), broker.client("writer")
    writer.published("a", b"x", 2)
    first = ann.expect_publish("a", b"x")
    writer.published("b", b"x", 2)
    second = ann.expect_publish("b", b"x")
    with stalling(broker):
        ann.ack(p.PUBREC, second.id)
        ann.pinged()
    ann.disconnect()
    ann = resume(broker, "ann", 1)
    ann.pinged()
    let_ann_read(broker, "b")
    broker.reload()
    give_space(broker)
    assert {ann.expect(p.PUBREL).id for _ in range(2)} == {first.id, second.id}
    ann.expect_quiet()


@test
def steps_of_qos_2_that_were_under_way_go_on_waiting(broker):
    device = broker.client("device", **session())
    id = device.publish("nobody", b"x", 2)
    device.expect_ack(p.PUBREC, id)
    with stalling(broker):
        device.ack(p.PUBREL, id)
        device.pinged()
    device.published("nobody", b"x", 1)
    give_space(broker)
    device.expect(p.PUBCOMP, id=id, reason=0)


@test
@config(limits={"max_journal_bytes": "64KiB"})
@reason_codes
def changes_pile_up_only_to_a_limit_and_nobody_is_throttled(broker):
    leave_session(broker, "device", "a")
    writer = broker.client("writer")
    with stalling(broker):
        id = writer.publish("a", bytes(100000), 1)
        broker.await_idle()
    writer.expect(p.PUBACK, id=id, reason=QUOTA_EXCEEDED)
    for i in range(100):
        topic = "%d/%s" % (i, "x" * 1000)
        writer.publish(topic, b"x", retain=True)
        writer.published(topic, b"", retain=True)
    assert broker.logged("limits.max_journal_bytes wait for space"), broker.log()
    expect_refusal(broker, "device", **session())
    give_space(broker)
    broker.client("device", session_present=1, **session())


@test
def a_stop_is_no_failure_and_loses_nothing_that_was_acknowledged(broker):
    broker.client("writer").published("a", b"safe", 1, retain=True)
    stall(broker)
    broker.stop()
    assert broker.logged("the disk has no space for the last changes"), broker.log()
    assert all_retained(broker.start(), "a") == {"a": b"safe"}


@test
def a_stop_is_a_failure_if_acknowledgements_did_not_wait_for_what_it_loses(broker):
    flag(broker, "lazy")
    flag(broker, "slow")
    broker.kill()
    writer = broker.start().client("writer")
    writer.published("a", b"lost", 1, retain=True)
    flag(broker, "stalled")
    unflag(broker, "slow")
    broker.signal(signal.SIGTERM)
    assert broker.wait_exit() == 1 and broker.logged("acknowledged in the last second"), broker.log()


@test
@reason_codes
def a_start_whose_round_finds_no_space_serves_clients(broker):
    leave_session(broker, "device", "a")
    broker.client("writer").published("a", b"queued", 1)
    broker.kill()
    flag(broker, "draft")
    flag(broker, "stalled")
    device = broker.start().client("device", session_present=1, **session())
    device.taken("a", b"queued", qos=1)
    assert reason_for(device, "b", retain=True) == QUOTA_EXCEEDED
    give_space(broker)
    device.published("b", b"safe", 1, retain=True)
    broker.kill()
    assert all_retained(broker.start(), "b") == {"b": b"safe"}


run(given=broker_with_a_journal)
