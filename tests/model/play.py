# SPDX-License-Identifier: Apache-2.0
"""play.py - plays a script against real brokers, step by step, and holds them to the model

After each step everything settles: the client's answers have come, a marker has gone from each worker to each other
one, and every client has had a ping answered. So the model knows exactly what the broker knows, nothing sleeps, and
time decides nothing but when to give up waiting.
"""
import collections
import contextlib
import itertools
import os
import signal
import socket
import time

from lib import cluster
from lib import packet as p
from lib.control import with_control
from lib.daemon import TROUBLE, Daemon
from lib.tap import PATIENCE
from lib.wait import wait_until
from model.broker import NEVER, RELEASED, SENT, Broker, Message, Subscription
from model.client import DEADLINE, Client, Closed, Wire
from model.drops import Audit
from model.offences import offences
from model.script import Step

TAKEN_OVER = 0x8E
MARKER = "$quiet"       # wildcards do not match it


class Failure(Exception):
    """The broker erred; the logs are ours, and those of the nodes."""

    def __init__(self, text, n_steps, was_slow, *logs):
        super().__init__(text)
        self.was_slow = was_slow        # a timer may have run out in the middle of a step
        self.n_steps, self.logs = n_steps, logs     # the last of these steps has failed


def worker_of(client_id, n):
    """As session_worker_for() has it for a single broker."""
    value = 5381
    for byte in client_id.encode():
        value = (value * 33 + byte) & 0xFFFFFFFF
    return (value if n < 4 else (value * 0x9e3779b1 & 0xFFFFFFFF) >> 16) % n


@contextlib.contextmanager
def frozen(nodes):
    """What clients send meanwhile reaches all workers at the same moment, even on a busy machine."""
    for node in nodes:
        node.freeze()
    yield
    for node in nodes:
        node.thaw()


class Witnesses:
    """One on each worker of each node: a marker from each to each says that whatever was sent before has arrived."""

    def __init__(self, nodes, n_workers):
        self.wires, self.n = [], 0
        for node in nodes:
            for worker in range(n_workers):
                name = next(name for name in map((node.name + " witness%d").__mod__, range(1000))
                            if worker_of(name, n_workers) == worker)
                wire = Wire(node.addresses[0], 4)
                wire.send(p.connect(4, name) + p.subscribe(4, 1, (MARKER, 0)))
                self.wires.append(wire)
        for wire in self.wires:
            answers = []
            while len(answers) < 2:
                answers += wire.receive()
        self.scouts = Scouts(nodes)
        self.scouts.sync()
        self.observers = [Observer(node) for node in nodes]

    def close(self):
        for one in [*self.wires, *[observer.wire for observer in self.observers]]:
            one.close()

    def sync(self):
        self.n += 1
        marker = p.publish(4, MARKER, b"%08d" % self.n)
        for wire in self.wires:
            wire.socket.send(marker)
        for wire in self.wires:
            left = len(marker) * len(self.wires)
            while left:
                left -= len(wire.read(left))


class Scouts:
    """One on each node of a cluster. When each has been reached from each other one at a filter that is new, then the
    nodes know of all filters that are older."""

    def __init__(self, nodes):
        self.clients, self.n = [node.client("scout at " + node.name) for node in nodes] if len(nodes) > 1 else [], 0

    def sync(self):
        self.n += 1
        for i, client in enumerate(self.clients):
            client.subscribe("%s/%d/%d" % (MARKER, i, self.n))
            self.await_ack(client, p.SUBACK)
        for i in range(len(self.clients)):
            for client in self.clients[:i] + self.clients[i + 1:]:
                wait_until(lambda: self.reaches(client, "%s/%d/%d" % (MARKER, i, self.n)), 5, "interest of node %d" % i)
        for i, client in enumerate(self.clients):
            client.unsubscribe("%s/%d/%d" % (MARKER, i, self.n))
            self.await_ack(client, p.UNSUBACK)

    def reaches(self, client, topic):
        client.publish(topic, b"", 1)
        return self.await_ack(client, p.PUBACK).reason == 0

    @staticmethod
    def await_ack(client, kind):
        while (packet := client.receive()).type != kind:
            assert packet.type == p.PUBLISH, packet
        return packet


class Observer:
    """A client that is told what its node has counted."""

    def __init__(self, node):
        self.node, self.wire, self.counters = node, Wire(node.addresses[0], 4), {}
        self.wire.send(p.connect(4, "observer at " + node.name) + p.subscribe(4, 1, ("$SYS/broker/#", 0)))
        self.look()

    def look(self):
        """A reload publishes the counters that have changed. The bytes received have, by a ping, and come after
        all that matters."""
        heard = set()
        while "bytes/received" not in heard:
            self.wire.send(p.PINGREQ_BYTES)
            self.node.signal(signal.SIGHUP)
            while "pong" not in heard:
                heard |= self.hear()
            heard.discard("pong")
        return self.counters

    def await_journal(self):
        """The answer waits until the journal has the message, and so all that was written before."""
        self.wire.send(p.publish(4, MARKER + "/journal", b"x", 1, 1, retain=True))
        while "safe" not in self.hear():
            pass

    def hear(self):
        names = set()
        for packet in self.wire.receive():
            if packet.type == p.PUBACK:
                names.add("safe")
            if packet.type == p.PINGRESP:
                names.add("pong")
            elif packet.type == p.PUBLISH and packet.payload.isdigit():
                names.add(packet.topic[len("$SYS/broker/"):])
                self.counters[packet.topic[len("$SYS/broker/"):]] = int(packet.payload)
        return names


class Play:
    def __init__(self, script, patience=DEADLINE):
        self.patience = patience
        self.script, self.notes = script, collections.deque(maxlen=20000)
        settings = dict(script.settings)
        self.n_workers = settings.pop("workers", 1)
        has_journal = bool(settings.pop("journal", 0))
        self.nodes, self.witnesses = self.make_nodes(settings.pop("nodes", 1), {
            "workers": self.n_workers, "sys_interval": "1h",
            "limits": {"receive_maximum": 65535, "max_packet_size": "64KiB", **settings}}), None
        if has_journal:
            node = self.nodes[0]
            node.settings["plugins"] = [{"name": "persist", "path": os.path.join(node.dir, "journal"),
                                         "file_size": "64KiB", "clean_after": "64KiB"}]
        self.model = Broker(settings, has_journal, len(self.nodes) > 1)
        self.clients, self.serial, self.n_played, self.audit = {}, 0, 0, None
        self.lag, self.was_slow = 0, False      # lag: the longest step that may have set one of the model's timers

    @staticmethod
    def make_nodes(n, settings):
        if n == 1:
            return [with_control(Daemon(settings))]
        return [cluster.Node(i + 1, settings=settings, gossip_interval="100ms") for i in range(n)]

    def node_of(self, name):
        """The index of the node that the client of this name connects to."""
        return ord(name[0]) % len(self.nodes)

    def note(self, text, *values):
        self.notes.append((text, values))

    def log(self):
        return "\n".join(text % values for text, values in self.notes)

    # -- the whole

    def start(self):
        for node in self.nodes:
            node.spawn()
        for node in self.nodes:
            node.await_ready()
        if len(self.nodes) > 1:
            cluster.await_mesh(self.nodes)
            # Until then nodes keep what is published, for others that might want it.
            for node in self.nodes:
                cluster.await_settled(node)
        self.witnesses, self.audit = Witnesses(self.nodes, self.n_workers), Audit(self.nodes, self.model)
        if self.model.has_journal:
            self.witnesses.observers[0].await_journal()

    def run(self):
        """Returns the number of steps; raises Failure."""
        try:
            self.start()
            for step in self.script.steps:
                self.play(step)
            self.finish()
            for node in self.nodes:
                node.stop()
        except (AssertionError, Closed, OSError) as error:
            logs = [self.log(), *[node.log() for node in self.nodes]]
            raise Failure(self.explain(error), self.n_played, self.was_slow or self.is_timer_due(), *logs) from error
        finally:
            for client in self.clients.values():
                client.wire.close()
            if self.witnesses:
                self.witnesses.close()
                self.audit.close()
            for node in self.nodes:
                node.close()
        return len(self.script.steps)

    def explain(self, error):
        """A broker that has crashed is the reason for whatever else went wrong."""
        text = str(error) or type(error).__name__
        for node in self.nodes:
            if node.process is None:
                continue
            if not isinstance(error, AssertionError) or "closes" in text or "silence" in text or "disconnected" in text:
                try:
                    node.process.wait(0.5)
                except Exception:
                    pass
            if node.process.poll() not in (None, 0):
                text = "the broker ended with %d: %s" % (node.process.returncode, self.last_words(node.log()))
        return text

    @staticmethod
    def last_words(log):
        """The lines of the log that say why, or its end."""
        lines = [line for line in log.splitlines() if TROUBLE.search(line) or "ERROR" in line]
        return "\n".join(lines[:3] or log.splitlines()[-20:])

    def play(self, step):
        self.note("== %s", step)
        self.n_played += 1
        self.pass_time()
        getattr(self, "do_" + step.verb)(step)
        if step.verb in ("connect", "subscribe"):
            self.witnesses.scouts.sync()
        self.settle()
        self.finish_returned_jobs()

    def finish_returned_jobs(self):
        """A third return would postpone a job. The model cannot count returns exactly, so fatal_jobs.py tests that."""
        while clients := [client for client in self.clients.values()
                          if any(job.n_returns >= 2 for job in client.session.jobs()) and self.answerable(client)]:
            self.answer(clients[0], self.answerable(clients[0]), False)
            self.settle()

    # -- time

    def pass_time(self, seconds=0.4):
        """What is due within so many seconds happens now, so that it does not happen in the middle of a step."""
        timers = self.model.timers
        self.lag = max(self.lag, time.monotonic() - self.model.now) if timers else 0
        gap = 0.2 * PATIENCE + self.lag
        while timers and min(timers)[0] < time.monotonic() + seconds:
            self.was_slow |= self.is_timer_due()
            timers.sort()
            until = timers[0][0] + gap
            for due, _, _ in timers:        # and whatever is due at nearly the same time
                until = due + gap if due < until else until
            time.sleep(max(0, until - time.monotonic()))
            while timers and timers[0][0] < until:
                timers.pop(0)[-1]()
            self.settle()
        self.model.now = time.monotonic()

    def is_timer_due(self):
        return any(due < time.monotonic() for due, _, _ in self.model.timers)

    def do_wait(self, _):
        self.pass_time(60)

    # -- quiet

    def settle(self):
        deadline, was_idle = time.monotonic() + self.patience, False
        while True:
            n_waiting = {session: len(session.waiting) for session in self.model.sessions.values()}
            if self.model.has_journal:
                # CONNACK waits for it, and then a QoS 2 message that follows.
                self.witnesses.observers[0].await_journal()
                self.witnesses.observers[0].await_journal()
            self.witnesses.sync()
            for client in self.clients.values():
                client.ping()
            for client in self.clients.values():
                client.await_answers()
            self.audit.check_if_full()
            unserved = [session for session in n_waiting if session.is_ready() and session.waiting]
            if any(len(session.waiting) < n_waiting[session] for session in unserved):
                was_idle = False        # the backlog of a group comes in portions, also what need not come
            elif missing := self.model.missing():
                self.audit.check(self.model.take_queues())
                assert time.monotonic() < deadline, "never sent, and not counted as dropped: %s" % missing[:100]
            elif was_idle or not unserved:
                break
            else:       # a job may still be on its way between workers, so one more round precedes giving it up
                for node in self.nodes:
                    node.await_idle()
                was_idle = True
        self.model.forget_dropped()
        for session in self.model.sessions.values():
            session.forget_optional()

    def finish(self):
        """Every client comes back and takes what is still there for it."""
        self.note("== the end")
        self.pass_time()
        while away := [session for session in self.model.sessions.values() if not session.connection]:
            self.connect(away[0].name, 5, False, NEVER, away[0].user)
            self.settle()
            self.pass_time()
        while any(session.flights or session.waiting for session in self.model.sessions.values()):
            before = self.model.counted
            for client in self.clients.values():
                if flights := self.answerable(client):
                    self.answer(client, flights, False)
            self.settle()
            assert self.model.counted > before, "never sent: %s" % [
                one for s in self.model.sessions.values() for one in [*s.waiting, *s.flights.values()]]
            self.pass_time()
        self.do_reload(Step("broker", "reload"))

    # -- connections

    def do_connect(self, step):
        version, keep = step.get("v", 5), bool(step.get("keep"))
        expiry = step.get("expiry", NEVER if keep else 0) if version == 5 else NEVER * keep
        will = step.get("will") and self.message(step.who, step.get("will"), step.get("wqos"), step.get("wretain"))
        if will and self.model.has_journal and self.model.has_rival(will):
            will.retain = 0
        self.connect(step.who, version, not keep, expiry, step.get("user", None), step.get("window", 65535),
                     step.get("aliases"), will, step.get("wdelay") if version == 5 else 0, step.get("cut", None))

    def connect(self, name, version, clean, expiry, user, window=65535, aliases=0, will=None, will_delay=0, cut=None):
        properties = {"session_expiry_interval": expiry, "receive_maximum": window, "topic_alias_maximum": aliases}
        data = p.connect(version, name, clean, username=user, properties=properties,
                         will=will and p.Will(will.topic, will.payload, will.qos, will.retain,
                                              {"will_delay_interval": will_delay}))
        client = Client(name, self.nodes[self.node_of(name)].addresses[0], version, self.note)
        client.alias_maximum = aliases if version == 5 else 0
        if cut is not None:
            client.send(data[:min(cut, len(data) - 1)])
            client.wire.socket.shutdown(socket.SHUT_WR)
            return client.await_end()
        client.send(data)
        old = self.clients.pop(name, None)
        present = self.model.connect(name, self.node_of(name), user, version, clean, expiry,
                                     window if version == 5 else 65535, will, will_delay)
        if old:
            old.await_end(TAKEN_OVER)
        client.session = self.model.sessions[name]
        client.expect(p.CONNACK, None, 0)
        client.await_answers()
        assert client.connack.session_present == (present and version > 3), "session present is not %d" % present
        self.clients[name] = client
        return None

    def leave(self, client, is_will_due=True):
        """The client sends no more; the broker has to read what it did send."""
        client.wire.socket.shutdown(socket.SHUT_WR)
        client.await_end()
        self.forget(client, is_will_due)

    def forget(self, client, is_will_due=True):
        del self.clients[client.name]
        self.model.disconnect(client.session, is_will_due)

    def do_drop(self, step):
        client = self.clients.get(step.who)
        if client:
            self.leave(client)

    def do_reset(self, step):
        client = self.clients.get(step.who)
        if client:
            client.wire.reset()
            self.forget(client)
            self.witnesses.sync()       # as long as it takes to notice

    def do_disconnect(self, step):
        client = self.clients.get(step.who)
        if not client:
            return
        reason, expiry = step.get("reason"), step.get("expiry", None)
        if client.version < 5:
            reason, expiry = 0, None
        if expiry is not None and client.session.expiry:
            client.session.expiry = expiry
        else:
            expiry = None
        properties = None if expiry is None else {"session_expiry_interval": expiry}
        client.send(p.disconnect(client.version, reason, properties))
        client.await_end()
        self.forget(client, reason == 4)

    # -- packets

    def say(self, client, parts, cut=None):
        """Parts are bytes and what follows from them. With `cut` the client is gone after so many bytes."""
        data, at = b"".join(part for part, _ in parts), 0
        for part, follow in parts:
            at += len(part)
            if cut is None or at <= cut:
                follow()
        client.send(data[:cut])
        if cut is None:
            client.ping()       # not all packets have an answer
            client.await_answers()
        else:
            self.leave(client)

    def message(self, publisher, topic, qos=0, retain=0, is_empty=False, expiry=0, size=0):
        """Payloads are numbers, so that messages can be told from each other; `size` appends bytes."""
        self.serial += 1
        payload = b"" if is_empty else (b"%d " % self.serial).ljust(size, b".") if size else b"%d" % self.serial
        return Message(publisher, topic, payload, qos, int(bool(retain)), expiry)

    def do_subscribe(self, step):
        client = self.clients.get(step.who)
        if not client:
            return
        is_5 = client.version == 5
        one = Subscription(step.get("qos"), step.get("nolocal") * is_5, step.get("rap") * is_5, step.get("rh") * is_5,
                           step.get("id") * is_5)
        options = one.qos | one.no_local << 2 | one.as_published << 3 | one.handling << 4
        filters = [(f, options & ~4 if f.startswith("$share/") else options) for f in step.words]

        def follow():
            client.expect(p.SUBACK, 1, *[one.qos] * len(filters))
            for filter, options in filters:
                self.model.subscribe(client.session, filter, Subscription(
                    one.qos, options >> 2 & 1, one.as_published, one.handling, one.id))
        properties = {"subscription_identifier": one.id} if one.id else None
        self.say(client, [(p.subscribe(client.version, 1, *filters, properties=properties), follow)],
                 step.get("cut", None))

    def do_unsubscribe(self, step):
        client = self.clients.get(step.who)
        if not client:
            return

        def follow():
            known = [self.model.unsubscribe(client.session, filter) for filter in step.words]
            client.expect(p.UNSUBACK, 2, *([0 if one else 0x11 for one in known] if client.version == 5 else []))
        self.say(client, [(p.unsubscribe(client.version, 2, *step.words), follow)], step.get("cut", None))

    def do_publish(self, step):
        client = self.clients.get(step.who)
        if not client:
            return
        parts, qos, id, alias = [], step.get("qos"), 99, step.get("alias") if client.version == 5 else 0
        for _ in range(step.get("n", 1)):
            id = id + 1
            while qos and id in client.session.unreleased:
                id += 1
            parts.append(self.publication(client, id if qos else None, alias, self.message(
                client.name, step.words[0], qos, step.get("retain"), step.get("empty"),
                step.get("expires") if client.version == 5 else 0, step.get("size"))))
        self.say(client, parts, step.get("cut", None))

    def do_race(self, step):
        """Several clients publish retained messages to one topic at the same moment."""
        names, topic, qos = dict.fromkeys(step.who + step.get("against", "")), step.words[0], step.get("qos")
        assert qos != 1, "only the ledger knows which messages with QoS 1 are repeated in a race"
        packets, lasts = collections.defaultdict(bytes), {}
        for client in filter(None, map(self.clients.get, names)):
            free_ids = (id for id in itertools.count(100) if id not in client.session.unreleased)
            for _ in range(step.get("n", 1)):
                message = self.message(client.name, topic, qos, retain=1)
                data, follow = self.publication(client, next(free_ids) if qos else None, 0, message)
                packets[client] += data
                follow()
            lasts[message.payload.decode()] = message
        with frozen(self.nodes):
            for client, data in packets.items():
                client.send(data)
                client.ping()
        for client in packets:
            client.await_answers()
        if lasts:
            def find_values():
                return [line["value"] for lines in self.audit.ask_each("retained", filter=topic, values=True)
                        for line in lines]
            wait_until(lambda: find_values() in ([value] * len(self.nodes) for value in lasts), self.patience,
                       lambda: "all nodes retain one of %s, and not %s" % (list(lasts), find_values()))
            self.model.note_winner(lasts[find_values()[0]])

    def publication(self, client, id, alias, message, dup=False):
        """The packet and what follows from it."""
        is_known = alias and client.known.get(alias) == message.topic
        if alias:
            client.known[alias] = message.topic

        def follow():
            if message.qos == 2 and id in client.session.unreleased:
                client.expect(p.PUBREC, id, 0, 0x10)        # not published again [MQTT-4.3.3-10]
                return
            if message.qos == 2:
                client.session.unreleased[id] = message
            reasons = (0,) if self.model.publish(message) else (0, 0x10)
            if message.qos:
                client.expect(p.PUBACK if message.qos == 1 else p.PUBREC, id, *reasons)
        properties = {"topic_alias": alias} if alias else {}
        if message.expiry:
            properties["message_expiry_interval"] = message.expiry
        return p.publish(client.version, "" if is_known else message.topic, message.payload, message.qos, id,
                         message.retain, dup, properties), follow

    def do_repeat(self, step):
        """QoS 2 messages are published again, as if their PUBREC had been lost."""
        client = self.clients.get(step.who)
        if client:
            self.say(client, [self.publication(client, id, 0, message, True)
                              for id, message in client.session.unreleased.items()], step.get("cut", None))

    def do_release(self, step):
        client = self.clients.get(step.who)
        if not client:
            return
        ids = list(client.session.unreleased)[:step.get("n", None)]

        def release(id):
            def follow():
                del client.session.unreleased[id]
                client.expect(p.PUBCOMP, id, 0)
            return p.ack(p.PUBREL, client.version, id), follow
        self.say(client, [release(id) for id in ids], step.get("cut", None))

    def do_offend(self, step):
        """The client sends what it may not; the word is a name in offences.py."""
        client = self.clients.get(step.who)
        offence = client and offences(client.version, client.name).get(step.words[0])
        if offence:
            client.send(offence[0])
            client.await_end(*offence[1:])
            self.forget(client)

    # -- deliveries

    @staticmethod
    def answerable(client):
        return [f for f in client.session.flights.items()
                if f[1].connection == client.session.connection and f[1].state in (SENT, RELEASED)]

    def do_answer(self, step):
        """`last`: beginning with the last; n: so many; fail: with a reason that says so, if there is one."""
        client = self.clients.get(step.who)
        if client:
            flights = self.answerable(client)
            if "last" in step.words:
                flights.reverse()
            self.answer(client, flights[:step.get("n", None)], "fail" in step.words, step.get("cut", None))

    def answer(self, client, flights, fails, cut=None):
        self.say(client, [self.acknowledgement(client, id, flight, fails and client.version == 5)
                          for id, flight in flights], cut)

    def acknowledgement(self, client, id, flight, fails):
        is_first = flight.qos == 2 and flight.state == SENT
        kind = p.PUBREC if is_first else p.PUBCOMP if flight.qos == 2 else p.PUBACK
        fails = fails and kind != p.PUBCOMP

        def follow():
            self.model.count()
            if is_first and not fails:
                flight.receive()
            else:
                del client.session.flights[id]
        return p.ack(kind, client.version, id, 0x80 if fails else None), follow

    # -- the broker

    def do_reload(self, step):
        """SIGHUP, which also publishes what the broker has counted: that must be what the model counts."""
        self.audit.check(self.model.take_queues())
        for node in self.nodes:
            for _ in range(step.get("twice")):
                node.signal(signal.SIGHUP)
        for i in range(len(self.nodes)):
            deadline = time.monotonic() + self.patience
            while (differences := self.compare_counters(i)) and time.monotonic() < deadline:
                pass
            assert not differences, "$SYS and the model differ: %s" % differences

    def compare_counters(self, i):
        """By topic below $SYS/broker/: what node `i` says, and what is right, where the two differ."""
        sessions = [session for session in self.model.sessions.values() if session.node == i]
        found = self.witnesses.observers[i].look()
        filters = [filter for session in sessions for filter in session.filters]
        n_own = self.n_workers + 1 + (len(self.nodes) > 1)
        n_sent = sum(len(session.flights) for session in sessions)
        # What a client was sent when it was leaving is in flight, too, though the client has not seen it until it
        # has come back and has room.
        n_unseen = sum(len(session.waiting) for session in sessions if not session.is_ready())
        n_retained = len(self.model.retained) + len(self.model.expired) + self.model.has_journal
        right = {
            "clients/total": len(sessions) + n_own,
            "clients/connected": sum(session.connection > 0 for session in sessions) + n_own,
            "subscriptions/count": len(filters) + self.n_workers + 1,
            "shared_subscriptions/count": sum(filter.startswith("$share/") for filter in filters),
            "retained messages/count": min(max(n_retained - len(self.model.maybe_gone),
                                               found.get("retained messages/count", 0)), n_retained),
            "messages/inflight": min(max(n_sent, found.get("messages/inflight", 0)), n_sent + n_unseen),
        }
        return {name: (found.get(name), value) for name, value in right.items() if found.get(name) != value}

    def do_restart(self, step):
        """SIGTERM, or SIGKILL for `kill`, and a new start."""
        for node in self.nodes:
            if step.get("kill"):
                node.kill()
            else:
                self.model.stop()
                node.stop()
        for client in self.clients.values():
            client.await_end()
            assert client.goodbye is None, "%s: DISCONNECT 0x%02x at a restart" % (client.name, client.goodbye)
        self.witnesses.close()
        self.audit.close()
        self.clients = {}
        self.start()
        self.model.restart()
