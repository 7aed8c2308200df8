# SPDX-License-Identifier: Apache-2.0
"""flow.py - the steps of QoS 1 and 2, packet identifiers, and flow control (MQTT 2.2.1, 4.3, 4.4, 4.9)"""
from lib import daemon, packet as p
from lib.tap import config, covers, reason_codes, run, test, versions, within
from lib.wait import in_less_than, wait_until, with_enough_time


def persistent_client(broker, name, version=5, properties=None, **how):
    """A client whose session remains when it disconnects."""
    if version == 5:
        properties = {"session_expiry_interval": 0xFFFFFFFF, **(properties or {})}
    return broker.open(version).connected(name, clean=False, properties=properties, **how)


def reconnect(broker, client, name, properties=None):
    """Drops the connection of the client, and connects it again."""
    client.drop()
    return persistent_client(broker, name, client.version, properties, session_present=1)


def wait_for_expiry(broker, seconds):
    """Waits until messages with this expiry interval have expired; a retained message serves as the clock."""
    broker.client("clock-writer").published("clock", b"x", 1, retain=True,
                                            properties={"message_expiry_interval": seconds})
    reader = broker.client("clock-reader")

    def is_gone():
        reader.subscribed("clock")
        reader.send(p.PINGREQ_BYTES)
        return reader.receive().type == p.PINGRESP or not reader.receive()
    wait_until(is_gone, seconds + 5, "the end of a retained message")


# ---- to the client

@test
@versions(3, 4, 5)
@covers("MQTT-2.2.1-2", "MQTT-2.2.1-4", "MQTT-3.3.1-2", "MQTT-3.3.1-3", "MQTT-4.3.1-1", "MQTT-4.3.2-1", "MQTT-4.3.2-2",
        "MQTT-4.3.3-1", "MQTT-4.3.3-2", "MQTT-4.5.0-1",
        v311="MQTT-2.3.1-4 MQTT-2.3.1-5 MQTT-3.3.1-2 MQTT-3.3.1-3 MQTT-4.3.1-1 MQTT-4.3.2-1 MQTT-4.3.3-1 MQTT-4.5.0-1")
def a_message_is_first_sent_with_dup_0_and_an_unused_identifier(broker, version):
    subscriber = broker.client("s", version)
    subscriber.subscribed("a", qos=2)
    publisher = broker.client("p", version)
    for i in range(18):     # the DUP flag of the publisher must not be passed on
        publisher.send(p.publish(version, "a", b"%d" % i, i % 3, i + 1 if i % 3 else None, dup=bool(i % 3)))
    got = [subscriber.expect_publish("a", b"%d" % i, qos=i % 3, dup=0) for i in range(18)]
    ids = [m.id for m in got if m.qos]
    assert len(set(ids)) == 12 and 0 not in ids, ids


@test
@versions(3, 4, 5)
@covers("MQTT-4.3.3-4", "MQTT-2.2.1-5", "MQTT-3.6.2-1", v311="MQTT-4.3.3-1 MQTT-2.3.1-6")
@reason_codes
def a_qos_2_message_to_a_client_follows_all_steps(broker, version):
    subscriber = broker.client("s", version)
    subscriber.subscribed("a", qos=2)
    broker.client("p", version).published("a", b"x", 2)
    id = subscriber.expect_publish("a", b"x", qos=2).id
    for _ in range(2):      # a repeated PUBREC gets an answer, too
        subscriber.ack(p.PUBREC, id)
        subscriber.expect(p.PUBREL, id=id, reason=0)
    subscriber.ack(p.PUBCOMP, id)
    subscriber.ack(p.PUBREC, id)
    subscriber.expect(p.PUBREL, id=id, reason=0x92 if version == 5 else 0)
    subscriber.expect_quiet()


@test
@versions(3, 4, 5)
@covers("MQTT-4.4.0-1", "MQTT-4.3.2-3", "MQTT-4.3.3-3", "MQTT-4.3.3-5", "MQTT-4.3.3-6",
        v311="MQTT-4.4.0-1 MQTT-4.3.2-1 MQTT-4.3.3-1")
def messages_are_sent_again_only_after_a_reconnect(broker, version):
    client = persistent_client(broker, "c", version)
    client.subscribed("a", qos=2)
    other = broker.client("o", version)
    for qos in (1, 2, 2):
        other.published("a", b"%d" % qos, qos)
    one, two, released = (client.expect_publish("a", b"%d" % qos, qos=qos, dup=0) for qos in (1, 2, 2))
    client.ack(p.PUBREC, released.id)
    client.expect(p.PUBREL, id=released.id)
    for _ in range(20):
        other.published("b", b"", 1)
        client.expect_quiet()
    for _ in range(3):      # at every reconnect until the client answers
        client = reconnect(broker, client, "c")
        client.expect_publish("a", b"1", id=one.id, qos=1, dup=1)
        client.expect_publish("a", b"2", id=two.id, qos=2, dup=1)
        client.expect(p.PUBREL, id=released.id, reason=0)
        client.expect_quiet()
    client.ack(p.PUBACK, one.id)
    client.ack(p.PUBREC, two.id)
    client.expect(p.PUBREL, id=two.id)
    client.ack(p.PUBCOMP, released.id)
    client = reconnect(broker, client, "c")
    client.expect(p.PUBREL, id=two.id)
    client.ack(p.PUBCOMP, two.id)
    client.expect_quiet()
    reconnect(broker, client, "c").expect_quiet()


@test
@covers("MQTT-4.4.0-2", "MQTT-3.3.4-9")
def a_message_that_the_client_refuses_is_completed_and_not_sent_again(broker):
    client = persistent_client(broker, "c", properties={"receive_maximum": 1})
    client.subscribed("a", qos=2)
    other = broker.client("o")
    for i in range(4):
        other.published("a", b"%d" % i, 1 + i % 2)
    client.ack(p.PUBACK, client.expect_publish("a", b"0").id, 0x80)
    client.ack(p.PUBREC, client.expect_publish("a", b"1").id, 0x97)
    client.ack(p.PUBACK, client.expect_publish("a", b"2").id, 0)
    last = client.expect_publish("a", b"3")
    client = reconnect(broker, client, "c")
    client.ack(p.PUBREC, client.expect_publish("a", b"3", id=last.id, dup=1).id, 0x83)
    client.expect_quiet()
    reconnect(broker, client, "c").expect_quiet()


@test
@within(60)
@covers("MQTT-4.3.3-7")
def a_message_that_was_sent_does_not_expire(broker):
    def attempt(expiry):
        name = "for %d s" % expiry
        client = persistent_client(broker, name, properties={"receive_maximum": 2})
        client.subscribed("a", qos=2)
        other = broker.client("o")
        with in_less_than(expiry):
            for i in range(4):
                other.published("a", b"%d" % i, 1 + i % 2, properties={"message_expiry_interval": expiry})
            first = [client.expect_publish("a", b"%d" % i, timeout=expiry) for i in range(2)]
        wait_for_expiry(broker, expiry)
        client = reconnect(broker, client, name, {"receive_maximum": 2})
        for i in range(2):      # the two messages that were not sent have expired
            assert client.taken("a", b"%d" % i, id=first[i].id, dup=1).properties["message_expiry_interval"] == 0
        client.expect_quiet()
    with_enough_time(attempt, 1, 5, 25)


@test
@versions(3, 4, 5)
def unexpected_acknowledgements_are_ignored_and_wrong_ones_are_protocol_errors(broker, version):
    client = broker.client("c", version)
    client.subscribed("a", qos=2)
    client.ack(p.PUBACK, 5)
    client.ack(p.PUBCOMP, 6)
    client.expect_quiet()
    broker.client("p", version).published("a", b"x", 2)
    id = client.expect_publish("a", b"x").id
    client.ack(p.PUBACK, id)        # of a QoS 2 message
    client.expect_closed(0x82)


@test
@covers("MQTT-3.4.2-1", "MQTT-3.5.2-1", "MQTT-3.6.2-1", "MQTT-3.7.2-1")
def an_acknowledgement_with_an_invalid_reason_ends_the_connection(broker):
    for kind, reason in ((p.PUBACK, 0x92), (p.PUBACK, 0x01), (p.PUBREC, 0x92), (p.PUBREL, 0x10), (p.PUBREL, 0x80),
                         (p.PUBCOMP, 0x87), (p.PUBCOMP, 0xFF)):
        client = broker.client("c")
        client.ack(kind, 1, reason)
        client.expect_closed(0x81, 0x82)


@test
def a_bridge_may_answer_that_it_has_no_matching_subscribers(broker):
    """Reason 0x10 is for servers, but a bridge of mosquitto also sends it as a client."""
    client = broker.client("bridge")
    client.subscribed("a", qos=2)
    other = broker.client("other")
    for qos, kind in ((1, p.PUBACK), (2, p.PUBREC)):
        other.published("a", b"x", qos)
        id = client.expect_publish("a", b"x", qos=qos).id
        client.ack(kind, id, 0x10)
    client.expect(p.PUBREL, id=id, reason=0)
    client.ack(p.PUBCOMP, id)
    client.expect_quiet()


# ---- from the client

@test
@versions(3, 4, 5)
@covers("MQTT-3.3.4-1", "MQTT-2.2.1-5", "MQTT-4.3.2-5", "MQTT-4.3.3-12", "MQTT-3.4.2-1", "MQTT-3.5.2-1", "MQTT-3.7.2-1",
        v311="MQTT-3.3.4-1 MQTT-2.3.1-6 MQTT-4.3.2-2 MQTT-4.3.3-2 MQTT-2.3.1-1")
def after_the_acknowledgement_a_packet_identifier_can_be_used_again(broker, version):
    witness = broker.client("w", version)
    witness.subscribed("a", qos=2)
    client = broker.client("c", version)
    client.publish("a", b"0", 0)
    witness.taken("a", b"0")
    for i in range(4):
        client.send(p.publish(version, "a", b"1%d" % i, 1, 65535, dup=i > 1))
        client.expect(p.PUBACK, id=65535, reason=0)
        witness.taken("a", b"1%d" % i)
    for i in range(4):
        client.send(p.publish(version, "a", b"2%d" % i, 2, 65535, dup=i > 1))
        client.expect(p.PUBREC, id=65535, reason=0)
        client.ack(p.PUBREL, 65535)
        client.expect(p.PUBCOMP, id=65535, reason=0)
        witness.taken("a", b"2%d" % i)


@test
@config(limits={"max_retained_messages": 1})
@covers("MQTT-4.3.3-9")
@reason_codes
def after_a_refused_publish_the_packet_identifier_is_free(broker):
    client = broker.client("c")
    client.subscribed("b", qos=2)
    client.published("a", b"kept", 1, retain=True)
    client.publish("b", b"no room", 2, id=7, retain=True)
    client.expect(p.PUBREC, id=7, reason=0x97)
    client.publish("b", b"room", 2, id=7)
    client.expect_publish("b", b"room")
    client.expect(p.PUBREC, id=7, reason=0)
    client.ack(p.PUBREL, 7)
    client.expect(p.PUBCOMP, id=7, reason=0)
    client.ack(p.PUBREL, 7)
    client.expect(p.PUBCOMP, id=7, reason=0x92)


@test
@covers("MQTT-4.3.3-13")
def a_qos_2_exchange_goes_on_after_the_message_has_expired(broker):
    client = broker.client("c")
    client.publish("a", b"x", 2, id=7, properties={"message_expiry_interval": 1})
    client.expect(p.PUBREC, id=7)
    wait_for_expiry(broker, 1)
    client.send(p.publish(5, "a", b"x", 2, 7, dup=True, properties={"message_expiry_interval": 1}))
    client.expect(p.PUBREC, id=7)
    client.ack(p.PUBREL, 7)
    client.expect(p.PUBCOMP, id=7, reason=0)


# ---- flow control

@test
@covers("MQTT-4.9.0-1", "MQTT-4.9.0-2", "MQTT-4.9.0-3", "MQTT-3.3.4-9", "MQTT-3.3.4-10")
def an_exhausted_send_quota_delays_only_qos_1_and_2_messages(broker):
    client = broker.client("c", properties={"receive_maximum": 1})
    client.subscribed("a", "other", qos=2)
    other = broker.client("o")
    other.published("a", b"1", 2)
    other.published("a", b"2", 1)
    first = client.expect_publish("a", b"1")
    other.publish("other", b"QoS 0")
    client.expect_publish("other", b"QoS 0", qos=0)
    client.subscribed("b", qos=1)
    client.unsubscribed("b")
    for qos in (1, 2):
        client.published("c", b"x", qos)
    client.ack(p.PUBREC, first.id)
    client.expect(p.PUBREL, id=first.id)
    client.expect_quiet()           # only PUBCOMP raises the quota, not PUBREC
    client.ack(p.PUBCOMP, first.id)
    client.taken("a", b"2")


@test
@covers("MQTT-3.3.4-10", "MQTT-4.9.0-1", "MQTT-4.4.0-1")
def after_a_reconnect_pubrel_does_not_wait_for_the_send_quota(broker):
    client = persistent_client(broker, "c")
    client.subscribed("a", qos=2)
    other = broker.client("o")
    for i in range(6):
        other.published("a", b"%d" % i, 2)
    ids = [client.expect_publish("a", b"%d" % i).id for i in range(6)]
    for id in ids[2:5]:
        client.ack(p.PUBREC, id)
        client.expect(p.PUBREL, id=id)
    client = reconnect(broker, client, "c", {"receive_maximum": 1})
    client.expect_publish("a", b"0", id=ids[0], dup=1)
    for id in ids[2:5]:
        client.expect(p.PUBREL, id=id)
    client.expect_quiet()
    for id in ids[2:5]:
        client.ack(p.PUBCOMP, id)
    client.expect_quiet()           # they did not use the quota, so they do not raise it
    for i in (0, 1, 5):
        if i:
            client.expect_publish("a", b"%d" % i, id=ids[i], dup=1)
        client.ack(p.PUBREC, ids[i])
        client.expect(p.PUBREL, id=ids[i])
        client.ack(p.PUBCOMP, ids[i])
    client.expect_quiet()


@test
@config(limits={"receive_maximum": 3})
@covers("MQTT-3.3.4-7", "MQTT-4.9.0-1")
def the_receive_quota_of_the_broker_starts_again_with_each_connection(broker):
    client = persistent_client(broker, "c")
    for id in (1, 2, 3):
        client.publish("a", b"x", 2, id=id)
        client.expect(p.PUBREC, id=id)
    client.publish("a", b"x", 2, id=1)      # a repetition does not count again
    client.expect(p.PUBREC, id=1)
    client = reconnect(broker, client, "c")
    for id in (4, 5, 2):
        client.publish("a", b"x", 2, id=id)
        client.expect(p.PUBREC, id=id)
    for id in (1, 2, 3):
        client.ack(p.PUBREL, id)
        client.expect(p.PUBCOMP, id=id, reason=0)
    client.publish("a", b"x", 2, id=6)      # of the three, only 2 was sent on this connection
    client.expect(p.PUBREC, id=6)
    client.publish("a", b"x", 2, id=7)
    client.expect_closed(0x93)


@test
@versions(3, 4)
@config(limits={"receive_maximum": 3})
def the_receive_maximum_of_the_broker_does_not_apply_to_mqtt_3(broker, version):
    client = broker.client("c", version)
    for id in range(1, 11):
        client.publish("a", b"x", 2, id=id)
    for id in range(1, 11):
        client.expect(p.PUBREC, id=id)


@test
@versions(3, 4, 5)
@config(limits={"max_inflight": 2, "queue_qos0": True})
@covers("MQTT-4.6.0-5", "MQTT-4.6.0-6", v311="MQTT-4.6.0-5 MQTT-4.6.0-6 MQTT-4.6.0-1")
def queued_messages_are_delivered_before_new_ones(broker, version):
    client = persistent_client(broker, "c", version)
    client.subscribed("a/#", qos=2)
    other = broker.client("o", version)
    for i in range(3):
        other.published("a/1", b"%d" % i, 1)
    for i in range(2):
        client.expect_publish("a/1", b"%d" % i)
    client.disconnect()
    for i in range(3):
        for qos in (0, 1, 2):
            other.published("a/%d" % qos, b"absent %d" % i, qos)
    client = persistent_client(broker, "c", version, session_present=1)
    for qos in (0, 1, 2):
        other.published("a/%d" % qos, b"now", qos)
    got = []
    while len(got) < 3 + 9 + 3:
        packet = client.receive()
        if packet.type == p.PUBREL:
            client.ack(p.PUBCOMP, packet.id)
            continue
        assert packet.type == p.PUBLISH and packet.dup == (len(got) < 2)
        got.append((packet.topic, packet.payload))
        if packet.qos:
            client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
    for qos in (0, 1, 2):
        mine = [payload for topic, payload in got if topic == "a/%d" % qos]
        assert mine == [b"0", b"1", b"2"] * (qos == 1) + [b"absent 0", b"absent 1", b"absent 2", b"now"], mine


@test
@versions(4, 5)
@config(limits={"max_inflight": 4, "max_queued_messages": 100})
def messages_that_wait_for_pubcomp_still_count_after_a_reconnect(broker, version):
    """Otherwise, packet identifiers could run out after many reconnects."""
    client = persistent_client(broker, "c", version)
    client.subscribed("a", qos=2)
    publisher = broker.client("p", version)
    for i in range(12):
        publisher.published("a", b"%d" % i, 2)
    released = [client.expect_publish("a", b"%d" % i).id for i in range(4)]
    for id in released:
        client.ack(p.PUBREC, id)
        client.expect(p.PUBREL, id=id)
    for _ in range(3):
        client = reconnect(broker, client, "c")
        assert [client.expect(p.PUBREL).id for _ in released] == released
        client.expect_quiet()
    for i, id in enumerate(released, 4):
        client.ack(p.PUBCOMP, id)
        client.expect_publish("a", b"%d" % i)


@test
@within(120)
@config(limits={"max_inflight": 65535, "max_queued_messages": 0, "max_queued_bytes": 0})
def all_packet_identifiers_may_wait_for_pubcomp(broker):
    every = range(1, 65536)
    client = persistent_client(broker, "c", 4)
    client.subscribed("a", qos=2)
    publisher = broker.client("p", 4)
    for _ in range(70):
        publisher.send((p.publish(4, "a", b"", 2, 1) + p.ack(p.PUBREL, 4, 1)) * 1000)
        assert [publisher.receive().type for _ in range(2000)] == [p.PUBREC, p.PUBCOMP] * 1000
    ids = [client.expect_publish("a").id for _ in every]
    client.send(b"".join(p.ack(p.PUBREC, 4, id) for id in ids))
    assert [client.expect(p.PUBREL).id for _ in every] == ids
    client = reconnect(broker, client, "c")
    assert [client.expect(p.PUBREL).id for _ in every] == ids
    client.expect_quiet()
    client.ack(p.PUBCOMP, ids[0])
    client.taken("a", id=ids[0])


run(given=daemon.for_test)
