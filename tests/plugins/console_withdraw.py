#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_withdraw.py - the page Queues counts matching messages, and then withdraws them, in Chromium"""
from lib.backlogs import backend, leave
from lib.console import given, look, open_page
from lib.pools import hold
from lib.tap import run, test, within
from lib.withdrawals import BAD, mix

HTML = "<img src=x onerror=alert(1)>"


@test
@within(240)
def the_count_of_a_dry_run_comes_before_the_question(broker):
    for name in "charger1", "charger2":
        leave(backend(broker, name))
    online = backend(broker, "charger3", window=1)
    mix(broker, range(6), lambda n: n % 2 == 0, size=10)
    hold([online], 1)
    browser = open_page(broker, "Queues")
    browser.sees(".heading", "18 messages")
    look(browser, "queues-withdraw")
    browser.click("button", "Withdraw")
    browser.submit("dialog", filter="#/" + HTML)
    browser.sees("dialog .note.bad", "is not a topic filter")
    look(browser, "withdraw-filter")
    browser.submit("dialog", filter=BAD)
    assert "1 message in flight" in browser.sees("dialog", "in 3 queues. 8 messages will be lost")
    browser.click("dialog button", "Cancel")
    broker.client().published(BAD, b"6", 1, retain=True)
    browser.sees(".heading", "21 messages")
    browser.click("button", "Withdraw")
    browser.submit("dialog", filter=BAD)
    browser.sees("dialog .note.warn", "Retained messages match")
    look(browser, "withdraw-count")
    browser.submit("dialog")
    browser.sees(".toast", "11 messages withdrawn")
    browser.sees(".heading", "10 messages")
    browser.leave()
    open_page(broker, "Queues", broker.reader).sees(".heading", "10 messages")
    assert not browser.texts("button", "Withdraw")


run(given)
