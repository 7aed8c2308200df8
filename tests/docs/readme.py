# SPDX-License-Identifier: Apache-2.0
"""readme.py - three nodes with the README's configuration and secret survive the loss of one

The nodes share a machine, so each gets its own name, addresses and folders. All other options are the README's.
"""
import os
import re
import subprocess
import tempfile

from lib.accounts import try_login
from lib.cluster import Cluster, gossip_address
from lib.control import vibemqctl
from lib.dead_nodes import crash, find_session, leave_session, publish, take
from lib.digests import restart_with
from lib.guide import TOP
from lib.tap import run, skip, test, within
from lib.wait import wait_until

FIRST_SECTION = (TOP / "README.md").read_text(encoding="utf-8").partition("\n## ")[0]
ETC = "/etc/vibemq"


def make_secret(etc):
    """The group vibemq exists only where the package is installed."""
    (command,) = re.findall(r"(?m)^    (openssl .*)", FIRST_SECTION)
    subprocess.run(["sh", "-ec", command.replace("-g vibemq", "-g %d" % os.getgid()).replace(ETC, etc)], check=True)


def configure(node, etc):
    try:
        import yaml
    except ImportError:
        skip("needs python3-yaml")
    (listing,) = re.findall(r"(?s)```yaml\n(.*?)```", FIRST_SECTION)
    listing = re.sub(r"node(\d):7946", lambda seed: gossip_address(int(seed[1])), listing).replace(ETC, etc)
    node.settings.update(yaml.safe_load(listing))
    plugins = {plugin["name"]: plugin for plugin in node.settings["plugins"]}
    plugins["persist"]["path"] = os.path.join(node.dir, "data")
    plugins["cluster"].update({key: node.options[key] for key in ("node_id", "gossip_addr", "peer_addr")})
    node.options = plugins["cluster"]


@test
@within(120)
def a_session_and_its_acknowledged_message_survive_their_node():
    with tempfile.TemporaryDirectory(prefix="vibemq-") as etc:
        make_secret(etc)
        nodes = Cluster()
        for node in nodes.nodes:
            configure(node, etc)
        with nodes:
            leave_session(nodes[3], "office", 2)
            publish(nodes[3], b"hello")
            nodes[3].freeze()
            crash(nodes[3])
            take(find_session(nodes[2], "office"), b"hello")


@test
@within(120)
def only_the_user_that_was_created_at_one_node_can_connect_to_another():
    with tempfile.TemporaryDirectory(prefix="vibemq-") as etc:
        make_secret(etc)
        nodes = Cluster()
        for node in nodes.nodes:
            configure(node, etc)
        with nodes:
            import yaml
            files = {name: yaml.safe_load(line) for line, name in re.findall(r"echo '(.*)' >\S+/(\w+)", FIRST_SECTION)}
            assert files["listeners"] == {"listeners": [{"address": "0.0.0.0:1883"}]}, files
            for node in nodes.nodes[:2]:
                restart_with(node, *files["passwords"]["plugins"])
            for command in re.findall(r"(?m)^    vibemqctl (.*)", FIRST_SECTION):
                password = vibemqctl(nodes[1], *command.split()).split()[-1]
            wait_until(lambda: try_login(nodes[2], "alice", password) == 0, 20, nodes[2].log)
            assert try_login(nodes[2], "alice", "invented") != 0
            nodes[2].client(username="alice", password=password).subscribed("test")


run()
