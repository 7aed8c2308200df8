#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""memory_limits.py - what "memory_limit: auto" finds in containers, which are imitated by their files"""
import os
import pathlib
import shlex

from lib import daemon
from lib.control import ask, with_control
from lib.machine import need_namespaces, unshare
from lib.tap import config, run, test, within
from lib.wait import wait_until

MIB = 1 << 20
MACHINE = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
GROUP_FILES = ("memory.max", "memory/memory.limit_in_bytes")    # of version 2 and 1


def set_group(broker, size):
    for name in GROUP_FILES:
        new = pathlib.Path(broker.dir, "new")
        new.write_text("%s\n" % size)
        new.replace(os.path.join(broker.dir, "groups", name))


def set_meminfo(broker, size):
    """In place, as the file is mounted."""
    with open(os.open(os.path.join(broker.dir, "meminfo"), os.O_WRONLY | os.O_CREAT), "w", encoding="ascii") as file:
        file.write("MemTotal: %15d kB\nMemFree:           1000 kB\n" % (size // 1024))


def given(one):
    need_namespaces()
    broker = with_control(daemon.Daemon())
    os.makedirs(os.path.join(broker.dir, "groups/memory"))
    set_group(broker, one.config.get("group", "max"))
    set_meminfo(broker, one.config.get("meminfo", MACHINE))
    mounts = 'mount --bind "$0/groups" /sys/fs/cgroup && mount --bind "$0/meminfo" /proc/meminfo && exec "$@"'
    script = pathlib.Path(broker.dir, "in-container")
    script.write_text('#!/bin/sh\nexec %s "$@"\n' %
                      shlex.join(unshare("--mount") + ["sh", "-c", mounts, broker.dir, broker.binary]))
    script.chmod(0o755)
    broker.binary = str(script)
    return broker


def get_limit(broker):
    return ask(broker, "status")[0]["memory_limit_bytes"]


def share_of(size):
    return size // 100 * 80


def await_limit(broker, size):
    wait_until(lambda: get_limit(broker) == share_of(size), 60, broker.log)


@test
def outside_a_container_the_limit_only_refuses_growth(broker):
    assert get_limit(broker) == share_of(MACHINE) and broker.logged("it only refuses growth")


@test
@within(90)
@config(meminfo=512 * MIB)
def the_memory_that_a_container_of_proxmox_shows_is_its_limit(broker):
    assert get_limit(broker) == share_of(512 * MIB) and not broker.logged("it only refuses growth")
    set_meminfo(broker, 768 * MIB)
    await_limit(broker, 768 * MIB)


@test
@config(group=4 * MACHINE)
def the_limit_does_not_exceed_the_machine(broker):
    assert get_limit(broker) == share_of(MACHINE) and not broker.logged("it only refuses growth")


@test
@within(90)
@config(group=512 * MIB)
def a_smaller_container_takes_effect_but_a_changed_configuration_does_not(broker):
    broker.settings["limits"] = {"memory_limit": "1GiB"}
    broker.write_settings()
    set_group(broker, MIB)
    await_limit(broker, MIB)
    wait_until(lambda: broker.logged("memory_limit of %d KiB is reached" % (share_of(MIB) // 1024)), 10, broker.log)
    assert not broker.logged("reloaded")


@test
@config(group=512 * MIB)
def files_that_cannot_be_read_for_a_while_do_not_lift_the_limit(broker):
    for name in GROUP_FILES:
        path = pathlib.Path(broker.dir, "groups", name)
        path.with_name("loop").symlink_to(path.name)
        path.with_name("loop").replace(path)
    broker.reload()
    assert get_limit(broker) == share_of(512 * MIB)
    set_group(broker, "max")
    broker.reload()
    assert get_limit(broker) == share_of(MACHINE)


run(given)
