#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""safe_changes.py - a command succeeds only when a PUBACK could be sent"""
import json
from concurrent.futures import ThreadPoolExecutor

from lib.accounts import add, change, users
from lib.cluster import await_hold, retained
from lib.control import Operator, ask, vibemqctl
from lib.dead_nodes import Nodes, leave_session
from lib.tap import config, run, test, within
from lib.wait import wait_until
from lib.web import add_http, fetch

CHANGES = ("publish?topic=new&payload=1&qos=1&retain=true", "retained?filter=old&clear=true", "user-remove?user=eve",
           "role-set?role=r&publish=a", "ban?client=bad", "unban?client=good",
           "kick?client=c&end_session=true&node=node1")


def for_test(one):
    nodes = Nodes(on_disk=True, **one.config)
    add_http(nodes[1])
    for node in nodes.nodes:
        node.settings["plugins"].append({"name": "auth", "allow_anonymous": True, "all_topics": True})
    return nodes


def find_outcome(node, request):
    status, text = fetch(node, "/api/" + request, "POST")
    error, _ = map(json.loads, text.splitlines())
    assert status == 503, (request, status, text)
    return error["outcome"]


@test
@within(240)
@config(first={"takeover_after": "8s"})
def a_node_that_is_cut_off_fails_each_change_and_says_what_it_leaves(nodes):
    one, *others = nodes.nodes
    add(one, "eve")
    change(one, "ban", client="good")
    leave_session(one, "c", qos=1)
    vibemqctl(one, "publish", "old", "--payload", "1", "--retain")
    for node in others:
        node.freeze()
    with ThreadPoolExecutor(len(CHANGES)) as pool:      # most likely before it has noticed
        outcomes = list(pool.map(lambda request: find_outcome(one, request), CHANGES))
    is_made = [bool(ask(one, "retained", filter="new")), not ask(one, "retained", filter="old"), users(one) == []]
    assert outcomes[:3] == ["unknown" if made else "unchanged" for made in is_made], outcomes
    one.await_idle()
    assert one.logged("user-remove.*: " + ("failed in part" if is_made[2] else "refused")), one.log()

    await_hold(one, "fenced")
    assert {find_outcome(one, request) for request in CHANGES} == {"unchanged"}
    assert "nothing was changed: this node is fenced" in vibemqctl(one, "ban", "late", status=1)
    assert not ask(one, "bans", after="client/good")
    vibemqctl(one, "reload")        # what may repair the node still works
    nodes.crash(*nodes.nodes)


@test
@within(180)
def a_change_waits_for_the_replica_and_then_succeeds(nodes):
    one, *others = nodes.nodes
    operator = Operator(one)
    for node in others:
        node.freeze()
    operator.send("publish", topic="t", payload="1", qos=1, retain=True)
    await_hold(one, "replica", "map")
    assert not operator.has_line()
    for node in others:
        node.thaw()
    assert [line["type"] for line in operator.rest()] == ["published"]
    wait_until(lambda: retained(others[0], "t") == b"1", 60)


run(given=for_test)
