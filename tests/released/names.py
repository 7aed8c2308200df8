#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""names.py - the flags, commands, routes, metrics and $SYS topics of the last release are still there

Each line of names.txt is a kind and a name. The test collects the names that today's programs have, from a running
cluster of two nodes with all plugins.
"""
import contextlib
import http.client
import json
import lzma
import operator
import os
import re
import subprocess

from lib import cluster, packet as p
from lib.control import ask, with_control
from lib.daemon import BUILD, Daemon
from lib.exports import Hook
from lib.layers import conversation, tls
from lib.pair import Secured
from lib.secure import Authority
from lib.tap import PATIENCE, run
from lib.wait import wait_until
from released.releases import RECORD, SOURCE, for_releases, path
from released.steps import assert_listed, listed

TOKEN = "0123456789abcdef0123456789abcdef"
PROGRAMS = [os.path.join(BUILD, name) for name in
            ("vibemqd", "vibemqctl", "vibemq-bench", "vibemq-journal", "vibemq-passwd")]
PROGRAMS += [os.path.join(SOURCE, "contrib", "mosquitto2vibemq", name) for name in
             ("mosquitto2vibemq", "mosquittodb2vibemq")]
OWN = "backup", "restore", "reload", "config"     # commands with flags that only vibemqctl knows
ROUTES = ("GET /", "HEAD /", "GET /health/live", "GET /health/ready", "GET /metrics", "GET /api/status",
          "POST /api/status", "GET /whoami", "GET /console/main.js", "OPTIONS /health/ready",
          "GET /api/v1/openapi.json", "GET /health", "GET /healthz", "GET /ready", "GET /readyz")
ASKED = {"status": {}, "counters": {}, "commands": {}, "listeners": {}, "peers": {}, "clients": {}, "retained": {},
         "subscriptions": {}, "client": {"client": "anna"}, "why": {"to": "anna", "topic": "a"},
         "cluster": {}, "find": {}, "topics": {}, "queues": {}, "groups": {}, "exports": {}, "health": {},
         "history": {}, "timeline": {}, "charts": {}, "dead-letters": {}, "denials": {}, "confirm-damage": {},
         "dead-letters-show": {"of": "$export/webhook", "values": True},
         "config": {}, "limits": {}, "top": {}, "refused": {}, "auth-status": {}, "delayed": {},
         "receipts": {"client": "anna"}}
ONLY_WITH_GIT = {"member status status.commit"}     # a build from the tarball lacks it
# The words with which a schema refuses values, and whether a change from one value to another refuses no more.
LIMITING = {**dict.fromkeys(("minimum", "minLength", "minItems"), operator.ge),
            **dict.fromkeys(("maximum", "maxLength", "maxItems"), operator.le),
            "pattern": operator.eq, "enum": lambda then, now: set(then) <= set(now),
            "required": lambda then, now: not now or (now is not True and set(now) <= set(then))}


def flags(broker):
    for program, *command in [[one] for one in PROGRAMS] + [[os.path.join(BUILD, "vibemqctl"), one] for one in OWN]:
        text = subprocess.run([program, *command, "--help"], env=dict(os.environ, VIBEMQ_CONTROL=broker.control),
                              text=True, capture_output=True, check=True).stdout
        for line in re.findall(r"^ +(-\S.*?)(?:  |$)", text, re.M):
            for flag in re.findall(r"(?:^| )(--?[\w-]+)", line):
                yield " ".join(["flag", os.path.basename(program), *command, flag])


def commands(broker):
    """Also the members of the lines that the commands answer."""
    for line in ask(broker, "commands"):
        yield " ".join(["command", line["command"]] + (["--" + line["argument"]] if "argument" in line else []))
    for command, arguments in ASKED.items():
        for line in ask(broker, command, **arguments):
            yield from ("member %s %s.%s" % (command, line["type"], member) for member in line)


def request(broker, route):
    port = int(broker.logged(r"http: http://127\.0\.0\.1:(\d+)")[1])
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=20 * PATIENCE)) as connection:
        connection.request(*route.split(), headers={"Authorization": "Bearer " + TOKEN})
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


def routes_and_metrics(broker):
    yield from ("route " + route for route in ROUTES if request(broker, route)[0] == 200)
    text = request(broker, "GET /metrics")[1]
    yield from ("metric " + name for name in re.findall(r"^# TYPE (\S+)", text, re.M))
    yield from ("label %s %s" % found for found in re.findall(r"^(\w+)\{(\w+)=", text, re.M))


def sys_topics(broker):
    return ("topic " + topic for topic in cluster.all_retained(broker, "$SYS/#"))


def add_plugins(broker, other, authority):
    with open(authority.path("token"), "w", encoding="ascii", opener=lambda name, how: os.open(name, how, 0o600)) as f:
        f.write(TOKEN + "\n")
    with open(authority.path("passwd"), "w", encoding="ascii"):
        pass
    with_control(broker).settings["sys_interval"] = "1s"
    secured = dict(authority.certificate("server", days=100), client_ca=authority.path("ca.pem"))
    broker.settings["listeners"].append({"address": "127.0.0.1:0", "tls": secured})
    broker.settings["listeners"].append({"address": "127.0.0.2:0"})
    asking = {"address": "127.0.0.2:0", "sources": [{"http": {"url": "http://127.0.0.1:1/"}}]}   # it is never asked
    broker.settings["plugins"] += [
        {"name": "auth", "users": authority.path("passwd"), "allow_anonymous": True, "listeners": [asking]},
        {"name": "persist", "path": authority.path("journal"), "file_size": "64KiB"},
        {"name": "receipts", "topics": ["command"]},
        {"name": "http", "address": "127.0.0.1:0", "token_file": authority.path("token")},
        {"name": "bridge", "remotes": [{"client_id": "site.NAME",
                                        "name": "NAME", "address": "mqtt://" + other, "topics": [{"out": "b"}]}]},
        {"name": "sparkplug"},
    ]


@contextlib.contextmanager
def running(_):
    nodes = Secured(secured=True, n=2)
    with Authority() as authority, Daemon() as other, Hook() as hook:
        add_plugins(nodes[1], "%s:%d" % other.addresses[0], authority)
        # receipts, http and the bridge: either node may run the bridge and the export
        nodes[2].settings["plugins"] += nodes[1].settings["plugins"][-4:-1]
        topics = ["kept", "refused"]
        hook.answer = lambda request: (422 if b'"refused"' in request.body else 200, b"")
        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "export", "to": [{"webhook": hook.url, "topics": topics}]})
        with nodes:
            stranger = nodes[1].open()
            stranger.connect("stranger", username="stranger", password=b"wrong")
            assert stranger.expect(p.CONNACK).reason != 0
            authority.certificate("anna")
            client = conversation(nodes[1], tls(authority.context("anna")))
            client.connected("anna", clean=False, properties={"session_expiry_interval": 1000})
            client.published("kept", b"x", 1, retain=True)
            client.published("refused", b"x", 1)
            client.published("$SYS/denied", b"x", 0)
            client.published("$delayed/3600/later", b"x", 1)
            client.subscribed("command", qos=1)
            client.publish("command", b"x", 0)
            client.expect_publish("command", b"x")
            client.subscribed("a", "$share/group/a", qos=1)
            away = nodes[1].client("away", clean=False, properties={"session_expiry_interval": 1000})
            away.subscribed("queued", qos=1)
            away.disconnect()
            client.published("queued", b"x", 1)
            yield nodes


def present(nodes):
    return {*commands(nodes[1]), *(name for node in nodes.nodes for find in (routes_and_metrics, sys_topics)
                                   for name in find(node))}


@for_releases("names.txt")
def every_name_is_still_there(nodes, release):
    found = set(flags(nodes[1]))
    if RECORD:
        wait_until(lambda: sum("/state" in name or "/15min" in name for name in present(nodes)) >= 10, 20, "$SYS")
        wait_until(lambda: ask(nodes[1], "history") and ask(nodes[1], "dead-letters"), 20)
        with open(path(release, "names.txt"), "w", encoding="utf-8") as file:
            file.writelines(name + "\n" for name in sorted((found | present(nodes)) - ONLY_WITH_GIT))
    with open(path(release, "names.txt"), encoding="utf-8") as file:
        released = set(file.read().splitlines())
    assert len(released) > 100
    wanted = released - listed("names.txt")
    wait_until(lambda: found.update(present(nodes)) or wanted <= found, 10, lambda: str(sorted(wanted - found)))
    assert_listed("names.txt", released - found)


def breaks(then, now, where=""):
    """The places where an OpenAPI document lacks something of an earlier one, or demands more."""
    key = where.rpartition(" ")[2]
    if key == "parameters" and now is not None:
        then, now = ({one["name"]: one for one in both} for both in (then, now))
        yield from (where + " " + name for name in now.keys() - then.keys() if now[name].get("required"))
    if isinstance(then, dict) and isinstance(now, dict):
        for name in then:
            yield from breaks(then[name], now.get(name), where + " " + name)
        if key not in ("properties", "parameters"):
            yield from (where + " " + name for name in now.keys() - then.keys() if name in LIMITING)
    elif isinstance(then, dict):
        yield where
    elif then != now and key not in ("description", "summary", "example"):
        if key not in LIMITING or (now is not None and not LIMITING[key](then, now)):
            yield where


@for_releases("openapi.json.xz")
def the_document_of_the_api_offers_all_that_it_did(nodes, release):
    text = request(nodes[1], "GET /api/v1/openapi.json")[1]
    if RECORD:
        with lzma.open(path(release, "openapi.json.xz"), "wt", encoding="utf-8") as file:
            file.write(text)
    with lzma.open(path(release, "openapi.json.xz")) as file:
        released = json.load(file)
    found = set(breaks(released, json.loads(text)))
    assert_listed("openapi.json.xz", map(str.strip, found))
    for old, new in ('/ban"', '/bar"'), ('"minLength"', '"maxLength"'), ('"boolean"', '"string"'):
        assert set(breaks(released, json.loads(text.replace(old, new)))) - found, old


run(given=running)
