# SPDX-License-Identifier: Apache-2.0
"""limits.py - features that can be disabled, and limits"""
import contextlib
import socket

from lib import daemon, packet as p
from lib.control import ask, with_control
from lib.tap import PATIENCE, config, covers, reason_codes, run, test, versions, within
from lib.wait import wait_until


# ---- disabled features

@test
@config(limits={"wildcard_available": False})
@versions(4, 5)
def wildcard_subscriptions_can_be_disabled(broker, version):
    client = broker.client("plain", version)
    client.subscribed("a/b")
    if version == 5:
        assert client.connack.properties["wildcard_subscription_available"] == 0
        client.subscribe("a/b", "a/+")
        client.expect_closed(0xA2)
    else:
        client.subscribe("c", "a/+")
        assert client.expect(p.SUBACK).reasons == [0, 0x80]


@test
@config(limits={"shared_available": False})
@versions(4, 5)
def shared_subscriptions_can_be_disabled(broker, version):
    client = broker.client("alone", version)
    client.subscribed("#")
    if version == 5:
        assert client.connack.properties["shared_subscription_available"] == 0
        client.subscribe("$share/g/a")
        client.expect_closed(0x9E)
    else:
        client.subscribe("$share/g/a", "c")
        assert client.expect(p.SUBACK).reasons == [0x80, 0]


@test
@config(limits={"subscription_id_available": False})
def subscription_identifiers_can_be_disabled(broker):
    client = broker.client("nameless")
    assert client.connack.properties["subscription_identifier_available"] == 0
    client.subscribed("a")
    client.subscribe("b", properties={"subscription_identifier": 1})
    client.expect_closed(0xA1)


@test
@config(limits={"retained_available": False})
@versions(4, 5)
@covers("MQTT-3.2.2-13", "MQTT-3.2.2-14")
def retained_messages_can_be_disabled(broker, version):
    client = broker.client("forgetful", version)
    if version == 5:
        assert client.connack.properties["retain_available"] == 0
    client.publish("a", b"x", retain=True)
    client.expect_closed(0x9A)
    conversation = broker.open(version)
    conversation.connect("will", will=p.Will("w", b"x", retain=True))
    if version == 5:
        conversation.expect(p.CONNACK, reason=0x9A)
    conversation.expect_end()


@test
def a_reload_does_not_disable_features_for_connected_clients(broker):
    old = broker.client("old")
    broker.reload(limits={"wildcard_available": False, "retained_available": False, "max_qos": 0})
    old.subscribed("a/+", qos=2)
    broker.client("writer").published("a/b", b"x", 0)
    old.expect_publish("a/b", b"x")
    old.unsubscribed("a/+")
    old.published("a/b", b"x", 2, retain=True)
    new = broker.client("new")
    new.subscribe("a/+")
    new.expect_closed(0xA2)


# ---- connections

def connect_from(broker, host):
    """Connects from the given address, and sends CONNECT."""
    one = socket.socket()
    one.bind((host, 0))
    one.settimeout(20 * PATIENCE)
    one.connect(broker.addresses[0])
    one.sendall(p.connect(4, host))
    return one


def receive_answer(one):
    with contextlib.suppress(ConnectionError):
        return one.recv(4)
    return b""


WELCOME = b"\x20\x02\x00\x00"


@test
@config(limits={"max_connections_per_address": 2})
def max_connections_per_address_limits_the_connections_of_one_address(broker):
    mine = [broker.client("c%d" % i) for i in range(2)]
    broker.open().expect_end()
    with connect_from(broker, "127.0.0.2") as other:
        assert receive_answer(other) == WELCOME
    mine.pop().disconnect()
    wait_until(lambda: can_connect(broker), 10, "a connection that is accepted again")
    assert broker.logged(r"connection from 127\.0\.0\.1:\d+ refused: limits.max_connections_per_address is reached")


def can_connect(broker):
    with connect_from(broker, "127.0.0.1") as one:
        return receive_answer(one) == WELCOME


@test
@config(limits={"max_connect_rate_per_address": 5})
def max_connect_rate_per_address_limits_the_connections_of_one_address_per_second(broker):
    """50 connections are more than 5 per second, even if the test needs a few seconds for them."""
    connections = [connect_from(broker, "127.0.0.1") for _ in range(50)]
    refused = sum(receive_answer(one) != WELCOME for one in connections)
    for one in connections:
        one.close()
    assert refused > 0
    wait_until(lambda: can_connect(broker), 10, "the next second")
    with connect_from(broker, "127.0.0.2") as other:
        assert receive_answer(other) == WELCOME
    assert broker.logged(r"connection from 127\.0\.0\.1:\d+ refused: limits.max_connect_rate_per_address is reached")


@test
@config(limits={"connect_timeout": "100ms"})
def a_connect_that_takes_too_long_is_logged(broker):
    broker.open().expect_end()
    assert broker.logged(r"client=- at 127\.0\.0\.1:\d+: the handshake took longer than limits.connect_timeout")


@test
@config(limits={"max_connect_size": "1KiB"})
@versions(4, 5)
def a_connect_that_is_too_large_is_logged(broker, version):
    conversation = broker.open(version)
    conversation.connect("large", username="u" * 2000)
    conversation.expect_end()
    wait_until(lambda: broker.logged(r"client=- at 127\.0\.0\.1:\d+: limits.max_connect_size"))


@test
@versions(3, 4, 5)
def a_client_with_a_name_that_is_too_long_is_refused(broker, version):
    """A retained message has the names of its publisher, so it would need much more memory than its bytes."""
    broker.client("x" * 4096, version, username="y" * 4096)
    for names, reasons in (({"client_id": "x" * 4097}, (0x85, 2)),
                           ({"client_id": "c", "username": "y" * 4097}, (0x86, 4))):
        conversation = broker.open(version)
        conversation.connect(**names)
        conversation.expect_refused(*reasons)
    assert broker.logged(r"client=- at 127\.0\.0\.1:\d+: its name is longer than limits.max_name_size")


@test
@config(limits={"max_packet_size": "2KiB"})
@versions(4, 5)
def a_packet_that_is_too_large_is_logged(broker, version):
    client = broker.client("c", version)
    client.publish("a", b"x" * 3000)
    client.expect_closed(0x95)
    wait_until(lambda: broker.logged(r"client=c at 127\.0\.0\.1:\d+: limits.max_packet_size"))


# ---- queues

def leave_subscription(broker, client_id):
    """Subscribes a client to "a", and disconnects it."""
    client = broker.client(client_id, 4, clean=False)
    client.subscribed("a", qos=1)
    client.disconnect()


def receive_queued(broker, client_id):
    """Returns the messages in the queue of a client, which ends with a message that it sends to itself."""
    client = broker.client(client_id, 4, clean=False, session_present=1)
    client.publish("a", b"the last", 1)
    found = []
    while not found or found[-1] != b"the last":
        packet = client.receive()
        if packet.type == p.PUBLISH:
            client.ack(p.PUBACK, packet.id)
            found.append(packet.payload)
    client.drop()
    return found[:-1]


@test
@config(limits={"max_queued_messages_total": 10}, workers=1)
def the_number_of_messages_in_all_queues_is_limited(broker):
    leave_subscription(broker, "one")
    leave_subscription(broker, "two")
    writer = broker.client("writer")
    for i in range(20):
        writer.published("a", b"%d" % i, 1)
    counts = sorted(len(receive_queued(broker, c)) for c in ("one", "two"))
    assert counts == [5, 5], counts
    assert broker.logged("queue full: client=(one|two) at -, dropping the newest messages: "
                         "limits.max_queued_messages_total or max_queued_bytes_total")


@test
@config(limits={"max_queued_bytes_total": "10KiB", "drop_policy": "oldest"}, workers=1)
def the_bytes_in_all_queues_are_limited(broker):
    leave_subscription(broker, "one")
    writer = broker.client("writer")
    for i in range(20):
        writer.published("a", b"%02d" % i + b"x" * 1000, 1)
    found = receive_queued(broker, "one")
    assert 5 <= len(found) <= 10 and found[-1].startswith(b"19"), found
    writer.published("a", b"x" * 1000, 1)   # delivered messages no longer count


@test
@config(limits={"max_inflight_bytes": "3kB"})
def the_bytes_in_flight_are_limited(broker):
    reader = broker.client("reader")
    reader.subscribed("a", qos=1)
    writer = broker.client("writer")
    for i in range(6):
        writer.published("a", b"%d" % i + b"x" * 1200, 1)
    ids = [reader.expect(p.PUBLISH).id for _ in range(3)]     # the third one exceeds the limit
    reader.expect_quiet()
    reader.ack(p.PUBACK, ids[0])
    reader.expect(p.PUBLISH)
    reader.expect_quiet()


@test
@config(limits={"max_inflight_bytes": "3kB"})
@versions(4, 5)
def messages_in_flight_are_sent_again_even_if_they_reach_the_limit(broker, version):
    """Otherwise the client could never acknowledge them, and would receive nothing more."""
    lasting = {"clean": False, "properties": {"session_expiry_interval": 60} if version == 5 else None}
    reader = broker.client("reader", version, **lasting)
    reader.subscribed("a", qos=2)
    writer = broker.client("writer")
    texts = [b"%d" % i + b"x" * 1200 for i in range(8)]
    for i, text in enumerate(texts):
        writer.published("a", text, 1 + i % 2)
    first = [reader.expect_publish("a", text, dup=0) for text in texts[:3]]
    for _ in range(2):
        reader.drop()
        reader = broker.client("reader", version, session_present=1, **lasting)
        for packet in first:
            reader.expect_publish("a", packet.payload, id=packet.id, dup=1)
        reader.expect_quiet()
    seen, n_released = [], 0
    for packet in first:
        reader.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
    while len(seen) < 5 or n_released < 4:
        packet = reader.receive()
        if packet.type == p.PUBREL:
            reader.ack(p.PUBCOMP, packet.id)
            n_released += 1
        else:
            seen.append(packet.payload)
            reader.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
    assert seen == texts[3:], seen
    reader.expect_quiet()


# ---- between workers

@test
@within(60)
@config(limits={"max_handover_bytes": "64KiB", "max_unsent_bytes": "1GiB"}, workers=2)
def a_publisher_that_is_faster_than_another_worker_is_throttled_and_loses_nothing(broker):
    n, payload = 1000, bytes(4000)
    readers = [broker.client("reader%d" % i) for i in range(16)]     # some of them are on the other worker
    for reader in readers:
        reader.subscribed("flood")
    writer = broker.client("writer")
    writer.send(b"".join(p.publish(5, "flood", b"%08d" % i + payload) for i in range(n)))
    for reader in readers:
        for i in range(n):
            assert reader.expect(p.PUBLISH).payload[:8] == b"%08d" % i
    writer.pinged()     # the broker reads from it again
    assert broker.logged("throttled, because worker [01] cannot keep up \\(limits.max_handover_bytes"), broker.log()


# ---- memory

@test
@within(120)
@config(limits={"max_packet_size": "2MiB"})
@reason_codes
def above_memory_limit_the_broker_accepts_nothing_new(broker):
    writer = broker.client("writer")
    leave_subscription(broker, "away")
    n = broker.resident_kib() // 32 + 1024
    for i in range(n):
        publish_retained(writer, "kept/%d" % i)
    limit = broker.resident_kib() * 97 // 100
    broker.reload(limits={**broker.settings["limits"], "memory_limit": "%dKiB" % limit})
    wait_until(lambda: broker.logged("limits.memory_limit of %d KiB is reached" % limit))
    newcomer = broker.open()
    newcomer.connect("newcomer")
    newcomer.expect(p.CONNACK, reason=0x97)
    assert publish_retained(writer, "further", b"x") == 0x97
    writer.subscribe("new")
    assert writer.expect(p.SUBACK).reasons == [0x97]
    writer.published("a", b"kept", 1)
    writer.published("live", b"x", 1)
    assert publish_retained(writer, "kept/0", b"smaller") == 0x10
    for pattern in ("a retained message was refused: client=writer at .*: limits.memory_limit",
                    "client=newcomer at .*: this node takes no new sessions",
                    "subscription refused: client=writer at .*: limits.memory_limit"):
        wait_until(lambda: broker.logged(pattern), what=pattern)     # another worker may log its line later
    for i in range(n):
        assert publish_retained(writer, "kept/%d" % i, b"") == 0x10
    if not daemon.is_sanitized():       # the sanitizers keep freed memory
        wait_until(lambda: broker.logged("below limits.memory_limit again"), 20)
    assert receive_queued(broker, "away") == [b"kept"]


def publish_retained(client, topic, payload=b"x" * 32768):      # larger packets are not read while memory is short
    id = client.publish(topic, payload, 1, retain=True)
    return client.expect(p.PUBACK, id=id).reason


# ---- payloads

@test
@config(limits={"max_payload_size": 100})
@versions(3, 4, 5)
def a_larger_payload_is_dropped_and_its_client_stays(broker, version):
    reader, writer = broker.client("reader"), broker.client("writer", version)
    reader.subscribed("a")
    writer.published("a", bytes(100), 1, retain=True)
    error = 0x83 if version == 5 else 0
    for size in 101, 900000:
        writer.publish("a", bytes(size), retain=True)
        answer = writer.expect(p.PUBACK, id=writer.publish("a", bytes(size), 1, retain=True), reason=error)
        if version == 5:
            assert "max_payload_size" in answer.properties["reason_string"]
            writer.expect(p.PUBREC, id=writer.publish("a", bytes(size), 2, retain=True), reason=error)
        else:
            writer.published("a", bytes(size), 2, retain=True)
    writer.published("a", b"last", 1)
    reader.expect_publish("a", bytes(100))
    reader.expect_publish("a", b"last")
    writer.subscribed("a")
    writer.expect_publish("a", bytes(100), retain=1)
    assert broker.logged("client=writer .*101 bytes .*limits.max_payload_size")


@test
@versions(4, 5)
def max_payload_size_counts_refusals_and_applies_to_wills_and_commands(_, version):
    with with_control(daemon.Daemon({"limits": {"max_payload_size": 3}})) as broker:
        refused = broker.open(version)
        refused.connect("large", will=p.Will("a", b"1234"))
        refused.expect_rejected(0x95)
        client = broker.client("small", version, will=p.Will("a", b"123"))
        client.publish("a", b"1234")
        client.pinged()
        assert ask(broker, "counters", counter="vibemq_payloads_too_large_total")[0]["value"] == 2
        assert "max_payload_size" in ask(broker, "publish", topic="a", payload="1234")[0]["error"]


@test
def a_lower_max_payload_size_does_not_refuse_the_repetition_of_an_accepted_message(broker):
    client = broker.client("c", 5)
    broker.client("reader").subscribed("a")
    id = client.publish("a", b"1234", 2)
    client.expect(p.PUBREC, id=id, reason=0)
    broker.reload(limits={"max_payload_size": 3})
    client.expect(p.PUBREC, id=client.publish("a", b"1234", 2, id=id, dup=True), reason=0)
    client.expect(p.PUBREC, id=client.publish("a", b"1234", 2), reason=0x83)


run(daemon.for_test)
