#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""journals.py - the journals that a release has written open whole

Each archive has the folders of brokers that were killed, and for each journal in them what `vibemq-journal dump` of
the release has printed. Each test first reads that again, and then lets clients fetch what was kept for them.
"""
import contextlib
import glob
import json
import os
import pathlib
import random
import re
import shutil
import tempfile
import time

from lib import backups, cluster, dead_nodes, disks, packet as p
from lib.backlogs import backend, drain, leave, pile_up
from lib.clock import set_clock, with_clock
from lib.cluster import Node
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.dead_nodes import await_known, crash
from lib.exports import Exporter, Hook, listen
from lib.history import await_events
from lib.journal import run_program
from lib.keyed import WAIVED, sum_counter
from lib.pools import finish, publish_jobs, work_until
from lib.shelves import dump as dumped
from lib.tap import run
from lib.verdicts import DEGRADED, HEALTHY, await_output
from lib.wait import TooLate, wait_until, with_enough_time
from released import contents, operations
from released.archives import as_text, assert_has_all, journals_in, record, restore
from released.releases import RECORD, for_releases, unpack

FOREVER, DECADES = 0xFFFFFFFF, 0x7FFFFFFF
N_MOVED = 80    # messages: a segment and some more
N_DEVICES, N_SPOOLED, N_KEYED, N_STAMPED = 8, 150, 100, 18
KEYED_GROUPS = "g0", "g1"
FIRMWARE = [b"%d " % i + random.Random(0).randbytes(30000) for i in range(60)]
FIRST_IDS = (1, 2, 3, 4)
HOUR_S = 3600
KEPT = b"first message", b"second message"
DELETABLE = r"node1 keeps .*/aside-.*you can delete it"
TOO_LARGE = bytes(900000)   # for the room in the files of a journal whose disk is full
PROPERTIES = {"content_type": "text/plain", "response_topic": "r", "correlation_data": b"\0\1",
              "payload_format_indicator": 1, "user_property": [("a", "b"), ("a", "c")]}


def connect(broker, name, **how):
    return broker.client(name, clean=False, username="user", properties={"session_expiry_interval": FOREVER},
                         timeout=35, **how)


def persist(folder):
    return {"name": "persist", "path": folder, "file_size": "64KiB"}


# ---- a session with something in every state ----

def leave_session(broker, name):
    """Returns the packet identifiers of its first messages: each member of a cluster has its own range."""
    writer, reader = connect(broker, name + "-writer"), connect(broker, name)
    reader.subscribed(name + "/+", "$share/group/s/" + name, "gone", qos=2, properties={"subscription_identifier": 7})
    reader.unsubscribed("gone")
    writer.published("kept/" + name, b"old", 1, retain=True)
    writer.published("kept/" + name, b"new", 1, retain=True, properties=PROPERTIES)
    writer.published("kept/cleared", b"x", 1, retain=True)
    writer.published("kept/cleared", b"", 1, retain=True)
    ids = []
    for i in range(4):
        writer.published("%s/%d" % (name, i), b"%d" % i, 1 + i % 2, properties=PROPERTIES)
        ids.append(reader.expect_publish("%s/%d" % (name, i), b"%d" % i).id)
    reader.ack(p.PUBACK, ids[0])
    reader.ack(p.PUBREC, ids[1])
    reader.expect(p.PUBREL, id=ids[1])
    reader.disconnect()
    writer.published(name + "/waits", b"\xff" * 5000, 1, properties={"message_expiry_interval": DECADES})
    writer.expect_ack(p.PUBREC, writer.publish(name + "/twice", b"once", 2, id=9))
    writer.disconnect()
    return ids


def find_session(broker, name, ids=FIRST_IDS, **more):
    """Returns the client, which has got what leave_session() has left, and `more` topics below its name."""
    reader = connect(broker, name, session_present=1)
    packets = [reader.receive(30) for _ in range(5 + len(more))]    # those with QoS 2 may come later than others
    assert [packet.id for packet in packets if packet.type == p.PUBREL] == [ids[1]]
    got = {packet.topic.replace(name + "/", "", 1): packet for packet in packets if packet.type == p.PUBLISH}
    expected = {"2": (1, b"2"), "3": (2, b"3"), "waits": (1, b"\xff" * 5000), "twice": (2, b"once")}
    expected.update({topic: (1, payload) for topic, payload in more.items()})
    assert {topic: (packet.qos, packet.payload) for topic, packet in got.items()} == expected, got.keys()
    for i in (2, 3):
        packet = got[str(i)]
        assert (packet.dup, packet.id) == (1, ids[i]), vars(packet)
        assert packet.properties == dict(PROPERTIES, subscription_identifier=[7]), packet.properties
    assert 0 < got["waits"].properties["message_expiry_interval"] <= DECADES
    writer = connect(broker, name + "-writer", session_present=1)
    writer.publish(name + "/twice", b"once", 2, id=9, dup=True)
    writer.expect_ack(p.PUBREC, 9)
    return reader


def await_retained(broker, *names):
    expected = {"kept/" + name: b"new" for name in names}
    wait_until(lambda: cluster.all_retained(broker, "kept/#") == expected, 20, "the retained messages")


# ---- a broker alone ----

def alone(folder):
    listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "tenant/"}]
    return Daemon({"listeners": listeners, "plugins": [persist(os.path.join(folder, "node"))]})


def write_node(folder):
    with alone(folder) as broker:
        leave_session(broker, "a")
        mounted = connect(broker, "a", at=1)
        mounted.subscribed("m", qos=1)
        mounted.disconnect()
        publisher = connect(broker, "dies", will=p.Will("tenant/m", b"will", 1))
        publisher.published("s/a", b"shared", 1)
        broker.kill()


@for_releases("node.tar.xz")
def the_journal_of_a_node_opens_whole(folder, release):
    restore(release, "node.tar.xz", folder, write_node)
    with alone(folder) as broker:
        reader = find_session(broker, "a", **{"s/a": b"shared"})
        broker.client().published("a/later", b"", 1)
        reader.expect_publish("a/later", qos=1)
        broker.client().published("gone", b"", 1)
        reader.expect_quiet()
        connect(broker, "a", session_present=1, at=1).taken("m", b"will", qos=1)
        await_retained(broker, "a")


def write_queues(folder):
    with Hook() as hook, contents.queueing_broker(folder, hook) as broker:
        contents.import_users(broker)
        contents.fill_queues(broker, hook)
        broker.kill()


@for_releases("queues.tar.xz")
def long_queues_and_imported_users_open_whole(folder, release):
    restore(release, "queues.tar.xz", folder, write_queues)
    lines = dumped(os.path.join(folder, "node"))
    assert len({line["session"] for line in lines if line["type"] == "segment"}) == 4
    assert sum("ahead" in line.get("flags", ()) for line in lines) >= 4
    with Hook() as hook, contents.queueing_broker(folder, hook) as broker:
        contents.check_queues(broker, hook)
        contents.check_imported_users(broker)


def exporter(folder, **target):
    broker = Exporter(topics=["in/+"], **target)
    broker.settings["plugins"].append(persist(os.path.join(folder, "node")))
    return broker


def write_labels(folder):
    with Hook() as hook, exporter(folder, webhook=hook.url) as broker:
        hook.always(503)
        broker.await_line(state="running")
        device = broker.client("device")
        device.published("in/expires", b"1", 1, properties={"message_expiry_interval": DECADES})
        device.published("in/stays", b"2", 1)
        vibemqctl(broker, "backup", os.path.join(broker.dir, "backup"))
        pathlib.Path(folder, "backup-time").write_text(str(backups.last_time(broker)))
        broker.kill()


@for_releases("labels.tar.xz")
def the_expiry_of_exported_messages_and_the_time_of_the_last_backup_are_kept(folder, release):
    restore(release, "labels.tar.xz", folder, write_labels)
    with Hook() as hook:
        hook.always(503)
        with exporter(folder, webhook=hook.url) as broker:
            assert backups.last_time(broker) == int(pathlib.Path(folder, "backup-time").read_text()) > 0
            reader = listen(broker)
            del broker.export["webhook"]
            broker.change(republish="out/+")
            assert DECADES // 2 < reader.taken("out/expires", b"1").properties["message_expiry_interval"] <= DECADES
            assert "message_expiry_interval" not in reader.taken("out/stays", b"2").properties


def with_little_memory(broker):
    broker.settings.setdefault("limits", {})["queue_memory"] = "256KiB"
    return broker


def write_broadcast(folder):
    with with_little_memory(alone(folder)) as broker:
        for i in range(N_DEVICES):
            reader = connect(broker, "device%d" % i)
            reader.subscribed("firmware", qos=1)
            reader.disconnect()
        source = broker.client()
        for part in FIRMWARE[:-1]:
            source.published("firmware", part, 1)
        wait_until(lambda: len(glob.glob(os.path.join(folder, "node", "segments", "*.seg"))) > 1, 30, "segments")
        broker.await_idle()
        source.published("firmware", FIRMWARE[-1], 1)       # its acknowledgement waits for the journal
        broker.kill()


@for_releases("broadcast.tar.xz")
def segments_that_sessions_share_reach_each_of_them(folder, release):
    restore(release, "broadcast.tar.xz", folder, write_broadcast)
    keys = [line["key"] for line in dumped(os.path.join(folder, "node")) if line["type"] == "segment"]
    assert max(map(keys.count, keys)) == N_DEVICES, keys
    with with_little_memory(alone(folder)) as broker:
        for i in range(N_DEVICES):
            reader = connect(broker, "device%d" % i, session_present=1)
            for part in FIRMWARE:
                reader.taken("firmware", part, qos=1)
            reader.expect_quiet()


def write_operations(folder):
    """The file `answers` has what the release itself reads from a copy."""
    with Hook() as hook:
        with operations.broker_at(operations.WRITTEN_S, folder, hook) as broker:
            operations.fill(broker, hook)
            broker.stop()       # this saves the minutes
        with tempfile.TemporaryDirectory(prefix="vibemq-") as copy:
            shutil.copytree(folder, copy, dirs_exist_ok=True)
            with operations.broker_at(operations.READ_S, copy, hook) as broker:
                pathlib.Path(folder, "answers").write_text(json.dumps(operations.read_answers(broker), indent=1))


@for_releases("operations.tar.xz")
def dead_letters_the_history_and_console_rights_open_whole(folder, release):
    restore(release, "operations.tar.xz", folder, write_operations)
    then = json.loads(pathlib.Path(folder, "answers").read_text())
    assert {line["type"] for line in then} == {"event", "step", "dead_letter"}
    with Hook() as hook, operations.broker_at(operations.READ_S, folder, hook) as broker:
        assert_has_all(as_text(operations.read_answers(broker)), as_text(then))
        operations.check_letters(broker, hook)
        operations.check_rights(broker)


# ---- damage ----

def at_time(time_s, broker):
    set_clock(broker, time_s - int(time.time()))
    return with_clock(broker)


def alone_at(time_s, folder):
    return at_time(time_s, with_control(alone(folder)))


def spoil(journal, payload):
    """Damages the commits that have this payload."""
    files = [file for file in pathlib.Path(journal).glob("*.wal") if payload in file.read_bytes()]
    assert files, payload
    for file in files:
        file.write_bytes(file.read_bytes().replace(payload, b"?" * len(payload)))


def damage_reasons(broker):
    return [line["reason"] for line in ask(broker, "health") if "is damaged" in line.get("reason", "")]


def write_damage(folder):
    """Damage was found twice, and the first report is confirmed. The last commit has the retained message of "end"."""
    with alone_at(operations.WRITTEN_S, folder) as broker:
        for payload in b"lost at first", b"lost later":
            ask(broker, "confirm-damage")
            broker.client().published("kept/lost", payload, 1, retain=True)
            broker.client().published("kept/a", b"new", 1, retain=True)
            broker.stop()
            spoil(os.path.join(folder, "node"), payload)
            broker.start()
        pathlib.Path(folder, "answers").write_text(json.dumps(damage_reasons(broker)))
        broker.client().published("end", b"the last commit", 1, retain=True)


@for_releases("damage.tar.xz")
def reports_of_damage_stay_confirmed_or_in_the_verdict(folder, release):
    restore(release, "damage.tar.xz", folder, write_damage)
    assert pathlib.Path(folder, "node", "damage").read_text().count("reason=") == 2
    then = json.loads(pathlib.Path(folder, "answers").read_text())
    with alone_at(operations.WRITTEN_S + HOUR_S, folder) as broker:
        await_retained(broker, "a")
        assert len(then) == 1 and damage_reasons(broker) == then, ask(broker, "health")
        assert ask(broker, "confirm-damage")[0]["confirmed"] == 1
        assert not damage_reasons(broker)


@for_releases("damage.tar.xz")
def only_the_end_note_shows_that_the_last_commit_is_lost(folder, release):
    journal = pathlib.Path(unpack(release, "damage.tar.xz", folder), "node")
    assert b"VME1" in (journal / "lock").read_bytes()
    spoil(journal, b"the last commit")
    assert "changes are lost" in run_program("check", journal, status=1)
    (journal / "lock").unlink()
    run_program("check", journal)


# ---- three nodes ----

def three_nodes(folder, equip=lambda _: None):
    return running_nodes((1, 2, 3), folder, equip)


@contextlib.contextmanager
def running_nodes(numbers, folder, equip, on_spawned=lambda nodes: None):
    nodes = [Node(i, seeds=numbers, takeover_after="1h") for i in numbers]
    with contextlib.ExitStack() as stack:
        for node in nodes:
            stack.callback(node.close)
            node.options["secret_file"] = secret = os.path.join(node.dir, "secret")
            with open(secret, "w", encoding="ascii", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
                file.write("the only key of the test cluster: 1\n")
            node.settings["plugins"].append(persist(os.path.join(folder, node.name)))
            equip(node)
            node.spawn()
            stack.callback(crash, node)
        try:
            on_spawned(nodes)
            for node in nodes:
                node.await_ready(30)
            cluster.await_mesh(nodes)
            yield nodes
            for node in nodes:
                node.check_log()
        except Exception as error:
            raise AssertionError("".join("\n%s:\n%s" % (node.name, node.log()[-2000:]) for node in nodes)) from error


def leave_sessions(nodes):
    for node in nodes:
        cluster.await_settled(node)
        wait_until(lambda node=node: node.logged("has a copy") or node.map().summary.get("survives"), 20, node.log)
    ids = [leave_session(node, name) for node, name in zip(nodes, "abc")]
    for node in nodes:
        await_retained(node, *"abc")
    return ids


def write_cluster(folder):
    """The last message is only in the journal of node1, for a node that has not got it."""
    with three_nodes(folder) as nodes:
        pathlib.Path(folder, "packet-ids").write_text(json.dumps(leave_sessions(nodes)))
        nodes[2].freeze()
        nodes[0].client().published("c/spooled", b"for node3", 1)
        for node in nodes[:2]:
            node.freeze()


@for_releases("cluster.tar.xz")
def the_journals_of_a_cluster_open_whole(folder, release):
    restore(release, "cluster.tar.xz", folder, write_cluster)
    ids = pathlib.Path(folder, "packet-ids")
    a, b, c = json.loads(ids.read_text()) if ids.exists() else [FIRST_IDS] * 3
    with three_nodes(folder) as nodes:
        readers = [find_session(nodes[0], "b", b), find_session(nodes[1], "a", a),
                   find_session(nodes[2], "c", c, spooled=b"for node3")]
        for node, reader in zip(nodes, readers):
            reader.expect_quiet()
            await_retained(node, *"abc")


def write_users(folder):
    with three_nodes(folder, backups.with_users) as nodes:
        cluster.await_whole(nodes)
        backups.fill_users(nodes[0])
        backups.check_users(nodes)
        for node in nodes:
            node.freeze()


@for_releases("users.tar.xz")
def a_cluster_keeps_its_users_roles_and_bans(folder, release):
    restore(release, "users.tar.xz", folder, write_users)
    with three_nodes(folder, backups.with_users) as nodes:
        cluster.await_whole(nodes)
        backups.check_users(nodes)


def with_all_copies(node):
    """vibemq-journal reads only the segments in a node's own folder."""
    node.options["replicas"] = 2


def write_move(folder):
    """A session with segments has come from node1 to node2. The move cannot end without the marks of node3."""
    with three_nodes(folder, with_all_copies) as nodes:
        cluster.await_whole(nodes)
        leave(contents.backend(nodes[0]))
        pile_up(nodes[0], range(N_MOVED), size=contents.SIZE)
        wait_until(lambda: len(glob.glob(os.path.join(folder, "*", "segments", "*.seg"))) >= 3, 30, "the copies")
        nodes[2].freeze()
        leave(contents.backend(nodes[1], session_present=1))
        for i in 0, 1:
            pile_up(nodes[i], [N_MOVED + i], qos=2)
        for node in nodes[:2]:
            node.freeze()


@for_releases("move.tar.xz")
def a_session_that_was_arriving_has_each_message_once(folder, release):
    restore(release, "move.tar.xz", folder, write_move)
    assert any("decided" in line.get("flags", ()) for line in dumped(os.path.join(folder, "node2")))
    with three_nodes(folder, with_all_copies) as nodes:
        n = N_MOVED
        pile_up(nodes[2], [n + 2], qos=2)
        reader = contents.backend(nodes[1], session_present=1)
        assert finish([reader], n + 3) == list(range(n + 3)), reader.jobs
        assert [job for job in reader.jobs if job < n] == list(range(n)), reader.jobs
        cluster.await_whole(nodes)
        assert reader.work() == n + 3, reader.jobs


def with_short_spool(node):
    with_little_memory(node)
    node.options.update(max_spool_messages=40, max_spool_disk_bytes="1GiB")


def write_spool(folder):
    """node2 has crashed. One of two nodes cannot fail over, so node1 keeps its messages."""
    with running_nodes((1, 2), folder, with_short_spool) as nodes:
        cluster.await_whole(nodes)
        leave(contents.backend(nodes[1]))
        await_known(nodes[1], nodes[0])
        crash(nodes[1])
        pile_up(nodes[0], range(N_SPOOLED - 1), size=contents.SIZE)
        wait_until(lambda: glob.glob(os.path.join(folder, "node1", "segments", "*.seg")), 30, "a segment")
        pile_up(nodes[0], [N_SPOOLED - 1])
        nodes[0].freeze()


@for_releases("spool.tar.xz")
def a_spool_on_disk_reaches_its_node_in_order(folder, release):
    restore(release, "spool.tar.xz", folder, write_spool)
    lines = dumped(os.path.join(folder, "node1"))
    assert any("queue" in line.get("flags", ()) for line in lines) and any(line["type"] == "segment" for line in lines)
    with running_nodes((1, 2), folder, with_short_spool) as nodes:
        assert drain(contents.backend(nodes[1], session_present=1), N_SPOOLED - 1) == list(range(N_SPOOLED))


def with_keyed_groups(node):
    with_all_copies(with_little_memory(node))
    node.settings["limits"]["groups"] = [{"name": "*", "strategy": "by_publisher"}]


def count_queues_on_disk(node):
    return sum(line["type"] == "queue" and line["on_disk_bytes"] > 0 for line in node.answer("queues"))


def write_pinned(folder):
    """node1 has stopped, so its queues have joined those of the others. Jobs are between two runs of segments."""
    with three_nodes(folder, with_keyed_groups) as nodes:
        cluster.await_whole(nodes)
        for name in KEYED_GROUPS:
            leave(backend(nodes[0], name, filters=("$share/%s/jobs/#" % name,)))
        for node in nodes[1:]:
            await_known(nodes[0], node)
        sources = {node.name: node.client(node.name, timeout=60) for node in nodes}

        def send(some, numbers):
            for node in some:
                publish_jobs(sources[node.name], numbers, 2, "jobs/" + node.name, 3000)
        send(nodes, range(N_KEYED - 5))
        for node in nodes:
            wait_until(lambda: count_queues_on_disk(node) == len(KEYED_GROUPS), 20, lambda: node.answer("queues"))
        send(nodes, range(N_KEYED - 5, N_KEYED))
        nodes[0].stop()
        send(nodes[1:], range(N_KEYED, 2 * N_KEYED))
        freeze_without_node1(nodes)


@for_releases("pinned.tar.xz")
def jobs_between_the_segments_of_a_keyed_group_keep_their_place(folder, release):
    restore(release, "pinned.tar.xz", folder, write_pinned)
    assert any(line.get("pinned") for name in ("node2", "node3") for line in dumped(os.path.join(folder, name)))
    expected = {"jobs/node%d" % i: list(range(n * N_KEYED)) for i, n in ((1, 1), (2, 2), (3, 2))}
    with three_nodes(folder, with_keyed_groups) as nodes:
        cluster.await_whole(nodes)
        members = [backend(nodes[1], name, filters=(), session_present=True) for name in KEYED_GROUPS]
        work_until(members, lambda: all(len(one.jobs) >= 5 * N_KEYED for one in members))
        for one in members:
            got = {topic: [job for job, its in zip(one.jobs, one.topics) if its == topic] for topic in expected}
            assert got == expected, got


def write_stamps(folder):
    """Each node has every third job of one device. Those with an odd number are retained."""
    with three_nodes(folder, with_keyed_groups) as nodes:
        cluster.await_whole(nodes)
        leave(backend(nodes[0], filters=("$share/g/jobs/#",)))
        for node in nodes[1:]:
            await_known(nodes[0], node)
        for job in range(N_STAMPED):
            device = nodes[job % 3].client("device", timeout=60)
            publish_jobs(device, [job], 2, retain=job % 2 == 1)
            device.disconnect()
        for node in nodes:
            node.freeze()


@for_releases("stamps.tar.xz")
def the_stamps_of_jobs_merge_the_queues_of_a_keyed_group(folder, release):
    def take_jobs(_):
        with tempfile.TemporaryDirectory(prefix="vibemq-") as copy:
            shutil.copytree(folder, copy, dirs_exist_ok=True)
            with three_nodes(copy, with_keyed_groups) as nodes:
                cluster.await_whole(nodes)
                member = backend(nodes[0], filters=(), session_present=True)
                work_until([member], lambda: len(member.jobs) >= N_STAMPED)
                is_waived = sum_counter(nodes, WAIVED) > 0
        assert sorted(member.jobs) == list(range(N_STAMPED)), member.jobs
        if is_waived:
            raise TooLate
        return member.jobs

    restore(release, "stamps.tar.xz", folder, write_stamps)
    for name in "node1", "node2", "node3":
        jobs = [line for line in dumped(os.path.join(folder, name)) if line.get("topic", "").startswith("jobs/")]
        assert all(job["stamp"] for job in jobs) and any("shared" in job.get("flags", ()) for job in jobs), jobs
    jobs = with_enough_time(take_jobs, 3, 3, 3)
    assert jobs == list(range(N_STAMPED)), jobs


def write_stand_in(folder):
    """The last message is only in the journal of the stand-in for node1."""
    with three_nodes(folder) as nodes:
        leave_sessions(nodes)
        nodes[0].kill()
        wait_until(lambda: nodes[1].logged(r"\[node1\] peer node3 has a copy"), 40, nodes[1].log)
        (journal,) = glob.glob(os.path.join(folder, "node2", "stand-in-*"))
        nodes[1].client().published("a/meanwhile", b"for node1", 1)

        def is_only_there():
            with tempfile.TemporaryDirectory(prefix="vibemq-") as copy:
                shutil.copytree(os.path.dirname(journal), copy, dirs_exist_ok=True)
                return ["a/meanwhile" in run_program("dump", one) for one in journals_in(copy)] == [False, True]

        wait_until(is_only_there, 20, "the message in the journal of the stand-in")
        for node in nodes[1:]:
            node.freeze()


@for_releases("stand-in.tar.xz", is_obsolete=True)     # with a map, stand-ins have no folder
def the_journal_of_a_stand_in_opens_whole(folder, release):
    restore(release, "stand-in.tar.xz", folder, write_stand_in)
    with three_nodes(folder) as nodes:
        readers = [find_session(nodes[0], "a", meanwhile=b"for node1"), find_session(nodes[1], "b"),
                   find_session(nodes[2], "c")]
        for node, reader in zip(nodes, readers):
            reader.expect_quiet()
            await_retained(node, *"abc")


# ---- the history of a cluster ----

def read_history(folder):
    """What a broker with only this file tells of the day before."""
    with tempfile.TemporaryDirectory(prefix="vibemq-") as copy:
        os.mkdir(os.path.join(copy, "node"))
        shutil.copy(os.path.join(folder, "history"), os.path.join(copy, "node"))
        with alone_at(operations.READ_S, copy) as broker:
            return operations.read_history(broker)


def write_history(folder):
    """node1 has denied a message, and has counted the clients of node2."""
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folders, \
            running_nodes((1, 2), folders, lambda node: at_time(operations.WRITTEN_S, node)) as nodes:
        cluster.await_whole(nodes)
        for i in range(N_DEVICES):
            nodes[1].client("device%d" % i)
        nodes[0].client("stranger").published("$SYS/denied", b"", 0)
        await_events(nodes[0], kind="denial")
        wait_until(lambda: any(line.get("measured_s", 0) >= 20 for line in nodes[0].answer("charts")), 60, "samples")
        cluster.stop_together(*nodes)
        shutil.copy(os.path.join(folders, "node1", "history"), folder)
    pathlib.Path(folder, "answers").write_text(json.dumps(read_history(folder), indent=1))


@for_releases("history.tar.xz")
def the_history_keeps_its_denials_and_the_clients_of_other_nodes(folder, release):
    if RECORD:
        record(release, "history.tar.xz", write_history)
    then = json.loads(pathlib.Path(unpack(release, "history.tar.xz", folder), "answers").read_text())
    assert any(line.get("kind") == "denial" for line in then) and any(line.get("clients", 0) > 1 for line in then), then
    assert_has_all(as_text(read_history(folder)), as_text(then))


# ---- node1 is away, and its journal says what has become of it ----

def marks_of(journal):
    return set(re.findall(r'"cluster/((?:member-of|stopped)/[^"]*|alone|retired)"', run_program("dump", journal)))


def identity_of(folder, name):
    (identity,) = (mark for mark in marks_of(os.path.join(folder, name)) if mark.startswith("member-of/"))
    return identity


def fill_node1(nodes):
    """Returns the node with the replica."""
    cluster.await_whole(nodes)
    dead_nodes.leave_session(nodes[0], "c", qos=2)
    dead_nodes.publish(nodes[0], *KEPT)
    (name,) = cluster.await_map(nodes[0], lambda map: len(map.replicas("node1")) == 1 and map.replicas("node1"))
    return next(node for node in nodes if node.name == name)


def freeze_without_node1(nodes):
    for node in nodes[1:]:
        cluster.await_map(node, lambda map: map.is_served_by(nodes[1:]))
    for node in nodes[1:]:
        node.freeze()


def write_late(folder, end):
    """The others have gone on from a replica that lacks acknowledged messages, and the map says so."""
    with three_nodes(folder) as nodes, tempfile.TemporaryDirectory(prefix="vibemq-") as earlier:
        holder = fill_node1(nodes)
        holder.freeze()
        shutil.copytree(os.path.join(folder, holder.name), earlier, dirs_exist_ok=True)
        holder.thaw()
        end(nodes)
        shutil.rmtree(os.path.join(folder, holder.name))
        shutil.copytree(earlier, os.path.join(folder, holder.name))
        for node in nodes[1:]:
            node.options["takeover_after"] = "4s"
        cluster.start_together(*nodes[1:])
        freeze_without_node1(nodes)


def crash_after_watermarks(nodes):
    dead_nodes.publish(nodes[0], b"surplus", b"more")
    for node in nodes:
        node.freeze()
    for node in nodes:
        crash(node)


def stop_after_one_commit(nodes):
    """No watermark proves that this commit was acknowledged."""
    nodes[0].client().published("a", b"surplus", 1)
    vibemqctl(nodes[0], "cluster", "freeze")
    for node in reversed(nodes):
        node.stop()


def await_aside(folder, text):
    wait_until(lambda: any(text in file.read_bytes() for file in pathlib.Path(folder).glob("node1/aside-*/*.wal")), 30)


def check_late(folder):
    identity = identity_of(folder, "node1")
    with three_nodes(folder) as nodes:
        await_output(nodes[0], "health", "are lost.* while node1 was away", DEGRADED)
        await_aside(folder, b"surplus")
        dead_nodes.take(dead_nodes.find_session(nodes[0], "c"), *KEPT)
    assert identity_of(folder, "node2") == identity


@for_releases("watermarks.tar.xz")
def watermarks_prove_that_a_late_node_has_acknowledged_messages(folder, release):
    restore(release, "watermarks.tar.xz", folder, lambda folder: write_late(folder, crash_after_watermarks))
    check_late(folder)


@for_releases("stopped.tar.xz")
def the_mark_of_a_clean_stop_proves_that_a_late_node_has_an_acknowledged_message(folder, release):
    restore(release, "stopped.tar.xz", folder, lambda folder: write_late(folder, stop_after_one_commit))
    assert any(mark.startswith("stopped/") for mark in marks_of(os.path.join(folder, "node1")))
    check_late(folder)


def write_aside(folder):
    """node1 has come late, with a message that it had not acknowledged."""
    with three_nodes(folder) as nodes:
        holder = fill_node1(nodes)
        client = nodes[0].client("")
        holder.freeze()
        client.publish("a", b"surplus", 1)
        own = pathlib.Path(folder, "node1")
        wait_until(lambda: any(b"surplus" in file.read_bytes() for file in own.glob("*.wal")), 30)
        for node in nodes:
            node.freeze()
        for node in nodes:
            crash(node)
            node.options["takeover_after"] = "4s"
        cluster.start_together(*nodes[1:])
        cluster.await_map(nodes[1], lambda map: map.is_served_by(nodes[1:]))
        nodes[0].start()
        cluster.await_whole(nodes)
        await_output(nodes[0], "health", DELETABLE, HEALTHY)
        for node in nodes:
            node.freeze()


@for_releases("aside.tar.xz")
def a_folder_that_was_set_aside_is_still_known_as_harmless(folder, release):
    restore(release, "aside.tar.xz", folder, write_aside)
    assert "[harmless]" in pathlib.Path(folder, "node1", "damage").read_text()
    with three_nodes(folder) as nodes:
        await_output(nodes[1], "health", DELETABLE, HEALTHY)
        await_aside(folder, b"surplus")
        dead_nodes.take(dead_nodes.find_session(nodes[0], "c"), *KEPT)


def run_node1_alone(folder):
    with Daemon({"plugins": [persist(os.path.join(folder, "node1"))]}) as broker:
        dead_nodes.leave_session(broker, "lonely", qos=2)
        dead_nodes.publish(broker, b"written alone")


def write_without_node1(folder, end):
    with three_nodes(folder) as nodes:
        fill_node1(nodes)
        end(nodes[0])
        freeze_without_node1(nodes)


def write_alone(folder):
    write_without_node1(folder, crash)
    run_node1_alone(folder)


@for_releases("alone.tar.xz")
def a_journal_that_ran_alone_after_its_failover_is_set_aside(folder, release):
    restore(release, "alone.tar.xz", folder, write_alone)
    assert "alone" in marks_of(os.path.join(folder, "node1"))
    with three_nodes(folder) as nodes:
        await_output(nodes[0], "health", "node1 ran without the cluster", DEGRADED)
        await_aside(folder, b"written alone")
        dead_nodes.take(dead_nodes.find_session(nodes[0], "c"), *KEPT)


@for_releases("retired.tar.xz")
def a_node_that_has_left_runs_alone_and_brings_that_data_in(folder, release):
    restore(release, "retired.tar.xz", folder, lambda folder: write_without_node1(folder, Node.stop))
    assert "retired" in marks_of(os.path.join(folder, "node1"))
    run_node1_alone(folder)
    with three_nodes(folder) as nodes:
        cluster.await_whole(nodes)
        dead_nodes.take(dead_nodes.find_session(nodes[1], "lonely"), b"written alone")
        dead_nodes.take(dead_nodes.find_session(nodes[0], "c"), *KEPT)
        await_output(nodes[0], "health", "healthy", HEALTHY)


def with_small_disk(stack, folder, node):
    """node1 runs on a copy of its folder. If that has a journal, another program has taken the rest of the disk."""
    node.settings.setdefault("limits", {}).update(hide_outages=True, queue_memory="64MiB")
    if node.name == "node1":
        own = os.path.join(folder, node.name)
        node.disk = stack.enter_context(disks.mounted(node, own, "32m"))
        shutil.copytree(own, node.disk, dirs_exist_ok=True)
        if journals_in(own):
            disks.fill(node.disk)


def write_full(folder):
    with contextlib.ExitStack() as stack, \
            three_nodes(folder, lambda node: with_small_disk(stack, folder, node)) as nodes:
        fill_node1(nodes)
        await_known(nodes[0], nodes[1])
        disks.fill(nodes[0].disk)
        dead_nodes.publish(nodes[1], TOO_LARGE)
        wait_until(lambda: nodes[0].logged("has given up its sessions"), 60, nodes[0].log)
        cluster.await_map(nodes[1], lambda map: map.is_served_by(nodes[1:]))
        # A replica that is half deleted has no dump. Two remain: those of node2 and node3, at each other.
        wait_until(lambda: len(glob.glob(os.path.join(folder, "node[23]", "replica-*"))) == 2, 60,
                   "the deletion of node1's replica")
        freeze_without_node1(nodes)
        nodes[0].freeze()
        (nodes[0].disk / "other").unlink()
        shutil.copytree(nodes[0].disk, os.path.join(folder, "node1"), dirs_exist_ok=True)


@for_releases("full.tar.xz")
def a_node_that_has_given_up_its_sessions_waits_for_room_and_then_returns(folder, release):
    def make_room(nodes):
        for node in nodes[1:]:
            cluster.await_map(node.await_ready(30), lambda map: map.is_served_by(nodes[1:]))
        cluster.await_hold(nodes[0], "disk_full")
        (nodes[0].disk / "other").unlink()

    restore(release, "full.tar.xz", folder, write_full)
    with contextlib.ExitStack() as stack, \
            running_nodes((1, 2, 3), folder, lambda node: with_small_disk(stack, folder, node), make_room) as nodes:
        cluster.await_whole(nodes)
        dead_nodes.take(dead_nodes.find_session(nodes[0], "c"), *KEPT, TOO_LARGE)


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
