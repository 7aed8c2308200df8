# SPDX-License-Identifier: Apache-2.0
"""listeners.py - one listener: its addresses, its limits, TLS and WebSocket"""
import ipaddress
import os
import re
import ssl
from collections.abc import Callable
from typing import Optional, Union

from . import values
from .output import Section
from .reading import Line
from .report import Report
from .security import Security
from .values import Untranslatable

NO_ENGINE = "vibemqd reads private keys from files only"
LOOPBACK = {"ipv4": "127.0.0.1", "ipv6": "::1"}


def completes_chain(cafile: str, certfile: str) -> bool:
    """Whether only the cafile has intermediate certificates, which mosquitto then sends. False if unreadable."""
    def has_intermediate(path: str) -> bool:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(path)
        return any(one["subject"] != one["issuer"] for one in context.get_ca_certs())

    try:
        return has_intermediate(cafile) and not has_intermediate(certfile)
    except OSError:
        return False


def mount(line: Line) -> str:
    prefix = values.uncommented(line)
    if not values.is_topic(prefix) or prefix.startswith("$"):
        raise Untranslatable('"%s": a mount point cannot contain wildcards or begin with $' % prefix)
    if re.search(r"%u|%[cCU](?![^\W_])|[$%][{][^/]+[}]|%[(]\w+[)]s|"      # as in src/net/listener/mount.h
                 r"(%|(?<![^\W_])[$]|[{<] *(?=[^/]*[}>]))(?i:user(name|id)?|client(id)?)(?![^\W_])", prefix):
        raise Untranslatable('"%s": vibemqd would take a part of this mount point for a placeholder, unless you '
                             'set literal_mount_point' % prefix)
    if not prefix.endswith("/"):
        raise Untranslatable('"%s": a mount point must end with a slash, which would change the topics' % prefix)
    return prefix


def versions(line: Line) -> list[str]:
    names = {"3": "3.1", "4": "3.1.1", "5": "5.0"}
    found = re.findall(r"[^, \t]+", values.uncommented(line))
    if not found or not all(one in names for one in found):
        raise Untranslatable('"%s" is not a list of 3, 4 and 5' % values.uncommented(line))
    return [names[one] for one in found]


# Options that become an option of the listener.
PLAIN: dict[str, tuple[str, Callable[[Line], object]]] = {
    "accept_protocol_versions": ("protocol_versions", versions),
    "max_connections": ("max_connections", lambda line: values.limit(line, 10000000)),
    "max_qos": ("max_qos", lambda line: values.number(line, 0, 2)),
    "maximum_qos": ("max_qos", lambda line: values.number(line, 0, 2)),
    "max_topic_alias": ("topic_alias_maximum", lambda line: values.number(line, 0, 65535)),
    "max_topic_alias_broker": ("topic_alias_maximum_out", lambda line: values.number(line, 0, 65535)),
    "mount_point": ("mount_point", mount),
    "use_username_as_clientid": ("username_as_client_id", values.boolean),
}

# Options that become an option in its section tls.
TLS: dict[str, tuple[str, Callable[[Line], object]]] = {
    "cafile": ("client_ca", values.path),
    "certfile": ("cert", values.path),
    "ciphers": ("ciphers", values.uncommented),
    "ciphers_tls1.3": ("ciphers_tls13", values.uncommented),
    "crlfile": ("crl", values.path),
    "keyfile": ("key", values.path),
    "require_certificate": ("require_client_cert", values.boolean),
    "use_identity_as_username": ("identity", lambda line: values.boolean(line) and "cn"),
}

# Switches that restrict clients in a way that vibemqd cannot.
IMPOSSIBLE = {
    "proxy_protocol_v2_require_tls": "vibemqd does not know whether clients connect to the proxy with TLS",
    "use_subject_as_username": "the user name can be the Common Name, with use_identity_as_username, but not the "
                               "whole subject",
}


def parse_host(host: Optional[str]) -> Union[ipaddress.IPv4Address, ipaddress.IPv6Address, None]:
    try:
        return ipaddress.ip_address((host or "").strip("[]"))
    except ValueError:
        return None


class Listener:
    def __init__(self, report: Report) -> None:
        self.report = report
        self.line: Optional[Line] = None        # which has made it
        self.lines: dict[str, Line] = {}        # the last one of each option
        self.host: Optional[str] = None
        self.port = 1883
        self.domain: Optional[str] = None
        self.is_local = False                   # the file has no listener, so mosquitto makes this one
        self.is_anonymous = False               # by default, and after finish() with allow_anonymous
        self.is_websocket = False
        self.plain: Section = {}
        self.tls: Section = {}
        self.origins: list[str] = []
        self.security = Security()              # its own; that of all listeners counts, too
        self.left_out: Optional[str] = None     # the first reason

        # finish() sets these.
        self.addresses: list[str] = []
        self.files: dict[str, str] = {}
        self.chain: Optional[str] = None        # a file with certificates that the certfile lacks

    @staticmethod
    def options() -> set[str]:
        return {*PLAIN, *TLS, *IMPOSSIBLE, *(name[3:] for name in vars(Listener) if name.startswith("on_"))}

    def leave_out(self, line: Optional[Line], why: str) -> None:
        self.left_out = self.left_out or why
        self.report.change(line, why + "; the listener is left out")

    def translate(self, line: Line) -> None:
        self.lines[line.option] = line
        if line.option in PLAIN or line.option in TLS:
            key, convert = PLAIN.get(line.option) or TLS[line.option]
            (self.plain if line.option in PLAIN else self.tls)[key] = convert(line)
        elif line.option in IMPOSSIBLE:
            if values.boolean(line):
                raise Untranslatable(IMPOSSIBLE[line.option])
        else:
            getattr(self, "on_" + line.option)(line)

    # -- addresses

    def on_listener(self, line: Line) -> None:
        port, *host = values.words(line)
        self.port = values.to_number(port.partition("#")[0], 0, 65535)
        self.host = host[0] if host and ("#" not in port or parse_host(host[0]) or host[0] == "localhost") else None
        if self.port == 0 and self.host is None:
            raise Untranslatable("port 0 needs the path of a Unix socket")

    def on_port(self, line: Line) -> None:
        self.port = values.number(line, 1, 65535)

    def on_bind_address(self, line: Line) -> None:
        self.host = values.uncommented(line)

    def on_bind_interface(self, line: Line) -> None:
        values.uncommented(line)

    def on_socket_domain(self, line: Line) -> None:
        self.domain = values.choice(line, "ipv4", "ipv6")

    def hosts(self) -> list[str]:
        parsed = parse_host(self.host)
        domain = self.domain or (parsed and "ipv%d" % parsed.version)
        is_everywhere = self.host is None or (parsed is not None and parsed.is_unspecified)
        interface = self.lines.get("bind_interface")
        if interface and not (parsed and parsed.is_loopback) and values.uncommented(interface) != "lo":
            self.leave_out(interface, "a listener has an address, not an interface: write that of %s behind the port"
                           % values.uncommented(interface))
        elif interface and not (is_everywhere or self.host == "localhost" or (parsed and parsed.is_loopback)):
            self.leave_out(interface, "%s is no address of lo" % self.host)
        elif self.is_local or self.host == "localhost" or (interface and is_everywhere):
            return [host for name, host in LOOPBACK.items() if domain in (None, name)]
        if is_everywhere:
            return ["0.0.0.0" if domain == "ipv4" else "::"]
        if parsed and parsed.is_loopback:
            self.report.unused(self.lines, ("bind_interface",), "only this machine can reach %s" % self.host)
        if parsed and domain == "ipv%d" % parsed.version:
            self.report.unused(self.lines, ("socket_domain",), "%s says the same" % self.host)
        elif self.domain:
            self.leave_out(self.lines["socket_domain"], "write an address of this kind in place of %s" % self.host)
        return [str(self.host)]

    def find_addresses(self) -> None:
        if self.port == 0 and self.host:
            self.addresses = ["unix:" + values.path(Line("", 0, "", os.path.abspath(self.host)))]
            self.report.note(self.line, "who may connect depends on the option mode, 0660, not on the umask")
            self.report.unused(self.lines, ("bind_interface", "socket_domain"), "this is a Unix socket")
        else:
            self.addresses = [values.address(host, self.port) for host in self.hosts()]
        if len(self.addresses) > 1 and self.plain.get("max_connections"):
            self.report.change(self.lines["max_connections"], "it counts for 127.0.0.1 and for ::1 separately")

    def is_only_for_ipv6(self) -> bool:
        """At [::], which in vibemqd is also for IPv4 unless another listener has the port there."""
        return self.addresses == ["[::]:%d" % self.port] and (self.domain == "ipv6" or self.host is not None)

    def has_ipv4(self) -> bool:
        return any(re.fullmatch(r"[0-9.]+:[0-9]+", address) for address in self.addresses)

    # -- WebSocket and proxies

    def on_protocol(self, line: Line) -> None:
        if values.word(line) == "http_api":
            raise Untranslatable("vibemqd has another API; see vibemq-http(7)")
        self.is_websocket = values.choice(line, "mqtt", "websockets") == "websockets"

    def on_websockets_origin(self, line: Line) -> None:
        origin = values.uncommented(line)
        if not re.fullmatch(r"file://|(?!wss?:|mqtts?:)[a-z][a-z0-9+.-]*://([a-z0-9._-]+|\[[0-9a-f:.]+])"
                            r"(:([1-9]\d{0,3}|[1-6]\d{4}))?", origin, re.ASCII | re.IGNORECASE):
            raise Untranslatable('"%s" is not an origin as browsers send it, such as https://example.org' % origin)
        self.origins.append(origin)

    def on_http_dir(self, line: Line) -> None:
        self.report.change(line, "vibemqd serves no files")

    def on_enable_proxy_protocol(self, line: Line) -> None:
        values.choice(line, "1", "2")
        self.plain["proxy_protocol"] = True
        self.report.note(line, "the proxy needs a loopback or private address, or an entry in the option from")

    # -- TLS

    def on_tls_version(self, line: Line) -> None:
        version = values.choice(line, "tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3")
        self.tls["min_version"] = "1.3" if version == "tlsv1.3" else "1.2"
        if version < "tlsv1.2":
            self.report.change(line, "vibemqd needs TLS 1.2 or 1.3")

    def on_capath(self, line: Line) -> None:
        values.path(line)

    def on_dhparamfile(self, line: Line) -> None:
        self.report.note(line, "vibemqd agrees on keys with elliptic curves, which need no such file")

    def on_disable_client_cert_date_checks(self, line: Line) -> None:
        if values.boolean(line):
            self.report.change(line, "vibemqd refuses certificates that have expired")

    def on_psk_hint(self, line: Line) -> None:
        self.report.note(line, "vibemqd does not send the hint to clients")

    def on_tls_engine(self, _: Line) -> None:
        raise Untranslatable(NO_ENGINE)

    on_tls_engine_kpass_sha1 = on_tls_engine

    def on_tls_keyform(self, line: Line) -> None:
        if values.word(line) != "pem":
            raise Untranslatable(NO_ENGINE)

    def has_identities(self) -> bool:
        """Whether the user names are those of certificates or pre-shared keys."""
        return bool(self.tls.get("identity"))

    def tls_section(self, psk_file: Optional[str]) -> Section:
        """It is empty for a listener without TLS."""
        tls = {key: value for key, value in self.tls.items() if value}

        def only(*keys: str) -> Section:
            return {key: tls[key] for key in tls if key in keys + ("min_version", "ciphers", "ciphers_tls13")}

        if "psk_hint" in self.lines:
            if psk_file is None:
                raise Untranslatable("psk_hint needs a psk_file")
            if tls.keys() & {"cert", "key", "require_client_cert"}:
                raise Untranslatable("mosquitto cannot have certificates and psk_hint at one listener")
            self.report.unused(self.lines, ("cafile", "capath", "crlfile"), "clients have pre-shared keys")
            return {"psk_file": psk_file, **only("identity")}
        if tls == only() and "capath" not in self.lines:
            self.report.unused(self.lines, ("ciphers", "ciphers_tls1.3", "tls_version"), "the listener has no TLS")
            return {}
        if not {"cert", "key"} <= tls.keys():
            raise Untranslatable("TLS needs a certfile and a keyfile")
        if "require_client_cert" in tls:
            return self.checked_tls_section(tls)
        if self.has_identities():
            raise Untranslatable("mosquitto accepts nobody with use_identity_as_username unless require_certificate "
                                 "is true")
        self.report.unused(self.lines, ("crlfile",), "clients show no certificates")
        if "client_ca" in tls and completes_chain(str(tls["client_ca"]), str(tls["cert"])):
            self.chain = str(tls["client_ca"])
            self.report.change(self.lines["cafile"], "clients need its intermediate certificates to verify the "
                                                     "broker: append them to the certfile")
            return only("cert", "key")
        for option in sorted(self.lines.keys() & {"cafile", "capath"}):
            self.report.note(self.lines[option], "clients show no certificates, so it is not used; if it has "
                                                 "intermediate certificates, append them to the certfile")
        return only("cert", "key")

    def checked_tls_section(self, tls: Section) -> Section:
        if "client_ca" not in tls:
            raise Untranslatable("certificates of clients are checked with one file: join the authorities in a cafile")
        if "capath" in self.lines:
            self.report.change(self.lines["capath"], "only the authorities of the cafile count; append these to it")
        if self.has_identities():
            tls["ignore_uid"] = True        # mosquitto looks only at the Common Name
            self.report.change(self.lines["use_identity_as_username"],
                               "if a certificate has several Common Names, mosquitto takes the first; vibemqd takes "
                               "the last, or refuses it. With one Common Name, nothing changes")
        return tls

    # -- the result

    def finish(self, common: Security) -> None:
        """The options can be in any order, so they are put together at the end."""
        own = self.security
        anonymous = common.anonymous if own.anonymous is None else own.anonymous
        self.is_anonymous = self.is_anonymous if anonymous is None else anonymous
        self.find_files(common)
        self.plain = {**common.of_listener, **own.of_listener, **self.plain}
        try:
            self.find_addresses()
            if tls := self.tls_section(own.psk_file or common.psk_file):
                self.plain["tls"] = tls
        except Untranslatable as why:
            if self.left_out is None:       # else it may only follow from the first reason
                self.leave_out(self.line, str(why))
        if self.is_websocket:
            self.plain["websocket"] = {"origins": self.origins or ["*"]}
        else:
            self.report.unused(self.lines, ("websockets_origin",), "the protocol of the listener is not websockets")
        self.plain["allow_anonymous"] = self.is_anonymous

    def set_default_aliases(self, version: str) -> int:
        """mosquitto sends no topic aliases before 2.1. Returns the most in one direction."""
        defaults = {"topic_alias_maximum": 10, "topic_alias_maximum_out": 10 if version == "2.1" else 0}
        return max(int(str(self.plain.setdefault(key, n))) for key, n in defaults.items())

    def find_files(self, common: Security) -> None:
        self.files = {**common.files, **self.security.files}
        for plugin in common.plugins + self.security.plugins:
            try:
                for key, file in plugin.files().items():
                    if self.files.setdefault(key, file) != file:
                        raise Untranslatable("there is %s, too, and a listener has one such file" % self.files[key])
            except Untranslatable as why:
                self.left_out = self.left_out or str(why)
                self.report.change(plugin.line, "%s; the listeners that use it are left out" % why)

    def sections(self) -> list[Section]:
        return [{"address": address, **self.plain} for address in self.addresses or ["unknown"]]
