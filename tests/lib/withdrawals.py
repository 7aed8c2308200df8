# SPDX-License-Identifier: Apache-2.0
"""withdrawals.py - backlogs in which some messages are to be withdrawn"""
from lib import packet as p
from lib.backlogs import SIZE, drain, pile_up
from lib.control import ask

BAD, GOOD = "jobs/bad", "jobs/good"
LAST = 10 ** 9


def mix(node, numbers, is_bad, size=SIZE):
    """Publishes to BAD and GOOD, and returns the numbers of the good messages."""
    source, numbers = node.client(timeout=60), list(numbers)
    for first in range(0, len(numbers), 20):
        part = numbers[first:first + 20]
        for id in [source.publish(BAD if is_bad(n) else GOOD, (b"%d" % n).ljust(size), 1) for n in part]:
            assert source.expect(p.PUBACK, 60, id=id).reason == 0
    source.disconnect()
    return [n for n in numbers if not is_bad(n)]


def summarize(lines):
    """The withdrawn messages and those in flight, by queue. The answer must be a success."""
    assert {line["type"] for line in lines} <= {"withdrawn"}, lines
    return {line["queue"]: (line["withdrawn"], line["still_in_flight"]) for line in lines}


def withdraw(node, filter=BAD, **arguments):
    return summarize(ask(node, "withdraw", filter=filter, **arguments))


def take_rest(node, *workers):
    """Returns what each has got before a message that is published now."""
    pile_up(node, [LAST], topic=GOOD)
    return [drain(worker, LAST)[:-1] for worker in workers]
