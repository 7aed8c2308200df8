# SPDX-License-Identifier: Apache-2.0
"""bridge.py - the plugin bridge, which connects vibemqd to a mosquitto

"Near" is vibemqd with its clients, "far" is mosquitto.
"""
import contextlib
import os
import signal
import socket
import subprocess
import tempfile

from lib import acl, cluster, packet as p
from lib.cloud import Cloud
from lib.cluster import ROUNDS, free_port
from lib.control import vibemqctl, with_control
from lib.daemon import Daemon
from lib.mosquitto import PROGRAM, Mosquitto
from lib.pair import Secured
from lib.secure import Authority
from lib.tap import PATIENCE, run, skip, test, within
from lib.wait import wait_until

# Near topics out/... and in/... are far/out/... and far/in/... at mosquitto.
ONE_WAY_EACH = ({"out": "out/#", "prefix": "far/"}, {"in": "in/#", "prefix": "far/"})
VERSIONS = ("5.0", "3.1.1")

FOR_EVER = {"session_expiry_interval": 0xFFFFFFFF}
BATCH = 100


def state_of(broker, name="far"):
    """What $SYS says of a bridge: "1" if it is connected."""
    client = broker.client("")
    client.subscribed("$SYS/broker/connection/%s/state" % name)
    state = client.expect(p.PUBLISH).payload
    client.drop()
    return state


def await_state(broker, state=b"1", name="far"):
    wait_until(lambda: state_of(broker, name) == state, 30, broker.log)


def bridged(far, *topics, settings=None, **options):
    """A vibemqd with a bridge to this mosquitto."""
    remote = dict({"client_id": "site.far",
                   "name": "far", "address": "mqtt://127.0.0.1:%d" % far.port, "topics": list(topics)}, **options)
    return Daemon(dict({"plugins": [{"name": "bridge", "remotes": [remote]}]}, **(settings or {})))


@contextlib.contextmanager
def both(*topics, lines=("allow_anonymous true",), **options):
    """Both brokers, connected."""
    with Mosquitto(*lines) as far, bridged(far, *topics, **options) as near:
        await_state(near)
        yield near, far


@test
def messages_of_each_quality_go_both_ways():
    for version in VERSIONS:
        with both(*ONE_WAY_EACH, protocol_version=version) as (near, far):
            here, there = near.client("c"), far.client("c", 5)
            here.subscribed("in/#", qos=2)
            there.subscribed("far/out/#", qos=2)
            for qos in range(3):
                here.published("out/a", b"out %d" % qos, qos)
                there.taken("far/out/a", b"out %d" % qos, qos=qos)
                there.published("far/in/a", b"in %d" % qos, qos)
                here.taken("in/a", b"in %d" % qos, qos=qos)


@test
def a_restore_sends_the_backlog_and_keeps_what_the_new_bridge_has_fetched():
    topics = {"out": "out/#"}, {"both": "state"}
    with Mosquitto("allow_anonymous true") as far, socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        with with_control(bridged(far, *topics, address="mqtt://%s:%d" % deaf.getsockname())) as old:
            here, there = old.client("c"), far.client("c", 5)
            for i in range(200):
                here.published("out/a", b"%d" % i, 1)
            here.published("state", b"old", 0, retain=True)
            old.await_idle()
            vibemqctl(old, "backup", old.dir + "/backup")
            there.published("state", b"new", 1, retain=True)
            there.subscribed("out/#")
            with with_control(bridged(far, *topics, settings={"limits": {"max_queued_messages": 10}})) as new:
                wait_until(lambda: cluster.all_retained(new, "state"), 30)
                vibemqctl(new, "restore", old.dir + "/backup")
                for i in range(200):
                    there.expect_publish("out/a", b"%d" % i)
                new.client("c").published("out/a", b"last", 1)
                there.expect_publish("out/a", b"last")
                there.subscribed("state")
                there.expect_publish("state", b"new")
                assert cluster.all_retained(new, "state") == {"state": b"new"}


@test
def properties_and_the_retain_flag_are_forwarded():
    with both(*ONE_WAY_EACH) as (near, far):
        sent = {"content_type": "text/plain", "correlation_data": b"7", "response_topic": "answers",
                "user_property": [("a", "1"), ("a", "2")], "message_expiry_interval": 1000}
        for writer, topic, reader, name in ((near.client("w"), "out/a", far.client("r", 5), "far/out/a"),
                                            (far.client("w", 5), "far/in/a", near.client("r"), "in/a")):
            reader.subscribed((name, 0x08))     # Retain As Published
            writer.published(topic, b"x", 1, retain=True, properties=sent)
            found = reader.expect_publish(name, b"x", retain=1).properties
            assert found.pop("message_expiry_interval") in range(900, 1001), found
            assert found == {k: v for k, v in sent.items() if k in found} and len(found) == 4, found


@test
def a_bridge_of_all_topics_brings_nothing_back():
    for version in VERSIONS:
        with both({"both": "#"}, protocol_version=version) as (near, far):
            here, there = near.client("c"), far.client("c")
            here.subscribed("a/#")
            there.subscribed("a/#")
            for n in range(3):
                here.publish("a/near", b"%d" % n)
                here.expect_publish("a/near", b"%d" % n)
                there.expect_publish("a/near", b"%d" % n)
                there.publish("a/far", b"%d" % n)
                there.expect_publish("a/far", b"%d" % n)
                here.expect_publish("a/far", b"%d" % n)


@test
def messages_wait_while_the_other_broker_is_away():
    """Also those that are published before it is there for the first time."""
    with Mosquitto("allow_anonymous true", "persistence true") as far, bridged(far, *ONE_WAY_EACH) as near:
        await_state(near)
        here = near.client("c")
        far.client("c", clean=False).subscribed("far/out/#", qos=2)
        for n in range(3):
            far.stop()
            await_state(near, b"0")
            for qos in (1, 2):
                here.published("out/a", b"%d" % n, qos)
            far.start()
            there = far.client("c", clean=False, session_present=1)
            for qos in (1, 2):
                there.taken("far/out/a", b"%d" % n, qos=qos, timeout=30)
            there.disconnect()


@test
def retained_messages_come_once_even_if_the_connection_is_lost():
    for version in VERSIONS:
        with both(*ONE_WAY_EACH, lines=("allow_anonymous true", "persistence true"), protocol_version=version) as (near, far):
            here = near.client("c")
            here.subscribed("in/#")
            far.client("w").published("far/in/a", b"1", retain=True)
            here.expect_publish("in/a", b"1")
            far.stop()
            await_state(near, b"0")
            far.start()
            await_state(near)
            far.client("w").published("far/in/a", b"2", 1)
            here.expect_publish("in/a", b"2")


@test
def with_tls_the_certificate_of_the_other_broker_must_be_valid():
    with Authority() as authority, Authority() as stranger:
        server = authority.certificate("server", names="DNS:localhost")
        lines = ("allow_anonymous true", "cafile " + authority.path("ca.pem"), "certfile " + server["cert"],
                 "keyfile " + server["key"], "require_certificate true")
        with Mosquitto(*lines) as far:
            address = "mqtts://localhost:%d" % far.port
            right = dict(authority.certificate("client"), ca_file=authority.path("ca.pem"), address=address)
            for wrong, why in ({"ca_file": stranger.path("ca.pem")}, "self.signed certificate|unable to get"), \
                              ({"address": address.replace("localhost", "127.0.0.1")}, "IP address mismatch"):
                with bridged(far, *ONE_WAY_EACH, **dict(right, **wrong)) as near:
                    wait_until(lambda: near.logged("cannot connect to .*(%s)" % why), 10, near.log)
            with bridged(far, *ONE_WAY_EACH, **right) as near:
                await_state(near)


@test
def without_check_hostname_only_the_name_in_the_certificate_may_be_wrong():
    with Authority() as authority, Authority() as stranger:
        server = authority.certificate("server", "SN0042", "DNS:printer")
        with Mosquitto("allow_anonymous true", "certfile " + server["cert"], "keyfile " + server["key"]) as far:
            for host in "localhost", "127.0.0.1":
                right = {"address": "mqtts://%s:%d" % (host, far.port), "ca_file": authority.path("ca.pem"),
                         "check_hostname": False}
                for wrong, why in (({"ca_file": stranger.path("ca.pem")}, "unable to get"),
                                   ({"check_hostname": True}, "mismatch")):
                    with bridged(far, *ONE_WAY_EACH, **dict(right, **wrong)) as near:
                        wait_until(lambda: near.logged("cannot connect to .*" + why), 10, near.log)
                with bridged(far, *ONE_WAY_EACH, **right) as near:
                    await_state(near)


@test
def with_a_user_name_and_a_password_from_a_file():
    with tempfile.TemporaryDirectory() as folder:
        users, word = os.path.join(folder, "users"), os.path.join(folder, "word")
        subprocess.run(["mosquitto_passwd", "-b", "-c", users, "site1", "secret"], check=True)
        with open(word, "w", encoding="utf-8") as file:
            file.write("wrong\n")
        with Mosquitto("allow_anonymous false", "password_file " + users) as far, \
                bridged(far, *ONE_WAY_EACH, username="site1", password_file=word) as near:
            wait_until(lambda: near.logged("cannot connect to .*: Not authorized"), 10, near.log)
            with open(word, "w", encoding="utf-8") as file:
                file.write("secret\n")
            near.reload()
            await_state(near)
            assert "as site.far" in far.log(), far.log()


@test
def the_bridge_needs_no_rights_here():
    """Neither now, nor when its retained messages are read later."""
    with Mosquitto("allow_anonymous true") as far, bridged(far, *ONE_WAY_EACH) as near:
        near.stop()
        near.settings["plugins"].insert(0, acl.plugin(near))
        acl.write(near, "out/#")
        near.start()
        await_state(near)
        here, there = near.client("c"), far.client("c")
        there.subscribed("far/out/#")
        here.published("out/a", b"out", 1)
        there.expect_publish("far/out/a", b"out")
        here.subscribed("in/#")
        there.published("far/in/a", b"in", 1, retain=True)
        here.expect_publish("in/a", b"in")
        late = near.client("late")
        late.subscribed("in/#")
        late.expect_publish("in/a", b"in", retain=1)


@test
def a_bridge_that_is_removed_by_a_reload_leaves_nothing_behind():
    """Here, what is published while there is none is not sent later."""
    with both(*ONE_WAY_EACH) as (near, far):
        there, (plugin,) = far.client("c", 5), near.settings["plugins"]
        there.subscribed("far/out/#", qos=1)
        near.client("w").published("out/a", b"1", 1)
        there.taken("far/out/a", b"1")
        near.reload(plugins=[dict(plugin, remotes=[])])
        near.client("w").published("out/a", b"2", 1)
        assert not cluster.all_retained(near, "$SYS/broker/connection/#")
        near.reload(plugins=[plugin])
        await_state(near)
        near.client("w").published("out/a", b"3", 1)
        there.taken("far/out/a", b"3")


@test
def with_mqtt_3_a_broker_need_not_know_the_protocol_level_of_bridges():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(20 * PATIENCE)
        remote = {"client_id": "site.far",
                  "name": "far", "address": "mqtt://127.0.0.1:%d" % server.getsockname()[1], "topics": [{"out": "a"}],
                  "protocol_version": "3.1.1"}
        with Daemon({"plugins": [{"name": "bridge", "remotes": [remote]}]}) as near:
            for level, answer in (0x84, b"\x20\x02\0\x01"), (0x04, b"\x20\x02\0\0"):
                connection, _ = server.accept()
                connection.settimeout(20 * PATIENCE)
                assert connection.recv(1000)[8] == level
                connection.sendall(answer)
            await_state(near)
            connection.close()


@test
@within(60)
def a_broker_that_does_not_answer_any_more_is_left():
    with both(*ONE_WAY_EACH, keep_alive="5s") as (near, far):
        os.kill(far.process.pid, signal.SIGSTOP)
        wait_until(lambda: near.logged("lost the connection to .*it does not answer"), 30, near.log)
        os.kill(far.process.pid, signal.SIGCONT)
        await_state(near)


@test
def mistakes_in_the_configuration_are_found():
    right = {"client_id": "site", "address": "mqtt://a", "topics": [{"out": "a/#"}]}
    for wrong, why in (({"address": "http://a"}, "is not like mqtt://"), ({"topics": [{"qos": 1}]}, "one of out, in and both"),
                       ({"topics": [{"out": "a", "in": "b"}]}, "one of out, in and both"),
                       ({"topics": [{"out": "a", "prefix": "+/"}]}, "is not the beginning of a topic"),
                       ({"topics": [{"out": "$$share/a/b"}]}, "is not a topic filter that a bridge can use"),
                       ({"ca_file": "/none"}, "need mqtts://"), ({"address": "mqtts://a", "ca_file": "/none"}, "ca_file /none"),
                       ({"password": "a"}, "a password needs a username"), ({"password_file": "/none"}, "No such file")):
        broker = Daemon({"plugins": [{"name": "bridge", "remotes": [dict(right, **wrong)]}]})
        try:
            assert broker.spawn(["--check-config"]).wait_exit() != 0
            assert broker.logged(why), broker.log()
        finally:
            broker.close()


def on_disk(**settings):
    """A vibemqd that keeps everything, with a port of its own."""
    broker = Daemon(dict({"listeners": [{"address": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)}],
                          "limits": {"max_queued_messages": 0}}, **settings))
    broker.settings.setdefault("plugins", []).insert(0, {"name": "persist", "path": os.path.join(broker.dir, "journal")})
    return broker


def publish_numbers(writer, topic, numbers):
    """Each with QoS 1 and 2. Returns when all are acknowledged."""
    n_open = 0
    for n in numbers:
        for qos in (1, 2):
            writer.publish(topic, b"%d" % n, qos)
        n_open += 2
        while n_open > (0 if n == numbers[-1] else 18):     # the Receive Maximum of mosquitto is 20
            packet = writer.receive()
            if packet.type == p.PUBREC:
                writer.ack(p.PUBREL, packet.id)
            n_open -= packet.type in (p.PUBACK, p.PUBCOMP)
    writer.drop()


def take_numbers(reader, topic, n):
    """What a client gets with each QoS, until all n numbers have come with both, in whatever order."""
    found, missing = {1: [], 2: []}, {(qos, number) for qos in (1, 2) for number in range(n)}
    while missing:
        try:
            packet = reader.receive(timeout=30)
        except AssertionError as error:
            raise AssertionError("%s; missing (QoS, number): %s" % (error, sorted(missing))) from None
        if packet.type == p.PUBLISH:
            assert packet.topic == topic, packet.topic
            found[packet.qos].append(int(packet.payload))
            missing.discard((packet.qos, int(packet.payload)))
        if packet.type != p.PUBREL:
            reader.ack(p.PUBACK if packet.qos == 1 else p.PUBREC, packet.id)
        else:
            reader.ack(p.PUBCOMP, packet.id)
    return found


def play_with_ends(far, port, end_near, end_far, **options):
    """Messages in both directions while the brokers are started again and again."""
    remote = dict({"client_id": "site.far",
                   "name": "far", "address": "mqtt://127.0.0.1:%d" % port, "topics": list(ONE_WAY_EACH)}, **options)
    with on_disk(plugins=[{"name": "bridge", "remotes": [remote]}]) as near:
        await_state(near)
        ways = (near, "out/a", far, "far/out/a"), (far, "far/in/a", near, "in/a")
        for _, _, to, topic in ways:
            to.client("reader", 5, clean=False, properties=FOR_EVER).subscribed(topic, qos=2)
        n = 0
        for broker, end in ((near, end_near), (far, end_far)) * (ROUNDS or 5):
            for writer, topic, _, _ in ways:
                publish_numbers(writer.client("writer", 5), topic, range(n, n + BATCH))
            n += BATCH
            end(broker)
            broker.start()
        for _, _, to, topic in ways:
            reader = to.client("reader", 5, session_present=1, clean=False, properties=FOR_EVER)
            found = take_numbers(reader, topic, n)
            if isinstance(far, Mosquitto):      # it sends new messages before those that it has queued
                found[2].sort()
                # When it is started again, it may send a message anew for which it had sent PUBREL.
                found[2] = sorted(set(found[2])) if to is near else found[2]
            assert found[2] == list(range(n)), found[2]
            assert set(found[1]) == set(range(n)), found[1]


@test
@within(300)
def whoever_is_killed_nothing_is_lost_and_qos_2_comes_once():
    with on_disk() as far:
        play_with_ends(far, far.addresses[0][1], Daemon.kill, Daemon.kill)


@test
@within(300)
def nothing_is_lost_either_when_mosquitto_is_started_again():
    """It writes its file only when it ends."""
    for version in VERSIONS:
        with Mosquitto("allow_anonymous true", "persistence true", "max_queued_messages 0") as far:
            play_with_ends(far, far.port, Daemon.kill, Mosquitto.stop, protocol_version=version)


@test
@within(120)
def identifiers_of_a_session_that_was_lost_do_no_harm():
    """Here nothing is on a disk. The other broker still has a part of the exchanges when this one is killed."""
    with on_disk() as far:
        there = far.client("reader")
        there.subscribed("far/out/a", qos=2)
        remote = {"client_id": "site.far",
                  "name": "far", "address": "mqtt://127.0.0.1:%d" % far.addresses[0][1], "topics": list(ONE_WAY_EACH)}
        with Daemon({"plugins": [{"name": "bridge", "remotes": [remote]}]}) as near:
            for _ in range(ROUNDS or 5):
                await_state(near)
                publish_numbers(near.client("w"), "out/a", range(BATCH))
                found = take_numbers(there, "far/out/a", BATCH)
                assert found[2] == list(range(BATCH)), found[2]
                writer = near.client("w")
                for _ in range(BATCH):
                    writer.publish("out/lost", b"", 2)
                writer.receive()
                near.kill()
                near.start()


def only_runner(nodes):
    """The node with the connection, if one has it."""
    found = [node for node in nodes if state_of(node) == b"1"]
    return found[0] if len(found) == 1 else None


@test
@within(180)
def one_node_of_a_cluster_has_the_connection_and_another_one_goes_on():
    with Mosquitto("allow_anonymous true", "max_queued_messages 0") as far:
        remote = {"name": "far", "address": "mqtt://127.0.0.1:%d" % far.port, "topics": list(ONE_WAY_EACH),
                  "client_id": "site1"}
        nodes = Secured(secured=True, settings={"limits": {"max_queued_messages": 0}})
        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "bridge", "remotes": [remote]})
        with nodes:
            there = far.client("reader", 5, properties=FOR_EVER)
            there.subscribed("far/out/a", qos=2)
            left, n = list(nodes.nodes), 0
            while True:
                runner, _ = wait_until(lambda: only_runner(left), 60, "one node with the connection")
                for node in left:
                    publish_numbers(node.client("writer"), "out/a", range(n, n + BATCH))
                    n += BATCH
                if len(left) == 2:
                    break
                runner.kill()
                left.remove(runner)
            found = take_numbers(there, "far/out/a", n)
            assert sorted(found[2]) == list(range(n)), found[2]
            assert set(found[1]) == set(range(n)), found[1]


class Forgetful(Cloud):
    """After the first message it answers no PUBREL, and counts them."""
    n_releases = 0

    def take(self, sock, first, body):
        if first >> 4 != p.PUBREL or not self.messages:
            return super().take(sock, first, body)
        self.n_releases += 1
        return True


@test
@within(180)
def a_node_that_gets_a_bridge_back_releases_what_the_other_one_has_sent():
    """When it last ran the bridge, the other broker had no session, and so nothing to release."""
    with Forgetful() as cloud:
        remote = {"name": "far", "address": "mqtt://127.0.0.1:%d" % cloud.port, "topics": [{"out": "a"}],
                  "client_id": "site1"}
        nodes = Secured(secured=True)
        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "bridge", "remotes": [remote]})
        with nodes:
            first, others = nodes[2], [nodes[1], nodes[3]]      # for the name of this bridge, node2 has the highest score
            first.stop()
            wait_until(lambda: only_runner(others), 60, "another node with the connection")
            cloud.connects.clear()      # so it has no session
            cloud.close_connections()
            wait_until(lambda: cloud.connects and only_runner(others), 60, "a new connection")
            first.start()
            cluster.await_whole(nodes.nodes)
            wait_until(lambda: only_runner(nodes.nodes) is first, 60, first.log)
            first.client("writer").published("a", b"x", 2)
            wait_until(lambda: cloud.n_releases, 60, first.log)
            cloud.n_releases = 0
            first.kill()
            wait_until(lambda: cloud.n_releases, 60, "PUBREL from another node")


run(lambda one: contextlib.nullcontext() if PROGRAM else skip("mosquitto is not installed"))
