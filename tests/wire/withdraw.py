#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""withdraw.py - operators withdraw messages from all queues of a broker, in memory and in segments"""
import json
import os
import socket
import threading
import types
from concurrent.futures import ThreadPoolExecutor

from lib import bursts, packet as p
from lib.backlogs import await_no_segments, await_segments, backend, drain, leave, pile_up, segments
from lib.cluster import free_port
from lib.control import Operator, ask, vibemqctl, with_control
from lib.pools import POOL, Worker, finish, hold, of_group, publish_jobs
from lib.shelves import counter
from lib.tap import config, run, test, within
from lib.users import LASTING
from lib.wait import wait_until
from lib.web import Broker, call
from lib.withdrawals import BAD, GOOD, mix, summarize, take_rest, withdraw

RECEIPTS = {"name": "receipts", "topics": ["jobs/#"], "max_payload_size": 10000}


def given(one):
    broker = with_control(Broker(workers=one.config.get("workers", 3), limits=one.config.get("limits", {})))
    broker.settings["plugins"] += [{"name": "persist", "path": os.path.join(broker.dir, "journal")},
                                   *one.config.get("plugins", ())]
    return broker


def come_back(broker, name="backend"):
    return backend(broker, name, session_present=1)


def crash_and_start(broker):
    broker.kill()
    broker.start()


def await_sealed(broker):
    """Waits until the queues stay as they are."""
    def is_sealed():
        lines = [line for line in ask(broker, "queues") if line["type"] == "queue"]
        return all(line["on_disk_bytes"] and line["size_bytes"] - line["on_disk_bytes"] < 2 << 20 for line in lines)
    wait_until(is_sealed, 60, lambda: ask(broker, "queues"))


@test
@within(120)
def only_matching_messages_go_and_the_others_keep_their_order(broker):
    for name in "one", "two":
        leave(backend(broker, name))
    good = mix(broker, range(30), lambda n: n % 3 == 0, size=10)
    assert withdraw(broker, dry_run=True) == {"one": (10, 0), "two": (10, 0)}
    total, = ask(broker, "withdraw", filter=BAD, dry_run=True, total=True)
    assert (total["queues"], total["withdrawn"]) == (2, 20)
    assert counter(broker, "purged_total") == 0
    assert withdraw(broker, "+/bad/#") == {"one": (10, 0), "two": (10, 0)}
    assert counter(broker, "purged_total") == 20 and ask(broker, "health")[0]["health"] == "healthy"
    assert vibemqctl(broker, "withdraw", BAD) == vibemqctl(broker, "--json", "withdraw", BAD) == ""
    crash_and_start(broker)
    pile_up(broker, [30], topic=BAD)        # it is no standing rule
    assert take_rest(broker, come_back(broker, "one"), come_back(broker, "two")) == [good + [30]] * 2


@test
@within(240)
def segments_are_shortened_dropped_or_rewritten_and_stay_in_order_after_a_crash(broker):
    def is_bad(n):
        return n < 50 or 500 <= n < 1100 or 1400 <= n < 1700 and n % 2 == 0 or n % 1000 == 200
    leave(backend(broker))
    good = mix(broker, range(2500), is_bad)
    await_sealed(broker)
    assert withdraw(broker, dry_run=True) == withdraw(broker) == {"backend": (2500 - len(good), 0)}
    crash_and_start(broker)
    assert withdraw(broker) == {}
    assert take_rest(broker, come_back(broker)) == [good]
    await_no_segments(broker)


@test
@within(240)
@config(limits={"queue_memory": "1MiB"})
def queues_that_share_a_segment_share_its_replacement_and_keep_their_identifiers(broker):
    names = ["device%d" % n for n in range(30)]
    for id, name in enumerate(names, 1):
        device = broker.client(name, clean=False, properties=LASTING)
        device.subscribed("jobs/#", qos=1, properties={"subscription_identifier": [id]})
        device.disconnect()
    good = mix(broker, range(400), lambda n: n % 2 == 0)
    await_sealed(broker)
    n_files = len(segments(broker))
    assert withdraw(broker) == {name: (200, 0) for name in names}
    assert len(segments(broker)) <= n_files * 4     # the old ones, and new ones for each worker
    for id in 1, 30:
        device = broker.client(names[id - 1], clean=False, properties=LASTING, session_present=1)
        for n in good:
            packet = device.expect(p.PUBLISH, 60)
            assert (int(packet.payload), packet.properties["subscription_identifier"]) == (n, [id]), packet.properties
            device.ack(p.PUBACK, packet.id)


@test
@within(240)
@config(limits={"queue_memory": "1MiB"}, workers=2)
def queues_that_begin_at_different_places_of_a_segment_share_its_replacement(broker):
    good = {}
    for first in range(0, 400, 10):
        name = "device%d" % first
        leave(backend(broker, name))
        good[name] = []
        kept = mix(broker, range(first, first + 10), lambda n: n % 5 == 2)
        for numbers in good.values():
            numbers += kept
    kept = mix(broker, range(400, 600), lambda n: n % 5 == 2)
    for numbers in good.values():
        numbers += kept
    await_sealed(broker)
    n_files = len(segments(broker))
    assert withdraw(broker) == {name: (len(numbers) // 4, 0) for name, numbers in good.items()}
    assert len(segments(broker)) <= n_files * 3     # the old ones, and new ones for each of the two workers
    for name, numbers in good.items():
        assert drain(backend(broker, name, session_present=1), numbers[-1]) == numbers, name


@test
@within(240)
def a_client_that_reads_meanwhile_gets_every_other_message_once(broker):
    leave(backend(broker))
    good = mix(broker, range(3000), lambda n: n % 2 == 0)
    await_sealed(broker)
    worker, operator = come_back(broker), Operator(broker)
    operator.send("withdraw", filter=BAD)
    while not operator.has_line():
        worker.work()
    (n_withdrawn, _), = summarize(operator.rest()).values()
    n_before = worker.read()
    jobs, = take_rest(broker, worker)
    assert [n for n in jobs if n % 2] == good and jobs == sorted(jobs)
    assert all(n % 2 for n in jobs[n_before:]) and len(jobs) + n_withdrawn == 3000


@test
@within(240)
def a_segment_that_cannot_be_read_fails_the_command_after_all_else_is_done(broker):
    leave(backend(broker))
    good = mix(broker, range(900), lambda n: n % 2 == 0)
    await_sealed(broker)
    path = segments(broker)[0]
    os.rename(path, os.path.join(broker.dir, "aside"))
    assert "there may be more" in ask(broker, "withdraw", filter=BAD, dry_run=True)[0]["warning"]
    status, answer = call(broker, "withdraw", {"filter": BAD}, broker_token(broker))
    assert status == 503 and "cannot be read from segment" in answer["error"], answer
    os.rename(os.path.join(broker.dir, "aside"), path)
    assert 0 < withdraw(broker)["backend"][0] == 450 - answer["items"][0]["withdrawn"] < 450
    assert take_rest(broker, come_back(broker)) == [good]


def broker_token(broker, name="changer", *rights, **more):
    token = broker.add_token(name, *(rights or ["change"]))
    broker.options["tokens"][-1].update(more)
    broker.reload()
    return token


@test
@within(240)
def a_withdrawal_that_is_cancelled_or_stopped_loses_no_other_message(broker):
    leave(backend(broker))
    good = mix(broker, range(3000), lambda n: n % 2 == 0)
    await_sealed(broker)
    for end in Operator.close, lambda _: (broker.stop(), broker.start()):
        before, operator = set(segments(broker)), Operator(broker)
        operator.send("withdraw", filter=BAD)
        while set(segments(broker)) <= before and not operator.has_line():
            pass
        end(operator)
    withdraw(broker)
    assert take_rest(broker, come_back(broker)) == [good]
    await_no_segments(broker)


@test
def a_purge_also_deletes_what_is_in_flight_to_an_offline_client(broker):
    device = broker.client("device", clean=False, properties=LASTING)
    device.subscribed("$own/#", qos=1)
    broker.client().published("$own/a", b"1", 1)
    device.expect(p.PUBLISH)
    assert {"purged": 0, "still_in_flight": 1}.items() <= ask(broker, "queue-purge", queue="device")[0].items()
    device.drop()
    assert {"purged": 1, "still_in_flight": 0}.items() <= ask(broker, "queue-purge", queue="device")[0].items()
    crash_and_start(broker)
    broker.client("device", clean=False, properties=LASTING, session_present=1).expect_quiet()


@test
def purging_or_ending_a_group_deletes_its_jobs_in_flight_to_offline_members(broker):
    for command, arguments in (("queue-purge", {"queue": "$share/g/a"}),
                               ("kick", {"client": "$share/g/a", "end_session": True})):
        member = broker.client(command, clean=False, properties=LASTING)
        member.subscribed("$share/g/a", "own", qos=2)
        for topic in "a", "own":
            broker.client().published(topic, b"1", 2)
            member.expect_publish(topic, b"1")
        member.drop()
        assert "error" not in [line["type"] for line in ask(broker, command, **arguments)]
        member = broker.client(command, clean=False, properties=LASTING, session_present=1)
        packets = member.receive(), member.receive()
        assert [packet.topic for packet in packets if packet.type == p.PUBLISH] == ["own"], packets
        member.disconnect()
        broker.client(command).disconnect()


@test
@within(120)
def what_would_be_sent_again_goes_and_what_a_connection_has_is_listed(broker):
    device = broker.client("device", clean=False, properties=LASTING)
    device.subscribed("jobs/#", qos=2)
    for topic, qos in (BAD, 1), (BAD, 2), (GOOD, 1):
        broker.client().published(topic, b"1", qos)
    ids = [device.expect(p.PUBLISH).id for _ in range(3)]
    assert withdraw(broker) == {"device": (0, 2)}
    device.drop()
    assert withdraw(broker) == {"device": (2, 0)}
    crash_and_start(broker)
    device = broker.client("device", clean=False, properties=LASTING, session_present=1)
    got = {packet.id: packet.type for packet in (device.receive(), device.receive())}
    assert got == {ids[1]: p.PUBREL, ids[2]: p.PUBLISH}, got
    device.expect_quiet()


@test
@within(120)
def deferred_messages_of_a_burst_are_withdrawn(broker):
    viewer = bursts.viewer(broker, topics="jobs/#")
    for n in range(60):
        bursts.send(broker, [n], GOOD if n % 2 else BAD)
    n_withdrawn, _ = withdraw(broker)["viewer"]
    got = bursts.take(viewer, 60 - n_withdrawn)
    viewer.expect_quiet()
    assert n_withdrawn > 0 and got == [n for n in range(60) if n % 2 or n < 60 - 2 * n_withdrawn], got


@test
@within(240)
@config(limits={"durable_groups": True, "queue_memory": "1MiB"})
def groups_lose_their_jobs_on_disk_and_those_that_a_member_has_left(broker):
    member = Worker(broker, "member", expiry=3600)
    good = mix(broker, range(900), lambda n: n % 2 == 0)
    hold([member], 4)
    await_segments(broker, 1)
    assert withdraw(broker) == {POOL: (448, 0), "member": (0, 2)}
    member.client.drop()
    assert sum(n for n, _ in withdraw(broker).values()) == 2
    assert finish([Worker(broker, "member", expiry=3600, session_present=1)], len(good)) == good


@test
@within(240)
@config(workers=1, limits={"durable_groups": True, "queue_memory": "1MiB"})
def a_job_that_returns_to_a_sifted_group_is_found(broker):
    """The member's long queue keeps the command busy, so its jobs in flight come last."""
    member = Worker(broker, "member", expiry=3600, filters=(POOL, "+/long"))
    good = mix(broker, range(10), lambda n: n % 2 == 0, size=10)
    hold([member], 4)
    pile_up(broker, range(8000), topic="its/long")
    operator = Operator(broker)
    operator.send("withdraw", filter=BAD)
    busy = types.SimpleNamespace(control=broker.control)    # nobody waits until it is idle
    while of_group(busy, "backlog") > 3:
        pass
    member.client.disconnect(0, {"session_expiry_interval": 0})
    n_listed = sum(n for _, n in summarize(operator.rest()).values())
    other = Worker(broker, "other", window=10)
    wait_until(lambda: other.read() and set(good) <= set(other.jobs), 60)
    assert len(other.jobs) <= len(good) + n_listed, other.jobs


@test
@within(120)
def a_bridge_loses_its_messages_and_an_export_keeps_its_own(broker):
    nowhere = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    broker.stop()
    broker.settings["plugins"] += [
        {"name": "bridge", "remotes": [{"client_id": "site.far",
                                        "name": "far", "address": "mqtt://" + nowhere, "topics": [{"out": "jobs/#"}]}]},
        {"name": "export", "to": [{"name": "out", "topics": ["jobs/#"], "webhook": "http://" + nowhere}]}]
    broker.start()
    wait_until(lambda: len(ask(broker, "subscriptions")) >= 2, 60, lambda: ask(broker, "subscriptions"))
    mix(broker, range(6), lambda n: n < 2, size=10)
    assert withdraw(broker) == {"bridge.far": (2, 0)} and withdraw(broker, "$export/#") == {}
    left = {line["queue"]: line["messages"] + line["in_flight"] for line in ask(broker, "queues") if "queue" in line}
    assert left == {"bridge.far": 4, "$export/out": 6}


@test
@within(240)
@config(plugins=[RECEIPTS], limits={"queue_memory": "1MiB"})
def each_withdrawn_copy_gets_its_receipt(broker):
    leave(backend(broker, "book", filters=["$receipts/#"]))
    worker = backend(broker, window=2)
    mix(broker, range(600), lambda n: n % 10 == 0)
    hold([worker], 2)
    worker.client.drop()
    await_segments(broker, 1)
    assert withdraw(broker) == {"backend": (60, 0)}
    crash_and_start(broker)
    book, receipts = broker.client("book", clean=False, properties=LASTING, session_present=1), {}
    for _ in range(60):
        packet = book.expect(p.PUBLISH, 60, topic="$receipts/withdrawn/" + BAD)
        book.ack(p.PUBACK, packet.id)
        receipt = json.loads(packet.payload)
        receipts[int(receipt["payload"])] = receipt["clientid"], receipt.get("was_sent", False)
    assert receipts == {n: ("backend", n == 0) for n in range(0, 600, 10)}, receipts
    book.expect_quiet()


@test
def retained_and_delayed_messages_stay_with_a_warning(broker):
    broker.client().published(BAD, b"1", 1, retain=True)
    broker.client().published("$delayed/600/" + BAD, b"2", 1)
    assert withdraw(broker, GOOD) == {}
    for how in {}, {"dry_run": True}:
        lines = ask(broker, "withdraw", filter="jobs/#", **how)
        assert [line["warning"].split()[0] for line in lines] == ["retained", "delayed"], lines
    assert len(ask(broker, "retained", filter=BAD)) == len(ask(broker, "delayed", filter=BAD)) == 1


@test
def wrong_requests_and_tokens_without_the_right_to_change_are_refused(broker):
    leave(backend(broker))
    pile_up(broker, [1], topic=BAD)
    token = broker_token(broker)
    for wrong, hint in ("a/#/b", "not a topic filter"), ("", "filter"), (POOL, "leave out"), ("a" * 4097, "4096"):
        status, answer = call(broker, "withdraw", {"filter": wrong}, token)
        assert status == 400 and hint in answer["error"], answer
    assert "limit" in ask(broker, "withdraw", filter=BAD, limit=1)[0]["error"]
    assert call(broker, "withdraw-sift", {"filter": BAD, "what": "all", "remove": True}, token)[0] == 404
    for other in (broker_token(broker, "reader", "read", "payloads"),
                  broker_token(broker, "sender", "publish", topics=["#"])):
        for how in {}, {"dry_run": True}:
            assert call(broker, "withdraw", {"filter": BAD, **how}, other)[0] == 403
    assert call(broker, "withdraw", {"filter": BAD}, token) == (200, {"errors": [], "items": [
        {"type": "withdrawn", "queue": "backend", "kind": "session", "withdrawn": 1, "still_in_flight": 0}]})


@test
def a_filter_includes_the_mount_point(broker):
    broker.stop()
    broker.settings["listeners"] = [{"address": "127.0.0.1:0", "mount_point": name} for name in ("north/", "south/")]
    broker.start()
    for at in 0, 1:
        leave(backend(broker, at=at))
        broker.client(at=at).published(BAD, b"1", 1)
    assert withdraw(broker) == {}
    line, = ask(broker, "withdraw", filter="north/#")
    assert (line["mount_point"], line["withdrawn"]) == ("north/", 1)


@test
@within(120)
def jobs_of_other_topics_that_keep_returning_do_not_fail_a_withdrawal(broker):
    def come_and_go():
        while not is_over.is_set():
            Worker(broker, "restless", window=1).client.socket.close()
            publish_jobs(source, [0], size=20000)

    leave(backend(broker))
    mix(broker, range(3), lambda n: True, size=10)
    Worker(broker, "away", expiry=1000, window=1).client.drop()
    source, is_over = broker.client(), threading.Event()
    publish_jobs(source, range(900), size=20000)
    with ThreadPoolExecutor() as pool:
        consumer = pool.submit(come_and_go)
        try:
            assert withdraw(broker) == {"backend": (3, 0)}
        finally:
            is_over.set()
        consumer.result()


run(given)
