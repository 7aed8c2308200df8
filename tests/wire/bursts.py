# SPDX-License-Identifier: Apache-2.0
"""bursts.py - a burst of messages: what its subscriber gets, and the pings of a publisher that is slowed"""
import socket

from lib import packet as p
from lib.daemon import Daemon
from lib.layers import certified, conversation, tls
from lib.secure import Authority, Websocket
from lib.tap import run, test
from lib.wait import wait_until

PLAIN = {"address": "127.0.0.1:0"}
SLOW = {"max_publish_bytes_rate": 1}        # only the first message is read


def burst(n, size=0):
    return b"".join(p.publish(5, "t", (b"%d" % i).ljust(size), 1, i + 1) for i in range(n))


def slow_down(talk, n, size):
    """The client's keep alive is 2 s, and n - 1 of its messages wait."""
    talk.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
    talk.connected(keep_alive=2)
    talk.send(burst(n, size))
    talk.expect(p.PUBACK)
    return talk


def let_three_looks_pass(broker):
    """Another slowed client is the clock: each of its pings is answered by one search of its packets."""
    other = slow_down(broker.open(), 2, 1000)
    for _ in range(3):
        other.pinged()


def read_the_rest(broker, talk, n):
    """No PINGRESP comes before, between or behind the acknowledgements."""
    broker.reload(limits={"unasked_pingresp": False})
    talk.subscribe("end")
    for _ in range(n):
        talk.expect(p.PUBACK)
    talk.expect(p.SUBACK)


def receive_burst(**settings):
    with Daemon(settings) as broker:
        reader, source = broker.client("reader", 4), broker.client("source")
        reader.subscribed("t", "end", qos=1)
        source.send(burst(5000))
        for _ in range(5000):
            source.expect(p.PUBACK)
        broker.await_idle()
        payloads = [reader.acknowledged(reader.expect(p.PUBLISH)).payload for _ in range(100)]
        source.published("end", b"end", 1)
        while payloads[-1] != b"end":
            payloads.append(reader.acknowledged(reader.expect(p.PUBLISH)).payload)
        return payloads[:-1]


@test
def a_connected_subscriber_with_a_clean_session_gets_all_of_a_burst():
    assert receive_burst() == [b"%d" % i for i in range(5000)]


@test
def a_limit_that_is_set_holds_for_a_connected_subscriber():
    assert len(receive_burst(limits={"max_queued_messages": 1000})) == 1000 + 32


@test
def a_slowed_client_gets_one_answer_for_each_ping_and_no_other():
    with Authority() as authority:
        authority.certificate("server")
        layered = {**PLAIN, "tls": certified(authority), "websocket": {"path": "/mqtt"}}
        for is_layered in (False, True):
            with Daemon({"listeners": [PLAIN, layered], "limits": SLOW}) as broker:
                talk = conversation(broker, tls(authority.context()), Websocket) if is_layered else broker.open()
                slow_down(talk, 40, 1000)
                talk.send(p.PINGREQ_BYTES + p.publish(5, "t", p.PINGREQ_BYTES * 9) + p.PINGREQ_BYTES)
                talk.expect(p.PINGRESP)
                talk.expect(p.PINGRESP)
                let_three_looks_pass(broker)
                read_the_rest(broker, talk, 39)


@test
def a_client_whose_ping_may_be_out_of_sight_gets_answers_unasked():
    with Daemon({"limits": SLOW}) as broker:
        talk = slow_down(broker.open(), 300, 1000)
        for _ in range(2):
            talk.expect(p.PINGRESP)


@test
def unasked_pingresp_turns_these_answers_off():
    with Daemon({"limits": {**SLOW, "unasked_pingresp": False}}) as broker:
        talk = slow_down(broker.open(), 300, 1000)
        wait_until(lambda: broker.logged("slowed down"), 20, broker.log)
        let_three_looks_pass(broker)
        read_the_rest(broker, talk, 299)


run()
