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
from lib.secure import Authority
from lib.service import Service
from lib.tap import config, run, skip, test, versions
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
def without_a_useful_answer_the_client_is_refused_and_the_log_says_why(broker):
    """A redirection is not followed, so the service is only asked for /mqtt."""
    for username in "204", "302", "307", "500", "garbage", "endless", "header", "cut":
        send_connect(broker, username).expect_refused(0x88, 3)
    assert {path for path, _ in broker.service.questions} == {"/mqtt"}
    assert broker.logged("the HTTP service at 127.0.0.1 does not say whether .* it answered with status 204")
    broker.client("c", username="200", password="secret").pinged()


YES = ["", "OK\n", "allow", "allow administrator", "true", '"allow"', "result=allow&is_superuser=true", "{}",
       '{"result":"allow","is_superuser":false,"client_attrs":{"valid":"no"},"acl":[]}', '{"Ok":true,"Error":""}',
       '{"success":true,"user":{"id":7,"locked":false,"email":null}}', '{"success":true,"allow":true,"admin":false}',
       '{"success":true,"user":{"status":1,"state":"CA","code":"A17"}}', '{"success":true,"account_locked":false}',
       '{"success":true,"user":{"status":"enabled","is_admin":false}}', '{"access":"granted","trial":false}',
       '{"success":true,"data":{"authenticated":true,"trial":false}}',
       '{"result":"ok"}', '{"result":"allow","expire_at":99999999999}',
       '{"isAuthenticated":true}', '{"ok":true,"email_valid":false}',
       '{"success":true,"code":200,"data":{"message":"hello"}}', '{"result":"allow","blocked":false}',
       '{"ok":true,"deny":0,"banned":0,"denied":[]}', '{"ok":true,"error":null,"active":1,"status":"active"}',
       '{"success":true,"error":false,"code":0}', '{"ok":true,"errcode":0,"errmsg":"ok","message":"welcome"}',
       '{"result":"ok","modifiers":{"max_message_size":65535,"retry_interval":20000,"mountpoint":""}}',
       '{"ok":true,"user_code":7,"user":{"status":"new","locked":false}}',
       '{"success":true,"data":"ok"}', '{"success":true,"data":null}', '{"ok":true,"login":"a","user_data":"b"}']
NO = ["deny", "ignore", "false", "result=deny", '{"result":"deny"}', '\ufeff {"result":"ignore"}\r\n', '{"ok":false}',
      '{"Ok":false,"Error":"x"}', '{"result":{"error":"not_allowed"}}', '{"result":"next"}', '{"denied":true}',
      '{"result":"allow","expire_at":1}', '{"ok":true,"result":"deny"}', '{"status":"ok","data":{"allow":false}}',
      '{"result":"ok","data":{"allow":false}}', '{"isAuthenticated":false}', '{"is_valid":false}', '{"Effect":"Deny"}',
      '{"authorised":false}', '{"permission":"deny"}', '{"success":true,"data":false}', '{"blocked":true}',
      '{"ok":true,"data":[{"allow":false}]}', '{"status":"ok","data":"denied"}', '{"result":"allow","deny":1}',
      '{"success":true,"data":{"banned":1}}', '{"ok":true,"status":"locked"}', '{"ok":true,"active":0}',
      '{"ok":true,"enabled":0}', '{"ok":true,"user":{"status":"suspended"}}', '{"ok":true,"isLocked":true}',
      "result=allow&active=0", '{"result":"deny","publish_acl":[]}', '{"result":"allow","expire_at":1700000000000}']
OTHER_DATA = ['{"user":{"name":"a","status":"new"}}', '{"id":7,"admin":false,"name":"no"}', '{"zugelassen":false}',
              '{"success":true,"data":{"active":true,"match":false}}', '{"success":true,"ip_blocked":true}',
              '{"success":true,"password_valid":false}',
              '{"success":true,"verified":false}', '{"status":"ok","authentication":"failed"}',
              '{"status":"ok","user":null}', '{"status":"success","data":{"status":"pending"}}',
              '{"success":true,"data":["deny"]}', '{"success":true,"data":[{"match":false}]}']
UNCLEAR = ["wrong password", "allow list is empty", "<html>Log in</html>", "0", "[]", '{"result":"deny"', '{"ok":1}',
           '{"result":"maybe"}', '{"result":null}', '{"error":"no such user"}', '{"code":401}',
           '{"is_superuser":false}', '{"result":"allow","acl":[{"permission":"deny","action":"all","topic":"#"}]}',
           '{"result":"allow","expire_at":"soon"}', '{"statusCode":401}', '{"errorMessage":"no such user"}',
           '{"errcode":40001,"errmsg":"x"}', '{"data":{"error":"wrong password"}}', '{"access_granted":false}',
           '{"success":true,"code":403}', '{"result":"deny","result":"allow"}', "result=deny&result=allow",
           '{"result":"allow","deny":"maybe"}', '{"ok":true,"denied":["#"]}', '{"ok":true,"error":true}',
           '{"Ok":true,"Error":"wrong password"}', '{"ok":true,"errors":["x"]}', '{"ok":true,"data":{"errno":13}}',
           '{"ok":true,"status":"pending"}', '{"ok":true,"code":40001}', '{"ok":true,"active":null}',
           '{"ok":true,"access":"read"}', '{"ok":true,"banned":"until May"}', '{"ok":true,"message":"denied"}',
           '{"ok":true,"access_granted":false}', '{"ok":true,"account_locked":true}',
           '{"success":true,"data":"wrong password"}', '{"ok":true,"Response":"no such user"}',
           '{"success":true,"data":0}']
LIMITED = ['{"result":"ok","modifiers":{"mountpoint":"x"}}', '{"result":"ok","modifiers":{"client_id":"x"}}',
           '{"result":"ok","publish_acl":[{"pattern":"a"}]}', '{"result":"ok","subscribe_acl":[]}',
           '{"result":"allow","ACL":[1]}', '{"ok":true,"data":{"acl":["a"]}}', '{"ok":true,"allowedTopics":["a"]}',
           '{"result":"allow","clientid_override":"x"}', '{"result":"allow","Expire_at":1}']


@test
def the_body_decides_and_one_that_is_not_understood_refuses(broker):
    for bodies, reason in (YES, 0), (NO, 0x86), (UNCLEAR + OTHER_DATA, 0x88):
        for i, body in [*enumerate(bodies)] * 2:    # the second time perhaps from the cache
            assert send_connect(broker, "200 " + body, "c%d" % i).expect(p.CONNACK).reason == reason, body
    assert broker.logged("does not say whether .* its body is neither .* see ignore_body"), broker.log()


@test
@config(allow_other_data=True)
def a_yes_with_a_restriction_that_the_broker_cannot_apply_refuses(broker):
    for body in LIMITED:
        assert send_connect(broker, "200 " + body).expect(p.CONNACK).reason == 0x88, body
    assert broker.logged("does not say whether .* its body restricts the client"), broker.log()


@test
def a_client_is_disconnected_at_the_time_that_the_service_names(broker):
    for seconds in 2, 8, 32:            # more if it has passed before the answer
        client = send_connect(broker, '200 {"result":"allow","expire_at":%d}' % (time.time() + seconds))
        if client.expect(p.CONNACK).reason == 0:
            break
    client.expect(p.DISCONNECT, timeout=seconds + 10, reason=0xA0)


@test
@config(allow_other_data=True)
def an_option_accepts_unknown_members_but_no_refusal(broker):
    for bodies, reason in (OTHER_DATA, 0), (NO[:5], 0x86), (UNCLEAR[:5], 0x88):
        for i, body in enumerate(bodies):
            assert send_connect(broker, "200 " + body, "c%d" % i).expect(p.CONNACK).reason == reason, body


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
def without_an_answer_in_time_the_client_is_refused(broker):
    send_connect(broker, "silent").expect_refused(0x88, 3)


@test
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


run(given=started)
