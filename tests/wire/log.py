# SPDX-License-Identifier: Apache-2.0
"""log.py - the lines about clients, and the format of the log"""
import json
import re
import signal

from lib import daemon, packet as p
from lib.tap import config, run, test
from lib.tiny import section
from lib.wait import wait_until

PLACE = r"client=%s at 127\.0\.0\.1:\d+"


def count(broker, pattern):
    return len(re.findall(pattern, broker.log(), re.M))


def come_and_go(broker, client_id):
    client = broker.client(client_id)
    client.send(p.disconnect(5))
    client.expect_end()


@test
def a_client_that_connects_and_disconnects_is_logged(broker):
    client = broker.client("sensor-7", version=4, username="anna")
    client.subscribed("t")
    for topic in ("t", "t", "other"):
        client.publish(topic, b"x")
    for _ in range(2):
        client.expect(p.PUBLISH)
    client.pinged()
    client.send(p.disconnect(4))
    client.expect_end()
    place = PLACE % "sensor-7"
    assert count(broker, "info  conn: connected: %s, user=anna, MQTT 3\\.1\\.1, listener 127\\.0\\.0\\.1:0, "
                         "new session$" % place) == 1, broker.log()
    assert count(broker, "info  conn: disconnected: %s: disconnected by the client; connected for \\d+ s, "
                         "3 messages received, 2 sent$" % place) == 1, broker.log()


@test
def the_log_says_why_the_broker_has_closed_a_connection(broker):
    broker.client("twice")
    broker.client("twice").pinged()
    assert count(broker, "disconnected: %s: its client connected again \\(Session taken over\\); " % (PLACE % "twice")) == 1


@test
@config(log={"connections": False})
def lines_about_clients_can_be_switched_off(broker):
    come_and_go(broker, "quiet")
    assert not broker.logged("quiet"), broker.log()
    broker.reload(log={"connections": True})
    come_and_go(broker, "loud")
    assert count(broker, PLACE % "loud") == 2, broker.log()


@test
@config(listeners=[{"address": "127.0.0.1:0", "allow_anonymous": False}], plugins=[section("on_connect", "a")])
def a_client_that_is_refused_again_and_again_does_not_fill_the_log(broker):
    for _ in range(150):
        conversation = broker.open(version=4)
        conversation.connect("stranger")
        conversation.expect_refused(0x87, 5)
        conversation.drop()
    assert 100 <= count(broker, "info  conn: closed: client=stranger ") < 120
    broker.client("friend", username="a=allow").pinged()
    assert count(broker, "connected: client=friend ") == 1, broker.log()


@test
def each_line_can_be_a_json_object(broker):
    n = len(broker.log().splitlines())
    broker.settings["log"] = {"format": "json"}
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    wait_until(lambda: broker.logged('reloaded"}'), 10, broker.log)
    broker.client('a "quoted\\ name\n').pinged()
    lines = [json.loads(line) for line in broker.log().splitlines()[n:]]
    for line in lines:
        assert list(line) == ["time", "level", "area", "message"], line
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", line["time"]), line
    name = r"client=a\x20\x22quoted\x5c\x20name\x0a at"
    assert [line["area"] for line in lines if name in line["message"]] == ["conn"], lines


run(daemon.for_test)
