#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_summaries.py - the Overview and the cards of the nodes tell of lost failover, disks and clients"""
import os

from lib.cluster import await_map, await_whole
from lib.console import given, look, open_page
from lib.control import ask, vibemqctl
from lib.daemon import Daemon
from lib.disks import mounted
from lib.exports import Hook
from lib.tap import config, run, test, within
from lib.wait import wait_until


@test
@within(300)
@config(is_cluster=True)
def the_overview_names_the_node_without_which_there_is_no_failover(cluster):
    await_whole(cluster.nodes)
    cluster[3].stop()
    browser = open_page(cluster[1], "Overview")
    browser.sees(".verdict h1", "Healthy, but")
    browser.sees(".problems .note", "no failover since node3 left")
    look(browser, "overview-node-left")
    cluster[3].start()
    await_whole(cluster.nodes)
    browser.sees(".verdict h1", "All is well")
    cluster[3].kill()
    await_map(cluster[1], lambda map: map.is_served_by(cluster.nodes[:2]) and map.members["node3"]["state"] == "dead")
    assert "node3 is down" in browser.sees(".verdict", "There is no failover")
    look(browser, "overview-node-killed")
    vibemqctl(cluster[2], "cluster", "remove", "node3")
    browser.sees(".verdict h1", "All is well")


@test
@within(240)
def a_nearly_full_disk_is_shown(broker):
    broker.stop()
    folder = os.path.join(broker.dir, "journal")
    broker.settings["plugins"].append({"name": "persist", "path": folder, "file_size": "512KiB"})
    with mounted(broker, folder, "128m") as disk:
        broker.start()
        (disk / "other").write_bytes(bytes(116 << 20))
        browser = open_page(broker, "Overview")
        browser.sees(".problems .note", "The disk of the broker is nearly full")
        look(browser, "overview-disk")
        browser.click("nav a", "Cluster")
        assert 0 < float(browser.sees(".node .disk", "MiB free of 128 MiB").split()[1]) <= 12
        look(browser, "cluster-disk")
        broker.stop()


@test
@within(240)
def all_pages_count_a_bridge_as_a_client_and_no_export(broker):
    with Hook() as hook, Daemon() as far:
        broker.stop()
        broker.settings["plugins"] += [
            {"name": "export", "to": [{"name": name, "topics": [name], "webhook": hook.url} for name in "ab"]},
            {"name": "bridge", "remotes": [
                {"client_id": "site.far",
                 "name": "far", "address": "mqtt://127.0.0.1:%d" % far.addresses[0][1], "topics": [{"out": "c"}]}]}]
        broker.start().client("$export/a")
        wait_until(lambda: ask(broker, "status")[0]["clients"] == 4, 60, lambda: ask(broker, "clients"))
        browser = open_page(broker, "Clients")
        browser.lists(".heading p", ["2 clients"])
        browser.click("nav a", "Overview")
        browser.sees(".verdict", "2 clients")
        browser.lists(".figure:last-child :is(strong, small)", ["2", "of 2 sessions"])
        look(browser, "overview-clients")
        browser.click("nav a", "Cluster")
        browser.lists(".node .facts div:first-child dd", ["2"])
        broker.stop()


run(given)
