#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""formats.py - nodes tell each other their release, and which format of journal records they read and write"""
import re
import subprocess
from pathlib import Path

from lib.cluster import await_mesh
from lib.control import start_vibemqctl
from lib.fake_peer import CAPS, WORDS, FakePeer
from lib.pair import Secured
from lib.tap import config, run, test, within
from lib.verdicts import await_output


def for_test(one):
    return Secured(**one.config)


def greet(node, name, words, caps=WORDS):
    fake = FakePeer(node, name, caps + words)
    fake.await_end()
    fake.socket.close()
    return fake.greeting["trailing"]


@test
def a_node_names_its_formats_and_accepts_those_that_agree(nodes):
    for i, words in enumerate([" reads=4 writes=2", " reads=2 writes=2", " reads=3 writes=2", " reads=4 writes=3"]):
        assert b" reads=4 writes=2" in greet(nodes[1], "other%d" % i, words)
    assert not nodes[1].logged("another format"), nodes[1].log()


@test
def a_node_that_writes_a_later_format_is_reported(nodes):
    greet(nodes[1], "later", " reads=5 writes=5")
    assert nodes[1].logged("node later has another format of the journal"), nodes[1].log()


@test
def a_format_that_is_no_number_is_not_trusted(nodes):
    greet(nodes[1], "odd", " reads=two writes=2")
    assert nodes[1].logged("node odd has another format of the journal"), nodes[1].log()


def release(node, step):
    major, minor, _ = node.status()["version"].split(".")
    return "%s.%d.9" % (major, int(minor) + step)


@test
def a_node_that_is_two_releases_ahead_is_reported(nodes):
    own = nodes[1].status()["version"]
    for i, version in enumerate([release(nodes[1], -1), own, release(nodes[1], 1), "odd"]):
        assert b" release=" + own.encode() in greet(nodes[1], "near%d" % i, " release=" + version, CAPS)
    assert not nodes[1].logged("release apart"), nodes[1].log()
    greet(nodes[1], "far", " release=" + release(nodes[1], 2), CAPS)
    assert nodes[1].logged("node far has version %s, .* release apart" % release(nodes[1], 2)), nodes[1].log()


@test
@within(120)
@config(secured=True)
def status_warns_of_a_skipped_release_and_the_verdict_stays(nodes):
    def warnings():
        with start_vibemqctl(nodes[1], "status", stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
            return process.communicate()[1]

    assert "release" not in warnings()
    own = nodes[2].status()["version"]
    old = re.sub(r"\d", "0", own)
    nodes[2].stop()
    for original in [Path(nodes[2].binary), *Path(nodes[2].plugin_dir).glob("*.so")]:
        copy = Path(nodes[2].dir, original.name)
        copy.write_bytes(original.read_bytes().replace(own.encode() + b"\0", old.encode() + b"\0"))
        copy.chmod(0o755)
    nodes[2].binary, nodes[2].plugin_dir = str(Path(nodes[2].dir, "vibemqd")), nodes[2].dir
    nodes[2].start()
    await_mesh(nodes.nodes)
    await_output(nodes[1], "status", "warning: node2 has version %s, and node. has %s: .* release apart" % (old, own))
    await_output(nodes[1], "health", "healthy")


run(given=for_test)
