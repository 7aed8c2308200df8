#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""large_messages.py - clients whose large messages wait for the disk keep their connections, and hold up nobody"""
import contextlib
import os
import pathlib
import socket
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from lib import daemon, packet as p
from lib.backlogs import backend, leave
from lib.control import ask
from lib.layers import certified, conversation, tls
from lib.secure import Authority, Websocket
from lib.shelves import counter, with_shelf
from lib.tap import run, test, within
from lib.wait import wait_until

PICTURE = 1000000
BEYOND_ONE_READ = 300000    # a broker that has read everything sees that no PINGREQ waits, and sends no PINGRESP


def picture(topic="jobs/a"):
    return p.publish(5, topic, b"0".ljust(PICTURE), 1, 1)


@contextlib.contextmanager
def for_test(one):
    broker = with_shelf(daemon.for_test(one))
    broker.hang = pathlib.Path(broker.dir, "hang")
    with Authority() as broker.authority, mock.patch.dict(
            os.environ, VMQ_HANG_WHILE=str(broker.hang),
            ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
            LD_PRELOAD=os.path.join(daemon.BUILD, "tests", "fake", ".libs", "hanging_disk.so")):
        broker.authority.certificate("server")
        plain = {"address": "127.0.0.1:0"}
        broker.settings.update(workers=2, listeners=[
            plain, {**plain, "tls": certified(broker.authority), "websocket": {"path": "/mqtt"}}])
        with broker:
            leave(backend(broker))
            yield broker


@contextlib.contextmanager
def closed_gate(broker):
    """One picture is more than the budget of a disk that has written nothing yet."""
    first = broker.client()
    broker.hang.touch()
    try:
        first.send(picture())
        wait_until(lambda: counter(broker, "message_payload_bytes") >= PICTURE, 60)
        yield
    finally:
        broker.hang.unlink()


def await_waiting(broker, name):
    wait_until(lambda: ask(broker, "client", client=name)[0]["throttled"], 60)


@test
@within(120)
def a_client_that_waits_keeps_its_connection_through_tls_and_websocket(broker):
    talk = conversation(broker, tls(broker.authority.context()), Websocket)
    talk.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
    talk.connected("camera", keep_alive=1)
    with closed_gate(broker):
        talk.send(p.publish(5, "jobs/a", b"1".ljust(BEYOND_ONE_READ), 1, 1))
        await_waiting(broker, "camera")
        for _ in range(4):      # longer than its keep alive allows
            talk.expect(p.PINGRESP, 60)
        assert counter(broker, "message_payload_bytes") < PICTURE + BEYOND_ONE_READ
    while (packet := talk.receive(60)).type == p.PINGRESP:
        pass
    assert (packet.type, packet.reason) == (p.PUBACK, 0)


@test
@within(120)
def clients_that_never_end_their_packets_hold_up_nobody(broker):
    idlers, camera = [broker.client("idler%d" % i) for i in range(40)], broker.client("camera")
    with ThreadPoolExecutor() as threads:
        with closed_gate(broker):
            for i, idler in enumerate(idlers):
                idler.send(picture()[:20000])
                await_waiting(broker, "idler%d" % i)
            threads.submit(camera.send, picture())
            await_waiting(broker, "camera")
        camera.expect(p.PUBACK, 60)
    idlers[0].send(picture()[20000:])
    idlers[0].expect(p.PUBACK, 60)


@test
@within(120)
def reports_and_messages_with_qos_0_pass_a_closed_gate(broker):
    reader, source = broker.client("reader"), broker.client("source")
    reader.subscribed("live", qos=1)
    with closed_gate(broker):
        for size, qos in (8000, 1), (200000, 0):
            source.publish("live", bytes(size), qos)
            assert len(reader.expect(p.PUBLISH, 60).payload) == size


run(given=for_test)
