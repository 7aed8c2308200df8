# SPDX-License-Identifier: Apache-2.0
"""scram.py - SCRAM-SHA-256 of the auth plugin with a client in Python (MQTT 5.0, 4.12)"""
import os
import re
import signal
import subprocess

from lib import daemon, packet as p
from lib.scram import METHOD, Scram, fields
from lib.tap import config, covers, run, test, versions
from lib.wait import wait_until

TOOL = os.path.join(daemon.BUILD, "vibemq-passwd")
ACL = """
roles:
  - {name: own, publish: ["%u/#"], subscribe: ["%u/#"]}
authenticated: [own]
"""


class Guarded(daemon.Daemon):
    """A broker with the auth plugin. carol has a yescrypt hash, and all other users have SCRAM verifiers."""

    def __init__(self, settings):
        super().__init__()
        self.passwd = os.path.join(self.dir, "passwd")
        acl = os.path.join(self.dir, "acl.yaml")
        with open(acl, "w", encoding="utf-8") as file:
            file.write(ACL)
        open(os.open(self.passwd, os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="utf-8").close()
        if not settings.get("without_scram"):
            for user, password in (("alice", "secret"), ("bob", "pencil"), ("paul", "pässwörd"), ("a,b=c", "x")):
                self.set_password(user, password, "-s", "-i", "4096")
        self.set_password("carol", "secret")
        self.settings["plugins"] = [{"name": "auth", "users": self.passwd, "acl": acl}]

    def set_password(self, user, password, *options):
        subprocess.run([TOOL, *options, self.passwd, user], input=password.encode(), check=True)

    def reload(self):
        before = len(self.log())
        self.signal(signal.SIGHUP)
        wait_until(lambda: re.search("broker: configuration reloaded", self.log()[before:]), what="the reload")


def properties(data):
    return {"authentication_method": METHOD, "authentication_data": data}


def get_challenge(broker, scram, client_id="c", **how):
    """Sends CONNECT with the first SCRAM message; returns the connection and the challenge."""
    conversation = broker.open()
    conversation.connect(client_id, properties=properties(scram.first()), **how)
    auth = conversation.expect(p.AUTH, reason=0x18)
    assert auth.properties["authentication_method"] == METHOD
    return conversation, auth.properties["authentication_data"]


def send_final(conversation, final):
    conversation.send(p.auth(0x18, properties(final)))


def log_in(broker, scram, client_id="c", **how):
    conversation, challenge = get_challenge(broker, scram, client_id, **how)
    send_final(conversation, scram.final(challenge))
    connack = conversation.expect(p.CONNACK, reason=0)
    assert connack.properties["authentication_method"] == METHOD
    assert scram.is_signed(connack.properties["authentication_data"]), connack
    return conversation


def reauthenticate(client, scram, reason=0x19):
    client.send(p.auth(reason, properties(scram.first())))
    return client.expect(p.AUTH, reason=0x18).properties["authentication_data"]


def change_proof(final, at=-8):
    """Returns the client-final message with one character of the proof changed."""
    at += len(final)
    return final[:at] + (b"A" if final[at:at + 1] != b"A" else b"B") + final[at + 1:]


@test
@covers("MQTT-4.12.0-2", "MQTT-4.12.0-5")
def client_and_broker_authenticate_each_other(broker):
    for number in range(4):
        log_in(broker, Scram("alice", "secret"), "c%d" % number).pinged()


@test
def a_client_has_the_roles_of_its_scram_user_name(broker):
    for how in ({}, {"username": "alice"}, {"username": "alice", "password": "whatever"}):
        client = log_in(broker, Scram("alice", "secret"), **how)
        client.subscribed("alice/#")
        client.publish("alice/1", b"x")
        client.expect_publish("alice/1", b"x")
        client.subscribe("bob/#", id=9)
        client.expect(p.SUBACK, id=9, reasons=[0x87])


@test
@covers("MQTT-4.12.0-4")
def a_user_name_in_connect_that_differs_from_the_scram_name_is_refused(broker):
    conversation = broker.open()
    conversation.connect("c", username="bob", properties=properties(Scram("alice", "secret").first()))
    conversation.expect_refused(0x87, None)


@test
@covers("MQTT-4.12.0-4")
def wrong_proofs_are_refused(broker):
    scram = Scram("alice", "Secret")
    conversation, challenge = get_challenge(broker, scram)
    send_final(conversation, scram.final(challenge))
    conversation.expect_refused(0x86, None)
    for at in (-44, -20, -3):
        scram = Scram("alice", "secret")
        conversation, challenge = get_challenge(broker, scram)
        send_final(conversation, change_proof(scram.final(challenge), at))
        conversation.expect_refused(0x86, None)
    assert broker.logged("connection refused: wrong password: client=c user=alice"), broker.log()


@test
@covers("MQTT-4.12.0-4")
def a_wrong_nonce_is_refused(broker):
    for change in (lambda nonce: nonce + "x", lambda nonce: nonce[:-1],
                   lambda nonce: ("y" if nonce[0] == "x" else "x") + nonce[1:]):
        scram = Scram("alice", "secret")
        conversation, challenge = get_challenge(broker, scram)
        send_final(conversation, scram.final(challenge, change(fields(challenge)["r"])))
        conversation.expect_refused(0x86, None)


@test
def a_recorded_proof_cannot_be_used_again(broker):
    scram = Scram("alice", "secret")
    conversation, challenge = get_challenge(broker, scram)
    final = scram.final(challenge)
    send_final(conversation, final)
    conversation.expect(p.CONNACK, reason=0)
    thief, other = get_challenge(broker, scram, "thief")
    assert other != challenge
    send_final(thief, final)
    thief.expect_refused(0x86, None)


@test
def a_client_cannot_find_out_which_user_names_exist(broker):
    scrams = [Scram(user, "secret") for user in ("alice", "mallory", "carol", "alic", "mallory")]
    challenges = []
    for scram in scrams:
        conversation, challenge = get_challenge(broker, scram)
        challenges.append((fields(challenge)["s"], fields(challenge)["i"], len(challenge)))
        send_final(conversation, change_proof(scram.final(challenge)))
        conversation.expect_refused(0x86, None)
    assert len({one[1:] for one in challenges}) == 1, challenges
    assert len({one[0] for one in challenges}) == 4 and challenges[1] == challenges[4], challenges
    broker.stop()
    broker.start()
    assert fields(get_challenge(broker, scrams[1])[1])["s"] == challenges[1][0], "the salt of an unknown user has changed"
    for scram in scrams[1:4]:
        conversation, challenge = get_challenge(broker, scram)
        send_final(conversation, scram.final(challenge))
        conversation.expect_refused(0x86, None)
    assert broker.logged("no such user: client=c user=mallory"), broker.log()


@test
def a_changed_password_file_does_not_tell_which_user_names_exist(broker):
    """The first two users of the file are alice and bob."""
    def get_salts():
        return [fields(get_challenge(broker, Scram(user, "x"))[1])["s"] for user in ("alice", "bob", "carol", "eve", "mallory")]
    salts = get_salts()
    assert len(set(salts)) == len(salts)
    broker.set_password("alice", "new", "-s", "-i", "4096")
    broker.set_password("eve", "new", "-s", "-i", "4096")
    subprocess.run([TOOL, "-D", broker.passwd, "bob"], check=True)
    broker.reload()
    assert get_salts() == salts
    log_in(broker, Scram("eve", "new")).pinged()


@test
@covers("MQTT-4.12.0-1")
@config(without_scram=True)
def without_a_verifier_in_the_password_file_the_method_is_refused(broker):
    conversation = broker.open()
    conversation.connect("c", properties=properties(Scram("carol", "secret").first()))
    conversation.expect_refused(0x8C, None)


@test
def another_method_is_refused(broker):
    conversation = broker.open()
    conversation.connect("c", properties=dict(properties(Scram("alice", "secret").first()),
                                              authentication_method=METHOD + "-PLUS"))
    conversation.expect(p.CONNACK, reason=0x8C)


@test
def a_client_that_requires_channel_binding_is_refused(broker):
    conversation = broker.open()
    conversation.connect("c", properties=properties(Scram("alice", "secret", "p=tls-exporter,,").first()))
    conversation.expect_refused(0x87, None)
    log_in(broker, Scram("alice", "secret", "y,,")).pinged()


@test
def malformed_scram_messages_are_refused(broker):
    for first in (b"", b"n,,", b"\xff\xff", b"n,,n=alice,r=", b"n,a=bob,n=alice,r=abc", b"n,,m=1,n=alice,r=abc",
                  b"n,,n=alice,r=" + 5000 * b"a"):
        conversation = broker.open()
        conversation.connect("c", properties=properties(first))
        conversation.expect_refused(0x87, None)
    conversation = broker.open()
    conversation.connect("c", properties={"authentication_method": METHOD})
    conversation.expect_refused(0x87, None)
    for final in (b"", b"c=biws", b"\xff", b"p=AAAA"):
        conversation, _ = get_challenge(broker, Scram("alice", "secret"))
        send_final(conversation, final)
        conversation.expect_refused(0x86, None)


@test
def user_names_and_passwords_may_contain_special_characters(broker):
    log_in(broker, Scram("a,b=c", "x")).pinged()
    log_in(broker, Scram("paul", "pässwörd"), "paul's").pinged()


@test
@versions(3, 4, 5)
def a_user_with_a_verifier_can_log_in_with_a_plain_password(broker, version):
    broker.client("c", version, username="alice", password="secret").pinged()
    broker.client("paul's", version, username="paul", password="pa\u0308sswo\u0308rd").pinged()
    conversation = broker.open(version)
    conversation.connect("c", username="alice", password="Secret")
    conversation.expect_refused(0x86, 4)


# ---- re-authentication


@test
@covers("MQTT-4.12.1-1")
def a_connected_client_can_authenticate_again(broker):
    for number in range(4):
        client = log_in(broker, Scram("alice", "secret"), "c%d" % number)
        client.subscribed("alice/#")
        for _ in range(3):
            scram = Scram("alice", "secret")
            challenge = reauthenticate(client, scram)
            client.publish("alice/1", b"x")
            client.expect_publish("alice/1", b"x")
            send_final(client, scram.final(challenge))
            done = client.expect(p.AUTH, reason=0)
            assert done.properties["authentication_method"] == METHOD
            assert scram.is_signed(done.properties["authentication_data"]), done


@test
@covers("MQTT-4.12.1-2")
def a_client_that_fails_to_authenticate_again_is_disconnected(broker):
    witness = log_in(broker, Scram("alice", "secret"), "witness")
    witness.subscribed("alice/will")
    for change in (change_proof, lambda final: b"nonsense", lambda final: final[:-1]):
        client = log_in(broker, Scram("alice", "secret"), will=p.Will("alice/will", b"gone"))
        scram = Scram("alice", "secret")
        send_final(client, change(scram.final(reauthenticate(client, scram))))
        client.expect_closed(0x87)
        witness.expect_publish("alice/will", b"gone")


@test
@covers("MQTT-4.12.1-2")
def a_client_cannot_authenticate_again_as_another_user(broker):
    client = log_in(broker, Scram("alice", "secret"))
    client.send(p.auth(0x19, properties(Scram("bob", "pencil").first())))
    client.expect_closed(0x87)


@test
def a_new_password_applies_to_the_next_authentication_after_the_reload(broker):
    broker.settings["plugins"][0]["disconnect_on_password_change"] = False
    broker.write_settings()
    client, halfway = log_in(broker, Scram("alice", "secret")), Scram("alice", "secret")
    challenge = reauthenticate(client, halfway)
    broker.set_password("alice", "new", "-s", "-i", "4096")
    broker.reload()
    send_final(client, halfway.final(challenge))
    client.expect(p.AUTH, reason=0)
    scram = Scram("alice", "new")
    send_final(client, scram.final(reauthenticate(client, scram)))
    assert scram.is_signed(client.expect(p.AUTH, reason=0).properties["authentication_data"])
    scram = Scram("alice", "secret")
    send_final(client, scram.final(reauthenticate(client, scram)))
    client.expect_closed(0x87)


@test
def the_mount_point_has_the_name_of_the_exchange(broker):
    broker.stop()
    broker.settings["listeners"] = [{"address": "127.0.0.1:0", "mount_point": "%u/"}]
    broker.start()
    reader = log_in(broker, Scram("alice", "secret"), "reader")
    reader.subscribed("#")
    log_in(broker, Scram("alice", "secret"), will=p.Will("state", b"gone")).socket.close()
    reader.expect_publish("state", b"gone")


@test
def disconnect_on_password_change_also_ends_an_exchange_that_began_before(broker):
    alice, bob = log_in(broker, Scram("alice", "secret"), "a"), log_in(broker, Scram("bob", "pencil"), "b")
    scram = Scram("alice", "secret")
    late, challenge = get_challenge(broker, scram)
    broker.set_password("alice", "another", "-s", "-i", "4096")
    broker.reload()
    alice.expect_closed(0x87)
    send_final(late, scram.final(challenge))
    late.expect(p.CONNACK)
    late.expect_closed(0x87)
    bob.pinged()


run(lambda one: Guarded(one.config))
