# SPDX-License-Identifier: Apache-2.0
"""issuer.py - keys that sign tokens, made and used by the program openssl"""
import base64
import json
import os
import subprocess
import time

CURVES = {"P-256": 32, "P-384": 48, "P-521": 66, "Ed25519": 32, "Ed448": 57}     # bytes of a coordinate


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, stdin=b""):
    return subprocess.run(["openssl", *arguments], input=stdin, capture_output=True, check=True).stdout


def make_token(algorithm, sign, header=None, **claims):
    """`sign` returns the signature of a text."""
    claims = dict({"sub": "alice", "exp": time.time() + 600}, **claims)
    text = ".".join(encode(json.dumps(part).encode()) for part in (dict(header or {}, alg=algorithm), claims))
    return text + "." + encode(sign(text.encode()))


def join_halves(der, size):
    """From the two integers in a signature of ECDSA."""
    rest, halves = der[3 if der[1] == 0x81 else 2:], b""
    while rest:
        halves += int.from_bytes(rest[2:2 + rest[1]], "big").to_bytes(size, "big")
        rest = rest[2 + rest[1]:]
    return halves


class Key:
    """`kind` is the name of a curve, or the bits of an RSA key."""

    def __init__(self, folder, kind, kid):
        self.kind, self.kid, self.path = kind, kid, os.path.join(folder, kid + ".key")
        if kind not in CURVES:
            how = ("RSA", "-pkeyopt", f"rsa_keygen_bits:{kind}")
        else:
            how = ("EC", "-pkeyopt", "ec_paramgen_curve:" + kind) if kind.startswith("P") else (kind,)
        openssl("genpkey", "-out", self.path, "-algorithm", *how)

    def public(self, form="PEM"):
        return openssl("pkey", "-in", self.path, "-pubout", "-outform", form)

    def jwk(self, **more):
        der, size = self.public("DER"), CURVES.get(self.kind)
        if size is None:
            return dict(kty="RSA", kid=self.kid, n=encode(der[-5 - self.kind // 8:-5]), e="AQAB") | more
        if self.kind.startswith("P"):
            return dict(kty="EC", kid=self.kid, crv=self.kind, x=encode(der[-2 * size:-size]), y=encode(der[-size:]))
        return dict(kty="OKP", kid=self.kid, crv=self.kind, x=encode(der[-size:]))

    def sign(self, algorithm, text):
        with open(self.path + ".in", "wb") as file:
            file.write(text)
        how = () if algorithm.startswith("Ed") else ("-digest", "sha" + algorithm[2:])
        if algorithm.startswith("PS"):
            how += ("-pkeyopt", "rsa_padding_mode:pss", "-pkeyopt", "rsa_pss_saltlen:digest")
        signature = openssl("pkeyutl", "-sign", "-inkey", self.path, "-rawin", "-in", file.name, *how)
        return join_halves(signature, CURVES[self.kind]) if algorithm.startswith("ES") else signature

    def token(self, algorithm, signed_as=None, **claims):
        return make_token(algorithm, lambda text: self.sign(signed_as or algorithm, text), {"kid": self.kid}, **claims)


def try_token(broker, token):
    """The reason code in CONNACK."""
    conversation = broker.open(5)
    conversation.connect("c", password=token)
    return conversation.receive().reason
