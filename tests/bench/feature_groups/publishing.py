# SPDX-License-Identifier: Apache-2.0
"""publishing.py - publishing over HTTP and with vibemqctl, shared subscriptions, MQTT 5 properties and hooks"""
import os

from brokers import TOP
from feature_groups.engine import Group, run_tool
from feature_groups.traffic import LASTING, ctl, expect_no_more, open_http, pump, read_answer, receive, send
from lib import packet as p
from lib.pair import await_filters
from lib.wait import wait_until

MANY, BULK = 25, 100
STRATEGIES = "prefer_local", "round_robin", "by_publisher", "by_topic"


def publish(run, n, nodes, **session):
    """The subscriber is at the last node."""
    inputs, first = run.inputs, nodes[0]
    backend = [run.client(nodes[-1], "backend", inputs.all, **session)]
    if nodes[1:]:
        await_filters(nodes[-1], first)
    clients, bodies = [run.client(first, "p%d" % i) for i in range(MANY)], [inputs.body(i) for i in range(n)]

    def over_http(row, path, requests, at_once=1, each=1):
        if run.wants(row):
            connections = [open_http(run, first) for _ in range(at_once)]
            with run.measure(row, len(requests) * each, *nodes):
                for at in range(0, len(requests), at_once):
                    busy = [send(one, path, body) for one, body in zip(connections, requests[at:at + at_once])]
                    receive(backend, len(busy) * each)
                    for one in busy:
                        read_answer(one)
            expect_no_more(backend)

    def over_mqtt(row, publishers, packets, burst):
        if run.wants(row):
            run.deliver(row, nodes, publishers, packets, backend, burst=burst)

    n_large, large = max(n // 10, 1), "[%s]" % ",".join(inputs.payloads[:400])
    over_mqtt("mqtt-one", clients[:1], inputs.packets(n), 1)
    over_mqtt("mqtt-many", clients, inputs.packets(n), 1)
    over_mqtt("mqtt-burst", clients[:1], inputs.packets(10 * n), BULK)
    over_mqtt("mqtt-large", clients[:1], [p.publish(5, inputs.topic(0), large.encode(), 1, 1)] * n_large, 1)
    over_http("http-one", "/api/v1/publish", bodies)
    over_http("emqx-one", "/api/v5/publish", bodies)
    over_http("http-many", "/api/v1/publish", bodies, MANY)
    over_http("http-bulk", "/api/v1/bulk-publish", [{"messages": list(map(inputs.body, range(BULK)))}] * n_large,
              each=BULK)
    over_http("http-large", "/api/v1/publish", [inputs.body(0, payload=large)] * n_large)
    run.repeat("mosquitto_pub", first, lambda i: (
        run_tool("mosquitto_pub", "-h", "127.0.0.1", "-p", first.addresses[0][1], "-q", 1, "-t", inputs.topic(i),
                 "-m", inputs.payload(i)), receive(backend, 1)))
    run.repeat("ctl-publish", first, lambda i: (
        ctl(first, "publish", inputs.topic(i), "--qos", "1", "--payload", inputs.payload(i)), receive(backend, 1)))
    if run.wants("traced"):
        with run.watch(first, "--json", "trace", "--values", "--topic", "#") as has_printed:
            wait_until(lambda: pump(clients[:1], inputs.packets(1), backend) or has_printed(), 60, "the trace")
            over_mqtt("traced", clients[:1], inputs.packets(10 * n), BULK)


def share(run, n):
    for row in filter(run.wants, ("mosquitto-shared", *STRATEGIES)):
        broker = run.mosquitto() if row not in STRATEGIES else run.broker(
            run.persist, groups=[{"name": "work", "strategy": row, "durable_groups": True}])
        members = [run.client(broker, "m%d" % i, "$share/work/" + run.inputs.all) for i in range(n)]
        publishers = [run.client(broker, "p%d" % i) for i in range(50)]
        run.deliver(row, [broker], publishers, run.inputs.packets(run.scaled(10000)), members, burst=10)


def build_example(run, name):
    """Returns the section of a plugin in contrib."""
    path = os.path.join(run.dir, name + ".so")
    flags = run_tool("pkg-config", "--cflags", "--libs", "glib-2.0", text=True).split()
    run_tool("cc", "-O2", "-shared", "-fPIC", "-I", TOP + "/include", "-o", path,
             "%s/contrib/%s/%s.c" % (TOP, name, name), *flags)
    return {"name": name, "file": path}


def use_properties(run, n):
    inputs, count = run.inputs, run.scaled(10000)
    plain = inputs.packets(count)
    marked = inputs.packets(run.scaled(2000), properties={
        "user_property": [(inputs.member + str(i), inputs.name(i)) for i in range(n)]})
    aliased = [inputs.packet(i, inputs.topic(i) if i < n else "", properties={"topic_alias": i % n + 1})
               for i in range(count)]

    def play(row, broker, packets, **how):
        if run.wants(row):
            sink = run.client(broker, "sink", inputs.all, **how)
            run.deliver(row, [broker], [run.client(broker, "source")], packets, [sink])

    # Each of the n filters has + at other levels of the same topic.
    levels = [inputs.make_word() for _ in range(n.bit_length())]
    filters = ["/".join("+" if i >> k & 1 else level for k, level in enumerate(levels)) for i in range(n)]
    for prefix, broker in (("mosquitto-", run.mosquitto("max_topic_alias %d" % n)),
                           ("", run.broker(topic_alias_maximum=n))):
        play(prefix + "plain", broker, plain)
        play(prefix + "properties", broker, marked)
        play(prefix + "aliases", broker, aliased, properties={"topic_alias_maximum": n})
        if run.wants(prefix + "identifiers"):
            sink = run.client(broker, "sink")
            for i, one in enumerate(filters):
                sink.subscribed(one, properties={"subscription_identifier": i + 1})
            packets = [inputs.packet(i, "/".join(levels)) for i in range(run.scaled(500))]
            run.deliver(prefix + "identifiers", [broker], [run.client(broker, "source")], packets, [sink], burst=5,
                        copies=n if prefix else 1)      # mosquitto sends a copy for each filter
    for name, options, packets in ("validate", {"pattern": "[{].*[}]"}, plain), ("timestamp", {}, marked):
        if run.wants("hook-" + name):
            play("hook-" + name, run.broker(build_example(run, name) | options), packets)


BATCHES = """
    mqtt-many       message
    mqtt-burst      message
    http-many       message  mqtt-many
    http-bulk       message  mqtt-burst"""
GROUPS = [
    Group("publish", lambda run, n: publish(run, n, [run.broker(run.http)]), 200, "requests", BATCHES + """
        mqtt-one        message
        mqtt-large      message
        mosquitto_pub   message
        http-one        message  mqtt-one
        emqx-one        message  mqtt-one
        http-large      message  mqtt-large
        ctl-publish     message  mosquitto_pub
        traced          message  mqtt-burst"""),
    Group("publish-persist", lambda run, n: publish(run, n, [run.broker(run.http, run.persist)], **LASTING), 100,
          "requests, for a persistent session", BATCHES),
    Group("publish-cluster", lambda run, n: publish(run, n, run.cluster(run.http), **LASTING), 100,
          "requests, for a persistent session at another of three nodes", BATCHES),
    Group("shared", share, 20, "members of a shared subscription", """
        mosquitto-shared  message
        prefer_local      message  mosquitto-shared
        round_robin       message  mosquitto-shared
        by_publisher      message  round_robin
        by_topic          message  round_robin"""),
    Group("mqtt5", use_properties, 10, "User Properties, Topic Aliases, or overlapping filters with identifiers", """
        mosquitto-properties   message
        mosquitto-aliases      message
        mosquitto-identifiers  message
        plain                  message
        properties             message  mosquitto-properties
        aliases                message  mosquitto-aliases
        identifiers            message  mosquitto-identifiers
        hook-validate          message  plain
        hook-timestamp         message  properties""")]
