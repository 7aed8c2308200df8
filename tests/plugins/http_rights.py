#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_rights.py - the plugin http: the rights of tokens, forms, the log of changes, and TLS"""
import http.client
import json
import os
import re
import socket

from lib.secure import Authority
from lib.tap import PATIENCE, run, test
from lib.users import write
from lib.wait import wait_until
from lib.web import TOKEN, Broker

CHUNKED = b"Transfer-Encoding: chunked\r\n\r\n"
FORM = b"POST /api/publish?topic=a HTTP/1.1\r\nConnection: close\r\nAuthorization: Bearer %s\r\n" % TOKEN.encode() + (
    b"Content-Type: application/x-www-form-urlencoded; charset=UTF-8\r\n")


def given(_):
    return Broker(has_token=True)


def shows_payloads(broker, token):
    answers = [broker.lines(command, token=token, values="true") for command in ("retained", "topics", "traffic")]
    refused = ["not allowed" in lines[0].get("error", "") for lines in answers]
    assert all(refused) or (not any(refused) and answers[0][0]["value"] == "secret"), answers
    return not any(refused)


@test
def each_token_has_its_rights_and_changes_are_logged_with_its_name(broker):
    broker.client("p").published("a", b"secret", 1, retain=True)
    tokens = {"reader": broker.add_token("reader", "read"), "viewer": broker.add_token("viewer", "payloads"),
              "anna": broker.add_token("anna", "change", "payloads"), "token_file:3": TOKEN}
    broker.reload()
    for name, rights in (("reader", []), ("viewer", ["payloads"]),
                         ("anna", ["change", "payloads"]), ("token_file:3", ["change"])):
        token = tokens[name]
        said = json.loads(broker.ask("/whoami", token=token)[1])
        assert said == {"name": name, "has_token": True, "rights": ["read"] + rights}
        assert broker.ask("/metrics", token=token)[0] == 200
        assert shows_payloads(broker, token) == ("payloads" in rights)
        assert broker.ask("/api/kick?client=x", "POST", token)[0] == (200 if "change" in rights else 403)
        assert bool(broker.logged(r'audit: %s at 127\.0\.0\.1:\d+: kick --client "x"' % name)) == ("change" in rights)
        assert "not allowed" in broker.lines("publish", token=token, topic="a")[0]["error"]
    assert broker.ask("/whoami")[0] == 401


@test
def without_tokens_payloads_are_shown_only_on_request(broker):
    broker.stop()
    del broker.options["token_file"]
    broker.start()
    broker.client("p").published("a", b"secret", 1, retain=True)
    assert not shows_payloads(broker, None)
    broker.options["show_payloads"] = True
    broker.reload()
    assert shows_payloads(broker, None) and broker.ask("/api/kick?client=p", "POST")[0] == 403


@test
def a_token_is_revoked_by_emptying_or_deleting_its_file(broker):
    anna, bob = broker.add_token("anna"), broker.add_token("bob")
    broker.reload()
    broker.write_tokens()
    os.remove(os.path.join(broker.dir, "anna"))
    for _ in range(2):
        broker.reload()
        assert [broker.ask("/whoami", token=token)[0] for token in (TOKEN, anna, bob)] == [401, 401, 200]
    assert broker.logged("anna has no token any more")
    del broker.options["tokens"]
    broker.reload()
    assert broker.ask("/whoami", token=bob)[0] == broker.ask("/whoami")[0] == 401
    assert broker.ask("/health/live")[0] == 200
    broker.write_tokens(TOKEN)
    broker.reload()
    assert broker.ask("/whoami", token=TOKEN)[0] == 200


@test
def the_first_token_is_needed_as_soon_as_a_reload_has_read_it(broker):
    broker.stop()
    del broker.options["token_file"]
    broker.start()
    token = broker.add_token("anna")
    broker.reload()
    assert broker.ask("/whoami")[0] == 401 and broker.ask("/whoami", token=token)[0] == 200


@test
def the_log_says_how_each_change_has_ended(broker):
    reader = broker.add_token("reader")
    broker.reload()
    broker.lines("ban", "POST", TOKEN, client="a")
    broker.lines("unban", "POST", TOKEN, client="b")
    broker.lines("ban", "POST", TOKEN, client="c", typo="\n")
    broker.lines("ban", "GET", reader, client="d")
    broker.ask("/api/ban?client=e", "POST", reader)
    broker.await_idle()
    lines = [re.sub(r".* audit: (\S+) at \S+", r"\1", line) for line in broker.log().splitlines() if " audit: " in line]
    assert lines == ['token_file:3 ban --client "a": asked', 'token_file:3 ban --client "a": done',
                     'token_file:3 unban --client "b": asked',
                     r'token_file:3 unban --client "b": refused: "there is no such ban; \"bans\" lists them"',
                     'token_file:3 ban --client "c": refused: "ban has no argument typo"',
                     'reader ban --client "d": refused: "ban changes something, which is not allowed here"',
                     'reader ban: refused: this token does not have the right "change"'], lines


@test
def a_switch_that_is_not_clearly_on_changes_nothing(broker):
    broker.client("p").published("a", b"kept", 1, retain=True)
    for value in ("0", "no", "off", "False", ""):
        assert "clear is a switch" in broker.lines("retained", "POST", TOKEN, filter="a", clear=value)[0]["error"]
    for value in ("false", "1"):
        assert broker.lines("retained", "POST", TOKEN, filter="a", clear=value)[0]["topic"] == "a"
    wait_until(lambda: not broker.lines("retained", token=TOKEN, filter="a"), 20, broker.log)


@test
def arguments_may_come_in_a_form(broker):
    reader = broker.client("reader")
    reader.subscribed("a")
    body = b"payload=a+b%2B" + b"x" * 60000
    with socket.create_connection(broker.address(), 20 * PATIENCE) as talk:
        talk.sendall(FORM + b"Content-Length: %d\r\n\r\n" % len(body) + body[:20000])
        broker.await_idle()
        talk.sendall(body[20000:])
        assert talk.makefile("rb").read().startswith(b"HTTP/1.1 200")
    reader.expect_publish("a", b"a b+" + b"x" * 60000)
    for rest, status in ((b"Content-Length: 65537\r\n\r\n", b"413"), (b"Content-Length: -1\r\n\r\n", b"400"),
                         (b"Content-Length: 0\r\nContent-Length: 1\r\n\r\n", b"400"),
                         (CHUNKED + b"10000\r\n".ljust(65536, b"x"), b"413"), (CHUNKED + b"-1\r\n", b"400"),
                         (CHUNKED + b"1\r\nab\r\n", b"400"), (CHUNKED + b"0\n\n", b"400"),
                         (b"Content-Length: 0\r\n" + CHUNKED, b"400"), (b"Transfer-Encoding: gzip\r\n\r\n", b"400"),
                         (b"Content-Length: 7\r\n\r\ntopic=b", b"400"),
                         (b"Content-Length: 10\r\n\r\npayload=\0x", b"400"),
                         (b"Content-Length: 11\r\n\r\npayload=%00", b"400")):
        assert broker.talk(FORM + rest).startswith(b"HTTP/1.1 " + status), rest
    reader.expect_quiet()


@test
def mistakes_in_tokens_and_tls_are_named_with_their_place(broker):
    broker.stop()
    file = write(broker, "other", "x" * 32)
    for changes, error in (({"tokens": [{"name": "a", "file": file, "rights": ["write"]}]}, 'rights: "write" is'),
                           ({"tokens": [{"name": "a b", "file": file}]}, "name: write it with letters"),
                           ({"tokens": [{"name": "a", "file": broker.token_file}]}, "file: .*token_file:3 has this"),
                           ({"show_payloads": True}, "show_payloads: .*give the right payloads"),
                           ({"tls": {"cert": file, "key": file}}, "tls: .*other")):
        broker.settings["plugins"] = [dict(broker.options, **changes)]
        assert broker.spawn().wait_exit() != 0
        assert broker.logged(r"vibemqd.yaml:\d+:\d+: " + error), broker.log()
    broker.settings["plugins"] = [broker.options]
    broker.start()


@test
def with_tls_only_https_is_answered_and_a_reload_renews_the_certificate(broker):
    def subject():
        connection = http.client.HTTPSConnection(*broker.address(), timeout=20 * PATIENCE, context=authority.context())
        connection.request("GET", "/api/counters", headers={"Authorization": "Bearer " + TOKEN})
        name = connection.sock.getpeercert()["subject"][0][0][1]
        assert connection.getresponse().read().endswith(b'{"type":"end","format":1}\n')
        connection.close()
        return name

    with Authority() as authority:
        broker.stop()
        broker.options["tls"] = authority.certificate("console", "first")
        broker.start()
        assert subject() == "first" and broker.logged("https://127")
        try:
            assert b"HTTP" not in broker.talk(b"GET /health/live HTTP/1.1\r\n\r\n")
        except ConnectionResetError:
            pass
        authority.certificate("console", "second")
        broker.reload()
        assert subject() == "second"
        del broker.options["tls"]
        broker.reload()
        assert subject() == "second" and broker.logged("only a restart can add or remove tls")


@test
def a_form_may_come_in_chunks(broker):
    reader = broker.client("reader")
    reader.subscribed("a")
    with socket.create_connection(broker.address(), 20 * PATIENCE) as talk:
        for part in FORM + CHUNKED + b"A;x=y\r\npay", b"load=%2\r", b"\n2\r\nB1\r\n0\r\nA: b\r\n", b"\r\n":
            broker.await_idle()
            talk.sendall(part)
        assert talk.makefile("rb").read().startswith(b"HTTP/1.1 200")
    reader.expect_publish("a", b"+1")


@test
def a_plus_is_a_space_unless_it_is_a_level_of_a_filter(broker):
    reader = broker.client("reader")
    reader.subscribed("#")
    assert broker.ask("/api/publish?topic=a+b&payload=/+/%2B", "POST", TOKEN)[0] == 200
    reader.expect_publish("a b", b"/ /+")
    broker.stop()
    broker.settings["plugins"].append({"name": "auth"})
    broker.start()
    form = b"deny=doors/+/open,+/a+b/+, +"
    head = FORM.replace(b"publish?topic=a", b"role-set?role=r&publish=a/+,+b")
    assert broker.talk(head + b"Content-Length: %d\r\n\r\n" % len(form) + form).startswith(b"HTTP/1.1 200")
    role, = broker.lines("role-list", token=TOKEN)
    assert (role["publish"], role["deny"]) == ("a/+,b", "doors/+/open,+/a b/+,+")
    assert "%2B" in broker.ask("/api/role-set?role=r&deny=a%2F+%2Fb", "POST", TOKEN)[1]


run(given)
