#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""wrong_denials.py - a refusal of the HTTP service stops the delivery, and only a confirmed one drops messages"""
import threading

from lib import packet as p
from lib.control import ask
from lib.habits import (DOWN, GO_AUTH, NO, PROXY, answer_topic, await_questions, hears, publish, started, topic_of,
                        topics)
from lib.shelves import counter
from lib.tap import run, test, within
from lib.users import LASTING, login, resume, take
from lib.wait import wait_until

JOBS = ["a/%d" % i for i in range(5)]


def refuse_once(broker, topic, answer=NO):
    """Returns a list that is empty when the service has given that answer."""
    left = [answer]
    broker.decide = lambda members: left.pop() if left and topic_of(members) == topic else None
    return left


def leave_jobs(broker, *filters, user="ann"):
    """Returns their sender."""
    client, sender = resume(broker, user, 0), login(broker, "sender")
    client.subscribed(*filters, qos=1)
    client.disconnect()
    for job in JOBS:
        publish(sender, job)
    return sender


def is_held(broker, client="ann"):
    return "held" in ask(broker, "client", client=client)[0]


def count_losses(broker):
    return counter(broker, "dropped_denied_total"), counter(broker, "deliveries_denied_total")


def read_jobs(client):
    assert [client.acknowledged(client.expect(p.PUBLISH, 30)).topic for _ in JOBS] == JOBS


# -- a no

@test
def one_wrong_no_to_a_recheck_or_at_a_reload_costs_no_message():
    with started(GO_AUTH, rights_cache="1s") as broker:
        ann, sender = login(broker, "ann"), login(broker, "sender")
        ann.subscribed("a/#", qos=1)
        for reloads in False, True:
            left = refuse_once(broker, "a/#", (400, "the database is locked"))
            if reloads:
                broker.reload()
            wait_until(lambda left=left: not left and is_held(broker), 30)
            for job in JOBS:
                publish(sender, job)
            read_jobs(ann)
        assert count_losses(broker) == (0, 0)


@test
def one_wrong_no_costs_a_returning_client_no_message_in_any_form():
    for form, topic_filter in ("vibemq", "a/#"), ("emqx", "a/#"), ("vernemq", "$share/g/a/#"):
        with started(form) as broker:
            leave_jobs(broker, topic_filter)
            left = refuse_once(broker, topic_filter)
            read_jobs(resume(broker, "ann", 1))
            assert not left and count_losses(broker) == (0, 0)


@test
def a_cached_no_does_not_confirm_itself():
    with started("vibemq", rights_cache="1h") as broker:
        leave_jobs(broker, "a/#")
        broker.decide = answer_topic("a/#", NO)
        ann = resume(broker, "ann", 1)
        ann.expect(p.SUBACK, id=ann.subscribe("a/#", qos=1), reasons=[0x87])
        broker.decide = lambda _: None

        def subscribes_again():
            ann.subscribe("a/#", qos=1)
            return ann.receive(10).type == p.PUBLISH
        wait_until(subscribes_again, 30)
        assert count_losses(broker) == (0, 0)


@test
def a_second_no_drops_the_messages_and_counts_them_and_the_next_connection_does_not_wait():
    with started("vibemq") as broker:
        sender = leave_jobs(broker, "a/#", "b")
        publish(sender, "b")
        broker.decide = answer_topic("a/#", NO)
        ann = resume(broker, "ann", 1)
        assert ann.acknowledged(ann.expect(p.PUBLISH, 30)).topic == "b"
        publish(sender, "a/new")
        wait_until(lambda: count_losses(broker) == (len(JOBS), 1))
        assert broker.logged("queued messages for client=ann are dropped")
        ann.disconnect()
        publish(sender, "b")
        left = [NO]     # after this answer the service fails, so nothing but it can have confirmed the refusal
        broker.decide = lambda members: (left.pop() if left else DOWN) if topic_of(members) == "a/#" else None
        take(resume(broker, "ann", 1), "b")


@test
def to_unsubscribe_ends_the_wait_and_frees_no_message_of_that_filter():
    with started("vibemq") as broker:
        publish(leave_jobs(broker, "a/#", "b"), "b")
        left = [NO]
        broker.decide = lambda members: (left.pop() if left else DOWN) if topic_of(members) == "a/#" else None
        ann = resume(broker, "ann", 1)
        await_questions(broker, "a/#", 1)
        ann.expect_quiet()
        ann.unsubscribe("a/#")
        packets = [ann.receive(10) for _ in range(2)]
        assert [packet.topic for packet in packets if packet.type == p.PUBLISH] == ["b"]
        ann.expect_quiet()


@test
@within(120)
def a_confirmed_no_for_all_subscriptions_costs_no_queued_message():
    with started("vibemq") as broker:
        sender = leave_jobs(broker, *JOBS)
        broker.decide = lambda members: NO if members.get("action") == "subscribe" else None
        ann = resume(broker, "ann", 1, keep_alive=0)
        wait_until(lambda: "already queued wait" in str(ask(broker, "why", topic="a/0", to="ann")), 30)
        publish(sender, "a/0")
        ann.expect_quiet()
        broker.decide = lambda _: None
        read_jobs(ann)
        assert count_losses(broker) == (0, 1)


@test
@within(120)
def a_service_that_recovers_while_it_confirms_its_refusals_costs_no_queued_message():
    with started("vibemq") as broker:
        leave_jobs(broker, *JOBS)
        left = [NO] * (len(JOBS) + 2)
        broker.decide = lambda members: left.pop() if left and members.get("action") == "subscribe" else None
        read_jobs(resume(broker, "ann", 1, keep_alive=0))
        assert not left and count_losses(broker) == (0, 0)


@test
@within(120)
def to_subscribe_again_after_the_service_has_recovered_costs_no_queued_message():
    with started("vibemq") as broker:
        leave_jobs(broker, *JOBS)
        broker.decide = lambda members: NO if members.get("action") == "subscribe" else None
        ann = resume(broker, "ann", 1, keep_alive=0)
        wait_until(lambda: "already queued wait" in str(ask(broker, "why", topic="a/0", to="ann")), 30)
        broker.decide = lambda _: None
        ann.subscribed(JOBS[0], qos=1)
        read_jobs(ann)
        assert count_losses(broker) == (0, 0)


# -- a bare 404

@test
@within(150)
def a_long_outage_of_a_proxy_stops_the_delivery_and_costs_no_message():
    with started(GO_AUTH, rights_cache="1s") as broker:
        bob = login(broker, "bob", properties={**LASTING, "receive_maximum": 1})
        bob.subscribed("a/#", qos=1)
        leave_jobs(broker, "a/#")
        broker.decide = lambda members: PROXY if topic_of(members) else None
        ann = resume(broker, "ann", 1)
        ann.expect(p.SUBACK, id=ann.subscribe("a/#", qos=1), reasons=[0x87])
        assert not is_held(broker, "bob")
        wait_until(lambda: is_held(broker, "bob"), 60)
        await_questions(broker, "a/#", 4)
        ann.expect_quiet()
        assert ask(broker, "health")[0]["cause"] == "auth_service"
        broker.decide = answer_topic("a/#", PROXY)      # the service returns, at first only for others
        publish(login(broker, "sender"), "other")
        await_questions(broker, "a/#", 4)
        broker.decide = lambda _: None
        for client in ann, bob:
            read_jobs(client)
        assert count_losses(broker) == (0, 0)


@test
@within(150)
def a_404_for_one_subscription_withdraws_it_because_others_get_a_yes():
    with started(GO_AUTH, rights_cache="1s") as connected, started("emqx4", rights_cache="1h") as returning:
        ann, sender = login(connected, "ann"), login(connected, "sender")
        ann.subscribed("a/#", "end")
        publish(leave_jobs(returning, "a/#", "b"), "b")
        connected.decide = returning.decide = answer_topic("a/#", PROXY)
        assert resume(returning, "ann", 1, keep_alive=0).expect(p.PUBLISH, 90).topic == "b"
        assert count_losses(returning) == (len(JOBS), 0)
        wait_until(lambda: connected.logged("subscribe denied: .* 404.*client=ann"), 60)
        assert not hears(sender, ann, "a")


@test
def at_a_reload_a_404_deletes_a_will_only_if_others_get_a_yes():
    with started(GO_AUTH) as broker:
        reader = login(broker, "reader")
        reader.subscribed("will/#", qos=1)
        devices = [login(broker, name, will=p.Will("will/" + name, b"offline", 1)) for name in ("ann", "bob")]
        broker.decide = lambda members: PROXY if topic_of(members) else None
        broker.reload()
        await_questions(broker, "will/bob", 2)
        broker.decide = answer_topic("will/ann", PROXY)
        wait_until(lambda: broker.logged("publish denied: .*client=ann"), 30)
        for device in devices:
            device.drop()
        assert reader.acknowledged(reader.expect(p.PUBLISH, 30)).topic == "will/bob"
        reader.expect_quiet()


# -- load

@test
def in_a_known_outage_a_message_in_grace_waits_for_no_free_connection():
    released = threading.Event()
    with started("vibemq", rights_cache="0s", rights_grace="1h", max_connections=2) as broker:
        devices = [login(broker, name) for name in ("ann", "bob")]

        def all_publish():
            assert [publish(device, "t") for device in devices] == [0x10] * 2
        stranger = login(broker, "eve")
        all_publish()
        broker.decide = lambda _: DOWN
        wait_until(lambda: all_publish() or ask(broker, "health")[0].get("cause") == "auth_service", 30)
        broker.decide = lambda members: released.wait() and None if topic_of(members) == "new" else DOWN
        stranger.publish("new", b"", 1)
        wait_until(lambda: "new" in topics(broker))
        before = counter(broker, "auth_rights_graced_total"), len(topics(broker))
        wait_until(lambda: all_publish() or counter(broker, "auth_rights_graced_total") > before[0])
        assert len(topics(broker)) == before[1]
        released.set()


run()
