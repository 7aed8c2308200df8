# SPDX-License-Identifier: Apache-2.0
"""pair.py - nodes whose links go through proxies, which can stop and cut them"""
import itertools
import os
import time

from lib import cluster, tiny
from lib.proxy import Proxy
from lib.tap import diagnose
from lib.wait import TooLate

PROXY = 101     # proxies have the addresses from here on
CLEAN_START_WAITS_S = 2     # for other nodes at most, without a map

numbers = itertools.count()


def await_filters(node, *others):
    """Waits until the others know the subscriptions that clients of the node have made.

    Unlike await_interest(), it is not satisfied by a local subscriber.
    """
    topic = "$known/%d" % next(numbers)
    node.await_idle()
    client = node.client("")
    client.subscribed(topic)
    for other in others:
        publisher = other.client("")
        cluster.await_interest(publisher, topic)
        publisher.drop()
    client.drop()


def ask_with_clean_start(node, client_id, **how):
    """Returns the connection and CONNACK. Raises TooLate if the node may have let it in without asking all others."""
    client, started = node.open(), time.monotonic()
    client.connect(client_id, clean=True, **how)
    answer = client.receive()
    if answer.reason == 0 and time.monotonic() - started >= 0.9 * CLEAN_START_WAITS_S:
        raise TooLate
    return client, answer


def with_answers_in_time(nodes, attempt):
    """Calls attempt() with a client identifier, and with another one if ask_with_clean_start() was too late."""
    for client_id in ("c", "d", "e"):
        for node in nodes.nodes:    # once all have answered, it waits for them again
            node.client("asks at " + node.name, clean=False).disconnect()
        try:
            return attempt(client_id)
        except TooLate:
            diagnose("a node has answered too late")
    raise AssertionError("this machine is too slow")


class Pair(cluster.Cluster):
    def __init__(self, n=2, behind_proxy=(1,), **how):
        super().__init__(n, **how)
        self.proxies = {}
        for i in behind_proxy:
            self[i].options["peer_advertise_addr"] = cluster.peer_address(PROXY + i)
            self.proxies[i] = Proxy((cluster.address(PROXY + i), cluster.PEER_PORT),
                                    (cluster.address(i), cluster.PEER_PORT))

    def __enter__(self):
        try:
            return super().__enter__()
        except BaseException:
            self.close_proxies()
            raise

    def __exit__(self, *what):
        try:
            super().__exit__(*what)
        finally:
            self.close_proxies()

    def close_proxies(self):
        for proxy in self.proxies.values():
            proxy.close()


class Secured(Pair):
    """If `secured` is set, the nodes share a secret. With `checked`, a plugin stands for a check of user names.

    Nodes with a cluster map have all as their seeds, so that none founds a cluster when it returns without a disk.
    Unless a test sets takeover_after, only a node whose port is closed counts as dead, however busy the machine is.
    """

    def __init__(self, secured=False, n=3, behind_proxy=(), checked=False, **how):
        super().__init__(n, behind_proxy, **how)
        for node in self.nodes if checked else ():
            node.settings["plugins"].append(tiny.section("on_connect", "users"))
        for node in self.nodes if secured else ():
            path = os.path.join(node.dir, "secret")
            with open(path, "w", encoding="ascii", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
                file.write("the only key of the test cluster: 1\n")
            node.options["secret_file"] = path
            if node.has_map():
                node.options.setdefault("takeover_after", "1h")
            if node.has_map() and "seeds" not in how:
                node.options["seeds"] = [cluster.gossip_address(i + 1) for i in range(n)]
