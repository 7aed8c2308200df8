/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verify.h - how a subscriber recognises each message, and notices those that are missing
 *
 * A payload has 8 bytes that identify the message, 8 bytes with the time at which it was due, and
 * then a part of a pseudo-random pattern. Where that part begins depends on the identity, so that
 * bytes of another message are noticed. Numbers are in the byte order of this machine, since the
 * same process reads them.
 *
 *     1 bit    the message is a probe, which is not counted
 *     23 bits  publisher
 *     40 bits  sequence number
 *
 * A Tracker follows the sequence numbers that one subscriber receives.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* ---- payloads ---- */

#define PAYLOAD_MIN            16u
#define PAYLOAD_MAX            (16u << 20)
#define PAYLOAD_MAX_PUBLISHERS (1u << 23)
#define PAYLOAD_SEQ_BITS       40
#define PAYLOAD_SEQ_MASK       ((UINT64_C(1) << PAYLOAD_SEQ_BITS) - 1)

/* Does not change after pattern_init(), so that all threads can use it. */
typedef struct {
	uint8_t *bytes;
	size_t   payload_size;
} Pattern;

typedef struct {
	uint64_t seq;
	uint32_t publisher;
	bool     is_probe;
	int64_t  time_ns;
} PayloadHead;

void pattern_init(Pattern *pattern, size_t payload_size);
void pattern_clear(Pattern *pattern);

static inline size_t
pattern_offset(uint64_t identity)
{
	return (size_t) ((identity ^ (identity >> PAYLOAD_SEQ_BITS) * 37) & 255);
}

static inline void
payload_write(uint8_t *at, const Pattern *pattern, const PayloadHead *head)
{
	uint64_t identity = (uint64_t) head->is_probe << 63 |
	                    (uint64_t) head->publisher << PAYLOAD_SEQ_BITS |
	                    (head->seq & PAYLOAD_SEQ_MASK);

	memcpy(at, &identity, sizeof identity);
	memcpy(at + 8, &head->time_ns, sizeof head->time_ns);
	memcpy(at + PAYLOAD_MIN, pattern->bytes + pattern_offset(identity),
	       pattern->payload_size - PAYLOAD_MIN);
}

/* Returns false if payload_write() did not write exactly these bytes. */
static inline bool
payload_read(const uint8_t *at, size_t size, const Pattern *pattern, PayloadHead *head)
{
	uint64_t identity;

	if (size != pattern->payload_size)
		return false;
	memcpy(&identity, at, sizeof identity);
	memcpy(&head->time_ns, at + 8, sizeof head->time_ns);
	head->is_probe = identity >> 63;
	head->publisher = (uint32_t) (identity >> PAYLOAD_SEQ_BITS) & (PAYLOAD_MAX_PUBLISHERS - 1);
	head->seq = identity & PAYLOAD_SEQ_MASK;
	return memcmp(at + PAYLOAD_MIN, pattern->bytes + pattern_offset(identity),
	              size - PAYLOAD_MIN) == 0;
}

/* ---- sequence numbers ---- */

typedef enum { ARRIVAL_IN_ORDER, ARRIVAL_AHEAD, ARRIVAL_LATE, ARRIVAL_DUPLICATE } Arrival;

/* Messages [first, end) of a source have not arrived yet. */
typedef struct {
	uint32_t source, first, end;
} Gap;

/*
 * The sources of a subscriber are the publishers whose messages it receives; each numbers its
 * messages from 0. Numbers are kept modulo 2^32.
 */
typedef struct {
	uint32_t *next; /* for each source: one more than the highest number received */
	Gap      *gaps;
	unsigned  n_gaps, max_gaps;
	uint64_t  n_missing; /* messages in all gaps */
} Tracker;

void tracker_init(Tracker *tracker, unsigned n_sources);
void tracker_clear(Tracker *tracker);

Arrival tracker_note_out_of_order(Tracker *tracker, unsigned source, uint32_t seq);

/*
 * For a subscriber that should receive all messages of the source. ARRIVAL_AHEAD: those from
 * next[source] to `seq` were skipped, and will arrive late or not at all.
 */
static inline Arrival
tracker_note(Tracker *tracker, unsigned source, uint32_t seq)
{
	if (tracker->next[source] != seq)
		return tracker_note_out_of_order(tracker, source, seq);
	tracker->next[source] = seq + 1;
	return ARRIVAL_IN_ORDER;
}

/*
 * For a subscriber that should receive only some messages of the source: the numbers have to rise.
 * A duplicate of an older message than the last one cannot be told from a late message here.
 */
static inline Arrival
tracker_note_sparse(Tracker *tracker, unsigned source, uint32_t seq)
{
	uint32_t ahead = seq - tracker->next[source];

	if (ahead == UINT32_MAX)
		return ARRIVAL_DUPLICATE;
	if (ahead > INT32_MAX)
		return ARRIVAL_LATE;
	tracker->next[source] = seq + 1;
	return ARRIVAL_IN_ORDER;
}

/* How many of the source's `published` messages follow the last one that arrived. Not for sparse. */
static inline uint64_t
tracker_missing_at_end(const Tracker *tracker, unsigned source, uint64_t published)
{
	uint32_t missing = (uint32_t) published - tracker->next[source];

	return missing <= INT32_MAX ? missing : 0;
}
