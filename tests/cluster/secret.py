# SPDX-License-Identifier: Apache-2.0
"""secret.py - nodes that share a secret, and others that try to take part, to listen or to disturb"""
import contextlib
import os
import re
import select
import socket
import ssl
import threading

from interop import wire
from lib import cluster, packet as p
from lib.cluster import Node, gossip_address
from lib.proxy import Proxy
from lib.tap import PATIENCE, config, run, test, within
from lib.tiny import counted, section
from lib.wait import wait_until

OLD, NEW = "the old key of the test cluster: 1", "the new key of the test cluster: 2"
FOREIGN = "the key of quite another cluster: 3"


def give(node, *keys, mode="enforce"):
    """Writes a secret for this node only, and its options. They are in force after the next start or reload."""
    path = os.path.join(node.dir, "secret")
    with open(path, "w", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        file.write("\n".join(keys) + "\n")
    node.options.update(secret_file=path, secret_mode=mode)


class Secured(cluster.Cluster):
    """All its nodes have a secret from the start, unless there are no keys."""

    def __init__(self, n=3, keys=(OLD,), **how):
        super().__init__(n, **{"takeover_after": "1h", **how})
        for node in self.nodes if keys else ():
            give(node, *keys)


def for_test(one):
    how = dict(one.config)
    return how.pop("make", Secured)(**how)


def assert_connected(nodes):
    """A message from each node reaches a subscriber on each other node."""
    for reader in nodes:
        client = reader.client("")
        client.subscribed("to/" + reader.name, qos=1)
        for writer in nodes:
            if writer is not reader:
                publisher = writer.client("")
                cluster.await_interest(publisher, "to/" + reader.name, writer.name.encode())
                client.taken("to/" + reader.name, writer.name.encode())
                publisher.drop()
        client.drop()


# ---- nodes with the same secret

@test
def nodes_with_the_same_secret_exchange_messages_and_retained_messages(nodes):
    assert_connected(nodes.nodes)
    nodes[1].client("").published("kept", b"x", 1, retain=True)
    for node in nodes.nodes:
        wait_until(lambda: cluster.retained(node, "kept") == b"x", 10, "the retained message on " + node.name)


@test
@config(n=1, join_timeout="300ms", claim_timeout="60s")
def a_client_does_not_wait_for_other_nodes_when_its_node_is_alone(nodes):
    """They might have its session, so it waits for join_timeout."""
    nodes[1].client("a", clean=False, properties={"session_expiry_interval": 1000}, timeout=10)


class Traffic:
    """Numbered messages from node1 to a subscriber on each other node. None may be lost, repeated or late."""

    def __init__(self, nodes):
        self.count = 0
        self.readers = [node.client("reader at " + node.name) for node in nodes.nodes[1:]]
        self.writer = nodes[1].client("writer")
        for i, reader in enumerate(self.readers):
            reader.subscribed("t", "only/%d" % i, qos=1)
            cluster.await_interest(self.writer, "only/%d" % i)
            reader.taken("only/%d" % i)

    def send(self, n=20):
        for _ in range(n):
            assert self.writer.published("t", b"%d" % self.count, 1).reason == 0, "a subscription was forgotten"
            self.count += 1

    def check(self):
        for reader in self.readers:
            for i in range(self.count):
                reader.taken("t", b"%d" % i, timeout=10)
            reader.expect_quiet()


def change(nodes, traffic, *keys, mode="enforce"):
    """Gives the nodes another secret or mode, one after the other, while messages are published."""
    for node in nodes.nodes:
        give(node, *keys, mode=mode)
        node.reload()
        traffic.send()
        cluster.await_mesh(nodes.nodes)
        traffic.send()


@test
@within(120)
@config(keys=())
def a_secret_is_introduced_while_messages_are_published(nodes):
    traffic = Traffic(nodes)
    for mode in ("accept", "send", "enforce"):
        change(nodes, traffic, OLD, mode=mode)
    assert nodes[1].logged("turns on move_sessions, copy and takeover: this needs a restart"), nodes[1].log()
    traffic.check()
    assert_connected(nodes.nodes)


@test
@within(120)
def a_key_is_replaced_while_messages_are_published(nodes):
    traffic = Traffic(nodes)
    for keys in ((OLD, NEW), (NEW, OLD)):
        change(nodes, traffic, *keys)
    for node in nodes.nodes:
        assert not node.logged("peer node. down"), node.log()
    change(nodes, traffic, NEW)
    traffic.check()
    assert_connected(nodes.nodes)
    stranger = Node(4, copy=False)      # with a map it would wait for its seeds
    give(stranger, OLD)
    with stranger:
        await_refusal(nodes[1], stranger)


@test
@config(n=1)
def a_reload_with_a_wrong_secret_changes_nothing(nodes):
    give(nodes[1], "short")
    nodes[1].signal(1)
    wait_until(lambda: nodes[1].logged(r"reload failed.*secret:1: this key has 5 characters"), 10, nodes[1].log)
    second = Node(2)
    give(second, OLD)
    nodes.nodes.append(second.start())
    cluster.await_mesh(nodes.nodes)


def connections_to(nodes):
    """The pairs of addresses of all open connections to the nodes' ports for peers, which include those of agents."""
    hosts = "|".join(socket.inet_aton(cluster.address(node.i))[::-1].hex().upper() for node in nodes.nodes)
    with open("/proc/net/tcp", encoding="utf-8") as file:
        return set(re.findall(r": ((?:%s):%04X \S+) 01 " % (hosts, cluster.PEER_PORT), file.read()))


def assert_cut_off(nodes):
    """The secret of node2 was changed, and node1 has not got it."""
    before = wait_until(lambda: connections_to(nodes), 20)[0]
    nodes[2].reload()
    wait_until(lambda: not before & connections_to(nodes), 20, "the end of all connections between the nodes")
    for node in nodes.nodes:
        wait_until(lambda: not node.peers(), 20, "the end of the links of " + node.name)
    client = nodes[1].client("")
    wait_until(lambda: client.published("t", b"", 1).reason == 0x10, 20, "no interest of node2")


@test
@config(n=2, gossip_interval="100ms")
def links_whose_key_was_removed_are_closed(nodes):
    give(nodes[2], NEW)
    assert_cut_off(nodes)


@test
@config(n=2, keys=(), gossip_interval="100ms")
def links_that_are_not_encrypted_are_closed_when_encryption_is_enforced(nodes):
    give(nodes[2], OLD)
    assert_cut_off(nodes)


# ---- nodes without it

def await_refusal(node, stranger):
    wait_until(lambda: node.logged("gossip from %s was refused" % gossip_address(stranger.i)), 20,
               "the refusal of " + stranger.name)


@test
@within(60)
def a_node_without_the_secret_learns_nothing_and_is_not_heard(nodes):
    nodes[1].client("").published("kept", b"x", 1, retain=True)
    for i, keys in ((4, ()), (5, (FOREIGN,))):
        # It even knows the name of a node, and all addresses.
        stranger = Node(i, seeds=(1, 2, 3), settings={"log": {"level": "debug"}}, gossip_interval="100ms",
                        join_timeout="1s", copy=False)
        if keys:
            give(stranger, *keys)
        with stranger:
            stranger.client("").published("kept", b"forged", 1, retain=True)
            subscriber = stranger.client("")
            subscriber.subscribed("#")
            subscriber.taken("kept", b"forged")
            for node in nodes.nodes:
                await_refusal(node, stranger)
            nodes[1].client("").published("live", b"x", 1)
            subscriber.expect_quiet()
            assert not stranger.peers() and not stranger.logged("node[123]"), stranger.log()
    for node in nodes.nodes:
        assert cluster.retained(node, "kept") == b"x"
        assert not node.logged("node[45]"), node.log()
    assert_connected(nodes.nodes)


@test
@within(90)
def a_link_that_falls_silent_is_not_blamed_on_the_secret(nodes):
    with socket.create_connection((cluster.address(1), cluster.PEER_PORT)):
        line = wait_until(lambda: nodes[1].logged("was refused: .*took too long.*"), 60, nodes[1].log)[0][0]
    assert "firewall" in line and "secret" not in line, line


@test
def a_link_that_somebody_leads_to_another_node_is_refused(nodes):
    nodes[3].kill()
    with Proxy((cluster.address(3), cluster.PEER_PORT), (cluster.address(2), cluster.PEER_PORT)) as proxy:
        wait_until(lambda: sum(one.ended == 2 for one in proxy.connections) >= 4, 20, "node1 and node2 to dial node3")
        wait_until(lambda: nodes[2].logged("a link from .* was refused: it is for another node"), 10, nodes[2].log)
    assert_connected(nodes.nodes[:2])
    for node in nodes.nodes[:2]:
        assert not node.logged("peer node[12] down"), node.log()


# ---- datagrams that are sent again

class Relay:
    """Forwards and records the gossip between two nodes. Each knows the other by an address of the relay."""

    def __init__(self, nodes):
        self.targets = {}       # socket -> (node that receives what arrives there, socket that it comes from)
        self.recorded = []      # (datagram, socket it came from, address of its receiver)
        first, second = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in nodes]
        for node, own, other in ((nodes[0], first, second), (nodes[1], second, first)):
            i = 100 + node.i
            own.bind((cluster.address(i), cluster.GOSSIP_PORT))
            node.options.update(gossip_advertise_addr=gossip_address(i), seeds=[gossip_address(101)])
            self.targets[own] = ((cluster.address(node.i), cluster.GOSSIP_PORT), other)
        self.ending = threading.Event()
        self.thread = threading.Thread(target=self.forward)
        self.thread.start()

    def forward(self):
        while not self.ending.is_set():
            for own in select.select(list(self.targets), [], [], 0.1)[0]:
                address, other = self.targets[own]
                datagram = own.recv(1 << 16)
                self.recorded.append((datagram, other, address))
                other.sendto(datagram, address)

    def repeat(self, recorded):
        """The system drops datagrams if too many wait, and those for node1 are counted."""
        for i, (datagram, source, address) in enumerate(recorded):
            if i % 20 == 0:
                wait_until(lambda: is_read((cluster.address(1), cluster.GOSSIP_PORT)), 10, "node1 to read")
            source.sendto(datagram, address)

    def close(self):
        self.ending.set()
        self.thread.join()
        for one in self.targets:
            one.close()

    def await_silence(self):
        """Waits until everything is forwarded. The nodes must not send any more."""
        wait_until(lambda: not select.select(list(self.targets), [], [], 0.1)[0], 10, "the last gossip")

    def await_more(self, n=50):
        """Waits until the nodes have sent more datagrams, so they have read all that were sent to them before."""
        before = len(self.recorded)
        wait_until(lambda: len(self.recorded) >= before + n, 20, "more gossip")


class Relayed(Secured):
    def __init__(self):
        super().__init__(2, gossip_interval="100ms")
        for node in self.nodes:
            node.settings["plugins"].append(section("counts", "counts"))
        self.relay = Relay(self.nodes)

    def close(self):
        self.relay.close()
        super().close()

    def __exit__(self, *what):
        self.relay.close()
        super().__exit__(*what)


def assert_unwanted(node, topic):
    client = node.client("")
    wait_until(lambda: client.published(topic, b"", 1).reason == 0x10, 20, "no interest in " + topic)
    client.drop()


@test
@within(60)
@config(make=Relayed)
def recorded_datagrams_that_are_sent_again_change_nothing(nodes):
    unheard = len(nodes.relay.recorded)     # some may have been sent before the other node was there
    nodes[2].client("").subscribed("old")
    cluster.await_interest(nodes[1].client(""), "old")
    nodes.relay.await_more()
    recorded = list(nodes.relay.recorded)
    nodes[2].kill()
    nodes[2].start()
    cluster.await_mesh(nodes.nodes)
    assert_unwanted(nodes[1], "old")
    nodes.relay.repeat(recorded)
    nodes.relay.await_more()
    client = nodes[1].client("")
    assert client.published("old", b"", 1).reason == 0x10, "the subscription has come back"
    assert_connected(nodes.nodes)
    heard = sum(address[0] == cluster.address(1) for _, _, address in recorded[unheard:])
    assert counted(nodes[1])["vibemq_cluster_datagrams_repeated_total"] >= heard > 10


@test
@within(60)
@config(make=Relayed)
def recorded_datagrams_that_a_restarted_node_hears_first_do_no_lasting_harm(nodes):
    nodes[2].client("").subscribed("old")
    cluster.await_interest(nodes[1].client(""), "old")
    nodes.relay.await_more()
    recorded = list(nodes.relay.recorded)
    nodes[2].kill()
    nodes[2].start()
    nodes[2].freeze()       # so node1 does not hear its present start before the recordings
    try:
        nodes[1].kill()
        nodes.relay.await_silence()
        nodes[1].start()
        nodes.relay.repeat(recorded)
        nodes.relay.await_more(10)
    finally:
        nodes[2].thaw()
    cluster.await_mesh(nodes.nodes)
    assert_unwanted(nodes[1], "old")
    assert_connected(nodes.nodes)


# ---- a walk over all ports

def open_ports(node):
    """All ports of the node but the one for clients, as ("tcp" or "udp", address)."""
    folder = "/proc/%d/fd" % node.process.pid
    inodes, found = set(), []
    for fd in os.listdir(folder):
        with contextlib.suppress(FileNotFoundError):    # a connection may end meanwhile
            inodes.add(os.readlink(os.path.join(folder, fd))[8:-1])
    for kind, state in (("tcp", "0A"), ("udp", "07")):
        with open("/proc/net/" + kind, encoding="utf-8") as file:
            for fields in [line.split() for line in file][1:]:
                host, port = fields[1].split(":")
                address = (socket.inet_ntoa(bytes.fromhex(host)[::-1]), int(port, 16))
                if fields[9] in inodes and fields[3] == state and address not in node.addresses:
                    found.append((kind, address))
    return found


def client_hello(version):
    """The first bytes of a client that has no key."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = context.maximum_version = version
    out = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), out, server_hostname="node1").do_handshake()
    return out.read()


def hello(trailer=b""):
    return wire.frame(wire.varint(wire.HELLO) + wire.bstr("node2") + wire.u8(1) + trailer)


TCP_PROBES = (
    b"", b"\r\n\r\n", b"GET / HTTP/1.0\r\n\r\n", b"\0" * 100, hello(), hello(b"MX\x01\x01" + wire.bstr("1")),
    p.connect(5, "probe"), client_hello(ssl.TLSVersion.TLSv1_2), client_hello(ssl.TLSVersion.TLSv1_3),
)
STRANGER = ("stranger", 1, ("192.0.2.1", 7946))
UDP_PROBES = (
    b"", b"\0" * 100, b"VE\x01" + bytes(100),
    wire.gossip(wire.SYN, digest_={STRANGER: (1, 0, 0)}, cluster_id="vibemq") + bytes(1200),
    wire.gossip(wire.SYN, digest_={STRANGER: (1, 0, 0)}, cluster_id="another") + bytes(1200),
    wire.gossip(wire.SYNACK, digest_={STRANGER: (1, 0, 0)}, delta=[]),
    wire.gossip(wire.ACK, delta=[]),
)


def ask_tcp(address, probe):
    """All bytes that a connection returns until the node closes it."""
    answer = b""
    with socket.create_connection(address, 20 * PATIENCE) as one, contextlib.suppress(ConnectionError):
        one.sendall(probe)
        with contextlib.suppress(OSError):      # the node may have reset the connection already
            one.shutdown(socket.SHUT_WR)
        while more := one.recv(1 << 16):
            answer += more
    return answer


def is_read(address):
    """Whether the node has read all datagrams that were sent there."""
    host = socket.inet_aton(address[0])[::-1].hex().upper()
    with open("/proc/net/udp", encoding="utf-8") as file:
        return re.search(r" %s:%04X \S+ \S+ \w+:00000000 " % (host, address[1]), file.read())


def ask_udp(node, address, probe):
    """The answer to a datagram, or b"". The node has a single worker, which answers before it reads a later ping."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
        one.sendto(probe, address)
        wait_until(lambda: is_read(address), 10, "the datagram to be read")
        node.client("").pinged()
        one.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            return one.recv(1 << 16)
    return b""


def walk(nodes):
    """All answers of all ports, but TLS alerts, which say only that there was no handshake."""
    answers = []
    for node in nodes.nodes:
        ports = open_ports(node)
        assert {kind for kind, _ in ports} == {"tcp", "udp"}, ports
        for kind, address in ports:
            for probe in TCP_PROBES if kind == "tcp" else UDP_PROBES:
                answer = ask_tcp(address, probe) if kind == "tcp" else ask_udp(node, address, probe)
                if answer and not re.fullmatch(rb"\x15\x03.\0\x02..", answer, re.S):
                    answers.append((kind, probe, answer))
    return answers


@test
@config(n=1, join_timeout="300ms")
def a_reload_does_not_open_a_node_with_a_cluster_map(nodes):
    give(nodes[1], OLD, mode="accept")
    nodes[1].reload()
    assert b"node1" not in ask_tcp((cluster.address(1), cluster.PEER_PORT), hello())
    assert nodes[1].logged("so these stay as they are") and not nodes[1].logged("secret_mode is accept")


@test
@config(n=1, keys=(), settings={"workers": 1}, join_timeout="100ms")
def only_gossip_with_the_very_cluster_id_learns_the_name_of_a_node(nodes):
    for cluster_id in "vibemx", "vibe", "", "vibemq2", "vibemq":
        syn = wire.gossip(wire.SYN, digest_={}, cluster_id=cluster_id) + bytes(1200)
        answer = ask_udp(nodes[1], (cluster.address(1), cluster.GOSSIP_PORT), syn)
        assert (b"node1" in answer) == (cluster_id == "vibemq"), (cluster_id, answer)


@test
@within(60)
@config(settings={"workers": 1})
def a_walk_over_all_ports_of_a_cluster_with_a_secret_gets_nothing(nodes):
    assert walk(nodes) == []


@test
@within(60)
@config(settings={"workers": 1}, keys=())
def the_same_walk_finds_the_names_of_the_nodes_if_there_is_no_secret(nodes):
    found = walk(nodes)
    for kind in ("tcp", "udp"):
        assert any(kind == one and b"node1" in answer for one, _, answer in found), found


run(given=for_test)
