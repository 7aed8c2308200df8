#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""burst_room.py - a subscriber gets a burst that exceeds the default limits, from room that the whole node shares"""
import time

from lib import packet as p
from lib.backlogs import pile_up
from lib.bursts import SIZE, WINDOW, dropped, given, send, take, viewer
from lib.control import vibemqctl
from lib.shelves import counter
from lib.tap import config, run, test, within
from lib.wait import wait_until

MIB = 1 << 20
FOREVER = {"session_expiry_interval": 0xFFFFFFFF}


def takes_the_rest(broker, client, n_sent):
    """Each message is delivered or counted."""
    numbers = take(client, n_sent - dropped(broker))
    client.expect_quiet()
    assert numbers == sorted(set(numbers))
    return numbers


def await_release(broker):
    wait_until(lambda: counter(broker, "burst_bytes") == 0, 20, "the room to be free")


def gets_burst(broker, client, n=200):
    send(broker, range(n))
    assert dropped(broker) == 0 and counter(broker, "burst_bytes") > 0
    assert take(client, n) == list(range(n))
    client.expect_quiet()
    await_release(broker)


@test
@within(90)
def a_subscriber_with_qos_0_gets_100_megabytes(broker):
    gets_burst(broker, viewer(broker))


@test
@within(90)
def a_clean_session_with_qos_1_gets_100_megabytes(broker):
    gets_burst(broker, viewer(broker, qos=1, properties=WINDOW))


@test
@within(120)
def a_burst_can_exceed_the_default_number_of_queued_messages(broker):
    viewer(broker, topics="jobs/#", qos=1, properties=WINDOW)
    pile_up(broker, range(100100), size=0)
    broker.await_idle()
    assert dropped(broker) == 0 and counter(broker, "burst_bytes") > 0


@test
@within(90)
def a_shared_subscription_gets_a_burst(broker):
    gets_burst(broker, viewer(broker, topics="$share/g/camera", qos=1, properties=WINDOW), 80)


@test
@within(90)
@config(max_burst_bytes="64MiB")
def a_message_for_several_subscribers_takes_room_once(broker):
    viewers = [viewer(broker, "viewer%d" % i, qos=i % 2, properties=WINDOW) for i in range(6)]
    send(broker, range(60))
    assert dropped(broker) == 0 and counter(broker, "burst_bytes") < 60 * SIZE
    for one in viewers:
        assert take(one, 60) == list(range(60))
    await_release(broker)


@test
def answers_and_messages_with_qos_1_pass_a_burst_with_qos_0(broker):
    client = viewer(broker)
    client.subscribed("command", qos=1)
    send(broker, range(60))
    send(broker, [60], "command", 10)
    assert "sent after" in vibemqctl(broker, "why", "camera", "--to", "viewer", "--qos", "0")
    client.send(p.PINGREQ_BYTES)
    broker.await_idle()
    packets = [client.receive() for _ in range(62)]
    places = [i for i, packet in enumerate(packets) if packet.type == p.PINGRESP or packet.qos == 1]
    assert len(places) == 2 and max(places) * SIZE < 13 * MIB, "limits.max_unsent_bytes, and the kernel's buffers"
    assert [int(packet.payload[:10]) for i, packet in enumerate(packets) if i not in places] == list(range(60))


@test
def operators_see_and_purge_waiting_messages_with_qos_0(broker):
    client = viewer(broker)
    send(broker, range(60))
    assert "viewer" in vibemqctl(broker, "queues")
    vibemqctl(broker, "queue", "purge", "viewer")
    n_purged = counter(broker, "purged_total")
    assert n_purged > 30 and counter(broker, "burst_bytes") == 0
    assert takes_the_rest(broker, client, 60 - n_purged) == list(range(60 - n_purged))


@test
@config(max_unsent_bytes="4MiB")
def a_written_max_unsent_bytes_is_exact(broker):
    client = viewer(broker)
    send(broker, range(60))
    assert counter(broker, "burst_bytes") == 0 and len(takes_the_rest(broker, client, 60)) < 25
    assert broker.logged(r"client=viewer .* too far behind \(limits.max_unsent_bytes\)")


@test
@config(clients=[{"client_id": "bytes", "max_queued_bytes": "16MiB"},
                 {"client_id": "count", "max_queued_messages": 50}])
def written_limits_of_a_queue_are_exact(broker):
    for name, n_queued in (("bytes", 16 * MIB // SIZE), ("count", 50)):
        client, before = viewer(broker, name, name, qos=1, properties=WINDOW), dropped(broker)
        send(broker, range(60), name)
        assert len(takes_the_rest(broker, client, 60 + before)) == 2 + n_queued


@test
@config(max_queued_messages=3, drop_policy="disconnect")
def a_burst_with_qos_0_takes_no_room_in_the_queue(broker):
    client = viewer(broker)
    client.subscribed("command", qos=1)
    send(broker, range(40))
    send(broker, range(40, 43), "command", 10)
    assert sorted(take(client, 43)) == list(range(43))


@test
@config(max_burst_bytes=0)
def the_room_can_be_turned_off(broker):
    client = viewer(broker)
    send(broker, range(60))
    assert len(takes_the_rest(broker, client, 60)) < 25


@test
@within(90)
@config(max_burst_bytes="32MiB")
def one_subscriber_gets_half_of_the_room(broker):
    client = viewer(broker)
    send(broker, range(80))
    assert 15 * MIB < counter(broker, "burst_bytes") <= 16 * MIB
    assert broker.logged("client=viewer .*limits.max_burst_bytes")
    assert takes_the_rest(broker, client, 80)[:35] == list(range(35))


@test
@within(90)
@config(max_burst_bytes="32MiB", drop_policy="oldest")
def the_policy_oldest_drops_only_what_exceeds_the_room(broker):
    client = viewer(broker, qos=1, properties=WINDOW)
    send(broker, range(80))
    assert takes_the_rest(broker, client, 80)[-65:] == list(range(15, 80))


@test
@within(90)
def the_room_is_at_most_an_eighth_of_the_memory_limit(broker):
    broker.reload(limits={"memory_limit": "%dKiB" % (broker.resident_kib() + 400 * 1024)})
    eighth = (broker.resident_kib() + 410 * 1024) * 1024 // 8
    client = viewer(broker)
    send(broker, range(eighth // SIZE + 40))
    assert dropped(broker) > 0 and 0 < counter(broker, "burst_bytes") <= eighth
    client.drop()
    await_release(broker)


@test
@within(120)
@config(max_burst_bytes="48MiB")
def subscribers_that_do_not_read_lose_the_room_first(broker):
    hung = [viewer(broker, "hung%d" % i, "other/%d" % i, qos=i % 2, properties=WINDOW) for i in range(4)]
    for i in range(len(hung)):
        send(broker, range(70), "other/%d" % i)
        assert counter(broker, "burst_bytes") <= 48 * MIB
    wait_until(lambda: broker.logged("client=hung. .* does not read"), 10)
    client = viewer(broker)
    for first in range(0, 50, 5):   # another worker gives the room back, and may get no core for a while
        send(broker, range(first, first + 5))
    assert take(client, 50) == list(range(50))
    assert not broker.logged("warn .*client=viewer .*limits")
    assert broker.logged("client=hung0 .*limits.max_burst_bytes")


@test
@within(90)
def a_slow_subscriber_keeps_its_backlog_but_gets_less_room_than_it_frees_until_it_has_caught_up(broker):
    client, numbers = viewer(broker), []
    send(broker, range(150))
    numbers += take(client, 10)
    n_sent = counter(broker, "publishes_sent_total")
    broker.reload(limits={"max_burst_time": "1s"})
    while not broker.logged("client=viewer .*limits.max_burst_time"):
        numbers += take(client, 1)
        time.sleep(0.1)
    send(broker, [150], size=10)
    numbers += take(client, 1)
    send(broker, range(151, 191))
    n_freed = counter(broker, "publishes_sent_total") - n_sent
    assert 40 - dropped(broker) <= 4 * MIB / SIZE + n_freed * 3 / 4 + 2, "two may borrow room"
    numbers += takes_the_rest(broker, client, 191 - len(numbers))
    assert numbers[:151] == list(range(151)), "the backlog, and a small message that follows it"
    assert not broker.logged("does not read")
    broker.reload(limits={"max_burst_time": "1m"})

    def gets_next_burst():
        before = dropped(broker)
        send(broker, range(40))
        return len(takes_the_rest(broker, client, 40 + before)) == 40 or time.sleep(0.5)

    wait_until(gets_next_burst, 30, "room for the next burst")


@test
@within(90)
def a_subscriber_that_gains_on_its_backlog_loses_no_new_messages_after_its_time(broker):
    client = viewer(broker)
    send(broker, range(120))
    numbers = take(client, 50)
    broker.reload(limits={"max_burst_time": "1s"})
    wait_until(lambda: broker.logged("client=viewer .*limits.max_burst_time"), 10)
    for number in range(120, 145):
        numbers += take(client, 2)
        send(broker, [number])
    assert numbers + take(client, 45) == list(range(145))


@test
@within(90)
@config(max_burst_bytes="48MiB")
def subscribers_that_pause_keep_their_room_while_nobody_else_needs_it(broker):
    viewers = [viewer(broker, name, name, qos=1, properties=WINDOW) for name in "ab"]
    for name in "ab":
        send(broker, range(78), name)
    assert counter(broker, "burst_bytes") > 40 * MIB
    time.sleep(1.5)
    for one in viewers:
        assert take(one, 78) == list(range(78))


@test
@within(90)
@config(max_burst_time="1s")
def a_session_that_stays_offline_returns_to_the_limits_of_its_queue(broker):
    client = viewer(broker, qos=1, properties={**WINDOW, **FOREVER})
    send(broker, range(60))
    client.drop()
    await_release(broker)
    client = broker.client("viewer", clean=False, session_present=1)
    assert takes_the_rest(broker, client, 60) == list(range(2 + 16 * MIB // SIZE))


@test
@within(90)
def a_session_keeps_its_burst_when_its_client_reconnects(broker):
    client = viewer(broker, qos=1, properties={**WINDOW, **FOREVER})
    send(broker, range(60))
    client.drop()
    assert take(broker.client("viewer", clean=False, session_present=1), 60) == list(range(60))


@test
def waiting_messages_with_qos_0_are_counted_when_the_connection_ends(broker):
    client = viewer(broker, properties=FOREVER)
    send(broker, range(60))
    client.drop()
    await_release(broker)
    assert dropped(broker) == 60 - counter(broker, "publishes_sent_total") > 0
    broker.client("viewer", clean=False, session_present=1).expect_quiet()


@test
def waiting_messages_with_qos_0_expire(broker):
    client = viewer(broker)
    send(broker, range(30))
    send(broker, range(30, 40), properties={"message_expiry_interval": 1})
    send(broker, [40])
    time.sleep(1.1)
    assert take(client, 31) == [*range(30), 40]
    assert counter(broker, "dropped_expired_total") == 10


run(given=given)
