#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""service_outage_log.py - the log and "auth status" tell the error, the effect and the end of an outage"""
import socket
import subprocess

from lib import packet as p
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.habits import DOWN, answer_topic, publish, started
from lib.tap import reason_codes, run, test, within
from lib.users import login
from lib.wait import wait_until

END = "auth: the HTTP service at 127.0.0.1 works again"


def try_login(broker, name):
    client = broker.open()
    client.connect(name, username=name, password="walnut")
    return client.expect(p.CONNACK, 30).reason


@test
@within(90)
@reason_codes
def the_log_says_what_happens_to_each_packet_and_when_the_outage_ends():
    with started("vibemq", rights_cache="1s", rights_grace="5m") as broker:
        ann = login(broker, "ann")
        assert publish(ann, "known") < 0x80
        broker.decide = lambda _: DOWN
        wait_until(lambda: publish(ann, "known") < 0x80 and broker.logged("ann publishes by its last answer"), 30)
        assert broker.logged("auth: the HTTP service at 127.0.0.1 does not say whether a client may publish: .* 503")
        assert not broker.logged("auth: .*(refused|not allowed)") and not broker.logged(END)
        assert publish(ann, "new") >= 0x80 and broker.logged("auth: a packet of client=ann is refused")
        broker.decide = lambda _: None
        wait_until(lambda: publish(ann, "known") < 0x80 and broker.logged(END), 30)
        assert publish(ann, "new") < 0x80 and broker.log().count(END) == 1


@test
@reason_codes
def answers_for_other_topics_do_not_end_the_failure_of_one_topic():
    with started("vibemq", answer_topic("bad", DOWN)) as broker:
        ann = login(broker, "ann")
        assert publish(ann, "bad") >= 0x80 and publish(ann, "good") < 0x80
        assert broker.logged("status 503") and not broker.logged(END)


@test
@reason_codes
def any_login_ends_an_outage_and_the_status_keeps_the_error():
    with started("vibemq") as broker:
        assert "last_error" not in ask(broker, "auth-status")[0]
        broker.decide = lambda _: (503, "the password walnut is wrong")
        assert try_login(broker, "ann") == try_login(broker, "bob") == 0x88
        assert broker.logged("may connect, so the client is refused: it answered with status 503")
        broker.decide = lambda _: None
        assert try_login(broker, "eve") == 0 and broker.logged(END)
        (line,) = ask(broker, "auth-status")
        assert (line["failing"], line["last_error"]) == (False, "it answered with status 503"), line
        assert line["error_ago_s"] >= 0


@test
@reason_codes
def the_status_warns_while_the_last_request_has_failed():
    def remarks():
        with start_vibemqctl(broker, "auth", "status", stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            return process.communicate(timeout=60)[1]

    with started("vibemq") as broker:
        broker.decide = lambda _: DOWN
        assert try_login(broker, "ann") == 0x88
        assert "warning: the last request has failed: it answered with status 503" in remarks()
        assert not ask(broker, "auth-status")[0]["failing"] and ask(broker, "health")[0]["health"] == "healthy"
        broker.decide = lambda _: None
        assert try_login(broker, "ann") == 0 and remarks() == ""


@test
@reason_codes
def the_last_error_has_no_secret_of_the_url_and_is_the_last_column():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = "127.0.0.1:%d" % closed.getsockname()[1]
        for source in ({"http": {"url": "http://me:hazel@%s/login?key=hazel" % address}},
                       {"postgresql": {"url": "postgresql://me:hazel@%s/iot" % address,
                                       "login_query": "SELECT $username"}}):
            with with_control(Daemon({"plugins": [{"name": "auth", "sources": [source]}]})) as broker:
                assert try_login(broker, "ann") == 0x88
                text = vibemqctl(broker, "auth", "status")
                assert text.splitlines()[0].split() == "service host failing error ago last error".split(), text
                assert "connect" in text and "hazel" not in text and "walnut" not in text, text


run()
