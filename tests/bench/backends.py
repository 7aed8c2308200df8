# SPDX-License-Identifier: Apache-2.0
"""backends.py - whether three nodes with disks and replicas are one broker for requests and pools of workers"""
from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Iterator

from lib import packet as p
from lib.cluster import Node
from lib.daemon import die_with_parent
from lib.mqtt import Conversation
from lib.pair import Secured
from machine import describe

REQUESTS, ASKERS = 10000, 20
WORKERS, WINDOW, WORK_S = 8, 32, 1 / 600
OVERLOAD = 1.1      # times what the workers can take is published
STEP_S = 0.01


def next_message(client: Conversation) -> SimpleNamespace:
    while (packet := client.receive(60)).type != p.PUBLISH:
        pass
    return packet


def ask(nodes: list[Node], i: int) -> int:
    """Returns the replies that one asker misses. A second message follows each, so no timeout has to tell that."""
    asker, service, missed = nodes[i % 3].client(""), nodes[(i + 1) % 3].client(""), 0
    requests, done = ("%s/%s" % (kind, os.urandom(8).hex()) for kind in ("requests", "done"))
    asker.daemon = service.daemon = None        # unlike tests, they do not wait for an idle broker
    asker.subscribed(done)
    service.subscribed(requests)
    time.sleep(1)       # for releases whose SUBACK does not wait for other nodes
    for _ in range(REQUESTS // ASKERS):
        topic = "replies/" + os.urandom(8).hex()
        asker.subscribed(topic)
        asker.publish(requests, topic.encode())
        service.publish(next_message(service).payload.decode())
        service.publish(done)
        if next_message(asker).topic == topic:
            next_message(asker)
        else:
            missed += 1
        asker.unsubscribed(topic)
    return missed


def count_missed(nodes: list[Node]) -> int:
    with ThreadPoolExecutor(ASKERS) as pool:
        return sum(pool.map(lambda i: ask(nodes, i), range(ASKERS)))


@contextlib.contextmanager
def busy_loop() -> Iterator[None]:
    with subprocess.Popen([sys.executable, "-c", "while True: pass"], preexec_fn=die_with_parent) as process:
        try:
            yield
        finally:
            process.kill()


def work(client: Conversation, begin: float, end: float) -> tuple[float, float]:
    """Returns how many jobs it does in a second, and how many it would do if it never waited for one."""
    n, worked_s = 0, 0.0
    while (job := next_message(client)).topic != "end" and (now := time.monotonic()) < end:
        time.sleep(WORK_S)
        client.ack(p.PUBACK, job.id)
        if now >= begin:
            n, worked_s = n + 1, worked_s + time.monotonic() - now
    return n / (end - begin), n / worked_s if n else 1 / WORK_S


def measure_pool(nodes: list[Node], seconds: float) -> list[tuple[float, float]]:
    """All jobs are published at the first node, with QoS 1."""
    workers = [nodes[i % len(nodes)].client("worker %d" % i, properties={"receive_maximum": WINDOW})
               for i in range(WORKERS)]
    for worker in workers:
        worker.subscribed("$share/pool/jobs", "end", qos=1)
    source, n_sent = nodes[0].client("source", version=4), 0
    threading.Thread(target=discard, args=(source,), daemon=True).start()
    start = time.monotonic()
    end = start + 1 + seconds
    with ThreadPoolExecutor(WORKERS) as pool:
        results = [pool.submit(work, worker, end - seconds, end) for worker in workers]
        while (now := time.monotonic()) < end:
            n_due = int((now - start) * OVERLOAD * WORKERS / WORK_S)
            source.send(b"".join(p.publish(4, "jobs", bytes(64), 1, source.fresh_id()) for _ in range(n_sent, n_due)))
            n_sent = n_due
            time.sleep(STEP_S)
        source.publish("end")
    return [result.result() for result in results]


def discard(client: Conversation) -> None:
    with contextlib.suppress(OSError):
        while client.socket.recv(65536):
            pass


def main(has_requests: bool, has_pool: bool, seconds: float) -> None:
    cluster = Secured(secured=True, settings={"workers": "auto", "log": {"connections": False}})
    for node in cluster.nodes:
        node.settings["plugins"].insert(0, {"name": "persist", "path": os.path.join(node.dir, "journal")})
    print(describe())
    with cluster:
        if has_requests:
            print("%d requests across nodes: %d replies are missed" % (REQUESTS, count_missed(cluster.nodes)))
            with busy_loop():
                print("the same beside a busy loop: %d" % count_missed(cluster.nodes))
        if has_pool:
            done, possible = zip(*measure_pool(cluster.nodes, seconds))
            print("%d workers do %.0f jobs a second, %.0f %% of the sum of their rates; each %.0f to %.0f" % (
                WORKERS, sum(done), 100 * sum(done) / sum(possible), min(done), max(done)))
