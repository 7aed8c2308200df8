#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""last_packets.py - what a client has already sent is read before the broker ends its connection"""
import contextlib
import resource
import signal
import socket
import time

from lib import packet as p
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.last_packets import RATE_LIMIT, TOPIC, WILL, count_unread, expect_readings, flooding, leave, readings, watch
from lib.mqtt import Closed
from lib.pools import Worker, count_letters, resend, work_until
from lib.tap import config, run, test, within
from lib.wait import in_less_than, wait_until, with_enough_time

TAKEN_OVER = 0x8E
N_DEVICES = 3500    # more than a worker reads before it runs its timers


def given(one):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    return with_control(Daemon({"workers": 1, **one.config}))


def return_at_once(broker, name, n, ends):
    """The broker finds the new CONNECT before the packets of the old connection."""
    device, again = broker.client(name, will=WILL), broker.open()
    broker.await_idle()
    broker.freeze()
    again.send_at_once(p.connect(5, name) + p.publish(5, TOPIC, b"again"))
    if ends:
        leave(device, n)
    else:
        device.send_at_once(readings(n))
    broker.thaw()
    again.expect(p.CONNACK, 30, reason=0)
    return device


@test
@within(120)
def a_device_that_disconnects_and_is_back_at_once_loses_nothing_and_has_no_will(broker):
    watcher = watch(broker)
    for n in 1, 2000:
        return_at_once(broker, "device%d" % n, n, True)
        expect_readings(watcher, n)
        watcher.expect_publish(TOPIC, b"again")
    assert count_unread(broker) == 0


@test
@within(120)
def a_connection_that_is_still_open_is_read_and_then_taken_over(broker):
    watcher = watch(broker)
    device = return_at_once(broker, "device", 100, False)
    expect_readings(watcher, 100)
    watcher.expect_publish(TOPIC, b"will")
    watcher.expect_publish(TOPIC, b"again")
    device.expect_closed(TAKEN_OVER)


@test
@within(120)
@config(limits=RATE_LIMIT)
def a_throttled_device_that_has_left_is_read_and_several_successors_keep_their_order(broker):
    watcher = watch(broker)
    leave(broker.client("slow", will=WILL), 100)
    first, second = broker.open(), broker.open()
    for successor in first, second:
        successor.connect("slow")
        broker.await_idle()
    second.expect(p.CONNACK, 30, reason=0)
    second.published(TOPIC, b"again")
    expect_readings(watcher, 100)
    watcher.expect_publish(TOPIC, b"again")
    first.expect(p.CONNACK, reason=0)
    first.expect_closed(TAKEN_OVER)


@test
@within(120)
@config(limits=RATE_LIMIT)
def a_client_that_keeps_sending_does_not_keep_its_successor_out(broker):
    for name in "fast", "slow":
        before = count_unread(broker)
        with flooding(broker.client(name)):
            broker.client(name).pinged()
    assert count_unread(broker) == before + 1


@test
@within(120)
@config(limits=RATE_LIMIT)
def a_drain_reads_the_rest_of_a_device_that_has_left(broker):
    watcher = broker.client("watcher", clean=False, properties={"session_expiry_interval": 1000})
    watcher.subscribed(TOPIC, qos=1)
    watcher.disconnect()
    device = broker.client("slow", will=p.Will(TOPIC, b"will", qos=1))
    device.send(b"".join(p.publish(5, TOPIC, b"%d" % i, 1, i + 1) for i in range(12)) + p.disconnect(5))
    device.socket.shutdown(socket.SHUT_WR)
    ask(broker, "drain", rate=1000)
    wait_until(lambda: ask(broker, "client", client="slow")[0].get("connected") is not True, 30)
    assert ask(broker, "client", client="watcher")[0]["queued"] == 12


@test
@within(120)
def a_stop_publishes_no_will_for_a_device_that_has_just_disconnected(broker):
    broker.stop()
    broker.settings["plugins"] = [{"name": "persist", "path": broker.dir + "/journal"}]
    broker.start()
    devices = [broker.client("d%d" % i, will=p.Will("state/%d" % i, b"will", retain=True)) for i in range(N_DEVICES)]
    broker.freeze()
    broker.signal(signal.SIGTERM)
    for device in devices:
        leave(device, 1)
    broker.thaw()
    assert broker.wait_exit(60) == 0
    reader = broker.start().client()
    reader.subscribed("state/#")
    reader.expect_quiet()


@test
@within(420)
def a_stop_keeps_the_jobs_that_it_reads_for_a_group_whose_last_member_it_closes(broker):
    for n_workers in 1, 3:
        broker.stop()
        journal = "%s/journal%d" % (broker.dir, n_workers)
        broker.settings.update(workers=n_workers, plugins=[{"name": "persist", "path": journal}])
        broker.start()
        devices, acknowledged = [broker.client("d%d" % i) for i in range(N_DEVICES)], set()
        member = Worker(broker, "member")
        broker.freeze()
        broker.signal(signal.SIGTERM)
        for i, device in enumerate(devices):
            device.send_at_once(p.publish(5, "jobs/a", b"%d" % i, 1, 1))
        broker.thaw()
        for i, device in enumerate(devices):
            with device.socket, contextlib.suppress(Closed, ConnectionError):
                assert device.expect(p.PUBACK, 60).reason == 0
                acknowledged.add(i)
        member.client.socket.close()
        assert broker.wait_exit(60) == 0 and acknowledged
        member = Worker(broker.start(), "next", window=100)
        if count_letters(broker):
            resend(broker)
        work_until([member], lambda: acknowledged <= set(member.jobs))


@test
@within(420)
def the_keep_alive_spares_clients_whose_packets_a_stalled_broker_has_not_read_yet(broker):
    def attempt(seconds):
        broker.kill()
        watcher = watch(broker.start())
        with in_less_than(seconds):
            devices = [broker.client("device%d" % i, will=WILL, keep_alive=seconds) for i in range(N_DEVICES)]
            broker.freeze()
        for device in devices:
            leave(device, 1)
        time.sleep(1.5 * seconds)       # their keep alive has to expire
        broker.thaw()
        for _ in devices:
            watcher.expect_publish(TOPIC, b"0")
        watcher.expect_quiet()

    with_enough_time(attempt, 4, 12, 30, 75)


run(given)
