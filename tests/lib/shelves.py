# SPDX-License-Identifier: Apache-2.0
"""shelves.py - a single broker with a backlog, and the files of its segments"""
import contextlib
import json
import pathlib

from lib.backlogs import backend, drain, leave, pile_up
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.journal import run_program
from lib.wait import wait_until


def with_shelf(broker):
    broker.folder = pathlib.Path(broker.dir, "journal")
    broker.persist = {"name": "persist", "path": broker.folder, "file_size": "512KiB"}
    broker.settings.setdefault("plugins", []).append(broker.persist)
    with_control(broker)
    return broker


@contextlib.contextmanager
def broker_with_shelf(_):
    """For run(given=…). The default limit of a queue would depend on the disk."""
    with with_shelf(Daemon({"limits": {"max_queued_messages": 0, "max_queued_bytes": "1GiB"}})) as broker:
        yield broker


def counter(broker, name):
    return next(line["value"] for line in ask(broker, "counters") if line["counter"] == "vibemq_" + name)


def files(broker):
    """Also those that are not finished."""
    return sorted(broker.folder.glob("segments/*"))


def await_empty_shelf(broker):
    wait_until(lambda: not files(broker), 60, lambda: "the removal of %s" % files(broker))


def make_backlog(broker, n_segments, **how):
    """For the client "backend". Returns the number of messages."""
    leave(backend(broker, **how))
    n = 0
    while counter(broker, "persist_segments") < n_segments:
        pile_up(broker, range(n, n + 100))
        n += 100
    broker.await_idle()
    pile_up(broker, range(n, n + 10))
    return n + 10


def take_all(broker, n, name="backend"):
    return drain(backend(broker, name, session_present=1), n - 1)


def dump(folder):
    return [json.loads(line) for line in run_program("dump", folder).splitlines()]


def list_segments(broker):
    """Of a stopped broker, in the order of the queue: each file with the numbers of its messages."""
    found = []
    for line in dump(broker.folder):
        if line["type"] == "segment":
            found.append((broker.folder / "segments" / (line["key"] + ".seg"), []))
        elif line["type"] == "sealed_message":
            found[-1][1].append(int(line["payload"]))
    return found
