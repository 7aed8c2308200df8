# SPDX-License-Identifier: Apache-2.0
"""broker.py - the options of the whole broker: limits, the log and persistence"""
import re
from collections.abc import Callable

from . import values
from .output import Section
from .reading import Line
from .report import Report
from .values import KIB, LARGEST_PACKET, MIB, Malformed, Untranslatable

NO_LOG = "vibemqd logs to standard error, from where the service manager writes to its journal"
LOG_TIMES = "vibemqd chooses the form of the times in its log"
SYNC = ("by default the plugin persist writes each change to the disk before it is acknowledged, which can wear out an "
        "SD card; with its option `sync: 1s` (in a container, VIBEMQ__PLUGINS__PERSIST__SYNC=1s) it writes once a "
        "second, but a crash or power cut can then lose the acknowledged messages of the last second; use it only "
        "for a single broker")
OBSOLETE = "mosquitto ignores it, too"
WEBSOCKET_REQUEST_BYTES = 8 * KIB
LONGEST_EXPIRY_S = 4294967294
DEFAULT_ALIASES = 16        # of vibemqd, for all listeners
MOST_BYTES = 1024 * 1024 * MIB


def expiration(line: Line) -> str:
    match = re.fullmatch(r"([0-9]{1,20})([shdwmy])", values.word(line))
    if not match or int(match[1]) == 0:
        raise Untranslatable('"%s" is not a number above 0 followed by s, h, d, w, m or y' % values.word(line))
    hours = {"h": 1, "d": 24, "w": 7 * 24, "m": 30 * 24, "y": 365 * 24}.get(match[2])
    seconds = min(int(match[1]) * (hours * 3600 if hours else 1), LONGEST_EXPIRY_S)
    return next("%d%s" % (seconds // n, unit) for n, unit in ((86400, "d"), (3600, "h"), (1, "s")) if seconds % n == 0)


# Options that become an option in `limits`.
LIMITS: dict[str, tuple[str, Callable[[Line], object]]] = {
    "check_retain_source": ("check_retain_source", values.boolean),
    "max_inflight_bytes": ("max_inflight_bytes", lambda line: values.size(values.limit(line, MOST_BYTES))),
    "max_inflight_messages": ("max_inflight", lambda line: values.limit(line, 65535) or 65535),
    "max_queued_bytes": ("max_queued_bytes", lambda line: values.size(values.limit(line, MOST_BYTES))),
    "max_queued_messages": ("max_queued_messages", lambda line: values.limit(line, 100000000)),
    "message_size_limit": ("max_payload_size", lambda line: values.size(values.limit(line, LARGEST_PACKET))),
    "persistent_client_expiration": ("session_expiry_max", expiration),
    "queue_qos0_messages": ("queue_qos0", values.boolean),
    "retain_available": ("retained_available", values.boolean),
}

# The limits of mosquitto where those of vibemqd differ.
DEFAULT_LIMITS: Section = {"max_inflight": 20, "max_inflight_bytes": 0, "max_topic_levels": 200, "max_name_size": 0,
                           "max_connect_size": "1MiB"}

# Options that no client notices, and the note about them.
HARMLESS = {
    "ffdc_output": OBSOLETE,
    "log_facility": NO_LOG,
    "log_timestamp": LOG_TIMES,
    "log_timestamp_format": LOG_TIMES,
    "max_log_entries": OBSOLETE,
    "persistence_file": "the plugin persist names its files itself; give this one to mosquittodb2vibemq",
    "persistence_location": "the plugin persist keeps its journal in /var/lib/vibemq; if that is not on the disk or "
                            "volume that you want, set its option path to a folder that vibemqd can write to",
    "pid_file": "vibemqd runs in the foreground, so the service manager knows its process",
    "retain_expiry_interval": "vibemqd removes retained messages that have expired without being asked to",
    "retry_interval": OBSOLETE,
    "set_tcp_nodelay": "vibemqd always sets TCP_NODELAY",
    "store_clean_interval": OBSOLETE,
    "trace_level": OBSOLETE,
    "trace_output": OBSOLETE,
    "user": "vibemqd does not change its user; set User= in its systemd unit",
    "websockets_log_level": "vibemqd has one log level for everything, log.level",
}

# Switches that are always off in vibemqd, and what is different then.
ALWAYS_OFF = {
    "allow_duplicate_messages": "vibemqd delivers a message once, even if several subscriptions match",
    "enable_control_api": "vibemqd has no $CONTROL API; see vibemqctl(1) and vibemq-http(7)",
    "upgrade_outgoing_qos": "vibemqd never raises the QoS of a message to that of the subscription",
}

LOG_LEVELS = ["error", "warn", "info", "debug"]
LOG_TYPES = {"none": "error", "error": "error", "warning": "warn", "notice": "info", "information": "info",
             "debug": "debug", "subscribe": "debug", "unsubscribe": "debug", "websockets": "debug",
             "internal": "debug", "all": "debug"}


class Broker:
    def __init__(self, report: Report, version: str) -> None:
        self.report, self.version = report, version
        self.limits: Section = {}
        self.top: Section = {}
        self.log: Section = {}
        self.connections: dict[str, int] = {}       # by option; the least one counts
        self.is_persistent = False
        self.autosave_lines: list[Line] = []

    @staticmethod
    def options() -> set[str]:
        return {*LIMITS, *HARMLESS, *ALWAYS_OFF, *(name[3:] for name in vars(Broker) if name.startswith("on_"))}

    def translate(self, line: Line) -> None:
        if line.option in LIMITS:
            key, convert = LIMITS[line.option]
            self.limits[key] = convert(line)
        elif line.option in HARMLESS:
            self.report.note(line, HARMLESS[line.option])
        elif line.option in ALWAYS_OFF:
            if values.boolean(line):
                self.report.change(line, ALWAYS_OFF[line.option])
        else:
            getattr(self, "on_" + line.option)(line)

    # -- limits

    def on_max_packet_size(self, line: Line) -> None:
        n = values.limit(line, LARGEST_PACKET) or LARGEST_PACKET
        if n < KIB:
            raise Untranslatable("vibemqd cannot limit packets to less than %d bytes" % KIB)
        self.limits["max_packet_size"] = values.size(n)

    def on_global_max_connections(self, line: Line) -> None:
        self.connections[line.option] = values.limit(line, 10000000)

    def on_global_max_clients(self, line: Line) -> None:
        self.on_global_max_connections(line)
        if self.connections[line.option]:
            self.report.change(line, "limits.max_connections does not count sessions without a connection")

    def on_max_keepalive(self, line: Line) -> None:
        n = values.number(line, 0, 65535)
        self.limits["keep_alive_max"] = "%ds" % n
        if 0 < n < 65535:
            self.report.change(line, "clients of MQTT 3 that ask for a longer keep alive are not refused")

    def on_memory_limit(self, line: Line) -> None:
        n = values.limit(line, MOST_BYTES)
        self.limits["memory_limit"] = values.size(n)
        if 0 < n < 16 * MIB:
            self.report.change(line, "vibemqd counts the memory of the whole process, and needs 16MiB or more")
        elif n:
            self.report.note(line, "vibemqd counts the memory of the whole process, not only the heap")

    def on_websockets_headers_size(self, line: Line) -> None:
        tell = self.report.change if values.limit(line, MOST_BYTES) > WEBSOCKET_REQUEST_BYTES else self.report.note
        tell(line, "the request of a WebSocket client may have 8 KiB")

    on_packet_buffer_size = on_websockets_headers_size

    def on_clientid_prefixes(self, _: Line) -> None:
        raise Untranslatable("vibemqd cannot refuse clients by their identifiers; roles can use them, see "
                             "vibemq-auth(7)")

    # -- other options

    def on_include_dir(self, line: Line) -> None:
        if line.problem:
            raise Malformed(line.problem)
        if line.is_included:
            self.report.note(line, "it is ignored, as mosquitto reads it only in the main file")

    def on_sys_interval(self, line: Line) -> None:
        self.top["sys_interval"] = "%ds" % values.number(line, 0, 65535)

    def on_persistence(self, line: Line) -> None:
        self.is_persistent = values.boolean(line)
        if self.is_persistent:
            self.report.note(line, "mosquittodb2vibemq translates the sessions and messages of mosquitto")

    on_retained_persistence = on_persistence

    def on_autosave_interval(self, line: Line) -> None:
        self.autosave_lines.append(line)

    on_autosave_on_changes = on_autosave_interval

    def note_autosave(self, has_persist: bool) -> None:
        """A file without these options gets the note, too, because mosquitto saves every 30 minutes by default."""
        for line in self.autosave_lines:
            self.report.note(line, SYNC if has_persist else "it is not used, because persistence is off")
        if has_persist and not self.autosave_lines:
            self.report.note(None, SYNC)

    def on_connection_messages(self, line: Line) -> None:
        self.log["connections"] = values.boolean(line)

    def on_log_dest(self, line: Line) -> None:
        if values.word(line) == "topic":
            self.report.change(line, "vibemqd does not publish its log at $SYS/broker/log")
        elif values.word(line) != "stderr":
            self.report.note(line, NO_LOG)

    def on_log_type(self, line: Line) -> None:
        level = LOG_TYPES.get(values.word(line))
        if level is None:
            self.report.note(line, 'there is no log level for "%s"' % values.word(line))
        else:
            self.log["level"] = max(level, str(self.log.get("level", level)), key=LOG_LEVELS.index)

    def finish(self) -> None:
        if "max_packet_size" not in self.limits:
            self.limits["max_packet_size"] = values.size(2000000 if self.version == "2.1" else LARGEST_PACKET)
            if self.version != "2.1":
                self.report.note(None, "as in mosquitto 2.0, max_packet_size is 256 MB; that of 2.1 is 2 MB")
        if any(self.connections.values()):
            self.limits["max_connections"] = min(filter(None, self.connections.values()))
        for key, value in DEFAULT_LIMITS.items():
            self.limits.setdefault(key, value)
        # By default only its bytes limit a queue on disk.
        if not self.is_persistent or "max_queued_messages" in self.limits:
            self.limits.setdefault("max_queued_bytes", 0)

    def allow_aliases(self, n: int) -> None:
        if n > DEFAULT_ALIASES:
            self.limits["topic_alias_maximum"] = n

    def sections(self) -> Section:
        return {"limits": self.limits, **self.top, **({"log": self.log} if self.log else {})}
