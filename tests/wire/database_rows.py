#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""database_rows.py - which rows let a client in, and grant a right; unlike database_users.py, it needs no server"""
import contextlib
import hashlib
import pathlib
import socket
import struct
import threading

from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.tap import run, test
from lib.wait import wait_until

BAD_PASSWORD, DENIED = 0x86, 0x87


def frame(kind, body=b""):
    return kind + struct.pack("!I", len(body) + 4) + body


def cell(text):
    return struct.pack("!i", -1) if text is None else struct.pack("!i", len(text.encode())) + text.encode()


def read_body(stream):
    return stream.read(struct.unpack("!I", stream.read(4))[0] - 4)


class Database:
    """Speaks just enough of PostgreSQL's protocol. A query that is a key of `tables` returns all rows there."""

    def __init__(self):
        self.tables = {"users": [], "rules": []}
        self.columns = {"users": ("username", "password_hash", "is_superuser"),
                        "rules": ("permission", "action", "topic")}
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = "postgresql://mqtt@127.0.0.1:%d/iot?sslmode=disable&gssencmode=disable" % \
            self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def select(self, query):
        columns = self.columns.get(query, ("nothing",))
        count = struct.pack("!H", len(columns))
        as_text = struct.pack("!IHIhiH", 0, 0, 25, -1, -1, 0)
        return (frame(b"T", count + b"".join(name.encode() + b"\0" + as_text for name in columns)) +
                b"".join(frame(b"D", count + b"".join(map(cell, row))) for row in self.tables.get(query, ())) +
                frame(b"C", b"SELECT 0\0"))

    def serve(self, connection):
        with contextlib.suppress(OSError), connection, connection.makefile("rb") as stream:
            read_body(stream)
            connection.sendall(frame(b"R", bytes(4)) + frame(b"S", b"server_version\x0015.0\0") + frame(b"Z", b"I"))
            statements, answer = {}, b""
            while kind := stream.read(1):
                words = read_body(stream).split(b"\0")
                if kind == b"P":        # Parse
                    statements[words[0]] = words[1].decode()
                    answer += frame(b"1")
                elif kind == b"B":      # Bind; Describe and Execute always follow
                    answer += frame(b"2") + self.select(statements[words[1]])
                elif kind == b"S":      # Sync
                    connection.sendall(answer + frame(b"Z", b"I"))
                    answer = b""

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)    # accept() returns
        self.listener.close()


@contextlib.contextmanager
def given(_):
    with contextlib.closing(Database()) as database:
        source = {"url": database.url, "hash": "sha256", "login_query": "users", "rights_query": "rules",
                  "timeout": "60s"}
        with with_control(Daemon({"plugins": [{"name": "auth", "sources": [{"postgresql": source}]}]})) as broker:
            broker.tables, broker.columns, broker.source = database.tables, database.columns, source
            yield broker


def user(name, password="walnut", is_superuser=None):
    return name, hashlib.sha256(password.encode()).hexdigest(), is_superuser


def attempt(broker, name, password, *rows):
    broker.tables["users"] = rows
    client = broker.open()
    client.connect("", username=name, password=password)
    return client.expect(p.CONNACK, 25).reason


def may_publish(broker, name, *rules, is_superuser=None):
    """Each call needs another name, as rights are cached."""
    broker.tables.update(users=[user(name, is_superuser=is_superuser)], rules=rules)
    client = broker.client(name, username=name, password="walnut")
    reason = client.expect(p.PUBACK, 25, id=client.publish("a/b", b"", 1)).reason
    assert reason < 0x80 or reason == DENIED, reason
    return reason != DENIED


@test
def a_login_needs_exactly_one_row_with_its_name_and_password(broker):
    """The hash of the last user is also verified for unknown ones, so that the time does not tell who exists."""
    assert attempt(broker, "ann", "walnut", user("ann")) == 0
    assert attempt(broker, "ann", "hazel", user("ann")) == BAD_PASSWORD
    assert attempt(broker, "stranger", "walnut") == BAD_PASSWORD
    assert attempt(broker, "ANN", "walnut", user("ann")) == BAD_PASSWORD
    assert attempt(broker, "twin", "walnut", user("twin"), user("twin")) == BAD_PASSWORD
    assert attempt(broker, "locked", "walnut", ("locked", None, None)) == BAD_PASSWORD


@test
def only_a_rule_that_allows_grants_a_right(broker):
    allow = "allow", "all", "a/#"
    assert may_publish(broker, "allowed", allow)
    assert not may_publish(broker, "without rules")
    assert not may_publish(broker, "elsewhere", ("allow", "all", "b/#"))
    assert not may_publish(broker, "denied", ("deny", "all", "a/b"), allow)
    assert not may_publish(broker, "invalid", allow, ("deny", "all", None))


@test
def only_a_true_value_makes_a_superuser(broker):
    for value in "t", "1", "f", "0", "", None:
        assert may_publish(broker, "user %s" % value, is_superuser=value) == (value in ("t", "1")), value


@test
def a_superuser_stays_one_until_the_database_says_otherwise(broker):
    def allows():
        return boss.expect(p.PUBACK, 25, id=boss.publish("a", b"", 1)).reason < 0x80
    rows = broker.tables["users"] = [user("boss", is_superuser="t")]
    boss = broker.client("boss", username="boss", password="walnut")
    broker.reload()
    assert allows()
    columns, broker.columns["users"] = broker.columns["users"], ("a", "b", "c")
    broker.reload()
    assert allows() and broker.logged("is a superuser, so its last answer holds")
    broker.columns["users"], broker.tables["users"] = columns, []
    broker.source["rights_cache"] = "100ms"
    broker.reload()
    assert not allows()
    broker.tables["users"] = rows
    wait_until(allows, 30)
    boss.subscribed("b", qos=1)
    broker.tables["users"] = [user("boss", is_superuser="f")]
    wait_until(lambda: broker.logged("messages for client=boss are queued until the database grants"), 30)
    assert not allows()


@test
def a_line_comment_in_a_folded_query_is_refused_whoever_has_wrapped_it(broker):
    def reload(key, style, *lines):
        folder = pathlib.Path(broker.dir, "conf.d")
        folder.mkdir(exist_ok=True)
        head = "plugins:\n- name: auth\n  sources:\n  - postgresql:\n      url: host=127.0.0.1 port=1\n      %s: %s"
        (folder / "a.yaml").write_text("\n        ".join([head % (key, style), *lines]) + "\n", encoding="utf-8")
        return ask(broker, "reload")[0].get("error", "")

    del broker.settings["plugins"][0]["sources"]
    broker.write_settings()
    assert not reload("login_query", "|", "SELECT * FROM t -- note", "WHERE name = $username")
    assert not reload("login_query", ">-", "SELECT '--', $a$--$a$ /* -- */", "WHERE name = $username")
    assert not broker.logged("comment")
    assert not reload("login_query", "SELECT * FROM t WHERE name = $username -- note")
    assert broker.logged("login_query is one line with a -- comment")
    for key, style in ("login_query", ">-"), ("rights_query", ">"), ("rights_query", ""):
        assert "write | after" in reload(key, style, "SELECT * FROM t -- note", "WHERE name = $username")
    # As Helm and PyYAML wrap a long value: at the first space beyond column 80.
    query = "SELECT hash FROM logins WHERE name = $username %s locked devices are in an archive"
    assert "use /* */" in reload("login_query", query % "--", "table")
    assert not reload("login_query", query % "/*", "table */")


run(given=given)
