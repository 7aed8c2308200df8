#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""returns.py - what nodes with a journal still know of each other after one of them was away"""
import os
import shutil
import signal

from lib import packet as p
from lib.cluster import Cluster, await_interest, await_mesh, await_settled, drain, retained
from lib.daemon import clock_set_back, need_clock_set_back
from lib.pair import Pair
from lib.tap import config, run, test
from lib.wait import wait_until

GROUP = "$share/g/a"
SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


def nodes_on_disk(one):
    how = dict(one.config)
    cluster = Pair(2, **how) if "behind_proxy" in how else Cluster(how.pop("n", 2), **how)
    for node in cluster.nodes:
        node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal")})
    return cluster


def subscribed(node, name, filter):
    client = node.client(name, **SESSION)
    client.subscribed((filter, 2))
    return client


def take(client, payloads):
    """Takes messages until these have come. QoS 1 messages may come twice."""
    got = set()

    def has_all():
        for packet in drain(client):
            if packet.type == p.PUBREL:
                client.ack(p.PUBCOMP, packet.id)
            if packet.type != p.PUBLISH:
                continue
            client.ack(p.PUBREC if packet.qos == 2 else p.PUBACK, packet.id)
            assert packet.qos == 1 or packet.payload not in got, packet
            got.add(packet.payload)
        return got >= set(payloads)
    wait_until(has_all, 20, lambda: "%s, got %s" % (payloads, got))


def take_until(client, *wanted):
    """The payloads of all messages until these have come. The exchanges of all of them are complete."""
    payloads, unfinished = [], set()
    while not set(payloads).issuperset(wanted) or unfinished:
        packet = client.receive()
        if packet.type == p.PUBREL:
            client.ack(p.PUBCOMP, packet.id)
            unfinished.discard(packet.id)
            continue
        payloads.append(packet.payload)
        client.ack(p.PUBREC if packet.qos == 2 else p.PUBACK, packet.id)
        if packet.qos == 2:
            unfinished.add(packet.id)
    client.pinged()
    return payloads


def known(publisher, *topics):
    for topic in topics:
        await_interest(publisher, topic, b"probe")


@test
@config(n=3, settings={"drain_timeout": "60s"})
def messages_for_a_node_that_is_stopping_arrive_when_it_is_back(nodes):
    subscribed(nodes[2], "member", GROUP).disconnect()
    subscribed(nodes[2], "plain", "b").disconnect()
    nodes[3].client("x").subscribed("x", qos=1)
    publisher, other = nodes[1].client("p"), nodes[2].client("other")
    known(publisher, "a", "b")
    known(other, "x")
    nodes[3].freeze()
    other.published("x", b"", 1)        # node2 waits until node3 has it
    nodes[2].signal(signal.SIGTERM)
    wait_until(lambda: nodes[1].logged("peer node2 says goodbye"), 10, "the goodbye")
    sent = [b"%d" % i for i in range(5)]
    for topic in "ab":
        for payload in sent:
            publisher.published(topic, payload, 2)
    nodes[3].thaw()
    nodes[2].wait_exit()
    nodes[2].start()
    for name in ("member", "plain"):
        take(nodes[2].client(name, session_present=1, **SESSION), sent)


@test
@config(join_timeout="500ms")
def a_restarted_node_knows_who_had_subscribed_on_a_node_that_is_away(nodes):
    subscribed(nodes[2], "member", GROUP).disconnect()
    subscribed(nodes[2], "plain", "b").disconnect()
    known(nodes[1].client("p"), "a", "b")
    nodes[1].client("p").published("$test/last", b"x", 1, retain=True)      # then its journal has the filters, too
    for node in nodes.nodes:
        node.kill()
    nodes[1].start()
    await_settled(nodes[1])
    publisher = nodes[1].client("p")
    for topic in "ab":
        assert publisher.published(topic, b"x", 1).reason == 0
    nodes[2].start()
    for name in ("member", "plain"):
        take(nodes[2].client(name, session_present=1, **SESSION), [b"x"])


@test
@config(behind_proxy=(1,))
def messages_that_wait_for_a_new_member_survive_a_crash(nodes):
    last = nodes[2].client("last")
    last.subscribed((GROUP, 1))
    publisher = nodes[1].client("p")
    known(publisher, "a")
    take(last, [b"probe"])
    links = [link for link in nodes.proxies[1].connections if not link.is_cut]
    for link in links:
        link.stop()
    last.disconnect()
    sent = [b"%d" % i for i in range(20)]
    for payload in sent:
        assert publisher.published("a", payload, 1).reason == 0
    for link in links:
        link.go_on()
    publisher.subscribed("behind", qos=1)
    await_interest(nodes[2].client(""), "behind")
    publisher.taken("behind")       # then node1 knows that the group has ended
    nodes[1].kill()
    nodes[1].start()
    new = nodes[1].client("new", **SESSION)
    new.subscribe((GROUP, 2))       # messages may come before SUBACK
    take(new, sent)


@test
@config(behind_proxy=(1,))
def a_message_arrives_once_although_the_clock_was_set_back_before_a_restart(nodes):
    """The other node knows later numbers than the journal of the restarted one."""
    need_clock_set_back()
    reader = subscribed(nodes[2], "reader", "+")
    publisher = nodes[1].client("p")
    known(publisher, "a")
    for link in nodes.proxies[1].connections:
        link.stop()                     # it has the acknowledgements of node2
    publisher.published("a", b"once", 2)
    publisher.published("b", b"later", 1)
    assert len(take_until(reader, b"once", b"later")) == 3
    nodes[1].kill()
    nodes.proxies[1].disconnect()
    nodes.proxies[1].admitting = True
    with clock_set_back():
        nodes[1].start()
    nodes[1].client("p").published("a", b"end", 2)
    payloads = take_until(reader, b"end")
    assert b"once" not in payloads, payloads


@test
@config(behind_proxy=(2,))
def messages_arrive_once_from_a_node_that_cannot_be_dialled(nodes):
    """It gets no acknowledgements, and sends them again after each restart."""
    nodes[1].kill()
    shutil.rmtree(os.path.join(nodes[1].dir, "journal"))
    nodes.proxies[2].close()
    nodes[1].start()
    reader = subscribed(nodes[1], "reader", "a")
    publisher = nodes[2].client("p")
    known(publisher, "a")
    publisher.published("a", b"once", 2)
    assert take_until(reader, b"once") == [b"probe", b"once"]
    nodes[1].kill()
    nodes[1].start()
    reader = nodes[1].client("reader", session_present=1, **SESSION)
    publisher.published("a", b"end", 2)
    payloads = take_until(reader, b"end")
    nodes.proxies[2].open()
    assert payloads == [b"end"], payloads


@test
@config(claim_timeout="60s")
def a_restarted_node_gets_answers_about_its_clients(nodes):
    for _ in range(2):
        nodes[1].client("")             # the other node has got claims before
        nodes[1].kill()
        nodes[1].start()
        await_mesh(nodes.nodes)
        older = nodes[2].client("c")
        nodes[1].client("c")
        older.expect_closed(0x8E)


@test
def the_old_will_of_a_client_that_is_online_elsewhere_is_not_retained(nodes):
    how = dict(SESSION, will=p.Will("status", b"offline", 1, retain=True))
    nodes[1].client("device", **how).published("status", b"online at 1", 1, retain=True)
    wait_until(lambda: retained(nodes[2], "status") == b"online at 1", 10, "the status on node2")
    nodes[1].kill()
    nodes[2].client("device", **how).published("status", b"online at 2", 1, retain=True)
    observer = nodes[2].client("observer")
    observer.subscribed("status", qos=1)
    take(observer, [b"online at 2"])
    nodes[1].start()
    await_mesh(nodes.nodes)
    for node in nodes.nodes:
        wait_until(lambda node=node: retained(node, "status") == b"online at 2", 10, "the last status on " + node.name)
    assert all(packet.payload != b"offline" for packet in drain(observer))


@test
@config(join_timeout="1h", claim_timeout="100ms")
def a_group_gets_a_message_once_though_its_node_crashes_before_it_knows_its_peers(nodes):
    subscribed(nodes[1], "member", GROUP).disconnect()
    subscribed(nodes[2], "away", GROUP).disconnect()
    known(nodes[1].client("p"), "a")
    nodes[2].freeze()
    nodes[1].kill()
    nodes[1].spawn().await_ready()
    member = nodes[1].client("member", session_present=1, **SESSION)
    nodes[1].client("p").published("a", b"x", 2)
    assert take_until(member, b"x")[-1] == b"x"
    nodes[1].kill()
    nodes[2].thaw()
    later = subscribed(nodes[2], "later", "$share/h/a")     # node1 does not know this group yet
    nodes[2].await_idle()       # but is told with the first ones
    nodes[2].freeze()
    nodes[1].spawn().await_ready()
    member = nodes[1].client("member", session_present=1, **SESSION)
    nodes[2].thaw()
    take(later, [b"x"])
    nodes[1].client("p").published("a", b"y", 2)
    assert take_until(member, b"y") == [b"y"]


run(given=nodes_on_disk)
