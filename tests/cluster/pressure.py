# SPDX-License-Identifier: Apache-2.0
"""pressure.py - clients that publish faster than another node reads are throttled"""
import contextlib
import socket
import threading
import time

from lib import cluster, packet as p
from lib.pair import Pair
from lib.stalls import routed
from lib.tap import config, figure, run, test, within
from lib.wait import TooLate, wait_until, with_enough_time

ROOM = {"limits": {"max_unsent_bytes": "1GiB", "max_queued_messages": "0", "max_queued_bytes": "0"}}
PAYLOAD, COUNT = 32 * 1024, 4000        # 128 MB


def flood(publisher):
    for i in range(COUNT):
        publisher.publish("flood/a", b"%08d" % i + bytes(PAYLOAD - 8))


@test
@within(120)
@config(n=2, settings=ROOM, stuck_timeout="10s", max_unsent_bytes="1MiB")
def more_messages_than_a_link_can_take_arrive_completely_and_in_order(nodes):
    reader = nodes[2].client("reader")
    reader.subscribed("flood/#")
    publisher = nodes[1].client("publisher")
    routed(nodes, publisher, "flood/probe")
    reader.expect_publish("flood/probe")
    writer = threading.Thread(target=flood, args=(publisher,), daemon=True)
    writer.start()
    for i in range(COUNT):
        message = reader.expect(p.PUBLISH, timeout=30)
        assert message.payload[:8] == b"%08d" % i, message.payload[:8]
    writer.join(30)
    assert not nodes[1].logged("messages are dropped"), nodes[1].log()
    publisher.pinged()      # it is not throttled any more
    figure("128 MB over a link that may keep 1 MiB: none lost, memory %d and %d KiB" % (
        nodes[1].resident_kib(), nodes[2].resident_kib()))


@test
@within(60)
@config(n=2, settings=ROOM, max_unsent_bytes="2MiB")
def a_node_that_reads_nothing_throttles_no_client_for_long(nodes):
    reader = nodes[2].client("reader")
    reader.subscribed("flood/#")
    publisher = nodes[1].client("publisher")
    routed(nodes, publisher, "flood/probe")
    nodes[2].freeze()
    try:
        flood(publisher)    # messages beyond the limit are dropped
        publisher.pinged()
        wait_until(lambda: nodes[1].logged("messages are dropped"), 10, nodes[1].log)
    finally:
        nodes[2].thaw()


@test
@within(120)
@config(n=2, settings={"limits": {"memory_limit": "256MiB"}})
def qos_0_for_a_node_that_reads_nothing_takes_a_small_part_of_the_memory(nodes):
    nodes[2].client("reader").subscribed("flood/#")
    publisher = nodes[1].client("publisher")
    routed(nodes, publisher, "flood/probe")
    nodes[2].freeze()
    try:
        flood(publisher)
        publisher.pinged()
        unsent = nodes[1].answer("peers")[0].get("unsent_bytes", 0)     # The link may be down by now.
        assert unsent < 32 << 20, "%d KiB wait" % (unsent >> 10)
        assert nodes[1].logged("too far behind"), nodes[1].log()
    finally:
        nodes[2].thaw()


def flood_slow_line(stuck_s):
    """The line carries 20 kB in each stuck_timeout, and a socket takes more only after 64 KiB."""
    with Pair(behind_proxy=(2,), settings=ROOM, stuck_timeout="%ds" % stuck_s) as nodes:
        proxy, reads = nodes.proxies[2], []
        proxy.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
        n_before = len(proxy.connections)
        proxy.connections[-1].cut()
        line = proxy.await_connection(n_before + 1)
        nodes[2].client("reader").subscribed("flood/#")
        publisher = nodes[1].client("publisher")
        cluster.await_interest(publisher, "flood/probe")

        def pace():
            time.sleep(stuck_s / 20)
            reads.append(time.monotonic())
            return 1000

        def flood_until_closed():
            with contextlib.suppress(OSError):
                flood(publisher)
        line.pace = pace
        threading.Thread(target=flood_until_closed, daemon=True).start()
        wait_until(lambda: len(reads) > 150, 60 * stuck_s)
        unsent = nodes[1].answer("peers")[0]["unsent_bytes"]
        nodes[1].kill()
        if max(later - one for one, later in zip(reads, reads[1:150])) > stuck_s / 6:
            raise TooLate
        assert 0 < unsent < 8 << 20, "%d KiB wait" % (unsent >> 10)


@test
@within(300)
@config(n=0)
def a_slow_line_is_not_stuck_between_two_writes(_):
    with_enough_time(flood_slow_line, 1, 3, 10)


class Flooder(threading.Thread):
    """A client that publishes many messages; while it is throttled, `sent` does not grow."""

    def __init__(self, node, name):
        super().__init__(daemon=True)
        self.client, self.sent = node.client(name), 0

    def run(self):
        for _ in range(COUNT // 4):
            self.client.publish("flood/a", bytes(PAYLOAD))
            self.sent += 1


@test
@within(120)
@config(n=2, settings=ROOM, stuck_timeout="60s")
def a_client_that_publishes_little_is_not_delayed_by_those_that_publish_much(nodes):
    reader = nodes[2].client("reader")
    reader.subscribed("little/#")
    floods = nodes[2].client("floods")
    floods.subscribed("flood/#")
    polite = nodes[1].client("polite")
    routed(nodes, polite, "little/probe")
    routed(nodes, polite, "flood/probe")
    reader.expect_publish("little/probe")
    nodes[2].freeze()
    try:
        flooders = [Flooder(nodes[1], "flooder%d" % i) for i in range(4)]
        for one in flooders:
            one.start()
        n, before = 0, None
        while before != sum(one.sent for one in flooders):      # until all of them are throttled
            before = sum(one.sent for one in flooders)
            for _ in range(20):
                polite.published("little/%d" % n, b"", 1)
                n += 1
        assert all(one.is_alive() for one in flooders), "nobody was throttled"
    finally:
        nodes[2].thaw()
    for i in range(n):
        reader.expect_publish("little/%d" % i, timeout=30)
    for _ in range(COUNT // 4 * len(flooders)):
        floods.expect(p.PUBLISH, timeout=30)
    figure("%d messages of one client were acknowledged while four others were throttled" % n)


run(given=cluster.for_test)
