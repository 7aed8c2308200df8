#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""reload_files.py - a reload parses password files and ACL files outside the workers, and only if they have changed"""
import contextlib
import fcntl
import os
import re
import signal

from lib import packet as p, tiny
from lib.control import Operator, ask, with_control
from lib.tap import run, test
from lib.users import Guarded, login, roles, write, write_users
from lib.wait import wait_until

ROLES = roles(admin=["#"], ann=["ann/#"])


def make_broker(_):
    broker = with_control(Guarded(ROLES))
    broker.settings["log"] = {"level": "debug"}
    return broker


def count(broker, pattern):
    return len(re.findall(pattern, broker.log(), re.M))


def parses(broker):
    return [count(broker, r"parsing \S+/%s$" % name) for name in ("passwd", "acl")]


def reload(broker):
    return ask(broker, "reload")[0]


def may_publish(broker, user, topic):
    client = login(broker, user, "")
    reason = client.expect(p.PUBACK, id=client.publish(topic, b"", 1)).reason
    client.disconnect()
    return reason < 0x80


@contextlib.contextmanager
def held_reload(broker):
    """Yields an operator whose reload has read the password file, and waits in open() for a lease on the ACL file."""
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    operator = Operator(broker)
    with open(broker.auth["acl"], encoding="utf-8") as file:
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        operator.send("reload")
        wait_until(lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK, 10)
        yield operator


def send_and_await(broker, command):
    """Returns an operator whose command the broker has begun to run."""
    operator = Operator(broker)
    operator.send(command)
    for _ in range(2):      # each answer takes more turns of the broker's loop than the start of a command
        ask(broker, "status")
    return operator


@test
def only_a_file_with_another_content_is_parsed_again(broker):
    assert parses(broker) == [1, 1]
    write(broker, "acl", ROLES)
    assert reload(broker)["type"] == "reloaded" and parses(broker) == [1, 1]

    before = os.stat(broker.auth["acl"])
    write(broker, "acl", ROLES.replace("ann/#", "new/#"))
    os.utime(broker.auth["acl"], ns=(before.st_atime_ns, before.st_mtime_ns))
    assert reload(broker)["type"] == "reloaded" and parses(broker) == [1, 2]
    assert may_publish(broker, "ann", "new/1") and not may_publish(broker, "ann", "ann/1")


@test
def a_failed_reload_keeps_the_files_that_are_in_force(broker):
    write_users(broker, "admin")
    write(broker, "acl", "anonymous: [missing]\n")
    for _ in range(2):
        assert 'there is no role "missing"' in reload(broker)["error"]
        assert may_publish(broker, "ann", "ann/1")
    assert parses(broker) == [3, 3]
    write_users(broker, "admin", "ann", "bob")
    write(broker, "acl", ROLES)
    assert reload(broker)["type"] == "reloaded" and parses(broker) == [3, 3]


@test
def each_reload_repeats_the_warnings_about_an_unchanged_file(broker):
    for text, warning in (("user ann\ntopic read a/*\n", r"acl:2: \* is no wildcard"),
                          (roles(ann=["a/*"]), r"acl:2:\d+: publish: \* is no wildcard"),
                          (roles(ann=["a\u2013b"]), r"acl:2:\d+: .*publish.*typographic dash")):
        write(broker, "acl", text)
        expected = [1, parses(broker)[1] + 1]
        for n in (1, 2):
            assert reload(broker)["type"] == "reloaded"
            assert count(broker, warning) == n and parses(broker) == expected, broker.log()


@test
def a_file_that_has_left_the_configuration_is_forgotten(broker):
    first = broker.auth["acl"]
    broker.auth["acl"] = write(broker, "other", ROLES)
    broker.reload()
    wait_until(lambda: broker.logged(r"forgetting a version of \S+/acl\n"), 10)
    broker.auth["acl"] = first
    broker.reload()
    assert parses(broker) == [1, 2]


@test
def clients_are_served_with_the_old_rights_while_a_reload_reads_a_new_path(broker):
    broker.auth["acl"] = write(broker, "other", roles(ann=["new/#"]))
    broker.write_settings()
    with held_reload(broker) as operator:
        assert may_publish(broker, "ann", "ann/1") and not operator.has_line()
    assert operator.rest()[0]["type"] == "reloaded"
    assert may_publish(broker, "ann", "new/1") and not may_publish(broker, "ann", "ann/1")


@test
def requests_during_a_reload_share_one_that_reads_the_files_again(broker):
    with held_reload(broker) as first:
        write_users(broker, "admin", "ann", "carl")
        broker.signal(signal.SIGHUP)
        send_and_await(broker, "reload").close()
        second = send_and_await(broker, "reload")
    assert first.rest()[0]["type"] == second.rest()[0]["type"] == "reloaded"
    login(broker, "carl")
    assert count(broker, "broker: configuration reloaded$") == 2 and parses(broker) == [2, 1]


@test
def a_reload_does_not_wait_behind_blocked_jobs_such_as_name_lookups(broker):
    broker.stop()
    broker.settings["plugins"].insert(0, tiny.section("on_connect", "a"))
    broker.start()
    obstacle = write(broker, "obstacle", "")
    try:
        for _ in range(os.cpu_count() + 8):
            client = broker.open()
            client.connect(obstacle, username="a=stuck")
            assert client.expect(p.CONNACK).reason >= 0x80
        write(broker, "acl", roles(ann=["new/#"]))
        assert reload(broker)["type"] == "reloaded"
    finally:
        os.remove(obstacle)
    assert may_publish(broker, "ann", "new/1")


@test
def a_reload_does_not_end_a_later_drain(broker):
    with held_reload(broker) as first:
        second = send_and_await(broker, "drain")
    assert first.rest()[0]["type"] == "reloaded" and second.rest()[0]["type"] == "draining"
    assert ask(broker, "status")[0]["code"] == "draining"


@test
def a_stop_ends_a_reload_without_applying_it(broker):
    write_users(broker, "admin")
    with held_reload(broker):
        broker.signal(signal.SIGHUP)
        broker.signal(signal.SIGTERM)
        wait_until(lambda: broker.logged("SIGTERM received"), 10)
    assert broker.wait_exit() == 0
    assert broker.logged("stays in use: the broker is stopping") and not broker.logged("reloaded")


run(make_broker)
