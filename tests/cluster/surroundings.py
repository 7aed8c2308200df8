# SPDX-License-Identifier: Apache-2.0
"""surroundings.py - a cluster without options for addresses, on machines with ordinary names and networks

Each machine has its own network namespace, host name and hosts file. A bridge connects them.
"""
import contextlib
import itertools
import os
import re
import subprocess
from pathlib import Path

from lib import dns
from lib.cluster import Node, await_interest, await_map, await_mesh, await_whole
from lib.control import ask
from lib.daemon import die_with_parent, libc
from lib.machine import NO_NAMESPACES, need_ipv6
from lib.tap import run, skip, test, within
from lib.verdicts import await_output
from lib.wait import wait_until

IPV4, SECONDARY, IPV6, PROXY = "192.0.2.%d", "192.0.2.10%d", "2001:db8::%d", "198.51.100.%d"
SEEDS = ["node%d:7946" % i for i in (1, 2, 3)]
DEBIAN = ["127.0.1.1"]
cables = itertools.count()


def ip(words):
    subprocess.run(["ip", *words.split()], check=True)


class Machine(Node):
    """`networks` give its addresses, and those in its hosts file. `own` replaces those of its own name there."""

    def __init__(self, i, networks=(IPV4,), own=None, seeds=SEEDS, has_secret=True, **options):
        super().__init__(i, seeds)
        self.own, self.cable = own, "cable%d" % next(cables)
        del self.options["gossip_addr"], self.options["peer_addr"]
        self.options.update(options)
        self.settings["listeners"] = [{"address": "unix:%s/mqtt" % self.dir}]
        self.settings["plugins"].append({"name": "persist", "path": self.dir + "/data"})
        if has_secret:
            self.options["secret_file"] = secret = Path(self.dir, "secret")
            secret.touch(0o600)
            secret.write_text("the only key of the test cluster: 1\n")
        Path(self.log_path).touch()
        self.resolve(networks)
        self.holder = subprocess.Popen(["unshare", "-nmu", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        ip("link add %s up master switch type veth peer name eth0 netns %d" % (self.cable, self.holder.pid))
        self.sh("hostname %s; mount --bind %s/hosts /etc/hosts; ip link set lo up; ip link set eth0 up" % (
            self.name, self.dir))
        for network in networks:
            self.sh("ip address add %s/%s dev eth0" % (network % i, "64 nodad" if network == IPV6 else 24))

    def resolve(self, networks):
        names = {i: [network % i for network in networks] for i in (1, 2, 3)}
        names[self.i] = self.own or names[self.i]
        Path(self.dir, "hosts").write_text("".join("%s node%d\n" % (one, i) for i in names for one in names[i]))

    def enter(self):
        for kind in "net", "uts", "mnt":
            assert libc.setns(os.open("/proc/%d/ns/%s" % (self.holder.pid, kind), os.O_RDONLY), 0) == 0
        die_with_parent()

    def sh(self, script):
        return subprocess.check_output(["sh", "-ec", script], preexec_fn=self.enter, text=True)

    def spawn(self):
        self.addresses = [self.dir + "/mqtt"]
        return super().spawn(prepare=self.enter)

    def advertised(self):
        return re.findall(r"peers reach it at \[?(.*?)\]?:7947", self.log())

    def close(self):
        super().close()
        ip("link delete " + self.cable)
        self.holder.communicate()


@contextlib.contextmanager
def site(_):
    """Yields a function that makes machines, by default three."""
    if not dns.is_in_namespace():
        skip(NO_NAMESPACES)
    dns.prepare()
    os.environ["RESOLV_MULTI"] = "on"       # a name gets all its lines of the hosts file
    need_ipv6()
    ip("link add switch up type bridge mcast_snooping 0")
    with contextlib.ExitStack() as stack:
        stack.callback(ip, "link delete switch")
        yield lambda *numbers, **how: [stack.push(Machine(i, **how)) for i in numbers or (1, 2, 3)]


def expect_one_broker(nodes, network=IPV4):
    """Starts those that do not run."""
    for node in nodes:
        if not node.is_running():
            node.spawn()
    if nodes[0].has_map():
        await_whole(nodes)
    await_mesh(nodes)
    for reader, writer in zip(nodes, nodes[1:] + nodes):
        assert reader.advertised()[-1] == network % reader.i, reader.log()
        wait_until(lambda: len(reader.sh("ss -6Hlntu").splitlines()) == (2 if network == IPV6 else 0), 30, "its ports")
        client = reader.client("")
        client.subscribed(reader.name)
        await_interest(writer.client(""), reader.name, b"open")
        client.expect_publish(reader.name, b"open")


@test
@within(120)
def names_with_both_ip_versions_open_no_port_of_ipv6(machines):
    expect_one_broker(machines(networks=(IPV6, IPV4)))


@test
@within(120)
def an_advertised_name_gives_the_ip_version_that_is_bound(machines):
    nodes = machines(networks=(IPV6, IPV4))
    for node in nodes:
        node.options.update(gossip_advertise_addr=node.name + ":7946", peer_advertise_addr=node.name + ":7947")
    expect_one_broker(nodes)


@test
@within(120)
def the_only_seed_learns_its_address_before_it_answers(machines):
    nodes = machines(own=DEBIAN, seeds=SEEDS[:1])
    expect_one_broker(nodes)
    assert not nodes[1].logged("127.0.1.1"), nodes[1].log()


@test
@within(120)
def the_only_seed_learns_its_address_without_a_secret(machines):
    expect_one_broker(machines(own=DEBIAN, seeds=SEEDS[:1], has_secret=False))


@test
@within(120)
def gossip_of_another_cluster_decides_nothing(machines):
    seed, stranger = machines(1, 2, own=DEBIAN, seeds=SEEDS[:1])
    stranger.options["cluster_id"] = "other"
    seed.spawn()
    stranger.spawn()
    wait_until(lambda: stranger.logged("it is in another cluster"), 60, stranger.log)
    assert seed.advertised() == DEBIAN


@test
@within(120)
def a_node_that_returns_without_a_name_server_learns_its_address_from_the_others(machines):
    nodes = machines(own=DEBIAN)
    await_whole([node.spawn() for node in nodes])
    nodes[0].stop()
    nodes[0].resolve([])
    expect_one_broker(nodes)


@test
@within(120)
def a_node_does_not_advertise_the_network_of_a_proxy(machines):
    nodes = machines(1, own=[PROXY % 1, IPV4 % 1], seeds=SEEDS[:1]) + machines(2, 3, seeds=SEEDS[:1])
    nodes[0].sh("ip link add proxy up type bridge; ip address add %s/24 dev proxy" % (PROXY % 1))
    expect_one_broker(nodes)


@test
@within(120)
def a_node_gives_up_the_address_of_its_own_name_if_nobody_reaches_that(machines):
    nodes = machines(1, own=[PROXY % 1]) + machines(2, 3)
    nodes[0].sh("ip link add public up type bridge; ip address add %s/24 dev public" % (PROXY % 1))
    expect_one_broker(nodes)


@test
@within(120)
def a_node_whose_ipv4_is_late_returns_to_it(machines):
    nodes = machines(1, networks=[IPV6]) + machines(2, 3, networks=[IPV6, IPV4])
    late = nodes[0]
    late.resolve([IPV6, IPV4])
    late.spawn()
    wait_until(lambda: late.advertised() == [IPV6 % 1], 60, late.log)
    late.sh("ip address add %s/24 dev eth0" % (IPV4 % 1))
    expect_one_broker(nodes)


@test
def an_advertised_name_that_gives_a_loopback_address_causes_a_warning(machines):
    node, = machines(1, own=DEBIAN, seeds=[], peer_advertise_addr="node1:7947")
    await_whole([node.spawn()])
    assert node.logged('warn .*peer_advertise_addr: "node1:7947" gives a loopback address'), node.log()


@test
@within(120)
def the_own_name_may_be_the_loopback_address_of_ipv6(machines):
    expect_one_broker(machines(own=["::1", "127.0.0.1"]))


@test
@within(120)
def machines_may_have_only_ipv6(machines):
    expect_one_broker(machines(networks=[IPV6]), IPV6)


@test
@within(120)
def a_seed_may_answer_from_another_address_than_that_of_its_name(machines):
    """So it does with a temporary address of IPv6, or if its name has a secondary address."""
    nodes = machines(own=DEBIAN)
    for node in nodes:
        node.sh("ip address add %s/24 dev eth0" % (SECONDARY % node.i))
        node.resolve([SECONDARY])
    expect_one_broker(nodes)


@test
@within(120)
def machines_with_only_ipv6_may_have_one_seed(machines):
    expect_one_broker(machines(networks=[IPV6], own=DEBIAN, seeds=SEEDS[:1]), IPV6)


@test
@within(120)
def machines_with_only_ipv6_may_start_before_their_names_resolve(machines):
    nodes = machines(networks=[IPV6], own=DEBIAN)
    for node in nodes:
        node.resolve([])
        node.spawn()
        wait_until(lambda: node.logged("does not resolve"), 60, node.log)
        node.resolve([IPV6])
    expect_one_broker(nodes, IPV6)


@test
@within(120)
def a_node_that_is_bound_to_ipv4_waits_for_seeds_of_ipv6(machines):
    node, = machines(1, networks=[IPV6], own=DEBIAN, gossip_addr="0.0.0.0:7946", peer_addr="0.0.0.0:7947")
    await_output(node.spawn(), "health", r"\[2001:db8::2\]:7946/udp", 4)
    assert not node.sh("ss -6Hlntu")


@test
@within(120)
def a_cluster_with_a_member_that_cannot_be_dialled_does_not_claim_to_survive(machines):
    nodes = machines(1, peer_advertise_addr=PROXY % 1 + ":7947") + machines(2, 3)
    for node in nodes:
        node.spawn()
    for node in nodes:
        await_map(node, lambda map: map.is_served_by(nodes) and "has no link" in map.summary["verdict"]
                  and not map.summary["survives"])
        await_output(node, "health", "node1 is reached at 198.51.100.1:7947/tcp", 3)
    for node in nodes:
        node.sh("ip address add %s/24 dev eth0" % (PROXY % node.i))
    await_whole(nodes)


@test
@within(120)
def a_node_that_has_run_alone_names_its_silent_seeds(machines):
    nodes = machines(own=DEBIAN)
    used = nodes[0]
    used.settings["plugins"].remove(used.options)
    used.spawn()
    wait_until(lambda: used.logged("broker: ready"), 60, used.log)
    used.client("").published("lamp", b"on", 1, retain=True)
    used.stop()
    used.settings["plugins"].append(used.options)
    await_output(used.spawn(), "health", "192.0.2.2:7946/udp", 4)
    wait_until(lambda: used.logged("192.0.2.2:7946/udp"), 60, used.log)
    expect_one_broker(nodes)
    client = nodes[1].client("")
    client.subscribed("lamp")
    client.expect_publish("lamp", b"on", retain=True)


@test
@within(120)
def the_health_status_names_the_seeds_that_do_not_resolve(machines):
    node, = machines(1, own=DEBIAN)
    node.resolve([])
    await_output(node.spawn(), "health", r"node2:7946 node3:7946 to resolve\s+remedy .* DNS or /etc/hosts, or run", 4)
    Path(node.dir, "hosts").write_text("127.0.1.1 node1\n192.0.2.2 node2\n")
    await_output(node, "health", "(?s)seeds node3:7946 to resolve.* an answer from 192.0.2.2:7946/udp", 4)


@test
@within(120)
def so_it_does_at_a_member_that_starts_again(machines):
    nodes = machines(own=DEBIAN)
    await_whole([node.spawn() for node in nodes])
    for node in nodes:
        node.kill()
    nodes[0].resolve([])
    nodes[0].spawn()
    wait_until(lambda: "the seed node2:7946 does not resolve" in str(nodes[0].answer("health-here")), 60, nodes[0].log)


@test
@within(120)
def a_node_that_others_cannot_dial_does_not_blame_its_secret(machines):
    """To the nodes, an address without a route is the same as a firewall."""
    nodes = machines(1, peer_advertise_addr=PROXY % 1 + ":7947") + machines(2, 3)
    for node in nodes:
        node.spawn()
    await_map(nodes[0], lambda map: map.is_served_by(nodes))

    def errors():
        return [line["error"] for line in ask(nodes[0], "status") if "error" in line]
    wait_until(lambda: sum("check the firewall" in error for error in errors()) == 2, 60, errors)
    for node in nodes:
        wait_until(lambda: node.logged("broker: ready"), 60, node.log)
        answer = str(ask(node, "ban", client="thief"))
        assert "check the firewall" in answer and "secret_file" not in answer, answer


@test
@within(120)
def a_node_advertises_its_stable_ipv6_address_and_not_a_temporary_one(machines):
    nodes = machines(networks=[], own=DEBIAN)
    for node in nodes:
        node.resolve([IPV6])
        node.sh("cd /proc/sys/net/ipv6/conf/eth0; echo 2 >use_tempaddr; echo 0 >accept_dad; "
                "ip address add %s/64 dev eth0 nodad mngtmpaddr" % (IPV6 % node.i))
        wait_until(lambda: "src %s " % (IPV6 % node.i) not in node.sh("ip route get " + IPV6 % 9), 30,
                   "a temporary address")
    expect_one_broker(nodes, IPV6)


dns.in_namespace()
run(given=site)
