# SPDX-License-Identifier: Apache-2.0
"""mosquitto_container.py - runs the main process of the image vibemq:mosquitto in a folder, without Docker"""
import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

from lib import faults, mosquitto
from lib import packet as p
from lib.cluster import free_port
from lib.daemon import BUILD, TROUBLE, Daemon, die_with_parent
from lib.mqtt import Conversation
from lib.tap import diagnose, skip
from lib.wait import wait_until

PROGRAM = os.path.join(os.environ.get("VMQ_TOP_SRCDIR", os.getcwd()), "contrib/docker/mosquitto/mosquitto")
CONF = "mosquitto/config/mosquitto.conf"
DATABASE = "mosquitto/data/mosquitto.db"
PERSISTENCE = ("allow_anonymous true", "persistence true", "persistence_location {root}/mosquitto/data/")
SECRET = "0123456789abcdef" * 2
QUEUED = [b"%d" % i for i in range(5)]


class Container:
    """Its root folder is `root`; {root} in a line of its configuration stands for that."""

    def __init__(self, root=None):
        self.dir = tempfile.mkdtemp(prefix="vibemq-")
        self.root, self.port, self.process, self.log_start = root or self.dir, free_port(socket.SOCK_STREAM), None, 0
        self.conf = os.path.join(self.dir, CONF)
        self.user = "root"      # others may be unable to enter the build tree
        self.environment = dict(os.environ, PATH=BUILD + ":" + os.environ["PATH"], VMQ_PLUGIN_DIR=Daemon.plugin_dir,
                                VIBEMQ_MOSQUITTO_ROOT=self.root, RUNTIME_DIRECTORY=self.dir + "/run/vibemq",
                                VIBEMQ__WORKERS="2")
        self.control = self.dir + "/run/vibemq/control.sock"
        self.conversations = []
        for folder in "run", "mosquitto/data", "mosquitto/config":
            os.makedirs(os.path.join(self.dir, folder))

    def path(self, name):
        return os.path.join(self.root, name)

    def write(self, name, data, mode=0o644):
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "wb") as file:
            file.write(data if isinstance(data, bytes) else data.encode())
        os.chmod(self.path(name), mode)
        return self.path(name)

    def read(self, name):
        with open(self.path(name), "rb") as file:
            return file.read()

    def configure(self, *lines, has_listener=True):
        first = ["user " + self.user] + ["listener %d 127.0.0.1" % self.port] * has_listener
        with open(self.conf, "w", encoding="utf-8") as file:
            file.write("\n".join(first + list(lines)).replace("{root}", self.root) + "\n")
        return self

    def spawn(self, *arguments, **variables):
        with open(self.dir + "/log", "ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen([sys.executable, PROGRAM, "-c", self.conf, *arguments], cwd=self.dir,
                                            env=dict(self.environment, **variables), stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, preexec_fn=die_with_parent)
        return self

    def log(self):
        """Since the last start or reload."""
        with open(self.dir + "/log", "rb") as file:
            return file.read()[self.log_start:].decode()

    def await_log(self, text, timeout=20):
        def is_there():
            has_ended = self.process.poll() is not None
            assert text in self.log() or not has_ended, self.log()
            return text in self.log()
        wait_until(is_there, timeout, text)
        return self

    def start(self, *arguments, **variables):
        return self.spawn(*arguments, **variables).await_log("broker: ready")

    def refusal(self, *arguments, **variables):
        """Returns the log of a start that fails."""
        assert self.spawn(*arguments, **variables).process.wait() == 78 and "listening" not in self.log(), self.log()
        return self.log()

    def reload(self, expected):
        self.log_start = os.path.getsize(self.dir + "/log")
        self.process.send_signal(signal.SIGHUP)
        return self.await_log(expected)

    def broker_pid(self):
        with open("/proc/%d/task/%d/children" % (self.process.pid, self.process.pid), encoding="ascii") as file:
            return int(file.read())

    def stop(self):
        for conversation in self.conversations:
            conversation.drop()
        self.conversations.clear()
        self.process.terminate()
        assert self.process.wait() == 0, self.log()
        return self

    def open(self, version=4):
        self.conversations.append(Conversation(("127.0.0.1", self.port), version))
        return self.conversations[-1]

    def client(self, client_id="c", **how):
        return self.open().connected(client_id, timeout=40, **how)

    def admits(self, username=None, password=None):
        with contextlib.suppress(ConnectionRefusedError):
            client = self.open()
            client.connect("", username=username, password=password)
            return client.expect(p.CONNACK).reason == 0
        return False

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        try:
            if self.process and self.process.poll() is None:
                self.stop()
        finally:
            self.log_start = 0
            log = self.log() if self.process else ""
            shutil.rmtree(self.dir)
            if kind is not None:
                diagnose(log[-6000:])
        if TROUBLE.search(log) or "Traceback" in log:
            faults.suspect("a crash")
            raise AssertionError(log)


def container(_):
    return Container()


def need_mosquitto():
    if mosquitto.PROGRAM is None:
        skip("mosquitto is not installed")


def add_user(file, name, password):
    need_mosquitto()
    create = [] if os.path.exists(file) else ["-c"]
    subprocess.run(["mosquitto_passwd", *create, "-b", file, name, password], check=True)


def leave_data(broker):
    """A session with the messages QUEUED, and a retained message."""
    reader = broker.client("reader", clean=False)
    reader.subscribed("queue", qos=1)
    reader.disconnect()
    writer = broker.client("writer")
    for payload in QUEUED:
        writer.published("queue", payload, 1)
    writer.published("state", b"kept", 1, retain=True)


def database(*lines, fill=leave_data):
    """The content of a mosquitto.db."""
    need_mosquitto()
    with mosquitto.Mosquitto("allow_anonymous true", "persistence true", *lines) as broker:
        fill(broker)
        broker.stop()
        with open(broker.path("mosquitto.db"), "rb") as file:
            return file.read()


def take_queue(broker, payloads):
    """A last message shows that the session has no others."""
    writer = broker.client("writer")
    reader = broker.client("reader", clean=False, session_present=1)
    writer.published("queue", b"last", 1)
    for payload in payloads + [b"last"]:
        reader.taken("queue", payload, qos=1)
    reader.pinged()
    reader.disconnect()
    writer.subscribed("state")
    writer.expect_publish("state", b"kept", retain=1)
    writer.disconnect()
