#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""verdict.py - commands, metrics and alerts show one verdict, and dead nodes stay in sight"""
import re

from lib.backlogs import backend, leave
from lib.cluster import await_map, await_whole
from lib.control import ask, vibemqctl, with_control
from lib.daemon import Daemon
from lib.dead_nodes import Nodes
from lib.etcd import Etcd
from lib.pair import Secured
from lib.pools import Worker, finish, hold, publish_jobs
from lib.tap import run, test, within
from lib.verdicts import DEGRADED, HEALTHY, NOT_SERVING, await_metrics, await_output, check_alerts
from lib.wait import wait_until
from lib.web import add_http


def with_http(nodes):
    add_http(nodes[1])
    return nodes


def lose(nodes, victim):
    nodes.crash(victim)
    await_map(nodes[1], lambda map: victim.name not in map.members)
    await_output(nodes[1], "health", victim.name + " is down", DEGRADED)


@test
@within(120)
def a_single_broker_has_a_verdict():
    broker = with_control(Daemon({"plugins": []}))
    add_http(broker)
    with broker:
        assert vibemqctl(broker, "health").split() == ["health", "healthy"]
        ask(broker, "drain")
        await_output(broker, "health", "not serving\n.*\nreason +this node is draining\nremedy .*reload", NOT_SERVING)
        check_alerts(broker, await_metrics(broker, "\nvibemq_health 2"), "VibemqDegraded", "VibemqNotServing",
                     description="this node is draining: stop it, or let clients in again with `vibemqctl reload`")


@test
@within(300)
def a_dead_node_is_shown_everywhere_and_fires_alerts_until_it_is_back():
    with with_http(Nodes()) as nodes:
        one = nodes[1]
        check_alerts(one, await_metrics(one, "\nvibemq_health 0"))
        nodes.crash(nodes[3])
        await_map(one, lambda map: map.is_served_by(nodes.nodes[:2]))
        await_output(one, "health", "^reason +node3 is down\nremedy +start or reconnect node3", DEGRADED)
        await_output(one, "status", "^node2 +ready +none +degraded .*\nnode3 +down .*\n\n.*\nreason +node3 is down")
        await_output(one, "cluster", "^health +degraded\n.*\nreason +node3 is down")
        await_output(one, "peers", "^node2 +node3 +dead; failed over")
        metrics = await_metrics(one, 'reason="node3 is down"', '_up{peer="node3"} 0', '_up{peer="node2"} 1')
        check_alerts(one, metrics, "VibemqDegraded", "VibemqPeerDown")
        assert not one.logged("(?s)node3 is down;.*(peer node3 up|debug)"), one.log()
        nodes[3].start()
        await_output(one, "health", "healthy", HEALTHY)
        ask(nodes[2], "drain")
        await_output(one, "health", "node2 reports: this node is draining", DEGRADED)


@test
@within(300)
def a_group_whose_member_hangs_on_another_node_is_named_by_each_node():
    with Nodes() as nodes:
        for node in nodes.nodes:
            node.reload(limits={"health_max_wait": "1s"})
        worker = Worker(nodes[2], "hung")
        publish_jobs(nodes[1].client(timeout=60), range(500))
        hold([worker], 4)
        await_output(nodes[3], "health", "node2 reports: the client hung holds a job of the group .share/g/", DEGRADED)
        await_output(nodes[3], "health", "node1 reports: the group .share/g/jobs/# is stuck or far behind", DEGRADED)
        dashboard = backend(nodes[2], "dashboard", filters=["news"])
        publish_jobs(nodes[1].client(timeout=60), [0], topic="news")
        await_output(nodes[3], "health", "(?s)node2 reports: the client hung.*node2 reports: the client dash", DEGRADED)
        finish([dashboard], 1)
        assert finish([worker], 500) == list(range(500))
        await_output(nodes[3], "health", "healthy", HEALTHY)


@test
@within(300)
def an_important_client_that_is_away_is_reported_once_also_after_a_move_and_a_failover():
    def await_one_report():
        def is_once():
            reasons = [line.get("reason", "") for line in ask(nodes[3], "health")]
            return ["has been away since" in reason for reason in reasons if "billing" in reason] == [True]
        wait_until(is_once, 90, lambda: ask(nodes[3], "health"))
    limits = {"health_max_wait": "1s", "clients": [{"client_id": "billing", "important": True}]}
    with Nodes(settings={"limits": limits}) as nodes:
        leave(backend(nodes[1], "billing"))
        publish_jobs(nodes[3].client(timeout=60), range(5))
        await_one_report()
        leave(backend(nodes[2], "billing", session_present=True))
        await_output(nodes[3], "health", "node2 reports: the client billing has been away", DEGRADED)
        await_one_report()
        await_whole(nodes.nodes)
        nodes.crash(nodes[2])
        await_map(nodes[1], lambda map: map.is_served_by(nodes.without(nodes[2])))
        await_one_report()


@test
@within(180)
def a_node_that_starts_does_not_call_others_down_before_they_could_answer():
    with Nodes(on_disk=True) as nodes:
        for node in nodes.nodes:
            node.freeze()
        nodes.crash(nodes[3])
        nodes[3].spawn()
        wait_until(lambda: nodes[3].logged("no majority without"), 60, nodes[3].log)
        said = str([ask(nodes[3], command) for command in ("health", "status", "cluster")]) + nodes[3].log()
        assert "has not heard from node1, node2 yet" in said and not re.search("remove|are down|'down'", said), said
        for node in nodes[1], nodes[2]:
            node.thaw()
        await_whole(nodes.nodes)


@test
@within(400)
def a_node_that_has_left_the_map_is_missed_until_it_is_replaced_or_removed():
    with with_http(Nodes(n=4)) as nodes:
        lose(nodes, nodes[4])
        await_whole(nodes.nodes[:3])
        nodes[2].stop()
        nodes[2].start()        # it has no disk, and replaces nobody
        await_whole(nodes.nodes[:3])
        await_output(nodes[2], "status", "^node4 +down")
        nodes.add().start()
        await_whole(nodes.without(nodes[4]))
        await_output(nodes[1], "health", "healthy", HEALTHY)
        lose(nodes, nodes[5])
        vibemqctl(nodes[1], "cluster", "remove", "node5")
        await_output(nodes[2], "health", "healthy", HEALTHY)
        await_metrics(nodes[1], "\nvibemq_cluster_survives 1")
        nodes[3].stop()
        await_output(nodes[1], "health", "healthy", HEALTHY)
        await_metrics(nodes[1], "\nvibemq_cluster_survives 0")


@test
@within(240)
def a_coordinator_that_is_away_fires_an_alert():
    with Etcd() as etcd, with_http(Nodes(n=1, coordinator="etcd", etcd={"endpoints": [etcd.url]})) as nodes:
        await_output(nodes[1], "health", "healthy", HEALTHY)
        etcd.kill()
        await_output(nodes[1], "health", "no failover is possible: etcd at .*\nremedy", DEGRADED)
        check_alerts(nodes[1], await_metrics(nodes[1], 'cause="coordinator"'), "VibemqDegraded")
        etcd.start()
        await_output(nodes[1], "health", "healthy", HEALTHY)


@test
@within(180)
def nodes_without_a_map_miss_a_dead_one_too():
    with Secured(n=2, gossip_interval="200ms") as nodes:
        await_output(nodes[1], "health", "node2 has not reported its health status", HEALTHY)
        nodes[2].kill()
        await_output(nodes[1], "health", "node2 is down", DEGRADED)


run()
