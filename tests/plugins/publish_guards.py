#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""publish_guards.py - the hook on_publish gives a client no more than its rights and its mount point allow

Nor does it change what an acknowledgement promises.
"""
import contextlib
import os
import pathlib

from lib import packet as p
from lib.control import ask
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.hooked import calls, given, hooked, reading, refused, with_service
from lib.tap import config, reason_codes, run, test
from lib.tiny import section
from lib.users import Guarded, login, resume, roles
from lib.wait import wait_until

INVALID_CHANGE, NOT_AUTHORIZED, QUOTA_EXCEEDED = 0x83, 0x87, 0x97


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


@test
@config(own=True)
@reason_codes
def a_message_whose_commit_fails_is_not_acknowledged():
    broker = Daemon()
    journal = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [section("journal", "journal", word=journal)]
    with hooked(broker):
        backend = resume(broker, "backend", 0)
        backend.subscribed("kept", qos=1)
        backend.disconnect()
        meter, old = broker.client("meter"), broker.client("old", 4)
        meter.published("kept", b"all before is safe", 1)
        pathlib.Path(journal + ".slow").touch()
        ids = [meter.publish(*one, 1) for one in (("kept", b"unchanged"), ("t", b"a=topic:kept"), ("t", b"a=retain"))]
        old.publish("kept", b"a=payload:new", 1)
        meter.pinged()
        old.pinged()
        pathlib.Path(journal + ".stalled").touch()
        os.remove(journal + ".slow")
        for id in ids:
            meter.expect(p.PUBACK, id=id, reason=QUOTA_EXCEEDED)
        old.expect_end()
        assert len(calls(broker)) == 5
        os.remove(journal + ".stalled")


def wait_for_the_disk(*plugins):
    broker = Daemon()
    journal = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [section("journal", "journal", word=journal), *plugins]
    with hooked(broker):
        backend = resume(broker, "backend", 0)
        backend.subscribed("kept", qos=1)
        meter, probe = login(broker, "meter"), login(broker, "probe")
        open(journal + ".full", "w", encoding="utf-8").close()
        wait_until(lambda: probe.published("probe", b"x", retain=True) or any(
            line.get("cause") == "disk_full" for line in ask(broker, "health")), 20)
        ids = [meter.publish("t", b"a=topic:kept a=user:a", qos) for qos in (1, 2)]
        wait_until(lambda: ask(broker, "client", client="meter")[0].get("paused_by") == "disk_full", 20)
        os.remove(journal + ".full")
        meter.expect_ack(p.PUBACK, ids[0])
        meter.expect_ack(p.PUBREC, ids[1])
        for _ in ids:
            backend.expect_publish("kept", b"a=topic:kept a=user:a", properties={"user_property": [("by", "a")]})
        assert [one for one in calls(broker) if "meter" in one] == ["meter t client"] * 2


@test
@config(own=True)
def a_message_that_waits_for_the_disk_is_asked_about_once():
    wait_for_the_disk()


@test
@config(own=True)
def a_message_that_waits_for_the_rights_service_and_then_the_disk_is_asked_about_once():
    with contextlib.closing(Deciding()) as service:
        wait_for_the_disk({"name": "auth", "sources": [service.source(cache="0s")]})


run(given=given)
