#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""merges.py - a client has a session at each of two nodes that could not reach each other

Node1 and node2 reach each other only through proxies. Whichever node the client connects to afterwards, it finds the
subscriptions and the messages of both sessions.
"""
import contextlib
import os

from lib import acl, cluster, packet as p
from lib.control import ask, with_control
from lib.dead_nodes import UNLIMITED
from lib.pair import Secured
from lib.tap import config, run, test, within
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}
NO_LOCAL = 4
TOPICS = {1: "early", 2: "late"}    # of the sessions at these nodes


def for_test(one):
    how = {"secured": True, "copy": False, "n": 2, "behind_proxy": (1, 2), "claim_timeout": "60s",
           "settings": UNLIMITED, **one.config}
    on_disk, has_acl = how.pop("on_disk", False), how.pop("has_acl", False)
    nodes = Secured(**how)
    for node in nodes.nodes:
        with_control(node)
    if on_disk:
        for node in nodes.nodes if how["copy"] else [nodes[1]]:     # with a map, only two that are alike go on alone
            node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal")})
        nodes[2].options["claim_timeout"] = "1s"        # it waits for a node that has a journal
    if has_acl:
        nodes[2].settings["plugins"].append(acl.plugin(nodes[2], subscribe="public/#"))
    return nodes


@contextlib.contextmanager
def divided(nodes, asks=True):
    """Nodes that refuse connections are not waited for."""
    for proxy in nodes.proxies.values():
        proxy.close()
    for i, other in ((1, "node2"), (2, "node1")):
        wait_until(lambda: other not in nodes[i].peers(), 10, "the end of the links")
    yield
    for proxy in nodes.proxies.values():
        proxy.open()
    cluster.await_mesh(nodes.nodes, 60)
    for node in nodes.nodes if asks else ():    # all nodes have answered a claim, so they will be asked about the next one
        node.client("").disconnect()


def get_counter(node, name):
    return ask(node, "counters", counter=name, node=node.name)[0]["value"]


@contextlib.contextmanager
def apart(nodes):
    """The same with a map. Two nodes list no replicas, and let in the clients that the other one did not know."""
    for node in nodes.nodes:
        wait_until(lambda node=node: get_counter(node, "vibemq_cluster_has_copy"), 60, "a replica")
    with divided(nodes, asks=False):
        for node in nodes.nodes:
            wait_until(lambda node=node: node.logged("other clients are served"), 60, node.log)
        yield


def add_node(nodes, i):
    node = cluster.Node(i, **{key: nodes[1].options[key] for key in ("secret_file", "copy", "claim_timeout")})
    nodes.nodes.append(node)
    node.start()
    cluster.await_mesh(nodes.nodes, 60)
    cluster.await_settled(node)
    return node


def begin_session(node, filter, qos=1):
    client = node.client("c", session_present=0, **SESSION)
    client.subscribed(filter, qos=qos)
    return client


def describe(node):
    line, = (line for line in ask(node, "client", client="c", node=node.name) if line["type"] == "client")
    return line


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
    check_both_sessions(nodes, add_node(nodes, 3))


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
@config(on_disk=True)
def an_identifier_that_the_client_may_hold_is_released_and_not_used_for_another_message(nodes):
    """The client has accepted a message of the later session. One of the earlier session has the same identifier."""
    earlier = begin_session(nodes[1], "early", qos=2)
    nodes[1].client("").published("early", b"early", 2)
    id = earlier.expect_publish("early", b"early").id
    earlier.disconnect()
    with divided(nodes):
        later = begin_session(nodes[2], "late", qos=2)
        nodes[2].client("").published("late", b"late", 2)
        later.expect_publish("late", b"late", id=id)
        later.ack(p.PUBREC, id)
        later.expect_ack(p.PUBREL, id)
        later.disconnect()
    for _ in range(2):      # the second time from the journal
        client = nodes[1].client("c", session_present=1, **SESSION)
        client.expect_ack(p.PUBREL, id)
        assert client.expect_publish("early", b"early").id != id
        nodes[1].kill()
        nodes[1].start()


@test
@within(90)
def the_higher_qos_counts_and_no_local_loses_nothing(nodes):
    begin_session(nodes[1], "both", qos=0).disconnect()
    with divided(nodes):
        later = begin_session(nodes[2], "both")
        later.subscribed(("others", 1 | NO_LOCAL))
        later.disconnect()
        for topic in ("both", "others"):
            nodes[2].client("").published(topic, b"", 1)
    client = nodes[1].client("c", session_present=1, **SESSION)
    client.taken("both", b"", qos=1)
    client.taken("others", b"", qos=1)
    nodes[1].client("").published("both", b"new", 1)
    client.taken("both", b"new", qos=1)


@test
@within(90)
@config(settings={**UNLIMITED, "drain_timeout": "60s"})
def the_merged_session_expires_when_the_later_one_would(nodes):
    nodes[1].client("c", clean=False, properties={"session_expiry_interval": 300}).disconnect()
    with divided(nodes):
        begin_session(nodes[2], "late").disconnect()
    nodes[2].stop()
    assert describe(nodes[1])["expires_after_s"] == 1000


def publish_over_slow_links(nodes, node, slow):
    """The node publishes messages for the sessions at the nodes in `slow`. They arrive when the links go on."""
    n_links = {i: len(nodes.proxies[i].connections) for i in slow}
    publisher = add_node(nodes, node).client("p")
    for i in slow:
        cluster.await_interest(publisher, TOPICS[i])
    links = [link for i in slow for link in nodes.proxies[i].connections[n_links[i]:]]
    for link in links:
        link.stop()
    for i in slow:
        publisher.published(TOPICS[i], b"slow%d" % i, 1)
    return links


@test
@within(90)
def messages_on_their_way_to_the_other_session_arrive_although_the_client_moves_on(nodes):
    leave_two_sessions(nodes, ends_earlier_connection=True)
    links = publish_over_slow_links(nodes, 3, slow=[2])
    nodes[1].client("c", session_present=1, **SESSION).drop()
    client = nodes[3].open()
    client.connect("c", **SESSION)
    nodes[3].client("next")     # waits for node2, and node1 is asked for the session meanwhile
    for link in links:
        link.go_on()
    client.expect(p.CONNACK, 30, session_present=1)
    take(client, [b"early", b"late", b"slow2"])


@test
@within(90)
def messages_on_their_way_to_both_sessions_arrive_at_a_third_node(nodes):
    leave_two_sessions(nodes, ends_earlier_connection=True)
    third = add_node(nodes, 3)
    links = publish_over_slow_links(nodes, 4, slow=[1, 2])
    client = third.client("c", session_present=1, **SESSION)
    wait_until(lambda: third.logged("the two are merged"), 10, third.log)
    for link in links:
        link.go_on()
    take(client, [b"early", b"late", b"slow1", b"slow2"])


@test
@within(120)
def they_also_arrive_if_the_client_leaves_the_third_node_at_once(nodes):
    """The session that comes first has all its marks, and the other one has not."""
    leave_two_sessions(nodes, ends_earlier_connection=True)
    third = add_node(nodes, 3)
    links = publish_over_slow_links(nodes, 4, slow=[1, 2])
    first, second = ([link for link in links if link in nodes.proxies[i].connections] for i in (1, 2))
    to_second = [link for link in nodes.proxies[2].connections if link not in second]
    for link in to_second:
        link.stop()
    n_sessions = get_counter(nodes[1], "vibemq_sessions")
    client = third.open()
    client.connect("c", **SESSION)
    wait_until(lambda: any(line["type"] == "client" for line in ask(third, "clients", node="node3")), 30, third.log)
    for link in to_second:
        link.go_on()
    wait_until(lambda: third.logged("the two are merged"), 30, third.log)
    client.expect(p.CONNACK, 30, session_present=1)
    client.drop()
    for link in first:
        link.go_on()
    wait_until(lambda: get_counter(nodes[1], "vibemq_sessions") < n_sessions, 30, "the end of the first move")
    client = nodes[4].open()
    client.connect("c", **SESSION)
    for node in nodes[4], third:
        node.await_idle()
    for link in second:
        link.go_on()
    client.expect(p.CONNACK, 30, session_present=1)
    take(client, [b"early", b"late", b"slow1", b"slow2"])


@test
@within(90)
@config(has_acl=True)
def a_client_gets_nothing_from_the_other_session_that_it_may_not_read(nodes):
    """It may subscribe to everything at node1, and only to public/# at node2. It is connected there when the first part
    of the other session comes, and not when the others do."""
    earlier = begin_session(nodes[1], "secret")
    earlier.subscribed("public/a", qos=1)
    for topic in ["secret"] * 10 + ["public/a"]:
        nodes[1].client("").published(topic, bytes(20000), 1)
    with divided(nodes, asks=False):
        later = begin_session(nodes[2], "public/b")
        nodes.proxies[2].stop_after = 100000
    wait_until(lambda: nodes[2].logged("the two are merged"), 10, nodes[2].log)
    wait_until(lambda: not all(link.passing.is_set() for link in nodes.proxies[2].connections), 10, "a stopped link")
    later.disconnect()
    nodes.proxies[2].stop_after = None
    for link in nodes.proxies[2].connections:
        link.stop_after = None
        link.go_on()
    wait_until(lambda: describe(nodes[2])["queued"] + describe(nodes[2])["in_flight"] > 0, 10, "the other parts")
    later = nodes[2].client("c", session_present=1, **SESSION)
    later.taken("public/a", bytes(20000))
    for topic in ("secret", "public/b"):
        nodes[2].client("").published(topic, b"new", 1)
    later.taken("public/b", b"new")


@test
@within(90)
@config(has_acl=True)
def a_forbidden_subscription_does_not_end_the_merged_session(nodes):
    earlier = begin_session(nodes[1], "secret")
    earlier.subscribed("public/a", qos=1)
    earlier.disconnect()
    for topic in ("secret", "public/a"):
        nodes[1].client("").published(topic, b"old", 1)
    with divided(nodes):
        begin_session(nodes[2], "public/b").disconnect()
        nodes[2].client("").published("public/b", b"old", 1)
    client = nodes[2].client("c", session_present=1, **SESSION)
    assert sorted(client.acknowledged(client.expect(p.PUBLISH)).topic for _ in range(2)) == ["public/a", "public/b"]
    for topic in ("secret", "public/a"):
        nodes[2].client("").published(topic, b"new", 1)
    client.taken("public/a", b"new")


@test
@within(90)
@config(copy=True)
def a_client_that_returns_to_its_first_side_can_use_an_identifier_again(nodes):
    """It has forgotten its unfinished message, as the other side gave it a new session."""
    reader = nodes[1].client("reader")
    reader.subscribed("out", qos=1)
    with apart(nodes):
        earlier = begin_session(nodes[1], "early")
        earlier.publish("out", b"1", 2, id=7)
        earlier.expect_ack(p.PUBREC, 7)
        earlier.drop()
        begin_session(nodes[2], "late").disconnect()
        client = nodes[1].client("c", session_present=1, **SESSION)
        client.publish("out", b"2", 2, id=7)
        client.expect_ack(p.PUBREC, 7)
        client.drop()
        nodes[1].client("c", session_present=1, **SESSION).published("out", b"2", 2, id=7, dup=True)
        nodes[1].client("").published("out", b"last", 1)
        for payload in (b"1", b"2", b"last"):
            reader.taken("out", payload)


@test
@within(120)
@config(copy=True, on_disk=True)
def also_if_that_side_has_restarted(nodes):
    reader = nodes[1].client("reader", **SESSION)
    reader.subscribed("out", qos=1)
    reader.disconnect()
    with apart(nodes):
        earlier = begin_session(nodes[1], "early")
        for id in (7, 8):
            earlier.publish("out", b"%d" % id, 2, id=id)
            earlier.expect_ack(p.PUBREC, id)
        for _ in range(2):      # the second start reads what the first one has written
            nodes[1].kill()
            nodes[1].start()
        client = nodes[1].client("c", session_present=1, **SESSION)
        client.published("out", b"new", 2, id=7)
        client.published("out", b"8", 2, id=8, dup=True)
        client.published("out", b"last", 1)
        reader = nodes[1].client("reader", session_present=1, **SESSION)
        for payload in (b"7", b"8", b"new", b"last"):
            reader.taken("out", payload)


def leave_identifier_with_client(node):
    """The client has accepted a message with QoS 2, and would discard others with its identifier until PUBREL."""
    client = begin_session(node, "late", qos=2)
    node.client("").published("late", b"late", 2)
    id = client.expect_publish("late", b"late").id
    client.ack(p.PUBREC, id)
    client.expect_ack(p.PUBREL, id)
    client.drop()
    return id


@test
@within(90)
@config(copy=True)
def one_side_sends_no_message_with_an_identifier_that_the_client_holds_for_the_other(nodes):
    with apart(nodes):
        begin_session(nodes[1], "early", qos=2).disconnect()
        id = leave_identifier_with_client(nodes[2])
        client = nodes[1].client("c", session_present=1, **SESSION)
        nodes[1].client("").published("early", b"new", 2)
        assert client.expect_publish("early", b"new").id != id


@test
@within(90)
@config(copy=True)
def a_client_that_is_connected_during_the_merge_is_told_to_release_its_identifiers(nodes):
    with apart(nodes):
        begin_session(nodes[1], "early", qos=2).disconnect()
        id = leave_identifier_with_client(nodes[2])
        client = nodes[1].client("c", session_present=1, **SESSION)
    client.expect(p.PUBREL, 60, id=id)
    nodes[1].client("").published("early", b"new", 2)
    assert client.expect_publish("early", b"new").id != id


@test
@within(90)
@config(copy=True)
def also_of_one_that_is_in_flight_here(nodes):
    """Identifiers for QoS 1 begin with 1 on each node, and those for QoS 2 on one."""
    probe = nodes[1].client("")
    probe.subscribed("probe", qos=2)
    nodes[1].client("").published("probe", b"", 2)
    there, here = (nodes[1], nodes[2]) if probe.expect_publish("probe", b"").id == 1 else (nodes[2], nodes[1])
    with apart(nodes):
        begin_session(here, "early", qos=1).disconnect()
        id = leave_identifier_with_client(there)
        client = here.client("c", session_present=1, **SESSION)
        here.client("").published("early", b"early", 1)
        client.expect_publish("early", b"early", id=id)
    assert client.expect_publish("early", b"early", timeout=60).id != id
    client.expect(p.PUBREL, id=id)
    client.ack(p.PUBACK, id)
    client.ack(p.PUBCOMP, id)
    client.pinged()


run(given=for_test)
