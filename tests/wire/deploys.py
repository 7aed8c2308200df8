#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""deploys.py - what becomes of a shared group when all its members leave"""
import re
import time

from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.history import await_events, events
from lib.pools import Worker, finish, publish_jobs
from lib.tap import config, run, test
from lib.verdicts import HEALTHY, await_output
from lib.wait import wait_until

NO_SUBSCRIBERS = 0x10


def given(one):
    return with_control(Daemon({"workers": 3, "limits": {"durable_groups": False, **one.config}}))


def join(broker, group):
    worker = Worker(broker, "", filters=["$share/%s/%s" % (group, group)])
    broker.await_idle()
    return worker


def keeps_jobs(broker, group, last_member=None):
    (last_member or join(broker, group)).client.drop()
    if broker.client().published(group, b"1", 1).reason == NO_SUBSCRIBERS:
        return False
    return finish([join(broker, group)], 1) == [1]


@test
@config(groups=[{"name": "billing", "durable_groups": True}, {"name": "keyed", "strategy": "by_topic"}])
def one_group_can_be_durable(broker):
    assert [keeps_jobs(broker, group) for group in ("billing", "keyed", "other")] == [True, False, False]


@test
@config(durable_groups=True,
        groups=[{"name": "tmp-*", "durable_groups": False}, {"name": "keyed", "strategy": "by_topic"}])
def one_group_can_be_exempt_from_durable_groups(broker):
    assert [keeps_jobs(broker, group) for group in ("tmp-1", "keyed", "other")] == [False, True, True]


@test
def a_reload_changes_whether_a_group_with_connected_members_is_durable(broker):
    for group, is_durable in ("a", True), ("b", False):
        broker.reload(limits={"groups": [{"name": group, "durable_groups": not is_durable}]})
        member = join(broker, group)
        broker.reload(limits={"groups": [{"name": group, "durable_groups": is_durable}]})
        assert keeps_jobs(broker, group, member) == is_durable


# ---- the warning

def warned(broker):
    """The groups that the log names. The timeline must name the same."""
    broker.await_idle()
    logged = re.findall(r"warn.* group=\$share/([^/]+)/\S+ has lost its last member", broker.log())
    recorded = [event["subject"].split("/")[1] for event in events(broker, kind="loss", text="has lost its last")]
    assert sorted(recorded) == sorted(logged)
    return logged


def give_job(broker, group, *members):
    publish_jobs(broker.client(), [1], topic=group)
    assert finish(members, 1) == [1]


@test
def the_log_and_the_timeline_tell_when_a_group_with_jobs_loses_its_last_member(broker):
    join(broker, "idle").client.drop()
    first, second = join(broker, "closed"), join(broker, "closed")
    give_job(broker, "closed", first, second)
    first.client.drop()
    assert warned(broker) == []
    second.client.drop()
    member = join(broker, "unsubscribed")
    give_job(broker, "unsubscribed", member)
    member.client.unsubscribed("$share/unsubscribed/unsubscribed")
    member = Worker(broker, "w", expiry=1, filters=["$share/expired/expired"])
    give_job(broker, "expired", member)
    member.client.drop()
    await_events(broker, text="$share/expired")
    assert warned(broker) == ["closed", "unsubscribed", "expired"]
    assert broker.logged("set durable_groups: true") and events(broker, text="set durable_groups: true")
    await_output(broker, "health", "healthy", HEALTHY)


@test
def the_name_of_such_a_group_stays_one_word_in_the_timeline(broker):
    member = join(broker, "a b")
    give_job(broker, "a b", member)
    member.client.drop()
    await_events(broker, text=r"the group $share/a\x20b/a\x20b has lost its last member")


@test
@config(groups=[{"name": "durable", "durable_groups": True}])
def there_is_no_warning_while_something_keeps_the_jobs_or_when_the_broker_stops(broker):
    members = {"durable": join(broker, "durable"), "running": join(broker, "running"),
               "stored": Worker(broker, "w", expiry=1000, filters=["$share/stored/stored"])}
    for group, member in members.items():
        give_job(broker, group, member)
    members["durable"].client.drop()
    members["stored"].client.drop()
    assert warned(broker) == []
    join(broker, "durable").client.unsubscribed("$share/durable/durable")
    assert warned(broker) == []
    ask(broker, "kick", client="$share/durable/durable", end_session=True)
    assert warned(broker) == ["durable"] and not broker.logged("set durable_groups")
    broker.stop()
    assert not broker.logged("running has lost")


@test
def groups_with_random_names_neither_flood_the_log_nor_hide_a_pool(broker):
    pool, client = [join(broker, "pool") for _ in range(20)], broker.client()
    give_job(broker, "pool", *pool)
    began = time.monotonic()
    for i in range(300):
        client.subscribed("$share/r%d/noise" % i, qos=0)
        client.publish("noise", qos=1)
        assert {client.receive().type for _ in range(2)} == {p.PUBLISH, p.PUBACK}
        client.unsubscribed("$share/r%d/noise" % i)
    wait_until(lambda: time.monotonic() > began + 1)     # the pool is not as young as they were
    for member in pool:
        member.client.drop()
    groups = warned(broker)
    assert "pool" in groups and 2 <= len(groups) < 30, groups


run(given=given)
