#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""token_keys.py - the algorithms of tokens, and files with keys as issuers write and people save them"""
import contextlib
import hmac
import json
import pathlib

from lib.daemon import Daemon
from lib.issuer import Key, encode, make_token, try_token
from lib.tap import run, test

REFUSED = 0x86
SECRET = "a secret of more than thirty-two bytes"


@contextlib.contextmanager
def started(_):
    with Daemon({"plugins": [{"name": "auth"}]}) as broker:
        yield broker


def use(broker, option, content):
    path = pathlib.Path(broker.dir, option)
    path.touch(0o600)
    path.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
    broker.reload(plugins=[{"name": "auth", "sources": [{"jwt": {option: str(path)}}]}])


def signed(secret, bits=256, **header):
    return make_token(f"HS{bits}", lambda text: hmac.digest(secret, text, f"sha{bits}"), header)


@test
def each_algorithm_works_with_its_kind_of_key(broker):
    kinds = {2048: "RS256 RS384 RS512 PS256 PS384 PS512", "P-256": "ES256", "P-384": "ES384", "P-521": "ES512",
             "Ed25519": "EdDSA Ed25519", "Ed448": "EdDSA Ed448"}
    for kind, algorithms in kinds.items():
        key = Key(broker.dir, kind, "k")
        tokens = [key.token(algorithm) for algorithm in algorithms.split()]
        other = key.token(algorithms.split()[0], sub="bob").split(".")[1]
        for content in (key.public(), {"keys": [key.jwk()]}):
            use(broker, "keys", content)
            for token in tokens:
                assert try_token(broker, token) == 0, (kind, token)
                assert try_token(broker, token.replace(token.split(".")[1], other)) == REFUSED, (kind, token)
            assert try_token(broker, signed(key.public(), kid="k")) == REFUSED


@test
def a_key_is_used_for_no_other_algorithm(broker):
    rsa, curve = Key(broker.dir, 2048, "rsa"), Key(broker.dir, "P-256", "curve")
    use(broker, "keys", {"keys": [rsa.jwk(alg="PS256"), curve.jwk()]})
    assert try_token(broker, rsa.token("PS256")) == 0
    for token in (rsa.token("RS256"), rsa.token("PS384"), rsa.token("PS256", "RS256"), curve.token("ES384")):
        assert try_token(broker, token) == REFUSED, token
    use(broker, "secret", b"x" * 48)
    assert [try_token(broker, signed(b"x" * 48, bits)) for bits in (256, 384, 512)] == [0, 0, REFUSED]


@test
def keys_that_cannot_be_used_do_not_spoil_a_set(broker):
    weak, good = Key(broker.dir, 1024, "weak"), Key(broker.dir, "Ed25519", "good")
    secret = {"kty": "oct", "kid": "good", "k": encode(SECRET.encode()) + "="}
    use(broker, "keys", {"keys": [weak.jwk(), 7, {"kty": "RSA", "x5c": []}, {"kty": "new"}, good.jwk(), secret]})
    assert try_token(broker, good.token("EdDSA")) == 0 and try_token(broker, weak.token("RS256")) == REFUSED
    assert try_token(broker, signed(SECRET.encode(), kid="good", typ="Application/JWT")) == 0
    assert broker.logged("keys: key 1: an RSA key needs at least 2048 bits, so it is left out")
    assert broker.logged("keys: key 4: its kty is not RSA, EC, OKP or oct")


@test
def an_empty_member_of_a_key_counts_as_missing_and_a_wrong_one_is_named(broker):
    key = Key(broker.dir, "Ed25519", "k")
    for members in {"use": "sig", "key_ops": [], "x5c": []}, {"key_ops": []}, {"use": "", "alg": "", "kid": ""}:
        use(broker, "keys", {"keys": [key.jwk() | members]})
        assert try_token(broker, key.token("EdDSA")) == 0, members
    wrong = {"crv": "X25519", "use": "tls", "key_ops": ["wrapKey"], "alg": "none"}
    other = Key(broker.dir, "P-256", "other").jwk()
    use(broker, "keys", {"keys": [key.jwk() | {name: value} for name, value in wrong.items()] +
                         [key.jwk() | {"use": "enc", "key_ops": []}, key.jwk() | {"key_ops": "sign"}, other]})
    assert try_token(broker, key.token("EdDSA")) == REFUSED
    for n, name in enumerate(wrong, 1):
        assert broker.logged("keys: key %d: its %s " % (n, name)), name


@test
def files_with_keys_work_in_every_encoding(broker):
    key = Key(broker.dir, "Ed25519", "k")
    token = key.token("EdDSA")
    for text in (key.public().decode(), json.dumps({"keys": [key.jwk()]}, indent=1), json.dumps(key.jwk())):
        for encoding in ("utf-8-sig", "utf-16"):
            use(broker, "keys", ("\n" + text).replace("\n", " \r\n  ").encode(encoding))
            assert try_token(broker, token) == 0, (text, encoding)


@test
def a_secret_is_its_text_or_the_bytes_of_its_file(broker):
    for content in ((SECRET + "\r\n").encode(), SECRET.encode("utf-8-sig"), (SECRET + "\r\n").encode("utf-16"),
                    f"\n {SECRET} \n\n".encode()):
        use(broker, "secret", content)
        assert try_token(broker, signed(SECRET.encode())) == 0, content
        assert try_token(broker, signed(content.removesuffix(b"\n"))) == 0, content
        assert try_token(broker, signed(SECRET[:-1].encode())) == REFUSED, content
    random = b"\xff\xfd\r\0" + bytes(range(100, 200))
    use(broker, "secret", random)
    assert try_token(broker, signed(random)) == 0 and not broker.logged("part of the secret")
    use(broker, "secret", f"# the secret\n{SECRET}\n".encode())
    assert broker.logged("secret:2: there is a second line, which is a part of the secret")


@test
def a_secret_that_is_text_but_for_a_few_bytes_gets_a_warning(broker):
    for n, end in enumerate((b"\0\0", b"\n" + "\r\n".encode("utf-16-le"), "ü".encode("cp1252")), 1):
        use(broker, "secret", SECRET.encode() + end)
        assert broker.log().count("not UTF-8 text, which are a part of the secret") >= n, end


run(given=started)
