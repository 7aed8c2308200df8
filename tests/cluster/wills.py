# SPDX-License-Identifier: Apache-2.0
"""wills.py - the retained will of an older connection does not replace what the client has published since

Nor do subscribers get it then: the last that they hear of a client is that it is online.
"""
from lib import cluster, packet as p
from lib.clock import set_clock, with_clock
from lib.pair import Secured
from lib.tap import config, run, test, within
from lib.wait import in_less_than, wait_until, with_enough_time

TAKEN_OVER = 0x8E
WILL = p.Will("status", b"offline", 1, retain=True)


def for_test(one):
    return Secured(**one.config)


def online(node, will=WILL, **how):
    """The client connects to this node and says so."""
    client = node.client("device", will=will, **how)
    client.published("status", node.name.encode(), 1, retain=True)
    return client


def await_status(nodes, status):
    for node in nodes.nodes:
        wait_until(lambda node=node: cluster.retained(node, "status") == status, 10, "the status at " + node.name)


def await_all_from(node, nodes):
    """Waits until the other nodes have all that this one has published, and then the same status."""
    readers = [other.client("reader at " + other.name) for other in nodes.nodes if other is not node]
    for reader in readers:
        reader.subscribed("end", qos=1)
    writer = node.client("writer")
    for reader in readers:
        wait_until(lambda reader=reader: writer.published("end", b"", 0) or has_come(reader), 10, "the last message")


def has_come(reader):
    """Whether the reader has got a message."""
    return any(packet.type == p.PUBLISH for packet in cluster.drain(reader))


@test
@config(claim_timeout="300ms")
def a_node_that_was_frozen_does_not_report_a_client_offline(nodes):
    old = online(nodes[1])
    await_status(nodes, b"node1")
    observers = [node.client("observer at " + node.name) for node in nodes.nodes]
    for observer in observers:
        observer.subscribed("status", qos=1)
        observer.taken("status", b"node1")
    nodes[1].freeze()
    online(nodes[2])
    nodes[1].thaw()
    old.expect_closed(TAKEN_OVER)
    await_all_from(nodes[1], nodes)
    await_status(nodes, b"node2")
    for observer in observers:
        assert [packet.payload for packet in cluster.drain(observer)][-1] == b"node2"


@test
@within(90)
@config(claim_timeout="300ms")
def a_node_that_was_frozen_reads_first_that_the_client_has_left(nodes):
    others = [nodes[1].client("device%d" % i, will=p.Will("status/%d" % i, b"offline", 1, retain=True))
              for i in range(200)]
    nodes[1].freeze()
    for i, other in enumerate(others):
        other.drop()
        nodes[2].client("device%d" % i).published("status/%d" % i, b"online", 1, retain=True)
    nodes[1].thaw()
    await_all_from(nodes[1], nodes)
    for node in nodes.nodes:
        wait_until(lambda node=node: set(cluster.all_retained(node, "status/#").values()) == {b"online"}, 10,
                   "the status at " + node.name)


@test
@config(n=2, behind_proxy=(1, 2))
def after_a_partition_the_client_is_online(nodes):
    old = online(nodes[1])
    await_status(nodes, b"node1")
    for proxy in nodes.proxies.values():
        proxy.close()
    wait_until(lambda: not nodes[1].peers() and not nodes[2].peers(), 10, "the end of the links")
    online(nodes[2])
    old.drop()
    wait_until(lambda: cluster.retained(nodes[1], "status") == b"offline", 10, "the will")
    for proxy in nodes.proxies.values():
        proxy.open()
    await_status(nodes, b"node2")


@test
@within(90)
def a_delayed_will_does_not_replace_what_the_client_has_published_elsewhere(nodes):
    def attempt(delay):
        how = {"properties": {"session_expiry_interval": 1000}}
        old = online(nodes[1], p.Will("status", b"offline", 1, retain=True, properties={"will_delay_interval": delay}), **how)
        other = nodes[1].client("other", will=p.Will("later", b"%d" % delay, properties={"will_delay_interval": delay}), **how)
        reader = nodes[1].client("reader")
        reader.subscribed("status", "later")
        reader.expect_publish("status", b"node1")
        with in_less_than(delay):
            old.disconnect(reason=4)        # with its will
            online(nodes[2])
            reader.expect_publish("status", b"node2")
        other.disconnect(reason=4)
        reader.expect_publish("later", b"%d" % delay, timeout=delay + 10)
        await_all_from(nodes[1], nodes)
        await_status(nodes, b"node2")
    with_enough_time(attempt, 1, 5, 25)


@test
def a_will_replaces_what_others_have_published_elsewhere(nodes):
    client = online(nodes[1])
    await_status(nodes, b"node1")
    nodes[2].client("other").published("status", b"in maintenance", 1, retain=True)
    await_status(nodes, b"in maintenance")
    client.drop()
    await_status(nodes, b"offline")


def await_age(node, is_right):
    def ages():
        return [line["ago_s"] for line in node.answer("retained", filter="status")]
    wait_until(lambda: ages() and is_right(ages()[0]), 20, ages)


def die_after_an_hour(nodes):
    for node in nodes.nodes:
        node.stop()
        set_clock(node, 0)
        with_clock(node).start()
    wait_until(lambda: all(node.peers() for node in nodes.nodes), 30, "the links")
    device = online(nodes[1])
    await_status(nodes, b"node1")
    for node in nodes.nodes:
        set_clock(node, 3600)
        await_age(node, lambda age_s: age_s >= 3600)
    device.drop()
    await_status(nodes, b"offline")
    for node in nodes.nodes:
        await_age(node, lambda age_s: age_s < 600)


@test
@within(90)
@config(n=2)
def the_age_of_a_retained_will_counts_from_its_publication(nodes):
    die_after_an_hour(nodes)
    nodes[2].stop()
    for node in nodes.nodes:
        set_clock(node, 7200)
    await_age(nodes[1], lambda age_s: age_s > 0)
    await_age(nodes[2].start(), lambda age_s: age_s >= 3600)     # the copy that it fetches does not look new


@test
@within(90)
@config(n=2)
def the_node_of_a_retained_will_knows_its_age_after_a_restart(nodes):
    nodes[1].settings["plugins"].append({"name": "persist", "path": nodes[1].dir + "/journal", "file_size": "64KiB"})
    die_after_an_hour(nodes)
    nodes[1].stop()
    set_clock(nodes[1], 7200)
    await_age(nodes[1].start(), lambda age_s: 3600 <= age_s < 4200)


run(given=for_test)
