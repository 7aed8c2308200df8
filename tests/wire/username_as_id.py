#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""username_as_id.py - listeners at which the user name replaces the client identifier"""
import itertools

from lib import mosquitto
from lib import packet as p
from lib.accounts import BANNED, LET_IN, change, try_login
from lib.control import with_control
from lib.layers import brokers, certified, tls
from lib.pair import Secured
from lib.tap import run, skip, test
from lib.users import Guarded, login, resume, take

NOT_AUTHORIZED, TAKEN_OVER = 0x87, 0x8E
LISTENERS = [{"address": "127.0.0.1:0", "username_as_client_id": True}]


def guarded():
    acl = "pattern own/%c\nuser admin\ntopic #\n"
    return with_control(Guarded(acl, {"listeners": LISTENERS}, allow_anonymous=True))


def get_connacks(open_connection):
    """The reason code and the assigned identifier, for each kind of CONNECT."""
    found = {}
    for case in itertools.product((3, 4, 5), ("", "chosen"), (None, "", "ann"), (True, False)):
        version, client_id, username, clean = case
        client = open_connection(version)
        client.connect(client_id, username=username, clean=clean)
        answer = client.expect(p.CONNACK)
        found[case] = answer.reason, answer.properties.get("assigned_client_identifier")
        client.drop()
    return found


def check_against_mosquitto(broker, wrap, *lines):
    def opener(open_plain):
        def open_connection(version):
            client = open_plain(version)
            client.socket = wrap(client.socket)
            return client
        return open_connection

    if mosquitto.PROGRAM is None:
        skip("mosquitto is not installed")
    with mosquitto.Mosquitto("allow_anonymous true", "use_username_as_clientid true", *lines) as other:
        theirs = get_connacks(opener(other.open))
    ours = get_connacks(opener(lambda version: broker.open(version, at=1)))
    assert ours == theirs, set(ours.items()) ^ set(theirs.items())
    return ours


@test
def each_connect_gets_the_connack_of_mosquitto():
    with brokers(username_as_client_id=True) as (broker, _):
        connacks = check_against_mosquitto(broker, lambda plain: plain)
        assert connacks[5, "", "ann", True] == (0, "ann") and connacks[5, "chosen", "ann", True] == (0, None)


@test
def the_name_of_a_certificate_counts_as_in_mosquitto():
    def for_devices(authority):
        return certified(authority, client_ca=authority.path("ca.pem"), require_client_cert=True, identity="cn")

    with brokers(username_as_client_id=True, tls=for_devices) as (broker, authority):
        authority.certificate("device", "lamp")
        connacks = check_against_mosquitto(
            broker, tls(authority.context("device")), "require_certificate true", "use_identity_as_username true",
            "cafile " + authority.path("ca.pem"), "certfile " + authority.path("server.pem"),
            "keyfile " + authority.path("server.key"))
        assert connacks[5, "", "ann", True] == connacks[5, "", None, True] == (0, "lamp")


@test
def only_a_login_of_the_same_user_displaces_a_client():
    with guarded() as broker:
        ann = resume(broker, "ann", 0, "chosen")
        for client_id in "chosen", "ann":
            login(broker, "bob", client_id)
        for how, reason in (({"username": "ann", "password": "wrong"}, 0x86), ({}, NOT_AUTHORIZED),
                            ({"properties": {"authentication_method": "SCRAM-SHA-256"}}, NOT_AUTHORIZED)):
            stranger = broker.open()
            stranger.connect("ann", **how)
            stranger.expect(p.CONNACK, reason=reason)
        ann.pinged()
        resume(broker, "ann", 1, "another")
        ann.expect_closed(TAKEN_OVER)


@test
def rights_wills_and_bans_see_the_new_identifier():
    with guarded() as broker:
        admin = login(broker, "admin")
        admin.subscribed("own/+", qos=1)
        ann = login(broker, "ann", "bob", will=p.Will("own/ann", b"own/ann", qos=1))
        ann.expect(p.PUBACK, id=ann.publish("own/bob", b"", 1), reason=NOT_AUTHORIZED)
        ann.drop()
        take(admin, "own/ann")
        change(broker, "ban", client="ann")
        assert try_login(broker, "ann", client_id="another") == BANNED
        assert try_login(broker, "bob", client_id="ann") == LET_IN


@test
def a_session_follows_its_user_to_another_node():
    nodes = Secured(secured=True, n=2, copy=False, claim_timeout="60s")
    with nodes:
        for node in nodes.nodes:
            node.settings["listeners"] = LISTENERS
            node.reload()
        first = resume(nodes[1], "ann", 0, "first")
        first.subscribed("t", qos=1)
        login(nodes[1], "bob").published("t", b"t", 1)
        first.expect(p.PUBLISH)
        second = resume(nodes[2], "ann", 1, "second")
        first.expect_closed(TAKEN_OVER)
        second.expect(p.PUBLISH, payload=b"t")


run()
