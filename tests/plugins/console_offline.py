#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_offline.py - "find --recent" and the console say why a device is offline, in Chromium"""
from lib import packet as p
from lib.accounts import change
from lib.console import given, look, open_page
from lib.control import ask
from lib.tap import config, run, test, within
from lib.wait import wait_until

HTML = "<img src=x onerror=alert(1)>\"'&amp;"
LASTING = {"session_expiry_interval": 600}


def find(broker, **how):
    return sorted((line for line in ask(broker, "find", **how) if "client" in line), key=lambda line: line["key"])


def will_of(broker, client):
    return [line["will"] for line in ask(broker, "client", client=client) if "will" in line]


def refuse(broker, name, **how):
    client = broker.open()
    client.connect(name, **how)
    client.expect(p.CONNACK, reason=0x8A)


@test
def find_lists_recent_and_refused_clients_only_if_asked(broker):
    for name in "d1", "d2", "other":
        broker.client(name).disconnect()
    broker.client("d3", clean=False, properties=LASTING).disconnect()
    wait_until(lambda: all(will_of(broker, name) for name in ("d1", "d2", "d3", "other")))
    broker.client("d2")
    change(broker, "ban", client="d4")
    refuse(broker, "d4")
    assert [line["client"] for line in find(broker, text="d")] == ["d2", "d3"]
    lines = find(broker, text="d", recent=True)
    assert [(line["client"], line.get("recent")) for line in lines] == [
        ("d1", "disconnected"), ("d2", None), ("d3", None), ("d4", "refused")], lines
    assert "banned" in lines[3]["why"] and not lines[3]["connected"]
    assert find(broker, text="d", recent=True, after=lines[2]["key"])[0]["client"] == "d4"
    assert [line["client"] for line in find(broker, recent=True, state="connected")] == ["d2"]
    assert len(find(broker, text="127.0.0.1", recent=True, by="address")) == 5


@test
def a_connection_tells_what_has_become_of_its_will(broker):
    delayed = p.Will("w", b"", properties={"will_delay_interval": 600})
    broker.client("none").drop()
    broker.client("published", will=p.Will("w", b"")).drop()
    broker.client("discarded", will=p.Will("w", b"")).disconnect()
    for name in "delayed", "returns":
        broker.client(name, will=delayed, clean=False, properties=LASTING).drop()
    for name in "none", "published", "discarded", "delayed":
        wait_until(lambda: will_of(broker, name) == [name])
    wait_until(lambda: will_of(broker, "returns") == ["delayed"])
    broker.client("returns", clean=False, session_present=1, properties=LASTING)
    ask(broker, "kick", client="delayed", end_session=True)
    assert (will_of(broker, "returns"), will_of(broker, "delayed")) == (["discarded"], ["published"])
    broker.client("banned", will=p.Will("w", b""), clean=False, properties=LASTING)
    change(broker, "ban", client="banned")
    wait_until(lambda: will_of(broker, "banned") == ["discarded"])
    change(broker, "unban", client="banned")
    broker.client("banned", clean=False, session_present=1).drop()
    wait_until(lambda: sorted(will_of(broker, "banned")) == ["discarded", "none"])


@test
@within(240)
@config(is_cluster=True)
def a_device_that_has_left_another_node_is_found_and_explained(cluster):
    cluster[3].client("pump" + HTML, will=p.Will("status", b"offline")).drop()
    cluster[3].client("pump2").disconnect()
    cluster[2].client("pump2")
    browser = open_page(cluster[1], "Clients")
    browser.fill("[type=search]", "pump")
    browser.sees("tr:has(.dot.idle)", "offline for")
    browser.until(lambda: sorted(browser.texts("td a")) == ["pump2", "pump" + HTML], "each client once")
    assert "node2" in browser.sees("tr", "pump2") and not browser.texts(".note")
    look(browser, "clients-recent")
    browser.click("td a", HTML)
    text = browser.sees(".presence", "from node3")
    assert "closed without DISCONNECT. Its last will was published." in text, text
    assert not browser.texts("main", "end of stream")
    look(browser, "client-offline")
    cluster[3].kill()
    browser.sees(".note.down", "node3 is down")
    look(browser, "client-of-dead-node")
    browser.evaluate("location.hash = '#/clients?text=unknown'")
    browser.sees(".list", "No client")
    browser.sees(".note.down", "node3 is down")


@test
@within(240)
@config(is_cluster=True, takeover=False)
def lists_keep_their_rows_beside_a_dead_node_and_name_it(cluster):
    cluster[2].client("valve", clean=False, properties=LASTING).subscribed("a", qos=1)
    cluster[2].client("writer").published("a", b"1", 1)
    browser = open_page(cluster[1], "Clients")
    cluster[3].kill()
    for page in "clients", "queues":
        browser.evaluate("location.hash = '#/%s'" % page)
        browser.sees("h1", page.title())
        browser.sees(".note", "node3")
        browser.sees("td", "valve")
        look(browser, page + "-beside-dead-node")


@test
@within(240)
@config(is_cluster=True, limits={"flapping_count": 3, "flapping_window": "1h"})
def a_client_that_flaps_on_two_nodes_counts_once(cluster):
    for node in 1, 2:
        for _ in range(3):
            cluster[node].client("flapper").disconnect()
    wait_until(lambda: len(ask(cluster[1], "flapping")) == 2, 60)
    browser = open_page(cluster[1], "Overview")
    browser.click(".problems a", "flapper is flapping")
    browser.lists(".flapping td a", ["flapper"])
    assert "6 times" in browser.sees(".flapping", "several")


@test
@within(240)
def the_bans_of_a_client_are_shown_and_lifted(broker):
    browser = open_page(broker, "Clients")
    broker.client("c", username="ann", clean=False, properties=LASTING)
    for ban in ({"client": "c", "reason": HTML}, {"user": "ann"}, {"address": "127.0.0.0/9"},
                {"address": "127.128.0.0/9"}, {"user": "c"}):
        change(broker, "ban", **ban)
    browser.evaluate("location.hash = '#/client?id=c'")
    browser.lists(".ban b .name", ["c", "ann", "127.0.0.0/9"])
    assert HTML in browser.sees(".ban") and "No last will was published" in browser.sees(".presence", "is banned")
    refuse(broker, "c", username="ann")
    browser.sees(".presence", "was refused")
    look(browser, "client-banned")
    for left in ["ann", "127.0.0.0/9"], ["127.0.0.0/9"], []:
        browser.evaluate("document.querySelector('.ban button').click()")
        browser.submit("dialog")
        browser.lists("dialog", [])
        browser.until(lambda: set(browser.texts(".ban b .name")) == set(left), "the other bans")
    broker.client("c", username="ann")
    browser.sees(".presence", "has been connected")


run(given)
