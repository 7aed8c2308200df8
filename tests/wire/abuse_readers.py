# SPDX-License-Identifier: Apache-2.0
"""abuse_readers.py - clients that read slowly or not at all, and other clients that must not notice it"""
import socket

from lib import daemon, packet as p
from lib.neighbours import Neighbours, allow_descriptors
from lib.tap import PATIENCE, config, figure, run, test, versions, within

FOREVER = {"session_expiry_interval": 0xFFFFFFFF}
SMALL = {"max_unsent_bytes": "256KiB", "max_queued_messages": 500, "max_queued_bytes": "1MiB"}
PAYLOAD = b"x" * 1000
LARGER = b"x" * 5000


def numbered(packets):
    """The numbers that their payloads begin with."""
    return [int(packet.payload[:8]) for packet in packets]


def flood(near, topic, n, *qualities):
    for i in range(n):
        near.writer.published(topic, b"%08d" % i + PAYLOAD, qualities[i % len(qualities)])
        if i % 250 == 0:
            near.step()


# ---- clients that never read

@test
@within(120)
@config(limits=SMALL)
@versions(4, 5)
def a_client_that_never_reads_loses_qos_0_messages_above_max_unsent_bytes(broker, version):
    """Of 50 MB, 256 KiB may wait in the broker. The kernel's socket buffers do not count."""
    near, n = Neighbours(broker), 10000
    one = broker.client("deaf", version)
    one.subscribed("flood")
    near.step()
    for i in range(n):
        near.writer.publish("flood", b"%08d" % i + LARGER)
        if i % 1000 == 0:
            near.step()
    one.send(p.PINGREQ_BYTES + p.publish(version, "elsewhere", b"x", 1, 77))
    near.tell("%d QoS 0 messages to a client that never reads" % n, 20000)
    assert broker.logged("limits.max_unsent_bytes"), "the broker logs that the limit was reached"

    got = []
    while not got or got[-1].type != p.PUBACK:
        got.append(one.receive())
    assert [packet.type for packet in got[-2:]] == [p.PINGRESP, p.PUBACK], "there is still room for acknowledgements"
    seen = numbered(got[:-2])
    assert seen == sorted(set(seen)) and seen[0] == 0, "in order, and each message once"
    assert len(seen) < n, "messages above the limit are dropped"
    figure("of %d messages the client received %d" % (n, len(seen)))


@test
@within(120)
@config(limits=SMALL)
@versions(4, 5)
def a_client_that_never_reads_fills_only_its_own_queue(broker, version):
    near, n = Neighbours(broker), 2000
    one = broker.client("deaf", version)
    one.subscribed("flood", qos=2)
    flood(near, "flood", n, 1, 2)
    one.send(p.PINGREQ_BYTES + p.publish(version, "elsewhere", b"x", 1, 77))
    near.tell("%d messages of QoS 1 and 2 to a client that never reads" % n, 12000)
    assert broker.logged("queue full: client=deaf")

    window = 32 if version == 5 else 20                 # limits.max_inflight; with QoS 2, MQTT 3 gets fewer
    in_flight = [one.receive() for _ in range(window)]
    one.expect(p.PINGRESP)
    one.expect(p.PUBACK, id=77)
    seen = numbered(in_flight) + numbered(receive_and_acknowledge_all(one, in_flight))
    assert seen == list(range(len(seen))), "the first ones, in order"
    assert len(seen) == window + 500, len(seen)         # limits.max_queued_messages


def receive_and_acknowledge_all(client, waiting):
    """Acknowledges the packets in `waiting` and all that follow; returns those that follow."""
    received = []
    for packet in waiting:
        client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
    client.send(p.PINGREQ_BYTES)
    quiet = 0
    while quiet < 2:                                    # a whole round trip without a message
        packet = client.receive()
        if packet.type == p.PINGRESP:
            quiet += 1
            client.send(p.PINGREQ_BYTES)
        elif packet.type == p.PUBREL:
            quiet = 0
            client.ack(p.PUBCOMP, packet.id)
        else:
            quiet = 0
            received.append(packet)
            client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
    client.expect(p.PINGRESP)
    return received


@test
@within(120)
@config(limits=SMALL)
@versions(4, 5)
def the_broker_stops_reading_from_a_client_that_does_not_read_the_answers(broker, version):
    """Its answers wait in the broker up to a limit. Then its requests wait in the kernel's socket buffers."""
    near, most = Neighbours(broker), 64 << 20
    one = broker.client("deaf", version)
    requests = p.PINGREQ_BYTES * (1 << 15)
    one.socket.setblocking(False)
    sent = 0
    while sent < most and not broker.logged("nothing is read from client=deaf"):
        try:
            sent += one.socket.send(requests[sent % 2:])
        except BlockingIOError:
            near.step()
    figure("%d bytes of PINGREQ were read from a client that does not read" % sent)
    near.tell("endless pings", 20000)
    assert sent < most, "the broker goes on reading"

    answers, half = 0, sent % 2
    sent -= half
    one.socket.settimeout(20 * PATIENCE)
    while answers < sent:
        part = one.socket.recv(1 << 16)
        assert part, "closed"
        answers += len(part)
    assert answers == sent, "one answer for each request"
    one.send(p.PINGREQ_BYTES[half:])
    one.expect(p.PINGRESP)
    one.published("elsewhere", b"x", 2)
    near.step()


def filters_of(topic):
    """Every filter that results from replacing some of the levels by "+"."""
    levels = topic.split("/")
    for bits in range(1 << len(levels)):
        yield "/".join("+" if bits >> i & 1 else level for i, level in enumerate(levels))


@test
@within(120)
@config(limits=SMALL)
@versions(4, 5)
def repeated_subscriptions_of_a_client_that_never_reads_need_little_memory(broker, version):
    """It subscribes twice to 512 filters, and each of them matches the same 10,000 retained messages."""
    near, n = Neighbours(broker), 10000
    branch = "a/b/c/d/e/f/g/h/i"
    for i in range(n):
        near.writer.publish("%s/%d" % (branch, i), b"x" * 100, retain=True)
        if i % 1000 == 0:
            near.step()
    one = broker.client("deaf", version)
    near.step()
    near.memory = broker.resident_kib()
    filters = [text + "/+" for text in filters_of(branch)]
    for _ in range(2):
        for at in range(0, len(filters), 32):
            one.send(p.subscribe(version, 1, *[(text, 1) for text in filters[at:at + 32]]))
            near.step()
    near.reader.subscribed("done")
    one.publish("done", b"")                            # it arrives after all subscriptions were processed
    near.reader.expect_publish("done", b"", timeout=60)
    near.tell("%d subscriptions to %d retained messages of a client that does not read" % (2 * len(filters), n), 20000)


# ---- clients that read slowly

@test
@within(120)
def a_client_that_reads_single_bytes_receives_its_messages(broker):
    near = Neighbours(broker)
    slow = broker.client("slow")
    slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    slow.subscribed("slow", qos=1)
    for i in range(200):
        near.writer.published("slow", b"%04d" % i + b"x" * 1000, 1)
    got = b""
    while len(got) < 3000:
        slow.socket.settimeout(20 * PATIENCE)
        got += slow.socket.recv(1)
        if len(got) % 500 == 0:
            near.step()
    assert b"0000xxx" in got and b"0001xxx" in got
    near.tell("a reader of single bytes", 20000)


@test
@within(240)
@config(limits={"max_packet_size": "1MiB", "max_queued_bytes": "4MiB", "max_unsent_bytes": "1MiB"})
def a_large_message_to_a_thousand_subscribers_is_stored_once(broker):
    """Each subscriber has a reference to the same message, also at QoS 2."""
    near, n = Neighbours(broker), 1000
    payload = b"x" * (1024 * 1024 - 100)
    subscribers = []
    for i in range(n):
        subscribers.append(broker.client("s%d" % i, 4))
        subscribers[-1].subscribed("large", qos=2)
    near.memory = broker.resident_kib()
    near.writer.published("large", payload, 2)
    peak = broker.resident_kib() - near.memory
    near.step()
    for one in subscribers:
        one.taken("large", payload)
        one.drop()
    figure("1 MiB at QoS 2 to %d subscribers: %d KiB more memory" % (n, peak))
    near.tell("1 MiB to %d subscribers" % n, 60000)


# ---- full queues

@test
def a_client_whose_queue_is_full_still_gets_its_acknowledgements(broker):
    near = Neighbours(broker)
    both = broker.client("both", properties={"receive_maximum": 1})
    both.subscribed("own", qos=1)
    for i in range(1500):       # limits.max_queued_messages is 1000
        near.writer.published("own", b"%d" % i, 1)
    first = both.expect_publish("own", b"0")
    for i in range(20):
        both.published("elsewhere", b"x", 2)
        both.pinged()
    both.ack(p.PUBACK, first.id)
    both.taken("own", b"1")
    near.tell("a full queue", 20000)


def slow_client(broker, n, near):
    """A client with receive_maximum 1 that does not acknowledge its first message, while n are published."""
    one = broker.client("slow", clean=False, properties=dict(FOREVER, receive_maximum=1))
    one.subscribed("many", qos=1)
    for i in range(n):
        near.writer.published("many", b"%d" % i, 1)
        near.step()
    return one


def receive_numbers(client, n):
    """Acknowledges the message in flight and n more; returns the numbers in all of them."""
    seen = [client.expect(p.PUBLISH)]
    for _ in range(n):
        client.ack(p.PUBACK, seen[-1].id)
        seen.append(client.expect(p.PUBLISH))
    client.ack(p.PUBACK, seen[-1].id)
    client.expect_quiet()
    return [int(packet.payload) for packet in seen]


@test
@config(limits={"max_queued_messages": 3, "drop_policy": "newest"})
def with_drop_policy_newest_a_full_queue_drops_new_messages(broker):
    near = Neighbours(broker)
    assert receive_numbers(slow_client(broker, 10, near), 3) == [0, 1, 2, 3]
    near.tell("drop_policy newest", 10000)


@test
@config(limits={"max_queued_messages": 3, "drop_policy": "oldest"})
def with_drop_policy_oldest_a_full_queue_drops_the_oldest_messages(broker):
    near = Neighbours(broker)
    assert receive_numbers(slow_client(broker, 10, near), 3) == [0, 7, 8, 9]   # 0 is in flight
    near.tell("drop_policy oldest", 10000)


@test
@config(limits={"max_queued_messages": 3, "drop_policy": "disconnect"})
def with_drop_policy_disconnect_a_full_queue_disconnects_the_client(broker):
    near = Neighbours(broker)
    one = slow_client(broker, 5, near)
    one.expect_publish("many", b"0")
    one.expect_closed(0x97)
    near.writer.published("many", b"5", 1)          # while the client is away, its queue drops new messages
    back = broker.client("slow", clean=False, session_present=1, properties=dict(FOREVER, receive_maximum=1))
    assert receive_numbers(back, 3) == [0, 1, 2, 3]
    near.tell("drop_policy disconnect", 10000)


allow_descriptors()         # for a thousand clients in this process
run(given=daemon.for_test)
