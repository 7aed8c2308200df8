#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""export_explained.py - the commands tell which topics an export takes, and show its messages as they were published"""
import itertools
import socket
import subprocess


from lib import cluster
from lib.control import Operator, ask, start_vibemqctl, vibemqctl
from lib.exports import Exporter, Hook
from lib.pair import Secured
from lib.tap import run, test, within
from lib.wait import wait_until


def why(broker, topic, **arguments):
    return {line["check"]: (line["result"], line["detail"]) for line in ask(broker, "why", topic=topic, **arguments)}


@test
def why_compares_a_topic_with_the_filters_of_an_export(hook):
    with Exporter(topics=["cold/#", "+/alarm"], exclude=["cold/test/#"], webhook=hook.url) as broker:
        broker.await_line(queueing=True)
        for topic, grade, detail in [
                ("cold/d7", "good", "$export/out takes cold/#"),
                ("cold/test/d7", "bad", "$export/out excludes cold/test/#"),
                ("warm/d7", "bad", "no filter of $export/out matches"),
                ("$x/alarm", "bad", "no filter of $export/out matches; "
                                    "a wildcard at the first level does not match $")]:
            checks = why(broker, topic, to="$export/out")
            assert (checks["export"], checks["result"][0]) == ((grade, detail), grade), checks
            assert why(broker, topic) == checks
        with start_vibemqctl(broker, "why", "cold/d7", stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            output, error = process.communicate()
        assert "queued for the export" in output and not error, (output, error)
        broker.client("$export/out").subscribed("warm/#")       # a client with that name is no export
        assert "subscription" not in why(broker, "warm/d7")
        assert "needs the argument to" in ask(broker, "why", topic="cold/d7", check=True)[0]["error"]
        broker.exports.clear()
        broker.reload()
        assert "is not configured" in why(broker, "cold/d7", to="$export/out")["export"][1]
        assert "needs the argument to" in ask(broker, "why", topic="cold/d7")[0]["error"]


@test
def why_says_that_the_messages_of_an_export_wait_for_its_target(hook):
    hook.always(503)
    with Exporter(webhook=hook.url) as broker:
        broker.await_line(queueing=True)
        broker.client().published("a", b"1", 1)
        wait_until(lambda: why(broker, "a")["result"][0] == "maybe", 25, lambda: why(broker, "a"))
        assert "vibemqctl exports out" in why(broker, "a")["target"][1]


@test
def a_trace_of_a_topic_shows_what_an_export_gets_queues_and_drops(hook):
    hook.always(503)
    broker = Exporter(topics=["a/b"], webhook=hook.url, batch_size=1)
    broker.settings["limits"] = {"clients": [{"client_id": "$export/out", "max_queued_messages": 1}]}
    with broker:
        broker.await_line(queueing=True)
        operator, device = Operator(broker), broker.client("probe")
        operator.send("trace", topic="a/#")
        wait_until(lambda: device.published("a/probe", b"", 1) and operator.has_line(), 10)
        wait_until(lambda: broker.send(*[b"1"] * 20, topic="a/b") or broker.logged("queue full"), 25)
        device.published("a/end", b"", 1)
        lines = itertools.takewhile(lambda line: line["topic"] != "a/end", iter(operator.line, None))
        assert {(line["what"], line["topic"]) for line in lines if line["client"] == "$export/out"} == {
            ("sent", "a/b"), ("queued", "a/b"), ("dropped", "a/b")}


@test
def why_says_that_a_query_may_skip_a_message_and_that_a_full_queue_loses_it(hook):
    hook.always(503)
    broker = Exporter(webhook=hook.url, batch_size=1, select="SELECT topic FROM message")
    broker.settings["limits"] = {"clients": [{"client_id": "$export/out", "max_queued_messages": 1}]}
    with broker:
        broker.await_line(queueing=True)
        checks = why(broker, "a")
        assert checks["result"][0] == "maybe" and "vibemqctl export try out" in checks["query"][1], checks
        for _ in range(5):
            broker.client().published("a", b"1", 0)
        wait_until(lambda: why(broker, "a")["result"] == ("bad", "a message would be lost: the queue is full"), 25,
                   lambda: why(broker, "a"))


@test
@within(120)
def each_node_of_a_cluster_gives_one_answer_for_an_export(hook):
    site = Secured(secured=True)
    for node in site.nodes:
        node.settings["plugins"].append({"name": "export", "to": [
            {"name": name, "topics": [name], "webhook": hook.url} for name in "ab"]})
    with site:
        cluster.await_whole(site.nodes)
        for node in site.nodes:
            def results(**arguments):
                return sorted(line["result"] for line in ask(node, "why", topic="a", **arguments)
                              if line["check"] == "result")
            wait_until(lambda: (results(), results(to="$export/a")) == (["bad", "good"], ["good"]), 60, results)


@test
def export_show_has_each_filter_and_of_a_target_only_the_host(hook):
    broker = Exporter(topics=["a,b", "c/#"], exclude=["c/d"], select="SELECT 'secret' AS a FROM message",
                      webhook=hook.url.replace("//", "//secret:secret@") + "/x@secret?token=secret#secret")
    host, closed = hook.url.removesuffix("/in"), "127.0.0.1:%d" % cluster.free_port(socket.SOCK_STREAM)
    broker.exports += [{"name": "db", "topics": [], "postgresql": "postgresql://secret:secret@%s/secret" % closed},
                       {"name": "points", "topics": [], "influx": host + "/write?db=a&p=secret"}]
    with broker:
        broker.await_line(queueing=True)
        lines = ask(broker, "export-show")
        assert "secret" not in str(lines), lines
        assert [(line["export"], line["target"], line["has_query"]) for line in lines if "kind" in line] == [
            ("out", host, True), ("db", "127.0.0.1", False), ("points", host, False)], lines
        assert [(line["option"], line["filter"]) for line in lines if "filter" in line] == [
            ("topics", "a,b"), ("topics", "c/#"), ("exclude", "c/d")]
        assert [line.get("select") for line in ask(broker, "export-queries")] == [broker.export["select"], None, None]
        assert "a,b" in vibemqctl(broker, "export", "show")


@test
def the_queue_and_the_dead_letters_show_the_original_message(hook):
    original = {"topic": "a/b", "client": "d7", "user": "ann", "published_qos": 0, "retain": True,
                "user_properties": "k%2C=v%3D", "value": "1"}

    def check(command, **arguments):
        (line,), _ = wait_until(lambda: ask(broker, command, values=True, **arguments), 25, command)
        assert original.items() <= line.items(), line
        assert original.keys() & ask(broker, command, **arguments)[0].keys() == {"topic"}

    hook.always(503)
    with Exporter(webhook=hook.url, topics=["a/#"]) as broker:
        broker.await_line(queueing=True)
        broker.client("d7", username="ann").published("a/b", b"1", retain=True,
                                                      properties={"user_property": [("k,", "v=")]})
        check("queue-show", queue="$export/out", in_flight=True)
        assert ask(broker, "queue-show", queue="$export/out") == []
        hook.always(422)
        check("dead-letters-show", of="$export/out")
        hook.always(503)
        ask(broker, "dead-letters-resend", of="$export/out")
        check("queue-show", queue="$export/out", in_flight=True)


run(lambda _: Hook())
