# SPDX-License-Identifier: Apache-2.0
"""retained_floods.py - gateways that publish many retained messages are throttled as much as the disk needs"""
from lib import packet as p
from lib.tap import figure, run, test, within
from sim.clients import QuietClient
from sim.device import Device
from sim.world import World

MOST_UNSAFE = 256 << 10     # limits.max_journal_bytes
PAYLOAD = bytes(500)


def start(world, n_gateways):
    def prepare(node):
        del node.settings["plugins"][0]
        del node.settings["plugins"][0]["file_size"]
        node.settings["limits"] = {"max_journal_bytes": MOST_UNSAFE}
    node = world.add_node(prepare, workers=1, has_disk=True)
    assert world.run_until(lambda: "broker: ready" in node.log(), 60000), node.log()
    return node, [Device(node, "gateway%d" % i).wait() for i in range(n_gateways)]


def flood(gateways, n_messages):
    """The PUBACK for the last message says that all are stored."""
    for gateway in gateways:
        gateway.connection.write(b"".join(p.publish(5, "%s/%d" % (gateway.name, i), PAYLOAD, 0, None, retain=True)
                                          for i in range(n_messages)))
        gateway.publish(gateway.name, 1, retain=True)


def count(node, name):
    line, = node.ask("counters", counter="vibemq_" + name)
    return line["value"]


def is_stored(gateways):
    return not any(gateway.n_open for gateway in gateways)


@test
@within(600)
def a_fast_disk_does_not_wait_for_the_timer_of_the_throttle(world):
    """The timer alone releases four gateways in 10 ms, and so needs nearly 200 ms of simulated time for all."""
    node, gateways = start(world, 80)
    node.set_disk(sync=1)
    for _ in range(2):      # the first flood also creates the journal's files
        world.run(500)
        began = world.now
        flood(gateways, 100)
        assert world.run_until(lambda: is_stored(gateways), 60000, 1)
    figure("%d simulated ms" % (world.now - began))
    assert count(node, "publishers_throttled_total") >= len(gateways)
    assert world.now - began <= 130


@test
@within(600)
def a_slow_disk_throttles_them_and_not_a_quiet_publisher(world):
    """Beyond the limit, the broker reads only what four released gateways have in their sockets."""
    node, gateways = start(world, 12)
    quiet = QuietClient(world, node, node, interval=100)
    node.set_disk(mb_per_s=3)
    began, most_ahead = world.now, 0
    flood(gateways, 2000)
    while not world.run_until(lambda: is_stored(gateways), 100, 100):
        assert world.now - began < 60000
        most_ahead = max(most_ahead, count(node, "payload_bytes_received_total") - 3000 * (world.now - began))
    figure("%d bytes ahead of the disk; the quiet client has waited %d ms" % (most_ahead, quiet.longest_delay()))
    assert most_ahead <= 4 * MOST_UNSAFE and quiet.longest_delay() <= 1000


run(given=lambda _: World(1))
