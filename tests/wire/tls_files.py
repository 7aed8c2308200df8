# SPDX-License-Identifier: Apache-2.0
"""tls_files.py - certificates and keys as editors and shells save them"""
import pathlib
import re
import subprocess
import textwrap

from lib import packet as p
from lib.daemon import Daemon
from lib.layers import conversation, refused, tls
from lib.secure import Authority
from lib.tap import PATIENCE, run, test

SPELLINGS = {
    "glued": lambda *texts: "".join(text.rstrip() for text in texts).encode(),
    "marks": lambda *texts: "".join("\ufeff" + text.replace("\n", "\r\n") for text in texts).encode(),
    "UTF-16": lambda *texts: "".join(texts).encode("utf-16"),
    "indented": lambda *texts: textwrap.indent("".join(texts), "  ").replace("\n", " \n\n").encode(),
}


def daemon(**options):
    return Daemon({"listeners": [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "tls": options}]})


def read(authority, name):
    return pathlib.Path(authority.path(name)).read_text(encoding="ascii")


def write(authority, name, data):
    pathlib.Path(authority.path(name)).write_bytes(data)
    return authority.path(name)


def complaint(**options):
    broker = daemon(**options)
    done = subprocess.run([broker.binary, "--check-config", "-c", broker.write_settings()], capture_output=True,
                          text=True, check=False)
    broker.close()
    return done.stderr


@test
def every_block_of_a_file_counts_however_it_was_saved():
    with Authority() as root, Authority(root) as middle:
        middle.certificate("server")
        for name in ("good", "revoked"):
            root.certificate(name)
        root.revoke("revoked")
        middle.revoke()
        for spell in SPELLINGS.values():
            files = {"cert": (read(middle, "server.pem"), read(middle, "ca.pem")),
                     "key": (read(middle, "server.pem"), read(middle, "server.key")),
                     "client_ca": (read(middle, "ca.pem"), read(root, "ca.pem")),
                     "crl": (read(middle, "crl.pem"), read(root, "crl.pem"))}
            with daemon(**{name: write(root, name, spell(*texts)) for name, texts in files.items()}) as broker:
                conversation(broker, tls(root.context("good"))).connected("c").pinged()
                refused(broker, "certificate revoked", p.connect(5, "c"), tls(root.context("revoked")))


@test
def a_file_that_cannot_be_understood_is_named_with_the_cause():
    with Authority() as authority:
        server = authority.certificate("server")
        authority.run("pkey", "-in", "server.key", "-outform", "der", "-out", "der")
        cert, ca = read(authority, "server.pem"), read(authority, "ca.pem")
        cut = write(authority, "cut", (cert + ca[:200]).encode())
        for options, text in (({"key": authority.path("der")}, "der:1: this is DER"),
                              ({"key": server["cert"]}, "no whole private key"),
                              ({"cert": cut}, "cut: a block of PEM is cut off"),
                              ({"client_ca": cut}, "cut: a block of PEM is cut off"),
                              ({"client_ca": server["key"]}, "server.key: there is none in this file"),
                              ({"client_ca": server["cert"], "crl": server["cert"]}, "there is none in this file")):
            said = complaint(**{**server, **options})
            assert text in said, (options, said)


@test
def pre_shared_keys_are_read_however_they_were_saved():
    text = "lamp:00ff00ff\n# a comment\n\n  plug : abcde \n"
    with Authority() as authority:
        for data in (text.encode("utf-8-sig"), text.replace("\n", "\r\n").encode("utf-16")):
            with daemon(psk_file=write(authority, "keys", data)) as broker:
                for identity, key, is_right in (("lamp", "00ff00ff", True), ("plug", "0abcde", True),
                                                ("plug", "abcde0", False)):
                    done = subprocess.run(["openssl", "s_client", "-connect", "%s:%d" % broker.addresses[1], "-tls1_2",
                                           "-psk_identity", identity, "-psk", key], input=b"", capture_output=True,
                                          timeout=20 * PATIENCE, check=False)
                    assert (done.returncode == 0) == is_right, (identity, key, done.stderr)
        for line, said in (("b:xy", 'keys:2: is not "identity:key"'), ("b:00\u00a0", "keys:2: .* no-break space"),
                           ("b\u200b:00", "keys:2: the identity has"), ("a:11", "keys:2: .* earlier line")):
            actual = complaint(psk_file=write(authority, "keys", ("a:00\n" + line).encode()))
            assert re.search(said, actual), actual


run()
