#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""publish_guards.py - the hook on_publish gives a client no more than its rights and its mount point allow"""
from lib import packet as p
from lib.control import ask
from lib.hooked import calls, given, hooked, reading, refused, with_service
from lib.tap import config, run, test
from lib.users import Guarded, login, roles

INVALID_CHANGE, NOT_AUTHORIZED = 0x83, 0x87


@test
@config(listeners=[{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "north/"}])
def a_new_topic_stays_below_the_mount_point(broker):
    reader, ann = reading(broker.client("reader")), broker.client("ann", at=1)
    for topic in b"t", b"south/t", b"north/", b"north", b"north/$SYS/t":
        refused(ann, "t", b"a=topic:" + topic, INVALID_CHANGE)
    ann.published("t", b"a=topic:north/u", 1)
    reader.taken("north/u", b"a=topic:north/u")
    broker.client("bob", at=1, will=p.Will("w", b"a=topic:w")).drop()
    reader.expect_quiet()
    assert calls(broker) == ["ann north/t client"] * 6 + ["bob north/w client will"]


@test
@config(own=True)
def the_old_and_the_new_topic_are_authorized():
    with hooked(Guarded(roles(admin=["#"], ann=["ann/#"]))) as broker:
        reader, ann = reading(login(broker, "admin")), login(broker, "ann")
        refused(ann, "bob/t", b"a=topic:ann/t", NOT_AUTHORIZED)
        assert calls(broker) == []
        refused(ann, "ann/t", b"a=topic:bob/t", NOT_AUTHORIZED)
        ann.published("ann/t", b"a=topic:ann/u", 1)
        reader.taken("ann/u", b"a=topic:ann/u")
        login(broker, "ann", "other", will=p.Will("ann/w", b"a=topic:bob/w")).drop()
        reader.expect_quiet()
        assert broker.logged("a will is discarded, because .*client=other topic=bob/w")
        assert not broker.logged("is listed after")


@test
@config(own=True)
def a_message_that_a_plugin_makes_retained_needs_the_right_for_that():
    with with_service() as (broker, service, reader):
        service.logins["ann"] = {"acl": [{"permission": "deny", "action": "publish", "topic": "t", "retain": True},
                                         {"permission": "allow", "action": "publish", "topic": "#"}]}
        ann = login(broker, "ann")
        refused(ann, "t", b"a=retain", NOT_AUTHORIZED)
        for topic, payload in ("t", b"a=allow"), ("u", b"a=retain"):
            ann.published(topic, payload, 1)
            reader.taken(topic, payload)
        assert [line["topic"] for line in ask(broker, "retained")] == ["u"]


run(given=given)
