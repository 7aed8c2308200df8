# SPDX-License-Identifier: Apache-2.0
"""login_rights.py - the rights in an HTTP service's answer to a login hold for a session that has moved"""
from lib.dead_nodes import SESSION, Nodes
from lib.foreign_services import ForeignService
from lib.pair import await_filters
from lib.tap import run, test
from lib.users import PASSWORD, login, take


def connect(node, present):
    return node.client("ann", username="ann", password=PASSWORD, session_present=present, **SESSION)


@test
def a_queue_that_has_moved_gives_only_what_the_new_login_may_read():
    acl = [{"permission": "allow", "action": action, "topic": topic, "qos": 1}
           for action, topic in (("publish", "#"), ("subscribe", "b/#"), ("subscribe", "a/#"))]
    with ForeignService(lambda *_: (200, {"result": "allow", "acl": acl})) as service:
        nodes = Nodes(n=3)
        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "auth", "allow_anonymous": True,
                                             "sources": [{"http": {"url": service.url, "timeout": "20s"}}]})
        nodes[3].settings["listeners"] = nodes[2].settings["listeners"] = [{"address": "127.0.0.1:0"}]
        with nodes:
            ann = connect(nodes[1], 0)
            ann.subscribed("a/#", "b/#", qos=1)
            ann.disconnect()
            connect(nodes[2], 1).disconnect()       # at another listener, all subscriptions must be allowed
            await_filters(nodes[2], nodes[1], nodes[3])
            bob = login(nodes[2], "bob")
            for topic in "a/1", "b/1":
                bob.published(topic, topic.encode(), 1)
            acl.pop()
            ann = connect(nodes[3], 1)
            take(ann, "b/1")
            await_filters(nodes[3], nodes[1], nodes[2])
            for topic in "a/2", "b/2":
                bob.published(topic, topic.encode(), 1)
            take(ann, "b/2")
            ann.expect_quiet()


run()
