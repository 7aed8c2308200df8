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
