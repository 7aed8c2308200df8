#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""refused_logins.py - a refused certificate is listed like a wrong password, and a failed handshake by its host"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import socket
import ssl
import subprocess
from unittest import mock

from lib import packet as p
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.history import events
from lib.layers import conversation, tls
from lib.secure import Authority, Websocket
from lib.tap import run, test
from lib.users import Guarded, login, roles, write
from lib.verdicts import RULES
from lib.wait import wait_until

VERSIONS = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3


def with_listener(options, **more):
    return with_control(Daemon({"listeners": [{"address": "127.0.0.1:0"},
                                              {"address": "127.0.0.1:0", "tls": options, **more}]}))


def for_devices(files, **more):
    return {**files.certificate("server"), "client_ca": files.path("ca.pem"), "require_client_cert": True,
            "identity": "cn", **more}


def issue(files, name, subject=None, extension="keyUsage=digitalSignature"):
    files.run("req", "-new", "-utf8", *files.new_key(name), "-subj", subject or "/CN=" + name, "-out", "request")
    files.sign(files.path("request"), files.path(name + ".pem"), extension)


def context_of(files, name, trusted=None, version=None):
    context = (trusted or files).context(version=version)
    context.load_cert_chain(files.path(name + ".pem"), files.path(name + ".key"))
    return context


def knock(broker, *layers):
    with contextlib.suppress(AssertionError, OSError):      # an alert of TLS may come first
        talk = conversation(broker, *layers)
        talk.connect("c")
        talk.expect_end()


def count(broker, name="logins_refused"):
    return ask(broker, "counters", counter="vibemq_%s_total" % name)[0]["value"]


def await_count(broker, n):
    wait_until(lambda: count(broker) == n, 10, broker.log)
    broker.await_idle()


def concatenate(target, *paths):
    pathlib.Path(target).write_bytes(b"".join(pathlib.Path(path).read_bytes() for path in paths))


@test
def each_refused_certificate_is_counted_and_listed_with_its_subject_and_cause():
    with Authority() as files, Authority() as stranger:
        for name, dates in ("old", ("20200101", "20200102")), ("early", ("20900101", "20900102")):
            issue(files, name)
            files.run("ca", *files.new_signer(), "-batch", "-notext", "-rand_serial", "-in", "request", "-outdir", ".",
                      "-startdate", dates[0] + "000000Z", "-enddate", dates[1] + "000000Z", "-out", name + ".pem")
        issue(files, "revoked")
        issue(files, "purpose", extension="extendedKeyUsage=serverAuth")
        issue(stranger, "foreign")
        issue(files, "rival", "/UID=bob/CN=rival")
        causes = {"old": "certificate has expired", "early": "not yet valid", "revoked": "certificate revoked",
                  "purpose": "purpose", "foreign": "issuer", "rival": "UID"}
        options = for_devices(files, crl=files.revoke("revoked"))
        for version, more in itertools.product(VERSIONS, ({}, {"websocket": {"path": "/mqtt"}})):
            with with_listener(options, **more) as broker:
                for name in causes:
                    knock(broker, tls(context_of(stranger if name == "foreign" else files, name, files, version)),
                          *[Websocket] * len(more))
                await_count(broker, len(causes))
                assert count(broker, "connects_refused") == ask(broker, "denials")[0]["logins"] == len(causes)
                for name, cause in causes.items():
                    line, = ask(broker, "refused", text="CN=" + name)
                    assert line["user"] == name and cause in line["why"] and line["address"].startswith("127."), line
                assert broker.logged("a client is refused: certificate has expired: subject=CN:old address=127")
                assert [event["text"] for event in events(broker, kind="login")] == [
                    r"logins are being refused, beginning with client=(certificate)\x20CN\x3dold: " + causes["old"]]
                assert ask(broker, "health")[0]["health"] == "healthy"


@test
def an_expired_intermediate_authority_and_a_long_chain_are_told_apart():
    with Authority() as files, Authority(files) as middle, with_listener(for_devices(files)) as broker:
        files.sign(middle.path("request"), middle.path("ca.pem"), "basicConstraints=critical,CA:TRUE", days=-1)
        issue(middle, "meter")
        for n, copies in enumerate((1, 60), 1):
            concatenate(middle.path("meter.pem"), middle.path("meter.pem"), *[middle.path("ca.pem")] * copies)
            knock(broker, tls(context_of(middle, "meter", files)))
            await_count(broker, n)
        assert sorted((line["client"], line["why"]) for line in ask(broker, "refused")) == [
            ("(certificate) ", "its certificates are longer than 16 KiB"),
            ("(certificate) CN=meter", "an authority above its certificate: certificate has expired")]


@test
def a_wrong_pre_shared_key_counts():
    with Authority() as files:
        pathlib.Path(files.path("keys")).write_text("lamp:%s\n" % ("ab" * 16), encoding="ascii")
        with with_listener({"psk_file": files.path("keys")}) as broker:
            for version in "-tls1_2", "-tls1_3":
                for identity, key in ("lamp", "ab"), ("lamp", "cd"), ("other", "ab"):
                    subprocess.run(["openssl", "s_client", "-connect", "%s:%d" % broker.addresses[1], version,
                                    "-psk_identity", identity, "-psk", key * 16], input=b"", capture_output=True,
                                   timeout=60, check=False)
            await_count(broker, 4)
            assert {line["client"] for line in ask(broker, "refused")} == {"(key) lamp", "(key) other"}
            assert not [line for line in ask(broker, "listeners") if "certificate_expires_s" in line]


@test
def scans_health_checks_and_clients_that_distrust_the_broker_are_no_refused_logins():
    with Authority() as files, Authority() as stranger, with_listener(for_devices(files)) as broker:
        issue(files, "meter")
        conversation(broker).drop()
        knock(broker)
        for version in VERSIONS:
            knock(broker, tls(files.context(version=version)))
            knock(broker, tls(context_of(files, "meter", stranger, version)))
            conversation(broker, tls(context_of(files, "meter", version=version))).drop()
        broker.await_idle()
        assert count(broker) == count(broker, "connects_refused") == 0
        assert {line["client"] for line in ask(broker, "refused")} == {
            "(no certificate) 127.0.0.1", "(handshake) 127.0.0.1"}
        assert "logins" not in ask(broker, "denials")[0]


@test
def a_strangers_subject_is_cut_and_forges_no_line():
    with Authority() as files, Authority() as stranger, with_listener(for_devices(files)) as broker:
        issue(stranger, "long", "/O=xa\nerror forged user=\x1b[2J" + ("/OU=" + "é" * 60) * 40 + "/CN=x")
        for _ in range(30):
            knock(broker, tls(context_of(stranger, "long", files)))
        await_count(broker, 30)
        line = ask(broker, "denials")[1]
        assert line["refusals"] == 30 and len(line["client"].encode()) <= 255, line
        for text in broker.log(), *(vibemqctl(broker, command) for command in ("refused", "denials", "timeline")):
            assert "forged" in text and "\x1b" not in text and "\nerror forged" not in text, text
            assert max(map(len, text.splitlines())) < 600, text
        assert broker.log().count("subject=") < 30 and len(events(broker, kind="login")) == 1


@test
def wrong_passwords_count_but_bans_do_not_and_the_timeline_keeps_no_user_name():
    with with_control(Guarded(roles(ann=["#"]))) as broker:
        ask(broker, "ban", client="banned")
        login(broker, "ann")
        for client_id in "banned", "c", "c":
            talk = broker.open(5)
            talk.connect(client_id, username="misplaced", password=b"ann")
            assert talk.expect(p.CONNACK).reason >= 0x80
        await_count(broker, 2)
        totals, line = ask(broker, "denials")
        assert totals == {"type": "denials", "messages": 0, "subscriptions": 0, "logins": 2}
        assert (line["type"], line["client"], line["user"], line["refusals"]) == ("refused_login", "c", "misplaced", 2)
        event, = events(broker, kind="login")
        assert "client=c: " in event["text"] and "misplaced" not in event["text"], event


@test
def the_alert_fires_for_many_refusals_or_lasting_ones_and_then_ends():
    cases = [{"interval": "1m", "input_series": [{"series": "vibemq_logins_refused_total", "values": values}],
              "promql_expr_test": [{"expr": 'count(ALERTS{alertname="VibemqLoginsRefused",alertstate="firing"})',
                                    "eval_time": "50m", "exp_samples": [{"labels": "{}", "value": 1}] * fires}]}
             for values, fires in (("0+0x49 300", True), ("0+0x48 1 1", False),
                                   ("0+0x9 1+0x14 2+0x14 3+0x14", True), ("0+100x20 2000+0x30", False))]
    with Daemon() as broker:
        path = write(broker, "alerts.yaml", json.dumps({"rule_files": [RULES], "tests": cases}))
        result = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


@test
def an_authority_is_replaced_as_the_guide_says():
    with Authority() as old, Authority() as new:
        new.run("req", "-x509", "-key", "ca.key", "-subj", "/O=Works/CN=new", "-out", "ca.pem")
        issue(old, "meter")
        issue(new, "meter")

        def trust(*authorities, revoked=()):
            concatenate(old.path("trusted"), *(one.path("ca.pem") for one in authorities))
            concatenate(old.path("lists"), *(one.revoke(*revoked) for one in authorities))

        def connect(files, client_id):
            return conversation(broker, tls(context_of(files, "meter", old)), Websocket).connected(client_id)

        trust(old)
        with with_listener(for_devices(old, client_ca=old.path("trusted"), crl=old.path("lists")),
                           websocket={"path": "/mqtt"}) as broker:
            trust(old, new)
            broker.reload()
            clients = connect(old, "a"), connect(new, "b")
            line = ask(broker, "client", client="b")[0]
            assert (line["certificate_subject"], line["certificate_issuer"]) == ("CN=meter", "O=Works,CN=new")
            assert round(line["certificate_expires_s"] / 86400) == 2
            assert re.search("certificate issuer +CN=test authority", vibemqctl(broker, "client", "a"))
            broker.reload()
            for client in clients:
                client.pinged()
            broker.client("plain")
            assert "certificate" not in vibemqctl(broker, "client", "plain")
            trust(new, revoked=["meter"])
            broker.reload()
            for files in old, new:
                knock(broker, tls(context_of(files, "meter", old)), Websocket)
            await_count(broker, 2)
            for client in clients:
                client.expect(p.DISCONNECT)


@test
def the_script_of_the_guide_adds_each_device_once():
    guide = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "docs/users-and-tls.md").read_text(encoding="utf-8")
    script = re.search(r"(?s)### Many devices.*?```sh\n(.*?)```", guide)[1]
    with with_control(Daemon({"plugins": [{"name": "auth"}]})) as broker:
        vibemqctl(broker, "role", "set", "sensor", "--publish", "#")
        env = dict(os.environ, PATH=os.path.dirname(broker.binary) + ":" + os.environ["PATH"],
                   VIBEMQ_CONTROL=broker.control)
        for names, status in ("d10\nd1", 0), ("d1\nPump 2", 1), ("\nPump 2\n", 0):
            write(broker, "devices.txt", names)
            done = subprocess.run(["sh", "-c", script], cwd=broker.dir, env=env, capture_output=True, timeout=60)
            assert done.returncode == status, done
        rows = [row.split(",") for row in pathlib.Path(broker.dir, "passwords.csv").read_text("utf-8").splitlines()]
        assert [name for name, _ in rows] == ["d10", "d1", "Pump 2"]
        for name, password in rows:
            broker.client(name, username=name, password=password.encode())


@test
def a_request_for_websocket_that_is_too_large_is_named_so():
    with Authority() as files, with_listener(files.certificate("server"), websocket={"path": "/mqtt"}) as broker:
        Websocket(conversation(broker, tls(files.context())).socket, fields="Cookie: %s\r\n" % ("x" * 7900))
        for request, status in ((b"GET / HTTP/1.1\r\nCookie: %s\r\n\r\n" % (b"x" * 9000), b" 431 "),
                                (b"GET /?%s HTTP/1.1\r\n\r\n" % (b"x" * 70000), b" 431 "),
                                (b"\r\nGET / HTTP/1.1\r\n%s\r\n" % (b"A: b\r\n" * 2000), b" 431 "),
                                (p.connect(5, "c" * 9000), b" 400 ")):
            talk = conversation(broker, tls(files.context()))
            talk.send(request)
            assert status in talk.socket.recv(100), request[:20]
            talk.drop()
        wait_until(lambda: broker.logged("closed: .*HTTP request is too large.* 8 KiB"), 10, broker.log)


@test
def clients_without_a_required_certificate_are_listed_and_displace_no_other_refusal():
    with Authority() as files, Authority() as stranger:
        issue(stranger, "foreign")
        for version in VERSIONS:
            broker = with_listener(for_devices(files))
            broker.settings.update(workers=1, limits={"max_recent_clients": 4})
            with broker:
                knock(broker, tls(context_of(stranger, "foreign", files)))
                await_count(broker, 1)
                knock(broker, tls(files.context(version=version)))
                wait_until(lambda broker=broker: [line["client"] for line in ask(broker, "refused")] == [
                    "(certificate) CN=foreign", "(no certificate) 127.0.0.1"])
                assert count(broker) == count(broker, "connects_refused") == ask(broker, "denials")[0]["logins"] == 1


PLAIN, TLS, WS, PROXY, WSS, ELSEWHERE, ONLY_1_3, FULL = range(8)
UPGRADE = (b"GET /mqtt HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
           b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n")
HEADER = b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 1883\r\n"


def with_all_listeners(files, **limits):
    server, websocket = files.certificate("server"), {"path": "/mqtt"}
    listeners = [{"max_qos": 1, "protocol_versions": ["3.1.1", "5"]}, {"tls": server}, {"websocket": websocket},
                 {"proxy_protocol": True}, {"tls": server, "websocket": websocket},
                 {"proxy_protocol": True, "from": ["192.0.2.1"]}, {"tls": {**server, "min_version": "1.3"}},
                 {"max_connections": 1}]
    listeners = [{"address": "127.0.0.1:0", "allow_anonymous": True, **one} for one in listeners]
    return with_control(Daemon({"listeners": listeners, "workers": 3,
                                "limits": {"max_recent_clients": 5000, **limits}}))


def dial(broker, at, data=b"", host="127.0.0.1"):
    sock = socket.create_connection(broker.addresses[at], 20, (host, 0))
    with contextlib.suppress(OSError):
        sock.sendall(data)
    return sock


def send_and_leave(broker, at, data, host="127.0.0.1"):
    with dial(broker, at, data, host) as sock, contextlib.suppress(OSError):
        sock.shutdown(socket.SHUT_WR)
        while sock.recv(4096):
            pass


def client_hello(files):
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        files.context().wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    return sent.read()


def await_cause(broker, host, cause):
    def causes():
        return [line["why"] for line in ask(broker, "refused") if line["client"] == "(handshake) " + host]
    wait_until(lambda: len(causes()) == 1 and re.search(cause, causes()[0]), 10, lambda: "%s: %s" % (cause, causes()))


@test
def a_client_with_the_wrong_protocol_is_listed_by_its_host_and_counted_once():
    with Authority() as files, with_all_listeners(files) as broker:
        connect, hello = p.connect(5, "c"), client_hello(files)
        cases = [(PLAIN, hello, "began with TLS"), (PLAIN, UPGRADE, "HTTP request"),
                 (PLAIN, HEADER, "header of a proxy"),
                 (PLAIN, connect[:9], "before CONNECT was complete"), (PLAIN, b"\xc0\0", "PINGREQ"),
                 (PLAIN, connect.replace(b"MQTT\5", b"MQTT\6"), "(?i)version"),
                 (PLAIN, p.connect(3, "c"), "protocol_versions"), (PLAIN, p.connect(4, "c", flags=3), "bad CONNECT"),
                 (PLAIN, p.connect(4, "", flags=0), "identifier is empty"),
                 (PLAIN, b"\x10\xff\xff\xff\x07" + connect[2:], "larger than limits.max_connect_size"),
                 (TLS, connect, "did not begin with TLS"), (TLS, UPGRADE, "did not begin with TLS"),
                 (TLS, hello, "left during the TLS handshake"), (WSS, UPGRADE, "did not begin with TLS"),
                 (WS, connect, "no HTTP request"), (WS, hello, "began with TLS"),
                 (WS, UPGRADE.replace(b"/mqtt", b"/ws"), "websocket.path"),
                 (WS, UPGRADE.replace(b"Host", b"Sec-WebSocket-Protocol: chat\r\nHost"), "another protocol"),
                 (WS, UPGRADE + b"\x81\x81\0\0\0\0a", "text frame"),
                 (WS, UPGRADE + b"\x82\x04abcd", "malformed WebSocket"),
                 (PROXY, connect, "no header"), (PROXY, b"PROXY TCP4 a\r\n", "malformed"),
                 (TLS, hello + b"\x15\3\3\0\2\2\x50", "host name.*internal error")]    # as libmosquitto 2.0 does
        for n, (at, data, cause) in enumerate(cases, 1):
            send_and_leave(broker, at, data, "127.0.1.%d" % n)
            await_cause(broker, "127.0.1.%d" % n, cause)
            assert count(broker, "handshakes_failed") == n, cause
        send_and_leave(broker, PROXY, HEADER + hello)
        await_cause(broker, "192.0.2.7", "began with TLS")
        assert count(broker) == 0


@test
def a_failure_of_tls_says_who_rejects_whom():
    with Authority() as files, Authority() as namesake, Authority(files) as below, with_all_listeners(files) as broker:
        unrelated = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        rejects = "it rejects the broker's certificate: "
        cases = [(ONLY_1_3, files.context(version=VERSIONS[0]), "localhost", "older than tls.min_version"),
                 (WSS, unrelated, "localhost", rejects + "it does not trust")]
        for version in VERSIONS:
            cases += [(TLS, below.context(version=version), "localhost", rejects + "it does not trust"),
                      (TLS, namesake.context(version=version), "localhost", "authority"),
                      (TLS, files.context(version=version), "wrong.test", rejects + ".*host name")]
        for n, (at, context, name, cause) in enumerate(cases, 1):
            with dial(broker, at, host="127.0.1.%d" % n) as sock, contextlib.suppress(ssl.SSLError):
                context.wrap_socket(sock, server_hostname=name)
            await_cause(broker, "127.0.1.%d" % n, cause)
        assert count(broker, "handshakes_failed") == len(cases)


@test
def a_client_that_stalls_stays_or_meets_a_limit_is_listed_but_not_a_silent_one():
    with Authority() as files, with_all_listeners(files, connect_timeout="2s") as broker:
        cases = [(PLAIN, b"\x10", "connect_timeout"), (TLS, client_hello(files), "connect_timeout"),
                 (WSS, client_hello(files), "connect_timeout"), (WS, UPGRADE.replace(b"/mqtt", b"/"), "websocket.path")]
        sockets = [dial(broker, at, data, "127.0.1.%d" % n) for n, (at, data, _) in enumerate(cases, 1)]
        sockets += [dial(broker, at) for at in (PLAIN, TLS, WS, PROXY)]
        wait_until(lambda: count(broker, "connect_timeouts") == len(sockets), 20, broker.log)
        for n, (_, _, cause) in enumerate(cases, 1):
            await_cause(broker, "127.0.1.%d" % n, cause)
        assert count(broker, "handshakes_failed") == len(ask(broker, "refused")) == len(cases)
        broker.open(at=FULL).connected("first")
        send_and_leave(broker, FULL, p.connect(5, "second"), "127.0.2.1")
        await_cause(broker, "127.0.2.1", "max_connections of its listener is reached")


CHECKS = (b"", b"GET /health HTTP/1.1\r\nHost: a\r\n\r\n", b"OPTIONS * HTTP/1.0\r\n\r\n",
          b"HEAD /mqtt HTTP/1.0\r\n\r\n", b"GET /%s HTTP/1.1\r\n\r\n" % (b"long" * 50),
          b"\x10\x0c\0\4MQTT\0\2\0\5\0\0", b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0",
          b"\x16\3\0\0\x2d\1\0\0\x29\3\0\0\0\0\0HAPROXYSSLCHK\n" + b"\0" * 15 + b"\0\2\0\x2f\1\0")
NO_READ_AHEAD = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <openssl/ssl.h>
long SSL_CTX_ctrl(SSL_CTX *context, int command, long number, void *pointer) {
    long (*real)(SSL_CTX *, int, long, void *) = dlsym(RTLD_NEXT, "SSL_CTX_ctrl");
    return command == SSL_CTRL_SET_READ_AHEAD ? 0 : real(context, command, number, pointer);
}
"""


@test
def health_checks_are_recognised_if_openssl_reads_only_the_header_of_a_record_as_3_5_does():
    with Authority() as files:
        subprocess.run(["cc", "-fPIC", "-shared", "-xc", "-", "-o", files.path("shim.so"), "-ldl"],
                       input=NO_READ_AHEAD, text=True, check=True)
        with contextlib.ExitStack() as stack:
            with mock.patch.dict(os.environ, LD_PRELOAD=files.path("shim.so"),
                                 ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"):
                broker = stack.enter_context(with_all_listeners(files))
            for data in CHECKS:
                send_and_leave(broker, TLS, data)
                assert count(broker, "handshakes_failed") == 0, data
            for version in VERSIONS:
                conversation(broker, tls(files.context(version=version))).connected("meter")
            for n, data in enumerate((p.connect(5, "c"), UPGRADE), 1):
                send_and_leave(broker, TLS, data, "127.0.1.%d" % n)
                await_cause(broker, "127.0.1.%d" % n, "did not begin with TLS")


@test
def health_checks_at_any_listener_are_neither_listed_nor_counted():
    with Authority() as files, with_all_listeners(files) as broker:
        for at, data in itertools.product((PLAIN, TLS, WS, PROXY, WSS), CHECKS):
            send_and_leave(broker, at, data)
            assert count(broker, "handshakes_failed") == 0, (at, data)
        for at, version, data in itertools.product((TLS, WSS), VERSIONS, CHECKS[:2]):
            with tls(files.context(version=version))(dial(broker, at)) as sock:
                sock.sendall(data)
        broker.await_idle()
        assert ask(broker, "refused") == []
        assert count(broker, "handshakes_failed") == count(broker, "connects_refused") == 0


@test
def a_host_that_is_no_proxy_is_listed_but_not_counted_as_it_may_only_check_the_port():
    with Authority() as files, with_all_listeners(files) as broker:
        for host, data in ("127.0.1.1", b""), ("127.0.1.2", HEADER):
            send_and_leave(broker, ELSEWHERE, data, host)
            await_cause(broker, host, '"from"')
        assert count(broker, "handshakes_failed") == 0


@test
def a_port_scan_is_bounded_and_displaces_no_refused_client():
    with Authority() as files, with_all_listeners(files, max_recent_clients=24) as broker:
        ask(broker, "ban", client="gate")
        send_and_leave(broker, PLAIN, p.connect(5, "gate"))
        for n in range(1, 61):
            send_and_leave(broker, TLS, b"SSH-2.0-scan\r\n", "127.0.1.%d" % n)
        await_cause(broker, "127.0.1.60", "did not begin with TLS")
        listed = [line["client"] for line in ask(broker, "refused")]
        assert "gate" in listed and len(listed) <= 1 + 24 // 4, listed


run()
