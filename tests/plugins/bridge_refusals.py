# SPDX-License-Identifier: Apache-2.0
"""bridge_refusals.py - a bridge to brokers that refuse messages, subscriptions or its protocol level"""
import contextlib
import ssl
import time

from lib import control, packet as p
from lib.bridges import Site
from lib.cloud import CLOSE, Cloud, Line
from lib.daemon import Daemon
from lib.mosquitto import Mosquitto
from lib.secure import Authority
from lib.tap import run, test, within

OUT, IN = {"out": "#"}, {"in": "in/#"}
OLD = {"protocol_version": "3.1.1"}
AWS = {"maximum_qos": 1, "receive_maximum": 100, "maximum_packet_size": 149504}


@contextlib.contextmanager
def bridged(cloud, *topics, **options):
    with cloud, Site(cloud.port, *topics, **options) as site:
        site.await_bridge()
        yield site


def closes_if(condition):
    return lambda packet: CLOSE if condition(packet) else None


def closes_first(n):
    left = list(range(n))
    return closes_if(lambda _: left and left.pop() is not None)


def forms(cloud):
    return [(message.topic, message.qos, message.retain) for message in cloud.messages]


def iter_until(reader, topic):
    while (message := reader.expect(p.PUBLISH)).topic != topic:
        yield message


# ---- messages ----

@test
@within(120)
def messages_that_mosquitto_finds_too_large_are_dead_letters_and_the_others_keep_their_order():
    with Mosquitto("allow_anonymous true", "max_packet_size 2000") as far, Site(far.port, OUT, **OLD) as site:
        site.await_bridge()
        reader, writer = far.client("reader"), site.client("writer")
        reader.subscribed("#")
        for n in range(4):
            writer.published("large/%d" % n, b"x" * 3000, 1)
            writer.published("small", b"%d" % n, 2)
        for n in range(4):
            reader.expect_publish("small", b"%d" % n, timeout=60)
        site.await_bridge(dead_letters=4, dropped=0, backlog=0)
        assert site.logged(r"warn .*a message is a dead letter: .*closes the connection.*large/0"), site.log()


@test
@within(120)
def a_broker_without_qos_2_and_retain_gets_every_message_in_a_form_that_it_takes():
    cloud = Cloud(on_publish=closes_if(lambda message: message.retain or message.qos == 2))
    with bridged(cloud, OUT, **OLD) as site:
        writer = site.client("writer")
        for n in range(50):
            writer.published("t/%d" % n, b"x", 2, retain=True)
        site.await_bridge(backlog=0, retained_synced=True)
        assert forms(cloud) == [("t/%d" % n, 1, 0) for n in range(50)]
        assert site.bridge()["dropped"] == site.bridge()["dead_letters"] == 0
        assert len(cloud.connects) < 20, len(cloud.connects)
        assert site.logged("max_qos: 1, retain: false"), site.log()


@test
@within(120)
def a_retained_message_with_qos_0_does_not_end_each_connection():
    cloud = Cloud(on_publish=closes_if(lambda message: message.retain))
    with bridged(cloud, OUT, **OLD) as site:
        site.client("writer").published("a", b"x", retain=True)
        site.until(lambda: cloud.messages)
        site.await_bridge(retained_synced=True)
        assert forms(cloud) == [("a", 0, 0)]


@test
@within(120)
def a_line_that_breaks_at_a_message_five_times_loses_and_changes_nothing():
    cloud = Cloud(on_publish=closes_first(5))
    with bridged(cloud, OUT, **OLD) as site:
        writer = site.client("writer")
        for topic in "abc":
            writer.published(topic, b"x", 2, retain=True)
        site.await_bridge(backlog=0, retained_synced=True)
        assert forms(cloud) == [(topic, 2, 1) for topic in "abc"]
        assert site.bridge()["dropped"] == site.bridge()["dead_letters"] == 0


@test
@within(60)
def a_broker_that_names_the_reason_needs_one_trial():
    cloud = Cloud(on_publish=lambda message: 0x90 if message.topic == "bad" else None)
    with bridged(cloud, OUT) as site:
        writer = site.client("writer")
        writer.published("bad", b"1", 1)
        writer.published("good", b"2", 1)
        site.await_bridge(backlog=0, dead_letters=1)
        assert cloud.payloads() == [b"2"] and len(cloud.connects) == 3


@test
@within(60)
def a_message_that_this_broker_refuses_does_not_stop_those_that_come_in():
    with Mosquitto("allow_anonymous true") as far, \
            Site(far.port, IN, settings={"limits": {"max_topic_levels": 3}}) as site:
        site.await_bridge()
        reader, writer = site.client("reader"), far.client("writer", 5)
        reader.subscribed("in/#")
        writer.published("in/too/many/levels", b"1", 1)
        writer.published("in/a", b"2", 1)
        reader.expect_publish("in/a", b"2", timeout=30)
        site.await_bridge(dropped=1)


@test
@within(120)
def a_broker_that_can_retain_no_more_gets_the_message_without_the_flag_and_others_do_not_multiply():
    with Daemon({"limits": {"max_retained_messages": 1}}, name="far") as far, Line(far.addresses[0][1]) as line, \
            Site(line.port, OUT) as site:
        site.await_bridge()
        reader, writer = far.client("reader"), site.client("writer")
        reader.subscribed("#")
        writer.published("a", b"1", 1, retain=True)
        reader.expect_publish("a", b"1")
        site.await_bridge(backlog=0)
        line.cut()
        site.await_outage()
        writer.published("b", b"2", 1, retain=True)
        writer.published("c", b"3", 1)
        line.mend()
        site.await_bridge(backlog=0)
        writer.published("end", b"4", 1)
        topics = [message.topic for message in iter_until(reader, "end")]
        assert "b" in topics and topics.count("c") in (1, 2), topics
        assert site.bridge()["dropped"] == site.bridge()["dead_letters"] == 0
        assert site.logged("only without the retain flag"), site.log()


@test
def a_message_that_breaks_the_rules_of_mqtt_is_acknowledged_and_dropped():
    cloud = Cloud()
    with bridged(cloud, IN) as site:
        reader = site.client("reader")
        reader.subscribed("in/#")
        cloud.publish("in/a", b"1", 1, id=7, properties={"response_topic": "no/#/wildcards"})
        cloud.publish(b"in/\xff", b"2", 1, id=8)
        cloud.publish("in/a", b"3", 1, id=9)
        reader.expect_publish("in/a", b"3")
        site.until(lambda: cloud.acks == [7, 8, 9])
        assert site.bridge()["dropped"] == 2 and len(cloud.connects) == 1


@test
@within(120)
def a_message_above_the_message_size_limit_of_mosquitto_is_a_dead_letter():
    """It answers with "Packet too large", which the standard does not list for PUBACK and PUBREC."""
    with Mosquitto("allow_anonymous true", "message_size_limit 1000") as far, Site(far.port, OUT) as site:
        site.await_bridge()
        reader, writer = far.client("reader"), site.client("writer")
        reader.subscribed("#")
        for qos in (1, 2):
            writer.published("large", b"x" * 2000, qos)
            writer.published("small", b"%d" % qos, qos)
            reader.expect_publish("small", b"%d" % qos)
        site.await_bridge(dead_letters=2, backlog=0)
        assert site.logged("a message is a dead letter: Packet too large .*topic=large"), site.log()
        assert not site.logged("lost the connection"), site.log()


@test
def the_log_names_the_packet_and_the_field_that_the_other_broker_got_wrong():
    cloud = Cloud()
    with bridged(cloud, IN) as site:
        cloud.publish(b"in/\xff", b"x", 1, id=1)
        cloud.sock.sendall(p.ack(p.PUBACK, 5, 0))
        site.until(lambda: site.logged("lost the connection"))
        assert site.logged("dropped: bad PUBLISH packet: its topic "), site.log()
        assert site.logged("lost the connection .*: bad PUBACK packet: its packet identifier is 0"), site.log()


# ---- limits that are known ----

@test
def with_options_for_its_limits_the_other_broker_has_nothing_to_refuse():
    cloud = Cloud()
    with bridged(cloud, OUT, IN, retain=False, max_qos=1, max_payload_size=10, max_packet_size=50, **OLD) as site:
        writer = site.client("writer")
        writer.published("a", b"x" * 11, 1)
        writer.published("b" * 50, b"x", 1)
        writer.published("c", b"x" * 10, 2, retain=True)
        site.await_bridge(backlog=0, dead_letters=2)
        assert forms(cloud) == [("c", 1, 0)] and cloud.filters == {"in/#": 1}


@test
@within(120)
def with_max_inflight_a_mosquitto_with_a_small_window_loses_no_qos_2():
    with Mosquitto("allow_anonymous true", "max_inflight_messages 2") as far, Line(far.port) as line, \
            Site(line.port, OUT, max_inflight=2, **OLD) as site:
        site.await_bridge()
        reader, writer = far.client("reader"), site.client("writer")
        reader.subscribed("#")
        line.cut()
        site.await_outage()
        for n in range(50):
            writer.published("a", b"%d" % n, 2)
        line.mend()
        for n in range(50):
            reader.expect_publish("a", b"%d" % n, timeout=60)


@test
def the_limits_of_aws_apply_when_it_announces_itself():
    cloud = Cloud(AWS, on_subscribe=closes_if(lambda filters: len(filters) > 8))
    rule = "$aws/rules/r/" + "/".join("12345678")
    with bridged(cloud, OUT, {"out": "$$aws/#"}, *({"in": "in/%d" % n} for n in range(20))) as site:
        writer = site.client("writer")
        for topic, size in (("a", 131073), ("a", 131072), ("t" * 257, 1), ("t" * 256, 1), ("/".join("123456789"), 1),
                            (rule, 1)):
            writer.published(topic, b"x" * size, 2)
        site.await_bridge(backlog=0, dead_letters=3)
        assert forms(cloud) == [("a", 1, 0), ("t" * 256, 1, 0), (rule, 1, 0)]
        assert cloud.filters == {"in/%d" % n: 1 for n in range(20)} and len(cloud.attempts) == 1


@test
@within(120)
def aws_gets_all_messages_of_a_fast_topic_and_retains_the_newest():
    cloud, payloads = Cloud(AWS), [b"same"] * 20 + [b"on", b""] * 20 + [b"newest"]
    start = time.monotonic()
    with bridged(cloud, OUT) as site:
        site.await_bridge(retained_synced=True)
        writer = site.client("writer")
        for payload in payloads:
            writer.published("a", payload, 1, retain=True)
        site.until(lambda: b"newest" in cloud.payloads())
        assert cloud.payloads() == payloads and cloud.messages[-1].retain
        assert sum(message.retain for message in cloud.messages) <= 1 + time.monotonic() - start


@test
def the_limits_of_azure_apply_when_it_is_named():
    cloud = Cloud()
    with bridged(cloud, OUT, service="azure", keep_alive="1h", **OLD) as site:
        writer = site.client("writer")
        writer.published("a", b"x" * 512 * 1024, 2)
        writer.published("b", b"x" * 511 * 1024, 2)
        site.await_bridge(backlog=0, dead_letters=1)
        assert forms(cloud) == [("b", 1, 0)]
        assert [(one.level, one.keep_alive, one.has_will) for one in cloud.attempts] == [(4, 1160, False)]


@test
def what_azure_cannot_retain_is_adapted_and_a_deep_topic_is_a_dead_letter():
    cloud, deep, year_s = Cloud({"maximum_packet_size": 1 << 20}), "/".join("x" * 15), 365 * 86400
    with bridged(cloud, OUT, service="azure") as site:
        site.await_bridge(retained_synced=True)
        writer = site.client("writer")
        for topic, size in (deep + "/x", 1), (deep, 65536), ("large", 65537), ("announced", 600000):
            writer.published(topic, bytes(size), 1, retain=True)
        writer.published("lasting", b"x", 1, retain=True, properties={"message_expiry_interval": 2 * year_s})
        site.until(lambda: ("lasting", 1, 1) in forms(cloud))
        assert forms(cloud) == [(deep, 1, 1), ("large", 1, 0), ("announced", 1, 0), ("lasting", 1, 1)]
        assert cloud.messages[-1].properties["message_expiry_interval"] == year_s
        assert control.ask(site, "counters", counter="vibemq_bridge_adapted_total")[0]["value"] == 3
        assert site.bridge()["dead_letters"] == 1 and site.logged("larger than that broker retains")


@test
@within(120)
def a_message_with_too_large_a_property_for_the_service_is_a_dead_letter():
    limits = {"azure": {"content_type": 256, "response_topic": 256, "correlation_data": 256, "user_property": 32768},
              "aws": {"correlation_data": 8192, "user_property": 8192}}
    makers = {"correlation_data": bytes, "user_property": lambda size: [("a", "b"), ("c", "x" * (size - 3))]}
    for service, sizes in limits.items():
        cloud = Cloud()
        with bridged(cloud, OUT, service=service) as site:
            writer = site.client("writer")
            for name, most in sizes.items():
                make = makers.get(name, lambda size: "x" * size)
                writer.published("a", b"too large", 1, properties={name: make(most + 1)})
                writer.published("a", b"fits", 1, properties={name: make(most)})
            site.until(lambda: len(cloud.messages) >= len(sizes))
            assert cloud.payloads() == [b"fits"] * len(sizes) and site.bridge()["dead_letters"] == len(sizes)


@test
@within(120)
def all_that_waits_for_the_rates_of_azure_arrives_in_order():
    cloud, payloads = Cloud(), [b"%05d" % n * 4000 for n in range(150)]
    with bridged(cloud, OUT, *({"in": "in/%d" % n} for n in range(12)), service="azure") as site:
        writer = site.client("writer")
        for payload in payloads:
            writer.published("a", payload, 1)
        site.await_bridge(backlog=0)
        assert cloud.payloads() == payloads and len(cloud.filters) == 12


@test
def messages_wait_for_their_rate_and_for_a_small_receive_maximum():
    """The gate's own test has the times."""
    cloud = Cloud({"receive_maximum": 2})
    with bridged(cloud, OUT, max_rate=50) as site:
        writer = site.client("writer")
        for n in range(60):
            writer.published("a", b"%d" % n, n % 2 + 1)
        site.await_bridge(backlog=0)
        assert cloud.payloads() == [b"%d" % n for n in range(60)] and len(cloud.attempts) == 1


@test
@within(120)
def large_messages_that_wait_do_not_keep_the_bridge_from_making_room():
    """PUBREL frees the only place, and comes behind megabytes that cannot be sent yet."""
    cloud = Cloud({"receive_maximum": 1})
    with bridged(cloud, OUT) as site:
        writer = site.client("writer")
        for n in range(30):
            writer.publish("t/%d" % n, b"x" * 300000, 2)
        site.until(lambda: len(cloud.messages) == 30)
        assert forms(cloud) == [("t/%d" % n, 2, 0) for n in range(30)] and len(cloud.attempts) == 1


@test
def the_bridge_names_a_protocol_in_its_tls_handshake():
    with Authority() as authority:
        server, context = authority.certificate("server"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(server["cert"], server["key"])
        context.set_alpn_protocols(["x-amzn-mqtt-ca"])
        cloud = Cloud(tls=context)
        with bridged(cloud, OUT, address="mqtts://127.0.0.1:%d" % cloud.port, ca_file=authority.path("ca.pem"),
                     alpn="x-amzn-mqtt-ca"):
            assert cloud.connects[0].alpn == "x-amzn-mqtt-ca"


# ---- subscriptions ----

@test
@within(120)
def a_failure_code_that_the_standard_does_not_list_refuses_only_its_subscription():
    for options in ({}, OLD):
        cloud = Cloud(on_subscribe=lambda filters: 0xFF if "in/a" in filters else None)
        with bridged(cloud, {"in": "in/a"}, {"in": "in/b"}, **options) as site:
            assert site.bridge()["refused_filters"] == 1 and list(cloud.filters) == ["in/b"]


@test
def a_refused_subscription_is_asked_for_again():
    forbidden = {"in/b"}
    cloud = Cloud(on_subscribe=lambda filters: 0x87 if forbidden & set(filters) else None)
    with bridged(cloud, {"in": "in/a"}, {"in": "in/b"}) as site:
        line = site.bridge()
        assert line["refused_filters"] == 1 and "in/b: Not authorized" in line["last_error"], line
        assert list(cloud.filters) == ["in/a"]
        forbidden.clear()
        site.await_bridge(refused_filters=0)
        assert list(cloud.filters) == ["in/a", "in/b"] and len(cloud.attempts) == 1


@test
def a_subscription_that_this_broker_refuses_is_asked_for_again():
    cloud = Cloud()
    with bridged(cloud, {"out": "a"}, {"out": "b"}, settings={"limits": {"max_subscriptions": 1}}) as site:
        site.await_bridge(refused_filters=2)        # the second one is for resent dead letters
        site.reload(limits={"max_subscriptions": 0})
        site.await_bridge(refused_filters=0)
        site.client("writer").published("b", b"x", 1)
        site.until(lambda: cloud.payloads() == [b"x"])


@test
@within(120)
def a_subscription_that_closes_the_connection_does_not_stop_the_others():
    cloud = Cloud(on_subscribe=closes_if(lambda filters: "in/b" in filters))
    with bridged(cloud, *({"in": "in/" + name} for name in "abc"), OUT, max_qos=1, **OLD) as site:
        site.client("writer").published("out", b"x", 1)
        site.until(lambda: cloud.payloads() == [b"x"])
        assert list(cloud.filters) == ["in/a", "in/c"] and site.bridge()["refused_filters"] == 1


# ---- the will ----

def will_of(connect):
    """Its QoS and its retain flag."""
    return connect.body[7] >> 3 & 3, connect.body[7] >> 5 & 1


@test
@within(120)
def a_mosquitto_without_retain_and_qos_1_gets_a_will_that_it_takes():
    with Mosquitto("allow_anonymous true", "retain_available false", "max_qos 0") as far:
        reader = far.client("reader")
        reader.subscribed("state")
        with Site(far.port, OUT, state_topic="state"):
            reader.expect_publish("state", b"1", timeout=30)
        reader.expect_publish("state", b"0")


@test
@within(120)
def the_will_loses_only_what_was_refused_and_only_for_one_connection():
    answers = [0x9A, CLOSE, None, 0x9B, None, CLOSE, None]
    cloud = Cloud(on_connect=lambda _: answers.pop(0))
    with bridged(cloud, OUT, state_topic="state") as site:
        for n in (1, 2):
            site.until(lambda: len(cloud.messages) == n)
            cloud.close_connections()
        site.until(lambda: len(cloud.messages) == 3)
        assert [will_of(one) for one in cloud.connects] == [(1, 0), (0, 1), (1, 1)]
        assert [message.retain for message in cloud.messages] == [0, 1, 1]


@test
@within(120)
def if_a_will_may_have_closed_the_connection_the_error_names_the_options():
    with Mosquitto("allow_anonymous true", "retain_available false", "max_qos 0") as far, \
            Site(far.port, OUT, state_topic="state", **OLD) as site:
        site.until(lambda: "last_error" in site.bridge())
        assert "state_topic, set retain: false or max_qos: 0" in site.bridge()["last_error"], site.bridge()
        site.remote.update(retain=False, max_qos=0)
        site.reload()
        site.await_bridge()


# ---- the protocol level ----

@test
@within(120)
def failed_attempts_do_not_turn_loop_protection_off():
    for n in (1, 2):
        cloud = Cloud(on_connect=closes_first(n))
        with bridged(cloud, OUT, **OLD):
            assert cloud.connects[-1].level == 0x84


@test
@within(120)
def a_broker_that_closes_at_the_level_of_bridges_gets_the_plain_one_and_its_echoes_are_left_out():
    cloud = Cloud(on_connect=closes_if(lambda connect: connect.level != 4))
    with bridged(cloud, {"both": "#"}, **OLD) as site:
        client = site.client("client")
        client.subscribed("lamp")
        client.publish("lamp", b"toggle")
        client.expect_publish("lamp", b"toggle")
        site.until(lambda: cloud.messages)
        for payload in (b"toggle", b"other", b"toggle"):
            cloud.publish("lamp", payload)
        client.expect_publish("lamp", b"other")
        client.expect(p.PUBLISH, payload=b"toggle")


@test
def without_try_private_the_level_is_plain_at_once():
    cloud = Cloud()
    with bridged(cloud, OUT, try_private=False, **OLD):
        assert [one.level for one in cloud.attempts] == [4]


@test
@within(60)
def payloads_above_the_limit_of_this_broker_are_dropped_and_stay_retained_at_the_other():
    with Mosquitto("allow_anonymous true") as far:
        writer = far.client("writer", 5)
        writer.published("a/old", b"large", 1, retain=True)
        with Site(far.port, {"both": "a/#", "qos": 2}, settings={"limits": {"max_payload_size": 2}}) as site:
            site.await_bridge(retained_synced=True)
            reader = site.client("reader")
            reader.subscribed("a/#")
            for qos in 1, 2:
                writer.published("a/new", b"large", qos, retain=True)
            writer.published("a/small", b"ok", 2)
            reader.expect_publish("a/small", b"ok", timeout=30)
            site.stop()
            site.start()
            site.await_bridge(retained_synced=True)
            for topic in "a/old", "a/new":
                writer.subscribed(topic)
                writer.expect_publish(topic, b"large", retain=1)


run(lambda one: contextlib.nullcontext())
