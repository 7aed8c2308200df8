#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""burst_streams.py - a subscriber with TLS is far behind, in a cluster; tests/unit/test-burst.c has the long streams"""
import contextlib
import random
import socket
import time

from lib import packet as p
from lib.bursts import SIZE, send, take, viewer
from lib.daemon import shadow
from lib.dead_nodes import SESSION, Nodes
from lib.layers import certified, conversation, tls
from lib.pair import await_filters
from lib.secure import Authority
from lib.tap import run, skip, test, within
from lib.wait import PATIENCE, wait_until

USUAL_BYTES = 16 << 20      # more than limits.max_unsent_bytes and the kernel's buffers


def counter(node, name):
    return next(line["value"] for line in node.answer("counters") if line["counter"] == "vibemq_" + name)


def await_pictures(node, n):
    wait_until(lambda: counter(node, "burst_bytes") + counter(node, "publishes_sent_total") * SIZE >= n * SIZE)


@contextlib.contextmanager
def for_test(_):
    with Authority() as authority:
        authority.certificate("server")
        nodes = Nodes(settings={}, ack_timeout="30s")
        nodes.tls = tls(authority.context())
        nodes[1].settings["listeners"].append({"address": "127.0.0.1:0", "tls": certified(authority)})
        with nodes:
            yield nodes


@test
@within(120)
def messages_of_another_node_keep_the_order_of_their_topic_and_pass_other_topics(nodes):
    client = conversation(nodes[1], nodes.tls).connected("viewer")
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 * 1024)
    for topic, qos in ("camera", 0), ("state/+", 1), ("$share/g/jobs", 1):
        client.subscribed(topic, qos=qos)
    await_filters(nodes[1], nodes[2])
    device, rand = nodes[2].client(), random.Random(1)
    send(nodes[2], range(80))
    await_pictures(nodes[1], 80)
    states = [("state/%d" % rand.randrange(3), int(rand.random() < 0.03)) for _ in range(300)]
    states += [("state/%d" % i, 1) for i in range(3)] + [("jobs", 1)] * 3
    for number, (topic, qos) in enumerate(states):
        (device.published if qos else device.publish)(topic, b"%d" % number, qos)
    last = nodes[1].client()
    last.subscribed("end", qos=1)
    device.published("end", b"", 1, retain=True)
    last.expect(p.PUBLISH)

    got, n_pictures = [], 0
    while len(got) < len(states):
        packet = client.expect(p.PUBLISH)
        if packet.qos > 0:
            client.ack(p.PUBACK, packet.id)
        if len(packet.payload) == SIZE:
            n_pictures += 1
        else:
            got.append(int(packet.payload))
            assert states[got[-1]][0] == "jobs" or n_pictures * SIZE < USUAL_BYTES
    for topic in dict(states):
        assert [n for n in got if states[n][0] == topic] == [n for n, state in enumerate(states) if state[0] == topic]
    assert take(client, 80 - n_pictures) == list(range(n_pictures, 80))


@test
@within(120)
def jobs_do_not_go_back_and_forth_while_all_consumers_are_behind(nodes):
    homes = nodes[1], nodes[2]
    consumers = {viewer(node, node.name): [] for node in homes}
    for consumer in consumers:
        consumer.subscribed("$share/g/jobs", qos=1)
    await_filters(nodes[1], nodes[2])
    await_filters(nodes[2], nodes[1])
    send(nodes[2], range(160))
    await_pictures(nodes[1], 160)

    def read_one_picture():
        for consumer, jobs in consumers.items():
            while (packet := consumer.acknowledged(consumer.expect(p.PUBLISH))).qos > 0:
                jobs.append(int(packet.payload))
        time.sleep(0.03)    # they are slow

    publisher = nodes[2].client()
    publisher.published("jobs", b"0", 1)    # until they have exchanged a job, the nodes take each other for idle
    for _ in range(USUAL_BYTES // SIZE):    # this makes room for the job
        read_one_picture()
    # It can then take 5 s, in which more reading would use up the burst.
    wait_until(lambda: any(consumers.values()) or any(counter(node, "messages_in_flight") for node in homes), 30)
    while not any(consumers.values()):
        read_one_picture()
    n_relayed = counter(nodes[1], "cluster_frames_sent_total")
    for number in range(1, 1000):
        publisher.published("jobs", b"%d" % number, 1)
    while min(counter(node, "burst_bytes") for node in homes) > USUAL_BYTES:
        read_one_picture()
    assert counter(nodes[1], "cluster_frames_sent_total") == n_relayed
    for jobs in consumers.values():
        assert len(jobs) > 1 and jobs == sorted(jobs), jobs


@test
@within(120)
def jobs_leave_the_node_of_a_hung_consumer_for_one_that_stays_behind(nodes):
    """Consumers that crash leave more jobs there than the 32 that a node is sent before it has reported its room."""
    hung = nodes[1].client("hung", properties={"receive_maximum": 1})
    crashing = [nodes[1].client(name) for name in "ab"]
    for consumer in hung, *crashing:
        consumer.subscribed("$share/g/jobs", qos=1)
    slow, camera, publisher = viewer(nodes[2]), nodes[2].client(), nodes[3].client()
    for number in range(60):
        publisher.published("jobs", b"%d" % number, 1)
    jobs = [int(hung.expect(p.PUBLISH).payload)]
    wait_until(lambda: counter(nodes[1], "publishes_sent_total") == 60)
    for consumer in crashing:
        consumer.drop()
    send(nodes[2], range(120))
    slow.subscribe("$share/g/jobs", qos=1)
    deadline = time.monotonic() + 40 * PATIENCE
    while len(jobs) < 60:
        assert time.monotonic() < deadline, jobs
        packet = slow.receive()
        if packet.type == p.PUBLISH and slow.acknowledged(packet).qos > 0:
            jobs.append(int(packet.payload))
        elif packet.type == p.PUBLISH:
            camera.published("camera", packet.payload, 1)
            time.sleep(0.03)
    assert sorted(jobs) == list(range(60)) and counter(nodes[2], "burst_bytes") > USUAL_BYTES


@test
@within(120)
def a_burst_does_not_use_the_memory_that_offline_clients_share_with_a_failover(nodes):
    """Without disks, messages count twice, and long queues are closed at a fifth of the limit."""
    if shadow() > 1:
        skip("built with sanitizers, which use much of the resident memory themselves")
    node, limit = nodes[1], 256 << 20
    node.reload(limits={"memory_limit": limit})
    backend = node.client("backend", **SESSION)
    backend.subscribed("orders", qos=1)
    backend.drop()
    client = viewer(node)
    send(node, range((limit // 8 + USUAL_BYTES) // SIZE))
    assert counter(node, "burst_bytes") > limit // 10
    send(node, range(10), "orders")
    client.drop()
    assert take(node.client("backend", session_present=1, **SESSION), 10) == list(range(10))


run(given=for_test)
