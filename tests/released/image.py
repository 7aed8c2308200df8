#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""image.py - the image vibemq:mosquitto finds the volumes that it has written in a release"""
import contextlib
import os
import pathlib
import random
import tempfile

from contrib.mosquitto_container import DATABASE, PERSISTENCE, QUEUED, SECRET, Container, database, take_queue
from lib.tap import run
from released.archives import restore
from released.releases import for_releases


@contextlib.contextmanager
def containers(root, names):
    """Starts the nodes with these names on one volume, or else a single broker. Yields the last one."""
    with contextlib.ExitStack() as stack:
        boxes = [stack.enter_context(Container(root)).configure(*PERSISTENCE) for _ in range(len(names) or 1)]
        for box, name in zip(boxes, names):
            box.environment.update(VIBEMQ_CLUSTER_NODES=",".join(names), VIBEMQ_CLUSTER_NODE=name,
                                   VIBEMQ_CLUSTER_SECRET=SECRET, VIBEMQ__PLUGINS__CLUSTER__GOSSIP_INTERVAL="100ms")
        for box in boxes:
            box.spawn()
        for box in boxes:
            box.await_log("broker: ready", 60)
        yield boxes[-1]
        for box in boxes:
            box.process.terminate()
        assert [box.process.wait() for box in boxes] == [0] * len(boxes)


def write_image(folder):
    """A node's folder is named after its address, so each release gets loopback addresses of its own."""
    network = "127.%d.%d." % (random.randrange(1, 255), random.randrange(256))
    for volume, names in ("single", []), ("cluster", [network + host + ":17946" for host in "123"]):
        file = pathlib.Path(folder, volume, DATABASE)
        file.parent.mkdir(parents=True)
        file.write_bytes(database())
        with containers(os.path.join(folder, volume), names) as box:
            box.client("writer").published("queue", b"after the import", 1)


@for_releases("image.tar.xz")
def the_image_finds_its_data_and_imports_nothing_again(folder, release):
    restore(release, "image.tar.xz", folder, write_image)
    nodes = [lock.stem.removeprefix("node-") for lock in pathlib.Path(folder).rglob("node-*.lock")]
    assert len(nodes) == 3, nodes
    for volume, names in ("single", []), ("cluster", nodes):
        with containers(os.path.join(folder, volume), names) as box:
            take_queue(box, QUEUED + [b"after the import"])
            assert "mosquitto.db" not in box.log(), box.log()


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
