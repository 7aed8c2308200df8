# SPDX-License-Identifier: Apache-2.0
"""dead_nodes.py - a cluster whose nodes go on for each other, and steps that its tests share"""
import contextlib
import os
import re
import signal

from lib import cluster, packet as p
from lib.cluster import Node
from lib.control import with_control
from lib.pair import Secured
from lib.wait import wait_until

# A client waits until another node goes on with its session: for 30 s at most, the default of claim_timeout.
SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}, "timeout": 35}
UNLIMITED = {"limits": {"max_queued_messages": 0, "max_queued_bytes": 0}}


class Nodes(Secured):
    def __init__(self, **how):
        how = {"secured": True, "move_sessions": True, "copy": True, "takeover": True, "settings": UNLIMITED, **how}
        on_disk, name = how.pop("on_disk", False), how.pop("name", "node1")
        has_control = how.pop("has_control", False)
        super().__init__(**how)
        for node in self.nodes if has_control else ():
            with_control(node)
        self[1].options["node_id"] = self[1].name = name
        for node in self.nodes if on_disk else ():
            node.settings["plugins"].append({"name": "persist", "path": os.path.join(node.dir, "journal")})

    def __enter__(self):
        super().__enter__()
        for node in self.nodes:
            wait_until(lambda: cluster.holder(node), 20, node.log)
        return self

    def __exit__(self, *what):
        """Processes for dead nodes would try for a while to save their journals, and disturb the next test."""
        logs = [node.whole_log() for node in self.nodes]
        try:
            super().__exit__(*what)
        finally:
            kill_stand_ins("".join(logs))


def kill_stand_ins(log):
    for pid in re.findall(r"process (\d+) of this node stands in", log):
        with contextlib.suppress(OSError):
            if os.readlink("/proc/%s/exe" % pid) == os.path.realpath(Node.binary):
                os.kill(int(pid), signal.SIGKILL)


def crash(node):
    """Ends all processes of the node at once, as the loss of a machine does."""
    kill_stand_ins(node.log())
    node.kill()


def for_test(one):
    return Nodes(**one.config)


def leave_session(node, name, qos):
    client = node.client(name, **SESSION)
    client.subscribed("a", qos=qos)
    client.disconnect()


def find_session(node, name):
    """The client waits until a process has gone on with its session."""
    return node.client(name, session_present=1, **SESSION)


def take_both(client):
    payloads = set()
    while payloads != {b"1", b"2"}:     # the last one may wait until all nodes have noticed the move
        payloads.add(client.acknowledged(client.expect(p.PUBLISH, 40)).payload)
