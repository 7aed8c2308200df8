#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""combined_rights_postgresql.py - devices in PostgreSQL, and a few local accounts, with combine_rights: either"""
from lib import packet as p
from lib.accounts import add, change
from lib.control import with_control
from lib.daemon import Daemon
from lib.exports import empty_postgres
from lib.tap import run, test
from lib.users import PASSWORD, login, take, write, write_users
from lib.wait import wait_until

ACL = """
roles: [{name: all, publish: ["#"]}, {name: barred, deny: [up/key]}]
users: [{name: admin, roles: [all]}]
authenticated: [barred]
"""


def publishes(client, *topics):
    return [one for one in topics if client.expect(p.PUBACK, id=client.publish(one, one.encode(), 1)).reason < 0x80]


@test
def rows_or_roles_grant_and_a_removed_role_ends_its_deliveries(server):
    server.sql("CREATE TABLE grants (name text, permission text, action text, topic text); INSERT INTO grants VALUES "
               "('dev', 'allow', 'publish', 'up/#'), ('admin', 'deny', 'all', '#'), ('wall', 'allow', 'all', 'news')")
    broker = with_control(Daemon())
    database = {"url": server.url, "hash": "plain", "timeout": "30s",
                "login_query": "SELECT '%s' AS password_hash WHERE $username = 'dev'" % PASSWORD,
                "rights_query": "SELECT permission, action, topic FROM grants WHERE name = $username"}
    broker.settings["plugins"] = [{"name": "auth", "combine_rights": "either", "acl": write(broker, "acl", ACL),
                                   "sources": [{"users": write_users(broker, "admin")}, {"postgresql": database}]}]
    with broker:
        change(broker, "role-set", role="viewer", subscribe="up/a")
        add(broker, "wall", roles="viewer")
        admin, device, wall = (login(broker, user) for user in ("admin", "dev", "wall"))
        wall.subscribed("up/a", "news", qos=1)
        assert publishes(device, "up/a", "up/key", "news") == ["up/a"]
        assert publishes(admin, "up/key", "other") == ["other"]
        take(wall, "up/a")
        change(broker, "user-roles", user="wall", roles="")
        wait_until(lambda: broker.logged("messages for client=wall are queued"), 10, broker.log)
        assert publishes(admin, "up/a", "news") == ["up/a", "news"]
        take(wall, "news")


run(empty_postgres)
