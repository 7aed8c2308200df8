# SPDX-License-Identifier: Apache-2.0
"""pools.py - members of a shared group that work on numbered jobs"""
import select

from lib import packet as p
from lib.control import ask
from lib.wait import wait_until

POOL = "$share/g/jobs/#"


class Worker:
    def __init__(self, node, name, window=4, expiry=0, qos=1, filters=(POOL,), **how):
        self.client = node.client(name, clean=False, timeout=60, **how,
                                  properties={"session_expiry_interval": expiry, "receive_maximum": window})
        self.jobs, self.topics, self.unfinished = [], [], []
        if not how.get("session_present"):
            self.client.subscribe(*filters, qos=qos)
            self.read_until(p.SUBACK)

    def read_until(self, kind):
        while (packet := self.client.receive(60)).type != kind:
            if packet.type == p.PUBREL:
                self.client.ack(p.PUBCOMP, packet.id)
                continue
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


def publish_jobs(client, numbers, qos=1, topic="jobs/a", size=0):
    numbers = list(numbers)
    for first in range(0, len(numbers), 20):
        ids = [client.publish(topic, (b"%d" % n).ljust(size), qos) for n in numbers[first:first + 20]]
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
            if not any(worker.unfinished for worker in workers) and \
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


def of_group(node, what):
    return sum(line[what] for line in ask(node, "groups") if "backlog" in line)
