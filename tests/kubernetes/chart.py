# SPDX-License-Identifier: Apache-2.0
"""chart.py - the Helm chart, kubernetes.yaml and the Kubernetes store, against a real API server

`./dev kubernetes` runs this. The tests share the server, and each has a namespace of its own.
"""
import base64
import contextlib
import glob
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import textwrap

import yaml

from api_server import CHART, TOP, ApiServer, Failed
from pod import Pods
from lib import cluster, coordinated
from lib.control import ask
from lib.daemon import BUILD
from lib.exports import Exporter, Hook, Postgres, write_file
from lib.mqtt import Closed
from lib.secure import Websocket
from lib.tap import run, test, within
from lib.wait import wait_until

MANIFEST = os.path.join(TOP, "contrib/cluster/kubernetes.yaml")
OPEN = {"auth": {"enabled": False}}
LIKE_MANIFEST = {**OPEN, "cluster": {"existingSecret": "vibemq-cluster"}, "console": {"access": "loopback"},
                 "autoscaling": {"enabled": True}}
EVERYTHING = {
    "auth": {"users": [{"name": "alice", "password": "a: \"b\" $c"}],
             "acl": {"roles": [{"name": "all", "publish": ["#"], "subscribe": ["#"]}], "authenticated": ["all"]}},
    "tls": {"secretName": "tls"}, "websocket": {"enabled": True}, "autoscaling": {"enabled": True},
    "service": {"type": "LoadBalancer", "spec": {"externalTrafficPolicy": "Local"}},
    "console": {"ingress": {"enabled": True, "host": "mq.example.org", "tlsSecretName": "web", "className": "nginx"},
                "emqxApi": {"enabled": True, "superuserRoles": ["all"]}},
    "config": {"watch_interval": "100ms", "limits": {"max_queued_messages": 10000000}},
    "receipts": {"topics": ["cmd/#"], "options": {"id_property": "command"}},
    "rebalance": {"enabled": True}, "podDisruptionBudget": {"unhealthyPodEvictionPolicy": "AlwaysAllow"},
    "podLabels": {"team": "blue"}, "tolerations": [{"operator": "Exists"}], "image": {"pullSecrets": ["registry"]}}
MONITORED = {"metrics": {"serviceMonitor": {"enabled": True}, "alerts": {"enabled": True}}}
MACHINES = {"m1": {"topology.kubernetes.io/zone": "east"}, "m2": {"topology.kubernetes.io/zone": "west"}, "m3": {}}


def by_name(text):
    return {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(text) if one}


def secret(server, namespace, name, key):
    return base64.b64decode(server.get(namespace, "secret", name)["data"][key]).decode()


def install(server, namespace, values):
    return server.helm("upgrade", "--install", "-n", namespace, "vibemq", CHART, values=values)


def set_certificate(server, namespace, name):
    pair = server.authority.certificate(name, name)
    text = server.kubectl("create", "secret", "tls", "tls", "--cert", pair["cert"], "--key", pair["key"],
                          "--dry-run=client", "-o", "yaml")
    server.kubectl("-n", namespace, "apply", "-f", "-", stdin=text)


@test
@within(300)
def the_store_passes_its_tests_with_this_server(server):
    folder = server.authority.path("for-tests")
    os.mkdir(folder)
    shutil.copy(server.ca_file, folder + "/ca.crt")
    server.add_namespace("test")
    server.kubectl("-n", "test", "create", "serviceaccount", "store")
    server.kubectl("-n", "test", "create", "role", "store", "--verb=get,create,update,delete", "--resource=configmaps")
    server.kubectl("-n", "test", "create", "rolebinding", "store", "--role=store", "--serviceaccount=test:store")
    for name in ("token", "token2"):
        server.write("for-tests/" + name, server.make_token("test", "store"))
    done = subprocess.run([os.path.join(BUILD, "tests/unit/test-remote")], capture_output=True, text=True, check=False,
                          env=dict(os.environ, VMQ_KUBE_URL=server.url, VMQ_KUBE_FOLDER=folder, CK_VERBOSITY="normal"))
    assert done.returncode == 0 and "100%" in done.stdout, done.stdout + done.stderr


@test
def helm_lint_accepts_the_chart(server):
    for values in ({}, LIKE_MANIFEST, {**EVERYTHING, **MONITORED}):
        server.helm("lint", "--strict", CHART, values=values)


@test
def wrong_values_are_refused_by_name(server):
    for values, words in (({"replicas": 3}, "replicas"), ({"cluster": {"replicas": 0}}, "replicas"),
                          ({"auth": {"users": [{"name": "a"}]}}, "password"),
                          ({"auth": {"users": [{"name": "a:b\nc", "password": "d"}]}}, "name"),
                          ({"auth": {"users": [{"name": "a", "password": "ä" * 40}]}}, "more than 72 bytes"),
                          ({"auth": {"enabled": False, "existingSecret": "a"}}, "every client may do everything"),
                          ({"auth": {"enabled": False, "sourcesSecret": "a"}}, "every client may do everything"),
                          ({"autoscaling": {"enabled": True}, "resources": {"requests": None}}, "needs resources"),
                          ({"rebalance": {"rate": 0}}, "rate"),
                          ({"podDisruptionBudget": {"unhealthyPodEvictionPolicy": "Always"}}, "AlwaysAllow"),
                          ({"mqtt": {"enabled": False}}, "no client could connect"),
                          ({"console": {"ingress": {"enabled": True}}}, "needs console.ingress.host"),
                          ({"console": {"access": "loopback", "emqxApi": {"enabled": True}}}, "emqxApi needs"),
                          ({**MONITORED, "console": {"access": "loopback"}}, "need console.access: token")):
        try:
            server.helm("template", CHART, values=values)
        except Failed as failure:
            assert words in str(failure), failure
        else:
            raise AssertionError("accepted: %s" % values)


@test
def the_manifest_is_accepted_and_agrees_with_the_chart(server):
    def essence(one):
        if one["kind"] == "ConfigMap":
            return yaml.safe_load(one["data"]["vibemqd.yaml"])
        if one["kind"] == "StatefulSet":
            one["spec"]["template"]["metadata"]["annotations"].pop("checksum/config", None)
        return {key: value for key, value in one.items() if key != "metadata"}

    server.kubectl("-n", server.add_namespace("manifest"), "apply", "-f", MANIFEST)
    with open(MANIFEST, encoding="utf-8") as file:
        written = by_name(file.read())
    rendered = by_name(server.helm("template", "vibemq", CHART, values=LIKE_MANIFEST))
    assert written.keys() == rendered.keys(), written.keys() ^ rendered.keys()
    for name in written:
        assert essence(written[name]) == essence(rendered[name]), (written[name], rendered[name])


@test
def a_pod_has_a_folder_for_the_copy_of_a_piped_backup(server):
    for values in ({}, {"persistence": {"enabled": False}}):
        objects = by_name(server.helm("template", "vibemq", CHART, values=values))
        pod = objects["StatefulSet", "vibemq"]["spec"]["template"]["spec"]
        mounts = {mount["mountPath"]: mount for mount in pod["containers"][0]["volumeMounts"]}
        assert "/tmp" in mounts and not mounts["/tmp"].get("readOnly"), mounts
        assert {"name": mounts["/tmp"]["name"], "emptyDir": {}} in pod["volumes"], pod["volumes"]


@test
def the_alerts_are_valid_and_concern_only_their_release(server):
    objects = by_name(server.helm("template", "-n", "home", "mq", CHART, values=MONITORED))
    rules = objects["PrometheusRule", "mq-vibemq"]["spec"]
    subprocess.run(["promtool", "check", "rules", server.write("rules.yaml", yaml.safe_dump(rules))], check=True,
                   capture_output=True)
    for rule in rules["groups"][0]["rules"]:
        assert rule["expr"].count('{job="mq-vibemq-console",namespace="home"') >= max(1, rule["expr"].count("vibemq_"))
    monitor = objects["ServiceMonitor", "mq-vibemq"]["spec"]
    chosen = [name for (kind, name), one in objects.items()
              if kind == "Service" and monitor["selector"]["matchLabels"].items() <= one["metadata"]["labels"].items()]
    credentials = monitor["endpoints"][0]["authorization"]["credentials"]
    assert chosen == ["mq-vibemq-console"] and credentials["key"] in objects["Secret", credentials["name"]]["data"]


@test
def generated_secrets_survive_an_upgrade_and_the_cluster_secret_a_new_installation(server):
    namespace = server.add_namespace("upgrade")
    install(server, namespace, {})
    first = secret(server, namespace, "vibemq-cluster", "cluster.secret")
    tokens = server.get(namespace, "secret", "vibemq-console")["data"]
    install(server, namespace, {"replicaCount": 5})
    assert server.get(namespace, "secret", "vibemq-console")["data"] == tokens
    server.helm("uninstall", "-n", namespace, "vibemq")
    install(server, namespace, {})
    assert secret(server, namespace, "vibemq-cluster", "cluster.secret") == first and len(first) >= 32


def render(server, values, *words):
    return by_name(server.helm("template", "vibemq", CHART, *words, values=values))


def config_of(server, values):
    return yaml.safe_load(render(server, values)["ConfigMap", "vibemq"]["data"]["vibemqd.yaml"])


def pod_of(objects):
    return objects["StatefulSet", "vibemq"]["spec"]["template"]


@test
@within(120)
def a_query_reaches_the_broker_as_it_is_written(server):
    """Helm writes a block, or a quoted and folded string if a line ends with a space."""
    for end in "\n", " \n":
        query = end.join(("""SELECT data->'$.a.b' AS "x: #y", -- it's a comment, which is long enough to be folded""",
                          """\t'{{ .Release.Name }}  "$1" \\ $${POD_IP}' AS text""", "FROM message;", ""))
        with Hook() as hook:
            exports = [{"name": "first", "topics": ["a/+"], "republish": "b/+", "select": query},
                       {"name": "second", "topics": ["b/+"], "webhook": hook.url, "method": "PUT", "format": "payload"},
                       {"name": "third", "topics": [], "postgresql": "port=1 host=127.0.0.1", "allow_duplicates": True}]
            text = render(server, {"exports": {"to": exports}})["ConfigMap", "vibemq"]["data"]["vibemqd.yaml"]
            section = re.search(r"(?m)^- name: export\n( .*\n)+", text)[0]
            assert yaml.safe_load(section) == [{"name": "export", "to": exports}], section
            broker = Exporter()
            del broker.settings["plugins"]
            os.mkdir(broker.dir + "/conf.d")
            write_file(broker.dir, "conf.d/chart.yaml", "plugins:\n" + section)
            with broker:
                broker.send(b'{"a":{"b":1}}', topic="a/1")
                broker.await_line("second", exported=1)
            assert hook.requests[0].method == "PUT"
            assert hook.events() == [{"x: #y": 1, "text": '{{ .Release.Name }}  "$1" \\ ${POD_IP}'}], hook.events()


def target_of(objects):
    metric, = objects["HorizontalPodAutoscaler", "vibemq"]["spec"]["metrics"]
    return metric["resource"]["target"]["averageUtilization"]


@test
def the_default_target_of_the_autoscaler_follows_the_request_and_stays_below_a_limit(server):
    for request, limit, given, target in (("500m", None, 0, 180), ("100m", None, 0, 180), (0.9, "4", 0, 100),
                                          ("500m", "500m", 0, 70), ("0.4", 0.6, 0, 105), (2, None, 0, 70),
                                          ("1500m", 4, 0, 70), ("500m", None, 70, 70), (2, 2, 300, 300)):
        values = {"autoscaling": {"enabled": True, "targetCPUUtilization": given},
                  "resources": {"requests": {"cpu": request}, "limits": limit and {"cpu": limit}}}
        assert target_of(render(server, values)) == target, values


@test
def only_the_first_pod_rebalances_and_only_if_that_is_enabled(server):
    def started(values, host):
        command = pod_of(render(server, values))["spec"]["containers"][0]["command"]
        command[2] = command[2].replace("/usr/lib/vibemq/", "echo ").replace("exec vibemqd", "exec echo vibemqd")
        lines = subprocess.check_output(command, env={"PATH": os.defpath, "HOSTNAME": host}, text=True).splitlines()
        lines.remove("vibemqd -c /etc/vibemq/vibemqd.yaml")
        return lines

    enabled = {"rebalance": {"enabled": True, "rate": 7}}
    assert started({}, "vibemq-0") == []
    assert started(enabled, "vibemq-0") == ["rebalance 7"]
    assert started(enabled, "vibemq-10") == started(enabled, "a-0-vibemq-1") == []
    assert pod_of(render(server, enabled)) == pod_of(render(server, {**enabled, "replicaCount": 4}))


@test
def only_the_empty_folders_of_the_chart_are_safe_to_evict_unless_the_user_names_others(server):
    key = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
    pod = pod_of(render(server, {"extraVolumes": [{"name": "mine", "emptyDir": {}}], "podAnnotations": {"a": "b"}}))
    folders = {volume["name"] for volume in pod["spec"]["volumes"] if "emptyDir" in volume}
    annotations = pod["metadata"]["annotations"]
    assert set(annotations[key].split(",")) == folders - {"mine"} and annotations["a"] == "b", annotations
    text = server.helm("template", "vibemq", CHART, values={"podAnnotations": {key: "mine"}})
    assert text.count(key) == 1 and pod_of(by_name(text))["metadata"]["annotations"][key] == "mine"


@test
def a_hung_broker_gets_less_time_than_one_that_stops_and_unready_pods_are_evicted_only_on_request(server):
    namespace = server.add_namespace("evictions")
    for policy in (None, "AlwaysAllow", "IfHealthyBudget"):
        install(server, namespace, {"podDisruptionBudget": {"unhealthyPodEvictionPolicy": policy}} if policy else {})
        assert server.get(namespace, "pdb", "vibemq")["spec"].get("unhealthyPodEvictionPolicy") == policy
    pod = server.get(namespace, "statefulset", "vibemq")["spec"]["template"]["spec"]
    probe = pod["containers"][0]["livenessProbe"]
    assert probe["terminationGracePeriodSeconds"] <= probe["periodSeconds"] < pod["terminationGracePeriodSeconds"], pod


@test
def the_values_of_released_charts_keep_their_meaning(server):
    """They take the place of the defaults, as with `helm upgrade --reuse-values`."""
    chart = shutil.copytree(CHART, server.authority.path("reused"))
    enabled = {"autoscaling": {"enabled": True}, "rebalance": {"enabled": True}}
    released = glob.glob(os.path.join(TOP, "tests/released/*/values.yaml"))
    assert released
    for path in released:
        shutil.copy(path, chart)
        assert by_name(server.helm("template", "vibemq", chart)).keys() == render(server, {}).keys(), path
        assert "vibemq/rebalance" not in server.helm("template", "vibemq", chart), path
        objects = by_name(server.helm("template", "vibemq", chart, values=enabled))
        with open(path, encoding="utf-8") as file:
            target = yaml.safe_load(file)["autoscaling"]["targetCPUUtilization"] or 180     # what 0 stands for
        assert target_of(objects) == target and pod_of(objects) == pod_of(render(server, enabled)), path


@test
def the_numbers_of_user_and_groups_can_be_left_to_the_platform(server):
    def numbers(context, *words):
        pod = render(server, {"podSecurityContext": context}, *words)["StatefulSet", "vibemq"]["spec"]["template"]
        assert pod["spec"]["securityContext"]["runAsNonRoot"]
        return [pod["spec"]["securityContext"].get(key) for key in ("runAsUser", "runAsGroup", "fsGroup")]

    assert numbers({"runAsUser": None, "fsGroup": 1000660000}) == [None, 1883, 1000660000]
    assert numbers({"runAsUser": None, "runAsGroup": None, "fsGroup": None}) == [None] * 3
    assert numbers({"fsGroup": 7}, "--api-versions", "security.openshift.io/v1") == [None, None, 7]


@test
def the_users_of_the_chart_are_read_beside_other_sources(server):
    own, other, tokens = {"users": "/run/secrets/users/passwd"}, {"users": "/more"}, {"jwt": {"keys": "/keys"}}
    for options, sources in (({"sources": [tokens]}, [own, tokens]), ({"sources": [tokens, own]}, [tokens, own]),
                             (other, [own, other])):
        auth = config_of(server, {"auth": {"existingSecret": "a", "options": options}})["plugins"][-1]
        assert auth["sources"] == sources and "users" not in auth, auth


@test
def listeners_are_opened_only_without_auth(server):
    values = {"tls": {"secretName": "tls"}, "websocket": {"enabled": True},
              "config": {"listeners": [{"address": "[::]:1884"}, {"address": "[::]:1885", "allow_anonymous": False}]}}
    for auth, default in ({}, None), (OPEN, True):
        listeners = config_of(server, {**values, **auth})["listeners"]
        assert [one.get("allow_anonymous") for one in listeners] == [default] * 5 + [False], listeners


@test
def ports_of_the_service_can_be_changed_and_added(server):
    extra = {"name": "plant", "port": 1884}
    for change in {"name": "mqtt", "nodePort": 31883}, {"port": 1883, "nodePort": 31883}:
        objects = render(server, {"service": {"type": "NodePort", "spec": {"ports": [change, extra]}}})
        assert objects["Service", "vibemq"]["spec"]["ports"] == [
            {"name": "mqtt", "port": 1883, "targetPort": "mqtt", "nodePort": 31883}, extra]
        assert {"port": 1884} in objects["NetworkPolicy", "vibemq"]["spec"]["ingress"][0]["ports"]


def notes(server, values):
    return server.helm("install", "--dry-run=client", "vibemq", CHART, values=values).partition("\nNOTES:")[2]


@test
def the_notes_say_how_to_log_in_at_a_console_without_a_token(server):
    local = {"console": {"access": "loopback"}}
    assert "vibemqctl user console" in notes(server, local)
    assert "vibemqctl user console" not in notes(server, {**local, **OPEN}) + notes(server, {})


@test
def an_option_wins_over_the_value_beside_it_and_the_notes_warn(server):
    for plugin, name, value, option, wins in (
            ("auth", "allowAnonymous", True, "allow_anonymous", False), ("auth", "acl", {"roles": []}, "acl", "/a"),
            ("cluster", "replicas", 2, "replicas", 1), ("cluster", "existingSecret", "a", "secret_file", "/b")):
        values = {plugin: {name: value, "options": {option: wins}}}
        assert [one[option] for one in config_of(server, values)["plugins"] if one["name"] == plugin] == [wins]
        said = notes(server, values)
        assert "WARNING: %s.%s has no effect" % (plugin, name) in said and "need no password" not in said, said
        assert "WARNING" not in notes(server, {plugin: {name: value}})


@test
def other_values_without_effect_cause_a_warning(server):
    for name, values in (("service.spec.selector", {"service": {"spec": {"selector": {"a": "b"}}}}),
                         ("service.spec.ports", {"service": {"spec": {"ports": [{"name": "wss"}, {"port": 1884}]}}}),
                         ("console.existingSecret", {"console": {"access": "loopback", "existingSecret": "a"}})):
        assert render(server, values)["Service", "vibemq"] == render(server, {})["Service", "vibemq"]
        assert name + " has no effect" in notes(server, values)
    assert "WARNING" not in notes(server, {"service": {"spec": {"ports": [{"port": 1883}, {"name": "a", "port": 1}]}}})


@test
def added_listeners_are_open_in_the_network_policy(server):
    def numbers(values):
        ports = render(server, values)["NetworkPolicy", "vibemq"]["spec"]["ingress"][0]["ports"]
        return [one["port"] for one in ports if one["port"] not in ("mqtt", "console")]

    addresses = ("0.0.0.0:1884", "[::]:1884", "${POD_IP}:1885", "[::]:${A:-1}", "${B:-[::]:1887}", "[::]:${C:-2}",
                 "127.0.0.1:3", "[::1]:4", "localhost:5", "unix:/run/vibemq/a:6")
    values = {"config": {"listeners": [{"address": one} for one in addresses]},
              "service": {"spec": {"ports": [{"name": "plant", "port": 1884}]}},
              "extraEnv": [{"name": "A", "value": "1886"},
                           {"name": "C", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]}
    assert numbers(values) == [1884, 1885, 1886, 1887]
    said = notes(server, values)
    assert said.count("WARNING") == 1 and "the port of the listener [::]:${C:-2}" in said, said
    assert numbers({"extraEnv": [{"name": "VIBEMQ__LISTENERS", "value": "[{address: '[::]:1888'}]"}]}) == [1888]


@test
def with_own_secrets_and_hashes_the_chart_always_renders_the_same(server):
    values = {"cluster": {"existingSecret": "a"}, "console": {"existingSecret": "b"},
              "auth": {"users": [{"name": "alice", "passwordHash": "$y$hash"}]}}
    assert render(server, values) == render(server, values)


def connect_securely(server, pod, port):
    plain = socket.create_connection((cluster.address(pod.i), port))
    return server.authority.context().wrap_socket(plain, server_hostname="localhost")


def shown_name(server, pod):
    with connect_securely(server, pod, 8883) as secure:
        return secure.getpeercert()["subject"][0][0][1]


def status_of(pod, path, token, method="GET"):
    with contextlib.closing(http.client.HTTPConnection(cluster.address(pod.i), 9883)) as connection:
        connection.request(method, path, headers={"Authorization": "Bearer " + token})
        return connection.getresponse().status


@test
@within(300)
def pods_of_the_chart_have_users_tls_websocket_a_console_and_zones(server):
    namespace = server.add_namespace("everything")
    set_certificate(server, namespace, "first")
    install(server, namespace, EVERYTHING)
    with Pods(server, namespace, "vibemq", MACHINES) as pods:
        coordinated.await_copies(pods)
        zones = {line["member"]: line["zone"] for line in ask(pods[1], "cluster") if line["type"] == "member"}
        assert zones == {"vibemq-0": "east", "vibemq-1": "west", "vibemq-2": "m3"}, zones
        anonymous = pods[1].open()
        anonymous.connect("anonymous")
        anonymous.expect_refused(0x87, 5)
        alice = {"username": "alice", "password": EVERYTHING["auth"]["users"][0]["password"].encode()}
        reader = pods[1].client("reader", **alice)
        reader.subscribed("a")
        pods[2].client("writer", **alice).published("a", b"1", 1, retain=True)
        reader.expect_publish("a", b"1")
        Websocket(connect_securely(server, pods[1], 8084)).close()
        Websocket(socket.create_connection((cluster.address(1), 8083))).close()
        tokens = {key: secret(server, namespace, "vibemq-console", key) for key in ("token", "metrics")}
        assert status_of(pods[1], "/metrics", tokens["metrics"]) == 200
        assert status_of(pods[1], "/api/status", tokens["token"]) == 200
        assert status_of(pods[1], "/api/status", "x" * 44) == 401
        assert status_of(pods[1], "/api/log", tokens["metrics"], "POST") == 403

        assert shown_name(server, pods[1]) == "first"
        set_certificate(server, namespace, "second")
        pods[1].mount()
        wait_until(lambda: shown_name(server, pods[1]) == "second", 30, pods[1].log)
        reader.pinged()


@test
@within(300)
def an_upgrade_disconnects_only_the_user_whose_password_has_changed(server):
    def values(password):
        return {"replicaCount": 1, "auth": {"users": [{"name": "ann", "password": password},
                                                      {"name": "bob", "password": "ä: same"}]}}

    def upgrade(password):
        old = secret(server, namespace, "vibemq-users", "passwd")
        install(server, namespace, values(password))
        assert secret(server, namespace, "vibemq-users", "passwd") != old
        pod.mount()
        assert ask(pod, "reload")[0]["type"] == "reloaded"
        pod.await_idle()

    def pod_template():
        return server.get(namespace, "statefulset", "vibemq")["spec"]["template"]

    namespace, released = server.add_namespace("passwords"), server.authority.path("released")
    os.mkdir(released)
    subprocess.run(["tar", "-xC", released], check=True,
                   input=subprocess.check_output(["git", "-C", TOP, "archive", "bf667511:contrib/helm"]))
    server.helm("install", "-n", namespace, "vibemq", released + "/vibemq", values=values("first"))
    with Pods(server, namespace, "vibemq", ["m1"]) as pods:
        (pod,) = pods.nodes
        ann = pod.client("ann", username="ann", password=b"first")
        bob = pod.client("bob", username="bob", password="ä: same".encode())
        upgrade("first")        # from the chart of the last release
        new_pod = pod_template()
        upgrade("first")
        ann.pinged()
        bob.pinged()
        upgrade("second")
        ann.expect_closed(0x87)
        bob.pinged()
    assert pod_template() == new_pod


class ConfigMap:
    """For lib/coordinated.py."""

    def __init__(self, server, namespace):
        self.server, self.namespace = server, namespace
        self.kill, self.start = server.kill, server.start

    def kubectl(self, *words, stdin=""):
        return self.server.kubectl("-n", self.namespace, *words, stdin=stdin)

    def read(self):
        return base64.b64decode(self.kubectl("get", "configmap", "vibemq-map", "--ignore-not-found",
                                             "-o", "jsonpath={.binaryData.map}")) or None

    def exchange(self, value):
        old = self.read()
        entries = {"binaryData": {"map": base64.b64encode(value or b"").decode()}}
        if value is None:
            self.kubectl("delete", "configmap", "vibemq-map")
        elif old is None:
            self.server.create(self.namespace, {"kind": "ConfigMap", "metadata": {"name": "vibemq-map"}, **entries})
        else:
            self.kubectl("patch", "configmap", "vibemq-map", "-p", json.dumps(entries))
        return old


@test
@within(600)
def pods_of_the_manifest_fail_over_and_outlast_the_faults_of_the_store(server):
    namespace = server.add_namespace("faults")
    server.kubectl("-n", namespace, "create", "secret", "generic", "vibemq-cluster",
                   "--from-literal=cluster.secret=" + "x" * 44)
    server.kubectl("-n", namespace, "apply", "-f", MANIFEST)
    with Pods(server, namespace, "vibemq", MACHINES) as pods:
        coordinated.live_through_faults(pods, ConfigMap(server, namespace))


@test
@within(600)
def two_pods_without_volumes_fail_over_with_a_new_token_and_after_their_role_was_missing(server):
    namespace = server.add_namespace("tokens")
    values = {**OPEN, "persistence": {"enabled": False}}
    install(server, namespace, values)
    with Pods(server, namespace, "vibemq", ("m1", "m2")) as pods:
        coordinated.await_copies(pods)
        with coordinated.problem(pods, "Unauthorized; check that the pod's service account exists"):
            server.kubectl("-n", namespace, "delete", "serviceaccount", "vibemq")
        with coordinated.recovery(pods):
            install(server, namespace, values)
            for pod in pods.nodes:
                pod.renew_token()
        with coordinated.problem(pods, "bind a Role"):
            server.kubectl("-n", namespace, "delete", "rolebinding", "vibemq")
        with coordinated.recovery(pods):
            install(server, namespace, values)
        coordinated.check_failover(pods[2], pods[1])


@test
@within(300)
def a_pod_reads_its_users_from_postgresql_with_the_password_of_a_secret(server):
    def set_password(password):
        db.sql("ALTER USER broker PASSWORD '%s'" % password)
        db.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'broker'")
        text = server.kubectl("create", "secret", "generic", "fleet-db", "--from-literal=password=" + password,
                              "--from-file=ca.crt=" + server.ca_file, "--dry-run=client", "-o", "yaml")
        server.kubectl("-n", namespace, "apply", "-f", "-", stdin=text)

    def logs_in():
        client = pod.open()
        client.connect("pump7", username="pump7", password="PASSWORD")
        with contextlib.suppress(Closed):       # as when the database fails
            return client.receive(30).reason == 0
        return False

    def shown(page, pattern):
        with open(os.path.join(TOP, "docs", page), encoding="utf-8") as file:
            return re.search(pattern, file.read().partition("# Users in PostgreSQL")[2])[1]

    namespace, db, pair = server.add_namespace("database"), Postgres(), server.authority.certificate("db")
    db.settings += ["ssl=on", *("ssl_%s_file=%s" % (kind, db.own(shutil.copy(pair[kind], db.dir))) for kind in pair)]
    text = textwrap.dedent(shown("kubernetes.md", r"(    auth:\n(?:    .*\n)+)"))
    values = yaml.safe_load(text.replace("db.example.org/fleet", "localhost:%d/postgres" % db.port))
    with db:
        db.sql(shown("users-and-tls.md", r"```sql\n([^`]*)"))
        set_password("first")
        install(server, namespace, {**values, "replicaCount": 1, "config": {"watch_interval": "100ms"}})
        with Pods(server, namespace, "vibemq", ["m1"]) as pods:
            (pod,) = pods.nodes
            wait_until(logs_in, 60, pod.log)
            set_password("second")
            assert not logs_in()
            pod.mount()
            wait_until(logs_in, 60, pod.log)


with ApiServer() as shared:
    for machine, labels in MACHINES.items():
        shared.create("default", {"kind": "Node", "metadata": {"name": machine, "labels": labels}})
    run(given=lambda _: contextlib.nullcontext(shared))
