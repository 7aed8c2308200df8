# SPDX-License-Identifier: Apache-2.0
"""probes.py - connections of load balancers and health checks, which only test whether the broker responds"""
import os
import subprocess

from lib import daemon, packet as p
from lib.tap import config, run, test
from lib.tiny import counted, plugins, section
from lib.wait import wait_until

HEALTH = os.path.join(os.environ.get("VMQ_TOP_SRCDIR", "."), "contrib/docker/health")
CLOSED = r"info +conn: closed: client=- "
COUNTS = plugins(section("counts", "counts"))


def check_health(broker, question):
    port = str(broker.addresses[0][1])
    return subprocess.run([HEALTH, question], env=dict(os.environ, VIBEMQ_HEALTH_PORT=port), timeout=20,
                          stdout=subprocess.PIPE, check=False).returncode


@test
@config(**COUNTS)
def a_connection_without_any_data_is_counted_but_not_logged(broker):
    broker.client("c").pinged()
    before = broker.descriptors()
    probes = [broker.open() for _ in range(3)]
    wait_until(lambda: broker.descriptors() == before + 3, 10, "three more connections")
    for probe in probes:
        probe.drop()
    wait_until(lambda: broker.descriptors() == before, 10, "their end")
    assert counted(broker)["vibemq_connection_probes_total"] == 3
    assert not broker.logged(CLOSED), broker.log()


@test
@config(**COUNTS)
def a_connection_that_has_sent_data_is_logged(broker):
    broker.open().send(p.connect(5, "c")[:5])
    broker.conversations[-1].drop()
    broker.open().send(b"GET / HTTP/1.1\r\n\r\n")
    broker.conversations[-1].expect_end()
    assert "vibemq_connection_probes_total" not in counted(broker)
    assert broker.logged(CLOSED), broker.log()


@test
@config(**plugins(section("counts", "counts"), {"name": "auth"}))
def the_health_check_needs_no_password_and_is_not_logged(broker):
    statuses, before = [], broker.descriptors()

    def passes(question):
        """The check waits for 2 s only."""
        statuses.append(check_health(broker, question))
        return statuses[-1] == 0
    for question in ("live", "ready"):
        wait_until(lambda: passes(question), 10, question)
    wait_until(lambda: broker.descriptors() == before, 10, "the end of all checks")
    assert counted(broker)["vibemq_connection_probes_total"] == len(statuses)
    assert "vibemq_connects_refused_total" not in counted(broker)
    assert not broker.logged(CLOSED), broker.log()


run(daemon.for_test)
