# SPDX-License-Identifier: Apache-2.0
"""excuses.py - the sentences of the manual that allow a message to be missing, repeated or late"""
import enum

GUARANTEES, QUEUES = "docs/guarantees.md", "docs/queues.md"
MISSING, REPEATED, LATE = "missing", "repeated", "late"


class Excuse(enum.Enum):
    QOS_0_WHILE_ABSENT = MISSING, QUEUES, "By default, messages with QoS 0 do not wait for an absent client."
    QOS_0_IN_FAILURE = MISSING, GUARANTEES, "In any failure, a QoS 0 message can be lost"
    OUTDATED_WILL = MISSING, QUEUES, "A cluster drops it once its client has published at another node"
    MOVED_WILL = MISSING, QUEUES, "Any later message of that client can have this effect if the queue has moved to " \
        "another node, or if the node of a member has passed the will on to another member."
    OWN_RETAINED = MISSING, GUARANTEES, \
        "It gets those that it has published at another node, or before its node has restarted."
    CRASH_BEFORE_REPETITION = MISSING, GUARANTEES, "Their node crashes between a late message and its repetition."
    REMOTE_BACKLOG = MISSING, GUARANTEES, \
        "It gets only the backlog at its own node. The jobs at other nodes are dropped."
    LARGE_BACKLOG = MISSING, GUARANTEES, "It still gets a backlog in memory, as far as its own queue has room. " \
        "A member that joins within a minute may get the rest."
    LAST_UNSUBSCRIBE = MISSING, QUEUES, \
        "If the last worker unsubscribes, even a durable group may end, and lose its jobs."
    QOS_1_IN_FAILURE = REPEATED, GUARANTEES, \
        "In any failure, a QoS 0 message can be lost, and a QoS 1 message can arrive twice."
    STORED_VALUE = REPEATED, GUARANTEES, \
        "It repeats a message only if that was published, and is delivered, with QoS 1."
    GROUP_WITHOUT_KEY = LATE, QUEUES, "two jobs from one device can be handled in any order"
    OTHER_PUBLISHER = LATE, GUARANTEES, "Two publishers have no common order"
    KEYED_IN_CRASH = LATE, QUEUES, \
        "A node crashes or hangs. The group waits up to 3 s for its jobs, and gets them after the failover."
    MEMBERS_CHANGE = LATE, QUEUES, "When several workers reconnect, keys change their worker, and a few jobs can " \
        "overtake those that the former worker still has."

    def __init__(self, allows, path, sentence):
        self.allows, self.path, self.sentence = allows, path, sentence
