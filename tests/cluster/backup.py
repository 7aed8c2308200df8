#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""backup.py - the backup of a cluster, and its restore into another one"""
import contextlib
import json
import os
import subprocess
import tempfile

from lib import backups, packet as p
from lib.backups import persistent, session, summary
from lib.cluster import all_retained, await_mesh, retained
from lib.control import Overheard, ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.pair import Secured
from lib.stalls import routed
from lib.tap import run, test, within
from lib.wait import wait_until

BALLAST = b"ballast!" * 12000


def cluster_with_users(n, **settings):
    cluster = Secured(secured=True, n=n, claim_timeout="60s", settings=dict(settings, limits=backups.LIMITS))
    for node in cluster.nodes:
        backups.with_users(node)
    return cluster


def away(node, client_id, *payloads):
    client = persistent(node, client_id)
    client.subscribed("to/" + client_id, qos=1)
    client.disconnect()
    publisher = node.client("")
    for payload in payloads:
        publisher.published("to/" + client_id, payload, 1)


def move(client_id, node):
    """The client acknowledges nothing, so its messages stay."""
    persistent(node, client_id, 1).drop()
    wait_until(lambda: (session(node, client_id) or {}).get("node") == node.name, 20)


@contextlib.contextmanager
def paused_at_node2(cluster, path):
    """A backup that has read node1 and not node3, and waits for its pipe until the context ends."""
    away(cluster[2], "heavy", *[BALLAST] * 4)
    with start_vibemqctl(cluster[1], "backup", "-", stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        content = b""
        while b"ballast!" not in content:
            more = process.stdout.buffer.read1()
            assert more, process.stderr.read()
            content += more
        yield process
        backups.write(*os.path.split(path), content + process.stdout.buffer.read())
        process.said = process.stderr.read()


@test
@within(120)
def a_cluster_is_destroyed_and_restored_into_one_of_another_size(path):
    counts = backups.COUNTS | backups.USER_COUNTS
    with cluster_with_users(3) as old:
        backups.fill_users(old[3])
        backups.check_users(old.nodes)
        backups.fill(old.nodes)
        assert summary(old[2], "backup", path).items() >= counts.items()
    with cluster_with_users(2, workers=3) as new:
        assert summary(new[1], "restore", path).items() >= counts.items()
        assert {line["node"] for line in ask(new[1], "clients")} == {"node1", "node2"}
        backups.check(new.nodes)
        backups.check_users(new.nodes)
        vibemqctl(new[2], "retained", "kept/1", "--clear")
        wait_until(lambda: retained(new[1], "kept/1") is None)
        vibemqctl(new[1], "restore", path, "--only", "retained")
        assert all(all_retained(node, "kept/#") == backups.RETAINED for node in new.nodes)


@test
@within(120)
def a_rollout_is_saved_once_for_each_node_and_shared_in_a_cluster_of_any_size(path):
    with Secured(secured=True, settings={"workers": 2}) as old:
        names = backups.roll_out(old.nodes, 8)
        assert summary(old[2], "backup", path)["queued"] == 5 * len(names)
    assert backups.read(path).count(backups.FIRMWARE) == 3
    for n in 2, 4:
        with Secured(secured=True, n=n, claim_timeout="60s", settings={"workers": 3}) as new:
            vibemqctl(new[1], "restore", path)
            assert {line["node"] for line in ask(new[1], "clients")} == {node.name for node in new.nodes}
            assert all(1 <= backups.count_firmware(node) <= 3 for node in new.nodes)
            backups.check_rollout(new[2], names)


@test
@within(120)
def sessions_that_move_during_a_rollout_keep_its_messages(path):
    with Secured(secured=True, claim_timeout="60s") as cluster:
        names = backups.roll_out(cluster.nodes, 4)
        with paused_at_node2(cluster, path) as process:
            for name in names[:2]:
                move(name, cluster[3])
            for name in names[-3:]:
                move(name, cluster[1])
        assert process.returncode == 0, process.said
    with with_control(Daemon()) as broker:
        assert summary(broker, "restore", path)["sessions"] == len(names) + 1
        backups.check_rollout(broker, names)


@test
@within(120)
def sessions_that_move_meanwhile_are_saved_once(path):
    with Secured(secured=True, claim_timeout="60s") as cluster:
        for name, i in (("ahead", 1), ("behind", 3), ("twice", 3), ("ends", 3)):
            away(cluster[i], name, name.encode())
        with paused_at_node2(cluster, path) as process:
            for name, i in (("ahead", 3), ("behind", 1), ("twice", 1), ("twice", 3), ("ends", 1)):
                move(name, cluster[i])
            vibemqctl(cluster[1], "kick", "ends", "--end-session")
        assert process.returncode == 0, process.said
    with with_control(Daemon()) as broker:
        line = summary(broker, "restore", path)
        assert (line["sessions"], line["queued"]) == (4, 7), line
        for name in ("ahead", "behind", "twice"):
            assert [one.payload for one in backups.take_all(persistent(broker, name, 1), 1)] == [name.encode()]


@test
@within(120)
def more_moves_than_the_limit_make_the_backup_fail_and_are_counted(path):
    settings = {"workers": 1, "limits": {"max_backup_moves": 1}}
    with Secured(secured=True, claim_timeout="60s", settings=settings) as cluster:
        for name in "a", "b":
            away(cluster[1], name)
        with paused_at_node2(cluster, path) as process:
            for name in "a", "b":
                move(name, cluster[3])
        assert process.returncode == 1 and "limits.max_backup_moves" in process.said, process.said
        assert ask(cluster[3], "counters", node="node3", counter="vibemq_backup_moves_exceeded_total")[0]["value"] == 1
        assert cluster[3].logged("raise limits.max_backup_moves")
        assert summary(cluster[1], "backup", path)["sessions"] == 3


def count_polls(commands):
    """How often a backup has asked about the links since it began."""
    return commands[commands.index("backup-watch"):].count("peers") if "backup-watch" in commands else 0


@test
@within(120)
def messages_on_their_way_between_nodes_are_saved(path):
    """The link from node3 to node2 stands still until the backup has ended, or has asked twice how far it has got."""
    with Secured(secured=True, behind_proxy=(2,), copy=False) as cluster, Overheard(cluster[1]) as overheard:
        away(cluster[2], "c")
        publisher, reader = cluster[3].client(""), cluster[2].client("")
        routed(cluster, publisher, "to/c")
        reader.subscribed("large")
        routed(cluster, publisher, "large", bytes(500000))      # It tells that link from the others.
        reader.receive(30)
        link = max(cluster.proxies[2].connections, key=lambda one: one.taken)
        link.stop()
        for id in [publisher.publish("to/c", b"x" * 5000, 1) for _ in range(50)]:
            publisher.expect_ack(p.PUBACK, id)
        with start_vibemqctl(overheard, "--json", "backup", path, stdout=subprocess.PIPE) as process:
            try:
                wait_until(lambda: process.poll() is not None or count_polls(overheard.commands) >= 2, 60)
            finally:
                link.go_on()
            line = json.loads(process.stdout.read())
        assert line["queued"] == 51, line
        assert sum(one["acknowledged"] for one in ask(cluster[3], "peers", node="node3")
                   if one["peer"] == "node2") >= 51


@test
@within(120)
def the_queues_that_nodes_have_for_one_group_are_all_saved(path):
    with Secured(secured=True, n=2) as cluster:
        for node in cluster.nodes:
            member = persistent(node, "member at " + node.name)
            member.subscribed("$share/g/jobs", qos=1)
            member.disconnect()
            wait_until(lambda: not session(node, "member at " + node.name)["connected"], 20)
        for node in cluster.nodes:
            node.client("").published("jobs", node.name.encode(), 1)
        assert summary(cluster[1], "backup", path)["queued"] == 2


@test
@within(120)
def a_node_that_joins_meanwhile_makes_the_backup_fail(path):
    """Sessions may have moved there unnoticed."""
    with Secured(secured=True) as cluster:
        cluster[3].stop()
        wait_until(lambda: [line["peer"] for line in ask(cluster[1], "peers", node="node1")] == ["node2"], 60)
        with paused_at_node2(cluster, path) as process:
            cluster[3].start()
            await_mesh(cluster.nodes)
        assert process.returncode == 1 and "a node has joined or left" in process.said, process.said


@test
@within(120)
def a_node_that_fails_meanwhile_makes_the_backup_fail(path):
    with Secured(secured=True) as cluster:
        wait_until(lambda: any(line.get("survives") for line in ask(cluster[1], "cluster")), 60)
        away(cluster[3], "orphan")
        with paused_at_node2(cluster, path) as process:
            cluster[3].kill()
        assert process.returncode == 1 and "no backup was made" in process.said and "node3" in process.said
        assert "cut off" in vibemqctl(cluster[1], "restore", path, "--check", status=1)
        assert backups.last_time(cluster[1]) == 0
        wait_until(lambda: sorted(line.get("state", "") for line in ask(cluster[1], "peers"))
                   == ["connected"] * 2 + ["dead; failed over"] * 2, 60)
        assert summary(cluster[1], "backup", path)["sessions"] == 2     # after the failover


@test
@within(120)
def a_node_that_cannot_be_asked_is_left_out_only_on_request(path):
    with Secured(secured=False, n=2) as cluster:
        away(cluster[1], "here")
        away(cluster[2], "there")
        error = vibemqctl(cluster[1], "backup", path, status=1)
        assert "node2: commands need an encrypted link" in error, error
        assert not os.listdir(os.path.dirname(path))
        assert summary(cluster[1], "-n", "node1", "backup", path)["sessions"] == 1
        cluster[2].kill()
        wait_until(lambda: ask(cluster[1], "peers", node="node1")[0]["state"] == "dead", 60)
        assert "node2: this node does not answer" in vibemqctl(cluster[1], "backup", path, status=1)
        assert "node2: this node does not answer" in vibemqctl(cluster[1], "restore", path, "--merge", status=1)
        assert summary(cluster[1], "backup", path, "--without", "node2")["sessions"] == 1
        error = vibemqctl(cluster[1], "backup", path, "--without", "node2", "--without", "typo", status=1)
        assert 'no node "typo"' in error, error


@contextlib.contextmanager
def a_path(_):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        yield os.path.join(folder, "backup")


@test
@within(120)
def all_nodes_know_the_time_of_a_backup_that_has_them_all(path):
    with Secured(secured=True) as cluster:
        summary(cluster[1], "backup", path, "--without", "node2")
        summary(cluster[1], "-n", "node1", "backup", path)
        assert [backups.last_time(node) for node in cluster.nodes] == [0, 0, 0]
        summary(cluster[2], "backup", path)
        ended = backups.last_time(cluster[2])
        assert ended > 0
        cluster[2].stop()
        cluster[2].start()
        wait_until(lambda: all(backups.last_time(node) == ended for node in cluster.nodes), 60)


@test
@within(120)
def the_node_of_the_operator_audits_a_backup_and_a_restore_once(path):
    with cluster_with_users(2) as cluster:
        away(cluster[2], "c", b"x")
        vibemqctl(cluster[1], "backup", path, "--node", "node2")
        vibemqctl(cluster[2], "restore", path, "--merge")
        for node, name in (cluster[1], "backup"), (cluster[2], "restore"):
            assert backups.audited(node) == ([name + ": asked", name + ": done"], ["backup: done", "restore: done"])


run(given=a_path)
