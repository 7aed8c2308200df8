# SPDX-License-Identifier: Apache-2.0
"""reading.py - reads a mosquitto.conf, however it was saved, with the files of its include_dir"""
import codecs
import os
import re
from dataclasses import dataclass
from typing import Optional

BLANKS = " \t"


class NotText(Exception):
    """Carries the whole message."""


@dataclass
class Line:
    file: str
    number: int
    option: str
    value: str                          # all that follows, also what looks like a comment
    is_included: bool = False
    problem: Optional[str] = None       # of an include_dir whose files could not be read
    position: int = 0                   # among the lines of all files


def decode(path: str) -> str:
    """Bytes that are not UTF-8 become surrogates, which matter only outside of comments."""
    with open(path, "rb") as file:
        data = file.read()
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        text = data.decode("utf-16") if is_utf16 else data.decode("utf-8", "surrogateescape")
    except UnicodeDecodeError as error:
        raise NotText("%s: it begins like UTF-16, but byte %d is not; save it as UTF-8" % (path, error.start)) from None
    if "\0" in text:
        raise NotText("%s:%d: a NUL byte: if the file or a part of it is UTF-16, save it as UTF-8"
                      % (path, text.count("\n", 0, text.index("\0")) + 1))
    for number, line in enumerate(text.split("\n")[:-1], 1):
        parts = [part for part in (one.strip("\ufeff" + BLANKS) for one in line.split("\r")) if part]
        if parts and parts[0].startswith("#") and not all(part.startswith("#") for part in parts):
            raise NotText("%s:%d: there is a CR within this comment, and mosquitto ignores what follows it: remove it, "
                          "or end all lines in the same way" % (path, number))
    return text


def read_file(path: str, is_included: bool) -> list[Line]:
    lines = []
    for number, text in enumerate(re.split(r"\r*\n|\r", decode(path).rstrip("\x1a")), 1):
        text = text.lstrip("\ufeff" + BLANKS).rstrip(BLANKS)    # files that were joined have marks in between
        if text.strip() and not text.startswith("#"):
            option, *value = re.split(r"[ \t]+", text, maxsplit=1)
            lines.append(Line(path, number, option, "".join(value), is_included))
    return lines


def file_name(value: str) -> str:
    """A name may have spaces, and " #" begins a comment unless there is such a file."""
    name = re.sub(r"(^|[ \t]+)#.*", "", value)
    return value if name != value and os.path.exists(value) else name


def read_folder(line: Line) -> list[Line]:
    """mosquitto sorts the names letter by letter: A, a, B, b."""
    folder = file_name(line.value)
    try:
        names = [name for name in os.listdir(folder) if len(name) > len(".conf") and name.endswith(".conf")]
        names.sort(key=lambda name: [(bytes([byte]).upper(), byte) for byte in os.fsencode(name)])
        return [found for name in names for found in read_file(os.path.join(folder, name), True)]
    except OSError as error:
        line.problem = "%s: %s" % (error.filename, error.strerror)
        return []


def read(path: str) -> list[Line]:
    """The lines of an include_dir follow its line. As in mosquitto, included files include nothing."""
    lines = []
    for line in read_file(path, False):
        lines += [line] + (read_folder(line) if line.option == "include_dir" else [])
    for position, line in enumerate(lines):
        line.position = position
    return lines
