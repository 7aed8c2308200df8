# SPDX-License-Identifier: Apache-2.0
"""growth.py - contrib/docker/rebalance moves clients when the cluster has grown, and not when a pod restarts

The script counts its looks at the cluster, and sleeps between them. Here `sleep` waits for the test instead.
"""
import contextlib
import json
import os
import pathlib
import select
import signal
import subprocess
import tempfile

from lib.daemon import BUILD, die_with_parent
from lib.dead_nodes import SESSION, USE_ANOTHER_SERVER, Nodes, find_session
from lib.tap import reason_codes, run, test, within
from lib.wait import wait_until

SCRIPT = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib/docker/rebalance")
SLEEP = '#!/bin/sh\necho sleeps\nread -r line\n'
# It shows the file "status". A rebalance fails if there is a file "then", which becomes the status.
VIBEMQCTL = '#!/bin/sh\n[ "$1" = rebalance ] || exec cat status\necho "$@"\n! mv then status 2>/dev/null\n'
GROWN, SHRUNK = 6, 36       # looks


class Watcher:
    def __init__(self, folder, process):
        self.folder, self.process, self.said = folder, process, []

    def is_sleeping(self):
        while select.select([self.process.stdout], [], [], 0.01)[0]:
            line = self.process.stdout.readline().decode()
            assert line, "the script has ended"
            if line == "sleeps\n":
                return True
            self.said.append(line)
        return False

    def look(self, times, meanwhile=lambda: None):
        """Returns how many rebalances began."""
        self.said.clear()
        for _ in range(times):
            self.process.stdin.write(b"\n")
            wait_until(lambda: meanwhile() or self.is_sleeping(), 150, lambda: str(self.said))
        return sum("has grown" in line for line in self.said)

    def write(self, name, ready):
        codes = ["ready"] * ready + ["waiting", "draining", "stand_in"]
        (self.folder / name).write_text("".join(json.dumps({"code": code}) + "\n" for code in codes))

    def see(self, ready, times):
        self.write("status", ready)
        return self.look(times)


@contextlib.contextmanager
def watcher(control="", **programs):
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        for program, text in dict(programs, sleep=SLEEP).items():
            (folder / program).write_text(text)
            (folder / program).chmod(0o755)
        with subprocess.Popen(["bash", SCRIPT, "20"], cwd=name, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              env={"PATH": ":".join((name, BUILD, os.defpath)), "VIBEMQ_CONTROL": control},
                              bufsize=0, start_new_session=True, preexec_fn=die_with_parent) as process:
            try:
                one = Watcher(folder, process)
                wait_until(one.is_sleeping, 30)
                yield one
            finally:
                os.killpg(process.pid, signal.SIGKILL)


@test
def its_own_start_and_restarts_of_other_pods_are_no_growth():
    with watcher(vibemqctl=VIBEMQCTL) as one:
        for ready, times in ((0, GROWN), (3, 1), (2, SHRUNK - 1), (3, GROWN), (2, SHRUNK - 1), (3, GROWN)):
            assert one.see(ready, times) == 0, one.said


@test
def it_rebalances_once_when_added_pods_have_settled_also_after_the_cluster_was_smaller():
    with watcher(vibemqctl=VIBEMQCTL) as one:
        assert [one.see(3, 1), one.see(4, GROWN - 1), one.see(5, GROWN)] == [0, 0, 1]
        assert "from 3 to 5" in one.said[0] and "--rate 20" in one.said[1], one.said
        assert [one.see(5, GROWN), one.see(4, SHRUNK), one.see(5, GROWN)] == [0, 0, 1]


@test
def a_failure_is_repeated_only_if_a_node_came_or_went():
    with watcher(vibemqctl=VIBEMQCTL) as one:
        one.see(3, 1)
        one.write("then", 3)
        assert one.see(4, GROWN) == 1
        one.write("then", 4)
        assert [one.see(4, GROWN), one.see(4, SHRUNK)] == [1, 0]


@test
@within(300)
@reason_codes
def clients_arrive_at_a_new_node():
    def reconnect():
        for name, client in list(clients.items()):
            if select.select([client.socket], [], [], 0)[0]:
                client.expect_closed(USE_ANOTHER_SERVER)
                clients[name] = find_session(new, name)

    with Nodes() as nodes, watcher(nodes[1].control) as one:
        clients = {name: nodes[1 + i % 3].client(name, **SESSION) for i, name in enumerate("abcdefghijkl")}
        assert one.look(GROWN + 1) == 0
        new = nodes.add()
        new.start()
        wait_until(lambda: one.look(1, reconnect), 200)
        assert "from 3 to 4" in one.said[0] and "balanced" in one.said[1], one.said
        assert [node.status()["clients"] for node in nodes.nodes] == [3] * 4


run()
