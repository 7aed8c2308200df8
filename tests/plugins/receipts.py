#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""receipts.py - the plugin receipts at one broker: its options, its text, and who may write and read receipts"""
import hmac
import json
import os
import subprocess
import time

from lib import packet as p, tiny
from lib.accounts import add, change
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.exports import Hook
from lib.issuer import make_token
from lib.tap import run, test, versions
from lib.users import LASTING, login, write, write_users
from lib.wait import wait_until
from lib.web import Broker, call

NOT_AUTHORIZED, FORGED = 0x87, "$receipts/acknowledged/cmd/7"
SECRET = "a secret that is long enough for HS256"


def make(*plugins, mounts=(), **options):
    """Has a further listener for each mount point. `receipts` is the plugin's section."""
    broker = with_control(Broker())
    broker.token = broker.add_token("anna", "read", "change", "payloads")
    broker.receipts = {"name": "receipts", "topics": ["cmd/#"], **options}
    broker.settings["plugins"] += [broker.receipts, *plugins]
    broker.settings["listeners"] += [{"address": "127.0.0.1:0", "mount_point": mount} for mount in mounts]
    return broker


def subscribed(client, *filters):
    client.subscribed(*filters, qos=1)
    return client


def named(text, name="id"):
    return {"user_property": [(name, text)]}


def next_receipt(book):
    """With its own topic as `at`, and without its time."""
    packet = book.acknowledged(book.expect(p.PUBLISH, qos=1, retain=False))
    receipt = json.loads(packet.payload)
    assert abs(receipt.pop("timestamp") / 1000 - time.time()) < 600
    return {"at": packet.topic, **receipt}


def reason_for(client, topic, **how):
    return client.expect(p.PUBACK, id=client.publish(topic, b"{}", 1, **how)).reason


def count(broker, name):
    return ask(broker, "counters", counter="vibemq_receipts_%s_total" % name)[0]["value"]


def check_config(**options):
    broker = Daemon({"plugins": [{"name": "receipts", **options}]})
    try:
        return subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()], text=True, check=False,
                              capture_output=True, env=dict(os.environ, VMQ_PLUGIN_DIR=Daemon.plugin_dir))
    finally:
        broker.close()


# ---- options and text ----

@test
def the_check_names_each_wrong_option():
    assert check_config(topics=["a/%d" % i for i in range(256)], max_payload_size="64KiB").returncode == 0
    for options, words in (({}, "topics"), ({"topics": []}, "topics"), ({"topics": ["a", "$SYS/#"]}, "begins with $"),
                           ({"topics": ["$share/g/a"]}, "begins with $"), ({"topics": ["a/#/b"]}, "not a topic filter"),
                           ({"topics": [""]}, "topics"), ({"topics": ["a/%d" % i for i in range(257)]}, "1 to 256"),
                           ({"topics": ["a"], "max_payload_size": "65KiB"}, "max_payload_size")):
        done = check_config(**options)
        assert done.returncode == 78 and words in done.stderr, (options, done.stderr)


@test
def each_answer_of_a_device_has_its_receipt_and_its_counter():
    with make() as broker:
        book, backend = subscribed(broker.client("book"), "$receipts/#"), broker.client("backend")
        device = subscribed(broker.client('d"7', username="ann"), "cmd/7", "other")
        common = {"topic": "cmd/7", "clientid": 'd"7', "username": "ann"}
        backend.published("other", b"", 1)
        device.taken("other")
        backend.published("cmd/7", b"secret", 1, properties=named("a\\1"))
        device.taken("cmd/7", b"secret")
        assert next_receipt(book) == {"at": FORGED, "outcome": "acknowledged", "id": "a\\1", **common}
        backend.published("cmd/7", b"", 1)
        device.ack(p.PUBACK, device.expect_publish("cmd/7").id, 0x99)
        assert next_receipt(book) == {"at": "$receipts/refused/cmd/7", "outcome": "refused", "reason_code": 0x99,
                                      **common}
        backend.published("cmd/7", b"", 0)
        device.taken("cmd/7")
        assert next_receipt(book) == {"at": "$receipts/sent/cmd/7", "outcome": "sent", **common}
        backend.published("cmd/8", b"", 1)
        assert next_receipt(book) == {"at": "$receipts/no_subscribers/cmd/8", "outcome": "no_subscribers",
                                      "topic": "cmd/8"}
        backend.published("cmd/7", b"", 1)
        device.expect_publish("cmd/7")
        device.disconnect()
        assert {"outcome": "session_ended", "was_sent": True, **common}.items() <= next_receipt(book).items()
        book.expect_quiet()
        for names, n in (("acknowledged refused sent no_subscribers session_ended", 1),
                         ("expired dropped withdrawn lost", 0)):
            assert {count(broker, name) for name in names.split()} == {n}, names


@test
def the_identifier_and_a_small_payload_are_quoted_as_text_or_in_base64():
    with make(id_property="command", max_payload_size=4) as broker:
        book, backend = subscribed(broker.client("book"), "$receipts/#"), broker.client("backend")
        for payload, properties, members in (
                (b'"\n\\', {**named("ä", "command"), "correlation_data": b"x"}, {"id": "ä", "payload": '"\n\\'}),
                (b"1234", {**named("other"), "correlation_data": b"x"}, {"id": "x", "payload": "1234"}),
                (b"\xff", {"correlation_data": b"a\0"}, {"id_base64": "YQA=", "payload_base64": "/w=="}),
                (b"", named("", "command"), {"id": "", "payload": ""}), (b"12345", {}, {})):
            backend.published("cmd", payload, 1, properties=properties)
            assert next_receipt(book) == {"at": "$receipts/no_subscribers/cmd", "outcome": "no_subscribers",
                                          "topic": "cmd", **members}


@test
def a_topic_that_leaves_no_room_for_the_prefix_is_only_in_the_payload():
    with make() as broker:
        book, prefix = subscribed(broker.client("book"), "$receipts/#"), "$receipts/no_subscribers"
        fits = "cmd/".ljust(65535 - len(prefix) - 1, "x")
        for topic, at in (fits, prefix + "/" + fits), (fits + "x", prefix):
            broker.client("backend").published(topic, b"", 1)
            assert next_receipt(book) == {"at": at, "outcome": "no_subscribers", "topic": topic}


@test
def a_reload_changes_all_options_also_for_queued_messages():
    with make() as broker:
        book, backend = subscribed(broker.client("book"), "$receipts/#"), broker.client("backend")
        subscribed(broker.client("device", clean=False, properties=LASTING), "+/7").disconnect()
        for topic in "cmd/7", "new/7":
            backend.published(topic, b"on", 1, properties=named("1", "n"))
        broker.receipts.update(topics=["new/#"], id_property="n", max_payload_size=9)
        broker.reload()
        broker.receipts["topics"] = ["$SYS/#"]
        broker.write_settings()
        assert "begins with $" in ask(broker, "reload")[0]["error"]
        device = broker.client("device", clean=False, properties=LASTING, session_present=1)
        for packet in [device.expect_publish(topic, b"on") for topic in ("cmd/7", "new/7")]:
            device.acknowledged(packet)
        assert {"topic": "new/7", "id": "1", "payload": "on"}.items() <= next_receipt(book).items()
        book.expect_quiet()
        broker.kill()   # its log has the error of the reload


@test
def a_receipt_that_finds_no_room_is_counted_logged_and_shown_by_health():
    broker = make()
    broker.journal = os.path.join(broker.dir, "journal")
    broker.settings["plugins"].append(tiny.section("journal", "journal", word=broker.journal))
    with broker:
        subscribed(broker.client("book", clean=False, properties=LASTING), "$receipts/#").disconnect()
        backend = broker.client("backend")
        write(broker, broker.journal + ".full", "")
        wait_until(lambda: backend.published("cmd/7") or count(broker, "lost"), 20, broker.log)
        assert broker.logged("warn +receipts: a receipt is lost")
        os.remove(broker.journal + ".full")
        wait_until(lambda: backend.published("cmd/7") or any(
            line.get("cause") == "messages_lost" and "receipts" in line["reason"] for line in ask(broker, "health")),
            20, lambda: ask(broker, "health"))
        broker.kill()   # its log has the errors of the full disk


# ---- who may publish receipts ----

@test
@versions(4, 5)
def no_client_can_publish_a_receipt_with_or_without_a_mount_point_or_the_plugin(version):
    for at, has_plugin in (0, True), (1, True), (0, False):
        broker = make(mounts=["north/"])
        if not has_plugin:
            broker.settings["plugins"].remove(broker.receipts)
        with broker:
            book = subscribed(broker.client("book", at=at), "$receipts/#")
            forger = broker.client("forger", version, at, will=p.Will(FORGED, b"{}", 1, True))
            for topic, retain in (FORGED, False), (FORGED, True), ("$receipts", False):
                assert reason_for(forger, topic, retain=retain) == NOT_AUTHORIZED or version == 4
            forger.published(FORGED, b"{}", 0)
            if version == 5:
                for topic in FORGED, "":
                    assert reason_for(forger, topic, properties={"topic_alias": 1}) == NOT_AUTHORIZED
                assert forger.expect(p.PUBREC, id=forger.publish(FORGED, b"{}", 2)).reason == NOT_AUTHORIZED
            forger.drop()
            book.expect_quiet()
            subscribed(broker.client("late", at=at), "$receipts/#").expect_quiet()
            assert reason_for(book, "$receipts-of-mine") == 0x10


@test
def no_operator_can_publish_a_receipt():
    broker = make()
    broker.options["emqx_api"] = {}
    with broker:
        book, message = subscribed(broker.client("book"), "$receipts/#"), {"topic": FORGED, "payload": "{}", "qos": 1}
        assert "$receipts" in vibemqctl(broker, "publish", FORGED, "--payload", "{}", "--retain", status=1)
        for path, body in ("publish", message), ("bulk-publish", {"messages": [message]}), ("/api/v5/publish", message):
            status, answer = call(broker, path, body, broker.token)
            assert 400 <= status < 500 and "$receipts" in json.dumps(answer), (path, status, answer)
        assert "$receipts" in json.dumps(ask(broker, "may-publish", client="book", topic=FORGED))
        book.expect_quiet()
        assert not ask(broker, "retained", filter="$receipts/#")


@test
def no_hook_can_turn_the_message_of_a_client_into_a_receipt():
    with make(tiny.section("on_publish", "a"), tiny.section("on_rewrite", "b")) as broker:
        book, forger = subscribed(broker.client("book"), "$receipts/#"), broker.client("forger")
        assert forger.expect(p.PUBACK, id=forger.publish("t", b"a=topic:" + FORGED.encode(), 1)).reason >= 0x80
        assert reason_for(forger, "rewrite/b=receipt") == NOT_AUTHORIZED
        book.expect_quiet()


@test
def no_rule_can_publish_a_receipt():
    rule = {"name": "forge", "topics": ["$receipts/#"], "republish": "+/#",
            "select": "SELECT '%s' AS out_topic FROM message" % FORGED}
    with make({"name": "export", "to": [rule]}) as broker:
        book = subscribed(broker.client("book"), "$receipts/#")
        broker.client("backend").published("cmd/8", b"", 1)
        assert next_receipt(book)["outcome"] == "no_subscribers"
        wait_until(lambda: ask(broker, "exports")[0].get("dead_letters") == 1, 20, lambda: ask(broker, "exports"))
        book.expect_quiet()
        rule["republish"] = "$receipts/#"
        broker.write_settings()
        assert "must not begin with $" in ask(broker, "reload")[0]["error"]
        broker.kill()   # its log has the error of the reload


# ---- loops ----

@test
def neither_a_receipt_nor_what_rules_make_of_it_causes_a_receipt():
    rules = [{"name": "first", "topics": ["$receipts/#"], "republish": "status",
              "select": "SELECT data->'outcome' AS was FROM message"},
             {"name": "second", "topics": ["status"], "republish": "cmd/again"},
             {"name": "plain", "topics": ["order"], "republish": "cmd/7"}]
    with make({"name": "export", "to": rules}, topics=["cmd/#", "status"]) as broker:
        book, device = subscribed(broker.client("book"), "$receipts/#"), subscribed(broker.client("device"), "cmd/#")
        for _ in range(3):
            broker.client("backend").published("order", b"", 1)
            device.taken("cmd/7")
            assert next_receipt(book)["at"] == FORGED
            device.taken("cmd/again", b'{"was":"acknowledged"}')
            book.expect_quiet()
        broker.receipts["topics"] = ["#"]
        broker.reload()
        broker.client("backend").published("cmd/7", b"", 1)
        device.taken("cmd/7")
        assert next_receipt(book)["at"] == FORGED
        device.taken("cmd/again", b'{"was":"acknowledged"}')
        book.expect_quiet()
        assert count(broker, "acknowledged") == 4 and count(broker, "no_subscribers") == 0


@test
def an_export_gets_receipts_and_causes_none():
    with Hook() as hook, make({"name": "export", "to": [{"topics": ["$receipts/#"], "webhook": hook.url}]},
                              topics=["#"]) as broker:
        device = subscribed(broker.client("device"), "cmd/7")
        broker.client("backend").published("cmd/7", b"", 1, properties=named("c1"))
        device.taken("cmd/7")
        wait_until(lambda: ask(broker, "exports")[0].get("exported") == 1, 20, broker.log)
        (event,) = hook.events()
        assert event["topic"] == FORGED and json.loads(event["payload"])["id"] == "c1", event
        assert count(broker, "acknowledged") == 1


# ---- who may read receipts ----

WISHES = ("#", "+/#", "$receipts/#", "$receipts/+/south/#", "$receipts/+/+/cmd", "$share/g/$receipts/#",
          "$receipts/+/north/#", "north/cmd", "south/cmd")


def read_receipts(broker, client, publisher):
    """The client asks for every filter that could bring receipts. Returns the topics whose receipts it gets."""
    def count_all():
        return sum(count(broker, name) for name in ("no_subscribers", "sent", "dropped"))
    for wish in WISHES:
        client.expect(p.SUBACK, id=client.subscribe(wish))
    before, topics = count_all(), set()
    for topic in "north/cmd", "south/cmd":
        publisher.published(topic, b"", 1)
    wait_until(lambda: count_all() >= before + 2, 10)
    broker.await_idle()
    client.send(p.PINGREQ_BYTES)
    while (packet := client.receive()).type != p.PINGRESP:
        if "$receipts" in packet.topic:
            topics.add(json.loads(packet.payload)["topic"])
    client.disconnect()
    return topics


def guarded(acl=None, **options):
    broker = make(topics=["+/cmd"], mounts=["%u/"])
    auth = {"name": "auth", "users": write_users(broker, "admin", "wide", "denied", "north", "auditor"),
            "all_topics": True, **options}
    broker.settings["plugins"].append(dict(auth, acl=write(broker, "acl", acl)) if acl else auth)
    return broker


def check_readers(broker, **expected):
    admin = login(broker, "admin")
    assert {user: read_receipts(broker, login(broker, user), admin) for user in expected} == expected


EXPECTED = {"wide": set(), "denied": set(), "north": {"north/cmd"}, "auditor": {"north/cmd", "south/cmd"}}


@test
def a_client_with_a_mount_point_reads_no_receipts_even_with_all_rights():
    with guarded() as broker:
        admin = login(broker, "admin")
        assert read_receipts(broker, login(broker, "north", at=1), admin) == set()
        book, device = subscribed(admin, "$receipts/#"), subscribed(login(broker, "north", at=1), "cmd")
        login(broker, "north", "backend", at=1).published("cmd", b"", 1)
        device.taken("cmd")
        assert next_receipt(book) == {"at": "$receipts/acknowledged/north/cmd", "outcome": "acknowledged",
                                      "topic": "north/cmd", "clientid": "north", "username": "north",
                                      "mount_point": "north/"}


@test
def a_file_of_roles_grants_receipts_only_by_name():
    roles = [{"name": "admin", "publish": ["#"]}, {"name": "wide", "subscribe": ["#", "+/#"]},
             {"name": "denied", "subscribe": ["#"], "deny": ["south/#"]},
             {"name": "north", "subscribe": ["$receipts/+/%u/#", "%c/#"]},
             {"name": "auditor", "subscribe": ["$receipts/#"]}]
    users = [{"name": one["name"], "roles": [one["name"]]} for one in roles]
    with guarded(json.dumps({"roles": roles, "users": users})) as broker:
        check_readers(broker, **EXPECTED)
        assert read_receipts(broker, login(broker, "north", "$receipts"), login(broker, "admin")) == {"north/cmd"}


@test
def an_acl_file_of_mosquitto_grants_receipts_only_by_name():
    with guarded("user admin\ntopic write #\nuser wide\ntopic read #\nuser denied\ntopic deny south/#\ntopic read #\n"
                 "user auditor\ntopic read $receipts/#\npattern read $receipts/+/%u/#\n") as broker:
        check_readers(broker, **EXPECTED)


@test
def a_missing_right_gives_a_receipt_only_for_a_client_that_has_asked_for_that_topic():
    with guarded("user admin\ntopic readwrite #\ntopic read $receipts/#\npattern read %u/cmd\n") as broker:
        book = subscribed(login(broker, "admin"), "$receipts/#")
        for user, filter in (("wide", "+/cmd"), ("denied", "north/cmd")):
            subscribed(login(broker, user), filter)
        login(broker, "admin", "backend").published("north/cmd", b"", 1)
        receipt = next_receipt(book)
        assert (receipt["outcome"], receipt["username"]) == ("dropped", "denied"), receipt
        book.expect_quiet()


@test
def a_role_of_an_operator_grants_receipts_only_by_name():
    with guarded() as broker:
        for name, rights, expected in (("a", {"subscribe": "#"}, set()), ("b", {"deny": "south/#"}, set()),
                                       ("c", {"subscribe": "$receipts/+/north/#"}, {"north/cmd"})):
            change(broker, "role-set", role=name, **rights)
            add(broker, name, roles=name)
            assert read_receipts(broker, login(broker, name), login(broker, "admin")) == expected


@test
def a_token_grants_receipts_only_by_name():
    def rule(permission, topic):
        return {"permission": permission, "action": "all", "topic": topic}

    def connect(acl):
        token = make_token("HS256", lambda text: hmac.digest(SECRET.encode(), text, "sha256"), acl=acl)
        return broker.client("", password=token)
    broker = make(topics=["+/cmd"])
    source = {"secret": write(broker, "secret", SECRET), "acl_claim": "acl", "allow_emqx_acl": True}
    broker.settings["plugins"].append({"name": "auth", "sources": [{"jwt": source}]})
    with broker:
        admin = connect({"publish": ["#"]})
        for acl, expected in (({"subscribe": ["#"]}, set()), ([rule("deny", "south/#")], set()),
                              ([rule("deny", "south/#"), rule("allow", "#")], set()),
                              ({"subscribe": ["$receipts/+/north/#"]}, {"north/cmd"})):
            assert read_receipts(broker, connect(acl), admin) == expected, acl


@test
def over_http_receipts_and_their_identifiers_need_the_right_to_payloads():
    broker = make(topics=["#"], mounts=["north/"])
    reader, shop = broker.add_token("reader", "read"), broker.add_token("shop", "publish")
    broker.options["tokens"][-1]["topics"] = ["#", "$receipts/#"]
    with broker:
        for at in 0, 1:
            device = subscribed(broker.client("device", at=at), "cmd")
            broker.client("backend", at=at).published("cmd", b"", 1, properties=named("c%d" % at))
            device.taken("cmd")
        wait_until(lambda: count(broker, "acknowledged") == 2, 10)
        for token in reader, shop:
            for path in "/api/trace?topic=$receipts/%23&values=true", "/api/receipts?client=device&values=true":
                status, text = broker.ask(path, token=token)
                assert status == 403 or "not allowed" in text, (path, status, text)
        assert call(broker, "publish", {"topic": FORGED}, shop)[0] in (400, 403)
        lines = call(broker, "receipts?client=device", token=reader)[1]["items"]
        assert sorted(line["topic"] for line in lines) == ["cmd", "north/cmd"] and "id" not in {*lines[0], *lines[1]}
        for mount, identifier in ("", "c0"), ("north/", "c1"):
            (line,) = ask(broker, "receipts", client="device", mount_point=mount, values=True)
            assert (line["id"], line["outcome"], line.get("mount_point", "")) == (identifier, "acknowledged", mount)


# ---- the latest receipts of a client ----

@test
def the_list_of_a_client_is_bounded_and_cuts_long_texts():
    with make() as broker:
        device, backend = subscribed(broker.client("d" * 127), "cmd/#"), broker.client("backend")
        backend.send(b"".join(p.publish(5, "cmd/%d" % i, b"") for i in range(2100)))
        for i in range(2100):
            device.taken("cmd/%d" % i)
        longer = subscribed(broker.client("d" * 128), "cmd/#")
        backend.published("cmd/" + "€" * 100, b"", 0, properties={"correlation_data": b"a\xff"})
        wait_until(lambda: count(broker, "sent") == 2102, 10)
        lines = ask(broker, "receipts", client="d" * 127, values=True)
        earlier = ["cmd/%d" % i for i in range(2099, 2080, -1)]
        assert [line["topic"] for line in lines] == ["cmd/" + "€" * 40 + "...", *earlier]
        assert lines[0]["id"] == "a..." and not ask(broker, "receipts", client="d" * 128)
        assert "cmd/2099" in vibemqctl(broker, "receipts", "d" * 127)
        longer.drop()


run()
