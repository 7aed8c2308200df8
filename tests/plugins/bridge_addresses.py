#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""bridge_addresses.py - a bridge with several addresses, and its versions of TLS"""
import contextlib
import re
import socket
import ssl
import time
from types import SimpleNamespace

from lib import checked, cluster, dns
from lib.bridges import Site
from lib.cloud import CLOSE, Cloud, Line, Server
from lib.control import ask, vibemqctl
from lib.daemon import Daemon
from lib.dead_nodes import UNLIMITED, Nodes
from lib.machine import NO_NAMESPACES
from lib.pair import await_filters
from lib.secure import Authority
from lib.tap import run, skip, test, within

OUT, IN = {"out": "t/up"}, {"in": "t/down"}
NOT_AUTHORIZED = 0x87


def place(server):
    return "127.0.0.1:%d" % server.port


def url(server):
    return "mqtt://" + place(server)


def site_for(first, *others, **options):
    return Site(first.port, OUT, IN, other_addresses=[url(one) for one in others], **options)


def await_at(site, server):
    site.await_bridge(state="connected", address=place(server))


@contextlib.contextmanager
def closed_port():
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        yield SimpleNamespace(port=sock.getsockname()[1])


@contextlib.contextmanager
def hub_with_lines():
    with Daemon() as hub, contextlib.ExitStack() as stack:
        yield hub, [stack.enter_context(Line(hub.client_address()[1])) for _ in range(3)]


@test
@within(120)
def it_stays_with_an_address_until_that_fails():
    with hub_with_lines() as (_, lines), site_for(*lines) as site:
        await_at(site, lines[0])
        for old, new in zip(lines, lines[1:] + lines[:1]):
            old.cut()
            await_at(site, new)
            old.mend()
            site.reload()
            assert site.bridge()["last_error"].startswith(url(old) + ": ")
            assert site.logged("(?s)lost the connection to %s: .* connected to %s at" % (url(old), url(new)))
        assert [len(line.sockets) for line in lines] == [2, 1, 1]
        assert not site.logged("lacks the session")


@test
@within(120)
def it_passes_a_closed_port_and_a_refused_login_and_keeps_the_name_of_the_first():
    with closed_port() as dead, Cloud(on_connect=lambda _: NOT_AUTHORIZED) as strict, Cloud() as good:
        site = site_for(dead, strict, good, username="site")
        del site.remote["name"]
        with site:
            site.await_bridge(place(dead), state="connected", address=place(good))
            assert b"site.far" in good.connects[0].body
            assert site.logged("cannot connect to %s: Connection refused" % url(dead))
            assert site.logged("cannot connect to %s: Not authorized" % url(strict))


class Silent(Server):
    def serve(self, sock):
        while sock.recv(4096):
            pass


@test
@within(120)
def it_passes_an_address_that_accepts_and_stays_silent():
    with Silent() as silent, Cloud() as good, site_for(silent, good) as site:
        await_at(site, good)
        assert site.logged("cannot connect to %s: it does not answer" % url(silent))


@test
@within(120)
def it_passes_a_name_that_does_not_resolve():
    if not dns.is_in_namespace():
        skip(NO_NAMESPACES)
    with dns.Server({}), Cloud() as good, site_for(good, good, address="mqtt://gone.test") as site:
        await_at(site, good)
        assert site.logged("cannot connect to mqtt://gone.test: ")


@test
@within(120)
def the_pause_does_not_grow_within_a_round():
    """If it doubled with each address, these would take over two minutes."""
    with closed_port() as dead, Cloud() as good, site_for(*[dead] * 12, good) as site:
        await_at(site, good)


@test
@within(120)
def if_all_fail_the_pause_grows_and_the_log_names_each_once_without_its_password():
    times = []

    def refuse(_):
        times.append(time.monotonic())
        return NOT_AUTHORIZED
    with Cloud(on_connect=refuse) as strict, closed_port() as dead:
        first, second = ("mqtt://user:hunter2@" + place(one) for one in (strict, dead))
        with Site(0, OUT, address=first, other_addresses=second) as site:
            site.until(lambda: len(times) >= 5)
            assert times[4] - times[3] > 4, times       # a busy machine only lengthens it
            assert re.findall(r"cannot connect to (\S+):", site.log()) == [url(strict), url(dead)]
            assert "hunter2" not in site.log() + str(site.bridge()) + str(ask(site, "config"))


@test
@within(120)
def a_broken_address_does_not_disturb_the_search_for_the_protocol_level():
    with Cloud(on_connect=lambda connect: CLOSE if connect.level & 0x80 else None) as plain, \
            Cloud(on_connect=lambda _: CLOSE) as broken, site_for(plain, broken, protocol_version="3.1.1") as site:
        await_at(site, plain)


@test
@within(120)
def a_reload_of_the_list_keeps_both_queues_and_the_address_in_use():
    with hub_with_lines() as (hub, (first, second, third)), site_for(first) as site:
        here, there = site.client("here"), hub.client("there")
        here.subscribed("t/down")
        there.subscribed("t/up")
        await_at(site, first)
        first.cut()
        site.await_outage()
        here.published("t/up", b"1", 1)
        there.published("t/down", b"2", 1)
        site.remote["other_addresses"] = [url(second)]
        site.reload()
        await_at(site, second)
        there.expect_publish("t/up", b"1")
        here.expect_publish("t/down", b"2")
        first.mend()
        for others, expected in ((third, second), second), ((third,), first):
            site.remote["other_addresses"] = [url(one) for one in others]
            site.reload()
            await_at(site, expected)


@test
@within(120)
def a_message_that_ends_the_connection_at_each_address_does_not_block_the_queue():
    with Cloud(on_publish=lambda message: CLOSE if message.payload == b"bad" else None) as hub, \
            Line(hub.port) as line, closed_port() as dead, site_for(hub, dead, line) as site:
        await_at(site, hub)
        for payload in b"bad", b"good":
            site.client().published("t/up", payload, 1)
        site.await_bridge(dead_letters=1, backlog=0)
        assert hub.payloads() == [b"good"]


@test
@within(120)
def independent_brokers_cause_a_warning():
    with Cloud() as one, Cloud() as other, site_for(one, other) as site:
        await_at(site, one)
        one.close_connections()
        await_at(site, other)
        assert site.logged("%s lacks the session from %s.* nodes of one broker" % (url(other), url(one)))


def secure_cloud(authority, names, newest=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.certificate("hub", "hub", names).values())
    context.maximum_version = newest
    context.set_alpn_protocols(["mqtt"])
    cloud = Cloud(tls=context)
    cloud.server_names = set()
    context.sni_callback = lambda _, name, __: cloud.server_names.add(name)
    return cloud


@test
@within(120)
def each_certificate_is_checked_against_the_name_in_its_own_address():
    with Authority() as authority, secure_cloud(authority, "DNS:localhost") as named, \
            secure_cloud(authority, "IP:127.0.0.1") as numbered:
        wrong = ["mqtts://" + place(named), "mqtts://localhost:%d" % numbered.port]
        with Site(0, OUT, address=wrong[0], other_addresses=wrong[1:], alpn="mqtt",
                  ca_file=authority.path("ca.pem")) as site:
            site.until(lambda: all(site.logged("cannot connect to %s: .*mismatch" % one) for one in wrong))
            site.remote["other_addresses"].append("mqtts://localhost:%d" % named.port)
            site.reload()
            site.await_bridge(state="connected", address="localhost:%d" % named.port)
            assert [one.alpn for one in named.attempts] == ["mqtt"] and not numbered.attempts
            assert (named.server_names, numbered.server_names) == ({None, "localhost"}, {"localhost"})


@test
@within(120)
def min_version_applies_to_each_address():
    with Authority() as authority, secure_cloud(authority, "IP:127.0.0.1", ssl.TLSVersion.TLSv1_2) as old, \
            secure_cloud(authority, "IP:127.0.0.1") as new, Line(old.port) as also_old:
        first, *others = ("mqtts://" + place(one) for one in (old, also_old, new))
        with Site(0, OUT, address=first, other_addresses=others, ca_file=authority.path("ca.pem")) as site:
            await_at(site, old)
            site.remote["min_version"] = "1.3"
            site.reload()
            await_at(site, new)
            assert len(old.attempts) == 1 and site.logged("cannot connect to %s: .*version" % first), site.log()


@test
@within(60)
def mistakes_are_named():
    for options, why in (
            ({"other_addresses": ["u:hunter2@b:1883"]}, 'other_addresses: "b:1883" is not like mqtt://'),
            ({"other_addresses": ["mqtt://b, mqtt://c"]}, "other_addresses: .* is not like mqtt://"),
            ({"other_addresses": ["mqtt://"]}, "other_addresses: .* is not like mqtt://"),
            ({"other_addresses": ["mqtts://b"]}, "other_addresses: only one of .* has TLS"),
            ({"address": "mqtts://a", "other_addresses": ["mqtts://b", "mqtt://c"]}, "mqtt://c has TLS"),
            ({"min_version": "1.3"}, "min_version: it needs an address with mqtts://"),
            ({"address": "mqtts://a", "min_version": "1.1"}, "min_version: .*1.2.*1.3")):
        with contextlib.closing(Site(1, OUT, **options)) as site:
            assert site.spawn(["--check-config"]).wait_exit() != 0, options
            assert site.logged(why), site.log()


@test
@within(400)
def no_message_is_lost_while_each_node_of_the_hub_is_killed_and_one_is_drained():
    with Nodes(on_disk=True) as nodes:
        places = {"%s:%d" % node.client_address(): node for node in nodes.nodes}
        first, *others = ("mqtt://" + one for one in places)
        hub = SimpleNamespace(client_address=lambda: next(filter(Daemon.is_running, nodes.nodes[::-1])).addresses[0])
        with Site(0, OUT, IN, address=first, other_addresses=others, settings=UNLIMITED) as site:
            readers = [checked.Subscriber(hub, "centre", 1, "t/up"), checked.Subscriber(site, "device", 1, "t/down")]
            writers = [checked.Publisher(site, "up", 1), checked.Publisher(hub, "down", 1)]

            def await_traffic():
                """Returns the node in use, once a message from now on has passed in each direction."""
                for reader, number in zip(readers, [writer.next for writer in writers]):
                    site.until(lambda: number in reader.received[reader.filter])
                return places[site.bridge()["address"]]

            site.await_bridge()
            for reader in readers:
                reader.start()
                site.until(lambda: reader.is_subscribed)
            for node in nodes.nodes:
                await_filters(node, *nodes.without(node))
            for writer in writers:
                writer.pause = 0.01
                writer.start()
            killed = set()
            while len(killed) < 3:
                node = await_traffic()
                nodes.crash(node)
                killed.add(node)
                assert await_traffic() is not node
                node.start()
                cluster.await_whole(nodes.nodes)
            node = await_traffic()
            vibemqctl(node, "drain")
            site.until(lambda: places[site.bridge()["address"]] is not node)
            node.reload()
            await_traffic()
            for writer, reader in zip(writers, readers):
                checked.finish([writer], [reader])
                reader.is_done = True
            assert site.bridge()["dropped"] == site.bridge()["dead_letters"] == 0
            assert not site.logged("lacks the session")


@test
@within(120)
def it_first_tries_the_ip_address_that_worked_last():
    if not dns.is_in_namespace():
        skip(NO_NAMESPACES)
    names = {"hub.test": ["127.0.0.2", "127.0.0.1", "127.0.0.3"]}
    with dns.Server(names), Cloud() as hub, Site(0, OUT, address="mqtt://hub.test:%d" % hub.port) as site:
        def await_connection(n):
            site.until(lambda: site.log().count(": connected to") == n)
            return site.log().count("cannot connect")

        n_failures = await_connection(1)
        for n in 2, 3, 4:
            names["hub.test"].append(names["hub.test"].pop(0))
            hub.close_connections()
            assert await_connection(n) == n_failures, site.log()
        site.remote["username"] = "another"
        site.reload()
        assert await_connection(5) == n_failures, site.log()
        with socket.create_server(("127.0.0.3", hub.port)) as moved:    # the others still get their turn
            hub.listener.shutdown(socket.SHUT_RDWR)
            hub.close_connections()
            moved.settimeout(60)
            moved.accept()[0].close()


dns.in_namespace()
if dns.is_in_namespace():
    dns.prepare()
run()
