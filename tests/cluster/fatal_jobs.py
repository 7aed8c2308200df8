# SPDX-License-Identifier: Apache-2.0
"""fatal_jobs.py - the returns of a job are counted across nodes"""
from lib import dead_nodes
from lib.control import vibemqctl
from lib.pools import POOL, Mortal, Worker, count, of_group, publish_jobs, work_until
from lib.tap import config, run, test, within


def for_test(one):
    nodes = dead_nodes.Nodes(True)
    for node in nodes.nodes:
        node.settings["limits"] = {"durable_groups": True, "groups": [{"name": "g", **one.config}]}
    return nodes


def outlive(nodes, places, **how):
    worker = Mortal([nodes[i] for i in places], [10], **how)
    dead_nodes.await_known(nodes[1], nodes[places[0]])
    publish_jobs(nodes[1].client("p"), range(100))
    worker.finish(set(range(100)) - {10})
    return worker


def gives_up(nodes, **how):
    worker = outlive(nodes, [2, 3, 1], **how)
    worker.work_until(lambda: sum(count(node, "dead_letters") for node in nodes.nodes) == 1)
    assert worker.deaths == [10] * 4, worker.deaths
    worker.fatal = ()
    vibemqctl(nodes[1], "dead-letters", "resend", POOL)
    worker.finish(range(100))


@test
@within(180)
@config(max_deliveries=4)
def a_job_that_kills_at_each_node_becomes_a_dead_letter_and_is_sent_again(nodes):
    gives_up(nodes)


@test
@within(180)
@config(max_deliveries=4)
def the_count_moves_with_a_persistent_session(nodes):
    gives_up(nodes, persistent=True, version=4)


@test
@within(180)
def a_postponed_job_outlasts_its_node(nodes):
    worker = outlive(nodes, [2])
    worker.work_until(lambda: of_group(nodes[2], "postponed") == 1)
    nodes.crash(nodes[2])
    mended = Worker(nodes[3], "mended")
    work_until([mended], lambda: 10 in mended.jobs)


@test
@within(180)
@config(strategy="by_topic")
def later_jobs_of_its_topic_wait_wherever_they_are_published(nodes):
    worker = Mortal([nodes[2], nodes[3]], [0])
    dead_nodes.await_known(nodes[1], nodes[2])
    source = nodes[1].client("p")
    publish_jobs(source, [0])
    worker.work_until(lambda: len(worker.deaths) >= 4)
    worker.nodes = [nodes[2]]
    worker.work_until(lambda: of_group(nodes[2], "postponed", node=nodes[2].name) == 1)
    for other in nodes[2], nodes[3]:
        dead_nodes.await_known(nodes[1], other)
    publish_jobs(source, range(1, 200))
    publish_jobs(source, range(200, 300), topic="jobs/b")
    worker.finish(range(200, 300))
    worker.fatal = ()
    worker.finish(range(300))
    assert worker.done[100:] == list(range(200)), worker.done


run(given=for_test)
