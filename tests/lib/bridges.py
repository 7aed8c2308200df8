# SPDX-License-Identifier: Apache-2.0
"""bridges.py - a vibemqd with one bridge, and what its operator sees"""
from lib import control, packet as p
from lib.cloud import Cloud
from lib.daemon import Daemon
from lib.wait import wait_until


class Site(Daemon):
    """Its bridge "far" leads to this port."""

    def __init__(self, port, *topics, settings=None, **options):
        self.remote = {"name": "far", "address": "mqtt://127.0.0.1:%d" % port, "topics": list(topics),
                       "client_id": "%s.far" % options.get("username", "site"), **options}
        super().__init__({"plugins": [{"name": "bridge", "remotes": [self.remote]}], **(settings or {})})
        control.with_control(self)

    def bridge(self, name="far"):
        """Its line of the command "bridges"."""
        return next(line for line in control.ask(self, "bridges") if line["bridge"] == name)

    def await_bridge(self, name="far", **members):
        members = members or {"state": "connected"}
        self.until(lambda: members.items() <= self.bridge(name).items())

    def await_outage(self):
        self.until(lambda: self.bridge()["state"] in ("waiting", "connecting"))

    def until(self, condition):
        wait_until(condition, 60, self.brief_log)


class Guarded(Cloud):
    """It answers "Not authorized" to the messages that `denies` chooses. With `closes`, it then hangs up."""

    def __init__(self):
        super().__init__()
        self.denies, self.closes = lambda message: False, False

    def take_publish(self, sock, message):
        if not self.denies(message):
            return super().take_publish(sock, message)
        sock.sendall(p.ack(p.PUBACK if message.qos == 1 else p.PUBREC, self.version, message.id, 0x87))
        return not self.closes
