/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dead_letters.h - the queues behind <internal/dead_letters.h>
 *
 * Each is a session at INSIDE_MOUNT without a client or a subscription, so no client reaches it, and it is
 * stored and moved like any other. Its name is "$dead-letters/RANDOM/OWNER". RANDOM puts it on the worker
 * that has made it, and keeps it from being merged. So an owner can have several queues, on any nodes.
 * The jobs of a group that has ended have their own queues, whose RANDOM begins with "g" instead of a digit.
 *
 * A letter is the message with two User Properties in front. Journals keep them, so only the label can grow:
 *
 *	the label	the censored reason
 *	empty		the whole reason; empty: the same
 *
 * The label has hexadecimal digits: 12 for the time in milliseconds since 1970, 8 random ones, and 4 for the sender.
 * If the letter has to keep the expiry of its job, 8 more say by how many seconds the job outlasts the letter.
 *
 * Threads: the worker of the session, unless a function says otherwise.
 */
#pragma once

#include "session/dead_queue.h"
#include "session/session_priv.h"

/* On control, before there are sessions. It gets session_add() and session_end(), whose file calls this one. */
void dead_letters_start(Session *(*add)(const SessionOwner *owner), void (*end)(Session *session));

/* The owner's queue on this worker whose name follows `after`, which is "" at first; NULL: there is none. */
Session *dead_letters_next(const char *owner, const char *after);

/*
 * Whether this node takes the jobs of a group that has ended. Programs that invent a group at each start must not
 * fill it, so only a limited number of groups can have such letters. Any worker.
 */
bool dead_letters_admit_ended_group(const char *group);

/*
 * As vmq_dead_letters_keep(), for a job of a group that has ended. The letter expires with the job at the latest.
 * `kept` is zero for the first job, and adds up the letters. These were within the group's limits, so they all fit.
 * They only displace earlier letters that exceed the quota by themselves. It fails if the journal would be crowded.
 */
bool dead_letters_keep_job(const char *group, const VmqMsg *job, QueueSize *kept);

typedef struct {
	char    *owner; /* the caller frees it; NULL: there are no more */
	uint64_t n, n_due;
	bool     has_ended_jobs; /* some are jobs of an ended group, and are not due */
	bool     expires_soon;   /* a first letter is in the last quarter of its time */
	int64_t expires_ms; /* of the first letter that will expire; 0: none will, or that is not known yet */
} DeadLetterSum;

/* What this node has of the owner that follows `after`. Any worker. */
DeadLetterSum dead_letters_sum_next(const char *after);

/* It points into its message. */
typedef struct {
	VmqBytes id, topic; /* for an export those of the original */
	VmqBytes reason, censored, properties;
	int64_t  time_ms;
	uint16_t sender;

	/* The message expires so long after the letter. VMQ_NO_EXPIRY: never. */
	uint32_t outlasts_s;
} DeadLetter;

DeadLetter dead_letter_read(const VmqMsg *msg);

/* The first `n` letters are *due*: they are to be sent again. That is not stored, and does not move. */
void     dead_letters_set_due(Session *session, uint64_t n);
uint64_t dead_letters_get_due(const Session *session);
