# SPDX-License-Identifier: Apache-2.0
"""clients.py - the memory and descriptors that clients can make the broker use are limited

Each test fills one data structure up to the limits in its @config, and tries to go on. Then it checks the resident
memory or the open descriptors of the daemon. The memory may reach twice the sum of the limits, because buffers grow
by doubling, plus SLACK_KIB for other memory, such as the heaps of the threads.
"""
import contextlib
import fcntl
import socket
import struct
import termios

from lib import daemon, packet as p
from lib.control import vibemqctl, with_control
from lib.layers import brokers, certified
from lib.mqtt import Closed
from lib.neighbours import allow_descriptors, raw_connection, wait_closed
from lib.tap import PATIENCE, config, figure, mark, run, skip, test, within
from lib.wait import wait_until

WORKERS = 2                 # as in lib/daemon.py
LINGERING = 64              # per worker, STREAM_LINGER_MOST
SLACK_KIB = 16 * 1024
FOREVER = {"session_expiry_interval": 0xFFFFFFFF}

MEMORY = {"memory_limit": "64MiB"}
MEMORY_KIB = 64 * 1024


class Memory:
    """Measures by how much the memory of the daemon has grown at its peak."""

    def __init__(self, broker):
        self.broker, self.before = broker, broker.resident_kib()

    def check(self, what, sum_kib):
        grown = self.broker.peak_kib() - self.before
        figure("%s: %d KiB more memory, and the limits add up to %d KiB" % (what, grown, sum_kib))
        assert grown < 2 * sum_kib + SLACK_KIB, grown


def check_limit(broker, what, under_way_kib=MEMORY_KIB // 2):
    """Checks limits.memory_limit. Data that was in processing when it was reached may exceed it."""
    wait_until(lambda: broker.logged("limits.memory_limit of %d KiB is reached" % MEMORY_KIB), 10, "the limit")
    figure("%s: %d KiB at the peak" % (what, broker.peak_kib()))
    assert broker.peak_kib() < MEMORY_KIB + under_way_kib, broker.peak_kib()


# ---- descriptors

@test
@within(60)
@config(limits={"max_connections": 50})
def closed_connections_keep_only_few_descriptors_open(broker):
    """The clients do not close their end, so the broker waits for each of them for a limited time."""
    before, maximum, clients = broker.descriptors(), 0, []
    for i in range(3000):
        clients.append(raw_connection(broker, b"\0\0"))
        if i % 50 == 0:
            maximum = max(maximum, broker.descriptors() - before)
    for one in clients:
        wait_closed(one)
    figure("%d descriptors at most for 3000 connections" % maximum)
    assert maximum <= 2 * (50 + LINGERING * WORKERS), maximum     # some are being accepted or refused
    assert broker.logged("closed before its client closed it")


@test
@within(120)
def addresses_without_connections_need_no_memory(broker):
    """The broker counts the connections of each address."""
    memory = Memory(broker)
    for i in range(20000):
        one = socket.socket()
        one.bind(("127.%d.%d.%d" % (1 + i // 62500, 1 + i // 250 % 250, 1 + i % 250), 0))
        one.connect(broker.addresses[0])
        one.close()
    broker.client("last")
    memory.check("connections from 20000 addresses", 0)


@test
@within(60)
@config(limits={"max_handover_bytes": "1MiB"})
def max_handover_bytes_limits_the_messages_for_another_worker(broker):
    """Each publish of 5 bytes goes to 2000 shared groups, and the client sends many of them at once."""
    members, groups = [broker.client("member%d" % i, 4) for i in range(4)], 500     # on both workers
    for i, member in enumerate(members):
        member.subscribe(*["$share/%d-%d/t" % (i, j) for j in range(groups)])
        member.expect(p.SUBACK)
    publisher, memory = broker.client("publisher", 4), Memory(broker)
    publisher.send(p.publish(4, "t") * 2000 + p.PINGREQ_BYTES)
    publisher.expect(p.PINGRESP)
    memory.check("2000 publishes to %d groups" % (groups * len(members)), 1024)


# ---- data of one client

@test
@within(60)
@config(limits={"max_subscriptions": 1000})
def max_subscriptions_limits_the_memory_for_subscriptions(broker):
    memory, level = Memory(broker), "x" * 200
    for i in range(10):
        client = broker.client("c%d" % i)
        for j in range(20):
            client.subscribe(*["%s/%d/%d/%d" % (level, i, j, k) for k in range(100)])
            client.expect(p.SUBACK)
    memory.check("10000 subscriptions of 200 bytes", 10 * 1000 * 500 // 1024)


@test
@within(60)
def the_memory_for_topic_aliases_is_limited(broker):
    """Each client uses 16 aliases in each direction, with topics of the maximum length."""
    memory, clients = Memory(broker), 20
    for i in range(clients):
        client = broker.client("c%d" % i, properties={"topic_alias_maximum": 16})
        client.subscribed("#")
        for j in range(32):
            topic = "%d/%d/" % (i, j) + "x" * 65000
            client.publish(topic, b"", properties={"topic_alias": 1 + j % 16})
            client.expect(p.PUBLISH)
        client.unsubscribed("#")
    memory.check("aliases of %d clients" % clients, clients * 2 * 16 * 64)


@test
@within(60)
def the_memory_for_qos_2_identifiers_is_limited(broker):
    """MQTT 3.1.1 has no Receive Maximum, so a client may use all identifiers without a PUBREL."""
    memory = Memory(broker)
    for i in range(4):
        client = broker.client("c%d" % i, 4)
        client.send(b"".join(p.publish(4, "a", b"", 2, id) for id in range(1, 20001)))
        for id in range(1, 20001):
            client.expect(p.PUBREC, id=id)
    memory.check("80000 messages of QoS 2 without a PUBREL", 4 * 2 * 20000 // 1024)


@test
@within(120)
@config(limits={"max_packet_size": "256KiB"})
def max_packet_size_limits_the_memory_for_incomplete_packets(broker):
    memory, clients = Memory(broker), 100
    half = bytes([p.PUBLISH << 4]) + p.varint(256 * 1024 - 10) + bytes(256 * 1024 - 100)
    connections = [raw_connection(broker, p.connect(4, "c%d" % i) + half) for i in range(clients)]
    broker.client("last").pinged()
    memory.check("%d incomplete packets" % clients, clients * 256)
    for one in connections:
        one.close()


@test
@within(60)
@config(limits={"max_subscriptions": 100, "max_unsent_bytes": "64KiB"})
def repeated_subscriptions_to_retained_messages_need_little_memory(broker):
    """Each new subscription matches the retained messages, and the subscriber does not read."""
    writer = broker.client("writer")
    for i in range(100):
        writer.published("r/%d" % i, bytes(10000), 1, retain=True)
    reader, memory = broker.client("reader"), Memory(broker)
    for i in range(3000):
        reader.send(p.subscribe(5, 1, ("+/+", 1)) + p.subscribe(5, 2, ("r/#", 1)) +
                    p.subscribe(5, 3, ("+/%d/#" % i, 1)) + p.unsubscribe(5, 4, "+/+", "r/#", "+/%d/#" % i))
    wait_until(lambda: is_all_delivered(reader), 30, "all subscriptions")
    writer.pinged()
    memory.check("9000 subscriptions of a client that does not read", 1000)


def is_all_delivered(client):
    """Whether the kernel has delivered everything that the client has sent."""
    return struct.unpack("i", fcntl.ioctl(client.socket, termios.TIOCOUTQ, bytes(4)))[0] == 0


# ---- stored messages

@test
@within(60)
@config(limits={"max_queued_bytes_total": "16MiB"})
def max_queued_bytes_total_limits_the_memory_for_all_queues(broker):
    memory, clients = Memory(broker), 20
    for i in range(clients):
        client = broker.open().connected("c%d" % i, clean=False, properties=FOREVER)
        client.subscribed("to/%d" % i, qos=1)
        client.disconnect()
    writer = broker.client("writer")
    for i in range(600):
        writer.published("to/%d" % (i % clients), bytes(100000), 1)
    memory.check("60 MB for %d absent clients" % clients, 16 * 1024)


@test
@within(60)
@config(limits={"max_inflight_bytes": "500kB", "max_queued_bytes": "500kB"})
def max_inflight_bytes_limits_the_memory_for_messages_in_flight(broker):
    memory, clients = Memory(broker), 20
    readers = [broker.client("c%d" % i) for i in range(clients)]
    for i, one in enumerate(readers):
        one.subscribed("to/%d" % i, qos=1)
    writer = broker.client("writer")
    for i in range(800):
        writer.published("to/%d" % (i % clients), bytes(100000), 1)
    memory.check("80 MB for %d clients that acknowledge nothing" % clients, clients * 1100)


@test
@within(60)
@config(limits={"max_retained_messages": 1000})
def max_retained_messages_limits_the_memory_for_retained_messages(broker):
    memory, writer = Memory(broker), broker.client("writer")
    for i in range(20):
        ids = [writer.publish("r/%d/%d" % (i, j), bytes(1000), 1, retain=True) for j in range(1000)]
        for id in ids:
            writer.expect(p.PUBACK, id=id)
    memory.check("20000 retained messages", 1000 * 1200 // 1024)


# ---- the memory limit

def slow_reader(broker, i, topic, qos):
    """A subscriber that never reads, with a small socket buffer."""
    one = broker.open()
    one.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    one.connected("slow%d" % i)
    one.subscribed(topic, qos=qos)
    return one


@test
@within(120)
@config(limits=MEMORY)
def slow_readers_of_qos_0_stay_below_the_memory_limit(broker):
    """150 times limits.max_unsent_bytes would be 600 MiB."""
    for i in range(150):
        slow_reader(broker, i, "flood", 0)
    writer = broker.client("writer")
    for _ in range(2000):
        writer.publish("flood", bytes(4000))
    writer.pinged()
    check_limit(broker, "150 slow readers")


@test
@within(120)
@config(limits=MEMORY)
def slow_readers_of_qos_1_stay_below_the_memory_limit(broker):
    """150 times 32 messages in flight of 500 kB would be 2.4 GB."""
    for i in range(150):
        slow_reader(broker, i, "to/%d" % i, 1)
    writer = broker.client("writer")
    for i in range(1500):
        writer.published("to/%d" % (i % 150), bytes(500000), 1)
    check_limit(broker, "150 slow readers")


@test
@within(120)
@config(limits=MEMORY)
def slow_readers_that_fill_the_memory_do_not_exclude_other_clients(broker):
    """The broker disconnects the clients for which it stores most."""
    for i in range(150):
        slow_reader(broker, i, "flood", 0)
    keeps_up = broker.client("keeps-up")
    keeps_up.subscribed("flood")
    writer = broker.client("writer")
    while not broker.logged("limits.memory_limit of %d KiB is reached" % MEMORY_KIB):
        writer.publish("flood", bytes(4000))
        keeps_up.expect_publish("flood", bytes(4000))
    wait_until(lambda: can_connect(broker), 60, "a new client that is accepted")
    keeps_up.pinged()
    assert broker.logged("it holds much of the memory, and limits.memory_limit is reached"), broker.log()


def can_connect(broker):
    with raw_connection(broker, p.connect(4, "new")) as one, contextlib.suppress(ConnectionError):
        return one.recv(4) == b"\x20\x02\x00\x00"
    return False


@test
@within(120)
@config(limits=MEMORY)
def sessions_and_their_wills_stay_below_the_memory_limit(broker):
    """Clients connect, leave a will of 60 kB with a delay of an hour, and disconnect."""
    with contextlib.suppress(AssertionError, Closed, ConnectionError):      # when the limit is reached
        for i in range(5000):
            will = p.Will("w", bytes(60000), properties={"will_delay_interval": 3600})
            broker.open().connected("c%d" % i, clean=False, properties=FOREVER, will=will).drop()
    assert broker.logged("takes no new persistent sessions") and can_connect(broker)
    assert broker.resident_kib() < MEMORY_KIB * 0.9, broker.resident_kib()
    assert broker.peak_kib() < MEMORY_KIB, broker.peak_kib()


@test
@within(120)
@config(limits=MEMORY)
def sessions_that_fill_the_memory_stay_until_the_operator_ends_them(broker):
    broker.stop()
    with_control(broker).start()
    witness = broker.client("witness")
    witness.subscribed("w")
    with contextlib.suppress(AssertionError, Closed, ConnectionError):      # when the limit is reached
        for i in range(5000):
            will = p.Will("w", bytes(60000), properties={"will_delay_interval": 3600})
            broker.open().connected("c%d" % i, clean=False, properties=FOREVER, will=will).drop()
    broker.reload(limits={"memory_limit": "40MiB"})
    wait_until(lambda: broker.logged("limits.memory_limit of 40960 KiB is reached"), 10, "the limit")
    wait_until(lambda: broker.logged("above limits.memory_limit"), 20, "the attempt to free memory")
    broker.open().connected("c0", clean=False, properties=FOREVER, session_present=1).disconnect()
    witness.expect_quiet()
    witness.disconnect()
    vibemqctl(broker, "kick", "c*", "--away", "1ms", "--end-session")
    wait_until(lambda: can_connect(broker), 60, "a new client that is accepted")


@test
@within(120)
@mark(config=None)
def strangers_do_not_end_the_sessions_of_others():
    """Each of them sends the beginning of a handshake, for which TLS needs much more memory."""
    with brokers(MEMORY, tls=certified) as (broker, _), contextlib.ExitStack() as strangers:
        for i in range(100):
            client = broker.open().connected("c%d" % i, clean=False, properties=FOREVER)
            client.subscribed("to/%d" % i, qos=1)
            client.disconnect()
        writer = broker.client("writer")
        for i in range(100):
            writer.published("to/%d" % i, bytes(100000), 1)
        while not broker.logged("above limits.memory_limit"):
            for _ in range(100):
                one = strangers.enter_context(socket.create_connection(broker.addresses[1], 20 * PATIENCE))
                with contextlib.suppress(ConnectionError):      # refused, because the limit is reached
                    one.sendall(b"\x16\3\1\4\0\1\2\1\x44")
        wait_until(lambda: can_connect(broker), 60, "a new client that is accepted")
        for i in range(100):
            broker.open().connected("c%d" % i, clean=False, session_present=1).expect(p.PUBLISH)


@test
@within(120)
@config(limits=MEMORY)
def subscriptions_that_fill_the_memory_do_not_exclude_other_clients(broker):
    """Each level of a filter takes memory in the router."""
    def try_session(name):
        """A SUBSCRIBE of the first round that was still unread can fill the memory once more."""
        with contextlib.suppress(AssertionError, Closed, ConnectionError):
            return broker.open().connected(name, clean=False, properties=FOREVER)

    for stays in (False, True):
        clients = [wait_until(lambda: try_session("%s%d" % (stays, i)), 30, "a new session")[0] for i in range(8)]
        for k, client in enumerate(clients):
            with contextlib.suppress(ConnectionError):
                client.send(p.subscribe(5, 1, *[("%x-%d" % (i, k) + "/a" * 126, 0) for i in range(3900)]))
        with contextlib.suppress(AssertionError, Closed, ConnectionError):
            for client in clients:
                client.receive(30)
        if not stays:
            for client in clients:
                client.drop()
        wait_until(lambda: can_connect(broker), 30, "a new client that is accepted")
    assert broker.logged("subscription refused: .*limits.memory_limit")
    assert broker.peak_kib() < MEMORY_KIB * 3 // 2, broker.peak_kib()


@test
@within(120)
@config(limits=MEMORY)
def incomplete_packets_stay_below_the_memory_limit(broker):
    """The clients were accepted before, and the bytes of all of them are there at once. They would take 500 MiB."""
    clients = [broker.client("c%d" % i, 4) for i in range(600)]
    half = bytes([p.PUBLISH << 4]) + p.varint(1000000) + bytes(900000)
    broker.freeze()
    for one in clients:
        one.socket.setblocking(False)
        one.socket.send(half)           # as much as the kernel takes
    broker.thaw()
    # Then clients that had to wait are read again.
    wait_until(lambda: broker.logged(r"below limits.memory_limit again[\s\S]* is reached"), 30, "the limit again")
    check_limit(broker, "600 incomplete packets", 600 * 64 + 4096)      # one read from each


def for_test(one):
    if daemon.is_sanitized():
        skip("built with sanitizers, which use much of the resident memory themselves")
    return daemon.for_test(one) if one.config is not None else contextlib.nullcontext()


# ---- a start

def queue_and_crash(broker, folder, n, size):
    """Leaves n messages in the queues of 50 absent clients."""
    broker.stop()
    broker.settings["plugins"] = [{"name": "persist", "path": folder}]
    broker.start()
    for i in range(50):
        client = broker.client("absent%d" % i, 4, clean=False)
        client.subscribed("t/%d" % i, qos=1)
        client.disconnect()
    writer = broker.client("writer", 4)
    for _ in range(n // 50):
        writer.send(b"".join(p.publish(4, "t/%d" % i, bytes(size), 1, id=i + 1) for i in range(50)))
        for _ in range(50):
            writer.expect(p.PUBACK)
    broker.kill()


@test
@within(60)
def a_start_does_not_hold_the_messages_twice(broker):
    queue_and_crash(broker, broker.dir + "/journal", 16000, 4096)
    broker.start()
    figure("64,000 KiB of messages: %d KiB at the peak" % broker.peak_kib())
    assert broker.peak_kib() < 64000 * 3 // 2 + SLACK_KIB, broker.peak_kib()


@test
@within(60)
@config(limits={"max_queued_messages": 0, "max_journal_bytes": "256KiB"})
def a_start_gives_the_memory_of_the_image_back_before_it_ends_a_session(broker):
    """The messages take about 42 MiB, and their image 14 MiB more."""
    queue_and_crash(broker, broker.dir + "/journal", 60000, 600)
    broker.settings["limits"] = dict(broker.settings["limits"], memory_limit="58MiB")
    broker.start()
    if broker.logged("KiB is reached"):
        wait_until(lambda: broker.logged("below limits.memory_limit again"), 10, broker.log)
    figure("%d KiB at the peak, then %d KiB" % (broker.peak_kib(), broker.resident_kib()))
    assert not broker.logged("above limits.memory_limit"), broker.log()


allow_descriptors()
run(given=for_test)
