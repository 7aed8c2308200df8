#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""damaged_copies.py - one copy of a journal is damaged or short, while the other one is away or has retired"""
import json
import pathlib
import shutil

from lib.cluster import await_map, await_whole, gossip_address, start_together
from lib.control import ask, vibemqctl
from lib.daemon import Daemon
from lib.dead_nodes import Nodes, await_known, await_no_remains, find_session, leave_session, publish, replica_of, take
from lib.journal import run_program
from lib.tap import run, test, within
from lib.verdicts import DEGRADED, HEALTHY, await_output
from lib.wait import wait_until

MESSAGES = FIRST, SECOND, THIRD = b"first message", b"second message", b"third message"


def files(node, pattern):
    return list(pathlib.Path(node.folder).glob(pattern))


def damage(node, pattern, text):
    hit = [path for path in files(node, pattern) if text in path.read_bytes()]
    assert hit, (pattern, text)
    for path in hit:
        with open(path, "r+b") as file:
            file.seek(file.read().rindex(text))
            file.write(b"?")


def fill_queue(nodes):
    """Returns the node with the queue, the one with its replica, and the third one."""
    await_whole(nodes.nodes)
    leave_session(nodes[1], "c", qos=2)
    publish(nodes[1], *MESSAGES)
    holder = replica_of(nodes, nodes[1])
    return nodes[1], holder, nodes.without(nodes[1], holder)[0]


def await_healthy(nodes):
    for node in nodes.nodes:
        await_output(node, "health", "healthy", HEALTHY)


def forget_state(node):
    shutil.rmtree(node.folder + "/cluster")


def return_after_failover(nodes, harm):
    writer, holder, third = fill_queue(nodes)
    nodes.crash(writer)
    client = find_session(third, "c")
    take(client, *MESSAGES)
    client.disconnect()
    await_map(third, lambda map: map.is_served_by([holder, third]))
    harm(writer)
    writer.start()
    await_whole(nodes.nodes)
    publish(third, b"new")
    take(find_session(writer, "c"), b"new")
    assert writer.logged("has retired the journal on this disk"), writer.log()
    await_healthy(nodes)


@test
@within(180)
def a_retired_journal_with_a_flipped_bit_does_not_return(nodes):
    return_after_failover(nodes, lambda node: damage(node, "*.wal", SECOND))


@test
@within(180)
def a_retired_journal_does_not_return_without_the_state_of_its_node(nodes):
    return_after_failover(nodes, forget_state)


@test
@within(180)
def journals_enter_a_new_cluster_if_all_nodes_have_lost_their_state(nodes):
    for node in nodes.nodes:
        leave_session(node, "of " + node.name, qos=2)
    nodes.crash(*nodes.nodes)
    for node in nodes.nodes:
        forget_state(node)
    start_together(*nodes.nodes)
    for node in nodes.nodes:
        find_session(node, "of " + node.name)


def fail_over_to_damaged_replica(nodes):
    writer, holder, third = fill_queue(nodes)
    damage(holder, "replica-*/*.wal", SECOND)
    nodes.crash(writer)
    await_output(holder, "health", r"wait for a whole copy on node1.*replica-.*\.wal", DEGRADED)
    await_output(third, "health", "wait for a whole copy on node1, because " + holder.name, DEGRADED)
    return writer, holder, third


@test
@within(180)
def a_damaged_replica_gives_way_when_its_writer_returns(nodes):
    writer, _, third = fail_over_to_damaged_replica(nodes)
    writer.start()
    take(find_session(third, "c"), *MESSAGES)
    await_no_remains(nodes.nodes)
    await_healthy(nodes)


@test
@within(180)
def the_rest_of_a_damaged_replica_is_used_when_its_writer_is_given_up_also_after_a_restart(nodes):
    _, holder, third = fail_over_to_damaged_replica(nodes)
    nodes.crash(holder)
    holder.start()
    await_map(third, lambda map: map.members["node1"]["state"] == "dead")
    vibemqctl(third, "cluster", "remove", "node1", "--force")
    take(find_session(third, "c"), FIRST, THIRD)
    await_output(holder, "health", "failed over from a damaged replica", DEGRADED)


def start_with_one_late(nodes, late):
    early = nodes.without(late)
    for node in early:
        node.options["takeover_after"] = "4s"
    start_together(*early)
    await_map(early[0], lambda map: map.is_served_by(early))
    late.start()
    await_whole(nodes.nodes)


def back_up(node):
    node.freeze()
    shutil.copytree(node.folder, node.folder + ".old")
    node.thaw()


def roll_back(node):
    shutil.rmtree(node.folder)
    shutil.move(node.folder + ".old", node.folder)


def lose_end(nodes, short, late):
    back_up(short)
    publish(nodes[1], b"surplus", b"more")
    nodes.crash(*nodes.nodes)
    roll_back(short)
    start_with_one_late(nodes, late)
    for node in nodes.nodes:
        await_output(node, "health", "are lost.* while %s was away.*a faulty disk" % late.name, DEGRADED)
    await_aside(late, b"surplus")
    take(find_session(late, "c"), *MESSAGES)


@test
@within(180)
def a_longer_replica_that_comes_late_is_set_aside_and_reported(nodes):
    writer, holder, _ = fill_queue(nodes)
    lose_end(nodes, short=writer, late=holder)


@test
@within(180)
def a_longer_journal_that_comes_late_is_set_aside_and_reported(nodes):
    writer, holder, _ = fill_queue(nodes)
    lose_end(nodes, short=holder, late=writer)


def set_harmless_surplus_aside(nodes):
    writer, holder, third = fill_queue(nodes)
    client = writer.client("")
    holder.freeze()
    third.freeze()
    for i, payload in enumerate((b"unconfirmed 1", b"unconfirmed 2", b"unconfirmed 3")):
        client.publish("a", payload, 1, id=i + 1)
        wait_until(lambda: any(payload in path.read_bytes() for path in files(writer, "*.wal")), 30, writer.log)
    nodes.crash(*nodes.nodes)
    start_with_one_late(nodes, writer)
    wait_until(lambda: files(writer, "aside-*/*.wal"), 30, writer.log)
    return writer, holder, third


@test
@within(180)
def a_surplus_that_was_never_acknowledged_raises_no_alarm(nodes):
    writer, _, _ = set_harmless_surplus_aside(nodes)
    await_healthy(nodes)
    assert not writer.logged("messages.* lost"), writer.log()
    take(find_session(writer, "c"), *MESSAGES)


def await_advice(asked, holder, health="healthy", **how):
    """Waits until this verdict names just the folders that the holder has. Returns whether one is deletable."""
    def look():
        verdict, *rest = ask(asked, "health", **how)
        lines = [line for line in rest if line.get("holder") == holder.name]
        sizes = {str(path): sum(file.stat().st_size for file in path.iterdir()) for path in files(holder, "aside-*")}
        return verdict["health"] == health and {line["folder"]: line["size_bytes"] for line in lines} == sizes and lines
    return any(line["deletable"] for line in wait_until(look, 90, lambda: ask(asked, "health"))[0])


def await_deletable(asked, holder):
    await_output(asked, "health", holder.name + r" keeps .*B in /.*/aside-.*you can delete it", HEALTHY)


def start_again(nodes, meanwhile=lambda: None):
    stop_all(nodes, last=nodes[1])
    meanwhile()
    for node in nodes.nodes:
        node.options["takeover_after"] = "1h"
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)


def make_folder(node, name):
    path = pathlib.Path(node.folder, name)
    path.mkdir()
    (path / "file").write_bytes(bytes(1000))
    return path


@test
@within(400)
def folders_are_deletable_only_while_all_are_harmless_and_all_nodes_answer(nodes):
    writer, holder, third = set_harmless_surplus_aside(nodes)
    await_deletable(third, writer)
    start_again(nodes, lambda: make_folder(writer, "aside-segments"))
    await_deletable(third, writer)
    assert not await_advice(third, writer, node=writer.name)
    for node, name in (writer, "aside-20260101T000000Z-00000000000000ab-1"), (holder, "aside-segments"):
        unknown = make_folder(node, name)
        assert not await_advice(third, node)
        shutil.rmtree(unknown)
        await_deletable(third, writer)
    nodes.crash(holder)
    assert not await_advice(third, writer, "degraded")


@test
@within(300)
def no_folder_is_deletable_after_an_expired_report_of_another_node(nodes):
    writer, _, third = set_harmless_surplus_aside(nodes)
    await_deletable(writer, writer)
    start_again(nodes, lambda: pathlib.Path(third.folder, "damage").write_text("[old]\nreason=lost\ntime_ms=1\n"))
    assert not await_advice(writer, writer)


@test
@within(300)
def no_folder_is_deletable_after_a_confirmed_loss_and_a_restart(nodes):
    writer, holder, third = fill_queue(nodes)
    lose_end(nodes, short=writer, late=holder)
    assert not await_advice(third, holder, "degraded")
    start_again(nodes)
    vibemqctl(third, "confirm-damage")
    assert not await_advice(third, holder)
    start_again(nodes)
    assert not await_advice(third, holder)


@test
@within(300)
def no_folder_is_deletable_after_a_forced_removal(nodes):
    """That loss is in the log and the timeline, but never in the verdict."""
    writer, holder, third = set_harmless_surplus_aside(nodes)
    await_deletable(writer, writer)
    for node in nodes.nodes:
        node.options["takeover"] = False
    start_again(nodes)
    await_map(writer, lambda map: not map.replicas(third.name))
    nodes.crash(third)
    await_map(writer, lambda map: map.members[third.name]["state"] == "dead")
    vibemqctl(writer, "cluster", "remove", third.name, "--force")
    await_whole([writer, holder])
    assert not await_advice(writer, writer)


def run_alone(node):
    with Daemon({"plugins": node.settings["plugins"][1:]}) as alone:
        leave_session(alone, "lonely", qos=2)
        publish(alone, b"written alone")


def compact_alone(node):
    """Runs a broker without the cluster on the node's journal, until that has been compacted."""
    persist = dict(node.settings["plugins"][1], clean_after="64KiB")
    with Daemon({"plugins": [persist], "log": {"level": "debug"}}) as alone:
        client = alone.client("")

        def is_compacted():
            client.published("filler", bytes(300000), 1, retain=True)      # more than a file of the journal
            return alone.log().count("persist: cleaned") > 1    # the first may have begun in an earlier run
        wait_until(is_compacted, 60, alone.brief_log)
    assert "cluster/self" not in list_sinks(node), list_sinks(node)


def list_sinks(node):
    records = map(json.loads, run_program("dump", node.folder).splitlines())
    return [one["client_id"] for one in records if one["type"] == "session" and "sink" in one.get("flags", ())]


def run_alone_and_return(nodes, node, harm=lambda node: None, then=lambda node: None):
    others = nodes.without(node)
    client = find_session(others[0], "c")
    take(client, *MESSAGES)
    client.disconnect()
    await_map(others[0], lambda map: map.is_served_by(others))
    harm(node)
    run_alone(node)
    then(node)
    node.start()
    await_whole(nodes.nodes)
    publish(others[0], b"new")
    take(find_session(node, "c"), b"new")


def await_aside(node, text):
    wait_until(lambda: any(text in path.read_bytes() for path in files(node, "aside-*/*.wal")), 30, node.log)


def leave_and_run_alone(nodes, *harm, **how):
    writer, _, third = fill_queue(nodes)
    writer.stop()
    run_alone_and_return(nodes, writer, *harm, **how)
    take(find_session(third, "lonely"), b"written alone", b"new")
    await_healthy(nodes)


@test
@within(180)
def a_node_that_has_left_brings_in_what_it_stored_alone(nodes):
    leave_and_run_alone(nodes)


@test
@within(180)
def a_node_that_has_left_brings_in_what_it_stored_alone_without_its_state(nodes):
    leave_and_run_alone(nodes, forget_state)


@test
@within(180)
def what_a_node_stored_alone_after_its_failover_is_set_aside_and_reported(nodes):
    writer, _, _ = fill_queue(nodes)
    nodes.crash(writer)
    run_alone_and_return(nodes, writer)
    await_aside(writer, b"written alone")
    await_output(writer, "health", "node1 ran without the cluster", DEGRADED)


@test
@within(180)
def a_journal_that_was_compacted_alone_after_its_failover_repeats_nothing(nodes):
    writer, _, _ = fill_queue(nodes)
    nodes.crash(writer)
    run_alone_and_return(nodes, writer, then=compact_alone)
    await_aside(writer, b"written alone")
    await_output(writer, "health", "node1 ran without the cluster", DEGRADED)


@test
@within(180)
def a_node_that_has_left_brings_in_a_journal_that_was_compacted_alone(nodes):
    leave_and_run_alone(nodes, then=compact_alone)


@test
@within(180)
def a_journal_that_has_not_failed_over_returns_with_its_identity_but_without_its_spools(nodes):
    writer, holder, third = fill_queue(nodes)
    leave_session(third, "far", qos=2)
    await_known(third, writer)
    journal = writer.map().journal(writer.name)["journal"]
    stop_all(nodes, last=writer)
    assert any(name.startswith("cluster/node/") for name in list_sinks(writer))
    run_alone(writer)
    compact_alone(writer)
    kinds = {name.split("/")[1] for name in list_sinks(writer)}
    assert kinds == {"journal", "member-of", "alone"}, kinds
    for node in nodes.nodes:
        node.options["takeover_after"] = "1h"
    start_together(*nodes.nodes)
    await_whole(nodes.nodes)
    assert writer.map().journal(writer.name)["journal"] == journal
    assert not writer.logged("new disk"), writer.log()
    await_known(third, writer)
    await_known(writer, holder)
    publish(writer, b"from it")
    publish(holder, b"to it")
    take(find_session(third, "far"), b"from it", b"to it")
    take(find_session(writer, "lonely"), b"written alone", b"from it", b"to it")
    take(find_session(third, "c"), *MESSAGES, b"written alone", b"from it", b"to it")
    await_no_remains(nodes.nodes)
    await_healthy(nodes)


@test
@within(180)
def a_journal_that_was_compacted_alone_enters_another_cluster(nodes):
    writer, holder, third = fill_queue(nodes)
    nodes.crash(*nodes.nodes)
    run_alone(writer)
    compact_alone(writer)
    for node in holder, third:
        shutil.rmtree(node.folder)
        node.options["seeds"] = [gossip_address(holder.i)]
    start_together(holder, third)
    await_whole([holder, third])
    writer.options["seeds"] = holder.options["seeds"]
    writer.spawn()
    # The node's state, which is beside the journal, still belongs to the old cluster.
    wait_until(lambda: writer.logged("a node of another cluster"), 60, writer.brief_log)
    writer.kill()
    forget_state(writer)
    writer.start()
    await_whole(nodes.nodes)
    take(find_session(third, "c"), *MESSAGES, b"written alone")
    take(find_session(third, "lonely"), b"written alone")
    await_healthy(nodes)


@test
@within(180)
def what_a_node_stored_alone_is_set_aside_if_it_returns_during_its_failover(nodes):
    writer, _, third = fail_over_to_damaged_replica(nodes)
    run_alone(writer)
    writer.start()
    await_aside(writer, b"written alone")
    take(find_session(third, "c"), *MESSAGES, b"written alone")


def give_way_to_shorter_journal(nodes, *surplus):
    writer, holder, third = fill_queue(nodes)
    client = writer.client("")
    wait_until(lambda: any(THIRD in path.read_bytes() for path in files(writer, "*.wal")), 30, writer.log)
    back_up(writer)
    for payload in surplus:
        client.published("a", payload, 1)
    damage(holder, "replica-*/*.wal", SECOND)
    nodes.crash(writer)
    await_output(holder, "health", "wait for a whole copy on node1", DEGRADED)
    roll_back(writer)
    writer.start()
    take(find_session(third, "c"), *MESSAGES)
    await_aside(holder, surplus[-1])
    await_output(third, "health", "are lost.*could not read its longer copy", DEGRADED)


@test
@within(180)
def a_damaged_replica_gives_way_to_a_shorter_journal_and_is_set_aside(nodes):
    give_way_to_shorter_journal(nodes, b"surplus 1", b"surplus 2", b"surplus 3")


@test
@within(180)
def a_cluster_of_one_reports_the_loss_of_its_whole_journal(nodes):
    node = nodes[1]
    nodes.crash(*nodes.nodes)
    shutil.rmtree(node.folder)
    node.options.update(seeds=[], join_timeout="1s")
    node.start()
    leave_session(node, "c", qos=2)
    node.stop()
    for path in files(node, "*.wal"):
        path.unlink()
    node.start()
    await_output(node, "health", "the journal of node1 is missing", DEGRADED)


def stop_all(nodes, last):
    vibemqctl(last, "cluster", "freeze")
    for node in nodes.without(last) + [last]:
        node.stop()


@test
@within(180)
def a_node_that_comes_late_after_a_clean_stop_sets_nothing_aside(nodes):
    writer, _, _ = fill_queue(nodes)
    stop_all(nodes, last=writer)
    start_with_one_late(nodes, writer)
    take(find_session(writer, "c"), *MESSAGES)
    await_no_remains(nodes.nodes)
    await_healthy(nodes)


@test
@within(180)
def a_clean_stop_does_not_hide_that_a_replica_has_lost_its_last_message(nodes):
    writer, holder, _ = fill_queue(nodes)
    back_up(holder)
    writer.client("").published("a", b"surplus", 1)
    stop_all(nodes, last=writer)
    roll_back(holder)
    start_with_one_late(nodes, writer)
    await_aside(writer, b"surplus")
    await_output(writer, "health", "are lost", DEGRADED)


run(given=lambda _: Nodes(on_disk=True))
