#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""hidden_outages.py - a stop or an outage of the HTTP service looks final to no client"""
import contextlib

from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.mqtt import Closed
from lib.tap import config, run, test, versions, within
from lib.users import PASSWORD, login, resume, write_users
from lib.wait import wait_until

UNSPECIFIED, BAD_PASSWORD, NOT_AUTHORIZED, UNAVAILABLE = 0x80, 0x86, 0x87, 0x88
KEEP_ALIVE_TIMEOUT, TAKEN_OVER, KICKED, USE_ANOTHER_SERVER = 0x8D, 0x8E, 0x98, 0x9C
OUTAGE_TEXT = "the HTTP service has not said whether this is allowed: try again"     # bridges rely on it


class Failing(Deciding):
    """Also fails for the login of the user "unlucky". For the topics in `cached` it always gives that status."""
    cached = {}

    def answer(self, question):
        answer = (502, {}) if question["username"] == "unlucky" else super().answer(question)
        status = self.cached.get(question.get("topic"))
        return (status, {"result": "allow"}) if status else answer


@contextlib.contextmanager
def started(one):
    """The user admin is a superuser. The user "filed" is in a password file."""
    broker = with_control(Daemon(one.config))
    with contextlib.closing(Failing()) as service:
        broker.service, service.logins["admin"] = service, {"is_superuser": True}
        broker.settings["plugins"] = [{"name": "auth",
                                       "sources": [{"users": write_users(broker, "filed")}, service.source()]}]
        with broker:
            yield broker


def watch(broker):
    watcher = login(broker, "admin")
    watcher.subscribed("#")
    return watcher


def connect(broker, user, version=5, password=PASSWORD, **how):
    client = broker.open(version)
    client.connect(user, username=user, password=password, **how)
    return client


def await_retry(broker, name):
    wait_until(lambda: len(broker.service.topics(name)) >= 2, 20)
    assert ask(broker, "client", client=name)[0]["paused_by"] == "rights"


# -- a stop

@test
def a_stop_only_closes_but_is_logged_as_before(broker):
    ann = login(broker, "ann")
    broker.stop()
    ann.expect_end()
    assert broker.logged(r"disconnected: client=ann .*the broker is stopping \(Server shutting down\)")


@test
def a_drain_only_closes(broker):
    ann = login(broker, "ann")
    ask(broker, "drain")
    ann.expect_end()


@test
@config(server_reference="other.example")
def a_stop_with_a_server_reference_keeps_its_code(broker):
    ann = login(broker, "ann")
    broker.stop()
    assert ann.expect_closed(USE_ANOTHER_SERVER).properties["server_reference"] == "other.example"


@test
def a_step_of_qos_2_that_is_repeated_after_a_reconnect_gets_no_error(broker):
    resume(broker, "ann", 0).published("a", b"", 2, id=7)
    ann = resume(broker, "ann", 1)
    ann.ack(p.PUBREL, 7)
    ann.expect(p.PUBCOMP, id=7, reason=0)
    ann.ack(p.PUBREC, 8)
    ann.expect(p.PUBREL, id=8, reason=0)


@test
def what_is_about_the_client_keeps_its_code(broker):
    connect(broker, "filed", password="wrong").expect_refused(BAD_PASSWORD, 4)
    first, second = login(broker, "ann"), login(broker, "ann")
    first.expect_closed(TAKEN_OVER)
    second.expect(p.PUBACK, id=second.publish("no", b"", 1), reason=NOT_AUTHORIZED)
    second.expect(p.SUBACK, id=second.subscribe("no"), reasons=[NOT_AUTHORIZED])
    ask(broker, "kick", client="ann")
    second.expect_closed(KICKED)


# -- the HTTP service

@test
@versions(4, 5)
def a_login_will_or_subscription_that_cannot_be_checked_only_closes(broker, version):
    ann = login(broker, "ann", version=version)
    broker.service.is_down = True
    connect(broker, "unlucky", version).expect_end()
    connect(broker, "bob", version, will=p.Will("will", b"", 0)).expect_end()
    ann.subscribe("a", "b")
    ann.expect_end()
    assert ask(broker, "counters", counter="vibemq_connects_refused_total")[0]["value"] == 2


@test
@config(limits={"hide_outages": False})
def with_the_option_off_clients_get_the_codes(broker):
    connect(broker, "unlucky").expect_refused(UNAVAILABLE, 3)
    ann = login(broker, "ann")
    broker.service.is_down = True
    refusal = ann.expect(p.PUBACK, id=ann.publish("a", b"", 1), reason=UNSPECIFIED)
    assert refusal.properties["reason_string"] == OUTAGE_TEXT
    assert not broker.logged("hide_outages")


@test
@within(120)
def messages_wait_for_as_long_as_the_service_is_down(broker):
    watcher, ann, new = watch(broker), login(broker, "ann", keep_alive=600), login(broker, "new")
    ann.published("known", b"before", 1)
    watcher.taken("known", b"before")
    broker.service.is_down = True
    broker.reload()     # ends the cached answer
    ids = ann.publish("known", b"1", 1), ann.publish("unknown", b"2", 2), new.publish("first", b"3", 1)
    await_retry(broker, "new")
    wait_until(lambda: any(line.get("cause") == "auth_service" for line in ask(broker, "health")), 30)
    wait_until(lambda: broker.logged("keep waiting, because the HTTP service has failed for 30 s"), 60)
    ann.pinged()
    broker.service.is_down = False
    ann.expect_ack(p.PUBACK, ids[0])
    ann.expect_ack(p.PUBREC, ids[1])
    new.expect_ack(p.PUBACK, ids[2])
    assert [payload for payload in (watcher.expect(p.PUBLISH).payload for _ in ids) if payload != b"3"] == [b"1", b"2"]


@test
def a_client_that_closes_or_falls_silent_while_it_waits_ends_with_its_will(broker):
    watcher = watch(broker)
    closing = login(broker, "closing", will=p.Will("closed", b"", 0))
    silent = login(broker, "silent", will=p.Will("silent", b"", 0), keep_alive=4)
    broker.service.is_down = True
    for client in silent, closing, closing:
        client.publish("a", b"", 1)
    await_retry(broker, "closing")
    closing.drop()
    silent.expect_closed(KEEP_ALIVE_TIMEOUT, timeout=20)
    assert {watcher.expect(p.PUBLISH, timeout=20).topic for _ in range(2)} == {"closed", "silent"}


@test
@config(limits={"max_inflight": 2})
def a_waiting_client_keeps_getting_messages(broker):
    ann, admin = login(broker, "ann"), login(broker, "admin")
    ann.subscribed("live", qos=1)
    broker.service.is_down = True
    id = ann.publish("status", b"", 1)
    for i in range(100):
        admin.published("live", b"%d" % i, 1)
        ann.taken("live", b"%d" % i)
    broker.service.is_down = False
    ann.expect(p.PUBACK, timeout=20, id=id, reason=0x10)


def outlasts_partial_outage(broker):
    ann = login(broker, "ann")
    id = ann.publish("uncached", b"", 1)
    wait_until(lambda: broker.service.topics("ann").count("uncached") >= 9, 60)     # more than a bad topic needs
    broker.service.is_down = False
    ann.expect(p.PUBACK, timeout=20, id=id, reason=0x10)


@test
@within(90)
def a_service_that_answers_only_from_its_cache_is_down(broker):
    ann = login(broker, "ann")
    for topic in "uncached", "cached":
        ann.published(topic, b"", 1)
    broker.service.is_down, broker.service.cached = True, {"cached": 200}
    outlasts_partial_outage(broker)
    assert broker.service.topics("ann").count("cached") > 4


@test
@within(90)
def a_service_that_can_only_say_no_is_down(broker):
    broker.service.is_down, broker.service.cached = True, {"vibemq/probe": 403}
    outlasts_partial_outage(broker)
    assert broker.service.topics("ann").count("vibemq/probe") > 4


@test
@within(90)
def a_service_that_says_yes_only_to_another_user_is_down(broker):
    login(broker, "static").published("of/static", b"", 1)
    broker.service.is_down, broker.service.cached = True, {"of/static": 200}
    outlasts_partial_outage(broker)
    assert len(broker.service.topics("static")) > 4


def gets_the_code_for_a_bad_topic(ann, is_followed=True):
    """A yes for a topic that follows can prove that the service works, before any request is repeated."""
    bad, good = ann.publish("bad", b"", 1), is_followed and ann.publish("good", b"", 1)
    refusal = ann.expect(p.PUBACK, timeout=40, id=bad, reason=UNSPECIFIED)
    assert refusal.properties["reason_string"] == "the HTTP service works, but fails for this topic"
    ann.expect_ack(p.PUBACK, good or ann.publish("good", b"", 1))


@test
@within(90)
def a_topic_that_makes_a_working_service_fail_gets_the_code(broker):
    broker.service.cached = {"vibemq/probe": 403}
    login(broker, "ann", "earlier").published("of/ann", b"", 1)
    for topic in "of/bob/1", "of/bob/2":
        login(broker, "bob").published(topic, b"", 1)
    gets_the_code_for_a_bad_topic(login(broker, "ann"), is_followed=False)
    assert set(broker.service.topics("ann")) == {"bad", "good"} and len(broker.service.topics("earlier")) > 1
    assert not any(line.get("cause") for line in ask(broker, "health"))


@test
@within(90)
def such_a_topic_gets_the_code_also_before_the_service_has_allowed_anything(broker):
    gets_the_code_for_a_bad_topic(login(broker, "ann"))


@test
@within(150)
def a_yes_for_a_later_topic_shows_that_the_service_works(broker):
    """The service denies the probe, and some of the later topics are of no use either."""
    broker.service.cached = {"vibemq/probe": 403}
    watcher, ann = watch(broker), login(broker, "ann")
    bad = [ann.publish("bad", b"", 2), ann.publish("bad", b"", 1), ann.publish("bad/too", b"", 1)]
    denied = ann.publish("no", b"", 1)
    ann.publish("good", b"x", 0)
    for kind, id in zip((p.PUBREC, p.PUBACK, p.PUBACK), bad):
        ann.expect(kind, timeout=90, id=id, reason=UNSPECIFIED)
    ann.expect(p.PUBACK, id=denied, reason=NOT_AUTHORIZED)
    watcher.taken("good", b"x")
    watcher.expect_quiet()


@test
@within(90)
@config(listeners=[{"address": "127.0.0.1:0", "mount_point": "north/"}])
def the_later_topic_may_come_while_the_client_waits_and_has_its_mount_point(broker):
    broker.service.cached = {"vibemq/probe": 403}
    ann = login(broker, "ann")
    bad = ann.publish("bad", b"", 1)
    await_retry(broker, "ann")
    good = ann.publish("good", b"", 1)
    ann.expect(p.PUBACK, timeout=60, id=bad, reason=UNSPECIFIED)
    ann.expect_ack(p.PUBACK, good)
    assert set(broker.service.topics("ann")) <= {"north/bad", "north/good", "vibemq/probe"}


@test
@within(90)
def questions_about_later_topics_decide_nothing_in_an_outage(broker):
    """Without its database, the service fails for one topic, and wrongly denies another."""
    watcher, ann = watch(broker), login(broker, "ann")
    broker.service.is_down, broker.service.cached = True, {"vibemq/probe": 403, "third": 403}
    ids = {topic: ann.publish(topic, b"x", 1) for topic in ("first", "second", "third")}
    wait_until(lambda: (asked := broker.service.topics("ann")).count("first") >= 9 and "third" in asked, 60)
    broker.service.is_down, broker.service.cached = False, {}
    for topic, id in ids.items():
        ann.expect(p.PUBACK, timeout=20, id=id, reason=0)
        watcher.taken(topic, b"x")


def subscribes_in_the_end(broker, *packets):
    """Returns the reasons in the first SUBACK."""
    def has_answer():
        ann = login(broker, "ann")
        ann.send(b"".join(p.subscribe(5, id, *((filter, 0) for filter in filters))
                          for id, filters in enumerate(packets, 1)))
        with contextlib.suppress(Closed):
            return ann.next_but_no_message().reasons
    return wait_until(has_answer, 60)[0]


@test
@within(90)
def a_filter_that_makes_a_working_service_fail_gets_the_code_in_the_end(broker):
    assert subscribes_in_the_end(broker, ["bad", "good"]) == [UNSPECIFIED, 0]


@test
@within(90)
def a_yes_for_a_later_filter_shows_that_the_service_works(broker):
    broker.service.cached = {"vibemq/probe": 403}
    assert subscribes_in_the_end(broker, ["bad", "good"]) == [UNSPECIFIED, 0]


@test
@within(90)
def so_does_a_yes_for_a_filter_of_a_later_packet(broker):
    broker.service.cached = {"vibemq/probe": 403}
    assert subscribes_in_the_end(broker, ["bad"], ["good"]) == [UNSPECIFIED]


run(given=started)
