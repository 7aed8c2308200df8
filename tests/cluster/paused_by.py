#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""paused_by.py - the command `client` says that a publisher waits for another node, or for the link to it"""
import threading
from concurrent.futures import ThreadPoolExecutor

from lib import cluster, packet as p
from lib.control import ask
from lib.pair import await_filters
from lib.tap import config, run, test, within
from lib.wait import wait_until


def flood_frozen_node(nodes, packets, cause):
    reader, source, is_seen = nodes[2].client("reader"), nodes[1].client("source", timeout=60), threading.Event()
    reader.subscribed("t", qos=1)
    await_filters(nodes[2], nodes[1])

    def paused_by():
        return ask(nodes[1], "client", client="source")[0].get("paused_by")

    def flood():
        for packet in packets:
            if not is_seen.is_set():
                source.send(packet)

    with ThreadPoolExecutor() as threads:
        nodes[2].freeze()
        try:
            sending = threads.submit(flood)
            wait_until(lambda: paused_by() == cause, 60, paused_by)
        finally:
            is_seen.set()
            nodes[2].thaw()
        sending.result()
    wait_until(lambda: paused_by() is None, 60, paused_by)


@test
@within(120)
@config(n=2, stuck_timeout="60s", max_spool_messages=400)
def a_peer_that_does_not_acknowledge_is_named(nodes):
    flood_frozen_node(nodes, [p.publish(5, "t", b"", 1, i + 1) for i in range(1000)], "peer")


@test
@within(120)
@config(n=2, stuck_timeout="60s")
def a_link_that_takes_no_bytes_is_named(nodes):
    flood_frozen_node(nodes, [p.publish(5, "t", bytes(32768))] * 4000, "link")


run(given=cluster.for_test)
