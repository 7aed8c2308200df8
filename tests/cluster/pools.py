# SPDX-License-Identifier: Apache-2.0
"""pools.py - a shared group is one work queue for the members on all nodes"""
from lib import cluster, dead_nodes
from lib.pools import Worker, all_jobs, finish, hold, publish_jobs, work_until
from lib.tap import config, run, test, within
from lib.wait import wait_until


def for_test(one):
    ack_timeout = "10s" if "options" in one.config else "60s"      # a failover after a crash waits for it
    nodes = dead_nodes.Nodes(True, takeover_after="60s", ack_timeout=ack_timeout, **one.config.get("options", {}))
    for node in nodes.nodes:
        node.settings["limits"] = {"groups": [{"name": "g", "strategy": one.config.get("strategy", "prefer_local")}]}
        node.settings["limits"].update(one.config.get("limits", {}))
        node.settings["drain_timeout"] = "120s"
    return nodes


def await_news(nodes, node):
    """The others know the node's members: messages follow that news on its links."""
    for other in nodes.without(node):
        dead_nodes.await_known(other, node)


def hire(nodes, places, **how):
    workers = [Worker(nodes[i], "w%d" % n, **how) for n, i in enumerate(places)]
    for i in set(places):
        await_news(nodes, nodes[i])
    return workers


@test
@within(180)
def members_that_hang_on_any_node_hold_only_their_windows(nodes):
    *hung, healthy = hire(nodes, (1, 2, 3))
    publish_jobs(nodes[1].client("p"), range(300))
    hold([*hung, healthy], 4)
    finish([healthy], 292)
    hold(hung, 4)
    assert all_jobs([*hung, healthy]) == list(range(300))


@test
@within(180)
def a_backlog_is_shared_by_the_members_that_come_to_any_node(nodes):
    hire(nodes, [2], expiry=1000, qos=2)[0].client.drop()
    for i in range(3):
        publish_jobs(nodes.nodes[i].client("p%d" % i), range(i * 60, i * 60 + 60), 2)
    workers = [Worker(node, "new-" + node.name, qos=2) for node in nodes.nodes]
    hold(workers, 4)
    assert finish(workers, 180) == list(range(180))


@test
@within(180)
@config(options={"max_spool_messages": 200})
def a_backlog_that_exceeds_the_spool_reaches_its_only_member_in_order(nodes):
    worker, = hire(nodes, [2], window=50)
    publish_jobs(nodes[1].client("p"), range(1500))
    finish([worker], 1500)
    assert worker.jobs == list(range(1500))


def lose_the_node_with_the_backlog(nodes, end):
    workers = hire(nodes, (2, 3), window=20, qos=2, expiry=1000)
    publish_jobs(nodes[1].client("p"), range(600), 2)
    end(nodes[1])
    cluster.await_map(nodes[2], lambda map: map.is_served_by(nodes.nodes[1:]))
    assert finish(workers, 600) == list(range(600))


@test
@within(180)
@config(options={"max_spool_messages": 200})
def a_backlog_fails_over(nodes):
    lose_the_node_with_the_backlog(nodes, nodes.crash)


@test
@within(180)
@config(options={"max_spool_messages": 200})
def a_node_that_stops_hands_its_backlog_over(nodes):
    lose_the_node_with_the_backlog(nodes, lambda node: node.stop())


def replace_the_only_worker(nodes, n, end):
    worker, = hire(nodes, [1])
    publish_jobs(nodes[1].client("p"), range(n))
    hold([worker], 4)
    if end:
        end(nodes[1])
        cluster.await_map(nodes[2], lambda map: map.is_served_by(nodes.nodes[1:]))
    else:
        worker.client.drop()
    assert finish([Worker(nodes[3], "new")], n) == list(range(n))


@test
@within(180)
def the_window_of_the_last_member_waits_for_the_next_one(nodes):
    replace_the_only_worker(nodes, 4, None)


@test
@within(180)
def the_window_of_the_last_member_outlasts_a_stop_of_its_node(nodes):
    replace_the_only_worker(nodes, 4, lambda node: node.stop())


@test
@within(180)
@config(options={})
def the_window_of_the_last_member_outlasts_a_crash_of_its_node(nodes):
    replace_the_only_worker(nodes, 4, nodes.crash)


@test
@within(180)
def a_backlog_without_members_is_handed_over(nodes):
    replace_the_only_worker(nodes, 100, lambda node: node.stop())


@test
@within(180)
def a_hung_member_keeps_nothing_from_one_that_acknowledges_in_batches(nodes):
    batches = Worker(nodes[3], "batches", 1000)
    hung, = hire(nodes, [2], window=1)
    for i in range(2):
        publish_jobs(nodes.nodes[i].client("p%d" % i), range(i * 150, i * 150 + 150))
    hold([hung], 1)
    hold([batches], 299)


@test
@within(180)
def a_node_whose_member_hangs_gets_a_share_of_a_member_with_an_endless_backlog(nodes):
    hung, busy = hire(nodes, (1, 2))
    near = nodes[2].client("near")
    publish_jobs(near, range(100))
    hold([hung, busy], 4)
    publish_jobs(nodes[1].client("far"), range(60), topic="jobs/far")

    def has_all():
        publish_jobs(near, range(len(busy.unfinished)))
        busy.work()
        return busy.topics.count("jobs/far") == 60
    wait_until(has_all, 60, "the jobs of node1")


@test
@within(180)
@config(limits={"max_queued_bytes": "100KiB"})
def full_queues_lose_nothing_when_their_member_returns(nodes):
    hire(nodes, [3], expiry=1000)[0].client.drop()
    await_news(nodes, nodes[3])
    for i in range(3):
        publish_jobs(nodes.nodes[i].client("p%d" % i), range(i * 10, i * 10 + 10), size=10000)
    worker = Worker(nodes[3], "w0", expiry=1000, session_present=1)
    await_news(nodes, nodes[3])
    assert finish([worker], 30) == list(range(30))


@test
@within(180)
@config(strategy="by_topic")
def a_hung_member_holds_up_only_its_own_topics(nodes):
    hung, *others = hire(nodes, (1, 2, 3))
    for turn, i in enumerate((3, 2, 2, 1)):
        source = nodes[i].client("p%d" % i)
        for key in range(20):
            publish_jobs(source, [turn * 20 + key], topic="jobs/%d" % key)
        if turn == 0:
            finish([hung, *others], 20)
    assert len(hung.jobs) > 2
    assert finish(others, 80 - 4 * len(hung.jobs)) == [job for job in range(80) if job % 20 not in hung.jobs]


def count_shares(nodes):
    workers, source = hire(nodes, (1, 2, 2, 3), window=30), nodes[1].client("p")
    for job in range(24):
        publish_jobs(source, [job])
        work_until(workers, lambda: len(all_jobs(workers)) > job)
    return [len(worker.jobs) for worker in workers]


@test
@within(180)
def a_local_member_gets_everything_while_it_keeps_up(nodes):
    assert count_shares(nodes) == [24, 0, 0, 0]


@test
@within(180)
@config(strategy="round_robin")
def round_robin_takes_turns_across_all_nodes(nodes):
    assert count_shares(nodes) == [6, 6, 6, 6]


def check_keys(nodes, topic):
    """Each of 16 publishers sends from each node."""
    workers = hire(nodes, (1, 2, 2, 3))
    for turn, node in enumerate(nodes.nodes):
        for key in range(16):
            source = node.client("p%d" % key, timeout=60)
            publish_jobs(source, range(turn * 160 + key, turn * 160 + 160, 16), topic=topic(key))
            source.disconnect()
        finish(workers, turn * 160 + 160)
    for key in range(16):
        assert list(range(key, 480, 16)) in [[job for job in w.jobs if job % 16 == key] for w in workers], key
    assert all(worker.jobs for worker in workers)


@test
@within(180)
@config(strategy="by_topic")
def all_nodes_give_a_topic_to_the_same_member(nodes):
    check_keys(nodes, lambda key: "jobs/%d" % key)


@test
@within(180)
@config(strategy="by_publisher")
def all_nodes_give_a_publisher_to_the_same_member(nodes):
    check_keys(nodes, lambda key: "jobs/a")


run(given=for_test)
