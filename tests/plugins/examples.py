#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""examples.py - docs/writing-a-plugin.md and its examples, built against the installed headers, on three nodes"""
import contextlib
import os
import pathlib
import re
import socketserver
import threading

from lib import cluster, packet as p
from lib.control import ask
from lib.daemon import Daemon
from lib.dead_nodes import SESSION, Nodes
from lib.installed import SOURCE, Installed, make_variable
from lib.pair import await_filters
from lib.tap import reason_codes, run, test, within
from lib.tiny import said, section
from lib.users import LASTING, PASSWORD, login, write, write_users
from lib.wait import wait_until

EXAMPLES = ("allowlist", "inbox", "timestamp", "validate")
NOT_AUTHORIZED, SERVER_UNAVAILABLE, BAD_PASSWORD, BAD_PAYLOAD = 0x87, 0x88, 0x86, 0x99
GUIDE = pathlib.Path(SOURCE, "docs", "writing-a-plugin.md").read_text(encoding="utf-8")


def listing(language):
    return re.search("^```%s\n(.*?)^```" % language, GUIDE, re.M | re.S)[1]


class Question(socketserver.StreamRequestHandler):
    def handle(self):
        *head, _, client_id = (self.rfile.readline().strip() for _ in range(7))
        assert head == [b"*3", b"$9", b"SISMEMBER", b"$12", b"mqtt:allowed"], head
        if client_id.startswith(b"slow"):
            self.server.waiting.append(client_id)
            self.server.released.wait()
        with contextlib.suppress(OSError):
            self.wfile.write({b"stranger": b":0\r\n", b"unlucky": b"-ERR\r\n"}.get(client_id, b":1\r\n"))


class Store(socketserver.ThreadingTCPServer):
    """Answers as Redis does. Its set has every identifier but "stranger"."""
    daemon_threads, request_queue_size = True, 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Question)
        self.waiting, self.released = [], threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.released.set()
        self.shutdown()
        self.server_close()


def make_nodes(installed, store):
    """The plugin "a" comes last, and logs each call of on_publish."""
    nodes = Nodes(on_disk=True)
    for node in nodes.nodes:
        installed.equip(node).settings["plugins"] += [
            {"name": "allowlist", "store": "127.0.0.1:%d" % store.server_address[1]},
            {"name": "auth", "users": write_users(node, "ann", "bob"), "allow_anonymous": True},
            {"name": "validate", "filter": "sensors/#", "pattern": "-?[0-9.]+"},
            {"name": "inbox"}, {"name": "timestamp"}, section("on_publish", "a")]
    return nodes


def try_login(node, client_id, user="ann", password=PASSWORD):
    client = node.open()
    client.connect(client_id, username=user, password=password)
    return client


def resume(node, client_id, **how):
    """Tries again while the node waits for a failover."""
    def attempt():
        client = node.open()
        client.connect(client_id, username="ann", password=PASSWORD, clean=False, properties=LASTING, **how)
        return client.expect(p.CONNACK, SESSION["timeout"]).reason == 0 and client
    return wait_until(attempt, 60, node.brief_log)[0]


def take_stamp(client, topic, payload):
    """The message has exactly one timestamp."""
    ((name, value),) = client.taken(topic, payload, timeout=40).properties["user_property"]
    assert name == "timestamp" and len(value) == 13, (name, value)
    return value


def has_seen_messages(node):
    """Whether on_publish has run there for any but the library's own messages."""
    return [text for _, _, text in said(node, "on_publish") if re.search(" sensors/| will", text)]


def retained_stamps(nodes):
    stamps = set()
    for node in nodes:
        wait_until(lambda: ask(node, "retained", filter="sensors/t"), 30)
        client = login(node, "ann", "")
        client.subscribed("sensors/t")
        stamps.add(take_stamp(client, "sensors/t", b"21.5"))
        client.disconnect()
    return stamps


def check_logins(nodes, store):
    for node in nodes.nodes:
        try_login(node, "stranger").expect(p.CONNACK, reason=NOT_AUTHORIZED)
        try_login(node, "unlucky").expect(p.CONNACK, reason=SERVER_UNAVAILABLE)
        try_login(node, "known", password="wrong").expect(p.CONNACK, reason=BAD_PASSWORD)
        assert not node.logged("warn +plugin: "), node.log()
    slow = [try_login(nodes[1], "slow%d" % i) for i in range(10)]
    wait_until(lambda: len(store.waiting) == len(slow), 10)
    login(nodes[1], "ann", "quick").published("other", b"", 1)
    store.released.set()
    for client in slow:
        assert client.expect(p.CONNACK).reason in (0, SERVER_UNAVAILABLE)    # the second: the test has stood still


def check_removed_user(node):
    login(node, "bob", "device", clean=False, properties=LASTING).disconnect()
    write_users(node, "ann")
    node.reload()
    login(node, "ann", "device", timeout=SESSION["timeout"]).disconnect()


def check_messages(nodes):
    """Returns the timestamp of the retained message."""
    readers = [login(node, "ann", "") for node in nodes.nodes]
    for reader in readers:
        reader.subscribed("sensors/#", qos=1)
    cluster.await_filters(nodes.nodes)
    ann, stamps = login(nodes[1], "ann"), set()
    for payload in b"warm", b"1\n", b"1\0", b"\xff", b"":
        ann.expect(p.PUBACK, id=ann.publish("sensors/t", payload, 1), reason=BAD_PAYLOAD)
    ann.published("sensors/t", b"21.5", 2, retain=True)
    ann.published("sensors/old", b"", 1, retain=True)
    for reader in readers:
        stamps.add(take_stamp(reader, "sensors/t", b"21.5"))
        assert not reader.taken("sensors/old").properties
        reader.disconnect()
    assert len(stamps) == 1 and not has_seen_messages(nodes[2]) and not has_seen_messages(nodes[3])
    return stamps


def check_inbox(sender, node, payload):
    """The client "boxed" is offline when its message is published, and then connects to `node`."""
    spies = [login(sender, "ann", name, timeout=SESSION["timeout"]) for name in ("+", "#", "boxed/a", "+/a")]
    cluster.await_interest(spies[0], "inbox/boxed/a", payload)
    boxed = resume(node, "boxed")
    take_stamp(boxed, "inbox/boxed/a", payload)
    for client in boxed, *spies:
        client.expect_quiet()
        client.disconnect()


def check_failover(nodes):
    """A session with a message has moved to node1, which dies with two wills and an unreleased QoS 2 message."""
    away = resume(nodes[3], "away")
    away.subscribed("sensors/late", "changed", "sensors/will", qos=1)
    away.disconnect()
    resume(nodes[1], "away").disconnect()
    await_filters(nodes[1], nodes[2], nodes[3])
    resume(nodes[1], "plain", will=p.Will("sensors/will", b"offline", 1))
    meter = resume(nodes[1], "meter", will=p.Will("will", b"a=topic:changed a=user:a", 1))
    meter.expect_ack(p.PUBREC, meter.publish("sensors/late", b"7", 2, 9))
    nodes.crash(nodes[1])
    away = resume(nodes[2], "away")
    take_stamp(away, "sensors/late", b"7")
    wills = [away.acknowledged(away.expect(p.PUBLISH, 60)) for _ in range(2)]
    assert {will.topic: will.properties for will in wills} == {
        "sensors/will": {}, "changed": {"user_property": [("by", "a")]}}, wills
    meter = resume(nodes[3], "meter")
    meter.published("sensors/late", b"7", 2, 9, dup=True)
    assert not has_seen_messages(nodes[2]) and not has_seen_messages(nodes[3])
    meter.published("sensors/late", b"8", 1)
    take_stamp(away, "sensors/late", b"8")
    meter.expect(p.PUBACK, id=meter.publish("sensors/late", b"warm", 1), reason=BAD_PAYLOAD)
    try_login(nodes[2], "stranger").expect(p.CONNACK, reason=NOT_AUTHORIZED)


@test
@within(240)
@reason_codes
def the_examples_work_on_three_nodes_with_auth_through_a_restart_and_a_failover():
    with Installed() as installed, Store() as store:
        for example in EXAMPLES:
            assert SOURCE + "/include" not in installed.make("install", example=example)
        with make_nodes(installed, store) as nodes:
            cluster.await_whole(nodes.nodes)
            check_logins(nodes, store)
            stamps = check_messages(nodes)
            resume(nodes[2], "boxed").disconnect()
            nodes[2].stop()
            nodes[2].start()
            cluster.await_whole(nodes.nodes)
            assert retained_stamps(nodes.nodes) == stamps
            check_inbox(nodes[3], nodes[1], b"restart")
            check_removed_user(nodes[3])
            check_failover(nodes)
            check_inbox(nodes[2], nodes[3], b"failover")
            assert retained_stamps(nodes.without(nodes[1])) == stamps


@test
@within(120)
def the_first_plugin_of_the_guide_works():
    with Installed() as installed:
        pathlib.Path(installed.dir, "sender.c").write_text(listing("c"), encoding="utf-8")
        steps = listing("sh").replace("sudo ", "").replace(
            "cc ", "%s %s -Werror " % (make_variable("CC"), make_variable("SANITIZE")), 1)
        installed.tool("sh", "-ec", "cd '%s'\n%s" % (installed.dir, steps))
        broker = installed.equip(Daemon())
        os.mkdir(os.path.join(broker.dir, "conf.d"))
        write(broker, "conf.d/10-sender.yaml", listing("yaml"))
        with broker:
            anna = broker.client("anna")
            anna.subscribed("a")
            anna.expect(p.PUBACK, id=anna.publish("a", b"far too long", 1), reason=BAD_PAYLOAD)
            anna.publish("a", b"hi")
            anna.taken("a", b"hi", properties={"user_property": [("sender", "anna")]})


@test
def the_image_keeps_the_headers_that_the_recipe_of_the_guide_needs():
    dockerfile = pathlib.Path(SOURCE, "contrib", "docker", "Dockerfile").read_text(encoding="utf-8")
    assert re.findall(r"/out/\S+", dockerfile) == ["/out/usr/share"] and "--prefix=/usr " in dockerfile
    assert listing("sh").splitlines()[0] in listing("dockerfile")


@test
def the_examples_are_short_and_the_guide_has_each_hook_in_its_table():
    for example in EXAMPLES:
        assert pathlib.Path(SOURCE, "contrib", example, example + ".c").read_bytes().count(b"\n") < 100
        assert "contrib/" + example in pathlib.Path(SOURCE, "contrib/debian/vibemq-dev.examples").read_text("utf-8")
    hooks = re.findall(r"\(\*(on_\w+)\)", pathlib.Path(SOURCE, "include/vibemq/hooks.h").read_text("utf-8"))
    assert sorted(hooks) == sorted(re.findall(r"on_\w+", " ".join(re.findall(r"^\| (`on_.*?) \|", GUIDE, re.M))))


run()
