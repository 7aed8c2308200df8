# SPDX-License-Identifier: Apache-2.0
"""values.py - reads the value of a line as mosquitto does

A number or a keyword is the first word, and mosquitto ignores the rest. A text is all of the line.
"""
import os
import re
from typing import Optional

from .reading import Line, file_name

KIB, MIB = 1024, 1024 * 1024
LARGEST_PACKET = 256 * MIB - 1      # clients reject a Maximum Packet Size above it


class Untranslatable(Exception):
    """Carries the reason. The listener or the bridge that the line belongs to is left out."""


class Malformed(Untranslatable):
    """mosquitto refuses the line, too."""


def text(line: Line) -> str:
    if not line.value:
        raise Malformed("there is no value")
    if re.search("[\ud800-\udfff]", line.value):
        raise Untranslatable("the value is not UTF-8")
    return line.value


def uncommented(line: Line) -> str:
    """For texts in which a word never begins with #."""
    return text(Line(line.file, line.number, line.option, re.sub(r"(^|[ \t]+)#.*", "", line.value)))


def words(line: Line) -> list[str]:
    return re.split(r"[ \t]+", uncommented(line))


def word(line: Line) -> str:
    return words(line)[0].partition("#")[0]


def path(line: Line) -> str:
    name = file_name(line.value)
    return text(Line(line.file, line.number, line.option, name and os.path.abspath(name)))


def choice(line: Line, *choices: str) -> str:
    if word(line) not in choices:
        raise Malformed('"%s" is none of %s' % (word(line), ", ".join(choices)))
    return word(line)


def boolean(line: Line) -> bool:
    if word(line).lower() not in ("true", "1", "false", "0"):
        raise Malformed('"%s" is neither true nor false' % word(line))
    return word(line).lower() in ("true", "1")


def to_number(digits: str, least: Optional[int], most: Optional[int]) -> int:
    if re.fullmatch(r"0[0-9]+|0[xX][0-9a-fA-F]+", digits) and not re.fullmatch(r"0+[0-7]", digits):
        raise Untranslatable('mosquitto 2.0 and 2.1 read "%s" differently: write it without the 0 in front' % digits)
    if not re.fullmatch(r"[-+]?[0-9]{1,20}", digits):
        raise Malformed('"%s" is not a number' % digits)
    if least is not None and most is not None and not least <= int(digits) <= most:
        raise Malformed("%d is out of range, which is %d to %d" % (int(digits), least, most))
    return int(digits)


def number(line: Line, least: int, most: int) -> int:
    return to_number(word(line), least, most)


def limit(line: Line, most: int) -> int:
    """0, no limit, also stands for negative numbers. Nothing ever reaches a limit above `most`."""
    return min(max(to_number(word(line), None, None), 0), most)


def size(n: int) -> object:
    for unit, name in ((MIB, "MiB"), (KIB, "KiB")):
        if n and n % unit == 0:
            return "%d%s" % (n // unit, name)
    return n


def is_topic(name: str) -> bool:
    return not re.search("[+#\0-\x1f\x7f-\x9f]", name)


def is_filter(name: str) -> bool:
    *levels, last = name.split("/")
    return name != "" and all(level == "+" or is_topic(level) for level in levels + ["+" if last == "#" else last])


def matches(pattern: str, topic: str) -> bool:
    wildcards = re.escape(pattern).replace(r"\+", "[^/]*").replace(r"/\#", "(/.*)?").replace(r"\#", ".*")
    return re.fullmatch(wildcards, topic) is not None and not (topic.startswith("$") and pattern[0] in "+#")


def address(host: str, port: int) -> str:
    """mosquitto writes addresses of IPv6 without brackets."""
    bare = host[1:-1] if host.startswith("[") and host.endswith("]") else host
    if not re.fullmatch(r"[A-Za-z0-9_.-]+|[0-9A-Fa-f.]*:[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*", bare):
        raise Untranslatable('"%s" is neither a host name nor an address' % host)
    return "[%s]:%d" % (bare, port) if ":" in bare else "%s:%d" % (bare, port)
