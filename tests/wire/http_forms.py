# SPDX-License-Identifier: Apache-2.0
"""http_forms.py - HTTP services that were written for other brokers, and rights in the answer to a login"""
import contextlib
import os
import subprocess
import tempfile

from lib import foreign_services as foreign, packet as p
from lib.daemon import Daemon
from lib.foreign_services import AS_THEIR_BROKERS, ForeignService
from lib.tap import PATIENCE, reason_codes, run, test

ODD = "a\"b\\c&topic=open/x %41\u00fc"      # it must stay text in JSON and in forms
DENIED = 0x87
AWAY = {"clean": False, "properties": {"session_expiry_interval": 600}}


@contextlib.contextmanager
def started(answer, acl=None, mount_point=None, **options):
    """A broker with `service`. Options that begin with / are paths of that service."""
    with ForeignService(answer) as service:
        http = {name: service.url + value if name.endswith("url") else value
                for name, value in {"url": "/login", "timeout": "20s", **AS_THEIR_BROKERS, **options}.items()}
        broker = Daemon({"plugins": [{"name": "auth", "sources": [{"http": http}]}]})
        if mount_point is not None:
            broker.settings["listeners"] = [{"address": "127.0.0.1:0", "mount_point": mount_point}]
        if acl is not None:
            broker.settings["plugins"][0]["acl"] = write(broker.dir, "acl.yaml", acl)
        with broker:
            broker.service = service
            yield broker


def write(folder, name, text):
    with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
        file.write(text)
    return file.name


def log_in(broker, username="ann", client_id="c", **how):
    return broker.client(client_id, username=username, password="secret", **how)


def expect_refusal(broker, reason, password="secret"):
    client = broker.open()
    client.connect("c", username="ann", password=password)
    client.expect(p.CONNACK, reason=reason)


def may_publish(client, topic, qos=1, **how):
    reason = client.expect(p.PUBACK if qos == 1 else p.PUBREC, id=client.publish(topic, b"x", qos, **how)).reason
    assert reason in (0, 0x10, DENIED), reason
    return reason != DENIED


def may_subscribe(client, topic, qos=0):
    reasons = client.expect(p.SUBACK, id=client.subscribe(topic, qos=qos)).reasons
    assert reasons in ([qos], [DENIED]), reasons
    return reasons == [qos]


def check_service(broker, has_superuser=True):
    """Returns the members of the questions about one publish and one subscription."""
    expect_refusal(broker, 0x86, "wrong&password=secret")
    client = log_in(broker, ODD, ODD)
    assert not may_publish(client, "closed/" + ODD) and not may_subscribe(client, "closed/#")
    before = len(broker.service.questions)
    assert may_publish(client, "open/" + ODD, retain=True) and may_subscribe(client, "open/+/+/b", 2)
    asked = [members for _, members in broker.service.questions[before:]]
    assert asked[0]["topic"] == "open/" + ODD and {one["username"] for one in asked} == {ODD}, asked
    for _ in range(2 * has_superuser):      # the second time the login is remembered
        root = log_in(broker, "root")
        assert may_publish(root, "closed/a") and may_subscribe(root, "closed/b")
        root.disconnect()
    assert sum(members["username"] == "root" and path == "/login"
               for path, members in broker.service.questions) == has_superuser
    assert not [members for path, members in broker.service.questions
                if members["username"] == "root" and path == "/rights"]
    return asked


@test
def a_service_for_emqx_gets_text_and_may_answer_with_204():
    with started(foreign.emqx, form="emqx", rights_url="/rights") as broker:
        assert [(one["action"], one["qos"], one["retain"]) for one in check_service(broker)] == [
            ("publish", "1", "true"), ("subscribe", "2", "false")]


@test
def a_service_for_emqx_4_gets_forms():
    with started(foreign.emqx4, form="emqx4", rights_url="/rights", superuser_url="/superuser") as broker:
        assert [one["access"] for one in check_service(broker)] == ["2", "1"]


@test
def a_service_for_go_auth_must_allow_to_subscribe_and_to_read():
    for form, encoding, service in (
            ("go-auth-status", "json", foreign.go_auth((200, {"result": "ok", "data": {}}), (400, ""))),
            ("go-auth-text", "form", foreign.go_auth((200, "ok"), (200, "wrong password"), foreign.FORM)),
            ("go-auth-json", "json", foreign.go_auth((201, {"Ok": True, "Error": ""}), (200, {"Ok": False})))):
        with started(service, form=form, encoding=encoding, rights_url="/rights", superuser_url="/superuser") as broker:
            assert [int(one["acc"]) for one in check_service(broker)] == [2, 4, 1]
            assert not may_subscribe(log_in(broker), "open/unread")


@test
def a_service_for_vernemq_gets_its_hooks_and_cannot_rewrite_a_topic():
    for form, suffix in ("vernemq", ""), ("vernemq-m5", "_m5"):
        with started(foreign.vernemq(suffix), form=form, rights_url="/rights", subscribe_url="/subscribe") as broker:
            publish, subscribe = check_service(broker, has_superuser=False)
            assert (publish["qos"], publish["retain"]) == (1, True)
            assert subscribe["topics"] == [{"topic": "open/+/+/b", "qos": 2}]
            reader, writer = log_in(broker, client_id="r"), log_in(broker, client_id="w", version=4)
            reader.subscribed("open/moved", "open/elsewhere")
            writer.publish("open/moved", b"x", 1)
            writer.expect_closed()
            reader.expect_quiet()
            assert broker.logged("does not say whether a client may publish.* another topic")
            logins = [members for path, members in broker.service.questions if path == "/login"]
            assert logins[-1]["peer_port"] == writer.socket.getsockname()[1]


@test
@reason_codes
def a_failed_question_about_a_superuser_is_no_denial():
    with started(lambda path, *_: (200 if path == "/login" else 500, ""), form="go-auth-status",
                 rights_url="/rights", superuser_url="/superuser") as broker:
        expect_refusal(broker, 0x88)
        assert broker.logged("does not say whether a client is a superuser.* status 500")


@test
@reason_codes
def members_are_renamed_and_secrets_come_from_files():
    def answer(path, members, headers):
        assert headers["Authorization"] == "Bearer hush-hush" and headers["Content-Type"] is None
        assert members == {"v": "2", "clientId": "c", "username": "ann", "password": "a&b", "key": "hush-hush"}, members
        return 503, ""

    with tempfile.TemporaryDirectory() as folder:
        secret = write(folder, "secret", "hush-hush\r\n")
        with started(answer, url="/login?v=2", form="emqx", encoding="query",
                     headers=[{"name": "Authorization", "value": "Bearer ", "value_file": secret}],
                     members=[{"name": "clientid", "rename": "clientId"}, {"name": "peerhost", "rename": ""},
                              {"name": "key", "value_file": secret}]) as broker:
            expect_refusal(broker, 0x88, "a&b")
            assert broker.logged("status 503") and "hush" not in broker.log() and "a%26b" not in broker.log()


@test
def wrong_options_are_refused_without_showing_a_secret():
    broker = Daemon()
    two_lines = write(broker.dir, "secret", "hush\nX-Admin: 1\n")
    try:
        for options, complaint in (
                ({"superuser_url": "http://localhost/", "form": "emqx4"}, "add rights_url"),
                ({"superuser_url": "http://localhost/", "rights_url": "http://localhost/"}, "needs a form of go-auth"),
                ({"rights_url": "ftp://localhost/"}, "must begin with https"),
                ({"members": [{"name": "clientid", "rename": "id"}]}, "no such member"),
                ({"members": [{"name": "topic", "rename": "username"}]}, "has this name: choose another, or"),
                ({"members": [{"name": "topic"}]}, "either rename or a value"),
                ({"headers": [{"name": "X-Key: hush"}]}, "letters, digits"),
                ({"headers": [{"name": "X-Key"}]}, "needs a value"),
                ({"headers": [{"name": "Content-type", "value": "text/plain"}]}, "form and encoding"),
                ({"headers": [{"name": "X-Key", "value_file": two_lines}]}, "one line"),
                ({"headers": [{"name": "X-Key", "value_file": two_lines + "s"}]}, "write the secret")):
            source = {"http": dict(options, url="http://localhost/", **AS_THEIR_BROKERS)}
            broker.settings["plugins"] = [{"name": "auth", "sources": [source]}]
            done = subprocess.run([broker.binary, "-c", broker.write_settings()], capture_output=True, text=True,
                                  env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir), timeout=60 * PATIENCE,
                                  check=False)
            assert done.returncode == 78 and complaint in done.stderr and "hush" not in done.stderr, (options, done)
    finally:
        broker.close()


def rule(permission, action, topic, **more):
    return dict(more, permission=permission, action=action, topic=topic)


def saying(login):
    """The dict `login` is added to each yes to a login."""
    return lambda path, members, _: (200, dict(login, result="allow") if path == "/login" else
                                     {"result": "allow" if foreign.allows(members["topic"]) else "deny"})


@test
def what_the_rules_of_a_login_do_not_name_is_denied_also_at_the_next_login():
    acl = [rule("deny", "all", "u/ann/key"), rule("allow", "publish", "u/${username}/#", qos=[1], retain=False),
           rule("allow", "subscribe", "eq news/+")]
    with started(saying({"acl": acl, "is_superuser": True})) as broker:
        for _ in range(2):
            client = log_in(broker)
            assert may_publish(client, "u/ann/t") and may_subscribe(client, "news/+")
            assert not any([may_publish(client, "u/ann/key"), may_publish(client, "u/bob/t"),
                            may_publish(client, "u/ann/t", 2), may_publish(client, "u/ann/t", retain=True),
                            may_publish(client, "open/a"), may_subscribe(client, "news/a")])
            client.disconnect()


@test
def what_they_do_not_name_is_asked_and_they_cannot_widen_the_acl_file():
    login = {"acl": [rule("deny", "all", "open/no"), rule("allow", "all", "own/#"), rule("allow", "all", "far/#")]}
    acl = "roles: [{name: r, publish: ['open/#', 'own/#', 'closed/#'], deny: [own/key]}]\nauthenticated: [r]\n"
    with started(saying(login), acl, rights_url="/rights") as broker:
        client = log_in(broker)
        assert [may_publish(client, topic) for topic in ("own/a", "open/a", "open/no", "closed/a", "own/key", "far/a")
                ] == [True, True, False, False, False, False]
        assert [members["topic"] for _, members in broker.service.questions[1:]] == ["open/a", "closed/a"]


@test
def a_session_gets_messages_while_it_is_away_and_only_those_that_its_next_login_may_read():
    login = {"publish_acl": [{"pattern": "#"}], "subscribe_acl": [{"pattern": "a/#", "max_qos": 1}]}
    with started(saying(login)) as broker:
        reader = log_in(broker, **AWAY)
        assert not may_subscribe(reader, "a/#", 2) and may_subscribe(reader, "a/#", 1)
        reader.disconnect()
        broker.reload()
        writer = log_in(broker, client_id="w")
        for topic in "a/lost", "a/ann":
            writer.published(topic, b"x", 1)
        login["subscribe_acl"] = [{"pattern": "a/%u"}]
        reader = log_in(broker, session_present=1, **AWAY)
        reader.taken("a/ann", b"x")
        writer.published("a/lost", b"x", 1)
        reader.expect_quiet()


@test
def rules_for_one_qos_hold_for_stored_subscriptions_groups_wills_and_retained_messages():
    acl = [rule("allow", "all", "a/#", qos=1), rule("deny", "all", "#")]
    for options in {}, {"rights_url": "/rights"}:
        with started(saying({"acl": acl}), **options) as broker:
            reader = log_in(broker, **AWAY)
            reader.subscribed("a/plain", "$share/g/a/job", qos=1)
            reader.disconnect()
            reader = log_in(broker, session_present=1, **AWAY)
            broker.reload()
            stranger = broker.open()
            stranger.connect("s", username="ann", password="secret", will=p.Will("b", b"x", qos=1))
            stranger.expect(p.CONNACK, reason=DENIED)
            writer = log_in(broker, client_id="w", will=p.Will("a/plain", b"gone", qos=1))
            writer.published("a/kept", b"x", 1, retain=True)
            writer.published("a/job", b"x", 1)
            reader.taken("a/job", b"x")
            writer.drop()
            reader.taken("a/plain", b"gone")
            reader.subscribed("a/kept", qos=1)
            reader.taken("a/kept", b"x")


@test
def each_form_has_the_mount_point_where_its_broker_has_it():
    for form, topic, mount_point in (("emqx", "t", "m/ann/"), ("emqx4", "t", "m/ann/"), ("vernemq", "t", "m/ann"),
                                     ("go-auth-status", "m/ann/t", None)):
        asked = []

        def answer(path, members, headers):
            asked.append(members)
            return 200, {"result": "ok" if form == "vernemq" else "allow"}

        with started(answer, mount_point="m/%u/", form=form, rights_url="/rights") as broker:
            assert may_publish(log_in(broker), "t")
        assert (asked[1]["topic"], asked[1].get("mountpoint")) == (topic, mount_point), asked
        assert form != "vernemq" or asked[0]["mountpoint"] == mount_point, asked


run()
