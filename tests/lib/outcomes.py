# SPDX-License-Identifier: Apache-2.0
"""outcomes.py - a persistent reader of the receipts for numbered messages"""
import collections
import json

from lib import packet as p
from lib.wait import wait_until

# A payload is a number, which may be followed by spaces.
PLUGIN = {"name": "receipts", "topics": ["jobs/#"], "max_payload_size": "16KiB"}


class Book:
    def __init__(self, node, **how):
        self.receipts = []
        self.connect(node, **how)
        if not how.get("session_present"):
            self.client.subscribed("$receipts/#", qos=1)

    def connect(self, node, **how):
        self.client = node.client("book", clean=False, timeout=60, properties={"session_expiry_interval": 3600}, **how)

    def leave(self):
        self.read()
        self.client.drop()

    def read(self):
        """Until nothing more comes. Its acknowledgements have been read when this returns."""
        while self.read_window():
            pass

    def read_window(self):
        n_before = len(self.receipts)
        self.client.send(p.PINGREQ_BYTES)
        while (packet := self.client.receive(60)).type != p.PINGRESP:
            receipt = json.loads(packet.payload)
            self.receipts.append({**receipt, "payload": int(receipt.get("payload", -1)), "at": packet.topic})
            self.client.ack(p.PUBACK, packet.id)
        return len(self.receipts) > n_before

    def count(self):
        return dict(collections.Counter(receipt["outcome"] for receipt in self.receipts))

    def having(self, outcome):
        return [receipt for receipt in self.receipts if receipt["outcome"] == outcome]

    def awaits(self, outcome, numbers, may_repeat=False, **members):
        """Exactly these messages have this outcome, each with these members."""
        def found():
            return [receipt["payload"] for receipt in self.having(outcome)]
        wanted = collections.Counter(numbers)   # several clients can have the same message
        wait_until(lambda: self.read() or not wanted - collections.Counter(found()), 90,
                   lambda: "%s, not %s" % (outcome, self.count()))
        assert sorted(set(found()) if may_repeat else found()) == sorted(numbers), found()
        for receipt in self.having(outcome):
            assert {name: receipt.get(name) for name in members} == members, receipt
