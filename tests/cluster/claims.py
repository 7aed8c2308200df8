#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""claims.py - a connect costs other nodes almost nothing"""
from lib import packet as p
from lib.control import ask
from lib.dead_nodes import connect, find_session, for_test, leave_session, publish, take
from lib.tap import config, run, test, within
from lib.wait import wait_until

TAKEN_OVER = 0x8E


def count(node, name):
    return ask(node, "counters", counter=name, node=node.name)[0]["value"]


@test
@within(120)
@config(settings={"log": {"level": "debug"}})
def a_client_that_returns_asks_nobody_and_can_still_move(nodes):
    def return_unasked():
        before = nodes[1].log().count("client=c returns to its session: no peer is asked")
        connect(nodes[1], "c").disconnect()
        client = find_session(nodes[1], "c")
        return nodes[1].log().count("client=c returns to its session: no peer is asked") > before and client

    leave_session(nodes[1], "c", qos=2)
    older = wait_until(return_unasked, 60, "a connect without a claim")[0]
    find_session(nodes[2], "c").disconnect()
    older.expect_closed(TAKEN_OVER)
    publish(nodes[2], b"1")
    take(find_session(nodes[1], "c"), b"1")


@test
@within(120)
@config(n=2, on_disk=True)
def claims_come_in_batches_and_a_node_without_the_sessions_writes_nothing(nodes):
    def is_cheap():
        frames, written = (count(nodes[2], name) for name in names)
        nodes[1].freeze()       # so that it finds all clients at once
        try:
            clients = [nodes[1].open() for _ in range(100)]
            for i, client in enumerate(clients):
                client.connect("c%d" % i, clean=i % 2 == 0)
        finally:
            nodes[1].thaw()
        for client in clients:
            client.expect(p.CONNACK, 60, reason=0)
            client.disconnect()
        nodes[2].await_idle()
        seen.append((count(nodes[2], names[0]) - frames, count(nodes[2], names[1]) - written))
        return seen[-1][0] < len(clients) / 2 and seen[-1][1] == 0

    names, seen = ("vibemq_cluster_frames_received_total", "vibemq_persist_written_bytes_total"), []
    wait_until(is_cheap, 90, lambda: "few frames and no bytes: %s" % seen)     # a start writes, too


run(given=for_test)
