#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""terminal.py - the one output of vibemqctl: tables that fit a terminal, lists that were cut, and changes"""
import contextlib
import os
import pty
import re
import shlex
import subprocess
import tempfile
import termios
import unicodedata

from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.dead_nodes import Nodes, connect
from lib.exports import Exporter, Hook
from lib.tap import config, run, test
from lib.wait import wait_until

QUERY = r"SELECT topic,\n  data->'deg' AS deg\nFROM message\n"      # YAML reads the escapes
EXPORT = {"name": "export", "to": [{"name": "out", "topics": ["out/#"], "select": QUERY,
                                    "webhook": "http://127.0.0.1:1/" + "path" * 30}]}
AUTH = {"name": "auth", "allow_anonymous": True, "all_topics": True}


def for_test(one):
    nodes = Nodes(n=one.config.get("n", 1))
    for node in nodes.nodes:
        node.settings["plugins"] += one.config.get("plugins", [])
        node.settings["workers"] = 3
    return nodes


def shown(node, *words, status=0, width=200, stderr=None):
    """What a terminal gets. That includes the standard error, unless it goes to `stderr`."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (50, width))
    output = b""
    process = start_vibemqctl(node, *words, stdout=theirs, stderr=stderr or theirs)
    with process, open(ours, "rb", 0) as terminal:
        os.close(theirs)
        with contextlib.suppress(OSError):      # a terminal ends with EIO
            while part := terminal.read(4096):
                output += part
    text = output.decode().replace("\r\n", "\n")
    assert process.returncode == status, (words, process.returncode, text)
    assert not re.search("[\0-\t\v-\x1f\x7f-\x9f]", text), text
    return text


def piped(node, *words):
    """The standard output and the standard error."""
    with start_vibemqctl(node, *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        texts = process.communicate()
    assert process.returncode == 0, (words, texts)
    return texts


def on_both(node, *words):
    """Returns the output and the notes that a pipe gets, once a terminal gets the same.

    A terminal needs --wide for that. Ages and rates can change between the two calls, so these are repeated.
    """
    seen = []

    def are_equal():
        with tempfile.TemporaryFile("w+", encoding="utf-8") as notes:
            output = shown(node, "--wide", *words, stderr=notes)
            notes.seek(0)
            seen[:] = (output, notes.read()), piped(node, *words)
        return seen[0] == seen[1]
    wait_until(are_equal, 30, lambda: (words, seen))
    return seen[1]


def column(text, heading):
    """For tables without wide characters, and cells without spaces."""
    head, *rows = text.partition("\n\n")[0].splitlines()
    end = re.search(r"(^|  )%s(  |$)" % heading, head).end(1) + len(heading)
    return [next(cell[0] for cell in re.finditer(r"\S+", row) if cell.end() > end - len(heading)) for row in rows]


def measure(line):
    return sum(1 + (unicodedata.east_asian_width(c) in "WF") for c in line)


def paste(node, text):
    """Gives the command that ends the text to a shell."""
    subprocess.run(["bash", "-c", re.search(r": (vibemqctl .*)", text)[1]], check=True, stdout=subprocess.DEVNULL,
                   env=dict(os.environ, VIBEMQ_CONTROL=node.control, LC_ALL="C.UTF-8",
                            PATH=os.path.dirname(node.binary) + ":" + os.environ["PATH"]))


@test
@config(n=3)
def pages_of_all_workers_become_one_table(nodes):
    node = nodes[1]
    assert "first call" in shown(node, "traffic") and "Nothing found" in shown(node, "find")
    clients = [connect(nodes[1 + i % 3], "c%d" % i) for i in range(12)]
    for i, client in enumerate(clients):
        client.subscribed(*["f%d" % k for k in range(i + 1)])
        client.published("all", b"%d" % i, 1)
        client.published("r/%d" % i, b"x", 1, retain=True)
    text = shown(node, "find", "--count", "4")
    assert column(text, "client") == ["c0", "c1", "c2", "c3"] and "4 of 12. To see more, use --count 12" in text, text
    assert not re.search("key|total|[0-9a-f]{12}", text), text
    for words in (["--reverse"], ["--by", "subscriptions"], ["--sort", "subscriptions"]):
        assert column(shown(node, "find", "--count", "2", *words), "client") == ["c11", "c10"], words
    assert "Showing" not in shown(node, "find", "--count", "12")
    wait_until(lambda: "3 of 12" in shown(node, "topics", "r", "--count", "3"))
    assert column(shown(node, "topics", "r", "--count", "3"), "topic") == ["r/0", "r/1", "r/2"]
    text = shown(node, "traffic", "--count", "1")
    assert column(text, "topic") == ["all"] and column(text, "messages") == ["12"], text
    assert "To see more" in text
    assert column(shown(node, "traffic", "--topic", "all"), "messages") == ["12"]


@test
@config(n=2)
def a_search_without_a_result_names_the_command_that_has_one(nodes):
    node, name = nodes[1], "0b6f2c1e-58d3-4a57-9d0c-3f1c7a9e4b21"
    shown(node, "traffic")
    for at in nodes[2], node:
        client = at.client(name, username="ann")
        client.published("a/it's", b"value", 1, retain=True)
        client.published("a/b", b"x", 1, retain=True)
        client.drop()
        wait_until(lambda: any(line.get("recent") and line["node"] == at.name
                               for line in ask(node, "find", recent=True)))
    assert "--recent also finds" in shown(node, "find", name)
    text = shown(node, "find", name, "--recent", "--state", "offline", width=120)
    assert column(text, "user") == ["ann"] and column(text, "away") and "Showing" not in text, text
    for command in "topics", "traffic":
        words = shlex.split(re.search("For the topic itself: vibemqctl (.*)", shown(node, command, "a/it's"))[1])
        assert column(shown(node, *words), "topic") == ["a/it's"], words
    assert column(shown(node, "traffic", "a"), "time")
    assert "only these rows" in shown(node, "--sort", "payload", "topics", "a", "--count", "1")
    assert "clears" in shown(node, "publish", "a/b", "--retain", "--payload", "")


@test
def a_list_that_was_cut_says_how_to_see_more(nodes):
    node = nodes[1]
    for name in "q*", "q2", "q" * 300:
        client = connect(node, name)
        client.subscribed("t/#", qos=1)
        client.disconnect()
    ask(node, "bulk-publish", messages="\n".join('{"topic":"t/%d","payload":"x","qos":1,"retain":true}' % i
                                                 for i in range(510)))
    for name in "q*", "q" * 300:
        wait_until(lambda: "Showing 10 of 510. To see more, use --count 500" in shown(node, "queue", "show", name))
    assert "500 of 510" in shown(node, "queue", "show", "q2", "--count", "500")
    assert "2 of 3" in shown(node, "queues", "--count", "2") and "Showing" not in shown(node, "queues", "--count", "3")
    more = re.search("To see more, use (.*)", shown(node, "topics", "t", "--count", "500"))[1]
    assert column(shown(node, "topics", "t", *more.split()), "topic") == ["t/%d" % i for i in range(500, 510)]
    assert "Deleted 510 messages. This cannot be undone" in shown(node, "queue", "purge", "q2")
    assert "Cleared 510 retained messages" in shown(node, "retained", "t/#", "--clear")
    assert "nothing found" in shown(node, "retained", "t/#", "--clear", status=1)


@test
@config(n=2, plugins=[EXPORT])
def wide_tables_fit(nodes):
    node, names = nodes[1], ["x" * 300 + "-end", "温度" * 60, "short"]
    clients = [connect(node, name) for name in names]
    clients[0].published("out/a", b'{"deg":1}', 1)
    wait_until(lambda: any("last_error" in line for line in ask(node, "exports")))
    for command in "exports", "find", "clients", "queues", "peers", "status":
        for width in 80, 200:
            text = shown(node, command, width=width)
            lines = [line for line in text.splitlines() if not line.startswith("vibemqctl: warning")]
            assert max(map(measure, lines)) <= min(width, 120), text
        assert "--wide" in text or command in ("queues", "peers", "status")
    text = shown(node, "clients")
    assert re.search("x…x+-end", text) and re.search("[温度]…[温度]", text), text
    assert len({measure(line.partition("  yes")[0]) for line in text.splitlines() if "  yes" in line}) == 1, text
    assert all(name in shown(node, "find", "--wide") for name in names)
    assert "error ago  last error" in shown(node, "exports") and "query ms" in shown(node, "--wide", "exports")
    text = shown(node, "rules")
    assert len(re.findall(r"\bout +retrying|standby", text)) == 1 and re.search("exported.*skipped", text), text
    assert re.search(r"(?m)^query ms +\d", shown(node, "exports", "out"))
    assert "listener" in shown(node, "--sort", "listener", "clients")
    assert re.search(r"SELECT topic,\n +data->'deg' AS deg\n +FROM message\n", shown(node, "export", "queries"))
    assert '"deg":1' in shown(node, "export", "try", "out", "--topic", "out/a", "--payload", '{"deg":1}')
    assert shown(node, "export", "show").count("filter") == 1


@test
@config(plugins=[{"name": "export", "to": [dict(EXPORT["to"][0], select="SELECT json(topic) AS j FROM message")]}])
def dead_letters_say_how_many_there_are(nodes):
    for _ in range(3):
        ask(nodes[1], "publish", topic="out/a", payload="x", qos=1)
    wait_until(lambda: sum(line["letters"] for line in ask(nodes[1], "dead-letters")) == 3)
    assert "2 of 3" in shown(nodes[1], "dead-letters", "show", "$export/out", "--count", "2")
    assert "2 of 3" in shown(nodes[1], "queue", "show", "dead letters of $export/out", "--count", "2")
    assert "Deleted 3 dead letters" in shown(nodes[1], "dead-letters", "discard", "$export/out")


@test
@config(n=2, plugins=[AUTH])
def the_suggested_command_undoes_a_change(nodes):
    node = nodes[1]
    bystander = connect(node, "it's $(x) other")
    for name in "it's $(x) *", "-n", "é" * 300:
        client = connect(nodes[2], name)
        text = shown(node, "ban", "--client=" + name)
        assert re.search(r"\nnode2  %s .*\n\nDisconnected 1 client\.\n" % re.escape(name), text), text
        client.expect_closed(0x98, 0x87, 0x8a)
        paste(node, text)
        assert not ask(node, "bans")
        wait_until(lambda: not ask(nodes[2], "bans"))
    bystander.pinged()
    text = shown(node, "ban", "--user", "a\x1b[2J'b")
    assert "Disconnected 0 clients" in text
    paste(node, text)
    assert not ask(node, "bans")

    for terms in {"for": "7d", "reason": "it's stolen"}, {}:
        ask(node, "ban", client="twice", **terms)
        text = shown(node, "ban", "twice", "--for", "1m", "--reason", "other")
        assert "replaced an earlier one" in text, text
        paste(node, text)
        (ban,) = ask(node, "bans")
        assert ban.get("reason") == terms.get("reason") and ban.get("left_s", 10**6) > 600000, ban

    made = shown(node, "role", "set", "r", "--publish", "a/#,b c")
    vibemqctl(node, "user", "add", "ann", "--roles", "r", "--generate")
    vibemqctl(node, "user", "console", "ann", "--rights", "read")
    for words in (["role", "set", "r", "--deny", "x"], ["user", "roles", "ann", "--roles", ""],
                  ["user", "console", "ann", "--rights", "change"]):
        paste(node, shown(node, *words))
    (role,), (user,) = ask(node, "role-list"), ask(node, "user-list")
    assert (role["publish"], role["deny"], user["roles"], user["console"]) == ("a/#,b c", "", "r", "read")
    assert "Removed the user" in shown(node, "user", "remove", "ann")
    paste(node, made)
    assert not ask(node, "role-list")

    paste(node, shown(node, "publish", "a b", "--payload", "x", "--retain"))
    assert not ask(node, "retained", filter="a b")
    assert "Disconnected 1 client." in shown(node, "kick", "it's $(x) other")
    text = shown(node, "drain", "--node", "node2")
    assert ask(node, "status", node="node2")[0]["code"] == "draining"
    paste(node, text)
    assert ask(node, "status", node="node2")[0]["code"] != "draining"


@test
@config(n=2, plugins=[EXPORT, AUTH])
def a_terminal_and_a_pipe_get_the_same_rows_and_values(nodes):
    node, names = nodes[1], ["a", "b", "c" * 200, "温度"]
    on_both(node, "traffic")
    clients = [connect(nodes[1 + i % 2], name) for i, name in enumerate(names)]
    clients[0].subscribed("$share/g/jobs")
    for i, client in enumerate(clients):
        client.published("out/a", b'{"deg":1}', 1)
        client.published("r/%d" % i, b"x", 1, retain=True)
    wait_until(lambda: len(on_both(node, "topics", "r")[0].splitlines()) == 5)
    wait_until(lambda: any("last_error" in line for line in ask(node, "exports")))

    output, notes = on_both(node, "find", "--no-exports", "--count", "3")
    assert column(output, "client") == names[:3] and len(output.splitlines()) == 4 and "3 of 4" in notes, output
    output, notes = on_both(node, "topics", "r", "--count", "2")
    assert column(output, "topic") == ["r/0", "r/1"] and len(output.splitlines()) == 3 and "2 of 4" in notes, output
    output = on_both(node, "traffic", "--topic", "out/a")[0]
    assert column(output, "messages") == ["4"] and column(output, "time"), output
    assert len(on_both(node, "exports")[0].splitlines()) == 2
    assert re.search(r"(?m)^export +out$", on_both(node, "exports", "out")[0])
    assert re.search(r"SELECT topic,\n +data", on_both(node, "export", "queries")[0])
    assert on_both(node, "export", "show")[0].count("filter") == 1
    assert "the target fails" in on_both(node, "export", "try", "out", "--topic", "out/a", "--payload", "{}")[0]
    assert "cannot connect" in on_both(node, "may", "publish", "a", "--client", "x", "--user", "nobody")[0]
    assert on_both(node, "find", "nobody") == (
        "", "Nothing found.\n--recent also finds clients that have disconnected or were refused.\n")
    for words in "clients", "status", "peers", "queues", "groups", "--json topics r", "find --help", "backup --help":
        assert on_both(node, *words.split())[0], words


@test
@config(plugins=[AUTH])
def what_a_command_has_changed_is_on_the_standard_error(nodes):
    node = nodes[1]
    for words in ["ban", "x"], ["publish", "a"], ["role", "set", "r", "--publish", "a"]:
        output, notes = on_both(node, *words)
        assert output and "undo" not in output and "undo" in notes, (output, notes)
        assert piped(node, "--json", *words)[1] == ""
    for words in ["add", "ann", "--roles", "r"], ["passwd", "ann"]:
        assert piped(node, "user", *words, "--generate")[1] == ""


@test
@config(plugins=[AUTH])
def every_command_accepts_wide(nodes):
    node = nodes[1]
    for words in ("--wide", "--wide status", "user --wide list --wide --help", "reload --wide --all --wide",
                  "history --wide", "help --wide ban --wide", "backup --wide " + node.dir + "/backup"):
        vibemqctl(node, *words.split())
    assert vibemqctl(node, "history", "--wide", "--help") == vibemqctl(node, "history", "--help")
    vibemqctl(node, "publish", "--wide", "a", "--payload", "--wide", "--retain")
    assert ask(node, "retained", filter="a", values=True)[0]["value"] == "--wide"


@test
def errors_and_help_name_what_is_missing(nodes):
    node = nodes[1]
    assert "--payload" in vibemqctl(node, "publish", "a/b", "hello", status=2).splitlines()[0]
    node.stop()
    assert re.search("(?s)Start here:\n  status\n.*  user add .* vibemqctl user add ann", vibemqctl(node, "help"))
    assert "vibemqctl user add ann" in shown(node, "help", "user", "add", status=1)
    with with_control(Daemon()) as alone:
        for words, plugin in (("cluster", "cluster"), ("cluster remove a", "cluster"), ("peers", "cluster"),
                              ("bridges", "bridge"), ("exports", "export"), ("help export try", "export"),
                              ("user add a", "auth")):
            assert "without the plugin %s;" % plugin in vibemqctl(alone, *words.split(), status=2), words


@test
def a_trial_says_sent_only_if_nothing_prevents_it(_):
    def outcome(topic, *words):
        words = "export", "try", "out", "--topic", topic, *words
        assert '"result":"sent"' in vibemqctl(broker, "--json", *words)
        (result,) = {re.search("(?m)^result +(.*)", call(broker, *words))[1] for call in (shown, vibemqctl)}
        return result

    with Hook() as hook:
        broker = Exporter(webhook=hook.url, topics=["in/#", "$SYS/own"], exclude=["in/test"])
        broker.settings["limits"] = {"max_qos": 1}
        with broker:
            assert outcome("in/a") == outcome("$SYS/own") == "would be sent"
            assert outcome("other") == outcome("in/test") == "not for this topic"
            assert outcome("in/a", "--qos", "2") == "refused by the broker"
            assert "not checked" in outcome("in/a", "--user", "ann")
            hook.always(503)
            broker.send(b"1", topic="in/a")
            broker.await_line(state="retrying")
            assert "the target fails" in outcome("in/a")
            hook.always(200)


run(for_test)
