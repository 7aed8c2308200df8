# SPDX-License-Identifier: Apache-2.0
"""settings.py - writes the configuration of vibemqd

Each conversion gets a new folder, with copies of the files that the broker cannot read itself. The link `config`
leads to the folder in use, and changes only after vibemqd has checked the new one.
"""
import glob
import os
import re
import shutil
import subprocess
import tempfile
from typing import Any, Optional

from translator import output
from translator.output import Section

from . import account, log, variables
from .log import Refusal
from .original import Original
from .runtime import Runtime
from .variables import Cluster

ADDITIONS = os.path.join(account.ROOT, "etc/vibemq/conf.d")
FILE_OPTIONS = ("acl", "ca_file", "cert", "client_ca", "crl", "key", "psk_file", "users")
USER_LINE = re.compile(rb"(\xef\xbb\xbf)?\s*(#.*|[^:]+:\s*\$[a-z0-9-]+\$[A-Za-z0-9+/.=,$:-]{40,}\s*)?", re.S)
WRITTEN_PLUGIN = re.compile(r"^  - name: (\w+)$", re.M)
ADDED_PLUGIN = re.compile(
    r"""^[^#\n]*\bname["']?: *["']?(auth|bridge|cluster|export|http|persist|receipts|sparkplug)\b""", re.M)


def without_unusable_users(path: str, data: bytes) -> bytes:
    """mosquitto skips a line that has no hash, where the plugin auth would refuse the file."""
    if b"\0" in data:       # UTF-16
        return data
    lines = data.split(b"\n")
    for i, line in enumerate(lines):
        if not USER_LINE.fullmatch(line) and b"\r" not in line.rstrip():
            log.warn("%s:%d: this line has no password hash, so it admits nobody; set the password with "
                     "mosquitto_passwd" % (path, i + 1))
            lines[i] = b""
    return b"\n".join(lines)


class Settings:
    def __init__(self, runtime: Runtime) -> None:
        self.runtime = runtime
        self.link = runtime.config_link
        self.file = os.path.join(self.link, "vibemqd.yaml")
        self.folder = tempfile.mkdtemp(prefix="config-", dir=runtime.folder)
        self.shared: dict[tuple[str, str], str] = {}
        self.plugins: list[str] = []        # a change needs a restart

    def _put(self, name: str, data: bytes) -> str:
        path = os.path.join(self.folder, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(data)
        return path

    def _put_yaml(self, name: str, text: bytes, plugin: re.Pattern[str] = WRITTEN_PLUGIN) -> None:
        self._put(name, text)
        self.plugins += plugin.findall(text.decode(errors="replace"))

    def _share(self, option: str, path: str) -> str:
        """The file, or a copy that the broker can use."""
        if (option, path) not in self.shared:
            data = account.read(path)
            usable = without_unusable_users(path, data) if option == "users" else data
            self.shared[option, path] = path if usable == data and os.access(path, os.R_OK) else self._put(
                os.path.join("copies", option, path.lstrip("/")), usable)
        return self.shared[option, path]

    def _share_files(self, original: Original) -> None:
        sections: list[Any] = [bridge.plain for bridge in original.conversion.bridges if bridge.left_out is None]
        for i, listener in enumerate(original.conversion.kept()):
            tls: Any = listener.plain.get("tls", {})
            if listener.chain:
                tls["cert"] = self._put("copies/chain-%d.pem" % i,
                                        account.read(tls["cert"]) + b"\n" + account.read(listener.chain))
            sections += [listener.files, tls]
            for address in listener.addresses:
                if address.startswith("unix:"):
                    account.claim(os.path.dirname(address.removeprefix("unix:")))
        for section in sections:
            section.update({option: self._share(option, section[option])
                            for option in FILE_OPTIONS if option in section})

    def _put_secret(self, name: str, keys: list[str]) -> str:
        return self._put(name, "".join(key + "\n" for key in keys).encode())

    def _cluster(self, cluster: Cluster) -> Section:
        own = cluster.own
        section: Section = {"name": "cluster", "node_id": own.name,
                            "seeds": ["%s:%d" % (node.host, node.port) for node in cluster.nodes],
                            "secret_file": self._put_secret("cluster.secret", variables.cluster_keys())}
        for kind, port in (("gossip", own.port), ("peer", own.port + 1)):
            section[kind + "_addr"] = "%s:%d" % (own.bound_host(), port)
            if own.number():        # that of the container's host
                section[kind + "_advertise_addr"] = "%s:%d" % (own.host, port)
        return section

    def _own_plugins(self, journal: Optional[str], cluster: Optional[Cluster]) -> list[Section]:
        plugins: list[Section] = [{"name": "persist", "path": journal}] if journal else []
        if journal and "bridge" not in self.plugins:
            plugins.append({"name": "bridge"})      # it ends the subscriptions of a bridge that was removed
        if cluster:
            plugins.append(self._cluster(cluster))
        if tokens := variables.secret(variables.TOKEN):
            plugins.append({"name": "http", "address": "0.0.0.0:9883", "tokens": [{
                "name": "admin", "file": self._put_secret("console.token", tokens),
                "rights": ["read", "change", "payloads"]}]})
        return plugins

    def write(self, original: Original, journal: Optional[str], cluster: Optional[Cluster]) -> None:
        assert original.conversion.kept(), "vibemqd would open its default listener"
        self._share_files(original)
        original.forget_persistence()
        self._put_yaml("vibemqd.yaml", original.conversion.to_yaml().encode())
        if plugins := self._own_plugins(journal, cluster):
            lines = output.below("plugins", [line for one in plugins for line in output.item(output.pairs(one))])
            self._put_yaml("conf.d/0-image.yaml", "\n".join(lines + [""]).encode())
        with account.acting_as(0):
            added = sorted(glob.glob(os.path.join(glob.escape(ADDITIONS), "*.y*ml")))
        for path in added:
            self._put_yaml("conf.d/1-" + os.path.basename(path), account.read(path), ADDED_PLUGIN)
        if "cluster" in self.plugins and not cluster:
            raise Refusal("%s names the plugin cluster, which also needs %s" % (ADDITIONS, variables.NODES))

    def check(self) -> None:
        done = subprocess.run(["vibemqd", "--check-config", *(["--user", "root"] if os.getuid() == 0 else []),
                               "-c", os.path.join(self.folder, "vibemqd.yaml")],
                              env={**variables.for_broker(), **self.runtime.environment()}, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        if done.returncode != 0:
            log.write(done.stdout)
            raise Refusal("vibemqd does not accept the converted configuration, as it says above")

    def install(self) -> None:
        new = os.path.join(self.folder, "link")
        os.symlink(self.folder, new)
        os.replace(new, self.link)
        for folder in glob.glob(os.path.join(glob.escape(self.runtime.folder), "config-*")):
            if folder != self.folder:
                shutil.rmtree(folder)

    def discard(self) -> None:
        shutil.rmtree(self.folder)
