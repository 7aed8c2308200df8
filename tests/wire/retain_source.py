# SPDX-License-Identifier: Apache-2.0
"""retain_source.py - retained messages of publishers that have lost the permission to publish them

The permissions come from the auth plugin: anonymous clients have a role, which a reload changes.
"""
from lib import acl, packet as p
from lib.daemon import Daemon
from lib.tap import config, run, test


class Broker(Daemon):
    def __init__(self, one):
        super().__init__(one.config)
        self.settings["plugins"] = [acl.plugin(self)]


def receive_retained(broker, topic="#"):
    """Returns the topics of the retained messages for a new subscriber."""
    reader = broker.client("")
    reader.subscribed(topic)
    reader.send(p.PINGREQ_BYTES)
    topics = set()
    while (packet := reader.receive()).type != p.PINGRESP:
        topics.add(packet.topic)
    reader.drop()
    return topics


def publish_retained(broker):
    """Publishes two retained messages, and a third one as a will."""
    writer = broker.client("writer", will=p.Will("will/x", b"x", retain=True))
    for topic in ("keep/x", "lose/x"):
        writer.published(topic, b"x", 1, retain=True)
    witness = broker.client("witness")
    witness.subscribed("will/x")
    writer.drop()
    witness.expect_publish("will/x", b"x")
    witness.drop()


@test
def a_retained_message_is_not_delivered_while_its_publisher_lacks_the_permission(broker):
    publish_retained(broker)
    assert receive_retained(broker) == {"keep/x", "lose/x", "will/x"}
    acl.allow(broker, "keep/#")
    assert receive_retained(broker) == {"keep/x"}
    assert receive_retained(broker, "lose/x") == set()
    assert broker.logged("retained message on topic=(lose|will)/x is not sent to new subscribers: client=writer")
    acl.allow(broker, "lose/#")
    assert receive_retained(broker) == {"lose/x"}


@test
@config(limits={"check_retain_source": False})
def the_check_can_be_disabled(broker):
    publish_retained(broker)
    acl.allow(broker, "keep/#")
    assert receive_retained(broker) == {"keep/x", "lose/x", "will/x"}


@test
def messages_of_the_broker_itself_are_not_checked(broker):
    acl.allow(broker, "keep/#")
    assert receive_retained(broker, "$SYS/broker/version") == {"$SYS/broker/version"}


run(Broker)
