# SPDX-License-Identifier: Apache-2.0
"""scaling.py - counts the syncs of a cluster, and the nodes that run its exports"""
import contextlib
import os
import tempfile
from unittest import mock

from lib.daemon import BUILD
from lib.wait import wait_until


@contextlib.contextmanager
def counted_syncs():
    """Gives a function that returns the syncs of all programs which are started in this context."""
    with tempfile.NamedTemporaryFile() as tally, mock.patch.dict(
            os.environ, VMQ_SYNCS=tally.name, LD_PRELOAD=os.path.join(BUILD, "tests/fake/.libs/counted_syncs.so"),
            ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"):
        yield lambda: os.path.getsize(tally.name)


def add_exports(nodes, url, n, **options):
    """Their names have equal lengths."""
    for node in nodes:
        node.settings["plugins"].append({"name": "export", "to": [
            {"name": "part%d" % i, "topics": ["part%d" % i], "webhook": url, **options} for i in range(n)]})


def await_exporters(nodes, n):
    """Returns the node of each export, when each runs on exactly one."""
    def running():
        return [(line["export"], node.name) for node in nodes for line in node.answer("exports")
                if line.get("state") == "running"]
    return wait_until(lambda: len(found := running()) == len(dict(found)) == n and dict(found), 60, running)[0]
