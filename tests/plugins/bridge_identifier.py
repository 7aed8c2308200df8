# SPDX-License-Identifier: Apache-2.0
"""bridge_identifier.py - a bridge keeps its default client identifier in a new container, and at another node"""
import os
import pathlib

from lib.bridges import Site
from lib.cluster import all_retained
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.machine import need_namespaces, unshare
from lib.pair import Secured
from lib.paired import runner_of
from lib.tap import run, test, within
from lib.wait import wait_until

FIRST, SECOND = "8c33bb8253af", "3f2a9c1b7d10"      # as Docker makes them up
TOPIC = {"in": "commands/#"}
SESSION = {"clean": False, "properties": {"session_expiry_interval": 1000}}


def put_on_host(broker, host_name, is_pod=False):
    """It has this host name from its next start on."""
    need_namespaces()
    script = pathlib.Path(broker.dir, "on-host")
    if broker.binary != str(script):
        broker.program, broker.binary = broker.binary, str(script)
    script.write_text("""#!/bin/sh\n%s\nexec %s sh -c 'hostname %s && exec "$@"' - %s "$@"\n""" % (
        "export KUBERNETES_SERVICE_HOST=127.0.0.1" if is_pod else "unset KUBERNETES_SERVICE_HOST",
        " ".join(unshare("--uts")), host_name, broker.program))
    script.chmod(0o755)
    return broker


def site_on_disk(centre, **options):
    site = Site(centre.addresses[0][1], TOPIC, **options)
    site.settings["plugins"].append({"name": "persist", "path": os.path.join(site.dir, "data"), "file_size": "64KiB"})
    return site


def clients_of(centre):
    return {line["client"] for line in ask(centre, "clients") if "client" in line}


def move(centre, site, first, second, is_pod=False):
    """A command is published while the site changes its host name. Returns the identifiers that it has used."""
    before = clients_of(centre)
    with put_on_host(site, first, is_pod):
        site.await_bridge()
        oven = site.client("oven", **SESSION)
        oven.subscribed("commands/#", qos=1)
        oven.disconnect()
        site.stop()
        ask(centre, "publish", topic="commands/oven", payload="off", qos=1)
        put_on_host(site, second, is_pod).start()
        site.await_bridge()
        identifiers = clients_of(centre) - before
        if len(identifiers) == 1:
            site.client("oven", session_present=1, **SESSION).taken("commands/oven", b"off", qos=1)
        return identifiers


@test
@within(120)
def a_new_container_gets_what_has_waited_for_the_old_one(centre):
    assert move(centre, site_on_disk(centre), FIRST, SECOND) == {FIRST + ".far"}
    assert move(centre, site_on_disk(centre), "mq-x2x9k", "mq-7tq4d", is_pod=True) == {"mq-x2x9k.far"}


@test
@within(120)
def a_copy_of_a_disk_gets_its_own_identifier_with_its_host_name(centre):
    for first, second in ("image", "site"), ("model", SECOND), (FIRST, FIRST + "0"):
        assert move(centre, site_on_disk(centre), first, second) == {first + ".far", second + ".far"}


@test
@within(120)
def the_options_come_before_the_host_name(centre):
    assert move(centre, site_on_disk(centre, client_id="site"), FIRST, "other") == {"site"}
    assert move(centre, site_on_disk(centre, username="anna"), FIRST, "other") == {"anna.far"}


@test
@within(180)
def the_next_node_of_a_cluster_goes_on_with_the_same_session(centre):
    nodes = Secured(secured=True)
    remote = {"name": "far", "address": "mqtt://%s:%d" % centre.addresses[0], "topics": [TOPIC]}
    for node in nodes.nodes:
        put_on_host(node, node.name).settings["plugins"].append({"name": "bridge", "remotes": [remote]})
    with nodes:
        wait_until(lambda: sum(node.answer("bridges")[0]["state"] != "elsewhere" for node in nodes.nodes) == 1, 60)
        runner = runner_of(nodes.nodes, state="connected")
        others, before = [node for node in nodes.nodes if node is not runner], clients_of(centre)
        wait_until(lambda: all(all_retained(node, "$bridge/host/+") for node in others), 60)
        runner.stop()
        runner_of(others, state="connected")
        assert clients_of(centre) == before, (before, clients_of(centre))


run(given=lambda _: with_control(Daemon()))
