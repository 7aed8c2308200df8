# SPDX-License-Identifier: Apache-2.0
"""stalls.py - for tests that rely on SUBACK, which gives up on a node that a busy machine has stalled

Nothing here waits unless a node has counted such a timeout.
"""
from lib import cluster, pair


def has_stalled(nodes):
    return any(line["value"] for node in nodes.nodes
               for line in node.answer("counters", counter="vibemq_cluster_suback_timeouts_total"))


def routed(nodes, publisher, topic, payload=b""):
    """Publishes one message with QoS 1, for which the publisher's node must know a subscriber."""
    if publisher.published(topic, payload, 1).reason != 0:
        assert has_stalled(nodes), "%s has no subscriber after SUBACK" % topic
        cluster.await_interest(publisher, topic, payload, 30)


def make_up_for_stalls(nodes):
    """For where no PUBACK would tell of a filter that is missing."""
    for node in nodes.nodes if has_stalled(nodes) else ():
        pair.await_filters(node, *(other for other in nodes.nodes if other is not node))
