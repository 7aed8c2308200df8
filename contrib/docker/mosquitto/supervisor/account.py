# SPDX-License-Identifier: Apache-2.0
"""account.py - the user of the broker

Started by root, the supervisor becomes that user, too, but keeps root as its saved user. It needs root only to read
files that are closed to the broker, and to give it folders. The programs that it starts cannot become root.
"""
import contextlib
import os
import pwd
import re
from collections.abc import Iterator
from typing import Optional

from . import log
from .log import Refusal

MOSQUITTO_ID = 1883
ROOT = os.environ.get("VIBEMQ_MOSQUITTO_ROOT", "/")
HOME = os.path.join(ROOT, "mosquitto")


def _number(variable: str) -> Optional[int]:
    text = os.environ.get(variable, "")
    if text and not re.fullmatch(r"[0-9]{1,9}", text):
        raise Refusal('%s must be a number, not "%s"' % (variable, text))
    if text and int(text) == 0:
        log.warn("%s=0 is ignored; to run the broker as root, write `user root` in mosquitto.conf" % variable)
    return int(text or 0) or None


def choose(name: Optional[str]) -> tuple[int, int]:
    """The user and the group. `name` is the option user."""
    if os.geteuid() != 0:
        return os.geteuid(), os.getegid()
    uid = gid = MOSQUITTO_ID
    if name not in (None, "mosquitto"):
        try:
            uid, gid = pwd.getpwnam(str(name))[2:4]
        except KeyError:
            raise Refusal('there is no user "%s"; remove the option user, or set PUID and PGID' % name) from None
    return _number("PUID") or uid, _number("PGID") or gid


def become(uid: int, gid: int) -> None:
    if (uid, gid) == (os.geteuid(), os.getegid()):
        return
    try:
        os.setgroups([])
        os.setresgid(gid, gid, gid)
        os.setresuid(uid, uid, 0)
    except OSError as why:
        raise Refusal("cannot become the user %d (%s); give the container `user: %d:%d`, or the capabilities SETUID "
                      "and SETGID" % (uid, why.strerror, uid, gid)) from None


@contextlib.contextmanager
def acting_as(uid: int) -> Iterator[None]:
    """Changes nothing unless root has started the supervisor."""
    before = os.geteuid()
    if os.getresuid()[2] == 0:
        with contextlib.suppress(OSError):      # root may lack the capability
            os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(before)


def warn_if_replaced(path: str) -> None:
    """Only a mount keeps a path to a file that has no link left."""
    with contextlib.suppress(OSError), acting_as(0):
        if os.stat(os.path.realpath(path)).st_nlink == 0:
            log.warn("%s is mounted alone and was replaced, so its old version is read: mount its folder instead, "
                     "and restart the container" % path)


def read(path: str) -> bytes:
    """As the broker, or else as root."""
    warn_if_replaced(path)
    with contextlib.suppress(PermissionError), open(path, "rb") as file:
        return file.read()
    with acting_as(0), open(path, "rb") as file:
        return file.read()


def exists(path: str) -> bool:
    """True if a closed folder may hide it."""
    for uid in os.geteuid(), 0:
        try:
            with contextlib.suppress(PermissionError), acting_as(uid):
                os.lstat(path)
        except (FileNotFoundError, NotADirectoryError):
            return False
    return True


def _give(path: str) -> None:
    with acting_as(0), contextlib.suppress(OSError):
        os.chown(path, os.getuid(), os.getgid(), follow_symlinks=False)


def claim(path: str) -> None:
    """Makes the broker the owner of a path in /mosquitto, and of the folders above it, where it lacks a right."""
    path = os.path.abspath(path)
    if os.path.commonpath([HOME, path]) != HOME:
        return
    above = os.path.dirname(path)
    if not os.access(above, os.X_OK):
        claim(above)
    if not os.access(path, os.W_OK | (os.X_OK if os.path.isdir(path) else 0)):
        _give(path)


def claim_tree(folder: str) -> None:
    """For the broker's own data, which an earlier container may have written as another user."""
    if os.getresuid()[2] == 0 and os.path.isdir(folder) and os.stat(folder).st_uid != os.getuid():
        with acting_as(0):
            paths = [os.path.join(top, name) for top, folders, files in os.walk(folder) for name in folders + files]
        for path in paths + [folder]:       # the folder last, so that the next start repeats this after a crash
            _give(path)
