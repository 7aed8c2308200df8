# SPDX-License-Identifier: Apache-2.0
"""plain_links.py - what a link may do only with the secret, at a node that still accepts links without it

Each test sends the same frame over a plain link and over an encrypted one. PROTOCOL.md describes the frames.
"""
import contextlib
import hmac
import json
import socket
import struct
import subprocess
import time

from interop import wire
from lib import cluster
from lib.daemon import die_with_parent
from lib.fake_peer import CAPS, FakePeer, relayed
from lib.tap import PATIENCE, run, test
from lib.users import LASTING, write
from lib.wait import wait_until

SECRET = "the only key of this test: 12345678"
CLAIMS, COMMAND, REGISTRY = 213, 218, 221       # types of frames
CLAIM_CLEAN_START, COMMAND_CHANGE, REGISTRY_ENTRIES, MOVE_CLEAN = 1, 2, 3, 11
TAKEN_OVER = 0x8E


def given(_):
    node = cluster.Node(1, secret_mode="accept", move_sessions=True, join_timeout="100ms", settings={"workers": 1})
    node.options["secret_file"] = write(node, "secret", SECRET)
    return node


def derive(key, label):
    """HKDF with SHA-256 and without a salt."""
    return hmac.digest(hmac.digest(b"", key, "sha256"), label + b"\1", "sha256")


@contextlib.contextmanager
def encrypted(node):
    """A connection to the node's port for peers, which openssl encrypts with the key that follows from the secret."""
    name = derive(SECRET.encode(), b"vibemq key id")[:8]
    key = derive(derive(SECRET.encode(), b"vibemq link"), b"vibemq link to " + node.name.encode())
    ours, theirs = socket.socketpair()
    ours.settimeout(20 * PATIENCE)
    with ours, theirs, subprocess.Popen(
            ["openssl", "s_client", "-quiet", "-connect", cluster.peer_address(node.i), "-psk_identity", name.hex(),
             "-psk", key.hex()], stdin=theirs, stdout=theirs, stderr=subprocess.DEVNULL,
            preexec_fn=die_with_parent) as tool:
        try:
            yield ours
        finally:
            tool.kill()


def send(node, name, frame, connection=None):
    """Returns the link when the node has handled the frame."""
    link = FakePeer(node, name, CAPS + " moves", connection=connection)
    link.send(frame)
    link.send(wire.varint(wire.PING))
    while (body := link.receive_body()) != wire.varint(wire.PONG):
        assert body is not None, "the node has closed the link"
    node.await_idle()
    return link


def check(node, frame, has_effect):
    with send(node, "stranger", frame).socket:
        assert not has_effect()
    with encrypted(node) as connection:
        send(node, "friend", frame, connection)
        wait_until(has_effect, 20, node.log)


@test
def a_command_needs_the_secret(node):
    request = json.dumps({"command": "ban", "user": "ann"})
    check(node, wire.varint(COMMAND) + wire.varint(1) + wire.u8(COMMAND_CHANGE) + wire.bstr(request),
          lambda: node.answer("bans"))


@test
def users_and_bans_are_read_only_with_the_secret(node):
    check(node, wire.varint(REGISTRY) + wire.u8(REGISTRY_ENTRIES) + wire.bbytes(b"\xff"),
          lambda: node.logged("has sent users or bans that are not valid"))


def later_stamp(minutes=1):
    return int((time.time() + 60 * minutes) * 1000) << 16


def clean_start(stamp):
    """The claim of the client c, which has no mount point and no user."""
    series = count = number = wire.varint(1)
    return (wire.varint(CLAIMS) + series + count + number + struct.pack("<QB", stamp, CLAIM_CLEAN_START) +
            wire.bstr("c") + wire.bstr("") + wire.bstr(""))


@test
def only_a_claim_with_the_secret_ends_a_stored_session(node):
    node.client("c", properties=LASTING).disconnect()
    check(node, clean_start(later_stamp()), lambda: not node.answer("clients"))


@test
def only_a_claim_with_the_secret_ends_the_session_of_a_connected_client(node):
    client = node.client("c", properties=LASTING)
    with send(node, "stranger", clean_start(later_stamp())).socket:
        client.expect_closed(TAKEN_OVER)
    node.client("c", clean=False, session_present=1, properties=LASTING)
    with encrypted(node) as connection:
        send(node, "friend", clean_start(later_stamp(2)), connection)
        wait_until(lambda: not node.answer("clients"), 20, node.log)


@test
def a_message_about_a_move_needs_the_secret(node):
    node.client("c", properties=LASTING).disconnect()
    message = struct.pack("<B3xQ8xHH1sH", MOVE_CLEAN, later_stamp(), 0, 1, b"c", 0)
    check(node, relayed(b"#move", message), lambda: not node.answer("clients"))


run(given)
