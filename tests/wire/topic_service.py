#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""topic_service.py - an HTTP service decides on topics: what waits for it, and what its answers mean"""
import contextlib
import os
import time

from lib import packet as p, tiny
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.tap import config, reason_codes, run, test, versions
from lib.users import LASTING, login, resume, roles, take, write, write_users
from lib.wait import wait_until

UNSPECIFIED, NOT_AUTHORIZED, UNAVAILABLE = 0x80, 0x87, 0x88


@contextlib.contextmanager
def started(one):
    """The user admin is a superuser. The user "filed" is in a password file."""
    options = dict(one.config)
    broker = with_control(Daemon({"workers": 2, **options.pop("settings", {})}))
    before, acl = options.pop("before", []), options.pop("acl", None)
    with contextlib.closing(Deciding()) as service:
        broker.service, service.logins["admin"] = service, {"is_superuser": True}
        broker.auth = {"name": "auth", "allow_anonymous": True,
                       "sources": [{"users": write_users(broker, "filed")}, service.source(**options)]}
        if acl is not None:
            broker.auth["acl"] = write(broker, "acl", acl)
        broker.settings["plugins"] = [*before, broker.auth,
                                      {"name": "persist", "path": os.path.join(broker.dir, "journal"),
                                       "file_size": "128KiB"}]
        with broker:
            yield broker


def publish(broker, *topics, **how):
    admin = login(broker, "admin", "")
    for topic in topics:
        admin.published(topic, topic.encode(), 1, **how)
    admin.disconnect()


def refused(client, topic, reason=NOT_AUTHORIZED):
    return client.expect(p.PUBACK, id=client.publish(topic, b"x", 1), reason=reason)


def watcher(broker):
    client = login(broker, "admin", "watcher")
    client.subscribed("#", qos=1)
    return client


def leave_messages(broker, filters, *topics):
    ann = resume(broker, "ann", 0)
    ann.subscribed(*filters, qos=1)
    ann.disconnect()
    publish(broker, *topics)
    broker.service.questions.clear()


def rule(permission, topic):
    return {"permission": permission, "action": "all", "topic": topic}


def why(broker, *words):
    return vibemqctl(broker, "why", *words)


# -- answers

@test
@versions(4, 5)
def the_service_decides_on_each_filter_and_topic(broker, version):
    publish(broker, "no/kept", retain=True)
    ann = login(broker, "ann", version=version)
    ann.expect(p.SUBACK, id=ann.subscribe("no/#", "a/#", qos=1), reasons=[NOT_AUTHORIZED if version == 5 else 0x80, 1])
    ann.expect(p.PUBACK, id=ann.publish("a/no", b"x", 1))
    publish(broker, "a/no")     # a granted subscription reads all of its filter
    take(ann, "a/no")
    assert broker.service.questions[1:] == [
        {"client_id": "ann", "username": "ann", "address": "127.0.0.1", "topic": topic, "action": action, "qos": 1,
         "retain": False} for topic, action in (("a/#", "subscribe"), ("a/no", "publish"))], broker.service.questions


@test
def an_answer_holds_only_for_the_same_question_of_the_same_client_until_a_reload(broker):
    ann, other = login(broker, "ann"), login(broker, "ann", "other")
    for _ in range(2):
        for client in ann, other:
            client.published("t", b"", 0)
            client.published("t", b"", 1)
            client.published("t", b"", 1, retain=True)
            client.subscribed("t", qos=1)
            client.unsubscribed("t")
            refused(client, "no")
    assert broker.service.topics("ann") == broker.service.topics("other") == ["t"] * 4 + ["no"]
    broker.service.denied.add(("ann", "t"))
    broker.reload()
    refused(ann, "t")


@test
@config(rights_cache="100ms")
def an_answer_ends(broker):
    ann = login(broker, "ann")
    ann.published("t", b"", 1)
    broker.service.denied.add(("ann", "t"))
    wait_until(lambda: ann.expect(p.PUBACK, id=ann.publish("t", b"", 1)).reason == NOT_AUTHORIZED)


@test
@config(rights_cache="1s")
def a_revoked_subscription_ends_without_a_reload(broker):
    ann = login(broker, "ann")
    ann.subscribed("a", "b", qos=1)
    broker.service.denied.add(("ann", "a"))
    wait_until(lambda: broker.logged("client=ann.* filter=a.*denies it|denies it.*client=ann"), 60)
    publish(broker, "a", "b")
    take(ann, "b")


@test
@config(rights_cache="0s")
def a_repeated_publish_with_qos_2_is_not_asked_about_again(broker):
    ann = login(broker, "ann")
    for _ in range(2):
        ann.expect_ack(p.PUBREC, ann.publish("t", b"", 2, id=1))
        broker.service.is_down = True
    assert broker.service.topics("ann") == ["t"]


@test
@config(settings={"listeners": [{"address": "127.0.0.1:0", "mount_point": "m/%u/"}],
                  "limits": {"queue_prefix_shared": True}})
def the_service_hears_topics_with_their_mount_point_and_without_alias_or_group(broker):
    ann = login(broker, "ann", will=p.Will("will", b""))
    ann.subscribed("$share/g/a", "$queue/b")
    for topic, reason in ("t", 0x10), ("no", NOT_AUTHORIZED):
        for name, qos in (topic, 0), ("", 1):
            id = ann.publish(name, b"", qos, properties={"topic_alias": 1})
        ann.expect(p.PUBACK, id=id, reason=reason)
    assert broker.service.topics("ann") == ["m/ann/" + topic for topic in ("will", "a", "b", "t", "t", "no", "no")]


@test
def clients_of_other_sources_are_asked_about_too(broker):
    for client in login(broker, "filed"), broker.client("anonymous"):
        refused(client, "no")
        client.published("t", b"", 1)


@test
@config(acl=roles(admin=["a/#"], ann=["a/#"]),
        before=[tiny.section("on_authorize", "first"), tiny.section("on_authorize", "last")])
def the_service_only_narrows(broker):
    for user in "ann", "admin":
        client = login(broker, user)
        for topic in "b", "a/first=deny", "a/last=deny":
            refused(client, topic)
            client.expect(p.SUBACK, id=client.subscribe(topic), reasons=[NOT_AUTHORIZED])
        client.published("no/first=allow", b"", 1)      # which means that no other plugin is asked
    client.published("a/no", b"", 1)
    assert broker.service.questions == []
    refused(login(broker, "ann"), "a/no/last=next")


@test
@config(acl="user ann\ntopic a/x\ntopic no/x\nuser admin\ntopic #\n")
def a_subscription_that_an_acl_file_tolerates_needs_the_service_too(broker):
    ann = login(broker, "ann")
    ann.expect(p.SUBACK, id=ann.subscribe("no/#", "a/#", qos=1), reasons=[NOT_AUTHORIZED, 1])
    publish(broker, "no/x", "a/y", "a/x")
    take(ann, "a/x")


@test
@config(acl=roles(admin=["#"], ann=["a/#"]))
def the_rights_of_a_login_spare_questions_and_only_narrow(broker):
    broker.service.logins["ann"] = {"acl": [{"permission": permission, "action": "all", "topic": topic}
                                            for permission, topic in (("deny", "a/x"), ("allow", "+/no"))]}
    ann = login(broker, "ann")
    for topic in "a/x", "b/no", "a/y/no":
        refused(ann, topic)
    for topic in "a/no", "a/y":
        ann.published(topic, b"", 1)
    assert broker.service.topics("ann") == ["a/y/no", "a/y"]


@test
@config(acl=roles(admin=["#"], ann=["#"]))
def a_login_with_rules_is_no_token_for_its_retained_message_and_will(broker):
    broker.auth["sources"].insert(1, {"jwt": {"secret": write(broker, "key", "k" * 40), "acl_claim": "acl"}})
    broker.reload()
    broker.service.logins["ann"] = {"acl": [rule("allow", "#")]}
    ann = resume(broker, "ann", 0, will=p.Will("will", b"", properties={"will_delay_interval": 600}))
    ann.published("kept", b"x", 1, retain=True)
    ann.drop()
    write(broker, "acl", roles(admin=["#"], ann=["other"]))
    broker.reload()
    watching = watcher(broker)
    login(broker, "ann").pinged()       # the end of the session makes the will due
    publish(broker, "last")
    take(watching, "last")


@test
@config(settings={"listeners": [{"address": "127.0.0.1:0", "mount_point": "m/%u/"}]})
def the_rules_of_a_login_hold_behind_a_mount_point(broker):
    broker.service.logins["ann"] = {"acl": [rule("deny", "no/key"), rule("deny", "m/ann/no/whole"),
                                            rule("allow", "no/#"), rule("deny", "#")]}
    ann = login(broker, "ann")
    for topic in "no/key", "no/whole", "other":
        refused(ann, topic)
    ann.expect(p.SUBACK, id=ann.subscribe("no/+", "no/x", qos=1), reasons=[NOT_AUTHORIZED, 1])
    login(broker, "ann", "other").published("no/x", b"no/x", 1)
    take(ann, "no/x")
    assert broker.service.questions == []


@test
@reason_codes
def a_will_needs_the_service_at_connect_and_after_a_reload(broker):
    watching = watcher(broker)
    for topic, reason in ("no", NOT_AUTHORIZED), ("bad", UNAVAILABLE):
        client = broker.open()
        client.connect(topic, username="ann", password="x", will=p.Will(topic, b""))
        client.expect_refused(reason, None)
    lines = [line for line in ask(broker, "refused") if "why" in line]
    assert len(lines) == 2 and all("HTTP service" in line["why"] for line in lines), lines
    clients = [login(broker, "ann", name, will=p.Will(name, name.encode())) for name in ("a", "b")]
    broker.service.denied.add(("a", "a"))
    broker.reload()
    wait_until(lambda: broker.logged("publish denied: .*client=a "))
    for client in clients:
        client.drop()
    take(watching, "b")


# -- waiting and failing

@test
def only_the_client_waits_and_its_packets_keep_their_order(broker):
    watching, ann = watcher(broker), login(broker, "ann", keep_alive=1)
    ann.published("known", b"known", 1)
    take(watching, "known")
    with broker.service.hanging("slow"):
        ids = [ann.publish(topic, topic.encode(), 1) for topic in ("slow", "known")]
        broker.service.await_topics("ann", "known", "slow")
        for _ in range(4):      # for longer than its keep alive
            ann.pinged()
        login(broker, "bob").published("other", b"other", 1)
        take(watching, "other")
    for id in ids:
        ann.expect_ack(p.PUBACK, id)
    take(watching, "slow", "known")


@test
def no_filter_of_a_subscribe_has_an_effect_before_all_have_their_answers(broker):
    ann = login(broker, "ann")
    with broker.service.hanging("slow"):
        id = ann.subscribe("a", "slow", qos=1)
        ann.publish("a", b"own", 0)
        broker.service.await_topics("ann", "a", "slow")
        publish(broker, "a")
    ann.expect(p.SUBACK, id=id, reasons=[1, 1])
    ann.expect_publish("a", b"own")


@test
def a_message_waits_for_its_answer_although_its_client_has_gone(broker):
    watching, ann = watcher(broker), login(broker, "ann")
    with broker.service.hanging("slow"):
        ann.publish("slow", b"slow", 0)
        broker.service.await_topics("ann", "slow")
        ann.drop()
    take(watching, "slow")


@test
def a_new_connection_waits_for_what_the_former_one_has_left(broker):
    watching, ann = watcher(broker), login(broker, "ann", will=p.Will("will", b"will"))
    with broker.service.hanging("slow"):
        ann.send(p.publish(5, "slow", b"slow", 0, None) + p.disconnect(5, None, None))
        broker.service.await_topics("ann", "will", "slow")
        ann.socket.close()
        again = broker.open()
        again.connect("ann", username="ann", password="x")
        again.publish("next", b"next", 0)
        broker.await_idle()
    again.expect(p.CONNACK, reason=0)
    take(watching, "slow", "next")


@test
def a_new_connection_does_not_wait_for_ever(broker):
    ann = login(broker, "ann")
    with broker.service.hanging("slow"):
        ann.publish("slow", b"", 0)
        broker.service.await_topics("ann", "slow")
        ann.socket.close()
        login(broker, "ann").pinged()


@test
@config(timeout="300ms")
def what_a_client_has_left_behind_waits_for_only_one_timeout(broker):
    watching, ann = watcher(broker), login(broker, "ann", will=p.Will("will", b"will"))
    with broker.service.hanging("slow"):
        ann.send(b"".join(p.publish(5, "slow/%d" % i, b"", 0, None) for i in range(1000)))
        ann.drop()
        take(watching, "will")


@test
def an_answer_from_before_a_reload_is_void(broker):
    ann = login(broker, "ann")
    with broker.service.hanging("slow"):
        id = ann.publish("slow", b"", 1)
        broker.service.await_topics("ann", "slow")
        broker.reload()
    ann.expect_ack(p.PUBACK, id)
    assert broker.service.topics("ann") == ["slow", "slow"]


@test
@config(timeout="500ms")
@reason_codes
def a_failure_allows_nothing_and_is_no_denial(broker):
    watching, ann = watcher(broker), login(broker, "ann")
    old = [login(broker, "ann", str(i), version) for i, version in enumerate((3, 4, 3, 4))]
    assert "HTTP service" in refused(ann, "bad", UNSPECIFIED).properties["reason_string"]
    ann.published("bad", b"", 0)
    ann.expect(p.SUBACK, id=ann.subscribe("bad", "unasked"), reasons=[UNSPECIFIED] * 2)
    with broker.service.hanging("slow"):
        refused(ann, "slow", UNSPECIFIED)
    for i, client in enumerate(old):
        client.publish("bad", b"", 1) if i < 2 else client.subscribe("bad")
        client.expect_end()
    watching.expect_quiet()
    assert broker.service.topics("ann") == ["bad", "bad", "bad", "slow"]


# -- stored subscriptions

@test
def a_queue_waits_for_the_service_also_after_a_restart(broker):
    leave_messages(broker, ["a/#"], "a/1")
    broker.stop()
    broker.service.is_down = True
    broker.start()
    publish(broker, "a/2")
    ann = resume(broker, "ann", 1)
    wait_until(lambda: len(broker.service.topics("ann")) >= 2)
    publish(broker, "a/3")
    ann.expect_quiet()
    assert "queued until the HTTP service has answered" in why(broker, "a/1", "--to", "ann")
    broker.service.is_down = False
    take(ann, "a/1", "a/2", "a/3")


@test
def a_client_that_returns_gets_only_what_a_granted_filter_matches(broker):
    leave_messages(broker, ["a/#", "a/both", "b"], "a/1", "a/both", "b")
    broker.service.denied.add(("ann", "a/#"))
    ann = resume(broker, "ann", 1)
    take(ann, "a/both", "b")
    publish(broker, "a/2", "b")
    take(ann, "b")
    assert "the HTTP service has denied the subscription" in why(broker, "a/1", "--to", "ann")


@test
def to_unsubscribe_frees_no_message_that_the_service_has_not_confirmed(broker):
    leave_messages(broker, ["a", "b"], "a", "b")
    broker.service.is_down = True
    ann = resume(broker, "ann", 1)
    ann.unsubscribed("a")
    ann.disconnect()
    broker.service.is_down = False
    take(resume(broker, "ann", 1), "b")


@test
def what_waits_for_a_filter_that_was_left_is_not_sent_after_a_restart(broker):
    leave_messages(broker, ["a/#", "b"], "b", "b", "a/1")
    broker.service.denied.add(("ann", "a/#"))
    ann = login(broker, "ann", clean=False, session_present=1, properties={**LASTING, "receive_maximum": 1})
    ann.expect_publish("b", b"b", qos=1)
    ann.unsubscribed("a/#")
    ann.drop()
    broker.stop()
    broker.start()
    ann = resume(broker, "ann", 1)
    assert [ann.expect(p.PUBLISH).topic for _ in range(2)] == ["b", "b"]
    ann.expect_quiet()


@test
def a_message_in_flight_is_not_repeated_without_a_filter_but_qos_2_completes(broker):
    ann, admin = resume(broker, "ann", 0), login(broker, "admin")
    ann.subscribed("a", qos=2)
    for qos in 1, 2:
        admin.published("a", b"", qos)
        id = ann.expect(p.PUBLISH).id
    ann.unsubscribed("a")
    ann.drop()
    ann = resume(broker, "ann", 1)
    ann.expect_ack(p.PUBREL, id)
    ann.expect_quiet()


@test
def each_kind_of_filter_keeps_its_queue(broker):
    topics = ["a", "a/b/c", "b//", "/c", "d/x/e/f", "d/x/y", "$x/y", "j/1"]
    leave_messages(broker, ["a/#", "b/+/+", "+/c", "d/+/e/#", "d/x/e", "d/x/y", "$x/+", "$share/g/j/+"], *topics)
    ann = resume(broker, "ann", 1)
    assert sorted(ann.expect(p.PUBLISH).topic for _ in topics) == sorted(topics)


@test
def a_right_that_is_restored_while_the_client_is_away_loses_nothing(broker):
    leave_messages(broker, ["a", "b"], "a", "b")
    broker.service.denied.add(("ann", "a"))
    ann = resume(broker, "ann", 1)
    take(ann, "b")
    ann.disconnect()
    broker.service.denied.clear()
    publish(broker, "a")
    take(resume(broker, "ann", 1), "a")


@test
def a_stored_filter_that_the_next_login_denies_exactly_delivers_nothing(broker):
    http = broker.auth["sources"][1]["http"]
    for has_service in True, False:
        broker.service.logins["ann"] = {"acl": [rule("allow", "#")]}
        login(broker, "ann").disconnect()
        leave_messages(broker, ["#", "b"], "a", "b")
        broker.service.logins["ann"]["acl"].insert(0, rule("deny", "eq #"))
        ann = resume(broker, "ann", 1)
        take(ann, "b")
        publish(broker, "a", "b")
        take(ann, "b")
        if has_service:
            del http["rights_url"]
            broker.reload()


@test
def a_reload_withdraws_a_right_and_another_one_restores_it(broker):
    ann = login(broker, "ann")
    ann.subscribed("a", "b", qos=1)
    broker.service.denied.add(("ann", "a"))
    with broker.service.hanging("a"):
        broker.reload()
        publish(broker, "a", "b")
        ann.expect_quiet()
    take(ann, "b")
    broker.service.denied.clear()
    broker.reload()
    publish(broker, "a")
    take(ann, "a")


@test
@config(rights_cache="0s")
def the_answer_to_a_repeated_subscribe_holds_for_the_subscription(broker):
    ann = login(broker, "ann")
    ann.subscribed("a", "b", qos=1)
    broker.service.denied.add(("ann", "a"))
    ann.expect(p.SUBACK, id=ann.subscribe("a", qos=1), reasons=[NOT_AUTHORIZED])
    publish(broker, "a", "b")
    take(ann, "b")
    broker.service.denied.clear()
    ann.subscribed("a", qos=1)
    publish(broker, "a")
    take(ann, "a")


@test
def a_reload_adds_and_removes_the_service(broker):
    http = broker.auth["sources"][1]["http"]
    ann = login(broker, "ann")
    for has_service in False, True, False:
        http.update(rights_url=http["url"]) if has_service else http.pop("rights_url")
        broker.reload()
        if has_service:
            refused(ann, "no")
        else:
            ann.subscribed("no", "a", qos=1)
        publish(broker, "no", "a")
        take(ann, *["no", "a"][has_service:])


@test
def a_change_of_a_user_causes_no_questions(broker):
    ann = login(broker, "ann")
    ann.subscribed("a", qos=1)
    vibemqctl(broker, "role", "set", "r", "--publish", "x")
    publish(broker, "a")
    take(ann, "a")
    assert broker.service.topics("ann") == ["a"]


@test
def jobs_go_to_the_members_that_the_service_confirms(broker):
    ann, bob = resume(broker, "ann", 0), resume(broker, "bob", 0)
    for client in ann, bob:
        client.subscribed("$share/g/j/#", qos=1)
        client.disconnect()
    jobs = ["j/%d" % i for i in range(6)]
    publish(broker, *jobs[:3])
    broker.service.denied.add(("ann", "j/#"))
    ann = resume(broker, "ann", 1)
    wait_until(lambda: broker.logged("subscribe denied: .*client=ann "))
    bob = resume(broker, "bob", 1)
    publish(broker, *jobs[3:])
    assert sorted(bob.expect(p.PUBLISH).topic for _ in jobs) == jobs
    ann.expect_quiet()


# -- a client that invents topics

@test
@config(rights_cache_size=4, rights_rate=2)
def invented_topics_are_slowed_and_displace_no_answer_of_others(broker):
    ann, bob = login(broker, "ann"), login(broker, "bob")
    bob.published("t", b"", 1)
    for i in range(1000):
        ann.publish(str(i), b"", 0)
    wait_until(lambda: broker.logged("slowed down: client=ann .* rights_rate"))
    bob.published("t", b"", 1)
    assert broker.service.topics("bob") == ["t"] and 20 <= len(broker.service.topics("ann")) < 1000


@test
@config(rights_rate=2)
def a_new_connection_gets_no_new_burst(broker):
    for n in range(10):
        ann = login(broker, "ann")
        for i in range(15):
            ann.publish("%d/%d" % (n, i), b"", 0)
        id = ann.publish("last", b"", 1)
        wait_until(lambda: len(broker.service.topics("ann")) >= 16 * (n + 1) or
                   broker.logged("slowed down: client=ann"))
        if broker.logged("slowed down: client=ann"):
            return
        ann.expect(p.PUBACK, id=id)
    assert False, "160 questions were not slowed"


@test
@config(max_connections=3)
def questions_leave_a_place_for_logins_and_users_take_turns(broker):
    many, bob = [login(broker, "ann", str(i)) for i in range(8)], login(broker, "bob")
    with broker.service.hanging("slow"):
        for client in many:
            client.publish("slow", b"", 1, id=1)
        broker.await_idle()
        bob.publish("t", b"", 1, id=1)
        login(broker, "eve").pinged()
        wait_until(lambda: len(broker.service.questions) == 2)
        for question in broker.service.questions[:2]:     # their places become free
            login(broker, "ann", question["client_id"])
        bob.expect_ack(p.PUBACK, 1)


# -- operators

def verdict(broker):
    return ask(broker, "health")[0]


@test
def a_service_that_keeps_failing_changes_the_verdict_and_client_says_what_waits(broker):
    ann = login(broker, "ann")
    ann.subscribed("a", qos=1)
    broker.service.is_down = True
    broker.reload()
    wait_until(lambda: verdict(broker)["health"] == "degraded", 30)
    line = verdict(broker)
    assert line["cause"] == "auth_service" and "HTTP service at 127.0.0.1" in line["reason"] and line["remedy"], line
    assert "HTTP service" in ask(broker, "client", client="ann")[0]["held"]
    broker.service.is_down = False
    login(broker, "bob").subscribed("t")
    assert verdict(broker)["health"] == "healthy"


@test
@reason_codes
def the_odd_topics_of_one_user_do_not_change_the_verdict(broker):
    clients = [login(broker, "ann", name) for name in "ab"]
    refused(clients[0], "bad", UNSPECIFIED)
    end = time.monotonic() + 3.1        # for as long as an outage has to last
    while time.monotonic() < end:
        for client in clients:
            refused(client, "bad", UNSPECIFIED)
        assert verdict(broker)["health"] == "healthy"
        time.sleep(0.2)
    refused(login(broker, "bob"), "bad", UNSPECIFIED)
    assert verdict(broker)["health"] == "degraded"


@test
def why_and_client_name_the_service(broker):
    ann = login(broker, "ann")
    watcher(broker)
    refused(ann, "no")
    ann.published("t", b"", 1)
    assert any("HTTP service" in line.get("refused_why", "") for line in ask(broker, "client", client="ann"))
    for topic, result in ("no", "refused"), ("new", "delivered only if the HTTP service"), ("t", "sent at once"):
        text = why(broker, topic, "--to", "watcher", "--from", "ann")
        assert "would be " + result in text and ("HTTP service" in text) == (topic != "t"), text
    ann.expect(p.SUBACK, id=ann.subscribe("no"), reasons=[NOT_AUTHORIZED])
    assert "not allowed to subscribe to this topic: the HTTP service" in why(broker, "no", "--to", "ann")


run(started)
