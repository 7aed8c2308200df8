#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""drift.py - which settings make a difference between nodes, and where operators see it"""
import os
import pathlib
import socket
import subprocess

from lib import tiny
from lib.cluster import free_port
from lib.control import start_vibemqctl
from lib.daemon import Daemon, die_with_parent
from lib.digests import ACL, SAME_ACL, check, digests, restart_with
from lib.machine import need_namespaces, unshare
from lib.pair import Secured
from lib.secure import Authority
from lib.tap import config, run, test, within
from lib.users import write
from lib.verdicts import await_metrics, await_output, check_alerts

PORT, OTHER_PORT = free_port(socket.SOCK_STREAM), free_port(socket.SOCK_STREAM)     # nothing listens there
URL = "http://127.0.0.1:%d" % PORT


def errors(node, *words):
    with start_vibemqctl(node, *words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        return process.communicate()[1]


def restart_in_own_network(node):
    """The node has the address 192.0.2.1 there, and no route to any other machine."""
    need_namespaces()
    node.stop()
    setup = 'ip link set lo up; ip address add 192.0.2.1/32 dev lo; exec "$@"'
    with open(node.log_path, "wb") as log:
        node.process = subprocess.Popen(
            [*unshare("--net"), "sh", "-ec", setup, "-", node.binary, "-c", node.write_settings()],
            stdout=log, stderr=log, env=dict(os.environ, VMQ_PLUGIN_DIR=Daemon.plugin_dir), preexec_fn=die_with_parent)
    node.is_open = False
    node.await_ready()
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
        {"webhook": "http://127.0.0.2:%d/in" % PORT}, {"webhook": "http://LocalHost:%d/in/" % PORT},
    ], [
        ({"topics": ["a/#"]}, "export_topics.shop"), ({"exclude": ["a/b"]}, "export_topics.shop"),
        ({"topics": ["a/#"], "exclude": ["b"]}, "export_topics.shop"),
        ({"timeout": "5s"}, "export_options.shop"), ({"webhook": URL + "/out"}, "export_options.shop"),
        ({"webhook": "http://127.0.0.1:%d/in" % OTHER_PORT}, "export_options.shop"),
        ({"name": "b"}, "export_topics.shop export_options.shop export_hosts.shop export_query.shop "
                        "export_topics.b export_options.b export_hosts.b export_query.b"),
        ({"select": "SELECT 1 AS a", "format": "event"}, "export_query.shop"),
    ])
    shop.clear()
    shop.update(name="shop", topics=["a"], republish="b", select="SELECT 'a  b' AS c")
    node.reload()
    check(node, shop, [{"select": "SELECT  'a  b' /* it's */\\nAS c; -- end"}], [
        ({"select": "SELECT 'a b' AS c"}, "export_query.shop"), ({"republish": "c"}, "export_options.shop")])
    shop.clear()
    shop.update(name="shop", influx=URL + "/write?db=a&rp=x")
    node.reload()
    check(node, shop, [], [({"influx": URL + "/write?db=a&rp=y"}, "export_options.shop")])


@test
@config(n=1)
def a_database_is_compared_however_it_is_written(nodes):
    name = "telemetry_production"
    shop = {"name": "shop", "postgresql": "postgresql://ann@127.0.0.1:%d/%s" % (PORT, name)}
    node = restart_with(nodes[1], {"name": "export", "to": [shop]})
    check(node, shop, [
        {"postgresql": "host=127.0.0.2 port=%d dbname=%s user=bob password=1" % (PORT, name)},
        {"postgresql": "postgres:///%s?host=%s&port=%d" % (name, node.dir, PORT)},
    ], [
        ({"postgresql": shop["postgresql"] + "2"}, "export_options.shop"),
        ({"postgresql": "host=127.0.0.1 port=%d dbname=%s" % (OTHER_PORT, name)}, "export_options.shop"),
    ])


@test
@config(n=1)
def a_host_is_compared_unless_it_is_an_address_of_the_node(nodes):
    shop = {"name": "shop", "webhook": "http://192.0.2.1/in"}
    nodes[1].settings["plugins"].append({"name": "export", "to": [shop]})
    node = restart_in_own_network(nodes[1])
    assert "export_hosts.shop" not in digests(node)
    check(node, shop, [], [({"webhook": "http://192.0.2.2/in"}, "export_hosts.shop")])
    check(node, shop, [{"webhook": "HTTP://192.0.2.2:80/in"}],
          [({"webhook": "http://192.0.2.3/in"}, "export_hosts.shop")])


@test
@config(n=1)
def a_bridge_is_compared_by_its_meaning_and_without_secrets(nodes):
    up = {"client_id": "hall",
          "name": "up", "address": "mqtt://127.0.0.1:%d" % PORT, "topics": [{"out": "a"}, {"in": "b"}]}
    node = restart_with(nodes[1], {"name": "bridge", "remotes": [up]})
    check(node, up, [
        {"topics": [{"qos": 2, "in": "b"}, {"out": "a"}]}, {"keep_alive": "1m", "protocol_version": "5"},
        {"username": "u", "password": "1"}, {"username": "v", "password_file": write(node, "password", "2")},
        {"topics": [{"out": "a", "prefix": ""}, {"in": "b", "local_prefix": ""}]},
    ], [(change, "bridge.up") for change in (
        {"topics": [{"in": "a"}, {"out": "b"}]}, {"topics": [{"out": "a", "prefix": "p/"}, {"in": "b"}]},
        {"address": "mqtt://127.0.0.1:%d" % OTHER_PORT}, {"client_id": "site"}, {"clean_session": True})])


@test
@config(n=1)
def the_queries_of_a_database_are_compared_but_not_its_login(nodes):
    url = "postgresql://a:one@127.0.0.1:1/iot"
    source = {"url": url, "login_query": "SELECT 1"}
    node = restart_with(nodes[1], {"name": "auth", "sources": [{"postgresql": source}]})
    check(node, source, [{"url": url.replace("a:one", "b:two")}, {"password_file": write(node, "pw", "three")},
                         {"max_connections": 3}],
          [(one, "auth") for one in ({"login_query": "SELECT 2"}, {"rights_query": "SELECT 1"}, {"hash": "md5"},
                                     {"url": url + "2"})] + [({"url": url.replace("127.0.0.1", "db")}, "auth_hosts")])


@test
@config(n=1)
def it_matters_whether_other_machines_can_reach_a_listener(nodes):
    own, public = {"address": nodes[1].settings["listeners"][0]["address"]}, {"address": "192.0.2.1:1883"}
    auth = {"name": "auth", "listeners": [dict(own, allow_anonymous=True)], "sources": [{"http": {"url": URL}}]}
    nodes[1].settings["plugins"].append(auth)
    nodes[1].settings["listeners"].append(public)
    node = restart_in_own_network(nodes[1])
    check(node, public, [{"address": "0.0.0.0:1884"}],
          [({"address": address}, "listener_logins") for address in ("127.0.0.1:1885", "localhost:1886")])
    public["address"] = "192.0.2.1:1883"
    node.reload()
    deciding = dict(auth, sources=[{"http": {"url": URL, "rights_url": URL}}])
    node.settings["plugins"][node.settings["plugins"].index(auth)] = deciding
    node.reload()
    check(node, deciding, [{"combine_rights": "both"}], [({"combine_rights": "either"}, "auth")] + [
        ({"sources": [{"http": {"url": URL, "rights_url": URL, key: True}}]}, "auth")
        for key in ("send_attributes", "send_certificate")])
    node.settings["plugins"][node.settings["plugins"].index(deciding)] = auth
    node.reload()
    check(node, auth, [{"sources": [{"http": {"url": "http://127.0.0.2:%d" % PORT}}]}],
          [({"listeners": [dict(one, allow_anonymous=True) for one in (own, public)]}, "auth")])


@test
@config(n=1)
def authorities_revocations_and_the_identities_of_keys_are_compared(nodes):
    node, key = nodes[1], "ab" * 16
    with Authority() as authority, Authority() as other:
        ca, other_ca = (pathlib.Path(one.path("ca.pem")).read_text("ascii") for one in (authority, other))
        tls = {**authority.certificate("own"), "client_ca": write(node, "ca", ca + other_ca), "crl": authority.revoke()}
        psk = {"psk_file": write(node, "psk", "a:%s\nb:%s\n" % (key, key))}
        node.settings["listeners"] += [{"address": "unix:%s/%d" % (node.dir, i), "tls": one}
                                       for i, one in enumerate((tls, psk))]
        node.reload()
        check(node, psk, [{"psk_file": write(node, "same", "# new keys\nb:cd%s\na:ef%s\n" % (key, key))}],
              [({"psk_file": write(node, "fewer", "a:%s\n" % key)}, "listener_files.psk_file")])
        check(node, tls, [{"client_ca": write(node, "same_ca", "# ours\n" + other_ca + ca)}],
              [({"client_ca": authority.path("ca.pem")}, "listener_files.client_ca")])
        before = digests(node)["listener_files.crl"]
        authority.revoke("own")
        assert digests(node)["listener_files.crl"] == before
        node.reload()
        assert digests(node)["listener_files.crl"] != before


@test
@config(n=1)
def listeners_limits_and_other_guards_are_compared(nodes):
    node, plain = nodes[1], nodes[1].settings["listeners"][0]
    check(node, node.settings, [
        {"listeners": [plain, {"address": "unix:" + node.dir + "/local", "max_connections": 5}]},
        {"limits": {**node.settings.get("limits", {}), "max_packet_size": "1024KiB", "memory_limit": "auto"}},
    ], [({"limits": {**node.settings.get("limits", {}), "memory_limit": "1GiB"}}, "limits.memory_limit")] + [
        ({"listeners": [dict(plain, **change)]}, "listener_logins")
        for change in ({"proxy_protocol": True, "proxy_identity": True, "from": ["127.0.0.1"]}, {"mount_point": "a/"})])
    node.reload(listeners=[plain])
    before = digests(node)
    assert not {"limits.queue_memory", "limits.max_traffic_bytes"} & set(before)
    added, = set(digests(restart_with(node, tiny.section("on_connect", "users")))) - set(before)
    assert added.startswith("plugin.")
    check(node, node.settings, [{"listeners": [dict(plain, allow_anonymous=True)]}],
          [({"listeners": [dict(plain, allow_anonymous=False)]}, "listener_logins")])


@test
@within(180)
def status_health_and_an_alert_name_a_difference(nodes):
    for node, acl in (nodes[1], ACL), (nodes[2], SAME_ACL):
        node.settings["plugins"].append({"name": "http", "address": "127.0.0.1:0"})
        restart_with(node, {"name": "auth", "acl": write(node, "acl", acl)})
    assert "only one node, node2" in errors(nodes[2], "reload") and "--all" in errors(nodes[2], "--json", "reload")
    assert "without one, reload on each node" in errors(nodes[2], "reload")
    named = (r"warning: .* in the logins of the plugin auth \(one variant on node1, node2; missing on node3\)"
             ".*restart a node")
    await_output(nodes[3], "health", named)
    await_output(nodes[1], "status", named)
    assert len(errors(nodes[1], "status").splitlines()) == 1
    assert "vibemqctl:" not in errors(nodes[2], "reload", "--node", "node3")
    assert errors(nodes[2], "reload", "--all") == ""
    check_alerts(nodes[1], await_metrics(nodes[1], 'vibemq_setting_differs_seconds{setting="auth"}', "vibemq_health 0"),
                 "VibemqSettingsDiffer", minutes=11)


run(lambda one: Secured(secured=True, **one.config))
