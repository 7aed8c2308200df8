#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""export_republish.py - the target republish keeps an input until its output is published, expired or a dead letter"""
import os
import pathlib
import time

from lib import packet as p, tiny
from lib.control import ask, vibemqctl
from lib.exports import Exporter, Hook, listen, republisher
from lib.tap import run, test
from lib.wait import wait_until


def with_stallable_journal(broker):
    """Returns a file. While it exists, the journal has no room."""
    word = os.path.join(broker.dir, "journal")
    broker.settings["plugins"].append(tiny.section("journal", "journal", word=word))
    return pathlib.Path(word + ".stalled")


@test
def a_republished_message_keeps_its_remaining_expiry(hook):
    hook.always(503)
    with Exporter(webhook=hook.url, topics=["in/+"]) as broker:
        client, device = listen(broker), broker.client("device")
        for name, interval_s in (("short", 1), ("long", 1000)):
            device.published("in/" + name, b"1", 1, properties={"message_expiry_interval": interval_s})
        device.published("in/never", b"1", 1)
        sent = time.monotonic()
        wait_until(lambda: time.monotonic() > sent + 1.1, 10)
        del broker.export["webhook"]
        broker.change(republish="out/+")
        assert 800 < client.taken("out/long", b"1").properties["message_expiry_interval"] < 1000
        assert "message_expiry_interval" not in client.taken("out/never", b"1").properties
        broker.await_line(exported=2, skipped=1, expired=1, backlog=0)


def wait_for_a_full_disk(hook, select):
    hook.always(503)
    broker = Exporter(webhook=hook.url, topics=["in/+"], batch_size=100)
    stalled = with_stallable_journal(broker)
    with broker:
        keeper = broker.client("keeper", clean=False, properties={"session_expiry_interval": 1000})
        keeper.subscribed("out/#", qos=1)
        keeper.disconnect()
        broker.send(*[b"%d" % i for i in range(20)], topic="in/a")
        broker.await_line(backlog=20, state="retrying")
        stalled.touch()
        del broker.export["webhook"]
        broker.change(republish="out/+", select=select)
        broker.await_error("no room")
        broker.await_line(backlog=20, state="retrying", exported=0, dead_letters=0)
        assert ask(broker, "health")[0]["health"] != "ok"
        stalled.unlink()
        broker.await_line(backlog=0, state="running", exported=20, dead_letters=0)
        keeper = broker.client("keeper", clean=False, session_present=1, properties={"session_expiry_interval": 1000})
        n_queued = sum(ask(broker, "client", client="keeper")[0][key] for key in ("in_flight", "queued"))
        seen = [int(keeper.acknowledged(keeper.expect(p.PUBLISH)).payload) for _ in range(n_queued)]
        assert seen[-20:] == list(range(20)), seen


@test
def an_input_stays_in_the_queue_while_the_journal_cannot_take_its_output(hook):
    wait_for_a_full_disk(hook, "SELECT 0 AS out_retain")


@test
def a_retained_output_waits_for_a_full_disk_too(hook):
    wait_for_a_full_disk(hook, "SELECT 1 AS out_retain")


@test
def a_retained_output_beyond_the_limit_becomes_a_dead_letter(_):
    broker = republisher(select="SELECT 1 AS out_retain")
    broker.settings["limits"] = {"max_retained_messages": 1}
    with broker:
        for topic in ("in/a", "in/b", "in/a"):
            broker.send(b"1", topic=topic)
        broker.await_line(exported=2, dead_letters=1, backlog=0)
        assert "retained" in broker.line()["last_dead_letter"]


@test
def a_resent_result_is_retained_only_on_request(_):
    select = "SELECT 1 AS out_retain, %s AS out_payload FROM message"
    for words, stored in ((), "new"), (("--retain",), "old"):
        with republisher(select=select % "nullif(CAST(payload AS TEXT), 'old')") as broker:
            client = listen(broker)
            for payload in b"old", b"new":
                broker.send(payload, topic="in/a")
            client.taken("out/a", b"new")
            broker.await_line(dead_letters=1, backlog=0)
            broker.export["select"] = select % "payload"
            broker.reload()
            vibemqctl(broker, "dead-letters", "resend", "$export/out", *words)
            client.taken("out/a", b"old")
            assert ask(broker, "retained", filter="out/a", values=True)[0]["value"] == stored


run(lambda _: Hook())
