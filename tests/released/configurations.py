#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""configurations.py - every option of a release, and the configurations that it came with, are accepted"""
import glob
import os
import re
import shutil
import socket
import subprocess

import yaml

from lib import cluster
from lib.daemon import Daemon, shadow
from lib.secure import Authority
from lib.tap import PATIENCE, run
from lib.wait import wait_until
from released.releases import SOURCE, for_releases, path, unpack

CHOICE = re.compile(r"<([^<>\s]*\|[^<>\s]*)>")


def read(name):
    with open(name, encoding="utf-8") as file:
        return file.read()


def write(name, text):
    os.makedirs(os.path.dirname(name), exist_ok=True)
    with open(name, "w", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        file.write(text)
    return name


def make_files(authority, release):
    """The files that the configurations name. Returns the folder with the sources of the release."""
    source = unpack(release, "source.tar.xz", authority.path("source"))
    shutil.copy(os.path.join(source, "plugins", "auth", "acl.yaml"), authority.dir)
    authority.certificate("server")
    authority.revoke()
    authority.run("pkey", "-in", "server.key", "-pubout", "-out", "public.pem")
    write(authority.path("passwd"), "")
    write(authority.path("psk"), "device:000102030405060708090a0b0c0d0e0f\n")
    write(authority.path("token"), "0123456789abcdef0123456789abcdef\n")
    write(authority.path("cluster.secret"), "the only key of the test cluster: 1\n")
    write(authority.path("device.token"), "00112233445566778899aabbccddeeff\n")
    for name in ("admin.token", "console.token"):
        write(authority.path(name), "fedcba9876543210fedcba9876543210\n")
    return source


class FromText(Daemon):
    def __init__(self, text, status_file):
        super().__init__()
        self.text, self.status_file = text, status_file

    def write_settings(self):
        return write(os.path.join(self.dir, "vibemqd.yaml"), self.text)

    def is_ready(self):
        """The log depends on the options."""
        assert self.process.poll() is None, self.log()
        return os.path.exists(self.status_file) and read(self.status_file).startswith("ready")


def variants(text):
    """The first one has the first value of each choice, and so on."""
    for i in range(max(choice.count("|") + 1 for choice in CHOICE.findall(text))):
        yield CHOICE.sub(lambda found, i=i: found[1].split("|")[i % len(found[1].split("|"))], text)


@for_releases("options.yaml")
def the_broker_runs_with_every_option(authority, release):
    make_files(authority, release)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))       # it does not listen
        text = read(path(release, "options.yaml"))
        if shadow() > 1:    # the thread sanitizer crashes in the C11 threads of librdkafka
            text = re.sub(r".*- \{kafka: .*\n", "", text)
        for name, value in (("DIR", authority.dir), ("PLUGINS", Daemon.plugin_dir),
                            ("GOSSIP", cluster.gossip_address(1)), ("PEER", cluster.peer_address(1)),
                            ("CLOSED", "%s:%d" % closed.getsockname())):
            text = text.replace("@%s@" % name, value)
        for i, variant in enumerate(variants(text)):
            status = authority.path("status%d" % i)
            with FromText(variant.replace(authority.path("status"), status), status) as broker:
                wait_until(broker.is_ready, 10, broker.log)


@for_releases("source.tar.xz")
def the_configurations_that_came_with_it_are_valid(authority, release):
    source = make_files(authority, release)
    files = [name for name in glob.glob(os.path.join(source, "**", "*.yaml"), recursive=True)
             if "/debian/" not in name]
    configurations = [read(name) for name in files if not name.endswith("acl.yaml")]
    configurations += ["plugins: [{name: auth, users: /etc/vibemq/passwd, acl: '%s'}]\n" % name
                       for name in files if name.endswith("acl.yaml")]
    assert len(configurations) >= 4
    for name in glob.glob(os.path.join(source, "contrib", "debian", "*.yaml")):
        write(authority.path("etc/conf.d/" + os.path.basename(name)), read(name))
    for text in configurations:
        # Files and addresses are replaced by those of this test.
        text = re.sub(r"/etc/vibemq|/run/secrets/vibemq", authority.dir, text)
        text = re.sub(r"\b(node\d|0\.0\.0\.0):7946", cluster.gossip_address(1), text)
        text = text.replace("0.0.0.0:7947", cluster.peer_address(1)).replace("0.0.0.0:1883", "127.0.0.1:0")
        text = text.replace("0.0.0.0:9883", "127.0.0.1:0")
        done = subprocess.run([Daemon.binary, "--check-config", *(["--user", "root"] if os.getuid() == 0 else []),
                               "-c", write(authority.path("etc/vibemqd.yaml"), text)],
                              env=dict(os.environ, VMQ_PLUGIN_DIR=Daemon.plugin_dir, STATE_DIRECTORY=authority.dir),
                              capture_output=True, text=True, timeout=60 * PATIENCE, check=False)
        assert done.returncode == 0, (text, done.stderr)


@for_releases("coordinators.yaml")
def the_options_of_each_coordinator_are_valid(authority, release):
    make_files(authority, release)
    text = read(path(release, "coordinators.yaml")).replace("@DIR@", authority.dir)
    for name, section in yaml.safe_load(text.replace("@CLOSED@", cluster.peer_address(2))).items():
        node = cluster.Node(1, secret_file=authority.path("cluster.secret"), coordinator=name, **{name: section})
        try:
            node.spawn(["--check-config", *(["--user", "root"] if os.getuid() == 0 else [])])
            assert node.wait_exit() == 0, node.log()
        finally:
            node.close()


def typed_keys(values, above=""):
    for key, value in values.items():
        yield above + key, type(value)
        if isinstance(value, dict):
            yield from typed_keys(value, above + key + ".")


@for_releases("values.yaml")
def the_chart_has_every_value_with_the_same_type(_, release):
    then, now = (set(typed_keys(yaml.safe_load(read(name)))) for name in (
        path(release, "values.yaml"), os.path.join(SOURCE, "contrib", "helm", "vibemq", "values.yaml")))
    assert then and then <= now, then - now


run(given=lambda _: Authority())
