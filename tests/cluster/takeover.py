# SPDX-License-Identifier: Apache-2.0
"""takeover.py - a client has one connection in the whole cluster"""
import itertools
import contextlib
import re

from lib import cluster, packet as p
from lib.control import ask
from lib.mqtt import Closed
from lib.pair import Secured
from lib.stalls import make_up_for_stalls
from lib.tap import config, reason_codes, run, test, versions
from lib.wait import wait_until

TAKEN_OVER = 0x8E


def for_test(one):
    """Nodes that answer late on a busy machine are waited for, but by clients with Clean Start only for two seconds."""
    return Secured(**{"claim_timeout": "60s", **one.config})


@test
@versions(3, 4, 5)
def a_client_that_connects_to_another_node_leaves_the_first(nodes, version):
    clients = [nodes[1].client("c", version)]
    for i in (2, 3, 1, 1, 2):
        clients.append(nodes[i].client("c", version))
        clients[-2].expect_closed(TAKEN_OVER)
    clients[-1].pinged()


@test
def a_will_is_published_before_the_new_connection_is_accepted(nodes):
    """So a client that publishes "online" then is not reported offline."""
    readers = [nodes[i].client("r%d" % i) for i in (1, 2, 3)]
    for reader in readers:
        reader.subscribed("status", qos=1)
    make_up_for_stalls(nodes)
    nodes[1].client("w").published("status", b"begin", 1)
    for reader in readers:
        reader.taken("status", b"begin")
    will = p.Will("status", b"offline", 1, retain=True)
    nodes[1].client("c", clean=False, will=will)
    for i in itertools.islice(itertools.cycle((2, 3, 1)), cluster.ROUNDS or 30):
        client = nodes[i].client("c", clean=False, will=will)
        client.published("status", b"online %d" % i, 1, retain=True)
        readers[i - 1].taken("status", b"offline")
        readers[i - 1].taken("status", b"online %d" % i)
        for reader in readers[:i - 1] + readers[i:]:        # a will that comes too late is not delivered
            if reader.acknowledged(reader.expect(p.PUBLISH)).payload == b"offline":
                reader.taken("status", b"online %d" % i)
        for node in nodes.nodes:
            wait_until(lambda: cluster.retained(node, "status") == b"online %d" % i, 10, "the status at " + node.name)


@test
@config(secured=True, move_sessions=True)
def a_will_with_a_delay_is_published_only_if_the_session_ends(nodes):
    reader = nodes[1].client("r")
    reader.subscribed("will/#")
    for clean in (False, True):
        nodes[1].client("c%d" % clean, clean=False, properties={"session_expiry_interval": 100},
                        will=p.Will("will/%d" % clean, b"", properties={"will_delay_interval": 100}))
        nodes[2].client("c%d" % clean, clean=clean, session_present=not clean)
    reader.expect_publish("will/1")
    reader.expect_quiet()


@test
@config(n=2, behind_proxy=(1, 2), claim_timeout="2s")
def after_a_partition_the_later_connection_is_left(nodes):
    for proxy in nodes.proxies.values():
        proxy.close()
    wait_until(lambda: not nodes[1].peers() and not nodes[2].peers(), 10, "the end of the links")
    reader = nodes[2].client("r")
    reader.subscribed("will")
    clients = [nodes[i].client("c", will=p.Will("will")) for i in (1, 2)]
    others = [nodes[i].client("other", will=p.Will("will")) for i in (2, 1)]
    for proxy in nodes.proxies.values():
        proxy.open()
    clients[0].expect_closed(TAKEN_OVER)
    others[0].expect_closed(TAKEN_OVER)
    clients[1].pinged()
    others[1].pinged()
    reader.expect_quiet()   # a will would say that the client has gone


@test
@config(checked=True)
def another_user_is_refused_while_a_client_is_connected(nodes):
    client = nodes[1].client("c", clean=False, username="a")
    other = nodes[2].open()
    other.connect("c", clean=False, username="b")
    other.expect_refused(0x85, 2)
    assert nodes[2].logged("client=c is refused: at peer node1 another user name"), nodes[2].log()
    client.pinged()
    client.disconnect()
    wait_until(lambda: is_accepted(nodes[2], "b"), 10, "the end of the first connection")


def is_let_in(client):
    """A connection that has to try again is closed without CONNACK."""
    with contextlib.suppress(Closed):
        answer = client.receive()
        assert answer.type == p.CONNACK, answer
        return answer.reason == 0
    return False


def is_accepted(node, user):
    client = node.open()
    client.connect("c", username=user)
    return is_let_in(client)


@test
def of_simultaneous_connections_one_is_left(nodes):
    for _ in range(cluster.ROUNDS or 50):
        clients = [nodes[i].open() for i in (1, 2, 3)]
        for client in clients:
            client.connect("c")
        left = [client for client in clients if is_let_in(client)]

        def is_decided(left=left):
            left[:] = [client for client in left if answers(client)]
            return len(left) <= 1
        wait_until(is_decided, 10, "the end of all connections but one")
        assert len(left) == 1


@test
@config(settings={"log": {"level": "debug"}})
def a_connect_that_the_client_has_given_up_does_not_end_its_next_connection(nodes):
    nodes[1].freeze()
    clients = []
    for name in ("c1", "c2", "c3", "c4"):       # on both workers
        given_up = nodes[1].open()
        given_up.connect(name)
        given_up.drop()
        clients.append(nodes[2].client(name))
    nodes[1].thaw()
    wait_until(lambda: len(re.findall(r"client=c\d .*end of stream", nodes[1].log())) == 4, 10, nodes[1].log)
    nodes[1].client("last")     # its claim would follow theirs
    for client in clients:
        client.pinged()


def answers(client):
    """Whether the broker has not closed the connection. Another one may still take it over."""
    client.send(p.PINGREQ_BYTES)
    return client.receive().type == p.PINGRESP


def count_timeouts(node):
    return ask(node, "counters", counter="vibemq_cluster_claim_timeouts_total", node=node.name)[0]["value"]


@test
@config(n=2, claim_timeout="300ms")
def a_node_that_hangs_delays_only_the_first_client(nodes):
    nodes[2].freeze()
    try:
        nodes[1].await_idle()       # it has read the last answers
        nodes[1].client("a")
        n_timeouts = count_timeouts(nodes[1])
        assert n_timeouts > 0 and nodes[1].logged("peer node2 has not answered for 300 ms"), nodes[1].log()
        for i in range(20):
            nodes[1].client("b%d" % i)
        assert count_timeouts(nodes[1]) == n_timeouts, nodes[1].log()
    finally:
        nodes[2].thaw()


@test
@config(secured=True, takeover_after="60s")
def clients_that_begin_anew_do_not_wait_for_a_dead_node(nodes):
    nodes[3].freeze()
    try:
        nodes[1].client("new")
        assert not nodes[1].logged("has not answered .*claim_timeout"), nodes[1].log()
    finally:
        nodes[3].thaw()


def n_claiming(node):
    return node.log().count("-> claiming")


@test
@config(settings={"log": {"level": "debug"}})
@reason_codes
def a_node_can_stop_while_clients_wait(nodes):
    nodes[3].freeze()
    try:
        clients, before = [nodes[1].open() for _ in range(10)], n_claiming(nodes[1])
        for i, client in enumerate(clients):
            client.connect("c%d" % i, clean=False)
        wait_until(lambda: n_claiming(nodes[1]) == before + len(clients), 10, "all clients to wait")
        nodes[1].stop()
        for client in clients:
            client.expect_refused(0x88, 3)
    finally:
        nodes[3].thaw()


run(given=for_test)
