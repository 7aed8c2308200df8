# SPDX-License-Identifier: Apache-2.0
"""export_blame.py - whether a message or its target is to blame, and what the operator is told"""
import json
import random
import socket
import threading

from lib.cluster import free_port
from lib.control import ask, vibemqctl
from lib.exports import Exporter, Hook, also_with_four_threads, flood
from lib.tap import run, test, within
from lib.wait import wait_until

NUMBERS = [b"%d" % i for i in range(20)]


@test
@within(120)
def a_target_that_refuses_everything_loses_nothing(hook):
    for kind, status, text in (("webhook", 400, "{}"), ("influx", 400, "unsupported line"), ("influx", 200, "<html>")):
        hook.always(status, text.encode())
        with Exporter(**{kind: hook.url}) as broker:
            broker.send(*NUMBERS)
            for n in range(broker.line()["failures"], broker.line()["failures"] + 7):
                broker.reload()     # it ends the pause
                wait_until(lambda: broker.line()["failures"] > n, 25, broker.line)
            broker.await_line(state="retrying", backlog=20, exported=0, dead_letters=0)
            assert text in broker.line()["last_error"] and ask(broker, "health")[0]["cause"] == "export"
            hook.always(204)
            broker.reload()
            broker.await_line(exported=20, dead_letters=0)


@also_with_four_threads
@test
@within(120)
def a_message_that_fails_while_others_succeed_is_named_and_then_a_dead_letter(hook):
    for kind, status, size in (("webhook", 500, 200), ("influx", 400, 1)):
        hook.answer = lambda request: (status, b"cannot read Poison") if b"Poison" in request.body else (200, b"")
        with Exporter(batch_size=size, retry_for="1s", **{kind: hook.url}) as broker:
            dead_letter = broker.watch_dead_letters()
            broker.send(b"Poison", b"Poison", topic="lamp user=x")
            broker.await_error(r"message: id=[0-9a-f]{32} topic=lamp\\x20user\\x3dx")
            broker.send(*NUMBERS[:3])
            wait_until(lambda: broker.line()["backlog"] == 0, 60, broker.line)
            broker.await_line(exported=3, dead_letters=2)
            assert dead_letter()["reason"].endswith("cannot read Poison")
            assert "cannot read * (message: id=" in broker.line()["last_dead_letter"]
            wait_until(lambda: broker.logged("cannot take a message.*cannot read.*topic=lamp"), 20, broker.log)
            assert not broker.logged("Poison")


@test
@within(120)
def a_target_that_fails_at_random_gets_everything_in_order(hook):
    chance = random.Random(1)
    hook.answer = lambda _: (500 if chance.random() < 0.7 else 200, b"")
    with Exporter(webhook=hook.url, retry_for="1h") as broker:
        broker.send(*NUMBERS)
        wait_until(lambda: broker.line()["backlog"] == 0, 90, broker.line)
        assert hook.payloads() == [one.decode() for one in NUMBERS]


@also_with_four_threads
@test
def a_closed_port_is_reported_before_a_message_comes(hook):
    with Exporter(webhook="http://127.0.0.1:%d" % free_port(socket.SOCK_STREAM)) as broker:
        broker.await_error("connect")
        broker.change(webhook=hook.url)
        broker.await_line(state="running")
        assert not hook.requests


@test
def own_headers_replace_the_usual_ones_and_stay_secret(hook):
    hook.answer = lambda request: (422, " ".join(map(request.headers.get, ("X-Key", "Authorization"))).encode())
    with Exporter(webhook=hook.url, headers=["X-Key: hunter2", "content-type: a/b"],
                  username="u", password_file="hunter3") as broker:
        dead_letter = broker.watch_dead_letters()
        broker.send(b"1")
        assert dead_letter()["reason"] == "HTTP status 422: *** Basic ***"
        assert hook.requests[0].headers.get_all("Content-Type") == ["a/b"]


@test
@within(90)
def a_batch_that_takes_too_long_becomes_smaller(hook):
    over = threading.Event()
    hook.always(503)
    with Exporter(influx=hook.url, timeout="500ms") as broker:
        broker.send(*[b"x" * 5000] * 20)
        hook.answer = lambda request: (503 if len(request.body) > 40000 and over.wait() else 204, b"")
        try:
            broker.await_line(exported=20, dead_letters=0)
        finally:
            over.set()


@also_with_four_threads
@test
@within(60)
def the_events_of_one_client_do_not_wait_for_those_of_another(hook):
    broker = Exporter(webhook=hook.url, topics=["$SYS/brokers/+/clients/+/+"])
    broker.settings["client_events"] = True
    hook.always(503)
    with broker:
        for name in "abcd":
            broker.client(name).disconnect()
        wait_until(lambda: len({json.loads(one.body)["topic"] for one in hook.requests}) == 4, 25)
        hook.always(200)
        broker.await_line(exported=8)
        for name in "abcd":
            assert [one["topic"].split("/")[-1] for one in hook.events() if "/%s/" % name in one["topic"]] == \
                ["connected", "disconnected"]


@also_with_four_threads
@test
@within(90)
def after_many_refusals_in_a_row_the_backlog_stays(hook):
    hook.always(422)
    with Exporter(webhook=hook.url, max_refusals=15) as broker:
        broker.send(b"one")
        broker.await_line(dead_letters=1, state="running")
        assert "cause" not in ask(broker, "health")[0]
        broker.send(*NUMBERS[:10])
        broker.await_line(dead_letters=11)
        assert "of the export out have lately become dead letters" in ask(broker, "health")[0]["reason"]
        broker.send(*NUMBERS)
        broker.await_line(state="retrying", dead_letters=15, dead_letters_waiting=15, backlog=16)
        assert "max_refusals" in ask(broker, "health")[0]["remedy"]
        assert ask(broker, "counters", counter="vibemq_export_halts_total")[0]["value"] == 1
        hook.always(200)
        broker.await_line(exported=16, dead_letters=15, state="running")
        assert [line["cause"] for line in ask(broker, "health")] == ["dead_letters"]


@also_with_four_threads
@test
@within(180)
def a_good_message_passes_more_bad_ones_than_the_window_holds(hook):
    for kind, status, n_devices, sender in (("webhook", 409, 7, "other"), ("webhook", 422, 1, "bad0"),
                                            ("webhook", 400, 70, "other"), ("influx", 422, 7, "bad3")):
        hook.requests.clear()
        hook.answer = lambda request: (status if b"wrong" in request.body else 204, b"")
        with Exporter(batch_size=5, max_refusals=10, retry_for="1h", **{kind: hook.url}) as broker:
            for i in range(n_devices):
                flood(broker.client("bad%d" % i), "a", [b"wrong"] * (70 // n_devices))
            n_believed = 0 if status == 400 else 10
            wait_until(lambda: len({one.body for one in hook.requests if one.body.count(b"wrong") == 1}) == 70, 60)
            broker.await_line(state="retrying", dead_letters=n_believed, backlog=70 - n_believed)
            flood(broker.client(sender), "a", [b"good"])
            broker.await_line(exported=1)
            if status == 400:
                hook.always(204)
            broker.await_line(backlog=0, state="running", dead_letters=70 if n_believed else 0)
            flood(broker.client(sender), "a", [b"good"])
            broker.await_line(backlog=0, exported=2 if n_believed else 72)
            assert sum(one.body.count(b"good") for one in hook.requests if one.status == 204) == 2
            assert ask(broker, "counters", counter="vibemq_export_halts_total")[0]["value"] == bool(n_believed)


@also_with_four_threads
@test
@within(90)
def dead_letters_that_are_sent_again_too_early_stop_nothing(hook):
    hook.answer = lambda request: (200 if b"good" in request.body else status, b"")
    status = 422
    with Exporter(webhook=hook.url, max_refusals=2, batch_size=2) as broker:
        broker.send(*[b"wrong", b"good"] * 20)
        broker.await_line(exported=20, dead_letters=20)
        for status, n in ((422, 40), (500, 60)):
            vibemqctl(broker, "dead-letters", "resend", "$export/out")
            broker.await_line(dead_letters=n, dead_letters_waiting=20, backlog=0, state="running")
        assert len({one.body for one in hook.requests}) == 40


@test
@within(90)
def an_error_keeps_its_own_words_and_hides_what_it_quotes(hook):
    payload = json.dumps({"name": "Müller😀Jo", "found": 3, "state": "not charging", "error": "full", "a": "x\nline9"})
    with Exporter(webhook=hook.url + "/write/T9f8e7", token_file="ab12/cd34") as broker:
        dead_letter = broker.watch_dead_letters()
        for answer, shown in (
                ('{"error":"database not found, cannot write"}',) * 2, ("no patient Müller😀Jo", "no patient * *"),
                (r"M\\u00fcller M%C3%BCller M\xc3\xbcller müller Müll... line9", "* * * * *... *"),
                ("disk full: 'full' is not charging", "disk full: '*' is * *"),
                (r"at \/write\/T9f8e7 with ab12\/cd34", "at /*/* with */*")):
            hook.always(422, answer.encode())
            broker.send(payload.encode())
            reason = dead_letter()["reason"]
            assert "T9f8" not in reason and "cd34" not in reason and ("ller" in reason) == ("ller" in answer), reason
            assert broker.line()["last_dead_letter"].startswith("HTTP status 422: %s (m" % shown), broker.line()


run(lambda _: Hook())
