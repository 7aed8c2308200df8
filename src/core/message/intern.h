/* SPDX-License-Identifier: Apache-2.0 */
/*
 * intern.h - a table of queued messages by content, so that sessions which arrive here share them
 *
 * The journal tells the deliveries of a session apart by their messages. A queue with the same content twice
 * therefore needs two messages, and the table numbers these *occurrences*.
 *
 * The table is a cache of limited size. It holds no reference, and a message enters it at most once.
 *
 * Threads: any worker; intern_find_by_size() on any thread.
 */
#pragma once

#include "core/message/message.h"

typedef struct {
	uint32_t hash, occurrence;
} InternKey;

typedef enum {
	INTERN_ARRIVED, /* it has come with a session, or as a loan */
	INTERN_ROUTED,  /* it was published to the sessions of this node, or may have been */
} InternSource;

/* A delivery in memory: a session, and an index for queue_peek_in_memory(). */
typedef struct {
	VmqAddr  session;
	uint32_t index;
} InternUse;

/* Wills, and messages for one shared group, are never shared. */
bool intern_accepts(const VmqMsg *msg);

/* The key of the first occurrence of its content. */
InternKey intern_get_key(const VmqMsg *msg);

/* Whether a client could not tell them apart, except that they may expire up to a second apart. */
bool intern_is_equal(const VmqMsg *a, const VmqMsg *b);

/* A new reference; NULL: the key is free. Hashes can collide, so ask intern_is_equal(). */
VmqMsg *intern_find(InternKey key, InternSource *source);

/* Adds a new message as INTERN_ARRIVED. False: the key is taken. */
bool intern_add(InternKey key, VmqMsg *msg);

/* Adds a message that is queued here already, as INTERN_ROUTED. */
void intern_offer(VmqMsg *msg);

/* Notes where this worker queues the message. Returns the place before, which may be outdated or zero. */
InternUse intern_swap_use(const VmqMsg *msg, InternUse use);

void intern_find_by_size(size_t payload_size, GPtrArray *found); /* appends references */
