# SPDX-License-Identifier: Apache-2.0
"""tls.py - clients of other makes that use TLS, and clients that use it wrongly"""
import contextlib
import os
import shutil
import ssl
import subprocess
import tempfile
import unittest.mock

from lib import packet as p
from lib.daemon import Daemon
from lib.layers import brokers, certified, conversation, refused, tls
from lib.secure import Authority
from lib.tap import PATIENCE, run, skip, test
from lib.wait import wait_until

TIMEOUT = 20 * PATIENCE


def for_certificates(identity="none"):
    """The option tls of a listener whose clients need a certificate."""
    return lambda a: certified(a, client_ca=a.path("ca.pem"), require_client_cert=True, identity=identity)


# ---- other clients

class Openssl:
    """`openssl s_client`, which sends what is written, and obeys lines that begin with certain letters."""

    def __init__(self, broker, authority, *options):
        self.process = subprocess.Popen(
            ["openssl", "s_client", "-connect", "%s:%d" % broker.addresses[1], "-CAfile", authority.path("ca.pem"),
             "-verify_return_error", "-brief", *options],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def send(self, data):
        self.process.stdin.write(data)
        self.process.stdin.flush()

    def await_line(self, text):
        for line in self.process.stderr:
            if text in line:
                return
        raise AssertionError("s_client ended without %r" % text)


@test
def keys_can_be_updated_while_a_client_is_connected():
    with brokers(tls=certified) as (broker, authority), Openssl(broker, authority, "-tls1_3") as client:
        client.send(p.connect(4, "c"))
        assert client.process.stdout.read(4) == b"\x20\2\0\0"
        for command in b"K\n", b"k\n", b"K\n":   # with and without new keys for the broker, too
            client.send(command)
            client.await_line(b"KEYUPDATE")
            client.send(p.PINGREQ_BYTES)
            assert client.process.stdout.read(2) == b"\xd0\0"


@test
def renegotiation_is_refused():
    with brokers(tls=certified) as (broker, authority), Openssl(broker, authority, "-tls1_2") as client:
        client.send(p.connect(4, "c"))
        assert client.process.stdout.read(4) == b"\x20\2\0\0"
        client.send(b"R\n")
        client.await_line(b"no renegotiation")
        assert client.process.wait(TIMEOUT) != 0
        broker.client("other").pinged()


@test
def the_configuration_of_openssl_does_not_choose_an_expensive_key_exchange():
    with tempfile.NamedTemporaryFile("w") as conf, contextlib.ExitStack() as stack:
        conf.write("openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\nGroups=P-384\n"
                   "[req]\ndistinguished_name=d\n[d]\n")
        conf.flush()
        with unittest.mock.patch.dict(os.environ, OPENSSL_CONF=conf.name):
            broker, authority = stack.enter_context(brokers(tls=certified))
        stack.enter_context(Openssl(broker, authority, "-groups", "X25519:P-384")).await_line(b"Temp Key: X25519")


@test
def mosquittos_clients_connect_with_certificates():
    with brokers(tls=for_certificates("cn")) as (broker, authority):
        authority.certificate("device", "device-7")
        common = ["-h", "127.0.0.1", "-p", str(broker.addresses[1][1]), "--cafile", authority.path("ca.pem"),
                  "-t", "t", "-q", "1"]
        device = ["--cert", authority.path("device.pem"), "--key", authority.path("device.key")]
        publish = ["mosquitto_pub", *common, "-m", "hello", "-r"]
        subprocess.run([*publish, *device], check=True, timeout=TIMEOUT)
        done = subprocess.run(["mosquitto_sub", *common, *device, "-C", "1"], check=True, timeout=TIMEOUT,
                              stdout=subprocess.PIPE)
        assert done.stdout == b"hello\n"
        assert subprocess.run(publish, check=False, timeout=TIMEOUT, capture_output=True).returncode != 0


@test
def curl_is_told_what_the_listener_is():
    if not shutil.which("curl"):
        skip("the program curl is not installed")
    for options, status, reason in (({"websocket": {"path": "/mqtt"}}, 0, "does not ask for WebSocket"),
                                    ({}, 52, "it sent an HTTP request, which the listener does not expect")):
        with brokers(tls=certified, **options) as (broker, authority):
            done = subprocess.run(["curl", "--silent", "--cacert", authority.path("ca.pem"),
                                   "https://%s:%d/mqtt" % broker.addresses[1]], check=False, timeout=TIMEOUT,
                                  capture_output=True, text=True)
            assert done.returncode == status, done
            assert options == {} or reason in done.stdout, done
            wait_until(lambda broker=broker, reason=reason: broker.logged("closed: .*" + reason), 10, broker.log)


# ---- certificates

def append(path, other):
    with open(other, encoding="utf-8") as source, open(path, "a", encoding="utf-8") as file:
        file.write(source.read())


@test
def certificates_that_are_not_valid_are_refused_and_the_log_says_why():
    with Authority() as stranger, brokers(tls=for_certificates("san")) as (broker, authority):
        authority.expired("expired")
        authority.certificate("nameless", names="IP:127.0.0.1")
        authority.certificate("long")
        for _ in range(50):
            append(authority.path("long.pem"), authority.path("ca.pem"))
        stranger.certificate("stranger")
        unknown = authority.context()
        unknown.load_cert_chain(stranger.path("stranger.pem"), stranger.path("stranger.key"))
        for context, reason in ((authority.context("expired"), "certificate has expired"),
                                (unknown, "unable to get local issuer certificate"),
                                (authority.context(), "peer did not return a certificate"),
                                (authority.context("long"), "its certificates are longer than 16 KiB"),
                                (authority.context("nameless"),
                                 "its certificate does not have the name that identity asks for")):
            refused(broker, "closed: .*" + reason, p.connect(5, "c"), tls(context))


@test
def a_certificate_is_verified_at_each_connection():
    """It would not be if the client could resume its session."""
    for options, may_resume in (certified, True), (for_certificates(), False):
        for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
            with brokers(tls=options) as (broker, authority):
                authority.certificate("device")
                context = authority.context("device", version)
                session = conversation(broker, tls(context)).connected("c").socket.session
                talk = conversation(broker, lambda plain, context=context, session=session:
                                    context.wrap_socket(plain, server_hostname="localhost", session=session))
                assert talk.connected("c").socket.session_reused == may_resume


@test
def a_revocation_list_among_the_authorities_shuts_out_only_those_that_it_lists():
    """The other authority has no list."""
    with brokers(tls=for_certificates()) as (broker, authority), Authority(authority) as other:
        authority.certificate("gone")
        authority.certificate("kept")
        other.certificate("foreign")
        append(other.path("foreign.pem"), other.path("ca.pem"))
        foreign = authority.context()
        foreign.load_cert_chain(other.path("foreign.pem"), other.path("foreign.key"))
        device = authority.context("gone")
        connected = conversation(broker, tls(device)).connected("gone")
        append(authority.path("ca.pem"), authority.revoke("gone"))
        broker.reload()
        connected.expect_closed(0x87)
        refused(broker, "closed: .*certificate revoked", p.connect(5, "c"), tls(device))
        for context in authority.context("kept"), foreign:
            conversation(broker, tls(context)).connected("")


@test
def clients_of_a_revoked_authority_are_refused():
    with brokers(tls=for_certificates()) as (broker, authority), Authority(authority) as below:
        below.certificate("device")
        append(below.path("device.pem"), below.path("ca.pem"))
        device = authority.context()
        device.load_cert_chain(below.path("device.pem"), below.path("device.key"))
        # The revocation list of the authority above may be missing, as in many files for mosquitto.
        broker.settings["listeners"][1]["tls"]["crl"] = below.revoke()
        broker.reload()
        conversation(broker, tls(device)).connected("c")
        append(authority.path("below.pem"), below.path("ca.pem"))
        append(below.path("crl.pem"), authority.revoke("below"))
        broker.reload()
        refused(broker, "closed: .*certificate revoked", p.connect(5, "c"), tls(device))


@test
def a_private_key_with_a_passphrase_is_refused_without_asking_for_it():
    with Authority() as authority:
        options = {**authority.certificate("server"), "key": authority.path("locked.key")}
        for command in ("ec", "-aes256"), ("pkcs8", "-topk8"):
            authority.run(*command, "-in", authority.path("server.key"), "-passout", "pass:secret", "-out",
                          options["key"])
            broker = Daemon({"listeners": [{"address": "127.0.0.1:0", "tls": options}]})
            try:
                assert broker.spawn().wait_exit() == 78
                assert broker.logged("key .*locked.key: has a passphrase: store it without one"), broker.log()
            finally:
                broker.close()


# ---- bad input

class Cut(Exception):
    """All bytes that may leave have left."""


class InPieces:
    """TLS that sends each byte on its own, and no more than `most`."""

    def __init__(self, plain, context, most=1 << 30):
        self.plain, self.most, self.n_sent = plain, most, 0
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")
        self.work(self.tls.do_handshake)

    def flush(self):
        for byte in self.outgoing.read():
            if self.n_sent == self.most:
                raise Cut
            self.plain.sendall(bytes([byte]))
            self.n_sent += 1

    def work(self, action, *arguments):
        while True:
            try:
                result = action(*arguments)
                self.flush()
                return result
            except ssl.SSLWantReadError:
                self.flush()
                data = self.plain.recv(1 << 16)
                if not data:
                    raise ConnectionResetError from None
                self.incoming.write(data)

    def sendall(self, data):
        self.work(self.tls.write, data)

    def recv(self, size):
        return self.work(self.tls.read, size)

    def __getattr__(self, name):
        return getattr(self.plain, name)


@test
def records_may_arrive_byte_by_byte_and_end_anywhere():
    with brokers(tls=certified) as (broker, authority):
        context = authority.context()
        whole = conversation(broker, lambda plain: InPieces(plain, context)).connected("whole")
        whole.pinged()
        for most in range(0, whole.socket.n_sent, 5):
            with contextlib.suppress(Cut):
                conversation(broker, lambda plain, most=most: InPieces(plain, context, most)).connected("cut")
            broker.conversations.pop().drop()
        whole.pinged()


@test
def a_handshake_that_is_never_finished_ends_with_the_connect_timeout():
    with brokers({"connect_timeout": "300ms"}, tls=certified) as (broker, authority):
        waiting = []
        for most in 1, 4, 5, 100, 400:
            with contextlib.suppress(Cut, ConnectionError):     # the time may already be over
                conversation(broker, lambda plain, most=most: InPieces(plain, authority.context(), most))
            waiting.append(broker.conversations[-1])
        for talk in waiting:
            with contextlib.suppress(ConnectionResetError):
                while talk.socket.recv(1 << 16):
                    pass
        assert broker.logged("closed: .*limits.connect_timeout"), broker.log()


@test
def tls_at_a_port_without_it_is_named_in_the_log():
    with brokers() as (broker, authority):
        refused(broker, "it began with TLS, which the listener does not expect", b"", tls(authority.context()))


run()
