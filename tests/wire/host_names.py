#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""host_names.py - the default listener, and one with a name, have several addresses

Each process has a network of its own, with its own /etc/hosts.
"""
import contextlib
import socket
import subprocess

from lib import dns, packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.machine import NO_NAMESPACES
from lib.mqtt import Conversation
from lib.service import Service
from lib.tap import reason_codes, run, skip, test
from lib.wait import wait_until

BOTH = ["127.0.0.1", "::1"]
OUTER = "192.0.2.1"
HOSTS = f"127.0.0.1 localhost\n::1 localhost\n::1 machine\n{OUTER} machine\n"


def ip(*words):
    subprocess.run(["ip", "address", *words, "dev", "lo"], check=True)


@contextlib.contextmanager
def own_network(_):
    if not dns.is_in_namespace():
        skip(NO_NAMESPACES)
    dns.prepare()
    dns.bind_over("/etc/hosts", HOSTS)
    try:
        yield
    finally:
        subprocess.run(["umount", "/etc/hosts"], check=True)


def listening(port, hosts=BOTH):
    def accepts(host):
        with contextlib.suppress(OSError), socket.create_connection((host, port)):
            return True
        return False
    return [host for host in hosts if accepts(host)]


def best_qos(host, port=1883):
    """Tells the listeners of a test apart."""
    client = Conversation((host, port)).connected("")
    client.drop()
    return client.connack.properties.get("maximum_qos", 2)


@test
def the_default_listener_is_one_listener_at_both_loopback_addresses():
    auth = {"name": "auth", "listeners": [{"address": "127.0.0.1:1883", "allow_anonymous": True}]}
    with with_control(Daemon({"listeners": [], "plugins": [auth]})) as broker:
        clients = [Conversation((host, 1883)).connected("") for host in BOTH]
        assert [(line["listener"], line["connections"]) for line in ask(broker, "listeners")] == [("127.0.0.1:1883", 2)]
        assert broker.logged(r"listening on \[::1\]:1883")
        broker.reload(listeners=[{"address": "127.0.0.1:1883"}])
        wait_until(lambda: listening(1883) == ["127.0.0.1"])
        broker.reload(listeners=[])
        assert listening(1883) == BOTH
        for client in clients:
            client.pinged()


@test
def the_addresses_of_a_name_share_a_chosen_port_and_max_connections():
    with Daemon({"listeners": [{"address": "localhost:0", "max_connections": 2}]}) as broker:
        port = broker.addresses[0][1]
        clients = [Conversation((host, port)).connected("") for host in BOTH]
        for host in BOTH:
            Conversation((host, port)).expect_end()
        broker.reload()
        assert not broker.logged("no longer listening")
        clients[1].pinged()


@test
def an_address_that_another_listener_names_belongs_to_that_one():
    named = {"address": "localhost:1883"}
    for address, expected in (("[::1]:1883", [2, 0]), ("127.0.0.1:1883", [0, 2]), ("0.0.0.0:1883", [0, 2])):
        other = {"address": address, "max_qos": 0, "allow_anonymous": True}
        with Daemon({"listeners": [named, other]}) as broker:
            assert [best_qos(host) for host in BOTH * 4] == expected * 4, address
            broker.reload(listeners=[named])
            wait_until(lambda: [best_qos(host) for host in BOTH * 4] == [2, 2] * 4)
            assert not broker.logged("cannot listen")


@test
def another_program_at_the_second_address_causes_a_warning():
    with socket.create_server(("::1", 1883), family=socket.AF_INET6, reuse_port=True) as other, \
            Daemon({"listeners": []}) as broker:
        assert broker.logged(r"warn .*cannot listen on \[::1\]:1883: .* connect to 127.0.0.1:1883")
        broker.client().pinged()
        other.close()
        broker.reload()
        assert best_qos("::1") == 2


@test
def an_address_that_the_machine_lacks_is_left_out():
    ip("del", "::1/128")
    try:
        for listeners in [], [{"address": "localhost:1883"}]:
            with Daemon({"listeners": listeners}) as broker:
                broker.client().pinged()
                assert not broker.logged("cannot listen")
    finally:
        ip("add", "::1/128")


@test
def a_name_that_stands_first_for_loopback_opens_nothing_else():
    ip("add", OUTER + "/32")
    try:
        assert socket.getaddrinfo("machine", 1883)[0][4][0] == "::1"
        with Daemon({"listeners": [{"address": "machine:1883", "allow_anonymous": True}]}):
            assert listening(1883, ["::1", OUTER]) == ["::1"]
    finally:
        ip("del", OUTER + "/32")


@test
def a_plugin_listens_at_all_addresses_of_a_name():
    with Daemon({"plugins": [{"name": "http", "address": "localhost:9000"}]}):
        assert listening(9000) == BOTH


@test
def the_console_is_at_both_loopback_addresses_unless_one_is_written():
    for options, expected in ({}, BOTH), ({"address": "127.0.0.1:9883"}, ["127.0.0.1"]):
        with Daemon({"plugins": [dict(options, name="http")]}):
            assert listening(9883) == expected


@test
@reason_codes
def an_http_service_is_found_at_its_new_address():
    def is_let_in():
        client = broker.open()
        client.connect("", username="200", password="x")
        return client.expect(p.CONNACK).reason == 0

    with contextlib.closing(Service()) as service:
        http = {"url": service.url.replace("127.0.0.1", "auth.test")}
        with Daemon({"plugins": [{"name": "auth", "sources": [{"http": http}]}]}) as broker:
            for address, is_there in ("127.0.0.2", False), ("127.0.0.1", True):
                with open("/etc/hosts", "w", encoding="utf-8") as hosts:
                    hosts.write(address + " auth.test\n")
                wait_until(lambda: is_let_in() == is_there, 30)


dns.in_namespace()
run(given=own_network)
