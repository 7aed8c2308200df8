#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""firmware.py - in simulated clusters, a broadcast to sleeping devices is on each disk once; see README.md"""
import glob
import math
import os
import random
import re
import subprocess

from lib.daemon import Daemon
from lib.tap import figure, run, test, within
from sim.story import RECOVERY, Story
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

BUDGET = 256 << 10          # limits.queue_memory
N_DEVICES, N_CHUNKS, CHUNK_BYTES = 36, 20, 70000
FIRMWARE = N_CHUNKS * CHUNK_BYTES
ROOM = 8 * FIRMWARE         # max_segment_bytes; each node has a dozen devices, and each segment two copies
NOISE = random.Random(0).randbytes(2 * CHUNK_BYTES)


class Firmware(Story):
    """A backend is away, too. Devices get messages of their own between the chunks."""

    def __init__(self, world):
        self.peak = 0
        super().__init__(world, 3, has_disks=True)

    def add_node(self):
        def prepare(node):
            node.settings["limits"] = {"queue_memory": BUDGET}
            node.settings["plugins"][-1]["max_segment_bytes"] = ROOM
        return self.world.add_node(prepare, workers=self.random.choice((1, 2)), has_disk=True)

    def add_clients(self):
        nodes, add_message = self.world.nodes, self.ledger.add_message

        def add_noise(*arguments):
            message = add_message(*arguments)
            message.payload = lambda: b"%d " % message.number + NOISE[message.number:][:message.size]
            return message
        self.ledger.add_message = add_noise
        self.source = self.add_client("source", 2, False)
        devices = [self.add_client("device", 2, False, filter="own/%d" % i, home=nodes[i % 3])
                   for i in range(N_DEVICES)]
        self.sleepers = [*devices, self.add_client("backend", 2, False, filter="data")]
        self.expect(lambda: not self.waiting(), "all clients are connected")
        for device in devices:
            device.subscribe("firmware")
        self.expect(lambda: not self.waiting(), "all clients have subscribed")
        for client in self.sleepers:
            client.leave(None)
            client.home = None
        self.world.run(RECOVERY)

    def act(self):
        pass

    stir = greet = lambda *_: None

    def list_segments(self, node):
        return glob.glob(os.path.join(node.path, "segments", "*.seg"))

    def measure(self):
        self.peak = max(self.peak, *(sum(map(os.path.getsize, self.list_segments(node))) for node in self.world.nodes))

    def send(self, topic, size):
        self.expect(lambda: self.source.is_online, "the source is connected")
        self.source.publish(topic, size)
        self.expect(lambda: self.ledger.messages[-1].acknowledged < math.inf, "a message is acknowledged", step=20)

    def play_chapter(self, event):
        """Half of the firmware comes before the event."""
        for _ in range(N_CHUNKS // 2):
            self.send("firmware", CHUNK_BYTES)
            self.send("data", CHUNK_BYTES // 4)
            for i in self.random.sample(range(N_DEVICES), 3):
                self.send("own/%d" % i, 0)
        self.strike(event)
        self.world.run(RECOVERY)
        self.measure()

    def finish(self):
        if self.peak > 5 * FIRMWARE:
            self.ledger.faults.append("disk: the segments of a node took %d bytes" % self.peak)
            return
        for client in self.sleepers:
            client.connect()
        super().finish()

    def stop_nodes(self):
        self.expect(lambda: not any(map(self.list_segments, self.world.nodes)), "all segments are deleted")
        super().stop_nodes()


def play(events, libraries=(), **environment):
    with World(SEED, libraries) as world:
        world.environment.update(environment, LOCKSTEP_SEGMENT_SYNC_MS="20")
        story = Firmware(world)
        story.play(events)
    figure("the segments of a node took up to %.1f times the firmware" % (story.peak / FIRMWARE))
    return story.ledger.faults


@test
@within(600)
def firmware_stays_shared_while_nodes_stop_and_die_and_goes_with_its_last_device():
    faults = play(["restart", "kill"])
    assert not faults, "\n".join(["with VMQ_SEED=%d:" % SEED, *faults[:20]])


@test
@within(600)
def the_disks_fill_if_queues_share_no_segments():
    symbols = subprocess.check_output(["nm", Daemon.binary], text=True)
    function, known = (int(re.search(r"(?m)^(\w+) . %s(\.|$)" % name, symbols)[1], 16)
                       for name in ("hash_row", "vmq_throttle_new"))
    faults = play(["calm", "calm"], ["no_sharing"], NO_SHARING_OFFSET=str(function - known))
    assert any(fault.startswith("disk:") for fault in faults), faults


run()
