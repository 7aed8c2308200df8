#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""history.py - the merged timeline and charts of a cluster, also in Chromium

With VMQ_SCREENSHOTS=FOLDER the browser saves what it sees.
"""
import contextlib
import math
import os
import time

from lib import cluster
from lib.accounts import add_operator
from lib.browser import DESK, PHONE, Browser
from lib.clock import set_clock, with_clock
from lib.control import ask, vibemqctl
from lib.dead_nodes import Nodes, leave_session, publish
from lib.history import await_events, events, write_history
from lib.tap import config, run, test, within
from lib.users import PASSWORD
from lib.wait import wait_until
from lib.web import add_http

QUEUE = "billing<img src=x>"


def earlier_days():
    """Two days of waves, with an outage of 90 minutes and a backlog after it."""
    now = int(time.time()) // 60
    for ago in [*range(2880, 600, -1), *range(510, 0, -1)]:
        n = int(40000 + 25000 * math.sin(ago / 229))
        yield "minute", now - ago, 60000, 60000 * 1600, n, 2 * n, 0, 90 * (ago - 400) if 400 < ago < 600 else 0
    yield "event", (now - 600) * 60000, "health", "warn", 0, "disk_full", "degraded: the disk of the journal is full"


def given(one):
    nodes = Nodes(on_disk=True, settings={"limits": {"max_queued_messages": 2}}, **one.config.get("options", {}))
    set_clock(with_clock(nodes[2]), one.config.get("skew", 0))
    past = list(earlier_days())
    for node in nodes.nodes if "has_console" in one.config else ():
        add_http(node)
        node.settings["plugins"].append({"name": "auth", "allow_anonymous": True})
        write_history(node, past)
    return nodes


def kill_node3(nodes):
    """Returns the times between which the others have noticed it."""
    cluster.await_whole(nodes.nodes)
    before = time.time()
    nodes.crash(nodes[3])
    for node in nodes[1], nodes[2]:
        await_events(node, node=node.name, text="failover of node3: complete")
    return before, time.time()


@test
@within(240)
@config(skew=7200)
def a_death_is_one_event_although_a_clock_is_wrong(nodes):
    before, after = kill_node3(nodes)
    for text in "node3 is down or out of reach", "takes over its sessions", "failover of node3: complete":
        event = events(nodes[1], text=text)[-1]
        assert event["nodes"] == "node1, node2" and before - 30 < event["at_ms"] / 1000 < after + 30, events(nodes[1])
    assert "the history of node3 is missing" in ask(nodes[1], "timeline")[-1]["warning"]
    assert {event["nodes"] for event in events(nodes[1], node="node2")} == {"node2"}
    assert "node1, node2  node3 is down" in vibemqctl(nodes[1], "timeline", "--kind", "node", "--text", "node3")
    for node in nodes[1], nodes[2]:
        node.client().published("a", b"", 1)
    n = sum(line.get("value", 0) for line in ask(nodes[1], "counters", counter="vibemq_publishes_received_total"))
    wait_until(lambda: sum(line.get("received", 0) for line in ask(nodes[1], "charts", since="1h")) == n >= 2, 30,
               lambda: (n, ask(nodes[1], "charts")))
    nodes[3].start()
    cluster.await_whole(nodes.nodes)
    assert [event["nodes"] for event in await_events(nodes[1], text="without a recorded stop")] == ["node3"]
    assert events(nodes[1], kind="node", text="node3")[-1]["text"] == "node3 is connected"
    problems = len(events(nodes[1], node="node1", text="out of reach"))
    nodes[3].stop()
    await_events(nodes[1], text="node3 has stopped")
    assert len(events(nodes[1], node="node1", text="out of reach")) == problems
    assert not events(nodes[3].start(), node="node3", text="out of reach")      # its peers have closed their links


@test
@within(240)
@config(options={"takeover_after": "3s"})
def a_node_that_hangs_is_down_and_its_new_beginning_is_no_crash(nodes):
    cluster.await_whole(nodes.nodes)
    nodes[3].freeze()
    await_events(nodes[1], node="node1", text="failover of node3: complete")
    assert events(nodes[1], node="node1", text="node3 is down or out of reach")
    nodes[3].thaw()
    await_events(nodes[1], text="node3 cannot go on with its journal")
    cluster.await_whole(nodes.nodes)
    assert not events(nodes[1], text="without a recorded stop")


def look(browser, name):
    assert browser.evaluate("document.querySelectorAll('img').length") == 0 and not browser.texts(".alarm")
    for (width, _), scheme in (PHONE, "dark"), (DESK, "light"):
        browser.resize((width, 1500), scheme)
        assert browser.evaluate("document.documentElement.scrollWidth") <= width, name
        if "VMQ_SCREENSHOTS" in os.environ:
            browser.screenshot(os.path.join(os.environ["VMQ_SCREENSHOTS"], "%s-%s.png" % (name, scheme)))


@test
@within(400)
@config(has_console=True)
def after_a_restart_of_all_nodes_a_user_finds_when_one_died_and_what_was_dropped(nodes):
    add_operator(nodes[1], "anna", "read")
    leave_session(nodes[1], QUEUE, 1)
    publish(nodes[1], *[b"x"] * 9)
    before, after = kill_node3(nodes)
    nodes[3].start()
    cluster.await_whole(nodes.nodes)
    cluster.stop_together(*nodes.nodes)
    cluster.start_together(*nodes.nodes)
    cluster.await_whole(nodes.nodes)
    with contextlib.closing(Browser()) as browser:
        browser.attach("")
        browser.call("Emulation.setTimezoneOverride", timezoneId="UTC")
        browser.open(nodes[2].logged(r"http://[\d.]+:\d+").group())
        browser.submit(".by-password", user="anna", password=PASSWORD)
        browser.click("nav a", "History")
        browser.sees(".strips", "7 in all")
        losses = browser.texts(".events td.main", "dropped: limits.max_queued_messages")
        assert sum(int(text.split()[0]) for text in losses if "billing<img" in text and text[0].isdigit()) == 7, losses
        assert sum(event["count"] for event in events(nodes[3], text=QUEUE)) == 7
        browser.sees(".events", 'user-add --user "anna"')
        deaths = "".join(browser.texts(".events tr", "node3 is down or out of reach"))
        assert any(time.strftime("%T", time.gmtime(s)) in deaths for s in range(int(before) - 1, int(after) + 1))
        assert browser.evaluate("document.querySelector('.line').getAttribute('d')").count("M") == 2
        look(browser, "history-day")

        browser.fill("[name=since]", "7d")
        browser.fill("[name=kind]", "problem")
        browser.sees(".strips", "Steps of 30 min")
        browser.lists(".events .pill.idle", [])
        look(browser, "history-week")
        browser.act(".marks .warn", "", "e.dispatchEvent(new Event('click'))")
        browser.lists(".events td.main", ["degraded: the disk of the journal is full"] * 3)
        browser.click(".events button", "Latest")
        browser.sees(".events", "failover of node3")
        assert not browser.exceptions, browser.exceptions


run(given=given)
