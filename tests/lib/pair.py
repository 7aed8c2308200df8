# SPDX-License-Identifier: Apache-2.0
"""pair.py - nodes whose links go through proxies, which can stop and cut them"""
import os

from lib import cluster, tiny
from lib.proxy import Proxy

PROXY = 101     # proxies have the addresses from here on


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
