#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""slow_card.py - a single broker warns if its disk slows a publisher, and only then"""
from lib.tap import run, test
from sim.device import Device
from sim.world import World

WARNING = "client=gateway spends nearly all its time waiting for the disk"


def start(world, sync_ms=40, **options):
    """Returns a single broker and its publisher. Each message is kept for an offline client."""
    def prepare(node):
        del node.settings["plugins"][0]
        node.settings["plugins"][0].update(options)
    node = world.add_node(prepare, workers=1, has_disk=True)
    assert world.run_until(lambda: "broker: ready" in node.log(), 60000), node.log()
    Device(node, "archive", False).wait().subscribe("bus").wait().leave()
    gateway = Device(node, "gateway").wait()
    node.set_disk(sync_ms)
    return node, gateway


def publish(gateway, duration, window=1, qos=1, pause=0):
    """Keeps `window` messages in flight, and pauses after each attempt to fill it."""
    world, end = gateway.world, gateway.world.now + duration
    while world.now < end:
        while gateway.n_open < window:
            gateway.publish("bus", qos)
        assert world.run_until(lambda: gateway.n_open < window, 60000, 1)
        world.run(pause)
    gateway.wait()


def check_warned(world, **how):
    node, gateway = start(world, 200)
    publish(gateway, 40000, **how)
    assert node.log().count(WARNING) == 1 and '"sync: 1s"' in node.log(), node.log()


@test
def a_publisher_that_waits_for_each_puback_causes_one_warning(world):
    check_warned(world)


@test
def so_does_one_with_qos_2(world):
    check_warned(world, qos=2)


@test
def so_does_one_whose_window_is_always_full(world):
    check_warned(world, window=5)


@test
def pauses_a_burst_and_one_long_sync_cause_no_warning(world):
    node, gateway = start(world, 200)
    publish(gateway, 40000, pause=200)
    publish(gateway, 5000)
    world.run(5000)
    node.set_disk(12000)
    publish(gateway, 1)
    assert WARNING not in node.log(), node.log()


@test
def a_publisher_that_does_not_wait_for_its_pubacks_causes_no_warning(world):
    node, gateway = start(world, 200)
    for _ in range(600):
        gateway.publish("bus", 1)
        world.run(45)
    gateway.wait()
    assert WARNING not in node.log(), node.log()


@test
def the_advice_ends_the_waiting(world):
    node, gateway = start(world, 200, sync="1s")
    publish(gateway, 20000, pause=20)
    assert WARNING not in node.log(), node.log()


run(given=lambda _: World(1))
