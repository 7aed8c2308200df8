#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""queue_commands.py - operators list queues, look into them and purge them, in memory and in segments"""
import os
import socket

from lib import packet as p
from lib.backlogs import SIZE, await_no_segments, backend, drain, leave, pile_up, segments
from lib.cluster import free_port
from lib.control import Operator, ask, vibemqctl, with_control
from lib.tap import config, run, test, within
from lib.users import LASTING
from lib.wait import wait_until
from lib.web import Broker

GROUP = "$share/pool/jobs/#"


def given(one):
    broker = with_control(Broker(**one.config))
    broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "journal")})
    return broker


def queues(broker, **arguments):
    return [line for line in ask(broker, "queues", **arguments) if line["type"] == "queue"]


def await_queue(broker, condition):
    return wait_until(lambda: next(filter(condition, queues(broker)), None), 60, lambda: queues(broker))[0]


def shown(broker, name, **arguments):
    return [int(line["value"]) for line in ask(broker, "queue-show", queue=name, values=True, **arguments)]


def metrics(broker):
    return dict(line.rsplit(" ", 1) for line in broker.ask("/metrics")[1].splitlines() if line[0] != "#")


def seal(broker, n, **how):
    leave(backend(broker, **how))
    pile_up(broker, range(n))
    return await_queue(broker, lambda line: line["on_disk_bytes"])


@test
@within(120)
@config(limits={"durable_groups": True, "max_queued_messages": 10, "max_inflight": 1})
def queues_of_each_kind_are_sorted_and_added_up(broker):
    broker.stop()
    broker.settings["plugins"].append({"name": "bridge", "remotes": [{
        "client_id": "site.far",
        "name": "far", "address": "mqtt://127.0.0.1:%d" % free_port(socket.SOCK_STREAM), "topics": [{"out": "far"}]}]})
    broker.start()
    wait_until(lambda: ask(broker, "subscriptions", topic="far"), 60)
    for name, wanted in ("member", GROUP), ("device", "large"), ("idle", "nothing"):
        leave(backend(broker, name, filters=[wanted]))
    for topic, n, size in ("jobs/a", 6, 10), ("large", 1, 9000), ("far", 3, 2000):
        pile_up(broker, range(n), topic=topic, size=size)
    assert [(line["queue"], line["kind"], line["messages"]) for line in queues(broker)] == [
        ("device", "session", 1), ("bridge.far", "bridge", 2), (GROUP, "group", 6)]
    first, totals = ask(broker, "queues", by="full", count=1)
    assert (first["queue"], first["percent_full"], first["state"]) == (GROUP, 60, "away") and first["oldest_s"] >= 1
    assert (totals["queues"], totals["messages"], totals["half_full"]) == (3, 9, 1)
    assert "device" not in vibemqctl(broker, "queues", "bridge.*") and shown(broker, "bridge.far") == [1, 2]
    assert "none of size" in vibemqctl(broker, "queues", "--by", "colour", status=1)
    assert "from 1 to 500" in vibemqctl(broker, "queue", "show", "device", "--count", "0", status=1)


@test
@within(120)
@config(sys_interval="100ms")
def every_display_counts_sealed_messages(broker):
    line = seal(broker, 400)
    assert line["messages"] == 400 and line["size_bytes"] > 400 * SIZE
    for command, arguments in ("client", {"client": "backend"}), ("clients", {}), ("find", {}), ("top", {}):
        assert [(one["queued"], one["queue_bytes"]) for one in ask(broker, command, **arguments)
                if one.get("queued")] == [(400, line["size_bytes"])], command
    assert "400 messages wait" in vibemqctl(broker, "why", "jobs/a", "--to", "backend")
    found = metrics(broker)
    assert found["vibemq_queued_messages"] == found['vibemq_queue_messages{queue="backend",kind="session"}'] == "400"
    assert int(found["vibemq_sealed_bytes"]) == line["on_disk_bytes"]
    watcher = broker.client()
    watcher.subscribed("$SYS/broker/store/messages/count")
    wait_until(lambda: int(watcher.receive(60).payload) >= 400, 60)


@test
@within(120)
def a_look_at_the_first_messages_crosses_segments_and_takes_none(broker):
    seal(broker, 400)
    assert shown(broker, "backend") == list(range(10))
    assert shown(broker, "backend", count=500) == list(range(400))
    line, = ask(broker, "queue-show", queue="backend", count=1)
    assert 0 <= line.pop("age_s") <= queues(broker)[0]["oldest_s"] + 1, line
    assert line == {"type": "queued", "topic": "jobs/a", "qos": 1, "in_segment": True, "payload_bytes": SIZE}
    impatient = Operator(broker)
    impatient.send("queue-show", queue="backend", count=500)
    impatient.close()
    worker = backend(broker, window=3, session_present=1)
    await_queue(broker, lambda line: line["messages"] == 397)
    assert shown(broker, "backend", count=30) == list(range(3, 33))
    assert drain(worker, 399) == list(range(400))


@test
@within(120)
def a_purge_frees_the_disk_spares_others_and_outlasts_a_crash(broker):
    leave(backend(broker, "other", filters=["other"]))
    pile_up(broker, [7], topic="other")
    seal(broker, 400)
    worker = backend(broker, window=3, session_present=1)
    await_queue(broker, lambda line: line["messages"] == 397)
    assert broker.ask("/api/queue-purge?queue=backend")[0] >= 400
    assert "nothing found" in vibemqctl(broker, "queue", "purge", "*", status=1)
    line, = ask(broker, "queue-purge", queue="backend")
    assert (line["purged"], line["still_in_flight"]) == (397, 3) and broker.logged("queue-purge.*backend")
    assert [metrics(broker)[name] for name in ("vibemq_purged_total", "vibemq_sealed_messages")] == ["397", "0"]
    await_no_segments(broker)
    broker.kill()
    worker.client.socket.close()
    broker.start()
    pile_up(broker, [1000])
    assert drain(backend(broker, session_present=1), 1000) == [0, 1, 2, 1000]
    assert shown(broker, "other") == [7]


@test
@within(120)
@config(limits={"durable_groups": True})
def a_group_goes_on_after_a_purge_and_a_client_of_its_name_is_spared(broker):
    leave(backend(broker, GROUP, filters=["other"]))
    pile_up(broker, [7], topic="other")
    seal(broker, 1200, filters=[GROUP])
    assert sum(line.get("backlog", 0) for line in ask(broker, "groups")) == 1200
    assert shown(broker, GROUP, count=2) == [0, 1]
    assert [line["purged"] for line in ask(broker, "queue-purge", queue=GROUP)] == [1200]
    pile_up(broker, [2000])
    assert drain(backend(broker, filters=[GROUP], session_present=1), 2000) == [2000]
    assert shown(broker, GROUP, mount_point="") == [7]
    await_no_segments(broker)


@test
@within(120)
@config(listeners=[{"address": "127.0.0.1:0", "mount_point": name} for name in ("a/", "b/")])
def the_queue_of_a_tenant_is_purged_only_with_its_mount_point(broker):
    for at in 0, 1:
        client = broker.client("door", at=at, properties=LASTING)
        client.subscribed("t", qos=1)
        client.disconnect()
        broker.await_idle()
        broker.client(at=at).published("t", b"1", 1)
    broker.await_idle()
    assert "--mount-point" in vibemqctl(broker, "queue", "purge", "door", status=1)
    vibemqctl(broker, "queue", "purge", "door", "--mount-point", "b/")
    assert [(line["mount_point"], line["messages"]) for line in queues(broker)] == [("a/", 1)]


@test
@within(240)
@config(limits={"max_queued_messages": 100000})
def rates_tell_when_a_queue_is_full_or_empty(broker):
    client = broker.client("slow", properties={"receive_maximum": 1})
    client.subscribed("jobs/#", qos=1)
    pile_up(broker, range(2000), size=10)

    def measure(n_in, n_out):
        """Nobody looks during the steps, so all are in one measurement."""
        await_queue(broker, lambda line: line.get("in_per_s") == 0 == line["out_per_s"])
        pile_up(broker, range(n_in), size=10)
        for _ in range(n_out):
            client.ack(p.PUBACK, client.receive(60).id)
        broker.await_idle()
        return await_queue(broker, lambda line: line.get("out_per_s"))
    line = measure(300, 100)
    assert abs(line["in_per_s"] - 3 * line["out_per_s"]) <= 2 and "empty_in_s" not in line, line
    assert 0.8 < line["full_in_s"] * (line["in_per_s"] - line["out_per_s"]) / (100000 - line["messages"]) < 1.2, line
    line = measure(0, 200)
    assert line["in_per_s"] == 0 and "full_in_s" not in line, line
    assert 0.8 < line["empty_in_s"] * line["out_per_s"] / line["messages"] < 1.2, line


def set_version(broker, version):
    for path in segments(broker):
        with open(path, "r+b") as file:
            file.seek(4)
            file.write(bytes([version]))


@test
@within(120)
def a_queue_that_is_stuck_is_named_until_it_goes_on(broker):
    seal(broker, 400)
    set_version(broker, 2)
    worker = backend(broker, session_present=1)
    assert "later version" in await_queue(broker, lambda line: line["state"] == "stuck")["why"]
    for command in "health", "status":
        line = ask(broker, command)[0]
        assert line["cause"] == "queue_stuck" and "backend" in line["reason"] and "later version" in line["remedy"]
    assert "is stuck" in vibemqctl(broker, "why", "jobs/a", "--to", "backend")
    assert "cannot be read" in vibemqctl(broker, "queue", "show", "backend", status=1)
    assert metrics(broker)["vibemq_queues_stuck"] == "1"
    set_version(broker, 1)
    assert drain(worker, 399) == list(range(400))
    assert ask(broker, "health")[0]["health"] == "healthy"


@test
@config(limits={"max_inflight": 1})
def a_message_is_shown_with_its_expiry_and_marked_if_it_will_not_be_sent(broker):
    def states():
        return [(line["topic"], line.get("state"), line.get("expires_after_s"))
                for line in ask(broker, "queue-show", queue="device", in_flight=True)]
    client, office = broker.client("device", clean=False, properties=LASTING), broker.client("office")
    client.subscribed("#", qos=1)
    for topic, expiry_s in ("sent", 3), ("lasting", None), ("old", 3), ("fresh", 3600):
        office.published(topic, b"x", 1, properties={"message_expiry_interval": expiry_s} if expiry_s else {})
    wait_until(lambda: ("old", "expired", 0) in states(), 20, states)
    *first, fresh = states()
    assert first == [("sent", None, 0), ("lasting", None, None), ("old", "expired", 0)], first
    assert fresh[:2] == ("fresh", None) and 0 < fresh[2] < 3600, fresh
    assert all(line["age_s"] >= 1 for line in ask(broker, "queue-show", queue="device", count=2))
    assert [row.split()[0] for row in vibemqctl(broker, "queue", "show", "device").splitlines()
            if "expired" in row] == ["old"]


@test
def equal_queues_are_listed_in_natural_order_however_few_are_asked_for(broker):
    names = ["a", "a2", "a2b", "A9z", "a10", "a10-3", "a10-20", "a011", "a100", "ab", "B1", "b02", "c"]
    for name in names[::-2] + names[1::2]:
        client = broker.client(name, clean=False, properties=LASTING)
        client.expect(p.SUBACK, id=client.subscribe("equal", qos=1))
        client.drop()
    ask(broker, "publish", topic="equal", payload="x", qos=1)
    wait_until(lambda: len(queues(broker)) == len(names))
    for count in range(1, len(names) + 1):
        assert [line["queue"] for line in queues(broker, count=count)] == names[:count]


run(given)
