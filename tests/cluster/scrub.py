#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""scrub.py - a node finds damage to a replica in the background, and gets a new one before it is needed"""
import pathlib

from lib.cluster import await_whole
from lib.dead_nodes import Nodes, find_session, leave_session, publish, replica_of, take
from lib.tap import run, test, within
from lib.wait import wait_until


@test
@within(240)
def a_damaged_replica_of_an_idle_journal_is_replaced(nodes):
    leave_session(nodes[1], "the absent one", qos=2)
    publish(nodes[1], b"precious")
    holder = replica_of(nodes, nodes[1])
    files = pathlib.Path(holder.folder).glob("replica-%s-*/*.wal" % nodes[1].map().journal("node1")["journal"])
    path, = (path for path in files if b"precious" in path.read_bytes())
    with open(path, "r+b") as file:
        file.seek(file.read().index(b"precious"))
        file.write(b"P")
    wait_until(lambda: not path.exists(), 120, holder.log)
    assert holder.logged("asked for a new replica"), holder.log()
    await_whole(nodes.nodes)
    nodes.crash(nodes[1])
    take(find_session(holder, "the absent one"), b"precious")


run(given=lambda _: Nodes(on_disk=True))
