# SPDX-License-Identifier: Apache-2.0
"""keyed_order.py - while no node fails, the jobs of a key keep their order although clients change their nodes"""
import functools
import signal
import time

from lib import cluster, packet as p
from lib.backlogs import leave
from lib.control import ask
from lib.keyed import BOUNDS, LARGE, ON_DISK, Devices, await_jobs, await_on_disk, hire, make_nodes, sum_counter
from lib.mqtt import Closed
from lib.pair import await_filters
from lib.pools import Worker, finish, of_group
from lib.tap import diagnose, run, test, within
from lib.wait import TooLate, wait_until

ARRIVAL_S = 0.25    # how long a new member waits for the bounds of other nodes
ATTEMPTS = 4


def in_cluster(**how):
    """Registers a test. Members wait only briefly for a slow node, so a test that was too slow gets a new cluster."""
    def register(function):
        @functools.wraps(function)
        def repeat():
            for _ in range(ATTEMPTS):
                with make_nodes(**how) as nodes:
                    nodes.slowest_arrival_s = 0
                    try:
                        return function(nodes)
                    except TooLate as error:
                        diagnose(error)
            raise AssertionError("jobs were late in each attempt")
        return test(within(400)(repeat))
    return register


def arrive(nodes, node, name="worker", **how):
    """Connects a member during a backlog, and notes how long the nodes took to react."""
    started = time.monotonic()
    worker = Worker(node, name, 10, **how)
    for one in node, *nodes.without(node), node:
        one.await_idle()
    nodes.slowest_arrival_s = max(nodes.slowest_arrival_s, time.monotonic() - started)
    return worker


def count_waivers(nodes):
    """Reads the logs, because a restart resets the counter."""
    return sum(node.whole_log().count("out of order") for node in nodes.nodes)


def expect_order(nodes, devices, *workers, may_repeat=False, n_waived_before=0):
    await_jobs(workers, range(len(devices.origins)))
    late = [pair for worker in workers for pair in devices.find_late(worker.jobs, "key")]
    n_waived = count_waivers(nodes) - n_waived_before
    text = "%d of %d jobs were late: %s; the order was waived %d times, and an arrival took %.2f s" % (
        len(late), len(devices.origins), late[:10], n_waived, nodes.slowest_arrival_s)
    if n_waived or (late and nodes.slowest_arrival_s > ARRIVAL_S):
        raise TooLate(text)
    assert not late, text
    devices.finish(workers, may_repeat)


@in_cluster(strategy="by_publisher", on_disk=False)
def publishers_move_while_the_worker_is_away(nodes):
    leave(hire(nodes, nodes[1]))
    devices = Devices()
    devices.roam(nodes.nodes * 2, 20)
    expect_order(nodes, devices, arrive(nodes, nodes[2]))
    assert sum_counter(nodes.nodes, BOUNDS) > 0


@in_cluster(limits=ON_DISK)
def publishers_move_while_a_slow_worker_has_a_backlog_on_disk(nodes):
    worker, devices = hire(nodes, nodes[1], qos=2), Devices(qos=2, size=LARGE)
    for _ in range(8):
        devices.roam(nodes.nodes, 25, keys=range(3))
        worker.work()
    await_on_disk(*nodes.nodes)
    expect_order(nodes, devices, worker)


@in_cluster(strategy="by_publisher", n=5)
def publishers_move_among_five_nodes_with_several_slow_workers(nodes):
    workers, devices = [hire(nodes, nodes[i], "w%d" % n, window=4) for n, i in enumerate((1, 1, 3, 5))], Devices()
    for _ in range(2):
        devices.roam(nodes.nodes, 10, keys=range(16))
        for worker in workers:
            worker.work()
    expect_order(nodes, devices, *workers)
    n_keys = [len(set(worker.topics)) for worker in workers]
    assert sum(n_keys) == 16 and max(n_keys) < 16, n_keys


@in_cluster(copy=False)
def the_order_returns_when_a_frozen_node_has_caught_up(nodes):
    worker, devices = hire(nodes, nodes[1]), Devices()
    devices.send(nodes[3], 0, 300)
    newer = devices.send(nodes[2], 1, 50)
    nodes[3].freeze()
    await_jobs([worker], newer)
    nodes[3].thaw()
    devices.finish([worker])
    devices.disconnect()
    cluster.await_mesh(nodes.nodes)
    n_waived, devices, worker.jobs = count_waivers(nodes), Devices(), []
    devices.roam(nodes.nodes, 30)
    expect_order(nodes, devices, worker, n_waived_before=n_waived)


@in_cluster(strategy="by_publisher")
def retained_jobs_and_a_retained_will_stay_behind_older_jobs_of_their_publisher(nodes):
    leave(hire(nodes, nodes[1]))
    devices = Devices()
    for key, last in enumerate(nodes.nodes):
        for node in nodes.without(last):
            for retain in False, True, False:
                devices.send(node, key, 10, retain)
        will = b"%d" % (len(devices.origins) + 5)
        devices.connect(last, key, will=p.Will("jobs/%d" % key, will, qos=1, retain=True))
        devices.send(last, key, 5)
        devices.number(key, 1)
        devices.clients.pop(key).drop()
        wait_until(lambda: cluster.retained(last, "jobs/%d" % key) == will, 60, "the will")
    expect_order(nodes, devices, arrive(nodes, nodes[2]))


@in_cluster(strategy="by_publisher")
def qos_0_follows_the_jobs_that_its_publisher_has_left_at_another_node(nodes):
    worker, devices = hire(nodes, nodes[1]), Devices()
    devices.roam(nodes.nodes, 20)
    for key in range(6):
        client = devices.connect(nodes[1 + key % 3], key)
        client.published("jobs/%d" % key, b"%d" % devices.number(key, 1)[0])
    expect_order(nodes, devices, worker)


@in_cluster(strategy="prefer_local")
def the_only_member_of_a_group_without_keys_gets_the_oldest_jobs_first(nodes):
    leave(hire(nodes, nodes[1]))
    devices = Devices()
    devices.roam(nodes.nodes * 2, 20)
    expect_order(nodes, devices, arrive(nodes, nodes[2]))


@in_cluster(strategy="round_robin")
def the_backlog_of_several_members_is_merged_for_the_one_that_returns(nodes):
    workers, devices = [hire(nodes, nodes[i], "w%d" % i) for i in (1, 2)], Devices()
    devices.roam(nodes.nodes, 20)
    for worker in workers:
        worker.client.drop()
    for node in nodes[1], nodes[2]:
        await_filters(node, *nodes.without(node))
    expect_order(nodes, devices, arrive(nodes, nodes[3]), may_repeat=True)


@in_cluster(strategy="prefer_local", copy=False)
def several_members_of_a_group_without_keys_wait_for_no_node(nodes):
    workers, devices = [hire(nodes, nodes[1], "first")], Devices()
    devices.send(nodes[3], 0, 300)
    newer = devices.send(nodes[1], 1, 50)
    workers.append(hire(nodes, nodes[1], "second"))
    nodes[3].freeze()
    await_jobs(workers, newer)
    assert count_waivers(nodes) == 0
    nodes[3].thaw()
    await_jobs(workers, range(350))


def restart_each_node(nodes, expiry):
    """The worker always goes to the node that restarts next. Only the first node is drained before it stops."""
    worker, devices = hire(nodes, nodes[1], expiry=expiry), Devices()

    def step(places):
        nonlocal worker
        devices.roam(places, 2, keys=range(3))
        try:
            worker.work()
        except (Closed, ConnectionError):
            done, worker = worker.jobs, arrive(nodes, places[0], expiry=expiry, session_present=expiry > 0)
            worker.jobs[:0] = done

    for i, node in enumerate(nodes.nodes):
        others = nodes.nodes[i + 1:] + nodes.nodes[:i]
        devices.roam(nodes.nodes, 20, keys=range(3))
        devices.disconnect()
        if i == 0:
            ask(node, "drain")
            wait_until(lambda: step(others) or worker.client.daemon is not node, 60, "the move of the worker")
        assert of_group(node, "backlog") > 0
        node.signal(signal.SIGTERM)
        wait_until(lambda: step(others) or not node.is_running(), 60, "the stop")
        assert node.wait_exit() == 0
        finish([worker], len(worker.jobs) + 50)
        node.start()
        cluster.await_whole(nodes.nodes)
    expect_order(nodes, devices, worker, may_repeat=True)


@in_cluster()
def a_rolling_restart_keeps_the_order_for_a_worker_with_a_clean_session(nodes):
    restart_each_node(nodes, expiry=0)


@in_cluster(strategy="by_publisher")
def a_rolling_restart_keeps_the_order_for_a_worker_with_a_persistent_session(nodes):
    restart_each_node(nodes, expiry=1000)


@in_cluster(limits=ON_DISK)
def stamps_outlast_a_restart_of_all_nodes_in_queues_and_segments(nodes):
    leave(hire(nodes, nodes[1], expiry=1000))
    devices = Devices(size=LARGE)
    devices.roam(nodes.nodes * 2, 40)
    await_on_disk(*nodes.nodes)
    devices.roam(nodes.nodes, 2)
    devices.disconnect()
    cluster.stop_together(*nodes.nodes)
    cluster.start_together(*nodes.nodes)
    cluster.await_whole(nodes.nodes)
    devices.roam(nodes.nodes, 2)
    expect_order(nodes, devices, arrive(nodes, nodes[1], expiry=1000, session_present=True))


@in_cluster(copy=False)
def stamps_outlast_a_restart_of_all_nodes_in_spools(nodes):
    def count_spooled(node):
        return sum(line["unacknowledged"] for line in node.answer("peers"))

    hire(nodes, nodes[3], expiry=1000)
    senders, devices = nodes.without(nodes[3]), Devices()
    clients = [node.client() for node in senders]
    nodes[3].freeze()
    for client in clients * 10:     # a new connection would wait for the frozen node
        devices.clients[0] = client
        devices.send(client.daemon, 0, 3)
    wait_until(lambda: all(map(count_spooled, senders)), 60, "jobs in both spools")
    nodes.crash(*nodes.nodes)
    cluster.start_together(*nodes.nodes)
    cluster.await_mesh(nodes.nodes)
    wait_until(lambda: not any(map(count_spooled, senders)), 60, "empty spools")
    expect_order(nodes, devices, arrive(nodes, nodes[3], expiry=1000, session_present=True), may_repeat=True)


run()
