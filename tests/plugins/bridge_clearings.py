# SPDX-License-Identifier: Apache-2.0
"""bridge_clearings.py - a bridge clears a retained message here if the other broker has provably cleared it"""
import contextlib
import itertools
import socket
import time

from lib import cluster, packet as p, property as props
from lib.bridges import Site
from lib.cloud import CLOSE, Cloud, Server
from lib.mosquitto import Mosquitto
from lib.paired import Pair, Wire, add_journal, mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within
from lib.wait import wait_until


def check_long_list(far, version, n, qos):
    with paired(far, version) as pair:
        theirs = {"%s/%d" % (way, i): b"x" for way in ("in", "both") for i in range(n // 2)}
        for start in range(0, n, 10):       # so that no queue overflows yet
            part = dict(list(theirs.items())[start:start + 10])
            pair.retain(pair.far, part, qos)
            pair.site.until(lambda: pair.site.bridge()["received"] >= start + len(part))
        pair.agree_on(theirs)
        changes = {topic: b"" if i % 2 else b"new" for i, topic in enumerate(list(theirs)[::n // 20])}
        with pair.outage():
            pair.retain(pair.far, changes)
        pair.agree_on({topic: payload for topic, payload in {**theirs, **changes}.items() if payload})
        assert pair.site.bridge()["received"] == n + len(changes)


@test
@versions(4, 5)
@within(240)
def what_mosquitto_has_cleared_or_changed_in_a_list_that_overflows_is_found(version):
    check_long_list(mosquitto(), version, 1400, 1)


@test
@within(240)
def what_vibemqd_has_cleared_in_a_long_list_is_found():
    check_long_list(vibemqd(), 5, 1100, 0)


@test
@within(240)
def what_overflows_a_very_small_queue_is_not_cleared():
    check_long_list(Mosquitto("allow_anonymous true", "max_queued_messages 10", "max_inflight_messages 5"), 4, 60, 1)


def ask_for_cleared_topic(pair, reader=None):
    """The reader subscribes while the message is still retained here."""
    pair.retain(pair.far, {"in/a": b"x"})
    pair.agree_on({"in/a": b"x"})
    with pair.outage():
        pair.retain(pair.far, {"in/a": b""})
        if reader is not None:
            reader.subscribed("t/in/#")
            reader.expect_publish("t/in/a", b"x")
    pair.site.until(lambda: "\tfar/t/in/a (QoS" in pair.far.log())


@test
@versions(4, 5)
@within(120)
def live_messages_of_a_topic_that_is_asked_for_arrive_once(version):
    with paired(mosquitto(), version) as pair:
        reader, writer = pair.site.client("reader"), pair.far.client("live", 5)
        ask_for_cleared_topic(pair, reader)
        sent = [b"%d" % n for n in range(30)]
        for n, payload in enumerate(sent):
            writer.published("far/t/in/a", payload, n % 3)
        pair.agree_on({})
        writer.published("far/t/in/end", b"end", 2)
        got = list(iter(lambda: reader.expect(p.PUBLISH).payload, b"end"))
        assert sorted(got) == sorted(sent + [b""]), got


@test
@versions(4, 5)
@within(120)
def a_line_that_breaks_during_a_question_loses_no_message_of_that_topic(version):
    with paired(mosquitto(), version) as pair:
        reader, writer = pair.site.client("reader"), pair.far.client("live", 5)
        ask_for_cleared_topic(pair, reader)
        pair.line.is_mute = True
        for qos in 1, 2:
            writer.published("far/t/in/a", b"%d" % qos, qos)
        with pair.outage():
            pair.line.is_mute = False
        pair.agree_on({})
        writer.published("far/t/in/end", b"end", 2)
        got = iter(lambda: reader.expect(p.PUBLISH).payload, b"end")
        assert [payload for payload in got if payload.isdigit()] == [b"1", b"2"]


def check_arrives_once(pair, payload, **how):
    reader, writer = pair.site.client("reader"), pair.far.client("live", 5)
    reader.subscribed("t/in/#", qos=2)
    writer.published("far/t/in/a", payload, 2, **how)
    writer.published("far/t/in/end", b"end", 2)
    got = iter(lambda: reader.expect(p.PUBLISH), None)
    got = itertools.takewhile(lambda packet: packet.payload != b"end", got)
    assert [packet.qos for packet in got if packet.payload == payload] == [2]


@test
@within(120)
def a_large_or_retained_message_of_a_topic_that_is_asked_for_arrives_once():
    for payload, retain in (bytes(1100000), False), (b"new", True):
        with paired(mosquitto(), settings={"limits": {"max_packet_size": "8MiB"}}) as pair:
            ask_for_cleared_topic(pair)
            check_arrives_once(pair, payload, retain=retain)


@test
@within(120)
def a_question_that_a_crash_without_a_journal_has_left_doubles_nothing_and_is_ended():
    with paired(mosquitto()) as pair:
        ask_for_cleared_topic(pair)
        pair.site.kill()
        pair.site.start().await_bridge(retained_synced=True)
        check_arrives_once(pair, b"once")
        pair.site.until(lambda: "Received UNSUBSCRIBE" in pair.far.log())


@test
@versions(4, 5)
@within(120)
def a_stop_ends_the_questions(version):
    with paired(mosquitto(), version) as pair:
        ask_for_cleared_topic(pair)
        pair.site.stop()
        wait_until(lambda: "Received UNSUBSCRIBE" in pair.far.log(), 10, pair.far.log)
        pair.site.start()


class Shelf(Cloud):
    """It has retained messages, but lists them only for their topics, and only `room` of them at once."""

    def __init__(self, *topics, room=1000, **how):
        super().__init__(**how)
        self.retained, self.room, self.most = set(topics), room, 0

    def take(self, sock, first, body):
        reader = p.Reader(body[2:])
        if first >> 4 not in (p.SUBSCRIBE, p.UNSUBSCRIBE):
            return super().take(sock, first, body)
        props.decode(reader, first >> 4)
        names = [reader.string()]
        if first >> 4 == p.UNSUBSCRIBE:
            names += [reader.string()] if reader.left() else []
            reasons = bytes(0x11 if self.filters.pop(name, None) is None else 0 for name in names)
            sock.sendall(p.raw(p.UNSUBACK << 4, body[:2] + b"\0" + reasons))
            return True
        goes_on = super().take(sock, first, body)
        self.most = max(self.most, len(self.filters))
        if names[0] in self.retained & set(self.filters) and len(self.retained & set(self.filters)) <= self.room:
            self.publish(names[0], b"x", retain=True)
        return goes_on

    def asked(self):
        return {name for name in list(self.filters) if name not in ("t/#", "t/vibemq-session")}


@contextlib.contextmanager
def shelved(shelf, *cleared, journal=False, **options):
    """The site has the messages of the shelf, and those that were cleared there before this connection."""
    with shelf, Site(shelf.port, {"in": "t/#"}, **options) as site:
        if journal:
            add_journal(site)
        site.await_bridge(retained_synced=True)
        for topic in (*shelf.retained, *cleared):
            shelf.publish(topic, b"x", retain=True)
        site.until(lambda: len(cluster.all_retained(site, "t/#")) == len(shelf.retained) + len(cleared))
        site.await_bridge(retained_synced=True)
        n_connects = len(shelf.connects)
        shelf.close_connections()
        site.until(lambda: len(shelf.connects) > n_connects)
        yield site


def await_topics(site, topics):
    site.await_bridge(retained_synced=True)
    site.until(lambda: set(cluster.all_retained(site, "t/#")) == topics)


@test
@within(120)
def a_service_is_asked_within_its_limits_and_an_overflow_proves_nothing():
    shelf = Shelf(*("t/%d" % n for n in range(60)), room=20)
    with shelved(shelf, "t/gone", service="aws") as site:
        await_topics(site, shelf.retained)
        assert shelf.most == 50 and set(shelf.filters) == {"t/#"}


@test
@within(120)
def a_service_that_answers_no_question_has_cleared_nothing():
    with shelved(Shelf(), "t/a", service="aws") as site:
        await_topics(site, {"t/a"})


@test
@within(240)
def a_topic_that_may_not_be_asked_for_stays_and_the_others_are_found():
    for refusal in 0x87, CLOSE:
        shelf = Shelf("t/kept", on_subscribe=lambda filters, how=refusal: how if "t/secret" in filters else None)
        with shelved(shelf, "t/secret", "t/gone") as site:
            await_topics(site, {"t/kept", "t/secret"})
            assert not shelf.asked() and site.logged("cannot find out whether the other broker has cleared")


@test
@within(240)
def a_broker_that_closes_for_each_further_subscription_is_left_alone():
    shelf = Shelf(on_subscribe=lambda filters: None if "t/#" in filters else CLOSE)
    topics = {"t/%d" % n for n in range(10)}
    with shelved(shelf, *topics, service="azure") as site:
        await_topics(site, topics)


@test
def a_bridge_that_has_no_question_sends_no_subscription_identifier():
    class Plain(Shelf):
        def take(self, sock, first, body):
            if first >> 4 == p.SUBSCRIBE:
                property_sizes.append(body[2])
            return super().take(sock, first, body)

    property_sizes = []
    with shelved(Plain()) as site:
        await_topics(site, set())
        assert set(property_sizes) == {0}


class BusyShelf(Shelf):
    """As on a slow line, a live message comes between each PINGREQ and its answer, unless `qos` is None."""

    qos, n_sent = None, 0

    def take(self, sock, first, body):
        if first >> 4 == p.PINGREQ and self.qos is not None:
            self.n_sent += 1
            self.publish("t/live", b"%d" % self.n_sent, self.qos, retain=True, id=self.n_sent if self.qos else None)
        return super().take(sock, first, body)


@test
@within(120)
def live_retained_messages_hide_no_clearing():
    shelf = BusyShelf()
    with shelved(shelf, "t/gone") as site:
        shelf.qos = 0
        await_topics(site, {"t/live"})


class UnevenShelf(Shelf):
    """One or two live messages with QoS 1 come in each round trip, and are acknowledged before its end."""

    is_busy, n_sent = False, 0

    def take(self, sock, first, body):
        if first >> 4 == p.PINGREQ and self.is_busy:
            for _ in range(1 if self.n_sent % 5 else 2):
                self.n_sent += 1
                self.publish("t/live", b"%d" % self.n_sent, 1, id=self.n_sent)
                time.sleep(0.05)
        return super().take(sock, first, body)


@test
@within(120)
def steady_messages_with_qos_1_on_a_slow_line_hide_no_clearing():
    shelf = UnevenShelf()
    with shelved(shelf, "t/gone") as site:
        shelf.is_busy = True
        await_topics(site, set())


class BackloggedShelf(Shelf):
    """From the first question on, it always has one message in flight, as with a window of 1 and a long queue."""

    has_backlog, is_in_flight, topic = True, False, "t/live"

    def take(self, sock, first, body):
        goes_on = super().take(sock, first, body)
        if first >> 4 == p.PUBACK:
            self.is_in_flight = False
            time.sleep(0.01)
        if self.has_backlog and not self.is_in_flight and (first >> 4 == p.PUBACK or self.asked()):
            self.is_in_flight = True
            self.publish(self.topic, b"x", 1, id=1)
        return goes_on


def check_is_asked_again(shelf):
    with shelved(shelf, "t/gone") as site:
        wait_until(lambda: "its queue does not become empty" in site.log() or site.bridge()["retained_synced"],
                   120, site.log)
        assert "t/gone" in cluster.all_retained(site, "t/#") and not site.bridge()["retained_synced"]
        shelf.has_backlog = False
        await_topics(site, set())


@test
@within(240)
def a_question_that_a_busy_line_has_left_open_is_asked_again():
    check_is_asked_again(BackloggedShelf())


@test
@within(240)
def messages_that_the_bridge_does_not_forward_keep_a_line_busy_too():
    shelf = BackloggedShelf()
    shelf.topic = "of/an/earlier/filter"
    check_is_asked_again(shelf)


@test
@within(120)
def a_question_does_not_outlive_a_crash():
    shelf = Shelf()
    with shelved(shelf, "t/a", journal=True) as site:
        site.until(shelf.asked)
        site.kill()
        shelf.whims["on_subscribe"] = lambda filters: 0x87 if "t/a" in filters else None
        site.start().await_bridge(retained_synced=True)
        assert not shelf.asked()


@test
@within(120)
def a_topic_that_is_a_filter_of_the_bridge_is_cleared_and_stays_subscribed():
    with mosquitto() as far, Wire(far.port) as line, Site(line.port, {"in": "t/a", "prefix": "far/"}) as site:
        pair = Pair(site, line, far)
        pair.retain(far, {"a": b"x"})
        pair.agree_on({"a": b"x"})
        with pair.outage():
            pair.retain(far, {"a": b""})
        pair.agree_on({})
        pair.retain(far, {"a": b"y"})
        pair.agree_on({"a": b"y"})


def check_nothing_is_cleared(pair):
    pair.site.await_bridge(retained_synced=True)
    pair.retain(pair.far, {"in/end": b"x"}, 1)
    there = {"in/again": b"x", "both/a": b"x", "in/end": b"x"}
    pair.site.until(lambda: "in/end" in pair.retained(pair.site))
    assert pair.retained(pair.site) == {"in/a": b"x", **there}
    pair.site.until(lambda: pair.retained(pair.far) == there)


@test
@versions(4, 5)
@within(240)
def a_lost_connack_does_not_hide_that_the_other_broker_has_lost_everything(version):
    for crashes in False, True:
        with paired(mosquitto(), version) as pair:
            add_journal(pair.site)
            theirs = {"in/a": b"x", "in/again": b"x", "both/a": b"x"}
            pair.retain(pair.far, theirs, 1)
            pair.agree_on(theirs)
            with pair.outage():
                pair.far.stop()
                pair.far.start()
                pair.retain(pair.far, {"in/again": b"x"})
                pair.line.connacks_to_lose = left = 1000 if crashes else 1
            pair.site.until(lambda: pair.line.connacks_to_lose < left)
            if crashes:
                pair.site.kill()
                pair.line.connacks_to_lose = 0
                pair.site.start()
            check_nothing_is_cleared(pair)
            pair.site.stop()        # nor does a restart; but what the new session has listed can be cleared
            pair.retain(pair.far, {"in/again": b""})
            pair.site.start().until(lambda: "in/again" not in pair.retained(pair.site))
            pair.site.await_bridge(retained_synced=True)
            assert "in/a" in pair.retained(pair.site)


@test
@versions(4, 5)
@within(120)
def after_a_lost_connack_a_queued_message_or_with_mqtt_5_the_mark_proves_the_session(version):
    for make in mosquitto, vibemqd:
        with paired(make(), version) as pair:
            pair.retain(pair.far, {"both/a": b"x"})
            pair.agree_on({"both/a": b"x"})
            with pair.outage():
                pair.retain(pair.far, {"both/a": b""})
                if version == 4:
                    pair.retain(pair.far, {"in/queued": b""}, 1)
                pair.line.connacks_to_lose = 1
            pair.agree_on({})


@test
@within(120)
def with_mqtt_3_a_proxy_that_closes_at_once_gets_no_connect():
    class Proxy(Server):
        def serve(self, sock):
            sock.shutdown(socket.SHUT_WR)
            received.append(sock.recv(100))

    received = []
    with Proxy() as proxy, Site(proxy.port, {"in": "t/#"}, protocol_version="3.1.1") as site:
        site.until(lambda: [data for data in received if data[:1] != bytes([p.CONNECT << 4])])


run(lambda one: contextlib.nullcontext())
