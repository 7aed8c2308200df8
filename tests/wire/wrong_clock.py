#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""wrong_clock.py - a clock that starts in 1970, or is set, changes no expiry

A message expires after 1000 s, and a client is away. How long it has been away decides when its session ends and when
its will is published.
"""
import contextlib
import hmac
import os
import signal
import time

from lib.backlogs import await_segments, backend, leave as leave_queue, pile_up
from lib.clock import set_clock, with_clock
from lib.cluster import all_retained
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.issuer import make_token
from lib.packet import Will
from lib.service import Service
from lib.tap import reason_codes, run, test
from lib.users import write
from lib.wait import wait_until

INTERVAL = 1000
YEAR = 365 * 86400
EPOCH = 10 - int(time.time())       # the offset of a machine that has just been switched on
ENDS = (signal.SIGTERM, signal.SIGKILL)
BAD_PASSWORD, UNAVAILABLE = 0x86, 0x88


@contextlib.contextmanager
def broker_with_a_clock(one):
    """It is not started yet."""
    broker = with_clock(with_control(Daemon(one.config)))
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal"),
                                   "file_size": "64KiB", "clean_after": "64KiB"}]
    try:
        yield broker
        broker.stop()
    finally:
        broker.close()


def start(broker, offset):
    set_clock(broker, offset)
    broker.start()


def restart(broker, offset, how=signal.SIGTERM):
    broker.signal(how)
    broker.wait_exit()
    broker.check_log()
    start(broker, offset)


def leave(broker, name):
    """Leaves a session and a retained message with this name, and returns when."""
    began = time.monotonic()
    client = broker.client(name, clean=False, properties={"session_expiry_interval": INTERVAL})
    client.disconnect()
    broker.client().published(name, b"x", 1, retain=True, properties={"message_expiry_interval": INTERVAL})
    return began


def leave_will(broker, name, delay=0, then=lambda: None):
    will = Will(name, b"gone", qos=1, retain=True, properties={"will_delay_interval": delay})
    client = broker.client(name, clean=False, properties={"session_expiry_interval": INTERVAL}, will=will)
    then()
    client.disconnect(0x04)


def expect_age(broker, name, began, downtime=0):
    reader = broker.client()
    reader.subscribed(name)
    message_age = INTERVAL - reader.taken(name, b"x").properties["message_expiry_interval"]
    session, = (line for line in ask(broker, "clients") if line["client"] == name)
    most = downtime + time.monotonic() - began + 1
    assert downtime - 1 <= message_age <= most and message_age >= 0, (message_age, most)
    assert downtime - 1 <= session["away_s"] <= most, (session, most)


@test
def the_downtime_counts_and_is_not_forgotten_in_1970(broker):
    start(broker, 0)
    began = leave(broker, "a")
    restart(broker, 400)
    expect_age(broker, "a", began, 400)
    for how in ENDS:
        restart(broker, EPOCH, how)
        expect_age(broker, "a", began, 400)
    restart(broker, 400)
    expect_age(broker, "a", began, 400)


@test
def what_was_written_in_1970_is_not_old_later(broker):
    start(broker, EPOCH)
    began = leave(broker, "a")
    restart(broker, 0, signal.SIGKILL)
    expect_age(broker, "a", began)


@test
def nor_if_the_clock_is_set_to_the_date_of_an_old_image(broker):
    start(broker, EPOCH)
    began = leave(broker, "a")
    restart(broker, EPOCH + 53 * YEAR, signal.SIGTERM)
    expect_age(broker, "a", began)


@test
def a_clock_that_is_set_while_the_broker_runs_changes_nothing(broker):
    start(broker, EPOCH)
    began = leave(broker, "before")
    for i, offset in enumerate((0, YEAR, -100)):
        set_clock(broker, offset)
        leave(broker, "after%d" % i)
        expect_age(broker, "before", began)
        restart(broker, offset, ENDS[i % 2])
        expect_age(broker, "before", began)
        expect_age(broker, "after%d" % i, began)


@test
def the_downtime_counts_from_the_clock_as_it_was_set(broker):
    start(broker, EPOCH)
    began = leave(broker, "a")
    set_clock(broker, 0)
    restart(broker, 400)
    expect_age(broker, "a", began, 400)


@test
def times_stay_right_when_the_journal_is_cleaned(broker):
    start(broker, EPOCH)
    began = leave(broker, "a")
    set_clock(broker, 0)
    writer = broker.client()
    for _ in range(30):     # several times all files
        writer.published("large", bytes(30000), 1, retain=True)
    restart(broker, EPOCH, signal.SIGKILL)
    expect_age(broker, "a", began)


@test
def a_will_waits_for_its_delay_however_the_clock_is_set(broker):
    start(broker, EPOCH)
    leave_will(broker, "late", delay=INTERVAL // 2)
    watcher = broker.client()
    watcher.subscribed("#")
    for name, offset in (("ahead", YEAR), ("back", EPOCH)):
        leave_will(broker, name, delay=1)
        set_clock(broker, offset)
        watcher.taken(name, b"gone")


@test
def a_will_stays_retained_in_a_topic_that_was_cleared_before(broker):
    start(broker, 0)
    leave_will(broker, "a", then=lambda: broker.client().published("a", b"", 1, retain=True))
    wait_until(lambda: all_retained(broker, "#") == {"a": b"gone"}, 10, broker.log)
    restart(broker, 0)
    assert all_retained(broker, "#") == {"a": b"gone"}


@test
def a_will_of_1970_stays_retained_in_a_topic_that_was_cleared_before(broker):
    start(broker, 0)
    broker.client().published("a", b"", 1, retain=True)
    leave_will(broker, "a", delay=1)
    restart(broker, EPOCH)
    wait_until(lambda: all_retained(broker, "#") == {"a": b"gone"}, 10, broker.log)
    restart(broker, 0)
    assert all_retained(broker, "#") == {"a": b"gone"}


@test
def a_bridge_that_starts_in_1970_does_not_take_its_old_messages_for_changes(broker):
    with Daemon(name="far") as far:
        remote = {"client_id": "site.far",
                  "name": "far", "address": "mqtt://127.0.0.1:%d" % far.addresses[0][1], "topics": [{"both": "a"}]}
        broker.settings["plugins"].append({"name": "bridge", "remotes": [remote]})
        for offset, payload in ((0, b"old"), (EPOCH, b"new")):
            far.client().published("a", payload, retain=True)
            expected = {"a": payload}
            start(broker, offset)
            wait_until(lambda expected=expected: all_retained(broker, "a") == expected, 20, broker.log)
            broker.stop()
            assert all_retained(far, "a") == expected


def expect_waits(broker, began, least=0):
    waits = {line["queue"]: line["oldest_s"] for line in ask(broker, "queues") if "queue" in line}
    assert len(waits) == 3 and all(least <= wait <= time.monotonic() - began + 2 for wait in waits.values()), waits


@test
def setting_the_clock_makes_no_waiting_message_older_not_even_after_restarts(broker):
    """The messages are in flight, in a queue, in the queue of a group, and then in segments."""
    broker.settings["limits"] = {"durable_groups": True}
    broker.settings["plugins"][0].update(file_size="4MiB", clean_after="4MiB")
    start(broker, EPOCH)
    began, holder = time.monotonic(), backend(broker, "holder")
    leave_queue(backend(broker, "away"))
    leave_queue(backend(broker, "member", filters=["$share/g/jobs/#"]))
    ask(broker, "kick", client="member", end_session=True)
    for offset in -YEAR, -3 * 86400:
        pile_up(broker, [1])
        set_clock(broker, offset)
    wait_until(lambda: ask(broker, "queues", queue="away")[0]["oldest_s"] >= 2, 60)
    pile_up(broker, [2])
    for offset in YEAR, -2 * 86400, 0:
        set_clock(broker, offset)
        expect_waits(broker, began, 1)
    holder.client.drop()
    for _ in range(2):
        restart(broker, 0)
        expect_waits(broker, began)
    pile_up(broker, range(800))
    await_segments(broker, 1)
    restart(broker, 0, signal.SIGKILL)
    expect_waits(broker, began)


@test
def a_message_from_1970_has_not_waited_for_decades_but_downtime_counts(broker):
    start(broker, EPOCH)
    leave_queue(backend(broker))
    pile_up(broker, [1])
    restart(broker, 0)
    assert ask(broker, "queues")[0]["oldest_s"] < INTERVAL
    ask(broker, "kick", client="backend", end_session=True)
    leave_queue(backend(broker))
    pile_up(broker, [2])
    restart(broker, INTERVAL)
    set_clock(broker, YEAR)
    assert INTERVAL <= ask(broker, "queues")[0]["oldest_s"] < 2 * INTERVAL


def expect_refusal(broker, name, reason, **how):
    client = broker.open()
    client.connect(name, **how)
    client.expect_refused(reason, None)


@test
@reason_codes
def in_1970_no_token_is_accepted(broker):
    secret = "a secret of more than thirty-two bytes"
    expired, valid = (make_token("HS256", lambda text: hmac.digest(secret.encode(), text, "sha256"),
                                 exp=time.time() + left) for left in (-86400, 86400))
    broker.settings["plugins"] = [{"name": "auth", "sources": [{"jwt": {"secret": write(broker, "secret", secret)}}]}]
    start(broker, EPOCH)
    for token in expired, valid:
        expect_refusal(broker, "c", UNAVAILABLE, password=token)
    wait_until(lambda: broker.logged("connection refused: the clock of this machine is not set"), 10, broker.log)
    set_clock(broker, 0)
    expect_refusal(broker, "c", BAD_PASSWORD, password=expired)
    broker.client("c", password=valid).pinged()


@test
@reason_codes
def in_1970_only_a_yes_of_the_http_service_without_an_end_is_accepted(broker):
    expired, valid = ('200 {"result":"allow","expire_at":%d}' % (time.time() + left) for left in (-86400, 86400))
    with contextlib.closing(Service()) as service:
        broker.settings["plugins"] = [{"name": "auth", "sources": [{"http": {"url": service.url, "timeout": "20s"}}]}]
        start(broker, EPOCH)
        for answer in expired, valid:
            expect_refusal(broker, "c", UNAVAILABLE, username=answer, password="x")
        wait_until(lambda: broker.logged("connection refused: the clock of this machine is not set"), 10, broker.log)
        broker.client("d", username="200", password="x").pinged()
        set_clock(broker, 0)
        expect_refusal(broker, "c", BAD_PASSWORD, username=expired, password="x")
        broker.client("c", username=valid, password="x").pinged()


run(given=broker_with_a_clock)
