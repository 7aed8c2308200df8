#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""chosen_names.py - whatever a client calls itself, commands, their answers and the log's advice stay right"""
import json
import os
import re
import subprocess

from lib.accounts import refusal
from lib.backlogs import await_no_segments, await_segments, backend, leave, pile_up
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.journal import PROGRAM
from lib.pools import POOL, Worker, of_group
from lib.tap import run, test, within
from lib.wait import wait_until

CONTROLS = "".join(map(chr, [*range(1, 32), *range(127, 160)]))


def for_test(_):
    local = {"address": "127.0.0.1:0"}
    broker = with_control(Daemon({"listeners": [local, dict(local, mount_point="%u/")], "workers": 2,
                                  "limits": {"durable_groups": True, "max_queued_messages": 1200}}))
    broker.journal = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [{"name": "persist", "path": broker.journal}]
    return broker


@test
@within(120)
def a_group_ends_for_good_and_absent_members_keep_the_rest_of_their_sessions(broker):
    member = backend(broker, filters=[POOL, "own"])
    assert "are connected" in refusal(broker, "kick", client=POOL, end_session=True)
    leave(member)
    pile_up(broker, range(400), size=30000)
    pile_up(broker, [7], topic="own")
    await_segments(broker, 1)
    lines = {line["type"]: line for line in ask(broker, "kick", client=POOL, end_session=True)}
    assert lines["group_ended"]["purged"] == 400 and lines["unsubscribed"]["client"] == "backend"
    assert not ask(broker, "groups")
    broker.kill()
    broker.start()
    assert not ask(broker, "groups")
    assert [line["filter"] for line in ask(broker, "subscriptions")] == ["own"]
    assert ask(broker, "queues")[-1]["messages"] == 1
    await_no_segments(broker)


@test
def a_kick_tells_a_group_from_a_client_of_its_name(broker):
    leave(Worker(broker, "gone"))
    broker.await_idle()     # another worker makes the durable queue
    pile_up(broker, range(3))
    broker.client(POOL)
    assert "a group and a client" in refusal(broker, "kick", client=POOL, end_session=True)
    vibemqctl(broker, "kick", POOL, "--end-session", "--mount-point", "")
    assert of_group(broker, "backlog") == 3
    namesake = broker.client(POOL)
    vibemqctl(broker, "kick", POOL, "--end-session", "--mount-point", "$share")
    assert not ask(broker, "groups")
    namesake.pinged()
    assert [line["type"] for line in ask(broker, "kick", client=POOL, end_session=True)] == ["kicked"]


def follow_advice(broker, event, n=1, shell="sh"):
    """Pastes the command of the nth line about the event into a shell."""
    def commands():
        return re.findall(event + ".*?: (vibemqctl .*)", broker.log())
    wait_until(lambda: len(commands()) == n, 30, broker.log)
    path = os.path.dirname(os.path.abspath(broker.binary)) + ":" + os.environ["PATH"]
    subprocess.run([shell, "-c", commands()[-1]], env=dict(os.environ, PATH=path, VIBEMQ_CONTROL=broker.control),
                   stdout=subprocess.DEVNULL, check=True)
    assert "client=forged" not in broker.log()


def fill_half(broker, topic):
    pile_up(broker, range(590), topic=topic, size=20000)
    await_segments(broker, 1)
    pile_up(broker, range(20), topic=topic)


@test
@within(120)
def the_advice_for_a_half_full_queue_ends_it_and_spares_namesakes(broker):
    name = "x client=forged 'a' \"$HOME\" \\ \x1f\u202e"
    leave(backend(broker, name, at=1, username="o' client=forged"))
    namesake = broker.client(name)
    fill_half(broker, "o' client=forged/jobs/a")
    follow_advice(broker, "half full")
    assert ask(broker, "queues")[-1]["messages"] == 0
    namesake.pinged()


@test
@within(120)
def the_advice_for_a_half_full_group_ends_it(broker):
    leave(Worker(broker, "gone"))
    broker.await_idle()     # another worker makes the durable queue
    fill_half(broker, "jobs/a")
    follow_advice(broker, "half full")
    assert not ask(broker, "groups")


@test
def control_characters_reach_neither_json_nor_a_terminal(broker):
    leave(backend(broker, CONTROLS, username=CONTROLS))
    pile_up(broker, [1])
    printed = ""
    for words in (["queues"], ["clients"], ["find"], ["subscriptions"], ["client", CONTROLS],
                  ["may-publish", "jobs/a", "--client", CONTROLS], ["queue", "purge", CONTROLS]):
        text = vibemqctl(broker, "--json", *words)
        assert any(CONTROLS in json.loads(line).values() for line in text.splitlines()), words
        printed += text + vibemqctl(broker, *words)
    broker.stop()
    dump = subprocess.check_output([PROGRAM, "dump", broker.journal], encoding="utf-8")
    assert any(CONTROLS in json.loads(line).values() for line in dump.splitlines())
    assert set(printed + dump + broker.log()) & set(CONTROLS) == {"\n"}


@test
def the_advice_for_an_automatic_ban_lifts_it(broker):
    broker.reload(limits={"flapping_count": 1, "flapping_window": "1h", "flapping_ban_time": "1h"})
    for n, name in enumerate(("--json", "-n", "a/b%2F ü\n", "x client=forged"), 1):
        broker.client(name, at=1, username="-n").disconnect()
        wait_until(lambda: [ban["name"] for ban in ask(broker, "bans")] == [name], 30)
        follow_advice(broker, "it is banned", n, "bash")
        assert not ask(broker, "bans")


run(given=for_test)
