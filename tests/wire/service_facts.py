#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""service_facts.py - an HTTP service gets the attributes of a login back, and the subject of a certificate"""
import contextlib
import socket

from lib import packet as p
from lib.accounts import try_login
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.layers import certified, tls
from lib.secure import Authority
from lib.tap import config, reason_codes, run, test
from lib.users import PASSWORD, login, write_users
from lib.wait import wait_until

UNAVAILABLE = 0x88
NOTES = {"class": "rover \"é\"", "issue": 4, "zones": ["a", {"b": None}]}


class Recording(Deciding):
    def __init__(self):
        self.heard = []     # the logins
        super().__init__()

    def answer(self, question):
        if "topic" not in question:
            self.heard.append(question)
        return super().answer(question)


@contextlib.contextmanager
def started(one):
    """Listener 1 verifies certificates, and listener 2 has TLS only. The user "filed" is in a password file."""
    with Authority() as authority, contextlib.closing(Recording()) as service:
        authority.certificate("server")
        broker = with_control(Daemon({"listeners": [
            {"address": "127.0.0.1:0"},
            {"address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM),
             "tls": certified(authority, client_ca=authority.path("ca.pem"))},
            {"address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM), "tls": certified(authority)}]}))
        broker.service, broker.authority, broker.source = service, authority, service.source(**one.config)
        broker.settings["plugins"] = [
            {"name": "auth", "sources": [{"users": write_users(broker, "filed")}, broker.source]}]
        with broker:
            yield broker


def use_topics(client):
    client.published("t", b"", 1)
    client.subscribed("u")
    client.disconnect()


def take_members(questions, name):
    found = [question.get(name) for question in questions]
    questions.clear()
    return found


def name_listener(broker, at):
    return broker.settings["listeners"][at]["address"]


def login_with(broker, certificate, user="ann", at=1):
    client = broker.open(5, at=at)
    client.socket = tls(broker.authority.context(*certificate))(client.socket)
    return client.connected("c", username=user, password=PASSWORD)


@test
def by_default_neither_is_sent(broker):
    broker.authority.certificate("device")
    broker.service.logins["ann"] = {"client_attrs": NOTES}
    use_topics(login_with(broker, ["device"]))
    assert len(broker.service.questions) == 2
    for question in broker.service.heard + broker.service.questions:
        assert not {"client_attrs", "cert_subject", "cert_common_name", "listener"} & set(question), question


@test
@config(send_attributes=True)
def each_question_has_the_attributes_of_its_own_login(broker):
    for notes in NOTES, {"class": "new"}:
        broker.service.logins["ann"] = {"client_attrs": notes}
        login(broker, "ann").disconnect()       # it is not cached
        ann = login(broker, "ann", will=p.Will("w", b""))
        ann.subscribed("s")
        broker.reload()
        broker.service.await_topics("ann", "w", "s", "s", "w")
        use_topics(ann)
        assert take_members(broker.service.questions, "client_attrs") == [notes] * 6
    for user in "bob", "filed":
        use_topics(login(broker, user))
        assert take_members(broker.service.questions, "client_attrs") == [{}] * 2
    assert take_members(broker.service.heard, "client_attrs") == [None] * 5


@test
@config(send_attributes=True)
@reason_codes
def attributes_that_cannot_be_repeated_fail_the_login(broker):
    for notes, reason in ({"a": "x" * 4088}, 0), ({"a": "x" * 4089}, UNAVAILABLE), ("a", UNAVAILABLE), (None, 0):
        broker.service.logins["ann"] = {"client_attrs": notes}
        assert try_login(broker, "ann") == reason
    assert broker.logged("an object of at most 4 KiB")
    del broker.source["http"]["rights_url"]
    broker.write_settings()
    assert "without rights_url" in ask(broker, "reload")[0]["error"]


@test
@config(send_certificate=True)
def the_subject_is_empty_unless_it_was_verified_and_no_cached_login_stands_for_another(broker):
    broker.authority.certificate("device", "7/O=Example")
    broker.authority.certificate("other", "7,O=Example")
    for certificate, at, subject in ((["device"], 1, "O=Example,CN=7"), (["other"], 1, "CN=7\\,O=Example"),
                                     ([], 1, ""), (["device"], 2, "")):
        use_topics(login_with(broker, certificate, at=at))
        asked = broker.service.heard + broker.service.questions
        assert [(one["cert_subject"], one["listener"]) for one in asked] == [(subject, name_listener(broker, at))] * 3
        broker.service.heard.clear()
        broker.service.questions.clear()
    for user in "ann", "filed":     # a cached login, and one of another source
        use_topics(login_with(broker, ["device"], user))
    assert broker.service.heard == []
    assert take_members(broker.service.questions, "cert_subject") == ["O=Example,CN=7"] * 4


@test
@config(send_certificate=True)
def the_common_name_comes_only_from_a_verified_certificate(broker):
    broker.authority.certificate("device", "7, left/O=Example")
    for certificate, at, name in (["device"], 1, "7, left"), ([], 1, ""), (["device"], 2, ""):
        use_topics(login_with(broker, certificate, at=at))
        assert take_members(broker.service.heard, "cert_common_name") == [name]
        assert take_members(broker.service.questions, "cert_common_name") == [name] * 2
    broker.source["http"]["members"] = [{"name": "cert_common_name", "rename": ""},
                                        {"name": "cert_subject", "rename": "cert_common_name"}]
    broker.reload()
    login_with(broker, ["device"])
    assert take_members(broker.service.heard, "cert_common_name") == ["O=Example,CN=7\\, left"]


@test
@config(send_certificate=True)
def an_empty_rename_omits_the_common_name_for_a_strict_service(broker):
    broker.authority.certificate("device", "7/O=Example")
    broker.source["http"]["members"] = [{"name": "cert_common_name", "rename": ""}]
    broker.reload()
    use_topics(login_with(broker, ["device"]))
    asked = broker.service.heard + broker.service.questions
    assert [[name for name in one if name.startswith("cert") or not name] for one in asked] == [["cert_subject"]] * 3


@test
@config(send_attributes=True, send_certificate=True)
@reason_codes
def a_control_question_has_the_facts_of_the_client_that_it_names(broker):
    broker.authority.certificate("device", "7")
    broker.service.logins.update(ann={"client_attrs": {"of": "ann"}}, bob={"client_attrs": {"of": "bob"}})
    login_with(broker, ["device"]).published("t", b"", 1)
    broker.service.denied.add(("bob", "vibemq/probe"))
    bob = login(broker, "bob")
    wait_until(lambda: bob.expect(p.PUBACK, id=bob.publish("bad", b"", 1)) and len(broker.service.topics("c")) > 1, 30)
    assert {(one["username"], one["client_attrs"]["of"], one["cert_subject"], one["listener"])
            for one in broker.service.questions} == {("ann", "ann", "CN=7", name_listener(broker, 1)),
                                                     ("bob", "bob", "", "127.0.0.1:0")}


run(started)
