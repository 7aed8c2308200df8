#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""queue_commands.py - any node lists, shows and purges the queues of all"""
from lib.backlogs import backend, drain, leave, pile_up
from lib.control import ask, vibemqctl
from lib.dead_nodes import find_session, for_test
from lib.pools import POOL, Worker, of_group
from lib.tap import config, run, test, within
from lib.wait import wait_until


@test
@within(180)
@config(on_disk=True)
def queues_are_merged_and_a_purge_outlasts_a_failover(nodes):
    for node, n in zip(nodes.nodes, (2, 1, 3)):
        leave(backend(node, "at-" + node.name, filters=[node.name]))
        pile_up(node, range(n), topic=node.name)
        node.await_idle()
    rows = [row.split() for row in vibemqctl(nodes[2], "queues", "--count", "2").splitlines()]
    assert [row[:2] for row in rows[1:4]] == [["node3", "at-node3"], ["node1", "at-node1"], []], rows
    assert ask(nodes[2], "queues", count=1)[-1]["messages"] == 6
    assert [line["messages"] for line in ask(nodes[2], "queues", node="node1")] == [2, 2]
    assert [int(line["value"]) for line in ask(nodes[1], "queue-show", queue="at-node3", values=True)] == [0, 1, 2]
    assert [line["purged"] for line in ask(nodes[1], "queue-purge", queue="at-node3")] == [3]
    nodes.crash(nodes[3])
    find_session(nodes[1], "at-node3").socket.close()
    worker = backend(nodes[1], "at-node3", filters=[], session_present=1)
    ask(nodes[1], "publish", topic="node3", payload="9", qos=1)
    assert drain(worker, 9) == [9]


@test
@within(240)
@config(on_disk=True)
def sealed_messages_are_shown_and_purged_after_a_move(nodes):
    leave(backend(nodes[1]))
    pile_up(nodes[1], range(400))
    wait_until(lambda: ask(nodes[1], "queues")[0].get("on_disk_bytes"), 60)
    for node in nodes[2], nodes[3]:     # one of them has no copy
        worker = backend(node, window=1, session_present=1)
        wait_until(worker.read, 60)
        leave(worker)
        lines = ask(nodes[1], "queue-show", queue="backend", values=True, count=20)
        assert [int(line["value"]) for line in lines] == list(range(1, 21)) and lines[-1]["in_segment"]
    assert wait_until(lambda: ask(nodes[1], "queue-purge", queue="backend")[0].get("purged"), 60)[0] == 400
    assert ask(nodes[1], "queues")[0]["messages"] == 0


@test
@within(180)
@config(on_disk=True)
def a_group_ends_on_all_nodes_once_no_member_is_connected(nodes):
    for node in nodes.nodes:
        node.reload(limits={"durable_groups": True})
    leave(Worker(nodes[1], "gone"))
    leave(Worker(nodes[2], "away", expiry=3600))
    last = Worker(nodes[3], "last")
    assert {line["type"] for line in ask(nodes[1], "kick", client=POOL, end_session=True)} == {"error"}
    leave(last)
    for node in nodes.nodes:
        pile_up(node, range(5))
    wait_until(lambda: of_group(nodes[1], "backlog") == 15, 60)
    vibemqctl(nodes[2], "kick", POOL, "--end-session")
    wait_until(lambda: not ask(nodes[1], "groups"), 30, lambda: ask(nodes[1], "groups"))
    assert ask(nodes[1], "queues")[-1]["messages"] == 0


run(for_test)
