#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""damage.py - a single broker repairs damage to its journal or names it in its verdict, and raises no false alarm"""
import contextlib
import pathlib
import re
import shutil
import struct
import time

from lib.clock import set_clock, with_clock
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.history import await_events, events
from lib.journal import run_program
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until

BLOCK = 4096
DAY = 86400
TOPICS = {"t/%d" % i for i in range(10)}


@contextlib.contextmanager
def broker_with_messages(one):
    broker = Daemon(one.config)
    with_control(broker)
    broker.folder = pathlib.Path(broker.dir, "journal")
    broker.settings["plugins"] = [{"name": "persist", "path": str(broker.folder), "file_size": "64KiB"}]
    with broker:
        fill(broker)
        yield broker


def fill(broker):
    client = broker.client()
    for topic in TOPICS:
        client.published(topic, b"x" * 13000, 1, retain=True)
    client.disconnect()
    broker.await_idle()


def retained(broker):
    return set(re.findall(r"t/\d", vibemqctl(broker, "retained", "t/#")))


def commits(broker):
    """The file and offset of each commit that the journal needs, oldest first."""
    found = []
    for path in broker.folder.glob("*.wal"):
        with contextlib.suppress(FileNotFoundError):
            content = path.read_bytes()
            for at in range(0, len(content), BLOCK):
                magic, segment, oldest = struct.unpack_from("<3s13xQ24xQ", content, at)
                if magic == b"VMQ":
                    found.append((segment, at, oldest, path))
    return [(path, at) for segment, at, _, path in sorted(found) if segment >= max(found)[2]]


def flip(path, at):
    with open(path, "r+b") as file:
        file.seek(at + 64)
        file.write(bytes([path.read_bytes()[at + 64] ^ 4]))


def zero(path, at):
    with open(path, "r+b") as file:
        file.seek(at)
        file.write(bytes(BLOCK))


def cut(path, at):
    with open(path, "r+b") as file:
        file.truncate(at)


def remove(path, _):
    path.unlink()


def remove_all(path, _):
    for one in path.parent.glob("*.wal"):
        one.unlink()


def cause(broker):
    return ask(broker, "health")[0].get("cause")


def crash(broker):
    broker.kill()
    return broker.start()


def start_damaged(broker):
    broker.stop()
    flip(*commits(broker)[4])
    assert cause(broker.start()) == "disk_damaged"


@test
def the_verdict_names_damage_over_restarts_until_it_is_confirmed(broker):
    start_damaged(broker)
    assert any(".wal is damaged" in event["text"] for event in events(broker, kind="loss"))
    assert cause(crash(broker)) == "disk_damaged"
    assert "`vibemqctl confirm-damage`" in ask(broker, "health")[0]["remedy"]
    assert ask(broker, "confirm-damage")[0]["confirmed"] == 1
    assert cause(broker) is None and cause(crash(broker)) is None
    assert len(retained(broker)) == len(TOPICS) - 1


@test
def the_verdict_names_damage_for_a_day(broker):
    start_damaged(broker)
    path = broker.folder / "damage"
    for hours, expected in (23, "disk_damaged"), (25, None):
        broker.stop()
        path.write_text(re.sub(r"time_ms=\d+", "time_ms=%d" % ((time.time() - hours * 3600) * 1000), path.read_text()))
        assert cause(broker.start()) == expected


@test
def damage_keeps_its_age_when_the_clock_is_set(broker):
    set_clock(with_clock(broker), -4 * DAY)
    start_damaged(broker)
    for offset in -2 * DAY, 0, -6 * DAY:
        set_clock(broker, offset)
        assert cause(broker) == "disk_damaged"
        broker.stop()
        assert cause(broker.start()) == "disk_damaged"
    broker.stop()
    set_clock(broker, -5 * DAY + 3600)
    assert cause(broker.start()) is None


@test
def a_start_with_a_wrong_clock_neither_erases_nor_renews_damage(broker):
    start_damaged(with_clock(broker))
    for wrong, right, expected in (-9, 0, "disk_damaged"), (9, 0, "disk_damaged"), (-9, 2, None):
        broker.stop()
        set_clock(broker, wrong * DAY)
        assert cause(broker.start()) == ("disk_damaged" if wrong < 0 else None)
        set_clock(broker, right * DAY)
        assert cause(broker) == expected


@test
@within(180)
def a_folder_that_was_set_aside_is_named_and_the_verdict_stays(broker):
    folder = broker.folder / "aside-segments"
    folder.mkdir()
    for i in range(300):
        (folder / str(i)).write_bytes(bytes(10))
    (line,), _ = wait_until(lambda: ask(broker, "health")[1:], 60)
    assert (line["type"], line["folder"], line["size_bytes"]) == ("warning", str(folder), 3000), line
    assert line["deletable"] is False and "only copy" in line["warning"], line
    assert vibemqctl(broker, "health").split() == ["health", "healthy"]
    assert len(list(folder.iterdir())) == 300
    shutil.rmtree(folder)
    wait_until(lambda: len(ask(broker, "health")) == 1, 90)


@test
def a_damaged_list_of_damage_still_warns(broker):
    start_damaged(broker)
    broker.stop()
    (broker.folder / "damage").write_bytes(bytes(200))
    broker.start()
    assert any("list of earlier damage" in line.get("reason", "") for line in ask(broker, "health"))
    vibemqctl(broker, "confirm-damage")
    assert cause(crash(broker)) is None


@test
@within(120)
def a_lost_end_is_damage(broker):
    for end, damages in (broker.stop, (flip, zero, cut, remove, remove_all)), (broker.kill, (cut, remove)):
        for damage in damages:
            diagnose("%s, %s" % (end.__name__, damage.__name__))
            end()
            damage(*commits(broker)[-1])
            assert "changes are lost" in run_program("check", broker.folder, status=1)
            assert cause(broker.start()) == "disk_damaged"
            vibemqctl(broker, "confirm-damage")
            fill(broker)
            assert cause(crash(broker)) is None and retained(broker) == TOPICS
            fill(broker)


@test
def the_remedy_names_the_lock_file_that_an_emptied_folder_has_kept(broker):
    broker.stop()
    remove_all(*commits(broker)[-1])
    assert 'file "lock"' in ask(broker.start(), "health")[0]["remedy"]


@test
def a_start_that_fails_does_not_hide_a_lost_end(broker):
    broker.stop()
    flip(*commits(broker)[-1])
    control = broker.settings["control"]
    broker.settings["control"] = {"path": str(broker.folder / "lock")}
    assert broker.spawn().wait_exit() != 0 and broker.logged("changes are lost"), broker.log()
    broker.settings["control"] = control
    assert cause(broker.start()) == "disk_damaged"


@test
def a_torn_write_or_a_damaged_note_is_no_damage(broker):
    broker.kill()
    path, at = commits(broker)[-1]
    assert at > 0, "the first commit of a file is known to be synced"
    zero(path, at)
    assert cause(broker.start()) is None
    broker.stop()
    flip(broker.folder / "lock", -20)
    assert cause(broker.start()) is None


@test
def a_journal_that_was_restored_or_loaded_is_not_damaged(broker):
    broker.stop()
    copy = shutil.copytree(broker.folder, broker.folder.with_name("copy"))

    def restore():
        shutil.copytree(copy, broker.folder, dirs_exist_ok=True)

    def replace_with_an_earlier_release():
        restore()
        (broker.folder / "lock").write_text("123\n")

    def load():
        run_program("load", broker.folder, run_program("dump", copy))

    for replace in restore, replace_with_an_earlier_release, load:
        fill(broker.start())
        broker.stop()
        remove_all(*commits(broker)[0])
        replace()
        assert cause(broker.start()) is None and retained(broker) == TOPICS
        broker.stop()


@test
@within(400)
def damage_to_the_journal_of_a_running_broker_costs_nothing(broker):
    for damage, which in (flip, -1), (zero, 0), (cut, -1), (remove_all, 0):
        diagnose(damage.__name__)
        damage(*commits(broker)[which])
        wait_until(lambda: broker.logged("written again from memory"), 90, broker.log)
        await_events(broker, text="written again from memory")
        wait_until(lambda: re.search(r"persist_cleaned_total +[1-9]", vibemqctl(broker, "counters")), 60, broker.log)
        assert cause(broker) is None
        broker.stop()
        assert "no damage" in run_program("check", broker.folder)
        assert cause(broker.start()) is None and retained(broker) == TOPICS
        broker.await_idle()


run(given=broker_with_messages)
