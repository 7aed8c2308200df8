#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_api.py - /api/v1 in a cluster: merged pages, and messages that are as safe as after a PUBACK"""
import re
import time
from concurrent.futures import ThreadPoolExecutor, wait

from lib import packet as p
from lib.cluster import await_hold
from lib.control import ask
from lib.dead_nodes import SESSION, UNLIMITED, Nodes, try_session
from lib.pair import Pair, await_filters
from lib.tap import config, run, test, within
from lib.wait import wait_until
from lib.web import add_http, call, fetch


def for_test(one):
    nodes = Pair(**one.config) if "behind_proxy" in one.config else Nodes(on_disk=True, **one.config)
    add_http(nodes[1])
    return nodes


def read_pages(node, command, **arguments):
    while True:
        status, page = call(node, command, arguments)
        assert status == 200 and not page["errors"], page
        yield page
        if "next" not in page:
            return
        arguments["after"] = page["next"]


def make_batch(numbers):
    return {"messages": [{"topic": "t", "payload": str(i), "qos": 1} for i in numbers]}


def receive(client, count):
    for i in range(count):
        client.ack(p.PUBACK, client.expect_publish("t", b"%d" % i, timeout=60).id)


@test
@within(120)
def pages_are_merged_for_all_nodes(nodes):
    names = ["c%d" % i for i in range(12)]
    clients = [nodes.nodes[i % 3].client(name) for i, name in enumerate(names)]
    for reverse, order in ((False, names), (True, names[::-1])):
        pages = list(read_pages(nodes[1], "find", count=4, reverse=reverse))
        assert [[item["client"] for item in page["items"]] for page in pages] == [order[:4], order[4:8], order[8:]]
        assert {page["total"] for page in pages} == {12}
    call(nodes[1], "traffic")
    for client in clients[:3]:
        client.published("a")
        client.published("b")
    pages = read_pages(nodes[1], "traffic", count=1)
    assert [[item["topic"] for item in page["items"]] for page in pages] == [["a"] * 3, ["b"] * 3]


@test
@within(180)
def a_batch_that_has_succeeded_survives_its_node(nodes):
    client = nodes[1].client("c", **SESSION)
    client.subscribed("t", qos=1)
    client.drop()
    assert call(nodes[1], "bulk-publish", make_batch(range(200)))[0] == 200
    nodes.crash(nodes[1])
    receive(wait_until(lambda: try_session(nodes[2], "c"), 120)[0], 200)


@test
@within(240)
@config(first={"takeover_after": "8s"})
def without_its_replica_a_node_lets_no_publish_succeed(nodes):
    one, *others = nodes.nodes
    assert call(one, "cluster-remove", {"member": "node2", "force": "false"})[0] == 400
    for node in others:
        node.freeze()
    message = {"topic": "t", "payload": "1", "qos": 1, "retain": True}
    requests = (("publish", message), ("publish", {**message, "qos": 2}), ("bulk-publish", {"messages": [message] * 2}))
    with ThreadPoolExecutor(len(requests)) as pool:
        for status, answer in pool.map(lambda request: call(one, *request), requests):
            assert status == 503 and not answer["items"], answer
    await_hold(one, "fenced")
    assert call(one, "publish", message)[1]["outcome"] == "unchanged"
    nodes.crash(*nodes.nodes)


@test
@within(180)
@config(behind_proxy=(2,), max_spool_messages=4000, stuck_timeout="1m", settings=UNLIMITED)
def a_slow_link_makes_requests_wait_and_loses_nothing(nodes):
    subscriber, sent = nodes[2].client("s"), 0
    subscriber.subscribed("t", qos=1)
    await_filters(nodes[2], nodes[1])
    link = nodes.proxies[2].await_connection()
    link.stop()
    with ThreadPoolExecutor(1) as pool:
        def send(first):
            return pool.submit(call, nodes[1], "bulk-publish", make_batch(range(first, first + 100)))

        def is_throttled():
            nodes[1].await_idle()
            return ask(nodes[1], "counters", counter="*publishers_throttled*", node="node1")[0]["value"] > 0

        while not is_throttled():
            assert sent < 4000, "the spool overflows"
            request, sent = send(sent), sent + 100
            wait_until(lambda: request.done() or is_throttled(), 60)
        nodes[1].await_idle()
        waiting = [send(first) for first in range(sent, 5000, 100)]
        assert not wait(waiting[:1], 0.3).done
        link.cut()
        assert {request.result()[0] for request in waiting} == {200}
    receive(subscriber, 5000)


@test
@within(120)
def deliveries_of_messages_from_another_node_are_timed(nodes):
    def read(part):
        return float(re.search(r"^vibemq_delivery_seconds_%s (\S+)$" % part, fetch(nodes[1], "/metrics")[1], re.M)[1])

    publisher, began = nodes[2].client("publisher"), time.monotonic()
    for topic, filter, qos in ("a", "a", 0), ("b", "b", 1), ("c", "$share/workers/c", 1):
        reader, before = nodes[1].client(topic), read("count")
        reader.subscribed(filter, qos=qos)
        await_filters(nodes[1], nodes[2])
        for _ in range(15):     # The broker times one message in about 60.
            ids = [publisher.publish(topic, b"x", qos) for _ in range(20)]
            for id in ids:
                reader.taken(topic, b"x")
                if qos:
                    publisher.expect_ack(p.PUBACK, id)
        assert before < read("count") < before + 30, filter
    assert 0 < read("sum") < read("count") * (time.monotonic() - began)


run(given=for_test)
