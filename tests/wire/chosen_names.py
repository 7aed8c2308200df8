#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""chosen_names.py - whatever a client calls itself, commands, their answers and the log's advice stay right"""
import os

from lib.accounts import refusal
from lib.backlogs import await_no_segments, await_segments, backend, leave, pile_up
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.pools import POOL, Worker, of_group
from lib.tap import run, test, within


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


run(given=for_test)
