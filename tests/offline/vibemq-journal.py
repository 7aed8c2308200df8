#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""vibemq-journal.py - checks, prints and makes journals with vibemq-journal"""
import contextlib
import json
import os
import re
import tempfile

from lib import packet as p
from lib.journal import broker_on_disk, run_program
from lib.tap import run, skip, test

BINARY = b"\0\xff binary"
PROPERTIES = {"content_type": "text/plain", "user_property": [("a", "b")]}
EXPIRY = {"session_expiry_interval": 1000}


@contextlib.contextmanager
def folders(_):
    """Two folders: one for a journal, and an empty one."""
    with tempfile.TemporaryDirectory(prefix="vibemq-") as top:
        os.chmod(top, 0o755)
        names = [os.path.join(top, name) for name in ("old", "new")]
        for name in names:
            os.mkdir(name)
        yield names


def write(broker):
    """Something of every kind that a journal has."""
    writer = broker.client("writer", clean=False, username="user", properties=EXPIRY)
    reader = broker.client("reader", clean=False, properties=EXPIRY)
    broker.client("mortal", clean=False, properties=EXPIRY,
                  will=p.Will("will", BINARY, properties={"will_delay_interval": 1000}))
    reader.subscribed("q/#", "$share/group/s", qos=2, properties={"subscription_identifier": 7})
    writer.published("text", "grüß\n\\u0000".encode(), 1, retain=True, properties=PROPERTIES)
    writer.published("binary", BINARY, 1, retain=True)
    writer.published("empty", b"x", 1, retain=True)
    writer.published("empty", b"", 1, retain=True)
    for i in range(4):
        writer.published("q/%d" % i, BINARY, 1 + i % 2, properties=PROPERTIES)
    for i in range(4):      # their packet identifiers are 1 to 4
        reader.expect_publish("q/%d" % i, BINARY, id=i + 1)
    reader.ack(p.PUBACK, 1)
    reader.ack(p.PUBREC, 2)
    reader.expect(p.PUBREL, id=2)
    reader.disconnect()
    writer.published("q/waits", b"waits", 1)
    writer.published("s", b"shared", 1)
    writer.expect_ack(p.PUBREC, writer.publish("q/twice", b"once", 2, id=9))
    slow = broker.client("slow", clean=False, properties=dict(EXPIRY, receive_maximum=1))
    slow.subscribe("text", "binary", qos=2)
    assert {slow.receive().type for _ in range(2)} == {p.PUBLISH, p.SUBACK}


def expect_everything(broker):
    """The clients of write() find what they had."""
    reader = broker.client("reader", clean=False, properties=EXPIRY, session_present=1)
    reader.expect(p.PUBREL, id=2)
    reader.ack(p.PUBCOMP, 2)
    packets = [reader.expect_publish("q/%d" % i, BINARY, qos=1 + i % 2, dup=1, id=i + 1) for i in (2, 3)]
    assert packets[0].properties == dict(PROPERTIES, subscription_identifier=[7]), packets[0].properties
    packets.append(reader.expect_publish("q/waits", b"waits", qos=1))
    packets += [reader.expect(p.PUBLISH) for _ in range(2)]     # one waits for the journal, one in the group's queue
    assert {(m.topic, m.payload, m.qos) for m in packets[-2:]} == {("q/twice", b"once", 2), ("s", b"shared", 1)}
    for packet in packets:
        reader.acknowledged(packet)
    writer = broker.client("writer", clean=False, username="user", properties=EXPIRY, session_present=1)
    writer.publish("q/twice", b"once", 2, id=9, dup=True)
    writer.expect_ack(p.PUBREC, 9)
    writer.published("q/live", b"live", 1)
    reader.taken("q/live", b"live", qos=1)
    reader.expect_quiet()
    reader.published("nobody/wants/this", b"", 1)   # then the journal has all that was acknowledged
    other = broker.client()
    other.subscribed("text", "binary", "empty", qos=1)
    packets = {packet.topic: packet for packet in (other.receive(), other.receive())}
    assert packets["text"].payload == "grüß\n\\u0000".encode(), packets
    assert packets["text"].properties == PROPERTIES, packets
    assert packets["binary"].payload == BINARY, packets
    slow = broker.client("slow", clean=False, properties=EXPIRY, session_present=1)
    packets = [slow.receive(), slow.receive()]
    assert {packet.topic for packet in packets} == {"text", "binary"}, packets
    slow.expect_quiet()


@contextlib.contextmanager
def written_journal(folder):
    """A broker that has written a journal and has crashed."""
    with broker_on_disk(folder) as broker:
        write(broker)
        broker.kill()
        yield broker


@test
def a_printed_journal_can_be_loaded(folders):
    old, new = folders
    with written_journal(old):
        lines = run_program("dump", old)
    assert run_program("load", new, lines) == ""
    assert run_program("dump", new) == lines
    assert '{"type":"will",' in lines and '{"type":"progress",' in lines, lines
    with broker_on_disk(new) as broker:
        expect_everything(broker)
        broker.kill()
        broker.start()
        broker.client("reader", clean=False, properties=EXPIRY, session_present=1).expect_quiet()


@test
def retained_messages_are_sent_again_if_it_is_not_known_which_were_sent(folders):
    old, new = folders
    with written_journal(old):
        lines = run_program("dump", old).splitlines()
    run_program("load", new, "\n".join(line for line in lines if '"type":"progress"' not in line))
    with broker_on_disk(new) as broker:
        slow = broker.client("slow", clean=False, properties=EXPIRY, session_present=1)
        topics = [slow.receive().topic for _ in range(3)]
        assert sorted(topics) in (["binary", "binary", "text"], ["binary", "text", "text"]), topics
        slow.expect_quiet()


@test
def the_journal_does_not_change_when_it_is_read(folders):
    with written_journal(folders[0]) as broker:
        for command in ("check", "dump", "stat"):
            run_program(command, folders[0])
        broker.start()
        expect_everything(broker)


@test
def sizes_are_printed(folders):
    with written_journal(folders[0]):
        lines = dict(line.split(": ") for line in run_program("stat", folders[0]).splitlines())
    assert lines["sessions"] == "4" and lines["subscriptions"] == "4", lines
    assert lines["queued messages"] == "3" and lines["messages in flight"] == "4", lines
    assert lines["retained messages"] == "2", lines


@test
def a_journal_in_use_is_refused(folders):
    with broker_on_disk(folders[0]):
        for command in ("check", "dump", "stat", "load"):
            assert "stop the broker first" in run_program(command, folders[0], status=1)


@test
def an_existing_journal_is_not_replaced(folders):
    with written_journal(folders[0]):
        lines = run_program("dump", folders[0])
        assert "there is a journal already" in run_program("load", folders[0], lines, status=1)
        assert run_program("dump", folders[0]) == lines


@test
def a_missing_journal_is_not_created(folders):
    assert "there is no journal" in run_program("check", folders[1], status=1)
    assert "cannot open the folder" in run_program("check", os.path.join(folders[1], "none"), status=1)


@test
def damage_is_reported_and_everything_else_is_printed(folders):
    with written_journal(folders[0]):
        name = os.path.join(folders[0], "00000001.wal")
        with open(name, "r+b") as file:
            file.seek(2 * 4096 + 80)    # in the third commit, behind those of the start
            file.write(b"\xaa\xaa")
        message = run_program("check", folders[0], status=1)
        assert re.search(r"00000001.wal is damaged from byte 8192 to 12288, and at least \d changes are lost", message), \
            message
        run_program("dump", folders[0], status=1)


@test
def a_wrong_line_is_named_and_nothing_is_loaded(folders):
    message = {"type": "message", "message": 1, "topic": "a"}
    session = {"type": "session", "session": 1, "client_id": "c"}
    wrong = [
        ("{", "ends within its object"),
        ("{:}", "Parse error"),
        ({"type": "start"}, "a journal cannot be made from lines of this type"),
        (dict(message, message=2, topic="a/+"), "topic is not valid"),
        (dict(message, message=2, payload="a\0b"), "needs base64"),
        (dict(message, message=2, properties_base64="AAAA"), "properties are not valid"),
        (dict(message, message=2, colour="red"), "colour is not the name of a field"),
        (message, "another line has the same"),
        (dict(session, session=2), "another session has the same"),
        ({"type": "subscribe", "session": 2, "filter": "a"}, "no earlier line has this session"),
        ({"type": "receiver", "session": 1, "message": 2, "qos": 1}, "no earlier line has this message"),
        ({"type": "incoming", "session": 1}, "packet_id is missing"),
    ]
    for line, why in wrong:
        lines = [message, session, line]
        text = "\n".join(line if isinstance(line, str) else json.dumps(line) for line in lines)
        found = run_program("load", folders[1], text, status=1)
        assert "line 3: " in found and why in found, (line, found)
    assert "there are no lines" in run_program("load", folders[1], status=1)
    assert "there is no journal" in run_program("stat", folders[1], status=1)


@test
def what_root_loads_belongs_to_the_owner_of_the_folder(folders):
    if os.geteuid() != 0:
        skip("only root can give a folder away")
    os.chown(folders[1], 12345, 12346)
    run_program("load", folders[1], '{"type":"session","session":1,"client_id":"c"}')
    for entry in os.scandir(folders[1]):
        assert (entry.stat().st_uid, entry.stat().st_gid) == (12345, 12346), entry


run(given=folders)
