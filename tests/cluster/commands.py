#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""commands.py - commands of operators that all nodes run"""
import contextlib
import http.client

from lib.cluster import await_whole, drain
from lib.control import Operator, ask, vibemqctl, with_control
from lib.pair import Secured
from lib.tap import PATIENCE, config, run, test, within
from lib.users import login, write
from lib.wait import wait_until
from lib.web import TOKEN


def for_test(one):
    cluster = Secured(secured=True)
    for node in cluster.nodes:
        with_control(node)
        if "listeners" in one.config:
            node.settings["listeners"] = one.config["listeners"]
    if one.config.get("has_http"):
        cluster[1].settings["plugins"].append(
            {"name": "http", "address": "127.0.0.1:0", "token_file": write(cluster[1], "token", TOKEN)})
    return cluster


@test
def all_nodes_answer(cluster):
    nodes = cluster.nodes
    for node in nodes:
        node.client("at-" + node.name).subscribed("a/" + node.name)
    for node in nodes:
        assert {(line["node"], line["client"]) for line in ask(node, "clients")} == {
            (n.name, "at-" + n.name) for n in nodes}
    assert {line["node"] for line in ask(nodes[0], "subscriptions", node="node2")} == {"node2"}
    assert len(ask(nodes[0], "peers")) == 6
    assert len(ask(nodes[0], "clients", limit=2)) == 2 and len(ask(nodes[0], "counters", counter="*_connects_total")) == 3
    assert vibemqctl(nodes[0], "status").count("ready") == 3
    assert sorted(line["node"] for line in ask(nodes[0], "top") if line["type"] == "rates") == [n.name for n in nodes]
    assert "no node node9" in vibemqctl(nodes[0], "-n", "node9", "status", status=1)


@test
def a_client_is_kicked_where_it_is(cluster):
    nodes = cluster.nodes
    client = nodes[2].client("c")
    assert ask(nodes[0], "kick", client="c")[0]["node"] == "node3"
    client.expect_closed()
    wait_until(lambda: not ask(nodes[0], "clients"))


@test
@within(90)
@config(has_http=True)
def a_request_that_all_nodes_refuse_is_a_bad_one_over_http_and_in_the_log(cluster):
    node = cluster.nodes[0]

    def post(command):
        connection = http.client.HTTPConnection(node.logged(r"http://([\d.]+:\d+)").group(1), timeout=60 * PATIENCE)
        with contextlib.closing(connection):
            connection.request("POST", "/api/" + command, headers={"Authorization": "Bearer " + TOKEN})
            return connection.getresponse().status

    for command in "kick", "kick?address=x", "clients?queued=x", "find?by=x", "trace", "retained?filter=a/%23/b":
        assert post(command) == 400, command
    assert node.logged(r'audit: \S+ at \S+ kick: refused at "node\d": ')
    cluster[3].freeze()
    try:
        watching = Operator(node)
        watching.send("trace", topic="silent")
        assert any(line["type"] == "error" for line in ask(node, "kick", client="c"))
        assert node.logged(r'audit: \S+ kick --client "c": failed in part at "node\d"')
        assert watching.line()["type"] == "error"       # it is not held back until the end
        watching.close()
    finally:
        cluster[3].thaw()


@test
@within(90)
def after_a_failover_the_others_answer_and_the_map_names_the_dead_node(cluster):
    nodes = cluster.nodes
    nodes[2].kill()
    await_whole(nodes[:2])
    lines = ask(nodes[0], "status")
    assert {line["node"] for line in lines if line["type"] == "status"} == {"node1", "node2"}, lines
    assert "node3 does not answer" in vibemqctl(nodes[0], "cluster")


@test
def long_answers_come_completely_from_all_nodes(cluster):
    nodes = cluster.nodes
    for node in nodes:
        client = node.client("at-" + node.name)
        for i in range(0, 3000, 100):
            client.subscribed(*["%s/%d/%s" % (node.name, k, "x" * 200) for k in range(i, i + 100)])
    assert len({line["filter"] for line in ask(nodes[1], "subscriptions")}) == 9000


@test
def a_trace_shows_the_way_through_the_cluster(cluster):
    nodes = cluster.nodes
    reader = nodes[1].client("reader")
    reader.subscribed("a/#", qos=1)
    operator = Operator(nodes[2])
    operator.send("trace", topic="a/#")
    publisher, seen = nodes[0].client("writer"), set()

    def publish():
        """The first ones may come before any node watches. With a full window the reader would be sent nothing."""
        for packet in drain(reader):
            reader.acknowledged(packet)
        publisher.published("a/b", b"", 1)

    wait_until(lambda: publish() or operator.has_line(), 20, "the first line")
    while not {("node1", "writer", "received"), ("node2", "reader", "sent")} <= seen:
        publish()
        line = operator.line()
        seen.add((line["node"], line["client"], line["what"]))
    operator.close()


@test
def a_node_that_does_not_answer_is_named(cluster):
    nodes = cluster.nodes
    nodes[2].freeze()
    try:
        lines = ask(nodes[0], "status")
    finally:
        nodes[2].thaw()
    errors = [line for line in lines if line["type"] == "error"]
    assert [line["node"] for line in errors] == ["node3"], lines
    assert sum(line["type"] == "status" for line in lines) == 2, lines


@test
@config(listeners=[{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "%u/"}])
def a_kick_does_not_hit_tenants_at_other_nodes(cluster):
    ann, bob = login(cluster[2], "ann", "c", at=1), login(cluster[3], "bob", "c", at=1)
    assert "several mount points" in vibemqctl(cluster[1], "kick", "c", status=1)
    vibemqctl(cluster[1], "kick", "c", "--mount-point", "bob/")
    bob.expect_closed()
    ann.pinged()
    wait_until(lambda: len(ask(cluster[1], "clients")) == 1)
    vibemqctl(cluster[1], "kick", "c")
    ann.expect_closed()


run(given=for_test)
