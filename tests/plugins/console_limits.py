#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_limits.py - the page Cluster names the limits that differ between nodes, in Chromium"""
from lib.console import given, look, open_page
from lib.tap import config, run, test, within
from lib.verdicts import await_output


@test
@within(240)
@config(is_cluster=True)
def a_limit_is_listed_as_long_as_it_differs(cluster):
    cluster[1].reload(limits={"memory_limit": "2GiB", "max_packet_size": "1024KiB"})
    cluster[2].reload(limits={"max_packet_size": "64KiB"})
    browser = open_page(cluster[1], "Cluster")
    browser.lists(".limits td.main", ["max_packet_size"])
    browser.lists(".limits td.text div", ["1MiB on node1, node3", "64KiB on node2"])
    browser.sees(".verdict h1", "The cluster survives")
    look(browser, "cluster-limits")
    cluster[2].reload(limits={"max_qos": 2})
    browser.lists(".limits", [])


@test
@within(240)
@config(is_cluster=True)
def the_overview_names_differences_and_what_waits_for_a_restart(cluster):
    cluster[2].reload(workers=5, limits={"max_qos": 1})
    await_output(cluster[1], "health", "the nodes differ")
    browser = open_page(cluster[1], "Overview")
    browser.sees(".problems", "The nodes differ in limits.max_qos (1 on node2; 2 on node1, node3)")
    browser.sees(".problems", "node2: only a restart can change these, which stay as they are: workers")
    browser.sees(".verdict h1", "Healthy, but")
    look(browser, "overview-differences")


run(given)
