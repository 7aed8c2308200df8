# SPDX-License-Identifier: Apache-2.0
"""upgrade.py - an operator upgrades the packages of the last release under traffic, makes mistakes, and goes back

`./dev hosts COMMIT` runs this. The setups are those of that release's guides. Each message must reach a persistent
subscriber, one behind a bridge, and one of a rule's output.
"""
import contextlib
import functools
import random
import re
import signal
import ssl
import subprocess

from hosts.host import ADDRESSES, OWN_ADDRESS, TOP, call, isolate
from hosts.packages import await_sound, host_with_packages, main_process
from lib import packet as p
from lib.checked import Publisher, Subscriber, await_messages, finish
from lib.mqtt import Conversation
from lib.tap import diagnose, run, test, within
from lib.wait import wait_until

ETC, NEW = "/etc/vibemq/", "build/deb"
CENTRAL = (OWN_ADDRESS, 1884)
APT = ("apt install --yes --allow-downgrades -o Dpkg::Options::=--force-confold "
       "./%s/vibemq{d,-auth,-bridge,-cluster,-export,-receipts}_*.deb")
KEYS = """cd /etc/vibemq
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -keyout key.pem -out cert.pem \
    -subj /CN=localhost -addext subjectAltName=DNS:localhost
(umask 027; openssl rand -base64 32 >cluster.secret)
chgrp vibemq key.pem cluster.secret && chmod 640 key.pem
echo secret | vibemq-passwd -c passwd ann"""
FILES = {
    "tls": "listeners: [{address: 0.0.0.0:8883, tls: {cert: /etc/vibemq/cert.pem, key: /etc/vibemq/key.pem}}]",
    "passwords": "plugins: [{name: auth}]",
    "bridge": """plugins:
  - name: bridge
    remotes:
      - {name: central, address: "mqtt://%s:%d", client_id: site1, topics: [{out: "t/#", prefix: site1/}]}
""" % CENTRAL,
    "alarms": """plugins:
  - name: export
    to:
      - name: alarms
        topics: ["t/#"]
        republish: "alarms/#"
        select: SELECT 'alarms/' || topic AS out_topic, payload AS out_payload FROM message""",
    "receipts": 'plugins: [{name: receipts, topics: ["t/#"]}]',
}
NODES = ("plugins: [{name: cluster, seeds: [node1:7946, node2:7946, node3:7946], "
         "secret_file: /etc/vibemq/cluster.secret}]")
# No upgrade step of NEWS changes a configuration. An edit that was never reloaded stands in for a forgotten one.
REFUSED_TLS = FILES["tls"].replace("tls:", 'mount_point: "", tls:')


# ---- the setup ----

def configure(hosts, **files):
    for host in hosts:
        for name, text in files.items():
            host.write(f"{ETC}conf.d/{name}.yaml", text + "\n")


def set_up(stack, n, **files):
    """Returns the hosts, which run the old packages with FILES and these files."""
    hosts = [host_with_packages(stack, name) for name in list(ADDRESSES)[:n]]
    for host in hosts:
        host.boot()
        host.run(APT % "old")
    hosts[0].run(KEYS)
    for host in hosts[1:]:
        call("cp", "-p", "cert.pem", "key.pem", "cluster.secret", "passwd", f"{host.root}{ETC}",
             cwd=f"{hosts[0].root}{ETC}")
    configure(hosts, **{**FILES, **files})
    hosts[0].write("/root/central.conf",
                   "listener %d %s\nallow_anonymous true\nmax_queued_messages 0\n" % CENTRAL[::-1])
    central = stack.enter_context(subprocess.Popen(["mosquitto", "-c", hosts[0].root / "root/central.conf"],
                                                   stderr=subprocess.DEVNULL))
    stack.callback(central.kill)
    for host in hosts:
        host.run(f"""echo 'limits: {{hide_outages: true}}' >>{ETC}vibemqd.yaml
                     systemctl restart --no-block vibemqd""")
    for host in hosts:
        host.await_success("systemctl is-active vibemqd")
    wait_until(lambda: any("connected" in host.attempt("vibemqctl bridges").stdout.split() for host in hosts), 120)
    return hosts


def add_user(host):
    host.run("vibemqctl role set all --publish '#' --subscribe '#'; echo secret | vibemqctl user add ann --roles all")


# ---- the traffic ----

class Device:
    """Logs in over TLS, at any of the hosts that are its `broker`."""

    def open(self):
        host = random.choice(self.broker)
        connection = Conversation((ADDRESSES[host.name], 8883))
        context = ssl.create_default_context(cafile=f"{host.root}{ETC}cert.pem")
        connection.socket = context.wrap_socket(connection.socket, server_hostname="localhost")
        connection.connect = functools.partial(connection.connect, username="ann", password="secret")
        return connection


class Sensor(Device, Publisher):
    pause = 0.05


class Reader(Device, Subscriber):
    """Notes a message under the topic that it had before a bridge or rule added a prefix."""

    def take(self, packet):
        if packet.type == p.PUBLISH:
            packet.topic = packet.topic[packet.topic.index("t/"):]
        super().take(packet)


class CentralReader(Reader):
    def open(self):
        return Conversation(CENTRAL)


@contextlib.contextmanager
def traffic(hosts):
    """Yields a function that waits until each client has made progress. Nothing may be missing in the end."""
    def await_progress():
        for sensor in sensors:
            await_messages([sensor], 20)
            topic, number = "t/" + sensor.name, sensor.n_done
            wait_until(lambda: all(number in one.received[topic] or one.failure for one in readers), 120,
                       lambda: f"{topic} {number}: {[(one.name, one.received[topic][-1:]) for one in readers]}")

    sensors = [Sensor(hosts, f"sensor{i}", 1) for i in range(len(hosts))]
    readers = [Reader(hosts, "office", 1), Reader(hosts, "siren", 1, "alarms/#"),
               CentralReader(None, "central", 1, "site1/#")]
    try:
        for group in readers, sensors:
            for one in group:
                one.start()
            wait_until(lambda: all(one.is_subscribed for one in readers), 60, "the subscriptions")
        await_progress()
        yield await_progress
        await_progress()
        finish(sensors, readers)
        diagnose("%d messages" % sum(one.next for one in sensors))
    finally:
        for one in sensors + readers:
            one.is_done = True


# ---- what the operator does ----

def check_in_advance(host):
    recipe = re.search(r"(?ms)^## Rolling upgrade$(.*?)^## ", (TOP / "docs/running-a-cluster.md").read_text())[1]
    return host.attempt("\n".join([f"cd {NEW}", *re.findall(r"(?m)^ +# (.*)", recipe)]))


def drain(host):
    host.run("vibemqctl drain")
    host.await_success(f"""vibemqctl --json status | grep '"node":"{host.name}"' | grep '"clients":0'""")


def assert_runs(host, folder):
    version = host.run(f"dpkg-deb -f {folder}/vibemqd_*.deb Version").partition("-")[0]
    host.run(f"""cmp /usr/sbin/vibemqd /proc/{main_process(host)}/exe; vibemqd --version | grep -F {version}
                 [ -z "$(dpkg --audit)" ]""")


def roll(hosts, folder, await_progress):
    """The steps of "Rolling upgrade". At a node where the upgrade has stopped, apt goes on with it."""
    for host in hosts:
        if len(hosts) > 1:
            drain(host)
        said = host.run(APT % folder)
        assert "Warning" not in said, said
        assert_runs(host, folder)
        if len(hosts) > 1:
            await_sound(hosts)
        await_progress()


def upgrade_stops(host, await_progress, *remedies):
    """The check in advance and the package name all remedies, and the old broker goes on serving."""
    process = main_process(host)
    for done in check_in_advance(host), host.attempt(APT % NEW):
        assert done.returncode != 0 and all(remedy in done.stdout for remedy in remedies), done.stdout
    assert 'keeps running. Fix the configuration, and run "dpkg --configure -a"' in done.stdout, done.stdout
    assert host.attempt("systemctl reload vibemqd").returncode != 0
    host.run("for command in status clients bridges exports; do vibemqctl $command; done")
    await_progress()
    assert main_process(host) == process


def upgrade_and_go_back(hosts):
    add_user(hosts[0])
    with traffic(hosts) as await_progress:
        for host in hosts:
            assert "the configuration is valid" in check_in_advance(host).stdout
        roll(hosts, NEW, await_progress)
        roll(hosts, "old", await_progress)


# ---- tests ----

@test
@within(600)
def one_node_is_upgraded_and_goes_back_as_news_says(stack):
    upgrade_and_go_back(set_up(stack, 1))


@test
@within(900)
def three_nodes_are_upgraded_and_go_back_as_news_says(stack):
    hosts = set_up(stack, 3, nodes=NODES)
    await_sound(hosts)
    upgrade_and_go_back(hosts)


@test
@within(600)
def a_refused_configuration_stops_the_upgrade_of_one_node_and_a_reboot_then_loses_nothing(stack):
    host, = hosts = set_up(stack, 1)
    add_user(host)
    with traffic(hosts) as await_progress:
        configure(hosts, tls=REFUSED_TLS)
        upgrade_stops(host, await_progress, "remove the key")
        host.turn_off()
        host.boot()
        host.await_success("systemctl is-failed vibemqd; journalctl -b -u vibemqd | grep 'remove the key'")
        configure(hosts, tls=FILES["tls"])
        host.run("dpkg --configure -a")
        assert_runs(host, NEW)


@test
@within(900)
def a_node_whose_upgrade_has_stopped_takes_over_for_one_that_crashes(stack):
    hosts = set_up(stack, 3, nodes=NODES)
    await_sound(hosts)
    add_user(hosts[0])
    with traffic(hosts) as await_progress:
        configure(hosts[:1], tls=REFUSED_TLS)
        drain(hosts[0])
        upgrade_stops(hosts[0], await_progress, "remove the key")
        configure(hosts[:1], tls=FILES["tls"])
        hosts[0].run("vibemqctl reload --all")
        for host in hosts[1:]:      # one of them has its replica at the first node
            host.turn_off(signal.SIGKILL)
            await_progress()
            host.boot()
            await_sound(hosts)
        roll(hosts, NEW, await_progress)


isolate()
run(given=lambda _: contextlib.ExitStack())
