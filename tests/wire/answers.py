# SPDX-License-Identifier: Apache-2.0
"""answers.py - Maximum Packet Size of the client, and Reason Strings (MQTT 3.1.2.11, 3.4.2.2, 4.13)"""
from lib import daemon, packet as p
from lib.tap import config, covers, run, test, versions

TERSE = {"request_problem_information": 0}


def publish_and_receive(broker, client, topic, payload):
    """Publishes the message and then a short one; returns what the client received before the short one."""
    publisher = broker.client()
    publisher.published(topic, payload, 1)
    publisher.published("e", b"end", 1)
    first = client.expect(p.PUBLISH)
    if first.payload == b"end":
        return None
    assert client.expect(p.PUBLISH).payload == b"end"
    return first


@test
@covers("MQTT-3.1.2-24", "MQTT-3.1.2-25")
def a_message_above_the_maximum_packet_size_of_the_client_is_not_sent(broker):
    size = len(p.publish(5, "a", b"x" * 100))
    for number, properties in enumerate(({}, {"topic_alias_maximum": 5})):
        client = broker.client("c%d" % number, properties={"maximum_packet_size": size, **properties})
        client.subscribed("a", "e")
        assert publish_and_receive(broker, client, "a", b"x" * 100).size == size
        assert publish_and_receive(broker, client, "a", b"x" * 101) is None
    assert broker.logged("not sent to client=c0 at .*: the packet has %d bytes" % (size + 1))


@test
@covers("MQTT-3.1.2-24")
def a_message_that_fits_only_with_a_topic_alias_is_sent(broker):
    topic = "a/long/topic/that/is/sent/but/once"
    client = broker.client("c", properties={"maximum_packet_size": len(p.publish(5, topic)) + 3,
                                            "topic_alias_maximum": 2})
    client.subscribed(topic, "e")
    assert publish_and_receive(broker, client, topic, b"").topic == topic
    assert publish_and_receive(broker, client, topic, b"longer").topic == ""


@test
@covers("MQTT-3.1.2-24")
def a_client_whose_maximum_packet_size_is_too_small_for_an_answer_is_disconnected(broker):
    conversation = broker.open()
    conversation.connect("tiny", properties={"maximum_packet_size": 8})
    conversation.expect_end()       # CONNACK is longer
    small = broker.client("small", properties={"maximum_packet_size": 24})
    small.subscribe(*["filter/%d" % i for i in range(40)])
    small.expect_closed(0x95)


@test
@covers("MQTT-3.1.2-24", "MQTT-3.2.2-7", "MQTT-3.14.2-3")
def a_connack_or_disconnect_above_the_maximum_packet_size_is_not_sent(broker):
    for maximum in (1, 4):
        conversation = broker.open()
        conversation.connect("tiny", properties={"maximum_packet_size": maximum, "authentication_method": "none"})
        conversation.expect_end()   # CONNACK 0x8C takes five bytes
    short = broker.client("short", properties={"maximum_packet_size": 20})
    again = broker.client("short")
    assert short.expect_closed(0x8E).properties == {}
    again.connect("a second CONNECT")
    assert again.expect_closed(0x82).properties["reason_string"]


# ---- reason strings

@test
@config(limits={"max_subscriptions": 1, "max_topic_levels": 3, "max_retained_messages": 1})
@covers("MQTT-3.1.2-29", "MQTT-3.4.2-2", "MQTT-3.5.2-2", "MQTT-3.9.2-1")
def a_refusal_has_a_reason_string_if_the_client_accepts_it_and_it_fits(broker):
    room = {"maximum_packet_size": 30}
    for name, properties, wanted in (("wordy", {}, True), ("terse", TERSE, False), ("small", room, False)):
        client = broker.client(name, properties=properties)
        client.subscribed("a")
        answers = [client.expect(p.SUBACK, id=client.subscribe("b"), reasons=[0x97])]
        for qos, kind in ((1, p.PUBACK), (2, p.PUBREC)):
            broker.client("").published("kept", b"x", 1, retain=True)
            answers.append(client.expect(kind, id=client.publish("other", b"x", qos, retain=True), reason=0x97))
        for answer in answers:
            assert ("reason_string" in answer.properties) == wanted, answer
            assert answer.size <= properties.get("maximum_packet_size", answer.size)


@test
@covers("MQTT-3.1.2-29")
def a_disconnect_has_no_reason_string_if_the_client_does_not_want_one(broker):
    client = broker.client("terse", properties=TERSE)
    broker.client("terse")
    assert client.expect_closed(0x8E).properties == {}


# ---- the flush threshold of the output buffer

FLUSH_AT = 60 * 1024            # src/net/stream/stream.c: output leaves before the end of a turn


@test
@versions(4, 5)
def an_acknowledgement_at_the_flush_threshold_is_sent_correctly(broker, version):
    """One message to each of 26 groups fills the output buffer up to two bytes below the threshold."""
    client, n_groups = broker.client("c", version), 26
    client.subscribed(*["$share/%d/a" % i for i in range(n_groups)])
    payload = b"x" * ((FLUSH_AT - 2) // n_groups - len(p.publish(version, "a", b"x" * 1000)) + 1000)
    for _ in range(3):
        id = client.publish("a", payload, 1)
        for _ in range(n_groups):
            client.expect_publish("a", payload)
        client.expect(p.PUBACK, id=id, reason=0)


@test
@versions(4, 5)
def each_of_many_messages_sent_together_is_acknowledged(broker, version):
    client = broker.client("c", version)
    ids = list(range(1, 40001))
    client.send(b"".join(p.publish(version, "a", b"", 1, id) for id in ids))
    assert [client.expect(p.PUBACK).id for _ in ids] == ids


run(given=daemon.for_test)
