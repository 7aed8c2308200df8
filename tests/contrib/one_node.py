# SPDX-License-Identifier: Apache-2.0
"""one_node.py - follows docs/one-node.md with Compose; `./dev compose` runs this

The page's files are used as they are, except for the names of the images, and that Docker chooses the ports of the
host, on loopback. VIBEMQ_IMAGE and VIBEMQ_MOSQUITTO_IMAGE name the broker's images. If the page's image of PostgreSQL
is absent, the folder postgres here stands in for it.
"""
import contextlib
import os
import re
import shutil
import subprocess
import tempfile

import yaml

from lib.guide import COMPOSE, PASSWORD, TOP, Reader
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until

IMAGE = os.environ.get("VIBEMQ_IMAGE", "vibemq")
MOSQUITTO_IMAGE = os.environ.get("VIBEMQ_MOSQUITTO_IMAGE", "vibemq:mosquitto")
PREFIX = re.sub(r"[^a-z0-9]+", "-", IMAGE.lower())      # of what this test makes in Docker
EDIT = r"sed -i 's/^plugins:/sys_interval: 77s\n&/' conf.d/one-node.yaml"
SHOW = "vibemqctl config sys_interval"

# Without a terminal, exec needs -T.
DOCKER = """docker() {
    [ "$1" = compose ] || { command docker "$@"; return; }
    [ "$2" != exec ] || set -- compose exec -T "${@:3}"
    command %s -p %s "${@:2}"
}"""


def database_image(name):
    if subprocess.run(["docker", "image", "inspect", name], capture_output=True, check=False).returncode != 0:
        diagnose("Debian's PostgreSQL stands in for the image " + name)
        name = PREFIX + "-postgres"
        subprocess.run(["docker", "build", "-q", "-t", name, TOP / "tests/contrib/postgres"], check=True,
                       stdout=subprocess.DEVNULL)
    return name


class Project(Reader):
    def __init__(self, folder):
        super().__init__(folder)
        self.functions += [
            DOCKER % ("docker-compose" if shutil.which("docker-compose") else "docker compose",
                      "%s-%s" % (PREFIX, os.urandom(6).hex())),
            'mosquitto_pub() { command mosquitto_pub -h 127.0.0.1 -p "$(<port)" "$@"; }']
        self.ports = {}

    def console(self):
        return "127.0.0.1", self.ports[9883]

    def adapt(self, config, broker):
        assert broker["image"] == "vibemq", broker
        broker["image"] = IMAGE

    def save(self, name, text):
        if name == "compose.yaml":
            config = yaml.safe_load(text)
            broker, database = config["services"]["broker"], config["services"]["db"]
            assert broker["ports"] == ["1883:1883", "9883:9883"] and "ports" not in database, config
            broker["ports"] = ["127.0.0.1::1883", "127.0.0.1::9883"]
            self.adapt(config, broker)
            database["image"] = database_image(database["image"])
            text = yaml.safe_dump(config)
        super().save(name, text)

    def type(self, command):
        super().type(command)
        if command.startswith("docker compose up"):
            self.await_broker()

    def await_broker(self):
        container = self.output("docker compose ps -q broker").strip()
        wait_until(lambda: self.shell("docker exec %s /usr/lib/vibemq/health" % container).returncode == 0, 60,
                   "a healthy broker")
        for port in (1883, 9883):
            self.ports[port] = int(self.output("docker port %s %d" % (container, port)).rpartition(":")[2])
        super().save("port", str(self.ports[1883]))

    def make_anew(self):
        self.type("docker compose down")
        self.type("docker compose up -d")


class MosquittoProject(Project):
    """The broker also has the volumes of a service that ran mosquitto."""

    def adapt(self, config, broker):
        self.output("""set -e; mkdir -m 755 config; cd config
            printf 'persistence true\\npersistence_location /mosquitto/data/\\n' >mosquitto.conf
            printf 'listener 1883\\npassword_file /mosquitto/config/passwd\\n' >>mosquitto.conf
            mosquitto_passwd -c -b passwd old %s
            mkdir ../conf.d; echo 'plugins: [{name: auth, all_topics: true}]' >../conf.d/old-users.yaml""" % PASSWORD)
        broker["image"] = MOSQUITTO_IMAGE
        broker["volumes"] += ["./config:/mosquitto/config:ro", "data:/mosquitto/data"]
        config["volumes"]["data"] = None


@contextlib.contextmanager
def fresh(kind):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        project = kind(folder)
        try:
            yield project
        except BaseException:
            diagnose(project.shell("docker compose logs --no-color --tail=50").stdout)
            raise
        finally:
            project.shell("docker compose down -v")


def follow_and_check(project):
    project.follow(COMPOSE)
    project.check_promises()
    project.check_outage(lambda: project.type("docker compose stop db"), project.make_anew)
    project.await_value("SELECT count(*) FROM readings", "3")


@test
@within(900)
def the_page_leads_from_nothing_to_passwords_the_console_and_rows():
    with fresh(Project) as project:
        follow_and_check(project)
        project.type(EDIT + " && vibemqctl reload")
        assert "77" in project.output(SHOW)


@test
@within(900)
def it_also_leads_there_from_mosquitto_whose_users_stay_but_get_no_console():
    with fresh(MosquittoProject) as project:
        follow_and_check(project)
        project.check_user_of_file("old")
        project.type(EDIT + " && docker compose kill -s HUP broker")
        wait_until(lambda: "77" in project.output(SHOW), 60, "the reload")


run()
