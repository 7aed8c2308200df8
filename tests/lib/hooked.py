# SPDX-License-Identifier: Apache-2.0
"""hooked.py - brokers with two instances of on_publish.c, which take their orders from the payloads"""
import contextlib

from lib import packet as p
from lib.control import with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.tiny import said, section
from lib.users import login


def hooked(broker):
    """Adds the instances a and b after all other plugins."""
    broker.settings.setdefault("plugins", []).extend(section("on_publish", label) for label in "ab")
    return with_control(broker)


@contextlib.contextmanager
def given(one):
    """A test with @config(own=True) starts its own broker."""
    if one.config.get("own"):
        yield None
        return
    with hooked(Daemon(one.config)) as broker:
        yield broker


def calls(broker, label="a"):
    return [text for who, _, text in said(broker, "on_publish") if who == label]


def reading(client, *filters):
    client.subscribed(*filters or "#")
    return client


def refused(client, topic, payload, reason, qos=1, **how):
    return client.expect(p.PUBACK if qos == 1 else p.PUBREC, id=client.publish(topic, payload, qos, **how),
                         reason=reason)


@contextlib.contextmanager
def with_service(**limits):
    with contextlib.closing(Deciding()) as service:
        auth = {"name": "auth", "sources": [service.source(cache="0s")]}
        with hooked(Daemon({"plugins": [auth], "limits": {"max_qos": 2, **limits}})) as broker:
            yield broker, service, reading(login(broker, "reader"))
