# SPDX-License-Identifier: Apache-2.0
"""tls_devices.py - devices that know few ciphers or types of keys, and the names in their certificates"""
import os
import pathlib
import re
import subprocess

from lib import packet as p
from lib.daemon import Daemon
from lib.layers import brokers, certified, conversation, refused, tls
from lib.secure import Authority
from lib.tap import PATIENCE, run, test

KEY = "00112233445566778899aabbccddeeff"


def daemon(**options):
    return Daemon({"listeners": [{"address": "127.0.0.1:0", "tls": options}]})


def handshake(broker, options):
    """What `openssl s_client` says about the connection; None: there is none."""
    done = subprocess.run(["openssl", "s_client", "-connect", "%s:%d" % broker.addresses[0], "-brief",
                           *options.split()], input="", capture_output=True, text=True, timeout=20 * PATIENCE,
                          check=False)
    return done.stderr if "CONNECTION ESTABLISHED" in done.stderr else None


def complaint(**options):
    broker = daemon(**options)
    done = subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()], capture_output=True,
                          text=True, check=False)
    broker.close()
    return done.returncode, done.stderr


def certificate(authority, name, key, host):
    authority.run("req", "-x509", "-newkey", *key.split(), "-nodes", "-keyout", name + ".key", "-out", name + ".pem",
                  "-subj", "/CN=" + name, "-addext", "subjectAltName=DNS:" + host)
    return certified(authority, name)


def certificate_for(broker, options):
    return re.search(r"Peer certificate: CN ?= ?(\S+)", handshake(broker, options) or broker.log()).group(1)


@test
def each_client_gets_the_first_certificate_that_it_can_use():
    with Authority() as authority:
        p384, p256, rsa, other = (certificate(authority, *one) for one in (
            ("p384", "ec -pkeyopt ec_paramgen_curve:P-384", "a"), ("p256", "ec -pkeyopt ec_paramgen_curve:P-256", "a"),
            ("rsa", "rsa:2048", "a"), ("other", "ec -pkeyopt ec_paramgen_curve:P-256", "b")))
        with daemon(**p384, certificates=[p256, rsa, other]) as broker:
            for host in ("-noservername", "-servername a", "-servername unknown"):
                for options, name in (("", "p384"), ("-tls1_2 -cipher ECDHE-RSA-AES128-GCM-SHA256", "rsa"),
                                      ("-tls1_2 -sigalgs RSA+SHA256", "rsa"), ("-tls1_2 -groups P-256", "p256"),
                                      ("-tls1_3 -sigalgs rsa_pss_rsae_sha256", "rsa"),
                                      ("-tls1_3 -sigalgs ecdsa_secp256r1_sha256", "p256")):
                    assert certificate_for(broker, host + " " + options) == name, (host, options)
            assert certificate_for(broker, "-servername b") == "other"
        with daemon(**rsa, certificates=[p256]) as broker:
            for options, name in (("-tls1_2", "rsa"), ("-tls1_3", "rsa"), ("-tls1_2 -cipher ECDSA", "p256")):
                assert certificate_for(broker, options) == name, options


@test
def a_device_with_a_key_can_use_ccm8():
    with Authority() as authority:
        keys(authority)
        device = "-psk_identity lamp -psk %s " % KEY
        old = device + "-tls1_2 -cipher PSK-AES128-CCM8:@SECLEVEL=0"
        new = device + "-tls1_3 -cipher DEFAULT:@SECLEVEL=0 -ciphersuites TLS_AES_128_CCM_8_SHA256"
        with daemon(psk_file=authority.path("keys")) as broker:
            assert not handshake(broker, old) and not handshake(broker, new)
        with daemon(psk_file=authority.path("keys"), ciphers="PSK-AES128-CCM8:@SECLEVEL=0",
                    ciphers_tls13="TLS_AES_128_CCM_8_SHA256") as broker:
            assert "PSK-AES128-CCM8" in handshake(broker, old)
            assert "TLS_AES_128_CCM_8_SHA256" in handshake(broker, new)
            assert not handshake(broker, device + "-tls1_2") and not handshake(broker, device + "-tls1_3")


def keys(authority):
    pathlib.Path(authority.path("keys")).write_text("lamp:%s\n" % KEY, encoding="ascii")
    return authority.path("keys")


ANONYMOUS = "-tls1_2 -cipher aNULL:@SECLEVEL=0"


@test
def no_list_of_ciphers_admits_a_client_without_a_key():
    with Authority() as authority, daemon(psk_file=keys(authority), ciphers="HIGH:@SECLEVEL=0") as broker:
        assert not handshake(broker, ANONYMOUS)
        assert "PSK" in handshake(broker, "-tls1_2 -cipher ALL:@SECLEVEL=0 -psk_identity lamp -psk " + KEY)


@test
def the_list_of_the_manual_adds_ccm8_and_locks_nobody_out():
    manual = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "man/vibemqd.yaml.5").read_text(encoding="utf-8")
    ciphers = re.search(r"^\.Cm (PSK-AES128-CCM8\S*)", manual, re.M).group(1) + ":@SECLEVEL=0"
    with Authority() as authority, daemon(psk_file=keys(authority), ciphers=ciphers) as broker:
        for name in ("PSK-AES128-CCM8", "PSK-AES128-CBC-SHA", "ECDHE-PSK-CHACHA20-POLY1305"):
            assert handshake(broker, "-tls1_2 -psk_identity lamp -psk %s -cipher %s:@SECLEVEL=0" % (KEY, name)), name
        assert not broker.logged("left out"), broker.log()


@test
def wrong_ciphers_are_named():
    with Authority() as authority:
        server = authority.certificate("server")
        for options, is_error, text in (
                ({"ciphers": "nonsense"}, True, "has no cipher of TLS 1.2"),
                ({"ciphers": "PSK-AES128-CBC-SHA"}, True, "has no cipher of TLS 1.2 for certificates"),
                ({"ciphers_tls13": "AES128-SHA"}, True, "has no cipher of TLS 1.3"),
                ({"ciphers": "HIGH:!aNULL:AES128-SAH"}, False, 'no cipher "AES128-SAH" for TLS 1.2'),
                ({"ciphers": "ECDHE:DEFAULT"}, False, '"DEFAULT" is left out, because it counts only as the first'),
                ({"ciphers": "DEFAULT:AES128-CCM8"}, False, '"AES128-CCM8" is left out'),
                ({"ciphers": "HIGH:AECDH-AES128-SHA"}, False, '"AECDH-AES128-SHA" is left out'),
                ({"ciphers_tls13": "TLS_AES_128_GCM_SHA256:TLS_X"}, False, 'no cipher "TLS_X" for TLS 1.3')):
            status, said = complaint(**server, **options)
            assert (status != 0) == is_error and text in said, (options, said)


def with_subject(authority, subject):
    authority.run("req", "-new", *authority.new_key("device"), "-subj", subject, "-out", "request")
    authority.sign("request", "device.pem", "basicConstraints=CA:FALSE")
    return tls(authority.context("device"))


OTHER_UIDS = (("/UID=123/CN=kim/O=x/C=US", "kim"), ("/O=example/UID=f/CN=fay", "fay"), ("/CN=lee/UID=7", "lee"),
              ("/DC=example/CN=users/CN=eve+UID=e", "eve"), ("/uid=7/CN=max", "max"))


@test
def a_uid_that_differs_from_the_common_name_is_refused_wherever_it_stands():
    with brokers(tls=lambda a: certified(a, client_ca=a.path("ca.pem"), identity="cn")) as (broker, authority):
        for subject, _ in OTHER_UIDS:
            refused(broker, "ignore_uid", p.connect(5, "c"), with_subject(authority, subject))


@test
def with_ignore_uid_the_common_name_is_the_user_nevertheless():
    with brokers(tls=lambda a: certified(a, client_ca=a.path("ca.pem"), identity="cn",
                                         ignore_uid=True)) as (broker, authority):
        for subject, user in OTHER_UIDS:
            conversation(broker, with_subject(authority, subject)).connected(user).pinged()
            assert broker.logged("client=%s at .*, user=%s," % (user, user)), broker.log()
        refused(broker, "not the most specific", p.connect(5, "c"), with_subject(authority, "/UID=a/CN=b/CN=c"))


@test
def the_most_specific_common_name_is_the_user():
    with brokers(tls=lambda a: certified(a, client_ca=a.path("ca.pem"), identity="cn")) as (broker, authority):
        def device(subject):
            return with_subject(authority, subject)

        for subject, user in (("/DC=example/CN=Users/CN=alice/emailAddress=a@example.org", "alice"),
                              ("/CN=bob/O=example", "bob"), ("/CN=carol/OU=people/DC=example", "carol"),
                              ("/O=example/CN=dan/serialNumber=7", "dan"), ("/CN=fay/UID=fay", "fay"),
                              ("/DC=example/OU=devices/CN=gus/serialNumber=7", "gus"),
                              ("/DC=example/CN=hal/serialNumber=7", "hal"),
                              ("/serialNumber=7/CN=ida/DC=example", "ida"),
                              ("/DC=example/CN=jo/GN=J/SN=Smith", "jo")):
            conversation(broker, device(subject)).connected(user).pinged()
            assert broker.logged("client=%s at .*, user=%s," % (user, user)), broker.log()
        refused(broker, "certificate.* subject=.*staff.*mallory", p.connect(5, "c"),
                device("/CN=staff/UID=x\n user=mallory"))
        assert " user=mallory" not in broker.log(), broker.log()
        for subject in ("/CN=alice/CN=Users/DC=example", "/CN=Users+CN=alice", "/CN=accounts/CN=users/UID=bob",
                        "/O=example/CN=users/UID=bob", "/UID=bob/CN=users/CN=accounts", "/UID=bob/CN=users/DC=example",
                        "/CN=users/UID=bob", "/DC=example/CN=users/uid=bob", "/CN=site/CN=devices/serialNumber=7"):
            talk = conversation(broker, device(subject))
            talk.connect("c")
            talk.expect_end()
        refused(broker, "not the most specific part of its subject", p.connect(5, "c"), device("/CN=a/CN=b/O=c"))


run()
