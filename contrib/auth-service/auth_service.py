#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""auth_service.py - an example of an HTTP service for the plugin auth, with users and rights in SQLite"""
import argparse
import contextlib
import getpass
import hashlib
import hmac
import json
import os
import sqlite3
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Optional

SCHEMA = """
CREATE TABLE IF NOT EXISTS users (name TEXT PRIMARY KEY, salt BLOB NOT NULL, hash BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS rights (name TEXT NOT NULL, action TEXT NOT NULL, filter TEXT NOT NULL,
                                   PRIMARY KEY (name, action, filter));
"""
MAX_REQUEST = 1 << 20


def hash_password(password: str, salt: bytes) -> bytes:
    return hashlib.scrypt(password.encode(), salt=salt, n=1 << 14, r=8, p=1)


def covers(granted: str, wanted: str) -> bool:
    """Whether the filter `granted` matches every topic that `wanted`, a topic or a filter, matches."""
    if wanted.startswith("$") and granted.startswith(("+", "#")):
        return False
    have, want = granted.split("/"), wanted.split("/")
    for i, level in enumerate(have):
        if level == "#":
            return True
        if i == len(want) or want[i] == "#" or level not in ("+", want[i]):
            return False
    return len(have) == len(want)


def may_log_in(database: sqlite3.Connection, name: Optional[str], password: str) -> bool:
    row = database.execute("SELECT salt, hash FROM users WHERE name = ?", (name,)).fetchone()
    salt, stored = row or (bytes(16), b"")      # an unknown name takes as long as a wrong password
    return hmac.compare_digest(hash_password(password, salt), stored)


def may_use(database: sqlite3.Connection, name: Optional[str], action: str, topic: str) -> bool:
    rows = database.execute("SELECT filter FROM rights JOIN users USING (name) WHERE name = ? AND action = ?",
                            (name, action))
    return any(covers(granted, topic) for granted, in rows)


class Server(ThreadingHTTPServer):
    request_queue_size = 128    # more than the broker's max_connections
    database_path = ""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"       # the broker uses its connections again
    server: Server

    def decide(self) -> HTTPStatus:
        size = int(self.headers.get("Content-Length", "0"))
        if not 0 < size <= MAX_REQUEST:
            return HTTPStatus.BAD_REQUEST
        question = json.loads(self.rfile.read(size))
        with contextlib.closing(sqlite3.connect(self.server.database_path)) as database:
            if self.path == "/login":
                is_allowed = may_log_in(database, question["username"], question["password"])
            elif self.path == "/rights":
                is_allowed = may_use(database, question["username"], question["action"], question["topic"])
            else:
                return HTTPStatus.NOT_FOUND
        return HTTPStatus.OK if is_allowed else HTTPStatus.FORBIDDEN

    def do_POST(self) -> None:
        try:
            status = self.decide()
        except (AttributeError, KeyError, TypeError, ValueError):
            status = HTTPStatus.BAD_REQUEST
        except sqlite3.Error as error:      # not 403: the broker must not take a fault for a denial
            self.log_error("database: %s", error)
            status = HTTPStatus.SERVICE_UNAVAILABLE
        self.send_response_only(status)
        self.send_header("Content-Length", "0")
        if status == HTTPStatus.BAD_REQUEST:    # its body may be unread
            self.send_header("Connection", "close")
        self.end_headers()


def serve(database_path: str, port: int) -> None:
    with Server(("127.0.0.1", port), Handler) as server, contextlib.suppress(KeyboardInterrupt):
        server.database_path = database_path
        print("listening on http://127.0.0.1:%d" % server.server_port, flush=True)
        server.serve_forever()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("database", help="the file of SQLite; it is made if it is missing")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("serve", help="answer the broker").add_argument("--port", type=int, default=8080)
    commands.add_parser("user", help="add a user, or change its password").add_argument("name")
    for name, meaning in ("grant", "give a user a right"), ("revoke", "take it away"):
        command = commands.add_parser(name, help=meaning)
        command.add_argument("name")
        command.add_argument("action", choices=("publish", "subscribe"))
        command.add_argument("filter")
    return parser.parse_args()


def main() -> None:
    given = parse_arguments()
    os.umask(0o077)
    with contextlib.closing(sqlite3.connect(given.database)) as database, database:
        database.executescript(SCHEMA)
        if given.command == "user":
            password = getpass.getpass() if sys.stdin.isatty() else sys.stdin.readline().rstrip("\r\n")
            if not password:
                sys.exit("the password is empty")
            salt = os.urandom(16)
            database.execute("REPLACE INTO users VALUES (?, ?, ?)", (given.name, salt, hash_password(password, salt)))
        elif given.command == "grant":
            database.execute("REPLACE INTO rights VALUES (?, ?, ?)", (given.name, given.action, given.filter))
        elif given.command == "revoke":
            if not database.execute("DELETE FROM rights WHERE name = ? AND action = ? AND filter = ?",
                                    (given.name, given.action, given.filter)).rowcount:
                sys.exit("the user has no such right")
    if given.command == "serve":
        serve(given.database, given.port)


if __name__ == "__main__":
    main()
