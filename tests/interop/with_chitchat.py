# SPDX-License-Identifier: Apache-2.0
"""with_chitchat.py - vibemqd in a cluster with nodes of the published chitchat crate, 0.9, 0.10 and 0.13

chitchat-peer only gossips. At the address in its key "peer_addr" this test listens itself: the links and messages
that arrive there show what vibemqd has understood.

The programs are built by cargo, once for all build trees that name the same VMQ_CARGO_DIR. Without cargo,
or where crates cannot be fetched, each test is skipped and says why.
"""
import contextlib
import os
import queue
import re
import shutil
import socket
import struct
import subprocess
import sys
import threading

import wire
from lib import cluster, tap
from lib.cluster import Node
from lib.daemon import BUILD
from lib.partner import Partner
from lib.tap import PATIENCE, diagnose, run, skip
from lib.wait import wait_until

INTERVAL_MS = 200
FEATURES = {"0.9": "v09", "0.10": "v010", "0.13": "v013"}
HERE = os.path.dirname(os.path.abspath(__file__))
CRATE = os.path.join(HERE, "chitchat-peer")
TARGET = os.environ.get("VMQ_CARGO_DIR") or os.path.join(BUILD, "cargo")
OLDEST_CARGO = (1, 100)     # rust-version in Cargo.toml


# ---- the programs

def program(version):
    return os.path.join(TARGET, "chitchat-peer-" + version)


def cargo(*arguments):
    return subprocess.run(["cargo", *arguments, "--locked", "--manifest-path", os.path.join(CRATE, "Cargo.toml")],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def reason(text):
    """The line of cargo's output that names the error."""
    lines = [line.strip() for line in text.splitlines() if line.strip()] or ["no output"]
    return next((line for line in lines if line.startswith("error")), lines[-1])


def is_newer_than_the_sources(path):
    sources = [os.path.join(CRATE, *parts) for parts in (["Cargo.toml"], ["Cargo.lock"], ["src", "main.rs"])]
    return os.path.exists(path) and all(os.path.getmtime(path) > os.path.getmtime(s) for s in sources)


def prepare():
    """Builds the programs that are missing or out of date. Returns None, or why that is impossible."""
    if all(is_newer_than_the_sources(program(version)) for version in FEATURES):
        return None
    if not shutil.which("cargo"):
        return "cargo is not installed, so chitchat nodes cannot be built"
    found = subprocess.run(["cargo", "--version"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    match = re.match(r"cargo (\d+)\.(\d+)", found.stdout)
    if not match or tuple(map(int, match.groups())) < OLDEST_CARGO:
        return "cargo %d.%d or later is needed, here: %s" % (*OLDEST_CARGO, reason(found.stdout))
    os.makedirs(TARGET, exist_ok=True)
    fetched = cargo("fetch")
    if fetched.returncode:
        return "crates cannot be fetched: " + reason(fetched.stdout)
    for version, feature in FEATURES.items():
        built = cargo("build", "--release", "--offline", "--target-dir", TARGET, "--no-default-features",
                      "--features", feature)
        assert built.returncode == 0, built.stdout
        os.replace(os.path.join(TARGET, "release", "chitchat-peer"), program(version))
    return None


# ---- links

class Acceptor:
    """Accepts links as a node of VibeMQ does.

    It has threads, because vibemqd replaces a link that does not answer a Ping within a second when a node gossips again.
    """

    def __init__(self, address, node_id):
        host, port = address.rsplit(":", 1)
        self.node_id = node_id
        self.listener = socket.create_server((host, int(port)))
        self.links, self.hellos, self.frames = [], queue.Queue(), queue.Queue()
        self.thread = threading.Thread(target=self.accept, daemon=True)
        self.thread.start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                self.links.append(self.listener.accept()[0])
                threading.Thread(target=self.serve, args=(self.links[-1],), daemon=True).start()

    def serve(self, link):
        with contextlib.suppress(OSError), link, link.makefile("rb") as stream:
            while len(head := stream.read(4)) == 4:
                frame = wire.dec_peer(stream.read(struct.unpack(">I", head)[0]))
                if frame["kind"] == wire.HELLO:
                    link.sendall(wire.peer(wire.HELLO_ACK, node_id=self.node_id, version=1))
                    self.hellos.put(frame)
                elif frame["kind"] == wire.PING:
                    link.sendall(wire.peer(wire.PONG))
                else:
                    self.frames.put(frame)

    def frame(self):
        return self.frames.get(timeout=15 * PATIENCE)

    def await_link(self):
        """Returns the name in its Hello."""
        hello = self.hellos.get(timeout=15 * PATIENCE)
        assert hello["version"] == 1, hello
        return hello["node_id"]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)    # accept() returns
        self.thread.join()
        self.listener.close()
        for link in self.links:
            with contextlib.suppress(OSError):
                link.shutdown(socket.SHUT_RDWR)


# ---- what a test is given

class Meeting:
    def __init__(self, _):
        if missing:
            skip(missing)
        self.node = Node(1, seeds=[], gossip_interval="%dms" % INTERVAL_MS, settings={"log": {"level": "debug"}})
        self.others = []

    def start(self, version, name="cc", i=9, *options, **keys):
        self.others.append(Partner(name, [
            program(version), "--listen", cluster.gossip_address(i), "--seed", cluster.gossip_address(1),
            "--node-id", name, "--interval-ms", str(INTERVAL_MS), *options,
            *(word for kv in keys.items() for word in ("--set", "%s=%s" % kv))]))
        self.others[-1].await_event("ready")
        return self.others[-1]

    def accept_links(self, i, node_id="cc"):
        self.others.append(Acceptor(cluster.peer_address(i), node_id))
        return self.others[-1]

    def await_logged(self, pattern, times=1):
        wait_until(lambda: len(re.findall(pattern, self.node.log())) >= times, 20,
                   lambda: "%s in the log: %s" % (pattern, self.node.log()[-3000:]))

    def __enter__(self):
        self.node.__enter__()
        return self

    def __exit__(self, *what):
        for one in self.others:
            one.__exit__(*what)
        self.node.__exit__(*what)


def state_of(partner, name):
    """The node with this name and the highest generation, as `partner` knows it; or None."""
    partner.tell("state")
    state = partner.await_event("state")
    found = [n for n in state["nodes"] if n["id"]["node_id"] == name]
    return max(found, key=lambda n: n["id"]["generation"], default=None)


def await_key(partner, key, value, name="node1"):
    def is_there():
        node = state_of(partner, name)
        return node and any(kv["key"] == key and kv["value"] == value for kv in node["kvs"])
    wait_until(is_there, 20, lambda: "%s = %s of %s at %s, which said: %s" % (
        key, value, name, partner.name, partner.tail()))


def names(nodes):
    return {(n["id"] if "id" in n else n)["node_id"] for n in nodes}


def await_alive(partner, *wanted):
    """Waits until exactly these nodes are alive for `partner`, itself included."""
    def asked():
        partner.tell("live")
        return partner.take("live", lambda e: names(e["nodes"]) == set(wanted))
    wait_until(asked, 20, lambda: "%s alive for %s, which said: %s" % (wanted, partner.name, partner.tail()))


def each_version(function):
    for version in FEATURES:
        tap.tests.append(tap.Test(function, (version,), " (chitchat %s)" % version))
    return function


# ---- the tests

@each_version
def the_chitchat_node_sees_keys_and_liveness_of_vibemqd(meeting, version):
    other = meeting.start(version)
    await_key(other, "peer_addr", cluster.peer_address(1))
    await_key(other, "subscriptions", "[]")
    await_alive(other, "cc", "node1")
    client = meeting.node.client("s")
    client.subscribed("a/+")
    await_key(other, "subscriptions", '["a/+"]')
    client.subscribed("b/#")
    await_key(other, "subscriptions", '["a/+","b/#"]')
    client.disconnect()
    await_key(other, "subscriptions", "[]")


@each_version
def vibemqd_sees_keys_and_liveness_of_the_chitchat_node(meeting, version):
    acceptor, publisher = meeting.accept_links(9), meeting.node.client("p")
    other = meeting.start(version, peer_addr=cluster.peer_address(9), subscriptions='["first/#"]')
    assert acceptor.await_link() == "node1"
    meeting.await_logged("node cc is alive")
    meeting.await_logged("peer cc up at %s .VibeMQ" % re.escape(cluster.peer_address(9)))
    cluster.await_interest(publisher, "first/x", b"first")
    frame = acceptor.frame()
    assert (frame["topic"], frame["payload"], frame["origin_node"]) == ("first/x", b"first", "node1"), frame

    other.tell("set", "subscriptions", '["second/+"]')
    cluster.await_interest(publisher, "second/x", b"second")
    assert acceptor.frame()["payload"] == b"second"
    meeting.node.await_idle()       # the old filter may end after the new one has begun
    assert publisher.published("first/x", b"", 1).reason == 0x10

    elsewhere = meeting.accept_links(19)
    other.tell("set", "peer_addr", cluster.peer_address(19))
    assert elsewhere.await_link() == "node1"
    meeting.await_logged("peer cc up at %s .VibeMQ" % re.escape(cluster.peer_address(19)))
    assert publisher.published("second/y", b"moved", 1).reason == 0
    assert elsewhere.frame()["payload"] == b"moved"


@each_version
def the_other_node_sees_vibemqd_die_and_return(meeting, version):
    other = meeting.start(version)
    await_key(other, "peer_addr", cluster.peer_address(1))
    await_alive(other, "cc", "node1")
    meeting.node.kill()
    await_alive(other, "cc")
    meeting.node.start()        # it has no seed, but the other still knows its address
    await_key(other, "peer_addr", cluster.peer_address(1))
    await_alive(other, "cc", "node1")


@each_version
def vibemqd_sees_the_other_node_die_and_return(meeting, version):
    publisher = meeting.node.client("p")
    keys = {"peer_addr": cluster.peer_address(9), "subscriptions": '["of/cc"]'}
    with Acceptor(cluster.peer_address(9), "cc") as acceptor:
        other = meeting.start(version, **keys)
        acceptor.await_link()
        meeting.await_logged("node cc is alive")
        cluster.await_interest(publisher, "of/cc")
        other.kill()
    meeting.await_logged("node cc no longer gossips")
    wait_until(lambda: publisher.published("of/cc", b"", 1).reason == 0x10, 20, "the end of its filters")
    acceptor = meeting.accept_links(9)
    meeting.start(version, **keys)
    acceptor.await_link()
    meeting.await_logged("node cc is alive", times=2)
    cluster.await_interest(publisher, "of/cc", b"again")
    while acceptor.frame()["payload"] != b"again":
        pass


@each_version
def deleted_keys_are_gone_and_later_keys_are_not_lost(meeting, version):
    """Deleted and expiring keys, which each node forgets at another time."""
    acceptor, publisher = meeting.accept_links(9), meeting.node.client("p")
    other = meeting.start(version, "cc", 9, "--tombstone-ms", "500", peer_addr=cluster.peer_address(9),
                          subscriptions='["first"]', gone="soon")
    acceptor.await_link()
    cluster.await_interest(publisher, "first")
    other.tell("delete", "gone")
    other.tell("setttl", "brief", "value")
    other.tell("set", "subscriptions", '["second"]')
    cluster.await_interest(publisher, "second")
    other.tell("delete", "brief")

    wait_until(lambda: {kv["key"] for kv in state_of(other, "cc")["kvs"]} == {"peer_addr", "subscriptions"},
               20, "the deleted keys forgotten")
    other.tell("set", "subscriptions", '["third"]')
    cluster.await_interest(publisher, "third", b"third")
    frames = [acceptor.frame() for _ in range(3)]
    assert frames[2]["payload"] == b"third", frames


def all_versions_of_chitchat_form_one_cluster(meeting):
    """They have only vibemqd as their seed."""
    others = {"cc" + v: meeting.start(v, "cc" + v, 9 + i, role=v) for i, v in enumerate(FEATURES)}
    everybody = set(others) | {"node1"}
    for name, other in others.items():
        for version in FEATURES:
            if name != "cc" + version:
                await_key(other, "role", version, "cc" + version)
        await_alive(other, *everybody)


def a_node_with_protocol_version_1_is_answered_in_that_version(meeting):
    other = meeting.start("0.13", "cc", 9, "--protocol", "1", "--trace", subscriptions='["v1/#"]')
    other.await_event("received", lambda e: e["version"] == 1 and "SynAck" in e["debug"])
    await_key(other, "peer_addr", cluster.peer_address(1))
    await_alive(other, "cc", "node1")
    meeting.await_logged("node cc is alive")


for one in (all_versions_of_chitchat_form_one_cluster, a_node_with_protocol_version_1_is_answered_in_that_version):
    tap.test(one)
missing = None if "--list" in sys.argv else prepare()
if missing:
    diagnose("SKIPPED: " + missing)
if "--build" not in sys.argv:
    run(given=Meeting)
