# SPDX-License-Identifier: Apache-2.0
"""prefixes.py - $queue/, $stream/ and $exclusive/, which programs for EMQX use"""
from lib import daemon, packet as p
from lib.bridges import Site
from lib.cluster import drain
from lib.tap import config, run, test, versions
from lib.users import Guarded, resume, roles, take

SHARED = {"queue_prefix_shared": True}


def answer(client, *filters):
    client.subscribe(*filters, qos=1)
    return list(client.expect(p.SUBACK).reasons)


@test
@versions(4, 5)
@config(limits=SHARED)
def subscribers_of_a_queue_are_one_group_until_they_unsubscribe(broker, version):
    one, other, source = broker.client("one", version), broker.client("other"), broker.client("source")
    source.published("jobs/old", b"x", 1, retain=True)
    one.subscribed("$queue/jobs/#")
    other.subscribed("$share/$queue/jobs/#")
    for shares in ([2, 2], [0, 4]):
        for _ in range(4):
            source.published("jobs/1", b"x", 1)
        broker.await_idle()
        assert [len(drain(one)), len(drain(other))] == shares
        one.unsubscribe("$queue/jobs/#")
        one.expect(p.UNSUBACK)
    assert "EMQX" not in broker.log()


@test
def a_bridge_means_its_filter_as_it_is_written(broker):
    reader = broker.client("reader")
    reader.subscribed("$queue/#", "jobs/#")
    with Site(broker.addresses[0][1], {"out": "$queue/jobs/#"}, settings={"limits": SHARED}) as site:
        site.await_bridge()
        source = site.client("source")
        for topic in "jobs/1", "$queue/jobs/2":
            source.published(topic, b"x", 1)
        reader.taken("$queue/jobs/2", b"x")


@test
@config(limits=SHARED)
def a_queue_is_refused_where_a_shared_subscription_would_be(broker):
    assert answer(broker.client("c"), "$queue/", ("$queue/a", 4), "$queue/" + "a" * 65525, "$queue") == [0x8F] * 3 + [1]
    broker.reload(limits={**SHARED, "shared_available": False})
    assert answer(broker.client("d"), "$queue/a") == [0x9E]


@test
@config(limits=SHARED, listeners=[{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "t/"}])
def a_queue_stays_below_the_mount_point(broker):
    tenant, source = broker.client("tenant", at=1), broker.client("source")
    tenant.subscribed("$queue/#")
    source.published("a", b"outside", 1)
    source.published("t/a", b"inside", 1)
    tenant.taken("a", b"inside")
    tenant.unsubscribed("$queue/#")
    source.published("t/a", b"late", 1)
    tenant.expect_quiet()


@test
def a_queue_needs_the_rights_of_its_filter_and_outlasts_a_restart_and_the_option(_):
    with Guarded(roles(admin=["#"], ann=["jobs/#", "$queue/#"]), {"limits": SHARED}) as broker:
        ann = resume(broker, "ann", 0)
        assert answer(ann, "$queue/jobs/#", "$queue/secret") == [1, 0x87]
        ann.disconnect()
        broker.settings["limits"] = {"queue_prefix_shared": False}
        broker.restart()
        ann = resume(broker, "ann", 1)
        broker.publish("secret", "jobs/1")
        take(ann, "jobs/1")
        ann.unsubscribed("$queue/jobs/#")
        broker.publish("jobs/2")
        take(ann)


@test
def each_prefix_without_effect_is_an_ordinary_topic_with_one_warning(broker):
    client = broker.client("c")
    client.subscribed("$queued/a", "a/$stream/b")
    assert "EMQX" not in broker.log()
    client.subscribed("$queue/a", "$stream/a", "$exclusive/a")
    assert broker.log().count("EMQX") == 3
    for prefix in ("$queue/", "$stream/", "$exclusive/", "$CONTROL/"):
        client.subscribed(prefix + "b")
        broker.client().published(prefix + "b", b"x", 1)
        client.taken(prefix + "b", b"x")
        assert broker.log().count("uses " + prefix) == 1
    assert "vibemqctl help user" in broker.log()
    broker.reload(limits=SHARED)
    client.unsubscribed("$queue/b")
    broker.client().published("$queue/b", b"x", 1)
    client.expect_quiet()


run(given=daemon.for_test)
