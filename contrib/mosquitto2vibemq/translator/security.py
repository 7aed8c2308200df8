# SPDX-License-Identifier: Apache-2.0
"""security.py - users, rights and plugins, which are those of all listeners or of one"""
import os
import re
from dataclasses import dataclass, field
from typing import Optional

from . import values
from .output import Section
from .reading import Line, file_name
from .values import Untranslatable

# Plugins that do what an option does: the option of the plugin, and that of the plugin auth.
FILE_PLUGINS = {"acl_file": ("acl_file", "acl"), "password_file": ("password_file", "users")}

# Plugins that vibemqd has, too.
OWN_PLUGINS = {"persist_sqlite": "persist", "sparkplug_aware": "sparkplug"}

# Plugins of mosquitto that refuse and hide nothing. Every other plugin may.
OPEN_PLUGINS = {"add_properties", "client_lifetime_stats", "client_properties", "connection_state",
                "message_timestamp", "payload_size_stats", "plugin_event_stats", "print_ip_on_publish",
                "tick_interval"}

GO_AUTH_NOTES = {
    "http": "the HTTP service of mosquitto-go-auth can stay, but go-auth checks each delivery and vibemqd does not: "
            "configure it by hand, with the form go-auth-status, go-auth-text or go-auth-json of vibemq-auth-http(7)",
    "postgres": "the PostgreSQL tables of mosquitto-go-auth can stay: configure the source postgresql of "
                "vibemq-auth-postgresql(7) by hand, with the queries in docs/sql-recipes.md",
}


@dataclass
class Plugin:
    line: Line
    file: str
    options: dict[str, Line] = field(default_factory=dict)

    def kind(self) -> Optional[str]:
        """acl_file for /usr/lib/mosquitto_acl_file.so; None if it is not a part of mosquitto."""
        match = re.fullmatch(r"mosquitto_(\w+)\.(so|dll|dylib)", re.split(r"[/\\]", file_name(self.file))[-1])
        return match[1] if match else None

    def unused_options(self) -> list[str]:
        """Of a plugin that vibemqd has an equivalent for."""
        kind = self.kind()
        if kind in FILE_PLUGINS:
            return [option for option in self.options if option != FILE_PLUGINS[kind][0]]
        return list(self.options) if kind in OWN_PLUGINS else []

    def files(self) -> dict[str, str]:
        """What the plugin auth needs to do the same."""
        kind = self.kind()
        if kind in FILE_PLUGINS:
            option, key = FILE_PLUGINS[kind]
            if option not in self.options:
                raise Untranslatable("there is no plugin_opt_%s" % option)
            return {key: values.path(self.options[option])}
        if kind in OWN_PLUGINS or kind in OPEN_PLUGINS:
            return {}
        backends = re.split(r"[\s,#]+", self.options["backends"].value) if "backends" in self.options else []
        notes = [note for backend, note in GO_AUTH_NOTES.items() if backend in backends]
        if notes:
            raise Untranslatable("; ".join(notes))
        raise Untranslatable("%s may restrict clients, and plugins of mosquitto do not work with vibemqd; see "
                             "vibemq-auth(7)" % os.path.basename(file_name(self.file)))


class Security:
    """Without per_listener_settings, the options go into one object for all listeners."""

    def __init__(self) -> None:
        self.anonymous: Optional[bool] = None       # None: not set
        self.files: dict[str, str] = {}             # users and acl, as the plugin auth calls them
        self.psk_file: Optional[str] = None
        self.plugins: list[Plugin] = []
        self.of_listener: Section = {}

    @staticmethod
    def options() -> set[str]:
        return {name[3:] for name in vars(Security) if name.startswith("on_")}

    def translate(self, line: Line) -> None:
        getattr(self, "on_" + line.option.removeprefix("listener_"))(line)

    def on_allow_anonymous(self, line: Line) -> None:
        self.anonymous = values.boolean(line)

    def on_password_file(self, line: Line) -> None:
        self.files["users"] = values.path(line)

    def on_acl_file(self, line: Line) -> None:
        self.files["acl"] = values.path(line)

    def on_psk_file(self, line: Line) -> None:
        self.psk_file = values.path(line)

    def on_allow_zero_length_clientid(self, line: Line) -> None:
        self.of_listener["allow_empty_client_id"] = values.boolean(line)

    def on_auto_id_prefix(self, line: Line) -> None:
        if len(values.text(line).encode()) > 64:
            raise Untranslatable("it has more than 64 bytes")
        self.of_listener["assigned_id_prefix"] = values.text(line)
