#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""subscribe_hook.py - on_subscribe, on_unsubscribe, and the functions for a hook's own client"""
import contextlib

from lib import bursts, packet as p
from lib.control import Operator, ask, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.shelves import counter
from lib.tap import run, test
from lib.tiny import said, section
from lib.users import Guarded, login, resume, roles, write
from lib.wait import wait_until

NO_SUBSCRIPTION, MISUSE, NOT_AUTHORIZED, BAD_FILTER, BAD_TOPIC, QUOTA = 0x11, 0x83, 0x87, 0x8f, 0x90, 0x97


def hooked(broker, **options):
    broker.settings["plugins"] = [section("on_subscribe", "a", **options), section("on_subscribe", "b"),
                                  *broker.settings.get("plugins", [])]
    return with_control(broker)


def calls(broker, hook="on_subscribe", label="a"):
    return [text for who, _, text in said(broker, hook) if who == label]


def order(broker, client, function, argument):
    """Returns the function's result."""
    n = len(calls(broker, "result"))
    client.publish(function, argument.encode())
    wait_until(lambda: len(calls(broker, "result")) > n, 10)
    return int(calls(broker, "result")[n])


def refused(client, filter, reason=NOT_AUTHORIZED):
    client.expect(p.SUBACK, id=client.subscribe(filter), reasons=[reason if client.version == 5 else 0x80])


def gets(client, *topics):
    """The client gets empty messages with these topics, and nothing else."""
    for packet in [client.expect_publish(topic, b"") for topic in topics]:
        client.acknowledged(packet)
    client.expect_quiet()


@contextlib.contextmanager
def with_service(acl=None):
    with contextlib.closing(Deciding()) as service:
        auth = {"name": "auth", "sources": [service.source()]}
        broker = Daemon({"plugins": [auth]})
        if acl is not None:
            auth["acl"] = write(broker, "acl", acl)
        with hooked(broker):
            yield broker, service


@test
def each_plugin_gets_each_filter_once_and_can_only_lower_its_qos():
    with hooked(Daemon()) as broker:
        ann = broker.client("ann")
        ann.expect(p.SUBACK, id=ann.subscribe("a=1/b=2", "$share/g/a=allow/b=0", "t", ("t", 0), "t", qos=2),
                   reasons=[1, 0, 2, 0, 2])
        assert calls(broker, label="b") == ["ann a=1/b=2 none 1 1", "ann a=allow/b=0 g 2 1", "ann t none 2 1",
                                            "ann t none 0 0", "ann t none 2 0"]
        broker.client().published("a=1/b=2", b"", 2)
        ann.taken("a=1/b=2", qos=1)
        ann.expect(p.UNSUBACK, id=ann.unsubscribe("t", "t", "$share/g/a=allow/b=0"))
        ann.disconnect()
        assert calls(broker, "on_unsubscribe") == ["t none", "a=allow/b=0 g"]


@test
def a_refusal_is_told_counted_and_traced():
    with hooked(Daemon()) as broker:
        operator, ann, old = Operator(broker), broker.client("ann"), broker.client("old", 4)
        operator.send("trace", client="ann")
        wait_until(lambda: ann.pinged() or operator.has_line(), 10)
        ann.expect(p.SUBACK, id=ann.subscribe("a=151", "a=deny", "a=153", "a=pending"),
                   reasons=[QUOTA, NOT_AUTHORIZED, MISUSE, MISUSE], properties={"reason_string": "plugin a: one two ."})
        old.expect(p.SUBACK, id=old.subscribe("a=151"), reasons=[0x80])
        line = next(line for line in iter(operator.line, None) if line.get("what") == "refused")
        assert line["detail"] == "plugin a: one two .", line
        assert ask(broker, "counters", counter="vibemq_subscribes_refused_by_plugin_total")[0]["value"] == 5
        assert calls(broker, label="b") == []
        ann.published("a=151")
        ann.expect_quiet()


@test
def a_message_for_one_client_follows_connack_and_suback():
    with hooked(Daemon(), word="welcome") as broker:
        other = broker.client("other")
        other.subscribed("#")
        ann = broker.client("ann")
        ann.taken("welcome", qos=1)
        ann.subscribed("a=greet")
        ann.taken("greeting")
        other.expect_quiet()


@test
def the_functions_stay_below_the_mount_point():
    with hooked(Daemon({"listeners": [{"address": "127.0.0.1:0", "mount_point": "north/"}]})) as broker:
        ann = broker.client("ann")
        for name in "#", "south/t", "north/", "+/t", "$share/north/t", "north/#/t", "":
            assert [order(broker, ann, function, name) for function in ("send", "add", "remove")] == [
                BAD_TOPIC, BAD_FILTER, BAD_FILTER], name
        ann.published("t", b"kept", 1, retain=True)
        assert order(broker, ann, "add", "north/t") == 0
        ann.taken("t", b"kept")
        assert [order(broker, ann, function, "north/t") for function in ("add", "remove", "remove", "send")] == [
            0, 0, NO_SUBSCRIPTION, 0]
        ann.taken("t", b"")
        assert calls(broker) == calls(broker, "on_unsubscribe") == []


@test
def a_call_from_a_wrong_hook_or_thread_fails():
    with hooked(Daemon()) as broker:
        ann = broker.client("ann", will=p.Will("send", b"t"))
        ask(broker, "publish", topic="add", payload="t")
        order(broker, ann, "thread", "")
        assert calls(broker, "result") == [str(MISUSE)] * 3
        assert order(broker, ann, "add", "nested") == 0 and calls(broker, "nested") == [str(MISUSE)]
        assert broker.logged(r"vmq_client_send\(\) failed: call it only in")
        ann.expect_quiet()


@test
def subscriptions_need_the_right_and_survive_a_restart():
    with hooked(Guarded(roles(admin=["#"], ann=["ann/#"])), word="welcome") as broker:
        ann = resume(broker, "ann", 0)
        ann.taken("welcome")
        ann.expect(p.SUBACK, id=ann.subscribe("bob/t", "ann/a=1", qos=2), reasons=[NOT_AUTHORIZED, 1])
        assert len(calls(broker)) == 1
        assert [order(broker, ann, "ann/add", name) for name in ("bob/t", "ann/t")] == [NOT_AUTHORIZED, 0]
        ann.disconnect()
        broker.stop()
        broker.start()
        ann, admin = resume(broker, "ann", 1), login(broker, "admin")
        ann.taken("welcome")
        admin.published("bob/t", b"", 2)
        for topic in "ann/a=1", "ann/t":
            admin.published(topic, b"", 2)
            ann.taken(topic, qos=1)
        assert calls(broker) == []


@test
def an_answer_to_a_subscription_does_not_bypass_an_acl_that_accepts_every_filter():
    with hooked(Guarded("user ann\ntopic read ok/#\n")) as broker:
        ann = login(broker, "ann")
        ann.subscribed("secret/a=echo")
        ann.subscribed("ok/a=echo")
        ann.taken("ok/a=echo")
        assert calls(broker, "result") == [str(NOT_AUTHORIZED), "0"]


@test
def the_rights_service_decides_on_a_subscription_of_a_plugin():
    with contextlib.closing(Deciding()) as service:
        service.denied.add(("ann", "secret"))
        with hooked(Daemon({"plugins": [{"name": "auth", "sources": [service.source()]}]}), word="welcome") as broker:
            ann, bob = login(broker, "ann"), login(broker, "bob")
            ann.taken("welcome")
            for topic in "open", "secret":
                bob.published(topic, b"x", 1, retain=True)
            order(broker, ann, "add", "open")
            ann.taken("open", b"x")
            order(broker, ann, "add", "secret")
            for topic in "secret", "open":
                bob.published(topic, b"y", 1)
            ann.taken("open", b"y", timeout=60)


@test
def the_first_no_withdraws_a_subscription_of_a_plugin_and_a_later_yes_grants_it():
    with with_service() as (broker, service):
        service.denied.add(("ann", "secret"))
        ann, bob = login(broker, "ann"), login(broker, "bob")
        ann.subscribed("open")
        assert order(broker, ann, "add", "secret") == 0
        for topic in "secret", "open":
            bob.published(topic, b"early", 1)
        ann.taken("open", b"early", timeout=60)
        assert not broker.logged("confirms that it is denied")
        service.denied.clear()
        broker.reload()
        wait_until(lambda: service.topics("ann").count("secret") > 1, 10)
        bob.published("secret", b"late", 1)
        ann.taken("secret", b"late")


@test
def a_granted_subscription_of_a_plugin_is_not_withdrawn_by_one_no():
    with with_service() as (broker, service):
        ann, bob = login(broker, "ann"), login(broker, "bob")
        assert order(broker, ann, "add", "t") == 0
        bob.published("t", b"", 1)
        ann.taken("t")
        service.denied.add(("ann", "t"))
        broker.reload()
        wait_until(lambda: "confirms that it is denied" in broker.log(), 10)


@test
def with_a_rights_service_an_answer_needs_only_the_right_to_its_topic():
    with with_service("user ann\ntopic hall/#\ntopic deny hall/+/key\n") as (broker, _):
        ann = login(broker, "ann")
        ann.subscribed("hall/a=rooms/#")
        gets(ann, "hall/a=rooms/door")
        assert calls(broker, "result") == [str(NOT_AUTHORIZED), "0"]


@test
def a_refusal_drops_the_messages_of_earlier_plugins_but_not_its_own():
    with hooked(Daemon()) as broker:
        for version in 4, 5:
            ann = broker.client("ann", version)
            refused(ann, "b=deny/a=send0:x/a=send1:x/a=send2:x/a=many:x/b=send1:why")
            gets(ann, "why")
        assert calls(broker, "result") == ["0"] * 8
        assert counter(broker, "dropped_denied_total") == 2 * 1503


@test
def a_refusal_concerns_only_its_own_filter_of_a_packet():
    with hooked(Daemon()) as broker:
        ann = broker.client("ann")
        filters = "a=send1:first/a=add:x", "b=deny/a=send1:second/a=add:x/a=add:y", "a=send1:third"
        ann.expect(p.SUBACK, id=ann.subscribe(*filters), reasons=[0, NOT_AUTHORIZED, 0])
        gets(ann, "first", "third")
        assert [order(broker, ann, "remove", name) for name in "xy"] == [0, NO_SUBSCRIPTION]


@test
def a_refusal_restores_the_subscriptions_also_in_the_journal():
    with hooked(Guarded(roles(admin=["#"], ann=["#"]))) as broker:
        ann = resume(broker, "ann", 0)
        ann.subscribed("kept", "changed", "removed", "left", qos=2, properties={"subscription_identifier": 7})
        login(broker, "admin").published("added", b"old", 1, retain=True)
        refused(ann, "b=deny/a=add:added/a=publish:added/a=add:$share.g.shared/a=add:kept/a=remove:changed"
                     "/a=add:changed/a=remove:removed/a=add:both/a=send1:history/b=add:both/b=add:own/b=remove:left")
        assert set(calls(broker, "result")) == {"0"}
        for _ in "before the restart", "after it":
            admin = login(broker, "admin")
            for topic in "added", "shared", "left":
                admin.published(topic, b"", 2)
            for topic, qos in ("kept", 2), ("changed", 2), ("removed", 2), ("both", 1), ("own", 1):
                admin.published(topic, b"", 2)
                assert bool(ann.taken(topic, qos=qos).properties) == (qos == 2)
            ann.disconnect()
            broker.restart()
            ann = resume(broker, "ann", 1)


@test
def a_refusal_does_not_let_a_filter_deliver_that_the_rights_service_denies():
    with with_service() as (broker, service):
        ann = login(broker, "ann")
        ann.subscribed("open")
        assert order(broker, ann, "add", "no") == 0
        wait_until(lambda: "no" in service.topics("ann"), 10)
        refused(ann, "b=deny/a=add:secret/a=publish:secret/a=remove:no/a=remove:open")
        for topic in "no", "secret", "open":
            ask(broker, "publish", topic=topic, payload="")
        ann.taken("open", timeout=60)
        ann.expect_quiet()


@test
def a_limit_that_refuses_a_filter_undoes_the_calls_of_all_plugins():
    with hooked(Daemon({"limits": {"max_subscriptions": 1}})) as broker:
        ann, old = broker.client("ann"), broker.client("old", 4)
        filter = "a=add:x/a=add:y/a=send1:x/b=send0:x"
        ann.expect(p.SUBACK, id=ann.subscribe(filter), reasons=[QUOTA],
                   properties={"reason_string": "limits.max_subscriptions"})
        assert calls(broker, "result") == ["0", str(QUOTA), "0"]
        refused(old, filter)
        for client in ann, old:
            client.subscribed("t")
            client.expect_quiet()


@test
def a_refused_filter_neither_begins_nor_ends_a_durable_group():
    with hooked(Daemon({"limits": {"durable_groups": True}})) as broker:
        ann, bob = broker.client("ann"), broker.client("bob")
        bob.subscribed("$share/old/t", qos=1)
        bob.disconnect()
        ann.published("t", b"", 1)
        refused(ann, "b=deny/a=add:$share.old.t/a=add:$share.new.t")
        ann.subscribed("a=add:$share.granted.t")
        gets(ann)
        ann.disconnect()
        bob = broker.client("bob")
        bob.published("t", b"", 1)
        for group, n in ("old", 2), ("new", 0), ("granted", 1):
            bob.subscribed("$share/%s/t" % group, qos=1)
            gets(bob, *["t"] * n)


@test
def the_calls_for_a_granted_filter_keep_their_order():
    with hooked(Daemon()) as broker:
        ann = broker.client("ann")
        ann.subscribed("a=send1:first/a=add:x/a=publish:x/b=send1:last/b=remove:x/b=remove:x")
        gets(ann, "first", "x", "last")
        assert calls(broker, "result", "b") == ["0", "0", str(NO_SUBSCRIPTION)]


@test
def a_history_comes_before_the_retained_messages():
    with hooked(Daemon()) as broker:
        ann = broker.client("ann", properties={"receive_maximum": 1})
        first, second, long = "a=send1:h1/a=add:x/a=send0:h2", "a=send2:h3", "a=many:h"
        for topic in first, second, long, "x":
            ann.published(topic, b"now", 1, retain=True)
        ann.subscribed(first, second, qos=1)
        for topic in "h1", "x", "h2", first, "h3", second:
            ann.taken(topic, b"" if topic.startswith("h") else b"now")
        ann.subscribe(long)
        packets = [ann.receive() for _ in range(1502)]
        assert [packet.topic for packet in packets if packet.type == p.PUBLISH] == ["h"] * 1500 + [long]


@test
def unsubscribe_drops_no_buffered_message_that_a_plugin_has_sent():
    with hooked(Daemon()) as broker:
        viewer = bursts.viewer(broker)
        bursts.send(broker, range(40))
        assert order(broker, viewer, "send", "direct") == order(broker, viewer, "sink", "") == 0
        viewer.unsubscribe("camera")
        wait_until(lambda: bursts.dropped(broker), 10)
        missing = {"direct", "sink"}
        while missing:
            missing.discard(getattr(viewer.receive(), "topic", None))


run()
