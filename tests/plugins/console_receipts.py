#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_receipts.py - the page of a client shows its latest receipts, in Chromium"""
from lib import packet as p
from lib.console import given, look, open_page
from lib.tap import run, test, within

HTML = "<img src=x onerror=alert(1)>\"'&amp;"


@test
@within(240)
def the_page_of_a_client_has_its_receipts_and_their_identifiers_only_with_the_right_to_payloads(broker):
    broker.stop()
    broker.settings["plugins"].append({"name": "receipts", "topics": ["cmd/#"]})
    broker.start()
    device, backend = broker.client("charger7", properties={"maximum_packet_size": 200}), broker.client("backend")
    device.subscribed("cmd/#", qos=1)
    for topic, name, reason in ("cmd/7", "command-42", 0), ("cmd/" + HTML, HTML, 0x80):
        backend.published(topic, b"", 1, properties={"user_property": [("id", name)]})
        device.ack(p.PUBACK, device.expect_publish(topic).id, reason)
    backend.published("cmd/large", b"x" * 300, 1)
    for token, name in (broker.token, "client-receipts"), (broker.reader, "client-receipts-reader"):
        browser = open_page(broker, "Overview", token)
        browser.evaluate("location.hash = '#/client?id=charger7'")
        for text in "Latest receipts", "acknowledged", "refused", "cmd/" + HTML, "cmd/large":
            page = browser.sees("main", text)
        assert ("command-42" in page) == (token == broker.token), page
        look(browser, name)
        browser.leave()


run(given=given)
