# SPDX-License-Identifier: Apache-2.0
"""addresses.py - nodes that get the address of a dead one, and addresses of both IP versions

Addresses are soon used again where replicas are started and stopped, while a dead node is remembered for a day.
"""
import socket

from lib.cluster import Node, address, await_interest, await_mesh, for_test, free_port, peer_address
from lib.machine import need_ipv6
from lib.tap import config, run, test
from lib.wait import wait_until


def add(nodes, i, **options):
    """Starts one more node with these options of the plugin; it is stopped with the others."""
    nodes.nodes.append(Node(i, **options))
    return nodes.nodes[-1].start()


@test
@config(n=2)
def a_node_with_the_address_of_a_dead_one_is_not_mistaken_for_it(nodes):
    dead = Node(3).start()
    try:
        await_mesh(nodes.nodes + [dead])
        dead.kill()
        for node in nodes.nodes:
            wait_until(lambda: node.logged("peer node3 refuses connections"), 30, "the death seen by " + node.name)
    finally:
        dead.close()
    successor = add(nodes, 4, peer_addr=peer_address(3))
    add(nodes, 5)       # it learns of the dead node by gossip only
    await_mesh(nodes.nodes)
    # The second line comes if the nodes have a secret.
    wait_until(lambda: successor.logged("peer node3 is not at .* any more, node4 is|a link .* is for another node"), 20,
               "a line about the new owner")
    for node in nodes.nodes:
        assert not node.logged("cannot be reached: at its address"), node.log()


@test
@config(n=1)
def a_node_at_the_ipv6_wildcard_meets_those_of_ipv4(nodes):
    need_ipv6()
    gossip, peer = free_port(socket.SOCK_DGRAM), free_port(socket.SOCK_STREAM)
    both = add(nodes, 2, gossip_addr="[::]:%d" % gossip, gossip_advertise_addr="%s:%d" % (address(2), gossip),
               peer_addr="[::]:%d" % peer, peer_advertise_addr="%s:%d" % (address(2), peer))
    await_mesh(nodes.nodes)
    for reader, writer in ((both, nodes[1]), (nodes[1], both)):
        client = reader.client("reader")
        client.subscribed("to/" + reader.name)
        await_interest(writer.client("writer"), "to/" + reader.name, b"x")
        client.expect_publish("to/" + reader.name, b"x")
    assert not both.logged("ffff:"), both.log()


run(given=for_test)
