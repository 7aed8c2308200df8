#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""accounts.py - users and roles that an operator makes with commands"""
import os
import pathlib
import subprocess

from lib import packet as p
from lib.accounts import BAD_PASSWORD, LET_IN, NOT_AUTHORIZED, add, change, refusal, try_login, users
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.layers import certified, conversation, tls
from lib.secure import Authority
from lib.tap import PATIENCE, run, test
from lib.users import HASH, PASSWORD, Guarded, login, roles, write, write_users
from lib.wait import wait_until


def for_test(_):
    return with_control(Guarded(roles(admin=["#", "$SYS/#"], ann=["ann/#"])))


def type_password(broker, text, *words):
    with start_vibemqctl(broker, *words, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                         stderr=subprocess.STDOUT) as process:
        output = process.communicate(text, timeout=200 * PATIENCE)[0]
    return process.returncode, output


def may_publish(client, topic):
    return client.expect(p.PUBACK, id=client.publish(topic, b"x", 1)).reason != NOT_AUTHORIZED


@test
def a_password_comes_from_standard_input_and_is_shown_nowhere(broker):
    status, output = type_password(broker, "fïrst one\n", "user", "add", "eve")
    assert status == 0 and "added" in output, output
    assert try_login(broker, "eve", "fïrst one") == LET_IN
    assert type_password(broker, "second one\n", "user", "passwd", "eve")[0] == 0
    assert try_login(broker, "eve", "fïrst one") == BAD_PASSWORD and try_login(broker, "eve", "second one") == LET_IN
    shown = output + broker.log() + vibemqctl(broker, "--json", "user", "list")
    assert "rst one" not in shown and "second one" not in shown and "$y$" not in shown
    for words in ["--password", "x"], ["--password=x"]:
        assert "list of processes" in vibemqctl(broker, "user", "add", "max", *words, status=2)
    assert "given twice" in vibemqctl(broker, "user", "add", "max", "password", status=2)
    assert "a password has" in type_password(broker, "", "user", "add", "max")[1]
    assert "add, passwd" in vibemqctl(broker, "user", status=2) and "user add" in vibemqctl(broker)


@test
def mistakes_are_refused_and_change_nothing(broker):
    add(broker, "eve")
    for command, arguments, advice in (
            ("user-add", {"user": "eve", "hash": HASH}, "exists already"),
            ("user-add", {"user": "ann", "hash": HASH}, "a password file has"),
            ("user-add", {"user": "", "hash": HASH}, "empty"),
            ("user-add", {"user": "a\nb", "hash": HASH}, "control character"),
            ("user-add", {"user": "x" * 9000, "hash": HASH}, "too long"),
            ("user-add", {"user": "max"}, "either"),
            ("user-add", {"user": "max", "hash": "secret"}, "not of a kind"),
            ("user-add", {"user": "max", "hash": HASH + "\nroles=admin"}, "not of a kind"),
            ("user-add", {"user": "max", "password": "x" * 512}, "511 bytes"),
            ("user-add", {"user": "max", "hash": HASH, "roles": "nope"}, "no role"),
            ("user-roles", {"user": "eve", "roles": "ann," * 33}, "at most 32"),
            ("user-remove", {"user": "ann"}, "vibemq-passwd"),
            ("user-passwd", {"user": "max", "hash": HASH}, "no such user"),
            ("role-set", {"role": "a,b"}, "no comma"),
            ("role-set", {"role": "r", "deny": "a/*"}, "no wildcard"),
            ("role-set", {"role": "r", "deny": "a/#/b"}, "deny: "),
            ("role-set", {"role": "r", "publish": "a\nsubscribe=#"}, "commas"),
            ("role-remove", {"role": "r"}, "no such role")):
        assert advice in refusal(broker, command, **arguments), arguments
    assert users(broker) == ["eve"] and not ask(broker, "role-list")


@test
def roles_of_commands_and_of_the_file_apply_to_connected_clients(broker):
    vibemqctl(broker, "role", "set", "own", "--publish", "a/%u/#", "--publish", "b, c", "--subscribe", "news/#",
              "--deny", "ann/secret")
    assert ask(broker, "role-list")[0]["publish"] == "a/%u/#,b,c"
    add(broker, "eve", roles="own, ann")
    eve, admin = login(broker, "eve"), login(broker, "admin")
    eve.subscribed("news/#")
    assert [topic for topic in ("a/eve/x", "a/max", "c", "ann/x", "ann/secret", "d") if may_publish(eve, topic)] == [
        "a/eve/x", "c", "ann/x"]
    assert "eve" in refusal(broker, "role-remove", role="own")
    change(broker, "role-set", role="own", subscribe="news/open", deny="")
    admin.published("news/closed", b"", 1)
    admin.published("news/open", b"", 1)
    eve.expect_publish("news/open")
    assert not may_publish(eve, "c")
    change(broker, "user-roles", user="eve", roles="")
    change(broker, "role-remove", role="own")
    assert not may_publish(eve, "ann/x")


@test
def a_user_with_a_role_that_is_gone_may_do_nothing(broker):
    add(broker, "eve", roles="admin,ann")
    eve = login(broker, "eve")
    assert may_publish(eve, "a")
    broker.change_acl(roles(admin=["#"]))
    assert not may_publish(eve, "a")


@test
def the_command_client_shows_publishes_that_were_denied(broker):
    ann = login(broker, "ann")
    name = ask(broker, "clients")[0]["client"]
    assert may_publish(ann, "ann/a") and ask(broker, "client", client=name)[0]["refused"] == 0
    ann.publish("a", b"")
    assert not may_publish(ann, "\u00e4" * 100)
    line = ask(broker, "client", client=name)[0]
    assert (line["refused"], line["refused_topic"]) == (2, "\u00e4" * 63), line
    assert line["refused_why"].lower() == "not authorized", line
    ann.disconnect()
    assert [line["refused"] for line in ask(broker, "client", client=name) if line["type"] == "connection"] == [2]


@test
def once_a_role_exists_a_user_gets_every_topic_only_on_purpose(broker):
    def load(names, *words, status=0):
        rows = "".join("%s,%s,%s\n" % (name, PASSWORD, name == "boss") for name in names)
        path = write(broker, "rows", "user_id,password,is_superuser\n" + rows)
        return vibemqctl(broker, "user", "import", path, *words, status=status)

    def warns_of_import(*words):
        path = write(broker, "rows", "user_id,password\nimported,%s\n" % PASSWORD)
        with start_vibemqctl(broker, "user", "import", path, *words, stderr=subprocess.PIPE) as process:
            return "every topic" in process.communicate()[1]

    add(broker, "by-acl")
    del broker.auth["acl"]
    broker.auth["all_topics"] = True
    broker.reload()
    assert not add(broker, "meant", all_topics=True)
    assert "every topic" in add(broker, "early")[0]
    assert warns_of_import() and not warns_of_import("--replace")
    for name in "meant", "imported":
        change(broker, "user-remove", user=name)
    change(broker, "role-set", role="r", publish="a")
    for arguments in {}, {"all_topics": False}, {"all_topics": True, "roles": "r"}:
        assert "--all-topics" in refusal(broker, "user-add", user="new", hash=HASH, **arguments)
    for words in (), ("--replace",), ("--dry-run",), ("--superuser-roles", "r"):
        assert "--all-topics" in load(["boss", "new"], *words, status=1)
    assert "either" in load(["new"], "--roles", "r", "--all-topics", status=2)
    assert users(broker) == ["by-acl", "early"]
    load(["boss", "new"], "--superuser-roles", "r", "--all-topics")
    load(["boss", "early"], "--replace")
    assert [line["user"] for line in ask(broker, "user-list") if line.get("every_topic")] == ["by-acl", "early", "new"]
    change(broker, "user-remove", user="boss")
    assert "--all-topics" in load(["boss"], "--replace", status=1)
    change(broker, "role-remove", role="r")
    assert "every topic" in add(broker, "late")[0]


@test
def the_roles_of_an_acl_file_count_if_another_listener_has_none(broker):
    broker.stop()
    broker.settings["listeners"] = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.2:0"}]
    broker.auth["listeners"] = [{"address": "127.0.0.2:0", "acl": broker.auth.pop("acl")}]
    broker.start()
    assert "--all-topics" in refusal(broker, "user-add", user="new", hash=HASH)


@test
def without_an_acl_only_users_with_roles_are_limited(broker):
    del broker.auth["acl"]
    broker.auth["all_topics"] = True
    broker.reload()
    change(broker, "role-set", role="r", publish="a")
    assert not add(broker, "free", all_topics=True) and not add(broker, "bound", roles="r")
    bound = login(broker, "bound")
    assert may_publish(login(broker, "free"), "b") and may_publish(bound, "a") and not may_publish(bound, "b")
    assert not change(broker, "user-roles", user="bound", roles="") and not add(broker, "blank", roles="")
    change(broker, "user-passwd", user="bound", hash=HASH)
    assert not may_publish(bound, "a") and not may_publish(bound, "b")
    broker.restart()
    assert [user for user in users(broker) if may_publish(login(broker, user), "b")] == ["free"]
    assert [line["user"] for line in ask(broker, "user-list") if line.get("every_topic")] == ["free"]


@test
def the_log_warns_of_missing_users_only_while_there_are_none(broker):
    warning = "only clients that TLS identifies"
    broker.change_users()
    assert broker.logged(warning)
    add(broker, "eve")
    broker.restart()
    broker.reload()
    assert not broker.logged(warning)
    assert broker.logged("reloaded: users=1, of which 0 are in password files"), broker.log()
    change(broker, "user-remove", user="eve")
    broker.reload()
    assert broker.logged("reloaded: users=0,"), broker.log()
    broker.restart()
    assert broker.logged(warning + ".*vibemqctl user add")


@test
def a_removed_user_is_disconnected_and_stays_away_after_a_crash(broker):
    for user in "eve", "max":
        add(broker, user, roles="ann")
    eve = login(broker, "eve")
    change(broker, "user-remove", user="eve")
    eve.expect_closed(NOT_AUTHORIZED)
    broker.kill()
    broker.start()
    assert try_login(broker, "eve") == BAD_PASSWORD and may_publish(login(broker, "max"), "ann/x")
    add(broker, "eve")
    assert try_login(broker, "eve") == LET_IN


@test
def users_survive_compaction_and_an_export_and_are_no_messages(broker):
    broker.settings["plugins"][1]["clean_after"] = "64KiB"
    broker.restart()
    names = ["u%02d" % i for i in range(20)]
    for name in names:
        add(broker, name)
    admin = login(broker, "admin")

    def is_compacted():
        admin.published("big", bytes(50000), 1, retain=True)
        return ask(broker, "counters", counter="vibemq_persist_cleaned_total")[0]["value"] >= 3

    wait_until(is_compacted, 60)
    admin.published("big", b"", 1, retain=True)
    broker.stop()
    program, old = os.path.join(os.path.dirname(broker.binary), "vibemq-journal"), broker.settings["plugins"][1]["path"]
    lines = subprocess.run([program, "dump", old], stdout=subprocess.PIPE, check=True).stdout
    broker.settings["plugins"][1]["path"] = new = old + "2"
    os.mkdir(new)
    subprocess.run([program, "load", new], input=lines, stdout=subprocess.PIPE, check=True)
    broker.start()
    assert users(broker) == names and users(broker, user="u1*", after="u12", limit=2) == ["u13", "u14"]
    admin = login(broker, "admin")
    admin.subscribed("#")
    admin.expect_quiet()
    assert not ask(broker, "retained")


@test
def a_listener_with_users_of_its_own_accepts_the_others_only_if_asked(_):
    broker = with_control(Daemon({"listeners": [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:00"}]}))
    own = {"address": "127.0.0.1:00", "users": write_users(broker, "ann")}
    auth = {"name": "auth", "listeners": [own]}
    broker.settings["plugins"] = [auth]
    with broker:
        assert "only in memory" in add(broker, "eve")[0]
        assert [try_login(broker, "eve", at=at) for at in (0, 1)] == [LET_IN, BAD_PASSWORD]
        own["cluster_users"], auth["cluster_users"] = True, False
        broker.reload()
        assert [try_login(broker, "eve", at=at) for at in (0, 1)] == [BAD_PASSWORD, LET_IN]


@test
def only_a_listener_that_says_so_accepts_unknown_users_and_known_ones_need_their_password(_):
    broker = with_control(Daemon({"listeners": [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:00"}]}))
    own = {"address": "127.0.0.1:00", "allow_unknown_users": True}
    broker.settings["plugins"] = [{"name": "auth", "users": write_users(broker, "ann"), "listeners": [own]}]
    with broker:
        add(broker, "eve")
        assert [try_login(broker, "max", "any", at=at) for at in (0, 1)] == [BAD_PASSWORD, LET_IN]
        for user in "ann", "eve":
            assert [try_login(broker, user, "any", at=1), try_login(broker, user, at=1)] == [BAD_PASSWORD, LET_IN]
        assert try_login(broker, None, at=1) == NOT_AUTHORIZED
        stranger = broker.open(5, 1)
        stranger.connect("c", username="max", password="any")
        assert stranger.expect(p.CONNACK).reason == LET_IN
        broker.reload()
        stranger.pinged()
        for user, add_user in (("kim", lambda: add(broker, "kim")),
                               ("lee", lambda: (write_users(broker, "ann", "lee"), broker.reload()))):
            early = broker.open(5, 1).connected(user, username=user, password="any")
            add_user()
            early.expect_closed(NOT_AUTHORIZED)
        stranger.pinged()
        own["allow_unknown_users"] = False
        broker.reload()
        stranger.expect_closed(NOT_AUTHORIZED)
        assert try_login(broker, "max", "any", at=1) == BAD_PASSWORD


@test
def the_limit_refuses_new_entries_only(broker):
    broker.reload(limits={"max_registry_entries": 1})
    add(broker, "eve")
    assert "max_registry_entries" in refusal(broker, "user-add", user="max", hash=HASH)
    change(broker, "user-remove", user="eve")
    assert ask(broker, "counters", counter="vibemq_registry_refused_total")[0]["value"] == 1


@test
def what_a_document_adds_to_an_argument_is_told_once(broker):
    for deny in "a, “b”", "[a, b]", "a;b", "a\u00a0":
        lines = ask(broker, "role-set", role="pasted", deny=deny)
        assert lines[0]["type"] == "changed" and lines[-1]["warning"].startswith("in deny, "), lines
    assert "rounded" in ask(broker, "user-add", user="8.6E+14", hash=HASH)[-1]["warning"]
    assert "a part of" not in str(ask(broker, "user-add", user="plain", roles="pasted, pasted", password="“a”"))
    for words in ("role", "set", "“r”"), ("kick", "“c”"), ("ban", "--user", "“u”"), ("user", "remove", "“u”"):
        _, said = start_vibemqctl(broker, *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE).communicate()
        assert said.count("typographic quotes") == 1, words


@test
def the_certificate_of_a_removed_user_gains_no_rights(_):
    def connect(name):
        return conversation(broker, tls(authority.context(name))).connected(name)

    with Authority() as authority:
        authority.certificate("server")
        for name in "hall", "other":
            authority.certificate(name, name)
        secured = certified(authority, client_ca=authority.path("ca.pem"), require_client_cert=True, identity="cn")
        listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "tls": secured}]
        plugins = [{"name": "auth", "all_topics": True}, {"name": "persist", "path": authority.path("data")}]
        with with_control(Daemon({"listeners": listeners, "plugins": plugins})) as broker:
            change(broker, "role-set", role="sensor", publish="own", subscribe="own")
            add(broker, "hall", roles="sensor")
            hall = connect("hall")
            assert may_publish(hall, "own") and not may_publish(hall, "foreign")
            hall.subscribed("own")
            change(broker, "user-remove", user="hall")
            broker.await_idle()
            assert may_publish(connect("other"), "own")
            hall.expect_quiet()
            assert not may_publish(hall, "foreign") and not may_publish(hall, "own")
            broker.stop()
            broker.start()
            assert not may_publish(connect("hall"), "foreign")
            add(broker, "hall", roles="sensor")
            assert may_publish(connect("hall"), "own")


@test
def a_generated_password_is_shown_once_and_stored_only_as_a_hash(broker):
    broker.reload(log={"level": "debug"})
    first = vibemqctl(broker, "user", "add", "eve", "--generate").split()[-1]
    assert len(first) == 24 and first.isalnum() and try_login(broker, "eve", first) == LET_IN
    second = ask(broker, "user-passwd", user="eve", generate=True)[1]["password"]
    shown = broker.log() + vibemqctl(broker, "timeline") + vibemqctl(broker, "user", "list")
    broker.restart()
    assert [try_login(broker, "eve", one) for one in (first, second)] == [BAD_PASSWORD, LET_IN]
    shown += "".join(path.read_text("latin-1") for path in pathlib.Path(broker.dir).rglob("*") if path.is_file())
    assert "--generate" in shown and "$7$1$" in shown and first not in shown and second not in shown
    for more in {"hash": HASH}, {"password": "x"}:
        assert "either" in refusal(broker, "user-passwd", user="eve", generate=True, **more)


@test
def role_set_warns_of_each_list_that_it_empties_without_naming_it(broker):
    def emptied(**lists):
        lines = ask(broker, "role-set", role="r", **lists)
        return [line["warning"].split('"')[1] for line in lines if "warning" in line]
    assert emptied(publish="a", subscribe="b", deny="c") == []
    assert emptied(publish="a", deny="c") == ["subscribe"]
    assert emptied(publish="", subscribe="b", deny="") == []
    status, output = type_password(broker, "", "role", "set", "r", "--publish", "a")
    assert status == 0 and "--subscribe" in output, output


@test
def role_set_lifts_no_denial_that_it_does_not_name(broker):
    def lists():
        role, = ask(broker, "role-list")
        return role["subscribe"], role["deny"]
    change(broker, "role-set", role="r", subscribe="b/#", deny="b/pin")
    assert "give --deny," in vibemqctl(broker, "role", "set", "r", "--subscribe", "b/#,c", status=1)
    assert lists() == ("b/#", "b/pin")
    vibemqctl(broker, "role", "set", "r", "--subscribe", "b/#,c", "--deny", "")
    assert lists() == ("b/#,c", "")


run(for_test)
