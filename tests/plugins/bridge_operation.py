# SPDX-License-Identifier: Apache-2.0
"""bridge_operation.py - what operators see of a bridge, and what a reload does to it"""
import contextlib
import http.client
import json
import os

from lib import cluster, control, packet as p
from lib.bridges import Site
from lib.cloud import Cloud, Line, Server, read_packet
from lib.daemon import Daemon
from lib.mosquitto import Mosquitto
from lib.pair import Secured
from lib.tap import run, test, versions, within
from lib.wait import wait_until

OUT = {"out": "out/#"}


def get(site, path):
    connection = http.client.HTTPConnection("127.0.0.1", int(site.logged(r"http://127\.0\.0\.1:(\d+)").group(1)))
    with contextlib.closing(connection):
        connection.request("GET", path)
        return connection.getresponse().read().decode()


@test
@versions(4, 5)
@within(90)
def the_state_topic_at_the_other_broker_follows_the_connection(version):
    with Mosquitto("allow_anonymous true") as far, Line(far.port) as line, \
            Site(line.port, {"both": "#"}, state_topic="site/state",
                 protocol_version="5.0" if version == 5 else "3.1.1") as site:
        def await_state(state):
            site.until(lambda: cluster.retained(far, "site/state") == state)

        await_state(b"1")
        line.cut()
        await_state(b"0")
        line.mend()
        site.await_bridge(retained_synced=True)
        await_state(b"1")
        assert cluster.retained(site, "site/state") is None
        site.stop()
        await_state(b"0")


@test
@within(90)
def the_local_state_topic_follows_the_connection_and_is_not_forwarded():
    with Mosquitto("allow_anonymous true") as far, Line(far.port) as line:
        far.client("").published("state", b"of another site", 1, retain=True)
        site = Site(line.port, {"both": "#"}, local_state_topic="state")
        site.settings["plugins"].append({"name": "persist", "path": os.path.join(site.dir, "journal")})

        def watch():
            reader = site.client("")
            reader.subscribed("state", qos=1)
            return lambda state: reader.expect_publish("state", state, timeout=60)

        line.cut()
        with site:
            expect = watch()
            expect(b"0")
            for change, state in ((line.mend, b"1"), (line.cut, b"0"), (line.mend, b"1")):
                change()
                expect(state)
            site.await_bridge(retained_synced=True)
            site.client("").published("state", b"0", 1, retain=True)    # like the late word of another node
            expect(b"0")
            expect(b"1")
            site.client("").published("other", b"commits the journal", 1, retain=True)
            site.kill()
            line.cut()
            site.start()
            expect = watch()
            expect(b"0")
            line.mend()
            expect(b"1")
            site.await_bridge(retained_synced=True)
            site.settings["plugins"][0]["remotes"] = []
            site.reload()
            expect(b"0")
        assert cluster.retained(far, "state") == b"of another site"


@test
@within(180)
def the_node_that_runs_the_bridge_sets_the_local_state_topic_of_all_nodes():
    with Cloud() as cloud, Line(cloud.port) as line, contextlib.ExitStack() as stack:
        nodes = stack.push(Secured(secured=True))

        def await_state(state, *where):
            for node in where:
                wait_until(lambda: cluster.retained(node, "state") == state, 60, node.log)

        for node in nodes.nodes:
            node.settings["plugins"].append({"name": "bridge", "remotes": [
                {"name": "far", "address": "mqtt://127.0.0.1:%d" % line.port, "topics": [OUT], "client_id": "site",
                 "local_state_topic": "state"}]})
        cluster.start_together(*nodes.nodes)
        cluster.await_whole(nodes.nodes)
        runner, _ = wait_until(lambda: next((node for node in nodes.nodes if node.answer(
            "counters", counter="vibemq_bridge_connected")[0]["value"]), None), 60)
        await_state(b"1", *nodes.nodes)
        others = [node for node in nodes.nodes if node is not runner]
        reader = others[0].client("")
        reader.subscribed("state")
        reader.expect_publish("state", b"1")
        others[1].stop()
        others[1].start()
        cluster.await_whole(nodes.nodes)
        reader.expect_quiet()
        runner.kill()
        line.cut()
        await_state(b"0", *others)
        line.mend()
        await_state(b"1", *others)


class Holder(Cloud):
    """It holds messages with QoS 2 until their PUBREL, and repeats its PUBRECs behind each CONNACK."""

    def __init__(self):
        super().__init__()
        self.held, self.released, self.completed, self.is_mute = {}, [], [], False

    def take_connect(self, sock, body):
        super().take_connect(sock, body)
        sock.sendall(b"".join(p.ack(p.PUBREC, self.version, one) for one in self.held))
        return True

    def take(self, sock, first, body):
        if first >> 4 == p.PUBREL and p.Reader(body).u16() in self.held:
            self.released.append(self.held.pop(p.Reader(body).u16()))
        if first >> 4 == p.PUBCOMP:
            self.completed.append(p.Reader(body).u16())
        return super().take(sock, first, body)

    def take_publish(self, sock, message):
        if message.qos == 2:
            self.held.setdefault(message.id, message.payload)
        return self.is_mute or super().take_publish(sock, message)


@test
@versions(4, 5)
@within(90)
def acknowledgements_of_unknown_messages_are_answered_and_double_nothing(version):
    with Holder() as far, \
            Site(far.port, OUT, {"in": "in"}, protocol_version="5.0" if version == 5 else "3.1.1") as site:
        site.await_bridge()
        far.held[77] = b"stray"
        far.sock.sendall(p.ack(p.PUBREC, version, 77) + p.ack(p.PUBREL, version, 78) + p.ack(p.PUBACK, version, 79))
        site.until(lambda: (far.released, far.completed) == ([b"stray"], [78]))
        far.is_mute = True
        site.client("writer").published("out/a", b"once", 2)
        site.until(lambda: far.held)
        far.is_mute = False
        far.close_connections()
        site.until(lambda: len(far.released) > 1)
        site.await_bridge(state="connected", backlog=0)
        far.held[1] = b"of a lost session"
        site.stop()
        site.start()
        site.until(lambda: not far.held)
        site.client("writer").published("out/a", b"last", 2)
        site.until(lambda: b"last" in far.released)
        assert far.released == [b"stray", b"once", b"of a lost session", b"last"], far.released


@test
@within(90)
def operators_see_the_state_the_backlog_and_the_last_error():
    with Cloud() as cloud, Line(cloud.port) as line:
        site = Site(line.port, OUT, address="mqtt://user:secret@127.0.0.1:%d" % line.port)
        site.settings["plugins"].append({"name": "http", "address": "127.0.0.1:0"})
        with site:
            site.await_bridge()
            assert "last_error" not in site.bridge()
            assert 'vibemq_bridge_up{bridge="far"} 1\n' in get(site, "/metrics")
            site.client("bridge.far", clean=False).subscribed("out/#", qos=1)     # this one is no bridge
            line.cut()
            site.await_outage()
            writer = site.client("writer")
            for _ in range(30):
                writer.published("out/a", b"x", 1)
            site.await_bridge(backlog=30, sent=0, address="127.0.0.1:%d" % line.port)
            assert site.bridge()["last_error"]
            table = control.vibemqctl(site, "bridges")
            assert "far" in table and "30" in table and "secret" not in table, table
            metrics = get(site, "/metrics")
            assert 'vibemq_bridge_up{bridge="far"} 0\n' in metrics
            assert 'vibemq_bridge_backlog_messages{bridge="far"} 30\n' in metrics
            assert json.loads(get(site, "/api/bridges").splitlines()[0])["backlog"] == 30
            line.mend()
            site.await_bridge(state="connected", backlog=0, sent=30, dropped=0)


@test
@within(60)
def a_reload_connects_only_those_bridges_again_that_have_changed():
    with Cloud() as first, Cloud() as second:
        site = Site(first.port, OUT)
        word = os.path.join(site.dir, "word")
        other = {"client_id": "site.other",
                 "name": "other", "address": "mqtt://127.0.0.1:%d" % second.port, "topics": [OUT], "username": "u",
                 "password_file": word}
        remotes = site.settings["plugins"][0]["remotes"]
        remotes.append(other)

        def write_password(text):
            with open(word, "w", encoding="ascii") as file:
                file.write(text)

        def check(n_second):
            site.reload()
            for name in ("far", "other"):
                site.await_bridge(name)
            assert (len(first.attempts), len(second.attempts)) == (1, n_second)

        write_password("one\n")
        with site:
            check(1)
            remotes.reverse()
            check(1)
            write_password("two\n")
            check(2)
            other["topics"] = [dict(OUT, qos=1)]
            check(3)
            other["max_rate"] = 5
            check(4)
            site.client("writer").published("out/a", b"x", 1)
            site.until(lambda: first.payloads() == second.payloads() == [b"x"])


@test
@within(60)
def the_password_file_may_be_saved_by_any_editor():
    for content in ("pass word".encode("utf-16"), b"\xef\xbb\xbfpass word\r\n", b"\npass word\n"):
        with Cloud() as cloud:
            site = Site(cloud.port, OUT, username="u")
            site.remote["password_file"] = os.path.join(site.dir, "word")
            with open(site.remote["password_file"], "wb") as file:
                file.write(content)
            with site:
                site.await_bridge()
                assert cloud.connects[0].body.endswith(b"\0\x01u\0\x09pass word"), cloud.connects[0]


@test
def an_empty_password_file_is_named():
    with Cloud() as cloud:
        site = Site(cloud.port, OUT, username="u")
        site.remote["password_file"] = os.path.join(site.dir, "word")
        with open(site.remote["password_file"], "wb") as file:
            file.write(b"\n")
        with site:
            site.await_bridge()
            assert site.logged("/word has no password"), site.log()


@test
@within(90)
def filters_beyond_the_limits_of_a_service_are_named():
    filters = ["t" * 256, "u" * 257, "/".join("12345678"), "/".join("123456789"), *("in/%d" % n for n in range(47))]
    with Cloud() as cloud, Site(cloud.port, OUT, *({"in": one} for one in filters), service="aws") as site:
        site.await_bridge()
        for line in ("256 bytes.*filter=uuu", "8 levels.*filter=1/2/3/4/5/6/7/8/9", "50 subscriptions.*filter=in/46"):
            assert site.logged(line), site.log()
        assert site.log().count("may refuse") == 3, site.log()


@test
@within(90)
def an_older_protocol_is_only_advised_after_a_connack():
    class Answering(Server):
        def serve(self, sock):
            with sock.makefile("rb") as stream:
                read_packet(stream)
                sock.sendall(answer)
                stream.read()

    for answer, advice in ((b"HTTP/1.1 400 Bad Request\r\n\r\n", "check the port"),
                           (b"\x15\3\3\0\2\2\x46", "mqtts://"), (b"\x20\2\0\0", "protocol_version: 3.1.1")):
        with Answering() as far, Site(far.port, OUT) as site:
            site.until(lambda: "last_error" in site.bridge())
            assert advice in site.bridge()["last_error"], site.bridge()


@test
def a_stop_while_connecting_sends_no_packet_before_connect():
    class Silent(Server):
        def serve(self, sock):
            firsts.append(sock.recv(1))

    firsts = []
    # With these options CONNECT is delayed.
    with Silent() as far, Site(far.port, {"in": "#"}, protocol_version="3.1.1") as site:
        site.until(lambda: far.sockets)
        site.stop()
        site.until(lambda: firsts)
        assert set(firsts) <= {b"", b"\x10"}, firsts


@test
def mistakes_in_the_options_for_the_other_broker_are_found():
    right = {"client_id": "site", "address": "mqtt://a", "topics": [OUT]}
    for wrong, why in (({"alpn": "mqtt"}, "alpn: it needs an address with mqtts://"),
                       ({"state_topic": "a/#"}, "state_topic: .* is not a topic"),
                       ({"local_state_topic": "a/+"}, "local_state_topic: .* is not a topic"),
                       ({"max_qos": 3}, "max_qos"), ({"service": "google"}, "service")):
        broker = Daemon({"plugins": [{"name": "bridge", "remotes": [dict(right, **wrong)]}]})
        try:
            assert broker.spawn(["--check-config"]).wait_exit() != 0
            assert broker.logged(why), broker.log()
        finally:
            broker.close()


run(lambda one: contextlib.nullcontext())
