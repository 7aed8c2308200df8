#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""service_habits.py - what HTTP services expect of the broker for which they were written, and their bad moments"""
import threading
import time

from lib import packet as p
from lib.control import ask
from lib.habits import (DOWN, GO_AUTH, NO, PROXY, answer_topic, await_questions, hears, publish, started, topic_of,
                        topics)
from lib.layers import certified, tls
from lib.secure import Authority
from lib.shelves import counter
from lib.tap import reason_codes, run, test, within
from lib.users import login, resume, take, write_users
from lib.wait import wait_until

UNSPECIFIED, BAD_PASSWORD, DENIED, UNAVAILABLE = 0x80, 0x86, 0x87, 0x88


def attempt(client, **how):
    client.connect("", **how)
    return client.expect(p.CONNACK).reason


# -- logins

def name_team(members):
    return (200, {"result": "allow", "client_attrs": {"team": members["password"]}}) if "password" in members else None


@test
@reason_codes
def an_attribute_keeps_tenants_apart_within_the_mount_point_of_their_listener():
    with started("emqx", name_team, {"mount_point": "m/"}, mount_point_attribute="team") as broker:
        platform = broker.client("platform", username="ann", password="")
        platform.subscribed("#")
        for _ in range(2):      # the second logins could come from the cache
            north, south = (broker.client("c", username="ann", password=team, will=p.Will("will", b""))
                            for team in ("north/", "south"))
            north.subscribed("#")
            publish(south, "door")
            south.drop()
            assert [platform.expect(p.PUBLISH).topic for _ in range(2)] == ["south/door", "south/will"]
            north.expect_quiet()
            north.disconnect()
        assert broker.questions[-1][1]["mountpoint"] == "m/south/" and topics(broker)[-1] == "door"
        for team in ("north/a", "/north", "+/", "$SYS/", "%u/", "a/${team}/", "a\n/",
                     "+", "#", "a+", "$SYS", "$share", "%u", "${team}", "a\n"):
            assert attempt(broker.open(), username="ann", password=team) == UNAVAILABLE, team
        for answer in None, (204, ""):
            broker.decide = lambda _: answer
            assert attempt(broker.open(), username="ann", password="x") == UNAVAILABLE


@test
@reason_codes
def a_prefix_in_an_attribute_is_ignored_only_if_the_operator_says_so():
    for form in "vibemq", "emqx":
        with started(form, name_team) as broker:
            for text in "", "north", "https://example.org/", "/home/ann/", "#/":
                assert attempt(broker.open(), username="ann", password=text) == 0, text
            assert attempt(broker.open(), username="ann", password="north/") == UNAVAILABLE
            assert broker.logged("client_attrs .* mount_point_attribute .* none")
            broker.http["mount_point_attribute"] = "none"
            broker.reload()
            assert attempt(broker.open(), username="ann", password="north/") == 0


@test
@reason_codes
def an_explicit_refusal_counts_for_a_client_with_a_certificate():
    def connect(answer):
        broker.decide = lambda _: answer
        client = broker.open()
        client.socket = tls(authority.context("hall"))(client.socket)
        return attempt(client, username="x", password="secret")

    with Authority() as authority:
        authority.certificate("server")
        authority.certificate("hall", "hall")
        secured = certified(authority, client_ca=authority.path("ca.pem"), identity="cn")
        for form, no, passed in ("emqx", "deny", "ignore"), ("emqx4", "deny", "ignore"), \
                                ("vernemq", {"error": "no"}, "next"):
            with started(form, listener={"tls": secured}) as broker:
                assert broker.logged("at listener .* check_certified: false")
                assert {connect(answer) for answer in (NO, (200, {"result": no}), (404, {"result": no}))} == {DENIED}
                assert {connect(answer) for answer in ((200, {"result": passed}), (400, ""), PROXY, None)} == {0}
                assert connect(DOWN) == UNAVAILABLE
                assert {(one["username"], one["password"]) for _, one in broker.questions} == {("hall", "secret")}
                broker.http["check_certified"] = True
                broker.reload()
                assert {connect(answer) for answer in ((400, ""), PROXY)} == {DENIED}
                assert {connect(answer) for answer in ((200, {"result": passed}), (404, {"result": passed}))} == {0}
                del broker.http["check_certified"]
                for change, answer, reason in (({"mount_point_attribute": "team"}, PROXY, DENIED),
                                               ({"check_certified": False}, NO, 0)):
                    broker.http.update(change)
                    broker.reload()
                    assert connect(answer) == reason
                del broker.http["check_certified"]
                broker.auth["sources"].insert(0, {"users": write_users(broker, "hall")})
                broker.reload()
                assert connect(NO) == 0
        for form in "vibemq", GO_AUTH:
            with started(form, listener={"tls": secured}) as broker:
                assert connect(NO) == 0 and not broker.logged("check_certified")


@test
def a_login_without_password_or_name_is_asked_about_unless_allow_anonymous_is_written():
    for form, missing in ("emqx", ""), ("vernemq", None):
        with started(form) as broker:
            broker.client("a", username="token")
            nameless = broker.client("b")
            assert [(one["username"], one["password"]) for _, one in broker.questions] == [
                ("token", missing), (missing, missing)]
            broker.reload()
            nameless.pinged()
            broker.decide = lambda _: NO
            assert attempt(broker.open()) == DENIED
            for is_allowed in True, False:
                broker.auth["allow_anonymous"] = is_allowed
                broker.reload()
                assert attempt(broker.open()) == (0 if is_allowed else DENIED) and len(broker.questions) == 3
            nameless.expect_closed(DENIED)
    for form in "vibemq", GO_AUTH:
        with started(form) as broker:
            assert [attempt(broker.open(), username="token"), attempt(broker.open())] == [BAD_PASSWORD, DENIED]


@test
def a_denied_will_is_dropped_where_the_other_broker_lets_its_client_in():
    rules = 200, {"result": "allow", "acl": {"sub": ["#"]}}
    for form, reason in ("emqx", 0), ("emqx4", 0), (GO_AUTH, 0), ("vernemq", DENIED), ("vibemq", DENIED):
        with started(form, answer_topic("will", NO)) as broker:
            reader, plug = login(broker, "reader"), broker.open()
            reader.subscribed("#")
            assert attempt(plug, username="plug", password="x", will=p.Will("will", b"")) == reason
            plug.drop()
            if form == "emqx":
                broker.decide = lambda _: rules
                del broker.http["rights_url"]
                broker.reload()
                login(broker, "ruled", will=p.Will("will", b"")).drop()
            reader.expect_quiet()


@test
def a_service_for_another_broker_may_be_slow_and_refuse_with_404():
    with started("emqx", lambda _: time.sleep(2.1) or (404, "")) as broker:
        del broker.http["timeout"]
        broker.reload()
        wait_until(lambda: attempt(broker.open(), username="ann", password="x") == BAD_PASSWORD, 30)


# -- subscriptions

@test
def a_question_has_the_group_where_the_other_broker_sends_it():
    for form, asked in (GO_AUTH, ["$share/g/m/a", "m/a"]), ("vernemq", ["$share/g/a"]), ("emqx", ["a"]):
        with started(form, listener={"mount_point": "m/"}) as broker:
            ann = resume(broker, "ann", 0)
            ann.subscribed("a")
            broker.questions.clear()
            ann.subscribed("$share/g/a")
            ann.unsubscribed("a")
            ann.disconnect()
            resume(broker, "ann", 1)
            wait_until(lambda: topics(broker) == 2 * asked, 10, lambda: topics(broker))
            assert bool(broker.logged("wildcards")) == (form == GO_AUTH)


@test
def a_subscription_that_was_refused_at_a_reload_returns():
    with started("emqx", rights_cache="1s") as broker:
        ann, sender = login(broker, "ann"), login(broker, "sender")
        ann.subscribed("a/#", "end/#")
        broker.decide = answer_topic("a/#", NO)
        broker.reload()
        await_questions(broker, "a/#", 2)
        assert not hears(sender, ann, "a")
        broker.decide = lambda _: None
        wait_until(lambda: hears(sender, ann, "a"), 30)


@test
def with_go_auth_only_a_refusal_withdraws_a_subscription():
    with started(GO_AUTH, rights_cache="1s") as broker:
        ann, sender = login(broker, "ann"), login(broker, "sender")
        ann.subscribed("a/#", "end")
        for answer in DOWN, PROXY:
            broker.decide = answer_topic("a/#", answer)
            await_questions(broker, "a/#", 2)
            assert hears(sender, ann, "a")
        assert broker.logged("so its subscription keeps delivering")
        broker.decide = answer_topic("a/#", NO)
        wait_until(lambda: not hears(sender, ann, "a"), 30)
        broker.decide = lambda _: None
        wait_until(lambda: hears(sender, ann, "a"), 30)


@test
def a_member_that_loses_its_group_leaves_the_jobs_to_others_until_it_is_granted_again():
    with started(GO_AUTH, rights_cache="1s") as broker:
        ann, bob, sender = resume(broker, "ann", 0), login(broker, "sender", "bob"), login(broker, "sender")
        for member in ann, bob:
            member.subscribed("$share/g/job", qos=1)
        broker.decide = answer_topic("$share/g/job", NO)
        wait_until(lambda: broker.logged("subscribe denied: .*client=ann"), 30)
        for _ in range(4):
            publish(sender, "job")
            take(bob, "job")
        bob.disconnect()
        ann.subscribed("end", qos=1)
        broker.decide = lambda _: None
        wait_until(lambda: hears(sender, ann, "job") or time.sleep(0.3), 30)


@test
def rechecks_that_hang_hold_up_no_login_packet_or_message():
    released, hung = threading.Event(), []

    def hang(members):
        if topic_of(members) == "a/#":
            hung.append(members)
            released.wait()

    with started(GO_AUTH, rights_cache="1s", max_connections=4) as broker:
        readers = [login(broker, "ann", str(i)) for i in range(6)]
        for reader in readers:
            reader.subscribed("a/#", qos=1)
        broker.decide = hang
        wait_until(lambda: len(hung) == 2, 30)
        publish(login(broker, "sender"), "a")
        for reader in readers:
            take(reader, "a")
            reader.published("new", b"", 1)
        assert len(hung) == 2
        for reader in readers:
            reader.drop()
        released.set()


# -- outages

@test
@reason_codes
def a_fleet_outlasts_an_outage_and_a_reload_and_then_asks_once_for_each_device():
    for form, failure in ("vibemq", DOWN), (GO_AUTH, PROXY):
        with started(form, rights_cache="0s", max_connections=4) as broker:
            fleet = [login(broker, "device", str(i), 4 + i % 2) for i in range(40)]
            reader, other, answered = login(broker, "reader"), login(broker, "other"), []
            for device in fleet:
                device.published("t", b"", 1)
            reader.subscribed("t/#")
            broker.decide = lambda members: {"t": failure, "new": DOWN}.get(topic_of(members))
            ids = [device.publish("t", b"t", 1) for device in fleet]
            await_questions(broker, "t", len(fleet))
            wait_until(lambda: ask(broker, "health")[0]["health"] == "degraded", 20)
            assert publish(other, "new") == UNSPECIFIED
            broker.reload()
            await_questions(broker, "t", len(fleet))
            broker.decide = lambda members: answered.append(topic_of(members))
            for device, id in zip(fleet, ids):
                device.expect_ack(p.PUBACK, id)
                reader.expect_publish("t", b"t")
            reader.expect_quiet()
            assert answered.count("t") == len(fleet)


@test
def the_message_of_a_client_that_has_gone_outlasts_an_outage_unless_its_will_is_due():
    with started("vibemq", rights_cache="0s") as broker:
        reader = login(broker, "reader")
        fleet = {name: login(broker, name, will=p.Will("will", name.encode())) for name in ("quick", "late", "dead")}
        fleet["plain"] = login(broker, "plain")
        for name, device in fleet.items():
            device.published(name, b"", 0)
        reader.subscribed("#")
        broker.decide, goodbye = lambda _: DOWN, p.disconnect(5, None, None)
        for name, device in fleet.items():
            device.send(p.publish(5, name, b"", 0, None) + (goodbye if name == "quick" else b""))
        await_questions(broker, "late", 1)
        fleet["late"].send(goodbye)
        for device in fleet.values():
            device.socket.close()
        reader.expect_publish("will", b"dead")
        await_questions(broker, "late", 2)
        broker.decide = lambda _: None
        assert {reader.expect(p.PUBLISH).topic for _ in range(3)} == {"quick", "late", "plain"}
        reader.expect_quiet()


@test
@reason_codes
@within(90)
def a_question_is_repeated_a_few_times_and_not_for_ever():
    with started("vibemq", rights_cache="0s") as broker:
        ann = login(broker, "ann")
        for topic in "ab":
            ann.published(topic, b"", 1)
        broker.decide = lambda _: DOWN
        id = ann.publish("a", b"", 1)
        wait_until(lambda: broker.logged("packets of client=ann are refused") or time.sleep(0.5), 60)
        ann.expect(p.PUBACK, id=id, reason=UNSPECIFIED)
        assert publish(ann, "b") == UNSPECIFIED
        assert 2 < topics(broker).count("a") <= 28 and topics(broker).count("b") == 2


@test
@reason_codes
def rights_grace_lets_only_the_last_yes_hold_and_only_for_its_time():
    with started("vibemq", answer_topic("no", NO), rights_cache="0s", rights_grace="1h") as broker:
        ann = login(broker, "ann")
        assert [publish(ann, topic) for topic in ("t", "no")] == [0x10, DENIED]
        broker.decide = lambda _: DOWN
        assert [publish(ann, topic) for topic in ("t", "t", "no", "new")] == [0x10, 0x10, UNSPECIFIED, UNSPECIFIED]
        broker.decide = lambda _: NO
        wait_until(lambda: publish(ann, "t") == DENIED, 30)
        broker.decide, broker.http["rights_grace"] = lambda _: None, "10ms"
        broker.reload()
        ann.published("t", b"", 1)
        broker.decide = lambda _: time.sleep(0.05) or DOWN
        id = ann.publish("t", b"", 1)
        await_questions(broker, "t", 2)
        assert ask(broker, "client", client="ann")[0]["paused_by"] == "rights"
        broker.decide = lambda _: NO
        ann.expect(p.PUBACK, id=id, reason=DENIED)


def expect_no_grace(broker, client):
    """The message waits for the service, which then denies it."""
    before = counter(broker, "auth_rights_repeated_total")
    id = client.publish("t", b"", 1)
    wait_until(lambda: counter(broker, "auth_rights_repeated_total") > before)
    broker.decide = lambda _: NO
    client.expect(p.PUBACK, id=id, reason=DENIED)


@test
@reason_codes
def a_reload_keeps_the_grace_unless_the_source_has_changed():
    with started("vibemq", rights_cache="1h", rights_grace="1h") as broker:
        ann = login(broker, "ann")
        assert [publish(ann, topic) for topic in ("t", "revoked")] == [0x10, 0x10]
        broker.decide = lambda _: NO
        broker.reload()
        assert publish(ann, "revoked") == DENIED
        broker.decide = lambda _: DOWN
        broker.reload()
        assert [publish(ann, topic) for topic in ("revoked", "t")] == [UNSPECIFIED, 0x10]
        broker.http["rights_url"] += "?other"
        broker.reload()
        expect_no_grace(broker, ann)


@test
def a_reload_does_not_extend_the_grace():
    with started("vibemq", rights_cache="0s", rights_grace="1s") as broker:
        ann = login(broker, "ann")
        ann.published("t", b"", 1)
        broker.decide = lambda _: DOWN
        time.sleep(1.1)     # until the grace has passed; longer does no harm
        broker.reload()
        expect_no_grace(broker, ann)


run()
