#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""quota.py - the example contrib/quota counts right while sessions end, restart, move and fail over"""
import atexit
import functools
import os

from lib import cluster, packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.dead_nodes import SESSION, Nodes
from lib.installed import SOURCE, Installed
from lib.tap import run, test, within
from lib.users import LASTING
from lib.wait import wait_until

QUOTA, QUOTA_EXCEEDED = 5, 0x97
FILTERS = "a", "$share/g/a", "b/#"


@functools.cache
def get_installed():
    installed = Installed().__enter__()
    atexit.register(installed.__exit__)
    assert SOURCE + "/include" not in installed.make("install", example="quota")
    return installed


def equip(broker):
    broker.settings["plugins"].append({"name": "quota", "users": ["ann", "bob"], "max_subscriptions": QUOTA})
    return get_installed().equip(broker)


def single():
    broker = with_control(Daemon({"workers": 4}))
    broker.settings["listeners"].append({"address": "127.0.0.1:0", "mount_point": "north/"})
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    return equip(broker)


def resume(broker, client_id, present, **how):
    return broker.client(client_id, username="ann", clean=False, properties=LASTING, session_present=present,
                         timeout=SESSION["timeout"], **how)


def leave(broker, client_id, *filters, **how):
    client = resume(broker, client_id, 0, **how)
    client.subscribed(*filters, qos=1)
    client.disconnect()


def room(broker, user="ann"):
    """How many more subscriptions the user gets."""
    probe = broker.client("", username=user)
    reasons = probe.expect(p.SUBACK, id=probe.subscribe(*("probe/%d" % i for i in range(QUOTA + 1)))).reasons
    assert set(reasons) <= {0, QUOTA_EXCEEDED}, reasons
    probe.disconnect()
    broker.await_idle()
    return reasons.count(0)


def await_room(broker, n):
    wait_until(lambda: room(broker) == n, 60, lambda: room(broker))


@test
@within(120)
def the_count_is_right_after_a_crash_and_after_each_end_of_a_session():
    with single() as broker:
        leave(broker, "d", *FILTERS, at=1)
        leave(broker, "d", "a")
        assert (room(broker), room(broker, "bob"), room(broker, "unlisted")) == (1, QUOTA, QUOTA + 1)
        broker.kill()
        broker.start()
        assert room(broker) == 1
        client = resume(broker, "d", 1, at=1)
        client.subscribed(*FILTERS, qos=1)
        assert room(broker) == 1
        client.unsubscribed("$share/g/a")
        assert room(broker) == 2
        client.disconnect(0, properties={"session_expiry_interval": 1})
        await_room(broker, QUOTA - 1)
        ask(broker, "kick", client="d", end_session=True)
        assert room(broker) == QUOTA


@test
@within(120)
def a_subscribe_directly_behind_a_clean_start_finds_the_old_session_gone():
    with single() as broker:
        for turn in range(20):
            client, filters = broker.open(), [("%d/%d" % (turn, i), 0) for i in range(QUOTA)]
            client.send(p.connect(5, "d", username="ann", properties=LASTING) + p.subscribe(5, 1, *filters))
            client.expect(p.CONNACK, reason=0)
            client.expect(p.SUBACK, reasons=[0] * QUOTA)
            assert room(broker) == 0
            if turn % 2:
                client.disconnect()


@test
@within(240)
def a_session_counts_at_the_node_that_has_it_after_a_move_and_a_failover():
    nodes = Nodes(on_disk=True)
    for node in nodes.nodes:
        equip(node)
    with nodes:
        cluster.await_whole(nodes.nodes)
        leave(nodes[2], "d", *FILTERS)
        assert [room(node) for node in nodes.nodes] == [QUOTA, 2, QUOTA]
        resume(nodes[1], "d", 1).disconnect()
        await_room(nodes[2], QUOTA)
        assert [room(node) for node in nodes.nodes] == [2, QUOTA, QUOTA]
        nodes.crash(nodes[1])
        wait_until(lambda: sorted([room(nodes[2]), room(nodes[3])]) == [2, QUOTA], 60, nodes[2].brief_log)
        for here, there in (nodes[2], nodes[3]), (nodes[3], nodes[2]):
            resume(here, "d", 1).disconnect()
            await_room(there, QUOTA)
            assert room(here) == 2
        nodes[2].client("d", username="ann", timeout=SESSION["timeout"]).disconnect()
        await_room(nodes[3], QUOTA)
        assert room(nodes[2]) == QUOTA


run()
