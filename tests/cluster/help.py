#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""help.py - vibemqctl explains its commands, and its examples work on a cluster"""
import contextlib
import os
import pathlib
import pty
import re
import shlex
import subprocess

from lib import tiny
from lib.control import ask, start_vibemqctl, vibemqctl
from lib.dead_nodes import Nodes, connect
from lib.tap import PATIENCE, config, run, test
from lib.wait import wait_until

OTHERS = "Commands of other plugins:"


def for_test(one):
    """The nodes have each of our plugins that adds commands."""
    nodes = Nodes(**{"n": 1, **one.config})
    for node in nodes.nodes:
        node.settings["plugins"] += [{"name": "receipts", "topics": ["cmd/#"]},
                                     {"name": "auth", "allow_anonymous": True, "all_topics": True},
                                     {"name": "bridge"}, {"name": "export"}]
    return nodes


def name_of(row):
    return row[:23].strip()


def groups(node):
    blocks = vibemqctl(node, "help").partition("\n\nUsage:")[0].split("\n\n")
    return {title: rows for title, *rows in map(str.splitlines, blocks)}


def on_terminal(node, *words):
    ours, theirs = pty.openpty()
    output = b""
    with start_vibemqctl(node, *words, stdout=theirs) as process, open(ours, "rb", 0) as terminal:
        os.close(theirs)
        with contextlib.suppress(OSError):      # a terminal ends with EIO
            while part := terminal.read(4096):
                output += part
    assert process.returncode == 0, words
    return output.decode().replace("\r\n", "\n")


@test
def each_of_our_commands_is_in_one_group(nodes):
    sources = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "plugins")
    adding = {path.relative_to(sources).parts[0] for path in sources.rglob("*.c")
              if b"vmq_commands_add(" in path.read_bytes()}
    assert adding <= {plugin["name"] for plugin in nodes[1].settings["plugins"]}, adding
    found = groups(nodes[1])
    assert OTHERS not in found, "add these to a group in src/tools/ctl/help.c: %s" % found[OTHERS]
    rows = sum(found.values(), [])
    assert sorted(rows) == sorted(vibemqctl(nodes[1]).splitlines())
    names = list(map(name_of, rows))
    assert names[:5] == ["status", "health", "clients", "publish", "trace"]
    assert {"bridges", "exports", "user add", "cluster freeze"} <= set(names), names


@test
def commands_of_other_plugins_come_last(nodes):
    ours = set(vibemqctl(nodes[1]).splitlines())
    nodes[1].stop()
    nodes[1].settings["plugins"].append({"name": "gives_up", "file": tiny.path("gives_up")})
    nodes[1].start()
    title, rows = groups(nodes[1]).popitem()
    assert (title, set(rows)) == (OTHERS, set(vibemqctl(nodes[1]).splitlines()) - ours)


@test
def a_terminal_and_a_pipe_get_the_whole_help_for_the_flag(nodes):
    for name in "top", "auth status", "history", "publish", "reload", "cluster", "user add", "user import", "restore":
        whole = vibemqctl(nodes[1], "help", *name.split())
        assert whole.startswith(name + " - ") and "\nUsage: vibemqctl " + name in whole, whole
        assert on_terminal(nodes[1], *name.split(), "--help") == whole
        assert vibemqctl(nodes[1], *name.split(), "--help") == whole
    assert on_terminal(nodes[1], "publish", "a", "--help") == vibemqctl(nodes[1], "help", "publish")
    on_terminal(nodes[1], "publish", "a", "--retain", "--payload", "--help")
    assert "--help" in vibemqctl(nodes[1], "retained", "a", "--values")


@test
def mistakes_get_the_nearest_name_or_the_usage(nodes):
    for typed, meant in (("stauts", "status"), ("help pubish", "publish"), ("bakup f", "backup"), ("users", "user"),
                         ("user lsit", "user list"), ("help user lsit", "user list"),
                         ("cluster remvoe a", "cluster remove")):
        assert 'did you mean "%s"?' % meant in vibemqctl(nodes[1], *typed.split(), status=2), typed
    assert '"vibemqctl help" lists' in vibemqctl(nodes[1], "frobnicate", status=2)
    assert "one of these: add, passwd" in vibemqctl(nodes[1], "user", "foo", status=2)
    for typed, status, usage in (("publish a b", 2, "publish TOPIC [--payload PAYLOAD]"),
                                 ("why a", 1, "why TOPIC [--to ID] [--from ID]"), ("top --x", 2, "top\n"),
                                 ("queue show a --count", 2, "queue show NAME"), ("trace", 1, "trace [--client"),
                                 ("backup", 2, "backup FILE [--without NODE]\n")):
        assert "\nUsage: vibemqctl " + usage in vibemqctl(nodes[1], *typed.split(), status=status), typed
    assert "Usage" not in vibemqctl(nodes[1], "client", "nobody", status=1)


@test
def an_empty_answer_says_that_only_the_nodes_that_answered_were_searched(nodes):
    for typed in "client nobody", "why a --to nobody", "may publish a --client nobody":
        assert "has no session on the nodes that answered" in vibemqctl(nodes[1], *typed.split(), status=1), typed


@test
@config(n=2)
def why_without_a_client_does_not_speak_of_one(nodes):
    def answers():
        return {node.name: ask(nodes[1], "why", topic="a", node=node.name) for node in nodes.nodes}

    for node in nodes.nodes:
        node.settings["plugins"][-1]["to"] = [{"name": "out", "topics": ["a"], "republish": "b"}]
        node.reload()
    wait_until(lambda: sum(map(bool, answers().values())) == 1, 30, answers)
    (name,) = (name for name, lines in answers().items() if not lines)
    assert "no export has a queue on the nodes" in vibemqctl(nodes[1], "--node", name, "why", "a", status=1)


@test
@config(n=3)
def each_example_does_what_it_says(nodes):
    node = nodes[1]
    examples = [text for name in map(name_of, vibemqctl(node).splitlines())
                for text in re.findall(r"^  # .*\n  vibemqctl (.*)", vibemqctl(node, "help", *name.split()), re.M)]

    def start(name, **how):
        text = next(text for text in examples if text.startswith(name + " "))
        examples.remove(text)
        return start_vibemqctl(node, *shlex.split(text), cwd=node.dir, **how)

    def expect(name, text):
        with start(name, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            output = process.communicate("a password\n", timeout=60 * PATIENCE)[0]
        assert process.returncode == 0 and text in output, (name, output)

    connect(node, "sensor12").subscribed("alarms/#", qos=1)
    expect("subscriptions", "alarms/#")
    for name, text in (("clients", "sensor12"), ("find", "sensor12"), ("client", "alarms/#"), ("why", "good"),
                       ("kick", "sensor12"), ("publish", "alarms/door"), ("retained", "open"), ("queues", "sensor12"),
                       ("queue show", "open"), ("role set", "sensors"), ("user add", "ann"), ("backup", "Saved"),
                       ("retained", "alarms/door")):
        expect(name, text)
    connect(node, "charger").subscribed("firmware/#", qos=1)
    ask(node, "publish", topic="firmware/v2/a", qos=1)
    expect("withdraw", "charger")
    assert "nothing found" in vibemqctl(node, "retained", "alarms/#", status=1)
    expect("restore", "Restored")
    wait_until(lambda: ask(node, "retained", filter="alarms/door"))

    seen = pathlib.Path(node.dir, "trace")
    with seen.open("w") as file, start("trace", stdout=file) as trace:
        try:
            wait_until(lambda: ask(nodes[3], "publish", topic="alarms/a", payload="hot") and "hot" in seen.read_text())
        finally:
            trace.terminate()
    for name, text in ("ban", "sensor12"), ("config", "secret_file"), ("reload", "node3"), ("drain", "node2"):
        expect(name, text)
    assert ask(node, "status", node="node2")[0]["code"] == "draining"
    assert not examples, examples

    def find_remedy():
        return re.search("`vibemqctl (reload.*?)`", str(ask(node, "health")))

    wait_until(find_remedy)
    vibemqctl(node, *find_remedy()[1].split())
    wait_until(lambda: ask(node, "status", node="node2")[0]["code"] != "draining")


run(for_test)
