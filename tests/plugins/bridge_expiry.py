# SPDX-License-Identifier: Apache-2.0
"""bridge_expiry.py - retained messages with a Message Expiry Interval agree after an outage as others do"""
import contextlib

from lib import cluster
from lib.bridges import Site
from lib.paired import add_journal, mosquitto, paired, paired_cluster, runner_of
from lib.tap import run, test, within
from lib.wait import wait_until

THEIRS = {"in/a": b"x", "both/a": b"x"}


def retain_there(pair, messages, seconds=3600):
    pair.retain(pair.far, messages, expiry_s=seconds)


def check_clearing(*events):
    with paired(mosquitto()) as pair:
        add_journal(pair.site)
        retain_there(pair, {**THEIRS, "both/kept": b"x"})
        pair.agree_on({**THEIRS, "both/kept": b"x"})
        with pair.outage():
            pair.retain(pair.far, dict.fromkeys(THEIRS, b""))
            for event in events:
                event(pair.site)
        pair.agree_on({"both/kept": b"x"})


@test
@within(120)
def a_clearing_during_an_outage_is_found():
    check_clearing()


@test
@within(120)
def a_clearing_is_found_after_a_restart():
    check_clearing(Site.stop, Site.start)


@test
@within(240)
def a_clearing_is_found_by_the_node_that_takes_the_bridge_over():
    with paired_cluster() as (pair, others):
        runner, line, far = pair.site, pair.line, pair.far
        retain_there(pair, THEIRS)
        wait_until(lambda: all(pair.retained(node) == THEIRS for node in others), 60)
        line.cut()
        runner_of([runner], state="waiting")
        notes = cluster.all_retained(runner, "$bridge/+/in/#")
        wait_until(lambda: all(cluster.all_retained(node, "$bridge/+/in/#") == notes for node in others), 60)
        runner.kill()
        pair.retain(far, dict.fromkeys(THEIRS, b""))
        line.mend()
        wait_until(lambda: not any(pair.retained(broker) for broker in (far, *others)), 60,
                   lambda: "the other broker has %s" % pair.retained(far))


def hours_left(broker, topic):
    reader = broker.client("reader", 5)
    reader.subscribed(topic)
    seconds = reader.receive(60).properties.get("message_expiry_interval", 0)
    reader.drop()
    return round(seconds / 3600)


@test
@within(120)
def the_same_payload_with_another_expiry_is_a_change():
    hours = {"in/longer": (1, 2), "in/shorter": (2, 1), "both/lasting": (1, 0), "both/expiring": (0, 1)}
    with paired(mosquitto()) as pair:
        pair.agree_on({})
        for topic, (old, _) in {**hours, "both/ours": (1, 0)}.items():
            retain_there(pair, {topic: b"x"}, 3600 * old)
        pair.agree_on(dict.fromkeys([*hours, "both/ours"], b"x"))
        with pair.outage():
            pair.retain(pair.site, {"both/ours": b"x"})
            for topic, (_, new) in hours.items():
                retain_there(pair, {topic: b"x"}, 3600 * new)
        pair.site.until(lambda: all(hours_left(pair.site, "t/" + topic) == hours_left(pair.far, "far/t/" + topic) == new
                                    for topic, (_, new) in {**hours, "both/ours": (1, 0)}.items()))


@test
@within(120)
def a_message_that_has_expired_here_does_not_clear_its_renewal():
    with paired(mosquitto()) as pair:
        pair.agree_on({})
        retain_there(pair, THEIRS, 3)
        with pair.outage():
            retain_there(pair, THEIRS)
            pair.site.until(lambda: not pair.retained(pair.site))
        pair.agree_on(THEIRS)


run(lambda one: contextlib.nullcontext())
