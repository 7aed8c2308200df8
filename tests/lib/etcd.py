# SPDX-License-Identifier: Apache-2.0
"""etcd.py - an etcd of one member, on loopback"""
import base64
import http.client
import json
import os
import shutil
import socket
import subprocess
import tempfile

from lib.cluster import free_port
from lib.daemon import die_with_parent
from lib.tap import PATIENCE
from lib.wait import wait_until

KEY = b"/vibemq/vibemq/map"


def encode(data):
    return base64.b64encode(data).decode()


class Etcd:
    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="vibemq-etcd-")
        self.port, self.peer_port = free_port(socket.SOCK_STREAM), free_port(socket.SOCK_STREAM)
        self.url = "http://127.0.0.1:%d" % self.port
        self.process = None

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.__exit__()
            raise

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.dir)

    def start(self):
        peer = "http://127.0.0.1:%d" % self.peer_port
        with open(os.path.join(self.dir, "log"), "ab") as log:
            self.process = subprocess.Popen(
                ["etcd", "--data-dir", "data", "--listen-client-urls", self.url, "--advertise-client-urls", self.url,
                 "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                 "--initial-cluster", "default=" + peer, "--bcrypt-cost=4", "--heartbeat-interval=50",
                 "--election-timeout=250"], cwd=self.dir, stdout=log, stderr=log, preexec_fn=die_with_parent)
        wait_until(self.answers, 60, "an answer of etcd")
        return self

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def answers(self):
        assert self.process.poll() is None, "etcd has ended"
        try:
            return self.call("maintenance/status").get("leader")
        except (OSError, AssertionError):
            return False

    def call(self, path, **request):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30 * PATIENCE)
        try:
            connection.request("POST", "/v3/" + path, json.dumps(request))
            answer = connection.getresponse()
            assert answer.status == 200, answer.read()
            return json.load(answer)
        finally:
            connection.close()

    def read(self):
        pairs = self.call("kv/range", key=encode(KEY)).get("kvs")
        return base64.b64decode(pairs[0]["value"]) if pairs else None

    def exchange(self, value):
        """Replaces the cluster map, or deletes it for None. Returns what was there."""
        if value is None:
            old = self.call("kv/deleterange", key=encode(KEY), prev_kv=True)["prev_kvs"][0]
        else:
            old = self.call("kv/put", key=encode(KEY), value=encode(value), prev_kv=True).get("prev_kv")
        return base64.b64decode(old["value"]) if old else None
