#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cut_off.py - a node that is cut off from the others, while they go on with its sessions

In a network namespace of its own, the system drops what the node sends: it runs as another user.
"""
import os
import re
import subprocess

from lib import cluster, dns, packet as p
from lib.daemon import die_with_parent
from lib.pair import Secured
from lib.tap import config, run, skip, test, within
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}
USER = 1001


def is_root():
    """Not only in a namespace of users."""
    with open("/proc/self/uid_map", encoding="ascii") as file:
        return os.geteuid() == 0 and int(file.read().split()[2]) > USER


def ip(*words):
    subprocess.run(["ip", *words], check=True)


def become_user():
    os.setgroups([])
    os.setresgid(USER, USER, USER)
    os.setresuid(USER, USER, USER)
    die_with_parent()


def run_as_user(node):
    for path in (node.dir, node.options["secret_file"]):
        os.chown(path, USER, USER)
    spawn = node.spawn
    node.spawn = lambda: spawn(prepare=become_user)


def can_cut_off(node):
    """Whether the system has rules for users, and that user can reach the program."""
    try:
        ip("link", "set", "lo", "up")
        ip("rule", "add", "pref", "1", "uidrange", "%d-%d" % (USER, USER), "blackhole")
        ip("rule", "del", "pref", "1")
        subprocess.run([node.binary, "--version"], preexec_fn=become_user, check=True, stdout=subprocess.DEVNULL)
    except (OSError, subprocess.SubprocessError):
        return False
    return True


def for_test(one):
    if not dns.is_in_namespace() or not is_root():
        skip("only root can run a node as another user in a network namespace")
    how = {"takeover_after": "3s", **one.config}
    nodes = Secured(secured=True, move_sessions=True, copy=True, takeover=True, **how)
    nodes[1].options["takeover_after"] = "3s"
    nodes[3].settings["plugins"].append({"name": "persist", "path": os.path.join(nodes[3].dir, "journal")})
    if not can_cut_off(nodes[1]):
        skip("this system cannot drop what another user sends, or that user cannot read the build tree")
    run_as_user(nodes[1])
    return nodes


def cut_off(address):
    ip("rule", "add", "pref", "1", "uidrange", "%d-%d" % (USER, USER), "blackhole")
    ip("rule", "add", "pref", "2", "to", address, "blackhole")


def heal():
    ip("rule", "del", "pref", "1")
    ip("rule", "del", "pref", "2")


def let_others_go_on(nodes, is_killed):
    """Node1 has a session, and is cut off. Messages for the session come to the process that stands in for it."""
    client = nodes[1].client("c", **SESSION)
    client.subscribed(("a", 2), ("known", 0))
    client.disconnect()
    publisher = nodes[2].client("p")
    cluster.await_interest(publisher, "known")
    cut_off(cluster.address(1))
    if is_killed:
        nodes[1].kill()
    wait_until(lambda: re.search(r"\[node1\] peer node3 has a copy", nodes[2].log()), 60, nodes[2].log)
    for i in range(1, 6):
        assert publisher.published("a", b"%d" % i, 2).reason == 0


def take_messages(nodes):
    """Node1 can reach the others, begins anew, and has what was done for it."""
    wait_until(lambda: re.search("begins anew(.|\n)*broker: ready", nodes[1].log()), 60, nodes[1].log)
    nodes[1].await_ready()
    nodes[1].addresses = nodes[1].addresses[-1:]        # it has a new port
    client = nodes[1].client("c", session_present=1, **SESSION)
    for i in range(1, 6):
        client.expect_publish("a", b"%d" % i, qos=2)
    for node in nodes.nodes:        # a node that stops would wait for others that stop, too
        node.kill()


@test
@within(120)
def what_others_have_done_for_it_is_not_lost(nodes):
    let_others_go_on(nodes, is_killed=False)
    heal()
    take_messages(nodes)


@test
@within(120)
@config(takeover_after="1h")        # of the others: it would notice a stand-in
def a_node_that_hears_the_others_and_is_not_heard_is_cut_off_too(nodes):
    ip("rule", "add", "pref", "1", "uidrange", "%d-%d" % (USER, USER), "blackhole")
    try:
        wait_until(lambda: nodes[1].logged("this node has been cut off"), 60, nodes[1].log)
    finally:
        ip("rule", "del", "pref", "1")
    for node in nodes.nodes:
        node.kill()


def start_alone(nodes):
    """Node1 is started while it is still cut off."""
    let_others_go_on(nodes, is_killed=True)
    nodes[1].spawn()
    wait_until(lambda: nodes[1].logged("listening on"), 60, nodes[1].log)


def take_all_messages(nodes, publishers):
    """Messages come all the time while node1 finds the others, and its session gets each that was acknowledged."""
    heal()
    n = 6
    while n < 50 or not re.search("begins anew(.|\n)*broker: ready", nodes[1].log()):
        publishers[n % len(publishers)].published("a", b"%d" % n, 2)
        n += 1
    nodes[1].await_ready()
    nodes[1].addresses = nodes[1].addresses[-1:]        # it has a new port
    client, got = nodes[1].client("c", session_present=1, **SESSION), set()
    while len(got) < n - 1:
        packet = client.receive()
        if packet.type == p.PUBLISH:
            got.add(int(packet.payload))
        client.ack(p.PUBREC if packet.type == p.PUBLISH else p.PUBCOMP, packet.id)
    for node in nodes.nodes:
        node.kill()


@test
@within(120)
@config(settings={"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}})     # publishers may be fast
def nor_if_it_was_started_while_it_was_cut_off(nodes):
    start_alone(nodes)
    take_all_messages(nodes, [nodes[2].client("p2"), nodes[3].client("p3")])


@test
@within(120)
@config(settings={"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}})
def nor_if_the_node_that_has_gone_on_for_it_has_died_since(nodes):
    start_alone(nodes)
    publisher = nodes[3].client("p3")
    nodes[2].kill()
    take_all_messages(nodes, [publisher])


@test
@within(120)
@config(settings={"log": {"level": "debug"}})
def it_does_not_go_on_for_a_node_that_is_back_at_the_others(nodes):
    client = nodes[3].client("c", **SESSION)
    client.subscribed(("a", 2), ("known", 0))
    client.disconnect()
    cluster.await_interest(nodes[2].client(""), "known")
    nodes[3].kill()
    wait_until(lambda: nodes[1].logged("peer node3: dialling .* refused"), 20, nodes[1].log)
    cut_off(cluster.address(1))
    nodes[3].start()
    publisher = nodes[3].client("p")
    for i in range(1, 6):
        publisher.published("a", b"%d" % i, 2)
    wait_until(lambda: nodes[1].logged("node node2 no longer gossips"), 60, nodes[1].log)
    assert not nodes[1].logged("stands in"), nodes[1].log()
    heal()
    cluster.await_mesh(nodes.nodes)
    client = nodes[3].client("c", session_present=1, **SESSION)
    for i in range(1, 6):
        client.expect_publish("a", b"%d" % i, qos=2)


dns.in_namespace()
if dns.is_in_namespace() and is_root():     # rules of the tests come before that for addresses of this machine
    ip("link", "set", "lo", "up")
    ip("rule", "add", "pref", "100", "lookup", "local")
    ip("rule", "del", "pref", "0")
run(given=for_test)
