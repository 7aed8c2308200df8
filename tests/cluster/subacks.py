# SPDX-License-Identifier: Apache-2.0
"""subacks.py - SUBACK means that all nodes know the subscription"""
import contextlib

from lib import cluster, packet as p
from lib.tap import config, run, test, versions, within

FILTERS = ("%s/x", "%s/+", "%s/#", "$share/g/%s/x")


def timeouts(node):
    return sum(line["value"] for line in node.answer("counters", counter="vibemq_cluster_suback_timeouts_total"))


@contextlib.contextmanager
def frozen(node):
    node.freeze()
    try:
        yield
    finally:
        node.thaw()


def check_known(node, subscriber, publisher, topic):
    """A node that has stood still for too long may miss the subscription, and that is counted."""
    if publisher.expect(p.PUBACK, id=publisher.publish(topic, b"x", 1)).reason == 0:
        subscriber.taken(topic, b"x")
    else:
        assert timeouts(node) > 0, "the message on %s is lost" % topic


@test
@versions(4, 5)
@within(120)
def a_message_that_is_published_after_suback_is_delivered(nodes, version):
    subscriber, publishers = nodes[1].client("s", version), [nodes[i].client("p%d" % i) for i in (2, 3)]
    for i in range(400):
        subscriber.subscribed(FILTERS[i % 4] % i, qos=1)
        check_known(nodes[1], subscriber, publishers[i // 4 % 2], "%d/x" % i)


@test
@within(120)
def a_request_that_follows_subscribe_at_once_gets_its_reply(nodes):
    caller, service = nodes[1].client("caller"), nodes[2].client("service")
    service.subscribed("requests")
    cluster.await_interest(caller, "requests")
    service.taken("requests")
    for i in range(400):
        caller.send(p.subscribe(5, 1, (FILTERS[i % 4] % i, 1)) + p.publish(5, "requests", b"%d/x" % i, 0, None))
        service.taken("requests", b"%d/x" % i)
        reason = service.expect(p.PUBACK, id=service.publish("%d/x" % i, b"x", 1)).reason
        caller.expect(p.SUBACK)
        assert reason == 0 or timeouts(nodes[1]) > 0, "reply %d is lost" % i
        if reason == 0:
            caller.taken("%d/x" % i, b"x")


@test
@config(n=2)
def a_silent_node_is_waited_for_once_and_the_packets_keep_their_order(nodes):
    client = nodes[1].client("c")
    client.published("0", b"kept", 1, retain=True)
    with frozen(nodes[2]):
        client.send(b"".join(p.subscribe(5, i + 1, ("%d" % i, 0)) for i in range(50)) + p.PINGREQ_BYTES)
        client.expect(p.SUBACK, id=1)
        assert timeouts(nodes[1]) == 1
        rest = [client.receive() for _ in range(51)]
        assert [one.id for one in rest if one.type == p.SUBACK] == list(range(2, 51)) and rest[-1].type == p.PINGRESP
        client.subscribed("later")
        assert timeouts(nodes[1]) == 1
    assert nodes[1].logged("peer node2 has not confirmed new subscriptions")
    cluster.await_interest(nodes[2].client("p"), "later")


@test
@config(n=2)
def a_filter_that_is_confirmed_waits_for_nobody(nodes):
    first, second = nodes[1].client("first"), nodes[1].client("second")
    first.subscribed("a/#", "$share/g/b")
    before = timeouts(nodes[1])
    with frozen(nodes[2]):
        second.subscribed("a/#", "$share/g/b")
        assert timeouts(nodes[1]) == before


@test
@config(n=2, settings={"limits": {"max_queued_messages": 4}})
def no_message_is_dropped_because_a_suback_waits(nodes):
    client, publisher = nodes[1].client("c"), nodes[1].client("p")
    client.subscribed("old")
    with frozen(nodes[2]):
        client.subscribe("new")
        nodes[1].await_idle()
        publisher.send(b"".join(p.publish(5, "old", b"%d" % i, 0, None) for i in range(30)))
        got = [client.receive() for _ in range(31)]
    assert [int(one.payload) for one in got if one.type == p.PUBLISH] == list(range(30))


@test
@config(n=2)
def what_a_client_has_sent_behind_subscribe_counts_although_it_closes_at_once(nodes):
    reader, client = nodes[1].client("reader"), nodes[1].client("c")
    reader.subscribed("last")
    with frozen(nodes[2]):
        client.send(p.subscribe(5, 1, ("new", 0)) + p.publish(5, "last", b"word", 0, None))
        client.drop()
        reader.taken("last", b"word")


run(given=cluster.for_test)
