#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""true_answers.py - receipts, counts and replies are true across a bridge, and receipts have an API's identifier"""
import json
import os
import subprocess
import time

from lib import emqx, packet as p
from lib.bridges import Guarded, Site
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.delayed import reader, send_many
from lib.paired import add_journal
from lib.tap import PATIENCE, run, test, within
from lib.wait import wait_until

EX_CONFIG = 78
RECEIPTS = {"name": "receipts", "topics": ["cmd/#"]}


def next_receipt(book):
    return json.loads(book.acknowledged(book.expect(p.PUBLISH, 30)).payload)


@test
@within(120)
def what_the_other_broker_refuses_is_refused_in_receipts_and_not_counted_as_sent():
    with Guarded() as hub:
        site = Site(hub.port, {"out": "cmd/#"})
        site.settings["plugins"].append(RECEIPTS)
        hub.denies = lambda message: message.topic == "cmd/no"
        with site:
            site.await_bridge()
            book, shop = reader(site, "$receipts/#"), site.client("shop")
            for qos in 1, 2, 2, 1:
                for topic, outcome in ("cmd/no", "refused"), ("cmd/yes", "acknowledged"):
                    shop.published(topic, b"1", qos)
                    assert {"topic": topic, "outcome": outcome}.items() <= next_receipt(book).items()
            site.await_bridge(sent=4, dead_letters=4, backlog=0)


@test
@within(120)
def what_this_broker_refuses_is_refused_in_the_receipts_of_the_other():
    with Daemon({"plugins": [RECEIPTS]}) as hub, \
            Site(hub.addresses[0][1], {"in": "cmd/#", "local_prefix": "$delayed/x/"}) as site:
        site.await_bridge()
        book = reader(hub, "$receipts/#")
        for qos in 1, 2:
            hub.client("shop").published("cmd/7", b"1", qos)
            assert next_receipt(book)["outcome"] == "refused"
        site.await_bridge(received=0, dropped=2)


@test
@within(120)
def a_response_topic_is_translated_in_both_directions_if_an_item_covers_it():
    topics = {"both": "cmd/#", "prefix": "site1/"}, {"both": "reply/#", "prefix": "site1/", "local_prefix": "own/"}
    with Daemon() as hub, Site(hub.addresses[0][1], *topics) as site:
        site.await_bridge()
        for source, target, topic, names in (
                (hub, site, "site1/cmd/7", {"site1/reply/7": "own/reply/7", "site1/other": "site1/other"}),
                (site, hub, "cmd/7", {"own/reply/7": "site1/reply/7", "reply/7": "reply/7"})):
            device = reader(target, "cmd/7" if target is site else "site1/cmd/7")
            for written, seen in names.items():
                others = {"content_type": "text", "correlation_data": b"1"}
                source.client("shop").published(topic, b"", 1, properties={"response_topic": written, **others})
                got = device.acknowledged(device.expect(p.PUBLISH, 30)).properties
                assert got == {"response_topic": seen, **others}, got
            device.disconnect()


@test
@within(120)
def withdraw_deletes_the_dead_letters_of_a_bridge_and_a_group():
    with Guarded() as hub, Site(hub.port, {"out": "cmd/#"}) as site:
        add_journal(site)
        hub.denies = lambda message: True
        member = site.client("member", clean=False, properties={"session_expiry_interval": 600})
        member.subscribed("$share/g/cmd/#", qos=1)
        member.disconnect()
        for topic in "cmd/bad", "cmd/good", "cmd/bad":
            site.client("shop").published(topic, b"1", 1)
        site.await_bridge(dead_letters=3)
        site.client("member").disconnect()
        wait_until(lambda: len(ask(site, "dead-letters-show", of="$share/g/cmd/#")) == 3, 30)
        assert ask(site, "withdraw", filter="cmd/bad", total=True)[0]["withdrawn"] == 4
        for owner in "bridge.far", "$share/g/cmd/#":
            assert [line["topic"] for line in ask(site, "dead-letters-show", of=owner)] == ["cmd/good"]
        hub.denies = lambda message: False
        vibemqctl(site, "dead-letters", "resend", "bridge.far")
        site.await_bridge(sent=1, dead_letters=0, backlog=0)


@test
@within(120)
def letters_that_are_being_resent_do_not_evade_a_withdrawal():
    with Guarded() as hub, Site(hub.port, {"out": "cmd/#"}, settings={"workers": 1}) as site:
        add_journal(site)
        hub.denies = lambda message: True
        site.await_bridge()
        send_many(site.client("shop"), ["cmd/bad" if i % 10 else "cmd/good" for i in range(12000)], bytes(2000))
        site.await_bridge(dead_letters=12000)
        hub.denies = lambda message: time.sleep(0.001)      # It is slow, so that a backlog stays.
        ask(site, "dead-letters-resend", of="bridge.far")
        ask(site, "withdraw", filter="cmd/bad")
        line, = ask(site, "withdraw", filter="cmd/bad", dry_run=True, total=True)
        assert line["withdrawn"] == 0, line
        site.await_bridge(dead_letters=0, backlog=0)


@test
@within(120)
def a_start_without_the_plugin_is_refused_until_the_bridge_is_removed():
    with Guarded() as hub, Site(hub.port, {"out": "cmd/#"}) as site:
        add_journal(site)
        site.await_bridge()
        site.stop()
        plugin = site.settings["plugins"].pop(0)
        done = subprocess.run([site.binary, "-c", site.write_settings()], capture_output=True, text=True, check=False,
                              env=dict(os.environ, VMQ_PLUGIN_DIR=site.plugin_dir), timeout=60 * PATIENCE)
        assert done.returncode == EX_CONFIG and "remotes: []" in done.stderr.splitlines()[-1], done.stderr
        site.settings["plugins"].append({**plugin, "remotes": []})
        site.start().until(lambda: not ask(site, "subscriptions", client="bridge.*"))
        site.stop()
        site.settings["plugins"].pop()
        site.start()


@test
def the_identifier_that_an_api_returns_is_in_the_receipts():
    with emqx.add_api(with_control(Daemon({"plugins": [RECEIPTS]})), allow_anonymous=True) as broker:
        book, device = reader(broker, "$receipts/#"), reader(broker, "cmd/#", "device")

        def publish(topic="cmd/7", **more):
            body = {"topic": topic, "payload": "b3Blbg==", "encoding": "base64", "qos": 1, **more}
            return emqx.gives(200, broker, "POST", "publish", body)["id"]

        def check(returned, own=None):
            device.taken("cmd/7", b"open")
            assert {"api_id": returned, "id": own or returned}.items() <= next_receipt(book).items()
        check(publish())
        check(publish("$delayed/0/cmd/7"))
        check(publish(properties={"user_properties": {"id": "c42"}}), "c42")
        check(publish(properties={"correlation_data": "c43"}), "c43")
        check(ask(broker, "publish", topic="cmd/7", payload="open", qos=1, delay_s=0)[0]["delayed_id"])


run()
