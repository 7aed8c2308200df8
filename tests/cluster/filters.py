# SPDX-License-Identifier: Apache-2.0
"""filters.py - what nodes tell each other about the subscriptions of their clients"""
import os

from interop import wire
from lib import cluster
from lib.control import ask
from lib.fake_peer import CAPS, FIRST_ADDED, PUSHED, FakePeer
from lib.pair import Pair
from lib.stalls import routed
from lib.tap import config, figure, run, test, within
from lib.wait import wait_until


def change_for_frozen_node(nodes, prefix):
    subscriber = nodes[1].client("s")
    subscriber.subscribed(prefix + "first", qos=1)
    routed(nodes, nodes[2].client("p"), "first")
    subscriber.taken("first")
    filters = ["%04d/" % i + "x" * 60000 for i in range(1000)]
    nodes[2].freeze()
    try:
        before = nodes[1].resident_kib()
        for i, filter in enumerate(filters):
            subscriber.subscribed(prefix + filter)
            if i > 0:
                subscriber.unsubscribed(prefix + filters[i - 1])
            if i % 10 == 0:
                nodes[1].await_idle()   # changes must not pile up before the thread of the links
        grown = nodes[1].resident_kib() - before
    finally:
        nodes[2].thaw()
    figure("120 MB of changes for a frozen node: memory grew %d KiB" % grown)
    assert grown < 30000, "its memory grows with the changes that a frozen node does not read"
    subscriber.unsubscribed(prefix + "first")
    subscriber.subscribed(prefix + "last", qos=1)
    publisher = nodes[2].client("p")
    cluster.await_interest(publisher, "last", timeout=20)

    def get_reasons():
        return [publisher.published(topic, b"", 1).reason for topic in ("first", filters[0], filters[-1])]
    wait_until(lambda: get_reasons() == [0x10, 0x10, 0], 10, get_reasons)


@test
@within(180)
@config(behind_proxy=(), max_unsent_bytes="64KiB")
def changes_of_subscriptions_for_a_frozen_node_take_limited_memory_and_are_complete_in_the_end(nodes):
    change_for_frozen_node(nodes, "")


@test
@within(180)
@config(behind_proxy=(), max_unsent_bytes="64KiB")
def so_do_changes_of_shared_subscriptions(nodes):
    change_for_frozen_node(nodes, "$share/pool/")


@test
@config(n=1, behind_proxy=())
def filters_are_sent_in_small_parts(nodes):
    """Otherwise clients with very many filters would keep both nodes busy, with nothing else done meanwhile."""
    filters = ["%d" % i for i in range(2000)]
    subscriber = nodes[1].client("s")
    for i in range(0, len(filters), 500):
        subscriber.subscribed(*filters[i:i + 500])
    nodes[1].await_idle()
    peer, parts = FakePeer(nodes[1], "other", CAPS), []
    while (kind := wire.P(body := peer.receive_body()).varint()) != PUSHED:
        if kind >= FIRST_ADDED:
            continue
        frame = wire.dec_peer(body)
        assert kind == (wire.SUB_UPDATE if parts else wire.SUB_SYNC), frame
        parts.append(frame["added" if parts else "filters"])
    assert sorted(sum(parts, [])) == sorted(filters)
    assert max(map(len, parts)) <= 256
    peer.socket.close()


@test
@config(behind_proxy=(2,))
def filters_that_end_while_a_link_is_down_are_removed_and_the_others_stay(nodes):
    filters = ["%d" % i for i in range(2000)]
    subscriber, publisher = nodes[2].client("s"), nodes[1].client("p")
    for i in range(0, len(filters), 500):
        subscriber.subscribed(*filters[i:i + 500])
    routed(nodes, publisher, filters[-1])
    subscriber.expect_publish(filters[-1])
    nodes.proxies[2].disconnect()
    subscriber.unsubscribed(*filters[1:-1])
    subscriber.subscribed("new")
    nodes.proxies[2].admitting = True
    cluster.await_interest(publisher, "new")
    while any(publisher.published(filters[i], b"", 1).reason == 0 for i in (1, 1000, -2)):
        assert publisher.published(filters[0], b"", 1).reason == 0
        assert publisher.published(filters[-1], b"", 1).reason == 0
    assert publisher.published(filters[0], b"", 1).reason == 0
    assert publisher.published(filters[-1], b"", 1).reason == 0


@test
@config(behind_proxy=(), max_filter_bytes="64KiB")
def a_node_with_too_many_filters_is_sent_everything_until_its_next_link(nodes):
    publisher, subscriber = nodes[1].client("p"), nodes[2].client("s")
    filters = ["few/%d" % i for i in range(100)]
    subscriber.subscribed(*filters, qos=1)
    routed(nodes, publisher, filters[-1])
    subscriber.taken(filters[-1], b"")
    assert publisher.published("other", b"", 1).reason == 0x10
    many = ["many/%d" % i for i in range(2000)]
    subscriber.subscribed(*many, qos=1)
    cluster.await_interest(publisher, "other")
    assert nodes[1].logged("peer node2 is sent every message from now on: .*max_filter_bytes"), nodes[1].log()
    for topic in (filters[0], many[0], many[-1]):
        publisher.published(topic, b"x", 1)
        subscriber.taken(topic, b"x")
    subscriber.unsubscribed(*many)
    nodes[1].stop()
    nodes[1].start()
    cluster.await_mesh(nodes.nodes)
    cluster.await_settled(nodes[1])
    publisher = nodes[1].client("p")
    cluster.await_interest(publisher, filters[0])
    subscriber.taken(filters[0], b"")
    assert publisher.published("other", b"", 1).reason == 0x10


def count_filters(node):
    return sum(line["filters"] for line in ask(node, "peers", node=node.name))


@test
@config(behind_proxy=())
def filters_of_any_shape_are_counted_and_matched(nodes):
    """Of most, the other node keeps only hashes. It has no room for so many shapes, or such long filters."""
    filters = ["devices/%d/commands/#" % i for i in range(300)] + ["shape/" + "+/" * i + "end" for i in range(40)]
    filters += ["$things/1/+", "long/" + "x" * 2000]
    publisher, subscriber = nodes[1].client("p"), nodes[2].client("s")
    subscriber.subscribed(*filters, qos=1)
    wait_until(lambda: count_filters(nodes[1]) == len(filters), what="all filters")
    for filter in filters[290:]:
        topic = filter.replace("+", "a").replace("#", "b/c")
        assert publisher.published(topic, b"x", 1).reason == 0, topic
        subscriber.taken(topic, b"x")
    assert publisher.published("devices/300/commands", b"", 1).reason == 0x10
    subscriber.unsubscribed(*filters[1:])
    wait_until(lambda: count_filters(nodes[1]) == 1, what="the end of the filters")
    assert publisher.published("devices/299/commands/b/c", b"", 1).reason == 0x10


@test
@within(120)
@config(behind_proxy=(), join_timeout="100ms")
def after_a_restart_messages_are_kept_for_the_many_filters_of_an_absent_node(nodes):
    for node in nodes.nodes:
        node.stop()
        node.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(node.dir, "journal")})
    for node in nodes.nodes:
        node.start()
    cluster.await_mesh(nodes.nodes)
    subscriber = nodes[2].client("s", version=4, clean=False)
    subscriber.subscribed(*["devices/%d/commands/#" % i for i in range(500)], qos=1)
    wait_until(lambda: count_filters(nodes[1]) == 500, what="all filters")
    subscriber.drop()
    nodes[2].stop()
    nodes[1].stop()
    nodes[1].start()
    cluster.await_settled(nodes[1])
    publisher = nodes[1].client("p")
    assert publisher.published("devices/499/telemetry", b"", 1).reason == 0x10
    assert publisher.published("devices/499/commands/reboot", b"now", 1).reason == 0
    nodes[2].start()
    nodes[2].client("s", version=4, clean=False, session_present=1).taken("devices/499/commands/reboot", b"now")
    wait_until(lambda: publisher.published("devices/500/commands", b"", 1).reason == 0x10, what="the exact filters")


run(given=lambda one: Pair(**one.config))
