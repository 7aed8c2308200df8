#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""dead_nodes.py - other nodes go on with the sessions of a node that is dead"""
import fcntl
import os
import random
import re
import select
import shutil
import signal
import time

from lib import cluster, packet as p
from lib.checked import SEED, Publisher, Subscriber, await_messages, finish
from lib.cluster import Node
from lib.control import ask
from lib.daemon import clock_set_back
from lib.dead_nodes import SESSION, crash, find_session, for_test, leave_session, take_both
from lib.tap import config, diagnose, run, test, within
from lib.wait import wait_until

SERVER_UNAVAILABLE, USE_ANOTHER_SERVER = 0x88, 0x9C


@test
def clients_of_a_dead_node_find_their_sessions_at_the_others(nodes):
    leave_session(nodes[1], "c", qos=2)
    nodes[1].client("").published("a", b"1", 2)
    nodes[1].kill()
    before = time.monotonic()
    client = nodes[3].client("c", session_present=1, **SESSION)
    diagnose("after %.1f s" % (time.monotonic() - before))
    client.taken("a", b"1", qos=2)


@test
def the_copy_may_be_on_another_node_than_the_one_that_goes_on(nodes):
    nodes[2].kill()
    wait_until(lambda: cluster.holder(nodes[1]) == 3, 20, nodes[1].log)
    nodes[2].start()
    cluster.await_mesh(nodes.nodes)
    nodes[1].client("c", **SESSION).disconnect()
    nodes[1].kill()
    nodes[2].client("c", session_present=1, **SESSION)
    assert nodes[2].logged("stands in for it"), nodes[2].log()


@test
@config(n=2)
def of_two_nodes_the_other_one_goes_on(nodes):
    for name in "ab":
        client = nodes[1].client(name, **SESSION)
        client.subscribed(name, qos=2)
        client.disconnect()
    nodes[1].kill()
    client = nodes[2].client("a", session_present=1, **SESSION)
    client.published("b", b"1", 2)
    nodes[1].start()
    nodes[1].client("b", session_present=1, **SESSION).taken("b", b"1", qos=2)
    client.disconnect()
    nodes[1].client("a", session_present=1, **SESSION)


@test
def it_returns_once_even_if_it_was_started_before_others_went_on_for_it(nodes):
    """It may read its journal for so long. Here its clock says so."""
    nodes[1].client("c", **SESSION).disconnect()
    nodes[1].kill()
    wait_until(lambda: re.search(r"\[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
    with clock_set_back():
        nodes[1].start()
    wait_until(lambda: nodes[1].logged("broker: ready"), 20, nodes[1].log)
    assert not nodes[1].logged("join_timeout is over"), nodes[1].log()
    nodes[1].client("c", session_present=1, **SESSION)
    assert not nodes[1].logged("begins anew"), nodes[1].log()


@test
@within(60)
@config(on_disk=True, seeds=(1, 2))
def it_asks_for_its_copy_although_its_disk_has_taken_longer_than_join_timeout(nodes):
    leave_session(nodes[1], "c", qos=1)
    nodes[1].kill()
    nodes[1].move(4)        # so it finds no gossip in its socket
    journal = os.path.join(nodes[1].dir, "journal")
    shutil.rmtree(journal)
    os.makedirs(os.path.join(journal, "stand-in-other"))
    with open(os.path.join(journal, "stand-in-other", "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)        # the node waits for that journal
        nodes[1].spawn()
        time.sleep(6)
    wait_until(lambda: nodes[1].logged("had a copy of the journal"), 40, nodes[1].log)
    assert not nodes[1].logged("begins anew"), nodes[1].log()
    find_session(nodes[1].await_ready(), "c")


@test
@config(on_disk=True)
def nothing_is_lost_if_it_dies_again_before_others_have_a_new_copy(nodes):
    client = nodes[1].client("c", **SESSION)
    client.subscribed(("a", 1), ("known", 0))
    client.disconnect()
    publisher = nodes[2].client("p")
    cluster.await_interest(publisher, "known")
    nodes[1].kill()
    assert publisher.published("a", b"1", 1).reason == 0
    nodes[1].start()
    wait_until(lambda: nodes[2].logged("(?s)peer node1 down.*peer node1 up"), 20, nodes[2].log)
    time.sleep(0.1)     # it gets the message
    nodes[1].kill()
    find_session(nodes[3], "c").taken("a", b"1", qos=1)


@test
@within(60)
def nobody_goes_on_with_an_outdated_copy_while_the_node_with_the_latest_is_silent(nodes):
    leave_session(nodes[1], "c", qos=1)
    i = cluster.holder(nodes[1])
    older, latest = nodes[i], nodes[5 - i]
    publisher = nodes[1].client("")
    older.freeze()
    publisher.publish("other", b"x", 1, retain=True)    # without a change, nobody would notice that the copy is behind
    wait_until(lambda: cluster.holder(nodes[1]) == latest.i, 20, nodes[1].log)
    older.thaw()
    assert nodes[1].client("").published("a", b"1", 1).reason == 0
    latest.freeze()
    wait_until(lambda: older.logged("(?s)(.*)%s no longer gossips(?!.*%s gossips again)" % (latest.name, latest.name)), 20,
               older.log)
    nodes[1].kill()
    wait_until(lambda: older.logged(r"\[node1\] asking the other nodes"), 20, older.log)
    time.sleep(2)       # it finds the older copy
    latest.thaw()
    find_session(older, "c").taken("a", b"1", qos=1)


@test
@config(n=2)
def the_last_node_gives_no_sessions_to_its_own_process_for_a_dead_one(nodes):
    nodes[2].client("a", **SESSION).disconnect()
    nodes[1].kill()
    wait_until(lambda: nodes[2].logged("node1 up .*(?s:.*)node1 up "), 20, nodes[2].log)
    nodes[2].stop()
    assert nodes[2].logged("cluster: 1 sessions stay on this node"), nodes[2].log()


@test
@config(n=2)
def the_last_node_ends_soon_although_nobody_can_have_a_copy_of_what_its_process_has_done(nodes):
    nodes[1].kill()
    wait_until(lambda: nodes[2].logged(r"\[node1\] asking the other"), 20, nodes[2].log)
    nodes[2].stop()
    assert not nodes[2].logged("drain_timeout is over"), nodes[2].log()


@test
@config(n=2)
def if_memory_is_short_the_kernel_ends_the_process_for_the_dead_node_and_not_the_other_one(nodes):
    nodes[1].kill()
    pid = wait_until(lambda: re.findall(r"process (\d+) of this node stands in", nodes[2].log()), 20, nodes[2].log)[0][0]
    wait_until(lambda: nodes[2].logged(r"\[node1\] node node1, peers reach it"), 20, nodes[2].log)
    with open("/proc/%s/oom_score_adj" % pid, encoding="ascii") as file:
        assert int(file.read()) == 1000
    wait_until(lambda: nodes[2].logged(r"\[node1\] waiting for"), 20, nodes[2].log)
    assert not nodes[2].logged(r"\[node1\] .*listeners are open"), "the process has none: " + nodes[2].log()


@test
def the_node_that_goes_on_for_it_may_die_too(nodes):
    leave_session(nodes[1], "c", qos=1)
    nodes[1].client("").published("a", b"1", 2)
    nodes[1].kill()
    wait_until(lambda: re.search(r"cluster: \[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
    nodes[2].client("").published("a", b"2", 2)
    nodes[2].kill()
    take_both(find_session(nodes[3], "c"))


@test
@within(60)
@config(ack_timeout="3s")
def another_node_gets_the_copy_of_a_silent_one_even_if_it_comes_late(nodes):
    nodes[3].kill()
    wait_until(lambda: cluster.holder(nodes[1]) == 2, 20, nodes[1].log)
    nodes[2].freeze()
    writer = nodes[1].client("")
    writer.publish("a", b"1", 1, retain=True)
    writer.expect(p.PUBACK, 20)         # nobody else could have a copy
    nodes[3].start()
    wait_until(lambda: cluster.holder(nodes[1]) == 3, 20, nodes[1].log)
    assert nodes[1].logged("node2 has no copy .* it takes nothing"), nodes[1].log()     # not: its link broke, later
    nodes[2].thaw()


@test
@config(n=2, behind_proxy=(2,), ack_timeout="500ms", gossip_interval="3s")
def clients_wait_for_the_only_other_node_if_that_is_slow(nodes):
    writer, link = nodes[1].client(""), nodes.proxies[2].connections[-1]
    link.stop()
    writer.publish("a", b"1", 1, retain=True)
    is_answered = select.select([writer.socket], [], [], 2)[0]
    assert not is_answered or nodes[1].logged("ten times ack_timeout"), nodes[1].log()
    link.go_on()
    writer.expect(p.PUBACK, 20)


@test
@within(60)
def the_copy_does_not_stay_at_the_node_that_goes_on_for_it(nodes):
    def has_copy(i, n):
        wait_until(lambda: len(re.findall(r"\[node1\] peer node%d has a copy" % i, nodes[2].log())) == n, 20, nodes[2].log)

    nodes[1].kill()
    has_copy(3, 1)
    nodes[3].kill()
    has_copy(2, 1)
    nodes[3].start()
    has_copy(3, 2)


@test
@within(60)
@config(takeover_after="1h")
def the_copy_does_not_go_back_to_a_node_that_is_silent(nodes):
    publisher = nodes[2].client("")
    nodes[1].kill()
    wait_until(lambda: nodes[2].logged(r"\[node1\] peer node3 has a copy"), 20, nodes[2].log)
    nodes[3].freeze()
    publisher.publish("a", b"x", 1, retain=True)
    wait_until(lambda: nodes[2].logged(r"(?s)\[node1\] peer node3 has no copy.*\[node1\] peer node2 has a copy"), 40,
               nodes[2].log)
    wait_until(lambda: nodes[2].logged(r"\[node1\] node node3 no longer gossips"), 40, nodes[2].log)
    assert not nodes[2].logged(r"(?s)\[node1\] peer node3 has no copy.*another node can have it"), nodes[2].log()
    nodes[3].thaw()


def the_node_that_goes_on_for_it_is_restarted(nodes, end):
    leave_session(nodes[1], "c", qos=1)
    nodes[1].client("").published("a", b"1", 2)
    nodes[1].kill()
    wait_until(lambda: re.search(r"cluster: \[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
    nodes[2].client("").published("a", b"2", 2)
    end(nodes[2])
    nodes[2].start()
    take_both(find_session(nodes[2], "c"))
    wait_until(lambda: nodes[2].logged("broker: ready"), 20, nodes[2].log)


@test
@config(join_timeout="1h")
def the_node_that_goes_on_for_it_may_crash_and_be_started_again(nodes):
    the_node_that_goes_on_for_it_is_restarted(nodes, crash)
    if not nodes[3].logged("stands in for it"):     # it does if the start took too long
        assert nodes[2].logged(r"\[node1\] restored(.|\n)* broker: ready"), nodes[2].log()


@test
@config(join_timeout="1h")
def the_node_that_goes_on_for_it_may_be_stopped_and_started_again(nodes):
    the_node_that_goes_on_for_it_is_restarted(nodes, Node.stop)
    assert not nodes[2].logged("stands in for it"), "the process had given everything away: " + nodes[2].log()


@test
@within(60)
def if_only_the_process_of_that_node_is_killed_all_sessions_are_there(nodes):
    names = ["c%d" % i for i in range(200)]
    for name in names:
        leave_session(nodes[1], name, qos=1)
    nodes[1].client("").published("a", b"1", 2)
    nodes[1].kill()
    wait_until(lambda: re.search(r"cluster: \[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
    nodes[2].client("").published("a", b"2", 2)
    nodes[2].kill()
    nodes[2].start()
    for i, name in enumerate(names):
        take_both(find_session(nodes[2 + i % 2], name))


@test
@within(120)
@config(on_disk=True)
def messages_come_once_although_the_node_with_the_copy_stops_when_the_dead_one_returns(nodes):
    client = nodes[2].client("c", **SESSION)
    client.subscribed("a", qos=2)
    client.drop()
    assert nodes[1].client("").published("a", b"1", 2).reason == 0
    nodes[2].kill()
    wait_until(lambda: nodes[3].logged(r"\[node2\] peer node1 has a copy"), 60, nodes[3].log)
    nodes[2].spawn()
    wait_until(lambda: nodes[3].logged(r"\[node2\] SIGTERM received"), 60, nodes[3].log)
    nodes[1].stop()
    nodes[1].start()
    nodes[2].await_ready()
    client = find_session(nodes[2], "c")
    client.taken("a", b"1", qos=2)
    client.expect_quiet()


def leave_its_work_on_the_disk_of_node2(nodes):
    """Afterwards all nodes have ended. One message is on no other disk: node3, which had it first, has lost its own."""
    leave_session(nodes[1], "c", qos=1)
    nodes[1].client("").published("a", b"1", 2)
    nodes[1].kill()
    has_copy = "cluster: [%s] peer node3 has a copy" % nodes[1].name
    wait_until(lambda: has_copy in nodes[2].log(), 20, nodes[2].log)
    nodes[3].client("").published("a", b"2", 2)
    nodes[3].stop()     # it waits until the others have the message
    crash(nodes[2])
    shutil.rmtree(os.path.join(nodes[3].dir, "journal"))


def start_together(*nodes):
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.await_ready()


@test
@within(60)
@config(on_disk=True, join_timeout="1m")
def if_all_nodes_end_it_gets_what_was_done_for_it_when_they_start_again(nodes):
    leave_its_work_on_the_disk_of_node2(nodes)
    folder = os.path.join(nodes[2].dir, "journal", "stand-in-node1")
    assert os.path.isdir(folder)
    start_together(*nodes.nodes)
    take_both(find_session(nodes[1], "c"))
    wait_until(lambda: not os.path.exists(folder), 30, "the end of the folder")


@test
@within(60)
@config(on_disk=True, join_timeout="1m", name="ж" * 45 + "node1")
def that_is_also_so_if_its_name_is_too_long_for_a_folder(nodes):
    leave_its_work_on_the_disk_of_node2(nodes)
    start_together(*nodes.nodes)
    take_both(find_session(nodes[1], "c"))


@test
@within(60)
@config(on_disk=True, takeover_after="2s", seeds=(1, 2, 3))
def if_all_nodes_end_the_others_go_on_for_it_when_they_start_again(nodes):
    leave_its_work_on_the_disk_of_node2(nodes)
    start_together(nodes[2], nodes[3])
    take_both(find_session(nodes[2], "c"))


@test
def the_wills_of_its_clients_are_published_once(nodes):
    readers = [nodes[i].client("r%d" % i) for i in (2, 3)]
    for i, reader in enumerate(readers):
        reader.subscribed(("will/+", 2), ("r%d" % i, 1))
        cluster.await_interest(nodes[1].client(""), "r%d" % i)
        await_topic(reader, "r%d" % i)
    nodes[1].client("c", will=p.Will("will/c", b"gone", 2))
    nodes[1].client("d", will=p.Will("will/d", b"gone", 1, properties={"will_delay_interval": 1000}), **SESSION)
    nodes[1].kill()
    for reader in readers:
        await_topic(reader, "will/c")
    nodes[2].client("d", session_present=1, **SESSION).disconnect()
    nodes[1].start()
    for reader in readers:
        reader.expect_quiet()


@test
def another_member_gets_the_messages_of_a_shared_group(nodes):
    member = nodes[1].client("m", **SESSION)
    member.subscribed("$share/g/a", qos=1)
    cluster.await_interest(nodes[2].client(""), "a", b"0")
    nodes[1].kill()
    writer = nodes[2].client("w")
    for i in range(10):
        writer.published("a", b"%d" % i, 1)
    member = nodes[3].client("m", session_present=1, **SESSION)
    payloads = set()
    while len(payloads) < 10:
        payloads.add(member.acknowledged(member.expect(p.PUBLISH)).payload)


def await_topic(client, topic):
    """With QoS 1, a message may arrive again after a crash."""
    while client.acknowledged(client.expect(p.PUBLISH)).topic != topic:
        pass


class Near:
    """For a client of this node. While the node is dead it connects to another one."""

    def __init__(self, nodes, home):
        self.nodes, self.home, self.random = nodes, home, random.Random("%d at %s" % (SEED, home.name))

    def client_address(self):
        running = [node for node in self.nodes.nodes if node.is_running() and node.addresses]
        if not running:     # the test has ended
            raise OSError
        return (self.home if self.home in running else self.random.choice(running)).client_address()


def lost(publishers, subscriber):
    return [(one.name, sorted(missing)) for one in publishers
            if (missing := set(range(one.next)) - set(subscriber.received["t/" + one.name]))]


def end_without_loss(publishers, subscribers):
    """For nodes that die while sessions move: messages may then come again, or in another order."""
    for one in publishers:
        one.is_stopping = True
    wait_until(lambda: all(one.is_done or one.failure for one in publishers), 60, "the last acknowledgements")
    wait_until(lambda: any(c.failure for c in subscribers) or not any(lost(publishers, s) for s in subscribers), 60,
               lambda: {s.name: lost(publishers, s) for s in subscribers})
    assert not any(c.failure for c in publishers + subscribers), [c.failure for c in publishers + subscribers]


def under_traffic(nodes, disturb, end=finish):
    """All messages must arrive; if finish() ends this, in their order, and once with QoS 2."""
    diagnose("VMQ_SEED=%d" % SEED)
    subscribers = [Subscriber(Near(nodes, node), "s%d%s" % (qos, node.name), qos) for node in nodes.nodes
                   for qos in (1, 2)]
    for one in subscribers:
        one.start()
    wait_until(lambda: all(s.is_subscribed for s in subscribers), 10, "the subscriptions")
    for node in nodes.nodes:
        cluster.await_interest(node.client(""), "t/first", b"0")
    publishers = [Publisher(Near(nodes, node), "p%d%s" % (qos, node.name), qos) for node in nodes.nodes
                  for qos in (1, 2)]
    for one in publishers:
        one.pause = 0.01
        one.start()
    clients = subscribers + publishers
    await_messages(clients, 200)
    disturb(clients)
    await_messages(clients, 200)
    end(publishers, subscribers)
    diagnose("%d messages" % sum(one.next for one in publishers))


@test
@within(120)
def under_traffic_its_clients_go_on_at_the_others(nodes):
    def kill(clients):
        nodes[1].kill()
        await_messages(clients, 500)

    under_traffic(nodes, kill)


def the_node_returns(nodes):
    def kill(clients):
        nodes[1].kill()
        wait_until(lambda: nodes[2].logged("stands in for it"), 20, nodes[2].log)
        await_messages(clients, 500)
        nodes[1].start()

    under_traffic(nodes, kill)


@test
@within(120)
def under_traffic_the_node_returns(nodes):
    the_node_returns(nodes)


@test
@within(120)
@config(on_disk=True)
def under_traffic_the_node_returns_with_its_old_disk(nodes):
    the_node_returns(nodes)


@test
@within(120)
def under_traffic_the_node_that_goes_on_for_it_dies_too(nodes):
    def kill(clients):
        nodes[1].kill()
        wait_until(lambda: re.search(r"cluster: \[node1\] peer node3 has a copy", nodes[2].log()), 20, nodes[2].log)
        await_messages(clients, 500)
        nodes[2].kill()
        await_messages(clients, 500)

    under_traffic(nodes, kill, end_without_loss)


@test
@config(behind_proxy=(2,))
def what_had_not_left_a_dead_node_reaches_a_session_that_moved_before_others_went_on_for_it(nodes):
    leave_session(nodes[2], "c", qos=2)
    nodes[3].kill()
    nodes[3].start()
    publisher = nodes[3].client("")
    cluster.await_interest(publisher, "a", b"1")
    wait_until(lambda: cluster.holder(nodes[3]), 20, nodes[3].log)
    link = nodes.proxies[2].connections[-1]
    link.stop()
    publisher.published("a", b"2", 2)
    nodes[3].freeze()
    link.cut()
    for node in nodes.nodes[:2]:
        wait_until(lambda node=node: node.logged("node node3 no longer gossips"), 20, node.log)
    assert not nodes[1].logged("stands in"), nodes[1].log()
    take_both(find_session(nodes[1], "c"))
    nodes[3].kill()


@test
@config(claim_timeout="60s", takeover_after="60s")
def a_client_whose_session_is_on_a_living_node_hardly_waits_for_a_silent_one(nodes):
    nodes[1].client("c", **SESSION).disconnect()
    nodes[3].freeze()
    find_session(nodes[1], "c")
    assert nodes[1].logged("peer node3 has not answered for 2000 ms"), nodes[1].log()
    nodes[3].thaw()


@test
def a_node_with_the_name_of_another_one_is_no_stand_in(nodes):
    nodes[3].stop()
    nodes[3].options["node_id"] = "node2"
    nodes[3].spawn()
    wait_until(lambda: nodes[2].logged("another node at .* has our node_id node2"), 20, nodes[2].log)
    nodes[3].kill()


def thaw(node):
    """The node notices that another process stands in for it, and begins anew."""
    node.is_open = False
    node.thaw()
    wait_until(lambda: node.logged(r"(?s)begins anew.*broker: ready"), 40, node.log)
    host, port = re.findall(r"listening on (127\.0\.0\.1):(\d+)", node.log())[-1]
    node.addresses, node.is_open = [(host, int(port))], True


@test
@config(takeover_after="2s")
def a_node_that_was_frozen_gets_its_sessions_back(nodes):
    leave_session(nodes[1], "c", qos=2)
    nodes[1].freeze()
    client = nodes[3].client("c", session_present=1, **SESSION)
    client.disconnect()
    cluster.await_interest(nodes[2].client(""), "a", b"1")
    thaw(nodes[1])
    client = nodes[1].client("c", session_present=1, **SESSION)
    client.taken("a", b"1", qos=1)
    client.expect_quiet()


@test
@within(120)
@config(takeover_after="5s", has_control=True)
def a_node_sends_persistent_sessions_away_while_all_others_are_silent(nodes):
    def await_state(state):
        wait_until(lambda: ask(nodes[1], "status", node="node1")[0]["state"] == state, 30, nodes[1].log)

    persistent, guest = nodes[1].client("c", **SESSION), nodes[1].client("guest")
    guest.subscribed("local")
    for i in (2, 3):
        nodes[i].freeze()
    await_state("cut off from the other nodes")
    persistent.expect_closed(USE_ANOTHER_SERVER)
    again = nodes[1].open()
    again.connect("c", clean=False)
    again.expect(p.CONNACK, reason=SERVER_UNAVAILABLE)
    guest.publish("local", b"here")
    guest.expect_publish("local", b"here")
    for i in (2, 3):
        nodes[i].thaw()
    await_state("ready")
    find_session(nodes[1], "c")


@test
@within(120)
@config(takeover_after="2s")
def a_stand_in_gives_its_starter_no_majority(nodes):
    """The dead node could be back, and be a majority together with the silent one."""
    nodes[1].kill()
    wait_until(lambda: nodes[2].logged(r"\[node1\] peer node3 has a copy"), 20, nodes[2].log)
    nodes[3].freeze()
    wait_until(lambda: nodes[2].logged("this node has been cut off|node node3 is silent"), 30, nodes[2].log)
    assert not nodes[2].logged("node node3 is silent"), nodes[2].log()
    nodes[3].kill()


@test
@within(120)
@config(n=5, takeover_after="1h")
def two_of_five_nodes_acknowledge_nothing_although_one_has_a_copy_of_the_other(nodes):
    """The other three could go on with the copy that they had before."""
    leave_session(nodes[1], "c", qos=1)
    client = nodes[1].client("p")
    neighbour = 3 if cluster.holder(nodes[1]) == 2 else 2       # it gets the next copy
    silent = [nodes[i] for i in range(2, 6) if i != neighbour]
    for node in silent:
        node.freeze()
    client.publish("a", b"", 1)
    wait_until(lambda: nodes[1].logged("fewer than half"), 30, nodes[1].log)
    assert not select.select([client.socket], [], [], 0)[0]
    for node in silent:
        node.thaw()
    client.expect(p.PUBACK, 40)


@test
@within(120)
def a_process_for_a_node_that_will_not_return_can_be_stopped(nodes):
    leave_session(nodes[1], "c", qos=1)
    nodes[1].kill()
    wait_until(lambda: nodes[2].logged(r"\[node1\] ready"), 30, nodes[2].log)
    os.kill(int(nodes[2].logged(r"process (\d+) of this node stands in").group(1)), signal.SIGTERM)
    for i in (2, 3):
        wait_until(lambda: nodes[i].logged("peer node1 has stopped, and has left nothing"), 30, nodes[i].log)
    find_session(nodes[3], "c")


@test
@within(120)
@config(settings={})
def the_default_queue_has_room_for_the_messages_that_come_while_a_client_fails_over(nodes):
    client = nodes[1].client("c", **SESSION)
    client.subscribed("a", qos=1)
    publisher = nodes[3].client("")
    cluster.await_interest(publisher, "a", b"0")
    client.taken("a", b"0")
    client.pinged()
    nodes[1].kill()
    for i in range(1, 3000):
        publisher.published("a", b"%d" % i, 1)
    client, got = find_session(nodes[2], "c"), set()
    while len(got | {b"0"}) < 3000:
        got.add(client.acknowledged(client.expect(p.PUBLISH, 40)).payload)


@test
@config(takeover_after="2s")
def a_node_that_was_frozen_can_be_stopped(nodes):
    nodes[1].client("c", **SESSION).disconnect()
    nodes[1].freeze()
    wait_until(lambda: nodes[2].logged(r"\[node1\] peer node3 has a copy"), 20, nodes[2].log)
    nodes[1].signal(signal.SIGTERM)
    nodes[1].thaw()
    assert nodes[1].wait_exit() == 0, nodes[1].log()
    nodes[3].client("c", session_present=1, **SESSION)


@test
@within(120)
@config(takeover_after="2s")
def under_traffic_a_node_is_frozen_for_a_while(nodes):
    def freeze(clients):
        nodes[1].freeze()
        wait_until(lambda: nodes[2].logged("stands in for it"), 20, nodes[2].log)
        await_messages(clients, 500)
        thaw(nodes[1])

    under_traffic(nodes, freeze)


run(given=for_test)
