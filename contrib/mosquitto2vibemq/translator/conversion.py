# SPDX-License-Identifier: Apache-2.0
"""conversion.py - finds what each line belongs to, and puts the result together

A line that cannot be translated may have restricted somebody. So what it belongs to is left out: its listener, its
bridge, or all listeners and bridges if it belongs to the whole broker or is unknown.
"""
import difflib
import os
from collections import Counter
from typing import Optional, Union

from . import output, values
from .bridges import Bridge
from .broker import Broker
from .listeners import Listener
from .output import Section
from .reading import Line, file_name
from .report import Report
from .security import OPEN_PLUGINS, OWN_PLUGINS, Plugin, Security
from .values import Malformed, Untranslatable

MAX_LISTENERS = 32

OF_BROKER, OF_LISTENER, OF_BRIDGE, OF_SECURITY = (
    Broker.options(), Listener.options(), Bridge.options(), Security.options())
OF_OWN_SECURITY = {"listener_allow_anonymous", "listener_auto_id_prefix"}
OF_PLUGINS = {"auth_plugin", "auth_plugin_deny_special_chars", "global_plugin", "plugin", "plugin_load", "plugin_use"}
OPTIONS = OF_BROKER | OF_LISTENER | OF_BRIDGE | OF_SECURITY | OF_OWN_SECURITY | OF_PLUGINS | {"per_listener_settings"}

ONLY_IN_2_1 = OF_OWN_SECURITY | {
    "accept_protocol_versions", "bridge_ciphers", "bridge_ciphers_tls1.3", "bridge_max_topic_alias",
    "bridge_receive_maximum", "bridge_reload_type", "bridge_session_expiry_interval", "bridge_tcp_keepalive",
    "bridge_tcp_user_timeout", "bridge_tls_use_os_certs", "disable_client_cert_date_checks", "enable_control_api",
    "enable_proxy_protocol", "global_max_clients", "global_max_connections", "global_plugin",
    "max_topic_alias_broker", "packet_buffer_size", "plugin_load", "plugin_use", "proxy_protocol_v2_require_tls",
    "websockets_origin"}
PLUGINS_OF_2_1 = ("acl_file", "password_file", *OWN_PLUGINS)

DEFAULTS = {"max_connections": "-1", "max_qos": "2", "maximum_qos": "2", "protocol": "mqtt", "tls_keyform": "pem",
            "require_certificate": "false", "use_identity_as_username": "false", "use_subject_as_username": "false",
            "use_username_as_clientid": "false"}
# Options and values that keep no client out, so nothing is opened if they reach no listener.
# Each listener refuses anonymous clients by default, so `allow_anonymous false` is among them.
UNRESTRICTIVE = {"allow_anonymous", "auto_id_prefix", "disable_client_cert_date_checks", "http_dir",
                 "listener_auto_id_prefix", "max_topic_alias_broker", "protocol"}
UNRESTRICTIVE_VALUES = {*DEFAULTS.items(), ("allow_zero_length_clientid", "true"),
                        ("listener_allow_anonymous", "true"), ("proxy_protocol_v2_require_tls", "false")}
# Restrictions that do not say who a client is or what it may do. If they reach no listener, they only get a warning.
OF_TRANSPORT = {"max_connections", "socket_domain", "tls_version"}
STRAY_RESTRICTION = "this restriction belongs to no listener: move it below its `listener` line, in the same file"
STRAY = ("it belongs to no listener, because none is before it in this file; mosquitto may open port 1883 for it, "
         "vibemqd does not")
STRAY_ALONE = ("there is no listener, and some versions of mosquitto open port 1883 everywhere for this line; vibemqd "
               "opens it for this machine, and without a user name only with allow_anonymous true")


def guess_version(lines: list[Line]) -> str:
    def is_new(line: Line) -> bool:
        return line.option in ONLY_IN_2_1 or (
            line.option in OF_PLUGINS and Plugin(line, line.value).kind() in PLUGINS_OF_2_1)
    return "2.1" if any(map(is_new, lines)) else "2.0"


def first_word(line: Line) -> str:
    return "".join(line.value.lower().replace("#", " ").split()[:1])


def may_restrict(line: Line) -> bool:
    return line.option not in UNRESTRICTIVE and (line.option, first_word(line)) not in UNRESTRICTIVE_VALUES


class Place:
    """What the next line of a file belongs to. As in mosquitto, each file begins anew."""

    def __init__(self, listener: Listener) -> None:
        self.listener = listener
        self.bridge: Optional[Bridge] = None
        self.plugin: Optional[Plugin] = None


class Conversion:
    def __init__(self, file: str, version: str, host: Optional[str] = None) -> None:
        """With the `host` of a mosquitto that has stopped, bridges get its client identifiers."""
        self.file, self.version, self.host = file, version, host
        self.is_malformed = False                   # mosquitto would refuse the file
        self.report = Report(file)
        self.broker = Broker(self.report, version)
        self.default = Listener(self.report)        # has the options before the first `listener` of a file
        self.listeners: list[Listener] = []
        self.bridges: list[Bridge] = []
        self.common = Security()
        self.is_per_listener = False
        self.plugins: list[Plugin] = []
        self.loaded: dict[str, Plugin] = {}         # by the names of plugin_load
        self.left_out: Optional[str] = None         # the first reason to leave out everything

    def leave_out(self, line: Optional[Line], why: str) -> None:
        self.left_out = self.left_out or ("%s:%d: %s" % (line.file, line.number, why) if line else why)
        self.report.change(line, why + "; all listeners and bridges are left out")

    def refuse(self, line: Line, why: str) -> None:
        self.is_malformed = True
        self.leave_out(line, why)

    # -- lines

    def translate(self, lines: list[Line]) -> None:
        main, included, file = Place(self.default), Place(self.default), ""
        for line in sorted(lines, key=lambda line: line.option != "per_listener_settings"):
            if line.is_included and line.file != file:
                included, file = Place(self.default), line.file
            place = included if line.is_included else main
            owner = self.find_owner(line, place)
            try:
                self.translate_line(line, place)
            except Untranslatable as why:
                owner.leave_out(line, str(why))
                self.is_malformed |= isinstance(why, Malformed)
        self.finish()
        self.note_unused(lines)

    def find_owner(self, line: Line, place: Place) -> Union["Conversion", Listener, Bridge]:
        """Begins listeners and bridges, and returns what is left out if the line cannot be translated."""
        if line.option == "listener":
            place.listener = Listener(self.report)
            place.listener.line = line
            self.listeners.append(place.listener)
        elif line.option == "connection":
            place.bridge = Bridge(self.report, line)
            self.bridges.append(place.bridge)
        elif line.option in ("port", "bind_address"):
            self.default.line = self.default.line or line
            place.listener = self.default if self.version == "2.1" else place.listener
            return self.default
        if line.option in OF_BRIDGE and place.bridge:
            return place.bridge
        is_own = line.option in OF_LISTENER | OF_OWN_SECURITY or (line.option in OF_SECURITY and self.is_per_listener)
        return place.listener if is_own or line.option == "plugin_use" else self

    def translate_line(self, line: Line, place: Place) -> None:
        option = line.option
        if option in OF_BROKER:
            self.broker.translate(line)
        elif option in OF_LISTENER:
            (self.default if option in ("port", "bind_address") else place.listener).translate(line)
        elif option in OF_OWN_SECURITY or (option in OF_SECURITY and self.is_per_listener):
            place.listener.lines[option] = line
            place.listener.security.translate(line)
        elif option in OF_SECURITY:
            self.common.translate(line)
        elif option in OF_BRIDGE:
            if place.bridge is None:
                raise Malformed("there is no connection before it in this file")
            place.bridge.translate(line)
        elif option in OF_PLUGINS or option.startswith(("auth_opt_", "plugin_opt_")):
            self.translate_plugin(line, place)
        elif option == "per_listener_settings":
            self.is_per_listener |= values.boolean(line)
        else:
            nearest = difflib.get_close_matches(option[:60], OPTIONS, 1, 0.8)
            raise Malformed("unknown option" + (", perhaps %s" % nearest[0] if nearest else ""))

    def translate_plugin(self, line: Line, place: Place) -> None:
        if line.option in ("plugin", "auth_plugin", "global_plugin"):
            place.plugin = Plugin(line, values.text(line))
            self.plugins.append(place.plugin)
            is_own = self.is_per_listener and line.option != "global_plugin"
            (place.listener.security if is_own else self.common).plugins.append(place.plugin)
            if is_own:
                place.listener.lines[line.option] = line
        elif line.option == "plugin_load":
            name = values.words(line)[0]
            place.plugin = self.loaded[name] = Plugin(line, line.value[len(name):].strip(" \t"))
            self.plugins.append(place.plugin)
        elif line.option == "plugin_use":
            if values.uncommented(line) not in self.loaded:
                raise Untranslatable('there is no plugin_load with the name "%s"' % values.uncommented(line))
            place.plugin = self.loaded[values.uncommented(line)]
            place.listener.lines[line.option] = line
            place.listener.security.plugins.append(place.plugin)
        elif place.plugin is None:
            raise Untranslatable("there is no plugin before it in this file")
        elif line.option == "auth_plugin_deny_special_chars":
            self.report.note(line, "it is for plugins of mosquitto; vibemq-auth(7) says what + and # in a name mean")
        else:
            place.plugin.options[line.option.partition("_opt_")[2]] = line

    # -- what depends on all lines

    def place_default(self) -> None:
        """Decides what becomes of the options that belong to no `listener`. Versions of mosquitto differ in that."""
        default = self.default
        if default.line is None:
            strays = [line for line in default.lines.values() if not self.changes_nothing(line)]
            for line in strays:
                if self.listeners and may_restrict(line) and line.option not in OF_TRANSPORT:
                    self.refuse(line, STRAY_RESTRICTION)
                else:
                    self.report.change(line, STRAY if self.listeners else STRAY_ALONE)
            if self.listeners:
                harmless = [option for option, line in default.lines.items() if line not in strays]
                self.report.unused(default.lines, harmless, "no listener is before it in this file")
                return
            default.is_local, default.is_anonymous = True, not strays
        elif default.host and any(one.port == default.port and one.host is None for one in self.listeners):
            self.refuse(default.lines["bind_address"],
                        "it does not restrict `listener %d`: write the address behind that port" % default.port)
        self.listeners.insert(0, default)

    def changes_nothing(self, line: Line) -> bool:
        """Whether mosquitto opens no listener for a line that belongs to none."""
        if line.option in ("max_topic_alias", "dhparamfile") or (line.option in OF_SECURITY and not self.listeners):
            return True
        return (self.version == "2.0" or not self.listeners) and first_word(line) == DEFAULTS.get(line.option)

    def check_addresses(self) -> None:
        counts = Counter(address for listener in self.kept() for address in listener.addresses)
        for listener in self.kept():
            if any(counts[address] > 1 for address in listener.addresses):
                listener.leave_out(listener.line, "another listener has the same address")
        n = 0
        for listener in self.kept():
            n += len(listener.addresses)
            if n > MAX_LISTENERS:
                listener.leave_out(listener.line, "vibemqd has at most %d listeners" % MAX_LISTENERS)
        for listener in self.kept():
            if listener.is_only_for_ipv6() and not any(
                    other.port == listener.port and other.has_ipv4() for other in self.kept()):
                listener.leave_out(listener.line, "it is only for IPv6, but vibemqd would accept IPv4, too; name an "
                                                  "address, or add a listener for IPv4 at this port")

    def kept(self) -> list[Listener]:
        return [listener for listener in self.listeners if listener.left_out is None]

    def needs_auth(self) -> bool:
        return any(not listener.is_anonymous or listener.files for listener in self.kept())

    def needs_persist(self) -> bool:
        return self.broker.is_persistent or any(OWN_PLUGINS.get(one.kind() or "") == "persist" for one in self.plugins)

    def finish(self) -> None:
        self.broker.finish()
        self.broker.note_autosave(self.needs_persist())
        self.place_default()
        for listener in self.listeners:
            listener.finish(self.common)
            listener.left_out = listener.left_out or self.left_out
        self.check_addresses()
        self.broker.allow_aliases(max(listener.set_default_aliases(self.version) for listener in self.listeners))
        names = Counter(bridge.name for bridge in self.bridges)
        for bridge in self.bridges:
            if self.host:
                bridge.plain.setdefault("client_id", "%s.%s" % (self.host, bridge.name))
            bridge.finish()
            if names[bridge.name] > 1:
                bridge.leave_out(bridge.line, "another connection has the same name")
            bridge.left_out = bridge.left_out or self.left_out
        for plugin in self.plugins:
            self.report.unused(plugin.options, plugin.unused_options(), "the plugin of vibemqd has no such option")
            if plugin.kind() in OPEN_PLUGINS:
                self.report.change(plugin.line, "plugins of mosquitto do not work with vibemqd; see vibemq_plugin(3)")
            elif plugin.kind() == "persist_sqlite":
                self.report.note(plugin.line, "the plugin persist begins without the sessions and messages in SQLite")

    def note_unused(self, lines: list[Line]) -> None:
        """What is only defined in one place, for listeners to use."""
        used = [plugin for one in (self.common, *(listener.security for listener in self.listeners))
                for plugin in one.plugins]
        for plugin in self.plugins:
            if plugin not in used and plugin.kind() not in (*OWN_PLUGINS, *OPEN_PLUGINS):
                self.report.note(plugin.line, "it is not used, because no plugin_use names it")
        keys = {listener.security.psk_file or self.common.psk_file for listener in self.listeners
                if "psk_hint" in listener.lines}
        for line in lines:
            if line.option == "psk_file" and os.path.abspath(file_name(line.value)) not in keys:
                self.report.note(line, "it is not used, because it belongs to no listener with a psk_hint")

    # -- output

    def write_listeners(self) -> list[str]:
        lines = []
        for listener in self.listeners:
            for section in listener.sections():
                found = output.item(output.pairs(section))
                if listener.left_out is not None:
                    lines += output.left_out(found, listener.left_out)
                elif str(section["address"]).startswith("[::]:") and not listener.is_only_for_ipv6():
                    lines += output.comment("IPv4 and IPv6; on a system without IPv6 write 0.0.0.0.") + found
                elif section["address"] == "[::1]:%d" % listener.port and len(listener.addresses) > 1:
                    lines += output.comment("On a system without IPv6, remove this one.") + found
                else:
                    lines += found
        return output.below("listeners", lines)

    def common_files(self) -> dict[str, str]:
        """For the listeners that auth does not list. Those that it lists can replace a file, but not remove it."""
        found = [listener.files for listener in self.kept()]
        return next((files for files in found if all(files.keys() <= other.keys() for other in found)), {})

    def write_auth(self) -> list[str]:
        if not self.kept():
            return output.comment("Without listeners vibemqd opens a local one. This plugin refuses all its "
                                  "clients.") + output.item(["name: auth"])
        if not self.needs_auth():
            return []
        common = self.common_files()
        section: Section = {"name": "auth", **common}
        if any(listener.is_anonymous for listener in self.kept()):
            section["allow_anonymous"] = True
        others: list[str] = []
        for listener in self.kept():
            own: Section = {} if listener.files == common else {**listener.files}
            if listener.is_anonymous and "users" not in listener.files and not listener.has_identities():
                own["allow_unknown_users"] = True
            for address in listener.addresses if own else ():
                others += output.item(output.pairs({"address": address, **own}))
        return output.item(output.pairs(section) + (output.below("listeners", others) if others else []))

    def write_plugins(self) -> list[str]:
        names = {OWN_PLUGINS.get(plugin.kind() or "") for plugin in self.plugins}
        lines = self.write_auth()
        lines += ["- name: persist"] if self.needs_persist() else []
        lines += ["- name: sparkplug"] if "sparkplug" in names else []
        remotes = [line for bridge in self.bridges for line in bridge.write()]
        if any(bridge.left_out is None for bridge in self.bridges):
            remotes = output.item(["name: bridge"] + output.below("remotes", remotes))
        return output.below("plugins", lines + remotes) if lines + remotes else []

    def to_yaml(self) -> str:
        lines = output.comment("Translated from %s of mosquitto %s; see vibemqd.yaml(5)." % (self.file, self.version))
        if any(listener.left_out for listener in self.listeners):
            lines += output.comment("What was left out lacks its restrictions, users and rights. To get it, change "
                                    "the original and translate it again.")
        lines += self.write_listeners() + output.pairs(self.broker.sections()) + self.write_plugins()
        return "\n".join(lines) + "\n"
