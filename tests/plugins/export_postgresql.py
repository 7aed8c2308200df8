# SPDX-License-Identifier: Apache-2.0
"""export_postgresql.py - each message is one row"""
import contextlib
import json
import random
import re
import shutil
import socket
import time

from lib.control import ask
from lib.exports import Exporter, also_with_four_threads, empty_postgres, flood
from lib.proxy import Proxy
from lib.secure import Authority
from lib.tap import run, test, within
from lib.wait import wait_until

NUMBERS = [b"%d" % i for i in range(50)]


@also_with_four_threads
@test
@within(90)
def with_only_a_url_a_table_is_made(db):
    broker = Exporter(postgresql=db.url)
    del broker.export["name"]
    with broker:
        client, before = broker.client("device"), time.time()
        for qos in (0, 1, 2):
            client.published("a/b", b'{"t": 21.5}', qos, retain=qos == 2)
        broker.await_line("postgresql", exported=3, backlog=0, state="running", lag_s=0, failures=0)
        assert db.sql("SELECT count(*) FROM pg_indexes WHERE tablename = 'postgresql'") == [(2,)]
        assert db.sql("SELECT topic, client_id, username, qos, retain, payload, raw FROM postgresql ORDER BY id") == \
            [("a/b", "device", None, qos, qos == 2, {"t": 21.5}, None) for qos in (0, 1, 2)]
        assert all(before <= at.timestamp() <= time.time() for at in db.column("time", "postgresql"))


@test
@within(90)
def the_row_of_a_client_event_names_its_client(db):
    broker = Exporter(postgresql=db.url, topics=["$SYS/brokers/+/clients/+/+"])
    broker.settings["client_events"] = True
    with broker:
        broker.await_line(queueing=True)
        broker.client('de"vice', username="ann").disconnect()
        broker.client("guest").disconnect()
        broker.await_line(exported=4)
    assert db.sql("SELECT client_id, username FROM out ORDER BY 1") == [('de"vice', "ann")] * 2 + [("guest", None)] * 2


@test
@within(90)
def any_topic_and_payload_stays_data(db):
    raw = [b"ON", b"", b"NaN", b'"\\ud800"', b"a\0b", b'"\xff"', b'"\\u0000"', b"1e999999", b"[" * 9000 + b"]" * 9000,
           b"\\.\n", b"\\N", b"[1,]", b"01", b"{} {}", bytes(range(256)) * 4000]
    sample = b' {"a":\t[1, -2.5e3, true, null, {}],\r\n"b\\\\": "\\ud83d\\ude00 \\" \xc3\xa4", "c": {"d": []}}'
    chance, payloads = random.Random(1), raw + [sample]
    for _ in range(1500):
        at = chance.randrange(len(sample))
        payloads.append(sample[:at] + bytes(chance.choices(sample, k=chance.randrange(2))) + sample[at + 1:])
    topic = "'); DROP TABLE out; --\\N\\/" + chance.randbytes(1500).hex()
    with Exporter(postgresql=db.url) as broker:
        broker.send(*payloads, topic=topic)
        broker.await_line(exported=len(payloads), dead_letters=0)
    assert db.sql("SELECT DISTINCT topic FROM out") == [(topic,)]
    for sent, (value, kept) in zip(payloads, db.sql("SELECT payload, raw FROM out ORDER BY id"), strict=True):
        meant = None
        with contextlib.suppress(ValueError):
            meant = None if sent in raw else json.loads(json.dumps(json.loads(sent), ensure_ascii=False).encode())
        assert (value, None if kept is None else bytes(kept)) == (meant, None if meant else sent), sent[:200]


@also_with_four_threads
@test
@within(90)
def levels_and_members_become_columns_and_a_forbidden_value_a_dead_letter(db):
    with Exporter(postgresql=db.url, table="public.it's", columns=[{"name": "site", "level": 2}]) as broker:
        broker.await_line(state="running")
        db.sql("""ALTER TABLE "it's" ADD CHECK ((payload->>'t')::float > 0)""")
        broker.export["columns"] += [{"name": "t", "type": "double precision"}, {"name": "A b", "member": "g.1.x"}]
        broker.reload()
        dead_letter = broker.watch_dead_letters()
        broker.send(b'{"t":1,"g":[0,{"x":"\\t\\u00e4"}]}', b'{"t":"warm"}', b'{"t":null}', b"ON", topic="s/berlin")
        letter = dead_letter()
        assert "22P02" in letter["reason"] and letter["message"]["payload"] == '{"t":"warm"}', letter
        broker.await_line(exported=3, dead_letters=1, backlog=0)
        assert db.sql('SELECT site, t, "A b" FROM "it\'s" ORDER BY id') == \
            [("berlin", 1, "\tä"), ("berlin", None, None), ("berlin", None, None)]
        assert "warm" not in broker.log() and "22P02" in broker.line()["last_dead_letter"]


@test
@within(90)
def a_value_is_converted_or_null_while_the_row_has_the_payload(db):
    types = {"at": "timestamptz", "n": "bigint", "t": "double precision", "b": "boolean"}
    cases = (((1700000000, 21.0, "2.5", "ON"), (1700000000, 21, 2.5, True)),
             ((1700000000500, 2 ** 60 + 1, "", 0), (1700000000.5, 2 ** 60 + 1, None, False)),
             (("2023-11-14T22:13:20Z", 21.5, "unavailable", "open"), (1700000000, None, None, None)),
             (("never", "007", {}, None), (None, 7, None, None)),
             (("0000-00-00", 1e30, None, None), (None,) * 4))
    with Exporter(postgresql=db.url, columns=[{"name": k, "type": v} for k, v in types.items()]) as broker:
        broker.send(*(json.dumps(dict(zip(types, sent))).encode() + b"\0" for sent, _ in cases))
        broker.await_line(exported=len(cases))
        assert db.sql("SELECT date_part('epoch', at), n, t, b FROM out ORDER BY id") == [row for _, row in cases]
        db.sql("CREATE TABLE bare (id uuid PRIMARY KEY)")
        broker.change(table="bare")
        broker.send(b'{"t":"unavailable"}')
        broker.await_line(dead_letters=1)


@test
@within(90)
def a_trigger_that_refuses_one_row_does_not_stop_the_others(db):
    db.sql("CREATE TABLE out (id uuid PRIMARY KEY, payload jsonb); CREATE FUNCTION picky() RETURNS trigger "
           "LANGUAGE plpgsql AS $$BEGIN IF NEW.payload = '1' THEN RAISE 'no'; END IF; RETURN NEW; END$$;"
           "CREATE TRIGGER picky BEFORE INSERT ON out FOR EACH ROW EXECUTE FUNCTION picky()")
    with Exporter(postgresql=db.url) as broker:
        broker.send(*NUMBERS)
        broker.await_line(exported=49, dead_letters=1)
        assert db.column("payload") == [0, *range(2, 50)] and "P0001" in broker.line()["last_dead_letter"]


@test
@within(90)
def a_silent_host_is_left_for_the_next(db):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = db.url.replace("@", "@127.0.0.1:%d," % silent.getsockname()[1]) + "?connect_timeout=2"
        with Exporter(postgresql=url, timeout="1h") as broker:
            broker.send(b"1")
            broker.await_line(exported=1)


@test
@within(120)
def a_table_that_fits_no_message_keeps_them_all(db):
    tables = (("(id uuid, payload text)", "unique index.*allow_duplicates"),
              ("(id serial PRIMARY KEY, payload text)", "has the type.*allow_duplicates"),
              ("(id uuid, at date DEFAULT now(), payload text, UNIQUE (id, at))", '"t2" could get a message twice'),
              ("(id uuid, n serial, payload text, PRIMARY KEY (id, n))", '"t3" could get a message twice'),
              ("(id uuid PRIMARY KEY, data text)", "nothing of the payloads"),
              ("(id uuid PRIMARY KEY, payload text, other int NOT NULL)", "23502"),
              ("(id uuid, time timestamptz, payload text, UNIQUE (id, time)) PARTITION BY RANGE (time)",
               "no partition"))
    for i, (columns, _) in enumerate(tables):
        db.sql("CREATE TABLE t%d %s" % (i, columns))
    with Exporter(postgresql=db.url, table="t0") as broker:
        broker.send(b"ON", b"OFF")
        for i, (_, error) in enumerate(tables):
            broker.change(table="t%d" % i)
            broker.await_error(error)
        db.sql("CREATE TABLE part PARTITION OF t6 DEFAULT")
        broker.await_line(exported=2, dead_letters=0)
        assert db.column("payload", "t6") == ["ON", "OFF"]


@also_with_four_threads
@test
@within(120)
def an_outage_and_a_crash_change_neither_messages_nor_their_time(db):
    with Exporter(persists=True, postgresql=db.url) as broker:
        broker.await_line(state="running")
        db.stop()
        broker.send(*NUMBERS[:25], qos=0)
        broker.send(*NUMBERS[25:])
        broker.await_line(state="retrying", backlog=50)
        broker.kill()
        killed = time.time()
        db.start()
        broker.start().await_line(exported=50, backlog=0)
        assert db.column("payload") == list(range(50)) and max(db.column("time")).timestamp() < killed


def lose_an_answer(db, payloads, changes=None, **options):
    """The first rows are committed, but the export hears nothing of it. It then goes on with the `changes`."""
    with Proxy(("127.0.0.1", 0), ("127.0.0.1", db.port)) as proxy, \
            Exporter(postgresql=db.url.replace(str(db.port), str(proxy.listener.getsockname()[1])),
                     **options) as broker:
        broker.await_line(state="running")
        db.sql("CREATE OR REPLACE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 AS "
               "'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';"
               "CREATE TRIGGER hold AFTER INSERT ON out EXECUTE FUNCTION hold()")
        with contextlib.closing(db.driver.connect(db.url)) as holder:
            holder.cursor().execute("SELECT pg_advisory_lock(1)")
            broker.send(*payloads[:25])
            wait_until(lambda: db.sql("SELECT 1 FROM pg_locks WHERE NOT granted"), 30)
            (port,), = db.sql("SELECT client_port FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE NOT granted")
            connection, = (one for one in proxy.connections if one.sockets[1].getsockname()[1] == port)
            connection.stop()
        wait_until(lambda: db.column("payload"), 30)
        broker.send(*payloads[25:])
        with contextlib.closing(db.driver.connect(db.url)) as holder:
            if db.sql("SELECT to_regclass('old')") != [(None,)]:
                holder.cursor().execute("LOCK old")
            if changes is not None:
                broker.export.pop("time_member", None)
                broker.change(**changes)
            connection.cut()
            broker.await_line(exported=len(payloads), dead_letters=0, backlog=0)
        assert db.column("payload") == [json.loads(one) for one in payloads]
        assert changes is not None or broker.line()["failures"] > 0


@also_with_four_threads
@test
@within(120)
def a_commit_without_an_answer_is_not_repeated(db):
    lose_an_answer(db, NUMBERS)


@test
@within(120)
def allow_duplicates_doubles_no_row_in_a_table_with_a_key(db):
    lose_an_answer(db, NUMBERS, allow_duplicates=True)


@test
@within(120)
def allow_duplicates_accepts_tables_without_a_key_and_needs_no_right_to_read(db):
    db.sql("CREATE ROLE writer LOGIN PASSWORD 'secret'; GRANT USAGE ON SCHEMA public TO writer")
    tables = ("", "id uuid NOT NULL,", "id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,")
    for i, columns in enumerate(tables):
        db.sql("CREATE TABLE t{0} ({1} time timestamptz, n bigint); GRANT INSERT ON t{0} TO writer".format(i, columns))
    with Exporter(postgresql=db.url, table="t0", allow_duplicates=True, columns=[{"name": "n", "member": "."}],
                  username="writer", password_file="secret") as broker:
        for i in range(len(tables)):
            broker.change(table="t%d" % i)
            broker.send(*NUMBERS)
            broker.await_line(exported=50 * (i + 1), dead_letters=0, failures=0)
            assert db.sql("SELECT n FROM t%d ORDER BY n" % i) == [(n,) for n in range(50)]


@test
@within(120)
def with_allow_duplicates_conflicts_do_not_count_for_max_refusals(db):
    db.sql("CREATE TABLE out (payload jsonb UNIQUE)")
    with Exporter(postgresql=db.url, allow_duplicates=True, max_refusals=2) as broker:
        broker.send(*NUMBERS[:10] * 2)
        broker.await_line(exported=10, dead_letters=10, backlog=0, failures=0)


@test
@within(120)
def a_conflict_in_a_schema_that_the_user_cannot_see_keeps_its_reason(db):
    db.sql("CREATE TABLE out (payload jsonb); CREATE SCHEMA hidden; CREATE TABLE hidden.x (payload jsonb UNIQUE);"
           "CREATE FUNCTION hidden.f() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS "
           "'BEGIN INSERT INTO hidden.x VALUES (NEW.payload); RETURN NEW; END';"
           "CREATE TRIGGER f AFTER INSERT ON out FOR EACH ROW EXECUTE FUNCTION hidden.f();"
           "CREATE ROLE blind LOGIN PASSWORD 'x'; GRANT USAGE ON SCHEMA public TO blind; GRANT ALL ON out TO blind")
    with Exporter(postgresql=db.url.replace("admin", "blind:x"), allow_duplicates=True) as broker:
        dead_letter = broker.watch_dead_letters()
        broker.send(b"1", b"1")
        assert "23505" in dead_letter()["reason"]


@test
@within(120)
def a_sequence_that_lags_behind_its_table_counts_for_max_refusals(db):
    db.sql("CREATE TABLE out (n serial PRIMARY KEY, payload jsonb); INSERT INTO out SELECT generate_series(1, 50000)")
    with Exporter(postgresql=db.url, allow_duplicates=True, max_refusals=2) as broker:
        broker.send(*NUMBERS)
        broker.await_line(state="retrying", dead_letters=2, backlog=48)
        db.sql("SELECT setval('out_n_seq', 50000)")
        broker.await_line(exported=48, dead_letters=2, backlog=0)


@test
@within(120)
def without_a_key_a_conflict_or_a_missing_partition_makes_a_dead_letter(db):
    db.sql("CREATE TABLE out (topic text, payload jsonb, UNIQUE (topic, payload)) PARTITION BY LIST (topic);"
           "CREATE TABLE a PARTITION OF out FOR VALUES IN ('a'); INSERT INTO out VALUES ('a', '7')")
    with Exporter(postgresql=db.url, allow_duplicates=True) as broker:
        dead_letter = broker.watch_dead_letters()
        broker.send(*NUMBERS[:25])
        letter = dead_letter()
        assert "23505" in letter["reason"] and letter["message"]["payload"] == "7", letter
        broker.send(b"1", topic="new")
        broker.send(*NUMBERS[25:])
        broker.await_line(exported=49, dead_letters=2, backlog=0)
        assert db.sql("SELECT payload FROM out ORDER BY payload") == [(n,) for n in range(50)]


@test
@within(120)
def a_repetition_reads_only_the_partitions_of_its_times(db):
    db.sql("CREATE TABLE out (id uuid, time timestamptz(0), topic text, payload jsonb, UNIQUE (time, topic, id)) "
           "PARTITION BY RANGE (time); CREATE TABLE rest PARTITION OF out DEFAULT;"
           "CREATE TABLE old PARTITION OF out FOR VALUES FROM ('2019-01-01') TO ('2020-01-01')")
    lose_an_answer(db, [b"1500000000.7", *NUMBERS], time_member=".")


@test
@within(120)
def a_key_may_have_a_level_of_the_topic_also_if_that_is_null(db):
    for level in (1, 2):
        db.sql("CREATE TABLE out (id uuid, site text, username text, payload jsonb, UNIQUE (id, site%s)) "
               "PARTITION BY LIST (site); CREATE TABLE rest PARTITION OF out DEFAULT" % (", username" * (level - 1)))
        lose_an_answer(db, NUMBERS, columns=[{"name": "site", "level": level}])
        assert set(db.column("site")) == {"a" if level == 1 else None}
        db.sql("DROP TABLE out CASCADE; DROP FUNCTION IF EXISTS hold")


@test
@within(90)
def a_site_without_a_partition_does_not_stop_the_others(db):
    db.sql("CREATE TABLE out (id uuid, site text, payload jsonb, UNIQUE (id, site)) PARTITION BY LIST (site);"
           "CREATE TABLE a PARTITION OF out FOR VALUES IN ('a')")
    with Exporter(postgresql=db.url, columns=[{"name": "site", "level": 1}]) as broker:
        broker.send(b"1", topic="new")
        broker.send(*NUMBERS)
        broker.await_line(exported=50, dead_letters=1)


@test
@within(120)
def a_repetition_needs_no_right_to_read_the_time(db):
    db.sql("CREATE ROLE writer LOGIN PASSWORD 'secret'; GRANT USAGE ON SCHEMA public TO writer;"
           "CREATE TABLE out (id uuid, time timestamptz, payload jsonb, UNIQUE (id, time));"
           "GRANT INSERT, SELECT (id) ON out TO writer")
    lose_an_answer(db, NUMBERS, username="writer", password_file="secret")


@test
@within(180)
def another_time_member_doubles_no_row(db):
    payloads = [b'{"a":%d,"b":"2024-01-01T00:00:%02d"}' % (1700000000 + i, i) for i in range(50)]
    a, b = {"time_member": "a"}, {"time_member": "b"}
    for before, after in (({}, a), (a, b), (b, {})):
        lose_an_answer(db, payloads, after, time_in_key=True, **before)
        assert db.sql("SELECT pg_get_indexdef('out_pkey'::regclass)")[0][0].endswith('(id, "time")')
        db.sql("DROP TABLE out")


@test
@within(90)
def a_time_without_a_partition_does_not_stop_the_others(db):
    db.sql("CREATE TABLE out (id uuid, time timestamptz, payload jsonb, UNIQUE (id, time)) PARTITION BY RANGE (time);"
           "CREATE TABLE new PARTITION OF out FOR VALUES FROM ('2020-01-01') TO (MAXVALUE)")
    with Exporter(postgresql=db.url, time_member=".") as broker:
        broker.send(b"1500000000", *NUMBERS)
        broker.await_line(exported=50)


@test
@within(90)
def the_next_row_follows_an_altered_table(db):
    steps = (("ALTER t TYPE real", b"21.5", "t", 21.5), ("ALTER t TYPE text", b"7.50", "t", "7.50"),
             ("ALTER t TYPE real USING t::real", b'"warm"', "t", None), ("DROP qos, DROP t", b"3", "t", 3),
             ("ADD qos int", b"4", "qos", 1))
    with Exporter(postgresql=db.url, columns=[{"name": "t", "member": ".", "type": "bigint"}]) as broker:
        broker.await_line(state="running")
        for i, (change, payload, column, value) in enumerate(steps):
            db.sql("ALTER TABLE out " + change)
            broker.send(payload)
            broker.await_line(exported=i + 1, dead_letters=0)
            assert db.column(column)[-1] == value, change
        db.sql("ALTER TABLE out DROP CONSTRAINT out_pkey")
        broker.send(b"5")
        broker.await_error("unique index")


@test
@within(90)
def a_commit_is_synchronous_and_never_less_than_the_server_asks(db):
    db.sql("CREATE TABLE out (id uuid PRIMARY KEY, raw bytea, mode text DEFAULT current_setting('synchronous_commit'))")
    for mode in ("off", "remote_apply"):
        with Exporter(postgresql=db.url + "?options=-csynchronous_commit%3D" + mode) as broker:
            broker.send(b"1")
            broker.await_line(exported=1)
    assert db.column("mode") == ["local", "remote_apply"]


@test
@within(120)
def a_batch_that_exceeds_the_statement_timeout_is_made_smaller(db):
    db.sql("CREATE TABLE out (id uuid PRIMARY KEY, raw bytea); CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql "
           "AS 'BEGIN PERFORM pg_sleep(60) FROM added HAVING count(*) > 30; RETURN NULL; END';"
           "CREATE TRIGGER slow AFTER INSERT ON out REFERENCING NEW TABLE added EXECUTE FUNCTION slow()")
    with Exporter(postgresql=db.url + "-missing") as broker:
        broker.send(*[b"x" * 1000] * 50)
        broker.await_line(backlog=50)
        broker.change(postgresql=db.url + "?options=-cstatement_timeout%3D1s")
        broker.await_line(exported=50, dead_letters=0)


@test
@within(90)
def another_site_with_the_same_settings_keeps_its_transaction(db):
    with contextlib.closing(db.driver.connect(db.url, application_name="vibemq export out")) as site:
        site.cursor().execute("SELECT pg_sleep(3.1)")
        with Exporter(postgresql=db.url) as broker:
            broker.send(b"1")
            broker.await_line(exported=1)
        site.commit()


@also_with_four_threads
@test
@within(120)
def a_connection_that_hangs_within_its_copy_does_not_block_the_next(db):
    """That is what a frozen node leaves behind."""
    with Proxy(("127.0.0.1", 0), ("127.0.0.1", db.port)) as proxy:
        url = db.url.replace(str(db.port), str(proxy.listener.getsockname()[1]))
        proxy.admitting = False
        with Exporter(postgresql=url, timeout="1h") as broker:
            broker.send(*(b"%d" % i + b" " * 200 for i in range(3000)))
            broker.await_line(backlog=3000)
            proxy.stop_after, proxy.admitting = 600000, True
            wait_until(lambda: db.sql("SELECT 1 FROM pg_stat_progress_copy WHERE tuples_processed > 5") and
                       any(one.stop_after is None for one in proxy.connections), 30)
            broker.change(postgresql=db.url)
            broker.await_line(exported=3000, dead_letters=0)
            for connection in proxy.connections:
                connection.go_on()
            assert db.column("payload") == list(range(3000))


@test
@within(120)
def a_thread_that_waits_for_a_lock_does_not_end_the_slow_copy_of_another(db):
    def copying():
        return db.sql("SELECT pid FROM pg_stat_progress_copy WHERE tuples_processed > 5")
    db.sql("CREATE TABLE out (id uuid PRIMARY KEY, payload jsonb UNIQUE)")
    with Proxy(("127.0.0.1", 0), ("127.0.0.1", db.port)) as proxy, \
            contextlib.closing(db.driver.connect(db.url)) as holder:
        url = db.url.replace(str(db.port), str(proxy.listener.getsockname()[1]))
        proxy.admitting = False
        with Exporter(postgresql=url, timeout="1h", threads=4) as broker:
            flood(broker.client("a"), "t", (b'"%0200d"' % i for i in range(3000)))
            broker.await_line(backlog=3000)
            proxy.stop_after, proxy.admitting = 600000, True
            wait_until(lambda: copying() and any(one.stop_after is None for one in proxy.connections), 30)
            slow = copying()
            holder.cursor().execute("INSERT INTO out VALUES (gen_random_uuid(), '1')")
            flood(broker.client("b"), "t", [b"1"])
            broker.await_error("55P03")
            assert copying() == slow and broker.line()["state"] == "retrying"
            holder.rollback()
            for connection in proxy.connections:
                connection.go_on()
            broker.await_line(exported=3001, dead_letters=0, state="running")


@test
@within(120)
def threads_take_turns_if_the_server_allows_too_few_connections(db):
    db.sql("CREATE ROLE writer LOGIN PASSWORD 'pw123456' CONNECTION LIMIT 2; GRANT ALL ON SCHEMA public TO writer")
    with Exporter(postgresql=db.url.replace("admin", "writer"), password_file="pw123456", threads=4,
                  batch_size=10) as broker:
        broker.await_error("too many connections")
        for i in range(12):
            flood(broker.client("d%d" % i), "t", NUMBERS[:20])
        broker.await_line(exported=240, backlog=0, state="running")
        assert re.search("too many connections.*threads: 4", broker.line()["last_error"])


def add_trigger(db, body):
    db.sql("CREATE TABLE out (id uuid PRIMARY KEY, payload jsonb); CREATE TABLE sites (name text PRIMARY KEY);"
           "CREATE SEQUENCE calls; CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 "
           "AS $$ BEGIN PERFORM nextval('calls'); %s; RETURN NEW; END $$;"
           "CREATE TRIGGER note BEFORE INSERT ON out FOR EACH ROW EXECUTE FUNCTION note()" % body)


@test
@within(120)
def a_row_whose_trigger_loses_a_race_with_another_thread_is_tried_again(db):
    add_trigger(db, "IF NOT EXISTS (SELECT FROM sites) THEN "
                    "PERFORM pg_advisory_xact_lock_shared(1); INSERT INTO sites VALUES ('a'); END IF")
    with contextlib.closing(db.driver.connect(db.url)) as holder, Exporter(postgresql=db.url, threads=4) as broker:
        holder.cursor().execute("SELECT pg_advisory_xact_lock(1)")
        for name in "ab":
            flood(broker.client(name), "t", [b"1"])
        wait_until(lambda: len(db.sql("SELECT 1 FROM pg_locks WHERE NOT granted")) == 2, 30)
        holder.rollback()
        broker.await_line(exported=2, dead_letters=0, failures=0)


@test
@within(120)
def a_lasting_conflict_is_refused_after_one_attempt_or_with_several_threads_after_two(db):
    add_trigger(db, "INSERT INTO sites VALUES ('a'), ('a')")
    for threads, n_calls in (1, 1), (4, 1 + 2):
        with Exporter(postgresql=db.url, threads=threads) as broker:
            broker.send(b"1")
            broker.await_line(dead_letters=1, backlog=0)
            assert db.sql("SELECT last_value FROM calls") == [(n_calls,)]


def advises_one_thread(broker):
    return "threads: 1" in str(ask(broker, "health"))


@test
@within(120)
def health_advises_one_thread_for_a_foreign_key(db):
    db.sql("CREATE TABLE sites (name text PRIMARY KEY);"
           "CREATE TABLE out (id uuid PRIMARY KEY, payload jsonb, topic text REFERENCES sites)")
    with Exporter(postgresql=db.url, threads=4) as broker:
        broker.await_line(state="running")
        assert not advises_one_thread(broker)
        broker.send(b"1")
        broker.await_line(dead_letters=1)
        assert advises_one_thread(broker) and ask(broker, "health")[0]["health"] == "healthy"
        broker.change(threads=1)
        broker.send(b"2")
        broker.await_line(dead_letters=2)
        assert not advises_one_thread(broker)


@test
@within(120)
def after_a_deadlock_health_advises_one_thread_and_not_more(db):
    def advice_for_backlog():
        return next((line["remedy"] for line in ask(broker, "health") if line.get("cause") == "messages_late"), None)
    add_trigger(db, "RAISE deadlock_detected")
    broker = Exporter(postgresql=db.url, threads=4)
    broker.settings.setdefault("limits", {})["health_max_wait"] = "1s"
    with broker:
        broker.send(b"1")
        broker.await_error("40P01")
        wait_until(advice_for_backlog, 30)
        assert advises_one_thread(broker) and "threads" not in advice_for_backlog()
        broker.change(threads=1)
        assert not advises_one_thread(broker) and "raise the export's threads" in advice_for_backlog()


@contextlib.contextmanager
def refusing_zeros_slowly(db):
    """Yields a broker with four threads, and a cursor. A refusal waits while that holds the advisory lock 1."""
    db.sql("CREATE FUNCTION refuse() RETURNS bool LANGUAGE sql SET lock_timeout = 0 "
           "AS 'SELECT pg_advisory_xact_lock_shared(1); SELECT false';"
           "CREATE TABLE out (id uuid PRIMARY KEY, payload jsonb CHECK (payload <> '0' OR refuse()))")
    with contextlib.closing(db.driver.connect(db.url)) as holder, \
            Exporter(postgresql=db.url, threads=4, max_refusals=2) as broker:
        yield broker, holder.cursor()


@test
@within(120)
def a_table_that_breaks_while_one_thread_is_ahead_makes_only_max_refusals_dead_letters(db):
    with refusing_zeros_slowly(db) as (broker, holder):
        holder.execute("SELECT pg_advisory_lock(1)")
        clients = [broker.client(name) for name in "abc"]
        for client, payload in list(zip(clients, (b"0", b"1", b"0"))) * 2:
            flood(client, "t", [payload])
        broker.await_line(exported=2)
        holder.execute("SELECT pg_advisory_unlock(1)")
        broker.await_line(state="retrying", dead_letters=2, backlog=2)
        flood(clients[1], "t", [b"1"])
        broker.await_line(state="running", dead_letters=4, backlog=0)


@test
@within(120)
def a_success_in_another_thread_during_the_last_refusal_restores_the_health(db):
    with refusing_zeros_slowly(db) as (broker, holder):
        flood(broker.client("a"), "t", [b"0"] * 3)
        broker.await_line(state="retrying", dead_letters=2)
        holder.execute("SELECT pg_advisory_lock(1)")
        wait_until(lambda: db.sql("SELECT 1 FROM pg_locks WHERE NOT granted"), 30)
        flood(broker.client("b"), "t", [b"1"])
        broker.await_line(exported=1)
        holder.execute("SELECT pg_advisory_unlock(1)")
        broker.await_line(state="running", dead_letters=3, backlog=0)
        assert "export" not in [line.get("cause") for line in ask(broker, "health")]


@test
@within(120)
def a_wrong_certificate_or_password_keeps_everything(db):
    db.sql("CREATE ROLE writer LOGIN PASSWORD 'right:@/ one'; CREATE TABLE out (id uuid PRIMARY KEY, payload json);"
           "GRANT USAGE ON SCHEMA public TO writer; GRANT INSERT, SELECT (id) ON out TO writer")
    with Authority() as authority, Authority() as stranger:
        files = authority.certificate("db")
        db.settings += ["ssl=on"] + ["ssl_%s_file=%s" % (k, db.own(shutil.copy(v, db.dir))) for k, v in files.items()]
        db.stop()
        db.start()
        with Exporter(postgresql=db.url, username="writer", password_file="hunter2",
                      ca_file=stranger.path("ca.pem")) as broker:
            broker.send(b"1")
            broker.await_error("certificate verify failed")
            broker.change(ca_file=authority.path("ca.pem"))
            broker.await_error("password authentication failed")
            broker.change(password_file="right:@/ one")
            broker.await_line(exported=1)
            assert db.column("payload") == [1] and not broker.logged("hunter2|right:")
    del db.settings[-3:]
    db.stop()


run(empty_postgres)
