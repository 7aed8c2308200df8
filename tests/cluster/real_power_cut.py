#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""real_power_cut.py - brokers on ext4 images, which lose all that was not synced when they are shut down

The mounts exist only in a namespace of this process, and a loop device of `mount -o loop` ends with its mount.
So nothing stays mounted or attached, even if the test is killed.
"""
import contextlib
import fcntl
import os
import pathlib
import struct
import subprocess
import tempfile

from lib.backlogs import backend, drain, leave, pile_up
from lib.cluster import all_retained, await_whole, start_together
from lib.control import with_control
from lib.daemon import Daemon, libc
from lib.dead_nodes import UNLIMITED, Nodes, await_known, crash, find_session, leave_session, publish, take
from lib.tap import run, skip, test, within
from lib.verdicts import HEALTHY, await_output
from lib.wait import wait_until

NO_LOOP_DEVICES = "this user or machine cannot mount loop devices"
CLONE_NEWNS, LOOP_MAJOR, LOOP_GET_STATUS64, LOOP_INFO_BYTES = 0x20000, 7, 0x4C05, 232
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
CUTS, JOBS_PER_CUT = 3, 700


def succeeds(*words):
    return subprocess.run(words, capture_output=True, check=False).returncode == 0


def is_backed_by(device, image):
    """Whether the device with this number is a loop device of exactly that file."""
    if os.major(device) != LOOP_MAJOR:
        return False
    name = pathlib.Path("/sys/dev/block/%d:%d" % (LOOP_MAJOR, os.minor(device))).resolve().name
    with open("/dev/" + name, "rb") as loop:
        backing = struct.unpack_from("QQ", fcntl.ioctl(loop, LOOP_GET_STATUS64, bytes(LOOP_INFO_BYTES)))
        return os.fstat(loop.fileno()).st_rdev == device and backing == (image.stat().st_dev, image.stat().st_ino)


class Disk:
    def __init__(self, folder):
        self.path = pathlib.Path(tempfile.mkdtemp(dir=folder))
        self.image = self.path.with_suffix(".img")
        self.persist = {"name": "persist", "path": self.path / "journal", "file_size": "256KiB"}
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", self.image, "512M"], stdout=subprocess.DEVNULL, check=True)
        if not self.mount():
            skip(NO_LOOP_DEVICES)

    def mount(self):
        """The options keep ext4 from saving by itself what a program has not synced."""
        return succeeds("mount", "-t", "ext4", "-o", "loop,commit=600,noauto_da_alloc", self.image, self.path)

    def shut_down(self):
        """Nothing reaches the image after this. The call would stop any ext4 or XFS, also that of the machine,
        so the check is made on the same descriptor, and is no assertion, which Python can leave out."""
        fd = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            if not is_backed_by(os.fstat(fd).st_dev, self.image):
                raise RuntimeError("%s is not the mount of %s" % (self.path, self.image))
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(fd)

    def mount_again(self):
        """A killed stand-in may still have a file open."""
        wait_until(lambda: succeeds("umount", self.path), 60, "the unmounting of %s" % self.path)
        assert self.mount()


@contextlib.contextmanager
def private_folder(_):
    """A folder in memory, which only this process and its children see."""
    if os.geteuid() != 0 or libc.unshare(CLONE_NEWNS) != 0 or not succeeds("mount", "--make-rprivate", "/"):
        skip(NO_LOOP_DEVICES)
    with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
        if not succeeds("losetup", "--find") or not succeeds("mount", "-t", "tmpfs", "none", folder):
            skip(NO_LOOP_DEVICES)
        try:
            yield folder
        finally:
            subprocess.run(["umount", "--lazy", folder], check=True)


def cut_power(brokers, disks):
    for broker in brokers:
        broker.freeze()
    for disk in disks:
        disk.shut_down()
    for broker in brokers:
        crash(broker)
    for disk in disks:
        disk.mount_again()
    start_together(*brokers)


def check_cuts(brokers, disks, await_service=lambda: None):
    """Sessions, short and long queues and retained messages survive, and no QoS 2 message comes twice."""
    first, last, retained = brokers[0], brokers[-1], {}
    leave(backend(first))
    for broker in brokers:
        leave_session(broker, broker.name, qos=2)
        await_known(broker, last)
    for cut in range(CUTS):
        payloads = [b"%d %d" % (cut, i) for i in range(10)]
        pile_up(first, range(cut * JOBS_PER_CUT, (cut + 1) * JOBS_PER_CUT))
        wait_until(lambda: len(list(disks[0].path.glob("journal/segments/*.seg"))) > cut, 60, "a new segment")
        publish(last, *payloads)
        retained["kept/%d" % cut] = b"x"
        last.client().published("kept/%d" % cut, b"x", 1, retain=True)
        cut_power(brokers, disks)
        await_service()
        for broker in brokers:
            client = find_session(broker, broker.name)
            assert take(client, *payloads) == payloads
            client.disconnect()
            wait_until(lambda: all_retained(broker, "kept/#") == retained, 60, lambda: all_retained(broker, "kept/#"))
    jobs = list(range(CUTS * JOBS_PER_CUT))
    assert drain(backend(first, session_present=1), jobs[-1]) == jobs
    await_output(first, "health", "healthy", HEALTHY)


@test
@within(120)
def a_cut_loses_what_was_not_synced_and_hits_only_its_own_image(folder):
    disk, other = Disk(folder), Disk(folder)
    other.image = disk.image
    with contextlib.suppress(RuntimeError):
        other.shut_down()
    (other.path / "file").write_text("it still works")

    def is_write_lost():
        """The kernel may write a page at any time, as when another program syncs all disks."""
        (disk.path / "file").write_text("synced")
        assert succeeds("sync", "--file-system", disk.path)
        with open(disk.path / "file", "r+", encoding="ascii") as file:
            file.write("cached")
        disk.shut_down()
        disk.mount_again()
        return (disk.path / "file").read_text() == "synced"
    wait_until(is_write_lost, 60, "the loss of a write")


@test
@within(300)
def a_single_broker_keeps_all_that_it_has_acknowledged(folder):
    disk = Disk(folder)
    with with_control(Daemon(dict(UNLIMITED, plugins=[disk.persist]))) as broker:
        check_cuts([broker], [disk])


@test
@within(400)
def three_nodes_that_lose_power_together_keep_all_that_they_have_acknowledged(folder):
    disks = [Disk(folder) for _ in range(3)]
    nodes = Nodes()
    for node, disk in zip(nodes.nodes, disks):
        node.settings["plugins"].append(disk.persist)
    with nodes:
        check_cuts(nodes.nodes, disks, lambda: await_whole(nodes.nodes))


run(given=private_folder)
