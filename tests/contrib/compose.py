# SPDX-License-Identifier: Apache-2.0
"""compose.py - runs contrib/cluster with Docker, and checks what its README promises

`./dev compose` runs this, with the image of `./dev image`. The files are used as they are, except that Docker
chooses the ports of the host, on loopback.
"""
import contextlib
import http.client
import os
import shutil
import subprocess
import tempfile

import yaml

from lib import packet as p
from lib.mqtt import Closed, Conversation
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until

SOURCE = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib/cluster")
COMPOSE = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


def output(*words, folder=None):
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (words, done.stdout, done.stderr)
    return done.stdout


class Project:
    def __init__(self, *more_files):
        self.dir = tempfile.mkdtemp(prefix="vibemq-compose-")
        self.files = [word for name in ("compose.yaml", *more_files) for word in ("-f", name)]
        self.files += ["-p", "vibemq-" + os.urandom(6).hex()]   # the folder's name may be no valid one for an image
        self.sessions = {}      # for each client, the payloads that wait for it
        shutil.copytree(SOURCE, self.dir, dirs_exist_ok=True)
        with open(os.path.join(self.dir, "compose.yaml"), "r+", encoding="utf-8") as file:
            config = yaml.safe_load(file)
            for service in config["services"].values():
                service["ports"] = ["127.0.0.1::" + port.split(":")[-1] for port in service.get("ports", ())]
                if isinstance(service["build"], dict):
                    service["image"] = "vibemq"
                    del service["build"]
            file.seek(0)
            file.truncate()
            yaml.safe_dump(config, file)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            diagnose(self.compose("logs", "--no-color", "--tail=100"))
        self.compose("down", "-v", "--rmi", "local")
        shutil.rmtree(self.dir)

    def compose(self, *words):
        return output(*COMPOSE, *self.files, *words, folder=self.dir)

    def containers(self, *services):
        return self.compose("ps", "-q", *services).split()

    def up(self, n_node2=1):
        self.compose("up", "-d", "--scale", "node2=%d" % n_node2)
        for container in self.containers("node1", "node2", "node3"):
            wait_until(lambda container=container: subprocess.run(
                ["docker", "exec", container, "/usr/lib/vibemq/health"], capture_output=True, check=False
            ).returncode == 0, 90, "a healthy node")

    def address(self, container, port=1883):
        return "127.0.0.1", int(output("docker", "port", container, str(port)).rpartition(":")[2])

    def client(self, container, name, **how):
        """A node may be busy with the session for a moment."""
        address = self.address(container)

        def attempt():
            with contextlib.suppress(Closed, ConnectionError):
                client = Conversation(address)
                client.connect(name, **how)
                client.connack = client.expect(p.CONNACK, 60)
                return client if client.connack.reason == 0 else client.drop()
        return wait_until(attempt, 60, "a CONNACK for " + name)[0]

    def leave_sessions(self):
        """One at each node, with a message that it has not acknowledged."""
        for container in self.containers("node1", "node2", "node3"):
            name = "c%d" % len(self.sessions)
            client = self.client(container, name, **SESSION)
            client.subscribed(name, qos=1)
            publisher = self.client(container, "")
            assert publisher.published(name, b"own", 1).reason == 0
            publisher.disconnect()
            client.expect_publish(name, b"own")
            client.disconnect()
            self.sessions[name] = {b"own"}

    def publish(self, payload):
        client = self.client(self.containers("node3")[0], "")
        client.published("state", payload, 1, retain=True)
        for name, payloads in self.sessions.items():
            wait_until(lambda name=name: client.published(name, payload, 1).reason == 0, 30, "interest")
            payloads.add(payload)
        client.disconnect()

    def check_sessions(self, retained):
        container, = self.containers("node2-proxy")
        for name, payloads in self.sessions.items():
            client = self.client(container, name, **SESSION)
            assert client.connack.session_present, name
            while payloads:
                payloads.discard(client.acknowledged(client.expect(p.PUBLISH, 60)).payload)
            client.disconnect()
        client = self.client(container, "")
        client.subscribed("state")
        client.expect_publish("state", retained)
        client.disconnect()


def keep_everything(project):
    project.up()
    project.leave_sessions()
    project.publish(b"before down")
    project.compose("down")
    project.up()
    project.check_sessions(b"before down")
    for n in (3, 1, 3, 1):
        project.up(n)
        project.leave_sessions()
    project.publish(b"after scaling")
    project.compose("restart")
    project.up()
    project.compose("down")
    project.up()
    project.check_sessions(b"after scaling")
    project.leave_sessions()
    project.compose("stop", "node2")
    project.publish(b"without node2")
    project.up()
    project.compose("kill", "node1")
    project.check_sessions(b"without node2")


@test
@within(900)
def sessions_survive_down_scaling_and_a_node_that_dies():
    with Project() as project:
        keep_everything(project)


@test
@within(900)
def they_also_do_with_etcd():
    with Project("compose.etcd.yaml") as project:
        keep_everything(project)
        assert "/vibemq/vibemq/map" in project.compose("exec", "-T", "etcd", "etcdctl", "get", "--prefix",
                                                       "--keys-only", "/")


@test
@within(900)
def sessions_survive_when_a_scaled_cluster_goes_down_or_is_killed():
    with Project() as project:
        for ending in (["down"], ["kill", "down"]):
            project.up(3)
            project.leave_sessions()
            project.publish(ending[0].encode())
            for command in ending:
                project.compose(command)
            project.up()
            project.check_sessions(ending[0].encode())


@test
@within(300)
def vibemqctl_the_console_and_the_drain_work():
    with Project() as project:
        project.up()
        assert "node3" in project.compose("exec", "-T", "node1", "vibemqctl", "status")
        token = project.compose("exec", "-T", "node1", "cat", "/run/secrets/vibemq/console.token").strip()
        node1, = project.containers("node1")
        for sent, status in ((token, 200), ("x" * 44, 401)):
            with contextlib.closing(http.client.HTTPConnection(*project.address(node1, 9883))) as connection:
                connection.request("GET", "/api/status", headers={"Authorization": "Bearer " + sent})
                assert connection.getresponse().status == status
        client = project.client(node1, "connected")
        project.compose("exec", "-T", "node1", "/usr/lib/vibemq/drain", "1")
        client.expect_end()     # without a DISCONNECT


run()
