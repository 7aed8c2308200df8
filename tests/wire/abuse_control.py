#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""abuse_control.py - excessive requests at the control socket and over HTTP, and clients that a trace shows"""
import contextlib
import os
import re
import socket
import threading

from lib import packet as p
from lib.cluster import free_port
from lib.control import Operator, ask, with_control
from lib.daemon import Daemon
from lib.tap import PATIENCE, config, run, test
from lib.wait import wait_until

LONG = "x" * 65000


def flood(connection, data, rounds):
    """Sends and reads nothing, until the broker closes the connection or takes no more."""
    connection.settimeout(2 * PATIENCE)
    with connection, contextlib.suppress(OSError):
        for _ in range(rounds):
            connection.sendall(data)


@test
@config(plugins=[{"name": "http", "address": "127.0.0.1:0"}])
def requests_over_http_whose_answers_nobody_reads_take_no_memory(broker):
    port = int(re.search(r"http://127\.0\.0\.1:(\d+)", broker.log()).group(1))
    before = broker.resident_kib()
    flood(socket.create_connection(("127.0.0.1", port)), b"GET / HTTP/1.1\r\n\r\n" * 1000, 100)
    assert broker.peak_kib() - before < 20000, broker.peak_kib() - before


@test
def commands_whose_answers_nobody_reads_take_no_memory(broker):
    before = broker.resident_kib()
    flood(Operator(broker).socket, b'{"command":"counters"}\n' * 1000, 3000)
    operator = Operator(broker)
    operator.send("trace", client="*")
    flood(operator.socket, b"x" * 100000, 1000)
    assert broker.peak_kib() - before < 30000, broker.peak_kib() - before


@test
def requests_that_are_written_at_once_are_answered_in_order_and_wait_outside_the_broker(broker):
    operator, before = Operator(broker), broker.resident_kib()
    requests = b"".join(b'{"command":"no-%d"}%s\n' % (n, b" " * 20000) for n in range(3000))
    threading.Thread(target=operator.socket.sendall, args=(requests,), daemon=True).start()
    for n in range(3000):
        assert re.search(r"\bno-%d\b" % n, operator.rest()[0]["error"]), n
    assert broker.peak_kib() - before < 30000, broker.peak_kib() - before


@test
def a_request_that_is_too_long_gets_an_error_after_the_answers_to_earlier_ones(broker):
    longest = b'{"command":"status"}'.ljust(128 * 1024)
    for excess in b" \n", b" " * 100000:
        operator = Operator(broker)
        operator.socket.sendall(longest + b"\n" + longest + excess)
        assert operator.rest()[0]["type"] == "status"
        assert "at most 128 KiB" in operator.rest()[0]["error"] and operator.lines.read() == b""
    assert broker.logged("disconnected: it has sent more than 128 KiB in one request")


@test
def a_nested_request_is_refused(broker):
    operator = Operator(broker)
    operator.socket.sendall(b'{"command":"status"}\n' + b"[" * 60000 + b"\n")
    assert operator.rest()[0]["type"] == "status"
    assert operator.rest()[0]["type"] == "error"


@test
def long_patterns_are_refused(broker):
    assert ask(broker, "subscriptions", filter="*" + "a" * 256)[0]["error"] == "filter: a pattern has at most 256 bytes"


@test
def a_trace_has_the_beginning_of_long_names(broker):
    operator, publisher = Operator(broker), broker.client("p")
    operator.send("trace", client="p")
    # The watcher may not have been there yet when the first message came.
    wait_until(lambda: publisher.published("é" + LONG, b"", 1) and operator.has_line(), 10)
    while "topic" not in (line := operator.line()):
        pass
    assert line["topic"] == "é" + "x" * 254, (len(line["topic"]), line["topic"][:5])


@test
def a_reload_during_the_start_is_refused(_):
    """With a secret, a new node waits for its seeds, or for the word to found a cluster."""
    node = with_control(Daemon())
    secret = os.path.join(node.dir, "secret")
    with open(secret, "w", encoding="ascii", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
        file.write("the only key of the test cluster: 1\n")
    node.settings["plugins"] = [{
        "name": "cluster", "node_id": "a", "gossip_addr": "127.0.0.1:%d" % free_port(socket.SOCK_DGRAM),
        "peer_addr": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM), "secret_file": secret, "join_timeout": "5s",
        "seeds": ["127.0.0.1:%d" % free_port(socket.SOCK_DGRAM)]}]
    node.spawn()

    def answer():
        with contextlib.suppress(FileNotFoundError, ConnectionRefusedError):    # the file comes before listen()
            return ask(node, "reload")
    lines, _ = wait_until(answer, 20, node.log)
    assert "the broker is starting" in lines[0].get("error", ""), lines
    wait_until(lambda: "error" not in ask(node, "cluster-found")[0] or node.logged("listening on"), 20, node.log)
    node.await_ready(20)
    node.client("").disconnect()
    node.close()


@test
@config(workers=1)
def an_alias_of_a_long_topic_keeps_nobody_waiting(broker):
    """Each packet has 8 bytes, and costs as much as its topic is long. The broker serves others in between."""
    operator, busy, other = Operator(broker), broker.client("busy"), broker.client("other")
    busy.published(LONG, b"", properties={"topic_alias": 1})
    n = 20000
    broker.freeze()     # so it does not matter how fast this test is
    busy.send(p.publish(5, "", b"", properties={"topic_alias": 1}) * n)
    other.send(p.PINGREQ_BYTES)
    operator.send("client", client="busy")
    broker.thaw()
    other.expect(p.PINGRESP)
    received = operator.rest()[0]["received"]
    assert received < n, "all packets of the busy client came first"


run(lambda one: with_control(Daemon(one.config)))
