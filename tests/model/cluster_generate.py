# SPDX-License-Identifier: Apache-2.0
"""cluster_generate.py - makes up a script in which devices, subscribers and workers change nodes, and nodes fail"""
import random

from model.script import Script, Step

DEVICES, SUBSCRIBERS, WORKERS = "abc", "stu", "wxyz"
SHARED_VALUES = ("lamp/1", "lamp/2", "dial")        # all devices publish them retained; "dial" with any QoS
TOPICS = (*SHARED_VALUES, "jobs/1", "jobs/2", "status/+", "data")
FILTERS = ("lamp/+", "lamp/1", "dial", "data", "status/+", "jobs/+")


class ClusterGenerator:
    def __init__(self, seed):
        self.dice, self.steps, self.connected = random.Random(seed), [], set()
        self.pick = self.dice.choice
        keyed = self.dice.sample(("by_topic", "by_publisher"), 2)
        pool = "$share/%s/%s/+" % (self.pick(("prefer_local", "round_robin", keyed[1])), self.pick(("jobs", "status")))
        self.groups = {"w": "$share/%s/jobs/+" % keyed[0], "x": "$share/%s/status/+" % keyed[0], "y": pool, "z": pool}
        self.homes = dict(zip(DEVICES, (1, 2, 3)))      # the node of each client's last connection
        self.persistent = set()

    def chance(self, probability):
        return self.dice.random() < probability

    def add(self, who, verb, *words, **options):
        self.steps.append(Step(who, verb, words, **options))

    def script(self, n_steps):
        for who in SUBSCRIBERS + WORKERS + DEVICES:
            self.connect(who)
        weights = {self.device_step: 50, self.consumer_step: 40, self.burst: 4, self.race: 5, self.fail_node: 4,
                   self.restart_all: 0.5}
        while len(self.steps) < n_steps:
            self.dice.choices(list(weights), list(weights.values()))[0]()
        return Script({"workers": self.pick((1, 2))}, self.steps)

    def connect(self, who):
        if who not in self.homes or self.chance(0.5):
            self.homes[who] = self.pick((1, 2, 3))
        options = {"at": self.homes[who], "v": self.pick((4, 0, 0, 0)), "keep": self.chance(0.8)}
        if who not in DEVICES:
            options.update(lazy=self.chance(0.2), window=self.pick((0, 1, 3)))
        elif self.chance(0.8):
            options.update(will="status/" + who, wqos=1, wretain=who != "c", wdelay=self.pick((0, 100_000)),
                           user=self.chance(0.2) and "other")
        self.add(who, "connect", **options)
        self.connected.add(who)
        if who not in DEVICES and not (options["keep"] and who in self.persistent):
            self.add(who, "subscribe", self.groups.get(who, "lamp/+"), qos=1)
        (self.persistent.add if options["keep"] else self.persistent.discard)(who)

    def leave(self, who):
        self.add(who, self.pick(("drop", "drop", "disconnect")))
        self.connected.discard(who)

    def publish(self, who, topics=TOPICS, hurry=False):
        topic = self.pick(topics).replace("+", who)
        kind = topic.partition("/")[0]
        self.add(who, "publish", topic, qos=self.pick((0, 1, 2)) if kind in ("dial", "data") else 1,
                 retain=kind not in ("jobs", "data") and topic != "status/c", empty=kind == "lamp" and self.chance(0.2),
                 n=kind in ("jobs", "data") and self.pick((0, 3, 3, 40)), hurry=hurry)

    def device_step(self):
        who = self.pick(DEVICES)
        self.pick((self.connect, self.leave, *[self.publish] * 3) if who in self.connected else (self.connect,))(who)

    def consumer_step(self):
        who = self.pick(SUBSCRIBERS + WORKERS)
        verb = self.pick(("connect", "leave", "leave", "rest", "work", "answer", "subscribe", "subscribe", "other"))
        if verb == "connect" or who not in self.connected:
            self.connect(who)
        elif verb == "leave":
            self.leave(who)
        elif verb == "subscribe" and who in WORKERS:
            self.add(who, verb, self.groups[who], qos=1)
        elif verb == "subscribe":
            self.add(who, verb, self.pick(FILTERS), qos=self.pick((0, 1, 1, 2)), nolocal=self.chance(0.2))
        elif verb != "other":
            self.add(who, verb, n=verb == "answer" and self.pick((1, 2)))
        elif self.chance(0.5):
            self.add(who, "unsubscribe", self.groups.get(who) or self.pick(FILTERS))
        elif who in SUBSCRIBERS:
            self.add(who, "publish", "lamp/1", qos=1, retain=1)

    def burst(self, hurry=False):
        topics = self.pick((TOPICS, SHARED_VALUES))
        for i in range(12):
            self.publish(self.pick(DEVICES), topics, hurry or i > 0)

    def race(self):
        topic = self.pick(("lamp/1", "lamp/2", "lamp/3", "lamp/3", "dial"))     # the first two keep to QoS 1
        who, *others = self.dice.sample(DEVICES, 3)
        self.add(who, "race", topic, against="".join(others), n=self.pick((1, 3, 10)),
                 qos=1 if topic in ("lamp/1", "lamp/2") else self.pick((0, 0, 1, 2)))

    def fail_node(self):
        node, verb = "node%d" % self.pick((1, 2, 3)), self.pick(("drain", "stop", "kill", "hang", "hang"))
        for who in sorted(set(DEVICES) - self.connected):
            self.connect(who)
        is_busy = verb != "hang" and self.chance(0.5)
        if is_busy:
            self.add(self.pick(DEVICES), "publish", self.pick(("jobs/1", "data")), qos=1, n=5)
        self.add(node, verb, hurry=is_busy)
        self.burst(hurry=True)
        if verb == "hang" and self.chance(0.5):
            return
        if verb == "hang":
            self.add(node, "kill", hurry=True)
        evicted = [who for who in sorted(self.connected) if "node%d" % self.homes[who] == node]
        for who in evicted:
            if who in self.persistent and who not in DEVICES and self.chance(0.5):
                self.homes[who] = self.homes[who] % 3 + 1
                self.add(who, "connect", at=self.homes[who], keep=True, hurry=True)
            else:
                self.connected.remove(who)
        n_steps = self.pick((0, 5, 15))
        for _ in range(n_steps):
            self.pick((self.device_step, self.consumer_step))()
        self.add(node, "start", hurry=n_steps == 0)

    def restart_all(self):
        """A rolling restart, during which the only member of a keyed group has a backlog."""
        for i in (1, 2, 3):
            self.add("w", "connect", at=self.pick((1, 2, 3)), keep=True, lazy=True, window=3)
            for who in DEVICES:
                self.connect(who)
                self.add(who, "publish", self.pick(("jobs/1", "jobs/2")), qos=1, n=5)
            self.add("w", "answer")
            for verb in ("drain", "stop", "start"):
                self.add("node%d" % i, verb)
        self.connected.clear()
