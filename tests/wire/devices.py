# SPDX-License-Identifier: Apache-2.0
"""devices.py - what real devices and scripts do, and what the log says when it is wrong"""
import base64
import fcntl
import hashlib
import itertools
import pathlib
import socket
import ssl
import struct
import tempfile
import termios

from lib import packet as p
from lib.cluster import Cluster
from lib.daemon import Daemon
from lib.layers import certified, conversation, tls
from lib.secure import Authority, Websocket
from lib.tap import run, test, versions
from lib.wait import wait_until

PLAIN = {"address": "127.0.0.1:0"}
HOME = {"username": "home", "password": "secret"}


def with_users(listener=None, **options):
    """The password is checked on another thread, so nothing is read from the client meanwhile."""
    broker = Daemon({"listeners": [PLAIN, {**PLAIN, **(listener or {})}]})
    salt, users = b"twelve bytes", pathlib.Path(broker.dir, "passwd")
    digest = hashlib.pbkdf2_hmac("sha512", b"secret", salt, 5000)
    users.write_bytes(b"home:$7$5000$%s$%s\n" % (base64.b64encode(salt), base64.b64encode(digest)))
    broker.settings["plugins"] = [{"name": "auth", "users": str(users), **options}]
    return broker


def reset(talk):
    """As soon as the kernel of the broker has all that was sent."""
    wait_until(lambda: fcntl.ioctl(talk.socket.fileno(), termios.TIOCOUTQ, bytes(4)) == bytes(4), 10, "sent")
    talk.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    talk.socket.close()


def publish_and_leave(broker, *layers, header=b"", clean=True):
    """The broker stands still until the reset has come, and needs several reads for the messages."""
    reader = broker.client("reader", **HOME)
    reader.subscribed("#")
    for n, end in enumerate((p.disconnect(4), b"", p.disconnect(4), b"")):
        talk = conversation(broker, *layers)
        broker.freeze()
        talk.send(header + p.connect(4, "script%d" % n, clean, will=p.Will("will"), **HOME))
        for i in range(20):
            talk.send(p.publish(4, "meter", b"%1000d" % i, qos=n // 2, id=i + 1 if n // 2 else None))
        talk.send(end)
        reset(talk)
        broker.thaw()
        for i in range(20):
            reader.expect_publish("meter", b"%1000d" % i)
        if not end:
            reader.expect_publish("will")
        wait_until(lambda: broker.logged("disconnected: client=script%d " % n), 10, broker.log)
    reader.expect_quiet()


def small_reads(broker):
    broker.settings["limits"] = {"max_connect_size": "1KiB"}
    return broker


@test
def messages_before_a_reset_are_published():
    with small_reads(with_users()) as broker:
        publish_and_leave(broker)
    with small_reads(Daemon({"listeners": [PLAIN, PLAIN]})) as broker:
        publish_and_leave(broker)


@test
def messages_before_a_reset_are_published_behind_a_proxy():
    with small_reads(with_users({"proxy_protocol": True})) as broker:
        publish_and_leave(broker, header=b"PROXY UNKNOWN\r\n")


@test
def messages_before_a_reset_are_published_with_tls_and_websocket():
    with Authority() as authority:
        authority.certificate("server")
        secure, web = {"tls": certified(authority)}, {"websocket": {"path": "/mqtt"}}
        for listener, layers in ((secure, [tls(authority.context())]), (web, [Websocket]),
                                 ({**secure, **web}, [tls(authority.context()), Websocket])):
            with small_reads(with_users(listener)) as broker:
                publish_and_leave(broker, *layers)


@test
def a_slowed_client_that_has_gone_is_read_to_its_end():
    """At its rate, each message would take 1000 s."""
    with Authority() as authority:
        authority.certificate("server")
        layered = {**PLAIN, "tls": certified(authority), "websocket": {"path": "/mqtt"}}
        with Daemon({"listeners": [PLAIN, layered], "limits": {"max_publish_bytes_rate": 1}}) as broker:
            readers = []
            for is_layered, resets, end in itertools.product((0, 1), (0, 1), (b"", p.disconnect(5))):
                name, reader = "device%d" % len(readers), broker.client()
                reader.subscribed(name)
                readers.append((name, reader, end))
                talk = conversation(broker, tls(authority.context()), Websocket) if is_layered else broker.open()
                talk.connect(name, will=p.Will(name, b"will"))
                talk.expect(p.CONNACK)
                talk.send(b"".join(p.publish(5, name, b"%1000d" % i) for i in range(40)) + end)
                if resets:
                    reset(talk)
                else:
                    talk.socket.close()
            for name, reader, end in readers:
                wait_until(lambda: broker.logged("disconnected: client=%s " % name), 30, broker.log)
                for i in range(40):
                    reader.expect_publish(name, b"%1000d" % i)
                if not end:
                    reader.expect_publish(name, b"will")
                reader.expect_quiet()


@test
def messages_before_a_reset_are_published_if_connack_waits_for_the_journal():
    with tempfile.TemporaryDirectory() as folder:
        broker = small_reads(with_users())
        broker.settings["plugins"].append({"name": "persist", "path": folder, "file_size": "64KiB"})
        with broker:
            publish_and_leave(broker, clean=False)


@test
def messages_before_a_reset_are_published_while_other_nodes_are_asked():
    with Cluster(2) as cluster:
        node = cluster[1]
        node.addresses = [node.addresses[0]] * 2
        publish_and_leave(node)


@test
def a_client_need_not_wait_for_the_end_of_a_handshake():
    """The broker fails to send its ticket and its HTTP response. The certificate still names the user."""
    packets = p.connect(4, "script") + p.publish(4, "meter", b"1")
    request = (b"GET / HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
               b"Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n\x82%c\0\0\0\0" % (0x80 | len(packets)))
    with Authority() as authority:
        authority.certificate("server")
        authority.certificate("device", "meter7")
        named = certified(authority, client_ca=authority.path("ca.pem"), identity="cn")
        for listener, data, user in (({"tls": certified(authority)}, packets, "-"), ({"tls": named}, packets, "meter7"),
                                     ({"tls": named, "websocket": {"path": "/"}}, request + packets, "meter7")):
            with with_users(listener, allow_anonymous=True) as broker:
                reader = broker.client("reader")
                reader.subscribed("#")
                talk, incoming, outgoing = conversation(broker), ssl.MemoryBIO(), ssl.MemoryBIO()
                secure = authority.context("device").wrap_bio(incoming, outgoing, server_hostname="localhost")
                while secure.version() is None:
                    try:
                        secure.do_handshake()
                    except ssl.SSLWantReadError:
                        talk.send(outgoing.read())
                        incoming.write(talk.socket.recv(65536))
                secure.write(data)
                broker.freeze()
                talk.send(outgoing.read())
                reset(talk)
                broker.thaw()
                reader.expect_publish("meter", b"1")
                assert broker.logged("connected: client=script .* user=%s," % user), broker.log()


@test
def messages_before_a_reset_need_the_right_password():
    with with_users() as broker:
        reader = broker.client("reader", **HOME)
        reader.subscribed("#")
        talk = conversation(broker)
        broker.freeze()
        talk.send(p.connect(4, "thief", username="home", password="guess") + p.publish(4, "meter", b"1"))
        reset(talk)
        broker.thaw()
        wait_until(lambda: broker.logged("closed: client=thief .*wrong password"), 10, broker.log)
        reader.expect_quiet()


@test
@versions(3, 4, 5)
def a_client_with_an_empty_user_name_is_anonymous(version):
    with with_users({"allow_anonymous": False}, allow_anonymous=True) as broker:
        for n, password in enumerate((None, "", "anything")):
            broker.client("c%d" % n, version, username="", password=password).pinged()
            assert broker.logged("connected: client=c%d .* user=-," % n), broker.log()
        talk = broker.open(version, at=1)
        talk.connect("c", username="")
        talk.expect_refused(0x87, 5)


@test
def the_maximum_packet_size_is_one_that_all_clients_accept():
    with Daemon({"workers": "Auto", "limits": {"max_packet_size": "256MiB", "memory_limit": "AUTO"}}) as broker:
        talk = broker.open()
        talk.connect("c")
        assert talk.expect(p.CONNACK).properties["maximum_packet_size"] == 268435455


@test
def only_mqtt_3_1_ignores_the_unused_flags_of_connect():
    with Daemon() as broker:
        for flags in range(1, 16):
            for version in (3, 4, 5):
                talk = broker.open(version)
                talk.send(bytes([0x10 | flags]) + p.connect(version, "c")[1:])
                if version == 3:
                    talk.expect(p.CONNACK, reason=0)
                else:
                    talk.expect_end()
        talk = broker.open(3)
        talk.connect("c", flags=0x42)   # a password is announced, and missing
        talk.expect(p.CONNACK, reason=0)


@test
def the_log_names_the_field_that_is_wrong():
    first = ((p.connect(4, "c", password="x"), "CONNECT packet: its password comes without a user name"),
             (p.connect(4, b"\xff"), "its client identifier is not valid UTF-8"),
             (p.connect(4, "c", username=b"\xe4"), "its user name is not valid UTF-8"),
             (p.connect(4, "c", flags=0x82), "its user name is missing"),
             (p.connect(4, "c", flags=0x0A), "its will QoS or will retain flag is set without a will"),
             (p.connect(4, "c", will=p.Will("a/#")), "its will topic has a wildcard"),
             (p.connect(4, "c", will=p.Will("")), "its will topic is empty"),
             (p.connect(4, "c", level=3), "its protocol level is not 4 or 5"),
             (p.connect(3, ""), "its client identifier is empty"),
             (p.connect(5, "c", properties=b"\x21\0\0"), "its Receive Maximum has a value that is not allowed"))
    later = ((p.publish(5, "a", qos=1, id=0), "PUBLISH packet: its packet identifier is 0"),
             (p.publish(5, "a", properties=b"\3\0\0\3\0\0"), "its Content Type comes twice"),
             (p.publish(5, "", properties={"topic_alias": 1}), "its Topic Alias was never given a topic"),
             (p.subscribe(5, 1, ("a#", 0)), "SUBSCRIBE packet: its topic filter is empty, or has a wildcard"),
             (b"\xc0\1x", "its remaining length is longer than its fields"))
    with Daemon() as broker:
        for packet, text in first + later:
            (broker.open() if (packet, text) in first else broker.client("c")).send(packet)
            wait_until(lambda: text in broker.log(), 10, lambda: text + " in " + broker.log())


run()
