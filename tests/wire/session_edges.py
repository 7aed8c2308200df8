# SPDX-License-Identifier: Apache-2.0
"""session_edges.py - other user names without passwords, MQTT 3 with QoS 2, paused scans"""
from lib import packet as p
from lib.daemon import for_test
from lib.tap import config, run, test, versions

LASTING = {"session_expiry_interval": 1000}


@test
def without_a_check_of_names_another_one_gets_a_new_session(broker):
    old = broker.client("c", username="old", clean=False, properties=LASTING)
    old.subscribed("t", qos=1)
    broker.client().published("t", b"for old", 1)
    old.expect_publish("t", b"for old")
    new = broker.client("c", username="new", clean=False, properties=LASTING, session_present=0)
    old.expect_closed(0x8E)
    new.disconnect()
    broker.client("c", clean=False, session_present=0).expect_quiet()


def count_in_flight(broker, version, qos):
    """A client returns to 40 messages, and acknowledges none."""
    how = {"clean": False, "properties": LASTING if version == 5 else None}
    client = broker.client("c%d" % qos, version, **how)
    client.subscribed("t/%d" % qos, qos=qos)
    client.disconnect()
    writer = broker.client("")
    for _ in range(40):
        writer.published("t/%d" % qos, b"", qos)
    client = broker.client("c%d" % qos, version, session_present=1, **how)
    client.send(p.PINGREQ_BYTES)
    return len(list(iter(lambda: client.receive().type, p.PINGRESP)))


@test
@versions(3, 4, 5)
def a_client_of_mqtt_3_has_twenty_messages_with_qos_2_in_flight(broker, version):
    assert count_in_flight(broker, version, 1) == 32
    assert count_in_flight(broker, version, 2) == (32 if version == 5 else 20)


@test
@config(limits={"max_inflight": 32})
def max_inflight_lifts_that_limit(broker):
    assert count_in_flight(broker, 4, 2) == 32


@test
@config(workers=1, limits={"max_inflight": 1})
def a_client_that_returns_during_its_retained_messages_gets_each_with_qos_0_once(broker):
    """The scan of b/# waits behind that of a/#, for which the client has no room."""
    writer = broker.client()
    for topic in "a/1", "a/2":
        writer.published(topic, b"x", 1, retain=True)
    for i in range(3):
        client = broker.client("c", clean=False, properties=LASTING, session_present=int(i > 0))
        if i == 0:
            client.subscribed("a/#", "b/#", qos=1)
        client.expect(p.PUBLISH, qos=1)
        writer.published("b/here/%d" % i, b"x", retain=True)
        client.disconnect()
        writer.published("b/away/%d" % i, b"x", retain=True)
    client = broker.client("c", clean=False, properties=LASTING, session_present=1)
    topics = [client.acknowledged(client.expect(p.PUBLISH)).topic for _ in range(8)]
    client.expect_quiet()
    assert sorted(topics) == ["a/1", "a/2"] + ["b/%s/%d" % (when, i) for when in ("away", "here") for i in range(3)]


run(given=for_test)
