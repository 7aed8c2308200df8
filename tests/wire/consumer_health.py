#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""consumer_health.py - the verdict tells of late and lost messages, but not of devices that sleep"""
import os
import re
import socket
import time

from lib import packet as p
from lib.backlogs import backend, leave
from lib.cluster import free_port
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.delayed import count_accepted
from lib.history import await_events
from lib.pools import POOL, Mortal, Worker, count, finish, hold, of_group, publish_jobs
from lib.tap import config, run, test, within
from lib.users import PASSWORD, roles, write, write_users
from lib.verdicts import DEGRADED, HEALTHY, await_metrics, await_output, check_alerts
from lib.wait import wait_until
from lib.web import add_http

GROUP = re.escape("the group " + POOL)


def given(one):
    broker = with_control(Daemon({"workers": 3, "plugins": [], "limits": {"health_max_wait": "1s", **one.config}}))
    add_http(broker)
    return broker


def add_plugin(broker, **plugin):
    broker.stop()
    broker.settings["plugins"].append(plugin)
    broker.start()


def add_journal(broker):
    add_plugin(broker, name="persist", path=os.path.join(broker.dir, "journal"))


def set_limits(broker, **limits):
    broker.reload(limits={**broker.settings["limits"], **limits})


def publish(broker, n, **how):
    publish_jobs(broker.client(timeout=60), range(n), **how)


def await_problem(broker, reason, *alerts):
    await_output(broker, "health", reason, DEGRADED)
    if alerts:
        check_alerts(broker, await_metrics(broker, "\nvibemq_health 1"), "VibemqDegraded", *alerts)


def await_recovery(broker):
    set_limits(broker, health_window="1s")
    await_output(broker, "health", "healthy", HEALTHY)
    check_alerts(broker, await_metrics(broker, "\nvibemq_health 0"))


def await_age(broker, name, seconds):
    def find():
        return [line for line in ask(broker, "queues", queue=name) if line.get("oldest_s", 0) >= seconds]
    return wait_until(find, 60)[0][0]


def problems_after_a_search(broker):
    """Those beside a client that hangs from now on, which proves that the node has looked."""
    canary = backend(broker, "canary", filters=["canary"])
    publish(broker, 1, topic="canary")
    await_problem(broker, "the client canary is stuck")
    others = [line["reason"] for line in ask(broker, "health") if "canary" not in line["reason"]]
    finish([canary], 1)
    return others


def events(broker, kind):
    return [line for line in ask(broker, "timeline") if line.get("kind") == kind]


@test
@within(120)
def a_worker_that_pings_but_holds_its_jobs_is_named(broker):
    worker = Worker(broker, "hung", 20)
    publish(broker, 20)
    hold([worker], 20)
    wait_until(lambda: worker.read() and
               broker.logged("warn +health: the health status is degraded: the client hung"), 60)
    await_problem(broker, "the client hung holds a job of " + GROUP, "VibemqMessagesLate")
    assert await_age(broker, "hung", 2)["in_flight"] == of_group(broker, "unacknowledged") == 20
    assert of_group(broker, "oldest_s") >= 2
    await_metrics(broker, "\nvibemq_ready 1", 'vibemq_group_unacknowledged_messages{group="%s"} 20' % POOL)
    worker.work()
    await_recovery(broker)
    wait_until(lambda: sorted(line["text"][:28] for line in events(broker, "health")) ==
               ["the health status is degrade", "the health status is healthy"], 60,
               lambda: events(broker, "health"))


@test
@within(120)
def a_pool_that_works_but_is_far_behind_is_named(broker):
    workers = [Worker(broker, name, 1) for name in "abc"]
    publish(broker, 2000)
    wait_until(lambda: workers[0].work() and "far behind" in str(ask(broker, "health")), 60)
    await_problem(broker, GROUP + " is stuck or far behind", "VibemqMessagesLate")
    assert "wait for a member" in vibemqctl(broker, "why", "jobs/a", "--to", "a")
    age_s = re.search(r"^vibemq_group_backlog_age_seconds.* (\d+)$", await_metrics(broker), re.M)[1]
    assert 2 <= int(age_s) <= max(line.get("oldest_s", 0) for line in ask(broker, "groups"))
    assert finish(workers + [Worker(broker, "fast", 500)], 2000) == list(range(2000))
    await_recovery(broker)


@test
@within(120)
@config(max_queued_messages=10, health_max_wait="0s", health_window="1s")
def a_queue_that_fills_and_then_drops_is_named(broker):
    client = backend(broker, "a b=c", 1)
    publish(broker, 10)
    await_problem(broker, r"the queue of the client a\\+x20b\\+x3dc is nearly full", "VibemqQueueNearlyFull")
    set_limits(broker, health_window="1h", health_max_wait="1s")
    publish(broker, 4)
    finish([client], 11)
    wait_until(lambda: len(ask(broker, "health")) == 1, 60)
    await_problem(broker, "the client a.* were lately dropped: limits.max_queued_messages", "VibemqMessagesLost")
    wait_until(lambda: sum(line["count"] for line in events(broker, "loss") if line["subject"] == "a b=c") == 3, 60)
    await_recovery(broker)


@test
@within(120)
@config(durable_groups=True, groups=[{"name": "g", "max_deliveries": 1}], health_dead_letters=3)
def many_new_dead_letters_count_but_not_a_single_one_or_old_ones(broker):
    worker = Mortal([broker], [0])
    for n in 1, 2, 3:
        assert "dead_letters" not in str(ask(broker, "health"))
        publish(broker, 1)
        worker.work_until(lambda: count(broker, "dead_letters") == n)
    wait_until(lambda: len(ask(broker, "health")) == 1, 60)
    await_problem(broker, "many messages of %s have lately become dead letters" % GROUP, "VibemqDeadLetters")
    await_recovery(broker)
    assert problems_after_a_search(broker) == []
    assert sum(line["count"] for line in events(broker, "loss") if "dead letter" in line["text"]) == 3
    assert ask(broker, "kick", client="*", away="1ms", end_session=True) == []
    await_metrics(broker, "\nvibemq_dead_letters 3")


@test
@within(120)
@config(clients=[{"client_id": "meter", "important": True}], max_payload_size=100)
def a_refused_message_of_mqtt_3_is_a_loss_that_degrades_only_for_an_important_client(broker):
    told = broker.client("told", 5)
    assert told.expect(p.PUBACK, id=told.publish("a\r", b"", 1)).reason == 0x90
    device = broker.client("device", 4)
    for topic, size in ("a\r", 1), ("$delayed/1.5/a", 1), ("/".join("a" * 130), 1), ("a", 101):
        device.published(topic, b"x" * size, 1)
    wait_until(lambda: sum(line["count"] for line in events(broker, "loss")) == 4, 60, lambda: events(broker, "loss"))
    verdict, *warnings = ask(broker, "health")
    assert verdict["health"] == "healthy" and [line["code"] for line in warnings] == ["messages_discarded"] * 2
    assert all("the client device were lately dropped" in line["warning"] for line in warnings), warnings
    broker.client("meter", 4).published("a\t", b"", 1)
    await_problem(broker, "the client meter were lately dropped: the broker refuses its topic", "VibemqMessagesLost")
    await_recovery(broker)
    assert len(ask(broker, "health")) == 1


@test
@within(120)
def a_session_that_was_refused_counts_even_if_there_is_memory_again(broker):
    add_journal(broker)
    set_limits(broker, memory_limit="4MiB")
    await_problem(broker, "memory_limit is reached")
    for is_clean in False, True:
        broker.open().send(p.connect(5, "new", clean=is_clean))
    wait_until(lambda: ask(broker, "counters", counter="*refused_memory*")[0]["value"] == 2, 60)
    assert vibemqctl(broker, "refused", status=1).count("refuses clients without listing them") == 1
    vibemqctl(broker, "--json", "refused", status=1)
    set_limits(broker, memory_limit=0)
    await_problem(broker, r"^reason +the node has lately refused new sessions \(limits.memory_limit", "VibemqNoRoom")
    await_recovery(broker)


@test
@within(120)
@config(max_delayed_messages=1)
def a_refused_delayed_message_shows_in_the_status_and_the_timeline(broker):
    assert count_accepted(broker.client("shop")) == 1
    await_problem(broker, r"^reason +the node has lately refused delayed messages \(limits.max_delayed", "VibemqNoRoom")
    wait_until(lambda: "lately refused delayed messages" in vibemqctl(broker, "timeline"), 60)
    await_recovery(broker)


@test
@within(120)
def a_subscription_that_was_refused_counts_even_if_there_is_memory_again(broker):
    client = broker.client("device")
    set_limits(broker, memory_limit="4MiB")
    await_problem(broker, "memory_limit is reached")
    client.subscribe("a")
    wait_until(lambda: ask(broker, "counters", counter="*subscribes_refused_memory*")[0]["value"] == 1, 60)
    set_limits(broker, memory_limit=0)
    await_problem(broker, r"^reason +the node has lately refused subscriptions \(limits.memory_limit", "VibemqNoRoom")
    await_recovery(broker)


@test
@within(180)
@config(max_queued_messages=5)
def a_thousand_sleeping_devices_with_full_queues_are_healthy_and_can_be_ended(broker):
    for i in range(1000):
        device = backend(broker, "device-%d" % i)
        leave(device)
        device.client.socket.close()
    publish(broker, 7)
    await_age(broker, "device-0", 2)
    assert problems_after_a_search(broker) == []
    await_output(broker, "health", "healthy", HEALTHY)
    source = broker.client("source", timeout=60)        # the queues go on dropping while the node looks ten times
    wait_until(lambda: publish_jobs(source, [0]) or ask(broker, "client", client="source")[0]["connected_for_s"], 60)
    assert ask(broker, "health")[0]["health"] == "healthy"
    losses = events(broker, "loss")
    assert len(losses) < 18 and "further queues" in str(losses) and "for the client device-" in str(losses), losses

    backend(broker, "device-1-awake")
    assert "needs end_session" in vibemqctl(broker, "kick", "*", "--away", "1s", status=1)
    assert "a pattern" in vibemqctl(broker, "kick", "--away", "1s", "--end-session", status=1)
    assert "with its unit" in vibemqctl(broker, "kick", "*", "--away", "30", "--end-session", status=1)
    for spared in {}, {"away": "1d"}, {"away": "1s", "user": "other"}, {"away": "1s", "mount_point": "other/"}:
        assert ask(broker, "kick", client="device-*", end_session=True, **spared) == []
    assert len(ask(broker, "clients", client="device-1*", away="1s")) == 111
    assert len(ask(broker, "kick", client="device-1*", away="1s", end_session=True)) == 111
    assert len(ask(broker, "clients", client="device-*")) == 890


@test
@within(120)
@config(max_queued_messages=10, health_max_wait="3s")
def the_wait_of_a_device_that_wakes_up_begins_with_its_connection(broker):
    leave(backend(broker))
    publish(broker, 10)
    await_age(broker, "backend", 4)
    backend(broker, window=1, session_present=True)
    await_problem(broker, "the client backend")
    assert ask(broker, "client", client="backend")[0]["connected_for_s"] >= 3
    assert [line["cause"] for line in ask(broker, "health")] == ["messages_late"]


@test
@within(120)
@config(clients=[{"client_id": "fast", "max_publish_rate": 1}])
def a_client_is_not_blamed_while_the_broker_does_not_read_from_it(broker):
    client = backend(broker, "fast").client
    for _ in range(600):
        client.publish("noise", b"", 0)
    wait_until(lambda: ask(broker, "counters", counter="*publishers_slowed*")[0]["value"], 60)
    publish(broker, 1)
    await_age(broker, "fast", 2)
    assert problems_after_a_search(broker) == []


@test
@within(120)
@config(durable_groups=True)
def a_job_keeps_its_age_when_it_returns_and_a_group_without_members_is_late(broker):
    worker = Worker(broker, "first")
    publish(broker, 1)
    await_age(broker, "first", 3)
    worker.client.drop()
    await_problem(broker, GROUP + " has no connected member")
    assert ask(broker, "kick", client="*", away="1ms", end_session=True) == []
    hold([Worker(broker, "second")], 1)
    assert of_group(broker, "oldest_s") >= 3


@test
@within(120)
def an_old_retained_message_has_not_waited(broker):
    add_journal(broker)
    backend(broker, "early")
    broker.client().published("jobs/a", b"1", 1, retain=True)
    await_age(broker, "early", 3)
    hold([backend(broker, "late")], 1)
    line, = ask(broker, "clients", client="late")
    assert line["oldest_s"] <= line["connected_for_s"] + 1


@test
@within(120)
def an_export_and_a_bridge_whose_messages_are_all_in_flight_are_named(broker):
    address = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    broker.settings["plugins"].append({"name": "export", "to": [
        {"name": "db", "webhook": "http://" + address, "topics": ["jobs/#"]}]})
    add_plugin(broker, name="bridge", remotes=[{"client_id": "site.far",
                                                "name": "far", "address": "mqtt://" + address,
                                                "topics": [{"out": "jobs/#"}]}])
    wait_until(lambda: ask(broker, "subscriptions", topic="jobs/a"), 60)
    publish(broker, 1)
    for kind, name in ("export", "db"), ("bridge", "far"):
        await_problem(broker, "the %s %s is stuck" % (kind, name))
        remedy, = (one["remedy"] for one in ask(broker, "health") if name + " is stuck" in one["reason"])
        assert ("threads" in remedy and "connections" in remedy) == (kind == "export"), remedy
        line, = ask(broker, kind + "s")
        assert line["backlog"] == 1 and line["oldest_s"] >= 2, line
        await_metrics(broker, 'vibemq_%s_backlog_age_seconds{%s="%s"}' % (kind, kind, name))
    totals = ask(broker, "queues")[-1]
    assert (totals["queues"], totals["in_flight"], totals["messages"]) == (2, 2, 0)
    assert ask(broker, "kick", client="*", away="1ms", end_session=True, mount_point="$inside") == []


@test
@within(120)
def a_bridge_without_a_connection_is_named_although_nothing_waits_here(broker):
    address = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    add_plugin(broker, name="bridge", remotes=[{"client_id": "site.far",
                                                "name": "far", "address": "mqtt://" + address,
                                                "topics": [{"in": "a"}]}])
    await_problem(broker, "the bridge far has had no connection", "VibemqMessagesLate")
    with Daemon({"listeners": [{"address": address}]}):
        await_recovery(broker)


@test
@within(120)
def a_device_that_sleeps_on_its_connection_counts_only_when_it_is_heard(broker):
    device = broker.client("device", clean=False, keep_alive=900, properties={"session_expiry_interval": 900})
    device.subscribed("jobs/#", qos=1)
    publish(broker, 1)
    await_age(broker, "device", 3)
    assert problems_after_a_search(broker) == []
    device.publish("awake", b"")
    await_problem(broker, "the client device is stuck")


@test
@within(120)
def a_backlog_that_ends_with_its_session_is_in_the_timeline(broker):
    slow, prompt = broker.client("slow", properties={"receive_maximum": 2}), broker.client("prompt")
    for client in slow, prompt:
        client.subscribed("jobs/#", qos=1)
    leave(backend(broker, "forgetful"))
    publish(broker, 7)
    broker.await_idle()
    for client in prompt, slow:
        client.drop()
    broker.client("forgetful")
    wait_until(lambda: len(events(broker, "loss")) >= 2, 60)
    assert {line["subject"]: line["count"] for line in events(broker, "loss")} == {"slow": 7, "forgetful": 7}
    await_output(broker, "health", "healthy", HEALTHY)


@test
@within(120)
@config(max_queued_messages=10, max_unsent_bytes="64KiB", health_window="1h")
def a_stalled_client_with_a_clean_session_counts_only_if_it_is_important_or_a_member(broker):
    def stall(name, filter, qos=1):
        client = broker.client(name, properties={"receive_maximum": 1})
        client.subscribed(filter, qos=qos)
        return client
    clients = [stall("phone", "jobs/#"), stall("viewer", "jobs/#", 0)]
    publish(broker, 200, size=100000)
    await_age(broker, "phone", 3)
    assert problems_after_a_search(broker) == []
    wait_until(lambda: {"phone", "viewer"} <= {line.get("subject") for line in events(broker, "loss")}, 60)
    set_limits(broker, clients=[{"client_id": "phone", "important": True}])
    await_problem(broker, "(?s)the client phone is stuck.*the queue of the client phone is nearly full")
    clients[0].drop()
    await_problem(broker, "the client phone were lately dropped: its session ended with its connection")
    clients.append(stall("member", "$share/g/work"))
    publish(broker, 1, topic="work")
    await_problem(broker, "the client member holds a job")


@test
@within(120)
@config(clients=[{"client_id": "billing", "important": True}])
def the_timeline_tells_when_the_session_of_an_important_client_expires(broker):
    for name in "tablet", "billing":
        client = broker.client(name, properties={"session_expiry_interval": 1})
        client.subscribed("t", qos=1)
        client.drop()
    await_events(broker, kind="loss", text="the client billing is important, but its session has expired")
    assert "tablet" not in str(ask(broker, "timeline"))


@test
@config(health_max_wait="3s", clients=[{"client_id": "billing", "important": True}])
def a_long_absence_of_an_important_client_counts_however_young_its_messages_are(broker):
    leave(backend(broker, "billing"))

    def is_reported():
        ask(broker, "queue-purge", queue="billing")
        publish(broker, 1)
        return "billing has been away" in str(ask(broker, "health"))
    wait_until(is_reported, 60)


@test
@config(health_window="1h", clients=[{"client_id": "billing", "max_queued_messages": 10, "important": True},
                                     {"client_id": "tablet"}, {"client_id": "*t", "important": True}])
def an_important_client_counts_while_it_is_away(broker):
    add_journal(broker)
    before = time.time()
    for name in "billing", "tablet":
        leave(backend(broker, name))
    away = "the client billing has been away since (%s|%s) UTC, and " % tuple(
        time.strftime("%F %R", time.gmtime(when)) for when in (before, time.time()))
    assert problems_after_a_search(broker) == []
    publish(broker, 1)
    await_problem(broker, away + "messages wait for it.*\nremedy +the client is away", "VibemqMessagesLate")
    broker.stop()
    broker.start()
    await_problem(broker, away + "messages wait for it")
    publish(broker, 10)
    await_problem(broker, "(?s)billing were lately dropped: .*max_queued_messages.*" + away + "its queue is nearly")
    assert "tablet" not in str(ask(broker, "health"))
    finish([backend(broker, "billing", session_present=True)], 10)
    await_recovery(broker)
    set_limits(broker, health_window="1h")
    ask(broker, "kick", client="billing")
    publish(broker, 1)
    await_problem(broker, "billing has been away")
    ask(broker, "kick", client="billing", end_session=True)
    await_output(broker, "health", "healthy", HEALTHY)


@test
@within(120)
@config(max_connections=1, health_window="1h")
def one_refused_connection_is_no_lack_of_room_but_many_are(broker):
    def refuse(total):
        broker.open().send(p.connect(5, "more"))
        wait_until(lambda: ask(broker, "counters", counter="*refused_full*")[0]["value"] == total, 60)
    only = broker.client("only")
    refuse(1)
    assert ask(broker, "health")[0]["health"] == "healthy"
    for total in range(2, 11):
        refuse(total)
    await_problem(broker, r"refused connections \(max_connections", "VibemqNoRoom")
    only.pinged()


def set_rights(broker, *filters):
    """Those of the user ann. The user shop may publish everything."""
    return write(broker, "acl", roles(ann=list(filters), shop=["#"]))


def revoke_with_backlog(broker, n, filter):
    """Returns the client "device", which has connected again after it has lost the right to `n` waiting messages."""
    def login(**more):
        return backend(broker, "device", filters=[filter], username="ann", password=PASSWORD, **more)
    add_plugin(broker, name="auth", users=write_users(broker, "ann", "shop"), acl=set_rights(broker, "jobs/#"))
    leave(login())
    publish_jobs(broker.client(timeout=60, username="shop", password=PASSWORD), range(n))
    set_rights(broker, "other")
    broker.reload()
    return login(session_present=True)


def await_denial(broker, device, reason, *causes):
    def find():
        device.read()
        return sorted(line.get("cause", "") for line in ask(broker, "health")) == list(causes)
    wait_until(find, 60, lambda: ask(broker, "health"))
    for line in ask(broker, "health"):
        assert re.match(reason, line["reason"]) and "read rights" in line["remedy"], line
        assert "`vibemqctl queue purge NAME`" in line["remedy"] and "restart" not in line["remedy"], line
    wait_until(lambda: broker.logged("the health status is degraded: " + reason), 60)


@test
@within(120)
@config(max_queued_messages=10)
def a_client_that_has_lost_its_rights_is_not_called_stuck(broker):
    device = revoke_with_backlog(broker, 10, "jobs/#")
    await_denial(broker, device, "the client device has no right to read", "messages_late", "queue_filling")
    assert ask(broker, "queue-purge", queue="device")[0]["purged"] == 10 and not device.jobs


@test
@within(120)
def a_group_whose_members_have_lost_their_rights_is_not_called_abandoned(broker):
    device = revoke_with_backlog(broker, 5, POOL)
    await_denial(broker, device, GROUP + " has no connected member with the right to read", "messages_late")
    set_rights(broker, "jobs/#")
    broker.reload()
    assert finish([device], 5) == list(range(5))


run(given)
