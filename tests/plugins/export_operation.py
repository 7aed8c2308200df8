# SPDX-License-Identifier: Apache-2.0
"""export_operation.py - the start, reloads, mistakes in the configuration, and what clients cannot do"""
import json
import os
import socket
import subprocess

from lib import packet as p, tiny
from lib.cluster import free_port
from lib.control import ask, vibemqctl
from lib.exports import Exporter, Hook, also_with_four_threads, write_file
from lib.tap import PATIENCE, reason_codes, run, test, within
from lib.wait import wait_until


@test
def limits_for_clients_do_not_end_the_queue(hook):
    broker = Exporter(influx=hook.url, batch_size=100, topics=["a", "+"])
    broker.settings["limits"] = {"max_qos": 0, "session_expiry_max": "1s", "wildcard_available": False,
                                 "max_inflight": 5}
    hook.always(503)
    with broker:
        broker.send(b"1", topic="not/this", qos=0)
        broker.send(*[b"1"] * 3000, qos=0)
        broker.await_line(backlog=3000, dropped=0, state="retrying")
        session = ask(broker, "client", client="$export/out")[0]
        assert "expires_after_s" not in session and session["in_flight"] == 300, session
        assert ask(broker, "health")[0]["cause"] == "export" and "HTTP status 503" in vibemqctl(broker, "exports")
        wait_until(lambda: broker.line()["lag_s"] > 0, 10)
        hook.always(200)
        broker.await_line(exported=3000, backlog=0)


@test
def excluded_topics_are_left_out(hook):
    with Exporter(webhook=hook.url, exclude=["z/bridge/#", "dead"], dead_letter_topic="dead") as broker:
        for topic in ("z/bridge", "z/bridge/devices", "z/lamp"):
            broker.send(b"1", topic=topic, qos=0)
        broker.change(exclude=["+/lamp", "dead"])
        for topic in ("z/lamp", "z/bridge"):
            broker.send(b"1", topic=topic, qos=0)
        broker.await_line(exported=2, backlog=0)
        assert list({event["id"]: event["topic"] for event in hook.events()}.values()) == ["z/lamp", "z/bridge"]


@test
def a_full_node_still_begins_an_export(hook):
    broker = Exporter(webhook=hook.url)
    broker.settings["limits"] = {"max_connections": 2}
    with broker:
        client = broker.client("device")
        broker.exports.append({"name": "late", "webhook": hook.url})
        broker.reload()
        broker.await_line("late", queueing=True)
        client.published("a", b"1", 1)
        broker.await_line("late", exported=1, failures=0)


@test
def the_very_first_message_is_exported(hook):
    broker, address = Exporter(persists=True, webhook=hook.url), ("127.0.0.1", free_port(socket.SOCK_STREAM))
    broker.settings["listeners"] = [{"address": "%s:%d" % address}]
    try:
        with socket.socket() as early:
            broker.spawn()
            wait_until(lambda: early.connect_ex(address) == 0, 20, broker.log)
            early.sendall(p.connect(5, "early") + p.publish(5, "a", b"first"))
            broker.await_ready().await_line(exported=1)
        broker.stop()
    finally:
        broker.close()


@test
@reason_codes
def with_a_full_disk_no_message_is_acknowledged_and_left_out(hook):
    broker = Exporter(webhook=hook.url)
    broker.settings["plugins"].append(tiny.section("journal", "journal", word=os.path.join(broker.dir, "journal")))
    with broker:
        client, reasons = broker.client("device"), []

        def publish():
            reasons.append(client.expect(p.PUBACK, id=client.publish("a", b"1", 1)).reason)
            return reasons[-1]
        full = write_file(broker.dir, "journal.full", "")
        wait_until(lambda: publish() == 0x97, 20)
        client.published("a", b"lost", 0)
        assert ask(broker, "counters", counter="vibemq_export_unqueued_total")[0]["value"] == 1
        os.remove(full)
        wait_until(lambda: publish() == 0, 20)
        broker.await_line(exported=reasons.count(0), backlog=0)


@test
def clients_can_neither_read_nor_forge_the_queue(hook):
    with Exporter(webhook=hook.url) as broker:
        client = broker.client("$export/out")
        client.subscribe("$export/out", "$export/#", "$share/g/$export/+", "#", qos=1)
        assert list(client.expect(p.SUBACK).reasons) == [0x87, 0x87, 0x87, 1]
        client.expect(p.PUBACK, id=client.publish("$export/out", b"forged", 1), reason=0x87)
        broker.send(b"1", qos=0)
        client.expect_publish("a", b"1", qos=0)
        broker.await_line(exported=1, dead_letters=0, backlog=0)
        client.expect_quiet()


@test
@within(90)
def a_renamed_export_leaves_a_queue_that_is_reported_and_does_not_grow(hook):
    hook.always(503)
    with Exporter(persists=True, webhook=hook.url) as broker:
        broker.send(b"old")
        broker.change(name="new")
        broker.await_line("new", queueing=True)
        broker.send(b"new")
        broker.stop()
        hook.always(200)
        broker.start()
        wait_until(lambda: broker.logged("out: this export was removed, but its queue still has 1 "), 20, broker.log)
        broker.await_line("new", exported=1)
        broker.await_line(state="removed", backlog=1)
        wait_until(lambda: ask(broker, "health")[0]["cause"] == "export", 20, broker.log)   # It may not be ready yet.
        broker.exports.append({"name": "out", "topics": [], "webhook": hook.url})
        broker.reload()
        broker.await_line(exported=1, backlog=0)
        broker.send(b"last")
        broker.await_line("new", exported=2)
        broker.await_line(exported=1, backlog=0)
        assert list(dict.fromkeys(sorted(hook.payloads()))) == ["last", "new", "old"]


@test
def a_kick_tells_an_export_from_a_client_of_its_name(hook):
    hook.always(503)
    with Exporter(webhook=hook.url) as broker:
        broker.send(b"1")
        broker.client("$export/out")
        assert "several mount points" in vibemqctl(broker, "kick", "$export/out", "--end-session", status=1)
        vibemqctl(broker, "kick", "$export/out", "--end-session", "--mount-point", "")
        assert [line["mount_point"] for line in ask(broker, "clients", client="$export/out")] == ["$inside"]
        broker.await_line(backlog=1)


@test
def an_operator_can_discard_the_queue_of_a_removed_export(hook):
    hook.always(503)
    with Exporter(webhook=hook.url) as broker:
        broker.send(b"1")
        broker.exports.clear()
        broker.reload()
        broker.await_line(state="removed")
        vibemqctl(broker, "kick", "$export/out", "--end-session")
        wait_until(lambda: not broker.line() and "cause" not in ask(broker, "health")[0], 20)


@also_with_four_threads
@test
@within(90)
def a_target_that_never_answers_delays_neither_a_reload_nor_the_stop(hook):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = "127.0.0.1:%d" % silent.getsockname()[1]
        broker = Exporter(webhook="http://" + address, timeout="1h")
        broker.exports += [{kind: prefix + address, "timeout": "1h"}
                           for kind, prefix in (("postgresql", "postgresql://"), ("influx", "http://"), ("kafka", ""))]
        with broker:
            broker.send(b"1")
            broker.change(batch_size=5)
            broker.change(webhook=hook.url)
            broker.await_line(exported=1)
            broker.await_line("postgresql", backlog=1)


@test
def dead_letters_can_be_exported_and_do_not_circle(hook):
    hook.always(422, b"no")
    broker = Exporter(webhook=hook.url, topics=["a", "$dead-letters/other"])
    broker.exports.append({"name": "other", "webhook": hook.url, "topics": ["$dead-letters/out"]})
    with broker:
        broker.send(b"1")
        broker.await_line("other", dead_letters=1, backlog=0)
        broker.await_line(dead_letters=1, backlog=0)
        first, second = (json.loads(one.body) for one in hook.requests)
        assert json.loads(second["payload"]) == {"export": "out", "reason": "HTTP status 422: no", "message": first}


@test
@within(90)
def a_mistake_is_named_with_its_place_and_without_the_password(hook):
    db, web = {"postgresql": "postgresql://127.0.0.1/db"}, {"webhook": hook.url}
    for options, words in (
            ({}, "exactly one of"), ({**db, **web}, "exactly one of"), ({**web, "table": "t"}, "is for postgresql"),
            ({"postgresql": "postgresql://u:hunter2%zz@127.0.0.1/db"}, "password_file"),
            ({"postgresql": "postgresql://u:a@hunter2@127.0.0.1/db"}, "password_file"),
            ({"webhook": "ftp://u:hunter2@127.0.0.1"}, "https://"),
            ({"influx": hook.url + "?precision=s"}, "nanoseconds"),
            ({**web, "topics": ["a/#/b"]}, "no topic filter"), ({**web, "exclude": ["a#"]}, "no topic filter"),
            ({**web, "dead_letter_topic": "dead"}, "own dead_letter_topic"),
            ({**web, "headers": ["A: b\\r\\nC: d"]}, "one line"), ({**web, "secret_file": ""}, "empty"),
            ({**db, "columns": [{"name": "time"}]}, "another name"), ({**web, "name": "a/b"}, "only letters"),
            ({**web, "threads": 9}, "one of the 8 connections"), ({"republish": "b", "threads": 2}, "one connection"),
            ({**web, "threads": 2, "select": "SELECT topic AS out_key FROM message"}, "cannot keep its order"),
            ({"kafka": "127.0.0.1", "properties": ["acks=0"]}, "confirmed"),
            ({"kafka": "127.0.0.1", "properties": ["colour=red"]}, "colour")):
        broker = Exporter(**options)
        done = subprocess.run([broker.binary, "-c", broker.write_settings()],
                              env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir),
                              capture_output=True, text=True, timeout=60 * PATIENCE)
        broker.close()
        assert done.returncode != 0 and "vibemqd.yaml:" in done.stderr, done.stderr
        assert words in done.stderr and "hunter2" not in done.stderr, done.stderr


@test
def a_new_broker_with_the_same_export_takes_a_backup_and_sends_its_backlog(hook):
    hook.always(503)
    with Exporter(webhook=hook.url) as old, Hook() as target, Exporter(persists=True, webhook=target.url) as new:
        old.send(*(b"%d" % i for i in range(300)))
        old.client("device").published("a", b"300", 1, retain=True)
        old.await_line(backlog=301)
        vibemqctl(old, "backup", old.dir + "/backup")
        vibemqctl(new, "restore", old.dir + "/backup")
        new.await_line(exported=301, backlog=0)
        assert [int(payload) for payload in target.payloads()] == list(range(301))
        assert "sessions: 0, retained messages: 1" in vibemqctl(new, "restore", old.dir + "/backup", status=1)


run(lambda _: Hook())
