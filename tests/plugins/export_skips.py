#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""export_skips.py - a rule does what its author means, or says why not"""
import os
import re

from lib.control import ask, vibemqctl
from lib.exports import Exporter, Hook, listen, republisher, write_file
from lib.tap import run, test, within
from lib.wait import wait_until

HOT = "SELECT data->'room' AS room FROM message WHERE number(data->>'deg') > 30"


def tried(broker, kind, **arguments):
    return [line for line in ask(broker, "export-try", topic="in/a", **arguments) if line["type"] == kind]


@test
def suspicious_skips_are_counted_and_a_rule_without_results_is_marked():
    with republisher(select=HOT) as broker:
        broker.send(b'{"deg":1,"deg":2}', *[b'{"room":1,"deg":4}'] * 1000, topic="in/a")
        broker.await_line(skipped=1000, suspicious=0, dead_letters=1, skips_all=True)
        broker.send(b'{"deg":45', b'{"deg":"\xb0"}', topic="in/b")
        broker.await_line(suspicious=2, suspicious_topic="in/b")
        assert broker.n_unfit("values") == 2 and broker.logged("cannot read all of a payload.*topic=in/b")
        assert re.search("(?m)^state +skips all$", vibemqctl(broker, "rules", "out"))
        assert "nothing found" in vibemqctl(broker, "exports", "other", status=1)
        broker.send(b'{"deg":45}', topic="in/a")
        broker.await_line(exported=1)
        assert "skips_all" not in broker.line()
        members = tried(broker, "member", select=HOT, payload='{"deg":"35 C"}')
        assert [(one["member"], one["kind"], one.get("value")) for one in members] == [
            ("data->'room'", "missing", None), ("data->'deg'", "text", '"35 C"')], members


@test
def a_rule_that_misses_its_member_in_every_message_is_reported_once():
    def reports():
        health = ask(broker, "health")
        assert health[0]["health"] == "healthy"
        return ([line["code"] for line in health if line["type"] == "warning"],
                [line["subject"] for line in ask(broker, "timeline", kind="problem") if line["type"] == "event"])

    with republisher(select=HOT) as broker:
        broker.send(b'{"room":1,"deg":4}', *[b"warm"] * 30, topic="in/a")
        broker.await_line(skipped=31)
        assert reports() == ([], [])
        broker.change(select=HOT + " AND qos = 1")
        for n in 41, 51:
            broker.send(*[b'{"Deg":35}'] * 10, topic="in/a")
            broker.await_line(skipped=n)
            assert reports() == ([], ["$export/out"])
        broker.send(b'{"deg":35}', topic="in/a")
        broker.await_line(exported=1)
        assert reports() == ([], ["$export/out"])


@test
def a_member_that_the_query_tests_for_null_may_be_missing():
    for where, n_suspicious in (
            ("data->>'error' IS NOT NULL", 0), ("json_extract(data, '$.error') is not null", 0),
            ("data->>'error' IS NOT NULL AND data->>'error' = 'hot' AND number(data->>'code') > 1", 0),
            ("data->>'error' = 'hot' AND data->>'error' IS NOT NULL", 0),
            ("data->>'error' IS NULL AND data->>'t' > 30", 0), ("data->>'error' = 'hot'", 12),
            ("data->>'error' IS NULL AND data->>'T' > 30", 12), ("data->>'t' IS NOT NULL AND data->>'T' > 30", 12)):
        with republisher(select="SELECT data->'t' AS t FROM message WHERE " + where) as broker:
            broker.send(*[b'{"t":20}'] * 12, topic="in/a")
            broker.await_line(skipped=12)
            assert broker.line()["suspicious"] == n_suspicious, where


@test
def a_trial_speaks_of_json_only_if_the_query_has_read_data():
    def blames_json(select, payload):
        lines = ask(broker, "export-try", topic="in/a", select=select, payload=payload)
        assert "skipped" in lines[0].values(), lines
        return "JSON" in str(lines)

    with republisher() as broker:
        for payload in "OFF", "{'on': False}":
            assert not blames_json("SELECT topic FROM message WHERE payload = 'data'", payload)
            assert not blames_json("SELECT data FROM message WHERE topic = 'b'", payload)
            assert blames_json("SELECT topic FROM message WHERE data->>'on'", payload)


@test
def a_trial_names_the_member_that_the_query_may_have_meant():
    def hints(member, payload, where=" WHERE %s", **more):
        select = "SELECT %s AS x FROM message" % member + where.replace("%s", member)
        notes = [line["note"] for line in tried(broker, "note", select=select, payload=payload, **more)]
        return [note.partition("the message has ")[2] for note in notes if "the message has" in note]

    with republisher() as broker:
        for member, payload, meant in (
                ("data->>'deg'", '{"Deg":35}', "$.Deg"), ("data->>'temperatur'", '{"temperature":1}', "$.temperature"),
                ("data->>'deg'", '{"a":[{"deg":35}]}', "$.a[0].deg"),
                ("data->>'$.a.deg'", '{"A":{"deg":1}}', "$.A.deg"),
                ("data->'a'->>'deg'", '{"a":{"dge":1}}', "$.a.dge"), ("json_extract(data, '$.x')", '{"X":1}', "$.X"),
                ("data->>'$.list[0]'", '{"List":[1]}', "$.List"), ("data->>'a.b'", '{"A.b":1}', None),
                ("data->>'deg'", '{"room":1}', None), ("data->>'x'", '{"y":1}', None), ("data->>0", "[]", None),
                ("data->>'deg'", "warm", None), ("data->>'deg'", "[" * 5000 + "]" * 5000, None)):
            assert hints(member, payload) == (["data->'%s'" % meant] if meant else []), (member, payload[:50])
        assert hints("data->'deg'", '{"Deg":35}', where="") == ["data->'$.Deg'"]
        assert hints("properties->>'unit'", '{"Unit":1}') == []


@test
def a_trial_tells_what_the_table_would_get_and_lose():
    columns = [{"name": "a", "type": "bigint"}, {"name": "b", "type": "bigint"}, {"name": "c"}]
    with Exporter(postgresql="host=/nowhere", columns=columns) as broker:
        message = {"export": "out", "payload": '{"a":"35 C","b":2.0,"c":"x"}'}
        assert [one.get("value") for one in tried(broker, "column", **message)] == [None, "2", "x"]
        assert tried(broker, "result", **message)[0]["obstacle"] == "unknown: the target may refuse it"
        assert "obstacle" not in tried(broker, "result", export="out", payload='{"a":1}')[0]
        assert re.match("the table decides.*: c$", tried(broker, "note", **message)[0]["note"])
        for results, words in (("1 AS A", ".*write AS a"), ("1 AS d", ".*{ name: d }.*"),
                               ("1 AS time", ".*own value.*"), ("1 AS a, topic, clientid AS client_id", "")):
            warnings = tried(broker, "warning", export="out", select="SELECT %s FROM message" % results)
            assert re.fullmatch(words, "\n".join(one["warning"] for one in warnings)), warnings
        broker.send(b"1")
        broker.change(name="new")
        wait_until(lambda: any("kick '$export/out'" in line.get("remedy", "") for line in ask(broker, "health")), 25)


@test
def folded_comments_and_topics_of_events_cause_warnings():
    with Hook() as hook:
        broker = Exporter()
        broker.settings["plugins"].clear()
        os.mkdir(os.path.join(broker.dir, "conf.d"))
        write_file(broker.dir, "conf.d/rules.yaml", """plugins:
- name: export
  to:
  - {name: events, topics: [$events/client_connected, $SYS/brokers/+/clients/#], webhook: "%s"}
  - name: folded
    topics: [in/a]
    republish: b/%%c
    select: >
      SELECT id FROM message -- all
      WHERE qos = 1
""" % hook.url)
        with broker:
            for words in (r"events: topics has \$events.*/connected", "folded: .*comment",
                          "folded: republish has no placeholders"):
                assert broker.logged(words)
            assert "comment" in tried(broker, "warning", export="folded")[0]["warning"]


@test
def a_rule_republishes_below_its_topic_but_not_to_it():
    with Exporter(topics=["chat"], republish="chat/#", select="SELECT payload AS out_topic FROM message") as broker:
        client = listen(broker, "chat/+")
        broker.send(b"chat", b"chat/ann", topic="chat")
        assert client.receive(25).topic == "chat/ann"
        broker.await_line(exported=1, dead_letters=1, backlog=0)
        assert "loop" in broker.line()["last_dead_letter"]
        broker.send(*[b"chat"] * 1000, topic="chat")
        wait_until(lambda: "resend '$export/out'" in ask(broker, "health")[0].get("remedy", ""), 25)


@test
@within(120)
def json_stays_valid_while_other_rules_fill_the_heap():
    broker = republisher(select="SELECT id FROM message WHERE json_valid(payload)")
    broker.exports += [dict(broker.export, name="rule%d" % n) for n in range(15)]
    with broker:
        broker.send(*[b"[0%s]" % (b",0" * 500000)] * 3, topic="in/a")
        for export in broker.exports:
            broker.await_line(export["name"], exported=3, skipped=0)


run()
