#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""deploys.py - a shared group keeps a member while clients are sent away, and the operator hears when it has none"""
import itertools
import select
import subprocess

from lib import packet as p
from lib.cluster import await_whole
from lib.control import ask, start_vibemqctl
from lib.dead_nodes import find_session, for_test
from lib.history import await_events, events
from lib.mqtt import Closed
from lib.pair import await_filters
from lib.pools import POOL, Worker, finish, publish_jobs
from lib.tap import config, run, test, within
from lib.wait import wait_until

JOBS_WHILE_AWAY = 10


def settle(nodes):
    for node in nodes.nodes:
        await_filters(node, *nodes.without(node))


class Pool:
    """Members with clean sessions. One that is disconnected misses some jobs, and then connects to `refuge`."""

    def __init__(self, nodes, homes, refuge):
        self.refuge, self.names, self.returns = refuge, itertools.count(), []
        self.members = [self.join(node) for node in homes]
        self.n_published, self.n_closed, self.done = 0, 0, set()
        settle(nodes)
        self.publisher = refuge.client("publisher")

    def join(self, node):
        member = node.client("member%d" % next(self.names), timeout=60)
        member.subscribe(POOL, qos=1)
        return member

    def work(self, member):
        try:
            while member.unread or select.select([member.socket], [], [], 0)[0]:
                if (packet := member.receive()).type == p.PUBLISH:
                    self.done.add(int(packet.payload))
                    member.ack(p.PUBACK, packet.id)
        except (Closed, ConnectionError):
            self.members.remove(member)
            self.returns.append(self.n_published + JOBS_WHILE_AWAY)
            self.n_closed += 1

    def step(self):
        assert self.publisher.published("jobs/a", b"%d" % self.n_published, 1).reason == 0, "the group has no member"
        self.n_published += 1
        for member in list(self.members):
            self.work(member)
        while self.returns and self.returns[0] <= self.n_published:
            self.returns.pop(0)
            self.members.append(self.join(self.refuge))

    def run_until(self, condition):
        """Then all members are connected, and have done every job."""
        wait_until(lambda: self.step() or (condition() and not self.returns), 90)

        def is_done():
            for member in list(self.members):
                self.work(member)
            return len(self.done) == self.n_published
        wait_until(is_done, 30, lambda: "the jobs %s" % (set(range(self.n_published)) - self.done))


@test
@within(180)
@config(settings={"workers": 1})
def a_pool_with_clean_sessions_loses_no_job_in_a_rebalance(nodes):
    pool = Pool(nodes, [nodes[1]] * 3, nodes[3])
    others = [nodes[1].client() for _ in range(3)] + [nodes[2].client() for _ in range(3)]
    with start_vibemqctl(nodes[1], "rebalance", "--wait", "120", stdout=subprocess.DEVNULL) as process:
        pool.run_until(lambda: process.poll() is not None)
    assert process.returncode == 0 and pool.n_closed == 2, (pool.n_closed, len(others))


@test
@within(180)
def a_pool_with_clean_sessions_loses_no_job_when_its_node_drains(nodes):
    pool = Pool(nodes, [nodes[1]] * 3, nodes[3])
    ask(nodes[1], "drain")
    pool.run_until(lambda: pool.n_closed == 3)


@test
@within(180)
def a_pool_with_clean_sessions_loses_no_job_when_all_its_nodes_drain_at_once(nodes):
    pool = Pool(nodes, [nodes[1], nodes[1], nodes[2]], nodes[3])
    for node in nodes[1], nodes[2]:
        ask(node, "drain")
    pool.run_until(lambda: pool.n_closed == 3)


@test
@within(120)
def a_drain_disconnects_the_only_member_of_a_group_in_the_end(nodes):
    member = nodes[1].client("member")
    member.subscribed(POOL, qos=1)
    ask(nodes[1], "drain", rate=1)
    member.expect_end(60)


# ---- the warning

WARNING = "has lost its last member"


def give_jobs(nodes, workers):
    settle(nodes)
    for node in nodes.nodes:
        publish_jobs(node.client(), range(2))
    finish(workers, 2 * len(nodes.nodes))


def who_warns(nodes):
    settle(nodes)
    return [node for node in nodes.nodes if node.logged(WARNING)]


@test
@within(120)
def only_the_node_of_the_last_member_warns_that_it_has_left(nodes):
    worker = Worker(nodes[2], "w")
    give_jobs(nodes, [worker])
    worker.client.drop()
    assert len(await_events(nodes[1], text=WARNING)) == 1
    assert who_warns(nodes) == [nodes[2]]


@test
@within(120)
def members_that_leave_two_nodes_at_once_are_missed_too(nodes):
    workers = [Worker(nodes[1], "a"), Worker(nodes[2], "b")]
    give_jobs(nodes, workers)
    for worker in workers:
        worker.client.socket.close()
    await_events(nodes[3], text=WARNING)
    settle(nodes)
    assert len(events(nodes[3], text=WARNING)) == 1


@test
@within(180)
def a_member_that_dies_with_its_node_is_missed(nodes):
    give_jobs(nodes, [Worker(nodes[2], "w")])
    nodes.crash(nodes[2])
    await_events(nodes[1], text=WARNING)


@test
@within(240)
@config(on_disk=True)
def a_persistent_member_is_not_missed_when_it_moves_or_its_node_stops_or_dies(nodes):
    give_jobs(nodes, [Worker(nodes[1], "w", expiry=1000)])
    give_jobs(nodes, [Worker(nodes[2], "w", expiry=1000, session_present=1)])
    nodes[2].stop()
    assert not nodes[2].logged(WARNING)
    nodes[2].start()
    await_whole(nodes.nodes)
    give_jobs(nodes, [Worker(nodes[3], "w", expiry=1000, session_present=1)])
    nodes.crash(nodes[3])
    find_session(nodes[1], "w")
    await_filters(nodes[1], nodes[2])
    assert not [node.name for node in nodes.nodes if node.logged(WARNING)]


run(given=for_test)
