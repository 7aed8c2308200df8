# SPDX-License-Identifier: Apache-2.0
"""retain.py - which retained messages are kept, and when they are delivered (MQTT 3.3.1.3, 3.8.3.1)"""
from lib import daemon, packet as p
from lib.tap import config, covers, run, test, versions
from lib.wait import wait_until

NO_LOCAL, AS_PUBLISHED, IF_NEW, NEVER = 4, 8, 0x10, 0x20


def receive_retained(broker, topic="#", version=5):
    """Returns the retained messages for a new subscriber, as topic: (payload, qos)."""
    reader = broker.client("reader", version)
    reader.subscribed(topic, qos=2)
    reader.send(p.PINGREQ_BYTES)
    found = {}
    while (packet := reader.receive()).type != p.PINGRESP:
        assert packet.retain == 1 and packet.dup == 0 and packet.topic not in found
        found[packet.topic] = (packet.payload, packet.qos)
    reader.drop()
    return found


@test
@versions(3, 4, 5)
@covers("MQTT-3.3.1-5", "MQTT-3.3.1-6", "MQTT-3.3.1-7", "MQTT-3.3.1-8",
        v311="MQTT-3.3.1-5 MQTT-3.3.1-6 MQTT-3.3.1-7 MQTT-3.3.1-8 MQTT-3.3.1-11 MQTT-3.3.1-12")
def the_last_retained_message_of_each_topic_is_kept_with_its_qos(broker, version):
    publisher = broker.client("p", version)
    publisher.published("never", b"", 1, retain=True)
    for qos in (2, 0, 1):
        publisher.published("a", b"%d" % qos, qos, retain=True)
        publisher.published("b/%d" % qos, b"%d" % qos, qos, retain=True)
        publisher.published("a", b"not this", 2)
    assert receive_retained(broker, "#", version) == {"a": (b"1", 1), "b/0": (b"0", 0), "b/1": (b"1", 1), "b/2": (b"2", 2)}
    publisher.published("b/1", b"", 0, retain=True)
    publisher.published("b/2", b"", 2)              # without the retain flag it removes nothing
    assert receive_retained(broker, "b/#", version) == {"b/0": (b"0", 0), "b/2": (b"2", 2)}


@test
@versions(3, 4, 5)
@covers("MQTT-3.3.1-6", "MQTT-3.3.1-12", v311="MQTT-3.3.1-9 MQTT-3.3.1-10")
def existing_subscribers_receive_a_retained_message_without_the_retain_flag(broker, version):
    client = broker.client("c", version)
    client.subscribed("a", qos=1)
    publisher = broker.client("p", version)
    for payload in (b"x", b"", b""):
        publisher.published("a", payload, 1, retain=True)
        client.taken("a", payload, retain=0)


@test
def a_new_subscriber_that_was_away_receives_what_was_retained_meanwhile(broker):
    publisher = broker.client("p")
    for i in range(3):
        publisher.published("t/%d" % i, b"old", 1, retain=True)
    how = {"clean": False, "properties": {"session_expiry_interval": 60, "receive_maximum": 1}}
    reader = broker.client("reader", **how)
    reader.subscribed("t/+", qos=1)
    seen = [reader.expect(p.PUBLISH, payload=b"old").topic]     # the others wait for its acknowledgement
    reader.drop()
    for i in range(3):      # QoS 0 is not queued for clients that are not connected
        publisher.published("t/%d" % i, b"new", 0, retain=True)
    reader = broker.client("reader", session_present=1, **how)
    expected = {"t/%d" % i: b"old" if "t/%d" % i in seen else b"new" for i in range(3)}
    received = {}
    while received != expected:     # what another worker is still delivering may come twice
        packet = reader.expect(p.PUBLISH)
        received[packet.topic] = packet.payload
        if packet.qos:
            reader.ack(p.PUBACK, packet.id)


@test
@versions(3, 4, 5)
@covers(v311="MQTT-3.1.2-7")
def a_retained_message_remains_after_the_session_of_its_publisher(broker, version):
    broker.client("p", version).published("a", b"x", 1, retain=True)
    broker.client("p", version).disconnect()
    assert receive_retained(broker, "a", version) == {"a": (b"x", 1)}


@test
@versions(3, 4, 5)
@covers("MQTT-4.7.2-1", v311="MQTT-4.7.2-1")
def a_leading_wildcard_does_not_match_retained_topics_that_begin_with_a_dollar_sign(broker, version):
    publisher = broker.client("p", version)
    topics = ("$x", "$x/a", "a/$x", "/$x", "$")
    for topic in topics:
        publisher.published(topic, b"1", 1, retain=True)
    for filter_text, found in (("#", {"a/$x", "/$x"}), ("+/a", set()), ("+", set()), ("+/$x", {"a/$x", "/$x"}),
                               ("$x/#", {"$x", "$x/a"}), ("$x/+", {"$x/a"}), ("$", {"$"}), ("a/+", {"a/$x"})):
        assert set(receive_retained(broker, filter_text, version)) == found, filter_text


@test
@covers("MQTT-3.3.2-6", "MQTT-3.3.2-5")
def a_retained_message_expires(broker):
    publisher = broker.client("p")
    publisher.published("long", b"x", 1, retain=True, properties={"message_expiry_interval": 100})
    publisher.published("short", b"x", 1, retain=True, properties={"message_expiry_interval": 1})
    publisher.published("none", b"x", 1, retain=True, properties={"message_expiry_interval": 0})
    assert "none" not in receive_retained(broker)
    wait_until(lambda: "short" not in receive_retained(broker), 10, "the end of the message")
    client = broker.client("c")
    client.subscribed("+")
    left = client.expect_publish("long", b"x").properties["message_expiry_interval"]
    assert 50 < left <= 99, left
    client.expect_quiet()


@test
@covers("MQTT-3.3.1-13", "MQTT-3.3.1-12")
def retain_as_published_applies_to_later_messages(broker):
    publisher = broker.client("p")
    publisher.published("a", b"kept", 1, retain=True)
    keeps, loses = broker.client("keeps"), broker.client("loses")
    keeps.subscribed(("a", AS_PUBLISHED))
    loses.subscribed(("a", 0))
    for client in (keeps, loses):
        client.expect_publish("a", b"kept", retain=1)
    for retain in (True, False):
        publisher.published("a", b"later", 1, retain=retain)
        keeps.expect_publish("a", b"later", retain=retain)
        loses.expect_publish("a", b"later", retain=0)


@test
@covers("MQTT-3.8.3-3")
def no_local_also_excludes_the_clients_own_retained_messages(broker):
    client, other = broker.client("c"), broker.client("o")
    client.published("mine", b"x", 1, retain=True)
    other.published("theirs", b"x", 1, retain=True)
    client.subscribed(("#", NO_LOCAL))
    client.expect_publish("theirs", b"x", retain=1)
    client.expect_quiet()


@test
@covers("MQTT-3.3.4-3")
def a_retained_message_has_the_identifier_of_the_new_subscription(broker):
    broker.client("p").published("a/b", b"x", 1, retain=True)
    client = broker.client("c")
    for id, text in ((1, "a/b"), (2, "a/+"), (3, "#")):
        client.subscribed(text, qos=1, properties={"subscription_identifier": [id]})
        assert client.taken("a/b", b"x", retain=1).properties == {"subscription_identifier": [id]}
    client.expect_quiet()


# ---- many retained messages

def slow_reader(broker, n):
    """Returns the publisher, a client that receives `n` retained messages one by one, and the first one."""
    publisher = broker.client("p")
    for i in range(n):
        publisher.published("a/%d" % i, b"kept", 1, retain=True)
    client = broker.client("c", properties={"receive_maximum": 1})
    client.subscribed("a/#", qos=1, properties={"subscription_identifier": [1]})
    return publisher, client, client.expect(p.PUBLISH)


def receive_more(client, message, n):
    """Acknowledges `n` messages, of which `message` is the first, and returns them."""
    received = [message]
    client.ack(p.PUBACK, message.id)
    for _ in range(n - 1):
        received.append(client.expect(p.PUBLISH))
        client.ack(p.PUBACK, received[-1].id)
    return received


@test
@covers("MQTT-4.6.0-5", "MQTT-4.5.0-1")
def new_messages_are_delivered_after_the_retained_ones(broker):
    publisher, client, first = slow_reader(broker, 20)
    for i in range(20):
        publisher.published("a/%d" % i, b"later", 1)
    received = receive_more(client, first, 40)
    assert [m.payload for m in received] == [b"kept"] * 20 + [b"later"] * 20
    assert {m.topic for m in received[:20]} == {m.topic for m in received[20:]}
    client.expect_quiet()


@test
@config(limits={"max_queued_messages": 10})
def new_messages_are_delivered_first_if_the_queue_is_nearly_full(broker):
    """Otherwise a client that subscribes to many topics could lose new messages."""
    publisher, client, first = slow_reader(broker, 20)
    for i in range(10):
        publisher.published("a/x", b"later %d" % i, 1)
    received = receive_more(client, first, 30)
    assert [m.payload for m in received if m.topic == "a/x"] == [b"later %d" % i for i in range(10)]
    client.expect_quiet()


@test
def a_retained_message_that_is_replaced_meanwhile_is_delivered_once(broker):
    publisher, client, first = slow_reader(broker, 10)
    for i in range(10):
        publisher.published("a/%d" % i, b"newer", 1, retain=True)
    received = receive_more(client, first, 11)
    assert [(m.payload, m.retain) for m in received] == [(b"kept", 1)] + [(b"newer", 0)] * 10
    client.expect_quiet()


@test
@covers("MQTT-3.10.4-2")
def an_unsubscribe_stops_the_delivery_of_retained_messages(broker):
    _, client, first = slow_reader(broker, 20)
    client.unsubscribed("a/#")
    client.ack(p.PUBACK, first.id)
    client.expect_quiet()


@test
@covers("MQTT-3.8.4-3", "MQTT-3.8.4-4")
def a_new_subscription_sends_all_retained_messages_again_with_its_options(broker):
    _, client, first = slow_reader(broker, 10)
    client.subscribed("a/#", qos=1, properties={"subscription_identifier": [2]})
    received = receive_more(client, first, 11)
    assert [m.properties["subscription_identifier"] for m in received] == [[1]] + [[2]] * 10
    client.expect_quiet()


# ---- retained messages disabled

@test
@versions(3, 4, 5)
@config(limits={"retained_available": False})
@covers("MQTT-3.2.2-13", "MQTT-3.2.2-14", v311="MQTT-3.2.2-6")
def without_retained_messages_the_connack_says_so_and_publishes_are_refused(broker, version):
    client = broker.client("c", version)
    assert client.connack.properties.get("retain_available", 1) == (0 if version == 5 else 1)
    client.published("a", b"x", 1)
    conversation = broker.open(version)
    conversation.connect("w", will=p.Will("w", retain=True))
    if version == 5:
        conversation.expect_refused(0x9A, None)
    else:
        conversation.expect_end()       # MQTT 3 has no return code for this
    client.publish("a", b"x", 1, retain=True)
    client.expect_closed(0x9A)


@test
@versions(4, 5)
@config(limits={"max_queued_messages": 0})
def no_retained_message_is_lost_if_clients_publish_to_the_same_topic(broker, version):
    reader = broker.client("r", version)
    reader.subscribed("t", qos=1)
    writers, count = [broker.client("w%d" % i, version) for i in range(4)], 500
    for i, writer in enumerate(writers):
        writer.send(b"".join(p.publish(version, "t", b"%d %d" % (i, n), 1, n + 1, retain=True) for n in range(count)))
    received = [reader.acknowledged(reader.expect(p.PUBLISH)) for _ in range(len(writers) * count)]
    for i in range(len(writers)):
        payloads = [packet.payload for packet in received if packet.payload.startswith(b"%d " % i)]
        assert payloads == [b"%d %d" % (i, n) for n in range(count)], payloads


run(given=daemon.for_test)
