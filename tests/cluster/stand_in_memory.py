#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""stand_in_memory.py - what the peers have kept for a dead node does not pile up in its stand-in"""
import contextlib
import re

from lib import cluster, dead_nodes, packet as p
from lib.backlogs import backend, drain, leave, pile_up
from lib.daemon import is_sanitized
from lib.tap import config, figure, run, skip, test, within
from lib.wait import wait_until

N_DEVICES = 12000       # a stand-in gives 4,000 sessions away at a time
N_MESSAGES, SIZE = 160, 500000
BACKENDS = ("a", "b", "c", "d")


def leave_devices(node):
    for first in range(0, N_DEVICES, 100):
        devices = [node.open() for _ in range(100)]
        for i, device in enumerate(devices):
            device.connect("device%d" % (first + i), clean=False, properties=dead_nodes.SESSION["properties"])
        for device in devices:
            device.expect(p.CONNACK, 60)
            device.drop()


def measure_stand_in(survivors):
    """Its greatest resident set in MiB. Returns when it has ended."""
    (pid,), _ = wait_until(lambda: sum(map(dead_nodes.stand_ins, survivors), []), 60, "a stand-in")
    peaks = []

    def has_ended():
        with contextlib.suppress(OSError), open("/proc/%d/status" % pid, encoding="utf-8") as file:
            if found := re.search(r"VmHWM:\s+(\d+)", file.read()):
                peaks.append(int(found[1]) // 1024)
                return False
        return True
    wait_until(has_ended, 120, "the end of the stand-in")
    return peaks[-1]


@test
@within(240)
@config(on_disk=True, max_spool_bytes="1GiB")
def backends_among_many_sessions_leave_before_their_backlog_has_come(nodes):
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    cluster.await_whole(nodes.nodes)
    survivors = nodes.without(nodes[1])
    for name in BACKENDS:
        leave(backend(nodes[1], name, filters=("jobs/" + name,)))
    leave_devices(nodes[1])
    source = next(node for node in survivors if node is not dead_nodes.replica_of(nodes, nodes[1]))
    dead_nodes.await_known(nodes[1], source)
    nodes[1].freeze()
    share = range(N_MESSAGES // len(BACKENDS))
    for name in BACKENDS:
        pile_up(source, share, topic="jobs/" + name, size=SIZE)
    for node in survivors:
        node.reload(limits={"memory_limit": "200MiB"})
    nodes.crash(nodes[1])
    peak = measure_stand_in(survivors)
    figure("80 MB have passed a stand-in of %d MiB" % peak)
    assert peak < 80, peak
    for name in BACKENDS:
        assert drain(backend(source, name, session_present=1), share[-1]) == list(share)


run(given=dead_nodes.for_test)
