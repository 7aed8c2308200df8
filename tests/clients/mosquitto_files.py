# SPDX-License-Identifier: Apache-2.0
"""mosquitto_files.py - the broker mosquitto and the auth plugin decide the same with the same files

Both get the same password file and the same acl_file. Then clients connect, publish and subscribe in the same way,
and each broker's decisions are written down. Both accept every subscription, so what they deliver is compared.
"""
import contextlib
import itertools
import os
import random
import shutil
import subprocess

from lib import packet as p
from lib.daemon import Daemon
from lib.mosquitto import PROGRAM, Mosquitto
from lib.mqtt import Closed
from lib.tap import run, skip, test, within

PASSWD = shutil.which("mosquitto_passwd")
TOPICS = ["a", "a/b", "a/b/c", "a/secret", "c/c1", "c/c2/x", "u/ann", "u/bob/x", "100%", "$x/a", "with blank"]
CLIENTS = [("c1", None), ("c1", "ann"), ("c2", "ann"), ("c1", "bob"), ("c+1", "bob"), ("c2", "carol")]
OBSERVER = "user observer\ntopic #\ntopic $x/#\n"       # publishes what the others subscribe to

BY_HAND = """# clients without a user name
topic read a/#
pattern read c/%c/#
pattern deny c/%c/x

user ann
topic a/+
topic deny a/secret
topic write with blank
topic readwrite  100%
user bob
topic read  +/secret
topic $x/#
pattern write u/%u/#
pattern c/%c
"""


def generate(seed):
    """An acl_file that mosquitto accepts, with random lines."""
    choose = random.Random(seed).choice
    levels = ["a", "b", "+", "secret", "c", "u", "%c", "%u", "c1", "ann", "x", "100%"]
    lines = []
    for _ in range(30):
        word = choose(["topic", "topic", "topic", "pattern", "pattern", "user"])
        if word == "user":
            lines.append("user " + choose(["ann", "bob"]))
            continue
        topic = "/".join(choose(levels) for _ in range(choose([1, 2, 2, 3]))) + choose(["", "", "/#"])
        lines.append(" ".join(filter(None, [word, choose(["", "read", "write", "readwrite", "deny"]), topic])))
    return "\n".join(lines) + "\n"


def receive(client, kind):
    """The next packet of this type, and the topics of the messages before it."""
    topics = set()
    while (packet := client.receive()).type != kind:
        assert packet.type == p.PUBLISH, packet.type
        topics.add(packet.topic)
    return packet, topics


def leave(client):
    """Waits until the broker has closed the connection, because the next client may have the same client id."""
    client.send(p.disconnect(5))
    with contextlib.suppress(Closed):
        while True:
            client.receive()


def may_publish(client, topic):
    client.publish(topic, b"x", 1)
    return receive(client, p.PUBACK)[0].reason != 0x87


def find_readable(client, observer):
    """The topics of which the client gets messages."""
    client.subscribe("#", "$x/#", *TOPICS[::2])
    assert set(receive(client, p.SUBACK)[0].reasons) == {0}
    for topic in TOPICS:
        assert may_publish(observer, topic), topic
    client.send(p.PINGREQ_BYTES)
    return receive(client, p.PINGRESP)[1]


def decide(connect):
    """What each client may do."""
    decisions = {}
    for client_id, username in CLIENTS:
        client = connect(client_id, username)
        may_read = find_readable(client, connect("observer", "observer"))
        for topic in TOPICS:
            decisions[client_id, username, topic] = (topic in may_read, may_publish(client, topic))
        leave(client)
    return decisions


def credentials(username):
    return {"username": username, "password": "pw of " + username} if username else {}


class Files:
    """A password file and an acl_file, and both brokers with them."""

    def __init__(self, _):
        if not PROGRAM or not PASSWD:
            skip("mosquitto is not installed")
        self.daemon = Daemon({"workers": 1})    # so messages come before the answer to a later ping
        self.passwd, self.acl = (os.path.join(self.daemon.dir, name) for name in ("passwd", "acl"))

    def __enter__(self):
        for number, name in enumerate(("observer", "ann", "bob", "carol")):
            options = ["-c"] if number == 0 else ["-H", "sha512"] if number == 1 else []
            subprocess.run([PASSWD, *options, "-b", self.passwd, name, "pw of " + name], check=True)
        os.chmod(self.passwd, 0o600)
        return self

    def __exit__(self, *_):
        self.daemon.close()

    def compare(self, text):
        with open(self.acl, "w", encoding="utf-8") as file:
            file.write(text + OBSERVER)
        self.daemon.settings["plugins"] = [{"name": "auth", "users": self.passwd, "acl": self.acl,
                                            "allow_anonymous": True}]
        with Mosquitto("allow_anonymous true", "password_file " + self.passwd, "acl_file " + self.acl) as theirs:
            expected = decide(lambda id, name: theirs.client(id, 5, **credentials(name)))
        self.daemon.start()
        try:
            found = decide(lambda id, name: self.daemon.client(id, 5, **credentials(name)))
        finally:
            self.daemon.stop()
        differences = ["%s: mosquitto %s, vibemqd %s" % (key, expected[key], found[key])
                       for key in expected if expected[key] != found[key]]
        assert not differences, "(may read, may publish)\n%s\n%s" % ("\n".join(differences), text)
        return found


@test
@within(60)
def mosquitto_and_the_plugin_decide_the_same(files):
    assert len(set(files.compare(BY_HAND).values())) == 4


@test
@within(120)
def they_decide_the_same_with_random_files(files):
    decisions = [decision for seed in range(8) for decision in files.compare(generate(seed)).values()]
    assert len(set(decisions)) == 4


@test
def they_accept_the_same_passwords(files):
    def accepts(open_conversation, name, password):
        conversation = open_conversation()
        conversation.connect("", username=name, password=password)
        try:
            return conversation.receive().reason == 0
        except Closed:
            return False
        finally:
            conversation.drop()

    users, passwords = ("ann", "bob", "nobody"), ("pw of ann", "pw of bob", "pw of nobody", "")
    pairs = list(itertools.product(users, passwords))
    with Mosquitto("password_file " + files.passwd) as theirs:
        expected = [accepts(theirs.open, *pair) for pair in pairs]
    files.daemon.settings["plugins"] = [{"name": "auth", "users": files.passwd}]
    files.daemon.start()
    assert [accepts(files.daemon.open, *pair) for pair in pairs] == expected
    assert sum(expected) == 2
    files.daemon.stop()


run(given=Files)
