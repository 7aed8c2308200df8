# SPDX-License-Identifier: Apache-2.0
"""export_rules_cluster.py - an acknowledged message passes its rules, whichever node dies"""
import collections
import contextlib
import itertools
import json
import threading

from lib import cluster, faults, packet as p
from lib.dead_nodes import Nodes, connect, crash, find_session
from lib.exports import empty_postgres
from lib.mqtt import Closed, Conversation
from lib.tap import figure, run, test, within
from lib.wait import wait_until

WINDOW = 10     # messages that a device publishes before it reads the acknowledgements
STEP = 100      # acknowledged messages of each device between two events
WANTED = " FROM message WHERE data->>'wanted'"


class Device(threading.Thread):
    """Publishes at one node whenever that is up. It never repeats a message, which would count as a new one."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.address, self.numbers = node.addresses[0], itertools.count(node.i * 10 ** 7)
        self.acknowledged, self.stopping = [], threading.Event()

    def run(self):
        while not self.stopping.wait(0.05):
            with contextlib.suppress(OSError, Closed):
                client = Conversation(self.address)
                with client.socket:
                    client.connect("")
                    if client.next_packet(60).reason == 0:
                        self.publish(client)

    def publish(self, client):
        while not self.stopping.wait(0.02):
            sent = {client.publish("in/%d" % n, json.dumps({"n": n, "wanted": is_wanted(n)}).encode(), 1): n
                    for n in itertools.islice(self.numbers, WINDOW)}
            for _ in sent:
                answer = client.next_packet(60)
                if answer.type != p.PUBACK:
                    return
                if answer.reason < 0x80:
                    self.acknowledged.append(sent[answer.id])


def is_wanted(n):
    return n % 5 != 0


def await_traffic(devices):
    goals = [len(one.acknowledged) + STEP for one in devices]
    wait_until(lambda: all(len(one.acknowledged) >= goal for one, goal in zip(devices, goals)), 90,
               lambda: (goals, [len(one.acknowledged) for one in devices]))


def await_exports(nodes, **members):
    """Waits until both exports run. Returns their nodes."""
    def lines():
        return [(node, line) for node in nodes for line in node.answer("exports")]

    def runners():
        found = {line["export"]: node for node, line in lines()
                 if dict(members, queueing=True, state="running").items() <= line.items()}
        return found if len(found) == 2 else None
    return wait_until(runners, 90, lambda: [line for _, line in lines()])[0]


def read_results(client, wanted):
    """Returns the identifiers with which each number has come."""
    ids, missing = collections.defaultdict(list), set(wanted)
    while missing:
        try:
            message = client.acknowledged(client.expect(p.PUBLISH, qos=1))
        except AssertionError as error:
            raise AssertionError("%d were not republished: %s" % (len(missing), sorted(missing)[:20])) from error
        n = int(message.topic.removeprefix("out/"))
        assert json.loads(message.payload) == {"twice": 2 * n} and is_wanted(n), message.payload
        ids[n].append(dict(message.properties["user_property"])["vibemq-id"])
        missing.discard(n)
    return ids


@test
@within(400)
def each_acknowledged_message_is_republished_and_is_one_row_while_each_node_is_killed_in_turn(db):
    site = Nodes(on_disk=True)
    exports = [{"name": "again", "topics": ["in/+"], "republish": "out/+",
                "select": "SELECT 2 * (data->>'n') AS twice" + WANTED},
               {"name": "rows", "topics": ["in/+"], "postgresql": db.url, "columns": [{"name": "k", "type": "bigint"}],
                "select": "SELECT data->'n' AS k" + WANTED}]
    for node in site.nodes:
        node.settings["plugins"].append({"name": "export", "to": exports})
    with site:
        cluster.await_whole(site.nodes)
        await_exports(site.nodes)
        subscriber = connect(site[1], "subscriber")
        subscriber.subscribed("out/+", qos=1)
        subscriber.disconnect()
        devices, interrupted = [Device(node) for node in site.nodes], set()
        try:
            for device in devices:
                device.start()
            for victim in site.nodes:
                await_traffic(devices)
                interrupted |= {name for name, node in await_exports(site.nodes).items() if node is victim}
                crash(victim)
                await_exports(site.without(victim))
                await_traffic([one for one, node in zip(devices, site.nodes) if node is not victim])
                victim.start()
                cluster.await_whole(site.nodes)
            await_traffic(devices)
        finally:
            for device in devices:
                device.stopping.set()
        for device in devices:
            device.join()
        assert interrupted == {"again", "rows"}, interrupted
        wanted = {n for device in devices for n in device.acknowledged if is_wanted(n)}
        faults.hand_out_messages()

        def stored():
            return collections.Counter(db.column("k", "rows"))
        wait_until(lambda: wanted <= stored().keys(), 60, lambda: "no row for %s" % sorted(wanted - set(stored()))[:20])
        await_exports(site.nodes, backlog=0, dead_letters=0)
        wrong = {n: count for n, count in stored().items() if count > 1 or not is_wanted(n)}
        assert not wrong, wrong
        ids = read_results(find_session(site[1], "subscriber"), wanted)
        assert all(len(set(each)) == 1 for each in ids.values()), "a repetition has another vibemq-id"
        assert len({each[0] for each in ids.values()}) == len(ids), "two messages have the same vibemq-id"
        figure("%d results, %d of them repeated" % (len(ids), sum(len(each) > 1 for each in ids.values())))


run(empty_postgres)
