#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""names.py - the flags, commands, routes, metrics and $SYS topics of a release are still there

Each line of names.txt is a kind and a name. The test collects the names that today's programs have, from a running
cluster of two nodes with all plugins.
"""
import contextlib
import http.client
import os
import re
import subprocess

from lib import cluster
from lib.control import ask, with_control
from lib.daemon import BUILD, Daemon
from lib.pair import Secured
from lib.secure import Authority
from lib.tap import PATIENCE, run
from lib.wait import wait_until
from released.releases import RECORD, SOURCE, for_releases, path

TOKEN = "0123456789abcdef0123456789abcdef"
PROGRAMS = [os.path.join(BUILD, name) for name in
            ("vibemqd", "vibemqctl", "vibemq-bench", "vibemq-journal", "vibemq-passwd")]
PROGRAMS += [os.path.join(SOURCE, "contrib", "mosquitto2vibemq", name) for name in
             ("mosquitto2vibemq", "mosquittodb2vibemq")]
ROUTES = ("GET /", "HEAD /", "GET /health/live", "GET /health/ready", "GET /metrics", "GET /api/status",
          "POST /api/status", "GET /whoami", "GET /console/main.js")
ASKED = {"status": {}, "counters": {}, "commands": {}, "listeners": {}, "peers": {}, "clients": {}, "retained": {},
         "subscriptions": {}, "client": {"client": "anna"}, "why": {"to": "anna", "topic": "a"},
         "cluster": {}, "find": {}, "topics": {}}


def flags(broker):
    for program in PROGRAMS:
        text = subprocess.run([program, "--help"], env=dict(os.environ, VIBEMQ_CONTROL=broker.control), text=True,
                              capture_output=True, check=True).stdout
        for line in re.findall(r"^ +(-\S.*?)(?:  |$)", text, re.M):
            for flag in re.findall(r"(?:^| )(--?[\w-]+)", line):
                yield "flag %s %s" % (os.path.basename(program), flag)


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
    broker.settings["listeners"].append({"address": "127.0.0.1:0", "tls": authority.certificate("server")})
    broker.settings["plugins"] += [
        {"name": "auth", "users": authority.path("passwd"), "allow_anonymous": True},
        {"name": "persist", "path": authority.path("journal"), "file_size": "64KiB"},
        {"name": "http", "address": "127.0.0.1:0", "token_file": authority.path("token")},
        {"name": "bridge", "remotes": [{"name": "NAME", "address": "mqtt://" + other, "topics": [{"out": "b"}]}]},
        {"name": "sparkplug"},
    ]


@contextlib.contextmanager
def running(_):
    nodes = Secured(secured=True, n=2)
    with Authority() as authority, Daemon() as other:
        add_plugins(nodes[1], "%s:%d" % other.addresses[0], authority)
        nodes[2].settings["plugins"].append(nodes[1].settings["plugins"][-2])     # either node may run the bridge
        with nodes:
            client = nodes[1].client("anna", clean=False, properties={"session_expiry_interval": 1000})
            client.published("kept", b"x", 1, retain=True)
            client.subscribed("a", qos=1)
            yield nodes


def present(nodes):
    return {*commands(nodes[1]), *routes_and_metrics(nodes[1]), *sys_topics(nodes[1]), *sys_topics(nodes[2])}


@for_releases("names.txt")
def every_name_is_still_there(nodes, release):
    found = set(flags(nodes[1]))
    if RECORD:
        wait_until(lambda: sum("/state" in name or "/15min" in name for name in present(nodes)) >= 10, 20, "$SYS")
        with open(path(release, "names.txt"), "w", encoding="utf-8") as file:
            file.writelines(name + "\n" for name in sorted(found | present(nodes)))
    with open(path(release, "names.txt"), encoding="utf-8") as file:
        released = set(file.read().splitlines())
    assert len(released) > 100
    wait_until(lambda: found.update(present(nodes)) or released <= found, 10, lambda: str(sorted(released - found)))


run(given=running)
