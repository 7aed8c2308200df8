#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""picture.py - takes the README's picture of the console, with the daemon in build-test; this is no test"""
import json
import math
import os
import sys
import time

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
ROOMS = "bedroom", "cellar", "garage", "kitchen", "living-room", "office"
ROUNDS = 3


def publish_round(clients, n):
    for i, (room, client) in enumerate(zip(ROOMS, clients)):
        climate = {"temperature": round(21 + math.sin(n / 2 + i), 1), "humidity": 43 + i}
        client.published("home/%s/climate" % room, json.dumps(climate).encode(), 1)
        if i % 3 == 1:
            client.published("home/%s/light" % room, b"OFF" if n % 2 else b"ON", 0, retain=True)
        time.sleep(0.37)


def main():
    os.environ.setdefault("VMQ_TOP_BUILDDIR", os.path.join(TOP, "build-test"))
    sys.path.insert(0, os.path.join(TOP, "tests"))
    sys.dont_write_bytecode = True
    from lib.accounts import add_operator
    from lib.browser import Browser
    from lib.control import with_control
    from lib.web import Broker, log_in

    broker = with_control(Broker())
    broker.settings["plugins"].append({"name": "auth", "allow_anonymous": True})
    with broker:
        add_operator(broker, "anna", "change,payloads")
        clients, browser = [broker.client("esp32-" + room) for room in ROOMS], Browser()
        try:
            browser.attach("")
            browser.resize((1300, 666), "dark")
            browser.open("http://%s:%d/#token=%s" % (*broker.address(), log_in(broker, "anna")))
            browser.sees("nav")
            browser.evaluate("location.hash = '#/topics?filter=home/#'")
            browser.sees(".status", "live")
            for n in range(ROUNDS):
                publish_round(clients, n)
            browser.sees(".status", "%d messages" % (8 * ROUNDS))
            browser.click(".entry", "kitchen")
            browser.sees(".changes", "temperature")
            browser.screenshot(os.path.join(TOP, "contrib", "dashboard.png"))
        finally:
            browser.close()


main()
