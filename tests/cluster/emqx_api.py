#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""emqx_api.py - the routes of EMQX's REST API in a cluster"""
from lib.accounts import LET_IN, change, try_login
from lib.dead_nodes import Nodes
from lib.emqx import RULES, USERS, add_api, add_user, gives, granted, request, rules
from lib.tap import run, test, within
from lib.wait import wait_until


def for_test(_):
    nodes = Nodes(on_disk=True)
    for node in nodes.nodes:
        add_api(node, allow_anonymous=True)
    return nodes


@test
@within(240)
def a_user_and_its_rules_hold_at_other_nodes_and_after_a_failover(nodes):
    one, two, three = nodes.nodes
    change(one, "role-set", role="open", subscribe="#")
    for name in "ann", "bob":
        add_user(three, name)
        gives(204, two, "PUT", RULES + "/" + name, rules(name, "allow all a", "deny all #"))
    assert one.logged("user=ann was added") and one.logged('role "rules:ann" was added')
    wait_until(lambda: try_login(two, "ann") == LET_IN and granted(two, "ann", "a", "b") == ["a"], 30)

    nodes.crash(one)
    wait_until(lambda: request(three, "PUT", RULES + "/cy", rules("cy"))[0] == 204, 120)
    wait_until(lambda: try_login(three, "bob") == LET_IN, 120)
    assert granted(three, "bob", "a", "b") == ["a"]
    assert gives(200, three, "GET", USERS)["meta"]["count"] == 2


run(given=for_test)
