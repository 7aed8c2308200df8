#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""alerts.py - a chart reads only files in its own folder, so it has a copy of the alerts"""
import filecmp
import json
import os
import subprocess
import sys
import tempfile

from lib.tap import run, test

CONTRIB = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib")


@test
def the_chart_has_the_same_alerts_as_the_example_for_prometheus():
    files = [os.path.join(CONTRIB, name) for name in ("prometheus/vibemq.yaml", "helm/vibemq/files/alerts.yaml")]
    assert filecmp.cmp(*files, shallow=False), "copy %s to %s" % tuple(files)


def check_firing(alert, instances, series):
    """`series` has the values of each instance's metrics, one for each minute. Only `instances` fire at the end."""
    case = {"interval": "1m",
            "input_series": [{"series": 'vibemq_%s{instance="%s"}' % (name, instance), "values": values}
                             for instance, metrics in series.items() for name, values in metrics.items()],
            "promql_expr_test": [{
                "expr": 'count by (instance) (ALERTS{alertname="%s",alertstate="firing"})' % alert, "eval_time": "100m",
                "exp_samples": [{"labels": '{instance="%s"}' % name, "value": 1} for name in instances]}]}
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [os.path.abspath(CONTRIB + "/prometheus/vibemq.yaml")], "tests": [case]}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], stdout=sys.stderr, check=True)


@test
def a_disk_is_nearly_full_below_a_tenth_and_5_gib():
    check_firing("VibemqDiskNearlyFull", ["small", "large"], {
        name: {"persist_disk_free_bytes": "%d+0x100" % (free << 20),
               "persist_disk_size_bytes": "%d+0x100" % (size << 20)}
        for name, free, size in (("small", 16, 256), ("half", 128, 256), ("large", 4000, 10**6),
                                 ("roomy", 50000, 10**6))})


@test
def a_rule_is_reported_if_all_of_its_messages_are_suspicious():
    check_firing("VibemqRuleSkipsAll", ["never", "broken"], {
        name: {"rule_suspicious_total": suspicious + "x100", "rule_skipped_total": skipped + "x100",
               "export_sent_total": sent + "x100"}
        for name, suspicious, skipped, sent in (
            ("never", "600+0", "600+0", "0+0"), ("broken", "0+5", "70+5", "9+0"), ("idle", "0+0", "0+0", "0+0"),
            ("calm", "0+0", "0+5", "0+0"), ("mixed", "0+2", "0+5", "0+0"), ("sending", "0+5", "0+5", "0+1"))})


@test
def a_backup_is_missed_after_26_hours_unless_there_never_was_one():
    series = [{"series": 'vibemq_last_backup_timestamp_seconds{instance="%s"}' % name, "values": "%d+0x29" % time_s}
              for name, time_s in (("never", 0), ("old", 3600), ("recent", 3 * 3600))]
    expected = {"expr": 'count by (instance) (ALERTS{alertname="VibemqBackupOld",alertstate="firing"})',
                "eval_time": "29h", "exp_samples": [{"labels": '{instance="old"}', "value": 1}]}
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [os.path.abspath(CONTRIB + "/prometheus/vibemq.yaml")], "evaluation_interval": "1h",
                   "tests": [{"interval": "1h", "input_series": series, "promql_expr_test": [expected]}]}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], stdout=sys.stderr, check=True)


run()
