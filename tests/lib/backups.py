# SPDX-License-Identifier: Apache-2.0
"""backups.py - fills brokers with all that a backup holds, and checks every message after a restore

tests/released has a backup of what fill() makes, so fill(), fill_users(), roll_out() and their checks do not change.
"""
import hashlib
import json
import os
import re
import struct

from lib import packet as p
from lib.accounts import BANNED, LET_IN, add, change, try_login, users
from lib.cluster import all_retained
from lib.control import ask, vibemqctl
from lib.dead_nodes import await_known
from lib.users import login, write_users
from lib.wait import wait_until

FOREVER = {"session_expiry_interval": 0xFFFFFFFF}
LIMITS = {"durable_groups": True}
PROPERTIES = {"content_type": "text/plain", "user_property": [("a", "b")]}
LARGE = b"".join(b"%06d" % i for i in range(20000))     # more than a request or a line holds
RETAINED = {"kept/%d" % i: b"value %d\0\xff" % i for i in range(250)} | {"kept/large": LARGE}
ODD = "a \"b\" [{ü}] <c>"
CLIENTS = ["client%d" % i for i in range(8)] + [ODD]
START = b"vibemq backup\n" + struct.pack(">I", 2)
END_BYTES = 37
SHARED, MAX_SHARED = 7, 65536       # the kind of entry, and how far back a reference may reach


def persistent(node, client_id, is_present=0, **how):
    return node.client(client_id, clean=False, session_present=is_present, properties=FOREVER, **how)


def session(node, client_id):
    """The line of `vibemqctl clients`; None: the client is at no node, or at several."""
    lines = ask(node, "clients", client=client_id)
    return lines[0] if len(lines) == 1 else None


def summary(node, *words):
    line = json.loads(vibemqctl(node, "--json", *words))
    assert 0 < line["began_ms"] and 0 < line["ended_ms"] and 0 < line["size_bytes"]
    return line


def audited(node):
    """The node's audit lines and the cluster's events for backups and restores by this user, without the name."""
    pattern = r"unix:pid=\d+,uid=%d\S*: ((?:backup|restore).*)" % os.getuid()
    events = "\n".join(line.get("text", "") for line in ask(node, "timeline", kind="change"))
    return re.findall("audit: " + pattern, node.log()), sorted(re.findall(pattern, events))


def last_time(node):
    """The node's own value of the metric."""
    lines = ask(node, "counters", counter="vibemq_last_backup_timestamp_seconds")
    return next(line["value"] for line in lines if line.get("node", node.name) == node.name)


def entry(kind, content):
    return struct.pack(">BI", kind, len(content)) + content


def entries(content):
    """The kind and the content of each entry of a file, without the checksum."""
    found, at = [], len(START)
    while at < len(content) - END_BYTES:
        kind, size = struct.unpack_from(">BI", content, at)
        found.append((kind, content[at + 5:at + 5 + size]))
        at += 5 + size
    return found


def sealed(body):
    """A file with the right checksum."""
    return body + entry(6, hashlib.sha256(body).digest())


def write(folder, name, content):
    with open(os.path.join(folder, name), "wb") as file:
        file.write(content)
    return file.name


def read(path):
    with open(path, "rb") as file:
        return file.read()


def queue_of(i):
    return [("to/%d" % i, b"message %d" % k, 1 + k % 2) for k in range(5)] + [("to/%d" % i, LARGE, 1)] * (i == 0)


def fill_queues(nodes):
    """Each publisher is at the node of its subscriber, so no interest has to spread first."""
    for i, name in enumerate(CLIENTS):
        node = nodes[i % len(nodes)]
        client = persistent(node, name)
        client.subscribed("to/%d" % i, qos=2, properties={"subscription_identifier": [i + 1]})
        client.subscribed(("own/%d" % i, 1 | 4))    # No Local
        client.disconnect()
        publisher = node.client("")
        for topic, payload, qos in queue_of(i):
            publisher.published(topic, payload, qos, properties=PROPERTIES)


# Of the messages in flight: as a single broker gives them, until fill_exchanges() has seen those of its node.
exchange_ids = [1, 2, 3]


def fill_exchanges(node):
    """A client that stays connected, in the middle of each kind of exchange."""
    client, publisher = persistent(node, "busy"), node.client("")
    client.subscribed("busy", qos=2)
    for i, (payload, qos) in enumerate([(b"unacknowledged", 1), (b"unreceived", 2), (b"received", 2)]):
        publisher.published("busy", payload, qos)
        exchange_ids[i] = client.expect_publish("busy", payload).id
    client.ack(p.PUBREC, exchange_ids[2])
    client.expect(p.PUBREL, id=exchange_ids[2])
    client.publish("to/1", b"once", 2, id=77)
    client.expect(p.PUBREC, id=77)


def fill_group(node):
    vibemqctl(node, "log", "session")
    member = node.client("member")
    member.subscribed("$share/workers/jobs", qos=1)
    wait_until(lambda: node.logged(r"keeps messages from now on"), 10, "the queue of the group")
    vibemqctl(node, "log")
    member.disconnect()
    wait_until(lambda: not ask(node, "clients", client="member"))
    publisher = node.client("")
    for i in range(3):
        publisher.published("jobs", b"job %d" % i, 1)


def fill(nodes):
    publisher = nodes[0].client("")
    fill_group(nodes[-1])
    for topic, payload in RETAINED.items():
        publisher.published(topic, payload, 1, retain=True)
    publisher.published("$own/topic", b"x", 1, retain=True,
                        properties=dict(PROPERTIES, message_expiry_interval=0xF0000000))
    publisher.published("kept/cleared", b"x", 1, retain=True)
    publisher.published("kept/cleared", b"", 1, retain=True)
    fill_queues(nodes)
    fill_exchanges(nodes[1 % len(nodes)])       # the node of client1
    nodes[0].client("passing").subscribed("to/#", qos=0)


COUNTS = {"retained": len(RETAINED) + 1, "sessions": len(CLIENTS) + 1, "subscriptions": 2 * len(CLIENTS) + 1,
          "queued": 5 * len(CLIENTS) + 1 + 1 + 2 + 3}


def take_all(client, n):
    """The next n messages, whose exchanges overlap."""
    messages, n_open = [], 0
    while len(messages) < n or n_open > 0:
        packet = client.receive()
        if packet.type == p.PUBREL:
            client.ack(p.PUBCOMP, packet.id)
            n_open -= 1
        else:
            assert packet.type == p.PUBLISH, packet
            messages.append(packet)
            client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
            n_open += packet.qos == 2
    client.expect_quiet()
    return messages


def check_exchanges(node):
    client = persistent(node, "busy", 1)
    *again, release = sorted((client.receive() for _ in range(3)), key=lambda one: one.id)
    assert [(one.id, one.topic, one.payload, one.qos, one.dup) for one in again] == [
        (exchange_ids[0], "busy", b"unacknowledged", 1, 1), (exchange_ids[1], "busy", b"unreceived", 2, 1)]
    assert (release.type, release.id) == (p.PUBREL, exchange_ids[2])
    client.publish("to/1", b"once", 2, id=77, dup=True)     # client1 must not get it again
    client.expect(p.PUBREC, id=77)
    client.ack(p.PUBREL, 77)
    client.expect(p.PUBCOMP, id=77, reason=0)


def check(nodes):
    absent = [line["client"] for line in ask(nodes[0], "clients") if not line["connected"]]
    assert sorted(absent) == sorted(CLIENTS + ["busy"])
    assert {line["filter"] for line in ask(nodes[0], "subscriptions") if line.get("no_local")} == {
        "own/%d" % i for i in range(len(CLIENTS))}
    for node in nodes:
        assert all_retained(node, "kept/#") == RETAINED
        reader = node.client("")
        reader.subscribed("$own/#", qos=1)
        found = reader.taken("$own/topic", b"x", qos=1, retain=1).properties
        assert 0xA0000000 < found.pop("message_expiry_interval") <= 0xF0000000 and found == PROPERTIES
    check_exchanges(nodes[0])
    for i, name in enumerate(CLIENTS):
        expected = [(*one, PROPERTIES) for one in queue_of(i)] + [("to/1", b"once", 2, {})] * (i == 1)
        found = take_all(persistent(nodes[i % len(nodes)], name, 1), len(expected))
        assert all(one.properties.pop("subscription_identifier") == [i + 1] for one in found)
        found = [(one.topic, one.payload, one.qos, one.properties) for one in found]
        for messages in (found, expected):      # only those with the same QoS keep their order
            messages.sort(key=lambda one: one[2])
        assert found == expected, (name, [(one[0], one[1][:20], *one[2:]) for one in found])
    member = nodes[0].client("another member")
    member.subscribed("$share/workers/jobs", qos=1)
    assert [one.payload for one in take_all(member, 3)] == [b"job %d" % i for i in range(3)]


FIRMWARE = b"firmware" * 12000
ROLLOUT = [(FIRMWARE, 1), (b"", 1), (b"reboot", 2), (b"reboot", 2)]      # Equal messages stay two.


def roll_out(nodes, n):
    """Each node gets n devices, which wait for ROLLOUT and for a message of their own. Returns their names."""
    names = []
    for node in nodes:
        for _ in range(n):
            names.append("device%d" % len(names))
            device = persistent(node, names[-1])
            device.subscribed("all", names[-1], qos=2, properties={"subscription_identifier": [len(names)]})
            device.disconnect()
    for node in nodes[1:]:
        await_known(node, nodes[0])
    office = nodes[0].client("")
    for payload, qos in ROLLOUT:
        office.published("all", payload, qos, properties=dict(PROPERTIES, message_expiry_interval=0xF0000000))
    for name in names:
        office.published(name, name.encode(), 2)
    office.disconnect()
    wait_until(lambda: sum(line["queued"] for line in ask(nodes[0], "clients")) == 5 * len(names), 60)
    return names


def check_rollout(node, names):
    for name in names:
        device = persistent(node, name, 1)
        found = sorted(take_all(device, 5), key=lambda one: one.qos)      # Only the same QoS keeps its order.
        device.disconnect()
        assert all(one.properties.pop("subscription_identifier") == [int(name[6:]) + 1] for one in found)
        assert all(0xA0000000 < one.properties.pop("message_expiry_interval") <= 0xF0000000 for one in found[:4])
        assert [(one.topic, one.payload, one.qos, one.properties) for one in found] == [
            ("all", *one, PROPERTIES) for one in ROLLOUT] + [(name, name.encode(), 2, {})], (
                name, [(one.payload[:8], one.qos, one.properties) for one in found])


def count_firmware(node):
    """The copies in the memory of the node."""
    lines = ask(node, "counters", counter="vibemq_message_payload_bytes")
    return next(line["value"] for line in lines if line.get("node", node.name) == node.name) // len(FIRMWARE)


def with_users(node):
    """Gives a node that is not started yet the plugin auth. Clients without a name may do everything."""
    node.settings.setdefault("plugins", []).append(
        {"name": "auth", "allow_anonymous": True, "all_topics": True, "users": write_users(node, "of-the-file")})
    return node


def fill_users(node):
    add(node, "removed")
    change(node, "role-set", role="sensors", publish="allowed")
    add(node, "eve", roles="sensors")
    change(node, "user-remove", user="removed")
    change(node, "ban", client="intruder", reason="it floods")
    change(node, "ban", address="192.0.2.0/24")


USER_COUNTS = {"users": 1, "roles": 1, "bans": 2}


def check_users(nodes):
    for node in nodes:
        wait_until(lambda: users(node) == ["eve"] and len(ask(node, "bans")) == 2 and ask(node, "role-list"), 30)
        assert [line["reason"] for line in ask(node, "bans") if line["name"] == "intruder"] == ["it floods"]
        assert try_login(node, None, client_id="intruder") == BANNED
        assert try_login(node, "removed") != LET_IN and try_login(node, "eve", "wrong") != LET_IN
        eve = login(node, "eve")
        eve.published("allowed", b"", 1)
        eve.expect(p.PUBACK, id=eve.publish("forbidden", b"", 1), reason=0x87)
        eve.disconnect()
