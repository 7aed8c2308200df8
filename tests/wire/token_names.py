# SPDX-License-Identifier: Apache-2.0
"""token_names.py - clients that send a signed token as their user name (auth plugin)"""
import base64
import contextlib
import hmac
import json
import pathlib
import socket
import time

from lib import packet as p
from lib.accounts import BAD_PASSWORD, LET_IN, try_login
from lib.cluster import free_port
from lib.control import Operator, ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.foreign_services import ForeignService
from lib.habits import publish
from lib.tap import run, test
from lib.users import write, write_users
from lib.wait import wait_until

KEYS = "a" * 32, "b" * 32


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def make_token(key=KEYS[0], **claims):
    claims = {"sub": "ann", "exp": time.time() + 600, **claims}
    text = encode(b'{"alg":"HS256"}') + b"." + encode(json.dumps(claims).encode())
    return (text + b"." + encode(hmac.digest(key.encode(), text, "sha256"))).decode()


@contextlib.contextmanager
def started(**listener):
    """Two sources of tokens, and a service that allows everything. No token may reach the log or a file."""
    with ForeignService(lambda *_: (200, {"result": "allow"})) as service:
        broker = with_control(Daemon({"listeners": [{"address": "127.0.0.1:0", **listener}]}))
        folder, sources = pathlib.Path(broker.dir), []
        for key, claim in zip(KEYS, ("sub", "name")):
            (folder / claim).write_text(key)
            sources.append({"jwt": {"secret": str(folder / claim), "from": "username", "user_claim": claim}})
        sources.append({"http": {"url": service.url + "/login", "rights_url": service.url + "/rights",
                                 "timeout": "30s"}})
        broker.settings.update(log={"level": "debug"}, plugins=[
            {"name": "auth", "sources": sources}, {"name": "persist", "path": str(folder / "journal")}])
        broker.questions = service.questions
        with broker:
            yield broker
            assert ".eyJz" not in broker.log()
            assert not any(b".eyJz" in path.read_bytes() for path in folder.rglob("*") if path.is_file())


def expect_refused(broker, username, reason=0x86):
    conversation = broker.open(5)
    conversation.connect("c", username=username, password="x")
    conversation.expect_refused(reason, 4)


@test
def the_claim_is_the_user_name_and_only_the_service_gets_the_token():
    with started(mount_point="%u/") as broker:
        for name, token in (("ann", make_token()), ("ann", make_token(padding="x" * 5000)),
                            ("bob", make_token(KEYS[1], name="bob"))):
            assert publish(broker.client(name, username=token), "t") < 0x80
            path, members = broker.questions[-1]
            assert (path, members["username"], members["topic"]) == ("/rights", token, name + "/t")


@test
def a_session_outlasts_its_token():
    with started(username_as_client_id=True) as broker:
        first = broker.client("c", 4, username=make_token(jti="1"), clean=False)
        first.subscribed("t")
        second = broker.client("d", 4, username=make_token(jti="2"), clean=False, session_present=1)
        second.publish("t", b"x", 0)
        second.expect(p.PUBLISH, topic="t")
        expect_refused(broker, make_token(KEYS[1], name="bob"))


@test
def a_bad_token_reaches_no_other_source():
    with started() as broker:
        for token in (make_token("wrong"), make_token(exp=1), make_token(sub=None), make_token(sub=""),
                      "Bearer " + make_token(), make_token()[1:], make_token()[1:60], "x.eyJzIjoxfQ.x",
                      make_token(padding="x" * 20000)):
            expect_refused(broker, token)
        assert not broker.questions
        for name in "first.last", "b.eyJones", "b.eyJones@mail.example.com":
            broker.client(name, username=name, password="x").pinged()


@test
def the_acl_claim_of_emqx_is_refused_or_denies_also_without_the_mount_point():
    acl = [{"permission": permission, "action": "all", "topic": topic}
           for permission, topic in (("deny", "secret/#"), ("deny", "t/key"), ("allow", "t/#"))]
    with started(mount_point="t/") as broker:
        expect_refused(broker, make_token(acl=acl), 0x86)
        assert broker.logged("a list needs allow_emqx_acl"), broker.log()
        broker.settings["plugins"][0]["sources"][0]["jwt"].update(acl_claim="acl", allow_emqx_acl=True)
        broker.reload()
        client = broker.client("d", username=make_token(acl=acl))
        assert [topic for topic in ("secret/x", "key", "a") if publish(client, topic) < 0x80] == ["a"]


@test
def the_user_of_a_token_can_be_banned():
    with started() as broker:
        vibemqctl(broker, "ban", "--user", "ann")
        expect_refused(broker, make_token(), 0x8A)
        expect_refused(broker, make_token(KEYS[1], sub="bob", name="ann"), 0x8A)


def with_source(field, *later, **listener):
    """The first listener has the user ann, and tokens in this field. The second one admits every other name."""
    second = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    listeners = [{"address": "127.0.0.1:0", **listener}, {"address": second, **listener}]
    broker = with_control(Daemon({"listeners": listeners, "workers": 1, "log": {"level": "debug"}}))
    users = write_users(broker, "ann")
    tokens = [{"jwt": {"secret": write(broker, "key", KEYS[0]), "from": field}}] if field else []
    broker.settings["plugins"] = [{"name": "auth", "sources": [{"users": users}, *tokens, *later], "listeners": [
        {"address": second, "users": users, "allow_unknown_users": True}]}]
    return broker


def show_refusals(broker):
    return str(ask(broker, "client", client="c")) + "".join(vibemqctl(broker, "--json", *words) for words in (
        ["refused"], ["denials"], ["timeline"], ["find", "eyJ"]))


def reason_for(broker, username, password):
    assert try_login(broker, username, password, "c") == BAD_PASSWORD
    return ask(broker, "refused")[0]["why"]


@test
def the_signature_of_a_misplaced_token_is_shown_nowhere():
    token = make_token(exp=4000000000)      # so short that nothing cuts it off
    signed, signature = token.rsplit(".", 1)
    for listener in {}, {"username_as_client_id": True, "mount_point": "%u/"}:
        with with_source("password", **listener) as broker:
            for name in token, "Bearer " + token, token[1:], "a." + token, token + "?a=1":
                for password in "x", token:
                    assert try_login(broker, name, password, "c") == BAD_PASSWORD
                    assert signature[:12] not in show_refusals(broker)
            assert try_login(broker, token, "x", "c", at=1) == LET_IN
            assert broker.logged("connected: .*user=" + signed + r"\.\(hidden\)")
            assert signed + ".(hidden)" in show_refusals(broker) and signature[:12] not in broker.log()


@test
def a_trace_hides_the_signature_too():
    token = make_token(exp=4000000000)
    with with_source("password", username_as_client_id=True) as broker, contextlib.closing(
            Operator(broker)) as operator:
        operator.send("trace", client="*")
        wait_until(lambda: try_login(broker, token, "x", "c") == BAD_PASSWORD and operator.has_line(), 10, "an event")
        assert operator.line()["client"] == token.rsplit(".", 1)[0] + ".(hidden)"


@test
def a_command_in_the_log_hides_the_signature_too():
    token = make_token(exp=4000000000)
    broker = with_source("password", username_as_client_id=True)
    broker.settings["limits"] = {"flapping_count": 2, "flapping_ban_time": "1m"}
    with broker:
        for _ in range(2):
            broker.client("c", at=1, username=token).disconnect()
        assert broker.logged("vibemqctl unban .*hidden") and token.rsplit(".", 1)[1] not in broker.log()


@test
def other_names_with_dots_stay_readable():
    with with_source("password") as broker:
        for name in "mqtt.example.org", "b.eyJones.example", "node.e30.example.org", "a..b", "a.=.b", "10.0.0.1":
            assert reason_for(broker, name, "x") == "no such user"
            assert ask(broker, "refused")[0]["user"] == name and "user=" + name.replace("=", r"\x3d") in broker.log()


@test
def signatures_are_hidden_once_a_reload_adds_a_source_of_tokens():
    token = make_token(exp=4000000000)
    with with_source(None) as broker:
        assert reason_for(broker, token, "x") == "no such user" and ask(broker, "refused")[0]["user"] == token
        broker.settings["plugins"][0]["sources"].append({"jwt": {"secret": write(broker, "key", KEYS[0])}})
        broker.reload()
        reason_for(broker, token, "x")
        assert ask(broker, "refused")[0]["user"].endswith(".(hidden)")


@test
def the_reason_for_a_misplaced_token_names_the_option():
    token = make_token(sub="bob")
    with ForeignService(lambda *_: (403, "")) as service:
        for later in [], [{"http": {"url": service.url, "timeout": "30s"}}]:
            with with_source("password", *later) as broker:
                assert reason_for(broker, token, "x").startswith("a JWT as the user name needs from: username; ")
                assert broker.logged("client=c .*from: username")
                assert "from" not in reason_for(broker, "eve", token)
            with with_source("username", *later) as broker:
                for name in "ann", "bob":
                    assert reason_for(broker, name, token).startswith("a JWT as the password needs from: password; ")
                assert "from" not in reason_for(broker, make_token("wrong"), token) + reason_for(broker, "ann", "x")


@test
def a_service_can_still_admit_a_token_as_the_user_name():
    token = make_token()
    with ForeignService(lambda _, members, __: (200 if members["username"] == token else 403, "")) as service:
        with with_source("password", {"http": {"url": service.url, "timeout": "30s"}}) as broker:
            assert try_login(broker, token, "x") == LET_IN


run()
