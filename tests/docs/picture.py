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
SECONDS = 30


def publish_second(client, second):
    for i, room in enumerate(ROOMS):
        climate = {"temperature": round(21 + math.sin(second / 5 + i), 1), "humidity": 43 + i}
        if room == "kitchen" or second % 3 == 0:
            client.published("home/%s/climate" % room, json.dumps(climate).encode(), 1)
    for machine in range(12):
        client.published("factory/press-%d/cycles" % machine, b"%d" % second, 1)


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
        client, browser = broker.client("sensors"), Browser()
        for room in ROOMS:
            client.published("home/%s/light" % room, b"ON", 1, retain=True)
        client.published("home/status", b"online", 1, retain=True)
        try:
            browser.attach("")
            browser.resize((1280, 666), "dark")
            browser.open("http://%s:%d/#token=%s" % (*broker.address(), log_in(broker, "anna")))
            browser.sees("nav")
            browser.evaluate("location.hash = '#/topics?topic=home/kitchen/climate'")
            for second in range(SECONDS):
                publish_second(client, second)
                time.sleep(1)
            browser.sees(".series", "from")
            browser.screenshot(os.path.join(TOP, "contrib", "dashboard.png"))
        finally:
            browser.close()


main()
