# SPDX-License-Identifier: Apache-2.0
"""memory.py - a node above limits.memory_limit refuses new sessions, and keeps and takes those that there are"""
from lib import packet as p
from lib.cluster import await_whole
from lib.daemon import is_sanitized
from lib.mqtt import Closed
from lib.pair import Secured
from lib.tap import config, reason_codes, run, skip, test, within
from lib.wait import wait_until

KEPT = {"version": 4, "clean": False}


@test
@within(120)
@reason_codes
def a_full_node_refuses_only_new_sessions(nodes):
    for i, name in ((1, "here"), (2, "there")):
        client = nodes[i].client(name, **KEPT)
        client.subscribed(name, qos=1)
        client.drop()
    nodes[1].reload(limits={"memory_limit": "1MiB"})
    wait_until(lambda: nodes[1].logged("above limits.memory_limit: closing"), 30, "an attempt to free memory")
    for clean in (True, False):
        wait_until(lambda: answer(nodes[1], "new", clean=clean) == (0x97, 0), 30, "a refusal")
    wait_until(lambda: nodes[1].logged("client=new .*takes no new sessions"), what="the reason")
    for name in ("here", "there"):
        wait_until(lambda: answer(nodes[1], name, **KEPT) == (0, 1), 30, "the session " + name)
    nodes[1].reload(limits={"memory_limit": 0})
    nodes[1].client("new")


@test
@within(120)
def a_flood_for_a_node_that_is_down_is_throttled_and_others_are_not(nodes):
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    flood_node_that_is_down(nodes, "128MiB")


@test
@within(120)
@config(max_spool_bytes="16MiB")
def it_is_throttled_without_a_memory_limit_too(nodes):
    flood_node_that_is_down(nodes, 0)


def flood_node_that_is_down(nodes, memory_limit):
    await_whole(nodes.nodes)
    nodes[1].reload(limits={"memory_limit": memory_limit})
    nodes[2].client("there", **KEPT).subscribed("t", qos=1)
    flood, modest = nodes[1].client("flood"), nodes[1].client("modest")
    nodes[2].kill()
    wait_until(lambda: nodes[1].logged("peer node2 down"), 30)
    while not nodes[1].logged("publishers are throttled until the sessions of node2"):
        flood.expect(p.PUBACK, 60, id=flood.publish("t", bytes(1000000), 1))
    modest.published("t", b"x", 1)
    flood.expect(p.PUBACK, 60, id=flood.publish("t", b"it goes on", 1))
    assert not nodes[1].logged("messages are dropped"), nodes[1].log()


def answer(node, name, version=5, **how):
    """None: the node has closed the connection, as it does with unfinished handshakes while memory is short."""
    client = node.open(version)
    try:
        client.connect(name, **how)
        connack = client.receive()
    except (Closed, ConnectionError):
        return None
    finally:
        client.drop()
    return (connack.reason, connack.session_present) if connack.type == p.CONNACK else None


run(given=lambda one: Secured(secured=True, n=2, **one.config))
