#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""history_copies.py - losses, dead letters and verdicts outlive their node, and what was planned is no problem"""
import shutil
import subprocess

from lib import cluster
from lib.control import ask, start_vibemqctl
from lib.dead_nodes import Nodes, leave_session
from lib.exports import Hook
from lib.history import await_events, await_saved, events, file_of, write_history
from lib.tap import run, test, within
from lib.wait import wait_until


def quick_nodes():
    """A short health_window lets them examine themselves often."""
    return Nodes(on_disk=True, settings={"limits": {"health_window": "1s"}})


def letters_in_timeline(asked, origin):
    found = events(asked, kind="loss", text="dead letter")
    assert {event["nodes"] for event in found} <= {origin.name}, found
    return sum(event["count"] for event in found)


def forget_ids(node):
    """Leaves the first losses in the file, without IDs, as stored files can have them."""
    lines = [line.split("\t")[1:8] for line in file_of(node).read_text().splitlines()]
    write_history(node, [fields for fields in lines if fields[0] == "event" and fields[2] == "loss"][:5])


def waiting(node, command):
    return sum(line.get("dead_letters_waiting", 0) for line in ask(node, command))


@test
@within(300)
def the_dead_letters_of_a_killed_node_are_in_the_timeline_once_while_it_is_down_and_after_its_return():
    nodes, n = quick_nodes(), 10        # more than get an event each, so the last ones are summed
    with Hook() as hook:
        hook.always(422)
        export = {"name": "out", "topics": ["a"], "webhook": hook.url}
        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "export", "to": [export]})
        with nodes:
            cluster.await_whole(nodes.nodes)
            victim, _ = wait_until(lambda: next((node for node in nodes.nodes
                                                 if node.answer("exports")[0].get("queueing")), None), 60)
            others, client = nodes.without(victim), victim.client()
            for i in range(1, n + 1):
                client.published("a", b"x", 1)
                wait_until(lambda: letters_in_timeline(victim, victim) == i, 30, lambda: events(victim))
            for node in others:
                wait_until(lambda: sum(line["count"] for line in node.answer("own-timeline", kind="loss")) == n, 60)
            await_saved(victim, "dead letter")
            nodes.crash(victim)
            for node in others:
                await_events(node, text="failover of %s: complete" % victim.name)
                assert letters_in_timeline(node, victim) == n
            assert "except the losses, dead letters and health changes" in ask(others[0], "timeline")[-1]["warning"]
            assert "in the charts is missing" in ask(others[0], "charts")[-1]["warning"]
            assert not events(others[0], node=others[0].name, kind="loss")
            wait_until(lambda: waiting(others[0], "exports") == n, 60, lambda: ask(others[0], "exports"))
            with start_vibemqctl(others[0], "exports", stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
                assert "dead letters wait, %d in all" % n in process.communicate()[0]
            for change in lambda _: None, forget_ids, lambda node: shutil.rmtree(node.folder):
                change(victim)
                victim.start()
                cluster.await_whole(nodes.nodes)
                assert [letters_in_timeline(node, victim) for node in nodes.nodes] == [n] * 3, change
                victim.stop()


def await_healthy(nodes):
    def last_verdicts():
        return [event["text"] for node in nodes for event in events(node, node=node.name, kind="health")[-1:]]
    cluster.await_whole(nodes)
    wait_until(lambda: set(last_verdicts()) <= {"the health status is healthy"} and
               ask(nodes[0], "health")[0]["health"] == "healthy", 60, last_verdicts)


@test
@within(240)
def planned_drains_and_stops_are_ordinary_events_of_their_own_nodes():
    with quick_nodes() as nodes:
        await_healthy(nodes.nodes)
        began_ms = events(nodes[1])[-1]["at_ms"]
        for node in nodes[2], nodes[3]:
            ask(node, "drain", node=node.name)
            await_events(node, node=node.name, text="is draining")
        assert [(event["nodes"], event["level"]) for event in events(nodes[1], text="is draining")] == [
            ("node2", "info"), ("node3", "info")]
        for node in nodes[2], nodes[3]:
            node.reload()
        await_healthy(nodes.nodes)
        for kind in "health", "reload":
            assert sorted(event["nodes"] for event in events(nodes[1], kind=kind)[-2:]) == ["node2", "node3"], kind
        leave_session(nodes[3], "away", 1)
        nodes[3].stop()
        await_healthy(nodes.without(nodes[3]))
        assert [event["nodes"] for event in events(nodes[1], text="is draining")] == ["node2", "node3"]
        about_node3 = [event for event in events(nodes[1], text="node3") if event["at_ms"] > began_ms]
        assert {event["level"] for event in about_node3} == {"info"}, about_node3


run()
