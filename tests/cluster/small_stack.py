#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""small_stack.py - nothing that is deeply nested crashes a node whose threads have a stack of 512 KiB"""
import json
import os
import resource
import sys

from lib import cluster
from lib.cluster import Node
from lib.control import Operator, ask, with_control
from lib.daemon import Daemon, shadow
from lib.exports import Hook
from lib.issuer import encode, try_token
from lib.partner import Partner
from lib.tap import run, test, within
from lib.users import write
from lib.wait import wait_until

STACK_BYTES = (512 << 10) * shadow()    # the thread sanitizer keeps its own state in the stack of each thread
DEEP = "[" * 12000      # so many fit into a token
# A lax parser can misread these escapes, quotes and comments, and then finds brackets outside of strings.
TEXTS = ["[" * 64 + "]" * 64, '{"a":' * 64 + "1" + "}" * 64,     # the most that is parsed
         DEEP, '{"a":' * 8000, '{"a":["\\u1",",%s"]}' % DEEP, '{"a":["\\ud800",",%s"]}' % DEEP,
         "{'a':['\"'," + DEEP, '{"a":/*"*/' + DEEP, '{"a":' + "[']'," * 9000]


def given(_):
    """Programs that the test starts inherit the limit."""
    resource.setrlimit(resource.RLIMIT_STACK, (STACK_BYTES, resource.getrlimit(resource.RLIMIT_STACK)[1]))
    return Hook()


@test
@within(120)
def a_peer_gossips_brackets_as_its_subscriptions(_):
    program = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "tests", "interop", "pynode.py")
    with Node(1, seeds=[], gossip_interval="100ms") as node, Partner("py", [
            sys.executable, program, "--node-id", "py", "--gossip", cluster.gossip_address(9), "--interval", "0.1",
            "--peer", cluster.peer_address(9), "--seed", cluster.gossip_address(1)]) as peer:
        publisher = node.client("publisher")
        for i, text in enumerate(TEXTS):
            peer.tell("set", "subscriptions", text)
            peer.tell("set", "peer_addr", "127.0.0.1:%d" % (i + 1))     # gossip keeps the order of the two
            wait_until(lambda: "127.0.0.1:%d'" % (i + 1) in str(ask(node, "peers")), 30, lambda: ask(node, "peers"))
        peer.tell("set", "peer_addr", cluster.peer_address(9))
        peer.tell("sub", "plain")
        cluster.await_interest(publisher, "plain")


@test
def a_request_at_the_control_socket_is_nested(_):
    with with_control(Daemon()) as broker:
        operator = Operator(broker)
        for text in TEXTS:
            operator.socket.sendall(text.encode() + b"\n")
            assert operator.rest()[0]["type"] == "error", text[:20]
        for text in (json.dumps({"command": "clients", "client": "\U0001F600["}),
                     json.dumps({"command": "publish", "topic": "a", "payload": "'\\u1" + DEEP})):
            operator.socket.sendall(text.encode() + b"\n")
            assert all(line["type"] != "error" for line in operator.rest()), text[:20]


@test
def the_header_of_a_token_is_nested(_):
    broker = Daemon()
    broker.settings["plugins"] = [{"name": "auth", "sources": [{"jwt": {"secret": write(broker, "secret", "s" * 40)}}]}]
    with broker:
        for text in TEXTS:
            assert try_token(broker, ".".join(map(encode, (text.encode(), b"{}", b"sign"))).encode()) >= 0x80, text[:20]


@test
@within(120)
def the_answer_of_a_coordinator_is_nested(hook):
    hook.answer = lambda _: (200, TEXTS[len(hook.requests) % len(TEXTS)].encode())
    node = Node(1, seeds=[], coordinator="etcd", etcd={"endpoints": [hook.url.removesuffix("/in")]})
    node.options["secret_file"] = write(node, "secret", "the only key of the test cluster: 1\n")
    node.settings["plugins"].append({"name": "persist", "path": node.dir + "/journal", "file_size": "64KiB"})
    try:
        node.spawn()
        wait_until(lambda: len(hook.requests) > len(TEXTS) or not node.is_running(), 60, node.log)
        assert node.is_running() and node.logged("an unexpected answer"), node.log()
        node.stop()
    finally:
        node.close()


@test
@within(120)
def topics_and_filters_have_all_the_levels_that_fit(_):
    topic = "a/" * 32000 + "a"
    nodes = [Node(i, seeds=(1, 2), settings={"limits": {"max_topic_levels": 65535}}) for i in (1, 2)]
    with nodes[0], nodes[1]:
        cluster.await_mesh(nodes)
        reader = nodes[0].client("reader")
        reader.subscribed(topic.replace("a", "+"), qos=1)
        reader.subscribed("$share/g/b/" + topic, qos=1)
        nodes[1].client("writer").published(topic, b"deep", 1, retain=True)
        reader.taken(topic, b"deep")
        late = nodes[0].client("late")
        late.subscribed("a/#", qos=1)
        assert late.taken(topic, b"deep").retain
        for command in "retained", "topics", "subscriptions":
            assert ask(nodes[0], command)[0]["type"] != "error", command


run(given=given)
