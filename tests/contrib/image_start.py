# SPDX-License-Identifier: Apache-2.0
"""image_start.py - the entry point of the ordinary image admits everybody only on request, and keeps data

The script runs with its paths moved below a folder. The image's listener is moved to loopback, where the PROXY protocol
makes it one that other machines can reach.
"""
import os
import pathlib
import re
import shlex
import subprocess

from lib import packet as p
from lib.accounts import BAD_PASSWORD, LET_IN, NOT_AUTHORIZED, add, users
from lib.daemon import Daemon
from lib.tap import run, test
from lib.users import PASSWORD

DOCKER = pathlib.Path(os.environ["VMQ_TOP_SRCDIR"], "contrib/docker")
CONFIG = "etc/vibemq/vibemqd.yaml"
OWN_CONFIG = "listeners: [{address: '127.0.0.1:0', proxy_protocol: true, allow_anonymous: true}]\n"
CLUSTER = "{name: cluster, gossip_addr: '127.0.0.1:0', peer_addr: '127.0.0.1:0'}"


class Image(Daemon):
    def __init__(self):
        super().__init__()
        self.control = self.dir + "/run/vibemq/control.sock"
        self.write("run/vibemq/status", "")
        self.write(self.log_path, "")
        self.write(CONFIG, (DOCKER / "vibemqd.yaml").read_text()
                   .replace("0.0.0.0:1883", "127.0.0.1:0\n    proxy_protocol: true")
                   .replace("name: http", "name: http\n    address: 127.0.0.1:0"))
        self.write("start", re.sub(r"(?<=[= ])(?=/(mosquitto|proc|run)\b)", self.dir, (DOCKER / "start").read_text()))
        # Otherwise root would check the configuration as the user vibemq, if this machine has it.
        self.write("vibemqd", '#!/bin/sh\n[ "$1 $(id -u)" != "--check-config 0" ] || set -- "$@" --user root\n'
                              'exec %s "$@"\n' % Daemon.binary).chmod(0o755)

    def __enter__(self):
        return self

    def write(self, path, text):
        file = pathlib.Path(self.dir, path)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def write_settings(self):
        return os.path.join(self.dir, CONFIG)

    def set_variables(self, **variables):
        variables.update(PATH=self.dir + ":/usr/bin:/bin", STATE_DIRECTORY=self.dir + "/data",
                         RUNTIME_DIRECTORY=os.path.dirname(self.control), VMQ_PLUGIN_DIR=self.plugin_dir)
        words = ["env", *map("=".join, variables.items()), "bash", self.dir + "/start"]
        self.binary = self.write("run-container", '#!/bin/sh\nexec %s "$@"\n' % shlex.join(words))
        self.binary.chmod(0o755)

    def restart(self, **variables):
        self.stop()
        self.set_variables(**variables)
        return self.start()

    def refusal(self, *words, status=78, **variables):
        self.set_variables(**variables)
        done = subprocess.run([self.binary, *(words or ("-c", self.write_settings()))], capture_output=True, text=True,
                              timeout=60, check=False)
        assert done.returncode == status, done
        return done.stderr

    def answer(self, **login):
        client = self.open(5)
        client.socket.sendall(b"PROXY TCP4 192.0.2.7 192.0.2.1 49152 1883\r\n")
        client.connect("", **login)
        return client.expect(p.CONNACK).reason


@test
def without_the_variable_or_auth_it_names_the_safe_choice_first(image):
    for variables in {}, {"VIBEMQ_ALLOW_ANONYMOUS": ""}:
        assert re.findall(r"VIBEMQ_ALLOW_ANONYMOUS=(\w+)", image.refusal(**variables)) == ["false", "true"]
        image.write("etc/vibemq/conf.d/a.yaml", "plugins:\n#  - name: auth\n  - name: sparkplug\n")


@test
def another_mistake_is_reported_by_the_broker(image):
    image.write("etc/vibemq/conf.d/a.yaml", "plugins: [{name: auth, user: a}]\n")
    said = image.refusal()
    assert "a.yaml:1" in said and "VIBEMQ_ALLOW_ANONYMOUS" not in said, said


@test
def true_admits_everybody_unless_auth_refuses(image):
    for value in "true", "True", "yes", "1":
        assert image.restart(VIBEMQ_ALLOW_ANONYMOUS=value).answer() == LET_IN
        assert "warn" not in image.log(), image.log()
    image.write("etc/vibemq/conf.d/a.yaml", "plugins: [{name: auth}]\n")
    assert image.restart(VIBEMQ_ALLOW_ANONYMOUS="true").answer() == NOT_AUTHORIZED


@test
def false_asks_for_passwords_also_with_a_mounted_configuration(image):
    for user, value in ("anna", "false"), ("ben", "0"):
        add(image.restart(VIBEMQ_ALLOW_ANONYMOUS=value), user)
        assert image.answer() == NOT_AUTHORIZED and image.answer(username=user, password="invented") == BAD_PASSWORD
        assert image.answer(username=user, password=PASSWORD) == LET_IN
        image.write(CONFIG, OWN_CONFIG)


@test
def any_other_value_is_an_error(image):
    for value in "2", "ture", " true":
        assert "must be false" in image.refusal(VIBEMQ_ALLOW_ANONYMOUS=value)


@test
def a_mounted_configuration_decides_without_the_variable(image):
    for is_open, reason in ("false", NOT_AUTHORIZED), ("true", LET_IN):
        image.write("etc/vibemq/conf.d/a.yaml", "plugins: [{name: auth, allow_anonymous: %s}]\n" % is_open)
        assert image.restart().answer() == reason and not image.logged("warn +settings"), image.log()
    image.write("etc/vibemq/conf.d/a.yaml", "")
    image.write(CONFIG, OWN_CONFIG)
    assert image.restart().answer() == LET_IN and "has no effect" not in image.log()
    assert "has no effect" in image.restart(VIBEMQ_ALLOW_ANONYMOUS="true").log()


@test
def a_single_broker_with_a_mounted_configuration_keeps_its_data(image):
    for user, plugins in (("anna", "plugins:\n#  - name: cluster\n"),
                          ("ben", "plugins: [{name: persist, path: %s/other}]\n" % image.dir)):
        image.write(CONFIG, OWN_CONFIG + plugins)
        add(image.restart(VIBEMQ_ALLOW_ANONYMOUS="false"), user)
        assert users(image.restart(VIBEMQ_ALLOW_ANONYMOUS="false")) == [user]


@test
def the_word_cluster_does_not_take_the_journal_away(image):
    add(image.restart(VIBEMQ_ALLOW_ANONYMOUS="false"), "anna")
    bridge = ("{name: bridge, remotes: [{name: cluster, client_id: a, address: 'mqtt://127.0.0.1:1', "
              "topics: [{out: a}]}]}")
    for plugin in bridge, "{name: bridge}, {name: cluster, enabled: false}", "{name: bridge}, " + CLUSTER:
        image.write(CONFIG, OWN_CONFIG + "plugins: [%s]\n" % plugin)
        assert users(image.restart(VIBEMQ_ALLOW_ANONYMOUS="false")) == ["anna"], plugin


@test
def only_a_tmpfs_of_its_own_keeps_the_broker_in_memory(image):
    image.write(CONFIG, OWN_CONFIG + "plugins: [%s]\n" % CLUSTER)
    for root, folder, kind, has_journal in (("/", "/var/lib/vibemq", "tmpfs", False), ("/", "/run", "tmpfs", True),
                                            ("/data", "/var/lib/vibemq", "tmpfs", True),
                                            ("/", "/var/lib/vibemq", "ext4", True)):
        image.write("proc/self/mountinfo", "71 60 0:55 %s %s rw,nosuid shared:1 - %s none rw\n" % (root, folder, kind))
        assert ("plugin: persist" in image.restart().log()) == has_journal, image.log()


@test
def a_mosquitto_conf_and_the_command_of_mosquitto_are_answered_with_the_other_image(image):
    assert "vibemq:mosquitto" not in image.refusal()
    image.write("mosquitto/config/mosquitto.conf", "listener 1883\nallow_anonymous true\n")
    assert "vibemq:mosquitto" in image.refusal()
    for words in ("mosquitto", "-c", "/a.conf"), ("/usr/sbin/mosquitto",):
        assert "no command mosquitto" in image.refusal(*words, status=64)


run(given=lambda _: Image())
