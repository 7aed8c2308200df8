# SPDX-License-Identifier: Apache-2.0
"""bridge_conflicts.py - retained messages that cross on the line, and another broker that goes back to an older file"""
import contextlib
import shutil
import threading

from lib import packet as p
from lib.cloud import shut
from lib.control import ask
from lib.mosquitto import Mosquitto
from lib.paired import Barrier, Wire, add_journal, mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within
from lib.wait import wait_until


class Lock(Wire):
    """While `is_open` is cleared, it holds the bytes of both directions."""

    def __init__(self, port):
        super().__init__(port)
        self.is_open = threading.Event()
        self.is_open.set()

    def copy(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                self.is_open.wait()
                sink.sendall(data)
        shut(source)
        shut(sink)


def cross(pair, ours, theirs, qos):
    def count_taken():
        return ask(pair.site, "clients", client="bridge.far")[0]["sent"]
    n_taken = count_taken()
    pair.line.is_open.clear()
    pair.retain(pair.far, theirs, qos)
    pair.retain(pair.site, ours, qos)
    pair.site.until(lambda: count_taken() >= n_taken + len(ours))
    pair.site.await_idle()      # the bridge has written them
    pair.line.is_open.set()


def end_the_same(hub, version):
    with paired(hub, version, wire=Lock) as pair:
        expected = {}
        for qos in range(3):
            names = ["both/%d/%s" % (qos, name) for name in ("set", "cleared here", "cleared there")]
            pair.retain(pair.site, dict.fromkeys(names, b"first"), 1)
            pair.agree_on({**expected, **dict.fromkeys(names, b"first")})
            cross(pair, dict(zip(names, (b"ours", b"", b"ours"))), dict(zip(names, (b"theirs", b"theirs", b""))), qos)
            expected.update(dict.fromkeys(names[:2], b"theirs"))
            pair.agree_on(expected)
        assert not pair.site.logged("lost the connection"), pair.site.log()


@test
@versions(4, 5)
@within(180)
def changes_that_cross_end_the_same_with_mosquitto(version):
    end_the_same(mosquitto(), version)


@test
@versions(4, 5)
@within(180)
def changes_that_cross_end_the_same_with_vibemqd(version):
    end_the_same(vibemqd(), version)


@test
@versions(4, 5)
@within(120)
def an_answer_on_the_same_topic_is_not_sent_back(version):
    with paired(mosquitto(), version, wire=Lock) as pair:
        pair.agree_on({})
        device = pair.far.client("", 5)
        device.subscribed("far/t/both/a")
        pair.retain(pair.site, {"both/a": b"request"}, 1)
        device.expect_publish("far/t/both/a", b"request", timeout=60)
        pair.retain(pair.far, {"both/a": b"answer"}, 1)
        pair.agree_on({"both/a": b"answer"})
        cross(pair, {"both/b": b"ours"}, {"both/b": b"theirs"}, 1)      # its repair comes no sooner
        pair.agree_on({"both/a": b"answer", "both/b": b"theirs"})
        assert (pair.site.bridge()["sent"], pair.site.bridge()["received"]) == (3, 2)


@test
@versions(4, 5)
@within(120)
def a_command_that_is_cleared_or_too_large_there_causes_no_further_message(version):
    with paired(mosquitto(), version, wire=Lock, settings={"limits": {"max_packet_size": "2KiB"}}) as pair:
        pair.agree_on({})
        pair.retain(pair.site, {"both/cleared": b"do", "both/large": b"do"}, 1)
        pair.site.await_bridge(sent=2, backlog=0)
        pair.retain(pair.far, {"both/cleared": b"", "both/large": b""}, 1)
        pair.retain(pair.far, {"both/large": bytes(3000)}, 1)
        for topic in "both/later", "both/last":
            cross(pair, {topic: b"ours"}, {topic: b"theirs"}, 1)
            pair.site.await_bridge(backlog=0)
            pair.site.until(lambda: pair.retained(pair.far)[topic] == b"theirs")
        assert (pair.site.bridge()["sent"], pair.site.bridge()["dropped"]) == (6, 1)


@test
@versions(4, 5)
@within(120)
def changes_during_the_question_arrive_once_and_the_last_one_stays(version):
    with paired(mosquitto(), version, wire=Barrier) as pair:
        pair.agree_on({})
        reader = pair.site.client("")
        reader.subscribed("t/#")
        pair.line.stop_at(lambda kind, body: kind == p.SUBSCRIBE and b"both/a" in body)
        pair.retain(pair.site, {"both/a": b"1"}, 2)
        pair.site.await_bridge(sent=1)
        wait_until(lambda: pair.retained(pair.far), 60)
        pair.retain(pair.far, {"both/a": b"2"}, 2)
        if not pair.line.reached.wait(20):      # the machine stood still, so the bridge has not asked
            pair.line.is_chosen = None
        pair.retain(pair.far, {"both/a": b"3"}, 2)
        for payload in b"1", b"2", b"3":
            reader.expect_publish("t/both/a", payload, timeout=60)
        pair.retain(pair.site, {"both/a": b"4"}, 2)
        pair.line.opened.set()
        pair.agree_on({"both/a": b"4"})
        pair.retain(pair.far, {"both/end": b"x"}, 2)
        reader.expect_publish("t/both/a", b"4")
        reader.expect_publish("t/both/end", b"x", timeout=60)


@contextlib.contextmanager
def gone_back(changes_here, changes_there):
    """The other broker loses these changes of the values "old". The line is still cut when the pair is yielded."""
    with paired(Mosquitto("allow_anonymous true", "persistence true")) as pair:
        far, old = pair.far, dict.fromkeys([*changes_here, *changes_there], b"old")
        add_journal(pair.site)
        pair.retain(pair.site, old, 1)
        pair.agree_on(old)
        with pair.outage():
            far.stop()
            shutil.copy(far.path("mosquitto.db"), far.path("older.db"))
            far.start()
        pair.agree_on(old)
        pair.retain(pair.site, changes_here, 1)
        pair.retain(far, changes_there, 1)
        pair.agree_on({topic: value for topic, value in {**changes_here, **changes_there}.items() if value})
        pair.line.cut()
        far.stop()
        shutil.copy(far.path("older.db"), far.path("mosquitto.db"))
        far.start()
        yield pair


@test
@within(180)
def an_old_value_of_this_broker_does_not_return_unless_somebody_sets_it():
    changed = {"both/ours": b"new", "both/cleared": b"", "both/reset/0": b"new", "both/reset/1": b"new"}
    with gone_back(changed, {"both/theirs": b"new"}) as pair:
        with pair.outage():
            for qos in 0, 1:
                pair.retain(pair.far, {"both/reset/%d" % qos: b"old"}, qos)
        pair.agree_on({"both/ours": b"new", "both/theirs": b"new", "both/reset/0": b"old", "both/reset/1": b"old"})


@test
@within(180)
def that_holds_after_a_restart_of_this_broker():
    with gone_back({"both/ours": b"new"}, {"both/theirs": b"new"}) as pair:
        with pair.outage():
            pair.site.kill()
            pair.site.start()
        pair.agree_on({"both/ours": b"new", "both/theirs": b"new"})


@test
@within(120)
def only_retained_messages_of_both_ways_have_a_tag_and_a_copied_one_means_nothing():
    with paired(mosquitto()) as pair:
        pair.agree_on({})
        reader, writer = pair.far.client("", 5), pair.site.client("")
        reader.subscribed("#")
        for topic, retain in ("t/out/a", True), ("t/both/a", False), ("t/both/a", True):
            writer.published(topic, b"old", 1, retain=retain)
        tags = [reader.expect(p.PUBLISH, timeout=60).properties for _ in range(3)]
        assert tags[:2] == [{}, {}] and [name for name, _ in tags[2]["user_property"]] == ["vibemq-bridge"], tags
        pair.retain(pair.site, {"both/a": b"new"}, 1)
        pair.agree_on({"out/a": b"old", "both/a": b"new"})
        with pair.outage():
            pair.far.client("", 5).published("far/t/both/a", b"edited", retain=True, properties=tags[2])
        pair.agree_on({"out/a": b"old", "both/a": b"edited"})


@test
@within(120)
def a_broker_that_goes_back_itself_gets_its_own_newer_value():
    with paired(mosquitto()) as pair:
        site, journal = pair.site, pair.site.dir + "/journal"
        add_journal(site)
        pair.retain(site, {"both/a": b"old"}, 1)
        pair.agree_on({"both/a": b"old"})
        site.stop()
        shutil.copytree(journal, journal + ".older")
        pair.retain(site.start(), {"both/a": b"new"}, 1)
        pair.agree_on({"both/a": b"new"})
        site.stop()
        shutil.rmtree(journal)
        shutil.move(journal + ".older", journal)
        site.start()
        pair.agree_on({"both/a": b"new"})


run()
