# SPDX-License-Identifier: Apache-2.0
"""coordinated.py - steps for nodes whose cluster map is in etcd or Kubernetes

A store has kill(), start(), read() and exchange(), as lib/etcd.py shows.
"""
import contextlib

from lib import packet as p
from lib.control import ask
from lib.wait import wait_until

SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}, "timeout": 60}


def running(nodes):
    return [node for node in nodes.nodes if node.is_running()]


@contextlib.contextmanager
def problem(nodes, words):
    """After the steps in this context, each node that runs says these words."""
    starts = {node: len(node.log()) for node in running(nodes)}
    yield
    for node, start in starts.items():
        wait_until(lambda node=node, start=start: words in node.log()[start:], 60,
                   lambda node=node: "%r in %s" % (words, node.log()[-3000:]))


def recovery(nodes):
    return problem(nodes, "the cluster map can be used again")


def await_copies(nodes):
    """Each node that runs knows that there are no other journals than theirs, and that each has a replica."""
    def has_all(node):
        journals = [line for line in ask(node, "cluster") if line["type"] == "journal"]
        return len(journals) == len(names) and all(
            one["state"] == "active" and len(names & set(one["copies"].split())) == 2 for one in journals)

    names = {node.name for node in running(nodes)}
    wait_until(lambda: all(map(has_all, running(nodes))), 60, lambda: ask(running(nodes)[0], "cluster"))


def restore(nodes, **how):
    """It is refused while the node does not hear all others."""
    with recovery(nodes):
        wait_until(lambda: ask(nodes[2], "cluster-restore", **how)[0]["type"] == "map", 60, nodes[2].log)


def leave_session(node):
    client = node.client("away", **SESSION)
    client.subscribed("a", qos=1)
    client.disconnect()


def publish(node, payload):
    client = node.client("")
    assert client.published("a", payload, 1).reason == 0
    client.disconnect()


def find_messages(node, payloads):
    client = node.client("away", session_present=1, **SESSION)
    missing = set(payloads)
    while missing:
        missing.discard(client.acknowledged(client.expect(p.PUBLISH, 60)).payload)
    client.disconnect()


def check_failover(victim, survivor):
    leave_session(victim)
    publish(victim, b"1")
    victim.kill()
    find_messages(survivor, [b"1"])


def live_through_faults(nodes, store):
    """Clients notice no fault of the store, no node writes over one, and afterwards a failover loses nothing."""
    await_copies(nodes)
    leave_session(nodes[3])
    with problem(nodes, "no failover is possible"):
        store.kill()
    publish(nodes[3], b"away")
    with recovery(nodes):
        store.start()

    with problem(nodes, "the store has lost the cluster map"):
        backup = store.exchange(None)
    publish(nodes[3], b"lost")
    assert store.read() is None
    restore(nodes)
    with problem(nodes, "the cluster map is damaged"):
        store.exchange(backup[:-1])
    publish(nodes[3], b"damaged")
    assert store.read() == backup[:-1]
    restore(nodes)

    await_copies(nodes)
    nodes[3].kill()
    find_messages(nodes[1], [b"away", b"lost", b"damaged"])
    await_copies(nodes)
    with problem(nodes, "as after a restore from a backup"):
        store.exchange(backup)
    publish(nodes[1], b"restored")
    assert store.read() == backup
    nodes[1].kill()
    wait_until(lambda: any(line.get("member") == nodes[1].name and line["state"] == "dead"
                           for line in ask(nodes[2], "cluster")), 60, nodes[2].log)
    assert "add --force" in ask(nodes[2], "cluster-restore")[0]["error"]
    restore(nodes, force=True)
    find_messages(nodes[2], [b"restored"])
