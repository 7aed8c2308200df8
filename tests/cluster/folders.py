#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""folders.py - the folder of a member is damaged, incomplete, old, of a later version, or under another name"""
import glob
import os
import shutil
import socket
import struct
from unittest import mock

from lib.cluster import await_hold, await_map, await_whole, start_together
from lib.daemon import BUILD, need_clock_set_back
from lib.dead_nodes import Nodes, await_no_remains, find_session, leave_session, publish, replica_of, take
from lib.tap import diagnose, run, test, within


def paths(node, pattern):
    found = sorted(glob.glob(os.path.join(node.folder, pattern)))
    assert found, (pattern, os.listdir(node.folder))
    return found


def remove(node, pattern):
    for path in paths(node, pattern):
        (shutil.rmtree if os.path.isdir(path) else os.unlink)(path)


def overwrite(node, pattern, text):
    """Damages the files where they have this text."""
    n = 0
    for path in paths(node, pattern):
        with open(path, "r+b") as file:
            content = file.read()
            n += content.count(text)
            file.seek(0)
            file.write(content.replace(text, b"?" * len(text)))
    assert n > 0, (pattern, text)


def destroy_state(node):
    """The node cannot know what it has promised, so it starts only when the operator has done what it says."""
    overwrite(node, "cluster/state.?", b"node1")
    assert node.spawn().wait_exit() != 0 and node.logged("If you move that folder away"), node.log()
    remove(node, "cluster")


def survive(nodes, *damages):
    """Each is a function and its arguments. It hits a node that has a replica, while all nodes are down."""
    for damage, *arguments in damages:
        diagnose("%s %s" % (damage.__name__, arguments))
        await_whole(nodes.nodes)
        for node in nodes.nodes:
            node.client("of " + node.name).disconnect()     # ends the session of the last round
            leave_session(node, "of " + node.name, qos=2)
        for node in nodes.nodes:
            publish(node, b"from " + node.name.encode())
        victim = nodes.named(min(await_map(nodes[1], lambda map: map.replicas("node1"))))
        nodes.crash(*nodes.nodes)
        damage(victim, *arguments)
        for node in nodes.nodes:
            node.options["takeover_after"] = "8s"       # nobody has seen the end of the victim's process
        start_together(*nodes.nodes)
        await_whole(nodes.nodes)
        for node in nodes.nodes:
            take(find_session(victim, "of " + node.name), b"from node1", b"from node2", b"from node3")


@test
@within(300)
def nothing_is_lost_with_the_state_of_a_node(nodes):
    survive(nodes, (overwrite, "cluster/state.0", b"node1"), (destroy_state,))


@test
@within(300)
def nothing_is_lost_with_a_replica(nodes):
    survive(nodes, (overwrite, "replica-*/*.wal", b"of node1"), (remove, "replica-*"))


@test
@within(300)
def nothing_is_lost_with_the_journal_of_a_node(nodes):
    survive(nodes, (overwrite, "*.wal", b"of node"), (remove, "*.wal"))


@test
@within(300)
def damage_to_a_journal_that_was_replaced_since_counts_no_more(nodes):
    survive(nodes, (overwrite, "*.wal", b"of node"))
    nodes.crash(*nodes.nodes)
    start_together(*nodes.nodes)
    for node in nodes.nodes:
        assert not node.logged("new disk"), node.log()


HAS_MORE = "has more of the journal of node1 than this node"


def copy_folder(nodes, to):
    """The copy of node1's folder has the first of two messages that are acknowledged."""
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes[1].freeze()
    shutil.copytree(nodes[1].folder, to)
    nodes[1].thaw()
    publish(nodes[1], b"2")


@test
@within(180)
def nothing_is_lost_with_a_folder_that_is_restored_from_a_backup(nodes):
    backup = nodes[1].folder + ".backup"
    copy_folder(nodes, backup)
    nodes.crash(*nodes.nodes)
    shutil.rmtree(nodes[1].folder)
    os.rename(backup, nodes[1].folder)
    start_together(*nodes.nodes)
    take(find_session(nodes[1], "c"), b"1", b"2")
    assert nodes[1].logged(HAS_MORE), nodes[1].log()
    await_no_remains(nodes.nodes)


@test
@within(180)
def nothing_is_lost_if_a_copy_of_its_folder_starts_while_a_member_stands_still(nodes):
    clone = nodes.add(node_id="node1", seeds=[2, 3])
    copy_folder(nodes, clone.folder)
    nodes[1].freeze()
    clone.start()
    take(find_session(nodes[2], "c"), b"1", b"2")
    assert clone.logged(HAS_MORE) and clone.logged("a folder of its own"), clone.log()
    nodes[1].thaw()
    await_hold(nodes[1], "name_in_use")
    publish(nodes[2], b"3")
    take(find_session(nodes[3], "c"), b"3")


@test
@within(240)
def a_crash_while_a_new_journal_replaces_the_former_one_makes_no_new_disk(nodes):
    """The former one stays in the map, as it waits for a node that stands still. There is no room to keep it."""
    need_clock_set_back()
    nodes.crash(*nodes.nodes)
    nodes.add()
    nodes.add()
    for node in nodes.nodes:
        node.options["takeover_after"] = "200s"
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)
    leave_session(nodes[1], "c", qos=2)
    former = await_map(nodes[1], lambda map: map.journal("node1"))["journal"]
    still, other = nodes.without(nodes[1], replica_of(nodes, nodes[1]))[:2]
    still.freeze()
    nodes.crash(nodes[1])
    await_map(other, lambda map: "node1" not in (map.journal("node1", "draining") or {"copies": "node1"})["copies"])
    with mock.patch.dict(os.environ, VMQ_NO_FOLDER="replica-" + former,
                         LD_PRELOAD=os.path.join(BUILD, "tests", "fake", ".libs", "dying_disk.so")):
        nodes[1].spawn()
    nodes[1].wait_exit(60)
    still.thaw()
    nodes[1].start()
    assert not nodes[1].logged("new disk"), nodes[1].log()
    find_session(nodes[1], "c")


@test
@within(180)
def folders_that_have_everything_keep_their_journals_when_all_nodes_start_again(nodes):
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    before = {one["journal"] for one in nodes[1].map().journals}
    for node in nodes.nodes:
        node.await_idle()
    nodes.crash(*nodes.nodes)
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)
    assert {one["journal"] for one in nodes[1].map().journals} == before, nodes[1].log()
    take(find_session(nodes[1], "c"), b"1")


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def set_format(node, magic):
    """See plugins/persist/catalog.h."""
    for path in paths(node, "cluster/state.?"):
        with open(path, "r+b") as file:
            content = file.read()
            size, = struct.unpack_from("<Q", content, 8)
            file.seek(0)
            file.write(magic + struct.pack("<I", crc32c(magic + content[8:size])))


@test
@within(120)
def a_state_of_a_later_version_is_refused_and_stays_as_it_is(nodes):
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes.crash(*nodes.nodes)
    set_format(nodes[1], b"VMC2")
    assert nodes[1].spawn().wait_exit() != 0 and nodes[1].logged("later version"), nodes[1].log()
    set_format(nodes[1], b"VMC1")
    start_together(*nodes.nodes)
    take(find_session(nodes[1], "c"), b"1")
    assert not nodes[1].logged("new disk") and not glob.glob(nodes[1].folder + "/aside-*"), nodes[1].log()


@test
@within(120)
def a_folder_continues_under_a_new_host_name(nodes):
    """As in a container that was made again: without node_id, the name of a node is that of its host."""
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    nodes.crash(*nodes.nodes)
    del nodes[1].options["node_id"]
    nodes[1].name = socket.gethostname()
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)
    assert set(nodes[2].map().members) == {node.name for node in nodes.nodes}, nodes[2].map().lines
    publish(nodes[2], b"2")
    take(find_session(nodes[3], "c"), b"1", b"2")


@test
@within(120)
def a_node_may_take_another_name_only_after_it_has_left(nodes):
    leave_session(nodes[3], "c", qos=2)
    nodes.crash(nodes[3])
    nodes[3].options["node_id"] = "renamed"
    assert nodes[3].spawn().wait_exit() != 0 and nodes[3].logged("this folder belongs to node node3"), nodes[3].log()
    nodes[3].options["node_id"] = "node3"
    nodes[3].start()
    await_whole(nodes.nodes)
    publish(nodes[1], b"1")
    nodes[3].stop()
    assert nodes[3].logged("holds no more data"), nodes[3].log()
    nodes[3].options["node_id"] = nodes[3].name = "renamed"
    nodes[3].start()
    await_whole(nodes.nodes)
    assert set(nodes[1].map().members) == {"node1", "node2", "renamed"}, nodes[1].map().lines
    take(find_session(nodes[3], "c"), b"1")


run(given=lambda _: Nodes(on_disk=True))
