# SPDX-License-Identifier: Apache-2.0
"""bridged.py - retained changes during an outage, which only the notes of a bridge bring to the other broker"""
from lib.cluster import all_retained
from lib.control import ask
from lib.wait import wait_until


def bridge_to(address, **options):
    return {"name": "bridge", "remotes": [{"client_id": "site." + options.get("name", "%s:%d" % address),
                                           "address": "mqtt://%s:%d" % address, "username": "site",
                                           "topics": [{"both": "state/#", "qos": 1}], **options}]}


def is_connected(site):
    return any(line.get("state") == "connected" for line in ask(site, "bridges"))


def await_states(brokers, level, **expected):
    def states():
        return [all_retained(broker, "state/%s/+" % level) for broker in brokers]
    right = {"state/%s/%s" % (level, name): value for name, value in expected.items()}
    wait_until(lambda: states() == [right] * len(brokers), 60, states)


def publish(broker, level, **values):
    """With QoS 0, no session queues them."""
    client = broker.client("")
    for name, value in values.items():
        client.published("state/%s/%s" % (level, name), value, 0, retain=True)
    client.pinged()
    client.disconnect()


def fill(hub, site, level):
    wait_until(lambda: is_connected(site), 60, site.brief_log)
    publish(hub, level, valve=b"open", alarm=b"on", order=b"run")
    wait_until(lambda: len(all_retained(site, "$bridge/+/in/state/%s/+" % level)) == 3, 60, "the notes")


def change(hub, site, level):
    wait_until(lambda: not is_connected(site), 60, "the outage")
    publish(site, level, valve=b"closed", alarm=b"")
    publish(hub, level, order=b"")


def await_changes(brokers, level):
    await_states(brokers, level, valve=b"closed")


def has_id(topic):
    """The notes of a bridge's filters and host name are stored under its name instead."""
    return topic.split("/")[1] not in ("filters", "host")


def note_ids(site):
    return {topic.split("/")[1] for topic in all_retained(site, "$bridge/#") if has_id(topic)}
