#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""refused_logins.py - a refused certificate is counted and named like a wrong password"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import ssl
import subprocess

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
def scans_health_checks_and_clients_that_distrust_the_broker_do_not_count():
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
        assert {line["client"] for line in ask(broker, "refused")} == {"(no certificate) 127.0.0.1"}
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
def an_authority_is_replaced_as_the_guide_says_and_only_a_ban_disconnects():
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
            broker.client("plain")
            assert "certificate" not in vibemqctl(broker, "client", "plain")
            trust(new, revoked=["meter"])
            broker.reload()
            for files in old, new:
                knock(broker, tls(context_of(files, "meter", old)), Websocket)
            await_count(broker, 2)
            for client in clients:
                client.pinged()
            vibemqctl(broker, "ban", "--user", "meter")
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
        for names in "d10\nd1", "d10\nd1\n\nPump 2\n":
            write(broker, "devices.txt", names)
            done = subprocess.run(["sh", "-c", script], cwd=broker.dir, env=env, capture_output=True, timeout=60)
            assert done.returncode == 0 and b"nothing found" not in done.stderr, done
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


run()
