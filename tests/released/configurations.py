#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""configurations.py - every option of a release, and the configurations that it came with, are accepted"""
import glob
import os
import re
import socket
import subprocess

import yaml

from lib import cluster
from lib.daemon import Daemon, shadow
from lib.secure import Authority
from lib.tap import PATIENCE, run
from released.releases import SOURCE, for_releases, path
from released.settings import each_variant, make_files, read, write


@for_releases("options.yaml")
def the_broker_runs_with_every_option(authority, release):
    make_files(authority, release)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))       # it does not listen
        text = read(path(release, "options.yaml"))
        if shadow() > 1:    # the thread sanitizer crashes in the C11 threads of librdkafka
            text = re.sub(r".*- \{kafka: .*\n", "", text)
        each_variant(authority, text, "%s:%d" % closed.getsockname())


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
