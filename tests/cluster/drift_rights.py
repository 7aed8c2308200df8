#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""drift_rights.py - which logins and rights make a difference between nodes; unlike drift.py, it needs no promtool"""
from lib.digests import ACL, SAME_ACL, check, restart_with
from lib.pair import Secured
from lib.tap import config, run, test
from lib.users import HASH, write


@test
@config(n=1)
def logins_and_rights_are_compared_by_their_meaning_and_without_secrets(nodes):
    node = nodes[1]

    def sources(name, users="ann bob", **jwt):
        lines = "".join("%s:%s\n" % (user, HASH) for user in users.split())
        return [{"users": write(node, name, "# %s\n" % name + lines)},
                {"jwt": {"secret": write(node, name + ".key", name * 64), **jwt}}]
    auth = {"name": "auth", "sources": sources("a"), "acl": write(node, "acl", ACL)}
    own = {"address": node.settings["listeners"][0]["address"]}
    check(restart_with(node, auth), auth, [
        {"sources": sources("b", "bob ann", user_claim="sub")}, {"acl": write(node, "same", SAME_ACL)},
        {"allow_anonymous": "off", "max_pending": 5}, {"listeners": [own]},
        {"sources": sources("h", **{"from": "password"})},
    ], [
        ({"sources": sources("c", "ann")}, "password_files"), ({"sources": sources("d", issuer="us")}, "auth"),
        ({"sources": sources("f", clientid_claim="id")}, "auth"),
        ({"sources": sources("i", **{"from": "username"})}, "auth"),
        ({"sources": sources("g", allow_emqx_acl=True)}, "auth"),
        ({"sources": sources("e")[:1]}, "auth"), ({"allow_anonymous": True}, "auth"),
        ({"cluster_users": False}, "auth"), ({"listeners": [dict(own, allow_unknown_users=True)]}, "auth"),
        ({"acl": None}, "acl_files"), ({"acl": write(node, "other", ACL.replace("deny", "publish"))}, "acl_files"),
        ({"acl": write(node, "denial", ACL.replace("[z]", "[w]"))}, "acl_files"),
        ({"acl": write(node, "prefixed", ACL + "  - {prefix: b, roles: [a]}\n")}, "acl_files"),
    ])


run(lambda one: Secured(secured=True, **one.config))
