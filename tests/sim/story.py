# SPDX-License-Identifier: Apache-2.0
"""story.py - what a seed makes clients do, and what happens to their cluster meanwhile

A story has chapters, each with one event. The next begins when the cluster has had time to recover, because with
one replica it promises to survive one failure at a time.
"""
import contextlib
import functools
import itertools

from model.broker import matches
from sim.clients import Client
from sim.ledger import Ledger, Outage
from sim.pulse import count_failovers, measure_recovery
from sim.world import World, clock

HOSTS = range(1, 6)
TOPICS = ["%s/%s" % pair for pair in itertools.product("abc", "xyz")]
FILTERS = [*TOPICS, "a/+", "b/#", "+/x"]

DELAYS = (1, 1, 3, 10, 40)      # of one direction; a few round trips fit into the wait for SUBACK
REDIAL = 2000                   # after a repair, nodes have their links again within this time
RECOVERY = 4000
FLOW = 12000                    # after any fault, messages flow between all nodes within this time
PATIENCE = 120000

BULK_BYTES = 60000                          # a larger message would not be sealed while it is shared
SEGMENT_BYTES = (4 << 20) + 2 * BULK_BYTES  # no segment has as many


class Story:
    def __init__(self, world, n_nodes, has_disks):
        self.world, self.random, self.network, self.ledger = world, world.random, world.network, Ledger()
        self.has_disks = has_disks
        self.clients, self.publishers, self.requests = [], [], itertools.count()
        self.busy_until, self.is_over = 0, False
        world.plan_nodes(n_nodes)
        for _ in range(n_nodes):
            self.add_node()
        self.expect(lambda: all("broker: ready" in node.log() for node in world.nodes), "the nodes are ready")
        world.run(RECOVERY)
        self.add_clients()
        self.act()

    def expect(self, condition, what, step=250):
        assert self.world.run_until(condition, PATIENCE, step), "it never happens that " + what

    def add_node(self):
        return self.world.add_node(workers=self.random.choice((1, 1, 2)), has_disk=self.has_disks)

    # -- clients

    def add_client(self, role, qos, is_clean, group=None, filter=None, home=None):
        client = Client(self.world, self.ledger, "%s%d" % (role, len(self.clients)), qos, is_clean, group, home)
        if filter:
            client.on_online = lambda: client.subscribe(filter)
        self.clients.append(client)
        return client

    def add_clients(self):
        kinds = list(itertools.product((1, 2), (False, True)))
        self.publishers = [self.add_client("publisher", *kind) for kind in kinds]
        self.subscribers = [self.add_client("subscriber", *kind) for kind in kinds]
        for client in self.publishers:
            client.on_online = functools.partial(self.publish, "#", client)
        for client in self.subscribers:
            client.on_online = functools.partial(self.subscribe, client)
        self.callers = [self.add_client("caller", 1, True), self.add_client("caller", 2, False)]
        self.add_client("archive", 2, False, filter="a/#")
        service = self.add_client("service", 2, False, filter="request/+")
        service.on_message = lambda message: service.publish(message.topic.replace("request", "reply"))
        # What a member with QoS 2 has in flight ends with its session [MQTT-4.8.2-5], so these sessions last.
        self.members = [self.add_client("member", 2, False, "once") for _ in range(3)]
        self.add_client("member", 1, False, "pool", "b/+")
        self.add_client("member", 1, True, "pool", "b/+")

    def act(self):
        if not self.is_over:
            self.random.choices((self.publish, self.subscribe, self.share, self.call, self.roam), (8, 3, 1, 2, 3))[0]()
            self.world.after(self.random.randrange(40 if self.world.now < self.busy_until else 600), self.act)

    def publish(self, filter="#", client=None):
        client = client or self.random.choice(self.publishers)
        topic = self.random.choice([topic for topic in TOPICS if matches(filter, topic)])
        for i in range(self.random.randint(1, 3)):
            self.world.after(i * self.random.randrange(10), client.publish, topic)

    def subscribe(self, client=None):
        client, filter = client or self.random.choice(self.subscribers), self.random.choice(FILTERS)
        if len(client.subscriptions) > 2:
            client.unsubscribe(self.random.choice(list(client.subscriptions)))
        client.subscribe(filter, lambda: self.publish(filter))

    def share(self):
        """These filters do not overlap, as each is a group of its own."""
        filter = self.random.choice(("c/+", "a/x", "a/y", "b/z"))
        self.random.choice(self.members).subscribe(filter, lambda: self.publish(filter))

    def call(self):
        client, number = self.random.choice(self.callers), next(self.requests)
        client.subscribe("reply/%d" % number, functools.partial(client.publish, "request/%d" % number),
                         waits=self.random.random() < 0.5)

    def roam(self):
        client = self.random.choice(self.clients)
        if client.is_online:
            client.leave(self.random.choice((0, 0, 30, 1500)), closes=self.random.random() < 0.7)

    # -- events; each gets two different nodes

    def stir(self):
        """Clients are busiest around the moments at which the cluster changes."""
        self.busy_until = self.world.now + 1200
        self.world.run(self.random.randrange(600, 900))

    def greet(self, node):
        """Some clients use a node that starts from the first moment at which it lets them in."""
        for client in self.random.sample(self.publishers, 2) + self.random.sample(self.subscribers, 2):
            if client.is_online:
                client.awaited = node
                client.leave(0)
        self.stir()

    def linger(self):
        """For less or more than ack_timeout and takeover_after."""
        self.world.run(self.random.randrange(self.random.choice((1000, 6000, 12000))))

    @contextlib.contextmanager
    def outage(self, node, other=None, **how):
        outage = Outage({node.host}, {other.host} if other else set(HOSTS) - {node.host}, self.world.now, **how)
        self.ledger.outages.append(outage)
        yield outage
        outage.ended = self.world.now + REDIAL

    @contextlib.contextmanager
    def no_roaming(self):
        """If two nodes are partitioned, a client that tries both can get a session at each (docs/guarantees.md)."""
        roamers = [client for client in self.clients if client.home is None]
        for client in roamers:
            client.home = client.node
        yield
        for client in roamers:
            client.home = None

    def calm(self, *_):
        self.stir()

    def reset(self, node, other):
        with self.outage(node, other, may_fail_over=False):
            self.world.note("links between %s and %s are reset", node.name, other.name)
            streams = self.network.streams(node.host, other.host)
            for stream in self.random.sample(streams, min(len(streams), self.random.randint(1, 4))):
                stream.reset()

    def flap(self, *_):
        for _ in range(6):
            self.world.after(self.random.randrange(700), self.reset, *self.random.sample(self.world.nodes, 2))
        self.stir()

    def cut(self, node, other):
        with self.outage(node, other) as outage:
            self.network.cuts = {pair for pair in itertools.permutations(HOSTS, 2) if outage.parts(*pair)}
            self.linger()
            self.stir()
            self.world.note("the network is repaired")
            self.network.cuts = set()

    def isolate(self, node, _):
        self.cut(node, None)

    def forget(self, node, other):
        """A firewall forgets connections: those of a node or of two, all or some, in one direction or both."""
        far = self.random.choice(([other], [one for one in self.world.nodes if one is not node]))
        streams = [stream for one in far for stream in self.network.streams(node.host, one.host)]
        streams = self.random.sample(streams, self.random.choice((len(streams), self.random.randint(1, len(streams)))))
        directions = self.random.choice(((0, 1), (0, 1), (0,), (1,)))
        self.world.note("a firewall forgets %d connections in the directions %s", len(streams), directions)
        with self.outage(node, may_fail_over=False), self.no_failover():
            for stream, direction in itertools.product(streams, directions):
                (stream, stream.other)[direction].is_forgotten = True
            self.stir()
            self.expect_flow()
            self.world.run(FLOW)    # a link that carried nothing is found, too

    def blackout(self, last, _):
        """No node hears another, as when a switch restarts. One of its ports comes up a little later."""
        with contextlib.ExitStack() as outages, self.no_failover():
            for node in self.world.nodes:
                outages.enter_context(self.outage(node, may_fail_over=False))
            if len(self.world.nodes) == 2:
                outages.enter_context(self.no_roaming())
            self.network.cuts, self.network.backs_off = set(itertools.permutations(HOSTS, 2)), True
            self.world.run(self.random.randrange(2000, self.random.choice((10000, 30000))))
            self.world.note("the network is repaired")
            self.network.cuts = {pair for pair in self.network.cuts if last.host in pair}
            self.world.run(self.random.randrange(1000))
            self.network.cuts, self.network.backs_off = set(), False
            self.stir()
            self.expect_flow()
            self.world.run(RECOVERY)

    def narrow(self, node, _):
        """The links are thin while a node freezes."""
        self.network.rates = dict.fromkeys(HOSTS, self.random.choice((2, 10)))
        self.freeze(node, None)
        self.expect_flow()
        self.network.rates = {}

    def freeze(self, node, _):
        with self.outage(node):
            node.change("up", "frozen")
            self.linger()
            self.stir()
            node.change("frozen", "up")

    def restart(self, node, _):
        node.stop()
        self.expect(lambda: node.state == "down", node.name + " ends")
        self.linger()
        node.start()
        self.greet(node)

    def rough_restart(self, node, _):
        """Its links break while it drains."""
        for other in self.world.nodes:
            if other is not node:
                self.world.after(self.random.randrange(1000), self.reset, node, other)
        self.restart(node, None)

    def kill(self, node, _):
        with self.outage(node):
            node.kill()
            self.linger()
            node.start()
        self.greet(node)

    def join(self, *_):
        self.greet(self.add_node())

    # -- long queues

    def backlog(self, *_):
        """An absent session and a group get segments. Their nodes die while the queues grow, and while they shrink."""
        source = self.add_client("source", 2, False)
        readers = [self.add_client("reader", 2, False, filter="bulk/session"),
                   self.add_client("reader", 2, False, "bulk", "bulk/group")]
        for reader in readers:
            self.expect(lambda: reader.is_online and not reader.asked, reader.name + " has subscribed")
            reader.leave(None)
        for reader in self.random.sample(readers, 2):
            def grow():
                for _ in range(10):
                    source.publish(*reader.subscriptions, BULK_BYTES)
            self.expect(lambda: grow() or self.find_segments(reader), reader.name + " has several segments")
            node = self.find_segments(reader)
            for i in range(4):
                self.world.after(30 * i * i, grow)
            self.world.run(self.random.randrange(300))
            self.kill(node, None)
            self.world.run(RECOVERY)
        for reader in readers:
            assert self.find_segments(reader), "the segments of %s are gone" % reader.name
        for reader in readers:
            reader.properties["receive_maximum"] = 4
            reader.on_message = functools.partial(self.interrupt, reader)
            reader.connect()
            for _ in range(20):
                self.world.after(self.random.randrange(3000), source.publish, *reader.subscriptions)
        self.world.run(self.random.randrange(1000))
        self.kill(self.random.choice(readers).node, None)

    def find_segments(self, reader):
        """A node on which the queue of the reader, or of its group, has more than one segment."""
        return next((node for node in self.world.nodes for line in node.ask("queues")
                     if line["type"] == "queue" and line["on_disk_bytes"] > SEGMENT_BYTES and
                     (line["kind"] == "group") == bool(reader.share)), None)

    def interrupt(self, reader, _):
        if self.random.random() < 0.05:
            reader.leave(self.random.randrange(600))

    # -- recovery

    def expect_flow(self):
        took = measure_recovery(self.world, FLOW)
        self.world.note("messages flow after %s ms", took)
        if took is None:
            self.ledger.faults.append("stood still: until %s, for %d ms" % (clock(self.world.now), FLOW))

    @contextlib.contextmanager
    def no_failover(self):
        before = count_failovers(self.world)
        yield
        if count_failovers(self.world) > before:
            self.ledger.faults.append("needless failover: before " + clock(self.world.now))

    # -- the whole

    def play_chapter(self, event):
        self.network.delays = {pair: self.random.choice(DELAYS) for pair in itertools.permutations(HOSTS, 2)}
        self.stir()
        self.strike(event)
        self.expect_flow()
        self.world.run(RECOVERY)

    def strike(self, event):
        node, other = self.random.sample(self.world.nodes, 2)
        self.world.note("chapter: %s, with %s and %s", event, node.name, other.name)
        getattr(self, event)(node, other)

    def waiting(self):
        return ["stuck: %s waits for an answer" % client.name for client in self.clients
                if not client.is_online or client.in_flight or client.asked]

    def missing(self):
        return self.ledger.missing()

    def play(self, events):
        for event in self.random.sample(events, len(events)):
            self.play_chapter(event)
        self.finish()

    def finish(self):
        self.is_over = True
        for _ in range(PATIENCE // RECOVERY):
            self.world.run(RECOVERY)
            if not (faults := self.waiting() + self.missing()):
                break
        self.ledger.faults += faults
        self.stop_nodes()

    def stop_nodes(self):
        for node in self.world.nodes:
            node.stop()
        self.expect(lambda: all(node.state == "down" for node in self.world.nodes), "the nodes end")


def play(seed, events, libraries=(), n_nodes=None):
    """Plays the events in a seeded order, and returns the story."""
    with World(seed, libraries) as world:
        has_disks = world.random.random() < 0.7 or "backlog" in events
        story = Story(world, n_nodes or world.random.randint(3, len(HOSTS) - events.count("join")), has_disks)
        story.play(events)
    return story
