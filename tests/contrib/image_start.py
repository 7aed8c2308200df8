# SPDX-License-Identifier: Apache-2.0
"""image_start.py - the entry point of the ordinary image opens no door that a mounted mosquitto.conf keeps closed

The script runs with its paths moved below a folder, and with a program that prints its arguments in place of vibemqd.
"""
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from lib.tap import run, test

DOCKER = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "contrib/docker")
OPEN = "listener 1883\nallow_anonymous true\n"
CLOSED = "listener 1883\nallow_anonymous false\npassword_file /mosquitto/config/passwd\n"


class Image(tempfile.TemporaryDirectory):
    def __enter__(self):
        self.root = pathlib.Path(self.name)
        self.root.chmod(0o755)
        self.config = str(self.root / "etc/vibemq/vibemqd.yaml")
        for path in ("etc/vibemq/vibemqd.yaml", "usr/lib/vibemq/vibemqd.yaml"):
            self.write(path, (DOCKER / "vibemqd.yaml").read_text())
        self.write("vibemqd", '#!/bin/sh\necho started "$@"\n').chmod(0o755)
        script = (DOCKER / "start").read_text()
        self.write("start", re.sub(r"(?<=[= ])(?=/(mosquitto|etc|usr|run)\b)", self.name, script))
        return self

    def write(self, path, content):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content.encode() if isinstance(content, str) else content)
        return file

    def mount(self, content):
        return self.write("mosquitto/config/mosquitto.conf", content)

    def start(self, *words, **variables):
        """Returns "silent", "warns" or "refuses"."""
        words = words or ("-c", self.config)
        done = subprocess.run([shutil.which("bash"), str(self.root / "start"), *words], capture_output=True, text=True,
                              env={"PATH": self.name + ":/usr/bin:/bin", **variables}, check=False,
                              user=65534 if os.geteuid() == 0 else None)
        assert done.stderr == "" or done.stderr.count("\n") == 1 and "vibemq:mosquitto" in done.stderr, done.stderr
        if done.returncode != 0:
            assert done.stdout == "" and done.stderr != "", done
            return "refuses"
        assert done.stdout == "started %s\n" % " ".join(words), done
        return "warns" if done.stderr else "silent"


@test
def without_a_mosquitto_conf_the_broker_just_starts(image):
    assert image.start() == "silent"


@test
def a_file_that_allows_anonymous_clients_causes_a_warning(image):
    image.write("conf.d/a.conf", "allow_anonymous true")
    for text in (OPEN, "\ufeff" + OPEN.replace("\n", "\r\n"), "allow_anonymous\ttrue # why not\nlistener 1883",
                 "#allow_anonymous false\n" + OPEN + "listener 9001\n", "per_listener_settings true\n" + OPEN * 2,
                 "listener 1883\nlistener_allow_anonymous true\n", "listener 1883\ninclude_dir %s/conf.d" % image.root):
        image.mount(text)
        assert image.start() == "warns", text


@test
def every_other_file_keeps_the_open_broker_from_starting(image):
    image.write("conf.d/a.conf", "allow_anonymous false")
    for text in (CLOSED, "", "listener 1883\n", "listener 1883\n# allow_anonymous true\n", OPEN + CLOSED,
                 "per_listener_settings true\n" + OPEN + "listener 8883\n", OPEN.replace("true", "ture"),
                 "per_listener_settings true\nallow_anonymous true\nlistener 1883\n", CLOSED.encode("utf-16"),
                 OPEN + "listener 8883\nlistener_allow_anonymous false\n", OPEN + "include_dir /none\n",
                 OPEN + "include_dir %s/conf.d\n" % image.root):
        image.mount(text)
        assert image.start() == image.start("--config=" + image.config) == "refuses", text


@test
def so_does_a_file_that_cannot_be_read(image):
    file = image.mount(OPEN)
    for closed in (file, file.parent):
        closed.chmod(0)
        assert image.start() == "refuses"
        closed.chmod(0o755)


@test
def a_broker_with_auth_or_with_a_configuration_of_its_own_starts(image):
    image.mount(CLOSED)
    assert image.start(VIBEMQ__PLUGINS__AUTH__USERS="/passwd") == "warns"
    assert image.start(VIBEMQ__PLUGINS="[{name: auth}, {name: persist}]") == "warns"
    assert image.start("--version") == image.start("--check-config", "-c", image.config) == "warns"
    image.write("etc/vibemq/conf.d/a.yaml", "plugins:\n#  - name: auth\n  - name: authors\n")
    assert image.start() == "refuses"
    image.write("etc/vibemq/conf.d/a.yaml", "plugins:\n  - name: auth # users\n")
    assert image.start() == "warns"
    image.write("etc/vibemq/conf.d/a.yaml", "")
    image.write("etc/vibemq/vibemqd.yaml", "listeners: [{address: 0.0.0.0:1883}]\n")
    assert image.start() == "warns"


@test
def a_variable_turns_the_check_off(image):
    image.mount(CLOSED)
    assert image.start(VIBEMQ_IGNORE_MOSQUITTO_CONF="true") == "silent"
    assert image.start(VIBEMQ_IGNORE_MOSQUITTO_CONF="false") == "refuses"


@test
def the_command_of_mosquitto_is_answered_with_the_other_image(image):
    assert image.start("mosquitto", "-c", "/a.conf") == image.start("/usr/sbin/mosquitto") == "refuses"


run(given=lambda _: Image(prefix="vibemq-"))
