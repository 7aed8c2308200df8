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
import shutil
import tarfile
import tempfile

from contrib.mosquitto_container import DATABASE, PERSISTENCE, QUEUED, SECRET, Container, database, take_queue
from lib import backups, cluster, packet as p
from lib.backlogs import drain, leave, pile_up
from lib.cluster import Node
from lib.daemon import Daemon
from lib.dead_nodes import await_known, crash
from lib.exports import Hook
from lib.journal import run_program
from lib.pools import finish
from lib.shelves import dump as dumped
from lib.tap import run
from lib.wait import wait_until
from released import contents, operations
from released.releases import RECORD, for_releases, path, unpack

FOREVER, DECADES = 0xFFFFFFFF, 0x7FFFFFFF
N_MOVED = 80    # messages: a segment and some more
SEGMENT_PLACE = ("key", "offset", "id", "size")     # `load` writes new files, and counts bytes in memory anew
N_DEVICES, N_SPOOLED = 8, 150
FIRMWARE = [b"%d " % i + random.Random(0).randbytes(30000) for i in range(60)]
FIRST_IDS = (1, 2, 3, 4)
PROPERTIES = {"content_type": "text/plain", "response_topic": "r", "correlation_data": b"\0\1",
              "payload_format_indicator": 1, "user_property": [("a", "b"), ("a", "c")]}


def connect(broker, name, **how):
    return broker.client(name, clean=False, username="user", properties={"session_expiry_interval": FOREVER},
                         timeout=35, **how)


def persist(folder):
    return {"name": "persist", "path": folder, "file_size": "64KiB"}


# ---- archives ----

def journals_in(folder):
    return sorted({os.path.dirname(file) for file in glob.glob(os.path.join(folder, "**", "*.wal"), recursive=True)})


def record(release, name, write):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        write(folder)
        for journal in journals_in(folder):
            dump = run_program("dump", journal)
            with contextlib.suppress(FileNotFoundError):
                os.unlink(os.path.join(journal, "lock"))
            with open(os.path.join(folder, os.path.relpath(journal, folder).replace("/", "+") + ".json"), "w",
                      encoding="utf-8") as file:
                file.write(dump)
        with tarfile.open(path(release, name), "w:xz") as archive:
            for entry in sorted(os.listdir(folder)):
                archive.add(os.path.join(folder, entry), entry)


def restore(release, name, folder, write):
    """Unpacks the journals. Today's dump must have every line of the release, perhaps with more members."""
    if RECORD:
        record(release, name, write)
    unpack(release, name, folder)
    for entry in glob.glob(os.path.join(folder, "**"), recursive=True):
        os.chown(entry, os.getuid(), os.getgid())
    dumps = glob.glob(os.path.join(folder, "*.json"))
    assert dumps and len(dumps) == len(journals_in(folder)), dumps
    for dump in dumps:
        journal = os.path.join(folder, *os.path.basename(dump)[:-len(".json")].split("+"))
        run_program("check", journal)
        with open(dump, encoding="utf-8") as file:
            text = file.read()
        assert_has_all(run_program("dump", journal), text)
        with tempfile.TemporaryDirectory(prefix="vibemq-") as loaded:
            run_program("load", loaded, text)
            assert_has_all(run_program("dump", loaded), text, SEGMENT_PLACE)


def assert_has_all(dump, expected, changed_in_segments=()):
    lines = [json.loads(line) for line in dump.splitlines()]
    for line in map(json.loads, expected.splitlines()):
        for member in changed_in_segments if line["type"] == "segment" else ():
            line.pop(member, None)
        assert any(line.items() <= other.items() for other in lines), (line, dump[:20000])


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
        assert_has_all(*("\n".join(map(json.dumps, lines)) for lines in (operations.read_answers(broker), then)))
        operations.check_letters(broker, hook)
        operations.check_rights(broker)


# ---- three nodes ----

def three_nodes(folder, equip=lambda _: None):
    return running_nodes((1, 2, 3), folder, equip)


@contextlib.contextmanager
def running_nodes(numbers, folder, equip):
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


# ---- the image vibemq:mosquitto ----

@contextlib.contextmanager
def containers(root, names):
    """Starts the nodes with these names on one volume, or else a single broker. Yields the last one."""
    with contextlib.ExitStack() as stack:
        boxes = [stack.enter_context(Container(root)).configure(*PERSISTENCE) for _ in range(len(names) or 1)]
        for box, name in zip(boxes, names):
            box.environment.update(VIBEMQ_CLUSTER_NODES=",".join(names), VIBEMQ_CLUSTER_NODE=name,
                                   VIBEMQ_CLUSTER_SECRET=SECRET, VIBEMQ__PLUGINS__CLUSTER__GOSSIP_INTERVAL="100ms")
        for box in boxes:
            box.spawn()
        for box in boxes:
            box.await_log("broker: ready", 60)
        yield boxes[-1]
        for box in boxes:
            box.process.terminate()
        assert [box.process.wait() for box in boxes] == [0] * len(boxes)


def write_image(folder):
    """A node's folder is named after its address, so each release gets loopback addresses of its own."""
    network = "127.%d.%d." % (random.randrange(1, 255), random.randrange(256))
    for volume, names in ("single", []), ("cluster", [network + host + ":17946" for host in "123"]):
        file = pathlib.Path(folder, volume, DATABASE)
        file.parent.mkdir(parents=True)
        file.write_bytes(database())
        with containers(os.path.join(folder, volume), names) as box:
            box.client("writer").published("queue", b"after the import", 1)


@for_releases("image.tar.xz")
def the_image_finds_its_data_and_imports_nothing_again(folder, release):
    restore(release, "image.tar.xz", folder, write_image)
    nodes = [lock.stem.removeprefix("node-") for lock in pathlib.Path(folder).rglob("node-*.lock")]
    assert len(nodes) == 3, nodes
    for volume, names in ("single", []), ("cluster", nodes):
        with containers(os.path.join(folder, volume), names) as box:
            take_queue(box, QUEUED + [b"after the import"])
            assert "mosquitto.db" not in box.log(), box.log()


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
