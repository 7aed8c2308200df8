# SPDX-License-Identifier: Apache-2.0
"""keyed.py - devices that publish numbered jobs to a keyed group and change their nodes, and checks of the order"""
import collections

from lib.checked import without_repetitions
from lib.dead_nodes import Nodes
from lib.pair import await_filters
from lib.pools import Worker, publish_jobs, work_until
from lib.wait import wait_until

ON_DISK = {"queue_memory": "1MiB"}
LARGE = 3000
BOUNDS, WAIVED = "vibemq_cluster_bounds_sent_total", "vibemq_group_order_waived_total"

Origin = collections.namedtuple("Origin", "key connection")


def make_nodes(strategy="by_topic", limits=(), **how):
    limits = {"groups": [{"name": "g", "strategy": strategy, "durable_groups": True}], **dict(limits)}
    return Nodes(**{"on_disk": True, **how}, settings={"limits": limits, "drain_timeout": "20s"})


def sum_counter(nodes, name):
    return sum(line.get("value", 0) for node in nodes for line in node.answer("counters", counter=name))


def await_on_disk(*nodes):
    def has_segments(node):
        return any(line.get("kind") == "group" and line["on_disk_bytes"] > 0 for line in node.answer("queues"))
    wait_until(lambda: all(map(has_segments, nodes)), 60, "segments in each queue")


def hire(nodes, node, name="worker", window=10, **how):
    """Returns a member that all nodes know."""
    worker = Worker(node, name, window, **how)
    await_filters(node, *nodes.without(node))
    return worker


class Devices:
    """Each key is a device with a topic of its own. Jobs are numbered in the order in which they are published."""

    def __init__(self, qos=1, size=0):
        self.qos, self.size, self.clients, self.origins = qos, size, {}, []

    def connect(self, node, key, **how):
        """The device keeps its connection if it is at that node already."""
        if key in self.clients and self.clients[key].daemon is not node:
            self.clients.pop(key).disconnect()
        if key not in self.clients:
            self.clients[key] = node.client("device-%s" % key, timeout=60, **how)
        return self.clients[key]

    def disconnect(self):
        while self.clients:
            self.clients.popitem()[1].disconnect()

    def number(self, key, n):
        self.origins += [Origin(key, self.clients[key])] * n
        return list(range(len(self.origins) - n, len(self.origins)))

    def send(self, node, key, n, retain=False):
        client, jobs = self.connect(node, key), self.number(key, n)
        publish_jobs(client, jobs, self.qos, "jobs/%s" % key, self.size, retain=retain)
        return jobs

    def roam(self, places, n, keys=range(6)):
        """Each device publishes `n` jobs at each of these nodes. Neighbours begin at different ones."""
        return [job for step in range(len(places)) for i, key in enumerate(keys)
                for job in self.send(places[(i + step) % len(places)], key, n)]

    def find_late(self, jobs, within):
        """The jobs that first came after a later one of the same "key" or "connection", each with that one."""
        newest, late = {}, []
        for job in without_repetitions(jobs):
            source = getattr(self.origins[job], within)
            newest[source] = max(job, newest.get(source, job))
            if job < newest[source]:
                late.append((job, newest[source]))
        return late

    def finish(self, workers, may_repeat=False):
        """The workers get all jobs. Those of one connection come in order, even if the group has waived its order."""
        await_jobs(workers, range(len(self.origins)))
        n_got = sum(worker.work() for worker in workers)
        assert may_repeat or n_got == len(self.origins), "%d jobs came twice" % (n_got - len(self.origins))
        for worker in workers:
            late = self.find_late(worker.jobs, "connection")
            assert not late, "%d jobs came after later ones of their connection: %s" % (len(late), late[:10])


def await_jobs(workers, jobs):
    wanted = set(jobs)

    def find_missing():
        return sorted(wanted.difference(*(one.jobs for one in workers)))
    try:
        work_until(workers, lambda: sum(len(one.jobs) for one in workers) >= len(wanted) and not find_missing())
    except AssertionError as error:
        raise AssertionError("%d jobs have not come: %s" % (len(find_missing()), find_missing()[:20])) from error
