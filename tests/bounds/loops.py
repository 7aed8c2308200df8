#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""loops.py - a device that adds retained topics, sessions or subscriptions without end costs other clients nothing

Each test runs with a memory limit in the configuration, and on a small machine, which "ulimit -d" stands for.
"""
import contextlib
import itertools
import os
import resource
import subprocess

from lib import daemon, packet as p
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.mqtt import Closed
from lib.tap import run, skip, test, within
from lib.wait import wait_until

MIB = 1 << 20
MACHINE = 256 * MIB
QUOTA_EXCEEDED = 0x97
FOREVER = {"session_expiry_interval": 0xFFFFFFFF}
SLEEPERS, ORDERS = 100, 300


def is_in_limited_group(broker):
    return not broker.logged("of the machine's memory")


def start(broker, machine=None):
    def prepare():
        daemon.die_with_parent()
        resource.setrlimit(resource.RLIMIT_STACK, (MIB, MIB))      # The unused stacks of threads count as data.
        if machine is not None:
            resource.setrlimit(resource.RLIMIT_DATA, (machine, machine))

    broker.spawn(prepare=prepare).await_ready(60)
    if machine is not None and is_in_limited_group(broker):
        skip("a control group limits the memory")


@contextlib.contextmanager
def running(machine, persists=True):
    broker = with_control(daemon.Daemon({"limits": {"memory_limit": "64MiB" if machine is None else "auto",
                                                    "hide_outages": False}}))
    if persists:
        broker.settings["plugins"] = [{"name": "persist", "path": os.path.join(broker.dir, "data"), "sync": "1s"}]
    try:
        start(broker, machine)
        yield broker
        broker.stop()
    finally:
        broker.close()


def leave_sessions(broker):
    for i in range(SLEEPERS):
        client = broker.open().connected("sleeper%d" % i, clean=False, properties=FOREVER)
        client.subscribed("orders" if i == 0 else "to/%d" % i, qos=1)
        client.disconnect()
    writer = broker.client("writer")
    writer.published("state", b"old", 1, retain=True)
    for i in range(ORDERS):
        writer.published("orders", b"%d" % i, 1)


def check_others_are_served(broker):
    newcomer = broker.client("newcomer")
    newcomer.published("state", b"a new and longer value", 1, retain=True)
    newcomer.subscribed("state")
    newcomer.expect_publish("state", b"a new and longer value")
    for i in range(1, SLEEPERS):
        client = broker.open().connected("sleeper%d" % i, clean=False, properties=FOREVER, session_present=1)
        client.subscribed("more/%d" % i, qos=1)
        client.disconnect()
    backend = broker.open().connected("sleeper0", clean=False, properties=FOREVER, session_present=1)
    for i in range(ORDERS):
        backend.taken("orders", b"%d" % i)


def retain_until_refused(broker):
    client = broker.client("firmware")
    for batch in range(MACHINE // 400_000):
        ids = [client.publish("junk/%d/%d" % (batch, i), bytes(20_000), 1, retain=True) for i in range(20)]
        if QUOTA_EXCEEDED in [client.expect(p.PUBACK, 60, id=id).reason for id in ids]:
            return
    raise AssertionError("no topic was refused")


def long_filters(prefix, n):
    return ["%s/%d/%s" % (prefix, i, "x" * 4000) for i in range(n)]


def rename_until_refused(broker):
    for i in range(MACHINE // 200_000):
        client = broker.open()
        client.connect("firmware%d" % i, clean=False, properties=FOREVER)
        try:
            client.expect(p.CONNACK, 60, reason=0)
        except (AssertionError, Closed):
            assert broker.logged("no new persistent sessions"), broker.brief_log()
            return
        client.expect(p.SUBACK, 60, id=client.subscribe(*long_filters(i, 50), qos=1))    # The last ones may be refused.
        client.disconnect()
    raise AssertionError("no session was refused")


def subscribe_until_refused(broker):
    client = broker.open()
    client.connect("firmware", clean=False, properties=FOREVER)
    client.expect(p.CONNACK, reason=0)
    for i in range(MACHINE // 200_000):
        id = client.subscribe(*long_filters(i, 50), qos=1)
        if QUOTA_EXCEEDED in client.expect(p.SUBACK, 60, id=id).reasons:
            client.subscribed(long_filters(0, 1)[0], qos=0)     # It has that one already.
            client.disconnect()
            return
    raise AssertionError("no subscription was refused")


def read_health(broker):
    assert broker.is_running(), broker.brief_log()
    with start_vibemqctl(broker, "health", "--json", stdout=subprocess.PIPE) as process:
        return process.communicate()[0]


def check_loop(machine, loop, culprit, command, cure):
    with running(machine) as broker:
        leave_sessions(broker)

        def is_named():
            loop(broker)    # The first refusal may have been due to a peak.
            health = read_health(broker)
            return culprit in health and "vibemqctl " + command in health

        wait_until(is_named, 60, lambda: read_health(broker))
        assert not broker.logged("limits.memory_limit of .* is reached"), broker.brief_log()
        broker.stop()
        start(broker, machine)
        check_others_are_served(broker)
        vibemqctl(broker, *cure)
        wait_until(lambda: "memory" not in read_health(broker), 60, lambda: read_health(broker))
        broker.client("late").published("new", b"x", 1, retain=True)
        broker.open().connected("late", clean=False, properties=FOREVER)


def with_each_limit(function):
    for machine, name in ((None, "with_a_limit"), (MACHINE, "on_a_small_machine")):
        def one(machine=machine):
            function(machine)

        one.__name__ = function.__name__ + "_" + name
        test(within(180)(one))


@with_each_limit
def new_retained_topics_stop_first(machine):
    check_loop(machine, retain_until_refused, "retained messages take", "topics", ("retained", "junk/#", "--clear"))


@with_each_limit
def new_persistent_sessions_stop_first(machine):
    check_loop(machine, rename_until_refused, "sessions and their subscriptions take", "clients",
               ("kick", "firmware*", "--away", "1ms", "--end-session"))


@with_each_limit
def further_subscriptions_of_one_client_stop_first(machine):
    check_loop(machine, subscribe_until_refused, "subscriptions of a few clients take", "find",
               ("kick", "firmware", "--end-session"))


@test
@within(180)
def the_limit_of_a_machine_ends_no_session():
    """The sessions began without a limit, and take more than the limit that the machine gives."""
    with running(None, persists=False) as broker:
        broker.reload(limits={"memory_limit": 0})
        assert "memory_limit_bytes" not in vibemqctl(broker, "status", "--json")
        n = 0
        while broker.resident_kib() << 10 < MACHINE:
            client = broker.open().connected("device%d" % n, clean=False, properties=FOREVER)
            client.subscribed(*long_filters(n, 50), qos=1)
            client.disconnect()
            n += 1
        machine = (broker.resident_kib() << 10) * 100 // 82
        resource.prlimit(broker.process.pid, resource.RLIMIT_DATA, (machine, resource.RLIM_INFINITY))
        broker.reload(limits={"memory_limit": "auto"})
        if is_in_limited_group(broker):
            skip("a control group limits the memory")
        wait_until(lambda: "new persistent sessions are refused" in read_health(broker), 30)
        for i in range(n):
            broker.open().connected("device%d" % i, clean=False, properties=FOREVER, session_present=1).disconnect()
        broker.client("newcomer").subscribed("a")


@test
@within(180)
def clean_sessions_do_not_count_for_the_next_start():
    with running(None) as broker:
        for i in itertools.takewhile(lambda _: broker.resident_kib() < 0.7 * 64 * 1024, itertools.count()):
            broker.client("viewer%d" % i).subscribed(*["site/%d/room/%d" % (i, k) for k in range(500)])
        broker.open().connected("device", clean=False, properties=FOREVER)


@test
@within(180)
def a_will_is_delivered_although_its_new_topic_is_refused():
    with running(None) as broker:
        reader, device = broker.client("reader"), broker.client("device", will=p.Will("status", b"offline", 1, True))
        reader.subscribed("status", qos=1)
        wait_until(lambda: retain_until_refused(broker) or "retained messages take" in read_health(broker), 60)
        for i in range(16):
            device.published("spare/%d" % i, b"x", 1, retain=True)
        device.drop()
        reader.taken("status", b"offline")
        reader.subscribed("status")
        reader.expect_quiet()


@test
@within(180)
def a_loop_in_each_device_of_a_fleet_stops_before_the_limit():
    with running(None, persists=False) as broker:
        leave_sessions(broker)
        devices, n_rounds = [broker.client("firmware%d" % i) for i in range(300)], 0
        while devices:
            n_rounds += 1
            ids = [device.subscribe(*["reply/%d/%d/%d" % (id(device), n_rounds, i) for i in range(20)])
                   for device in devices]
            devices = [device for device, one in zip(devices, ids)
                       if QUOTA_EXCEEDED not in device.expect(p.SUBACK, 60, id=one).reasons]
        assert not broker.logged("limits.memory_limit of .* is reached"), broker.brief_log()
        check_others_are_served(broker)


@test
@within(180)
def retained_messages_that_grow_stop_before_the_limit():
    with running(None) as broker:
        leave_sessions(broker)
        camera = broker.client("camera")
        reasons = [camera.expect(p.PUBACK, 60, id=camera.publish("picture/%d" % i, bytes(size), 1, retain=True)).reason
                   for size in (10, 50_000) for i in range(2000)]
        assert QUOTA_EXCEEDED in reasons[2000:] and not broker.logged("limits.memory_limit of .* is reached")
        check_others_are_served(broker)


@test
@within(180)
def the_levels_of_retained_topics_count():
    with running(None, persists=False) as broker:
        leave_sessions(broker)
        device, numbers = broker.client("firmware"), itertools.count()
        while not broker.logged("a retained message was refused"):
            for i in itertools.islice(numbers, 100):
                device.publish("%d%s" % (i, "/x" * 90), b"1", retain=True)
            device.pinged()
        assert not broker.logged("limits.memory_limit of .* is reached"), broker.brief_log()
        check_others_are_served(broker)


@test
@within(180)
def a_new_device_retains_a_few_topics_beside_a_loop_and_qos_0_is_delivered():
    with running(None) as broker:
        wait_until(lambda: retain_until_refused(broker) or "retained messages take" in read_health(broker), 60)
        reasons = []
        for i in range(20):
            plug = broker.client("plug")
            reasons.append(plug.expect(p.PUBACK, 60, id=plug.publish("plug/%d" % i, b"on", 1, retain=True)).reason)
            plug.disconnect()
        assert reasons == [0x10] * 16 + [QUOTA_EXCEEDED] * 4, reasons
        reader = broker.client("reader")
        reader.subscribed("alarm")
        broker.client("plug").published("alarm", b"fire", retain=True)
        reader.expect_publish("alarm", b"fire")
        reader.subscribed("alarm")
        reader.expect_quiet()


@with_each_limit
def growth_goes_on_when_a_backlog_has_left(machine):
    """It was in small blocks between the retained messages, so freeing them returns no memory to the system."""
    with running(machine, persists=False) as broker:
        limit = ask(broker, "status")[0]["memory_limit_bytes"]
        broker.reload(limits={**broker.settings["limits"], "max_queued_bytes": "1GiB", "max_queued_messages": 100000})
        backend = broker.open().connected("backend", clean=False, properties=FOREVER)
        backend.subscribed("orders", qos=1)
        backend.disconnect()
        writer = broker.client("writer")

        def retain(topic, size):
            return writer.expect(p.PUBACK, 60, id=writer.publish(topic, bytes(size), 1, retain=True)).reason

        for i in range(limit // 20_000):
            if retain("state/%d" % i, 10_000) == QUOTA_EXCEEDED:
                break
            writer.published("orders", bytes(30_000), 1)
        assert broker.logged("a retained message was refused"), broker.brief_log()
        vibemqctl(broker, "queue", "purge", "backend")
        wait_until(lambda: retain("new", 1) != QUOTA_EXCEEDED, 10)


def for_test(_):
    if daemon.is_sanitized():
        skip("built with sanitizers, which use much of the resident memory themselves")
    return contextlib.nullcontext()


run(given=for_test)
