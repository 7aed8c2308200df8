# SPDX-License-Identifier: Apache-2.0
"""export.py - ./dev bench --export: exports into PostgreSQL, and to targets that answer after 50 ms

PostgreSQL is compared with a bare COPY and with a script that uses Paho.
The rate is that of a backlog which the export works off, so that no publisher takes a core from the database.
"""
import argparse
import contextlib
import datetime
import io
import multiprocessing
import os
import time
import uuid

import paho.mqtt.client as paho

from lib import packet
from lib.daemon import Daemon
from lib.exports import Exporter, Hook, Postgres, SteeredKafka, flood

BATCH = 2000
ANSWER_S = 0.05


def publish(broker, first, end):
    pattern = b'{"n":%d,"temperature":%.2f,"humidity":%d,"battery":%d,"state":"running"}'
    flood(broker.client("device"), "sensors/berlin/7",
          (pattern % (i, i % 3001 / 100, i % 97, i % 89) for i in range(first, end)))


def cpu_s(broker):
    with open("/proc/%d/stat" % broker.process.pid, encoding="ascii") as file:
        return sum(map(int, file.read().rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def await_rows(broker, n):
    while (line := broker.line())["exported"] < n:
        assert not line["dropped"] and not line["dead_letters"], line
        time.sleep(0.02)


def measure_export(db, n):
    """Returns rows a second, CPU seconds for each in and out, and the MiB after each quarter of the outage."""
    with Exporter(persists=True, postgresql=db.url) as broker:
        broker.await_line(state="running")
        broker.change(username="locked-out")
        began_cpu, memory = cpu_s(broker), []
        for i in range(4):
            publish(broker, n * i // 4, n * (i + 1) // 4)
            memory.append(broker.resident_kib() >> 10)
        queued_cpu, began = cpu_s(broker), time.monotonic()
        broker.change(username="admin")
        await_rows(broker, n)
        return n / (time.monotonic() - began), (queued_cpu - began_cpu) / n, (cpu_s(broker) - queued_cpu) / n, memory


def measure_copy(db, n, table, including):
    db.sql("CREATE TABLE %s (LIKE out %s); CHECKPOINT" % (table, including))
    with contextlib.closing(db.driver.connect(db.url)) as connection:
        rows = io.BytesIO()
        connection.cursor().copy_expert("COPY out TO STDOUT", rows)
        assert rows.getvalue().count(b"\n") == n
        rows.seek(0)
        began = time.monotonic()
        connection.cursor().copy_expert("COPY %s FROM STDIN" % table, rows, 1 << 18)
        connection.commit()
        return n / (time.monotonic() - began)


def script(db, address, n, results):
    connection, client, rows = db.driver.connect(db.url), paho.Client(), []

    def on_message(_client, _data, message):
        nonlocal n
        rows.append("%s\t%s\t%s\t%s\n" % (uuid.uuid4(), datetime.datetime.now(),
                                          message.topic, message.payload.decode()))
        n -= 1
        if len(rows) == BATCH or n == 0:
            connection.cursor().copy_expert("COPY out (id, time, topic, payload) FROM STDIN",
                                            io.StringIO("".join(rows)))
            connection.commit()
            rows.clear()
        if n == 0:
            client.disconnect()

    client.on_message, client.on_subscribe = on_message, lambda *_: results.put(time.process_time())
    client.connect(*address)
    client.subscribe("#", 1)
    client.loop_forever()
    results.put(time.process_time())


def measure_script(db, n):
    with Daemon({"limits": {"max_queued_messages": 0, "max_queued_bytes": 0, "max_inflight": BATCH}}) as broker:
        forking = multiprocessing.get_context("fork")
        results = forking.Queue()
        forking.Process(target=script, args=(db, broker.addresses[0], n, results), daemon=True).start()
        began = results.get(timeout=60)
        publish(broker, 0, n)
        return (results.get(timeout=600) - began) / n


def measure_distant(n, mend, **options):
    """One gateway has published to 500 topics in turn while the target was away."""
    with Exporter(persists=True, partition_by="topic", **options) as broker:
        gateway = broker.client("gateway")
        for turn in range(n // 500):
            gateway.send(b"".join(packet.publish(5, "devices/%d/up" % i, b"%d" % turn, 1, i + 1) for i in range(500)))
            for _ in range(500):
                gateway.expect(packet.PUBACK)
        mend()
        await_rows(broker, n // 10)
        first, began = broker.line()["exported"], time.monotonic()
        await_rows(broker, n)
        return (n - first) / (time.monotonic() - began)


def measure_webhook(n=10000, connections=64):
    with Hook() as hook:
        hook.always(503)
        rate = measure_distant(n, lambda: setattr(hook, "answer", lambda _: time.sleep(ANSWER_S) or (200, b"")),
                               webhook=hook.url, connections=connections)
        events = sorted(hook.events(), key=lambda event: event["topic"])
        assert [int(event["payload"]) for event in events] == list(range(n // 500)) * 500
        print("webhook, %d connections: %.0f/s, %.2f of the limit" % (connections, rate, rate * ANSWER_S / connections))


def measure_kafka(threads, n=50000):
    with SteeredKafka() as kafka:
        kafka.steer("topic_create", b"out", 24, 1)
        kafka.steer("broker_set_rtt", 1, round(ANSWER_S * 1000))
        kafka.steer("broker_set_down", 1)
        print("Kafka's mock, 24 partitions, threads: %d: %.0f/s" % (
            threads, measure_distant(n, lambda: kafka.steer("broker_set_up", 1), kafka=kafka.brokers, threads=threads)))


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --export", description=__doc__)
    parser.add_argument("messages", nargs="?", type=int, default=1000000)
    n = parser.parse_args().messages
    measure_webhook()
    measure_kafka(1)
    measure_kafka(4)
    with Postgres(settings=()) as db:
        rate, in_s, out_s, memory = measure_export(db, n)
        print("export: %.0f rows/s; CPU time of the broker for a row: %.1f µs in, %.1f µs out" % (
            rate, in_s * 1e6, out_s * 1e6))
        print("resident MiB after each quarter of the outage:", *memory)
        for table, including, words in (("same", "INCLUDING ALL", "an equal table"), ("heap", "", "an unindexed one")):
            bare = measure_copy(db, n, table, including)
            print("one COPY into %s: %.0f rows/s; the export has %.2f of that" % (words, bare, rate / bare))
        script_s = measure_script(db, min(n, 100000))
        print("Paho with COPY, without its broker: %.1f µs a row; our whole broker needs %.2f of that" % (
            script_s * 1e6, (in_s + out_s) / script_s))


if __name__ == "__main__":
    main()
