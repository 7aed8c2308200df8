# SPDX-License-Identifier: Apache-2.0
"""original.py - the mosquitto.conf: its conversion, and the options that the supervisor carries out itself"""
import contextlib
import filecmp
import glob
import os
import socket
from typing import Any, Optional

from translator import reading, values
from translator.conversion import Conversion, guess_version
from translator.reading import Line
from translator.security import OWN_PLUGINS, Plugin

from . import account, log, variables
from .arguments import Arguments
from .log import Refusal

# The converter's notes about these do not hold here.
CARRIED_OUT = ("log_dest", "persistence", "persistence_file", "persistence_location", "pid_file",
               "retained_persistence", "user")
FILE_OF_IMAGE = os.path.join(os.path.dirname(__file__), "../mosquitto.conf")


def _read(path: str) -> list[Line]:
    """A root without capabilities cannot read what only the broker's user can."""
    with contextlib.suppress(PermissionError), account.acting_as(0):
        lines = reading.read(path)
        if not any(line.problem for line in lines):
            return lines
    with account.acting_as(os.geteuid() or account.MOSQUITTO_ID):
        return reading.read(path)


def _is_file_of_image(path: str) -> bool:
    with contextlib.suppress(OSError):
        return filecmp.cmp(path, FILE_OF_IMAGE, shallow=False)
    return False


def _has_ipv6() -> bool:
    with contextlib.suppress(OSError), socket.socket(socket.AF_INET6) as probe:
        probe.bind(("::1", 0))
        return True
    return False


class Original:
    def __init__(self, arguments: Arguments, host: str) -> None:
        """`host` is the first part of the default client identifiers of bridges."""
        self.name = arguments.config_file or "the default configuration"
        try:
            self.lines = _read(arguments.config_file) if arguments.config_file else []
        except (OSError, reading.NotText) as why:
            raise Refusal(log.describe(why)) from None
        for path in dict.fromkeys(filter(None, [arguments.config_file, *(line.file for line in self.lines)])):
            account.warn_if_replaced(path)
        self.is_mounted = bool(self.lines or (arguments.config_file and not _is_file_of_image(arguments.config_file)))
        self.conversion = Conversion(self.name, guess_version(self.lines), host)
        with account.acting_as(0):      # it looks into certificates
            self.conversion.translate(self.lines)
        self._apply(arguments)
        if variables.forbids_anonymous():
            self._check_closed()

    def _apply(self, arguments: Arguments) -> None:
        default = self.conversion.default
        if default.is_local:
            default.is_local = self.is_mounted or not variables.allows_anonymous()
            ports = dict.fromkeys(arguments.ports or [default.port])
            default.addresses = [values.address(host, port) for port in ports for host in default.hosts()]
        elif arguments.ports:
            self.conversion.report.note(None, "-p is not used, because the file has a listener")
        for listener in self.conversion.kept() if not _has_ipv6() else ():
            listener.addresses = [one for one in listener.addresses if not one.startswith("[::1]:")] \
                or listener.addresses
        if arguments.verbose or arguments.quiet:
            self.conversion.broker.log["level"] = "error" if arguments.quiet else "debug"

    def _check_closed(self) -> None:
        for listener in self.conversion.kept():
            tls: Any = listener.plain.get("tls", {})
            if not listener.is_anonymous or tls.get("require_client_cert") or tls.get("psk_file"):
                continue
            for address in listener.addresses:
                if not address.startswith(("unix:", "127.", "[::1]:", "localhost:")):
                    raise Refusal("%s is false, but %s admits anonymous clients at %s; write `allow_anonymous false` "
                                  "there, or remove the variable" % (variables.ANONYMOUS, self.name, address))

    def log_differences(self) -> None:
        report = self.conversion.report
        carried_out = {line.position for line in self.lines if line.option in CARRIED_OUT}
        chains = {listener.lines["cafile"].position for listener in self.conversion.kept() if listener.chain}
        for message in report.messages():
            if report.found[message] in chains:     # settings.py appends them
                continue
            if message in report.changes:
                log.warn(message)
            elif report.found[message] not in carried_out:
                log.info(message)
        if self.conversion.default.is_local:
            remedy = "add one" if self.is_mounted else (
                "mount your own file, or set %s=true to admit everybody" % variables.ANONYMOUS)
            log.warn("%s has no listener, so only clients in this container can connect; %s" % (self.name, remedy))
        if variables.allows_anonymous():
            log.warn("%s is ignored, because %s decides who may connect" % (variables.ANONYMOUS, self.name)
                     if self.is_mounted else
                     "%s is true, so whoever reaches the broker may use every topic" % variables.ANONYMOUS)

    def left_out(self) -> set[str]:
        """Listeners and bridges."""
        return {*(address for one in self.conversion.listeners if one.left_out for address in one.addresses),
                *(one.name for one in self.conversion.bridges if one.left_out)}

    def value(self, option: str) -> Optional[str]:
        found = [reading.file_name(line.value) for line in self.lines if line.option == option]
        return found[-1] if found else None

    def log_file(self) -> Optional[str]:
        for line in self.lines:
            words = line.value.split(maxsplit=1)
            if line.option == "log_dest" and len(words) == 2 and words[0] == "file":
                return reading.file_name(words[1])
        return None

    # -- persistence

    def _sqlite(self) -> Optional[Plugin]:
        return next((one for one in self.conversion.plugins if OWN_PLUGINS.get(one.kind() or "") == "persist"), None)

    def database(self) -> Optional[str]:
        """The file in which mosquitto keeps its sessions, or None without persistence."""
        folder = os.environ.get("MOSQUITTO_PERSISTENCE_LOCATION") or self.value("persistence_location")
        name = self.value("persistence_file") or "mosquitto.db"
        if plugin := self._sqlite():
            if "db_file" in plugin.options:
                return os.path.abspath(reading.file_name(plugin.options["db_file"].value))
            name = "mosquitto.sqlite3"
        elif not self.conversion.broker.is_persistent:
            return None
        return os.path.abspath("%s/%s" % (folder, name) if folder else name)

    def forget_persistence(self) -> None:
        """The converted file then lacks the plugin persist."""
        self.conversion.broker.is_persistent = False
        while plugin := self._sqlite():
            self.conversion.plugins.remove(plugin)

    def mount_points(self) -> list[str]:
        """The longest first, as one may begin with another."""
        found = {str(one.plain["mount_point"]) for one in self.conversion.listeners if "mount_point" in one.plain}
        return sorted(found, key=len, reverse=True)

    def bridge_sessions(self) -> dict[str, str]:
        """Patterns for the local client identifiers of mosquitto's bridges, with the names of those that go on."""
        found = {}
        for bridge in self.conversion.bridges:
            remote = bridge.lines.get("remote_clientid") or bridge.lines.get("clientid")
            pattern = "local." + (glob.escape(remote.value) if remote else "*." + glob.escape(bridge.name))
            if local := bridge.lines.get("local_clientid"):
                pattern = glob.escape(local.value)
            found[pattern] = "" if bridge.left_out or bridge.plain.get("clean_session") else bridge.name
        return found
