#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""feature_loads.py - every load of ./dev bench --features runs at a tiny size, and wrong counts are noticed"""
import contextlib
import io
import sys
from unittest import mock

import features
from feature_groups import commands, forwarding, publishing, sessions, users
from feature_groups.engine import Group
from lib import mosquitto
from lib.exports import shared_postgres
from lib.tap import run, skip, test, within


def measure(family):
    if mosquitto.PROGRAM is None:
        skip("mosquitto is not installed")
    for group in family.GROUPS:
        assert {row.reference for row in group.rows.values()} <= {"", *group.rows}, group.name
        costs = features.measure(group, list(group.rows), 3, seed=2, scale=0.001).costs
        assert min(costs.values()) >= 0 < max(costs.values()), costs


@test
@within(120)
def the_loads_of_publishing_run():
    measure(publishing)


@test
@within(120)
def the_loads_of_commands_run():
    measure(commands)


@test
@within(120)
def the_loads_of_sessions_run():
    measure(sessions)


@test
@within(120)
def the_loads_of_users_run():
    shared_postgres()       # skips the test if it is not installed
    measure(users)


@test
@within(120)
def the_loads_of_forwarding_run():
    shared_postgres()
    measure(forwarding)


def run_main(*words):
    """Returns the names of the rows in the output, and the complaint with which it has ended."""
    with mock.patch.object(sys, "argv", ["features.py", *words]), contextlib.redirect_stderr(io.StringIO()), \
            contextlib.redirect_stdout(io.StringIO()) as output:
        try:
            complaint = features.main()
        except SystemExit as end:
            complaint = end.code
    return [line.split()[1] for line in output.getvalue().splitlines() if line.startswith("| ")], complaint


@test
def a_named_row_is_shown_with_its_reference():
    assert run_main("--scale", "0.001", "publish/http-bulk") == (["row", "mqtt-burst", "http-bulk"], None)
    assert run_main("publish/absent") == run_main("--scale", "0") == ([], 2)


@test
def a_surplus_message_fails_its_group_and_the_next_one_still_runs():
    def deliver_copies(copies):
        def load(one, n):
            broker = one.broker()
            sink = one.client(broker, "sink", *("#", "$share/a/#")[:copies])
            one.deliver("copy", [broker], [one.client(broker, "source")], one.inputs.packets(1), [sink])
        return Group("copies%d" % copies, load, 1, "messages", "copy message")

    with mock.patch.object(features, "GROUPS", [deliver_copies(2), deliver_copies(1)]):
        assert run_main() == (["row", "copy"], "these groups have failed: copies2")


run()
