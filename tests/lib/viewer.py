# SPDX-License-Identifier: Apache-2.0
"""viewer.py - reads the message stream at a control socket"""
import time

from lib.control import Operator
from lib.tap import PATIENCE


class Viewer(Operator):
    """Is ready when `n_nodes` nodes have begun to stream."""

    def __init__(self, daemon, topic="#", n_nodes=1, **arguments):
        super().__init__(daemon)
        self.send("trace", topic=topic, values=True, **arguments)
        for _ in range(n_nodes):
            line = self.line()
            assert line["type"] == "stream" and line["left_out"] == 0, line

    def next(self, kind="message", **members):
        """Skips heartbeats and errors, but no message."""
        deadline = time.monotonic() + 10 * PATIENCE
        while (line := self.line())["type"] != kind or not members.items() <= line.items():
            assert line["type"] != "message" and not line.get("left_out"), line
            assert time.monotonic() < deadline, "no line %s with %s" % (kind, members)
        return line
