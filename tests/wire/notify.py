# SPDX-License-Identifier: Apache-2.0
"""notify.py - messages to the service manager over its socket, see sd_notify(3)"""
import os
import shlex
import signal
import socket
import subprocess

from lib.control import ask, with_control
from lib.daemon import BUILD, Daemon
from lib.managed import Managed, unit_values
from lib.tap import config, run, test
from lib.wait import wait_until

# A node whose only seed never answers is not ready for an hour.
LONELY = {"plugins": [{"name": "cluster", "gossip_addr": "127.0.0.1:0", "peer_addr": "127.0.0.1:0",
                       "seeds": ["127.0.0.1:1"], "join_timeout": "1h"}]}


def reload_like_systemd(broker):
    """Runs the commands of ExecReload= until one fails, and returns the exit status of the last one."""
    values = {"@sbindir@/vibemqd": broker.binary, "@confdir@/vibemqd.yaml": broker.write_settings(),
              "@bindir@": BUILD, "${RUNTIME_DIRECTORY}": broker.dir, "${MAINPID}": str(broker.process.pid)}
    if os.getuid() == 0:        # systemd runs the check as the user of the broker
        values["--check-config"] = "--check-config --user root"
    status = None
    for command in unit_values("ExecReload"):
        for name, value in values.items():
            command = command.replace(name, value)
        status = subprocess.run(shlex.split(command), check=False, stdout=subprocess.DEVNULL,
                                stderr=subprocess.DEVNULL, env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir)).returncode
        if status != 0:
            break
    return status


@test
def the_broker_notifies_systemd_when_it_is_ready_reloads_and_stops(broker):
    wait_until(lambda: "READY=1" in broker.received(), 10, broker.received)
    assert not broker.requested_timeouts()
    broker.reload()
    wait_until(lambda: broker.received().count("READY=1") == 2, 10, broker.received)
    assert broker.received().index("RELOADING=1") > broker.received().index("READY=1")
    broker.stop()
    assert "STOPPING=1" in broker.received()


@test
@config(**LONELY)
def the_broker_requests_more_time_while_it_waits_for_peers(broker):
    wait_until(lambda: len(broker.requested_timeouts()) >= 3, 60, broker.received)
    assert "READY=1" not in broker.received()
    assert min(broker.requested_timeouts()) >= 20, "a busy service manager may read the message late"


@test
@config(**LONELY)
def a_reload_does_not_make_a_waiting_broker_ready(broker):
    broker.reload()
    broker.signal(signal.SIGTERM)       # its answer comes after all messages of the reload
    broker.wait_exit()
    assert "STOPPING=1" in broker.received() and "READY=1" not in broker.received(), broker.received()


@test
def systemctl_reload_fails_if_the_configuration_is_invalid(broker):
    assert reload_like_systemd(broker) == 0
    wait_until(lambda: broker.logged(r"\breloaded\n"), 10, broker.log)
    broker.settings["listenrs"] = 1
    assert reload_like_systemd(broker) == 78
    wait_until(lambda: broker.logged("reload failed"), 10, broker.log)


@test
def systemctl_reload_fails_if_only_the_running_broker_finds_the_fault(_):
    del os.environ["NOTIFY_SOCKET"]
    with with_control(Daemon({"listeners": [{"address": "127.0.0.1:0"}]})) as broker, socket.create_server(("127.0.0.1", 0)) as other:
        assert reload_like_systemd(broker) == 0 and broker.log().count("configuration reloaded") == 1
        broker.settings["listeners"].append({"address": "127.0.0.1:%d" % other.getsockname()[1]})
        assert reload_like_systemd(broker) == 1 and broker.log().count("reload failed") == 1


@test
def systemctl_reload_succeeds_while_the_broker_waits_for_its_journal(_):
    del os.environ["NOTIFY_SOCKET"]
    broker = with_control(Daemon({}))
    secret = os.path.join(broker.dir, "secret")
    with open(os.open(secret, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
        file.write("0123456789abcdef" * 4)
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "data")},
                                  {**LONELY["plugins"][0], "secret_file": secret, "seeds": ["127.0.0.1:1", "127.0.0.1:2"]}]
    try:
        broker.spawn()
        wait_until(lambda: os.path.exists(broker.control), 10, broker.log)
        assert "the broker is starting" in str(ask(broker, "reload")), broker.log()
        assert reload_like_systemd(broker) == 0, broker.log()
    finally:
        broker.close()


@test
def under_systemd_all_users_can_read_the_status_file(broker):
    path = os.path.join(broker.dir, "status")
    del os.environ["NOTIFY_SOCKET"]     # each broker of this process sets it again
    umask = os.umask(int(unit_values("UMask")[0], 8))
    try:
        with Daemon({"status_file": path}):
            assert os.stat(path).st_mode & 0o777 == 0o644, oct(os.stat(path).st_mode)
            assert not os.path.exists(path + ".new")
    finally:
        os.umask(umask)
    assert unit_values("RuntimeDirectory") == ["vibemq"], "the folder in vibemqd.yaml(5)"


@test
@config(drain_timeout="10m")
def the_broker_requests_time_for_the_drain_timeout_when_it_stops(broker):
    broker.stop()
    assert broker.requested_timeouts() and broker.requested_timeouts()[0] > 600, broker.received()


run(given=lambda one: Managed(one.config))
