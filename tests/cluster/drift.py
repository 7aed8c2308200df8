#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""drift.py - which settings make a difference between nodes, and where operators see it"""
import copy
import socket
import subprocess

from lib import tiny
from lib.cluster import free_port
from lib.control import ask, start_vibemqctl
from lib.pair import Secured
from lib.tap import config, run, test, within
from lib.users import HASH, write
from lib.verdicts import await_metrics, await_output, check_alerts

PORT, OTHER_PORT = free_port(socket.SOCK_STREAM), free_port(socket.SOCK_STREAM)     # nothing listens there
URL = "http://127.0.0.1:%d" % PORT
ACL = "roles:\n  - {name: a, publish: [x, y]}\n  - {name: b, deny: [z]}\nusers:\n  - {name: ann, roles: [a, b]}\n"
SAME_ACL = ("# ours\nusers: [{roles: [b, a], name: ann}]\n"
            "roles: [{deny: z, name: b}, {name: a, publish: ['y', x]}] # two\n")


def digests(node):
    return {line["setting"]: line["value"] for line in ask(node, "digests-here", node=node.name)}


def errors(node, *words):
    with start_vibemqctl(node, *words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        return process.communicate()[1]


def check(node, section, same, different):
    """Applies each change to the section alone. `different` has pairs of a change and the settings that it changes."""
    original, before = copy.deepcopy(section), digests(node)
    for change, settings in [(one, "") for one in same] + different:
        section.clear()
        section.update({key: value for key, value in {**original, **change}.items() if value is not None})
        node.write_settings()
        assert ask(node, "reload")[0]["type"] == "reloaded", node.log()[-500:]
        after = digests(node)
        assert {key for key in {*before, *after} if before.get(key) != after.get(key)} == set(settings.split()), change


def restart_with(node, plugin):
    node.stop()
    node.settings["plugins"].append(plugin)
    node.start()
    return node


@test
@config(n=1)
def an_export_is_compared_by_its_meaning_and_without_secrets(nodes):
    shop = {"name": "shop", "topics": ["a/#", "b"], "webhook": URL + "/in/" + "A" * 24}
    node = restart_with(nodes[1], {"name": "export", "to": [shop]})
    check(node, shop, [
        {"topics": ["b", "a/#", "b"]}, {"timeout": "30000ms", "batch": "no", "dead_letter_topic": "$dead-letters/shop"},
        {"webhook": "http://ann:pw@127.0.0.1:%d/in/%s?token=1" % (PORT, "B" * 24)},
        {"headers": ["X-Key: 1"], "token_file": write(node, "token", "1")},
    ], [
        ({"topics": ["a/#"]}, "export_topics.shop"), ({"exclude": ["a/b"]}, "export_topics.shop"),
        ({"topics": ["a/#"], "exclude": ["b"]}, "export_topics.shop"),
        ({"timeout": "5s"}, "export_options.shop"), ({"webhook": URL + "/out"}, "export_options.shop"),
        ({"webhook": "http://127.0.0.1:%d/in" % OTHER_PORT}, "export_options.shop"),
        ({"name": "b"}, "export_topics.shop export_options.shop export_topics.b export_options.b"),
    ])


@test
@config(n=1)
def a_bridge_is_compared_by_its_meaning_and_without_secrets(nodes):
    up = {"name": "up", "address": "mqtt://127.0.0.1:%d" % PORT, "topics": [{"out": "a"}, {"in": "b"}]}
    node = restart_with(nodes[1], {"name": "bridge", "remotes": [up]})
    check(node, up, [
        {"topics": [{"qos": 2, "in": "b"}, {"out": "a"}]}, {"keep_alive": "1m", "protocol_version": "5"},
        {"username": "u", "password": "1"}, {"username": "v", "password_file": write(node, "password", "2")},
    ], [(change, "bridge.up") for change in (
        {"topics": [{"in": "a"}, {"out": "b"}]}, {"topics": [{"out": "a", "prefix": "p/"}, {"in": "b"}]},
        {"address": "mqtt://127.0.0.1:%d" % OTHER_PORT}, {"client_id": "site"}, {"clean_session": True})])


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
    ], [
        ({"sources": sources("c", "ann")}, "password_files"), ({"sources": sources("d", issuer="us")}, "auth"),
        ({"sources": sources("e")[:1]}, "auth"), ({"allow_anonymous": True}, "auth"),
        ({"cluster_users": False}, "auth"), ({"listeners": [dict(own, allow_unknown_users=True)]}, "auth"),
        ({"acl": None}, "acl_files"), ({"acl": write(node, "other", ACL.replace("deny", "publish"))}, "acl_files"),
    ])


@test
@config(n=1)
def listeners_limits_and_other_guards_are_compared(nodes):
    node, plain = nodes[1], nodes[1].settings["listeners"][0]
    check(node, node.settings, [
        {"listeners": [plain, {"address": "unix:" + node.dir + "/local", "max_connections": 5}]},
        {"limits": {**node.settings.get("limits", {}), "max_packet_size": "1024KiB", "memory_limit": "auto"}},
    ], [({"listeners": [dict(plain, allow_anonymous=False)]}, "listener_logins")])
    before = digests(node)
    assert not {"limits.memory_limit", "limits.queue_memory", "limits.max_traffic_bytes"} & set(before)
    added, = set(digests(restart_with(node, tiny.section("on_connect", "users")))) - set(before)
    assert added.startswith("plugin.")


@test
@within(180)
def status_health_and_an_alert_name_a_difference(nodes):
    for node, acl in (nodes[1], ACL), (nodes[2], SAME_ACL):
        node.settings["plugins"].append({"name": "http", "address": "127.0.0.1:0"})
        restart_with(node, {"name": "auth", "acl": write(node, "acl", acl)})
    assert "only one node, node2" in errors(nodes[2], "reload") and "--all" in errors(nodes[2], "--json", "reload")
    named = r"warning: .* in the logins of the plugin auth \(one variant on node1, node2; missing on node3\)"
    await_output(nodes[3], "health", named)
    await_output(nodes[1], "status", named)
    assert len(errors(nodes[1], "status").splitlines()) == 1
    assert errors(nodes[2], "reload", "--node", "node3") == errors(nodes[2], "reload", "--all") == ""
    check_alerts(nodes[1], await_metrics(nodes[1], 'vibemq_setting_differs_seconds{setting="auth"}', "vibemq_health 0"),
                 "VibemqSettingsDiffer", minutes=11)


run(lambda one: Secured(secured=True, **one.config))
