# SPDX-License-Identifier: Apache-2.0
"""auth_service.py - contrib/auth-service decides for a broker, set up as its README says"""
import contextlib
import os
import pathlib
import re
import runpy
import subprocess
import sys
import tempfile

import yaml

from lib import packet as p
from lib.daemon import Daemon, die_with_parent
from lib.tap import reason_codes, run, test

FOLDER = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "contrib", "auth-service")
PROGRAM = FOLDER / "auth_service.py"
HALL = {"username": "hall", "password": "it's secret"}


def change(database, *words, typed=""):
    subprocess.run([sys.executable, PROGRAM, database, *words], input=typed, text=True, check=True)


@contextlib.contextmanager
def started():
    """A broker, and the path of its service's database."""
    settings = re.search(r"```yaml\n(.*?)```", (FOLDER / "README.md").read_text(encoding="utf-8"), re.S)[1]
    with tempfile.TemporaryDirectory() as folder:
        database = os.path.join(folder, "users.db")
        change(database, "user", "hall", typed=HALL["password"] + "\n")
        change(database, "grant", "hall", "publish", "sensors/hall/#")
        change(database, "grant", "hall", "subscribe", "sensors/+/t")
        with subprocess.Popen([sys.executable, PROGRAM, database, "serve", "--port", "0"], text=True,
                              stdout=subprocess.PIPE, preexec_fn=die_with_parent) as service:
            try:
                url = service.stdout.readline().split()[-1]
                with Daemon(yaml.safe_load(settings.replace("http://127.0.0.1:8080", url))) as broker:
                    yield broker, database
            finally:
                service.kill()


@test
@reason_codes
def the_database_decides_on_logins_and_topics():
    with started() as (broker, database):
        for name, password in ("hall", "wrong"), ("nobody", ""), ("' OR ''='", HALL["password"]):
            stranger = broker.open()
            stranger.connect("c", username=name, password=password)
            stranger.expect(p.CONNACK, reason=0x86)
        hall = broker.client("c", **HALL)
        hall.expect(p.SUBACK, id=hall.subscribe("sensors/+/t", "sensors/#"), reasons=[0, 0x87])
        hall.published("sensors/hall/h", qos=1)
        hall.expect(p.PUBACK, id=hall.publish("sensors/roof/h", qos=1), reason=0x87)
        change(database, "revoke", "hall", "publish", "sensors/hall/#")
        broker.reload()
        hall.expect(p.PUBACK, id=hall.publish("sensors/hall/h", qos=1), reason=0x87)

        os.truncate(database, 0)
        late = broker.open()
        late.connect("d", **HALL)
        late.expect(p.CONNACK, reason=0x88)


@test
def a_right_must_cover_the_whole_filter():
    covers = runpy.run_path(str(PROGRAM))["covers"]
    for granted, wanted in ("a/#", "a"), ("a/#", "a/+/#"), ("a/+", "a/+"), ("a/+", "a/"), ("$SYS/#", "$SYS/x"):
        assert covers(granted, wanted), (granted, wanted)
    for granted, wanted in ("a/+", "a/#"), ("a/b", "a/+"), ("a/+", "a"), ("a", "a/b"), ("#", "$SYS/x"):
        assert not covers(granted, wanted), (granted, wanted)


run()
