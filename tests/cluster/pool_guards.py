# SPDX-License-Identifier: Apache-2.0
"""pool_guards.py - the queue of a shared group obeys the rights and limits of its members, on any node"""
import functools
import contextlib
import os

from lib import backlogs, cluster, packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.pair import Secured, await_filters
from lib.pools import POOL, Worker, finish, hold, publish_jobs
from lib.tap import config, run, test, within
from lib.users import PASSWORD, write, write_users
from lib.wait import wait_until

RIGHTS = {"clerk": "#", "small": "#", "north": "jobs/north", "south": "jobs/south", "device": "news",
          "guest": "news\ntopic deny jobs/#"}
SMALL = {"user": "small", "max_queued_messages": 10}


def write_acl(node, **changes):
    lines = ["user %s\ntopic read %s\n" % right for right in {**RIGHTS, **changes}.items()]
    return write(node, "acl", "topic #\ntopic $known/#\npattern read jobs/own/%c\n" + "".join(lines))


class Site:
    """Jobs are published at `a`. Without a cluster, `b` is the same broker."""

    def __init__(self, one):
        self.all = Secured(secured=True, n=2, copy=False) if one.config["clustered"] else Daemon({"workers": 3})
        self.nodes = getattr(self.all, "nodes", [self.all])
        self.a, self.b = self.nodes[0], self.nodes[-1]
        for node in self.nodes:
            with_control(node)
            node.settings["limits"] = {"durable_groups": False, **one.config["limits"]}
            node.settings.setdefault("plugins", []).extend([
                {"name": "auth", "users": write_users(node, *RIGHTS), "acl": write_acl(node), "allow_anonymous": True},
                {"name": "persist", "path": os.path.join(node.dir, "journal")}])

    def __enter__(self):
        self.all.__enter__()
        return self

    def __exit__(self, *what):
        return self.all.__exit__(*what)

    def settle(self):
        for node in self.nodes:
            await_filters(node, *(other for other in self.nodes if other is not node))

    def hire(self, user, node=None, name=None, **how):
        worker = Worker(node or self.b, name or user, username=user, password=PASSWORD, **how)
        self.settle()
        return worker

    def leave(self, user, node=None, expiry=1000, **how):
        self.hire(user, node, expiry=expiry, **how).client.drop()
        self.settle()

    def publish(self, topic, numbers, **how):
        source = self.a.client("")
        publish_jobs(source, numbers, topic="jobs/" + topic, **how)
        source.drop()

    def await_waiting(self, n):
        def count():
            return sum(line["messages"] for line in ask(self.a, "queues") if "queue" in line)
        self.settle()
        wait_until(lambda: count() == n, 20, lambda: "%d waiting jobs instead of %d" % (n, count()))

    def crash(self):
        for node in self.nodes:
            node.kill()
            node.start()
        if self.a is not self.b:
            cluster.await_mesh(self.nodes)
        self.settle()


def everywhere(clusters=(False, True), **limits):
    def register(function):
        for clustered in clusters:
            one = functools.partial(function)
            one.__name__ = function.__name__ + "_in_a_cluster" * clustered
            test(within(120)(config(clustered=clustered, limits=limits)(one)))
    return register


def alone(**limits):
    return everywhere([False], **limits)


def unsubscribe(worker):
    worker.client.unsubscribe(POOL)
    worker.read_until(p.UNSUBACK)


def expect_jobs(worker, numbers):
    finish([worker], len(numbers))
    assert worker.jobs == list(numbers), worker.jobs


# ---- rights ----

@everywhere()
def a_job_waits_in_order_for_a_member_that_may_read_it_while_others_work(site):
    site.leave("clerk", site.a)
    site.publish("south", range(50))
    site.publish("north", range(100, 120))
    north = site.hire("north")
    site.publish("south", range(50, 100))
    site.publish("north", range(120, 140))
    expect_jobs(north, range(100, 140))
    expect_jobs(site.hire("clerk", site.a, expiry=1000, session_present=1), range(100))


@everywhere()
def a_member_whose_rights_shrink_leaves_the_backlog_alone(site):
    site.leave("clerk")
    site.leave("small", site.a)
    site.publish("south", range(50))
    site.publish("north", [50])
    for node in site.nodes:
        write_acl(node, small="jobs/north")
        node.reload()
    expect_jobs(site.hire("small", site.a, expiry=1000, session_present=1), [50])
    expect_jobs(site.hire("clerk", expiry=1000, session_present=1), range(50))


@everywhere(groups=[{"name": "g", "strategy": "by_publisher"}])
def a_member_that_hangs_holds_up_no_member_with_other_rights(site):
    north, south = site.hire("north"), site.hire("south")
    site.publish("south", range(100))
    site.publish("north", range(100, 200))
    expect_jobs(north, range(100, 200))
    hold([south], 4)
    expect_jobs(south, range(100))


@alone()
def each_of_many_members_gets_what_only_it_may_read(site):
    workers = [site.hire("device", name="w%d" % i) for i in range(70)]
    for i in range(70):
        site.publish("own/w%d" % i, [i])
    for i, worker in enumerate(workers):
        expect_jobs(worker, [i])


@everywhere(max_queued_messages=20)
def jobs_that_no_member_may_read_take_no_room(site):
    site.leave("north")
    site.publish("south", range(100))
    site.publish("north", [100])
    site.await_waiting(1)
    expect_jobs(site.hire("north", expiry=1000, session_present=1), [100])


@alone(max_queued_messages=5)
def a_queue_that_is_full_of_jobs_for_others_does_not_stop_a_member(site):
    site.leave("south")
    north = site.hire("north")
    site.publish("south", range(30))
    site.publish("north", range(30, 42))
    expect_jobs(north, range(30, 42))


@everywhere()
def a_backlog_outlasts_a_moment_in_which_no_member_may_read_it(site):
    clerk, north = site.hire("clerk"), site.hire("north")
    with contextlib.ExitStack() as stack:
        if site.b is not site.a:    # so the first jobs are still under way when their member leaves
            site.b.freeze()
            stack.callback(site.b.thaw)
        site.publish("south", range(100))
        site.a.await_deliveries()
        clerk.client.unsubscribe(POOL)
    clerk.read_until(p.UNSUBACK)
    wait_until(lambda: any(node.logged("no member of group=.* may read") for node in site.nodes), 20, "the warning")
    clerk.client.subscribe(POOL, qos=1)
    clerk.read_until(p.SUBACK)
    assert finish([clerk], 100) == list(range(100)) and north.read() == 0


@alone()
def a_member_that_has_skipped_a_long_backlog_is_not_set_back_by_others(site):
    site.leave("south")
    north = site.hire("north")
    site.publish("south", range(300), size=100000)
    site.leave("guest")
    site.a.reload()
    site.publish("north", [1000])
    expect_jobs(north, [1000])


@alone()
def members_skip_jobs_in_segments_as_far_as_memory_allows(site):
    site.leave("clerk")
    site.publish("south", range(20), size=100000)
    site.publish("north", [1000])
    site.publish("south", range(20, 200), size=100000)
    site.publish("north", [1001])
    site.publish("south", range(200, 240), size=100000)
    backlogs.await_segments(site.a, 5)
    wait_until(lambda: ask(site.a, "queues")[0]["on_disk_bytes"] > 21000000, 20, "the segments")
    north = site.hire("north")
    wait_until(lambda: site.a.logged("wait behind [0-9]+ messages that they may not read"), 20, "the warning")
    expect_jobs(north, [1000])
    clerk = site.hire("clerk", expiry=1000, session_present=1)
    assert finish([north, clerk], 242) == [*range(240), 1000, 1001]
    assert [job for job in clerk.jobs if job < 1000] == list(range(240))


@everywhere(durable_groups=True)
def a_client_that_may_not_read_its_jobs_can_neither_end_nor_empty_a_durable_group(site):
    site.leave("clerk", expiry=0)
    site.publish("south", range(50))
    site.crash()
    for node in site.nodes:
        for user in "guest", "north":
            worker = site.hire(user, node)
            unsubscribe(worker)
            worker.client.drop()
    site.publish("south", range(50, 60))
    expect_jobs(site.hire("clerk", name="another pod"), range(60))


@alone(durable_groups=True)
def a_durable_group_of_one_narrow_user_keeps_only_its_jobs_also_after_it_unsubscribes(site):
    site.leave("north", expiry=0)
    site.publish("south", range(10))
    site.publish("north", [10])
    site.await_waiting(1)
    worker = site.hire("north", name="another pod")
    expect_jobs(worker, [10])
    unsubscribe(worker)
    site.settle()
    site.publish("south", range(10))
    site.publish("north", [11])
    site.await_waiting(1)


@everywhere(durable_groups=True)
def a_durable_group_outlasts_the_unsubscribe_of_its_last_member_until_it_is_kicked(site):
    worker = site.hire("clerk")
    unsubscribe(worker)
    worker.client.drop()
    site.settle()
    site.publish("a", range(10))
    site.crash()
    site.publish("a", range(10, 20))
    worker = site.hire("clerk", site.a, name="another pod")
    assert finish([worker], 20) == list(range(20))
    unsubscribe(worker)
    site.settle()
    site.publish("a", [20])
    site.await_waiting(1)
    assert not any("error" in line for line in ask(site.a, "kick", client=POOL, end_session=True))
    site.settle()
    assert site.a.client("").published("jobs/a", b"21", 1).reason == 0x10
    site.await_waiting(0)


@alone(durable_groups=True)
def a_durable_group_keeps_everything_while_its_workers_change_their_user(site):
    site.leave("small", expiry=0)
    write_users(site.a, "clerk")
    site.a.reload()
    site.publish("a", range(10))
    expect_jobs(site.hire("clerk"), range(10))


@alone(durable_groups=True)
def a_durable_group_remembers_a_user_of_which_only_one_member_has_unsubscribed(site):
    site.leave("north", expiry=0)
    site.hire("clerk", name="stays")
    unsubscribe(site.hire("clerk", name="goes"))
    site.settle()
    site.publish("north", [0])      # its acknowledgement waits for the journal
    site.crash()
    site.publish("south", [1])
    expect_jobs(site.hire("clerk"), [0, 1])


# ---- limits ----

@alone(clients=[{"client_id": "$share/*", "max_inflight": 5}, {**SMALL, "drop_policy": "oldest"}])
def a_group_whose_rule_has_no_size_has_the_size_and_policy_of_its_member(site):
    site.leave("small")
    site.publish("a", range(60))
    site.await_waiting(10)
    expect_jobs(site.hire("small", expiry=1000, session_present=1), range(50, 60))


@everywhere(clients=[SMALL])
def a_group_has_the_highest_limits_of_its_members(site):
    site.leave("small")
    site.leave("guest", site.a)
    site.publish("a", range(60))
    site.await_waiting(10)
    clerk = site.hire("clerk", site.a, expiry=1000)
    hold([clerk], 4)
    site.publish("a", range(60))
    site.await_waiting(70 - 4)      # the clerk has taken its window


@everywhere(clients=[SMALL], durable_groups=True)
def a_durable_group_remembers_the_limits_of_its_members(site):
    site.leave("small", expiry=0)
    site.publish("a", [0])
    site.crash()
    site.publish("a", range(60))
    site.await_waiting(10)


@everywhere()
def a_reload_gives_a_group_the_new_limits_of_its_members(site):
    site.leave("small")
    for node in site.nodes:
        node.reload(limits={"clients": [SMALL]})
    site.settle()
    site.publish("a", range(60))
    site.await_waiting(10)


@alone(max_queued_messages=20, clients=[SMALL, {"client_id": "$share/g/*", "max_queued_messages": 50},
                                        {"client_id": "$export/*", "max_queued_messages": 50}])
def no_name_gets_a_client_the_limits_of_a_group_or_an_export(site):
    site.leave("small")
    for name in "$share/g/x", "$export/x":
        site.leave("clerk", name=name, filters=["jobs/#"])
    site.publish("a", range(60))
    site.await_waiting(10 + 20 + 20)


# ---- the only member unsubscribes, and subscribes again ----

def resubscribe(site, n, name, size=0):
    site.leave("clerk", name=name)
    site.publish("a", range(n), size=size)
    worker = Worker(site.b, name, 20, 1000, username="clerk", password=PASSWORD, session_present=1)
    unsubscribe(worker)
    worker.client.subscribe(POOL, qos=1)
    worker.read_until(p.SUBACK)
    assert finish([worker], n) == list(range(n))
    unsubscribe(worker)


@everywhere()
def a_backlog_outlasts_a_new_subscription(site):
    for i in range(12):
        resubscribe(site, 100, "w%d" % i)


@alone(max_queued_messages=10, clients=[{"client_id": "$share/g/*", "max_queued_messages": 500}])
def a_backlog_that_exceeds_the_limits_of_the_member_outlasts_a_new_subscription(site):
    resubscribe(site, 100, "in memory")
    resubscribe(site, 120, "in segments", 100000)


run(Site)
