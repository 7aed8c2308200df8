# SPDX-License-Identifier: Apache-2.0
"""keyed_moves.py - a keyed group keeps its order when the node with its backlog stops or dies"""
import signal

from lib import cluster, dead_nodes
from lib.backlogs import backend, leave
from lib.checked import without_repetitions
from lib.control import ask
from lib.pools import publish_jobs, work_until
from lib.tap import config, run, test, within
from lib.wait import wait_until

ON_DISK = {"queue_memory": "1MiB"}
LARGE = 3000


def for_test(one):
    nodes = dead_nodes.Nodes(**{"on_disk": True, **one.config.get("cluster", {})})
    for node in nodes.nodes:
        node.settings.update(workers=4, drain_timeout="20s", limits={
            "groups": [{"name": "*", "strategy": one.config.get("strategy", "by_publisher")}],
            **one.config.get("limits", {})})
    return nodes


class Source:
    """One connection, which publishes numbered jobs to a topic of its own."""

    def __init__(self, node, n, size=0, qos=1):
        self.client, self.topic, self.size, self.n = node.client(node.name, timeout=60), "jobs/" + node.name, size, 0
        self.qos = qos
        self.send(n)

    def send(self, n):
        publish_jobs(self.client, range(self.n, self.n + n), self.qos, self.topic, self.size)
        self.n += n


def found_groups(nodes, n=4):
    """Each has one member, which is away. A node hands its queues to the others in turn, so both get some."""
    names = ["g%d" % i for i in range(n)]
    for name in names:
        leave(backend(nodes[1], name, filters=("$share/%s/jobs/#" % name,)))
    for other in nodes.without(nodes[1]):
        dead_nodes.await_known(nodes[1], other)
    return names


def come_back(node, names, n_jobs):
    members = [backend(node, name, session_present=True) for name in names]
    for member in members:
        work_until([member], lambda: len(member.jobs) >= n_jobs)
    return members


def await_on_disk(node, names):
    def count():
        return sum(line["type"] == "queue" and line["on_disk_bytes"] > 0
                   for line in ask(node, "queues", node=node.name))
    wait_until(lambda: count() == len(names), 60, "segments in each queue")


def stop(nodes):
    nodes[1].stop()


def kill(nodes):
    nodes.crash(nodes[1])


def await_handover(nodes):
    cluster.await_map(nodes[2], lambda map: map.is_served_by(nodes.without(nodes[1])))


def check(members, *sources, may_repeat=False):
    """A crash may repeat jobs with QoS 1. Their first deliveries are still in order."""
    n_jobs = sum(source.n for source in sources)
    work_until(members, lambda: all(len(set(zip(one.jobs, one.topics))) >= n_jobs for one in members))
    jumps = {}
    for i, member in enumerate(members):
        member.work()
        for source in sources:
            got = [job for job, topic in zip(member.jobs, member.topics) if topic == source.topic]
            if (without_repetitions(got) if may_repeat else got) != list(range(source.n)):
                jumps[i, source.topic] = [pair for pair in zip([-1] + got, got) if pair[1] != pair[0] + 1]
    assert not jumps, jumps


def find_link(nodes, sender, receiver):
    """A large message shows which connection through the receiver's proxy is that of the sender."""
    client = receiver.client("")
    client.subscribed("large")
    dead_nodes.await_known(receiver, sender)
    sender.client("").publish("large", bytes(500000))
    client.receive(60)
    client.disconnect()
    return max(nodes.proxies[receiver.i].connections, key=lambda one: one.taken)


def move_backlog(nodes, end, size=0, qos=1):
    names = found_groups(nodes)
    source = Source(nodes[1], 1500 if size == 0 else 800, size, qos)
    members = come_back(nodes[2], names, 1)     # their node gets more jobs in advance than they take
    if size > 0:
        await_on_disk(nodes[1], names)
    others = [Source(nodes[i], 20) for i in (2, 3)]
    end(nodes)
    for one in others:
        one.send(20)
    await_handover(nodes)
    for one in others:
        one.send(20)
    check(members, source, *others, may_repeat=end is kill and qos == 1)


@test
@within(180)
def the_jobs_of_a_publisher_keep_their_order_in_a_stop(nodes):
    move_backlog(nodes, stop)


@test
@within(180)
@config(strategy="by_topic", cluster={"on_disk": False})
def the_jobs_of_a_topic_keep_their_order_in_a_failover_without_disks(nodes):
    move_backlog(nodes, kill)


@test
@within(180)
@config(strategy="by_topic", limits=ON_DISK)
def segments_keep_their_place_in_a_stop(nodes):
    move_backlog(nodes, stop, LARGE)


@test
@within(180)
@config(limits=ON_DISK)
def segments_keep_their_place_in_a_failover(nodes):
    move_backlog(nodes, kill, LARGE, qos=2)


@test
@within(180)
@config(limits=ON_DISK)
def segments_follow_the_whole_queue_of_a_node_that_has_segments_too(nodes):
    names = found_groups(nodes, 2)
    sources = [Source(node, 600, LARGE) for node in nodes.nodes]
    members = come_back(nodes[2], names, 100)
    for node in nodes.nodes:
        await_on_disk(node, names)
    stop(nodes)
    for one in sources[1:]:
        one.send(300)
    check(members, *sources)


@test
@within(180)
@config(limits=ON_DISK)
def a_merged_queue_keeps_its_order_in_the_next_failover(nodes):
    names = found_groups(nodes, 2)
    source = Source(nodes[1], 800, LARGE, qos=2)
    members = come_back(nodes[2], names, 100)
    await_on_disk(nodes[1], names)
    stop(nodes)
    nodes[1].start()
    cluster.await_whole(nodes.nodes)
    nodes.crash(nodes[3])
    check(members, source)


def move_twice(nodes, end):
    """The first move leaves jobs in memory between two runs of segments, and newer jobs go to disk behind them."""
    names = found_groups(nodes, 2)
    sources = [Source(node, 400, LARGE, qos=2) for node in nodes.nodes]
    for node in nodes.nodes:
        await_on_disk(node, names)
    for one in sources:
        one.send(5)
    stop(nodes)
    for one in sources[1:]:
        one.send(400)
    nodes[1].start()
    cluster.await_whole(nodes.nodes)
    end(nodes[3])
    check(come_back(nodes[2], names, 1), *sources)


@test
@within(180)
@config(limits=ON_DISK)
def jobs_between_segments_keep_their_place_in_the_next_stop(nodes):
    move_twice(nodes, lambda node: node.stop())


@test
@within(180)
@config(limits=ON_DISK)
def jobs_between_segments_keep_their_place_in_the_next_failover(nodes):
    move_twice(nodes, nodes.crash)


@test
@within(180)
@config(cluster={"behind_proxy": (2, 3), "ack_timeout": "10s"})
def a_backlog_does_not_overtake_the_jobs_in_a_slow_link(nodes):
    replica = dead_nodes.replica_of(nodes, nodes[1])
    (home,) = nodes.without(nodes[1], replica)
    members = [backend(home, "g%d" % i, filters=("$share/g%d/jobs/#" % i,)) for i in range(4)]
    dead_nodes.await_known(home, nodes[1])
    for i in range(8):      # their arrival shows that the hand-over has begun
        dead_nodes.leave_session(nodes[1], "sleeper%d" % i, 1)
    source = Source(nodes[1], 0)
    link = find_link(nodes, nodes[1], home)
    link.stop()
    source.send(200)
    nodes[1].signal(signal.SIGTERM)
    wait_until(lambda: any(line.get("client", "").startswith("sleeper") for line in replica.answer("clients")),
               60, "the hand-over")
    replica.await_idle()
    link.go_on()
    check(members, source)
    nodes[1].wait_exit()


run(given=for_test)
