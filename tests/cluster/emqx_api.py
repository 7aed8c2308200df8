#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""emqx_api.py - the routes of EMQX's REST API in a cluster"""
import contextlib
from concurrent.futures import ThreadPoolExecutor

from lib.accounts import LET_IN, change, try_login
from lib.control import ask
from lib.dead_nodes import Nodes, leave_session
from lib.emqx import RULES, USERS, add_api, add_user, connect, gives, granted, request, rules, send
from lib.tap import config, run, test, within
from lib.wait import wait_until


def for_test(one):
    nodes = Nodes(on_disk=True, **one.config)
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
    assert one.logged("user=ann was added") and one.logged("role=rules:ann was added")
    wait_until(lambda: try_login(two, "ann") == LET_IN and granted(two, "ann", "a", "b") == ["a"], 30)

    nodes.crash(one)
    wait_until(lambda: request(three, "PUT", RULES + "/cy", rules("cy"))[0] == 204, 120)
    wait_until(lambda: try_login(three, "bob") == LET_IN, 120)
    assert granted(three, "bob", "a", "b") == ["a"]
    assert gives(200, three, "GET", USERS)["meta"]["count"] == 2


@test
@within(240)
@config(takeover=False)
def a_client_whose_node_is_down_is_not_reported_as_gone(nodes):
    one, _, three = nodes.nodes
    leave_session(three, "there", 2)
    assert gives(404, one, "DELETE", "clients/nobody")["code"] == "CLIENTID_NOT_FOUND"
    nodes.crash(three)
    wait_until(lambda: all(line["type"] != "error" for line in ask(one, "flapping")), 60)
    assert "node3" in gives(503, one, "DELETE", "clients/there")["message"]
    three.start()
    wait_until(lambda: request(one, "DELETE", "clients/there")[0] == 204, 120)


@test
@within(240)
def another_node_stores_all_lists_of_a_client_that_has_gone(nodes):
    one, _, three = nodes.nodes
    send(connect(three), "POST", RULES, [rules("kiln%d" % n, "deny all #") for n in range(300)]).close()
    wait_until(lambda: all(len(ask(node, "role-list")) == 300 for node in (one, three)), 120)
    assert gives(200, three, "GET", "status?format=json")["node_name"] == "node3"


@test
@within(240)
def a_node_that_returns_from_a_pause_undoes_no_change(nodes):
    one, two, three = nodes.nodes
    change(one, "role-set", role="open", subscribe="#")
    add_user(two, "ann")
    add_user(two, "bob")
    one.freeze()
    for path, body in (USERS + "/ann", {"password": "refused"}), (RULES + "/bob", rules("bob", "allow all #")):
        request(two, "PUT", path, body)
    for path, body in (USERS + "/ann", {"password": "new"}), (RULES + "/bob", rules("bob", "deny all #")):
        wait_until(lambda: request(two, "PUT", path, body)[0] < 300, 120)

    def sets_rules():
        with contextlib.suppress(OSError):      # it starts again if it was failed over
            return request(one, "PUT", RULES + "/ann", rules("ann", "allow all a"))[0] == 204
    with ThreadPoolExecutor(1) as pool:
        early = pool.submit(sets_rules)
        one.thaw()
        wait_until(lambda: early.result() or sets_rules(), 120)
    add_user(one, "last")
    wait_until(lambda: try_login(three, "last") == LET_IN, 120)
    assert try_login(three, "ann", "new") == LET_IN
    assert gives(200, three, "GET", RULES + "/bob") == rules("bob", "deny all #")


@test
@within(240)
def a_node_that_is_cut_off_does_not_say_that_a_client_is_absent(nodes):
    one, two, three = nodes.nodes
    two.client("device")
    gives(200, three, "GET", "clients/device")
    for node in one, two:
        node.freeze()
    wait_until(lambda: request(three, "GET", "status")[0] == 503, 120)
    wait_until(lambda: not any("connected" in peer["code"] for peer in ask(three, "peers", node="node3")), 120)
    for method, path in ("GET", "clients"), ("GET", "clients/device"), ("DELETE", "clients/device"):
        gives(503, three, method, path)
    nodes.crash(one, two)


run(given=for_test)
