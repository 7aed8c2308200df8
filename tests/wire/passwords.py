# SPDX-License-Identifier: Apache-2.0
"""passwords.py - many clients with wrong passwords at the same time (auth plugin)"""
import contextlib
import os
import pathlib
import re
import socket
import subprocess

from lib import daemon, packet as p
from lib.neighbours import allow_descriptors
from lib.tap import config, figure, reason_codes, run, test, within
from lib.wait import wait_until

TOOL = os.path.join(daemon.BUILD, "vibemq-passwd")
WELCOME, BAD_PASSWORD, BUSY = (b"\x20\x02\x00" + bytes([code]) for code in (0, 4, 3))
FLOOD = 200


class Guarded(daemon.Daemon):
    """A broker with one user, alice, whose password has a hash of the default cost.

    Usually it has one worker. So it does everything in the order of the log, also on a busy machine.
    """

    def __init__(self, one):
        options = dict(one.config)
        super().__init__({"log": {"level": "debug"}, "workers": options.pop("workers", 1)})
        if options.pop("is_measured", False):   # the sanitizer's quarantine would count as the daemon's memory
            self.asan_bounds += ":quarantine_size_mb=1"
        passwd = os.path.join(self.dir, "passwd")
        open(os.open(passwd, os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="utf-8").close()
        subprocess.run([TOOL, passwd, "alice"], input=b"secret", check=True)
        self.settings["plugins"] = [dict({"name": "auth", "users": passwd}, **options)]

    def wrong_passwords(self, before=r"\Z"):
        """The number of passwords that were checked and found wrong, before the log has this text."""
        return len(re.findall("connection refused: wrong password", re.split(before, self.log())[0]))

    @contextlib.contextmanager
    def busy(self):
        """What clients send meanwhile, the broker finds all at once."""
        self.freeze()
        try:
            yield
        finally:
            self.thaw()


def connect_from(broker, host, password, **how):
    """Sends a CONNECT from that address, and returns the connection without waiting for the answer."""
    one = socket.socket()
    one.bind((host, 0))
    one.settimeout(60)
    one.connect(broker.addresses[0])
    one.sendall(p.connect(4, "from-%s-%d" % one.getsockname(), username="alice", password=password, **how))
    return one


@test
@within(120)
def many_wrong_passwords_from_one_address_do_not_delay_another_address(broker):
    with broker.busy():
        clients = [connect_from(broker, "127.0.0.1", "wrong") for _ in range(FLOOD)]
        other = connect_from(broker, "127.0.0.2", "secret")
    assert other.recv(4) == WELCOME
    before = broker.wrong_passwords(before=r" connected: client=from-127\.0\.0\.2")
    figure("%d of %d wrong passwords were checked before the right one from another address" % (before, FLOOD))
    assert before < 20, before      # those whose check had begun, and a few more
    for one in [*clients, other]:
        one.close()


@test
@within(120)
def passwords_of_clients_that_have_left_are_not_checked(broker):
    with broker.busy():
        for one in [connect_from(broker, "127.0.0.1", "wrong") for _ in range(FLOOD)]:
            one.close()
    wait_until(lambda: broker.log().count("awaiting a plugin -> closing") >= FLOOD, 20, "the end of the flood")
    with connect_from(broker, "127.0.0.1", "secret") as other:
        assert other.recv(4) == WELCOME
    figure("%d of %d passwords were checked" % (broker.wrong_passwords(), FLOOD))
    assert broker.wrong_passwords() < FLOOD // 2, broker.wrong_passwords()


@test
@within(120)
@config(max_pending_per_address=10)
@reason_codes
def max_pending_per_address_limits_the_passwords_that_wait(broker):
    with broker.busy():
        clients = [connect_from(broker, "127.0.0.1", "wrong") for _ in range(50)]
    answers = [one.recv(4) for one in clients]
    assert set(answers) == {BAD_PASSWORD, BUSY}, set(answers)
    assert answers.count(BAD_PASSWORD) >= 10
    with connect_from(broker, "127.0.0.1", "secret") as same:
        assert same.recv(4) == WELCOME
    assert broker.logged("too many passwords from its address wait")


@test
@within(120)
@config(max_pending=50, max_pending_per_address=50, workers=2, is_measured=True)
@reason_codes
def clients_that_wait_for_a_password_check_need_little_memory(broker):
    """Each client has a will of 60 kB. The broker refuses clients above the limit at once, although all of them have
    come while it could not run."""
    before, will = broker.resident_kib(), p.Will("w", bytes(60000))
    with broker.busy():
        clients = [connect_from(broker, "127.0.0.%d" % (1 + i % 10), "wrong", will=will) for i in range(1000)]
    answers = [one.recv(4) for one in clients]
    assert BUSY in answers
    grown = broker.peak_kib() - before
    figure("%d of 1000 clients were refused, and memory grew by %d KiB" % (answers.count(BUSY), grown))
    hashing = 4 * 16 * 1024     # yescrypt needs 16 MiB for each of the four passwords that are checked at the same time
    waiting = 50 * 3 * 64       # the CONNECT packet, its copy, and the will
    assert grown < hashing + 2 * waiting + 16 * 1024, grown


@test
@within(120)
def a_crowd_from_one_address_is_not_refused(broker):
    with broker.busy():
        clients = [connect_from(broker, "127.0.0.1", "secret") for _ in range(1200)]
    assert {one.recv(4) for one in clients} == {WELCOME}


@test
@within(120)
@config(is_measured=True)
def hashes_are_computed_one_by_one_if_two_do_not_fit_into_memory(broker):
    before = broker.resident_kib()
    broker.reload(limits={"memory_limit": "%dKiB" % (before * daemon.shadow() + 30 * 1024)})
    with broker.busy():
        clients = [connect_from(broker, "127.0.0.1", "wrong") for _ in range(8)]
    broker.reload()
    clients.append(connect_from(broker, "127.0.0.1", "wrong"))
    assert {one.recv(4) for one in clients} == {BAD_PASSWORD}
    assert broker.peak_kib() - before < 30 * 1024


@test
@within(120)
@config(is_measured=True)
def the_one_hash_that_can_always_run_costs_no_client_its_connection(broker):
    """The hash takes 16 MiB, and only 12 MiB are left below the limit."""
    filler = broker.client("filler", username="alice", password="secret")
    for i in range(40):
        filler.published("ballast/%d" % i, bytes(1000000), 1, retain=True)
    broker.reload(limits={"memory_limit": "%dKiB" % ((broker.resident_kib() + 12 * 1024) * daemon.shadow())})
    clients = [connect_from(broker, "127.0.0.1", "wrong") for _ in range(40)]
    assert {one.recv(4) for one in clients} == {BAD_PASSWORD}
    assert not broker.logged("memory_limit of .* is reached"), broker.log()


@test
@config(workers=3)
def only_the_main_thread_has_the_name_of_the_program(broker):
    broker.client("one", username="alice", password="secret")
    pid = broker.process.pid

    def names():
        return {int(task.name): (task / "comm").read_text().strip()
                for task in pathlib.Path("/proc/%d/task" % pid).iterdir()}

    wait_until(lambda: {"worker-1", "worker-2", "offload"} <= set(names().values()), 10, names)
    assert names()[pid] == "vibemqd"
    if daemon.shadow() == 1:    # the thread sanitizer has a thread of its own
        wait_until(lambda: list(names().values()).count("vibemqd") == 1, 10, names)


os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:4])    # the tests expect at most four checks at a time
allow_descriptors()
run(given=Guarded)
