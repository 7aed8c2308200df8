#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""moves.py - a session moves with its client from node to node"""
import contextlib
import itertools
import os
import select
import signal
import time

from lib import cluster, packet as p
from lib.checked import without_repetitions
from lib.control import ask, with_control
from lib.daemon import clock_set_back, need_clock_set_back
from lib.pair import Secured, ask_with_clean_start, with_answers_in_time
from lib.stalls import make_up_for_stalls, routed
from lib.tap import config, reason_codes, run, test, within
from lib.wait import wait_until

FOREVER = {"session_expiry_interval": 1000}
LIMITS = {"max_queued_messages": 0, "max_queued_bytes": 0}
SLOW_STOP = {"limits": LIMITS, "drain_timeout": "2m"}       # a hand-over may take long on a busy machine


def for_test(one):
    """Clients wait for the answers of all nodes: on a busy machine some come late."""
    how = {"secured": True, "copy": False, "claim_timeout": "60s", "join_timeout": "60s",
           "settings": {"limits": LIMITS}, **one.config}
    on_disk, has_control = how.pop("on_disk", False), how.pop("has_control", False)
    nodes = Secured(**how)
    for node in nodes.nodes if has_control else ():
        with_control(node)
    for node in nodes.nodes if on_disk else ():
        node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal"),
                                         "file_size": "256KiB", "clean_after": "1MiB"})
    return nodes


def returned(node, name="c", **how):
    """A client that finds its session at this node."""
    return node.client(name, clean=False, session_present=1, properties=FOREVER, **how)


def received(client, n):
    """Acknowledges messages until n have come completely, and returns their topics and payloads."""
    got, unfinished = [], set()
    while len(got) < n or unfinished:
        packet = client.receive()
        if packet.type == p.PUBREL:     # also one whose PUBCOMP the last connection has lost
            client.ack(p.PUBCOMP, packet.id)
            unfinished.discard(packet.id)
            continue
        assert packet.type == p.PUBLISH, packet
        got.append((packet.topic, packet.payload))
        client.ack(p.PUBREC if packet.qos == 2 else p.PUBACK, packet.id)
        if packet.qos == 2:
            unfinished.add(packet.id)
    return got


@test
def packet_identifiers_do_not_begin_anew_after_each_move(nodes):
    """libmosquitto can hold an old message under an identifier that it has already completed."""
    client = nodes[1].client("c", clean=False, properties=FOREVER)
    client.subscribed("t", qos=2)
    ids = []
    for node in (nodes[2], nodes[1]) * 3:
        client.disconnect()
        client = returned(node)
        node.client("source").published("t", b"x", 2)
        packet = client.expect(p.PUBLISH)
        ids.append(packet.id)
        client.ack(p.PUBREC, packet.id)
        client.ack(p.PUBCOMP, client.expect(p.PUBREL).id)
    assert len(set(ids)) >= 5, ids      # two can be equal by chance


@test
def a_session_moves_with_its_client(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed(("a/+", 2), ("b", 1))
    make_up_for_stalls(nodes)
    for i in (2, 3, 1, 3, 2):
        client.disconnect()
        for node in nodes.nodes:
            publisher = node.client("")
            for qos in (1, 2):
                publisher.published("a/%s" % node.name, b"%d" % qos, qos)
            publisher.disconnect()
        client = returned(nodes[i])
        got = received(client, 6)
        assert sorted(got) == [("a/" + n.name, b"%d" % qos) for n in nodes.nodes for qos in (1, 2)], got
        client.expect_quiet()
        cluster.await_interest(nodes[1].client(""), "b", b"x")
        client.taken("b", b"x")


@test
def what_is_in_flight_moves_too(nodes):
    reader = nodes[3].client("r")
    reader.subscribed("from", qos=2)
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("to", qos=2)
    publisher = nodes[1].client("")
    for payload in (b"1", b"2"):
        publisher.published("to", payload, 2)
    first, second = client.expect_publish("to", b"1"), client.expect_publish("to", b"2")
    client.ack(p.PUBREC, first.id)
    client.expect(p.PUBREL, id=first.id)
    routed(nodes, publisher, "from", b"0")
    reader.taken("from", b"0")
    client.publish("from", b"1", 2, id=7)
    client.expect_ack(p.PUBREC, 7)
    for i in (2, 3, 1):
        client.drop()
        client = returned(nodes[i])
        packets = {packet.type: packet for packet in (client.receive(), client.receive())}
        assert packets[p.PUBREL].id == first.id
        assert (packets[p.PUBLISH].id, packets[p.PUBLISH].payload, packets[p.PUBLISH].dup) == (second.id, b"2", 1)
        client.publish("from", b"1", 2, id=7, dup=True)
        client.expect_ack(p.PUBREC, 7)
    reader.taken("from", b"1")
    reader.expect_quiet()
    client.ack(p.PUBREL, 7)
    client.expect(p.PUBCOMP, id=7, reason=0)


@test
@config(on_disk=True)
def retained_messages_come_once_although_a_session_moves_while_they_are_sent(nodes):
    topics, publisher = ["r/%02d" % i for i in range(30)], nodes[3].client("")
    for topic in topics:
        publisher.published(topic, b"x", 2, retain=True)
    wait_until(lambda: all(len(cluster.all_retained(node, "r/#")) == len(topics) for node in nodes.nodes), 20)
    one_at_a_time = {"clean": False, "properties": {"receive_maximum": 1, **FOREVER}}
    client = nodes[1].client("c", **one_at_a_time)
    client.subscribe("r/#", qos=2)
    client.expect(p.SUBACK)
    seen = []
    for i in (2, 3, 1):
        seen += [client.acknowledged(client.expect(p.PUBLISH)).topic for _ in range(10)]
        publisher.published(seen[0], b"y", 2, retain=True)
        client.drop()
        client = nodes[i].client("c", session_present=1, **one_at_a_time)
    assert sorted(seen) == topics, seen
    for _ in range(3):
        client.taken(seen[0], b"y", qos=2)
    client.expect_quiet()


@test
def with_clean_start_the_session_ends_where_it_is(nodes):
    reader = nodes[3].client("r")
    reader.subscribed("will")
    routed(nodes, nodes[1].client(""), "will", b"first")
    reader.taken("will", b"first")
    nodes[1].client("c", properties=FOREVER, will=p.Will("will", properties={"will_delay_interval": 100})).drop()
    client = nodes[2].client("c", properties=FOREVER)
    reader.expect_publish("will")
    client.disconnect()
    returned(nodes[1]).pinged()


@test
@config(n=2, max_spool_bytes="1MiB", max_spool_messages=100)
def large_sessions_that_move_at_once_are_complete_and_drop_no_other_messages(nodes):
    names = ["c%d" % i for i in range(8)]
    reader = nodes[2].client("reader")
    reader.subscribed("other", qos=1)
    publisher = nodes[1].client("publisher")
    routed(nodes, publisher, "other", b"first")
    reader.taken("other", b"first")
    for name in names:
        client = nodes[1].client(name, properties=FOREVER)
        client.subscribed("large", qos=1)
        client.disconnect()
    for i in range(20):
        publisher.published("large", b"%02d" % i + bytes(100000), 1)
    clients = [nodes[2].open() for _ in names]
    for client, name in zip(clients, names):
        client.connect(name, clean=False, properties=FOREVER)
    for i in range(50):
        publisher.published("other", b"%d" % i, 1)
    for client in clients:
        assert client.expect(p.CONNACK, timeout=60).session_present == 1
        assert [int(payload[:2]) for _, payload in received(client, 20)] == list(range(20))
    for i in range(50):
        reader.taken("other", b"%d" % i)
    assert not nodes[1].logged("messages are dropped"), nodes[1].log()


@test
@config(n=2, behind_proxy=(2,), claim_timeout="60s", settings={"limits": {**LIMITS, "max_name_size": "64KiB"}})
def a_long_client_identifier_is_not_sent_with_each_part_of_a_session(nodes):
    name = 65500 * "c"
    client = nodes[1].client(name, properties=FOREVER)
    client.subscribed(*(("%d" % i, 1) for i in range(300)))
    client.disconnect()
    links = nodes.proxies[2].connections
    before = sum(link.taken for link in links)
    client = returned(nodes[2], name)
    nodes[2].client("").published("299", b"x", 1)
    client.taken("299", b"x")
    sent = sum(link.taken for link in links) - before
    assert sent < 2000000, sent


@test
@config(checked=True)
def another_user_does_not_get_a_session(nodes):
    def attempt(name):
        nodes[1].client(name, clean=False, username="a", properties=FOREVER).disconnect()
        other, answer = ask_with_clean_start(nodes[2], name, username="b")
        assert (answer.reason, answer.session_present) == (0x85, 0), answer
        other.expect_end()
        returned(nodes[3], name, username="a").disconnect()
        returned(nodes[2], name, username="a")
    with_answers_in_time(nodes, attempt)


@test
@config(secured=False)
def without_a_secret_sessions_do_not_move(nodes):
    nodes[1].client("c", properties=FOREVER).disconnect()
    nodes[2].client("c", clean=False).disconnect()
    returned(nodes[1])


@test
@config(settings=SLOW_STOP)
def a_node_that_stops_hands_its_sessions_over(nodes):
    for i in range(20):
        client = nodes[1].client("c%d" % i, properties=FOREVER)
        client.subscribed("t", qos=2)
        client.disconnect()
    routed(nodes, nodes[3].client(""), "t", b"1")
    nodes[1].stop()
    nodes[3].client("").published("t", b"2", 2)
    for i in range(20):
        client = returned(nodes[2 + i % 2], "c%d" % i)
        assert received(client, 2) == [("t", b"1"), ("t", b"2")]
        client.expect_quiet()


@test
@config(has_control=True, settings=SLOW_STOP)
def a_session_that_moves_without_its_client_does_not_expire_later(nodes):
    nodes[1].client("c", properties=FOREVER).disconnect()
    wait_until(lambda: ask(nodes[1], "client", client="c")[0]["away_s"] >= 2)
    nodes[1].stop()
    found, _ = wait_until(lambda: [line for line in ask(nodes[2], "clients") if line["type"] == "client"])
    assert found[0]["away_s"] >= 2, found


@test
@config(copy=True, takeover=False, ack_timeout="3s", settings=SLOW_STOP)
def a_session_moves_on_when_another_node_has_stopped(nodes):
    for name in "abcdefgh":
        nodes[1].client(name, properties=FOREVER).disconnect()
    nodes[3].stop()
    for i in (2, 1):
        for name in "abcdefgh":
            returned(nodes[i], name).disconnect()


@test
@within(60)
@config(settings={**SLOW_STOP, "log": {"level": "debug"}})
def a_node_that_stops_gives_no_session_to_a_silent_one(nodes):
    for i in range(4):
        nodes[1].client("c%d" % i, properties=FOREVER).disconnect()
    wait_until(lambda: nodes[1].logged("node node3 is alive"), 20, nodes[1].log)
    nodes[3].freeze()
    wait_until(lambda: nodes[1].logged("node3 no longer gossips"), 40, nodes[1].log)
    nodes[1].signal(signal.SIGTERM)
    wait_until(lambda: nodes[1].log().count("moves to peer") >= 4, 20, nodes[1].log)
    nodes[3].thaw()
    assert nodes[1].wait_exit() == 0 and not nodes[1].logged("moves to peer node3"), nodes[1].log()


@test
@config(behind_proxy=(2,), settings={"log": {"level": "debug"}})
def messages_arrive_from_a_node_that_returns_while_a_session_is_on_its_way(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t", qos=1)
    client.disconnect()
    nodes[3].stop()
    wait_until(lambda: nodes[1].logged("node3 is gone"), 20, nodes[1].log)
    links = list(nodes.proxies[2].connections)
    for link in links:
        link.stop()
    client = nodes[2].open()
    client.connect("c", clean=False, properties=FOREVER)
    wait_until(lambda: nodes[1].logged("client=c moves to peer node2"), 20, nodes[1].log)
    cluster.await_settled(nodes[3].start())
    assert nodes[3].client("").published("t", b"1", 1).reason == 0
    for link in links:
        link.go_on()
    client.expect(p.CONNACK, session_present=1)
    client.taken("t", b"1")


def link_of(publisher, proxy):
    """The link through the proxy over which messages of this publisher go. Its node has subscribers of "t"."""
    before = [link.taken for link in proxy.connections]
    publisher.published("t", 100000 * b"x", 1)
    return wait_until(lambda: [link for link, n in zip(proxy.connections, before) if link.taken > n + 100000], 20,
                      "a message")[0][0]


@test
@config(behind_proxy=(1, 3), claim_timeout="2s", join_timeout="1s", gossip_interval="50ms",
        settings={"sys_interval": "100ms"})
def a_message_of_a_node_that_cannot_be_dialled_yet_is_not_lost(nodes):
    nodes.proxies[3].disconnect()
    nodes[2].stop()
    nodes[2].options["claim_timeout"] = "60s"       # for the session; the others wait in vain for their answers
    nodes[2].start()
    wait_until(lambda: nodes[2].logged("broker: ready"), 20, nodes[2].log)
    cluster.await_mesh(nodes.nodes[:2])     # join_timeout may have ended before
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t", qos=1)
    publisher = nodes[3].client("")
    cluster.await_interest(publisher, "t", b"0")
    link = link_of(publisher, nodes.proxies[1])
    assert [payload[:1] for _, payload in received(client, 2)] == [b"0", b"x"]
    client.disconnect()
    away = "$SYS/broker/clients/disconnected"
    wait_until(lambda: cluster.retained(nodes[1], away) == b"1", 20, "the end of the connection")
    link.stop()
    publisher.published("t", b"1", 1)
    client = returned(nodes[2])
    with contextlib.suppress(AssertionError):       # the first node must not forget the session now
        wait_until(lambda: cluster.retained(nodes[1], away) == b"0", 2, "the end of the session")
    link.go_on()
    client.taken("t", b"1")


def receive_until(client, payload):
    """If the old node crashes before it has forgotten the session, older messages come again."""
    while ("t", payload) != received(client, 1)[-1]:
        pass


@test
@config(on_disk=True)
def a_session_that_has_moved_survives_crashes_of_both_nodes(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t", qos=2)
    client.disconnect()
    routed(nodes, nodes[3].client(""), "t", b"0")
    for i, last in ((2, b"0"), (1, b"1"), (2, b"2"), (3, b"3")):
        client = returned(nodes[i])
        receive_until(client, last)
        cluster.await_interest(nodes[3].client(""), "t", b"%d" % (int(last) + 1))
        client.drop()
        for node in nodes.nodes[:2]:
            node.kill()
            node.start()
        cluster.await_mesh(nodes.nodes)


@test
@config(on_disk=True, claim_timeout="3s", join_timeout="5s", settings={"sys_interval": "100ms"})
def the_old_node_forgets_a_session_although_its_clock_was_set_back_before_a_restart(nodes):
    need_clock_set_back()
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t")
    client.disconnect()
    nodes[3].freeze()       # without its mark the move does not end
    returned(nodes[2])
    nodes[1].kill()
    with clock_set_back():
        nodes[1].start()
    nodes[3].thaw()
    wait_until(lambda: cluster.retained(nodes[1], "$SYS/broker/clients/disconnected") == b"0", 20,
               "the end of the session")


@test
@config(on_disk=True, claim_timeout="3s", join_timeout="5s")
def messages_arrive_once_after_a_crash_of_the_node_to_which_a_session_was_moving(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t", qos=2)
    client.disconnect()
    nodes[1].client("").published("t", b"0", 2)
    nodes[3].freeze()       # without its mark the move does not end
    returned(nodes[2]).drop()
    nodes[2].kill()
    nodes[2].start()
    client = returned(nodes[2])
    numbers = itertools.count(1)
    for node in nodes.nodes[:2] * 10:
        node.client("").published("t", b"%d" % next(numbers), 2)
    got = sorted(int(payload) for _, payload in received(client, 21))
    assert got == list(range(21)), got
    nodes[3].thaw()
    cluster.await_mesh(nodes.nodes)
    nodes[3].client("").published("t", b"last", 2)
    assert [payload for _, payload in received(client, 1)] == [b"last"]
    client.expect_quiet()


@test
@config(on_disk=True)
def messages_arrive_that_came_while_the_new_node_of_a_session_was_dead(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t", qos=2)
    client.disconnect()
    make_up_for_stalls(nodes)
    old, new = 1, 2
    for _ in range(4):
        publishers = nodes[old].client(""), nodes[3].client("")
        returned(nodes[new])
        nodes[new].kill()       # the marks of the others are on their way to it
        for i in range(10):
            publishers[i % 2].published("t", b"%d" % i, 2)
        nodes[new].start()
        got = sorted(int(payload) for _, payload in received(returned(nodes[new]), 10))
        assert got == list(range(10)), got
        cluster.await_mesh(nodes.nodes)
        old, new = new, old


@test
@config(on_disk=True, settings=SLOW_STOP)
def messages_that_came_during_a_move_are_in_order_after_a_crash(nodes):
    names = ["c%d" % i for i in range(6)]
    for name in names:
        client = nodes[1].client(name, properties=FOREVER)
        client.subscribed("t", qos=1)
        client.disconnect()
    publisher, n = nodes[3].client(""), 0
    routed(nodes, publisher, "t", b"0")
    nodes[1].signal(signal.SIGTERM)
    while nodes[1].is_running():
        n += 1
        publisher.published("t", b"%d" % n, 1)
    nodes[3].kill()
    nodes[3].start()
    for name in names:
        client, got = returned(nodes[3], name), []
        while len(got) <= n:
            payload = int(received(client, 1)[0][1])
            if payload not in got:      # those that node3 had sent to others can come again, as they have QoS 1
                got.append(payload)
        assert got == list(range(n + 1)), got


def with_a_silent_link(nodes, qos, *filters):
    """The session of c is on node1, which gets nothing more from node3: older messages might still wait there."""
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t", *filters, qos=qos)
    client.disconnect()
    nodes[3].kill()
    nodes[3].start()
    cluster.await_mesh(nodes.nodes)
    cluster.await_settled(nodes[3])
    publisher = nodes[3].client("")
    cluster.await_interest(publisher, "t", b"0")
    wait_until(lambda: ask(nodes[1], "client", client="c", node="node1")[0]["queued"] == 1, 20, "the first message")
    link = nodes.proxies[1].connections[-1]
    link.stop()
    return publisher, link


@test
@config(behind_proxy=(1,))
def messages_for_a_shared_group_arrive_while_the_old_node_does_not_know_that_a_move_has_ended(nodes):
    first, second = nodes[1].client(""), nodes[2].client("")
    _, third_link = with_a_silent_link(nodes, 1, "$share/g/s")
    cluster.await_interest(second, "t")
    second_link = link_of(second, nodes.proxies[1])
    returned(nodes[2]).drop()
    time.sleep(0.2)     # node1 learns that the member is away, and prefers what it still has of the session
    second_link.stop()
    third_link.go_on()
    for i in range(100):
        first.published("s", b"%d" % i, 1)
        time.sleep(0.002)
    second_link.go_on()
    assert {int(payload) for topic, payload in received(returned(nodes[2]), 103) if topic == "s"} == set(range(100))


@test
@within(240)
@config(behind_proxy=(1,), copy=True, settings={"log": {"level": "debug"}})
def a_move_waits_for_more_than_a_minute_for_a_node_that_cannot_reach_the_old_one(nodes):
    client, publisher = nodes[1].client("c", properties=FOREVER), nodes[3].client("")
    client.subscribed("t", qos=1)
    client.disconnect()
    routed(nodes, publisher, "t", b"0")
    before = {link: link.taken for link in nodes.proxies[1].connections}
    publisher.published("t", 100000 * b"x", 1)
    wait_until(lambda: ask(nodes[1], "client", client="c", node="node1")[0]["queued"] == 2, 20, "the large message")
    nodes.proxies[1].admitting = False
    for link in nodes.proxies[1].connections:       # also that to a replica of node3
        if link.taken > before.get(link, 0) + 100000:
            link.cut()
    publisher.published("t", b"1", 1)
    returned(nodes[2], timeout=70).drop()
    wait_until(lambda: nodes[2].logged(r"has not ended for (6[1-9]|[7-9]\d)\d{3} ms"), 70, "a move that waits")
    nodes.proxies[1].admitting = True
    client = returned(nodes[2])
    assert [client.expect(p.PUBLISH, 20).payload[:1] for _ in range(3)] == [b"0", b"x", b"1"]


@test
@within(60)
@config(behind_proxy=(1,), claim_timeout="5s")
@reason_codes
def a_client_that_moves_on_is_refused_while_its_messages_are_on_their_way_to_the_first_node(nodes):
    publisher, link = with_a_silent_link(nodes, 1)
    publisher.published("t", b"1", 1)
    returned(nodes[2]).drop()
    client = nodes[3].open()
    client.connect("c", clean=False, properties=FOREVER)
    client.expect(p.CONNACK, 20, reason=0x89)
    link.go_on()
    assert received(returned(nodes[3]), 2) == [("t", b"0"), ("t", b"1")]


@test
@config(on_disk=True, behind_proxy=(1,), settings={"limits": LIMITS, "log": {"level": "debug"}})
def messages_that_wait_for_older_ones_still_do_so_after_the_journal_was_cleaned_and_a_crash(nodes):
    publisher, link = with_a_silent_link(nodes, qos=2)
    publisher.published("t", b"1", 2)
    returned(nodes[2]).drop()
    wait_until(lambda: nodes[2].logged("client=c .* waits for marks"), 10, nodes[2].log)
    for i in range(2, 6):
        publisher.published("t", b"%d" % i, 2)
    filler = nodes[2].client("")
    while not nodes[2].logged("everything was written again"):
        filler.published("filler", bytes(10000), 1, retain=True)
    nodes[2].kill()
    nodes[2].start()
    client = returned(nodes[2])
    link.go_on()
    got = [int(payload) for _, payload in received(client, 6)]
    assert got == list(range(6)), got


@test
@config(on_disk=True, claim_timeout="3s", join_timeout="5s", settings={"limits": LIMITS, "sys_interval": "100ms"})
def a_session_that_was_moving_is_not_at_both_nodes_after_a_crash_of_the_old_one(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    client.subscribed("t", qos=2)
    client.disconnect()
    publisher = nodes[1].client("")
    for i in range(20):
        publisher.published("t", b"%d" % i, 1 + i % 2)
    nodes[3].freeze()       # without its mark the move does not end
    client = returned(nodes[2])
    got = sorted(int(payload) for _, payload in received(client, 20))
    assert got == list(range(20)), got
    nodes[1].kill()
    nodes[1].start()
    publisher = nodes[1].client("")
    for i in range(20, 40):
        publisher.published("t", b"%d" % i, 1 + i % 2)
    assert sorted(int(payload) for _, payload in received(client, 20)) == list(range(20, 40))
    nodes[3].thaw()
    cluster.await_mesh(nodes.nodes)
    for node in nodes.nodes:
        node.client("").published("t", node.name.encode(), 2)
    assert {payload for _, payload in received(client, 3)} == {b"node1", b"node2", b"node3"}
    wait_until(lambda: cluster.retained(nodes[1], "$SYS/broker/clients/disconnected") == b"0", 20,
               "the end of the session on the old node")
    client.expect_quiet()


@test
@config(on_disk=True, behind_proxy=(1,))
def messages_keep_their_place_before_a_move_when_their_node_crashes(nodes):
    publisher, link = with_a_silent_link(nodes, qos=1)
    for i in range(1, 6):
        publisher.published("t", b"%d" % i, 1)
    client = returned(nodes[2])
    time.sleep(0.5)     # node3 learns of the move; if it does not, nothing is shown
    nodes[3].kill()
    link.cut()
    nodes[3].start()
    got = []
    while len(set(got)) < 6:
        got.append(int(received(client, 1)[0][1]))
    assert without_repetitions(got) == list(range(6)), got


@test
@config(n=2, behind_proxy=(1, 2))
def a_node_that_was_started_does_not_give_up_when_a_link_fails_at_first(nodes):
    """Else its clients would not find their sessions."""
    nodes[1].client("c", properties=FOREVER).disconnect()
    nodes[2].stop()
    nodes.proxies[2].disconnect()
    proxy = nodes.proxies[1]
    proxy.stop_after, before = 0, len(proxy.connections)    # attempts wait for the test: after four the node gives up
    nodes[2].spawn()
    for i in (1, 2):
        proxy.await_connection(before + i).cut()
    third = proxy.await_connection(before + 3)
    assert not nodes[2].logged("broker: ready"), nodes[2].log()
    wait_until(lambda: not third.passing.is_set(), 20, "the third attempt")
    proxy.stop_after, nodes.proxies[2].admitting = None, True
    third.go_on()
    nodes[2].await_ready(20)
    returned(nodes[2])


@test
@config(n=1, join_timeout="300ms")
def clients_do_not_wait_for_other_nodes_when_a_node_is_ready_without_them(nodes):
    wait_until(lambda: nodes[1].logged("broker: ready"), 20, nodes[1].log)
    nodes[1].client("c", clean=False, properties=FOREVER)


@test
@within(90)
@config(on_disk=True, behind_proxy=(2,))
def a_client_finds_its_session_although_the_new_node_was_killed_while_it_came(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    for i in range(20):     # the session takes a while, so the client asks for it meanwhile
        client.subscribed(*(("%d/%d/%s" % (i, n, 100 * "x"), 1) for n in range(500)))
    client.disconnect()
    links = nodes.proxies[2].connections
    for link in links:
        link.stop()
    before = sum(link.taken for link in links)
    nodes[2].open().connect("c", clean=False, properties=FOREVER)
    wait_until(lambda: sum(link.taken for link in links) > before + 100000, 20, "the session")
    nodes[2].kill()
    for link in links:
        link.cut()
    nodes[2].start()
    returned(nodes[2])


@test
@within(180)
@config(on_disk=True, behind_proxy=(2,), settings={"limits": LIMITS, "sys_interval": "100ms"})
def a_session_is_complete_although_the_new_node_was_killed_when_it_had_a_part(nodes):
    client = nodes[1].client("c", properties=FOREVER)
    filters = ["%d/%s" % (i, 200 * "x") for i in range(5000)]
    for i in range(0, len(filters), 500):
        client.subscribed(*((one, 1) for one in filters[i:i + 500]))
    client.disconnect()
    watcher = nodes[2].client("w")
    watcher.subscribed("$SYS/broker/subscriptions/count")
    links = nodes.proxies[2].connections
    for link in links:
        link.stop()
    nodes[2].open().connect("c", clean=False, properties=FOREVER)

    def has_a_part():
        for link in links:      # a little at a time
            link.go_on()
            link.stop()
        return any(int(packet.payload) > 100 for packet in cluster.drain(watcher))

    wait_until(has_a_part, 20, "a part of the session")
    nodes[2].kill()
    for link in links:
        link.cut()
    nodes[2].start()
    client = returned(nodes[2])
    publisher = nodes[2].client("")
    for one in filters:
        assert publisher.published(one, b"", 1).reason == 0, one[:10]


@test
@config(n=2, on_disk=True, behind_proxy=(1,))
def sessions_that_have_moved_do_not_come_again_after_a_crash_of_the_new_node(nodes):
    names = ["c%d" % i for i in range(20)]
    for name in names:
        client = nodes[1].client(name, properties=FOREVER)
        client.subscribed("t", qos=2)
        client.disconnect()
    nodes[1].client("").published("t", b"1", 2)
    links = nodes.proxies[1].connections
    for link in links:
        link.stop()
    before = sum(link.taken for link in links)
    clients = [nodes[2].open() for _ in names]
    for name, client in zip(names, clients):
        client.connect(name, clean=False, properties=FOREVER)
    wait_until(lambda: sum(link.taken for link in links) > before, 20, "the claims")
    while len(select.select([client.socket for client in clients], [], [], 0.002)[0]) < len(clients):
        for link in links:      # the claims pass, but not the acknowledgements of the sessions
            link.go_on()
            link.stop()
    for client in clients:
        client.expect(p.CONNACK, reason=0, session_present=1)
        assert received(client, 1) == [("t", b"1")]
    nodes[2].kill()
    nodes.proxies[1].disconnect()
    nodes.proxies[1].admitting = True
    nodes[2].start()
    cluster.await_mesh(nodes.nodes)
    clients = [returned(nodes[2], name) for name in names]
    nodes[1].client("").published("t", b"2", 2)
    for client in clients:
        assert received(client, 1) == [("t", b"2")]


run(given=for_test)
