#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""upgrade.py - the Debian package is upgraded again and again while publishers and subscribers use the broker

dpkg renames the new files over those in use. Then debhelper's postinst restarts the service. VMQ_UPGRADES sets how
often that happens.
"""
import os
import random
import shutil
import socket
import time

from lib.checked import LOST, SEED, Publisher, Subscriber, await_messages, finish
from lib.cluster import address, free_port
from lib.managed import Managed
from lib.tap import config, diagnose, figure, run, test, within
from lib.wait import wait_until

UPGRADES = int(os.environ.get("VMQ_UPGRADES", "5"))


class InstalledBroker(Managed):
    """Runs from files of its own, and has the same address after each start.

    `start_number`: None while it stops and starts.
    """
    start_number = 0

    def __init__(self, settings):
        super().__init__(settings)
        self.addresses = [(address(1), free_port(socket.SOCK_STREAM))]
        self.settings["listeners"] = [{"address": "%s:%d" % self.addresses[0]}]
        self.settings["plugins"] = [{"name": "persist", "path": os.path.join(self.dir, "journal"),
                                     "file_size": "128KiB", "clean_after": "64KiB"}]
        self.packed = [self.binary, os.path.join(self.plugin_dir, "persist.so")]
        self.binary, self.plugin_dir = os.path.join(self.dir, "vibemqd"), self.dir
        self.unpack()

    def unpack(self):
        for path in self.packed:
            new = os.path.join(self.dir, os.path.basename(path))
            shutil.copy(path, new + ".dpkg-new")
            os.rename(new + ".dpkg-new", new)

    def await_ready(self, timeout=10):
        own = self.addresses
        super().await_ready(timeout)
        self.addresses = own
        return self

    def client_address(self):
        return self.addresses[0]

    def upgrade(self):
        """Returns how long the restart took."""
        self.unpack()
        number, self.start_number = self.start_number, None
        began = time.monotonic()
        self.restart()
        self.start_number = number + 1
        return time.monotonic() - began


class Impatient:
    """A client that only loses its connection when the broker stops, and then waits only until it is ready."""
    lost_at, longest_wait = None, 0

    def connect(self):
        self.process = self.broker.process      # by the time that serve() begins there may be another one
        self.unless_stopped(super().connect)
        if self.lost_at is not None:
            self.longest_wait = max(self.longest_wait, time.monotonic() - self.lost_at)

    def serve(self):
        self.lost_at = None
        try:
            self.unless_stopped(super().serve)
        finally:
            self.lost_at = time.monotonic()

    def unless_stopped(self, act):
        number = self.broker.start_number
        try:
            act()
        except LOST as error:
            if number is not None and number == self.broker.start_number and self.process is self.broker.process:
                self.failure = "%s: %r although the broker was ready" % (self.name, error)
            raise


class ImpatientPublisher(Impatient, Publisher):
    pass


class ImpatientSubscriber(Impatient, Subscriber):
    pass


def absent_subscriber(broker):
    """Its client has subscribed and left. It comes back with start()."""
    client = broker.client("absent", properties={"session_expiry_interval": 1000})
    client.subscribed("t/+", qos=2)
    client.drop()
    one = ImpatientSubscriber(broker, "absent", 2)
    one.has_session = one.is_subscribed = True
    return one


@test
@within(60 + 20 * UPGRADES)
@config(limits={"max_queued_messages": 0, "max_queued_bytes": 0})
def upgrades_lose_no_message_and_no_session_and_clients_wait_only_for_the_start(broker):
    diagnose("VMQ_SEED=%d" % SEED)
    chance = random.Random(SEED)
    absent = absent_subscriber(broker)
    subscribers = [ImpatientSubscriber(broker, "s%d" % qos, qos) for qos in (1, 2)]
    publishers = [ImpatientPublisher(broker, "p%d" % qos, qos) for qos in (1, 2)]
    for one in subscribers:
        one.start()
    wait_until(lambda: all(one.is_subscribed for one in subscribers), 10, "the subscriptions")
    for one in publishers:
        one.start()
    longest = 0
    for _ in range(UPGRADES):
        await_messages(subscribers + publishers, chance.randrange(1, 1500))
        longest = max(longest, broker.upgrade())
    absent.start()
    finish(publishers, subscribers + [absent])
    diagnose("%d messages, %d upgrades" % (sum(one.next for one in publishers), UPGRADES))
    figure("a restart took up to %.2f s, clients waited up to %.2f s" % (
        longest, max(one.longest_wait for one in subscribers + publishers)))


run(given=lambda one: InstalledBroker(one.config))
