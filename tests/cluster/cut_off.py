#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cut_off.py - a node that is cut off from the others, while its journal fails over

In a network namespace of its own, the system drops what the node sends: it runs as another user.
"""
import functools
import os
import shutil
import subprocess

from lib import cluster, dns, packet as p
from lib.daemon import BUILD, die_with_parent
from lib.dead_nodes import Nodes, find_session, leave_session, publish, take
from lib.machine import need_namespaces
from lib.tap import config, run, skip, test, within
from lib.wait import wait_until

USER = 1001
TSAN_OPTIONS = os.environ.get("TSAN_OPTIONS", "")
OPEN_FOLDER = "/var/local"      # every system has it, and the tests need nothing there


def is_root():
    """Not only in a namespace of users."""
    with open("/proc/self/uid_map", encoding="ascii") as file:
        return os.geteuid() == 0 and int(file.read().split()[2]) > USER


def ip(*words):
    subprocess.run(["ip", *words], check=True)


def become_user(user=USER):
    os.setgroups([])
    os.setresgid(user, user, user)
    os.setresuid(user, user, user)
    die_with_parent()


def run_as_user(node, user=USER):
    for path in (node.dir, node.options["secret_file"]):
        os.chown(path, user, user)
    spawn = node.spawn
    node.spawn = lambda: spawn(prepare=functools.partial(become_user, user))


def reach_build_tree(node):
    """A folder above the build tree may be closed to other users. The mount ends with the test's namespace."""
    if not os.path.samefile(BUILD, OPEN_FOLDER):
        subprocess.run(["mount", "--bind", BUILD, OPEN_FOLDER], check=True)
    node.binary, node.plugin_dir = OPEN_FOLDER + "/vibemqd", OPEN_FOLDER + "/.libs"
    os.chmod(node.dir, 0o755)
    suppressions = shutil.copy(os.path.join(os.environ["VMQ_TOP_SRCDIR"], "tests", "tsan.supp"), node.dir)
    os.environ["TSAN_OPTIONS"] = TSAN_OPTIONS + " suppressions=" + suppressions


def can_cut_off(node):
    """Whether the system has rules for users, and that user can reach the program."""
    try:
        ip("link", "set", "lo", "up")
        ip("rule", "add", "pref", "1", "uidrange", "%d-%d" % (USER, USER), "blackhole")
        ip("rule", "del", "pref", "1")
        subprocess.run([node.binary, "--version"], preexec_fn=become_user, check=True, stdout=subprocess.DEVNULL)
    except (OSError, subprocess.SubprocessError):
        return False
    return True


def for_test(one):
    need_namespaces()
    if not is_root():
        skip("only root can run a node as another user in a network namespace")
    nodes = Nodes(**{"on_disk": True, "takeover_after": "6s", "first": {"takeover_after": "6s"}, **one.config})
    reach_build_tree(nodes[1])
    if not can_cut_off(nodes[1]):
        skip("this system cannot drop what another user sends, or that user cannot read the build tree")
    run_as_user(nodes[1])
    reach_build_tree(nodes[2])
    run_as_user(nodes[2], USER + 1)
    return nodes


def cut_off(address):
    ip("rule", "add", "pref", "1", "uidrange", "%d-%d" % (USER, USER), "blackhole")
    ip("rule", "add", "pref", "2", "to", address, "blackhole")


def heal():
    ip("rule", "del", "pref", "1")
    ip("rule", "del", "pref", "2")


def fail_over(nodes, is_killed):
    """Node1 has a session and is cut off. Its journal fails over, and more messages come for the session."""
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], b"1")
    cut_off(cluster.address(1))
    if is_killed:
        nodes[1].kill()
    else:
        cluster.await_hold(nodes[1], "fenced")
    cluster.await_map(nodes[2], lambda map: map.is_served_by(nodes.without(nodes[1])))
    publish(nodes[2], b"2")


def take_messages(nodes):
    cluster.await_whole(nodes.nodes)
    take(find_session(nodes[1].await_ready(), "c"), b"1", b"2")


@test
@within(180)
def it_is_fenced_and_what_others_have_done_for_it_is_not_lost(nodes):
    try:
        fail_over(nodes, is_killed=False)
    finally:
        heal()
    take_messages(nodes)


@test
@within(180)
def it_serves_nobody_if_it_is_started_while_it_is_cut_off(nodes):
    try:
        fail_over(nodes, is_killed=True)
        cluster.await_hold(nodes[1].spawn(), "map")
        assert not nodes[1].logged("listening on"), nodes[1].log()
    finally:
        heal()
    take_messages(nodes)


@test
@within(120)
@config(takeover_after="1h")        # of the others
def a_node_that_hears_the_others_and_is_not_heard_is_fenced_too(nodes):
    leave_session(nodes[1], "c", qos=2)
    writer = nodes[1].client("")
    ip("rule", "add", "pref", "1", "uidrange", "%d-%d" % (USER, USER), "blackhole")
    try:
        writer.publish("a", b"1", 2)
        cluster.await_hold(nodes[1], "fenced")
    finally:
        ip("rule", "del", "pref", "1")
    writer.expect(p.PUBREC, 60, reason=0)
    take(find_session(nodes[2], "c"), b"1")


@test
@within(180)
def of_two_members_that_do_not_reach_each_other_one_gives_way(nodes):
    for node in nodes[1], nodes[2]:
        leave_session(node, node.name, qos=2)
    publish(nodes[3], b"1")
    for i, user in ((1, USER + 1), (2, USER)):
        ip("rule", "add", "pref", str(i), "uidrange", "%d-%d" % (user, user), "to", cluster.address(i), "blackhole")
    try:
        wait_until(lambda: any(nodes[i].status().get("hold") == "cut" for i in (1, 2)), 60, nodes[1].log)
        publish(nodes[3], b"2")
        for name in ("node1", "node2"):
            take(find_session(nodes[3], name), b"1", b"2")
        cluster.await_map(nodes[3], lambda map: "has no journal" in map.summary["verdict"])
    finally:
        heal()
    cluster.await_whole(nodes.nodes)


dns.in_namespace()
if dns.is_in_namespace() and is_root():     # rules of the tests come before that for addresses of this machine
    ip("link", "set", "lo", "up")
    ip("rule", "add", "pref", "100", "lookup", "local")
    ip("rule", "del", "pref", "0")
run(given=for_test)
