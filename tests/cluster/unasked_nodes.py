#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""unasked_nodes.py - a command that reads or changes sessions fails if a node with sessions was not asked"""
import json

from lib.cluster import await_whole
from lib.control import ask, vibemqctl
from lib.dead_nodes import Nodes, connect, find_session, leave_session, publish, take
from lib.tap import config, run, test, within
from lib.wait import wait_until
from lib.web import add_http, call

GROUP = "$share/pool/jobs"


def crash_and_await(nodes, node):
    """Commands go to a dead node until the others have noticed its death."""
    nodes.crash(node)
    wait_until(lambda: {line["node"] for line in ask(nodes[1], "flapping") if line["type"] == "error"} == set(), 60)


def errors(lines):
    return [(line["node"], line.get("code")) for line in lines if line["type"] == "error"]


@test
@within(180)
@config(on_disk=True, takeover=False)
def each_such_command_fails_while_a_dead_node_has_sessions(nodes):
    leave_session(nodes[1], "there", 2)     # so node1 remembers a connection
    leave_session(nodes[3], "there", 2)
    publish(nodes[3], b"kept")
    crash_and_await(nodes, nodes[3])
    for command, arguments in (("queue-purge", {"queue": "there"}),
                               ("queue-purge", {"queue": GROUP}),
                               ("kick", {"client": "there", "end_session": True}),
                               ("kick", {"client": "th*", "away": "1s", "end_session": True}),
                               ("kick", {"user": "ann", "end_session": True}),
                               ("kick", {"client": GROUP, "end_session": True}),
                               ("delayed", {}), ("clients", {}), ("client", {"client": "there"}), ("find", {}),
                               ("subscriptions", {}), ("groups", {}), ("queues", {}), ("dead-letters", {}),
                               ("queue-show", {"queue": "there"}), ("why", {"topic": "a", "to": "there"}),
                               ("delayed-cancel", {"filter": "#"}),
                               ("dead-letters-discard", {"of": GROUP}),
                               ("dead-letters-resend", {"of": GROUP})):
        assert errors(ask(nodes[1], command, **arguments)) == [("node3", "unavailable")], (command, arguments)
    assert "node3: this node is down" in vibemqctl(nodes[1], "queue", "purge", "there", status=1)
    assert ask(nodes[1], "queue-purge", queue="there", node="node2") == []
    assert [code for _, code in errors(ask(nodes[1], "kick"))] == [None, None]      # the request is wrong
    nodes[3].start()
    await_whole(nodes.nodes)
    take(find_session(nodes[3], "there"), b"kept")
    assert ask(nodes[1], "queue-purge", queue="nobody") == []


@test
@within(180)
@config(on_disk=True, takeover=False)
def a_command_that_has_found_its_one_session_succeeds_beside_a_dead_node(nodes):
    leave_session(nodes[2], "first", 2)
    leave_session(nodes[2], "second", 2)
    publish(nodes[2], b"purged")
    online = connect(nodes[2], "online")
    nodes.crash(nodes[3])
    assert [line["type"] for line in ask(nodes[1], "kick", client="online")] == ["kicked"]
    online.drop()
    wait_until(lambda: nodes[1].status()["hold"] == nodes[2].status()["hold"] == "none"
               and "node3" not in nodes[1].map().replicas("node1") | nodes[2].map().replicas("node2"), 60)
    assert [line.get("purged") for line in ask(nodes[1], "queue-purge", queue="first")] == [1]
    assert [line["type"] for line in ask(nodes[1], "kick", client="second", end_session=True)] == ["kicked"]


@test
@within(180)
@config(on_disk=True)
def a_purge_that_succeeds_during_a_failover_has_purged(nodes):
    leave_session(nodes[3], "there", 2)
    publish(nodes[3], b"purged")
    nodes.crash(nodes[3])
    wait_until(lambda: not errors(ask(nodes[1], "queue-purge", queue="there")), 90)
    take(find_session(nodes[1], "there"))


@test
@within(180)
@config(on_disk=True, n=2, secured=False)
def the_error_says_how_to_go_on_if_a_node_without_a_map_is_gone(nodes):
    leave_session(nodes[1], "here", 2)
    publish(nodes[1], b"purged")
    nodes[2].stop()
    for command in ("queue", "purge", "nobody"), ("kick", "--user", "ann"):
        wait_until(lambda command=command: "in turn with --node" in vibemqctl(nodes[1], *command, status=1), 60)
    nodes[1].client("phone", username="ann")
    assert "phone" in vibemqctl(nodes[1], "kick", "--user", "ann", "--node", "node1")
    vibemqctl(nodes[1], "queue", "purge", "here", "--node", "node1")
    take(find_session(nodes[1], "here"))


@test
@within(180)
@config(on_disk=True, takeover=False, has_http=True)
def the_api_answers_503_with_the_items_that_it_has(nodes):
    leave_session(nodes[2], "here", 2)
    publish(nodes[2], b"kept")
    many = nodes[1].client("many")
    for i in range(30):
        many.subscribed(*("%d/%d/%s" % (i, n, "x" * 200) for n in range(30)))     # their list is sent in parts
    crash_and_await(nodes, nodes[3])
    for path in "clients", "clients?client=h*", "queues", "subscriptions":
        status, answer = call(nodes[1], path)
        assert status == 503 and '"here"' in json.dumps(answer["items"]), (path, status)
        assert errors(answer["errors"]) == [("node3", "unavailable")]
    assert [call(nodes[1], "client?client=" + name)[0] for name in ("here", "nobody")] == [200, 503]
    many.pinged()


def with_nodes(one):
    nodes = Nodes(**{key: value for key, value in one.config.items() if key != "has_http"})
    if "has_http" in one.config:
        add_http(nodes[1])
    return nodes


run(with_nodes)
