#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""dead_nodes.py - failover: the journal of a dead node drains at another one, and nothing is lost

tests/sim plays many more orders of events. These tests show that real nodes do what the agent decides.
"""
import os
import random
import select
import signal
import time

from lib import cluster, packet as p
from lib.checked import SEED, Publisher, Subscriber, await_messages, finish
from lib.cluster import await_map, await_whole
from lib.dead_nodes import (SERVER_BUSY, SESSION, await_known, await_no_remains, find_session, for_test, leave_session,
                            publish, replica_of, stand_ins, take, with_and_without_disks)
from lib.stalls import make_up_for_stalls
from lib.tap import config, diagnose, reason_codes, run, test, within
from lib.wait import wait_until


def watch_journal(dead, at):
    """Returns a function that waits until the journal which a node has now has retired."""
    journal = await_map(at, lambda map: map.journal(dead.name))["journal"]
    return lambda: await_map(at, lambda map: map.journals and all(one["journal"] != journal for one in map.journals))


# ---- under traffic

class Near:
    """For a client of this node. While the node is away it connects to another one."""

    def __init__(self, nodes, home):
        self.nodes, self.home, self.random = nodes, home, random.Random("%d at %s" % (SEED, home.name))

    def client_address(self):
        is_there = self.home.is_running() and self.home.is_open
        return (self.home if is_there else self.random.choice(self.nodes.without(self.home))).client_address()


def under_traffic(nodes, disturb):
    """All messages must arrive, in their order, and once with QoS 2."""
    diagnose("VMQ_SEED=%d" % SEED)
    places = ((nodes[1], 1), (nodes[1], 2), (nodes[2], 2), (nodes[3], 2))
    subscribers = [Subscriber(Near(nodes, node), "s%d%s" % (qos, node.name), qos) for node, qos in places]
    publishers = [Publisher(Near(nodes, node), "p%d%s" % (qos, node.name), qos) for node, qos in places]
    clients = subscribers + publishers
    try:
        for one in subscribers:
            one.start()
        wait_until(lambda: all(s.is_subscribed for s in subscribers), 40, "the subscriptions")
        make_up_for_stalls(nodes)
        for one in publishers:
            one.pause = 0.04
            one.start()
        await_messages(clients, 50)
        disturb(clients)
        await_messages(clients, 50)
        finish(publishers, subscribers)
    finally:
        for one in clients:
            one.is_done = True
    diagnose("%d messages" % sum(one.next for one in publishers))


@with_and_without_disks
@within(180)
def under_traffic_a_node_is_killed_and_returns_after_its_failover(nodes):
    def kill(clients):
        until_retired = watch_journal(nodes[1], at=nodes[2])
        nodes[1].kill()
        until_retired()
        await_messages(clients, 50)
        nodes[1].start()

    under_traffic(nodes, kill)
    await_no_remains(nodes.nodes)


@with_and_without_disks
@within(180)
def under_traffic_a_node_is_killed_and_started_at_once(nodes):
    def kill(_):
        nodes[1].kill()
        nodes[1].start()
        await_whole(nodes.nodes)

    under_traffic(nodes, kill)


@with_and_without_disks
@within(180)
@config(takeover_after="5s")
def under_traffic_a_frozen_node_is_taken_for_dead_and_joins_again(nodes):
    def freeze(clients):
        until_retired = watch_journal(nodes[1], at=nodes[2])
        nodes[1].freeze()
        until_retired()
        await_messages(clients, 50)
        nodes[1].thaw()
        await_whole(nodes.nodes)

    under_traffic(nodes, freeze)
    assert nodes[1].logged("was taken for dead"), nodes[1].log()


# ---- a second fault while the journal drains

NAMES = ["c%d" % i for i in range(6)]


def begin_to_drain(nodes):
    """Node1 dies, and its stand-in cannot finish, as it gets no link to other nodes. Returns the successor."""
    for name in NAMES:
        leave_session(nodes[1], name, qos=2)
    publish(nodes[1], b"1")
    for proxy in nodes.proxies.values():
        proxy.admitting = False
    nodes.crash(nodes[1])
    await_map(nodes[2], lambda map: map.replicas("node1", "draining"))
    successor = nodes.named(nodes[2].map().journal("node1", "draining")["writer"])
    wait_until(lambda: any(name.startswith("node1") for name in successor.peers()), 60, successor.log)
    publish(successor, b"2")
    return successor


def finish_draining(nodes, alive):
    for proxy in nodes.proxies.values():
        proxy.admitting = True
    for i, name in enumerate(NAMES):
        take(find_session(alive[i % len(alive)], name), b"1", b"2")
    await_no_remains(alive)


@with_and_without_disks
@within(180)
@config(behind_proxy=(2, 3))
def a_stand_in_that_is_killed_is_followed_by_another_one(nodes):
    successor = begin_to_drain(nodes)
    states = [(line["state"], line["code"]) for line in successor.answer("peers") if line["peer"].startswith("node1")]
    assert states in ([("dead; another node stands in", "stand_in")], [("failing over", "failing_over")]), states
    pid, = stand_ins(successor)
    with open("/proc/%d/oom_score_adj" % pid, encoding="ascii") as file:
        assert int(file.read()) == 1000, "if memory is short, the kernel has to end the stand-in and not its node"
    os.kill(pid, signal.SIGKILL)
    finish_draining(nodes, nodes.without(nodes[1]))


@test
@within(180)
@config(behind_proxy=(2, 3))
def a_stand_in_that_is_frozen_is_replaced(nodes):
    successor = begin_to_drain(nodes)
    pid, = stand_ins(successor)
    os.kill(pid, signal.SIGSTOP)
    finish_draining(nodes, nodes.without(nodes[1]))
    assert "the stand-in for node1 has stood still" in successor.log()


@with_and_without_disks
@within(180)
@config(n=4, behind_proxy=(2, 3, 4))
def if_the_successor_dies_too_the_next_copy_continues(nodes):
    successor = begin_to_drain(nodes)
    alive = nodes.without(nodes[1], successor)
    for node in alive:
        await_map(node, lambda map: sum(one["votes"] and one["state"] == "up" for one in map.members.values()) == 3
                  and map.replicas(successor.name) - {"node1"})
    nodes.crash(successor)
    finish_draining(nodes, alive)


@test
@within(180)
@config(on_disk=True, behind_proxy=(2, 3))
def if_all_nodes_end_while_a_journal_drains_it_continues_when_they_start(nodes):
    begin_to_drain(nodes)
    nodes.crash(nodes[2], nodes[3])
    for node in nodes.nodes:
        node.options.pop("peer_advertise_addr", None)
    cluster.start_together(*nodes.nodes)
    finish_draining(nodes, nodes.nodes)


@test
@within(180)
@config(n=5, replicas=2)
def with_two_replicas_two_nodes_may_die_at_once(nodes):
    for node in nodes.nodes:
        await_map(node, lambda map: all(len(map.replicas(one.name)) == 2 for one in nodes.nodes)
                  and all(one["votes"] for one in map.members.values()))
    second = nodes.named(min(await_map(nodes[1], lambda map: map.replicas("node1"))))
    for node in nodes[1], second:
        leave_session(node, "at " + node.name, qos=2)
    publish(nodes[1], b"1", b"2")
    nodes.crash(nodes[1], second)
    alive = nodes.without(nodes[1], second)
    for node, other in zip((nodes[1], second), alive):
        assert take(find_session(other, "at " + node.name), b"1", b"2") == [b"1", b"2"]


# ---- what clients see

@with_and_without_disks
@within(120)
def wills_are_published_once_and_groups_and_retained_messages_remain(nodes):
    readers = [nodes[i].client("r%d" % i) for i in (2, 3)]
    for reader in readers:
        reader.subscribed("will/+", qos=2)
    member = nodes[1].client("m", **SESSION)
    member.subscribed("$share/g/jobs", qos=1)
    member.disconnect()
    await_known(nodes[1], nodes[2])
    nodes[1].client("c", will=p.Will("will/c", b"gone", 2), **SESSION)
    nodes[1].client("d", will=p.Will("will/d", b"gone", 2, properties={"will_delay_interval": 1000}), **SESSION)
    nodes[1].client("").published("jobs", b"0", 1)
    nodes[1].client("").published("kept", b"x", 1, retain=True)
    nodes[1].kill()
    writer = nodes[2].client("w")
    for i in range(1, 10):
        writer.published("jobs", b"%d" % i, 1)
    for reader in readers:
        take(reader, b"gone")
    find_session(nodes[2], "d").disconnect()
    member, jobs = find_session(nodes[3], "m"), set()
    while len(jobs) < 10:
        jobs.add(member.acknowledged(member.expect(p.PUBLISH, 40)).payload)
    nodes[1].start()
    await_whole(nodes.nodes)
    wait_until(lambda: cluster.retained(nodes[1], "kept") == b"x", 20, "the retained message")
    for reader in readers:
        reader.expect_quiet()


@test
@within(120)
@config(settings={})
def the_default_queue_has_room_for_the_messages_that_come_while_a_client_fails_over(nodes):
    leave_session(nodes[1], "c", qos=1)
    make_up_for_stalls(nodes)
    publisher = nodes[3].client("")
    nodes[1].kill()
    for first in range(0, 3000, 20):
        for id in [publisher.publish("a", b"%d" % i, 1) for i in range(first, first + 20)]:
            publisher.expect(p.PUBACK, 40, id=id, reason=0)
    client, got = find_session(nodes[2], "c"), set()
    while len(got) < 3000:
        got.add(client.acknowledged(client.expect(p.PUBLISH, 40)).payload)


@test
@within(120)
@config(behind_proxy=(2,))
def what_had_not_left_a_dead_node_arrives_once(nodes):
    """Its replica has the message, and the node of the subscriber has not."""
    leave_session(nodes[2], "c", qos=2)
    make_up_for_stalls(nodes)
    nodes[2].freeze()
    publish(nodes[1], b"1")
    nodes[1].kill()
    for link in nodes.proxies[2].connections:
        link.cut()
    nodes[2].thaw()
    client = find_session(nodes[3], "c")
    await_whole(nodes.without(nodes[1]))
    take(client, b"1")


@test
@within(120)
@config(behind_proxy=(2, 3), ack_timeout="4s", catch_up_timeout="50s", claim_timeout="50s")
def a_publisher_does_not_overtake_what_its_dead_node_had_kept_for_a_third_one(nodes):
    successor = replica_of(nodes, nodes[1])
    third, = nodes.without(nodes[1], successor)
    successor.reload(log={"level": "debug"})        # for the lines of its stand-in
    reader = third.client("reader")
    reader.subscribed("a", qos=2)
    make_up_for_stalls(nodes)
    publisher = nodes[1].client("p", **SESSION)
    proxy = nodes.proxies[third.i]
    proxy.disconnect()
    publisher.published("a", b"1", 2)
    nodes[1].kill()
    publisher = successor.open()
    publisher.connect("p", clean=False, properties=SESSION["properties"])
    wait_until(lambda: successor.logged(r"\] peer %s up" % successor.name), 60, successor.log)
    enough = proxy.n_refused + 4
    wait_until(lambda: proxy.n_refused >= enough, 60, "more attempts to reach the third node")
    assert not select.select([publisher.socket], [], [], 0)[0], "the publisher is let in before its message"
    proxy.admitting = True
    publisher.expect(p.CONNACK, 60, reason=0, session_present=1)
    publisher.published("a", b"2", 2)
    assert take(reader, b"1", b"2") == [b"1", b"2"]


@test
@within(180)
@config(n=5, replicas=2, catch_up_timeout="50s", claim_timeout="50s")
def a_publisher_does_not_overtake_what_was_kept_for_a_node_that_fails_over_later(nodes):
    replicas = await_map(nodes[1], lambda map: len(map.replicas("node1")) == 2 and map.replicas("node1"))
    late, other = (node for node in nodes.without(nodes[1]) if node.name not in replicas)
    leave_session(late, "reader", qos=2)
    make_up_for_stalls(nodes)
    publisher = nodes[1].client("p", **SESSION)
    late.freeze()
    live = nodes.without(nodes[1], late)
    for node in live:
        wait_until(lambda: late.name not in node.peers(), 60, "the end of the link to " + late.name)
    publisher.published("a", b"1", 2)
    nodes[1].kill()
    publisher = other.open()
    publisher.connect("p", clean=False, properties=SESSION["properties"])
    wait_until(lambda: any(node.logged("waits for peers to take the messages") for node in live)
               or select.select([publisher.socket], [], [], 0)[0], 45, "the stand-in that waits")
    assert not select.select([publisher.socket], [], [], 0)[0], "the publisher is let in before its message"
    late.kill()
    publisher.expect(p.CONNACK, 60, reason=0, session_present=1)
    publisher.published("a", b"2", 2)
    assert take(find_session(other, "reader"), b"1", b"2") == [b"1", b"2"]


@test
@within(120)
@config(takeover_after="5s")
def a_node_that_may_have_been_taken_for_dead_waits_longer_for_silent_peers(nodes):
    """If it was, it ends at once, and a subscriber would have got only some of the messages that are sent again."""
    leave_session(nodes[1], "answered by all", qos=1)
    for node in nodes.nodes:
        node.freeze()
    time.sleep(3.5)
    client = nodes[1].open()
    client.connect("c")
    thawed = time.monotonic()
    nodes[1].thaw()
    client.expect(p.CONNACK, 60, reason=0)
    assert time.monotonic() - thawed > 2
    nodes.crash(*nodes.nodes)


@test
@within(120)
@config(claim_timeout="3s")
@reason_codes
def while_a_journal_is_absent_only_its_own_clients_wait_and_clean_start_ends_their_sessions(nodes):
    for node, name in ((nodes[1], "waits"), (nodes[1], "clean"), (nodes[2], "other")):
        leave_session(node, name, qos=2)
    publish(nodes[1], b"old")
    other = find_session(nodes[2], "other")
    take(other, b"old")
    other.disconnect()
    nodes[1].freeze()
    refused = nodes[2].open()
    refused.connect("waits", clean=False, properties=SESSION["properties"])
    find_session(nodes[2], "other").disconnect()
    client = nodes[2].client("clean", properties=SESSION["properties"])
    client.subscribed("b", qos=2)
    client.disconnect()
    refused.expect(p.CONNACK, 40, reason=SERVER_BUSY)
    nodes[1].thaw()
    take(find_session(nodes[3], "waits"), b"old")
    client = find_session(nodes[1], "clean")
    publisher = nodes[1].client("")
    for topic in "ab":
        publisher.published(topic, topic.encode(), 2)
    take(client, b"b")


@test
@within(120)
def messages_of_a_new_node_reach_the_sessions_of_one_that_was_silent_at_its_start(nodes):
    leave_session(nodes[3], "c", qos=2)
    nodes[3].freeze()
    publish(nodes.add().start(), b"1")
    nodes[3].thaw()
    take(find_session(nodes[3], "c"), b"1")


@test
@within(120)
@config(takeover_after="5s")
def a_node_that_was_taken_for_dead_can_be_stopped(nodes):
    until_retired = watch_journal(nodes[1], at=nodes[2])
    nodes[1].freeze()
    until_retired()
    nodes[1].signal(signal.SIGTERM)
    nodes[1].thaw()
    assert nodes[1].wait_exit() == 0, nodes[1].log()


run(given=for_test)
