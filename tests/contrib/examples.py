# SPDX-License-Identifier: Apache-2.0
"""examples.py - checks the files in contrib

vibemqd must accept each configuration. In the files for Docker Compose and Kubernetes, names, ports
and labels that refer to each other must agree.
"""
import os
import re
import subprocess
import tempfile

from lib.daemon import BUILD
from lib.secure import Authority
from lib.tap import run, skip, test

try:
    import yaml
except ImportError:
    yaml = None

TOP = os.environ["VMQ_TOP_SRCDIR"]
CLUSTER = os.path.join(TOP, "contrib", "cluster")
LABEL = {"app": "vibemq"}
SECRET = "/run/secrets/vibemq/cluster.secret"
JOURNAL = "/var/lib/vibemq"     # the default of the plugin persist
MADE_LATER = {SECRET: "x" * 44, "/etc/vibemq/cluster.secret": "x" * 44, "/etc/vibemq/passwd": "",
              "/run/secrets/vibemq/console.token": "x" * 44}


def documents(name):
    if yaml is None:
        skip("needs python3-yaml")
    with open(os.path.join(CLUSTER, name), encoding="utf-8") as file:
        return list(yaml.safe_load_all(file))


def assert_accepted(text, **environment):
    """Instead of the files that an administrator makes later, there are some in a temporary folder."""
    environment = dict(os.environ, VMQ_PLUGIN_DIR=os.path.join(BUILD, ".libs"), **environment)
    with tempfile.TemporaryDirectory() as folder:
        for theirs, content in MADE_LATER.items():
            ours = os.path.join(folder, os.path.basename(theirs))
            text = text.replace(theirs, ours)
            with open(ours, "w", encoding="utf-8") as file:
                file.write(content)
        path = os.path.join(folder, "vibemqd.yaml")
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        done = subprocess.run([os.path.join(BUILD, "vibemqd"), "--check-config", "-c", path], env=environment,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == 0, done.stdout.decode()


def host_ports(service):
    """All ports of the host that the service may use, as (number, protocol)."""
    ports = set()
    for port in service.get("ports", ()):
        protocol = port.partition("/")[2] or "tcp"
        first, _, last = port.split(":")[-2].partition("-")
        ports |= {(n, protocol) for n in range(int(first), int(last or first) + 1)}
    return ports


@test
def the_configurations_of_the_nodes_are_accepted():
    for path in ("cluster/node1.yaml", "cluster/node2.yaml", "cluster/node3.yaml"):
        with open(os.path.join(TOP, "contrib", path), encoding="utf-8") as file:
            assert_accepted(file.read())


@test
def the_image_accepts_the_variables_for_a_raspberry_pi():
    with open(os.path.join(TOP, "docs/one-node.md"), encoding="utf-8") as file:
        variables = dict(re.findall(r"`(VIBEMQ__\w+)=(\w+)`", file.read()))
    assert variables
    with open(os.path.join(TOP, "contrib/docker/vibemqd.yaml"), encoding="utf-8") as file:
        assert_accepted(file.read(), **{"VIBEMQ_ALLOW_ANONYMOUS": "true", **variables})


@test
def the_packages_have_a_file_for_each_plugin():
    """It is accepted as it is, and without the comment signs."""
    folder = os.path.join(TOP, "contrib", "debian")
    for plugin in ("auth", "bridge", "cluster", "export", "http", "persist", "receipts", "sparkplug"):
        with open(os.path.join(folder, plugin + ".yaml"), encoding="utf-8") as file:
            text = file.read()
        assert_accepted(text)
        comment, _, options = text.partition("plugins:\n")
        options = "plugins:\n" + options.replace("\n#", "\n").removeprefix("#")
        assert "  - name: %s\n" % plugin in options and "vibemq-%s(7)" % plugin in comment, text
        assert_accepted(options)


@test
def the_files_that_compose_uses_exist():
    compose = documents("compose.yaml")[0]
    for name, service in compose["services"].items():
        build = service["build"]
        build = {"context": build} if isinstance(build, str) else build
        dockerfile = os.path.join(CLUSTER, build["context"], build.get("dockerfile", "Dockerfile"))
        assert os.path.exists(dockerfile), (name, dockerfile)
        for volume in service.get("volumes", ()):
            source = volume.split(":")[0]
            assert source in compose["volumes"] or os.path.exists(os.path.join(CLUSTER, source)), (name, volume)


def run_with_fake_chgrp(folder, command):
    """Returns what the program chgrp would have been called with: only root can change groups."""
    with tempfile.TemporaryDirectory() as programs:
        with open(os.path.join(programs, "chgrp"), "w", encoding="utf-8") as file:
            file.write('#!/bin/sh\necho "$@"\n')
        os.chmod(file.name, 0o755)
        return subprocess.run(command, check=True, cwd=folder, stdout=subprocess.PIPE,
                              env=dict(os.environ, PATH=programs + ":" + os.environ["PATH"])).stdout


@test
def compose_makes_a_secret_once_that_the_nodes_can_read():
    services = documents("compose.yaml")[0]["services"]
    maker = services["secret"]
    assert os.path.join(maker["working_dir"], "cluster.secret") == SECRET, maker
    for name in ("node1", "node2", "node3"):
        assert ("node1" if name == "node2" else "secret") in services[name]["depends_on"], name
        assert "secret:%s:ro" % maker["working_dir"] in services[name]["volumes"], name
    with tempfile.TemporaryDirectory() as folder:
        command = maker["entrypoint"] + [maker["command"][0].replace("$$", "$")]
        assert run_with_fake_chgrp(folder, command) == b"1883 new\n" * 2
        assert sorted(os.listdir(folder)) == ["cluster.secret", "console.token"]
        path = os.path.join(folder, "cluster.secret")
        with open(path, "rb") as file:
            secret = file.read()
        assert len(secret) == 45 and os.stat(path).st_mode & 0o777 == 0o640, secret
        assert run_with_fake_chgrp(folder, command) == b""
        with open(path, "rb") as file:
            assert file.read() == secret, "the second start has made another secret"


@test
def no_two_nodes_of_compose_share_a_journal():
    services = documents("compose.yaml")[0]["services"]
    volumes = [volume for service in services.values() for volume in service.get("volumes", ())
               if volume.endswith(JOURNAL)]
    assert volumes == ["journal%d:%s" % (i, JOURNAL) for i in (1, 3)], volumes


@test
def the_node_that_changes_its_name_has_no_disk_and_stops_first():
    assert [plugin["name"] for plugin in documents("node2.yaml")[0]["plugins"]] == ["cluster"]
    assert documents("compose.yaml")[0]["services"]["node2"]["depends_on"].keys() == {"node1", "node3"}


@test
def compose_publishes_no_port_of_the_cluster_and_the_others_on_loopback():
    """The nodes admit every client, and the ports that Docker publishes bypass the firewall."""
    for name, service in documents("compose.yaml")[0]["services"].items():
        for port in service.get("ports", ()):
            assert port.startswith("127.0.0.1:") and port.endswith((":1883", ":9883")), (name, port)


@test
def no_two_services_of_compose_use_the_same_port_of_the_host():
    taken = {}
    services = documents("compose.yaml")[0]["services"]
    for name, service in services.items():
        for port in host_ports(service):
            assert port not in taken, (port, name, taken[port])
            taken[port] = name
    documented = {"node1": 1883, "node2-proxy": 1884, "node3": 1885}
    assert {taken[port, "tcp"]: port for port in documented.values()} == documented, taken
    assert len(host_ports(services["node2"])) >= 3, "too few ports for three replicas"


@test
def the_file_that_replicas_share_has_no_node_id():
    plugins = documents("node2.yaml")[0]["plugins"]
    assert "node_id" not in plugins[0], plugins


@test
def the_package_sets_the_group_of_the_configuration_folder():
    """vibemq-passwd gives a new file the group of its folder, so that the broker can read it."""
    script = os.path.join(os.path.abspath(TOP), "contrib/debian/vibemqd.postinst")
    for arguments, expected in ((("configure", ""), b"vibemq /etc/vibemq\n"), (("configure", "0.1.0-1"), b"")):
        assert run_with_fake_chgrp(".", ["sh", script, *arguments]) == expected, arguments


def by_kind():
    return {(one["kind"], one["metadata"]["name"]): one for one in documents("kubernetes.yaml")}


def container(objects):
    return objects["StatefulSet", "vibemq"]["spec"]["template"]["spec"]["containers"][0]


@test
def the_configuration_for_kubernetes_is_accepted():
    """What a pod would provide is named here. The check connects to no server."""
    config = yaml.safe_load(by_kind()["ConfigMap", "vibemq"]["data"]["vibemqd.yaml"])
    with Authority() as authority:
        config["plugins"][0]["kubernetes"].update(api_server="https://127.0.0.1:1", namespace="test",
                                                  token_file=SECRET, ca_file=authority.path("ca.pem"))
        for address in ("192.0.2.1", "2001:db8::1"):
            assert_accepted(yaml.safe_dump(config), POD_IP=address)


@test
def all_kubernetes_objects_have_the_label_that_selects_them():
    objects = by_kind()
    for name, one in objects.items():
        assert one["metadata"]["labels"] == LABEL, name
    for name in ("vibemq", "vibemq-headless"):
        assert objects["Service", name]["spec"]["selector"] == LABEL, name
    spec = objects["StatefulSet", "vibemq"]["spec"]
    assert spec["selector"]["matchLabels"] == spec["template"]["metadata"]["labels"] == LABEL, spec
    for kind, key in (("NetworkPolicy", "podSelector"), ("PodDisruptionBudget", "selector")):
        assert objects[kind, "vibemq"]["spec"][key]["matchLabels"] == LABEL, kind


@test
def pods_find_each_other_by_the_headless_service():
    objects = by_kind()
    headless = objects["Service", "vibemq-headless"]["spec"]
    config = yaml.safe_load(objects["ConfigMap", "vibemq"]["data"]["vibemqd.yaml"])
    gossip = next(port["port"] for port in headless["ports"] if port["name"] == "gossip")
    assert headless["clusterIP"] == "None" and headless["publishNotReadyAddresses"], headless
    assert objects["StatefulSet", "vibemq"]["spec"]["serviceName"] == "vibemq-headless"
    assert config["plugins"][0]["seeds"] == ["vibemq-headless:%d" % gossip], config


@test
def pods_may_reach_the_config_map_with_the_cluster_map():
    objects = by_kind()
    config = yaml.safe_load(objects["ConfigMap", "vibemq"]["data"]["vibemqd.yaml"])
    name = config["plugins"][0]["kubernetes"]["config_map"]
    assert objects["Role", "vibemq"]["rules"][1]["resourceNames"] == [name], name


@test
def only_pods_reach_the_ports_for_gossip_and_links_and_nothing_else_is_open():
    def opened(rule):
        return {numbers[port["port"], port.get("protocol", "TCP")] for port in rule["ports"]}

    objects = by_kind()
    numbers = {(port["name"], port.get("protocol", "TCP")): (port["containerPort"], port.get("protocol", "TCP"))
               for port in container(objects)["ports"]}
    for_all, for_pods = objects["NetworkPolicy", "vibemq"]["spec"]["ingress"]
    assert opened(for_all) == {(1883, "TCP")}, for_all
    assert opened(for_pods) == {(7946, "UDP"), (7947, "TCP")}, for_pods
    assert for_pods["from"] == [{"podSelector": {"matchLabels": LABEL}}], for_pods


@test
def ports_volumes_and_probes_of_a_pod_exist():
    objects = by_kind()
    one = container(objects)
    ports = {port["name"]: port.get("protocol", "TCP") for port in one["ports"]}
    for name in ("vibemq", "vibemq-headless"):
        for port in objects["Service", name]["spec"]["ports"]:
            assert ports[port["targetPort"]] == port.get("protocol", "TCP"), (name, port)
    spec = objects["StatefulSet", "vibemq"]["spec"]
    volumes = {volume["name"] for volume in spec["template"]["spec"]["volumes"]}
    volumes |= {claim["metadata"]["name"] for claim in spec["volumeClaimTemplates"]}
    mounts = {mount["name"]: mount["mountPath"] for mount in one["volumeMounts"]}
    assert mounts.keys() == volumes
    assert mounts["secret-vibemq"] == os.path.dirname(SECRET)
    assert mounts["journal"] == JOURNAL
    assert one["readinessProbe"]["exec"] != one["livenessProbe"]["exec"], "the probes must differ"
    with open(os.path.join(TOP, "contrib", "docker", "Dockerfile"), encoding="utf-8") as file:
        assert one["readinessProbe"]["exec"]["command"][0] in file.read()


@test
def the_autoscaler_scales_the_nodes():
    objects = by_kind()
    spec = objects["HorizontalPodAutoscaler", "vibemq"]["spec"]
    assert (spec["scaleTargetRef"]["kind"], spec["scaleTargetRef"]["name"]) in objects
    assert "replicas" not in objects["StatefulSet", "vibemq"]["spec"], "applying the file again would undo scaling"
    assert 1 < spec["minReplicas"] < spec["maxReplicas"], spec


run()
