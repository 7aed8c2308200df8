#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""reload_undone.py - a reload that cannot put the files in force refuses them, or keeps saying so"""
import copy
import os
import shutil
import socket
import subprocess

from lib.cluster import free_port
from lib.control import ask, start_vibemqctl, with_control
from lib.daemon import Daemon, die_with_parent
from lib.machine import need_namespaces, unshare
from lib.secure import Authority
from lib.tap import run, test
from lib.users import roles, write, write_users
from lib.wait import wait_until
from lib.web import Broker

AUTH = {"name": "auth"}


def call(broker, *words):
    with start_vibemqctl(broker, *words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        return process.communicate()[0], process.returncode


def reload(broker, **settings):
    broker.settings.update(settings)
    broker.write_settings()
    return call(broker, "reload")


def warnings(broker):
    return {line["code"]: line["warning"] for line in ask(broker, "health") if line["type"] == "warning"}


def is_open(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@test
def no_listener_opens_before_the_plugin_that_guards_it(broker):
    port, first = free_port(socket.SOCK_STREAM), broker.settings["listeners"][0]
    both = [first, {"address": "127.0.0.1:%d" % port}]
    for plugin in (AUTH, {"name": "foreign"}, {"name": "export", "file": "/opt/export.so"},
                   dict(broker.options, file="/opt/http.so")):
        text, status = reload(broker, listeners=both, plugins=[plugin])
        assert status == 1 and "restart the broker" in text and "plugin " + plugin["name"] in text, text
        assert str(port) in text and not is_open(port)
    text, status = call(broker, "health")
    assert status == 3 and "restart the broker" in text, text

    assert reload(broker, listeners=[first], plugins=[broker.options, AUTH])[1] == 0
    for listeners in (both, [first, first], [], [dict(first, websocket={"path": "/"})], [dict(first, mount_point="a/")],
                      [dict(first, max_connections=5)]):
        text, status = reload(broker, listeners=listeners)
        assert status == 1 and "restart the broker" in text, (listeners, text)
    assert reload(broker, listeners=[{"max_qos": 2, "allow_empty_client_id": "yes", **first}])[1] == 0
    assert reload(broker, listeners=both, plugins=[broker.options, {"name": "export"}])[1] == 0 and is_open(port)
    assert reload(broker, listeners=[first], plugins=[broker.options, AUTH])[1] == 0
    wait_until(lambda: not is_open(port), 10)
    assert call(broker, "health")[1] == 0


@test
def a_certificate_can_be_renewed_while_a_plugin_waits(broker):
    with Authority() as authority:
        def listeners(name, **more):
            return [{"address": "127.0.0.1:0", "tls": {**authority.certificate(name), **more}}]
        broker.reload(listeners=listeners("old"))
        assert reload(broker, listeners=listeners("new"), plugins=[broker.options, AUTH])[1] == 0
        assert reload(broker, listeners=listeners("new", client_ca=authority.path("ca.pem")))[1] == 1
        assert reload(broker, listeners=[{"address": "127.0.0.1:0"}])[1] == 1


@test
def changes_that_wait_for_a_restart_are_a_warning_until_they_are_undone(broker):
    broker.options["require_login"] = True
    broker.reload()
    before = copy.deepcopy(broker.settings)
    reload(broker, workers=3, plugins=[dict(broker.options, require_login=False), AUTH])
    for command in "status", "health":
        text, status = call(broker, command)
        assert status == 0 and "warning: only a restart" in text, text
        assert "workers, http.require_login, plugins (auth is new); before you restart, run `vibemqd --check" in text
    assert [line["type"] for line in ask(broker, "status")] == ["status"]
    assert reload(broker, workers="many")[1] == 1 and list(warnings(broker)) == ["restart_needed"]
    assert reload(broker, **before)[1] == 0 and not warnings(broker)


def start_with_mounts(broker, paths):
    """Each path is mounted alone, from a copy with the suffix .host. The broker has a network of its own."""
    need_namespaces()
    mounts = "ip link set lo up; " + "".join('mount --bind "%s.host" "%s"; ' % (path, path) for path in paths)
    config = broker.write_settings()
    for path in paths:
        (shutil.copytree if os.path.isdir(path) else shutil.copy)(path, path + ".host")
    with open(broker.log_path, "wb") as log:
        broker.process = subprocess.Popen(
            [*unshare("--mount", "--net"), "sh", "-ec", mounts + 'exec "$@"', "-", broker.binary, "-c", config],
            stdout=log, stderr=log, env=dict(os.environ, VMQ_PLUGIN_DIR=Daemon.plugin_dir), preexec_fn=die_with_parent)
    broker.is_open = False
    broker.await_ready()


@test
def a_reload_fails_and_names_each_mounted_file_that_was_replaced(broker):
    with Authority() as authority:
        broker.stop()
        os.mkdir(os.path.join(broker.dir, "conf.d"))
        tls = {**authority.certificate("own"), "client_ca": authority.path("ca.pem")}
        auth = {"users": write_users(broker, "ann"), "acl": write(broker, "acl", roles(ann=["#"]))}
        broker.options["token_file"] = broker.token_file
        broker.settings.update(listeners=[{"address": "127.0.0.1:0", "tls": tls}],
                               plugins=[broker.options, {**AUTH, **auth}])
        extra = write(broker, "conf.d/more.yaml", "sys_interval: 5s\n")
        paths = [broker.write_settings(), *tls.values(), *auth.values(), broker.token_file, extra]
        start_with_mounts(broker, paths)
        with open(extra + ".host", "a", encoding="ascii") as file:
            file.write("client_events: true\n")
        assert call(broker, "reload")[1] == 0

        with open(extra + ".host", "a", encoding="ascii") as file:
            file.write("nonsense: 1\n")
        assert call(broker, "reload")[1] == 1
        with open(extra + ".host", "r+", encoding="ascii") as old:
            subprocess.run(["sed", "-i", "/nonsense/d", *(path + ".host" for path in paths)], check=True)
            text, status = call(broker, "reload")
            assert status == 1 and "nonsense" in text and "mount their folder" in text, text
            old.truncate(0)
        text, status = call(broker, "reload")
        assert status == 1 and "mount their folder" in text and [text.count(path) for path in paths] == [1] * 8, text
        health = ask(broker, "health")[0]
        assert (health["health"], health["cause"]) == ("degraded", "reload") and extra in health["reason"], health
        assert broker.logged("error .*mount their folder")


@test
def a_reload_refuses_a_mounted_folder_that_was_replaced(broker):
    broker.stop()
    folders = [os.path.join(broker.dir, name) for name in ("keys", "conf.d")]
    for folder in folders:
        os.mkdir(folder)
    broker.settings["listeners"][0]["tls"] = {"psk_file": write(broker, "keys/psk", "a:%s\n" % ("ab" * 16))}
    start_with_mounts(broker, folders)
    assert call(broker, "reload")[1] == 0
    for folder in folders:
        shutil.rmtree(folder + ".host")
        os.mkdir(folder + ".host")
        text, status = call(broker, "reload")
        assert status == 1 and "folder %s was deleted" % folder in text and "restart the container" in text, text


@test
def the_default_listener_can_be_written_out_while_a_plugin_waits(broker):
    broker.stop()
    broker.settings["listeners"] = []
    start_with_mounts(broker, [])
    default = {"address": "127.0.0.1:1883"}
    assert reload(broker, listeners=[dict(default, mount_point="a/")], plugins=[broker.options, AUTH])[1] == 1
    assert reload(broker, listeners=[default])[1] == 0


run(lambda _: with_control(Broker()))
