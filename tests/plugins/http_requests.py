#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""http_requests.py - the plugin http: metrics, health checks, and commands over HTTP"""
import json
import os
import re
import select
import shutil
import socket
import subprocess

from lib.tap import config, run, skip, test
from lib.wait import wait_until
from lib.web import TOKEN, Broker


def given(one):
    return Broker(**one.config)


# ---- metrics and health ----

@test
def metrics_have_every_counter_and_the_connections_of_each_listener(broker):
    broker.client("a")
    status, text = broker.ask("/metrics")
    values = dict(re.findall(r"^(\w+(?:\{.*\})?) (-?\d+)$", text, re.M))
    assert status == 200 and values["vibemq_connects_total"] == "1" and values["vibemq_ready"] == "1", text
    assert values['vibemq_listener_connections{listener="127.0.0.1:0"}'] == "1", text
    for line in broker.lines("counters"):
        kind = "counter" if line["counter"].endswith("_total") else "gauge"
        assert "\n# TYPE %s %s\n%s " % (line["counter"], kind, line["counter"]) in text, line
    if not shutil.which("promtool"):
        skip("promtool is not installed")
    checked = subprocess.run(["promtool", "check", "metrics"], input=text, text=True, capture_output=True, check=False)
    assert checked.returncode == 0 and not checked.stderr, checked


@test
def metrics_have_the_cpu_time_of_the_first_thread(broker):
    def ask_kernel():
        with open("/proc/{0}/task/{0}/stat".format(broker.process.pid), encoding="utf-8") as file:
            return sum(map(int, file.read().rpartition(")")[2].split()[11:13]))

    def ask_broker():
        seconds = re.search(r"^vibemq_control_cpu_seconds_total (\S+)$", broker.ask("/metrics")[1], re.M)[1]
        return float(seconds) * os.sysconf("SC_CLK_TCK")

    # The kernel rounds user and system time down to whole ticks.
    assert ask_kernel() <= ask_broker() < ask_broker() <= ask_kernel() + 3


def read_histogram(broker, name):
    """Returns how many times there were, as each of the three kinds of lines says, and their sum in seconds."""
    text = broker.ask("/metrics")[1]
    buckets = [int(n) for n in re.findall(r'^%s_bucket{le="[0-9.]+"} (\d+)$' % name, text, re.M)]
    assert len(buckets) > 10 and buckets == sorted(buckets), text
    (endless, total, count), = re.findall(r'^%s_bucket{le="\+Inf"} (\d+)\n%s_sum ([0-9.]+)\n%s_count (\d+)$' % (
        name, name, name), text, re.M)
    assert buckets[-1] <= int(endless) == int(count), text
    return int(count), float(total)


@test
def histograms_have_the_times_of_deliveries_and_of_the_disk(broker):
    broker.stop()
    broker.settings["plugins"].append({"name": "persist", "path": os.path.join(broker.dir, "journal")})
    broker.start()
    away = broker.client("away", clean=False, properties={"session_expiry_interval": 3600})
    away.subscribed("a", qos=1)
    away.disconnect()
    here, publisher = broker.client("here"), broker.client("publisher")
    here.subscribed("a")
    for _ in range(500):                # the broker times a few of them
        publisher.published("a", b"", 1)
        here.expect_publish("a")
    here.pinged()                       # then the last time is in the histogram, too
    count, total = read_histogram(broker, "vibemq_delivery_seconds")
    assert 0 < count < 100 and total > 0, (count, total)
    assert read_histogram(broker, "vibemq_journal_commit_seconds")[0] > 100
    away = broker.client("away", clean=False, session_present=1)
    for _ in range(500):                # it is nobody's delay that the client was away
        away.taken("a")
    assert read_histogram(broker, "vibemq_delivery_seconds")[0] == count


@test
def alerts_and_charts_use_metrics_that_exist(broker):
    broker.stop()
    secret = os.path.join(broker.dir, "secret")
    with open(secret, "w", encoding="ascii", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
        file.write("the only key of this test: 12345678\n")
    broker.settings["plugins"] += [
        {"name": "cluster", "node_id": "a", "gossip_addr": "127.0.0.1:0", "peer_addr": "127.0.0.1:0",
         "secret_file": secret},
        {"name": "persist", "path": os.path.join(broker.dir, "journal")},
        {"name": "receipts", "topics": ["commands/#"]}]
    broker.start()
    wait_until(lambda: broker.logged("broker: ready"), 30, broker.log)      # before that it may have no journal
    there = set(re.findall(r"^# TYPE (\w+) ", broker.ask("/metrics")[1], re.M))
    with open(os.path.join(os.environ["VMQ_TOP_SRCDIR"], "man/vibemq-counters.7"), encoding="utf-8") as file:
        there.update(re.findall(r"^\.It Li (vibemq_(?:bridge|export)_\w+)", file.read(), re.M))
    for name in ("prometheus/vibemq.yaml", "grafana/vibemq.json"):
        with open(os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib", name), encoding="utf-8") as file:
            used = {name.removesuffix("_bucket") for name in re.findall(r"\bvibemq_\w+", file.read())}
        assert len(used) > 5 and used <= there, used - there


@test
@config(limits={"max_connections": 1})
def a_broker_that_is_full_is_alive_and_ready(broker):
    broker.client("a")
    assert broker.ask("/health/live") == (200, "alive\n")
    assert broker.ask("/health/ready") == (200, "ready\n")


@test
@config(has_token=True)
def the_default_health_check_of_haproxy_follows_the_readiness(broker):
    def check(path):
        return int(broker.talk(b"OPTIONS %s HTTP/1.0\r\n\r\n" % path).split()[1])

    paths = (b"/", b"/health/ready", b"/health/live", b"/metrics", b"/api/drain", b"/console/main.js")
    assert list(map(check, paths)) == [200, 200, 200, 405, 405, 405]
    broker.lines("drain", "POST", TOKEN)
    assert list(map(check, paths)) == [503, 503, 200, 405, 405, 405]
    assert broker.ask("/")[0] == 200
    assert b"\r\nAllow: GET, HEAD, OPTIONS\r\n" in broker.talk(b"PUT /health/ready HTTP/1.0\r\n\r\n")


@test
@config(has_token=True)
def the_health_checks_of_vibemq_need_no_token(broker):
    def check():
        statuses = [broker.ask(path, Host="broker.example.org")[0] for path in paths]
        assert [broker.ask(path, "OPTIONS")[0] for path in paths] == statuses
        return statuses

    paths = ("/health", "/healthz", "/ready", "/readyz", "/ready?draining=404", "/health/other")
    assert check() == [200, 200, 200, 200, 200, 404]
    broker.lines("drain", "POST", TOKEN)
    assert check() == [200, 200, 503, 503, 404, 404]
    paths = ("/health?t=1", "/ready?t=%", "/ready?t=1&draining=404", "/ready?draining=404&t", "/ready?xdraining=404")
    assert check() == [200, 503, 404, 404, 503]


@test
def long_names_are_cut_in_metrics_and_stay_distinct(broker):
    names = [text * 9000 + end for text in ("x", "厨", '"') for end in "ab"] + ["short"]
    client = broker.client("c")
    for name in names:
        client.subscribed("$share/pool/" + name)
    text = broker.ask("/metrics")[1]
    assert max(map(len, text.splitlines())) < 600
    for series in "members", "member_sent_total":
        groups = re.findall(r'^vibemq_group_%s\{group="((?:[^"\\]|\\.)*)"[,}]' % series, text, re.M)
        assert len(set(groups)) == len(groups) == len(names) and "$share/pool/short" in groups, groups


# ---- commands ----

@test
def commands_are_answered_with_their_lines(broker):
    for name in ("a b", "a+b&c", "ä"):
        broker.client(name).subscribed("x/+/#")
    assert {line["client"] for line in broker.lines("clients")} == {"a b", "a+b&c", "ä"}
    for name in ("a b", "a+b&c", "ä"):
        assert [line["client"] for line in broker.lines("clients", client=name)] == [name]
    assert len(broker.lines("subscriptions", filter="x/+/#", limit=2)) == 2
    assert "no command x" in broker.lines("x")[0]["error"]
    assert "no argument y" in broker.lines("clients", y=1)[0]["error"]
    for wrong in ("clients?client=a&client=b", "clients?client=%ff", "clients?client=%zz", "clients?command=kick"):
        assert broker.ask("/api/" + wrong)[0] == 400, wrong


@test
def a_long_answer_waits_until_it_is_read(broker):
    wanted = set()
    for i in range(50):
        names = ["%d/%d/%s" % (i, k, "x" * 1000) for k in range(100)]
        broker.client("c%d" % i).subscribed(*names)
        wanted.update(names)
    before, connections = broker.peak_kib(), []
    for _ in range(8):      # 43 MB of answers
        connections.append(broker.connect())
        connections[-1].request("GET", "/api/subscriptions")
    answers = [connection.getresponse() for connection in connections]
    assert broker.ask("/health/live")[0] == 200
    for connection, answer in zip(connections, answers):
        lines = [json.loads(line) for line in answer.read().splitlines()]
        assert {line.get("filter") for line in lines} == wanted | {None}
        connection.close()
    assert broker.peak_kib() - before < 30000, broker.peak_kib() - before


# ---- HTTP ----

@test
def a_connection_takes_several_requests_in_order(broker):
    requests = [b"GET /health/live HTTP/1.1\r\n\r\n", b"HEAD /metrics HTTP/1.1\r\n\r\n", b"GET /api/status HTTP/1.1\r\n\r\n",
                b"HEAD /api/status HTTP/1.1\r\n\r\n", b"GET /x HTTP/1.1\r\nConnection: close\r\n\r\n"]
    answers = broker.talk(b"".join(requests)).split(b"HTTP/1.1 ")
    assert [answer[:3] for answer in answers] == [b"", b"200", b"200", b"200", b"200", b"404"], answers
    assert answers[1].endswith(b"\r\n\r\nalive\n") and answers[2].endswith(b"\r\n\r\n")
    assert answers[3].endswith(b"\r\n0\r\n\r\n") and answers[4].endswith(b"\r\n\r\n") and b"{" not in answers[4]


@test
def proxies_may_use_http_1_0(broker):
    answer = broker.talk(b"GET /api/status HTTP/1.0\r\n\r\n")
    head, _, body = answer.partition(b"\r\n\r\n")
    assert b"chunked" not in head and json.loads(body.splitlines()[0])["state"] == "ready", answer


@test
def wrong_requests_are_refused(broker):
    for request, status in ((b"\x16\x03\x01\x02", b"400"), (b"GET / HTTP/2\r\n\r\n", b"400"),
                            (b"GET / HTTP/1.1\r\nX: " + b"x" * 9000, b"400"),
                            (b"POST /api/kick HTTP/1.1\r\nContent-Length: 8\r\n\r\nclient=a", b"415"),
                            (b"PUT / HTTP/1.1\r\nConnection: close\r\n\r\n", b"405"),
                            (b"POST /metrics HTTP/1.1\r\nConnection: close\r\n\r\n", b"405")):
        assert broker.talk(request).startswith(b"HTTP/1.1 " + status), request
    trace = b"GET /api/trace?topic=%23 HTTP/1.1\r\n\r\n"
    assert broker.talk(trace + b"GET / HTTP/1.1\r\n\r\n" * 1000) == b""


@test
def many_connections_do_not_prevent_health_checks(broker):
    before = broker.descriptors()
    others = [socket.create_connection(broker.address()) for _ in range(300)]
    assert broker.ask("/health/live")[0] == 200
    assert broker.descriptors() - before <= 101 and broker.logged("closed, because there are more than 100 connections")
    assert select.select(others, [], [])[0][0].recv(100).startswith(b"HTTP/1.1 503 ")
    for other in others:
        other.close()
    wait_until(lambda: broker.descriptors() <= before)


@test
@config(has_token=True)
def each_request_of_a_burst_gets_a_status_that_tells_whether_it_was_run(broker):
    reader = broker.client("reader")
    reader.subscribed("a")
    connections = [broker.connect() for _ in range(400)]
    broker.freeze()
    for connection in connections:
        connection.request("POST", "/api/v1/publish", '{"topic": "a", "qos": 1}',
                           {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/json"})
    broker.thaw()
    statuses = [connection.getresponse().status for connection in connections]
    assert set(statuses) <= {200, 503} and statuses.count(200) >= 100, statuses
    for _ in range(statuses.count(200)):
        reader.expect_publish("a")
    reader.expect_quiet()


@test
def while_all_places_wait_for_answers_commands_are_refused_and_health_is_told(broker):
    traces = [broker.connect() for _ in range(100)]
    for trace in traces:
        trace.request("GET", "/api/trace?topic=a")
    assert [broker.ask(path)[0] for path in ("/health/live", "/api/status", "/api/v1/find")] == [200, 503, 503]
    assert "\nvibemq_http_closed_full_total 0\n" in broker.ask("/metrics")[1]
    traces[0].close()
    wait_until(lambda: broker.ask("/api/status")[0] == 200)


@test
def whoever_leaves_in_the_middle_of_an_answer_leaves_nothing_behind(broker):
    client = broker.client("many")
    client.subscribed(*["%05d/%s" % (i, "x" * 500) for i in range(1500)])
    before = broker.descriptors()
    for _ in range(20):
        connection = broker.connect()
        connection.request("GET", "/api/subscriptions")
        connection.getresponse().read(10)
        connection.close()
    wait_until(lambda: broker.descriptors() <= before)


run(given)
