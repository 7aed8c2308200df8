#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""control_in_terminal.py - a broker that is started by hand has a control socket in a folder of its user

Each test has its own TMPDIR. The program has an empty /run, so that vibemqctl cannot find a broker of the machine.
"""
import contextlib
import os
import pathlib
import stat
import subprocess
import sys
import tempfile
from unittest import mock

from lib.daemon import BUILD, Daemon
from lib.machine import has_namespaces, need_namespaces, unshare
from lib.tap import PATIENCE, run, skip, test

SERVICE_SOCKET = "/run/vibemq/control.sock"
NOBODY = 65534


@contextlib.contextmanager
def terminal(_):
    """Yields the folder for the socket, which does not exist yet."""
    need_namespaces()
    tempfile.gettempdir()       # the brokers' other files stay there
    with tempfile.TemporaryDirectory(prefix="vibemq-") as temporary, mock.patch.dict(os.environ, TMPDIR=temporary):
        for name in "RUNTIME_DIRECTORY", "VIBEMQ_CONTROL", "XDG_RUNTIME_DIR":
            os.environ.pop(name, None)
        yield pathlib.Path(temporary, "vibemq-%d" % os.geteuid())


def vibemqctl(*words):
    return subprocess.run([os.path.join(BUILD, "vibemqctl"), *words], text=True, capture_output=True, check=False,
                          timeout=30 * PATIENCE)


def assert_reaches(broker, *options):
    name = "of-process-%d" % broker.process.pid
    client = broker.client(name)
    done = vibemqctl(*options, "--json", "clients")
    assert done.returncode == 0 and not done.stderr and name in done.stdout, done
    client.disconnect()


def assert_reaches_none(*texts):
    done = vibemqctl("status")
    assert done.returncode == 1 and all(text in done.stderr for text in ("is vibemqd running", *texts)), done


@test
def vibemqctl_finds_the_broker_in_a_private_folder(folder):
    assert_reaches_none(SERVICE_SOCKET)
    assert not folder.exists()
    with Daemon() as broker:
        assert_reaches(broker)
        assert stat.S_IMODE(folder.stat().st_mode) == 0o700
        assert vibemqctl("reload").returncode == 0
        assert vibemqctl("backup", os.path.join(broker.dir, "backup")).returncode == 0
        assert not broker.logged(" warn "), broker.log()
    assert not list(folder.iterdir())


@test
def cron_and_a_login_session_find_the_same_socket(folder):
    in_session = mock.patch.dict(os.environ, XDG_RUNTIME_DIR=str(folder.parent))
    with in_session:
        broker = Daemon().start()
    with contextlib.closing(broker):
        assert_reaches(broker)
    with Daemon() as broker, in_session:
        assert_reaches(broker)


@test
def the_socket_of_a_killed_broker_is_replaced(folder):
    with Daemon() as broker:
        broker.kill()
        assert_reaches_none(str(folder))
        assert_reaches(broker.start())


@test
def a_second_broker_starts_without_a_socket_and_leaves_the_first_one_alone(_):
    with Daemon() as first:
        with Daemon() as second:
            second.client("c").pinged()
            assert second.logged("vibemqctl cannot reach this broker: .*in use.*set control.path"), second.log()
            assert_reaches(first)
        assert_reaches(first)


def assert_refused(folder, spoil, reason):
    """Neither program uses the folder after spoil(), although a broker listens there."""
    with Daemon():
        spoil()
        assert_reaches_none(reason)
    with Daemon() as broker:
        assert broker.logged("vibemqctl cannot reach this broker: %s %s" % (folder, reason)), broker.log()
        assert not (folder / "control.sock").exists()


@test
def a_folder_that_others_can_enter_is_refused(folder):
    assert_refused(folder, lambda: folder.chmod(0o710), "is open to other users")


@test
def a_symbolic_link_is_refused(folder):
    assert_refused(folder, lambda: folder.symlink_to(folder.rename(folder.with_name("other"))), "is a link or a file")


@test
def the_folder_of_another_user_is_refused(folder):
    if "4294967295" not in pathlib.Path("/proc/self/uid_map").read_text():
        skip("needs root")
    assert_refused(folder, lambda: os.chown(folder, NOBODY, NOBODY), "belongs to another user")


@test
def the_broker_starts_if_the_socket_cannot_be_made(folder):
    long = folder.parent / ("x" * 100)
    long.mkdir()
    for temporary, reason in (folder.parent / "none", "cannot create"), (long, "too long"):
        with mock.patch.dict(os.environ, TMPDIR=str(temporary)), Daemon() as broker:
            assert broker.logged("vibemqctl cannot reach this broker: .*" + reason), broker.log()
            assert_reaches_none()


@test
def settings_systemd_and_docker_decide_as_before(folder):
    path = str(folder.parent / "control.sock")
    for settings, variables, has_socket in (({"control": {"path": path}}, {}, True),
                                            ({}, {"VIBEMQ__CONTROL__PATH": path}, True),
                                            ({}, {"RUNTIME_DIRECTORY": str(folder.parent)}, True),
                                            ({"control": {"path": ""}}, {}, False),
                                            ({}, {"RUNTIME_DIRECTORY": ""}, False)):
        with mock.patch.dict(os.environ, variables), Daemon(settings):
            assert os.path.exists(path) == has_socket and not folder.exists(), (settings, variables)


@test
def vibemqctl_prefers_a_named_socket_and_that_of_the_service(folder):
    os.mkdir(os.path.dirname(SERVICE_SOCKET))
    with Daemon() as by_hand, Daemon({"control": {"path": SERVICE_SOCKET}}) as service:
        assert_reaches(service)
        assert_reaches(by_hand, "-s", str(folder / "control.sock"))
        service.kill()      # A command for the service must not reach another broker.
        assert_reaches_none(SERVICE_SOCKET)
        os.unlink(SERVICE_SOCKET)
        assert_reaches(by_hand)
        with mock.patch.dict(os.environ, VIBEMQ_CONTROL=str(folder / "none")):
            assert_reaches_none("none")


if "VMQ_HAS_OWN_RUN" not in os.environ and has_namespaces():
    os.execvpe("unshare", unshare("--mount") + ["sh", "-c", 'mount -t tmpfs none /run && exec "$@"', "sh",
                                                sys.executable, *sys.argv], dict(os.environ, VMQ_HAS_OWN_RUN="1"))
run(given=terminal)
