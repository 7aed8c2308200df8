# SPDX-License-Identifier: Apache-2.0
"""health.py - runs contrib/docker/health on brokers that are ready, full, waiting, hanging or stopped"""
import os
import subprocess

from lib import daemon
from lib.control import ask, with_control
from lib.tap import config, run, skip, test
from lib.wait import wait_until

HEALTH = os.path.join(os.environ.get("VMQ_TOP_SRCDIR", os.getcwd()), "contrib/docker/health")


NO_ANSWER = (1, "no answer to an MQTT handshake")       # within 2 s


class ProbedDaemon(daemon.Daemon):
    def __init__(self, settings):
        super().__init__(settings)
        self.settings["status_file"] = os.path.join(self.dir, "status")

    def probe(self, *arguments):
        """Returns the exit status and the output. A check that has waited for the broker in vain is repeated."""
        for _ in range(5):
            result = self.probe_once(*arguments)
            if result != NO_ANSWER:
                break
        return result

    def probe_once(self, *arguments):
        environment = dict(os.environ, VIBEMQ_HEALTH_PORT=str(self.addresses[0][1]),
                           VIBEMQ__STATUS_FILE=self.settings["status_file"])
        done = subprocess.run(["bash", HEALTH, *arguments], env=environment, text=True, timeout=60, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        return done.returncode, done.stdout.strip()

    def passes(self, *checks):
        return [self.probe(check)[0] == 0 for check in checks]


@test
def a_ready_broker_passes_all_checks(broker):
    assert broker.passes("live", "healthy", "ready") == [True] * 3
    assert broker.probe() == (0, "")
    assert broker.probe("lvie")[0] == 64


@test
@config(limits={"memory_limit": 1024})
def at_the_memory_limit_a_broker_stays_ready_for_clients_that_have_a_session(broker):
    wait_until(lambda: broker.logged("limits.memory_limit of 1 KiB is reached"), 10, broker.log)
    assert broker.passes("live", "healthy", "ready") == [True] * 3


@test
@config(limits={"max_connections": 1})
def at_the_limit_of_connections_a_broker_is_live_and_healthy_but_not_ready(broker):
    client = broker.client("only")
    for _ in range(10):     # the connection may be closed before, while and after the probe writes
        assert broker.passes("live", "healthy", "ready") == [True, True, False]
    client.pinged()


class DaemonWithFewDescriptors(ProbedDaemon):
    def __init__(self, settings):
        super().__init__(settings)
        wrapper = os.path.join(self.dir, "vibemqd")
        with open(wrapper, "w", encoding="utf-8") as file:
            file.write('#!/bin/sh\nulimit -n 100\nexec "%s" "$@"\n' % self.binary)
        os.chmod(wrapper, 0o755)
        self.binary = wrapper


@test
@config(limits={"connect_timeout": "1h"})       # silent connections keep their descriptors
def without_free_descriptors_a_broker_is_live_and_healthy_but_not_ready(broker):
    """It can still open its own files, as the reload shows."""
    with DaemonWithFewDescriptors({"limits": broker.settings["limits"]}) as full:
        client = full.client("first")
        wait_until(lambda: full.open() and full.logged("a connection was refused.*raise LimitNOFILE"), 10, full.log)
        for _ in range(10):
            assert full.passes("live", "healthy", "ready") == [True, True, False], full.log()
        full.reload(limits={"max_qos": 1})
        client.pinged()


@test
def operators_are_told_while_clients_have_all_descriptors(_):
    with with_control(DaemonWithFewDescriptors({"limits": {"connect_timeout": "1h"}})) as full:
        clients = []
        wait_until(lambda: clients.append(full.open()) or full.logged("a connection was refused"), 10, full.log)
        verdict = ask(full, "health")[0]
        assert (verdict["health"], verdict["cause"]) == ("degraded", "descriptors"), verdict
        for client in clients:
            client.drop()
        wait_until(lambda: ask(full, "health")[0]["health"] == "healthy", 20)


@test
@config(plugins=[{"name": "cluster", "gossip_addr": "127.0.0.1:0", "peer_addr": "127.0.0.1:0",
                  "seeds": ["127.0.0.1:1"], "join_timeout": "1h"}])
def a_node_that_waits_for_others_is_live_only(broker):
    assert broker.probe("live") == (0, "")
    for check in ("healthy", "ready"):
        status, output = broker.probe(check)
        assert status == 1 and output.startswith("waiting for "), output


@test
def a_broker_that_hangs_or_has_stopped_is_not_live(broker):
    broker.freeze()
    assert broker.probe_once("live") == NO_ANSWER
    broker.thaw()
    broker.stop()
    assert broker.probe_once("live") == NO_ANSWER


def check_without_port(broker, socket):
    environment = dict(os.environ, VIBEMQ_CONTROL=socket, VIBEMQ__STATUS_FILE=broker.settings["status_file"],
                       PATH=daemon.BUILD + ":" + os.environ["PATH"])
    done = subprocess.run(["bash", HEALTH], env=environment, text=True, capture_output=True, check=False)
    return done.returncode, done.stdout.strip()


@test
def a_broker_without_a_plain_listener_is_healthy_until_it_hangs(broker):
    broker.stop()
    broker.settings["listeners"][0].update(proxy_protocol=True, allow_anonymous=True)
    with_control(broker).start()
    wait_until(lambda: check_without_port(broker, broker.control) == (0, ""), 30, "a check that passes")
    assert not broker.logged("conn: closed"), broker.log()
    broker.freeze()
    assert check_without_port(broker, broker.control) == (1, "no answer at the control socket")
    broker.thaw()


@test
def without_a_socket_and_a_port_the_status_file_decides(broker):
    assert check_without_port(broker, broker.dir + "/none") == (0, "")
    broker.stop()
    assert check_without_port(broker, broker.dir + "/none")[0] == 1


def given(one):
    if subprocess.run(["bash", "-c", "exec 3<>/dev/tcp/localhost/1"], stderr=subprocess.PIPE, text=True,
                      check=False).stderr.find("No such file") >= 0:
        skip("this bash has no /dev/tcp")
    return ProbedDaemon(one.config)


@test
def the_hook_before_a_stop_sends_all_clients_away(broker):
    broker.stop()
    with_control(broker).start()
    clients = [broker.client("c%d" % i) for i in range(3)]
    environment = dict(os.environ, VIBEMQ_CONTROL=broker.control, VIBEMQ_DRAIN_DELAY="0",
                       PATH=daemon.BUILD + ":" + os.environ["PATH"])
    subprocess.run(["bash", os.path.join(os.path.dirname(HEALTH), "drain"), "1"], env=environment, check=True)
    for client in clients:
        client.expect_end()
    assert ask(broker, "status")[0]["state"] == "draining"


run(given=given)
