# SPDX-License-Identifier: Apache-2.0
"""links.py - links between nodes that break or are slow, and links that impostors open

By default node2 reaches node1 through a proxy, which can stop and cut its link.
"""
import contextlib
import os
import re
import socket
import struct
import threading
import time

from interop import wire
from lib import cluster, packet as p, tiny
from lib.fake_peer import CAPS, FakePeer, process_of, relayed
from lib.pair import Pair
from lib.stalls import routed
from lib.tap import PATIENCE, config, figure, run, test, within
from lib.wait import wait_until


def for_test(one):
    return Pair(**one.config)


# ---- goodbyes

def subscribed_across(nodes, topic):
    """A publisher on node1 and a subscriber on node2 that gets its messages."""
    subscriber, publisher = nodes[2].client("s"), nodes[1].client("p")
    subscriber.subscribed(topic, qos=1)
    cluster.await_interest(publisher, topic)
    subscriber.taken(topic, b"")
    return publisher, subscriber


@test
def a_goodbye_from_an_impostor_changes_nothing(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    for caps in (None, CAPS):
        fake = FakePeer(nodes[1], "node2", caps)
        fake.send(wire.varint(wire.GOODBYE))
        fake.await_end()
        assert publisher.published("t", b"x", 1).reason == 0, "node1 has forgotten the filters of node2"
        subscriber.taken("t", b"x")


@test
@config(settings={"log": {"level": "debug"}})
def a_link_that_does_not_work_after_an_outage_is_replaced(nodes):
    link = nodes.proxies[1].await_connection()
    wait_until(lambda: nodes[2].logged("node node1 is alive"), 20, nodes[2].log)
    nodes[1].freeze()
    wait_until(lambda: nodes[2].logged("node1 no longer gossips"), 20, nodes[2].log)
    link.stop()
    nodes[1].thaw()
    wait_until(lambda: nodes[2].logged("(?s)peer node1 up.*peer node1 up"), 20, nodes[2].log)


@test
@config(settings={"drain_timeout": "1s"})       # node1 may not have acknowledged everything before its link stops
def a_late_goodbye_of_a_node_that_was_restarted_changes_nothing(nodes):
    late = nodes.proxies[1].await_connection()
    late.stop()
    nodes[2].stop()
    wait_until(lambda: not nodes[1].peers(), 10, "the end of the link to node2")
    nodes[2].start()
    cluster.await_mesh(nodes.nodes)
    publisher, subscriber = subscribed_across(nodes, "t")
    late.go_on()
    wait_until(lambda: late.ended == 2, 20, "the end of the late link")
    assert publisher.published("t", b"x", 1).reason == 0, "node1 has forgotten the filters of node2"
    subscriber.taken("t", b"x")


# ---- nodes that gossip forgets

@test
@config(behind_proxy=(1, 2), gossip_interval="50ms", dead_node_grace_period="1s", settings={"log": {"level": "debug"}})
def messages_are_kept_for_a_node_that_gossip_has_forgotten(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    nodes[2].freeze()
    for proxy in nodes.proxies.values():
        proxy.close()
    wait_until(lambda: not nodes[1].peers(), 10, "the end of the link to node2")
    assert publisher.published("t", b"x", 1).reason == 0
    wait_until(lambda: nodes[1].logged("gossip has forgotten node node2"), 20, "the end of the grace period")
    for proxy in nodes.proxies.values():
        proxy.open()
    nodes[2].thaw()
    subscriber.taken("t", b"x")


# ---- message numbers

@test
def a_high_message_number_from_an_impostor_shuts_out_no_later_messages(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    for number in (1000, 2**63 - 1, 2**63, 2**64 - 2, 2**64 - 1):
        fake = FakePeer(nodes[2], "node1", CAPS, process_of(nodes[1]))
        fake.send(relayed(b"other", b"x") + b"MX\x01\x08" + wire.bbytes(wire.varint(number)))
        fake.await_end()
        fake.socket.close()
        for qos in (1, 2):
            payload = b"%d after %d" % (qos, number)
            publisher.published("t", payload, qos)
            while subscriber.acknowledged(subscriber.expect(p.PUBLISH)).payload != payload:
                pass    # messages that node2 had not acknowledged may come twice


def next_ack(link):
    """The number that the node acknowledges next, or None if it answers a Ping first."""
    link.send(wire.varint(wire.PING))
    while (body := link.receive_body()) != wire.varint(wire.PONG):
        if body[0] == 211:      # PROTOCOL.md, 7.4
            return wire.P(body[1:]).varint()
    return None


@test
@config(n=1, behind_proxy=(), join_timeout="100ms")
def a_message_from_a_peer_is_acknowledged_when_it_is_safe_in_the_journal(nodes):
    journal = os.path.join(nodes[1].dir, "journal")
    nodes[1].stop()
    nodes[1].settings["plugins"].append(tiny.section("journal", "journal", word=journal))
    nodes[1].start()
    subscriber = nodes[1].client("s", clean=False, properties={"session_expiry_interval": 1000})
    subscriber.subscribed("t", qos=1)
    with open(journal + ".slow", "w", encoding="ascii"):
        pass
    link = FakePeer(nodes[1], "stranger", CAPS, b"\x07")
    assert next_ack(link) == 0
    link.send(relayed(b"t", b"x") + b"MX\x01\x08" + wire.bbytes(wire.varint(1)))
    subscriber.taken("t", b"x")
    link = FakePeer(nodes[1], "stranger", CAPS, b"\x07")
    assert next_ack(link) is None, "a crash would lose a message that the peer has forgotten"
    os.unlink(journal + ".slow")
    wait_until(lambda: next_ack(link) == 1, 10, "the acknowledgement")


# ---- messages from peers that are refused

@test
@config(n=1, behind_proxy=())
def messages_that_no_client_may_publish_are_refused_from_peers_too(nodes):
    subscriber = nodes[1].client("s")
    subscriber.subscribed("#", "$SYS", "$SYS/x", qos=1)
    stranger = FakePeer(nodes[1], "stranger", CAPS)
    bad_properties = [
        b"\x03\x00\x05text",                # Content Type, cut short
        b"\x03\x00\x01\xff",                # Content Type, not UTF-8
        b"\x08\x00\x03a/#",                 # Response Topic with a wildcard
        b"\x01\x02",                        # Payload Format Indicator that is neither 0 nor 1
        b"\x01\x00\x01\x00",                # Payload Format Indicator twice
        b"\x23\x00\x01",                    # Topic Alias
        b"\x0b\x07",                        # Subscription Identifier
        b"\x11\x00\x00\x00\x01",            # Session Expiry Interval, which PUBLISH cannot have
        b"\x7f",                            # an unknown property
    ]
    for properties in bad_properties:
        stranger.send(relayed(b"bad/properties", b"x", properties))
    for topic in (b"", b"a/#", b"+/a", b"a\0b", b"a\xffb", b"$SYS", b"$SYS/x"):
        stranger.send(relayed(topic, b"x"))
    stranger.send(relayed(b"good", b"x", b"\x03\x00\x04text\x26\x00\x01a\x00\x01b"))
    got = subscriber.taken("good", b"x")    # the next message, so the others were refused
    assert got.properties == {"content_type": "text", "user_property": [("a", "b")]}, got.properties


@test
@config(n=1, behind_proxy=())
def a_message_from_a_peer_whose_origin_or_topic_is_too_long_is_refused(nodes):
    subscriber = nodes[1].client("s")
    subscriber.subscribed("#", qos=1)
    stranger = FakePeer(nodes[1], "stranger", CAPS)
    for size in (256, 65534, 65535, 70000):
        stranger.send(relayed(b"long/origin", b"x", origin="x" * size))
    stranger.send(relayed(b"x" * 70000, b"x"))
    stranger.send(relayed(b"good", b"x", origin="x" * 255))
    subscriber.taken("good", b"x")      # the next message, so the others were refused


# ---- links that break

def disconnect(nodes):
    for proxy in nodes.proxies.values():
        proxy.disconnect()
    for node in nodes.nodes:
        wait_until(lambda: not node.peers(), 20, "the end of the links of " + node.name)


def reconnect(nodes):
    for proxy in nodes.proxies.values():
        proxy.admitting = True


@test
@within(60)
@config(behind_proxy=(1, 2), max_spool_bytes="8MiB")
def messages_kept_for_a_link_are_limited_in_bytes_and_the_newest_arrive(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    disconnect(nodes)
    before = nodes[1].resident_kib()
    size, count = 500000, 200       # 100 MB
    for i in range(count):
        publisher.published("t", b"%04d" % i + bytes(size - 4), 1)
        nodes[1].await_idle()   # messages must not pile up before the thread of the links
    grown = nodes[1].resident_kib() - before
    figure("100 MB for a peer whose link is down: memory grew %d KiB" % grown)
    assert grown < 40000, "its memory grows with the messages that wait for a peer"
    assert nodes[1].logged("messages are dropped: .*max_spool_bytes"), nodes[1].log()
    reconnect(nodes)
    kept = (8 << 20) // (size + 200)
    for i in range(count - kept, count):
        packet = subscriber.expect(p.PUBLISH, timeout=20)
        assert packet.payload[:4] == b"%04d" % i, packet.payload[:4]
        subscriber.ack(p.PUBACK, packet.id)


@test
@within(60)
@config(behind_proxy=(1, 2), max_spool_messages=10)
def dropped_messages_do_not_fill_the_log_if_the_link_often_breaks(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    started = time.monotonic()
    for _ in range(3):
        disconnect(nodes)
        for i in range(20):
            publisher.published("t", b"%d" % i, 1)
        nodes[1].await_idle()
        reconnect(nodes)
        cluster.await_mesh(nodes.nodes)
        for i in range(10, 20):
            subscriber.taken("t", b"%d" % i)
    lines = re.findall("messages are dropped|takes messages again", nodes[1].log())
    pauses = (time.monotonic() - started) // 10     # after 10 s without a drop it says so, and may warn again
    assert 1 <= len(lines) <= 1 + 2 * pauses, nodes[1].log()


def loses_nothing_meanwhile(nodes, publisher, subscriber):
    for i in range(100):
        assert publisher.published("t", b"%d" % i, 1).reason == 0, "node1 has forgotten node2"
    reconnect(nodes)
    for i in range(100):
        subscriber.taken("t", b"%d" % i)


@test
@config(behind_proxy=(1, 2), gossip_interval="10s")
def no_message_is_lost_when_links_break_soon_after_the_nodes_have_met(nodes):
    """Gossip has not yet had enough signs of life to consider either node alive."""
    publisher, subscriber = subscribed_across(nodes, "t")
    disconnect(nodes)
    loses_nothing_meanwhile(nodes, publisher, subscriber)


@test
@within(60)
@config(behind_proxy=(1, 2), gossip_interval="100ms", settings={"log": {"level": "debug"}})
def a_node_that_was_dead_in_gossip_gets_the_messages_it_missed(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    wait_until(lambda: nodes[1].logged("node node2 is alive"), 20, "node2 to be alive in gossip")
    disconnect(nodes)
    nodes[2].freeze()
    try:
        wait_until(lambda: nodes[1].logged("node node2 no longer gossips"), 20, "node2 to be dead in gossip")
    finally:
        nodes[2].thaw()
    loses_nothing_meanwhile(nodes, publisher, subscriber)


@test
@within(60)
@config(gossip_interval="100ms", settings={"log": {"level": "debug"}})
def the_loss_of_a_node_is_a_warning_unless_it_said_goodbye(nodes):
    def await_line(line):
        wait_until(lambda: nodes[1].logged(line), 20, line)

    await_line("node node2 is alive")
    nodes[2].freeze()
    try:
        await_line("warn +cluster: node node2 no longer gossips")
    finally:
        nodes[2].thaw()
    await_line("info +cluster: node node2 gossips again")
    nodes[2].kill()
    await_line("warn +cluster: peer node2 down")
    nodes[2].start()
    cluster.await_mesh(nodes.nodes)
    nodes[2].stop()
    await_line("info +cluster: peer node2 is gone")


@test
@within(60)
@config(behind_proxy=(1, 2), gossip_interval="100ms")
def a_live_node_whose_connections_were_refused_gets_the_messages_it_missed(nodes):
    """A firewall can reject connections in the same way as the system does when the process has ended."""
    publisher, subscriber = subscribed_across(nodes, "t")
    nodes[2].freeze()
    try:
        for proxy in nodes.proxies.values():
            proxy.close()
        wait_until(lambda: nodes[1].logged("peer node2 (refuses connections|is gone)"), 20, "the refusal")
        for i in range(100):
            assert publisher.published("t", b"%d" % i, 1).reason == 0, "node1 has forgotten node2"
    finally:
        nodes[2].thaw()
        for proxy in nodes.proxies.values():
            proxy.open()
    for i in range(100):
        subscriber.taken("t", b"%d" % i)


@test
@within(60)
@config(gossip_interval="100ms")
def messages_for_a_process_that_has_ended_do_not_reach_the_next_one(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    nodes[2].kill()
    wait_until(lambda: nodes[1].logged("peer node2 (refuses connections|is gone)"), 20, "the refusal")
    publisher.published("t", b"old", 1)
    nodes[2].start()
    subscriber = nodes[2].client("s")
    subscriber.subscribed("t", qos=1)
    cluster.await_mesh(nodes.nodes, 20)
    wait_until(lambda: publisher.published("t", b"new", 1).reason == 0, 20, "interest in t")
    subscriber.taken("t", b"new")


@test
@within(60)
@config(n=3, behind_proxy=(1, 2, 3))
def retained_messages_are_not_delivered_again_when_links_return(nodes):
    readers = [node.client("r" + node.name) for node in nodes.nodes]
    writers = [node.client("w" + node.name) for node in nodes.nodes]
    for reader in readers:
        reader.subscribed("first/#", "then/#", qos=1)

    def write(topic):
        for i, writer in enumerate(writers):
            writer.published("%s/%d" % (topic, i), b"x", 2, retain=True)
        for reader in readers:
            got = sorted(reader.acknowledged(reader.expect(p.PUBLISH)).topic for _ in writers)
            assert got == ["%s/%d" % (topic, i) for i in range(len(writers))], got
    write("first")
    for i in range(3):
        disconnect(nodes)
        reconnect(nodes)
        cluster.await_mesh(nodes.nodes, 20)
        write("then/%d" % i)        # arrives after all messages with which the link began


@test
@within(60)
@config(n=2, behind_proxy=(), join_timeout="60s")
def retained_messages_published_on_a_restarted_node_reach_subscribers_in_order(nodes):
    """Links begin with the retained messages of the node, which must not reach subscribers instead of the live ones."""
    reader = nodes[1].client("reader")
    reader.subscribed("dev", qos=1)
    nodes[2].client("dev").published("dev", b"online", 1, retain=True)
    reader.taken("dev", b"online")
    for _ in range(5):
        nodes[2].kill()
        nodes[2].start()
        device = nodes[2].client("dev")
        for payload in (b"online", b"1", b"2", b"online"):
            device.published("dev", payload, 1, retain=True)
        for payload in (b"online", b"1", b"2", b"online"):
            reader.taken("dev", payload)


@test
@within(60)
@config(n=3, behind_proxy=(2,), join_timeout="300s")
def retained_messages_on_their_way_to_a_node_that_joins_all_arrive(nodes):
    """Another node repeats the last of them first."""
    publisher = nodes[1].client("publisher")
    nodes[2].kill()
    nodes[3].freeze()
    known = len(nodes.proxies[2].connections)
    nodes[2].start()
    subscriber = nodes[2].client("subscriber")
    subscriber.subscribed("t", qos=1)
    cluster.await_interest(publisher, "t", b"first")
    subscriber.taken("t", b"first")
    link = next(c for c in nodes.proxies[2].connections[known:] if c.taken > 100 and not c.ended)
    link.stop()
    for i in range(20):
        publisher.published("t", b"%d" % i, 1, retain=True)
    nodes[1].await_idle()   # node3 finds all of them in its link
    nodes[3].thaw()
    subscriber.taken("t", b"19", timeout=15)
    link.go_on()
    for i in range(20):
        subscriber.taken("t", b"%d" % i)


@test
@config(n=1, behind_proxy=())
def links_that_never_belong_to_a_peer_are_limited(nodes):
    """A node ignores links from a node with its own name, and waits until the other end closes them."""
    before = nodes[1].descriptors()
    fakes = [FakePeer(nodes[1], "node1", CAPS) for _ in range(300)]
    assert nodes[1].descriptors() - before <= 256
    assert nodes[1].logged("256 connections to peer_addr have not become links of peers: the oldest is closed")
    for fake in fakes:
        fake.socket.close()


@test
@config(behind_proxy=(2,))
def a_warning_names_a_peer_that_can_dial_us_but_cannot_be_dialled(nodes):
    nodes.proxies[2].close()
    try:
        wait_until(lambda: nodes[1].logged("peer node2 has dialled this node, but cannot be dialled at"), 20,
                   "a warning")
    finally:
        nodes.proxies[2].open()


# ---- messages in flight when a link breaks

@test
@config(settings={"log": {"level": "debug"}})
def a_link_that_breaks_again_and_again_is_soon_there_again(nodes):
    wait_until(lambda: nodes[2].logged("node node1 is alive"), 10, nodes[2].log)
    for n in range(1, 8):
        nodes.proxies[1].connections[-1].cut()
        wait_until(lambda n=n: nodes[2].log().count("peer node1 up") > n, 4, "link %d" % (n + 1))


@test
@config(settings={"drain_timeout": "60s"})
def an_acknowledgement_that_was_lost_with_its_link_comes_again(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    link = nodes.proxies[1].connections[-1]
    link.stop()
    before = link.taken
    publisher.published("t", b"x", 1)
    subscriber.taken("t", b"x")
    wait_until(lambda: link.taken > before, 10, "the acknowledgement")
    link.cut()
    cluster.await_mesh(nodes.nodes)
    nodes[1].stop()     # it waits for the acknowledgement


@test
@config(behind_proxy=(2,))
def messages_in_flight_when_a_link_breaks_arrive_once_and_in_order(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    link = nodes.proxies[2].await_connection()
    for attempt in range(3):
        for i in range(100):
            publisher.published("t", b"%d.%d" % (attempt, i), 1 + i % 2)
            if i == 30:
                link.stop()
                taken = link.taken
        wait_until(lambda: link.taken >= taken + 69 * 5, 10, "the messages at the proxy")
        link.cut()
        link = nodes.proxies[2].await_connection(attempt + 2)
        for i in range(100):
            subscriber.taken("t", b"%d.%d" % (attempt, i))
    publisher.published("t", b"end", 1)
    subscriber.taken("t", b"end")


@test
@within(60)
@config(behind_proxy=(2,), max_spool_messages=4000, stuck_timeout="20s",
        settings={"limits": {"max_queued_messages": 0, "max_handover_bytes": "256KiB"}})
def publishers_are_throttled_when_a_peer_acknowledges_too_little(nodes):
    """Otherwise the spool would drop messages that are still in the network, and they would be lost with the link.

    The thread of the links throttles, so another one must not be able to read a whole spool ahead of it.
    """
    publisher, subscriber = subscribed_across(nodes, "t")
    link = nodes.proxies[2].await_connection()
    link.stop()
    count, size, written = 9000, 1000, 0

    def write(numbers):
        for i in numbers:
            publisher.publish("t", b"%04d" % i + bytes(size - 4), 1)

    while (in_flight := nodes[1].answer("peers")[0]["unacknowledged"]) >= written:
        write(range(written, written + 100))
        written += 100
        nodes[1].await_idle()
    threading.Thread(daemon=True, target=write, args=(range(written, count),)).start()
    link.cut()
    for i in range(count):
        packet = subscriber.expect(p.PUBLISH, timeout=20)
        subscriber.ack(p.PUBACK, packet.id)
        assert packet.payload[:4] == b"%04d" % i, (i, packet.payload[:4])
    figure("%d of %d messages were in flight when the link broke" % (in_flight, count))


@test
@within(90)
@config(behind_proxy=(2,), max_spool_messages=400, stuck_timeout="60s", settings={"limits": {"max_queued_messages": 0}})
def a_throttled_publisher_that_has_gone_is_closed_and_loses_nothing(nodes):
    _, subscriber = subscribed_across(nodes, "t")
    publisher, link, n = nodes[1].client("gone"), nodes.proxies[2].await_connection(), 0
    link.stop()
    while nodes[1].answer("peers")[0]["unacknowledged"] >= n:
        publisher.send(b"".join(p.publish(5, "t", b"%d" % i, 1, i + 1) for i in range(n, n + 20)))
        n += 20
        nodes[1].await_idle()
    publisher.send(b"".join(p.publish(5, "t", b"%d" % i, 1, i + 1) for i in range(n, n + 50)) + p.disconnect(5))
    publisher.socket.shutdown(socket.SHUT_WR)
    wait_until(lambda: nodes[1].logged("disconnected: client=gone .*by the client"), 30)
    link.cut()
    for i in range(n + 50):
        subscriber.ack(p.PUBACK, subscriber.expect(p.PUBLISH, timeout=20, payload=b"%d" % i).id)


@test
@config(behind_proxy=(1, 2))
def messages_whose_acknowledgement_is_lost_are_not_delivered_twice(nodes):
    publisher, subscriber = subscribed_across(nodes, "t")
    acks = nodes.proxies[1].await_connection()
    acks.stop()      # acknowledgements from node2 to node1
    for i in range(100):
        publisher.published("t", b"%d" % i, 2)
        subscriber.taken("t", b"%d" % i)
    nodes.proxies[2].await_connection().cut()
    publisher.published("t", b"end", 1)
    subscriber.taken("t", b"end")
    acks.go_on()     # a node that is stopped waits for acknowledgements


@test
@within(60)
def messages_of_a_killed_node_come_before_those_it_sends_after_its_restart(nodes):
    subscriber, publisher = nodes[1].client("s"), nodes[2].client("p")
    subscriber.subscribed("t", qos=1)
    routed(nodes, publisher, "t", b"0")
    subscriber.taken("t", b"0")
    late = nodes.proxies[1].await_connection()
    late.stop()
    taken = late.taken
    for i in range(1, 50):
        publisher.published("t", b"%d" % i, 1)
    wait_until(lambda: late.taken >= taken + 49 * 2, 10, "the messages at the proxy")
    nodes[2].kill()
    nodes[2].start()
    nodes.proxies[1].await_connection(2)
    publisher = nodes[2].client("p")
    cluster.await_interest(publisher, "t", b"50")
    witness = nodes[1].client("witness")
    for _ in range(1000):   # the new message would reach node1 now if node1 did not read the old link first
        publisher.pinged()
        witness.pinged()
    late.go_on()
    wait_until(lambda: late.ended == 2, 20, "the end of the late link")
    publisher.published("t", b"51", 1)
    got = []
    while not got or got[-1] != 51:
        packet = subscriber.expect(p.PUBLISH, timeout=20)
        subscriber.ack(p.PUBACK, packet.id)
        got.append(int(packet.payload))
    figure("%d of 49 messages of the killed node arrived" % (len(got) - 2))
    assert got == sorted(got), got
    assert 50 in got, got


# ---- a node that was just started

@test
@config(behind_proxy=(), join_timeout="60s")
def messages_published_before_a_restarted_node_knows_the_others_reach_them(nodes):
    """node1 has only itself as a seed, so it knows no other node until one contacts it."""
    subscriber = nodes[2].client("s")
    subscriber.subscribed("t/#", qos=1)
    nodes[1].kill()
    nodes[1].start()
    publisher = nodes[1].client("p")
    for i in range(300):
        publisher.published("t/%d" % (i % 3), b"%d" % i, 1 + i % 2)
    cluster.await_mesh(nodes.nodes)
    for i in range(300, 600):
        publisher.published("t/%d" % (i % 3), b"%d" % i, 1 + i % 2)
    for i in range(600):
        subscriber.taken("t/%d" % (i % 3), b"%d" % i)


# ---- unknown nodes

@test
@within(180)
@config(behind_proxy=())
def links_with_ever_new_names_take_limited_memory_and_keep_no_node_out(nodes):
    def say_names(numbers):
        for i in numbers:
            with contextlib.suppress(ConnectionError, TypeError):   # refused
                FakePeer(nodes[1], "%05d" % i + "x" * 245, CAPS).socket.close()

    say_names(range(3000))
    before = nodes[1].resident_kib()
    say_names(range(3000, 13000))
    grown = nodes[1].resident_kib() - before
    figure("10,000 more new names: memory grew %d KiB" % grown)
    assert grown < 12000, "its memory grows with the number of names"
    late = cluster.Node(3)
    nodes.nodes.append(late)
    late.start()
    cluster.await_mesh(nodes.nodes)


@test
@config(n=0, behind_proxy=())
def an_impostor_that_announces_retained_messages_delays_readiness_for_join_timeout_at_most(nodes):
    nodes.nodes.append(cluster.Node(1, join_timeout="3s"))
    nodes[1].spawn().await_ready()      # it accepts connections
    liar = FakePeer(nodes[1], "liar", CAPS)
    wait_until(lambda: nodes[1].logged("broker: ready"), 20, lambda: "readiness in " + nodes[1].log())
    liar.socket.close()


@test
@config(n=1, behind_proxy=(), settings={"log": {"level": "debug"}})
def a_link_is_closed_when_its_first_frame_is_too_long_for_a_hello(nodes):
    with socket.create_connection((cluster.address(1), cluster.PEER_PORT), 20 * PATIENCE) as stranger:
        stranger.sendall((1025).to_bytes(4, "big") + bytes(100))
        assert stranger.recv(1) == b""
    wait_until(lambda: nodes[1].logged("a connection from .* was closed: its first frame is no greeting"), 20,
               nodes[1].log)


LARGE = 20 << 20    # bytes: more than node2 accepts


@test
@config(behind_proxy=())
def a_retained_message_that_a_peer_cannot_take_is_dropped_and_the_link_stays(nodes):
    nodes[1].settings["limits"] = {"max_packet_size": "64MiB"}
    nodes[1].stop()
    nodes[1].start()
    cluster.await_mesh(nodes.nodes)
    publisher, subscriber = subscribed_across(nodes, "t")
    publisher.published("large", bytes(LARGE), 1, retain=True)
    wait_until(lambda: nodes[1].logged("peer node2: a message of %d[0-9]* bytes was not sent" % (LARGE // 10**6)),
               20, "the warning about the large message")
    nodes[2].stop()     # the same when node2 gets all retained messages
    wait_until(lambda: not nodes[1].peers(), 10, "the end of the link to node2")
    nodes[2].start()
    cluster.await_mesh(nodes.nodes)
    publisher, subscriber = subscribed_across(nodes, "t")
    publisher.published("small", b"x", 1, retain=True)
    wait_until(lambda: cluster.retained(nodes[2], "small") == b"x", 10, "the small message")
    # A new link is also replaced if node2 takes a second to answer on it.
    assert len(re.findall("peer node2 down: (?!it gossips again)", nodes[1].log())) == 1, nodes[1].log()


@test
@config(n=1, behind_proxy=())
def a_frame_that_is_too_large_is_skipped(nodes):
    subscriber = nodes[1].client("s")
    subscriber.subscribed("#", qos=1)
    stranger = FakePeer(nodes[1], "stranger", CAPS)
    stranger.send(relayed(b"large", bytes(LARGE)))
    stranger.send(relayed(b"small", b"x"))
    subscriber.taken("small", b"x")
    assert nodes[1].logged("stranger: a message of .* bytes was dropped")


# ---- the comparison of retained messages when a link comes up

def was_sent(node):
    """How many retained messages the node has sent after each comparison with its peer."""
    return [int(n) for n in re.findall(r"was sent (\d+) retained messages", node.log())]


def reconnect_and_compare(nodes):
    """Returns how many retained messages each node has sent after the comparison."""
    before = [len(was_sent(node)) for node in nodes.nodes]
    reconnect(nodes)
    wait_until(lambda: all(len(was_sent(node)) > n for node, n in zip(nodes.nodes, before)), 20,
               "a comparison on each node")
    cluster.await_mesh(nodes.nodes)
    return [was_sent(node)[n] for node, n in zip(nodes.nodes, before)]


def retain(node, topics, payload):
    client = node.client("")
    for topic in topics:
        client.published(topic, payload, 1, retain=True)
    client.drop()


DEBUG = {"log": {"level": "debug"}}


@test
@within(60)
@config(behind_proxy=(1, 2), settings=DEBUG)
def nodes_with_the_same_retained_messages_send_each_other_none(nodes):
    retain(nodes[1], ["kept/%d" % i for i in range(1000)], bytes(500))
    retain(nodes[1], ["kept/%d" % i for i in range(0, 1000, 10)], b"")      # deletions are compared, too
    left = {"kept/%d" % i for i in range(1000) if i % 10 != 0}
    wait_until(lambda: set(cluster.all_retained(nodes[2], "#")) == left, 20, "all retained messages on node2")
    disconnect(nodes)
    assert reconnect_and_compare(nodes) == [0, 0]
    for proxy in nodes.proxies.values():
        assert proxy.connections[-1].taken < 10000, proxy.connections[-1].taken


@test
@within(60)
@config(behind_proxy=(1, 2), settings=DEBUG, max_spool_messages=0)
def only_retained_messages_that_differ_are_sent_until_both_nodes_have_the_same(nodes):
    topics = ["kept/%d" % i for i in range(1000)]
    retain(nodes[1], topics, b"old")
    disconnect(nodes)       # no messages are kept for a link that is down or slow
    reconnect_and_compare(nodes)
    wait_until(lambda: len(cluster.all_retained(nodes[2], "#")) == 1000, 20, "all retained messages on node2")
    disconnect(nodes)
    retain(nodes[1], topics[:6], b"of node1")
    retain(nodes[2], topics[5:8], b"of node2")
    retain(nodes[2], topics[8:10], b"")
    retain(nodes[1], ["new"], b"of node1")
    sent = reconnect_and_compare(nodes)
    assert all(5 <= n < 200 for n in sent), sent

    expected = {topic: b"old" for topic in topics[10:]}
    expected.update({topic: b"of node1" for topic in topics[:5] + ["new"]})
    expected.update({topic: b"of node2" for topic in topics[6:8]})

    def is_settled():
        first, second = [cluster.all_retained(node, "#") for node in nodes.nodes]
        # Both nodes got a message for this topic within milliseconds, so their clocks decide which one is later.
        either = {topics[5]: first.get(topics[5])}
        return first == second == {**expected, **either} and either[topics[5]] != b"old"
    wait_until(is_settled, 20, "the same messages on both nodes")
    disconnect(nodes)
    assert reconnect_and_compare(nodes) == [0, 0]


SUMS, SLICES = 212, 226     # types of frames


@test
def a_node_tells_the_slices_of_the_parts_that_it_is_asked_for(nodes):
    retain(nodes[1], ["kept/%d" % i for i in range(1000)], b"x")
    stranger = FakePeer(nodes[1], "stranger", CAPS)

    def next_of(kind):
        return next(body[1:] for body in iter(stranger.receive_body, None) if body[0] == kind)

    def ask(parts):
        stranger.send(wire.varint(SLICES) + wire.bbytes(bytes(parts)))
        return wire.P(next_of(SLICES)).bbytes()

    totals = struct.unpack("<256Q", next_of(SUMS))
    slices = struct.iter_unpack("<256Q", ask(range(255, -1, -1)))
    assert any(totals) and tuple(sum(part) % 2 ** 64 for part in slices) == totals[::-1]
    assert ask([0] * 257) == ask([]) == b""


@test
@within(60)
@config(n=3, behind_proxy=(2,))
def a_retained_message_that_a_killed_node_had_sent_to_one_peer_only_reaches_the_other(nodes):
    retain(nodes[1], ["t"], b"old")
    wait_until(lambda: cluster.retained(nodes[2], "t") == b"old", 20, "the old message on node2")
    connections = nodes.proxies[2].connections
    taken = [connection.taken for connection in connections]
    retain(nodes[1], ["large"], bytes(100000))
    wait_until(lambda: cluster.retained(nodes[2], "large") is not None, 20, "the large message on node2")
    link = max(zip(connections, taken), key=lambda pair: pair[0].taken - pair[1])[0]     # from node1 to node2
    link.stop()
    retain(nodes[1], ["t"], b"new")
    wait_until(lambda: cluster.retained(nodes[3], "t") == b"new", 20, "the new message on node3")
    nodes[1].kill()
    link.cut()
    wait_until(lambda: cluster.retained(nodes[2], "t") == b"new", 20, "the new message on node2")


run(given=for_test)
