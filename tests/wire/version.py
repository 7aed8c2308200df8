# SPDX-License-Identifier: Apache-2.0
"""version.py - the daemon names its version and commit, and all packages have that version"""
import os
import pathlib
import re
import subprocess

from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.tap import run, test

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])


def first(pattern, path):
    return re.search(pattern, (TOP / path).read_text(encoding="utf-8"), re.M)[1]


VERSION = first(r"^AC_INIT\(\[vibemq\], \[(.*?)\]", "configure.ac")


def is_commit(name):
    return subprocess.run(["sh", "-c", 'test -e .git && git cat-file commit "$0"', name], cwd=TOP,
                          capture_output=True).returncode == 0


@test
def the_flag_and_the_status_name_the_commit_if_the_source_has_one():
    printed = subprocess.check_output([Daemon.binary, "--version"], text=True)
    with with_control(Daemon()) as broker:
        status = ask(broker, "status")[0]
    assert status["version"] == VERSION
    if is_commit("HEAD"):
        assert is_commit(status["commit"]) and printed == "vibemqd %s (%s)\n" % (VERSION, status["commit"]), printed
    else:
        assert "commit" not in status and printed == "vibemqd %s\n" % VERSION, printed


@test
def the_debian_package_and_the_chart_have_the_same_version():
    assert first(r"^vibemq \((.*)-\d+\)", "contrib/debian/changelog") == VERSION
    assert first(r"^appVersion: (.*)", "contrib/helm/vibemq/Chart.yaml") == VERSION


run()
