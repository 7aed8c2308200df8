#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""why_predictions.py - may and why are certain only where they are right, and name what they cannot check"""
import base64
import collections
import contextlib
import fcntl
import hmac
import json
import os
import pty
import random
import re
import struct
import subprocess
import termios
import time

from lib import packet as p
from lib.accounts import change
from lib.checked import SEED
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.tap import diagnose, run, test, within
from lib.tiny import said, section
from lib.users import LASTING, PASSWORD, HASH, Guarded, login, resume, roles, write
from lib.wait import wait_until
from lib.mqtt import Closed

KEY = "k" * 32
ADDRESSES = "127.0.0.1:0", "127.0.0.2:0", "127.0.0.3:0"


def guarded(settings=None, **options):
    return with_control(Guarded(roles(admin=["#"], ann=["a/#"], bob=["b/#"]), settings, **options))


def with_plugin(plugin):
    return with_control(Daemon({"plugins": [plugin]}))


def make_token(**claims):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    text = encode(b'{"alg":"HS256"}') + b"." + encode(json.dumps({"exp": time.time() + 6000, **claims}).encode())
    return (text + b"." + encode(hmac.digest(KEY.encode(), text, "sha256"))).decode()


def may(broker, action, topic, **who):
    lines = ask(broker, "may-" + action, **{"topic" if action == "publish" else "filter": topic}, **who)
    line, = [line for line in lines if line["type"] != "group"]
    return line


def why(broker, topic, source=None, to="watcher", **more):
    lines = ask(broker, "why", topic=topic, to=to, **more, **({"from": source} if source else {}))
    return lines[-1]["result"], "\n".join(line["detail"] for line in lines)


def expect(answer, result, text):
    assert answer[0] == result and text in answer[1], answer


def watch(broker, at=0):
    watcher = login(broker, "admin", "watcher", at=at)
    watcher.subscribed("#")
    return watcher


def on_terminal(broker, *words):
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 50, 120, 0, 0))
    output = b""
    with start_vibemqctl(broker, *words, stdout=theirs, stderr=theirs), open(ours, "rb", 0) as terminal:
        os.close(theirs)
        with contextlib.suppress(OSError):      # a terminal ends with EIO
            while part := terminal.read(4096):
                output += part
    return output.decode()


@test
def a_terminal_and_a_pipe_show_unknown_for_what_only_the_service_knows():
    with Deciding() as service, with_plugin({"name": "auth", "sources": [service.source()]}) as broker:
        words = "may", "publish", "no", "--client", "c", "--user", "ann"
        shown = on_terminal(broker, *words)
        assert shown.splitlines()[1].split()[3] == "unknown", shown
        assert "not checked: the decision of the HTTP service" in shown, shown
        with start_vibemqctl(broker, *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            output, warnings = process.communicate()
        assert [row.split() for row in output.splitlines()] == [
            "client user topic allowed service decides service".split(),
            "c ann no unknown yes the HTTP service".split()], output
        assert "was not asked about its login" in warnings, warnings
        assert process.returncode == 0 and not service.questions, warnings


@test
def a_client_that_cannot_connect_is_named_and_stays_allowed():
    with guarded() as broker:
        watch(broker)
        resume(broker, "ann", 0, "gate").disconnect()
        broker.change_acl(roles(admin=["#"], ann=["a/#"], anne=["a/#"]))
        words = "may", "publish", "a/x", "--client", "p", "--user"
        assert "warning" not in on_terminal(broker, *words, "ann")
        assert "cannot connect: no such user" in on_terminal(broker, *words, "anne")
        assert may(broker, "subscribe", "a/x", client="p", user="anne")["allowed"]
        expect(why(broker, "a/x", "p", user="anne"), "bad", "no such user")
        expect(why(broker, "a/x", "gate", user="bob"), "maybe", "session has another one")
        for ban, result, text in (({"client": "gate"}, "bad", "identifier is banned"),
                                  ({"user": "ann"}, "bad", "user is banned"),
                                  ({"address": "192.0.2.0/24"}, "good", "may publish")):
            change(broker, "ban", **ban)
            expect(why(broker, "a/x", "gate"), result, text)
            change(broker, "unban", **ban)
            wait_until(lambda: why(broker, "a/x", "gate")[0] == "good", 10)


@test
def a_ban_of_addresses_is_checked_against_the_last_one_or_else_named():
    with guarded() as broker:
        watch(broker)
        resume(broker, "ann", 0, "gate").disconnect()
        change(broker, "ban", address="192.0.2.0/24")
        said = on_terminal(broker, "may", "publish", "a/x", "--client", "p", "--user", "ann")
        assert "yes" in said and "unknown" not in said and "addresses are banned" in said, said
        expect(why(broker, "a/x", "p", user="ann"), "maybe", "addresses are banned")
        change(broker, "ban", address="127.0.0.0/8")
        assert "address is banned" in may(broker, "publish", "a/x", client="gate")["login_refused"]


@test
def a_limit_on_connections_is_named_while_it_is_reached():
    for settings in ({"limits": {"max_connections": 1}},
                     {"listeners": [{"address": ADDRESSES[0], "max_connections": 1}]}):
        with guarded(settings) as broker:
            assert "unchecked" not in may(broker, "publish", "a/x", client="p", user="ann")
            watch(broker)
            expect(why(broker, "a/x", "p", user="ann"), "maybe", "max_connections")


@test
def a_queue_is_not_good_if_its_client_cannot_connect():
    with guarded() as broker:
        ann = resume(broker, "ann", 0)
        ann.subscribed("a/#", qos=1)
        ann.disconnect()
        expect(why(broker, "a/x", to="ann", qos=1), "good", "queued")
        change(broker, "ban", user="ann")
        expect(why(broker, "a/x", to="ann", qos=1), "maybe", "its user is banned")


@test
def a_certificate_can_give_a_user_that_no_file_has():
    proxy = {"address": ADDRESSES[1], "proxy_protocol": True, "proxy_identity": True, "from": ["127.0.0.1/32"]}
    with guarded({"listeners": [{"address": ADDRESSES[0]}, proxy]}) as broker:
        watch(broker)
        broker.change_acl(roles(admin=["#"], ann=["a/#"], meter=["a/#"]))
        expect(why(broker, "a/x", "p", user="meter"), "maybe", "needs a certificate")
        expect(why(broker, "a/x", "p", user="ann"), "good", "sent at once")


@test
def without_a_session_the_answer_depends_on_listeners_that_differ():
    for option, text in ({"mount_point": "a/"}, "mount point"), ({"max_qos": 0}, "which listener"):
        with guarded({"listeners": [{"address": ADDRESSES[0]}, {"address": ADDRESSES[1], **option}]}) as broker:
            login(broker, "ann").subscribed("a/#")
            line = may(broker, "publish", "a/x", client="p", user="ann")
            assert line["allowed"] and text in line["unchecked"], line
            expect(why(broker, "a/x", "p", to="ann", user="ann", qos=1), "maybe", text)
            for who in {}, {"user": "admin"}:
                assert why(broker, "x", "p", to="ann", **who)[0] == ("maybe" if "mount_point" in option else "bad")


@test
def a_connection_keeps_the_limits_of_its_connack():
    with guarded() as broker:
        watch(broker)
        login(broker, "ann", "early")
        broker.reload(limits={"max_qos": 1, "wildcard_available": False, "retained_available": False,
                              "max_topic_levels": 3})
        login(broker, "ann", "late")
        assert [may(broker, "subscribe", "a/#", client=one)["allowed"] for one in ("early", "late")] == [True, False]
        expect(why(broker, "a/x", "early", qos=2), "good", "sent at once")
        expect(why(broker, "a/x", "late", qos=2), "bad", "max_qos is 1")
        expect(why(broker, "a/x", "late"), "maybe", "max_qos is 1")
        assert "QoS 2: max_qos is 1" in on_terminal(broker, "may", "publish", "a/x", "--client", "late")
        expect(why(broker, "a/b/c/d", "early"), "bad", "max_topic_levels")
        expect(why(broker, "a/b/c/d"), "maybe", "max_topic_levels")
        broker.reload(limits={"retained_available": False})
        expect(why(broker, "a/x", "p", user="ann"), "good", "must not be retained")


@test
def a_topic_may_exceed_the_maximum_packet_size_of_the_receiver():
    with guarded() as broker:
        small = login(broker, "admin", "watcher", properties={"maximum_packet_size": 100})
        small.subscribed("#")
        for size, result in (95, "good"), (96, "bad"):
            assert why(broker, "x" * size)[0] == result
            login(broker, "admin", "").published("x" * size)
        small.expect_publish("x" * 95)
        small.expect_quiet()


@test
def plugins_are_named_but_not_run_and_nothing_is_counted():
    with guarded() as broker:
        watch(broker)
        login(broker, "ann")

        def count():
            return [line for line in ask(broker, "counters") if re.search("denied|refused", line["counter"])]
        before, log = count(), broker.log()
        for topic in "b/x", "$SYS/x", "$export/x", "a/\x01", "$delayed/x":
            for who in {"client": "ann"}, {"client": "p", "user": "ann"}, {"client": "p", "user": "nobody"}:
                assert not may(broker, "publish", topic, **who)["allowed"]
                assert not may(broker, "subscribe", topic, **who)["allowed"]
        assert (count(), broker.log()) == (before, log)
    # The plugin of on_subscribe has on_publish, too.
    for hook, actions in (("on_publish", ["publish"]), ("on_rewrite", ["publish"]), ("on_connect", []),
                          ("on_subscribe", ["publish", "subscribe"]), ("on_authorize", [])):
        with with_plugin(section(hook, "extra")) as broker:
            def count_calls():
                return len([call for call in said(broker, hook) if "$SYS" not in call[2]])
            broker.client("watcher").subscribed("#")
            n = count_calls()
            assert actions == [action for action in ("publish", "subscribe")
                               if "plugin extra" in may(broker, action, "t", client="watcher").get("unchecked", "")]
            assert why(broker, "t")[0] == ("maybe" if actions else "good")
            expect(why(broker, "t", "gone", user=""), "maybe", "plugin extra")
            assert count_calls() == n or hook == "on_authorize"
            assert "yes" in vibemqctl(broker, "may", "publish", "t", "--client", "watcher")


# -- random brokers

USERS = "ann", "ann", "ann", "bob", "bob", "eve", None
FILTERS = "a/#", "b/#", "t/#", "t/a/#", "+/x", "#", "#", "%u/#"
TOPICS = "a/x", "a/x", "b/x", "t/a/x", "ann/x", "a/no", "a/x/y/z", "a/extra=deny", "$SYS/x", "$export/x", "a/\x01"
SUBSCRIPTIONS = TOPICS + ("a/#", "a/+", "#", "$share/g/a/x", "$share/g/a/#", "$queue/a/x")


class Site:
    """A broker with two random listeners. Only the watcher, which gets every message, can use the third one."""

    def __init__(self, chance, service):
        self.chance, self.broker, self.tokens = chance, with_control(Daemon()), {}
        listeners = [{"address": address, **self.pick(0.2, max_qos=chance.randrange(2), allow_anonymous=False,
                                                      mount_point=chance.choice(["t/", "%u/"]))}
                     for address in ADDRESSES[:2]]
        auth = {"name": "auth", "acl": self.write_acl("acl"),
                "sources": [{"users": self.write_users("users", "ann", "bob")}],
                "allow_anonymous": chance.random() < 0.5, "listeners": [
                    {"address": ADDRESSES[1],
                     **self.pick(0.5, acl=self.write_acl("own_acl"), users=self.write_users("own", "bob"))},
                    {"address": ADDRESSES[2], "users": self.write_users("admins", "admin"), "allow_anonymous": False,
                     "acl": write(self.broker, "all", roles(admin=["#"]))}]}
        self.add_source(auth["sources"], service)
        hook = chance.choice(["on_authorize", "on_publish", "on_subscribe"] + [None] * 9)
        plugins = [section(hook, "extra")] if hook else []
        self.broker.settings.update(listeners=listeners + [{"address": ADDRESSES[2]}], plugins=plugins + [auth])

    def pick(self, share, **options):
        return {key: value for key, value in options.items() if self.chance.random() < share}

    def write_users(self, file, *names):
        return write(self.broker, file, "".join("%s:%s\n" % (name, HASH) for name in names))

    def write_acl(self, file):
        some = [{"name": name, "publish": self.chance.sample(FILTERS, 3), "subscribe": self.chance.sample(FILTERS, 3),
                 **self.pick(0.3, deny=["b/x"])} for name in ("known", "guest")]
        return write(self.broker, file, json.dumps({"roles": some, "authenticated": ["known"], "anonymous": ["guest"]}))

    def add_source(self, sources, service):
        """Each of these knows eve."""
        kind = self.chance.choice(["jwt", "service", "rules", None, None])
        rules = [{"permission": "allow", "action": "all", "topic": "a/#", "qos": [self.chance.randrange(3)]},
                 {"permission": "deny", "action": "all", "topic": "#"}]
        service.logins = {"eve": {"acl": rules}} if kind == "rules" else {}
        if kind == "jwt":
            sources.append({"jwt": {"secret": write(self.broker, "key", KEY), "acl_claim": "acl"}})
            self.tokens["eve"] = make_token(sub="eve", acl={"publish": ["b/#"], "subscribe": ["b/#"]})
        elif kind is not None:
            sources.append(service.source())

    def begin(self):
        found = re.findall(r"listening on ([\d.]+):(\d+)", self.broker.log())
        self.broker.addresses = [(host, int(port)) for host, port in found]
        self.watcher = watch(self.broker, at=2)
        self.broker.reload(limits={"flapping_count": 0, **self.pick(
            0.2, max_qos=1, max_topic_levels=3, wildcard_available=False, shared_available=False,
            retained_available=False, max_subscriptions=1, queue_prefix_shared=True, allow_control_characters=True)})
        if self.chance.random() < 0.2:
            change(self.broker, "ban", user="bob")

    def connect(self, client_id, user, at, is_lasting):
        """Returns None if the login is refused."""
        client = self.broker.open(5, at)
        client.connect(client_id, clean=not is_lasting, properties=LASTING if is_lasting else None,
                       **({"username": user, "password": self.tokens.get(user, PASSWORD)} if user else {}))
        return client if client.expect(p.CONNACK).reason == 0 else None

    def succeeds(self, client, action, topic, qos):
        """Whether the broker grants the subscription, or the watcher gets the message."""
        if action == "subscribe":
            client.subscribe(topic, qos=qos)
            answer = client.next_but_no_message()
            return answer.type == p.SUBACK and answer.reasons[0] < 0x80
        payload = b"extra=deny" if "deny" in topic else b""
        client.send(p.publish(5, topic, payload, qos, 1 if qos else None) + p.PINGREQ_BYTES)
        with contextlib.suppress(Closed):
            while client.next_but_no_message().type not in (p.PINGRESP, p.DISCONNECT):
                pass
        self.broker.await_idle()
        self.watcher.send(p.PINGREQ_BYTES)
        if self.watcher.receive().type == p.PINGRESP:
            return False
        self.watcher.expect(p.PINGRESP)
        return True


def judge(line, qos):
    """What a line of may says about this QoS: True, False, or None if it is not certain."""
    if "login_refused" in line:
        return False
    if "unchecked" in line or str(qos) in line.get("unasked_qos", "") or line.get("service_decides"):
        return None
    return line["allowed"] and str(qos) not in line.get("refused_qos", "")


def compare(site, client_id):
    """Asks about a random packet of a random client, and then sends it. Returns what may has said."""
    chance, broker = site.chance, site.broker
    user, at, qos = chance.choice(USERS), chance.randrange(2), chance.randrange(3)
    action, state = chance.choice(["publish", "subscribe"]), chance.choice(["connected", "offline", "unknown"])
    topic = chance.choice(TOPICS if action == "publish" else SUBSCRIPTIONS)
    client = site.connect(client_id, user, at, True) if state != "unknown" else None
    who = {} if client else {"user": user or ""}
    if client and chance.random() < 0.5:
        site.succeeds(client, "subscribe", "a/first", 0)
    if client and state == "offline":
        client.disconnect()
    if (not client or state == "offline") and chance.random() < 0.1:
        change(broker, "ban", client=client_id)
    line = may(broker, action, topic, client=client_id, **who)
    result = why(broker, topic, client_id, qos=qos, **who) if action == "publish" else ("maybe", "")

    outcomes = set()
    for place in [at] if client else [0, 1]:
        real = client if client and state == "connected" else site.connect(client_id, user, place, bool(client))
        if real is not None:
            outcomes.add(site.succeeds(real, action, topic, qos))
            real.drop()
    facts = (action, topic, qos, state, user, at, outcomes, line, result, broker.settings)
    assert judge(line, qos) is None or (outcomes or {False}) == {judge(line, qos)}, facts
    assert result[0] == "maybe" or (outcomes or {False}) == {result[0] == "good"}, facts
    return judge(line, qos)


@test
@within(300)
def a_certain_prediction_is_what_happens_with_random_rights_limits_and_clients():
    diagnose("VMQ_SEED=%d" % SEED)
    answers = collections.Counter()
    with Deciding() as service:
        for n in range(16):
            site = Site(random.Random("%d %d" % (SEED, n)), service)
            with site.broker:
                site.begin()
                answers.update(compare(site, "c%d" % i) for i in range(30))
    diagnose("yes: %d, no: %d, not certain: %d" % (answers[True], answers[False], answers[None]))
    assert answers[True] > 0 and answers[False] > 0 and answers[None] < 0.6 * sum(answers.values()), answers


run()
