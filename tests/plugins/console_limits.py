#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_limits.py - the Overview names the limits that differ between nodes, in Chromium"""
from lib.console import given, look, open_page
from lib.tap import config, run, test, within
from lib.verdicts import await_output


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
    cluster[2].reload(limits={"max_qos": 2})
    browser.until(lambda: not browser.texts(".problems", "The nodes differ"), "the end of the difference")


run(given)
