#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""alerts.py - a chart reads only files in its own folder, so it has a copy of the alerts"""
import filecmp
import os

from lib.tap import run, test

CONTRIB = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib")


@test
def the_chart_has_the_same_alerts_as_the_example_for_prometheus():
    files = [os.path.join(CONTRIB, name) for name in ("prometheus/vibemq.yaml", "helm/vibemq/files/alerts.yaml")]
    assert filecmp.cmp(*files, shallow=False), "copy %s to %s" % tuple(files)


run()
