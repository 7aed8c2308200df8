/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retained.h - the store of retained messages
 *
 * The store keeps one message per topic, the one with the latest stamp. So nodes that receive the
 * same messages keep the same ones, in whatever order they come.
 *
 * On a node of a cluster, a topic that was cleared or whose message has expired keeps a tombstone: a
 * message without payload. It prevents older messages from coming back from other nodes.
 * retained_sweep() removes old tombstones, and there are never more of them than `max_messages`.
 * A single broker keeps only a few recent ones, for session/retained/last_value.h. No cursor finds these.
 *
 * Stored messages are numbered in ascending order. So a new subscription can tell the messages that
 * were stored before it from later ones.
 *
 * Threads: any worker. Cursors run in parallel (run/scanlock.h).
 * Memory:  the store holds a reference to each message.
 */
#pragma once

#include "core/message/message.h"
#include "core/storage/retained_sums.h"

#include <vibemq/broker.h>

typedef struct Retained Retained;

/* VmqMsg.round of a retained message for which the journal had no room. Rounds have none for it either. */
#define ROUND_UNWRITTEN (UINT32_MAX - 1)

Retained *retained_new(unsigned max_messages); /* 0: no limit */

/* Another limit for new topics. Messages that are stored already stay. */
void      retained_set_max(Retained *store, unsigned max_messages);
unsigned  retained_get_max(Retained *store);
void      retained_free(Retained *store);                          /* accepts NULL */

typedef enum {
	RETAINED_CHANGED,   /* it is the retained message of its topic now */
	RETAINED_STALE,     /* the store has a later message of the topic, or the same one */
	RETAINED_FULL,      /* refused: there are max_messages already */
	RETAINED_NO_MEMORY, /* refused: memory is short, and it is larger than the old one */
} RetainedResult;

/*
 * Stores `msg`, or a tombstone if it has no payload. If `is_new`, the message gets a stamp later
 * than that of the old message. VMQ_REPEAT_DELIVER becomes VMQ_REPEAT_STORE if the old message has
 * the same content. Because of these changes, no other thread may have the message yet.
 */
RetainedResult retained_set(Retained *store, VmqMsg *msg, bool is_new);

/*
 * Stores a will, which replaces other messages like a new one. But its client may have connected to
 * another node and published there since. So the will gets the lowest possible stamp, and loses to
 * messages from other nodes that are later than its own stamp, if they were stored after the message
 * with the number `newest`, or came here only as a repetition.
 */
RetainedResult retained_set_will(Retained *store, VmqMsg *msg, uint64_t newest);

/*
 * Stores a message that the broker had before it was restarted. No limit applies, because it was
 * accepted then. If it has expired, at most its tombstone stays.
 */
void retained_restore(Retained *store, VmqMsg *msg);

/* The number of the message that was stored last. */
uint64_t retained_newest(Retained *store);

/* Whether `msg` was stored after the message with this number. */
bool retained_is_later(const VmqMsg *msg, uint64_t number);

/* Whether `msg` is still the retained message of its topic. */
bool retained_is_current(const VmqMsg *msg);

/* A new reference to the message or tombstone of the topic; NULL: there is none. Any thread. */
VmqMsg *retained_find(Retained *store, VmqBytes topic);

#define RETAINED_ALL UINT64_MAX

/*
 * A cursor finds the messages that match `filter` and have numbers up to `newest`, without
 * tombstones and expired messages. If `filter` is NULL, it finds all, including these. The store
 * may change between two calls.
 */
typedef struct RetainedCursor RetainedCursor;

RetainedCursor *retained_cursor_new(const char *filter, uint64_t newest);
void            retained_cursor_free(RetainedCursor *cursor); /* accepts NULL */

/*
 * Visits up to `most` nodes of the tree of topics, and appends references to the messages that it
 * finds. Stops earlier when these have about 256 KiB. Returns the number of visited nodes, at least
 * 1, or 0 if an earlier call has reached the end.
 */
unsigned retained_cursor_go_on(Retained *store, RetainedCursor *cursor, unsigned most,
                               GPtrArray *found);

/* From now on it finds messages with numbers up to `newest`. */
void retained_cursor_set_newest(RetainedCursor *cursor, uint64_t newest);

/* Goes back to a topic that it has found before: its message is the next one that it finds. */
void retained_cursor_return_to(RetainedCursor *cursor, VmqBytes topic);

/* Returns references to all messages that such a cursor finds. */
GPtrArray *retained_collect(Retained *store, const char *filter, uint64_t newest);

/*
 * Removes expired messages, and the tombstones of what was cleared or expired `ttl_ms` ago. This
 * continues in later turns of this worker. Does nothing while an earlier call has not finished.
 *
 * The time after retained_set_confirmed() does not count, unless the tombstones take more than a
 * 16th of limits.memory_limit, or 64 MiB without a limit.
 */
void retained_sweep(Retained *store, int64_t ttl_ms);
void retained_set_confirmed(Retained *store, int64_t until_ms); /* see <internal/slices.h> */

unsigned retained_count(Retained *store); /* messages without tombstones and $SYS */

/*
 * For comparing two nodes: topics are divided into VMQ_RETAINED_PARTS parts, in the same way on all
 * nodes, and each part has a checksum of its messages and tombstones. $SYS is left out.
 */
void retained_sums(Retained *store, uint64_t sums[VMQ_RETAINED_PARTS]);

/* See <internal/slices.h>. The origin also decides between messages with equal stamps. */
void retained_set_origin(Retained *store, const char *origin);
void retained_slice_sums(Retained *store, unsigned part, uint64_t sums[VMQ_PART_SLICES]);
void retained_slice_totals(Retained *store, uint64_t totals[VMQ_RETAINED_PARTS]);
