# SPDX-License-Identifier: Apache-2.0
"""browser.py - a headless Chromium, steered through its DevTools pipe"""
import base64
import fcntl
import json
import os
import shutil
import signal
import subprocess
import tempfile

from lib.daemon import die_with_parent
from lib.tap import skip
from lib.wait import wait_until

# No look-ups, updates or reports: it reaches this machine only.
OPTIONS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-extensions",
           "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-breakpad",
           "--no-first-run", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
           "--disable-back-forward-cache", "--hide-scrollbars", "--no-startup-window", "--remote-debugging-pipe",
           "--disable-features=SpareRendererForSitePerProcess,OptimizationHints,MediaRouter,Translate"]

DESK, PHONE = (1360, 860), (390, 800)

# The visible elements that match a selector and have a text.
FIND = "[...document.querySelectorAll(%s)].filter((e) => e.checkVisibility() && e.innerText?.includes(%s) !== false)"


class Browser:
    """Has one tab. `exceptions` are those that its pages have not caught."""

    def __init__(self):
        if not shutil.which("chromium"):
            skip("chromium is not installed")
        self.dir = tempfile.mkdtemp(prefix="vibemq-chromium-")
        self.last_id, self.session, self.unread, self.exceptions = 0, None, b"", []
        (its_input, self.output), (self.input, its_output) = os.pipe(), os.pipe()

        def prepare():
            die_with_parent()
            copies = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 10) for fd in (its_input, its_output)]
            for wanted, fd in enumerate(copies, 3):
                os.dup2(fd, wanted)

        self.process = subprocess.Popen(
            ["chromium", *OPTIONS, "--user-data-dir=" + self.dir], stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=dict(os.environ, HOME=self.dir, TMPDIR=self.dir),
            preexec_fn=prepare, close_fds=False, start_new_session=True)
        os.close(its_input)
        os.close(its_output)

    def close(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self.input)
        os.close(self.output)
        shutil.rmtree(self.dir, ignore_errors=True)

    def receive(self):
        while b"\0" not in self.unread:
            part = os.read(self.input, 1 << 20)
            assert part, "Chromium has ended"
            self.unread += part
        text, _, self.unread = self.unread.partition(b"\0")
        return json.loads(text)

    def attempt(self, method, **params):
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": params}
        if self.session:
            request["sessionId"] = self.session
        with open(self.output, "wb", closefd=False) as output:
            output.write(json.dumps(request).encode() + b"\0")
        while (message := self.receive()).get("id") != self.last_id:
            if message.get("method") == "Runtime.exceptionThrown":
                self.exceptions.append(message["params"]["exceptionDetails"])
        return message

    def call(self, method, **params):
        message = self.attempt(method, **params)
        assert "result" in message, message
        return message["result"]

    def attach(self, script):
        """The script runs before those of each page."""
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        self.call("Runtime.enable")
        self.call("Page.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)
        self.call("Page.addScriptToEvaluateOnNewDocument", source=script)
        self.resize(DESK)

    def open(self, url):
        self.call("Page.navigate", url=url)

    def leave(self):
        self.open("about:blank")
        self.until(lambda: self.evaluate("location.href") == "about:blank", "an empty page")
        self.exceptions = []

    def resize(self, size, scheme="light"):
        self.call("Emulation.setDeviceMetricsOverride", width=size[0], height=size[1], deviceScaleFactor=1,
                  mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.until(lambda: self.evaluate("innerWidth") == size[0], "a width of %d" % size[0])

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.call("Page.captureScreenshot")["data"]))

    def evaluate(self, expression):
        """The value; None while the page is being replaced."""
        result = self.attempt("Runtime.evaluate", expression=expression, returnByValue=True).get("result", {})
        assert "exceptionDetails" not in result, result
        return result.get("result", {}).get("value")

    def until(self, condition, what):
        def describe():
            return "%s\n%s\n%s" % (what, self.exceptions, self.evaluate("document.body?.innerText"))
        return wait_until(condition, 60, describe)[0]

    def texts(self, selector, text=""):
        return self.evaluate(FIND % (json.dumps(selector), json.dumps(text)) + ".map((e) => e.innerText)") or []

    def sees(self, selector, text=""):
        """Waits for an element that has this text, and returns all of its text."""
        return self.until(lambda: self.texts(selector, text), "%s with %r" % (selector, text))[0]

    def lists(self, selector, texts):
        self.until(lambda: self.texts(selector) == texts, "%s with %r" % (selector, texts))

    def act(self, selector, text, action):
        found = FIND % (json.dumps(selector), json.dumps(text))
        script = "((e) => Boolean(e) && !e.disabled && (%s, true))(%s[0])" % (action, found)
        self.until(lambda: self.evaluate(script), "%s with %r" % (selector, text))

    def click(self, selector, text=""):
        self.act(selector, text, "e.click()")

    def fill(self, selector, value):
        self.act(selector, "", "e.value = %s, ['input', 'change'].forEach((name) => e.dispatchEvent(new Event(name)))"
                 % json.dumps(value))

    def submit(self, form, **values):
        for name, value in values.items():
            self.fill("%s [name=%s]" % (form, name), value)
        self.click(form + " button:not([type=button])")
