# SPDX-License-Identifier: Apache-2.0
"""bridge_lists.py - a bridge gets retained messages that do not fit into the other broker's queue"""
import contextlib
import time

from lib import cluster, control, packet as p
from lib.bridges import Site
from lib.cloud import CLOSE, Cloud
from lib.mosquitto import Mosquitto
from lib.paired import Barrier, mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within
from lib.wait import TooLate, with_enough_time


def small_mosquitto():
    return Mosquitto("allow_anonymous true", "max_queued_messages 30", "max_inflight_messages 5")


def small_window():
    return Mosquitto("allow_anonymous true", "max_inflight_messages 1")


def some(n, payload=b"x"):
    return {"%s/%d" % (way, i): payload for way in ("in", "both") for i in range(n // 2)}


def check_new_topics(far, version, n, **options):
    with paired(far, version, **options) as pair:
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.far, some(n), 1)
        pair.agree_on(some(n))
        assert pair.site.bridge()["received"] == n


@test
@versions(4, 5)
@within(240)
def new_topics_that_overflow_the_queue_of_mosquitto_arrive_once(version):
    check_new_topics(mosquitto(), version, 5000)


@test
@versions(4, 5)
@within(240)
def a_new_session_gets_a_list_that_overflows(version):
    check_new_topics(mosquitto(), version, 5000, clean_session=True)


@test
@versions(4, 5)
@within(120)
def the_second_list_of_vibemqd_doubles_nothing(version):
    check_new_topics(vibemqd(), version, 200)


@test
@versions(4, 5)
@within(120)
def after_a_second_list_the_subscription_has_its_qos(version):
    with paired(small_mosquitto(), version) as pair:
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.far, some(60), 1)
        pair.agree_on(some(60))
        assert "\tfar/t/in/# (QoS 0)" in pair.far.log()
        reader = pair.site.client("reader")
        reader.subscribed("t/in/live", qos=2)
        with pair.outage():
            pair.far.client("live", 5).published("far/t/in/live", b"kept", 2)
        reader.expect(p.PUBLISH, payload=b"kept", qos=2)


@test
@within(120)
def with_mqtt_3_a_short_outage_brings_no_second_list():
    with paired(mosquitto(), 4) as pair:
        pair.agree_on({})
        pair.retain(pair.far, some(60), 1)
        pair.agree_on(some(60))
        with pair.outage():
            pair.retain(pair.far, {"in/new": b"x"}, 1)
        pair.agree_on({**some(60), "in/new": b"x"})
        assert "\tfar/t/in/# (QoS 0)" not in pair.far.log()


BOTH = {"both": "t/both/#", "prefix": "far/"}
OLD = {"both/%d" % i: b"old" for i in range(60)}


def is_list(n):
    return lambda kind, body: kind == p.SUBSCRIBE and body.count(b"far/t/both/#") == n


@contextlib.contextmanager
def before_list(far, version, n, *more_topics):
    """The SUBSCRIBE for the first or second list is on its way. Both brokers have OLD."""
    with paired(far, version, (BOTH, *more_topics), Barrier) as pair:
        pair.agree_on({})
        if n == 1:
            pair.retain(pair.far, OLD, 1)
            pair.agree_on(OLD)
        with pair.outage():
            if n == 2:
                pair.retain(pair.far, OLD, 1)
            pair.line.stop_at(is_list(n))
        pair.site.until(pair.line.reached.is_set)
        pair.site.until(lambda: pair.retained(pair.site) == OLD)
        yield pair


def check_change_here_stays(pair, changes):
    """Nothing comes in, as nothing has changed there."""
    received = pair.site.bridge()["received"]
    pair.line.opened.set()
    pair.agree_on({topic: payload for topic, payload in {**OLD, **changes}.items() if payload})
    assert pair.site.bridge()["received"] == received


@test
@versions(4, 5)
@within(180)
def the_lists_of_overlapping_filters_double_nothing_and_undo_no_change(version):
    for far in mosquitto, vibemqd:
        with before_list(far(), version, 2, {"both": "t/+/7", "prefix": "far/"}) as pair:
            pair.retain(pair.site, {"both/7": b"new"}, 1)
            check_change_here_stays(pair, {"both/7": b"new"})
            received = pair.site.bridge()["received"]
            with pair.outage():
                pass
            pair.agree_on({**OLD, "both/7": b"new"})
            assert pair.site.bridge()["received"] == received


@test
@versions(4, 5)
@within(180)
def qos_2_that_is_published_just_before_the_second_list_arrives_once(version):
    for far in mosquitto, vibemqd:
        with before_list(far(), version, 2) as pair:
            pair.retain(pair.far, {"both/7": b"new"}, 2)
            pair.line.opened.set()
            pair.agree_on({**OLD, "both/7": b"new"})
            assert pair.site.bridge()["received"] == len(OLD) + 1


@test
@versions(4, 5)
@within(180)
def qos_2_that_the_second_list_overtakes_arrives_once(version):
    """With MQTT 3, vibemqd only sends the third list, which cannot be told from live messages."""
    for far in (mosquitto, vibemqd) if version == 5 else (mosquitto,):
        with before_list(far(), version, 2) as pair:
            changes = dict.fromkeys(OLD, b"new")
            pair.retain(pair.far, changes, 2)
            pair.line.opened.set()
            pair.agree_on(changes)
            assert pair.site.bridge()["received"] == 2 * len(OLD)


@test
@within(180)
def a_line_that_stands_still_does_not_end_a_list():
    with before_list(mosquitto(), 5, 2) as pair:
        pair.retain(pair.site, {"both/7": b"new"}, 1)
        time.sleep(13)      # a busy line ends a list after 12 s
        check_change_here_stays(pair, {"both/7": b"new"})


@test
@within(180)
def changes_that_pass_a_list_are_not_undone():
    changes = {"both/58": b"", "both/59": b"new"}

    def attempt(seconds):
        with before_list(small_window(), 4, 1) as pair:
            pair.retain(pair.site, changes, 1)
            if time.monotonic() - pair.line.reached_at >= seconds:
                pair.line.opened.set()
                raise TooLate
            check_change_here_stays(pair, changes)

    with_enough_time(attempt, 8, 8, 8)      # after 10 s without SUBACK the bridge subscribes again


@test
@within(180)
def the_rest_of_a_list_that_a_broken_line_has_left_undoes_no_change():
    for qos in 0, 1:
        with before_list(small_window(), 4, 1) as pair:
            opened = pair.line.opened
            pair.line.stop_at(lambda kind, body: kind == p.PUBACK)
            opened.set()
            pair.site.until(pair.line.reached.is_set)
            with pair.outage():
                pair.retain(pair.site, {"both/58": b"", "both/59": b"new"}, qos)
            pair.agree_on({**{topic: b"old" for topic in OLD if topic != "both/58"}, "both/59": b"new"})


@test
@versions(4, 5)
@within(180)
def new_topics_that_keep_coming_do_not_keep_a_list_open(version):
    with paired(mosquitto(), version) as pair:
        pair.retain(pair.far, {"in/gone": b"x"})
        pair.agree_on({"in/gone": b"x"})
        with pair.outage():
            pair.retain(pair.far, {"in/gone": b""})
        added = {}

        def add_one():
            topic = "%s/%d" % ("in" if len(added) % 3 else "both", len(added))
            if topic.startswith("both"):
                pair.retain(pair.site, {topic: b"request"}, 1)
                pair.site.until(lambda: topic in pair.retained(pair.far))
            pair.retain(pair.far, {topic: b"x"}, len(added) % 2)
            added[topic] = b"x"
            time.sleep(0.3)
            return pair.site.bridge()["retained_synced"]

        pair.site.until(add_one)
        pair.agree_on(added)


class Batcher(Cloud):
    """It lists new topics in batches, one before each PINGRESP, and last what this broker has."""

    n_left = 0

    def take(self, sock, first, body):
        if first >> 4 == p.SUBSCRIBE and b"t/#" in body and len(self.connects) > 1:
            self.n_left = 4
        elif first >> 4 == p.PINGREQ and self.n_left:
            self.n_left -= 1
            for i in range(100):
                self.publish("t/%d/%d" % (self.n_left, i), b"x", retain=True)
            if not self.n_left:
                self.publish("t/known", b"x", retain=True)
        return super().take(sock, first, body)


@test
@within(180)
def a_long_list_of_new_topics_is_read_to_its_end():
    with Batcher() as far, Site(far.port, {"in": "t/#"}) as site:
        site.await_bridge(retained_synced=True)
        far.publish("t/known", b"x", retain=True)
        site.until(lambda: cluster.all_retained(site, "t/#"))
        far.close_connections()
        site.until(lambda: len(far.connects) > 1)
        site.await_bridge(retained_synced=True, received=401)


class Lister(Cloud):
    """It lists 20 messages for a single filter, and gives `answer` to one that comes twice."""

    def __init__(self, answer):
        super().__init__()
        self.answer, self.asked = answer, []

    def take(self, sock, first, body):
        n = body.count(b"t/#") if first >> 4 == p.SUBSCRIBE else 0
        self.asked += [n] if n else []
        if n == 2 and self.answer != CLOSE:
            sock.sendall(p.raw(p.SUBACK << 4, body[:2] + b"\0" + self.answer))
        if n == 2:
            return self.answer != CLOSE
        goes_on = super().take(sock, first, body)
        for i in range(20 * n):
            self.publish("t/%d" % i, b"x", 1, retain=True, id=i + 1)
        return goes_on


@test
@within(120)
def a_broker_that_keeps_the_first_of_two_equal_filters_is_asked_for_the_qos_again():
    for answer in b"\0", b"\0\0", b"\0\x80":
        with Lister(answer) as far, Site(far.port, {"in": "t/#"}) as site:
            site.await_bridge(retained_synced=True)
            assert far.asked == [1, 2, 1], far.asked
            assert len(cluster.all_retained(site, "t/#")) == 20


@test
@within(180)
def a_broker_that_closes_for_the_second_list_is_left_alone():
    with Lister(CLOSE) as far, Site(far.port, {"in": "t/#"}) as site:
        site.until(lambda: "when it is asked for a list with QoS 0" in site.log())
        site.await_bridge(retained_synced=True)
        assert far.asked == [1, 2] * 4 + [1], far.asked


class LargeLister(Lister):
    """Its second list brings 20 more messages, of which 18 fit into 16 MiB."""

    def take(self, sock, first, body):
        goes_on = super().take(sock, first, body)
        if first >> 4 == p.SUBSCRIBE and body.count(b"t/#") == 2:
            for i in range(20):
                self.publish("t/large/%d" % i, bytes(900000), retain=True)
        return goes_on


@test
@within(180)
def what_cannot_wait_for_the_end_of_a_second_list_arrives_and_is_counted():
    with LargeLister(b"\0\2") as far, Site(far.port, {"in": "t/#"}) as site:
        site.await_bridge(retained_synced=True, received=40)
        assert site.logged("the second list of retained messages brings over 16 MiB")
        assert control.ask(site, "counters", counter="vibemq_bridge_undeferred_total")[0]["value"] == 2
        site.until(lambda: len(cluster.all_retained(site, "t/#")) == 40)


run(lambda one: contextlib.nullcontext())
