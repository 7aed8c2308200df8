# SPDX-License-Identifier: Apache-2.0
"""paired.py - a bridge to a real broker, over a line with outages, and the retained messages of both"""
import contextlib
import os
import re
import socket
import threading
import time

from lib import cluster, packet as p
from lib.bridges import Site
from lib.cloud import HOST, Line, read_packet, shut
from lib.daemon import Daemon
from lib.mosquitto import Mosquitto
from lib.pair import Secured
from lib.wait import wait_until

TOPICS = ({"out": "t/out/#", "prefix": "far/"}, {"in": "t/in/#", "prefix": "far/"},
          {"both": "t/both/#", "prefix": "far/"})


class Wire(Line):
    """While it is mute, it loses all bytes, and nobody notices. It can also break before some CONNACK packets."""

    is_mute, connacks_to_lose = False, 0
    refuses = False     # while it is cut, so that the bridge knows that no CONNECT has arrived

    def cut(self):
        if self.refuses:
            shut(self.listener)
        super().cut()

    def mend(self):
        super().mend()
        if self.refuses:
            self.listener.close()
            self.listener = socket.create_server((HOST, self.port))
            self.__enter__()

    def copy(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if self.connacks_to_lose and data[0] == p.CONNACK << 4:
                    self.connacks_to_lose -= 1
                    break
                if not self.is_mute:
                    sink.sendall(data)
        shut(source)
        shut(sink)


class Barrier(Wire):
    """It stops before a chosen packet of the bridge, and loses those whose type is in `drops`."""

    is_chosen = reached_at = None
    drops = ()

    def stop_at(self, is_chosen):
        """`is_chosen` gets the type and the body. The event `reached` is set then, and `opened` is waited for."""
        self.reached, self.opened, self.is_chosen = threading.Event(), threading.Event(), is_chosen

    def copy(self, source, sink):
        if source not in self.sockets:
            return super().copy(source, sink)
        with contextlib.suppress(OSError, EOFError), source.makefile("rb") as stream:
            while True:
                first, body = read_packet(stream)
                if self.is_chosen is not None and self.is_chosen(first >> 4, body):
                    self.is_chosen, opened = None, self.opened
                    self.reached_at = time.monotonic()
                    self.reached.set()
                    opened.wait()
                if first >> 4 not in self.drops:
                    sink.sendall(p.raw(first, body))
        shut(source)
        shut(sink)


def has_all_answers(far):
    """Otherwise mosquitto sends old messages again after an outage, even behind newer ones."""
    log = far.log()
    sent = re.findall(r"Sending PUBLISH to (\S+\.far) \(d., q[12], r., m(\d+)", log)
    return set(sent) <= set(re.findall(r"Received PUB(?:ACK|COMP) from (\S+) \(Mid: (\d+)", log))


class Pair:
    """A site, and the broker that its line leads to. Topics are given without their prefixes."""

    def __init__(self, site, line, far):
        self.site, self.line, self.far = site, line, far

    def retain(self, broker, messages, qos=0, expiry_s=0):
        writer = broker.client("writer", 5)
        for topic, payload in messages.items():
            writer.published(("far/t/" if broker is self.far else "t/") + topic, payload, qos, retain=True,
                             properties={"message_expiry_interval": expiry_s} if expiry_s else {})
        writer.disconnect()

    def retained(self, broker):
        prefix = "far/t/" if broker is self.far else "t/"
        return {topic[len(prefix):]: payload for topic, payload in cluster.all_retained(broker, prefix + "#").items()}

    def describe_differences(self, messages):
        here, there = self.retained(self.site), self.retained(self.far)
        lines = ["%s: expected %.40r, here %.40r, there %.40r" % (one, messages.get(one), here.get(one), there.get(one))
                 for one in sorted({*messages, *here, *there})
                 if not messages.get(one) == here.get(one) == there.get(one)]
        return self.site.brief_log() + "\n".join(lines[:20])

    def agree_on(self, messages):
        self.site.await_bridge(retained_synced=True, backlog=0)
        wait_until(lambda: self.retained(self.site) == self.retained(self.far) == messages, 60,
                   lambda: self.describe_differences(messages))
        self.site.await_bridge(retained_synced=True, backlog=0)
        if isinstance(self.far, Mosquitto):
            self.site.until(lambda: has_all_answers(self.far))

    @contextlib.contextmanager
    def outage(self):
        self.line.cut()
        self.site.await_outage()
        yield
        self.line.mend()
        self.site.reload()      # it tries at once


@contextlib.contextmanager
def paired(far, version=5, topics=TOPICS, wire=Wire, **options):
    with far:
        port = far.port if isinstance(far, Mosquitto) else far.addresses[0][1]
        with wire(port) as line, \
                Site(line.port, *topics, protocol_version="5.0" if version == 5 else "3.1.1", **options) as site:
            line.refuses = version < 5
            site.await_bridge()
            yield Pair(site, line, far)


def runner_of(nodes, **members):
    """The node at which the bridge has this state."""
    return wait_until(lambda: next((node for node in nodes for line in node.answer("bridges")
                                    if members.items() <= line.items()), None), 60, str(members))[0]


@contextlib.contextmanager
def paired_cluster():
    """Yields the Pair of mosquitto and the node that runs the bridge, and the other nodes."""
    with mosquitto() as far, Wire(far.port) as line:
        remote = {"name": "far", "address": "mqtt://127.0.0.1:%d" % line.port, "topics": list(TOPICS), "client_id": "a"}
        nodes = Secured(secured=True)
        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "bridge", "remotes": [remote]})
        with nodes:
            wait_until(lambda: sum(one.answer("bridges")[0]["state"] != "elsewhere" for one in nodes.nodes) == 1, 60)
            runner = runner_of(nodes.nodes, retained_synced=True)
            yield Pair(runner, line, far), [node for node in nodes.nodes if node is not runner]


def mosquitto():
    return Mosquitto("allow_anonymous true")


def vibemqd():
    """With MQTT 3.1.1 a bridge waits before it sends CONNECT. If a process stood still then for connect_timeout, the
    CONNECT would stay unanswered, and the bridge would rightly clear nothing."""
    return Daemon({"listeners": [{"address": "127.0.0.1:%d" % cluster.free_port(socket.SOCK_STREAM)}],
                   "limits": {"connect_timeout": "1h"}}, name="far")


def add_journal(site):
    site.stop()
    site.settings["plugins"].append({"name": "persist", "path": os.path.join(site.dir, "journal"),
                                     "file_size": "64KiB"})
    site.start().await_bridge()
