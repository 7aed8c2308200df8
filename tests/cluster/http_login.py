#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_login.py - a login at one node counts at all, as a load balancer needs it"""
import os

from lib.accounts import add, add_operator, change
from lib.control import ask
from lib.pair import Secured
from lib.tap import run, test
from lib.users import PASSWORD
from lib.wait import wait_until
from lib.web import call, is_logged_in, log_in


def given(one):
    cluster = Secured(secured=True, n=2, copy=False, behind_proxy=(1, 2) if "cut" in one.function.__name__ else ())
    for node in cluster.nodes:
        node.settings["plugins"] += [{"name": "auth", "allow_anonymous": True},
                                     {"name": "persist", "path": os.path.join(node.dir, "journal")},
                                     {"name": "http", "address": "127.0.0.1:0", "require_login": True}]
    return cluster


@test
def a_login_counts_and_ends_at_every_node_and_outlasts_a_restart(cluster):
    add_operator(cluster[1], "anna", "change")
    wait_until(lambda: any("console" in line for line in ask(cluster[2], "user-list")), 30)
    first = log_in(cluster[2], "anna")
    wait_until(lambda: is_logged_in(cluster[1], first), 30)
    _, answer = call(cluster[1], "user-console", {"user": "anna", "rights": ["payloads"], "node": "node2"}, first)
    assert 'needs the right "payloads"' in answer["error"]
    assert call(cluster[1], "/logout", {}, first)[0] == 200
    wait_until(lambda: not is_logged_in(cluster[2], first), 30)
    second = log_in(cluster[2], "anna")
    cluster[2].stop()
    cluster[2].start()
    wait_until(lambda: cluster[2].status().get("state") == "ready", 60, cluster[2].log)
    assert is_logged_in(cluster[2], second) and not is_logged_in(cluster[2], first)
    change(cluster[1], "user-remove", user="anna")
    wait_until(lambda: not is_logged_in(cluster[2], second), 30)


@test
def the_right_payloads_is_checked_at_the_asked_node_and_passed_on(cluster):
    add_operator(cluster[2], "anna", "change")
    add_operator(cluster[2], "boss", "change,payloads")
    add(cluster[2], "eve")
    request = {"user": "eve", "rights": ["payloads"]}
    _, answer = call(cluster[2], "user-console", request, log_in(cluster[2], "anna"))
    assert 'needs the right "payloads"' in answer["error"]
    status, answer = call(cluster[2], "user-console", request, log_in(cluster[2], "boss"))
    assert status == 200 and cluster[2].logged("audit: .*boss.* at .*user-console.*: done"), answer
    assert ask(cluster[1], "user-list", user="eve")[0]["console"] == "payloads"


@test
def a_password_that_its_user_has_changed_counts_at_every_node(cluster):
    add_operator(cluster[1], "anna")
    old = log_in(cluster[1], "anna")
    wait_until(lambda: is_logged_in(cluster[2], old), 30)
    status, answer = call(cluster[2], "/password", {"old_password": PASSWORD, "password": "new"}, old)
    assert status == 200, answer
    wait_until(lambda: is_logged_in(cluster[1], answer["token"]), 30)
    assert not is_logged_in(cluster[1], old) and log_in(cluster[1], "anna", "new")


@test
def a_new_password_behind_a_cut_brings_back_no_right_that_was_taken_away(cluster):
    add_operator(cluster[1], "anna", "change")
    token = log_in(cluster[1], "anna")
    wait_until(lambda: is_logged_in(cluster[2], token), 30)
    for proxy in cluster.proxies.values():
        proxy.disconnect()
    change(cluster[1], "user-console", user="anna", rights="read")
    assert call(cluster[2], "/password", {"old_password": PASSWORD, "password": "new"}, token)[0] == 200
    for proxy in cluster.proxies.values():
        proxy.admitting = True
    wait_until(lambda: len({ask(node, "user-list")[0]["console"] for node in cluster.nodes}) == 1, 60)
    assert ask(cluster[1], "user-list")[0]["console"] == "read"


@test
def a_node_that_still_lacks_the_users_calls_no_login_wrong(cluster):
    cluster[2].stop()
    cluster[2].options["join_timeout"] = "1h"
    add_operator(cluster[1], "anna")
    token = log_in(cluster[1], "anna")
    cluster[1].freeze()
    try:
        cluster[2].start()
        assert call(cluster[2], "/login", {"user": "anna", "password": PASSWORD})[0] == 503
        assert call(cluster[2], "status", token=token)[0] == 503
    finally:
        cluster[1].thaw()
    wait_until(lambda: cluster[2].status().get("state") == "ready", 60, cluster[2].log)
    assert is_logged_in(cluster[2], token)


run(given)
