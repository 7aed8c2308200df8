# SPDX-License-Identifier: Apache-2.0
"""html_browser.py - the HTML manual in Chromium, from file://

With VMQ_SCREENSHOTS=FOLDER the tests save what they see.
"""
import atexit
import contextlib
import functools
import os
import pathlib
import subprocess
import sys
import tempfile

from lib.browser import DESK, PHONE, Browser
from lib.tap import run, test, within

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"])
WORK = tempfile.TemporaryDirectory(prefix="vibemq-")
SITE = pathlib.Path(WORK.name)
KEYS = {"Tab": 9, "Enter": 13, "ArrowUp": 38, "ArrowDown": 40}


@functools.cache
def get_browser():
    browser = Browser()
    atexit.register(browser.close)
    browser.attach("")
    subprocess.run([sys.executable, TOP / "contrib/manual/build", SITE], stdout=subprocess.DEVNULL, check=True)
    return browser


@contextlib.contextmanager
def given(_):
    browser = get_browser()
    browser.resize(DESK)
    try:
        yield browser
        assert not browser.exceptions, browser.exceptions
    finally:
        browser.leave()


def arrive(browser, name):
    url = SITE.as_uri() + "/" + name
    browser.until(lambda: browser.evaluate("document.readyState === 'complete' && location.href") == url, name)


def visit(browser, name):
    browser.open(SITE.as_uri() + "/" + name)
    arrive(browser, name)


def press(browser, *keys):
    for key in keys:
        for kind in "keyDown", "keyUp":
            browser.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=KEYS[key],
                         text="\r" if (kind, key) == ("keyDown", "Enter") else "")


def search(browser, query):
    """Returns the URLs of the hits."""
    browser.fill("[name=q]", query)
    browser.sees("#summary", query)
    return browser.evaluate("[...document.querySelectorAll('#hits a')].map((a) => a.getAttribute('href'))")


@test
@within(120)
def the_keyboard_leads_from_a_guide_through_the_search_to_an_option(browser):
    visit(browser, "docs/clients.html")
    browser.sees("#site-menu [aria-current]")
    browser.sees("#site-contents a")
    press(browser, "Tab")
    assert browser.evaluate("document.activeElement.hash") == "#site-content"
    press(browser, "Tab", "Tab")
    browser.call("Input.insertText", text="hide_outages")
    press(browser, "Enter")
    arrive(browser, "search.html?q=hide_outages")
    browser.sees("#hits li", "hide_outages")
    press(browser, "ArrowDown", "ArrowDown", "ArrowUp", "Enter")
    arrive(browser, "man/vibemqd.yaml.5.html#hide_outages")
    browser.sees("dt:target", "hide_outages")
    browser.until(lambda: browser.evaluate("""document.querySelector(':target').getBoundingClientRect().top >=
        document.querySelector('header').offsetHeight && scrollY > 0"""), "the option below the header")


@test
@within(120)
def the_search_tolerates_case_plurals_prefixes_and_unknown_words(browser):
    visit(browser, "search.html")
    hits = search(browser, "retained message")
    assert hits and hits == search(browser, "Retained MESSAGES")
    browser.sees("#hits mark", "retained")
    assert any(url.startswith("docs/kubernetes.html") for url in search(browser, "kubern"))
    assert search(browser, "how do I xyzzy a backup?")[0].startswith(("docs/backups.html", "man/vibemqctl.1.html"))
    browser.sees("#summary", "No section has all of these words")
    assert search(browser, "xyzzy") == []
    browser.sees("#summary", "Nothing was found")


@test
@within(120)
def common_questions_find_their_answer_among_the_first_three_hits(browser):
    visit(browser, "search.html")
    for query, answer in (("max message size", "#a-message-is-too-large"), ("letsencrypt", "#lets-encrypt"),
                          ("client keeps disconnecting", "#a-client-keeps-disconnecting"),
                          ("duplicate client id", "#a-client-keeps-disconnecting"),
                          ("change port", "configuration.html#change-the-port"),
                          ("listen on all interfaces", "configuration.html#listen-on-all-interfaces"),
                          ("reset password", "#change-or-reset-a-password"),
                          ("LWT not sent", "#a-last-will-is-not-published"),
                          ("remove retained message", "#list-or-delete-retained-messages"),
                          ("migrate from mosquitto", "switching.html"), ("shared subscriptions", "queues.html"),
                          ("high availability", "guarantees.html"), ("mutual TLS", "users-and-tls.html"),
                          ("split brain", "running-a-cluster.html"), ("throttle", "troubleshooting.html")):
        hits = search(browser, query)[:3]
        assert any(answer in url for url in hits), (query, hits)


@test
@within(120)
def a_query_and_a_hit_are_shown_as_text(browser):
    markup = "<img src=x onerror=alert(1)>"
    with open(SITE / "search-index.js", "a", encoding="utf-8") as index:
        index.write("searchIndex.push(['index.html', {0!r}, {0!r} + '!', {0!r}, 1]);\n".format(markup))
    visit(browser, "search.html")
    search(browser, markup)
    assert browser.sees("#hits li").count(markup) == 3
    assert browser.evaluate("document.images.length") == 0


@test
@within(240)
def no_page_is_wider_than_a_phone_and_the_menu_opens_there(browser):
    browser.resize(PHONE)
    for name in [*(str(path.relative_to(SITE)) for path in SITE.rglob("*.html")), "search.html?q=vibemq_cluster"]:
        visit(browser, name)
        assert browser.evaluate("document.documentElement.scrollWidth") <= PHONE[0], name
    assert not browser.texts("#site-menu a")
    browser.click("header a", "Menu")
    browser.click("#site-menu a", "vibemqd(8)")
    browser.sees("h1", "vibemqd(8)")


@test
@within(120)
def the_colours_follow_the_system(browser):
    for name in "index.html", "docs/queues.html", "man/vibemqd.yaml.5.html#hide_outages", "search.html?q=last+will":
        colours = set()
        for size, scheme in (DESK, "light"), (DESK, "dark"), (PHONE, "light"), (PHONE, "dark"):
            browser.leave()
            browser.resize(size, scheme)
            visit(browser, name)
            colours.add(browser.evaluate("getComputedStyle(document.body).backgroundColor"))
            if folder := os.environ.get("VMQ_SCREENSHOTS"):
                page = os.path.basename(name).partition(".html")[0]
                browser.screenshot(os.path.join(folder, "manual-%s-%d-%s.png" % (page, size[0], scheme)))
        assert len(colours) == 2, colours


with WORK:
    run(given=given)
