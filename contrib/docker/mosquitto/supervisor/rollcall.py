# SPDX-License-Identifier: Apache-2.0
"""rollcall.py - chooses the one node that brings the old data into a new cluster

A node without a journal asks the others what they have. If any is a member, the cluster has its data already, and the
node joins empty. If all have answered and none is a member, the first node with the best offer is the founder. It
becomes a member when the data is safely in its journal, and the others wait for that. A silent node might be a
member, so it is waited for.

A question is a UDP datagram of 32 random bytes and their HMAC-SHA256. The answer is an HMAC of these bytes, the list of
nodes, the node's name and its state, which the asker finds by trying each state. The key is the cluster's secret.
"""
import contextlib
import enum
import hmac
import os
import socket
import threading
import time
from collections.abc import Callable, Mapping
from typing import Optional

from . import log, variables
from .log import Refusal
from .variables import Cluster, Node

NONCE_BYTES = 32
ANSWER_S = 0.3
PAUSE_S = 0.2
REMIND_S = 10


class State(enum.IntEnum):
    """What a node has. A higher one is a better offer."""
    NOTHING = 0
    DATABASE = 1        # mosquitto's
    JOURNAL = 2         # of a single broker
    MEMBER = 3          # a journal of its own in this cluster


class Role(enum.Enum):
    FOUNDER = enum.auto()
    JOINER = enum.auto()


def decide(cluster: Cluster, states: Mapping[Node, Optional[State]]) -> Optional[Role]:
    """None: ask again. `states` has all nodes, with None for the silent ones."""
    if State.MEMBER in states.values():
        return Role.JOINER
    if None in states.values():
        return None
    return Role.FOUNDER if max(cluster.nodes, key=lambda node: states[node] or 0) == cluster.own else None


def _sign(key: str, nonce: bytes, *words: str) -> bytes:
    return hmac.digest(key.encode(), b"vibemq roll call " + nonce + " ".join(words).encode(), "sha256")


class RollCall:
    def __init__(self, cluster: Cluster, state: State) -> None:
        """Answers from now on. The owner updates `state` and `keys`."""
        self.cluster, self.state, self.keys = cluster, state, variables.cluster_keys()
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            self.socket.bind((cluster.own.bound_host(), cluster.own.port + 1))
        except OSError as why:
            raise Refusal("cannot use the UDP port %d: %s" % (cluster.own.port + 1, why.strerror)) from None
        threading.Thread(target=self._serve, daemon=True).start()

    def _answer(self, key: str, nonce: bytes, node: Node, state: State) -> bytes:
        """New nodes must agree on the list. A member need not know a node that is added later."""
        nodes = () if state is State.MEMBER else self.cluster.nodes
        return _sign(key, nonce, *(one.name for one in nodes), node.name, state.name)

    def _serve(self) -> None:
        while True:
            with contextlib.suppress(OSError):
                question, sender = self.socket.recvfrom(128)
                nonce = question[:NONCE_BYTES]
                for key in self.keys:
                    if hmac.compare_digest(question[NONCE_BYTES:], _sign(key, nonce)):
                        self.socket.sendto(self._answer(key, nonce, self.cluster.own, self.state), sender)

    def _ask(self, node: Node) -> Optional[State]:
        key, nonce = self.keys[0], os.urandom(NONCE_BYTES)
        with contextlib.suppress(OSError, UnicodeError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
            asker.settimeout(ANSWER_S)
            asker.sendto(nonce + _sign(key, nonce), (node.host, node.port + 1))
            answer = asker.recv(128)
            return next((one for one in State if hmac.compare_digest(answer, self._answer(key, nonce, node, one))),
                        None)
        return None

    def find_role(self, pause: Callable[[float], None]) -> Role:
        remind_at = time.monotonic()
        while True:
            states = {node: self.state if node == self.cluster.own else self._ask(node) for node in self.cluster.nodes}
            if role := decide(self.cluster, states):
                return role
            if time.monotonic() >= remind_at:
                remind_at = time.monotonic() + REMIND_S
                silent = [node.name for node in states if states[node] is None]
                log.info("waiting for %s: the first start of a cluster needs all nodes, with the same list and secret, "
                         "and their UDP port %d" % (", ".join(silent), self.cluster.own.port + 1) if silent else
                         "waiting for another node to take over the old data")
            pause(PAUSE_S)
