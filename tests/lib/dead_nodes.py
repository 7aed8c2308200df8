# SPDX-License-Identifier: Apache-2.0
"""dead_nodes.py - a cluster with a map whose nodes fail over, and steps that its tests share"""
import contextlib
import os
import signal
import socket

from lib import cluster, packet as p
from lib.mqtt import Closed
from lib.pair import Secured
from lib.tap import Test, tests
from lib.wait import wait_until

# A client waits for a failover: for 30 s at most, the default of claim_timeout.
SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}, "timeout": 35}
UNLIMITED = {"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}}
SERVER_UNAVAILABLE, SERVER_BUSY, USE_ANOTHER_SERVER = 0x88, 0x89, 0x9C
CLIENT_PORT = cluster.free_port(socket.SOCK_STREAM)


class Nodes(Secured):
    """A node keeps its address for clients when it starts its program again.

    `first`: options that only node1 has.
    """

    def __init__(self, on_disk=False, first=(), **how):
        super().__init__(**{"secured": True, "settings": UNLIMITED, "ack_timeout": "2s", **how})
        self[1].options.update(first)
        self.on_disk = on_disk
        for node in self.nodes:
            self.equip(node)

    def equip(self, node):
        node.settings["listeners"] = [{"address": "%s:%d" % (cluster.address(node.i), CLIENT_PORT)}]
        node.folder = os.path.join(node.dir, "journal")
        if self.on_disk:
            node.settings["plugins"].append({"name": "persist", "path": node.folder, "file_size": "256KiB"})

    def add(self, **options):
        """One more node, which is not started yet."""
        shared = {key: self[1].options[key] for key in ("secret_file", "ack_timeout", "takeover_after", "seeds")}
        node = cluster.Node(len(self.nodes) + 1, **{**shared, **options})
        self.equip(node)
        self.nodes.append(node)
        return node

    def named(self, name):
        return next(node for node in self.nodes if node.name == name)

    def without(self, *some):
        return [node for node in self.nodes if node not in some]

    def crash(self, *some):
        """Ends all their processes at once, as the loss of machines does. Their ports refuse connections."""
        for node in some:
            node.freeze()
        for node in some:
            crash(node)
            if node.i in self.proxies:
                self.proxies.pop(node.i).close()


def for_test(one):
    return Nodes(**one.config)


def with_and_without_disks(function):
    """In the place of @test."""
    for on_disk, suffix in ((False, " (in memory)"), (True, " (on disk)")):
        tests.append(Test(function, suffix=suffix))
        tests[-1].config = dict(tests[-1].config, on_disk=on_disk)
    return function


def stand_ins(node):
    """The process ids of the stand-ins that a node has now."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open("/proc/%s/stat" % pid, encoding="utf-8") as file:
            if int(file.read().rpartition(")")[2].split()[1]) == node.process.pid:
                found.append(int(pid))
    return found


def crash(node):
    for pid in stand_ins(node):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    node.kill()


def replica_of(nodes, node):
    """While its replica is replaced, the map may list two."""
    def only_one(map):
        names = map.replicas(node.name)
        return len(names) == 1 and names.pop()
    return nodes.named(cluster.await_map(node, only_one))


def replica_folders(node):
    return sorted(name for name in os.listdir(node.folder) if name.startswith("replica-"))


def await_no_remains(nodes):
    """Waits until these nodes have no stand-in, and no folder but for the journals that they serve."""
    cluster.await_whole(nodes)

    def remains(node):
        journals = {one["journal"] for one in node.map().journals}
        names = os.listdir(node.folder) if os.path.exists(node.folder) else []
        return stand_ins(node) + [name for name in names if name.startswith(("stand-in", "aside"))
                                  or name.startswith("replica-") and name.split("-")[1] not in journals]
    for node in nodes:
        wait_until(lambda: not remains(node), 60, lambda: remains(node))


def try_session(node, name):
    """A connected client; None if it has to try again."""
    try:
        client = node.open()
        client.connect(name, clean=False, properties=SESSION["properties"])
        client.connack = client.receive(SESSION["timeout"])
    except (ConnectionError, Closed):
        return None
    assert client.connack.type == p.CONNACK, client.connack
    assert client.connack.reason in (0, SERVER_UNAVAILABLE, SERVER_BUSY), client.connack
    return None if client.connack.reason else client


def connect(node, name):
    """The client tries until it is accepted."""
    return wait_until(lambda: try_session(node, name), 60, lambda: "%s at %s: %s" % (name, node.name, node.status()))[0]


def find_session(node, name):
    client = connect(node, name)
    assert client.connack.session_present, "%s has lost its session" % name
    return client


def leave_session(node, name, qos):
    client = connect(node, name)
    client.subscribed("a", qos=qos)
    client.disconnect()
    node.await_idle()       # it has sent the filter to its peers, which may be after the SUBACK


def publish(node, *payloads):
    """To the sessions of leave_session(), with QoS 2."""
    client = node.client("")
    node.await_idle()       # it has read their filters, unless a proxy is between the nodes
    for payload in payloads:
        client.published("a", payload, 2)
    client.disconnect()


def take(client, *payloads):
    """The client gets these messages with QoS 2, each once, and no others. Returns their order."""
    got, unfinished = [], set()
    while len(got) < len(payloads) or unfinished:
        packet = client.receive(40)
        if packet.type == p.PUBLISH:
            got.append(packet.payload)
            unfinished.add(packet.id)
            client.ack(p.PUBREC, packet.id)
        else:
            assert packet.type == p.PUBREL, packet
            unfinished.discard(packet.id)
            client.ack(p.PUBCOMP, packet.id)
    assert sorted(got) == sorted(payloads), got
    client.expect_quiet()
    return got


def await_known(node, other):
    """Waits until `other` knows all subscriptions that clients of the node have made."""
    topic = "known/%s/%s" % (node.name, other.name)
    client = node.client("")
    client.subscribed(topic)
    publisher = other.client("")

    def has_come():
        publisher.published(topic, b"", 1)
        return cluster.drain(client)
    wait_until(has_come, 20, topic)
    client.drop()
    publisher.drop()
