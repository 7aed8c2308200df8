# SPDX-License-Identifier: Apache-2.0
"""authenticate.py - enhanced authentication and re-authentication (MQTT 5.0, 3.15, 4.12)

The plugin in tests/plugins/steps.c does what the Authentication Data tells it.
"""
import os
import re

from lib import daemon, packet as p
from lib.tap import config, covers, reason_codes, run, test, within
from lib.wait import in_less_than, wait_until, with_enough_time

PLUGINS = [{"name": "steps", "file": os.path.join(daemon.BUILD, "tests/plugins/.libs/steps.so")}]
STEPS = config(plugins=PLUGINS)
NAMES = ["c%d" % i for i in range(6)]   # client ids that belong to both workers


def data(step, method="steps"):
    return {"authentication_method": method, "authentication_data": step.encode()}


def start_exchange(broker, step, client_id="c", **how):
    """Sends CONNECT with the first step, and returns the connection."""
    conversation = broker.open()
    conversation.connect(client_id, properties=dict(data(step), **how.pop("properties", {})), **how)
    return conversation


def send_auth(conversation, step, reason=0x18, method="steps"):
    conversation.send(p.auth(reason, data(step, method)))


def expect_auth(conversation, reason, n):
    conversation.expect(p.AUTH, reason=reason, properties=data("step %d" % n))


def expect_connack(conversation, n, **fields):
    connack = conversation.expect(p.CONNACK, reason=0, **fields)
    assert connack.properties["authentication_method"] == "steps", connack
    assert connack.properties["authentication_data"] == b"step %d" % n, connack
    conversation.pinged()
    return conversation


def connect_client(broker, client_id="c", **how):
    return expect_connack(start_exchange(broker, "allow", client_id, **how), 1)


def expect_blamed(broker, *client_ids):
    """The log names these clients, and no others, as waiting for an answer of the plugin. It may leave out some."""
    blamed_for = re.findall("steps has not answered within limits.connect_timeout: client=([^ ]*)", broker.log())
    assert blamed_for and set(blamed_for) <= set(client_ids), broker.log()


def expect_forgotten(broker, n, client_id="c"):
    wait_until(lambda: broker.logged("forgotten: client=%s after %d\n" % (client_id, n)), what="the plugin to forget")


# ---- at CONNECT


@test
@STEPS
@covers("MQTT-4.12.0-2", "MQTT-4.12.0-3", "MQTT-4.12.0-5", "MQTT-3.15.2-1", "MQTT-3.1.2-30")
def an_exchange_goes_on_until_the_plugin_accepts_the_client(broker):
    for name in NAMES:
        for when in ("", "later "):
            client = start_exchange(broker, when + "continue", name)
            for n in (1, 2):
                expect_auth(client, 0x18, n)
                send_auth(client, when + "continue")
            expect_auth(client, 0x18, 3)
            send_auth(client, when + "allow")
            expect_connack(client, 4).disconnect()
            expect_forgotten(broker, 4, name)


@test
@STEPS
@covers("MQTT-4.12.0-4")
def the_plugin_can_refuse_the_client_at_any_step_with_a_reason(broker):
    for when in ("", "later "):
        start_exchange(broker, when + "deny 8a").expect_refused(0x8A, None)
        client = start_exchange(broker, when + "continue")
        expect_auth(client, 0x18, 1)
        send_auth(client, when + "deny 86")
        client.expect_refused(0x86, None)
    expect_forgotten(broker, 2)


@test
@STEPS
def a_refusal_with_a_reason_that_a_connack_cannot_have_becomes_not_authorized(broker):
    for reason in ("00", "18", "8d", "8e", "ff"):
        start_exchange(broker, "deny " + reason).expect_refused(0x87, None)


@test
@STEPS
@covers("MQTT-4.12.0-1")
def a_method_that_no_plugin_supports_is_refused(broker):
    for step in ("next", "later next"):
        start_exchange(broker, step).expect_refused(0x8C, None)
        client = start_exchange(broker, "continue")
        expect_auth(client, 0x18, 1)
        send_auth(client, step)
        client.expect_refused(0x8C, None)


@test
@STEPS
@covers("MQTT-4.12.0-3", "MQTT-4.12.0-5", "MQTT-3.1.2-30")
def during_an_exchange_every_other_packet_is_a_protocol_error(broker):
    for packet in (p.auth(0x18, data("allow", "other")), p.auth(0x19, data("allow")), p.auth(0x00, data("allow")),
                   p.auth(0x18, {}), p.raw(p.AUTH << 4), p.PINGREQ_BYTES, p.publish(5, "a", b"x"),
                   p.subscribe(5, 1, ("a", 0)), p.connect(5, "c")):
        client = start_exchange(broker, "continue")
        expect_auth(client, 0x18, 1)
        client.send(packet)
        client.expect_refused(0x82, None)


@test
@STEPS
def packets_sent_directly_after_the_last_step_are_processed(broker):
    for name in NAMES:
        client = start_exchange(broker, "later continue", name)
        client.send(p.auth(0x18, data("later allow")) + p.PINGREQ_BYTES)
        expect_auth(client, 0x18, 1)
        expect_connack(client, 2).expect_quiet()


@test
@STEPS
def a_client_that_leaves_during_an_exchange_leaves_no_session_and_no_will(broker):
    witness = broker.client("witness")
    witness.subscribed("will")
    for leave in ("disconnect", "drop"):
        for step in ("continue", "later continue"):
            name = leave + step[:5]
            client = start_exchange(broker, step, name, clean=False, will=p.Will("will", b"gone"),
                           properties={"session_expiry_interval": 60})
            expect_auth(client, 0x18, 1)
            getattr(client, leave)()
            expect_forgotten(broker, 1, name)
            broker.client(name, clean=False, session_present=0).disconnect()
    witness.expect_quiet()


@test
@STEPS
def an_answer_for_a_client_that_has_left_is_ignored(broker):
    for name in NAMES:
        client = start_exchange(broker, "later allow", name)
        client.drop()
        expect_forgotten(broker, 1, name)
    broker.client("witness").pinged()


def set_connect_timeout(broker, seconds):
    broker.reload(limits={"connect_timeout": "%dms" % (1000 * seconds)})


@test
@within(90)
@STEPS
def an_exchange_ends_after_connect_timeout(broker):
    def attempt(timeout):
        set_connect_timeout(broker, timeout)
        for step in ("continue", "never"):
            with in_less_than(timeout):
                client = start_exchange(broker, step, step)
                if step == "continue":
                    expect_auth(client, 0x18, 1)
            client.expect_end(timeout + 5)
            expect_forgotten(broker, 1, step)
        expect_blamed(broker, "never")
    with_enough_time(attempt, 0.3, 3, 30)


@test
@STEPS
@covers("MQTT-3.1.2-24")
def an_auth_packet_above_the_maximum_packet_size_is_not_sent(broker):
    client = start_exchange(broker, "continue", properties={"maximum_packet_size": 20})
    client.expect_refused(0x95, None)


@test
@STEPS
def the_plugin_can_set_the_user_name(broker):
    client = start_exchange(broker, "later continue as alice")
    expect_auth(client, 0x18, 1)
    send_auth(client, "allow")
    expect_connack(client, 2)
    assert broker.logged("online: client=c user=alice\n"), broker.log()
    expect_connack(start_exchange(broker, "allow as mallory", "d", username="bob"), 1)
    assert broker.logged("online: client=d user=bob\n"), broker.log()


# ---- re-authentication


@test
@STEPS
@covers("MQTT-4.12.0-5", "MQTT-4.12.1-1")
def a_connected_client_can_authenticate_again(broker):
    for name in NAMES:
        client = connect_client(broker, name)
        for when in ("", "later "):
            send_auth(client, when + "allow", 0x19)
            expect_auth(client, 0x00, 1)
            send_auth(client, when + "continue", 0x19)
            expect_auth(client, 0x18, 1)
            send_auth(client, when + "continue")
            expect_auth(client, 0x18, 2)
            send_auth(client, when + "allow")
            expect_auth(client, 0x00, 3)
        expect_forgotten(broker, 3, name)
        client.pinged()


@test
@STEPS
def a_client_can_publish_and_subscribe_while_it_authenticates_again(broker):
    other = broker.client("other")
    for step in ("continue", "never"):
        client = connect_client(broker, step)
        send_auth(client, step, 0x19)
        if step == "continue":
            expect_auth(client, 0x18, 1)
        client.subscribed("to/" + step, qos=2)
        client.published("from/" + step, b"x", qos=2)
        other.published("to/" + step, b"y", qos=2)
        client.taken("to/" + step, b"y", qos=2)
        client.unsubscribed("to/" + step)
        client.pinged()
        client.disconnect()
        expect_forgotten(broker, 1, step)


@test
@STEPS
@covers("MQTT-4.12.1-2")
def a_client_that_fails_to_authenticate_again_is_disconnected_with_the_reason(broker):
    witness = broker.client("witness")
    witness.subscribed("will")
    for name in NAMES:
        for when in ("", "later "):
            client = connect_client(broker, name, will=p.Will("will", b"gone"))
            send_auth(client, when + "continue", 0x19)
            expect_auth(client, 0x18, 1)
            send_auth(client, when + "deny 98")
            client.expect_closed(0x98)
            witness.taken("will", b"gone")


@test
@STEPS
@reason_codes
def a_reason_that_a_disconnect_cannot_have_becomes_not_authorized(broker):
    for reason in ("00", "85", "86", "88", "8a"):
        client = connect_client(broker)
        send_auth(client, "deny " + reason, 0x19)
        client.expect_closed(0x87)


@test
@STEPS
@covers("MQTT-4.12.1-1", "MQTT-4.12.0-3")
def an_unexpected_auth_packet_is_a_protocol_error(broker):
    for before, packet in ((None, p.auth(0x19, data("allow", "other"))), (None, p.auth(0x19, data("allow", "step"))),
                           (None, p.auth(0x18, data("allow"))), (None, p.auth(0x00, data("allow"))),
                           (None, p.auth(0x19, {})), (None, p.raw(p.AUTH << 4)),
                           ("continue", p.auth(0x19, data("allow"))), ("never", p.auth(0x19, data("allow"))),
                           ("never", p.auth(0x18, data("allow"))),
                           ("continue", p.auth(0x18, data("allow", "other")))):
        client = connect_client(broker)
        if before:
            send_auth(client, before, 0x19)
        if before == "continue":
            expect_auth(client, 0x18, 1)
        client.send(packet)
        client.expect_closed(0x82)


@test
@STEPS
@covers("MQTT-4.12.0-6", "MQTT-4.12.0-7")
def a_client_that_connected_without_a_method_cannot_authenticate_again(broker):
    client = broker.client("plain", properties={"session_expiry_interval": 0})
    assert "authentication_method" not in client.connack.properties
    send_auth(client, "allow", 0x19)
    client.expect_closed(0x82)


@test
@STEPS
@covers("MQTT-4.12.1-2")
@reason_codes
def re_authentication_also_ends_after_connect_timeout(broker):
    clients = [(step, connect_client(broker, "%s%d" % (step, keep_alive), keep_alive=keep_alive))
               for step in ("continue", "never") for keep_alive in (0, 60)]
    set_connect_timeout(broker, 1)
    for step, client in clients:
        send_auth(client, step, 0x19)
    for step, client in clients:
        if step == "continue":
            expect_auth(client, 0x18, 1)
        client.expect_closed(0x87)
    assert broker.logged("re-authentication took too long")
    expect_blamed(broker, "never0", "never60")


@test
@within(90)
@STEPS
def the_keep_alive_still_applies_after_re_authentication(broker):
    def attempt(keep_alive):
        set_connect_timeout(broker, 0.3 * keep_alive)       # it ends before the keep alive
        with in_less_than(0.3 * keep_alive):
            client = connect_client(broker, keep_alive=keep_alive)
            for _ in range(2):
                send_auth(client, "later allow", 0x19)
                expect_auth(client, 0x00, 1)
        client.expect_closed(0x8D, timeout=2 * keep_alive + 5)
    with_enough_time(attempt, 1, 5, 25)


@test
@STEPS
def the_exchange_of_a_connection_ends_when_a_newer_one_takes_over(broker):
    for name in NAMES:
        older = connect_client(broker, name)
        send_auth(older, "later continue", 0x19)
        newer = connect_client(broker, name)
        while older.receive().type == p.AUTH:
            pass
        newer.expect_quiet()
        send_auth(newer, "continue", 0x19)
        expect_auth(newer, 0x18, 1)


@test
@STEPS
@covers("MQTT-3.1.2-24")
def an_auth_packet_for_a_connected_client_respects_the_maximum_packet_size(broker):
    for step in ("continue at length", "allow at length"):
        client = connect_client(broker, properties={"maximum_packet_size": 60})
        send_auth(client, "continue", 0x19)
        expect_auth(client, 0x18, 1)
        send_auth(client, step)
        client.expect_closed(0x95)


run(daemon.for_test)
