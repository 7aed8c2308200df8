#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""deploys.py - what becomes of a shared group when all its members leave"""
from lib.control import with_control
from lib.daemon import Daemon
from lib.pools import Worker, finish
from lib.tap import config, run, test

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


run(given=given)
