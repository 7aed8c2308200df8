# SPDX-License-Identifier: Apache-2.0
"""pulse.py - finds out whether a simulated cluster has recovered"""
from sim.clients import Client
from sim.ledger import Ledger
from sim.world import World

STEP = 250


def measure_recovery(world: World, limit: int) -> int | None:
    """Returns the time until each node acknowledges a message that all others deliver; None after `limit`.

    A new client at each node subscribes, and publishes until then.
    """
    began, ledger = world.now, Ledger()
    clients = [Client(world, ledger, "pulse-%d-%d" % (began, node.host), 1, True, home=node) for node in world.nodes]

    def flows() -> bool:
        for client in clients:
            client.subscribe("pulse")
            client.publish("pulse")
        everywhere = set.intersection(*(set(ledger.received[client.reader()]) for client in clients))
        return len({message.ways[0][0] for message in everywhere if message.acknowledged <= world.now}) == len(clients)

    has_recovered = world.run_until(flows, limit, STEP)
    for client in clients:
        client.quit()
    return world.now - began if has_recovered else None


def count_failovers(world: World) -> int:
    return sum(node.log().count("takes over its") for node in world.nodes)
