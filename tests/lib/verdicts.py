# SPDX-License-Identifier: Apache-2.0
"""verdicts.py - what vibemqctl, the metrics and the alerts say of a node's health"""
import json
import os
import re
import subprocess

from lib.control import ask, start_vibemqctl
from lib.users import write
from lib.wait import wait_until
from lib.web import fetch

RULES = os.path.join(os.path.abspath(os.environ["VMQ_TOP_SRCDIR"]), "contrib", "prometheus", "vibemq.yaml")
HEALTHY, DEGRADED, NOT_SERVING = 0, 3, 4


def await_output(node, command, pattern, status=0):
    """A node that stands still for a moment changes the verdict, so each look may have to be repeated."""
    def look():
        with start_vibemqctl(node, command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            return process.communicate()[0], process.returncode

    def matches():
        output, code = look()
        return code == status and re.search(pattern, output, re.M)
    wait_until(matches, 60, look)


def await_metrics(node, *texts):
    def look():
        metrics = fetch(node, "/metrics")[1]
        return all(text in metrics for text in texts) and metrics
    return wait_until(look, 60, lambda: ask(node, "health"))[0]


def check_alerts(node, metrics, *alerts, description=None, minutes=3):
    """Exactly these alerts fire if Prometheus reads these metrics for so many minutes."""
    series = [{"series": '%s{instance="i",%s}' % (name, labels), "values": value + "+0x%d" % minutes}
              for name, labels, value in re.findall(r"^(\w+)(?:{(.*)})? (\S+)$", metrics, re.M)]
    case = {"interval": "1m", "input_series": series, "promql_expr_test": [{
        "expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "%dm" % minutes,
        "exp_samples": [{"labels": '{alertname="%s"}' % alert, "value": 1} for alert in alerts]}]}
    if description:
        case["alert_rule_test"] = [{"eval_time": "3m", "alertname": "VibemqDegraded", "exp_alerts": [{
            "exp_labels": {"instance": "i", "severity": "warning"},
            "exp_annotations": {"summary": "i is not healthy", "description": description}}]}]
    path = write(node, "alerts.yaml", json.dumps({"rule_files": [RULES], "tests": [case]}))
    result = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
