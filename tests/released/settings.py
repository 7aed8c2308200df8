# SPDX-License-Identifier: Apache-2.0
"""settings.py - runs brokers with the recorded configurations of a release"""
import glob
import os
import re
import shutil

from lib import cluster
from lib.daemon import Daemon
from lib.users import HASH
from lib.wait import wait_until
from released.releases import path, unpack
from released.steps import edited

CHOICE = re.compile(r"<([^<>\s]*\|[^<>\s]*)>")
# The files that defaults.yaml and hosts.yaml name.
FILES = {
    "passwd": "ann:%s\nbob:%s\n" % (HASH, HASH),
    "roles.yaml": "roles: [{name: a, publish: [x, y/%u], subscribe: [z/#], deny: [z/1]}, {name: b, publish: [b]}]\n"
                  "users: [{name: ann, roles: [a, b]}, {prefix: b, roles: [b]}]\n",
    "mosquitto.acl": "topic read all\npattern write by/%c\nuser ann\ntopic a/#\ntopic deny a/b\n",
}


def read(name):
    with open(name, encoding="utf-8") as file:
        return file.read()


def write(name, text):
    os.makedirs(os.path.dirname(name), exist_ok=True)
    with open(name, "w", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        file.write(text)
    return name


def read_upgraded(release, name, without=None):
    """A recorded configuration, after all edits of the upgrade steps except `without`."""
    return edited(name, read(path(release, name)), without)


def unpack_upgraded(authority, release, without=None):
    """The same for the configurations that came with the release. Returns their names below the folder `source`."""
    source = unpack(release, "source.tar.xz", authority.path("source"))
    names = sorted(os.path.relpath(file, source) for file in glob.glob(source + "/**/*.yaml", recursive=True))
    for name in names:
        write(os.path.join(source, name), edited(name, read(os.path.join(source, name)), without))
    return names


def make_files(authority, release):
    """The files that the configurations name."""
    unpack_upgraded(authority, release)
    shutil.copy(authority.path("source/plugins/auth/acl.yaml"), authority.dir)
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


def fill_in(authority, text, closed):
    for name, value in (("DIR", authority.dir), ("PLUGINS", Daemon.plugin_dir), ("CLOSED", closed),
                        ("GOSSIP", cluster.gossip_address(1)), ("PEER", cluster.peer_address(1))):
        text = text.replace("@%s@" % name, value)
    return text


def each_variant(authority, text, closed, look=lambda _: None):
    """Fills in the @NAMES@, and starts a broker with each variant. Returns what look() finds at each."""
    found = []
    for i, variant in enumerate(variants(fill_in(authority, text, closed))):
        status = authority.path("status%d" % i)
        with FromText(variant.replace(authority.path("status"), status), status) as broker:
            wait_until(broker.is_ready, 10, broker.log)
            broker.control = authority.path("control.sock")
            found.append(look(broker))
    return found
