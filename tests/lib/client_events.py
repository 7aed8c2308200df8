# SPDX-License-Identifier: Apache-2.0
"""client_events.py - reads the events about clients"""
import json

from lib import packet as p

ON = {"client_events": True}
LASTING = {"clean": False, "properties": {"session_expiry_interval": 1000}}


def about(level):
    return "$SYS/brokers/+/clients/%s/+" % level


def watch(node, *levels, name="watcher", share="", **how):
    client = node.client(name, **how)
    client.subscribed(*(share + about(level) for level in levels), qos=1)
    return client


def event(client, **expected):
    """The next event, with the levels of its topic as `node`, `level` and `kind`."""
    packet = client.expect(p.PUBLISH, 60, qos=1, retain=False)
    client.acknowledged(packet)
    _, _, node, _, level, kind = packet.topic.split("/")
    found = dict(json.loads(packet.payload), node=node, level=level, kind=kind)
    assert {key: found.get(key) for key in expected} == expected, found
    return found


def history(client, n):
    """So many different events in the order of their stamps, each as its client, node and reason."""
    found = {}
    while len(found) < n:
        one = event(client)
        found[one["clientid"], one["stamp"]] = (one["clientid"], one["node"], one.get("reason", "connected"))
    return [found[key] for key in sorted(found)]
