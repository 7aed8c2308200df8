#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""bridge_outages.py - a bridge to a vibemq whose HTTP service fails"""
import contextlib

from lib import packet as p
from lib.bridges import Site
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.tap import config, run, test, within
from lib.users import login
from lib.wait import wait_until


@contextlib.contextmanager
def started(one):
    """Yields the site, the service of the other broker, and a client that reads everything there."""
    with contextlib.closing(Deciding()) as service:
        service.logins["admin"] = {"is_superuser": True}
        auth = {"name": "auth", "sources": [service.source()]}
        with with_control(Daemon({**one.config, "plugins": [auth]})) as centre:
            service.broker = centre
            reader = login(centre, "admin")
            reader.subscribed("t/#")
            with Site(centre.client_address()[1], {"out": "t/#"},
                      username="site", password="secret") as site:
                site.await_bridge()
                yield site, service, reader


def questions(service, topic):
    return [question for question in list(service.questions) if question["topic"] == topic]


def keeps_messages(site, service, reader):
    meter = site.client("meter")
    service.is_down = True
    messages = [("t/a", b"1", 1, False), ("t/b", b"2", 2, False), ("t/c", b"3", 1, True)]
    for topic, payload, qos, retain in messages:
        meter.published(topic, payload, qos, retain=retain)
    wait_until(lambda: len(questions(service, "t/a")) >= 8, 90)     # more than a bad topic needs
    service.is_down = False
    for topic, payload, _, _ in messages:
        reader.expect_publish(topic, payload, timeout=60)
    reader.subscribed("t/c")
    reader.taken("t/c", b"3", retain=True)
    assert site.bridge()["dropped"] == site.bridge()["dead_letters"] == 0


def passes_a_bad_topic(site, service, reader):
    meter = site.client("meter")
    for topic in "t/bad", "t/good":
        meter.published(topic, b"x", 1)
    reader.expect(p.PUBLISH, timeout=90, topic="t/good", payload=b"x")
    site.await_bridge(dead_letters=1, backlog=0)


@test
@within(200)
@config(limits={"hide_outages": False})
def messages_that_were_refused_in_an_outage_are_kept(given):
    keeps_messages(*given)


@test
@within(200)
def messages_that_have_waited_in_an_outage_are_kept(given):
    keeps_messages(*given)


@test
@within(200)
@config(limits={"hide_outages": False})
def a_topic_that_makes_the_service_fail_does_not_block_the_queue(given):
    passes_a_bad_topic(*given)


@test
@within(200)
def such_a_topic_does_not_block_it_where_messages_wait(given):
    passes_a_bad_topic(*given)


def deny_probe(service):
    answer = service.answer
    service.answer = lambda question: (403, {}) if question.get("topic") == "vibemq/probe" else answer(question)


def passes_first_bad_topics(site, service, reader):
    deny_probe(service)
    meter = site.client("meter")
    meter.published("t/bad", b"", 1)
    wait_until(lambda: len(questions(service, "t/bad")) > 1, 30)
    for i, topic in enumerate(("t/bad", "t/bad/too", "t/good", "t/good")):
        meter.published(topic, b"%d" % i, 1)
    for payload in b"2", b"3":
        reader.expect_publish("t/good", payload, timeout=90)
    wait_until(lambda: site.bridge()["dead_letters"] == 3, 150)
    site.await_bridge(backlog=0)
    reader.expect_quiet()


@test
@within(300)
@config(limits={"hide_outages": False})
def bad_topics_do_not_block_it_before_the_service_has_allowed_anything(given):
    passes_first_bad_topics(*given)


@test
@within(300)
def nor_do_they_where_messages_wait(given):
    passes_first_bad_topics(*given)


@test
@within(200)
def where_messages_wait_the_verdict_names_the_bridge_and_its_topic(given):
    site, service, reader = given
    deny_probe(service)
    site.client("meter").published("t/bad", b"x", 1)
    reason = wait_until(lambda: ask(service.broker, "health")[0].get("reason"), 90)[0]
    assert "topic t/bad" in reason and "client %s " % questions(service, "t/bad")[0]["client_id"] in reason, reason
    service.answer = lambda _: (200, {})
    reader.expect_publish("t/bad", b"x", timeout=60)
    assert ask(service.broker, "health")[0]["health"] == "healthy"


run(given=started)
