#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""years.py - a broker that runs for long keeps nothing of what is gone, and leaves its disk alone while it is idle"""
import os
import pathlib
import re

from lib import packet as p
from lib.daemon import is_sanitized
from lib.tap import figure, run, skip, test, within
from sim.device import Device
from sim.world import World

SEED = int(os.environ.get("VMQ_SEED", "1"))

MINUTE = 60000
PICTURE = bytes(50000)
BRIEF = {"retain": True, "properties": {"message_expiry_interval": 5}}


def await_ready(world):
    assert world.run_until(lambda: all("broker: ready" in node.log() for node in world.nodes), MINUTE)
    world.run(5000)


def start_single(world):
    node = world.add_node(lambda node: node.settings["plugins"].pop(0), workers=1, has_disk=True)
    await_ready(world)
    return node


def start_cluster(world):
    nodes = [world.add_node(workers=1, has_disk=True) for _ in range(3)]
    await_ready(world)
    return nodes


def restart(node):
    node.kill()
    node.start()
    node.world.run(10000)


def count(node, name):
    return node.ask("counters", counter="vibemq_" + name)[0]["value"]


def read_proc(node, file, key):
    return int(re.search(r"^%s:\s*(\d+)" % key, pathlib.Path("/proc/%d/%s" % (node.pid, file)).read_text(), re.M)[1])


def publish_all(node, messages, **how):
    device = Device(node, "publisher").wait()
    for topic, payload in messages:
        device.publish(topic, 1, payload, **how)
        device.wait()
    device.leave()


def find_retained(node):
    reader = Device(node, "reader").wait().subscribe("#").wait()
    node.world.run(1000)
    reader.leave()
    return [packet.topic for packet in reader.received]


# ---- the scrub

def store_backlog(node):
    Device(node, "absent", False).wait().subscribe("backlog").wait().leave()
    while count(node, "persist_segments") == 0:
        publish_all(node, [("backlog", node.world.random.randbytes(50000)) for _ in range(10)])


def count_bytes_read(nodes, duration):
    before = [read_proc(node, "io", "rchar") for node in nodes]
    nodes[0].world.run(duration)
    return [read_proc(node, "io", "rchar") - then for node, then in zip(nodes, before)]


def damage(pattern, node, text):
    """Changes the last byte of the text, wherever the files have it."""
    for path in pathlib.Path(node.path).glob(pattern):
        with open(path, "r+b") as file:
            for match in re.finditer(text, file.read()):
                file.seek(match.end() - 1)
                file.write(b"?")


@test
@within(600)
def an_idle_broker_reads_less_and_less_but_still_finds_damage():
    with World(SEED) as world:
        node = start_single(world)
        store_backlog(node)
        publish_all(node, [("state", b"precious")], retain=True)
        early, = count_bytes_read([node], 4 * MINUTE)
        world.run(20 * MINUTE)
        late, = count_bytes_read([node], 40 * MINUTE)
        figure("%d bytes in the first 4 minutes, %d in 40 later ones" % (early, late))
        assert 0 < late < early / 2, (early, late)

        damage("*.wal", node, b"precious")
        os.truncate(next(pathlib.Path(node.path).glob("segments/*")), 100)
        assert world.run_until(lambda: "written again from memory" in node.log() and "bad segment" in node.log(),
                               70 * MINUTE, MINUTE)
        assert count_bytes_read([node], 2 * MINUTE)[0] > early / 100, "a disk with damage is checked often again"


@test
@within(600)
def an_idle_cluster_reads_less_but_checks_a_new_replica_soon():
    with World(SEED) as world:
        nodes = start_cluster(world)
        store_backlog(nodes[0])
        early = count_bytes_read(nodes, 2 * MINUTE)
        world.run(5 * MINUTE)
        late = count_bytes_read(nodes, 2 * MINUTE)
        figure("%s bytes in the first 2 minutes, %s in 2 later ones" % (early, late))
        assert sum(late) < sum(early) / 2, (early, late)

        nodes[0].kill()
        world.run(MINUTE // 2)
        publish_all(nodes[1], [("state", b"precious")], retain=True)
        world.run(1000)
        for node in nodes[1:]:
            damage("replica-*/*.wal", node, b"precious")
        assert world.run_until(lambda: any("asked for a new replica" in node.log() for node in nodes), MINUTE)


# ---- expired retained messages

def has_pictures(node):
    return count(node, "message_payload_bytes") >= len(PICTURE)


@test
@within(600)
def a_single_broker_frees_expired_messages_also_at_a_start():
    with World(SEED) as world:
        node = start_single(world)
        publish_all(node, [("door", b"old"), ("lasting", b"x")], retain=True)
        publish_all(node, [("door", PICTURE)], **BRIEF)
        assert has_pictures(node)
        world.run(MINUTE + 5000)
        assert not has_pictures(node)
        restart(node)
        assert not has_pictures(node)
        assert find_retained(node) == ["lasting"]


@test
@within(600)
def an_expired_message_leaves_a_tombstone_that_keeps_an_older_value_out():
    with World(SEED) as world:
        first, second, away = nodes = start_cluster(world)
        publish_all(away, [("door", b"old"), ("lasting", b"x")], retain=True)
        world.run(1000)
        away.kill()
        publish_all(first, [("door", PICTURE)], **BRIEF)
        world.run(1000)
        assert has_pictures(first) and has_pictures(second)
        world.run(MINUTE + 5000)
        assert not has_pictures(first) and not has_pictures(second)
        restart(first)
        restart(second)
        away.start()
        world.run(MINUTE)
        assert [find_retained(node) for node in nodes] == [["lasting"]] * 3
        assert not any(map(has_pictures, nodes))


# ---- a node that returns after retained_tombstone_ttl; a minute stands for the default of a day

def start_pair(world, has_secret=True, has_disk=True, **limits):
    def prepare(node):
        node.settings["retained_tombstone_ttl"] = "1m"
        node.settings["limits"].update(limits)
        node.settings["plugins"][0].update(dead_node_grace_period="1m", seeds=node.settings["plugins"][0]["seeds"][:2])
        if not has_secret:
            del node.settings["plugins"][0]["secret_file"]
        node.prepare = prepare
    nodes = [world.add_node(prepare, workers=1, has_disk=has_disk) for _ in range(2)]
    await_ready(world)
    publish_all(nodes[1], [("command", b"open"), ("lasting", b"x")], retain=True)
    world.run(3 * MINUTE)
    return nodes


def clear(node, *topics):
    """With QoS 0, so that no spool keeps the message for the other node."""
    device = Device(node, "publisher").wait()
    for topic in topics:
        device.publish(topic, 0, b"", retain=True)
    node.world.run(1000)
    device.leave()


def count_repeats(nodes):
    return sum(count(node, "cluster_retained_sent_total") for node in nodes)


def check_return(nodes):
    """The command stays cleared. Then both nodes forget it: a new node gets only one message from each."""
    world = nodes[0].world
    world.run(MINUTE)
    assert [find_retained(node) for node in nodes] == [["lasting"]] * 2
    world.run(5 * MINUTE)
    before = count_repeats(nodes)
    world.run(3 * MINUTE)
    assert count_repeats(nodes) == before
    new = world.add_node(nodes[0].prepare, workers=1, has_disk=False)
    world.run(30000)
    assert find_retained(new) == ["lasting"] and 1 <= count_repeats(nodes) - before <= 2


def check_long_absence(has_secret):
    with World(SEED) as world:
        stays, away = nodes = start_pair(world, has_secret)
        away.kill()
        world.run(10000)
        clear(stays, "command")
        world.run(5 * MINUTE)
        restart(stays)
        world.run(5 * MINUTE)
        away.start()
        check_return(nodes)


@test
@within(600)
def a_node_that_could_not_fail_over_brings_back_no_cleared_message():
    check_long_absence(has_secret=True)


@test
@within(600)
def nor_does_a_node_without_a_map_that_was_given_up():
    check_long_absence(has_secret=False)


@test
@within(600)
def nor_does_a_node_without_a_disk_that_was_frozen():
    with World(SEED) as world:
        stays, away = nodes = start_pair(world, has_secret=False, has_disk=False)
        away.change("up", "frozen")
        world.run(6 * MINUTE)
        assert "peer node2 is gone" in stays.log(), stays.log()
        clear(stays, "command")
        world.run(5 * MINUTE)
        away.change("frozen", "up")
        check_return(nodes)


@test
@within(600)
def tombstones_for_an_absent_node_take_a_sixteenth_of_the_memory_limit():
    warning = "the records of cleared topics take over"
    with World(SEED) as world:
        stays, away = start_pair(world, has_secret=False, memory_limit="512MiB")
        away.kill()
        topics = ["%d/%s" % (n, "x" * 60000) for n in range(600)]
        clear(stays, *topics[:500])
        world.run(4 * MINUTE)
        assert warning not in stays.log()
        clear(stays, *topics[500:])
        world.run(4 * MINUTE)
        assert stays.log().count(warning) == 1, stays.log()


# ---- memory after a peak

def start_without_limit(world):
    if is_sanitized():
        skip("sanitizers, which use much of the resident memory")
    node = world.add_node(lambda node: node.settings.update(plugins=[]), workers=1, has_disk=False)
    await_ready(world)
    node.reload(memory_limit=0)
    return node


def check_that_a_peak_is_returned(n_lasting, n_brief):
    with World(SEED) as world:
        node = start_without_limit(world)
        publish_all(node, [("lasting/%d" % n, PICTURE) for n in range(n_lasting)], retain=True)
        world.run(2 * MINUTE)
        base = read_proc(node, "status", "VmRSS")
        topics = ["state/%d" % n for n in range(n_brief)]
        publish_all(node, [(topic, PICTURE) for topic in topics + ["the end of the heap"]], retain=True)
        peak = read_proc(node, "status", "VmRSS") - base
        publish_all(node, [(topic, b"") for topic in topics], retain=True)
        world.run(2 * MINUTE)
        left = read_proc(node, "status", "VmRSS") - base
        figure("%d of %d KiB stay" % (left, peak))
        assert left < peak / 4, (left, peak)


@test
@within(600)
def the_memory_of_a_peak_is_returned_without_a_limit():
    check_that_a_peak_is_returned(1, 400)


@test
@within(600)
def the_memory_of_a_small_peak_is_returned_too():
    check_that_a_peak_is_returned(400, 60)


@test
@within(600)
def the_output_buffers_of_a_peak_are_returned():
    with World(SEED) as world:
        node = start_without_limit(world)
        readers = [Device(node, "reader%d" % n).wait().subscribe("news").wait() for n in range(30)]
        publisher = Device(node, "publisher").wait()
        world.run(2 * MINUTE)
        base = read_proc(node, "status", "RssAnon")
        publisher.connection.write(p.publish(5, "news", bytes(500), 0) * 120)
        assert world.run_until(lambda: all(len(reader.received) == 120 for reader in readers), MINUTE)
        peak = read_proc(node, "status", "RssAnon") - base
        world.run(3 * MINUTE)
        left = read_proc(node, "status", "RssAnon") - base
        figure("%d of %d KiB stay" % (left, peak))
        assert peak > 1000 and left < peak / 4, (left, peak)


run()
