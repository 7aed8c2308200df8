#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""denials.py - denied messages and subscriptions are counted by client, whoever denies them"""
import json
import subprocess

from lib import packet as p
from lib.control import ask, vibemqctl, with_control
from lib.deciding import Deciding
from lib.history import events
from lib.tap import config, run, test
from lib.users import Guarded, login, roles, write
from lib.verdicts import RULES
from lib.wait import wait_until


def given(one):
    settings = dict(one.config)
    return with_control(Guarded(settings.pop("acl", roles(ann=["own/#"], bob=["own/#"])), settings))


def await_denied(broker, *rows):
    def look():
        return [(line["client"], line["action"], line["denials"], line["topic"]) for line in ask(broker, "denials")[1:]]
    wait_until(lambda: sorted(look()) == sorted(rows), 10, look)


@test
@config(limits={"max_payload_size": 10})
def acknowledged_denials_are_listed_and_noted_once_but_leave_the_verdict(broker):
    ann, bob = login(broker, "ann", "a user=x", 4), login(broker, "bob", version=3)
    ann.published("own/t", b"too large, which is no denial", 1)
    assert ask(broker, "denials") == [{"type": "denials", "messages": 0, "subscriptions": 0}]
    for qos in 0, 1, 2:
        ann.published("onw/%d" % qos, b"", qos)
    bob.published("other", b"", 1)
    bob.subscribed("onw/#")
    ann.disconnect()
    await_denied(broker, ("a user=x", "publish", 3, "onw/2"), ("bob", "publish", 1, "other"),
                 ("bob", "subscribe", 1, "onw/#"))
    table = vibemqctl(broker, "denials").splitlines()
    assert table[1].split() == ["4", "1"] and table[4].startswith("a user=x  ann"), table
    assert [event["text"] for event in events(broker, kind="denial")] == [
        r"messages are being denied, beginning with client=a\x20user\x3dx user=ann topic=onw/0",
        "subscriptions are being denied, beginning with client=bob user=bob filter=onw/#"]
    for name, n in ("publishes", 4), ("subscribes", 1):
        assert ask(broker, "counters", counter="vibemq_%s_denied_total" % name)[0]["value"] == n
    assert ask(broker, "health")[0]["health"] == "healthy"


@test
@config(listeners=[{"address": "127.0.0.1:0", "mount_point": "own/"}])
def a_subscription_that_a_reload_mutes_counts_and_topics_lack_the_mount_point(broker):
    ann = login(broker, "ann", version=4)
    ann.subscribed("a/#")
    assert ask(broker, "may-subscribe", filter="$share/g/a/#", client="ann") == [
        {"type": "subscriber", "client": "ann", "filter": "own/a/#", "allowed": True}]
    broker.change_acl(roles(ann=["onw/#"]))
    assert not ask(broker, "may-subscribe", filter="a/#", client="ann")[0]["allowed"]
    ann.published("b", b"", 1)
    await_denied(broker, ("ann", "subscribe", 1, "a/#"), ("ann", "publish", 1, "b"))
    assert ask(broker, "denials")[1]["mount_point"] == "own/"


@test
@config(acl="pattern read own/#\n")
def with_an_acl_of_mosquitto_only_a_filter_that_delivers_nothing_counts(broker):
    login(broker, "bob").subscribed("#")
    login(broker, "ann").subscribed("onw/#")
    await_denied(broker, ("ann", "subscribe", 1, "onw/#"))


@test
def the_denials_of_an_http_service_count(broker):
    with Deciding() as service:
        broker.reload(plugins=[{"name": "auth", "sources": [service.source()]}, broker.settings["plugins"][1]])
        ann, bob = login(broker, "ann", version=4), login(broker, "bob")
        ann.published("no/t", b"", 1)
        ann.subscribe("no/#")
        ann.expect(p.SUBACK)
        assert not ask(broker, "may-subscribe", filter="no/#", client="ann")[0]["allowed"]
        assert ask(broker, "may-subscribe", filter="new", client="ann")[0]["service_decides"]
        bob.subscribed("later")
        service.denied.add(("bob", "later"))
        broker.reload()
        await_denied(broker, ("ann", "publish", 1, "no/t"), ("ann", "subscribe", 1, "no/#"),
                     ("bob", "subscribe", 1, "later"))


@test
def the_alert_fires_for_many_denials_or_lasting_ones_and_then_ends(broker):
    def case(messages, subscriptions, fires):
        return {"interval": "1m", "input_series": [
            {"series": 'vibemq_%s_denied_total{instance="i"}' % name, "values": values}
            for name, values in (("publishes", messages), ("subscribes", subscriptions))], "promql_expr_test": [
            {"expr": 'count(ALERTS{alertname="VibemqDenials",alertstate="firing"})', "eval_time": "50m",
             "exp_samples": [{"labels": "{}", "value": 1}] * fires}]}

    none = "0+0x50"
    cases = [case("0+0x49 500", none, True), case(none, "0+0x49 20", True), case("0+0x48 1 1", none, False),
             case("0+0x9 1+0x14 2+0x14 3+0x14", none, True), case("0+100x20 2000+0x30", none, False)]
    path = write(broker, "alerts.yaml", json.dumps({"rule_files": [RULES], "tests": cases}))
    result = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


run(given)
