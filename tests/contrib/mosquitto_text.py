# SPDX-License-Identifier: Apache-2.0
"""mosquitto_text.py - mosquitto2vibemq reads files however they were saved, and writes any text as YAML"""
import codecs
import os
import random
import socket
import struct
import sys

from contrib.mosquitto_translation import PROGRAM, Translation, assert_equal, example_files, translated, write
from lib.cluster import free_port
from lib.tap import PATIENCE, run, test, within

CLEAN = "listener 1 ::1\nmax_qos 1\nmount_point küche/\nallow_anonymous true\nmax_packet_size 4096\n"


@test
def every_encoding_and_line_end_gives_the_result_of_the_clean_file(folder):
    clean, windows = translated(folder, CLEAN), CLEAN.replace("\n", "\r\n")
    assert 'mount_point: "küche/"' in clean.yaml and clean.status == 0
    for data in (windows.encode("utf-8-sig"), windows.encode("utf-16"), codecs.BOM_UTF16_BE + CLEAN.encode("utf-16-be"),
                 CLEAN.replace("\n", "\r"), CLEAN.replace("\n", "\r\r\n"), CLEAN.replace("\n", "\n\ufeff"),
                 CLEAN.replace(" ", "\t"), CLEAN.replace("\n", " \t\n  # indented\n \n\t"), CLEAN.rstrip("\n"),
                 CLEAN.replace("\n", " # a comment\n"), CLEAN.replace("\n", "\t#listener 2\n"),
                 "# für\n".encode("latin-1") + CLEAN.encode(), "# a\u2028listener 2\x0clistener 3\n" + CLEAN):
        result = translated(folder, data)
        assert (result.yaml, result.messages, result.status) == (clean.yaml, [], 0), (data, result.messages)


@test
def what_is_no_text_is_named_with_its_place(folder):
    for data, status, message in ((CLEAN.encode("latin-1"), 1, "m.conf:3: mount_point: the value is not UTF-8"),
                                  (CLEAN.encode() + CLEAN.encode("utf-16"), 2, "m.conf:6: a NUL byte"),
                                  (CLEAN.encode("utf-16-le"), 2, "m.conf:1: a NUL byte"),
                                  (CLEAN.encode("utf-32"), 2, "m.conf:1: a NUL byte"),
                                  (CLEAN.encode("utf-16")[:-1], 2, "m.conf: it begins like UTF-16"),
                                  ("listener\u00a01\n", 1, "m.conf:1: listener\\u00a01: unknown option")):
        result = translated(folder, data)
        assert result.status == status and result.messages[0].startswith(message), result.messages
        assert result.addresses() == []


@test
def the_name_of_the_file_adds_nothing_to_the_result(folder):
    write(folder, "a\nworkers: 0\n.conf", CLEAN + "unknown")
    Translation("a\nworkers: 0\n.conf", folder).check(folder)


@test
def topics_may_have_quotes_and_comments(folder):
    result = translated(folder, """allow_anonymous true
listener 1 ::1
connection a # the centre
address ::1:2 # not b:3
notifications false
clientid site
topic # # all
topic "living room/#" BOTH 1 "" "home 1/" # with spaces
topic "one" in # quoted
topic a"b out 2 #
topic a out 1 here/ # there/
topic "open out
topic a#
topic $share/a/b in
topic a sideways
topic "" out
""")
    result.check(folder)
    assert_equal(result.yaml.partition("    remotes:\n")[2], """
      - name: a
        address: "mqtt://[::1]:2"
        protocol_version: 3.1.1
        client_id: site
        topics:
          - {out: "#", qos: 0}
          - {both: "living room/#", qos: 1, prefix: "home 1/"}
          - {in: one, qos: 0}
          - {out: "a\\"b", qos: 2}
          - {out: a, qos: 1, local_prefix: here/}
""")
    assert result.changed() == ["topic"] * 5, result.messages


def receive_password(server):
    """The last field of a CONNECT of MQTT 3.1.1 with a client identifier and a user name, and that name."""
    connection, _ = server.accept()
    connection.settimeout(20 * PATIENCE)
    with connection, connection.makefile("rb") as file:
        file.read(1)
        while file.read(1)[0] & 0x80:
            pass
        file.read(10)
        fields = [file.read(struct.unpack(">H", file.read(2))[0]).decode() for _ in range(3)]
    return fields[1], fields[2]


@test
@within(60)
def every_password_arrives_as_it_was_written(folder):
    chance = random.Random(1)
    pieces = [*"\"'\\#:,[]{}&*!|>%@`$?-~= \tä\x7f\x85\x1b\u00a0\u2028\ufeff\uffff\U0001f600"]
    pieces += ["${HOME}", "$$", ": ", "a"]
    passwords = ["abc:", "null", "~", "True", "0x10", "1e3", "-", "---", "a # b", '""', "a:b", "1:", "<<", "\\n"]
    passwords += ["".join(chance.choices(pieces, k=5)).strip(" \t") or "x" for _ in range(40)]
    with socket.create_server(("127.0.0.1", 0), backlog=200) as server:
        server.settimeout(20 * PATIENCE)
        text = "allow_anonymous true\nlistener %d 127.0.0.1\n" % free_port(socket.SOCK_STREAM)
        for i, password in enumerate(passwords):
            text += ("connection b%d\naddress 127.0.0.1:%d\ntopic t\nnotifications false\nremote_username %d\n"
                     "remote_password %s\n" % (i, server.getsockname()[1], i, password))
        result, got = translated(folder, text), {}
        assert result.status == 0, result.messages
        with result.daemon(folder):
            while len(got) < len(passwords):
                got.update([receive_password(server)])
    assert got == {str(i): password for i, password in enumerate(passwords)}


@test
@within(120)
def random_lines_give_a_valid_result(folder):
    """Options that name files are left out, as the daemon would look for the files."""
    sys.path.insert(0, os.path.dirname(PROGRAM))
    from translator import conversion, reading
    chance = random.Random(1)
    options = sorted(name for name in conversion.OPTIONS if "file" not in name and "address" not in name
                     and name not in ("listener", "port", "include_dir", "bridge_tls_use_os_certs"))
    texts = ["", "true", "false", "0", "1", "2", "-1", "70000", "9" * 30, "a/", "a: #", '"', '"" in 0', "1d", "\udce4",
             "lo", "ipv4", "ipv6", "websockets", "tlsv1.2", "3,5", "https://a", "\x1b", "$a/", "x" * 300, "# a"]
    result = translated(folder, "")
    n_checked = 0
    for i in range(3000):
        lines = ["%s %s" % (chance.choice(options), chance.choice(texts)) for _ in range(chance.randint(1, 3))]
        text = "\n".join(["listener 1 localhost", "connection a", "address 127.0.0.1:1", "topic #"] + lines)
        one = conversion.Conversion("m.conf", chance.choice(["2.0", "2.1"]))
        one.translate(reading.read(write(folder, "m.conf", text.encode("utf-8", "surrogateescape"))))
        result.yaml = one.to_yaml().encode().decode()
        assert "Left out" not in result.yaml or one.report.changes, text
        if n_checked < int(os.environ.get("VMQ_ROUNDS", 40)) and ("Left out" not in result.yaml or i % 20 == 0):
            result.check(folder)
            n_checked += 1
    assert n_checked >= 40


run(example_files)
