#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_stream.py - the live list of messages on the page Topics, in Chromium"""
import json
import pathlib
import re

from lib import packet as p
from lib.accounts import add_operator, change
from lib.console import given, look, open_page, paste, press, press_copy
from lib.tap import run, test, within
from lib.wait import wait_until
from lib.web import log_in

HTML = "<img src=x onerror=alert(1)>\"'&amp;"


def watch(broker, wanted, token=None):
    browser = open_page(broker, "Topics", token)
    browser.fill(".heading input", wanted)
    browser.sees(".status .pill", "live")
    return browser


def restart(broker):
    broker.options["address"] = "%s:%d" % broker.address()
    broker.stop()
    broker.start()


@test
@within(240)
def a_row_names_its_client_and_opens_to_payload_properties_and_changes(broker):
    browser, publisher = watch(broker, "sensors/#"), broker.client(HTML)
    assert browser.evaluate("location.hash") == "#/topics?filter=sensors%2F%23"
    first = {"id": 12345678901234567890, "air": {"t": [1, 2], "same": 0}, "gone": True}
    second = {"id": 12345678901234567891, "air": {"t": [1, 3], "same": 0}, "<img>": "<img src=x>"}
    publisher.published("other", b"", 1)
    publisher.published("sensors/" + HTML, json.dumps(first).encode(), 1)
    publisher.published("sensors/plain", HTML.encode() + b" is 20.5 now", 1)
    publisher.published("sensors/plain", HTML.encode() + b" is 20.7 now", 1)
    publisher.published("sensors/" + HTML, json.dumps(second).encode(), 2, retain=True, properties={
        "content_type": HTML, "correlation_data": b"\0\xff", "user_property": [(HTML, "a,b=5%")]})
    time, *rest = browser.sees(".entry", "QoS 2").split("\n")
    assert re.fullmatch(r"\d\d:\d\d:\d\d\.\d{3}", time) and len(browser.texts(".entry")) == 4
    assert rest == ["sensors/" + HTML, "R", "QoS 2", HTML, json.dumps(second)], rest
    look(browser, "stream")
    browser.click(".entry")
    browser.lists(".payload", [json.dumps(second, indent=2)])
    browser.lists(".changes > *", ["id", "12345678901234567890 → 12345678901234567891", "air.t.1", "2 → 3",
                                   "<img>", '"<img src=x>"', "gone", "true"])
    browser.lists(".pairs:not(.changes) > *", ["Content Type", HTML, "Correlation Data", "00 ff", HTML, "a,b=5%"])
    look(browser, "stream-message")
    for form, text in ("Text", json.dumps(second)), ("Hex", json.dumps(second).encode().hex(" ")):
        browser.click(".chip", form)
        browser.lists(".payload", [text])
    browser.click(".entry", "is 20.7")       # "20.7" can also be in the time of a row
    browser.lists(".changes :is(del, ins)", ["20.5", "20.7"])
    look(browser, "stream-text")
    browser.click(".topic a", HTML)
    browser.sees(".client h1", HTML)
    browser.evaluate("history.back()")
    browser.sees(".status:has(.good)", "4 messages · 1 interruption")


@test
@within(240)
def rows_stand_still_under_the_pointer_and_a_frozen_broker_is_not_live(broker):
    browser, publisher = watch(broker, "#"), broker.client("plant-north-machine-073")
    publisher.published("sensors/plant-north/line-2/machine-073/air", b"meant", 1)
    browser.sees(".entry", "meant")
    look(browser, "stream-long-names")
    browser.evaluate("performance.now = () => 1, 0")        # so the hold lasts, however slow this machine is
    x, y = browser.evaluate("(({x, y}) => [x + 20, y + 20])(document.querySelector('.entry').getBoundingClientRect())")
    browser.call("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=y)
    publisher.published("other", b"later", 1)
    browser.sees(".status", "2 messages")
    for kind in "mousePressed", "mouseReleased":
        browser.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
    browser.lists(".payload", ["meant"])
    browser.evaluate("performance.now = () => 10000, 0")
    browser.lists(".entry .value", ["later", "meant"])
    broker.freeze()
    try:
        browser.sees(".status .pill", "reconnecting")
    finally:
        broker.thaw()
    browser.sees(".status .pill", "live")


@test
@within(240)
def rows_stand_still_for_the_keyboard_and_escape_closes_a_message(broker):
    browser, publisher = watch(broker, "#"), broker.client("p")
    publisher.published("t", b"meant", 1)
    browser.sees(".entry", "meant")
    browser.act(".stream a", "Retained", "e.focus()")
    press(browser, "Tab")
    browser.evaluate("performance.now = () => 1e9, 0")      # no time ends this hold
    publisher.published("t", b"later", 1)
    assert "paused" in browser.sees(".status", "2 messages")
    press(browser, "Enter")
    browser.lists(".topic:focus .payload", ["meant"])
    publisher.published("t", b"last", 1)
    browser.sees(".status", "3 messages")
    look(browser, "stream-keyboard")
    press(browser, "Escape")
    browser.lists(".topic", [])
    assert browser.texts(".entry:focus .value") == ["meant"]
    browser.act(".stream input", "", "e.focus()")
    browser.lists(".entry .value", ["last", "later", "meant"])


@test
@within(240)
def the_tree_and_the_last_messages_have_the_panel_of_the_stream(broker):
    publisher = broker.client("p")
    publisher.published("t", b"kept", 1, retain=True)
    browser = open_page(broker, "Topics")
    browser.click(".pick", "kept")
    browser.click(".chip", "Hex")
    browser.lists(".payload", [b"kept".hex(" ")])
    for payload in b'{"a":1}', b'{"a":2}', b"\0\xff":
        publisher.published("t", payload, 1)
    browser.lists(".payload", ["00 ff", b"kept".hex(" ")])
    browser.click(".chip", "Text")
    browser.sees(".payload", "kept")
    look(browser, "topic-and-retained")
    browser.click(".topic button", "Clear retained")
    browser.sees("dialog")
    press(browser, "Escape")
    browser.lists("dialog", [])
    browser.act(".recent button", '{"a":2}', "e.focus()")
    press(browser, "Enter")
    browser.lists(".payload", ['{\n  "a": 2\n}'])
    browser.lists(".changes > *", ["a", "1 → 2"])
    look(browser, "topic-last-message")
    press(browser, "Escape")
    browser.sees(".recent :focus", '{"a":2}')
    press_copy(browser, ".topic button", "Copy topic")
    browser.sees(".toast", "Copied")
    press(browser, "Escape")
    browser.lists(".topic", [])
    assert paste(browser, ".heading input") == "t"


@test
@within(240)
def the_stream_of_a_filter_links_to_its_retained_messages(broker):
    publisher, topics = broker.client("p"), ["a/%d/x" % i for i in range(60)] + ["a/%s/x" % HTML]
    for topic in topics + ["a/1/y", "b"]:
        publisher.published(topic, b"kept", 1, retain=True)
    browser = watch(broker, "a/+/x")
    browser.click(".stream a", "Retained")
    browser.sees(".pager", "1–50")
    found = browser.texts(".pick .name")
    browser.click(".pager button", "Next")
    browser.sees(".pager", "51–61")
    assert sorted(found + browser.texts(".pick .name")) == sorted(topics)
    browser.click(".pick")
    browser.lists(".payload", ["kept"])
    assert not any(browser.texts(".pick .rate"))
    look(browser, "stream-retained")
    browser.click(".note a", "Watch new messages")
    browser.sees(".status .pill", "live")
    browser.fill(".heading input", "$share/g/%s/#" % HTML)
    browser.until(lambda: "share" in browser.evaluate("location.hash"), "the new filter")
    browser.click(".stream a", "Retained")
    browser.sees(".tree", "There are none")
    browser.lists(".note code", [HTML + "/#"])
    browser.click(".heading button", "Show the tree")
    browser.lists(".pick .name", ["$SYS", "a", "b"])


@test
@within(240)
def the_list_is_paused_searched_copied_and_downloaded(broker):
    browser, publisher = open_page(broker, "Overview"), broker.client("p")
    browser.evaluate("location.hash = '#/topics?filter=+/b/#'")
    browser.sees(".status .pill", "live")
    publisher.published("a/b", b"one (1)", 1)
    browser.sees(".entry", "one")
    browser.click(".stream button", "Pause")
    for payload in b"two", b"ONE (again)":
        publisher.published("a/b", payload, 1)
    assert "paused" in browser.sees(".status", "3 messages") and browser.texts(".entry .value") == ["one (1)"]
    browser.click(".stream button", "Resume")
    browser.lists(".entry .value", ["ONE (again)", "two", "one (1)"])
    browser.fill(".stream input", "one (")
    browser.lists(".entry .value", ["ONE (again)", "one (1)"])

    browser.call("Page.setDownloadBehavior", behavior="allow", downloadPath=broker.dir)
    browser.click(".stream button", "Download")
    path = pathlib.Path(broker.dir, "messages.jsonl")
    wait_until(lambda: path.exists() and path.read_text().count("\n") == 2, 60, "the download")
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    assert [(line["client"], line["value"]) for line in lines] == [("p", "one (1)"), ("p", "ONE (again)")]

    browser.click(".entry")
    press_copy(browser, ".topic button", "Copy payload")
    browser.sees(".toast", "Copied")
    assert paste(browser, ".stream input") == "ONE (again)"
    browser.lists(".entry .value", ["ONE (again)"])
    browser.click(".stream button", "Clear")
    browser.lists(".entry", [])


@test
@within(240)
def a_message_is_published_again_byte_for_byte(broker):
    publisher, reader = broker.client("p"), broker.client("reader")
    properties = {"content_type": "x", "user_property": [("a", "b,c")]}
    reader.subscribed("t", qos=1)
    browser = open_page(broker, "Topics")
    for payload in b"\n" + HTML.encode(), b"\0\xff\xfb", "ä\r\n".encode():
        browser.click("nav a", "Topics")
        browser.click(".heading button", "Watch all")
        browser.sees(".status .pill", "live")
        browser.click(".stream button", "Clear")
        publisher.published("t", payload, 1, properties=properties)
        reader.taken("t", payload)
        browser.click(".entry")
        browser.click(".topic button", "Publish")
        browser.submit("form")
        assert reader.taken("t", payload, qos=1).properties == properties
        assert browser.evaluate("location.hash") == "#/publish?topic=t"
    look(browser, "publish-again")


@test
@within(240)
def the_list_is_bounded_and_says_what_it_has_left_out_or_cut(broker):
    browser, publisher = watch(broker, "#"), broker.client("p")
    publisher.published("large", b"x" * 70000, 1)
    browser.click(".entry", "cut")
    assert "Publish" not in browser.sees(".topic", "only the beginning")

    def flood():
        publisher.send(p.publish(5, "t", b"x") * 5000)
        publisher.published("t", b"x", 1)
        return browser.texts(".status", "the last 5,000 are kept")

    browser.until(flood, "a full list")
    assert "1 cut" in browser.sees(".status", "more left out") and len(browser.texts(".entry")) == 100
    browser.click(".pager button", "Older")
    browser.sees(".pager", "From 101 of 5,000")
    browser.sees(".status .pill", "paused")
    look(browser, "stream-full")


@test
@within(240)
def a_wrong_filter_is_named_and_a_restart_only_interrupts_the_list(broker):
    browser = watch(broker, "#")
    restart(broker)
    browser.sees(".status:has(.good)", "1 interruption")
    broker.client("p").published("t", b"back", 1, retain=True)
    browser.sees(".entry", "back")
    browser.fill(".heading input", HTML + "#")
    assert HTML in browser.sees(".note", "is not a topic filter")
    browser.click(".heading button", "Show the tree")
    browser.click(".pick", "back")
    browser.click(".topic a", "Watch messages")
    browser.sees(".status .pill", "live")
    assert browser.evaluate("location.hash") == "#/topics?filter=t"


@test
@within(240)
def the_list_needs_the_right_payloads_and_goes_with_it_or_with_the_login(broker):
    broker.settings["plugins"].append({"name": "auth", "allow_anonymous": True})
    restart(broker)
    add_operator(broker, "eve")
    browser = open_page(broker, "Topics", log_in(broker, "eve"))
    browser.fill(".heading input", "#")
    browser.sees(".note", "needs the right “payloads”")
    assert not any("trace" in path for path in browser.evaluate("asked"))
    look(browser, "stream-forbidden")

    def narrow_token():
        broker.options["tokens"][0]["rights"] = ["read"]
        broker.reload()

    change(broker, "user-console", user="eve", rights="payloads")
    for token, revoke, text in ((broker.token, narrow_token, "needs the right"), (
            log_in(broker, "eve"), lambda: change(broker, "user-console", user="eve", rights=""), "login has ended")):
        browser.leave()
        watch(broker, "#", token)
        broker.client("p").published("t", b"secret", 1)
        browser.click(".entry", "secret")
        revoke()
        assert "secret" not in browser.sees("main", text)


run(given)
