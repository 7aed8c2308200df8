#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""topic_service.py - subscriptions that an HTTP service has granted, in a move and a failover"""
import contextlib

from lib import cluster
from lib.control import vibemqctl
from lib.dead_nodes import SESSION, Nodes
from lib.deciding import Deciding
from lib.pair import await_filters
from lib.tap import run, test
from lib.users import PASSWORD, login, take
from lib.wait import wait_until


@contextlib.contextmanager
def started(_):
    nodes = Nodes(n=3)
    with contextlib.closing(Deciding()) as nodes.service:
        for node in nodes.nodes:
            node.settings["plugins"].append(
                {"name": "auth", "allow_anonymous": True, "sources": [nodes.service.source()]})
        with nodes:
            yield nodes


def connect(node, present):
    return node.client("ann", username="ann", password=PASSWORD, session_present=present, **SESSION)


def leave_messages(nodes):
    """They wait at node1, and the service then withdraws the filter "a/#"."""
    ann = connect(nodes[1], 0)
    ann.subscribed("a/#", "b/#", qos=1)
    ann.disconnect()
    await_filters(nodes[1], nodes[2], nodes[3])
    bob = login(nodes[1], "bob")
    for topic in "a/1", "b/1":
        bob.published(topic, topic.encode(), 1)
    bob.disconnect()
    nodes.service.denied.add(("ann", "a/#"))


def return_while_the_service_is_down(nodes):
    nodes.service.questions.clear()
    nodes.service.is_down = True
    ann = connect(nodes[2], 1)
    wait_until(lambda: len(nodes.service.topics("ann")) >= 2, 10)
    ann.expect_quiet()
    nodes.service.is_down = False
    take(ann, "b/1")
    bob = login(nodes[3], "bob")
    for topic in "a/2", "b/2":
        bob.published(topic, topic.encode(), 1)
    take(ann, "b/2")


@test
def a_session_at_a_mount_point_of_its_login_moves_and_regains_a_refused_subscription(nodes):
    def why():
        return vibemqctl(nodes[2], "why", "a/2", "--to", "ann")

    for node in nodes.nodes:
        node.settings["plugins"][-1]["sources"] = [nodes.service.source(mount_point_attribute="team")]
        node.reload()
    nodes.service.logins = {user: {"client_attrs": {"team": team}}
                            for user, team in (("ann", "north/"), ("bob", "north/"), ("eve", "south/"))}
    leave_messages(nodes)
    nodes.service.denied.add(("ann", "north/a/#"))
    ann = connect(nodes[2], 1)
    take(ann, "b/1")
    assert "denied the subscription" in why(), why()
    nodes.service.denied.clear()
    wait_until(lambda: "denied the subscription" not in why(), 30)
    eve, bob = login(nodes[3], "eve", "ann"), login(nodes[3], "bob")
    eve.published("a/other", b"", 1)
    bob.published("a/2", b"a/2", 1)
    take(ann, "a/2")


@test
def a_session_that_moves_is_asked_about_at_its_new_node(nodes):
    leave_messages(nodes)
    return_while_the_service_is_down(nodes)


@test
def a_move_frees_no_message_of_a_filter_that_was_left(nodes):
    leave_messages(nodes)
    nodes.service.is_down = True
    ann = connect(nodes[1], 1)
    ann.unsubscribed("a/#")
    ann.disconnect()
    nodes.service.is_down = False
    take(connect(nodes[2], 1), "b/1")


@test
def a_session_is_asked_about_after_a_failover(nodes):
    cluster.await_whole(nodes.nodes)
    leave_messages(nodes)
    nodes.crash(nodes[1])
    return_while_the_service_is_down(nodes)


@test
def one_no_at_the_next_node_confirms_an_earlier_one(nodes):
    leave_messages(nodes)
    ann = connect(nodes[1], 1)
    take(ann, "b/1")
    answer, left = nodes.service.answer, []
    nodes.service.answer = lambda question: (
        answer(question) if question.get("topic") != "a/#" else (left.pop() if left else 500, {}))
    for node in nodes[2], nodes[3]:
        ann.disconnect()
        login(nodes[1], "bob").published("b/2", b"b/2", 1)
        left.append(403)
        ann = connect(node, 1)
        take(ann, "b/2")


run(started)
