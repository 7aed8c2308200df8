# SPDX-License-Identifier: Apache-2.0
"""transports.py - listeners with TLS, WebSocket and the PROXY protocol"""
import contextlib
import functools
import os
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time
import types

from lib import packet as p
from lib.clock import set_clock, with_clock
from lib.daemon import Daemon
from lib.layers import brokers, certified, conversation, refused, tls
from lib.secure import Authority, Websocket
from lib.tap import PATIENCE, covers, run, skip, test
from lib.wait import TooLate, wait_until, with_enough_time

LINGER_S = 0.999    # STREAM_LINGER_MS: for so long the broker reads on after its last answer


def exchange(broker, client):
    """Messages of all sizes in both directions."""
    other = broker.client("other")
    other.subscribed("up")
    client.subscribed("down")
    for size in (0, 10, 16000, 20000, 900000):
        payload = os.urandom(size)
        client.publish("up", payload)
        other.expect_publish("up", payload, timeout=20)
        other.publish("down", payload)
        client.expect_publish("down", payload, timeout=20)
    other.disconnect()


@test
def clients_connect_with_tls_1_2_and_1_3():
    with brokers(tls=certified) as (broker, authority):
        for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
            client = conversation(broker, tls(authority.context(version=version))).connected("c")
            exchange(broker, client)
            client.disconnect()


@test
def the_name_in_a_certificate_is_the_user_name():
    def settings(identity):
        return lambda a: certified(a, client_ca=a.path("ca.pem"), require_client_cert=True, identity=identity)

    for identity, name in ("cn", "device-7"), ("san", "seven.example.org"):
        with brokers(tls=settings(identity)) as (broker, authority):
            authority.certificate("device", "device-7", "DNS:seven.example.org")
            certificate = tls(authority.context("device"))
            conversation(broker, certificate).connected("c", clean=False, properties={"session_expiry_interval": 60})
            # A session belongs to its user name, so it shows which one the broker has given the client.
            broker.open().connected("x", username=name).disconnect()
            talk = broker.open()
            talk.connect("c", username="somebody else")
            talk.expect_refused(0x85, 2)
            broker.client("c", username=name)
            # Without a certificate there is no connection.
            refused(broker, "peer did not return a certificate", p.connect(5, "d"), tls(authority.context()))


@test
def a_revoked_certificate_is_refused():
    def settings(authority):
        authority.certificate("good", "good")
        authority.certificate("bad", "bad")
        return certified(authority, client_ca=authority.path("ca.pem"), crl=authority.revoke("bad"))

    with brokers(tls=settings) as (broker, authority):
        conversation(broker, tls(authority.context("good"))).connected("c")
        try:
            conversation(broker, tls(authority.context("bad"))).connected("d")
            raise AssertionError("it was accepted")
        except (ssl.SSLError, ConnectionError, AssertionError) as error:
            assert "accepted" not in str(error)
        wait_until(lambda: broker.logged("certificate revoked"), 10, broker.log)


def common_name(talk):
    return dict(pair for part in talk.socket.getpeercert()["subject"] for pair in part)["commonName"]


@test
def each_host_has_its_certificate():
    def settings(authority):
        return certified(authority, certificates=[authority.certificate("other", "other", "DNS:other.example.org")])

    with brokers(tls=settings) as (broker, authority):
        context = authority.context()
        for host, name in ("localhost", "localhost"), ("other.example.org", "other"):
            talk = conversation(broker, lambda plain, host=host: context.wrap_socket(plain, server_hostname=host))
            assert common_name(talk) == name


@test
def a_reload_brings_a_new_certificate_and_keeps_connections():
    with brokers(tls=certified) as (broker, authority):
        old = conversation(broker, tls(authority.context())).connected("old")
        authority.certificate("server", "renewed")
        broker.reload()
        new = conversation(broker, tls(authority.context())).connected("new")
        assert common_name(old) == "localhost" and common_name(new) == "renewed"
        with open(authority.path("server.pem"), "w", encoding="utf-8") as file:
            file.write("damaged")
        broker.signal(signal.SIGHUP)
        wait_until(lambda: broker.logged("reload failed, the old configuration stays in use: .*server.pem"), 10,
                   broker.log)
        assert common_name(conversation(broker, tls(authority.context())).connected("newer")) == "renewed"
        old.pinged()
        new.pinged()


@test
def a_certificate_that_expires_soon_is_in_the_log():
    with Authority() as authority:
        options = authority.certificate("server", days=40)
        broker = with_clock(Daemon({"listeners": [{"address": "127.0.0.1:0", "tls": options}]}))
        set_clock(broker, 35 * 86400)
        with broker:
            assert broker.logged("warn +listener: 127.0.0.1:\\d+: a certificate expires in \\d days"), broker.log()


@test
def the_log_tells_when_a_certificate_expires():
    with Authority() as authority:
        broker = with_clock(Daemon({"listeners": [{"address": "127.0.0.1:0", "tls": authority.certificate("server")}]}))
        set_clock(broker, 2 * 86400 - 3)
        with broker:
            wait_until(lambda: broker.logged("error +listener: .* a certificate has expired"), 20, broker.log)


@test
def other_protocols_on_a_port_with_tls_are_closed_and_named():
    with brokers(tls=certified) as (broker, _):
        for data, reason in ((p.connect(5, "c"), "it did not begin with TLS"),
                             (b"GET / HTTP/1.1\r\n\r\n", "it did not begin with TLS")):
            refused(broker, reason, data)


@test
def a_client_that_does_not_trust_the_broker_is_in_the_log():
    with brokers(tls=certified) as (broker, _), Authority() as stranger:
        def is_logged():
            with contextlib.suppress(ssl.SSLError, OSError):
                conversation(broker, tls(stranger.context()))
            return broker.logged("closed: .*alert unknown ca")
        wait_until(is_logged, 10, broker.log)


@test
def mosquittos_clients_connect_with_a_pre_shared_key():
    if not shutil.which("mosquitto_pub"):
        skip("mosquitto_pub is not installed")

    def settings(authority):
        with open(authority.path("keys"), "w", encoding="utf-8") as file:
            file.write("# devices\nsensor:0123456789abcdef\n")
        return {"psk_file": authority.path("keys"), "identity": "cn"}

    with brokers(tls=settings) as (broker, _):
        listener = broker.client("listener")
        listener.subscribed("t")
        for key, status in ("0123456789abcdef", 0), ("ffffffffffffffff", None):
            done = subprocess.run(["mosquitto_pub", "-h", "127.0.0.1", "-p", str(broker.addresses[1][1]), "-t", "t",
                                   "-m", key, "--psk", key, "--psk-identity", "sensor"], capture_output=True,
                                  text=True, check=False, timeout=30 * PATIENCE)
            assert (done.returncode == 0) == (status == 0), done.stderr
        listener.expect_publish("t", b"0123456789abcdef")
        listener.expect_quiet()
        wait_until(lambda: broker.logged("closed: .*pre-shared key"), 10, broker.log)
        # The name of the key is the user name, whatever the client says: its session shows which one it has.
        for version in "tlsv1.2", "tlsv1.3":
            done = subprocess.run(["mosquitto_sub", "-h", "127.0.0.1", "-p", str(broker.addresses[1][1]), "-t", "t", "-c",
                                   "-q", "1", "-i", version, "-E", "-u", "admin", "--psk", "0123456789abcdef",
                                   "--psk-identity", "sensor", "--tls-version", version, "-d"], capture_output=True,
                                  text=True, check=False, timeout=30 * PATIENCE)
            if version == "tlsv1.3" and "no protocols available" in done.stdout:
                continue    # mosquitto 2.0.21 turns TLS 1.3 off for keys, and sends no hello
            assert done.returncode == 0, done
            talk = broker.open()
            talk.connect(version, clean=False, username="admin")
            talk.expect_refused(0x85, 2)
            broker.client(version, clean=False, username="sensor", session_present=1)


# ---- WebSocket

@test
@covers("MQTT-6.0.0-1", "MQTT-6.0.0-2", "MQTT-6.0.0-4", v311="MQTT-6.0.0-1 MQTT-6.0.0-2 MQTT-6.0.0-4")
def browsers_connect_with_websocket_and_tls():
    for layers in ({"websocket": {"path": "/mqtt"}}, {"websocket": {"path": "/mqtt"}, "tls": certified}):
        with brokers(**layers) as (broker, authority):
            below = [tls(authority.context())] if "tls" in layers else []
            client = conversation(broker, *below, Websocket).connected("c")
            assert b"Sec-WebSocket-Protocol: mqtt" in client.socket.response
            exchange(broker, client)
            client.disconnect()


@test
def a_request_may_arrive_in_many_records_of_tls():
    """They arrive together, so the socket does not announce those that are read later."""
    def in_small_records(secure):
        def sendall(data):
            secure.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            for byte in data:
                secure.send(bytes([byte]))
            secure.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        secure.sendall = sendall
        return secure

    with brokers(websocket={"path": "/mqtt"}, tls=certified) as (broker, authority):
        conversation(broker, tls(authority.context()), in_small_records, Websocket).connected("c")


@test
def a_refused_request_is_answered_although_its_body_is_large():
    def post(broker, below, linger):
        began, response = time.monotonic(), b""
        talk = conversation(broker, *below)
        try:
            talk.send(b"POST /mqtt HTTP/1.1\r\nHost: x\r\nContent-Length: 3000000\r\n\r\n" + bytes(3000000))
            while more := talk.socket.recv(1000):
                response += more
        except OSError:
            if time.monotonic() - began < linger:
                raise
            raise TooLate from None
        talk.drop()
        return response

    for layers in ({"websocket": {"path": "/mqtt"}}, {"websocket": {"path": "/mqtt"}, "tls": certified}):
        with brokers(**layers) as (broker, authority):
            below = [tls(authority.context())] if "tls" in layers else []
            response = with_enough_time(functools.partial(post, broker, below), *[LINGER_S] * 5)
            assert response.startswith(b"HTTP/1.1 405 ") and response.endswith(b"this is an MQTT broker\n"), response
            wait_until(lambda broker=broker: broker.logged("closed: .*: this is an MQTT broker"), 10, broker.log)


@test
def a_ping_of_websocket_is_answered_between_messages():
    with brokers(websocket={"path": "/mqtt"}) as (broker, _):
        client = conversation(broker, Websocket).connected("c")
        for _ in range(100):
            client.socket.sendall(b"still there?", 9)
        client.pinged()


@test
def a_close_of_websocket_behind_data_ends_the_connection():
    with brokers(websocket={"path": "/mqtt"}) as (broker, _):
        client = conversation(broker, Websocket).connected("c")
        plain, written = client.socket.socket, []
        client.socket.socket = types.SimpleNamespace(sendall=written.append)
        client.socket.sendall(p.PINGREQ_BYTES)
        client.socket.sendall(b"\x03\xe8", 8)
        plain.sendall(b"".join(written))
        client.socket.socket = plain
        client.expect_end()


@test
def clients_that_send_no_data_do_not_delay_others():
    """Frames and records without data may come for ever; each turn takes only some of them."""
    with brokers(websocket={"path": "/mqtt"}) as (broker, _):
        flood = conversation(broker, Websocket).connected("flood").socket.socket
        others = [broker.client("o%d" % i) for i in range(4)]
        ends = threading.Event()

        def send():
            with contextlib.suppress(OSError):
                while not ends.is_set():
                    flood.sendall(b"\x8a\x80\0\0\0\0" * 10000)
        sender = threading.Thread(target=send)
        sender.start()
        try:
            for _ in range(20):
                for other in others:
                    other.pinged()
        finally:
            ends.set()
            flood.shutdown(socket.SHUT_RDWR)
            sender.join()


# ---- PROXY protocol

def proxied(header):
    def layer(plain):
        plain.sendall(header)
        return plain
    return layer


@test
def the_address_behind_a_proxy_is_that_of_the_client():
    with brokers(proxy_protocol=True, allow_anonymous=True) as (broker, _):
        header = b"PROXY TCP4 192.0.2.77 127.0.0.1 40000 1883\r\n"
        conversation(broker, proxied(header)).connected("c")
        broker.client("c")
        assert broker.logged("taken over: client=c.*192.0.2.77:40000"), broker.log()
        refused(broker, "it sent no header of the PROXY protocol", p.connect(5, "d"))


@test
def clients_behind_a_proxy_are_limited_by_their_own_address():
    with Daemon({"listeners": [{"address": "127.0.0.1:0"},
                               {"address": "127.0.0.1:0", "proxy_protocol": True, "allow_anonymous": True}],
                 "limits": {"max_connections_per_address": 1}}) as broker:
        def behind(host):
            return proxied(b"PROXY TCP4 %s 127.0.0.1 40000 1883\r\n" % host)

        first = conversation(broker, behind(b"192.0.2.1")).connected("a")
        conversation(broker, behind(b"192.0.2.2")).connected("b").pinged()
        conversation(broker, behind(b"192.0.2.1")).expect_end()
        first.pinged()
        assert broker.logged("from 192.0.2.1:40000 refused: limits.max_connections_per_address is reached")


@test
def the_limits_per_address_apply_before_tls_begins():
    with brokers({"max_connections_per_address": 1}, proxy_protocol=True, tls=certified,
                 allow_anonymous=True) as (broker, _):
        header = b"PROXY TCP4 192.0.2.1 127.0.0.1 %d 8883\r\n"
        refused(broker, "closed: .* at 192.0.2.1:1: it did not begin with TLS", p.connect(5, "c"), proxied(header % 1))
        for port in 2, 3:
            conversation(broker, proxied(header % port))
        wait_until(lambda: broker.logged("from 192.0.2.1:[23] refused: limits.max_connections_per_address is reached"),
                   10, broker.log)


run()
