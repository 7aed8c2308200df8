# SPDX-License-Identifier: Apache-2.0
"""share.py - shared subscriptions, and the messages of members that leave (MQTT 4.8.2)"""
from lib import daemon, packet as p
from lib.tap import config, covers, run, test, versions, within
from lib.tiny import counted, plugins, section
from lib.wait import in_less_than, wait_until, with_enough_time

FILTER = "$share/g/a/#"


def member(broker, name, version=5, expiry=60, qos=2, present=0, **properties):
    properties = {"session_expiry_interval": expiry, **properties} if version == 5 else None
    client = broker.open(version).connected(name, clean=False, properties=properties, session_present=present)
    if not present:
        client.subscribed(FILTER, qos=qos)
    return client


def receive_available(*clients):
    """Returns, for each client, the messages that arrive before the answer to a ping."""
    got = []
    for client in clients:
        client.send(p.PINGREQ_BYTES)
        own = []
        while (packet := client.receive()).type != p.PINGRESP:
            own.append(packet)
        got.append(own)
    return got


def receive_exactly(n, *clients):
    """Waits for `n` messages in total, and returns those of each client."""
    found = [[] for _ in clients]

    def is_complete():
        for own, more in zip(found, receive_available(*clients)):
            own += more
        return sum(map(len, found)) >= n
    wait_until(is_complete, 5, lambda: "%d messages, not %s" % (n, found))
    assert sum(map(len, found)) == n, found
    return found


def find_receiver(*clients):
    """Waits for a single message; returns its receiver, the message, and the other clients."""
    found = receive_exactly(1, *clients)
    winner = next(i for i, own in enumerate(found) if own)
    return clients[winner], found[winner][0], [c for c in clients if c is not clients[winner]]


# ---- receivers and options

@test
@covers("MQTT-4.8.2-3")
def each_member_receives_messages_with_its_granted_qos(broker):
    members = [member(broker, "m%d" % qos, qos=qos) for qos in (0, 1, 2)]
    publisher = broker.client("p")
    for i in range(9):
        publisher.published("a", b"%d" % i, 2)
    for qos, own in enumerate(receive_exactly(9, *members)):
        assert [m.qos for m in own] == [qos] * 3, own


@test
@covers("MQTT-3.3.4-5", "MQTT-3.3.4-3")
def each_group_and_each_plain_subscription_gets_a_copy_with_its_identifier(broker):
    client = broker.client("c")
    for id, name in enumerate(("$share/g/a/#", "$share/h/a/b", "a/+", "$share/g/+/b"), 1):
        client.subscribed(name, qos=1, properties={"subscription_identifier": [id]})
    broker.client("p").published("a/b", b"x", 1)
    ids = sorted(client.taken("a/b", b"x").properties["subscription_identifier"] for _ in range(4))
    assert ids == [[1], [2], [3], [4]], ids
    client.expect_quiet()


@test
@versions(3, 4)
def members_with_mqtt_3_receive_their_share(broker, version):
    members = [member(broker, "m%d" % v, v, qos=1) for v in (version, 5)]
    publisher = broker.client("p", version)
    for i in range(10):
        publisher.published("a", b"%d" % i, 1)
    for client in members:
        for _ in range(5):
            client.ack(p.PUBACK, client.expect(p.PUBLISH).id)


@test
def a_member_that_unsubscribes_receives_no_more_messages(broker):
    stays, goes = member(broker, "stays", qos=0), member(broker, "goes", qos=0)
    goes.unsubscribed(FILTER)
    publisher = broker.client("p")
    for i in range(6):
        publisher.published("a", b"%d" % i, 1)
    for i in range(6):
        stays.expect_publish("a", b"%d" % i)
    goes.expect_quiet()


@test
def a_new_subscription_replaces_the_options_of_a_member(broker):
    client = member(broker, "m", qos=0)
    client.subscribed(FILTER, qos=1, properties={"subscription_identifier": [9]})
    broker.client("p").published("a", b"x", 2)
    assert client.taken("a", b"x", qos=1).properties == {"subscription_identifier": [9]}
    client.expect_quiet()


# ---- a member leaves

@test
@covers("MQTT-4.8.2-6", "MQTT-4.4.0-2")
def a_message_that_a_member_refuses_is_not_sent_to_another_member(broker):
    members = [member(broker, "m%d" % i) for i in range(3)]
    for qos, kind in ((1, p.PUBACK), (2, p.PUBREC)):
        broker.client("p").published("a", b"x", qos)
        chosen, message, others = find_receiver(*members)
        chosen.ack(kind, message.id, 0x80)
        assert receive_available(*members) == [[], [], []]
    chosen.disconnect(0, {"session_expiry_interval": 0})
    assert receive_available(*others) == [[], []]


@test
@covers("MQTT-4.8.2-4")
def a_qos_2_exchange_is_completed_when_the_member_reconnects(broker):
    members = [member(broker, "m%d" % i) for i in range(2)]
    broker.client("p").published("a", b"x", 2)
    chosen, message, (other,) = find_receiver(*members)
    name = "m%d" % members.index(chosen)
    chosen.drop()
    other.expect_quiet()
    chosen = member(broker, name, present=1)
    chosen.expect_publish("a", b"x", id=message.id, dup=1, qos=2)
    chosen.ack(p.PUBREC, message.id)
    chosen.expect(p.PUBREL, id=message.id)
    chosen.drop()
    chosen = member(broker, name, present=1)
    chosen.expect(p.PUBREL, id=message.id)
    chosen.ack(p.PUBCOMP, message.id)
    chosen.expect_quiet()
    other.expect_quiet()


@test
@covers("MQTT-4.8.2-5")
def a_qos_2_message_in_flight_is_dropped_with_the_session(broker):
    members = [member(broker, "m%d" % i) for i in range(3)]
    broker.client("p").published("a", b"x", 2)
    chosen, _, others = find_receiver(*members)
    chosen.disconnect(0, {"session_expiry_interval": 0})
    broker.client("p").published("a", b"behind", 1)
    _, message, _ = find_receiver(*others)
    assert message.payload == b"behind"


@test
@versions(3, 4, 5)
def an_unacknowledged_qos_1_message_goes_to_another_member_when_the_session_ends(broker, version):
    """Two sessions end, by DISCONNECT and by a clean start. Then the remaining member has all messages."""
    clients = {name: member(broker, name, version, expiry=60) for name in ("disconnects", "cleans", "stays")}
    publisher = broker.client("p", version)
    for i in range(9):
        publisher.published("a", b"%d" % i, 1)
    *_, own = receive_exactly(9, *clients.values())
    got = {message.payload: message.id for message in own}
    for name in ("disconnects", "cleans"):
        if name == "disconnects" and version == 5:
            clients[name].disconnect(0, {"session_expiry_interval": 0})
        else:
            clients[name].drop()
            broker.open(version).connected(name, clean=True).disconnect()

    def is_complete():
        for message in receive_available(clients["stays"])[0]:
            assert message.dup == 0, message
            got[message.payload] = message.id
        return len(got) == 9
    wait_until(is_complete, 5, "all nine messages")
    assert len(set(got.values())) == 9


@test
@config(limits={"max_inflight": 1})
def queued_messages_of_any_qos_go_to_another_member_at_once(broker):
    leaves, stays = member(broker, "leaves"), broker.client("stays")
    publisher = broker.client("p")
    for i in range(4):
        publisher.published("a", b"%d" % i, 1 + i % 2)
    leaves.expect_publish("a", b"0")        # the other messages are queued
    stays.subscribed(FILTER, qos=2)
    for i in range(1, 4):
        stays.taken("a", b"%d" % i, qos=1 + i % 2, dup=0)
    leaves.disconnect(0, {"session_expiry_interval": 0})
    stays.taken("a", b"0", qos=1, dup=0)


@test
@within(60)
def the_messages_of_an_expired_session_go_to_other_members(broker):
    def attempt(expiry):
        topic = "for %d s" % expiry
        leaves = broker.client("leaves", properties={"session_expiry_interval": expiry})
        leaves.subscribed("$share/g/" + topic, qos=1)
        publisher, stays = broker.client("p"), broker.client("stays")
        for i in range(3):
            publisher.published(topic, b"%d" % i, 1)
        receive_exactly(3, leaves)
        with in_less_than(expiry):
            leaves.disconnect()
            for i in range(3, 5):
                publisher.published(topic, b"%d" % i, 1)    # they are queued, because there is no other member
            stays.subscribed("$share/g/" + topic, "plain", qos=1)
            unsent = [stays.acknowledged(stays.expect(p.PUBLISH)).payload for _ in range(2)]
        assert unsent == [b"3", b"4"], unsent
        for i in range(3):
            stays.taken(topic, b"%d" % i, timeout=expiry + 10)
        stays.expect_quiet()
    with_enough_time(attempt, 1, 5, 25)


@test
def messages_go_only_to_members_of_the_same_group(broker):
    """Messages of a plain subscription are dropped with the session."""
    leaves = member(broker, "leaves")
    leaves.subscribed("$share/h/a/#", "a/+", qos=1)
    publisher = broker.client("p")
    publisher.published("a/b", b"x", 1)
    receive_exactly(3, leaves)
    of_g, of_h = broker.client("g"), broker.client("h")
    of_g.subscribed(FILTER, qos=1, properties={"subscription_identifier": [1]})
    of_h.subscribed("$share/h/a/#", qos=0, properties={"subscription_identifier": [2]})
    leaves.disconnect(0, {"session_expiry_interval": 0})
    assert of_g.taken("a/b", b"x", qos=1).properties == {"subscription_identifier": [1]}
    assert of_h.taken("a/b", b"x", qos=0).properties == {"subscription_identifier": [2]}
    of_g.expect_quiet()
    of_h.expect_quiet()


# ---- the last member leaves

def publish_numbers(client, first, n):
    """Publishes `n` messages with QoS 1 and 2 in turn, numbered from `first`."""
    for i in range(first, first + n):
        client.published("a", b"%d" % i, 1 + i % 2)


def expect_all(client, n, again):
    """Expects exactly `n` messages with QoS 1 and 2 in turn; the first `again` ones are repeated."""
    n_released = 0
    for i in range(n):
        packet = client.receive()
        while packet.type == p.PUBREL:
            client.ack(p.PUBCOMP, packet.id)
            n_released += 1
            packet = client.receive()
        assert (packet.payload, packet.qos, packet.dup) == (b"%d" % i, 1 + i % 2, i < again), packet
        client.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
    while n_released < n // 2:
        client.ack(p.PUBCOMP, client.expect(p.PUBREL).id)
        n_released += 1
    client.expect_quiet()


@test
@versions(3, 4, 5)
@config(limits={"max_inflight": 4})
@covers("MQTT-4.8.2-4")
def the_only_member_receives_all_messages_when_it_reconnects(broker, version):
    """Messages in flight, queued messages, and messages published while it was disconnected."""
    client, publisher = member(broker, "m", version), broker.client("p")
    publish_numbers(publisher, 0, 6)
    for i in range(4):
        client.expect_publish("a", b"%d" % i, dup=0)
    client.drop()
    publish_numbers(publisher, 6, 4)
    expect_all(member(broker, "m", version, present=1), 10, again=4)


@test
@versions(3, 4, 5)
@config(limits={"max_inflight": 4})
@covers("MQTT-3.10.4-3", v311="MQTT-3.10.4-3")
def the_last_member_still_receives_its_messages_after_an_unsubscribe(broker, version):
    client, publisher = member(broker, "m", version), broker.client("p")
    publish_numbers(publisher, 0, 6)
    for i in range(4):
        client.expect_publish("a", b"%d" % i, dup=0)
    client.unsubscribed(FILTER)
    publish_numbers(publisher, 6, 4)          # the group has no member now
    client.drop()
    expect_all(member(broker, "m", version, present=1), 6, again=4)


@test
@covers("MQTT-4.8.2-5")
@config(**plugins(section("counts", "counts"), limits={"max_inflight": 4}, log={"level": "debug"}))
def the_messages_of_the_last_member_are_dropped_or_become_dead_letters_when_its_session_ends(broker):
    last, publisher = member(broker, "last"), broker.client("p")
    last.subscribed("plain", qos=1)
    publisher.published("plain", b"x", 1)               # of a plain subscription: it is not counted
    publish_numbers(publisher, 0, 6)
    last.expect_publish("plain", b"x")
    for i in range(3):
        last.expect_publish("a", b"%d" % i)
    last.disconnect(0, {"session_expiry_interval": 0})
    wait_until(lambda: broker.logged("group=.* has gone, so its jobs become dead letters"), 5, broker.log)
    late = broker.client("late")
    late.subscribed(FILTER, qos=2)
    late.expect_quiet()
    assert broker.logged("session of client=last ended: 1 messages of its shared groups are lost"), broker.log()
    late.drop()
    counts = counted(broker)      # only the one that was sent with QoS 2 is lost
    assert (counts["vibemq_dropped_with_member_total"], counts["vibemq_group_dead_letters_total"]) == (1, 5)


# ---- durable groups

def await_keeper(broker):
    wait_until(lambda: broker.logged("/g/a/# keeps messages from now on"), 5, broker.log)


@test
@versions(3, 4, 5)
@config(workers=3, limits={"durable_groups": True, "max_inflight": 4}, log={"level": "debug"})
def a_durable_group_keeps_messages_although_all_sessions_have_ended(broker, version):
    publisher, first = broker.client("p", version), broker.client("first", version)
    first.subscribed(FILTER, qos=1)
    await_keeper(broker)
    for i in range(6):
        publisher.published("a", b"%d" % i, 1)
    first.expect_publish("a", b"0")     # four messages are in flight, and two are queued
    first.drop()
    for i in range(6, 9):
        publisher.published("a", b"%d" % i, 1)
    second = broker.client("second", version)
    second.subscribed(FILTER, qos=1)
    got = set()
    while len(got) < 9:
        message = second.expect(p.PUBLISH)
        second.acknowledged(message)
        got.add(message.payload)
    second.expect_quiet()


@test
@config(workers=3, limits={"durable_groups": True}, log={"level": "debug"})
def a_durable_group_gives_its_messages_to_the_first_member_that_returns(broker):
    publisher = broker.client("p")
    members = [member(broker, "m%d" % i) for i in range(2)]
    await_keeper(broker)
    for client in members:
        client.disconnect()
    for i in range(10):
        publisher.published("a", b"%d" % i, 1)
    client = member(broker, "m1", present=1)
    for i in range(10):
        client.taken("a", b"%d" % i, qos=1)


@test
@config(workers=3, limits={"durable_groups": True, "max_inflight": 1})
def a_durable_group_keeps_its_backlog_and_later_messages_when_its_last_member_unsubscribes(broker):
    publisher, client = broker.client("p"), member(broker, "m")
    for i in range(5):
        publisher.published("a", b"%d" % i, 1)
    first = client.expect_publish("a", b"0")
    client.unsubscribed(FILTER)
    client.acknowledged(first)
    client.expect_quiet()
    client.disconnect()
    publisher.published("a", b"5", 1)
    client = member(broker, "next")
    for i in range(1, 6):
        client.taken("a", b"%d" % i, qos=1)


# ---- members that join and leave

@test
@within(60)
def no_qos_1_message_is_lost_while_members_join_and_leave(broker):
    n, got = 300, set()
    keeper = broker.client("keeper")
    publisher = broker.client("p")
    keeper.subscribed(FILTER, qos=1)
    for i in range(n):
        if i % 10 == 0:
            guest = broker.client("guest%d" % (i % 70))     # receives its share and acknowledges nothing
            guest.subscribed(FILTER, qos=1)
        publisher.published("a", b"%d" % i, 1)
        if i % 10 == 9:
            # The guest receives half of these ten, and possibly messages of the previous guest.
            found = []
            wait_until(lambda: found.extend(receive_available(guest)[0]) or len(found) >= 5, 10, lambda: "5, not %s" % found)
            guest.disconnect()

    def is_complete():
        for message in receive_available(keeper)[0]:
            keeper.ack(p.PUBACK, message.id)
            got.add(int(message.payload))
        return len(got) == n
    wait_until(is_complete, 20, lambda: "%d messages" % n)


@test
@versions(4, 5)
def a_single_member_can_reconnect_repeatedly_without_losing_messages(broker, version):
    """Messages that are published while it is disconnected are queued."""
    publisher = broker.client("p", version)
    for i in range(4):
        client = member(broker, "lonely", version, present=int(i > 0))
        if i > 0:
            client.taken("a", b"%d" % (i - 1))
        client.disconnect()
        publisher.published("a", b"%d" % i, 1)


run(given=daemon.for_test)
