#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_device_calls.py - the command request at one broker: replies, timeouts, rights, and many that wait"""
import base64
import http.client
import json
import resource
import statistics
import subprocess
import time

from lib import packet as p
from lib.calls import SESSION, TOPICS, begin, connect, device, finish, reply, take
from lib.control import Operator, ask, start_vibemqctl, vibemqctl, with_control
from lib.hooked import hooked
from lib.idle import cpu_time_ns
from lib.shelves import counter
from lib.tap import config, figure, run, test, versions, within
from lib.users import write
from lib.wait import wait_until
from lib.web import TOKEN, Broker, call, fetch

MIB = 1024 * 1024
RIGHTS = {"shop": ["publish", "payloads"], "blind": ["publish"], "reader": ["payloads"], "admin": ["change"]}


def token(name):
    return "the token of %s, which is long enough" % name


def for_test(one):
    settings = dict(one.config)
    is_hooked = settings.pop("hooked", False)
    plugins = settings.pop("plugins", [])
    broker = Broker(**settings)
    broker.options["tokens"] = [{"name": "all", "file": write(broker, "all", TOKEN), "rights": ["change", "payloads"]}]
    for name, rights in RIGHTS.items():
        broker.add_token(name, *rights)
        if "publish" in rights:
            broker.options["tokens"][-1]["topics"] = ["cmd/#", "reply/#"]
    broker.settings["plugins"] += plugins
    return hooked(broker) if is_hooked else with_control(broker)


# -- replies

@test
def the_answer_has_the_reply(broker):
    charger = device(broker)
    waiting = begin(broker, payload="start", user_properties={"id": "c42"}, content_type="text/plain")
    request = take(charger)
    assert (request.qos, request.properties["content_type"]) == (1, "text/plain")
    assert 0 < request.properties["message_expiry_interval"] <= 300
    assert [name for name, _ in request.properties["user_property"]] == ["vibemq-deadline", "id"]
    reply(charger, request)
    assert finish(waiting) == {"type": "reply", "topic": "reply/7", "size_bytes": 5, "payload": "START"}
    assert broker.logged('audit: all at .*: request --topic "cmd/7" .*--payload .not logged.*: done')
    assert "START" not in broker.log()


@test
def each_caller_gets_the_reply_with_its_correlation_data(broker):
    charger = device(broker)
    first, request_1 = begin(broker, payload="one"), take(charger)
    second, request_2 = begin(broker, payload="two", correlation_data_base64="AP8="), take(charger)
    assert request_2.properties["correlation_data"] == b"\0\xff"
    charger.published("reply/7", b"foreign", properties={"correlation_data": b"other"})
    reply(charger, request_2)
    reply(charger, request_2, b"again")
    reply(charger, request_1)
    assert (finish(first)["payload"], finish(second)["payload"]) == ("ONE", "TWO")


@test
def a_device_with_mqtt_3_replies_but_no_will_or_retained_message_does(broker):
    charger = device(broker, 4)
    charger.published("reply/7", b"old", 1, retain=True)
    waiting = begin(broker, correlation_data="")
    take(charger)
    broker.client("other", will=p.Will("reply/7", b"offline")).drop()
    charger.published("reply/7", b"")
    assert finish(waiting)["payload"] == ""


@test
def a_reply_without_correlation_data_counts_only_if_it_contains_the_identifier(broker):
    charger = device(broker, 4)
    first, _ = begin(broker, correlation_data="request-1"), take(charger)
    twelfth, _ = begin(broker, correlation_data="request-12"), take(charger)
    for payload in b"", b"230 V", b"request-12: 21 C", b"request-13, request-1":
        charger.published("reply/7", payload)
    assert (finish(first)["payload"], finish(twelfth)["payload"]) == ("request-13, request-1", "request-12: 21 C")
    for more in {}, {"correlation_data": "short"}:
        waiting, _ = begin(broker, timeout_s=3, **more), take(charger)
        charger.published("reply/7", b"short")
        assert "correlation_data" in finish(waiting, 504)["error"]


@test
@config(limits={"max_packet_size": "2MiB"})
def a_reply_may_be_binary_and_have_1_mib(broker):
    charger = device(broker)
    for payload in b"a\0b", b"\xff" * MIB:
        waiting = begin(broker)
        reply(charger, take(charger), payload)
        assert base64.b64decode(finish(waiting)["payload_base64"]) == payload
    waiting = begin(broker)
    reply(charger, take(charger), b"x" * (MIB + 1))
    answer = finish(waiting, 502)
    assert answer["items"][1] == {"type": "reply", "topic": "reply/7", "size_bytes": MIB + 1}


@test
@config(listeners=[{"address": "127.0.0.1:0", "mount_point": "north/"}])
def a_device_below_a_mount_point_gets_a_response_topic_without_it(broker):
    charger = device(broker)
    waiting = begin(broker, topic="north/cmd/7", response_topic="north/reply/7", mount_point="north/", payload="a")
    reply(charger, take(charger))
    assert finish(waiting)["topic"] == "north/reply/7"
    finish(begin(broker, token("shop"), topic="north/cmd/7", response_topic="north/reply/7", mount_point="north/"), 403)


@test
def vibemqctl_prints_the_reply_or_fails(broker):
    words = "request", "cmd/7", "--response-topic", "reply/7", "--payload", "start " * 50
    assert "nobody subscribes" in vibemqctl(broker, *words, status=1)
    charger = device(broker)
    with start_vibemqctl(broker, *words, "--timeout-s", "300", stdout=subprocess.PIPE) as process:
        reply(charger, take(charger))
        assert "START " * 49 in process.communicate()[0] and process.returncode == 0
    assert "no reply has come" in vibemqctl(broker, *words, "--timeout-s", "1", status=1)


@test
def wrong_arguments_publish_nothing(broker):
    reader = device(broker, filter="#")
    wrong = [{"response_topic": topic} for topic in
             ("", "reply/#", "+/7", "$SYS/broker/uptime", "$share/g/reply/7", "$export/a", "cmd/7", "a/" * 1000)]
    wrong += [{"timeout_s": 0}, {"timeout_s": 301}, {"timeout_s": 5, "expiry_s": 6}, {"delay_s": 1}, {"retain": True},
              {"mount_point": "cmd/"}, {"topic": "$SYS/a"}, {"qos": 3}]
    for members in wrong:
        name = list(members)[-1]
        assert name.replace("topic", "") in finish(begin(broker, **members), 400)["error"], members
        assert [line["type"] for line in ask(broker, "request", **{**TOPICS, **members})] == ["error"], members
    reader.expect_quiet()


@test
def the_openapi_document_has_the_statuses(broker):
    paths = call(broker, "openapi.json")[1]["paths"]
    route = paths["/request"]["post"]
    assert {"404", "502", "503", "504"} <= set(route["responses"])
    assert "504" not in paths["/publish"]["post"]["responses"]
    assert route["requestBody"]["content"]["application/json"]["schema"]["properties"]["timeout_s"]["maximum"] == 300


# -- timeouts

@test
@versions(4, 5)
def a_queued_request_is_not_delivered_after_its_timeout(broker, version):
    how = SESSION if version == 5 else {"clean": False}
    finish(begin(broker), 404)
    device(broker, version, **how).disconnect()
    finish(begin(broker, timeout_s=1), 504)
    broker.client("charger", version, session_present=1, **how).expect_quiet()
    assert counter(broker, "dropped_expired_total") == 1


@test
@config(plugins=[{"name": "receipts", "topics": ["cmd/#"]}])
def a_request_in_flight_is_sent_again_only_until_its_timeout(broker):
    def leave_unacknowledged(timeout_s, qos):
        waiting = begin(broker, timeout_s=timeout_s, qos=qos)
        request = charger.expect(p.PUBLISH, qos=qos)
        charger.drop()
        return waiting, request

    charger = device(broker, qos=2, **SESSION)
    waiting, _ = leave_unacknowledged(300, 1)
    charger = broker.client("charger", session_present=1, **SESSION)
    reply(charger, take(charger))
    finish(waiting)
    book = broker.client("book")
    book.subscribed("$receipts/expired/#")
    for qos in 1, 2:
        waiting, request = leave_unacknowledged(3, qos)
        finish(waiting, 504)
        charger = broker.client("charger", session_present=1, **SESSION)
        if qos == 2:
            charger.ack(p.PUBCOMP, charger.expect(p.PUBREL, id=request.id).id)
        charger.expect_quiet()
        assert counter(broker, "dropped_expired_total") == qos
        assert json.loads(book.expect(p.PUBLISH).payload)["was_sent"]


# -- rights

@test
def a_token_needs_payloads_and_both_topics(broker):
    charger = device(broker, filter="#")
    for name in "blind", "reader", "admin":
        finish(begin(broker, token(name)), 403)
    finish(begin(broker, token("shop"), response_topic="private/7"), 403)
    finish(begin(broker, token("shop"), topic="private/7"), 403)
    for name, status in ("shop", 403), ("reader", 403), ("admin", 400):
        assert broker.ask("/api/request?topic=cmd/7&response_topic=private/7", "POST", token(name))[0] == status
    assert broker.ask("/api/request?topic=cmd/7&response_topic=private/7", "GET", token("reader"))[0] == 400
    charger.expect_quiet()
    charger.unsubscribed("#")
    charger.subscribed("cmd/7")
    waiting = begin(broker, token("shop"))
    reply(charger, take(charger))
    finish(waiting)


@test
@config(hooked=True)
def a_plugin_cannot_move_a_request_out_of_the_topics_of_the_token(broker):
    charger = device(broker, filter="+/8")
    assert "may not publish" in finish(begin(broker, token("shop"), payload="a=topic:private/8"), 400)["error"]
    waiting = begin(broker, token("shop"), payload="a=topic:reply/8", response_topic="reply/8")
    reply(charger, take(charger), b"real")
    assert finish(waiting)["payload"] == "real"


@test
def a_reload_keeps_waiting_requests_but_a_revoked_token_gets_no_reply(broker):
    charger = device(broker)
    (kept, request_1), (revoked, request_2) = [(begin(broker, one), take(charger)) for one in (TOKEN, token("shop"))]
    del broker.options["tokens"][1]
    broker.reload()
    reply(charger, request_1)
    reply(charger, request_2)
    finish(kept)
    try:
        raise AssertionError(revoked.getresponse().read())
    except http.client.RemoteDisconnected:
        pass


# -- waiting

@test
@config(workers=1)
def a_stop_answers_the_waiting_requests(broker):
    charger, operator = device(broker), Operator(broker)
    waiting = begin(broker)
    operator.send("request", **TOPICS, timeout_s=300)
    take(charger)
    take(charger)
    broker.stop()
    assert finish(waiting, 503)["outcome"] == "unknown"
    assert "is stopping" in operator.rest()[-1]["error"]


@test
def a_caller_that_disconnects_ends_its_subscription(broker):
    charger, operator = device(broker), Operator(broker)
    waiting = begin(broker)
    operator.send("request", **TOPICS, timeout_s=300)
    take(charger)
    take(charger)
    assert ask(broker, "publish", topic="reply/7", correlation_data="x")[0]["has_subscribers"]
    waiting.close()
    operator.close()
    wait_until(lambda: not ask(broker, "publish", topic="reply/7", correlation_data="x")[0]["has_subscribers"])


@test
@within(180)
def a_thousand_requests_wait_without_delaying_others(broker):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    charger, address = device(broker), broker.address()
    calls = [(begin(broker, connection=http.client.HTTPConnection(*address, timeout=60), payload="c%d" % i),
              take(charger)) for i in range(1000)]
    broker.await_idle()
    before_ns = cpu_time_ns(broker.process.pid)
    time.sleep(2)
    figure("CPU time of 1000 waiting requests: %.2f ms/s" % ((cpu_time_ns(broker.process.pid) - before_ns) / 2e6))
    for path in "/health/ready", "/metrics", "/api/v1/status":
        assert fetch(broker, path)[0] == 200
    assert call(broker, "publish", {"topic": "other"})[0] == 200
    assert "1000 requests wait" in finish(begin(broker), 503)["error"]
    assert ask(broker, "request", **TOPICS)[0]["code"] == "unavailable"
    for _, request in calls:
        reply(charger, request)
    assert [finish(waiting)["payload"] for waiting, _ in calls] == ["C%d" % i for i in range(1000)]
    waiting = begin(broker)
    reply(charger, take(charger))
    finish(waiting)


@test
@within(120)
def a_connection_serves_many_requests(broker):
    """It also compares a request with the same exchange between two clients, and with a trivial HTTP request."""
    charger, backend, web = device(broker), broker.client("backend"), connect(broker)
    backend.subscribed("answer/7")

    def over_mqtt():
        backend.send_at_once(p.publish(5, "cmd/7", b"a", 1, 1,
                                       properties={"response_topic": "answer/7", "correlation_data": b"x" * 36}))
        reply(charger, take(charger))
        assert {backend.receive().type for _ in range(2)} == {p.PUBACK, p.PUBLISH}

    def over_http():
        web.request("GET", "/whoami", headers={"Authorization": "Bearer " + TOKEN})
        assert json.load(web.getresponse())["name"] == "all"

    def as_request():
        begin(broker, connection=web, payload="a")
        reply(charger, take(charger))
        assert finish(web)["payload"] == "A"

    times = {step: [] for step in (over_mqtt, over_http, as_request)}
    for _ in range(300):
        for step, taken in times.items():
            began = time.perf_counter()
            step()
            taken.append(time.perf_counter() - began)
    for step, taken in times.items():
        figure("%s: median %.0f us" % (step.__name__, statistics.median(taken) * 1e6))


run(given=for_test)
