#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""config_check.py - vibemqd --check-config finds the ports and certificates with which a start would not work"""
import os
import select
import socket
import subprocess

from lib import machine
from lib.control import ask, with_control
from lib.daemon import Daemon, shadow
from lib.secure import Authority
from lib.tap import PATIENCE, run, skip, test

AS_ME = ["--user", "root"] if os.getuid() == 0 else []
ANY = "127.0.0.1:0"


def vibemqd(*arguments):
    return subprocess.run([Daemon.binary, *arguments], capture_output=True, text=True, check=False,
                          timeout=60 * PATIENCE, env=dict(os.environ, VMQ_PLUGIN_DIR=Daemon.plugin_dir))


def check(settings, start_fails_with=None):
    broker = Daemon(settings)
    try:
        if start_fails_with:
            assert start_fails_with in vibemqd("-c", broker.write_settings()).stderr
        return vibemqd("--check-config", *AS_ME, "-c", broker.write_settings())
    finally:
        broker.close()


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as sock:
        return sock.getsockname()[1]


def parts(port, *listeners, http=None, **cluster):
    """Each address without a port gets `port`."""
    plugins = [{"name": "http", "address": "%s:%d" % (http, port)}] if http else []
    if cluster:
        plugins.append({"name": "cluster", "gossip_addr": ANY, "peer_addr": ANY, "secret_mode": "none",
                        **{key: "%s:%d" % (host, port) for key, host in cluster.items()}})
    addresses = ["%s:%d" % (host, port) for host in listeners] or [ANY]
    return {"listeners": [{"address": address, "allow_anonymous": True} for address in addresses], "plugins": plugins}


def expect_conflict(settings, owner):
    done = check(settings, start_fails_with="Address already in use")
    assert done.returncode == 78 and "is taken by the " + owner in done.stderr, (settings, done)


def expect_silence(settings):
    done = check(settings)
    assert (done.returncode, done.stderr) == (0, ""), (settings, done)


@test
def without_a_file_the_check_says_that_it_has_read_none():
    done = vibemqd("--check-config", *AS_ME, "-p", str(free_port()))
    assert done.returncode == 0 and "no file was read" in done.stderr and "-c FILE" in done.stderr, done
    assert done.stdout.startswith("no file: the configuration is valid"), done


@test
def a_port_that_two_parts_need_fails_the_check():
    port = free_port()
    for host in "127.0.0.1", "0.0.0.0", "localhost":
        expect_conflict(parts(port, host, http="localhost" if host == "localhost" else "127.0.0.1"), "listener")
    expect_conflict(parts(port, "127.0.0.1", peer_addr="0.0.0.0"), "listener")
    expect_conflict(parts(port, http="127.0.0.1", peer_addr="127.0.0.1"), "plugin")
    expect_silence(parts(port, "127.0.0.2", http="127.0.0.1", peer_addr="127.0.0.3"))
    expect_silence(parts(port, "127.0.0.1", gossip_addr="127.0.0.1"))
    expect_silence(parts(port, gossip_addr="127.0.0.1", peer_addr="127.0.0.1"))


@test
def the_wildcard_of_ipv6_also_takes_the_port_of_ipv4():
    machine.need_ipv6()
    port = free_port()
    expect_conflict(parts(port, "[::]", http="127.0.0.1"), "listener")
    expect_conflict(parts(port, "127.0.0.1", peer_addr="[::]"), "listener")
    expect_silence(parts(port, "0.0.0.0", http="[::1]"))
    expect_silence(parts(port, "[::]", "127.0.0.2", http="127.0.0.1"))


@test
def the_control_socket_needs_a_path_of_its_own():
    with Authority() as files:
        path = files.path("socket")
        expect_conflict({"listeners": [{"address": "unix:" + path}], "control": {"path": path}}, "listener")


@test
def an_address_that_a_plugin_cannot_open_now_causes_a_warning():
    for key in "gossip_addr", "peer_addr":
        done = check(parts(free_port(), **{key: "192.0.2.1"}))
        assert done.returncode == 0 and key + ": cannot listen on 192.0.2.1" in done.stderr, done
        assert "this machine does not have the address" in done.stderr, done
    with socket.create_server(("127.0.0.1", 0)) as other:
        done = check(parts(other.getsockname()[1], http="127.0.0.1"))
        assert done.returncode == 0 and "right if it is the running broker" in done.stderr, done


def dated(files, start, end):
    pair = files.certificate("dated")
    files.run("ca", *files.new_signer(), "-batch", "-notext", "-rand_serial", "-in", files.path("request"),
              "-startdate", start + "0101000000Z", "-enddate", end + "0101000000Z", "-outdir", files.dir,
              "-out", pair["cert"])
    return pair


def users_of(pair):
    bridge = {"name": "b", "address": "mqtts://127.0.0.1:1", **pair, "client_id": "b", "topics": [{"out": "a"}]}
    return {"listener": {"listeners": [{"address": ANY, "tls": pair}]},
            "console": {"plugins": [{"name": "http", "address": ANY, "tls": pair}]},
            "bridge": {"plugins": [{"name": "bridge", "remotes": [bridge]}]}}


@test
def a_certificate_that_is_not_valid_now_causes_a_warning():
    with Authority() as files:
        for start, end, text in ("2020", "2021", "has expired"), ("2090", "2091", "is not valid yet"):
            for kind, settings in users_of(dated(files, start, end)).items():
                done = check(settings)
                assert done.returncode == 0 and done.stderr.count(text) == 1 and kind + ": " in done.stderr, done
        for settings in users_of(files.certificate("expires soon")).values():
            expect_silence(settings)


@test
def a_certificate_that_is_not_valid_yet_is_found_beside_the_running_broker_which_warns_too():
    with Authority() as files:
        listener = {"address": "127.0.0.1:%d" % free_port(), "tls": dated(files, "2090", "2091")}
        with with_control(Daemon({"listeners": [listener]})) as broker:
            lines = ask(broker, "health")
            assert lines[0]["health"] == "healthy", lines
            assert [line["code"] for line in lines if "warning" in line] == ["certificate_not_yet_valid"], lines
            assert broker.logged("warn .*is not valid yet")
            assert "is not valid yet" in check({"listeners": [listener]}).stderr
            listener["tls"] = files.certificate("good")
            broker.reload()
            assert not [line for line in ask(broker, "health") if "warning" in line]


@test
def kafka_properties_that_contradict_each_other_cause_a_warning():
    def exporting(*properties):
        return {"plugins": [{"name": "export", "to": [{"kafka": "127.0.0.1:%d" % free_port(),
                                                       "properties": list(properties)}]}]}
    if shadow() > 1:
        skip("the thread sanitizer crashes in the C11 threads of librdkafka")
    for written, word in (("max.in.flight.requests.per.connection=10", "max.in.flight"), ("retries=0", "retries"),
                          ("message.timeout.ms=500", "linger.ms")):
        done = check(exporting(written))
        assert done.returncode == 0 and done.stderr.count("cannot send") == 1 and word in done.stderr, done
    assert "cannot send" not in check(exporting("enable.idempotence=false", "retries=0")).stderr
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert check(exporting("metadata.broker.list=127.0.0.1:%d" % server.getsockname()[1])).returncode == 0
        assert not select.select([server], [], [], 0)[0], "the check has connected to Kafka"


run()
