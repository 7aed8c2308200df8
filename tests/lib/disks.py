# SPDX-License-Identifier: Apache-2.0
"""disks.py - small file systems that only one broker sees; they need root"""
import contextlib
import os
import pathlib
import subprocess

from lib import packet as p
from lib.daemon import Daemon, die_with_parent
from lib.machine import need_namespaces
from lib.mqtt import Closed
from lib.tap import skip


@contextlib.contextmanager
def mounted(broker, folder, size):
    """The broker sees a new file system there. Yields the path at which the test sees it."""
    if os.geteuid() != 0:
        skip("only root can mount a small disk")
    need_namespaces()
    os.makedirs(folder, exist_ok=True)
    command = "mount -t tmpfs -o size=%s,mode=755 none %s && echo mounted && exec cat" % (size, folder)
    with subprocess.Popen(["unshare", "--mount", "sh", "-c", command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          preexec_fn=die_with_parent) as owner:
        assert owner.stdout.readline() == b"mounted\n"
        broker.binary = os.path.join(broker.dir, "in-namespace")
        with open(broker.binary, "w", encoding="utf-8") as file:
            file.write('#!/bin/sh\nexec nsenter --mount --target=%d %s "$@"\n' % (owner.pid, Daemon.binary))
        os.chmod(broker.binary, 0o755)
        yield pathlib.Path("/proc/%d/root%s" % (owner.pid, folder))


def fill(disk):
    with contextlib.suppress(OSError), open(disk / "other", "ab", buffering=0) as file:
        while file.write(bytes(4096)):
            pass


def is_refused(broker, topic, payload=b"x", **how):
    """Whether a message with QoS 1 finds no room on the disk. With MQTT 3 that closes the connection."""
    client = broker.client("", 4)
    try:
        client.publish(topic, payload, 1, **how)
        assert client.receive().type == p.PUBACK
    except Closed:
        return True
    finally:
        client.drop()
    return False
