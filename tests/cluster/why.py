#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""why.py - the commands that the console needs, with a publisher and a receiver on different nodes"""
import http.client
import re

from lib.cluster import await_hold, await_whole
from lib.control import ask
from lib.pair import Secured
from lib.stalls import routed
from lib.tap import PATIENCE, config, run, test, within
from lib.users import LASTING
from lib.wait import wait_until


def for_test(one):
    cluster = Secured(secured=True, **one.config)
    cluster.nodes[0].settings["plugins"].append({"name": "http", "address": "127.0.0.1:0"})
    return cluster


def result(node, to, **more):
    """A node that stands still for a moment may be on hold or silent, which is another test."""
    def without_hold():
        lines = ask(node, "why", topic="jobs", to=to, **more)
        return not any(line.get("check") in ("node", None) for line in lines) and lines
    line = wait_until(without_hold, 30)[0][-1]
    return line["result"], line["detail"]


def read_hold(node):
    connection = http.client.HTTPConnection(node.logged(r"http://([\d.]+:\d+)").group(1), timeout=20 * PATIENCE)
    connection.request("GET", "/metrics")
    found = re.findall(r'^vibemq_hold{reason="(.+)"} (.)$', connection.getresponse().read().decode(), re.M)
    connection.close()
    return found


@test
@within(120)
@config(n=2)
def a_member_on_another_node_than_the_publisher_gets_nothing_while_one_is_there(cluster):
    one, two = cluster.nodes
    publisher, far = one.client("publisher"), two.client("far")
    source = {"from": "publisher"}
    far.subscribed("$share/g/jobs")
    routed(cluster, publisher, "jobs")
    far.expect_publish("jobs")
    assert result(one, "far", **source)[0] == "good"
    near = one.client("near")
    near.subscribed("$share/g/jobs")
    for node in one, two:
        grade, detail = result(node, "far", **source)
        assert grade == "bad" and "prefers its own members" in detail, detail
        assert result(node, "near", **source)[0] == "good"
    wait_until(lambda: result(two, "far")[0] == "maybe", 30)
    assert ask(one, "traffic", node="node1")[0]["total"] == ask(one, "traffic", node="node2")[0]["total"] == 0
    for _ in range(4):
        publisher.published("jobs", b"job", 1)
        near.expect_publish("jobs", b"job")
    far.expect_quiet()
    line, = ask(two, "traffic", topic="jobs", values=True)
    assert (line["node"], line["messages"], line["value"]) == ("node1", 4, "job"), line


@test
@within(120)
@config(n=2)
def with_another_strategy_no_member_is_sure_to_get_a_message_or_to_get_none(cluster):
    one, two = cluster.nodes
    publisher, far = one.client("publisher"), two.client("far")
    far.subscribed("$share/g/jobs")
    routed(cluster, publisher, "jobs")
    one.client("near").subscribed("$share/g/jobs")
    for strategy, text in ("round_robin", "in turn"), ("by_topic", "this topic"), ("by_publisher", "its publisher"):
        for node in one, two:
            node.reload(limits={"groups": [{"name": "g", "strategy": strategy}]})
        for member in "near", "far":
            wait_until(lambda: result(one, member, **{"from": "publisher"})[0] == "maybe", 30)
            assert text in result(one, member, **{"from": "publisher"})[1]


@test
@within(120)
@config(n=2)
def the_limits_of_each_node_that_the_publisher_can_use_count(cluster):
    one, two = cluster.nodes
    one.client("c").subscribed("jobs")
    assert result(one, "c", qos=1, **{"from": "gone"})[0] == "good"
    two.reload(limits={"max_qos": 0})
    two.client("publisher")
    assert [result(one, "c", qos=1, **{"from": source})[0] for source in ("publisher", "gone")] == ["bad", "maybe"]
    assert result(one, "c", qos=0, **{"from": "publisher"})[0] == "good"


@test
@within(120)
def a_node_on_hold_is_a_bad_result_and_a_metric(cluster):
    one, *others = cluster.nodes
    one.client("c", clean=False, properties=LASTING).subscribed("jobs", qos=1)
    wait_until(lambda: ask(one, "cluster")[0].get("survives") and read_hold(one) == [("none", "0")], 60)
    for node in others:
        node.freeze()
    for node in others:
        node.kill()
    wait_until(lambda: read_hold(one)[0][1] == "1", 30, one.log)

    def is_told():
        status, = ask(one, "status", node="node1")
        lines = ask(one, "why", topic="jobs", to="c", qos=1, node="node1")
        return (lines[0]["detail"] == "node1: %s" % status.get("hold_text") and lines[-1]["result"] == "bad"
                and read_hold(one) == [(status["hold"], "1")])
    wait_until(is_told, 30, one.log)
    one.kill()


@test
@within(120)
@config(takeover=False)
def a_journal_whose_copies_are_all_down_is_named(cluster):
    one, _, three = cluster.nodes
    client = one.client("c", clean=False, properties=LASTING)
    client.subscribed("jobs", qos=1)
    three.kill()
    status = await_hold(one, "journal_down")
    assert status["state"] == "ready" and "start or reconnect node3" in status["hold_text"], status
    wait_until(lambda: one.logged("warn .*journal of node3 are refused"), 30, one.log)
    wait_until(lambda: read_hold(one) == [("journal_down", "1")], 30)

    def is_told():
        lines = ask(one, "why", topic="jobs", to="c", qos=1, node="node1")
        return (lines[0]["detail"], lines[-1]["result"]) == (status["hold_text"], "good")
    wait_until(is_told, 30, one.log)
    three.start()
    await_whole(cluster.nodes)


run(for_test)
