# SPDX-License-Identifier: Apache-2.0
"""groups.py - shared groups with members on several nodes: one of them gets each message"""
import collections
import contextlib
import threading

from interop import wire
from lib import cluster, packet as p
from lib.fake_peer import CAPS, FakePeer, process_of, relayed
from lib.mqtt import Closed
from lib.tap import config, figure, run, test, within
from lib.wait import wait_until

FILTER = "$share/g/a/#"
LEAVE = {"session_expiry_interval": 0}


def member(node, name, expiry=0, present=0, **properties):
    properties["session_expiry_interval"] = expiry
    client = node.open(5).connected(name, clean=False, session_present=present, properties=properties)
    if not present:
        client.subscribed(FILTER, qos=2)
    return client


def take_available(client, probes=False):
    """Receives and acknowledges the messages that arrive before the answer to a ping. Probes have no payload."""
    payloads = []
    for packet in cluster.drain(client):    # more may come before a PUBREL, so that is left to the next call
        if packet.type == p.PUBREL:
            client.ack(p.PUBCOMP, packet.id)
        else:
            assert packet.type == p.PUBLISH, packet
            payloads.append(packet.payload)
            client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
    return [payload for payload in payloads if payload or probes]


def take_all(clients, n, timeout=20):
    """Waits for `n` messages in total, and returns the payloads that each client has received."""
    got = [[] for _ in clients]

    def is_complete():
        for client, own in zip(clients, got):
            own += take_available(client)
        return sum(map(len, got)) >= n
    wait_until(is_complete, timeout, lambda: "%d messages, not %s" % (n, got))
    assert sum(map(len, got)) == n, got
    return got


def await_members(node, *clients):
    """Waits until messages that are published on `node` reach each of these members."""
    publisher, reached = node.client(""), set()

    def is_complete():
        publisher.published("a", b"", 1)
        reached.update(i for i, client in enumerate(clients) if take_available(client, probes=True))
        return len(reached) == len(clients)
    wait_until(is_complete, 20, lambda: "all members, not only %s" % reached)
    publisher.drop()


def leave(client):
    """Disconnects. The last probes of await_members() may still arrive before the end of the connection."""
    client.send(p.disconnect(client.version))
    with contextlib.suppress(Closed):
        while True:
            packet = client.receive()
            assert packet.type == p.PUBLISH and not packet.payload, packet
    client.drop()


# ---- the choice

@test
def one_member_in_the_whole_cluster_gets_each_message(nodes):
    members = [member(node, "m%d" % i) for i, node in enumerate(nodes.nodes)]
    plain = nodes[2].client("plain")
    for node in nodes.nodes:
        await_members(node, members[node.i - 1])
    plain.subscribed("a/+", qos=1)
    plain.subscribed("behind", qos=1)       # changes of filters arrive in order, and the group does not match this one
    for node in nodes.nodes:
        publisher = node.client("p" + node.name)
        cluster.await_interest(publisher, "behind")
        for i in range(10):
            publisher.published("a/x", b"%s %d" % (node.name.encode(), i), 1)
    expected = [b"%s %d" % (node.name.encode(), i) for node in nodes.nodes for i in range(10)]
    assert sorted(sum(take_all(members, 30), [])) == sorted(expected)
    assert sorted(take_all([plain], 30)[0]) == sorted(expected)


@test
def messages_are_distributed_evenly_among_the_members_of_other_nodes(nodes):
    members = [member(nodes[i], "m%d" % n) for n, i in enumerate((2, 3, 3))]
    await_members(nodes[1], *members)
    publisher = nodes[1].client("p")
    for i in range(90):
        publisher.published("a", b"%d" % i, 1)
    assert [len(own) for own in take_all(members, 90)] == [30] * 3


@test
def members_that_are_away_get_messages_only_if_none_is_connected(nodes):
    away, connected = member(nodes[2], "away", expiry=60), member(nodes[3], "connected")
    await_members(nodes[1], away, connected)
    leave(away)
    witness = nodes[1].client("witness")
    witness.subscribed("behind", qos=1)
    cluster.await_interest(nodes[2].client(""), "behind")
    witness.taken("behind")     # over the link that has told node1 of the change
    publisher = nodes[1].client("p")
    for i in range(20):
        publisher.published("a", b"%d" % i, 1)
    take_all([connected], 20)
    leave(connected)
    cluster.await_interest(publisher, "a", b"kept")
    away = member(nodes[2], "away", expiry=60, present=1)
    wait_until(lambda: b"kept" in take_available(away), 10, "the message that was kept")


@test
@config(settings={"limits": {"durable_groups": True}, "log": {"level": "debug"}})
def a_durable_group_gives_its_messages_to_a_member_on_another_node(nodes):
    first = member(nodes[1], "first")
    wait_until(lambda: nodes[1].logged("keeps messages from now on"), 10, nodes[1].log)
    first.disconnect()
    publisher = nodes[1].client("p")
    for i in range(10):
        publisher.published("a", b"%d" % i, 1)
    assert take_all([member(nodes[2], "second")], 10)[0] == [b"%d" % i for i in range(10)]


# ---- members leave

@test
def unacknowledged_messages_of_a_member_that_leaves_go_to_another_node(nodes):
    stays, leaves = member(nodes[2], "stays"), member(nodes[1], "leaves", receive_maximum=5)
    await_members(nodes[2], stays)
    publisher = nodes[1].client("p")
    for i in range(10):
        publisher.published("a", b"%d" % i, 1 + i % 2)
    got = [leaves.expect(p.PUBLISH).payload for _ in range(5)]
    assert got == [b"%d" % i for i in range(5)], got
    leaves.disconnect(0, LEAVE)
    # The QoS 2 messages 1 and 3 were sent, so no other member may get them [MQTT-4.8.2-5].
    assert sorted(take_all([stays], 8)[0]) == [b"%d" % i for i in (0, 2, 4, 5, 6, 7, 8, 9)]


@test
@config(n=2)
def a_node_without_a_member_returns_a_message_and_another_member_gets_it(nodes):
    client = member(nodes[2], "m")
    await_members(nodes[2], client)

    def send(refusals):
        """What node2 would send if it took node1 for a node with a member."""
        try:
            link = FakePeer(nodes[1], "node2", CAPS, process_of(nodes[2]))
        except ConnectionRefusedError:      # it has not noticed yet that the links before have ended
            return
        link.send(relayed(b"a", b"%d" % refusals, origin="node2") + b"MX\x01" + b"\x09" + wire.bstr(FILTER) +
                  b"\x0a" + wire.bbytes(wire.varint(refusals)))
        link.await_end()
        link.socket.close()
    for refusals in (0, 29):
        wait_until(lambda refusals=refusals: send(refusals) or b"%d" % refusals in take_available(client), 20, "the message")
    wait_until(lambda: send(30) or nodes[2].logged("1 messages for .* are lost"), 20, nodes[2].log)


class Guest(threading.Thread):
    """A member that comes and goes, until it is told to stay away."""

    def __init__(self, node, name, stay):
        super().__init__(daemon=True)
        self.node, self.name_, self.stay = node, name, stay
        self.got, self.doubtful = [], set()     # payloads; those whose acknowledgement may not have been read
        self.is_over = False

    def run(self):
        while not self.is_over:
            try:
                client = member(self.node, self.name_)
            except (OSError, AssertionError, Closed):
                if not self.node.is_running():
                    return
                continue
            self.visit(client)

    def visit(self, client):
        """Acknowledges `stay` messages, and leaves the others to other members."""
        first = len(self.got)
        try:
            while len(self.got) - first < self.stay and not self.is_over:
                for packet in cluster.drain(client):
                    if packet.type == p.PUBLISH:
                        client.ack(p.PUBACK, packet.id)
                        self.got.append(packet.payload)
            client.send(p.disconnect(5, 0, LEAVE))
            while True:
                client.receive()
        except (Closed, OSError):
            if not self.node.is_running() or self.node.logged("SIGTERM received"):
                self.doubtful.update(self.got[first:])
        finally:
            client.drop()


def publish_window(publisher, first, n):
    ids = [publisher.publish("a", b"%d" % i, 1) for i in range(first, first + n)]
    for id in ids:
        assert publisher.expect_ack(p.PUBACK, id).reason == 0


@test
@within(180)
@config(n=4, settings={"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}})     # members may be slow
def every_message_arrives_once_while_members_come_and_go_and_a_node_is_stopped(nodes):
    n = 10000
    stays = Guest(nodes[2], "stays", 10 * n)
    guests = [Guest(node, "guest%d" % i, 50 + 20 * i) for i, node in enumerate(nodes.nodes[:3] * 2)]
    publishers = [nodes[i].client("p%d" % i) for i in (1, 4)]
    stays.start()
    for publisher in publishers:    # from now on their nodes always know a member
        cluster.await_interest(publisher, "a", b"probe")
    for guest in guests:
        guest.start()
    for first in range(0, n, 20):
        if first == n // 2:
            nodes[3].stop()
        publish_window(publishers[first // 20 % 2], first, 20)
    for guest in guests:
        guest.is_over = True
    for guest in guests:
        guest.join(20)
    everybody, expected = [stays] + guests, {b"probe"} | {b"%d" % i for i in range(n)}

    def find_missing():
        return expected.difference(*(guest.got[:] for guest in everybody))
    wait_until(lambda: not find_missing(), 20, lambda: "%d messages: %s" % (len(find_missing()), list(find_missing())[:20]))
    stays.is_over = True
    stays.join(20)
    seen = collections.Counter(payload for guest in everybody for payload in guest.got)
    doubtful = set().union(*(guest.doubtful for guest in everybody))
    twice = [payload for payload, times in seen.items() if times > 1 and payload not in doubtful | {b"probe"}]
    assert not twice, twice
    figure("%d messages to members on three nodes: %s; %d arrived twice when a node was stopped" % (
        n, [len(guest.got) for guest in everybody], sum(seen.values()) - len(seen)))


# ---- nodes that end and start again

@test
@config(join_timeout="60s")
def messages_published_before_a_restarted_node_knows_the_others_go_to_one_member(nodes):
    members = [member(nodes[i], "m%d" % i) for i in (2, 3)]
    await_members(nodes[1], *members)
    nodes[1].kill()
    nodes[1].start()
    publisher = nodes[1].client("p")
    for i in range(300):
        publisher.published("a/%d" % (i % 3), b"%d" % i, 1)
    cluster.await_mesh(nodes.nodes)
    for i in range(300, 600):
        publisher.published("a/%d" % (i % 3), b"%d" % i, 1)
    assert sorted(map(int, sum(take_all(members, 600), []))) == list(range(600))


def return_it(nodes):
    nodes[3].start()


def wait_for_it(_):
    """After a few seconds its address counts as one where nobody answers any more."""


def stop_the_publishers_node(nodes):
    wait_until(lambda: "node3" not in nodes[1].peers(), 10, nodes[1].log)
    nodes[1].stop()


def check_killed(nodes, go_on):
    killed, stays = member(nodes[3], "killed"), member(nodes[2], "stays")
    await_members(nodes[1], killed, stays)
    publisher = nodes[1].client("p")
    nodes[3].freeze()
    for i in range(40):
        publisher.published("a", b"%d" % i, 1)
    got = take_all([stays], 20)[0]
    nodes[3].kill()
    go_on(nodes)
    wait_until(lambda: got.extend(take_available(stays)) or len(set(got)) == 40, 20, lambda: "40, not %s" % got)
    assert len(got) == 40, got


@test
def messages_on_their_way_to_a_killed_node_go_to_other_members_when_it_returns(nodes):
    check_killed(nodes, return_it)


@test
def messages_on_their_way_to_a_killed_node_go_to_other_members_if_it_does_not_return(nodes):
    check_killed(nodes, wait_for_it)


@test
def messages_on_their_way_to_a_killed_node_go_to_other_members_when_their_own_node_is_stopped(nodes):
    check_killed(nodes, stop_the_publishers_node)


run(given=cluster.for_test)
