#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""withdraw.py - a withdrawal that succeeds has reached all messages of a cluster, wherever they were"""
import concurrent.futures
import contextlib
import itertools
import threading
import time

from lib import packet as p
from lib.backlogs import await_no_segments, await_segments, backend, leave, pile_up
from lib.cluster import await_whole
from lib.control import Operator, ask, vibemqctl
from lib.dead_nodes import await_known, connect, find_session, for_test
from lib.pools import POOL, Worker, hold
from lib.tap import config, run, test, within
from lib.wait import wait_until
from lib.withdrawals import BAD, mix, summarize, take_rest, withdraw


def is_even(n):
    return n % 2 == 0


def has_failed(lines):
    assert all(line["code"] == "unavailable" for line in lines if line["type"] == "error"), lines
    return any(line["type"] == "error" for line in lines)


def withdraw_until_it_succeeds(node):
    """Returns the lines of that answer."""
    answers = []
    wait_until(lambda: answers.append(ask(node, "withdraw", filter=BAD)) or not has_failed(answers[-1]), 90,
               lambda: answers[-1])
    return answers[-1]


def come_back(node, name):
    find_session(node, name).socket.close()
    return backend(node, name, filters=[], session_present=1)


@contextlib.contextmanager
def meanwhile(step):
    """Repeats the step in another thread."""
    has_ended = threading.Event()

    def repeat():
        while not has_ended.is_set():
            step()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        thread = pool.submit(repeat)
        try:
            yield
        finally:
            has_ended.set()
        thread.result()


@test
@within(240)
def a_client_that_keeps_moving_fails_no_withdrawal_and_evades_no_purge(nodes):
    turns = itertools.cycle(nodes.nodes[1:])
    with meanwhile(lambda: connect(next(turns), "restless").socket.close()):
        wait_until(lambda: ask(nodes[1], "clients"), 60)
        for _ in range(5):
            assert not has_failed(ask(nodes[1], "withdraw", filter=BAD))
        for _ in range(300):
            assert ask(nodes[1], "queue-purge", queue="restless"), "it has neither found the session nor failed"
    wait_until(lambda: ask(nodes[1], "kick", client="restless", end_session=True)[0]["type"] == "kicked", 60)
    wait_until(lambda: ask(nodes[1], "queue-purge", queue="restless") == [], 5)


@test
@within(240)
@config(on_disk=True)
def any_node_withdraws_from_all_and_that_outlasts_a_failover(nodes):
    for node in nodes.nodes:
        leave(backend(node, "at-" + node.name))
    good = mix(nodes[1], range(700), is_even)
    await_segments(nodes[2], 1)
    lines = ask(nodes[3], "withdraw", filter=BAD)
    assert sorted((line["node"], line["queue"], line["withdrawn"]) for line in lines) == [
        (node.name, "at-" + node.name, 350) for node in nodes.nodes], lines
    nodes.crash(nodes[2])
    workers = [come_back(nodes[1], "at-" + node.name) for node in nodes.nodes]
    assert take_rest(nodes[1], *workers) == [good] * 3
    await_no_segments(nodes[1], nodes[3])


@test
@within(240)
@config(on_disk=True)
def a_node_without_a_disk_rewrites_the_segments_that_have_moved_to_it(nodes):
    diskless = nodes.add()
    diskless.settings["plugins"] = [diskless.options]
    diskless.start()
    await_whole(nodes.nodes)
    leave(backend(nodes[1]))
    good = mix(nodes[1], range(700), is_even)
    await_segments(nodes[1], 1)
    find_session(diskless, "backend").socket.close()
    withdraw_until_it_succeeds(nodes[2])
    assert [n for n in take_rest(nodes[1], come_back(nodes[1], "backend"))[0] if n > 40] == [n for n in good if n > 40]


@test
@within(240)
@config(on_disk=True, takeover=False)
def it_fails_while_a_node_is_dead_and_does_what_it_can(nodes):
    for node in nodes[1], nodes[3]:
        leave(backend(node, "at-" + node.name))
    good = mix(nodes[3], range(10), is_even, size=10)
    wait_until(lambda: ask(nodes[1], "queues")[-1]["messages"] == 20, 60)
    nodes.crash(nodes[3])
    wait_until(lambda: has_failed(ask(nodes[2], "withdraw", filter=BAD))
               and ask(nodes[1], "queues")[0]["messages"] == 5, 60)
    assert "node3" in vibemqctl(nodes[2], "withdraw", BAD, status=1)
    assert "there may be more: node3" in ask(nodes[2], "withdraw", filter=BAD, dry_run=True)[0]["warning"]
    nodes[3].start()
    await_whole(nodes.nodes)
    assert withdraw(nodes[2]) == {"at-node3": (5, 0)}
    assert take_rest(nodes[1], come_back(nodes[1], "at-node1"), come_back(nodes[1], "at-node3")) == [good] * 2


@test
@within(240)
@config(on_disk=True)
def the_first_success_during_a_failover_has_reached_the_sessions_of_the_dead_node(nodes):
    names = ["device%d" % n for n in range(20)]
    for name in names:
        leave(backend(nodes[3], name))
    good = mix(nodes[3], range(10), is_even, size=10)
    nodes.crash(nodes[3])
    withdraw_until_it_succeeds(nodes[1])
    assert take_rest(nodes[2], *(come_back(nodes[2], name) for name in names)) == [good] * len(names)


@test
@within(240)
@config(behind_proxy=(2,), copy=False)
def it_waits_for_the_messages_in_a_spool(nodes):
    leave(backend(nodes[2]))
    await_known(nodes[2], nodes[1])
    link, = (one for one in nodes.proxies[2].connections if not one.ended and is_from_first(nodes, one))
    link.stop()
    good = mix(nodes[1], range(300), is_even)
    operator = Operator(nodes[3])
    operator.send("withdraw", filter=BAD)
    time.sleep(0.5)     # a command that did not wait would end meanwhile
    link.go_on()
    if has_failed(operator.rest()):     # the machine has stood still
        withdraw(nodes[3])
    assert take_rest(nodes[1], backend(nodes[2], session_present=1)) == [good]


def is_from_first(nodes, link):
    """Whether node1 has dialled this link to node2."""
    before = link.taken
    listener = nodes[2].client("")
    listener.subscribed("probe")
    await_known(nodes[2], nodes[1])
    nodes[1].client("").published("probe", bytes(100000), 1)
    listener.expect(p.PUBLISH, 60)
    listener.drop()
    return link.taken - before > 100000


@test
@within(300)
@config(on_disk=True)
def sessions_that_keep_moving_are_not_missed(nodes):
    names, moves = ["device%d" % n for n in range(6)], itertools.count()

    def move_one():
        n = next(moves)
        client = connect(nodes.nodes[(n + n // len(names)) % 3], names[n % len(names)])
        client.socket.close()       # it acknowledges nothing
    for name in names:
        leave(backend(nodes[1], name))
    for _ in range(10):
        with meanwhile(move_one):
            pile_up(nodes[2], range(30), topic=BAD, size=10)
            lines = withdraw_until_it_succeeds(nodes[3])
        listed = {line["queue"] for line in lines if line["still_in_flight"]}
        wait_until(lambda: not any("address" in line for line in ask(nodes[1], "clients", client="device*")), 60)
        assert withdraw(nodes[1]).keys() <= listed, lines


@test
@within(300)
@config(on_disk=True)
def jobs_that_pass_between_groups_and_members_are_not_missed(nodes):
    for node in nodes.nodes:
        node.reload(limits={"durable_groups": True, "max_queued_messages": 0})
    member, visits = Worker(nodes[2], "member", window=8), itertools.count()
    good = mix(nodes[1], range(100), is_even, size=10)
    hold([member], 8)

    def fail_once():
        if (n := next(visits)) < 10:
            Worker(nodes.nodes[n % 3], "other%d" % n, window=8).client.socket.close()
        else:
            time.sleep(0.01)
    with meanwhile(fail_once):
        lines = ask(nodes[3], "withdraw", filter=BAD)
    assert summarize(lines)["member"] == (0, 4) and any(line["queue"] == POOL for line in lines), lines
    n_listed = sum(line["still_in_flight"] for line in lines)
    wait_until(lambda: member.work() and set(good) <= set(member.jobs), 120, lambda: member.jobs)
    done = [n for n in member.jobs if is_even(n)]
    assert len(done) <= n_listed, (done, lines)


run(for_test)
