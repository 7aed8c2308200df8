#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""delayed.py - messages to $delayed/SECONDS/TOPIC, and those with delay_s, on a single broker"""
import contextlib
import hmac
import json
import glob
import os
import random
import re
import socket
import time

from lib import acl, backups, emqx, packet as p, tiny, web
from lib.accounts import add, change, users
from lib.bridges import Site
from lib.clock import set_clock, with_clock
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.daemon import Daemon, is_sanitized
from lib.delayed import (LATER, NOT_AUTHORIZED, TOPIC_INVALID, await_waiting, code_for,
                         count_accepted, counter, reader, send_many, take, topics, vibemqctl, waiting)
from lib.exports import Exporter, Hook
from lib.hooked import calls, hooked, with_service
from lib.issuer import make_token
from lib.tap import config, run, skip, test, versions, within
from lib.users import LASTING, Guarded, login, roles, write, write_users
from lib.wait import wait_until


def new_broker(*plugins, persists=True, **settings):
    broker = with_clock(with_control(Daemon(settings)))
    broker.settings["plugins"] = list(plugins)
    if persists:
        broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "journal")})
    return broker


def given(one):
    """A test with @config(own=True) starts its own broker."""
    return contextlib.nullcontext() if one.config.get("own") else new_broker(**one.config)


def error_of(broker, command, **arguments):
    line, = ask(broker, command, **arguments)
    return line["error"]


# ---- the prefix ----


@test
@versions(4, 5)
def a_message_is_not_published_before_its_time(broker, version):
    device, start = reader(broker), time.time()
    broker.client("shop", version).published("$delayed/1/cmd/7", b"start", 1)
    device.taken("cmd/7", b"start", qos=1)
    assert time.time() - start >= 1
    names = "accepted_total", "published_total", "messages", "bytes"
    assert [counter(broker, name) for name in names] == [1, 1, 0, 0]


@test
def messages_come_in_the_order_of_their_times_and_then_of_their_arrival(broker):
    device, base = reader(broker), int(time.time()) + 1000
    times = [base + random.randrange(20) for _ in range(3000)]
    names = ["$delayed/%d/%d" % (due, i) for i, due in enumerate(times)]
    send_many(broker.client("shop"), names + ["$delayed/9000/last"])
    device.expect_quiet()
    set_clock(broker, 2000)
    assert take(device, len(times)) == [str(i) for i in sorted(range(len(times)), key=times.__getitem__)]
    assert topics(broker) == ["last"]


@test
def qos_retain_and_properties_apply_from_publication_and_the_expiry_from_the_due_time(broker):
    properties = {"content_type": "text/plain", "response_topic": "reply/7", "correlation_data": b"42"}
    shop, device = broker.client("shop"), broker.client("device")
    device.subscribed("#", qos=2)
    later = "$delayed/%d/" % (time.time() + 600)
    shop.published(later + "a", b"0")
    shop.published(later + "expired", b"1", 1, properties={"message_expiry_interval": 900})
    shop.published(later + "b", b"2", 2, retain=True, properties={**properties, "message_expiry_interval": 1300})
    assert ask(broker, "retained") == []
    set_clock(broker, 1600)
    device.taken("a", b"0", qos=0)
    got = device.expect_publish("b", b"2", qos=2).properties
    assert 200 < got.pop("message_expiry_interval") <= 300 and got == properties, got
    reader(broker).expect_publish("b", b"2", retain=True)


@test
def a_malformed_prefix_is_refused_with_advice(broker):
    shop, device = broker.client("shop"), reader(broker)
    far = int(time.time()) + 43000000
    wrong = ["", "5", "5/", "/a", "soon/a", "-1/a", "1.5/a", " 1/a", "42949670/a", "%d/a" % far,
             "9" * 30 + "/a", "5/$SYS/x", "5/$export/x", "5/$receipts/sent/a", "5/$delayed/5/a"]
    assert [code_for(shop, "$delayed/" + rest) for rest in wrong] == [TOPIC_INVALID] * len(wrong)
    assert broker.logged(r"publish refused: client=shop .* write \$delayed/SECONDS/TOPIC")
    assert code_for(shop, "$delayed/42949669/far") == 0
    assert code_for(shop, "$delayed/%d/past" % (time.time() - 1000)) == 0
    device.taken("past")
    assert topics(broker) == ["far"]


@test
@config(limits={"max_topic_levels": 2, "max_payload_size": 10})
def limits_apply_to_the_real_topic(broker):
    shop = broker.client("shop")
    assert [code_for(shop, LATER + topic) for topic in ("a/b", "a/b/c")] == [0, TOPIC_INVALID]
    assert code_for(shop, LATER + "a", bytes(11)) == 0x83
    assert topics(broker) == ["a/b"]


@test
def a_topic_alias_stands_for_the_prefix_too_and_the_next_message_is_not_delayed(broker):
    shop, device = broker.client("shop"), reader(broker)
    shop.published(LATER + "a", b"1", 1, properties={"topic_alias": 1})
    shop.published("", b"2", 1, properties={"topic_alias": 1})
    shop.published("now", b"3", 1)
    device.taken("now", b"3")
    assert topics(broker) == ["a", "a"]


@test
@config(listeners=[{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "north/"}])
def the_prefix_follows_the_mount_point(broker):
    outside, inside = reader(broker), reader(broker, at=1)
    broker.client("shop", at=1).published(LATER + "a", b"x", 1)
    assert topics(broker) == ["north/a"]
    set_clock(broker, 601)
    outside.taken("north/a", b"x")
    inside.taken("a", b"x")


@test
def a_repeated_message_with_qos_2_is_kept_once_also_after_a_crash(broker):
    for present in 0, 1:
        shop = broker.client("shop", clean=False, properties=LASTING, session_present=present)
        for dup in present, 1:
            shop.expect(p.PUBREC, id=shop.publish(LATER + "a", b"x", 2, id=7, dup=dup), reason=0)
        assert topics(broker) == ["a"]
        broker.kill()
        broker.start()


@test
def a_will_with_the_prefix_is_refused(broker):
    client = broker.open()
    client.connect("c", will=p.Will(LATER + "gone", b"x"))
    client.expect_refused(TOPIC_INVALID, None)
    assert broker.logged("a will is delayed with the Will Delay Interval")


@test
def with_a_limit_of_0_the_prefix_is_ordinary_and_waiting_messages_are_still_published(broker):
    shop, device = broker.client("shop"), reader(broker)
    shop.published(LATER + "old", b"x", 1)
    broker.reload(limits={"max_delayed_messages": 0})
    device.subscribed("$delayed/#")
    shop.published(LATER + "new", b"x", 1)
    device.taken(LATER + "new", b"x")
    assert "max_delayed_messages is 0" in error_of(broker, "publish", topic="a", delay_s=1)
    set_clock(broker, 601)
    device.taken("old", b"x")


# ---- rights and plugins ----


@test
@config(own=True)
def rights_may_and_why_use_the_real_topic():
    with with_control(Guarded(roles(admin=["#"], ann=["a/#"], bob=["$delayed/#"]))) as broker:
        ann, admin = login(broker, "ann"), login(broker, "admin")
        admin.subscribed("a/#")
        assert [code_for(ann, LATER + topic) for topic in ("a/1", "b/1")] == [0, NOT_AUTHORIZED]
        assert code_for(login(broker, "bob"), LATER + "a/1") == NOT_AUTHORIZED
        for who in {"client": "ann"}, {"client": "other", "user": "ann"}:
            lines = [ask(broker, "may-publish", topic=topic, **who)[0]
                     for topic in (LATER + "a/1", LATER + "b", "$delayed/a")]
            assert [(line["topic"], line["allowed"]) for line in lines] == [
                ("a/1", True), ("b", False), ("$delayed/a", False)], lines
        for topic, result in (LATER + "a/1", "good"), (LATER + "b/1", "bad"), ("$delayed/a/1", "bad"):
            assert ask(broker, "why", topic=topic, to="admin", **{"from": "ann"})[-1]["result"] == result, topic


@test
@config(own=True)
def the_messages_of_a_revoked_sender_are_dropped_and_no_others():
    """Tokens might know every name, so they must not hide a removal. The token has expired when its message is due."""
    broker, secret = new_broker({"name": "receipts", "topics": ["cmd/#"]}), "s" * 32
    broker.settings["plugins"].append({"name": "auth", "all_topics": True, "sources": [
        {"users": write_users(broker, "reader", "fired")},
        {"jwt": {"secret": write(broker, "secret", secret), "acl_claim": "acl"}}]})
    revoked = "banned", "banned-id", "removed", "demoted", "fired"
    with broker:
        change(broker, "role-set", role="r", publish="cmd/#")
        for user in *revoked[:-1], "stays":
            add(broker, user, roles="r")
        for user in *revoked, "stays":
            login(broker, user).published(LATER + "cmd/" + user, b"", 1)
        token = make_token("HS256", lambda text: hmac.digest(secret.encode(), text, "sha256"),
                           exp=time.time() + 500, acl={"publish": ["cmd/#"]})
        broker.client("", password=token).published(LATER + "cmd/token", b"", 1)
        change(broker, "ban", user="banned")
        change(broker, "ban", client="banned-id")
        change(broker, "user-remove", user="removed")
        change(broker, "user-roles", user="demoted", roles="")
        change(broker, "user-passwd", user="stays", password="another")
        write_users(broker, "reader")
        broker.stop()
        broker.start()
        device, book = login(broker, "reader"), login(broker, "reader", "book")
        device.subscribed("cmd/#", qos=1)
        book.subscribed("$receipts/dropped/#", qos=1)
        set_clock(broker, 601)
        await_waiting(broker, 0)
        assert [counter(broker, name) for name in ("published_total", "lost_total")] == [2, 5]
        assert sorted(take(device, 2)) == ["cmd/stays", "cmd/token"]
        assert set(take(book, 5)) == {"$receipts/dropped/cmd/" + user for user in revoked}


@test
@config(own=True)
def a_message_is_published_where_its_user_is_not_known_yet():
    with new_broker({"name": "auth"}) as broker, new_broker({"name": "auth"}) as other:
        add(broker, "ann")
        add(other, "reader")
        login(broker, "ann").published(LATER + "a", b"x", 1)
        path = os.path.join(broker.dir, "backup")
        vibemqctl(broker, "backup", path)
        content = backups.read(path)[:-backups.END_BYTES].replace(b"user/ann", b"user/amy")
        vibemqctl(other, "restore", backups.write(other.dir, "backup", backups.sealed(content)))
        assert topics(other) == ["a"] and users(other) == ["amy", "reader"]
        device = login(other, "reader")
        device.subscribed("a", qos=1)
        set_clock(other, 601)
        device.taken("a", b"x")


@test
@config(limits={"flapping_count": 1, "flapping_window": "1h", "flapping_ban_time": "1h"})
def an_automatic_ban_drops_nothing(broker):
    shop = broker.client("shop")
    shop.published(LATER + "a", b"x", 1)
    shop.disconnect()
    wait_until(lambda: [ban["name"] for ban in ask(broker, "bans")] == ["shop"], 30)
    set_clock(broker, 601)
    await_waiting(broker, 0)
    assert counter(broker, "published_total") == 1


@test
@config(own=True)
def a_rights_service_and_a_plugin_see_the_real_topic_once():
    with with_service() as (broker, service, device):
        ann = login(broker, "ann")
        assert [code_for(ann, topic) for topic in (LATER + "no", "$delayed/x")] == [NOT_AUTHORIZED, TOPIC_INVALID]
        # The message waits for the service twice: before the plugin, and for its new topic.
        assert code_for(ann, LATER + "first", b"a=topic:second") == 0
        assert code_for(ann, LATER + "first", b"a=topic:no") == NOT_AUTHORIZED
        assert code_for(ann, "first", b"a=topic:$delayed/5/x") == 0x83
        ann.published("$delayed/0/soon", b"", 1)
        device.taken("soon")
        assert set(service.topics("ann")) == {"no", "first", "second", "soon"}, service.topics("ann")
        assert calls(broker) == ["ann first client"] * 3 + ["ann soon client"]
        assert topics(broker) == ["second"]


@test
@config(own=True)
def a_plugin_can_take_a_delayed_message_or_publish_one():
    with hooked(new_broker()) as broker:
        shop, device = broker.client("shop"), reader(broker, "made/#")
        shop.published(LATER + "a", b"a=take", 1)
        shop.published("a", b"a=publish:%smade/1" % LATER.encode(), 1)
        assert topics(broker) == ["made/1"]
        set_clock(broker, 601)
        device.taken("made/1", b"from the plugin")


@test
@config(own=True)
def a_bridge_can_delay_what_it_brings():
    with Daemon() as far:
        rule = {"in": "cmd/#", "local_prefix": LATER}
        with with_clock(Site(far.addresses[0][1], rule)) as site:
            site.await_bridge()
            device, shop = reader(site), far.client("shop")
            wait_until(lambda: code_for(shop, "cmd/7", b"start") == 0, 20)
            await_waiting(site, 1)
            set_clock(site, 601)
            device.taken("cmd/7", b"start")


@test
@config(own=True)
def an_export_and_check_retain_source_know_the_publisher():
    with Hook() as hook:
        broker = Exporter(True, webhook=hook.url, topics=["a/#"])
        broker.settings["plugins"].insert(0, acl.plugin(broker))
        with with_clock(broker):
            broker.client("shop").published(LATER + "a/1", b"x", 1, retain=True)
            broker.kill()
            set_clock(broker, 601)
            broker.start()
            event, = wait_until(hook.events, 20)[0]
            assert (event["topic"], event["clientid"]) == ("a/1", "shop"), event
            reader(broker).expect_publish("a/1", b"x")
            acl.allow(broker, "b/#")
            reader(broker, name="second").expect_quiet()


# ---- limits ----


@test
@config(persists=False)
def by_default_one_sender_can_delay_many_small_messages(broker):
    send_many(broker.client("shop", username="shop"), [LATER + "cmd/%d" % i for i in range(12000)])


@test
@config(limits={"max_delayed_messages": 200}, persists=False)
def the_last_tenth_is_reserved_for_senders_that_have_few(broker):
    assert count_accepted(broker.client("a", username="greedy")) == 180
    assert broker.logged("client=a was refused, because the rest of limits.max_delayed_messages is reserved")
    assert count_accepted(broker.client("b", username="greedy")) == 0
    assert [count_accepted(broker.client("anonymous%d" % i)) for i in range(7)] == [2] * 5 + [0] * 2
    assert [count_accepted(broker.client("c", username="user%d" % i)) for i in range(6)] == [2] * 5 + [0]
    line, = ask(broker, "publish", topic="a", delay_s=600)
    assert line["code"] == "unavailable" and "max_delayed_messages is reached" in line["error"], line
    ask(broker, "delayed-cancel", user="greedy")
    assert count_accepted(broker.client("b", username="greedy")) == 160


@test
@config(limits={"max_delayed_bytes": "1MiB"})
def the_limit_of_bytes_has_the_same_reserve_and_holds_after_a_restart(broker):
    assert count_accepted(broker.client("greedy"), bytes(50000)) == 18
    broker.stop()
    broker.start()
    assert count_accepted(broker.client("greedy"), bytes(50000)) == 0
    count_accepted(broker.client("greedy"), bytes(3000))
    assert count_accepted(broker.client("modest"), bytes(3000)) == 3


@test
@config(own=True)
def a_greedy_sender_is_refused_before_memory_runs_out():
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    with new_broker(limits={"memory_limit": "48MiB"}) as broker:
        assert count_accepted(broker.client("greedy"), bytes(20000)) > 0
        assert broker.logged("client=greedy was refused, because memory is short")
        assert code_for(broker.client("modest"), LATER + "a") == 0


@test
@within(120)
@config(own=True)
def by_default_many_small_messages_leave_most_of_the_memory_to_others():
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    with new_broker(limits={"memory_limit": "48MiB"}) as broker:
        greedy = broker.client("greedy")
        send_many(greedy, [LATER + "a"] * 20000)
        assert count_accepted(greedy) < 20000
        assert broker.logged("client=greedy was refused, because .*an eighth of the memory")
        assert code_for(broker.client("modest"), LATER + "a") == 0


@test
@within(120)
@config(own=True)
def that_share_of_the_memory_refuses_nothing_that_fitted_into_0_10_0():
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    for limits, n in ({}, 9000), ({"max_delayed_messages": 20000}, 12000):
        with new_broker(limits={"memory_limit": "128MiB", **limits}) as broker:
            send_many(broker.client("greedy"), [LATER + "a"] * n, bytes(2000))
            send_many(broker.client("modest"), [LATER + "a"] * 50, bytes(10000))


@test
@config(limits={"max_delayed_messages": 1})
def a_client_of_mqtt_3_is_disconnected_at_the_limit(broker):
    shop = broker.client("shop", 4)
    shop.published(LATER + "a", b"", 1)
    shop.published(LATER + "b")
    shop.publish(LATER + "c", b"", 1)
    shop.expect_end()
    assert (topics(broker), counter(broker, "refused_total")) == (["a"], 2)


@test
@config(limits={"max_queued_messages": 5, "max_queued_messages_total": 10, "queue_memory": "1MiB",
                "session_expiry_max": "1s"})
def no_limit_of_queues_or_sessions_drops_them_and_they_take_no_room_from_queues(broker):
    backend = reader(broker, "kept", "backend", clean=False, properties=LASTING)
    send_many(broker.client("shop"), [LATER + "a"] * 300, bytes(10000))
    ids = [backend.publish("kept", b"x", 1) for _ in range(3)]
    assert sorted(backend.receive().type for _ in ids * 2) == [p.PUBLISH] * 3 + [p.PUBACK] * 3
    ask(broker, "kick", client="*", away="0s", end_session=True)
    assert not [line for line in ask(broker, "queues") if "delayed" in line.get("queue", "")]
    broker.stop()
    broker.start()
    assert len(waiting(broker)) == 300


@test
@config(limits={"max_retained_messages": 1})
def a_due_message_that_cannot_be_retained_is_still_delivered(broker):
    shop = broker.client("shop")
    shop.published("first", b"x", 1, retain=True)
    device = reader(broker, "second")
    shop.published("$delayed/0/second", b"x", 1, retain=True)
    device.taken("second", b"x")
    assert broker.logged("a retained message was refused: client=shop")


@test
@config(own=True)
def on_a_full_disk_new_and_due_messages_wait():
    broker = new_broker(persists=False)
    path = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [tiny.section("journal", "journal", word=path)]
    with broker:
        shop, device = broker.client("shop"), reader(broker, "a/#")
        shop.published(LATER + "a/1", b"x", 1)
        backups.write(broker.dir, "journal.full", b"")
        wait_until(lambda: shop.published("probe", b"x", retain=True) or any(
            line.get("cause") == "disk_full" for line in ask(broker, "health")), 20)
        id = shop.publish("$delayed/9000/a/2", b"x", 1)
        wait_until(lambda: ask(broker, "client", client="shop")[0].get("paused_by") == "disk_full", 20)
        set_clock(broker, 601)
        wait_until(lambda: broker.logged("delayed messages are late"), 20)
        device.expect_quiet()
        os.remove(path + ".full")
        shop.expect(p.PUBACK, id=id, reason=0)
        device.taken("a/1", b"x")
        assert topics(broker) == ["a/2"]


# ---- commands ----


@test
def publish_takes_delay_s_and_refuses_the_prefix(broker):
    device = reader(broker)
    line, = ask(broker, "publish", topic="a", payload="x", qos=1, delay_s=600)
    listed, = waiting(broker, values=True)
    assert (listed["id"], listed["qos"], listed["value"]) == (line["delayed_id"], 1, "x"), listed
    assert 0 < listed["due_in_s"] <= 601 and "operator" in listed, listed
    lines = ask(broker, "bulk-publish", messages='{"topic":"b","delay_s":700}\n{"topic":"c"}')
    assert ["delayed_id" in one for one in lines] == [True, False]
    device.taken("c")
    assert "delay_s" in error_of(broker, "publish", topic=LATER + "a")
    assert "delay_s" in error_of(broker, "bulk-publish", messages='{"topic":"d"}\n{"topic":"$delayed/1/a"}')
    for wrong in {"delay_s": -1}, {"delay_s": 42949670}, {"delay_s": "soon"}, {"delay_s": 1, "topic": "$receipts/a"}:
        assert error_of(broker, "publish", **{"topic": "a", **wrong}).startswith("delay_s: ")
    assert "delayed cancel" in vibemqctl(broker, "publish", "e", "--delay-s", "9000")
    broker.stop()
    set_clock(broker, 701)
    broker.start()
    await_waiting(broker, 1)
    assert counter(broker, "published_total") == 2


@test
def setting_the_clock_changes_no_delay_in_seconds(broker):
    device, shop = reader(broker), broker.client("shop")
    shop.published("$delayed/600/relative", b"", 1)
    ask(broker, "publish", topic="command", delay_s=600)
    shop.published(LATER + "absolute", b"", 1)
    set_clock(broker, 3600)
    device.taken("absolute")
    assert [500 < line["due_in_s"] <= 601 for line in waiting(broker)] == [True, True]
    shop.published("$delayed/2/soon", b"", 1)
    set_clock(broker, -3600)
    assert take(device, 1) == ["soon"]
    assert "Cancelled 1" in vibemqctl(broker, "delayed", "cancel", waiting(broker, filter="command")[0]["id"])
    assert topics(broker) == ["relative"]


@test
@config(own=True)
def what_can_never_be_published_is_refused_at_once():
    with hooked(new_broker()) as broker:
        for topic in b"$export/a", b"$receipts/a":
            assert code_for(broker.client("shop"), LATER + "a", b"a=topic:" + topic) >= 0x80
        assert topics(broker) == []


@test
@config(own=True)
def the_messages_of_a_removed_token_are_dropped_and_no_others():
    broker = emqx.add_api(new_broker(), allow_anonymous=True)
    options = broker.settings["plugins"][-1]
    options["token_file"] = write(broker, "tokens", "\n".join(map(emqx.token, ("first", "second"))))
    with broker:
        for name in "first", "second", "admin", "shop":
            body = {"topic": "orders/" + name, "delay_s": 600, "retain": True, "payload": "1"}
            assert web.call(broker, "publish", body, emqx.token(name))[0] == 200
        write(broker, "tokens", emqx.token("second"))
        write(broker, "admin", emqx.token("a new secret"))
        options["tokens"] = [item for item in options["tokens"] if item["name"] != "shop"]
        broker.stop()
        set_clock(broker, 602)
        broker.start()
        await_waiting(broker, 0)
        assert sorted(line["topic"] for line in ask(broker, "retained")) == ["orders/admin", "orders/second"]
        assert counter(broker, "lost_total") == 2


@test
def messages_are_cancelled_by_identifier_filter_user_or_client(broker):
    device = reader(broker)
    for client, user, topic in [("c1", "ann", "a/1"), ("c2", "ann", "a/2"), ("c3", "bob", "a/3"), ("c3", "bob", "b/1"),
                                ("c4", None, "b/2"), ("c5", None, "c"), ("c5", None, "stays")]:
        broker.client(client, username=user).published(LATER + topic, b"", 1)
    assert [(line["client"], line["user"]) for line in waiting(broker, filter="a/3")] == [("c3", "bob")]
    first, = waiting(broker, filter="c")
    assert "Cancelled 1 delayed message." in vibemqctl(broker, "delayed", "cancel", first["id"])
    assert "nothing found" in vibemqctl(broker, "delayed", "cancel", first["id"], status=1)
    assert "Cancelled 2 delayed messages." in vibemqctl(broker, "delayed", "cancel", "--user", "ann")
    vibemqctl(broker, "delayed", "cancel", "--user", "bob", "--filter", "b/#")
    assert topics(broker) == ["a/3", "b/2", "stays"]
    vibemqctl(broker, "delayed", "cancel", "--client", "c4")
    vibemqctl(broker, "delayed", "cancel", "--filter", "a/+")
    assert "Cancelled 0" in vibemqctl(broker, "delayed", "cancel", "--filter", "a/+")
    for wrong in {}, {"id": "a/#"}, {"filter": "a/#/b"}, {"filter": "$delayed/#"}:
        assert error_of(broker, "delayed-cancel", **wrong)
    assert counter(broker, "cancelled_total") == 6
    broker.kill()
    broker.start()
    device = reader(broker)
    set_clock(broker, 601)
    device.taken("stays")
    assert waiting(broker) == []


@test
@config(own=True)
def a_cancelled_message_has_the_outcome_withdrawn():
    with new_broker({"name": "receipts", "topics": ["cmd/#"]}) as broker:
        book = reader(broker, "$receipts/#")
        for topic in "other", "cmd/7":
            ask(broker, "publish", topic=topic, correlation_data="c42", delay_s=600)
        ask(broker, "delayed-cancel", filter="#")
        receipt = book.expect(p.PUBLISH, topic="$receipts/withdrawn/cmd/7")
        assert json.loads(receipt.payload)["id"] == "c42"


@test
@config(own=True)
def http_checks_the_real_topic_and_remembers_the_token():
    with emqx.add_api(new_broker(persists=False)) as broker:
        def publish(status, topic):
            return emqx.gives(status, broker, "POST", "publish", {"topic": topic, "payload": "x"},
                              credentials=emqx.basic("shop"))

        def cancel(**body):
            return web.call(broker, "delayed-cancel", body, emqx.token("admin"))[0]
        publish(200, LATER + "orders/1")
        publish(200, "$delayed/%d/orders/2" % (time.time() + 5000))
        publish(403, LATER + "private")
        assert "SECONDS" in publish(400, "$delayed/soon/orders/1")["message"]
        assert web.call(broker, "publish", {"topic": "orders/3", "delay_s": 9000}, emqx.token("shop"))[0] == 200
        assert web.call(broker, "publish", {"topic": "other", "delay_s": 9500}, emqx.token("admin"))[0] == 200
        status, answer = web.call(broker, "delayed?token=shop", token=emqx.token("reader"))
        assert [(item["topic"], item["token"]) for item in answer["items"]] == [
            ("orders/%d" % i, "shop") for i in (1, 2, 3)]
        assert 4000 < answer["items"][1]["due_in_s"] <= 5002
        assert [cancel(id=answer["items"][0]["id"]) for _ in range(2)] == [200, 404]
        assert web.call(broker, "delayed-cancel", {"token": "admin"}, emqx.token("shop"))[0] == 403
        assert (cancel(token="shop"), topics(broker)) == (200, ["other"])


# ---- storage ----


@test
@within(90)
def they_survive_crashes_and_changes_of_the_workers(broker):
    names = []
    for workers in 4, 1, 3:
        for i in range(6):
            names.append("%d/%d" % (workers, i))
            broker.client(names[-1]).published(LATER + names[-1], b"", i % 2 + 1)
        names.append("command/%d" % workers)
        ask(broker, "publish", topic=names[-1], delay_s=600)
        broker.kill()
        broker.settings["workers"] = workers
        broker.start()
        assert topics(broker) == sorted(names)
    device = reader(broker)
    set_clock(broker, 601)
    assert sorted(take(device, len(names))) == sorted(names)
    broker.stop()
    assert waiting(broker.start()) == []


@test
@config(persists=False)
def a_stop_without_a_journal_logs_the_loss_and_publishes_nothing(broker):
    device = reader(broker)
    send_many(broker.client("shop"), [LATER + "a"] * 3)
    broker.stop()
    device.expect_closed()
    assert broker.logged("3 delayed messages are lost, because the broker has stopped, and has no journal")


@test
def a_backup_restores_each_message_once(broker):
    path = os.path.join(broker.dir, "backup")
    send_many(broker.client("shop", username="ann"), [LATER + str(i) for i in range(20)])
    before = [line["id"] for line in waiting(broker)]
    vibemqctl(broker, "backup", path)
    with new_broker(workers=3) as other:
        device = reader(other)
        for _ in range(2):
            vibemqctl(other, "restore", path, "--merge")
            assert [line["id"] for line in waiting(other, user="ann")] == before
        set_clock(other, 601)
        assert take(device, 20) == [str(i) for i in range(20)]
        assert waiting(other) == []


@test
@config(workers=1)
def a_restore_loads_the_messages_after_their_subscribers(broker):
    path = os.path.join(broker.dir, "backup")
    send_many(broker.client("shop"), [LATER + "a"])
    broker.client("subscriber", clean=False, properties=LASTING).disconnect()
    vibemqctl(broker, "backup", path)
    assert backups.read(path).index(b"$delayed/") < backups.read(path).index(b"subscriber")
    with new_broker(workers=1) as other:
        vibemqctl(other, "restore", path)
        journal = b"".join(map(backups.read, sorted(glob.glob(os.path.join(other.dir, "journal", "*.wal")))))
        assert journal.index(b"subscriber") < journal.index(b"$delayed/")


@test
@config(limits={"max_delayed_messages": 300})
def a_sender_that_is_beyond_the_limit_leaves_the_reserve_to_others(broker):
    assert count_accepted(broker.client("a", username="greedy")) == 270
    broker.reload(limits={"max_delayed_messages": 200})
    assert count_accepted(broker.client("a", username="greedy")) == 0
    assert [count_accepted(broker.client("c", username="user%d" % i)) for i in range(10)] == [2] * 9 + [0]


@test
@config(own=True)
def cancel_takes_the_client_of_one_mount_point():
    listeners = [{"address": "127.0.0.1:0"},
                 {"address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM), "mount_point": "%u/"}]
    with new_broker(listeners=listeners) as broker:
        send_many(broker.client("dev1"), [LATER + "a"])
        for tenant in "north", "south":
            send_many(broker.client("dev1", at=1, username=tenant), [LATER + "a"])
        assert "--mount-point" in vibemqctl(broker, "delayed", "cancel", "--client", "dev1")
        assert topics(broker, client="dev1") == ["north/a", "south/a"]
        vibemqctl(broker, "delayed", "cancel", "--client", "dev1", "--mount-point", "north/")
        assert [line["mount_point"] for line in waiting(broker)] == ["south/"]


@test
def a_message_with_a_damaged_label_is_listed_but_never_published(broker):
    path = os.path.join(broker.dir, "backup")
    send_many(broker.client("shop"), [LATER + "damaged", LATER + "whole"])
    label = waiting(broker)[0]["id"].encode()
    vibemqctl(broker, "backup", path)
    content, n = re.subn(label, b"z" + label[1:], backups.read(path)[:-backups.END_BYTES])
    assert n == 1
    with new_broker() as other:
        device = reader(other)
        vibemqctl(other, "restore", backups.write(other.dir, "backup", backups.sealed(content)))
        set_clock(other, 601)
        device.taken("whole")
        line, = waiting(other)
        assert line["state"] == "damaged" and other.logged("has a damaged label")
        vibemqctl(other, "delayed", "cancel", line["id"])
        assert waiting(other) == []


run(given=given)
