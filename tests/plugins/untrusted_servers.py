# SPDX-License-Identifier: Apache-2.0
"""untrusted_servers.py - plugins tell a server nothing unless its certificate has the right authority and name

The server only shakes hands, so it can stand for every kind. bridge.py has the same checks for the bridge.
"""
import contextlib
import socket
import ssl

from lib.cluster import Node
from lib.daemon import Daemon
from lib.exports import Exporter
from lib.secure import Authority
from lib.tap import run, test, within
from lib.users import write
from lib.wait import wait_until


def is_told_something(listener, certificate, prelude):
    """Whether the next connection sends data after the handshake."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate["cert"], certificate["key"])
    with listener.accept()[0] as plain, contextlib.suppress(OSError):
        prelude(plain)
        with context.wrap_socket(plain, server_side=True) as secure:
            return secure.recv(1) != b""
    return False


def check(start, prelude=lambda _: None, n_connections=1):
    """`start` takes an address and a file of authorities, and returns the context of a broker that connects there."""
    with Authority() as authority, Authority() as stranger:
        for certificate, is_trusted in ((authority.certificate("right", "127.0.0.1"), True),
                                        (stranger.certificate("foreign", "127.0.0.1"), False),
                                        (authority.certificate("misnamed", "other", "DNS:other.test"), False)):
            with socket.create_server(("127.0.0.1", 0)) as listener, \
                    start("%s:%d" % listener.getsockname(), authority.path("ca.pem")), listener:
                if is_trusted:      # on a busy machine, the broker may give up a handshake and try again
                    wait_until(lambda: is_told_something(listener, certificate, prelude), 60)
                else:
                    for _ in range(n_connections):
                        assert not is_told_something(listener, certificate, prelude), certificate


@contextlib.contextmanager
def exporting(**options):
    with Exporter(**options) as broker:
        broker.send(b"1")
        yield
        broker.kill()       # a stop would wait for the export


@test
@within(120)
def a_webhook_is_checked():
    """The first connection is a probe, which never sends data."""
    check(lambda address, ca: exporting(webhook="https://" + address, ca_file=ca), n_connections=2)


@test
@within(120)
def kafka_is_checked():
    check(lambda address, ca: exporting(kafka=address, tls=True, ca_file=ca))


@test
@within(120)
def postgresql_is_checked():
    def agree_to_tls(plain):
        plain.recv(8, socket.MSG_WAITALL)
        plain.sendall(b"S")

    check(lambda address, ca: exporting(postgresql="postgresql://u@%s/db?gssencmode=disable" % address, ca_file=ca),
          agree_to_tls)


@test
@within(120)
def the_service_for_logins_is_checked():
    @contextlib.contextmanager
    def start(address, ca):
        service = {"url": "https://" + address, "ca": ca, "timeout": "60s"}
        with Daemon({"plugins": [{"name": "auth", "sources": [{"http": service}]}],
                     "limits": {"connect_timeout": "60s"}}) as broker:
            broker.open().connect("c", username="ann", password="secret")
            yield

    check(start)


@test
@within(120)
def the_coordinator_of_a_cluster_is_checked():
    def start(address, ca):
        node = Node(1, coordinator="etcd", etcd={"endpoints": ["https://" + address], "ca_file": ca, "timeout": "60s"})
        node.options["secret_file"] = write(node, "secret", "x" * 44)
        return contextlib.closing(node.spawn())

    check(start)


run()
