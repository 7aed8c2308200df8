# SPDX-License-Identifier: Apache-2.0
"""export_targets.py - webhooks, line protocol and Kafka"""
import base64
import ctypes
import hmac
import json
import signal
import struct
import threading
import time

from lib.cloud import Server
from lib.exports import Exporter, Hook, Influx, Kafka, SteeredKafka, Victoria, also_with_four_threads, flood
from lib.secure import Authority
from lib.tap import run, test, within
from lib.wait import wait_until


@test
def a_webhook_is_signed_and_keeps_its_identifier_and_body():
    key = bytes(range(24))
    with Hook() as hook, Exporter(webhook=hook.url, secret_file="whsec_" + base64.b64encode(key).decode(),
                                  token_file="t0ken", headers=["X-Site: one"]) as broker:
        hook.answer = lambda _: (200 if hook.requests else 503, b"")
        broker.client('de"vice').published("a\\b", b"\xff\r\n", 2, properties={"content_type": "image/png"})
        broker.await_line(exported=1, failures=1)
        first, second = hook.requests
        (event,) = hook.events()
        assert first.body == second.body and first.headers["webhook-id"] == second.headers["webhook-id"] == event["id"]
        signed = ("%s.%s." % (event["id"], second.headers["webhook-timestamp"])).encode() + second.body
        assert second.headers["webhook-signature"] == \
            "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
        assert (second.headers["Authorization"], second.headers["X-Site"]) == ("Bearer t0ken", "one")
        wanted = {"event": "message.publish", "clientid": 'de"vice', "topic": "a\\b", "qos": 2, "peerhost": "127.0.0.1",
                  "payload": "/w0K", "payload_encoding": "base64",
                  "pub_props": {"User-Property": {}, "Content-Type": "image/png"}}
        assert {name: event[name] for name in wanted} == wanted


@test
def a_webhook_gets_the_kind_and_the_client_of_an_event():
    rewritten = {"select": "SELECT 'new' AS out_topic, 1 AS n", "format": "event"}
    for options in ({}, rewritten, {"format": "payload"}):
        with Hook() as hook:
            broker = Exporter(webhook=hook.url, topics=["$SYS/brokers/+/clients/+/+"], **options)
            broker.settings["client_events"] = True
            with broker:
                broker.await_line(queueing=True)
                broker.client('de"vice', username="ann").disconnect()
                broker.await_line(exported=2)
            if options.get("format") == "payload":
                assert [one.headers["mqtt-client-id"] for one in hook.requests] == ["de%22vice"] * 2
                continue
            assert [(one["event"], one["clientid"], one["username"]) for one in hook.events()] == [
                ("client.connected", 'de"vice', "ann"), ("client.disconnected", 'de"vice', "ann")], hook.events()


@test
def a_webhook_uses_its_method():
    with Hook() as hook, Exporter(webhook=hook.url, format="payload") as broker:
        for n, options in enumerate(({}, {"method": "PUT"}, {"method": "PATCH", "batch": True}), 1):
            broker.change(**options)
            broker.send(b"%d" % n)
            broker.await_line(exported=n)
        assert [(one.method, one.body) for one in hook.requests] == [("POST", b"1"), ("PUT", b"2"), ("PATCH", b"[3]")]


@test
@within(90)
def only_an_answer_about_the_message_makes_a_dead_letter():
    with Hook() as hook, Exporter(webhook=hook.url + "?key=hunter2", token_file="hunter3") as broker:
        hook.always(503)
        hook.headers = b"Location: /elsewhere\r\n"
        dead_letter = broker.watch_dead_letters()
        broker.send(b"1", b"bad signature", b"2")
        for status in (307, 401, 408, 429):
            hook.always(status, b"Invalid signature")
            broker.reload()
            broker.await_error("status %d" % status)
        hook.answer = lambda request: (422, b"hunter3\n\xff" + request.body) if b"bad s" in request.body else (200, b"")
        assert dead_letter()["reason"].startswith("HTTP status 422: *** ")
        broker.await_line(exported=2, dead_letters=1, backlog=0)
        assert hook.payloads() == ["1", "2"] and not broker.logged("hunter")


@test
@within(60)
def each_reading_of_a_secret_has_its_signature():
    key = bytes(range(32))
    text = base64.b64encode(key).decode()
    once, twice = {"second_signature": False}, {"second_signature": True}
    for secret, options, keys in (("whsec_" + text.rstrip("="), {}, [key]), (text, {}, [text.encode()]),
                                  (text, once, [text.encode()]), (text, twice, [text.encode(), key]),
                                  ("?!", twice, [b"?!"]),
                                  ("my-own secret", twice, [b"my-own secret", base64.b64decode("myownsecret=")])):
        with Hook() as hook, Exporter(webhook=hook.url, secret_file=secret, **options) as broker:
            assert bool(broker.logged("warn.*lacks whsec_.*second_signature")) == (secret == text and not options)
            broker.send(b"1")
            broker.await_line(exported=1)
            (one,) = hook.requests
            signed = ("%(webhook-id)s.%(webhook-timestamp)s." % one.headers).encode() + one.body
            assert one.headers["webhook-signature"].split() == \
                ["v1," + base64.b64encode(hmac.digest(each, signed, "sha256")).decode() for each in keys]


def count_signatures(request):
    return len(request.headers["webhook-signature"].split())


def verifier(n_signatures, refusal, status_of_bad=400):
    """Answers as a service that needs so many signatures, and refuses the payload "bad"."""
    def answer(request):
        if count_signatures(request) != n_signatures:
            return refusal, b""
        return status_of_bad if b'"bad"' in request.body else 200, b""
    return answer


@test
@within(90)
def the_form_of_the_signature_that_is_taken_is_kept_over_an_outage():
    for status in 400, 401, 403:
        with Hook() as hook, Exporter(webhook=hook.url, secret_file="9f3a" * 16, batch=True,
                                      format="payload") as broker:
            hook.answer = verifier(2, status)
            broker.send(b"\xff", b"1")
            broker.await_line(exported=1, dead_letters=1, failures=0)
            first, second = hook.requests
            assert (first.body, first.headers["webhook-id"]) == (second.body, second.headers["webhook-id"])
            hook.always(503)
            broker.send(b"2")
            broker.await_error("status 503")
            hook.answer = verifier(2, status)
            broker.await_line(exported=2)
            assert list(map(count_signatures, hook.requests)).count(1) == 1
            hook.answer = verifier(1, 401)
            broker.send(b"3")
            broker.await_line(exported=3)


@test
@within(180)
def the_other_form_of_the_signature_hides_no_refusal_of_a_message():
    for n_signatures, refusal, status in (1, 401, 400), (2, 401, 400), (1, 401, 403), (2, 400, 422), (1, 400, 400):
        with Hook() as hook, Exporter(webhook=hook.url, secret_file="9f3a" * 16, retry_for="100ms") as broker:
            hook.answer = verifier(n_signatures, refusal, status)
            dead_letter = broker.watch_dead_letters()
            for n in 1, 2:
                hook.requests.clear()
                broker.send(b"bad", b"1")
                assert dead_letter()["reason"].startswith("HTTP status %d" % status)
                broker.await_line(exported=n, dead_letters=n, backlog=0)
            assert status == 403 or set(map(count_signatures, hook.requests)) == {n_signatures}


@test
@within(60)
def a_form_of_the_signature_that_is_set_is_the_only_one():
    for is_twice in False, True:
        with Hook() as hook, Exporter(webhook=hook.url, secret_file="9f3a" * 16, second_signature=is_twice) as broker:
            hook.always(401)
            broker.send(b"1")
            broker.await_error("status 401")
            assert set(map(count_signatures, hook.requests)) == {1 + is_twice}


@test
def a_webhook_gets_the_bare_payload():
    with Hook() as hook, Exporter(webhook=hook.url, format="payload") as broker:
        broker.send(b'{"t": 1}', b"ON", b"\0\xff", b"", topic="a/ü b")
        broker.client("device").published("a", b"x", 1, properties={"content_type": "a/ü"})
        broker.await_line(exported=5)
        assert [(one.body, one.headers["Content-Type"].split(";")[0]) for one in hook.requests] == [
            (b'{"t": 1}', "application/json"), (b"ON", "text/plain"), (b"\0\xff", "application/octet-stream"),
            (b"", "text/plain"), (b"x", "a/%C3%BC")]
        assert "%(mqtt-topic)s %(mqtt-client-id)s" % hook.requests[0].headers == "a/%C3%BC%20b device"


@test
@within(60)
def a_webhook_gets_arrays_without_their_bad_messages():
    with Hook() as hook, Exporter(webhook=hook.url, batch=True, format="payload", batch_size=20) as broker:
        hook.always(503)
        broker.send(b"\xff", b"ON\0", b"bad", *(b"\xef\xbb\xbf%d" % i for i in range(50)))
        wait_until(lambda: any(len(json.loads(one.body)) == 20 for one in hook.requests), 25)
        hook.answer = lambda request: (422 if b"bad" in request.body else 200, b"")
        broker.await_line(exported=51, dead_letters=2)
        assert sum(hook.events(), []) == ["ON", *range(50)]
        bodies = {}
        assert all(bodies.setdefault(one.headers["webhook-id"], one.body) == one.body for one in hook.requests)
        broker.change(format="event")
        broker.send(b"last")
        broker.await_line(exported=52)
        assert [event["payload"] for event in hook.events()[-1]] == ["last"]


@test
@within(60)
def a_slow_answer_holds_up_only_its_topic():
    over = threading.Event()
    with Hook() as hook, Exporter(webhook=hook.url, partition_by="topic", connections=2, timeout="1h") as broker:
        hook.answer = lambda request: (200 if b'"first"' not in request.body or over.wait(60) else 503, b"")
        broker.send(b"first", b"second", topic="slow")
        for i in range(7):
            broker.send(*[b"1"] * 100, topic="t%d" % i)
        broker.await_line(exported=700, backlog=2)
        over.set()
        broker.await_line(exported=702, failures=0)
        assert hook.payloads()[-2:] == ["first", "second"]


@test
@within(90)
def the_bad_lines_that_influxdb_3_names_need_no_halving():
    why = ("invalid column type for column 'count', expected iox::column_type::field::integer, "
           "got iox::column_type::field::float")

    def listed(bad):
        return {"error": "partial write of line protocol occurred",
                "data": [{"line_number": number, "error_message": why} for number in bad]}

    def named(_):
        return {"message": "line protocol parse failed: " + why}

    for complain, statuses in ((listed, [400]), (listed, [422]), (named, [400, 204])):
        def answer(request):
            bad = [i + 1 for i, line in enumerate(request.body.splitlines()) if b"count=7" in line]
            return (statuses[0], json.dumps(complain(bad)).encode()) if bad else (204, b"")

        with Hook() as hook, Exporter(influx=hook.url) as broker:
            hook.always(503)
            dead_letter = broker.watch_dead_letters()
            broker.send(b"1", b'{"count":7}', b'{"s":"a,count=1","account":2}', b'{"a":1,"count":7}', b"2")
            wait_until(lambda: any(one.body.count(b"\n") == 5 for one in hook.requests), 25)
            hook.answer = answer
            broker.await_line(exported=3, dead_letters=2)
            assert [one.status for one in hook.requests if one.body and one.status != 503] == statuses
            for letter in dead_letter(), dead_letter():
                assert letter["reason"] == "HTTP status %d: %s" % (statuses[0], why)
                assert '"count":7' in letter["message"]["payload"]


@test
@within(120)
def a_reload_that_moves_keys_to_other_threads_repeats_and_reorders_nothing():
    gate, held, names = threading.Event(), [], "abcdefghijkl"

    def answer(request):
        held.append(request)
        return 200 if gate.wait(60) else 503, b""
    with Hook() as hook, Exporter(webhook=hook.url, connections=5, batch_size=50, timeout="1h",
                                  select="SELECT topic, data AS n FROM message") as broker:
        hook.answer, clients = answer, {name: broker.client(name) for name in names}
        broker.await_line(state="running")
        for i, changes in enumerate(({"threads": 4}, {"partition_by": "topic"}, {"threads": 3}, {"threads": 1})):
            gate.clear()
            held.clear()
            for name, client in clients.items():
                flood(client, name * 2, (b"%d" % n for n in range(5 * i, 5 * i + 5)))
            wait_until(lambda: len(held) >= 5, 25, lambda: len(held))
            broker.change(**changes)
            broker.reload()
            assert len(held) == 5
            gate.set()
            broker.await_line(exported=60 * (i + 1), backlog=0, failures=0)
        for name in names:
            assert [int(one["n"]) for one in hook.events() if one["topic"] == name * 2] == list(range(20))


@test
def retry_after_pauses_all_threads():
    with Hook() as hook, Exporter(webhook=hook.url, threads=4) as broker:
        hook.headers, began = b"Retry-After: 2\r\n", time.monotonic()
        hook.answer = lambda _: (200 if time.monotonic() - began > 1 and hook.requests else 429, b"")
        broker.send(b"1")
        broker.await_error("429")
        for name in "abcd":
            flood(broker.client(name), "t", [b"2"])
        broker.await_line(exported=5, failures=1)


@test
def retry_after_is_obeyed():
    with Hook() as hook, Exporter(webhook=hook.url) as broker:
        hook.headers, began = b"Retry-After: 2\r\n", time.monotonic()
        hook.answer = lambda _: (200 if hook.requests else 429, b"")
        broker.send(b"1")
        broker.await_line(exported=1)
        assert time.monotonic() - began > 1


@also_with_four_threads
@test
@within(60)
def a_webhook_gets_the_messages_of_each_client_in_order():
    with Hook() as hook, Exporter(webhook=hook.url) as broker:
        hook.answer = lambda _: (503 if len(hook.requests) % 40 == 7 else 200, b"")
        for name in "abcde":
            flood(broker.client(name), "t", (b"%d" % i for i in range(30)))
        broker.await_line(exported=150)
        for name in "abcde":
            assert [int(one["payload"]) for one in hook.events() if one["clientid"] == name] == list(range(30))


@test
@within(60)
def https_checks_the_server_and_shows_a_certificate():
    with Authority() as authority, Hook(authority) as hook, Exporter(webhook=hook.url) as broker:
        broker.send(b"1")
        broker.await_error("certificate")
        broker.change(ca_file=authority.path("ca.pem"), username="u", password_file="p", **authority.certificate("own"))
        broker.await_line(exported=1)
        assert [one.headers["Authorization"] for one in hook.requests] == ["Basic dTpw"]


@test
@within(120)
def influxdb_gets_members_as_fields_and_each_point_once():
    tags = [{"name": "site", "level": 2}, {"name": "unit"}, {"name": "id", "member": "device.id"}]
    with Influx() as db, Exporter(influx=db.url.partition("?")[0], tags=tags) as broker:
        broker.await_error("database is required")
        dead_letter, topic = broker.watch_dead_letters(), 'a\\b/x ,="y'
        broker.send(b'{"t":21,"unit":"C","g":{"a b":[true,null,-1E+2]},"time":5,"s":"\\"\\nevil x=1\\\\"}', topic=topic)
        broker.await_error("status 400")
        broker.change(influx=db.url)
        broker.await_error("status 404")
        db.get("/query", b"", q="CREATE DATABASE iot")
        broker.await_line(exported=1)
        broker.send(b'{"t":21.5}\0', b'{"t":"warm"}', b'{"id":3}', b"7", b"ON", b"true")
        broker.await_line(exported=7)
        db.get("/write", b"out old=1i", db="iot")
        broker.send(b'{"old":1}', b"", b'{"a\\nb":1}', b"1e999")
        broker.send(b"1", topic="a\\")
        letters = sorted((dead_letter() for _ in range(5)), key=lambda letter: letter["message"]["id"])
        for words, letter in zip(("conflict", "no value", "control character", "too large", "backslash"), letters):
            assert words in letter["reason"], words
        broker.await_line(exported=7, backlog=0)
        assert db.points() == [
            {"topic": topic, "site": 'x ,="y', "unit": "C", "t": 21, "g_a b_0_flag": True, "g_a b_2": -100,
             "time_": 5, "s_text": '"\\nevil x=1\\'},
            *({"topic": "a", name: value}
              for name, value in (("t", 21.5), ("t_text", "warm"), ("id_", 3), ("value", 7), ("text", "ON"),
                                  ("flag", True))),
            {"old": 1}
        ], db.points()


@test
@within(120)
def victoriametrics_gets_the_numbers():
    with Victoria() as db, Exporter(influx=db.url, strings=False, measurement="m") as broker:
        broker.send(b'{"t":"21.5","state":"ON","open":true}', topic="a b,c")
        wait_until(lambda: db.series() == {("m_t", "a b,c"): [21.5], ("m_open_flag", "a b,c"): [1]}, 60, db.series)


@test
def a_batch_that_is_too_large_is_split_into_the_same_lines():
    with Hook() as hook, Exporter(influx=hook.url, token_file="t") as broker:
        hook.always(503)
        broker.send(*(b"%d" % i for i in range(20)))
        whole, _ = wait_until(lambda: next((one for one in hook.requests if one.body.count(b"\n") == 20), None), 25)
        hook.answer = lambda request: (413 if request.body.count(b"\n") > 3 else 200, b"")
        broker.await_line(exported=20, dead_letters=0)
        assert b"".join(one.body for one in hook.requests if one.status == 200) == whole.body
        assert whole.headers["Authorization"] == "Token t"


@also_with_four_threads
@test
@within(120)
def kafka_gets_each_key_in_order_across_an_outage():
    with Kafka() as kafka, Exporter(kafka=kafka.brokers) as broker:
        broker.await_line(state="running")
        clients = {name: broker.client(name) for name in "abc"}
        for client in clients.values():
            flood(client, "t", (b"%d" % i for i in range(100)))
        broker.await_line(exported=300)
        kafka.process.send_signal(signal.SIGSTOP)
        broker.change(timeout="200ms")
        for client in clients.values():
            flood(client, "t", (b"%d" % i for i in range(100, 200)))
        broker.await_line(state="retrying", backlog=300)
        kafka.process.send_signal(signal.SIGCONT)
        broker.change(timeout="30s")
        broker.await_line(exported=600, backlog=0)
        records = kafka.records("out")
        for name in clients:
            own = {one["headers"][1]: json.loads(one["payload"]) for one in records if one["key"] == name}
            assert [int(event["payload"]) for event in own.values()] == list(range(200))
            assert all(event["id"] == header for header, event in own.items())


@test
@within(120)
def a_record_that_is_too_large_becomes_a_dead_letter():
    with Kafka() as kafka, Exporter(kafka="127.0.0.1:%d" % kafka.port, kafka_topic="bare", format="payload",
                                    partition_by="topic", properties=["message.max.bytes=2000"]) as broker:
        dead_letter = broker.watch_dead_letters()
        broker.send(b"1", b"x" * 3000, b"2")
        broker.await_error("refused")
        broker.change(kafka=kafka.brokers)
        assert "too large" in dead_letter()["reason"]
        broker.await_line(exported=2, backlog=0)
        assert [(one["key"], one["payload"]) for one in kafka.records("bare")] == [("a", "1"), ("a", "2")]


@test
@within(120)
def kafka_names_an_unknown_topic_and_repeats_only_the_keys_that_failed():
    with SteeredKafka() as kafka:
        kafka.steer("topic_create", b"out", 3, 1)
        kafka.steer("topic_set_error", b"other", 3)
        kafka.steer("partition_set_leader", b"out", 0, -1)
        with Exporter(kafka=kafka.brokers, kafka_topic="other", partition_by="topic") as broker:
            broker.await_error("the topic other: .*Unknown topic")
            client = broker.client("device")
            for i in range(30):
                client.published("t%d" % i, b"1", 1)
            broker.change(kafka_topic="out", timeout="2s")
            wait_until(lambda: broker.line()["exported"] >= 15, 60, broker.line)
            broker.await_error("has not confirmed")
            kafka.steer("partition_set_leader", b"out", 0, 1)
            broker.await_line(exported=30, dead_letters=0)


@test
@within(120)
def no_record_overtakes_a_set_that_is_too_large():
    with SteeredKafka() as kafka:
        kafka.steer("topic_create", b"out", 1, 1)
        kafka.steer("broker_set_down", 1)
        with Exporter(kafka=kafka.brokers, format="payload") as broker:
            broker.send(*((b"%d" % i).ljust(10000) for i in range(200)))
            produce, too_large = 0, 10
            kafka.steer("push_request_errors_array", produce, ctypes.c_size_t(1), (ctypes.c_int * 1)(too_large))
            kafka.steer("broker_set_up", 1)
            broker.await_line(exported=200, dead_letters=0)
            assert [int(one["payload"]) for one in Kafka.records(kafka, "out")] == list(range(200))


@test
@within(60)
def the_certificate_of_kafka_is_checked():
    """The mock cluster has no TLS, but any server will do for a handshake."""
    with Authority() as authority, Hook(authority) as hook, \
            Exporter(kafka="127.0.0.1:%d" % hook.server_port, tls=True) as broker:
        broker.await_error("certificate verify failed")


class Doorkeeper(Server):
    """As much of Kafka as it takes to refuse a login."""

    def serve(self, sock):
        versions, handshake, authenticate = 18, 17, 36
        with sock.makefile("rb") as stream:
            while size := stream.read(4):
                key, version, number = struct.unpack(">hhi", stream.read(int.from_bytes(size, "big"))[:8])
                answer = {versions: struct.pack(">hi6h", 35 if version else 0, 2, handshake, 0, 1, authenticate, 0, 0),
                          handshake: struct.pack(">hi", 0, 0),
                          authenticate: struct.pack(">hh19si", 58, 19, b"invalid credentials", 0)}[key]
                sock.sendall(struct.pack(">ii", 4 + len(answer), number) + answer)


@test
@within(60)
def a_failed_scram_names_a_library_that_kafka_4_refuses():
    is_old = ctypes.CDLL("librdkafka.so.1").rd_kafka_version() < 0x02060100
    for mechanism in ("SCRAM-SHA-512", "PLAIN"):
        with Doorkeeper() as kafka, Exporter(kafka="127.0.0.1:%d" % kafka.port, username="u", password_file="hunter2",
                                             properties=["sasl.mechanism=" + mechanism]) as broker:
            broker.await_error("invalid credentials")
            assert ("before 2.6.1" in broker.line()["last_error"]) == (is_old and mechanism != "PLAIN"), broker.line()


run()
