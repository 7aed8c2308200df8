# SPDX-License-Identifier: Apache-2.0
"""main.py - starts the broker, and converts its configuration again on SIGHUP"""
import os
import socket
from typing import Optional

from . import account, arguments, log, variables
from .arguments import Arguments
from .database import Database
from .log import Refusal
from .original import Original
from .process import Broker, Signals, Stop
from .rollcall import Role, RollCall, State
from .runtime import Runtime
from .settings import Settings
from .storage import Storage

EX_CONFIG = 78
POLL_S = 0.1
NO_LISTENER = "no listener of %s could be converted, as the warnings above say"
FIXED_AT_START = ("persistence", "persistence_file", "persistence_location", "pid_file", "user")


class Supervisor:
    def __init__(self, given: Arguments) -> None:
        self.arguments = given
        self.signals = Signals()
        self.cluster = variables.cluster()
        self.first = self.original = self._read()
        uid, gid = account.choose(self.original.value("user"))
        self.runtime = Runtime(uid, is_temporary=given.test_config)
        account.become(uid, gid)
        self.storage: Optional[Storage] = None
        self.roll_call: Optional[RollCall] = None
        self.broker: Optional[Broker] = None    # also None while a reload has left no listener
        self.plugins: list[str] = []

    def _read(self) -> Original:
        return Original(self.arguments, self.cluster.nodes[0].host if self.cluster else socket.gethostname())

    def _open_log(self) -> None:
        path = self.original.log_file()
        if path:
            account.claim(os.path.dirname(path))
            account.claim(path)
        log.use_file(path)

    def _write_pid(self) -> None:
        if path := self.original.value("pid_file"):
            try:
                with open(path, "w", encoding="ascii") as file:
                    file.write(str(os.getpid()))
            except OSError as why:
                log.warn("pid_file: " + log.describe(why))

    def _convert(self, original: Original) -> Settings:
        settings = Settings(self.runtime)
        try:
            settings.write(original, self.storage.folder if self.storage else None, self.cluster)
            settings.check()
        except (OSError, Refusal):
            settings.discard()
            raise
        return settings

    def _prepare_journal(self, storage: Storage) -> None:
        if self.cluster:
            self.roll_call = RollCall(self.cluster, storage.state())
        if not os.path.isdir(storage.folder):
            self.runtime.set_status("waiting for the data of the first start")
            storage.fill(self.roll_call.find_role(self.signals.wait) if self.roll_call else Role.FOUNDER)
        if self.roll_call:
            self.roll_call.state = State.MEMBER
        storage.warn_of_unused_data()

    def _run_broker(self, settings: Settings) -> None:
        settings.install()
        self.plugins = settings.plugins
        self.broker = Broker(settings.file, self.runtime)

    def prepare(self) -> Settings:
        """Nothing is imported before the configuration has passed its check."""
        if not self.arguments.test_config:
            self._open_log()
        self.original.log_differences()
        if not self.original.conversion.kept():
            raise Refusal(NO_LISTENER % self.original.name)
        variables.wants_import()
        if not self.arguments.test_config and (path := self.original.database()):
            storage = Storage(Database(path, self.original), self.cluster)
            if fault := storage.open():
                log.error(fault)
                self.runtime.disk_fault = fault
            else:
                self.storage = storage
        return self._convert(self.original)

    def start(self, settings: Settings) -> None:
        self._write_pid()
        if self.storage:
            self._prepare_journal(self.storage)
        log.info("starting vibemqd with %s, converted to %s" % (self.original.name, settings.file))
        self.signals.wait(0)
        self._run_broker(settings)

    def stop(self) -> int:
        broker, self.broker = self.broker, None
        return broker.stop() if broker else 0

    def _reload(self) -> None:
        original = self._read()
        original.log_differences()
        if original.conversion.is_malformed:
            raise Refusal("%s has an error, as the warnings above say" % original.name)
        for option in FIXED_AT_START:
            if original.value(option) != self.first.value(option):
                log.warn("the change of %s needs a restart of the container" % option)
        if not original.conversion.kept():
            log.error(NO_LISTENER % original.name + "; the broker stops until you change that and reload")
            self.stop()
            self.runtime.set_status(NO_LISTENER % original.name)
            return
        settings = self._convert(original)
        if self.roll_call:
            self.roll_call.keys = variables.cluster_keys()
        # A reload would load no plugin, keep the clients of a listener that is left out, and delete a bridge's queue.
        needs_restart = settings.plugins != self.plugins or not original.left_out() <= self.original.left_out()
        self.original = original
        if self.broker and not needs_restart:
            settings.install()
            self.broker.reload()
            return
        log.warn("this change of %s needs a restart of vibemqd, so all clients must connect again" % original.name)
        self.stop()
        self._run_broker(settings)

    def supervise(self) -> None:
        """Until the broker ends by itself."""
        while not (self.broker and self.broker.has_ended()):
            if self.signals.wants_reload and (self.broker is None or self.broker.can_reload()):
                self.signals.wants_reload = False
                try:
                    self._reload()
                except (OSError, Refusal) as why:
                    self.runtime.mark_failed_conversion()
                    log.error("not reloaded, so the old configuration and users stay: " + log.describe(why))
                self._open_log()
            elif self.broker and not self.broker.is_announced:
                self.signals.wait(POLL_S)
                self.broker.announce_if_ready(self.original.conversion.version)
            else:
                self.signals.wait(POLL_S if self.signals.wants_reload else None)


def run(supervisor: Supervisor) -> int:
    try:
        settings = supervisor.prepare()
        if supervisor.arguments.test_config:
            log.info("%s can be used" % supervisor.original.name)
            return 0
        if supervisor.arguments.daemon:
            if os.fork():
                os._exit(0)
            os.setsid()
        supervisor.start(settings)
        supervisor.supervise()
        return supervisor.stop()
    except Stop:
        return supervisor.stop()
    finally:
        supervisor.runtime.close()


def main() -> int:
    given = arguments.parse()
    if given.version:
        os.execvp("vibemqd", ["vibemqd", "--version"])
    try:
        return run(Supervisor(given))
    except (OSError, Refusal) as why:
        log.error("not started: " + log.describe(why))
        return EX_CONFIG
