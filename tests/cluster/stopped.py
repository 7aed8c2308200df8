#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""stopped.py - nodes that are stopped with SIGTERM: the others go on with all that they had"""
import functools
import itertools
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from lib import backlogs, cluster, packet as p
from lib.control import ask, vibemqctl
from lib.dead_nodes import (Nodes, await_no_remains, find_session, leave_session, publish, replica_folders, replica_of,
                            take, with_and_without_disks)
from lib.pair import await_filters
from lib.stalls import routed
from lib.tap import config, run, test, within
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}, "timeout": 20}


def for_test(one):
    """On a busy machine a stop may take long."""
    return Nodes(**{**one.config, "settings": {"drain_timeout": "100s", **one.config.get("settings", {})}})


@with_and_without_disks
@within(120)
def a_stop_leaves_nothing_and_the_node_can_return_and_die(nodes):
    for name in "ab":
        leave_session(nodes[1], name, qos=2)
    publish(nodes[1], b"1")
    nodes[1].stop()
    await_no_remains(nodes.without(nodes[1]))
    assert not nodes.on_disk or not replica_folders(nodes[1])
    assert not nodes[1].logged("(?s)is empty, and retires.*peer node. down"), nodes[1].log()
    for node, name in ((nodes[2], "a"), (nodes[3], "b")):
        cluster.await_map(node, lambda map: set(map.members) == {"node2", "node3"})
        take(find_session(node, name), b"1")
        assert not node.logged("takes over its|hands out"), node.log()
    nodes[1].start()
    cluster.await_whole(nodes.nodes)
    take(find_session(nodes[1], "a"))
    publish(nodes[1], b"2")
    nodes[1].kill()
    take(find_session(nodes[3], "b"), b"2")
    find_session(nodes[3], "a").expect_publish("a", b"2", timeout=40)


@test
@within(180)
@config(on_disk=True)
def all_nodes_stop_and_start_again_together_or_in_turn(nodes):
    for node in nodes.nodes:
        leave_session(node, node.name, qos=2)
        await_filters(node, *nodes.without(node))
    publish(nodes[1], b"1")
    cluster.stop_together(*nodes.nodes)
    cluster.start_together(*nodes.nodes)
    cluster.await_whole(nodes.nodes)
    publish(nodes[2], b"2")
    for node in nodes.nodes:
        node.stop()
    cluster.start_together(*nodes.nodes)
    await_no_remains(nodes.nodes)
    for node in nodes.nodes:
        take(find_session(node, node.name), b"1", b"2")


def check_prepared_stop(nodes, *missing):
    """The nodes stop in turn, each when the one before is taken for dead. All but the missing ones start again."""
    def has_all_copies(map):
        return all(len(map.replicas(node.name)) == len(missing) and map.members[node.name]["votes"] for node in nodes.nodes)

    for node in nodes.nodes:
        cluster.await_map(node, has_all_copies)
        leave_session(node, node.name, qos=2)
        await_filters(node, *nodes.without(node))
    lines = ask(nodes[2], "cluster-freeze")
    assert [line.get("spare_nodes") for line in lines] == [len(missing)] * len(nodes.nodes), lines
    for node in nodes.nodes:
        publish(node, node.name.encode())
    for node in nodes.nodes:
        node.stop()
        node.options["takeover_after"] = "5s"
        if node is not nodes.nodes[-1]:
            cluster.await_map(nodes.nodes[-1], lambda map: map.members[node.name]["state"] == "dead")
    majority = nodes.without(*missing)
    cluster.start_together(*majority)
    for node in nodes.nodes:
        client = find_session(majority[0], node.name)
        take(client, *(one.name.encode() for one in nodes.nodes))
        client.disconnect()
    cluster.start_together(*missing)
    cluster.await_whole(nodes.nodes)


@test
@within(400)
@config(on_disk=True)
def after_a_prepared_stop_any_two_of_three_nodes_start_with_everything(nodes):
    for node in reversed(nodes.nodes):
        check_prepared_stop(nodes, node)


@test
@within(300)
@config(on_disk=True, n=5, replicas=2)
def after_a_prepared_stop_the_first_three_of_five_nodes_start_with_everything(nodes):
    check_prepared_stop(nodes, nodes[4], nodes[5])


@test
@within(180)
@config(on_disk=True, ack_timeout="1m", takeover_after="10m", settings={"drain_timeout": "10m"})
def in_a_prepared_stop_a_stopping_replica_takes_new_segments(nodes):
    """The replica's stop lasts while its own replica is silent, so that must be the third node."""
    def names(node):
        return set(map(os.path.basename, backlogs.segments(node)))

    replicas = {node: replica_of(nodes, node) for node in nodes.nodes}
    writer, replica = next((node, its) for node, its in replicas.items() if replicas[its] is not node)
    other = replicas[replica]
    backlogs.leave(backlogs.backend(writer))
    leave_session(other, "c", qos=1)
    await_filters(other, replica)
    ask(nodes[1], "cluster-freeze")
    other.freeze()
    publisher = replica.client("")
    publisher.publish("a", b"the stop waits until the silent node has this", 1)
    replica.await_idle()
    replica.signal(signal.SIGTERM)
    wait_until(lambda: replica.logged("as the whole cluster stops"), 30, replica.log)
    backlogs.pile_up(writer, range(800))
    backlogs.await_segments(writer, 1)
    wait_until(lambda: names(writer) & names(replica), 30, replica.log)
    nodes.crash(*nodes.nodes)


@test
@within(180)
@config(on_disk=True)
def a_prepared_stop_is_shown_until_it_is_cancelled(nodes):
    leave_session(nodes[3], "c", qos=2)
    publish(nodes[3], b"1")
    assert vibemqctl(nodes[1], "cluster", "freeze").count("yes") == 3
    assert "stop_prepared" in [line["cause"] for line in nodes[2].answer("health")]
    assert not nodes[2].map().summary["survives"]
    nodes[3].stop()
    assert "--cancel" in vibemqctl(nodes[1], "cluster", "remove", "node3", status=1)
    ask(nodes[1], "cluster-freeze", cancel=True)
    take(find_session(nodes[1], "c"), b"1")


@test
@config(n=1)
def a_stop_is_not_prepared_while_a_member_has_no_disk(nodes):
    assert "node1 has no persist" in vibemqctl(nodes[1], "cluster", "freeze", status=1)
    assert "stop_prepared" not in str(nodes[1].answer("health"))


@test
@within(120)
@config(settings={"drain_timeout": "8s"})
def nothing_is_lost_if_a_stop_cannot_finish_because_another_node_is_silent(nodes):
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes[3].freeze()
    nodes[1].stop()
    nodes[3].thaw()
    await_no_remains(nodes.without(nodes[1]))
    take(find_session(nodes[3], "c"), b"1")


@with_and_without_disks
@within(180)
@config(settings={"drain_timeout": "50s"}, takeover_after="10m")
def a_hand_over_goes_on_when_half_of_the_time_is_over(nodes):
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes[3].freeze()
    nodes[1].signal(signal.SIGTERM)
    wait_until(lambda: nodes[1].logged("half of drain_timeout is over"), 90, nodes[1].log)
    nodes[3].thaw()
    assert nodes[1].wait_exit() == 0
    assert nodes[1].logged("this node has left the cluster"), nodes[1].log()
    await_no_remains(nodes.without(nodes[1]))
    assert not any(node.logged("takes over its|hands out") for node in nodes.nodes)
    take(find_session(nodes[3], "c"), b"1")


@test
@within(180)
@config(on_disk=True, takeover=False, stop_overtime="10m", settings={"drain_timeout": "20s"})
def a_node_with_the_only_listed_copy_outlasts_drain_timeout(nodes):
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes[3].freeze()
    nodes[1].signal(signal.SIGTERM)
    wait_until(lambda: nodes[1].logged("stop_overtime is added"), 60, nodes[1].log)
    time.sleep(13)      # the rest of drain_timeout
    nodes[3].thaw()
    assert nodes[1].wait_exit() == 0
    assert nodes[1].logged("this node has left the cluster"), nodes[1].log()
    take(find_session(nodes[3], "c"), b"1")


def check_stop_beside(nodes, *steps):
    """Each step is repeated in a thread of its own until the journal of node1 has retired."""
    def repeat(step):
        while not is_over.is_set():
            step()

    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    is_over = threading.Event()
    with ThreadPoolExecutor(len(steps)) as pool:
        results = pool.map(repeat, steps)
        try:
            nodes[1].signal(signal.SIGTERM)
            cluster.await_map(nodes[3], lambda map: map.is_served_by(nodes.without(nodes[1])))
        finally:
            is_over.set()
        list(results)
    assert nodes[1].wait_exit() == 0
    take(find_session(nodes[3], "c"), b"1")


@test
@within(120)
@config(n=4, on_disk=True, settings={"drain_timeout": "10m"})
def a_stop_ends_although_sessions_keep_moving_between_other_nodes(nodes):
    def roamer(name):
        way = itertools.cycle(nodes.without(nodes[1]))
        next(way).client(name, **SESSION).disconnect()
        return lambda: find_session(next(way), name).disconnect()

    check_stop_beside(nodes, *map(roamer, "uvwxyz"))


@test
@within(120)
@config(n=4, on_disk=True, behind_proxy=(1, 2, 3, 4), settings={"drain_timeout": "10m"})
def a_stop_ends_although_retained_messages_keep_coming(nodes):
    def publisher(node):
        return functools.partial(node.client("").published, "r", b"x", 1, retain=True)

    check_stop_beside(nodes, *map(publisher, nodes.without(nodes[1]) * 2))


@test
@within(90)
@config(settings={"limits": {"durable_groups": True}})
def the_messages_of_a_group_without_members_move_too(nodes):
    client = nodes[1].client("c", **SESSION)
    client.subscribed("$share/g/t", qos=1)
    client.disconnect()
    nodes[1].client("").published("t", b"1", 1)
    nodes[1].stop()
    cluster.await_whole(nodes.without(nodes[1]))
    member = nodes[3].client("new")
    member.subscribe("$share/g/t", qos=1)       # the message may come before SUBACK
    packets = {packet.type: packet for packet in (member.receive(), member.receive())}
    assert packets[p.SUBACK].reasons == [1] and (packets[p.PUBLISH].topic, packets[p.PUBLISH].payload) == ("t", b"1")


@test
@within(120)
@config(ack_timeout="8s")       # a node that does not hear the third one for so long keeps its sessions
def two_nodes_that_stop_at_once_give_their_sessions_to_the_third(nodes):
    names = ["c%d" % i for i in range(100)]
    for i, name in enumerate(names):
        nodes[1 + i % 2].client(name, **SESSION).disconnect()
    for node in nodes.nodes[:2]:
        node.signal(signal.SIGTERM)
    for node in nodes.nodes[:2]:
        node.wait_exit()
    for name in names:
        find_session(nodes[3], name).disconnect()


@test
@within(90)
def a_will_is_still_delayed_when_its_node_is_stopped(nodes):
    reader = nodes[3].client("r")
    reader.subscribed("will/+")
    routed(nodes, nodes[1].client(""), "will/other")
    for name, delay in (("c", 1), ("d", 1000)):
        will = p.Will("will/" + name, b"gone", properties={"will_delay_interval": delay})
        nodes[1].client(name, will=will, **SESSION).drop()
    nodes[1].stop()
    topics = []
    while "will/c" not in topics:
        topics.append(reader.expect(p.PUBLISH, 20).topic)
    assert "will/d" not in topics + [packet.topic for packet in cluster.drain(reader)], topics


@test
@within(60)
@config(n=2, secured=False, settings={"drain_timeout": "60s"})
def a_node_that_is_stopped_waits_until_its_peers_have_all_acknowledged_messages(nodes):
    subscriber, publisher = nodes[2].client("s"), nodes[1].client("p")
    subscriber.subscribed("t", qos=1)
    routed(nodes, publisher, "t")
    subscriber.taken("t", b"")
    nodes[2].freeze()
    size, count = 100000, 120       # more than the system's buffers hold, less than max_unsent_bytes
    for i in range(count):
        assert publisher.published("t", b"%04d" % i + bytes(size), 1).reason == 0
    nodes[1].signal(signal.SIGTERM)
    publisher.expect_end()
    nodes[2].thaw()
    for i in range(count):
        packet = subscriber.expect(p.PUBLISH, timeout=20)
        assert packet.payload[:4] == b"%04d" % i, packet.payload[:4]
        subscriber.ack(p.PUBACK, packet.id)
    assert nodes[1].wait_exit(20) == 0
    wait_until(lambda: nodes[2].logged("peer node1 says goodbye"), 10, "the goodbye")


def tell_joiner_to_stop(nodes, drain_timeout):
    """A fourth node has proposed itself, and gets no quorum yet."""
    cluster.await_whole(nodes.nodes)
    for node in nodes[2], nodes[3]:
        node.freeze()
    joiner = nodes.add()
    joiner.settings["drain_timeout"] = drain_timeout
    joiner.spawn()
    wait_until(lambda: joiner.logged("no majority without"), 60, joiner.log)
    joiner.signal(signal.SIGTERM)
    wait_until(lambda: joiner.logged("the start is finished first"), 20, joiner.log)
    return joiner


@test
@within(180)
def a_node_that_is_stopped_while_it_joins_leaves_properly(nodes):
    joiner = tell_joiner_to_stop(nodes, "100s")
    for node in nodes[2], nodes[3]:
        node.thaw()
    assert joiner.wait_exit(120) == 0
    assert joiner.logged("has left the cluster"), joiner.log()
    cluster.await_whole(nodes.without(joiner))


@test
@within(180)
def a_node_that_cannot_finish_joining_stops_all_the_same(nodes):
    joiner = tell_joiner_to_stop(nodes, "1s")
    assert joiner.wait_exit() == 0
    assert joiner.logged("told to stop before the start was complete"), joiner.log()
    for node in nodes[2], nodes[3]:
        node.thaw()
    cluster.await_whole(nodes.without(joiner))


@test
@within(180)
@config(on_disk=True, takeover=False, behind_proxy=(3,), settings={"drain_timeout": "10m"})
def a_full_stop_does_not_wait_for_members_of_a_group(nodes):
    """node3 returns a message to each of the others, because its member has just left."""
    member, publishers = nodes[3].client(""), [nodes[i].client("") for i in (1, 2)]
    member.subscribed("$share/pool/jobs", qos=1)
    await_filters(nodes[3], nodes[1], nodes[2])
    links = list(nodes.proxies[3].connections)
    for link in links:
        link.stop()
    for publisher in publishers:
        publisher.publish("jobs", b"job", 1)
        publisher.await_idle()
    member.drop()
    for link in links:
        link.go_on()
    for publisher in publishers:
        publisher.expect(p.PUBACK, 60)
    cluster.stop_together(*nodes.nodes)


run(given=for_test)
