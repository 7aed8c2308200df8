#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""spellings.py - vibemq-passwd with files as people save them, and with hashes of other programs"""
import base64
import contextlib
import hashlib
import hmac
import os
import pathlib
import subprocess
import tempfile

from lib.tap import run, test

PROGRAM = os.path.join(os.environ["VMQ_TOP_BUILDDIR"], "vibemq-passwd")
QUICK = ("-s", "-i", "4096")
DIGEST = hashlib.sha256(b"x")


@contextlib.contextmanager
def new_file(_):
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        yield pathlib.Path(folder, "passwd")


def call(*arguments, stdin=b"", status=0):
    done = subprocess.run([PROGRAM, *arguments], input=stdin, capture_output=True, check=False)
    assert done.returncode == status, done
    return done.stderr.decode()


def has_password(path, user, password):
    hashes = dict(line.split(":") for line in path.read_text().splitlines() if line and not line.startswith("#"))
    salt, stored_key = map(base64.b64decode, hashes[user].split("$")[3:5])
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 4096)
    return hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest() == stored_key


@test
def the_first_user_is_found_in_every_encoding(path):
    for encoding, text in (("utf-8-sig", "alice:pw\n"), ("utf-16", "alice:pw\r\n"),
                           ("utf-16-be", "\ufeffalice:pw\r\r"), ("utf-8", " alice :pw")):
        path.write_bytes(text.encode(encoding))
        call("-U", *QUICK, path)
        assert has_password(path, "alice", "pw"), encoding
        path.write_bytes(text.encode(encoding))
        call(*QUICK, path, "alice", stdin="new\r\n".encode("utf-8-sig"))
        assert has_password(path, "alice", "new") and path.read_text().count("alice") == 1, encoding
        path.write_bytes(text.encode(encoding))
        call("-D", path, "alice")
        assert not path.read_text().strip(), encoding


@test
def hashes_of_other_programs_are_not_hashed_again(path):
    in_base64 = base64.b64encode(DIGEST.digest()).decode()
    for foreign in ("PBKDF2$sha512$100000$c2FsdA==$" + in_base64, "pbkdf2_sha256$260000$salt$" + in_base64[:-1],
                    "{SSHA}" + in_base64[:20], "{bcrypt}$2a$10$" + "a" * 53, " $apr1$salt$" + "a" * 22,
                    "SCRAM-SHA-256$4096:c2FsdA==$" + in_base64, "!$6$salt$" + "a" * 86, DIGEST.hexdigest(),
                    "*" + DIGEST.hexdigest()[:40].upper(), "salt:" + DIGEST.hexdigest()[:32], in_base64, "!", "*",
                    base64.b64encode(DIGEST.digest()[:16]).decode(), "rqXexS6ZhobKA", "_J9..rasmBYk8r9AiWNc", "*LK*",
                    "1000:SALT:HASH", "1000:%s:%s" % (in_base64[:32], in_base64[8:40]), "salt:" + in_base64[:22],
                    in_base64[:32], "5d2e19393cc5ef67", base64.b32encode(DIGEST.digest()[:20]).decode().lower(),
                    "salt;" + in_base64[:12] + "." + in_base64[12:30],
                    in_base64.rstrip("="), base64.b64encode(hashlib.sha384(b"x").digest()).decode(),
                    base64.urlsafe_b64encode(hashlib.sha512(b"x").digest()).decode(),
                    "c2FsdA:" + base64.urlsafe_b64encode(hashlib.sha512(b"x").digest()).decode().rstrip("=")):
        content = f"# users\r\ncarol:{foreign}\r\n".encode()
        path.write_bytes(content)
        assert f"{path}:2: this may be a hash" in call("-U", path, status=3), foreign
        assert path.read_bytes() == content, foreign


@test
def ordinary_passwords_are_converted(path):
    for password in "correct-horse-battery-staple", "pa$$word", "a:b", "Tr0ub4dor&3", "Xk29fjQ0zLm4Pq7w":
        path.write_text(f"alice:{password}\n")
        assert call("-U", *QUICK, path) == "" and has_password(path, "alice", password), password


@test
def a_new_password_replaces_all_lines_of_its_user(path):
    path.write_text("alice:$6$a\nbob:$6$b\nalice:$6$c\n")
    call(*QUICK, path, "alice", stdin=b"new")
    assert has_password(path, "alice", "new") and path.read_text().count("alice:") == 1
    assert "bob:$6$b" in path.read_text()


@test
def with_plain_doubtful_passwords_are_converted_as_they_are_written(path):
    for odd, why in ((" pw", "a space"), ("pw\t", "a space"), ("pw\u00a0", "a no-break space")):
        path.write_text(f"alice:pw\nbob:{odd}\n")
        assert f"{path}:2: the password has {why}" in call("-U", *QUICK, path, status=1)
        assert path.read_text() == f"alice:pw\nbob:{odd}\n"
    known = "carol:$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4\n"
    path.write_text(f"alice:{DIGEST.hexdigest()}\nbob: pw\n{known}")
    assert call("-U", "--plain", *QUICK, path) == ""
    assert has_password(path, "alice", DIGEST.hexdigest()) and has_password(path, "bob", " pw")
    assert known in path.read_text()


@test
def a_name_that_the_broker_would_read_as_another_is_refused(path):
    for name in (" alice", "alice ", "alice\u00a0", "\ufeffalice"):
        assert "begins or ends with" in call("-c", path, name, stdin=b"pw", status=1)


run(given=new_file)
