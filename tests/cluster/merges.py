#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""merges.py - a client has a session at each of two nodes that could not reach each other

Node1 and node2 reach each other only through proxies. Whichever node the client connects to afterwards, it finds the
subscriptions and the messages of both sessions.
"""
import contextlib

from lib import cluster, packet as p
from lib.dead_nodes import UNLIMITED
from lib.pair import Secured
from lib.tap import config, run, test, within
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


def for_test(one):
    return Secured(**{"secured": True, "copy": False, "n": 2, "behind_proxy": (1, 2), "claim_timeout": "60s",
                      "settings": UNLIMITED, **one.config})


@contextlib.contextmanager
def divided(nodes):
    """Nodes that refuse connections are not waited for."""
    for proxy in nodes.proxies.values():
        proxy.close()
    for i, other in ((1, "node2"), (2, "node1")):
        wait_until(lambda: other not in nodes[i].peers(), 10, "the end of the links")
    yield
    for proxy in nodes.proxies.values():
        proxy.open()
    cluster.await_mesh(nodes.nodes, 60)
    for node in nodes.nodes:        # all nodes have answered a claim, so they will be asked about the next one
        node.client("").disconnect()


def add_node(nodes):
    node = cluster.Node(3, **{key: nodes[1].options[key] for key in ("secret_file", "copy", "claim_timeout")})
    nodes.nodes.append(node)
    node.start()
    cluster.await_mesh(nodes.nodes, 60)
    cluster.await_settled(node)
    return node


def begin_session(node, filter, qos=1):
    client = node.client("c", session_present=0, **SESSION)
    client.subscribed(filter, qos=qos)
    return client


def take(client, expected):
    """Acknowledges messages until all of these payloads have come. Others may come, too."""
    missing = set(expected)
    while missing:
        packet = client.receive()
        if packet.type == p.PUBLISH:
            missing.discard(packet.payload)
            client.ack(p.PUBREC if packet.qos == 2 else p.PUBACK, packet.id)
        elif packet.type == p.PUBREL:
            client.ack(p.PUBCOMP, packet.id)


def check_both_sessions(nodes, node):
    client = node.client("c", session_present=1, **SESSION)
    take(client, [b"early", b"late"])
    publisher = node.client("p")
    for topic in ("early", "late"):
        publisher.published(topic, b"new " + topic.encode(), 1)
    take(client, [b"new early", b"new late"])


def leave_two_sessions(nodes, ends_earlier_connection):
    """Each session has a message in flight, with the same packet identifier."""
    earlier = begin_session(nodes[1], "early")
    with divided(nodes):
        later = begin_session(nodes[2], "late")
        for node, client, topic in ((nodes[1], earlier, "early"), (nodes[2], later, "late")):
            node.client("").published(topic, topic.encode(), 1)
            client.expect_publish(topic, topic.encode(), id=1)
        later.disconnect()
        if ends_earlier_connection:
            earlier.disconnect()


@test
@within(90)
def the_later_session_is_not_lost_if_only_the_earlier_connection_is_left(nodes):
    leave_two_sessions(nodes, ends_earlier_connection=False)
    check_both_sessions(nodes, nodes[1])


@test
@within(90)
def the_earlier_session_is_not_lost_at_the_node_of_the_later_one(nodes):
    leave_two_sessions(nodes, ends_earlier_connection=True)
    check_both_sessions(nodes, nodes[2])


@test
@within(90)
def both_sessions_come_to_a_third_node(nodes):
    leave_two_sessions(nodes, ends_earlier_connection=True)
    check_both_sessions(nodes, add_node(nodes))


@test
@within(90)
def an_identifier_that_the_client_has_forgotten_is_not_taken_for_a_repetition(nodes):
    """The client has begun a message with QoS 2 in the earlier session, and then got a new session."""
    reader = nodes[1].client("reader")
    reader.subscribed("out", qos=1)
    earlier = begin_session(nodes[1], "early")
    earlier.publish("out", b"1", 2, id=7)
    earlier.expect_ack(p.PUBREC, 7)
    reader.taken("out", b"1")
    with divided(nodes):
        begin_session(nodes[2], "late").disconnect()
    nodes[1].client("c", session_present=1, **SESSION).published("out", b"2", 2, id=7)
    reader.taken("out", b"2")


@test
@within(90)
def a_message_with_qos_2_is_completed_that_the_client_has_accepted_in_the_later_session(nodes):
    begin_session(nodes[1], "early").disconnect()
    with divided(nodes):
        later = begin_session(nodes[2], "late", qos=2)
        nodes[2].client("").published("late", b"", 2)
        id = later.expect_publish("late", b"").id
        later.ack(p.PUBREC, id)
        later.expect_ack(p.PUBREL, id)
        later.disconnect()
    nodes[1].client("c", session_present=1, **SESSION).expect_ack(p.PUBREL, id)


@test
@within(90)
def messages_that_are_on_their_way_to_the_other_session_are_not_lost(nodes):
    """Node3 sends one to node2 before the sessions are merged, and it arrives there afterwards."""
    leave_two_sessions(nodes, ends_earlier_connection=True)
    n_links = len(nodes.proxies[2].connections)
    publisher = add_node(nodes).client("p")
    cluster.await_interest(publisher, "late")
    links = nodes.proxies[2].connections[n_links:]
    for link in links:
        link.stop()
    publisher.published("late", b"slow", 1)
    client = nodes[1].client("c", session_present=1, **SESSION)
    wait_until(lambda: nodes[2].logged("client=c was merged"), 10, nodes[2].log)
    for link in links:
        link.go_on()
    take(client, [b"early", b"late", b"slow"])


run(given=for_test)
