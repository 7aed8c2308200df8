#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""refused_users.py - a user that was refused a client identifier does not keep its owner out"""
from lib import cluster, tiny
from lib.pair import Secured
from lib.tap import config, run, test, within

FOREVER = {"session_expiry_interval": 1000}
ID_NOT_VALID = 0x85


def for_test(one):
    nodes = Secured(secured=True, copy=False, **one.config)
    for node in nodes.nodes:
        node.settings["plugins"].append(tiny.section("on_connect", "users"))    # stands for a check of names
    return nodes


def ask(node, user):
    client = node.open()
    client.connect("c", clean=False, username=user, properties=FOREVER)
    return client


def refuse_other_user(node):
    other = ask(node, "eve")
    assert other.receive(20).reason == ID_NOT_VALID
    other.drop()


def expect_session(owner):
    answer = owner.receive(20)
    assert (answer.reason, answer.session_present) == (0, 1), answer
    owner.disconnect()


@test
@config(claim_timeout="60s")
def the_owner_gets_in_although_a_node_has_not_answered_about_the_other_user(nodes):
    nodes[1].client("c", username="alice", properties=FOREVER).disconnect()
    nodes[3].freeze()
    try:
        refuse_other_user(nodes[2])
        ask(nodes[2], "alice").drop()       # she may also give up while she waits
        owner = ask(nodes[2], "alice")
        nodes[2].client("", clean=True, timeout=20)     # waits two seconds for node3
    finally:
        nodes[3].thaw()
    expect_session(owner)


@test
@within(60)
@config(claim_timeout="60s")
def the_owner_gets_in_at_any_node_just_after_another_user_was_refused(nodes):
    nodes[1].client("c", username="alice", properties=FOREVER).disconnect()
    for i in range(cluster.ROUNDS or 90):
        refuse_other_user(nodes.nodes[i // 3 % 3])
        expect_session(ask(nodes.nodes[i % 3], "alice"))


run(for_test)
