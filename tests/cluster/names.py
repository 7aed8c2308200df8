# SPDX-License-Identifier: Apache-2.0
"""names.py - seeds that are names, which a name server resolves

As in a headless service of Kubernetes, one name has the addresses of all nodes, and they change.
"""
import os
import subprocess

from lib import dns
from lib.cluster import Node, address, await_mesh, GOSSIP_PORT
from lib.machine import NO_NAMESPACES
from lib.tap import run, skip, test, within
from lib.wait import wait_until

NAME = "vibemq-headless.test"


def node(i, seeds=("%s:%d" % (NAME, GOSSIP_PORT),), **options):
    return Node(i, seeds=seeds, seeds_refresh="200ms", **options)


def with_secret(one):
    one.options["secret_file"] = os.path.join(one.dir, "secret")
    with open(one.options["secret_file"], "w", encoding="ascii") as file:
        os.fchmod(file.fileno(), 0o600)
        file.write("the only key of the test cluster: 1\n")
    return one


class Names:
    """A name server without any names, and the nodes of a test."""

    def __init__(self, _):
        self.dns = dns.Server({})
        self.nodes = []

    def __enter__(self):
        if not dns.is_in_namespace():
            skip(NO_NAMESPACES)
        self.dns.__enter__()
        return self

    def __exit__(self, *what):
        try:
            for one in self.nodes:
                one.__exit__(*what)
        finally:
            self.dns.__exit__(*what)

    def point_to(self, *indexes):
        self.dns.names[NAME] = [address(i) for i in indexes]

    def start(self, *nodes):
        self.nodes += nodes
        for one in nodes:
            one.spawn()
        for one in nodes:
            one.await_ready()


@test
def nodes_find_each_other_by_a_name_with_three_addresses(names):
    names.point_to(1, 2, 3)
    names.start(node(1), node(2), node(3))
    await_mesh(names.nodes)


@test
def a_node_is_found_when_its_address_is_added_to_the_name(names):
    """The new node has no seeds, so the others must resolve the name again."""
    names.point_to(1, 2, 3)
    names.start(node(1), node(2), node(3))
    await_mesh(names.nodes)
    names.nodes[2].stop()
    names.nodes.pop().close()
    names.start(node(4, seeds=[]))
    names.point_to(1, 2, 4)
    await_mesh(names.nodes, 20)


@test
def a_name_that_does_not_resolve_yet_is_tried_again(names):
    names.start(node(1, gossip_advertise_addr="%s:%d" % (address(1), GOSSIP_PORT)),
                node(2, gossip_advertise_addr="%s:%d" % (address(2), GOSSIP_PORT)))
    for one in names.nodes:
        wait_until(lambda: one.logged("does not resolve"), 10, "the warning of " + one.name)
    names.point_to(1, 2)
    await_mesh(names.nodes, 20)
    for one in names.nodes:     # a node may have been found before it resolved the name again
        wait_until(lambda: one.logged("all seeds resolve"), 20, "the name resolved by " + one.name)


@test
def a_node_that_waits_for_its_seeds_does_not_keep_their_old_addresses(names):
    names.point_to(1, 8, 9)
    waiting = Node(1, seeds=["%s:%d" % (NAME, GOSSIP_PORT)], seeds_refresh="1h")
    names.nodes.append(with_secret(waiting))
    waiting.spawn()
    wait_until(lambda: address(9) in waiting.status().get("hold_text", ""), 20, waiting.status)
    names.point_to(1)
    waiting.await_ready()


@test
def a_name_server_that_fails_removes_no_node(names):
    names.point_to(1, 2)
    names.start(node(1), node(2))
    await_mesh(names.nodes)
    del names.dns.names[NAME]
    for one in names.nodes:
        wait_until(lambda: one.logged("does not resolve"), 10, "the warning")
    names.nodes[1].kill()
    wait_until(lambda: "node2" not in names.nodes[0].peers(), 10, "the end of the link to node2")
    names.nodes[1].start()      # and can only learn of the other from that node itself
    wait_until(lambda: "node2" in names.nodes[0].peers(), 20, "node2 again")
    await_mesh(names.nodes, 20)


def ip(*arguments):
    subprocess.run(["ip", *arguments], check=True)


def move(new, old=None):
    """Gives the machine another address, from which packets to 10.8.0.1 leave."""
    if old is not None:
        ip("address", "delete", old + "/32", "dev", "lo")
    ip("address", "add", new + "/32", "dev", "lo")
    ip("route", "replace", "local", "10.8.0.1/32", "dev", "lo", "table", "local", "src", new)


@test
def a_node_is_reached_at_the_new_address_of_its_machine(names):
    move("10.9.0.1")
    seed = "10.8.0.1:7946"      # all ports are free in this namespace
    names.start(node(1, seeds=[], gossip_addr=seed, peer_addr="10.8.0.1:7947"),
                node(2, seeds=[seed], gossip_addr="0.0.0.0:7948", peer_addr="0.0.0.0:7949"))
    wait_until(lambda: names.nodes[0].logged("peer node2 up at 10.9.0.1"), 20, "the first link")
    move("10.9.0.2", "10.9.0.1")
    wait_until(lambda: names.nodes[0].logged("peer node2 up at 10.9.0.2"), 20, "a link to the new address")


@test
@within(120)
def a_member_is_reached_at_its_new_address_although_a_link_has_announced_the_old_one(names):
    """The links that node2 dials outlive its address, like those that it dials before it notices a change."""
    move("10.9.1.1")
    seed, patient = "10.8.0.1:7956", {"seeds_refresh": "1h", "takeover_after": "1h"}
    names.start(with_secret(Node(1, seeds=[], gossip_addr=seed, **patient)),
                with_secret(Node(2, seeds=[seed], gossip_addr="0.0.0.0:7958", peer_addr="0.0.0.0:7959", **patient)))
    for i in range(1, 5):
        if i > 1:
            move("10.9.1.%d" % i, "10.9.1.%d" % (i - 1))
        wait_until(lambda: names.nodes[0].logged("peer node2 up at 10.9.1.%d" % i), 25, names.nodes[0].log)
    await_mesh(names.nodes)


dns.in_namespace()
run(given=Names)
