#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""websocket_access.py - which WebSocket clients count as local, and what their Origin allows"""
import contextlib
import os
import socket
import subprocess

from lib import packet as p
from lib.cluster import free_port
from lib.daemon import Daemon
from lib.secure import Authority
from lib.tap import run, skip, test
from lib.users import PASSWORD, write_users
from lib.web import behind_nginx

SITE = "https://app.example.org"
UPGRADE = "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;"


def site(has_users=False, **listener):
    broker = Daemon({"listeners": [{"address": "127.0.0.1:0", "websocket": {}, **listener}]})
    if has_users:
        broker.settings["plugins"] = [{"name": "auth", "users": write_users(broker, "ann"), "allow_anonymous": True}]
    return broker


def attempt(port, host="localhost", origin=None, context=None, **login):
    """Returns "connected", "refused", or the status of an answer that opens no WebSocket."""
    plain = socket.create_connection(("127.0.0.1", port), 60)
    with context.wrap_socket(plain, server_hostname="localhost") if context else plain as client, \
            client.makefile("rb") as answer:
        client.sendall(("GET / HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n%s"
                        "Sec-WebSocket-Key: %s==\r\nSec-WebSocket-Version: 13\r\n\r\n"
                        % (host, "Origin: %s\r\n" % origin if origin else "", "A" * 22)).encode())
        status = int(answer.readline().split()[1])
        if status != 101:
            return status
        while answer.readline().strip():
            pass
        connect = p.connect(4, "visitor", **login)
        client.sendall(bytes([0x82, 0x80 | len(connect)]) + bytes(4) + connect)
        return "connected" if answer.read(6)[2:] == b"\x20\2\0\0" else "refused"


@test
def a_host_that_is_no_name_of_loopback_shows_a_proxy():
    with site() as broker:
        port = broker.addresses[0][1]
        for host in "localhost", "LOCALHOST:80", "127.0.0.1:%d" % port, "[::1]:1", "app.localhost":
            assert attempt(port, host) == "connected", host
        for host in "mqtt.example.org", "192.0.2.1:80", "localhost.example.org", "127.0.0.1.example.org", "/a", "":
            assert attempt(port, host, username="anybody", password="anything") == "refused", host
    with site(allow_anonymous=True) as broker:
        assert attempt(broker.addresses[0][1], "mqtt.example.org") == "connected"


@test
def a_plain_nginx_passes_clients_on_only_if_something_else_admits_them():
    if not os.path.exists("/usr/sbin/nginx"):
        skip("the package nginx is not installed")
    for broker, expected in (site(), 500), (site(True), "connected"), (site(allow_anonymous=True), "connected"):
        port = free_port(socket.SOCK_STREAM)
        with broker, behind_nginx(broker.addresses[0][1], "127.0.0.1:%d" % port, UPGRADE):
            assert attempt(port, "mqtt.example.org", username="ann", password=PASSWORD) == expected


@test
def an_origin_that_equals_the_host_needs_a_password():
    with site(True, websocket={"origins": [SITE + ":443"]}) as broker:
        port, ann = broker.addresses[0][1], {"username": "ann", "password": PASSWORD}
        for host, origin in (("mqtt.example.org:8083", "https://mqtt.example.org:8083"),
                             ("mqtt.example.org", "https://mqtt.example.org:443"), ("localhost", "http://localhost")):
            assert [attempt(port, host, origin, **ann), attempt(port, host, origin)] == ["connected", "refused"], host
        assert attempt(port, origin=SITE) == attempt(port, origin=SITE + ":443") == "connected"
        for origin in "https://example.net", "http://localhost:8080", "null":
            assert attempt(port, origin=origin, **ann) == 403, origin


@test
def such_an_origin_gains_nothing_from_loopback_or_a_certificate():
    with site(websocket={"origins": [SITE]}) as broker:
        assert attempt(broker.addresses[0][1], "localhost", "http://localhost") == "refused"
    with Authority() as authority:
        tls = {**authority.certificate("server"), "client_ca": authority.path("ca.pem"), "require_client_cert": True}
        authority.certificate("meter")
        with site(websocket={"origins": [SITE]}, tls=tls) as broker:
            assert [attempt(broker.addresses[0][1], "localhost", origin, authority.context("meter"))
                    for origin in (None, SITE, "https://localhost")] == ["connected", "connected", "refused"]


@test
def an_item_of_origins_that_can_never_match_is_an_error():
    good = ["*", SITE, "http://[::1]:8080", "capacitor://localhost", "HTTPS://App.Example.org:8443", "file://"]
    bad = ["https://*.example.org", SITE + "/", SITE + "/app", "app.example.org", "wss://app.example.org", SITE + ":*",
           SITE + ":0", "https://b\u00fccher.example", "https://ann@example.org", SITE + ", https://b.example", "null"]
    for item in good + bad:
        with contextlib.closing(site(websocket={"origins": [item]})) as broker:
            done = subprocess.run([broker.binary, "--check-config", *["--user", "root"] * (os.geteuid() == 0), "-c",
                                   broker.write_settings()], capture_output=True, text=True, check=False)
        assert (done.returncode == 0) == (item in good), (item, done.stderr)
        assert item in good or "no browser sends" in done.stderr, done.stderr


run()
