#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""tenants.py - a mount point for each user, and commands about an identifier that several tenants use"""
import os

from lib import packet as p
from lib.accounts import ADMINISTRATIVE, LET_IN, NOT_AUTHORIZED, refusal, try_login
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import run, test
from lib.users import login, resume


def for_test(_):
    local = {"address": "127.0.0.1:0"}
    broker = with_control(Daemon({"listeners": [dict(local, mount_point="%u/"), local],
                                  "limits": {"max_connect_size": "1MiB"}}))
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    return broker


@test
def messages_and_wills_stay_in_the_tree_of_their_user(broker):
    outside, ann = broker.client("c", at=1), login(broker, "ann", "c")
    outside.subscribed("#")
    ann.subscribed("#")
    for user in "bob", "%u", "ann ", "ann":
        client = login(broker, user, "d", will=p.Will("state", user.encode()))
        client.published("door", user.encode(), 1)
        outside.expect_publish(user + "/door", user.encode())
        client.socket.close()
        outside.expect_publish(user + "/state", user.encode())
    ann.expect_publish("door", b"ann")
    ann.expect_publish("state", b"ann")
    ann.expect_quiet()


@test
def a_name_that_could_leave_its_tree_is_refused(broker):
    for user in None, "", "ann/door", "/", "+", "#", "a+", "$SYS", "$share", "a\n":
        assert try_login(broker, user) == NOT_AUTHORIZED, user
    assert try_login(broker, "jürgen@example.org") == LET_IN
    client = broker.open()
    client.connect("c", username="ann", will=p.Will("x" * 65532, b""))
    client.expect(p.CONNACK, reason=0x90)


@test
def each_tenant_finds_its_own_session_after_a_restart(broker):
    for user in "ann", "bob":
        client = resume(broker, user, 0, "c")
        client.subscribed("#", qos=1)
        client.disconnect()
    broker.stop()
    broker.start()
    for user in "ann", "bob":
        login(broker, user).published("a", user.encode(), 1)
        resume(broker, user, 1, "c").taken("a", user.encode())


@test
def a_kick_hits_one_tenant(broker):
    clients = {user + "/": login(broker, user, "c") for user in ("eve", "ann", "bob")}
    clients[None], other = broker.client("c", at=1), login(broker, "ann", "d")
    assert "several mount points" in refusal(broker, "kick", client="c", end_session=True)
    for mount, words in (("bob/", ["--mount-point", "bob/"]), (None, ["--mount-point", ""]),
                         ("ann/", ["--user", "ann"]), ("eve/", [])):
        assert {line.get("mount_point") for line in ask(broker, "clients", client="c")} == set(clients)
        vibemqctl(broker, "kick", "c", "--end-session", *words)
        clients.pop(mount).expect_closed(ADMINISTRATIVE)
    other.pinged()


run(given=for_test)
