# SPDX-License-Identifier: Apache-2.0
"""hooks.py - every hook is called on the right thread, with its arguments, and in the order of the configuration

There is a small plugin for each hook, loaded twice, as "a" and "b".
"""
import re
import signal

from lib import daemon, packet as p
from lib.tap import config, reason_codes, run, test, versions
from lib.tiny import (await_said, clients_everywhere, counted, pair, plugins, said, section, worker_of)
from lib.wait import in_less_than, wait_until, with_enough_time

DENIED, BANNED, NOT_AUTHORIZED = 0x86, 0x8A, 0x87


def asked(broker, hook, client_id):
    """The instances that were asked about a client."""
    return [label for label, _, text in said(broker, hook) if "client=%s " % client_id in text + " "]


# -- on_connect

@test
@config(**pair("on_connect"))
def on_connect_gets_all_fields_of_a_connect(broker):
    broker.client("all", username="me", password="secret", will=p.Will("last/words", b""))
    for label, _, text in said(broker, "on_connect"):
        assert re.fullmatch(r"client=all user=me password=some will=last/words method=none "
                            r"address=127\.0\.0\.1:\d+", text), (label, text)
    assert asked(broker, "on_connect", "all") == ["a", "b"]
    assert "secret" not in broker.log()


@test
@config(**pair("on_connect"))
def on_connect_distinguishes_no_password_from_an_empty_one(broker):
    broker.client("empty", username="me", password="")
    broker.client("none", username="me")
    broker.client("nobody")
    passwords = dict(re.findall(r"client=(\w+) user=\w+ password=(\w+)", broker.log()))
    assert passwords == {"empty": "empty", "none": "none", "nobody": "none"}, passwords


@test
@versions(4, 5)
@config(**pair("on_connect"))
def the_first_plugin_that_decides_on_connect_wins(broker, version):
    for user, reason, who in (("a=next b=next", 0, "ab"), ("a=allow b=deny", 0, "a"), ("b=allow", 0, "ab"),
                              ("a=deny b=allow", DENIED, "a"), ("a=next b=deny", DENIED, "ab")):
        client_id = "c%d" % len(said(broker, "on_connect"))
        client = broker.open(version)
        client.connect(client_id, username=user)
        if reason:
            client.expect_refused(reason, 4)
        else:
            client.expect(p.CONNACK, reason=0)
        assert asked(broker, "on_connect", client_id) == list(who), (user, broker.log())


@test
@versions(4, 5)
@config(**pair("on_connect"))
def a_ticket_can_be_answered_on_another_thread(broker, version):
    for user, reason, who in (("a=later-allow b=deny", 0, "a"), ("a=later-next", 0, "ab"),
                              ("a=later-next b=later-allow", 0, "ab"), ("a=later-next b=later-next", 0, "ab"),
                              ("a=later-deny b=allow", BANNED, "a"), ("a=later-next b=deny", DENIED, "ab"),
                              ("a=later-next b=later-deny", BANNED, "ab")):
        client_id = "c%d" % len(said(broker, "on_connect"))
        client = broker.open(version)
        client.connect(client_id, username=user)
        if reason:
            client.expect_refused(reason, {DENIED: 4, BANNED: 5}[reason])
        else:
            client.expect(p.CONNACK, reason=0)
            client.pinged()
        assert asked(broker, "on_connect", client_id) == list(who), (user, broker.log())
    assert "answers on another thread" in broker.log() and "answers on the same" not in broker.log()


@test
@config(**pair("on_connect"))
def a_second_answer_to_a_ticket_is_ignored(broker):
    for i in range(20):
        broker.client("c%d" % i, username="a=twice").pinged()


@test
@config(**pair("on_connect"))
def packets_after_connect_wait_for_the_decision(broker):
    for client_id in clients_everywhere():
        client = broker.open()
        client.send(p.connect(5, client_id, username="a=later-allow") +
                    p.subscribe(5, 7, (client_id, 1)) + p.publish(5, client_id, b"early", 1, 8))
        client.expect(p.CONNACK, reason=0)
        client.expect(p.SUBACK, id=7, reasons=[1])
        packets = {packet.type: packet for packet in (client.receive(), client.receive())}
        assert packets[p.PUBLISH].payload == b"early" and packets[p.PUBACK].id == 8


@test
@config(**pair("on_connect"))
def an_answer_for_a_client_that_has_gone_is_ignored(broker):
    for i in range(50):
        client = broker.open()
        client.connect("c%d" % i, username="a=later-allow")
        client.drop()
    wait_until(lambda: broker.log().count("answers on another") == 50, 10, "50 answers")
    broker.client("there", username="a=later-allow").pinged()


FORGETFUL = dict(plugins(section("on_connect", "a"), section("on_connect", "b"), section("counts", "c")),
                 limits={"connect_timeout": "1s"})


@test
@config(**FORGETFUL)
def a_client_is_closed_if_its_ticket_is_not_answered(broker):
    client = broker.open()
    client.connect("waits", username="a=pending")
    client.expect_closed()
    broker.reload(limits={"connect_timeout": "1h"})
    broker.client("other").pinged()


def leave_tickets_unanswered(broker, seconds):
    """Starts the broker again, so that it counts and logs only these clients."""
    broker.stop()
    broker.settings["limits"] = {"connect_timeout": "%ds" % seconds}
    broker.start()
    with in_less_than(seconds):
        clients = [broker.open() for _ in range(3)]     # the last one sends nothing, so no plugin is to blame
        for client, user in zip(clients, ("a=next b=pending", "a=later-next b=pending")):
            client.connect("waits", username=user)
        wait_until(lambda: asked(broker, "on_connect", "waits").count("b") == 2, seconds, broker.log)
    for client in clients:
        client.expect_end()


@test
@config(**FORGETFUL)
def unanswered_tickets_are_logged_and_counted(broker):
    with_enough_time(lambda seconds: leave_tickets_unanswered(broker, seconds), 1, 4, 16)
    broker.reload(limits={"connect_timeout": "1h"})
    gone = broker.open()
    gone.connect("gone", username="a=pending")      # the plugin might still have answered
    gone.drop()
    assert broker.logged(r"warn +plugin: b has not answered within limits.connect_timeout: client=waits at 127"), \
        broker.log()
    totals = counted(broker)
    assert totals["vibemq_unanswered_total"] == 2 and totals["vibemq_connect_timeouts_total"] == 3, totals


@test
@config(**pair("on_connect"))
def continue_is_refused_without_an_authentication_method(broker):
    client = broker.open()
    client.connect("c", username="a=continue")
    client.expect_refused(0x80, None)


# -- on_auth

def authenticating(broker, client_id, method, data):
    client = broker.open()
    client.connect(client_id, properties={"authentication_method": method, "authentication_data": data})
    return client


@test
@config(**pair("on_auth"))
def on_auth_is_called_for_the_plugin_that_continued(broker):
    client = authenticating(broker, "c", "tiny-b", b"hello")
    auth = client.expect(p.AUTH, reason=0x18)
    assert auth.properties == {"authentication_method": "tiny-b", "authentication_data": b"b heard hello"}
    for data in (b"b=continue once", b"b=continue twice"):
        client.send(p.auth(0x18, {"authentication_method": "tiny-b", "authentication_data": data}))
        auth = client.expect(p.AUTH, reason=0x18)
        assert auth.properties["authentication_data"] == b"b heard " + data
    client.send(p.auth(0x18, {"authentication_method": "tiny-b", "authentication_data": b"b=allow a=deny"}))
    connack = client.expect(p.CONNACK, reason=0)
    assert connack.properties["authentication_data"] == b"b heard b=allow a=deny"
    assert [(label, text) for label, _, text in said(broker, "on_auth")] == [
        ("b", "client=c method=tiny-b data=" + data)
        for data in ("b=continue once", "b=continue twice", "b=allow a=deny")]


@test
@config(**pair("on_auth"))
def on_auth_can_deny(broker):
    client = authenticating(broker, "c", "tiny-a", b"hello")
    client.expect(p.AUTH, reason=0x18)
    client.send(p.auth(0x18, {"authentication_method": "tiny-a", "authentication_data": b"a=deny"}))
    client.expect_refused(BANNED, None)


@test
@config(**pair("on_auth"))
def an_unknown_authentication_method_is_refused(broker):
    authenticating(broker, "c", "tiny-c", b"hello").expect_refused(0x8C, None)


@test
@versions(4, 5)
@config(**pair("on_connect"))
def a_client_is_disconnected_when_the_time_is_over_that_a_plugin_has_given_it(broker, version):
    broker.client("c", version, username="a=briefly").expect_closed(0xA0)


# -- on_claim

@test
@versions(4, 5)
@config(**pair("on_claim"))
def on_claim_is_asked_on_the_worker_of_the_client(broker, version):
    for client_id in clients_everywhere():
        broker.client(client_id, version).pinged()
        assert [call for call in said(broker, "on_claim") if "client=%s " % client_id in call[2]] == [
            (label, worker_of(client_id), "client=%s mount=none" % client_id) for label in "ab"]


@test
@versions(4, 5)
@config(**pair("on_claim"))
@reason_codes
def a_plugin_that_claims_a_client_decides_later(broker, version):
    for client_id in clients_everywhere():
        broker.client(client_id, version, username="a=allow").pinged()
        assert asked(broker, "on_claim", client_id) == ["a"]
        broker.client(client_id, version, username="a=allow").pinged()
        client = broker.open(version)
        client.connect("other" + client_id, username="b=deny")
        client.expect_refused(0x89, 3)
    wait_until(lambda: len(said(broker, "ended")) == 6, 10, "the end of older and of denied connections")


@test
@config(**plugins(section("on_connect", "users"), section("on_claim", "a")))
def a_session_of_another_user_is_not_claimed(broker):
    broker.client("c", username="a=allow", clean=False, properties={"session_expiry_interval": 100})
    client = broker.open()
    client.connect("c", username="a=allow too")
    client.expect_refused(0x85, None)
    assert len(said(broker, "on_claim")) == 1


@test
@config(**pair("on_claim"))
def a_connection_can_be_taken_over_from_elsewhere(broker):
    """The will is published as if the newer connection were here."""
    reader = broker.client("reader")
    reader.subscribed("will/#")
    for word, expiry_s, delay_s, is_published in (("over", 0, 0, True), ("over", 100, 0, True), ("over", 0, 100, True),
                                                  ("over", 100, 100, False), ("ends", 100, 100, True),
                                                  ("late", 0, 0, False), ("late", 100, 0, False)):
        client = broker.open()
        topic = "will/%s/%d/%d" % (word, expiry_s, delay_s)
        client.connect("c", username="a=" + word, clean=True, properties={"session_expiry_interval": expiry_s},
                       will=p.Will(topic, b"", properties={"will_delay_interval": delay_s}))
        client.expect(p.CONNACK, reason=0)
        client.expect_closed(0x8E)
        if is_published:
            reader.expect_publish(topic, b"")
        client = broker.open()
        client.connect("c", username="a=" + word, clean=False)
        client.expect(p.CONNACK, reason=0, session_present=word != "ends" and expiry_s > 0)
        client.expect_closed(0x8E)
    reader.expect_quiet()


# -- on_authorize

@test
@config(**pair("on_authorize"))
def the_first_plugin_that_decides_on_authorize_wins(broker):
    for client_id in clients_everywhere():
        client = broker.client(client_id)
        for topic, reason in (("x", 0x10), ("x/a=next/b=deny", NOT_AUTHORIZED), ("x/a=allow/b=deny", 0x10),
                              ("x/a=deny/b=allow", NOT_AUTHORIZED)):
            client.publish(topic, b"", 1, id=1)
            client.expect(p.PUBACK, id=1, reason=reason)
        assert [(label, worker) for label, worker, text in said(broker, "on_authorize")
                if "client=%s " % client_id in text] == [
                    (label, worker_of(client_id)) for label in ("a", "b", "a", "b", "a", "a")]


@test
@config(**pair("on_authorize"))
def on_authorize_gets_all_fields_of_a_request(broker):
    client = broker.client("c")
    client.publish("x/a=allow", b"", 2, id=1, retain=True)
    client.expect(p.PUBREC, id=1)
    client.subscribed(("y/+/a=allow", 1))
    client.subscribed("$share/group/z/a=allow")
    client.subscribe("x/a=deny/#", id=9)
    client.expect(p.SUBACK, id=9, reasons=[NOT_AUTHORIZED])
    await_said(broker, "on_authorize", [("a", worker_of("c"), "client=c may " + what) for what in (
        "publish x/a=allow qos=2 retain=1", "subscribe y/+/a=allow qos=1 retain=0",
        "subscribe z/a=allow qos=0 retain=0", "subscribe x/a=deny/# qos=0 retain=0")])


@test
@config(**pair("on_authorize"))
def a_granted_qos_0_applies_if_the_same_filter_after_it_is_denied(broker):
    client, topic = broker.client("c"), "x/a=below-2"
    client.subscribed((topic, 1))
    client.send(p.subscribe(5, 9, (topic, 0), (topic, 2)))
    client.expect(p.SUBACK, id=9, reasons=[0, NOT_AUTHORIZED])
    broker.client("writer").published(topic, b"x", 1)
    client.expect(p.PUBLISH, topic=topic, qos=0)


@test
@config(**pair("on_authorize"))
def an_invalid_verdict_denies(broker):
    client = broker.client("c")
    for word in ("pending", "continue"):
        client.publish("x/a=" + word, b"", 1, id=1)
        client.expect(p.PUBACK, id=1, reason=NOT_AUTHORIZED)
        client.subscribe("y/a=" + word, id=2)
        client.expect(p.SUBACK, id=2, reasons=[NOT_AUTHORIZED])
    assert broker.logged("plugin: a: on_authorize returned 4 instead of a decision, so access was denied"), broker.log()


@test
@config(**pair("on_authorize"))
def a_will_is_authorized_when_its_client_connects(broker):
    client = broker.open()
    client.connect("c", will=p.Will("x/a=deny", b""))
    client.expect_refused(NOT_AUTHORIZED, None)


# -- on_rewrite

@test
@config(**pair("on_rewrite"))
def on_rewrite_is_called_in_order(broker):
    reader = broker.client("reader")
    reader.subscribed("#")
    for client_id in clients_everywhere():
        writer = broker.client(client_id)
        writer.published("rewrite/x", b"said", 1, retain=True)
        reader.expect_publish("rewrite/x/a/b", b"said")
        writer.published("other", b"as it is", 1)
        reader.expect_publish("other", b"as it is")
        assert [call for call in said(broker, "on_rewrite") if "client=" + client_id in call[2]] == [
            (label, worker_of(client_id), "%s of client=%s" % (topic, client_id))
            for label, topic in (("a", "rewrite/x"), ("b", "rewrite/x/a"), ("a", "other"), ("b", "other"))]
    late = broker.client("late")
    late.subscribed("#")
    late.expect_publish("rewrite/x/a/b", b"said", retain=1)
    late.expect_quiet()


@test
@config(**pair("on_rewrite"))
def a_will_is_rewritten_too(broker):
    reader = broker.client("reader")
    reader.subscribed("#")
    broker.client("c", will=p.Will("rewrite/will", b"gone")).drop()
    reader.expect_publish("rewrite/will/a/b", b"gone")


@test
@config(**pair("on_rewrite"))
def an_invalid_rewritten_topic_is_refused(broker):
    client = broker.client("c")
    client.subscribed("#")
    client.publish("rewrite/b=spoil", b"", 1, id=1, retain=True)
    client.expect(p.PUBACK, id=1, reason=0x90)
    client.expect_quiet()


# -- on_started, on_stopping, on_reload

@test
@config(**pair("on_started"))
def on_started_is_called_before_clients_are_accepted(broker):
    await_said(broker, "on_started", [("a", 0, "workers=3"), ("b", 0, "workers=3")])
    assert re.search(r"(?s)a on_started.*b on_started.*listening on.*ready", broker.log()), broker.log()


@test
@config(**plugins(section("on_stopping", "a"), section("on_client_offline", "b"), section("on_stopping", "c")))
def on_stopping_is_called_when_the_clients_are_disconnected(broker):
    clients = [broker.client(client_id) for client_id in clients_everywhere()]
    broker.stop()
    for client in clients:
        client.expect_end()
    await_said(broker, "on_stopping", [("a", 0, "word=none"), ("c", 0, "word=none")])
    assert len(said(broker, "on_client_offline")) == 3
    assert broker.log().rindex("on_client_offline worker") < broker.log().index("on_stopping worker")


@test
@config(**pair("on_choose_node"))
def the_first_plugin_with_an_answer_chooses_the_node(broker):
    await_said(broker, "chosen", [(label, 0, "none=0 second=2 first=1") for label in "ab"])
    assert ("b", 0, "a=allow b=deny") not in said(broker, "on_choose_node"), broker.log()


@test
@config(**dict(pair("on_clients_closed"), workers=1))
def on_clients_closed_finds_the_sessions_that_are_left(broker):
    broker.client("gone")
    broker.client("stays", properties={"session_expiry_interval": 100})
    broker.stop()
    await_said(broker, "on_clients_closed", [(label, 0, "client=stays mount=none") for label in "ab"])


@test
@config(**plugins(section("on_started", "a"), section("on_stopping", "b"), section("on_reload", "c")))
def plugins_start_in_order_and_end_in_reverse(broker):
    broker.stop()
    await_said(broker, "init", [(label, 0, "word=none") for label in "abc"])
    await_said(broker, "exit", [(label, 0, "word=none") for label in "cba"])


@test
@config(**plugins(section("on_stopping", "a", word="hold"), section("on_stopping", "b", word="leave")))
def invoked_functions_return_before_exit(broker):
    broker.stop()
    assert sorted(said(broker, "last word")) == [("a", 0, "hold"), ("b", 0, "leave")]
    assert broker.log().rindex("last word") < broker.log().index("b exit"), broker.log()


@test
@config(**plugins(section("on_stopping", "a", word="done"), section("on_stopping", "b", word="timer")))
def a_plugin_that_is_done_at_once_does_not_end_the_broker_before_others_are(broker):
    broker.stop()
    assert said(broker, "last word") == [("b", 0, "timer")], broker.log()


@test
@config(**plugins(section("busy", "a"), section("on_rewrite", "b"), section("on_client_offline", "c")))
def no_hook_runs_during_exit(broker):
    for i in range(100):
        broker.client("c%d" % i)
    broker.stop()
    log = broker.log()
    assert sorted(said(broker, "finished")) == [("a", worker, "everything") for worker in (1, 2)], log[-2000:]
    assert log.rindex("a finished worker") < log.index("c exit worker"), log[-2000:]
    for hook in ("b on_rewrite", "c on_client_offline"):
        assert log.rindex(hook + " worker") < log.index("c exit worker"), log[-2000:]


@test
@config(**plugins(section("busy", "a", word="ask")))
def calls_that_control_makes_while_the_broker_ends_return_before_exit(broker):
    broker.stop()
    log = broker.log()
    assert log.rindex(" answered worker") < log.index("a exit worker"), log[-2000:]


@test
@config(**pair("on_reload", word="old"))
def on_reload_gets_the_section_of_its_instance(broker):
    for i, plugin in enumerate(broker.settings["plugins"]):
        plugin["word"] = "new%d" % i
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    await_said(broker, "on_reload", [("a", 0, "label=a word=new0"), ("b", 0, "label=b word=new1")])
    assert not broker.logged("needs a restart")


@test
@config(**pair("on_reload", word="old"))
def a_wrong_section_stops_the_reload_of_all_plugins(broker):
    broker.settings["plugins"][0]["word"] = "new"
    broker.settings["plugins"][1]["wrod"] = "new"
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged("reload failed"), 5, "the reload to fail")
    assert broker.logged(r'reload failed.*unknown key "wrod", did you mean "word"'), broker.log()
    assert not said(broker, "on_reload")


@test
@config(**pair("on_reload", word="old"))
def a_section_without_a_name_stops_the_reload_of_all_plugins(broker):
    del broker.settings["plugins"][1]["name"]
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged("reload failed"), 5, "the reload to fail")
    assert broker.logged(r"reload failed.*a plugin needs a name"), broker.log()
    assert not said(broker, "on_reload")


@test
@config(**pair("on_reload"))
def a_new_plugin_needs_a_restart(broker):
    broker.settings["plugins"].append(section("on_started", "c"))
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged("plugins \\(c is new\\)"), 5, "the log to say so")
    assert len(said(broker, "on_reload")) == 2


# -- on_client_online, on_client_offline

ONLINE_AND_OFFLINE = plugins(section("on_client_online", "a"), section("on_client_offline", "b"),
                             section("on_client_online", "c"), section("on_client_offline", "d"))


@test
@versions(3, 4, 5)
@config(**ONLINE_AND_OFFLINE)
def on_client_online_gets_the_client(broker, version):
    for client_id in clients_everywhere():
        client = broker.client(client_id, version, username="me", clean=True)
        client.pinged()
        calls = [call for call in said(broker, "on_client_online") if "client=" + client_id in call[2]]
        assert [call[:2] for call in calls] == [("a", worker_of(client_id)), ("c", worker_of(client_id))]
        assert all(re.fullmatch(r"client=%s user=me protocol=%d clean=1 address=127\.0\.0\.1:%d" % (
            client_id, version, client.socket.getsockname()[1]), call[2]) for call in calls), calls


@test
@config(**ONLINE_AND_OFFLINE)
def on_client_offline_gets_the_reason(broker):
    def offline(client_id, reason):
        wait_until(lambda: asked(broker, "on_client_offline", client_id) == ["b", "d"], 10, "two calls")
        assert [call for call in said(broker, "on_client_offline") if "client=" + client_id in call[2]] == [
            (label, worker_of(client_id), "client=%s reason=0x%02x" % (client_id, reason)) for label in "bd"]

    broker.client("said-goodbye").disconnect()
    offline("said-goodbye", 0)
    broker.client("was-lost").drop()
    offline("was-lost", 0)
    broker.client("went-wrong").connect("went-wrong")
    offline("went-wrong", 0x82)


@test
@config(**ONLINE_AND_OFFLINE)
def at_a_takeover_offline_comes_before_online(broker):
    first = broker.client("c")
    broker.client("c").pinged()
    first.expect_closed(0x8E)
    assert re.findall(r"(on_client_\w+) worker=\d+: client=c.*?(reason=\w+|$)", broker.log(), re.M) == [
        ("on_client_online", ""), ("on_client_online", ""), ("on_client_offline", "reason=0x8e"),
        ("on_client_offline", "reason=0x8e"), ("on_client_online", ""), ("on_client_online", "")]


@test
@config(**ONLINE_AND_OFFLINE)
def a_refused_client_is_never_online(broker):
    client = broker.open()
    client.connect("c", properties={"authentication_method": "none"})
    client.expect_refused(0x8C, None)
    client = broker.open()
    client.drop()
    broker.client("other").pinged()
    assert not asked(broker, "on_client_online", "c") and not said(broker, "on_client_offline")


@test
@config(**plugins(section("on_client_online", "a", word="news/online"),
                  section("on_client_offline", "b", word="news/offline")))
def a_notification_can_publish_to_its_own_client(broker):
    lasting = {"clean": False, "properties": {"session_expiry_interval": 60}}
    witness = broker.client("witness")
    witness.subscribed("news/#")
    for client_id in clients_everywhere():
        client = broker.client(client_id, **lasting)
        client.subscribed("news/#", qos=1)
        witness.expect_publish("news/online", client_id.encode())
        client.drop()
        witness.expect_publish("news/offline", client_id.encode())
        client = broker.client(client_id, session_present=1, **lasting)
        news = [client.receive(), client.receive()]
        assert [n.payload for n in news] == [client_id.encode()] * 2, news
        assert {n.topic for n in news} == {"news/online", "news/offline"}
        witness.expect_publish("news/online", client_id.encode())
        client.unsubscribed("news/#")
    taken = broker.client("taken")
    taken.subscribed("news/#", qos=1)
    broker.client("taken").pinged()
    taken.expect_closed(0x8E)


# -- on_filter_changed, on_group_changed, on_retained_changed

@test
@config(**pair("on_filter_changed"))
def on_filter_changed_is_called_when_interest_begins_and_ends(broker):
    def seen(*expected):
        await_said(broker, "on_filter_changed", [(label, 0, text) for text in expected for label in "ab"])

    first, second = (broker.client(client_id) for client_id in clients_everywhere()[1:])
    first.subscribed("x/+")
    seen("x/+ is wanted")
    second.subscribed("x/+")
    first.unsubscribed("x/+")
    second.subscribed("$share/group/y")
    seen("x/+ is wanted", "y is wanted")
    second.drop()
    wait_until(lambda: len(said(broker, "on_filter_changed")) == 8, 5, "the end of two filters")
    assert sorted(said(broker, "on_filter_changed")[4:]) == [
        (label, 0, text) for label in "ab" for text in ("x/+ is not wanted", "y is not wanted")]


@test
@config(**plugins(section("echo", "a", word="of/a"), section("on_filter_changed", "b"),
                  section("echo", "c", word="of/c")))
def on_filter_changed_is_called_for_sinks_of_plugins(broker):
    await_said(broker, "on_filter_changed", [("b", 0, "of/a is wanted"), ("b", 0, "of/c is wanted")])


@test
@config(**pair("on_group_changed"))
def on_group_changed_is_called_when_a_member_comes_or_goes(broker):
    def seen(*expected):
        await_said(broker, "on_group_changed", [
            (label, 0, "$share/g/x has " + text) for text in expected for label in "ab"])

    client = broker.client("c", properties={"session_expiry_interval": 60})
    client.subscribed("x")
    client.subscribed("$share/g/x")
    seen("1 and 0")
    client.disconnect()
    seen("1 and 0", "0 and 1")


@test
@config(**pair("on_retained_changed"))
def on_retained_changed_gets_the_new_message(broker):
    for client_id in clients_everywhere():
        client = broker.client(client_id)
        client.published("x", b"four", 1, retain=True)
        client.published("x", b"more", 1)
        client.published("x", b"", 1, retain=True)
        assert said(broker, "on_retained_changed")[-4:] == [
            (label, worker_of(client_id), "x has %d bytes" % size) for size in (4, 0) for label in "ab"]
    assert len(said(broker, "on_retained_changed")) == 12


# -- sinks

def take(reader):
    packet = reader.expect(p.PUBLISH, qos=1)
    reader.ack(p.PUBACK, packet.id)
    return packet.topic, packet.payload


@test
@config(**dict(plugins(section("echo", "a", word="in/#"), section("echo", "b", word="in/+")), workers=1))
def a_sink_can_publish_during_a_delivery(broker):
    readers = [broker.client("reader%d" % i) for i in range(5)]
    for i, reader in enumerate(readers):
        reader.subscribed("in/x", qos=1)
        if i % 2:
            reader.subscribed("echo/#", qos=1)
    writer = broker.client("writer")
    for n in range(20):
        word = b"%d" % n
        writer.published("in/x", word, 1)
        for i, reader in enumerate(readers):
            wanted = ["in/x"] + (["echo/in/x"] * 2 if i % 2 else [])
            got = [take(reader) for _ in wanted]
            assert sorted(got) == sorted((topic, word) for topic in wanted), (i, got)
    for reader in readers:
        reader.expect_quiet()


run(given=daemon.for_test)
