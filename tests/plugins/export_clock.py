#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""export_clock.py - an export has the right times, and no lag, when the clock is set while messages wait"""
import contextlib
import json
import time

from lib.clock import set_clock, with_clock
from lib.exports import Exporter, Hook
from lib.tap import run, test
from lib.wait import wait_until

DAY = 86400
EPOCH = 10 - int(time.time())
OWN_TIME = int(time.time()) - 1000


@contextlib.contextmanager
def waiting_export(offset):
    with Hook() as hook:
        hook.always(503)
        broker = with_clock(Exporter(True, webhook=hook.url, time_member="ts"))
        set_clock(broker, offset)
        with broker:
            yield broker, hook


def send_pair(broker):
    broker.send(b"no time", json.dumps({"ts": OWN_TIME}).encode())


def expect_right_times(broker, hook, began, n_pairs):
    wait_until(lambda: broker.line().get("state") == "retrying", 25, broker.line)
    line = broker.line()
    assert max(line["lag_s"], line["oldest_s"]) <= time.time() - began + 2, line
    hook.always(200)
    broker.reload()
    wait_until(lambda: len(hook.events()) >= 2 * n_pairs, 60, broker.line)
    for event in hook.events():
        assert began - 2 <= event["publish_received_at"] / 1000 <= time.time() + 2, event
        assert event["timestamp"] == (OWN_TIME * 1000 if "ts" in event["payload"] else event["publish_received_at"])


@test
def messages_from_every_setting_of_the_clock_get_the_right_time():
    began = time.time()
    with waiting_export(EPOCH) as (broker, hook):
        for offset in -3 * DAY, 400 * DAY, 0:
            send_pair(broker)
            set_clock(broker, offset)
        send_pair(broker)
        expect_right_times(broker, hook, began, 4)


@test
def a_restart_forgets_no_correction_and_moves_no_right_time():
    began = time.time()
    with waiting_export(0) as (broker, hook):
        for offset in -3 * DAY, 0:
            send_pair(broker)
            broker.stop()
            set_clock(broker, -3 * DAY)
            broker.start()
            send_pair(broker)
            set_clock(broker, offset)
        broker.stop()
        broker.start()
        expect_right_times(broker, hook, began, 4)


@test
def a_clock_that_shows_1970_believes_the_time_in_a_payload():
    with waiting_export(EPOCH) as (broker, hook):
        hook.always(200)
        send_pair(broker)
        wait_until(lambda: len(hook.events()) == 2, 60, broker.line)
        assert hook.events()[1]["timestamp"] == OWN_TIME * 1000


run()
