# SPDX-License-Identifier: Apache-2.0
"""bridge_retained.py - after an outage of a bridge, the retained messages of both brokers agree again"""
import contextlib
import time

from lib import acl, cluster, control
from lib.bridges import Site
from lib.cloud import Cloud
from lib.paired import add_journal, mosquitto, paired, paired_cluster, runner_of, vibemqd
from lib.tap import figure, run, test, versions, within
from lib.wait import wait_until

HERE, THERE = ("out", "both/here"), ("in", "both/there")      # where each side publishes


def notes(broker, kind):
    """The topics, without their prefix, of which the bridge has a note of this kind."""
    return {topic.split("/", 4)[4] for topic in cluster.all_retained(broker, "$bridge/+/%s/t/#" % kind)}


def each(way, payload, names=("same", "changed", "cleared")):
    return {"%s/%s" % (way, name): payload for name in names}


def changes_of(way):
    return {way + "/changed": b"new", way + "/cleared": b"", way + "/added": b"new"}


def check_changes(pair):
    expected = {}
    for broker, ways in (pair.site, HERE), (pair.far, THERE):
        for way in ways:
            pair.retain(broker, each(way, b"old"))
            expected.update(each(way, b"old"))
    pair.agree_on(expected)
    with pair.outage():
        for broker, ways in (pair.site, HERE), (pair.far, THERE):
            for way in ways:
                pair.retain(broker, changes_of(way))
                expected.update(changes_of(way))
    pair.agree_on({topic: payload for topic, payload in expected.items() if payload})


@test
@versions(4, 5)
@within(120)
def changes_with_qos_0_during_an_outage_reach_mosquitto_and_come_from_it(version):
    with paired(mosquitto(), version) as pair:
        check_changes(pair)


@test
@versions(4, 5)
@within(120)
def changes_with_qos_0_during_an_outage_reach_vibemqd_and_come_from_it(version):
    with paired(vibemqd(), version) as pair:
        check_changes(pair)


@test
@within(120)
def with_clean_sessions_the_broker_that_has_changed_a_message_wins():
    with paired(mosquitto(), clean_session=True) as pair:
        pair.retain(pair.site, {"both/a": b"old", "both/b": b"old"}, 1)
        pair.agree_on({"both/a": b"old", "both/b": b"old"})
        with pair.outage():
            pair.retain(pair.site, {"both/a": b"here"}, 1)
            pair.retain(pair.far, {"both/b": b"there"}, 1)
        pair.agree_on({"both/a": b"here", "both/b": b"there"})


@test
@within(120)
def what_is_queued_does_not_overwrite_a_later_message_with_qos_0():
    for make in (mosquitto, vibemqd):
        with paired(make()) as pair:
            with pair.outage():
                for broker, topic in (pair.site, "out/a"), (pair.far, "in/a"):
                    for n in range(100):
                        pair.retain(broker, {topic: b"%d" % n}, 1)
                    pair.retain(broker, {topic: b"last"})
            pair.agree_on({"out/a": b"last", "in/a": b"last"})


@test
@within(120)
def messages_that_cross_do_not_leave_the_brokers_swapped():
    for make in (mosquitto, vibemqd):
        with paired(make()) as pair:
            with pair.outage():
                for qos in range(3):
                    pair.retain(pair.site, {"both/%d" % qos: b"here"}, qos)
                    pair.retain(pair.far, {"both/%d" % qos: b"there"}, qos)
            pair.site.await_bridge(retained_synced=True, backlog=0)
            pair.site.until(lambda: pair.retained(pair.site) == pair.retained(pair.far))
            assert len(pair.retained(pair.site)) == 3


@test
@versions(4, 5)
@within(120)
def a_broker_that_has_lost_everything_gets_it_back(version):
    with paired(mosquitto(), version) as pair:
        mine = {"out/%d" % n: b"x" for n in range(300)}
        pair.retain(pair.site, {**mine, "both/a": b"here"}, 1)
        pair.retain(pair.far, {"both/b": b"there"}, 1)
        expected = {**mine, "both/a": b"here", "both/b": b"there"}
        pair.agree_on(expected)
        with pair.outage():
            pair.far.stop()
            pair.far.start()
        pair.agree_on(expected)


@test
@within(120)
def a_broker_that_has_kept_the_session_but_lost_a_message_gets_it_back():
    with paired(mosquitto()) as pair:
        pair.retain(pair.site, {"out/a": b"x"}, 2)
        pair.agree_on({"out/a": b"x"})
        with pair.outage():
            pair.retain(pair.far, {"out/a": b""})
        pair.agree_on({"out/a": b"x"})


@test
@versions(4, 5)
@within(120)
def this_broker_gets_everything_back_after_a_restart(version):
    with paired(mosquitto(), version) as pair:
        expected = {"in/a": b"1", "both/a": b"2"}
        pair.retain(pair.far, expected)
        pair.agree_on(expected)
        pair.site.stop()
        pair.site.start()
        pair.agree_on(expected)


@test
@versions(4, 5)
@within(120)
def after_a_restart_only_what_the_bridge_has_brought_is_cleared_here(version):
    with paired(mosquitto(), version) as pair:
        add_journal(pair.site)
        theirs = each("in", b"old", ("same", "changed", "cleared", "replaced"))
        pair.retain(pair.far, theirs, 1)
        pair.agree_on(theirs)
        mine = {"in/replaced": b"old", "in/mine": b"x"}
        with pair.outage():
            pair.retain(pair.far, {**changes_of("in"), "in/replaced": b""})
            pair.retain(pair.site, mine, 1)
            pair.site.stop()
            pair.site.start()
        pair.site.await_bridge(retained_synced=True, backlog=0)
        expected = {"in/same": b"old", "in/changed": b"new", "in/added": b"new", **mine}
        pair.site.until(lambda: pair.retained(pair.site) == expected)


@test
@within(120)
def after_a_restart_nothing_is_cleared_for_a_broker_that_has_lost_everything():
    with paired(mosquitto()) as pair:
        add_journal(pair.site)
        pair.retain(pair.far, {"in/a": b"x"}, 1)
        pair.agree_on({"in/a": b"x"})
        with pair.outage():
            for broker in pair.far, pair.site:
                broker.stop()
                broker.start()
        pair.site.await_bridge(retained_synced=True)
        pair.retain(pair.far, {"in/end": b"x"}, 1)
        pair.site.until(lambda: pair.retained(pair.site) == {"in/a": b"x", "in/end": b"x"})


class Story:
    """Each side has messages, changes some of them before an event during an outage, and others after it."""

    def __init__(self, pair):
        self.pair, self.expected = pair, {}

    def retain(self, broker, messages):
        self.pair.retain(broker, messages)
        self.expected = {topic: payload for topic, payload in {**self.expected, **messages}.items() if payload}

    def begin(self):
        names = "same", "changed", "cleared", "swapped"
        for broker, ways in (self.pair.site, HERE), (self.pair.far, THERE):
            self.retain(broker, {topic: b"old" for way in ways for when in ("before", "after")
                                 for topic in each(way + "/" + when, b"old", names)})
        self.retain(self.pair.far, {"both/there/before/dropped": b"old", "both/there/after/dropped": b"old"})

    def change(self, when, site):
        for broker, ways in (site, HERE), (self.pair.far, THERE):
            for way in ways:
                self.retain(broker, changes_of(way + "/" + when))
        # Each side also changes what has come from the other one.
        self.retain(site, {"both/there/%s/swapped" % when: b"new", "both/there/%s/dropped" % when: b""})
        self.retain(self.pair.far, {"both/here/%s/swapped" % when: b"new"})


def crash(site):
    """The journal has the last second of QoS 0 only when something else had to be written."""
    site.await_idle()
    site.client("flusher").published("elsewhere", b"x", 1, retain=True)
    site.kill()


def check_restart(far, version, end):
    with paired(far, version) as pair:
        add_journal(pair.site)
        story = Story(pair)
        story.begin()
        pair.agree_on(story.expected)
        pair.site.until(lambda: not notes(pair.site, "out"))
        with pair.outage():
            story.change("before", pair.site)
            end(pair.site)
            pair.site.start()
            story.change("after", pair.site)
        pair.agree_on(story.expected)
        pair.site.until(lambda: not notes(pair.site, "out"))
        assert notes(pair.site, "in") <= set(story.expected)


@test
@versions(4, 5)
@within(120)
def changes_with_qos_0_survive_a_stop_during_an_outage(version):
    check_restart(mosquitto(), version, Site.stop)


@test
@versions(4, 5)
@within(120)
def changes_with_qos_0_survive_a_crash_during_an_outage(version):
    check_restart(mosquitto(), version, crash)


@test
@within(120)
def changes_with_qos_0_survive_a_crash_during_an_outage_of_the_line_to_vibemqd():
    check_restart(vibemqd(), 5, crash)


@test
@within(120)
def changes_that_a_dead_line_has_swallowed_survive_a_crash():
    with paired(mosquitto()) as pair:
        add_journal(pair.site)
        old = {**each("out", b"old"), **each("both", b"old")}
        pair.retain(pair.site, old)
        pair.agree_on(old)
        pair.line.is_mute = True
        changes = {**changes_of("out"), **changes_of("both")}
        pair.retain(pair.site, changes)
        crash(pair.site)
        pair.line.close_connections()
        pair.line.is_mute = False
        pair.site.start()
        pair.agree_on({topic: payload for topic, payload in {**old, **changes}.items() if payload})


@test
@within(240)
def changes_with_qos_0_survive_when_another_node_takes_the_bridge_over_during_an_outage():
    with paired_cluster() as (pair, others):
        runner, line, far = pair.site, pair.line, pair.far
        story = Story(pair)

        def have_it(*brokers):
            return all(pair.retained(broker) == story.expected for broker in brokers)

        def are_equal():
            return all(cluster.all_retained(node, filter) == cluster.all_retained(runner, filter)
                       for node in others for filter in ("t/#", "$bridge/#"))

        story.begin()
        wait_until(lambda: have_it(far, runner, *others) and not notes(runner, "out"), 60, runner.log)
        line.cut()
        runner_of([runner], state="waiting")
        story.change("before", runner)
        wait_until(are_equal, 60)
        runner.kill()
        story.change("after", others[0])
        runner = runner_of(others, state="waiting")
        wait_until(are_equal, 60)
        line.mend()
        runner.reload()
        wait_until(lambda: have_it(far, *others) and not notes(runner, "out"), 60, runner.log)


@test
@within(120)
def a_broker_that_starts_empty_during_an_outage_clears_nothing():
    with paired(mosquitto()) as pair:
        pair.retain(pair.site, {"out/a": b"x", "both/a": b"x"})
        pair.retain(pair.far, {"in/b": b"x", "both/b": b"x"})
        both = {"both/a": b"x", "in/b": b"x", "both/b": b"x"}
        pair.agree_on({"out/a": b"x", **both})
        with pair.outage():
            pair.site.kill()
            pair.site.start()
        pair.site.await_bridge(retained_synced=True)
        pair.retain(pair.site, {"out/end": b"x"}, 1)
        pair.site.until(lambda: pair.retained(pair.site) == {"out/end": b"x", **both})
        pair.site.until(lambda: pair.retained(pair.far) == {"out/end": b"x", "out/a": b"x", **both})


@test
@within(120)
def what_the_other_broker_has_lost_and_got_back_does_not_look_cleared_after_a_crash():
    with paired(vibemqd()) as pair:     # it does not list what the bridge has published
        add_journal(pair.site)
        pair.retain(pair.far, {"both/a": b"x"})
        pair.agree_on({"both/a": b"x"})
        with pair.outage():
            pair.far.stop()
            pair.far.start()
        pair.agree_on({"both/a": b"x"})
        with pair.outage():
            crash(pair.site)
            pair.site.start()
        pair.site.await_bridge(retained_synced=True)
        pair.retain(pair.far, {"both/end": b"x"}, 1)
        pair.agree_on({"both/a": b"x", "both/end": b"x"})


@test
@within(120)
def a_clearing_that_has_passed_is_not_repeated_after_a_restart():
    with paired(mosquitto()) as pair:
        add_journal(pair.site)
        pair.retain(pair.far, {"both/a": b"old", "both/b": b"old"})
        pair.agree_on({"both/a": b"old", "both/b": b"old"})
        pair.retain(pair.site, {"both/a": b""})
        pair.retain(pair.far, {"both/b": b""})
        pair.agree_on({})
        pair.site.until(lambda: "both/a" not in notes(pair.site, "out"))
        with pair.outage():
            pair.retain(pair.far, {"both/a": b"new", "both/b": b"new"})
            pair.site.stop()
            pair.site.start()
        pair.agree_on({"both/a": b"new", "both/b": b"new"})


@test
@within(120)
def a_bridge_with_other_topics_does_not_get_the_notes_of_the_old_one():
    with paired(mosquitto()) as pair:
        pair.site.client("owner").published("$bridge/mine", b"x", 1, retain=True)
        with pair.outage():
            pair.retain(pair.site, {"out/a": b""})
            assert notes(pair.site, "out") == {"out/a"}
            pair.site.remote["topics"] = [{"out": "t/out/#", "prefix": "other/"}]
            pair.site.reload()
            pair.site.until(lambda: not notes(pair.site, "out"))
            lasting = {"$bridge/mine"}
            assert set(cluster.all_retained(pair.site, "$bridge/#")) == lasting | {"$bridge/filters/far"}
        pair.site.until(lambda: set(cluster.all_retained(pair.site, "$bridge/#")) == lasting)


def count_writes(site):
    return [control.ask(site, "counters", counter="vibemq_persist_%s_total" % name)[0]["value"]
            for name in ("commits", "written_bytes")]


@test
@within(120)
def ten_retained_messages_in_a_second_cause_one_write():
    with paired(mosquitto()) as pair:
        add_journal(pair.site)
        pair.site.await_bridge(retained_synced=True)
        writer = pair.site.client("writer")
        started, before = time.monotonic(), count_writes(pair.site)
        for n in range(50):
            writer.published("t/both/%d" % n, b"21.5", retain=True)
            time.sleep(0.1)
        pair.site.until(lambda: not notes(pair.site, "out"))
        after, seconds = count_writes(pair.site), time.monotonic() - started
        commits, size = after[0] - before[0], after[1] - before[1]
        figure("%d commits with %d bytes in %.1f s" % (commits, size, seconds))
        assert commits <= seconds + 3 and size <= 8192 * (seconds + 1)


@test
@within(120)
def subscribers_get_no_message_twice_that_was_queued_or_is_unchanged():
    with paired(mosquitto()) as pair:
        here, there = pair.site.client("reader"), pair.far.client("reader", 5)
        here.subscribed("t/in/#")
        there.subscribed("far/t/out/#")
        pair.retain(pair.far, {"in/same": b"1"}, 2)
        here.expect_publish("t/in/same", b"1")
        with pair.outage():
            pair.retain(pair.far, {"in/queued": b"2"}, 2)
            pair.retain(pair.site, {"out/queued": b"3"}, 2)
        pair.agree_on({"in/same": b"1", "in/queued": b"2", "out/queued": b"3"})
        pair.retain(pair.far, {"in/same": b"1"}, 1)     # but a message that is published again is a new one
        pair.retain(pair.site, {"out/end": b"4"}, 1)
        for reader, topic, payload in ((here, "t/in/queued", b"2"), (here, "t/in/same", b"1"),
                                       (there, "far/t/out/queued", b"3"), (there, "far/t/out/end", b"4")):
            reader.expect_publish(topic, payload)


@test
@within(120)
def what_this_broker_cannot_store_is_not_cleared_at_the_other_one():
    with paired(mosquitto(), settings={"limits": {"retained_available": False}}) as pair:
        reader = pair.site.client("reader")
        reader.subscribed("t/both/a")
        pair.retain(pair.far, {"both/a": b"x"}, 1)
        reader.expect_publish("t/both/a", b"x")
        with pair.outage():
            pass
        pair.site.await_bridge(retained_synced=True)
        pair.site.client("writer").published("t/out/end", b"", 1)
        pair.site.await_bridge(backlog=0)
        assert pair.retained(pair.far) == {"both/a": b"x"}


@test
@within(120)
def a_reload_with_other_options_does_not_forget_which_broker_has_changed():
    with paired(mosquitto()) as pair:
        pair.retain(pair.site, {"both/a": b"old", "both/b": b"old"})
        pair.agree_on({"both/a": b"old", "both/b": b"old"})
        with pair.outage():
            pair.retain(pair.site, {"both/a": b"new", "both/b": b""})
            pair.site.remote["keep_alive"] = "30s"
            pair.site.reload()
        pair.agree_on({"both/a": b"new"})


@test
@within(120)
def the_message_of_a_client_that_has_lost_its_right_is_not_sent_again():
    with paired(mosquitto()) as pair:
        pair.site.stop()
        pair.site.settings["plugins"].insert(0, acl.plugin(pair.site))
        pair.site.start().await_bridge()
        pair.retain(pair.site, {"out/kept": b"x", "out/lost": b"x"}, 1)
        pair.agree_on({"out/kept": b"x", "out/lost": b"x"})
        with pair.outage():
            acl.allow(pair.site, "t/out/kept")
            pair.far.stop()
            pair.far.start()
        pair.agree_on({"out/kept": b"x"})


@test
@within(120)
def what_has_come_in_does_not_go_out_under_another_name():
    cloud = Cloud({"maximum_qos": 1})
    with cloud, Site(cloud.port, {"out": "#", "prefix": "sites/1/"},
                     {"in": "#", "prefix": "commands/1/", "local_prefix": "cloud/"}, clean_session=True) as site:
        site.await_bridge(retained_synced=True)
        cloud.publish("commands/1/door", b"open", 1, id=1, retain=True)
        site.until(lambda: cloud.acks)
        cloud.connects.clear()      # so it has no session
        cloud.close_connections()
        site.until(lambda: cloud.connects)
        site.await_bridge(retained_synced=True)
        site.client("writer").published("end", b"", 1)
        site.until(lambda: cloud.messages)
        assert [message.topic for message in cloud.messages] == ["sites/1/end"]


@test
@within(120)
def a_queued_message_with_qos_2_does_not_replace_a_later_one_with_qos_1():
    with paired(mosquitto()) as pair:
        with pair.outage():
            pair.retain(pair.site, {"out/a": b"old"}, 2)
            pair.retain(pair.site, {"out/a": b"new"}, 1)
        pair.agree_on({"out/a": b"new"})


@test
@within(120)
def a_clearing_with_qos_0_behind_queued_messages_is_found():
    with paired(mosquitto()) as pair:
        pair.agree_on({})
        with pair.outage():
            for payload, qos in (b"", 1), (b"x", 1), (b"", 0):
                pair.retain(pair.site, dict.fromkeys(HERE, payload), qos)
                pair.retain(pair.far, dict.fromkeys(THERE, payload), qos)
        pair.agree_on({})


@test
@within(120)
def a_queued_clearing_there_wins_over_a_queued_message_here():
    with paired(vibemqd()) as pair:     # it does not list what the bridge has published
        pair.agree_on({})
        with pair.outage():
            pair.retain(pair.site, {**{"out/%d" % n: b"" for n in range(200)}, "both/a": b"x"}, 1)
            pair.retain(pair.far, {"both/a": b""}, 1)
        pair.agree_on({})


run(lambda one: contextlib.nullcontext())
