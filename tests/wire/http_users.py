# SPDX-License-Identifier: Apache-2.0
"""http_users.py - an HTTP service decides who may connect (auth plugin)"""
import contextlib
import os
import shutil
import socket
import ssl
import subprocess
import time

from lib import packet as p
from lib.daemon import Daemon
from lib.machine import need_namespaces
from lib.secure import Authority
from lib.service import Service
from lib.tap import config, reason_codes, run, skip, test, versions
from lib.wait import wait_until

os.environ["http_proxy"] = os.environ["https_proxy"] = "http://127.0.0.1:1"     # the broker must not use it


def auth(url, **options):
    limits = {name: options.pop(name) for name in list(options) if name.startswith("max_pending")}
    return [dict({"name": "auth", "sources": [{"http": dict({"url": url, "timeout": "20s"}, **options)}]}, **limits)]


@contextlib.contextmanager
def started(one):
    """A broker with a service; both as attributes of the broker."""
    service = Service()
    workers = 1 if "max_pending" in one.config else 2       # only one worker sees all clients in their order
    try:
        with Daemon({"workers": workers, "plugins": auth(service.url, **one.config)}) as broker:
            broker.service = service
            yield broker
    finally:
        service.close()


def send_connect(broker, username, client_id="c", password="secret", version=5):
    conversation = broker.open(version)
    conversation.connect(client_id, username=username, password=password)
    return conversation


@test
@versions(3, 4, 5)
def the_service_lets_a_client_in_or_not(broker, version):
    broker.client("c", version, username="200", password="pä\"ss").pinged()
    assert broker.service.questions == [("/mqtt", {"client_id": "c", "username": "200", "password": "pä\"ss",
                                                   "address": "127.0.0.1"})], broker.service.questions
    for username in "401", "403":
        send_connect(broker, username, version=version).expect_refused(0x86, 4)


@test
def control_characters_reach_the_service(broker):
    text = "".join(map(chr, [*range(1, 32), 127, 128]))
    broker.client(text, username="200", password=text).pinged()
    question = broker.service.questions[0][1]
    assert (question["client_id"], question["password"]) == (text, text), question


@test
@reason_codes
def without_a_useful_answer_the_client_is_refused_and_the_log_says_why(broker):
    """A redirection is not followed, so the service is only asked for /mqtt."""
    for username in "204", "302", "307", "500", "garbage", "endless", "header", "cut":
        send_connect(broker, username).expect_refused(0x88, 3)
    assert {path for path, _ in broker.service.questions} == {"/mqtt"}
    assert broker.logged("the HTTP service at 127.0.0.1 does not say whether .* it answered with status 204")
    broker.client("c", username="200", password="secret").pinged()


YES = ["", "OK\n", "allow", "allow administrator", "true", '"allow"', "result=allow&is_superuser=true", "{}",
       '{"result":"allow","is_superuser":false,"client_attrs":{"valid":"no"},"acl":[]}', '{"Ok":true,"Error":""}',
       '{"result":"ok"}', '{"result":"allow","expire_at":99999999999}', '{"ok":true,"error":null}',
       "result=allow&expire_at=99999999999", '{"result":"allow","expire_at":"99999999999"}',
       '{"result":"allow","expire_at":9000000000000000000}', '{"result":"allow","trial":false,"message":"hello"}',
       '{"result":"allow","allow":true,"is_banned":false,"status":200}',
       '{"result":"ok","modifiers":{"max_message_size":65535,"retry_interval":20000,"mountpoint":""}}']
NO = ["deny", "ignore", "false", "result=deny", '{"result":"deny"}', '\ufeff {"result":"ignore"}\r\n', '{"ok":false}',
      '{"Ok":false,"Error":"x"}', '{"result":{"error":"not_allowed"}}', '{"result":"next"}',
      '{"ok":true,"result":"deny"}', '{"result":"allow","ok":false}', '{"result":"deny","publish_acl":[]}',
      '{"result":"allow","Expire_at":1}', "result=allow&expire_at=1700000000",
      *('{"result":"allow","expire_at":1700000000%s}' % ("000" * n) for n in range(4))]
UNCLEAR = ["wrong password", "allow list is empty", "<html>Log in</html>", "0", "[]", '""', '{"result":"deny"',
           '{"ok":1}', '{"result":"maybe"}', '{"result":null}', '{"error":"no such user"}', '{"error":""}',
           '{"code":401}', '{"is_superuser":false}', '{"result":"allow","expire_at":"soon"}', '{"id":7}',
           '{"result":"deny","result":"allow"}', "result=deny&result=allow", "result=allow&x", "a=b",
           *("result=allow&expire_at=" + text for text in ("", "99999999999x", "9" * 20)),
           '{"Ok":true,"Error":"wrong password"}', '{"result":"allow","error":"wrong password"}',
           '{"success":true}', '{"success":true,"message":"Invalid credentials"}', '{"status":"ok","user":null}',
           '{"ok":true,"message":"Invalid credentials"}', '{"result":"ok","data":{"allow":false}}',
           '{"result":"success","text":"Zugang verweigert"}', '{"isAuthenticated":false}', '{"ok":true,"active":0}']
LIMITED = ['{"result":"ok","modifiers":{"mountpoint":"x"}}', '{"result":"ok","modifiers":{"client_id":"x"}}',
           '{"result":"allow","publish_acl":[{"pattern":"%m/a"}]}', '{"result":"allow","subscribe_acl":{}}',
           '{"result":"allow","allow":false}', "result=allow&allowed=0", '{"result":"allow","isBanned":true}',
           '{"result":"allow","Success":null}', '{"result":"allow","decision":"deny"}',
           '{"result":"allow","ACL":[1]}', '{"result":"allow","clientid_override":"x"}']


def expect_answers(broker, reason, *bodies):
    for body in bodies * 2:     # the second time perhaps from the cache
        assert send_connect(broker, "200 " + body, "").expect(p.CONNACK).reason == reason, body


@test
@reason_codes
def the_body_decides_and_one_of_no_documented_form_refuses(broker):
    for bodies, reason in (YES, 0), (NO, 0x86), (UNCLEAR, 0x88):
        expect_answers(broker, reason, *bodies)
    assert broker.logged("does not say whether .* its body has no form .* verdict_member .* ignore_body"), broker.log()


@test
@reason_codes
def a_yes_with_a_restriction_that_the_broker_cannot_apply_refuses(broker):
    expect_answers(broker, 0x88, *LIMITED)
    assert broker.logged("does not say whether .* its body restricts the client"), broker.log()


@test
def a_client_is_disconnected_at_the_time_that_the_service_names(broker):
    for seconds in 2, 8, 32:            # more if it has passed before the answer
        client = send_connect(broker, '200 {"result":"allow","expire_at":%d}' % (time.time() + seconds))
        if client.expect(p.CONNACK).reason == 0:
            break
    client.expect(p.DISCONNECT, timeout=seconds + 10, reason=0xA0)


@test
@config(verdict_member="data.match", verdict_value=True, allow_204=True)
@reason_codes
def the_member_that_the_operator_names_decides_alone(broker):
    expect_answers(broker, 0x88, "", "ok", "{}", '{"result":"allow"}', '{"data":true}', '{"match":true}',
                   '{"data":{"match":true},"acl":[1]}', '{"data":{"match":false,"match":true}}')
    assert broker.logged("its body lacks what verdict_member names"), broker.log()
    expect_answers(broker, 0, '{"success":true,"trial":false,"result":7,"data":{"match":true,"admin":false}}')
    expect_answers(broker, 0x86, '{"ok":true,"data":{"match":false}}', '{"data":{"match":null}}',
                   '{"data":{"match":[true]}}', '{"data":{"match":true},"expire_at":1}')
    broker.client(username="204 ", password="secret").pinged()


@test
def the_verdict_may_be_a_number_a_field_of_a_form_or_the_whole_body(broker):
    for rule, yes, no in (({"verdict_member": "code", "verdict_value": 0}, '{"code":0}', '{"code":40001}'),
                          ({"verdict_member": "auth", "verdict_value": "pass"}, "auth=pass&n=1", "auth=passed"),
                          ({"verdict_value": "Welcome"}, "Welcome\n", "")):
        broker.reload(plugins=auth(broker.service.url, **rule))
        expect_answers(broker, 0, yes)
        expect_answers(broker, 0x86, no)


@test
@config(allow_204=True, ignore_body=True)
def options_let_the_status_decide(broker):
    for username in "204 ", "200 Welcome":
        broker.client(username=username, password="secret").pinged()
    send_connect(broker, "403 ok").expect_refused(0x86, 4)


@test
def the_service_gets_addresses_without_port_and_brackets(broker):
    broker.reload(listeners=[{"address": "127.0.0.1:0", "proxy_protocol": True}])
    for given, told in ("2001:db8::1", "2001:db8::1"), ("::ffff:192.0.2.1", "192.0.2.1"):
        conversation = broker.open()
        conversation.send(b"PROXY TCP6 %s ::1 49152 1883\r\n" % given.encode())
        conversation.connected(username="200", password="secret")
        assert broker.service.questions[-1][1]["address"] == told, broker.service.questions


@test
@config(timeout="1s")
@reason_codes
def without_an_answer_in_time_the_client_is_refused(broker):
    send_connect(broker, "silent").expect_refused(0x88, 3)


@test
@reason_codes
def a_service_that_does_not_run_lets_nobody_in(broker):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        broker.reload(plugins=auth("http://127.0.0.1:%d/" % unused.getsockname()[1]))
        send_connect(broker, "200").expect_refused(0x88, 3)
    assert broker.logged("the HTTP service at 127.0.0.1 does not say whether .* connect to 127.0.0.1 port")


@test
@config(cache="1h")
def a_client_that_was_let_in_may_connect_again_without_a_question(broker):
    for password in "secret", "secret", "other", "secret":
        broker.client("c", username="200", password=password).disconnect()
    assert [question["password"] for _, question in broker.service.questions] == ["secret", "other"]
    for _ in range(2):
        send_connect(broker, "401").expect_refused(0x86, 4)
    assert len(broker.service.questions) == 4, "a refusal is not remembered"


@test
@config(max_connections=5, max_pending=10)
@reason_codes
def a_service_that_hangs_does_not_hold_up_connected_clients_and_few_others_wait(broker):
    client = broker.client("first", username="200", password="secret")
    waiting = [send_connect(broker, "silent", "c%d" % i) for i in range(10)]
    wait_until(lambda: len(broker.service.questions) == 6, what="the questions")
    send_connect(broker, "200", "one too many").expect_refused(0x89, 3)
    client.pinged()
    for conversation in waiting:        # their questions end, too, and make room for others
        conversation.drop()
    wait_until(lambda: send_connect(broker, "200", "last").expect(p.CONNACK).reason == 0, what="a free place")


@test
@config(cache="1h", max_connections=1, max_pending=3)
@reason_codes
def a_client_that_the_broker_remembers_does_not_wait_for_a_service_that_hangs(broker):
    broker.client("known", username="200", password="secret").disconnect()
    for i in range(3):
        send_connect(broker, "silent", "c%d" % i)
    send_connect(broker, "200", "unknown").expect_refused(0x89, 3)
    broker.client("known", username="200", password="secret").pinged()


@test
def questions_may_be_open_when_the_broker_reloads_and_stops(broker):
    send_connect(broker, "silent", "a")
    wait_until(lambda: len(broker.service.questions) == 1, what="the first question")
    broker.reload(plugins=auth(broker.service.url, cache="1s"))
    send_connect(broker, "silent", "b")
    wait_until(lambda: len(broker.service.questions) == 2, what="the second question")
    broker.stop()


@test
@reason_codes
def the_certificate_of_the_service_is_checked(broker):
    with Authority() as authority:
        own = authority.certificate("service")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(own["cert"], own["key"])
        secure = Service(context)
        broker.reload(plugins=auth(secure.url, ca=authority.path("ca.pem")))
        broker.client("c", username="200", password="secret").pinged()
        broker.reload(plugins=auth(secure.url))
        send_connect(broker, "200").expect_refused(0x88, 3)
        assert len(secure.questions) == 1
        secure.close()


def trust_in_the_system(broker, authority):
    """Starts the broker again, in a mount namespace where the system has only this authority."""
    need_namespaces()
    folder = authority.path("system")
    os.mkdir(folder)
    shutil.copy(authority.path("ca.pem"), os.path.join(folder, "ca-certificates.crt"))
    authority.run("rehash", folder)
    enter = "unshare --mount%s sh -c 'mount --bind %s /etc/ssl/certs && exec \"$@\"' sh" % (
        "" if os.geteuid() == 0 else " --map-root-user", folder)
    if not os.path.exists("/etc/debian_version") or \
            subprocess.run(enter + " true", shell=True, stderr=subprocess.DEVNULL, check=False).returncode != 0:
        skip("needs a mount namespace, and the authorities where Debian has them")
    broker.stop()
    script = os.path.join(broker.dir, "with-authority")
    with open(script, "w", encoding="utf-8") as file:
        file.write('#!/bin/sh\nexec %s %s "$@"\n' % (enter, broker.binary))
    os.chmod(script, 0o755)
    broker.binary = script
    broker.start()


@test
@reason_codes
def ca_replaces_the_authorities_of_the_system(broker):
    with Authority() as public, Authority() as private:
        own = public.certificate("service")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(own["cert"], own["key"])
        trust_in_the_system(broker, public)
        with contextlib.closing(Service(context)) as secure:
            broker.reload(plugins=auth(secure.url))
            broker.client("c", username="200", password="secret").pinged()
            broker.reload(plugins=auth(secure.url, ca=private.path("ca.pem")))
            send_connect(broker, "200", "d").expect_refused(0x88, 3)
            assert len(secure.questions) == 1


@test
@reason_codes
def the_authorities_of_the_system_are_read_once_until_a_reload(broker):
    with Authority() as public:
        own = public.certificate("service")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(own["cert"], own["key"])
        context.num_tickets = 0     # a resumed session needs no authority
        trust_in_the_system(broker, public)
        with contextlib.closing(Service(context)) as secure:
            broker.reload(plugins=auth(secure.url))
            send_connect(broker, "cut").expect_refused(0x88, 3)
            os.truncate(public.path("system/ca-certificates.crt"), 0)
            broker.client("c", username="200", password="secret").pinged()
            broker.reload(plugins=auth(secure.url, cache="1s"))
            send_connect(broker, "200", "d").expect_refused(0x88, 3)


run(given=started)
