#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""backup.py - vibemqctl backup and restore with one broker: the file, its checks, and the kinds of restore"""
import base64
import contextlib
import http.client
import os
import pty
import resource
import stat
import struct
import subprocess
import time

from lib import backups, packet as p
from lib.accounts import LET_IN, add, change, try_login, users
from lib.backlogs import backend, drain
from lib.backups import END_BYTES, FIRMWARE, SHARED, START, entries, entry, persistent, read, sealed, summary, write
from lib.cluster import all_retained
from lib.control import Operator, ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon, is_sanitized
from lib.exports import flood
from lib.shelves import counter, with_shelf
from lib.tap import PATIENCE, config, run, skip, test, within
from lib.wait import wait_until


def new_broker(**settings):
    return with_control(Daemon(settings))


def saved(broker):
    path = os.path.join(broker.dir, "backup")
    vibemqctl(broker, "backup", path)
    return path


def queue(broker, client_id, *payloads, topic="a"):
    client = persistent(broker, client_id)
    client.subscribed(topic, qos=1)
    client.disconnect()
    publisher = broker.client("")
    for payload in payloads:
        publisher.published(topic, payload, 1)
    publisher.disconnect()
    wait_until(lambda: backups.session(broker, client_id)["queued"] == len(payloads))


def retain(broker, **payloads):
    publisher = broker.client("")
    for topic, payload in payloads.items():
        publisher.published(topic, payload, 1, retain=True)


def is_empty(broker):
    return ask(broker, "status")[0]["retained"] == 0 and ask(broker, "clients") == []


def no_part_is_left(folder):
    return not [name for name in os.listdir(folder) if ".part-" in name]


@test
@within(90)
@config(limits=backups.LIMITS)
def a_restored_broker_has_everything_also_after_a_crash(broker):
    backups.fill([broker])
    path = os.path.join(broker.dir, "backup")
    line = summary(broker, "backup", path)
    assert line.items() >= backups.COUNTS.items() and line["size_bytes"] == os.path.getsize(path)
    assert stat.S_IMODE(os.stat(path).st_mode) == 0o600
    assert summary(broker, "-s", "/nowhere", "restore", path, "--check") == line
    other = new_broker(workers=3, limits=dict(backups.LIMITS, max_queued_messages=2))
    other.settings["plugins"] = [{"name": "persist", "path": os.path.join(other.dir, "journal")}]
    with other:
        assert summary(other, "restore", path) == dict(line, type="restored")
        other.kill()
        other.settings["limits"] = backups.LIMITS
        backups.check([other.start()])


@test
@config(limits={"max_inflight": 1})
def a_long_queue_is_saved_as_it_was_while_its_client_reads_on(broker):
    payloads = [b"%03d" % i * 10000 for i in range(60)]
    queue(broker, "reader", *payloads)
    with start_vibemqctl(broker, "backup", "-", stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        content = process.stdout.buffer.read(10000)     # and then it has to wait
        client = persistent(broker, "reader", 1)
        for payload in payloads:
            client.taken("a", payload)
        content += process.stdout.buffer.read()
        assert "Saved" in process.stderr.read() and process.wait() == 0
    with new_broker() as other, start_vibemqctl(other, "restore", "-", stdin=subprocess.PIPE,
                                                stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        process.stdin.buffer.write(content)
        assert "has no journal" in process.communicate(timeout=20 * PATIENCE)[1] and process.returncode == 0
        assert [one.payload for one in backups.take_all(persistent(other, "reader", 1), 60)] == payloads


@test
@config(limits={"max_name_size": 60000})
def thousands_of_subscriptions_and_an_identifier_of_60_kb_come_back(broker):
    name, filters = "x" * 60000, {"f/%d/%s" % (i, "y" * 40) for i in range(2000)}
    persistent(broker, name).subscribed(*filters)
    with new_broker(limits=broker.settings["limits"]) as other:
        assert summary(other, "restore", saved(broker))["subscriptions"] == 2000
        client = persistent(other, name, 1)
        client.unsubscribed(*filters)       # each reason says that the subscription has existed


@test
def a_damaged_cut_or_later_file_changes_nothing(broker):
    retain(broker, first=b"1")
    queue(broker, "c", b"the last message")
    good = read(saved(broker))
    body, times = good[:-END_BYTES - 21], good[-END_BYTES - 21:-END_BYTES]
    flipped = good.replace(b"the last", b"the lost")
    bad = [(b"", "is empty"), (b"listeners: []\n" * 9, "not a backup"), (flipped, "checksum is wrong"),
           (good + b"\n", "appended"), (good.replace(b"\n", b"\r\n"), "not a backup"),
           (good[:14] + struct.pack(">I", 3) + good[18:], "format 3 of a later version"),
           (sealed(body + entry(99, b"") + times), "unknown kind"),
           (sealed(body + entry(3, b"\x7f") + times), "records are those of a later version"),
           (sealed(body + entry(3, b"\x02\x01") + times), "does not begin"),
           (sealed(body + b"\x03\xff\xff\xff\xff" + times), "size is wrong"),
           (sealed(body + body[len(START):] + times), "wrong place"),
           (sealed(body.replace(b"first", b"fir#t") + times), "topic is not valid"),
           (sealed(body), "when it was taken")]
    bad += [(good[:size], "cut off") for size in (5, 17, 60, len(body), len(good) - END_BYTES, len(good) - 1)]
    with new_broker() as other:
        for content, why in bad:
            error = vibemqctl(other, "restore", write(other.dir, "bad", content), status=1)
            assert "nothing was restored" in error and why in error, (why, error)
        assert "cannot open" in vibemqctl(other, "restore", other.dir + "/none", status=1)
        assert "neither a file" in vibemqctl(other, "restore", other.dir, status=1)
        assert is_empty(other)


@test
@config(workers=3)
def a_message_for_many_clients_is_saved_once_and_restored_once(broker):
    names = backups.roll_out([broker], 20)
    device = persistent(broker, names[0], 1)
    in_flight = [device.expect(p.PUBLISH) for _ in range(5)]
    path = saved(broker)
    assert read(path).count(FIRMWARE) == 1
    with with_shelf(new_broker(workers=2)) as other:
        assert summary(other, "restore", path)["queued"] == 100
        assert backups.count_firmware(other) == 1
        other.kill()
        n_words = sum(read(file).count(b"firmware") for file in other.folder.glob("*.wal"))    # frames cut the payload
        assert 0 < n_words <= 2 * FIRMWARE.count(b"firmware")       # once for each worker
        assert backups.count_firmware(other.start()) == 1
        backups.check_rollout(other, names[1:])
        again = backups.take_all(persistent(other, names[0], 1), 5)
        assert {one.id: (one.payload, one.dup) for one in again} == {one.id: (one.payload, 1) for one in in_flight}


@test
@config(workers=1)
def each_client_comes_back_alone_with_its_shared_messages(broker):
    names = backups.roll_out([broker], 3)
    path = saved(broker)
    with new_broker() as other:
        vibemqctl(other, "restore", path, "--only", "retained")
        assert is_empty(other) and backups.count_firmware(other) == 0
        for name in names:
            line = summary(other, "restore", path, "--client", name)
            assert (line["sessions"], line["queued"]) == (1, 5)
            backups.check_rollout(other, [name])


@test
def a_merge_queues_a_shared_message_again_also_for_a_restart(broker):
    names = backups.roll_out([broker], 3)
    with with_shelf(new_broker()) as other:
        vibemqctl(other, "restore", saved(broker))
        vibemqctl(other, "restore", saved(broker), "--merge")
        other.kill()
        found = backups.take_all(persistent(other.start(), names[1], 1), 10)
        assert [one.payload for one in found if one.qos == 1] == [FIRMWARE, b""] * 2
        assert [one.payload for one in found if one.qos == 2] == [b"reboot", b"reboot", b"device1"] * 2


@test
def messages_that_differ_in_more_than_their_payload_are_not_taken_for_one(broker):
    """Each pair of clients has one message, so that the repetition of a content cannot tell them apart."""
    kinds = [{}, {"topic": "b"}, {"qos": 2}, {"properties": {"content_type": "a"}},
             {"properties": {"message_expiry_interval": 1000}}, {"properties": {"message_expiry_interval": 9000}}]
    for i, kind in enumerate(kinds):
        pair = [persistent(broker, "c%d%s" % (i, twin)) for twin in "ab"]
        for client in pair:
            client.subscribed("#", qos=2)
        broker.client("").published(kind.get("topic", "a"), b"same", kind.get("qos", 1),
                                    properties=kind.get("properties", {}))
        for client in pair:
            client.expect(p.PUBLISH)
            client.unsubscribed("#")
    assert [kind for kind, _ in entries(read(saved(broker)))].count(SHARED) == len(kinds)


@test
def a_node_names_its_format_and_sends_a_shared_message_once(broker):
    backups.roll_out([broker], 3)
    with contextlib.closing(Operator(broker)) as watcher:
        watcher.send("backup-watch")
        assert watcher.line()["format"] == 2
        data = b"".join(base64.b64decode(line["data"]) for line in ask(broker, "backup-read", what="sessions-2"))
        assert data.count(FIRMWARE) == 1
        assert SHARED in dict(entries(START + data + bytes(END_BYTES)))


@test
@within(180)
@config(workers=1, limits={"max_queued_messages": 0, "max_queued_bytes": "1GiB"})
def shared_messages_beyond_the_size_of_the_table_are_saved_as_copies(broker):
    n = backups.MAX_SHARED + 100
    for name in "a1", "a2", "b1", "b2", "b3":
        queue(broker, name, topic=name[0])
    flood(broker.client("", timeout=60), "a", (b"%d" % i for i in range(n)))
    broker.client("").published("b", FIRMWARE, 1)
    wait_until(lambda: backups.session(broker, "b3")["queued"] == 1)
    content = read(saved(broker))
    assert content.count(b"\x0612345") == 1 and content.count(FIRMWARE) == 2
    with new_broker(limits=broker.settings["limits"]) as other:
        assert summary(other, "restore", saved(broker))["queued"] == 2 * n + 3
        assert drain(backend(other, "a2", 1000, (), session_present=1), n - 1) == list(range(n))
        persistent(other, "b3", 1).taken("b", FIRMWARE)


@test
@config(workers=1)
def a_damaged_or_dangling_reference_changes_nothing(broker):
    for name in "c1", "c2":
        queue(broker, name)
    broker.client("").published("a", b"for both", 1)
    wait_until(lambda: backups.session(broker, "c2")["queued"] == 1)
    shared, first, second, times = entries(read(saved(broker)))
    digest, unit = shared[1][:16], shared[1][16:]
    others = [(SHARED, b"%16d" % i + unit) for i in range(backups.MAX_SHARED)]
    short = first[1].replace(b"\x14\0\x16\x11" + digest, b"\x13\0\x16\x10" + digest[1:])

    def forge(*some):
        return write(broker.dir, "forged", sealed(START + b"".join(entry(*one) for one in (*some, times))))
    with new_broker() as other:
        for some, why in [([first, second], "byte 18 cannot be used: it refers to a shared message that is missing"),
                          ([first, shared, second], "shared message that is missing"),
                          ([others[0], first], "shared message that is missing"),
                          ([shared, *others, first], "shared message that is missing"),
                          ([shared, first, (4, first[1])], "refers to a shared message twice"),
                          ([shared, (3, short)], "a reference to a shared message is malformed"),
                          ([(SHARED, digest[:5]), first], "has no version"),
                          ([(SHARED, shared[1][:-3]), first], "does not begin"),
                          ([(SHARED, digest + first[1]), first], "does not begin"),
                          ([shared, first, times, shared], "wrong place")]:
            for words in [], ["--check"], ["--client", "c2"]:
                assert why in vibemqctl(other, "restore", forge(*some), *words, status=1), why
        answer = ask(other, "restore-write", data=base64.b64encode(entry(*first)).decode())
        assert [line["type"] for line in answer] == ["missing"] and is_empty(other)
        vibemqctl(other, "restore", forge(shared, *others[1:], first, second))
        persistent(other, "c2", 1).taken("a", b"for both")


@test
@within(120)
@config(workers=1)
def a_restore_keeps_only_some_of_the_shared_messages_that_no_queue_has(broker):
    for name in "c1", "c2":
        queue(broker, name)
    broker.client("").published("a", bytes(40000), 1)
    wait_until(lambda: backups.session(broker, "c2")["queued"] == 1)
    shared, part, *_ = entries(read(saved(broker)))

    def load(i, *some):
        data = b"".join(entry(*one) for one in some).replace(shared[1][:16], b"%16d" % i)
        answer = ask(other, "restore-write", data=base64.b64encode(data).decode())
        ask(other, "kick", client="c1", end_session=True)
        return [line["type"] for line in answer]
    with new_broker() as other:
        for i in range(600):
            assert load(i, shared, part) == []
        assert counter(other, "message_payload_bytes") < 17 << 20
        assert load(0, part) == ["missing"] and load(599, part) == []
        ask(other, "restore-sync")
        assert counter(other, "message_payload_bytes") < 40000


@test
@within(180)
@config(workers=1, limits={"max_queued_bytes": "1GiB"})
def shared_messages_that_exceed_the_memory_limit_are_restored_to_disk(broker):
    if is_sanitized():
        skip("built with sanitizers, which use much of the resident memory themselves")
    for name in "c1", "c2":
        queue(broker, name)
    payloads, office = [b"%d" % i + os.urandom(300_000) for i in range(200)], broker.client("")
    for payload in payloads:
        office.published("a", payload, 1)
    wait_until(lambda: backups.session(broker, "c2")["queued"] == len(payloads))
    with with_shelf(new_broker(limits={"memory_limit": "32MiB", "max_queued_bytes": "1GiB"})) as other:
        assert summary(other, "restore", saved(broker))["queued"] == 2 * len(payloads)
        assert other.peak_kib() < 29 * 1024, other.peak_kib()
        for name in "c1", "c2":
            device = persistent(other, name, 1)
            for payload in payloads:
                device.taken("a", payload)


@test
def a_broker_that_cannot_take_the_backup_is_left_alone(broker):
    retain(broker, a=b"1", b=b"2")
    path = saved(broker)
    assert "not empty (sessions: 0, retained messages: 2)" in vibemqctl(broker, "restore", path, status=1)
    with new_broker(limits={"max_retained_messages": 1}) as other:
        error = vibemqctl(other, "restore", path, status=1)
        assert "limits.max_retained_messages is 1, and the backup needs 2" in error
        assert is_empty(other)
        retain(other, c=b"3")
        other.reload(limits={"max_retained_messages": 2})
        error = vibemqctl(other, "restore", path, "--only", "retained", status=1)
        assert "only a part was restored: limits.max_retained_messages" in error
    with new_broker() as other:
        queue(other, "c")
        assert "not empty (sessions: 1, retained messages: 0)" in vibemqctl(other, "restore", path, status=1)


@test
def retained_messages_alone_come_back_into_a_running_broker(broker):
    retain(broker, cleared=b"old", changed=b"old", same=b"old")
    queue(broker, "c", b"x")
    path = saved(broker)
    vibemqctl(broker, "kick", "c", "--end-session")
    retain(broker, cleared=b"", changed=b"new", added=b"new")
    watcher = broker.client("watcher")
    watcher.subscribed(("#", 2 << 4))       # without retained messages
    line = summary(broker, "restore", path, "--only", "retained")
    assert (line["retained"], line["sessions"]) == (3, 0) and backups.session(broker, "c") is None
    assert all_retained(broker, "#") == {"cleared": b"old", "changed": b"old", "same": b"old", "added": b"new"}
    assert {watcher.expect(p.PUBLISH, payload=b"old").topic for _ in range(2)} == {"cleared", "changed"}
    watcher.expect_quiet()


@test
def a_merge_keeps_what_is_newer_and_names_the_sessions_that_it_leaves_out(broker):
    retain(broker, changed=b"old", missing=b"old")
    for name in ("merged", "stranger", "clean"):
        queue(broker, name, b"old", topic="to/" + name)
    path = saved(broker)
    with new_broker() as other:
        retain(other, changed=b"new")
        queue(other, "merged", b"new", topic="new")
        persistent(other, "stranger", username="somebody")
        other.client("clean")
        error = vibemqctl(other, "restore", path, "--merge", status=1)
        assert "\"stranger\" is left out: its client identifier is in use by another user" in error
        assert "\"clean\" is left out" in error and "2 were left out" in error
        assert all_retained(other, "#") == {"changed": b"new", "missing": b"old"}
        assert [one.topic for one in backups.take_all(persistent(other, "merged", 1), 2)] == ["new", "to/merged"]


@test
def users_alone_come_back_and_a_merge_keeps_later_changes(_):
    with backups.with_users(new_broker()) as broker:
        backups.fill_users(broker)
        retain(broker, a=b"old")
        path = saved(broker)
        retain(broker, a=b"new")
        change(broker, "user-remove", user="eve")
        change(broker, "unban", client="intruder")
        text = vibemqctl(broker, "restore", path, "--only", "users", "--merge")
        assert "Restored" not in text and "count what was read from the file" in text and "4 were not restored" in text
        assert "leave out --merge" in text
        assert summary(broker, "restore", path, "--user", "eve", "--merge")["kept"] == 1
        assert users(broker) == [] and len(ask(broker, "bans")) == 1
        assert summary(broker, "restore", path, "--only", "users").items() >= backups.USER_COUNTS.items()
        backups.check_users([broker])
        assert all_retained(broker, "#") == {"a": b"new"}


@test
def a_pattern_brings_back_some_users_or_roles_and_nothing_else(_):
    with backups.with_users(new_broker()) as broker:
        gone = ["eve", "evelyn", "jürgen"]
        for user in gone + ["ann"]:
            add(broker, user)
        change(broker, "role-set", role="eve", publish="a")
        change(broker, "ban", user="eve")
        retain(broker, eve=b"old")
        path = saved(broker)
        for user in gone:
            change(broker, "user-remove", user=user)
        change(broker, "user-passwd", user="ann", password="a new password")
        change(broker, "role-remove", role="eve")
        change(broker, "unban", user="eve")
        retain(broker, eve=b"new")
        error = vibemqctl(broker, "restore", path, "--user", "eve", "--user", "bob*", status=1)
        assert "nothing was restored" in error and 'no user that matches --user "bob*"' in error
        assert summary(broker, "restore", path, "--user", "eve*", "--check")["users"] == 2
        assert users(broker) == ["ann"]
        line = summary(broker, "restore", path, "--only", "users", "--user", "eve", "--user", "jü?gen")
        assert [line[key] for key in ("users", "roles", "bans", "retained")] == [2, 0, 0, 0]
        assert users(broker) == ["ann", "eve", "jürgen"] and not ask(broker, "bans") and not ask(broker, "role-list")
        assert try_login(broker, "eve") == try_login(broker, "ann", "a new password") == LET_IN
        assert summary(broker, "restore", path, "--role", "e*")["roles"] == len(ask(broker, "role-list")) == 1
        assert "evelyn" not in users(broker) and all_retained(broker, "#") == {"eve": b"new"}


@test
@config(limits=backups.LIMITS)
def a_pattern_brings_back_some_topics_or_sessions_into_a_broker_in_use(broker):
    backups.fill_group(broker)
    retain(broker, **{"a/1/x": b"old", "a/2/x": b"old", "a/1/y": b"old"})
    for name in "pump1", "pump2", "valve":
        queue(broker, name, backups.LARGE, b"small", topic="to/" + name)
    path = saved(broker)
    retain(broker, **{"a/1/x": b"", "a/2/x": b"new", "a/1/y": b"new"})
    for name in "pump1", "valve":
        vibemqctl(broker, "kick", name, "--end-session")
    for words, why in [(["--client", "pump*"], 'the client "pump2" has a session'),
                       (["--client", "*jobs*"], "no session that matches"),
                       (["--topic", "b/#"], "no retained message that matches")]:
        error = vibemqctl(broker, "restore", path, "--topic", "#", *words, status=1)
        assert "nothing was restored" in error and why in error, error
    assert all_retained(broker, "#") == {"a/2/x": b"new", "a/1/y": b"new"} and not backups.session(broker, "pump1")
    line = summary(broker, "restore", path, "--topic", "a/+/x", "--client", "pump1")
    assert [line[key] for key in ("retained", "sessions", "subscriptions", "queued")] == [2, 1, 1, 2]
    assert all_retained(broker, "#") == {"a/1/x": b"old", "a/2/x": b"old", "a/1/y": b"new"}
    assert backups.session(broker, "pump2")["queued"] == 2 and not backups.session(broker, "valve")
    assert [one.payload for one in backups.take_all(persistent(broker, "pump1", 1), 2)] == [backups.LARGE, b"small"]
    assert summary(broker, "restore", path, "--client", "pump2", "--merge")["sessions"] == 1


@test
def a_user_that_the_broker_would_refuse_stops_the_restore_before_it_begins(_):
    with backups.with_users(new_broker()) as broker, backups.with_users(new_broker()) as other:
        for user in "ann", "eve":
            add(broker, user)
        good = read(saved(broker))
        at = good.rindex(b"$6$")
        bad = write(other.dir, "bad", sealed(good[:at] + b"$?$" + good[at + 3:-END_BYTES]))
        assert "nothing was restored: user/eve: " in vibemqctl(other, "restore", bad, status=1)
        other.reload(limits={"max_registry_entries": 1})
        assert "limits.max_registry_entries is 1" in vibemqctl(other, "restore", saved(broker), status=1)
        assert users(other) == []


@test
def what_has_expired_since_the_backup_is_not_delivered(broker):
    queue(broker, "c")
    publisher = broker.client("")
    publisher.published("a", b"x", 1, retain=True, properties={"message_expiry_interval": 1})
    publisher.published("a", b"stays", 1)
    wait_until(lambda: backups.session(broker, "c")["queued"] == 2)
    path = saved(broker)
    wait_until(lambda: not all_retained(broker, "#"), 10)
    with new_broker() as other:
        vibemqctl(other, "restore", path)
        wait_until(lambda: not all_retained(other, "#"), 10)    # intervals are rounded up
        assert [one.payload for one in backups.take_all(persistent(other, "c", 1), 1)] == [b"stays"]


@test
def a_backup_that_fails_leaves_the_old_file(broker):
    path = saved(broker)
    old = read(path)
    retain(broker, large=backups.LARGE)
    with start_vibemqctl(broker, "backup", path, stderr=subprocess.PIPE,
                         preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (50000, 50000))) as process:
        assert "no backup was made: %s: cannot write" % path in process.stderr.read() and process.wait() == 1
    assert read(path) == old and no_part_is_left(broker.dir)
    settings = broker.write_settings()
    assert "exists and is no backup" in vibemqctl(broker, "backup", settings, status=1)
    assert "not a file" in vibemqctl(broker, "backup", broker.dir, status=1)
    assert "No such file" in vibemqctl(broker, "backup", broker.dir + "/no/folder", status=1)
    os.symlink(path, path + ".link")
    vibemqctl(broker, "backup", path + ".link")
    assert os.path.islink(path + ".link") and backups.LARGE in read(path)


@test
def mistakes_in_the_command_line_are_named(broker):
    for words, why in [(["backup"], "name one FILE"), (["restore", "a", "b"], "name one FILE"),
                       (["backup", "a", "--all"], "--all"), (["restore", "a", "--only", "sessions"], "--only takes"),
                       (["restore", "a", "--topic", "a/#/b"], "takes a topic filter"),
                       (["restore", "a", "--user", "\udcff"], "not UTF-8"),
                       (["restore", "a", "--only", "retained", "--user", "eve"], "--only names other parts"),
                       (["-n", "node1", "restore", "a"], "takes no --node")]:
        assert why in vibemqctl(broker, *words, status=2)
    assert "--only PART" in vibemqctl(broker, "restore", "--help")
    listed = [line.split()[0] for line in vibemqctl(broker).splitlines()]
    assert [name for name in listed if name.startswith(("backup", "restore"))] == ["backup", "restore"]


@test
def a_terminal_shows_a_bar_and_gets_no_backup(broker):
    ours, theirs = pty.openpty()
    try:
        with start_vibemqctl(broker, "backup", "-", stdout=theirs, stderr=subprocess.PIPE) as process:
            assert "not written to a terminal" in process.stderr.read() and process.wait() == 1
        with start_vibemqctl(broker, "backup", broker.dir + "/b", stdout=subprocess.DEVNULL, stderr=theirs) as process:
            assert process.wait() == 0
        shown = b""
        while not shown.endswith(b"\r\033[K") or b"%" not in shown:
            shown += os.read(ours, 4096)
        assert b"]   0%" in shown
    finally:
        os.close(ours)
        os.close(theirs)


@test
def the_steps_refuse_what_they_do_not_understand(broker):
    for command, arguments, why in [
            ("backup-read", {"what": "all"}, "there is no"), ("backup-read", {"what": "sessions-2"}, "try again"),
            ("restore-write", {"data": "AAAA"}, "cut off"), ("restore-write", {"data": "YwAAAAA="}, "unknown kind"),
            ("restore-write", {"data": "AAAA", "batch": "b", "size": 2}, "within its batch"),
            ("restore-write", {"data": "AAAA", "batch": "b", "size": 9, "offset": 3}, "piece is missing")]:
        assert why in ask(broker, command, **arguments)[0]["error"]
    assert ask(broker, "restore-write", data="AAAA", batch="b", size=9) == [] and is_empty(broker)


@test
def no_backup_is_read_or_loaded_over_http(_):
    token, broker = "0123456789abcdef" * 2, new_broker()
    tokens = write(broker.dir, "tokens", token.encode())
    os.chmod(tokens, 0o600)
    broker.settings["plugins"] = [{"name": "http", "address": "127.0.0.1:0", "token_file": tokens}]
    with broker:
        port = int(broker.logged(r"http://127\.0\.0\.1:(\d+)")[1])
        for path in ("backup-read?what=retained", "backup-watch", "restore-write?data=AAAA"):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=20 * PATIENCE)) as server:
                server.request("POST", "/api/" + path, headers={"Authorization": "Bearer " + token})
                answer = server.getresponse()
                assert answer.status == 400 and b"only at the control socket" in answer.read()


@test
def an_entry_that_does_not_fit_into_memory_is_an_error(broker):
    if is_sanitized():
        skip("a sanitizer does not start with so little memory")
    size = 16 << 20
    path = write(broker.dir, "forged", sealed(START + entry(3, bytes(size))))
    with start_vibemqctl(broker, "restore", path, stderr=subprocess.PIPE,
                         preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_DATA, (size, size))) as process:
        error = process.communicate()[1]
    assert process.returncode == 1 and "the entry at byte 18 cannot be used" in error, error


@test
def a_metric_has_the_time_of_the_last_complete_backup_also_after_a_crash(_):
    with with_shelf(Daemon()) as broker, new_broker() as other:
        assert backups.last_time(broker) == 0
        vibemqctl(broker, "backup", "/nowhere/backup", status=1)
        with open("/dev/full", "wb") as full, start_vibemqctl(broker, "backup", "-", stdout=full, stderr=full) as ctl:
            assert ctl.wait() == 1
        assert backups.last_time(broker) == 0
        began = int(time.time())
        saved(broker)
        first = backups.last_time(broker)
        assert began <= first <= time.time()
        broker.kill()
        assert backups.last_time(broker.start()) == first
        wait_until(lambda: time.time() >= first + 1)
        vibemqctl(other, "restore", saved(broker))
        assert backups.last_time(broker) > first and backups.last_time(other) == 0


@test
def a_backup_and_a_restore_are_audited_once_with_who_ran_them(broker):
    retain(broker, **{"t/%d" % i: b"x" * 30000 for i in range(5)})      # Several batches are needed for these.
    path = saved(broker)
    assert backups.audited(broker) == (["backup: asked", "backup: done"], ["backup: done"])
    assert "not empty" in vibemqctl(broker, "restore", path, status=1)
    vibemqctl(broker, "restore", path, "--merge")
    assert backups.audited(broker) == (["backup: asked", "backup: done", "restore: asked", "restore: done"],
                                       ["backup: done", "restore: done"])


@test
def a_backup_or_a_restore_that_fails_is_not_audited_as_done(broker):
    with open("/dev/full", "wb") as full, start_vibemqctl(broker, "backup", "-", stdout=full, stderr=full) as ctl:
        assert ctl.wait() == 1
    ask(broker, "restore-write", data="AAAA")
    wait_until(lambda: len(backups.audited(broker)[1]) == 2)
    backup, restore = backups.audited(broker)[1]
    assert backup == "backup: cancelled, and perhaps done" and restore.startswith("restore: failed: "), restore
    assert "cut off" in restore


run(given=lambda one: new_broker(**one.config))
