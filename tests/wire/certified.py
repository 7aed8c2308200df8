# SPDX-License-Identifier: Apache-2.0
"""certified.py - which user a certificate stands for, and what cannot take the place of a certificate or key"""
import os
import ssl
import subprocess
import unittest.mock

from lib import packet as p
from lib.daemon import Daemon
from lib.layers import brokers, certified, conversation, refused, tls
from lib.secure import Authority
from lib.tap import run, test
from lib.users import LASTING, write


def identifying(identity):
    return brokers(tls=lambda authority: certified(authority, client_ca=authority.path("ca.pem"), identity=identity))


def expect_refusal(broker, context, reason):
    refused(broker, reason, p.connect(5, "refused"), tls(context))
    assert not broker.logged("connected: client=refused"), broker.log()


@test
def the_certificate_names_the_user_whatever_connect_says_and_nobody_else_gets_its_session():
    for identity, user in ("cn", "device-7"), ("san", "seven.example.org"):
        with identifying(identity) as (broker, authority):
            authority.certificate("device", "device-7", "DNS:seven.example.org")
            device = conversation(broker, tls(authority.context("device")))
            device.connected("c", username="admin", clean=False, properties=LASTING).pinged()
            assert broker.logged("client=c at .*, user=%s," % user), broker.log()
            for go_on in device.disconnect, lambda: broker.client("c", username=user, clean=False, session_present=1):
                other = broker.open()
                other.connect("c", username="admin")
                other.expect_refused(0x85, 2)
                go_on()


@test
def without_an_identity_a_certificate_names_nobody():
    with identifying("none") as (broker, authority):
        authority.certificate("device")
        conversation(broker, tls(authority.context("device"))).connected("c").pinged()
        assert broker.logged("client=c at .*, user=-,"), broker.log()


@test
def a_subject_that_could_mean_two_users_is_refused():
    with identifying("cn") as (broker, authority):
        for subject, reason in ("admin/UID=eve", "ignore_uid"), ("eve/CN=admin/O=example", "not the most specific"):
            authority.certificate("device", subject)
            expect_refusal(broker, authority.context("device"), reason)


@test
def a_name_with_a_nul_is_not_cut_to_that_of_another_user():
    with identifying("san") as (broker, authority):
        authority.certificate("device", names="DER:" + (b"\x30\x0b\x82\x09" + b"admin\0eve").hex())     # a DNS name
        expect_refusal(broker, authority.context("device"), "does not have the name")


@test
def the_revocation_list_of_another_authority_vouches_for_nobody():
    with identifying("cn") as (broker, authority), Authority(authority) as other:
        authority.certificate("device")
        broker.settings["listeners"][1]["tls"]["crl"] = other.revoke()
        broker.reload()
        expect_refusal(broker, authority.context("device"), "unable to get certificate CRL")


@test
def a_version_below_the_minimum_is_refused():
    with brokers(tls=lambda authority: certified(authority, min_version="1.3")) as (broker, authority):
        conversation(broker, tls(authority.context())).connected("c")
        expect_refusal(broker, authority.context(version=ssl.TLSVersion.TLSv1_2), "unsupported protocol")


def with_key():
    broker = Daemon()
    options = {"psk_file": write(broker, "keys", "lamp:00ff00ff\n")}
    broker.settings["listeners"] = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "tls": options}]
    return broker


@test
def an_anonymous_cipher_is_refused_although_the_system_allows_it():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, ssl.TLSVersion.TLSv1_2
    context.set_ciphers("aNULL:@SECLEVEL=0")
    broker = with_key()
    system = write(broker, "openssl.cnf", "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n"
                                          "[c]\nCipherString = ALL:@SECLEVEL=0\n")
    with unittest.mock.patch.dict(os.environ, OPENSSL_CONF=system), broker:
        expect_refusal(broker, context, "an anonymous cipher")


@test
def each_connection_needs_the_right_key_and_gets_no_ticket_instead():
    def handshake(identity, key):
        return subprocess.run(["openssl", "s_client", "-connect", "%s:%d" % broker.addresses[1], "-tls1_2",
                               "-psk_identity", identity, "-psk", key], input=b"", capture_output=True, check=False)

    with with_key() as broker:
        right = handshake("lamp", "00ff00ff")
        assert right.returncode == 0 and b"session ticket" not in right.stdout, right
        assert handshake("lamp", "00ff00fe").returncode != 0 and handshake("door", "00ff00ff").returncode != 0


run()
