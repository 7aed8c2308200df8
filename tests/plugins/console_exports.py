#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_exports.py - the console explains exports, and tries a query on sample messages"""
import contextlib
import json
import pathlib
import re

from lib import cluster
from lib.browser import PHONE
from lib.console import get_browser, given, look, open_page, paste, press_copy
from lib.control import ask, vibemqctl
from lib.exports import Hook, flood, write_file
from lib.pair import Secured
from lib.tap import run, test, within
from lib.wait import wait_until

HTML = "<img src=x onerror=alert(1)>"
TOKEN = "a token that is long enough for the console"
HOT = "SELECT upper(level(topic, 2)) AS room FROM message WHERE data->>'deg' > 30"
ORIGIN = "SELECT topic, clientid, username, qos, retain, properties->>'k' AS k, hex(payload) AS bytes FROM message"


def await_queues(node, n=1):
    wait_until(lambda: sum(line.get("queueing") is True for line in ask(node, "exports")) == n, 60, "the queues")


@contextlib.contextmanager
def exporting(broker, **options):
    with Hook() as hook:
        broker.stop()
        broker.settings["plugins"].append({"name": "export", "to": [
            {"name": "out", "topics": ["cold/#", "a,b"], "exclude": ["cold/test/#"],
             "webhook": hook.url + "/secret?token=secret", **options}]})
        await_queues(broker.start())
        yield hook
        broker.stop()


def open_export(broker, token=None):
    browser = open_page(broker, "Rules and exports", token)
    browser.click("article a", "Try a query")
    return browser


def await_outputs(browser, wanted):
    def outputs():
        return [json.loads(text) for text in browser.texts(".output pre")]
    browser.until(lambda: outputs() == wanted, wanted)


@test
@within(240)
def the_pages_topics_why_and_clients_know_exports(broker):
    with exporting(broker, select=HOT) as hook:
        broker.client("d7")
        browser = open_page(broker, "Rules and exports")
        card = browser.sees("article", hook.url.removesuffix("/in"))
        assert browser.texts("article code") == ["cold/#", "a,b", "cold/test/#"] and "secret" not in card, card
        look(browser, "exports-settings")
        for topic, clients, export in [("cold/d7", "Only exports", "its query may skip it"),
                                       ("cold/test", "No subscription", "excluded"), ("a", "No subscription", None)]:
            browser.evaluate("location.hash = '#/topics?topic=%s'" % topic)
            browser.lists(".topic h2", [topic])
            browser.sees(".subscribers", clients)
            assert browser.texts(".exported small") == ([export] if export else [])
            look(browser, "topic-" + topic.replace("/", "-"))
        browser.click("nav a", "Clients")
        browser.lists(".exported td", ["out"])
        assert browser.texts("td a") == ["d7", "out"] and browser.texts(".heading p") == ["1 client"]
        look(browser, "clients-and-exports")
        browser.click("nav a", "Delivery check")
        browser.submit("form", topic="cold/test/d7")
        assert "excludes cold/test/#" in browser.sees(".result", "The export would not get it")
        browser.submit("form", topic="cold/d7", to="$export/out")
        browser.sees(".result", "It depends")
        look(browser, "why-export")
        browser.click(".result a", "try the query")
        browser.lists("h1", ["out"])


@test
@within(240)
def totals_and_the_rate_follow_an_export_to_another_node(_):
    with Hook() as hook:
        site = Secured(secured=True)
        for node in site.nodes:
            http = {"name": "http", "address": "127.0.0.1:0", "tokens": [
                {"name": "anna", "file": write_file(node.dir, "token", TOKEN), "rights": ["change", "payloads"]}]}
            node.settings["plugins"] += [http, {"name": "export", "to": [
                {"name": "out", "topics": ["t"], "webhook": hook.url, "select": "SELECT node FROM message"}]}]
        with site:
            cluster.await_whole(site.nodes)

            def find_runner(nodes):
                return wait_until(lambda: next((node for node in nodes if node.answer("exports")[0].get("queueing")),
                                               None), 60)[0]
            first = find_runner(site.nodes)
            others = [node for node in site.nodes if node is not first]
            browser, publisher = open_export(others[0], TOKEN), others[0].client()
            browser.sees(".since", "on " + first.name)
            browser.sees(".facts", "0/s")
            browser.submit("form", source="text", topic="t")
            await_outputs(browser, [{"node": first.name}])
            first.kill()
            second = find_runner(others)
            browser.until(lambda: first.name not in browser.sees(".since", "on " + second.name), "the new totals")
            browser.until(lambda: flood(publisher, "t", [b"1"]) or
                          re.search(r"Rate\s*[1-9]", browser.sees(".facts")), "a rate")
            browser.submit("form")
            await_outputs(browser, [{"node": second.name}])
            get_browser().leave()


@test
@within(240)
def a_query_is_tried_on_pasted_text_and_on_live_traffic_and_nothing_is_sent(broker):
    with exporting(broker, select=HOT) as hook:
        browser = open_export(broker)
        browser.submit("form", source="text", topic="cold/cellar", payload='{"deg":31}')
        await_outputs(browser, [{"room": "CELLAR"}])
        look(browser, "export-pasted")
        browser.submit("form", payload='{"deg":25}')
        browser.lists(".output .pill", ["skipped"])
        browser.submit("form", select="SELECT tpic FROM message")
        browser.sees(".results > .note.bad", "no such column")

        browser.submit("form", source="live cold/#",
                       select="SELECT json(payload) AS copy FROM message WHERE payload != '2'")
        publisher = broker.client(HTML)
        browser.sees(".results .note", "Waiting for messages")
        for topic, payload in [("cold/test/a", b"0"), ("cold/a", json.dumps(HTML).encode()), ("cold/b", b"2"),
                               ("cold/c", b"warm")]:
            publisher.published(topic, payload, 1)
        browser.lists(".output .pill", ["would be sent", "skipped", "failed"])
        await_outputs(browser, [{"copy": HTML}])
        browser.resize(PHONE)
        browser.evaluate("document.querySelector('.results').scrollIntoView()")
        look(browser, "export-live")
        browser.submit("form", select="SELECT topic FROM message")
        await_outputs(browser, [{"topic": "cold/" + level} for level in "abc"])
        flood(publisher, "cold/more", [b"2"] * 20)
        browser.sees(".results", "10 samples")
        browser.click("form button", "New samples")
        browser.sees(".results .note", "0 of up to 10")
        assert not hook.requests and ask(broker, "export-queries")[0]["select"] == HOT


IS_IN_VIEW = """((box) => box.top >= 0 && box.bottom <= innerHeight)(
    document.querySelector('.results :is(.pill, .note.bad)').getBoundingClientRect())"""


@test
@within(240)
def the_result_of_a_trial_comes_into_view_and_is_sent_only_if_nothing_prevents_it(broker):
    with exporting(broker, select=HOT) as hook:
        browser = open_export(broker)
        for topic, payload, outcome in (("cold/a", '{"deg":31}', "would be sent"), ("cold/a", '{"Deg":31}', "skipped"),
                                        ("cold/test/a", '{"deg":31}', "not for this topic")):
            browser.evaluate("scrollTo(0, 0)")
            browser.submit("form", source="text", topic=topic, payload=payload)
            browser.lists(".output .pill", [outcome])
            assert browser.evaluate(IS_IN_VIEW)
            assert bool(browser.texts(".output .note", "the message has data->'$.Deg'")) == (outcome == "skipped")
            look(browser, "try-" + outcome.replace(" ", "-"))
        hook.always(503)
        broker.client("d7").published("cold/a", b'{"deg":31}', 1)
        browser.sees("article .pill", "retrying")
        browser.submit("form", topic="cold/a")
        browser.lists(".output .pill", ["would wait: the target fails"])
        browser.evaluate("scrollTo(0, 0)")
        browser.submit("form", select="SELEC")
        browser.sees(".results .note.bad", "syntax error")
        assert browser.evaluate(IS_IN_VIEW)
        hook.always(200)


@test
@within(240)
def samples_from_the_queue_and_the_dead_letters_are_the_original_messages(broker):
    original = {"topic": "cold/a", "clientid": "d7", "username": "ann", "qos": 0, "retain": 1,
                "k": "v,=%", "bytes": "FF00"}
    with exporting(broker) as hook:
        hook.always(503)
        browser = open_export(broker)
        browser.submit("form", source="letters", select=ORIGIN)
        browser.sees(".results", "no such messages")
        broker.client("d7", username="ann").published("cold/a", b"\xff\0", retain=True,
                                                      properties={"user_property": [("k", "v,=%")]})
        wait_until(lambda: hook.requests, 60)
        browser.submit("form", source="queue")
        await_outputs(browser, [original])
        hook.always(422)
        wait_until(lambda: ask(broker, "dead-letters"), 60)
        browser.submit("form", source="letters")
        await_outputs(browser, [original])


@test
@within(240)
def the_broker_reads_the_same_query_from_the_copied_yaml(broker):
    queries = [HOT, "  SELECT data->'$.a' AS a, -- b: #\n\n\t'${HOME} $$ $$$ \"\\' AS \"b\"\n  FROM message\n\n",
               "SELECT '\x01\x7f\x85\u2028\ufeff\U0001f600 ${HOME}' AS a\nFROM message"]
    with exporting(broker) as hook:
        browser = open_export(broker)
        broker.settings["plugins"].pop()
        folder = pathlib.Path(broker.dir, "conf.d")
        folder.mkdir()
        for query in queries:
            browser.fill("[name=select]", query)
            press_copy(browser, "form button", "Copy as YAML")
            browser.fill("[name=select]", "")
            text = paste(browser, "[name=select]")
            assert "secret" not in text, text
            (folder / "rule.yaml").write_text("plugins:\n- name: export\n  to:\n" + "".join(
                "  %s\n" % line for line in (text + "  webhook: " + hook.url).split("\n")), encoding="utf-8")
            broker.reload()
            assert ask(broker, "export-queries")[0]["select"].strip() == query.strip(), text
            assert [line["filter"] for line in ask(broker, "export-show")[1:]] == ["cold/#", "a,b", "cold/test/#"]
            browser.evaluate("location.hash = '#/exports'")
            browser.click("article a", "Try a query")


@test
@within(240)
def an_export_that_republishes_shows_its_filter_and_the_new_topic(broker):
    broker.stop()
    broker.settings["plugins"].append({"name": "export", "to": [
        {"name": "out", "topics": ["a/+"], "republish": "b/+"}]})
    await_queues(broker.start())
    browser = open_export(broker)
    browser.submit("form", source="text", topic="a/7", qos="2")
    browser.sees(".output dt", "vibemq-id")
    assert browser.texts(".output dd")[:3] == ["b/7", "1", "false"]
    browser.sees(".facts", "b/+")
    press_copy(browser, "form button", "Copy as YAML")
    assert '  republish: "b/+"' in paste(browser, "[name=select]").split("\n")


@test
@within(240)
def without_both_rights_a_note_replaces_the_query(broker):
    broker.stop()
    tokens = [broker.add_token("changer", "read", "change"), broker.add_token("viewer", "read", "payloads")]
    broker.start()
    with exporting(broker, select=HOT):
        for token in tokens:
            browser = open_export(broker, token)
            browser.sees(".note", "needs the rights “change” and “payloads”")
            assert not browser.texts("form") and "upper" not in browser.sees("main", "cold/#")
            look(browser, "export-without-rights")
            browser.leave()
        assert broker.ask("/api/export-queries", token=tokens[1])[0] == 403


@test
@within(240)
def a_rule_that_never_fires_is_marked_and_a_new_one_is_tried_on_any_filter(broker):
    with exporting(broker, select=HOT):
        publisher = broker.client("d7")
        flood(publisher, "cold/\u202eab", [b'{"dge":31}'] * 1000)
        browser = open_page(broker, "Rules and exports")
        browser.lists("article .pill", ["skips all"])
        browser.sees("article .note", r"data->'deg' is missing, on cold/\u202eab")
        look(browser, "exports-skips-all")
        browser.click("a.button", "Try a new rule")
        browser.click("summary")
        browser.sees(".reference", "unpack(")
        browser.submit("form", filter="other/+", select="SELEC")
        browser.sees(".results .note.bad", "syntax error")
        browser.sees(".results .note", "Waiting for messages")
        for payload in b'{"deg":4}', b"warm":
            publisher.published("other/a", payload)
        browser.sees(".results .note", "2 of up to")
        assert len(browser.texts(".results .note.bad")) == 1
        look(browser, "rule-new")
        browser.submit("form", select=HOT)
        browser.lists(".output dd", ["4 (number)", "missing"])
        browser.sees(".output .note", "not valid JSON")
        browser.evaluate("document.querySelector('.results').scrollIntoView()")
        look(browser, "rule-skips")


@test
@within(240)
def the_overview_has_the_last_backup_and_one_banner_for_a_failing_database(_):
    site = Secured(secured=True)
    database = {"url": "host=" + site.nodes[0].dir, "login_query": "SELECT $username AS password_hash"}
    for node in site.nodes:
        node.settings["plugins"] += [{"name": "http", "address": "127.0.0.1:0", "trust_proxies": True},
                                     {"name": "auth", "allow_anonymous": True, "sources": [{"postgresql": database}]}]
    with site:
        cluster.await_whole(site.nodes)
        first, *others = site.nodes
        browser = open_page(first, "Overview")
        assert "none is known" in browser.sees(".services", "only means that it works now")
        look(browser, "overview-database-quiet")
        vibemqctl(first, "backup", first.dir + "/backup")

        with contextlib.suppress(AssertionError):
            others[0].client(username="ann", password=b"secret")
        browser.sees(".services", "the last request failed")
        look(browser, "overview-database-failed-once")

        def both_fail():
            for node in others:
                with contextlib.suppress(AssertionError):
                    node.client(username="ann", password=b"secret")
            return sum(line["failing"] for line in ask(first, "auth-status")) == 2
        wait_until(both_fail, 60)
        names = ", ".join(node.name for node in others)
        assert "none is known" not in browser.sees(".services", "failing on " + names)
        browser.sees(".verdict", names + " report: the database")
        assert not browser.texts(".problems .note", "keeps failing")
        look(browser, "overview-database")
        browser.click("nav a", "Users")
        browser.sees(".users .service", "failing")
        look(browser, "users-database")
        browser.leave()


run(given)
