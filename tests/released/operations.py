# SPDX-License-Identifier: Apache-2.0
"""operations.py - dead letters, the history and rights at the console, for the journals and backups of releases

Archives have what these functions make, so that does not change. Letters and minutes expire after a week, so the
clock of the broker is set to fixed days.
"""
import os
import time

from lib import backups
from lib.accounts import LET_IN, add, add_operator, try_login
from lib.clock import set_clock, with_clock
from lib.control import ask, vibemqctl, with_control
from lib.daemon import BUILD
from lib.pools import POOL, Mortal, Worker, finish, publish_jobs
from lib.users import PASSWORD
from lib.wait import wait_until
from lib.web import Broker, call, log_in

WRITTEN_S = 1767268800      # 2026-01-01 12:00 UTC
READ_S = WRITTEN_S + 86400
EXPORT = "$export/out"
REFUSED, FATAL = [0, 1, 2], [1, 3]      # the payloads of the letters of the export, and of the group
RIGHTS = {"reader": "read", "changer": "change", "seer": "payloads", "chief": "change,payloads"}


def broker_at(time_s, folder, hook):
    broker = Broker(has_token=True, limits={"durable_groups": True, "groups": [{"name": "g", "max_deliveries": 2}]})
    broker.settings["plugins"] += [
        {"name": "persist", "path": os.path.join(folder, "node"), "file_size": "64KiB"},
        {"name": "export", "to": [{"name": "out", "topics": ["out"], "webhook": hook.url}]}]
    os.symlink(os.path.join(BUILD, "vibemqctl"), os.path.join(broker.dir, "vibemqctl"))     # beside its binary
    set_clock(broker, time_s - int(time.time()))
    return with_clock(backups.with_users(with_control(broker)))


def await_letters(broker, expected):
    def counted():
        return {line["of"]: line["letters"] for line in ask(broker, "dead-letters")}
    wait_until(lambda: counted() == expected, 60, counted)


def fill(broker, hook):
    for user, rights in RIGHTS.items():
        add_operator(broker, user, rights)
    add(broker, "device")
    hook.always(422, b"no such order")
    wait_until(lambda: ask(broker, "exports")[0]["state"] == "running", 30)
    publish_jobs(broker.client("publisher"), REFUSED, topic="out")
    member = Mortal([broker], FATAL)
    publish_jobs(broker.client("publisher"), range(5))
    member.finish([0, 2, 4])
    member.work_until(lambda: any(line["of"] == POOL and line["letters"] == 2 for line in ask(broker, "dead-letters")))
    await_letters(broker, {EXPORT: len(REFUSED), POOL: len(FATAL)})


def without_ages(lines):
    return [{key: value for key, value in line.items() if key not in ("ago_s", "age_s", "expires_after_s")}
            for line in lines]


def read_history(broker):
    """What a broker at READ_S tells of the day before."""
    lines = ask(broker, "timeline", until="12h")
    lines += [line for line in ask(broker, "charts", since="7d")
              if line["type"] == "step" and line["since_s"] < WRITTEN_S + 3600]
    return without_ages(lines)


def read_answers(broker):
    letters = [line for of in (EXPORT, POOL) for line in ask(broker, "dead-letters-show", of=of, values=True)]
    return read_history(broker) + without_ages(letters)


def check_letters(broker, hook):
    await_letters(broker, {EXPORT: len(REFUSED), POOL: len(FATAL)})
    of_export, of_group = (ask(broker, "dead-letters-show", of=of, values=True) for of in (EXPORT, POOL))
    assert [(line["topic"], int(line["value"])) for line in of_export] == [("out", n) for n in REFUSED], of_export
    assert sorted((line["topic"], int(line["value"])) for line in of_group) == [("jobs/a", n) for n in FATAL], of_group
    assert all("no such order" in line["reason"] for line in of_export), of_export
    member = Worker(broker, "new")
    wait_until(lambda: ask(broker, "exports")[0]["state"] == "running", 30)
    for of in EXPORT, POOL:
        vibemqctl(broker, "dead-letters", "resend", of)
    assert finish([member], len(FATAL)) == FATAL
    wait_until(lambda: [event["id"] for event in hook.events()] == [line["id"] for line in of_export], 60, hook.events)
    assert list(map(int, hook.payloads())) == REFUSED
    await_letters(broker, {})


def check_rights(broker):
    for user, rights in RIGHTS.items():
        token = log_in(broker, user)
        assert set(call(broker, "/whoami", token=token)[1]["rights"]) == {"read", *rights.split(",")}, user
        assert call(broker, "/logout", {}, token)[0] == 200
    assert try_login(broker, "device") == LET_IN
    assert call(broker, "/login", {"user": "device", "password": PASSWORD}, "")[0] == 401
