# SPDX-License-Identifier: Apache-2.0
"""slow_lines.py - packets that take longer than the keep alive"""
import contextlib
import os
import select
import socket
import subprocess
import tempfile
import threading
import time

from lib import packet as p
from lib.bridges import Site
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.layers import brokers, certified
from lib.mqtt import Conversation
from lib.secure import Websocket
from lib.tap import run, test, within
from lib.wait import TooLate, wait_until, with_enough_time


class Line:
    """Carries one connection, at `rate` bytes a second once that is set. Raises TooLate if it has stood still."""

    def __init__(self, target, keep_alive):
        self.rate, self.keep_alive, self.has_stalled = None, keep_alive, False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.far = socket.socket(socket.AF_UNIX if isinstance(target, str) else socket.AF_INET)
        for end in self.listener, self.far:
            end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
        self.address = self.listener.getsockname()
        threading.Thread(target=self.serve, args=(target,), daemon=True).start()

    def serve(self, target):
        near = self.listener.accept()[0]
        self.far.connect(target)
        last = time.monotonic()
        with near, self.far, contextlib.suppress(OSError):
            while True:
                ready = select.select([near, self.far], [], [], 0.05)[0]
                self.has_stalled |= time.monotonic() - last > self.keep_alive / 2
                last = time.monotonic()
                for source in ready:
                    data = source.recv(self.rate // 20 if self.rate else 65536)
                    if not data:
                        return
                    (self.far if source is near else near).sendall(data)
                    time.sleep(len(data) / self.rate if self.rate else 0)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.listener.close()
        if kind is not None and self.has_stalled:
            raise TooLate


def uploads(address, wrap=lambda plain: plain):
    """The packet needs four keep alives, and with TLS it is a single record."""
    def attempt(keep_alive):
        with Line(address, keep_alive) as line:
            camera = Conversation(line.address)
            camera.socket = wrap(camera.socket)
            camera.connected("camera", keep_alive=keep_alive)
            line.rate = 4000 // keep_alive
            camera.publish("picture", bytes(16000), 1)
            camera.expect(p.PUBACK, 20 * keep_alive)
    with_enough_time(attempt, 1, 4, 16)


@test
@within(200)
def a_slow_upload_keeps_a_client_alive():
    with tempfile.TemporaryDirectory() as folder:
        with Daemon({"listeners": [{"address": "127.0.0.1:0"}, {"address": "unix:%s/mqtt" % folder}]}) as broker:
            uploads(broker.addresses[0])
            uploads(folder + "/mqtt")


@test
@within(200)
def so_does_one_in_an_incomplete_tls_record():
    with brokers(tls=certified, websocket={"path": "/mqtt"}) as (broker, authority):
        context = authority.context()
        uploads(broker.addresses[1], lambda plain: Websocket(context.wrap_socket(plain, server_hostname="localhost")))


@test
@within(200)
def a_slow_download_keeps_a_client_alive():
    def attempt(keep_alive):
        with Line(broker.addresses[0], keep_alive) as line:
            line.rate = 20000 // keep_alive
            device = Conversation(line.address).connected("device", keep_alive=keep_alive)
            device.subscribed("firmware")
            device.expect_publish("firmware", firmware, 20 * keep_alive)
            device.pinged()
    firmware = os.urandom(80000)
    with Daemon() as broker:
        broker.client("backend").published("firmware", firmware, 1, retain=True)
        with_enough_time(attempt, 1, 4, 16)


@test
def messages_for_a_silent_client_do_not_keep_it_alive():
    """Its kernel acknowledges them, whether the client reads them or hangs."""
    with Daemon() as broker:
        backend = broker.client("backend")
        for size, reads in (100, True), (20000, True), (20000, False):
            name = "%d-%s" % (size, reads)
            silent = broker.open()
            silent.connect(name, keep_alive=1)
            silent.subscribe(name)

            def is_disconnected():
                backend.published(name, bytes(size), 1)
                while reads and select.select([silent.socket], [], [], 0.05)[0] and silent.socket.recv(1 << 20):
                    pass
                return broker.logged("client=%s .*keep alive exceeded" % name)
            wait_until(is_disconnected, 20, broker.log)


@test
@within(200)
def a_packet_below_the_lowest_rate_ends_the_connection():
    def attempt(keep_alive):
        with with_control(Daemon({"limits": {"min_transfer_rate": "100KiB"}})) as broker:
            with Line(broker.addresses[0], keep_alive) as line:
                line.rate = 2000 // keep_alive
                camera = Conversation(line.address).connected("camera", keep_alive=keep_alive)
                camera.publish("picture", bytes(16000), 1)
                wait_until(lambda: broker.logged("client=camera .*keep alive exceeded"), 20 * keep_alive, broker.log)
                assert broker.logged("a packet is slower than limits.min_transfer_rate"), broker.log()
                assert ask(broker, "counters", counter="vibemq_slow_transfers_total")[0]["value"] == 1
    with_enough_time(attempt, 1, 4, 16)


@test
def the_kernel_probes_only_clients_without_a_keep_alive():
    def is_probed(client):
        ends = ["sport", "=", ":%d" % broker.addresses[0][1], "dport", "=", ":%d" % client.socket.getsockname()[1]]
        return "timer:(keepalive" in subprocess.check_output(["ss", "-tno", *ends], text=True)
    with Daemon() as broker:
        pinging, silent = broker.client("pinging", keep_alive=600), broker.client("silent", keep_alive=0)
        wait_until(lambda: is_probed(silent), 10)
        assert not is_probed(pinging)


def bridges_picture(direction):
    """It needs over three keep alives, and the line carries no second connection."""
    def attempt(keep_alive):
        with Daemon(name="far") as far, Line(far.addresses[0], keep_alive) as line:
            with Site(line.address[1], {direction: "site/#"}, keep_alive="%ds" % keep_alive) as site:
                site.await_bridge()
                source, target = (site, far) if direction == "out" else (far, site)
                office, camera = target.client("office"), source.client("camera")
                office.subscribed("site/#")
                line.rate = 25000 // keep_alive
                camera.published("site/picture", bytes(80000), 1)
                office.expect_publish("site/picture", bytes(80000), 8 * keep_alive)
                camera.published("site/level", b"3", 1)
                office.expect_publish("site/level", b"3")
    with_enough_time(attempt, 5, 20)


@test
@within(300)
def a_bridge_outlasts_a_slow_upload():
    bridges_picture("out")


@test
@within(300)
def a_bridge_outlasts_a_slow_download():
    bridges_picture("in")


run()
