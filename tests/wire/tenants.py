#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""tenants.py - a mount point for each user, and commands about an identifier that several tenants use"""
import os

from lib import packet as p
from lib.accounts import ADMINISTRATIVE, BANNED, LET_IN, NOT_AUTHORIZED, change, refusal, try_login
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import run, test
from lib.users import login, resume
from lib.wait import wait_until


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
def text_that_only_resembles_a_placeholder_is_literal(broker):
    outside = broker.client("outside", at=1)
    outside.subscribed("#")
    for mount in ("50%off/", "k%c3%bcche/", "a$user/", "100%cotton/", "5%(net)/", "a/$users/", "{clients}/", "a<user/",
                  "9%x/", "%cö/"):
        broker.settings["listeners"][0]["mount_point"] = mount
        broker.reload()
        broker.client().published("a", b"", 1)
        outside.expect_publish(mount + "a")


@test
def the_start_says_how_to_reach_what_is_stored_below_a_literal_placeholder(broker):
    def restart(is_literal):
        broker.stop()
        broker.settings["listeners"][0]["literal_mount_point"] = is_literal
        return broker.start().logged(r'(\d+) sessions and (\d+) retained .* "%u/".* literal_mount_point: true')

    resume(broker, "bob", 0, "c").published("own", b"x", 1, retain=True)
    assert not restart(False) and not restart(True)
    client = resume(broker, "ann", 0, "c")
    client.subscribed("a", qos=1)
    client.disconnect()
    broker.client().published("a", b"old", 1, retain=True)
    assert restart(False).groups() == ("1", "1")
    assert not restart(True)
    resume(broker, "ann", 1, "c").taken("a", b"old")
    client = broker.client()
    client.subscribed("#")
    client.expect_publish("a", b"old", retain=1)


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


def mounts(broker, command, **arguments):
    return [line.get("mount_point") for line in ask(broker, command, **arguments)]


@test
def flapping_is_counted_and_banned_for_each_mount_point(broker):
    broker.reload(limits={"flapping_count": 3, "flapping_window": "1h", "flapping_ban_time": "1h"})
    for user in "ann", "bob", "eve", "%u":
        login(broker, user, "c").disconnect()
    assert not ask(broker, "flapping")
    assert sorted(mounts(broker, "client", client="c")) == ["%u/", "ann/", "bob/", "eve/"]
    steady = login(broker, "bob", "c")
    for user, at in [("ann", 0), ("%u", 0)] * 2 + [("ann", 1)] * 3:
        login(broker, user, "c", at=at).disconnect()
    wait_until(lambda: mounts(broker, "bans") == ["%u/", "ann/", ""], 30)
    steady.pinged()
    broker.stop()
    broker.start()
    for user, at, code in ("ann", 0, BANNED), ("%u", 0, BANNED), ("ann", 1, BANNED), ("bob", 0, LET_IN):
        assert try_login(broker, user, client_id="c", at=at) == code
    wait_until(lambda: set(mounts(broker, "refused")) == {"%u/", "ann/", None}, 30)
    change(broker, "unban", client="c")
    assert not ask(broker, "bans")


@test
def an_operator_bans_an_identifier_at_one_mount_point_or_at_all(broker):
    ann, bob = login(broker, "ann", "c"), login(broker, "bob", "c")
    for name, mount in ("c", "ann/"), ("c", "eve/"), ("d", "bob/"):
        change(broker, "ban", client=name, mount_point=mount)
    ann.expect_closed(ADMINISTRATIVE)
    bob.pinged()
    assert mounts(broker, "bans", after="client/c", after_mount_point="ann/") == ["eve/", "bob/"]
    assert mounts(broker, "bans", after="client/c") == ["bob/"]
    change(broker, "unban", client="c", mount_point="eve/")
    assert mounts(broker, "bans") == ["ann/", "bob/"]
    change(broker, "ban", client="c")
    bob.expect_closed(ADMINISTRATIVE)
    for command in "ban", "unban":
        assert "at all mount points" in refusal(broker, command, client="c", mount_point="")


run(given=for_test)
