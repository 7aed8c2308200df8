# SPDX-License-Identifier: Apache-2.0
"""moves.py - sessions move under dense traffic, and faults strike in the middle of the moves; see README.md"""
import functools
import itertools
import json
import os
import subprocess

from lib.daemon import BUILD
from lib.tap import figure, run, test, within
from sim.clients import Client
from sim.story import HOSTS, RECOVERY, Story
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))
MAX_WORKERS = 3
N_MOVERS = 8
TOPICS = ("a/1", "a/2", "a/3")
RUSH = 200      # longer than a move


class Moves(Story):
    """Each chapter is one rush, in which all movers change their node. Nothing happens between the chapters."""
    topics = TOPICS

    def __init__(self, world, **options):
        self.options = options
        super().__init__(world, n_nodes=3, has_disks=True)
        self.settle()

    def add_node(self):
        node = self.world.add_node(workers=self.random.randint(2, MAX_WORKERS), has_disk=True, **self.options)
        for _ in range(MAX_WORKERS):
            self.publishers.append(self.add_client("publisher", 2, False, home=node))
        return node

    def add_clients(self):
        self.movers = [self.add_client("mover", 2, False, filter="a/+") for _ in range(N_MOVERS)]

    def act(self):
        pass

    def settle(self):
        self.expect(lambda: not self.waiting(), "all clients are served")

    def move(self, client):
        if client.is_online:
            client.on_online = lambda: self.move_on(client)
            client.leave(0, closes=self.random.random() < 0.7)

    def move_on(self, client):
        """At CONNACK, its last move has not ended yet."""
        if self.random.random() < 0.3:
            self.move(client)

    def publish_at(self, node):
        for client in self.publishers:
            if client.home is node:
                client.publish(self.random.choice(self.topics))

    def rush(self):
        for _ in range(40):
            self.world.after(self.random.randrange(RUSH), self.random.choice(self.publishers).publish,
                             self.random.choice(self.topics))
        for client in self.movers:
            self.world.after(self.random.randrange(RUSH // 2), self.move, client)

    def play_chapter(self, event):
        self.network.delays = {pair: self.random.choice((1, 3, 10, 30)) for pair in itertools.permutations(HOSTS, 2)}
        self.rush()
        self.world.run(self.random.randrange(3 * RUSH // 4))
        self.strike(event)
        self.world.run(RUSH)
        self.settle()

    def greet(self, node):
        self.rush()
        for _ in range(10):
            self.world.run(100)
            self.publish_at(node)

    def restart(self, node, _):
        """Clients keep moving while it hands its sessions over, and it hears of that late."""
        self.network.delays.update({(host, node.host): 300 for host in HOSTS})
        node.stop()

        def keep_moving():
            for client in self.random.sample(self.movers, 3):
                client.awaited = self.random.choice([other for other in self.world.nodes if other is not node])
                self.move(client)
        self.expect(lambda: keep_moving() or node.state == "down", node.name + " ends")
        node.start()
        self.greet(node)

    def calm(self, *_):
        pass

    def flap(self, *_):
        for _ in range(3):
            self.reset(*self.random.sample(self.world.nodes, 2))

    def crash(self, node, _):
        """It is back at once, perhaps with another number of workers."""
        with node.hanging(self.random.choice(("disk", "worker", "worker"))):
            for _ in range(self.random.randrange(7)):
                self.publish_at(node)
                self.world.run(30)
            node.kill()
        self.world.run(self.random.randrange(RUSH))
        node.settings["workers"] = self.random.randint(1, MAX_WORKERS)
        node.start()

    def fail_over(self, node, _):
        """Moves wait until its stand-in sets the marks."""
        node.kill()
        self.world.run(3 * RECOVERY)
        node.start()
        self.greet(node)
        self.world.run(RECOVERY)

    def stop_nodes(self):
        """Only a journal shows whether all moves have ended, and a stop would begin new ones."""
        self.world.run(RECOVERY)
        owners = []
        for node in self.world.nodes:
            node.kill()
            dump = subprocess.run([os.path.join(BUILD, "vibemq-journal"), "dump", node.path], check=True,
                                  capture_output=True).stdout
            records = [json.loads(line) for line in dump.splitlines()]
            names = {one["session"]: one["client_id"] for one in records if one["type"] == "session"}
            for one in records:
                name = names.get(one.get("session"), "")
                if "left" in one.get("flags", ()) or one["type"] == "note" and name.startswith("mover") or \
                        one["type"] == "receiver" and name == "cluster/moves":
                    self.ledger.faults.append("open move: %s has %s" % (node.name, one))
            owners += names.values()
        self.ledger.faults += ["sessions: %s has %d" % (client.name, owners.count(client.name))
                               for client in self.clients if owners.count(client.name) != 1]


class Merges(Moves):
    """Each node has run alone before, and has a session of each mover. Two of them return in each chapter."""

    def __init__(self, world):
        self.absent = []
        super().__init__(world, prepare=self.run_alone)

    def leave_session(self, name, node, topic):
        client = Client(self.world, self.ledger, name, 1, False, home=node)
        client.on_online = lambda: client.subscribe(topic, lambda: client.leave(None))
        self.expect(lambda: client.subscriptions and not client.connection, name + " has a session")
        return client

    def run_alone(self, node):
        cluster = node.settings["plugins"].pop(0)
        node.start()
        self.absent = [self.leave_session("mover%d" % i, node, TOPICS[node.host - 1]) for i in range(N_MOVERS)]
        node.kill()
        node.settings["plugins"].insert(0, cluster)

    def add_clients(self):
        self.ledger.checks_order = False

    def rush(self):
        self.movers = [self.absent.pop() for _ in range(2)]
        self.clients += self.movers
        for client in self.movers:
            client.home, client.on_online = None, lambda: None
            self.world.after(self.random.randrange(RUSH // 4), client.connect)
        super().rush()

    def crash(self, node, _):
        super().crash(self.random.choice((node, *(client.node for client in self.movers))), None)

    def finish(self):
        """A session that a stand-in has handed out is merged only when its client connects again."""
        self.world.run(RECOVERY)
        for client in self.clients:
            self.move(client)
        super().finish()


class Bystanders(Moves):
    """Each mover has a filter of its own, which other nodes begin to route to the new node during the move."""

    def add_clients(self):
        self.topics = ["own/%d" % i for i in range(N_MOVERS)]
        self.movers = [self.add_client("mover", 2, False, filter=topic) for topic in self.topics]

    def publish_at(self, node):
        for client in self.publishers:
            for topic in self.topics if client.home is node else ():
                client.publish(topic)

    def play_chapter(self, event):
        self.network.delays = {pair: self.random.choice((1, 3, 10)) for pair in itertools.permutations(HOSTS, 2)}
        self.strike(event)
        self.world.run(RUSH)
        self.settle()

    def lag(self, node, _, fault=lambda: None):
        """Sessions move between the other two nodes, while workers of this one hold routed messages."""
        with node.hanging("turn"):
            self.publish_at(node)
            self.world.run(10)
            for client in self.movers:
                client.awaited = next(other for other in self.world.nodes if other not in (node, client.node))
            self.rush()
            self.world.run(RUSH + self.random.randrange(RUSH))
            fault()
        self.publish_at(node)

    def crash_before_mark(self, node, _):
        victim = self.random.choice(self.world.nodes)
        self.lag(node, None, victim.kill)
        victim.start()

    def crash_around_mark(self, node, _):
        self.lag(node, None)
        self.world.run(self.random.randrange(40))
        self.crash(self.random.choice(self.world.nodes), None)


class Races(Moves):
    """Each client dials the node that the chapter names, and nobody publishes."""

    def __init__(self, world, n_movers, **options):
        self.n_movers = n_movers
        super().__init__(world, **options)

    def add_clients(self):
        self.clients = self.movers = [self.add_client("mover", 2, False, home=self.world.nodes[0])
                                      for _ in range(self.n_movers)]

    def send_to(self, node, client, pause=0):
        client.home, client.on_online = node, lambda: None
        client.leave(pause)

    def outlive_claim(self, old, new, third):
        """The sessions have not arrived completely when the third node claims them and crashes. They can leave for it
        when it is back, which is also when their clients can return to them."""
        self.network.cuts = {(third.host, old.host)}
        for client in self.movers:
            self.send_to(new, client, self.random.randrange(300))
            client.on_online = functools.partial(self.send_to, third, client)
        self.expect(lambda: all(client.home is third for client in self.movers), "all clients have moved", step=10)
        self.world.run(2000)    # the pauses between two tries to leave grow, and spread
        third.kill()
        self.network.cuts, self.network.delays = set(), {(old.host, new.host): 30}
        for client in self.movers:
            self.send_to(new, client, self.random.randrange(500))
        third.start()
        for _ in range(8):
            with new.hanging("turn"):
                self.world.run(60)
            self.world.run(15)
        self.settle()
        self.world.run(RECOVERY // 2)

    def lose_answer(self, old, new, heir):
        """A node that stops has sent sessions to its heir. It loses the link over which it tells the node of their
        clients that they have arrived."""
        for client in self.movers:
            self.send_to(new, client, None)
        self.network.delays = {(old.host, heir.host): 200}
        old.stop()
        self.expect(lambda: old.ask("counters", counter="vibemq_cluster_sessions_left_total")[0]["value"],
                    "sessions leave", step=5)
        self.network.delays, self.network.cuts = {}, {(old.host, heir.host)}
        for client in self.movers:
            client.connect()
        self.world.run(100)
        self.network.cuts = {(old.host, new.host)}
        self.world.run(600)
        for stream in self.network.streams(old.host, new.host):
            stream.on_the_way.clear()
            stream.reset()
        self.network.cuts = set()
        self.settle()


def check(events, kind=Moves, owed_per_event=100, **options):
    with World(SEED, stall=10) as world:
        story = kind(world, **options)
        story.play(events)
    assert not story.ledger.faults, "\n".join(["with VMQ_SEED=%d:" % SEED, *story.ledger.faults[:20]])
    n_owed = len(list(story.ledger.owed()))
    assert n_owed > owed_per_event * len(events), "the story has promised only %d deliveries" % n_owed
    figure("%d promised deliveries" % n_owed)


@test
@within(600)
def promises_hold_while_links_break_and_nodes_come_and_go():
    check(["flap"] * 4 + ["join", "restart", "fail_over"])


@test
@within(600)
def promises_hold_without_a_cluster_map():
    check(["calm"] * 2 + ["flap"] * 4, copy=False)


@test
@within(600)
def promises_hold_while_nodes_crash():
    check(["crash"] * 8)


@test
@within(600)
def promises_hold_while_sessions_merge():
    check(["calm"] + ["crash"] * 3, Merges)


@test
@within(600)
def promises_hold_while_the_workers_of_a_third_node_lag():
    check(["lag"] * 8 + ["crash_before_mark"] * 2 + ["crash_around_mark"] * 4, Bystanders, owed_per_event=40)


@test
@within(600)
def promises_hold_if_a_client_returns_to_a_session_that_a_crashed_node_has_claimed():
    with World(SEED, stall=10) as world:
        story = Races(world, 100)
        for i in range(2):
            story.outlive_claim(*(world.nodes[(i + j) % 3] for j in range(3)))
    assert not story.ledger.faults, story.ledger.faults


@test
@within(600)
def promises_hold_if_the_last_answer_to_a_claim_is_lost():
    """If the cut parts the old node from its replica, no move ends meanwhile. So the other two swap their roles."""
    for copy, roles in (True, (0, 1, 2)), (True, (0, 2, 1)), (False, (0, 1, 2)):
        with World(SEED, stall=10) as world:
            story = Races(world, N_MOVERS, copy=copy)
            story.lose_answer(*(world.nodes[i] for i in roles))
        assert not story.ledger.faults, (copy, roles, story.ledger.faults)


run()
