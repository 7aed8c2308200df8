#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""receipts_pace.py - what causes many receipts waits for their link, but a withdrawal does not"""
import time

from lib.backlogs import await_segments, backend, leave
from lib.cluster import await_whole
from lib.control import Operator, ask
from lib.dead_nodes import Nodes, await_known
from lib.outcomes import PLUGIN, Book
from lib.pools import publish_jobs
from lib.tap import config, run, test, within
from lib.wait import wait_until

N_DEVICES, N_COMMANDS, SIZE = 20, 300, 6000     # their receipts take 36 MB
PATIENCE_S = 10     # of a withdrawal


def given(one):
    """The zones keep the replica of the first node away from the second."""
    nodes = Nodes(behind_proxy=(2,), ack_timeout="1m", stuck_timeout="1m", **one.config)
    for node, zone in zip(nodes.nodes, "aab"):
        node.options["zone"] = zone
        node.settings["plugins"].append(dict(PLUGIN))
    return nodes


def counter(node, pattern):
    return ask(node, "counters", counter="vibemq_" + pattern, node=node.name)[0]["value"]


def prepare(nodes):
    """Devices sleep at the first node. Returns the reader of receipts at the second, and the links to that node."""
    for i in range(N_DEVICES):
        leave(backend(nodes[1], "device%d" % i))
    book = Book(nodes[2])
    await_known(nodes[2], nodes[1])
    return book, [link for link in nodes.proxies[2].connections if not link.ended]


def check_pause(nodes, book, links, outcome, cause):
    for link in links:
        link.stop()
    cause()
    made = "receipts_%s_total" % outcome
    wait_until(lambda: counter(nodes[1], made) > 0, 90)
    time.sleep(2)       # without a pause, all of them would be made meanwhile
    assert counter(nodes[1], made) < N_DEVICES * N_COMMANDS // 2
    for link in links:
        link.go_on()
    wait_until(lambda: book.read() or len(book.receipts) >= N_DEVICES * N_COMMANDS, 180, book.count)
    assert book.count() == {outcome: N_DEVICES * N_COMMANDS}


def send_commands(nodes, **how):
    publish_jobs(nodes[1].client(timeout=60), range(N_COMMANDS), size=SIZE, **how)


@test
@within(300)
@config(n=2, copy=False)
def expiry_pauses_while_the_link_is_full(nodes):
    check_pause(nodes, *prepare(nodes), "expired",
                lambda: send_commands(nodes, properties={"message_expiry_interval": 3}))


@test
@within(300)
@config(on_disk=True, takeover_after="1m", settings={"limits": {"queue_memory": "256KiB"}})
def so_do_the_receipts_for_the_segments_of_ended_sessions(nodes):
    def end_sessions():
        for i in range(N_DEVICES):
            nodes[1].client("device%d" % i)
    await_whole(nodes.nodes)
    book, links = prepare(nodes)
    send_commands(nodes)
    await_segments(nodes[1], 1)
    check_pause(nodes, book, links, "session_ended", end_sessions)


@test
@within(300)
@config(n=2, copy=False, gossip_interval="4s")      # after a gap in the gossip, so slow a link would be replaced
def a_withdrawal_does_not_pause_and_waits_as_long_as_the_spool_shrinks(nodes):
    book, links = prepare(nodes)
    send_commands(nodes, topic="jobs/first")
    publish_jobs(nodes[1].client(), [0], topic="jobs/second")
    for link in links:
        link.pace = lambda: time.sleep(0.02) or 8192
    first, second = Operator(nodes[1]), Operator(nodes[1])
    first.send("withdraw", filter="jobs/first", total=True)
    wait_until(lambda: counter(nodes[1], "purged_total") == N_DEVICES * N_COMMANDS, 60)
    second.send("withdraw", filter="jobs/second", total=True)
    wait_until(lambda: counter(nodes[1], "purged_total") == N_DEVICES * (N_COMMANDS + 1), 60)
    time.sleep(PATIENCE_S + 2)
    for link in links:
        link.pace = lambda: 1 << 16
    wait_until(lambda: book.read() or len(book.receipts) == N_DEVICES * (N_COMMANDS + 1), 180, book.count)
    for operator, n in (first, N_COMMANDS), (second, 1):
        assert [(line["type"], line.get("withdrawn")) for line in operator.rest()] == [("withdrawn", N_DEVICES * n)]


run(given)
