#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""derived.py - the same settings give the same names and digests as in the last release

Nodes store these values, or compare them in a rolling upgrade: see docs/internals/derived-names.md. If a test here
fails, change the code, and never the recorded value. A new setting may have a new digest of its own. A new default
may change a digest if upgrade-steps.yaml lists it, but never a stored name.
"""
import contextlib
import functools
import json
import pathlib
import re
import socket

from lib.control import ask
from lib.daemon import Daemon, shadow
from lib.exports import Hook
from lib.machine import need_ipv6
from lib.pair import Secured
from lib.secure import Authority
from lib.tap import diagnose, run, skip, test
from lib.wait import wait_until
from released.releases import RECORD, for_releases, path
from released.settings import FILES, each_variant, make_files, read, read_upgraded, write
from released.steps import assert_listed

CLOSED = "127.83.0.1", 11883    # it is a part of the digests


def recorded(release, name, value):
    """Returns what the release has recorded, which is `value` while it does so."""
    if RECORD:
        write(path(release, name), json.dumps(value, indent=1, sort_keys=True) + "\n")
    return json.loads(read(path(release, name)))


@contextlib.contextmanager
def closed_port():
    with socket.socket() as closed:
        closed.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)    # tests share it, as none listens
        closed.bind(CLOSED)
        yield "%s:%d" % CLOSED


def find_values(broker):
    values = {line["setting"]: "%(value)s, rule %(rule)d" % line for line in ask(broker, "digests-here", node="node1")}
    status = ask(broker, "status")[0]
    values.update({"status." + key: status[key] for key in ("password_files", "acl_files")})
    for topic in "c/1", "here/a/1":     # a bridge notes a clearing that it cannot forward
        ask(broker, "publish", topic=topic, payload="1", retain=True)
        ask(broker, "retained", filter=topic, clear=True)
    values["notes"] = sorted(line["topic"] for line in ask(broker, "retained", filter="$bridge/#"))
    assert len(values["notes"]) == sum(key.startswith("bridge.") for key in values) > 0, values
    return values


def check_digests(authority, release, name):
    """The record has all values of the first variant, and of each other one those that differ from them."""
    if shadow() > 1:
        skip("the thread sanitizer crashes in the C11 threads of librdkafka")
    make_files(authority, release)
    files = {**FILES, **{file: read(authority.path(file)) for file in ("ca.pem", "crl.pem") if name == "options"}}
    for file, text in (files if RECORD else recorded(release, name + "-digests.json", None)["files"]).items():
        write(authority.path(file), text)
    with closed_port() as closed:
        found = each_variant(authority, read_upgraded(release, name + ".yaml"), closed, find_values)
    changes = [{key: value for key, value in one.items() if value != found[0].get(key)} for one in found]
    record = recorded(release, name + "-digests.json", {"files": files, "first": found[0], "variants": changes})
    differences = {}
    for i, (now, change) in enumerate(zip(found, record["variants"])):
        then = {**record["first"], **change}
        assert now["notes"] == then["notes"], "in variant %d, bridges would not find their stored notes" % i
        differences.update({key: (i, then[key], now.get(key)) for key in then if then[key] != now.get(key)})
        added = [key for key in now.keys() - then.keys() if not now[key].endswith("rule 0")]
        assert not added, "the release lacks %s, so these must be VMQ_DIGEST_OPTIONAL" % added
    for key, values in differences.items():
        diagnose("%s in variant %d was %s, and is %s" % (key, *values))
    assert_listed(name + "-digests.json", differences)


@for_releases("options-digests.json")
def every_option_gives_the_same_digests_and_notes(authority, release):
    check_digests(authority, release, "options")


@for_releases("defaults-digests.json")
def the_defaults_give_the_same_digests_and_notes(authority, release):
    check_digests(authority, release, "defaults")


@for_releases("hosts-digests.json")
def addresses_that_do_not_look_like_loopback_give_the_same_digests(authority, release):
    need_ipv6()
    check_digests(authority, release, "hosts")


def g_str_hash(text):
    return functools.reduce(lambda value, byte: (value * 33 + byte) % 2 ** 32, text.encode(), 5381)


@test
def the_mark_of_a_boot_in_the_label_of_an_export_is_derived_as_before(authority):
    nodes, journal = Secured(secured=True, n=1), pathlib.Path(authority.path("journal"))
    mark = (g_str_hash(read("/proc/sys/kernel/random/boot_id")) + g_str_hash("node1") | 1) % 2 ** 24
    with Hook() as hook:
        hook.always(503)
        nodes[1].settings["plugins"] += [{"name": "persist", "path": str(journal)},
                                         {"name": "export", "to": [{"webhook": hook.url, "topics": ["t"]}]}]
        with nodes:
            wait_until(lambda: len(find_owners(nodes)) == 1, 30)
            nodes[1].client().published("t", b"1", 1)
    label = b"[0-9a-f]{34}%06x[0-9a-f]{10}" % mark
    assert any(re.search(label, file.read_bytes()) for file in journal.rglob("*.wal"))


def find_owners(nodes):
    """The identifier of each bridge's and export's local client, and the node at which that is connected."""
    return sorted("%s at %s" % (line["client"], node.name) for node in nodes.nodes
                  for line in node.answer("clients") if line.get("connected"))


@for_releases("owners.json")
def each_bridge_and_export_has_the_same_client_identifier_and_node(_, release):
    nodes = Secured(secured=True, n=2)
    with Daemon() as hub, Hook() as hook:
        names, address = "abcdefgh", "mqtt://%s:%d" % hub.addresses[0]
        remotes = [{"name": name, "address": address, "client_id": name, "topics": [{"out": "t"}]} for name in names]
        exports = [{"name": name, "webhook": hook.url, "topics": ["t"]} for name in names]
        for node in nodes.nodes:
            node.settings["plugins"] += [{"name": "bridge", "remotes": remotes}, {"name": "export", "to": exports}]
        with nodes:
            wait_until(lambda: len(find_owners(nodes)) == 2 * len(names), 30, lambda: find_owners(nodes))
            expected = recorded(release, "owners.json", find_owners(nodes))
            wait_until(lambda: find_owners(nodes) == expected, 30, lambda: find_owners(nodes))


run(given=lambda _: Authority())
