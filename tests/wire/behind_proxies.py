# SPDX-License-Identifier: Apache-2.0
"""behind_proxies.py - the addresses of clients behind proxies: headers of the PROXY protocol, and X-Forwarded-For"""
import re
import struct
import subprocess

from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.layers import conversation
from lib.secure import Websocket
from lib.tap import run, test
from lib.wait import wait_until

IPV4 = bytes([192, 0, 2, 1, 198, 51, 100, 7]) + struct.pack(">HH", 49152, 1883)


def daemon(limits=None, **listener):
    return Daemon({"listeners": [{"address": "127.0.0.1:0"},
                                 {"address": "127.0.0.1:0", "allow_anonymous": True, **listener}],
                   **({"limits": limits} if limits else {})})


def sending(header):
    def layer(plain):
        plain.sendall(header)
        return plain
    return layer


def forwarding(*values):
    return lambda plain: Websocket(plain, fields="".join("X-Forwarded-For: %s\r\n" % value for value in values))


def address_of(broker, *layers):
    name = "c%d" % len(broker.conversations)
    conversation(broker, *layers).connected(name).pinged()
    return broker.logged(r"connected: client=%s at (\S+)," % name).group(1)


def v2(body, kind=0x11, command=0x21):
    return b"\r\n\r\n\0\r\nQUIT\n" + struct.pack(">BBH", command, kind, len(body)) + body


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


@test
def headers_of_real_proxies_are_accepted():
    assert crc32c(b"123456789") == 0xE3069283   # the check value of this CRC
    summed = v2(IPV4 + b"\x04\0\2\0\0" + b"\x03\0\4\0\0\0\0")
    with daemon(proxy_protocol=True) as broker:
        for header in (v2(IPV4 + b"\xea\0\5\1vpce"), summed[:-4] + struct.pack(">I", crc32c(summed)),
                       b"PROXY TCP6 ::ffff:192.0.2.1 ::1 49152 0\r\n"):
            assert address_of(broker, sending(header)) == "192.0.2.1:49152", header
        for header in (v2(b"", 0), v2(bytes(216), 0x31), v2(IPV4, command=0x20), b"PROXY UNKNOWN any thing\r\n"):
            assert address_of(broker, sending(header)).startswith("127.0.0.1:"), header


@test
def malformed_headers_are_refused():
    lines = (b"TCP4 192.0.2.1 nonsense 1 2", b"TCP4 192.0.2.1 ::1 1 2", b"TCP4 192.0.2.1 192.0.2.2 1 x",
             b"TCP4 192.0.2.1 192.0.2.2 1 65536", b"TCP4 192.0.2.1 192.0.2.2 01 2", b"TCP4 192.0.2.01 192.0.2.2 1 2",
             b"TCP4 192.0.2.1 192.0.2.2 1 2\0x", b"TCP4 192.0.2.1 192.0.2.2 1 2\nx", b"TCP4 192.0.2.1 192.0.2.2 1 ")
    binary = (v2(IPV4, 0x12), v2(IPV4, 0x41), v2(IPV4, 0x13), v2(IPV4, 0x10), v2(IPV4, 0x31), v2(IPV4[:-1]),
              v2(IPV4 + b"\4\0"), v2(IPV4 + b"\4\0\2x"), v2(IPV4 + b"\3\0\4abcd"), v2(IPV4 + b"\3\0\1x"))
    with daemon(proxy_protocol=True) as broker:
        for n, header in enumerate((*(b"PROXY %s\r\n" % line for line in lines), *binary), 1):
            conversation(broker, sending(header + p.connect(5, "c"))).expect_end()
            wait_until(lambda: broker.log().count("PROXY protocol is malformed") == n, 10, broker.log)


@test
def only_proxies_may_name_another_address():
    for proxies in ["198.51.100.0/24"], []:
        with daemon(proxy_protocol=True, **{"from": proxies}) as broker:
            conversation(broker).expect_end()
            assert broker.logged(r'refused 127.0.0.1:\d+: its address is not in "from"'), broker.log()


@test
def the_last_address_that_is_no_trusted_proxy_is_the_client():
    with daemon(websocket={"trusted_proxies": ["127.0.0.1", "10.0.0.0/8"]}) as broker:
        for values, address in ((["192.0.2.1"], "192.0.2.1:0"), (["192.0.2.1:77"], "192.0.2.1:77"),
                                (["2001:DB8::1"], "[2001:db8::1]:0"), (["[2001:db8::1]"], "[2001:db8::1]:0"),
                                (["[2001:db8::1]:77"], "[2001:db8::1]:77"), (["::ffff:192.0.2.1"], "192.0.2.1:0"),
                                (["forged, 10.9.9.9, 192.0.2.1 , 10.0.0.1"], "192.0.2.1:0"),
                                (["203.0.113.9", "192.0.2.1", "10.0.0.1"], "192.0.2.1:0"),
                                (["203.0.113.9, unknown, 10.0.0.1"], "10.0.0.1:0")):
            assert address_of(broker, forwarding(*values)) == address, values
        assert address_of(broker, forwarding()).startswith("127.0.0.1:")
        for wrong in (b"client=x", b"12345", b"192.0.2.1:99999", b"[::1", b"[1]", b"[192.0.2]:80"):
            talk = conversation(broker)
            talk.send(b"GET / HTTP/1.1\r\nX-Forwarded-For: 192.0.2.1, %s\r\n\r\n" % wrong)
            assert b"X-Forwarded-For that is no IP address" in talk.socket.recv(4096), wrong


@test
def others_cannot_choose_their_address():
    for websocket in ({"path": "/mqtt"}, {"trusted_proxies": ["10.0.0.0/8"]}):
        with daemon(websocket=websocket) as broker:
            assert address_of(broker, forwarding("192.0.2.1")).startswith("127.0.0.1:")


@test
def a_proxy_that_forwards_may_be_behind_one_with_the_proxy_protocol():
    with daemon(proxy_protocol=True, websocket={"trusted_proxies": ["10.0.0.0/8"]}) as broker:
        for peer, address in ((b"10.0.0.1", "192.0.2.1:0"), (b"198.51.100.7", "198.51.100.7:1")):
            header = b"PROXY TCP4 %s 127.0.0.1 1 2\r\n" % peer
            assert address_of(broker, sending(header), forwarding("192.0.2.1")) == address


@test
def limits_count_the_clients_and_not_their_proxy():
    with daemon({"max_connections_per_address": 1}, websocket={"trusted_proxies": ["127.0.0.1"]}) as broker:
        for host in ("192.0.2.1", "192.0.2.2"):
            assert address_of(broker, forwarding(host)) == host + ":0"
        conversation(broker, forwarding("192.0.2.1")).expect_end()
        assert broker.logged(r"from 192\.0\.2\.1:0 refused: limits.max_connections_per_address")


def item(kind, value):
    return struct.pack(">BH", kind, len(value)) + value


def certificate(*names, flags=7, verify=0):
    return item(0x20, struct.pack(">BI", flags, verify) + item(0x21, b"TLSv1.3") +
                b"".join(item(0x22, name) for name in names))


def user_of(broker, *layers):
    name = "c%d" % len(broker.conversations)
    conversation(broker, *layers).connected(name, username="claimed").pinged()
    return ask(broker, "client", client=name)[0]["user"]


IDENTIFYING = {"proxy_protocol": True, "proxy_identity": True, "from": ["127.0.0.1/32"]}


@test
def the_name_of_a_certificate_counts_only_if_the_proxy_has_verified_it():
    verified = sending(v2(IPV4 + certificate("gerät".encode())))
    with with_control(daemon(**IDENTIFYING)) as broker:
        assert user_of(broker, verified) == "gerät"
        assert user_of(broker, sending(v2(IPV4 + certificate(b"resumed", flags=5)))) == "resumed"
        for items in (b"", item(0x22, b"x"), certificate(b"x", verify=21), certificate(b"x", verify=1 << 24),
                      certificate(b"x", flags=1), certificate(b"x", flags=6)):
            conversation(broker, sending(v2(IPV4 + items) + p.connect(5, "c", username="x"))).expect_end()
        for header in v2(IPV4 + certificate(b"x"), command=0x20), b"PROXY UNKNOWN\r\n":
            conversation(broker, sending(header + p.connect(5, "c", username="x"))).expect_end()
        for items in (certificate(), certificate(b""), certificate(b"a\0b"), certificate(b"\xff"), item(0x20, b"\7"),
                      certificate(b"a", b"b"), certificate(b"a") * 2, item(0x20, b"\7\0\0\0\0\x22\0\5a")):
            conversation(broker, sending(v2(IPV4 + items) + p.connect(5, "c"))).expect_end()
        wait_until(lambda: broker.logged("no usable Common Name"), 10, broker.log)
    with with_control(daemon(websocket={"path": "/mqtt"}, **IDENTIFYING)) as broker:
        assert user_of(broker, verified, Websocket) == "gerät"
    with with_control(daemon(proxy_protocol=True)) as broker:
        assert user_of(broker, verified) == "claimed"


@test
def proxies_that_name_users_must_be_listed():
    for more in {}, {"proxy_protocol": True}:
        broker = daemon(proxy_identity=True, **more)
        done = subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()], capture_output=True,
                              text=True, check=False)
        broker.close()
        assert done.returncode != 0 and "can log in as any user" in done.stderr, done.stderr


@test
def a_wrong_network_is_an_error():
    broker = daemon(websocket={"trusted_proxies": ["balancer"]})
    done = subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()], capture_output=True,
                          text=True, check=False)
    broker.close()
    assert re.search(r'yaml:\d+:\d+: .*"balancer" is not a network', done.stderr), done.stderr


@test
def websocket_accepts_any_path_unless_one_is_set():
    for websocket, statuses in (({}, (101, 101, 101)), ({"path": "/ws"}, (404, 404, 101))):
        with daemon(websocket=websocket) as broker:
            for path, status in zip(("/", "/mqtt", "/ws?token=1"), statuses):
                talk = conversation(broker)
                talk.send(b"GET %s HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13"
                          b"\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n" % path.encode())
                assert talk.socket.recv(4096).startswith(b"HTTP/1.1 %d " % status), (websocket, path)


run()
