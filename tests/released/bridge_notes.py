#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""bridge_notes.py - a bridge finds the notes and the sessions that it has had in a release"""
import json
import os
import subprocess
import tempfile

from lib.cluster import Node, all_retained
from lib.control import ask, vibemqctl, with_control
from lib.daemon import BUILD
from lib.journal import broker_on_disk
from lib.proxy import Proxy
from lib.tap import run
from lib.wait import wait_until
from released import bridged
from released.archives import restore
from released.releases import for_releases, unpack


def hub_address(release):
    """It is a part of the notes' topics. The tests of releases run in parallel, so each has its own."""
    return "127.84.%d.%d" % tuple(bytes.fromhex(release[:4])), 11883


def new_hub(folder):
    return with_control(broker_on_disk(os.path.join(folder, "hub")))


def new_site(folder, release):
    os.makedirs(folder, exist_ok=True)
    site = with_control(broker_on_disk(os.path.join(folder, "site")))
    site.settings["plugins"].append(bridged.bridge_to(hub_address(release)))
    return site


def write_outage(folder, release):
    with new_hub(folder) as hub, Proxy(hub_address(release), hub.addresses[0]) as line, \
            new_site(folder, release) as site:
        bridged.fill(hub, site, "a")
        wait_until(lambda: len(subscriptions(hub)) == 2, 30, "the subscription that marks the session")
        line.disconnect()
        bridged.change(hub, site, "a")


def subscriptions(broker):
    return {(line["client"], line["filter"]) for line in ask(broker, "subscriptions")
            if not line["client"].startswith("auto-")}


def check_outage(folder, release, site, notes):
    with new_hub(folder) as hub:
        before = subscriptions(hub)
        wait_until(lambda: all_retained(site, "$bridge/#") == notes, 30, lambda: all_retained(site, "$bridge/#"))
        with Proxy(hub_address(release), hub.addresses[0]):
            bridged.await_changes([hub, site], "a")
            wait_until(lambda: subscriptions(hub) == before, 30, lambda: (before, subscriptions(hub)))


def copy_without_subscriptions(journal):
    """A broker starts on the copy without the plugin bridge, which would rename the notes."""
    tool, copy = os.path.join(BUILD, "vibemq-journal"), journal + "-copy"
    lines = subprocess.check_output([tool, "dump", journal], text=True).splitlines(True)
    os.mkdir(copy)
    subprocess.run([tool, "load", copy], check=True, text=True, capture_output=True,
                   input="".join(line for line in lines if json.loads(line)["type"] != "subscribe"))
    return copy


@for_releases("bridge.tar.xz")
def retained_changes_of_an_outage_reach_both_brokers(folder, release):
    restore(release, "bridge.tar.xz", folder, lambda to: write_outage(to, release))
    backup = os.path.join(folder, "backup")
    with with_control(broker_on_disk(copy_without_subscriptions(os.path.join(folder, "site")))) as bare:
        vibemqctl(bare, "backup", backup)
        stored, n_retained = all_retained(bare, "$bridge/#"), len(all_retained(bare, "#"))

    # Notes that arrive later, here from a backup, get the ID of a new bridge.
    with new_site(os.path.join(folder, "new"), release) as site:
        bridged.publish(site, "a", valve=b"closed")
        (id,) = bridged.note_ids(site)
    notes = {"$bridge/%s/%s" % (id, topic.split("/", 2)[2]) if bridged.has_id(topic) else topic: value
             for topic, value in stored.items()}
    with new_site(os.path.join(folder, "restored"), release) as site:
        vibemqctl(site, "restore", backup)
        assert all_retained(site, "$bridge/#") == notes

    # A single broker needs no room for more retained messages.
    site = new_site(folder, release)
    site.settings["limits"] = {"max_retained_messages": n_retained + len(notes)}
    with site:
        wait_until(lambda: bridged.note_ids(site) == {id}, 30, "the ID of a new bridge")
    with new_site(folder, release) as site:
        check_outage(folder, release, site, notes)

    # A node first asks for the versions of the others.
    again, node = unpack(release, "bridge.tar.xz", os.path.join(folder, "again")), Node(1, join_timeout="100ms")
    node.settings["plugins"] += [{"name": "persist", "path": os.path.join(again, "site"), "file_size": "64KiB"},
                                 bridged.bridge_to(hub_address(release))]
    with node:
        check_outage(again, release, node, notes)


run(given=lambda _: tempfile.TemporaryDirectory(prefix="vibemq-"))
