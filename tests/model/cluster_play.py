# SPDX-License-Identifier: Apache-2.0
"""cluster_play.py - plays a script on three nodes with a secret and journals, and holds them to the ledger

Between two steps the cluster settles: its map is whole, a marker has gone from each node to each other one, and the
clients have got all that the ledger says is due. No step waits for a silence.
"""
import itertools
import select
import signal
import socket
import time

from lib import cluster, dead_nodes, packet as p
from lib.tap import PATIENCE
from lib.wait import TooLate
from model.broker import NEVER
from model.client import Closed, Wire
from model.ledger import KEYS, Ledger, Message, Subscription
from model.script import Step

DEADLINE_S = 60 * PATIENCE
JOIN_S = 0.25           # a keyed group's new member waits so long to hear of the older jobs at other nodes
STRATEGIES = ("prefer_local", "round_robin", *KEYS)


def make_nodes(script):
    limits = {"durable_groups": True, "groups": [{"name": name, "strategy": name} for name in STRATEGIES]}
    return dead_nodes.Nodes(on_disk=True, ack_timeout="1s",
                            settings={"workers": script.settings.get("workers", 1), "limits": limits})


def await_recovery(nodes):
    """The map comes first, because a question for a node also goes to its stand-in, which may not answer."""
    cluster.await_whole(nodes)
    cluster.await_mesh(nodes, 60)


def witness_of(node):
    return "witness%d" % node.i


class Connection(Wire):
    """While its session is not working, it leaves messages in `held`, and they are forgotten with the connection."""

    def __init__(self, node, version, session):
        super().__init__(node.addresses[0], version)
        self.node, self.session, self.held, self.answers, self.is_open = node, session, [], [], True

    def fileno(self):
        return self.socket.fileno()

    def hear(self):
        try:
            for packet in self.receive():
                (self.held if packet.type in (p.PUBLISH, p.PUBREL) else self.answers).append(packet)
        except Closed:
            self.is_open = False
        if self.session.is_working:
            assert self.is_open, "%s is disconnected: %s" % (self.session.name, self.answers)
            self.acknowledge()

    def acknowledge(self, n=None):
        for packet in self.held[:n]:
            if packet.type == p.PUBREL:
                self.session.unreleased.discard(packet.id)
                self.send(p.ack(p.PUBCOMP, self.version, packet.id))
                continue
            if packet.qos < 2 or packet.id not in self.session.unreleased:
                self.session.take(packet)
            if packet.qos == 2:
                self.session.unreleased.add(packet.id)
            if packet.qos:
                self.send(p.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, self.version, packet.id))
        del self.held[:n]


class ClusterPlay:
    def __init__(self, nodes):
        self.nodes, self.ledger, self.connections = nodes, Ledger(), {}
        self.away = None        # the one node that does not serve
        self.is_hung = False    # whether that node is frozen
        self.n_played, self.serials = 0, itertools.count(1)
        self.slow_until = 0     # a member has joined slowly after the messages below this number were published

    def run(self, steps):
        try:
            self.settle()
            for step in steps:
                if not step.get("hurry"):
                    self.settle()
                self.n_played += 1
                self.play(step)
            self.finish()
        finally:
            for connection in self.connections.values():
                connection.close()

    def play(self, step):
        connection, started = self.connections.get(step.who), time.monotonic()
        if step.who.startswith("node"):
            self.change_node(self.nodes.named(step.who), step.verb)
        elif step.verb == "connect":
            self.connect(step)
        elif connection and not (self.is_hung and connection.node is self.away):
            getattr(self, "do_" + step.verb)(connection, step)
        if step.verb in ("connect", "subscribe") and time.monotonic() - started >= JOIN_S:
            self.slow_until = next(self.ledger.numbers)

    def finish(self):
        """Every client returns, every group gets a member, and they take all that is left."""
        self.settle()
        for name, session in list(self.ledger.sessions.items()):
            self.play(Step(name, "work" if session.is_connected else "connect", keep=1, user=session.user))
        for i, group in enumerate(self.ledger.groups.values()):
            if not group.members:
                self.play(Step("last%d" % i, "connect"))
                self.play(Step("last%d" % i, "subscribe", [group.name], qos=1))
        self.settle()
        self.settle()       # a repeated message would have come by now

    # -- waiting

    def serve_clients(self, while_missing):
        """Lets the clients read and acknowledge until the function names nothing that is missing."""
        deadline = time.monotonic() + DEADLINE_S
        while missing := while_missing():
            assert time.monotonic() < deadline, "waited in vain: %s" % missing
            for connection in select.select([one for one in self.connections.values() if one.is_open], [], [], 0.05)[0]:
                connection.hear()

    def ask(self, connection, data, kind):
        connection.send(data)
        return self.await_answer(connection, kind)

    def await_answer(self, connection, kind):
        what = "%s for %s" % (p.NAMES[kind], connection.session.name)
        self.serve_clients(lambda: connection.is_open and not connection.answers and what)
        assert connection.answers, "the connection ends before the " + what
        answer = connection.answers.pop(0)
        assert answer.type == kind and getattr(answer, "reason", 0) in (0, 0x10), "%s instead of %s" % (answer, what)
        return answer

    def ping(self, connection):
        self.ask(connection, p.PINGREQ_BYTES, p.PINGRESP)

    def await_idle(self):
        for node in self.nodes.nodes:
            node.await_idle()

    def await_known(self, node):
        """Waits until the other nodes know the subscribers at this one, and have answered."""
        self.await_idle()
        for other in self.nodes.without(node, self.away):
            dead_nodes.await_known(node, other)

    def await_debts(self):
        self.serve_clients(self.ledger.missing)

    def settle(self):
        if self.is_hung:
            self.bring_back()
        serving = self.nodes.without(self.away)
        if self.ledger.is_failing:
            await_recovery(serving)
        self.await_debts()
        for node in serving:
            if witness_of(node) not in self.connections:
                self.add_witness(node)
        self.await_idle()
        for node in serving:    # it is retained, so its PUBACK also says that the journal has all earlier steps
            self.do_publish(self.connections[witness_of(node)], Step("", "", ["$marker/" + node.name], qos=1, retain=1))
        self.await_debts()
        self.await_idle()
        for connection in self.connections.values():
            self.ping(connection)
        self.await_debts()
        self.await_stored(serving)
        self.check_order_of_jobs()
        self.ledger.note_settled()

    def check_order_of_jobs(self):
        """The broker gives up the order of jobs if a node answers too slowly. Such a run has to be repeated."""
        for job, text in [one for group in self.ledger.groups.values() for one in group.late]:
            has_given_up = any("may get jobs out of order" in node.whole_log() for node in self.nodes.nodes)
            raise (TooLate if has_given_up or job.number < self.slow_until else AssertionError)(text)

    def await_stored(self, nodes):
        right = {(topic, one.payload.decode()) for topic, one in self.ledger.retained.items() if topic[0] != "$"}

        def difference(node):
            stored = {(line["topic"], line["value"]) for line in node.answer("retained", filter="#", values=True)}
            return stored != right and "%s retains %s instead of %s" % (node.name, stored - right, right - stored)
        self.serve_clients(lambda: list(filter(None, map(difference, nodes))))

    def add_witness(self, node):
        """A witness is owed the markers and the wills, so settle() waits for them."""
        self.await_stored([node])
        self.connect(Step(witness_of(node), "connect", at=node.i))
        for filter in ("$marker/+", "status/+"):
            self.do_subscribe(self.connections[witness_of(node)], Step("", "", [filter], qos=1))

    # -- clients

    def new_message(self, name, node, topic, qos, retain, is_will=False):
        payload = "%s%s-step%d-%d" % (name, "-will" * is_will, self.n_played, next(self.serials))
        return Message(name, node.name, topic, qos, retain, is_will, payload.encode())

    def connect(self, step):
        node, version, keep = self.nodes[step.get("at", 1)], step.get("v", 5), step.get("keep")
        if node is self.away:
            node = self.nodes[node.i % 3 + 1]
        if old := self.connections.get(step.who):
            self.do_rest(old)
            self.ledger.leave(old.session)
        session, is_present = self.ledger.connect(step.who, step.get("user", None), keep, node.name)
        will = session.will = step.get("will") and self.new_message(
            step.who, node, step.get("will"), step.get("wqos"), step.get("wretain"), is_will=True)
        session.delays_will = version == 5 and step.get("wdelay")
        connection = self.connections[step.who] = Connection(node, version, session)
        connack = self.ask(connection, p.connect(
            version, step.who, not keep, username=session.user,
            will=will and p.Will(will.topic, will.payload, will.qos, will.retain,
                                 {"will_delay_interval": step.get("wdelay")}),
            properties={"session_expiry_interval": NEVER * keep, "receive_maximum": step.get("window", 32)}
        ), p.CONNACK)
        assert connack.session_present == is_present, "%s: Session Present is not %d" % (step.who, is_present)
        if old:
            while old.is_open:
                old.hear()
            old.close()
        if session.group and not self.ledger.is_crashing:
            self.await_known(node)      # so the duration of this step can be compared with JOIN_S
        if not step.get("lazy"):
            self.do_work(connection)

    def do_work(self, connection, _=None):
        connection.session.is_working = True
        connection.acknowledge()

    def do_rest(self, connection, _=None):
        """After the ping, the broker has read all acknowledgements, and has no reason to repeat their messages."""
        connection.session.is_working = False
        self.ping(connection)

    def do_answer(self, connection, step):
        connection.acknowledge(step.get("n", None))

    def do_drop(self, connection, _):
        self.do_rest(connection)
        self.ledger.leave(connection.session)
        connection.socket.shutdown(socket.SHUT_WR)
        self.await_end(connection)

    def do_disconnect(self, connection, _):
        self.do_rest(connection)
        connection.session.will = None
        self.ledger.leave(connection.session)
        connection.send(p.disconnect(connection.version))
        self.await_end(connection)

    def await_end(self, connection):
        self.serve_clients(lambda: connection.is_open and "the end of the connection of " + connection.session.name)
        self.connections.pop(connection.session.name).close()

    def catch_up(self, connection, step):
        """Around the change of a plain subscription its client works, so that it is clear what the change affects."""
        if not step.words[0].startswith("$share/"):
            self.do_work(connection)
            self.serve_clients(connection.session.missing)

    def do_subscribe(self, connection, step):
        self.catch_up(connection, step)
        one = Subscription(step.get("qos"), connection.version == 5 and step.get("nolocal"))
        self.ledger.subscribe(connection.session, step.words[0], one)
        data = p.subscribe(connection.version, 1, (step.words[0], one.qos | one.no_local << 2))
        assert self.ask(connection, data, p.SUBACK).reasons == [one.qos]
        self.catch_up(connection, step)
        self.await_known(connection.node)       # SUBACK does not wait long for a busy node

    def do_unsubscribe(self, connection, step):
        self.catch_up(connection, step)
        self.ledger.unsubscribe(connection.session, step.words[0])
        self.ask(connection, p.unsubscribe(connection.version, 1, step.words[0]), p.UNSUBACK)

    def do_publish(self, connection, step):
        qos, version = step.get("qos"), connection.version
        for _ in range(step.get("n", 1)):
            message = self.new_message(connection.session.name, connection.node, step.words[0], qos, step.get("retain"))
            if step.get("empty"):
                message.payload = b""
            self.ledger.publish(message)
            data = p.publish(version, message.topic, message.payload, qos, 1 if qos else None, message.retain)
            self.ask(connection, data if qos else data + p.PINGREQ_BYTES, (p.PINGRESP, p.PUBACK, p.PUBREC)[qos])
            if qos == 2:
                self.ask(connection, p.ack(p.PUBREL, version, 1), p.PUBCOMP)

    def do_race(self, _, step):
        """Several clients publish retained messages to one topic at the same moment."""
        topic, qos, ids = step.words[0], step.get("qos"), range(1, step.get("n", 1) + 1)
        assert not step.get("hurry"), "a bad script"
        rivals = {connection: [self.new_message(connection.session.name, connection.node, topic, qos, 1) for _ in ids]
                  for connection in map(self.connections.get, dict.fromkeys(step.who + step.get("against", "")))
                  if connection}
        self.ledger.publish_at_once([message for messages in rivals.values() for message in messages])
        for id in ids:
            for connection, messages in rivals.items():
                connection.send(p.publish(connection.version, topic, messages[id - 1].payload, qos, qos and id or None,
                                          retain=True))
        for connection in rivals:
            for _ in ids if qos else ():
                self.await_answer(connection, p.PUBACK if qos == 1 else p.PUBREC)
            for id in ids if qos == 2 else ():
                self.ask(connection, p.ack(p.PUBREL, connection.version, id), p.PUBCOMP)
            self.ping(connection)
        self.await_winner(topic, {messages[-1].payload.decode(): messages[-1] for messages in rivals.values()})

    def await_winner(self, topic, lasts):
        """All nodes must agree on the last message of one of the publishers."""
        serving = self.nodes.without(self.away)

        def find_values():
            return [line["value"] for node in serving for line in node.answer("retained", filter=topic, values=True)]
        self.serve_clients(lambda: (values := find_values()) not in ([value] * len(serving) for value in lasts)
                           and "the nodes retain %s instead of one of %s" % (values, list(lasts)))
        self.ledger.note_winner(lasts[find_values()[0]])

    # -- nodes

    def bring_back(self):
        node = self.away
        if self.is_hung:
            node.thaw()
        elif node.is_running():
            node.reload()       # ends the drain
        else:
            cluster.start_together(node)
        self.away, self.is_hung = None, False
        await_recovery(self.nodes.nodes)

    def change_node(self, node, verb):
        """The guarantees are for one missing node, so the node that is away returns before another one leaves."""
        is_sequel = node is self.away and node.is_running() and verb == ("kill" if self.is_hung else "stop")
        if self.away and not is_sequel:
            self.bring_back()
            self.settle()
        if verb == "start":
            return
        if verb != "drain":
            self.ledger.note_failure(is_crash=verb != "stop")
        self.away, self.is_hung = node, verb == "hang"
        getattr(self, verb)(node, [one for one in self.connections.values() if one.node is node])
        if not node.is_running():
            self.ledger.note_end_of(node.name)

    def hang(self, node, _):
        node.freeze()

    def kill(self, node, connections):
        dead_nodes.crash(node)
        for connection in connections:
            connection.session.note_crash()
            self.ledger.leave(connection.session)
            self.connections.pop(connection.session.name).close()

    def stop(self, node, connections):
        self.evict(connections, lambda: node.signal(signal.SIGTERM))
        self.serve_clients(lambda: node.is_running() and "the end of " + node.name)
        assert node.wait_exit() == 0, "%s ended with %d" % (node.name, node.process.returncode)

    def drain(self, node, connections):
        """Members of groups leave by themselves, because a drain would keep the last one for up to 15 s."""
        for member in [one for one in connections if one.session.group]:
            self.do_drop(member, None)
        self.evict([one for one in connections if one.is_open], lambda: node.answer("drain"))

    def evict(self, connections, command):
        for connection in connections:
            self.do_rest(connection)
            self.ledger.leave(connection.session)
        command()
        for connection in connections:
            self.await_end(connection)
