#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""wrong_rights.py - while a client may read none of its subscriptions, what is queued for it waits"""
import pathlib

from lib import packet as p
from lib.control import ask, with_control
from lib.shelves import counter
from lib.tap import config, run, test, versions
from lib.users import Guarded, login, resume, roles, take
from lib.wait import wait_until

RIGHT = roles(admin=["#"], ann=["a/#", "b/#"], bob=["a/#"])
WRONG = roles(admin=["#"], ann=["b/#"], bob=["a/#"])


def is_waiting(broker):
    return "already queued wait" in str(ask(broker, "why", topic="a/1", to="ann"))


def lose_right(broker, *filters, version=5):
    """Returns the client, for which a/2 and a/3 were queued."""
    ann = login(broker, "ann", version=version)
    ann.subscribed(*filters, qos=1)
    broker.publish("a/1", "a/2", "a/3")
    first = ann.expect_publish("a/1", b"a/1")
    broker.change_acl(WRONG)
    ann.acknowledged(first)
    ann.expect_quiet()
    return ann


def read(client, *topics):
    assert tuple(client.acknowledged(client.expect(p.PUBLISH, 30)).topic for _ in topics) == topics
    client.expect_quiet()


@test
@versions(4, 5)
def the_queue_waits_for_the_right_and_takes_no_new_message(broker, version):
    ann = lose_right(broker, "a/#", version=version)
    broker.publish("a/new")
    assert is_waiting(broker)
    broker.change_acl(RIGHT)
    assert not is_waiting(broker)
    read(ann, "a/2", "a/3")


@test
def a_readable_subscription_is_found_behind_many_denied_ones(broker):
    ann = lose_right(broker, *["a/%d" % i for i in range(3000)], "b/#")
    broker.publish("b/1")
    read(ann, "b/1")
    assert counter(broker, "dropped_denied_total") == 2


@test
def a_new_readable_subscription_ends_the_wait(broker):
    ann = lose_right(broker, "a/#")
    ann.subscribed("b/#", qos=1)
    broker.publish("b/1")
    read(ann, "b/1")


@test
def leaving_the_last_subscription_ends_the_wait(broker):
    ann = lose_right(broker, "a/#")
    ann.unsubscribed("a/#")
    wait_until(lambda: counter(broker, "dropped_denied_total") == 2)
    ann.expect_quiet()


@test
@config(max_inflight=2)
def messages_in_flight_wait_over_a_restart(broker):
    ann = resume(broker, "ann", 0)
    ann.subscribed("a/#", qos=2)
    for qos in 1, 2:
        broker.publish("a/%d" % qos, qos=qos)
        ann.expect(p.PUBLISH)
    ann.disconnect()
    broker.change_acl(WRONG)
    broker.restart()
    assert is_waiting(broker)
    ann = resume(broker, "ann", 1)
    ann.expect_quiet()
    broker.change_acl(RIGHT)
    take(ann, "a/1", "a/2")


@test
@config(max_inflight=2)
def a_job_behind_a_waiting_message_goes_to_another_member(broker):
    ann, bob = resume(broker, "ann", 0), login(broker, "bob")
    ann.subscribed("a/own", "$share/g/a/job", qos=1)
    broker.publish("a/own", "a/job")
    for topic in "a/own", "a/job":
        ann.expect_publish(topic, topic.encode())
    bob.subscribed("$share/g/a/job", qos=1)
    broker.change_acl(WRONG)
    ann = resume(broker, "ann", 1)
    read(bob, "a/job")
    ann.expect_quiet()
    broker.change_acl(RIGHT)
    read(ann, "a/own")


@test
@config(queue_memory="1MiB", max_inflight=32)
def a_queue_on_disk_waits(broker):
    ann, admin, topics = resume(broker, "ann", 0), login(broker, "admin"), ["a/%d" % i for i in range(200)]
    ann.subscribed("a/#", qos=1)
    ann.disconnect()
    for topic in topics:
        admin.published(topic, bytes(30000), 1)
    wait_until(lambda: list(pathlib.Path(broker.dir).rglob("*.seg")))
    broker.change_acl(WRONG)
    ann = resume(broker, "ann", 1)
    ann.expect_quiet()
    broker.change_acl(RIGHT)
    read(ann, *topics)


run(given=lambda one: with_control(Guarded(RIGHT, {"limits": {"max_inflight": 1, **one.config}})))
