# SPDX-License-Identifier: Apache-2.0
"""deliveries.py - simulated clusters of whole brokers keep their promises to clients; see README.md"""
import itertools
import os

from lib.machine import NO_FIXED_ADDRESSES
from lib.tap import figure, run, skip, test, within
from sim.clients import Client, SlowClient
from sim.ledger import TRANSIT, Ledger, Outage, Subscription
from sim.story import PATIENCE, play
from sim.world import World, fix_addresses

SEED = int(os.environ.get("VMQ_SEED", "1"))

# Only for a process that never waits again. No real time enters a story.
patiently = within(600)


def check(*events):
    story = play(SEED, events)
    ledger = story.ledger
    assert not ledger.faults, "\n".join(["with VMQ_SEED=%d:" % SEED, *ledger.faults[:20]])
    n_owed = len(list(ledger.owed()))
    assert n_owed > 50, "the story has promised only %d deliveries" % n_owed
    figure("%d nodes, %d messages, %d promised deliveries" % (len(story.world.nodes), len(ledger.messages), n_owed))


@test
@patiently
def promises_hold_while_nodes_join_and_stop():
    check("join", "restart", "rough_restart")


@test
@patiently
def promises_hold_while_links_fail():
    check("flap", "cut", "isolate")


@test
@patiently
def promises_hold_while_nodes_fail():
    check("freeze", "kill", "kill")


@test
@patiently
def promises_hold_for_queues_with_segments():
    check("backlog")


@test
@patiently
def messages_are_missed_if_suback_does_not_wait():
    def kinds_of_faults(seed, *libraries):
        return {fault.partition(":")[0] for fault in play(seed, ["calm"] * 2, libraries).ledger.faults}
    seed = next((seed for seed in range(SEED, SEED + 5) if "missed" in kinds_of_faults(seed, "no_wait")), None)
    assert seed is not None, "the ledger has noticed nothing"
    assert not kinds_of_faults(seed)


@test
@patiently
def a_seed_replays_its_story():
    if not fix_addresses():
        skip(NO_FIXED_ADDRESSES)
    first, second = (play(SEED, ["restart"]).world.notes for _ in range(2))
    for one, other in zip(first, second, strict=True):
        assert one == other, (one, other)


def judge(received, qos=2, outages=(), **subscription):
    """Node 1 has sent SUBACK at 100, and node 2 has taken the messages 0, 1 and 2 at 50, 200 and 300."""
    ledger = Ledger()
    ledger.outages += outages
    ledger.subscriptions.append(Subscription("reader", "a/+", 1, asked=10, granted=100, **subscription))
    for time in (50, 200, 300):
        message = ledger.add_message("a/x", qos, time)
        message.ways, message.acknowledged = [(2, "connection")], time + 1
    for number in received:
        ledger.receive("reader", ledger.messages[number], qos, 400)
    return [fault.partition(":")[0] for fault in ledger.faults + ledger.missing()]


@test
def the_ledger_notices_loss_repetition_and_disorder():
    assert judge([1, 2]) == judge([0, 1, 2]) == judge([1, 2, 1], qos=1) == []
    assert judge([1]) == judge([1, 2], is_trusted=True) == ["missed"]
    assert judge([2], n_earlier=2) == [] and judge([1], n_earlier=2) == ["missed"]
    assert judge([1, 2, 1]) == ["twice"]
    assert judge([2, 1]) == ["out of order"]


@test
def the_ledger_excuses_disorder_only_for_a_qos_1_message_from_before_suback_and_only_after_a_failure():
    crash = [Outage({2}, {1, 3}, 350)]
    assert judge([1, 0, 2], qos=1, outages=crash) == []
    assert judge([1, 0, 2], qos=1) == judge([1, 0, 2], qos=2, outages=crash) == ["out of order"]
    assert judge([1, 0, 2], qos=1, outages=[Outage({2}, {1}, 350, may_fail_over=False)]) == ["out of order"]
    assert judge([2, 1], qos=1, outages=crash) == ["out of order"]
    assert judge([1, 0, 2], qos=1, outages=crash, is_trusted=True) == ["out of order"]


@test
def the_ledger_excuses_only_a_node_that_could_not_learn_the_filter():
    assert judge([2], outages=[Outage({1}, {2}, 90, 250)]) == []
    for outage in (Outage({1}, {3}, 90, 250), Outage({1}, {2}, 110, 250), Outage({1}, {2}, 90, 150)):
        assert judge([2], outages=[outage]) == ["missed"], outage


@test
def the_ledger_excuses_only_the_last_messages_of_a_subscription_that_ends():
    assert judge([1], ended=500) == []
    assert judge([2], ended=500) == judge([1], ended=500 + TRANSIT) == ["missed"]


def subscribe_after_move(seed):
    with World(seed) as world:
        old, new, far = (world.add_node(workers=1, has_disk=True) for _ in range(3))
        world.run(8000)
        world.network.delays[new.host, far.host] = 200
        ledger = Ledger()
        mover, neighbour, publisher = (Client(world, ledger, name, 1, False) for name in ("mover", "other", "source"))
        for client, node in ((mover, old), (neighbour, new), (publisher, far)):
            client.awaited = node
            client.leave(0)
        world.run(1000)
        mover.subscribe("old")
        neighbour.subscribe("new")
        world.run(1000)
        mover.on_online = lambda: world.after(0, mover.subscribe, "new", lambda: publisher.publish("new"))
        mover.awaited = new
        mover.leave(0)
        world.run(5000)
    faults = ledger.faults + ledger.missing()
    assert list(ledger.owed()) and not faults, faults


@test
@within(600)
def a_session_that_is_arriving_can_subscribe_to_a_filter_that_its_new_node_has():
    for seed in range(1, 9):
        subscribe_after_move(seed)


@test
@patiently
def a_client_notices_that_its_session_is_lost():
    with World(SEED) as world:
        node = world.add_node(workers=1, has_disk=False, seeds=[])
        client = Client(world, Ledger(), "client", 1, False)
        for _ in range(2):
            assert world.run_until(lambda: client.is_online, PATIENCE)
            node.kill()
            node.start()
            world.run(100)
    assert client.ledger.faults[:1] == ["session lost: client"], client.ledger.faults


@test
@patiently
def a_move_waits_for_the_backlog_of_a_slow_subscriber_no_longer_than_catch_up_timeout():
    timeout = 5000
    with World(SEED) as world:
        old, new, _ = (world.add_node(lambda node: node.settings["limits"].update(max_queued_messages=100), workers=1,
                                      has_disk=True, catch_up_timeout="%dms" % timeout) for _ in range(3))
        world.run(8000)
        ledger = Ledger()
        source, mover = (Client(world, ledger, name, 1, False, home=old) for name in ("source", "mover"))
        slow = SlowClient(world, ledger, "slow", 1, True, home=new)
        slow.properties["receive_maximum"] = 1
        slow.on_online = lambda: slow.subscribe("a")
        world.run(1000)
        world.network.cuts = {(old.host, new.host), (new.host, old.host)}
        assert world.run_until(lambda: source.publish("a") or len(ledger.messages) >= 600, PATIENCE, step=1)
        for stream in world.network.streams(old.host, new.host):
            stream.on_the_way.clear()
            stream.reset()
        world.network.cuts = set()
        world.run(1000)
        began, mover.home = world.now, new
        mover.leave(0)
        assert world.run_until(lambda: mover.is_online, timeout + 1000, step=10) and not ledger.faults, ledger.faults
        figure("CONNACK came after %d ms" % (world.now - began))


def measure_drain(world, member):
    """Returns how long a drain of its node keeps the member, which then stays away."""
    node, began = member.node, world.now
    member.home = None
    member.retry = lambda: member.leave(None)
    node.ask("drain")
    assert world.run_until(lambda: not member.is_online, PATIENCE, step=50)
    node.reload()
    return world.now - began


def join_group(world, member, node):
    member.home = node
    member.on_online = lambda: member.subscribe("jobs")
    if member.connection:
        member.leave(None, closes=False)
    member.connect()
    world.run(6000)
    assert member.is_online and member.node is node


@test
@patiently
def a_drain_keeps_the_only_member_of_a_group_briefly_also_after_it_has_moved():
    for is_durable, is_clean in itertools.product((False, True), repeat=2):
        with World(SEED) as world:
            nodes = [world.add_node(lambda node: node.settings["limits"].update(durable_groups=is_durable), workers=1,
                                    has_disk=True) for _ in range(3)]
            world.run(8000)
            world.network.delays[nodes[0].host, nodes[2].host] = 200    # the third node hears late that it has left
            only, second = (Client(world, Ledger(), name, 1, is_clean, "pool") for name in ("only", "second"))
            second.leave(None)
            join_group(world, only, nodes[0])
            for node in nodes[1], nodes[2], nodes[0]:
                join_group(world, only, node)
                assert 2000 <= measure_drain(world, only) < 4000, (is_durable, is_clean, node.name)
            join_group(world, only, nodes[0])
            join_group(world, second, nodes[1])
            second.leave(None)
            world.run(1000)
            assert measure_drain(world, only) >= 15000, (is_durable, is_clean)


run()
