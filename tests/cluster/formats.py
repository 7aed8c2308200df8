#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""formats.py - nodes tell each other which format of journal records they read and write"""
from lib.fake_peer import CAPS, FakePeer
from lib.pair import Pair
from lib.tap import run, test


def for_test(one):
    return Pair(**one.config)


def greet(node, name, words):
    fake = FakePeer(node, name, CAPS + words)
    fake.await_end()
    fake.socket.close()
    return fake.greeting["trailing"]


@test
def a_node_names_its_formats_and_accepts_those_that_agree(nodes):
    for i, words in enumerate(["", " reads=2 writes=2", " reads=3 writes=2", " reads=4 writes=3"]):
        assert b" reads=4 writes=2" in greet(nodes[1], "other%d" % i, words)
    assert not nodes[1].logged("another format"), nodes[1].log()


@test
def a_node_that_writes_a_later_format_is_reported(nodes):
    greet(nodes[1], "later", " reads=5 writes=5")
    assert nodes[1].logged("node later has another format of the journal"), nodes[1].log()


@test
def a_format_that_is_no_number_is_not_trusted(nodes):
    greet(nodes[1], "odd", " reads=two")
    assert nodes[1].logged("node odd has another format of the journal"), nodes[1].log()


run(given=for_test)
