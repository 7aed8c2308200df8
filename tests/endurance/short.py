#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""short.py - `./dev endure` runs, and finds what it is meant to find"""
import contextlib
import io
import os
import random
import tempfile
from unittest import mock

from endurance import load, main
from endurance.levels import Trend, judge
from lib.tap import diagnose, run, test, within


def trend(shape, minutes=100):
    """Of memory in KiB, with noise, and with a peak in each failover."""
    noise = random.Random(1)
    return judge([(s, 10000 + shape(s) + noise.randrange(200) + 8000 * (s % 180 < 20))
                  for s in range(0, minutes * 60 + 1, 3)], 512)


@test
def a_level_a_saw_tooth_and_a_single_step_are_no_leak():
    assert trend(lambda s: 0) == Trend.LEVEL
    for period in 70, 400, 1000:
        assert trend(lambda s: s % period / period * 5000) == Trend.LEVEL, period
    assert trend(lambda s: 30000 * (s > 1500)) == Trend.LEVEL
    assert trend(lambda s: 2000 * (s > 4200)) == Trend.LEVEL


@test
def a_slow_leak_is_found_also_below_a_saw_tooth():
    assert trend(lambda s: s / 4) == Trend.GROWING
    assert trend(lambda s: s / 2 + s % 400 * 5) == Trend.GROWING
    assert trend(lambda s: 30000 * (s > 4800)) == Trend.GROWING
    assert judge([(s, 40 + s // 720) for s in range(0, 6000, 3)], 2) == Trend.GROWING


@test
def a_short_run_and_one_with_few_samples_are_not_judged():
    assert trend(lambda s: 0, minutes=40) == Trend.UNKNOWN
    assert judge([(s, 1) for s in range(0, 6000, 600)], 1) == Trend.UNKNOWN


def is_growth_reported(bytes_per_connect):
    with tempfile.NamedTemporaryFile("w") as samples, contextlib.redirect_stdout(io.StringIO()):
        print("seconds", *main.SLACK, "connects", file=samples)
        for s in range(0, 6001, 3):
            print(s, 10000 + 6 * s * bytes_per_connect // 1024, 35, 13, 3000, 6 * s, file=samples, flush=True)
        try:
            main.report(samples.name, 6000)
        except AssertionError as error:
            return "do not level off: memory_kib" in str(error)
    return False


@test
def the_list_of_recent_connections_is_no_leak_but_64_more_bytes_for_each_are():
    assert not is_growth_reported(main.NOTE_BYTES) and is_growth_reported(main.NOTE_BYTES + 64)


@test
def only_the_expected_outcome_counts_and_a_false_acknowledgement_is_reported():
    series, arrived = "cmd/device-node1/backend-node2", load.Tally()
    book = load.Book(None, [series, "visitor-node1"], {series: arrived})
    counts = {series: 1, "visitor-node1": 0}
    book.note({"id": series + " 0", "outcome": "no_subscribers"})
    assert book.missing(counts) == ["the command 0 of %s lacks the receipt `acknowledged`" % series]
    arrived.append(0)
    book.note({"id": series + " 0", "outcome": "acknowledged"})
    assert not book.missing(counts) and not book.failure
    for id in series + " 1", "visitor-node1 0":
        book.failure = None
        book.note({"id": id, "outcome": "acknowledged"})
        assert id in book.failure


@mock.patch.object(load.Visitors, "BRIEF_S", 2)
def endure():
    """Returns what a run with Postgres() prints, why it has failed, and the files that it has left."""
    output, failure = io.StringIO(), ""
    with tempfile.TemporaryDirectory() as results, contextlib.redirect_stdout(output):
        try:
            main.endure(0.2, None, results)
        except AssertionError as error:
            failure = str(error)
        files = sorted(os.listdir(results))
    diagnose(output.getvalue() + failure)
    return output.getvalue(), failure, files


@test
@within(180)
def a_short_run_loses_no_message_or_receipt_and_does_not_claim_that_the_use_levels_off():
    output, failure, files = endure()
    assert not failure, failure
    assert "restarts 2. Every acknowledged message has arrived" in output
    assert all(outcome in output.partition("has its receipt:")[2] for outcome in load.OUTCOMES.values())
    assert output.count(Trend.UNKNOWN.value) == 4 and files == ["samples.tsv"]


@test
@within(180)
def a_lost_message_and_a_missing_receipt_are_reported_and_the_logs_are_kept():
    with mock.patch.object(main, "RULE", main.RULE + " WHERE number > 0"), mock.patch.object(load, "GRACE_S", 2):
        with mock.patch.object(main, "COMMANDS", "cmd/+/backend-node1"):
            _, failure, files = endure()
    assert "PostgreSQL lacks the acknowledged message 0 of" in failure, failure
    assert "the command 0 of cmd/device-node1/backend-node2 lacks the receipt `acknowledged`" in failure, failure
    assert files == ["node1.log", "node2.log", "node3.log", "samples.tsv"]


run()
