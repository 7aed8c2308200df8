# SPDX-License-Identifier: Apache-2.0
"""bridge_doubles.py - a message from the other broker arrives once, whatever filters the bridge has or had"""
import collections

from lib import control, packet as p
from lib.bridges import Site
from lib.cloud import Cloud
from lib.mosquitto import Mosquitto
from lib.paired import add_journal, has_all_answers, mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within


def listen(site):
    reader = site.client("")
    reader.subscribed("#", qos=2)
    return reader


def send(pair, *topics):
    writer = pair.far.client("", 5)
    for topic in topics:
        writer.published(topic, b"toggle", 2)


def collect(pair, reader):
    """The topics and QoS of what arrives before a last message, with their counts."""
    send(pair, "hall/end")
    got = collections.Counter()
    while (message := reader.expect(p.PUBLISH, timeout=60)).topic != "hall/end":
        got[message.topic, message.qos] += 1
    return got


def await_unsubscribed(pair, *filters):
    pair.site.await_bridge(retained_synced=True)
    pair.site.until(lambda: all(".far %s\n" % one in pair.far.log() for one in filters))


@test
@versions(4, 5)
@within(120)
def a_removed_filter_ends_after_its_waiting_messages_have_arrived(version):
    with paired(mosquitto(), version, [{"in": "#"}, {"in": "$other/+"}]) as pair:
        add_journal(pair.site)
        pair.site.await_bridge(retained_synced=True)
        pair.site.stop()
        send(pair, "hall/waits", "cellar/waits")
        pair.line.cut()
        pair.site.remote["topics"] = [{"in": "hall/#"}]
        reader = listen(pair.site.start())
        pair.line.mend()
        pair.site.reload()
        await_unsubscribed(pair, "#", "$other/+")
        send(pair, "hall/door", "hall/door")
        assert collect(pair, reader) == {("hall/waits", 2): 1, ("hall/door", 2): 2}
        assert pair.site.bridge()["dropped"] == 0


@test
@within(120)
def a_filter_that_a_new_one_covers_ends():
    with paired(mosquitto(), topics=[{"in": "hall/door"}]) as pair:
        pair.site.await_bridge(retained_synced=True)
        pair.site.remote["topics"] += [{"in": "hall/+", "qos": 1}, {"in": "hall/#"}]
        pair.site.reload()
        await_unsubscribed(pair, "hall/door")
        reader = listen(pair.site)
        send(pair, "hall/door", "hall/window")
        assert collect(pair, reader) == {("hall/door", 2): 1, ("hall/window", 2): 1}


def arrives_once_through_overlapping_filters(hub, is_acknowledged):
    topics = [{"in": "+/door", "qos": 1}, {"in": "hall/+"}, {"in": "+/+/lock"}, {"in": "hall/door/+"},
              {"in": "cellar/#", "qos": 0}, {"in": "attic/+"}]
    expected = {("hall/door", 2): 2, ("roof/door", 1): 1, ("hall/door/lock", 2): 1, ("cellar/door", 1): 1,
                ("attic/door", 2): 1}
    with paired(hub, topics=topics) as pair:
        reader = listen(pair.site)
        pair.site.await_bridge(retained_synced=True)
        send(pair, "hall/door", *(topic for topic, _ in expected))
        assert (got := collect(pair, reader)) == expected, got
        pair.site.until(lambda: is_acknowledged(pair))
        with pair.outage():
            send(pair, "hall/door", *(topic for topic, _ in expected))
        pair.site.await_bridge(retained_synced=True)
        assert (got := collect(pair, reader)) == expected, got


@test
@within(120)
def filters_that_overlap_bring_one_copy_with_the_highest_qos():
    arrives_once_through_overlapping_filters(mosquitto(), lambda pair: has_all_answers(pair.far))


@test
@within(120)
def a_broker_that_merges_the_copies_loses_none():
    arrives_once_through_overlapping_filters(
        control.with_control(vibemqd()),
        lambda pair: not any(line["in_flight"] for line in control.ask(pair.far, "clients", client="*.far")))


@test
@within(120)
def the_single_copies_that_mosquitto_queues_after_a_restart_all_arrive():
    topics = [{"in": "+/door"}, {"in": "hall/+"}, {"in": "roof/+", "qos": 1}]
    with paired(Mosquitto("allow_anonymous true", "persistence true"), topics=topics) as pair:
        reader = listen(pair.site)
        pair.site.await_bridge(retained_synced=True)
        with pair.outage():
            pair.far.stop()
            pair.far.start()
            send(pair, *["hall/door"] * 3, *["roof/door"] * 3)
        pair.site.await_bridge(retained_synced=True)
        send(pair, "hall/door", "roof/door")
        assert collections.Counter(topic for topic, _ in collect(pair, reader).elements()) == \
            {"hall/door": 4, "roof/door": 4}


@test
@within(120)
def a_covered_filter_is_used_while_its_cover_is_refused():
    refused = {"hall/#"}
    with Cloud(on_subscribe=lambda filters: 0x87 if refused & set(filters) else None) as cloud, \
            Site(cloud.port, {"in": "hall/door"}, {"in": "hall/#"}, {"in": "roof/#"}, {"in": "roof/door"}) as site:
        site.await_bridge(retained_synced=True, refused_filters=1)
        assert set(cloud.filters) == {"hall/door", "roof/#"}
        refused.clear()
        site.reload()
        site.until(lambda: set(cloud.filters) == {"hall/#", "roof/#"})


@test
@within(120)
def a_removed_filter_stays_while_its_successor_is_refused():
    refused = {"hall/#"}
    with Cloud(on_subscribe=lambda filters: 0x87 if refused & set(filters) else None) as cloud, \
            Site(cloud.port, {"in": "#"}, {"in": "$other"}) as site:
        site.await_bridge(retained_synced=True)
        site.remote["topics"] = [{"in": "hall/#"}]
        site.reload()
        site.until(lambda: set(cloud.filters) == {"#"})
        refused.clear()
        site.reload()
        site.until(lambda: set(cloud.filters) == {"hall/#"})


class WithoutIdentifiers(Cloud):
    """It closes the connection for a SUBSCRIBE with properties, and for any UNSUBSCRIBE."""

    def take(self, sock, first, body):
        if first >> 4 == p.UNSUBSCRIBE or (first >> 4 == p.SUBSCRIBE and body[2] != 0):
            return False
        return super().take(sock, first, body)


@test
@within(180)
def a_broker_that_fails_on_identifiers_and_unsubscribe_still_gets_all_filters():
    with WithoutIdentifiers() as cloud, Site(cloud.port, {"in": "+/door"}, {"in": "hall/+"}, {"in": "hall/a"}) as site:
        site.await_bridge(retained_synced=True, refused_filters=0)
        assert cloud.filters == {"+/door": 2, "hall/+": 2}


run()
