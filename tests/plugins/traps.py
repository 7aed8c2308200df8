#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""traps.py - the broker warns of plugins that would not work beside auth, and gives them the client's certificate"""
import hashlib
import os
import pathlib
import re
import ssl
import subprocess

from lib.daemon import Daemon
from lib.secure import Authority
from lib.tap import PATIENCE, run, test
from lib.tiny import said, section

AUTH = {"name": "auth", "allow_anonymous": True}


def warnings(*sections):
    """Those about plugins, which must be the same at the start and with --check-config."""
    with Daemon({"plugins": list(sections)}) as broker:
        checked = subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()], check=True,
                                 env=dict(os.environ, VMQ_PLUGIN_DIR=broker.plugin_dir), capture_output=True,
                                 text=True, timeout=60 * PATIENCE)
        found = [re.findall(r"warn +plugin: (.*)", text) for text in (broker.log(), checked.stderr)]
    assert found[0] == found[1], found
    return found[0]


@test
def a_plugin_before_auth_needs_on_review_beside_on_connect():
    (line,) = warnings(section("on_connect", "mine"), AUTH)
    assert line.startswith("mine has on_connect but no on_review"), line


@test
def there_is_no_warning_about_our_own_plugins_or_harmless_orders():
    second = dict(AUTH, name="second", file=os.path.join(Daemon.plugin_dir, "auth.so"), cluster_users=False)
    assert warnings(section("on_authorize", "a"), AUTH, second, {"name": "sparkplug"}, section("on_publish", "b")) == []
    assert warnings(section("on_connect", "a"), section("on_authorize", "b")) == []


@test
def on_connect_gets_the_verified_certificate():
    with Authority() as files:
        tls = {**files.certificate("server"), "client_ca": files.path("ca.pem"), "require_client_cert": False}
        der = ssl.PEM_cert_to_DER_cert(pathlib.Path(files.certificate("ann", "ann")["cert"]).read_text("ascii"))
        with Daemon({"listeners": [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "tls": tls}],
                     "plugins": [section("certificate", "a")]}) as broker:
            broker.client("plain")
            for name in None, "ann":
                client = broker.open(at=1)
                client.socket = files.context(name).wrap_socket(client.socket, server_hostname="localhost")
                client.connected("secure")
            assert [text for _, _, text in said(broker, "certificate")] == [
                "none", "none", hashlib.sha256(der).hexdigest()]


run()
