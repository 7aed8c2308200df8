#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""short_queues.py - commands for absent devices fill the memory; they are refused, and nothing acknowledged is lost"""
import contextlib
import os
import subprocess

from lib import cluster, daemon, dead_nodes, fleets, packet as p
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.fleets import Fleet, is_refused
from lib.tap import run, skip, test, within
from lib.wait import wait_until

LIMIT_KIB = 32 * 1024
DEVICES = 4000


@contextlib.contextmanager
def running(persists=True, plugins=(), sync="1s"):
    broker = with_control(daemon.Daemon({"workers": 2, "limits": {"memory_limit": "%dKiB" % LIMIT_KIB}}))
    if persists:
        broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "data"), "sync": sync},
                                      *plugins]
    with broker:
        yield broker


def three_nodes():
    return dead_nodes.Nodes(on_disk=True, settings={"workers": 2, "limits": {"memory_limit": "48MiB"}})


def read_health(broker):
    with start_vibemqctl(broker, "health", "--json", stdout=subprocess.PIPE) as process:
        return process.communicate()[0]


def count_drops(broker):
    return sum(line.get("value", 0) for line in ask(broker, "counters", counter="vibemq_dropped_*"))


def check_others_go_on(backend, node):
    """`node` has the devices. The backend itself is refused only what is for those that are absent."""
    office = node.client("office", **fleets.SESSION)
    office.subscribed("data/#", qos=1)
    backend.published("data/1", b"reading", 1)
    office.taken("data/1", b"reading")
    office.disconnect()


def check_health(broker):
    health = read_health(broker)
    assert "for absent clients are refused" in health and "vibemqctl withdraw" in health, health


@test
@within(300)
def commands_are_refused_and_outlast_a_restart():
    with running(sync="always") as broker:
        fleet, backend = Fleet(broker, DEVICES), broker.client("backend")
        fleet.fill(lambda: backend)
        check_health(broker)
        check_others_go_on(backend, broker)
        assert "Quota" in vibemqctl(broker, "publish", "cmd/1/x", "--payload", "x", "--qos", "1", status=1)
        assert is_refused(backend, "$delayed/1/cmd/1/x")
        old = broker.client("old", version=4)
        old.send(p.publish(4, "data/2", b"x", 1, 1) + p.publish(4, "cmd/1/x", b"x", 1, 2))
        old.expect(p.PUBACK, id=1)
        old.expect_closed()
        assert broker.peak_kib() < LIMIT_KIB and count_drops(broker) == 0
        broker.stop()
        broker.start()
        assert broker.peak_kib() < LIMIT_KIB * 1.25
        fleet.check_commands(broker)
        fleet.await_room(broker.client("backend"))


@test
@within(300)
def without_a_disk_nothing_is_dropped_either():
    with running(persists=False) as broker:
        fleet, backend = Fleet(broker, 2 * DEVICES), broker.client("backend")
        fleet.fill(lambda: backend)
        assert count_drops(broker) == 0
        fleet.check_commands(broker)


@test
@within(300)
def queues_that_become_small_files_stop_too():
    with running() as broker:
        fleet, backend = Fleet(broker, DEVICES // 2, size=1500), broker.client("backend")
        fleet.fill(lambda: backend)
        assert broker.peak_kib() < LIMIT_KIB * 1.25 and count_drops(broker) == 0
        fleet.check_commands(broker, range(0, fleet.n, 20))


@test
@within(300)
def each_command_that_the_status_names_makes_room():
    with running() as broker:
        fleet, backend = Fleet(broker, DEVICES), broker.client("backend")
        fleet.fill(lambda: backend)
        assert "device" in vibemqctl(broker, "queues")
        vibemqctl(broker, "withdraw", "cmd/#")
        fleet.await_room(backend)
        fleet.fill(lambda: backend)
        vibemqctl(broker, "kick", "device*", "--away", "1ms", "--end-session")
        wait_until(lambda: "absent clients" not in read_health(broker), 60, lambda: read_health(broker))
        assert not is_refused(backend, "cmd/1/x")


@test
@within(300)
def a_lower_limit_ends_no_session_and_deletes_no_command():
    with running() as broker:
        fleet, backend = Fleet(broker, DEVICES), broker.client("backend")
        fleet.fill(lambda: backend)
        broker.reload(limits={"memory_limit": "%dKiB" % (broker.resident_kib() * 3 // 4)})
        wait_until(lambda: broker.logged("above limits.memory_limit"), 60)
        fleet.check_commands(broker, [7])
        broker.reload(limits={"memory_limit": 0})
        fleet.check_commands(broker)
        assert count_drops(broker) == 0


@test
@within(300)
def connected_devices_that_acknowledge_nothing_stop_at_the_limit():
    with running() as broker:
        fleet, backend = Fleet(broker, 900, size=1500), broker.client("backend")
        for devices in fleets.batches(range(fleet.n)):
            fleets.connect(broker, devices, 1)
        fleet.fill(lambda: backend, most_rounds=200)
        assert broker.peak_kib() < LIMIT_KIB * 1.25 and count_drops(broker) == 0


@test
@within(300)
def commands_that_have_expired_make_room():
    with running() as broker:
        fleet = Fleet(broker, DEVICES, properties={"message_expiry_interval": 10})
        backend = broker.client("backend")
        fleet.fill(lambda: backend, most_rounds=1000)
        fleet.await_room(backend)


@test
@within(300)
def clients_that_are_no_cause_go_on():
    with running() as broker:
        archiver, pager, idle = (broker.client(name, **fleets.SESSION) for name in ("archiver", "pager", "idle"))
        archiver.subscribed("readings/#", qos=1)
        archiver.disconnect()
        pager.subscribed("alarms/+", qos=1)
        pager.disconnect()
        idle.subscribed("alarms/+", qos=1)
        fleet, backend = Fleet(broker, DEVICES), broker.client("backend")
        backend.published("alarms/0", b"smoke", 1)
        idle.taken("alarms/0", b"smoke")
        fleet.fill(lambda: backend)
        for i in range(100):
            backend.published("readings/%d" % i, bytes(100), 1)

        broker.reload(limits={"memory_limit": "%dKiB" % (broker.resident_kib() * 100 // 91)})
        broker.client("application").subscribed(*["site/%d/#" % i for i in range(50)])
        broker.reload(limits={"memory_limit": "%dKiB" % (broker.resident_kib() * 3 // 4)})
        wait_until(lambda: broker.logged("above limits.memory_limit"), 60)
        backend.published("readings/last", b"x", 1)
        backend.published("alarms/1", b"fire", 1)
        idle.taken("alarms/1", b"fire")
        assert is_refused(backend, "cmd/1/x")
        pager = broker.client("pager", session_present=1, **fleets.SESSION)
        pager.taken("alarms/0", b"smoke")
        pager.taken("alarms/1", b"fire")


@test
@within(300)
def a_bridge_lets_refused_commands_wait_and_goes_on_sending():
    with daemon.Daemon({"limits": {"max_queued_messages": 0}}) as cloud:
        remote = {"name": "cloud", "client_id": "site", "address": "mqtt://%s:%d" % cloud.addresses[0],
                  "topics": [{"in": "cmd/#"}, {"out": "data/#"}]}
        with running(plugins=[{"name": "bridge", "remotes": [remote]}]) as broker:
            fleet, backend = Fleet(broker, DEVICES), broker.client("backend")
            fleet.fill(lambda: backend)
            office = cloud.client("office")
            office.subscribed("data/#", qos=1)
            office.published("cmd/7/late", b"x", 1)
            wait_until(lambda: broker.logged("wait at the other broker"), 60)
            backend.published("data/1", b"reading", 1)
            office.taken("data/1", b"reading", timeout=60)
            vibemqctl(broker, "withdraw", "cmd/#")
            device, = fleets.connect(broker, [7], 1)
            device.taken("cmd/7/late", b"x", timeout=60)


@test
@within(300)
def a_bridge_with_a_clean_session_counts_refused_commands_and_goes_on():
    with daemon.Daemon() as cloud:
        remote = {"name": "cloud", "client_id": "site", "address": "mqtt://%s:%d" % cloud.addresses[0],
                  "clean_session": True, "topics": [{"in": "cmd/#"}]}
        with running(plugins=[{"name": "bridge", "remotes": [remote]}]) as broker:
            fleet, backend = Fleet(broker, DEVICES), broker.client("backend")
            fleet.fill(lambda: backend)
            backend.subscribed("cmd/online/#", qos=1)
            office = cloud.client("office")
            office.published("cmd/7/late", b"x", 1)
            office.published("cmd/online/1", b"x", 1)
            backend.taken("cmd/online/1", b"x", timeout=60)
            counters = ask(broker, "counters", counter="vibemq_bridge_*dropped*")
            assert sum(line.get("value", 0) for line in counters) == 1, counters


@test
@within(300)
def other_nodes_refuse_what_a_full_node_has_no_room_for():
    with three_nodes() as nodes:
        cluster.await_whole(nodes.nodes)
        fleet, backend = Fleet(nodes[1], DEVICES // 2), nodes[2].client("backend")
        fleet.fill(lambda: backend)
        check_health(nodes[1])
        check_others_go_on(backend, nodes[1])
        assert is_refused(nodes[3].client("newcomer"), "cmd/7/x")
        assert not is_refused(backend, "cmd", retain=True)

        # A device that is back gets its commands, wherever it connects.
        for n, node in enumerate(nodes.nodes):
            device, = fleets.connect(node, [n], 1)
            for i in fleet.sent.pop(n):
                device.taken("cmd/%d/%d" % (n, i), (b"%d" % i).ljust(fleet.size))
            wait_until(lambda: not is_refused(backend, "cmd/%d/x" % n), 60)
            device.taken("cmd/%d/x" % n, b"x", timeout=60)
            device.disconnect()

        # A new link begins with all closed filters.
        nodes[3].stop()
        nodes[3].start()
        cluster.await_whole(nodes.nodes)
        fleet.fill(lambda client=nodes[3].client("backend3"): client)
        fleet.check_commands(nodes[1])
        assert count_drops(nodes[1]) == 0
        fleet.await_room(backend)


@test
@within(300)
def withdraw_and_kick_work_beside_a_full_node():
    """Each batch of commands comes from a new client."""
    with three_nodes() as nodes:
        cluster.await_whole(nodes.nodes)
        fleet = Fleet(nodes[1], DEVICES // 2)
        clients = []

        def next_backend():
            while clients:
                clients.pop().disconnect()
            clients.append(nodes[2].client(""))
            return clients[0]

        fleet.fill(next_backend)
        vibemqctl(nodes[3], "kick", "device7", "--end-session")
        wait_until(lambda: not is_refused(clients[0], "cmd/7/x"), 60)
        assert is_refused(clients[0], "cmd/8/x")
        vibemqctl(nodes[3], "withdraw", "cmd/#")
        wait_until(lambda: not is_refused(clients[0], "cmd/8/x"), 60)
        wait_until(lambda: "absent clients" not in read_health(nodes[1]), 60, lambda: read_health(nodes[1]))


@test
@within(300)
def the_commands_of_a_full_node_outlast_its_failover():
    with three_nodes() as nodes:
        cluster.await_whole(nodes.nodes)
        assert nodes[1].logged("limits.memory_limit is below 200 MiB")
        fleet, backend = Fleet(nodes[1], DEVICES // 2), nodes[2].client("backend")
        fleet.fill(lambda: backend)
        nodes.crash(nodes[1])
        dead_nodes.await_no_remains(nodes.without(nodes[1]))
        fleet.check_commands(nodes[3])
        assert count_drops(nodes[3]) == 0
        fleet.await_room(backend)


@test
@within(300)
def wills_are_dropped_and_counted_only_far_beyond_the_limit():
    """Nobody can be refused a will."""
    with running() as broker:
        fleet, backend = Fleet(broker, DEVICES), broker.client("backend")
        fleet.fill(lambda: backend)
        kept, dropped = (broker.client(name, will=p.Will("cmd/%d/will" % n, b"x", 1))
                         for n, name in enumerate(("kept", "dropped")))
        kept.drop()
        broker.reload(limits={"memory_limit": "%dKiB" % (broker.resident_kib() // 2)})
        wait_until(lambda: broker.logged("above limits.memory_limit"), 60)
        dropped.drop()
        wait_until(lambda: count_drops(broker) == 1, 60)
        fleet.check_commands(broker, [1])


def for_test(_):
    if daemon.is_sanitized():
        skip("built with sanitizers, which use much of the resident memory themselves")
    return contextlib.nullcontext()


run(given=for_test)
