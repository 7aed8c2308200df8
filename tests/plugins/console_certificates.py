#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_certificates.py - the console shows refused logins and the certificates of clients, in Chromium"""
import contextlib
import socket
import time

from lib import packet as p
from lib.console import given, look, open_page
from lib.layers import conversation, tls
from lib.secure import Authority
from lib.tap import run, test, within

HTML = "<img src=x onerror=alert(1)>\"'&amp;"


def add_listener(broker, files, **more):
    broker.stop()
    broker.settings["listeners"] = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "tls": {
        **files.certificate("server", days=100), "client_ca": files.path("ca.pem"), "identity": "cn", **more}}]
    broker.start()


def renew_authority(files, name):
    files.run("req", "-x509", "-key", "ca.key", "-subj", "/CN=" + name, "-days", "100",
              "-addext", "keyUsage=keyCertSign", "-out", "ca.pem")


@test
@within(240)
def refused_certificates_are_on_the_overview_as_text_and_a_useless_client_ca_is_the_verdict(broker):
    with Authority() as files:
        renew_authority(files, "works")
        add_listener(broker, files)
        files.certificate("old", HTML, days=-1)
        browser = open_page(broker, "Overview")
        browser.sees(".verdict h1", "All is well")
        for _ in range(3):
            with contextlib.suppress(AssertionError, OSError):
                conversation(broker, tls(files.context("old"))).expect_end()
        assert "certificate has expired" in browser.sees(".logins", "3 logins refused")
        browser.sees(".verdict h1", "Healthy, but one thing needs attention")
        browser.lists(".logins td.main", ["(certificate) CN=" + HTML])
        look(browser, "overview-logins")
        browser.click(".logins .note a", "All refusals")
        browser.click(".refused td.main a", HTML)
        browser.sees("td.main", "certificate has expired")
        assert not browser.texts("button", "Ban")
        look(browser, "client-refused")
        browser.click("nav a", "History")
        assert "Failed login" in browser.sees(".events tr", "logins are being refused")
        look(browser, "history-logins")
        files.run("x509", "-in", "ca.pem", "-signkey", "ca.key", "-days", "-1", "-out", "ca.pem")
        broker.reload()
        browser.click("nav a", "Overview")
        assert "Degraded" in browser.sees(".verdict", "has no valid authority")


@test
@within(240)
def a_revocation_list_that_is_due_is_named_apart_from_the_certificate(broker):
    with Authority() as files:
        renew_authority(files, "works")
        end = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 5.5 * 86400))
        files.run("ca", *files.new_signer(), "-gencrl", "-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", end,
                  "-out", "crl.pem")
        add_listener(broker, files, crl=files.path("crl.pem"))
        browser = open_page(broker, "Overview")
        assert "expires in 5 days" in browser.sees("main", "the crl of")
        browser.click("nav a", "Cluster")
        browser.sees("[data-title='Revocation list']", "expires in 5 days")
        browser.sees("[data-title=Certificate]", "expires in 99 days")


@test
@within(240)
def the_page_of_a_client_has_the_issuer_and_the_end_of_its_certificate(broker):
    with Authority() as files:
        renew_authority(files, "ca " + HTML)
        add_listener(broker, files)
        files.certificate("meter", HTML, days=30)
        clients = conversation(broker, tls(files.context("meter"))).connected("c"), broker.client("plain")
        browser = open_page(broker, "Overview")
        browser.evaluate("location.hash = '#/client?id=c'")
        assert "CN=ca " + HTML in browser.sees(".facts div", "Issued by")
        assert browser.sees(".facts div", "Certificate ends").endswith(("in 29 days", "in 30 days"))
        browser.sees(".facts dd", "CN=" + HTML)
        look(browser, "client-certificate")
        browser.evaluate("location.hash = '#/client?id=plain'")
        browser.sees("h1", "plain")
        assert not browser.texts(".facts dt", "Certificate")
        clients[0].pinged()


@test
@within(240)
def failed_handshakes_are_listed_by_host_and_offer_no_ban_of_that_name(broker):
    with Authority() as files, Authority(files) as stranger:
        add_listener(broker, files)
        with socket.create_connection(broker.addresses[1], 20, ("127.0.0.7", 0)) as sock, contextlib.suppress(OSError):
            tls(stranger.context())(sock)
        with socket.create_connection(broker.addresses[1], 20, ("127.0.0.8", 0)) as sock:
            sock.sendall(p.connect(5, "plain"))
        browser = open_page(broker, "Clients")
        browser.fill("[aria-label=State]", "refused")
        browser.sees(".refused tr", "did not begin with TLS")
        assert "(handshake) 127.0.0.7" in browser.sees(".refused tr", "rejects the broker's certificate")
        look(browser, "refused-handshakes")
        browser.click(".refused td.main a", "127.0.0.7")
        browser.sees("td.main", "does not trust the authority")
        assert not browser.texts("button", "Ban")
        look(browser, "client-handshake")


run(given)
