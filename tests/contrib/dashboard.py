#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""dashboard.py - the Grafana dashboard shows dead nodes, and every kind of dropped message

Prometheus evaluates the panels' queries. Grafana does not run.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess

from lib.tap import run, skip, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
PANELS = json.loads((TOP / "contrib/grafana/vibemq.json").read_text(encoding="utf-8"))["panels"]
STATS = {panel["title"]: panel for panel in PANELS if panel["type"] == "stat"}
(TABLE,) = (panel for panel in PANELS if panel["type"] == "table")
NOT_READY, NO_NODE, SILENT = "Nodes that are not ready", -1, 3
# A counter whose name or help text has one of these words belongs in the panel of drops, unless it counts no messages.
LOSS = r"(?i)drop|\blost\b|discard|delete|purge|expire|not be queued"
NO_MESSAGES = {"vibemq_bridge_failures_total", "vibemq_cluster_clean_starts_dropped_total",
               "vibemq_sessions_expired_total"}
# These count receipts for drops that the panel already shows.
NO_MESSAGES |= {"vibemq_receipts_dropped_total", "vibemq_receipts_expired_total"}
HOURS = 3


def query_of(target):
    return target["expr"].replace("$instance", ".*").replace("$__rate_interval", "1m")


def node(name, up, values, job="brokers"):
    """Its series. Without `values`, the target has never answered as a broker."""
    labels = 'job="%s",instance="%s"' % (job, name)
    gauges = {"ready": 1, "health": 0, "clients": 5, "publishes_received_total": 7, "publishes_sent_total": 7}
    return [{"series": "up{%s}" % labels, "values": up}] + [
        {"series": "vibemq_%s{%s}" % (metric, labels), "values": values.replace("V", str(value))}
        for metric, value in gauges.items() if values]


def alive(name, **how):
    return node(name, "1+0x%d" % (HOURS * 60), "V+0x%d" % (HOURS * 60), **how)


def dead(name, **how):
    return node(name, "1 1 0+0x%d" % (HOURS * 60), "V V stale", **how)


def stranger(name, up, **how):
    return node(name, "%d+0x%d" % (up, HOURS * 60), None, **how)


def check(series, *expected):
    """Each expectation is a query and its values by their labels, some hours after the series have begun."""
    if not shutil.which("promtool"):
        skip("promtool is not installed")
    cases = [{"expr": "sum by (instance, reason) (%s)" % query, "eval_time": "%dh" % HOURS,
              "exp_samples": [{"labels": "{%s}" % labels, "value": value} for labels, value in values.items()]}
             for query, values in expected]
    text = json.dumps({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": cases}]})
    done = subprocess.run(["promtool", "test", "rules", "/dev/stdin"], input=text, capture_output=True, text=True,
                          check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def stat(title):
    return query_of(STATS[title]["targets"][0])


def silent_rows(*names):
    return query_of(TABLE["targets"][0]), {'instance="%s",reason="the node does not answer"' % one: 0 for one in names}


@test
def other_targets_of_prometheus_raise_no_alarm():
    check(alive("a") + stranger("web", 1) + stranger("db", 0) + stranger("printer", 0, job="office"),
          (stat(NOT_READY), {"": 0}), (stat("Health"), {'instance="a"': 0}), (stat("Clients"), {"": 5}), silent_rows())


@test
def a_node_that_has_died_or_has_never_answered_is_named():
    check(alive("a") + dead("b") + stranger("c", 0), (stat(NOT_READY), {"": 2}), silent_rows("b", "c"),
          (stat("Health"), {'instance="a"': 0, 'instance="b"': SILENT, 'instance="c"': SILENT}))
    check(dead("b") + stranger("web", 1), (stat(NOT_READY), {"": 1}), silent_rows("b"))


@test
def no_panel_looks_fine_when_all_nodes_are_dead():
    check(dead("a") + dead("b"), (stat(NOT_READY), {"": 2}), silent_rows("a", "b"),
          (stat("Health"), {'instance="a"': SILENT, 'instance="b"': SILENT}),
          *((stat(title), {"": NO_NODE}) for title in STATS.keys() - {NOT_READY, "Health"}),
          *((query_of(target), {}) for panel in PANELS if panel["type"] == "timeseries" for target in panel["targets"]))
    assert STATS["Health"]["fieldConfig"]["defaults"]["mappings"][0]["options"][str(SILENT)]["color"] == "red"


@test
def nor_when_prometheus_has_no_nodes_among_its_targets():
    check(node("a", "1 1 stale", "V V stale"), *((stat(title), {"": NO_NODE}) for title in STATS),
          (query_of(TABLE["targets"][0]), {'reason="no node answers"': 1}))
    for title, panel in STATS.items():
        assert panel["targets"][0]["instant"], "%s would show the last value of a series that has ended" % title
        assert panel["fieldConfig"]["defaults"]["mappings"][0]["options"][str(NO_NODE)]["color"] == "red", title


@test
def each_counter_of_dropped_messages_is_shown():
    page = (TOP / "man/vibemq-counters.7").read_text(encoding="utf-8")
    drops = {name for name, text in re.findall(r"(?ms)^\.It Li (\w+_total)\n(.*?)(?=^\.)", page)
             if re.search(LOSS, name + " " + text)}
    assert NO_MESSAGES < drops and "vibemq_dropped_queue_full_total" in drops, drops
    (panel,) = (panel for panel in PANELS if panel["title"] == "Messages dropped per second")
    missing = drops - NO_MESSAGES - set(re.findall(r"vibemq_\w+", json.dumps(panel)))
    assert not missing, "add these to the panel in contrib/grafana/vibemq.json: %s" % sorted(missing)


@test
def each_outcome_of_the_receipts_is_shown():
    page = (TOP / "man/vibemq-counters.7").read_text(encoding="utf-8")
    outcomes = set(re.findall(r"vibemq_receipts_\w+", page)) - {"vibemq_receipts_lost_total"}
    (panel,) = (panel for panel in PANELS if panel["title"].startswith("Receipts"))
    assert outcomes and outcomes == set(re.findall(r"vibemq_\w+", json.dumps(panel))), outcomes


@test
def panels_and_their_queries_have_different_identifiers():
    for names in [[panel["id"] for panel in PANELS]] + [[one["refId"] for one in panel["targets"]] for panel in PANELS]:
        assert len(set(names)) == len(names), names


run()
