#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""certificates.py - the log, the verdict and the metrics tell of the certificates that the broker presents or trusts"""
import pathlib
import re
import socket
import time

from lib.clock import set_clock, with_clock
from lib.cluster import free_port
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.secure import Authority
from lib.tap import run, test
from lib.verdicts import await_metrics, check_alerts
from lib.wait import wait_until
from lib.web import add_http

EXPIRED, SOON, LONG = -1, 5, 100       # days
DAY_S = 86400
CA = "basicConstraints=CA:TRUE"


def list_dates(from_s, until_s):
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + s)) for s in (from_s, until_s))
    return "-startdate", start, "-enddate", end


def issue(files, name, issuer, days, extension=CA):
    """A second certificate of a name has the same key. One that ends SOON has lasted long. Returns its text."""
    key = pathlib.Path(files.path(name + ".key"))
    files.run("req", "-new", *(("-key", str(key)) if key.exists() else files.new_key(name)), "-subj", "/CN=" + name,
              "-out", "request")
    pathlib.Path(files.path("extensions")).write_text(extension, encoding="utf-8")
    signer = ("-signkey", str(key)) if issuer == name else ("-CA", issuer + ".pem", "-CAkey", issuer + ".key")
    if days == SOON:
        files.run("ca", *files.new_signer()[:2], "-cert", issuer + ".pem", "-keyfile", issuer + ".key", "-batch",
                  "-notext", "-rand_serial", "-in", "request", *list_dates(-LONG * DAY_S, SOON * DAY_S), "-outdir", ".",
                  "-extfile", "extensions", "-out", name + ".pem")
    else:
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
                assert re.search("error .*a certificate has expired" if is_broken else "warn .*further .* has expired",
                                 broker.log()[before:]), broker.log()


@test
def the_certificates_of_the_console_a_bridge_and_an_export_count_until_they_are_renewed():
    with Authority() as files:
        own = make_chain(files, issue(files, "middle", "ca", EXPIRED))
        nowhere = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
        with with_control(Daemon({"plugins": [
                {"name": "http", "address": "127.0.0.1:0", "tls": own},
                {"name": "bridge", "remotes": [{"client_id": "site.far",
                                                "name": "far", "address": "mqtts://" + nowhere, **own,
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
        remote = {"client_id": "site.far",
                  "name": "far", "address": "mqtts://127.0.0.1:%d" % free_port(socket.SOCK_STREAM),
                  "topics": [{"in": "a"}], **make_chain(files, issue(files, "middle", "ca", SOON))}
        broker = with_control(Daemon({"plugins": [{"name": "bridge", "remotes": [remote]}]}))
        add_http(broker)
        with broker:
            check_alerts(broker, await_metrics(broker, 'vibemq_plugin_certificate_seconds{owner="bridge far"}'),
                         "VibemqCertificateExpires")


@test
def a_certificate_of_six_days_raises_no_alert_until_its_last_quarter():
    with Authority() as files:
        broker = with_clock(with_control(Daemon({"listeners": [
            {"address": "127.0.0.1:0"}, {"address": "127.0.0.2:0", "tls": files.certificate("server", days=6)}]})))
        with broker:
            assert "first_expires_s" not in ask(broker, "listeners")[1] and not broker.logged("expires")
            set_clock(broker, 5 * DAY_S)
            assert 0 < ask(broker, "listeners")[1]["first_expires_s"] <= DAY_S


def make_root(files, name, from_s, until_s):
    """Returns the text of an authority that is valid between these times, counted from now."""
    files.run("req", "-new", *files.new_key(name), "-subj", "/CN=" + name, "-out", "request")
    return files.run("ca", *files.new_signer()[:2], "-selfsign", "-keyfile", name + ".key", "-batch", "-notext",
                     "-rand_serial", "-in", "request", *list_dates(from_s, until_s), "-outdir", ".")


def trusting(files, *authorities):
    pathlib.Path(files.path("trusted.pem")).write_text("".join(authorities), encoding="utf-8")
    tls = {**files.certificate("server", days=LONG), "client_ca": files.path("trusted.pem")}
    return {"listeners": [{"address": "127.0.0.1:0"}, {"address": "127.0.0.2:0", "tls": tls}]}


@test
def a_client_ca_without_a_valid_root_changes_the_verdict_until_a_reload_mends_it():
    with Authority() as files:
        old, ending, next_one, late, valid = (
            make_root(files, "root%d" % i, start * DAY_S, end * DAY_S)
            for i, (start, end) in enumerate([(-9, -1), (-LONG, SOON), (2, LONG), (9, LONG), (-9, LONG)]))
        below_old = issue(files, "middle", "ca", LONG)
        with with_control(Daemon(trusting(files, valid))) as broker:
            for authorities, days, line in (
                    ([old], -1, "error .*the last authority in client_ca has expired"), ([valid, old], LONG, None),
                    ([old, below_old], -1, "error .*has expired"), ([below_old], -1, "error .*no root authority"),
                    ([old, next_one], -1, "error .*no root authority"), ([next_one, ending], LONG, None),
                    ([late, old, ending], SOON, "warn .*the last authority in client_ca expires in [45] days")):
                trusting(files, *authorities)
                before = len(broker.log())
                broker.reload()
                assert ["client_ca" in reason for reason in reasons(broker)] == [True] * (days < 0), (days, line)
                line_of_listener = ask(broker, "listeners")[1]
                left_s = line_of_listener["client_ca_expires_s"]
                assert round(line_of_listener["certificate_expires_s"] / DAY_S) == LONG
                assert left_s < 0 if days < 0 else round(left_s / DAY_S) == days, (days, left_s)
                assert re.search(line, broker.log()[before:]) if line else "client_ca" not in broker.log()[before:]


@test
def the_log_says_whom_a_client_ca_without_a_valid_root_locks_out():
    with Authority() as files:
        for root in make_root(files, "old", -9 * DAY_S, -DAY_S), make_root(files, "late", DAY_S, 9 * DAY_S):
            for is_required, who in (True, "clients"), (False, "clients that send a certificate"):
                settings = trusting(files, root)
                settings["listeners"][1]["tls"]["require_client_cert"] = is_required
                with Daemon(settings) as broker:
                    assert broker.logged("client_ca .*, so %s cannot connect" % who), broker.log()


@test
def the_log_warns_of_the_last_intermediate_authority_in_client_ca():
    with Authority() as files:
        root = make_root(files, "root", -DAY_S, LONG * DAY_S)
        pathlib.Path(files.path("root.pem")).write_text(root, encoding="utf-8")
        old, ending, renewed = (issue(files, "middle", "root", days) for days in (-1, SOON, LONG))
        with with_control(Daemon(trusting(files, root))) as broker:
            for authorities, line in ([ending], "expires soon"), ([old], "has expired"), ([old, ending, renewed], None):
                trusting(files, root, *authorities)
                before = len(broker.log())
                broker.reload()
                warnings = re.findall("warn .*intermediate authority in client_ca ([a-z ]+)", broker.log()[before:])
                assert warnings == ([line] if line else []) and reasons(broker) == [], warnings


@test
def the_verdict_follows_a_client_ca_that_expires_while_the_broker_runs():
    with Authority() as files:
        broker = with_clock(with_control(Daemon({**trusting(files, make_root(files, "root", -DAY_S, DAY_S)),
                                                 "limits": {"health_window": "1s"}})))
        with broker:
            assert reasons(broker) == []
            set_clock(broker, 2 * DAY_S)
            wait_until(lambda: broker.logged("error .*client_ca has expired"), 20, broker.log)
            assert "has no valid authority" in reasons(broker)[0]


@test
def a_revocation_list_has_its_own_expiry_and_is_due_in_the_last_quarter_of_its_time():
    with Authority() as files:
        settings = trusting(files, make_root(files, "root", -DAY_S, 2 * LONG * DAY_S))
        settings["listeners"][1]["tls"]["crl"] = files.path("crl.pem")

        def issue_list(from_days, until_days):
            first, last = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * DAY_S))
                           for days in (from_days, until_days))
            files.run("ca", *files.new_signer(), "-gencrl", "-crl_lastupdate", first, "-crl_nextupdate", last,
                      "-out", "crl.pem")
        issue_list(0, 7)
        broker = with_control(Daemon({**settings, "plugins": []}))
        add_http(broker)
        with broker:
            for start, end, is_due in (0, 7, False), (0, 1, False), (-6, 1, True), (-300, 20, False), (-300, 10, True):
                issue_list(start, end)
                before = len(broker.log())
                broker.reload()
                line = ask(broker, "listeners")[1]
                assert [round(line[name + "_expires_s"] / DAY_S) for name in ("certificate", "client_ca", "crl")] == [
                    LONG, 2 * LONG, end], line
                assert ("the crl expires in" in broker.log()[before:]) == is_due, broker.log()
                check_alerts(broker, await_metrics(broker, "vibemq_listener_certificate_seconds"),
                             *["VibemqCertificateExpires"] * is_due)
            assert re.search("certificate expires +client ca expires +crl expires\n", vibemqctl(broker, "listeners"))
            issue_list(-8, -1)
            broker.reload()
            assert len(reasons(broker)) == 1 and broker.logged("error .*the crl has expired, so clients that send a")


run()
