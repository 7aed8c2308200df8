# SPDX-License-Identifier: Apache-2.0
"""keyed_progress.py - the order of a keyed group across nodes costs neither a job nor the group's progress"""
import contextlib
import os
import pathlib
import select
import time
from unittest import mock

from lib import disks, packet as p
from lib.backlogs import leave
from lib.daemon import BUILD
from lib.keyed import BOUNDS, LARGE, ON_DISK, WAIVED, Devices, await_jobs, await_on_disk, hire, make_nodes, sum_counter
from lib.pair import await_filters
from lib.pools import Mortal, finish, hold, of_group, work_until
from lib.tap import config, figure, reason_codes, run, test, within
from lib.users import PASSWORD, write, write_users
from lib.wait import wait_until

MOST_SKIPPED = 16000
QUOTA = 1200
SPARE_MIB = 8       # beyond queue_memory, for what nodes send before they know their credit


@contextlib.contextmanager
def for_test(one):
    """`prepare` is a context that changes the nodes before they start."""
    how = dict(one.config)
    prepare = how.pop("prepare", contextlib.nullcontext)
    with contextlib.closing(make_nodes(**how)) as nodes, prepare(nodes), nodes:
        yield nodes


def hire_with_keys(nodes, devices, *places):
    """Each worker has its keys in `keys`."""
    workers = [hire(nodes, nodes[i], "w%d" % n, window=32, expiry=1000) for n, i in enumerate(places)]
    finish(workers, len(devices.roam([nodes[1]], 1, keys=range(20))))
    for worker in workers:
        worker.keys = [devices.origins[job].key for job in worker.jobs]
    return workers


def expect_progress(worker, jobs):
    assert jobs
    started = time.monotonic()
    await_jobs([worker], jobs)
    figure("%d jobs took %.1f s" % (len(jobs), time.monotonic() - started))


def expect_waiver(nodes):
    wait_until(lambda: sum_counter(nodes, WAIVED) > 0 and any(node.logged("out of order") for node in nodes), 60,
               "the counter and the line in the log")


# ---- members and jobs ----

def pass_hung_member(nodes, places, n, size=0):
    """The jobs of the hung member fill the queue of node1. Those that are published at other nodes must go on."""
    devices = Devices(size=size)
    hung, other = hire_with_keys(nodes, devices, *places)
    devices.send(nodes[1], hung.keys[0], n)
    if size > 0:
        await_on_disk(nodes[1])
    devices.send(nodes[1], other.keys[0], 50)
    for _ in range(2):
        expect_progress(other, devices.roam([nodes[2], nodes[3]], 40, other.keys[1:3]))
    devices.send(nodes[1], other.keys[0], 50)
    devices.finish([hung, other])


@test
@within(180)
def few_jobs_for_a_hung_member_hold_up_no_job_at_any_node(nodes):
    devices = Devices()
    hung, *others = hire_with_keys(nodes, devices, 2, 2, 3)
    devices.roam(nodes.nodes, 60, hung.keys[:1])
    for other in others:
        expect_progress(other, devices.roam(nodes.nodes, 50, other.keys[:2]))
    devices.finish([hung, *others])


@test
@within(180)
def many_jobs_for_a_hung_member_on_its_own_node_hold_up_no_other_node(nodes):
    pass_hung_member(nodes, (1, 2), MOST_SKIPPED + 1000)
    expect_waiver(nodes.nodes)


@test
@within(180)
def many_jobs_for_a_hung_member_beside_a_working_one_hold_up_no_other_node(nodes):
    """Its neighbour works until the queue of their node has too many jobs to skip."""
    devices = Devices()
    hung, neighbour, other = hire_with_keys(nodes, devices, 2, 2, 3)
    devices.send(nodes[1], hung.keys[0], MOST_SKIPPED - 1000)
    expect_progress(neighbour, devices.roam(nodes.nodes, 40, neighbour.keys[:2]))
    devices.send(nodes[1], hung.keys[0], 2000)
    expect_progress(other, devices.roam([nodes[1], nodes[3]], 40, other.keys[:2]))
    devices.finish([hung, neighbour, other])


@test
@within(180)
@config(limits=ON_DISK)
def jobs_on_disk_for_a_hung_member_hold_up_no_other_node(nodes):
    pass_hung_member(nodes, (3, 2), 1500, LARGE)


@test
@within(180)
def a_long_run_of_jobs_for_a_slow_member_holds_up_no_other_node(nodes):
    devices = Devices()
    slow, other = hire_with_keys(nodes, devices, 1, 2)
    devices.send(nodes[1], slow.keys[0], MOST_SKIPPED + 4000)
    (job,) = devices.send(nodes[2], other.keys[0], 1)
    while other.work() and job not in other.jobs:
        assert slow.read() < 1000, "the other member waits for the slow one"
        if slow.unfinished:
            slow.client.ack(p.PUBACK, slow.unfinished.pop(0).id)
        time.sleep(0.02)    # the slow member's work
    devices.finish([slow, other])
    expect_waiver([nodes[2]])


@test
@within(180)
@config(copy=False)
def a_job_does_not_expire_while_it_waits_for_another_node(nodes):
    worker, devices, publisher = hire(nodes, nodes[1], window=100), Devices(), nodes[1].client()
    devices.send(nodes[3], 3, 2000)
    hold([worker], 100)
    nodes[3].freeze()
    work_until([worker], lambda: of_group(nodes[1], "backlog", node="node1") == 0)
    worker.work()
    publisher.publish("jobs/urgent", b"-1", 1, properties={"message_expiry_interval": 2})
    await_jobs([worker], [-1])
    nodes[3].thaw()


@test
@within(180)
def a_failing_job_holds_up_no_other_key(nodes):
    worker, devices = Mortal([nodes[2]], [0]), Devices()
    await_filters(nodes[2], nodes[1], nodes[3])
    held = devices.send(nodes[1], "bad", 1)
    worker.work_until(lambda: of_group(nodes[2], "postponed") == 1)
    held += devices.send(nodes[1], "bad", 100)
    others = [job for node in nodes.nodes for job in devices.send(node, node.name, 100)]
    worker.finish(others)
    worker.fatal = ()
    worker.finish(held + others)
    assert not devices.find_late(worker.done, "connection"), worker.done


@contextlib.contextmanager
def with_rights(nodes):
    acl = "topic #\ntopic $known/#\nuser clerk\ntopic read #\nuser north\ntopic read jobs/north\n"
    for node in nodes.nodes:
        node.settings["plugins"].append({"name": "auth", "users": write_users(node, "clerk", "north"),
                                         "acl": write(node, "acl", acl), "allow_anonymous": True})
    yield


@test
@within(180)
@config(prepare=with_rights)
def jobs_that_no_connected_member_may_read_hold_up_no_others(nodes):
    clerk, devices = {"name": "clerk", "username": "clerk", "password": PASSWORD, "expiry": 1000}, Devices()
    leave(hire(nodes, nodes[1], **clerk))
    devices.roam(nodes.nodes, 100, ["south"])
    north = hire(nodes, nodes[2], username="north", password=PASSWORD)
    expect_progress(north, devices.roam(nodes.nodes, 100, ["north"]))
    devices.finish([north, hire(nodes, nodes[1], session_present=True, **clerk)])
    assert set(north.topics) == {"jobs/north"}


# ---- nodes and disks ----

def pile_up(nodes, size=0):
    """node3 has the oldest jobs for the worker at node1. Also returns the jobs that wait at the other nodes."""
    worker, devices = hire(nodes, nodes[1]), Devices(size=size)
    devices.send(nodes[3], 3, 600)
    newer = devices.send(nodes[1], 1, 100) + devices.send(nodes[2], 2, 100)
    finish([worker], 20)
    return worker, devices, newer


@test
@within(180)
@config(copy=False)
def the_group_goes_on_while_the_node_with_the_oldest_jobs_is_frozen(nodes):
    worker, devices, newer = pile_up(nodes)
    nodes[3].freeze()
    expect_progress(worker, newer)
    expect_progress(worker, devices.send(nodes[2], 2, 100))
    nodes[3].thaw()
    devices.send(nodes[3], 3, 100)
    devices.finish([worker])
    expect_waiver(nodes.nodes)


@test
@within(180)
def the_group_goes_on_when_the_node_with_the_oldest_jobs_dies(nodes):
    worker, devices, newer = pile_up(nodes)
    nodes.crash(nodes[3])
    expect_progress(worker, newer)
    devices.finish([worker], may_repeat=True)


@test
@within(180)
@config(limits=ON_DISK)
def the_group_goes_on_when_a_node_stops_with_the_oldest_jobs_on_disk(nodes):
    worker, devices, newer = pile_up(nodes, LARGE)
    await_on_disk(nodes[3])
    nodes[3].stop()
    expect_progress(worker, newer + devices.send(nodes[1], 1, 100) + devices.send(nodes[2], 2, 100))
    devices.finish([worker])
    expect_waiver(nodes.without(nodes[3]))


@test
@within(180)
@config(copy=False, limits=ON_DISK)
def the_group_goes_on_while_the_disk_with_the_oldest_jobs_hangs(nodes):
    switch = pathlib.Path(nodes[3].dir, "hang")
    nodes[3].stop()
    with mock.patch.dict(os.environ, VMQ_HANG_WHILE=str(switch), VMQ_HANG_SEGMENTS_WHILE=str(switch),
                         ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
                         LD_PRELOAD=os.path.join(BUILD, "tests", "fake", ".libs", "hanging_disk.so")):
        nodes[3].start()
    worker, devices, newer = pile_up(nodes, LARGE)
    switch.touch()
    devices.clients[3].publish("jobs/3", b"%d" % devices.number(3, 1)[0], 1)
    expect_progress(worker, newer + devices.send(nodes[2], 2, 100))
    assert not select.select([devices.clients[3].socket], [], [], 0)[0], "the disk does not hang"
    switch.unlink()
    devices.finish([worker])


@contextlib.contextmanager
def with_small_disk(nodes):
    with disks.mounted(nodes[3], nodes[3].folder, "64m") as nodes.disk:
        yield


@test
@within(180)
@config(copy=False, prepare=with_small_disk)
@reason_codes
def a_node_with_a_full_disk_holds_up_no_member_at_another_node(nodes):
    devices = Devices()
    sick, other = hire_with_keys(nodes, devices, 3, 1)
    devices.send(nodes[3], other.keys[0], 300)
    filler = nodes[3].client()
    disks.fill(nodes.disk)
    wait_until(lambda: filler.expect(p.PUBACK, id=filler.publish("a", bytes(100000), 1, retain=True)).reason >= 0x80,
               60, "a refusal")
    devices.send(nodes[2], sick.keys[0], 200)
    expect_progress(other, devices.roam([nodes[1], nodes[2]], 100, other.keys[1:3]))
    (nodes.disk / "other").unlink()
    # The recovery closes the link, and so gives the keys of the member there to the other one for a moment.
    await_jobs([sick, other], range(len(devices.origins)))
    assert not devices.find_late([job for job in other.jobs if devices.origins[job].key in other.keys], "connection")


# ---- limits ----

@test
@within(180)
@config(limits={"max_queued_messages": QUOTA})
def full_queues_at_all_nodes_are_merged_without_a_loss(nodes):
    leave(hire(nodes, nodes[1]))
    devices = Devices()
    devices.roam(nodes.nodes, QUOTA // 6)
    devices.finish([hire(nodes, nodes[1], window=32)])


@test
@within(180)
@config(limits={"max_queued_messages": QUOTA}, on_disk=False)
def a_queue_does_not_overflow_while_older_jobs_of_other_nodes_are_served(nodes):
    """The worker is four times as fast as the publisher at its node, whose queue has room for 400 more jobs."""
    leave(hire(nodes, nodes[1]))
    devices = Devices()
    for node in reversed(nodes.nodes):
        devices.send(node, node.i, QUOTA - 400 if node.i == 1 else QUOTA)
    worker = hire(nodes, nodes[1])
    for n in range(20, 2 * QUOTA, 20):
        work_until([worker], lambda: len(worker.jobs) >= n)
        devices.send(nodes[1], 1, 5)
    assert sum_counter(nodes.nodes, "vibemq_dropped_queue_full_total") == 0
    devices.finish([worker])
    expect_waiver(nodes.nodes)


@test
@within(180)
@config(limits={"queue_memory": "4MiB"})
def jobs_that_are_sorted_in_obey_queue_memory(nodes):
    """Other nodes have 23 MiB for a hung member, which belong before the segments of node1. Its neighbour is idle."""
    devices = Devices(size=30000)
    hung, other = hire_with_keys(nodes, devices, 1, 1)
    first = devices.send(nodes[1], other.keys[0], 40)       # keeps it busy for now
    devices.roam([nodes[2], nodes[3]], 400, hung.keys[:1])
    devices.send(nodes[1], hung.keys[0], 200)
    await_on_disk(*nodes.nodes)
    await_jobs([other], first)
    other.work()
    expect_waiver([nodes[1]])
    wait_until(lambda: 0 < sum_counter([nodes[1]], "vibemq_message_payload_bytes") <= (4 + SPARE_MIB) << 20, 60,
               "less payload in memory")
    devices.finish([hung, other])


@test
@within(180)
@config(strategy="round_robin")
def a_group_with_several_members_and_without_a_key_sends_no_bounds(nodes):
    workers = [hire(nodes, nodes[1], name) for name in ("one", "two")]
    await_jobs(workers, Devices().roam(nodes.nodes, 30))
    assert [node.answer("counters", counter=BOUNDS)[0]["value"] for node in nodes.nodes] == [0] * 3


run(given=for_test)
