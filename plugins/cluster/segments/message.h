/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h - the messages that nodes exchange to replicate segments
 *
 * A *segment* is an immutable file that holds a part of a long message queue. All kinds of messages
 * have the same fields. PROTOCOL.md, 7.13, says which kind uses which.
 */
#pragma once

#include "store/wire.h"

#include <vibemq/segment.h>

#define SEGMENT_MAX_NAMES 4096

/* This is the size of one entry in a SEGMENT_NEWS: a name, and a byte of LocationBits. */
#define SEGMENT_NEWS_SIZE (sizeof(VmqSegmentName) + 1)

#define SEGMENT_PIECE_BYTES VMQ_SEGMENT_READ_BYTES

/*
 * As the `offset` of a SEGMENT_KEEP, this lets a nearly full receiver refuse the file. It is used
 * when another copy remains, since an extra copy must not make the receiver's queues drop messages.
 */
#define SEGMENT_IF_SPARE_ROOM 1

/* An unanswered request is repeated after the first of these times, and fails after the second. */
#define SEGMENT_REPEAT_MS  500
#define SEGMENT_TIMEOUT_MS 10000

typedef enum {
	/* NEWS reports which segments the sender has and uses. NOTED confirms it (locations.h). */
	SEGMENT_NEWS = 1,
	SEGMENT_NOTED,

	/*
	 * PULL asks for data, which comes in PIECEs. KEEP asks the receiver to store a copy; it
	 * answers KEEPING while it works, and then KEPT (transfers.h).
	 */
	SEGMENT_PULL,
	SEGMENT_PIECE,
	SEGMENT_KEEP,
	SEGMENT_KEEPING,
	SEGMENT_KEPT,

	/*
	 * WATCH and REPORT are the two rounds of the search for unused segments. UNUSED answers
	 * both with the names that the receiver has not used (sweep.h).
	 */
	SEGMENT_WATCH,
	SEGMENT_REPORT,
	SEGMENT_UNUSED,
} SegmentMessageKind;

typedef struct {
	/* This is a SegmentMessageKind, or an unknown kind from a newer node. */
	uint64_t kind;

	uint64_t id;      /* An answer has the same ID as its request. */
	uint64_t version; /* This is the version of the sender's cluster map. */

	/* This is a VmqSegmentResult. After a failure, `bytes` may say why. */
	uint64_t result;

	uint64_t       offset, position, size;
	uint64_t       own_token, your_token;
	VmqSegmentName name;
	VmqBytes       bytes;
} SegmentMessage;

GBytes *segment_message_pack(const SegmentMessage *msg);

/* Decodes a message, or returns false if it is malformed. `msg->bytes` points into `packed`. */
bool segment_message_unpack(VmqBytes packed, SegmentMessage *msg);
