# SPDX-License-Identifier: Apache-2.0
"""upgrade.py - three nodes of the last release are upgraded one by one, and go back, while clients check messages

`./dev upgrade COMMIT` runs this, with the build tree of that commit in VMQ_OLD_BUILDDIR.
"""
import contextlib
import itertools
import os
import random
import re
import socket
import time
import types

from lib import backups
from lib.backlogs import await_segments, backend, leave, pile_up
from lib.checked import SEED, Publisher, Subscriber, await_messages, finish, without_repetitions
from lib.cluster import address, await_filters, await_map, await_whole, free_port, start_together
from lib.control import ask, vibemqctl, with_control
from lib.daemon import BUILD, Daemon
from lib.dead_nodes import Nodes, await_known
from lib.digests import digests
from lib.exports import Hook, flood
from lib.keyed import LARGE, ON_DISK, Devices, await_jobs, await_on_disk, hire
from lib.mqtt import Closed
from lib.pools import Worker, publish_jobs, work_until
from lib.proxy import Proxy
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until
from released import bridged
from released.steps import listed

OLD_BUILD = os.environ["VMQ_OLD_BUILDDIR"]
CHANGED_DIGESTS = listed("defaults-digests.json")       # by new defaults, which NEWS announces
KEYED_MEMBER = {"filters": ("$share/keyed/jobs/#",), "expiry": 3600}

serials = itertools.count()


class Balancer:
    """Sends a client to its usual node, or to any node while that one is away."""

    def __init__(self, nodes, usual):
        self.nodes, self.usual = nodes, usual

    def client_address(self):
        is_there = self.usual.is_running() and self.usual.is_open
        return (self.usual if is_there else random.choice(self.nodes.nodes)).client_address()


class Paced(Publisher):
    """Slows down while a subscriber lags: on a busy machine, moves would wait behind a backlog that keeps growing."""
    readers = ()

    @property
    def pause(self):
        least = min(max(one.received["t/" + self.name], default=0) for one in self.readers)
        return 0.04 if self.n_done - least < 10 else 1


class Roamer(Subscriber):
    """Goes to another node after a few messages. It gets those of one publisher, so most nodes lack its filter."""

    def __init__(self, nodes, publisher):
        super().__init__(Balancer(nodes, nodes[1]), "roamer of " + publisher.name, 2, "t/" + publisher.name)
        self.publisher, self.n_moves = publisher, 0

    def take(self, packet):
        super().take(packet)
        if self.random.random() < 0.05:
            self.broker.usual = self.random.choice(self.broker.nodes.without(self.broker.usual))
            self.n_moves += 1
            raise Closed


def await_traffic(clients, roamers):
    enough = {one: one.n_moves + 2 for one in roamers}
    await_messages(clients, 200)
    wait_until(lambda: all(one.n_moves >= enough[one] or one.failure for one in roamers), 60, "moves of all roamers")


def install(node, tree):
    node.binary, node.plugin_dir = os.path.join(tree, "vibemqd"), os.path.join(tree, ".libs")


class Shop(Hook):
    """A webhook that takes longer for an order than a drain takes for a step."""

    def __init__(self):
        super().__init__()
        self.answer = lambda _: time.sleep(0.15) or (200, b"")

    def order(self, node, n):
        orders = [str(next(serials)) for _ in range(n)]
        client = node.client("", timeout=60)
        flood(client, "orders", map(str.encode, orders))
        client.disconnect()
        return orders

    def expect(self, orders, may_repeat):
        wait_until(lambda: set(orders) <= set(self.payloads()), 60, lambda: "%s in %s" % (orders, self.payloads()))
        got = [one for one in self.payloads() if one in orders]
        assert (without_repetitions(got) if may_repeat else got) == orders, "the webhook got %s" % got


def drain(nodes, node):
    """Returns the orders that the export has written during the drain."""
    other = nodes.without(node)[0]
    nodes.shop.expect(nodes.shop.order(other, 1), may_repeat=True)      # the export has settled on a node
    has_export = any(line.get("queueing") for line in node.answer("exports"))
    ask(node, "drain")
    node.is_open = False
    orders = nodes.shop.order(other, 8)
    nodes.shop.expect(orders, may_repeat=False)
    wait_until(lambda: node.status()["clients"] == 0, 60, "the end of the drain")
    diagnose("%s is drained%s" % (node.name, ", and has the export" if has_export else ""))
    return orders


@contextlib.contextmanager
def keyed_backlog(nodes, node):
    """Jobs wait at the node while it ends. Each of their groups has one busy member at another node.

    With QoS 2, each job comes once.
    """
    topic, jobs, homes = "keyed/%d" % next(serials), list(range(200)), nodes.without(node)
    members = {Worker(home, "%s/%d" % (topic, i), 20, filters=("$share/keyed%d/%s" % (i, topic),)): home
               for i, home in enumerate(homes * 4)}
    for home in homes:
        await_known(home, node)
    publish_jobs(node.client(topic, timeout=60), jobs, 2, topic)
    yield
    work_until(members, lambda: all(len(set(one.jobs)) == len(jobs) for one in members))
    for member, home in members.items():
        member.work()
        assert member.jobs == jobs, "a member at %s got the jumps %s" % (home.name, find_jumps(member.jobs))
        leave(member)


def find_jumps(numbers):
    return [(one, following) for one, following in zip([-1] + numbers, numbers) if following != one + 1]


@contextlib.contextmanager
def old_nodes(_):
    nodes = Nodes(on_disk=True)
    nodes.shop = Shop()
    nodes.hub, hub_address = Daemon(name="hub"), (address(200), free_port(socket.SOCK_STREAM))
    for node in nodes.nodes:
        node.settings["plugins"].append(bridged.bridge_to(hub_address, name="hub"))
        node.settings["workers"] = 4
        node.settings["limits"] = {**node.settings["limits"],
                                   "groups": [{"name": "keyed*", "strategy": "by_publisher"}]}
        node.settings["plugins"].append(
            {"name": "export", "to": [{"name": "shop", "topics": ["orders"], "webhook": nodes.shop.url}]})
        install(node, OLD_BUILD)
    with nodes.shop, nodes.hub, Proxy(hub_address, nodes.hub.addresses[0]) as nodes.line, nodes:
        expected = tuple("the nodes differ in %s (" % line["title"]
                         for line in ask(nodes[1], "digests-here", node=nodes[1].name)
                         if line["setting"] in CHANGED_DIGESTS)
        yield nodes
        for node in nodes.nodes:
            for warning in re.findall("the nodes differ.*|.* more than one release apart.*", node.whole_log()):
                assert warning.startswith(expected), "%s: %s" % (node.name, warning)


def compare_digests(nodes):
    """The nodes warn only of a difference that lasts, and this upgrade may be faster."""
    tables = [digests(node) for node in nodes.nodes]
    for one, other in itertools.combinations(tables, 2):
        different = [key for key in (one.keys() & other.keys()) - CHANGED_DIGESTS if one[key] != other[key]]
        assert not different, "the nodes differ in %s" % different


def make_clients(kind, nodes):
    return [kind(Balancer(nodes, node), "%s%d%s" % (kind.__name__, qos, node.name), qos)
            for node in nodes.nodes for qos in (1, 2)]


def start(clients):
    for one in clients:
        one.start()


def restart_with(tree, nodes, node):
    node.stop()
    install(node, tree)
    node.start()
    await_whole(nodes.nodes)
    compare_digests(nodes)


def change_under_traffic(nodes, tree):
    """Drains and restarts each node with that build, and then crashes one. Returns the other two."""
    diagnose("VMQ_SEED=%d" % SEED)
    subscribers, publishers = make_clients(Subscriber, nodes), make_clients(Paced, nodes)
    roamers = [Roamer(nodes, one) for one in publishers]
    for one in roamers:
        one.publisher.readers = [one, *subscribers]
    start(subscribers + roamers)
    wait_until(lambda: all(one.is_subscribed for one in subscribers + roamers), 40, "the subscriptions")
    await_filters(nodes.nodes)
    start(publishers)
    clients = subscribers + roamers + publishers
    await_traffic(clients, roamers)
    for node in nodes.nodes:
        with keyed_backlog(nodes, node):
            batches = drain(nodes, node), nodes.shop.order(nodes.without(node)[0], 8)
            restart_with(tree, nodes, node)
        for orders in batches:
            nodes.shop.expect(orders, may_repeat=True)
        await_traffic(clients, roamers)
        diagnose("versions: " + ", ".join(one.status()["version"] for one in nodes.nodes))
    busiest = max(nodes.nodes, key=lambda node: node.status()["sessions"])
    with keyed_backlog(nodes, busiest):
        orders = nodes.shop.order(busiest, 8)
        nodes.crash(busiest)
        await_map(nodes.without(busiest)[0], lambda map: map.is_served_by(nodes.without(busiest)))
    nodes.shop.expect(orders, may_repeat=True)
    await_traffic(clients, roamers)
    finish(publishers, subscribers)
    for one in roamers:
        finish([one.publisher], [one])
    diagnose("the roamers have moved %d times" % sum(one.n_moves for one in roamers))
    diagnose("%s has failed over; %d messages" % (busiest.name, sum(one.next for one in publishers)))
    return nodes.without(busiest)


@test
@within(600)
def no_message_is_lost_or_doubled_in_an_upgrade_and_a_failover_after_it(nodes):
    change_under_traffic(nodes, BUILD)


@test
@within(600)
def the_way_back_keeps_the_traffic_and_the_queues_on_disk(nodes):
    for node in nodes.nodes:
        restart_with(BUILD, nodes, node)
    readers, numbers = {"backend": "jobs/#", "worker": "$share/pool/jobs/#"}, list(range(1500))
    for name, filter in readers.items():
        leave(backend(nodes[1], name, filters=(filter,)))
    pile_up(nodes[1], numbers)
    await_segments(nodes[1], 4)
    for name, node in zip(readers, change_under_traffic(nodes, OLD_BUILD)):
        reader = backend(node, name, filters=(), session_present=True)
        work_until([reader], lambda: len(set(reader.jobs)) == len(numbers))
        reader.work()
        got = reader.jobs
        jumps = find_jumps(got)
        assert sorted(got) == numbers, "%s got %d messages, so some came twice: %s" % (name, len(got), jumps)
        assert got == numbers, "%s got each message once, but with the jumps %s" % (name, jumps)


@contextlib.contextmanager
def bridge_outage(nodes):
    """Each node changes retained messages before the block, and others after it. Both brokers must get all that."""
    before, after = ({str(next(serials)): node for node in nodes.nodes} for _ in range(2))
    for level, node in {**before, **after}.items():
        bridged.fill(nodes.hub, node, level)
    nodes.line.disconnect()

    def change(levels):
        for level, node in levels.items():
            bridged.change(nodes.hub, node, level)
            bridged.await_states(nodes.nodes, level, valve=b"closed", order=b"run")

    change(before)
    yield
    change(after)
    nodes.line.admitting = True
    for level in *before, *after:
        bridged.await_changes([nodes.hub, *nodes.nodes], level)


@test
@within(300)
def a_bridge_keeps_the_retained_changes_of_an_outage_that_lasts_the_whole_upgrade(nodes):
    with bridge_outage(nodes):
        old_ids = bridged.note_ids(nodes[1])
        for node in nodes.nodes:
            restart_with(BUILD, nodes, node)
        wait_until(lambda: all(bridged.note_ids(node) >= old_ids for node in nodes.nodes), 30, "the notes")


def upgrade_with_outages(nodes, order):
    for node in order:
        with bridge_outage(nodes):
            restart_with(BUILD, nodes, node)


def with_bridge_last(nodes):
    wait_until(lambda: bridged.is_connected(nodes[1]), 60, "the bridge")
    return sorted(nodes.nodes, key=lambda node: any(one.get("state") == "connected" for one in node.answer("bridges")))


@test
@within(300)
def a_bridge_at_an_old_node_forwards_the_retained_changes_of_new_nodes(nodes):
    upgrade_with_outages(nodes, with_bridge_last(nodes))


@test
@within(300)
def a_bridge_at_a_new_node_forwards_the_retained_changes_of_old_nodes(nodes):
    upgrade_with_outages(nodes, reversed(with_bridge_last(nodes)))


def found_keyed_group(nodes):
    for node in nodes.nodes:
        node.reload(limits={**node.settings["limits"], **ON_DISK})
    leave(hire(nodes, nodes[1], **KEYED_MEMBER))


def send_some_retained(nodes, devices, n):
    """Each node has one device."""
    for node in nodes.nodes:
        for _ in range(10):
            devices.send(node, node.name, n // 10 - 1)
            devices.send(node, node.name, 1, retain=True)


def change_all_at_once(nodes, tree):
    """The nodes are killed, so that each keeps its queue."""
    nodes.crash(*nodes.nodes)
    for node in nodes.nodes:
        install(node, tree)
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)


@test
@within(300)
def an_old_keyed_backlog_with_retained_jobs_keeps_its_order_before_new_jobs(nodes):
    found_keyed_group(nodes)
    devices = Devices(size=LARGE)
    send_some_retained(nodes, devices, 400)
    await_on_disk(*nodes.nodes)
    devices.disconnect()
    change_all_at_once(nodes, BUILD)
    send_some_retained(nodes, devices, 100)
    worker = hire(nodes, nodes[2], session_present=True, **KEYED_MEMBER)
    devices.finish([worker])
    assert not devices.find_late(worker.jobs, "key"), find_jumps(worker.jobs)


@test
@within(300)
def keyed_backlogs_move_between_old_and_new_nodes_in_an_upgrade_and_back(nodes):
    found_keyed_group(nodes)
    devices = Devices()
    for tree in BUILD, OLD_BUILD:
        for node in nodes.nodes:
            send_some_retained(nodes, devices, 50)
            devices.clients.pop(node.name).disconnect()
            restart_with(tree, nodes, node)
        worker = hire(nodes, nodes[2], session_present=True, **KEYED_MEMBER)
        devices.finish([worker])
        leave(worker)
        devices.origins.clear()


@test
@within(300)
def keyed_members_at_old_and_new_nodes_get_the_jobs_of_both(nodes):
    found_keyed_group(nodes)
    for node in nodes[2], nodes[3]:
        restart_with(BUILD, nodes, node)
    for home in nodes[1], nodes[2]:
        devices = Devices(size=LARGE)
        send_some_retained(nodes, devices, 400)
        worker = hire(nodes, home, session_present=True, **KEYED_MEMBER)
        await_jobs([worker], range(50))
        devices.roam(nodes.nodes, 20)
        send_some_retained(nodes, devices, 100)
        devices.finish([worker])
        devices.disconnect()
        leave(worker)


@test
@within(300)
def the_way_back_keeps_a_keyed_backlog_on_disk(nodes):
    found_keyed_group(nodes)
    change_all_at_once(nodes, BUILD)
    devices = Devices(size=LARGE)
    send_some_retained(nodes, devices, 400)
    await_on_disk(*nodes.nodes)
    change_all_at_once(nodes, OLD_BUILD)
    devices.finish([hire(nodes, nodes[2], session_present=True, **KEYED_MEMBER)])


def with_ctl(tree, node):
    """Stands for the node in vibemqctl(), which then is that of this build."""
    return types.SimpleNamespace(binary=os.path.join(tree, "vibemqd"), control=node.control)


def restore_into(tree, ctl_tree, path, names):
    broker = with_control(Daemon())
    install(broker, tree)
    with broker:
        vibemqctl(with_ctl(ctl_tree, broker), "restore", path)
        backups.check_rollout(broker, names)


@test
@within(300)
def backups_and_restores_work_during_the_upgrade_with_either_vibemqctl(nodes):
    names, path = backups.roll_out(nodes.nodes, 6), os.path.join(nodes.hub.dir, "backup")
    vibemqctl(with_ctl(BUILD, nodes[1]), "backup", path)
    restore_into(OLD_BUILD, OLD_BUILD, path, names)
    nodes.crash(*nodes.nodes)       # so that each keeps its sessions
    for node in nodes[2], nodes[3]:
        install(node, BUILD)
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)
    for node, ctl_tree in itertools.product((nodes[1], nodes[2]), (OLD_BUILD, BUILD)):
        vibemqctl(with_ctl(ctl_tree, node), "backup", path)
        assert backups.read(path).count(backups.FIRMWARE) == len(nodes.nodes)
        for trees in itertools.product((OLD_BUILD, BUILD), repeat=2):
            restore_into(*trees, path, names)
    for node, ctl_tree in itertools.product((nodes[1], nodes[2]), (OLD_BUILD, BUILD)):
        for name in names:
            vibemqctl(node, "kick", name, "--end-session")
        vibemqctl(with_ctl(ctl_tree, node), "restore", path, "--client", "device*")
        assert len({line["node"] for line in ask(node, "clients", client="device*")}) == 3
        backups.check_rollout(node, names)


run(given=old_nodes)
