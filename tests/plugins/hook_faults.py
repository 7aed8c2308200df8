#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""hook_faults.py - a plugin of another author harms neither the cluster nor the metrics"""
import contextlib
import os
import select
import signal

from lib import cluster
from lib.accounts import change
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.dead_nodes import SESSION, Nodes
from lib.tap import run, test, within
from lib.tiny import path, said, section
from lib.wait import wait_until
from lib.web import add_http, fetch


@test
def odd_counters_leave_the_metrics_valid():
    broker = with_control(Daemon({"plugins": [section("careless", "a")]}))
    add_http(broker)
    with broker:
        lines = fetch(broker, "/metrics")[1].splitlines()
        assert [line for line in lines if "odd" in line] == [
            r"# HELP odd_total one\ntwo\\", "# TYPE odd_total counter", 'odd_total{a="1"} 0',
            r'odd_total{a="\"",b="2"} 0', r"# HELP odd_gauge one\ntwo\\", "# TYPE odd_gauge gauge", "odd_gauge 0"]
        assert "many_500 1" in lines and ask(broker, "counters", counter="odd-name")[0]["value"] == 0
        assert broker.logged('a: the counter "odd-name" is left out') and broker.logged("a: there is no room")
        assert not broker.logged("the kept sink")


@test
def a_counter_with_the_name_of_a_built_in_series_is_left_out():
    broker = with_control(Daemon({"plugins": [section("careless", "a")]}))
    broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "data")})
    add_http(broker)
    with broker:
        text = fetch(broker, "/metrics")[1]
        families = [line.split()[2] for line in text.splitlines() if line.startswith("# TYPE")]
        assert len(families) == len(set(families)) and "of the plugin" not in text, text
        assert "\nvibemq_clients 0\n" in text and "\nvibemq_delivery_seconds_count 0\n" in text, text
        assert {"vibemq_journal_commit_seconds", "vibemq_publishers_throttled_total", "odd_total"} <= set(families)
        assert ask(broker, "counters", counter="vibemq_health")[0]["value"] == 777
        assert broker.logged("are left out of /metrics.*vibemq_clients, vibemq_health, "), broker.log()


@test
def signals_are_blocked_before_a_plugin_is_loaded():
    with Daemon({"plugins": [section("careless", "a")]}) as broker:
        assert said(broker, "blocked") == [("a", 0, "1")]


@test
def a_signal_ends_a_start_whose_check_waits_for_a_pipe():
    def open_for_writing():
        with contextlib.suppress(OSError):      # it fails until the broker reads
            return stack.enter_context(open(os.open(pipe, os.O_WRONLY | os.O_NONBLOCK), "wb"))

    for number in signal.SIGTERM, signal.SIGINT:
        for name in "http", "export":
            with contextlib.closing(Daemon()) as broker, contextlib.ExitStack() as stack:
                pipe = os.path.join(broker.dir, "pipe")
                os.mkfifo(pipe, 0o600)
                options = {"http": {"address": "127.0.0.1:0", "token_file": pipe},
                           "export": {"to": [{"webhook": "http://127.0.0.1:1/", "token_file": pipe}]}}
                broker.settings["plugins"] = [{"name": name, **options[name]}]
                broker.spawn()
                stack.callback(broker.kill)
                wait_until(open_for_writing, 30, broker.log)
                broker.signal(number)
                assert broker.wait_exit() == -number, broker.log()


@test
def a_thread_that_a_check_has_started_leaves_the_stop_orderly():
    with Daemon({"plugins": [section("on_check", "a", word="thread")]}) as broker:
        broker.stop()
        assert broker.logged("broker: stopped"), broker.log()


def with_command(name, is_first=False):
    sections = [{"name": "auth", "allow_anonymous": True, "all_topics": True},
                {"name": "mine", "file": path("own_config"), "command": name}]
    return with_control(Daemon({"plugins": sections[::-1] if is_first else sections}))


def listed(broker, name):
    return [line.get("plugin") for line in ask(broker, "commands")
            if (line["type"], line["command"]) == ("command", name)]


@test
def a_command_that_only_shares_its_first_word_does_not_collide():
    with with_command("auth-flush") as broker:
        assert listed(broker, "auth-status") == [None] and not broker.logged("collides")


@test
def collisions_of_commands_keep_their_winner_and_cause_a_warning():
    ours, theirs = 'the command "%s" of vibemq', 'the command "%s" of the plugin mine'
    for name, is_first, words, winner, loser in (
            ("status", True, ["status"], ours % "status", theirs % "status"),
            ("auth-status", True, ["auth", "status"], theirs % "auth-status", ours % "auth-status"),
            ("role-list", False, ["role", "list"], ours % "role-list", theirs % "role-list"),
            ("role-list", True, ["role", "list"], theirs % "role-list", ours % "role-list"),
            ("role", True, ["role", "list"], ours % "role-.*", theirs % "role"),
            ("client-ann", True, ["client", "ann"], theirs % "client-ann", ours % "client"),
            ("help", True, ["help"], "that of vibemqctl itself", theirs % "help")):
        with with_command(name, is_first) as broker:
            change(broker, "role-set", role="lamps", publish="a")
            vibemqctl(broker, *words)
            assert bool(broker.logged("its command runs")) == ("mine" in winner), name
            assert broker.logged("warn .*%s collides with %s, which runs" % (loser, winner)), broker.log()
            assert broker.log().count("collides") == 1, broker.log()


@test
@within(120)
def plugins_that_answer_later_work_before_and_after_cluster():
    nodes = Nodes()
    for node in nodes.nodes:
        node.settings["plugins"].insert(0, section("on_claim", "a"))
        node.settings["plugins"] += [section("on_claim", "b"), section("careless", "c")]
    nodes[3].settings["plugins"].append(section("on_subscribe", "d"))
    with nodes:
        cluster.await_whole(nodes.nodes)
        truck = nodes[1].client("truck", username="a=allow b=allow", **SESSION)
        truck.subscribed("orders", qos=1)
        truck.disconnect()
        cluster.await_interest(nodes[3].client(), "orders", b"load")
        truck = nodes[2].client("truck", username="a=allow b=allow", session_present=1, **SESSION)
        truck.taken("orders", b"load")
        assert [who for who, _, _ in said(nodes[1], "ended")] == ["a"]
        nodes[3].client("van", username="b=allow", **SESSION).disconnect()
        nodes[1].client("van", username="b=allow", session_present=1, **SESSION)
        assert [who for who, _, _ in said(nodes[3], "ended")] == ["b"]
        assert nodes[1].logged("the address in a ticket is no sink") and nodes[1].logged("kept sink careless/queue")
        truck.subscribe("never")
        wait_until(lambda: ("c", 0, "never") in said(nodes[2], "on_subscribed"), 10)
        wait_until(lambda: nodes[1].logged("none on node1, node2; on_subscribe on node3"), 60)
        assert not select.select([truck.socket], [], [], 0)[0], "SUBACK has not waited for the plugin"


run()
