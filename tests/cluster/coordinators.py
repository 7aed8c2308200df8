# SPDX-License-Identifier: Apache-2.0
"""coordinators.py - nodes whose cluster map is in etcd, or in a mock of Kubernetes' API server

`./dev kubernetes` does the same with a real API server.
"""
import contextlib
import os
import subprocess
import tempfile

from lib import coordinated
from lib.cluster import Cluster, Node
from lib.etcd import Etcd
from lib.kube_mock import NAMESPACE, KubeMock, failure
from lib.machine import need_ipv6
from lib.service import Handler, Service
from lib.tap import run, test, within
from lib.wait import wait_until

for variable in [name for name in os.environ if name.startswith("KUBE")]:
    del os.environ[variable]

# A node that is killed is noticed at once; one that a busy machine holds up must not count as dead.
QUICK = {"gossip_interval": "200ms", "takeover_after": "60s", "settings": {"workers": 1}}

# A write that is given up may still succeed, and the tests would take that problem for the one that they have made.
PATIENT = {"timeout": "60s"}


def write(folder, name, text):
    with open(os.open(os.path.join(folder, name + ".new"), os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        file.write(text)
    os.rename(os.path.join(folder, name + ".new"), os.path.join(folder, name))
    return os.path.join(folder, name)


@contextlib.contextmanager
def folder_with_secret(_):
    with tempfile.TemporaryDirectory() as folder:
        write(folder, "secret", "x" * 44)
        yield folder


def in_etcd(folder, **options):
    return {"secret_file": folder + "/secret", "coordinator": "etcd", "etcd": {**PATIENT, **options}}


def in_kubernetes(folder, mock, **options):
    return {"secret_file": folder + "/secret", "coordinator": "kubernetes",
            "kubernetes": {"api_server": mock.url, "ca_file": mock.ca_file, "token_file": mock.token_file,
                           "namespace": NAMESPACE, **PATIENT, **options}}


@test
@within(300)
def nodes_outlast_the_faults_of_etcd_and_fail_over(folder):
    with Etcd() as etcd, Cluster(3, **QUICK, **in_etcd(folder, endpoints=[etcd.url])) as nodes:
        coordinated.live_through_faults(nodes, etcd)


@test
@within(120)
def a_node_with_a_wrong_password_says_so_and_starts_when_the_file_is_corrected(folder):
    with Etcd() as etcd:
        etcd.call("auth/user/add", name="root", password="right")
        etcd.call("auth/user/grant", user="root", role="root")
        etcd.call("auth/enable")
        node = Node(1, **QUICK, **in_etcd(folder, endpoints=[etcd.url], user="root",
                                          password_file=write(folder, "password", "mistaken\n")))
        with contextlib.closing(node.spawn()):
            wait_until(lambda: node.logged("invalid user ID or password; check the user"), 30, node.log)
            assert not node.logged("broker: ready|mistaken")
            write(folder, "password", "right\n")
            wait_until(lambda: node.logged("broker: ready"), 30, node.log)
            node.stop()


@test
@within(300)
def two_nodes_fail_over_through_an_api_server_with_an_ipv6_address(folder):
    need_ipv6()
    with KubeMock(folder, "::1") as mock, Cluster(2, **QUICK, **in_kubernetes(folder, mock)) as nodes:
        coordinated.await_copies(nodes)
        for fault, words in ((failure(429, "TooManyRequests", "later\nplease"), r"later\nplease; check the load"),
                             ((404, "no such page"), "status 404; check that api_server is")):
            with coordinated.problem(nodes, words):
                mock.fault = fault
        with coordinated.problem(nodes, "Unauthorized"):
            mock.tokens, mock.fault = {"third.token"}, None
        with coordinated.recovery(nodes):
            write(folder, "token", "third.token")
        with coordinated.problem(nodes, "update is forbidden; bind a Role"):
            mock.is_read_only = True
        with coordinated.recovery(nodes):
            mock.is_read_only = False
        coordinated.check_failover(nodes[2], nodes[1])
        assert list(mock.objects) == ["vibemq-map"]


@test
@within(300)
def nodes_get_their_password_before_etcd_asks_for_it(folder):
    login = {"user": "root", "password_file": write(folder, "password", "right")}
    with Etcd() as etcd, Cluster(2, **QUICK, **in_etcd(folder, endpoints=[etcd.url], **login)) as nodes:
        coordinated.await_copies(nodes)
        etcd.call("auth/user/add", name="root", password="right")
        etcd.call("auth/user/grant", user="root", role="root")
        etcd.call("auth/enable")
        coordinated.check_failover(nodes[2], nodes[1])


@test
@within(300)
def a_full_etcd_is_reported_before_a_failover_needs_it(folder):
    with Etcd() as etcd, Cluster(2, **QUICK, **in_etcd(folder, endpoints=[etcd.url])) as nodes:
        coordinated.await_copies(nodes)
        alarm = {"memberID": etcd.call("maintenance/status")["leader"], "alarm": "NOSPACE"}
        with coordinated.problem(nodes, "space exceeded; compact and defragment"):
            etcd.call("maintenance/alarm", action="ACTIVATE", **alarm)
        with coordinated.recovery(nodes):
            etcd.call("maintenance/alarm", action="DEACTIVATE", **alarm)


class Gateway(Handler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(b"HTTP/1.0 400 Bad Request\r\n\r\nno CommonName, please\n")
        self.close_connection = True


@test
@within(120)
def a_refusal_in_plain_text_is_logged_with_its_remedy(folder):
    with contextlib.closing(Service()) as gateway:
        gateway.RequestHandlerClass = Gateway
        node = Node(1, **QUICK, **in_etcd(folder, endpoints=["http://127.0.0.1:%d" % gateway.server_port]))
        with contextlib.closing(node.spawn()):
            wait_until(lambda: node.logged("no CommonName, please.* a certificate without a Common Name"), 30, node.log)


def refusal(options):
    with contextlib.closing(Node(1, **options)) as node:
        done = subprocess.run([node.binary, "--check-config", "-c", node.write_settings()], text=True, check=False,
                              capture_output=True, env=dict(os.environ, VMQ_PLUGIN_DIR=node.plugin_dir))
    assert done.returncode == 78, (options, done)
    return done.stdout + done.stderr


@test
def wrong_options_are_refused_with_their_place_and_the_remedy(folder):
    with KubeMock(folder) as mock:
        url, empty = "http://127.0.0.1:1", write(folder, "empty", "\n")
        for options, words in (
            ({**in_etcd(folder, endpoints=[url]), "coordinator": "builtin"}, 'add "coordinator: etcd"'),
            ({"coordinator": "etcd", "etcd": {"endpoints": [url]}}, "set secret_file"),
            ({"coordinator": "etcd", "secret_file": folder + "/secret"}, "the section is missing"),
            (in_etcd(folder, endpoints=[]), "name at least one"),
            (in_etcd(folder, endpoints=["127.0.0.1:1"]), "write http://host:2379"),
            (in_etcd(folder, endpoints=["http://a:hidden@127.0.0.1:1"]), "without a user and a password"),
            (in_etcd(folder, endpoints=[url], ca_file=mock.ca_file), "is not encrypted"),
            (in_etcd(folder, endpoints=[url], user="a"), "set password_file, too"),
            (in_etcd(folder, endpoints=[url], user="a", password_file=empty), "write the password into it"),
            (in_kubernetes(folder, mock, api_server=url), "others could read the token"),
            (in_kubernetes(folder, mock, namespace="a/../b"), "does not accept the name"),
            ({**in_kubernetes(folder, mock), "cluster_id": "My Home"}, "set config_map"),
            (in_kubernetes(folder, mock, token_file=empty), "the file is empty"),
            (in_kubernetes(folder, mock, ca_file=folder + "/none"), "ca_file: cannot read"),
        ):
            text = refusal(options)
            assert words in text and "vibemqd.yaml:" in text and "hidden" not in text, (options, text)


run(given=folder_with_secret)
