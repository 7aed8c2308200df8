# SPDX-License-Identifier: Apache-2.0
"""listeners.py - the options of each listener"""
import contextlib
import os
import socket

from lib import daemon, packet as p
from lib.cluster import free_port
from lib.machine import need_ipv6
from lib.mqtt import Conversation
from lib.tap import config, covers, run, test, versions
from lib.tiny import section
from lib.wait import wait_until

LOCAL = {"address": "127.0.0.1:0"}


def two_listeners(**options):
    """Returns a default listener, and a second one, number 1, with these options."""
    return [LOCAL, dict(LOCAL, **options)]


def expect_refused(conversation, reason, v3_code, client_id="c", **how):
    conversation.connect(client_id, **how)
    return conversation.expect_refused(reason, v3_code)


@test
@config(listeners=two_listeners(protocol_versions=["3.1.1"]))
@covers("MQTT-3.1.2-2", v311="MQTT-3.1.2-2")
def a_listener_accepts_only_its_protocol_versions(broker):
    broker.client("four", 4, at=1).pinged()
    expect_refused(broker.open(3, at=1), 0x84, 1)
    expect_refused(broker.open(5, at=1), 0x84, 1)
    for version in (3, 4, 5):
        broker.client("v%d" % version, version).pinged()


@test
@config(listeners=two_listeners(max_connections=2))
def max_connections_limits_the_connections_of_a_listener(broker):
    first, second = (broker.client("c%d" % i, at=1) for i in range(2))
    broker.open(at=1).expect_end()
    broker.client("elsewhere").pinged()
    first.disconnect()
    wait_until(lambda: can_connect(broker, 1), 10, "a connection that is accepted again")
    second.pinged()
    assert broker.logged("connection from 127.0.0.1:\\d+ refused: max_connections of its listener is reached")


def can_connect(broker, at):
    conversation = broker.open(4, at)
    try:
        conversation.connected("late")
        return True
    except AssertionError:
        return False
    finally:
        conversation.drop()


# ---- users and their rights

OTHER = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)


def auth(**options):
    return [{"name": "auth", "listeners": [dict({"address": OTHER, "allow_anonymous": True}, **options)]}]


@test
@config(listeners=[LOCAL, {"address": OTHER}], plugins=auth())
def the_auth_plugin_can_have_other_rules_for_a_listener(broker):
    expect_refused(broker.open(), 0x87, 5)
    client = broker.client(at=1)
    client.published("a", b"", 1)
    path = os.path.join(broker.dir, "acl.yaml")
    with open(path, "w", encoding="utf-8") as file:
        file.write("{roles: [{name: some, publish: [b]}], anonymous: [some]}")
    broker.reload(plugins=auth(acl=path))
    client.published("b", b"", 1)
    client.publish("a", b"", 1)
    client.expect(p.PUBACK, reason=0x87)


def write_acl(broker, *filters):
    path = os.path.join(broker.dir, "acl.yaml")
    with open(path, "w", encoding="utf-8") as file:
        file.write("{roles: [{name: some, subscribe: [%s]}], anonymous: [some]}" % ", ".join(filters))
    return path


@test
@config(listeners=[LOCAL, {"address": OTHER}], plugins=[{"name": "auth", "allow_anonymous": True}])
def a_session_does_not_bring_subscriptions_to_a_listener_that_forbids_them(broker):
    for filters, present in (["news", "secret/#"], 1), (["news"], 0):
        broker.reload(plugins=[dict(auth(acl=write_acl(broker, *filters))[0], allow_anonymous=True)])
        broker.client("monitor").disconnect()   # ends the session
        client = broker.client("monitor", 4, clean=False)
        client.subscribed("$share/g/secret/#", qos=1)
        client.subscribed("news", qos=1)
        client.disconnect()
        broker.client("other").published("secret/plan", b"x", 1)
        client = broker.client("monitor", 4, at=1, clean=False, session_present=present)
        if present:
            client.taken("secret/plan", b"x")
        else:
            assert broker.logged("client=monitor: its session ends, .* subscribe to .*secret/#"), broker.log()
            wait_until(lambda: broker.logged("group=.*secret/# has gone, so its jobs become dead"), 10, broker.log)
        client.expect_quiet()
        client.disconnect()


@test
@config(listeners=[LOCAL, {"address": OTHER}], plugins=auth(allow_anonymous=False))
def clients_of_a_removed_listener_with_rules_of_its_own_can_do_nothing(broker):
    """Without its rules, those of the other listeners would apply, which let everybody in."""
    expect_refused(broker.open(at=1), 0x87, 5)
    broker.reload(plugins=auth(allow_anonymous=True))
    client = broker.client(at=1)
    for _ in range(2):
        broker.reload(listeners=[LOCAL], plugins=[{"name": "auth", "allow_anonymous": True}])
        broker.client().pinged()
        client.publish("a", b"", 1)
        client.expect(p.PUBACK, reason=0x87)
    assert broker.logged("still connected to listener %s can do nothing" % OTHER), broker.log()
    broker.reload(listeners=[LOCAL, {"address": OTHER}])
    client.published("a", b"", 1)
    broker.client(at=1).pinged()


# ---- QoS

@test
@config(listeners=two_listeners(max_qos=1))
@covers("MQTT-3.2.2-9", "MQTT-3.2.2-10", "MQTT-3.2.2-11")
def max_qos_refuses_publishes_and_lowers_subscriptions(broker):
    client = broker.client("qos", at=1)
    assert client.connack.properties["maximum_qos"] == 1
    client.subscribe("a", qos=2)
    assert client.expect(p.SUBACK).reasons == [1]
    broker.client("other").published("a", b"x", 2)
    client.taken("a", b"x", qos=1)
    client.published("b", b"y", 1)
    client.publish("b", b"z", 2)
    client.expect_closed(0x9B)
    assert "maximum_qos" not in broker.client("any").connack.properties


@test
@config(limits={"max_qos": 0})
@versions(4, 5)
@covers("MQTT-3.2.2-12")
def max_qos_can_be_set_for_all_listeners(broker, version):
    client = broker.client("qos", version)
    client.subscribe("a", qos=2)
    assert client.expect(p.SUBACK).reasons == [0]
    client.publish("b", b"z", 1)
    client.expect_closed(0x9B)
    conversation = broker.open(version)
    conversation.connect("will", will=p.Will("w", b"x", qos=1))
    if version == 5:
        conversation.expect(p.CONNACK, reason=0x9B)
    conversation.expect_end()


# ---- topic aliases

@test
@config(listeners=two_listeners(topic_alias_maximum=3, topic_alias_maximum_out=1))
@covers("MQTT-3.1.2-26", "MQTT-3.3.2-9")
def topic_aliases_have_a_maximum_in_each_direction(broker):
    client = broker.client("alias", at=1, properties={"topic_alias_maximum": 10})
    assert client.connack.properties["topic_alias_maximum"] == 3
    client.subscribed("a", "b")
    other = broker.client("other")
    for _ in range(2):
        for topic in ("a", "b"):
            other.published(topic, b"x")
    found = [client.expect(p.PUBLISH) for _ in range(4)]
    assert [f.properties.get("topic_alias") for f in found] == [1, None, 1, None], found
    client.published("c", b"x", properties={"topic_alias": 3})
    client.publish("c", b"x", properties={"topic_alias": 4})
    client.expect_closed(0x94)


@test
@config(listeners=two_listeners(topic_alias_maximum=0))
def with_a_topic_alias_maximum_of_zero_the_connack_has_none(broker):
    client = broker.client("alias", at=1)
    assert "topic_alias_maximum" not in client.connack.properties
    client.publish("c", b"x", properties={"topic_alias": 1})
    client.expect_closed(0x94)


# ---- user names and client ids

@test
@config(listeners=two_listeners(allow_anonymous=False), plugins=[section("on_connect", "a")])
@versions(4, 5)
def a_listener_can_require_a_user_name(broker, version):
    expect_refused(broker.open(version, at=1), 0x87, 5)
    broker.client("named", version, at=1, username="a=allow", password="p").pinged()
    broker.client("anonymous", version).pinged()


@test
@config(listeners=two_listeners(allow_empty_client_id=False))
@versions(4, 5)
@covers("MQTT-3.1.3-6", "MQTT-3.1.3-8", v311="MQTT-3.1.3-6 MQTT-3.1.3-9")
def a_listener_can_require_a_client_id(broker, version):
    expect_refused(broker.open(version, at=1), 0x85, 2, client_id="")
    broker.client("named", version, at=1).pinged()
    broker.client("", version).pinged()


@test
@config(listeners=two_listeners(assigned_id_prefix="gate-2-"))
@covers("MQTT-3.1.3-6", "MQTT-3.2.2-16")
def assigned_client_ids_begin_with_the_prefix_of_the_listener(broker):
    assert broker.client("", at=1).connack.properties["assigned_client_identifier"].startswith("gate-2-")
    assert broker.client("").connack.properties["assigned_client_identifier"].startswith("auto-")


# ---- mount points

TENANT = two_listeners(mount_point="tenant/")


@test
@config(listeners=TENANT)
@versions(4, 5)
def a_mount_point_is_added_to_topics_and_removed_on_delivery(broker, version):
    inside, outside = broker.client("in", version, at=1), broker.client("out", version)
    inside.subscribed("#")
    outside.subscribed("#")
    inside.publish("a/b", b"1")
    inside.expect_publish("a/b", b"1")
    outside.expect_publish("tenant/a/b", b"1")
    outside.publish("a/b", b"2")
    outside.expect_publish("a/b", b"2")
    outside.publish("tenant/c", b"3")
    outside.expect_publish("tenant/c", b"3")
    inside.expect_publish("c", b"3")
    large = b"x" * 20000     # large payloads are encoded by other code
    outside.publish("tenant/c", large)
    outside.expect_publish("tenant/c", large)
    inside.expect_publish("c", large)
    inside.unsubscribed("#")
    broker.client("writer", version).published("tenant/c", b"4", 1)
    inside.expect_quiet()


@test
@config(listeners=TENANT)
def a_mount_point_applies_to_retained_messages_wills_and_shared_subscriptions(broker):
    outside = broker.client("out")
    outside.subscribed("tenant/+", "w")
    inside = broker.client("in", at=1, will=p.Will("w", b"gone"))
    inside.published("r", b"kept", retain=True)
    outside.expect_publish("tenant/r", b"kept")
    member = broker.client("member", at=1)
    member.subscribed("r")
    member.expect_publish("r", b"kept", retain=True)
    member.subscribed("$share/g/s")
    outside.publish("s", b"not this")
    outside.publish("tenant/s", b"this")
    outside.expect_publish("tenant/s", b"this")
    member.expect_publish("s", b"this")
    inside.drop()
    outside.expect_publish("tenant/w", b"gone")


@test
@config(listeners=TENANT, limits={"max_topic_levels": 3})
def the_levels_of_a_mount_point_do_not_count(broker):
    client = broker.client("c", at=1)
    client.subscribed("a/b/c")
    client.publish("a/b/c", b"x")
    client.expect_publish("a/b/c", b"x")


@test
@config(listeners=TENANT)
def topic_aliases_work_with_a_mount_point(broker):
    inside = broker.client("in", at=1, properties={"topic_alias_maximum": 5})
    inside.subscribed("a")
    inside.publish("a", b"1", properties={"topic_alias": 1})
    first = inside.expect_publish("a", b"1")
    inside.publish("", b"2", properties={"topic_alias": 1})
    second = inside.expect_publish("", b"2")
    assert first.properties["topic_alias"] == second.properties["topic_alias"]


@test
@config(listeners=TENANT)
def the_same_client_id_at_another_mount_point_is_another_client(broker):
    inside = broker.client("same", 4, at=1, clean=False)
    inside.subscribed("a", qos=1)
    inside.disconnect()
    broker.client("out").published("tenant/a", b"secret", 1)
    outside = broker.client("same", 4, clean=False)
    outside.expect_quiet()
    inside = broker.client("same", 4, at=1, clean=False, session_present=1)
    inside.taken("a", b"secret")
    outside.expect_quiet()


@test
@config(listeners=TENANT, limits={"max_connect_size": "128KiB"})
def a_topic_that_is_too_long_with_its_mount_point_is_refused(broker):
    inside = broker.client("long", at=1)
    topic = "a" * (65535 - len("tenant/"))
    inside.subscribed(topic)
    inside.publish(topic, b"x")
    inside.expect_publish(topic, b"x")
    inside.subscribe(topic + "a")
    assert inside.expect(p.SUBACK).reasons == [0x8F]
    inside.publish(topic + "a", b"x")
    inside.expect_closed(0x90)
    conversation = broker.open(at=1)
    conversation.connect("will", will=p.Will(topic + "a", b"x"))
    conversation.expect_refused(0x90, None)


# ---- addresses

def listeners_on_one_port(*hosts):
    """Returns a free port, and a listener at this port for each host."""
    port = free_port(socket.SOCK_STREAM)
    return port, [{"address": "%s:%d" % (host, port), "allow_anonymous": True} for host in hosts]


def check_served_at(host, port):
    client = Conversation((host, port), 4).connected()
    client.pinged()
    client.disconnect()


@test
def a_listener_at_the_ipv6_wildcard_accepts_ipv4_too():
    """The log and the limits per address use the IPv4 address of an IPv4 client."""
    port, listeners = listeners_on_one_port("[::]")
    with ipv6_daemon(listeners, limits={"max_connections_per_address": 1}) as broker:
        check_served_at("::1", port)
        client = Conversation(("127.0.0.1", port), 4).connected("v4")
        Conversation(("127.0.0.1", port), 4).expect_end()
        assert broker.logged("connected: client=v4 at 127\\.0\\.0\\.1:"), broker.log()
        assert broker.logged("connection from 127\\.0\\.0\\.1:\\d+ refused: limits.max_connections_per_address"), broker.log()
        client.disconnect()


@test
def the_ipv4_and_ipv6_wildcards_can_share_a_port():
    for hosts in (("0.0.0.0", "[::]"), ("[::]", "0.0.0.0"), ("[::]", "127.0.0.1")):
        port, listeners = listeners_on_one_port(*hosts)
        with ipv6_daemon(listeners):
            check_served_at("127.0.0.1", port)
            check_served_at("::1", port)


# ---- reloading

@test
@config(listeners=two_listeners(max_qos=2), plugins=[section("on_connect", "a")])
def a_reload_changes_a_listener_only_for_new_connections(broker):
    old = broker.client("old", at=1, username="a=allow")  # an anonymous one would be disconnected
    broker.reload(listeners=two_listeners(max_qos=0, protocol_versions=["5.0"], allow_anonymous=False))
    old.published("a", b"x", 2)
    expect_refused(broker.open(at=1), 0x87, 5)
    expect_refused(broker.open(4, at=1), 0x84, 1)
    new = broker.client("new", at=1, username="a=allow")
    assert new.connack.properties["maximum_qos"] == 0
    broker.client("elsewhere", 4).pinged()


def ipv6_daemon(listeners, **settings):
    need_ipv6()
    return daemon.Daemon(dict(settings, listeners=listeners, log={"level": "debug"}))


def given(one):
    """Starts no daemon for tests that start their own."""
    return daemon.for_test(one) if one.function.__code__.co_argcount else contextlib.nullcontext()


run(given)
