# SPDX-License-Identifier: Apache-2.0
"""backends.py - large windows, limits for certain clients, and the rate of publishing"""
import fnmatch
import random
import subprocess
import time

from lib import daemon, packet as p
from lib.cluster import drain
from lib.control import ask, with_control
from lib.tap import config, run, test, versions, within
from lib.users import LASTING, Guarded, resume, roles, take
from lib.wait import wait_until, with_enough_time, in_less_than


def consumer(broker, name="c", window=None, version=5, present=0, **how):
    properties = {**LASTING, **({"receive_maximum": window} if window else {})} if version == 5 else None
    client = broker.client(name, version, clean=False, properties=properties, session_present=present, **how)
    if not present:
        client.subscribed("t", qos=2)
    return client


def burst(n, qos=1, size=0):
    return b"".join(p.publish(5, "t", (b"%d" % i).ljust(size), qos, i + 1 if qos else None) for i in range(n))


def publish(broker, n, qos=1, size=0):
    source = broker.client()
    source.send(burst(n, qos, size))
    assert len(drain(source)) == n
    broker.await_idle()


def numbers(client):
    return [int(packet.payload) for packet in drain(client)]


def facts(broker, name):
    return ask(broker, "client", client=name)[0]


# ---- the window

@test
def a_receive_maximum_is_obeyed_and_other_clients_get_max_inflight(broker):
    clients = [consumer(broker, "a", 200), consumer(broker, "b", 65535), consumer(broker, "c", 5),
               consumer(broker, "d"), consumer(broker, "e", version=4)]
    publish(broker, 300)
    assert [len(drain(client)) for client in clients] == [200, 300, 5, 32, 32]
    assert [facts(broker, name)["in_flight_max"] for name in "abcde"] == [200, 65535, 5, 32, 32]


@test
def each_connection_of_a_session_has_its_own_window_also_with_qos_2(broker):
    consumer(broker).disconnect()
    publish(broker, 300, qos=2)
    for window, n in ((100, 100), (None, 32), (250, 250), (40, 40)):
        client = consumer(broker, window=window, present=1)
        assert numbers(client) == list(range(n))
        client.disconnect()


@test
@config(limits={"max_inflight": 32})
def max_inflight_bounds_a_receive_maximum_until_a_reload_removes_it(broker):
    client = consumer(broker, window=200)
    publish(broker, 300)
    assert numbers(client) == list(range(32))
    broker.reload(limits={"max_qos": 2})
    assert numbers(client) == list(range(32, 200))


@test
@config(limits={"max_unsent_bytes": "64MiB", "clients": [{"client_id": "small", "max_inflight_bytes": "1MiB"}]})
def a_large_window_is_bounded_in_bytes(broker):
    clients = [consumer(broker, name, 1000) for name in ("c", "small")]
    publish(broker, 66, size=256 << 10)
    assert [len(drain(client)) for client in clients] == [64, 4]
    assert "(limits.max_inflight_bytes)" in str(ask(broker, "why", to="c", topic="t"))


@test
@config(limits={"max_queued_messages": 5, "clients": [{"client_id": "d", "max_inflight": 2}]})
def why_and_the_warning_name_the_full_window(broker):
    client = consumer(broker, window=3)
    assert "window" not in str(ask(broker, "why", to="c", topic="t"))
    publish(broker, 9)
    cause = "3 messages are not acknowledged (the client's Receive Maximum)"
    assert "limits.max_queued_messages; its window is full: " + cause in broker.log()
    assert cause in str(ask(broker, "why", to="c", topic="t"))
    client.drop()
    assert "window" not in str(ask(broker, "why", to="c", topic="t"))
    client = consumer(broker, "d")
    publish(broker, 3)
    assert "(limits.clients.max_inflight)" in str(ask(broker, "why", to="d", topic="t"))


# ---- limits.clients

@test
@config(limits={"max_queued_messages": 7, "clients": [
    {"user": "ann", "client_id": "a*", "max_inflight": 1, "max_queued_messages": 2},
    {"user": "*", "max_inflight": 50}, {"client_id": "a*", "max_inflight": 3}]})
def the_first_entry_that_matches_applies_and_takes_the_rest_from_the_section(broker):
    clients = [consumer(broker, "a1", username="ann"), consumer(broker, "b1", version=4, username="ann"),
               consumer(broker, "a2"), consumer(broker, "b2")]
    publish(broker, 70, qos=2)
    assert [len(drain(client)) for client in clients] == [1, 50, 3, 32]
    assert [facts(broker, name)["queued"] for name in ("a1", "b1", "a2", "b2")] == [2, 7, 7, 7]


@test
def patterns_match_as_in_a_shell_and_a_reload_applies_them_to_absent_clients(broker):
    dice = random.Random(1)
    names = {"".join(dice.choices("abé", k=dice.randint(1, 5))) for _ in range(30)}
    for name in names:
        consumer(broker, name).disconnect()
    for n in (8, 8, 8, 8, 8, 1):
        patterns = ["".join(dice.choices("abé*?", k=dice.randint(2, 5))) for _ in range(n)]
        patterns = [one for i, one in enumerate(patterns)       # a hidden entry is an error
                    if not any(fnmatch.fnmatchcase(one, earlier) for earlier in patterns[:i])]
        broker.reload(limits={"clients": [{"client_id": one, "max_queued_messages": i}
                                          for i, one in enumerate(patterns)]})
        for name in names:
            first = next((i for i, one in enumerate(patterns) if fnmatch.fnmatchcase(name, one)), 100000)
            assert facts(broker, name)["queued_max"] == first, (name, patterns)


@test
def a_restored_session_has_the_limits_of_its_user_before_the_client_returns(_):
    limits = {"max_queued_messages": 1, "clients": [{"user": "ann", "max_queued_messages": 3, "drop_policy": "oldest"}]}
    with Guarded(roles(admin=["#"], ann=["#"], bob=["#"]), {"limits": limits}) as broker:
        for user in ("ann", "bob"):
            client = resume(broker, user, 0)
            client.subscribed("#", qos=1)
            client.disconnect()
        broker.restart()
        broker.publish(*"abcde")
        take(resume(broker, "ann", 1), *"cde")
        take(resume(broker, "bob", 1), "a")


@test
@config(limits={"durable_groups": True, "max_queued_messages": 2,
                "clients": [{"client_id": "$share/big/*", "max_queued_messages": 6}]})
def a_pattern_matches_the_queue_of_a_group(broker):
    member = broker.client()
    member.subscribed("$share/big/t", "$share/small/t", qos=1)
    member.drop()
    publish(broker, 9)
    for group, n in (("big", 6), ("small", 2)):
        member = broker.client()
        member.subscribed("$share/%s/t" % group, qos=1)
        broker.await_idle()
        assert numbers(member) == list(range(n))


@test
@config(workers=3, limits={"durable_groups": True})
def a_durable_group_keeps_a_job_that_follows_its_first_member_at_once(broker):
    groups = ["$share/g/jobs/%d" % n for n in range(30)]
    for n, group in enumerate(groups):
        member = broker.client("first%d" % n)
        source = broker.client("source%d" % n)
        broker.freeze()     # so that one turn finds all of it
        member.send_at_once(p.subscribe(5, 1, (group, 1)) + p.disconnect(5))
        broker.thaw()
        member.expect(p.SUBACK, reasons=[1])
        member.expect_end()
        source.send_at_once(p.publish(5, "jobs/%d" % n, b"job", 1, 1))
        source.expect(p.PUBACK, reason=0)
    for n, group in enumerate(groups):
        member = broker.client()
        member.subscribed(group, qos=1)
        member.expect_publish("jobs/%d" % n, b"job")


@test
def entries_that_cannot_be_meant_are_named_with_their_place(broker):
    for limits, is_refused, words in (
            ({"clients": [{"max_inflight": 5}]}, True, "needs user, client_id or both"),
            ({"clients": [{"user": "", "client_id": "*"}]}, True, "user: is empty"),
            ({"clients": [{"user": "a", "max_qos": 1}]}, True, "max_qos"),
            ({"clients": [{"user": "u%d" % i} for i in range(201)]}, True, "more than 200"),
            ({"clients": [{"user": "a*"}, {"user": "ann", "client_id": "x"}]}, True, "never applies"),
            ({"clients": [{"client_id": "a"}, {"client_id": "a", "important": True}]}, True, "never applies"),
            ({"groups": [{"name": "*"}, {"name": "billing", "durable_groups": True}]}, True, "never applies"),
            ({"groups": [{"name": "$share/g/t", "strategy": "by_topic"}]}, True, "only the GROUP"),
            ({"groups": [{"name": "g", "strategy": "sticky"}]}, True, "by_publisher")):
        broker.settings["limits"] = limits
        path = broker.write_settings()
        done = subprocess.run([broker.binary, "--check-config", "-c", path], capture_output=True, text=True,
                              check=False)
        assert bool(done.returncode) == is_refused and words in done.stderr and path + ":" in done.stderr, done.stderr


# ---- the rate of publishing. A slow machine only makes messages later, so a lower bound on the time is safe.

@test
@config(limits={"max_publish_rate": 100})
def a_fast_publisher_is_slowed_and_loses_nothing_even_if_it_closes_at_once(broker):
    client, source = consumer(broker), broker.client("source")
    began = time.monotonic()
    source.send(burst(300, qos=0))
    source.socket.close()
    for i in range(300):
        client.expect_publish("t", b"%d" % i)
    assert time.monotonic() - began > 1.9
    assert broker.logged("slowed down: client=source .* limits.max_publish_rate")


@test
@config(limits={"max_publish_rate": 1})
def a_client_is_shown_as_throttled_while_its_rate_holds_it(broker):
    source = broker.client("source")
    assert not facts(broker, "source")["throttled"]
    source.send(burst(300, qos=0))
    wait_until(lambda: facts(broker, "source")["throttled"], 20, broker.log)
    broker.reload(limits={"max_publish_rate": 0})
    wait_until(lambda: not facts(broker, "source")["throttled"], 20, broker.log)


@test
@versions(4, 5)
@config(limits={"max_publish_bytes_rate": 1, "clients": [{"user": "service", "max_publish_bytes_rate": 0}]})
def a_large_message_passes_and_the_next_waits_until_a_reload_lifts_the_limit(broker, version):
    client, device = consumer(broker), broker.client("device", version)
    service = broker.client("service", username="service")
    for source in (device, service, service):
        source.published("other", bytes(5000), 1)
    device.pinged()
    device.publish("t", b"late", 1)
    client.expect_quiet()
    assert broker.logged("slowed down: client=device .* limits.max_publish_bytes_rate")
    broker.reload(limits={"max_publish_bytes_rate": "1MiB"})
    device.expect(p.PUBACK)
    client.taken("t", b"late")


@test
@within(120)
@config(limits={"max_publish_bytes_rate": 1})
def a_slowed_client_hears_from_the_broker_and_outlives_its_keep_alive(broker):
    def begin(seconds):
        with in_less_than(seconds):
            source = broker.client(keep_alive=seconds)
            source.send(burst(2, size=5000) + p.PINGREQ_BYTES)
            source.expect(p.PUBACK)
        return source
    source = with_enough_time(begin, 1, 4, 8)
    source.expect(p.PINGRESP)
    for _ in range(4):      # each after half of the keep alive, or a second
        source.send(p.PINGREQ_BYTES)
        source.expect(p.PINGRESP)
    broker.reload(limits={"max_qos": 2})
    while source.receive().type != p.PUBACK:
        pass


run(given=lambda one: with_control(daemon.for_test(one)))
