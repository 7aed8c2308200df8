# SPDX-License-Identifier: Apache-2.0
"""pod.py - does for a pod of a StatefulSet what controller, scheduler and kubelet would, without a container

The pod is made at the API server. Its volumes become folders, and the daemon runs with the configuration that is
in them. Only what a container would provide is changed: the paths lead into these folders, the addresses are on
loopback, and the API server and the files of the service account are named.
"""
import base64
import json
import os
import re

import yaml

from lib import cluster
from lib.daemon import Daemon
from lib.tap import diagnose

FIELDS = {"status.podIP": lambda pod: cluster.address(pod.i),
          "spec.nodeName": lambda pod: pod.object["spec"]["nodeName"],
          "metadata.labels['topology.kubernetes.io/zone']":
              lambda pod: pod.object["metadata"]["labels"].get("topology.kubernetes.io/zone", "")}


class Pod(cluster.Node):
    def __init__(self, server, namespace, owner, i, machine):
        Daemon.__init__(self, name="%s-%d" % (owner, i - 1))
        self.server, self.namespace, self.i = server, namespace, i
        self.options = {"node_id": self.name}
        self.control = self.path("/run/vibemq/control.sock")
        spec = server.get(namespace, "statefulset", owner)["spec"]
        template = spec["template"]
        template["metadata"]["name"] = self.name
        template["spec"]["volumes"] += [{"name": claim["metadata"]["name"], "emptyDir": {}}
                                        for claim in spec.get("volumeClaimTemplates", ())]
        server.create(namespace, {"kind": "Pod", **template})
        server.kubectl("create", "--raw", "/api/v1/namespaces/%s/pods/%s/binding" % (namespace, self.name), "-f", "-",
                       stdin=json.dumps({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": self.name},
                                         "target": {"kind": "Node", "name": machine}}))
        self.object = server.get(namespace, "pod", self.name)
        self.container = self.object["spec"]["containers"][0]
        self.mount()
        self.renew_token()

    def path(self, inside):
        return self.dir + inside

    def put(self, inside, content):
        with open(os.open(self.path("/new"), os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            file.write(content)
        os.rename(self.path("/new"), self.path(inside))

    def mount(self):
        """Also for a running pod, when a Secret has changed."""
        volumes = {volume["name"]: volume for volume in self.object["spec"]["volumes"]}
        for mount in self.container["volumeMounts"]:
            volume, folder = volumes[mount["name"]], mount["mountPath"]
            os.makedirs(self.path(folder), exist_ok=True)
            if "secret" in volume:
                for key, value in self.read("secret", volume["secret"]["secretName"]).items():
                    self.put(folder + "/" + key, base64.b64decode(value))
            elif "configMap" in volume:
                for key, value in self.read("configmap", volume["configMap"]["name"]).items():
                    self.put(folder + "/" + key, (self.adapt(value) if key == "vibemqd.yaml" else value).encode())

    def read(self, kind, name):
        return self.server.get(self.namespace, kind, name)["data"]

    def renew_token(self):
        self.put("/token", self.server.make_token(self.namespace, self.object["spec"]["serviceAccountName"],
                                                  "--bound-object-kind=Pod", "--bound-object-name", self.name).encode())

    def adapt(self, text):
        text = re.sub(r"/(etc|run)/", lambda found: self.path(found[0]), text)
        text = re.sub(r"(\[::]|127\.0\.0\.1):", cluster.address(self.i) + ":", text)
        config = yaml.safe_load(text)
        plugins = {plugin["name"]: plugin for plugin in config["plugins"]}
        plugins["cluster"].update(node_id=self.name, gossip_addr="${POD_IP}:7946", peer_addr="${POD_IP}:7947",
                                  seeds=[cluster.address(i) + ":7946" for i in (1, 2, 3)])
        plugins["cluster"]["kubernetes"].update(api_server=self.server.url, ca_file=self.server.ca_file,
                                                token_file=self.path("/token"), namespace=self.namespace)
        plugins.get("persist", {}).update(path=self.path("/var/lib/vibemq"))
        return yaml.safe_dump(config)

    def write_settings(self):
        return self.path("/etc/vibemq/vibemqd.yaml")

    def spawn(self, *arguments, **how):
        """A script takes the place of the daemon, and runs the command of the container."""
        lines = ["#!/bin/sh", "PATH=%s:$PATH" % os.path.dirname(Daemon.binary)]
        lines += ["export %s='%s'" % (one["name"], FIELDS[one["valueFrom"]["fieldRef"]["fieldPath"]](self))
                  for one in self.container["env"]]
        assert self.container["command"][:2] == ["sh", "-c"], self.container
        lines.append(self.container["command"][2].replace("/etc/", self.path("/etc/")))
        self.put("/command", "\n".join(lines).encode())
        self.binary = self.path("/command")
        os.chmod(self.binary, 0o700)
        return super().spawn(*arguments, **how)

    def await_ready(self, timeout=60):
        super().await_ready(timeout)
        self.addresses = [(cluster.address(self.i), 1883)]
        return self


class Pods(cluster.Cluster):
    def __init__(self, server, namespace, owner, machines):
        self.nodes = [Pod(server, namespace, owner, i + 1, machine) for i, machine in enumerate(machines)]

    def __enter__(self):
        try:
            for pod in self.nodes:
                pod.spawn()
            for pod in self.nodes:
                pod.await_ready()
            cluster.await_mesh(self.nodes)
            return self
        except BaseException:
            for pod in self.nodes:
                diagnose(pod.log()[-3000:])
            self.close()
            raise
