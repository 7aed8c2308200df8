# SPDX-License-Identifier: Apache-2.0
"""http_access.py - whom the plugin http answers: tokens, names of hosts, and requests through proxies"""
import http.client
import os
import re
import socket

from lib import packet as p
from lib.tap import PATIENCE, config, run, test
from lib.web import OTHER_TOKEN, TOKEN, Broker


@test
def without_a_token_file_nothing_can_be_changed(broker):
    client = broker.client("a")
    assert broker.ask("/api/kick?client=a", "POST")[0] == 403
    assert "not allowed" in broker.lines("kick", client="a")[0]["error"]
    client.published("a", b"", 1)


@test
@config(has_token=True)
def with_a_token_file_a_token_is_needed(broker):
    client = broker.client("a")
    for token in (None, "", TOKEN[:-1], TOKEN + "x", TOKEN[:-1] + "x", "x" + TOKEN[1:], TOKEN.upper(), OTHER_TOKEN):
        for path in ("/metrics", "/api/clients", "/api/kick?client=a"):
            assert broker.ask(path, "POST" if "kick" in path else "GET", token)[0] == 401, (path, token)
    for path in ("/", "/health/live", "/health/ready"):
        assert broker.ask(path, Host="broker.example.org")[0] == 200
    assert broker.ask("/metrics", token=TOKEN)[0] == 200
    assert "not allowed" in broker.lines("kick", token=TOKEN, client="a")[0]["error"]
    assert broker.lines("kick", "POST", TOKEN, client="a")[0]["client"] == "a"
    assert client.expect(p.DISCONNECT).reason == 0x98
    assert broker.logged("can read .*tokens: chmod o-r it")


@test
@config(has_token=True)
def a_reload_replaces_tokens_and_does_not_open_the_door_without_them(broker):
    broker.write_tokens(OTHER_TOKEN, TOKEN)
    broker.reload()
    assert broker.ask("/metrics", token=OTHER_TOKEN)[0] == broker.ask("/metrics", token=TOKEN)[0] == 200
    broker.write_tokens(OTHER_TOKEN)
    broker.reload()
    assert broker.ask("/metrics", token=TOKEN)[0] == 401
    del broker.options["token_file"]
    broker.reload()
    assert broker.ask("/metrics")[0] == broker.ask("/metrics", token=OTHER_TOKEN)[0] == 401
    assert broker.logged("no token is left")


@test
def pages_of_other_hosts_are_not_answered(broker):
    for host in ("evil.example.org", "127.0.0.1.example.org", "localhost.test", "192.0.2.1:9883", "[2001:db8::1]", ""):
        assert broker.ask("/api/clients", Host=host)[0] == 403, host
    for host in ("localhost", "LOCALHOST:80", "127.0.0.1:9883", "127.9.9.9", "[::1]", "[::1]:80"):
        assert broker.ask("/api/clients", Host=host)[0] == 200, host


@test
def mistakes_in_the_configuration_are_named_with_their_place(broker):
    broker.stop()
    for changes, error in (
            ({"address": "0.0.0.0:0"}, r"vibemqd.yaml:\d+:\d+: address: .*or a token_file"),
            ({"token_file": "/none"}, r"vibemqd.yaml:\d+:\d+: token_file: .*/none"),
            ({"token_file": broker.token_file}, r"vibemqd.yaml:\d+:\d+: token_file: .*tokens:3: .*32 characters"),
            ({"address": "127.0.0.1:%d" % broker.addresses[0][1]}, "in use")):
        broker.write_tokens("short")
        broker.settings["plugins"] = [dict(broker.options, **changes)]
        broker.settings["listeners"] = [{"address": "127.0.0.1:%d" % broker.addresses[0][1]}]
        assert broker.spawn().wait_exit() != 0
        assert broker.logged(error), broker.log()
    broker.settings["plugins"] = [broker.options]
    broker.start()


@test
@config(has_token=True)
def the_console_needs_nothing_from_elsewhere(broker):
    connection = broker.connect()
    connection.request("GET", "/")
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    policy = set(answer.getheader("Content-Security-Policy").split("; "))
    assert {"default-src 'none'", "script-src 'self'", "frame-ancestors 'none'"} <= policy, policy
    seen, waiting = set(), set(re.findall(r'"console/([\w.]+)"', text))
    while waiting:
        seen.add(name := waiting.pop())
        status, content = broker.ask("/console/" + name)
        assert status == 200, name
        waiting |= set(re.findall(r"from '\./([\w.]+)'", content)) - seen
        text += content
    assert seen | {"index.html"} == set(os.listdir(os.path.join(os.environ["VMQ_TOP_SRCDIR"], "plugins/http/console")))
    assert set(re.findall(r"https?://[\w.]+", text)) <= {"http://www.w3.org"}
    assert [broker.ask("/console/" + name)[0] for name in ("", "index.html", "../http.c", "main.js/")] == [404] * 4


def answer_to(broker, head):
    """Returns the status and the fields."""
    with socket.create_connection(broker.address(), 20 * PATIENCE) as talk, http.client.HTTPResponse(talk) as answer:
        talk.sendall(head.encode() + b"\r\n\r\n")
        answer.begin()
        return answer.status, answer.headers


@test
def proxies_are_recognized_by_their_fields(broker):
    for field in ("X-Forwarded-For: 192.0.2.1", "forwarded: for=192.0.2.1", "Via: 1.1 caddy", "X-Real-IP: ::1",
                  "X-Forwarded-Host: a", "X-Forwarded-Proto: https", "X-Forwarded-Port: 1", "X-Forwarded-Server: a"):
        assert answer_to(broker, "GET /api/clients HTTP/1.1\r\nHost: localhost\r\n" + field)[0] == 403, field
    assert answer_to(broker, "GET /api/clients HTTP/1.0\r\nHost: localhost\r\nConnection: close")[0] == 403     # nginx
    for head in ("1.0", "1.0\r\nHost: localhost", "1.1\r\nHost: localhost\r\nConnection: close"):
        status, fields = answer_to(broker, "GET /api/clients HTTP/" + head)
        assert status == 200 and fields["X-Accel-Buffering"] == "no" and fields["X-Accel-Redirect"], head


@test
def a_target_may_be_a_whole_url_whose_host_counts(broker):
    for line, host, expected in (
            ("GET http://localhost/api/clients?x", "localhost", 400), ("GET HTTP://[::1]:80/metrics", "a", 200),
            ("GET http://localhost", "localhost", 200), ("\r\nGET /metrics", "localhost", 200),
            ("GET http://example.org/metrics", "localhost", 403), ("GET http:///metrics", "localhost", 400),
            ("GET http://localhost:1@example.org/metrics", "localhost", 400)):
        assert answer_to(broker, "%s HTTP/1.1\r\nHost: %s" % (line, host))[0] == expected, line


run(lambda one: Broker(**one.config))
