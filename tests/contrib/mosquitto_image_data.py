#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""mosquitto_image_data.py - the image vibemq:mosquitto imports mosquitto.db once, also for a cluster"""
import contextlib
import os
import shutil
import signal
import socket

from mosquitto_container import (DATABASE, PERSISTENCE, QUEUED, SECRET, Container, container, database, leave_data,
                                 take_queue)

from lib.cluster import free_port
from lib.control import ask
from lib.daemon import BUILD, Daemon
from lib.tap import run, test, within
from lib.wait import wait_until

OWN_DATA = "mosquitto/data/vibemq"
SYNC = "VIBEMQ__PLUGINS__PERSIST__SYNC"


def moved_in(box):
    box.write(DATABASE, database())
    return box.configure(*PERSISTENCE)


@test
def the_file_is_imported_once_and_stays_as_it_is(box):
    before = moved_in(box).read(DATABASE)
    take_queue(box.start(), QUEUED)
    assert "importing 1 sessions, 5 queued and 1 retained messages" in box.log()
    take_queue(box.stop().start(), [])
    assert box.read(DATABASE) == before and "mosquitto.db" not in box.log()
    box.stop().write(DATABASE, before[:-16])
    take_queue(box.start(), [])
    assert "mosquitto.db has changed since the import" in box.log()


@test
def the_options_say_where_the_file_is(box):
    box.write("other/old.db", database())
    take_queue(box.configure(*PERSISTENCE, "persistence_location {root}/other", "persistence_file old.db").start(),
               QUEUED)
    assert os.listdir(box.path("other")) == ["old.db"]


@test
def without_persistence_nothing_is_imported_or_kept(box):
    moved_in(box).configure(*PERSISTENCE, "persistence false").start().client("reader", clean=False, session_present=0)
    assert os.listdir(box.path("mosquitto/data")) == ["mosquitto.db"]


@test
def a_broker_that_cannot_write_starts_as_mosquitto_does_but_is_degraded(box):
    os.rmdir(box.path("mosquitto/data"))
    box.write("mosquitto/data", "")     # not even root can make a folder in this
    assert box.configure(*PERSISTENCE).start().admits()
    health = ask(box, "health")[0]
    assert (health["health"], health["cause"]) == ("degraded", "no_disk") and "chown" in health["remedy"], health


@test
def with_the_variable_that_the_log_names_no_acknowledgement_waits_for_the_disk(box):
    box.configure(*PERSISTENCE, "autosave_interval 7200").start(
        **{SYNC: "1s"}, LD_PRELOAD=BUILD + "/tests/fake/.libs/hanging_disk.so", VMQ_HANG_WHILE=box.path("hang"),
        ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
    assert SYNC + "=1s" in box.log() and os.listdir(box.path(OWN_DATA))
    client, hang = box.client(), box.write("hang", "")
    try:
        client.published("door", b"open", 1, retain=True)
    finally:
        os.remove(hang)


@test
def a_wrong_value_of_sync_stops_the_start_before_the_import(box):
    last_lines = "".join(moved_in(box).refusal(**{SYNC: "2h"}).splitlines()[-2:])
    assert all(word in last_lines for word in (SYNC, "2h", "always", "1s")), box.log()
    assert "importing" not in box.log()


@test
def an_empty_file_is_none(box):
    box.write(DATABASE, b"")
    assert box.configure(*PERSISTENCE).start().admits()


@test
def a_file_that_cannot_be_read_whole_stops_the_start(box):
    data = moved_in(box).read(DATABASE)
    for wrong, why in ((data[:-3], "ends within a chunk"), (data[:22] + b"\7" + data[23:], "version 7"),
                       (data + b"\0\0\0\11\0\0\0\0", "unknown type 9"), (data[:20], "cannot be read whole")):
        box.write(DATABASE, wrong)
        assert why in box.refusal() and "set VIBEMQ_IMPORT=false" in box.log() and box.read(DATABASE) == wrong
    box.start(VIBEMQ_IMPORT="false").client("reader", clean=False, session_present=0)
    assert "mosquitto.db" not in box.stop().start().log()


@test
def so_does_the_file_of_the_plugin_for_sqlite(box):
    box.write("mosquitto/data/mosquitto.sqlite3", b"SQLite format 3\0" + bytes(100))
    box.configure("persistence_location {root}/mosquitto/data", "plugin /usr/lib/mosquitto_persist_sqlite.so")
    assert "for SQLite" in box.refusal() and "set VIBEMQ_IMPORT=false" in box.log()


@test
def a_crash_during_the_import_loses_and_doubles_nothing(box):
    moved_in(box)
    for steps in "", "%s/vibemq-journal \"$@\"; " % BUILD:
        box.write("bin/vibemq-journal", "#!/bin/sh\n%skill -KILL $PPID\n" % steps, 0o755)
        assert box.spawn(PATH=box.path("bin") + ":" + box.environment["PATH"]).process.wait() == -signal.SIGKILL
    take_queue(box.start(), QUEUED)


def leave_bridge(box):
    """Two of its messages are in flight, and the others queued. Returns its lines, and the other broker's port."""
    def fill(broker):
        with silent.accept()[0] as remote:
            remote.sendall(b"\x20\x02\0\0")
            wait_until(lambda: "Received CONNACK" in broker.log())
            for payload in QUEUED:
                broker.client("writer").published("up/a", payload, 1)
            silent.close()

    port = free_port(socket.SOCK_STREAM)
    bridge = ("connection cluster", "address 127.0.0.1:%d" % port, "topic # out 1 up/ site/", "notifications false")
    with socket.create_server(("127.0.0.1", port)) as silent:
        box.write(DATABASE, database("max_inflight_messages 2", *bridge, fill=fill))
    return bridge, port


@contextlib.contextmanager
def remote_that_gets_all(port, box):
    with Daemon({"listeners": [{"address": "127.0.0.1:%d" % port}]}) as remote:
        reader = remote.client()
        reader.subscribed("#", qos=1)
        yield remote
        for payload in QUEUED:
            reader.taken("site/a", payload, timeout=40)
        box.client().published("up/a", b"last", 1)
        reader.taken("site/a", b"last")


@test
def messages_for_a_bridge_are_sent_or_counted(box):
    bridge, port = leave_bridge(box)
    box.configure(*PERSISTENCE, *bridge, "bridge_psk 00").start()
    assert '5 messages for "local.' in box.stop().log() and "importing 0 sessions" in box.log()
    shutil.rmtree(box.path(OWN_DATA))
    with remote_that_gets_all(port, box):
        box.configure(*PERSISTENCE, *bridge).start()


# ---- clusters

def free_pair():
    while True:
        port = free_port(socket.SOCK_DGRAM)
        with contextlib.suppress(OSError), socket.socket() as link, socket.socket(type=socket.SOCK_DGRAM) as roll_call:
            link.bind(("127.0.0.1", port + 1))
            roll_call.bind(("127.0.0.1", port + 1))
            return port


@contextlib.contextmanager
def three_nodes(*roots):
    """Sorted by their names. A node whose root is None has a volume of its own."""
    names = ["127.0.0.%d:%d" % (i + 1, free_pair()) for i in range(3)]
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(Container(root)).configure(*PERSISTENCE) for root in roots]
        for node, name in zip(nodes, names):
            node.environment.update(VIBEMQ_CLUSTER_NODES=",".join(names), VIBEMQ_CLUSTER_NODE=name,
                                    VIBEMQ_CLUSTER_SECRET=SECRET, VIBEMQ__PLUGINS__CLUSTER__GOSSIP_INTERVAL="100ms")
        yield nodes
        stop(nodes)


def start(nodes):
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.await_log("broker: ready", 60)


def stop(nodes):
    for node in nodes:
        node.process.terminate()
    assert [node.process.wait() for node in nodes] == [0] * len(nodes)


@test
@within(120)
def nodes_that_share_a_volume_import_once(box):
    with three_nodes(*[moved_in(box).root] * 3) as nodes:
        start(nodes)
        take_queue(nodes[2], QUEUED)
        assert ["importing" in node.log() for node in nodes] == [True, False, False]
    assert "has the data of cluster nodes" in box.refusal()


@test
@within(120)
def nodes_with_copies_import_once_even_if_the_first_loses_its_volume(_):
    with three_nodes(None, None, None) as nodes:
        data = database()
        for node in nodes:
            node.write(DATABASE, data)
        start(nodes)
        take_queue(nodes[1], QUEUED)
        shutil.rmtree(nodes[0].stop().path(OWN_DATA))
        stop(nodes[1:])
        nodes[0].spawn().await_log("waiting for 127.0.0.2")
        start(nodes[1:])
        take_queue(nodes[0].await_log("broker: ready", 60), [])
        assert "importing" not in nodes[0].log()


@test
@within(120)
def a_single_broker_brings_its_data_into_the_cluster_whichever_node_has_it(box):
    take_queue(moved_in(box).start(), QUEUED)
    box.client().published("queue", b"later", 1)
    box.stop()
    with three_nodes(None, box.root, None) as nodes:
        nodes[0].write(DATABASE, box.read(DATABASE))
        shutil.copytree(box.path(OWN_DATA), nodes[2].path(OWN_DATA))
        start(nodes)
        take_queue(nodes[0], [b"later"])
        assert "single is not used" in nodes[2].log()


@test
@within(120)
def a_cluster_sends_the_messages_for_a_bridge_once(box):
    bridge, port = leave_bridge(box)
    with three_nodes(*[box.root] * 3) as nodes, remote_that_gets_all(port, nodes[1]) as remote:
        remote.freeze()     # the bridge can change its node while nodes join, and would repeat what is in flight
        start([node.configure(*PERSISTENCE, *bridge) for node in nodes])
        remote.thaw()


@test
def a_node_waits_for_one_with_another_secret_and_can_be_stopped(box):
    with three_nodes(*[moved_in(box).root] * 3) as nodes:
        nodes[1].spawn().await_log("waiting for")
        nodes[2].spawn(VIBEMQ_CLUSTER_SECRET=SECRET[::-1]).await_log("waiting for")
        nodes[0].spawn().await_log("127.0.0.3:")
        assert "waiting for 127.0.0.3:" in nodes[0].log()
    assert all(name.endswith(".lock") for name in os.listdir(box.path(OWN_DATA)))


@test
def the_data_of_a_single_broker_that_still_runs_is_left_alone(box):
    leave_data(box.configure(*PERSISTENCE).start())
    with Container(box.root) as other:
        name = "127.0.0.1:%d" % free_pair()
        other.configure(*PERSISTENCE)
        for variables in {}, dict(VIBEMQ_CLUSTER_NODES=name, VIBEMQ_CLUSTER_NODE=name, VIBEMQ_CLUSTER_SECRET=SECRET):
            assert "another broker uses" in other.refusal(**variables)
    take_queue(box, QUEUED)


run(container)
