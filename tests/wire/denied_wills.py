#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""denied_wills.py - a last will is checked with the mount point of its client (auth plugin)"""
import os

from lib import packet as p
from lib.accounts import add, change
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.emqx import RULES, add_api, gives, rules
from lib.tap import run, test
from lib.users import resume, write_users
from lib.wait import wait_until

MOUNTED = 1


def for_test(_):
    listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "north/"}]
    broker = with_control(Daemon({"listeners": listeners}))
    broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "journal")}]
    return add_api(broker, users=write_users(broker, "reader"))


def connect(broker, **properties):
    """Connects ann and bob with wills. Only ann then gets rules, which deny hers. Returns the reader, too."""
    change(broker, "role-set", role="open", publish="north/#")
    reader = resume(broker, "reader", 0)
    reader.subscribed("#", qos=1)
    clients = []
    for name in "ann", "bob":
        add(broker, name, roles="open")
        will = p.Will("wills/" + name, b"gone", 1, properties=properties)
        clients.append(resume(broker, name, 0, at=MOUNTED, will=will))
    gives(204, broker, "PUT", RULES + "/ann", rules("ann", "deny all wills/#"))
    return reader, clients


def expect_only_bobs(broker, reader):
    reader.taken("north/wills/bob", b"gone")
    wait_until(lambda: ask(broker, "denials")[0]["messages"] == 1, 30)
    reader.expect_quiet()


@test
def a_will_is_denied_like_a_message(broker):
    reader, clients = connect(broker)
    for client in clients:
        client.drop()
    expect_only_bobs(broker, reader)


@test
def so_is_a_delayed_will(broker):
    reader, clients = connect(broker, will_delay_interval=1)
    for client in clients:
        client.drop()
    expect_only_bobs(broker, reader)


@test
def so_is_a_will_after_a_crash(broker):
    connect(broker)
    broker.kill()
    broker.start()
    expect_only_bobs(broker, resume(broker, "reader", 1))


@test
def a_will_is_published_once_the_rules_are_deleted(broker):
    reader, (ann, _) = connect(broker)
    gives(204, broker, "DELETE", RULES + "/ann")
    ann.drop()
    reader.taken("north/wills/ann", b"gone")


run(for_test)
