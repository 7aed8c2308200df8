# SPDX-License-Identifier: Apache-2.0
"""contents.py - long queues and imported users, for the journals and backups of releases

Archives have what these functions make, so that does not change.
"""
import hashlib
import os

from lib import backups
from lib.accounts import BAD_PASSWORD, LET_IN, try_login
from lib.backlogs import drain, leave, pile_up
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.pools import Worker, hold
from lib.wait import wait_until

N_JOBS, SIZE = 320, 30000       # a group gets its first segment at 8 MiB
N_READ = 11     # by the client "backend", which leaves as many unacknowledged
SALT, PASSWORD = "00ff$ä", "pass wörd"
BCRYPT = "$2b$04$eeeeeeeeeeeeeeeeeeeeeezEGF9ZNGxp5/o7x4TOOLRVFSDaHpij2"


def queueing_broker(folder, hook):
    return backups.with_users(with_control(Daemon({
        "limits": {"durable_groups": True, "max_queued_messages": 0, "max_queued_bytes": "1GiB"},
        "plugins": [{"name": "persist", "path": os.path.join(folder, "node"), "file_size": "512KiB"},
                    {"name": "export",
                     "to": [{"name": "out", "topics": ["out"], "webhook": hook.url, "batch_size": 8}]}]})))


def backend(broker, **how):
    """Its session never expires, however old the archive is."""
    return Worker(broker, "backend", N_READ, expiry=0xFFFFFFFF, filters=("jobs/#",), **how)


def member(broker, group):
    return Worker(broker, "of-" + group, filters=("$share/g/" + group,))


def publish(broker, numbers):
    """Each queue has its own topic, because shared messages stay longer in memory."""
    for topic in "jobs/a", "out", "idle", "returned":
        pile_up(broker, numbers, topic=topic, size=SIZE)


def fill_queues(broker, hook):
    """Those of a session, an export and two groups. A member returns the first jobs of one of these."""
    hook.always(503)
    leave(backend(broker))
    leave(member(broker, "idle"))
    quitter = member(broker, "returned")
    publish(broker, range(N_JOBS - 1))
    wait_until(lambda: sum(line.get("on_disk_bytes", 0) > 0 for line in ask(broker, "queues")) >= 4, 30,
               lambda: str(ask(broker, "queues")))
    hold([quitter], 4)
    leave(quitter)
    reader = backend(broker, session_present=1)
    hold([reader], N_READ)
    reader.work()
    hold([reader], 2 * N_READ)
    leave(reader)
    broker.await_idle()
    publish(broker, [N_JOBS - 1])       # its acknowledgement waits for the journal


def check_queues(broker, hook):
    """One more job shows that the subscriptions are there, too."""
    jobs = list(range(N_JOBS + 1))
    publish(broker, [N_JOBS])
    assert drain(backend(broker, session_present=1), N_JOBS) == jobs[N_READ:]
    for group in "idle", "returned":
        assert drain(member(broker, group), N_JOBS) == jobs, group
    wait_until(lambda: len(hook.requests) >= len(jobs), 60, lambda: str(ask(broker, "exports")))
    assert sorted(map(int, hook.payloads())) == jobs


def hashes():
    """Each user's hash, and the options of `vibemqctl user import`."""
    def digest(text, name="sha256"):
        return hashlib.new(name, text.encode()).hexdigest()

    return {**{name: (digest(SALT + PASSWORD, name), "") for name in ("md5", "sha1", "sha256", "sha512")},
            "either": (digest(PASSWORD + SALT), ""), "bcrypt": (BCRYPT, ""),
            "prefix": (digest(SALT + PASSWORD), "--salt-position prefix"),
            "suffix": (digest(PASSWORD + SALT), "--salt-position suffix"),
            "unsalted": (digest(PASSWORD), "--salt-position disable"),
            "plain": (PASSWORD + SALT, "--algorithm plain"),
            "pbkdf2": (hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), SALT.encode(), 9).hex(),
                       "--algorithm pbkdf2 --mac-fun sha256 --iterations 9")}


def import_users(broker):
    for user, (hash, words) in hashes().items():
        rows = "user_id,password_hash,salt\n%s,%s,%s\n" % (user, hash, SALT)
        vibemqctl(broker, "user", "import", backups.write(broker.dir, "users.csv", rows.encode()), *words.split())


def check_imported_users(broker):
    for user in hashes():
        assert try_login(broker, user, PASSWORD + "x") == BAD_PASSWORD, user
        assert try_login(broker, user, PASSWORD) == LET_IN, user
