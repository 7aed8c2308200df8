#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""denied_wills.py - a will that a role denies is not published by any node, and returns with its right"""
import json

from lib import cluster, packet as p
from lib.accounts import add, change, users
from lib.control import ask
from lib.dead_nodes import SESSION, Nodes, await_known
from lib.emqx import RULES, add_api, gives, rules
from lib.journal import run_program
from lib.tap import config, run, test, within
from lib.users import login
from lib.wait import wait_until


def for_test(one):
    nodes = Nodes(on_disk=True)
    for node in nodes.nodes:
        if "mount_point" in one.config:
            node.settings["listeners"].append({"address": "127.0.0.1:0", **one.config})
            add_api(node, allow_anonymous=True)
        else:
            node.settings["plugins"].append({"name": "auth", "allow_anonymous": True, "all_topics": True})
    return nodes


def connect(nodes, *names, **how):
    """Each user has the role of its name, and a will at node1. Returns a reader at node2, and these clients."""
    for name in names:
        change(nodes[1], "role-set", role=name, publish="will/" + name, subscribe="#")
        add(nodes[1], name, roles=name)
    wait_until(lambda: all(users(node) == sorted(names) for node in nodes.nodes), 30)
    reader = nodes[2].client("reader")
    reader.subscribed("will/+", qos=1)
    await_known(nodes[1], nodes[2])
    return reader, [login(nodes[1], name, will=p.Will("will/" + name, b"offline", 1), **how) for name in names]


def set_right(node, client, name, topic):
    """Waits until the session of this client is reviewed, which counts its subscription as denied."""
    before = count_denials(node, "subscriptions")
    client.subscribed("probe", qos=1)
    change(node, "role-set", role=name, publish=topic, subscribe="other")
    wait_until(lambda: count_denials(node, "subscriptions") > before, 30)
    change(node, "role-set", role=name, publish=topic, subscribe="#")


def count_denials(node, what):
    return ask(node, "denials")[0][what]


@test
def a_will_outlasts_a_typing_error_and_counts_as_a_denial_if_that_stays(nodes):
    reader, (ann, bob) = connect(nodes, "ann", "bob")
    set_right(nodes[1], ann, "ann", "wil/ann")
    set_right(nodes[1], bob, "bob", "wil/bob")
    set_right(nodes[1], ann, "ann", "will/ann")
    assert count_denials(nodes[1], "messages") == 0
    bob.drop()
    wait_until(lambda: count_denials(nodes[1], "messages") == 1, 30)
    assert [(line["client"], line["topic"]) for line in ask(nodes[1], "denials")
            if line.get("action") == "publish"] == [("bob", "will/bob")]
    ann.drop()
    reader.taken("will/ann", b"offline")
    reader.expect_quiet()


def fails_over(nodes, **how):
    reader, (ann, bob) = connect(nodes, "ann", "bob", **how)
    set_right(nodes[1], ann, "ann", "wil/ann")
    set_right(nodes[1], bob, "bob", "wil/bob")
    set_right(nodes[1], ann, "ann", "will/ann")
    nodes[1].client("last", **SESSION).subscribed("x")      # its SUBACK waits for the replica
    journal = nodes[1].map().journal("node1")["journal"]
    nodes.crash(nodes[1])
    assert reader.acknowledged(reader.expect(p.PUBLISH, 60)).topic == "will/ann"
    cluster.await_map(nodes[2], lambda map: map.journals and all(one["journal"] != journal for one in map.journals))
    reader.expect_quiet()


@test
@within(120)
def a_failover_publishes_only_the_will_that_is_allowed_again(nodes):
    fails_over(nodes)


@test
@within(120)
def a_failover_does_the_same_for_stored_sessions(nodes):
    fails_over(nodes, **SESSION)


@test
@config(mount_point="north/")
def the_journal_omits_a_delayed_will_that_is_denied_at_its_mount_point(nodes):
    """A stand-in would publish it without a check."""
    change(nodes[1], "role-set", role="open", publish="north/#")
    for name in "ann", "bob":
        add(nodes[1], name, roles="open")
        will = p.Will(name, b"offline", 1, properties={"will_delay_interval": 1000})
        login(nodes[1], name, at=-1, will=will, **SESSION).drop()
    gives(204, nodes[1], "PUT", RULES + "/ann", rules("ann", "deny all ann"))
    nodes[1].await_idle()
    nodes[1].client("last", **SESSION).subscribed("x")      # its SUBACK waits for the journal
    nodes.crash(nodes[1])
    lines = map(json.loads, run_program("dump", nodes[1].folder).splitlines())
    assert [line["topic"] for line in lines if line["type"] == "will"] == ["north/bob"]


run(for_test)
