# SPDX-License-Identifier: Apache-2.0
"""cluster.py - a cluster of several daemons

Each node has a loopback address of its own, which is derived from the process id of the test. All nodes use
the same two ports, which were free on all addresses when the test began.

With VIBEMQD_SECRET=FILE in the environment all nodes have that secret. Tests that forge links or gossip then fail.

Each node has a control socket, at which this module asks for its peers and for the cluster map.
"""
import contextlib
import os
import random
import re
import signal
import socket

from lib import packet as p, tap
from lib.control import ask, with_control
from lib.daemon import TROUBLE, Daemon
from lib.wait import wait_until

ROUNDS = int(os.environ.get("VMQ_ROUNDS", "0"))     # how often tests repeat something; 0: as they choose


def address(i):
    pid = os.getpid()
    return "127.%d.%d.%d" % (1 + pid // 250 % 250, 1 + pid % 250, i)


given_ports = set()     # some are not bound before the next one is chosen


def free_port(kind):
    """It stays free: the system gives later ones to connections, and to listeners that leave the choice to it."""
    with open("/proc/sys/net/ipv4/ip_local_port_range", encoding="ascii") as file:
        end = int(file.read().split()[0])
    while True:
        port = random.SystemRandom().randrange(end // 2, end)
        with contextlib.suppress(OSError), socket.socket(socket.AF_INET, kind) as probe:
            probe.bind(("0.0.0.0", port))
            if port not in given_ports:
                given_ports.add(port)
                return port


GOSSIP_PORT, PEER_PORT = free_port(socket.SOCK_DGRAM), free_port(socket.SOCK_STREAM)


def gossip_address(i):
    return "%s:%d" % (address(i), GOSSIP_PORT)


def peer_address(i):
    return "%s:%d" % (address(i), PEER_PORT)


class Node(Daemon):
    """node_id nodeI at address(I); `seeds` are indexes of nodes, or "host:port"."""

    def __init__(self, i, seeds=(1,), settings=None, **options):
        self.i = i
        self.options = {
            "name": "cluster", "node_id": "node%d" % i,
            "gossip_addr": gossip_address(i), "peer_addr": peer_address(i),
            "seeds": [s if isinstance(s, str) else gossip_address(s) for s in seeds],
        }
        if "VIBEMQD_SECRET" in os.environ:
            self.options["secret_file"] = os.environ["VIBEMQD_SECRET"]
        self.options.update(options)
        super().__init__(dict({"plugins": [self.options]}, **(settings or {})), "node%d" % i)
        with_control(self)

    def move(self, i):
        """Changes its address from the next start on."""
        self.options.update(gossip_addr=gossip_address(i), peer_addr=peer_address(i))

    def write_settings(self):
        """A node without a secret must say so, unless it is only on loopback."""
        is_local = all(str(self.options.get(key)).startswith("127.") for key in ("gossip_addr", "peer_addr"))
        if is_local or self.options.keys() & {"secret_file", "secret_mode"}:
            return super().write_settings()
        self.options["secret_mode"] = "none"
        try:
            return super().write_settings()
        finally:
            del self.options["secret_mode"]

    def has_map(self):
        options = self.options
        return ("secret_file" in options and options.get("secret_mode", "enforce") == "enforce"
                and options.get("copy", True) and options.get("move_sessions", True))

    def await_ready(self, timeout=30):
        return super().await_ready(timeout)

    def find_addresses(self):
        """A node that was taken for dead starts its program again, so the last addresses in its log count."""
        return re.findall(r"listening on (127\.[\d.]+):(\d+)", self.log())[-len(self.settings["listeners"]):]

    def is_ready(self):
        """With a map it says what it waits for before it has a journal, and listeners."""
        return super().is_ready() and (not self.has_map() or self.logged("(?s)listening on.*broker: (ready|waiting)"))

    def wait_exit(self, timeout=60):
        return super().wait_exit(timeout)

    def check_log(self):
        """Also that of its earlier processes and of its stand-ins, whose exit status no test sees."""
        super().check_log()
        log = self.whole_log()
        trouble = TROUBLE.search(log) or re.search("Bail out!", log)
        assert not trouble, "%s reports trouble: %s" % (self.name, log[max(0, trouble.start() - 2000):][:8000])

    def answer(self, command, **arguments):
        """Its own lines for a command; none if it has not begun yet, has ended, or starts again."""
        try:
            return ask(self, command, node=self.options.get("node_id", socket.gethostname()), **arguments)
        except (FileNotFoundError, ConnectionError):
            return []

    def peers(self):
        """The names of the peers whose link is up, as `vibemqctl peers` shows them."""
        lines = self.answer("peers")
        assert all(line["type"] == "peer" for line in lines), lines
        return {line["peer"] for line in lines if "connected_for_s" in line}

    def status(self):
        return next(iter(self.answer("status")), {})

    def keeps_all(self):
        """Whether it spools every message, because it does not know what some node wants."""
        return any(line.get("value") for line in self.answer("counters", counter="vibemq_catch_all_spools"))

    def map(self):
        return Map(self.answer("cluster"))


class Map:
    """What `vibemqctl cluster` shows at one node. It is empty while that has no map."""

    def __init__(self, lines):
        self.lines = lines
        self.summary = next((line for line in lines if line["type"] == "cluster"), {})
        self.members = {line["member"]: line for line in lines if line["type"] == "member"}
        self.journals = [line for line in lines if line["type"] == "journal"]

    def journal(self, origin, state="active"):
        return next((one for one in self.journals if (one["origin"], one["state"]) == (origin, state)), None)

    def replicas(self, origin, state="active"):
        """The names of the nodes that have a listed copy beside the writer's."""
        journal = self.journal(origin, state)
        return set(journal["copies"].split()) - {journal["writer"]} if journal else set()

    def is_served_by(self, nodes):
        """Whether each of these nodes writes one journal, and there is no other one."""
        return sorted((one["writer"], one["state"]) for one in self.journals) == sorted(
            (node.name, "active") for node in nodes)


def await_map(node, condition, timeout=60):
    """Returns the first true value of the condition, which gets the node's map."""
    return wait_until(lambda: condition(node.map()), timeout, lambda: "at %s: %s" % (node.name, node.map().lines))[0]


def await_hold(node, *holds):
    """Waits until this is the reason why the node holds acknowledgements, and returns its status."""
    def status():
        line = node.status()
        return line if line.get("hold") in holds else None
    return wait_until(status, 60, lambda: "%s at %s: %s" % (holds, node.name, node.status()))[0]


def await_whole(nodes):
    """Waits until only these nodes have journals, all serve, and they would survive a loss if they ever can."""
    can_survive = len(nodes) > 2 and all(node.options.get("takeover", True) for node in nodes)
    for node in nodes:
        await_map(node, lambda map: map.is_served_by(nodes) and (map.summary["survives"] or not can_survive))
    for node in nodes:
        wait_until(lambda: (node.status().get("state"), node.status().get("hold")) == ("ready", "none"), 60, node.status)


def is_mesh(nodes):
    names = {n.name for n in nodes}
    return all(n.peers() >= names - {n.name} for n in nodes)


def await_mesh(nodes, timeout=30):
    """Waits until each node has a link to each other node; returns how many seconds that took."""
    return wait_until(lambda: is_mesh(nodes), timeout, lambda: "a full mesh: %s" % {
        n.name: sorted(n.peers()) for n in nodes})[1]


def await_settled(node):
    """Waits until the node knows all its peers.

    Before that it keeps all messages for them, so that an acknowledgement does not tell whether there are
    subscribers.
    """
    publisher = node.client("")
    wait_until(lambda: publisher.published("nobody/wants/this", b"", 1).reason != 0, 10, "the peers of " + node.name)
    publisher.drop()


def await_interest(publisher, topic, payload=b"", timeout=10):
    """Publishes until the node of the publisher knows a filter that matches. Subscribers receive one message.

    Until then the reason of the PUBACK is 0x10, "no matching subscribers"; but not while the node keeps all messages.
    """
    if isinstance(publisher.daemon, Node):
        wait_until(lambda: not publisher.daemon.keeps_all(), 30, "the peers of " + publisher.daemon.name)
    return wait_until(lambda: publisher.published(topic, payload, 1).reason == 0, timeout,
                      "interest in %s where %s is" % (topic, publisher.socket.getpeername()))[1]


def await_filters(nodes):
    """Waits until each node knows a filter of each other one. With a subscriber at its own node, no PUBACK tells that."""
    def knows_all(node):
        return sum(line["filters"] > 0 for line in node.answer("peers")) == len(nodes) - 1
    wait_until(lambda: all(map(knows_all, nodes)), 20, lambda: [node.answer("peers") for node in nodes])


def drain(client):
    """Sends a ping and returns all packets that come before its answer."""
    client.send(p.PINGREQ_BYTES)
    got = []
    while True:
        packet = client.receive()
        if packet.type == p.PINGRESP:
            return got
        got.append(packet)


def all_retained(node, filter):
    """The payloads of the retained messages that a new subscriber receives, by topic."""
    reader = node.client("")
    reader.subscribed(filter)
    got, more = drain(reader), True
    while more:     # the broker sends them in several parts
        reader.await_idle()
        more = drain(reader)
        got += more
    reader.drop()
    return {packet.topic: packet.payload for packet in got}


def retained(node, topic):
    """The payload of the retained message of a topic, or None."""
    return all_retained(node, topic).get(topic)


def start_together(*nodes):
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.await_ready(60)


def stop_together(*nodes):
    for node in nodes:
        node.signal(signal.SIGTERM)
    for node in nodes:
        assert node.wait_exit() == 0, "%s ended with %d" % (node.name, node.process.returncode)


class Cluster:
    def __init__(self, n=3, **how):
        self.nodes = [Node(i + 1, **how) for i in range(n)]

    def __getitem__(self, i):
        """The first node is number 1, as in its name."""
        return self.nodes[i - 1]

    def __enter__(self):
        try:
            start_together(*self.nodes)
            await_mesh(self.nodes)
            if all(node.has_map() for node in self.nodes):
                await_whole(self.nodes)
            for node in self.nodes:
                await_settled(node)
            return self
        except BaseException:
            self.close()
            raise

    def __exit__(self, kind, error, trace):
        """Stops all nodes, which also checks their logs, and raises the first failure."""
        first = None
        try:
            if kind in (None, tap.Skipped):
                for node in self.nodes:
                    if node.is_running():
                        node.thaw()     # a skip can come anywhere
                first = self.stop_members()
            for node in self.nodes:
                try:
                    node.__exit__(kind or (first and AssertionError), error, trace)
                except AssertionError as failure:
                    first = first or failure
        finally:
            self.close()        # also if the time of the test was over meanwhile: the next one needs the addresses
        if first is not None and kind in (None, tap.Skipped):
            raise first

    def stop_members(self):
        """One after the other, each would hand everything over to the next. Returns what has failed."""
        try:
            stop_together(*(node for node in self.nodes if node.has_map() and node.is_running()))
        except AssertionError as failure:
            return failure
        return None

    def close(self):
        for node in self.nodes:
            node.close()


def for_test(one):
    """For run(given=…): a cluster with the arguments of the test's @config, by default of three nodes."""
    return Cluster(**one.config)
