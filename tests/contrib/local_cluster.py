#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""local_cluster.py - runs what `./dev cluster` prints, in a network namespace, as the ports are fixed"""
import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request

from lib.daemon import BUILD, TROUBLE
from lib.machine import has_namespaces, need_namespaces, unshare
from lib.tap import PATIENCE, run, test, within
from lib.wait import wait_until

SCRIPT = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib", "local-cluster", "run")


@contextlib.contextmanager
def a_checkout(_):
    """A folder whose ./dev builds nothing."""
    need_namespaces()
    with tempfile.TemporaryDirectory(prefix="vibemq-") as top:
        os.mkdir(os.path.join(top, "build"))
        for name in ("vibemqd", "vibemqctl", ".libs"):
            os.symlink(os.path.join(BUILD, name), os.path.join(top, "build", name))
        with open(os.path.join(top, "dev"), "w", encoding="utf-8") as file:
            file.write('#!/bin/sh\nshift\nexec "%s" build "$@"\n' % SCRIPT)
        os.chmod(file.name, 0o755)
        try:
            yield top
        finally:
            subprocess.run(["./dev", "cluster", "stop"], cwd=top, capture_output=True, check=False)


def shell(top, line, status=0):
    done = subprocess.run(line, shell=True, cwd=top, capture_output=True, text=True, timeout=150 * PATIENCE,
                          check=False)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def introduction(process):
    text = ""
    while "Ctrl-C" not in text:
        line = process.stdout.readline()
        assert line, text
        text += line
    return text


def logs(top):
    return shell(top, "cat build/cluster/node?.log")


@test
@within(240)
def the_printed_lines_work_and_ctrl_c_leaves_nothing(top):
    process = subprocess.Popen(["./dev", "cluster"], cwd=top, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                               text=True, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    try:
        text = introduction(process)
        assert " info " not in text and "no replica" not in text, text
        status, _, _, retain, read, *crash = re.findall(r"^    (\S.*)$", text, re.M)
        assert shell(top, status).count("ready") == 3
        assert shell(top, retain) == "" and shell(top, read) == "status/node2 online\n"
        said = [shell(top, line) for line in crash]
        assert said[3] == "I have survived\n" and said[4] == "node2 is ready.\n", said

        address, token = re.search(r"(http://127\.0\.0\.1:9883/)#token=(\w+)", text).groups()
        request = urllib.request.Request(address + "api/status", headers={"Authorization": "Bearer " + token})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            assert b'"node":"node1"' in answer.read()
        assert "running already" in shell(top, "./dev cluster", 1)
        assert "node2 is running" in shell(top, "./dev cluster start 2", 1)
        assert "usage" in shell(top, "./dev cluster kill 4", 64) and not TROUBLE.search(logs(top))

        shell(top, "./dev cluster kill 1 && ./dev cluster kill 2 && ./dev cluster kill 3")
        assert "no quorum: start another one" in shell(top, "./dev cluster start 1")

        folder = os.readlink(os.path.join(top, "build", "cluster"))
        pids = shell(top, "cat build/cluster/node?.pid").split()
        process.send_signal(signal.SIGINT)
        assert process.wait(120 * PATIENCE) == 0 and not os.path.exists(folder)
        wait_until(lambda: not any(os.path.exists("/proc/%s/exe" % pid) for pid in pids), 30)
    finally:
        process.kill()
        process.communicate()


@test
@within(120)
def a_port_that_is_in_use_is_named(top):
    with socket.create_server(("127.0.0.1", 1883)):
        said = shell(top, "./dev cluster", 1)
    assert "node1 has ended" in said and "127.0.0.1:1883" in said, said
    assert "not running" in shell(top, "./dev cluster kill 1", 1)


if "VMQ_OWN_NETWORK" not in os.environ and "--list" not in sys.argv and has_namespaces():
    os.environ["VMQ_OWN_NETWORK"] = "1"
    os.execvp("unshare", [*unshare("--net"), "sh", "-c", 'ip link set lo up && exec "$@"', "sh",
                          sys.executable, *sys.argv])
run(given=a_checkout)
