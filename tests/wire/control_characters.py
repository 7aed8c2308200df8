# SPDX-License-Identifier: Apache-2.0
"""control_characters.py - no client can send what makes subscribers disconnect (MQTT 5.0, 1.5.4)"""
from lib import daemon, packet as p
from lib.tap import config, run, test, versions

FORBIDDEN = "\x01\t\n\r\x1f\x7f\x80\x9f\ufdd0\ufdef\ufffe\uffff\U0001fffe\U0010ffff"
ALLOWED = " ~\xa0\xe4\u200b\ufdcf\ufdf0\ufeff\ufffd\U0001f600"


def topics(characters):
    """Each at every place of the words in which a topic is scanned."""
    return ["x" * before + one + "y" * after for one in characters for before in range(18) for after in (0, 3, 9)]


@test
@versions(3, 4, 5)
def a_message_with_one_in_its_topic_is_refused(broker, version):
    client = broker.client("c", version)
    client.subscribed("#")
    for topic in topics(FORBIDDEN):
        client.publish(topic, b"x", retain=True)
    for qos, kind in ((1, p.PUBACK), (2, p.PUBREC)):
        client.expect(kind, id=client.publish("a\r", b"x", qos), reason=0x90 if version == 5 else 0)
    for topic in topics(ALLOWED):
        client.publish(topic, b"\r\n")
    for topic in topics(ALLOWED):
        client.expect_publish(topic, b"\r\n")
    client.subscribed("+")
    client.expect_quiet()
    assert broker.logged(r"client=c .*its topic has a control character .*allow_control_characters.*topic=\\x01")


@test
def aliases_and_properties_are_no_way_around(broker):
    client = broker.client("c")
    client.subscribed("#")
    for topic in ("a\n", ""):
        client.expect(p.PUBACK, id=client.publish(topic, b"x", 1, properties={"topic_alias": 1}), reason=0x90)
    for properties in (b"\x03\0\1\n", b"\x08\0\1\n", b"\x26\0\1\n\0\1a", b"\x26\0\1a\0\0\x26\0\1a\0\1\n"):
        client.expect(p.PUBACK, id=client.publish("a", b"x", 1, properties=properties), reason=0x83)
        talk = broker.open()
        talk.connect("w", will=p.Will("w", properties=properties))
        talk.expect_refused(0x83, None)
    client.publish("a", b"x", properties={"content_type": "text", "correlation_data": b"\n"})
    client.expect_publish("a", b"x")


@test
@versions(4, 5)
def wills_and_filters_with_one_are_refused(broker, version):
    talk = broker.open(version)
    talk.connect("w", will=p.Will("state\r"))
    talk.expect_rejected(0x90)
    assert broker.logged("the topic of its will has a control character")
    client = broker.client("c", version)
    client.expect(p.SUBACK, id=client.subscribe("a\r", "a"), reasons=[0x8F if version == 5 else 0x80, 0])


@test
@config(limits={"allow_control_characters": True})
def what_was_retained_while_they_were_allowed_stays(broker):
    client = broker.client("c", will=p.Will("state\r"))
    client.published("old\r", b"x", 1, retain=True)
    broker.reload(limits={"allow_control_characters": False})
    client.subscribed("#")
    client.expect_publish("old\r", b"x")
    assert broker.logged(r"client=c may disconnect.*topic=old\\x0d")
    client.expect(p.PUBACK, id=client.publish("old\r", b"y", 1), reason=0x90)


run(given=daemon.for_test)
