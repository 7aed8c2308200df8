/* SPDX-License-Identifier: Apache-2.0 */
/*
 * followers.h - QoS 0 messages that wait in a client's queue for the earlier messages of their topic
 *
 * Without such *followers*, a device's "online" with QoS 0 would overtake its will with QoS 1. Messages of other
 * topics overtake the queue, so the queue lists its topics (queue_list_topics()). A queue that has QoS 0 messages and
 * no such list makes all new messages wait.
 *
 * Followers must not displace other messages, or go to disk. So when the queue gets too long, the order is *waived*:
 * they leave the queue at once, and there are no new ones until it has shrunk by half.
 *
 * The queue of a keyed group has the same limit for its jobs with QoS 0 (groups/group_queue.c).
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* Whether every new message with QoS 0 has to wait for those in the queue. */
static inline bool
followers_block_all(const Session *session)
{
	return queue_has_qos0(&session->queue) && !queue_lists_topics(&session->queue);
}

/* Whether the queue is short enough for followers, also with this new message. */
bool followers_have_room(const Session *session, VmqMsg *msg);

/* Whether a new message with QoS 0 becomes a follower. The client is connected, and its queue is not empty. */
bool followers_admit(Session *session, VmqMsg *msg);

/* Whether the followers wait for nothing but the queued messages of their topics. */
bool followers_may_catch_up(Session *session);

/*
 * Precedes a new message for a queue that lists its topics. Returns whether the followers have to be sent now.
 * If the client is offline, they are dropped instead.
 */
bool followers_make_way(Session *session, VmqMsg *msg);

/* Counts and logs that QoS 0 may overtake the queued messages, unless the order is waived already. */
void followers_waive(Session *session);

/* Whether it becomes one because a delayed scan of retained messages may still find one for its topic. */
bool followers_admit_behind_scan(Session *session, const VmqMsg *msg);
