#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""closed_access.py - a broker admits nobody whom its configuration does not name, or it does not start

A broker with an address other than loopback is only checked, or refuses to start. The brokers that run stand for
one by having a trusted proxy.
"""
import contextlib
import copy
import hashlib
import hmac
import os
import signal
import socket
import subprocess

from lib import packet as p
from lib.cluster import free_port
from lib.daemon import Daemon
from lib.issuer import Key, make_token, try_token
from lib.layers import conversation, tls
from lib.secure import Authority, Websocket
from lib.tap import PATIENCE, run, test
from lib.tiny import section
from lib.users import LASTING, PASSWORD, roles, write, write_users
from lib.wait import wait_until

EX_CONFIG, BAD_PASSWORD, NOT_AUTHORIZED = 78, 0x86, 0x87
LOCAL = {"address": "127.0.0.1:0"}
PROXIED = {**LOCAL, "websocket": {"trusted_proxies": ["127.0.0.1/32"]}}
AUTH = {"name": "auth"}
SECRET = "a secret of more than thirty-two bytes"


def vibemqd(settings, *arguments, **environment):
    """`settings` may be the text of the file."""
    with contextlib.closing(Daemon(settings if isinstance(settings, dict) else {})) as broker:
        path = broker.write_settings() if isinstance(settings, dict) else write(broker, "v.yaml", settings)
        return subprocess.run([broker.binary, "-c", path, *arguments], capture_output=True, text=True, check=False,
                              env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir, **environment),
                              timeout=30 * PATIENCE)


def accepted(settings, *arguments, **environment):
    as_root = ["--user", "root"] * (os.geteuid() == 0)      # the user of the service could not read the files
    done = vibemqd(settings, "--check-config", *as_root, *arguments, **environment)
    assert done.returncode == 0, (settings, done.stderr)


def refused(settings, *words, **environment):
    """The check and the start fail, and their last line has these words in this order. Returns all output."""
    said = ""
    for arguments in ["--check-config"], []:
        done = vibemqd(settings, *arguments, **environment)
        assert done.returncode == EX_CONFIG, (settings, done.stderr)
        rest = done.stderr.splitlines()[-1]
        for word in words:
            assert word in rest, (word, done.stderr)
            rest = rest.partition(word)[2]
        said += done.stdout + done.stderr
    return said


def reload_fails(broker, pattern, **settings):
    before = copy.deepcopy(broker.settings)
    broker.settings.update(settings)
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged("reload failed.*" + pattern), 10, broker.log)
    broker.settings = before


# ---- listeners ----

@test
def a_listener_whose_clients_nothing_checks_is_refused():
    with Authority() as files:
        optional = {**files.certificate("server"), "client_ca": files.path("ca.pem"), "identity": "cn"}
        for listener in ({"address": "0.0.0.0:0"}, {"address": "[::]:0"}, {"address": "localhost.example:0"},
                         {"address": "0.0.0.0:0", "tls": optional}, {"address": "0.0.0.0:0", "allow_anonymous": False},
                         {**LOCAL, "allow_anonymous": False}, {**LOCAL, "proxy_protocol": True}, PROXIED,
                         {"address": "unix:" + files.path("socket"), "proxy_protocol": True}):
            refused({"listeners": [LOCAL, listener], "plugins": [section("on_publish", "a")]},
                    "nothing checks who connects to " + listener["address"], "name: auth", "allow_anonymous: true")


@test
def a_listener_that_is_local_or_checked_or_opened_on_purpose_is_accepted():
    with Authority() as files:
        required = {**files.certificate("server"), "client_ca": files.path("ca.pem"), "require_client_cert": True}
        with open(files.path("keys"), "w", encoding="ascii") as file:
            file.write("a:00ff00ff\n")
        accepted({"listeners": [
            LOCAL, {"address": "localhost:0"}, {"address": "unix:" + files.path("socket")},
            {**PROXIED, "allow_anonymous": True}, {**PROXIED, "tls": required},
            {**PROXIED, "tls": {"psk_file": files.path("keys")}},
            {**LOCAL, "proxy_protocol": True, "proxy_identity": True, "from": ["127.0.0.1/32"]}]})
    accepted({"listeners": [PROXIED], "plugins": [AUTH]})
    accepted({"listeners": [{"address": "0.0.0.0:0"}]}, "-p", str(free_port(socket.SOCK_STREAM)))


@test
def a_tree_for_each_user_needs_a_check_of_the_user_name():
    with Authority() as files:
        required = {**files.certificate("server"), "client_ca": files.path("ca.pem"), "require_client_cert": True}
        listener = {**PROXIED, "mount_point": "tenants/%u/", "tls": required}
        refused({"listeners": [listener]}, "nothing checks the user names", "identity: cn", "allow_anonymous: true")
        accepted({"listeners": [listener], "plugins": [AUTH]})
        accepted({"listeners": [{**listener, **more} for more in (
            {"tls": {**required, "identity": "cn"}}, {"allow_anonymous": True}, {"literal_mount_point": True},
            {"mount_point": "tenants/"})]})


@test
def a_reload_neither_adds_an_unchecked_listener_nor_removes_the_plugin_that_checks_one():
    with Daemon() as broker:
        reload_fails(broker, "nothing checks", listeners=[LOCAL, PROXIED])
    with Daemon({"listeners": [PROXIED], "plugins": [AUTH]}) as broker:
        reload_fails(broker, "nothing checks", plugins=[])


def login(broker, *layers, **how):
    """Returns the client of listener 1, and the reason code of its CONNACK."""
    client = conversation(broker, *layers)
    client.connect("", **how)
    return client, client.expect(p.CONNACK).reason


@test
def a_client_that_no_plugin_has_admitted_needs_an_open_listener_for_as_long_as_it_is_connected():
    listener = dict(PROXIED, address="127.0.0.1:%d" % free_port(socket.SOCK_STREAM))
    with Daemon({"listeners": [LOCAL, listener], "plugins": [section("on_connect", "a")]}) as broker:
        for user in "a=next", "a=later-next":
            assert login(broker, Websocket, username=user)[1] == NOT_AUTHORIZED
        admitted, reason = login(broker, Websocket, username="a=allow")
        assert reason == 0
        broker.reload(listeners=[LOCAL, dict(listener, allow_anonymous=True)])
        unchecked, reason = login(broker, Websocket, username="a=next")
        assert reason == 0
        broker.reload(listeners=[LOCAL, listener])
        unchecked.expect_closed(NOT_AUTHORIZED)
        admitted.pinged()


@test
def the_strangers_of_a_removed_listener_stay_only_if_another_one_is_as_open():
    def moved(**more):
        return {**PROXIED, "address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM), "allow_anonymous": True, **more}

    with Authority() as files:
        required = {**files.certificate("server"), "client_ca": files.path("ca.pem"), "require_client_cert": True}
        for others, stays in (([moved()], True), ([], False), ([moved(tls=required)], False),
                              ([moved(mount_point="a/")], False), ([moved(address="127.0.0.2:0")], False)):
            with Daemon({"listeners": [LOCAL, moved()], "plugins": [section("on_connect", "a")]}) as broker:
                (stranger, _), (admitted, _) = (login(broker, Websocket, username=user)
                                                for user in ("a=next", "a=allow"))
                broker.reload(listeners=[LOCAL, *others])
                admitted.pinged()
                if stays:
                    stranger.pinged()
                    broker.reload(listeners=[LOCAL])
                stranger.expect_closed(NOT_AUTHORIZED)


@test
def a_removed_listener_also_loses_the_anonymous_clients_of_auth():
    listener = dict(PROXIED, address="127.0.0.1:%d" % free_port(socket.SOCK_STREAM))
    with Daemon({"listeners": [LOCAL, listener], "plugins": [{**AUTH, "allow_anonymous": True}]}) as broker:
        anonymous, reason = login(broker, Websocket)
        assert reason == 0
        broker.reload(listeners=[LOCAL])
        anonymous.expect_closed(NOT_AUTHORIZED)


@test
def an_open_listener_does_not_overrule_auth():
    with Daemon({"listeners": [LOCAL, {**LOCAL, "allow_anonymous": True}], "plugins": [AUTH]}) as broker:
        assert login(broker)[1] == NOT_AUTHORIZED


@test
def a_plugin_that_decides_must_come_before_auth():
    for hook in "on_connect", "on_authorize":
        refused({"plugins": [AUTH, section(hook, "mine")]}, "mine is listed after auth", hook, "move it before auth")
    with Daemon({"plugins": [section("on_connect", "mine"), AUTH]}) as broker:
        reload_fails(broker, "mine is listed after auth", plugins=[AUTH, section("on_connect", "mine")])


# ---- web pages ----

def page(origin):
    """Its Host field is "localhost"."""
    return lambda plain: Websocket(plain, fields="Origin: %s\r\n" % origin)


FOREIGN = ("https://ads.example", "null", "http://localhost.ads.example", "http://127.0.0.1.ads.example:80",
           "http://localhost@ads.example", "http://unix:80", "file:///")


@test
def loopback_admits_only_local_pages_unless_the_listener_says_otherwise():
    with Daemon({"listeners": [LOCAL, {**LOCAL, "websocket": {}}]}) as broker:
        for origin in FOREIGN:
            assert login(broker, page(origin), username="any", password="thing")[1] == NOT_AUTHORIZED, origin
        for origin in "http://localhost:5173", "https://127.0.0.1", "http://[::1]:8080", "http://app.localhost":
            assert login(broker, page(origin))[1] == 0, origin
    for more in {"allow_anonymous": True}, {"websocket": {"origins": ["*"]}}, {"websocket": {"origins": FOREIGN[0]}}:
        with Daemon({"listeners": [LOCAL, {**LOCAL, "websocket": {}, **more}]}) as broker:
            assert login(broker, page(FOREIGN[0]))[1] == 0, more


@test
def a_client_that_comes_through_an_http_proxy_is_not_local():
    def proxied(plain):
        return Websocket(plain, fields="X-Forwarded-For: 192.0.2.7\r\n")

    for more, plugins, reason in ({}, [], NOT_AUTHORIZED), ({"allow_anonymous": True}, [], 0), \
            ({}, [{**AUTH, "allow_anonymous": True}], 0):
        with Daemon({"listeners": [LOCAL, {**LOCAL, "websocket": {}, **more}], "plugins": plugins}) as broker:
            assert login(broker, proxied)[1] == reason, (more, plugins)


@test
def a_foreign_page_needs_a_password_that_was_checked():
    address = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    broker = Daemon({"listeners": [LOCAL, {"address": address, "websocket": {}}]})
    broker.settings["plugins"] = [
        section("on_connect", "a"),
        {**AUTH, "users": write_users(broker, "ann"),
         "listeners": [{"address": address, "allow_anonymous": True, "allow_unknown_users": True}]}]
    with broker:
        assert login(broker, page(FOREIGN[0]), username="ann", password=PASSWORD)[1] == 0
        for how in {}, {"password": "x"}, {"username": "unknown", "password": "x"}, {"username": "a=allow"}:
            assert login(broker, page(FOREIGN[0]), **how)[1] == NOT_AUTHORIZED, how
            assert login(broker, page("http://localhost"), **how)[1] == 0, how


@test
def a_foreign_page_cannot_use_the_certificate_of_the_browser():
    with Authority() as files:
        files.certificate("ann", "ann")
        options = {**files.certificate("server"), "client_ca": files.path("ca.pem"), "identity": "cn",
                   "require_client_cert": True}
        secured = tls(files.context("ann"))
        for has_auth in False, True:
            broker = Daemon({"listeners": [LOCAL, {**PROXIED, "tls": options, "allow_anonymous": True}]})
            broker.settings["plugins"] = [{**AUTH, "users": write_users(broker, "bob")}] * has_auth
            with broker:
                assert login(broker, secured, Websocket)[1] == 0
                assert login(broker, secured, page("https://localhost"))[1] == 0
                for origin in "https://ads.example", "https://localhost:8443":
                    assert login(broker, secured, page(origin))[1] == NOT_AUTHORIZED
                    assert login(broker, secured, page(origin), username="ann", password="x")[1] != 0
                    reason = login(broker, secured, page(origin), username="bob", password=PASSWORD)[1]
                    assert (reason == 0) == has_auth


# ---- the console ----

@test
def a_console_that_other_machines_can_reach_needs_auth_or_a_token():
    public = {"name": "http", "address": "0.0.0.0:0"}
    accepted({"plugins": [public, AUTH]})
    refused({"plugins": [public]}, "not only for this machine", "plugin auth", "token_file")
    refused({"plugins": [{**public, "require_login": False}, AUTH]}, "not only for this machine", "require_login")
    refused({"plugins": [{**public, "show_payloads": True}, AUTH]}, "show_payloads")


# ---- the cluster ----

@test
def a_cluster_that_other_machines_can_reach_needs_a_secret_or_says_none():
    def cluster(**options):
        return {"plugins": [{"name": "cluster", "gossip_addr": "127.0.0.1:0", "peer_addr": "127.0.0.1:0", **options}]}

    for address in {"gossip_addr": "0.0.0.0:0"}, {"peer_addr": "[::]:0"}, {"peer_addr": "node1.example:7947"}:
        refused(cluster(**address), "no secret", "secret_file: ", "secret_mode: none")
    refused(cluster(secret_file="/etc/vibemq/cluster.secret", secret_mode="none"), "none contradicts secret_file")
    accepted(cluster())
    accepted(cluster(gossip_addr="0.0.0.0:0", secret_mode="none"))
    accepted(cluster(gossip_addr="0.0.0.0:0", enabled=False))


# ---- values ----

LISTENER, PLUGIN = "listeners:\n  - address: 127.0.0.1:0\n    ", "plugins:\n  - name: "
SOURCE = PLUGIN + "auth\n    sources:\n      - "
RESTRICTIONS = (
    *(LISTENER + key for key in ("mount_point", "allow_anonymous", "from", "websocket:\n      origins")),
    *(LISTENER + "tls:\n      " + key for key in ("client_ca", "crl", "require_client_cert", "identity")),
    *(PLUGIN + "auth\n    " + key for key in ("acl", "users", "cluster_users")),
    *(SOURCE + "jwt:\n          " + key for key in ("audience", "issuer", "acl_claim", "clientid_claim")),
    *(SOURCE + "http:\n          " + key for key in ("rights_url", "ca")),
    SOURCE + "postgresql:\n          rights_query", PLUGIN + "cluster\n    secret_file",
    *(PLUGIN + "http\n    " + key for key in ("token_file", "require_login")),
    PLUGIN + "export\n    to:\n      - exclude")


@test
def a_restriction_without_a_value_is_an_error():
    for text in RESTRICTIONS:
        refused(text + ": ${EMPTY}\n", text.split()[-1] + ": there is no value", EMPTY="")
    for value in "", "''", "' '", "'${EMPTY}'", "~":
        refused(LISTENER + "mount_point: %s\n" % value, "mount_point: there is no value", EMPTY="")
    refused(LISTENER + "websocket: {origins: []}\n", "origins: the list is empty", "list your sites", '["*"]')
    refused(PLUGIN + "auth\n    acl: /etc/vibemq/acl.yaml\n", "VIBEMQ__PLUGINS__AUTH__ACL: acl: there is no value",
            VIBEMQ__PLUGINS__AUTH__ACL="")


@test
def an_optional_variable_and_an_option_that_restricts_nothing_may_be_empty():
    accepted(LISTENER + "mount_point: ${EMPTY:-}\n    websocket:\n      origins: ${EMPTY:-}\n" +
             PLUGIN + "auth\n    acl: ${EMPTY:-}\nserver_reference: ${EMPTY}\n", EMPTY="")


@test
def a_secret_in_place_of_the_name_of_its_file_is_not_shown():
    for text in (SOURCE + "jwt:\n          secret", PLUGIN + "cluster\n    secret_file",
                 PLUGIN + "http\n    token_file", SOURCE + "postgresql:\n          password_file",
                 PLUGIN + "bridge\n    remotes:\n      - password_file", LISTENER + "tls:\n      key",
                 PLUGIN + "export\n    to:\n      - token_file"):
        for secret in "hunter2", "/hunter2+/Zm9v=":
            assert "hunter2" not in refused("%s: %s\n" % (text, secret), "put the secret into a file")
    refused(SOURCE + "jwt: {secret: /no/such/file}\n", "/no/such/file")


# ---- tokens ----

def own_token(**claims):
    return make_token("HS256", lambda text: hmac.digest(SECRET.encode(), text, hashlib.sha256), **claims)


@test
def a_token_of_a_provider_with_an_audience_needs_a_source_with_that_audience():
    broker = Daemon()
    key = Key(broker.dir, "P-256", "k")
    jwt = {"keys": write(broker, "keys", key.public().decode()), "secret": write(broker, "secret", SECRET)}
    broker.settings["plugins"] = [{**AUTH, "sources": [{"jwt": jwt}]}]
    with broker:
        for audience in "shop", ["shop", "mqtt"], "mqtt":
            assert try_token(broker, key.token("ES256", aud=audience)) == BAD_PASSWORD
        assert broker.logged('the audience "shop"'), broker.log()
        assert try_token(broker, key.token("ES256")) == 0
        assert try_token(broker, own_token(aud="shop")) == 0
        broker.reload(plugins=[{**AUTH, "sources": [{"jwt": jwt}, {"jwt": {**jwt, "audience": "mqtt"}}]}])
        assert try_token(broker, key.token("ES256", aud="mqtt")) == 0
        assert try_token(broker, key.token("ES256", aud="shop")) == BAD_PASSWORD


def publishable(client):
    def may_publish(topic):
        client.publish(topic, b"", 1)
        return client.expect(p.PUBACK).reason != NOT_AUTHORIZED
    return [topic for topic in "abc" if may_publish(topic)]


@test
def without_acl_claim_the_claim_acl_restricts_its_client_and_grants_nothing_more():
    broker = Daemon()
    auth = {**AUTH, "sources": [{"jwt": {"secret": write(broker, "secret", SECRET)}}]}
    broker.settings["plugins"] = [auth]
    with broker:
        limited = broker.client("limited", password=own_token(acl={"publish": ["a", "b"]}))
        assert publishable(limited) == ["a", "b"]
        limited.subscribe("a")
        assert list(limited.expect(p.SUBACK).reasons) == [NOT_AUTHORIZED]
        assert publishable(broker.client("plain", password=own_token())) == ["a", "b", "c"]
        assert try_token(broker, own_token(acl="everything")) == BAD_PASSWORD
        broker.reload(plugins=[{**auth, "acl": write(broker, "acl", roles(alice=["b", "c"]))}])
        assert publishable(limited) == ["b"]


@test
def the_session_of_a_restricted_token_keeps_its_messages_while_it_is_offline():
    broker = Daemon()
    broker.settings["plugins"] = [{**AUTH, "sources": [{"jwt": {"secret": write(broker, "secret", SECRET)}}]}]
    how = {"password": own_token(acl={"subscribe": ["a"]}), "clean": False, "properties": LASTING}
    with broker:
        reader = broker.client("reader", **how)
        reader.subscribed("a", qos=1)
        reader.disconnect()
        broker.reload()
        broker.client("writer", password=own_token(sub="bob")).published("a", b"x", 1)
        broker.client("reader", session_present=1, **how).taken("a", b"x")


run()
