/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule.h - the delayed messages of one worker, ordered by their due time
 *
 * The messages are in the queues of sessions, in the order of their arrival. The schedule is only
 * an index of these queues. A restart, a move or a restore fills a queue without telling it, so
 * call schedule_update() before any other use in a turn. Indexed messages count for the quota.
 *
 * Threads: each worker has its own.
 */
#pragma once

#include "session/delayed/label.h"
#include "session/session.h"

typedef struct {
	/* A message with a damaged label gets an identifier that is never due. */
	DelayedId id;
	int64_t   due_ms;      /* by the wall clock as it is set now */
	bool      is_relative; /* setting the clock does not change its delay; not stored */
	VmqMsg   *stored;
	Session  *session;

	GSequenceIter *place; /* private */
} Scheduled;

/* The state of the worst queue, in ascending order. */
typedef enum {
	SCHEDULE_COMPLETE,
	SCHEDULE_INCOMPLETE, /* A queue moves between nodes, or is being read from the disk. */
	SCHEDULE_LOADING,    /* The next call indexes more messages. */
} ScheduleState;

void schedule_add_session(Session *session);
void schedule_remove_session(const Session *session);

/* Returns a session that can take further messages, or NULL. */
Session *schedule_find_session(void);

/* Also removes the second copy of a message, which a restore can bring, and follows a setting of the clock. */
ScheduleState schedule_update(void);

/* Returns a new identifier, which follows this worker's earlier ones with the same due time. */
DelayedId schedule_make_id(int64_t due_ms);

/* Returns the first message whose identifier is not below `from`, or NULL. */
Scheduled *schedule_find(DelayedId from);

/* Returns the message that is due after `previous`, or the first one for NULL. NULL: there is none. */
Scheduled *schedule_next_due(const Scheduled *previous);

static inline DelayedId
schedule_id_after(DelayedId id)
{
	return (DelayedId){id.due_ms, id.serial + 1};
}

/* Removes these messages from their queues and the journal, and frees them. It reorders the array. */
void schedule_remove(GPtrArray *messages);
