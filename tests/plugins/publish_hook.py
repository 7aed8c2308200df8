#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""publish_hook.py - the hook on_publish, and the functions for it. Payloads have the orders for on_publish.c."""
from lib import packet as p
from lib.bridges import Site
from lib.control import Operator, ask, vibemqctl
from lib.daemon import Daemon
from lib.exports import Exporter, Hook
from lib.hooked import calls, given, hooked, reading, refused, with_service
from lib.tap import config, reason_codes, run, test, versions
from lib.tiny import said
from lib.users import Guarded, login, resume, roles
from lib.viewer import Viewer
from lib.wait import wait_until
from lib.web import Broker, call

UNSPECIFIED, INVALID_CHANGE, NOT_AUTHORIZED, QUOTA_EXCEEDED, BAD_PAYLOAD = 0x80, 0x83, 0x87, 0x97, 0x99
ADMINISTRATIVE_ACTION = 0x98


def count(broker, what):
    return ask(broker, "counters", counter="vibemq_%s_total" % what)[0]["value"]


def watch(broker):
    """Returns a function that returns the next line of the trace with this `what`."""
    operator, probe = Operator(broker), broker.client("probe")
    operator.send("trace", client="*")
    wait_until(lambda: probe.pinged() or operator.has_line(), 10)
    return lambda what: next(line for line in iter(operator.line, None) if line.get("what") == what)


# ---- when it runs ----

@test
@versions(3, 4, 5)
@config(sys_interval="1s")
def each_plugin_gets_each_message_once_and_none_of_the_broker_or_a_plugin(broker, version):
    reader, ann = reading(broker.client("reader"), "t", "own"), broker.client("ann", version)
    for qos in range(3):
        ann.published("t", b"a=allow", qos, dup=qos > 0)
        reader.taken("t", b"a=allow")
    ann.published("t", b"b=publish:own b=take", 1)
    reader.taken("own", b"from the plugin")
    ann.publish("$SYS/mine", b"")
    ann.publish("$export/mine", b"")
    ann.pinged()
    reading(broker.client("sys"), "$SYS/broker/uptime").expect(p.PUBLISH)
    assert calls(broker, "a") == calls(broker, "b") == ["ann t client"] * 4, broker.log()


@test
def a_topic_alias_is_resolved_and_keeps_the_topic_of_the_client(broker):
    reader, ann = reading(broker.client("reader")), broker.client("ann")
    ann.published("t", b"a=topic:other", 1, properties={"topic_alias": 1})
    ann.published("", b"", 1, properties={"topic_alias": 1})
    reader.taken("other", b"a=topic:other")
    reader.taken("t")
    assert calls(broker, "a") == ["ann t client"] * 2 and calls(broker, "b") == ["ann other client", "ann t client"]


@test
@config(own=True)
def a_repeated_qos_2_message_is_asked_about_again_only_after_a_refusal():
    with hooked(Guarded(roles(ann=["#"]))) as broker:
        ann, messages = resume(broker, "ann", 0), {1: b"a=payload:new", 2: b"a=take"}
        ann.subscribed("t", qos=0)
        for dup in False, True:
            for id, payload in messages.items():
                ann.publish("u", payload, 2, id, dup=dup, retain=True)
                ann.expect_ack(p.PUBREC, id)
            refused(ann, "t", b"a=refuse:99", BAD_PAYLOAD, 2, id=3, dup=dup)
        assert calls(broker) == ["ann u client"] * 2 + ["ann t client"] * 2
        broker.kill()
        broker.start()
        ann = resume(broker, "ann", 1)
        for id, payload in messages.items():
            ann.publish("u", payload, 2, id, dup=True, retain=True)
            ann.expect_ack(p.PUBREC, id)
        reading(login(broker, "ann", ""), "u").taken("u", b"new")
        ann.expect_quiet()
        assert calls(broker) == []


@test
@config(limits={"max_publish_rate": 20})
def a_throttled_message_is_asked_about_once(broker):
    ann = broker.client("ann")
    for id in [ann.publish("t", b"", 1) for _ in range(30)]:
        ann.expect_ack(p.PUBACK, id)
    assert len(calls(broker)) == 30


@test
@config(own=True)
def it_runs_for_what_a_bridge_brings_in():
    with Daemon() as far, hooked(Site(far.client_address()[1], {"in": "t", "qos": 2})) as site:
        site.await_bridge()
        reader, ann = reading(site.client("reader"), "t"), far.client("ann")
        wait_until(lambda: ann.published("t", b"a=take", 1).reason == 0, 10)
        for qos in range(3):
            ann.published("t", b"a=refuse:99", qos)
        ann.published("t", b"a=payload:new", 2)
        reader.taken("t", b"new")
        assert calls(site) == ["bridge.far t bridge"] * 5


@test
def it_does_not_run_for_the_connection_of_an_export(broker):
    reader, ann = reading(broker.client("reader"), "inside"), broker.client("$export/false")
    for client_id in b"$export/out", b"bridge.far":
        ann.published("t", b"a=inside:" + client_id, 1)
        reader.taken("inside")
    assert calls(broker) == ["$export/false t client"] * 2 + ["bridge.far inside bridge"]


# ---- refusing and taking ----

@test
def a_refusal_has_its_reason_and_is_counted_logged_and_traced(broker):
    reader, ann, viewer, traced = reading(broker.client("reader")), broker.client("ann"), Viewer(broker), watch(broker)
    for reason in 0x80, 0x83, 0x90, 0x91, 0x97, 0x99:
        for qos in 1, 2:
            answer = refused(ann, "t", b"a=refuse:%x" % reason, reason, qos, retain=True)
            assert answer.properties == {"reason_string": "plugin a: not this"}, answer
    assert not refused(ann, "t", b"a=deny", NOT_AUTHORIZED).properties
    ann.published("t", b"a=refuse:99")
    line = traced("refused")
    assert (line["client"], line["topic"], line["detail"]) == ("ann", "t", "plugin a: not this"), line
    assert count(broker, "publishes_refused_by_plugin") == count(broker, "publishes_refused") == 14
    assert broker.logged("publish refused by plugin a: not this: client=ann topic=t") and calls(broker, "b") == []
    assert ask(broker, "client", client="ann")[0]["refused"] == 14 and ask(broker, "retained") == []
    ann.published("last", b"", 1)
    reader.taken("last")
    assert viewer.next()["topic"] == "last"


@test
@versions(3, 4)
def a_client_of_mqtt_3_is_acknowledged_and_stays_connected(broker, version):
    reader, ann = reading(broker.client("reader")), broker.client("ann", version)
    for reason in UNSPECIFIED, QUOTA_EXCEEDED, BAD_PAYLOAD:
        for qos in range(3):
            ann.published("t", b"a=refuse:%x" % reason, qos)
    reader.expect_quiet()


@test
def a_taken_message_is_acknowledged_and_goes_no_further(broker):
    reader, ann, traced = reading(broker.client("reader")), broker.client("ann"), watch(broker)
    assert [ann.published("t", b"a=take", qos, retain=True).reason for qos in (1, 2)] == [0, 0]
    reader.expect_quiet()
    assert ask(broker, "retained") == [] and calls(broker, "b") == [] and traced("taken")["detail"] == "a"
    assert count(broker, "publishes_taken_by_plugin") == 2 and count(broker, "publishes_refused") == 0


@test
@config(own=True)
def an_export_gets_only_what_has_passed():
    with Hook() as hook, hooked(Exporter(webhook=hook.url)) as broker:
        ann = broker.client("ann")
        refused(ann, "a", b"b=refuse:99", BAD_PAYLOAD)
        ann.published("a", b"a=take", 1)
        ann.published("a", b"a=payload:new", 1)
        broker.await_line(exported=1)
        assert hook.payloads() == ["new"]


# ---- changes ----

@test
def changes_are_copied_and_add_up(broker):
    ann = broker.client("ann")
    ann.published("t", b"a=topic:u a=user:a a=retain a=expiry:500 b=user:b b=payload:new", 1,
                  properties={"content_type": "x", "user_property": [("k", "v")]})
    reader = broker.client("reader")
    reader.subscribed("#", qos=2)
    got = reader.taken("u", b"new", qos=1, retain=True).properties
    assert 400 < got.pop("message_expiry_interval") <= 500
    assert got == {"content_type": "x", "user_property": [("k", "v"), ("by", "a"), ("by", "b")]}, got
    orders = b"a=retain a=expiry:4294967295 a=properties: "
    for payload in orders, orders + b"x" * 600000:
        ann.published("v", payload, 1, retain=True, properties={"content_type": "x", "message_expiry_interval": 9})
        assert not reader.taken("v", payload).properties
    assert [line["topic"] for line in ask(broker, "retained")] == ["u"]


@test
@config(limits={"max_payload_size": 100, "max_packet_size": "2KiB", "max_topic_levels": 3, "retained_available": False})
def an_invalid_change_or_answer_refuses_the_message_and_names_the_plugin(broker):
    reader, ann = reading(broker.client("reader"), "#", "$x/#"), broker.client("ann")
    for order, mistake in (
            ("topic:", "not a valid topic"), ("topic:a/%23", "not a valid topic"), ("topic:%ff", "not a valid topic"),
            ("topic:$x/y", "begins with $"), ("topic:$SYS/y", "begins with $"), ("topic:a%01", "control character"),
            ("topic:a/b/c/d", "max_topic_levels"), ("fill:101", "max_payload_size"), ("qos", "QoS cannot change"),
            ("long_user:3000", "max_packet_size"), ("long_user:65536", "longer than 65535"), ("user:%ff", "not UTF-8"),
            ("user:%01", "control character"), ("properties:%23%01%01", "not one that subscribers get"),
            ("properties:%03", "malformed"), ("payload:%ff", "Payload Format Indicator"), ("pending", "must return"),
            ("retain", "retained_available"),
            *(("refuse:" + code, "PUBACK") for code in ("0", "10", "89", "95", "199"))):
        answer = refused(ann, "t", b"b=" + order.encode(), INVALID_CHANGE, properties={"payload_format_indicator": 1})
        assert answer.properties["reason_string"].startswith("plugin b: "), answer
        assert mistake in answer.properties["reason_string"], (order, answer)
    assert broker.logged(r"error +plugin: publish refused by plugin b: on_publish failed: the new topic"), broker.log()
    reader.expect_quiet()
    ann.published("$x/y", b"a=topic:$x/y", 1)
    reader.taken("$x/y", b"a=topic:$x/y")


@test
@config(own=True)
@reason_codes
def a_new_topic_waits_for_the_rights_service_in_order_and_without_a_second_call():
    with with_service() as (broker, service, reader):
        ann, large = login(broker, "ann"), b"a=topic:new/2 " + b"x" * 600000
        with service.hanging("new/"):
            ids = [ann.publish("t", b"a=topic:new/1", 1), ann.publish("t", large, 2), ann.publish("last", b"", 1)]
            service.await_topics("ann", "t", "new/1")
            reader.expect_quiet()
        for kind, id in zip((p.PUBACK, p.PUBREC, p.PUBACK), ids):
            ann.expect_ack(kind, id)
        reader.taken("new/1", b"a=topic:new/1")
        reader.taken("new/2", large)
        reader.taken("last")
        refused(ann, "t", b"a=topic:no", NOT_AUTHORIZED)
        refused(ann, "t", b"a=topic:bad", UNSPECIFIED)
        with service.hanging("new/"):
            ann.publish("t", b"a=topic:new/3")
            ann.send(p.disconnect(5, None, None))
            ann.drop()
        reader.taken("new/3", b"a=topic:new/3")
        assert len(calls(broker)) == 6, calls(broker)
        login(broker, "bob", will=p.Will("w", b"a=topic:no")).drop()
        login(broker, "eve", will=p.Will("w", b"a=topic:new/w")).drop()
        reader.taken("new/w", b"a=topic:new/w")
        assert calls(broker)[6:] == ["bob w client will", "eve w client will"]


@test
@config(own=True)
def a_new_topic_outlasts_a_hidden_outage_of_the_rights_service():
    with with_service() as (broker, service, reader):
        ann = login(broker, "ann")
        with service.hanging("new"):
            id = ann.publish("t", b"a=topic:new", 1)
            service.await_topics("ann", "t", "new")
            service.is_down = True
        wait_until(lambda: service.topics("ann").count("new") >= 2, 20)
        service.is_down = False
        ann.expect_ack(p.PUBACK, id)
        reader.taken("new", b"a=topic:new")
        assert calls(broker) == ["ann t client"]


@test
@config(own=True)
def a_takeover_discards_a_message_that_waits_for_the_rights_service():
    with with_service() as (broker, service, reader):
        with service.hanging("new"):
            login(broker, "ann").publish("t", b"a=topic:new", 1)
            service.await_topics("ann", "t", "new")
            ann = login(broker, "ann")
        ann.published("last", b"", 1)
        reader.taken("last")


# ---- wills ----

@test
@config(own=True)
def a_will_is_asked_about_at_connect_and_stored_as_changed():
    with hooked(Guarded(roles(admin=["#"], ann=["#"]))) as broker:
        resume(broker, "ann", 0, will=p.Will("w", b"a=topic:u a=retain b=user:b b=fill:200000", 1,
                                             properties={"will_delay_interval": 1}))
        broker.change_acl(roles(admin=["#"], ann=["u"]))
        assert calls(broker) == ["ann w client will"]
        broker.kill()
        broker.start()
        reading(login(broker, "admin")).taken("u", b"x" * 200000, properties={"user_property": [("by", "b")]})
        assert calls(broker) == [] and [line["topic"] for line in ask(broker, "retained")] == ["u"]


@test
@versions(4, 5)
def a_refused_will_is_discarded_and_a_taken_one_is_kept(broker, version):
    reader = reading(broker.client("reader"))
    broker.client("ann", version, will=p.Will("w", b"a=refuse:99")).drop()
    broker.client("bob", version, will=p.Will("w", b"a=take b=payload:kept")).drop()
    reader.taken("w", b"kept")
    assert count(broker, "publishes_refused_by_plugin") == 1 and count(broker, "publishes_taken_by_plugin") == 0
    assert broker.logged("a will is discarded: it was refused by plugin a: not this: client=ann topic=w")
    assert broker.logged("plugin a: a will cannot be taken, so it is kept: client=bob")
    assert calls(broker) == ["ann w client will", "bob w client will"]


# ---- operators ----

@test
def vibemqctl_is_told_what_became_of_its_message(broker):
    reader = reading(broker.client("reader"))
    assert "Payload format invalid: plugin a: not this" in vibemqctl(
        broker, "publish", "t", "--payload", "a=refuse:99", status=1)
    assert ask(broker, "publish", topic="t", payload="a=take")[0]["taken"]
    assert "begins with $" in ask(broker, "publish", topic="t", payload="a=topic:$SYS/t")[0]["error"]
    lines = ask(broker, "bulk-publish", messages="\n".join(
        '{"topic":"t","payload":"%s"}' % payload for payload in ("a=topic:u", "a=deny", "late")))
    assert lines[0]["topic"] == "u" and "messages[1] and those after it" in lines[1]["error"], lines
    reader.taken("u", b"a=topic:u")
    reader.expect_quiet()
    assert calls(broker) == ["$operator t operator"] * 5


@test
@config(own=True)
def the_http_api_reports_a_refusal_and_keeps_a_token_to_its_topics():
    broker = hooked(Broker(has_token=True))
    token = broker.add_token("door", "publish")
    broker.options["tokens"][0]["topics"] = ["x,y", "door/#"]
    with broker:
        reader = reading(broker.client("reader"))
        for order, status in ("refuse:99", 400), ("refuse:97", 503), ("topic:x", 400), ("topic:x,y", 200):
            answer = call(broker, "publish", {"topic": "door/1", "payload": "a=" + order}, token)
            assert answer[0] == status and (status == 200 or "plugin" in str(answer[1]["errors"])), (order, answer)
        lines = broker.lines("publish", "POST", token, topic="door/1", payload="a=topic:x", allowed_topics="#")
        assert "this token may not" in lines[0]["error"], lines
        assert call(broker, "publish", {"topic": "door/1", "payload": "a=topic:z"})[0] == 200
        reader.taken("x,y", b"a=topic:x,y")
        reader.taken("z", b"a=topic:z")


# ---- other functions ----

@test
def a_plugin_reads_properties(broker):
    ann = broker.client("ann")
    ann.published("t", b"a=read", 1)
    ann.published("t", b"a=read", 1, properties={
        "payload_format_indicator": 1, "message_expiry_interval": 5, "content_type": "text", "response_topic": "r",
        "correlation_data": b"c", "user_property": [("units", "x"), ("unit", "K"), ("unit", "C")]})
    assert [text for _, _, text in said(broker, "properties")] == [
        "end", "1:1:: 3:0::text 8:0::r 9:0::c 38:0:units:x 38:0:unit:K 38:0:unit:C type=text unit=K end"]


@test
@config(listeners=[{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "north/"}])
def a_plugin_disconnects_a_client_with_or_without_its_will(broker):
    reader, twin = reading(broker.client("reader")), broker.client("ann", will=p.Will("twin"))
    for order in b"a=kick a=deny", b"a=kick:will a=deny":
        ann = broker.client("ann", at=1, will=p.Will("w", order[:-7].replace(b"=", b" ")))
        ann.send(p.publish(5, "t", order, 1, 1) + p.publish(5, "unread"))
        ann.expect(p.PUBACK, reason=NOT_AUTHORIZED)
        ann.expect(p.DISCONNECT, reason=ADMINISTRATIVE_ACTION)
    reader.taken("north/w", b"a kick:will")
    twin.pinged()
    broker.client("bob").published("t", b"a=kick_other:nobody a=kick_other:ann a=take", 1)
    twin.expect(p.DISCONNECT, reason=ADMINISTRATIVE_ACTION)
    reader.taken("twin")


@test
def subscribing_a_client_is_logged_as_an_error(broker):
    broker.client("ann").published("t", b"a=subscribe:x", 1)
    assert broker.logged(r"error +plugin: vmq_subscribe\(\) is ignored.*filter=x"), broker.log()


run(given=given)
