#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""user_generate.py - "vibemqctl user import --generate" makes passwords for a list of names"""
import json
import pathlib
import re
from subprocess import PIPE

from lib.accounts import BAD_PASSWORD, LET_IN, add, try_login, users
from lib.control import start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import run, test


def for_test(_):
    return with_control(Daemon({"plugins": [{"name": "auth"}]}))


def generate(broker, names, *words, status=0, stdout=PIPE, before=()):
    """Returns standard output and standard error."""
    path = pathlib.Path(broker.dir, "names")
    path.write_bytes(names.encode() if isinstance(names, str) else names)
    words = *before, "user", "import", path, "--generate", *words
    with start_vibemqctl(broker, *words, stdout=stdout, stderr=PIPE) as ctl:
        output, error = ctl.communicate()
    assert ctl.returncode == status, (output, error)
    return output, error


def read(output):
    rows = [line.split(",") for line in output.splitlines()]
    assert len({password for _, password in rows}) == len(rows)
    assert all(re.fullmatch("[A-Za-z0-9]{24}", password) for _, password in rows)
    return dict(rows)


@test
def each_name_gets_a_password_however_the_file_was_saved(broker):
    for encoding, end in ("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r"):
        names = ["%s %s %d" % (name, encoding, ord(end[0])) for name in ("Küche", "[1]")]
        output, error = generate(broker, end.join([names[0], "", " ", " %s " % names[1]]).encode(encoding))
        assert list(read(output)) == names and error.startswith("Imported: 2 added, 0 changed")
        for name, password in read(output).items():
            assert try_login(broker, name, password) == LET_IN
            assert password not in broker.whole_log()


@test
def a_bad_line_is_named_and_nothing_changes(broker):
    add(broker, "old")
    for name, why in ((b"good", "line 1 has the same"), (b"old", "--replace"), (b"a,secret", "comma"),
                      (b"a\tsecret", "tab"), (b"# hall", "comments"), (b"K\xfcche", "UTF-8"),
                      (b"3.5E+14", "spreadsheet"), (b"a\x01b", "control"), (b"a\xc2\xa0", "no-break"),
                      (b"x" * 5000, "longer")):
        output, error = generate(broker, b"good\n\n" + name + b"\n", status=1)
        assert output == "" and "line 3: " in error and why in error and "nothing was changed" in error, error
        assert "secret" not in error
    for header in "Username", "device_id", "Client ID", "serial number", "IMEI":
        assert "header" in generate(broker, header + "\ngood", status=1)[1]
    assert "no users" in generate(broker, "\n", status=1)[1]
    assert "no hashes" in generate(broker, "good", "--algorithm", "md5", status=2)[1]
    assert generate(broker, "good", "--dry-run", "--all-topics") == (
        "", "Would import: 1 added, 0 changed, 0 unchanged\n")
    assert users(broker) == ["old"] and try_login(broker, "old") == LET_IN


@test
def replace_gives_an_existing_user_a_new_password(broker):
    add(broker, "o\\ld")
    line, totals = map(json.loads, generate(broker, "o\\ld", "--replace", before=["--json"])[0].splitlines())
    assert totals == {"type": "imported", "added": 0, "changed": 1, "unchanged": 0}
    assert try_login(broker, "o\\ld") == BAD_PASSWORD and try_login(broker, line["user"], line["password"]) == LET_IN


@test
def an_import_that_stops_prints_exactly_the_passwords_that_it_has_set(_):
    with with_control(Daemon({"plugins": [{"name": "auth"}], "limits": {"max_registry_entries": 400}})) as broker:
        output, error = generate(broker, "".join("d%03d\n" % i for i in range(900)), status=1)
        passwords = read(output)
        assert list(passwords) == users(broker) and len(passwords) == 400
        assert "stopped after 400 passwords" in error and "--replace" not in error, error
        assert try_login(broker, "d399", passwords["d399"]) == LET_IN


@test
def an_output_that_fails_stops_the_import_and_names_the_lines(broker):
    with open("/dev/full", "wb") as full:
        _, error = generate(broker, "".join("d%03d\n" % i for i in range(900)), status=1, stdout=full)
    n_users = len(users(broker))
    assert "cannot write the passwords" in error and "lines 1 to %d may" % n_users in error and n_users < 900, error
    assert "--generate" in vibemqctl(broker, "user", "import", "--help")


run(given=for_test)
