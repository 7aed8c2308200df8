#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""token_key_url.py - keys for tokens are fetched from a URL, and follow their issuer"""
import contextlib
import hmac
import json
import os
import ssl
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.issuer import Key, encode, make_token, openssl, try_token
from lib.tap import reason_codes, run, test
from lib.wait import wait_until

REFUSED, UNAVAILABLE = 0x86, 0x88


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.n_requests += 1
        self.server.may_answer.wait()
        status, body = self.server.answer
        self.send_response(status)
        self.send_header("Content-Length", len(body))   # else libcurl 8 demands the close_notify of TLS
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Issuer(ThreadingHTTPServer):
    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder, self.scheme, self.n_requests, self.may_answer = folder, "http", 0, threading.Event()
        self.old, self.new = Key(folder, "Ed25519", "old"), Key(folder, "Ed25519", "new")
        self.may_answer.set()
        self.publish(self.old.jwk())

    def publish(self, *keys):
        self.answer = 200, json.dumps({"keys": keys}).encode()

    def handle_error(self, *_):
        """The broker has closed the connection."""

    def plugins(self, **options):
        url = f"{self.scheme}://127.0.0.1:{self.server_port}/keys"
        return [{"name": "auth", "allow_anonymous": True, "sources": [{"jwt": {
            "audience": "*", **options, "keys": url, "timeout": "60s"}}]}]

    @contextlib.contextmanager
    def broker(self, **options):
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        try:
            settings = {"workers": 2, "limits": {"connect_timeout": "1h"}, "plugins": self.plugins(**options)}
            with with_control(Daemon(settings)) as one:
                # A client that comes just as the first fetch ends causes another one, which the tests would count.
                wait_until(lambda: one.logged("fetched keys|cannot fetch|has no key"), 10, one.log)
                ask(one, "status")      # the worker that fetches has ended that turn
                yield one
        finally:
            self.may_answer.set()
            self.shutdown()


@contextlib.contextmanager
def new_issuer(_):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder, Issuer(folder) as issuer:
        yield issuer


@test
def the_first_token_of_a_new_key_is_accepted_with_its_rights(issuer):
    with issuer.broker(acl_claim="acl") as broker:
        assert try_token(broker, issuer.old.token("EdDSA")) == 0 and issuer.n_requests == 1
        issuer.publish(issuer.new.jwk())
        client = broker.client("new", password=issuer.new.token("EdDSA", acl={"subscribe": ["own/%u"]}))
        client.subscribed("own/alice")
        assert try_token(broker, issuer.old.token("EdDSA")) == REFUSED


@test
def a_removed_key_disconnects_its_clients_but_an_outage_or_a_new_url_does_not(issuer):
    issuer.publish(issuer.old.jwk(), issuer.new.jwk())
    with issuer.broker(refresh="100ms") as broker:
        old, new = (broker.client(key.kid, password=key.token("EdDSA")) for key in (issuer.old, issuer.new))
        issuer.answer = 503, b""
        broker.settings["plugins"][0]["sources"][0]["jwt"]["keys"] += "?moved"
        broker.reload()
        wait_until(lambda: broker.logged("cannot fetch"), 10, broker.log)
        old.pinged()
        issuer.publish(issuer.new.jwk())
        old.expect_closed(0x87)
        new.pinged()


@test
def a_narrower_audience_or_another_issuer_disconnects_the_clients_that_do_not_fit(issuer):
    with issuer.broker() as broker:
        claims = {"ours": {"aud": ["wiki", "mqtt"], "iss": "a"}, "wiki": {"aud": "wiki", "iss": "a"},
                  "none": {"iss": "a"}, "other": {"aud": "mqtt", "iss": "b"}}
        clients = {name: broker.client(name, password=issuer.old.token("EdDSA", **own)) for name, own in claims.items()}
        broker.reload(plugins=issuer.plugins(audience="mqtt", issuer="a"))
        for name in "wiki", "none", "other":
            clients[name].expect_closed(0x87)
        clients["ours"].pinged()
        assert try_token(broker, issuer.old.token("EdDSA", iss="a")) == REFUSED
        assert "has no audience" in json.dumps(ask(broker, "refused"))
        del broker.settings["plugins"][0]["sources"][0]["jwt"]["audience"]
        broker.write_settings()
        assert "set audience" in vibemqctl(broker, "reload", status=1)


@test
def strangers_cause_one_fetch_in_each_pause(issuer):
    stranger = issuer.new.token("EdDSA")
    with issuer.broker(min_refresh="1h") as broker:
        assert try_token(broker, issuer.old.token("EdDSA")) == 0
        for token in (issuer.old.token("EdDSA", exp=1), make_token("none", lambda _: b"x")):
            assert try_token(broker, token) == REFUSED and issuer.n_requests == 1
        assert [try_token(broker, stranger) for _ in range(20)] == [REFUSED] * 20 and issuer.n_requests == 2
        broker.reload(plugins=issuer.plugins(min_refresh="100ms"))
        wait_until(lambda: try_token(broker, stranger) == REFUSED and issuer.n_requests >= 6)


@test
def a_key_that_the_issuer_removes_stops_working(issuer):
    token = issuer.old.token("EdDSA")
    with issuer.broker(refresh="100ms") as broker:
        assert try_token(broker, token) == 0
        issuer.publish()
        wait_until(lambda: broker.logged("has no key that can be used"))
        broker.await_idle()     # the keys are replaced after that line
        assert try_token(broker, token) == REFUSED


@test
@reason_codes
def old_keys_stay_while_the_url_fails_even_across_a_reload(issuer):
    old, new = issuer.old.token("EdDSA"), issuer.new.token("EdDSA")
    with issuer.broker() as broker:
        assert try_token(broker, old) == 0
        for issuer.answer, why in (((500, b'{"keys":[]}'), "status 500"), ((200, b"<html>"), "no JSON Web Key Set"),
                                   ((200, b'{"jwks_uri":"x"}'), "jwks_uri"), ((200, b" " * 300000), "256 KiB")):
            broker.reload(plugins=issuer.plugins(min_refresh="100ms"))
            assert try_token(broker, new) == UNAVAILABLE and try_token(broker, old) == 0, why
            assert broker.logged("the old ones stay in use: .*" + why), why
        issuer.publish(issuer.new.jwk())
        wait_until(lambda: broker.logged("answers with keys again"))
        assert try_token(broker, new) == 0


@test
def a_silent_issuer_holds_up_only_the_clients_that_need_it(issuer):
    old, new = issuer.old.token("EdDSA"), issuer.new.token("EdDSA")
    with issuer.broker() as broker:
        assert try_token(broker, old) == 0
        issuer.may_answer.clear()
        waiting = [broker.open(5) for _ in range(4)]
        for i, conversation in enumerate(waiting):
            conversation.connect(f"w{i}", password=new)
        wait_until(lambda: issuer.n_requests == 2)
        waiting.pop().drop()
        for _ in range(4):
            assert try_token(broker, old) == 0
        assert issuer.n_requests == 2
        broker.reload()
        issuer.publish(issuer.new.jwk())
        issuer.may_answer.set()
        assert [conversation.receive().reason for conversation in waiting] == [0, 0, 0]
        issuer.may_answer.clear()
        broker.reload()     # the broker ends during this request


@test
def a_secret_that_everybody_can_fetch_is_left_out(issuer):
    issuer.publish({"kty": "oct", "k": encode(b"x" * 32)}, issuer.old.jwk())
    with issuer.broker() as broker:
        assert try_token(broker, issuer.old.token("EdDSA")) == 0
        assert try_token(broker, make_token("HS256", lambda text: hmac.digest(b"x" * 32, text, "sha256"))) == REFUSED
        assert broker.logged("key 1: it is a secret")


@test
@reason_codes
def only_the_authorities_of_ca_count(issuer):
    certificates = {key: os.path.join(issuer.folder, key.kid + ".crt") for key in (issuer.old, issuer.new)}
    for key, path in certificates.items():
        openssl("req", "-x509", "-key", key.path, "-out", path, "-subj", "/CN=" + key.kid,
                "-addext", "subjectAltName=IP:127.0.0.1")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates[issuer.old], issuer.old.path)
    issuer.socket, issuer.scheme = context.wrap_socket(issuer.socket, server_side=True), "https"
    with issuer.broker(ca=certificates[issuer.old]) as broker:
        assert try_token(broker, issuer.old.token("EdDSA")) == 0
        for options in ({"ca": certificates[issuer.new]}, {}):
            broker.reload(plugins=issuer.plugins(**options))
            assert try_token(broker, issuer.old.token("EdDSA")) == UNAVAILABLE


run(given=new_issuer)
