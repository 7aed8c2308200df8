#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""user_import.py - vibemqctl makes users from the files of EMQX"""
import base64
import ctypes
import gzip
import hashlib
import json
import os
import time
from subprocess import PIPE

from lib.accounts import BAD_PASSWORD, LET_IN, add, change, try_login, users
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.tap import figure, run, test, within
from lib.users import Guarded, roles

HEADER = "user_id,password_hash,salt,is_superuser\n"
SALT, PASSWORD = "00ff$ä", "pass wörd"


def for_test(_):
    return with_control(Guarded(roles(admin=["#"], ann=["ann/#"])))


def digest(text=SALT + PASSWORD, name="sha256"):
    return hashlib.new(name, text.encode()).hexdigest()


def row(name, hash=digest(), superuser="false"):
    return "%s,%s,%s,%s\n" % (name, hash, SALT, superuser)


def load(broker, content, *words, status=0):
    path = os.path.join(broker.dir, "users")
    with open(path, "wb") as file:
        file.write(content.encode() if isinstance(content, str) else content)
    return vibemqctl(broker, "user", "import", path, *words, status=status)


def bcrypt():
    crypt = ctypes.CDLL("libcrypt.so.1").crypt
    crypt.restype = ctypes.c_char_p
    return crypt(PASSWORD.encode(), b"$2b$04$" + b"e" * 22).decode()


@test
def users_keep_their_passwords_with_every_algorithm(broker):
    def pbkdf2(name, size):
        return hashlib.pbkdf2_hmac(name, PASSWORD.encode(), SALT.encode(), 9, size).hex()
    cases = [(digest(name=name), "") for name in ("md5", "sha1", "sha256", "sha512")] + [
        (digest(PASSWORD + SALT).upper(), ""), (bcrypt(), ""), (digest(), "--algorithm sha256 --salt-position prefix"),
        (digest(PASSWORD + SALT), "--salt-position suffix"), (digest(PASSWORD), "--salt-position disable"),
        (pbkdf2("sha256", None), "--algorithm pbkdf2 --mac-fun sha256 --iterations 9"),
        (pbkdf2("sha1", 50), "--algorithm pbkdf2 --mac-fun sha --iterations 9"),
        (PASSWORD + SALT, "--algorithm plain"), (PASSWORD, "--algorithm plain --salt-position disable")]
    for i, (hash, words) in enumerate(cases):
        assert "1 added" in load(broker, HEADER + row("u%d" % i, hash), *words.split())
    load(broker, HEADER + row("other"), "--salt-position", "suffix")
    broker.kill()
    broker.start()
    for i, case in enumerate(cases):
        assert try_login(broker, "u%d" % i, PASSWORD) == LET_IN, case
        assert try_login(broker, "u%d" % i, PASSWORD + "x") == BAD_PASSWORD, case
    assert try_login(broker, "other", PASSWORD) == BAD_PASSWORD


@test
def json_and_what_spreadsheets_save_give_the_same_users(broker):
    plain = HEADER + row("007") + row("zoë", superuser="true")
    options = ("--roles", "ann", "--superuser-roles", "admin")
    load(broker, plain, *options)
    assert {one["user"]: one["roles"] for one in ask(broker, "user-list")} == {"007": "ann", "zoë": "admin"}
    for content in (
            plain.replace("\n", "\r\n").encode("utf-8-sig"), plain.replace(",", "\t").encode("utf-16"),
            "sep=;\nUsers;;;\n\n" + plain.replace(",", ";").replace("true", "WAHR") + ";;;\n",
            plain.replace(",", " , ").replace("user_id", "User ID").strip(), plain.replace("\n", ",,\n"),
            plain + HEADER,
            "".join('"a ""note"",","%s"\n' % '","'.join(line.split(",")[::-1]) for line in plain.splitlines()),
            json.dumps([{"user_id": name, "password_hash": digest(), "salt": SALT, "is_superuser": name != "007"}
                        for name in ("007", "zoë")], indent=1)):
        assert "0 added, 0 changed, 2 unchanged" in load(broker, content, *options), content
    load(broker, 'user_id,password\neve," a,""b"\n')
    assert try_login(broker, "eve", ' a,"b') == LET_IN


def packed(content, salt=b"\0\x82\xeb\n"):
    return base64.b64encode(salt + content(salt + PASSWORD.encode()).encode()).decode()


def sha256(data):
    return hashlib.sha256(data).hexdigest()


@test
def a_hash_in_the_column_password_does_not_become_the_password(broker):
    table = "id\tusername\tpassword\tsalt\tis_superuser\n1\teve\t%s\t%s\tf\n"
    for hash, salt, name in ((digest(), SALT, "sha256"), (digest(PASSWORD, "md5"), "NULL", "md5"),
                             (digest(PASSWORD), "\\N", "sha256"), (bcrypt(), "", "bcrypt"),
                             (packed(sha256), "", "sha256")):
        assert "looks like a hash" in load(broker, table % (hash, salt), status=1)
        assert "--algorithm" in load(broker, table % (hash, salt), "--algorithm", "sha512", status=1)
        load(broker, table % (hash, salt), "--algorithm", name, "--replace")
        assert (try_login(broker, "eve", PASSWORD), try_login(broker, "eve", hash)) == (LET_IN, BAD_PASSWORD), hash
    for hash in "{SSHA}" + "x" * 32, "pbkdf2_sha256$9$salt$" + "x" * 44, "x" * 43 + "=", "*" + digest()[:40]:
        assert "looks like a hash" in load(broker, table % (hash, ""), status=1)
    assert "either" in load(broker, table % ("NULL", "NULL"), status=1)
    for password, name in (digest(), "plain"), ("short", "sha256"):
        load(broker, "username,user_id,password\nEve E.,eve," + password, "--algorithm", name, "--replace")
        assert try_login(broker, "eve", password) == LET_IN


def warnings_of(broker, content, *words):
    load(broker, content, "--replace", *words)
    with start_vibemqctl(broker, "user", "import", broker.dir + "/users", *words, "--replace", stdout=PIPE,
                         stderr=PIPE) as process:
        return process.communicate()[1]


@test
def what_looks_like_a_hash_is_a_password_only_with_the_header_user_id(broker):
    def encode(size):
        return base64.b64encode(hashlib.shake_128(b"x").digest(size)).decode()

    for text in (digest(name="md5"), *map(encode, (16, 20, 24, 28, 32, 36, 40, 48, 49, 61, 72, 80)),
                 encode(8) + ":" + encode(32), encode(16) + "$" + encode(6), encode(40).rstrip("=")):
        assert "look like hashes" in warnings_of(broker, "user_id,password\neve,%s\n" % text), text
        assert try_login(broker, "eve", text) == LET_IN
        for content in ("username,password\neve,%s\n", "user_id,salt,password\neve,x,%s\n",
                        '[{"login": "eve", "password": "%s"}]'):
            assert "looks like a hash" in load(broker, content % text, status=1), text
    assert "look like hashes" in warnings_of(broker, json.dumps([{"user_id": "eve", "password": encode(36)}]))
    for text in "CorrectHorseBatteryStapleCorrect", "a-long-phrase-with-many-words-in-it", encode(15):
        assert "hash" not in warnings_of(broker, "username,password\neve,%s\n" % text)


@test
def a_hash_that_names_its_scheme_is_a_password_only_with_the_algorithm_plain(broker):
    table, rest = 'user_id,password\neve,"%s"\n', "e" * 53
    for scheme in ("$2a$04$", "$2b$04$", "$2y$04$", "$1$s$", "$6$rounds=9$s$", "$7$101$s$", "$y$j9T$s$", "$apr1$s$",
                   "$P$", "$argon2id$v=19$m=8,t=1,p=1$s$", "$pbkdf2-sha256$9$s$", "$scrypt$ln=1$s$", "sha1$s$",
                   "pbkdf2_sha256$9$s$", "pbkdf2:sha256:9$s$", "PBKDF2$sha512$9$s$", "bcrypt_sha256$$2b$04$",
                   "SCRAM-SHA-256$9:s$", "{SSHA}", "{SHA512-CRYPT}", "{bcrypt}$2a$04$"):
        assert "--algorithm plain" in load(broker, table % (scheme + rest), status=1), scheme
        assert "check the value" in load(broker, table % (scheme + rest), "--algorithm", "sha256", status=1), scheme
    assert "looks like a hash" in load(broker, json.dumps([{"user_id": "eve", "password": "$6$" + rest}]), status=1)
    assert users(broker) == []
    for password, *words in (("$2b$04$" + rest, "--algorithm", "plain"), ("$2b$short",), ("k7$Qz$" + rest,),
                             ("$shadow$" + rest,), ("{home}" + rest,)):
        load(broker, table % password, "--replace", *words)
        assert try_login(broker, "eve", password) == LET_IN, password


@test
def with_user_id_and_an_algorithm_a_password_is_a_hash_only_if_nothing_speaks_against_it(broker):
    text, short = digest(PASSWORD), digest(name="md5")
    for content, password, warning in (
            ("user_id,password\neve,%s\n" % text, PASSWORD, "--algorithm plain"),
            ("user_id,password\neve,%s\n" % short, short, "look like hashes"),
            ("user_id,password,salt\neve,simple,x\n", "simple", ""),
            ("user_id,password,password_hash\neve,%s,\nnew,,%s\n" % (text, text), text, "look like hashes")):
        assert warning in warnings_of(broker, content, "--algorithm", "sha256")
        assert try_login(broker, "eve", password) == LET_IN, content


@test
def the_export_of_emqx_4_is_read_and_that_of_5_is_explained(broker):
    export = json.dumps({
        "version": "4.4", "users": [{"username": "dashboard", "password": packed(sha256)}], "acl_mnesia": [{}],
        "auth_mnesia": [{"login": "a", "type": "username", "password": packed(sha256), "created_at": 1},
                        {"login": "device", "type": "clientid", "password": packed(sha256)},
                        {"login": "b", "password": packed(sha256, b"")}, {"login": "c", "password": digest(PASSWORD)}],
        "auth_username": [{"username": "d–1", "password": packed(sha256)}]})
    assert load(broker, export, "--algorithm", "plain", status=1).count("no plain password") == 4
    said = start_vibemqctl(broker, "user", "import", broker.dir + "/users", stdout=PIPE, stderr=PIPE).communicate()[1]
    assert "client identifier" in said and "ACL rules" in said and "entry 5: in user_id" in said, said
    load(broker, json.dumps({"auth_mnesia": [{"login": "e", "password": packed(lambda _: PASSWORD)}]}),
         "--algorithm", "plain")
    assert users(broker) == ["a", "b", "c", "d–1", "e"]
    assert {try_login(broker, user, PASSWORD) for user in users(broker)} == {LET_IN}
    for content in gzip.compress(b"tables", mtime=0), b"\1\2\3\4\0\0\0emqx_authn_mnesia":
        assert "export of EMQX 5" in load(broker, content, status=1)


@test
def a_bad_row_is_named_and_changes_nothing(broker):
    add(broker, "old")
    good = HEADER + "".join(row("u%d" % i) for i in range(500))     # more than one request
    for bad, why in ((row("x", digest()[1:]), "length"), (row(""), "user_id is missing"), (row("u0"), "line 2 has"),
                     (row("x", superuser="perhaps"), "true or false"), (row("a,b"), "longer than the header"),
                     ("x," + digest(), "salt is missing"), (row('"x'), "quote"), (row("8.6E+14"), "spreadsheet"),
                     (row("ann"), "password file"), (row("old"), "--replace"), (row("a\x01"), "control character"),
                     (row("x", "$2z" + "e" * 57), "not of a kind"), (row("x", ""), "either")):
        said = load(broker, good + bad, status=1)
        assert "line 502: " in said and why in said and "nothing was changed" in said and digest()[1:] not in said, said
    for content, why in (("", "header"), (HEADER, "no users"), (good.encode("latin-1"), "480 more faults"),
                         ('[{"user_id":"a","password":"b"},{"user_id":7}]', "entry 2: user_id"), ("[\n{]", "line 2"),
                         ('{"data":[]}', "array"), ("[" * 100000, "not valid"), ("user_id,password\na, b", "space"),
                         ("user_id,password,namespace\na,b,c", "namespace"), ("user_id,salt,salt", "two columns")):
        assert why in load(broker, content, status=1), why
    assert "no role" in load(broker, good + row("x", superuser="true"), "--superuser-roles", "none", status=1)
    assert "longer than the header" in load(broker, "user_id,password,\na,pw,rest", status=1)
    assert "needs --roles" in load(broker, good, "--replace", "--superuser-roles", "admin", status=2)
    assert "--mac-fun" in load(broker, good, "--algorithm", "pbkdf2", status=2)
    assert "500 added" in load(broker, good, "--dry-run")
    assert users(broker) == ["old"]


@test
def an_import_that_has_stopped_can_be_repeated_and_keeps_roles(broker):
    content = HEADER + row("a") + row("b") + row("c")
    broker.reload(limits={"max_registry_entries": 2})
    assert "stopped after 2 users" in load(broker, content, status=1)
    change(broker, "user-roles", user="a", roles="ann")
    change(broker, "user-passwd", user="a", password="other")
    broker.reload(limits={"max_registry_entries": 3})
    assert "1 added, 1 changed, 1 unchanged" in load(broker, content, "--replace")
    assert try_login(broker, "a", PASSWORD) == LET_IN and ask(broker, "user-list", user="a")[0]["roles"] == "ann"


@test
@within(180)
def tens_of_thousands_of_users_are_imported(broker):
    began = time.monotonic()
    assert "20000 added" in load(broker, HEADER + "".join(row("u%d" % i) for i in range(20000)))
    figure("20,000 users are imported in %.1f s" % (time.monotonic() - began))
    assert try_login(broker, "u19999", PASSWORD) == LET_IN


@test
def each_refusal_computes_the_costliest_hash_and_no_other_password_counts(broker):
    def cpu_ticks():
        with open("/proc/%d/stat" % broker.process.pid) as file:
            return sum(map(int, file.read().split()[13:15]))

    def work(user):
        before = cpu_ticks()
        assert try_login(broker, user, "wrong") == BAD_PASSWORD
        return cpu_ticks() - before
    load(broker, HEADER + row("quick"))
    load(broker, HEADER + row("slow"), *"--algorithm pbkdf2 --mac-fun sha256 --iterations 300000".split())
    ticks = [work(user) for user in ("slow", "quick", "ann", "nobody")]
    assert 10 * min(ticks) > ticks[0], ticks
    assert {try_login(broker, user, PASSWORD) for user in ("slow", "ann", "nobody")} == {BAD_PASSWORD}


@test
def a_device_or_a_huge_file_is_refused_without_being_read(broker):
    path = os.path.join(broker.dir, "disk.img")
    with open(path, "wb") as file:
        file.truncate(2 << 30)
    for name, why in (path, "it is larger than 512 MiB"), ("/dev/zero", "it is a device"):
        with open(name, "rb") as file, start_vibemqctl(broker, "user", "import", "-", stdin=file, stderr=PIPE) as ctl:
            assert why in ctl.stderr.read() and ctl.wait() == 1
            assert file.tell() == 0
        assert why in vibemqctl(broker, "user", "import", name, status=1)


run(given=for_test)
