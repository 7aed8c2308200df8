#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""users.py - two users want the same client identifier, at different nodes: it belongs to the one with a session"""
import contextlib
import itertools
import threading

from lib import cluster
from lib.mqtt import Closed
from lib.pair import Secured, ask_with_clean_start, with_answers_in_time
from lib.tap import config, reason_codes, run, test, within
from lib.wait import TooLate, wait_until

FOREVER = {"session_expiry_interval": 1000}
ALICE = {"username": "alice", "properties": FOREVER}
EVE = {"username": "eve", "properties": FOREVER}


def for_test(one):
    return Secured(**{"secured": True, "checked": True, "n": 2, "claim_timeout": "60s", **one.config})


def ask(node, user, name="c"):
    """Connects as this user, and returns the connection and CONNACK."""
    client = node.open()
    client.connect(name, clean=False, **user)
    return client, client.receive(20)


def await_session(node, name):
    """Alice finds her session as soon as that of the other user has ended."""
    def is_there():
        client, answer = ask(node, ALICE, name)
        client.drop()
        return answer.reason == 0 and answer.session_present
    wait_until(is_there, 20, node.log)


@contextlib.contextmanager
def another_user_tries(name, *nodes):
    """It connects to these nodes again and again, and must not be let in."""
    answers, is_over, is_late = [], threading.Event(), threading.Event()

    def try_to_connect(node):
        try:
            while not (answers and is_over.is_set()):
                with contextlib.suppress(Closed):
                    other, answer = ask_with_clean_start(node, name, **EVE)
                    answers.append(answer.reason)
                    other.drop()
        except TooLate:
            is_late.set()

    threads = [threading.Thread(target=try_to_connect, args=(node,)) for node in nodes]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
        if is_late.is_set():
            raise TooLate
    assert answers and 0 not in answers, answers


@test
@config(copy=False)
def a_user_keeps_the_client_identifier_while_reconnecting(nodes):
    def attempt(name):
        client = nodes[1].client(name, clean=False, **ALICE)
        with another_user_tries(name, nodes[2]):
            for _ in range(cluster.ROUNDS or 50):
                client.drop()
                client, answer = ask(nodes[1], ALICE, name)
                assert (answer.reason, answer.session_present) == (0, 1), answer
    with_answers_in_time(nodes, attempt)


@test
@within(90)
@config(n=3, copy=False)
@reason_codes
def a_session_moves_with_its_user_while_another_one_tries_at_all_nodes(nodes):
    def attempt(name):
        nodes[1].client(name, clean=False, **ALICE).disconnect()
        n_accepted = 0
        with another_user_tries(name, *nodes.nodes):
            for node in itertools.cycle(nodes.nodes):
                client, answer = ask(node, ALICE, name)
                client.drop()
                assert answer.reason or answer.session_present, answer
                n_accepted += answer.reason == 0
                if n_accepted == (cluster.ROUNDS or 50):
                    break
    with_answers_in_time(nodes, attempt)


@test
@config(n=3, takeover=True)
@reason_codes
def another_user_does_not_get_the_client_identifier_because_a_node_is_dead(nodes):
    for name in ("stays", "leaves"):
        nodes[1].client(name, **ALICE)
    nodes[1].kill()
    stays, leaves = nodes[2].open(), nodes[2].open()
    stays.connect("stays", **EVE)
    leaves.connect("leaves", **EVE)
    if leaves.receive(20).reason == 0:      # nobody knew of the session yet
        leaves.disconnect()
    if stays.receive(20).reason == 0:
        stays.expect_closed(timeout=20)
    for name in ("stays", "leaves"):
        await_session(nodes[3], name)


@test
@config(behind_proxy=(1, 2), copy=False, settings={"drain_timeout": "60s"})
@reason_codes
def messages_of_a_session_do_not_go_to_another_user(nodes):
    for proxy in nodes.proxies.values():
        proxy.close()
    wait_until(lambda: not nodes[1].peers() and not nodes[2].peers(), 10, "the end of the links")
    for node, user in ((nodes[1], ALICE), (nodes[2], EVE)):
        client = node.client("c", **user)
        client.subscribed("t", qos=1)
        client.disconnect()
        if user is ALICE:       # before gossip can tell node1 that eve has subscribed, too
            node.client("").published("t", b"for alice", 1)
    for proxy in nodes.proxies.values():
        proxy.open()
    cluster.await_mesh(nodes.nodes)
    nodes[1].stop()
    wait_until(lambda: nodes[2].logged("session of client=c user=alice has come from another node"), 10, nodes[2].log)
    nodes[2].client("").published("t", b"for all", 1)
    client, answer = ask(nodes[2], EVE)
    assert answer.session_present, answer
    client.taken("t", b"for all")


run(for_test)
