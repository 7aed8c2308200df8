# SPDX-License-Identifier: Apache-2.0
"""drops.py - only a full queue drops messages, and it counts each drop

The model does not know which messages a full queue drops, so they all keep waiting there. An Audit compares the
broker's counters with what each Queue may have had to drop. Each counted drop then explains one missing message.
"""
import collections

from lib.control import Operator

FULL, EXPIRED = "vibemq_dropped_queue_full_total", "vibemq_dropped_expired_total"


class Queue:
    """The deliveries that may be in the queue of a session, or in that of a shared group, or may have been dropped."""

    def __init__(self, name, get_limit):
        self.name, self.get_limit, self.content = name, get_limit, set()
        self.n_left = 0         # the deliveries that have left since the last audit
        self.n_lost = 0         # of these, the ones that have not come, and so may have been dropped
        self.counter = 0        # the broker's counter of this session's drops, at the last audit
        self.n_least = 0        # at least so many of the content were dropped
        self.n_most = 0         # at most so many
        self.dropped_at = 0     # the number of the model's last event before the last drop

    def add(self, delivery):
        self.content.add(delivery)
        delivery.queues.add(self)

    def remove(self, delivery, has_come):
        self.content.remove(delivery)
        self.n_left += 1
        self.n_lost += not has_come

    def excess(self):
        """The most that it can have dropped since the last audit, if it drops only when it is full."""
        return max(len(self.content) + self.n_left - self.n_least - self.get_limit(), 0)

    def explains(self, delivery):
        return self.n_most > 0 and delivery.since <= self.dropped_at

    def note_drops(self, least, most, number):
        self.n_least, self.n_left, self.n_lost = max(self.n_least + least - self.n_lost, 0), 0, 0
        self.n_most = min(self.n_most + most, len(self.content))
        if most:
            self.dropped_at = number
        assert self.n_least <= len(self.content), "more drops are counted than messages are missing: %s" % self.name


class Audit:
    """Reads the counters of drops. It lasts as long as the processes of the nodes."""

    def __init__(self, nodes, model):
        self.operators, self.model = [Operator(node) for node in nodes], model
        self.places = [{"node": node.name} if len(nodes) > 1 else {} for node in nodes]
        self.totals = collections.Counter()
        for session in model.sessions.values():
            session.queue.counter = 0

    def close(self):
        for operator in self.operators:
            operator.close()

    def ask_each(self, command, **arguments):
        """The lines of each node."""
        return [operator.ask(command, **place, **arguments) for operator, place in zip(self.operators, self.places)]

    def read_totals(self):
        totals = collections.Counter()
        for lines in self.ask_each("counters", counter="vibemq_dropped_*"):
            totals.update({line["counter"]: line["value"] for line in lines})
        return totals

    def read_new_drops(self):
        """The drops since the last call: by their reason, and for the queue of each session."""
        before, counters = self.totals, {}
        while (totals := self.read_totals()) != self.totals:
            self.totals = totals
            counters = {line["client"]: line["dropped"] for lines in self.ask_each("clients") for line in lines}
        by_queue = {}
        for name, session in self.model.sessions.items():
            counter = counters.get(name, session.queue.counter)
            by_queue[session.queue], session.queue.counter = max(counter - session.queue.counter, 0), counter
        return self.totals - before, by_queue

    def check_if_full(self):
        """Reads the counters only if a queue can be full. Otherwise the next check() finds the drop."""
        queues = self.model.take_queues()
        if any(queue.excess() for queue in queues):
            self.check(queues)
            return
        for queue in queues:
            queue.note_drops(0, 0, self.model.counted)

    def check(self, queues):
        """A session's counter includes expired messages, and ends with it. So does that of a group, which ends at
        times that the model does not know. Groups and ended sessions therefore share what is left of the total."""
        totals, by_queue = self.read_new_drops()
        n_full = totals[FULL]
        n_others = min(max(n_full + totals[EXPIRED] - sum(by_queue.values()), 0), n_full)
        most = {queue: min(queue.excess(), by_queue.get(queue, n_others), n_full) for queue in queues}
        spare = sum(most.values()) - n_full
        assert spare >= 0, "a queue drops that is not full: %d drops are counted, and at most %d were needed; %s" % (
            n_full, n_full + spare, {queue.name: n for queue, n in by_queue.items() if n})
        for queue, n in most.items():
            queue.note_drops(max(n - spare, 0), n, self.model.counted)
