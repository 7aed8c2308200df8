#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""accounts.py - users, roles and bans that are made at one node, and are in force on all"""
import base64
import os
import re
import time

from lib.accounts import ADMINISTRATIVE, BAD_PASSWORD, BANNED, LET_IN, NOT_AUTHORIZED
from lib.accounts import add, change, refusal, try_login, users
from lib.control import Operator, ask, vibemqctl
from lib.pair import Secured
from lib.tap import reason_codes, run, test, within
from lib.users import HASH, PASSWORD, login, roles, write, write_users
from lib.verdicts import await_output
from lib.wait import wait_until

SERVER_UNAVAILABLE = 0x88
TICKET_S = 10
LONG_NAME = "x" * 8000


def for_test(one):
    """There are no replicas and no failover, so a node can start alone."""
    name = one.function.__name__
    cluster = Secured(secured="not_encrypted" not in name, n=3 if "all_nodes" in name else 2, copy=False,
                      behind_proxy=(1, 2) if "cut" in name or "delayed" in name else ())
    for node in cluster.nodes:
        node.settings["plugins"] += [{"name": "auth", "allow_anonymous": True, "all_topics": True,
                                      "users": write_users(node, "ann")},
                                     {"name": "persist", "path": os.path.join(node.dir, "journal")}]
        node.options["join_timeout"] = "1h"
    return cluster


def start_alone(node):
    """It has no seeds, and does not wait for other nodes."""
    node.options.update(seeds=[], join_timeout="100ms")
    node.start()


@test
def a_change_at_any_node_is_in_force_on_all_nodes(cluster):
    change(cluster[1], "role-set", role="r", publish="a")
    add(cluster[1], "eve", roles="r")
    wait_until(lambda: all(users(node) == ["eve"] for node in cluster.nodes), 30)
    eve, other = login(cluster[3], "eve"), cluster[2].client("c")
    change(cluster[2], "user-remove", user="eve")
    eve.expect_closed(NOT_AUTHORIZED)
    change(cluster[3], "ban", client="c")
    other.expect_closed(ADMINISTRATIVE)
    wait_until(lambda: try_login(cluster[1], None, client_id="c") == BANNED, 30)


@test
@reason_codes
def a_node_that_still_lacks_the_users_calls_no_password_wrong(cluster):
    cluster[2].stop()
    add(cluster[1], "eve")
    cluster[1].freeze()
    try:
        cluster[2].start()
        assert [try_login(cluster[2], user) for user in ("eve", "nobody")] == [SERVER_UNAVAILABLE] * 2
    finally:
        cluster[1].thaw()
    wait_until(lambda: cluster[2].status().get("state") == "ready", 30, cluster[2].log)
    assert [try_login(cluster[2], user) for user in ("eve", "nobody")] == [LET_IN, BAD_PASSWORD]


@test
def a_removal_wins_over_a_later_change_at_a_node_that_was_away(cluster):
    for user in "eve", "max":
        add(cluster[1], user)
    wait_until(lambda: users(cluster[2]) == ["eve", "max"], 30)
    cluster[2].stop()
    change(cluster[1], "user-remove", user="eve")
    add(cluster[1], "one")
    cluster[1].stop()
    seeds = cluster[2].options["seeds"]
    start_alone(cluster[2])
    change(cluster[2], "user-roles", user="eve", roles="")
    change(cluster[2], "user-remove", user="max")
    add(cluster[2], "max")
    add(cluster[2], "two")
    eve = login(cluster[2], "eve")
    cluster[1].options["seeds"] = seeds + [cluster[2].options["gossip_addr"]]
    cluster[1].start()
    eve.expect_closed(NOT_AUTHORIZED, timeout=60)
    wait_until(lambda: all(users(node) == ["max", "one", "two"] for node in cluster.nodes), 30)
    assert all(try_login(node, "eve") == BAD_PASSWORD for node in cluster.nodes)


@test
def changes_on_both_sides_of_a_cut_are_merged(cluster):
    add(cluster[1], "eve")
    wait_until(lambda: users(cluster[2]) == ["eve"], 30)
    eve, other = login(cluster[2], "eve"), cluster[1].client("c")
    for proxy in cluster.proxies.values():
        proxy.disconnect()
    change(cluster[1], "user-remove", user="eve")
    add(cluster[2], "max")
    change(cluster[2], "ban", client="c")
    for proxy in cluster.proxies.values():
        proxy.admitting = True
    eve.expect_closed(NOT_AUTHORIZED, timeout=60)
    other.expect_closed(ADMINISTRATIVE, timeout=60)
    wait_until(lambda: all(users(node) == ["max"] for node in cluster.nodes), 30)


@test
def a_node_without_a_journal_has_all_users_when_it_is_ready(cluster):
    cluster[2].stop()
    names = ["%03d" % i + "x" * 8000 for i in range(40)]        # more than a link is given at once
    for name in names:
        add(cluster[1], name)
    cluster[2].settings["plugins"][-2:] = [{"name": "auth"}]
    cluster[2].start()
    wait_until(lambda: cluster[2].logged("broker: ready"), 60, cluster[2].log)
    assert users(cluster[2]) == names and not cluster[2].logged("only clients that TLS identifies")


@test
def a_command_of_two_words_is_found_beside_one_with_its_first_word(cluster):
    assert "--force" in vibemqctl(cluster[1], "cluster", "remove", "--help")
    assert "no such argument" in vibemqctl(cluster[1], "cluster", "frobnicate", status=2)


@test
def nothing_is_sent_over_links_that_are_not_encrypted(cluster):
    reader = cluster[2].client("reader")
    reader.subscribed("#")
    assert "secret_file" in add(cluster[1], "eve")[0]
    writer = login(cluster[1], "eve")
    writer.published("later", b"x", 1, retain=True)      # over the same link
    reader.expect_publish("later", b"x")
    assert not users(cluster[2]) and try_login(cluster[1], "eve") == LET_IN


@test
@within(180)
def the_status_says_when_password_or_acl_files_differ(cluster):
    write_users(cluster[2], "ann", "bob")
    cluster[2].reload()
    assert len({line["password_files"] for line in ask(cluster[1], "status")}) == 2
    await_output(cluster[1], "status", r"warning: the nodes differ in their password files \(.* on node2[;)]")
    assert not re.search("password files|acl files", vibemqctl(cluster[1], "status"))
    cluster[2].settings["plugins"][-2]["acl"] = write(cluster[2], "acl", roles(ann=["#"]))
    cluster[2].reload()
    await_output(cluster[1], "status", "warning: the nodes differ in their ACL files")


@test
def a_new_password_ends_connections_at_another_node_and_the_same_one_does_not(cluster):
    add(cluster[1], "eve")
    wait_until(lambda: users(cluster[2]) == ["eve"], 30)
    eve, ann = login(cluster[2], "eve"), login(cluster[2], "ann")
    for _ in range(2):
        change(cluster[2], "user-passwd", user="eve", password=PASSWORD)
    cluster[2].reload()
    eve.pinged()
    change(cluster[1], "user-passwd", user="eve", password="another")
    eve.expect_closed(NOT_AUTHORIZED)
    ann.pinged()


@test
def a_password_that_another_node_generates_is_in_no_log_or_timeline(cluster):
    password = ask(cluster[1], "user-add", user="eve", generate=True, node="node2")[1]["password"]
    wait_until(lambda: all(try_login(node, "eve", password) == LET_IN for node in cluster.nodes), 30)
    assert not any(password in node.log() + str(ask(node, "timeline")) for node in cluster.nodes)


def link_to(cluster, i):
    """The connection that carries what the other node sends to this one."""
    return next(one for one in reversed(cluster.proxies[i].connections) if not one.ended)


def auth_of(node):
    return next(one for one in node.settings["plugins"] if one["name"] == "auth")


@test
def all_nodes_pass_their_changes_to_the_first_one_and_have_them_at_once(cluster):
    asked = cluster[3]
    for command, arguments in (("role-set", {"role": "r"}), ("user-add", {"user": "eve", "hash": HASH, "roles": "r"}),
                               ("user-passwd", {"user": "eve", "password": "new"}),
                               ("user-roles", {"user": "eve", "roles": ""}),
                               ("user-console", {"user": "eve", "rights": "payloads"}), ("role-remove", {"role": "r"})):
        line, = ask(asked, command, **arguments)
        assert (line["type"], line["node"]) == ("changed", "node1"), line
        assert asked.logged("audit: unix:.*: %s .*: done" % command)
    assert try_login(asked, "eve", "new") == LET_IN and not ask(asked, "role-list")
    assert ask(asked, "user-remove", user="eve", node="node2")[0]["node"] == "node1"
    vibemqctl(asked, "user", "import", write(asked, "rows", "user_id,password\nmax,secret\n"))
    assert try_login(asked, "max") == LET_IN and cluster[1].logged("imports users: 1 were added")


@test
def the_settings_of_the_asked_node_decide_and_no_caller_can_skip_its_checks(cluster):
    auth_of(cluster[1]).update(acl=write(cluster[1], "acl", roles(first=["#"])))
    cluster[1].reload()
    change(cluster[1], "role-set", role="r")
    assert "--all-topics" in refusal(cluster[2], "user-add", user="eve", hash=HASH)
    assert "no role" in refusal(cluster[2], "user-add", user="eve", hash=HASH, roles="first")
    data = base64.b64encode(("1\tann\t%s\n" % HASH).encode()).decode()
    assert "a password file has this user" in refusal(cluster[2], "user-load", data=data, roles="r")
    for more in {}, {"node": "node1"}:
        assert "no argument" in refusal(cluster[2], "user-add", user="eve", hash=HASH, primary_ticket=2 ** 62, **more)
    auth_of(cluster[1]).update(cluster_users=False)
    auth_of(cluster[2]).update(acl=write(cluster[2], "acl", roles(second=["#"])))
    for node in cluster.nodes:
        node.reload()
    add(cluster[2], "eve", roles="second")
    assert users(cluster[1]) == ["eve"]


@test
def new_roles_at_a_delayed_node_do_not_bring_back_the_old_password(cluster):
    add(cluster[2], "eve")
    link, operator = link_to(cluster, 2), Operator(cluster[2])
    link.stop()
    change(cluster[1], "user-passwd", user="eve", password="new")
    operator.send("user-roles", user="eve", roles="")
    wait_until(lambda: cluster[2].logged("user-roles .*: asked"))
    cluster[2].await_idle()
    link.go_on()
    assert operator.rest()[0]["type"] == "changed"
    operator.close()
    assert [try_login(cluster[2], "eve", one) for one in ("new", PASSWORD)] == [LET_IN, BAD_PASSWORD]


@test
def a_frozen_node_does_not_prevent_a_removal(cluster):
    add(cluster[2], "eve")
    eve = login(cluster[2], "eve")
    cluster[1].freeze()
    try:
        assert ask(cluster[2], "user-remove", user="eve")[0]["change"] == "removed"
        eve.expect_closed(NOT_AUTHORIZED)
    finally:
        cluster[1].thaw()
    wait_until(lambda: not users(cluster[1]), 60)


def stop_inside_request(cluster, operator):
    """Asks node2 for a new user. Only a part of what it passes on reaches node1."""
    link = link_to(cluster, 1)
    link.stop_after = len(LONG_NAME) // 2
    operator.send("user-add", user=LONG_NAME, hash=HASH)
    wait_until(lambda: not link.passing.is_set(), 30)
    return link


@test
@within(120)
def a_delayed_request_does_not_bring_back_a_removed_user(cluster):
    operator = Operator(cluster[2])
    link = stop_inside_request(cluster, operator)
    assert operator.rest()[0]["node"] == "node2"
    operator.close()
    change(cluster[2], "user-remove", user=LONG_NAME)
    link.go_on()
    add(cluster[2], "last")
    wait_until(lambda: all(users(node) == ["last"] for node in cluster.nodes), 60)


@test
@within(120)
def a_delayed_request_is_not_run_after_its_ticket_has_expired(cluster):
    operator = Operator(cluster[2])
    link = stop_inside_request(cluster, operator)
    cluster[2].freeze()     # so it cannot cancel the request
    try:
        expired = time.monotonic() + TICKET_S
        wait_until(lambda: time.monotonic() > expired, 2 * TICKET_S)
        link.go_on()
        add(cluster[1], "meanwhile")
    finally:
        cluster[2].thaw()
    assert operator.rest()[0]["node"] == "node2"
    operator.close()
    assert not cluster[1].logged("user=xxx.* was added")


run(for_test)
