# SPDX-License-Identifier: Apache-2.0
"""bridge_services.py - the limits of a service, or a full queue, leave no outdated retained message there"""
import contextlib

from lib import control, packet as p
from lib.paired import Barrier, mosquitto, paired
from lib.tap import run, test, within


def check_full_queue(**limits):
    with paired(mosquitto(), wire=Barrier, settings={"limits": {"max_queued_messages": 10, **limits}}) as pair:
        old = {"out/a": b"old", "out/b": b"old", "both/c": b"old"}
        pair.retain(pair.site, old, 1)
        pair.agree_on(old)
        pair.line.stop_at(lambda kind, body: kind == p.PUBLISH)
        writer = pair.site.client("filler")
        for _ in range(300):
            writer.published("t/out/noise", b"x", 1)
        pair.retain(pair.site, {"out/a": b"new", "out/b": b"", "both/c": b"new"}, 1)
        pair.site.until(lambda: pair.site.logged("max_queued_messages"))
        pair.line.opened.set()
        pair.agree_on({"out/a": b"new", "both/c": b"new"})


@test
@within(120)
def what_a_full_queue_drops_is_sent_without_a_new_connection():
    check_full_queue()


@test
@within(120)
def what_a_full_queue_drops_is_sent_if_few_messages_may_be_in_flight():
    check_full_queue(max_inflight=2)


@test
@within(120)
def changes_with_qos_0_that_are_dropped_behind_a_slow_line_are_sent_without_a_new_connection():
    with paired(mosquitto(), wire=Barrier, settings={"limits": {"max_unsent_bytes": "4MiB"}}) as pair:
        old = {"out/a": b"old", "out/b": b"old", "both/c": b"old"}
        pair.retain(pair.site, old)
        pair.agree_on(old)
        pair.line.stop_at(lambda kind, body: kind == p.PUBLISH)
        writer = pair.site.client("filler")
        for _ in range(300):
            writer.published("t/out/noise", bytes(100000))
        assert pair.site.logged("max_unsent_bytes")
        pair.retain(pair.site, {"out/a": b"new", "out/b": b"", "both/c": b"new"})
        pair.line.opened.set()
        pair.agree_on({"out/a": b"new", "both/c": b"new"})


def properties_there(pair):
    return properties_at(pair.far, "far/t/out/a")


def properties_at(broker, topic):
    reader = broker.client("reader", 5)
    reader.subscribed(topic)
    properties = reader.expect(p.PUBLISH, retain=1).properties
    reader.socket.close()
    return properties


@test
@within(120)
def aws_retains_a_payload_again_that_has_another_expiry_or_property():
    with paired(mosquitto(), service="aws") as pair:
        pair.retain(pair.site, {"out/a": b"on"}, 1, 1000)
        pair.agree_on({"out/a": b"on"})
        writer = pair.site.client("renewer")
        for text in "one", "two":
            writer.published("t/out/a", b"on", 1, retain=True,
                             properties={"message_expiry_interval": 1000, "content_type": text})
            pair.site.until(lambda: properties_there(pair).get("content_type") == text)
        writer.published("t/out/a", b"on", 1, retain=True,
                         properties={"message_expiry_interval": 9000, "content_type": "two"})
        pair.site.until(lambda: properties_there(pair)["message_expiry_interval"] > 1000)


@test
@within(120)
def aws_gets_no_expiry_of_more_than_seven_days():
    week_s = 7 * 86400
    with paired(mosquitto(), service="aws") as pair:
        pair.site.await_bridge(retained_synced=True)
        reader, writer = pair.far.client("reader", 5), pair.site.client("writer")
        reader.subscribed("far/t/out/#")
        for n, (expiry_s, retain) in enumerate(((2 * week_s, True), (0xFFFFFFFF, False), (1000, False))):
            writer.published("t/out/%d" % n, b"x", 1, retain=retain, properties={"message_expiry_interval": expiry_s})
            left_s = reader.expect(p.PUBLISH).properties["message_expiry_interval"]
            assert min(expiry_s, week_s) - 600 <= left_s <= min(expiry_s, week_s), left_s
        writer.published("t/out/lasting", b"x", 1, retain=True)
        assert "message_expiry_interval" not in reader.expect(p.PUBLISH).properties
        assert control.ask(pair.site, "counters", counter="vibemq_bridge_adapted_total")[0]["value"] == 2
        assert pair.site.logged("with the longest expiry")


@test
@within(120)
def an_expiry_that_was_shortened_for_a_service_does_not_come_back():
    for service, days in ("aws", 30), ("azure", 500):
        with paired(mosquitto(), service=service) as pair:
            pair.retain(pair.site, {"both/long": b"x"}, 1, days * 86400)
            pair.retain(pair.site, {"both/renewed": b"x"}, 1, 86400)
            pair.agree_on({"both/long": b"x", "both/renewed": b"x"})
            with pair.outage():
                pair.retain(pair.far, {"both/renewed": b"x"}, 0, 5000)
            pair.site.until(lambda: properties_at(pair.site, "t/both/renewed")["message_expiry_interval"] <= 5000)
            pair.site.await_bridge(retained_synced=True, backlog=0)
            assert properties_at(pair.site, "t/both/long")["message_expiry_interval"] > (days - 1) * 86400


@test
@within(120)
def aws_takes_a_queued_clearing_although_a_message_follows_that_is_too_large():
    with paired(mosquitto(), service="aws") as pair:
        pair.retain(pair.site, {"out/large": b"old", "out/wordy": b"old"}, 1)
        pair.agree_on({"out/large": b"old", "out/wordy": b"old"})
        with pair.outage():
            pair.retain(pair.site, {"out/large": b"", "out/wordy": b""}, 1)
            pair.retain(pair.site, {"out/large": bytes(131073)}, 1)
            pair.site.client("wordy").published("t/out/wordy", b"x", 1, retain=True,
                                                properties={"correlation_data": bytes(8193)})
            pair.retain(pair.site, {"out/last": b"x"}, 1)
        pair.site.until(lambda: "out/last" in pair.retained(pair.far))
        assert pair.retained(pair.far) == {"out/last": b"x"}


@test
@within(120)
def a_message_that_expires_while_it_waits_for_aws_replaces_the_one_before_it():
    with paired(mosquitto(), service="aws") as pair:
        pair.site.await_bridge(retained_synced=True)
        writer = pair.site.client("writer")
        writer.published("t/out/a", b"old", 1, retain=True)
        pair.site.until(lambda: pair.retained(pair.far))
        writer.published("t/out/a", b"brief", 1, retain=True, properties={"message_expiry_interval": 1})
        pair.retain(pair.site, {"out/last": b"x"}, 1)
        pair.agree_on({"out/last": b"x"})


@test
@within(120)
def what_azure_cannot_retain_is_not_sent_on_each_connection():
    with paired(mosquitto(), service="azure") as pair:
        pair.retain(pair.site, {"out/large": bytes(70000), "out/small": b"x"}, 1)
        pair.site.until(lambda: pair.retained(pair.far))
        pair.site.await_bridge(retained_synced=True, backlog=0)
        with pair.outage():
            reader = pair.far.client("reader", 5)
            reader.subscribed("far/t/out/large")
        pair.site.await_bridge(state="connected", retained_synced=True)
        pair.retain(pair.site, {"out/large": b"last"}, 1)
        reader.expect(p.PUBLISH, payload=b"last")


@test
@within(120)
def a_message_that_has_expired_on_its_way_is_not_retained_for_ever():
    with paired(mosquitto()) as pair:
        pair.site.await_bridge(retained_synced=True)
        with pair.outage():
            pair.retain(pair.site, {"out/brief": b"x"}, 1, 1)
            pair.site.until(lambda: not pair.retained(pair.site))
        pair.site.client("zero").published("t/out/zero", b"x", 1, retain=True,
                                           properties={"message_expiry_interval": 0})
        pair.retain(pair.site, {"out/last": b"x"}, 1)
        pair.agree_on({"out/last": b"x"})


run(lambda one: contextlib.nullcontext())
