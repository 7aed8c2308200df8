# SPDX-License-Identifier: Apache-2.0
"""commands.py - commands to devices: receipts, requests, withdrawal from queues, and delayed messages"""
import json
import subprocess

from feature_groups.engine import Group, settle
from feature_groups.traffic import (LASTING, ask, call, connect, ctl, ctl_json, expect_no_more, open_http, pump,
                                    read_answer, receive, send)
from lib import delayed, packet as p
from lib.control import start_vibemqctl
from lib.pair import await_filters

AT_ONCE = 100
KINDS = 4       # of queued messages; two of them are withdrawn


def give_receipts(run, n):
    """Each device gets ten commands of its own, and ten that are for all. The backend reads the receipts."""
    inputs, everyone = run.inputs, run.inputs.root + "/all"
    own = [inputs.packet(i, inputs.topic(i % n), properties={"user_property": [("id", "c%d" % i)]})
           for i in range(10 * n)]
    common = [inputs.packet(i, everyone) for i in range(10)]
    for suffix, covered in ("", None), ("-uncovered", "other/#"), ("-receipts", inputs.all):
        broker = run.broker(run.persist, run.http, *([{"name": "receipts", "topics": [covered]}] if covered else ()))
        devices = [run.client(broker, inputs.name(i), inputs.topic(i), everyone, **LASTING) for i in range(n)]
        source, backend = run.client(broker, "source"), run.client(broker, "backend", "$receipts/#", **LASTING)
        for row, packets, burst, copies in ("command", own, AT_ONCE, 1), ("rollout", common, 1, n):
            with run.measure(row + suffix, 10 * n, broker):
                for at in range(0, len(packets), burst):
                    part = packets[at:at + burst]
                    pump([source], part, devices, burst, copies)
                    receipts = receive([backend], len(part) * copies if covered == inputs.all else 0)
                    assert all(one.topic.startswith("$receipts/acknowledged/") for one in receipts)
            expect_no_more([backend, *devices])
    http, last = open_http(run, broker), inputs.name(n - 1)
    run.repeat("ctl-client", broker, lambda _: ctl(broker, "client", last))
    run.repeat("http-client", broker, lambda _: call(http, "client?client=" + last), 20)
    run.repeat("ctl-receipts", broker, lambda _: "acknowledged" in "".join(ctl(broker, "receipts", last)))
    run.repeat("http-receipts", broker, lambda _: bool(call(http, "receipts?client=" + last)), 20)


def reply(device, count):
    """Answers so many requests with their own payloads."""
    device.send(b"".join(p.publish(5, one.properties["response_topic"], one.payload, properties={
        key: value for key, value in one.properties.items() if key == "correlation_data"})
        for one in receive([device], count)))


def request(run, n, nodes):
    """In each round n requests wait at once, each on its own connection. The device is at the last node."""
    inputs, first, rounds = run.inputs, nodes[0], max(run.scaled(1000) // n, 1)
    device = run.client(nodes[-1], "device", inputs.all)
    backends = [run.client(first, "backend%d" % i, "reply/%d" % i) for i in range(n)]
    if nodes[1:]:
        await_filters(nodes[-1], first)
        await_filters(first, nodes[-1])
    packets = [inputs.packet(i, inputs.topic(i), properties={
        "response_topic": "reply/%d" % i, "correlation_data": inputs.name(i).encode()}) for i in range(n)]
    with run.measure("mqtt-exchange", rounds * n, *nodes):
        for _ in range(rounds):
            pump(backends, packets, burst=1)
            reply(device, n)
            receive(backends, n)
    expect_no_more(backends)
    for one in backends:
        one.disconnect()

    connections = [open_http(run, first) for _ in range(n)]
    with run.measure("http-request", rounds * n, *nodes):
        for _ in range(rounds):
            for i, one in enumerate(connections):
                send(one, "/api/v1/request", inputs.body(i, response_topic="reply/%d" % i, timeout_s=300))
            reply(device, n)
            for i, one in enumerate(connections):
                assert json.loads(read_answer(one))["items"][1]["payload"] == inputs.payload(i)

    def is_answered(process):
        with process:
            reply(device, 1)
            return inputs.kind in process.stdout.read() and process.wait() == 0

    run.repeat("mosquitto_rr", first, lambda i: is_answered(subprocess.Popen(
        ["mosquitto_rr", "-h", "127.0.0.1", "-p", str(first.addresses[0][1]), "-q", "1", "-t", inputs.topic(i),
         "-e", "reply/0", "-m", inputs.name(i)], stdout=subprocess.PIPE, text=True)))
    run.repeat("ctl-request", first, lambda i: is_answered(start_vibemqctl(
        first, "request", inputs.topic(i), "--response-topic", "reply/0", "--payload", inputs.name(i),
        "--timeout-s", "300", stdout=subprocess.PIPE)))
    expect_no_more([device])


def fill_queues(run, broker, n_queues, length):
    for i in range(n_queues):
        connect(broker, run.inputs.name(i), run.inputs.branch(i) + "/+", session_present=0, **LASTING).disconnect()
    pump([run.client(broker, "source")], [run.inputs.packet(i, "%s/kind%d" % (
        run.inputs.branch(i % n_queues), i // n_queues % KINDS)) for i in range(n_queues * length)])
    settle(broker)


def drain(run, row, broker, n_queues, length):
    with run.measure(row, n_queues * length, broker):
        for i in range(n_queues):
            client = connect(broker, run.inputs.name(i), session_present=1, **LASTING)
            receive([client], length)
            expect_no_more([client])
            client.disconnect()


def withdraw(run, n_queues, each):
    """Each queue has so many messages of each kind."""
    if run.wants("mosquitto-drain"):
        fill_queues(run, peer := run.mosquitto(is_durable=True), n_queues, (KINDS - 2) * each)
        drain(run, "mosquitto-drain", peer, n_queues, (KINDS - 2) * each)
    fill_queues(run, broker := run.broker(run.persist, run.http), n_queues, KINDS * each)
    http, n, kind = open_http(run, broker), n_queues * each, run.inputs.root + "/+/+/kind%d"

    def count(lines):
        return sum(line["withdrawn"] for line in lines if line["type"] == "withdrawn")

    run.repeat("queue-show", broker, lambda _: ask(broker, "queue-show", queue=run.inputs.name(0), count=100,
                                                   values=True))
    for row, expected, action in (
            ("ctl-dry-run", n, lambda _: ctl_json(broker, "withdraw", kind % 0, "--dry-run")),
            ("http-dry-run", n, lambda _: call(http, "withdraw", {"filter": kind % 0, "dry_run": True})),
            ("http-withdraw-none", 0, lambda _: call(http, "withdraw", {"filter": kind % KINDS}))):
        run.repeat(row, broker, lambda i: count(action(i)) == expected, 2, KINDS * n)
    with run.measure("ctl-withdraw", n, broker):
        assert count(ctl_json(broker, "withdraw", kind % 0)) == n
    with run.measure("http-withdraw", n, broker):
        assert count(call(http, "withdraw", {"filter": kind % 1})) == n
    drain(run, "drain", broker, n_queues, (KINDS - 2) * each)
    if run.wants("purge"):
        fill_queues(run, broker := run.broker(run.persist), n_queues, KINDS * each)
        with run.measure("purge", KINDS * n, broker):
            for i in range(n_queues):
                ask(broker, "queue-purge", queue=run.inputs.name(i))
        assert not any(line.get("queued") for line in ask(broker, "clients"))


def delay(run, n):
    """The references put the same messages into the queue of an offline session."""
    inputs, few = run.inputs, max(n // 10, 1)
    broker = run.broker(run.persist, run.http, max_delayed_messages=1000000, max_delayed_bytes=0)
    source, http = [run.client(broker, "source")], open_http(run, broker)
    backend = [run.client(broker, "backend", inputs.all, **LASTING)]
    run.deliver("at-once", [broker], source, inputs.packets(n), backend)
    packets = inputs.packets(n, prefix="$delayed/1/")
    with run.measure("falling-due", n, broker):
        pump(source, packets)
        receive(backend, n)
    expect_no_more(backend)

    connect(broker, "offline", "later/#", **LASTING).disconnect()
    run.deliver("mqtt-queue", [broker], source, inputs.packets(n, prefix="later/"))
    run.deliver("mqtt-delay", [broker], source, [
        inputs.packet(i, "$delayed/%d/later/%d/%s" % (inputs.random.randrange(3600, 86400), i % 2, inputs.name(i)))
        for i in range(n)])
    for row, members in ("http-queue", {}), ("http-delay", {"delay_s": 3600}):
        with run.measure(row, few, broker):
            for i in range(few):
                call(http, "publish", inputs.body(i, topic="later/http", **members))
    for row, words in ("ctl-queue", ()), ("ctl-delay", ("--delay-s", "3600")):
        run.repeat(row, broker, lambda i: ctl_json(broker, "publish", "later/ctl", "--qos", "1", *words))

    ids = [line["id"] for line in delayed.waiting(broker, filter="later/http")]
    assert len(ids) == few, "%d of %d messages wait" % (len(ids), few)
    run.repeat("ctl-list", broker, lambda _: sum("later/" in line for line in ctl(broker, "delayed", "later/+/+")) == n,
               2, n)
    run.repeat("http-list", broker, lambda _: len(call(http, "delayed?filter=later/%2B/%2B")) == n, 2, n)
    run.repeat("http-list-one", broker, lambda _: len(call(http, "delayed?filter=later/0/" + inputs.name(0))) == 1)
    with run.measure("http-cancel-one", few, broker):
        for one in ids:
            call(http, "delayed-cancel", {"id": one})
    with run.measure("ctl-cancel", n - n // 2, broker):
        ctl(broker, "delayed", "cancel", "--filter", "later/0/+")
    with run.measure("http-cancel", n // 2, broker):
        call(http, "delayed-cancel", {"filter": "later/1/+"})
    assert set(delayed.topics(broker)) <= {"later/ctl"}


REQUESTS = """
    mqtt-exchange  request
    http-request   request  mqtt-exchange"""
QUEUES = """
    mosquitto-drain     message
    drain               message  mosquitto-drain
    queue-show          request
    ctl-dry-run         queued   drain
    http-dry-run        queued   drain
    http-withdraw-none  queued   drain
    ctl-withdraw        message  drain
    http-withdraw       message  drain
    purge               message  drain"""
GROUPS = [
    Group("receipts", give_receipts, 100, "devices with persistent sessions", """
        command            delivery
        command-uncovered  delivery  command
        command-receipts   delivery  command
        rollout            delivery
        rollout-receipts   delivery  rollout
        ctl-client         request
        http-client        request
        ctl-receipts       request   ctl-client
        http-receipts      request   http-client"""),
    Group("request", lambda run, n: request(run, n, [run.broker(run.http)]), 5, "requests at once", REQUESTS + """
        mosquitto_rr   request
        ctl-request    request  mosquitto_rr"""),
    Group("request-cluster", lambda run, n: request(run, n, run.cluster(run.http)), 5,
          "requests at once, for a device at another of three nodes", REQUESTS),
    Group("long-queue", lambda run, n: withdraw(run, 1, n), 2500, "messages of each of four topics in a queue", QUEUES),
    Group("many-queues", lambda run, n: withdraw(run, n, 2), 500, "queues with eight messages", QUEUES),
    Group("delayed", delay, 1000, "delayed messages", """
        at-once          message
        falling-due      message  at-once
        mqtt-queue       message
        http-queue       message
        ctl-queue        message
        mqtt-delay       message  mqtt-queue
        http-delay       message  http-queue
        ctl-delay        message  ctl-queue
        ctl-list         message  mqtt-delay
        http-list        message  mqtt-delay
        http-list-one    request  http-delay
        http-cancel-one  request  http-delay
        ctl-cancel       message  mqtt-delay
        http-cancel      message  mqtt-delay""")]
