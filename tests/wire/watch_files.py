# SPDX-License-Identifier: Apache-2.0
"""watch_files.py - the broker reloads when a file that it watches has changed"""
import contextlib
import os
import shutil
import socket
import tempfile
import time

from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.secure import Authority
from lib.tap import run, test
from lib.wait import wait_until


def mount(folder, **files):
    """Replaces the files of a Secret as the kubelet does: each is a link through ..data, and only that link changes."""
    version = tempfile.mkdtemp(dir=folder)
    for name, source in files.items():
        shutil.copy(source, os.path.join(version, name))
        with contextlib.suppress(FileExistsError):
            os.symlink("..data/" + name, os.path.join(folder, name))
    os.symlink(version, os.path.join(folder, "..new"))
    os.rename(os.path.join(folder, "..new"), os.path.join(folder, "..data"))


@contextlib.contextmanager
def broker_with_secret():
    with Authority() as authority:
        mount(authority.dir, **authority.certificate("first", "first"))
        tls = {name: authority.path(name) for name in ("cert", "key")}
        settings = {"listeners": [{"address": "127.0.0.1:0", "tls": tls}], "watch_interval": "50ms",
                    "watch_files": [authority.path("missing"), *tls.values()]}
        with with_control(Daemon(settings)) as broker:
            yield broker, authority


def shown_name(broker, authority):
    with socket.create_connection(broker.addresses[0]) as plain:
        with authority.context().wrap_socket(plain, server_hostname="localhost") as secure:
            return secure.getpeercert()["subject"][0][0][1]


@test
def a_renewed_certificate_is_used_and_a_wrong_one_is_not():
    with broker_with_secret() as (broker, authority):
        second = authority.certificate("second", "second")
        mount(authority.dir, cert=second["cert"], key=authority.path("first.key"))
        wait_until(lambda: broker.logged("reload failed"), 10, broker.log)
        assert broker.logged("/cert has changed") and shown_name(broker, authority) == "first"
        mount(authority.dir, **second)
        wait_until(lambda: shown_name(broker, authority) == "second", 10, broker.log)


@test
def a_change_does_not_end_a_drain():
    with broker_with_secret() as (broker, authority):
        ask(broker, "drain")
        mount(authority.dir, **authority.certificate("second", "second"))
        time.sleep(0.5)     # ten looks; on a slow machine fewer, which cannot fail the test
        assert ask(broker, "status")[0]["state"] == "draining"


run()
