# SPDX-License-Identifier: Apache-2.0
"""emqx_routes.py - the requests that docs/switching.md gives in place of EMQX's routes do what it says"""
import os
import pathlib
import re

from lib import packet as p
from lib.daemon import Daemon
from lib.tap import run, test
from lib.web import add_http, call

PAGE = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "docs", "switching.md").read_text(encoding="utf-8")
ROW = re.compile(r"^\|[^|]*\| `(GET|POST) (([a-z-]+)[^`]*)`[^|]*\| (?:`(.*)` )?\|$", re.M)


@test
def each_route_of_the_table_works():
    rows = {command: (method, path, body or None) for method, path, command, body in ROW.findall(PAGE)}
    broker = Daemon({"plugins": [{"name": "auth"}]})
    add_http(broker)

    def send(*commands):
        for command in commands:
            method, path, body = rows.pop(command)
            status, answer = call(broker, path, body, method=method)
            assert status == 200 and answer["items"] and not answer["errors"], (command, answer)

    def expect_login(reason):
        client = broker.open()
        client.connect("c1", username="ann", password="another")
        client.expect(p.CONNACK, reason=reason)
        return client

    with broker:
        send("role-set", "role-list", "user-add", "user-list", "user-passwd")
        client = expect_login(0)
        client.expect(p.SUBACK, id=client.subscribe("b/1", "b/key", "c"), reasons=[0, 0x87, 0x87])
        send("find", "client", "kick")
        client.expect_closed(0x98)
        send("ban", "bans")
        expect_login(0x8A)
        send("unban", "user-roles", "role-remove")
        client = expect_login(0)
        client.expect(p.SUBACK, id=client.subscribe("b/1"), reasons=[0x87])
        send("user-remove")
        client.expect_closed(0x87)
        assert not rows


run()
