#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""password_change.py - replacing a user's hash, and the option disconnect_on_password_change of the plugin auth"""
import base64
import collections
import ctypes
import hashlib
import os
import pathlib
import re
import signal
import subprocess

from lib import packet as p
from lib.accounts import BAD_PASSWORD, LET_IN, NOT_AUTHORIZED, add, add_operator, change, try_login
from lib.control import ask, vibemqctl, with_control
from lib.tap import run, test
from lib.users import HASH, PASSWORD, Guarded, login, resume, roles, take, write

TOOL = os.path.join(os.environ["VMQ_TOP_BUILDDIR"], "vibemq-passwd")


def for_test(_):
    return with_control(Guarded(roles(admin=["#"], ann=["#"]), {"workers": 1}))


def hash_of(password, iterations=1, salt=bytes(12)):
    digest = hashlib.pbkdf2_hmac("sha512", password.encode(), salt, iterations)
    return "$7$%d$%s$%s" % (iterations, base64.b64encode(salt).decode(), base64.b64encode(digest).decode())


def give_ann(broker, hashed):
    write(broker, "passwd", "ann:%s\nadmin:%s\n" % (hashed, HASH))
    broker.reload()


@test
def only_the_connections_of_that_user_end_and_its_session_stays(broker):
    ann, admin = resume(broker, "ann", 0, will=p.Will("will", b"")), login(broker, "admin")
    remembered = login(broker, "ann", "second")
    ann.subscribed("a", qos=1)
    admin.subscribed("will")
    give_ann(broker, HASH)
    ann.pinged()
    give_ann(broker, hash_of("another"))
    ann.expect_closed(NOT_AUTHORIZED)
    remembered.expect_closed(NOT_AUTHORIZED)
    admin.expect_publish("will")
    broker.publish("a")
    take(broker.client("ann", username="ann", password="another", clean=False, session_present=1), "a")


@test
def new_salts_disconnect_only_the_clients_whose_password_has_changed(broker):
    for iterations in 101, 20000:
        give_ann(broker, HASH)
        admin, anns = login(broker, "admin"), [login(broker, "ann", "ann%d" % i) for i in range(20)]
        for password in PASSWORD, PASSWORD, "another":
            write(broker, "passwd", "".join("%s:%s\n" % (user, hash_of(own, iterations, os.urandom(12)))
                                            for user, own in (("admin", PASSWORD), ("ann", password))))
            for client in anns:
                client.pinged()
            broker.reload()
        for client in anns:
            client.expect_closed(NOT_AUTHORIZED)
        broker.await_idle()
        admin.pinged()
        admin.disconnect()
    assert PASSWORD not in broker.log()


@test
def a_client_may_leave_while_its_password_waits_for_its_check(broker):
    users = ["user%d" % i for i in range(20)]
    broker.change_users(*users)
    clients, slow = [login(broker, user) for user in users], hash_of("another", 100000)
    write(broker, "passwd", "".join("%s:%s\n" % (user, slow) for user in users))
    broker.reload()
    for client in clients[1:]:
        client.drop()
    clients[0].expect_closed(NOT_AUTHORIZED)


@test
def a_flood_of_logins_does_not_stop_that_check(broker):
    def guess():
        client = broker.open()
        client.connect("", username="admin", password="wrong")
        return client

    ann, slow = login(broker, "ann"), hash_of("another", 20000)
    write(broker, "passwd", "ann:%s\nadmin:%s\n" % (HASH, slow))
    broker.reload()
    waiting = collections.deque(guess() for _ in range(100))
    write(broker, "passwd", "ann:%s\nadmin:%s\n" % (slow, slow))
    broker.reload()
    for _ in range(300):
        waiting.append(guess())
        waiting.popleft().expect(p.CONNACK, 60)
        if broker.logged("client=ann user=ann cannot log in any more"):
            break
    else:
        raise AssertionError("the client with the old password stays connected")
    ann.expect_closed(NOT_AUTHORIZED)


@test
def a_removed_user_publishes_no_will(broker):
    ann, admin = login(broker, "ann", will=p.Will("will", b"")), login(broker, "admin")
    admin.subscribed("will")
    broker.change_users("admin")
    ann.expect_closed(NOT_AUTHORIZED)
    admin.expect_quiet()


@test
def connections_stay_while_the_option_is_off(broker):
    broker.auth["disconnect_on_password_change"] = False
    broker.reload()
    ann = login(broker, "ann")
    give_ann(broker, hash_of("another"))
    ann.pinged()
    broker.auth["disconnect_on_password_change"] = True
    broker.reload()
    ann.expect_closed(NOT_AUTHORIZED)


@test
def a_user_of_the_cluster_stays_connected_until_its_hash_changes(broker):
    add(broker, "eve")
    eve = login(broker, "eve")
    change(broker, "user-roles", user="eve", roles="ann")
    eve.expect_quiet()
    change(broker, "user-passwd", user="eve", hash=hash_of(PASSWORD))
    eve.expect_closed(NOT_AUTHORIZED)
    login(broker, "eve").pinged()


def import_password(broker, password):
    rows = write(broker, "rows", "user_id,password\neve,%s\n" % password)
    return vibemqctl(broker, "user", "import", rows, "--replace")


def stored_hash(broker):
    return ask(broker, "user-hashes", data=base64.b64encode(b"eve").decode())[0]["hash"]


@test
def the_same_password_disconnects_nobody_and_gets_a_stronger_hash(broker):
    add_operator(broker, "eve")
    clients = [login(broker, "eve")]
    assert "1 changed" in import_password(broker, PASSWORD) and stored_hash(broker).startswith("$emqx$sha256$4096$")
    assert "1 unchanged" in import_password(broker, PASSWORD)
    for i in range(2):
        clients.append(login(broker, "eve", "eve%d" % i))
        change(broker, "user-passwd", user="eve", password=PASSWORD)
        change(broker, "user-roles", user="eve", roles="ann")
    assert stored_hash(broker).startswith("$y$") and "1 unchanged" in import_password(broker, PASSWORD)
    assert ask(broker, "user-list")[0]["console"] == "read"
    broker.reload()
    for client in clients:
        client.pinged()
    change(broker, "user-passwd", user="eve", password="another")
    for client in clients:
        client.expect_closed(NOT_AUTHORIZED)
    eve = broker.client("eve", username="eve", password="another")
    assert "1 changed" in import_password(broker, PASSWORD)
    eve.expect_closed(NOT_AUTHORIZED)


@test
def a_password_that_bcrypt_cannot_tell_from_the_old_one_is_new(broker):
    crypt = ctypes.CDLL("libcrypt.so.1").crypt
    crypt.restype = ctypes.c_char_p
    old, new = "x" * 72 + "old", "x" * 72 + "new"
    change(broker, "user-add", user="eve", hash=crypt(old.encode(), b"$2b$04$" + b"e" * 22).decode())
    eve = broker.client("eve", username="eve", password=old)
    import_password(broker, new)
    eve.expect_closed(NOT_AUTHORIZED)
    assert try_login(broker, "eve", old) == BAD_PASSWORD


@test
def the_same_password_in_a_file_disconnects_nobody_whatever_its_hash(broker):
    path = pathlib.Path(broker.auth["users"])

    def set_password(password, *options):
        subprocess.run([TOOL, *options, path, "ann"], input=password.encode(), check=True)
        return next(line for line in path.read_text().splitlines() if line.startswith("ann:"))

    clients = []
    for options in (), (), ("-s", "-i", "4096"), ("-s", "-i", "4097"), ():
        clients.append(login(broker, "ann", "ann%d" % len(clients)))
        assert set_password(PASSWORD, *options).startswith("ann:$scram" if options else "ann:$y$")
        broker.reload()
    for client in clients:
        client.pinged()
    text = path.read_text()
    assert text.count("Same password") == 1

    # Another program leaves the comment, and so does not keep the clients of the old password.
    path.write_text(re.sub("(?m)^ann:.*", lambda _: "ann:" + hash_of("another"), text))
    broker.reload()
    for client in clients:
        client.expect_closed(NOT_AUTHORIZED)

    ann = broker.client("ann", username="ann", password="another")
    for options in (), ("-s", "-i", "4096"):
        set_password("third", *options)
    broker.reload()
    ann.expect_closed(NOT_AUTHORIZED)
    subprocess.run([TOOL, "-D", path, "ann"], check=True)
    assert "ann:" not in path.read_text()


@test
def a_login_whose_check_is_under_way_does_not_stay(broker):
    change(broker, "user-add", user="eve", hash=hash_of(PASSWORD, 300000))
    eve = broker.open()
    eve.connect("eve", username="eve", password=PASSWORD)
    change(broker, "user-passwd", user="eve", hash=hash_of("another"))
    while (packet := eve.receive()).reason == 0:
        pass
    assert packet.reason in (NOT_AUTHORIZED, 0x86), packet
    eve.expect_end()


@test
def the_session_keeps_the_messages_that_arrive_while_its_connection_ends(broker):
    """Only a reload without password files and ACL files is applied in the turn of its signal, with the messages."""
    del broker.auth["users"], broker.auth["acl"]
    broker.auth["disconnect_on_password_change"] = False
    broker.reload()
    add(broker, "ann")
    add(broker, "admin")
    ann, admin = resume(broker, "ann", 0), login(broker, "admin")
    ann.subscribed("a", qos=1)
    change(broker, "user-passwd", user="ann", hash=hash_of(PASSWORD))
    broker.await_idle()
    ann.pinged()
    broker.auth["disconnect_on_password_change"] = True
    broker.write_settings()
    broker.freeze()
    broker.signal(signal.SIGHUP)
    for _ in range(20):
        admin.publish("a", b"a", 1)
    broker.thaw()
    for _ in range(20):
        admin.expect(p.PUBACK)
    assert ann.next_but_no_message().reason == NOT_AUTHORIZED
    take(resume(broker, "ann", 1), *"a" * 20)


def go_auth_hash(salt):
    key = hashlib.pbkdf2_hmac("sha512", b"otter-otter", salt, 100000, 64)
    return "PBKDF2$sha512$100000$%s$%s" % (base64.b64encode(salt).decode(), base64.b64encode(key).decode())


@test
def hashes_that_are_converted_as_the_manual_says_accept_their_password(broker):
    # Written by "mosquitto_ctrl dynsec init" of mosquitto 2.0.11.
    dynamic = {"password": "zvZbrVQoWqhAXtlYvYy0r822egS0Me0G8mWHKyWKNmTe2Aq9kAMCCtOsc/AcOg7PCYHt1K+/vPMdR6Bv2Au8yQ==",
               "salt": "+zzBPVoObKpv88qv", "iterations": 101}
    hashes = [go_auth_hash(salt).replace("PBKDF2$sha512$", "$7$") for salt in (bytes(range(240, 256)), b"as text")]
    for hashed in hashes + ["$7$%(iterations)d$%(salt)s$%(password)s" % dynamic]:
        give_ann(broker, hashed)
        assert [try_login(broker, "ann", one) for one in ("otter-otter", "otter")] == [LET_IN, BAD_PASSWORD], hashed


run(given=for_test)
