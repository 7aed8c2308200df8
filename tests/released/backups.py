#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""backups.py - the backup that a release has made is restored, with every message, user and ban"""
import contextlib
import lzma
import os
import re
import tempfile

from lib import backups
from lib.control import vibemqctl, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.exports import Hook
from lib.tap import run
from lib.users import login, resume, take
from lib.wait import wait_until
from released import contents, operations
from released.releases import RECORD, for_releases, path


def new_broker():
    return backups.with_users(with_control(Daemon({"limits": backups.LIMITS})))


def record(broker, archive):
    vibemqctl(broker, "backup", os.path.join(broker.dir, "backup"))
    with lzma.open(archive, "wb") as file:
        file.write(backups.read(os.path.join(broker.dir, "backup")))


def restore(broker, archive):
    with lzma.open(archive) as file:
        return backups.summary(broker, "restore", backups.write(broker.dir, "backup", file.read()))


@for_releases("backup.xz")
def a_backup_is_restored(_, release):
    if RECORD:
        with new_broker() as broker:
            backups.fill([broker])
            backups.fill_users(broker)
            record(broker, path(release, "backup.xz"))
    with new_broker() as broker:
        assert restore(broker, path(release, "backup.xz")).items() >= (backups.COUNTS | backups.USER_COUNTS).items()
        backups.check([broker])
        backups.check_users([broker])


@for_releases("shared-backup.xz")
def shared_messages_are_restored(_, release):
    if RECORD:
        with new_broker() as broker:
            backups.roll_out([broker], 3)
            record(broker, path(release, "shared-backup.xz"))
    with new_broker() as broker:
        assert restore(broker, path(release, "shared-backup.xz"))["queued"] == 15
        assert backups.count_firmware(broker) == 1
        backups.check_rollout(broker, ["device0", "device1", "device2"])


@for_releases("queues-backup.xz")
def long_queues_and_imported_users_are_restored(folder, release):
    if RECORD:
        with tempfile.TemporaryDirectory() as old, Hook() as hook, contents.queueing_broker(old, hook) as broker:
            contents.import_users(broker)
            contents.fill_queues(broker, hook)
            record(broker, path(release, "queues-backup.xz"))
    with Hook() as hook:
        with contents.queueing_broker(folder, hook) as broker:
            restore(broker, path(release, "queues-backup.xz"))
            contents.check_queues(broker, hook)
            contents.check_imported_users(broker)


@for_releases("operations-backup.xz")
def dead_letters_and_console_rights_are_restored(folder, release):
    if RECORD:
        with tempfile.TemporaryDirectory() as old, Hook() as hook:
            with operations.broker_at(operations.WRITTEN_S, old, hook) as broker:
                operations.fill(broker, hook)
                record(broker, path(release, "operations-backup.xz"))
    with Hook() as hook, operations.broker_at(operations.READ_S, folder, hook) as broker:
        restore(broker, path(release, "operations-backup.xz"))
        operations.check_letters(broker, hook)
        operations.check_rights(broker)


def asking_broker(service):
    """In this form, a service may refuse with 404."""
    service.answer = lambda _: (200, {})
    source = service.source(form="go-auth-status", send_group=True)
    return with_control(Daemon({"plugins": [{"name": "auth", "sources": [source]}]}))


def refuse_once(broker, service):
    """Leaves a session with two messages. One of its filters gets a no, and another one a bare 404."""
    ann = resume(broker, "ann", 0)
    for topic in "denied", "missing", "granted":
        ann.subscribed(topic, qos=1)
    ann.disconnect()
    for topic in "denied", "missing":
        login(broker, "bob").published(topic, topic.encode(), 1)
    refusals = {("ann", "denied"): iter([403]), ("ann", "missing"): iter([404])}
    service.answer = lambda question: (
        next(refusals.get((question["clientid"], question.get("topic")), iter([200])), 500), {})
    resume(broker, "ann", 1)


def has_refusals(archive):
    """Their ages are the added fields 20 and 21 of SUBSCRIBE; see src/journal/record.h."""
    with lzma.open(archive) as file:
        content = file.read()
    return all(re.search(b"(?s)%s\x12\0.\0%c" % field, content) for field in ((b"denied", 20), (b"missing", 21)))


@for_releases("refusals-backup.xz")
def subscriptions_with_an_unconfirmed_refusal_are_restored_with_their_messages(_, release):
    archive = path(release, "refusals-backup.xz")
    if RECORD:
        with contextlib.closing(Deciding()) as service, asking_broker(service) as broker:
            refuse_once(broker, service)
            wait_until(lambda: record(broker, archive) or has_refusals(archive), 30, broker.log)
    assert has_refusals(archive)
    with contextlib.closing(Deciding()) as service, asking_broker(service) as broker:
        assert restore(broker, archive)["subscriptions"] == 3
        take(resume(broker, "ann", 1), "denied", "missing")


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
