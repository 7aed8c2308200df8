# SPDX-License-Identifier: Apache-2.0
"""http_proxies.py - the plugin http behind a proxy, the forms of a request, and files of tokens"""
import base64
import contextlib
import http.client
import os
import pathlib
import socket

from lib.daemon import Daemon
from lib.tap import PATIENCE, run, test
from lib.web import AUTH_BASIC, behind_nginx

TOKEN = "0123456789abcdefghijklmnopqrstuvwxyz"


def daemon(tokens=None, **options):
    broker = Daemon({"plugins": [{"name": "http", "address": "127.0.0.1:0", **options}]})
    if tokens is not None:
        path = broker.settings["plugins"][0]["token_file"] = os.path.join(broker.dir, "tokens")
        pathlib.Path(path).write_bytes(tokens)
    return broker


def port(broker):
    return int(broker.logged(r"http://127\.0\.0\.1:(\d+)").group(1))


def ask(address, head):
    """The status, the fields and the body of the answer."""
    with socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET) as talk:
        talk.settimeout(20 * PATIENCE)
        talk.connect(address)
        talk.sendall(head.encode() + b"\r\n\r\n")
        with http.client.HTTPResponse(talk) as answer:
            answer.begin()
            return answer.status, answer.headers, answer.read()


def status(broker, head):
    return ask(("127.0.0.1", port(broker)), head)[0]


@contextlib.contextmanager
def nginx(broker, directives):
    path = os.path.join(broker.dir, "nginx-%x" % abs(hash(directives)))
    with behind_nginx(port(broker), "unix:" + path, directives):
        yield lambda target, fields="": ask(path, "GET %s HTTP/1.1\r\nHost: example.org%s" % (target, fields))


@test
def nginx_passes_nothing_on_without_a_token():
    with daemon() as broker:
        broker.client("secret").pinged()
        for directives in ("", "proxy_http_version 1.1;", 'proxy_http_version 1.1; proxy_set_header Connection "";'):
            with nginx(broker, directives) as get:
                for target in ("/api/clients", "/metrics"):
                    code, _, body = get(target)
                    assert code in (403, 500) and b"secret" not in body and b"vibemq_" not in body, (directives, body)
                assert get("/health/ready")[0] == 200
        assert broker.logged("a request through a proxy was refused")


@test
def nginx_passes_answers_on_with_a_token_or_if_it_is_trusted():
    for broker in (daemon(TOKEN.encode()), daemon(trust_proxies=True)):
        with broker, nginx(broker, "") as get:
            broker.client("lamp").pinged()
            assert b'"lamp"' in get("/api/clients", "\r\nAuthorization: Bearer " + TOKEN)[2]


@test
def behind_auth_basic_the_token_has_a_field_of_its_own():
    basic = "\r\nAuthorization: Basic " + base64.b64encode(b"outer:door").decode()
    own = "\r\nVibemq-Authorization: Bearer "
    with daemon(TOKEN.encode()) as broker:
        with nginx(broker, AUTH_BASIC) as get:
            for fields, expected in ((basic + own + TOKEN, (200, None)), (own + TOKEN, (401, 'Basic realm="x"')),
                                     (basic, (401, "Bearer")), (basic + own, (403, "Bearer")),
                                     (basic + own + TOKEN[1:], (403, "Bearer")),
                                     (basic + own + "vibemq-login.1.2.x", (403, "Bearer"))):
                code, answered, _ = get("/api/clients", fields)
                assert (code, answered["WWW-Authenticate"]) == expected, fields
        with nginx(broker, AUTH_BASIC + 'proxy_set_header Authorization "Bearer %s";' % TOKEN) as get:
            assert get("/api/clients", basic + own)[0] == 200
        code, answered, _ = ask(("127.0.0.1", port(broker)), "OPTIONS /api/kick HTTP/1.1\r\nOrigin: http://a.test\r\n"
                                "Access-Control-Request-Headers: vibemq-authorization")
        assert code == 405 and not [name for name in answered if name.lower().startswith("access-control")]


@test
def tokens_are_read_however_they_were_saved():
    for data in (TOKEN.encode("utf-8-sig"), ("# ours\r\n\r\n %s \r\n" % TOKEN).encode("utf-16")):
        with daemon(data) as broker:
            assert status(broker, "GET /metrics HTTP/1.1\r\nAuthorization: Bearer  " + TOKEN) == 200
    broker = daemon(("\n%s\u00a0\n" % TOKEN).encode())
    broker.spawn().wait_exit()
    assert broker.logged("tokens:2: this token has a no-break space"), broker.log()
    broker.close()


run()
