# SPDX-License-Identifier: Apache-2.0
"""history.py - the timeline of a daemon, and the file in its `folder` that keeps it"""
import pathlib

from lib.control import ask
from lib.wait import wait_until


def events(daemon, **arguments):
    return [line for line in ask(daemon, "timeline", **arguments) if line["type"] == "event"]


def await_events(daemon, **arguments):
    return wait_until(lambda: events(daemon, **arguments), 60, lambda: (arguments, ask(daemon, "timeline")))[0]


def file_of(daemon):
    return pathlib.Path(daemon.folder, "history")


def await_saved(daemon, text):
    wait_until(lambda: file_of(daemon).exists() and text in file_of(daemon).read_text(errors="replace"), 60, text)


def history_line(*fields):
    """As src/control/health/past.h describes it."""
    text, checksum = "\t".join(map(str, fields)), 5381
    for byte in text.encode("ascii"):
        checksum = (33 * checksum + byte) & 0xFFFFFFFF
    return "%08x\t%s\n" % (checksum, text)


def write_history(daemon, lines):
    file_of(daemon).parent.mkdir(exist_ok=True)
    file_of(daemon).write_text("".join(history_line(*fields) for fields in lines))
