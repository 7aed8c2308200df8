# SPDX-License-Identifier: Apache-2.0
"""recovery.py - simulated clusters recover as fast as their network; see README.md"""
import itertools
import os
import statistics

from lib import packet as p
from lib.tap import figure, run, test, within
from sim.clients import WINDOW, Client, QuietClient
from sim.ledger import Ledger
from sim.pulse import count_failovers, measure_recovery
from sim.story import FLOW, PATIENCE, RECOVERY, play
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

patiently = within(600)


def check(*events, n_nodes=None):
    story = play(SEED, events, n_nodes=n_nodes)
    assert not story.ledger.faults, "\n".join(["with VMQ_SEED=%d:" % SEED, *story.ledger.faults[:20]])
    times = [int(text.split()[3]) for _, text in story.world.notes if text.startswith("messages flow")]
    figure("%d nodes; messages flowed after %d ms at most" % (len(story.world.nodes), max(times)))


@test
@patiently
def promises_hold_and_messages_flow_after_a_firewall_forgets():
    check("forget", "forget", "forget")


@test
@patiently
def promises_hold_and_no_node_fails_over_after_an_outage_of_all_links():
    check("blackout", "blackout", "blackout")


@test
@patiently
def promises_hold_and_two_nodes_recover():
    check("forget", "blackout", "narrow", n_nodes=2)


def found(world, n_nodes=3, prepare=lambda node: None, **options):
    world.plan_nodes(n_nodes)
    nodes = [world.add_node(prepare, workers=2, has_disk=True, **options) for _ in range(n_nodes)]
    assert world.run_until(lambda: all("broker: ready" in node.log() for node in nodes), PATIENCE)
    world.run(RECOVERY)
    return nodes


@test
@patiently
def an_idle_cluster_finds_each_single_connection_that_is_forgotten():
    with World(SEED) as world:
        one, other, _ = found(world)
        for pair in (one.host, other.host), (other.host, one.host):
            for stream in world.network.streams(*pair):
                stream.is_forgotten = True
                world.run(FLOW)
                assert measure_recovery(world, 1000) is not None
        assert not count_failovers(world)


def move_behind_forgotten_link(world, client, new, far):
    for stream in world.network.streams(new.host, far.host):
        if world.network.sockets[stream] < world.network.sockets[stream.other]:     # `new` has dialled it
            stream.is_forgotten = stream.other.is_forgotten = True
    client.home = new
    client.leave(0)
    assert world.run_until(lambda: client.is_online, 3000, step=1)


@test
@patiently
def a_group_misses_nothing_if_its_member_moves_to_a_node_whose_link_to_the_publisher_is_forgotten():
    for is_connected in True, False:
        with World(SEED) as world:
            far, old, new = found(world)
            ledger = Ledger()
            source = Client(world, ledger, "source", 1, False, home=far)
            member = Client(world, ledger, "member", 1, False, "pool", home=old)
            member.on_online = lambda: member.subscribe("jobs")
            world.run(1000)
            move_behind_forgotten_link(world, member, new, far)
            if not is_connected:
                member.leave(FLOW)
            for i in range(FLOW // 100):
                world.after(100 * i, source.publish, "jobs")
            world.run(FLOW + RECOVERY)
            assert len(list(ledger.owed())) > 50 and not ledger.missing(), ledger.missing()
            member.home = old
            member.leave(0)
            assert world.run_until(lambda: member.is_online, 1000), "its first move has not ended"
            assert not ledger.faults, ledger.faults


@test
@patiently
def the_old_node_of_such_a_member_can_stop_without_a_cluster_map():
    with World(SEED) as world:
        far, old, new = found(world, copy=False)
        member = Client(world, Ledger(), "member", 1, False, "pool", home=old)
        member.on_online = lambda: member.subscribe("jobs")
        world.run(1000)
        move_behind_forgotten_link(world, member, new, far)
        old.stop()
        assert world.run_until(lambda: old.state == "down", 2000)


def overload_link(world, near, far):
    """With 16 Mbit/s of QoS 0 messages for a link of 2 Mbit/s."""
    viewer = Client(world, Ledger(), "viewer", 0, True, home=far)
    viewer.on_online, viewer.on_publish = lambda: viewer.subscribe("pictures"), lambda _: None
    camera = Client(world, Ledger(), "camera", 0, True, home=near)
    world.run(1000)
    world.network.rates = {near.host: 2}

    def film():
        camera.connection.write(p.publish(5, "pictures", bytes(100000), 0))
        world.after(50, film)
    film()
    assert world.run_until(lambda: "messages are dropped" in near.log(), PATIENCE)


@test
@patiently
def the_move_of_a_member_ends_although_a_link_of_its_new_node_stays_overloaded():
    with World(SEED) as world:
        far, old, new = found(world, max_unsent_bytes="256KiB", max_spool_bytes="256KiB")
        ledger = Ledger()
        source = Client(world, ledger, "source", 1, False, home=far)
        member = Client(world, ledger, "member", 1, False, "pool", home=old)
        member.on_online = lambda: member.subscribe("jobs")
        overload_link(world, new, far)
        for i in range(FLOW // 100):
            world.after(100 * i, source.publish, "jobs")
        for member.home in new, old:
            member.leave(0)
            assert world.run_until(lambda: member.is_online, PATIENCE), "its first move has not ended"
            world.run(500)
        world.run(FLOW)
        assert world.run_until(lambda: not ledger.missing(), PATIENCE), ledger.missing()
        assert len(list(ledger.owed())) > 50 and not ledger.faults, ledger.faults


class Burst:
    """Devices at `near` send 80 messages each for a logger at `far`, over a link of 2 Mbit/s."""

    def __init__(self, world, near, far, levels, n_devices):
        self.got = {"data/%d" % i: [] for i in range(n_devices)}
        logger = Client(world, Ledger(), "logger", 0, True, home=far)
        logger.on_online = lambda: logger.subscribe("data/#")
        logger.on_publish = lambda packet: self.got[packet.topic].append(int(packet.payload))
        devices = [Client(world, Ledger(), topic, 0, True, home=near) for topic in self.got]
        assert world.run_until(lambda: all(one.is_online for one in [logger, *devices]), PATIENCE)
        world.run(1000)
        world.network.rates = {near.host: 2}
        for device, qos in zip(devices, itertools.cycle(levels)):
            device.on_packet = lambda _: None
            device.connection.write(b"".join(p.publish(5, device.name, b"%1000d" % n, qos, n + 1 if qos else None)
                                             for n in range(80)))
        world.run(3000)

    def await_all(self, world):
        world.network.rates = {}
        world.run_until(lambda: all(len(numbers) >= 80 for numbers in self.got.values()), PATIENCE)
        assert all(numbers == list(range(80)) for numbers in self.got.values()), list(map(len, self.got.values()))


def pass_burst(qos, **options):
    with World(SEED) as world:
        near, far, _ = found(world, **options)
        burst = Burst(world, near, far, [qos], 100)
        began = world.now
        newcomer = Client(world, Ledger(), "newcomer", 1, False, home=near)
        assert world.run_until(lambda: newcomer.is_online, 5000), "the login waits behind the burst"
        figure("the login took %d ms" % (world.now - began))
        assert near.ask("client", client="logger", node=far.name)[0]["client"] == "logger"
        assert sum(map(len, burst.got.values())) < 4000, "the burst is nearly over"
        burst.await_all(world)


@test
@patiently
def a_login_and_a_command_pass_a_burst_with_qos_0():
    pass_burst(0)


@test
@patiently
def a_login_and_a_command_pass_a_burst_with_qos_1():
    pass_burst(1, copy=False)       # the journal would wait for its replica, behind the same thin line


@test
@patiently
def a_full_spool_spills_onto_the_link_and_keeps_the_order():
    with World(SEED) as world:
        near, far, _ = found(world, max_spool_messages=500)
        Burst(world, near, far, [0, 0, 1], 60).await_all(world)
        assert "dropped" not in near.log()


@test
@patiently
def qos_0_waits_in_a_spool_without_the_journal_or_acknowledgements():
    def count_written():
        return near.ask("counters", counter="vibemq_persist_written_bytes_total")[0]["value"]

    def describe_peer():
        return next(line for line in near.ask("peers") if line.get("peer") == far.name)

    with World(SEED) as world:
        near, far, _ = found(world)
        written, acknowledged = count_written(), describe_peer()["acknowledged"]
        burst = Burst(world, near, far, [0], 40)
        assert describe_peer()["unsent_bytes"] > 1 << 20
        burst.await_all(world)
        assert count_written() - written < 50000, "the burst has 3.2 MB"
        assert describe_peer()["acknowledged"] == acknowledged


@test
@patiently
def a_client_gets_no_new_session_while_its_own_is_on_its_way_to_the_frozen_one_of_two_nodes():
    with World(SEED) as world:
        old, new = found(world, 2)
        client = Client(world, Ledger(), "client", 1, False, home=old)
        world.run(1000)
        world.network.delays[new.host, old.host] = 200
        client.home = new
        client.leave(0)
        world.run(30)
        new.change("up", "frozen")
        assert world.run_until(lambda: "its journal cannot fail over" in old.log(), PATIENCE)
        client.home = old
        client.leave(0)
        other = Client(world, client.ledger, "other", 1, False, home=old)
        world.run(2000)
        assert other.is_online and not client.is_online, client.ledger.faults
        new.change("frozen", "up")
        assert world.run_until(lambda: client.is_online, FLOW) and not client.ledger.faults, client.ledger.faults


def outlast_outages(n_nodes, lengths, delays, straggle=0):
    """The last node is cut off for `straggle` longer."""
    with World(SEED) as world:
        hosts = [node.host for node in found(world, n_nodes)]
        for length in lengths:
            world.network.delays = {pair: world.random.choice(delays) for pair in itertools.permutations(hosts, 2)}
            world.network.cuts, world.network.backs_off = set(world.network.delays), True
            world.run(length + world.random.randrange(1500))
            world.network.cuts = {pair for pair in world.network.cuts if hosts[-1] in pair}
            world.run(straggle)
            world.network.cuts = set()
            assert measure_recovery(world, FLOW) is not None, length
            world.run(RECOVERY)
            assert not count_failovers(world), length


@test
@patiently
def five_idle_nodes_outlast_outages_of_any_length():
    outlast_outages(5, range(2000, 22000, 4000), (1, 40))


@test
@patiently
def a_failover_that_was_planned_during_an_outage_is_not_chosen_after_it():
    """On long links, a ballot often begins after a link is up and before the first hello has come over it."""
    outlast_outages(3, [10500] * 24, (250,), straggle=500)


# ---- thin links

def store(world, node, topic, megabytes, retain):
    """What is sent here is in no ledger, and cannot be compressed."""
    source = Client(world, Ledger(), "source at " + node.name, 1, True, home=node)
    assert world.run_until(lambda: source.is_online, PATIENCE)
    acknowledged = []
    source.on_packet = acknowledged.append
    for i in range(1, 10 * megabytes + 1):
        source.connection.write(p.publish(5, "%s/%d" % (topic, i), world.random.randbytes(100000), 1, i, retain=retain))
        assert world.run_until(lambda: len(acknowledged) > i - WINDOW, PATIENCE, step=5)
    assert world.run_until(lambda: len(acknowledged) == 10 * megabytes, PATIENCE)
    source.quit()


def store_retained(world, nodes):
    store(world, nodes[0], "pictures", 20, retain=True)


def store_queues(world, nodes):
    for node in nodes:
        reader = Client(world, Ledger(), "reader at " + node.name, 1, False, home=node)
        assert world.run_until(lambda: reader.subscribe(node.name + "/#") or reader.subscriptions and not reader.asked,
                               PATIENCE)
        reader.quit()
        store(world, node, node.name, 20, retain=False)


def pause_on_thin_links(fill, mbit, pause, seed=SEED):
    """Returns the longest time that a message has taken, while each node pauses once."""
    with World(seed) as world:
        nodes = found(world, prepare=lambda node: node.settings["plugins"][1].pop("file_size"))
        fill(world, nodes)
        world.run(RECOVERY)
        world.network.rates = {node.host: mbit for node in nodes}
        quiet = [QuietClient(world, node, nodes[i - 1], "quiet%d" % i) for i, node in enumerate(nodes)]
        for node in nodes:
            node.change("up", "frozen")
            world.run(pause)
            node.change("frozen", "up")
            world.run(15000)
        assert not count_failovers(world)
        longest = max(one.longest_delay() for one in quiet)
    figure("%s, %d Mbit/s, pauses of %d ms: a message took %d ms" % (fill.__name__, mbit, pause, longest))
    return longest


@test
@patiently
def a_pause_costs_little_on_thin_links_beside_retained_messages():
    """The manual asks for 10 Mbit/s. With 4, about every fifth seed takes longer, as replicas are renewed in turn."""
    assert pause_on_thin_links(store_retained, 10, 2000) < FLOW
    times = [pause_on_thin_links(store_retained, 4, 2000, SEED + i) for i in range(7)]
    assert statistics.median(times) < FLOW and max(times) < 40000, times      # one copy of the 20 MB takes 40 s


@test
@patiently
def a_pause_costs_little_on_thin_links_beside_long_queues():
    for mbit in 10, 4:
        assert pause_on_thin_links(store_queues, mbit, 2000) < FLOW


@test
@patiently
def a_thin_link_with_a_backlog_is_not_replaced():
    with World(SEED) as world:
        source, *_ = nodes = found(world)
        world.network.rates = {source.host: 4}
        store(world, source, "pictures", 10, retain=True)
        assert measure_recovery(world, PATIENCE) is not None
        assert not any("down:" in node.log() for node in nodes), world.trace()[-3000:]


# ---- the verdict

@test
@patiently
def the_verdict_names_a_peer_that_acknowledges_nothing():
    with World(SEED) as world:
        near, far = found(world, 2)
        quiet = QuietClient(world, near, far, qos=1)

        def find_stall():
            return [line for line in near.ask("health") if line.get("cause") == "peer_stalled"]

        world.run(20000)
        assert not find_stall()
        far.set_disk(sync=60000)
        world.run(14000)
        assert not find_stall()
        assert world.run_until(find_stall, 3000, step=500)
        assert "node2 has acknowledged none" in find_stall()[0]["reason"]
        far.set_disk()
        assert world.run_until(lambda: not find_stall(), 3000, step=500)
        quiet.stop()
        world.run(20000)
        assert not find_stall()


run()
