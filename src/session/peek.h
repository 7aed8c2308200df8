/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peek.h - reads the first messages of a queue, and leaves them there
 *
 * A peek has the queue as it was at peek_new(), and does not need the session afterwards. It does not keep
 * segments from being removed: then it fails.
 *
 * Threads: the worker of the session, but for peek_free().
 */
#pragma once

#include "session/session.h"

typedef struct Peek Peek;

typedef struct {
	VmqBytes topic, properties, payload; /* valid until the next call */
	uint8_t  qos;
	bool     is_sealed;
} Peeked;

typedef enum {
	PEEK_FOUND,
	PEEK_WAITS, /* for a segment: ask again in a later turn */
	PEEK_ENDED,
	PEEK_FAILED,
} PeekResult;

Peek       *peek_new(const Session *session, unsigned n_most);
PeekResult  peek_next(Peek *peek, Peeked *message);
const char *peek_get_failure(const Peek *peek);
void        peek_free(Peek *peek);
