#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""overlaps.py - a node dies or falls silent before the start of a node is complete"""
import contextlib
import os
import re
import signal
import socket
import time
import unittest.mock

from lib import cluster, packet as p
from lib.cluster import Node
from lib.dead_nodes import SESSION, UNLIMITED, crash, find_session, for_test, leave_session
from lib.proxy import Proxy
from lib.tap import config, run, test, within
from lib.wait import wait_until


@test
@config(settings={**UNLIMITED, "log": {"level": "debug"}})
def sessions_that_were_on_their_way_to_a_node_that_has_just_returned_survive_its_next_end(nodes):
    """Nobody has a copy of its journal yet."""
    names = ["c%d" % i for i in range(6)]
    for name in names:
        leave_session(nodes[3], name, qos=2)
    nodes[3].client("").published("a", b"1", 2)
    nodes[3].kill()
    wait_until(lambda: re.search(r"\[node3\] peer node2 has a copy", nodes[1].log()), 20, nodes[1].log)
    nodes[3].start()
    with contextlib.ExitStack() as stack:
        for name in names:
            connection = stack.enter_context(socket.create_connection(nodes[3].client_address()))
            connection.sendall(p.connect(5, name, clean=False, properties=SESSION["properties"]))
        wait_until(lambda: len(re.findall("moves to peer node3", nodes[1].log() + nodes[2].log())) >= len(names), 20)
        nodes[3].kill()
    for name in names:
        find_session(nodes[2], name).taken("a", b"1", qos=2)


@test
@config(on_disk=True)
def it_returns_without_its_old_sessions_although_the_node_with_their_copy_has_just_ended(nodes):
    leave_session(nodes[1], "c", qos=2)
    nodes[1].kill()
    find_session(nodes[2], "c").disconnect()
    wait_until(lambda: re.search(r"\[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
    nodes[1].spawn()
    wait_until(lambda: nodes[2].logged(r"\[node1\] SIGTERM"), 20, nodes[2].log)
    nodes[3].kill()
    nodes[1].await_ready()
    assert nodes[1].logged("restored: 0 sessions"), nodes[1].log()
    nodes[2].client("").published("a", b"1", 2)
    client = find_session(nodes[1], "c")
    client.taken("a", b"1", qos=2)
    client.expect_quiet()


def freeze_stand_in(starter):
    pid = int(starter.logged(r"process (\d+) of this node stands in")[1])
    os.kill(pid, signal.SIGSTOP)
    return pid


@test
@within(60)
@config(on_disk=True)
def it_gets_what_was_done_for_it_from_the_disk_if_the_process_ends_without_a_copy(nodes):
    leave_session(nodes[1], "c", qos=2)
    nodes[1].kill()
    find_session(nodes[2], "c").disconnect()
    wait_until(lambda: nodes[2].logged(r"\[node1\] peer node3 has a copy"), 20, nodes[2].log)
    pid = freeze_stand_in(nodes[2])
    nodes[3].kill()
    nodes[1].options["seeds"] = [cluster.gossip_address(2)]
    nodes[1].spawn()
    wait_until(lambda: nodes[2].logged("node node1 is back"), 20, nodes[2].log)
    os.kill(pid, signal.SIGKILL)
    nodes[1].await_ready(40)
    assert nodes[1].logged("node2 had a copy of the journal, with 0 sessions"), nodes[1].log()


@test
@within(120)
@config(on_disk=True)
def messages_come_once_although_the_node_with_the_copy_falls_silent_when_the_dead_one_returns(nodes):
    names = ["c%d" % i for i in range(6)]
    for name in names:
        leave_session(nodes[1], name, qos=2)
    nodes[1].kill()
    wait_until(lambda: re.search(r"\[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
    nodes[1].spawn()
    wait_until(lambda: nodes[2].logged(r"\[node1\] 6 sessions were given"), 20, nodes[2].log)
    nodes[3].freeze()
    nodes[1].await_ready(40)
    nodes[2].client("").published("a", b"1", 2)
    for name in names:
        client = find_session(nodes[1], name)
        client.taken("a", b"1", qos=2)
        client.expect_quiet()
    nodes[3].kill()


@test
@within(120)
@config(on_disk=True, takeover_after="2s")
def nobody_goes_on_with_what_was_done_for_it_before_it_has_returned(nodes):
    """That is still on the disk of node2, which ends too early to remove it."""
    nodes[1].kill()
    wait_until(lambda: re.search(r"\[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
    nodes[1].start()
    wait_until(lambda: cluster.holder(nodes[1]), 20, nodes[1].log)
    leave_session(nodes[1], "c", qos=2)
    for node in nodes[2], nodes[3]:
        node.kill()
    nodes[2].spawn()
    wait_until(lambda: nodes[2].logged("peer node1 up"), 20, nodes[2].log)
    nodes[1].kill()             # before node2 can have a copy
    nodes[3].spawn()
    wait_until(lambda: re.search("node node1: its sessions are not available|peer node1 is copied: [1-9]",
                                 nodes[2].log() + nodes[3].log()), 40, nodes[2].log)
    nodes[3].await_ready()
    nodes[1].start()
    nodes[3].client("").published("a", b"1", 2)
    find_session(nodes[1], "c").taken("a", b"1", qos=2)


def admit_stand_in(nodes):
    """The process for node1 advertises the address of the proxy before node2, with a port of its own."""
    pattern = r"(?s)\[node1\] node node1, peers reach it at (\S+):(\d+)\n(?!.*stood in for)"
    host, port = wait_until(lambda: nodes[2].logged(pattern), 30, nodes[2].log)[0].groups()
    nodes.proxies[1] = Proxy((host, int(port)), (cluster.address(2), int(port)))


@test
@within(60)
@config(on_disk=True, behind_proxy=(2, 3))
def a_message_that_only_its_disk_has_comes_once_although_it_dies_again_after_its_start(nodes):
    reader, writer = nodes[3].client("reader"), nodes[1].client("writer", **SESSION)
    reader.subscribed("a", qos=0)
    cluster.await_interest(writer, "a", b"0")
    links = [link for proxy in nodes.proxies.values() for link in proxy.connections]
    for link in links:
        link.stop()
    id = writer.publish("a", b"1", 2)
    wait_until(lambda: not cluster.holder(nodes[1]), 20, nodes[1].log)
    nodes[1].kill()
    for link in links:
        link.cut()
    nodes[1].start()
    payloads = []

    def has_come(payload):
        payloads.extend(packet.payload for packet in cluster.drain(reader))
        return payload in payloads
    wait_until(lambda: has_come(b"1") or cluster.holder(nodes[1]), 20, nodes[1].log)
    nodes[1].kill()
    admit_stand_in(nodes)
    writer = find_session(nodes[3], "writer")
    writer.publish("a", b"1", 2, id=id, dup=True)
    writer.publish("a", b"2", 2, id=id + 1)
    wait_until(lambda: has_come(b"1") and has_come(b"2"), 20, lambda: payloads)
    assert payloads.count(b"1") == 1, payloads


@test
@within(60)
@config(claim_timeout="60s", takeover_after="1h")
def messages_of_a_new_node_reach_the_sessions_of_one_that_was_silent_at_its_start(nodes):
    leave_session(nodes[3], "c", qos=1)
    nodes[3].freeze()
    wait_until(lambda: nodes[1].logged("node3 no longer gossips"), 40, nodes[1].log)
    options = {key: nodes[1].options[key] for key in ("secret_file", "claim_timeout", "takeover_after")}
    with Node(4, **options) as new:
        wait_until(lambda: new.logged("broker: ready"), 40, new.log)
        new.client("").published("a", b"1", 1)
        nodes[3].thaw()
        find_session(nodes[3], "c").expect(p.PUBLISH, 30, payload=b"1")


@test
@within(120)
@config(on_disk=True, seeds=(1, 2, 3), takeover_after="1h")
def it_waits_for_the_only_node_that_has_what_was_done_for_it(nodes):
    leave_session(nodes[1], "c", qos=2)
    nodes[1].kill()
    find_session(nodes[2], "c").disconnect()
    time.sleep(3)       # gossip says that the process has acknowledged something
    freeze_stand_in(nodes[2])
    nodes[3].kill()
    nodes[3].spawn().await_ready(40)
    crash(nodes[2])
    nodes[1].spawn()
    wait_until(lambda: nodes[1].logged("waits for a silent node|restored"), 40, nodes[1].log)
    nodes[2].spawn()
    for node in nodes[1], nodes[2]:
        node.await_ready(40)
    assert nodes[1].logged("had a copy of the journal, with 0 sessions"), nodes[1].log()


@test
@within(120)
@config(behind_proxy=(2,), join_timeout="60s")
def a_client_of_a_starting_node_finds_its_session_although_another_node_hands_it_over_meanwhile(nodes):
    """Node1 has answered that it has no session. Node3 is not asked, as it has no link to node2, and gives it to node1."""
    nodes[2].stop()
    leave_session(nodes[3], "c", qos=1)
    nodes[3].freeze()
    nodes[2].start()
    cluster.await_mesh([nodes[1], nodes[2]])
    nodes.proxies[2].admitting = False
    nodes[3].thaw()
    client = nodes[2].open()
    client.connect("c", clean=False, properties=SESSION["properties"])
    nodes[2].client("")         # its claim follows the other one
    nodes[3].stop()
    nodes.proxies[2].admitting = True
    client.expect(p.CONNACK, 35, reason=0, session_present=1)


@test
@within(120)
@config(join_timeout="1s", seeds=(1, 2))
def a_node_that_has_begun_anew_does_not_go_on_alone(nodes):
    """It knows that another process has gone on for it, and is cut off again."""
    leave_session(nodes[1], "c", qos=1)
    for i in (2, 3):
        nodes[i].freeze()
    nodes[1].kill()
    with unittest.mock.patch.dict(os.environ, VMQ_RESTARTED="1"):
        nodes[1].spawn()
    wait_until(lambda: nodes[1].logged("too few nodes answer|listening on"), 20, nodes[1].log)
    assert not nodes[1].logged("listening on"), nodes[1].log()
    for i in (2, 3):
        nodes[i].thaw()
    nodes[1].await_ready(60)
    find_session(nodes[1], "c")


run(given=for_test)
