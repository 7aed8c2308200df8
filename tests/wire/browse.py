#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""browse.py - the commands with which the console pages through clients and topics, and publishes"""
import base64
import json

from lib import packet as p
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon, is_sanitized
from lib.tap import config, run, skip, test
from lib.users import LASTING


def given(one):
    return with_control(Daemon(one.config))


def items(lines):
    return [line for line in lines if line["type"] != "page"]


def read_all(broker, command, member, count, **arguments):
    """Merges the pages of all workers, as vibemq-control(7) says."""
    found = []
    while page := sorted(items(ask(broker, command, count=count, **arguments)), key=lambda line: line["key"],
                         reverse="reverse" in arguments)[:count]:
        found += [line[member] for line in page]
        arguments["after"] = page[-1]["key"]
    return found


def publish_all(client, topics, **how):
    client.send(b"".join(p.publish(5, topic, b"1", **how) for topic in topics))
    client.pinged()


@test
def clients_are_searched_and_sorted_a_page_at_a_time(broker):
    names = ["a1", "a2", "A10", "a11", "b", "c" * 300 + "1", "ä"]
    for name in reversed(names):
        broker.client(name, username="team" if name < "b" else "other")
    away = broker.client("z", clean=False, properties=LASTING)
    away.subscribed("x", qos=1)
    away.disconnect()
    broker.await_idle()
    assert read_all(broker, "find", "client", 2, state="connected") == names
    assert read_all(broker, "find", "client", 3, state="connected", reverse=True) == names[::-1]
    assert read_all(broker, "find", "client", 2, text="TEAM") == names[:4]
    assert read_all(broker, "find", "client", 2, by="subscriptions") == ["z"] + names
    assert read_all(broker, "find", "client", 2, state="away") == ["z"]
    for column in "user", "address", "node", "queued", "dropped", "received", "sent":
        assert sorted(read_all(broker, "find", "client", 3, by=column)) == sorted(names + ["z"]), column
    lines = ask(broker, "find", count=1)
    pages = [line for line in lines if line["type"] == "page"]
    assert sum(page["total"] for page in pages) == sum(page["more"] for page in pages) + len(items(lines)) == 8
    for wrong in {"by": "x"}, {"state": "x"}, {"count": 0}, {"count": 501}, {"after": "abc"}:
        assert ask(broker, "find", **wrong)[0]["error"].startswith(*wrong), wrong


@test
def both_trees_of_topics_are_read_one_branch_at_a_time(broker):
    many = ["many/%d" % i for i in range(4500)]      # more than one turn looks at
    assert not items(ask(broker, "traffic"))
    publish_all(broker.client("p"), many + ["home", "home/a/b", "home/a/c", "/slash", "$own/x"], retain=True)
    for command in "topics", "traffic":
        def level(**arguments):
            return {line["topic"]: (line["below"], line.get("value"))
                    for line in items(ask(broker, command, values=True, **arguments)) if line["topic"] != "$SYS"}
        assert level() == {"": (1, None), "$own": (1, None), "home": (2, "1"), "many": (4500, None)}
        assert level(branch="home") == {"home/a": (2, None)}
        assert level(branch="") == {"/slash": (0, "1")}
        assert level(branch="none") == {}
        assert level(text="E/A/") == {"home/a/b": (0, "1"), "home/a/c": (0, "1")}
        assert read_all(broker, command, "topic", 500, branch="many") == many
        assert not any("value" in line for line in ask(broker, command, branch="home/a"))
        assert "not a topic name" in ask(broker, command, branch="a/#")[0]["error"]


@test
def traffic_has_the_last_value_of_messages_that_are_not_retained(broker):
    publisher = broker.client("p")
    ask(broker, "traffic")
    for payload in b"first and longer", b"", b"last":
        assert publisher.published("a/b", payload, 1).reason == 0x10     # watching is not subscribing
    line, = ask(broker, "traffic", topic="a/b", values=True)
    assert (line["messages"], line["value"], line["qos"]) == (3, "last", 1), line
    assert [line["unretained_below"] for line in items(ask(broker, "traffic"))] == [1]
    publisher.published("a/b", "€".encode() * 10000, 1)
    line, = ask(broker, "traffic", topic="a/b", values=True)
    assert line["value"] == "€" * (16384 // 3) and line["value_is_cut"] and line["payload_bytes"] == 30000


@test
@config(limits={"max_traffic_bytes": "64KiB"})
def traffic_takes_limited_memory(broker):
    ask(broker, "traffic")
    publish_all(broker.client("p"), ["t/%d" % i for i in range(2000)])
    pages = [line for line in ask(broker, "traffic", branch="t") if line["type"] == "page"]
    kept, left_out = (sum(page[key] for page in pages) for key in ("total", "left_out"))
    assert 100 < kept < 500 and kept + left_out == 2000, pages
    assert ask(broker, "counters", counter="vibemq_traffic_left_out_total")[0]["value"] == left_out
    assert broker.logged("limits.max_traffic_bytes is reached")


def count_live_topics(broker):
    return sum(line["total"] for line in ask(broker, "traffic", branch="t") if line["type"] == "page")


@test
def traffic_takes_an_eighth_of_the_memory_limit_unless_its_own_is_written(broker):
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    for written, expected in (({}, range(500, 620)), ({"max_traffic_bytes": "64MiB"}, [640])):
        broker.reload(limits={"memory_limit": "64MiB", **written})
        ask(broker, "traffic")
        publisher = broker.client("p")
        for i in range(640):        # 10 MiB
            publisher.published("t/%d" % i, bytes(16384), 1)
        assert count_live_topics(broker) in expected


@test
def traffic_begins_anew_when_a_reload_lowers_its_limit(broker):
    ask(broker, "traffic")
    publish_all(broker.client("p"), ["t/%d" % i for i in range(2000)])
    broker.reload(limits={"max_traffic_bytes": "1MiB"})
    assert count_live_topics(broker) == 2000
    broker.reload(limits={"max_traffic_bytes": "64KiB"})
    assert count_live_topics(broker) < 500


@test
def an_operator_publishes_and_reads_retained_values(broker):
    reader = broker.client("reader")
    reader.subscribed("a", qos=1)
    payload = json.dumps([{"secret": "\\\"'/"}] * 1100)
    assert ask(broker, "publish", topic="a", payload=payload, qos=1, retain=True)[0]["has_subscribers"]
    reader.expect_publish("a", payload.encode(), qos=1)
    assert ask(broker, "retained", filter="a", values=True)[0]["value"] == payload
    assert broker.logged(r'audit: unix:pid=\d+,\S+ publish --topic "a" --payload \(not logged\) --qos "1" --retain')
    assert not broker.logged("secret")
    reader.published("b", b"\0\xff", 1, retain=True)
    reader.published("c", b"\x1b[2Jtext", 1, retain=True)
    assert base64.b64decode(ask(broker, "retained", filter="b", values=True)[0]["value_base64"]) == b"\0\xff"
    assert r"\u001b[2Jtext" in vibemqctl(broker, "retained", "c", "--values")
    assert "text" not in vibemqctl(broker, "retained", "c")
    for topic in "", "a/#", "$SYS/x", "a\nb", "/" * 200:
        assert "nothing was published" in ask(broker, "publish", topic=topic)[0]["error"], topic
    assert broker.logged(r'--topic "a\\nb"')


run(given)
