# SPDX-License-Identifier: Apache-2.0
"""backends.py - windows, limits for certain clients, and the view of shared groups, across nodes"""
from lib import packet as p
from lib.control import ask, vibemqctl, with_control
from lib.pair import Secured
from lib.tap import config, run, test, within
from lib.users import LASTING


def for_test(one):
    nodes = Secured(secured=True, copy=False, claim_timeout="60s", join_timeout="60s", settings=one.config)
    for node in nodes.nodes:
        with_control(node)
    return nodes


@test
@within(180)
@config(limits={"max_queued_messages": 10, "clients": [{"user": "backend", "max_queued_messages": 5000}]})
def a_session_moves_with_the_largest_window_and_the_queue_of_its_user(nodes):
    how = {"clean": False, "username": "backend", "properties": {**LASTING, "receive_maximum": 65535}}
    old, new = nodes.nodes[:2]
    client, source = old.client("c", **how), old.client("source")
    client.subscribed("t", qos=1)
    ids = []
    for first in range(0, 66000, 1000):
        source.send(b"".join(p.publish(5, "t", b"%d" % (first + i), 1, i + 1) for i in range(1000)))
        for i in range(first, first + 1000):
            source.expect(p.PUBACK)
            if i < 65535:
                ids.append(client.receive().id)
    client.expect_quiet()
    client.drop()
    client = new.client("c", session_present=1, timeout=60, **how)
    for i, id in enumerate(ids):
        client.expect_publish("t", b"%d" % i, id=id, dup=1)
    for i in range(65535, 66000):       # only one identifier is ever free
        client.ack(p.PUBACK, ids[-1])
        client.expect_publish("t", b"%d" % i, id=ids[-1])
    assert ask(new, "client", client="c", node="node2")[0]["queued_max"] == 5000


@test
@config(limits={"groups": [{"name": "o*", "strategy": "by_topic"}]})
def groups_adds_up_the_members_of_all_nodes(nodes):
    members = [node.client(name) for node, name in zip(nodes.nodes, "ab")]
    for node, member, levels in zip(nodes.nodes, members, ((0, 1, 2), (1,))):
        member.subscribed("$share/g/t", "$share/other/u", qos=2)
        for qos in levels:
            node.client().published("t", b"x", qos)
            member.taken("t", b"x")
    for node in nodes.nodes:
        node.await_idle()
    rows = [" ".join(row.split()) for row in vibemqctl(nodes.nodes[0], "groups").splitlines()]
    assert {"$share/g/t prefer_local 2 2 4 0 0 s 0 0 0 0", "$share/other/u by_topic 2 2 0 0 0 s 0 0 0 0",
            "node1 $share/g/t a yes 0 0 3 75", "node2 $share/g/t b yes 0 0 1 25"} <= set(rows), rows
    members[0].subscribed(*("$share/many/%d" % i for i in range(501)))
    for how, n in (({}, 1), ({"all": True}, 0)):
        types = [line["type"] for line in ask(nodes.nodes[0], "groups", group="many", **how)]
        assert types.count("group_member") == 501 - n and ("warning" in types) == n


run(given=for_test)
