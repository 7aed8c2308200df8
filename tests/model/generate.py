# SPDX-License-Identifier: Apache-2.0
"""generate.py - scripts made up from a seed: whatever clients do, in any order"""
import random

from model import offences
from model.broker import NEVER
from model.script import Script, Step

NAMES = "abcdef"
TOPICS = ["t/x", "t/y", "t", "w"]
FILTERS = ["t/x", "t/y", "t", "w", "t/+", "t/#", "+/x", "#", "+"]
GROUPS = ["$share/g/t/x", "$share/g/t/+", "$share/h/t/x", "$share/g/#", "$share/h/w"]


class Generator:
    def __init__(self, seed, n_steps):
        self.dice, self.n_steps, self.here = random.Random(seed), n_steps, set()
        self.is_cluster, self.is_slow, self.restarts = False, self.chance(0.05), 0.001
        # A member of two groups could not tell the copies for one from those for the other.
        self.groups = {name: self.dice.choice(GROUPS) for name in NAMES}

    def chance(self, probability):
        return self.dice.random() < probability

    def script(self):
        return Script(self.settings(), [self.step() for _ in range(self.n_steps)])

    def settings(self):
        if self.chance(0.1):
            self.is_cluster = True
            return {"nodes": 3, "workers": self.dice.choice((1, 2))}
        pick = self.dice.choice
        settings = {"workers": pick((1, 2, 2, 3, 4)), "max_inflight": pick((None, None, 1, 2, 10, 65535)),
                    "max_queued_messages": pick((None, None, None, 3, 20))}
        if settings["max_queued_messages"]:
            settings["drop_policy"] = pick((None, "oldest"))
        if self.chance(0.4):
            settings["journal"], self.restarts = 1, 0.02
        return {name: value for name, value in settings.items() if value}

    def seconds(self):
        """Long enough that it does not matter, or so short that it will, in a script that takes its time."""
        return 1 if self.is_slow and self.chance(0.3) else 1000

    def step(self):
        who = self.dice.choice(NAMES)
        if self.chance(0.015):
            return Step("broker", "reload", twice=self.chance(0.3))
        if self.is_slow and self.chance(0.01):
            return Step("broker", "wait")
        if self.chance(self.restarts) and not self.is_cluster:
            return Step("broker", "restart", kill=self.chance(0.3))
        if who not in self.here:
            self.here.add(who)
            return self.connect(who)
        kinds = {self.publish: 30, self.answer: 25, self.subscribe: 14, self.unsubscribe: 4, self.release: 4,
                 self.repeat: 1, self.leave: 6, self.connect: 2, self.offend: 1, self.race: 2}
        return self.dice.choices(list(kinds), list(kinds.values()))[0](who)

    def cut(self):
        """Now and then the client is gone in the middle of it."""
        return {"cut": self.dice.choice((1, 2, 3, 5, 10, 20, 50, 1000))} if self.chance(0.03) else {}

    def connect(self, who):
        options = {"v": self.dice.choice((3, 4, 4, 5, 5, 5)), "keep": self.chance(0.75)}
        if options["v"] == 5:
            options.update(expiry=self.dice.choice((None, 0, self.seconds(), NEVER)),
                           window=self.dice.choice((0, 0, 1, 2, 7)), aliases=self.dice.choice((0, 0, 2)))
        if self.chance(0.3):
            options.update(will=self.dice.choice(TOPICS), wqos=self.dice.randrange(3), wretain=self.chance(0.3),
                           wdelay=self.dice.choice((0, 0, self.seconds())))
            # A cluster drops a retained will if a client of another node retains a message there during its delay.
            options["wretain"] &= not (self.is_cluster and options["wdelay"])
        if self.chance(0.03):
            options["user"] = "other"
        return Step(who, "connect", **options, **self.cut())

    def leave(self, who):
        self.here.discard(who)
        verb = self.dice.choice(("drop", "reset", "disconnect"))
        options = {}
        if verb == "disconnect":
            options = {"reason": self.dice.choice((0, 0, 4)),
                       "expiry": self.dice.choice((None, None, 0, self.seconds()))}
        return Step(who, verb, **options)

    def filter(self, who):
        return self.groups[who] if self.chance(0.3) else self.dice.choice(FILTERS)

    def subscribe(self, who):
        filters = [self.filter(who) for _ in range(self.dice.choice((1, 1, 2)))]
        return Step(who, "subscribe", filters, qos=self.dice.randrange(3), nolocal=self.chance(0.2),
                    rap=self.chance(0.3), rh=self.dice.choice((0, 0, 1, 2)),
                    id=self.dice.choice((0, 0, 1, 2, 300)), **self.cut())

    def unsubscribe(self, who):
        return Step(who, "unsubscribe", [self.filter(who)], **self.cut())

    def publish(self, who):
        qos = self.dice.randrange(3)
        n = self.dice.choice((1, 1, 1, 1, 1, 1, 2, 5, 40))
        size = self.dice.choice((0, 0, 0, 0, 0, 100, 5000))
        if self.chance(0.01):
            n, size = self.dice.choice((3000, 3000, 3000, 16000)) if qos < 2 else 100, min(size, 100)
        return Step(who, "publish", [self.dice.choice(TOPICS)], qos=qos, n=n, size=size, retain=self.chance(0.2),
                    empty=n < 10 and self.chance(0.05), expires=self.chance(0.1) and self.seconds(),
                    alias=self.dice.choice((0, 0, 0, 1, 2)), **self.cut())

    def race(self, who):
        return Step(who, "race", [self.dice.choice(TOPICS)], against="".join(self.dice.sample(NAMES, 3)),
                    qos=self.dice.choice((0, 0, 2)), n=self.dice.choice((1, 2, 10)))

    def answer(self, who):
        words = [word for word, probability in (("last", 0.2), ("fail", 0.05)) if self.chance(probability)]
        return Step(who, "answer", words, n=self.dice.choice((0, 0, 1, 2)), **self.cut())

    def release(self, who):
        return Step(who, "release", n=self.dice.choice((0, 1)), **self.cut())

    def offend(self, who):
        return Step(who, "offend", [self.dice.choice(offences.NAMES)])

    def repeat(self, who):
        return Step(who, "repeat", **self.cut())
