#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_denials.py - the console shows whom the broker denies or pauses, in Chromium"""
from lib import packet as p
from lib.accounts import add, change
from lib.console import given, look, open_page
from lib.tap import config, run, test, within
from lib.users import login

HTML = "<img src=x onerror=alert(1)>\"'&amp;"


@test
@within(240)
def a_typing_error_in_a_role_is_on_the_overview_with_links_to_why(broker):
    broker.stop()
    broker.settings["plugins"].append({"name": "auth"})
    broker.start()
    change(broker, "role-set", role="sensors", publish="sensros/#", subscribe="config/+/+")
    add(broker, "sensor", roles="sensors")
    busy, gone = login(broker, "sensor", HTML, 4), login(broker, "sensor", "gone", 4)
    for _ in range(30):
        busy.published("sensors/" + HTML, b"", 1)
    busy.subscribe("config/+/+", "$share/g/config/+/#", "$share/h/config/+/#")
    busy.expect(p.SUBACK)
    gone.published("sensors/2", b"", 1)
    gone.subscribe("exact")
    gone.expect(p.SUBACK)
    gone.disconnect()
    browser = open_page(broker, "Overview")
    browser.sees(".denials", "31 messages and 3 subscriptions denied")
    browser.sees(".verdict h1", "Healthy, but one thing needs attention")
    browser.lists(".denials td.main", [HTML, "gone", HTML, "gone"])
    look(browser, "overview-denials")
    for row, texts in enumerate([("may not publish", "sensros/#"), ("may not publish", "as the user sensor"),
                                 ("may not subscribe", "config/+/+"), ("may not subscribe", "as the user sensor")], 1):
        browser.click(".denials tr:nth-child(%d) a" % row, "Delivery check")
        assert texts[1] in browser.sees(".result", texts[0])
        look(browser, "why-denied-%d" % row)
        browser.click("nav a", "Overview")
    change(broker, "role-set", role="sensors", publish="sensors/#")
    browser.click(".denials tr:nth-child(2) a", "Delivery check")
    browser.sees(".result", "may publish there")
    browser.click("nav a", "History")
    assert "Denial" in browser.sees(".events tr", "messages are being denied")
    look(browser, "history-denials")


@test
@within(240)
@config(limits={"max_qos": 1, "max_connections": 1})
def the_delivery_check_names_a_refused_login_a_limit_and_what_it_could_not_check(broker):
    browser = open_page(broker, "Overview")

    def check(client, title, remark, name):
        browser.evaluate("location.hash = '#/why?topic=t&from=%s'" % client)
        assert remark in browser.sees(".result", title)
        look(browser, name)
    check("a", "but not with every QoS", "QoS 2 may be refused: max_qos is 1", "why-limited")
    change(broker, "ban", client="b")
    check("b", "The client cannot connect", "its client identifier is banned", "why-banned")
    change(broker, "ban", address="192.0.2.1")
    check("c", "but not with every QoS", "Not checked: its address", "why-address-banned")
    client = broker.client("only")
    check("d", "It depends", "Not checked: whether it can connect", "why-unchecked")
    client.disconnect()


@test
@within(240)
@config(limits={"max_publish_rate": 1})
def the_page_of_a_client_has_its_keep_alive_and_why_it_is_paused(broker):
    browser, client = open_page(broker, "Overview"), broker.client("c", keep_alive=900)
    client.send(p.publish(5, "t", b"") * 1000)
    browser.evaluate("location.hash = '#/client?id=c'")
    assert "900 s" in browser.sees(".facts div", "Keep Alive")
    assert "rate it exceeds its rate limit" in browser.sees(".facts div", "Paused by")
    look(browser, "client-paused")


run(given)
