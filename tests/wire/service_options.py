#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""service_options.py - check_passwordless and send_group, which change what the HTTP service is asked"""
import contextlib
import shutil

from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.foreign_services import AS_THEIR_BROKERS, ForeignService
from lib.tap import run, test
from lib.users import login, resume, write_users
from lib.wait import wait_until

BAD_PASSWORD, DENIED = 0x86, 0x87
OF_EMQX, OF_VERNEMQ = ("emqx", "emqx4"), ("vernemq", "vernemq-m5")
OF_GO_AUTH = "go-auth-status", "go-auth-text", "go-auth-json"
YES = {"vibemq": "", **dict.fromkeys(OF_EMQX, {"result": "allow"}), **dict.fromkeys(OF_VERNEMQ, {"result": "ok"}),
       **dict(zip(OF_GO_AUTH, ("", "ok", {"ok": True})))}
AS_IN_0_4_0 = {"check_passwordless": False, "send_group": False}


def topic_of(members):
    return members.get("topics", [members])[0].get("topic")


@contextlib.contextmanager
def started(form, listener=None, **options):
    """The service denies filters that begin with "admin/", and allows everything else."""
    def answer(_, members, __):
        return (403, "") if (topic_of(members) or "").startswith("admin/") else (200, YES[form])

    with ForeignService(answer) as service:
        http = {"form": form, "url": service.url + "/login", "rights_url": service.url + "/rights", "timeout": "30s",
                "rights_cache": "1d", **AS_THEIR_BROKERS, **options}
        auth = {"name": "auth", "sources": [{"http": http}]}
        listeners = [{"address": "127.0.0.1:0", **(listener or {})}]
        broker = with_control(Daemon({"plugins": [auth], "listeners": listeners}))
        broker.questions, broker.auth, broker.http = service.questions, auth, http
        with broker:
            yield broker


def attempt(broker, **how):
    client = broker.open()
    client.connect("", **how)
    return client.expect(p.CONNACK).reason


def subscribe(client, topic_filter):
    return client.expect(p.SUBACK, id=client.subscribe(topic_filter)).reasons[0]


def take_topics(broker, n):
    """Waits for n questions about topics, and forgets all questions."""
    def topics():
        return [topic_of(members) for path, members in list(broker.questions) if path == "/rights"]

    wait_until(lambda: len(topics()) >= n, 30, topics)
    found = topics()
    broker.questions.clear()
    return found


@test
def with_the_two_options_only_logins_with_a_name_and_a_password_are_asked_about_as_in_0_4_0():
    for form in YES:
        with started(form, **AS_IN_0_4_0) as broker:
            broker.auth["sources"].insert(0, {"users": write_users(broker, "known")})
            for allowed, nameless in (None, DENIED), (False, DENIED), (True, 0):
                broker.auth.update({} if allowed is None else {"allow_anonymous": allowed})
                broker.reload()
                assert [attempt(broker), attempt(broker, password="x")] == [nameless] * 2, (form, allowed)
                assert [attempt(broker, username=name) for name in ("ann", "known")] == [BAD_PASSWORD] * 2
                assert [attempt(broker, username="ann", password=password) for password in ("", "x")] == [0, 0]
            assert [(path, one["username"], one["password"]) for path, one in broker.questions] == 3 * [
                ("/login", "ann", ""), ("/login", "ann", "x")], (form, broker.questions)


@test
def with_the_two_options_a_group_changes_no_question_as_in_0_4_0():
    for form in YES:
        with started(form, {"mount_point": "m/"}, **AS_IN_0_4_0) as broker:
            asked = 2 * ["m/a"] if form in OF_GO_AUTH else ["m/a"] if form == "vibemq" else ["a"]
            ann = resume(broker, "ann", 0)
            for topic_filter in "$share/g/a", "a", "$share/h/a":
                ann.subscribed(topic_filter)
            assert take_topics(broker, len(asked)) == asked, form
            broker.reload()
            assert take_topics(broker, len(asked)) == asked, form
            ann.disconnect()
            resume(broker, "ann", 1).subscribed("$share/i/a")
            assert take_topics(broker, len(asked)) == asked, form


@test
def without_send_group_a_denial_holds_in_a_group_and_vibemqctl_knows_the_answer():
    for form in "go-auth-status", "vernemq":
        with started(form, send_group=False) as broker:
            guest = login(broker, "guest")
            assert [subscribe(guest, one) for one in ("$share/g/admin/#", "$share/g/a")] == [DENIED, 0]
            for topic_filter, is_allowed in ("$share/h/admin/#", False), ("admin/#", False), ("$share/h/a", True):
                answer = ask(broker, "may-subscribe", filter=topic_filter, client="guest")[0]
                assert answer["allowed"] == is_allowed and not answer.get("service_decides"), answer


@test
def with_send_group_vibemqctl_tells_a_group_from_its_filter():
    with started("vernemq", send_group=True) as broker:
        guest = login(broker, "guest")
        assert [subscribe(guest, one) for one in ("admin/#", "$share/g/admin/#")] == [DENIED, 0]
        answers = [ask(broker, "may-subscribe", filter=group + "admin/#", client="guest")[0]
                   for group in ("", "$share/g/", "$share/h/")]
        assert [(one["allowed"], "service_decides" in one) for one in answers] == [
            (False, False), (True, False), (True, True)], answers


@test
def rechecks_omit_the_group_too():
    with started("go-auth-status", send_group=False, rights_cache="1s") as broker:
        login(broker, "ann").subscribed("$share/g/a")
        assert set(take_topics(broker, 6)) == {"a"}


@test
def a_reload_changes_both_options_for_connected_clients():
    with started("vernemq", check_passwordless=True, send_group=True) as broker:
        guest, nameless = login(broker, "guest"), broker.client("nameless")
        guest.subscribed("$share/g/admin/#")
        assert take_topics(broker, 1) == ["$share/g/admin/#"]
        broker.http.update(AS_IN_0_4_0)
        broker.reload()
        nameless.expect_closed(DENIED)
        assert take_topics(broker, 1) == ["admin/#"]
        wait_until(lambda: broker.logged("subscribe denied: .*client=guest"), 30)
        broker.http["send_group"] = True
        broker.reload()
        wait_until(lambda: "$share/g/admin/#" in take_topics(broker, 1), 30)


@test
def the_forms_concerned_need_each_option():
    def is_refused(key):
        checker = Daemon(broker.settings)
        status = checker.spawn(["--check-config"]).wait_exit()
        assert (status != 0) == bool(checker.logged("write %s: false" % key)), checker.log()
        shutil.rmtree(checker.dir)
        return status != 0

    for form in YES:
        with started(form) as broker:
            for key, forms in ("check_passwordless", OF_EMQX), ("send_group", OF_GO_AUTH):
                del broker.http[key]
                assert is_refused(key) == (form in forms + OF_VERNEMQ), (form, key)
                broker.http[key] = False
                assert not is_refused(key), (form, key)
            del broker.http["rights_url"], broker.http["send_group"]
            assert not is_refused("send_group"), form


run()
