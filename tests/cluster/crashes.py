#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""crashes.py - publishers and subscribers use three nodes that are killed again and again

Every message is checked, also those from one node to another. VMQ_CRASHES sets the number of crashes.
"""
import contextlib
import os
import random
import time

from lib.checked import SEED, Publisher, Subscriber, await_messages, finish
from lib.cluster import Cluster, await_mesh
from lib.stalls import make_up_for_stalls
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until

CRASHES = int(os.environ.get("VMQ_CRASHES", "12"))


@contextlib.contextmanager
def nodes_on_disk(_):
    cluster = Cluster(3, settings={"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}})
    for node in cluster.nodes:
        node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal"),
                                         "file_size": "128KiB", "clean_after": "64KiB"})
    with cluster:
        yield cluster


def crash_often(cluster, clients):
    chance = random.Random(SEED)
    for _ in range(CRASHES):
        await_messages(clients, chance.randrange(1, 500))
        node = chance.choice(cluster.nodes)
        node.kill()
        time.sleep(chance.choice((0, 0, 0.2, 1)))
        node.start()


@test
@within(180 + 15 * CRASHES)
def no_message_is_lost_and_none_arrives_twice_with_qos_2(cluster):
    diagnose("VMQ_SEED=%d" % SEED)
    subscribers = [Subscriber(node, "s%d%s" % (qos, node.name), qos) for node in cluster.nodes for qos in (1, 2)]
    for one in subscribers:
        one.start()
    wait_until(lambda: all(s.is_subscribed for s in subscribers), 10, "the subscriptions")
    make_up_for_stalls(cluster)
    publishers = [Publisher(node, "p%d%s" % (qos, node.name), qos) for node in cluster.nodes for qos in (1, 2)]
    for one in publishers:
        one.pause = 0.005
        one.start()
    crash_often(cluster, subscribers + publishers)
    await_mesh(cluster.nodes)
    finish(publishers, subscribers)
    diagnose("%d messages, %d crashes" % (sum(one.next for one in publishers), CRASHES))


run(given=nodes_on_disk)
