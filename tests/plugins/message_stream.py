#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""message_stream.py - "trace --values" at one broker: its lines, its bounds, and who may read it"""
import contextlib
import http.client
import json
import subprocess
import time

from lib import packet as p
from lib.accounts import add_operator, change
from lib.control import Operator, ask, start_vibemqctl, with_control
from lib.tap import config, run, test, within
from lib.users import write
from lib.viewer import Viewer
from lib.wait import wait_until
from lib.web import Broker, call, log_in

PROPERTIES = {"payload_format_indicator": 1, "content_type": "text/plain", "response_topic": "back",
              "correlation_data": b"\0\xff", "user_property": [("a=,", "5%"), ("a=,", ""), ("", "ä")]}


def given(one):
    settings = dict(one.config)
    is_open = settings.pop("is_open", False)
    broker = with_control(Broker(**settings))
    broker.settings["plugins"].append({"name": "auth", "allow_anonymous": True})
    if is_open:
        broker.options["show_payloads"] = True
    else:
        broker.token, broker.reader = broker.add_token("anna", "read", "payloads"), broker.add_token("reader", "read")
    return broker


def counter(broker, name):
    return ask(broker, "counters", counter="vibemq_viewers_%s_total" % name)[0]["value"]


@test
def a_line_has_the_publisher_and_all_that_is_needed_to_publish_the_message_again(broker):
    viewer, reader = Viewer(broker, "a/+"), broker.client("reader")
    publisher = broker.client("p", will=p.Will("a/will", b"\xfe"))
    publisher.published("b/other", b"", 1)
    publisher.published("a/b", "ü".encode(), 2, retain=True, properties=dict(PROPERTIES, message_expiry_interval=90))
    line = viewer.next(client="p", topic="a/b", qos=2, retain=True, value="ü", payload_bytes=2, expiry_s=90)
    assert abs(line["at_ms"] / 1000 - time.time()) < 600
    reader.subscribed("a/again")
    names = "utf8", "content_type", "response_topic", "correlation_data_base64", "user_properties"
    ask(broker, "publish", topic="a/again", **{name: line[name] for name in names})
    assert reader.expect_publish("a/again").properties == PROPERTIES
    assert "client" not in viewer.next(topic="a/again", value="", retain=False)
    publisher.drop()
    viewer.next(client="p", will=True, value_base64="/g==")


@test
def a_viewer_is_no_subscriber_and_leaves_a_plain_trace_as_it_is(broker):
    viewer, trace, publisher = Viewer(broker, "$share/g/t", client="p*"), Operator(broker), broker.client("p")
    broker.client("other").published("t", b"", 1)
    publisher.publish("t", b"first", 1)
    publisher.expect(p.PUBACK, reason=0x10)     # No matching subscribers
    viewer.next(value="first")
    member = broker.client("member")
    member.subscribed("$share/g/t", qos=1)
    trace.send("trace", topic="t")
    broker.await_idle()
    for i in range(10):
        publisher.published("t", b"%d" % i, 1)
        member.taken("t", b"%d" % i)
        viewer.next(value=str(i))
        line = trace.line()
        assert line["type"] == "trace" and "value" not in line, line


@test
def long_payloads_topics_and_properties_are_cut_and_marked(broker):
    viewer, publisher = Viewer(broker), broker.client("p")
    publisher.published("t", ("€" * 30000).encode(), 1)
    assert "header_is_cut" not in viewer.next(value="€" * (65536 // 3), value_is_cut=True, payload_bytes=90000)
    publisher.published("€" * 2000, b"", 1)
    viewer.next(topic="€" * (1024 // 3), header_is_cut=True)
    publisher.published("t", b"x", 1, properties={"content_type": "x" * 9000})
    assert "content_type" not in viewer.next(value="x", header_is_cut=True)


@test
@within(120)
def a_viewer_that_does_not_read_holds_nobody_up_and_learns_how_much_it_has_missed(broker):
    publisher = broker.client("p")
    for size, n, most in (10, 40000, 10000), (60000, 400, 80):
        viewer, before = Viewer(broker), counter(broker, "left_out")
        publisher.send(p.publish(5, "t", b"x" * size) * (n - 1))
        publisher.published("t", b"", 1)
        n_listed = n_left_out = 0
        while n_listed + n_left_out < n:
            line = viewer.line()
            n_listed += line["type"] == "message"
            n_left_out += line.get("left_out", 0)
        assert 0 < n_listed < most and n_left_out == n - n_listed == counter(broker, "left_out") - before, n_listed
        viewer.close()
        broker.await_idle()


@test
@config(limits={"max_viewers": 1})
def viewers_are_limited_and_one_that_leaves_makes_room(broker):
    viewer = Viewer(broker)
    assert "limits.max_viewers" in ask(broker, "trace", topic="#", values=True)[0]["error"]
    assert counter(broker, "refused") == 1 and broker.logged("limits.max_viewers is reached")
    assert ask(broker, "health")[0]["cause"] == "no_room"
    viewer.close()
    wait_until(lambda: ask(broker, "trace", topic="#", values=True, limit=1)[0]["type"] == "stream", 10, "room")
    assert "not a topic filter" in ask(broker, "trace", topic="a#", values=True)[0]["error"]


@test
def vibemqctl_prints_one_line_that_cannot_steer_a_terminal(broker):
    publisher, payload = broker.client("p"), "a\n\x1b[2J\x9b\u202e"
    path = write(broker, "printed", "")
    with open(path, "w") as output, open(path, encoding="utf-8") as printed:
        with start_vibemqctl(broker, "trace", "--topic", "#", "--values", stdout=output,
                             stdin=subprocess.DEVNULL) as process:
            try:
                line, _ = wait_until(lambda: publisher.published("t\u202e", payload.encode(), 1, retain=True) and
                                     printed.readline(), 20, "a line")
            finally:
                process.kill()
    assert line.split()[1:] == r"client p t\u202e qos 1 retain 11 bytes a\u000a\u001b[2J\u009b\u202e".split(), line


# ---- rights ----

@contextlib.contextmanager
def ends_afterwards(broker, token):
    """Streams of both APIs show a message before the block, and are closed after it."""
    streams = []
    for api in "/api/", "/api/v1/":
        connection = broker.connect()
        connection.request("GET", api + "trace?topic=t&values=true", headers={"Authorization": "Bearer " + token})
        streams.append(connection.getresponse())
        assert json.loads(streams[-1].readline())["type"] == "stream"
    broker.client().published("t", b"secret", 1)
    for stream in streams:
        assert any(b"secret" in line for line in stream)
    yield
    for stream in streams:
        with contextlib.suppress(http.client.IncompleteRead, ConnectionResetError):
            for i, line in enumerate(stream):
                assert i < 2, "heartbeats go on"


@test
def without_the_right_there_is_no_stream(broker):
    assert "not allowed" in broker.lines("trace", token=broker.reader, topic="#", values="true")[0]["error"]
    assert call(broker, "trace?topic=t&values=true", token=broker.reader)[0] == 403


@test
@within(120)
def the_stream_ends_with_the_right_of_its_token_and_with_the_token(broker):
    item = broker.options["tokens"][0]
    with ends_afterwards(broker, broker.token):
        assert broker.logged("audit: anna at .*: asks to watch messages")
        item["rights"] = ["read"]
        broker.reload()
    item["rights"] = ["read", "payloads"]
    broker.reload()
    plain = broker.connect()
    plain.request("GET", "/api/trace?topic=later", headers={"Authorization": "Bearer " + broker.token})
    with ends_afterwards(broker, broker.token):
        write(broker, "anna", "")
        broker.reload()
    broker.client().published("later", b"", 1)
    assert b"later" in plain.getresponse().readline(), "a trace without payloads outlasts its token"


@test
@within(120)
def the_stream_ends_with_the_right_of_its_user_and_with_the_login(broker):
    add_operator(broker, "eve", "payloads")
    token = log_in(broker, "eve")
    with ends_afterwards(broker, token):
        assert call(broker, "/logout", {}, token)[0] == 200
    with ends_afterwards(broker, log_in(broker, "eve")):
        change(broker, "user-console", user="eve", rights="read")


@test
@within(120)
@config(is_open=True)
def the_stream_ends_with_show_payloads(broker):
    with ends_afterwards(broker, ""):
        broker.options["show_payloads"] = False
        broker.reload()


run(given)
