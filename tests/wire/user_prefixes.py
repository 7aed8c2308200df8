#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""user_prefixes.py - the ACL file gives roles to all user names that begin with a prefix"""
from lib import packet as p
from lib.control import ask, with_control
from lib.tap import run, test
from lib.users import Guarded, login, take, write

ROLES = """
roles: [{name: all, publish: ["#"]}, {name: a, publish: ["a/#"], subscribe: ["a/#"]}, {name: b, publish: [b]},
        {name: c, publish: [c]}, {name: barred, deny: [a/x]}]
users: [{name: admin, roles: [all]}, %s]
"""


def publishes(client, *topics):
    return [topic for topic in topics if client.expect(p.PUBACK, id=client.publish(topic, b"", 1)).reason < 0x80]


@test
def a_client_has_the_roles_of_its_name_and_of_each_prefix(broker):
    write(broker, "acl", ROLES % "{prefix: m-, roles: [a]}, {prefix: m-1, roles: [b, barred]}, {name: m-1, roles: [c]}")
    expected = {"m-1": ["a/y", "b", "c"], "m-12": ["a/y", "b"], "m-": ["a/x", "a/y"], "m": [], "M-1": [], "am-1": []}
    broker.change_users(*expected)
    assert {user: publishes(login(broker, user), "a/x", "a/y", "b", "c") for user in expected} == expected
    assert publishes(broker.client("m-2"), "a/y", "b") == []    # it has no user name


@test
def a_reload_takes_the_roles_of_a_prefix_away(broker):
    ann = login(broker, "ann")
    ann.subscribed("a/#", qos=1)
    broker.change_acl(ROLES % "{prefix: an, roles: [a, barred]}")
    broker.publish("a/x", "a/y")
    take(ann, "a/y")
    broker.change_acl(ROLES % "{prefix: bo, roles: [a]}")
    broker.publish("a/y")
    take(ann)


@test
def a_user_needs_a_name_or_a_prefix_that_is_not_empty(broker):
    for item, error in (("{prefix: '', roles: [all]}", "it is empty"), ("{roles: [all]}", "needs either"),
                        ("{name: bob, prefix: b, roles: [all]}", "needs either")):
        write(broker, "acl", ROLES % item)
        assert error in ask(broker, "reload")[0]["error"], item
        assert publishes(login(broker, "bob"), "b") == []


run(lambda _: with_control(Guarded(ROLES % "{prefix: an, roles: [a]}", allow_anonymous=True)))
