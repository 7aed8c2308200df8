#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""hook_faults.py - a plugin of another author harms neither the cluster nor the metrics"""
import select

from lib import cluster
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.dead_nodes import SESSION, Nodes
from lib.tap import run, test, within
from lib.tiny import said, section
from lib.wait import wait_until
from lib.web import add_http, fetch


@test
def odd_counters_leave_the_metrics_valid():
    broker = with_control(Daemon({"plugins": [section("careless", "a")]}))
    add_http(broker)
    with broker:
        lines = fetch(broker, "/metrics")[1].splitlines()
        assert [line for line in lines if "odd" in line] == [
            r"# HELP odd_total one\ntwo\\", "# TYPE odd_total counter", 'odd_total{a="1"} 0',
            r'odd_total{a="\"",b="2"} 0', r"# HELP odd_gauge one\ntwo\\", "# TYPE odd_gauge gauge", "odd_gauge 0"]
        assert "many_500 1" in lines and ask(broker, "counters", counter="odd-name")[0]["value"] == 0
        assert broker.logged('a: the counter "odd-name" is left out') and broker.logged("a: there is no room")
        assert not broker.logged("the kept sink")


@test
def signals_are_blocked_before_a_plugin_is_loaded():
    with Daemon({"plugins": [section("careless", "a")]}) as broker:
        assert said(broker, "blocked") == [("a", 0, "1")]


@test
@within(120)
def plugins_that_answer_later_work_before_and_after_cluster():
    nodes = Nodes()
    for node in nodes.nodes:
        node.settings["plugins"].insert(0, section("on_claim", "a"))
        node.settings["plugins"] += [section("on_claim", "b"), section("careless", "c")]
    nodes[3].settings["plugins"].append(section("on_subscribe", "d"))
    with nodes:
        cluster.await_whole(nodes.nodes)
        truck = nodes[1].client("truck", username="a=allow b=allow", **SESSION)
        truck.subscribed("orders", qos=1)
        truck.disconnect()
        cluster.await_interest(nodes[3].client(), "orders", b"load")
        truck = nodes[2].client("truck", username="a=allow b=allow", session_present=1, **SESSION)
        truck.taken("orders", b"load")
        assert [who for who, _, _ in said(nodes[1], "ended")] == ["a"]
        nodes[3].client("van", username="b=allow", **SESSION).disconnect()
        nodes[1].client("van", username="b=allow", session_present=1, **SESSION)
        assert [who for who, _, _ in said(nodes[3], "ended")] == ["b"]
        assert nodes[1].logged("the address in a ticket is no sink") and nodes[1].logged("kept sink careless/queue")
        truck.subscribe("never")
        wait_until(lambda: ("c", 0, "never") in said(nodes[2], "on_subscribed"), 10)
        wait_until(lambda: nodes[1].logged("none on node1, node2; on_subscribe on node3"), 60)
        assert not select.select([truck.socket], [], [], 0)[0], "SUBACK has not waited for the plugin"


run()
