# SPDX-License-Identifier: Apache-2.0
"""with_browser.py - a page in Chromium connects to vibemqd over WebSocket

The folder browser has the page with its client. The page shows how each step went, and Chromium prints what the page
has become.
"""
import base64
import contextlib
import functools
import hashlib
import http.server
import os
import re
import shutil
import subprocess
import tempfile
import threading

from lib import packet as p
from lib.daemon import Daemon, die_with_parent
from lib.secure import Authority
from lib.tap import PATIENCE, run, skip, test, within

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "browser")
CHROMIUM = shutil.which("chromium")

# No look-ups, updates or reports: it reaches this machine only.
OPTIONS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking",
           "--disable-component-update", "--disable-sync", "--disable-extensions", "--disable-breakpad", "--no-first-run",
           "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--dump-dom"]


class Site(http.server.ThreadingHTTPServer):
    """Serves the page. The request GET /ended is answered when the page has sent POST /ended."""

    def __init__(self):
        self.has_ended = threading.Event()
        super().__init__(("127.0.0.1", 0), functools.partial(Handler, directory=FOLDER))
        self.origin = "http://127.0.0.1:%d" % self.server_port
        threading.Thread(target=self.serve_forever).start()

    def __exit__(self, *error):
        self.has_ended.set()
        self.shutdown()
        super().__exit__(*error)


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if self.path != "/ended":
            return super().do_GET()
        self.server.has_ended.wait()
        return self.do_POST()

    def do_POST(self):
        self.server.has_ended.set()
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Browser:
    """Chromium with the page of a site, which connects to the broker at this URL."""

    def __init__(self, site, broker, *options):
        self.dir = tempfile.mkdtemp(prefix="vibemq-chromium-")
        self.process = subprocess.Popen(
            [CHROMIUM, *OPTIONS, *options, "--user-data-dir=" + self.dir, "%s/page.html?broker=%s" % (site.origin, broker)],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
            env=dict(os.environ, HOME=self.dir), preexec_fn=die_with_parent)

    def page(self):
        """The text of the page at its end, without tags."""
        html, _ = self.process.communicate(timeout=60 * PATIENCE)
        return re.sub(r"\s*(<[^>]*>\s*)+", "\n", html.partition("<body>")[2])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()
        shutil.rmtree(self.dir, ignore_errors=True)


def fingerprint(authority, name):
    """Of the public key: how Chromium is told to trust a certificate."""
    key = subprocess.run(["openssl", "pkey", "-in", authority.path(name + ".key"), "-pubout", "-outform", "DER"],
                         stdout=subprocess.PIPE, check=True).stdout
    return base64.b64encode(hashlib.sha256(key).digest()).decode()


def play(broker, site, url, *options):
    """Opens the page, and answers its question."""
    friend = broker.client("friend")
    friend.subscribed("question", qos=1)
    with Browser(site, url, *options) as browser:
        friend.taken("question", b"Who are you?", timeout=60)
        friend.published("answer", b"a friend of yours", 1)
        page = browser.page()
    assert "All steps have passed." in page and "a friend of yours" in page, page


@test
@within(90)
def a_page_connects_over_websocket(site):
    listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "websocket": {"origins": [site.origin]}}]
    with Daemon({"listeners": listeners}) as broker:
        play(broker, site, "ws://127.0.0.1:%d/mqtt" % broker.addresses[1][1])


@test
@within(90)
def a_page_connects_over_websocket_and_tls(site):
    with Authority() as authority:
        listeners = [{"address": "127.0.0.1:0"},
                     {"address": "127.0.0.1:0", "websocket": {"path": "/mqtt"}, "tls": authority.certificate("server")}]
        trust = "--ignore-certificate-errors-spki-list=" + fingerprint(authority, "server")
        with Daemon({"listeners": listeners}) as broker:
            play(broker, site, "wss://127.0.0.1:%d/mqtt" % broker.addresses[1][1], trust)


@test
@within(90)
def a_page_of_another_origin_is_refused(site):
    listener = {"address": "127.0.0.1:0", "websocket": {"origins": ["https://app.example.org"]}}
    with Daemon({"listeners": [listener]}) as broker:
        with Browser(site, "ws://127.0.0.1:%d/mqtt" % broker.addresses[0][1]) as browser:
            page = browser.page()
            assert "the connection was refused" in page, page
        assert broker.logged("the origin of its page"), broker.log()


@contextlib.contextmanager
def given(_):
    if not CHROMIUM:
        skip("chromium is not installed")
    with Site() as site:
        yield site


run(given)
