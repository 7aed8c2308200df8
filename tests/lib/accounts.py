# SPDX-License-Identifier: Apache-2.0
"""accounts.py - changes the users, roles and bans of a daemon, and tries to connect"""
from lib import packet as p
from lib.control import ask
from lib.users import HASH, PASSWORD

LET_IN, BAD_PASSWORD, NOT_AUTHORIZED, BANNED, ADMINISTRATIVE = 0, 0x86, 0x87, 0x8A, 0x98


def change(daemon, command, **arguments):
    """Returns the warnings."""
    first, *rest = ask(daemon, command, **arguments)
    assert first["type"] == "changed", first
    return [line["warning"] for line in rest]


def refusal(daemon, command, **arguments):
    line, = ask(daemon, command, **arguments)
    return line["error"]


def add(daemon, user, **arguments):
    """With a hash that takes no time."""
    return change(daemon, "user-add", user=user, hash=HASH, **arguments)


def add_operator(daemon, user, rights="read"):
    """It can log in at the console."""
    add(daemon, user)
    change(daemon, "user-console", user=user, rights=rights)


def users(daemon, **arguments):
    return [line["user"] for line in ask(daemon, "user-list", **arguments)]


def try_login(daemon, user, password=PASSWORD, client_id="", at=0):
    """The reason in CONNACK. `user` None: the client has no name."""
    client = daemon.open(5, at)
    client.connect(client_id, **({} if user is None else {"username": user, "password": password}))
    reason = client.expect(p.CONNACK).reason
    client.socket.close()
    return reason
