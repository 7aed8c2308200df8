#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""small_machine.py - the journal on an SD card, on a small or full disk, and in the folder of the service

It needs root, to mount file systems that nobody else sees.
"""
import contextlib
import os
import pathlib
import re
import subprocess
import time

from lib.cluster import all_retained
from lib.control import ask, with_control
from lib.daemon import Daemon, share_plugin
from lib.disks import fill, mounted
from lib.packet import PUBACK, Will
from lib.tap import reason_codes, run, test, versions, within
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


@contextlib.contextmanager
def broker_on_disk(one):
    """It is not started yet, and its journal has the default sizes."""
    broker = Daemon(one.config)
    broker.folder = os.path.join(broker.dir, "journal")
    broker.settings["plugins"] = [{"name": "persist", "path": broker.folder}]
    broker.settings["limits"] = {"max_packet_size": "8MiB"}
    try:
        yield broker
        broker.stop()
    finally:
        broker.close()


def make_holes(disk):
    """Files with holes behave like those of a file system that copies on write."""
    for path in disk.glob("*.wal"):
        content = path.read_bytes()
        os.truncate(path, len(content.rstrip(b"\0")))
        os.truncate(path, len(content))


def contents(folder):
    parts = []
    for path in pathlib.Path(folder).glob("*.wal"):
        with contextlib.suppress(FileNotFoundError):
            parts.append(path.read_bytes())
    return b"".join(parts)


def count_commits(folder):
    data = contents(folder)
    return sum(data.startswith(b"VMQ1", at) for at in range(0, len(data), 4096))


def send_picture(camera):
    """Returns the reason of the acknowledgement."""
    return camera.expect(PUBACK, id=camera.publish("large", bytes(4 << 20), 1, retain=True)).reason


def crash(broker):
    broker.kill()
    broker.start()


@test
def retained_messages_with_qos_0_share_a_block_each_second(broker):
    sensor = broker.start().client("sensor", **SESSION)
    sensor.subscribed("#")
    before, began = count_commits(broker.folder), time.monotonic()
    for i in range(50):     # each in a turn of its own
        sensor.publish("t/%d" % i, b"value %d." % i, retain=True, properties={"message_expiry_interval": 1000})
        sensor.taken("t/%d" % i, b"value %d." % i)
        sensor.pinged()
        time.sleep(0.02)
    wait_until(lambda: b"value 49." in contents(broker.folder), 10, "the last message on the disk")
    assert count_commits(broker.folder) - before <= time.monotonic() - began + 1
    assert len(contents(broker.folder)) <= 4 << 20


def get_written(broker):
    return ask(broker, "counters", counter="vibemq_persist_written_bytes_total")[0]["value"]


def use_up_the_budget(broker, *topics):
    """Afterwards a topic that changes often causes no write for a minute. Returns a client."""
    sensor = with_control(broker).start().client("sensor")
    sensor.published("nothing", b"", 1, retain=True)    # so that the start is written
    for topic in topics:
        sensor.publish(topic, b"first", retain=True)
    sensor.publish("large", bytes(300000), retain=True)
    wait_until(lambda: get_written(broker) >= 300000, 10, "the large message on the disk")
    return sensor


@test
def of_a_topic_that_changes_often_only_the_last_message_is_written(broker):
    sensor, last = use_up_the_budget(broker, "t/0", "t/1", "t/2"), {}
    before = get_written(broker)
    for i in range(300):
        topic = "t/%d" % (i % 3)
        last[topic] = b"%2000d" % i
        properties = {"message_expiry_interval": 1000 + i} if i % 2 else {}
        sensor.publish(topic, last[topic], retain=True, properties=properties)
        if i % 7 == 0:
            sensor.pinged()
    sensor.publish("t/2", b"", retain=True)
    sensor.pinged()
    sensor.published("nobody/keeps/this", b"", 1)
    assert get_written(broker) - before <= 8192, get_written(broker) - before    # of 600 KB
    crash(broker)
    assert all_retained(broker, "t/#") == {"t/0": last["t/0"], "t/1": last["t/1"]}


@test
def a_new_journal_gets_the_room_in_which_many_changing_topics_can_wait(broker):
    topics = ["t/%d" % i for i in range(20)]
    with mounted(broker, broker.folder, "64m"):
        began = time.monotonic()
        sensor = use_up_the_budget(broker, *topics)
        before = get_written(broker)
        for i in range(10):
            for topic in topics:
                sensor.publish(topic, b"%10000d" % i, retain=True)
            sensor.pinged()
            broker.await_idle()
        sensor.published("nobody/keeps/this", b"", 1)
        written = get_written(broker) - before
        n_commits = 1 + max(0, time.monotonic() - began - 59)   # then one can be due each second
        assert written <= n_commits * 210000, written           # of 2 MB
        crash(broker)
        assert all_retained(broker, "t/#") == dict.fromkeys(topics, b"%10000d" % 9)
        broker.stop()


@test
def messages_that_wait_are_written_before_a_new_topic_and_at_a_stop(broker):
    sensor = use_up_the_budget(broker)
    sensor.publish("large", b"the second", retain=True)
    sensor.publish("new", b"a new topic", retain=True)
    wait_until(lambda: b"a new topic" in contents(broker.folder), 10, "the new topic on the disk")
    assert b"the second" in contents(broker.folder)
    sensor.publish("new", bytes(300000), retain=True)
    sensor.published("nobody/keeps/this", b"", 1)
    sensor.published("new", b"the third", retain=True)
    broker.stop()
    assert all_retained(broker.start(), "#") == {"large": b"the second", "new": b"the third"}


@test
def the_last_of_a_few_small_changes_is_written_without_being_asked_for(broker):
    sensor = broker.start().client("sensor")
    for i in range(3):
        sensor.publish("t", b"value %d." % i, retain=True)
        wait_until(lambda i=i: b"value %d." % i in contents(broker.folder), 10, "the message on the disk")


@test
@versions(4, 5)
def a_clean_client_without_a_will_writes_nothing_by_coming_and_going(broker, version):
    sensor = use_up_the_budget(broker)
    before = count_commits(broker.folder)
    for i in range(50):
        client = broker.client("" if i % 2 else "loop", version)
        client.published("large", b"%700d" % i, retain=True)
        client.disconnect()
    sensor.published("done", b"1", 1, retain=True)
    assert count_commits(broker.folder) - before == 1
    crash(broker)
    assert all_retained(broker, "large") == {"large": b"%700d" % 49}


@test
def an_acknowledgement_makes_earlier_messages_with_qos_0_safe(broker):
    sensor = broker.start().client("sensor")
    sensor.publish("a", b"1", retain=True)
    sensor.pinged()
    sensor.published("nobody/keeps/this", b"", 1)
    crash(broker)
    assert all_retained(broker, "#") == {"a": b"1"}


@test
def a_broker_that_is_stopped_writes_its_messages_with_qos_0(broker):
    broker.start().client("sensor").published("a", b"1", retain=True)
    broker.stop()
    assert all_retained(broker.start(), "#") == {"a": b"1"}


@test
def a_full_disk_delivers_retained_messages_with_qos_0_and_writes_them_later(broker):
    with mounted(broker, broker.folder, "40m") as disk:
        lamp = broker.start().client("lamp", **SESSION)
        lamp.subscribed("lamp")
        lamp.disconnect()
        fill(disk)
        camera = broker.client("camera")
        sent = {"picture/%d" % i: b"<picture %d>" % i * 2 + bytes(20000) for i in range(200)}
        for topic, payload in sent.items():
            camera.published(topic, payload, retain=True)
        lamp = broker.client("lamp", session_present=1, **SESSION)
        camera.publish("lamp", b"on", retain=True)
        lamp.taken("lamp", b"on")
        assert broker.logged("are only in memory until the disk"), broker.log()
        assert all_retained(broker, "picture/+") == sent

        def has_all():
            return len(set(re.findall(rb"<picture \d+>", contents(disk)))) == len(sent)

        (disk / "other").unlink()
        wait_until(has_all, 30, broker.log)
        broker.stop()
        assert all_retained(broker.start(), "picture/+") == sent


@test
def messages_that_wait_count_on_no_room_that_another_program_can_take(broker):
    with mounted(broker, broker.folder, "64m") as disk:
        sensor = use_up_the_budget(broker, "t")
        for i in range(380):
            sensor.publish("t", b"%10000d" % i, retain=True)
            sensor.pinged()
        sensor.published("t", b"last", retain=True)
        fill(disk)
        sensor.published("small", b"x", 1, retain=True)
        crash(broker)
        assert all_retained(broker, "t") == {"t": b"last"}
        broker.stop()


@test
def a_broker_starts_on_a_disk_that_messages_with_qos_0_have_filled(broker):
    with mounted(broker, broker.folder, "4m") as disk:
        camera = broker.start().client("camera")
        camera.published("kept", b"1", 1, retain=True)
        fill(disk)
        for i in range(300):
            camera.published("picture/%d" % i, bytes(20000), retain=True)
        crash(broker)
        assert all_retained(broker, "kept") == {"kept": b"1"}


@test
def a_large_message_with_qos_0_waits_for_room_and_holds_up_nothing(broker):
    with mounted(broker, broker.folder, "40m") as disk:
        camera = with_control(broker).start().client("camera")
        fill(disk)
        picture = bytes(4 << 20) + b"<end>"
        camera.published("large", picture, retain=True)
        broker.client("lamp", **SESSION).subscribed("lamp", qos=1)
        assert camera.published("lamp", b"on", 1).reason == 0
        assert [line["value"] for line in ask(broker, "counters", counter="*journal_deferred_total")] == [1]
        (disk / "other").unlink()
        wait_until(lambda: b"<end>" in contents(disk), 30, broker.log)
        broker.stop()
        assert all_retained(broker.start(), "#") == {"large": picture}


@test
@reason_codes
def a_large_message_with_qos_1_is_refused_if_it_does_not_fit(broker):
    with mounted(broker, broker.folder, "40m") as disk:
        camera = broker.start().client("camera")
        fill(disk)
        assert send_picture(camera) == 0x97
        old = broker.client("old", version=4)
        old.publish("large", bytes(4 << 20), 1, retain=True)
        old.expect_closed()
        broker.client("lamp", **SESSION).subscribed("lamp", qos=1)
        assert camera.published("lamp", b"on", 1).reason == 0
        (disk / "other").unlink()
        wait_until(lambda: send_picture(camera) == 0x10, 10, broker.log)


@test
@reason_codes
def a_burst_on_a_disk_that_has_just_been_filled_gets_all_its_answers(broker):
    with mounted(broker, broker.folder, "40m") as disk:
        camera = broker.start().client("camera")
        fill(disk)
        ids = {"picture/%d" % i: camera.publish("picture/%d" % i, bytes(900000), 1, retain=True) for i in range(8)}
        kept = {topic for topic, id in ids.items() if camera.expect(PUBACK, id=id).reason != 0x97}
        crash(broker)
        assert set(all_retained(broker, "#")) == kept


def check_qos_2_on_a_filled_disk(broker, n_retained, size):
    with mounted(broker, broker.folder, "12m") as disk:
        reader = broker.start().client("reader", **SESSION)
        reader.subscribed("once", qos=2)
        writer = broker.client("writer", **SESSION)
        for n in range(n_retained):
            writer.published("state/%d" % n, bytes(size), 1, retain=True)
        broker.await_idle()
        fill(disk)
        for n in range(600):        # several times what the files have room for
            payload = b"%10000d" % n
            writer.published("once", payload, 2)
            reader.taken("once", payload, qos=2)
            if n % 5 == 0:
                broker.await_idle()


@test
@within(120)
def qos_2_reaches_a_persistent_session_on_a_disk_that_another_program_has_filled(broker):
    check_qos_2_on_a_filled_disk(broker, 0, 0)


@test
@within(120)
def compaction_on_a_filled_disk_does_not_make_retained_messages_count_more(broker):
    check_qos_2_on_a_filled_disk(broker, 30, 10000)


@test
@reason_codes
def a_broker_starts_and_serves_where_not_even_overwriting_finds_space(broker):
    with mounted(broker, broker.folder, "8m") as disk:
        broker.start().client("camera", **SESSION).published("kept", b"1", 1, retain=True)
        broker.kill()
        make_holes(disk)
        fill(disk)
        for end in (broker.kill, broker.stop):
            broker.start()
            wait_until(lambda: broker.logged("nothing is acknowledged that has to be kept"), 30, broker.log)
            assert all_retained(broker, "#") == {"kept": b"1"}
            reader, writer = broker.client("reader"), broker.client("writer")
            reader.subscribed("live", qos=1)
            writer.published("live", b"x", 1)
            reader.taken("live", b"x", qos=1)
            broker.client("camera", session_present=1, will=Will("live", b"gone", 1), **SESSION).drop()
            reader.taken("live", b"gone", qos=1)
            end()
        camera = broker.start().client("writer")
        (disk / "other").unlink()
        wait_until(lambda: camera.expect(PUBACK, id=camera.publish("new", b"2", 1, retain=True)).reason != 0x97, 30,
                   broker.log)
        crash(broker)
        assert all_retained(broker, "#") == {"kept": b"1", "new": b"2"}


@test
@reason_codes
def a_disk_that_copies_on_write_stays_full_although_some_commits_succeed(broker):
    def is_refused():
        return camera.expect(PUBACK, id=camera.publish("new", b"<new>", 1, retain=True)).reason == 0x97

    with mounted(broker, broker.folder, "12m") as disk:
        broker.start().client("lamp", **SESSION).disconnect()
        camera = broker.client("camera")
        camera.published("kept", b"1", 1, retain=True)
        broker.await_idle()
        make_holes(disk)
        fill(disk)
        assert is_refused()
        os.truncate(disk / "other", (disk / "other").stat().st_size - 200000)
        wait_until(lambda: b"<new>" in contents(disk), 30, broker.log)
        broker.client("lamp", session_present=1, **SESSION).disconnect()
        broker.await_idle()
        assert is_refused() and not broker.logged("enough space again"), broker.log()
        (disk / "other").unlink()
        wait_until(lambda: not is_refused(), 30, broker.log)


@test
def a_file_system_without_a_size_is_not_full(broker):
    with mounted(broker, broker.folder, "0"):
        assert broker.start().client().published("a", b"1", 1, retain=True).reason in (0, 0x10)
        assert not broker.logged("full"), broker.log()


@test
def the_path_of_a_new_folder_may_end_with_a_slash(broker):
    broker.settings["plugins"][0]["path"] += "//"
    broker.start()
    assert count_commits(broker.folder) > 0


@test
def root_can_check_a_journal_in_the_folder_of_the_service(broker):
    def check(**options):
        broker.settings["plugins"] = [{"name": "persist", **options}]
        return broker.spawn(["--check-config", "--user", "nobody"]).wait_exit()

    broker.plugin_dir = share_plugin("persist", broker.dir)
    with mounted(broker, "/var/lib", "1m") as lib:
        assert check() == 0, broker.log()       # the service has never been started
        (lib / "private").mkdir(0o700)
        (lib / "private/vibemq").mkdir()
        (lib / "vibemq").symlink_to("private/vibemq")
        assert check() == 0 and check(path="/var/lib/vibemq/journal") == 0, broker.log()
        assert check(path="/var/lib/other") == 78 and broker.logged("cannot write into /var/lib"), broker.log()


@test
def the_error_about_a_read_only_folder_names_the_setting_of_systemd(broker):
    with mounted(broker, broker.folder, "1m") as disk:
        subprocess.run(["nsenter", "--mount", "--target", disk.parts[2], "mount", "-o", "remount,ro", broker.folder],
                       check=True)
        for path in broker.folder, broker.folder + "/new":
            broker.settings["plugins"][0]["path"] = path
            assert broker.spawn().wait_exit() == 78 and broker.logged("cannot write into .*ReadWritePaths=")
            assert not broker.logged("chown|chmod")


run(given=broker_on_disk)
