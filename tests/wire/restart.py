#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""restart.py - what a broker with a journal still knows after a crash

The journal is kept by a small plugin for tests, so these are tests of what the broker writes and reads.
"""
import contextlib
import os
import socket

from lib import packet as p, tiny
from lib.cluster import free_port
from lib.journal import broker_with_a_journal
from lib.tap import config, reason_codes, run, test, versions
from lib.wait import wait_until


def written(client, retain=False):
    """Waits until the journal has everything that concerns the client: that is what a PUBACK says. A client whose
    session ends with it waits for its will only if it retains a message."""
    client.published("nobody/wants/this", b"x", 1, retain=retain)


def crash(broker):
    """Ends the broker without a warning, and starts it again."""
    broker.kill()
    broker.start()


@test
def retained_messages_survive_a_crash(broker):
    properties = {"content_type": "text/plain", "user_property": [("a", "b")]}
    client = broker.client("one")
    client.published("a", b"old", 1, retain=True)
    client.published("a", b"new", 1, retain=True, properties=properties)
    client.published("b", b"gone", 1, retain=True)
    client.published("b", b"", 1, retain=True)
    for _ in range(2):
        crash(broker)
        client = broker.client("two")
        client.subscribed("#", qos=1)
        packet = client.taken("a", b"new", qos=1, retain=1)
        assert packet.properties["content_type"] == "text/plain", packet.properties
        client.expect_quiet()


def persistent_client(broker, name, version=5, **how):
    properties = {"session_expiry_interval": 1000} if version == 5 else None
    return broker.open(version).connected(name, clean=False, properties=properties, **how)


@test
def retained_messages_that_a_new_subscription_has_not_got_yet_come_after_a_crash(broker):
    topics = {"a/%d" % i for i in range(5)}
    for topic in topics:
        broker.client("pub").published(topic, b"x", 1, retain=True)
    client = broker.open()
    client.connected("sub", clean=False, properties={"session_expiry_interval": 1000, "receive_maximum": 1})
    client.subscribe("a/+", qos=1)
    assert {client.receive().type for _ in range(2)} == {p.SUBACK, p.PUBLISH}       # in any order
    crash(broker)
    client = persistent_client(broker, "sub", session_present=1)
    found = set()
    while found != topics:      # the first one may come twice
        found.add(client.expect(p.PUBLISH).topic)


@test
@versions(3, 4, 5)
def a_session_keeps_its_subscriptions_and_queue(broker, version):
    client = persistent_client(broker, "sub", version)
    client.subscribed("a/+", qos=1)
    client.subscribed("b", "gone", qos=2)
    client.unsubscribed("gone")
    client.disconnect()
    other = broker.client("pub", version)
    for i in range(5):
        other.published("a/b", b"%d" % i, 1)
    other.published("b", b"exactly once", 2)
    other.published("gone", b"for nobody", 1)
    for _ in range(2):
        crash(broker)
    client = persistent_client(broker, "sub", version, session_present=1)
    for i in range(5):
        client.taken("a/b", b"%d" % i, qos=1)
    client.taken("b", b"exactly once", qos=2)
    broker.client("pub", version).published("a/b", b"live", 1)
    client.taken("a/b", b"live", qos=1)
    written(client)
    crash(broker)
    client = persistent_client(broker, "sub", version, session_present=1)
    client.expect_quiet()


@test
def what_is_in_flight_is_sent_again_with_the_same_identifiers(broker):
    client = persistent_client(broker, "sub")
    client.subscribed("a", qos=2)
    other = broker.client("pub")
    for i in range(4):
        other.published("a", b"%d" % i, 1 + i % 2)
    # Those with QoS 2 wait for the journal, and the others may overtake them.
    sent = sorted((client.expect(p.PUBLISH) for _ in range(4)), key=lambda message: message.payload)
    client.ack(p.PUBACK, sent[0].id)
    client.ack(p.PUBREC, sent[1].id)
    client.expect(p.PUBREL, id=sent[1].id)
    for _ in range(2):
        crash(broker)
        client = persistent_client(broker, "sub", session_present=1)
        packets = [client.receive() for _ in range(3)]
        assert [(q.type, q.id) for q in packets] == [
            (p.PUBREL, sent[1].id), (p.PUBLISH, sent[2].id), (p.PUBLISH, sent[3].id)], packets
    client.ack(p.PUBCOMP, sent[1].id)
    client.acknowledged(packets[1])
    client.acknowledged(packets[2])
    written(client)
    crash(broker)
    persistent_client(broker, "sub", session_present=1).expect_quiet()


@test
@reason_codes
def a_qos_2_message_is_not_taken_twice(broker):
    listener = persistent_client(broker, "sub")
    listener.subscribed("a", qos=1)
    client = persistent_client(broker, "pub")
    id = client.publish("a", b"once", 2)
    client.expect_ack(p.PUBREC, id)
    crash(broker)
    client = persistent_client(broker, "pub", session_present=1)
    client.publish("a", b"once", 2, id=id, dup=True)
    client.expect_ack(p.PUBREC, id)
    client.ack(p.PUBREL, id)
    client.expect(p.PUBCOMP, id=id, reason=0)
    crash(broker)
    client = persistent_client(broker, "pub", session_present=1)
    client.ack(p.PUBREL, id)
    client.expect(p.PUBCOMP, id=id, reason=0x92)
    listener = persistent_client(broker, "sub", session_present=1)
    listener.taken("a", b"once")
    listener.expect_quiet()


@test
def a_round_that_begins_at_the_start_loses_nothing(broker):
    client = persistent_client(broker, "sub")
    client.subscribed("a", qos=1)
    client.disconnect()
    other = broker.client("pub")
    n = 300
    for i in range(n):
        other.publish("a", b"%01000d" % i, 1)
    for _ in range(n):
        other.expect(p.PUBACK)
    for _ in range(5):
        crash(broker)
    client = persistent_client(broker, "sub", session_present=1)
    for i in range(n):
        client.taken("a", b"%01000d" % i)


@test
def a_crash_in_the_middle_of_a_write_spoils_nothing_that_is_written_later(broker):
    broker.client("one").published("a", b"x", 1, retain=True)
    broker.kill()
    with open(broker.journal, "ab") as file:
        file.write(b"\xff\0\0\0" + b"the beginning of a unit of 255 bytes")
    broker.start()
    broker.client("two").published("b", b"y", 1, retain=True)
    crash(broker)
    client = broker.client("three")
    client.subscribed("#", qos=1)
    assert {client.acknowledged(client.expect(p.PUBLISH)).topic for _ in range(2)} == {"a", "b"}


@test
def stopping_the_broker_ends_no_session_that_should_last(broker):
    client = persistent_client(broker, "sub")
    client.subscribed("a", qos=1)
    broker.stop()
    broker.start()
    broker.client("pub").published("a", b"x", 1)
    persistent_client(broker, "sub", session_present=1).taken("a", b"x")


@test
def a_session_that_has_ended_does_not_return(broker):
    client = persistent_client(broker, "sub")
    client.subscribed("a", qos=1)
    client.disconnect()
    broker.open().connected("sub", clean=True, session_present=0)
    crash(broker)
    persistent_client(broker, "sub", session_present=0)


@test
def messages_of_a_shared_group_go_to_another_member_also_after_a_crash(broker):
    first = persistent_client(broker, "first")
    first.subscribed("$share/g/a", qos=1)
    first.disconnect()
    other = broker.client("pub")
    for i in range(3):
        other.published("a", b"%d" % i, 1)
    crash(broker)
    second = persistent_client(broker, "second")
    second.subscribed("$share/g/a", qos=1)
    broker.open().connected("first", clean=True, session_present=0)
    for i in range(3):
        second.taken("a", b"%d" % i, qos=1)
    written(second)
    crash(broker)
    persistent_client(broker, "second", session_present=1).expect_quiet()


def begin_group(broker):
    """Its only member has a session that does not survive a crash."""
    broker.client("first").subscribed("$share/g/a", qos=1)

    def is_written():
        with open(broker.journal, "rb") as file:
            return b"$share/g/a" in file.read()
    wait_until(is_written, 5, "the group in the journal")


def messages_of_group(client, n):
    """Subscribes, and returns the payloads of the `n` messages that waited. The first may be faster than SUBACK."""
    client.subscribe("$share/g/a", qos=1)
    packets = [client.receive() for _ in range(n + 1)]
    messages = [packet for packet in packets if packet.type != p.SUBACK]
    for message in messages:
        client.acknowledged(message)
    return [message.payload for message in messages]


@test
@config(limits={"durable_groups": True})
def a_durable_group_survives_a_crash(broker):
    begin_group(broker)
    crash(broker)
    for turn in range(2):
        other = broker.client("pub")
        for i in range(3):
            other.published("a", b"%d" % (3 * turn + i), 1)
        crash(broker)
    second = persistent_client(broker, "second")
    assert messages_of_group(second, 6) == [b"%d" % i for i in range(6)]
    written(second)
    crash(broker)
    persistent_client(broker, "second", session_present=1).expect_quiet()


@test
@config(limits={"durable_groups": True})
def a_group_that_is_not_durable_any_more_ends_with_its_members(broker):
    begin_group(broker)
    crash(broker)
    broker.client("pub").published("a", b"x", 1)
    broker.stop()
    del broker.settings["limits"]
    broker.start()
    client = broker.client("second")
    assert messages_of_group(client, 1) == [b"x"]
    client.disconnect()

    def is_over():
        other = broker.client("pub")
        return other.expect(p.PUBACK, id=other.publish("a", b"x", 1)).reason == 0x10
    wait_until(is_over, 5, "no matching subscribers")


def begin_group_with_guest(broker, receive_maximum=100):
    """Returns a connected member whose session ends with its connection. The other member is away."""
    member = persistent_client(broker, "member")
    member.subscribed("$share/g/a", qos=2)
    member.disconnect()
    guest = broker.open().connected("guest", properties={"receive_maximum": receive_maximum})
    guest.subscribed("$share/g/a", qos=2)
    return guest


def publish_numbers(broker, n, qos):
    publisher = broker.client("pub")
    for i in range(n):
        publisher.published("a", b"%d" % i, qos)


def take_as_member(broker, payloads):
    """The member that was away gets these messages, and after the next crash nothing more."""
    client = persistent_client(broker, "member", session_present=1)
    got = [client.expect(p.PUBLISH) for _ in payloads]
    for packet in got:
        client.acknowledged(packet)
    assert sorted(packet.payload for packet in got) == payloads, got
    written(client)
    crash(broker)
    persistent_client(broker, "member", session_present=1).expect_quiet()


@test
@config(workers=3)
def a_message_that_a_member_with_a_short_session_has_not_acknowledged_survives_a_crash(broker):
    guest = begin_group_with_guest(broker)
    publish_numbers(broker, 6, 1)
    for packet in [guest.expect(p.PUBLISH) for _ in range(6)]:
        if packet.payload < b"3":
            guest.ack(p.PUBACK, packet.id)
    written(guest)
    crash(broker)
    take_as_member(broker, [b"3", b"4", b"5"])


@test
@config(workers=3)
def a_qos_2_message_that_a_member_with_a_short_session_was_sent_is_not_sent_to_another_one(broker):
    guest = begin_group_with_guest(broker, receive_maximum=2)
    publish_numbers(broker, 5, 2)
    for i in range(2):
        guest.expect_publish("a", b"%d" % i, qos=2)
    crash(broker)
    take_as_member(broker, [b"2", b"3", b"4"])


@test
@config(workers=3)
def messages_of_a_member_with_a_short_session_survive_everything_being_written_again(broker):
    guest = begin_group_with_guest(broker, receive_maximum=2)
    publish_numbers(broker, 5, 1)
    for i in range(2):
        guest.expect_publish("a", b"%d" % i)
    rounds(broker, broker.client("pub"), 2)
    crash(broker)
    take_as_member(broker, [b"%d" % i for i in range(5)])


@test
@config(workers=3)
def messages_of_a_member_with_a_short_session_that_has_left_arrive_once(broker):
    guest = begin_group_with_guest(broker, receive_maximum=2)
    publish_numbers(broker, 5, 1)
    for i in range(2):
        guest.expect_publish("a", b"%d" % i)
    guest.disconnect()
    rounds(broker, broker.client("pub"), 1)
    crash(broker)
    take_as_member(broker, [b"%d" % i for i in range(5)])


@test
@config(workers=3, limits={"durable_groups": True})
def a_durable_group_keeps_what_its_only_member_has_not_acknowledged(broker):
    begin_group(broker)
    guest = broker.client("first")
    guest.subscribed("$share/g/a", qos=1)
    publish_numbers(broker, 4, 1)
    for packet in [guest.expect(p.PUBLISH) for _ in range(4)]:
        if packet.payload == b"0":
            guest.ack(p.PUBACK, packet.id)
    written(guest)
    crash(broker)
    assert sorted(messages_of_group(broker.client("second"), 3)) == [b"1", b"2", b"3"]


@test
def a_member_of_two_groups_gets_its_messages_from_both_after_a_crash(broker):
    client = persistent_client(broker, "sub")
    client.subscribed("$share/a/t", "$share/b/t", qos=2)
    client.disconnect()
    broker.client("pub").published("t", b"x", 2)
    crash(broker)
    client = persistent_client(broker, "sub", session_present=1)
    for packet in [client.expect_publish("t", b"x", qos=2) for _ in range(2)]:
        client.acknowledged(packet)
    written(client)
    crash(broker)
    persistent_client(broker, "sub", session_present=1).expect_quiet()


def rounds(broker, client, n):
    """Waits until everything that the journal has to know was written again `n` times."""
    def count():
        client.published("large", os.urandom(20000), 1, retain=True)
        return broker.log().count("tiny: round")
    end = count() + n
    wait_until(lambda: count() >= end, 10, broker.log)


@test
def messages_of_a_group_that_the_client_has_left_arrive_once(broker):
    properties = {"session_expiry_interval": 1000, "receive_maximum": 1}
    client = broker.open().connected("sub", clean=False, properties=properties)
    client.subscribed("$share/a/t", qos=2)
    for payload in (b"sent", b"waits"):
        broker.client("pub").published("t", payload, 2)
    sent = client.expect_publish("t", b"sent")
    client.unsubscribed("$share/a/t")
    broker.await_idle()     # the group's worker hands its queue over
    written(client)
    crash(broker)
    rounds(broker, broker.client("pub"), 2)
    client = persistent_client(broker, "sub", session_present=1)
    for packet in [client.expect_publish("t", b"sent", id=sent.id), client.expect_publish("t", b"waits")]:
        client.acknowledged(packet)
    written(client)
    crash(broker)
    persistent_client(broker, "sub", session_present=1).expect_quiet()


@test
def messages_of_two_groups_that_the_client_has_left_arrive_once_for_each(broker):
    properties = {"session_expiry_interval": 1000, "receive_maximum": 1}
    client = broker.open().connected("sub", clean=False, properties=properties)
    client.subscribed("$share/a/t", "$share/b/t", "$share/c/t", "first", qos=2)
    broker.client("pub").published("first", b"", 2)
    broker.client("pub").published("t", b"waits", 2)
    first = client.expect_publish("first")
    client.unsubscribed("$share/a/t", "$share/b/t")
    for _ in range(2):
        rounds(broker, broker.client("pub"), 2)
        crash(broker)
    client = persistent_client(broker, "sub", session_present=1)
    for packet in [client.expect_publish("first", id=first.id)] + [client.expect_publish("t", b"waits") for _ in "abc"]:
        client.acknowledged(packet)
    written(client)
    crash(broker)
    persistent_client(broker, "sub", session_present=1).expect_quiet()


class Reader:
    """Takes QoS 2 messages, a few at a time. It knows by the packet identifier what it has already."""

    def __init__(self, broker):
        self.broker, self.payloads, self.incoming = broker, [], set()

    def connect(self, **how):
        properties = {"session_expiry_interval": 1000, "receive_maximum": 3}
        self.client = self.broker.open().connected("sub", clean=False, properties=properties, **how)

    def take(self, packet):
        if packet.type == p.PUBREL:
            self.incoming.discard(packet.id)
            self.client.ack(p.PUBCOMP, packet.id)
            return
        assert packet.type == p.PUBLISH, packet
        if packet.id not in self.incoming:
            self.payloads.append(packet.payload)
        self.incoming.add(packet.id)
        self.client.ack(p.PUBREC, packet.id)

    def take_until(self, n):
        while len(self.payloads) < n:
            self.take(self.client.receive())

    def take_until_answer(self, kind):
        """Returns the number of packets that came before."""
        n = 0
        while (packet := self.client.receive()).type != kind:
            self.take(packet)
            n += 1
        return n

    def take_rest(self):
        """The answer waits for the journal, as messages with QoS 2 do."""
        n = 1
        while n > 0:
            self.client.publish("nobody/wants/this", b"", 1)
            n = self.take_until_answer(p.PUBACK)


def crash_while_retained_messages_are_sent(broker, before_crash):
    """They are sent for two subscriptions. One message is replaced, and one is new."""
    writer, reader = broker.client("pub"), Reader(broker)
    expected = [b"%d" % i for i in range(20)]
    for payload in expected:
        writer.published("a/%s" % payload.decode(), payload, 2, retain=True)
    writer.published("b/replaced", b"old", 2, retain=True)
    reader.connect()
    reader.client.subscribed("a/+", "b/+", "+/5", qos=2)
    writer.published("b/replaced", b"live 1", 2, retain=True)
    writer.published("a/new", b"live 2", 2, retain=True)
    for n in range(4, 24, 4):
        reader.take_until(n)
        before_crash()
        crash(broker)
        reader.connect(session_present=1)
    reader.take_rest()
    assert sorted(reader.payloads) == sorted(expected + [b"5", b"live 1", b"live 2"]), reader.payloads


@test
def retained_messages_arrive_once_if_the_broker_crashes_while_they_are_sent(broker):
    crash_while_retained_messages_are_sent(broker, lambda: None)


@test
def retained_messages_arrive_once_if_everything_is_written_again_while_they_are_sent(broker):
    crash_while_retained_messages_are_sent(broker, lambda: rounds(broker, broker.client("other"), 1))


@test
def a_message_that_waits_is_not_lost_if_it_is_also_sent_because_it_is_retained(broker):
    client = broker.open().connected("sub", clean=False, properties={"session_expiry_interval": 1000,
                                                                     "receive_maximum": 1})
    client.subscribed("first", "a/+", qos=2)
    broker.client("pub").published("first", b"", 2)
    first = client.expect_publish("first")
    broker.client("pub").published("a/b", b"x", 2, retain=True)
    client.subscribed("+/b", qos=2)
    client.acknowledged(first)
    sent = client.expect_publish("a/b", b"x", retain=0)
    crash(broker)
    client = persistent_client(broker, "sub", session_present=1)
    packets = [client.expect_publish("a/b", b"x", retain=0, id=sent.id), client.expect_publish("a/b", b"x", retain=1)]
    for packet in packets:
        client.acknowledged(packet)
    written(client)
    crash(broker)
    persistent_client(broker, "sub", session_present=1).expect_quiet()


@test
def the_other_retained_messages_are_sent_if_the_client_subscribes_again_but_wants_no_more(broker):
    reader = Reader(broker)
    expected = [b"%d" % i for i in range(10)]
    for payload in expected:
        broker.client("pub").published("a/%s" % payload.decode(), payload, 2, retain=True)
    reader.connect()
    reader.client.subscribed("a/+", qos=2)
    reader.take_until(5)
    reader.client.subscribe(("a/+", 2 | 1 << 4))        # Retain Handling 1: only for a new subscription
    reader.take_until_answer(p.SUBACK)
    crash(broker)
    reader.connect(session_present=1)
    reader.take_rest()
    assert sorted(reader.payloads) == expected, reader.payloads


@test
def retained_messages_are_sent_again_for_a_new_subscription_to_the_same_filter(broker):
    reader = Reader(broker)
    expected = [b"%d" % i for i in range(10)]
    for payload in expected:
        broker.client("pub").published("a/%s" % payload.decode(), payload, 2, retain=True)
    reader.connect()
    reader.client.subscribed("a/+", qos=2)
    reader.take_until(5)
    reader.client.subscribe("a/+", qos=2)
    reader.take_until_answer(p.SUBACK)
    n = len(reader.payloads)
    crash(broker)
    reader.connect(session_present=1)
    reader.take_rest()
    assert sorted(reader.payloads[n:]) == expected, reader.payloads


@test
def a_will_is_published_after_a_crash_unless_its_client_returns(broker):
    witness = persistent_client(broker, "witness")
    witness.subscribed("will/+", qos=1)
    for name, delay in (("gone", 1), ("back", 1000)):
        will = p.Will("will/" + name, b"x", 1, properties={"will_delay_interval": delay})
        persistent_client(broker, name, will=will)
    crash(broker)
    persistent_client(broker, "back", session_present=1).disconnect()
    witness = persistent_client(broker, "witness", session_present=1)
    witness.taken("will/gone", b"x", qos=1)
    written(witness)
    crash(broker)
    persistent_client(broker, "witness", session_present=1).expect_quiet()


@test
def the_wills_of_clients_whose_sessions_end_with_them_are_published_after_a_crash(broker):
    witness = persistent_client(broker, "witness")
    witness.subscribed("will/+", qos=1)
    broker.client("left", will=p.Will("will/left", b"x", 1)).disconnect()
    written(broker.client("left"), retain=True)
    client = broker.client("gone", will=p.Will("will/gone", b"x", 1))
    client.subscribed("a", qos=1)
    written(client, retain=True)
    for _ in range(2):      # the second time from what a round has written
        crash(broker)
        witness = persistent_client(broker, "witness", session_present=1)
        witness.taken("will/gone", b"x", qos=1)
        witness.expect_quiet()
        written(witness)
        written(broker.client("gone", will=p.Will("will/gone", b"x", 1)), retain=True)


@test
@config(workers=tiny.WORKERS)
def clients_that_return_while_the_broker_starts_are_too_late_to_stop_their_wills(broker):
    witness = persistent_client(broker, "witness")
    witness.subscribed("will/+", qos=1)
    names = tiny.clients_everywhere()
    for name in names:
        written(broker.client(name, will=p.Will("will/" + name, b"x", 1)), retain=True)
    broker.kill()
    broker.addresses = [("127.0.0.1", free_port(socket.SOCK_STREAM))]
    broker.settings["listeners"] = [{"address": "%s:%d" % broker.addresses[0]}]
    may_start = os.path.join(broker.dir, "may-start")
    broker.settings["plugins"].append(tiny.section("on_started", "late", word=may_start))
    broker.spawn()

    def is_bound():
        with contextlib.suppress(ConnectionRefusedError):
            return broker.open()
    clients = [wait_until(is_bound, 10, "a listener")[0] for _ in names]
    for client, name in zip(clients, names):
        client.connect(name, clean=False)
    with open(may_start, "x", encoding="ascii"):
        broker.await_ready()
    for client in clients:
        client.expect(p.CONNACK, reason=0, session_present=0)
    witness = persistent_client(broker, "witness", session_present=1)
    wills = [witness.acknowledged(witness.expect(p.PUBLISH)).topic for _ in names]
    assert sorted(wills) == sorted("will/" + name for name in names), wills


@test
def a_session_and_its_messages_expire_although_the_broker_has_crashed(broker):
    witness = persistent_client(broker, "witness")
    witness.subscribed("#", qos=1)
    will = p.Will("will", b"x", 1, properties={"will_delay_interval": 1000})
    broker.open().connected("short", clean=False, will=will, properties={"session_expiry_interval": 1})
    witness.disconnect()
    broker.client("pub").published("a", b"", 1, properties={"message_expiry_interval": 1000})
    crash(broker)
    witness = persistent_client(broker, "witness", session_present=1)
    assert 0 < witness.taken("a", b"").properties["message_expiry_interval"] <= 1000
    witness.taken("will", b"x")       # published when the session ends
    persistent_client(broker, "short", session_present=0)


# ---- a slow disk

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
def nothing_is_acknowledged_before_it_is_safe(broker):
    reader = persistent_client(broker, "sub")
    reader.subscribed("a", qos=2)
    writer = broker.client("pub")
    with disk(broker, "slow"):
        id = writer.publish("a", b"1", 1)
        reader.taken("a", b"1", qos=1)      # this need not wait
        again = writer.publish("a", b"2", 2)
        other = broker.open()
        other.connect("new", clean=False, properties={"session_expiry_interval": 1000})
        writer.pinged()
        for client in (reader, writer):
            client.expect_quiet()
    writer.expect_ack(p.PUBACK, id)
    writer.expect_ack(p.PUBREC, again)
    reader.taken("a", b"2", qos=2)
    other.expect(p.CONNACK, reason=0)


@test
def a_qos_2_message_that_a_member_was_not_sent_before_it_left_goes_to_another_one(broker):
    guest = begin_group_with_guest(broker)
    writer = broker.client("pub")
    with disk(broker, "slow"):
        id = writer.publish("a", b"x", 2)
        writer.pinged()
        guest.expect_quiet()
        guest.disconnect()
    writer.expect_ack(p.PUBREC, id)
    persistent_client(broker, "member", session_present=1).taken("a", b"x", qos=2)


@test
def a_qos_2_message_that_a_member_was_not_sent_on_two_connections_goes_to_another_one(broker):
    member, writer = persistent_client(broker, "member"), broker.client("pub")
    member.subscribed("$share/g/a", qos=2)
    with disk(broker, "slow"):
        ids = [writer.publish("a", b"%d" % i, 2) for i in range(2)]
        writer.pinged()
        member.expect_quiet()
        member.disconnect()
    for id in ids:
        writer.expect_ack(p.PUBREC, id)
    member = broker.open().connected("member", session_present=1, clean=False,
                                     properties={"session_expiry_interval": 1000, "receive_maximum": 1})
    first = member.expect_publish("a", b"0", qos=2, dup=0)
    member.ack(p.PUBREC, first.id)
    member.expect(p.PUBREL, id=first.id)
    with disk(broker, "slow"):
        member.ack(p.PUBCOMP, first.id)
        member.expect_quiet()       # the other message waits until the journal knows that this one is done
        member.disconnect()
    other = persistent_client(broker, "other")
    other.subscribed("$share/g/a", qos=2)
    broker.client("member")     # ends the session
    other.taken("a", b"1", qos=2)


@test
def connack_waits_for_the_journal_and_all_else_waits_for_connack(broker):
    old = persistent_client(broker, "sub")
    old.subscribed("a", qos=1)
    writer = broker.client("pub")
    with disk(broker, "slow"):
        early, client = broker.open(), broker.open()
        early.connect("sub", clean=False, properties={"session_expiry_interval": 1000})
        old.expect(p.DISCONNECT, reason=0x8E)       # taken over
        client.connect("sub", clean=False, properties={"session_expiry_interval": 1000})
        early.expect_end()      # DISCONNECT must not come before CONNACK, either
        for qos in (0, 1):
            writer.publish("a", b"%d" % qos, qos)
        writer.pinged()
    client.expect(p.CONNACK, reason=0, session_present=1)
    client.taken("a", b"0")
    client.taken("a", b"1", qos=1)


@test
@config(limits={"max_journal_bytes": "64KiB"})
def publishers_are_throttled_if_the_disk_is_slow(broker):
    reader = persistent_client(broker, "sub")
    reader.subscribed("a", qos=1)
    reader.disconnect()
    writer = broker.client("pub")
    n = 500
    with disk(broker, "slow"):
        writer.send(b"".join(p.publish(5, "a", bytes(4000), 1, id=i + 1) for i in range(n)))
        wait_until(lambda: broker.logged("throttled, because the disk"), 10, broker.log)
    for i in range(n):
        writer.expect_ack(p.PUBACK, i + 1)


run(given=broker_with_a_journal)
