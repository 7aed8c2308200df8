# SPDX-License-Identifier: Apache-2.0
"""forwarding.py - bridges, exports, rules and dead letters"""
import contextlib
import io
import socket
import sqlite3
import time

from feature_groups.engine import Group, run_tool, settle
from feature_groups.traffic import LASTING, ask, expect_no_more, pump
from lib.cluster import free_port
from lib.exports import Hook, SteeredKafka, empty_postgres
from lib.idle import cpu_time_ns
from lib.wait import wait_until
from scale import written_bytes


def use_bridge(run, n, prefix):
    """The remote broker is a vibemqd whose time does not count. For the resync it comes back empty."""
    inputs, address = run.inputs, "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    remote = run.broker(address=address)
    if prefix:
        broker = run.mosquitto("connection hub", "address " + address, "bridge_protocol_version mqttv50",
                               "restart_timeout 1", "notifications false", "topic %s both 1" % inputs.all,
                               "topic in/# in 1", is_durable=True)
    else:
        broker = run.broker(run.persist, {"name": "bridge", "remotes": [
            {"name": "hub", "address": "mqtt://" + address, "client_id": "site",
             "topics": [{"both": inputs.all, "qos": 1}, {"in": "in/#", "qos": 1}]}]})
    wait_until(lambda: ask(remote, "status")[0]["subscriptions"] >= 2, 60, "the bridge")
    settle(broker, remote)
    here, there = [run.client(broker, "here", "in/#")], [run.client(remote, "there", inputs.all)]
    run.deliver(prefix + "bridge-out", [broker], here, inputs.packets(n), there)
    run.deliver(prefix + "bridge-in", [broker], there, inputs.packets(n, prefix="in/"), here)
    run.deliver(prefix + "bridge-retained", [broker], here, inputs.packets(n, n, retain=True), there)
    if run.wants(prefix + "bridge-resync"):
        remote.stop()
        with run.measure(prefix + "bridge-resync", n, broker):
            remote.start()
            wait_until(lambda: ask(remote, "status")[0]["retained"] == n, 60, "the retained messages")
            settle(broker)


def bridge(run, n):
    for prefix in "mosquitto-", "":
        use_bridge(run, n, prefix)


def start_exports(run, *exports):
    broker = run.broker(run.persist, {"name": "export", "to": list(exports)})
    wait_until(lambda: all(line.get("state") == "running" for line in ask(broker, "exports")), 60, broker.log)
    return broker


def await_total(broker, member, n):
    """It asks only when the broker has little to do, because each question costs CPU time, too."""
    def total():
        settle(broker)
        return sum(line[member] for line in ask(broker, "exports"))
    wait_until(lambda: total() == n, 60, lambda: "%d of %s, not %d" % (n, member, total()))


def make_query(inputs, condition):
    return "SELECT clientid, data->'%s' AS value FROM message WHERE number(data->>'%s') %s" % (
        inputs.members[0], inputs.member, condition)


def query_sqlite(run, row, n, conditions):
    """The queries of the rules, on a table of the payloads. Together they must find each payload once."""
    inputs = run.inputs
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.execute("CREATE TABLE message (data)")
        db.executemany("INSERT INTO message VALUES (?)", ((inputs.payload(i),) for i in range(n)))
        began = time.thread_time()
        found = sum(db.execute("SELECT count(json_object('value', data->'%s')) FROM message WHERE data->>'%s' %s" % (
            inputs.members[0], inputs.member, one)).fetchone()[0] for one in conditions)
        run.costs[row] = 1e6 * (time.thread_time() - began) / n
    assert found == n


def compare_with_copy(run, n, export):
    db = run.enter_context(empty_postgres(None))
    with contextlib.closing(db.driver.connect(db.url)) as connection, connection.cursor() as cursor:
        connection.autocommit = True
        export("postgresql", postgresql=db.url,
               columns=[{"name": member, "type": "double precision"} for member in run.inputs.members])
        cursor.execute("SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend'"
                       " AND pid <> pg_backend_pid()")
        run.costs["postgresql-server"] = sum(cpu_time_ns(pid) for pid, in cursor) / 1000 / n
        cursor.copy_expert("COPY out TO STDOUT", rows := io.BytesIO())
        assert rows.getvalue().count(b"\n") == n
        cursor.execute("TRUNCATE out")
        rows.seek(0)
        before = cpu_time_ns(connection.get_backend_pid())
        cursor.copy_expert("COPY out FROM STDIN", rows, 1 << 18)
        run.costs["copy"] = (cpu_time_ns(connection.get_backend_pid()) - before) / 1000 / n


def export_to_targets(run, n):
    inputs, packets, hook = run.inputs, run.inputs.packets(n), run.enter_context(Hook())
    query, kafka = make_query(inputs, ">= 0"), run.wants("kafka") and run.enter_context(SteeredKafka()).brokers

    def connect_publishers(broker):
        return [run.client(broker, "p%d" % i) for i in range(10)]

    def export(row, member="exported", **target):
        broker = start_exports(run, {"name": "out", "topics": [inputs.all], **target})
        publishers = connect_publishers(broker)
        with run.measure(row, n, broker):
            pump(publishers, packets, burst=50)
            await_total(broker, member, n)
        return broker

    broker = run.broker(run.persist)
    backend = run.client(broker, "backend", inputs.all, **LASTING)
    run.deliver("subscriber", [broker], connect_publishers(broker), packets, [backend], burst=50)
    if run.wants("postgresql", "postgresql-server", "copy"):
        compare_with_copy(run, n, export)
    for row, target in {"influx": {"influx": hook.url + "/write?db=iot"}, "kafka": {"kafka": kafka},
                        "webhook": {"webhook": hook.url}, "webhook-batch": {"webhook": hook.url, "batch": True},
                        "republish": {"republish": "out/copy"},
                        "rule": {"republish": "out/copy", "select": query}}.items():
        if run.wants(row):
            export(row, **target).stop()
    if run.wants("curl"):
        hook.requests.clear()
        with run.measure("curl", n):
            run_tool("curl", "-q", "-sZ", "--parallel-max", 8, "--noproxy", "*", "-d", inputs.payload(0),
                     "%s/[1-%d]" % (hook.url, n))
        assert len(hook.requests) == n
    query_sqlite(run, "sqlite3", n, [">= 0"])
    if run.wants("dead-letter", "resend"):
        broker = export("dead-letter", "dead_letters", republish="out/copy", max_refusals=0,
                        select="SELECT 'elsewhere' AS out_topic FROM message")
        broker.settings["plugins"][-1]["to"][0]["select"] = query
        broker.reload()
        with run.measure("resend", n, broker):
            ask(broker, "dead-letters-resend", of="$export/out")
            await_total(broker, "exported", n)


def apply_rules(run, n):
    inputs, count = run.inputs, run.scaled(2000)
    conditions = ["%% %d = %d" % (n, i) for i in range(n)]
    query_sqlite(run, "sqlite3-rules", count, conditions)
    for row, rules in {"rules-one": [(inputs.all, ">= 0")],
                       "rules-by-topic": [("other%d/#" % i if i else inputs.all, ">= 0") for i in range(n)],
                       "rules-skip": [(inputs.all, one) for one in conditions]}.items():
        broker = start_exports(run, *({"name": "r%d" % i, "topics": [topics], "republish": "out/%d" % i,
                                       "select": make_query(inputs, one)} for i, (topics, one) in enumerate(rules)))
        backend, packets = [run.client(broker, "backend", "out/#")], inputs.packets(count)
        publishers = [run.client(broker, "p%d" % i) for i in range(10)]
        settle(broker)
        before = written_bytes(broker.process.pid)
        with run.measure(row, count, broker):
            pump(publishers, packets, backend, burst=10)
            await_total(broker, "backlog", 0)
        run.costs[row + "-disk"] = (written_bytes(broker.process.pid) - before) / count
        expect_no_more(backend)
    run.idle("rules-idle", broker)


GROUPS = [
    Group("bridge", bridge, 3000, "messages", """
        mosquitto-bridge-out     message
        mosquitto-bridge-in      message
        mosquitto-bridge-resync  message
        bridge-out               message  mosquitto-bridge-out
        bridge-in                message  mosquitto-bridge-in
        bridge-retained          message  bridge-out
        bridge-resync            message  mosquitto-bridge-resync"""),
    Group("export", export_to_targets, 3000, "messages", """
        subscriber         message
        copy               message
        curl               message
        sqlite3            message
        postgresql         message  subscriber
        postgresql-server  message  copy
        influx             message  subscriber
        kafka              message  subscriber
        webhook            message  curl
        webhook-batch      message  subscriber
        republish          message  subscriber
        rule               message  republish
        dead-letter        message  rule
        resend             message  rule"""),
    Group("rules", apply_rules, 10, "rules, of which one fires", """
        sqlite3-rules    message
        rules-one        message
        rules-by-topic   message         rules-one
        rules-skip       message         sqlite3-rules
        rules-one-disk   message(bytes)
        rules-skip-disk  message(bytes)  rules-one-disk
        rules-idle       second""")]
