# SPDX-License-Identifier: Apache-2.0
"""database.py - makes a journal from mosquitto.db, which it only reads

The file `imported` in the journal's folder has the SHA-256 of the database at that time, or `none`.
"""
import contextlib
import hashlib
import io
import os
import subprocess
import sys
import tempfile
from typing import IO, Optional

import translator

from . import account, log, variables
from .log import Refusal
from .original import Original

CONVERTER = os.path.join(os.path.dirname(translator.__file__), "../mosquittodb2vibemq")
RECORD = "imported"


class Database:
    def __init__(self, path: str, original: Original) -> None:
        self.path = path
        self.options = [*("--mount-point=" + one for one in original.mount_points()),
                        *(word for pair in original.bridge_sessions().items() for word in ("--bridge", *pair))]

    def exists(self) -> bool:
        """True if a closed folder may hide it. mosquitto takes an empty file for none."""
        try:
            with self._open() as file:
                return bool(file.read(1))
        except (FileNotFoundError, NotADirectoryError):
            return False
        except OSError:
            return True

    def _open(self) -> io.BufferedReader:
        with contextlib.suppress(PermissionError):
            return open(self.path, "rb")
        with account.acting_as(0):
            return open(self.path, "rb")

    def _digest(self) -> Optional[str]:
        """None if it cannot be read."""
        with contextlib.suppress(OSError), self._open() as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
        return None

    def _refusal(self, why: str) -> Refusal:
        return Refusal("%s cannot be read whole: %s. The file is unchanged, so mosquitto can still use it. To start "
                       "without its sessions and retained messages, set %s=false" % (self.path, why, variables.IMPORT))

    def _run(self, command: list[str], source: IO[bytes], target: Optional[IO[bytes]], prefix: str) -> None:
        done = subprocess.run(command, stdin=source, stdout=target or subprocess.DEVNULL, stderr=subprocess.PIPE,
                              check=False)
        messages = [line.removeprefix(prefix) for line in done.stderr.decode(errors="replace").splitlines()]
        if done.returncode != 0:
            raise self._refusal(messages[-1] if messages else "the import ended with status %d; it may lack memory"
                                % done.returncode)
        for message in messages:
            log.warn("%s: %s" % (self.path, message))

    def _load(self, folder: str) -> None:
        try:
            file = self._open()
        except OSError as why:
            raise self._refusal(str(why.strerror)) from None
        with file, tempfile.TemporaryFile(dir=folder) as lines:
            self._run([sys.executable, "-I", CONVERTER, *self.options, "-"], file, lines, "mosquittodb2vibemq: -: ")
            lines.seek(0)
            counts = {b"session": 0, b"receiver": 0, b"retained": 0}
            for line in lines:
                for kind in counts:
                    counts[kind] += line.startswith(b'{"type":"%s"' % kind)
            if any(counts.values()):
                os.lseek(lines.fileno(), 0, os.SEEK_SET)
                self._run(["vibemq-journal", "load", folder], lines, None, "")
        log.info("%s: importing %d sessions, %d queued and %d retained messages"
                 % (self.path, counts[b"session"], counts[b"receiver"], counts[b"retained"]))

    def import_into(self, folder: str) -> None:
        digest = self._digest()
        if self.exists() and variables.wants_import():
            self._load(folder)
            if digest != self._digest():
                raise Refusal("%s has changed during the import; stop mosquitto first" % self.path)
        elif self.exists():
            log.warn("%s is not imported, because %s is false" % (self.path, variables.IMPORT))
        with open(os.open(os.path.join(folder, RECORD), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w",
                  encoding="utf-8") as file:
            file.write("%s\n" % (digest or "none"))
            file.flush()
            os.fsync(file.fileno())

    def warn_of_change(self, folder: str, remedy: str) -> None:
        with contextlib.suppress(FileNotFoundError), open(os.path.join(folder, RECORD), "rb") as file:
            if self.exists() and file.read().strip() != (self._digest() or "none").encode():
                log.warn("%s has changed since the import at the first start, and is not imported again. %s"
                         % (self.path, remedy))
