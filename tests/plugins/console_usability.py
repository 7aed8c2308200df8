#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_usability.py - the console's charts, forms, menu and failover progress, in Chromium"""
import re

from lib.accounts import change
from lib.browser import DESK, PHONE
from lib.cluster import await_map
from lib.console import given, look, open_page, press
from lib.control import ask
from lib.tap import config, run, test, within
from lib.wait import wait_until

# A real failover of an empty node is over too soon to be seen, so its second step is added to the answers.
STAND_IN = """{
const real = fetch, label = 'node3~f6acfc72';
const more = {status: {node: label, sessions: 12}, peers: {peer: label, code: 'stand_in', state: 'dead'}};
window.fetch = async (path, options) => {
    const response = await real(path, options), added = more[path.slice(4, -1)];
    if (!added)
        return response;
    const text = await response.text(), line = JSON.parse(text.split('\\n').find((one) => !one.includes('"error"')));
    return new Response(JSON.stringify({...line, ...added}) + '\\n' + text, response);
};
}"""

# The broker records its first step between two requests: the answers for the last day have none.
NO_DAY = """{
const real = fetch;
window.fetch = async (path, options) => {
    const response = await real(path, options);
    if (path !== 'api/charts?since=24h')
        return response;
    const lines = (await response.text()).trim().split('\\n');
    window.has_hidden = true;
    return new Response(lines.filter((line) => JSON.parse(line).type !== 'step').join('\\n'), response);
};
}"""


def arrow(browser, key):
    browser.call("Input.dispatchKeyEvent", type="keyDown", key=key)


def contrast(*colours):
    def luminance(colour):
        parts = [int(n) / 255 for n in re.findall(r"\d+", colour)]
        return sum(w * ((c + .055) / 1.055) ** 2.4 for w, c in zip((.2126, .7152, .0722), parts))
    dark, light = sorted(map(luminance, colours))
    return (light + .05) / (dark + .05)


@test
@within(240)
def charts_start_with_known_values_and_are_read_by_pointer_and_keys(broker):
    browser, publisher = open_page(broker, "Topics"), broker.client("p")
    browser.sees(".tree", "$SYS")
    publisher.published("t", b"20", 1)
    browser.sees(".pick .value", "20")
    publisher.published("t", b"20.5", 1)
    browser.sees(".pick .value", "20.5")
    ask(broker, "recent", topic="t")
    for value in b"21", b"22.5", b"23":
        publisher.published("t", value, 1)
    browser.click(".pick", "23")
    browser.sees(".series", "from 20 to 23")
    browser.act(".plot", "", "e.focus()")
    assert re.fullmatch(r"\d\d:\d\d:\d\d · 23", browser.sees(".readout", "23"))
    for key, value in ("ArrowLeft", "22.5"), ("Home", "20"), ("ArrowRight", "20.5"):
        arrow(browser, key)
        browser.sees(".readout", "· " + value)
    look(browser, "topic-readout")
    browser.click("nav a", "History")
    browser.sees(".strips")
    assert browser.evaluate("document.querySelector('[name=since]').value") == "1h"
    x, y = browser.evaluate("(({x, y}) => [x + 50, y + 9])(document.querySelector('.chart').getBoundingClientRect())")
    browser.call("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=y)
    assert re.search(r"\d\d:\d\d · [\d.]+$", browser.sees(".readout", "·"))
    look(browser, "history-readout")
    browser.evaluate("location.hash = '#/client?id=p'")
    browser.sees(".facts div", "5 (14 B)")


@test
@within(240)
def history_shows_the_last_hour_if_the_first_step_is_recorded_while_it_opens(broker):
    browser = open_page(broker, "Topics")
    wait_until(lambda: any("measured_s" in line for line in ask(broker, "charts", since="7d")), 60, "the first step")
    browser.evaluate(NO_DAY)
    browser.click("nav a", "History")
    browser.sees(".strips")
    assert browser.evaluate("[window.has_hidden, document.querySelector('[name=since]').value]") == [True, "1h"]


@test
@within(240)
def roles_are_ticked_and_the_frame_suits_keyboards_and_phones(broker):
    broker.stop()
    broker.settings["plugins"].append({"name": "auth"})
    broker.start()
    for role in "a", "b", "c":
        change(broker, "role-set", role=role, publish=role)
    browser = open_page(broker, "Users")
    browser.act("#skip", "", "e.focus()")
    press(browser, "Enter")
    assert browser.evaluate("[document.activeElement.id, location.hash]") == ["main", "#/users"]
    browser.click("button", "Add a user")
    for role in "a", "c":
        browser.click(".choices label", role)
    look(browser, "user-roles")
    browser.submit("dialog", user="ann", password="a long password")
    browser.sees(".people", "ann")
    assert [line["roles"] for line in ask(broker, "user-list") if "roles" in line] == ["a,c"]
    for size, scheme in (DESK, "light"), (PHONE, "dark"):
        browser.resize(size, scheme)
        assert contrast(*browser.evaluate("((s) => [s.borderTopColor, s.backgroundColor])"
                                          "(getComputedStyle(document.querySelector('input')))")) >= 3
    assert not browser.texts("nav a")
    browser.click("#menu")
    look(browser, "menu")
    browser.resize(PHONE)
    browser.click("nav a", "Shared subscriptions")
    browser.sees("h1", "Shared subscriptions")
    assert not browser.texts("nav a")
    browser.resize(DESK)


@test
@within(240)
@config(is_cluster=True)
def a_failover_is_shown_on_the_card_of_the_dead_node(cluster):
    browser = open_page(cluster[1], "Delivery check")
    browser.submit("form", topic="a/#", to="c", **{"from": "d"})
    assert "node1" not in browser.sees(".note.bad")
    browser.click("nav a", "Cluster")
    browser.lists(".node .pill.good", ["ready"] * 3)
    cluster[3].kill()
    await_map(cluster[1], lambda map: map.is_served_by(cluster.nodes[:2]))
    assert browser.sees(".node", "step 3 of 3").startswith("node3")
    browser.evaluate(STAND_IN)
    assert browser.sees(".node", "12 sessions left").startswith("node3")
    assert browser.texts(".node h3") == ["node1", "node2", "node3"] and not browser.texts("main", "~")
    look(browser, "cluster-failover")


run(given)
