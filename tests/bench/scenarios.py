# SPDX-License-Identifier: Apache-2.0
"""scenarios.py - the scenarios of the comparison: arguments of vibemq-bench, and the figures in the report"""
from collections import namedtuple

# `path`: where vibemq-bench reports the figure in its JSON; `scale`: converts it to `unit`.
Figure = namedtuple("Figure", "label path unit scale is_rate", defaults=(1, True))
# `lasts`: it runs for a given duration; `has_floor`: floor.c supports it; `transport`: a key of TRANSPORTS.
Scenario = namedtuple("Scenario", "key title arguments figures lasts has_floor transport",
                      defaults=(True, False, "tcp"))
# What vibemq-bench needs to connect like this.
TRANSPORTS = {"tcp": (), "tls": ("--insecure",), "ws": ("--ws",)}

DELIVERED = Figure("delivered/s", "delivered_per_s", "/s")
CPU = Figure("broker CPU per delivery", "broker.us_per_delivery", "µs", 1, False)
MEAN = Figure("latency, mean", "latency_us.mean", "ms", 1e-3, False)
P99 = Figure("latency, p99", "latency_us.p99", "ms", 1e-3, False)
THROUGHPUT = (DELIVERED, CPU)
LATENCY = (MEAN, P99)


def args(text):
    return tuple(text.split())


SINGLE = (
    Scenario("a", "QoS 0 fan-in 500 → 10, window 4", args("fan-in -w 4"), THROUGHPUT, has_floor=True),
    Scenario("b", "QoS 0 fan-out 10 → 1000, window 4", args("fan-out -w 4"), THROUGHPUT, has_floor=True),
    Scenario("c", "QoS 1, 100 pairs, window 16", args("pairs -q 1 -w 16"), THROUGHPUT),
    Scenario("d", "QoS 2, 100 pairs, window 16", args("pairs -q 2 -w 16"), THROUGHPUT),
    Scenario("e", "QoS 1 fan-out 5 → 500, window 4", args("fan-out -P 5 -S 500 -q 1 -w 4"), THROUGHPUT),
    Scenario("f", "10 000 connections", args("connect -C 10000"), (
        Figure("connects/s", "connected.per_s", "/s"),
        Figure("broker CPU, each", "connected.broker_us_each", "µs", 1, False),
        Figure("resident, each", "connected.bytes_each", "B", 1, False)), False),
    Scenario("g", "100 000 retained messages, then received with #", args("retained -T 100000"), (
        Figure("stored/s", "stored.per_s", "/s"),
        Figure("drained/s", "drained.per_s", "/s"),
        Figure("resident, each", "stored.bytes_each", "B", 1, False)), False),
    Scenario("h", "200 000 filters over 1000 clients, random topics", args("subscriptions -F 200000"), THROUGHPUT,
             has_floor=True),
    Scenario("i", "as c with 5000 idle connections", args("pairs -q 1 -w 16 -i 5000"), THROUGHPUT),
    Scenario("j", "as b with MQTT 5", args("fan-out -w 4 --mqtt 5"), THROUGHPUT, has_floor=True),
    Scenario("k", "as a with 1 KiB payload", args("fan-in -w 4 -s 1024"), THROUGHPUT, has_floor=True),
    Scenario("l", "10 × 1000 QoS 1 messages queued for each of 10 subscribers", args("backlog -n 1000"), (
        Figure("drained/s", "drained.per_s", "/s"),
        Figure("resident, each", "queued.bytes_each", "B", 1, False)), False),
    Scenario("v2", "100 × 1/s → 2000, QoS 0", args("fan-out -P 100 -S 2000 -r 1"), LATENCY, has_floor=True),
    Scenario("v3", "2000 × 10/s → 100, QoS 2", args("fan-in -P 2000 -S 100 -T 100 -r 10 -q 2"), LATENCY),
)

# The usual choice for --tls and --ws.
FEW = ("a", "b", "c", "f")


def over(scenario, transport):
    return scenario._replace(key="%s-%s" % (scenario.key, transport), transport=transport, has_floor=False,
                             title="the same over " + {"tls": "TLS", "ws": "WebSocket"}[transport])


# The subscribers are not connected, and have sessions that the broker keeps on its disk.
ACKNOWLEDGED = (
    Figure("queued/s", "queued.per_s", "/s"),
    Figure("acknowledged, p50", "latency_us.p50", "ms", 1e-3, False),
    Figure("acknowledged, p99", "latency_us.p99", "ms", 1e-3, False),
    Figure("broker CPU, each", "queued.broker_us_each", "µs", 1, False))
DURABLE = (
    Scenario("q1", "QoS 1 for 10 clients that are away, window 500", args("backlog -T 10 -n 50000 -w 500"),
             ACKNOWLEDGED, False),
    Scenario("q2", "the same with 1 KiB payload", args("backlog -T 10 -n 20000 -w 500 -s 1024"), ACKNOWLEDGED, False),
    Scenario("q3", "100 000/s for clients that are away", args("backlog -T 10 -n 30000 -w 5000 -r 10000"),
             ACKNOWLEDGED, False),
    Scenario("q4", "50 000/s with 1 KiB payload", args("backlog -T 10 -n 15000 -w 5000 -r 5000 -s 1024"),
             ACKNOWLEDGED, False),
)

# If there are several nodes, subscribers are not on the node of their publishers.
# Few clients connect at a time, because nats-server takes long for each subscription.
CLUSTER = (
    Scenario("r", "QoS 1, 100 pairs, window 16, across nodes", args("pairs -q 1 -w 16 --dialing 5"), THROUGHPUT),
    Scenario("r2", "QoS 1, 100 pairs, 1000 messages/s, across nodes", args("pairs -q 1 -r 10 --dialing 5"),
             (*LATENCY, CPU)),
)
