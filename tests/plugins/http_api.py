#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_api.py - the routes below /api/v1 at one node"""
import base64
import contextlib
import json
import os
import pathlib
import re
import select
import signal
import socket
import subprocess

import yaml

from lib.control import ask, vibemqctl, with_control
from lib.tap import PATIENCE, config, run, test
from lib.users import write
from lib.wait import wait_until
from lib.web import OTHER_TOKEN, TOKEN, Broker, call

TOP = pathlib.Path(__file__).resolve().parents[2]
HEAD = b"POST /api/v1/publish HTTP/1.1\r\nAuthorization: Bearer %s\r\n" % TOKEN.encode()
HEAD += b"Content-Type: application/json\r\n"


def given(one):
    broker = Broker(**{"has_token": True, **one.config})
    if "token_file" in broker.options:
        broker.settings["plugins"].append({"name": "auth", "allow_anonymous": True, "all_topics": True})
    return with_control(broker)


def items(broker, *request, **how):
    status, answer = call(broker, *request, **how)
    assert status == 200 and answer["errors"] == [] and "error" not in answer, (status, answer)
    return answer["items"]


def refused(broker, status, why, *request, **how):
    got, answer = call(broker, *request, **how)
    assert got == status and why in answer["error"], (status, why, got, answer)


def listen(broker):
    reader = broker.client("reader")
    reader.subscribed("#")
    return reader


def add_limited(broker, *rights):
    token = broker.add_token("shop", "publish", *rights)
    broker.options["tokens"][-1]["topics"] = ["orders/#", "+/state"]
    broker.reload()
    return token


@test
def the_requests_of_the_manual_work_as_written(broker):
    page = (TOP / "docs/applications.md").read_text()
    shop, = yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.S)[1])["plugins"][1]["tokens"]
    broker.options["tokens"] = [{**shop, "file": write(broker, "shop", OTHER_TOKEN)}]
    broker.reload()
    text = page + (TOP / "man/vibemq-http.7").read_text().replace("\\e", "\\")
    text = text.replace("127.0.0.1:9883", "%s:%d" % broker.address())
    (variables, _), *examples = re.findall(r"^\$ (.*\n(?: .*\n)*)(\{.*\n)?", text, re.M)
    assert len(examples) == text.count("$ curl") > 15
    for command, shown in examples:
        script = 'curl() { command curl -q -sS --fail-with-body "$@"; }\n' + variables + command
        done = subprocess.run(["sh", "-c", script], capture_output=True, text=True,
                              env={"PATH": os.environ["PATH"], "TOKEN": TOKEN, "SHOP": OTHER_TOKEN})
        assert done.returncode == (22 if shown.startswith('{"error"') else 0) and shown in ("", done.stdout), done


@test
def the_document_and_the_routes_have_every_command_also_of_plugins(broker):
    paths = call(broker, "openapi.json")[1]["paths"]
    lines = ask(broker, "commands")
    assert set(paths) == {"/" + line["command"] for line in lines} and "/user-add" in paths
    for line in lines:
        path = paths["/" + line["command"]]
        schema = path["post"]["requestBody"]["content"]["application/json"]["schema"]
        if line["type"] == "argument":
            assert (schema["properties"][line["argument"]].get("type") == "boolean") == ("value" not in line)
            assert (line["argument"] in schema.get("required", [])) == line["required"]
        else:
            assert ("get" in path) != line["changes"]
            refused(broker, 400, "x: there is no such member; there are: " + ", ".join(schema["properties"]),
                    line["command"], {"x": 1})


@test
def a_message_arrives_with_its_bytes_and_properties(broker):
    reader = listen(broker)
    payload, pairs = bytes(range(256)) * 4000, [("a,=%", "ü\"\\ +,%2C"), ("a,=%", ""), ("", "\U0001F600")]
    items(broker, "publish", {
        "topic": "a b", "payload_base64": base64.b64encode(payload).decode(), "qos": 2, "expiry_s": 1000,
        "content_type": "x/y", "response_topic": "r", "correlation_data_base64": "AP8=",
        "user_properties": [{"name": name, "value": value} for name, value in pairs]})
    got = dict(reader.expect_publish("a b", payload).properties)
    assert 900 < got.pop("message_expiry_interval") <= 1000
    assert got == {"content_type": "x/y", "response_topic": "r", "correlation_data": b"\0\xff",
                   "user_property": pairs}, got

    text = "".join(map(chr, range(1, 300))) + "\\u0000\uffff\U0001F600" + "[" * 2000
    message = {"topic": "t", "payload": text, "utf8": True, "user_properties": {"z": "1", "a": ","}}
    items(broker, "publish", message)
    items(broker, "bulk-publish", {"messages": [message]})
    vibemqctl(broker, "publish", "t", "--payload", text, "--utf8", "--user-properties", "z=1", "--user-properties",
              "a=%2C")
    for _ in range(3):
        got = reader.expect_publish("t", text.encode()).properties
        assert got == {"payload_format_indicator": 1, "user_property": [("z", "1"), ("a", ",")]}, got


@test
def a_batch_keeps_its_order_and_a_long_list_is_one_object(broker):
    reader = broker.client("reader")
    reader.subscribed("7/#")
    topics = ["%d/%0400d" % (i % 10, i) for i in range(1000)]
    batch = [{"topic": topic, "payload": "x", "retain": True} for topic in topics]
    refused(broker, 400, "messages: send at most 1000", "bulk-publish", {"messages": batch + batch[:1]})
    assert [item["topic"] for item in items(broker, "bulk-publish", {"messages": batch})] == topics
    for topic in topics[7::10]:
        reader.expect_publish(topic, b"x")
    assert sorted(item["topic"] for item in items(broker, "retained")) == sorted(topics)
    assert len(items(broker, "retained?filter=7/+&limit=3")) == 3


@test
def a_large_change_is_completed_and_counts_what_it_does_not_list(broker):
    for i in range(4):
        items(broker, "bulk-publish", {"messages": [{"topic": "%d/%060000d" % (i, k), "payload": "x", "retain": True}
                                                    for k in range(20)]})
    status, answer = call(broker, "retained", {"filter": "#", "clear": True})
    assert status == 200 and len(answer["items"]) + answer["omitted"] == 80 and not items(broker, "retained")


@test
@config(limits={"max_retained_messages": 2})
def a_batch_that_fails_in_its_middle_lists_what_was_published(broker):
    status, answer = call(broker, "bulk-publish",
                          {"messages": [{"topic": t, "payload": "x", "retain": True} for t in "abcd"]})
    assert status == 503 and answer["error"].startswith("messages[2] and those after it"), answer
    assert [item["topic"] for item in answer["items"]] == ["a", "b"]


@test
def a_wrong_message_is_named_and_nothing_of_its_batch_is_published(broker):
    reader = listen(broker)
    for wrong in ({"Qos": 1}, {"qos": "1"}, {"qos": 3}, {"qos": 0.5}, {"qos": 2**64 + 1}, {"qos": True},
                  {"retain": "false"},
                  {"retain": 0}, {"payload": None}, {"payload": {}}, {"payload": "a\0b"}, {"payload": "\ud800"},
                  {"command": "reload"}, {"limit": 1}, {"topic": "a/#"}, {"topic": ""}, {"expiry_s": 2**32},
                  {"payload_base64": "AA"}, {"payload_base64": "A-_A"}, {"payload_base64": "", "payload": ""},
                  {"utf8": True, "payload_base64": "/w=="}, {"response_topic": "+"}, {"content_type": "x" * 65536},
                  {"user_properties": {"a": 1}}, {"user_properties": [{"name": "a"}]}, {"user_properties": "a=b"}):
        refused(broker, 400, next(iter(wrong)), "publish", {"topic": "a", **wrong})
        refused(broker, 400, "messages[150]", "bulk-publish",
                {"messages": [{"topic": "a"}] * 150 + [{"topic": "a", **wrong}]})
    items(broker, "publish", {"topic": "first"})
    reader.expect_publish("first")


@test
def what_is_not_strictly_json_is_refused_with_its_place(broker):
    for body, why in ((b'{"topic":"a",\n "t\\u006fpic":"b"}', "topic: line 2, column 14: this member comes twice"),
                      (b'{"topic":"a"}\0', "column 14: there is a NUL"),
                      (b'{"topic":"\xff"}', "column 11: this is not UTF-8"),
                      (b'{"a":' + b"[" * 100000, "a" + "[0]" * 7 + ": line 1, column 14: this is nested deeper"),
                      (b'{"topic":"a"}{}', "column 14"), (b'{"topic":"a",}', "column 14"),
                      (b"{'topic':'a'}", "column 2"),
                      (b'{"topic":"a"/**/}', "column 13"), (b'{"topic":"a', "topic: line 1"),
                      (b'{"qos":01}', "column 9"),
                      (b'{"qos":NaN}', "qos: line 1"), (b'{"a":"\\', "no such escape"), (b'{"a":[1,]}', "a[1]"),
                      (b"[" + b"0," * 100000, "more than 100000 values"), (dict.fromkeys(range(257)), "more than 256"),
                      (b"[]", "must be an object"), (b"", "topic: this is required"),
                      ({"\x1f\"": 1}, "\x1f\": there is no")):
        refused(broker, 400, why, "publish", body)
    items(broker, "publish", b'\xef\xbb\xbf {"topic" : "a\\/b"}\r\n',
          **{"Content-Type": "Application/JSON ; charset=utf-8"})
    for query in ("count=x", "count=0", "count=1&count=2", "text=%00", "text=%ff", "reverse=no", "command=reload"):
        refused(broker, 400, query.split("=")[0] + ": ", "find?" + query)


@test
def a_generated_password_is_an_item_of_the_answer(broker):
    answer = items(broker, "user-add", {"user": "u", "generate": True})
    password, = (item["password"] for item in answer if item["type"] == "password")
    broker.client("c", username="u", password=password).pinged()
    refused(broker, 400, "either", "user-passwd", {"user": "u", "generate": False})


@test
def failures_have_the_usual_status(broker):
    items(broker, "role-set", {"role": "r", "publish": ["a/+", "b"]})
    user = {"user": "u", "password": "p", "roles": ["r"]}
    items(broker, "user-add", user)
    refused(broker, 409, "exists already", "user-add", user)
    refused(broker, 409, "role", "role-remove", {"role": "r"})
    refused(broker, 400, "publish[1]", "role-set", {"role": "r", "publish": ["a", "b,#"]})
    for request in (["nothing"], [""], ["backup-read"], ["client?client=x"], ["status?node=x"],
                    ["unban", {"client": "x"}],
                    ["user-remove", {"user": "x"}], ["role-remove", {"role": "x"}]):
        refused(broker, 404, "there is no", *request)
    refused(broker, 401, "Bearer", "publish", {"topic": "a"}, token=OTHER_TOKEN)
    refused(broker, 405, "POST", "status", method="DELETE")
    refused(broker, 415, "application/json", "publish", {"topic": "a"}, **{"Content-Type": "text/plain"})


@test
def a_body_may_come_slowly_but_not_be_too_large(broker):
    with socket.create_connection(broker.address(), 20 * PATIENCE) as talk, talk.makefile("rb") as answer:
        talk.sendall(HEAD + b"Connection: close\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n")
        assert answer.readline() + answer.readline() == b"HTTP/1.1 100 Continue\r\n\r\n"
        for piece in (b'3\r\n{"t\r\n6\r\nop', b'ic":\r\n4\r\n"a"}\r', b"\n0\r\n", b"\r\n"):
            broker.await_idle()
            talk.sendall(piece)
        assert re.match(rb'HTTP/1.1 200.*"topic":"a"', answer.read(), re.S)
    refused(broker, 413, "2097152 bytes (max_body_size)", "publish", b" " * 9000000)
    refused(broker, 413, "other nodes", "kick", {"client": "x" * 70000})
    broker.options["max_body_size"] = 1024
    broker.reload()
    items(broker, "status", b"{}".ljust(1024))
    refused(broker, 413, "1024 bytes", "status", b"{}".ljust(1025))
    refused(broker, 413, "1024 bytes", "status", [b"{}", b" " * 1024])
    assert broker.logged("refused, because the body has more than")


@test
def a_trace_comes_line_by_line(broker):
    refused(broker, 400, "filter", "trace?topic=a%23")
    client, connection = broker.client("c"), broker.connect()
    connection.request("GET", "/api/v1/trace?topic=t", headers={"Authorization": "Bearer " + TOKEN})

    def has_answer():
        client.published("t")
        return select.select([connection.sock], [], [], 0)[0]
    wait_until(has_answer, 60)
    answer = connection.getresponse()
    assert answer.getheader("Content-Type") == "application/x-ndjson"
    assert json.loads(answer.readline())["type"] != "error"
    connection.close()


@test
def a_limited_token_can_only_publish_to_its_topics(broker):
    token, reader = add_limited(broker), listen(broker)
    for name in {line["command"] for line in ask(broker, "commands")} - {"publish", "bulk-publish"}:
        refused(broker, 403, "may only publish", name, {}, token)
        assert call(broker, name, token=token)[0] in (403, 405)
        assert {broker.ask("/api/%s?topic=orders/1" % name, method, token)[0] for method in ("GET", "POST")} == {403}
    for path in ("/metrics", "/whoami", "/api/v1/openapi.json", "/api/publish?topic=orders/1"):
        assert broker.ask(path, token=token)[0] == 403, path
    for topic in ("doors", "orders2", "/orders/1", "a/b/state", "$x/state", "+/state", ""):
        refused(broker, 403, "topic: ", "publish", {"topic": topic}, token)
        refused(broker, 403, "messages[1].topic", "bulk-publish",
                {"messages": [{"topic": "orders"}, {"topic": topic}]}, token)
        assert broker.ask("/api/publish?topic=" + topic, "POST", token)[0] == 403
    for request in ("publish?topic=orders&topic=x", "publish?topic=orders&command=reload",
                    'bulk-publish?messages={"topic":"x"}'):
        assert broker.ask("/api/" + request, "POST", token)[0] == 403
    items(broker, "publish", {"topic": "orders/1"}, token)
    items(broker, "bulk-publish", {"messages": [{"topic": "a/state"}]}, token)
    broker.lines("publish", "POST", token, topic="orders")
    for topic in ("orders/1", "a/state", "orders"):
        reader.expect_publish(topic)


@test
def a_token_that_may_publish_reads_only_if_that_is_written(broker):
    token = add_limited(broker)
    for rights, status in (["publish", "payloads"], 403), (["publish", "payloads", "read"], 200):
        broker.options["tokens"][0]["rights"] = rights
        broker.reload()
        assert call(broker, "retained", token=token)[0] == status, rights


@test
def a_limit_that_would_not_hold_is_an_error(broker):
    token = add_limited(broker)
    item = {key: broker.options["tokens"][0][key] for key in ("name", "file")}
    for wrong in ({"rights": ["publish"]}, {"rights": ["publish"], "topics": []}, {"topics": ["a"]},
                  {"rights": ["publish", "change"], "topics": ["a"]}, {"rights": ["publish"], "topics": ["a#"]}):
        broker.options["tokens"] = [{**item, **wrong}]
        broker.write_settings()
        refused(broker, 400, "topics", "reload", {})
        refused(broker, 403, "topic: ", "publish", {"topic": "a"}, token)


@test
def a_change_needs_post_and_the_right_and_is_logged(broker):
    reader, viewer = add_limited(broker, "read"), broker.add_token("viewer", "payloads")
    broker.reload()
    items(broker, "publish", {"topic": "a", "payload": "hidden", "retain": True, "user_properties": {"a": "hidden"}})
    items(broker, "bulk-publish", {"messages": [{"topic": "b", "payload": "hidden"}]})
    for token in (reader, viewer):
        refused(broker, 403, "change", "retained", {"filter": "#", "clear": True}, token)
        refused(broker, 403, "change", "kick", {"client": "c"}, token)
        assert items(broker, "retained", {"filter": "#", "clear": False}, token)
    refused(broker, 403, "change", "publish", {"topic": "a"}, viewer)
    refused(broker, 403, "payloads", "retained?values=true")
    refused(broker, 405, "POST", "publish?topic=a&retain=true")
    refused(broker, 400, "clear: ", "retained?filter=a&clear=true")
    refused(broker, 400, "needs a filter", "retained", {"clear": True})
    refused(broker, 400, "behind the path", "retained?filter=b", {"filter": "#", "clear": True})
    assert items(broker, "retained?values=true", token=viewer)[0]["value"] == "hidden"
    assert broker.logged(r'audit: token_file:3 at 127\.0\.0\.1:\d+: publish --topic "a".*: done')
    assert broker.logged("audit: shop at .*: retained: refused") and not broker.logged("hidden")


@test
def a_publish_leaves_one_line_in_the_audit_log_with_its_outcome(broker):
    items(broker, "publish", {"topic": "a=b"})
    items(broker, "bulk-publish", {"messages": [{"topic": "b"}, {"topic": "c"}]})
    refused(broker, 400, "SYS", "publish", {"topic": "$SYS/a"})
    refused(broker, 400, "SYS", "bulk-publish", {"messages": [{"topic": "b"}, {"topic": "$SYS/a"}]})
    refused(broker, 400, "qos", "publish", {"topic": "a", "qos": 3})
    wait_until(lambda: broker.logged("publish: refused: qos"))
    assert re.findall(r"audit: token_file:3 at \S+ (.*publish.*)", broker.log()) == [
        'publish --topic "a\\075b": done',
        "bulk-publish --messages (not logged): done",
        'publish --topic "$SYS/a": refused: "nothing was published: only the broker publishes below $SYS"',
        'bulk-publish --messages (not logged): refused: '
        '"messages[1]: nothing was published: only the broker publishes below $SYS"',
        "publish: refused: qos: this must be a whole number from 0 to 2"]


@test
def each_of_many_simultaneous_publishes_is_in_the_log_when_it_is_answered(broker):
    host, port = broker.logged(r"http: .*http://([\d.]+):(\d+)").groups()
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection((host, int(port)), 60 * PATIENCE)) for _ in range(90)]
        for n in range(2):      # in the second round, the broker has accepted all and reads them at once
            broker.signal(signal.SIGSTOP)
            for i, one in enumerate(sockets):
                body = b'{"topic": "t/%d/%d"}' % (n, i)
                one.sendall(HEAD + b"Content-Length: %d\r\n\r\n" % len(body) + body)
            broker.signal(signal.SIGCONT)
            for i, one in enumerate(sockets):
                assert one.recv(4096).startswith(b"HTTP/1.1 200")
                with open(broker.log_path, encoding="utf-8") as log:
                    assert log.read().count('publish --topic "t/%d/%d": done\n' % (n, i)) == 1
    assert sum(line["count"] for line in ask(broker, "timeline") if line.get("kind") == "change") == 180


@test
@config(has_token=False)
def without_tokens_only_this_machine_reads_and_nobody_changes(broker):
    assert items(broker, "status")
    refused(broker, 403, "nothing can be changed", "publish", {"topic": "a"})
    for path in ("status", "openapi.json"):
        refused(broker, 403, "only localhost", path, Host="site.example")
        refused(broker, 403, "proxy", path, Via="1.1 proxy")
    for method in (b"GET", b"OPTIONS"):
        answer = broker.talk(method + b" /api/v1/status HTTP/1.0\r\nOrigin: http://site.example\r\n\r\n")
        assert b"X-Accel-Redirect" in answer and b"Access-Control" not in answer


@test
def requests_that_arrive_while_the_broker_ends_do_no_harm(broker):
    """A command would find the state of the verdict freed, which the log reports as a fault."""
    for _ in range(5):
        talks = [socket.create_connection(broker.address()) for _ in range(20)]
        for talk in talks:
            talk.sendall(b"GET /health/ready HTTP/1.1\r\nHost: localhost\r\n\r\n" * 100)
        assert talks[0].recv(12) == b"HTTP/1.1 200"
        broker.signal(signal.SIGTERM)
        assert broker.wait_exit() == 0
        for talk in talks:
            talk.close()
        assert not broker.logged("CRITICAL")
        broker.start()


run(given=given)
