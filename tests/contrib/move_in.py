# SPDX-License-Identifier: Apache-2.0
"""move_in.py - the image vibemq:mosquitto, with Docker

`./dev compose` runs this. VIBEMQ_MOSQUITTO_IMAGE names another image. Docker chooses the host's ports, on loopback.
"""
import contextlib
import http.client
import os
import shutil
import subprocess
import tempfile

import yaml
from mosquitto_container import QUEUED, SECRET, database, leave_data, take_queue

from lib import packet as p
from lib.mqtt import Conversation
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until

IMAGE = os.environ.get("VIBEMQ_MOSQUITTO_IMAGE", "vibemq:mosquitto")
EXAMPLE = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib/docker/mosquitto/compose.yaml")
COMPOSE = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
VOLUMES = ["./config:/mosquitto/config:ro", "./data:/mosquitto/data"]
PERSISTENCE = "listener 1883\npersistence true\npersistence_location /mosquitto/data/\n"
PASSWORDS = "password_file /mosquitto/config/passwd\n"


def output(*words, folder=None):
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (words, done.stdout, done.stderr)
    return done.stdout


class Service:
    def __init__(self, id):
        self.id = id

    def run(self, command):
        return output("docker", "exec", self.id, "sh", "-ec", command)

    def is_healthy(self):
        return subprocess.run(["docker", "exec", self.id, "/usr/lib/vibemq/health"], capture_output=True,
                              check=False).returncode == 0

    def address(self, port=1883):
        return "127.0.0.1", int(output("docker", "port", self.id, str(port)).rpartition(":")[2])

    def client(self, client_id, **how):
        return Conversation(self.address(), 4).connected(client_id, timeout=60, **how)

    def admits(self, username=None, password=None):
        client = Conversation(self.address(), 4)
        client.connect("", username=username, password=password)
        return client.expect(p.CONNACK).reason == 0


class Project:
    def __init__(self, _):
        self.dir, self.name = tempfile.mkdtemp(prefix="vibemq-compose-"), "vibemq-" + os.urandom(6).hex()
        self.write(".env", "CLUSTER_SECRET=%s\nCONSOLE_TOKEN=%s\n" % (SECRET[::-1], SECRET))

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            diagnose(self.compose("logs", "--no-color", "--tail=100"))
        self.compose("down", "-v")
        output("docker", "run", "--rm", "--network=none", "-v", self.dir + ":/project", IMAGE,
               "find", "/project", "-mindepth", "1", "-delete")
        os.rmdir(self.dir)

    def write(self, name, data):
        os.makedirs(os.path.dirname(os.path.join(self.dir, name)), exist_ok=True)
        with open(os.path.join(self.dir, name), "wb") as file:
            file.write(data if isinstance(data, bytes) else data.encode())

    def compose(self, *words):
        return output(*COMPOSE, "-p", self.name, "-f", "compose.yaml", *words, folder=self.dir)

    def up(self, services):
        for service in services.values():
            service["image"] = IMAGE
            service["ports"] = ["127.0.0.1::" + port.split(":")[-1] for port in service.get("ports", ["1883"])]
        self.write("compose.yaml", yaml.safe_dump({"services": services}))
        self.compose("up", "-d")
        found = [Service(self.compose("ps", "-q", name).strip()) for name in services]
        for service in found:
            wait_until(service.is_healthy, 90, "a healthy broker")
        return found

    def single(self, **service):
        return self.up({"mosquitto": service})[0]


@test
@within(600)
def a_mosquitto_moves_to_the_image_and_on_to_three_nodes(project):
    data = database(fill=leave_data)
    project.write("data/mosquitto.db", data)
    project.write("config/mosquitto.conf", PERSISTENCE + "allow_anonymous true\n")
    project.single(volumes=VOLUMES).client("writer").published("queue", b"single", 1)
    project.compose("down")

    with open(EXAMPLE, encoding="utf-8") as file:
        services = yaml.safe_load(file)["services"]
    nodes = project.up(services)
    nodes[1].client("writer").published("queue", b"cluster", 1)
    with contextlib.closing(http.client.HTTPConnection(*nodes[0].address(9883))) as connection:
        connection.request("GET", "/api/status", headers={"Authorization": "Bearer " + SECRET})
        assert b"node3" in connection.getresponse().read()
    project.compose("down")

    nodes = project.up(services)
    wait_until(lambda: "survives the loss" in nodes[2].run("vibemqctl cluster"), 60, "replicas")
    project.compose("kill", "node1")
    take_queue(nodes[2], QUEUED + [b"single", b"cluster"])
    with open(os.path.join(project.dir, "data/mosquitto.db"), "rb") as file:
        assert file.read() == data


@test
@within(600)
def three_nodes_become_one_with_all_data(project):
    project.write("config/mosquitto.conf", PERSISTENCE + "allow_anonymous true\n")
    with open(EXAMPLE, encoding="utf-8") as file:
        services = yaml.safe_load(file)["services"]
    nodes = project.up(services)
    wait_until(lambda: "survives the loss" in nodes[0].run("vibemqctl cluster"), 60, "replicas")
    leave_data(nodes[2])
    for name in "node3", "node2":
        project.compose("stop", name)
        assert "this node has left the cluster" in project.compose("logs", name)
        wait_until(lambda: '"healthy"' in nodes[0].run("vibemqctl --json health || true"), 60, "the verdict")
    project.compose("down")
    services["node1"]["environment"]["VIBEMQ_CLUSTER_NODES"] = "node1"
    [last] = project.up({"node1": services["node1"]})
    take_queue(last, QUEUED)
    wait_until(lambda: '"healthy"' in last.run("vibemqctl --json health || true"), 60, "the verdict")


@test
@within(300)
def scripts_and_health_checks_find_their_tools(project):
    project.write("config/mosquitto.conf", "listener 1883\n" + PASSWORDS)
    broker = project.single(volumes=["./config:/mosquitto/config"], entrypoint=["/bin/ash", "-c", (
        "mosquitto_passwd -b -c /mosquitto/config/passwd alice a && chmod 600 /mosquitto/config/passwd && "
        "chown -R mosquitto:mosquitto /mosquitto/data && mosquitto -v -c /mosquitto/config/mosquitto.conf")])
    assert broker.admits("alice", b"a") and not broker.admits()
    broker.run("""timeout 20 mosquitto_sub -u alice -P a -t '$SYS/#' -C 1; mosquitto_pub -u alice -P a -t a -m b
                  nc -z localhost 1883; netstat -ltn | grep :1883; pgrep -x mosquitto; pidof mosquitto; which wget
                  ps | grep '[m]osquitto -v'; ! pgrep -u root vibemqd""")
    broker.run("cd /mosquitto/config; mosquitto_passwd -H sha512 -b passwd bob b; mosquitto_passwd -D passwd alice")
    assert broker.run("""cd /tmp; install -m 644 /dev/null old; mosquitto_passwd -c -b new a b
                         mosquitto_passwd -c -b old a b; mosquitto_passwd -b old c d
                         stat -c %a new old""").split()[-2:] == ["600", "644"]
    output("docker", "kill", "-s", "HUP", broker.id)
    wait_until(lambda: broker.admits("bob", b"b"), 30, "the reload")
    assert not broker.admits("alice", b"a")
    project.compose("stop")
    assert output("docker", "wait", broker.id) == "0\n"


@test
@within(600)
def it_keeps_its_data_with_any_user_and_few_rights(project):
    project.write("config/mosquitto.conf", PERSISTENCE + "allow_anonymous true\nlog_dest file /mosquitto/log/m.log\n")
    for service in ({"user": "1000:1000"}, {"user": "mosquitto", "cap_drop": ["ALL"]},
                    {"environment": {"PUID": "1000", "PGID": "1000"}},
                    {"cap_drop": ["ALL"], "cap_add": ["SETUID", "SETGID"]}):
        broker = project.single(volumes=VOLUMES[:1], read_only=True, **service)
        broker.client("c", clean=False).disconnect()
        project.compose("restart")
        wait_until(broker.is_healthy, 90, "a healthy broker")
        broker.client("c", clean=False, session_present=1)
        assert "broker: stopped" in output("docker", "cp", broker.id + ":/mosquitto/log/m.log", "-")
        project.compose("down", "-v")


@test
@within(300)
def its_data_is_on_the_volume_that_mosquitto_has_used(project):
    project.write("old/mosquitto.db", database())
    project.write("config/mosquitto.conf", PERSISTENCE + "allow_anonymous true\npersistence_location /mosquitto/db\n")
    for payloads in QUEUED, []:
        take_queue(project.single(volumes=[VOLUMES[0], "./old:/mosquitto/db"]), payloads)
        project.compose("down", "-v")


@test
@within(300)
def it_runs_without_a_disk_if_mosquitto_could_not_write_either(project):
    project.write("config/mosquitto.conf", PERSISTENCE + "allow_anonymous true\n")
    broker = project.single(volumes=VOLUMES, user="1883:1883")
    assert broker.admits() and "a restart loses all sessions" in project.compose("logs")
    assert "no_disk" in broker.run("vibemqctl health || true")


@test
@within(300)
def only_a_variable_or_the_file_without_auth_admits_other_machines(project):
    broker = project.single()
    broker.run("mosquitto_pub -t a -m b")
    assert {line.split()[3] for line in broker.run("netstat -ltn | grep :1883").splitlines()} <= {"127.0.0.1:1883",
                                                                                                  "::1:1883"}
    assert project.single(command="mosquitto -c /mosquitto-no-auth.conf").admits()
    assert project.single(environment={"VIBEMQ_ALLOW_ANONYMOUS": "true"}).admits()


run(Project)
