#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""emqx_api.py - the routes of emqx_api answer as in a release, and the rules that it has stored keep their meaning"""
import json
import lzma
import os
import pathlib
import tempfile

from lib import backups, packet as p
from lib.accounts import change
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.emqx import RULES, USERS, add_api, add_user, basic, gives, granted, request, rules, token
from lib.tap import run
from lib.users import PASSWORD, login
from released.archives import restore
from released.releases import RECORD, for_releases, path
from released.steps import assert_listed

# Archives have these lists, so they do not change. Each has the filters of FILTERS that its user may subscribe to.
FILTERS = "a/1", "a/key", "own/closed", "other", "$SYS/x"
LISTS = [
    (rules("closed", "deny all a/key", "allow all a/#", "allow subscribe own/${username}", "deny all #"),
     ["a/1", "own/closed"]),
    (rules("open", "deny all a/key", "allow publish up/${clientid}"), ["a/1", "own/closed", "other"]),
    (rules("nothing", "deny all #"), []),
    (rules("p,q%", "allow subscribe other", "deny all #"), ["other"]),
]
EARLY = rules("early", "allow all a/1", "deny all #")     # it is stored before its user exists

ANN, ORDER = {"user_id": "ann", "password": PASSWORD}, {"topic": "orders/1", "payload": "AP8=", "qos": 1}
REQUESTS = [
    ("GET", "authentication"), ("POST", "login", {"username": "admin", "password": token("admin")}, ""),
    ("POST", "login", {"username": "admin", "password": "wrong"}, ""), ("GET", "clients", None, basic("admin", "x")),
    ("POST", USERS, ANN), ("POST", USERS, ANN), ("POST", USERS, {"user_id": "bob"}),
    ("POST", USERS, ANN, basic("reader")), ("PUT", USERS + "/ann", {"password": "x", "is_superuser": True}),
    ("GET", USERS + "/ann"), ("GET", USERS + "?page=1&limit=1"),
    ("POST", RULES, [rules("ann", "allow all a")]), ("POST", RULES, [rules("ann")]),
    ("PUT", RULES + "/ann", rules("ann", "deny all a/key", "allow publish a/#", "deny all #")),
    ("GET", RULES + "/ann"), ("DELETE", RULES + "/ann"), ("GET", RULES + "/ann"),
    ("DELETE", USERS + "/ann"), ("DELETE", USERS + "/ann"),
    ("POST", "publish", {**ORDER, "payload_encoding": "base64", "retain": False}),
    ("POST", "publish", {**ORDER, "topic": "nobody"}), ("GET", "clients"),
    ("GET", "clients?username=lamp&clientid=lamp&ip_address=127.0.0.1&conn_state=connected"),
    ("GET", "clients?conn_state=disconnected"), ("GET", "clients/lamp"), ("DELETE", "clients/lamp"),
    ("GET", "clients/nobody"), ("GET", "unknown"),
]
VARYING = "id", "message", "port", "connected_at", "node"   # of these members, only the type counts


def new_broker(folder=None):
    persist = [{"name": "persist", "path": os.path.join(folder, "node"), "file_size": "64KiB"}] if folder else []
    listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "a/"}]
    return add_api(with_control(Daemon({"listeners": listeners, "plugins": persist})))


def make_roles(broker):
    change(broker, "role-set", role="open", subscribe="#")
    change(broker, "role-set", role="super", subscribe="$SYS/#")


def fill(broker):
    make_roles(broker)
    add_user(broker, "chief", is_superuser=True)
    for one, _ in LISTS:
        add_user(broker, one["username"])
    gives(204, broker, "POST", RULES, [EARLY, *(one for one, _ in LISTS)])


def check(broker):
    assert {line["role"] for line in ask(broker, "role-list", role="rules:*")} == {
        "rules:closed", "rules:open", "rules:nothing", "rules:p%2Cq%25", "rules:early"}
    add_user(broker, "early")
    for one, expected in *LISTS, (EARLY, ["a/1"]):
        assert gives(200, broker, "GET", RULES + "/" + one["username"].replace("%", "%25")) == one
        assert granted(broker, one["username"], *FILTERS) == expected, one
    assert gives(200, broker, "GET", USERS + "/chief")["is_superuser"] and granted(broker, "chief", "$SYS/x")
    # The roles are marked as coming from emqx_api: they grant nothing at a mount point, and tolerate a will.
    mounted = login(broker, "closed", at=1)
    mounted.expect(p.SUBACK, id=mounted.subscribe("1"), reasons=[0x87])
    login(broker, "closed", will=p.Will("other", b"")).disconnect()
    gives(204, broker, "DELETE", RULES + "/closed")
    assert granted(broker, "closed", "other")


def write_rules(folder):
    with new_broker(folder) as broker:
        fill(broker)
        broker.kill()


@for_releases("rules.tar.xz")
def the_rules_in_a_journal_keep_their_meaning(folder, release):
    restore(release, "rules.tar.xz", folder, write_rules)
    with new_broker(folder) as broker:
        check(broker)


@for_releases("rules-backup.xz")
def the_rules_in_a_backup_keep_their_meaning(folder, release):
    archive, plain = pathlib.Path(path(release, "rules-backup.xz")), pathlib.Path(folder, "backup")
    if RECORD:
        with new_broker() as broker:
            fill(broker)
            vibemqctl(broker, "backup", str(plain))
        archive.write_bytes(lzma.compress(plain.read_bytes()))
    plain.write_bytes(lzma.decompress(archive.read_bytes()))
    with new_broker() as broker:
        backups.summary(broker, "restore", str(plain))
        check(broker)


def flatten(value, where=""):
    """Yields a line for each value in an answer, and for the length of each list."""
    if isinstance(value, dict):
        for name, member in value.items():
            yield from flatten(type(member).__name__ if name in VARYING else member, where + "." + name)
    elif isinstance(value, list):
        yield "%s has %d" % (where, len(value))
        for i, item in enumerate(value):
            yield from flatten(item, "%s[%d]" % (where, i))
    else:
        yield "%s = %s" % (where, json.dumps(value.decode() if isinstance(value, bytes) else value))


@for_releases("emqx-answers.txt")
def each_route_answers_with_the_same_status_and_members(_, release):
    record, found = pathlib.Path(path(release, "emqx-answers.txt")), []
    with new_broker() as broker:
        make_roles(broker)
        add_user(broker, "lamp")
        lamp = login(broker, "lamp")
        lamp.subscribed("orders/#")
        assert gives(200, broker, "GET", "status", credentials="").endswith(b"emqx is running")
        for i, one in enumerate(REQUESTS):
            status, answer = request(broker, *one)
            found += ["%d %s %s: %d %s" % (i, *one[:2], status, line) for line in flatten(answer)]
        lamp.expect_publish("orders/1", b"\0\xff")
    if RECORD:
        record.write_text("\n".join(found) + "\n", encoding="utf-8")
    released = set(record.read_text(encoding="utf-8").splitlines())
    assert len(released) > len(REQUESTS)
    assert_listed("emqx-answers.txt", released - set(found))


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
