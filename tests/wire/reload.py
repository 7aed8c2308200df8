# SPDX-License-Identifier: Apache-2.0
"""reload.py - SIGHUP: new options apply, or nothing changes"""
import errno
import os
import re
import select
import signal
import socket

from lib import daemon, packet as p, tiny
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.mqtt import Conversation
from lib.tap import config, run, test
from lib.wait import wait_until

LOCAL = {"address": "127.0.0.1:0"}
ELSEWHERE = {"address": "127.0.0.2:0"}
NAMED = dict(LOCAL, allow_anonymous=False)
ADMITS = [tiny.section("on_connect", "a")]      # the user "a=allow"
KEPT = "only a restart can change these, which stay as they are: "
CHECK = "; before you restart, run `vibemqd --check-config -c FILE`\n"


def count(broker, text):
    return broker.log().count(text)


def reload_invalid(broker, **settings):
    """Reloads invalid settings, and waits for the error."""
    before = count(broker, "reload failed")
    good = dict(broker.settings)
    broker.settings.update(settings)
    broker.write_settings()
    broker.signal(signal.SIGHUP)
    wait_until(lambda: count(broker, "reload failed") > before, 10, broker.log)
    broker.settings = good


def check_anonymous_refused(broker, at=0):
    conversation = broker.open(at=at)
    conversation.connect("anonymous")
    conversation.expect_refused(0x87, 5)
    broker.client("named", at=at, username="a=allow").pinged()


def check_served(host, port, client_id="c"):
    client = Conversation((host, port), 4).connected(client_id)
    client.pinged()
    client.drop()


def check_not_served(host, port):
    """The other workers stop listening a moment later."""
    def is_refused():
        try:
            Conversation((host, port), 4).drop()
        except ConnectionRefusedError:
            return True
        return False
    wait_until(is_refused, 10, "no listener at %s:%d" % (host, port))


# ---- listeners

@test
def listeners_come_and_go_and_their_clients_stay(broker):
    port = free_port(socket.SOCK_STREAM)
    first = broker.client("first")
    for _ in range(3):
        broker.reload(listeners=[{"address": "127.0.0.1:%d" % port}])
        second = Conversation(("127.0.0.1", port)).connected("second")
        check_not_served(*broker.addresses[0])
        broker.reload(listeners=[LOCAL])
        check_not_served("127.0.0.1", port)
        broker.addresses = [("127.0.0.1", int(re.findall(r"listener: listening on 127\.0\.0\.1:(\d+)", broker.log())[-1]))]
        first.pinged()
        second.pinged()
        second.drop()


@test
def a_listener_can_be_replaced_by_one_for_all_addresses(broker):
    """The kernel refuses both at the same time, unless they allow it."""
    port = free_port(socket.SOCK_STREAM)
    for _ in range(3):
        for host in ("127.0.0.1", "0.0.0.0", "[::]") if socket.has_ipv6 else ("127.0.0.1", "0.0.0.0"):
            broker.reload(listeners=[{"address": "%s:%d" % (host, port), "allow_anonymous": True}])
            check_served("127.0.0.1", port)
            if host == "127.0.0.1":
                check_not_served("127.0.0.2", port)
            else:
                check_served("127.0.0.2", port)


@test
@config(listeners=[LOCAL, LOCAL])
def another_process_cannot_take_a_port(broker):
    for address in broker.addresses:
        with socket.socket() as other:
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            try:
                other.bind(address)
            except OSError as error:
                assert error.errno == errno.EADDRINUSE, error
            else:
                raise AssertionError("another process can take the port")


@test
@config(listeners=[NAMED], plugins=ADMITS)
def a_listener_that_cannot_be_opened_changes_nothing(broker):
    """The new one that comes first is closed again."""
    port = free_port(socket.SOCK_STREAM)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = "127.0.0.1:%d" % taken.getsockname()[1]
        reload_invalid(broker, log={"connections": False}, listeners=[
            LOCAL, {"address": "127.0.0.1:%d" % port}, {"address": address}])
    assert broker.logged(r"vibemqd.yaml:\d+:\d+: .*cannot listen on %s: Address already in use" % address), broker.log()
    check_not_served("127.0.0.1", port)
    check_anonymous_refused(broker)
    assert broker.logged("connected: client=named"), broker.log()


@test
@config(listeners=[dict(ELSEWHERE, allow_anonymous=True), NAMED], plugins=ADMITS)
def options_apply_to_the_listener_with_the_same_address_in_any_order(broker):
    for listeners in ([NAMED, ELSEWHERE], [NAMED], [dict(ELSEWHERE, max_qos=1), NAMED]):
        for _ in range(2):
            broker.reload(listeners=listeners)
            check_anonymous_refused(broker)
    broker.reload(listeners=[LOCAL])
    broker.client("anonymous").pinged()


@test
@config(listeners=[LOCAL], plugins=ADMITS)
def anonymous_clients_are_disconnected_when_their_listener_wants_a_user_name(broker):
    anonymous, named = broker.client("anonymous"), broker.client("named", username="a=allow")
    broker.reload(listeners=[NAMED])
    anonymous.expect_closed(0x87)
    named.pinged()


@test
@config(listeners=[dict(LOCAL, mount_point="one/")])
def a_new_mount_point_disconnects_the_clients_that_are_outside_it(broker):
    for mount in "two/", "two/%u/":
        old = broker.client("old", username="ann")
        broker.reload(listeners=[dict(LOCAL, mount_point=mount)])
        old.expect_closed(0x87)
    inside = broker.client("inside", username="ann")
    for more in {"mount_point": "two/%u/"}, {"mount_point": "two/"}, {}:
        broker.reload(listeners=[dict(LOCAL, **more)])
        inside.pinged()
    outside = broker.client("outside")
    broker.reload(listeners=[dict(LOCAL, mount_point="two/")])
    outside.expect_closed(0x87)


# ---- other options

@test
@config(limits={"max_retained_messages": 1}, status_file="")
def all_options_of_the_broker_but_the_workers_apply(broker):
    paths = [os.path.join(broker.dir, name) for name in ("one", "two")]
    client = broker.client("c")
    client.published("a", b"x", 1, retain=True)
    for path, other in (paths, paths[::-1]):
        broker.reload(workers=3, status_file=path, limits={"max_retained_messages": 2})
        with open(path, encoding="utf-8") as file:
            assert file.read() == "ready\n"
        assert not os.path.exists(other)
    client.published("b", b"x", 1, retain=True)
    client.publish("c", b"x", 1, retain=True)
    client.expect(p.PUBACK, reason=0x97)
    assert count(broker, KEPT + "workers" + CHECK) == 2, broker.log()
    broker.reload(workers=2)
    assert count(broker, KEPT) == 2, broker.log()


@test
def a_reload_does_not_log_the_memory_limit_again(broker):
    broker.reload()
    assert count(broker, "limits.memory_limit: auto: ") == 1, broker.log()


# ---- plugins

@test
@config(**tiny.pair("on_reload", word="old"))
def one_line_names_the_changes_of_plugins_that_need_a_restart(broker):
    first, second = broker.settings["plugins"]
    third = tiny.section("on_reload", "c")
    for n in (1, 2):
        broker.reload(plugins=[dict(first, label="z", word="new"), third])
        assert count(broker, KEPT + "a.label, plugins (c is new), plugins (b was removed)" + CHECK) == n, broker.log()
    for n in (1, 2):
        broker.reload(plugins=[second, first])
        assert count(broker, KEPT + "plugins (a has another place)" + CHECK) == n, broker.log()
    broker.reload(plugins=[dict(first, word="newer"), second])
    assert count(broker, KEPT) == 4, broker.log()


@test
@config(plugins=[{"name": "cluster", "gossip_addr": "127.0.0.1:0", "peer_addr": "127.0.0.1:0", "node_id": "n1"}])
def a_change_of_the_node_id_needs_a_restart_and_every_reload_says_so(broker):
    section = broker.settings["plugins"][0]
    for n in (1, 2):
        broker.reload(plugins=[dict(section, node_id="n2", seeds=["127.0.0.1:1"])])
        assert count(broker, KEPT + "cluster.node_id, cluster.seeds" + CHECK) == n, broker.log()


@test
@config(workers=1)
def clients_are_served_while_the_next_reload_is_always_due(broker):
    """The file is a pipe, so each reload lasts until the test has sent another SIGHUP."""
    def is_answered():
        with open(path, "w") as pipe:
            os.unlink(path)
            os.mkfifo(path)
            broker.signal(signal.SIGHUP)
            pipe.write(text)
        client.send(p.PINGREQ_BYTES)
        return select.select([client.socket], [], [], 0)[0]
    client, path = broker.client("c"), broker.write_settings()
    with open(path) as file:
        text = file.read()
    os.unlink(path)
    os.mkfifo(path)
    broker.signal(signal.SIGHUP)
    try:
        assert any(is_answered() for _ in range(20))
    finally:
        broker.kill()
    os.unlink(path)
    broker.start()


@test
def a_node_is_degraded_but_ready_from_a_failed_reload_until_one_succeeds(_):
    with with_control(daemon.Daemon()) as broker:
        broker.settings["limits"] = {"max_qso": 1}
        broker.write_settings()
        assert "error" in ask(broker, "reload")[0]
        status = ask(broker, "status")[0]
        assert (status["state"], status["health"], status["cause"]) == ("ready", "degraded", "reload"), status
        broker.reload(limits={"max_qos": 1})
        assert ask(broker, "health")[0]["health"] == "healthy"


run(daemon.for_test)
