# SPDX-License-Identifier: Apache-2.0
"""storage.py - the folder of the broker's journal

The folder `vibemq` has `single` for a single broker, and `node-NAME` for each node, as nodes may share the volume. Each
is made as NAME.new and then renamed, so a folder that exists is complete, and nothing is ever imported into it.
A supervisor holds the lock NAME.lock while it runs.
"""
import contextlib
import fcntl
import os
import shutil
from typing import Optional

from . import account, log, variables
from .database import Database
from .log import Refusal
from .rollcall import Role, State
from .variables import Cluster

DATA = os.path.join(account.HOME, "data")
SINGLE, NODE = "single", "node-"


def _is_writable(folder: str) -> bool:
    return os.access(folder, os.W_OK | os.X_OK)


def _find_volume(location: str) -> str:
    """If mosquitto's data is on another volume, /mosquitto/data may be one that ends with the container."""
    if os.path.commonpath([DATA, location]) != DATA and not account.exists(os.path.join(DATA, "vibemq")):
        with contextlib.suppress(OSError):
            if os.stat(location).st_dev != os.stat(account.ROOT).st_dev:
                account.claim(location)
                if _is_writable(location) or os.path.exists(os.path.join(location, "vibemq")):
                    return location
    return DATA


def _sync(folder: str) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


class Storage:
    def __init__(self, database: Database, cluster: Optional[Cluster]) -> None:
        self.database, self.cluster = database, cluster
        self.top = os.path.join(_find_volume(os.path.dirname(database.path)), "vibemq")
        self.single = os.path.join(self.top, SINGLE)
        self.folder = os.path.join(self.top, NODE + cluster.own.name) if cluster else self.single

    def open(self) -> Optional[str]:
        """Returns why the broker has to do without a disk, as mosquitto does if it cannot write; else None."""
        volume = os.path.dirname(self.top)
        account.claim(volume)
        account.claim_tree(self.top)
        with contextlib.suppress(OSError):
            os.mkdir(self.top, 0o700)
            _sync(volume)
        if _is_writable(self.top):
            self._lock(self.folder)
            return None
        why = "the user %d cannot write to %s" % (os.getuid(), self.top)
        remedy = "mount %s without `ro`, and run `chown -R %d` on it" % (volume, os.getuid())
        if self.cluster or account.exists(self.top) or (self.database.exists() and variables.wants_import()):
            raise Refusal("%s; %s" % (why, remedy))
        return "%s, so a restart loses all sessions and retained messages; %s" % (why, remedy)

    def _lock(self, folder: str) -> int:
        descriptor = os.open(folder + ".lock", os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Refusal("another broker uses %s; stop it first" % folder) from None
        return descriptor

    def _has_nodes(self) -> bool:
        return any(name.startswith(NODE) and not name.endswith((".lock", ".new")) for name in os.listdir(self.top))

    def state(self) -> State:
        if self.cluster and os.path.isdir(self.folder):
            return State.MEMBER
        if os.path.isdir(self.single):
            return State.JOURNAL
        return State.DATABASE if self.database.exists() and not self._has_nodes() else State.NOTHING

    def _create(self, imports: bool) -> None:
        new = self.folder + ".new"
        shutil.rmtree(new, ignore_errors=True)
        os.mkdir(new, 0o700)
        if imports:
            self.database.import_into(new)
        _sync(new)
        os.rename(new, self.folder)
        _sync(self.top)

    def _adopt(self) -> None:
        lock = self._lock(self.single)
        os.rename(self.single, self.folder)
        _sync(self.top)
        os.close(lock)
        log.info("this node goes on with the data of the single broker, now in %s" % self.folder)

    def fill(self, role: Role) -> None:
        """At the first start. A single broker is a founder."""
        if role is Role.JOINER:
            self._create(imports=False)
            log.info("this node starts empty, as another node has taken over the old data")
        elif os.path.isdir(self.single):
            self._adopt()
        elif self._has_nodes():
            raise Refusal("%s has the data of cluster nodes with other names; set %s as before, or remove that folder "
                          "to begin again" % (self.top, variables.NODES))
        else:
            self._create(imports=True)

    def warn_of_unused_data(self) -> None:
        self.database.warn_of_change(self.folder, "To replace all present data with it, stop %s and remove %s" % (
            "all nodes" if self.cluster else "the broker", self.top + (" on each" if self.cluster else "")))
        if self.cluster and os.path.isdir(self.single):
            log.warn("%s is not used, because the cluster has begun with the data of another node" % self.single)
