# SPDX-License-Identifier: Apache-2.0
"""output.py - writes YAML in which every text stays what it is"""
import re
from collections.abc import Mapping

Section = dict[str, object]

PLAIN = re.compile(r"[A-Za-z0-9_/](?:[A-Za-z0-9_./-]|:(?=[A-Za-z0-9/]))*")
NOT_TEXT = re.compile(r"null|true|false|yes|no|on|off", re.I)


def printable(text: str) -> str:
    """One line, with escapes of YAML for all that cannot be seen."""
    return "".join(c if c.isprintable() else ("\\u%04x" if ord(c) < 0x10000 else "\\U%08x") % ord(c) for c in text)


def scalar(value: object) -> str:
    """Also lists and sections, in one line."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, list):
        return "[%s]" % ", ".join(map(scalar, value))
    if isinstance(value, dict):
        return "{%s}" % ", ".join("%s: %s" % (key, scalar(one)) for key, one in value.items())
    text = str(value)
    if PLAIN.fullmatch(text) and not NOT_TEXT.fullmatch(text):
        return text
    return '"%s"' % printable(text.replace("\\", "\\\\").replace('"', '\\"').replace("$", "$$"))


def comment(text: str) -> list[str]:
    return ["# " + printable(text)]


def below(key: str, lines: list[str]) -> list[str]:
    """A key with a section, or with the items of a list, which may all be comments."""
    is_empty = all(line.startswith("#") for line in lines)
    return [key + (": []" if is_empty else ":")] + ["  " + line for line in lines]


def pairs(values: Mapping[str, object]) -> list[str]:
    lines = []
    for key, value in values.items():
        lines += below(key, pairs(value)) if isinstance(value, dict) and value else ["%s: %s" % (key, scalar(value))]
    return lines


def item(lines: list[str]) -> list[str]:
    return ["- " + lines[0]] + ["  " + line for line in lines[1:]]


def left_out(lines: list[str], why: str) -> list[str]:
    return comment("Left out: " + why) + ["# " + line for line in lines]
