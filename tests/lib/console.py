# SPDX-License-Identifier: Apache-2.0
"""console.py - a broker with its console, and the one browser that all tests of a process share"""
import atexit
import contextlib
import functools
import os
import urllib.parse

from lib.browser import DESK, PHONE, Browser
from lib.control import with_control
from lib.pair import Secured
from lib.web import Broker

# Notes what the page asks for, and adds members to the lines of status.
SPY = """{
const real = fetch;
window.asked = [];
window.fetch = async (path, options) => {
    asked.push(path);
    const response = await real(path, options);
    if (!path.startsWith('api/status') || !window.status_has)
        return response;
    return new Response((await response.text()).trim().split('\\n')
        .map((line) => JSON.stringify({...JSON.parse(line), ...status_has})).join('\\n'), response);
};
}"""


@functools.cache
def get_browser():
    browser = Browser()
    atexit.register(browser.close)
    browser.attach(SPY)
    return browser


@contextlib.contextmanager
def given(one):
    settings = dict(one.config)
    if settings.pop("is_cluster", False):
        site = Secured(secured=True, **({"takeover": settings.pop("takeover")} if "takeover" in settings else {}))
        for node in site.nodes:
            node.settings.update(settings)
        site.nodes[0].settings["plugins"].append({"name": "http", "address": "127.0.0.1:0"})
    else:
        site = with_control(Broker(**settings))
        site.token, site.reader = site.add_token("anna", "change", "payloads"), site.add_token("reader", "read")
    with site:
        try:
            yield site
            assert not get_browser().exceptions, get_browser().exceptions
        finally:
            get_browser().leave()


def open_page(broker, page, token=None):
    browser, token = get_browser(), token or getattr(broker, "token", "")
    browser.open(broker.logged(r"http://[\d.]+:\d+").group() + "/#token=" + urllib.parse.quote(token))
    browser.click("nav a", page)
    browser.sees("nav [aria-current]", page)
    return browser


def press(browser, key):
    """Tab, Enter or Escape, as from a keyboard."""
    code = {"Tab": 9, "Enter": 13, "Escape": 27}[key]
    for kind in "keyDown", "keyUp":
        browser.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=code,
                     text="\r" if key == "Enter" else "")


def press_copy(browser, selector, text):
    """Presses a button as on a page without HTTPS, which lacks navigator.clipboard unless it is on localhost."""
    browser.evaluate("Object.defineProperty(navigator, 'clipboard', {}), 0")
    browser.act(selector, text, "e.focus()")
    press(browser, "Enter")


def paste(browser, selector):
    """Returns what the input holds afterwards."""
    browser.act(selector, "", "e.select()")
    browser.call("Input.dispatchKeyEvent", type="keyDown", commands=["paste"])
    return browser.evaluate("document.activeElement.value")


def look(browser, name):
    """No text has become an element, no script has failed, and the page is not wider than a desk or a phone."""
    assert browser.evaluate("document.querySelectorAll('img').length") == 0
    assert not browser.texts(".alarm", "The broker does not answer"), browser.texts(".alarm")
    for size, scheme in (PHONE, "dark"), (DESK, "light"):
        browser.resize(size, scheme)
        assert browser.evaluate("document.documentElement.scrollWidth") <= size[0], (name, size)
        if "VMQ_SCREENSHOTS" in os.environ:
            browser.screenshot(os.path.join(os.environ["VMQ_SCREENSHOTS"], "%s-%s.png" % (name, scheme)))
