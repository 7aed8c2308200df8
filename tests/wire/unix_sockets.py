# SPDX-License-Identifier: Apache-2.0
"""unix_sockets.py - listeners for clients of the same machine"""
import contextlib
import os
import socket
import stat
import subprocess
import tempfile

from lib import packet as p
from lib.daemon import Daemon
from lib.mqtt import Conversation
from lib.tap import PATIENCE, run, test

RAN_AS = "unix:pid=%d,uid=%d" % (os.getpid(), os.getuid())


@contextlib.contextmanager
def folder():
    with tempfile.TemporaryDirectory(prefix="vibemq-unix-") as path:
        yield os.path.join(path, "mqtt.sock")


def daemon(path, limits=None, **options):
    """A broker with a usual listener, and one at this path."""
    return Daemon({"listeners": [{"address": "127.0.0.1:0"}, {"address": "unix:" + path, **options}],
                   "limits": limits or {"max_qos": 2}, "log": {"level": "debug"}})


def mode_of(path):
    return stat.S_IMODE(os.stat(path).st_mode)


@test
def clients_connect_to_a_unix_socket_and_are_named_by_their_process():
    with folder() as path:
        with daemon(path) as broker:
            assert broker.logged("listening on unix:" + path)
            assert mode_of(path) == 0o660
            client, other = Conversation(path).connected("c"), broker.client("other")
            client.subscribed("down")
            other.subscribed("up")
            for payload in b"small", os.urandom(900000):
                client.published("up", payload, 1)
                other.expect_publish("up", payload)
                other.published("down", payload, 1)
                client.expect_publish("down", payload)
            assert broker.logged("connected: client=c at %s" % RAN_AS), broker.log()
            client.disconnect()
        assert not os.path.exists(path), "the file is still there"


@test
def mosquittos_clients_connect_to_a_unix_socket():
    with folder() as path, daemon(path) as broker:
        listener = broker.client("listener")
        listener.subscribed("t")
        subprocess.run(["mosquitto_pub", "--unix", path, "-t", "t", "-m", "hello", "-q", "1"], check=True,
                       timeout=20 * PATIENCE)
        listener.expect_publish("t", b"hello")


@test
def the_socket_of_a_broker_that_crashed_is_replaced():
    with folder() as path:
        with daemon(path) as crashed:
            crashed.kill()
        assert os.path.exists(path)
        with daemon(path):
            Conversation(path).connected("c").disconnect()


def expect_no_start(path, reason):
    second = daemon(path)
    try:
        assert second.spawn().wait_exit() != 0
        assert second.logged(reason), second.log()
    finally:
        second.close()


@test
def a_socket_that_is_in_use_and_other_files_are_never_replaced():
    with folder() as path:
        with daemon(path):
            expect_no_start(path, "cannot listen on unix:%s: Address already in use; \"ss -lxp\" shows" % path)
            Conversation(path).connected("c").disconnect()
        with open(path, "w", encoding="utf-8") as file:
            file.write("letters")
        expect_no_start(path, "the file there is not a socket")
        with open(path, encoding="utf-8") as file:
            assert file.read() == "letters"


@test
def a_reload_changes_who_may_connect():
    with folder() as path, daemon(path) as broker:
        old = Conversation(path).connected("old")
        first, second = broker.settings["listeners"]
        broker.reload(listeners=[first, {**second, "mode": "0600", "max_qos": 0}])
        assert mode_of(path) == 0o600
        assert Conversation(path).connected("new").connack.properties["maximum_qos"] == 0
        old.pinged()


@test
def a_file_that_has_replaced_the_socket_is_neither_changed_nor_removed():
    with folder() as path:
        other = path + ".other"
        with open(other, "w", encoding="utf-8"):
            os.chmod(other, 0o640)
        for replace in os.link, os.symlink:
            with daemon(path) as broker:
                os.remove(path)
                replace(other, path)
                first, second = broker.settings["listeners"]
                broker.reload(listeners=[first, {**second, "mode": "0666"}])
                assert broker.logged("error listener: cannot change who may connect to %s: " % path), broker.log()
                assert mode_of(other) == 0o640
            os.remove(path)


@test
def limits_for_an_ip_address_do_not_apply_to_a_unix_socket():
    limits = {"max_connections_per_address": 1, "max_connect_rate_per_address": 1}
    with folder() as path, daemon(path, limits, max_connections=3) as broker:
        clients = [Conversation(path).connected("c%d" % i) for i in range(3)]
        Conversation(path).expect_end()
        assert broker.logged("connection from %s refused: max_connections of its listener" % RAN_AS), broker.log()
        for client in clients:
            client.pinged()


@test
def a_proxy_can_connect_to_a_unix_socket():
    with folder() as path, daemon(path, {"max_connections_per_address": 1}, proxy_protocol=True,
                                  allow_anonymous=True) as broker:
        def behind(host):
            talk = Conversation(path)
            talk.send(b"PROXY TCP4 %s 127.0.0.1 40000 1883\r\n" % host)
            return talk

        behind(b"192.0.2.1").connected("c").pinged()
        assert broker.logged("connected: client=c at 192.0.2.1:40000"), broker.log()
        first = behind(b"192.0.2.2").connected("d")
        behind(b"192.0.2.2").expect_end()
        first.pinged()


@test
def a_client_that_leaves_is_noticed():
    with folder() as path, daemon(path) as broker:
        watcher = broker.client("watcher")
        watcher.subscribed("will")
        client = Conversation(path).connected("c", will=p.Will("will", b"gone"))
        client.socket.shutdown(socket.SHUT_RDWR)
        watcher.expect_publish("will", b"gone")


run()
