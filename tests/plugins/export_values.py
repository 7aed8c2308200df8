# SPDX-License-Identifier: Apache-2.0
"""export_values.py - what devices send becomes columns, tags, fields and times"""
import json
import time

from lib.exports import Exporter, Hook, Kafka, empty_postgres
from lib.tap import run, test, within

T = {"name": "t", "type": "double precision"}
PLAIN = b'{"t":21.5}'
DRESSED = [b"\xef\xbb\xbf" + PLAIN, PLAIN + b"\r\n\0\0", b"\x02" + PLAIN + b"\x03", PLAIN.decode().encode("utf-16"),
           b'{"h":NaN,"t":21.5}', b'{"t":21.5,"h":[-nan(ind), -Infinity,inf]}', PLAIN + b"\0\xffrest"]


def lines_of(hook):
    return [line.split(" ") for request in hook.requests for line in request.body.decode().splitlines()]


@test
@within(90)
def what_is_almost_json_keeps_its_values_in_a_row():
    with empty_postgres(None) as db, Exporter(postgresql=db.url, columns=[T, {"name": "s"}]) as broker:
        payloads = DRESSED + [b'{"t":+21.5,"s":ovf}', b'{"t":21.5,"s":"\xb0C nan"}', b'{"t":21.5,"s":"a\\u0000"}']
        broker.send(*payloads)
        broker.await_line(exported=10)
        assert db.column("t") == [21.5] * 10 and db.column("s")[7:] == ["ovf", "\ufffdC nan", "a\\u0000"]
        assert db.column("payload->'t'") == [21.5] * 6 + [None] * 4
        assert [raw and bytes(raw) for raw in db.column("raw")] == [None] + payloads[1:]
        assert broker.n_unfit("values") == 6 and broker.logged("does not fit the target .NaN.* topic=a")


@test
def a_line_has_each_field_once_and_lacks_only_what_is_unfit():
    cases = [(one, "", "t=21.5") for one in DRESSED] + [
        (b'{"a":{"b":1},"t":2,"a_b":3}', "", "a_b=3,t=2"), (b'{"a\\nb":1,"big":1e999,"t":2}', "", "t=2"),
        (b'{"PM2.5":7,"t":2}', ",PM2.5=7", "t=2"), (b'{"PM2.5":"a\\\\"}', "", 'PM2.5_text="a\\\\"'),
        (b"\xef\xbb\xbfON\r\n\0", "", 'text="ON"'), (b"[ERROR]", "", 'text="[ERROR]"'),
        (b'{"t":2, }', "", "t=2"), (b'{"h":,"t":2}', "", "t=2"), (b"{'t': 'a,b'}", "", 't_text="a,b"'),
        (b'{"h":nan}', "", 'text="{\\"h\\":nan}"')]
    with Hook() as hook, Exporter(influx=hook.url, tags=[{"name": "PM2.5"}]) as broker:
        broker.send(*(payload for payload, _, _ in cases))
        broker.await_line(exported=len(cases))
        assert [line[:2] for line in lines_of(hook)] == [["out,topic=a" + tags, fields] for _, tags, fields in cases]
        assert broker.n_unfit("values") == 11


@test
@within(90)
def a_dot_is_part_of_a_name_where_the_path_leads_nowhere():
    with empty_postgres(None) as db, Exporter(postgresql=db.url, columns=[{"name": "v", "member": "a.b.0"}]) as broker:
        broker.send(b'{"a.b.0":1}', b'{"a":{"b.0":2}}', b'{"a":{},"a.b":[3]}', b'{"a":{"b":[4]},"a.b.0":0}', b'{"a":5}')
        broker.await_line(exported=5)
        assert db.column("v") == ["1", "2", "3", "4", None]


@test
@within(90)
def a_plain_payload_is_a_value_or_a_dead_letter():
    columns = [{"name": kind[0], "member": ".", "type": kind} for kind in ("text", "boolean", "jsonb")]
    with empty_postgres(None) as db, Exporter(postgresql=db.url, columns=columns) as broker:
        broker.send(b"ON\n", b"open", b"\xff", b"")
        broker.await_line(exported=4)
        assert db.sql("SELECT t, b, j FROM out ORDER BY id") == \
            [("ON", True, "ON"), ("open", None, "open"), (None,) * 3, (None,) * 3]
        db.sql("CREATE TABLE bare (id uuid PRIMARY KEY, t smallint)")
        broker.change(table="bare", columns=[T])
        broker.send(b"ON", b"21", b'{"t":1', b'{"t":99999}', b'{"t":1,"h":NaN}')
        broker.await_line(exported=5, dead_letters=4)
        assert db.column("t", "bare") == [1] and "column t (smallint)" in broker.line()["last_dead_letter"]


@test
@within(90)
def a_column_that_fits_no_value_leaves_the_backlog_in_place():
    with empty_postgres(None) as db:
        db.sql("CREATE TABLE out (id uuid PRIMARY KEY, t smallint)")
        with Exporter(postgresql=db.url, columns=[T], max_refusals=5) as broker:
            broker.send(*[PLAIN] * 100)
            broker.await_error("does not fit the column t")
            broker.await_line(dead_letters=5)
            db.sql("ALTER TABLE out ALTER t TYPE real")
            broker.await_line(exported=95, backlog=0)


@test
@within(120)
def values_that_only_the_server_can_judge_cost_no_transaction_each():
    bad = {"at": "2023-02-30 10:00", "n": 40000, "s": "long", "d": 1000, "ip": "x", "e": "ajar"}
    good = {"at": "2023-02-28 10:00", "n": 1, "s": "\t\\'", "d": 1.5, "ip": "::1", "e": "open"}
    with empty_postgres(None) as db:
        db.sql("""CREATE TYPE "it's $$" AS ENUM ('open'); CREATE TABLE out (id uuid PRIMARY KEY, payload jsonb,
               at timestamptz, n smallint, s varchar(3), d numeric(3, 1), ip inet, e "it's $$")""")
        with Exporter(postgresql=db.url, columns=[{"name": name} for name in good]) as broker:
            broker.send(*[json.dumps({**good, name: bad[name]}).encode() for name in bad] * 1000)
            broker.await_line(exported=6000, dead_letters=0)
            assert broker.n_unfit("values") == 6000
        assert [db.sql("SELECT count(%s) FROM out" % name) for name in good] == [[(5000,)]] * 6
        assert len(set(db.column("xmin::text"))) < 600


@test
@within(120)
def a_database_in_another_encoding_gets_every_message():
    payloads = [json.dumps({"t": 1, "s": s}, ensure_ascii=e).encode() for s in "°€" for e in (False, True)]
    for encoding, topic, texts, in_raw in (("LATIN1", "%E2%82%AC/%25", ["°", "°", None, None], (2, 3)),
                                           ("SQL_ASCII", "€/%", list("°°€€"), (1, 3))):
        with empty_postgres(None) as server:
            db = server.make_database(encoding)
            with Exporter(postgresql=db.url, columns=[T, {"name": "s"}]) as broker:
                client = broker.client("€/%")
                for payload in payloads:
                    client.published("€/%", payload, 1)
                broker.await_line(exported=4, dead_letters=0)
            assert db.sql("SELECT topic, client_id, t, s FROM out ORDER BY id") == [(topic, topic, 1, s) for s in texts]
            assert [raw and bytes(raw) for raw in db.column("raw")] == \
                [one if i in in_raw else None for i, one in enumerate(payloads)]


@test
def a_time_is_read_exactly_or_falls_back_to_the_arrival():
    good = {"1700000000": 0, "1.7e9": 0, "1700000000.123456789": 123456789, '"1700000000123"': 123000000,
            "1700000000123456.5": 123456500, "1700000000000000001": 1, '"2023-11-14T22:13:20"': 0,
            '"2023-11-14 22:13:20.5Z"': 500000000, '"2023-11-14T23:13:20.000000007+01:00"': 7,
            '"2023-11-14T16:43:20-0530"': 0, '"2023-11-14 23:13:20 +0100"': 0, '"2023-11-14T22:14Z"': 40 * 10 ** 9}
    bad = ["0", "-1700000000", "86400", "4294967295", "1e30", "null", "{}", '""', '"now"', "20231114221320",
           '"1970-01-01T00:00:07"', '"2000-01-01T00:00:00Z"', '"2023-02-30T00:00:00"', '"9999-01-01T00:00:00"']
    with Hook() as hook, Exporter(influx=hook.url, time_member="a.ts") as broker:
        before = time.time()
        broker.send(*(b'{"t":1,"a":{"ts":%s}}' % one.encode() for one in [*good, *bad]))
        broker.await_line(exported=len(good) + len(bad))
        times = [int(line[-1]) for line in lines_of(hook)]
        assert [ns - 17 * 10 ** 17 for ns in times[:len(good)]] == list(good.values())
        assert all(before <= ns / 1e9 <= time.time() for ns in times[len(good):])
        assert broker.n_unfit("times") == len(bad) and broker.logged("no usable time")


@test
@within(120)
def every_target_gets_the_time_of_the_payload():
    with empty_postgres(None) as db, Hook() as hook, Kafka() as kafka:
        for target in ({"postgresql": db.url}, {"webhook": hook.url}, {"kafka": kafka.brokers}):
            with Exporter(time_member="ts", **target) as broker:
                broker.send(b'{"ts":1700000000.25}')
                broker.await_line(exported=1)
        (event,), (record,) = hook.events(), kafka.records("out")
        assert db.column("time")[0].timestamp() * 1000 == event["timestamp"] == record["ts"] == 1700000000250
        assert event["publish_received_at"] > event["timestamp"]


run()
