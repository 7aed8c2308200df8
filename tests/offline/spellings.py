#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""spellings.py - vibemq-journal loads lines as they were meant, or names the line"""
import subprocess
import tempfile

from lib.journal import PROGRAM, run_program
from lib.tap import run, test

MESSAGE = '{"type":"message","message":1,"topic":"küche",%s}'
RETAINED = '{"type":"retained","message":1}'
CLEAN = MESSAGE % '"payload":"hello?>"' + "\n" + RETAINED + "\n"


def load(content):
    """The dump of the journal, or the message."""
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        done = subprocess.run([PROGRAM, "load", folder], input=content, capture_output=True, check=False)
        assert done.returncode in (0, 1), done
        return run_program("dump", folder) if done.returncode == 0 else done.stderr.decode()


@test
def every_encoding_gives_the_same_journal():
    clean = load(CLEAN.encode())
    assert '"payload":"hello?>"' in clean and "küche" in clean, clean
    for content in (CLEAN.encode("utf-8-sig"), CLEAN.replace("\n", "\r\n").encode("utf-16"),
                    ("\ufeff" + CLEAN).encode("utf-16-be"),
                    CLEAN.replace("\n", " \r\r ").encode(), ("\n" + CLEAN + "\n\n").encode(), CLEAN[:-1].encode()):
        assert load(content) == clean, content
    for digits in ("aGVsbG8/Pg==", "aGVsbG8/Pg", "aGVsbG8_Pg", "aGVs\\nbG8/Pg==\\n"):
        assert load((MESSAGE % f'"payload_base64":"{digits}"' + "\n" + RETAINED).encode()) == clean, digits


@test
def what_would_be_read_as_something_else_is_refused():
    for line, why in (
        (MESSAGE % '"qos":1' + " " + RETAINED, "a line of its own"),
        (MESSAGE % '"qos":1' + ",", "a line of its own"),
        (MESSAGE % '"qos":1,"qos":2', "a field twice"),
        (MESSAGE % '"payload":"a","payload_base64":"Yg=="', "both as text and in base64"),
        (MESSAGE % '"payload_base64":"hello world!"', "not valid base64"),
        (MESSAGE % '"payload_base64":"YQ==Yg=="', "not valid base64"),
        (MESSAGE % '"payload":"C:\\data"', "backslash"),
        (MESSAGE % '"payload":"\\ud83d"', "surrogate"),
        (MESSAGE % '"time_ms":010', "begins with 0"),
        (MESSAGE % '"time_ms":18446744073709551617', "too large"),
        (MESSAGE % '\u00a0"qos":1', "no-break space"),
        ("[" + RETAINED + "]", "not an object"),
    ):
        found = load(("\n" + line + "\n").encode())
        assert "line 2: " in found and why in found, (line, found)
    assert "line 1: the line is not UTF-8" in load(CLEAN.encode("latin-1"))
    for encoding in "utf-16-be", "utf-32":
        assert "save it as UTF-8" in load(CLEAN.encode(encoding)), encoding
    assert "there are no lines" in load(b"\n \n")


run()
