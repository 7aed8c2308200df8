# SPDX-License-Identifier: Apache-2.0
"""habits.py - a broker with an HTTP service of any form, whose answers a test changes"""
import contextlib

from lib import packet as p
from lib.control import with_control
from lib.daemon import Daemon
from lib.foreign_services import AS_THEIR_BROKERS, ForeignService
from lib.wait import wait_until

NO, DOWN, PROXY = (403, ""), (503, ""), (404, "404 page not found")
GO_AUTH = "go-auth-status"


@contextlib.contextmanager
def started(form, decide=lambda _: None, listener=None, **options):
    """broker.decide(members) returns an answer, or None for a yes."""
    yes = 200, {"result": "ok" if form == "vernemq" else "allow"}
    with ForeignService(lambda _, members, __: broker.decide(members) or yes) as service:
        http = {"form": form, "url": service.url + "/login", "rights_url": service.url + "/rights", "timeout": "30s",
                **AS_THEIR_BROKERS, **options}
        auth = {"name": "auth", "sources": [{"http": http}]}
        broker = with_control(Daemon({"workers": 2, "plugins": [auth],
                                      "listeners": [{"address": "127.0.0.1:0", **(listener or {})}]}))
        broker.decide, broker.questions, broker.auth, broker.http = decide, service.questions, auth, http
        with broker:
            yield broker


def topic_of(members):
    return members.get("topics", [members])[0].get("topic")


def topics(broker):
    return [topic_of(members) for path, members in list(broker.questions) if path == "/rights"]


def answer_topic(topic, answer):
    return lambda members: answer if topic_of(members) == topic and members["username"] != "sender" else None


def await_questions(broker, topic, n):
    before = topics(broker).count(topic)
    wait_until(lambda: topics(broker).count(topic) >= before + n, 30)


def publish(client, topic):
    return client.expect(p.PUBACK, id=client.publish(topic, topic.encode(), 1)).reason


def hears(sender, reader, topic):
    """The reader has subscribed to "end", too."""
    for one in topic, "end":
        publish(sender, one)
    return list(iter(lambda: reader.expect(p.PUBLISH).topic, "end")) != []
