#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""acknowledgements.py - no answer leaves before what it promises is synced; see README.md"""
import contextlib
import glob
import json
import os
import pathlib
import socket

from lib import packet as p, tiny
from lib.tap import run, test
from sim.clients import Connection
from sim.device import Device
from sim.network import CLIENT_PORT, address_of
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

MOMENT = 80         # An answer that waits for nothing comes within this time.
PATIENCE = 60000
JOURNAL = "0*.wal"


def expect(world, condition, what, step=10):
    assert world.run_until(condition, PATIENCE, step), "it never happens that " + what


class Talker:
    """A client that sends nothing by itself but CONNECT."""

    def __init__(self, node, name, is_clean=False):
        self.world, self.name, self.is_clean, self.unread = node.world, name, is_clean, []
        self.properties = {"session_expiry_interval": 0 if is_clean else 86400}
        self.connection = Connection(self, node.host)
        self.send, self.on_packet = self.connection.write, self.unread.append

    def retry(self):
        self.connection = None

    def take(self, kind):
        expect(self.world, lambda: self.unread, "%s gets %s" % (self.name, p.NAMES[kind]))
        packet = self.unread.pop(0)
        assert packet.type == kind and getattr(packet, "reason", 0) < 0x80, packet
        return packet


def connect(node, name, is_clean=False):
    client = Talker(node, name, is_clean)
    client.take(p.CONNACK)
    return client


def leave_session(node, name):
    """It subscribes to the topic of its name."""
    Device(node, name, False).wait().subscribe(name).wait().leave()
    node.world.run(MOMENT)


def collect(node, name):
    """Returns the payloads that wait for the client."""
    reader = Device(node, name, False).wait()
    node.world.run(1000)
    return [packet.payload for packet in reader.received]


def crash(node):
    n_starts = node.log().count("broker: ready")
    node.kill()
    node.start()
    expect(node.world, lambda: node.log().count("broker: ready") > n_starts, node.name + " is back", 250)


def await_ready(*nodes):
    expect(nodes[0].world, lambda: all("broker: ready" in node.log() for node in nodes), "the nodes are ready", 250)


def start(world, n_nodes, workers=1, **settings):
    def prepare(node):
        node.settings.update(settings)
        if n_nodes == 1:
            del node.settings["plugins"][0]
    world.plan_nodes(n_nodes)
    nodes = [world.add_node(prepare, workers=workers, has_disk=True) for _ in range(n_nodes)]
    await_ready(*nodes)
    if n_nodes > 2:
        expect(world, lambda: all(node.ask("cluster")[0]["survives"] for node in nodes), "all have replicas", 250)
    return nodes


def start_with_test_journals(world):
    def prepare(node):
        node.settings["plugins"].append(tiny.section("journal", "journal", word=node.path))
    world.plan_nodes(2)
    nodes = [world.add_node(prepare, workers=1, has_disk=False) for _ in range(2)]
    await_ready(*nodes)
    return nodes


@contextlib.contextmanager
def full_journal(node):
    flag = pathlib.Path(node.path + ".full")
    flag.touch()
    connect(node, "last")       # The journal notices after a commit.
    yield
    flag.unlink()


def find_journal(asked, origin):
    return next((line for line in asked.ask("cluster") if line.get("origin") == origin.name), None)


def find_peer(node, peer):
    return next(line for line in node.ask("peers") if line["peer"] == peer.name)


def count_unacknowledged(node, peer):
    return find_peer(node, peer)["unacknowledged"]


def count_spooled(node, peer):
    line = find_peer(node, peer)
    return line["acknowledged"] + line["unacknowledged"]


def send_command(node, command, **arguments):
    operator = socket.socket(socket.AF_UNIX)
    operator.connect(node.path + ".sock")
    operator.sendall(json.dumps(dict(arguments, command=command)).encode() + b"\n")
    node.wake()
    return operator


class Copy:
    """The files of a node's journal, on its own disk or on those of the others."""

    def __init__(self, node, is_replica=False):
        self.world, self.node = node.world, node
        self.holders = [one for one in self.world.nodes if (one is not node) == is_replica]
        self.pattern = "replica-%s*" % find_journal(node, node)["journal"] if is_replica else JOURNAL
        self.bystander = Device(node, "bystander-%d" % self.world.now).wait()

    def hold(self, action="hold"):
        """Syncs that were held before end now."""
        for node in self.holders:
            node.set_syncs(self.pattern, action)

    def release(self):
        for node in self.holders:
            node.set_syncs()

    @contextlib.contextmanager
    def delaying(self, what, has_come, moment=MOMENT):
        """Checks that the result of the block waits for a sync, and that one which began before does not suffice."""
        self.hold()
        self.bystander.publish("earlier", 1, retain=True)
        self.world.run(MOMENT)
        yield
        self.world.run(moment)
        assert not has_come(), "%s does not wait for %s" % (what, self.pattern)
        self.hold()
        self.world.run(moment)
        assert not has_come(), "%s waits only for an earlier sync of %s" % (what, self.pattern)
        self.release()
        expect(self.world, has_come, what + " comes")
        self.bystander.wait()

    def delays(self, kind, client, request, sender=None):
        with self.delaying(p.NAMES[kind], lambda: client.unread):
            (sender or client).send(request)
        return client.take(kind)

    def delays_connack(self, node, name, is_clean=False):
        with self.delaying("CONNACK", lambda: client.unread):
            client = Talker(node, name, is_clean)
        client.connack = client.take(p.CONNACK)
        return client

    def delays_command(self, command, before=lambda: None, **arguments):
        answer = bytearray()

        def has_answer():
            with contextlib.suppress(BlockingIOError):
                answer.extend(operator.recv(1 << 16, socket.MSG_DONTWAIT))
            return answer
        with self.delaying("the answer to " + command, has_answer):
            before()
            operator = send_command(self.node, command, **arguments)
        operator.close()
        assert b'"error"' not in answer, answer


# ---- clients and operators

def check_answers(copy):
    node = copy.node
    leave_session(node, "absent")
    client, guest = copy.delays_connack(node, "client"), connect(node, "guest", True)
    copy.delays(p.SUBACK, client, p.subscribe(5, 1, ("client", 2)))
    copy.delays(p.PUBACK, guest, p.publish(5, "absent", b"1", 1, 1))
    copy.delays(p.PUBACK, guest, p.publish(5, "state", b"on", 1, 2, retain=True))
    copy.delays(p.PUBACK, guest, p.publish(5, "state", b"", 1, 3, retain=True))
    copy.delays(p.PUBREC, guest, p.publish(5, "absent", b"2", 2, 4))
    copy.delays(p.PUBREC, client, p.publish(5, "nobody", b"3", 2, 2))
    copy.delays(p.PUBCOMP, client, p.ack(p.PUBREL, 5, 2))
    message = copy.delays(p.PUBLISH, client, p.publish(5, "client", b"4", 2, 5), guest)
    copy.delays(p.PUBREL, client, p.ack(p.PUBREC, 5, message.id))
    copy.delays(p.UNSUBACK, client, p.unsubscribe(5, 3, "client"))
    copy.delays_connack(node, "client", is_clean=True)
    leave_session(node, "returning")
    copy.delays_connack(node, "returning", is_clean=True)

    copy.delays_command("publish", topic="state", payload="off", qos=1, retain=True)
    copy.delays_command("retained", filter="state", clear=True)
    copy.delays_command("queue-purge", queue="absent")
    copy.delays_command("kick", client="absent", end_session=True)
    copy.delays_command("ban", client="stranger")
    copy.delays_command("unban", client="stranger")


@test
def answers_of_a_broker_wait_for_its_disk(world):
    check_answers(Copy(start(world, 1, workers=3)[0]))


@test
def answers_of_a_node_wait_for_its_disk(world):
    check_answers(Copy(start(world, 3)[0]))


@test
def answers_of_a_node_wait_for_its_replica(world):
    check_answers(Copy(start(world, 3)[0], is_replica=True))


@test
def the_end_of_a_restore_and_the_event_of_a_connection_wait_for_the_disk(world):
    node, = start(world, 1, client_events=True)
    copy = Copy(node)
    copy.delays_command("restore-sync", lambda: (copy.bystander.publish("state", 1, retain=True), world.run(MOMENT)))
    watcher = Device(node, "watcher").wait().subscribe("$SYS/brokers/+/clients/device/connected").wait()
    with copy.delaying("the event", lambda: watcher.received):
        Device(node, "device")


@test
def an_answer_also_holds_for_subscribers_whose_workers_have_not_seen_the_message(world):
    node, = start(world, 1, workers=4)
    names = ["absent%d" % i for i in range(4)]
    for name in names:
        leave_session(node, name)
    with node.hanging("workers"):
        for name in names:
            node.ask("publish", topic=name, payload="1", qos=1)
        node.kill()
    crash(node)
    assert all(collect(node, name) == [b"1"] for name in names)


@test
def a_broker_whose_sync_fails_ends_without_an_answer(world):
    node, = start(world, 1)
    client = connect(node, "client")
    node.set_syncs(JOURNAL, "fail")
    client.send(p.publish(5, "state", b"on", 1, 1, retain=True))
    node.expected_end = "up", 1
    world.run(MOMENT)
    assert node.state == "down" and not client.unread, client.unread


@test
def a_replica_whose_sync_fails_confirms_nothing(world):
    node = start(world, 3)[0]
    client, copy = connect(node, "client"), Copy(node, is_replica=True)
    copy.hold("fail")
    client.send(p.publish(5, "state", b"on", 1, 1, retain=True))
    world.run(4 * MOMENT)
    assert not client.unread, client.unread
    copy.release()
    client.take(p.PUBACK)


# ---- between nodes

@test
def a_peer_acknowledges_only_what_is_safe_and_qos_2_leaves_only_when_its_number_is(world):
    source, target, _ = start(world, 3)
    leave_session(target, "absent")
    publisher, reader = Device(source, "publisher").wait(), Device(target, "reader").wait().subscribe("live").wait()
    for is_replica in False, True:
        copy = Copy(target, is_replica)
        copy.bystander = publisher
        with copy.delaying("the acknowledgement", lambda: count_unacknowledged(source, target) == 0):
            publisher.publish("absent", 1)
        with Copy(source, is_replica).delaying("the message", lambda: reader.received):
            publisher.publish("live", 2)
        reader.received.clear()


@test
def puback_waits_for_the_spool_of_a_peer_and_for_the_queue_of_a_group(world):
    source, target, _ = start(world, 3)
    leave_session(target, "absent")
    Device(source, "member", False).wait().subscribe("$share/pool/jobs").wait().leave()
    client, copy = connect(source, "publisher", True), Copy(source)
    for topic in "absent", "jobs":
        copy.delays(p.PUBACK, client, p.publish(5, topic, b"1", 1, 1))


@test
def a_peer_that_crashes_before_its_acknowledgement_takes_qos_2_once(world):
    source, target = start(world, 2)
    leave_session(target, "absent")
    target.set_syncs(JOURNAL)       # The simulated disk keeps what was written.
    source.ask("publish", topic="absent", payload="1", qos=2)
    world.run(MOMENT)
    assert count_unacknowledged(source, target) == 1
    target.set_syncs()
    crash(target)
    assert collect(target, "absent") == [b"1"]


@test
def a_peer_whose_journal_is_full_leaves_messages_in_the_spool(world):
    source, target = start_with_test_journals(world)
    leave_session(target, "absent")
    with full_journal(target):
        for payload in "12":
            source.ask("publish", topic="absent", payload=payload, qos=1)
        world.run(4 * MOMENT)
        assert count_unacknowledged(source, target) == 2
    assert collect(target, "absent") == [b"1", b"2"]


@test
def connack_waits_for_both_journals_of_a_move_and_for_the_end_of_a_session_elsewhere(world):
    old, new, _ = start(world, 3)
    for name, node, is_clean in ("leaving", old, False), ("arriving", new, False), ("ending", old, True):
        leave_session(old, name)
        assert Copy(node).delays_connack(new, name, is_clean).connack.session_present != is_clean
    connect(old, "connected")
    Copy(old).delays_connack(new, "connected", is_clean=True)


@test
def a_moving_session_is_acknowledged_only_when_its_new_worker_has_written_it(world):
    old, new, _ = start(world, 3, workers=4)     # The first of four workers has no clients.
    leave_session(old, "client")
    old.set_syncs(JOURNAL)
    client = Talker(new, "client")
    world.run(MOMENT)
    n_sent = count_unacknowledged(old, new)
    with new.hanging("workers"):
        old.set_syncs()
        world.run(4 * MOMENT)
        assert count_unacknowledged(old, new) == n_sent > 0
    assert client.take(p.CONNACK).session_present


@test
def suback_waits_until_each_node_has_the_filter_or_the_group(world):
    node, _, far = start(world, 3)
    client = connect(node, "client", True)
    client.send(p.subscribe(5, 1, ("known", 1)))
    client.take(p.SUBACK)
    for filter in "new", "$share/pool/jobs":
        far.change("up", "frozen")
        client.send(p.subscribe(5, 2, ("known", 1)) + p.subscribe(5, 3, (filter, 1)))
        world.run(2 * MOMENT)
        assert all(packet.id == 2 for packet in client.unread), "SUBACK for %s does not wait" % filter
        far.change("frozen", "up")
        assert [client.take(p.SUBACK).id for _ in range(2)] == [2, 3]


@test
def marks_wait_until_the_arrival_is_safe_and_suback_waits_for_the_marks(world):
    old, new, third = start(world, 3)
    leave_session(old, "client")
    n_before = count_spooled(third, old)
    third.set_syncs(JOURNAL)
    with Copy(new).delaying("the mark", lambda: count_spooled(third, old) > n_before):
        client = Talker(new, "client")
    client.take(p.CONNACK)
    client.send(p.subscribe(5, 1, ("more", 1)))
    world.run(2 * MOMENT)
    assert not client.unread, client.unread
    third.set_syncs()
    client.take(p.SUBACK)


@test
def a_session_leaves_without_a_shared_payload_only_when_the_new_node_holds_that_safely(world):
    old, new, _ = start(world, 3)
    for node, name in (old, "moving"), (old, "staying"), (new, "resident"):
        Device(node, name, False).wait().subscribe("firmware").wait().leave()
    publisher = Device(old, "publisher").wait()
    publisher.publish("firmware", 1, bytes(100000))
    world.run(2 * MOMENT)
    n_before = count_spooled(old, new)
    with Copy(new).delaying("the session", lambda: count_spooled(old, new) > n_before):
        client = Talker(new, "moving")
    client.take(p.CONNACK)
    assert client.take(p.PUBLISH).payload == bytes(100000)


# ---- stops and failovers

def check_retirement_waits(node, *others):
    node.world.run(3000)
    assert find_journal(others[0], node), "the journal has retired"
    for other in others:
        other.set_syncs()
    expect(node.world, lambda: not find_journal(others[0], node), "the journal retires", 250)


@test
def a_node_that_stops_keeps_its_journal_until_each_peer_has_synced_its_messages(world):
    node, slow, _ = start(world, 3)
    leave_session(slow, "absent")
    slow.set_syncs(JOURNAL)
    node.ask("publish", topic="absent", payload="1", qos=1)
    node.stop()
    check_retirement_waits(node, slow)


@test
def a_node_that_stops_keeps_its_journal_until_another_one_has_synced_the_bans(world):
    """The ban comes last, because an acknowledgement of a later message would cover it."""
    node, late, other = start(world, 3)
    late.set_syncs(JOURNAL)
    node.stop()
    world.run(3000)
    other.set_syncs(JOURNAL)
    with send_command(other, "ban", client="stranger"):
        world.run(MOMENT)
        late.set_syncs(JOURNAL)
        check_retirement_waits(node, late, other)


@test
def a_node_that_stops_keeps_its_journal_while_no_other_one_has_room_for_a_session(world):
    node, other = start_with_test_journals(world)
    leave_session(node, "absent")
    with full_journal(other):
        node.stop()
        world.run(3000)
        assert find_journal(other, node), "the journal has retired"
    expect(world, lambda: node.state == "down", "the node ends", 250)
    assert Talker(other, "absent").take(p.CONNACK).session_present


@test
def a_node_that_keeps_its_journal_waits_for_the_replica_before_it_ends_and_when_it_is_back(world):
    node, other, _ = start(world, 3)
    for one in world.nodes:
        one.ask("cluster-freeze")
    reader, copy = Device(other, "reader").wait().subscribe("live").wait(), Copy(node, is_replica=True)
    copy.bystander.leave()
    client = connect(node, "client")
    copy.hold()
    client.send(p.publish(5, "live", b"1", 2, 1))
    world.run(MOMENT)
    node.kill()
    node.start()
    expect(world, lambda: node.log().count("listening on " + address_of(node.host, CLIENT_PORT)) == 2, "it listens")
    client = Talker(node, "client")
    world.run(6 * MOMENT)
    assert not client.unread and not reader.received
    copy.release()
    assert client.take(p.CONNACK).session_present
    expect(world, lambda: reader.received, "the message arrives")

    world.run(1000)
    node.ask("cluster-freeze")
    copy.hold()
    node.stop()
    world.run(6 * MOMENT)
    assert node.state == "stopping"
    copy.release()
    expect(world, lambda: node.state == "down", "the node ends")


@test
def a_failover_waits_until_a_majority_has_synced_its_votes(world):
    dead, *others = start(world, 3)
    voter, successor = sorted(others, key=lambda node: node.name in find_journal(dead, dead)["copies"])
    voter.set_syncs("cluster/*")
    dead.kill()
    world.run(3000)
    journal = find_journal(successor, dead)
    assert journal and journal["writer"] == dead.name, journal
    voter.set_syncs()
    expect(world, lambda: not find_journal(successor, dead), "the journal fails over", 250)


def check_stand_in(world, holds_writer):
    dead, *others = start(world, 3)
    leave_session(dead, "client")
    dead.kill()
    for node in others:
        node.set_syncs(JOURNAL)     # The session cannot arrive, so the stand-in stays.
    expect(world, lambda: dead.name not in find_journal(others[0], dead)["copies"], "it has a new replica", MOMENT)
    world.run(2 * MOMENT)
    journal = find_journal(others[0], dead)
    holder, other = sorted(others, key=lambda node: (node.name == journal["writer"]) != holds_writer)
    holder.set_syncs("replica-%s*" % journal["journal"])
    other.set_syncs()
    world.run(8 * MOMENT)
    assert find_journal(other, dead), "the journal has retired"
    holder.set_syncs()
    expect(world, lambda: not find_journal(other, dead), "the journal retires", MOMENT)


@test
def a_stand_in_ends_a_move_only_when_its_disk_has_the_steps(world):
    check_stand_in(world, holds_writer=True)


@test
def a_stand_in_ends_a_move_only_when_its_replica_has_the_steps(world):
    check_stand_in(world, holds_writer=False)


@test
def a_node_that_was_taken_for_dead_acknowledges_nothing_more(world):
    node, other, _ = start(world, 3)
    client = connect(node, "client", True)
    world.network.cuts = {(node.host, one.host) for one in world.nodes}
    client.send(p.publish(5, "state", b"on", 1, 1, retain=True))
    world.run(MOMENT)
    node.change("up", "frozen")
    expect(world, lambda: not find_journal(other, node), "the journal fails over", 250)
    world.network.cuts.clear()
    node.change("frozen", "up")
    expect(world, lambda: client.connection is None, "the connection ends")
    assert all(packet.type == p.DISCONNECT for packet in client.unread), client.unread


# ---- bridges

@test
def a_bridge_connects_only_when_the_note_of_its_attempt_is_safe(world):
    def prepare(node):
        remote = {"name": "central", "address": "mqtt://" + address_of(2, CLIENT_PORT), "client_id": "site",
                  "topics": [{"in": "commands/#"}]}
        node.settings["plugins"][0] = {"name": "bridge", "remotes": [remote]}
    site = world.add_node(prepare, workers=1, has_disk=True)
    await_ready(site)
    site.set_syncs(JOURNAL)
    central, = start(world, 1)
    world.run(5000)
    synced, deadline = b"", world.now + PATIENCE
    while not central.ask("clients"):
        assert world.now < deadline, "the bridge does not connect"
        synced = b"".join(path.read_bytes() for path in pathlib.Path(site.path).glob(JOURNAL))
        site.set_syncs(JOURNAL)
        world.run(1000)
    assert b"/own/connecting" in synced


# ---- segments

def list_segments(node):
    return glob.glob(node.path + "/segments/*.seg")


def pile_up(node, is_enough):
    """Returns the payloads that wait for the client "absent"."""
    leave_session(node, "absent")
    publisher, payloads = Device(node, "publisher").wait(), []
    while not is_enough():
        assert len(payloads) < 200, "no segment is written"
        payloads.append(b"%d" % len(payloads) + bytes(30000))
        publisher.publish("absent", 1, payloads[-1])
        publisher.wait()
    publisher.leave()
    node.world.run(MOMENT)
    return payloads


@test
def a_queue_keeps_the_messages_of_a_segment_whose_sync_fails(world):
    node, = start(world, 1, limits={"queue_memory": "1MiB"})
    node.set_syncs("segments/*", "fail")
    payloads = pile_up(node, lambda: os.path.exists(node.path + "/segments"))
    assert not list_segments(node)
    assert collect(node, "absent") == payloads


@test
def a_segment_is_deleted_when_neither_the_disk_nor_the_replica_names_it(world):
    node = start(world, 3, limits={"queue_memory": "1MiB"})[0]
    for is_replica in False, True:
        pile_up(node, lambda: list_segments(node))
        copy = Copy(node, is_replica)
        world.run(3000)
        copy.hold()
        Talker(node, "absent", is_clean=True)
        world.run(8 * MOMENT)
        assert list_segments(node), "the deletion does not wait for " + copy.pattern
        copy.release()
        assert world.run_until(lambda: not list_segments(node), 8 * MOMENT, 10), "the segment stays"


run(given=lambda _: World(SEED))
