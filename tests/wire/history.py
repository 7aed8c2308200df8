#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""history.py - the timeline and the charts of one broker, and their file"""
import contextlib
import json
import os
import re
import time

from lib.accounts import add
from lib.clock import set_clock, with_clock
from lib.control import ask, vibemqctl, with_control
from lib.disks import fill, mounted
from lib.history import await_events, await_saved, events, file_of, history_line, write_history
from lib.tap import run, test
from lib.users import LASTING, PASSWORD
from lib.wait import wait_until
from lib.web import Broker, call


@contextlib.contextmanager
def given(_):
    broker = with_control(Broker(has_token=True, limits={"max_queued_messages": 2}))
    broker.folder = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] += [{"name": "persist", "path": broker.folder, "file_size": "64KiB"},
                                   {"name": "auth", "allow_anonymous": True}]
    with broker:
        yield broker


def runs(broker):
    return [event["subject"] for event in events(broker, kind="run")]


def steps(broker, **arguments):
    return [line for line in ask(broker, "charts", **arguments) if line["type"] == "step"]


@test
def the_clients_of_the_whole_cluster_are_read_and_saved_beside_minutes_without_them(broker):
    broker.stop()
    now = int(time.time()) // 60
    own = [60000, 7 * 60000, 0, 0, 0, 0]
    write_history(broker, [["minute", now - 20, *own], ["minute", now - 10, *own, 21 * 60000]])
    for _ in range(2):
        assert [step["clients"] for step in steps(broker.start(), since="1h")][:2] == [7, 21]
        broker.stop()


@test
def events_survive_a_stop_and_a_kill_and_have_no_secrets(broker):
    add(broker, "anna")
    ask(broker, "publish", topic="a", payload="secret payload")
    assert ask(broker, "user-add", user="anna", password=PASSWORD)[0]["type"] == "error"
    broker.stop()
    broker.start().reload()
    await_saved(broker, "reloaded")
    broker.kill()
    broker.start()
    assert runs(broker) == ["start", "stop", "start", "crash", "start"], events(broker)
    added, published = [event["text"] for event in events(broker, kind="change")]
    assert re.search(r'uid=\d+: user-add --user "anna"', added) and '--topic "a"' in published, (added, published)
    assert len(events(broker, kind="reload")) == 1
    assert not re.search("secret payload|" + PASSWORD, file_of(broker).read_text())


@test
def history_has_the_samples_and_timeline_has_the_events(broker):
    for words in [], ["--since", "1h"], ["--count=5", "--sort", "time"]:
        table = vibemqctl(broker, "timeline", *words)
        assert re.search(r"\d-\d\d \d\d:\d\d:\d\d +info +the broker has started", table), words
    wait_until(lambda: ask(broker, "history"), 30)
    for words in [], ["--sort", "clients"]:
        table = vibemqctl(broker, "history", *words)
        assert table.splitlines()[0].split() == ["ago", "clients", "received/s", "sent/s", "dropped"], table
    for words in ["--samples"], ["--since", "1h"]:
        assert "no such argument" in vibemqctl(broker, "history", *words, status=2), words
    lines = [json.loads(line) for line in vibemqctl(broker, "--json", "history").splitlines()]
    assert {line["type"] for line in lines + call(broker, "history")[1]["items"]} == {"history"}
    assert json.loads(vibemqctl(broker, "--json", "timeline", "--kind", "run"))["subject"] == "start"
    assert call(broker, "timeline?kind=run")[1]["items"][0]["subject"] == "start"
    for wrong in "timeline?kind=x", "timeline?since=x", "timeline?count=501", "charts?since=8d", "charts?since=0s":
        status, answer = call(broker, wrong)
        assert status == 400 and ": write " in answer["error"], answer


@test
def a_drain_just_after_the_start_is_recorded(broker):
    ask(broker, "drain")
    assert await_events(broker, kind="health", text="is draining")[0]["level"] == "info"


@test
def the_commands_of_a_script_become_few_events(broker):
    for i in range(50):
        assert call(broker, "publish", {"topic": "t/%d" % i, "payload": ""})[0] == 200
    found = events(broker, kind="change")
    assert [event["count"] for event in found] == [1] * 9 + [41] and "the last of 41" in found[-1]["text"], found
    *latest, more = ask(broker, "timeline", kind="change", count=2)
    assert latest == found[-2:] and more["code"] == "more"


@test
def charts_have_waiting_and_dropped_messages_after_a_restart(broker):
    away = broker.client("away", clean=False, properties=LASTING)
    away.subscribed("a", qos=1)
    away.disconnect()
    broker.await_idle()
    for _ in range(5):
        broker.client().published("a", b"", 1)
    small = broker.client("small", properties={"maximum_packet_size": 200})
    small.subscribed("large", qos=1)
    small.published("large", bytes(300), 1)
    broker.stop()
    found = steps(broker.start())
    assert [sum(step[key] for step in found) for key in ("received", "dropped")] == [6, 4], found
    assert found[-1]["waiting"] == 2


@test
def a_full_week_is_read_has_its_gaps_and_does_not_grow(broker):
    broker.stop()
    end = int(time.time()) // 1800 * 30
    minutes = [*range(end - 10080 - 60, end - 90), *range(end - 30, end)]
    write_history(broker, [["minute", i, 60000, 7 * 60000, 10, 20, 1, i % 30, "later"] for i in minutes] + [["later"]]
                  + [["event", (end - 60 * i) * 60000, "node", "error", 0, i, "x" * 400] for i in range(600, 0, -1)])
    found = {step.pop("since_s") // 60 - end: step for step in steps(broker.start(), since="7d")}
    assert found[-30] == found[-9000] == dict(type="step", measured_s=1800, clients=7, received=300, sent=600,
                                              dropped=30, waiting=29)
    assert -60 not in found and -90 not in found and runs(broker) == ["start"]
    assert [int(event["subject"]) for event in events(broker, kind="node", count=500)] == [*range(500, 0, -1)]
    assert [event["subject"] for event in events(broker, since="230m", until="110m")] == ["3", "2"]
    broker.stop()
    assert file_of(broker).read_text().count("\tminute\t") == 10080


def copy(broker, origin, *losses):
    """Each loss is its id, its count, and its age in seconds."""
    lines = [history_line("event", 10 ** 9 - 1000 * age, "loss", "warn", n, id, "lost\x1b", id)
             for id, n, age in losses]
    text = history_line("saved", 10 ** 9, "running") + "".join(lines)
    return ask(broker, "timeline-copy", origin=origin, events=text)[0]


@test
def events_of_other_nodes_are_checked_kept_once_and_push_out_no_others(broker):
    def losses():
        return [(event.get("nodes"), event["count"]) for event in events(broker, kind="loss", count=500)]
    broker.stop()
    write_history(broker, [["event", 1000 * i, "loss", "warn", 1, i, "own"] for i in range(500)])
    broker.start()
    for n in 5, 7, 7, 6:
        assert copy(broker, "quiet", (1, n, 3600))["type"] == "copied"
    event, = events(broker, since="2h", until="59m")
    assert (event["nodes"], event["count"], event["text"]) == ("quiet", 7, "lost?"), event
    for origin, *wrong in (["", (2, 1, 0)], ["x" * 256, (2, 1, 0)], ["a", (0, 1, 0)], ["a", (2, -1, 0)],
                           ["a", (2, 1, -1)], ["a", *[(i, 1, 0) for i in range(1, 34)]], ["a", ("2" * 40000, 1, 0)]):
        assert ": write " in copy(broker, origin, *wrong)["error"]
    for text in "no line", history_line("event", 0, "run", "info", 0, "", "forged", 2):
        assert "events: write " in ask(broker, "timeline-copy", origin="a", events=text)[0]["error"]
    for first in range(1, 640, 32):
        copy(broker, "loud", *[(i, 2, 0) for i in range(first, first + 32)])
    expected = [(None, 1)] * 250 + [("quiet", 7)] + [("loud", 2)] * 249
    assert losses() == expected and runs(broker) == ["start"]
    broker.stop()
    broker.start()
    assert losses() == expected and file_of(broker).read_text().count("\tloss\t") == 500


@test
def damage_costs_only_its_lines_and_never_the_start(broker):
    path = file_of(broker)
    broker.stop()
    path.write_bytes(path.read_bytes().replace(b"has started", b"has st\0\xffted"))
    assert runs(broker.start()) == ["stop", "damage", "start"]
    for spoil in lambda: os.truncate(path, 1 << 30), lambda: (path.unlink(), path.mkdir()):
        broker.stop()
        spoil()
        assert runs(broker.start()) == ["damage", "start"]


@test
def a_full_disk_keeps_the_old_file_and_prevents_no_start(broker):
    broker.stop()
    with mounted(broker, broker.folder, "16m") as disk:
        broker.start().stop()
        fill(disk)
        broker.start().logged("history cannot be saved")
        assert runs(broker) == ["start", "stop", "start"] and "has stopped" in (disk / "history").read_text()
        (disk / "other").unlink()
        broker.stop()
        assert (disk / "history").read_text().count("has stopped") == 2


@test
def the_times_of_a_run_follow_the_clock_and_none_is_in_the_future(broker):
    broker.stop()
    set_clock(with_clock(broker), -86400 * 30)
    began = time.time()
    assert runs(broker.start()) == ["start", "stop", "start"]
    assert all(event["at_ms"] / 1000 < began - 86400 for event in events(broker))
    broker.client().published("a", b"", 1)
    wait_until(lambda: any(step["received"] for step in steps(broker)), 30)
    set_clock(broker, 0)
    assert runs(broker) == ["start", "stop", "start", "clock"]
    assert began - 2 < events(broker, kind="run")[2]["at_ms"] / 1000 < time.time()
    assert sum(step["received"] for step in steps(broker)) == 1


run(given=given)
