#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""rights.py - users and rights of sessions that move, and devices that come to another node with another name"""
import contextlib

from lib import cluster
from lib.pair import Secured
from lib.service import Service
from lib.tap import config, run, test
from lib.users import PASSWORD, login, resume, roles, take, write, write_users
from lib.wait import wait_until

ALL = roles(admin=["#"], ann=["a/#"], bob=["a/#"]) + "anonymous: [admin]\n"     # for the start of the cluster
LESS = roles(admin=["#"], ann=["a/open"], bob=["a/#"])


def for_test(one):
    nodes = Secured(secured=True, n=2, copy=False, claim_timeout="60s")
    for node in nodes.nodes if one.config.get("auth") else ():
        node.settings["plugins"].append(
            {"name": "auth", "users": write_users(node, "admin", "ann", "bob"), "acl": write(node, "acl", ALL),
             "allow_anonymous": True})
    if "listeners" in one.config:
        nodes[2].settings["listeners"] = one.config["listeners"]
    return nodes


def leave_messages(node, *topics):
    """The client "c" of ann is away, and these wait for it."""
    ann = resume(node, "ann", 0, "c")
    ann.subscribed("a/#", qos=1)
    ann.disconnect()
    admin = login(node, "admin")
    for topic in topics:
        admin.published(topic, topic.encode(), 1)


def ask_as_bob(node):
    client = node.open()
    client.connect("c", clean=False, username="bob", password=PASSWORD)
    return client, client.receive(20)


@test
@config(auth=True)
def a_session_that_moves_gets_the_rights_of_its_new_node(nodes):
    leave_messages(nodes[1], "a/secret", "a/open")
    write(nodes[2], "acl", LESS)
    nodes[2].reload()
    take(resume(nodes[2], "ann", 1, "c"), "a/open")


@test
@config(auth=True)
def the_session_of_a_removed_user_at_another_node_locks_nobody_out(nodes):
    leave_messages(nodes[1], "a/for ann")
    assert ask_as_bob(nodes[2])[1].reason == 0x85
    for node in nodes.nodes:
        write_users(node, "admin", "bob")
        node.reload()
    client, answer = ask_as_bob(nodes[2])
    assert (answer.reason, answer.session_present) == (0, 0), answer
    client.expect_quiet()
    wait_until(lambda: nodes[1].logged("session of client=c user=ann ends with 1 messages"), 10, nodes[1].log)


@test
@config(auth=True)
def a_user_of_a_service_keeps_its_identifier_at_other_nodes_only_while_it_is_connected(nodes):
    with contextlib.closing(Service()) as service:
        for node in nodes.nodes:
            auth = next(plugin for plugin in node.settings["plugins"] if plugin["name"] == "auth")
            auth["sources"] = [{"users": auth.pop("users")}, {"http": {"url": service.url, "timeout": "20s"}}]
            auth["replace_idle_sessions"] = True
            node.reload()
        device = resume(nodes[1], "200", 0, "c")
        assert ask_as_bob(nodes[2])[1].reason == 0x85
        device.pinged()
        device.disconnect()
        nodes[1].await_idle()   # the worker closes the socket before it gives up the claim
        answer = ask_as_bob(nodes[2])[1]
        assert (answer.reason, answer.session_present) == (0, 0), answer
        wait_until(lambda: nodes[1].logged("session of client=c user=200 ends"), 10, nodes[1].log)


@test
def without_a_check_of_names_a_connection_of_another_one_is_taken_over(nodes):
    cluster.await_mesh(nodes.nodes)
    older = resume(nodes[1], "ann", 0, "c")
    for node, user in (nodes[2], "bob"), (nodes[2], "ann"), (nodes[1], "bob"):
        newer = resume(node, user, 0, "c")
        older.expect_closed(0x8E)
        older = newer


@test
@config(auth=True, listeners=[{"address": "127.0.0.2:0"}])
def a_session_that_may_read_nothing_keeps_its_queue_when_it_moves_to_another_listener(nodes):
    topics = ["a/%d/%s" % (i, "x" * 2000) for i in range(100)]      # several parts
    leave_messages(nodes[1], *topics)
    write(nodes[2], "acl", roles(admin=["#"], ann=["b/#"]))
    nodes[2].reload()
    ann = resume(nodes[2], "ann", 1, "c")
    ann.expect_quiet()
    write(nodes[2], "acl", ALL)
    nodes[2].reload()
    for topic in topics:
        ann.taken(topic, topic.encode())


run(for_test)
