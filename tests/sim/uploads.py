# SPDX-License-Identifier: Apache-2.0
"""uploads.py - a crowd that publishes faster than the disks write delays no quiet client; see README.md"""
import math
import os
import re
import subprocess
from unittest import mock

from lib.daemon import Daemon
from lib.tap import figure, run, test, within
from sim.clients import Client, QuietClient
from sim.ledger import Ledger
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

PATIENCE = 120000
IN_TIME = 1000


class Uploads:
    """Devices at all nodes publish for a backend at the first node. Quiet clients go the same way."""

    def __init__(self, world, n_nodes=3, n_devices=60, size=200000, in_flight=1, qos=1):
        self.world, self.size, self.in_flight, self.ledger = world, size, in_flight, Ledger()
        self.n_wanted = 0
        for _ in range(n_nodes):
            world.add_node(lambda node: self.prepare(node, n_nodes), workers=2, has_disk=True)
        nodes = world.nodes
        self.expect(lambda: all("broker: ready" in node.log() for node in nodes), "the nodes are ready")
        world.run(4000)
        self.backend = Client(world, self.ledger, "backend", 1, False, home=nodes[0])
        self.backend.on_online = lambda: self.backend.subscribe("pictures/+")
        self.devices = [Client(world, self.ledger, "device%d" % i, 1, True, home=nodes[i % n_nodes])
                        for i in range(n_devices)]
        self.quiet = {name: QuietClient(world, nodes[-1], nodes[0], name, interval, size, qos)
                      for name, interval, size in (("sensor", 500, 100), ("gateway", 50, 2000), ("report", 1000, 8000))}
        self.expect(lambda: all(device.is_online for device in self.devices), "the devices are connected")

    @staticmethod
    def prepare(node, n_nodes):
        cluster, disk = node.settings["plugins"]
        del disk["file_size"]
        node.settings["plugins"] = [cluster, disk] if n_nodes > 1 else [disk]

    def expect(self, condition, what):
        assert self.world.run_until(condition, PATIENCE, 50), "it never happens that " + what

    def act(self):
        for device in self.devices:
            while len(device.in_flight) < self.in_flight and len(self.ledger.messages) < self.n_wanted:
                device.publish("pictures/" + device.name, self.size)
        if len(self.ledger.messages) < self.n_wanted:
            self.world.after(10, self.act)

    def upload(self, megabytes, **disk):
        """Returns the MB/s at which they were acknowledged."""
        for node in self.world.nodes:
            node.set_disk(**disk)
        began, self.n_wanted = self.world.now, self.n_wanted + megabytes * 10**6 // self.size
        self.act()
        self.expect(lambda: len(self.ledger.messages) == self.n_wanted and
                    all(message.acknowledged < math.inf for message in self.ledger.messages), "all is acknowledged")
        rate = megabytes * 1000 / (self.world.now - began)
        figure("%.1f MB/s; the longest delays in ms: %s" % (rate, self.delays()))
        return rate

    def delays(self):
        return {name: client.longest_delay() for name, client in self.quiet.items()}


def without(world, variable, value):
    """Takes a rule out of the broker: see overwrite.c."""
    symbols = subprocess.check_output(["nm", Daemon.binary], text=True)
    address, known = (int(re.search(r"(?m)^(\w+) . %s(\.|$)" % name, symbols)[1], 16)
                      for name in (variable, "vmq_throttle_new"))
    world.environment.update(OVERWRITE_OFFSET=str(address - known), OVERWRITE_VALUE=str(value))


def upload_to_one_broker(world):
    """With QoS 2, the quiet clients' messages wait for the journal."""
    story = Uploads(world, n_nodes=1, n_devices=100, qos=2)
    story.backend.leave(None)
    return story, story.upload(50, mb_per_s=10)


@test
@within(600)
def a_crowd_with_pictures_delays_no_quiet_client_of_a_cluster():
    with World(SEED) as world:
        story = Uploads(world, n_devices=90)
        assert story.upload(20, mb_per_s=4) > 1
        assert max(story.delays().values()) <= IN_TIME
        assert not [node.name for node in world.nodes if 'status is "not serving"' in node.log()]
        story.expect(lambda: not story.ledger.missing(), "the backend has all pictures")


@test
@within(600)
def a_crowd_with_pictures_delays_no_quiet_client_of_a_single_broker():
    with World(SEED) as world:
        story, rate = upload_to_one_broker(world)
        assert rate > 6 and max(story.delays().values()) <= IN_TIME


@test
@within(600)
def a_few_floods_of_small_messages_delay_no_quiet_client():
    with World(SEED) as world, mock.patch("sim.clients.WINDOW", 500):
        story = Uploads(world, n_nodes=1, n_devices=4, size=3000, in_flight=500, qos=2)
        assert story.upload(9, mb_per_s=3) > 1.5
        assert max(story.delays().values()) <= IN_TIME


@test
@within(600)
def quiet_clients_wait_if_the_gate_is_always_open_or_the_budget_ignores_time():
    for variable, value in ("unseen_bytes", -1 << 40), ("unsafe_budget", 0):
        with World(SEED, ["overwrite"]) as world:
            without(world, variable, value)
            story, _ = upload_to_one_broker(world)
            assert min(story.delays().values()) > IN_TIME, variable


run()
