#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""roles_for_all.py - once a role exists, no client gets every topic unless the operator has said so"""
import base64
import contextlib
import hashlib
import hmac
import json
import os
import subprocess

from lib import packet as p
from lib.accounts import LET_IN, NOT_AUTHORIZED, add, change, refusal, try_login
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.issuer import make_token
from lib.layers import conversation, tls
from lib.secure import Authority
from lib.service import Service
from lib.tap import PATIENCE, run, test
from lib.users import PASSWORD, login, roles, write, write_users
from lib.wait import wait_until

EX_CONFIG = 78
SECRET = "a secret of more than thirty-two bytes"
SLOW_HASH = "$7$5000$%s$%s" % ("A" * 16, base64.b64encode(
    hashlib.pbkdf2_hmac("sha512", PASSWORD.encode(), bytes(12), 5000)).decode())


class Site(Daemon):
    def __init__(self, **options):
        super().__init__()
        with_control(self)
        self.auth = {"name": "auth", **options}
        self.settings["plugins"] = [self.auth, {"name": "persist", "path": os.path.join(self.dir, "journal"),
                                                "file_size": "128KiB"}]

    def set_role(self):
        change(self, "role-set", role="door", publish="private/#")

    def find_causes(self):
        return [line for line in ask(self, "health") if line.get("cause") == "no_role"]


def token(**claims):
    return make_token("HS256", lambda text: hmac.digest(SECRET.encode(), text, "sha256"), **claims)


def list_sources(broker):
    """The options for each kind of client that roles do not limit, and how the error names it."""
    at = broker.settings["listeners"][0]["address"]
    return [({"allow_anonymous": True}, "anonymous clients"),
            ({"users": write_users(broker, "wall")}, "password file"),
            ({"users": write_users(broker, "wall"), "cluster_users": False}, "password file"),
            ({"listeners": [{"address": at, "allow_unknown_users": True}]}, "unknown users"),
            ({"sources": [{"jwt": {"secret": write(broker, "secret", SECRET)}}]}, "without acl_claim"),
            ({"sources": [{"http": {"url": "http://127.0.0.1:1/"}}]}, "HTTP service")]


@contextlib.contextmanager
def configured(broker, options):
    broker.auth.update(options)
    yield
    for key in options:
        del broker.auth[key]


@test
def the_first_role_and_a_later_reload_are_refused_while_they_would_lock_clients_out():
    with Site() as broker:
        for options, words in list_sources(broker):
            with configured(broker, options):
                broker.reload()
                error = refusal(broker, "role-set", role="door", publish="a")
                assert words in error and "all_topics" in error, error
        broker.reload()
        broker.set_role()
        for options, words in list_sources(broker):
            with configured(broker, options):
                broker.write_settings()
                assert words in vibemqctl(broker, "reload", status=1)
        assert try_login(broker, None) == NOT_AUTHORIZED and not broker.find_causes()
        change(broker, "role-remove", role="door")
        broker.auth["allow_anonymous"] = True
        broker.reload()
        assert try_login(broker, None) == LET_IN


@test
def a_start_that_restores_a_role_beside_such_clients_fails_and_loses_nothing():
    with Site() as broker:
        broker.set_role()
        add(broker, "door", roles="door")
        login(broker, "door").published("private/code", b"1234", 1, retain=True)
        broker.stop()
        broker.auth["users"] = write_users(broker, "wall")
        done = subprocess.run([broker.binary, "-c", broker.write_settings()], capture_output=True, text=True,
                              env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir), timeout=60 * PATIENCE,
                              check=False)
        assert done.returncode == EX_CONFIG and "all_topics" in done.stderr.splitlines()[-1], done.stderr
        broker.auth["all_topics"] = True
        broker.start()
        wall = login(broker, "wall")
        wall.subscribed("#")
        wall.expect_publish("private/code", b"1234")
        door = login(broker, "door")
        door.expect(p.PUBACK, id=door.publish("other", b"", 1), reason=NOT_AUTHORIZED)


@test
def each_kind_of_login_is_refused_unless_something_limits_it():
    with Authority() as authority, contextlib.closing(Service()) as service:
        broker = Site(allow_anonymous=True, all_topics=True)
        broker.auth["users"] = write(broker, "passwd", "slow:%s\n" % SLOW_HASH)
        broker.auth["sources"] = [{"jwt": {"secret": write(broker, "secret", SECRET)}},
                                  {"http": {"url": service.url}}]
        broker.settings["listeners"].append({"address": "127.0.0.1:0", "tls": {
            **authority.certificate("server"), "client_ca": authority.path("ca.pem"), "identity": "cn"}})
        for name in "meter", "known":
            authority.certificate(name, name)

        def present(name):
            client = conversation(broker, tls(authority.context(name)))
            client.connect(name)
            return client.expect(p.CONNACK).reason

        def try_all():
            return [try_login(broker, None), try_login(broker, "slow"), try_login(broker, "alice", token()),
                    try_login(broker, "200"), present("meter")]

        with broker:
            broker.set_role()
            add(broker, "known", roles="door")
            assert try_all() == [LET_IN] * 5
            anonymous, known = broker.client("anonymous"), login(broker, "known", "kept")
            limited = broker.client("limited", password=token(acl={"subscribe": ["a"]}))
            broker.auth["all_topics"] = False
            write(broker, "passwd", "slow:%s\n" % SLOW_HASH.replace("$5000$", "$05000$"))    # nobody remembers this
            broker.reload()
            anonymous.expect_closed(NOT_AUTHORIZED)
            known.pinged()
            limited.pinged()
            assert try_all() == [NOT_AUTHORIZED] * 5
            assert present("known") == try_login(broker, "alice", token(acl={"publish": ["a"]})) == LET_IN
            assert "all_topics" in json.dumps(ask(broker, "refused")) and not broker.find_causes()
            broker.auth["acl"] = write(broker, "acl", roles(slow=["a"]))
            broker.reload()
            assert try_all() == [LET_IN] * 5


@test
def all_topics_false_holds_without_a_role():
    with Site(allow_anonymous=True, all_topics=False) as broker:
        assert try_login(broker, None) == NOT_AUTHORIZED
        broker.set_role()
        change(broker, "role-remove", role="door")
        assert try_login(broker, None) == NOT_AUTHORIZED


@test
def the_first_role_names_a_user_that_keeps_every_topic():
    with Site() as broker:
        add(broker, "early")
        assert "early" in json.dumps(ask(broker, "role-set", role="door", publish="a"))
        assert "early" not in json.dumps(ask(broker, "role-set", role="wall", publish="a"))


@test
def a_role_from_a_backup_shows_in_the_log_and_the_health_status():
    with Site() as first, Site(allow_anonymous=True) as second:
        first.set_role()
        backup = os.path.join(first.dir, "backup")
        vibemqctl(first, "backup", backup)
        anonymous = second.client("anonymous")
        vibemqctl(second, "restore", backup)
        anonymous.expect_closed(NOT_AUTHORIZED)
        assert try_login(second, None) == NOT_AUTHORIZED
        cause, = second.find_causes()
        assert "anonymous clients" in cause["reason"] and "all_topics" in cause["remedy"], cause
        wait_until(lambda: second.logged("a role has come .*all_topics"), 10, second.log)
        second.reload()
        second.auth["all_topics"] = True
        second.reload()
        assert try_login(second, None) == LET_IN and not second.find_causes()


run()
