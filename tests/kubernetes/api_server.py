# SPDX-License-Identifier: Apache-2.0
"""api_server.py - a real kube-apiserver with its etcd, on loopback, and kubectl and helm for it

There is no kubelet, scheduler or controller: objects are checked and stored, and nothing comes of them. Each
program gets this server by name, so that no test can reach a cluster of the user.
"""
import json
import os
import secrets
import socket
import subprocess

import yaml

from lib.cluster import free_port
from lib.daemon import die_with_parent
from lib.etcd import Etcd
from lib.secure import Authority
from lib.wait import wait_until

TOP = os.environ["VMQ_TOP_SRCDIR"]
CHART = os.path.join(TOP, "contrib/helm/vibemq")

for variable in [name for name in os.environ if name.startswith(("KUBE", "HELM_"))]:
    del os.environ[variable]


class Failed(AssertionError):
    pass


class ApiServer:
    def __init__(self):
        self.etcd, self.authority = Etcd(), Authority()
        self.port = free_port(socket.SOCK_STREAM)
        self.url = "https://127.0.0.1:%d" % self.port
        self.ca_file = self.authority.path("ca.pem")
        self.pair = self.authority.certificate("server")
        self.process = None
        token = secrets.token_hex(16)
        self.tokens = self.write("tokens.csv", "%s,admin,1,system:masters\n" % token)
        self.config = self.write("kubeconfig", json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": self.ca_file}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))

    def write(self, name, text):
        with open(os.open(self.authority.path(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            file.write(text)
        return self.authority.path(name)

    def __enter__(self):
        try:
            self.etcd.start()
            return self.start()
        except BaseException:
            self.__exit__()
            raise

    def __exit__(self, *_):
        self.kill()
        self.etcd.__exit__()
        self.authority.__exit__()

    def start(self):
        with open(self.authority.path("log"), "ab") as log:
            self.process = subprocess.Popen(
                ["kube-apiserver", "--etcd-servers", self.etcd.url, "--bind-address=127.0.0.1",
                 "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--secure-port=%d" % self.port,
                 "--tls-cert-file", self.pair["cert"], "--tls-private-key-file", self.pair["key"],
                 "--token-auth-file", self.tokens, "--authorization-mode=RBAC", "--service-account-issuer", self.url,
                 "--service-account-key-file", self.pair["cert"],
                 "--service-account-signing-key-file", self.pair["key"],
                 "--service-cluster-ip-range=10.96.0.0/24", "--feature-gates=PodTopologyLabelsAdmission=true"],
                stdout=log, stderr=log, preexec_fn=die_with_parent)
        wait_until(self.is_ready, 120, self.log)
        return self

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def log(self):
        with open(self.authority.path("log"), errors="replace") as file:
            return file.read()[-3000:]

    def is_ready(self):
        assert self.process.poll() is None, self.log()
        try:
            socket.create_connection(("127.0.0.1", self.port)).close()
            return self.kubectl("get", "--raw", "/readyz") == "ok"
        except (OSError, Failed):
            return False

    def run(self, program, *words, stdin=""):
        """A warning of the API server, such as one about the security of pods, is a failure, too."""
        done = subprocess.run([program, "--kubeconfig", self.config, *words], input=stdin, text=True, check=False,
                              capture_output=True, env=dict(os.environ, HOME=self.authority.dir))
        if done.returncode != 0 or "Warning:" in done.stderr:
            raise Failed("%s %s: %s%s" % (program, " ".join(words), done.stdout, done.stderr))
        return done.stdout

    def kubectl(self, *words, stdin=""):
        return self.run("kubectl", *words, stdin=stdin)

    def helm(self, *words, values=None):
        return self.run("helm", *words, *(() if values is None else ("-f", "-")), stdin=yaml.safe_dump(values))

    def get(self, namespace, kind, name):
        return json.loads(self.kubectl("-n", namespace, "get", kind, name, "-o", "json"))

    def create(self, namespace, one):
        self.kubectl("-n", namespace, "create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", **one}))

    def add_namespace(self, name):
        """Its pods must meet the strictest of the Pod Security Standards."""
        labels = {"pod-security.kubernetes.io/" + mode: "restricted" for mode in ("enforce", "warn")}
        self.create(name, {"kind": "Namespace", "metadata": {"name": name, "labels": labels}})
        return name

    def make_token(self, namespace, account, *options):
        return self.kubectl("-n", namespace, "create", "token", account, *options).strip()
