# SPDX-License-Identifier: Apache-2.0
"""bridge_letters.py - what a bridge has taken and cannot deliver waits, or is a dead letter"""
import contextlib
import os
import shlex
import socket

from lib import cluster, control, packet as p
from lib.bridges import Guarded, Site
from lib.cloud import Cloud
from lib.pair import Secured
from lib.paired import add_journal, runner_of
from lib.tap import run, test, within
from lib.wait import wait_until

OUT = {"out": "out/#"}
OWNER = "bridge.far"


def send(site, numbers, topic="out/a", qos=1, **how):
    writer = site.client("")
    for n in numbers:
        writer.published(topic, b"%d" % n, qos, **how)


def numbers_at(cloud):
    return [int(payload) for payload in cloud.payloads()]


def health(site):
    return control.ask(site, "health")[0]


def has_session(site, name):
    return bool(control.ask(site, "clients", client="bridge." + name))


def filters_of(site):
    return {line["filter"] for line in control.ask(site, "subscriptions", client="bridge.*")}


@contextlib.contextmanager
def site_with_wrong_address():
    """Its bridge has no name, and three messages wait. Yields the site and the bridge's name."""
    port = cluster.free_port(socket.SOCK_STREAM)
    site = Site(port, OUT, client_id="site")
    del site.remote["name"]
    site.settings["plugins"].append({"name": "persist", "path": os.path.join(site.dir, "journal")})
    with site:
        site.until(lambda: "out/#" in filters_of(site))
        send(site, range(3))
        yield site, "127.0.0.1:%d" % port


def check_orphan(site, name):
    site.await_bridge(name, state="removed", backlog=3)
    site.until(lambda: "the bridge %s was removed" % name in health(site).get("reason", ""))
    assert "name: " + name in health(site)["remedy"], health(site)


@test
@within(120)
def a_corrected_address_keeps_the_backlog_for_the_old_name():
    with Cloud() as cloud, site_with_wrong_address() as (site, name):
        site.remote["address"] = "mqtt://127.0.0.1:%d" % cloud.port
        site.reload()
        check_orphan(site, name)
        send(site, [3])
        site.await_bridge("127.0.0.1:%d" % cloud.port, sent=1, backlog=0)
        site.remote["name"] = name
        site.reload()
        site.await_bridge(name, state="connected", backlog=0)
        assert numbers_at(cloud) == [3, 0, 1, 2]
        site.until(lambda: not has_session(site, "127.0.0.1:%d" % cloud.port) and health(site)["health"] == "healthy")


@test
@within(120)
def the_queue_of_a_bridge_that_is_missing_after_a_restart_stops_growing_and_can_be_discarded():
    with site_with_wrong_address() as (site, name):
        site.stop()
        site.settings["plugins"][0]["remotes"] = []
        site.start().until(lambda: not filters_of(site))
        send(site, [3])
        check_orphan(site, name)
        control.vibemqctl(site, *shlex.split(health(site)["remedy"].partition("vibemqctl")[2]))
        site.until(lambda: health(site)["health"] == "healthy")
        assert not control.ask(site, "bridges")


@test
@within(120)
def denied_messages_stop_no_other_topic_and_arrive_when_they_are_resent():
    with Guarded() as hub, Site(hub.port, {"out": "out/#", "prefix": "far/"}) as site:
        add_journal(site)
        hub.denies = lambda message: message.topic == "far/out/a"
        properties = {"content_type": "text", "user_property": [("k", "v")]}
        send(site, range(100), qos=1, properties=properties)
        send(site, range(100, 200), qos=2, properties=properties)
        send(site, [200], "out/b")
        site.await_bridge(backlog=0, dead_letters=200, dropped=0)
        assert numbers_at(hub) == [200] and len(hub.connects) == 2
        site.until(lambda: "resend 'bridge.far'" in health(site).get("remedy", ""))
        first = control.ask(site, "dead-letters-show", of=OWNER)[0]
        assert (first["topic"], first["reason"]) == ("out/a", "Not authorized"), first

        site.stop()
        site.start().await_bridge(state="connected", dead_letters=200)
        hub.denies = lambda message: False
        control.vibemqctl(site, "dead-letters", "resend", OWNER)
        site.until(lambda: len(hub.messages) == 201)
        site.await_bridge(backlog=0, dead_letters=0)
        assert numbers_at(hub) == [200, *range(200)]
        assert [(one.topic, one.qos, one.properties) for one in hub.messages[100:102]] == \
            [("far/out/a", qos, properties) for qos in (1, 2)], hub.messages[100:102]


@test
@within(120)
def a_broker_that_closes_after_each_refusal_stops_no_other_topic_and_takes_the_letters_at_once():
    with Guarded() as hub, Site(hub.port, OUT) as site:
        site.await_bridge()
        hub.denies, hub.closes = lambda message: message.topic == "out/a", True
        send(site, range(300), qos=2)
        send(site, [300], "out/b")
        site.await_bridge(backlog=0, dead_letters=300)
        assert numbers_at(hub) == [300] and len(hub.connects) < 30, len(hub.connects)
        hub.denies = lambda message: False
        control.vibemqctl(site, "dead-letters", "resend", OWNER)
        site.until(lambda: len(hub.messages) == 301)


@test
@within(120)
def a_resent_letter_replaces_no_newer_retained_message_and_a_reconnect_makes_none():
    with Guarded() as hub, Site(hub.port, OUT) as site:
        site.await_bridge(retained_synced=True)
        hub.denies = lambda message: True
        send(site, [1], "out/changed", retain=True)
        send(site, [2], "out/same", retain=True, properties={"message_expiry_interval": 5000})
        site.await_bridge(backlog=0, dead_letters=2)
        hub.close_connections()
        site.await_bridge(retained_synced=True, dropped=2, dead_letters=2)
        hub.denies = lambda message: False
        send(site, [3], "out/changed", retain=True)
        control.vibemqctl(site, "dead-letters", "resend", OWNER)
        site.until(lambda: len(hub.messages) == 3)
        assert [(one.payload, one.retain) for one in hub.messages] == [(b"3", True), (b"1", False), (b"2", True)]
        assert 4000 < hub.messages[2].properties["message_expiry_interval"] <= 5000


@test
@within(120)
def the_backlog_of_a_removed_filter_becomes_dead_letters_and_stops_growing():
    with Cloud() as cloud, site_with_wrong_address() as (site, name):
        site.remote.update(name=name, address="mqtt://127.0.0.1:%d" % cloud.port, topics=[{"out": "uot/#"}])
        site.reload()
        site.await_bridge(name, state="connected", backlog=0, dead_letters=3)
        site.until(lambda: "out/#" not in filters_of(site))
        site.remote["topics"] = [OUT]
        site.reload()
        site.await_bridge(name)
        control.vibemqctl(site, "dead-letters", "resend", "bridge." + name)
        site.until(lambda: numbers_at(cloud) == [0, 1, 2])


@test
@within(120)
def no_client_reads_or_forges_a_letter():
    with Cloud() as cloud, Site(cloud.port, OUT) as site:
        site.await_bridge()
        (topic,) = filters_of(site) - {"out/#"}
        client = site.client("")
        client.subscribe(topic)
        assert list(client.expect(p.SUBACK).reasons) == [0x87]
        client.publish(topic, b"x", 1)
        client.expect(p.PUBACK, reason=0x87)


@test
@within(180)
def letters_on_one_node_reach_the_bridge_on_another():
    with Guarded() as hub, contextlib.ExitStack() as stack:
        nodes = Secured(secured=True)
        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "bridge", "remotes": [
                {"name": "far", "address": "mqtt://127.0.0.1:%d" % hub.port, "topics": [OUT], "client_id": "site"}]})
        stack.enter_context(nodes)
        hub.denies = lambda message: True
        runner = runner_of(nodes.nodes, state="connected")
        send(runner, range(5))
        runner_of([runner], dead_letters=5, backlog=0)
        hub.denies = lambda message: False
        runner.stop()
        others = [node for node in nodes.nodes if node is not runner]
        runner_of(others, state="connected")
        runner.start()
        cluster.await_whole(nodes.nodes)
        runner_of([runner], state="connected", dead_letters=0)
        control.vibemqctl(runner_of(others, dead_letters=5), "dead-letters", "resend", OWNER)
        wait_until(lambda: numbers_at(hub) == list(range(5)), 60, runner.log)


run()
