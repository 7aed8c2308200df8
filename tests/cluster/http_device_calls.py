#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_device_calls.py - the command request for a device at another node"""
from lib.calls import SESSION, begin, device, finish, reply, take
from lib.control import ask
from lib.dead_nodes import Nodes
from lib.tap import run, test, within
from lib.users import write
from lib.wait import wait_until
from lib.web import TOKEN


def for_test(one):
    nodes = Nodes(on_disk=True, **one.config)
    for node in nodes.nodes:
        tokens = [{"name": "all", "file": write(node, "token", TOKEN), "rights": ["change", "payloads"]}]
        node.settings["plugins"].append({"name": "http", "address": "127.0.0.1:0", "tokens": tokens})
    return nodes


@test
@within(120)
def each_node_finds_the_device_and_gets_its_reply(nodes):
    for node in nodes.nodes:
        finish(begin(node), 404)
    charger = device(nodes[3])
    for i in range(30):
        waiting = begin(nodes.nodes[i % 3], payload="c%d" % i, response_topic="reply/%d" % i)
        reply(charger, take(charger))
        assert finish(waiting)["payload"] == "C%d" % i
    charger.disconnect()
    wait_until(lambda: begin(nodes[1], timeout_s=1).getresponse().status == 404, 30)


@test
@within(120)
def a_named_node_passes_back_the_largest_reply(nodes):
    charger = device(nodes[3], filter="$share/chargers/cmd/#")
    waiting = begin(nodes[1], node="node2")
    reply(charger, take(charger), b"\x01" * 1_000_000)
    answer = finish(waiting)
    assert (answer["node"], answer["payload"]) == ("node2", "\x01" * 1_000_000)


@test
@within(120)
def a_request_in_a_queue_at_another_node_ends_with_its_timeout(nodes):
    device(nodes[3], **SESSION).disconnect()
    finish(begin(nodes[1], timeout_s=2), 504)
    nodes[3].client("charger", session_present=1, **SESSION).expect_quiet()


@test
@within(120)
def a_paused_node_does_not_deliver_a_request_that_has_timed_out(nodes):
    charger = device(nodes[3])
    nodes[3].freeze()
    finish(begin(nodes[1], timeout_s=2), 504)
    nodes[3].thaw()
    ask(nodes[1], "publish", topic="cmd/7", payload="later", qos=1)
    charger.taken("cmd/7", b"later", timeout=60)


@test
@within(120)
def a_request_outlasts_the_drain_of_its_node(nodes):
    charger = device(nodes[3])
    waiting = begin(nodes[1], payload="a")
    request = take(charger)
    assert "error" not in [line["type"] for line in ask(nodes[1], "drain")]
    reply(charger, request)
    assert finish(waiting)["payload"] == "A"


run(given=for_test)
