#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""export_sharing.py - exports share the copy of a message, and each keeps its own queue"""
import os
import pathlib

from lib import cluster, packet as p, tiny
from lib.control import ask, vibemqctl
from lib.exports import Exporter, Hook, flood, republisher
from lib.pair import Secured
from lib.shelves import counter, dump
from lib.tap import run, test, within
from lib.wait import wait_until

NOT_AUTHORIZED = 0x87


def with_two_exports(first, second, persists=True, **options):
    """Both want a/b. Only "out" wants a/c, and only "other" wants x/b."""
    broker = Exporter(persists, topics=["a/+"], webhook=first.url, **options)
    broker.exports.append({"name": "other", "topics": ["+/b"], "webhook": second.url, **options})
    return broker


def numbers(n):
    return [b"%d" % i for i in range(n)]


def await_payloads(hook, payloads):
    wait_until(lambda: len(hook.payloads()) >= len(payloads), 60, hook.payloads)
    assert hook.payloads() == [payload.decode() for payload in payloads]


@test
def exports_with_different_filters_store_one_copy_and_get_it_after_a_crash(first):
    with Hook() as second, with_two_exports(first, second) as broker:
        first.always(503)
        second.always(503)
        device = broker.client("device")
        for topic, qos in ("a/b", 0), ("a/c", 1), ("x/b", 1), ("a/b", 2), ("a/b", 1):
            device.published(topic, b"%s %d" % (topic.encode(), qos), qos)
        broker.kill()
        names = [line["message"] for line in dump(os.path.join(broker.dir, "journal")) if line["type"] == "message"]
        assert len(names) == len(set(names)) == 5, names
        first.always(200)
        second.always(200)
        broker.start()
        await_payloads(first, [b"a/b 0", b"a/c 1", b"a/b 2", b"a/b 1"])
        await_payloads(second, [b"a/b 0", b"x/b 1", b"a/b 2", b"a/b 1"])
        assert [one for one in first.events() if one["topic"] == "a/b"] == [
            one for one in second.events() if one["topic"] == "a/b"]


@test
def a_dead_letter_is_resent_only_to_the_export_that_refused_it(first):
    with Hook() as second, with_two_exports(first, second) as broker:
        second.always(422)
        broker.send(b"0", topic="a/b")
        broker.await_line("other", dead_letters_waiting=1)
        broker.await_line(exported=1, dead_letters_waiting=0)
        second.always(200)
        ask(broker, "dead-letters-resend", of="$export/other")
        await_payloads(second, [b"0"])
        broker.send(b"1", topic="a/b")
        await_payloads(first, numbers(2))
        assert first.events()[0]["id"] == second.events()[0]["id"]


@test
def the_limit_of_one_queue_does_not_affect_the_other(first):
    with Hook() as second:
        broker = with_two_exports(first, second, batch_size=1)
        broker.settings["limits"] = {"clients": [{"client_id": "$export/other", "max_queued_messages": 1}]}
        second.always(503)
        with broker:
            broker.send(*numbers(20), topic="a/b")
            await_payloads(first, numbers(20))
            lines = ask(broker, "client", client="$export/other")
            assert {line["topic"] for line in lines if line["type"] == "dropped"} == {"$export/other"}, lines


@test
def long_queues_keep_their_messages_when_the_first_export_is_purged(first):
    payloads = [b"%d" % i + b"x" * 10000 for i in range(400)]
    with Hook() as second:
        broker = with_two_exports(first, second, batch_size=10)
        broker.settings["limits"] = {"queue_memory": "1MiB"}
        first.always(503)
        second.always(503)
        with broker:
            broker.send(*payloads, topic="a/b")
            wait_until(lambda: counter(broker, "persist_segments") > 0, 60, "a segment")
            ask(broker, "queue-purge", queue="$export/out")
            broker.kill()
            second.always(200)
            broker.start()
            await_payloads(second, payloads)


@test
def a_full_disk_is_counted_for_each_export(first):
    with Hook() as second:
        broker = with_two_exports(first, second, persists=False)
        word = os.path.join(broker.dir, "journal")
        broker.settings["plugins"].append(tiny.section("journal", "journal", word=word))
        with broker:
            broker.send(b"0", topic="a/b")
            await_payloads(second, [b"0"])
            pathlib.Path(word + ".stalled").touch()
            device = broker.client("device")
            wait_until(lambda: flood(device, "a/b", [b"1"], 0) or counter(broker, "export_unqueued_total"), 25)
            assert counter(broker, "export_unqueued_total") == 2
            os.unlink(word + ".stalled")


@test
def a_client_can_neither_read_nor_forge_a_shared_copy(first):
    with Hook() as second, with_two_exports(first, second) as broker:
        client = broker.client("client")
        client.subscribed("#", qos=1)
        client.send(p.publish(5, "$export/out", b"forged", 1, 1))
        assert client.expect(p.PUBACK).reason == NOT_AUTHORIZED
        broker.send(b"0", topic="a/b")
        client.taken("a/b", b"0")
        await_payloads(first, [b"0"])
        await_payloads(second, [b"0"])
        client.pinged()


@test
@within(180)
def shared_copies_in_a_backup_reach_the_exports_of_a_cluster(first):
    with Hook() as second, with_two_exports(first, second, batch_size=10) as old:
        first.always(503)
        second.always(503)
        old.send(*numbers(100), topic="a/b")
        vibemqctl(old, "backup", old.dir + "/backup")
        with Hook() as one, Hook() as two:
            site = Secured(secured=True)
            exports = with_two_exports(one, two).exports
            for node in site.nodes:
                node.settings["plugins"].append({"name": "export", "to": exports})
            with site:
                cluster.await_whole(site.nodes)
                vibemqctl(site.nodes[0], "restore", old.dir + "/backup")
                await_payloads(one, numbers(100))
                await_payloads(two, numbers(100))


@test
def a_rule_notices_its_missing_member_beside_many_busy_rules(_):
    select = "SELECT 1 AS one FROM message WHERE data->>'%s' < 0"
    broker = republisher(topics=["quiet/+"], select=select % "Deg")
    broker.exports += [{"name": "busy%d" % i, "topics": ["in/+"], "republish": "out/+", "select": select % "deg"}
                       for i in range(20)]
    with broker:
        broker.send(*[b'{"deg":4}'] * 500, topic="in/a")
        broker.send(*[b'{"deg":4}'] * 10, topic="quiet/a")
        broker.await_line(skipped=10, suspicious=10)
        broker.await_line("busy19", skipped=500, suspicious=0)


run(lambda _: Hook())
