# SPDX-License-Identifier: Apache-2.0
"""backups.py - follows the section "With Docker" of docs/backups.md; `./dev compose` runs this

The commands run as they are written, except for the container's name and the folder /var/backups.
"""
import contextlib
import json
import os
import re
import shutil
import tempfile

from lib.guide import TOP, Reader
from lib.tap import run, test, within
from lib.wait import wait_until

IMAGE = os.environ.get("VIBEMQ_IMAGE", "vibemq")
COMPOSE = "docker-compose" if shutil.which("docker-compose") else "docker compose"
SECTION = re.search(r"(?ms)^## With Docker$(.*?)^## ", (TOP / "docs/backups.md").read_text(encoding="utf-8"))[1]
BACK_UP, CHECK, RESTORE = re.findall(r"(?m)^    \$ (.*)", SECTION)
CRON = re.search(r"(?m)^    0 2 \* \* \* root (.*)", SECTION)[1].replace("\\%", "%")
WITH_COMPOSE, WITH_DOCKER = re.search(r"use `(.*?)` instead of `(.*?)`", SECTION).groups()


class Site(Reader):
    def __init__(self, folder, prefix):
        super().__init__(folder)
        self.name, self.prefix = "vibemq-" + os.urandom(6).hex(), prefix
        self.compose = "%s -p %s" % (COMPOSE, self.name)
        self.save("compose.yaml", json.dumps(
            {"services": {"broker": {"image": IMAGE, "container_name": self.name, "network_mode": "none",
                                     "environment": {"VIBEMQ_ALLOW_ANONYMOUS": "true"}}}}))

    def shell(self, command):
        prefix = self.prefix.replace("vibemq", self.name).replace("docker compose", self.compose)
        return super().shell(command.replace(WITH_DOCKER, prefix).replace("/var/backups", str(self.folder)))

    def ask(self, words):
        return self.output("%s vibemqctl %s" % (WITH_DOCKER, words))

    def start(self):
        self.type(self.compose + " up -d")
        wait_until(lambda: self.shell(WITH_DOCKER + " /usr/lib/vibemq/health").returncode == 0, 60, "a healthy broker")

    def remove(self):
        self.type(self.compose + " down -v")

    def backups(self):
        return {file.name: file.read_bytes() for file in self.folder.glob("*.backup")}


def follow(prefix):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder, contextlib.ExitStack() as stack:
        site = Site(folder, prefix)
        stack.callback(site.remove)
        site.start()
        site.ask("publish hall/lamp --qos 1 --retain --payload on")
        site.type(BACK_UP)
        site.type(CHECK)
        assert site.output(CRON) == "", "cron would send mail each day"
        saved = site.backups()
        assert [(site.folder / name).stat().st_mode & 0o777 for name in saved] == [0o600] * 2

        site.remove()
        assert site.shell(BACK_UP).returncode != 0 and site.shell(CRON).stdout != ""
        assert site.backups() == saved, "a backup that has failed must leave the last one"

        for name in saved:
            site.start()
            assert "nothing found" in site.shell(WITH_DOCKER + " vibemqctl retained").stdout
            site.type(RESTORE.replace("vibemq.backup", name))
            assert "hall/lamp" in site.ask("retained")
            site.remove()


@test
@within(300)
def a_backup_outlasts_the_container_and_its_volume():
    follow(WITH_DOCKER)


@test
@within(300)
def it_also_does_with_compose():
    follow(WITH_COMPOSE)


run()
