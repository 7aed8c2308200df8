# SPDX-License-Identifier: Apache-2.0
"""delayed.py - steps for the tests of delayed messages, which set the broker's clock instead of waiting"""
import os
import subprocess
import time

from lib import control, packet as p
from lib.daemon import BUILD
from lib.wait import wait_until

NOT_AUTHORIZED, TOPIC_INVALID, QUOTA_EXCEEDED = 0x87, 0x90, 0x97
LATER = "$delayed/%d/" % (time.time() + 600)      # Setting the clock does not change a delay in seconds.


def waiting(node, **how):
    return [line for line in control.ask(node, "delayed", **how) if line["type"] == "delayed"]


def topics(node, **how):
    return sorted(line["topic"] for line in waiting(node, **how))


def await_waiting(node, n):
    wait_until(lambda: len(waiting(node)) == n, 60, lambda: control.ask(node, "delayed")[:10])


def counter(node, name):
    """In a cluster, all nodes answer."""
    lines = control.ask(node, "counters", counter="vibemq_delayed_" + name)
    value, = [line["value"] for line in lines if line["type"] != "error" and line.get("node", node.name) == node.name]
    return value


def reader(node, topic_filter="#", name="reader", **how):
    client = node.client(name, **how)
    client.subscribed(topic_filter, qos=1)
    return client


def code_for(client, topic, payload=b"", **how):
    return client.expect(p.PUBACK, id=client.publish(topic, payload, 1, **how)).reason


def count_accepted(client, payload=b""):
    n = 0
    while (code := code_for(client, LATER + "a", payload)) == 0:
        n += 1
    assert code == QUOTA_EXCEEDED
    return n


def send_many(client, names, payload=b""):
    for start in range(0, len(names), 50):
        for id in [client.publish(name, payload, 1) for name in names[start:start + 50]]:
            client.expect(p.PUBACK, id=id, reason=0)


def take(client, n):
    """Returns the topics of the next n messages."""
    packets = []
    while len(packets) < n:
        packets.append(client.expect(p.PUBLISH, 60))
        client.acknowledged(packets[-1])
    return [packet.topic for packet in packets]


def vibemqctl(node, *words, status=0):
    """Returns the output and the notes. The node's `binary` is the script that sets its clock, so it is not used."""
    done = subprocess.run([os.path.join(BUILD, "vibemqctl"), *words], env=dict(os.environ, VIBEMQ_CONTROL=node.control),
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == status, done
    return done.stdout
