# SPDX-License-Identifier: Apache-2.0
"""variables.py - the environment variables that add the console and a cluster"""
import ipaddress
import os
import re
import socket
from dataclasses import dataclass
from typing import Optional

from . import account, log
from .log import Refusal

NODES, NODE, SECRET = "VIBEMQ_CLUSTER_NODES", "VIBEMQ_CLUSTER_NODE", "VIBEMQ_CLUSTER_SECRET"
TOKEN, IMPORT, ANONYMOUS = "VIBEMQ_CONSOLE_TOKEN", "VIBEMQ_IMPORT", "VIBEMQ_ALLOW_ANONYMOUS"
OWN = (NODES, NODE, SECRET, SECRET + "_FILE", TOKEN, TOKEN + "_FILE", IMPORT, ANONYMOUS)
YES, NO = ("true", "yes", "on", "1"), ("false", "no", "off", "0")
GOSSIP_PORT = 7946
SHORTEST_SECRET = 32


@dataclass(frozen=True)
class Node:
    name: str       # as in the variable
    host: str
    port: int       # for gossip; the next one is for links (TCP) and for the roll call (UDP)

    def number(self) -> Optional[ipaddress.IPv4Address]:
        try:
            return ipaddress.IPv4Address(self.host)
        except ValueError:
            return None

    def bound_host(self) -> str:
        number = self.number()
        return self.host if number and number.is_loopback else "0.0.0.0"


@dataclass(frozen=True)
class Cluster:
    nodes: tuple[Node, ...]     # sorted, so that all nodes have one order
    own: Node


def secret(variable: str) -> Optional[list[str]]:
    """The keys in the variable, or in the file that its sibling names."""
    text, path = os.environ.get(variable, ""), os.environ.get(variable + "_FILE")
    if text and path:
        raise Refusal("set only one of %s and %s_FILE" % (variable, variable))
    if not text and not path:
        return None
    try:
        text = account.read(path).decode("utf-8-sig", "surrogateescape") if path else text
    except OSError as why:
        raise Refusal("%s_FILE: %s" % (variable, log.describe(why))) from None
    keys = [line.strip() for line in text.splitlines() if line.strip() and not line.strip().startswith("#")]
    if not keys or any(len(key) < SHORTEST_SECRET or not key.isprintable() for key in keys):
        raise Refusal("%s needs a text of at least %d characters that does not begin with #; `openssl rand -hex 32` "
                      "makes one" % (path or variable, SHORTEST_SECRET))
    return keys


def cluster_keys() -> list[str]:
    keys = secret(SECRET)
    if keys is None:
        raise Refusal("a cluster needs %s or %s_FILE: without a secret, whoever reaches its ports could read and "
                      "publish everything" % (SECRET, SECRET))
    return keys


def _node(text: str) -> Node:
    match = re.fullmatch(r"([A-Za-z0-9_][A-Za-z0-9_.-]{0,200})(?::([0-9]{1,5}))?", text)
    if not match or not 1 <= int(match[2] or GOSSIP_PORT) < 65535:
        raise Refusal('%s: "%s" is no host name or IPv4 address; write node1,node2,node3' % (NODES, text))
    return Node(text, match[1], int(match[2] or GOSSIP_PORT))


def cluster() -> Optional[Cluster]:
    names = sorted(set(os.environ.get(NODES, "").replace(",", " ").split()))
    if not names:
        for name, value in os.environ.items():
            if value and name.upper().startswith((NODE, SECRET, "VIBEMQ__PLUGINS__CLUSTER__")):
                raise Refusal("%s is set, but a cluster also needs %s, such as node1,node2,node3" % (name, NODES))
        return None
    nodes = tuple(map(_node, names))
    own = os.environ.get(NODE) or socket.gethostname()
    found = [node for node in nodes if node.name == own] or [
        node for node in nodes if own in (node.host, node.host.partition(".")[0])]
    if len(found) != 1:
        raise Refusal('this node, "%s", is not one of %s; give the container the hostname under which it is listed, or '
                      "set %s" % (own, NODES, NODE))
    return Cluster(nodes, found[0])


def _switch(variable: str, default: str) -> bool:
    value = os.environ.get(variable, "").lower() or default
    if value not in YES + NO:
        raise Refusal('%s must be true or false, not "%s"' % (variable, value))
    return value in YES


def wants_import() -> bool:
    return _switch(IMPORT, "true")


def allows_anonymous() -> bool:
    return _switch(ANONYMOUS, "false")


def forbids_anonymous() -> bool:
    return not _switch(ANONYMOUS, "true")


def for_broker() -> dict[str, str]:
    """The environment without these variables."""
    return {name: value for name, value in os.environ.items() if name not in OWN}
