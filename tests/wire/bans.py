#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""bans.py - bans, clients that connect again and again, and their last connections; all without the plugin auth"""
import os
import re

from lib import packet as p
from lib.accounts import ADMINISTRATIVE, BANNED, LET_IN, change, refusal, try_login
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import run, test
from lib.users import login
from lib.wait import wait_until


def for_test(_):
    broker = with_control(Daemon())
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    return broker


def flap(broker, client_id, n):
    for _ in range(n):
        broker.client(client_id).disconnect()


@test
def a_ban_disconnects_without_the_will_and_refuses_until_unban(broker):
    for whom in {"client": "c"}, {"user": "eve"}, {"address": "127.0.0.0/9"}, {"address": "::ffff:127.0.0.1"}:
        victim = login(broker, "eve", "c", will=p.Will("will", b"gone", retain=True))
        assert not change(broker, "ban", **whom)
        victim.expect_closed(ADMINISTRATIVE)
        assert try_login(broker, "eve", client_id="c") == BANNED
        old = broker.open(4)
        old.connect("c", username="eve")
        old.expect_refused(BANNED, 5)
        assert try_login(broker, "max", client_id="d") == (BANNED if "address" in whom else LET_IN)
        change(broker, "unban", **whom)
        assert not ask(broker, "bans") and not ask(broker, "retained")
    assert try_login(broker, "eve", client_id="c") == LET_IN


@test
def bans_of_others_concern_nobody_and_survive_a_crash(broker):
    client = login(broker, "eve", "c")
    for address in "127.128.0.0/9", "127.0.0.2", "2001:DB8:0::/32", "::/0":
        change(broker, "ban", address=address)
    change(broker, "ban", user="c")
    vibemqctl(broker, "ban", "eve", "--for", "7d", "--reason", 'floods "a/#"')
    client.pinged()
    broker.kill()
    broker.start()
    bans = ask(broker, "bans")
    assert [ban["name"] for ban in bans] == ["127.0.0.2", "127.128.0.0/9", "2001:db8::/32", "::/0", "eve", "c"]
    assert bans[4]["reason"] == 'floods "a/#"' and 600000 < bans[4]["left_s"] <= 604800 and "left_s" not in bans[5]
    assert try_login(broker, "eve", client_id="c") == LET_IN and try_login(broker, None, client_id="eve") == BANNED


@test
def a_ban_ends_by_itself_and_is_forgotten(broker):
    broker.reload(limits={"max_registry_entries": 1})
    change(broker, "ban", **{"client": "c", "for": "50ms"})
    wait_until(lambda: ask(broker, "ban", client="d")[0]["type"] == "changed", 30)
    assert try_login(broker, None, client_id="c") == LET_IN


@test
def mistakes_are_refused(broker):
    for arguments, advice in (({}, "exactly one"), ({"client": "c", "user": "u"}, "exactly one"),
                              ({"client": ""}, "not empty"), ({"address": "10.0.0.1/8"}, "ends with zeros"),
                              ({"address": "10.0.0.1:80"}, "without a port"), ({"address": "10.0.0.0/"}, "network"),
                              ({"address": ""}, "network"), ({"client": "c", "for": "5"}, "unit"),
                              ({"client": "c", "for": "0s"}, "unit"), ({"client": "c", "reason": "a\nb"}, "one line")):
        assert advice in refusal(broker, "ban", **arguments), arguments
    assert "no such ban" in refusal(broker, "unban", client="c") and not ask(broker, "bans")


@test
def clients_are_listed_and_kicked_by_user_and_address(broker):
    clients = {name: login(broker, user, name) for name, user in (("a", "eve"), ("b", "eve"), ("c", "max"))}

    def names(command, **arguments):
        return sorted(line["client"] for line in ask(broker, command, **arguments))

    assert names("clients", user="e*") == ["a", "b"] and names("clients", address="127.0.0.0/8") == ["a", "b", "c"]
    assert not names("kick", address="10.0.0.0/8") and not names("kick", client="c", user="eve")
    assert "address" in refusal(broker, "kick", address="everybody")
    assert names("kick", user="eve") == ["a", "b"]
    for name in "ab":
        clients[name].expect_closed(ADMINISTRATIVE)
    assert names("kick", address="127.0.0.1") == ["c"]


@test
def a_client_without_a_session_has_its_last_connections(broker):
    flap(broker, "c", 6)
    client = login(broker, "eve", "c")
    change(broker, "ban", client="c")
    client.expect_closed(ADMINISTRATIVE)
    assert try_login(broker, None, client_id="c") == BANNED
    lines = ask(broker, "client", client="c")
    ended = [line for line in lines if "lasted_s" in line]
    assert len(ended) == 5 and ended[0]["user"] == "eve" and "banned" in ended[0]["why"], lines
    assert [line["why"] for line in lines if line not in ended] == ["its client identifier is banned"]
    broker.reload(limits={"max_recent_clients": 2})
    for i in range(40):
        flap(broker, "other%d" % i, 1)
    assert sum(len(ask(broker, "client", client="other%d" % i)) for i in range(40)) <= 2


@test
def a_flapping_client_is_named_once_and_listed(broker):
    broker.reload(limits={"flapping_count": 3, "flapping_window": "1h"})
    flap(broker, "calm", 2)
    flap(broker, "c", 7)
    assert [(line["client"], line["connects"]) for line in ask(broker, "flapping")] == [("c", 7)]
    assert [line["client"] for line in ask(broker, "top") if line["type"] == "flapping"] == ["c"]
    assert re.findall(r"client=(\S+) has connected \d+ times", broker.log()) == ["c"] and not ask(broker, "bans")


@test
def a_flapping_client_or_address_is_banned_if_that_is_asked_for(broker):
    for by_address, whom in (False, {"client": "c"}), (True, {"address": "127.0.0.1"}):
        broker.reload(limits={"flapping_count": 3, "flapping_window": "1h", "flapping_ban_time": "1h",
                              "flapping_by_address": by_address})
        for i in range(3):
            flap(broker, "c%d" % i if by_address else "c", 1)
        wait_until(lambda: ask(broker, "bans"), 30)
        ban, = ask(broker, "bans")
        assert {ban["kind"]: ban["name"]} == whom and ban["automatic"]
        assert try_login(broker, None, client_id="c") == BANNED
        change(broker, "unban", **whom)


@test
def a_name_that_is_hardly_meant_causes_a_warning(broker):
    for name, why in ("c\r", "carriage return"), ("\ufeffc", "byte order mark"), ("c ", "space"), ("c*", "wildcard"):
        for kind in "client", "user":
            assert why in change(broker, "ban", **{kind: name})[0]
            assert not change(broker, "unban", **{kind: name})
    assert not change(broker, "ban", client="Küche 1")


run(for_test)
