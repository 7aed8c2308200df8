# SPDX-License-Identifier: Apache-2.0
"""bridge_disk.py - a bridge while the disk of its broker is full"""
import contextlib
import os
import pathlib

from lib import cluster, packet as p, tiny
from lib.dead_nodes import connect, take
from lib.disks import is_refused
from lib.paired import mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within

AHEAD = "$bridge/+/own/ahead/#"


def restart_with_journal(site):
    site.stop()
    journal = os.path.join(site.dir, "journal")
    site.settings["plugins"].append(tiny.section("journal", "journal", word=journal))
    site.start().await_bridge(retained_synced=True)
    return journal


def fill_journal(site, journal):
    open(journal + ".full", "w", encoding="utf-8").close()
    site.until(lambda: is_refused(site, "probe", retain=True))


@test
@within(120)
def retained_qos_2_that_has_waited_for_a_stalled_journal_undoes_no_later_change():
    with paired(mosquitto()) as pair:
        site, journal = pair.site, restart_with_journal(pair.site)
        with pair.outage():
            pair.retain(site, {"out/a": b"old", "out/b": b"old"}, 2)
            open(journal + ".stalled", "w", encoding="utf-8").close()
            assert is_refused(site, "probe", retain=True)
            pair.retain(site, {"out/a": b"new", "out/b": b""})
        site.until(lambda: pair.retained(pair.far) == {"out/a": b"new"})
        os.remove(journal + ".stalled")
        site.await_bridge(backlog=0)
        pair.agree_on({"out/a": b"new"})


@test
@within(120)
def retained_messages_come_in_while_the_journal_is_full_and_the_line_stays_open():
    with paired(mosquitto()) as pair:
        site, journal = pair.site, restart_with_journal(pair.site)
        pair.retain(pair.far, {"in/a": b"old", "in/b": b"old"}, 1)
        pair.agree_on({"in/a": b"old", "in/b": b"old"})
        fill_journal(site, journal)
        writer = pair.far.client("burst", 5)
        writer.socket.sendall(p.publish(5, "far/t/in/a", b"between", 1, id=1, retain=True)
                              + p.publish(5, "far/t/in/a", b"new", retain=True))
        writer.expect(p.PUBACK)
        pair.retain(pair.far, {"in/b": b"new"}, 1)
        pair.retain(pair.far, {"in/c": b"new"}, 1)
        site.until(lambda: "last_error" in site.bridge() or "in/c" in pair.retained(site))
        assert "last_error" not in site.bridge(), site.bridge()
        pair.agree_on({"in/a": b"new", "in/b": b"new", "in/c": b"new"})


@test
@within(120)
@versions(4, 5)
def what_needs_room_waits_at_the_other_broker_while_live_messages_pass(version):
    with paired(mosquitto(), version) as pair:
        site, journal = pair.site, restart_with_journal(pair.site)
        absent, here, there = connect(site, "absent"), site.client("here"), pair.far.client("there", 5)
        absent.subscribed("t/in/jobs", qos=2)
        absent.disconnect()
        here.subscribed("t/in/live")
        there.subscribed("far/t/out/live")
        fill_journal(site, journal)
        jobs = [b"%d" % i for i in range(50)]
        for job in jobs:
            there.published("far/t/in/jobs", job, 2)
        pair.retain(pair.far, {"in/a": b"old", "both/b": b"new"}, 2)
        pair.retain(pair.far, {"in/a": b"new"})
        site.until(lambda: "the disk here is full" in site.bridge().get("last_error", ""))
        for sender, topic, receiver in ((there, "far/t/in/live", here), (here, "t/out/live", there)):
            sender.publish(topic, b"live")
            receiver.expect(p.PUBLISH, payload=b"live")
        os.remove(journal + ".full")
        pair.agree_on({"in/a": b"new", "both/b": b"new"})
        assert take(connect(site, "absent"), *jobs) == jobs


@test
@within(120)
def messages_of_both_need_no_room_for_the_bridges_own_subscription():
    with paired(mosquitto()) as pair:
        site, journal = pair.site, restart_with_journal(pair.site)
        here, there = site.client("here"), pair.far.client("there", 5)
        here.subscribed("t/both/live", qos=1)
        fill_journal(site, journal)
        for qos in 1, 2, 1:
            there.published("far/t/both/live", b"not for the disk", qos)
            here.expect(p.PUBLISH, payload=b"not for the disk", qos=1)
        pair.retain(pair.far, {"both/a": b"new"}, 1)
        pair.agree_on({"both/a": b"new"})
        site.stop()
        assert b"not for the disk" not in pathlib.Path(journal).read_bytes()
        site.start()


def overtake_what_waits(pair):
    site, journal = pair.site, restart_with_journal(pair.site)
    pair.retain(pair.far, {"both/a": b"first", "both/b": b"first"}, 1)
    pair.agree_on({"both/a": b"first", "both/b": b"first"})
    fill_journal(site, journal)
    pair.retain(pair.far, {"both/a": b"old"}, 2)
    site.until(lambda: "the disk here is full" in site.bridge().get("last_error", ""))
    pair.retain(pair.far, {"both/b": b"", "in/last": b"x"}, 1)
    pair.retain(site, {"both/a": b"", "both/b": b"changed here"})
    site.until(lambda: pair.retained(pair.far) == {"both/b": b"changed here", "in/last": b"x"})
    return journal


@test
@within(120)
def what_has_waited_for_room_undoes_no_later_change_here():
    with paired(vibemqd()) as pair:
        os.remove(overtake_what_waits(pair) + ".full")
        pair.site.until(lambda: pair.site.logged("there may be room again"))
        pair.agree_on({"both/b": b"changed here", "in/last": b"x"})


@test
@within(120)
def what_has_waited_for_room_undoes_no_later_change_after_a_restart():
    with paired(vibemqd()) as pair:
        site, journal = pair.site, pathlib.Path(overtake_what_waits(pair))
        with pair.outage():
            os.remove("%s.full" % journal)
            in_memory = [b"changed here", *(note.encode() for note in cluster.all_retained(site, AHEAD))]
            site.until(lambda: all(text in journal.read_bytes() for text in in_memory))
            site.stop()
            site.start()
        pair.agree_on({"both/b": b"changed here", "in/last": b"x"})
        site.until(lambda: not cluster.all_retained(site, AHEAD))


@test
@within(120)
def with_a_clean_session_only_what_needs_room_is_dropped():
    with paired(mosquitto(), clean_session=True) as pair:
        site, journal = pair.site, restart_with_journal(pair.site)
        here = site.client("here")
        here.subscribed("t/in/live", qos=1)
        fill_journal(site, journal)
        pair.retain(pair.far, {"in/a": b"new"}, 2)
        site.await_bridge(dropped=1)
        pair.far.client("there", 5).published("far/t/in/live", b"live", 1)
        here.expect(p.PUBLISH, payload=b"live")
        os.remove(journal + ".full")
        pair.agree_on({"in/a": b"new"})


run(lambda one: contextlib.nullcontext())
