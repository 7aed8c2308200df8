/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shares.h - the sessions of a worker that are in shared groups, and how much each was sent
 *
 * Only operators use this list; the router chooses members from its own.
 *
 * Threads: the worker of the sessions.
 * Memory:  one entry for each shared subscription.
 */
#pragma once

#include "session/session.h"

/* After the router has got the subscription, and before it loses it. Both may be repeated. */
void shares_add(const Session *session, const char *filter);
void shares_remove(const Session *session, const char *filter);

/* The client is sent a message of the group with this number, for the first time. */
void shares_count(const Session *session, uint32_t group);

typedef struct {
	uint64_t       key;   /* all zero before the first call of shares_next() */
	uint32_t       group; /* its number in the router */
	const Session *session;
	uint64_t       n_sent;
	bool           is_group_queue; /* the session is the group's queue, not a client's */
	uint32_t       n_postponed;    /* of a group queue: see retry.h */
} GroupMember;

/*
 * Replaces `member` by the next one; those of one group follow each other. False at the end. Members
 * may come and go between two calls.
 */
bool shares_next(GroupMember *member);
