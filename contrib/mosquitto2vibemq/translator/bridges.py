# SPDX-License-Identifier: Apache-2.0
"""bridges.py - one `connection`, which becomes a remote of the plugin bridge"""
import os
import re
import socket
from collections.abc import Callable
from typing import Optional

from . import output, values
from .output import Section
from .reading import Line
from .report import Report
from .values import LARGEST_PACKET, Untranslatable

NO_RIGHTS = "a bridge may publish and subscribe everything here"
NO_KEYS = "bridges have no pre-shared keys"
NO_CIPHERS = "a bridge uses the ciphers that OpenSSL recommends"
KEEP_ALIVE = "keep_alive finds a connection that is dead"
NOT_LAZY = "it is for start_type lazy, and a bridge is always connected"
FOR_EVER_S = 0xFFFFFFFF
SYSTEM_AUTHORITIES = ("/etc/ssl/certs", "/usr/lib/ssl/certs", "/etc/pki/tls/certs")

# Options that become an option of the remote.
PLAIN: dict[str, tuple[str, Callable[[Line], object]]] = {
    "bridge_alpn": ("alpn", values.uncommented),
    "bridge_cafile": ("ca_file", values.path),
    "bridge_certfile": ("cert", values.path),
    "bridge_keyfile": ("key", values.path),
    "bridge_max_packet_size": ("max_packet_size", lambda line: values.size(values.limit(line, LARGEST_PACKET))),
    "bridge_outgoing_retain": ("retain", values.boolean),
    "cleansession": ("clean_session", values.boolean),
    "keepalive_interval": ("keep_alive", lambda line: "%ds" % max(values.limit(line, 65535), 5)),
    "try_private": ("try_private", values.boolean),
}

# The same for texts, to which a # belongs.
TEXTS = {"clientid": "client_id", "remote_clientid": "client_id", "password": "password",
         "remote_password": "password", "username": "username", "remote_username": "username"}

# Switches that finish() looks at, and their defaults.
SWITCHES = {"bridge_insecure": False, "bridge_require_ocsp": False, "bridge_tls_use_os_certs": False,
            "local_cleansession": False, "notifications": True, "notifications_local_only": False}

# Options that no client notices, and the note about them.
HARMLESS = {
    "bridge_max_topic_alias": "a bridge uses no topic aliases",
    "bridge_receive_maximum": "a bridge decides itself how many messages it takes at a time",
    "bridge_reload_type": "a reload connects a bridge again at once if its options have changed",
    "bridge_tcp_keepalive": KEEP_ALIVE,
    "bridge_tcp_user_timeout": KEEP_ALIVE,
    "idle_timeout": NOT_LAZY,
    "local_clientid": "the name of the bridge is its identifier here, and no client can have it",
    "local_password": NO_RIGHTS,
    "local_username": NO_RIGHTS,
    "restart_timeout": "a bridge connects again after one second to half a minute",
    "round_robin": "a bridge stays with an address while it works",
    "threshold": NOT_LAZY,
}

# Options that mean something only with TLS.
OF_TLS = ("bridge_alpn", "bridge_insecure", "bridge_require_ocsp", "bridge_tls_version")

# Options that protect the connection in a way that vibemqd cannot.
IMPOSSIBLE = {
    "bridge_bind_address": "the system chooses the address, so messages could take another way",
    "bridge_ciphers": NO_CIPHERS,
    "bridge_ciphers_tls1.3": NO_CIPHERS,
    "bridge_identity": NO_KEYS,
    "bridge_psk": NO_KEYS,
}


def read_topic(line: Line) -> Section:
    """PATTERN [DIRECTION [QOS [LOCAL-PREFIX [REMOTE-PREFIX]]]]; behind the pattern, # begins a comment."""
    if line.value.startswith('"') and '"' not in line.value[1:]:
        raise Untranslatable("the second quote is missing")
    words = re.findall(r'"[^"]*"(?![^ \t])|[^ \t]+', line.value)
    end = next((i for i, word in enumerate(words) if i > 0 and word.startswith("#")), len(words))
    values.text(Line(line.file, line.number, line.option, "".join(words[:end])))
    words = [word[1:-1] if re.fullmatch(r'"[^"]*"', word) else word for word in words[:min(end, 5)]]
    pattern, direction, qos, here, there = words + ["out", "0", "", ""][len(words) - 1:]
    if direction.lower() not in ("out", "in", "both"):
        raise Untranslatable('"%s" is none of out, in and both' % direction)
    for prefix in here, there:
        if not values.is_topic(prefix):
            raise Untranslatable('"%s" is not the beginning of a topic' % prefix)
        if not values.is_filter(prefix + pattern) or (prefix + pattern).startswith("$share/"):
            raise Untranslatable('"%s" is not a topic filter that a bridge can use' % (prefix + pattern))
    prefixes = {key: prefix for key, prefix in (("prefix", there), ("local_prefix", here)) if prefix}
    return {direction.lower(): pattern, "qos": values.to_number(qos, 0, 2), **prefixes}


class Bridge:
    def __init__(self, report: Report, line: Line) -> None:
        self.report, self.line = report, line
        self.lines: dict[str, Line] = {}        # the last one of each option
        self.name = self.address = ""
        self.plain: Section = {"protocol_version": "3.1.1"}
        self.switches = dict(SWITCHES)
        self.topics: list[Section] = []
        self.has_tls = False
        self.left_out: Optional[str] = None     # the first reason

    @staticmethod
    def options() -> set[str]:
        return {*PLAIN, *TEXTS, *SWITCHES, *HARMLESS, *IMPOSSIBLE,
                *(name[3:] for name in vars(Bridge) if name.startswith("on_"))}

    def leave_out(self, line: Optional[Line], why: str) -> None:
        self.left_out = self.left_out or why
        self.report.change(line, why + "; the bridge is left out")

    def translate(self, line: Line) -> None:
        self.lines[line.option] = line
        if line.option in PLAIN:
            key, convert = PLAIN[line.option]
            self.plain[key] = convert(line)
        elif line.option in TEXTS:
            self.plain[TEXTS[line.option]] = self.text(line)
        elif line.option in SWITCHES:
            self.switches[line.option] = values.boolean(line)
        elif line.option in HARMLESS:
            self.report.note(line, HARMLESS[line.option])
        elif line.option in IMPOSSIBLE:
            raise Untranslatable(IMPOSSIBLE[line.option])
        else:
            getattr(self, "on_" + line.option)(line)

    def text(self, line: Line) -> str:
        if len(values.text(line).encode()) > 65535:
            raise Untranslatable("it has more than 65535 bytes")
        if re.search(r"[ \t]#", line.value):
            self.report.note(line, "as in mosquitto, the # and what follows is a part of the value")
        return line.value

    def on_connection(self, line: Line) -> None:
        self.name = values.words(line)[0]
        if not values.is_topic(self.name):
            raise Untranslatable("the name of a bridge cannot contain wildcards")

    def on_address(self, line: Line) -> None:
        """The port follows the last colon. It is 1883 if there is none, also with TLS."""
        first, *others = values.words(line)
        host, colon, port = first.rpartition(":")
        has_port = colon and not first.endswith("]")
        self.address = values.address(*((host, values.to_number(port, 1, 65535)) if has_port else (first, 1883)))
        if others:
            self.report.change(line, "only the first address is used; if all are nodes of one broker, put the rest "
                                     "into other_addresses, see vibemq-bridge(7)")

    on_addresses = on_address

    def on_topic(self, line: Line) -> None:
        try:
            self.topics.append(read_topic(line))
        except Untranslatable as why:
            self.report.change(line, "%s; the topic is left out" % why)

    def on_bridge_protocol_version(self, line: Line) -> None:
        version = values.choice(line, "mqttv31", "mqttv311", "mqttv50")
        self.plain["protocol_version"] = "5.0" if version == "mqttv50" else "3.1.1"
        if version == "mqttv31":
            self.report.change(line, "the bridge uses MQTT 3.1.1 instead")

    def on_start_type(self, line: Line) -> None:
        if values.choice(line, "automatic", "lazy", "once") != "automatic":
            self.report.change(line, "a bridge is always connected")

    def on_bridge_attempt_unsubscribe(self, line: Line) -> None:
        if values.boolean(line):
            self.report.note(line, "a bridge decides itself which subscriptions it ends")
        else:
            self.report.change(line, "a bridge may send UNSUBSCRIBE, so the other broker must allow that")

    def on_bridge_session_expiry_interval(self, line: Line) -> None:
        values.word(line)

    def on_notification_topic(self, line: Line) -> None:
        if not values.is_topic(values.uncommented(line)):
            raise Untranslatable("a topic cannot contain wildcards")

    def on_bridge_capath(self, line: Line) -> None:
        values.path(line)

    def on_bridge_tls_version(self, line: Line) -> None:
        if values.choice(line, "tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3") == "tlsv1.3":
            self.plain["min_version"] = "1.3"
        else:
            self.plain.pop("min_version", None)

    # -- the result

    def finish_tls(self) -> None:
        folder = self.lines.get("bridge_capath")
        of_system = self.switches["bridge_tls_use_os_certs"] or (
            folder is not None and os.path.normpath(values.path(folder)) in SYSTEM_AUTHORITIES)
        has_file = "ca_file" in self.plain
        self.has_tls = bool(folder or of_system or has_file or "cert" in self.plain)
        if ("cert" in self.plain) != ("key" in self.plain):
            self.leave_out(self.line, "bridge_certfile and bridge_keyfile need each other")
        elif has_file and (folder or of_system):
            self.report.change(self.lines["bridge_cafile"], "only the authorities in this file are trusted")
            self.report.unused(self.lines, ("bridge_capath", "bridge_tls_use_os_certs"), "there is a bridge_cafile")
        elif folder and not of_system:
            self.leave_out(folder, "vibemqd reads one file: join the authorities in a bridge_cafile")
        elif self.has_tls and not has_file and not of_system:
            self.report.change(self.lines["bridge_certfile"], "without a bridge_cafile mosquitto uses no TLS; this "
                                                              "bridge does, with the authorities of the system")
        if not self.has_tls:
            self.plain.pop("alpn", None)
            self.plain.pop("min_version", None)
            self.report.unused(self.lines, OF_TLS, "the bridge has no TLS")
        elif len(str(self.plain.get("alpn", "")).encode()) > 255:
            self.leave_out(self.lines["bridge_alpn"], "it has more than 255 bytes")
        elif self.switches["bridge_require_ocsp"]:
            self.leave_out(self.lines["bridge_require_ocsp"], "a bridge does not ask for OCSP")
        elif self.switches["bridge_insecure"]:
            self.plain["check_hostname"] = False

    def finish_state(self) -> None:
        """mosquitto publishes the state here and at the other broker, by default under the client identifier."""
        if not self.switches["notifications"]:
            self.report.unused(self.lines, ("notification_topic", "notifications_local_only"), "notifications is false")
            return
        client_id = self.plain.get("client_id", "%s.%s" % (socket.gethostname(), self.name))
        topic = "$SYS/broker/connection/%s/state" % client_id
        if line := self.lines.get("notification_topic"):
            topic = self.plain["local_state_topic"] = values.uncommented(line)
        elif client_id != self.name and values.is_topic(topic):
            self.plain["local_state_topic"] = topic
        elif client_id != self.name:
            self.report.note(self.line, "here the state is at $SYS/broker/connection/%s/state" % self.name)
        if not self.switches["notifications_local_only"] and values.is_topic(topic):
            self.plain["state_topic"] = topic
        if "local_state_topic" in self.plain:
            self.forward_state(topic)

    def forward_state(self, state: str) -> None:
        """mosquitto forwards the state like any local message. Here that needs an entry without wildcards."""
        for topic in self.topics:
            pattern, here = topic.get("out", topic.get("both")), str(topic.get("local_prefix", ""))
            if pattern is None or not state.startswith(here) or not values.matches(here + str(pattern), state):
                continue
            entry: Section = {"out": state[len(here):]}
            entry.update((key, value) for key, value in topic.items() if key not in ("out", "both"))
            there = str(topic.get("prefix", "")) + state[len(here):]
            if entry not in self.topics and there not in ("", self.plain.get("state_topic")):
                self.topics.append(entry)
            return

    def finish_session(self) -> None:
        is_clean = self.plain.get("clean_session", False)
        line = self.lines.get("local_cleansession")
        if line and self.switches[line.option] != is_clean:
            self.report.change(line, "clean_session is for the sessions at both brokers")
        if line := self.lines.get("bridge_session_expiry_interval"):
            same = ("0",) if is_clean else (str(FOR_EVER_S), hex(FOR_EVER_S))
            differs = self.plain["protocol_version"] == "5.0" and values.word(line).lower() not in same
            tell = self.report.change if differs else self.report.note
            tell(line, "the session at the other broker lasts as long as that allows, unless clean_session is true")

    def finish(self) -> None:
        if self.left_out is None and not (self.address and self.topics):
            self.leave_out(self.line, "there is no " + ("topic" if self.address else "address"))
        if self.left_out is not None:
            self.has_tls = any(option.startswith("bridge_ca") or "psk" in option for option in self.lines)
            return
        self.finish_tls()
        self.finish_state()
        if "client_id" not in self.plain:
            self.plain["client_id"] = "%s.%s" % (self.plain.get("username", socket.gethostname()), self.name)
            self.report.note(self.line, "its client_id must differ at each site, and is not that of mosquitto, "
                                        "HOST.%s, if there is a user name or another host" % self.name)
        if "password" in self.plain and "username" not in self.plain:
            self.leave_out(self.line, "a password needs a user name")
        self.finish_session()

    def write(self) -> list[str]:
        """An item of `remotes`."""
        address = ("mqtts://" if self.has_tls else "mqtt://") + self.address
        topics = output.below("topics", ["- " + output.scalar(topic) for topic in self.topics])
        lines = output.item(output.pairs({"name": self.name, "address": address, **self.plain}) + topics)
        return lines if self.left_out is None else output.left_out(lines, self.left_out)
