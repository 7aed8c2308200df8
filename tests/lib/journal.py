# SPDX-License-Identifier: Apache-2.0
"""journal.py - brokers whose journal is kept by a small plugin for tests, or on disk; and vibemq-journal"""
import contextlib
import os
import subprocess

from lib import tiny
from lib.daemon import BUILD, Daemon
from lib.tap import PATIENCE

PROGRAM = os.path.join(BUILD, "vibemq-journal")


def run_program(command, folder, lines="", status=0):
    """Returns what vibemq-journal has printed: with status 0 on its standard output, else the messages."""
    done = subprocess.run([PROGRAM, command, folder], input=lines, capture_output=True, text=True,
                          timeout=60 * PATIENCE, check=False)
    assert done.returncode == status, (command, done)
    return done.stderr if status else done.stdout


def broker_on_disk(folder):
    """A broker that is not started yet."""
    return Daemon({"plugins": [{"name": "persist", "path": folder, "file_size": "64KiB"}]})


@contextlib.contextmanager
def broker_with_a_journal(one):
    """For run(given=…). The settings are those of the test's @config."""
    broker = Daemon(one.config)
    broker.journal = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [tiny.section("journal", "journal", word=broker.journal)]
    with broker:
        yield broker
