# SPDX-License-Identifier: Apache-2.0
"""presence.py - a will comes before what its client publishes on a later connection, or not at all

The will of a client that stays away is published. Nothing is retained here; for that, see wills.py.
"""
import itertools

from lib import cluster, packet as p
from lib.dead_nodes import SESSION, crash, for_test, stand_ins, with_and_without_disks
from lib.tap import config, run, test, within
from lib.wait import wait_until

ONLINE, OFFLINE, BACK = b"online", b"offline", b"back"


class Device:
    """`is_kept`: its first connection has a persistent session. `resumes`: its later ones have no Clean Start."""

    def __init__(self, name, version=5, qos=1, delay=0, is_kept=False, resumes=False):
        self.name = "%s-%d-%d-%d-%d-%d" % (name, version, qos, delay, is_kept, resumes)
        self.topic, self.version, self.qos = "presence/" + self.name, version, qos
        self.is_kept, self.resumes, self.clients = is_kept, resumes, []
        self.will = p.Will(self.topic, OFFLINE, qos, properties={"will_delay_interval": delay} if delay else None)

    def connect(self, node, **how):
        is_kept = self.resumes if self.clients else self.is_kept
        self.clients.append(node.open(version=self.version))
        self.clients[-1].connect(self.name, clean=not is_kept, will=self.will, **how,
                                 properties=SESSION["properties"] if is_kept and self.version == 5 else None)
        return self

    def say(self, payload):
        """It does not wait for PUBACK, which may wait for the failover."""
        self.clients[-1].expect(p.CONNACK, 60, reason=0)
        if payload:
            self.clients[-1].publish(self.topic, payload, 1)


def fleet(name, sessions=((False, False), (True, False), (True, True)), levels=(0, 1, 2)):
    return [Device(name, version, qos, delay, *session) for (version, delay), session, qos
            in itertools.product(((4, 0), (5, 0), (5, 1)), sessions, levels)]


class Backend:
    def __init__(self, node, name, filter="presence/+"):
        self.client, self.states = node.client("backend %s at %s" % (name, node.name)), {}
        self.client.subscribed(filter)

    def read(self):
        for packet in cluster.drain(self.client):
            self.states.setdefault(packet.topic, []).append(packet.payload)
        return self.states

    def await_state(self, devices, state):
        def missing():
            states = self.read()
            return [device.name for device in devices if state not in states.get(device.topic, ())]
        wait_until(lambda: not missing(), 60, lambda: "%s of %s" % (state, missing()))


def watch(*nodes):
    """Subscribers on several workers of each node, and the only member of a group."""
    return [Backend(node, name, filter) for node in nodes for name, filter
            in (("a", "presence/+"), ("b", "presence/+"), ("c", "$share/%s/presence/+" % node.name))]


def arrive(devices, node, state, backends):
    for device in devices:
        device.connect(node)
    for device in sorted(devices, key=lambda device: device.resumes):
        device.say(state)
    for backend in backends:
        backend.await_state(devices, state)


def check(backends, back, gone, nodes):
    """First each node publishes a message, which follows its wills."""
    for backend in backends:
        backend.await_state(gone, OFFLINE)
        backend.await_state(back, BACK)
    for node in nodes:
        node.await_idle()
        arrive([Device("last at " + node.name)], node, ONLINE, backends)
    for backend in backends:
        states = backend.read()
        wrong = {device.name: states[device.topic] for device in back
                 if OFFLINE in states[device.topic][states[device.topic].index(BACK):]}
        assert not wrong, wrong


def fail_over(nodes, fail):
    backends, back, gone = watch(nodes[2], nodes[3]), fleet("back"), fleet("gone")
    arrive(back + gone, nodes[1], ONLINE, backends)
    fail(nodes[1])
    arrive(back, nodes[2], BACK, backends)
    cluster.await_whole(nodes.nodes[1:])
    check(backends, back, gone, nodes.nodes[1:])
    for device in back:
        device.clients[-1].socket.close()
    for backend in backends:
        backend.states.clear()
        backend.await_state(back, OFFLINE)


@with_and_without_disks
@within(180)
def clients_of_a_killed_node_are_offline_only_if_they_stay_away(nodes):
    fail_over(nodes, nodes.crash)


@test
@within(180)
@config(takeover_after="6s")
def clients_of_a_silent_node_are_offline_only_if_they_stay_away(nodes):
    try:
        fail_over(nodes, lambda node: node.freeze())
    finally:
        crash(nodes[1])


@test
@within(180)
def clients_of_a_stopped_node_are_offline_only_if_they_stay_away(nodes):
    fail_over(nodes, lambda node: node.stop())


@test
@within(180)
def clients_that_return_while_the_stand_in_starts_are_online(nodes):
    backends, gone = watch(nodes[2], nodes[3]), [Device("gone")]
    back = [Device("back%d" % i, qos=i % 3) for i in range(200)]
    arrive(back + gone, nodes[1], ONLINE, backends)
    nodes.crash(nodes[1])
    arrive(back[:1], nodes[2], BACK, backends)
    wait_until(lambda: any(stand_ins(node) or node.map().is_served_by(nodes.nodes[1:]) for node in nodes.nodes[1:]),
               60, "the stand-in")
    for i, device in enumerate(back[1:]):
        device.connect(nodes[2 + i % 2]).say(BACK)
    cluster.await_whole(nodes.nodes[1:])
    check(backends, back, gone, nodes.nodes[1:])


@test
@within(180)
@config(secured=False, on_disk=True, claim_timeout="300ms")
def a_restarted_node_reports_only_those_offline_that_stay_away(nodes):
    backends, back, gone = watch(nodes[2], nodes[3]), fleet("back"), fleet("gone")
    arrive(back + gone, nodes[1], ONLINE, backends)
    nodes[1].kill()
    arrive(back, nodes[2], BACK, backends)
    nodes[1].start()
    check(backends, back, gone, nodes.nodes)


@test
@within(180)
def a_node_that_was_frozen_reports_only_those_offline_that_stay_away(nodes):
    backends, back, gone = watch(*nodes.nodes), fleet("back", ((False, False), (True, False))), fleet("gone")
    arrive(back + gone, nodes[1], ONLINE, backends)
    nodes[1].freeze()
    for device in back + gone:
        device.clients[0].socket.close()
    arrive(back, nodes[2], BACK, backends[3:])
    nodes[1].thaw()
    check(backends, back, gone, nodes.nodes)


@test
@within(180)
@config(secured=False, on_disk=True, behind_proxy=(1, 2), n=2, claim_timeout="300ms")
def wills_that_wait_during_a_cut_and_a_restart_are_outdated_only_by_messages_of_their_clients(nodes):
    backends, back, mute, namesake = watch(nodes[2])[:2], fleet("back"), Device("mute"), Device("namesake")
    gone = [mute, namesake, *fleet("gone", levels=(1, 2))]
    beside = Backend(nodes[1], "beside")
    arrive(back + gone, nodes[1], ONLINE, backends)
    for proxy in nodes.proxies.values():
        proxy.disconnect()
    wait_until(lambda: not nodes[1].peers() and not nodes[2].peers(), 10, "the end of the links")
    for device in back + gone:
        device.clients[0].socket.close()
    beside.await_state(back + gone, OFFLINE)
    arrive(back, nodes[2], BACK, backends)
    mute.connect(nodes[2]).say(None)
    namesake.connect(nodes[2], username="another").say(BACK)
    nodes[1].stop()
    for proxy in nodes.proxies.values():
        proxy.admitting = True
    nodes[1].start()
    check(backends, back, gone, nodes.nodes)


@test
@within(180)
def in_a_takeover_the_will_comes_first(nodes):
    """A third node may hear the new node before the old one, and then drops the will."""
    backends, stay, move = watch(*nodes.nodes), fleet("stay"), fleet("move")
    arrive(stay + move, nodes[1], ONLINE, backends)
    arrive(stay, nodes[1], BACK, backends)
    arrive(move, nodes[2], BACK, backends)
    check(backends, stay + move, [], nodes.nodes)
    for backend, device in [*itertools.product(backends, stay), *itertools.product(backends[:6], move)]:
        is_cancelled = device.will.properties and device.resumes
        assert backend.states[device.topic] == [ONLINE, *([] if is_cancelled else [OFFLINE]), BACK], device.name


run(given=for_test)
