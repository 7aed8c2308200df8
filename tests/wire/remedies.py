#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""remedies.py - commands and checks tell an operator what did not happen, and why"""
import os
import socket
import subprocess

from lib.cluster import free_port
from lib.control import ask, start_vibemqctl, vibemqctl, with_control
from lib.daemon import Daemon
from lib.tap import PATIENCE, run, test
from lib.users import HASH, write
from lib.wait import wait_until

EX_CONFIG = 78


class Unstarted(Daemon):
    def __enter__(self):
        return self

    def finish(self, *arguments):
        """Returns the exit status."""
        return self.spawn(arguments).wait_exit(60)


def rules_for(address):
    return [{"name": "auth", "listeners": [{"address": address, "allow_anonymous": True}]}]


@test
def the_default_listener_can_have_rules_of_its_own(broker):
    del broker.settings["listeners"]
    broker.settings["plugins"] = rules_for("127.0.0.1:1883")
    assert broker.finish("--check-config") == 0, broker.log()
    port = free_port(socket.SOCK_STREAM)
    assert broker.finish("--check-config", "-p", str(port)) == EX_CONFIG
    assert broker.logged("no listener has this address"), broker.log()
    broker.settings["plugins"] = rules_for("127.0.0.1:%d" % port)
    assert broker.finish("--check-config") == EX_CONFIG and broker.logged("no listener has this address")
    broker.spawn(["-p", str(port)]).await_ready()
    broker.client("c").disconnect()
    broker.reload()
    client = broker.client("d")
    client.subscribed("a")
    broker.client("e").published("a", b"1", 0)
    client.expect_publish("a", b"1")


@test
def a_missing_folder_of_the_control_socket_is_named_with_its_line(broker):
    broker.settings["control"] = {"path": os.path.join(broker.dir, "missing", "control.sock")}
    place = r"vibemqd\.yaml:5:9: path: .*missing"
    assert broker.finish("--check-config") == 0 and broker.logged(place), broker.log()
    assert broker.finish() == 1 and broker.logged(place), broker.log()
    os.mkdir(os.path.join(broker.dir, "missing"))
    assert broker.finish("--check-config") == 0 and not broker.logged(place), broker.log()


@test
def a_reload_names_the_options_that_need_a_restart(broker):
    def reload(workers):
        broker.settings["workers"] = workers
        broker.write_settings()
        with start_vibemqctl(broker, "reload", stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            output, warnings = process.communicate(timeout=20 * PATIENCE)
        assert process.returncode == 0 and "reloaded" in output, (output, warnings)
        return "".join(line for line in warnings.splitlines(True) if line.startswith("vibemqctl:"))

    with_control(broker).start()
    for _ in range(2):
        assert reload(1) == ("vibemqctl: warning: only a restart can change these, which stay as they are: workers; "
                             "before you restart, run `vibemqd --check-config -c FILE`\n")
    assert reload(2) == ""


@test
def a_generated_password_that_cannot_be_printed_is_an_error(broker):
    broker.settings["plugins"] = [{"name": "auth"}]
    with open("/dev/full", "wb") as full:
        done = start_vibemqctl(with_control(broker).start(), "user", "add", "ann", "--generate",
                               stdout=full, stderr=subprocess.PIPE)
    assert "its output cannot be written" in done.communicate()[1] and done.returncode == 1


@test
def a_node_that_waits_for_its_cluster_says_so_when_it_refuses_a_change(broker):
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        seed = "127.0.0.1:%d" % silent.getsockname()[1]
        broker.settings["plugins"] = [{"name": "auth"}, {
            "name": "cluster", "node_id": "a", "gossip_addr": "127.0.0.1:%d" % free_port(socket.SOCK_DGRAM),
            "peer_addr": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM), "seeds": [seed],
            "secret_file": write(broker, "secret", "the only key of the test cluster: 1\n")}]
        with_control(broker).spawn()
        wait_until(lambda: broker.logged("waits for an answer from its seeds"), 30, broker.log)
        wait_until(lambda: seed + "/udp" in (ask(broker, "status")[0].get("hold_text") or ""), 30, broker.log)
        for words in ("user", "add", "ann", "--hash", HASH), ("ban", "c"):
            error = vibemqctl(broker, *words, status=1)
            assert "nothing was changed" in error and seed in error, error


@test
def the_verdict_names_a_closed_port_of_another_node(a):
    """With a secret the nodes cannot found their cluster, and without one they serve apart."""
    for options in {"secret_file": write(a, "secret", "the only key of the test cluster: 1\n")}, {}:
        with Unstarted(name="b") as b, socket.socket() as port_a, socket.socket() as port_b:
            seeds = ["127.0.0.1:%d" % free_port(socket.SOCK_DGRAM) for _ in range(2)]
            for node, name, seed, closed in (a, "a", seeds[0], port_a), (b, "b", seeds[1], port_b):
                closed.bind(("127.0.0.1", 0))
                node.settings["plugins"] = [{
                    "name": "cluster", "node_id": name, "gossip_addr": seed, "seeds": seeds,
                    "peer_addr": "127.0.0.1:%d" % free_port(socket.SOCK_STREAM),
                    "peer_advertise_addr": "%s:%d" % closed.getsockname(), **options}]
                with_control(node).spawn()
            wait_until(lambda: a.logged("waits for an answer from its seeds|listening"), 30, a.log)
            wait_until(lambda: "%s:%d/tcp" % port_b.getsockname() in str(ask(a, "health")), 30,
                       lambda: str(ask(a, "health")))
            assert "cluster found" not in str(ask(a, "health"))
            a.stop()


run(given=lambda _: Unstarted())
