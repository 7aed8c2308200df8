# SPDX-License-Identifier: Apache-2.0
"""export_journal.py - when an export waits for the journal, and when the journal waits for more"""
import os
import pathlib
import time

from lib import cluster, packet as p, tiny
from lib.control import ask
from lib.exports import Exporter, Hook
from lib.pair import Secured, await_filters
from lib.tap import figure, run, test, within
from lib.wait import wait_until

LASTING = {"clean": False, "properties": {"session_expiry_interval": 600}}


def add_test_journal(node):
    node.settings["plugins"].append(tiny.section("journal", "journal", word=os.path.join(node.dir, "journal")))
    return node


def make_site(hook, **how):
    site = Secured(secured=True, **how)
    for node in site.nodes:
        export = {"name": "out", "topics": ["a"], "webhook": hook.url}
        node.settings["plugins"].append({"name": "export", "to": [export]})
        add_test_journal(node)
    return site


def find_node(site, exports):
    cluster.await_whole(site.nodes)
    found, _ = wait_until(lambda: [one for one in site.nodes if one.answer("exports")[0].get("state") == "running"], 60)
    await_filters(found[0], *site.nodes)
    return next(node for node in site.nodes if (node is found[0]) == exports)


def publish_and_crash(node, stop_journal):
    """The node dies with a message that it has routed, but that its journal will not have."""
    device, witness = node.client("device", **LASTING), node.client("")
    witness.subscribed("a")
    stop_journal()
    device.publish("a", b"once", 2, id=7)
    witness.expect_publish("a", b"once")
    time.sleep(0.5)     # for an export that does not wait
    node.kill()


def repeat_and_check(node, hook):
    device = node.client("device", session_present=1, timeout=60, **LASTING)
    device.published("a", b"once", 2, id=7, dup=True)
    device.published("a", b"last", 1)
    wait_until(lambda: {"once", "last"} <= set(hook.payloads()), 60, hook.payloads)
    assert len({event["id"] for event in hook.events() if event["payload"] == "once"}) == 1, hook.events()


@test
def a_qos_2_message_has_one_identifier_although_the_broker_loses_power(hook):
    with add_test_journal(Exporter(webhook=hook.url)) as broker:
        slow = pathlib.Path(broker.dir, "journal.slow")
        publish_and_crash(broker, slow.touch)
        slow.unlink()
        repeat_and_check(broker.start(), hook)


def lose_node(hook, exports):
    with make_site(hook) as site:
        victim = find_node(site, exports)

        def stop_journal():
            """A replica gets a unit before the disk does, so another one has to block the way."""
            pathlib.Path(victim.dir, "journal.slow").touch()
            client = victim.client("")
            client.subscribed("block")
            client.publish("block", b"x", 1, retain=True)
            client.expect(p.PUBLISH)
            time.sleep(0.2)
        publish_and_crash(victim, stop_journal)
        others = [node for node in site.nodes if node is not victim]
        cluster.await_map(others[0], lambda now: now.is_served_by(others))
        repeat_and_check(others[0], hook)


@test
@within(240)
def a_qos_2_message_has_one_identifier_although_the_exporting_node_dies_with_it(hook):
    lose_node(hook, exports=True)


@test
@within(240)
def a_qos_2_message_has_one_identifier_although_another_node_dies_with_it(hook):
    lose_node(hook, exports=False)


@test
def no_message_overtakes_one_that_waits_for_the_journal(hook):
    with add_test_journal(Exporter(webhook=hook.url)) as broker:
        device = broker.client("device", **LASTING)
        device.send(b"".join(p.publish(5, "a", b"%d" % i, i % 3, i if i % 3 else None) for i in range(12)))
        wait_until(lambda: len(hook.payloads()) == 12, 30, hook.payloads)
        assert hook.payloads() == [str(i) for i in range(12)]


def check_commits(nodes, device, **how):
    """A slow machine takes longer, and so may commit more often."""
    began, sizes = time.monotonic(), [set() for _ in nodes]
    for i in range(30):
        device.publish("a", b"%d" % i, **how)
        time.sleep(0.07)
        for node, seen in zip(nodes, sizes):
            seen.add(os.path.getsize(os.path.join(node.dir, "journal")))
    most = max(map(len, sizes))
    figure("a journal had %d sizes" % most)
    assert most <= 5 + 2 * (time.monotonic() - began), sizes


@test
def qos_0_messages_share_commits_whether_the_target_is_up_or_down(hook):
    with add_test_journal(Exporter(webhook=hook.url)) as broker:
        device = broker.client("device", **LASTING)
        device.subscribed("a", qos=1)
        check_commits([broker], device)
        hook.always(503)
        check_commits([broker], device, retain=True)


@test
@within(240)
def qos_0_messages_share_commits_at_all_nodes(hook):
    with make_site(hook) as site:
        node = find_node(site, exports=False)
        check_commits(site.nodes, node.client("device"))
        wait_until(lambda: len(hook.payloads()) == 30, 30, hook.payloads)
        wait_until(lambda: not any(line.get("unacknowledged") for line in node.answer("peers")), 30)


@test
def the_journal_gets_what_nobody_waits_for_also_among_retained_messages_that_replace_each_other(hook):
    with add_test_journal(Exporter(webhook=hook.url)) as broker:
        device = broker.client("device")
        for i in range(10):
            if i == 5:
                broker.await_line(exported=5, backlog=0)
                hook.always(503)
            device.publish("a", b"value %d" % i, retain=True)
        wait_until(lambda: b"value 9" in pathlib.Path(broker.dir, "journal").read_bytes(), 30)
        broker.await_idle()
        broker.kill()
        broker.start().await_line(backlog=5)


@test
def what_an_export_keeps_from_the_disk_is_a_small_part_of_the_memory_limit(hook):
    broker = Exporter(persists=True, webhook=hook.url)
    broker.settings["limits"] = {"memory_limit": "384MiB"}
    hook.always(503)
    with broker:
        broker.send(*[b"x" * 500000] * 30)
        broker.await_line(backlog=30, state="retrying")
        broker.await_idle()
        assert ask(broker, "client", client="$export/out")[0]["in_flight"] <= 26
        hook.always(200)
        broker.await_line(exported=30, backlog=0)


run(lambda _: Hook())
