#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""certificates.py - the log, the verdict and the metrics tell of every certificate that the broker presents"""
import pathlib
import re
import socket

from lib.cluster import free_port
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.secure import Authority
from lib.tap import run, test
from lib.verdicts import await_metrics, check_alerts
from lib.web import add_http

EXPIRED, SOON, LONG = -1, 5, 100       # days
CA = "basicConstraints=CA:TRUE"


def issue(files, name, issuer, days, extension=CA):
    """A second certificate of a name has the same key. Returns its text."""
    key = pathlib.Path(files.path(name + ".key"))
    files.run("req", "-new", *(("-key", str(key)) if key.exists() else files.new_key(name)), "-subj", "/CN=" + name,
              "-out", "request")
    pathlib.Path(files.path("extensions")).write_text(extension, encoding="utf-8")
    signer = ("-signkey", str(key)) if issuer == name else ("-CA", issuer + ".pem", "-CAkey", issuer + ".key")
    files.run("x509", "-req", "-in", "request", *signer, "-days", str(days), "-extfile", "extensions",
              "-out", name + ".pem")
    return pathlib.Path(files.path(name + ".pem")).read_text(encoding="utf-8")


def make_chain(files, *above):
    """A valid certificate that "middle" has signed, and then `above`."""
    leaf = issue(files, "leaf", "middle", LONG, "subjectAltName=IP:127.0.0.1")
    pathlib.Path(files.path("chain.pem")).write_text(leaf + "".join(above), encoding="utf-8")
    return {"cert": files.path("chain.pem"), "key": files.path("leaf.key")}


def reasons(broker):
    return [line["reason"] for line in ask(broker, "health") if line.get("cause") == "certificate"]


@test
def only_what_clients_need_of_a_chain_changes_the_verdict():
    with Authority() as files:
        root = issue(files, "root", "root", LONG)
        cross = issue(files, "root", "ca", EXPIRED)
        limited = issue(files, "root", "ca", EXPIRED, CA + ",pathlen:1")
        old, middle = issue(files, "middle", "root", EXPIRED), issue(files, "middle", "root", LONG)
        listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.2:0", "tls": make_chain(files, middle)}]
        with with_control(Daemon({"listeners": listeners})) as broker:
            assert not broker.logged("expire")
            for above, is_broken in (([old], True), ([middle, cross], False), ([root, old], True),
                                     ([old, middle], False), ([middle, limited], True),
                                     ([middle, limited, root], False)):
                make_chain(files, *above)
                before = len(broker.log())
                broker.reload()
                assert bool(reasons(broker)) == is_broken, (len(above), is_broken)
                assert (ask(broker, "listeners")[1]["certificate_expires_s"] < 0) == is_broken
                assert re.search("error .*crl has expired" if is_broken else "warn .*further .* has expired",
                                 broker.log()[before:]), broker.log()


@test
def the_certificates_of_the_console_a_bridge_and_an_export_count_until_they_are_renewed():
    with Authority() as files:
        own = make_chain(files, issue(files, "middle", "ca", EXPIRED))
        nowhere = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
        with with_control(Daemon({"plugins": [
                {"name": "http", "address": "127.0.0.1:0", "tls": own},
                {"name": "bridge", "remotes": [{"name": "far", "address": "mqtts://" + nowhere, **own,
                                                "topics": [{"in": "a"}]}]},
                {"name": "export", "to": [{"name": "db", "webhook": "https://" + nowhere, **own}]}]})) as broker:
            assert sorted(re.sub(r" 127\S+", "", reason) for reason in reasons(broker)) == [
                "a certificate of the %s has expired" % owner for owner in ("bridge far", "console", "export db")]
            make_chain(files, issue(files, "middle", "ca", SOON))
            broker.reload()
            assert reasons(broker) == []
            for kind in "console", "bridge", "export":
                assert broker.logged(r"error +%s: \S+: a certificate has expired" % kind), broker.log()
                assert broker.logged(r"warn +%s: \S+: a certificate expires in [45] days" % kind), broker.log()


@test
def an_alert_fires_before_the_intermediate_certificate_of_a_bridge_expires():
    with Authority() as files:
        remote = {"name": "far", "address": "mqtts://127.0.0.1:%d" % free_port(socket.SOCK_STREAM),
                  "topics": [{"in": "a"}], **make_chain(files, issue(files, "middle", "ca", SOON))}
        broker = with_control(Daemon({"plugins": [{"name": "bridge", "remotes": [remote]}]}))
        add_http(broker)
        with broker:
            check_alerts(broker, await_metrics(broker, 'vibemq_plugin_certificate_seconds{owner="bridge far"}'),
                         "VibemqCertificateExpires")


run()
