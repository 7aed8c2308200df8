/* SPDX-License-Identifier: Apache-2.0 */
/* message.h - the messages about segments; PROTOCOL.md, 7.13, says which kind has which fields */
#pragma once

#include "store/wire.h"

#include <vibemq/segment.h>

#define SEGMENT_MAX_NAMES 4096
#define SEGMENT_NEWS_SIZE (sizeof(VmqSegmentName) + 1) /* of one name with its CensusBits */

#define SEGMENT_PIECE_BYTES VMQ_SEGMENT_READ_BYTES

/* As the `offset` of a SEGMENT_KEEP: another copy stays, so no queue is to lose messages for this one. */
#define SEGMENT_IF_SPARE_ROOM 1

/* A request is repeated until it is answered, and given up when no answer has come for long. */
#define SEGMENT_REPEAT_MS  500
#define SEGMENT_TIMEOUT_MS 10000

typedef enum {
	SEGMENT_NEWS = 1, /* census.h */
	SEGMENT_NOTED,
	SEGMENT_PULL, /* transfers.h */
	SEGMENT_PIECE,
	SEGMENT_KEEP,
	SEGMENT_KEEPING,
	SEGMENT_KEPT,
	SEGMENT_WATCH, /* sweep.h */
	SEGMENT_REPORT,
	SEGMENT_UNUSED,
} SegmentMessageKind;

typedef struct {
	uint64_t       kind;    /* SegmentMessageKind, or one of a later version */
	uint64_t       id;      /* of a request, and of its answer */
	uint64_t       version; /* of the sender's map */
	uint64_t       result;  /* VmqSegmentResult; unless it is OK, `bytes` may say why */
	uint64_t       offset, position, size;
	uint64_t       own_token, your_token;
	VmqSegmentName name;
	VmqBytes       bytes;
} SegmentMessage;

GBytes *segment_message_pack(const SegmentMessage *msg);
bool    segment_message_unpack(VmqBytes        packed,
                               SegmentMessage *msg); /* false: malformed. It points into `packed`. */
