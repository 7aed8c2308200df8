#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""unheard.py - a node acknowledges messages although it has not heard what the clients of a journal want

node3 is frozen and does not fail over. node4 joins meanwhile.
"""
from lib import cluster
from lib.dead_nodes import Nodes, await_known, connect, find_session, take
from lib.tap import config, run, test, within
from lib.wait import wait_until

IMPATIENT = {"join_timeout": "1s", "claim_timeout": "200ms"}
JOBS = [b"job %d" % i for i in range(5)]


def for_test(one):
    return Nodes(on_disk=True, **one.config)


def subscribe_and_leave(node, name, filter):
    client = connect(node, name)
    client.subscribed(filter, qos=2)
    client.disconnect()


def await_giving_up(node):
    wait_until(lambda: node.logged("has not told its subscriptions"), 60, node.log)


def join_beside_frozen_node3(nodes, **options):
    nodes[3].freeze()
    late = nodes.add(**IMPATIENT, **options).start()
    await_giving_up(late)
    assert late.keeps_all()
    return late


def publish_jobs(node, topic="jobs"):
    publisher = node.client("", timeout=60)
    for job in JOBS:
        publisher.published(topic, job, 2)


def expect_jobs(nodes, filter, topic="jobs", event=lambda late: None, before=lambda late: None):
    subscribe_and_leave(nodes[3], "worker", filter)
    late = join_beside_frozen_node3(nodes)
    cluster.await_hold(late, "none")
    before(late)
    publish_jobs(late, topic)
    event(late)
    nodes[3].thaw()
    cluster.await_whole([node for node in nodes.nodes if node.is_running()])
    assert take(find_session(nodes[3], "worker"), *JOBS) == JOBS


def fail_over(nodes, node):
    nodes.crash(node)
    cluster.await_map(nodes[1], lambda map: map.journal(node.name, "draining"))


@test
@within(180)
def a_group_gets_its_messages_however_late_it_is_told(nodes):
    expect_jobs(nodes, "$share/pool/jobs")


@test
@within(180)
def also_from_a_stand_in(nodes):
    expect_jobs(nodes, "$share/pool/jobs", event=lambda late: fail_over(nodes, late))


@test
@within(180)
def a_subscriber_gets_a_topic_with_a_dollar_sign(nodes):
    expect_jobs(nodes, "$work/jobs", "$work/jobs")


@test
@within(180)
def so_does_a_group(nodes):
    expect_jobs(nodes, "$share/pool/$work/jobs", "$work/jobs")


@test
@within(180)
def a_group_that_comes_and_goes_meanwhile_gets_nothing_twice(nodes):
    late = join_beside_frozen_node3(nodes)
    cluster.await_hold(late, "none")
    for node in (late, nodes[1], nodes[2]):
        worker = node.client("", timeout=60)
        worker.subscribed("$share/pool/jobs", qos=2)
        late.await_idle()
        if node is not late:
            await_known(late, node)     # a message from there has come behind its groups
        publish_jobs(late)
        assert take(worker, *JOBS) == JOBS
        worker.disconnect()
        node.await_idle()


@test
@within(180)
@config(n=2)
def a_node_that_restarts_does_not_trust_the_filters_that_it_knew(nodes):
    connect(nodes[2], "worker").disconnect()
    nodes[1].kill()
    subscribe_and_leave(nodes[2], "worker", "jobs")
    nodes[2].freeze()
    nodes[1].options.update(IMPATIENT)
    await_giving_up(nodes[1].start())
    publish_jobs(nodes[1])
    nodes[2].thaw()
    assert take(find_session(nodes[2], "worker"), *JOBS) == JOBS


@test
@within(180)
@config(n=2)
def a_stop_does_not_forget_which_groups_have_their_messages(nodes):
    subscribe_and_leave(nodes[2], "worker", "$share/pool/jobs")
    await_known(nodes[1], nodes[2])
    nodes[2].kill()
    nodes[1].options.update(IMPATIENT)
    nodes[1].kill()
    await_giving_up(nodes[1].start())
    publish_jobs(nodes[1])
    nodes[1].stop()
    cluster.start_together(*nodes.nodes)
    cluster.await_whole(nodes.nodes)
    assert take(find_session(nodes[2], "worker"), *JOBS) == JOBS


@test
@within(180)
@config(n=2, max_spool_messages=100)
def what_a_node_may_want_does_not_push_out_what_it_is_known_to_want(nodes):
    subscribe_and_leave(nodes[2], "worker", "jobs")
    await_known(nodes[2], nodes[1])
    nodes[2].kill()
    publish_jobs(nodes[1])
    nodes[1].kill()
    noise = nodes[1].start().client("")
    for _ in range(200):
        noise.published("noise", b"", 1)
    assert nodes[1].logged("its spool is a quarter full")
    assert take(find_session(nodes[2].start(), "worker"), *JOBS) == JOBS


@test
@within(180)
def a_stand_in_knows_the_groups_that_were_served_and_have_ended(nodes):
    late = join_beside_frozen_node3(nodes)
    cluster.await_hold(late, "none")
    first = late.client("", timeout=60)
    first.subscribed("$share/pool/jobs", qos=2)
    publish_jobs(late)
    take(first, *JOBS)
    first.disconnect()
    late.await_idle()
    publish_jobs(late, "other")     # so the replica has the end of the group
    fail_over(nodes, late)
    second = nodes[1].client("", timeout=60)
    second.subscribed("$share/pool/jobs", qos=2)
    nodes[3].thaw()
    cluster.await_whole(nodes.without(late))
    second.expect_quiet()


def come_and_go(node, group="$share/pool/jobs"):
    member = node.client("", timeout=60)
    member.subscribed(group, qos=2)
    member.disconnect()
    node.await_idle()


@test
@within(180)
def a_group_gets_what_is_published_after_its_known_members_have_left(nodes):
    expect_jobs(nodes, "$share/pool/jobs", before=come_and_go)


@test
@within(180)
def groups_that_have_ended_take_no_room(nodes):
    def make_noise(late):
        for i in range(30):
            come_and_go(late, "$share/pool%d/noise" % i)
        publisher = late.client("", timeout=60)
        for _ in range(30):
            publisher.published("noise", bytes(100000), 1)     # a copy for each group would exceed max_spool_bytes
    expect_jobs(nodes, "$share/pool/jobs", before=come_and_go, event=make_noise)


@test
@within(180)
def a_group_that_no_other_node_has_gets_nothing_from_before_its_member(nodes):
    late = join_beside_frozen_node3(nodes)
    cluster.await_hold(late, "none")
    publish_jobs(late)
    come_and_go(late)
    publish_jobs(late)
    member = late.client("", timeout=60)
    member.subscribed("$share/pool/jobs", qos=2)
    nodes[3].thaw()
    cluster.await_whole(nodes.nodes)
    cluster.await_settled(late)
    member.expect_quiet()


@test
@within(180)
def groups_get_more_than_a_spool_holds_in_several_steps(nodes):
    groups = ["$share/pool%d/jobs" % i for i in range(30)]
    worker = connect(nodes[3], "worker")
    worker.subscribed(*groups, qos=2)
    worker.disconnect()
    late = join_beside_frozen_node3(nodes, max_spool_messages=50)
    cluster.await_hold(late, "none")
    publish_jobs(late)
    member = late.client("", timeout=60)
    member.subscribed(*groups, qos=2)
    nodes[3].thaw()
    got = take(member, *JOBS * len(groups))
    for n in range(len(got)):   # each group has its own queue, and keeps the order in that
        counts = [got[:n].count(job) for job in JOBS]
        assert counts == sorted(counts, reverse=True), got
    cluster.await_whole(nodes.nodes)
    cluster.await_settled(late)


run(given=for_test)
