# SPDX-License-Identifier: Apache-2.0
"""rules.py - ./dev bench --rules: what a query costs an export, and how fast it republishes

Each payload has 200 bytes. The query has a filter, which all messages pass, and three members.
Rates are those of a backlog, so that no publisher takes a core from what is measured.
"""
import argparse
import json
import multiprocessing
import signal
import socket
import statistics
import threading
import time

import paho.mqtt.client as paho

from lib import packet
from lib.control import ask
from lib.exports import Exporter, Postgres, flood

QUERY = "SELECT data->'n' AS n, data->'deg' AS deg, data->'state' AS state FROM message WHERE data->>'deg' > 30"
COLUMNS = [{"name": "n", "type": "bigint"}, {"name": "deg", "type": "double precision"}, {"name": "state"}]
TABLE = "DROP TABLE IF EXISTS out; CREATE TABLE out (id uuid PRIMARY KEY, time timestamptz, topic text); CHECKPOINT"
RULE = {"topics": ["in/+"], "republish": "out/+", "select": QUERY}
WINDOW = 1000       # of the script, in both directions


def payload(n):
    start = b'{"n":%d,"deg":%.2f,"state":"running","humidity":%d,"battery":%d,"gps":{"lat":52.52,"lon":13.41},' % (
        n, 31 + n % 1000 / 100, n % 97, n % 89)
    return (start + b'"note":"').ljust(198, b"x") + b'"}'


def publish(broker, n):
    flood(broker.client("device"), "in/7", map(payload, range(n)))


def exporter(**options):
    broker = Exporter(persists=True, **options)
    broker.settings["limits"] = {"max_queued_messages": 0, "max_queued_bytes": 0, "max_inflight": WINDOW}
    return broker


def release(broker, **options):
    """Unlike change(), it does not wait until the broker is idle."""
    broker.export.update(options)
    broker.write_settings()
    broker.signal(signal.SIGHUP)


def measure_rows(db, n, **options):
    """Returns rows a second, and the most resident MiB while the export works off the backlog."""
    db.sql(TABLE)
    with exporter(postgresql=db.url, username="locked-out", columns=COLUMNS, **options) as broker:
        publish(broker, n)
        began, most_kib = time.monotonic(), 0
        release(broker, username="admin")
        while (line := broker.line())["exported"] < n:
            assert not line["dropped"] and not line["dead_letters"], line
            most_kib = max(most_kib, broker.resident_kib())
            time.sleep(0.02)
        rate = n / (time.monotonic() - began)
        assert db.sql("SELECT count(deg), sum(n) FROM out") == [(n, n * (n - 1) // 2)]
        return rate, max(most_kib, broker.resident_kib()) / 1024


def leave_session(broker, name, topic_filter):
    client = broker.client(name, version=4, clean=False)
    client.subscribed(topic_filter, qos=1)
    client.disconnect()


def await_results(broker, n):
    """Returns how many a second have reached the queue of the absent subscriber, from the first tenth on."""
    deadline = time.monotonic() + 60 + n / 1000

    def await_queued(goal):
        while (queued := ask(broker, "clients", client="reader")[0]["queued"]) < goal:
            assert time.monotonic() < deadline, "only %d of %d results have come" % (queued, n)
            time.sleep(0.01)
        return queued, time.monotonic()

    (first, began), (last, ended) = await_queued(n // 10), await_queued(n)
    assert first < last == n, "too few messages for a rate, or repeated ones"
    return (last - first) / (ended - began)


def measure_republish(n):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with exporter(topics=RULE["topics"], webhook="http://%s:%d/" % closed.getsockname()) as broker:
            leave_session(broker, "reader", "out/+")
            publish(broker, n)
            del broker.export["webhook"]    # the queue stays
            release(broker, **RULE)
            return await_results(broker, n)


def script(address):
    def on_message(client, _, message):
        data = json.loads(message.payload)
        if data["deg"] > 30:
            result = json.dumps({name: data[name] for name in ("n", "deg", "state")}, separators=(",", ":"))
            client.publish("out/" + message.topic.split("/")[1], result, 1)

    client = paho.Client("script", clean_session=False)
    client.max_inflight_messages_set(WINDOW)
    client.on_message = on_message
    client.connect(*address)
    client.loop_forever()


def measure_script(n):
    broker = exporter()
    del broker.settings["plugins"][0]
    with broker:
        leave_session(broker, "reader", "out/+")
        leave_session(broker, "script", "in/+")
        publish(broker, n)
        process = multiprocessing.get_context("fork").Process(target=script, args=broker.addresses[:1], daemon=True)
        process.start()
        try:
            return await_results(broker, n)
        finally:
            process.kill()


def measure_delays(n):
    """Returns the milliseconds until each result arrives, from the PUBLISH and from the PUBACK."""
    with exporter(**RULE) as broker:
        broker.await_line(state="running")
        device, reader, sent, acknowledged, arrived = broker.client("device"), broker.client("reader"), [], [], []
        reader.subscribed("out/+", qos=1)

        def read():
            for i in range(n):
                message = reader.receive()
                arrived.append(time.monotonic())
                assert json.loads(reader.acknowledged(message).payload)["n"] == i
        thread, began = threading.Thread(target=read), time.monotonic()
        thread.start()
        for i in range(n):
            time.sleep(max(0, began + i / 100 - time.monotonic()))
            sent.append(time.monotonic())
            device.expect(packet.PUBACK, id=device.publish("in/7", payload(i), 1), reason=0)
            acknowledged.append(time.monotonic())
        thread.join()
        return [[1000 * (end - start) for start, end in zip(starts, arrived, strict=True)]
                for starts in (sent, acknowledged)]


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --rules", description=__doc__)
    parser.add_argument("messages", nargs="?", type=int, default=1000000, help="the backlog for PostgreSQL")
    n = parser.parse_args().messages
    with Postgres(settings=()) as db:
        (plain, plain_mib), (rate, mib) = measure_rows(db, n), measure_rows(db, n, select=QUERY)
    print("PostgreSQL: %.0f rows/s with select, %.0f without; %.2f of the rate" % (rate, plain, rate / plain))
    print("memory meanwhile: %.0f MiB with select, %.0f without; %+.0f MiB" % (mib, plain_mib, mib - plain_mib))
    rate, other = measure_republish(max(n // 5, 30000)), measure_script(max(n // 20, 5000))
    print("republish: %.0f/s, and the Paho script %.0f/s; %.1f times the rate" % (rate, other, rate / other))
    for start, delays in zip(("PUBLISH", "PUBACK"), measure_delays(max(n // 1000, 200))):
        print("from %s to the result, at 100/s: %.1f ms in the median, %.1f ms at the 99th percentile" % (
            start, statistics.median(delays), statistics.quantiles(delays, n=100)[98]))


if __name__ == "__main__":
    main()
