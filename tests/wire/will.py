# SPDX-License-Identifier: Apache-2.0
"""will.py - wills and keep alive (MQTT 3.1.2.5, 3.1.2.10, 3.14)"""
import select
import time

from lib import daemon, packet as p
from lib.tap import PATIENCE, config, covers, run, test, versions, within
from lib.wait import in_less_than, with_enough_time


def subscribed_witness(broker, *topics):
    witness = broker.client("witness")
    witness.subscribed(*topics, qos=1)
    return witness


@test
@versions(3, 4, 5)
@covers("MQTT-3.1.2-8", "MQTT-3.1.2-7", v311="MQTT-3.1.2-8 MQTT-3.1.2-9")
def a_lost_connection_publishes_the_will(broker, version):
    witness = subscribed_witness(broker, "will")
    client = broker.client("c", version, will=p.Will("will", b"gone", 1))
    client.drop()
    witness.taken("will", b"gone", qos=1)


@test
@versions(3, 4, 5)
@covers("MQTT-3.1.2-10", "MQTT-3.14.4-3", v311="MQTT-3.1.2-10 MQTT-3.14.4-3")
def a_normal_disconnect_does_not_publish_the_will(broker, version):
    witness = subscribed_witness(broker, "will")
    client = broker.client("c", version, will=p.Will("will", b"gone", 1))
    client.disconnect()
    witness.expect_quiet()


@test
def a_disconnect_with_will_message_publishes_the_will(broker):
    witness = subscribed_witness(broker, "will")
    client = broker.client("c", will=p.Will("will", b"gone", 1))
    client.disconnect(0x04)
    witness.taken("will", b"gone")


@test
@covers("MQTT-3.1.2-14", "MQTT-3.1.2-15", v311="MQTT-3.1.2-16 MQTT-3.1.2-17")
def a_will_can_be_retained(broker):
    witness = subscribed_witness(broker, "will")
    broker.client("c", will=p.Will("will", b"gone", 1, retain=True)).drop()
    witness.taken("will", b"gone", retain=0)
    late = broker.client("late")
    late.subscribed("will")
    late.expect_publish("will", b"gone", retain=1)


@test
@within(60)
@covers("MQTT-3.1.3-9", "MQTT-3.1.3-10")
def a_delayed_will_is_dropped_if_its_client_reconnects_in_time(broker):
    long = {"session_expiry_interval": 60}

    def attempt(delay):
        names = "back after %d s" % delay, "gone for %d s" % delay
        witness = subscribed_witness(broker, *names)
        back, gone = (broker.client(name, properties=long, will=p.Will(
            name, b"", 1, properties={"will_delay_interval": delay, "content_type": "t"})) for name in names)
        with in_less_than(delay):
            back.drop()
            gone.drop()
            witness.expect_quiet()
            broker.open().connected(names[0], clean=False, properties=long, session_present=1)
        assert witness.taken(names[1], b"", timeout=delay + 5).properties == {"content_type": "t"}
        witness.expect_quiet()
    with_enough_time(attempt, 1, 5, 25)


@test
@covers("MQTT-3.1.3-9")
def the_end_of_the_session_publishes_a_delayed_will_at_once(broker):
    witness = subscribed_witness(broker, "will")
    client = broker.client("c", will=p.Will("will", b"x", 1, properties={"will_delay_interval": 60}))
    client.drop()       # without an expiry interval the session ends with the connection
    witness.taken("will", b"x")


@test
@versions(3, 4, 5)
@covers("MQTT-3.1.2-8", "MQTT-3.1.2-14", v311="MQTT-3.1.2-8 MQTT-3.1.2-16")
def a_protocol_error_publishes_the_will(broker, version):
    witness = subscribed_witness(broker, "will", "end")
    wrong = [p.raw(0), p.publish(version, "#", b"x"), p.connect(version, "c")]
    if version > 3:     # MQTT 3.1 does not reserve these flags
        wrong.append(p.raw(p.DISCONNECT << 4 | 1))
    for packet in wrong:
        client = broker.client("c", version, will=p.Will("will", b"gone", 1))
        client.send(packet)
        client.expect_closed(0x81, 0x82, 0x90)
        witness.taken("will", b"gone", retain=0)
    late = broker.client("late", version)
    late.subscribed("will")
    late.expect_quiet()


@test
@versions(3, 4, 5)
@covers("MQTT-3.1.2-8", "MQTT-3.1.4-3", v311="MQTT-3.1.2-8 MQTT-3.1.4-2")
def a_takeover_publishes_a_will_without_delay(broker, version):
    witness = subscribed_witness(broker, "will")
    lasting = {"session_expiry_interval": 60} if version == 5 else None
    for clean in (False, True):
        broker.open(version).connected("c", clean=True, properties=lasting, will=p.Will("will", b"old", 1))
        again = broker.open(version)
        again.connect("c", clean=clean, properties=lasting, will=p.Will("will", b"new", 1))
        again.expect(p.CONNACK, reason=0)
        witness.taken("will", b"old")
        witness.expect_quiet()
        again.disconnect()      # a normal DISCONNECT discards the new will
        witness.expect_quiet()


@test
@covers("MQTT-3.1.2-8", "MQTT-3.1.3-9")
def a_takeover_publishes_a_delayed_will_if_it_ends_the_session(broker):
    """If the session continues, the client has reconnected in time, and the will is dropped."""
    witness = subscribed_witness(broker, "will")
    for expiry, clean, is_due in ((60, False, False), (60, True, True), (0, False, True), (0, True, True)):
        will = p.Will("will", b"%d %d" % (expiry, clean), 1, properties={"will_delay_interval": 30})
        broker.open().connected("c", clean=True, properties={"session_expiry_interval": expiry}, will=will)
        again = broker.open().connected("c", clean=clean, session_present=int(not is_due))
        if is_due:
            witness.taken("will", b"%d %d" % (expiry, clean))
        witness.expect_quiet()
        again.disconnect()


@test
@within(60)
@covers("MQTT-3.1.2-8", "MQTT-4.1.0-2")
def the_expiry_of_the_session_publishes_a_delayed_will_at_once(broker):
    def attempt(expiry):
        name = "short for %d s" % expiry
        witness = subscribed_witness(broker, name)
        client = broker.client(name, properties={"session_expiry_interval": expiry},
                               will=p.Will(name, b"x", 1, properties={"will_delay_interval": 1000}))
        with in_less_than(expiry):
            client.drop()
            witness.expect_quiet()
        witness.taken(name, b"x", timeout=expiry + 10)
        broker.open().connected(name, clean=False).pinged()
    with_enough_time(attempt, 1, 5, 25)


@test
@covers("MQTT-3.1.2-8", "MQTT-3.14.4-3")
def a_disconnect_that_ends_the_session_publishes_a_delayed_will_if_requested(broker):
    witness = subscribed_witness(broker, "will")
    delayed = p.Will("will", b"x", 1, properties={"will_delay_interval": 60})
    for reason, expiry, is_due in ((0x04, 0, True), (0x04, 60, False), (0x80, 0, True), (0, 0, False)):
        client = broker.client("c%d%d" % (reason, expiry), properties={"session_expiry_interval": 30}, will=delayed)
        client.disconnect(reason, {"session_expiry_interval": expiry})
        if is_due:
            witness.taken("will", b"x")
        witness.expect_quiet()


@test
@covers("MQTT-3.1.3-10", "MQTT-3.1.2-9", "MQTT-3.3.2-17")
def the_properties_of_a_will_are_forwarded(broker):
    witness = subscribed_witness(broker, "will")
    properties = {"payload_format_indicator": 1, "content_type": "t", "response_topic": "r", "correlation_data": b"\0",
                  "user_property": [("b", "1"), ("a", "2"), ("b", "1"), ("", "")]}
    will = p.Will("will", b"x", 2, properties={**properties, "message_expiry_interval": 100, "will_delay_interval": 0})
    client, began = broker.client("c", will=will), time.monotonic()
    client.drop()
    found = witness.taken("will", b"x", qos=1).properties
    assert 100 - (time.monotonic() - began) - 0.001 <= found.pop("message_expiry_interval") <= 100
    assert found == properties, found


@test
@versions(3, 4, 5)
@covers("MQTT-3.1.2-10", v311="MQTT-3.1.2-10 MQTT-3.1.2-12")
def a_will_is_published_only_once(broker, version):
    witness = subscribed_witness(broker, "will")
    lasting = {"session_expiry_interval": 60} if version == 5 else None
    broker.open(version).connected("c", clean=False, properties=lasting, will=p.Will("will", b"x", 1)).drop()
    witness.taken("will", b"x")
    for _ in range(2):
        broker.open(version).connected("c", clean=False, properties=lasting, session_present=1).drop()
    broker.open(version).connected("c", clean=True).drop()
    witness.expect_quiet()


@test
@versions(3, 4, 5)
@covers("MQTT-3.1.2-22", v311="MQTT-3.1.2-24")
def a_silent_client_is_disconnected_after_one_and_a_half_keep_alives(broker, version):
    witness = subscribed_witness(broker, "will")
    client = broker.client("c", version, keep_alive=1, will=p.Will("will", b"silent", 1))
    client.expect_closed(*([0x8D] if version == 5 else []), timeout=6)
    witness.taken("will", b"silent")


@test
@versions(3, 4, 5)
@covers("MQTT-3.1.2-22", v311="MQTT-3.1.2-24")
def a_trickle_of_bytes_does_not_keep_a_client_alive(broker, version):
    witness = subscribed_witness(broker, "will")
    client = broker.client("c", version, keep_alive=1, will=p.Will("will", b"late", 1))
    client.send(bytes([p.PUBLISH << 4]) + p.varint(100000))
    deadline = time.monotonic() + 10 * PATIENCE
    while not is_readable(client, 0.1):
        assert time.monotonic() < deadline, "the client is still connected"
        client.send(b"x")
    client.expect_closed(*([0x8D] if version == 5 else []))
    witness.taken("will", b"late")


def is_readable(client, seconds):
    """Whether the broker sends something or closes the connection within this time."""
    return bool(select.select([client.socket], [], [], seconds)[0])


@test
@config(limits={"keep_alive_max": "1s"})
@covers("MQTT-3.1.2-21", "MQTT-3.2.2-21", "MQTT-3.2.2-22", "MQTT-3.1.2-22")
def keep_alive_max_limits_the_keep_alive(broker):
    """It also applies to clients without a keep alive. A shorter keep alive does not change."""
    for wanted, given in ((0, 1), (60, 1), (1, None)):
        client = broker.client("c", keep_alive=wanted)
        assert client.connack.properties.get("server_keep_alive") == given
        client.expect_closed(0x8D, timeout=6)


@test
@within(90)
@covers("MQTT-3.1.2-22", "MQTT-3.12.4-1", v311="MQTT-3.12.4-1")
def any_packet_keeps_a_client_alive(broker):
    """Two clients send one after 0.8, 1.6 and 2.4 keep alives."""
    def attempt(keep_alive):
        with in_less_than(0.3 * keep_alive):
            client, other = (broker.client(name, keep_alive=keep_alive) for name in "co")
        for _ in range(3):
            with in_less_than(1.2 * keep_alive):    # so less than 1.5 keep alives are between two packets
                assert not is_readable(client, 0.8 * keep_alive), client.receive()
                client.pinged()
                other.published("a", b"", 0)
        client.disconnect()
    with_enough_time(attempt, 1, 4, 16)


@test
@versions(3, 4, 5)
def a_stopping_broker_disconnects_its_clients(broker, version):
    client = broker.client("c", version)
    broker.stop()
    client.expect_end()


run(given=daemon.for_test)
