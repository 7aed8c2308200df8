# SPDX-License-Identifier: Apache-2.0
"""log.py - writes to standard error, and also to the file of `log_dest file`"""
import contextlib
import datetime
import os
import threading
from typing import BinaryIO, Optional

from translator.output import printable

_lock = threading.Lock()
_file: Optional[BinaryIO] = None


class Refusal(Exception):
    """Says why the broker cannot start or reload, and what to do."""


def describe(error: Exception) -> str:
    if isinstance(error, OSError) and error.filename:
        return "%s: %s" % (error.filename, error.strerror)
    return str(error)


def write(data: bytes) -> None:
    """A full disk or a closed pipe must not end the broker."""
    with _lock:
        with contextlib.suppress(OSError):
            rest = data
            while rest:
                rest = rest[os.write(2, rest):]
        with contextlib.suppress(OSError):
            if _file:
                _file.write(data)


def _line(level: str, text: str) -> None:
    now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    write(("%s %-5s mosquitto: %s\n" % (now, level, printable(text))).encode())


def info(text: str) -> None:
    _line("info", text)


def warn(text: str) -> None:
    _line("warn", text)


def error(text: str) -> None:
    _line("error", text)


def use_file(path: Optional[str]) -> None:
    """Opens it anew, as it may have been rotated."""
    global _file
    file = None
    try:
        if path and not (os.path.exists(path) and os.path.samestat(os.stat(path), os.fstat(2))):
            file = open(path, "ab", buffering=0, opener=lambda name, flags: os.open(name, flags, 0o600))
    except OSError as why:
        warn("%s; the log goes only to standard error" % describe(why))
    with _lock:
        if _file:
            _file.close()
        _file = file
