# SPDX-License-Identifier: Apache-2.0
"""keyed_floods.py - a flooded consumer of a keyed group holds up the others for 3 s at most; see README.md"""
import contextlib
import os

from lib import packet as p
from lib.tap import figure, run, test, within
from sim.clients import Client
from sim.ledger import Ledger
from sim.story import PATIENCE, RECOVERY
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

MOST_SKIPPED = 16000
LARGE = 4000            # with LITTLE_MEMORY, a pass skips only a few hundred jobs of this size
LITTLE_MEMORY = {"queue_memory": "2MiB"}
MOST_WAIT = 4000        # 3 s, and the time for jobs that are ahead in the same queue
USUAL_WAIT = 1000


class Consumer(Client):
    """It acknowledges `batch` jobs together, and takes `work` milliseconds for each."""
    work, batch, busy_until = 0, 1, 0

    def __init__(self, group, name, home):
        super().__init__(group.world, group.ledger, name, 1, False, "g", home)
        self.group, self.jobs, self.done = group, [], []
        self.properties["receive_maximum"] = 20
        self.on_online = lambda: self.subscribe("jobs/+")

    def on_publish(self, packet):
        number = int(packet.payload.partition(b" ")[0])
        self.jobs.append(number)
        self.group.arrived[number] = self.world.now
        self.busy_until = max(self.busy_until, self.world.now) + self.work
        self.done.append(p.ack(p.PUBACK, 5, packet.id))
        if len(self.done) >= self.batch:
            self.world.at(self.busy_until, self.connection.write, b"".join(self.done))
            self.done = []


class Group:
    """Three nodes, and a consumer at each of `places`. A key is the name of a device, and of its topic."""

    def __init__(self, world, places, strategy, limits):
        def prepare(node):
            node.settings["limits"].update(limits, groups=[{"name": "g", "strategy": strategy}])

        self.world, self.ledger, self.devices = world, Ledger(), {}
        self.arrived = {}
        self.nodes = {i: world.add_node(prepare, workers=1, has_disk=bool(limits)) for i in (1, 2, 3)}
        self.expect(lambda: all("broker: ready" in node.log() for node in world.nodes), "the nodes are ready")
        world.run(RECOVERY)
        self.consumers = [Consumer(self, "consumer%d" % i, self.nodes[place]) for i, place in enumerate(places)]
        world.run(RECOVERY)
        for i in range(24):
            self.send("key%d" % i, 1)
        self.await_all()
        for consumer in self.consumers:
            consumer.keys = [self.ledger.messages[job].topic.removeprefix("jobs/") for job in consumer.jobs]

    def expect(self, condition, what):
        assert self.world.run_until(condition, PATIENCE, 50), "it never happens that " + what

    def send(self, key, place, n=1, size=0):
        """Returns the jobs when they are acknowledged."""
        if key not in self.devices:
            self.devices[key] = Client(self.world, self.ledger, key, 1, True, home=self.nodes[place])
        device, first = self.devices[key], len(self.ledger.messages)
        if device.home is not self.nodes[place]:
            device.home = self.nodes[place]
            device.leave(0)
        self.expect(lambda: device.is_online, "a device is connected")
        for start in range(0, n, 500):
            packets = []
            for id in range(1, min(n - start, 500) + 1):
                device.in_flight[id] = job = self.ledger.add_message("jobs/" + key, 1, self.world.now, size, None)
                packets.append(p.publish(5, job.topic, job.payload(), 1, id))
            device.connection.write(b"".join(packets))
            assert self.world.run_until(lambda: not device.in_flight, PATIENCE, 5), "no PUBACK comes"
        return self.ledger.messages[first:]

    @contextlib.contextmanager
    def without_consumers(self):
        """Nobody skips the jobs that are published meanwhile, so they have to be read from their segments."""
        self.world.run(USUAL_WAIT)
        for consumer in self.consumers:
            consumer.leave(None)
        self.world.run(USUAL_WAIT)
        yield
        for consumer in self.consumers:
            consumer.connect()
        self.world.run(USUAL_WAIT)

    def count_waivers(self):
        return sum(node.ask("counters", counter="vibemq_group_order_waived_total")[0]["value"]
                   for node in self.world.nodes)

    def await_all(self):
        self.expect(lambda: len(self.arrived) == len(self.ledger.messages), "all jobs arrive")

    def finish(self):
        """The consumers hurry. The jobs of each key must have come once, and in order."""
        for consumer in self.consumers:
            consumer.work, consumer.batch = 0, 1
        self.await_all()
        for consumer in self.consumers:
            newest = {}
            for number in consumer.jobs:
                topic = self.ledger.messages[number].topic
                assert newest.get(topic, -1) < number, "job %d came after %d" % (number, newest[topic])
                newest[topic] = number

    def expect_order(self):
        """Each consumer falls behind with the jobs of a device that moves from node to node."""
        n_waivers = self.count_waivers()
        for consumer in self.consumers:
            consumer.work = 20
            for place in 3, 2, 1, 3:
                self.send(consumer.keys[0], place, 60)
        self.finish()
        assert self.count_waivers() == n_waivers


@contextlib.contextmanager
def keyed_group(*places, strategy="by_topic", limits=()):
    with World(SEED) as world:
        yield Group(world, places, strategy, dict(limits))


def flood_and_recover(group, places, n, size=0, batch=1):
    """The first consumer gets `n` jobs from each of these nodes, and then three times as many as it can take.

    The second one is idle. Its jobs are published at node3, so often that each step of the flood's bound releases one.
    """
    world, (slow, idle), jobs = group.world, group.consumers[:2], []
    slow.work, slow.batch = 10, batch
    with group.without_consumers() if size else contextlib.nullcontext():
        for _ in range(10):
            for key, place in zip(slow.keys, places):
                group.send(key, place, n // 10, size)
    for now in range(world.now, world.now + 6000, 40):
        for key, place in zip(slow.keys, places):
            group.send(key, place, 12 // len(places), size)
        jobs += group.send(idle.keys[0], 3)
        world.run(max(now + 40 - world.now, 0))
    world.run(USUAL_WAIT)
    waits = [group.arrived.get(job.number, world.now) - job.sent for job in jobs]
    figure("jobs waited up to %d ms, and the last ones %d ms" % (max(waits), max(waits[-25:])))
    assert max(waits) < MOST_WAIT and max(waits[-25:]) < USUAL_WAIT, waits
    assert 0 < group.count_waivers() <= len(places)
    assert "is blocked by the backlog of a hung or slow member" in idle.home.log()
    group.finish()
    group.expect_order()


@test
@within(600)
def a_flood_at_the_node_of_its_consumer_holds_up_no_other():
    with keyed_group(1, 2, strategy="by_publisher") as group:
        flood_and_recover(group, [1], MOST_SKIPPED + 40)


@test
@within(600)
def a_flood_for_a_consumer_holds_up_no_other_at_the_same_node():
    with keyed_group(2, 2) as group:
        flood_and_recover(group, [1], MOST_SKIPPED + 1000)


@test
@within(600)
def a_flood_on_disk_at_two_nodes_holds_up_no_other_consumer():
    with keyed_group(2, 3, limits=LITTLE_MEMORY) as group:
        flood_and_recover(group, [1, 2], 700, LARGE, batch=5)


@test
@within(600)
def a_large_backlog_keeps_its_order_if_no_idle_consumer_has_jobs():
    with keyed_group(2, 2, 1, limits=LITTLE_MEMORY) as group:
        slow = group.consumers[0]
        slow.work = 10
        with group.without_consumers():
            for place in 1, 3:
                group.send(slow.keys[0], place, 700, LARGE)
        group.await_all()
        group.finish()
        assert group.count_waivers() == 0


@test
@within(600)
def a_large_backlog_keeps_its_order_if_all_consumers_are_busy():
    """A pass can skip only a few jobs, so each consumer often has room while another one holds up its jobs."""
    with keyed_group(2, 2, 3, limits=LITTLE_MEMORY) as group:
        for consumer in group.consumers:
            consumer.work = 20
        with group.without_consumers():
            for place in 1, 2:
                for _ in range(300):
                    group.send(group.world.random.choice(group.consumers).keys[0], place, 3, LARGE)
        group.await_all()
        group.finish()
        assert group.count_waivers() == 0


run()
