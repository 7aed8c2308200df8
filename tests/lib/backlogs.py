# SPDX-License-Identifier: Apache-2.0
"""backlogs.py - numbered messages that wait in segments"""
import glob
import os

from lib import packet as p
from lib.pools import Worker, publish_jobs, work_until
from lib.wait import wait_until

SIZE = 8000     # of a payload: eight fill a block, and 260 a segment


def segments(node):
    return glob.glob(os.path.join(node.dir, "**", "segments", "[0-9a-f]" * 32 + ".seg"), recursive=True)


def await_segments(node, n):
    wait_until(lambda: len(segments(node)) >= n, 60, lambda: "%d segments, not %s" % (n, segments(node)))


def await_no_segments(*nodes):
    wait_until(lambda: not any(map(segments, nodes)), 90, lambda: "no segments, not %s" % list(map(segments, nodes)))


def backend(node, name="backend", window=20, filters=("jobs/#",), **how):
    """A persistent client. `jobs` has the numbers that it has got."""
    return Worker(node, name, window, expiry=3600, filters=filters, **how)


def leave(worker):
    """Its acknowledgements have been read when this returns."""
    worker.client.send(p.disconnect(5))
    worker.client.socket.settimeout(60)
    while worker.client.socket.recv(1 << 20):
        pass


def pile_up(node, numbers, qos=1, topic="jobs/a", size=SIZE):
    publish_jobs(node.client(timeout=60), numbers, qos, topic, size)


def pile_up_with(node, numbers, **how):
    source = node.client(timeout=60)
    for n in numbers:
        source.expect(p.PUBACK, 60, id=source.publish("jobs/a", (b"%d" % n).ljust(SIZE), 1, **how))


def drain(worker, last):
    """Acknowledges until it has got the message `last`. Returns the numbers of all that it has got."""
    work_until([worker], lambda: last in worker.jobs)
    worker.work()
    return worker.jobs
