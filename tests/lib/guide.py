# SPDX-License-Identifier: Apache-2.0
"""guide.py - a reader of docs/one-node.md, who takes the commands and files from the page itself

A command is an indented line that begins with "$ " or "# ". The indented lines below it are its output, and a command
without them only has to succeed. A listing belongs in the file of the last "save this as" before it.
"""
import contextlib
import http.client
import json
import os
import pathlib
import re
import subprocess

from lib.tap import PATIENCE
from lib.wait import wait_until

TOP = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"]).resolve()
PAGE = (TOP / "docs/one-node.md").read_text(encoding="utf-8")
PASSWORD = "PASSWORD"       # typed at each prompt, so the page's placeholder is the password
NOT_AUTHORIZED = 0x87       # mosquitto_pub exits with the reason of the CONNACK
PACKAGE, COMPOSE = "With the Debian package", "With Compose"


def text_for(way):
    """The page without the section of the other way."""
    assert "\n### %s\n" % way in PAGE, way
    return re.sub(r"(?ms)^### (?!%s$).*?(?=^##)" % way, "", PAGE)


def files_of(text):
    files = re.findall(r"(?s)[Ss]ave this as `([^`]+)`.*?\n```yaml\n(.*?)```", text)
    assert 2 * len(files) == text.count("```"), "a listing has no file name"
    return files


def commands_of(text):
    """Pairs of a command and the lines of its output."""
    commands = []
    for block in re.findall(r"(?m)(?:^    .*\n)+", re.sub(r"(?s)```.*?```", "", text)):
        first, *steps = re.split(r"(?m)^    [$#] ", block)
        assert not first, "this block does not begin with a command: " + block
        commands += [(command, [line[4:] for line in output]) for command, *output in map(str.splitlines, steps)]
    return commands


class Reader:
    """Works in `folder`. Subclasses have console(), the address at which a laptop reaches the console."""

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.functions = []     # each command runs in a new shell, which has to define them again
        self.generated = {}     # the passwords that commands have printed, by user

    def shell(self, command):
        """The functions are no argument, or faults.py would take mosquitto_pub's 135 for a crash of vibemqctl."""
        for user, password in self.generated.items():
            command = command.replace("-u %s -P %s" % (user, PASSWORD), "-u %s -P %s" % (user, password))
        return subprocess.run(["bash", "-c", 'eval "$FUNCTIONS"\n' + command], cwd=self.folder, check=False,
                              env=dict(os.environ, FUNCTIONS="\n".join(self.functions)), input=PASSWORD + "\n",
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def output(self, command):
        done = self.shell(command)
        assert done.returncode == 0, (command, done.stdout)
        return done.stdout

    def await_output(self, command, lines):
        """A reader types slowly enough for the export. A test has to ask again."""
        seen = []

        def matches():
            seen[:] = [line.rstrip() for line in self.shell(command).stdout.rstrip().splitlines()]
            return seen == lines
        wait_until(matches, 30, lambda: "%s prints what the page shows, and not:\n%s" % (command, "\n".join(seen)))

    def save(self, name, text):
        (self.folder / name).write_text(text, encoding="utf-8")

    def type(self, command):
        if re.match(r"\w+\(\) ", command):
            self.functions.append(command)
        elif added := re.search(r"user add (\w+) .*--generate", command):
            self.generated[added[1]] = re.search(r"(?m)\b\w{24}$", self.output(command))[0]
        else:
            self.output(command)

    def follow(self, way):
        for name, text in files_of(text_for(way)):
            self.save(name, text)
        for command, lines in commands_of(text_for(way)):
            if lines:
                self.await_output(command, lines)
            else:
                self.type(command)

    def browse(self, path, body=None, token=None):
        """Returns the status and the text of the answer to a browser that has opened the page's URL."""
        fields = {"Host": re.search(r"`http://(BROKER:\d+)`", PAGE)[1].lower(), "Content-Type": "application/json"}
        if token:
            fields["Authorization"] = "Bearer " + token
        with contextlib.closing(http.client.HTTPConnection(*self.console(), timeout=20 * PATIENCE)) as connection:
            connection.request("POST" if body else "GET", path, body and json.dumps(body), fields)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def log_in(self, user, password=PASSWORD):
        """Returns the token, or None if the login is refused."""
        status, text = self.browse("/login", {"user": user, "password": password})
        assert status in (200, 401), (status, text)
        return json.loads(text)["token"] if status == 200 else None

    def publish(self, user, topic, payload="x"):
        """Returns mosquitto_pub's complaint, which is empty if the broker has taken the message."""
        return self.shell("mosquitto_pub -V 5 -q 1 -u %s -P %s -t %s -m %s" % (user, PASSWORD, topic, payload)).stdout

    def await_value(self, query, value):
        self.await_output('sql "%s" | sed -n "3s/^ *//p"' % query, [value])

    def check_promises(self):
        """Those that the page makes in its sentences."""
        assert self.shell("mosquitto_pub -V 5 -t sensors/hall/door -m x").returncode == NOT_AUTHORIZED
        assert "Not authorized" in self.publish("hall", "sensors/roof/door")
        assert "Not authorized" in self.publish("anna", "sensors/anna/door")

        assert self.browse("/")[0] == 200 and self.browse("/api/status")[0] == 401
        assert not self.log_in("anna", "wrong") and not self.log_in("hall", self.generated["hall"])
        token = self.log_in("anna")
        assert json.loads(self.browse("/whoami", token=token)[1])["rights"] == ["read", "change", "payloads"]
        assert '"readings"' in self.browse("/api/exports", token=token)[1]

        for expression, topic, value in (("payload->>'temperature'", "air", "21.5"),
                                         ("convert_from(raw, 'UTF8')", "door", "OPEN")):
            assert "`%s`" % expression in PAGE
            self.await_value("SELECT %s FROM readings WHERE topic = 'sensors/hall/%s'" % (expression, topic), value)

    def check_user_of_file(self, user):
        assert self.publish(user, "elsewhere") == ""
        refusal = self.shell("vibemqctl user console %s --rights read" % user)
        assert refusal.returncode != 0 and "password file" in refusal.stdout, refusal
        assert not self.log_in(user)

    def check_outage(self, stop_database, restart_all):
        """A reading waits for the database. It survives a restart of the broker, and so do the users."""
        stop_database()
        assert self.publish("hall", "sensors/hall/window", "SHUT") == ""
        restart_all()
        assert self.log_in("anna")
        self.await_value("SELECT value FROM readings WHERE topic = 'sensors/hall/window'", "SHUT")
