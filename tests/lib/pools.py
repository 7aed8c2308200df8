# SPDX-License-Identifier: Apache-2.0
"""pools.py - members of a shared group that work on numbered jobs"""
import select

from lib import packet as p
from lib.control import ask
from lib.mqtt import Closed
from lib.wait import wait_until

POOL = "$share/g/jobs/#"


class Worker:
    def __init__(self, node, name, window=4, expiry=0, qos=1, filters=(POOL,), max_packet=None, **how):
        properties = {"session_expiry_interval": expiry, "receive_maximum": window}
        if max_packet is not None:
            properties["maximum_packet_size"] = max_packet
        self.client = node.client(name, clean=False, timeout=60, **how, properties=properties)
        self.jobs, self.topics, self.unfinished = [], [], []
        if not how.get("session_present"):
            self.client.subscribe(*filters, qos=qos)
            self.read_until(p.SUBACK)

    def read_until(self, kind):
        while (packet := self.client.receive(60)).type != kind:
            if packet.type == p.PUBREL:
                self.client.ack(p.PUBCOMP, packet.id)
                continue
            if packet.type == p.DISCONNECT:
                raise Closed("DISCONNECT 0x%02x" % packet.reason)
            self.jobs.append(int(packet.payload))
            self.topics.append(packet.topic)
            self.unfinished.append(packet)

    def read(self):
        """Takes what has come, and acknowledges nothing. Returns the number of all its jobs."""
        self.client.send(p.PINGREQ_BYTES)
        self.read_until(p.PINGRESP)
        return len(self.jobs)

    def work(self):
        for packet in self.unfinished:
            if packet.qos:
                self.client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
        self.unfinished = []
        return self.read()


def publish_jobs(client, numbers, qos=1, topic="jobs/a", size=0, **how):
    numbers = list(numbers)
    for first in range(0, len(numbers), 20):
        ids = [client.publish(topic, (b"%d" % n).ljust(size), qos, **how) for n in numbers[first:first + 20]]
        for id in ids:
            assert client.expect(p.PUBACK if qos == 1 else p.PUBREC, 60, id=id).reason == 0
        if qos == 2:
            for id in ids:
                client.ack(p.PUBREL, id)
            for id in ids:
                client.expect(p.PUBCOMP, 60, id=id)


def all_jobs(workers):
    return sorted(job for worker in workers for job in worker.jobs)


def work_until(workers, condition):
    def is_done():
        while not condition():
            for worker in workers:
                worker.work()
            if not any(worker.unfinished or worker.client.unread for worker in workers) and \
                    not select.select([worker.client.socket for worker in workers], [], [], 0.05)[0]:
                return False
        return True
    wait_until(is_done, 60, lambda: "more jobs than %s" % [len(worker.jobs) for worker in workers])


def finish(workers, n):
    """They work until they have got `n` jobs in all. Returns these."""
    work_until(workers, lambda: sum(len(worker.jobs) for worker in workers) >= n)
    for worker in workers:
        worker.work()
    return all_jobs(workers)


def hold(workers, n):
    """Waits until each has got exactly `n` jobs."""
    wait_until(lambda: all([worker.read() == n for worker in workers]), 30, lambda: str([w.jobs for w in workers]))


class Mortal:
    """A worker that dies of the `fatal` jobs, and returns at the next of `nodes`. A `hasty` one dies on sight."""

    def __init__(self, nodes, fatal, name="w", persistent=False, hasty=False, qos=1, version=5):
        self.nodes, self.fatal, self.name, self.persistent, self.hasty = nodes, set(fatal), name, persistent, hasty
        self.qos, self.version, self.done, self.deaths = qos, version, [], []
        self.start()

    def start(self):
        n = len(self.deaths)
        how = {"properties": {"session_expiry_interval": 1000}} if self.persistent and self.version == 5 else {}
        self.client = self.nodes[n % len(self.nodes)].client(
            self.name if self.persistent else "%s-%d" % (self.name, n), version=self.version, clean=not self.persistent,
            session_present=self.persistent and n > 0, timeout=60, **how)
        self.client.subscribe(POOL, qos=self.qos)
        self.unfinished = []
        self.read_until(p.SUBACK)

    def read_until(self, kind):
        while (packet := self.client.receive(60)).type != kind:
            if packet.type == p.PUBREL:
                self.client.ack(p.PUBCOMP, packet.id)
            else:
                self.unfinished.append(packet)

    def read(self):
        self.client.send(p.PINGREQ_BYTES)
        self.read_until(p.PINGRESP)

    def work(self):
        self.read()
        while self.unfinished:
            seen = [int(packet.payload) for packet in self.unfinished[:None if self.hasty else 1]]
            if causes := [job for job in seen if job in self.fatal]:
                self.read()
                self.deaths.append(causes[0])
                self.client.drop()
                return self.start()
            self.done.append(seen[0])
            self.client.ack(p.PUBACK if self.qos == 1 else p.PUBREC, self.unfinished.pop(0).id)

    def work_until(self, condition):
        wait_until(lambda: self.work() or condition(), 90,
                   lambda: "more than %d jobs; deaths: %s" % (len(self.done), self.deaths))

    def finish(self, jobs):
        """Works until it has done exactly these, each once."""
        self.work_until(lambda: len(self.done) >= len(jobs))
        self.read()
        assert sorted(self.done) == sorted(jobs), self.done


def of_group(node, what, /, **how):
    return sum(line[what] for line in ask(node, "groups", **how) if "backlog" in line)


def count(node, what):
    return next(line["value"] for line in ask(node, "counters") if line["counter"] == "vibemq_group_%s_total" % what)


def count_letters(node, group=POOL):
    """The dead letters on all nodes."""
    return sum(line["letters"] for line in ask(node, "dead-letters") if line.get("of") == group)


def await_letters(node, n, seconds=60):
    wait_until(lambda: count_letters(node) == n, seconds, lambda: "%d in %s" % (n, ask(node, "dead-letters")))


def resend(node):
    lines = ask(node, "dead-letters-resend", of=POOL)
    assert all(line["type"] != "error" for line in lines), lines
