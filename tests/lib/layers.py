# SPDX-License-Identifier: Apache-2.0
"""layers.py - a broker that has a listener with TLS, WebSocket or the PROXY protocol, and its clients"""
import contextlib

from lib.daemon import Daemon
from lib.secure import Authority
from lib.wait import wait_until


@contextlib.contextmanager
def brokers(limits=None, **listener):
    """A broker with a plain listener, and one with these options as number 1; `listener` may be a function."""
    with Authority() as authority:
        authority.certificate("server")
        options = {name: value(authority) if callable(value) else value for name, value in listener.items()}
        listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", **options}]
        with Daemon({"listeners": listeners, **({"limits": limits} if limits else {})}) as broker:
            yield broker, authority


def certified(authority, name="server", **more):
    return {"cert": authority.path(name + ".pem"), "key": authority.path(name + ".key"), **more}


def conversation(broker, *layers, version=5):
    """A conversation with listener 1, over a socket that each of the layers wraps."""
    talk = broker.open(version, at=1)
    for layer in layers:
        talk.socket = layer(talk.socket)
    return talk


def tls(context):
    return lambda plain: context.wrap_socket(plain, server_hostname="localhost")


def refused(broker, reason, data, *layers):
    """Sends data, again and again because the log has at most one such line in 100 ms."""
    def is_logged():
        with contextlib.suppress(AssertionError, OSError):   # an alert of TLS may come first
            talk = conversation(broker, *layers)
            talk.send(data)
            talk.expect_end()
        return broker.logged(reason)
    wait_until(is_logged, 10, broker.log)
