# SPDX-License-Identifier: Apache-2.0
"""bridge_agreement.py - after random changes and outages, the retained messages of both brokers agree

Each topic has a history of its own, so one run tries hundreds. VMQ_SEED=n chooses others, and VMQ_ROUNDS=n longer ones.
"""
import contextlib
import itertools
import os
import random

from lib import cluster
from lib.paired import Barrier, add_journal, mosquitto, paired, vibemqd
from lib.tap import run, test, versions, within
from lib.wait import wait_until

SEED, ROUNDS = int(os.environ.get("VMQ_SEED", "1")), int(os.environ.get("VMQ_ROUNDS", "3"))
TOPICS = ["%s/%d" % (way, n) for way, count in (("in", 30), ("out", 30), ("both", 90)) for n in range(count)]
TRACES = {b"trace", b"undone"}


class Play:
    def __init__(self, pair, seed):
        self.pair, self.random = pair, random.Random(seed)
        self.histories = {topic: [] for topic in TOPICS}
        self.last = {}          # the last payload of each topic
        self.changed = set()    # in this round
        self.orphans = set()    # topics of `in` that the other broker has lost, and that may stay here

    def tell(self, event):
        for history in self.histories.values():
            history.append(event)

    def change(self, is_live=False):
        """Live messages that cross can leave the brokers different, so then each topic has one writer."""
        sides = {}
        writers = {"here": self.pair.site.client("writer", 5), "there": self.pair.far.client("writer", 5)}
        for topic in self.random.choices(TOPICS, k=len(TOPICS) * 2 // 3):
            side = {"in": "there", "out": "here"}.get(topic.split("/")[0]) or self.random.choice(list(writers))
            if is_live:
                side = sides.setdefault(topic, side)
            payload = self.random.choice(("", "", "on", "off", str(len(self.histories[topic]))))
            qos, expires = self.random.choice((0, 0, 1, 2)), self.random.random() < 0.3
            writers[side].published(("t/" if side == "here" else "far/t/") + topic, payload.encode(), qos, retain=True,
                                    properties={"message_expiry_interval": 3600} if expires else {})
            self.histories[topic].append("%s=%s/q%d%s" % (side, payload, qos, "/expires" * expires))
            self.changed.add(topic)
            self.last[topic] = payload.encode() or None
        for writer in writers.values():
            writer.disconnect()

    def restart(self):
        self.tell("RESTART")
        self.pair.site.stop()
        self.pair.site.start()

    def lose(self):
        self.tell("LOSS")
        self.pair.far.stop()
        self.pair.far.start()
        self.orphans = {topic for topic in TOPICS if topic.startswith("in/")}
        self.last.update(dict.fromkeys(self.orphans))

    def stall(self, most):
        """The line is going to stop before one of the next packets of the bridge, but not before CONNECT."""
        packets, chosen = itertools.count(), self.random.randrange(2, most)
        self.pair.line.stop_at(lambda kind, body: next(packets) == chosen)

    @contextlib.contextmanager
    def outage(self):
        line = self.pair.line
        with self.pair.outage():
            self.tell("CUT")
            line.is_chosen = None
            line.opened.set()
            yield
            self.tell("MEND")

    def round(self, event):
        self.stall(300)
        self.change(is_live=True)
        with self.outage():
            self.change()
            event()
            self.change()
            if breaks_again := self.random.random() < 0.4:
                self.stall(300)
        if breaks_again:
            self.pair.site.until(lambda: self.pair.line.reached.is_set() or self.pair.site.bridge()["retained_synced"])
            with self.outage():
                self.change()
                if self.random.random() < 0.5:
                    self.restart()
        self.pair.site.await_bridge(retained_synced=True, backlog=0)
        wait_until(lambda: not self.differences(), 60, lambda: "\n" + "\n".join(self.differences()))
        self.orphans &= {topic for topic in self.pair.retained(self.pair.site) if not self.last.get(topic)}
        self.pair.site.until(lambda: not TRACES & {*cluster.all_retained(self.pair.site, "$bridge/+/out/#").values()})
        self.last, self.changed = self.pair.retained(self.pair.far), set()
        self.tell("AGREED")

    def is_right(self, topic, here, there):
        if topic.startswith("both/") and topic in self.changed:     # who wins can depend on timing
            return here == there
        return there == self.last.get(topic) and (here == there or (there is None and topic in self.orphans))

    def differences(self):
        here, there = self.pair.retained(self.pair.site), self.pair.retained(self.pair.far)
        return ["%s is %s here and %s there: %s" % (topic, here.get(topic), there.get(topic), " ".join(history))
                for topic, history in self.histories.items()
                if not self.is_right(topic, here.get(topic), there.get(topic))]


def check(make, version):
    with paired(make(), version, wire=Barrier) as pair:
        pair.line.refuses = True    # a CONNECT without an answer can count as a loss
        add_journal(pair.site)
        pair.agree_on({})
        play = Play(pair, "%d %s %d" % (SEED, make.__name__, version))
        events = [lambda: None, play.restart, play.lose, lambda: None] * ROUNDS
        for event in play.random.sample(events[:ROUNDS], ROUNDS):
            play.round(event)


@test
@versions(4, 5)
@within(80 * ROUNDS)
def after_random_changes_and_outages_mosquitto_agrees(version):
    check(mosquitto, version)


@test
@versions(4, 5)
@within(80 * ROUNDS)
def after_random_changes_and_outages_vibemqd_agrees(version):
    check(vibemqd, version)


run(lambda one: contextlib.nullcontext())
