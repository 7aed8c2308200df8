# SPDX-License-Identifier: Apache-2.0
"""with_python.py - vibemqd in a cluster with a node in Python (pynode.py), written from PROTOCOL.md alone

The other node announces no capabilities, so vibemqd takes it for a node of VibeMQ.
"""
import contextlib
import os
import socket
import sys

from interop import wire
from lib import cluster, packet as p
from lib.cluster import Node
from lib.fake_peer import CAPS, PUSHED
from lib.partner import Partner
from lib.tap import PATIENCE, config, run, test
from lib.wait import wait_until

INTERVAL = 0.2
VIBEMQ_FRAME = 65536
PYNODE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "pynode.py")


def python_node(name="py", i=9, peer=None, seed=1, filters=(), cluster_id="vibemq", generation=None):
    return Partner(name, [
        sys.executable, PYNODE, "--node-id", name, "--gossip", cluster.gossip_address(i),
        "--peer", peer or cluster.peer_address(i), "--interval", str(INTERVAL), "--cluster-id", cluster_id,
        *(["--seed", cluster.gossip_address(seed)] if seed else []),
        *(["--generation", str(generation)] if generation is not None else []), *("--filter=" + f for f in filters)])


class Pair:
    """What a test is given: node1, which runs vibemqd, and py, which runs pynode.py.

    In a test's @config: `vibemqd_first`, node1 is the seed of py, or the other way round; `alone`, py does not run yet.
    """

    def __init__(self, test):
        vibemqd_first = test.config.get("vibemqd_first", True)
        self.vibemqd_first = vibemqd_first
        self.node = Node(1, seeds=[] if vibemqd_first else [9], gossip_interval="%dms" % (INTERVAL * 1000),
                         settings={"log": {"level": "debug"}}, **test.config.get("options", {}))
        self.alone = test.config.get("alone", False)
        self.partners = []

    def start_python(self, **how):
        self.partners.append(python_node(**how))
        return self.partners[-1]

    def __enter__(self):
        try:
            if self.vibemqd_first:
                self.node.start()
                self.py = self.start_python() if not self.alone else None
            else:
                self.py = self.start_python(seed=None)
                self.py.await_event("ready")
                self.node.start()
            return self
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise

    def __exit__(self, *what):
        for one in self.partners:
            one.__exit__(*what)
        if self.node.process is not None:
            self.node.__exit__(*what)
        else:
            self.node.close()

    # -- what each node has noticed

    def await_key(self, key, value):
        return self.py.await_event("key", lambda e: (e["node"][0], e["key"], e["value"]) == ("node1", key, value))

    def await_frame(self, link=None, **fields):
        """Waits for a frame from node1. A payload is given as bytes."""
        if "payload" in fields:
            fields["payload"] = fields["payload"].hex()
        return self.py.await_event("frame", lambda e: e["peer"] == "node1" and link in (None, e["link"]) and
                                   all(e["frame"].get(k) == v for k, v in fields.items()))["frame"]

    def await_logged(self, pattern):
        return wait_until(lambda: self.node.logged(pattern), 15, lambda: "%s in the log: %s" % (
            pattern, self.node.log()[-3000:]))[0]

    def await_links(self):
        """Waits until each has a link to the other, and py knows that node1 has no filters."""
        self.await_key("subscriptions", "[]")
        self.await_frame("dialed", type="helloack", node_id="node1")
        self.await_frame("accepted", type="hello", node_id="node1")
        self.await_logged(r"peer py up at \S+ \(VibeMQ\)")


def await_each_other(pair):
    pair.await_key("peer_addr", cluster.peer_address(1))
    pair.await_links()
    pair.py.await_event("live", lambda e: e["node"][0] == "node1")
    pair.await_logged("node py is alive")


@test
def both_know_keys_and_liveness_with_vibemqd_as_the_seed(pair):
    await_each_other(pair)


@test
@config(vibemqd_first=False)
def both_know_keys_and_liveness_with_the_python_node_as_the_seed(pair):
    await_each_other(pair)


@test
def the_python_node_sees_filters_come_and_go(pair):
    pair.await_links()
    pair.await_logged("peer py dialled us")     # node1 could send filters over that link
    clients = [pair.node.client(name) for name in ("first", "second")]
    for client in clients:
        client.subscribed("to/node1/+")
    pair.await_key("subscriptions", '["to/node1/+"]')
    clients[0].subscribed("$share/group/all/#")
    pair.await_key("subscriptions", '["all/#","to/node1/+"]')
    clients[0].disconnect()     # it was the only subscriber of one filter
    pair.await_key("subscriptions", '["to/node1/+"]')
    clients[1].unsubscribed("to/node1/+")
    pair.await_key("subscriptions", "[]")
    # With these a node of VibeMQ would have the new filters, then the old ones from gossip, then the new ones.
    assert not pair.py.take("frame", lambda e: e["frame"]["type"] in ("subsync", "subupdate"))


@test
def vibemqd_sees_filters_come_and_go(pair):
    pair.await_links()
    publisher = pair.node.client("p")
    for filter, topic in (("to/py/+", "to/py/x"), ("$share/group/shared/#", "shared/x")):
        assert publisher.published(topic, b"", 1).reason == 0x10
        pair.py.tell("sub", filter)
        cluster.await_interest(publisher, topic)
        pair.await_frame("accepted", type="publish", topic=topic)
        pair.py.tell("unsub", filter)
        wait_until(lambda: publisher.published(topic, b"", 1).reason == 0x10, 10, "no interest in " + topic)


@test
def the_python_node_is_sent_no_client_events(pair):
    pair.await_links()
    pair.node.reload(client_events=True)
    pair.py.tell("sub", "$SYS/#")
    pair.py.tell("sub", "end")
    cluster.await_interest(pair.node.client("p"), "end")
    pair.node.client("d").published("end", b"last", 1)
    pair.await_frame(type="publish", topic="end", payload=b"last")
    assert not pair.py.take("frame", lambda e: e["frame"].get("topic", "").startswith("$SYS"))


@test
def messages_from_clients_of_vibemqd_reach_the_python_node(pair):
    pair.await_links()
    pair.py.tell("sub", "to/py/#")
    publisher = pair.node.client("p")
    cluster.await_interest(publisher, "to/py/first", b"first")
    pair.await_frame(type="publish", topic="to/py/first", payload=b"first")
    for qos in (0, 1, 2):
        for retain in (False, True):
            payload = b"%d %d" % (qos, retain)
            publisher.published("to/py/x", payload, qos, retain=retain)
            frame = pair.await_frame("accepted", type="publish", payload=payload)
            assert (frame["topic"], frame["qos"], frame["retain"], frame["origin_node"]) == (
                "to/py/x", qos, retain, "node1"), frame
            assert "trailing" not in frame, "a trailer to who claims no capabilities"


@test
def messages_from_the_python_node_reach_clients_of_vibemqd(pair):
    pair.await_links()
    subscriber = pair.node.client("s")
    subscriber.subscribed("to/node1/#", qos=2)
    pair.await_key("subscriptions", '["to/node1/#"]')
    for qos in (0, 1, 2):
        pair.py.tell("pub", "to/node1/x", str(qos), "0", "hello %d" % qos)
        assert pair.py.await_event("published")["to"] == ["node1"]
        got = subscriber.taken("to/node1/x", b"hello %d" % qos)
        assert (got.qos, got.retain) == (qos, 0)
    pair.py.tell("pub", "to/node1/kept", "1", "1", "kept")
    subscriber.taken("to/node1/kept", b"kept", retain=0)     # RETAIN is set only for later subscribers
    wait_until(lambda: cluster.retained(pair.node, "to/node1/kept") == b"kept", 10, "it in the store")
    pair.py.tell("pub", "to/node1/kept", "1", "1", "")
    subscriber.taken("to/node1/kept", b"")
    wait_until(lambda: cluster.retained(pair.node, "to/node1/kept") is None, 10, "it out of the store")


@test
def a_shared_group_has_one_member_on_vibemqd_nodes_and_one_on_each_other_node(pair):
    pair.await_links()
    pair.py.tell("sub", "$share/g/a/+")
    publisher = pair.node.client("p")
    cluster.await_interest(publisher, "a/x")
    with Node(2, gossip_interval="%dms" % (INTERVAL * 1000)) as second:
        wait_until(lambda: second.peers() == {"node1", "py"} and "node2" in pair.node.peers(), 20, "all links")
        members = [node.client("m%d" % i) for i, node in enumerate((pair.node, second))]
        for name, client in zip(("node1", "node2"), members):
            client.subscribed("$share/g/a/+", qos=1)
            pair.py.await_event("key", lambda e, name=name: (e["node"][0], e["value"]) == (name, '["a/+"]'))
        publisher.published("a/x", b"from vibemqd", 1)
        pair.await_frame("accepted", type="publish", payload=b"from vibemqd")
        members[0].taken("a/x", b"from vibemqd")
        pair.py.tell("pub", "a/x", "1", "0", "from py")
        for client in members:
            client.taken("a/x", b"from py")


@test
@config(options={"move_sessions": True})
def a_node_without_capabilities_is_sent_nothing_that_it_does_not_know(pair):
    """Neither claims of clients, nor members of groups, nor sessions."""
    pair.await_links()
    pair.py.tell("sub", "end")
    pair.await_logged("peer py up")
    for _ in range(2):
        client = pair.node.client("c", will=p.Will("will", b"offline", 1, retain=True))
        client.subscribed("$share/g/a", "b")
        client.published("status", b"online", 1, retain=True)
        client.drop()
    publisher = pair.node.client("p")
    wait_until(lambda: publisher.published("end", b"", 1) and pair.py.take(
        "frame", lambda e: e["frame"].get("topic") == "end"), 10, "a message for the other node")
    assert not any(event["event"] == "bad frame" for event in pair.py.all_events), pair.py.tail()


@test
def retained_messages_reach_the_python_node_without_a_filter(pair):
    pair.await_links()
    publisher = pair.node.client("p")
    publisher.published("nobody/asked", b"yes", 1, retain=True)
    frame = pair.await_frame("accepted", type="publish", topic="nobody/asked", payload=b"yes")
    assert frame["retain"]


@test
def no_message_returns_to_its_origin(pair):
    pair.await_links()
    pair.py.tell("sub", "both/#")
    subscriber = pair.node.client("s")
    subscriber.subscribed("both/#")
    pair.await_key("subscriptions", '["both/#"]')
    publisher = pair.node.client("p")
    pair.py.tell("pub", "both/x", "0", "0", "from py")
    subscriber.taken("both/x", b"from py")
    wait_until(lambda: publisher.published("both/x", b"from node1", 1).reason == 0 and
               pair.py.take("frame", lambda e: e["frame"].get("payload") == b"from node1".hex()),
               10, "the interest of py")
    assert not pair.py.take("frame", lambda e: e["frame"].get("payload") == b"from py".hex())


@test
def a_frame_too_large_for_a_vibemq_node_is_not_sent(pair):
    pair.await_links()
    pair.py.tell("sub", "large/#")
    publisher = pair.node.client("p")
    cluster.await_interest(publisher, "large/first")
    pair.await_frame(type="publish", topic="large/first")
    # length, variant, topic and its length, payload's length, QoS, retain, origin and its length
    most = VIBEMQ_FRAME - 4 - 1 - 8 - 3 - 2 - 6
    for size in (most, most + 1):
        publisher.published("large/x", b"x" * size, 1)
    publisher.published("large/last", b"", 1)
    frame = pair.await_frame(type="publish", topic="large/x")
    assert frame["payload"]["len"] == most, frame
    pair.await_frame(type="publish", topic="large/last")
    assert not pair.py.take("frame", lambda e: e["frame"].get("topic") == "large/x")
    assert not pair.py.take("link down", lambda e: True)
    pair.await_logged("a message of %d bytes was not sent" % (VIBEMQ_FRAME + 1))


@test
def the_other_node_sees_vibemqd_die_and_return(pair):
    await_each_other(pair)
    pair.node.kill()
    pair.py.await_event("dead", lambda e: e["node"][0] == "node1")
    pair.node.start()
    pair.await_key("peer_addr", cluster.peer_address(1))
    pair.await_links()
    pair.py.await_event("live", lambda e: e["node"][0] == "node1")
    pair.py.tell("sub", "back/#")
    cluster.await_interest(pair.node.client("p"), "back/x")
    pair.await_frame(type="publish", topic="back/x")


@test
def vibemqd_sees_the_other_node_die_and_return(pair):
    await_each_other(pair)
    pair.py.tell("sub", "back/#")
    publisher = pair.node.client("p")
    cluster.await_interest(publisher, "back/x")
    pair.py.tell("die")
    pair.py.wait_exit()
    pair.await_logged("node py no longer gossips")
    pair.await_logged("peer py is gone")
    wait_until(lambda: publisher.published("back/x", b"", 1).reason == 0x10, 10, "the end of its filter")
    pair.py = pair.start_python(peer=cluster.peer_address(19), filters=["back/#"])  # at another address
    pair.await_links()
    pair.await_logged("peer py up at " + cluster.peer_address(19))
    cluster.await_interest(publisher, "back/x")
    pair.await_frame(type="publish", topic="back/x")


@test
@config(alone=True)
def vibemqd_finds_a_node_with_generation_0_at_its_new_address(pair):
    """With VibeMQ, too, only the address distinguishes a restarted node from the old one, which is still gossiped."""
    publisher = pair.node.client("p")
    for i in (9, 19):
        pair.py = pair.start_python(i=i, generation=0, filters=["at/%d" % i])
        pair.await_links()
        pair.await_logged("peer py up at " + cluster.peer_address(i))
        cluster.await_interest(publisher, "at/%d" % i)
        pair.await_frame("accepted", type="publish", topic="at/%d" % i)
        pair.py.kill()
    assert publisher.published("at/9", b"", 1).reason == 0x10


@test
@config(alone=True)
def vibemqd_learns_new_filters_of_a_node_with_generation_0_that_was_started_again(pair):
    """Its keys have the same versions as before."""
    publisher = pair.node.client("")
    for i in range(3):
        pair.py = pair.start_python(generation=0, filters=["start/%d" % i])
        cluster.await_interest(publisher, "start/%d" % i)
        pair.py.kill()
        wait_until(lambda: "py" not in pair.node.peers(), 20, pair.node.log)


@test
def each_node_notices_the_goodbye_of_the_other(pair):
    pair.await_links()
    pair.py.tell("sub", "bye/#")
    publisher = pair.node.client("p")
    cluster.await_interest(publisher, "bye/x")
    pair.py.tell("leave")
    pair.await_logged("peer py says goodbye")
    wait_until(lambda: publisher.published("bye/x", b"", 1).reason == 0x10, 10, "the end of its interest")
    pair.py.await_event("left")

    lives = pair.node.log().count("node py is alive")
    pair.py = pair.start_python()
    pair.await_links()
    pair.node.client("s").subscribed("bye/#")
    pair.await_key("subscriptions", '["bye/#"]')
    wait_until(lambda: pair.node.log().count("node py is alive") > lives, 10, "py alive: only these are told")
    pair.node.stop()
    pair.await_key("subscriptions", "[]")       # it says so by gossip when it stops
    pair.py.await_event("link down", lambda e: "goodbye" in e["error"])


@test
@config(alone=True)
def a_node_of_another_cluster_is_refused(pair):
    other = pair.start_python(name="other", cluster_id="other")
    for _ in range(3):      # one for each tick
        other.await_event("bad cluster")
    assert not other.take("new node", lambda _: True)
    assert not other.take("frame", lambda _: True)
    assert not pair.node.logged("other")


@test
def nodes_find_each_other_through_vibemqd(pair):
    """Each of them has only node1 as its seed."""
    pair.await_links()
    second = pair.start_python(name="second", i=8)
    pair.py.await_event("key", lambda e: (e["node"][0], e["key"]) == ("second", "peer_addr"))
    second.await_event("key", lambda e: (e["node"][0], e["key"]) == ("py", "peer_addr"))
    pair.await_logged("peer second up at")
    subscriber = pair.node.client("s")
    subscriber.subscribed("from/#")
    for one in (pair.py, second):
        one.await_event("key", lambda e: e["value"] == '["from/#"]')
        one.tell("pub", "from/" + one.name, "1", "0", "hello")
        subscriber.taken("from/" + one.name, b"hello")


def accept_link(listener, name, filters):
    """Accepts the link that node1 dials, as another vibemqd, which sends its filters over the link."""
    link, _ = listener.accept()
    link.recv(1 << 16)      # its Hello
    link.sendall(wire.frame(wire.varint(wire.HELLO_ACK) + wire.bstr(name) + wire.u8(1) +
                            b"MX\x01\x01" + wire.bstr(CAPS)))
    link.sendall(wire.peer(wire.SUB_SYNC, filters=filters) + wire.frame(wire.varint(PUSHED)))
    return link


@test
def gossip_older_than_a_broken_link_takes_no_filter_away(pair):
    pair.await_links()
    publisher = pair.node.client("p")
    host, port = cluster.peer_address(19).split(":")
    with socket.create_server((host, int(port))) as listener:
        pair.py.tell("set", "peer_addr", cluster.peer_address(19))
        with accept_link(listener, "py", ["told/by/link"]):
            cluster.await_interest(publisher, "told/by/link")
    pair.await_logged("peer py down: (?!its address changed)")
    pair.py.tell("sub", "told/by/gossip")
    cluster.await_interest(publisher, "told/by/gossip")
    assert publisher.published("told/by/link", b"", 1).reason == 0, "gossip has taken the filter away"


class Attacker:
    """Takes part in gossip until node1 sends a Syn, which it answers with a forged delta."""

    def __init__(self, i):
        self.id = ("attacker", 1, (cluster.address(i), cluster.GOSSIP_PORT))
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(self.id[2])
        self.socket.settimeout(15 * PATIENCE)

    def send(self, kind, **fields):
        self.socket.sendto(wire.gossip(kind, **fields), (cluster.address(1), cluster.GOSSIP_PORT))

    def receive(self, kind):
        while True:
            message = wire.dec_gossip(self.socket.recv(65536))
            if message["kind"] == kind:
                return message

    def tell(self, delta):
        with self.socket:
            self.send(wire.SYN, digest_={self.id: (1, 0, 0)}, cluster_id="vibemq")
            self.receive(wire.SYNACK)
            self.send(wire.ACK, delta=[(self.id, 0, 0, [("x", "y", 1, wire.SET)], None)])
            asked = self.receive(wire.SYN)["digest"]
            ours = next(i for i in asked if i[0] == "node1")
            self.send(wire.SYNACK, digest_={self.id: (2, 0, 1), ours: asked[ours]}, delta=delta)


@test
def a_node_with_an_empty_address_changes_nothing(pair):
    await_each_other(pair)
    Attacker(60).tell([(("invented", 1, (cluster.address(61), 1000)), 0, 0,
                        [(key, "", i + 1, wire.SET) for i, key in enumerate(("peer_addr", "subscriptions", "x.caps", ""))], None)])
    wait_until(lambda: pair.node.logged("invented"), 15, pair.node.log)
    pair.node.client("").pinged()


@test
def invented_nodes_are_dialled_once(pair):
    await_each_other(pair)
    with socket.create_server((cluster.address(77), 80), backlog=500) as victim:
        victim.setblocking(False)
        calls = []

        def take_calls():
            """How often node1 has dialled; node py may have heard of the invented nodes, too, and dial them."""
            with contextlib.suppress(BlockingIOError):
                while True:
                    with victim.accept()[0] as connection:
                        connection.settimeout(15 * PATIENCE)
                        calls.append(connection.recv(1024))
            return sum(b"node1" in hello for hello in calls)

        Attacker(60).tell([(("invented%d" % i, 1, (cluster.address(61), 1000 + i)), 0, 0,
                        [("peer_addr", "%s:80" % cluster.address(77), 1, wire.SET)], None) for i in range(20)])
        wait_until(lambda: take_calls() >= 20, 15, lambda: "20 calls, not %d" % len(calls))
        pair.py.tell("die")     # by the time that this is noticed each would have been dialled several times
        wait_until(lambda: take_calls() and pair.node.logged("node py no longer gossips"), 30, pair.node.log)
        assert take_calls() == 20, len(calls)


run(given=Pair)
