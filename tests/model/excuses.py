# SPDX-License-Identifier: Apache-2.0
"""excuses.py - the sentences of the manual that allow a message to be missing, repeated or late"""
import enum

GUARANTEES, QUEUES = "docs/guarantees.md", "docs/queues.md"
MISSING, REPEATED, LATE = "missing", "repeated", "late"


class Excuse(enum.Enum):
    QOS_0_WHILE_ABSENT = MISSING, QUEUES, "By default, QoS 0 messages are not queued for an offline client."
    QOS_0_IN_FAILURE = MISSING, GUARANTEES, "In any failure, a QoS 0 message can be lost"
    OUTDATED_WILL = MISSING, QUEUES, "A cluster drops a queued will once its client has published on another node"
    MOVED_WILL = MISSING, QUEUES, "If the queue has moved to another node, or a consumer's node has passed the will " \
        "on to another consumer, any later message from that client can cause the will to be dropped."
    OWN_RETAINED = MISSING, GUARANTEES, \
        "It gets those that it published on another node, or before its node restarted."
    CRASH_BEFORE_REPETITION = MISSING, GUARANTEES, "Their node crashes between a late message and its repetition."
    REMOTE_BACKLOG = MISSING, QUEUES, \
        "A last consumer that unsubscribes still gets the jobs that are in memory on its own node"
    LARGE_BACKLOG = MISSING, QUEUES, \
        "as far as its queue has room. A consumer that joins within a minute may get the rest."
    QOS_1_IN_FAILURE = REPEATED, GUARANTEES, \
        "In any failure, a QoS 0 message can be lost, and a QoS 1 message can arrive twice."
    STORED_VALUE = REPEATED, GUARANTEES, "The broker then sends the stored message again."
    GROUP_WITHOUT_KEY = LATE, QUEUES, "two messages from one device can be processed in any order"
    OTHER_PUBLISHER = LATE, GUARANTEES, "Two publishers have no common order"
    KEYED_IN_CRASH = LATE, QUEUES, \
        "A node crashes or hangs. The group waits up to 3 s for that node's messages, and receives them after the " \
        "failover."
    MEMBERS_CHANGE = LATE, QUEUES, "When several consumers reconnect, keys are reassigned, and a few messages can " \
        "overtake those that the previous consumer still holds."

    def __init__(self, allows, path, sentence):
        self.allows, self.path, self.sentence = allows, path, sentence
